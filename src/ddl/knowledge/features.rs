//! Types, clauses and collations that not every server has.

use crate::ddl::ast::{
    BaseType, Body, Class, ColumnDef, KeyDef, KeyOption, KeyType, Operation, PartitionOp, Statement,
};
use crate::quirk::Quirk;
use crate::sql::{Dialect, Lexer, ServerVersion, Span, Token, TokenKind, tokens};

/// What servers before this have is not looked at.
const OLDEST: ServerVersion = ServerVersion::new(10, 6, 0);

/// Something that came with a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Feature {
    pub span: Span,
    /// Its name, as a message has it after "has no".
    pub name: String,
    /// The first version with it; `None` for what no MariaDB has.
    pub since: Option<ServerVersion>,
    /// What to write instead, where that is known.
    pub instead: Option<String>,
}

/// What a statement uses that not every server has. `text` is what it was parsed from.
pub(crate) fn features(statement: &Statement, text: &str, dialect: Dialect) -> Vec<Feature> {
    let mut seen = Vec::new();
    let mut add = |span: Span, name: &str, since: Option<ServerVersion>| {
        seen.push(Feature { span, name: name.to_owned(), since, instead: None });
    };
    match &statement.body {
        Body::CreateTable(create) => {
            create.columns.iter().for_each(|column| add_column_features(column, &mut add));
            for option in create.options.iter().filter(|option| option.name == "collate") {
                add_collation_features(option.span, &option.value, &mut add);
            }
            for key in &create.keys {
                add_key_features(key, &mut add);
            }
        }
        Body::CreateIndex(create) => add_key_features(&create.key, &mut add),
        Body::AlterTable(alter) => {
            for clause in &alter.clauses {
                let span = clause.span;
                match &clause.operation {
                    Operation::AddColumn { column, .. }
                    | Operation::ModifyColumn { column, .. }
                    | Operation::ChangeColumn { column, .. } => add_column_features(column, &mut add),
                    Operation::RenameColumn { .. } => add(span, "RENAME COLUMN", Some(Quirk::RenameClauses.since())),
                    Operation::RenameKey { .. } => add(span, "RENAME INDEX", Some(Quirk::RenameClauses.since())),
                    Operation::AlterKey { .. } => {
                        add(span, "ALTER INDEX .. IGNORED", Some(Quirk::IgnoredIndexes.since()))
                    }
                    Operation::AddKey(key) => add_key_features(key, &mut add),
                    Operation::Option(option) if option.name == "collate" => {
                        add_collation_features(option.span, &option.value, &mut add);
                    }
                    Operation::ConvertCharset { collation: Some(collation), .. } => {
                        add_collation_features(span, collation, &mut add);
                    }
                    Operation::Partition(op) => {
                        if let PartitionOp::ConvertToTable { .. } | PartitionOp::ConvertFromTable { .. } = &**op {
                            add(span, "CONVERT PARTITION", Some(Quirk::ConvertPartition.since()));
                        }
                        // MDEV-22164; 10.11.19 refuses it.
                        if let PartitionOp::Exchange { validation: false, .. }
                        | PartitionOp::ConvertFromTable { validation: false, .. } = &**op
                        {
                            add(span, "WITHOUT VALIDATION", Some(Quirk::WithoutValidation.since()));
                        }
                    }
                    _ => {}
                }
            }
        }
        Body::Database(database) => {
            for option in database.options.iter().filter(|option| option.name == "collate") {
                add_collation_features(option.span, &option.value, &mut add);
            }
        }
        _ => {}
    }
    if matches!(statement.kind.class(), Class::Ddl | Class::Dml | Class::Query) {
        seen.extend(find_json_arrow(text, dialect));
        seen.extend(find_cast_as_json(text, dialect));
        seen.extend(find_delete_alias(text, dialect));
        seen.extend(find_is_json(text, dialect));
        seen.extend(find_named_key_algorithm(text, dialect));
    }
    seen
}

