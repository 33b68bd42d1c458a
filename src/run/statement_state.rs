//! What has become of each statement of a run: applied, undone, partly applied or not run.

use serde::{Deserialize, Serialize};

use super::method_state::{MethodState, Rows};
use super::plan::RunPlan;
use super::standing::{Holds, Standing};
use super::state::State;
use crate::plan::files::progress::Reached;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StatementState {
    /// Every node holds the statement.
    Applied,
    /// A node has held the statement, and its inverse has run.
    Undone,
    /// Only some nodes hold the statement, or it may have changed a part of its rows.
    PartlyApplied,
    /// The statement was never sent, or has failed without a change.
    NotRun,
}

impl StatementState {
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Undone => "undone",
            Self::PartlyApplied => "partly applied",
            Self::NotRun => "not run",
        }
    }

    /// Whether the statement has left a change.
    pub(crate) const fn has_left_change(self) -> bool {
        matches!(self, Self::Applied | Self::PartlyApplied)
    }
}

/// A statement of a run, by its number in the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatementResult {
    pub index: usize,
    pub state: StatementState,
}

impl State {
    /// The state of every statement that the run sends.
    pub(crate) fn results(&self, plan: &RunPlan) -> Vec<StatementResult> {
        let of_pass = plan.passes.get(self.pass).map_or(&[][..], |pass| &pass.statements);
        // The chain gets the fingerprint after a statement only from a node that holds it.
        let was_held = |index: usize| {
            let place = of_pass.iter().position(|statement| statement.index == index);
            let fingerprints = place.and_then(|place| self.chain.get(place..place + 2));
            matches!(fingerprints, Some([Some(before), Some(after)]) if before != after)
        };
        let statements = Standing::of(plan, self).statements.into_iter().map(|statement| {
            let all = |holds: Holds| statement.on.iter().all(|it| *it == holds);
            let state = match (all(Holds::Yes), all(Holds::No)) {
                (true, _) => StatementState::Applied,
                (_, true) if was_held(statement.index) => StatementState::Undone,
                (_, true) => StatementState::NotRun,
                _ => StatementState::PartlyApplied,
            };
            StatementResult { index: statement.index, state }
        });
        statements.collect()
    }

    /// How far the run has come, once its unfinished pass is rolled back. Committed rows are never rolled back.
    pub(crate) fn reached(&self) -> Reached {
        if let Some(passes) = self.batch {
            return Reached::WithinBatch { first: self.pass, passes };
        }
        match self.method {
            MethodState::Rows(Rows { begun: true, .. }) => Reached::Within(self.pass),
            MethodState::Rows(Rows { next: Some(next), .. }) => Reached::Statement(next),
            _ => Reached::Before(self.pass),
        }
    }

    /// Whether the run stands between two statements, so that `schema abort` has nothing to undo.
    pub(crate) fn is_between_statements(&self, plan: &RunPlan) -> bool {
        let in_force = [self.method.window(), self.method.guards(), self.method.copy()];
        self.nodes.iter().all(|node| node.done == 0 && node.in_service() && !node.stands_in)
            && !in_force.iter().any(|extent| extent.is_there())
            && self.results(plan).iter().all(|result| result.state != StatementState::PartlyApplied)
    }
}

/// Such as `1 to 3 applied; 4 undone; 5 not run`.
pub(crate) fn in_words(results: &[StatementResult]) -> String {
    let group = |group: &[StatementResult]| match group {
        [first, .., last] => format!("{} to {} {}", first.index, last.index, first.state.words()),
        _ => format!("{} {}", group[0].index, group[0].state.words()),
    };
    results.chunk_by(|one, next| one.state == next.state).map(group).collect::<Vec<_>>().join("; ")
}
