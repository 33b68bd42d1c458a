//! How many rows a chunk of a backfill has, and how long the clients have the cluster to themselves after it.

use std::time::Duration;

/// How long the server may work on the rows of a part, without the commit. The other nodes apply it as one piece, and clients wait for that: parts of 15 ms made the longest wait of
/// ten seconds nearly five times as long as on an idle cluster, parts of 5 ms two and a half times. They change nearly as many rows a
/// second.
const PART: Duration = Duration::from_millis(5);
/// The same where the node is far away. A part's eight round trips would take a hundred times as long as its work, so it may work for
/// a third of one, up to this.
const FAR_PART: Duration = Duration::from_millis(20);
/// After a part the clients have twice the time that it took, but no more than this.
const REST: Duration = Duration::from_millis(60);
/// One part may be slow by chance: the size changes with the median of so many.
const SAMPLE: usize = 5;

/// Rows of the first part.
const FIRST: u64 = 250;
/// The fewest rows of a part.
const LEAST: u64 = 50;
/// The fewest where half as many rows take no less time: a part reads much, however few of them change. With 250 rows
/// instead, a change took more than twice as long.
const LEAST_OF_SLOW: u64 = 1_000;
/// After so many changes of the size fewer rows are tried again: the disk may have been slow for a moment.
const TRY_AGAIN: u32 = 50;
/// The most rows of a part.
const MOST: u64 = 20_000;

/// How long the clients have the cluster to themselves after a part that took so long.
pub(crate) fn rest(time: Duration) -> Duration {
    (time * 2).min(REST)
}

/// Finds the size of the parts.
#[derive(Debug)]
pub(crate) struct ChunkSize {
    size: u64,
    /// How long the server may work on a part.
    part: Duration,
    least: u64,
    /// The most rows that the server takes in one write set, as far as that is known.
    most: u64,
    /// Changes of the size since the fewest rows were last set.
    since: u32,
    times: Vec<Duration>,
    /// The size before it was halved, and how long its parts took.
    larger: Option<(u64, Duration)>,
}

impl ChunkSize {
    pub(crate) const fn new() -> Self {
        Self { size: FIRST, part: PART, least: LEAST, most: MOST, since: 0, times: Vec::new(), larger: None }
    }

    /// For a node that is so far away.
    pub(crate) fn at_distance(round_trip: Duration) -> Self {
        let part = (round_trip / 3).clamp(PART, FAR_PART);
        Self { size: (FIRST as f64 * part.div_duration_f64(PART)) as u64, part, ..Self::new() }
    }

    /// Rows of the next part.
    pub(crate) fn size(&self) -> u64 {
        self.size.min(self.most)
    }

    /// A part took so long. How long to rest after it.
    pub(crate) fn took(&mut self, time: Duration) -> Duration {
        // Far away, five parts take seconds: one that was much too small is enough to know.
        if self.part > PART && time * 2 < self.part {
            self.size = (self.size * 2).min(MOST);
            self.times.clear();
            return rest(time);
        }
        self.times.push(time);
        if self.times.len() == SAMPLE {
            self.times.sort_unstable();
            let (fastest, median) = (self.times[0], self.times[SAMPLE / 2]);
            self.times.clear();
            self.change_size(fastest, median);
        }
        rest(time)
    }

    fn change_size(&mut self, fastest: Duration, median: Duration) {
        self.since += 1;
        if self.since > TRY_AGAIN {
            (self.least, self.since) = (LEAST, 0);
        }
        // Where one of them was fast, the others had to wait for something else.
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
        self.size = self.size.clamp(self.least, MOST);
        self.larger = self.larger.filter(|(size, _)| self.size * 2 <= *size);
    }

    /// A part lost against clients, or waited for them: fewer rows meet fewer of them. For a while that may be a single row.
    pub(crate) fn lost(&mut self) {
        *self = Self { size: (self.size / 2).max(1), part: self.part, most: self.most, ..Self::new() };
    }

    /// The server has refused a part for its size. No later one is as large.
    pub(crate) fn too_large(&mut self) {
        self.most = (self.size() / 2).max(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The size after many parts that take this long.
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
        assert_eq!(settles(|_| 1_000), MOST);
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
        pace.lost();
        assert!(pace.size() < FIRST);
    }

    #[test]
    fn a_part_that_keeps_losing_shrinks_to_one_row_and_grows_again() {
        let mut pace = ChunkSize::new();
        (0..10).for_each(|_| pace.lost());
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
