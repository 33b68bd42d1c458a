//! Views, triggers, routines and events that fail after a plan, because they name what it takes away.
//!
//! Only the final state is checked: an object that a later statement recreates, or drops, is judged by that.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use crate::consent::Risk;
use crate::ddl::ast::{Body, Kind, ObjectName, Operation, PartitionOp, Statement};
use crate::ddl::model::{Catalog, Lookup, Table, Visibility};
use crate::ddl::{Reason, parse};
use crate::plan::facts::TableName;
use crate::plan::{Analysis, Dependent};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, quote_name};
use crate::usage::{Known, Program, Thing, Use, Uses, lower};
use crate::verify::{Object, ObjectKind};

/// Whether a statement may remove or rename something that views, triggers or routines refer to.
pub(crate) fn may_break_dependents(tree: &Statement, sql: &str) -> bool {
    use Kind as K;
    match &tree.body {
        Body::AlterTable(alter) => return alter.operations().any(clause_may_break_dependents),
        Body::CreateIndex(create) => return !create.unknown.is_empty(),
        _ => {}
    }
    match tree.kind {
        // An ALTER or index statement that gets here was not parsed, so assume the worst.
        K::AlterTable
        | K::DropIndex
        | K::CreateIndex
        | K::RenameTable
        | K::DropTable
        | K::DropView
        | K::DropSequence => true,
        K::DropDatabase | K::DropProcedure | K::DropFunction | K::DropPackage | K::DropPackageBody | K::AlterView => {
            true
        }
        K::CreateView | K::CreateTable | K::CreateSequence => sql.to_ascii_uppercase().contains("REPLACE"),
        _ => false,
    }
}

/// The columns that a statement adds, drops or renames, by their names before and afterwards.
pub(crate) fn changed_column_names(tree: &Statement) -> Vec<String> {
    let Body::AlterTable(alter) = &tree.body else { return Vec::new() };
    let mut names = Vec::new();
    for operation in alter.operations() {
        match operation {
            Operation::AddColumn { column, .. } => names.push(column.name.value.clone()),
            Operation::DropColumn { name, .. } => names.push(name.value.clone()),
            Operation::RenameColumn { from, to, .. } => names.extend([from.value.clone(), to.value.clone()]),
            Operation::ChangeColumn { old, column, .. } if old.value != column.name.value => {
                names.extend([old.value.clone(), column.name.value.clone()]);
            }
            _ => {}
        }
    }
    names
}

/// Whether a clause may break dependent objects. ADD COLUMN counts: it can change what a name in a trigger or view means.
fn clause_may_break_dependents(operation: &Operation) -> bool {
    use Operation as O;
    match operation {
        O::AddColumn { .. } | O::ChangeColumn { .. } | O::ConvertCharset { .. } | O::Opaque => true,
        O::RenameColumn { .. } | O::RenameKey { .. } | O::RenameTable(_) => true,
        O::DropColumn { .. } | O::DropKey { .. } | O::DropPrimaryKey { .. } | O::DropForeignKey { .. } => true,
        O::DropConstraint { .. } | O::DropPeriod { .. } | O::DropSystemVersioning => true,
        O::Partition(change) => matches!(
            **change,
            PartitionOp::Drop { .. } | PartitionOp::ConvertToTable { .. } | PartitionOp::ConvertFromTable { .. }
        ),
        _ => false,
    }
}

/// The views, triggers, routines and events that the migration breaks, by statement. `before` and `programs` are the tables and
/// stored programs before the migration.
pub fn dependents(analyses: &[Analysis], before: &Catalog, programs: &[Program]) -> Vec<Dependent> {
    Dependencies::after(analyses, before, programs).broken_dependents()
}

/// The tables, columns, keys and routines that are gone after the plan, each with the number of the statement that removes it.
pub fn taken(analyses: &[Analysis], before: &Catalog, programs: &[Program]) -> Vec<(usize, Thing)> {
    let dependencies = Dependencies::after(analyses, before, programs);
    let gone = dependencies.lost.iter().filter(|(thing, _)| !dependencies.is_there(thing));
    gone.map(|(thing, index)| (*index, thing.clone())).collect()
}

struct Dependencies {
    dialect: Dialect,
    catalog: Catalog,
    programs: BTreeMap<Object, Program>,
    known: Known,
    lost: BTreeMap<Thing, usize>,
}

/// The table of that name; its database is empty where none is known.
fn table_name(name: &ObjectName, database: Option<&str>) -> TableName {
    TableName::new(name.database_or(database).unwrap_or_default(), &name.name.value)
}

