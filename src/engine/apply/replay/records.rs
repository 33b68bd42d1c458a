//! Reads and writes the records of one watch.
//!
//! A record goes when its row holds what the backfill computes. So a client's value forbids a replay for exactly as long as it
//! may differ from that.

use std::collections::BTreeMap;

use super::KEYS_PER_QUERY;
use crate::cluster::{ClusterError, Rows, Session};
use crate::engine::apply::backfill::ranges::Key;
use crate::engine::apply::backfill::run_with_retries;
use crate::engine::runtime::active_run::ActiveRun;
use crate::plan::{WRITTEN_KEYS_TABLE, Watch, WatchRecord};
use crate::sql::hex_text;

/// How many records are read at once. A row is replayed once for all of its records among them.
const RECORDS_PER_PAGE: usize = 2000;
/// The kinds of record that say something about a row's values.
const OF_ROWS: [WatchRecord; 5] =
    [WatchRecord::Written, WatchRecord::ClientValue, WatchRecord::Cleared, WatchRecord::Doubted, WatchRecord::Kept];

/// A row of the watched table, with the id and the kind of each record that has been read for it.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) key: Key,
    pub(super) records: Vec<(u64, WatchRecord)>,
}

impl Row {
    pub(super) fn is_cleared(&self) -> bool {
        self.records.iter().any(|(_, kind)| *kind == WatchRecord::Cleared)
    }
}

pub(super) fn ids<'r>(rows: impl IntoIterator<Item = &'r Row>) -> Vec<u64> {
    rows.into_iter().flat_map(|row| &row.records).map(|(id, _)| *id).collect()
}

pub(crate) struct Records<'a> {
    /// The quoted name of the table.
    table: String,
    watch: &'a str,
}

impl<'a> Records<'a> {
    pub(crate) fn of(run: &ActiveRun<'_>, watch: &'a Watch) -> Self {
        Self { table: format!("{}.{WRITTEN_KEYS_TABLE}", run.writer.database()), watch: &watch.name }
    }

    /// The table, and the condition for these kinds.
    fn of_kinds(&self, kinds: &[WatchRecord]) -> String {
        format!("{} WHERE {}", self.table, WatchRecord::condition(kinds, self.watch))
    }

    /// How many records are pending on all nodes, and the highest id among them.
    pub(crate) async fn pending(&self, session: &mut Session) -> Result<(u64, u64), ClusterError> {
        let records = self.of_kinds(&WatchRecord::PENDING);
        let sql = format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT COUNT(*), IFNULL(MAX(id), 0) FROM {records}");
        session.query(&sql).await?.first().map_or(Ok((0, 0)), |found| Ok((found.get(0)?, found.get(1)?)))
    }

    /// The rows of the next pending records with `after < id <= last`, and the id at which they end.
    pub(super) async fn next_page(
        &self,
        session: &mut Session,
        after: u64,
        last: u64,
    ) -> Result<Option<(Vec<Row>, u64)>, ClusterError> {
        let sql = format!(
            "SELECT id, watch, row_key FROM {} FORCE INDEX (PRIMARY) WHERE {} AND id > {after} AND id <= {last} ORDER BY id \
             LIMIT {RECORDS_PER_PAGE}",
            self.table,
            WatchRecord::condition(&WatchRecord::PENDING, self.watch)
        );
        let rows = self.by_row(&session.query(&sql).await?)?;
        Ok(ids(&rows).into_iter().max().map(|end| (rows, end)))
    }

    /// Those of the rows with these keys that have records.
    pub(super) async fn of_rows(&self, session: &mut Session, keys: &[Key]) -> Result<Vec<Row>, ClusterError> {
        let wanted = Vec::from_iter(keys.iter().map(as_recorded)).join(", ");
        let sql = format!("SELECT id, watch, row_key FROM {} AND row_key IN ({wanted})", self.of_kinds(&OF_ROWS));
        self.by_row(&session.query(&sql).await?)
    }

    fn by_row(&self, records: &Rows) -> Result<Vec<Row>, ClusterError> {
        let mut rows = BTreeMap::<Key, Vec<(u64, WatchRecord)>>::new();
        for record in records.iter() {
            let (id, tag): (u64, String) = (record.get(0)?, record.get(1)?);
            let kind = OF_ROWS.into_iter().find(|kind| kind.tag(self.watch) == tag);
            rows.entry(recorded_key(&record.get::<String>(2)?)?).or_default().extend(kind.map(|kind| (id, kind)));
        }
        Ok(rows.into_iter().map(|(key, records)| Row { key, records }).collect())
    }

    /// Moves what is known of a client's value to the key that its row has now.
    pub(super) async fn follow_key_changes(&self, session: &mut Session) -> Result<(), ClusterError> {
        let changes = self.of_kinds(&[WatchRecord::KeyChange]);
        let page = format!("SELECT id, row_key FROM {changes} ORDER BY id LIMIT {KEYS_PER_QUERY}");
        loop {
            let (mut done, mut moves) = (Vec::new(), Vec::new());
            for record in session.query(&page).await?.iter() {
                let mut old = recorded_key(&record.get::<String>(1)?)?;
                let new = old.split_off(old.len() / 2);
                done.push(record.get(0)?);
                moves.push((old, new));
            }
            if moves.is_empty() {
                return Ok(());
            }
            let found = self.of_rows(session, &Vec::from_iter(moves.iter().map(|(old, _)| old.clone()))).await?;
            let mut claims = BTreeMap::from_iter(found.into_iter().map(|row| {
                (
                    row.key,
                    Vec::from_iter(
                        row.records.into_iter().map(|(_, kind)| kind).filter(|it| *it != WatchRecord::Written),
                    ),
                )
            }));
            for (old, new) in moves {
                // The old key keeps its records: another row may have taken it, and got a value, since.
                let mut kinds = claims.get(&old).cloned().unwrap_or_default();
                kinds.dedup();
                for kind in &kinds {
                    self.add(session, *kind, std::slice::from_ref(&new)).await?;
                }
                claims.entry(new).or_default().extend(kinds);
            }
            self.delete_with_retries(session, &done).await?;
            if done.len() < KEYS_PER_QUERY {
                return Ok(());
            }
        }
    }

