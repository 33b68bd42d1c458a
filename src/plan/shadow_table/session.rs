//! Which settings of a migration's session a table copy can do without, and which reach the copy's session.

use crate::ddl::ast::{Assignment, Body, Scope, Statement};
use crate::ddl::rewrite::safe_conversions::unlisted_mode;
use crate::ddl::{ServerProfile, parse};
use crate::plan::{InCopy, SessionVariable};
use crate::sql::{Dialect, TokenKind, tokens};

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

/// The `SET STATEMENT .. FOR ` under which an empty shadow table is altered, or nothing.
pub(crate) fn draft_prefix(statement: &Statement, text: &str, session: &[String], dialect: Dialect) -> String {
    let is_for_draft = |name: &str| SessionVariable::named(name).is_some_and(|it| it.in_copy == InCopy::Draft);
    let settings =
        settings_in_force(statement, text, session, dialect).into_iter().filter(|(name, ..)| is_for_draft(name));
    let settings = Vec::from_iter(settings.map(|(name, value, _)| format!("{name} = {value}")));
    if settings.is_empty() { String::new() } else { format!("SET STATEMENT {} FOR ", settings.join(", ")) }
}

/// Why a table copy, in its own session, could differ from ALTER TABLE in the migration's. `session` holds the SET statements in
/// force.
pub(crate) fn objections(
    statement: &Statement,
    text: &str,
    session: &[String],
    profile: &ServerProfile,
) -> Vec<String> {
    let dialect = profile.settings.dialect;
    let settings = settings_in_force(statement, text, session, dialect);
    let reaches = |(name, value, own): &&(String, String, bool)| {
        let Some(variable) = SessionVariable::named(name) else { return false };
        match variable.in_copy {
            _ if value.eq_ignore_ascii_case("default") || !variable.is_read_by(statement) => true,
            InCopy::Needless => true,
            InCopy::Session => !own,
            InCopy::Draft => !value.contains('@'),
            InCopy::Charset => {
                let needed = if text.chars().any(|char| char.len_utf8() == 4) { "utf8mb4" } else { "utf8" };
                text.is_ascii() || value.trim_matches(['\'', '"']).to_ascii_lowercase().starts_with(needed)
            }
            InCopy::Lost => false,
        }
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