/// The object with its names in lower case, for use as a map key.
fn key(object: &Object) -> Object {
    Object::new(object.kind, object.database.to_lowercase(), object.name.to_lowercase())
}

impl Dependencies {
    /// The state after all valid schema changes have been applied.
    fn after(analyses: &[Analysis], before: &Catalog, programs: &[Program]) -> Self {
        let mut new = Self {
            dialect: before.settings.dialect,
            catalog: before.clone(),
            programs: programs.iter().map(|program| (key(&program.object), program.clone())).collect(),
            known: Known::new(),
            lost: BTreeMap::new(),
        };
        before.tables().for_each(|table| new.record_columns(table));
        analyses.iter().filter(|analysis| analysis.is_valid_change()).for_each(|analysis| new.follow(analysis));
        new
    }

    fn record_columns(&mut self, table: &Table) {
        let default = self.catalog.default_database.clone();
        let database = table.database.clone().or(default).unwrap_or_default();
        if !table.incomplete {
            let columns = self.known.entry(lower(&TableName::new(database, &table.name))).or_default();
            columns.extend(table.columns.iter().map(|column| column.name.to_lowercase()));
        }
    }

    fn follow(&mut self, analysis: &Analysis) {
        let (text, database) = (analysis.source.sql.as_str(), analysis.source.database.as_deref());
        let tree = parse(text, self.dialect);
        let names: BTreeSet<TableName> = tree.touched().iter().map(|name| table_name(name, database)).collect();
        let stood =
            |catalog: &Catalog, name: &TableName| catalog.table(Some(&name.database), &name.table).table().cloned();
        let were: Vec<(TableName, Option<Arc<Table>>)> =
            names.into_iter().map(|name| (name.clone(), stood(&self.catalog, &name))).collect();
        self.catalog.apply(&tree, text, database);
        for (name, was) in were {
            let now = match self.catalog.table(Some(&name.database), &name.table) {
                Lookup::Absent => {
                    self.lost.insert(Thing::Table(lower(&name)), analysis.index);
                    None
                }
                now => now.table().cloned(),
            };
            if let Some(now) = &now {
                self.record_columns(now);
            }
            match (was, now) {
                (Some(was), Some(now)) => self.record_losses_by_diff(&lower(&name), &was, &now, analysis.index),
                (None, None) => self.record_losses_by_clauses(&lower(&name), &tree, analysis.index),
                _ => {}
            }
        }
        self.follow_programs(&tree, analysis, database);
    }

    /// Records the columns and keys that a table has lost, and a change in its number of visible columns.
    fn record_losses_by_diff(&mut self, name: &TableName, was: &Table, now: &Table, index: usize) {
        let columns = was.columns.iter().filter(|column| now.column(&column.name).is_none());
        let keys = was.keys.iter().filter(|key| now.key(&key.name).is_none());
        let gone = (columns.map(|column| Thing::column(name, &column.name)))
            .chain(keys.map(|key| Thing::key(name, &key.name)));
        self.lost.extend(gone.map(|thing| (thing, index)));
        let width =
            |table: &Table| table.columns.iter().filter(|column| column.visibility == Visibility::Visible).count();
        if width(was) != width(now) {
            self.lost.insert(Thing::Width(name.clone()), index);
        }
    }

    /// Records lost columns and keys from the statement's clauses alone, for a table whose definition is unknown.
    fn record_losses_by_clauses(&mut self, name: &TableName, tree: &Statement, index: usize) {
        let gone = tree.operations().into_iter().filter_map(|operation| match operation {
            Operation::DropColumn { name: column, .. } | Operation::RenameColumn { from: column, .. } => {
                Some(Thing::column(name, &column.value))
            }
            Operation::ChangeColumn { old, column, .. } if !old.value.eq_ignore_ascii_case(&column.name.value) => {
                Some(Thing::column(name, &old.value))
            }
            Operation::DropKey { name: key, .. } | Operation::RenameKey { from: key, .. } => {
                Some(Thing::key(name, &key.value))
            }
            _ => None,
        });
        self.lost.extend(gone.map(|thing| (thing, index)));
        if let Body::DropIndex(drop) = &tree.body {
            self.lost.insert(Thing::key(name, &drop.name.value), index);
        }
    }

