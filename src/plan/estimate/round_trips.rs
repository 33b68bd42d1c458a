//! Adds network round trips to the estimated duration of a run. They stall no client.

use std::time::Duration;

use crate::plan::{Method, Plan, RowWork, batch_lengths};

/// Round trips of a run, counted on 10.11.19 with 60 ms to each node (`tests/bench/overhead`): to begin and end it, for a
/// statement in TOI, for a node's turn in a roll, for a transaction of row changes, and for a chunk.
const RUN: f64 = 10.0;
const TOI: f64 = 8.0;
const TURN: f64 = 60.0;
const TRANSACTION: f64 = 20.0;
const CHUNK: f64 = 8.0;
/// A shadow table's chunk takes two, one for its commit, and one to look at the apply queues.
const COPY_CHUNK: f64 = 4.0;
/// The assumed rows of a chunk, where the nodes are so far away that its round trips matter.
const CHUNK_ROWS: f64 = 2_500.0;
/// The least cost of a round trip: the server's own work on a survey's queries, or on a commit.
const LEAST: Duration = Duration::from_millis(2);

/// Adds the time that the run waits for answers to each statement's total.
pub(crate) fn add_round_trips(plan: &mut Plan, round_trip: Duration) {
    let turns = TURN * plan.nodes.len() as f64;
    let mut once = RUN;
    let mut batch_end = 0;
    for (number, (pass, batch)) in plan.passes.iter().zip(batch_lengths(plan)).enumerate() {
        let follows_in_batch = number < batch_end;
        batch_end = batch_end.max(number + batch);
        let first = plan.statements.iter_mut().find(|statement| pass.statements.first() == Some(&statement.index));
        let Some(statement) = first else { continue };
        let chunks = CHUNK * statement.estimate.rows.unwrap_or(0) as f64 / CHUNK_ROWS;
        let is_whole = |rows: &RowWork| rows.parts.is_none() || statement.estimate.rows <= rows.whole_up_to;
        let (fixed, chunks) = match pass.method {
            Method::Toi if follows_in_batch => (1.0, 0.0),
            Method::Toi => (TOI, 0.0),
            Method::Rsu => (turns, 0.0),
            Method::Rows if statement.rows().is_none_or(is_whole) => (TRANSACTION, 0.0),
            Method::ShadowTable => (TRANSACTION, chunks * COPY_CHUNK / CHUNK),
            Method::Rows | Method::ShadowColumn | Method::PtOsc | Method::Refuse => (TRANSACTION, chunks),
        };
        // The backfill rate was measured with nearby nodes, so it already includes `LEAST` for each round trip of a chunk.
        let waited = (std::mem::take(&mut once) + fixed) * round_trip.max(LEAST).as_secs_f64()
            + chunks * round_trip.saturating_sub(LEAST).as_secs_f64();
        statement.estimate.total_seconds = statement.estimate.total_seconds.map(|total| total + waited);
    }
}
