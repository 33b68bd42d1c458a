//! A run from its first event to its last: the state machine, the clean-up, the comparison of rows, and the summary.

pub(crate) mod applied_files;
pub(crate) mod balancers;
pub(crate) mod drive;
pub(crate) mod executor;
mod fence_limit;
pub(crate) mod survey;

use futures_util::future::LocalBoxFuture;
use serde_json::{Value, json};

use super::context::Context;
use super::context::tool_request::ToolRequest;
use super::method::rows;
use super::sender::binlog;
use super::step::{members, stall_limit};
use super::watch::write_watch;
use super::{backfill, earlier, session, trigger_cache, verify};
use crate::consent::advice;
use crate::engine::Signals;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::mode::Mode;
use crate::engine::runtime::drain;
use crate::engine::runtime::hang::last_look;
use crate::engine::runtime::past_runs::{PROGRAM_DIGESTS_KEY, program_digests};
use crate::event::{Aborts, Event};
use crate::migration::FileSummary;
use crate::ordering::AWAITING_DROP_PREFIX;
use crate::plan::{Method, Plan};
use crate::run::{Ending, FaultKind, Goal, Machine, Outcome, RunPlan, Standing, State, WayOn};
use crate::text::seconds;
use executor::Executor;

/// Drives a run to its end and journals the outcome. `left` lists the remaining statements of a run that was taken over.
pub(super) fn run_and_verify<'a>(
    mut executor: Executor<'a>,
    mut state: State,
    command: &'static str,
    left: Vec<String>,
    signals: &'a mut Signals,
) -> LocalBoxFuture<'a, Ending> {
    Box::pin(async move {
        executor.is_resumed = command != "apply";
        if executor.is_resumed {
            executor.cx.nodes.procedure_cache.take_over();
        }
        announce(&mut executor, command, left).await;
        Box::pin(executor.cx.nodes.begin_replication_watch()).await;
        executor.cx.set_mode(Mode::CLEAN_UP);
        if executor.cx.plan.adds_triggers() {
            Box::pin(executor.cx.nodes.begin_streaming_watch(executor.is_resumed)).await;
        }
        if state.goal == Goal::Forward {
            executor.cx.set_mode(Mode::before_first_action(&state));
            if let Err(error) = Box::pin(earlier::triggers::replace_on_kept_tables(&mut executor.cx)).await {
                state.stop_for(error.into());
            }
        }
        let mut machine = Machine::new(RunPlan::of(executor.cx.plan), state);
        let (mut ending, stopped_at) = drive::drive(&mut executor, &mut machine, signals).await;
        clean_up(&mut executor, machine.state(), &mut ending).await;
        Box::pin(leave_servers_as_found(&mut executor.cx, machine.state().goal, &mut ending)).await;
        let rows_compared = verify::rows::at_the_end(&mut executor.cx, machine.state(), &mut ending, signals).await;
        if executor.turns.out.is_empty() {
            ending.left.extend(drain::compare_balancers(&executor.cx.run).await);
        }
        Box::pin(conclude(executor, &machine, Facts { command, stopped_at, rows_compared }, ending)).await
    })
}

async fn announce(executor: &mut Executor<'_>, command: &'static str, left: Vec<String>) {
    let plan = executor.cx.plan;
    let (statements, passes, nodes) = (plan.statements.len(), plan.passes.len(), plan.nodes.clone());
    executor.cx.report(Event::RunStarted { command, title: plan.title(), statements, passes, nodes, target: None });
    if let Some(text) = FileSummary::describe_left_out(&plan.read_as) {
        executor.cx.hint(text);
    }
    // Print the remaining statements, because a user who was not prompted has not seen them.
    for statement in left {
        executor.cx.hint(format!("left to do: {statement}"));
    }
    for name in std::mem::take(&mut executor.returned_nodes) {
        members::admit_joined(&executor.cx.nodes, &executor.cx.run.reporter, &name).await;
    }
}

/// Removes what the run has made for itself. What it cannot remove goes into `ending`.
async fn clean_up(executor: &mut Executor<'_>, state: &State, ending: &mut Ending) {
    let cx = &mut executor.cx;
    cx.timings.seconds.total = cx.run.reporter.elapsed();
    let refused = state.fault.as_ref().is_some_and(|fault| fault.kind == FaultKind::Failed);
    let ToolRequest { takes_errors, is_half_way, .. } = cx.request;
    if takes_errors && refused && !is_half_way && !ending.keeps_copy && ending.outcome == Outcome::Resumable {
        ending.outcome = Outcome::Undone;
        ending.left = vec!["A part of its rows may have changed.".to_owned()];
    }
    cx.set_mode(Mode::CLEAN_UP);
    cx.nodes.sender.end_series().await;
    if cx.pass.method() == Some(Method::Rows) && ending.outcome != Outcome::Done {
        Box::pin(leave_row_change(cx, state, ending)).await;
    }
    wind_up(cx, ending, state.goal, executor.gone_are_out).await;
    ending.outgrown = cx.outgrown && ending.outcome == Outcome::Refused;
    if ending.outcome.is_final()
        && state.touched
        && let Err(error) = binlog::align_gtid_positions(cx).await
    {
        ending.left.push(format!("The GTID positions of the nodes may differ until the next roll: {error}"));
    }
}

