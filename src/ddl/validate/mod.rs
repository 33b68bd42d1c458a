//! Why a server refuses a statement, as far as its text and the tables show it.
//!
//! Nothing here guesses: where a fact is missing, nothing is said. `fixtures/refusals` holds statements with what they
//! meet, and `tests/live/oracle` asks real servers whether it is so.
//!
//! It serves `plan` and the lint rule `server-refuses`.
//!
//! - *No guess.* Nothing is said of an unknown table, one that IF NOT EXISTS may have left as it was, a character set that only
//!   the server's configuration shows, or text that is merely not understood.
//! - *The order is the server's*: what cannot be read, then names that stand for nothing, then each clause by itself (`columns`,
//!   `keys`, `foreign`, `partitions`, `options`), then the table as a whole (`table`, `rows`). An existing flaw in a table is no
//!   reason to refuse an unrelated change.
//! - *A dump is all there is*: with `--schema` an object that is not in the dump does not exist. Routines, events and accounts
//!   are only missing where the dump has some of them. An index that no definition shows is not known.
//!
//! The model misses some refusals: mostly queries in views, engines that are plugins, and rare syntax.

mod columns;
mod expressions;
mod foreign;
mod keys;
mod names;
mod objects;
mod options;
mod partitions;
mod rows;
mod sequences;
mod syntax;
mod table;
mod triggers;
mod values;
mod versioning;

pub(crate) use keys::broken_keys;
pub(crate) use sequences::shared_cache;

use super::ast::{Body, ColumnDef, Ident, ObjectName, Operation, Statement, TableOption};
use super::model::{Applied, Catalog, ColumnType, Lookup, Table, same_name};
use super::{Refusal, ServerProfile};

/// A statement, where it meets the tables.
#[derive(Clone, Copy)]
struct Scene<'a> {
    statement: &'a Statement,
    text: &'a str,
    /// The default database in force.
    database: Option<&'a str>,
    catalog: &'a Catalog,
    profile: &'a ServerProfile,
}

impl Catalog {
    /// Follows a statement as [`Self::apply`] does, and finds what a server with these settings has against it. A
    /// statement that is refused changes nothing.
    pub fn run(
        &mut self,
        statement: &Statement,
        text: &str,
        database: Option<&str>,
        profile: &ServerProfile,
    ) -> Applied {
        let profile = &*profile.with_statement_variables(statement, text);
        let default = database.map(str::to_owned).or_else(|| self.default_database.clone());
        let default = default.as_deref();
        let scene = Scene { statement, text, database: default, catalog: self, profile };
        // A text that cannot be read does nothing; any other errors in it are unknown.
        let mut found = syntax::refusals(&scene);
        if found.is_empty() {
            found = objects::refusals(&scene);
        }
        let named = found.is_empty();
        if named {
            found = foreign::blocking_references(&scene);
            partitions::check_maintenance(&scene, &mut found);
            versioning::refusals(&scene, &mut found);
            names::of_statement(statement, &mut found);
            triggers::refusals(&scene, &mut found);
        }
        if !found.is_empty() && matches!(statement.body, Body::Head | Body::Database(_)) {
            return Applied { problems: found, ..Applied::default() };
        }
        let makes = is_sure_to_create(&scene);
        let kept = self.checkpoint_names(&statement.touched(), default);
        let of_session = profile.settings.explicit_defaults_for_timestamp;
        let of_server = std::mem::replace(&mut self.settings.explicit_defaults_for_timestamp, of_session);
        let mut applied = self.apply(statement, text, database);
        self.settings.explicit_defaults_for_timestamp = of_server;
        if named {
            found.append(&mut applied.problems);
            let scene = Scene { statement, text, database: default, catalog: self, profile };
            check_definitions(&scene, makes, &applied, &mut found);
        }
        if !found.is_empty() {
            self.put_back(kept);
            applied.after.clone_from(&applied.before);
        } else {
            self.apply_corrections(text);
        }
        // Several clauses may have the same mistake.
        found.dedup_by(|next, one| next.text == one.text);
        applied.problems = found;
        applied
    }
}

/// Whether the statement is sure to make what it defines, if nothing is wrong with it.
fn is_sure_to_create(scene: &Scene<'_>) -> bool {
    match &scene.statement.body {
        Body::CreateTable(create) => {
            !create.if_not_exists || create.or_replace || scene.table(&create.table) == Lookup::Absent
        }
        _ => true,
    }
}

