//! Sizes the chunks of a walk along a key, and the pause that leaves the cluster to the clients after each chunk.

use std::time::Duration;

/// The target time for a chunk's row work, without the commit. Other nodes apply a chunk as one write set while clients wait: 15
/// ms chunks made the longest wait in ten seconds nearly five times that of an idle cluster, 5 ms chunks two and a half times.
/// Both change nearly as many rows a second.
const PART: Duration = Duration::from_millis(5);
/// The upper limit of a chunk's target time on a distant node. There a chunk's round trips would take fifty times as
/// long as its work, so the target grows to a third of a round trip.
const FAR_PART: Duration = Duration::from_millis(20);
/// The bounds of the target time for a chunk of a table copy, which is a tenth of `max_stall`. The mirror costs the clients
/// something until the copy ends, so it trades latency for a shorter run: the lower bound takes about twice as long as the upper.
const COPY_PART: (Duration, Duration) = (Duration::from_millis(25), Duration::from_millis(100));
/// The longest pause after a chunk of a table copy.
const COPY_REST: Duration = Duration::from_millis(5);
/// The longest pause after a chunk. Below this limit, the pause is twice the chunk's duration.
const REST: Duration = Duration::from_millis(60);
/// How long the queries of a scan's range should take. From afar it is so many round trips, if that is longer.
const SCAN_PART: (Duration, u32) = (Duration::from_millis(200), 15);
/// The chunk size is adjusted by the median time of this many chunks, because a single one may be slow by chance.
const SAMPLE: usize = 5;

/// The number of rows in the first chunk.
const FIRST: u64 = 250;
const LEAST: u64 = 50;
/// The minimum chunk size once halving it has saved no time, as when a chunk reads much however few rows it changes. With 250
/// rows instead, a backfill took more than twice as long.
const LEAST_OF_SLOW: u64 = 1_000;
/// After this many size adjustments, small chunks are tried again: the disk may have been slow only for a moment.
const TRY_AGAIN: u32 = 50;
const MAX_ROWS: u64 = 20_000;

/// The pause after a chunk that took `time`, in which clients have the cluster to themselves.
pub(crate) fn rest(time: Duration) -> Duration {
    (time * 2).min(REST)
}

/// Adapts the number of rows in a chunk to the measured chunk times.
#[derive(Debug)]
pub(crate) struct ChunkSize {
    size: u64,
    /// The target time for the row work of one chunk.
    part: Duration,
    longest_rest: Duration,
    least: u64,
    /// The cap on a chunk's rows. It is lowered when a chunk exceeds `wsrep_max_ws_rows`.
    most: u64,
    /// The number of size adjustments since `least` was last set.
    since: u32,
    times: Vec<Duration>,
    /// The chunk size before the last halving, and its median time.
    larger: Option<(u64, Duration)>,
}

impl ChunkSize {
    pub(crate) const fn new() -> Self {
        Self {
            size: FIRST,
            part: PART,
            longest_rest: REST,
            least: LEAST,
            most: MAX_ROWS,
            since: 0,
            times: Vec::new(),
            larger: None,
        }
    }

    /// Starts with a chunk size and a target time that suit this network round trip.
    pub(crate) fn at_distance(round_trip: Duration) -> Self {
        let part = (round_trip / 3).clamp(PART, FAR_PART);
        Self { size: (FIRST as f64 * part.div_duration_f64(PART)) as u64, part, ..Self::new() }
    }

    /// The chunks of a trial run or a sweep send few rows to other nodes or none, so they can be longer.
    pub(crate) fn for_trial(round_trip: Duration) -> Self {
        Self { part: FAR_PART, ..Self::at_distance(round_trip) }
    }

    pub(crate) fn for_copy(round_trip: Duration, max_stall: Duration) -> Self {
        Self {
            part: (max_stall / 10).clamp(COPY_PART.0, COPY_PART.1),
            longest_rest: COPY_REST,
            ..Self::at_distance(round_trip)
        }
    }

    /// A scan locks nothing, and makes no write set.
    pub(crate) fn for_scan(round_trip: Duration) -> Self {
        let part = SCAN_PART.0.max(SCAN_PART.1 * round_trip);
        Self { size: 2_000, part, least: 1_000, most: 1_000_000, ..Self::new() }
    }

    /// Like [`Self::took`], for a chunk that changes few rows or none. Its time varies little, so one sample will do.
    pub(crate) fn read_in(&mut self, time: Duration) {
        let growth = self.part.div_duration_f64(time).clamp(0.5, 4.0);
        self.size = ((self.size as f64 * growth) as u64).max(self.least).min(self.most);
    }

    pub(crate) fn shrink_to(&mut self, rows: u64) {
        self.size = self.size.min(rows);
    }

    pub(crate) fn size(&self) -> u64 {
        self.size.min(self.most)
    }

    /// Records the duration of a chunk and adapts the size. Returns how long to pause before the next chunk.
    pub(crate) fn took(&mut self, time: Duration) -> Duration {
        // With a longer target time, sampling five chunks would adapt too slowly. So one very fast chunk doubles the size.
        if self.part > PART && time * 2 < self.part {
            self.size = (self.size * 2).min(MAX_ROWS);
            self.times.clear();
            return rest(time).min(self.longest_rest);
        }
        self.times.push(time);
        if self.times.len() == SAMPLE {
            self.times.sort_unstable();
            let (fastest, median) = (self.times[0], self.times[SAMPLE / 2]);
            self.times.clear();
            self.change_size(fastest, median);
        }
        rest(time).min(self.longest_rest)
    }