    pub(super) async fn add(&self, session: &mut Session, kind: WatchRecord, keys: &[Key]) -> Result<(), ClusterError> {
        for part in keys.chunks(KEYS_PER_QUERY) {
            let rows =
                Vec::from_iter(part.iter().map(|key| format!("('{}', {})", kind.tag(self.watch), as_recorded(key))));
            run_with_retries(
                session,
                &format!("INSERT INTO {} (watch, row_key) VALUES {}", self.table, rows.join(", ")),
            )
            .await?;
        }
        Ok(())
    }

    /// A scan would wait for each new record of an open transaction, and never reach the last. For a list that names most rows
    /// the server scans even under FORCE INDEX (seen on 10.11.19), so a join looks each id up.
    pub(super) fn delete_sql(&self, ids: &[u64]) -> Vec<String> {
        let delete = |ids: &[u64]| {
            let list = Vec::from_iter(ids.iter().map(|id| format!("SELECT {id} AS wanted"))).join(" UNION ALL ");
            format!(
                "DELETE {0} FROM ({list}) AS ids STRAIGHT_JOIN {0} FORCE INDEX (PRIMARY) ON id = wanted",
                self.table
            )
        };
        ids.chunks(KEYS_PER_QUERY).map(delete).collect()
    }

    /// Outside a transaction.
    pub(super) async fn delete_with_retries(&self, session: &mut Session, ids: &[u64]) -> Result<(), ClusterError> {
        for sql in self.delete_sql(ids) {
            run_with_retries(session, &sql).await?;
        }
        Ok(())
    }

    /// Deletes all records of these kinds, in small write sets.
    pub(crate) async fn clear(&self, session: &mut Session, kinds: &[WatchRecord]) -> Result<(), ClusterError> {
        let page = format!(
            "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT id FROM {} LIMIT {RECORDS_PER_PAGE}",
            self.of_kinds(kinds)
        );
        loop {
            let ids: Vec<u64> = session.query(&page).await?.column()?;
            self.delete_with_retries(session, &ids).await?;
            if ids.len() < RECORDS_PER_PAGE {
                return Ok(());
            }
        }
    }

    /// Stores a record that is about no single row.
    pub(crate) async fn store(
        &self,
        session: &mut Session,
        kind: WatchRecord,
        bytes: &[u8],
    ) -> Result<(), ClusterError> {
        let (table, tag, bytes) = (&self.table, kind.tag(self.watch), hex::encode(bytes));
        run_with_retries(session, &format!("INSERT INTO {table} (watch, row_key) VALUES ('{tag}', x'{bytes}')"))
            .await
            .map(drop)
    }

    /// What [`Self::store`] has stored, the oldest first.
    pub(crate) async fn stored(&self, session: &mut Session, kind: WatchRecord) -> Result<Vec<Vec<u8>>, ClusterError> {
        let sql =
            format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT row_key FROM {} ORDER BY id", self.of_kinds(&[kind]));
        session.query(&sql).await?.column()
    }
}

/// Deletes the records of all watches, once their triggers are gone.
///
/// The table itself must stay. A statement that a client has prepared under the triggers goes on locking it, and its write set
/// names the table without a certification key. If a DROP came just before that write set, every node would fail to apply it,
/// and the client would still get its OK (seen on 10.11.19).
pub(crate) async fn clear_all(session: &mut Session, run: &ActiveRun<'_>) -> Result<(), ClusterError> {
    let table = format!("{}.{WRITTEN_KEYS_TABLE}", run.writer.database());
    let any = format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1 FROM {table} LIMIT 1");
    loop {
        match session.query(&any).await {
            Ok(found) if !found.is_empty() => {
                run_with_retries(session, &format!("DELETE FROM {table} ORDER BY id LIMIT {RECORDS_PER_PAGE}")).await?;
            }
            Err(error) if !error.is_unknown_column_or_table() => return Err(error),
            _ => return Ok(()),
        }
    }
}

/// The expression for a key as the triggers store it.
fn as_recorded(key: &Key) -> String {
    format!("JSON_ARRAY({})", Vec::from_iter(key.iter().map(|literal| hex_text(literal))).join(", "))
}

/// A trigger records no key if it finds one of its columns gone.
fn recorded_key(record: &str) -> Result<Key, ClusterError> {
    match serde_json::from_str::<Key>(record) {
        Ok(key) if !key.is_empty() => Ok(key),
        Ok(_) => Err(ClusterError::Unsupported(
            "A client has written a row while the table lacked a column of the backfill, so that row is unknown. End the run \
             with `schema abort`, and run the backfill again."
                .to_owned(),
        )),
        Err(error) => Err(ClusterError::Unsupported(format!("A recorded key cannot be read: {error}."))),
    }
}
