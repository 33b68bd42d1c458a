//! The valid statements that the guards of a roll reject: whether the application sends them, and what the plan says.
//!
//! Guards imitate a new key on the nodes that do not have it yet:
//!
//! - **A unique key.** Upserts, INSERT IGNORE and UPDATE IGNORE behave as they will after the change.
//! - **A foreign key.** The guard performs ON DELETE CASCADE and SET NULL. It does not check writes under
//!   `foreign_key_checks = 0`. If such a write leaves a row without a parent, the next node's ALTER fails with error 1452, as the
//!   plain statement would. After five attempts the roll is undone.
//!
//! The imitation is not complete. These valid statements fail until the last node has changed, and the plan names them:
//!
//! | guard of | still fails | the plan asks `writes-rejected` |
//! |---|---|---|
//! | a unique key | REPLACE of a duplicate; an upsert of over 64 kB, or with `VALUES()` of the primary key | if recent queries hold one |
//! | a type, NOT NULL, a check, a foreign key | a value that fits only one schema, even with IGNORE or without strict mode | if recent queries hold an IGNORE |
//! | ON DELETE CASCADE, SET NULL | DELETE IGNORE of a parent; a DELETE that also names the child | if recent queries hold one |
//! | the same, if the child has triggers or is its own parent | every DELETE of a parent with children | always |
//! | ON UPDATE CASCADE, SET NULL | an UPDATE of the parent's key | if recent queries hold one |
//! | latin1 to utf8mb4 and the like | every character beyond ASCII | always |
//! | MyISAM or Aria to InnoDB | every write | if recent queries hold one |
//!
//! Recent queries are those of `schema uses`: without `performance_schema` or ProxySQL none are known.
//!
//! No comparison of nodes counts guards. The trigger for `new-column-unused` names the new column, so each node gets it after its
//! change and before it serves.

use crate::ddl::{Rejection, Writes};
use crate::dml::Verb;
use crate::plan::facts::TableName;
use crate::sql::{Dialect, tokens};
use crate::usage::{Columns, Reading, Seen, lower, uses};

/// The most queries that a message quotes.
const MAX_QUOTED_QUERIES: usize = 3;

/// The table on which the writes are rejected: a foreign key's parent, or else `own`, the table being changed.
pub(crate) fn rejecting_table(rejection: &Rejection, own: &TableName) -> TableName {
    match &rejection.parent {
        Some((database, name)) => TableName::new(database.as_ref().unwrap_or(&own.database), name),
        None => own.clone(),
    }
}

/// Whether an observed application query is among the `writes` to `table` that guard triggers would reject.
pub(crate) fn is_rejected_write(
    seen: &Seen,
    writes: &Writes,
    table: &TableName,
    known: &dyn Columns,
    dialect: Dialect,
) -> bool {
    let (sql, table) = (seen.text.as_str(), lower(table));
    let database = seen.database.as_deref().filter(|name| !name.is_empty()).unwrap_or(&table.database);
    let used = uses(sql, &Reading { dialect, database: Some(database), known });
    let tokens = tokens(sql, dialect);
    let has = |word: &str| tokens.iter().any(|token| token.is_word(sql, word));
    let begins = |word: &str| tokens.first().is_some_and(|first| first.is_word(sql, word));
    // A long digest is cut, and cannot be parsed.
    let unread = used.unread.iter().any(|words| words.contains(&table.table));
    let does = |verb: Verb| used.written.contains(&(table.clone(), verb)) || unread && begins(verb.word());
    let replaces = begins("REPLACE") && (unread || does(Verb::Insert));
    let is_one_of = |at: usize, columns: &[String]| {
        let name = tokens.get(at).filter(|token| token.is_name()).map(|token| token.unquoted(sql, dialect));
        name.is_some_and(|name| columns.iter().any(|column| column.eq_ignore_ascii_case(&name)))
    };
    let upserts = || tokens.iter().position(|token| token.is_word(sql, "DUPLICATE")).filter(|_| does(Verb::Insert));
    match writes {
        Writes::Any => does(Verb::Insert) || does(Verb::Update) || replaces,
        Writes::All => does(Verb::Insert) || does(Verb::Update) || does(Verb::Delete) || replaces,
        Writes::Ignoring => has("IGNORE") && (does(Verb::Insert) || does(Verb::Update)),
        Writes::Replacing => replaces,
        Writes::Upserting => upserts().is_some(),
        Writes::UpsertingKey(columns) => upserts().is_some_and(|from| {
            (from..tokens.len()).any(|at| tokens[at].is_any(sql, &["VALUES", "VALUE"]) && is_one_of(at + 2, columns))
        }),
        Writes::Deleting => does(Verb::Delete) || replaces,
        Writes::DeletingBeside(other) => {
            does(Verb::Delete) && (has("IGNORE") || used.tables.iter().any(|one| one.table.eq_ignore_ascii_case(other)))
        }
        Writes::Updating(columns) => {
            let end = tokens.iter().position(|token| token.is_word(sql, "WHERE")).unwrap_or(tokens.len());
            let from = tokens.iter().position(|token| token.is_word(sql, "SET")).unwrap_or_default();
            does(Verb::Update) && (from + 1..end).any(|at| tokens[at].is_punct(b'=') && is_one_of(at - 1, columns))
        }
    }
}

