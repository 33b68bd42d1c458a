//! Row changes: one action that can be repeated, and that has no rollback.

use super::Steps;
use crate::run::method_state::Rows;
use crate::run::plan::RunPass;
use crate::run::{Action, Fault, Goal, State};

impl Steps for Rows {
    fn next(&self, state: &State, pass: &RunPass) -> Option<Action> {
        let is_batch = pass.batch > 0 && !self.begun && self.next.is_none() && state.now.unbatched != Some(state.pass);
        let action = if is_batch { Action::SendBatch { passes: pass.batch } } else { Action::ChangeRows };
        (state.goal == Goal::Forward && state.next_node(pass).is_some()).then_some(action)
    }

    fn intend(&mut self, action: &Action) {
        self.begun |= *action == Action::ChangeRows;
    }

    fn failed(&mut self, action: &Action, fault: &Fault, pass: &RunPass) {
        if *action == Action::ChangeRows {
            // The failed transaction was rolled back, but the earlier chunks of a chunked statement stay.
            let may_be_divided = fault.next_statement.is_none() && pass.statements.iter().any(|it| it.divided);
            (self.begun, self.next) = (!fault.left_nothing && may_be_divided, fault.next_statement.or(self.next));
        }
    }
}
