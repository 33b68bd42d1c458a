//! Refuses a file that asks which tables its database has, because our table of applied files would be among them.

use crate::failure::Failure;
use crate::migration::{Direction, Text};
use crate::plan::files::HISTORY_TABLE;
use crate::sql::{Dialect, Token, TokenKind, tokens};

/// # Errors
/// The file reads all tables of one of these databases (exit 3).
pub(super) fn refuse_list_of_tables(
    text: &Text,
    databases: &[String],
    way: Direction,
    dialect: Dialect,
) -> Result<(), Failure> {
    let mut found = None;
    // What cannot be read is reported when the statements are analyzed.
    let _ = text.visit_statements(way, dialect, |statement| {
        found = found
            .or_else(|| lists_tables(statement.text, statement.dialect, databases).then_some(statement.position.line));
        Ok(())
    });
    let Some(line) = found else { return Ok(()) };
    let cause = format!(
        "{}:{line} reads all tables of its database, and would find `{HISTORY_TABLE}`, the record of the applied files. Nothing was \
         changed.",
        text.name
    );
    Err(Failure::refused(cause).hint(format!("Add `AND table_name <> '{HISTORY_TABLE}'` to that query.")))
}

/// Whether a query on `information_schema` has no condition that could leave our table out.
fn lists_tables(sql: &str, dialect: Dialect, databases: &[String]) -> bool {
    const VIEW: &[u8] = b"information_schema";
    if !sql.as_bytes().windows(VIEW.len()).any(|word| word.eq_ignore_ascii_case(VIEW)) || sql.contains("galera_schema")
    {
        return false;
    }
    let all = tokens(sql, dialect);
    let is =
        |token: &Token, words: &[&str]| words.iter().any(|it| token.unquoted(sql, dialect).eq_ignore_ascii_case(it));
    let lists_all = |at: usize| {
        let mut depth = 0;
        let condition = all[at + 3..].iter().take_while(|token| {
            depth += i32::from(token.is_punct(b'(')) - i32::from(token.is_punct(b')'));
            depth >= 0 && !token.is_punct(b';') && !token.is_any(sql, &["INTO", "ORDER", "UNION"])
        });
        let condition = Vec::from_iter(condition.copied());
        !(0..condition.len()).any(|at| leaves_history_out(&condition[at..], sql, dialect, databases))
    };
    let is_view = |three: &[Token]| is(&three[0], &["information_schema"]) && is(&three[2], &["tables", "columns"]);
    all.windows(3).enumerate().any(|(at, three)| is_view(three) && lists_all(at))
}

/// Whether these tokens begin with a comparison that our table is known to fail.
fn leaves_history_out(tokens: &[Token], sql: &str, dialect: Dialect, databases: &[String]) -> bool {
    let word = |token: &Token| token.unquoted(sql, dialect).to_lowercase();
    let [column, operator, rest @ ..] = tokens else { return false };
    let is_equality = operator.is_punct(b'=') || operator.is_word(sql, "IN");
    let literal = rest.iter().take(3).find(|it| it.kind == TokenKind::String).map(word);
    match word(column).as_str() {
        _ if !column.is_name() => false,
        "table_name" if operator.is_word(sql, "LIKE") => {
            literal.is_none_or(|pattern| !pattern.split(['%', '_', '\\']).all(|piece| HISTORY_TABLE.contains(piece)))
        }
        "table_name" => is_equality && !rest.iter().take(3).any(|it| word(it) == "table_name"),
        "table_schema" => {
            is_equality && literal.is_some_and(|it| !databases.iter().any(|name| name.to_lowercase() == it))
        }
        "table_type" => literal.is_some_and(|it| is_equality != (it == "base table")),
        "engine" => literal.is_some_and(|it| (is_equality || operator.is_word(sql, "LIKE")) != (it == "innodb")),
        "column_name" | "index_name" | "constraint_name" => is_equality || operator.is_word(sql, "LIKE"),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn a_query_that_would_find_our_table_is_seen() {
        for (rest, lists) in [
            ("tables WHERE table_schema = DATABASE()", true),
            ("`TABLES` t WHERE t.table_schema = 'shop' AND t.table_type = 'BASE TABLE'", true),
            ("tables WHERE table_schema = SCHEMA() AND table_name NOT IN ('flyway_schema_history')", true),
            ("columns WHERE table_schema = @db", true),
            ("tables WHERE table_name NOT LIKE 'flyway_%' AND engine = 'InnoDB' AND table_rows >= 0", true),
            ("tables WHERE table_name LIKE '%'", true),
            ("tables t JOIN information_schema.statistics s ON s.table_name = t.table_name", true),
            ("tables WHERE table_name LIKE 'log\\_%'", false),
            ("tables WHERE engine <> 'InnoDB'", false),
            ("tables WHERE table_name = @name", false),
            ("tables WHERE table_schema = DATABASE() AND table_name = 'item'", false),
            ("tables WHERE table_schema = DATABASE() AND table_name <> 'galera_schema_history'", false),
            ("tables WHERE table_schema = DATABASE() AND engine = 'MyISAM'", false),
            ("tables WHERE table_schema = 'other'", false),
            ("tables WHERE table_type = 'VIEW'", false),
            ("columns WHERE column_name = 'tenant'", false),
            ("routines", false),
        ] {
            let sql = format!("SET @n = (SELECT COUNT(table_name) FROM information_schema.{rest}), @m = LENGTH(a_b)");
            let found = lists_tables(&sql, Dialect::new(ServerVersion::new(10, 11, 19)), &["shop".to_owned()]);
            assert_eq!(found, lists, "{rest}");
        }
    }
}
