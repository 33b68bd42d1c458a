//! TOI: one statement for all nodes at once. The schemas show afterwards whether it ran. A node that has ignored it is repaired as in
//! a roll.

use super::{Steps, clear_blockers_before, take_next_node};
use crate::run::method_state::{Reply, Toi};
use crate::run::plan::{RunPass, RunStatement};
use crate::run::state::Problem;
use crate::run::{Action, Direction, Fault, FaultKind, Goal, Seen, State};

impl Steps for Toi {
    fn next(&self, state: &State, pass: &RunPass) -> Option<Action> {
        let direction = match state.goal {
            Goal::Forward if state.all_hold(0) => Direction::Forward,
            Goal::Back if state.all_hold(1) && !self.expensive => Direction::Back,
            _ => return take_next_node(state, pass),
        };
        let is_batch = pass.batch > 0 && direction == Direction::Forward && self.sent.is_none();
        let action = match is_batch && state.now.unbatched != Some(state.pass) {
            true => Action::SendBatch { passes: pass.batch },
            false => Action::Toi { direction },
        };
        Some(clear_blockers_before(state, action))
    }

    fn intend(&mut self, action: &Action) {
        if let Action::Toi { direction } = action {
            (self.sent, self.reply) = (Some(*direction), Some(Reply::Unheard));
        }
    }

    fn done(&mut self, action: &Action) {
        if let Action::Toi { .. } = action {
            self.reply = Some(Reply::Done);
        }
    }

    fn failed(&mut self, action: &Action, fault: &Fault, _: &RunPass) {
        match action {
            Action::Toi { direction: Direction::Back } if fault.kind == FaultKind::Refused => {
                self.expensive = true;
                self.record_never_ran();
            }
            Action::Toi { .. } => self.reply = Some(Reply::Failed),
            _ => {}
        }
    }

    /// The first survey after the statement: each node holds the old schema or a new one, the same everywhere.
    fn read(&mut self, state: &mut State, pass: &RunPass, _: &[Seen], schemas: &[String]) -> Result<(), Problem> {
        if self.sent.is_none() || state.chain[1].is_some() {
            return Ok(());
        }
        let RunStatement { index, name, must_show, repeatable, .. } = &pass.statements[0];
        let before = state.chain[0].clone().unwrap_or_default();
        let mut changed = schemas.iter().filter(|schema| **schema != before);
        match (changed.next(), self.reply) {
            (Some(first), _) if changed.any(|other| other != first) => {
                return Err(Problem::unknown("After the statement the nodes have more than two different schemas."));
            }
            (Some(first), _) => state.chain[1] = Some(first.clone()),
            (None, Some(Reply::Failed)) => self.record_never_ran(),
            // The statement succeeded without changing the definition, as OPTIMIZE, GRANT or IF NOT EXISTS do.
            (None, Some(Reply::Done) | None) => {
                state.chain[1] = Some(before);
                state.nodes.iter_mut().for_each(|node| node.done = 1);
            }
            // The reply was lost, but the statement either never ran or is safe to send again.
            (None, Some(Reply::Unheard)) if *must_show || *repeatable => self.record_never_ran(),
            (None, Some(Reply::Unheard)) => {
                return Err(Problem::unknown(format!(
                    "It is unknown whether statement {index} ({name}) ran: its answer was lost, the definition does not show it, and \
                     sending it twice could lose rows or undo it. Check its effect on the nodes. Then close this run with `schema \
                     abort --forget`, and apply what is missing."
                )));
            }
        }
        Ok(())
    }

    /// Compares the server's reply with what the nodes hold.
    fn counted(&mut self, state: &mut State, pass: &RunPass) -> Result<(), Problem> {
        let shows = state.chain[1].is_some() && state.chain[0] != state.chain[1];
        let Some(reply) = self.reply.take_if(|reply| shows || *reply != Reply::Unheard) else { return Ok(()) };
        let forward = self.sent == Some(Direction::Forward);
        if !shows || state.nodes.iter().any(|node| node.done == usize::from(forward)) {
            return Ok(());
        }
        if reply == Reply::Done {
            let RunStatement { index, name, .. } = &pass.statements[0];
            let done = if forward { "done" } else { "undone" };
            return Err(Problem::unknown(format!(
                "The server has answered that statement {index} ({name}) is {done}, and no node shows it."
            )));
        }
        self.record_never_ran();
        Ok(())
    }
}

impl Toi {
    /// Records that the last thing sent did not run. If that was the inverse, the statement itself still counts as sent.
    fn record_never_ran(&mut self) {
        self.sent = (self.sent == Some(Direction::Back)).then_some(Direction::Forward);
        self.reply = None;
    }
}
