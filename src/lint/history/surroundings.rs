//! The part of a history that the planner needs for one file.

use std::sync::Arc;

use super::History;
use crate::ddl::ast::{Class, Operation, Statement};
use crate::ddl::model::{Catalog, Lookup, Table};
use crate::lint::context::Context;

impl History {
    /// The tables that these statements name, with their parents and children, as they are before the first one. Each
    /// statement comes with its default database. The history itself may hold thousands of tables.
    pub(in crate::lint) fn surroundings<'s>(
        &self,
        context: &Context,
        statements: impl Iterator<Item = (&'s Statement, Option<&'s str>)>,
    ) -> Catalog {
        let mut around = Catalog::new(self.catalog.settings.clone());
        if self.silent {
            return around;
        }
        for (statement, database) in statements.filter(|(it, _)| it.kind.class() == Class::Ddl) {
            let mut names = Vec::from_iter(&statement.objects);
            for operation in statement.operations() {
                if let Operation::AddForeignKey(key) = operation {
                    names.push(&key.references.table);
                }
            }
            for name in names {
                let Some((home, table)) = self.find(context, name.database_or(database), &name.name.value) else {
                    continue;
                };
                for relative in relatives(home, table) {
                    around.insert(Arc::clone(relative));
                }
                around.insert(Arc::clone(table));
            }
        }
        around
    }

    /// A table with the catalog that knows it: that of the files, or else that of `--schema`.
    fn find<'c>(
        &'c self,
        context: &'c Context,
        database: Option<&str>,
        name: &str,
    ) -> Option<(&'c Catalog, &'c Arc<Table>)> {
        let home = match self.catalog.table(database, name) {
            Lookup::Unknown => context.schema.as_ref()?,
            _ => &self.catalog,
        };
        Some((home, home.table(database, name).table()?))
    }
}

/// A table's parents and children.
fn relatives<'c>(catalog: &'c Catalog, table: &Table) -> Vec<&'c Arc<Table>> {
    let mut found = Vec::new();
    for key in &table.foreign_keys {
        let database = key.parent_database.as_deref().or(table.database.as_deref());
        found.extend(catalog.table(database, &key.parent_table).table());
    }
    if catalog.is_parent(&table.name) {
        found.extend(catalog.tables().filter(|it| it.foreign_keys.iter().any(|key| key.parent_table == table.name)));
    }
    found
}
