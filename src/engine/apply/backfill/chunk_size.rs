//! Sizes the chunks of a walk along a key by their measured time. [`super::ranges`] limits their bytes.

use std::time::Duration;

use crate::plan::ChunkTime;

/// The rows of the first chunk.
const FIRST_CHUNK_ROWS: u64 = 250;
/// With so few rows, a chunk's time is that of its statement alone.
const MIN_CHUNK_ROWS: u64 = 50;
/// Chunks grow over rows that they need not change. This bounds the write set of the first one that has to.
const MAX_CHUNK_ROWS: u64 = 20_000;
/// How long the queries of a scan's range should take. From afar it is so many round trips, if that is longer.
const SCAN_TARGET_TIME: (Duration, u32) = (Duration::from_millis(200), 15);

#[derive(Clone, Copy, Debug)]
pub(crate) struct ChunkSize {
    rows: u64,
    most: u64,
    pub(super) time: ChunkTime,
    /// The work that fewer rows do not save, such as that of a subquery.
    fixed_work: Duration,
}

impl ChunkSize {
    pub(crate) fn new(time: ChunkTime) -> Self {
        Self { rows: FIRST_CHUNK_ROWS, most: MAX_CHUNK_ROWS, time, fixed_work: Duration::ZERO }
    }

    /// A scan locks nothing, and makes no write set.
    pub(crate) fn for_scan(round_trip: Duration) -> Self {
        Self {
            rows: 2_000,
            most: 1_000_000,
            ..Self::new(ChunkTime::fixed(SCAN_TARGET_TIME.0.max(SCAN_TARGET_TIME.1 * round_trip)))
        }
    }

    pub(crate) fn size(&self) -> u64 {
        self.rows.min(self.most)
    }

    /// Adapts the size to the server's `work` on a chunk of so many `rows`, without commit and network.
    pub(crate) fn adapt_to_work(&mut self, rows: u64, work: Duration) {
        self.fixed_work = if rows <= MIN_CHUNK_ROWS { work } else { work.min(self.fixed_work) };
        let target = self.time.work().max(2 * self.fixed_work);
        // One chunk may be slow or quick by chance, so it moves the size only half of the way.
        let fitting = rows as f64 * target.div_duration_f64(work.max(Duration::from_micros(1)));
        let size = self.size();
        self.rows =
            ((size as f64 * fitting).sqrt().ceil() as u64).clamp((size / 2).max(MIN_CHUNK_ROWS.min(size)), 2 * size);
    }

    pub(crate) fn shrink_to(&mut self, rows: u64) {
        self.rows = self.rows.min(rows);
    }

    /// Halves the size after a lock conflict with clients, down to a single row.
    pub(crate) fn shrink_after_conflict(&mut self) {
        self.rows = (self.size() / 2).max(1);
    }

    /// After a chunk of so many `rows` was postponed for a locked one. Two chunks in three should get through.
    pub(super) fn avoid_locks(&mut self, rows: u64) {
        self.shrink_to((rows / 4).max(MIN_CHUNK_ROWS));
    }

    /// Caps all later chunks.
    pub(super) fn limit(&mut self, rows: u64) {
        self.most = rows.clamp(1, self.most);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn aiming_at_10_ms() -> ChunkSize {
        ChunkSize::new(ChunkTime::fixed(Duration::from_millis(10)))
    }

    /// The size after 100 more chunks, which take so many microseconds once, and for each row.
    fn settle(size: &mut ChunkSize, once: u64, each: u64) -> u64 {
        for _ in 0..100 {
            size.adapt_to_work(size.size(), Duration::from_micros(once + each * size.size()));
        }
        size.size()
    }

    #[test]
    fn the_size_follows_the_cost_of_a_row() {
        let mut size = aiming_at_10_ms();
        for (each, expected) in [(10, 900), (0, MAX_CHUNK_ROWS), (40, 225), (10, 900)] {
            assert!(settle(&mut size, 1_000, each).abs_diff(expected) < 5, "{each}: {size:?}");
        }
    }

    #[test]
    fn work_that_each_chunk_repeats_takes_half_of_the_time() {
        let mut size = aiming_at_10_ms();
        settle(&mut size, 0, 10);
        assert!((4_500..5_500).contains(&settle(&mut size, 50_000, 10)), "{size:?}");
    }

    #[test]
    fn expensive_rows_come_in_small_chunks() {
        assert!(settle(&mut aiming_at_10_ms(), 0, 1_000) <= 2 * MIN_CHUNK_ROWS);
    }

    #[test]
    fn a_chunk_that_keeps_losing_shrinks_to_one_row_and_grows_again() {
        let mut size = aiming_at_10_ms();
        (0..10).for_each(|_| size.shrink_after_conflict());
        assert_eq!(size.size(), 1);
        size.adapt_to_work(1, Duration::from_secs(1));
        assert!(settle(&mut size, 0, 10).abs_diff(1_000) < 5, "{size:?}");
    }
}
