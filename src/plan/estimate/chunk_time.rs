//! How long the server works on one chunk. The plan reckons with this rule, and the run follows it.

use std::time::Duration;

/// The shares of `max_stall` between which a chunk's work lies. Commits on the other nodes wait while they apply it.
const MAX_STALL_DIVISORS: (u32, u32) = (60, 10);
/// Beyond these bounds `max_stall` has no effect: chunks would be all overhead, or lock their rows for long.
const MAX_STALL: (Duration, Duration) = (Duration::from_millis(300), Duration::from_secs(1));
/// Where commits are slow, a chunk may add this share to the time of a client's commit.
const COMMIT_TIME_DIVISOR: u32 = 3;
/// Each chunk in flight takes a connection.
const MOST_IN_FLIGHT: u32 = 6;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ChunkTime {
    bounds: (Duration, Duration),
    /// What a commit costs, with the round trip to the node.
    commit: Duration,
}

impl ChunkTime {
    /// Each chunk takes several round trips from this machine to the node, so it works for at least one.
    pub(crate) fn new(max_stall: Duration, round_trip: Duration) -> Self {
        let stall = max_stall.clamp(MAX_STALL.0, MAX_STALL.1);
        let (least, most) = (stall / MAX_STALL_DIVISORS.0, stall / MAX_STALL_DIVISORS.1);
        Self { bounds: (round_trip.clamp(least, most), most), commit: round_trip }
    }

    /// A copy's mirror costs each write something until it ends, so its chunks trade latency for a shorter run.
    pub(crate) fn for_copy(self) -> Self {
        let (least, most) = self.bounds;
        Self { bounds: (least.max(most / 2), most), ..self }
    }

    pub(crate) fn with_commit(self, commit: Duration) -> Self {
        Self { commit, ..self }
    }

    pub(crate) fn fixed(work: Duration) -> Self {
        Self { bounds: (work, work), commit: Duration::ZERO }
    }

    pub(crate) fn work(self) -> Duration {
        (self.commit / COMMIT_TIME_DIVISOR).clamp(self.bounds.0, self.bounds.1)
    }

    pub(crate) fn commit(self) -> Duration {
        self.commit
    }

    /// Takes in a measured commit. A slow one may have waited for something else, so the figure rises only gradually.
    pub(crate) fn note_commit(&mut self, took: Duration) {
        self.commit = took.min(self.commit * 5 / 4 + self.bounds.0 / 8);
    }

    /// How many chunks of a copy must be in flight, so that the server works on one while the others commit.
    pub(crate) fn in_flight(self) -> u32 {
        (1 + self.commit.div_duration_f64(self.work()).round() as u32).min(MOST_IN_FLIGHT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(max_stall: u64, commit: u64) -> ChunkTime {
        ChunkTime::new(Duration::from_millis(max_stall), Duration::ZERO).with_commit(Duration::from_millis(commit))
    }

    #[test]
    fn slow_commits_make_chunks_longer_and_overlap_them() {
        for (max_stall, commit, expected) in
            [(600, 1, (10, 1)), (600, 60, (20, 4)), (600, 900, (60, 6)), (0, 1, (5, 1)), (99_000, 900, (100, 6))]
        {
            let time = time(max_stall, commit);
            assert_eq!((time.work().as_millis(), time.in_flight()), expected, "{time:?}");
        }
    }

    #[test]
    fn one_slow_commit_changes_nothing() {
        let mut time = time(600, 1);
        time.note_commit(Duration::from_secs(9));
        assert_eq!(time.in_flight(), 1);
        (0..20).for_each(|_| time.note_commit(Duration::from_millis(60)));
        assert_eq!(time.in_flight(), 4);
    }
}