    fn change_size(&mut self, fastest: Duration, median: Duration) {
        self.since += 1;
        if self.since > TRY_AGAIN {
            (self.least, self.since) = (LEAST, 0);
        }
        // Halving saved no time, so go back to larger chunks. If any chunk was fast, the others only waited for something else.
        if let Some((size, time)) = self.larger.take()
            && fastest > self.part
            && median * 4 > time * 3
        {
            (self.least, self.since) = (LEAST_OF_SLOW, 0);
            self.size = size.max(self.least);
            return;
        }
        if median > self.part {
            self.larger = Some((self.size, median));
            self.size /= 2;
        } else {
            self.size += self.size / 4;
        }
        self.size = self.size.clamp(self.least, MAX_ROWS);
        self.larger = self.larger.filter(|(size, _)| self.size * 2 <= *size);
    }

    /// Halves the size after a lock conflict with clients: fewer rows conflict less. For a while a chunk may be a single row.
    pub(crate) fn shrink_after_conflict(&mut self) {
        *self = Self {
            size: (self.size() / 2).max(1),
            part: self.part,
            longest_rest: self.longest_rest,
            most: self.most,
            ..Self::new()
        };
    }

    /// Makes chunks smaller for a DELETE that changes `fan_out` rows for each of its own.
    pub(crate) fn count_cascades(&mut self, fan_out: u64) {
        if fan_out > 1 {
            self.most = (LEAST_OF_SLOW / fan_out).max(1);
        }
    }

    /// Caps later chunks at half the current size, after the server refused a write set as too large.
    pub(crate) fn too_large(&mut self) {
        self.most = (self.size() / 2).max(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The chunk size after 200 chunks, where `time` gives the microseconds for a number of rows.
    fn settles(time: impl Fn(u64) -> u64) -> u64 {
        let mut pace = ChunkSize::new();
        for _ in 0..200 {
            pace.took(Duration::from_micros(time(pace.size())));
        }
        pace.size()
    }

    #[test]
    fn parts_take_as_long_as_they_may() {
        let size = settles(|rows| 1_000 + rows * 10);
        assert!((200..=500).contains(&size), "{size}");
        assert_eq!(settles(|_| 1_000), MAX_ROWS);
        assert_eq!(settles(|rows| 1_000 + rows * 1_000), LEAST);
    }

    #[test]
    fn parts_that_read_much_are_not_many() {
        assert_eq!(settles(|rows| 50_000 + rows), LEAST_OF_SLOW);
    }

    #[test]
    fn what_each_part_costs_is_worth_many_rows() {
        assert_eq!(settles(|rows| 8_000 + rows * 10), LEAST_OF_SLOW);
    }

    #[test]
    fn parts_shrink_where_rows_become_expensive() {
        for change in 0..200 {
            let mut pace = ChunkSize::new();
            for part in 0..1000 {
                let each = if part < change { 0 } else { 40 };
                pace.took(Duration::from_micros(1_000 + pace.size() * each));
            }
            assert!(pace.size() <= LEAST_OF_SLOW, "{change}: {}", pace.size());
        }
    }

    #[test]
    fn a_slow_moment_is_forgotten() {
        let mut pace = ChunkSize::new();
        for part in 0..2000 {
            let stall = if (20..40).contains(&part) { 20_000 } else { 0 };
            pace.took(Duration::from_micros(pace.size() * 100 + stall));
        }
        assert!(pace.size() < 100, "{}", pace.size());
    }

    #[test]
    fn one_slow_part_changes_nothing() {
        let mut pace = ChunkSize::new();
        for time in [2, 90, 2, 2, 90] {
            pace.took(Duration::from_millis(time));
        }
        assert!(pace.size() > FIRST);
        pace.shrink_after_conflict();
        assert!(pace.size() < FIRST);
    }

    #[test]
    fn a_part_that_keeps_losing_shrinks_to_one_row_and_grows_again() {
        let mut pace = ChunkSize::new();
        (0..10).for_each(|_| pace.shrink_after_conflict());
        assert_eq!(pace.size(), 1);
        for _ in 0..SAMPLE {
            pace.took(Duration::ZERO);
        }
        assert_eq!(pace.size(), LEAST);
    }

    #[test]
    fn clients_have_most_of_the_time() {
        let rest = |milliseconds| ChunkSize::new().took(Duration::from_millis(milliseconds)).as_millis();
        assert_eq!((rest(5), rest(500)), (10, 60));
    }

    #[test]
    fn parts_grow_with_the_round_trip_and_stop_at_their_limit() {
        let size_after_twenty = |round_trip| {
            let mut pace = ChunkSize::at_distance(Duration::from_millis(round_trip));
            for _ in 0..20 {
                pace.took(Duration::from_micros(5 * pace.size()));
            }
            pace.size()
        };
        assert!(size_after_twenty(0) <= 1_000);
        assert!((2_000..=5_000).contains(&size_after_twenty(60)), "{}", size_after_twenty(60));
        assert_eq!(size_after_twenty(600), size_after_twenty(60));
    }
}
