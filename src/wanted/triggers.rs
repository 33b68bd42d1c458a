//! Where the triggers of a table change in a migration. Their statements stand together, and next to the change that
//! they need, so that no write meets the table without its triggers.

use std::collections::BTreeSet;

use super::step::DiffStatement;
use super::{Declared, Schema};
use crate::sql::{quote_name, tokens};
use crate::verify::{Object, ObjectKind};

pub(super) struct Triggers<'s> {
    pub(super) present: &'s Schema,
    pub(super) wanted: &'s Schema,
    pub(super) changed: &'s BTreeSet<Object>,
    /// The old and new names of tables, whose triggers go with them.
    pub(super) renamed: &'s [(String, String)],
}

impl Triggers<'_> {
    /// Puts the statements of triggers among the other `steps`.
    pub(super) fn insert_into_steps(&self, steps: &mut Vec<DiffStatement>) {
        let mut gone = Vec::from_iter(self.changed.iter().filter_map(|it| self.present.get(it)));
        gone.retain(|old| {
            old.fires.is_some() && self.wanted.get(&old.object).and_then(|it| self.replaced_by(it)).is_none()
        });
        let new_names = self.new_names();
        for table in BTreeSet::from_iter(self.changed.iter().filter_map(|it| table_of(self.wanted.get(it)?))) {
            // A trigger that moves to another table must free its name first.
            let is_own = |old: &mut &Declared| {
                self.table_after_renames(old) == Some(table) && !self.wanted.contains_key(&old.object)
            };
            let mut group = Vec::from_iter(gone.extract_if(.., is_own).map(|old| DiffStatement::drop(&old.object)));
            let created = self.triggers_to_create_on(table);
            let names = BTreeSet::from_iter(created.iter().flat_map(|it| names_in(it)));
            // An old trigger may use a column that goes, so its successor comes first unless it needs something new.
            let has_old = !group.is_empty() || created.iter().any(|it| self.replaced_by(it).is_some());
            let at =
                if has_old && names.is_disjoint(&new_names) { 0 } else { position_after_dependencies(steps, &names) };
            group.extend(created.iter().map(|it| DiffStatement::create(it, self.replaced_by(it))));
            steps.splice(at..at, group);
        }
        steps.splice(0..0, gone.iter().map(|old| DiffStatement::drop(&old.object)));
    }

    /// The name of a present trigger's table after the renames.
    fn table_after_renames<'t>(&'t self, old: &'t Declared) -> Option<&'t String> {
        let table = table_of(old)?;
        Some(self.renamed.iter().find(|(from, _)| from == table).map_or(table, |(_, to)| to))
    }

    fn replaced_by(&self, new: &Declared) -> Option<&Declared> {
        self.present.get(&new.object).filter(|old| self.table_after_renames(old) == table_of(new))
    }

    /// The names, in lower case, of the objects and columns that the migration makes or redefines.
    fn new_names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.renamed.iter().map(|(old, _)| old.to_lowercase()));
        for declared in
            self.changed.iter().filter(|it| it.kind != ObjectKind::Trigger).filter_map(|it| self.wanted.get(it))
        {
            match self.present.get(&declared.object) {
                Some(today) if declared.object.kind == ObjectKind::Table => {
                    names.extend(&names_in(declared) - &names_in(today))
                }
                _ => drop(names.insert(declared.object.name.to_lowercase())),
            }
        }
        names
    }

    /// The triggers to create on a table. One that is replaced loses its place, so all after it are made again.
    fn triggers_to_create_on(&self, table: &String) -> Vec<&Declared> {
        let own = || self.wanted.values().filter(|it| table_of(it) == Some(table));
        let mut created = Vec::new();
        for fires in BTreeSet::from_iter(own().map(|it| &it.fires)) {
            let mut group = Vec::from_iter(own().filter(|it| it.fires == *fires));
            let mut ordered: Vec<&Declared> = Vec::new();
            while !group.is_empty() {
                let is_next = |it: &&Declared| match ordered.last() {
                    Some(last) => it.sql.contains(&format!(" FOR EACH ROW FOLLOWS {} ", quote_name(&last.object.name))),
                    None => !it.sql.contains(" FOR EACH ROW FOLLOWS "),
                };
                ordered.push(group.remove(group.iter().position(is_next).unwrap_or(0)));
            }
            created.extend(ordered.into_iter().skip_while(|it| !self.changed.contains(&it.object)));
        }
        created
    }
}

/// The position after the last step that changes one of these objects. It is never between the drop and the add of a
/// foreign key, because those statements may share one swap.
fn position_after_dependencies(steps: &[DiffStatement], names: &BTreeSet<String>) -> usize {
    let after = |is_it: &dyn Fn(&DiffStatement) -> bool| steps.iter().rposition(is_it).map_or(0, |at| at + 1);
    let at = after(&|step| names.contains(&step.object.name.to_lowercase()));
    if !steps[..at].iter().any(|step| step.sql.contains("DROP FOREIGN KEY ")) {
        return at;
    }
    at.max(after(&|step| step.sql.contains("ADD CONSTRAINT ")))
}

fn table_of(trigger: &Declared) -> Option<&String> {
    trigger.fires.as_ref().map(|(table, _)| table)
}

fn names_in(it: &Declared) -> BTreeSet<String> {
    let names = tokens(&it.sql, it.dialect).into_iter().filter(|token| token.is_name());
    names.map(|token| token.unquoted(&it.sql, it.dialect).to_lowercase()).collect()
}
