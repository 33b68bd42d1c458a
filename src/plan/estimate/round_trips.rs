//! Adds to the estimated duration of a run what it waits for: round trips, commits, processors, and the throttle.

use std::collections::BTreeMap;
use std::time::Duration;

use super::chunk_time::ChunkTime;
use super::send_window::SendWindow;
use crate::plan::facts::TableFacts;
use crate::plan::{CopyStep, Method, PassStep, Plan, batch_lengths};
use crate::sql::TableName;

/// Round trips of a run, counted on 10.11.19 with 60 ms to each node (`tests/bench/overhead`): to begin and end it, for a
/// statement in TOI, for a node's turn in a roll, and for a transaction of row changes.
const TRIPS_PER_RUN: f64 = 10.0;
const TRIPS_PER_TOI_STATEMENT: f64 = 8.0;
const TRIPS_PER_NODE_TURN: f64 = 60.0;
const TRIPS_PER_TRANSACTION: f64 = 14.0;
const TRIPS_PER_TRANSACTION_IN_BATCH: f64 = 3.0;
/// The share of those that wait for the other nodes: commits, DDL and causal reads.
const REPLICATED_TRIP_SHARE: f64 = 0.7;
/// Round trips of a chunk besides its commit: of a backfill, and those of a copy that do not overlap.
const TRIPS_PER_CHUNK: (u32, u32) = (4, 2);
/// The least cost of a round trip: the server's own work on a survey's queries, or on a commit.
const MIN_ROUND_TRIP: Duration = Duration::from_millis(2);

#[derive(Clone, Copy)]
pub(crate) struct Delays {
    /// From this machine to the farthest node.
    pub(crate) round_trip: Duration,
    /// What a commit waits for the other nodes.
    pub(crate) commit: Duration,
    /// How many times longer a query takes than the processor works on it.
    pub(crate) contention: f64,
    /// The percent of the time in which chunks may run.
    pub(crate) throttle: Option<u8>,
    /// `None` between nodes that are near each other.
    pub(crate) send_window: Option<SendWindow>,
}

impl Delays {
    /// Adds the waits to each statement's total.
    pub(crate) fn add_to(self, plan: &mut Plan, sizes: &BTreeMap<TableName, TableFacts>) {
        let time = ChunkTime::new(plan.policy.max_stall, self.round_trip).with_commit(self.commit + self.round_trip);
        let fenced = Vec::from_iter(plan.statements.iter().flat_map(|statement| {
            let fences = statement.watches.iter().filter(|watch| watch.rejects_ordinary_writes());
            fences.map(|watch| watch.from..=statement.index)
        }));
        for statement in &mut plan.statements {
            // Behind a fence the chunks are not throttled.
            let throttle = self.throttle.filter(|_| !fenced.iter().any(|span| span.contains(&statement.index)));
            let slowdown = Self { throttle, ..self }.slowdown(statement.method(), time);
            let added = statement.estimate.chunk_seconds * (slowdown - 1.0);
            statement.estimate.total_seconds = statement.estimate.total_seconds.map(|total| total + added);
        }
        if let Some(window) = self.send_window {
            window.add_to(plan, sizes, self.slowdown(Method::ShadowTable, time));
        }
        let each =
            self.round_trip.max(MIN_ROUND_TRIP).as_secs_f64() + REPLICATED_TRIP_SHARE * self.commit.as_secs_f64();
        let (mut once, mut batch_end) = (TRIPS_PER_RUN, 0);
        for (pass, batch) in batch_lengths(plan).into_iter().enumerate() {
            let Some(&first) = plan.statements_of(pass).first() else { continue };
            // A swap may begin with an instant statement. Its time stands beside its first copy.
            let copied = first.shadow_tables().iter().find(|table| !table.is_swap_back());
            let index = copied.map_or(first.index, |table| table.statement);
            let steps: f64 = plan.steps_of(pass).into_iter().map(|step| trips_of_step(step, index, plan)).sum();
            let in_batch = if first.rows().is_some() { TRIPS_PER_TRANSACTION_IN_BATCH } else { 1.0 };
            let trips = std::mem::take(&mut once) + if pass < batch_end { in_batch } else { steps };
            batch_end = batch_end.max(pass + batch);
            let place = plan.statements.partition_point(|it| it.index < index);
            let Some(statement) = plan.statements.get_mut(place) else { continue };
            statement.estimate.total_seconds = statement.estimate.total_seconds.map(|total| total + trips * each);
        }
    }

    /// How many times longer chunks take than the server works on them.
    fn slowdown(self, method: Method, time: ChunkTime) -> f64 {
        let time = if method == Method::ShadowTable { time.for_copy() } else { time };
        let (alone, percent) = (time.work() + time.commit(), self.throttle.unwrap_or(100).max(1));
        let each = match method {
            Method::ShadowTable if percent >= 100 => {
                (alone / time.in_flight()).max(TRIPS_PER_CHUNK.1 * self.round_trip)
            }
            _ => alone + TRIPS_PER_CHUNK.0 * self.round_trip,
        };
        each.div_duration_f64(time.work()).max(1.0) * self.contention * 100.0 / f64::from(percent)
    }
}

/// The round trips of a step, without its chunks. `first` is the first statement of its pass.
fn trips_of_step(step: PassStep<'_>, first: usize, plan: &Plan) -> f64 {
    match step {
        PassStep::Toi(_) | PassStep::Swap | PassStep::CleanUp => TRIPS_PER_TOI_STATEMENT,
        PassStep::Drain | PassStep::Copy(CopyStep::BuildIndexes(..)) => TRIPS_PER_NODE_TURN * plan.nodes.len() as f64,
        PassStep::ChangeRows(it) if it.index == first => TRIPS_PER_TRANSACTION,
        PassStep::Fill | PassStep::Copy(_) => TRIPS_PER_TRANSACTION,
        _ => 0.0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_commits_delay_a_backfill_and_only_a_throttled_copy() {
        let (commit, round_trip) = (Duration::from_millis(90), Duration::ZERO);
        let time = ChunkTime::new(Duration::from_secs(1), round_trip).with_commit(commit);
        let cases = [(Method::Rows, None), (Method::ShadowTable, None), (Method::ShadowTable, Some(50))];
        let times = cases.map(|(method, throttle)| {
            Delays { round_trip, commit, contention: 1.0, throttle, send_window: None }.slowdown(method, time).round()
                as u8
        });
        assert_eq!(times, [4, 1, 6]);
    }
}