fn add_column_features(column: &ColumnDef, add: &mut impl FnMut(Span, &str, Option<ServerVersion>)) {
    let (name, since) = match column.data_type.name {
        BaseType::Uuid => ("type UUID", Quirk::UuidType.since()),
        BaseType::Inet4 => ("type INET4", Quirk::Inet4Type.since()),
        BaseType::Vector => ("type VECTOR", Quirk::VectorType.since()),
        BaseType::XmlType => ("type XMLTYPE", Quirk::XmlType.since()),
        _ => ("", OLDEST),
    };
    if since > OLDEST {
        add(column.data_type.span, name, Some(since));
    }
    if let Some(collation) = &column.data_type.collation {
        add_collation_features(column.data_type.span, collation, add);
    }
}

fn add_collation_features(span: Span, name: &str, add: &mut impl FnMut(Span, &str, Option<ServerVersion>)) {
    let lower = name.to_ascii_lowercase();
    if lower.contains("_0900_") {
        add(span, &format!("collation {lower}"), Some(Quirk::MysqlCollations.since()));
    } else if lower.contains("uca1400") {
        add(span, &format!("collation {lower}"), Some(Quirk::Uca1400Collations.since()));
    }
}

fn add_key_features(key: &KeyDef, add: &mut impl FnMut(Span, &str, Option<ServerVersion>)) {
    if key.key_type == KeyType::Vector {
        add(key.span, "VECTOR index", Some(Quirk::VectorType.since()));
    }
    for option in &key.options {
        match option {
            KeyOption::Parser(parser) if parser.eq_ignore_ascii_case("ngram") => {
                add(key.span, "full-text parser ngram", None)
            }
            _ => {}
        }
    }
}

/// `DELETE FROM t AS a WHERE ..`, which names one table. Source: the manual's page on DELETE; MDEV-33988.
fn find_delete_alias(text: &str, dialect: Dialect) -> Option<Feature> {
    let mut tokens = Lexer::new(text, dialect).filter(|token| token.kind.is_significant()).peekable();
    tokens.next().filter(|first| first.is_word(text, "DELETE"))?;
    let is = |token: &Token, words: &[&str]| words.iter().any(|word| token.is_word(text, word));
    while tokens.next_if(|token| is(token, &["LOW_PRIORITY", "QUICK", "IGNORE"])).is_some() {}
    tokens.next().filter(|from| from.is_word(text, "FROM"))?;
    let table = tokens.next()?;
    let dot = tokens.next_if(|token| token.kind == TokenKind::Punct(b'.'));
    let end = if dot.is_some() { tokens.next()? } else { table };
    tokens.next_if(|token| token.is_word(text, "AS"));
    let rest = ["WHERE", "ORDER", "LIMIT", "RETURNING"];
    let named = |token: &Token| matches!(token.kind, TokenKind::Word | TokenKind::Quoted) && !is(token, &rest);
    let alias = tokens.next().filter(named)?;
    tokens.peek().is_none_or(|next| is(next, &rest)).then(|| {
        let (table, short) = (table.span.to(end.span).of(text), alias.text(text));
        Feature {
            span: alias.span,
            name: "alias in DELETE FROM".to_owned(),
            since: Some(Quirk::DeleteAlias.since()),
            instead: Some(format!("DELETE {short} FROM {table} AS {short} ..")),
        }
    })
}

/// `IS [NOT] JSON`. One is enough to say so.
fn find_is_json(text: &str, dialect: Dialect) -> Option<Feature> {
    (text.contains("JSON") || text.contains("json")).then_some(())?;
    let mut tokens = tokens(text, dialect);
    tokens.retain(|token| !token.is_word(text, "NOT"));
    let pair = tokens.windows(2).find(|pair| pair[0].is_word(text, "IS") && pair[1].is_word(text, "JSON"))?;
    let span = pair[0].span.to(pair[1].span);
    Some(Feature { span, name: "IS JSON".to_owned(), since: Some(Quirk::IsJson.since()), instead: None })
}

