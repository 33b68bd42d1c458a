//! The settings of a server that decide what a statement does there.

use std::borrow::Cow;

use super::ast::Statement;
use super::model::{Settings, engine_name};
use crate::quirk::Quirk;
use crate::sql::ServerVersion;

/// `innodb_instant_alter_column_allowed`, from MDEV-20590 on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum InstantColumns {
    Never,
    AddLast,
    /// `add_drop_reorder`, the default.
    #[default]
    AddDropReorder,
}

/// What a judgement needs to know of a server. [`ServerProfile::of`] has the defaults of a version; where nodes differ
/// the most expensive answer counts, so judge with each node's profile and take the worst.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerProfile {
    pub version: ServerVersion,
    /// What definitions mean on it.
    pub settings: Settings,
    /// `foreign_key_checks`, default on.
    pub foreign_key_checks: bool,
    /// `innodb_instant_alter_column_allowed`.
    pub instant_columns: InstantColumns,
    /// `alter_algorithm` before 11.5, upper case; `None` for DEFAULT.
    pub alter_algorithm: Option<String>,
    /// `sql_mode`, upper case, without spaces.
    pub sql_mode: String,
    /// It is the server's own, or the file sets it; not only the default of its version.
    pub sql_mode_known: bool,
    /// `old_mode`, upper case.
    pub old_mode: String,
    /// `innodb_strict_mode`, default on.
    pub innodb_strict_mode: bool,
    /// `innodb_page_size` in bytes: longer rows and keys fit into larger pages.
    pub page_size: u64,
    /// `system_versioning_alter_history` is KEEP; the default is ERROR.
    pub keeps_history: bool,
    /// `slave_type_conversions`, upper case; empty by default.
    pub slave_type_conversions: String,
    /// `binlog_row_image` is FULL, the default.
    pub full_row_image: bool,
    /// `binlog_row_metadata` is FULL, so row events name their columns.
    pub full_row_metadata: bool,
    /// `time_zone`, upper case.
    pub time_zone: String,
    /// `system_time_zone`, upper case; empty where it is not known.
    pub system_time_zone: String,
}

impl ServerProfile {
    /// A server of this version with default settings.
    pub fn of(version: ServerVersion) -> Self {
        Self {
            version,
            settings: Settings::of(version),
            foreign_key_checks: true,
            instant_columns: InstantColumns::default(),
            alter_algorithm: None,
            sql_mode: "STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION"
                .to_owned(),
            sql_mode_known: false,
            old_mode: String::new(),
            innodb_strict_mode: true,
            page_size: 16_384,
            keeps_history: false,
            slave_type_conversions: String::new(),
            full_row_image: true,
            full_row_metadata: false,
            time_zone: "SYSTEM".to_owned(),
            system_time_zone: String::new(),
        }
    }

