//! CREATE TABLE .. SELECT. Galera sends it as one write set, whatever its size, so it becomes an empty table and an INSERT.

use crate::ddl::ast::{Body, CreateSource, CreateTable, KeyType, Statement};
use crate::ddl::knowledge::bug_of;
use crate::ddl::model::{BaseType, Column, ColumnDefault, Table, same_name};
use crate::ddl::rewrite::safe_conversions::may_be_misprinted;
use crate::ddl::{DeterministicRewrite, Reason};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, ServerVersion, Span, Token, find_outside, tokens};

/// The definition and the query of a CREATE TABLE .. SELECT.
fn definition_and_query(tree: &Statement) -> Option<(&CreateTable, Span)> {
    let Body::CreateTable(create) = &tree.body else { return None };
    let Some(CreateSource::Query(query)) = &create.source else { return None };
    Some((create, *query))
}

/// The IGNORE or REPLACE before the query.
fn ignore_or_replace_token(text: &str, query: Span, dialect: Dialect) -> Option<Token> {
    let before = tokens(text, dialect).into_iter().take_while(|token| token.span.start < query.start);
    before.filter(|token| !token.is_word(text, "AS")).last().filter(|token| token.is_any(text, &["IGNORE", "REPLACE"]))
}

/// Splits CREATE TABLE .. SELECT into an empty table and an INSERT. `None` where that is not possible, as when the statement
/// declares columns of its own.
pub(crate) fn split_create_and_insert(tree: &Statement, text: &str, dialect: Dialect) -> Option<DeterministicRewrite> {
    /// Clauses after which `LIMIT 0` cannot be appended.
    const CLAUSES_BARRING_LIMIT: [&str; 5] = ["LIMIT", "FETCH", "FOR", "LOCK", "PROCEDURE"];
    let (create, query) = definition_and_query(tree)?;
    let asked = query.of(text);
    let open = find_outside(&tokens(asked, dialect), |token| token.is_any(asked, &CLAUSES_BARRING_LIMIT)).is_some();
    if open || !create.columns.is_empty() || create.if_not_exists || asked.starts_with('(') {
        return None;
    }
    let (head, verb) = match ignore_or_replace_token(text, query, dialect) {
        Some(word) if word.is_word(text, "IGNORE") => (word.span.start, "INSERT IGNORE"),
        Some(word) => (word.span.start, "REPLACE"),
        None => (query.start, "INSERT"),
    };
    let (head, table) = (&text[..head as usize], create.table.span().of(text));
    Some(DeterministicRewrite {
        statements: vec![format!("{head}{asked} LIMIT 0"), format!("{verb} INTO {table} {asked}")],
        updates: false,
    })
}

/// Refuses CREATE TABLE .. IGNORE or REPLACE SELECT: the node that replicates it with a duplicate row is voted out (10.11.19).
pub(crate) fn refuse_ignore_or_replace(tree: &Statement, text: &str, dialect: Dialect) -> Option<Reason> {
    let word = ignore_or_replace_token(text, definition_and_query(tree)?.1, dialect)?.text(text);
    let text = format!(
        "CREATE TABLE .. {word} SELECT can cost the cluster a node. Create the table first, and fill it by INSERT IGNORE or REPLACE."
    );
    Some(Reason::new(ReasonCode::RowsDiffer, text))
}

/// Refuses a CREATE TABLE .. SELECT that may inherit a member or a default which SHOW CREATE TABLE prints inexactly. The
/// other nodes get that text. They then differ, or fail and vote the first node out (10.11.19).
pub(crate) fn refuse_inexact_inheritance<'t>(
    sources: impl Iterator<Item = &'t Table>,
    text: &str,
    dialect: Dialect,
) -> Option<Reason> {
    let is_inexact = |column: &&Column| {
        let is_rounded = |text: &str| text.parse::<f32>().is_ok_and(|it| format!("{it:.5e}").parse() != Ok(it));
        may_be_misprinted(column)
            || column.data_type.srid.is_some_and(|srid| srid != 0)
            || column.data_type.base == BaseType::Float
                && matches!(&column.default, ColumnDefault::Literal(text) if is_rounded(text))
    };
    let is_selected = |column: &&Column| {
        tokens(text, dialect)
            .iter()
            .any(|it| it.text(text) == "*" || same_name(&it.unquoted(text, dialect), &column.name))
    };
    let column = sources.flat_map(|table| &table.columns).filter(is_inexact).find(is_selected)?;
    let text = format!(
        "CREATE TABLE .. SELECT may not replicate the members, the default or the SRID of `{}` exactly, and can cost the \
         cluster a node. Create the table first, and fill it by INSERT .. SELECT.",
        column.name
    );
    Some(Reason::new(ReasonCode::RowsDiffer, text))
}

