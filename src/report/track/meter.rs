//! How the cluster did, second by second, and what is kept of it: less often the longer a run goes on.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

/// A run of that many seconds is kept second by second; a longer one in steps of its length by this.
const FULL_RESOLUTION_SECONDS: f64 = 300.0;
/// The longest step, in seconds: a whole day then has some 3,600 points.
const MAX_STEP_SECONDS: f64 = 30.0;
/// For how long a node's last reading counts, in seconds.
const MAX_READING_AGE_SECONDS: f64 = 2.5;

/// What a node said, as rates since it was last asked.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Reading {
    /// Write sets of its own clients, a second.
    pub writes: f64,
    /// Write sets that wait to be applied.
    pub queue: u64,
    /// The part of the time for which flow control held writes back, in thousandths.
    pub paused: u64,
}

/// The whole cluster in one second: writes, the run's own slowest commit in milliseconds, the longest queue of a node in
/// service, and the thousandths of the time for which flow control held writes back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pulse(pub u64, pub u64, pub u64, pub u64);

/// The cluster over a step of time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Point(
    /// Seconds since the chunk began.
    pub u64,
    /// How many seconds it covers.
    pub u64,
    /// The run's own slowest commit, in milliseconds.
    pub u64,
    /// Writes of the whole cluster in its poorest second.
    pub u64,
    /// For each node: writes a second, the longest queue, and flow control in thousandths. `None` when it did not answer.
    pub Vec<Option<[u64; 3]>>,
);

#[derive(Clone, Debug, Default)]
struct Sum {
    seconds: f64,
    writes: f64,
    queue: u64,
    paused: u64,
}

/// Gathers readings, and hands out points.
#[derive(Clone, Debug, Default)]
pub struct Meter {
    began: Option<f64>,
    latest: BTreeMap<String, (f64, Reading)>,
    slowest: u64,
    step: Option<MeterSample>,
    points: VecDeque<(f64, MeterSample)>,
}

#[derive(Clone, Debug)]
struct MeterSample {
    from: f64,
    length: f64,
    commit: u64,
    poorest: u64,
    nodes: BTreeMap<String, Sum>,
}

impl Meter {
    /// A node has answered.
    pub fn read(&mut self, node: &str, at: f64, reading: Reading) {
        self.latest.insert(node.to_owned(), (at, reading));
    }

    /// A small transaction of the run has committed, or still tries to, after so many milliseconds.
    pub fn committed(&mut self, millis: u64) {
        self.slowest = self.slowest.max(millis);
    }

    /// A second has passed. `None` when no node has answered lately. On a node that does not serve, write sets wait as they
    /// should.
    pub fn second(&mut self, now: f64, serves: impl Fn(&str) -> bool) -> Option<Pulse> {
        self.latest.retain(|_, (at, _)| now - *at < MAX_READING_AGE_SECONDS);
        if self.latest.is_empty() {
            return None;
        }
        let began = *self.began.get_or_insert(now);
        let readings = || self.latest.values().map(|(_, reading)| reading);
        let writes = readings().map(|reading| reading.writes).sum::<f64>().round() as u64;
        let queues = self.latest.iter().filter(|(node, _)| serves(node)).map(|(_, (_, reading))| reading.queue);
        let queue = queues.max().unwrap_or(0);
        let paused = readings().map(|reading| reading.paused).max().unwrap_or(0);
        let commit = std::mem::take(&mut self.slowest);

        let step = self.step.get_or_insert_with(|| MeterSample {
            from: now - 1.0,
            length: ((now - began) / FULL_RESOLUTION_SECONDS).ceil().clamp(1.0, MAX_STEP_SECONDS),
            commit: 0,
            poorest: u64::MAX,
            nodes: BTreeMap::new(),
        });
        step.commit = step.commit.max(commit);
        step.poorest = step.poorest.min(writes);
        for (node, (_, reading)) in &self.latest {
            let sum = step.nodes.entry(node.clone()).or_default();
            sum.seconds += 1.0;
            sum.writes += reading.writes;
            sum.queue = sum.queue.max(reading.queue);
            sum.paused = sum.paused.max(reading.paused);
        }
        if now - step.from >= step.length - 0.5
            && let Some(step) = self.step.take()
        {
            self.points.push_back((now, step));
        }
        Some(Pulse(writes, commit, queue, paused))
    }

