//! Keeps the graph up to date with the statements of a migration.

use super::graph::TableGraph;
use super::statement::Ddl;
use crate::ddl::ast::{AlterTable, Body, Kind, Operation, PartitionOp};
use crate::ddl::model::{Settings, same_name};
use crate::sql::TableName;
use crate::usage::{Program, lower};
use crate::verify::ObjectKind;

impl TableGraph {
    /// Applies a statement that has succeeded. A connection stays where it is not sure that it is gone.
    pub(crate) fn follow(&mut self, ddl: &Ddl) {
        let names: Vec<TableName> = ddl.tree.objects.iter().map(|name| ddl.name(name)).collect();
        match (&ddl.tree.body, ddl.tree.kind) {
            (Body::CreateTable(create), _) => {
                let table = ddl.name(&create.table);
                if create.temporary || self.tables.contains(&table) && !create.or_replace {
                    return;
                }
                if create.or_replace {
                    self.remove_tables(|other| *other == table);
                }
                self.tables.insert(table);
                self.foreign_keys.extend(ddl.new_foreign_keys());
            }
            (Body::AlterTable(alter), _) => self.follow_alter(ddl, alter),
            (Body::Drop(drop), _) if drop.temporary => {}
            (_, Kind::DropTable | Kind::DropSequence) => self.remove_tables(|table| names.contains(table)),
            (_, Kind::DropView) => {
                self.remove_tables(|table| names.contains(table));
                self.remove_programs(ObjectKind::View, &names);
            }
            (_, Kind::DropTrigger) => self.remove_programs(ObjectKind::Trigger, &names),
            (_, Kind::CreateView | Kind::CreateSequence) => self.tables.extend(names.into_iter().next()),
            _ => {}
        }
        if let Some(database) = ddl.dropped_database() {
            self.remove_tables(|table| table.database == database);
        }
        for (from, to) in ddl.tree.renamed_tables() {
            self.rename(&ddl.name(from), &ddl.name(to));
        }
        if let Some(program) = Program::made(&ddl.tree, &ddl.sql, Some(&ddl.database), ddl.dialect) {
            self.add_program(program);
        }
    }

    fn follow_alter(&mut self, ddl: &Ddl, alter: &AlterTable) {
        let table = ddl.name(&alter.table);
        for operation in alter.operations() {
            match operation {
                Operation::DropForeignKey { name, .. } | Operation::DropConstraint { name, .. } => {
                    self.foreign_keys.retain(|key| key.child != table || !same_name(&key.name, &name.value));
                }
                Operation::Partition(clause) => match &**clause {
                    PartitionOp::ConvertToTable { table, .. } => drop(self.tables.insert(ddl.name(table))),
                    PartitionOp::ConvertFromTable { table, .. } => self.remove_tables(|it| *it == ddl.name(table)),
                    _ => {}
                },
                _ => {}
            }
        }
        self.foreign_keys.extend(ddl.new_foreign_keys());
    }

    /// Removes tables with their own foreign keys and triggers. Whatever refers to them goes on doing so by name.
    pub(crate) fn remove_tables(&mut self, is_gone: impl Fn(&TableName) -> bool) {
        let server = self.server;
        self.tables.retain(|table| !is_gone(table));
        self.foreign_keys.retain(|key| !is_gone(&key.child));
        self.retain_programs(|it| it.on.as_ref().is_none_or(|(table, _)| !is_gone(&server.fold(table.clone()))));
    }

    fn remove_programs(&mut self, kind: ObjectKind, names: &[TableName]) {
        let server = self.server;
        let name = |program: &Program| server.fold(TableName::new(&program.object.database, &program.object.name));
        self.retain_programs(|program| program.object.kind != kind || !names.contains(&name(program)));
    }

    /// Foreign keys follow a renamed table at both ends. Its triggers go with it, but no trigger's text changes.
    pub(super) fn rename(&mut self, from: &TableName, to: &TableName) {
        if !self.tables.remove(from) {
            return;
        }
        self.tables.insert(to.clone());
        let keeps_names = Settings::of(self.server.dialect.version).names_foreign_keys_by_table();
        for key in &mut self.foreign_keys {
            if key.child == *from {
                key.child = to.clone();
                if !keeps_names && let Some(number) = key.name.strip_prefix(&format!("{}_ibfk_", from.table)) {
                    key.name = format!("{}_ibfk_{number}", to.table);
                }
            }
            if key.parent == *from {
                key.parent = to.clone();
            }
        }
        let server = self.server;
        for program in self.programs_mut() {
            if program.object.kind == ObjectKind::View && program.name() == lower(from) {
                program.object.name.clone_from(&to.table);
            }
            if let Some((table, _)) = &mut program.on
                && server.fold(table.clone()) == *from
            {
                *table = to.clone();
            }
        }
    }
}
