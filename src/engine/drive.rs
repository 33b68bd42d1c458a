//! The loop between the machine and the world: effects become work, answers and signals become inputs.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::executor::Executor;
use super::journal_writer::JournalError;
use super::signals::{Signals, Stop};
use crate::balancer::FleetSaved;
use crate::plan::Method;
use crate::run::{
    Action, Answer, Command, Effect, Ending, Event, Extent, Fault, FaultKind, Goal, Input, Machine, Outcome, State,
};

/// Runs a machine to its end. Also says at which node the first thing went wrong.
pub(super) async fn drive(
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
            stopped_at = node.map(|node| executor.name(node));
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
    let loss = executor.writer.as_ref().map(super::journal_writer::JournalWriter::loss);
    let connector = executor.nodes.connector.clone();
    let killer = executor.roll.flight.as_ref().map(|flight| (flight.node.clone(), flight.thread));
    let stop = Stop::default();
    let mut abandoned = false;
    let answer = {
        let work = act(executor, &state, &action, &stop);
        tokio::pin!(work);
        loop {
            tokio::select! {
                biased;
                answer = &mut work => break answer,
                text = lost(loss.clone()) => return machine.step(Input::LeaseLost(text)),
                () = signals.next() => {
                    let asked = machine.step(Input::Interrupt);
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
        executor.hint("Stopping. The current step is brought to a safe state first.");
    }
    let pass = machine.state().pass;
    let effects = machine.step(Input::Answer(id, answer));
    verified(executor, machine.state(), &action, pass);
    if let Action::Toi { .. } = action {
        // What the server said of a statement that no schema shows is known from here only.
        let body = body(machine.state(), &executor.roll.rotation);
        if let Some(writer) = &mut executor.writer {
            match writer.write("toi_answered", &body).await {
                Err(JournalError::Lost(text)) => return machine.step(Input::LeaseLost(text)),
                Err(error @ JournalError::Unwritable(_)) => executor.hint(error.to_string()),
                Ok(()) => {}
            }
        }
    }
    effects
}

/// Reports that schemas were compared and found to be as planned. `before` is the pass of before the last answer.
fn verified(executor: &mut Executor<'_>, state: &State, action: &Action, before: usize) {
    if state.pass > before {
        // The survey after a pass saw every node hold every statement of it.
        let nodes = executor.plan.nodes.clone();
        let Some(pass) = executor.plan.passes.get(before).filter(|pass| pass.method != Method::Rows) else { return };
        let statements = pass.statements.len();
        executor.tell(Event::Verified { nodes, statements });
    } else if let Action::Compare { node } = action
        && state.nodes[*node].compared
    {
        executor.tell(Event::Verified { nodes: vec![executor.name(*node)], statements: state.nodes[*node].done });
    }
}

/// Writes the intent. The input that is to be given instead of an answer when that fails.
async fn journal(executor: &mut Executor<'_>, state: &State, action: &Action) -> Result<(), Input> {
    if let Action::Drain { node } = action
        && let Err(fault) = executor.remember(*node).await
    {
        return Err(Input::Answer(0, Answer::Failed(fault)));
    }
    let started = Instant::now();
    let body = body(state, &executor.roll.rotation);
    let Some(writer) = &mut executor.writer else { return Ok(()) };
    let written = writer.write(action.name(), &body).await;
    executor.seconds.journal += started.elapsed().as_secs_f64();
    match written {
        Ok(()) => Ok(()),
        Err(JournalError::Lost(text)) => Err(Input::LeaseLost(text)),
        // Without the intent in the journal the action must not happen. What is under way is still brought home:
        // a node that is out of rotation is a worse state than one whose return was not written down.
        Err(error @ JournalError::Unwritable(_)) => match action {
            Action::Release { .. }
            | Action::Kill { .. }
            | Action::Shield { .. }
            | Action::CatchUp { .. }
            | Action::Admit { .. }
            | Action::Tidy => {
                executor.hint(error.to_string());
                Ok(())
            }
            _ => Err(Input::Answer(0, Answer::Failed(Fault::new(FaultKind::Failed, error.to_string())))),
        },
    }
}

/// What another process needs to go on.
pub(super) fn body(state: &State, rotation: &BTreeMap<String, FleetSaved>) -> Value {
    json!({ "state": state.record(), "rotation": rotation })
}

async fn lost(loss: Option<tokio::sync::watch::Receiver<Option<String>>>) -> String {
    let Some(mut loss) = loss else { return std::future::pending().await };
    loop {
        if let Some(text) = loss.borrow_and_update().clone() {
            return text;
        }
        if loss.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

async fn act(executor: &mut Executor<'_>, state: &State, action: &Action, stop: &Stop) -> Answer {
    match action {
        Action::Survey => executor.survey(state).await,
        Action::Pause { millis, why } => {
            executor.reporter.tell_waiting(why);
            sleep(Duration::from_millis(*millis)).await;
            Answer::Done
        }
        Action::OpenWindow => executor.open_window(state).await,
        Action::CloseWindow => executor.close_window(state).await,
        Action::Guard => executor.guard(state.pass).await,
        Action::Unguard => executor.unguard(state.pass).await,
        Action::Shield { node } => executor.shield(*node, state).await,
        Action::Vet { node } => match rows_in_the_way(executor, state).await {
            Some(found) => found,
            None => executor.vet(*node).await,
        },
        Action::Drain { node } => executor.drain(*node, stop).await,
        Action::Desync { node } => executor.desync(*node).await,
        Action::Begin { node, statement, direction } => {
            executor.begin(*node, state.pass, *statement, *direction, stop).await
        }
        Action::Release { node, statement, .. } => {
            executor.ask_before_the_last(state, *node, *statement);
            executor.release(*node, &stop.is_asked).await
        }
        Action::Kill { node } => executor.kill(*node, state.pass).await,
        Action::Compare { node } => executor.compare(*node, state.pass).await,
        Action::CatchUp { node } => executor.catch_up(*node).await,
        Action::Admit { node } => executor.admit(*node).await,
        Action::Settle { node } => executor.settle(*node, state).await,
        Action::Clear => match rows_in_the_way(executor, state).await {
            Some(found) => found,
            None => executor.clear(state.pass).await,
        },
        Action::Toi { direction } => executor.toi(state.pass, *direction).await,
        Action::Copy => executor.copy(state.pass).await,
        Action::Swap => executor.swap(state.pass).await,
        Action::Tidy => executor.tidy(state.pass).await,
        Action::ChangeRows => executor.change_rows(state.pass).await,
    }
}

/// Before the first node gets a statement, what clients have written since the changes of rows before it is brought up to date, and
/// what its plan could not ask the rows is asked: of a roll once its triggers are there.
async fn rows_in_the_way(executor: &mut Executor<'_>, state: &State) -> Option<Answer> {
    let begins = state.goal == Goal::Forward && state.all_hold(0);
    let waits = state.method.guards() != Extent::Whole
        && executor.statements(state.pass).iter().any(|one| one.guards.is_some());
    if !begins || waits {
        return None;
    }
    match executor.change_again(state.pass).await {
        None => executor.late_checks(state.pass).await,
        failed => failed,
    }
}
