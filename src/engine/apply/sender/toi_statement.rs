//! A statement that is handed to the sender for TOI.

use futures_util::future::LocalBoxFuture;

use super::toi_session::Via;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::safeguard::speller::Request;
use crate::run::{Answer, Fault, FaultKind};
use crate::sql::{SessionSetup, TableName};

/// What a caller verifies after all waits, just before its statement. Clients may be waiting meanwhile.
pub(crate) trait LastCheck {
    fn verify<'f>(&'f self, nodes: &'f mut Nodes) -> LocalBoxFuture<'f, Result<(), SendError>>;
}

/// A statement for all nodes at once.
#[derive(Clone)]
pub(crate) struct ToiStatement<'a> {
    pub(crate) request: Request<'a>,
    pub(crate) via: Via<'a>,
    /// The number of the plan's statement that this one is, or serves.
    pub(crate) number: usize,
    /// It makes or undoes the change, and does not only prepare or clean up. It gets events, and relies on the fences.
    pub(crate) is_decisive: bool,
    /// The plan has allowed this DROP or TRUNCATE in TOI only because it deletes no file there.
    pub(crate) must_rename: bool,
    pub(crate) last_check: Option<&'a dyn LastCheck>,
}

impl<'a> ToiStatement<'a> {
    /// This program's own DDL, in a session with this setup.
    pub(crate) fn own(setup: &'a SessionSetup, sql: &'a str) -> Self {
        let (request, via) = (Request::own(sql), Via::Run(setup));
        Self { request, via, number: 0, is_decisive: false, must_rename: false, last_check: None }
    }

    /// This program's own DDL that prepares the pass's change, or cleans up after it. It may quote the pass's statement.
    pub(crate) fn of_pass<'p: 'a>(pass: CurrentPass<'p>, setup: &'a SessionSetup, sql: &'a str) -> Self {
        let request = Request { source: pass.statement(0).map(|statement| &statement.source), ..Request::own(sql) };
        Self { request, number: pass.first_index(), ..Self::own(setup, sql) }
    }

    /// This program's own DDL, sent from a certain node in the middle of DDL on each node.
    pub(super) fn from_node(node: usize, setup: &'a SessionSetup, sql: &'a str) -> Self {
        Self { via: Via::Node(node, setup), ..Self::own(setup, sql) }
    }

    /// For the DROP of a table to which triggers on these tables have written.
    pub(crate) fn after_triggers_on(self, former_writers: &'a [TableName]) -> Self {
        Self { request: Request { former_writers, ..self.request }, ..self }
    }

    /// Marks the statement as the one that makes or undoes the change.
    pub(crate) fn decisive(self) -> Self {
        Self { is_decisive: true, ..self }
    }

    /// What the outcome of `Sender::in_toi` means for the action that has sent this statement.
    pub(crate) fn answer(&self, sent: Result<(), SendError>) -> Answer {
        match sent.map_or_else(|error| error.answer(self.number), |()| Answer::Done) {
            // Before a statement of its own, the run may have made something that it must remove.
            Answer::Failed(fault) if self.request.is_own && self.last_check.is_none() => {
                Answer::Failed(Fault { kind: FaultKind::Failed, ..fault })
            }
            answer => answer,
        }
    }
}
