//! The loop between the machine and the world: effects become work, answers and signals become inputs.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tokio::time::Instant;

use super::context::{Context, answer};
use super::executor::Executor;
use super::step::binlog;
use super::step::gtid::Reserved;
use crate::balancer::FleetSaved;
use crate::engine::runtime::journal_writer::JournalError;
use crate::engine::runtime::signals::{Signals, Stop};
use crate::event::Event;
use crate::plan::Method;
use crate::run::{Action, Answer, Command, Effect, Ending, Fault, FaultKind, Input, Machine, Outcome, State};

/// Runs a machine to its end. Also says at which node the first thing went wrong.
pub(crate) async fn drive(
    executor: &mut Executor<'_>,
    machine: &mut Machine,
    signals: &mut Signals,
) -> (Ending, Option<String>) {
    let mut stopped_at = None;
    let mut effects = machine.step(Input::Start);
    loop {
        let command = match effects.pop() {
            Some(Effect::End(ending)) => return (ending, stopped_at),
            Some(Effect::Do(command)) => command,
            // Nothing runs that could be cancelled; and without an effect there is nothing to wait for.
            Some(Effect::Cancel(_)) | None => {
                let text = "The run stopped without saying why.".to_owned();
                return (Ending { outcome: Outcome::Unknown, text, error: None, left: Vec::new() }, stopped_at);
            }
        };
        let (well, node) = (machine.state().fault.is_none(), at(machine.state(), &command.action));
        effects = carry_out(executor, machine, signals, command).await;
        if well && machine.state().fault.is_some() {
            stopped_at = node.map(|node| executor.cx.name(node));
        }
    }
}

/// The node that an action is about, or else the one that is out of rotation meanwhile.
fn at(state: &State, action: &Action) -> Option<usize> {
    action.node().or_else(|| state.nodes.iter().position(|node| !node.in_service()))
}

