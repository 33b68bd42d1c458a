//! The writes to other tables that foreign keys carry into a table. They fire no trigger there, so a fence must stop them where
//! they begin.

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::ast::ReferentialAction;
use crate::ddl::model::Catalog;
use crate::plan::facts::TableName;
use crate::plan::shadow_table::parent_of;
use crate::plan::watch::replay::changed_condition;
use crate::plan::watch::wanted::Writes;

/// What must not happen to a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Held {
    /// No row may be deleted.
    pub(super) rows: bool,
    /// The columns that must keep their values, in lower case.
    pub(super) columns: BTreeSet<String>,
}

/// The writes to be fenced in each ancestor of `table`, so that no cascade reaches what is `held` there.
pub(super) fn cascading_writes(catalog: &Catalog, table: &TableName, held: Held) -> Vec<(TableName, Writes)> {
    let (mut parents, mut waiting) = (BTreeMap::<TableName, Held>::new(), vec![(table.clone(), held)]);
    while let Some((name, held)) = waiting.pop() {
        let Some(child) = catalog.table(Some(&name.database), &name.table).table() else { continue };
        for key in &child.foreign_keys {
            let mut columns = key.columns.iter().filter_map(|id| child.column_by_id(*id));
            let is_held = columns.any(|column| held.columns.contains(&column.name.to_lowercase()));
            let parent = parent_of(&name, key);
            let before = parents.get(&parent).cloned().unwrap_or_default();
            let mut now = before.clone();
            now.rows |= if key.on_delete == ReferentialAction::Cascade {
                held.rows
            } else {
                key.on_delete.cascades() && is_held
            };
            if key.on_update.cascades() && is_held {
                now.columns.extend(key.parent_columns.iter().map(|column| column.to_lowercase()));
            }
            if now != before {
                parents.insert(parent.clone(), now.clone());
                waiting.push((parent, now));
            }
        }
    }
    let writes = |Held { rows, columns }| Writes {
        insert: None,
        update: (!columns.is_empty()).then(|| changed_condition(&columns)),
        delete: rows.then(|| "TRUE".to_owned()),
    };
    parents.into_iter().map(|(parent, held)| (parent, writes(held))).collect()
}
