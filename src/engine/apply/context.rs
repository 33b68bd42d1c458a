//! What every driver of a schema change works with: the plan, the sessions with the nodes, and the run.

use std::time::Duration;

use serde_json::{Value, json};

use super::nodes::Nodes;
use super::session::connection::SessionKeeper;
use super::step::fence::Watcher;
use super::step::gtid::Reserved;
use super::tool_request::ToolRequest;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::pacer::Pacer;
use crate::engine::runtime::signals::Halt;
use crate::engine::scratch::session::AS_SENT;
use crate::event::{Event, Seconds};
use crate::plan::{Plan, PlannedStatement};
use crate::run::{Answer, Direction, Fault, FaultKind};
use crate::server_error;

/// How often a node is looked at while something is waited for.
pub(crate) const POLL: Duration = Duration::from_millis(10);

/// Holds nothing that belongs to one method; each driver keeps its own state.
pub(crate) struct Context<'a> {
    pub(crate) run: ActiveRun<'a>,
    pub(crate) plan: &'a Plan,
    /// The number of the pass that the present action belongs to.
    pub(crate) pass: usize,
    pub(crate) nodes: Nodes,
    pub(crate) session: SessionKeeper,
    pub(crate) watcher: Watcher,
    pub(crate) request: ToolRequest,
    pub(crate) pacer: Pacer,
    pub(crate) halt: Halt,
    /// The GTIDs for what runs node by node. They go into the journal.
    pub(crate) gtids: Option<Reserved>,
    pub(crate) seconds: Seconds,
    /// How long the last statement took that ran on one node.
    pub(crate) last_ddl: Duration,
    /// How long each statement took on each node, for the estimates of later plans.
    pub(crate) measured: Vec<Value>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(run: ActiveRun<'a>, plan: &'a Plan, nodes: Nodes) -> Self {
        let (session, watcher, request, pacer, halt, seconds, last_ddl, measured) = Default::default();
        Self {
            run,
            plan,
            pass: 0,
            nodes,
            session,
            watcher,
            request,
            pacer,
            halt,
            gtids: None,
            seconds,
            last_ddl,
            measured,
        }
    }

    /// Reports an event, and keeps what it says of a statement's time.
    pub(crate) fn report(&mut self, event: Event) {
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

    pub(crate) fn hint(&self, text: impl Into<String>) {
        self.run.reporter.hint(None, text);
    }

    /// The name of a node, for events.
    pub(crate) fn name(&self, node: usize) -> String {
        self.nodes.name(node)
    }

    /// A session for looking at a node.
    pub(crate) async fn observer(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.nodes.observer(node).await
    }

    /// The quoted name of a table in the journal's database, which is made where it is missing.
    pub(crate) async fn own_table(&mut self, name: &str, columns: &str) -> Result<String, ClusterError> {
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
    pub(crate) fn statements(&self) -> Vec<&'a PlannedStatement> {
        self.plan.statements_of(self.pass)
    }

    /// A statement by its place in the pass.
    pub(crate) fn statement(&self, place: usize) -> Option<&'a PlannedStatement> {
        self.statements().get(place).copied()
    }

    /// A statement's index, what is sent for it, and what goes before it in the same session: `; USE db; SET ...`.
    pub(crate) fn text(&self, place: usize, direction: Direction) -> Option<(usize, String, String)> {
        let statement = self.statement(place)?;
        let sql = match direction {
            Direction::Forward => statement.execute.clone(),
            Direction::Back => statement.rollback.as_ref()?.sql.clone()?,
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
    pub(crate) async fn close_sessions(&mut self) {
        self.run.stop_sampling().await;
        self.nodes.leave().await;
    }
}

/// A step that was tried and failed.
pub(crate) fn failed(text: impl Into<String>) -> Fault {
    Fault::new(FaultKind::Failed, text)
}

impl From<ClusterError> for Fault {
    fn from(error: ClusterError) -> Self {
        failed_by(&error, error.to_string())
    }
}

/// A step that failed with an error of the server, in words of its own.
pub(crate) fn failed_by(error: &ClusterError, text: impl Into<String>) -> Fault {
    Fault { error: error.number(), ..failed(text) }
}

/// The answer of an action that may be repeated: where its outcome is unknown, a survey finds it out.
pub(crate) fn answer(error: ClusterError) -> Answer {
    match error.outcome_unknown() || error.is_not_ready() {
        true => Answer::Unsure(error.to_string()),
        false => Answer::Failed(error.into()),
    }
}
