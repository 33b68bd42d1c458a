//! The statements that lead from one schema to another, in an order that their objects allow.

use super::files::script;
use super::related::in_order;
use super::step::DiffStatement;
use super::tables::{ForeignKeys, TableSteps, table_steps};
use super::triggers::Triggers;
use super::{Declared, Schema, differing, renames};
use crate::failure::Failure;
use crate::sql::ServerVersion;
use crate::verify::ObjectKind;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Migration {
    pub(crate) steps: Vec<DiffStatement>,
    /// What the user may not expect, such as a drop beside an add.
    pub(crate) notes: Vec<String>,
}

impl Migration {
    /// Both schemas are as one server of that `version` has printed them.
    ///
    /// # Errors
    /// A table whose definition is not understood.
    pub(crate) fn between(
        present: &Schema,
        wanted: &Schema,
        foreign_keys: ForeignKeys,
        version: ServerVersion,
    ) -> Result<Self, Failure> {
        use ObjectKind as K;
        let changed = differing(present, wanted);
        let of_kind =
            |kind: K| Vec::from_iter(changed.iter().filter(|it| it.kind == kind).filter_map(|it| wanted.get(it)));
        let create = |declared: &Declared| DiffStatement::create(declared, present.get(&declared.object));
        let gone = Vec::from_iter(changed.iter().rev().filter(|it| it.kind != K::Trigger && !wanted.contains_key(it)));
        // Nothing calls a new routine yet, so it can come before the tables that it uses.
        let routines = [K::Package, K::PackageBody, K::Function, K::Procedure].into_iter().flat_map(of_kind);
        let (later, early): (Vec<_>, Vec<_>) =
            routines.partition(|it| present.contains_key(&it.object) || it.object.kind == K::PackageBody);

        let TableSteps { steps: of_tables, mut notes } = table_steps(present, wanted, foreign_keys, version)?;
        let mut steps = Vec::from_iter(gone.iter().filter(|it| it.kind > K::Table).map(|it| DiffStatement::drop(it)));
        steps.extend(of_kind(K::Sequence).into_iter().chain(early).map(create));
        steps.extend(of_tables);
        steps.extend(gone.iter().filter(|it| it.kind == K::Sequence).map(|it| DiffStatement::drop(it)));
        steps.extend(later.into_iter().chain(in_order(of_kind(K::View))).chain(of_kind(K::Event)).map(create));
        Triggers { present, wanted, changed: &changed, renamed: &renames::pending_table_renames(present, wanted)? }
            .insert_into_steps(&mut steps);
        for event in of_kind(K::Event) {
            if !event.is_disabled && !event.keeps_status && present.get(&event.object).is_some_and(|it| it.is_disabled)
            {
                notes.push(format!("The event `{}` starts to run, because its file lacks DISABLE.", event.object.name));
            }
        }
        if steps.iter().any(|step| step.sql.contains("RENAME INDEX ")) {
            notes
                .push("RENAME INDEX with the same name twice is intended. It keeps an index that the server would drop for a new foreign key.".to_owned());
        }
        Ok(Self { steps, notes })
    }

    /// The migration as a file. A `sql_mode` like `usual_mode` is left out.
    pub(crate) fn script(&self, usual_mode: &str) -> String {
        let notes = self.notes.iter().map(|note| format!("-- {}\n", note.replace(['\n', '\r'], " ")));
        let statement = |step: &DiffStatement| {
            script(
                &step.sql,
                step.sql_mode.as_deref().filter(|mode| *mode != usual_mode),
                step.object.kind > ObjectKind::View,
            )
        };
        notes.chain(self.steps.iter().map(statement)).collect()
    }
}

/// Whether the declarative schema looks like that of another database, or of none: nothing of `present` would stay.
pub(crate) fn drops_everything(present: &Schema, wanted: &Schema) -> bool {
    let tables = Vec::from_iter(present.keys().filter(|object| object.kind == ObjectKind::Table));
    let stays = tables.iter().any(|table| wanted.contains_key(table))
        || renames::pending_table_renames(present, wanted).is_ok_and(|due| !due.is_empty());
    wanted.is_empty() && !present.is_empty() || tables.len() > 1 && !stays
}