    /// Tracks the views, triggers, routines and events that a statement creates, drops or renames.
    fn follow_programs(&mut self, tree: &Statement, analysis: &Analysis, database: Option<&str>) {
        let names: Vec<TableName> = tree.objects.iter().map(|name| lower(&table_name(name, database))).collect();
        let dropped = match tree.kind {
            Kind::DropView => ObjectKind::View,
            Kind::DropTrigger => ObjectKind::Trigger,
            Kind::DropProcedure => ObjectKind::Procedure,
            Kind::DropFunction => ObjectKind::Function,
            Kind::DropPackage => ObjectKind::Package,
            Kind::DropPackageBody => ObjectKind::PackageBody,
            Kind::DropEvent => ObjectKind::Event,
            Kind::DropTable => {
                // Dropping a table drops its triggers.
                self.programs
                    .retain(|_, program| !program.on.as_ref().is_some_and(|(table, _)| names.contains(&lower(table))));
                return;
            }
            Kind::DropDatabase => {
                for name in &analysis.data.drops {
                    let name = name.to_lowercase();
                    self.programs.retain(|object, _| object.database != name);
                    self.lost.insert(Thing::Database(name), analysis.index);
                }
                return;
            }
            Kind::RenameTable | Kind::AlterTable => return self.follow_renames(tree, database),
            _ => {
                let Some(program) = Program::made(tree, &analysis.source.sql, database, self.dialect) else { return };
                self.record_replaced_view(&program, analysis.index);
                self.programs.insert(key(&program.object), program);
                return;
            }
        };
        for name in names {
            self.programs.remove(&Object::new(dropped, &name.database, &name.table));
            if matches!(dropped, ObjectKind::Procedure | ObjectKind::Function | ObjectKind::Package) {
                self.lost.insert(Thing::Routine(name), analysis.index);
            }
        }
    }

    /// Records the columns that a view loses when it is replaced.
    fn record_replaced_view(&mut self, program: &Program, index: usize) {
        let Some(old) = self.programs.get(&key(&program.object)) else { return };
        if let (Some(was), Some(now)) = (old.columns(), program.columns()) {
            let view = TableName::new(&program.object.database, &program.object.name);
            let gone = was.iter().filter(|column| !now.contains(*column));
            self.lost.extend(gone.map(|column| (Thing::column(&view, column), index)));
        }
    }

    /// Moves a renamed table's triggers and lost columns to its new name. Also renames views.
    fn follow_renames(&mut self, tree: &Statement, database: Option<&str>) {
        let table = |name: &ObjectName| table_name(name, database);
        let pairs: Vec<(TableName, TableName)> = match &tree.body {
            Body::RenameTable { renames, .. } => {
                renames.iter().map(|rename| (table(&rename.from), table(&rename.to))).collect()
            }
            Body::AlterTable(alter) => alter.renamed().map(|to| (table(&alter.table), table(to))).into_iter().collect(),
            _ => return,
        };
        for (from, to) in pairs {
            let from = lower(&from);
            let lost: Vec<(Thing, usize)> = (self.lost.iter())
                .filter_map(|(thing, index)| match thing {
                    Thing::Column(table, column) if *table == from => Some((Thing::column(&to, column), *index)),
                    _ => None,
                })
                .collect();
            self.lost.extend(lost);
            for program in self.programs.values_mut() {
                if let Some((table, _)) = &mut program.on
                    && lower(table) == from
                {
                    table.clone_from(&to);
                }
            }
            let view = Object::new(ObjectKind::View, &from.database, &from.table);
            if let Some(mut program) = self.programs.remove(&view) {
                program.object = Object::new(ObjectKind::View, &to.database, &to.table);
                self.programs.insert(key(&program.object), program);
            }
        }
    }

    /// Whether `thing` exists after the last statement.
    fn is_there(&self, thing: &Thing) -> bool {
        let table = |name: &TableName| self.catalog.table(Some(&name.database), &name.table);
        let program =
            |kind, name: &TableName| self.programs.contains_key(&Object::new(kind, &name.database, &name.table));
        match thing {
            Thing::Table(name) => {
                !matches!(table(name), Lookup::Absent | Lookup::Unknown) || program(ObjectKind::View, name)
            }
            Thing::Column(name, column) => match table(name).table() {
                Some(table) => table.column(column).is_some(),
                None => {
                    let view = self.programs.get(&Object::new(ObjectKind::View, &name.database, &name.table));
                    view.and_then(Program::columns).is_some_and(|columns| columns.contains(column))
                }
            },
            Thing::Key(name, key) => table(name).table().is_some_and(|table| table.key(key).is_some()),
            Thing::Routine(name) => [ObjectKind::Function, ObjectKind::Procedure, ObjectKind::Package]
                .iter()
                .any(|kind| program(*kind, name)),
            Thing::Width(_) | Thing::Database(_) | Thing::Writes(..) => false,
        }
    }

