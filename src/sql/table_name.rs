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
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.database, self.table)
    }
}
