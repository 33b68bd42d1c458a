//! Adds network round trips to the estimated duration of a run. They stall no client.

use std::time::Duration;

use crate::plan::{CopyStep, PassStep, Plan, PlannedStatement, batch_lengths};

/// Round trips of a run, counted on 10.11.19 with 60 ms to each node (`tests/bench/overhead`): to begin and end it, for a
/// statement in TOI, for a node's turn in a roll, for a transaction of row changes, and for a chunk.
const RUN: f64 = 10.0;
const TOI: f64 = 8.0;
const TURN: f64 = 60.0;
const TRANSACTION: f64 = 14.0;
const CHUNK: f64 = 8.0;
/// A shadow table's chunk takes two, one for its commit, and one to look at the apply queues.
const COPY_CHUNK: f64 = 4.0;
/// The assumed rows of a chunk, where the nodes are so far away that its round trips matter.
const CHUNK_ROWS: f64 = 2_500.0;
/// The least cost of a round trip: the server's own work on a survey's queries, or on a commit.
const LEAST: Duration = Duration::from_millis(2);

/// Adds the time that the run waits for answers to each statement's total.
pub(crate) fn add_round_trips(plan: &mut Plan, round_trip: Duration) {
    let (mut once, mut batch_end) = (RUN, 0);
    for (pass, batch) in batch_lengths(plan).into_iter().enumerate() {
        let Some(&first) = plan.statements_of(pass).first() else { continue };
        let (index, steps) = (first.index, plan.steps_of(pass).into_iter().map(|step| of_step(step, first, plan)));
        let (fixed, each_chunk) = steps.fold((0.0, 0.0), |sum, step| (sum.0 + step.0, sum.1 + step.1));
        let fixed = if pass < batch_end { 1.0 } else { fixed };
        let chunks = each_chunk * first.estimate.rows.unwrap_or(0) as f64 / CHUNK_ROWS;
        batch_end = batch_end.max(pass + batch);
        let Some(statement) = plan.statements.iter_mut().find(|it| it.index == index) else { continue };
        // The backfill rate was measured with nearby nodes, so it already includes `LEAST` for each round trip of a chunk.
        let waited = (std::mem::take(&mut once) + fixed) * round_trip.max(LEAST).as_secs_f64()
            + chunks * round_trip.saturating_sub(LEAST).as_secs_f64();
        statement.estimate.total_seconds = statement.estimate.total_seconds.map(|total| total + waited);
    }
}

/// The round trips of a step: once, and for each chunk. `first` is the first statement of its pass.
fn of_step(step: PassStep<'_>, first: &PlannedStatement, plan: &Plan) -> (f64, f64) {
    let has_chunks = first.rows().is_some_and(|rows| rows.parts.is_some() && first.estimate.rows > rows.whole_up_to);
    match step {
        PassStep::Toi(_) | PassStep::Swap | PassStep::CleanUp => (TOI, 0.0),
        PassStep::Drain | PassStep::Copy(CopyStep::BuildIndexes(..)) => (TURN * plan.nodes.len() as f64, 0.0),
        PassStep::ChangeRows(it) if it.index == first.index => (TRANSACTION, if has_chunks { CHUNK } else { 0.0 }),
        PassStep::Fill if first.shadow_tables().is_empty() => (TRANSACTION, CHUNK),
        PassStep::Copy(CopyStep::Backfill(_)) => (TRANSACTION, COPY_CHUNK),
        PassStep::Copy(_) => (TRANSACTION, 0.0),
        _ => (0.0, 0.0),
    }
}
