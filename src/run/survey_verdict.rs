//! Whether what a survey saw allows the run to go on.

use super::state::Problem;
use super::{Action, Fault, FaultKind, Goal, RunPlan, Seen, State};

fn problem(kind: FaultKind, transient: bool, text: String) -> Problem {
    Problem { fault: Fault::new(kind, text), transient }
}

/// Checks the health of every node. The run's own drained node has to meet less than the others. With the goal `Stop` only that
/// node is checked, because it must return to service whatever the others' state.
pub(super) fn check_node_health(plan: &RunPlan, state: &State, goal: Goal, seen: &[Seen]) -> Result<(), Problem> {
    let away = state.node_out_of_service();
    // Report an unreachable node before the nodes that merely miss it.
    let mut order: Vec<(usize, &Seen)> = seen.iter().enumerate().collect();
    order.sort_by_key(|(_, it)| (it.unreachable.is_none(), it.primary));
    for (number, it) in order {
        let name = &plan.nodes[number];
        let ours = away == Some(number);
        if goal == Goal::Stop && !ours {
            continue;
        }
        if let Some(why) = &it.unreachable {
            return Err(problem(FaultKind::Unobservable, true, why.clone()));
        }
        if let Some(what) = &it.busy {
            return Err(problem(FaultKind::Refused, true, format!("On node {name}, {what}")));
        }
        if !it.primary {
            return Err(problem(
                FaultKind::Refused,
                true,
                format!("Node {name} is not in the primary component, or does not accept statements."),
            ));
        }
        if ours {
            check_drained_node(name, it)?;
            if goal == Goal::Stop {
                continue;
            }
        } else {
            check_untouched_node(name, it)?;
        }
        if !it.complete {
            return Err(problem(
                FaultKind::Refused,
                true,
                format!("Node {name} is not in the primary component with all the others."),
            ));
        }
        if let Some(what) = &it.obstacle {
            return Err(problem(FaultKind::Failed, false, what.clone()));
        }
    }
    match seen.iter().find_map(|it| it.unsettled.clone()) {
        Some(why) if goal != Goal::Stop => Err(problem(FaultKind::Refused, true, why)),
        _ => Ok(()),
    }
}

/// Fails if the next step drains a node, and too few nodes would stay in service.
pub(super) fn check_enough_stay_serving(plan: &RunPlan, state: &State, seen: &[Seen]) -> Result<(), Problem> {
    if state.goal == Goal::Stop || state.node_out_of_service().is_some() || !will_drain(plan, state) {
        return Ok(());
    }
    let left = seen.iter().filter(|it| it.serving && it.synced && it.unreachable.is_none()).count().saturating_sub(1);
    let needed = plan.min_serving.max(1);
    if left >= needed {
        return Ok(());
    }
    Err(problem(
        FaultKind::Refused,
        true,
        format!(
            "With one node out of rotation {left} would stay in service, and the policy requires {needed} \
             (min_serving)."
        ),
    ))
}

/// Whether a node that is out of rotation is in a state from which it can be put back into service.
pub(super) fn can_return(it: &Seen) -> bool {
    it.unreachable.is_none() && it.busy.is_none() && it.primary && (it.synced || it.desync)
}

/// Checks the run's own drained node: it must be either desynced or Synced.
fn check_drained_node(name: &str, it: &Seen) -> Result<(), Problem> {
    if it.synced || it.desync {
        return Ok(());
    }
    Err(problem(FaultKind::Refused, true, format!("Node {name} has not become Synced yet.")))
}

/// Checks a node that this run has not touched: it must be in full service.
fn check_untouched_node(name: &str, it: &Seen) -> Result<(), Problem> {
    if it.desync {
        return Err(problem(
            FaultKind::Refused,
            true,
            format!("Node {name} has wsrep_desync=ON, and not by this run: a backup or another operator is active."),
        ));
    }
    if !it.synced {
        return Err(problem(FaultKind::Refused, true, format!("Node {name} is not Synced.")));
    }
    if !it.serving {
        return Err(problem(
            FaultKind::Refused,
            true,
            format!(
                "Node {name} is out of rotation in a balancer, and not by this run. `schema status` shows where, \
                 and what puts it back."
            ),
        ));
    }
    Ok(())
}

/// Whether the pass takes nodes out of rotation.
fn will_drain(plan: &RunPlan, state: &State) -> bool {
    let Some(pass) = plan.passes.get(state.pass).filter(|pass| !pass.in_service) else { return false };
    let mut method = state.method;
    matches!(
        method.steps().next(state, pass),
        Some(Action::GuardLocally { .. } | Action::Preflight { .. } | Action::Drain { .. })
    )
}
