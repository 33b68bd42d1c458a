//! A pass of row changes: first what its watches owe, then the backfill.

use tokio::time::Instant;

use crate::cluster::ClusterError;
use crate::engine::apply::backfill::{
    Count, Stage, kill_dropped_statement, run_unit, run_unit_in_batch, stage_of, with_progress,
};
use crate::engine::apply::context::{Context, answer_for_error};
use crate::engine::apply::step::standby_fence::{self, Need};
use crate::engine::apply::watch::{catch_up, write_watch};
use crate::engine::runtime::signals::Stop;
use crate::event::Event;
use crate::plan::MAX_ROWS_PER_TRANSACTION;
use crate::run::Answer;
use crate::text::shell_word;

/// Runs the DML of the current pass, skipping what its progress mark shows as committed.
pub(crate) async fn run(cx: &mut Context<'_>) -> Answer {
    if let Err(failure) = Box::pin(prepare_watches(cx)).await {
        return failure;
    }
    let statements = cx.pass.statements();
    let started = Instant::now();
    let changed = run_unit(cx, &statements).await;
    cx.timings.seconds.rows += started.elapsed().as_secs_f64();
    match changed {
        Ok(count) => {
            let replayed = Box::pin(catch_up::after_rows(cx)).await;
            write_watch::lower(cx.pass, &mut cx.watcher).await;
            if let Err(failure) = replayed {
                return failure;
            }
            if let Err(error) = Box::pin(write_watch::remove_standby(cx, statements.iter().copied())).await {
                return answer_for_error(error);
            }
            report_finished(cx, count, started);
            Answer::Done
        }
        Err(error @ (ClusterError::Server { .. } | ClusterError::Unsupported(_) | ClusterError::Unanswered(_))) => {
            let failure = with_progress(cx, &statements, error.into()).await;
            if let Err(error) = Box::pin(remove_fences(cx)).await {
                tracing::debug!("The triggers of a fence stay after a failed statement: {error}");
            }
            Answer::Failed(failure)
        }
        // It is unknown whether the last transaction committed. The progress mark will show it.
        Err(error) => Answer::Unsure(error.to_string()),
    }
}

/// Runs the DML of the current pass within a batch, and returns how many rows it has changed. `None`: it needs [`run`].
pub(super) async fn run_in_batch(cx: &mut Context<'_>, stop: &Stop) -> Result<Option<u64>, Answer> {
    let (statements, started) = (cx.pass.statements(), Instant::now());
    if cx.nodes.renew_lease().await.is_err() {
        return Ok(None);
    }
    let changed = tokio::select! {
        biased;
        changed = Box::pin(run_unit_in_batch(cx, &statements)) => changed,
        // A statement may wait long for a client's row. Its progress mark will show whether it has committed.
        () = stop.wait_for_request() => return Err(Answer::Unsure("The batch was interrupted.".to_owned())),
    };
    cx.timings.seconds.rows += started.elapsed().as_secs_f64();
    match changed {
        Ok(count) => Ok(count.inspect(|count| report_finished(cx, *count, started)).map(|count| count.changed)),
        Err(error @ (ClusterError::Server { .. } | ClusterError::Unsupported(_) | ClusterError::Unanswered(_))) => {
            Err(Answer::Failed(with_progress(cx, &statements, error.into()).await))
        }
        Err(error) => Err(Answer::Unsure(error.to_string())),
    }
}

fn report_finished(cx: &mut Context<'_>, Count { changed: rows, chunks, .. }: Count, started: Instant) {
    let Some(&last) = cx.pass.statements().last() else { return };
    cx.report(Event::RowsFinished { statement: last.index, rows, seconds: started.elapsed().as_secs_f64(), chunks });
    if let Some(deletion) = last.deletes.as_ref().filter(|_| rows > MAX_ROWS_PER_TRANSACTION) {
        cx.hint(format!(
            "The file of {0} keeps its size. To give the space back: schema apply -e {1}",
            deletion.table,
            shell_word(&format!("OPTIMIZE TABLE {}", deletion.table.quoted()))
        ));
    }
}

/// After a signal, while a fence is up: removes the triggers that the stopped run can do without.
pub(crate) async fn withdraw_fences(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    // The chunk that the signal has dropped would hold the triggers' table.
    kill_dropped_statement(cx).await;
    match stage_of(cx, cx.pass.first_index()).await? {
        Stage::NotBegun => remove_fences(cx).await,
        Stage::HalfWay => {
            let standby =
                Vec::from_iter(cx.pass.statements().into_iter().flat_map(|it| standby_fence::of(cx, it, Need::Chunks)));
            catch_up::withdraw_fences(cx, &standby).await
        }
        Stage::Done => Ok(()),
    }
}

/// After a failure. Once rows have changed, the triggers stay and record what clients write until `resume`.
async fn remove_fences(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    if stage_of(cx, cx.pass.first_index()).await? == Stage::NotBegun {
        write_watch::remove_standby(cx, cx.pass.statements()).await?;
        write_watch::take_back(cx).await?;
    }
    Ok(())
}

/// Deals with the recorded writes of clients first: this statement may destroy rows that an earlier one has not seen.
async fn prepare_watches(cx: &mut Context<'_>) -> Result<(), Answer> {
    let statements = cx.pass.statements();
    // Only a statement that is alone in its pass can get chunks behind a fence.
    let standby = if let [alone] = statements[..] { standby_fence::of(cx, alone, Need::Chunks) } else { Vec::new() };
    let stage = match write_watch::tables(cx.pass).next().is_some() || !standby.is_empty() {
        true => stage_of(cx, cx.pass.first_index()).await.map_err(answer_for_error)?,
        false => Stage::NotBegun,
    };
    match stage {
        // What an earlier process has recorded came before the statement.
        Stage::NotBegun => {
            write_watch::remove_standby(cx, statements.iter().copied()).await.map_err(answer_for_error)?
        }
        Stage::HalfWay => catch_up::refuse_lost_fences(cx, &standby).await?,
        Stage::Done => {}
    }
    write_watch::begin(cx, stage != Stage::NotBegun).await?;
    match stage {
        Stage::NotBegun if write_watch::are_any_due(cx.pass) => catch_up::catch_up(cx, true).await,
        Stage::HalfWay => {
            if let [alone] = statements[..] {
                standby_fence::raise(cx, alone, Need::Chunks).await.map_err(answer_for_error)?;
            }
            catch_up::before_rest_of_rows(cx, &standby).await
        }
        Stage::NotBegun | Stage::Done => Ok(()),
    }
}
