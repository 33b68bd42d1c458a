//! Lists what `resume` or `abort` would do with a stopped run, so that a person can confirm it first.

use super::lost_members::{self, LostMembers};
use super::stored_run::StoredRun;
use crate::cluster::Connector;
use crate::config::Settings;
use crate::consent::Question;
use crate::engine::runtime::control::Control;
use crate::engine::runtime::journal_writer::{FoundRun, JournalWriter};
use crate::engine::runtime::open_run::refuse_open;
use crate::failure::Failure;
use crate::plan::{Plan, PlannedStatement};
use crate::run::{RunKind, RunPlan, State};
use crate::sql::without_secrets;

/// The direction in which a stopped run is ended: forward by `schema resume`, or back by `schema abort`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    Forward,
    Back,
}

/// What is left of a run, as its journal has it. The nodes themselves are looked at when it goes on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Remaining {
    pub run: String,
    /// One line for each statement that will be sent, or cannot be undone.
    pub statements: Vec<String>,
    /// The data that these statements destroy, one sentence each.
    pub destroys: Vec<String>,
    /// The questions on that loss which had no answer when the run began.
    pub questions: Vec<Question>,
}

/// Looks what `resume` or `abort` would do. Changes nothing. `None` when no run is open.
///
/// # Errors
/// When the run's process is at work (exit 3), or the journal cannot be read (exit 4, 7).
pub(crate) async fn remaining(
    way: Way,
    gone: &LostMembers,
    connector: &Connector,
    settings: &Settings,
) -> Result<Option<Remaining>, Failure> {
    let found = match if way == Way::Back || !gone.nodes.is_empty() {
        run_waiting_at_checkpoint(connector, settings).await?
    } else {
        None
    } {
        // A waiting run of another kind is only stopped, so there are no statements to list.
        Some(found) if found.run.kind != RunKind::Apply && way == Way::Back => {
            return Ok(Some(Remaining { run: found.run.id, ..Remaining::default() }));
        }
        Some(found) if found.run.kind == RunKind::Apply => found,
        _ => {
            // If the open run is alive or of another kind, report that first.
            refuse_open(connector, settings, |open| open.kind == RunKind::Apply).await?;
            let Some(found) = JournalWriter::find_run(connector, settings, RunKind::Apply).await? else {
                return Ok(None);
            };
            found
        }
    };
    if let Some(failure) = found.lost_steps_failure() {
        return Err(failure);
    }
    let mut left = StoredRun::read(&found)?;
    lost_members::update(&mut left, &gone.nodes, connector).await?;
    let StoredRun { plan, state, .. } = left;
    let state = state.unwrap_or_else(|| State::fresh(&RunPlan::of(&plan)));
    let mut left = of(way, &plan, &state);
    left.run = found.run.id;
    Ok(Some(left))
}

/// The live run that is waiting at a checkpoint, if any. `abort` and `--gone-node` make it stop there.
async fn run_waiting_at_checkpoint(connector: &Connector, settings: &Settings) -> Result<Option<FoundRun>, Failure> {
    let Ok(Some(mut control)) = Control::open(connector, settings).await else { return Ok(None) };
    let found = control.paused_run().await?;
    control.close().await;
    Ok(found)
}

/// The statements that `resume` or `abort` would send for a plan in this state.
pub(crate) fn of(way: Way, plan: &Plan, state: &State) -> Remaining {
    match way {
        Way::Forward => forward(plan, state),
        Way::Back => back(plan, state),
    }
}

/// The statements of one pass, each with the nodes on which it is already applied.
fn statements_with_applied_nodes<'p>(
    plan: &'p Plan,
    state: &State,
    pass: usize,
) -> Vec<(&'p PlannedStatement, Vec<&'p str>)> {
    let statements = plan.statements_of(pass).into_iter().enumerate();
    statements
        .map(|(place, statement)| {
            let nodes = plan.nodes.iter().zip(&state.nodes);
            let holds = nodes.filter(|(_, node)| pass == state.pass && node.done > place);
            (statement, holds.map(|(name, _)| name.as_str()).collect())
        })
        .collect()
}

fn line(statement: &PlannedStatement, nodes: &str, sql: &str) -> String {
    // SQL that may hold a secret is not in the journal. Show its placeholder instead.
    let sql = if sql.trim().is_empty() { &statement.source.sql } else { sql };
    // Show the session's SET statements as well, because they are sent too.
    let before: String =
        statement.source.session.iter().map(|set| format!("{}; ", without_secrets(set.trim()))).collect();
    format!("{}. {nodes}: {before}{}", statement.index, without_secrets(sql.trim()))
}

fn forward(plan: &Plan, state: &State) -> Remaining {
    let mut left = Remaining::default();
    for pass in state.pass..plan.passes.len() {
        for (statement, holds) in statements_with_applied_nodes(plan, state, pass) {
            if holds.len() == plan.nodes.len() {
                continue;
            }
            let without: Vec<&str> =
                plan.nodes.iter().map(String::as_str).filter(|name| !holds.contains(name)).collect();
            left.statements.push(line(statement, &format!("on {}", without.join(", ")), &statement.execute));
            left.destroys.extend(statement.destroys.iter().map(ToString::to_string));
            left.questions.extend(statement.question_on_loss().filter(|question| !plan.accepted.answers(question)));
        }
    }
    left
}

fn back(plan: &Plan, state: &State) -> Remaining {
    let mut left = Remaining::default();
    let copied = plan.passes.get(state.pass).is_some_and(|pass| pass.method.swaps());
    for (statement, holds) in statements_with_applied_nodes(plan, state, state.pass).into_iter().rev() {
        // A statement that was sent in TOI may have reached any node.
        let everywhere = state.method.sent() || holds.len() == plan.nodes.len();
        if copied || (holds.is_empty() && !everywhere) {
            continue;
        }
        let nodes = if everywhere { plan.nodes.join(", ") } else { holds.join(", ") };
        let Some(way) = &statement.rollback else { continue };
        match &way.sql {
            Some(sql) => left.statements.push(line(statement, &format!("on {nodes}"), sql)),
            None => left.statements.push(format!("{}. stays on {nodes}: {}", statement.index, way.text)),
        }
        // Warn of data loss only if all nodes had the change: before that, clients were not supposed to use it.
        if everywhere {
            left.destroys.extend(way.destroys.iter().map(ToString::to_string));
        }
    }
    left
}