/// What is wrong with what the statement defines.
fn check_definitions(scene: &Scene<'_>, makes: bool, applied: &Applied, found: &mut Vec<Refusal>) {
    match &scene.statement.body {
        Body::CreateTable(create) => {
            let definitions: Vec<&ColumnDef> = create.columns.iter().collect();
            columns::check_as_written(scene, &definitions, found);
            options::check_as_written(scene, &create.options, found);
            let whole = create.unknown.is_empty() && create.source.is_none();
            let Some(table) = applied.after.as_deref().filter(|_| makes && whole && found.is_empty()) else { return };
            columns::check_in_table(scene, &definitions, None, table, found);
            keys::of_create(scene, create, table, found);
            foreign::of_create(scene, create, table, found);
            create.partition_by.iter().for_each(|by| partitions::check_partition_by(scene, by, table, found));
            options::of_table(scene, &create.options, table, found);
            if found.is_empty() {
                table::check_new_flaws(scene, None, table, found);
            }
        }
        Body::AlterTable(alter) => {
            let definitions: Vec<&ColumnDef> = alter.operations().filter_map(Operation::definition).collect();
            columns::check_as_written(scene, &definitions, found);
            let options: Vec<TableOption> = alter.operations().filter_map(table_option).cloned().collect();
            options::check_as_written(scene, &options, found);
            options::check_convert_charset(alter, found);
            let opaque = alter.operations().any(|operation| matches!(operation, Operation::Opaque));
            if opaque || !found.is_empty() {
                return;
            }
            let (Some(before), Some(after)) = (applied.before.as_deref(), applied.after.as_deref()) else {
                if !alter.if_exists {
                    let sure = |operation: &&Operation| !is_conditional(operation);
                    let definitions: Vec<&ColumnDef> =
                        alter.operations().filter(sure).filter_map(Operation::definition).collect();
                    columns::check_without_table(scene, &definitions, found);
                }
                return;
            };
            if !before.is_fully_known() {
                return;
            }
            let acting: Vec<&Operation> =
                alter.operations().filter(|operation| has_effect(operation, before)).collect();
            let definitions: Vec<&ColumnDef> = acting.iter().copied().filter_map(Operation::definition).collect();
            names::of_alter(&acting, before, after, found);
            columns::check_in_table(scene, &definitions, Some(before), after, found);
            columns::check_set_defaults(scene, &acting, after, found);
            keys::of_alter(scene, &acting, before, after, found);
            foreign::of_alter(scene, &acting, before, after, found);
            partitions::of_alter(scene, &acting, after, found);
            options::of_table(scene, &options, after, found);
            check_clauses_together(scene, &acting, applied, found);
        }
        Body::CreateIndex(create) => {
            let (Some(before), Some(after)) = (applied.before.as_deref(), applied.after.as_deref()) else { return };
            let key = Operation::AddKey(Box::new(create.key.clone()));
            let whole = before.is_fully_known() && create.unknown.is_empty();
            if whole && found.is_empty() && (create.or_replace || has_effect(&key, before)) {
                keys::check_key(scene, &create.key, after, found);
                check_clauses_together(scene, &[], applied, found);
            }
        }
        Body::DropIndex(drop) => {
            let whole = drop.unknown.is_empty() && applied.before.as_ref().is_some_and(|table| table.is_fully_known());
            if whole && found.is_empty() {
                check_clauses_together(scene, &[], applied, found);
            }
        }
        Body::Sequence(sequence) => sequences::refusals(scene, sequence, found),
        _ => {}
    }
}

/// What shows only when the clauses are taken together, and they are right by themselves.
fn check_clauses_together(scene: &Scene<'_>, operations: &[&Operation], applied: &Applied, found: &mut Vec<Refusal>) {
    if found.is_empty() {
        foreign::check_existing_keys(scene, applied, operations, found);
    }
    if let Some(after) = applied.after.as_deref().filter(|_| found.is_empty()) {
        table::check_new_flaws(scene, applied.before.as_deref(), after, found);
    }
}

impl<'a> Scene<'a> {
    fn table(&self, name: &ObjectName) -> Lookup<'a> {
        self.catalog.table(name.database_or(self.database), &name.name.value)
    }
}

/// The character set of a column where it is certain: not where a default stands in that the text does not name.
fn sure_charset<'a>(table: &Table, data_type: &'a ColumnType) -> Option<&'a str> {
    let own = |charset: &&str| !table.charset_assumed || Some(*charset) != table.options.charset.as_deref();
    data_type.charset.as_deref().filter(own)
}

/// Whether a clause does its work only where something is there, or is not.
fn is_conditional(operation: &Operation) -> bool {
    match operation {
        Operation::AddColumn { if_not_exists, .. } | Operation::AddPeriod { if_not_exists, .. } => *if_not_exists,
        Operation::ModifyColumn { if_exists, .. }
        | Operation::ChangeColumn { if_exists, .. }
        | Operation::DropColumn { if_exists, .. }
        | Operation::SetDefault { if_exists, .. }
        | Operation::DropDefault { if_exists, .. }
        | Operation::RenameColumn { if_exists, .. }
        | Operation::RenameKey { if_exists, .. }
        | Operation::AlterKey { if_exists, .. } => *if_exists,
        Operation::AddKey(key) => key.if_not_exists,
        Operation::AddForeignKey(key) => key.if_not_exists,
        Operation::AddCheck(check) => check.if_not_exists,
        _ => false,
    }
}

/// Whether a clause does anything to this table.
fn has_effect(operation: &Operation, before: &Table) -> bool {
    let column = |name: &Ident| before.column(&name.value).is_some();
    if !is_conditional(operation) {
        return true;
    }
    match operation {
        Operation::AddColumn { column: def, .. } => !column(&def.name),
        Operation::ModifyColumn { column: def, .. } => column(&def.name),
        Operation::ChangeColumn { old: name, .. }
        | Operation::DropColumn { name, .. }
        | Operation::SetDefault { column: name, .. }
        | Operation::DropDefault { column: name, .. }
        | Operation::RenameColumn { from: name, .. } => column(name),
        Operation::RenameKey { from: name, .. } | Operation::AlterKey { name, .. } => before.key(&name.value).is_some(),
        Operation::AddKey(key) => {
            // Without a name the first column's is looked for.
            let name = key.written_name().or(key.parts.first().map(|part| &part.column));
            name.is_none_or(|name| before.key(&name.value).is_none())
        }
        Operation::AddForeignKey(key) => {
            key.written_name().is_none_or(|name| before.foreign_key(&name.value).is_none())
        }
        Operation::AddCheck(check) => check
            .name
            .as_ref()
            .is_none_or(|name| !before.checks.iter().any(|other| same_name(&other.name, &name.value))),
        Operation::AddPeriod { name, .. } => !before.periods.iter().any(|period| same_name(&period.name, &name.value)),
        _ => true,
    }
}

fn table_option(operation: &Operation) -> Option<&TableOption> {
    match operation {
        Operation::Option(option) => Some(option),
        _ => None,
    }
}
