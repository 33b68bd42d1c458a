//! Which objects depend on which. A scratch database gets only those that differ, and what they need or could break.

use std::collections::{BTreeMap, BTreeSet};

use super::{Declared, Schema};
use crate::sql::{Dialect, tokens};
use crate::verify::{Object, ObjectKind};

impl Declared {
    /// The names, in lower case, of what must exist before it can be created. Some of them are no objects.
    fn dependencies(&self) -> BTreeSet<String> {
        const BEFORE_A_NAME: &[&str] = &["REFERENCES", "LIKE", "FOR", "NEXTVAL", "LASTVAL"];
        match (self.object.kind, &self.fires) {
            (ObjectKind::Table | ObjectKind::View, _) => {
                let words = (self.object.kind == ObjectKind::Table).then_some(BEFORE_A_NAME);
                let texts = self.indexes.iter().map(|(_, sql)| sql).chain([&self.sql]);
                texts.flat_map(|sql| names_after(words, sql, self.dialect)).collect()
            }
            (ObjectKind::PackageBody, _) => BTreeSet::from([self.object.name.to_lowercase()]),
            (_, fires) => fires.iter().map(|(table, _)| table.to_lowercase()).collect(),
        }
    }

    /// Like [`Self::dependencies`] for a printed definition, in which a view's tables can be told from its columns.
    fn dependencies_as_printed(&self) -> BTreeSet<String> {
        match self.object.kind {
            ObjectKind::View => names_after(Some(&["FROM", "JOIN", "STRAIGHT_JOIN"]), &self.sql, self.dialect),
            _ => self.dependencies(),
        }
    }
}

/// The names, in lower case, that follow one of these words. Without words, all names.
fn names_after(words: Option<&[&str]>, sql: &str, dialect: Dialect) -> BTreeSet<String> {
    let mut names = tokens(sql, dialect);
    names.retain(|token| token.is_name());
    let meant = names.windows(2).filter(|two| words.is_none_or(|words| two[0].is_any(sql, words)));
    meant.map(|two| two[1].unquoted(sql, dialect).to_lowercase()).collect()
}

/// The objects `changed`, with those that use them and all that these need, in either schema.
pub(crate) fn with_related(changed: &BTreeSet<Object>, schemas: [&Schema; 2]) -> BTreeSet<Object> {
    let all = || schemas.into_iter().flat_map(BTreeMap::values);
    let mut by_name: BTreeMap<String, Vec<&Declared>> = BTreeMap::new();
    all().for_each(|declared| by_name.entry(declared.object.name.to_lowercase()).or_default().push(declared));
    // The order of a table's triggers shows only when all of them are there.
    let tables =
        all().filter(|it| changed.contains(&it.object)).filter_map(|it| Some(it.fires.as_ref()?.0.to_lowercase()));
    let names: BTreeSet<String> = changed.iter().map(|object| object.name.to_lowercase()).chain(tables).collect();
    let uses_one =
        |declared: &&Declared| changed.contains(&declared.object) || !declared.dependencies().is_disjoint(&names);
    let mut open: Vec<(&Declared, bool)> = all().filter(uses_one).map(|declared| (declared, true)).collect();
    let mut related = BTreeSet::from_iter(open.iter().map(|(declared, _)| declared.object.clone()));
    while let Some((declared, is_near)) = open.pop() {
        for name in declared.dependencies() {
            let needed = by_name.get(&name).into_iter().flatten().filter(|it| it.object.kind != ObjectKind::Trigger);
            // A table that is only there for another object can do without its own parents.
            let is_parent = |it: &Declared| [it, declared].iter().all(|it| it.object.kind == ObjectKind::Table);
            let new = Vec::from_iter(needed.filter(|it| (is_near || !is_parent(it)) && !related.contains(&it.object)));
            related.extend(new.iter().map(|it| it.object.clone()));
            open.extend(new.into_iter().map(|it| (*it, false)));
        }
    }
    related
}

/// The objects with each after those that it needs, as far as they form no circle.
pub(super) fn in_order<'d>(objects: impl IntoIterator<Item = &'d Declared>) -> Vec<&'d Declared> {
    let mut left = Vec::from_iter(objects.into_iter().map(|declared| (declared, declared.dependencies_as_printed())));
    let mut ordered = Vec::with_capacity(left.len());
    while !left.is_empty() {
        let waiting = BTreeSet::from_iter(left.iter().map(|(declared, _)| declared.object.name.to_lowercase()));
        let is_ready = |(declared, needs): &mut (&Declared, BTreeSet<String>)| {
            needs.iter().all(|name| !waiting.contains(name) || name.eq_ignore_ascii_case(&declared.object.name))
        };
        let before = ordered.len();
        ordered.extend(left.extract_if(.., is_ready).map(|(declared, _)| declared));
        if ordered.len() == before {
            ordered.push(left.remove(0).0);
        }
    }
    ordered
}
