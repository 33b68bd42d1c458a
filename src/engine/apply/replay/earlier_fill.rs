//! A fill that a migration tool has sent before any trigger stood. When its watch begins, its [`Fingerprints`] give the records that
//! the triggers would have written of the values of clients.

use super::Replayer;
use super::records::Records;
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::backfill::ranges::{Key, keys};
use crate::engine::apply::backfill::recorder::{for_each_range, mark_of_row};
use crate::engine::apply::context::fingerprints::Fingerprints;
use crate::plan::WatchRecord;
use crate::sql::quote_name;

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
        let Self { open, replay, records, cells, fingerprints, fires_triggers, .. } = self;
        let target = replay.copies.as_deref().unwrap_or(self.source);
        let has_value = cells.has_value_condition();
        let is_null = replay.where_null.as_ref().map(|column| format!("{} IS NULL", quote_name(column)));
        for_each_range(&mut open.session, target, async |session, range| {
            let range = is_null.as_ref().map_or_else(|| range.to_owned(), |is_null| format!("{range} AND {is_null}"));
            if is_null.is_some() {
                let unfilled = keys(session, target, &format!("WHERE {range}")).await?;
                records.add(session, WatchRecord::Written, &unfilled).await?;
            }
            let is_empty = match &is_null {
                // A NULL cannot stay, so a value that was cleared counts as cleared before the fill. But no trigger may fire twice.
                Some(is_null) => fires_triggers.then(|| is_null.clone()),
                None => has_value.as_ref().map(|has_value| format!("NOT ({has_value})")),
            };
            if let (Some(of_fill), Some(is_empty)) = (&*fingerprints, is_empty) {
                let (fill, known) = of_fill;
                let unfilled = cells.fingerprints(session, &format!("{range} AND {is_empty}")).await?;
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
