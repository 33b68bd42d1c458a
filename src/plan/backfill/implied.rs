//! The columns that a row change alters without assigning them: by ON UPDATE, by a BEFORE trigger, or by a cascade of an UPDATE.

use std::collections::BTreeSet;

use super::footprint::RowFootprint;
use crate::ddl::model::{Catalog, Table};
use crate::dml::Verb;
use crate::plan::shadow_table::parent_of;
use crate::plan::watch::replay::ColumnName;
use crate::sql::TableName;
use crate::usage::lower;

/// What an UPDATE or an ON DUPLICATE KEY UPDATE assigns itself, in lower case.
pub(super) struct Assignments<'a> {
    pub(super) tables: &'a [TableName],
    /// All columns on the left of `=`. ON UPDATE leaves these alone.
    pub(super) named: &'a [String],
    /// Those of them that may get another value.
    pub(super) changed: &'a BTreeSet<String>,
}

pub(super) fn implied_changes(
    own: &Assignments<'_>,
    footprint: &RowFootprint,
    catalog: &Catalog,
) -> BTreeSet<ColumnName> {
    let mut implied = footprint.assigned_by_triggers.clone();
    let is_own = |name: &TableName| !own.named.is_empty() && own.tables.contains(name);
    let is_side_effect = |name: &TableName| footprint.side_effects.contains(&(name.clone(), Verb::Update));
    if own.named.is_empty() && footprint.uses.written.iter().all(|(_, verb)| *verb != Verb::Update) {
        return implied;
    }
    let tables = Vec::from_iter(catalog.tables().filter_map(|table| Some((name_of(table)?, table))));
    let mut changed = BTreeSet::new();
    for (name, table) in &tables {
        let is_anywhere =
            is_side_effect(name) || !is_own(name) && footprint.uses.written.contains(&(name.clone(), Verb::Update));
        for column in table.columns.iter().filter(|_| is_own(name) || is_anywhere) {
            let place = (name.clone(), column.name.to_lowercase());
            if column.row_start || column.on_update_now && (is_anywhere || !own.named.contains(&place.1)) {
                implied.insert(place);
            } else if is_anywhere || own.changed.contains(&place.1) {
                changed.insert(place);
            }
        }
    }
    loop {
        let known = implied.len();
        for (name, child) in &tables {
            for key in child.foreign_keys.iter().filter(|key| key.on_update.cascades()) {
                let parent = lower(&parent_of(name, key));
                let mut referenced = key.parent_columns.iter().map(|column| (parent.clone(), column.to_lowercase()));
                if referenced.any(|place| changed.contains(&place) || implied.contains(&place)) {
                    let columns = key.columns.iter().filter_map(|id| child.column_by_id(*id));
                    implied.extend(columns.map(|column| (name.clone(), column.name.to_lowercase())));
                }
            }
        }
        if implied.len() == known {
            return implied;
        }
    }
}

fn name_of(table: &Table) -> Option<TableName> {
    Some(lower(&TableName::new(table.database.as_ref()?, &table.name)))
}
