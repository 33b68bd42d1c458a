//! What a run is for and how far it has come, in the words of the journal. All commands that take the lease share them.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::ending::Outcome;

/// The command that a run belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunKind {
    /// `schema apply`, or one change of a migration tool.
    #[default]
    Apply,
    /// `schema upgrade run`.
    Upgrade,
    BalancerCheck,
    Lock,
    Migrate,
    /// `schema plan --calibrate`.
    Calibrate,
    /// `schema apply` where files are only recorded, as with `--baseline`.
    Record,
    /// `schema purge` of old tables that were kept for a swap back.
    Purge,
}

impl RunKind {
    /// The kinds of run that change none of the user's objects themselves, so that nothing is left to do when their process dies.
    pub(crate) const NEEDING_NO_RECOVERY: [Self; 5] =
        [Self::Lock, Self::Migrate, Self::Calibrate, Self::Record, Self::Purge];

    /// The command that continues such a run after it has stopped.
    pub(crate) fn resume_command(self) -> &'static str {
        match self {
            Self::Upgrade => "schema upgrade resume",
            Self::BalancerCheck => "schema balancer check",
            _ => "schema resume",
        }
    }
}

/// How far a run has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunState {
    /// The run has not recorded an end. Its process may have died.
    #[default]
    Running,
    /// The run stopped half-way, and can be resumed.
    Stopped,
    /// The run stopped, and the outcome of a step is unknown.
    Unknown,
    Done,
    /// The run was rolled back at the user's request.
    RolledBack,
    /// A precondition did not hold, and nothing was changed.
    Refused,
    /// Something could not be seen, and nothing was changed.
    Unobservable,
    /// The run failed, and everything is as before.
    Undone,
    /// A migration tool or a calibration failed.
    Failed,
    /// A person closed the run with `schema abort --forget`.
    Forgotten,
    /// The run's process died, and left nothing to do. Only reports use this state; the journal still has `running`.
    CutOff,
}

impl RunState {
    /// The states in which something is left to do or decide.
    pub(crate) const OPEN: [Self; 3] = [Self::Running, Self::Stopped, Self::Unknown];
}

impl From<Outcome> for RunState {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Done => Self::Done,
            Outcome::RolledBack => Self::RolledBack,
            Outcome::Refused => Self::Refused,
            Outcome::Unobservable => Self::Unobservable,
            Outcome::Undone => Self::Undone,
            Outcome::Resumable => Self::Stopped,
            Outcome::Unknown => Self::Unknown,
        }
    }
}

impl fmt::Display for RunKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl fmt::Display for RunState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_are_those_that_journals_hold() {
        for word in ["apply", "upgrade", "balancer-check", "lock", "migrate", "calibrate"] {
            assert_eq!(serde_json::from_value::<RunKind>(word.into()).unwrap().to_string(), word);
        }
        for word in "running stopped unknown done rolled_back refused unobservable undone failed forgotten".split(' ') {
            assert_eq!(serde_json::from_value::<RunState>(word.into()).unwrap().to_string(), word);
        }
    }
}
