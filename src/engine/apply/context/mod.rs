//! What every driver of a schema change works with: the plan, the sessions with the nodes, and the run.

mod aborts;
pub(crate) mod fence;
pub(crate) mod migration_session;
pub(crate) mod saved_values;
pub(crate) mod tool_request;

use std::collections::BTreeMap;
use std::time::Duration;

use super::nodes::Nodes;
use super::safeguard::gtid::Reserved;
use crate::cluster::facts::Snapshots;
use crate::cluster::{ClusterError, Session, View};
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::pacer::Pacer;
use crate::engine::runtime::replicas::LogPosition;
use crate::engine::runtime::signals::Halt;
use crate::event::{Event, Seconds};
use crate::ordering::CLUSTER_HANG;
use crate::plan::{Inflow, Plan, PlannedStatement};
use crate::run::{Answer, Direction, Fault, FaultKind, Measured};
use crate::server_error;
use crate::sql::{SessionSetup, TableName};
use crate::verify::indexes::IndexCheck;
use aborts::AbortCounter;
use fence::Watcher;
use migration_session::SessionKeeper;
use tool_request::ToolRequest;

/// The interval for polling a node while the run waits for it.
pub(crate) const POLL: Duration = Duration::from_millis(10);

/// The state that all drivers of a run share. State that belongs to one method stays in that method's driver.
pub(crate) struct Context<'a> {
    pub(crate) run: ActiveRun<'a>,
    pub(crate) plan: &'a Plan,
    /// The number of the pass that the present action belongs to.
    pub(crate) pass: usize,
    pub(crate) nodes: Nodes,
    /// [`Plan::runs_node_by_node`], which is asked at every step.
    pub(crate) runs_node_by_node: bool,
    /// The members at the last survey.
    pub(crate) view: Option<View>,
    /// The signs of rows that fire no trigger, from before the pass's copy was last filled.
    pub(crate) inflow: Inflow,
    pub(crate) session: SessionKeeper,
    pub(crate) watcher: Watcher,
    pub(crate) request: ToolRequest,
    pub(crate) pacer: Pacer,
    pub(crate) halt: Halt,
    /// The GTIDs reserved for statements that run node by node. They are saved in the journal.
    pub(crate) gtids: Option<Reserved>,
    pub(crate) seconds: Seconds,
    /// The time of each pass, without pauses.
    pub(crate) pass_seconds: BTreeMap<usize, f64>,
    pub(crate) aborts: AbortCounter,
    /// The duration of the last DDL statement that ran on a single node.
    pub(crate) last_ddl: Duration,
    /// The duration of each statement on each node, for the estimates of later plans.
    pub(crate) measured: Vec<Measured>,
    /// A statement was held back because its table has grown too large for TOI.
    pub(crate) outgrown: bool,
    /// For each node, the snapshots that were open when the pass's copy had got its last chunk.
    pub(crate) old_snapshots: Option<Vec<Snapshots>>,
    /// Where the nodes' binary logs stood then, if a roll was still to come.
    pub(crate) last_chunk_at: BTreeMap<String, LogPosition>,
    pub(crate) copy_indexes: CopyIndexes,
    /// The percentage of its rows that the pass's copy had when it last reported.
    pub(crate) copied: Option<u64>,
}

/// What was found in the rolled indexes of the pass's copy.
#[derive(Default)]
pub(crate) struct CopyIndexes {
    /// By the names of the nodes that have read them in their turns.
    pub(crate) in_turns: BTreeMap<String, IndexCheck>,
    pub(crate) on_all: Option<IndexCheck>,
}

impl<'a> Context<'a> {
    pub(crate) fn new(run: ActiveRun<'a>, plan: &'a Plan, mut nodes: Nodes) -> Self {
        nodes.speller.accepts_hang = plan.accepts(CLUSTER_HANG);
        nodes.sender.wait_as_planned(&plan.policy);
        nodes.spares_absent = !plan.away.is_empty();
        nodes.heartbeat = Some(run.writer.heartbeat());
        let (session, watcher, request, pacer, halt, seconds, last_ddl, measured) = Default::default();
        Self {
            run,
            plan,
            pass: 0,
            nodes,
            runs_node_by_node: plan.runs_node_by_node(),
            view: None,
            inflow: Inflow::default(),
            session,
            watcher,
            request,
            pacer,
            halt,
            gtids: None,
            pass_seconds: BTreeMap::new(),
            aborts: AbortCounter::default(),
            seconds,
            last_ddl,
            measured,
            outgrown: false,
            old_snapshots: None,
            last_chunk_at: BTreeMap::new(),
            copy_indexes: CopyIndexes::default(),
            copied: None,
        }
    }

