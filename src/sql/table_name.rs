//! The name of a table with its database.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::quote_name;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TableName {
    pub database: String,
    pub table: String,
}

impl TableName {
    pub fn new(database: impl Into<String>, table: impl Into<String>) -> Self {
        Self { database: database.into(), table: table.into() }
    }

    /// In backquotes; the table alone where the database is not known.
    pub fn quoted(&self) -> String {
        match self.database.as_str() {
            "" => quote_name(&self.table),
            database => format!("{}.{}", quote_name(database), quote_name(&self.table)),
        }
    }

    /// Whether this program has made the table for the time of a change, as it does a shadow table.
    pub(crate) fn is_helper(&self) -> bool {
        self.table.starts_with("galera_schema_")
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.table)
    }
}
