//! The value that a migration gives `autocommit`. The plan follows it, to know which row changes share a transaction. No session
//! gets it, because the run begins and commits those transactions itself.

use std::collections::BTreeMap;

use crate::ddl::Reason;
use crate::ddl::ast::{Assignment, Body, Scope, Statement};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, comma_separated, text_of, tokens};

/// `autocommit` at one point of a migration.
#[derive(Clone, Debug, Default)]
pub(crate) struct Autocommit {
    pub(crate) is_off: bool,
    /// The user variables that are known to hold on (true) or off. Dumps save the setting in one.
    saved: BTreeMap<String, bool>,
}

pub(crate) fn is_autocommit(assignment: &Assignment) -> bool {
    assignment.scope == Scope::Session && assignment.name == "autocommit"
}

/// What a SET assigns. Empty for any other statement.
pub(super) fn assignments(tree: &Statement) -> &[Assignment] {
    if let Body::Set(assignments) = &tree.body { assignments } else { &[] }
}

impl Autocommit {
    /// Why a SET is refused: the value that it gives `autocommit` is unknown.
    pub(super) fn why_refused(&self, tree: &Statement, text: &str) -> Option<Reason> {
        let is_unknown = |one: &Assignment| is_autocommit(one) && self.value_of(one, text).is_none();
        let why =
            "The value of autocommit decides which row changes commit together, and is unknown here. Write 0 or 1.";
        assignments(tree).iter().any(is_unknown).then(|| Reason::new(ReasonCode::SettingRefused, why))
    }

    /// Follows a statement that may set the user variables `sets`. A server computes all values of a SET before it assigns one.
    pub(super) fn follow<'a>(&mut self, tree: &Statement, text: &str, sets: impl IntoIterator<Item = &'a String>) {
        let values = Vec::from_iter(assignments(tree).iter().map(|one| (one, self.value_of(one, text))));
        self.forget(sets);
        for (one, value) in values {
            match (one.scope, value) {
                (Scope::User, Some(is_on)) => drop(self.saved.insert(one.name.clone(), is_on)),
                (Scope::User, None) => drop(self.saved.remove(&one.name)),
                (_, Some(is_on)) if is_autocommit(one) => self.is_off = !is_on,
                _ => {}
            }
        }
    }

    pub(super) fn forget<'a>(&mut self, variables: impl IntoIterator<Item = &'a String>) {
        for name in variables {
            self.saved.remove(name);
        }
    }

    /// Whether an assignment's value means on. `None` for an expression, and for what the server would reject.
    fn value_of(&self, assignment: &Assignment, text: &str) -> Option<bool> {
        let value = assignment.value.of(text).trim_matches(['(', ')', ' ']).to_ascii_lowercase();
        match value.as_str() {
            "1" | "true" | "on" | "'on'" | "\"on\"" | "default" => Some(true),
            "0" | "false" | "off" | "'off'" | "\"off\"" => Some(false),
            "@@autocommit" | "@@session.autocommit" | "@@local.autocommit" => Some(!self.is_off),
            other => self.saved.get(other.strip_prefix('@')?.trim_matches('`')).copied(),
        }
    }
}

/// What a session gets of a SET that assigns `autocommit` among other things. `None` for any other statement.
pub(crate) fn without_autocommit(tree: &Statement, text: &str, dialect: Dialect) -> Option<String> {
    if !assignments(tree).iter().any(is_autocommit) {
        return None;
    }
    let tokens = tokens(text, dialect);
    let others = comma_separated(tokens.get(1..)?).zip(assignments(tree)).filter(|(_, one)| !is_autocommit(one));
    let others = Vec::from_iter(others.filter_map(|(words, _)| text_of(text, words)));
    (!others.is_empty()).then(|| format!("SET {}", others.join(", ")))
}

#[cfg(test)]
mod tests {
    use crate::plan::Method;
    use crate::plan::tests::plan;

    /// For each `ROW`: a letter that those of one transaction share, or `-` outside of any. `!` for each refused statement.
    fn transactions(sql: &str) -> String {
        let plan = plan(&sql.replace("ROW", "INSERT INTO t (id) VALUES (1)"));
        let (mut found, mut last, mut letter) = (String::new(), None, b'a' - 1);
        for statement in &plan.statements {
            assert!(statement.source.steps.iter().all(|step| !step.sql.contains("autocommit =")), "{sql}");
            match statement.rows().map(|rows| rows.transaction) {
                Some(Some(number)) => {
                    letter += u8::from(last.replace(number) != Some(number));
                    found.push(letter.into());
                }
                Some(None) => found.push('-'),
                None if statement.method() == Method::Refuse && statement.questions.is_empty() => found.push('!'),
                None => {}
            }
        }
        found
    }

