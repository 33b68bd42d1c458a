//! How many rows one write set may hold. All commits of the other nodes wait while they apply it.

use std::time::Duration;

use super::Amount;
use crate::plan::MAX_ROWS_PER_TRANSACTION;
use crate::plan::facts::TableFacts;

/// What a node applies in a second: bytes of long rows, or short rows (10.11.19, three nodes on two busy cores).
const BYTES_A_SECOND: f64 = 30e6;
const ROWS_A_SECOND: f64 = 200e3;
/// The most bytes that run whole although they could run in chunks.
const MAX_UNCHUNKED_BYTES: f64 = BYTES_A_SECOND / 3.0;
/// Chunks are hardly smaller than this, so a statement on fewer rows is not divided for its clients' sake.
pub(crate) const MIN_CHUNK_ROWS: u64 = 1_000;

/// The most short rows that run as one transaction under `max_stall`.
pub(crate) fn max_unchunked_rows(max_stall: Duration) -> u64 {
    ((MAX_ROWS_PER_TRANSACTION as f64 * max_stall.as_secs_f64().min(1.0)) as u64).max(MIN_CHUNK_ROWS)
}

/// The average bytes of a row. A write set holds whole rows, however few columns change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RowBytes(f64);

impl RowBytes {
    /// Of the table with the longest rows. A small one fits any write set, and its size is mostly empty pages.
    pub(crate) fn of<'t>(tables: impl IntoIterator<Item = &'t TableFacts>) -> Self {
        let of_table = |facts: &TableFacts| {
            let data = Amount::of(facts).map(|amount| amount.data).filter(|data| *data > MAX_UNCHUNKED_BYTES)?;
            Some(data / facts.rows.filter(|rows| *rows > 0)? as f64)
        };
        Self(tables.into_iter().filter_map(of_table).fold(0.0, f64::max))
    }

    /// Whether a table is so large that some of its rows could be much longer than the average one, and too long.
    pub(crate) fn may_hide_long_rows(self) -> bool {
        self.0 > 0.0
    }

    /// With the average `bytes` of just the rows that a statement changes.
    pub(crate) fn at_least(self, bytes: u64) -> Self {
        Self(self.0.max(bytes as f64))
    }

    /// The bytes of so many rows.
    pub(crate) fn bytes(self, rows: u64) -> u64 {
        (self.0 * rows as f64) as u64
    }

    /// How many of these rows run whole, where `short_rows` would.
    pub(crate) fn max_unchunked_rows(self, short_rows: u64) -> u64 {
        let bytes = MAX_UNCHUNKED_BYTES * short_rows as f64 / MAX_ROWS_PER_TRANSACTION as f64;
        short_rows.min((bytes / self.0) as u64).max(1)
    }

    /// With more rows than this, a statement that cannot run in chunks needs the user's consent.
    pub(crate) fn max_rows_without_consent(self, max_stall: Duration) -> u64 {
        MAX_ROWS_PER_TRANSACTION.min((BYTES_A_SECOND * max_stall.as_secs_f64().max(1.0) / self.0) as u64).max(1)
    }

    /// The seconds for which one write set of so many rows holds up the other nodes. Below a tenth, a chunk can do the same.
    pub(crate) fn stall(self, rows: u64) -> f64 {
        let seconds = rows as f64 * (self.0 / BYTES_A_SECOND).max(1.0 / ROWS_A_SECOND);
        if seconds < 0.1 { 0.0 } else { seconds }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_rows_lower_the_limits() {
        for (rows, bytes, limits) in
            [(1, 16_384, [50_000; 2]), (1_000_000, 100, [50_000; 2]), (40_000, 2_000, [5_000, 15_000])]
        {
            let row = RowBytes::of([&TableFacts {
                rows: Some(rows),
                data_bytes: Some(rows * bytes),
                ..TableFacts::default()
            }]);
            assert_eq!([row.max_unchunked_rows(50_000), row.max_rows_without_consent(Duration::from_secs(1))], limits);
        }
        assert_eq!([1_000, 30_000].map(|rows| RowBytes(2_000.0).stall(rows).round() as u64), [0, 2]);
    }
}
