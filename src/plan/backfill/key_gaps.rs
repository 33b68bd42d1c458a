//! Foreign keys and unique indexes that one statement drops and a later one adds again.
//!
//! An orphan or a duplicate that a client writes in between makes the later statement fail, and the key stays off. A delete that
//! should have cascaded even goes unnoticed. So a gap between statements in TOI gets a fence. For one that a roll, a copy or chunks
//! prolong, `plan/shadow_table/swaps.rs` swaps the tables together, or asks.

use super::cascading_parents::{Held, cascading_writes};
use crate::ddl::model::{Catalog, ColumnId, ForeignKey, Key, Table};
use crate::plan::Analysis;
use crate::plan::facts::TableName;
use crate::plan::shadow_table::{joins_alike, parent_of};
use crate::plan::watch::wanted::{Purpose, WantedWatch, Writes};
use crate::sql::quote_name;

pub(in crate::plan) struct KeyGap<'a> {
    pub(in crate::plan) name: &'a str,
    /// `None` for a unique index.
    pub(in crate::plan) foreign_key: Option<&'a ForeignKey>,
    /// The position in `analyses` of the statement that adds the key again.
    pub(in crate::plan) again: usize,
    table: &'a TableName,
    columns: Vec<String>,
}

/// The keys that the statement at `at` drops and a later one adds again.
pub(in crate::plan) fn key_gaps(analyses: &[Analysis], at: usize) -> Vec<KeyGap<'_>> {
    let Analysis { before: Some(before), after: Some(after), .. } = &analyses[at] else { return Vec::new() };
    let Some(table) = table_of(&analyses[at]) else { return Vec::new() };
    let gap = |name, foreign_key, columns: &[ColumnId], has_key: &dyn Fn(&Table) -> bool| {
        let adds_key = |later: &Analysis| table_of(later) == Some(table) && later.after.as_deref().is_some_and(has_key);
        let later = (!has_key(after)).then(|| analyses[at + 1..].iter().position(adds_key))??;
        let columns = columns.iter().filter_map(|id| Some(before.column_by_id(*id)?.name.clone())).collect();
        Some(KeyGap { name, foreign_key, again: at + 1 + later, table, columns })
    };
    let foreign = before.foreign_keys.iter().filter_map(|key| {
        let has_key = |later: &Table| later.foreign_keys.iter().any(|other| joins_alike(table, key, other));
        gap(&key.name, Some(key), &key.columns, &has_key)
    });
    let unique = before.keys.iter().filter(|key| key.kind.is_unique()).filter_map(|key| {
        let columns: Vec<ColumnId> = key.parts.iter().map(|part| part.column).collect();
        let has_key = |later: &Table| later.unique_keys_within(&columns).next().is_some();
        // The index may come back with further columns.
        let has_wider_key = |later: &Table| {
            let is_wider = |it: &Key| it.kind.is_unique() && columns.iter().all(|column| it.has_column(*column));
            has_key(later) || later.keys.iter().any(is_wider)
        };
        gap(&key.name, None, &columns, &has_key).or_else(|| gap(&key.name, None, &columns, &has_wider_key))
    });
    foreign.chain(unique).collect()
}

/// An offline plan may know a table and not its database.
fn table_of(analysis: &Analysis) -> Option<&TableName> {
    analysis.effect.tables.first().or_else(|| Some(&analysis.methods.alter_step.as_ref()?.as_ref().ok()?.table))
}

/// Requests triggers that block conflicting writes while a key is dropped. Tables that the migration creates need none.
/// `today` is the schema before the migration.
pub(in crate::plan) fn fence_key_gaps(analyses: &mut [Analysis], today: &Catalog) {
    let in_use = (0..analyses.len()).filter(|at| !analyses[*at].data.fresh);
    let gaps = in_use.flat_map(|at| key_gaps(analyses, at).into_iter().map(move |gap| (at, gap)));
    let fences: Vec<_> =
        gaps.flat_map(|(at, gap)| gap.fences(analyses[at].index, analyses[gap.again].index, today)).collect();
    for fence in fences {
        analyses[fence.until - 1].backfill.watches.push(fence);
    }
}

impl KeyGap<'_> {
    /// Fences against the writes that the key would have checked or cascaded: on its table, on a foreign key's parent, and on
    /// the tables that cascade into that parent.
    fn fences(&self, from: usize, until: usize, today: &Catalog) -> Vec<WantedWatch> {
        let fence = |table, fenced| {
            let purpose = Purpose::KeyGap { key: self.name.to_owned(), is_foreign: self.foreign_key.is_some() };
            WantedWatch { table, from, until, purpose, fenced, replay: None }
        };
        let own = fence(
            self.table.clone(),
            Writes { update: columns_changed_condition(&self.columns), delete: None, ..Writes::all() },
        );
        let Some(key) = self.foreign_key else { return vec![own] };
        let parent = parent_of(self.table, key);
        let update = columns_changed_condition(&key.parent_columns);
        let of_parent = fence(parent.clone(), Writes { insert: None, update, ..Writes::all() });
        let held = Held { rows: true, columns: key.parent_columns.iter().map(|name| name.to_lowercase()).collect() };
        let ancestors = cascading_writes(today, &parent, held).into_iter().filter(|(table, _)| *table != parent);
        let of_ancestor = |(table, fenced)| WantedWatch {
            purpose: Purpose::Cascade { into: parent.clone() },
            ..fence(table, fenced)
        };
        [own, of_parent].into_iter().chain(ancestors.map(of_ancestor)).collect()
    }
}

/// The trigger condition for an UPDATE of any of these columns. It compares bytes, because the migration may change a collation.
fn columns_changed_condition(columns: &[String]) -> Option<String> {
    let differs = |name: &String| format!("NOT (BINARY NEW.{0} <=> BINARY OLD.{0})", quote_name(name));
    columns.iter().map(differs).reduce(|any, next| format!("{any} OR {next}"))
}
