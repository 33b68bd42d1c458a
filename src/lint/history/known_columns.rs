//! Columns of tables that no file makes: what the files before made of them.

use std::sync::Arc;

use foldhash::HashMap;

use crate::ddl::ast::{AlterTable, Body, ObjectName, Operation, Statement};
use crate::lint::clauses::{definition_text, is_plain, names_charset};
use crate::lint::file::nested_statements::By;

/// What a statement changes was like this before it: definitions without the name, by names in lower case.
pub(crate) type Earlier = HashMap<String, Arc<str>>;

/// Every column that was written, by tables in lower case, each with its database.
#[derive(Clone, Debug, Default)]
pub(crate) struct EarlierColumns(HashMap<String, HashMap<String, EarlierColumn>>);

#[derive(Clone, Debug)]
struct EarlierColumn {
    definition: Arc<str>,
    /// See [`names_charset`].
    charset: bool,
}

impl EarlierColumns {
    /// Follows a statement, and returns the old state of the columns that it redefines. What is known after it depends on
    /// how it comes to run; `None` where its text is not what the server gets.
    pub(crate) fn follow(
        &mut self,
        statement: &Statement,
        text: &str,
        database: Option<&str>,
        by: Option<By>,
    ) -> Earlier {
        match &statement.body {
            Body::AlterTable(alter) => return self.alter(alter, text, database, by),
            Body::RenameTable { renames, .. } => {
                for rename in renames {
                    self.rename(&table_key(&rename.from, database), table_key(&rename.to, database));
                }
            }
            Body::Drop(drop) => {
                for name in &drop.names {
                    self.0.remove(&table_key(name, database));
                }
            }
            _ => {}
        }
        Earlier::default()
    }

    fn rename(&mut self, from: &str, to: String) {
        if let Some(columns) = self.0.remove(from) {
            self.0.insert(to, columns);
        }
    }

    fn alter(&mut self, alter: &AlterTable, text: &str, database: Option<&str>, by: Option<By>) -> Earlier {
        let mut earlier = Earlier::default();
        let table = table_key(&alter.table, database);
        let columns = self.0.entry(table.clone()).or_default();
        for operation in alter.operations() {
            let (old, new) = match operation {
                Operation::AddColumn { column, .. } => (None, Some(column)),
                Operation::ModifyColumn { column, .. } => (Some(&column.name), Some(column)),
                Operation::ChangeColumn { old, column, .. } => (Some(old), Some(column)),
                Operation::DropColumn { name, .. } => (Some(name), None),
                Operation::RenameColumn { from, to, .. } => {
                    if let Some(column) = columns.remove(&from.value.to_lowercase()) {
                        columns.insert(to.value.to_lowercase(), column);
                    }
                    continue;
                }
                // New columns get another character set from here on, or all of them do.
                Operation::ConvertCharset { .. } | Operation::Option(_) | Operation::Opaque => {
                    columns.clear();
                    continue;
                }
                _ => continue,
            };
            if let Some(name) = old.map(|name| name.value.to_lowercase())
                && let Some(was) = columns.remove(&name)
                && new.is_some_and(|column| names_charset(column) == was.charset)
            {
                earlier.insert(name, was.definition);
            }
            let Some(column) = new.filter(|column| is_plain(column)) else { continue };
            let name = column.name.value.to_lowercase();
            // The condition around an ADD COLUMN asks whether the column is there, as IF NOT EXISTS does. That around a MODIFY may
            // ask anything.
            if by == Some(By::Itself) || by.is_some() && old.is_none() && !columns.contains_key(&name) {
                let definition = definition_text(column, text).into();
                columns.insert(name, EarlierColumn { definition, charset: names_charset(column) });
            }
        }
        let renamed = alter.operations().find_map(|operation| match operation {
            Operation::RenameTable(to) => Some(table_key(to, database)),
            _ => None,
        });
        if let Some(to) = renamed {
            self.rename(&table, to);
        }
        earlier
    }
}

/// The name under which what files say of a table is kept.
pub(crate) fn table_key(table: &ObjectName, database: Option<&str>) -> String {
    table.qualified(database).to_lowercase()
}
