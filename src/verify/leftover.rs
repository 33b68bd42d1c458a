//! What a run makes for its own work, and nothing needs once no run is open. A restore from the middle of a run brings such things.

use serde::Serialize;

use crate::sql::{TableName, quote_name};

/// Something that a run created for its own work, and that nothing needs once no run is open.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Leftover {
    /// A foreign key under a temporary name. These come first: one may point at a copy, which its mirror keeps current.
    ForeignKey {
        #[serde(flatten)]
        table: TableName,
        name: String,
        /// The clause that adds the application's own key, if this one stands in for it.
        #[serde(skip)]
        original: Option<String>,
    },
    /// A guard, or a trigger of a watch or a copy. These may write to the columns and tables below.
    Trigger { database: String, name: String },
    /// The hidden column of a retired method.
    Column {
        #[serde(flatten)]
        table: TableName,
        name: String,
    },
    /// A table of a guard, or the copy of a table.
    Table(TableName),
}

impl Leftover {
    pub fn drop_statement(&self) -> String {
        match self {
            Self::ForeignKey { table, name, original } => {
                let drop = format!("ALTER TABLE {} DROP FOREIGN KEY {}", table.quoted(), quote_name(name));
                match original {
                    // The temporary key has kept the rows valid.
                    Some(add) => format!("SET foreign_key_checks = 0; {drop}, {add}; SET foreign_key_checks = 1"),
                    None => drop,
                }
            }
            Self::Trigger { database, name } => {
                format!("DROP TRIGGER IF EXISTS {}.{}", quote_name(database), quote_name(name))
            }
            Self::Column { table, name } => format!("ALTER TABLE {} DROP COLUMN {}", table.quoted(), quote_name(name)),
            Self::Table(table) => format!("DROP TABLE IF EXISTS {}", table.quoted()),
        }
    }

    /// All of them in a sentence, with what to do; `None` where there are none.
    pub fn sentence(all: &[Self]) -> Option<String> {
        let name = |one: &Self| match one {
            Self::ForeignKey { table, name, .. } => format!("foreign key {name} of {table}"),
            Self::Trigger { database, name } => format!("trigger {database}.{name}"),
            Self::Column { table, name } => format!("column {table}.{name}"),
            Self::Table(table) => format!("table {table}"),
        };
        let names: Vec<String> = all.iter().map(name).collect();
        (!all.is_empty()).then(|| {
            format!(
                "Left over from a run, and no run is open: {}. `schema purge --leftovers` removes them.",
                names.join(", ")
            )
        })
    }
}
