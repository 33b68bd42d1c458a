//! What every driver of a schema change works with: the plan, the sessions with the nodes, and the run.

use std::time::Duration;

use serde_json::{Value, json};

use super::active_run::ActiveRun;
use super::fence::Watcher;
use super::gtid::Reserved;
use super::migrate::ToolRequest;
use super::migration_session::SessionKeeper;
use super::nodes::Nodes;
use super::trial::AS_SENT;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::event::{Event, Seconds};
use crate::plan::{Plan, PlannedStatement};
use crate::run::{Answer, Direction, Fault, FaultKind};
use crate::server_error;

/// How often a node is looked at while something is waited for.
pub(super) const POLL: Duration = Duration::from_millis(10);

/// Holds nothing that belongs to one method; each driver keeps its own state.
pub(super) struct Context<'a> {
    pub(super) run: ActiveRun<'a>,
    pub(super) plan: &'a Plan,
    /// The number of the pass that the present action belongs to.
    pub(super) pass: usize,
    pub(super) nodes: Nodes,
    pub(super) session: SessionKeeper,
    pub(super) watcher: Watcher,
    pub(super) request: ToolRequest,
    /// The GTIDs for what runs node by node. They go into the journal.
    pub(super) gtids: Option<Reserved>,
    pub(super) seconds: Seconds,
    /// How long the last statement took that ran on one node.
    pub(super) last_ddl: Duration,
    /// How long each statement took on each node, for the estimates of later plans.
    pub(super) measured: Vec<Value>,
}

impl<'a> Context<'a> {
    pub(super) fn new(run: ActiveRun<'a>, plan: &'a Plan, nodes: Nodes) -> Self {
        let (session, watcher, request, seconds, last_ddl, measured) = Default::default();
        Self { run, plan, pass: 0, nodes, session, watcher, request, gtids: None, seconds, last_ddl, measured }
    }

    /// Reports an event, and keeps what it says of a statement's time.
    pub(super) fn report(&mut self, event: Event) {
        match &event {
            Event::DdlFinished { node, statement, seconds, error: None, .. } => {
                self.last_ddl = Duration::from_secs_f64(*seconds);
                self.measured.push(json!({ "statement": statement, "node": node, "seconds": seconds }));
            }
            Event::ToiFinished { statement, seconds, error: None } => {
                self.measured.push(json!({ "statement": statement, "seconds": seconds }));
            }
            _ => {}
        }
        self.run.reporter.report(event);
    }

    pub(super) fn hint(&self, text: impl Into<String>) {
        self.run.reporter.hint(None, text);
    }

    /// The name of a node, for events.
    pub(super) fn name(&self, node: usize) -> String {
        self.nodes.name(node)
    }

    /// A session for looking at a node.
    pub(super) async fn observer(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.nodes.observer(node).await
    }

    /// The quoted name of a table in the journal's database, which is made where it is missing.
    pub(super) async fn own_table(&mut self, name: &str, columns: &str) -> Result<String, ClusterError> {
        let table = format!("{}.{name}", self.run.writer.database());
        match self.nodes.writer_observer().await?.query(&format!("SELECT 1 FROM {table} LIMIT 0")).await {
            Err(error) if error.code() == Some(server_error::NO_SUCH_TABLE) => {
                let mut session = self.nodes.on_writer().await?;
                let create = format!("CREATE TABLE IF NOT EXISTS {table} ({columns}) ENGINE=InnoDB");
                session.execute(&create, Some(Duration::from_secs(60))).await?;
                session.close().await;
                // A trigger on another node may write to it at once.
                for node in self.nodes.others() {
                    self.observer(node).await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
                }
            }
            answer => drop(answer?),
        }
        Ok(table)
    }

    /// The statements of the pass.
    pub(super) fn statements(&self) -> Vec<&'a PlannedStatement> {
        self.plan.statements_of(self.pass)
    }

    /// A statement by its place in the pass.
    pub(super) fn statement(&self, place: usize) -> Option<&'a PlannedStatement> {
        self.statements().get(place).copied()
    }

    /// A statement's index, what is sent for it, and what goes before it in the same session: `; USE db; SET ...`.
    pub(super) fn text(&self, place: usize, direction: Direction) -> Option<(usize, String, String)> {
        let statement = self.statement(place)?;
        let sql = match direction {
            Direction::Forward => statement.execute.clone(),
            Direction::Back => statement.way_back.as_ref()?.sql.clone()?,
        };
        if sql.is_empty() {
            return None;
        }
        let mut before = String::new();
        if let Some(database) = &statement.source.database {
            before.push_str(&format!("; USE {}", quote_name(database)));
        }
        for set in &statement.source.session {
            // A comment may end the line.
            before.push_str(&format!("\n; {}\n; {AS_SENT}", set.trim().trim_end_matches(';')));
        }
        Some((statement.index, sql, before))
    }

    /// Ends all sessions politely.
    pub(super) async fn close_sessions(&mut self) {
        self.run.stop_sampling().await;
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

/// The answer of an action that may be repeated: where its outcome is unknown, a survey finds it out.
pub(super) fn answer(error: ClusterError) -> Answer {
    match error.outcome_unknown() || error.is_not_ready() {
        true => Answer::Unsure(error.to_string()),
        false => Answer::Failed(error.into()),
    }
}
