//! Everything that a row change can read and write: by itself, and through views, routines, triggers, generated columns and
//! cascading foreign keys.

use std::collections::BTreeSet;

use super::trigger_assignments::assigned_by_trigger;
use crate::ddl::ast::{Kind, ReferentialAction, Statement};
use crate::ddl::model::{Catalog, ForeignKey, Lookup, Table};
use crate::dml::{Verb, reads_clock};
use crate::sql::{Dialect, TableName, TokenKind, tokens};
use crate::usage::{Program, Thing, Use, Uses, lower};
use crate::verify::ObjectKind;

/// The words by which a statement moves a sequence on.
pub(crate) const SEQUENCE_WORDS: [&str; 3] = ["NEXT", "NEXTVAL", "SETVAL"];

/// The views, triggers and routines that the statements so far leave.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredPrograms(Vec<Program>);

impl StoredPrograms {
    pub(crate) fn new(today: &[Program]) -> Self {
        Self(today.to_vec())
    }

    /// The columns that a trigger has assigned, if the statement drops one.
    pub(crate) fn assigned_by_dropped_trigger(
        &self,
        tree: &Statement,
        database: Option<&str>,
    ) -> BTreeSet<(TableName, String)> {
        let name = tree
            .touched()
            .first()
            .filter(|_| tree.kind == Kind::DropTrigger)
            .and_then(|name| Some(lower(&TableName::new(name.database_or(database)?, &name.name.value))));
        let dropped = self.0.iter().filter(|one| name.as_ref().is_some_and(|name| *name == one.name()));
        let on_table =
            dropped.filter_map(|trigger| Some((lower(&trigger.on.as_ref()?.0), assigned_by_trigger(trigger, false))));
        on_table.flat_map(|(table, columns)| columns.into_iter().map(move |column| (table.clone(), column))).collect()
    }

    /// Applies a schema change to the programs.
    pub(crate) fn follow(&mut self, tree: &Statement, text: &str, database: Option<&str>, dialect: Dialect) {
        let qualified = |name: &crate::ddl::ast::ObjectName| {
            Some(lower(&TableName::new(name.database_or(database)?, &name.name.value)))
        };
        let names: Vec<TableName> = tree.touched().iter().filter_map(qualified).collect();
        match tree.kind {
            Kind::DropTrigger => self.0.retain(|one| one.on.is_none() || !names.contains(&one.name())),
            Kind::DropView => self.0.retain(|one| one.object.kind != ObjectKind::View || !names.contains(&one.name())),
            Kind::DropTable => self.0.retain(|one| one.on.as_ref().is_none_or(|(on, _)| !names.contains(&lower(on)))),
            _ => {}
        }
        for (from, to) in tree.renamed_tables().filter_map(|(from, to)| qualified(from).zip(qualified(to))) {
            let of_table = self.0.iter_mut().filter_map(|one| one.on.as_mut()).filter(|(on, _)| lower(on) == from);
            of_table.for_each(|(on, _)| on.clone_from(&to));
        }
        if let Some(made) = Program::made(tree, text, database, dialect) {
            self.0.retain(|one| one.object != made.object);
            self.0.push(made);
        }
    }
}

/// What a row change can reach. All names are in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RowFootprint {
    /// What the statement reads, and the tables that it writes.
    pub(crate) uses: Uses,
    /// The writes that the statement does not name itself: those of views, triggers, routines and cascades.
    pub(crate) side_effects: BTreeSet<(TableName, Verb)>,
    /// Those of them that are no cascades.
    pub(crate) written_by_programs: BTreeSet<(TableName, Verb)>,
    pub(crate) runs_trigger: bool,
    /// A view or a routine reads the clock.
    pub(crate) reads_clock: bool,
    /// A trigger or routine draws from a sequence, or uses a variable. ROLLBACK undoes neither.
    pub(crate) outlasts_rollback: bool,
    /// The columns that those triggers may assign in the rows for which they run.
    pub(crate) assigned_by_triggers: BTreeSet<(TableName, String)>,
    /// Databases in which it may read anything, because it uses something there whose text is not known.
    pub(crate) opaque: BTreeSet<String>,
}

impl RowFootprint {
    /// Follows what a statement uses `directly` through `programs` and the tables of `catalog`.
    pub(crate) fn of(directly: Uses, programs: &StoredPrograms, catalog: &Catalog) -> Self {
        let mut footprint = Self { uses: directly, ..Self::default() };
        let mut waiting: Vec<&Program> = programs.0.iter().collect();
        let mut run = Vec::new();
        loop {
            if let Some(at) = waiting.iter().position(|program| footprint.runs(program)) {
                let program = waiting.swap_remove(at);
                footprint.add_program(program, catalog);
                run.push(program);
            } else if !footprint.add_cascades(catalog) {
                break;
            }
        }
        footprint.add_generated_inputs(catalog);
        footprint.add_trigger_assignments(&run);
        let followed = BTreeSet::from_iter(run.iter().map(|program| program.name()));
        let has_text = |name: &TableName| {
            let is_routine = |kind| catalog.program(Some(&name.database), kind, &name.table) == Some(true);
            catalog.table(Some(&name.database), &name.table) == Lookup::View
                || is_routine(Kind::CreateFunction)
                || is_routine(Kind::CreateProcedure)
        };
        let Uses { tables, routines, .. } = &footprint.uses;
        let hidden = tables.iter().chain(routines).filter(|name| !followed.contains(*name) && has_text(name));
        footprint.opaque = hidden.map(|name| name.database.clone()).collect();
        footprint
    }

