//! A copy of a table or of columns: fill it, swap it in on all nodes at once, remove what is left.

use super::{Steps, once_cleared};
use crate::plan::Method;
use crate::run::method_state::{Copying, Reply};
use crate::run::plan::RunPass;
use crate::run::state::Problem;
use crate::run::{Action, Extent, Fault, FaultKind, Goal, Seen, State};

impl Steps for Copying {
    fn next(&self, state: &State, pass: &RunPass) -> Option<Action> {
        let (due, whole) = (state.goal == Goal::Forward && self.swap.is_none(), self.copy == Extent::Whole);
        // Keep a complete copy, even when a session blocks the swap. Also keep one whose backfill will continue, which pt-osc cannot.
        let refused = state.fault.as_ref().is_some_and(|fault| fault.kind == FaultKind::Refused);
        let waits = state.goal == Goal::Forward || state.goal == Goal::Stop && refused;
        if self.copy.is_there() && !(whole && waits || due && pass.method != Method::PtOsc) {
            return Some(Action::Tidy);
        }
        due.then(|| once_cleared(state, if whole { Action::Swap } else { Action::Copy }))
    }

    fn intend(&mut self, action: &Action) {
        match action {
            Action::Copy => self.copy = Extent::Part,
            Action::Swap => self.swap = Some(Reply::Unheard),
            _ => {}
        }
    }

    fn done(&mut self, action: &Action) {
        match action {
            Action::Copy => self.copy = Extent::Whole,
            Action::Swap => {
                self.swap = Some(Reply::Done);
                // The copy is now the table, so what is left to clean up is the old one.
                self.copy.doubt();
            }
            Action::Tidy => self.copy = Extent::Nothing,
            _ => {}
        }
    }

    fn failed(&mut self, action: &Action, _: &Fault, _: &RunPass) {
        if *action == Action::Swap {
            self.swap = None;
        }
    }

    /// Finds out whether the swap has happened. The old table or column shows that on every node, whatever the server replied.
    fn read(&mut self, state: &mut State, pass: &RunPass, seen: &[Seen], schemas: &[String]) -> Result<(), Problem> {
        // The copy has all statements of the pass applied, so one swap completes them all.
        let all = pass.statements.len();
        if seen.iter().all(|it| it.swapped) {
            if schemas.iter().any(|schema| *schema != schemas[0]) {
                return Err(Problem::unknown("After the swap the nodes have different definitions of the table."));
            }
            state.chain[all] = Some(schemas[0].clone());
            state.nodes.iter_mut().for_each(|node| node.done = all);
            self.done(&Action::Swap);
        } else if seen.iter().any(|it| it.swapped) {
            let problem = Problem::unknown("Some nodes have swapped the tables or columns, and others have not.");
            return Err(Problem { passing: true, ..problem });
        }
        if state.all_hold(all) {
            return Ok(());
        }
        if self.swap == Some(Reply::Done) {
            return Err(Problem::unknown("The swap of the tables was reported as done, but no node shows it."));
        }
        if self.swap.take().is_some() {
            state.now.cleared = false;
        }
        if self.copy == Extent::Whole && schemas.iter().any(|schema| state.chain[0].as_ref() != Some(schema)) {
            let text = "Somebody changed the table while it was copied. The copy would undo that, so it is dropped.";
            return Err(Problem { fault: Fault::new(FaultKind::Failed, text), passing: false });
        }
        Ok(())
    }
}
