//! From the state to the one next action: the order that all methods share. Their own steps are in `method`.

use super::method::lacks_local_guards;
use super::method_state::MethodState;
use super::plan::RunPass;
use super::{Action, Before, Extent, Goal, Rotation, RunPlan, State};

/// How long a run waits before it looks again at nodes that are not ready, in milliseconds.
const PAUSE_MILLIS: u64 = 500;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Do(Action),
    /// The pass is complete on every node, so go on to the next pass.
    Turn,
    /// Nothing is left to do, or nothing can be done.
    End,
}

/// Chooses the next action from the state alone.
pub(super) fn next(plan: &RunPlan, state: &State) -> Next {
    let Some(pass) = plan.passes.get(state.pass) else { return Next::End };
    if state.now.stuck || (state.goal == Goal::Stop && !state.touched) {
        return Next::End;
    }
    if let Some(passes) = state.batch {
        return Next::Do(due_pause(state).unwrap_or(Action::CountBatch { passes }));
    }
    let away = state.node_out_of_service();
    // Hand clients back to the writer without a survey first: until that is done, two nodes take writes.
    let writer_is_back = state.now.surveyed || plan.writer.is_some() && state.now.settling == plan.writer;
    if let (Some(node), None, true, false) =
        (state.nodes.iter().position(|node| node.stands_in), away, writer_is_back, state.now.stranded)
    {
        return Next::Do(Action::HandBack { node });
    }
    if let (Some(node), None, Some(_)) = (state.now.settling, away, state.next_rsu_node(pass)) {
        return Next::Do(Action::Settle { node });
    }
    if !state.now.surveyed {
        return Next::Do(due_pause(state).unwrap_or(Action::Survey));
    }
    let mut method = state.method;
    let steps = method.steps();
    let action = steps
        .urgent(state, pass)
        .or_else(|| away.map(|node| next_for_away_node(state, pass, node)))
        .or_else(|| steps.next(state, pass));
    match action {
        Some(action) => Next::Do(checkpoint(state, pass, &action).map_or(action, Action::Checkpoint)),
        None if state.goal == Goal::Forward && state.next_node(pass).is_none() => Next::Turn,
        None => Next::End,
    }
}

/// The pause that is due before the nodes are read again.
fn due_pause(state: &State) -> Option<Action> {
    state.now.pause.clone().map(|why| Action::Pause { millis: PAUSE_MILLIS, why })
}

/// The checkpoint, if any, at which the run may wait indefinitely before `action`. Repairs have none: returning a node to
/// service, restoring a lost guard, or fixing a node that ignored a TOI statement.
///
/// The checks before a step have a checkpoint too. So they are not made hours early, and a pause requested during them still
/// counts.
fn checkpoint(state: &State, pass: &RunPass, action: &Action) -> Option<Before> {
    if state.now.passed_checkpoint || state.goal == Goal::Stop || state.node_out_of_service().is_some() {
        return None;
    }
    let begins = state.goal == Goal::Forward && state.all_hold(0);
    match (state.method, action) {
        (MethodState::Rsu(_) | MethodState::Copy(_), Action::Preflight { node } | Action::Drain { node }) => {
            Some(Before::Node(*node))
        }
        (MethodState::Rsu(_), Action::OpenWindow | Action::Clear | Action::Guard) if begins => {
            state.next_node(pass).map(Before::Node)
        }
        (MethodState::Copy(_), Action::Clear | Action::Swap) if state.method.copy() == Extent::Whole => {
            Some(Before::Swap)
        }
        (_, Action::Clear | Action::Toi { .. } | Action::SendBatch { .. } | Action::Copy | Action::ChangeRows)
            if begins =>
        {
            Some(Before::Statement)
        }
        _ => None,
    }
}

/// The next action for a node that is out of rotation or desynced. Finishing it comes before everything else.
fn next_for_away_node(state: &State, pass: &RunPass, node: usize) -> Action {
    let it = &state.nodes[node];
    if let Some(sent) = &state.in_flight {
        return if state.goal == Goal::Stop {
            Action::Kill { node: sent.node }
        } else {
            Action::Release { node: sent.node, statement: sent.statement, direction: sent.direction }
        };
    }
    // Verify the schema after the last statement before doing anything else to the node.
    if !it.compared {
        return Action::Compare { node };
    }
    match state.due_on(pass, node) {
        Some(_) if it.place != Rotation::Out => Action::Drain { node },
        Some(_) if !it.desynced => Action::Desync { node },
        Some((statement, direction)) => Action::Begin { node, statement, direction },
        _ if lacks_local_guards(state, pass, node) => Action::GuardLocally { node },
        _ if it.desynced => Action::CatchUp { node },
        _ => Action::Admit { node },
    }
}
