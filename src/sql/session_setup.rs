//! What a new session runs before the statement that it was opened for.

use std::fmt;

use super::quote::quote_name;

/// Resets the session to UTF-8 after a migration's SETs, because SQL is sent in UTF-8 whatever the file's encoding.
pub(crate) const RESET_CHARSET_SQL: &str =
    "SET SESSION character_set_client = utf8mb4, SESSION character_set_results = utf8mb4";

/// A default database and settings. It prints with a `;` before each statement, so that it can follow the sender's own
/// settings in one request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SessionSetup {
    statements: Vec<String>,
    database: Option<String>,
}

impl SessionSetup {
    pub(crate) const NONE: &'static Self = &Self { statements: Vec::new(), database: None };

    /// Also SQL with qualified names needs this: a replica with `replicate_do_db` goes by the default database.
    pub(crate) fn in_database<'n>(name: impl Into<Option<&'n str>>) -> Self {
        let database = name.into().map(str::to_owned);
        Self { statements: database.iter().map(|name| format!("USE {}", quote_name(name))).collect(), database }
    }

    /// Adds settings of the session, such as `sql_mode = ''`.
    pub(crate) fn set(&self, assignments: &str) -> Self {
        self.with_statement(format!("SET SESSION {assignments}"))
    }

    /// Adds the SET statements of a migration. Each may end in a line comment.
    pub(crate) fn with_migration_sets(self, sets: &[String]) -> Self {
        sets.iter().fold(self, |setup, set| {
            setup.with_statement(format!("{}\n; {RESET_CHARSET_SQL}", set.trim().trim_end_matches(';')))
        })
    }

    pub(crate) fn with_statement(&self, statement: String) -> Self {
        self.and(&Self { statements: vec![statement], database: None })
    }

    pub(crate) fn and(&self, later: &Self) -> Self {
        let database = later.database.clone().or_else(|| self.database.clone());
        Self { statements: [&self.statements[..], &later.statements].concat(), database }
    }

    pub(crate) fn without(mut self, other: &Self) -> Self {
        self.statements.retain(|statement| !other.statements.contains(statement));
        self
    }

    /// The same for other databases. `rename` gets each text in which a name can stand.
    pub(crate) fn renamed(self, rename: impl Fn(&str) -> String) -> Self {
        Self {
            statements: self.statements.iter().map(|it| rename(it)).collect(),
            database: self.database().map(rename),
        }
    }

    pub(crate) fn database(&self) -> Option<&str> {
        self.database.as_deref()
    }

    pub(crate) fn statements(&self) -> &[String] {
        &self.statements
    }
}

impl fmt::Display for SessionSetup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.statements.iter().try_for_each(|statement| write!(f, "; {statement}"))
    }
}
