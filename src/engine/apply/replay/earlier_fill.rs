//! A fill that a migration tool has sent before any trigger stood. Its [`Fingerprints`] are taken with each chunk, or right after it. When its watch
//! begins, they give the records that the triggers would have written of the values of clients.

use std::collections::BTreeSet;

use sha2::{Digest, Sha256};

use super::Replayer;
use super::cells::Cells;
use super::records::Records;
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::backfill::chunk_size::ChunkSize;
use crate::engine::apply::backfill::ranges::{Key, Ranges, keys, last_key};
use crate::engine::apply::backfill::walk::KeyWalk;
use crate::engine::apply::context::fingerprints::{Fill, Fingerprints};
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::WatchRecord;
use crate::sql::quote_name;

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
        let Some(target) = replay.copies.as_deref().or(replay.updates.first().map(|first| &first.parts)) else {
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
            if let Some(unwritten) = replay.updates.last().and_then(|last| last.parts.only_where.as_ref()) {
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
}

/// The fingerprint of a row's key alone. It tells a row whose values a client has cleared from one that came after the fill.
fn mark_of_row(key: &Key) -> u64 {
    Sha256::digest(key.join(","))[..8].iter().fold(0, |mark, byte| mark << 8 | u64::from(*byte))
}

/// Reads a table in short statements. `read` gets the condition of each range.
async fn for_each_range(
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

/// Records those of the rows without a value that have had one after the fill.
async fn record_cleared(
    session: &mut Session,
    records: &Records<'_>,
    (fill, known): &OfFill<'_>,
    mut unfilled: Vec<Key>,
) -> Result<(), ClusterError> {
    unfilled.retain(|key| known.has(fill, mark_of_row(key)));
    records.add(session, WatchRecord::Cleared, &unfilled).await
}

impl Replayer<'_> {
    /// Records the rows in which clients have stored a value before the triggers were there. The chunks may skip these rows, and
    /// the check could not tell who has written them.
    ///
    /// Before an earlier fill's column becomes NOT NULL, it records the rows that are NULL there.
    pub(crate) async fn record_earlier_values(&mut self) -> Result<(), ClusterError> {
        let Self { open, replay, records, cells, fingerprints, .. } = self;
        let target = replay.copies.as_deref().unwrap_or(self.source);
        let has_value = cells.has_value_condition();
        let is_null = replay.where_null.as_ref().map(|column| format!("{} IS NULL", quote_name(column)));
        for_each_range(&mut open.session, target, async |session, range| {
            let range = is_null.as_ref().map_or_else(|| range.to_owned(), |is_null| format!("{range} AND {is_null}"));
            if is_null.is_some() {
                let unfilled = keys(session, target, &format!("WHERE {range}")).await?;
                records.add(session, WatchRecord::Written, &unfilled).await?;
            }
            if let (Some(of_fill), Some(has_value), None) = (&*fingerprints, &has_value, &is_null) {
                let (fill, known) = of_fill;
                let unfilled = cells.fingerprints(session, &format!("{range} AND NOT ({has_value})")).await?;
                let changed = unfilled.into_iter().filter(|(_, fingerprint)| !known.has(fill, *fingerprint));
                record_cleared(session, records, of_fill, changed.map(|(key, _)| key).collect()).await?;
            }
            let written = match (&*fingerprints, &has_value) {
                (Some((fill, known)), _) if known.knows(fill) => {
                    let condition = format!("{range} AND {}", has_value.as_deref().unwrap_or("TRUE"));
                    let found = cells.fingerprints(session, &condition).await?.into_iter();
                    found.filter(|(_, fingerprint)| !known.has(fill, *fingerprint)).map(|(key, _)| key).collect()
                }
                (None, Some(has_value)) => keys(session, target, &format!("WHERE {range} AND {has_value}")).await?,
                _ => Vec::new(),
            };
            records.add(session, WatchRecord::ClientValue, &written).await
        })
        .await?;
        let (Some(of_fill), Some(copies)) = (&*fingerprints, &replay.copies) else { return Ok(()) };
        let source = &Chunks { shown: None, ..self.source.clone() };
        for_each_range(&mut open.session, source, async |session, range| {
            let uncopied = keys(session, source, &format!("WHERE {range} AND {}", source.is_not_among(copies))).await?;
            record_cleared(session, records, of_fill, uncopied).await
        })
        .await
    }

    /// What a replay has stored in these rows is the fill's own too. A later statement may need another replay.
    pub(super) async fn note_replayed(&mut self, rows: &[Key]) -> Result<(), ClusterError> {
        if let Some((fill, known)) = self.fingerprints.as_ref().filter(|(fill, known)| known.knows(fill)) {
            let target = self.replay.copies.as_deref().unwrap_or(self.source);
            let found = self.cells.fingerprints(&mut self.open.session, &target.one_of(None, rows)).await?;
            known.add(fill, found.into_iter().map(|(_, fingerprint)| fingerprint));
        }
        Ok(())
    }
}

/// The fingerprints of a fill, with its id.
pub(super) type OfFill<'a> = (&'a str, Fingerprints);
