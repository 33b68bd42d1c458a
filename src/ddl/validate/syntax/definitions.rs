//! Definitions of columns and tables.

use super::{clauses, missing_comma};
use crate::ddl::Refusal;
use crate::ddl::ast::{BaseType, ColumnDef, DataType, TableOption};
use crate::sql::{Cursor, Span, TokenKind};

/// What is wrong with a column that reads well otherwise. `words` are those of its definition.
pub(super) fn column(words: Cursor<'_>, def: &ColumnDef, found: &mut Vec<Refusal>) {
    let named = words.within(def.data_type.span);
    if let Some(text) = oracle_type_message(named).or_else(|| why_type_invalid(&def.data_type)) {
        found.push(Refusal::syntax(def.data_type.span, text));
    }
    // What reads as an option of the column is one of the statement.
    let own = words
        .top_level_positions()
        .skip(2)
        .find(|index| words.is_any_at(*index, &["ALGORITHM", "ENGINE", "LOCK"]) && words.punct_at(index + 1, b'='));
    found.extend(own.map(|index| missing_comma(words, index)));
    let foreign =
        words.top_level_positions().skip(2).find(|index| words.is_any_at(*index, &["COLUMN_FORMAT", "STORAGE"]));
    if let Some(index) = foreign.filter(|index| !words.punct_at(index + 1, b'=')) {
        let text = format!("`{}`: MariaDB has no {} here.", def.name.value, words.text_at(index).to_uppercase());
        found.push(Refusal::syntax(words.span_at(index), text));
    }
    // `CHARSET=x` is an option of tables; a column has none.
    let equal = words.top_level_positions().find(|index| {
        words.punct_at(index + 1, b'=') && words.is_any_at(*index, &["COLLATE", "CHARSET", "SET", "COMMENT"])
    });
    if let Some(index) = equal {
        let text = format!("{} of a column takes no equals sign.", words.text_at(index).to_uppercase());
        found.push(Refusal::syntax(words.span_at(index + 1), text));
    }
    let Some(generated) = &def.generated else { return };
    let name = &def.name.value;
    let before = words.within(Span::new(0, generated.expr.span.start));
    let early = before.find(&["NOT", "NULL", "DEFAULT", "AUTO_INCREMENT", "COMMENT", "PRIMARY", "UNIQUE"]);
    if let Some(index) = early.filter(|index| *index > 0) {
        let text = format!("`{name}`: only the type stands before AS ({}).", words.text_at(index).to_uppercase());
        found.push(Refusal::syntax(words.span_at(index), text));
        return;
    }
    // The closing parenthesis, and how the value is kept.
    let mut after = words.after(generated.expr.span.end);
    after.bump();
    for index in after.top_level_positions() {
        let word = after.text_at(index).to_uppercase();
        let text = match word.as_str() {
            "COLLATE" | "CHARACTER" | "CHARSET" => {
                format!("`{name}`: {word} belongs to the type and comes before AS.")
            }
            "STORED" | "PERSISTENT" | "VIRTUAL" if index > 0 => {
                format!("`{name}`: {word} comes directly after the expression.")
            }
            "NOT" | "NULL" | "DEFAULT" | "AUTO_INCREMENT" | "PRIMARY" | "ON" => {
                let word = if word == "NOT" { "NOT NULL" } else { &word };
                format!("MariaDB has no {word} for a computed column.")
            }
            // A check or a reference follows, with words of its own.
            "CHECK" | "CONSTRAINT" | "REFERENCES" | "COMMENT" => return,
            _ => continue,
        };
        found.push(Refusal::syntax(after.span_at(index), text));
        return;
    }
}

/// Types that only `sql_mode=ORACLE` has.
fn oracle_type_message(words: Cursor<'_>) -> Option<String> {
    let (name, instead) = [("CLOB", "LONGTEXT"), ("NUMBER", "DECIMAL"), ("RAW", "VARBINARY"), ("VARCHAR2", "VARCHAR")]
        .into_iter()
        .find(|(name, _)| words.is_at(0, name))?;
    (!words.dialect.oracle).then(|| format!("Only sql_mode=ORACLE has the type {name}. Write {instead}"))
}

fn why_type_invalid(data_type: &DataType) -> Option<String> {
    use BaseType as T;
    let sized = data_type.length.is_some();
    let text = match data_type.name {
        T::VarChar | T::VarBinary if !sized => "VARCHAR and VARBINARY need a length: VARCHAR(255)",
        T::Vector if !sized => "VECTOR needs the number of its dimensions: VECTOR(384)",
        T::Date
        | T::Json
        | T::Bool
        | T::TinyText
        | T::MediumText
        | T::LongText
        | T::TinyBlob
        | T::MediumBlob
        | T::LongBlob
            if sized =>
        {
            "This type takes no length."
        }
        T::Double if sized && data_type.decimals.is_none() => "DOUBLE takes two numbers in parentheses, or none.",
        T::Char
        | T::VarChar
        | T::Text
        | T::Date
        | T::DateTime
        | T::Timestamp
        | T::Time
        | T::Enum
        | T::Set
        | T::Json
            if data_type.unsigned =>
        {
            "Only numbers are UNSIGNED."
        }
        T::TinyInt | T::SmallInt | T::MediumInt | T::Int | T::BigInt | T::Decimal | T::Float | T::Double | T::Date
            if data_type.charset.is_some() =>
        {
            "Only texts have a character set."
        }
        _ => return None,
    };
    Some(text.to_owned())
}

