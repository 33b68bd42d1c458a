//! Finds the foreign keys and unique indexes that the tool drops and adds again. In between, nothing enforces them.

use super::forecast::Forecast;
use crate::cluster::{ClusterError, Session};
use crate::plan::facts::TableName;
use crate::text::seconds;

/// A foreign key, a unique index or a primary key.
#[derive(Clone, Debug)]
pub(super) struct Key {
    name: String,
    columns: String,
    is_foreign: bool,
}

impl Key {
    /// Tools derive a key's name from its columns, so either may have changed.
    fn is_restored_by(&self, new: &Self) -> bool {
        self.is_foreign == new.is_foreign && (self.name == new.name || self.columns == new.columns)
    }
}

pub(super) async fn read_keys(session: &mut Session, table: &TableName) -> Result<Vec<Key>, ClusterError> {
    const KEYS: &str = "SELECT constraint_name, GROUP_CONCAT(column_name ORDER BY ordinal_position), referenced_table_name IS NOT \
        NULL AS is_foreign FROM information_schema.key_column_usage WHERE table_schema = ? AND table_name = ? GROUP BY 1, 3";
    let rows = session.query_with(KEYS, (&table.database, &table.table)).await?;
    rows.iter().map(|row| Ok(Key { name: row.get(0)?, columns: row.get(1)?, is_foreign: row.get(2)? })).collect()
}

/// The keys that are dropped for now: each with the origin of its table, and the place of the step that has dropped it.
#[derive(Default)]
pub(super) struct KeyGaps(Vec<(TableName, Key, usize)>);

impl KeyGaps {
    /// Follows what the step `at` has done to a table's keys. A gap that it closes is noted at the step that has opened it.
    pub(super) fn follow(
        &mut self,
        origin: &TableName,
        before: &[Key],
        after: &[Key],
        at: usize,
        forecast: &mut Forecast,
    ) {
        let restores = |keys: &[Key], key: &Key| keys.iter().any(|new| key.is_restored_by(new));
        let steps = &mut forecast.steps;
        for (_, key, from) in self.0.extract_if(.., |(table, key, _)| table == origin && restores(after, key)) {
            let time = steps[at].starts_at + steps[at].seconds.unwrap_or(0.0) - steps[from].starts_at;
            let kind = if key.is_foreign { "foreign key" } else { "unique index" };
            steps[from].notes.push(format!(
                "The {kind} `{}` is off for about {}, until statement {} has added it again.",
                key.name,
                seconds(time),
                at + 1
            ));
        }
        let dropped = before.iter().filter(|key| !restores(after, key));
        self.0.extend(dropped.map(|key| (origin.clone(), key.clone(), at)));
    }
}
