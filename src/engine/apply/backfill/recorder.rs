//! Takes the [`Fingerprints`] of a migration tool's fill: with each chunk, or right after a statement that runs whole.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest, Sha256};

use super::cells::Cells;
use super::chunk_size::ChunkSize;
use super::ranges::{KEYS_PER_QUERY, Key, Ranges, keys, last_key};
use super::walk::KeyWalk;
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::context::fingerprints::{Fill, Fingerprints};
use crate::engine::shadow_table::surroundings::definition;

/// Takes the fingerprints of what one statement of a fill stores. A row in which a client has stored a value before gets none.
pub(crate) struct Recorder<'a> {
    fill: &'a Fill,
    known: &'a Fingerprints,
    target: &'a Chunks,
    cells: Cells<'a>,
    /// What the fill's earlier statements have decided. For its first statement, the same as `cells`.
    earlier_cells: Cells<'a>,
}

impl<'a> Recorder<'a> {
    pub(crate) async fn open(
        session: &mut Session,
        fill: &'a Fill,
        known: &'a Fingerprints,
    ) -> Result<Option<Self>, ClusterError> {
        let Fill { replay, earlier, dialect, .. } = fill;
        let Some(target) = replay.copies.as_deref().or(replay.updates.first().map(|first| &first.chunks)) else {
            return Ok(None);
        };
        let table = definition(session, &target.table).await?;
        let cells = |replay| Cells::of(&table, replay, target, *dialect);
        Ok(Some(Self {
            fill,
            known,
            target,
            cells: cells(replay),
            earlier_cells: cells(earlier.as_ref().unwrap_or(replay)),
        }))
    }

    /// The condition for the fill's rows in a chunk.
    pub(crate) fn range(&self, after: Option<&[String]>, last: &[String]) -> String {
        self.target.range(None, after, last)
    }

    /// Before the statement: the rows of a `range` in which a client has stored or cleared a value.
    pub(crate) async fn clients_rows(&self, session: &mut Session, range: &str) -> Result<BTreeSet<Key>, ClusterError> {
        let (Fill { id, earlier, replay, .. }, known) = (self.fill, self.known);
        let has_value = self.earlier_cells.has_value_condition().unwrap_or_else(|| "TRUE".to_owned());
        let mut rows = BTreeSet::new();
        for (key, fingerprint) in self.earlier_cells.fingerprints(session, &format!("{range} AND {has_value}")).await? {
            rows.extend((!known.has(id, fingerprint)).then_some(key));
        }
        if earlier.is_some() {
            for (key, fingerprint) in
                self.earlier_cells.fingerprints(session, &format!("{range} AND NOT ({has_value})")).await?
            {
                rows.extend((!known.has(id, fingerprint) && known.has(id, mark_of_row(&key))).then_some(key));
            }
            if let Some(unwritten) = replay.updates.last().and_then(|last| last.chunks.only_where.as_ref()) {
                rows.extend(keys(session, self.target, &format!("WHERE {range} AND NOT ({unwritten})")).await?);
            }
        }
        Ok(rows)
    }

    /// After the statement: the fingerprints of a `range`. The `clients_rows` get only that of their keys.
    pub(crate) async fn fingerprints(
        &self,
        session: &mut Session,
        range: &str,
        clients_rows: &BTreeSet<Key>,
    ) -> Result<Vec<u64>, ClusterError> {
        let mut all = Vec::new();
        for (key, fingerprint) in self.cells.fingerprints(session, range).await? {
            all.push(mark_of_row(&key));
            all.extend((!clients_rows.contains(&key)).then_some(fingerprint));
        }
        Ok(all)
    }

    /// [`Self::clients_rows`] of the whole table, before a statement that runs as one transaction.
    pub(crate) async fn all_clients_rows(&self, session: &mut Session) -> Result<BTreeSet<Key>, ClusterError> {
        let mut all = BTreeSet::new();
        for_each_range(session, self.target, async |session, range| {
            all.append(&mut self.clients_rows(session, range).await?);
            Ok(())
        })
        .await?;
        Ok(all)
    }

    /// [`Self::fingerprints`] of the whole table, after such a statement.
    pub(crate) async fn all_fingerprints(
        &self,
        session: &mut Session,
        clients_rows: &BTreeSet<Key>,
    ) -> Result<Vec<u64>, ClusterError> {
        let mut all = Vec::new();
        for_each_range(session, self.target, async |session, range| {
            all.extend(self.fingerprints(session, range, clients_rows).await?);
            Ok(())
        })
        .await?;
        Ok(all)
    }

    /// The fingerprints of these rows, by the [marks](mark_of_row) of their keys.
    pub(crate) async fn fingerprints_of(
        &self,
        session: &mut Session,
        rows: &[Key],
    ) -> Result<BTreeMap<u64, u64>, ClusterError> {
        let mut all = BTreeMap::new();
        for part in rows.chunks(KEYS_PER_QUERY) {
            let found = self.cells.fingerprints(session, &self.target.one_of(None, part)).await?;
            all.extend(found.into_iter().map(|(key, fingerprint)| (mark_of_row(&key), fingerprint)));
        }
        Ok(all)
    }

    /// [`Self::all_fingerprints`] after a statement that has changed only its `own` rows. Clients may have written any other meanwhile.
    pub(crate) async fn fingerprints_beside(
        &self,
        session: &mut Session,
        clients_rows: &BTreeSet<Key>,
        own: &BTreeMap<u64, u64>,
    ) -> Result<Vec<u64>, ClusterError> {
        let mut all = Vec::new();
        for_each_range(session, self.target, async |session, range| {
            // In this order, a write between the two reads counts as a client's.
            let present = self.cells.fingerprints(session, range).await?;
            let written = self.clients_rows(session, range).await?;
            for (key, fingerprint) in present {
                let mark = mark_of_row(&key);
                let of_fill = own.get(&mark).copied().or_else(|| (!written.contains(&key)).then_some(fingerprint));
                all.push(mark);
                all.extend(of_fill.filter(|_| !clients_rows.contains(&key)));
            }
            Ok(())
        })
        .await?;
        Ok(all)
    }
}

/// The fingerprint of a row's key alone. It tells a row whose values a client has cleared from one that came after the fill.
pub(crate) fn mark_of_row(key: &Key) -> u64 {
    Sha256::digest(key.join(","))[..8].iter().fold(0, |mark, byte| mark << 8 | u64::from(*byte))
}

/// Reads a table in short statements. `read` gets the condition of each range.
pub(crate) async fn for_each_range(
    session: &mut Session,
    table: &Chunks,
    mut read: impl AsyncFnMut(&mut Session, &str) -> Result<(), ClusterError>,
) -> Result<(), ClusterError> {
    let Some(last) = last_key(session, table).await? else { return Ok(()) };
    let size = ChunkSize::for_scan(session.round_trip());
    let mut walk = KeyWalk::new(Ranges::of(session, table).await?.for_reading(), size, None, last);
    while !walk.is_done() {
        let (end, began) = (walk.next_end(session).await?, tokio::time::Instant::now());
        read(session, &table.range(None, walk.last_done_key(), &end)).await?;
        walk.adapt_to_work(began.elapsed().saturating_sub(session.round_trip()));
        walk.advance_to(end);
    }
    Ok(())
}
