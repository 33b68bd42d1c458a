//! The main loop of a run: executes the state machine's effects, and feeds results and signals back to it.

use std::collections::BTreeMap;
use std::time::SystemTime;

use serde_json::{Value, json};
use tokio::time::Instant;
use tracing::{Instrument, Span, info_span};

use super::executor::Executor;
use super::fence_limit::FenceLimit;
use crate::balancer::FleetSaved;
use crate::engine::apply::context::{Context, answer_for_error};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::gtid::Reserved;
use crate::engine::apply::sender::binlog;
use crate::engine::apply::step::turn;
use crate::engine::runtime::journal_writer::JournalError;
use crate::engine::runtime::signals::Hangup;
use crate::engine::runtime::signals::{Signals, Stop};
use crate::event::Event;
use crate::plan::{Method, Plan};
use crate::run::{
    Action, Answer, Command, Effect, Ending, Fault, FaultKind, FollowUp, Goal, Input, Intent, Machine, OnSignal,
    Outcome, State, WayOn,
};

/// Runs the state machine to its end. Returns the ending, and the node at which the first fault occurred.
pub(crate) async fn drive(
    executor: &mut Executor<'_>,
    machine: &mut Machine,
    signals: &mut Signals,
) -> (Ending, Option<String>) {
    let run = info_span!("run", id = %executor.cx.run.reporter.run_id());
    let (mut stopped_at, mut fence_limit) = (None, FenceLimit::of(&executor.cx));
    let mut effects = machine.step(Input::Start);
    loop {
        let command = match effects.pop() {
            Some(Effect::End(ending)) => return (ending, stopped_at),
            Some(Effect::Do(command)) => command,
            // No action is running that could be cancelled, and without an effect there is nothing to wait for.
            Some(Effect::Cancel(_)) | None => {
                let text = "The run stopped without saying why.".to_owned();
                return (
                    Ending {
                        outcome: Outcome::Unknown,
                        text,
                        error: None,
                        left: Vec::new(),
                        outgrown: false,
                        lacks_node: false,
                        keeps_copy: false,
                        way_on: WayOn::Resume,
                        question: None,
                        statements: Vec::new(),
                    },
                    stopped_at,
                );
            }
        };
        let (well, node) = (machine.state().fault.is_none(), node_to_blame(machine.state(), &command.action));
        let span = span_of(&executor.cx.nodes, executor.cx.plan, run.clone(), machine.state().pass, &command.action);
        let worked = |cx: &Context<'_>| cx.run.reporter.elapsed() - cx.timings.seconds.paused;
        let (pass, before) = (machine.state().pass, worked(&executor.cx));
        fence_limit.follow(&command.action, pass);
        effects = run_action(executor, machine, (signals, &mut fence_limit), command).instrument(span).await;
        if fence_limit.is_reached {
            executor.cx.watcher.fence.close().await;
        }
        *executor.cx.timings.pass_seconds.entry(pass).or_default() += worked(&executor.cx) - before;
        if well && machine.state().fault.is_some() {
            stopped_at = node.map(|node| executor.cx.nodes.name(node));
        }
    }
}

/// What the log says before each line of an action: the run, the statements of its pass, and its node.
fn span_of(nodes: &Nodes, plan: &Plan, run: Span, pass: usize, action: &Action) -> Span {
    let statement = match plan.passes.get(pass).map(|pass| pass.statements.as_slice()) {
        Some([index]) => info_span!(parent: &run, "statement", index),
        Some([first, .., last]) => info_span!(parent: &run, "statement", first, last),
        _ => run,
    };
    match action.node() {
        Some(node) => info_span!(parent: &statement, "node", name = %nodes.name(node)),
        None => statement,
    }
}

/// The node to blame if this action fails: the action's own node, or else the one that is out of rotation.
fn node_to_blame(state: &State, action: &Action) -> Option<usize> {
    action.node().or_else(|| state.nodes.iter().position(|node| !node.in_service()))
}