/// Journals, acts, and listens meanwhile for signals and for the loss of the lease.
async fn carry_out(
    executor: &mut Executor<'_>,
    machine: &mut Machine,
    signals: &mut Signals,
    command: Command,
) -> Vec<Effect> {
    let Command { id, action } = command;
    if action.changes() {
        match journal(executor, machine.state(), &action).await {
            Ok(()) => {}
            Err(Input::Answer(_, answer)) => return machine.step(Input::Answer(id, answer)),
            Err(other) => return machine.step(other),
        }
    }
    let state = machine.state().clone();
    // If the run waits, the journal says exactly where it stands. Between chunks it has the intent of their action.
    executor.cx.pacer.entry =
        matches!(action, Action::Checkpoint(_)).then(|| body(&state, &executor.turns.out, executor.cx.gtids));
    let (hangup, halt) = (executor.cx.pacer.hangup.clone(), executor.cx.halt.clone());
    let lost = executor.cx.run.writer.lost();
    let connector = executor.cx.run.connector.clone();
    let killer = executor.rsu.running();
    let stop = Stop::default();
    let mut abandoned = false;
    let answer = {
        let work = executor.act(&state, &action, &stop);
        tokio::pin!(work, lost);
        loop {
            tokio::select! {
                biased;
                answer = &mut work => break answer,
                text = &mut lost => return machine.step(Input::LeaseLost(text)),
                cause = halt.asked() => {
                    // It comes from a checkpoint, so nothing runs that would have to be ended.
                    machine.step(Input::Interrupt(cause));
                    break Answer::Cancelled;
                }
                () = signals.next() => {
                    if signals.is_hangup() {
                        hangup.note(signals.cause());
                        continue;
                    }
                    let asked = machine.step(Input::Interrupt(signals.cause()));
                    if let [Effect::End(_)] = asked[..] {
                        return asked;
                    }
                    if asked.is_empty() {
                        if let Action::Begin { .. } = action {
                            // It may wait for clients who came while a balancer had lost the drain.
                            stop.ask();
                        }
                        continue;
                    }
                    match (&action, &killer) {
                        (Action::Release { .. }, Some((node, thread))) => {
                            stop.ask();
                            if let Err(error) = connector.kill_query(node, *thread).await {
                                tracing::warn!("The statement could not be stopped: {error}");
                            }
                        }
                        (Action::Drain { .. }, _) => {
                            abandoned = true;
                            stop.ask();
                        }
                        _ => {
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
    verified(&mut executor.cx, machine.state(), &action, pass);
    if let Action::Toi { .. } = action {
        // What the server said of a statement that no schema shows is known from here only.
        let body = body(machine.state(), &executor.turns.out, executor.cx.gtids);
        executor.cx.run.writer.write_behind("toi_answered", body).await;
    }
    effects
}

/// Reports that schemas were compared and found to be as planned. `before` is the pass of before the last answer.
fn verified(cx: &mut Context<'_>, state: &State, action: &Action, before: usize) {
    if state.pass > before {
        // The survey after a pass saw every node hold every statement of it.
        let nodes = cx.plan.nodes.clone();
        let Some(pass) = cx.plan.passes.get(before).filter(|pass| pass.method != Method::Rows) else { return };
        let statements = pass.statements.len();
        cx.report(Event::Verified { nodes, statements });
    } else if let Action::Compare { node } = action
        && state.nodes[*node].compared
    {
        cx.report(Event::Verified { nodes: vec![cx.name(*node)], statements: state.nodes[*node].done });
    }
}

/// Finds out what must be in the journal before an action: what to put back, and which GTIDs it uses.
async fn prepare(executor: &mut Executor<'_>, state: &State, action: &Action) -> Result<(), Answer> {
    let Executor { cx, turns, .. } = executor;
    let is_of_trigger =
        || cx.plan.statements_of(state.pass).iter().any(|statement| statement.effect.kind.is_of_trigger());
    match *action {
        Action::Drain { node } => turns.remember(cx, node).await.map_err(Answer::Failed),
        Action::HandBack { node } => turns.remember_stand_in(cx, node).await.map_err(Answer::Failed),
        Action::Begin { direction, .. } => binlog::reserve(cx, state.pass, direction).await.map_err(answer),
        Action::Toi { direction } if is_of_trigger() => {
            binlog::reserve(cx, state.pass, direction).await.map_err(answer)
        }
        _ => Ok(()),
    }
}

/// Writes the intent. The input that is to be given instead of an answer when that fails.
async fn journal(executor: &mut Executor<'_>, state: &State, action: &Action) -> Result<(), Input> {
    prepare(executor, state, action).await.map_err(|answer| Input::Answer(0, answer))?;
    let started = Instant::now();
    let body = body(state, &executor.turns.out, executor.cx.gtids);
    let written = executor.cx.run.writer.write(action.name(), &body).await;
    executor.cx.seconds.journal += started.elapsed().as_secs_f64();
    match written {
        Ok(()) => Ok(()),
        Err(JournalError::Lost(text)) => Err(Input::LeaseLost(text)),
        // Without the intent in the journal the action must not happen. What is under way is still finished:
        // a node that is out of rotation is a worse state than one whose return was not written down.
        Err(error @ JournalError::Unwritable(_)) => match action {
            Action::Release { .. }
            | Action::Kill { .. }
            | Action::Shield { .. }
            | Action::CatchUp { .. }
            | Action::Admit { .. }
            | Action::HandBack { .. }
            | Action::Tidy => {
                executor.cx.hint(error.to_string());
                Ok(())
            }
            _ => Err(Input::Answer(0, Answer::Failed(Fault::new(FaultKind::Failed, error.to_string())))),
        },
    }
}

/// What another process needs to go on.
pub(crate) fn body(state: &State, rotation: &BTreeMap<String, FleetSaved>, gtids: Option<Reserved>) -> Value {
    json!({ "state": state.record(), "rotation": rotation, "gtids": gtids })
}