/// Says which rows an unfinished row change has changed. After a signal, its fences take their triggers along.
async fn leave_row_change(cx: &mut Context<'_>, state: &State, ending: &mut Ending) {
    let fault = state.fault.as_ref().map(|fault| fault.kind);
    if fault == Some(FaultKind::Interrupted)
        && cx.watcher.fence.is_up()
        && let Err(error) = rows::withdraw_fences(cx).await
    {
        tracing::info!("The triggers of a fence stay: {error}");
    }
    if fault != Some(FaultKind::LeaseLost) {
        ending.left.extend(backfill::describe_progress(cx).await);
    }
}

/// Switches on again what the run has switched off. It is not done while replication into the cluster stands.
async fn leave_servers_as_found(cx: &mut Context<'_>, goal: Goal, ending: &mut Ending) {
    ending.left.extend(cx.nodes.restore_servers().await);
    let dead = cx.nodes.describe_dead_replication().await;
    if ending.outcome == Outcome::Done
        && goal != Goal::Back
        && !dead.is_empty()
        && !Box::pin(cx.nodes.has_replication_moved()).await
    {
        ending.outcome = Outcome::Resumable;
        ending.text = format!(
            "All statements have run. {} Once it runs again, `schema resume` ends the run. If it is to stay stopped, \
             `schema abort` ends the run, and keeps the schema.",
            dead.join(" ")
        );
    } else {
        ending.left.extend(dead);
    }
}

/// Says how to answer the question at which a run has stopped.
fn add_advice(ending: &mut Ending, plan: &Plan, is_resumed: bool) {
    let Some(question) = &ending.question else { return };
    ending.text += &match (ending.outcome.is_final(), plan.sent.is_some()) {
        (false, _) => advice::for_resume(question),
        (true, false) => format!(" {}", advice::sentences(std::slice::from_ref(question)).join(" ")),
        (true, true) if is_resumed => "\n  Start the migration tool again. `schema migrate` then asks.".to_owned(),
        // `migrate` asks by itself.
        (true, true) => return,
    };
}

/// What a run's summary says beside its ending.
struct Facts {
    command: &'static str,
    /// The node at which the first fault occurred.
    stopped_at: Option<String>,
    rows_compared: Vec<String>,
}

/// Writes the summary into the journal, gives the lease back, and reports the end.
async fn conclude(executor: Executor<'_>, machine: &Machine, facts: Facts, mut ending: Ending) -> Ending {
    let Executor { mut cx, turns, is_resumed, .. } = executor;
    let (plan, Facts { command, stopped_at, rows_compared }) = (cx.plan, facts);
    cx.timings.seconds.total += cx.timings.seconds.verify_rows;
    let programs = Box::pin(final_program_digests(&mut cx.nodes, cx.plan)).await;
    let aborted = add_final_node_status(&mut cx, &mut ending).await;
    if let Some(stall) = cx.run.reporter.recorder.take_stall() {
        add_sentence(&mut ending, &stall);
    }
    add_advice(&mut ending, plan, is_resumed);
    let standing = (!ending.outcome.is_final())
        .then(|| Standing::of(machine.plan(), machine.state()).with_copied(cx.copy.percent));
    let mut summary = json!({
        "standing": standing,
        "command": command,
        "outcome": ending.outcome,
        "text": ending.text,
        "node": stopped_at,
        "left": ending.left,
        "lacks_node": ending.lacks_node,
        "seconds": cx.timings.seconds,
        "measured": cx.timings.measured,
        "rows_compared": rows_compared,
    });
    cx.request.stall_and_fences.set((cx.nodes.sender.longest_stall.0, cx.watcher.fence.time_up()));
    let stall_overrun = stall_limit::overrun(&cx.nodes, cx.plan);
    if let Some(text) = &stall_overrun {
        summary["stall_overrun"] = json!(text);
    }
    let fenced = cx.watcher.fence.time_up().as_secs_f64();
    if fenced > 0.0 {
        summary["fenced_seconds"] = json!(fenced);
    }
    // Of the pass at which a run was resumed, this process has seen only a part.
    let passes = cx.timings.pass_seconds.iter().skip(usize::from(is_resumed));
    let copies =
        Vec::from_iter(passes.filter(|(pass, _)| **pass < machine.state().pass && plan.passes[**pass].method.swaps()));
    if !copies.is_empty() {
        summary["copy_seconds"] = json!(copies);
    }
    if let Some(programs) = programs {
        summary[PROGRAM_DIGESTS_KEY] = programs;
    }
    let body = drive::journal_entry(machine.state(), &turns.out, &cx);
    Box::pin(applied_files::prepare_records(&mut cx, machine.state(), ending.outcome)).await;
    if let Err(error) = cx.run.writer.finish_with(Some(body), ending.outcome.into(), &summary).await {
        // The lease times out by itself; the run stays open, and `resume` finds that nothing is left to do.
        ending.left.push(format!("The end of the run is not in the journal. {error}"));
    }
    if let Some(standing) = standing.filter(|_| ending.way_on != WayOn::Look) {
        cx.report(Event::Standing(standing));
    }
    let finished = Event::RunFinished {
        outcome: ending.outcome,
        exit_code: ending.outcome.code().number(),
        text: ending.text.clone(),
        left: ending.left.clone(),
        seconds: cx.timings.seconds.clone(),
        rows_compared,
        aborted,
        stall_overrun,
        statements: if ending.outcome == Outcome::Done { Vec::new() } else { ending.statements.clone() },
    };
    cx.report(finished);
    cx.close_sessions().await;
    ending
}

