//! Whether a run that has failed is rolled back, or stops.

use super::method_state::MethodState;
use super::plan::RunStatement;
use super::state::Problem;
use super::{Direction, Fault, FaultKind, Goal, RunPlan, State};

/// Where to go when a statement cannot be run: back when everything that was done has an inverse that may be run where it
/// must be, else no further.
pub(super) fn roll_back_or_stop(plan: &RunPlan, state: &State) -> Goal {
    let Some(pass) = plan.passes.get(state.pass) else { return Goal::Stop };
    let most = state.nodes.iter().map(|node| node.done).max().unwrap_or(0);
    // A statement that came to all nodes at once goes back the same way. Node by node only where rows survive that, or
    // where the nodes differ already because one of them has ignored the inverse.
    let may_run = |statement: &RunStatement| match state.method {
        MethodState::Toi(toi) => {
            !toi.expensive && !state.mixed() || statement.rollable || toi.sent == Some(Direction::Back)
        }
        _ => true,
    };
    let back = |(place, statement): (usize, &RunStatement)| {
        (statement.invertible && may_run(statement)) || is_traceless(state, place, statement)
    };
    if pass.statements.iter().take(most).enumerate().all(back) { Goal::Back } else { Goal::Stop }
}

/// Whether the statement at that place has left the schema as it was, and nothing else either: rows that it deleted or moved
/// show in no definition.
fn is_traceless(state: &State, place: usize, statement: &RunStatement) -> bool {
    statement.repeatable && state.chain[place].is_some() && state.chain[place] == state.chain[place + 1]
}

/// A statement that left the schema as it was, such as a rebuild, needs no inverse.
pub(super) fn back_over_what_left_no_trace(plan: &RunPlan, state: &mut State) {
    let statements = plan.passes.get(state.pass).map_or(&[][..], |pass| &pass.statements);
    let counts: Vec<bool> =
        statements.iter().enumerate().map(|(place, statement)| is_traceless(state, place, statement)).collect();
    for node in &mut state.nodes {
        while node.done > 0 && counts.get(node.done - 1) == Some(&true) {
            node.done -= 1;
        }
    }
}

/// Checks after a survey that a run which goes back still can.
pub(super) fn check_rollback(plan: &RunPlan, state: &mut State) -> Result<(), Problem> {
    if state.goal == Goal::Back {
        back_over_what_left_no_trace(plan, state);
        if roll_back_or_stop(plan, state) == Goal::Stop {
            return Err(Problem { fault: Fault::new(FaultKind::Failed, no_rollback(plan, state)), passing: false });
        }
    }
    Ok(())
}

fn no_rollback(plan: &RunPlan, state: &State) -> String {
    let statements = plan.passes.get(state.pass).map_or(&[][..], |pass| &pass.statements);
    if statements.iter().all(|statement| statement.invertible) {
        "The change cannot be undone node by node: rows would be lost while nodes have different schemas. `schema \
         resume` finishes it."
            .to_owned()
    } else {
        "The change cannot be undone: the plan has no inverse for it. `schema resume` finishes it.".to_owned()
    }
}