    /// Reports an event. If the event says that a statement finished, its duration is also kept for later estimates.
    pub(crate) fn report(&mut self, event: Event) {
        match &event {
            Event::DdlFinished { node, statement, seconds, error: None, .. } => {
                self.last_ddl = Duration::from_secs_f64(*seconds);
                self.measured.push(Measured { statement: *statement, node: Some(node.clone()), seconds: *seconds });
            }
            Event::ToiFinished { statement, seconds, error: None } => {
                self.measured.push(Measured { statement: *statement, node: None, seconds: *seconds });
            }
            // The expected number is an estimate, so only a complete copy says 100.
            Event::RowsProgress { rows, pace: Some(pace), .. } => {
                self.copied = Some((rows * 100 / pace.rows_expected.max(1)).min(99));
            }
            Event::Verified { .. } => self.copied = None,
            _ => {}
        }
        self.run.reporter.report(event);
    }

    pub(crate) fn hint(&self, text: impl Into<String>) {
        self.run.reporter.hint(None, text);
    }

    pub(crate) fn node_name(&self, node: usize) -> String {
        self.nodes.name(node)
    }

    /// The monitoring session of a node.
    pub(crate) async fn observer(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.nodes.observer(node).await
    }

    /// Sends DDL for the journal's database from there: a replica with `replicate_do_db` goes by the default database.
    pub(crate) async fn change_journal(&mut self, sql: &str) -> Result<(), ClusterError> {
        let enter = SessionSetup::in_database(self.nodes.speller.home());
        self.sender().send_own_ddl(&enter, sql).await
    }

    /// Creates a helper table in the journal's database if it is missing, and returns its quoted name.
    pub(crate) async fn ensure_helper_table(&mut self, name: &str, columns: &str) -> Result<String, ClusterError> {
        let table = format!("{}.{name}", self.run.writer.database());
        match self.nodes.writer_observer().await?.query(&format!("SELECT 1 FROM {table} LIMIT 0")).await {
            Err(error) if error.code() == Some(server_error::NO_SUCH_TABLE) => {
                let create = format!("CREATE TABLE IF NOT EXISTS {table} ({columns}) ENGINE=InnoDB");
                self.change_journal(&create).await?;
            }
            answer => drop(answer?),
        }
        Ok(table)
    }

    pub(crate) fn statements(&self) -> Vec<&'a PlannedStatement> {
        self.plan.statements_of(self.pass)
    }

    /// The statement at this zero-based position of the current pass.
    pub(crate) fn statement(&self, place: usize) -> Option<&'a PlannedStatement> {
        self.statements().get(place).copied()
    }

    /// The number in the plan of the current pass's first statement.
    pub(crate) fn first_index(&self) -> usize {
        self.statement(0).map_or(0, |statement| statement.index)
    }

    /// Returns a statement's index in the plan, the SQL to send in this direction, and its session setup.
    pub(crate) fn sql_to_send(&self, place: usize, direction: Direction) -> Option<(usize, String, SessionSetup)> {
        let statement = self.statement(place)?;
        Some((statement.index, sql_of(statement, direction)?.to_owned(), statement.source.setup()))
    }

    /// Like [`Self::sql_to_send`], for a node's turn in a roll. In a copy, that builds the indexes of a shadow table.
    pub(crate) fn rolled_sql_to_send(
        &self,
        place: usize,
        direction: Direction,
    ) -> Option<(usize, String, SessionSetup)> {
        let Some(&(table, late)) = self.plan.index_builds(self.pass).get(place) else {
            return self.sql_to_send(place, direction);
        };
        let settings = self.sql_to_send(0, Direction::Forward).map(|(.., setup)| setup).unwrap_or_default();
        let setup = settings.and(&SessionSetup::in_database(&*table.table.database));
        Some((table.statement, late.build_statement(&table.shadow()), setup))
    }

    /// The table that [`Self::rolled_sql_to_send`] changes.
    pub(crate) fn rolled_table(&self, place: usize) -> Option<TableName> {
        match self.plan.index_builds(self.pass).get(place) {
            Some((table, _)) => Some(table.shadow()),
            None => self.statement(place)?.table(),
        }
    }

    pub(crate) async fn close_sessions(&mut self) {
        self.run.stop_sampling().await;
        self.nodes.close_observers().await;
    }
}

pub(crate) fn failed(text: impl Into<String>) -> Fault {
    Fault::new(FaultKind::Failed, text)
}

impl From<ClusterError> for Fault {
    fn from(error: ClusterError) -> Self {
        failed_by(&error, error.to_string())
    }
}

/// A fault with the given message that keeps the number of the server's error.
pub(crate) fn failed_by(error: &ClusterError, text: impl Into<String>) -> Fault {
    Fault { error: error.number(), is_passing: error.is_transient(), ..failed(text) }
}

/// Turns the error of a repeatable action into an answer: `Unsure` if a survey must find out what happened, else `Failed`.
pub(crate) fn answer_for_error(error: ClusterError) -> Answer {
    match error.outcome_unknown() || error.is_not_ready() {
        true => Answer::Unsure(error.to_string()),
        false => Answer::Failed(error.into()),
    }
}

/// `None` for a statement without an inverse, and for one that the journal has not kept because of a secret.
pub(crate) fn sql_of(statement: &PlannedStatement, direction: Direction) -> Option<&str> {
    let sql = match direction {
        Direction::Forward => &statement.execute,
        Direction::Back => statement.rollback.as_ref()?.sql.as_ref()?,
    };
    (!sql.is_empty()).then_some(sql)
}