    /// Takes over a variable, named and written as SHOW VARIABLES or SET has it. Unknown ones are ignored; the answer
    /// says whether the variable matters here.
    pub fn set(&mut self, name: &str, value: &str) -> bool {
        let value = value.trim().trim_matches(['\'', '"']).to_ascii_uppercase();
        let on = matches!(value.as_str(), "1" | "ON" | "TRUE" | "YES");
        match name.to_ascii_lowercase().as_str() {
            // A value that cannot be read here, such as the variable that a dump kept it in, counts as the more expensive one.
            "foreign_key_checks" => self.foreign_key_checks = !matches!(value.as_str(), "0" | "OFF" | "FALSE"),
            "innodb_instant_alter_column_allowed" => {
                self.instant_columns = match value.as_str() {
                    "NEVER" | "0" => InstantColumns::Never,
                    "ADD_LAST" | "1" => InstantColumns::AddLast,
                    _ => InstantColumns::AddDropReorder,
                }
            }
            "alter_algorithm" | "old_alter_table" => {
                self.alter_algorithm = match value.as_str() {
                    "COPY" | "ON" | "1" => Some("COPY".to_owned()),
                    "INPLACE" | "2" => Some("INPLACE".to_owned()),
                    "NOCOPY" | "3" => Some("NOCOPY".to_owned()),
                    "INSTANT" | "4" => Some("INSTANT".to_owned()),
                    _ => None,
                }
            }
            "sql_mode" => {
                self.settings.dialect = self.settings.dialect.with_sql_mode(&value);
                self.sql_mode = value;
                self.sql_mode_known = true;
            }
            "character_set_collations" => {
                let pair = |pair: &str| {
                    let (charset, collation) = pair.split_once('=')?;
                    Some((charset.trim().to_ascii_lowercase(), collation.trim().to_ascii_lowercase()))
                };
                self.settings.charset_collations = value.split(',').filter_map(pair).collect();
            }
            "lower_case_table_names" => self.settings.dialect.folds_names = value != "0",
            "old_mode" => self.old_mode = value,
            "innodb_strict_mode" => self.innodb_strict_mode = on,
            "innodb_page_size" => self.page_size = value.parse().unwrap_or(self.page_size),
            "system_versioning_alter_history" => self.keeps_history = matches!(value.as_str(), "KEEP" | "1"),
            "slave_type_conversions" => self.slave_type_conversions = value,
            "binlog_row_metadata" => self.full_row_metadata = value == "FULL",
            "binlog_row_image" => self.full_row_image = value == "FULL",
            "innodb_default_row_format" => self.settings.row_format = value,
            "default_storage_engine" | "storage_engine" => self.settings.engine = engine_name(&value),
            "explicit_defaults_for_timestamp" => self.settings.explicit_defaults_for_timestamp = on,
            "time_zone" => self.time_zone = value,
            "system_time_zone" => self.system_time_zone = value,
            _ => return false,
        }
        true
    }

    /// Whether a time zone, as SET has it, is sure to be that of the server.
    pub(crate) fn is_in_zone(&self, zone: &str) -> bool {
        // Other abbreviations of a host's zone say nothing about the rest of the year.
        let is_utc = |zone: &str| {
            matches!(zone, "UTC" | "ETC/UTC" | "+00:00" | "+0:00") || zone == "SYSTEM" && self.system_time_zone == "UTC"
        };
        let zone = zone.trim().trim_matches(['\'', '"']).to_ascii_uppercase();
        matches!(zone.as_str(), "DEFAULT" | "@@GLOBAL.TIME_ZONE")
            || zone == self.time_zone
            || is_utc(&zone) && is_utc(&self.time_zone)
    }

    /// The profile with the variables of `SET STATEMENT .. FOR`, where there are any.
    pub(crate) fn with_statement_variables(&self, statement: &Statement, text: &str) -> Cow<'_, Self> {
        if statement.set_statement.is_empty() {
            return Cow::Borrowed(self);
        }
        let mut own = self.clone();
        for assignment in &statement.set_statement {
            own.set(&assignment.name, assignment.value.of(text));
        }
        Cow::Owned(own)
    }

    /// Whether `slave_type_conversions` lets values pass into a wider type, and into a narrower one.
    pub fn conversions(&self) -> (bool, bool) {
        let has = |word: &str| self.slave_type_conversions.split(',').any(|one| one.trim() == word);
        (has("ALL_NON_LOSSY"), has("ALL_LOSSY"))
    }

    /// What stands for an ALGORITHM that is not written: `alter_algorithm`, which counts before 11.5 (MDEV-33655).
    pub(crate) fn default_algorithm(&self) -> Option<&str> {
        self.alter_algorithm.as_deref().filter(|_| Quirk::HeedsAlterAlgorithm.is_in(self.version))
    }

    /// Whether values that do not fit are errors.
    pub fn is_strict(&self) -> bool {
        ["STRICT_TRANS_TABLES", "STRICT_ALL_TABLES", "TRADITIONAL"].iter().any(|mode| self.has_mode(mode))
    }

    pub(crate) fn has_mode(&self, word: &str) -> bool {
        self.sql_mode.split(',').any(|one| one.trim() == word)
    }

    /// The same; `None` when the server's `sql_mode` is not known.
    pub(crate) fn known_strict(&self) -> Option<bool> {
        self.sql_mode_known.then(|| self.is_strict())
    }
}
