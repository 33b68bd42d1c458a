//! Finds names that a migration takes away and gives back later. In between, a client's valid statement fails, as on any server.

use std::collections::BTreeMap;

use crate::ddl::Reason;
use crate::ddl::model::{Catalog, Lookup};
use crate::plan::facts::TableName;
use crate::reason_code::ReasonCode;

/// The tables and columns that the migration has dropped or renamed so far, each with the number of that statement.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameGaps(BTreeMap<(TableName, Option<String>), usize>);

impl NameGaps {
    /// Follows statement `index`, which concerns `tables` and leaves the schema `after`. Returns a note for each name that is back.
    pub(crate) fn follow(
        &mut self,
        index: usize,
        tables: &[TableName],
        today: &Catalog,
        after: &Catalog,
    ) -> Vec<Reason> {
        let mut notes = Vec::new();
        for name in tables {
            let Lookup::Known(known) = today.table(Some(&name.database), &name.table) else { continue };
            let now = after.table(Some(&name.database), &name.table);
            notes.extend(self.note(index, name, None, now != Lookup::Absent));
            let Lookup::Known(now) = now else { continue };
            for column in &known.columns {
                notes.extend(self.note(index, name, Some(&column.name), now.column(&column.name).is_some()));
            }
        }
        notes
    }

    fn note(&mut self, index: usize, table: &TableName, column: Option<&str>, exists: bool) -> Option<Reason> {
        if exists && self.0.is_empty() {
            return None;
        }
        let key = (table.clone(), column.map(str::to_owned));
        if !exists {
            self.0.entry(key).or_insert(index);
            return None;
        }
        let since = self.0.remove(&key)?;
        let (what, error) = column.map_or((table.to_string(), 1146), |column| (format!("`{column}` of {table}"), 1054));
        let text =
            format!("From statement {since} until this one there is no {what}. Clients that use it get error {error}.");
        Some(Reason::new(ReasonCode::NameMissing, text))
    }
}