    /// How the row change reads a table, or one column of it.
    pub(crate) fn reads(&self, table: &TableName, column: Option<&str>) -> Option<Use> {
        let thing = column.map_or_else(|| Thing::Table(table.clone()), |column| Thing::column(table, column));
        self.uses.of(&thing).or(self.opaque.contains(&table.database).then_some(Use::May))
    }

    /// The tables in which [`Self::reads`] can find something; `None` if that may be any.
    pub(crate) fn read_tables(&self) -> Option<BTreeSet<&TableName>> {
        let Uses { tables, columns, perhaps, every, unread, .. } = &self.uses;
        let of_columns = columns.iter().chain(perhaps).map(|(table, _)| table);
        (self.opaque.is_empty() && unread.is_empty()).then(|| tables.iter().chain(every).chain(of_columns).collect())
    }

    pub(crate) fn written_tables(&self) -> BTreeSet<&TableName> {
        self.uses.written.iter().map(|(table, _)| table).collect()
    }

    fn runs(&self, program: &Program) -> bool {
        match (&program.on, program.object.kind) {
            (Some((table, verb)), _) => self.uses.written.contains(&(lower(table), *verb)),
            (None, ObjectKind::View) => {
                let view = program.name();
                self.written_tables().contains(&view) || self.uses.of(&Thing::Table(view)).is_some()
            }
            (None, ObjectKind::Event) => false,
            (None, _) => self.uses.of(&Thing::Routine(program.name())).is_some(),
        }
    }

    fn add_program(&mut self, program: &Program, catalog: &Catalog) {
        let mut more = program.uses(catalog);
        if program.object.kind == ObjectKind::View {
            let verbs = self.uses.written.iter().filter(|(table, _)| *table == program.name());
            more.written.extend(verbs.flat_map(|(_, verb)| more.tables.iter().map(|table| (table.clone(), *verb))));
        }
        self.runs_trigger |= program.on.is_some();
        self.reads_clock |= program.on.is_none() && reads_clock(&program.text, program.dialect);
        self.outlasts_rollback |= tokens(&program.text, program.dialect).iter().any(|token| {
            let is_user_variable = token.kind == TokenKind::Variable && !token.text(&program.text).starts_with("@@");
            is_user_variable || token.is_any(&program.text, &SEQUENCE_WORDS)
        });
        self.side_effects.extend(more.written.iter().cloned());
        self.written_by_programs.extend(more.written.iter().cloned());
        self.uses.add(more);
    }

    fn add_trigger_assignments(&mut self, run: &[&Program]) {
        let has_out_parameters = run.iter().any(|Program { parameters, dialect, .. }| {
            tokens(parameters, *dialect).iter().any(|word| word.is_any(parameters, &["OUT", "INOUT"]))
        });
        for program in run {
            // What a trigger gives to a new row changes no value that was there.
            let Some((table, Verb::Update)) = &program.on else { continue };
            let columns = assigned_by_trigger(program, has_out_parameters).into_iter();
            self.assigned_by_triggers.extend(columns.map(|column| (lower(table), column)));
        }
    }

    /// Adds the child tables that the deletes so far cascade into. Returns whether any was new.
    fn add_cascades(&mut self, catalog: &Catalog) -> bool {
        let cascade = |child: &Table, key: &ForeignKey| {
            let home = child.database.as_deref()?;
            let parent = lower(&TableName::new(key.parent_database.as_deref().unwrap_or(home), &key.parent_table));
            let verb = match key.on_delete {
                ReferentialAction::Cascade => Verb::Delete,
                ReferentialAction::SetNull | ReferentialAction::SetDefault => Verb::Update,
                _ => return None,
            };
            let is_deleted = self.uses.written.contains(&(parent, Verb::Delete));
            is_deleted.then(|| (lower(&TableName::new(home, &child.name)), verb))
        };
        if self.uses.written.iter().all(|(_, verb)| *verb != Verb::Delete) {
            return false;
        }
        let keys = catalog.tables().flat_map(|child| child.foreign_keys.iter().map(move |key| (child, key)));
        let found: Vec<_> = keys.filter_map(|(child, key)| cascade(child, key)).collect();
        let before = self.side_effects.len();
        self.side_effects.extend(found.iter().cloned());
        self.uses.written.extend(found);
        self.side_effects.len() > before
    }

    fn add_generated_inputs(&mut self, catalog: &Catalog) {
        for name in self.uses.tables.clone() {
            let Some(table) = catalog.table_in_any_case(&name) else { continue };
            let generated = table.columns.iter().filter(|column| column.generated.is_some());
            let read = generated.filter(|column| self.uses.of(&Thing::column(&name, &column.name)).is_some());
            let inputs: Vec<_> = read.flat_map(|column| table.inputs_of(column)).collect();
            self.uses.columns.extend(inputs.iter().map(|input| (name.clone(), input.name.to_lowercase())));
        }
    }
}