/// A message that says which application statements the guards reject, and for how long. `duration` is that of RSU.
pub(crate) fn describe_rejections<'a>(
    rejections: impl Iterator<Item = &'a Rejection>,
    duration: Option<String>,
) -> String {
    let (mut kinds, mut seen) = (Vec::new(), Vec::new());
    for rejection in rejections {
        kinds.push(rejection.text.as_str());
        seen.extend(rejection.seen.iter().map(|query| format!("`{query}`")));
    }
    seen.truncate(MAX_QUOTED_QUERIES);
    let long = duration.map_or_else(String::new, |duration| format!(" (about {duration})"));
    let seen = if seen.is_empty() { String::new() } else { format!(" Seen lately: {}.", seen.join("; ")) };
    format!("Until all nodes have changed{long}, the guards reject {}.{seen}", kinds.join("; and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digests_are_told_apart() {
        let dialect = Dialect::new("10.11.19".parse().unwrap());
        let id = || vec!["id".to_owned()];
        let upsert = "INSERT INTO `t` ( `id` , `n` ) VALUES (...) ON DUPLICATE KEY UPDATE";
        for (text, writes, expected) in [
            ("REPLACE INTO `t` VALUES (...)".to_owned(), Writes::Replacing, true),
            ("REPLACE INTO `u` SELECT * FROM `t`".to_owned(), Writes::Replacing, false),
            ("UPDATE `t` SET `n` = REPLACE ( `n` , ?, ... )".to_owned(), Writes::Replacing, false),
            ("INSERT INTO `t` VALUES (...)".to_owned(), Writes::Any, true),
            ("UPDATE `t` SET `n` = ?".to_owned(), Writes::Any, true),
            ("UPDATE `u` SET `n` = ?".to_owned(), Writes::Any, false),
            ("DELETE FROM `t`".to_owned(), Writes::Any, false),
            ("INSERT IGNORE INTO `t` VALUES (...)".to_owned(), Writes::Ignoring, true),
            ("INSERT INTO `t` VALUES (...)".to_owned(), Writes::Ignoring, false),
            (format!("{upsert} `id` = VALUES ( `id` )"), Writes::UpsertingKey(id()), true),
            (format!("{upsert} `n` = VALUES ( `n` )"), Writes::UpsertingKey(id()), false),
            (format!("{upsert} `n` = VALUES ( `n` )"), Writes::Upserting, true),
            ("DELETE FROM `t` WHERE `id` = ?".to_owned(), Writes::Deleting, true),
            ("DELETE FROM `t` WHERE `id` = ?".to_owned(), Writes::DeletingBeside("c".to_owned()), false),
            (
                "DELETE FROM `t` WHERE `id` IN ( SELECT `t_id` FROM `c` )".to_owned(),
                Writes::DeletingBeside("c".to_owned()),
                true,
            ),
            ("UPDATE `t` SET `id` = ? WHERE `n` = ?".to_owned(), Writes::Updating(id()), true),
            ("UPDATE `t` SET `n` = ? WHERE `id` = ?".to_owned(), Writes::Updating(id()), false),
        ] {
            let seen = Seen { database: Some("d".to_owned()), text, count: 1, last: None };
            let found =
                is_rejected_write(&seen, &writes, &TableName::new("d", "t"), &crate::usage::Known::default(), dialect);
            assert_eq!(found, expected, "{writes:?}: {}", seen.text);
        }
    }
}
