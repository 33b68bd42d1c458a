//! Which tables are connected: by foreign keys, and by what their triggers use.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use super::server::Server;
use super::trigger_targets::{TriggerTargets, trigger_targets};
use crate::sql::TableName;
use crate::usage::{Program, lower};

pub(super) type Tables = BTreeSet<TableName>;

#[derive(Clone, Debug)]
pub(crate) struct ForeignKey {
    /// Empty if the server has chosen the name after the graph was read.
    pub(crate) name: String,
    pub(crate) child: TableName,
    pub(crate) parent: TableName,
    /// The key has CASCADE or SET NULL, on delete or on update.
    pub(crate) cascades: bool,
}

/// The tables of a server, and their connections. A connection may name a table that does not exist yet.
#[derive(Clone, Debug)]
pub(crate) struct TableGraph {
    pub(crate) server: Server,
    /// Tables, sequences and views.
    pub(super) tables: Tables,
    pub(super) foreign_keys: Vec<ForeignKey>,
    programs: Vec<Program>,
    /// Derived from `programs`.
    trigger_targets: OnceLock<TriggerTargets>,
}

impl TableGraph {
    pub(crate) fn new(
        server: Server,
        tables: Vec<TableName>,
        foreign_keys: Vec<ForeignKey>,
        programs: Vec<Program>,
    ) -> Self {
        let tables = tables.into_iter().map(|table| server.fold(table)).collect();
        let fold =
            |key: ForeignKey| ForeignKey { child: server.fold(key.child), parent: server.fold(key.parent), ..key };
        let foreign_keys = foreign_keys.into_iter().map(fold).collect();
        Self { server, tables, foreign_keys, programs, trigger_targets: OnceLock::new() }
    }

    pub(super) fn programs(&self) -> &[Program] {
        &self.programs
    }

    pub(super) fn programs_mut(&mut self) -> &mut Vec<Program> {
        self.trigger_targets.take();
        &mut self.programs
    }

    pub(super) fn add_program(&mut self, program: Program) {
        match self.trigger_targets.get_mut() {
            // Nothing calls a trigger, so the targets of the others stay.
            Some(known) if program.on.is_some() => {
                known.extend(trigger_targets(std::slice::from_ref(&program), &self.programs, &self.server));
                self.programs.push(program);
            }
            _ => self.programs_mut().push(program),
        }
    }

    pub(super) fn retain_programs(&mut self, stays: impl Fn(&Program) -> bool) {
        if !self.programs.iter().all(&stays) {
            self.programs_mut().retain(stays);
        }
    }

    pub(crate) fn has_triggers(&self, table: &TableName) -> bool {
        self.programs.iter().flat_map(|program| &program.on).any(|(on, _)| self.server.fold(on.clone()) == *table)
    }

    /// Lets the tables of this name exist, where triggers write to them.
    pub(crate) fn assume_trigger_target(&mut self, name: &str) {
        let targets = self.written_with(self.tables.clone());
        self.tables.extend(targets.into_iter().filter(|it| it.table == name));
    }

    pub(crate) fn table_names(&self) -> &Tables {
        &self.tables
    }

    pub(crate) fn has_table(&self, table: &TableName) -> bool {
        self.tables.contains(&self.server.fold(table.clone()))
    }

    pub(crate) fn is_child(&self, table: &TableName) -> bool {
        self.foreign_keys.iter().any(|key| key.child == *table)
    }

    /// Whether an applier may lock the table for reading, and then for writing: it has a foreign key at either end, or the
    /// trigger of another table uses it.
    pub(crate) fn is_read_by_appliers(&self, table: &TableName) -> bool {
        let own = Tables::from([self.server.fold(table.clone())]);
        !(self.parents(&own).is_empty() && self.children(&own).is_empty() && self.trigger_users(&own).is_subset(&own))
    }

    pub(super) fn parents(&self, of: &Tables) -> Tables {
        self.foreign_keys.iter().filter(|key| of.contains(&key.child)).map(|key| key.parent.clone()).collect()
    }

