//! Conditions that look one key up in a table, as the idempotent scripts of Entity Framework do before each statement.
//!
//! Such a condition keeps its answer while the migration only adds other keys to that table. If a trigger or a function changes it
//! after all, the run's own check of the condition stops the run.

use std::collections::BTreeSet;

use crate::sql::{Dialect, Token, TokenKind, tokens};

/// What the row changes of a migration have named so far, in lower case.
#[derive(Debug, Default)]
pub(super) struct Writes {
    /// The names in statements that do more than insert literals.
    changed: BTreeSet<String>,
    /// Each table of an INSERT of literals, with each of these.
    inserted: BTreeSet<(String, String)>,
}

impl Writes {
    pub(super) fn note(&mut self, sql: &str, dialect: Dialect) {
        let all = tokens(sql, dialect);
        let word = |token: &Token| folded(token, sql, dialect);
        let values = all.iter().position(|token| token.is_word(sql, "VALUES"));
        let is_literal = |token: &Token| token.kind == TokenKind::String || b"(),".iter().any(|it| token.is_punct(*it));
        match values.map(|at| (&all[..at], &all[at + 1..])) {
            Some((head @ [verb, ..], values)) if verb.is_word(sql, "INSERT") && values.iter().all(is_literal) => {
                let table = head.iter().take_while(|token| !token.is_punct(b'(')).last().map(word).unwrap_or_default();
                self.inserted.extend(values.iter().map(|value| (table.clone(), word(value))));
            }
            _ => self.changed.extend(all.iter().filter(|token| token.is_name()).map(word)),
        }
    }

    /// Whether all that `sql` reads is `EXISTS (SELECT 1 FROM table WHERE column = 'key')`, and no write concerns that key.
    pub(super) fn spare_lookup(&self, sql: &str, dialect: Dialect) -> bool {
        let all = tokens(sql, dialect);
        let is_lookup = |window: &[Token]| {
            let [exists, _, select, _, from, table, clause, _, equals, key, end] = window else { return false };
            let (table, value) = (folded(table, sql, dialect), folded(key, sql, dialect));
            [(exists, "EXISTS"), (select, "SELECT"), (from, "FROM"), (clause, "WHERE")]
                .iter()
                .all(|(it, word)| it.is_word(sql, word))
                && equals.is_punct(b'=')
                && key.kind == TokenKind::String
                && end.is_punct(b')')
                && !self.changed.contains(&table)
                && !self.inserted.contains(&(table, value))
        };
        all.iter().filter(|token| token.is_word(sql, "FROM")).count() == 1 && all.windows(11).any(is_lookup)
    }
}

/// Whether code reads the history of Entity Framework. No client writes that, so its row changes are followed too: those that will not
/// run then need no fence.
pub(super) fn reads_history(code: &str, dialect: Dialect) -> bool {
    let is_history =
        |pair: &[Token]| pair[0].is_word(code, "FROM") && folded(&pair[1], code, dialect) == "__efmigrationshistory";
    tokens(code, dialect).windows(2).any(is_history)
}

fn folded(token: &Token, sql: &str, dialect: Dialect) -> String {
    token.unquoted(sql, dialect).trim_end().to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn only_other_keys_leave_a_lookup_as_it_is() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (write, is_spared) in [
            ("INSERT INTO `done` (`id`, v) VALUES ('a', '9')", true),
            ("UPDATE price SET note = 'b'", true),
            ("INSERT INTO shop.done VALUES ('B')", false),
            ("INSERT INTO done VALUES (@key)", false),
            ("DELETE FROM done WHERE id = 'a'", false),
        ] {
            let mut writes = Writes::default();
            writes.note(write, dialect);
            assert_eq!(
                writes.spare_lookup("NOT EXISTS(SELECT 1 FROM done WHERE id = 'b')", dialect),
                is_spared,
                "{write}"
            );
            assert!(!writes.spare_lookup("EXISTS(SELECT 1 FROM done WHERE id > 'b')", dialect));
        }
    }
}
