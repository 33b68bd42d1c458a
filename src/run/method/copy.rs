//! A copy of a table: fill it, build its late indexes node by node, swap it in on all nodes at once, remove what is left.

use super::{Steps, clear_blockers_before, take_next_node};
use crate::run::method_state::{Copying, Reply};
use crate::run::plan::RunPass;
use crate::run::state::Problem;
use crate::run::{Action, Extent, Fault, Goal, Seen, State};

impl Copying {
    /// Whether what exists of the copy is to stay.
    fn stays(self, state: &State) -> bool {
        match (state.goal, &state.fault) {
            (Goal::Forward, _) => self.copy == Extent::Whole || self.swap.is_none(),
            (Goal::Stop, Some(fault)) => !fault.spoils_copy && self.swap != Some(Reply::Done),
            (Goal::Back, _) | (Goal::Stop, None) => false,
        }
    }
}

impl Steps for Copying {
    fn next(&self, state: &State, pass: &RunPass) -> Option<Action> {
        if self.copy.is_there() && !self.stays(state) {
            return Some(Action::Tidy);
        }
        if state.goal != Goal::Forward || self.swap.is_some() {
            return None;
        }
        let action = if self.copy == Extent::Whole { Action::Swap } else { Action::Copy };
        Some(take_next_node(state, pass).unwrap_or_else(|| clear_blockers_before(state, action)))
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
                self.copy.downgrade_to_part();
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

    fn observe(&mut self, state: &mut State, seen: &[Seen]) {
        for (node, it) in state.nodes.iter_mut().zip(seen) {
            node.indexed = it.indexed;
        }
    }

    /// Finds out whether the swap has happened. The old table shows that on every node, whatever the server replied.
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
            let problem = Problem::unknown("Some nodes have swapped the tables, and others have not.");
            return Err(Problem { transient: true, ..problem });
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
            return Err(Problem { fault: Fault::of_copy(text), transient: false });
        }
        Ok(())
    }
}
