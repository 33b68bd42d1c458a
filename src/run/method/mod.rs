//! The steps of each method, one file each. `engine/apply/method` has the files that carry them out.

mod backfill;
mod copy;
mod rsu;
mod toi;

pub(super) use rsu::lacks_local_guards;

use super::method_state::MethodState;
use super::plan::RunPass;
use super::state::Problem;
use super::{Action, Fault, Seen, State};

/// What a method decides, and what it learns from its own actions. It ignores all other actions.
pub(super) trait Steps {
    /// An action that must come first, also while a node is out of rotation.
    fn urgent(&self, _state: &State, _pass: &RunPass) -> Option<Action> {
        None
    }

    /// The next action while every node is in rotation; `None` when the method has nothing more to do.
    fn next(&self, state: &State, pass: &RunPass) -> Option<Action>;

    /// Before an action runs, records the worst state that it can leave.
    fn intend(&mut self, action: &Action);

    /// The action has succeeded.
    fn done(&mut self, _action: &Action) {}

    /// The action has failed, and may have done a part of its work.
    fn failed(&mut self, action: &Action, fault: &Fault, pass: &RunPass);

    /// Learns from any survey, also one that did not reach every node.
    fn observe(&mut self, _state: &mut State, _seen: &[Seen]) {}

    /// Learns from the schemas of all nodes, before the statements of each node are counted.
    fn read(
        &mut self,
        _state: &mut State,
        _pass: &RunPass,
        _seen: &[Seen],
        _schemas: &[String],
    ) -> Result<(), Problem> {
        Ok(())
    }

    /// Learns from the schemas of all nodes, after the statements of each node are counted.
    fn counted(&mut self, _state: &mut State, _pass: &RunPass) -> Result<(), Problem> {
        Ok(())
    }
}

impl MethodState {
    pub(super) fn steps(&mut self) -> &mut dyn Steps {
        match self {
            Self::Toi(toi) => toi,
            Self::Rsu(rsu) => rsu,
            Self::Copy(copying) => copying,
            Self::Rows(rows) => rows,
        }
    }
}

impl State {
    /// Calls `change` with the method's steps and the whole state, both mutable.
    pub(super) fn update<R>(&mut self, change: impl FnOnce(&mut dyn Steps, &mut Self) -> R) -> R {
        let mut method = self.method;
        let result = change(method.steps(), self);
        self.method = method;
        result
    }
}

/// The preflight or the drain for the next node that has not reached the goal.
fn take_next_node(state: &State, pass: &RunPass) -> Option<Action> {
    let node = state.next_rsu_node(pass)?;
    Some(if state.now.passed_preflight == Some(node) { Action::Drain { node } } else { Action::Preflight { node } })
}

/// Returns `action` once blockers are gone, and [`Action::Clear`] until then. A statement for all nodes would wait for every
/// session that holds its table.
fn clear_blockers_before(state: &State, action: Action) -> Action {
    if state.now.cleared { action } else { Action::Clear }
}
