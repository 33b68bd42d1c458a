//! The reloads that a run has yet to make.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::ddl::ast::Kind;
use crate::ordering::locks_table;
use crate::plan::PlannedStatement;
use crate::sql::TableName;

/// The changed tables, each with the nodes on which it has not been reloaded since.
#[derive(Default)]
pub(crate) struct DueReloads(pub(super) BTreeMap<TableName, BTreeSet<usize>>);

impl DueReloads {
    pub(crate) fn add(&mut self, table: TableName, nodes: impl IntoIterator<Item = usize>) {
        self.0.entry(table).or_default().extend(nodes);
    }

    pub(crate) fn add_tables_of(&mut self, statements: &[&PlannedStatement], nodes: Range<usize>) {
        let effects = statements.iter().map(|statement| &statement.effect);
        let changes = effects.filter(|effect| locks_table(effect.kind) && effect.kind != Kind::CreateTable);
        for table in changes.flat_map(|effect| &effect.names) {
            self.add(table.clone(), nodes.clone());
        }
    }
}