/// Words of other databases. Those of the first rows may come with the others.
const OTHER_DBMS_WORDS: &[(&str, &str)] = &[
    ("AUTOINCREMENT", "AUTOINCREMENT is SQLite's word. MariaDB's is AUTO_INCREMENT."),
    ("IDENTITY", "IDENTITY is SQL Server's word. MariaDB's is AUTO_INCREMENT."),
    ("INCREMENT", "AUTO_INCREMENT is one word."),
    ("VISIBLE", "MariaDB has no VISIBLE for columns: they are, unless they are INVISIBLE."),
    ("SRID", "The reference system of a geometry is REF_SYSTEM_ID=4326."),
    (
        "ZONE",
        "MariaDB has no types with a time zone. TIMESTAMP keeps a moment, and shows it in the zone of the session.",
    ),
    ("COLUMN_FORMAT", "COLUMN_FORMAT is for MySQL's NDB tables. Leave it out."),
    ("STORAGE", "STORAGE is for MySQL's NDB tables. Leave it out."),
    ("ENCRYPTION", "MariaDB has ENCRYPTED=YES, and without it does as the server is set. Leave ENCRYPTION out."),
    ("ROWID", "WITHOUT ROWID is SQLite's. Leave it out."),
    ("STRICT", "STRICT is SQLite's. Leave it out."),
    ("FILLFACTOR", "FILLFACTOR is PostgreSQL's. Leave it out."),
];

/// Where a partition has LESS without THAN.
pub(super) fn find_less_without_than(words: Cursor<'_>) -> Option<usize> {
    (1..words.remaining_tokens().len()).find(|index| {
        words.is_at(index - 1, "VALUES") && words.is_at(*index, "LESS") && !words.is_at(index + 1, "THAN")
    })
}

pub(super) fn missing_than(words: Cursor<'_>, index: usize) -> Refusal {
    Refusal::syntax(words.span_at(index), "THAN is missing: a partition by RANGE has VALUES LESS THAN (..).")
}

/// Which mistake made a part of CREATE TABLE unreadable, where it is one of the usual.
pub(super) fn diagnose_definition(words: Cursor<'_>, span: Span) -> Option<Refusal> {
    let refuse = |index: usize, text: &str| Some(Refusal::syntax(words.span_at(index).or(Some(span)), text));
    if words.remaining_tokens().is_empty() {
        return refuse(0, "There is a comma too many, or a parenthesis that nothing closes.");
    }
    for (word, text) in OTHER_DBMS_WORDS {
        if let Some(index) = words.find(&[word]) {
            return refuse(index, text).map(|refusal| Refusal { foreign: Some(word), ..refusal });
        }
    }
    if words.remaining_tokens()[0].kind == TokenKind::String || words.punct_at(0, b'[') {
        return refuse(0, "A name stands in backquotes: `name`");
    }
    if let Some(index) = words.find_punct(b'[') {
        return refuse(index, "MariaDB has no arrays; JSON holds lists.");
    }
    if let Some(index) =
        words.top_level_positions().find(|index| words.punct_at(*index, b':') && words.punct_at(index + 1, b':'))
    {
        return refuse(index, "A value names no type: leave out :: and what follows it.");
    }
    if let Some(index) = words.find(&["COMMENT"]) {
        return refuse(index, "A comment stands in quotes: COMMENT 'text'");
    }
    if let Some(index) = words.find(&["ENUM", "SET"]).filter(|index| words.punct_at(index + 1, b'(')) {
        return refuse(index, "The members of ENUM and SET stand in quotes: ENUM('a', 'b')");
    }
    if let Some(index) = words.find(&["DELETE", "UPDATE"]).filter(|index| *index > 0 && words.is_at(index - 1, "ON")) {
        return refuse(index, "ON DELETE and ON UPDATE take CASCADE, SET NULL, SET DEFAULT, RESTRICT or NO ACTION.");
    }
    let keyed = words.top_level_positions().take(4).any(|index| words.is_any_at(index, &["INDEX", "KEY", "UNIQUE"]));
    if keyed {
        let opening = words.find_punct(b'(');
        let parent = words.find(&["REFERENCES"]);
        if opening.is_none_or(|opening| parent.is_some_and(|parent| parent < opening)) {
            return refuse(0, "The columns of a key stand in parentheses: KEY name (column)");
        }
        if let Some(index) = opening.and_then(|opening| clauses::find_key_expression(words, opening)) {
            return refuse(index, clauses::functional_key_advice(words));
        }
        if let Some(index) = words.find(&["INVISIBLE"]) {
            return refuse(index, "MariaDB has no INVISIBLE keys; write IGNORED.");
        }
    }
    clauses::diagnose_enforced(words)
}

/// Options that read well and are none.
pub(super) fn options(words: Cursor<'_>, options: &[TableOption], found: &mut Vec<Refusal>) {
    for option in options {
        let here = words.within(option.span);
        if here.is_at(0, "TYPE") {
            found.push(Refusal::syntax(
                option.span,
                format!("MariaDB has no table option TYPE. Write ENGINE={}.", option.value),
            ));
        }
    }
}