/// Refuses a CREATE TABLE .. SELECT that declares what SHOW CREATE TABLE does not print, since the other nodes get that text.
/// `has_own_stopwords`: the session or the statement has chosen some.
pub(crate) fn refuse_unprinted_attributes(tree: &Statement, has_own_stopwords: bool) -> Option<Reason> {
    let (create, _) = definition_and_query(tree)?;
    let what = if create.columns.iter().any(|column| column.data_type.srid.is_some_and(|srid| srid != 0)) {
        "REF_SYSTEM_ID"
    } else if has_own_stopwords && create.keys.iter().any(|key| key.key_type == KeyType::Fulltext) {
        "the stopwords of a FULLTEXT index"
    } else {
        return None;
    };
    let text = format!(
        "CREATE TABLE .. SELECT does not replicate {what}. Create the table first, and fill it by INSERT .. SELECT."
    );
    Some(Reason::new(ReasonCode::RowsDiffer, text))
}

/// Refuses a CREATE TABLE .. SELECT of a partitioned table, which such a server makes on one node only.
pub(crate) fn refuse_partitioned(tree: &Statement, version: ServerVersion) -> Option<Reason> {
    let bug = bug_of("MDEV-40929").filter(|bug| bug.is_in(version))?;
    definition_and_query(tree)?.0.partition_by.as_ref()?;
    let text = format!(
        "This server does not replicate CREATE TABLE .. SELECT of a partitioned table ({}). Create the table first, and fill it by \
         INSERT .. SELECT.",
        bug.id
    );
    Some(Reason::new(ReasonCode::RowsDiffer, text))
}

/// Whether a CREATE TABLE .. SELECT may bring rows with it; `None` for other statements.
pub(crate) fn may_insert_rows(sql: &str, dialect: Dialect) -> Option<bool> {
    definition_and_query(&crate::ddl::parse(sql, dialect))?;
    Some(
        !matches!(tokens(sql, dialect).as_slice(), [.., limit, rows] if limit.is_word(sql, "LIMIT") && rows.text(sql) == "0"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::TableChange;

    fn dialect() -> Dialect {
        Dialect::new("10.11.19".parse().unwrap())
    }

    #[test]
    fn only_a_plain_query_is_run_apart_from_its_create() {
        for (sql, is_apart) in [
            ("CREATE TABLE n SELECT * FROM t", true),
            ("CREATE TABLE n SELECT * FROM t LIMIT 5", false),
            ("CREATE TABLE n (x INT) SELECT * FROM t", false),
            ("CREATE TABLE IF NOT EXISTS n SELECT * FROM t", false),
        ] {
            assert_eq!(
                split_create_and_insert(&crate::ddl::parse(sql, dialect()), sql, dialect()).is_some(),
                is_apart,
                "{sql}"
            );
        }
    }

    #[test]
    fn a_selected_float_must_have_a_default_of_six_digits() {
        let table =
            TableChange::new("a FLOAT DEFAULT 1.5, b FLOAT DEFAULT 1234567, c INT DEFAULT 1234567", "FORCE").before;
        for (list, is_inexact) in [("a, c", false), ("b", true), ("*", true)] {
            let sql = format!("CREATE TABLE n SELECT {list} FROM t");
            assert_eq!(
                refuse_inexact_inheritance([&table].into_iter(), &sql, dialect()).is_some(),
                is_inexact,
                "{list}"
            );
        }
    }
}
