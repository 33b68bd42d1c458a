//! What a statement locks in TOI, and which certification keys the server gives it by itself.

use super::graph::{TableGraph, Tables};
use super::statement::Ddl;
use crate::ddl::ast::{Body, Kind, Operation, PartitionOp};
use crate::quirk::Quirk;
use crate::sql::TableName;
use crate::usage::lower;

/// Whether a statement of this kind can take a lock on a table that conflicts with an applier's.
pub(crate) fn locks_table(kind: Kind) -> bool {
    use Kind as K;
    matches!(kind, K::CreateTable | K::AlterTable | K::DropTable | K::RenameTable | K::TruncateTable)
        || matches!(kind, K::CreateIndex | K::DropIndex | K::OptimizeTable | K::RepairTable)
        || matches!(kind, K::CreateTrigger | K::DropTrigger | K::AlterSequence | K::DropSequence)
        || matches!(kind, K::CreateDatabase | K::DropDatabase)
}

/// Whether a statement of this kind locks a view or a routine, which an applier can lock for a trigger.
fn locks_program(kind: Kind) -> bool {
    use Kind as K;
    matches!(kind, K::CreateView | K::AlterView | K::DropView)
        || matches!(kind, K::CreateProcedure | K::AlterProcedure | K::DropProcedure)
        || matches!(kind, K::CreateFunction | K::AlterFunction | K::DropFunction)
}

/// Whether a statement of this kind must be ordered against write sets.
pub(crate) fn can_hang(kind: Kind) -> bool {
    locks_table(kind) || locks_program(kind)
}

/// The write sets against which a statement must be ordered.
#[derive(Clone, Debug, Default)]
pub(crate) struct Locks {
    /// The other tables whose write sets can hold a lock that the statement needs.
    pub(crate) connected: Tables,
    /// Those of them for which the statement, as it is written, has no key.
    pub(crate) unordered: Tables,
}

impl TableGraph {
    pub(crate) fn locks(&self, ddl: &Ddl) -> Locks {
        if locks_program(ddl.tree.kind) {
            let connected = self.contenders_by_cascade(&ddl.tree.objects.iter().map(|name| ddl.name(name)).collect());
            return Locks { unordered: connected.clone(), connected };
        }
        let own = self.own_tables(ddl);
        if own.is_empty() {
            return Locks::default();
        }
        let new_parents: Tables = ddl.new_foreign_keys().into_iter().map(|key| key.parent).collect();
        // InnoDB also locks the children of a table that it changes. A trigger does not concern it.
        let locked = if ddl.tree.kind.is_of_trigger() { own.clone() } else { &own | &self.children(&own) };
        let connected = &(&self.contenders(&locked) | &self.writers(new_parents.clone())) - &own;
        let unordered = &(&connected - &new_parents) - &self.keyed_by_server(ddl, &own);
        Locks { connected, unordered }
    }

    /// The tables that a RENAME of `tables` must name besides them.
    pub(crate) fn tables_rename_must_name(&self, tables: &Tables) -> Tables {
        let mut named = tables | &self.children(tables);
        // RENAME locks each name exclusively, also one that it skips. So these need their own contenders too.
        loop {
            let contenders = self.contenders(&named);
            if contenders.is_subset(&named) {
                return &named - tables;
            }
            named.extend(contenders);
        }
    }

    /// The existing tables that a statement changes. A pair that RENAME skips changes none.
    pub(crate) fn changed_by(&self, ddl: &Ddl) -> Tables {
        match &ddl.tree.kind {
            Kind::RenameTable => {
                &Tables::from_iter(ddl.tree.renamed_tables().map(|(from, _)| ddl.name(from))) & &self.tables
            }
            _ => &self.own_tables(ddl) & &self.tables,
        }
    }

    /// The tables that the statement names and locks exclusively.
    pub(super) fn own_tables(&self, ddl: &Ddl) -> Tables {
        if let Some(database) = ddl.dropped_database() {
            return self.tables.iter().filter(|table| table.database == database).cloned().collect();
        }
        let tree = &ddl.tree;
        let named: Vec<TableName> = tree.touched().iter().map(|name| ddl.name(name)).collect();
        let is_there = named.first().is_some_and(|table| self.tables.contains(table));
        match (&tree.body, tree.kind) {
            (_, kind) if !locks_table(kind) => Tables::new(),
            (Body::CreateTable(create), _) if create.temporary || is_there && !create.or_replace => Tables::new(),
            (Body::CreateTable(create), _) => Tables::from([ddl.name(&create.table)]),
            (Body::Drop(drop), _) if drop.temporary => Tables::new(),
            (Body::AlterTable(alter), _) if alter.operations().any(only_reads) => Tables::new(),
            (_, Kind::CreateTrigger) => {
                let on = named.first().zip(tree.objects.get(1));
                on.map(|(trigger, table)| ddl.name_in(&trigger.database, table)).into_iter().collect()
            }
            (_, Kind::DropTrigger) => {
                let dropped = self.programs().iter().filter(|it| named.iter().any(|name| lower(name) == it.name()));
                dropped.flat_map(|trigger| &trigger.on).map(|(table, _)| self.server.fold(table.clone())).collect()
            }
            _ if named.iter().any(|table| self.tables.contains(table)) => named.into_iter().collect(),
            _ => Tables::new(),
        }
    }

    /// The parents and children for which the server adds a key.
    pub(super) fn keyed_by_server(&self, ddl: &Ddl, own: &Tables) -> Tables {
        let version = self.server.dialect.version;
        let is_of_partitions = ddl.tree.operations().iter().any(|clause| matches!(clause, Operation::Partition(_)));
        let has_parents = match ddl.tree.kind {
            Kind::AlterTable | Kind::TruncateTable => !is_of_partitions && Quirk::AlterHasParentKeys.is_in(version),
            Kind::DropTable => !Quirk::LosesTableList.is_in(version),
            _ => false,
        };
        if !has_parents {
            return Tables::new();
        }
        let opened = own & &self.tables;
        let mut keyed = self.parents(&opened);
        if Quirk::DdlHasChildKeys.is_in(version) {
            keyed.extend(self.children(&opened));
        }
        keyed
    }
}

fn only_reads(clause: &Operation) -> bool {
    matches!(clause, Operation::Partition(it) if matches!(**it, PartitionOp::Analyze { .. } | PartitionOp::Check(_)))
}
