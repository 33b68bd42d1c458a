//! The sizes of the tables that clients write to. The engine reads them: a query in the client's session would replace its
//! warnings and its row count.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use crate::plan::{MIN_CHUNK_ROWS, RowBytes};
use crate::sql::TableName;

/// For how long a size is believed. A service outlives any, since the application writes too.
const MAX_AGE: Duration = Duration::from_secs(600);

/// What decides how large a write set a statement on a table can make. The default is that of an unknown table.
#[derive(Clone, Debug, Default)]
pub struct TableSize {
    /// It is known to be no view.
    pub(crate) is_table: bool,
    pub(crate) rows: Option<u64>,
    pub(crate) row: RowBytes,
    /// The columns of the primary key, in lower case.
    pub(crate) key: Vec<String>,
    pub(crate) has_triggers: bool,
    /// Foreign keys refer to it.
    pub(crate) has_children: bool,
    /// It has a parent, and a key under which Galera does not certify a cascade.
    pub(crate) hides_cascades: bool,
    /// Its engine is not InnoDB.
    pub(crate) ignores_rollback: bool,
}

struct Known {
    /// `None` for a name that no other session knows: a temporary table, whose rows are in no write set.
    size: Option<TableSize>,
    read_at: Instant,
    inserted_since: u64,
}

/// The sizes that were read, as long as they hold.
#[derive(Default)]
pub(super) struct Sizes {
    tables: BTreeMap<TableName, Known>,
    /// By database, until the next statement of the engine.
    pub(super) unseen_cascades: BTreeMap<String, Vec<TableName>>,
}

impl Sizes {
    /// `None` if the size must be read.
    pub(super) fn get(&self, table: &TableName) -> Option<&Option<TableSize>> {
        let known = self.tables.get(table)?;
        let rows = known.size.as_ref().and_then(|size| size.rows).unwrap_or(0);
        let has_grown = known.inserted_since > rows.max(MIN_CHUNK_ROWS) / 2;
        (!has_grown && known.read_at.elapsed() < MAX_AGE).then_some(&known.size)
    }

    pub(super) fn keep(&mut self, table: TableName, size: Option<TableSize>) {
        self.tables.retain(|_, known| known.read_at.elapsed() < MAX_AGE);
        self.tables.insert(table, Known { size, read_at: Instant::now(), inserted_since: 0 });
    }

    pub(super) fn note_inserted(&mut self, table: &TableName, rows: u64) {
        self.tables.get_mut(table).into_iter().for_each(|known| known.inserted_since += rows);
    }

    /// Forgets the tables that a statement of the engine may have changed.
    pub(super) fn forget_named_in(&mut self, sql: &str) {
        self.unseen_cascades.clear();
        let sql = sql.to_lowercase();
        self.tables.retain(|name, _| !sql.contains(&name.table.to_lowercase()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_holds_until_its_table_has_grown_or_was_changed() {
        let (mut sizes, [users, orders]) = (Sizes::default(), ["users", "orders"].map(|it| TableName::new("d", it)));
        for table in [&users, &orders] {
            sizes.keep(table.clone(), Some(TableSize { rows: Some(10_000), ..TableSize::default() }));
        }
        sizes.forget_named_in("RENAME TABLE old TO `Users`");
        sizes.note_inserted(&orders, 5_000);
        assert!(sizes.get(&users).is_none() && sizes.get(&orders).is_some());
        sizes.note_inserted(&orders, 1);
        assert!(sizes.get(&orders).is_none());
    }
}
