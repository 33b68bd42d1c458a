//! The statements that got an error from `migrate` itself, and have not run since.
//!
//! A tool may catch such an error, go on, and exit with 0. Its later statements still run: after an error, tools release their
//! locks, mark the failure, undo a step or try another spelling, and none of that can be told from raising the version.

use std::time::Instant;

use crate::failure::Failure;

/// The most statements that are remembered. A service gets statements without end.
const MAX_REFUSED: usize = 1_000;

/// An error that the server would not have given the plain client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refusal {
    pub(crate) failure: Failure,
    /// The command that runs the statement without the tool, if another session can.
    pub(crate) apply_command: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct Refused {
    /// Identifies the statement, its values and its default database.
    digest: String,
    /// The beginning of the statement, without secrets.
    pub(crate) statement: String,
    pub(crate) refusal: Refusal,
    pub(crate) at: Instant,
    /// The tool has changed something since, so it may not send the statement again.
    pub(crate) has_gone_on: bool,
}

/// In the order of their last refusals, over all connections.
#[derive(Debug, Default)]
pub(super) struct RefusedStatements(pub(super) Vec<Refused>);

impl RefusedStatements {
    pub(super) fn note_refusal(&mut self, digest: String, statement: String, refusal: Refusal) {
        self.0.retain(|earlier| earlier.digest != digest);
        if self.0.len() < MAX_REFUSED {
            self.0.push(Refused { digest, statement, refusal, at: Instant::now(), has_gone_on: false });
        }
    }

    /// A change has run, or was skipped because an earlier start has run it.
    pub(super) fn note_success(&mut self, digest: &str) {
        self.0.retain(|earlier| earlier.digest != digest);
        self.0.iter_mut().for_each(|earlier| earlier.has_gone_on = true);
    }
}