/// What `revert` needs to see that somebody has changed one of the run's stored programs since.
async fn final_program_digests(nodes: &mut Nodes, plan: &Plan) -> Option<Value> {
    if plan.statements.iter().all(|it| it.old_texts.is_none()) {
        return None;
    }
    let digests = program_digests(nodes.writer_observer().await.ok()?, plan).await.ok()?;
    Some(json!(digests))
}

/// Adds to the run's last words which nodes are out of service, and returns what the nodes have aborted. A refusal has
/// named its reason already.
async fn add_final_node_status(cx: &mut Context<'_>, ending: &mut Ending) -> Option<Aborts> {
    if matches!(ending.outcome, Outcome::Refused | Outcome::Unobservable) {
        return None;
    }
    // Where sessions are kept, the look then needs no login.
    cx.nodes.close_observers().await;
    let recorder = &cx.run.reporter.recorder;
    let look = last_look(&cx.nodes.connector, &cx.nodes.all, recorder).await;
    if let Some(problems) = look.problems {
        recorder.note_node_out_of_service();
        ending.lacks_node = true;
        add_sentence(ending, &problems);
    }
    cx.aborts.aborts_until(&look.counters)
}

/// Runs the migration's trailing SETs and queries, then cleans up watch triggers and its session. On failure the run stays open.
async fn wind_up(cx: &mut Context<'_>, ending: &mut Ending, goal: Goal, gone_are_out: bool) {
    if ending.outcome == Outcome::Done
        && goal != Goal::Back
        && let Err(error) = session::run_trailing_steps(cx).await
    {
        ending.outcome = Outcome::Resumable;
        ending.text = format!("The migration has not come to its end: {error}");
        ending.left.push("The statements before it stay. `schema abort` ends the run.".to_owned());
    }
    if ending.outcome.is_final()
        && let Err(error) = cx.sender().drop_discarded().await
    {
        ending.outcome = Outcome::Resumable;
        ending
            .left
            .push(format!("A table named `{AWAITING_DROP_PREFIX}...` may be left. `schema resume` drops it. {error}"));
    }
    let fenced = cx.watcher.fence.time_up();
    if !fenced.is_zero() {
        add_sentence(ending, &format!("Fences rejected writes for {} in all.", seconds(fenced.as_secs_f64())));
    }
    if let Err(error) = write_watch::end(cx, ending.outcome.is_final()).await {
        ending.outcome = Outcome::Resumable;
        ending.left.push(format!("Triggers named `galera_schema_guard_w...` could not be removed: {error}"));
    } else if !ending.outcome.is_final() {
        ending.left.extend(write_watch::describe_leftover_triggers(cx));
    }
    if ending.outcome.is_final()
        && let Err(error) = cx.nodes.end_step().await
    {
        ending.outcome = Outcome::Resumable;
        ending.left.push(format!("A node that has missed the run's last step could still join by IST. {error}"));
    }
    if cx.nodes.has_barred && !gone_are_out {
        members::keep_gone_out(cx).await;
    }
    session::close(cx, ending.outcome.is_final()).await;
    Box::pin(trigger_cache::at_end(cx)).await;
    if let Some(closed_clients) = cx.nodes.open_streaming_gate().await {
        add_sentence(ending, &closed_clients);
    }
}

fn add_sentence(ending: &mut Ending, sentence: &str) {
    ending.text = format!("{} {sentence}", ending.text).trim_start().to_owned();
}
