//! The statements that lead from one schema to another, in an order that their objects allow.

use std::collections::BTreeSet;

use super::files::script;
use super::related::in_order;
use super::step::Step;
use super::tables::{ForeignKeys, TableSteps, renamed_tables, table_steps};
use super::{Declared, Schema, differing};
use crate::failure::Failure;
use crate::sql::{quote_name, tokens};
use crate::verify::{Object, ObjectKind};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Migration {
    pub(crate) steps: Vec<Step>,
    /// A sentence for each drop beside an add, on how to declare it as a rename.
    pub(crate) maybe_renames: Vec<String>,
}

impl Migration {
    /// Both schemas are as one server has printed them.
    ///
    /// # Errors
    /// A table whose definition is not understood.
    pub(crate) fn between(present: &Schema, wanted: &Schema, foreign_keys: ForeignKeys) -> Result<Self, Failure> {
        use ObjectKind as K;
        let changed = differing(present, wanted);
        let of_kind =
            |kind: K| Vec::from_iter(changed.iter().filter(|it| it.kind == kind).filter_map(|it| wanted.get(it)));
        // A trigger cannot be replaced by one on another table.
        let table = |it: &Declared| it.fires.as_ref().map(|(table, _)| table.clone());
        let replaced = |it: &Declared| present.get(&it.object).filter(|present| table(present) == table(it));
        let create = |declared: &Declared| Step::create(declared, replaced(declared));
        let is_gone =
            |object: &&Object| present.contains_key(object) && wanted.get(object).and_then(replaced).is_none();
        let gone = Vec::from_iter(changed.iter().rev().filter(is_gone));

        let TableSteps { steps: of_tables, maybe_renames } = table_steps(present, wanted, foreign_keys)?;
        let (early, late) = triggers(&changed, present, wanted);
        let mut steps = Vec::from_iter(gone.iter().filter(|it| it.kind > K::Table).map(|it| Step::drop(it)));
        steps.extend(of_kind(K::Sequence).into_iter().chain(early).map(create));
        steps.extend(of_tables);
        steps.extend(gone.iter().filter(|it| it.kind == K::Sequence).map(|it| Step::drop(it)));
        let routines = [K::Package, K::PackageBody, K::Function, K::Procedure].into_iter().flat_map(of_kind);
        steps.extend(routines.chain(in_order(of_kind(K::View))).chain(late).chain(of_kind(K::Event)).map(create));
        Ok(Self { steps, maybe_renames })
    }

    /// The migration as a file. A `sql_mode` like `usual_mode` is left out.
    pub(crate) fn script(&self, usual_mode: &str) -> String {
        let notes = self.maybe_renames.iter().map(|note| format!("-- {}\n", note.replace(['\n', '\r'], " ")));
        let statement = |step: &Step| {
            script(
                &step.sql,
                step.sql_mode.as_deref().filter(|mode| *mode != usual_mode),
                step.object.kind > ObjectKind::View,
            )
        };
        notes.chain(self.steps.iter().map(statement)).collect()
    }
}

/// The triggers to create before the tables change, and those to create afterwards. An old trigger may use a column that goes, so
/// its successor comes first unless it needs something new.
fn triggers<'w>(
    changed: &BTreeSet<Object>,
    present: &Schema,
    wanted: &'w Schema,
) -> (Vec<&'w Declared>, Vec<&'w Declared>) {
    let words = |it: &Declared| {
        let names = tokens(&it.sql, it.dialect).into_iter().filter(|token| token.is_name());
        BTreeSet::from_iter(names.map(|token| token.unquoted(&it.sql, it.dialect).to_lowercase()))
    };
    let mut new_names = BTreeSet::new();
    for declared in changed.iter().filter(|it| it.kind != ObjectKind::Trigger).filter_map(|it| wanted.get(it)) {
        match present.get(&declared.object) {
            Some(today) if declared.object.kind == ObjectKind::Table => {
                new_names.extend(&words(declared) - &words(today))
            }
            _ => drop(new_names.insert(declared.object.name.to_lowercase())),
        }
    }
    let (mut early, mut late) = (Vec::new(), Vec::new());
    for fires in BTreeSet::from_iter(changed.iter().filter_map(|it| wanted.get(it)?.fires.as_ref())) {
        let mut group = Vec::from_iter(wanted.values().filter(|it| it.fires.as_ref() == Some(fires)));
        let mut ordered: Vec<&Declared> = Vec::new();
        while !group.is_empty() {
            let follows = ordered.last().map(|it| format!(" FOR EACH ROW FOLLOWS {} ", quote_name(&it.object.name)));
            let is_next = |it: &&Declared| {
                follows.as_ref().map_or(!it.sql.contains(" FOR EACH ROW FOLLOWS "), |text| it.sql.contains(text))
            };
            ordered.push(group.remove(group.iter().position(is_next).unwrap_or(0)));
        }
        // A trigger that is replaced loses its place, so all that fire after it are made again.
        let again = Vec::from_iter(ordered.into_iter().skip_while(|it| !changed.contains(&it.object)));
        let is_early = again.iter().all(|it| present.contains_key(&it.object) && words(it).is_disjoint(&new_names));
        if is_early { &mut early } else { &mut late }.extend(again);
    }
    (early, late)
}

/// Whether the wanted schema looks like that of another database, or of none: nothing of `present` would stay.
pub(crate) fn drops_everything(present: &Schema, wanted: &Schema) -> bool {
    let tables = Vec::from_iter(present.keys().filter(|object| object.kind == ObjectKind::Table));
    let stays = tables.iter().any(|table| wanted.contains_key(table)) || !renamed_tables(present, wanted).is_empty();
    wanted.is_empty() && !present.is_empty() || tables.len() > 1 && !stays
}
