//! CREATE and DROP INDEX as ALTER TABLE. The server runs both by the same code, but only ALTER TABLE gets keys for
//! other tables.

use super::statement::Ddl;
use crate::ddl::ast::{CreateIndex, DropIndex, LockWait};
use crate::sql::{Token, closing_paren_index, find_word, text_of, tokens};

/// CREATE INDEX as ALTER TABLE, from the pieces of its text.
pub(super) fn add_index(ddl: &Ddl, index: &CreateIndex) -> Option<String> {
    if !index.unknown.is_empty() || index.or_replace && index.key.if_not_exists {
        return None;
    }
    let sql = ddl.sql.as_str();
    let all = tokens(sql, ddl.dialect);
    let at = |byte: u32| all.partition_point(|token: &Token| token.span.start < byte);
    let (_on, head) = all[at(index.key.span.start)..at(index.table.span().start)].split_last()?;
    let tail = &all[at(index.table.span().end)..];
    let (columns, tail) = tail.split_at_checked(closing_paren_index(tail) + 1)?;
    let wait = wait_clause(index.wait);
    let options = tail.get(wait.split_whitespace().count()..find_word(tail, sql, &["ALGORITHM", "LOCK"]))?;
    let mut clauses = Vec::new();
    if index.or_replace {
        clauses.push(format!("DROP INDEX IF EXISTS {}", index.key.name.as_ref()?.span.of(sql)));
    }
    let pieces: Vec<&str> = [head, columns, options].into_iter().filter_map(|piece| text_of(sql, piece)).collect();
    clauses.push(format!("ADD {}", pieces.join(" ")));
    clauses.extend(index.algorithm.iter().map(|algorithm| format!("ALGORITHM={algorithm}")));
    clauses.extend(index.lock.iter().map(|lock| format!("LOCK={lock}")));
    Some(format!("{}ALTER TABLE {}{wait} {}", prefix(ddl), index.table.span().of(sql), clauses.join(", ")))
}

/// DROP INDEX as ALTER TABLE.
pub(super) fn drop_index(ddl: &Ddl, index: &DropIndex) -> Option<String> {
    let (table, name) = (index.table.span().of(&ddl.sql), index.name.span.of(&ddl.sql));
    let if_exists = if index.if_exists { "IF EXISTS " } else { "" };
    let wait = wait_clause(index.wait);
    index.unknown.is_empty().then(|| format!("{}ALTER TABLE {table}{wait} DROP INDEX {if_exists}{name}", prefix(ddl)))
}

/// What stands before the statement itself: comments, and SET STATEMENT .. FOR.
fn prefix(ddl: &Ddl) -> &str {
    &ddl.sql[..ddl.tree.span.start as usize]
}

fn wait_clause(wait: Option<LockWait>) -> String {
    match wait {
        None => String::new(),
        Some(LockWait::NoWait) => " NOWAIT".to_owned(),
        Some(LockWait::Seconds(seconds)) => format!(" WAIT {seconds}"),
    }
}
