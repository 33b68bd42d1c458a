//! Which settings of a migration's session a table copy can do without, and which reach the tool's session.

use crate::ddl::ast::{Assignment, Body, Scope, Statement};
use crate::ddl::rewrite::safe_conversions::{mode_words, unlisted_mode};
use crate::ddl::{ServerProfile, parse};
use crate::sql::{Dialect, TokenKind, tokens};

/// Settings that decide nothing about the definition or the rows that ALTER TABLE leaves.
const HARMLESS_SETTINGS: &[&str] = &[
    "autocommit",
    "character_set_results",
    "completion_type",
    "group_concat_max_len",
    "innodb_lock_wait_timeout",
    "interactive_timeout",
    "lock_wait_timeout",
    "long_query_time",
    "max_error_count",
    "max_heap_table_size",
    "max_join_size",
    "max_statement_time",
    "net_read_timeout",
    "net_write_timeout",
    "note_verbosity",
    "sort_buffer_size",
    "sql_big_selects",
    "sql_notes",
    "sql_quote_show_create",
    "sql_safe_updates",
    "sql_select_limit",
    "sql_warnings",
    "tmp_table_size",
    "transaction_isolation",
    "tx_isolation",
    // InnoDB checks unique keys in ALTER TABLE all the same.
    "unique_checks",
    "wait_timeout",
    "wsrep_retry_autocommit",
    "wsrep_sync_wait",
];

/// Settings that the run reads from the migration's session and gives to the tool's. TOI carries them to the other nodes.
const CARRIED_SETTINGS: &[&str] = &["foreign_key_checks", "sql_mode"];

/// Settings that say how the text of a statement is read. The tool sends it in utf8mb4.
const CHARSET_SETTINGS: &[&str] =
    &["character_set_client", "character_set_connection", "collation_connection", "names"];

/// The name and the last value of each setting, and whether it stands in SET STATEMENT.
fn settings_in_force(
    statement: &Statement,
    text: &str,
    session: &[String],
    dialect: Dialect,
) -> Vec<(String, String, bool)> {
    let mut settings: Vec<(String, String, bool)> = Vec::new();
    let mut follow = |assignments: &[Assignment], text: &str, own: bool| {
        for assignment in assignments.iter().filter(|assignment| assignment.scope != Scope::User) {
            settings.retain(|(name, ..)| *name != assignment.name);
            settings.push((assignment.name.clone(), assignment.value.of(text).trim().to_owned(), own));
        }
    };
    for sql in session {
        // Other session steps only read into user variables or concern transactions.
        if let Body::Set(assignments) = &parse(sql, dialect).body {
            follow(assignments, sql, false);
        }
    }
    follow(&statement.set_statement, text, true);
    settings
}

/// The statement's time zone as any session can SET it; `None` where only the migration's session knows it.
pub(crate) fn time_zone(statement: &Statement, text: &str, session: &[String], dialect: Dialect) -> Option<String> {
    let set = settings_in_force(statement, text, session, dialect).into_iter().find(|(name, ..)| name == "time_zone");
    let Some((_, zone, _)) = set.filter(|(_, zone, _)| !zone.eq_ignore_ascii_case("default")) else {
        return Some("@@GLOBAL.time_zone".to_owned());
    };
    matches!(tokens(&zone, dialect)[..], [only] if only.kind != TokenKind::Variable).then_some(zone)
}

/// Why a table copy, in its own session, could differ from ALTER TABLE in the migration's. `session` holds the SET statements in
/// force. `zoned`: a copied value depends on the time zone.
pub(crate) fn objections(
    statement: &Statement,
    text: &str,
    session: &[String],
    profile: &ServerProfile,
    zoned: bool,
) -> Vec<String> {
    let dialect = profile.settings.dialect;
    let settings = settings_in_force(statement, text, session, dialect);
    let reaches = |(name, value, own): &&(String, String, bool)| match name.as_str() {
        _ if value.eq_ignore_ascii_case("default") => true,
        name if CHARSET_SETTINGS.contains(&name) => {
            let needed = if text.chars().any(|char| char.len_utf8() == 4) { "utf8mb4" } else { "utf8" };
            text.is_ascii() || value.trim_matches(['\'', '"']).to_ascii_lowercase().starts_with(needed)
        }
        // The triggers would convert in the zone of each client.
        "time_zone" => !zoned,
        name => HARMLESS_SETTINGS.contains(&name) || CARRIED_SETTINGS.contains(&name) && !own,
    };
    let named = settings.iter().filter(|setting| !reaches(setting)).map(|(name, value, _)| {
        let set = if name == "names" { format!("NAMES {value}") } else { format!("{name} = {value}") };
        format!("`SET {set}` would not hold for the copy. Run the statement without it, or by another method.")
    });
    let mut found: Vec<String> = named.collect();
    if tokens(text, dialect).iter().any(|token| token.kind == TokenKind::Variable) {
        found.push("The statement reads a variable, which the copy's session does not have.".to_owned());
    }
    found.extend(unlisted_mode(&profile.sql_mode).map(unknown_mode_objection));
    found
}

/// Why pt-osc cannot copy under this `sql_mode`.
pub(crate) fn sql_mode_objection(sql_mode: &str) -> Option<String> {
    // The tool reads the definition with backslashes as escapes, and would create the copy without.
    let escapes = || mode_words(sql_mode)?.into_iter().find(|word| *word == "NO_BACKSLASH_ESCAPES");
    unlisted_mode(sql_mode).or_else(escapes).map(unknown_mode_objection)
}

fn unknown_mode_objection(mode: &str) -> String {
    format!("A copy is not known to equal ALTER TABLE under the sql_mode {mode}. SET another one before the statement.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_gets_the_time_zone_that_is_in_force() {
        let dialect = Dialect::new("10.11.19".parse().unwrap());
        for (set, prefix, expected) in [
            ("SET autocommit = 1", "", Some("@@GLOBAL.time_zone")),
            ("SET time_zone = DEFAULT", "", Some("@@GLOBAL.time_zone")),
            ("SET time_zone = '+03:00'", "", Some("'+03:00'")),
            ("SET time_zone = '+03:00'", "SET STATEMENT time_zone = '+05:00' FOR ", Some("'+05:00'")),
            ("SET time_zone = @zone", "", None),
        ] {
            let text = format!("{prefix}ALTER TABLE t MODIFY at DATETIME");
            let zone = time_zone(&parse(&text, dialect), &text, &[set.to_owned()], dialect);
            assert_eq!(zone.as_deref(), expected, "{set}; {text}");
        }
    }
}
