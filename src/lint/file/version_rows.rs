//! Rows in which a migration says how far the schema has come.

use super::statement::Unit;
use crate::dml::{Head, Verb, last_word};
use crate::sql::TokenKind;

impl Unit<'_> {
    /// Whether the row says how far the schema has come. Migration tools write one beside every change, and nothing is half
    /// done when it is missing.
    pub(crate) fn records_schema_version(&self, head: &Head) -> bool {
        let table = &head.table.name.value;
        let lower = table.to_lowercase();
        let short = || self.sql.len() < 200 && !self.sql.to_ascii_lowercase().contains("select");
        let sets_version = || match head.verb {
            Verb::Insert | Verb::Replace => true,
            Verb::Update => self
                .assigned_literals()
                .is_some_and(|set| set.iter().all(|(name, _)| last_word(&name.value) == "version")),
            Verb::Delete => false,
        };
        // `UPDATE jiveVersion SET majorVersion = 2`: a short statement about a table that is called after the application.
        if lower.contains("version") && last_word(table) == "version" && short() && sets_version()
            || names_a_version(table)
            || VERSION_TABLES.iter().any(|name| lower.contains(name))
        {
            return true;
        }
        // `UPDATE settings SET value = '15' WHERE name = 'schema-patch-level'`; a long statement is none.
        self.sql.len() < 500
            && hints_at_a_version(self.sql)
            && self.tokens().iter().any(|token| {
                matches!(token.kind, TokenKind::Word | TokenKind::Quoted | TokenKind::String) && {
                    let text = token.unquoted(self.sql, self.dialect);
                    // A column that is called `version` may hold the version of anything.
                    let column = || token.kind != TokenKind::String && is_version(&text.to_lowercase());
                    // `WHERE name = 'roundcube-version'`
                    names_a_version(&text) && !column()
                        || text.contains('-') && last_word(&text) == "version" && short()
                }
            })
    }
}

/// What the names of tables hold in which migration tools write down what has run.
const VERSION_TABLES: &[&str] =
    &["migration", "changelog", "alembic", "sequelizemeta", "ar_internal_metadata", "schema_info", "phinxlog"];

/// `schema_version`, `goose_db_version`, `dbVersion`, `schema-patch-level`.
pub(crate) fn names_a_version(name: &str) -> bool {
    if name.len() > 40 || !hints_at_a_version(name) {
        return false;
    }
    // Words end at a sign, and where a capital letter follows a small one.
    let mut spaced = String::new();
    let mut small = false;
    for char in name.chars() {
        if small && char.is_uppercase() {
            spaced.push(' ');
        }
        small = char.is_lowercase();
        spaced.extend(if char.is_alphanumeric() { char.to_lowercase().next() } else { Some(' ') });
    }
    let has = |words: &[&str]| spaced.split(' ').any(|word| words.contains(&word));
    has(&["dbversion", "schemaversion"])
        || has(&["schema", "database", "db", "flyway"]) && has(&["version", "versions", "revision", "history", "patch"])
        || is_version(spaced.trim())
}

/// Hardly a text has one of these words, and that is quick to see.
fn hints_at_a_version(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["version", "revision", "history", "patch"].iter().any(|word| text.contains(word))
}

fn is_version(word: &str) -> bool {
    matches!(word, "version" | "versions")
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::with_units;

    #[test]
    fn rows_that_keep_the_version_of_the_schema_are_known() {
        for (sql, keeps) in [
            ("INSERT INTO schema_migrations (version) VALUES ('1')", true),
            ("INSERT INTO `DATABASECHANGELOG` VALUES (1)", true),
            ("UPDATE alembic_version SET version_num = 'a'", true),
            ("UPDATE dbMetadata SET value = '15' WHERE name = 'schema-patch-level'", true),
            ("UPDATE `goose_db_version` SET version_id = 1", true),
            ("UPDATE version SET number = 2", true),
            ("DELETE v FROM schema_version AS v WHERE v.id = 1", true),
            ("UPDATE shopVersion SET majorVersion = 2, minorVersion = 1", true),
            ("UPDATE cart_version SET server = 'a'", false),
            ("UPDATE product_versions SET a = 1", false),
            ("UPDATE templates SET version = 2", false),
            ("UPDATE feedback_history SET a = 1", false),
            ("UPDATE users SET note = 'migration' WHERE id = 1", false),
        ] {
            with_units(sql, |units| {
                assert_eq!(units[0].records_schema_version(units[0].dml().unwrap()), keeps, "{sql}")
            });
        }
    }
}
