//! A pass of row changes: first what its watches owe, then the backfill.

use tokio::time::Instant;

use crate::cluster::ClusterError;
use crate::engine::apply::backfill::{Count, run_unit, with_progress};
use crate::engine::apply::context::Context;
use crate::engine::apply::watch::write_watch;
use crate::event::Event;
use crate::run::Answer;

/// Runs the DML of the current pass, skipping what its progress mark shows as committed.
pub(crate) async fn run(cx: &mut Context<'_>) -> Answer {
    if let Err(failure) = write_watch::begin(cx).await {
        return failure;
    }
    // Handle the recorded client writes first: this statement may destroy rows that an earlier one has not seen.
    if write_watch::ends_here(cx.pass)
        && let Err(failure) = write_watch::catch_up(cx, true).await
    {
        return failure;
    }
    let statements = cx.pass.statements();
    let started = Instant::now();
    let changed = run_unit(cx, &statements).await;
    cx.timings.seconds.rows += started.elapsed().as_secs_f64();
    match changed {
        Ok(count) => {
            write_watch::lower(cx.pass, &mut cx.watcher).await;
            let statement = statements.last().map_or(0, |statement| statement.index);
            let (Count { changed: rows, chunks, .. }, seconds) = (count, started.elapsed().as_secs_f64());
            cx.report(Event::RowsFinished { statement, rows, seconds, chunks });
            Answer::Done
        }
        Err(error @ (ClusterError::Server { .. } | ClusterError::Unsupported(_))) => {
            Answer::Failed(with_progress(cx, &statements, error.into()).await)
        }
        // It is unknown whether the last transaction committed. The progress mark will show it.
        Err(error) => Answer::Unsure(error.to_string()),
    }
}
