//! A fill that a migration tool has sent before any trigger stood. Its [`Fingerprints`] are taken right after it. When its watch
//! begins, they give the records that the triggers would have written of the values of clients.

use super::Replayer;
use super::cells::Cells;
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::backfill::chunk_size::ChunkSize;
use crate::engine::apply::backfill::ranges::{Key, Ranges, keys, last_key};
use crate::engine::apply::backfill::walk::KeyWalk;
use crate::engine::apply::context::fingerprints::Fingerprints;
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::{Replay, WatchRecord};
use crate::sql::{Dialect, quote_name};

/// Reads what a fill has just stored.
pub(crate) async fn take_fingerprints(
    session: &mut Session,
    replay: &Replay,
    dialect: Dialect,
) -> Result<Vec<u64>, ClusterError> {
    let Some(target) = replay.copies.as_deref().or(replay.updates.first().map(|first| &first.parts)) else {
        return Ok(Vec::new());
    };
    let cells = Cells::of(&*definition(session, &target.table).await?, replay, target, dialect);
    let mut all = Vec::new();
    for_each_range(session, target, async |session, range| {
        all.extend(cells.fingerprints(session, range).await?.into_iter().map(|(_, fingerprint)| fingerprint));
        Ok(())
    })
    .await?;
    Ok(all)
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
