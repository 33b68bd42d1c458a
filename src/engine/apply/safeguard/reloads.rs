//! The reloads that a run has yet to make.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::ddl::ast::Kind;
use crate::ordering::locks_table;
use crate::plan::PlannedStatement;
use crate::sql::TableName;

type NodesByTable = BTreeMap<TableName, BTreeSet<usize>>;

#[derive(Default)]
pub(crate) struct Reloads {
    /// The changed tables, each with the nodes on which it has not been reloaded since.
    pub(crate) due: NodesByTable,
    /// Where a table was reloaded after its last change. DDL under a table lock does that on the way.
    made: NodesByTable,
}

impl Reloads {
    pub(crate) fn add(&mut self, table: TableName, nodes: impl IntoIterator<Item = usize>) {
        for node in nodes {
            if !self.made.get(&table).is_some_and(|made| made.contains(&node)) {
                self.due.entry(table.clone()).or_default().insert(node);
            }
        }
    }

    pub(crate) fn note_made(&mut self, table: &TableName, node: usize) {
        self.made.entry(table.clone()).or_default().insert(node);
        self.due.entry(table.clone()).or_default().remove(&node);
        self.due.retain(|_, nodes| !nodes.is_empty());
    }

    /// Those of these nodes on which the table has not been reloaded since its last change.
    pub(crate) fn nodes_not_reloaded(&self, table: &TableName, nodes: &BTreeSet<usize>) -> BTreeSet<usize> {
        self.made.get(table).map_or_else(|| nodes.clone(), |made| nodes - made)
    }

    pub(crate) fn is_due(&self, table: &TableName, node: usize) -> bool {
        self.due.get(table).is_some_and(|nodes| nodes.contains(&node))
    }

    /// Before or after DDL that closes the table's instances.
    pub(crate) fn outdate(&mut self, table: &TableName) {
        self.made.remove(table);
    }

    /// Before an action, which may change tables past the sender.
    pub(crate) fn outdate_all(&mut self) {
        self.made.clear();
    }

    pub(crate) fn add_tables_of(&mut self, statements: &[&PlannedStatement], nodes: Range<usize>) {
        let effects = statements.iter().map(|statement| &statement.effect);
        let changes = effects.filter(|effect| locks_table(effect.kind) && effect.kind != Kind::CreateTable);
        for table in changes.flat_map(|effect| &effect.names) {
            self.add(table.clone(), nodes.clone());
        }
    }
}