    #[test]
    fn every_spelling_begins_a_transaction() {
        for set in [
            "SET autocommit = 0",
            "set @@SESSION.AUTOCOMMIT := off",
            "SET LOCAL `autocommit` = 'OFF'",
            "SET @@autocommit = (FALSE)",
            "/*!40101 SET autocommit = 0 */",
            "SET unique_checks = 0, autocommit = 0, @a = IF(1, 2, 3)",
            "SET @a = 0; SET @b = @a, @a = 1; SET autocommit = @b",
        ] {
            assert_eq!(transactions(&format!("{set}; ROW; ROW; COMMIT")), "aa", "{set}");
        }
    }

    #[test]
    fn an_isolation_level_without_session_holds_for_one_transaction() {
        for (sql, expected) in [
            ("LEVEL; ROW; ROW", "+-"),
            ("LEVEL; SET @a = 1; BEGIN; ROW; ROW; COMMIT AND CHAIN; ROW; COMMIT; ROW", "+++-"),
            ("SET autocommit = 0; LEVEL; SELECT id FROM t; ROW; COMMIT; ROW; COMMIT", "+-"),
            ("LEVEL; SELECT id FROM t; ROW", "-"),
            ("LEVEL; ALTER TABLE u ADD c INT; ROW", "-"),
            ("LEVEL; SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE; ROW", "-"),
        ] {
            let sql = sql.replace("LEVEL;", "set transaction isolation level read committed;");
            let plan = plan(&sql.replace("ROW", "INSERT INTO t (id) VALUES (1)"));
            let levels = plan.statements.iter().filter_map(|it| it.rows()).map(|rows| rows.isolation.as_deref());
            assert_eq!(
                String::from_iter(levels.map(|it| if it == Some("READ COMMITTED") { '+' } else { '-' })),
                expected,
                "{sql}"
            );
        }
        assert_eq!(transactions("BEGIN; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; ROW; COMMIT"), "!a");
    }

    #[test]
    fn transactions_end_where_a_server_ends_them() {
        const TEMPORARY: &str = "CREATE TEMPORARY TABLE x (id INT PRIMARY KEY)";
        for (sql, expected) in [
            ("SET autocommit = 0; ROW; COMMIT; ROW; ROW; SET autocommit = 1; ROW", "abb-"),
            (
                "SET autocommit = 0; ROW; ALTER TABLE u ADD c INT; ROW; SET autocommit = 0; ROW; BEGIN; ROW; COMMIT; ROW",
                "abbc!",
            ),
            ("SET autocommit = 0; ROW; UNLOCK TABLES; ROW; LOCK TABLES t WRITE; ROW; UNLOCK TABLES", "aab"),
            ("SET @old = @@autocommit, @@autocommit = 0; ROW; ROW; SET autocommit = @old; ROW", "aa-"),
            ("SET autocommit = 0; ROW; SET autocommit = DEFAULT, unique_checks = 1; ROW", "a-"),
            ("BEGIN; ROW; COMMIT AND CHAIN; ROW; ROW; COMMIT AND NO CHAIN; ROW", "abb-"),
            ("SET autocommit = 0; ROW; ROLLBACK; ROW; COMMIT", "a!b"),
            ("SET autocommit = 0; ALTER TABLE t ADD c CHAR(36) DEFAULT (UUID())", "-"),
            ("SET autocommit = 1 - 1", "!"),
            ("SET @a = 0; SELECT COUNT(*) INTO @a FROM t; SET autocommit = @a", "!"),
            ("SET @a = 0; INSERT INTO t (id) VALUES (@a := 1); SET autocommit = @a", "-!"),
            (
                &format!(
                    "SET autocommit = 0; {TEMPORARY}; INSERT INTO x VALUES (1); ROW; DROP TEMPORARY TABLE x; COMMIT"
                ),
                "aa",
            ),
            (&format!("SET autocommit = 0; ROW; {TEMPORARY}; ROW; COMMIT"), "a!"),
            (&format!("SET autocommit = 0; {TEMPORARY}; ROW"), "!"),
        ] {
            assert_eq!(transactions(sql), expected, "{sql}");
        }
    }
}