/// Waits for a reason to stop the run at once: a signal, or a fence that has stood for too long. After a hangup it stops at its next
/// checkpoint instead.
async fn next_interrupt(signals: &mut Signals, fence_limit: &mut FenceLimit<'_>, hangup: &Hangup) -> String {
    loop {
        tokio::select! {
            biased;
            () = signals.next() => match signals.is_hangup() {
                true => hangup.note(signals.cause()),
                false => return signals.cause(),
            },
            cause = fence_limit.until_reached() => return cause,
        }
    }
}

/// Journals an action and executes it, while listening for interrupts and for the loss of the lease.
async fn run_action(
    executor: &mut Executor<'_>,
    machine: &mut Machine,
    (signals, fence_limit): (&mut Signals, &mut FenceLimit<'_>),
    command: Command,
) -> Vec<Effect> {
    let Command { id, action } = command;
    let rules = action.rules();
    if action.changes() {
        tracing::info!("Step: {}", action.name());
        match journal(executor, machine.state(), &action).await {
            Ok(()) => {}
            Err(Input::Answer(_, answer)) => return machine.step(Input::Answer(id, answer)),
            Err(other) => return machine.step(other),
        }
    }
    let state = machine.state().clone();
    // If the run pauses at this checkpoint, it journals its exact state. Between chunks the action's intent entry suffices.
    executor.cx.pacer.entry =
        matches!(action, Action::Checkpoint(_)).then(|| journal_entry(&state, &executor.turns.out, &executor.cx));
    let (hangup, halt) = (executor.cx.pacer.hangup.clone(), executor.cx.halt.clone());
    let lost = executor.cx.run.writer.lost();
    let connector = executor.cx.run.connector.clone();
    let killer = executor.rsu.running();
    let stop = Stop::on_request();
    let mut abandoned = false;
    let answer = {
        let work = executor.execute(&state, &action, &stop);
        tokio::pin!(work, lost);
        loop {
            tokio::select! {
                biased;
                answer = &mut work => break answer,
                text = &mut lost => return machine.step(Input::LeaseLost(text)),
                cause = halt.wait_for_request() => {
                    // A halt comes from a checkpoint, so no statement is running that would have to be killed.
                    machine.step(Input::Interrupt(cause));
                    break Answer::Cancelled;
                }
                cause = next_interrupt(signals, fence_limit, &hangup) => {
                    let asked = machine.step(Input::Interrupt(cause));
                    if let [Effect::End(_)] = asked[..] {
                        return asked;
                    }
                    match (rules.on_signal, &killer) {
                        (OnSignal::Asked | OnSignal::Withheld, _) => stop.ask(),
                        (OnSignal::Finishes, _) => {}
                        // The machine cancels nothing while an earlier signal is being obeyed.
                        _ if asked.is_empty() => {}
                        (OnSignal::Killed, Some((node, thread))) => {
                            stop.ask();
                            if let Err(error) = connector.kill_query(node, *thread).await {
                                tracing::warn!("The statement could not be stopped: {error}");
                            }
                        }
                        (OnSignal::Recalled, _) => {
                            abandoned = true;
                            stop.ask();
                        }
                        (OnSignal::Dropped, _) | (OnSignal::Killed, None) => {
                            abandoned = true;
                            break Answer::Cancelled;
                        }
                    }
                }
            }
        }
    };
    if abandoned {
        executor.cx.hint("Stopping. The current step is brought to a safe state first.");
    }
    let pass = machine.state().pass;
    let effects = machine.step(Input::Answer(id, answer));
    report_if_verified(&mut executor.cx, machine.state(), &action, pass);
    if rules.after.contains(&FollowUp::RecordAnswer) {
        let body = journal_entry(machine.state(), &executor.turns.out, &executor.cx);
        executor.cx.run.writer.write_behind("toi_answered", body).await;
    }
    effects
}

/// Reports a `Verified` event if `action` confirmed the planned schema. `before` is the value of `state.pass` before it ran.
fn report_if_verified(cx: &mut Context<'_>, state: &State, action: &Action, before: usize) {
    if state.pass > before {
        // The pass has advanced, so the survey found all its statements applied on every node.
        let nodes = cx.nodes.names();
        let passes = cx.plan.passes[before..state.pass].iter().filter(|pass| pass.method != Method::Rows);
        let statements = passes.map(|pass| pass.statements.len()).sum();
        if statements > 0 {
            cx.report(Event::Verified { nodes, statements });
        }
    } else if let Action::Compare { node } = action
        && state.nodes[*node].compared
    {
        cx.report(Event::Verified { nodes: vec![cx.nodes.name(*node)], statements: state.nodes[*node].done });
    }
}

/// Collects what the journal must hold before an action runs: the balancer state to restore, and the reserved GTIDs.
async fn prepare(executor: &mut Executor<'_>, state: &State, action: &Action) -> Result<(), Answer> {
    let Executor { cx, turns, .. } = executor;
    let is_of_trigger =
        || cx.plan.statements_of(state.pass).iter().any(|statement| statement.effect.kind.is_of_trigger());
    match *action {
        Action::Drain { node } => {
            // A rollback must end, and takes only nodes whose drain was allowed before.
            if state.goal == Goal::Forward {
                turn::ask_about_sessions(cx, node).await.map_err(Answer::Failed)?;
            }
            turns.save_balancer_state(cx, node).await.map_err(Answer::Failed)
        }
        Action::HandBack { node } => turns.save_standby_state(cx, node).await.map_err(Answer::Failed),
        Action::Begin { direction, .. } => binlog::reserve(cx, state.pass, direction).await.map_err(answer_for_error),
        Action::Toi { direction } if is_of_trigger() => {
            binlog::reserve(cx, state.pass, direction).await.map_err(answer_for_error)
        }
        _ => Ok(()),
    }
}

/// Writes an action's intent to the journal. On failure, returns the input to give the state machine instead of acting.
async fn journal(executor: &mut Executor<'_>, state: &State, action: &Action) -> Result<(), Input> {
    prepare(executor, state, action).await.map_err(|answer| Input::Answer(0, answer))?;
    let (started, clock) = (Instant::now(), SystemTime::now());
    let body = journal_entry(state, &executor.turns.out, &executor.cx);
    let written = executor.cx.run.writer.write(action.name(), &body).await;
    executor.cx.timings.seconds.journal += started.elapsed().as_secs_f64();
    match written {
        Ok(()) => {
            // Each entry is a heartbeat too.
            executor.cx.nodes.renewed.set(Some(clock));
            Ok(())
        }
        Err(JournalError::Lost(text)) => Err(Input::LeaseLost(text)),
        Err(error @ JournalError::Unwritable(_)) if action.rules().intent == Intent::Attempted => {
            executor.cx.hint(error.to_string());
            Ok(())
        }
        Err(error @ JournalError::Unwritable(_)) => {
            Err(Input::Answer(0, Answer::Failed(Fault::new(FaultKind::Failed, error.to_string()))))
        }
    }
}

/// The key under which a journal entry has the balancers from before the run's first drain.
pub(crate) const BALANCERS_AT_START_KEY: &str = "balancers_at_start";

/// The body of a journal entry of a run in progress.
pub(crate) fn journal_entry(state: &State, rotation: &BTreeMap<String, FleetSaved>, cx: &Context<'_>) -> Value {
    let mut body = journal_entry_body(state, rotation, cx.gtids);
    cx.nodes.store_watches(&mut body);
    if let Some(first) = &cx.run.balancers_at_start {
        body[BALANCERS_AT_START_KEY] = json!(first);
    }
    body
}

/// The body of a journal entry: everything that another process needs to resume the run.
pub(crate) fn journal_entry_body(
    state: &State,
    rotation: &BTreeMap<String, FleetSaved>,
    gtids: Option<Reserved>,
) -> Value {
    json!({ "state": state.record(), "rotation": rotation, "gtids": gtids })
}