    fn broken_dependents(self) -> Vec<Dependent> {
        let mut open: Vec<(Thing, usize, String)> = (self.lost.iter())
            .filter(|(thing, _)| !self.is_there(thing))
            .map(|(thing, index)| (thing.clone(), *index, describe(thing)))
            .collect();
        let texts: Vec<(&Object, &Program, String)> =
            self.programs.iter().map(|(key, program)| (key, program, program.text.to_lowercase())).collect();
        let mut read: HashMap<&Object, Uses> = HashMap::new();
        let mut found: BTreeMap<&Object, Dependent> = BTreeMap::new();
        while let Some((thing, index, needs)) = open.pop() {
            for (key, program, text) in &texts {
                if found.get(key).is_some_and(|found| found.sure) || !text.contains(thing.word()) {
                    continue;
                }
                let uses = read.entry(*key).or_insert_with(|| program.uses(&self.known));
                let sure = match uses.of(&thing) {
                    Some(Use::Names) => true,
                    Some(Use::May) => false,
                    Some(Use::All) | None => continue,
                };
                let name = TableName::new(&key.database, &key.name);
                let stops = program.on.as_ref().map(|(table, verb)| format!("{} of {table}", verb.word()));
                let object = program.object.clone();
                let dependent = Dependent { index, object, needs: needs.clone(), sure, stops };
                if sure {
                    // Breakage is transitive: whatever uses a broken object fails too.
                    let through = format!("the {} {}, which fails", program.object.kind.word(), program.object);
                    let next = match (key.kind, &program.on) {
                        (ObjectKind::View, _) => Some(Thing::Table(name)),
                        (ObjectKind::Trigger, Some((table, verb))) => Some(Thing::Writes(lower(table), *verb)),
                        (ObjectKind::Function | ObjectKind::Procedure, _) => Some(Thing::Routine(name)),
                        _ => None,
                    };
                    open.extend(next.map(|next| (next, index, through)));
                }
                found.insert(key, dependent);
            }
        }
        let mut all: Vec<Dependent> = found.into_values().collect();
        all.sort_by_key(|dependent| (dependent.index, !dependent.sure));
        all
    }
}

fn describe(thing: &Thing) -> String {
    match thing {
        Thing::Table(name) | Thing::Routine(name) => format!("{name}"),
        Thing::Column(table, column) => format!("the column `{column}` of {table}"),
        Thing::Key(table, key) => format!("the index `{key}` of {table}"),
        Thing::Width(table) => format!("as many columns of {table} as today, because it does not list them"),
        Thing::Database(name) => format!("the database {name}"),
        Thing::Writes(table, verb) => format!("{} of {table}", verb.word()),
    }
}

/// Why a statement must not run: a trigger would fail, and the writes with it.
pub(crate) fn obstacle(dependent: &Dependent) -> Option<Reason> {
    let stops = dependent.stops.as_ref().filter(|_| dependent.sure)?;
    let (object, needs) = (&dependent.object, &dependent.needs);
    let name = format!("{}.{}", quote_name(&object.database), quote_name(&object.name));
    let text = format!(
        "The trigger {object} needs {needs}. Afterwards it fails, and so does each {stops} that fires it. Put \
         CREATE OR REPLACE TRIGGER {name} without it into the file before this statement, or DROP TRIGGER {name}."
    );
    Some(Reason::of_harm(Risk::TriggerFails, text))
}

/// Warnings about broken dependents: one for those that fail for certain, one for those that may.
pub(crate) fn warnings(dependents: &[&Dependent]) -> Vec<Reason> {
    const MAX_LISTED_DEPENDENTS: usize = 20;
    let mut reasons = Vec::new();
    for sure in [true, false] {
        let all: Vec<&&Dependent> = dependents.iter().filter(|dependent| dependent.sure == sure).collect();
        if all.is_empty() {
            continue;
        }
        let named = all.iter().take(MAX_LISTED_DEPENDENTS).map(|dependent| {
            let Dependent { object, needs, .. } = dependent;
            format!("{} {object} (needs {needs})", object.kind.word().replace('_', " "))
        });
        let mut list = named.collect::<Vec<_>>().join("; ");
        if all.len() > MAX_LISTED_DEPENDENTS {
            list.push_str(&format!("; and {} more", all.len() - MAX_LISTED_DEPENDENTS));
        }
        let (code, text) = if sure {
            (
                ReasonCode::DependentsFail,
                format!("These objects fail afterwards: {list}. Create them again in the same file, or drop them."),
            )
        } else {
            (
                ReasonCode::DependentsMayFail,
                format!("These objects may fail afterwards; they were not fully understood: {list}."),
            )
        };
        reasons.push(Reason::new(code, text));
    }
    reasons
}