    /// How many points wait to be written down.
    pub fn waiting(&self) -> usize {
        self.points.len()
    }

    /// What has come together since it was last asked: the second from which the points count, the nodes, and the points.
    /// `all` includes the step that is not over.
    pub fn take(&mut self, all: bool) -> (u64, Vec<String>, Vec<Point>) {
        if all && let Some(step) = self.step.take() {
            self.points.push_back((step.from + step.length, step));
        }
        let points: Vec<(f64, MeterSample)> = self.points.drain(..).collect();
        let Some((_, first)) = points.first() else { return (0, Vec::new(), Vec::new()) };
        let from = first.from.max(0.0) as u64;
        let mut nodes: Vec<String> = points.iter().flat_map(|(_, step)| step.nodes.keys().cloned()).collect();
        nodes.sort_unstable();
        nodes.dedup();
        let of = |step: &MeterSample, node: &String| {
            let sum = step.nodes.get(node)?;
            Some([(sum.writes / sum.seconds.max(1.0)).round() as u64, sum.queue, sum.paused])
        };
        let points = points
            .iter()
            .map(|(end, step)| {
                let readings = nodes.iter().map(|node| of(step, node)).collect();
                let offset = (step.from.max(0.0) as u64).saturating_sub(from);
                Point(offset, (end - step.from).round().max(1.0) as u64, step.commit, step.poorest, readings)
            })
            .collect();
        (from, nodes, points)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::track::Chunk;

    #[test]
    fn a_day_is_small_and_keeps_its_worst_second() {
        let (mut meter, mut bytes, mut least, mut covered) = (Meter::default(), 0, u64::MAX, 0);
        for second in 0..86_400_u32 {
            let now = 1.8e9 + f64::from(second);
            for node in ["n1", "n2", "n3", "n4", "n5"] {
                let writes = if second == 50_000 { 0.0 } else { 1_234.0 };
                meter.read(node, now, Reading { writes, queue: 12, paused: 0 });
            }
            meter.committed(3);
            assert_eq!(meter.second(now, |_| true).unwrap().1, 3);
            if meter.waiting() >= 10 || second == 86_399 {
                let (from, nodes, points) = meter.take(second == 86_399);
                least = points.iter().map(|point| point.3).min().unwrap().min(least);
                covered += points.iter().map(|point| point.1).sum::<u64>();
                bytes += serde_json::to_string(&Chunk { from, nodes, points, ..Chunk::default() }).unwrap().len();
            }
        }
        assert!(bytes < 500_000, "{bytes}");
        assert_eq!(least, 0);
        assert!((86_300..=86_500).contains(&covered), "{covered}");
    }

    #[test]
    fn who_does_not_answer_is_no_zero() {
        let mut meter = Meter::default();
        assert_eq!(meter.second(1.0, |_| true), None);
        meter.read("a", 1.0, Reading { writes: 5.0, queue: 1, paused: 0 });
        meter.read("b", 1.0, Reading { writes: 7.0, queue: 4, paused: 2 });
        assert_eq!(meter.second(1.0, |node| node != "b"), Some(Pulse(12, 0, 1, 2)));
        meter.read("b", 9.0, Reading { writes: 7.0, queue: 0, paused: 0 });
        assert_eq!(meter.second(9.0, |_| true), Some(Pulse(7, 0, 0, 0)));
        let (from, nodes, points) = meter.take(true);
        assert_eq!((from, nodes.len(), points.len()), (0, 2, 2));
        assert_eq!(points[1].4, [None, Some([7, 0, 0])]);
    }
}
