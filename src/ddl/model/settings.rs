//! What a server fills in where a definition is silent.

use crate::quirk::Quirk;
use crate::sql::{Dialect, ServerVersion};

/// The server variables that decide what a definition means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How statements are read.
    pub dialect: Dialect,
    /// `default_storage_engine`.
    pub engine: String,
    /// `character_set_server`; `None` where it is not known.
    pub charset: Option<String>,
    /// `collation_server`; `None` where it is not known.
    pub collation: Option<String>,
    /// They are the defaults of the version; no server was queried.
    pub charset_assumed: bool,
    /// `innodb_default_row_format` in upper case.
    pub row_format: String,
    /// `explicit_defaults_for_timestamp`: with OFF, the first TIMESTAMP of a table is updated automatically and all
    /// of them are NOT NULL.
    pub explicit_defaults_for_timestamp: bool,
    /// The collations that character sets have by default where `character_set_collations` changes them, such as
    /// (`utf8mb4`, `utf8mb4_uca1400_ai_ci`).
    pub charset_collations: Vec<(String, String)>,
}

impl Settings {
    /// From 12.1 on the name of a foreign key is unique within its table only, and one that the server gives is a number (MDEV-28933).
    pub(crate) fn names_foreign_keys_by_table(&self) -> bool {
        Quirk::ForeignKeyNamesByTable.is_in(self.dialect.version)
    }

    /// The name of a database or a table as the server keeps it.
    pub fn fold<'n>(&self, name: &'n str) -> std::borrow::Cow<'n, str> {
        self.dialect.fold(name)
    }

    /// The defaults of an unconfigured server of this version, on Linux.
    pub fn of(version: ServerVersion) -> Self {
        let unicode = Quirk::Utf8mb4ByDefault.is_in(version);
        let uca1400 = Quirk::Uca1400ByDefault.is_in(version);
        let (charset, collation) =
            if unicode { ("utf8mb4", "utf8mb4_uca1400_ai_ci") } else { ("latin1", "latin1_swedish_ci") };
        let charset_collations = ["utf8mb3", "utf8mb4", "ucs2", "utf16", "utf32"]
            .iter()
            .filter(|_| uca1400)
            .map(|set| ((*set).to_owned(), format!("{set}_uca1400_ai_ci")))
            .collect();
        Self {
            dialect: Dialect::new(version),
            engine: "InnoDB".to_owned(),
            charset: Some(charset.to_owned()),
            collation: Some(collation.to_owned()),
            charset_assumed: true,
            row_format: "DYNAMIC".to_owned(),
            explicit_defaults_for_timestamp: Quirk::ExplicitTimestamps.is_in(version),
            charset_collations,
        }
    }
}