    pub(super) fn children(&self, of: &Tables) -> Tables {
        self.foreign_keys.iter().filter(|key| of.contains(&key.parent)).map(|key| key.child.clone()).collect()
    }

    /// The tables whose write sets make an applier lock one of `locked`.
    pub(super) fn contenders(&self, locked: &Tables) -> Tables {
        // An applier also opens the children of each table that it opens for writing.
        &self.writers(locked | &self.parents(locked)) | &self.contenders_by_cascade(locked)
    }

    /// The tables whose write sets make an applier lock one of the tables, views or routines `names` for a trigger.
    ///
    /// An applier fires no trigger. But where it opens a child for a cascade, it locks all that the child's triggers
    /// use, and those of the tables that they write (10.11.19).
    pub(super) fn contenders_by_cascade(&self, names: &Tables) -> Tables {
        if !self.foreign_keys.iter().any(|key| key.cascades) {
            return Tables::new();
        }
        let written = self.trigger_targets().written.iter();
        let firing = reachable(self.trigger_users(names), written.map(|(table, target)| (target, table)));
        let cascades = self.foreign_keys.iter().filter(|key| key.cascades && firing.contains(&key.child));
        self.writers(cascades.map(|key| key.parent.clone()).collect())
    }

    fn trigger_targets(&self) -> &TriggerTargets {
        self.trigger_targets.get_or_init(|| trigger_targets(&self.programs, &self.programs, &self.server))
    }

    /// The other tables whose triggers can write to this one. Their write sets name it, also where no trigger has changed a row.
    pub(crate) fn trigger_writers(&self, table: &TableName) -> Tables {
        let own = Tables::from([self.server.fold(table.clone())]);
        let written = self.trigger_targets().written.iter();
        &reachable(own.clone(), written.map(|(table, target)| (target, table))) - &own
    }

    /// The tables whose triggers read or write one of `tables`.
    pub(super) fn trigger_users(&self, tables: &Tables) -> Tables {
        let names = Tables::from_iter(tables.iter().map(lower));
        self.trigger_targets()
            .used
            .iter()
            .filter(|(_, name)| names.contains(name))
            .map(|(table, _)| table.clone())
            .collect()
    }

    /// Each table with one that the server opens for writing along with it, for a trigger or a cascade.
    pub(super) fn writes_along(&self) -> impl Iterator<Item = (&TableName, &TableName)> + Clone {
        let by_trigger = self.trigger_targets().written.iter().map(|(table, target)| (table, target));
        by_trigger.chain(self.foreign_keys.iter().filter(|key| key.cascades).map(|key| (&key.parent, &key.child)))
    }

    /// These tables, and those that the server opens for writing along with them.
    pub(crate) fn written_with(&self, tables: Tables) -> Tables {
        reachable(tables, self.writes_along())
    }

    /// The tables whose write sets make an applier open one of `tables` for writing.
    ///
    /// A write set lists every table that its statement had locked for writing, along triggers and cascades. It has
    /// keys only for those in which a row changed, and that may be no more than one target of a trigger.
    pub(super) fn writers(&self, tables: Tables) -> Tables {
        let by_trigger = self.trigger_targets().written.iter().map(|(table, target)| (table, target));
        let written_by_clients = reachable(tables, self.writes_along().map(|(from, to)| (to, from)));
        &reachable(written_by_clients, by_trigger) & &self.tables
    }
}

/// The tables `from`, and all to which a path of `edges` leads.
fn reachable<'g>(from: Tables, edges: impl Iterator<Item = (&'g TableName, &'g TableName)> + Clone) -> Tables {
    let mut found = from;
    loop {
        let count = found.len();
        for (from, to) in edges.clone() {
            if found.contains(from) && !found.contains(to) {
                found.insert(to.clone());
            }
        }
        if found.len() == count {
            return found;
        }
    }
}
