//! RSU: one node after the other. The conversion window and the guards are there from before the first node differs until after
//! the last one does.

use super::{Steps, clear_blockers_before, take_next_node};
use crate::run::method_state::Rsu;
use crate::run::plan::RunPass;
use crate::run::state::Problem;
use crate::run::{Action, Extent, Fault, FaultKind, Goal, Seen, State};

impl Steps for Rsu {
    fn urgent(&self, state: &State, pass: &RunPass) -> Option<Action> {
        let (stops, is_running) = (state.goal == Goal::Stop, state.in_flight.is_some());
        let differ = state.has_mixed_schemas() || state.next_node(pass).is_some();
        // A node that lost the conversion window in a restart gets it back before anything else happens.
        let given_up = stops && (self.window_failed || !self.window.is_there());
        if pass.window && self.window != Extent::Whole && !given_up && (differ || is_running) {
            return Some(Action::OpenWindow);
        }
        // Not while a statement is in flight: a node in RSU applies nothing, not even CREATE TRIGGER.
        let due = pass.guards && self.guards != Extent::Whole && !stops && !is_running && differ;
        due.then(|| clear_blockers_before(state, Action::Guard))
    }

    fn next(&self, state: &State, pass: &RunPass) -> Option<Action> {
        if pass.in_service
            && let Some(action) = next_in_service(state, pass)
        {
            return Some(action);
        }
        let clean_up =
            self.window.is_there().then_some(Action::CloseWindow).or(self.guards.is_there().then_some(Action::Unguard));
        if state.goal == Goal::Stop {
            // Keep the conversion window and the guards while a schema is not understood: replication may still need them.
            let understood = state.fault.as_ref().is_none_or(|fault| fault.kind != FaultKind::Unknown);
            return clean_up.filter(|_| understood && (state.all_hold(0) || state.all_hold(pass.statements.len())));
        }
        let bare = (0..state.nodes.len()).find(|node| lacks_local_guards(state, pass, *node));
        bare.map(|node| Action::GuardLocally { node }).or_else(|| take_next_node(state, pass)).or(clean_up)
    }

    fn intend(&mut self, action: &Action) {
        match action {
            Action::OpenWindow | Action::CloseWindow => self.window = Extent::Part,
            Action::Guard | Action::Unguard => self.guards = Extent::Part,
            _ => {}
        }
    }

    fn done(&mut self, action: &Action) {
        match action {
            Action::OpenWindow => self.window = Extent::Whole,
            Action::CloseWindow => self.window = Extent::Nothing,
            Action::Guard => self.guards = Extent::Whole,
            Action::Unguard => self.guards = Extent::Nothing,
            _ => {}
        }
    }

    fn failed(&mut self, action: &Action, _: &Fault, _: &RunPass) {
        self.window_failed |= *action == Action::OpenWindow;
    }

    fn observe(&mut self, state: &mut State, seen: &[Seen]) {
        // A node that has restarted has its configured `slave_type_conversions` again.
        if seen.iter().any(|it| it.unreachable.is_none() && !it.windowed) {
            self.window.downgrade_to_part();
        }
        // Another process may have made the triggers, and a person may have removed one.
        if self.guards.is_there() {
            let all = seen.iter().all(|it| it.unreachable.is_some() || it.guarded);
            self.guards = if all { Extent::Whole } else { Extent::Part };
        }
        for (node, it) in state.nodes.iter_mut().zip(seen).filter(|(_, it)| it.unreachable.is_none()) {
            node.has_local_guards = it.has_local_guards;
        }
    }

    fn read(&mut self, state: &mut State, pass: &RunPass, seen: &[Seen], _: &[String]) -> Result<(), Problem> {
        if pass.window && !self.window.is_there() {
            for (node, it) in state.nodes.iter_mut().zip(seen) {
                node.conversions.clone_from(&it.conversions);
            }
        }
        Ok(())
    }
}

/// The next action of a roll in which no node leaves the rotation.
fn next_in_service(state: &State, pass: &RunPass) -> Option<Action> {
    match (&state.in_flight, state.goal) {
        (Some(sent), Goal::Stop) => return Some(Action::Kill { node: sent.node }),
        (Some(sent), _) => {
            return Some(Action::Release { node: sent.node, statement: sent.statement, direction: sent.direction });
        }
        (None, Goal::Stop) => return None,
        (None, _) => {}
    }
    if let Some(node) = state.nodes.iter().position(|node| !node.compared) {
        return Some(Action::Compare { node });
    }
    let node = state.next_rsu_node(pass)?;
    let (statement, direction) = state.due_on(pass, node)?;
    let is_ready = state.now.passed_preflight == Some(node);
    Some(if is_ready { Action::Begin { node, statement, direction } } else { Action::Preflight { node } })
}

/// Whether a node that is ahead of others lacks its local guard triggers. Without them, its clients could write values that the
/// other nodes have no column for.
pub(crate) fn lacks_local_guards(state: &State, pass: &RunPass, node: usize) -> bool {
    let it = &state.nodes[node];
    pass.needs_local_guards && !it.has_local_guards && state.nodes.iter().any(|other| other.done < it.done)
}