/// `PARTITION BY KEY ALGORITHM = CRC32C`, also for subpartitions.
fn find_named_key_algorithm(text: &str, dialect: Dialect) -> Option<Feature> {
    (text.contains("PARTITION") || text.contains("partition")).then_some(())?;
    let mut tokens = tokens(text, dialect);
    tokens.retain(|token| token.kind != TokenKind::Punct(b'=') && !token.is_word(text, "LINEAR"));
    let begins = |four: &[Token]| ["BY", "KEY", "ALGORITHM"].iter().zip(four).all(|(word, it)| it.is_word(text, word));
    let algorithm = tokens.windows(4).find(|four| begins(four) && four[3].kind == TokenKind::Word)?[3];
    let name = format!("partitioning algorithm {}", algorithm.text(text));
    Some(Feature { span: algorithm.span, name, since: Some(Quirk::NamedKeyAlgorithms.since()), instead: None })
}

/// MySQL's `CAST(.. AS JSON)`. One is enough to say so.
fn find_cast_as_json(text: &str, dialect: Dialect) -> Option<Feature> {
    let has = |word: &str| text.contains(word);
    if !has("JSON)") && !has("json)") {
        return None;
    }
    let tokens = tokens(text, dialect);
    // Where what is cast begins, for each parenthesis that is open.
    let mut open: Vec<Option<usize>> = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        let before = |word: &str, by: usize| index.checked_sub(by).is_some_and(|at| tokens[at].is_word(text, word));
        match token.kind {
            TokenKind::Punct(b'(') => open.push(before("CAST", 1).then_some(index + 1)),
            TokenKind::Punct(b')') => {
                let value = open.pop().flatten().filter(|_| before("JSON", 1) && before("AS", 2));
                let Some(value) = value.and_then(|from| tokens.get(from..index - 2)) else { continue };
                // JSON is a text here.
                let instead =
                    value.first().zip(value.last()).map(|(first, last)| first.span.to(last.span).of(text).to_owned());
                let span = tokens[index - 2].span.to(tokens[index - 1].span);
                return Some(Feature { span, name: "CAST AS JSON".to_owned(), since: None, instead });
            }
            _ => {}
        }
    }
    None
}

/// MySQL's `column->'$.path'`, which MariaDB does not read. One is enough to say so.
fn find_json_arrow(text: &str, dialect: Dialect) -> Option<Feature> {
    text.contains("->").then_some(())?;
    let tokens = tokens(text, dialect);
    let is = |index: usize, byte: u8| tokens.get(index).is_some_and(|token| token.kind == TokenKind::Punct(byte));
    let touch = |index: usize| tokens[index].span.end == tokens[index + 1].span.start;
    let at = (0..tokens.len()).find(|index| is(*index, b'-') && is(index + 1, b'>') && touch(*index))?;
    let unquotes = is(at + 2, b'>');
    let end = at + 1 + usize::from(unquotes);
    let path = tokens.get(end + 1).filter(|path| path.kind == TokenKind::String);
    let instead = at.checked_sub(1).zip(path).map(|(column, path)| {
        // JSON_EXTRACT gives the text `true`, which is no number.
        let of_truth = tokens[column.saturating_sub(8)..column]
            .iter()
            .any(|token| token.is_word(text, "BOOLEAN") || token.is_word(text, "BOOL"));
        let function = if of_truth { "JSON_VALUE" } else { "JSON_EXTRACT" };
        let extract = format!("{function}({}, {})", tokens[column].text(text), path.text(text));
        if unquotes { format!("JSON_UNQUOTE({extract})") } else { extract }
    });
    Some(Feature {
        span: tokens[at].span.to(tokens[end].span),
        name: format!("operator {}", if unquotes { "->>" } else { "->" }),
        since: None,
        instead,
    })
}
