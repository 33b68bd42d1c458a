//! The gaps that a tool's statement opens. `apply` sees where such a gap ends, and puts a fence around it. `migrate` cannot see
//! ahead, so it asks before the gap opens, if clients use the table.

use super::Analysis;
use super::backfill::RowHistory;
use super::facts::TableName;
use super::shadow_table::{joins_alike, parent_of};
use crate::consent::Risk;
use crate::ddl::model::{ColumnId, Table};
use crate::usage::lower;

pub(crate) struct Gap {
    pub(crate) risk: Risk,
    /// The tables whose writes it concerns.
    pub(crate) tables: Vec<TableName>,
    pub(crate) text: String,
}

impl Gap {
    pub(crate) fn of_dropped_trigger(trigger: &str, table: TableName) -> Self {
        let text = format!(
            "Clients use {table}. If the tool creates the trigger `{trigger}` again, their writes miss it until then. CREATE OR \
             REPLACE TRIGGER has no such gap."
        );
        Self { risk: Risk::CopiedMeanwhile, tables: vec![table], text }
    }

    /// An earlier fill has run in chunks, and the next one is for the rest of its rows.
    pub(super) fn between_fills(table: TableName) -> Self {
        let text = format!(
            "Clients use {table}, and an earlier UPDATE has filled this column in some of its rows, in chunks. A row that they have \
             changed meanwhile can get neither value. Fill the column by one UPDATE with CASE."
        );
        Self { risk: Risk::CopiedMeanwhile, tables: vec![table], text }
    }

    /// The gaps of the last statement of `history`, which is a schema change.
    pub(super) fn opened_by(analysis: &Analysis, history: &RowHistory) -> Vec<Self> {
        let taken_name = |(table, column): (TableName, Option<&str>)| {
            let what = column.map_or_else(|| table.to_string(), |column| format!("`{column}` of {table}"));
            let text = format!(
                "Clients know the name {what}, and find it empty until the tool has filled it. What they write until then can \
                 be wrong or lost. Fill it under a new name, and rename it afterwards."
            );
            Self { risk: Risk::CopiedMeanwhile, tables: vec![table], text }
        };
        let mut gaps = Vec::from_iter(history.old_names_taken_by(analysis.index).into_iter().map(taken_name));
        if let (Some(before), Some(after), Some(name)) =
            (&analysis.before, &analysis.after, analysis.effect.tables.first())
            && history.may_clients_write(&lower(name), None)
        {
            gaps.extend(Self::of_dropped_keys(name, before, after));
        }
        gaps
    }

    /// A key that goes with one of its columns cannot come back.
    fn of_dropped_keys(name: &TableName, before: &Table, after: &Table) -> Vec<Self> {
        let has_columns = |columns: &[ColumnId]| columns.iter().all(|id| after.column_by_id(*id).is_some());
        let mut gaps = Vec::new();
        for key in before.foreign_keys.iter().filter(|key| has_columns(&key.columns)) {
            if !after.foreign_keys.iter().any(|other| joins_alike(name, key, other)) {
                let text = format!(
                    "Clients use {name} or its parent. If the tool adds the foreign key `{}` again, they can write orphans until \
                     then, and their deletes do not cascade.",
                    key.name
                );
                gaps.push(Self { risk: Risk::ForeignKeyGap, tables: vec![name.clone(), parent_of(name, key)], text });
            }
        }
        let gets_unique_key = after.keys.iter().any(|key| key.kind.is_unique() && !before.keys.contains(key));
        for key in
            before.keys.iter().filter(|key| key.kind.is_unique() && !gets_unique_key && !after.keys.contains(key))
        {
            let columns = Vec::from_iter(key.parts.iter().map(|part| part.column));
            if has_columns(&columns) && after.unique_keys_within(&columns).next().is_none() {
                let text = format!(
                    "Clients use {name}. If the tool adds the unique index `{}` again, they can write duplicates until then. To \
                     have no gap, drop and add it in one statement.",
                    key.name
                );
                gaps.push(Self { risk: Risk::UniqueKeyGap, tables: vec![name.clone()], text });
            }
        }
        gaps
    }
}
