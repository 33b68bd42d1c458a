//! Everything that the actions of a run work with. Each action has its part in a file of its own, and none of these calls back
//! one that calls it: `drive` and `survey` are at the top, `nodes` and `events` at the bottom.

use std::collections::BTreeSet;
use std::time::Duration;

use super::events::Reporter;
use super::journal_writer::JournalWriter;
use super::migrate::ToolRequest;
use super::nodes::Nodes;
use super::sampler::Sampler;
use super::tape::Tape;
use super::trial::AS_SENT;
use super::under_way::Roll;
use crate::balancer::Fleet;
use crate::cluster::{ClusterError, Connector, Session, quote_name};
use crate::plan::facts::TableName;
use crate::plan::{Plan, PlannedStatement};
use crate::run::{Direction, Event, EventSink, Fault, FaultKind, Seconds};

/// What a run works with.
pub(super) struct Executor<'a> {
    pub(super) plan: Plan,
    pub(super) nodes: Nodes,
    pub(super) fleet: Fleet,
    pub(super) reporter: Reporter<'a>,
    pub(super) seconds: Seconds,
    /// The journal's writer; `None` until something is about to be changed.
    pub(super) writer: Option<JournalWriter>,
    /// Samples the cluster's health meanwhile.
    pub(super) sampler: Option<Sampler>,
    pub(super) request: ToolRequest,
    pub(super) roll: Roll,
    /// The tables of which it was said that somebody else has changed them.
    pub(super) changed: BTreeSet<TableName>,
}

impl<'a> Executor<'a> {
    pub(super) fn new(
        connector: Connector,
        fleet: Fleet,
        plan: Plan,
        sink: &'a mut dyn EventSink,
    ) -> Result<Self, ClusterError> {
        Ok(Self {
            nodes: Nodes::new(connector, &plan.nodes)?,
            plan,
            fleet,
            reporter: Reporter::new(sink),
            seconds: Seconds::default(),
            writer: None,
            sampler: None,
            request: ToolRequest::default(),
            roll: Roll::default(),
            changed: BTreeSet::new(),
        })
    }

    /// The run has an id from now on.
    pub(super) fn adopt(&mut self, writer: JournalWriter) {
        writer.run().clone_into(&mut self.reporter.run);
        self.fleet.ask_before_repairs(writer.permit());
        self.writer = Some(writer);
    }

    /// The run is watched, and its events are kept.
    pub(super) async fn watch(&mut self, tape: Tape) {
        self.sampler = Some(Sampler::start(&self.nodes.connector, &tape));
        if let Some(writer) = &mut self.writer {
            writer.record(tape).await;
        }
    }

    /// Reports an event.
    pub(super) fn tell(&mut self, event: Event) {
        self.reporter.tell(event);
    }

    pub(super) fn hint(&mut self, text: impl Into<String>) {
        self.reporter.hint(text);
    }

    /// The name of a node, for events.
    pub(super) fn name(&self, node: usize) -> String {
        self.nodes.name(node)
    }

    /// A session for looking at a node.
    pub(super) async fn observer(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.nodes.observer(node).await
    }

    /// The statements of a pass.
    pub(super) fn statements(&self, pass: usize) -> Vec<&PlannedStatement> {
        self.plan.statements_of(pass)
    }

    /// A statement by its place in a pass.
    pub(super) fn statement(&self, pass: usize, place: usize) -> Option<&PlannedStatement> {
        self.statements(pass).get(place).copied()
    }

    /// A statement's index, what is sent for it, and what goes before it in the same session: `; USE db; SET ...`.
    pub(super) fn text(&self, pass: usize, place: usize, direction: Direction) -> Option<(usize, String, String)> {
        let statement = self.statement(pass, place)?;
        let sql = match direction {
            Direction::Forward => statement.execute.clone(),
            Direction::Back => statement.way_back.as_ref()?.sql.clone()?,
        };
        if sql.is_empty() {
            return None;
        }
        let mut before = String::new();
        if let Some(database) = &statement.database {
            before.push_str(&format!("; USE {}", quote_name(database)));
        }
        for set in &statement.session {
            // A comment may end the line.
            before.push_str(&format!("\n; {}\n; {AS_SENT}", set.trim().trim_end_matches(';')));
        }
        Some((statement.index, sql, before))
    }

    /// Ends all sessions politely.
    pub(super) async fn close_sessions(&mut self) {
        if let Some(sampler) = self.sampler.take() {
            sampler.stop().await;
        }
        self.nodes.leave().await;
    }
}

/// A step that was tried and failed.
pub(super) fn failed(text: impl Into<String>) -> Fault {
    Fault::new(FaultKind::Failed, text)
}

impl From<ClusterError> for Fault {
    fn from(error: ClusterError) -> Self {
        failed_by(&error, error.to_string())
    }
}

/// A step that failed with an error of the server, in words of its own.
pub(super) fn failed_by(error: &ClusterError, text: impl Into<String>) -> Fault {
    Fault { error: error.number(), ..failed(text) }
}

/// How long a look at a node may take while something is waited for.
pub(super) const POLL: Duration = Duration::from_millis(10);
/// Why a statement has no text to be sent.
pub(super) const NOT_KEPT: &str = "The text of this statement is not in the journal, because it may contain a secret. Nothing was \
    sent. End the run with `schema abort`, and apply the rest from its file.";
