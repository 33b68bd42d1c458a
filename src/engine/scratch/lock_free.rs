//! Spells what a plan evaluates so that it locks no row.
//!
//! InnoDB reads from a snapshot only for SELECT. A subquery in SET, DO or SHOW takes shared locks at every isolation
//! level (`ha_innobase::store_lock`). No applier aborts a holder that is outside of replication, so writes would wait.

use crate::ddl::ast::{Body, Kind};
use crate::ddl::parse;
use crate::sql::{Dialect, Lexer, TokenKind, comma_separated, spliced, text_of, tokens};

/// Statements that set the same variables as `sql`, and read tables only by SELECT. `None` if there are none.
/// `in_block`: they will stand in BEGIN .. END, where each assignment of a SET sees the ones before it.
pub(super) fn statements(sql: &str, dialect: Dialect, in_block: bool) -> Option<Vec<String>> {
    let has_query = |text: &str| tokens(text, dialect).iter().any(|token| token.is_word(text, "SELECT"));
    if !has_query(sql) || parse(sql, dialect).kind == Kind::Query {
        return Some(vec![sql.to_owned()]);
    }
    // A value that is cut out must not take half of an executable comment along.
    let marks = Lexer::new(sql, dialect).filter(|token| token.kind == TokenKind::CommentMark);
    let sql = spliced(sql, marks.map(|mark| (mark.span.range(), " ")));
    let (tree, all) = (parse(&sql, dialect), tokens(&sql, dialect));
    let settings = &sql[..tree.span.start as usize];
    let list = &all[all.partition_point(|token| token.span.start <= tree.span.start)..];
    let assignments = match &tree.body {
        Body::Set(assignments) => assignments,
        _ if tree.kind == Kind::Do => return Some(vec![format!("{settings}SELECT {}", text_of(&sql, list)?)]),
        _ => return None,
    };
    let select = |value: &str, target: &str| format!("{settings}SELECT {value} AS value INTO {target}");
    let (mut statements, mut holders) = (Vec::new(), Vec::new());
    for (assignment, written) in assignments.iter().zip(comma_separated(list)) {
        let value = assignment.value.of(&sql);
        if in_block && has_query(value) {
            let target = written.split(|token| token.is_punct(b':') || token.is_punct(b'=')).next()?;
            statements.push(select(value, text_of(&sql, target)?));
        } else if in_block {
            statements.push(format!("{settings}SET {}", text_of(&sql, written)?));
        } else if has_query(value) {
            let holder = format!("@galera_schema_value_{}", holders.len());
            statements.push(select(value, &holder));
            holders.push((assignment.value.range(), holder));
        }
    }
    if !in_block {
        statements.push(spliced(&sql, holders));
    }
    Some(statements)
}
