//! The connections that only the cached statements of clients still have.
//!
//! A prepared statement or a procedure goes on locking the tables of a trigger or a cascade after that has been dropped. Its write
//! set names these tables, without a certification key. If one of them is altered or dropped just before that write set, no node
//! can apply it. The write is lost, or the cluster hangs (seen on 10.11.19). So such DDL needs the keys that it needed before.

use std::collections::BTreeSet;

use super::graph::{TableGraph, Tables};
use super::statement::Ddl;
use crate::sql::TableName;

/// The triggers and cascades that the statements of a migration have removed so far, each as its table and its target.
#[derive(Default)]
pub(crate) struct FormerWrites(BTreeSet<(TableName, TableName)>);

impl FormerWrites {
    /// Lets the graph follow a statement, and notes what that removes.
    pub(crate) fn follow(&mut self, graph: &mut TableGraph, ddl: &Ddl) {
        self.0.extend(graph.writes_along().map(|(table, target)| (table.clone(), target.clone())));
        graph.follow(ddl);
        let present = BTreeSet::from_iter(graph.writes_along());
        self.0.retain(|(table, target)| graph.has_table(table) && !present.contains(&(table, target)));
    }

    /// The other tables whose cached statements may lock one that this statement changes.
    pub(crate) fn writers_of(&self, graph: &TableGraph, ddl: &Ddl) -> Vec<TableName> {
        let own = &graph.own_tables(ddl) & &graph.tables;
        let writes = self.0.iter().filter(|(table, target)| own.contains(target) && !own.contains(table));
        Vec::from_iter(Tables::from_iter(writes.map(|(table, _)| table.clone())))
    }
}

impl TableGraph {
    /// Gives each of the `writers` a trigger that writes to the statement's own tables.
    pub(crate) fn assume_writers(&mut self, writers: &[TableName], ddl: &Ddl) {
        for (number, writer) in writers.iter().enumerate() {
            let own = &self.own_tables(ddl) & &self.tables;
            let writes = String::from_iter(own.iter().map(|table| format!("DELETE FROM {}; ", table.quoted())));
            let name = TableName::new(&writer.database, format!("galera_schema_cached_{number}")).quoted();
            let on = writer.quoted();
            let trigger =
                format!("CREATE OR REPLACE TRIGGER {name} AFTER DELETE ON {on} FOR EACH ROW BEGIN {writes}END");
            self.follow(&Ddl::new(&trigger, self.server.dialect, None, self.server));
        }
    }
}
