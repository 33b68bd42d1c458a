//! Whether a run that has failed is rolled back, or stops.

use super::method_state::MethodState;
use super::plan::RunStatement;
use super::state::Problem;
use super::{Direction, Fault, FaultKind, Goal, RunPlan, State};

/// The goal after a statement has failed: `Back` if everything done in this pass can be undone safely, otherwise `Stop`.
pub(super) fn roll_back_or_stop(plan: &RunPlan, state: &State) -> Goal {
    let Some(pass) = plan.passes.get(state.pass) else { return Goal::Stop };
    let most = state.nodes.iter().map(|node| node.done).max().unwrap_or(0);
    // A TOI statement is undone in TOI. It is undone node by node only where replication survives that, or where the nodes
    // already differ because one of them ignored the inverse.
    let may_run = |statement: &RunStatement| match state.method {
        MethodState::Toi(toi) => {
            !toi.expensive && !state.has_mixed_schemas() || statement.rollable || toi.sent == Some(Direction::Back)
        }
        _ => true,
    };
    let back = |(place, statement): (usize, &RunStatement)| {
        (statement.invertible && may_run(statement)) || is_traceless(state, place, statement)
    };
    if pass.statements.iter().take(most).enumerate().all(back) { Goal::Back } else { Goal::Stop }
}

/// Whether the statement at index `place` has left no change at all. An equal schema is not enough: it must also be repeatable,
/// because deleted or moved rows show in no definition.
fn is_traceless(state: &State, place: usize, statement: &RunStatement) -> bool {
    statement.repeatable && state.chain[place].is_some() && state.chain[place] == state.chain[place + 1]
}

/// During a rollback, counts as undone the statements that left no change, such as a rebuild. They need no inverse.
pub(super) fn count_traceless_as_undone(plan: &RunPlan, state: &mut State) {
    let statements = plan.passes.get(state.pass).map_or(&[][..], |pass| &pass.statements);
    let counts: Vec<bool> =
        statements.iter().enumerate().map(|(place, statement)| is_traceless(state, place, statement)).collect();
    for node in &mut state.nodes {
        while node.done > 0 && counts.get(node.done - 1) == Some(&true) {
            node.done -= 1;
        }
    }
}

/// Checks after a survey that a rollback in progress is still possible.
pub(super) fn check_rollback(plan: &RunPlan, state: &mut State) -> Result<(), Problem> {
    if state.goal == Goal::Back {
        count_traceless_as_undone(plan, state);
        if roll_back_or_stop(plan, state) == Goal::Stop {
            return Err(Problem {
                fault: Fault::new(FaultKind::Failed, why_no_rollback(plan, state)),
                transient: false,
            });
        }
    }
    Ok(())
}

fn why_no_rollback(plan: &RunPlan, state: &State) -> String {
    let statements = plan.passes.get(state.pass).map_or(&[][..], |pass| &pass.statements);
    if statements.iter().all(|statement| statement.invertible) {
        "The change cannot be undone node by node: rows would be lost while nodes have different schemas. `schema \
         resume` finishes it."
            .to_owned()
    } else {
        "The change cannot be undone: the plan has no inverse for it. `schema resume` finishes it.".to_owned()
    }
}
