//! The nodes of a run, by their numbers in the plan, and the sessions with them.

pub(crate) mod procedure_cache;
mod replication;
mod silent;
mod steps;
mod streaming_gate;
mod streaming_watch;

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use futures_util::future::LocalBoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::safeguard::barrier::LocalChanges;
use super::safeguard::clients::Clients;
use super::safeguard::mode::Mode;
use super::safeguard::reloads::Reloads;
use super::safeguard::sender_state::SenderState;
use super::safeguard::speller::Speller;
use super::safeguard::upkeep::Upkeep;
use crate::cluster::facts::inflow;
use crate::cluster::journal::Journal;
use crate::cluster::sql_threads::SqlThread;
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::config::{BalancerSettings, Settings};
use crate::engine::runtime::journal_writer::Heartbeat;
use crate::engine::runtime::node_state::{Provider, provider};
use crate::engine::runtime::wait::Wait;
use crate::engine::scratch::session::unreplicated;
use crate::join::join_all;
use crate::plan::Inflow;
use crate::server_error;
use procedure_cache::ProcedureCache;
use streaming_gate::StreamingGate;
use streaming_watch::StreamingWatch;

/// A short `drain_timeout` is no reason to leave triggers half-made.
const MIN_DDL_PATIENCE: Duration = Duration::from_secs(10);

pub(crate) struct Nodes {
    pub(crate) connector: Connector,
    pub(crate) all: Vec<Node>,
    /// The index of the node to which DML and TOI statements are sent.
    pub(crate) writer: usize,
    /// One monitoring session for each node, opened on demand.
    pub(crate) observers: Vec<Option<Session>>,
    pub(crate) speller: Speller,
    pub(crate) sender: SenderState,
    pub(crate) clients: Clients,
    pub(crate) reloads: Reloads,
    pub(crate) upkeep: Upkeep,
    pub(crate) procedure_cache: ProcedureCache,
    /// The SQL threads that are to be started again.
    stopped_threads: Vec<SqlThread>,
    /// A sentence on each that stays stopped, because somebody has changed replication meanwhile.
    threads_left_alone: Vec<String>,
    threads_at_start: Option<replication::ThreadCounts>,
    /// The nodes on which that count has failed.
    uncounted: std::collections::BTreeSet<String>,
    /// Only a run with triggers has one.
    streaming_watch: Option<StreamingWatch>,
    streaming_gate: Option<StreamingGate>,

    /// How long DDL on one node is tried while its table is in use.
    pub(crate) patience: Duration,
    pub(crate) balancers: Vec<BalancerSettings>,
    /// A node may have tables that were renamed away, and not yet dropped.
    pub(crate) may_await_drop: bool,
    pub(crate) changes: LocalChanges,
    /// The account may not run DDL on each node, so its triggers come and go in TOI. They need no barrier.
    pub(crate) falls_back_to_toi: bool,
    /// This process has written an IST barrier.
    pub(crate) has_barred: bool,
    /// A node is away that the user has not given up. What can run in TOI must do so, or that node would need an SST.
    pub(crate) spares_absent: bool,
    pub(crate) mode: Mode,
    /// Renews the lease.
    pub(crate) heartbeat: Option<Heartbeat>,
    /// When the last heartbeat began that was written.
    pub(crate) renewed: Cell<Option<SystemTime>>,
    /// The nodes that have stopped answering, and are not yet reported.
    pub(crate) newly_silent: Vec<usize>,
    /// The logins to such nodes.
    logins: BTreeMap<usize, JoinHandle<Result<Session, ClusterError>>>,
}

impl Nodes {
    /// Looks up `names` in the configuration, without connecting. `writer` defaults to the first of them.
    pub(crate) fn new(
        connector: Connector,
        settings: &Settings,
        names: &[String],
        writer: Option<&str>,
    ) -> Result<Self, ClusterError> {
        let all = names.iter().map(|name| connector.node(name).cloned()).collect::<Result<Vec<_>, _>>()?;
        let observers = all.iter().map(|_| None).collect();
        let writer = names.iter().position(|name| Some(name.as_str()) == writer).unwrap_or(0);
        let speller = Speller::new(&settings.journal.database);
        let patience = settings.policy.drain_timeout.max(MIN_DDL_PATIENCE);
        Ok(Self {
            connector,
            all,
            writer,
            observers,
            speller,
            sender: SenderState::new(&settings.policy),
            clients: Clients::default(),
            reloads: Reloads::default(),
            upkeep: Upkeep::default(),
            procedure_cache: ProcedureCache::default(),
            stopped_threads: Vec::new(),
            threads_left_alone: Vec::new(),
            threads_at_start: None,
            uncounted: Default::default(),
            streaming_watch: None,
            streaming_gate: None,

            patience,
            balancers: settings.balancers.clone(),
            may_await_drop: false,
            changes: LocalChanges::None,
            falls_back_to_toi: false,
            has_barred: false,
            spares_absent: false,
            mode: Mode::CLEAN_UP,
            heartbeat: None,
            renewed: Cell::new(None),
            newly_silent: Vec::new(),
            logins: BTreeMap::new(),
        })
    }

    /// Begins a wait that a signal ends if the rules of the present action say so.
    pub(crate) fn wait_for(&self, what: impl Into<Cow<'static, str>>, limit: Duration) -> Wait {
        Wait::new(what, limit, self.mode.stop.clone())
    }

    /// After DDL on one node. A trigger of the migration must reach the others too; a series takes its statements back.
    pub(crate) fn note_local_change(&mut self) {
        if !self.sender.is_in_series {
            self.mode.pass_point_of_no_return();
        }
    }

    /// Adds a new member as the last node.
    pub(crate) fn add_member(&mut self, node: Node) {
        self.connector.add_joined_node(node.clone());
        self.all.push(node);
        self.observers.push(None);
    }

    /// The speller, with the writer's monitoring session that it needs.
    pub(crate) async fn speller(&mut self) -> Result<(&mut Speller, &mut Session), ClusterError> {
        self.speller.keeps_graph = self.sender.is_hurried();
        self.writer_observer().await?;
        let observer = self.observers[self.writer].as_mut().ok_or(ClusterError::Unusable { node: String::new() })?;
        Ok((&mut self.speller, observer))
    }

    /// Runs one row change on the writer.
    pub(crate) async fn write(&self, sql: &str) -> Result<(), ClusterError> {
        let mut session = self.writer_session().await?;
        session.query(sql).await?;
        session.close().await;
        Ok(())
    }

    /// Reads or writes a list of the journal, through a node that is in service.
    pub(crate) async fn in_journal<T>(
        &self,
        work: impl AsyncFnOnce(&mut Journal) -> Result<T, ClusterError>,
    ) -> Result<T, ClusterError> {
        let mut journal = Journal::new(self.connector.clone(), self.speller.home());
        journal.avoid(self.mode.node_out_of_service.map(|node| self.name(node))).await;
        let done = Box::pin(work(&mut journal)).await;
        journal.close().await;
        done
    }

    /// Adds to a journal entry what the run has seen of its site, for a process that takes it over.
    pub(crate) fn store_watches(&self, entry: &mut Value) {
        if let Some(watch) = &self.streaming_watch {
            entry["streaming"] = json!(watch);
        }
        if let Some(counts) = self.threads_at_start.as_ref().filter(|counts| !counts.is_empty()) {
            entry["sql_threads"] = json!(counts);
        }
    }

    pub(crate) fn load_watches(&mut self, entry: &Value) {
        self.streaming_watch = Deserialize::deserialize(&entry["streaming"]).ok();
        self.threads_at_start = Deserialize::deserialize(&entry["sql_threads"]).ok();
    }

    pub(crate) fn non_writers(&self) -> Vec<usize> {
        (0..self.len()).filter(|node| *node != self.writer).collect()
    }

    pub(crate) async fn writer_session(&self) -> Result<Session, ClusterError> {
        self.session(self.writer).await
    }

    pub(crate) async fn writer_observer(&mut self) -> Result<&mut Session, ClusterError> {
        self.observer(self.writer).await
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn name(&self, node: usize) -> String {
        self.all[node].name.clone()
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.all.iter().map(|node| node.name.clone()).collect()
    }

    /// A session whose statements stay on its node.
    pub(crate) async fn unreplicated_session(&self, node: usize) -> Result<Session, ClusterError> {
        Ok(self.adopt(unreplicated(&self.connector, &self.all[node]).await?))
    }

    pub(crate) async fn session(&self, node: usize) -> Result<Session, ClusterError> {
        Ok(self.adopt(self.connector.session(&self.all[node]).await?))
    }

    fn adopt(&self, session: Session) -> Session {
        self.clients.disregard(session.node(), session.thread_id().into());
        session.refusing_ddl()
    }

    /// The monitoring session of a node. It is reopened if it has broken.
    pub(crate) fn observer(&mut self, node: usize) -> LocalBoxFuture<'_, Result<&mut Session, ClusterError>> {
        Box::pin(async move {
            if !self.observers[node].as_ref().is_some_and(Session::is_usable) {
                self.observers[node] = None;
                let session = self.connector.observer(&self.all[node]).await?;
                return Ok(self.observers[node].insert(session));
            }
            self.observers[node].as_mut().ok_or_else(|| ClusterError::Unusable { node: String::new() })
        })
    }

    pub(crate) async fn provider(&mut self, node: usize) -> Result<Provider, ClusterError> {
        provider(self.observer(node).await?).await
    }

    /// The signs of rows that have come past the triggers, on all nodes.
    pub(crate) async fn trigger_bypass_signs(&mut self) -> Result<Inflow, ClusterError> {
        self.on_all(async |_, observer| inflow(observer).await).await.into_iter().collect()
    }

    pub(crate) async fn last_committed(&mut self, node: usize) -> Result<u64, ClusterError> {
        last_committed(self.observer(node).await?).await
    }

    /// Waits until each node has applied what the cluster has committed.
    pub(crate) async fn catch_up(&mut self) -> Result<(), ClusterError> {
        const CATCH_UP: &str = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1";
        self.on_all(async |_, observer| observer.query(CATCH_UP).await.map(drop)).await.into_iter().collect()
    }

    /// `wsrep_last_committed` of all nodes, read concurrently.
    pub(crate) async fn all_last_committed(&mut self) -> Vec<Result<u64, ClusterError>> {
        self.on_all(async |_, session| last_committed(session).await).await
    }

    /// Runs `look` on the monitoring sessions of all nodes concurrently. It gets the node's number too.
    pub(crate) async fn on_all<T>(
        &mut self,
        look: impl AsyncFn(usize, &mut Session) -> Result<T, ClusterError>,
    ) -> Vec<Result<T, ClusterError>> {
        let (connector, look) = (&self.connector, &look);
        let nodes = self.observers.iter_mut().zip(&self.all).enumerate();
        join_all(nodes.map(|(number, (observer, node))| async move {
            let session = match observer.take().filter(Session::is_usable) {
                Some(session) => session,
                None => connector.observer(node).await?,
            };
            look(number, observer.insert(session)).await
        }))
        .await
    }

    /// Kills a client's connection. One that is already gone counts as success.
    pub(crate) async fn close_session(&mut self, node: usize, thread: u64) -> Result<(), ClusterError> {
        match self.observer(node).await?.query_all(&format!("KILL CONNECTION {thread}")).await {
            Err(error) if error.code() != Some(server_error::NO_SUCH_THREAD) => Err(error),
            _ => Ok(()),
        }
    }

    /// Undoes what was switched off on the servers for the time of DDL. Returns a sentence on each thing that stays off.
    pub(crate) async fn restore_servers(&mut self) -> Vec<String> {
        let mut problems = Box::pin(self.restart_replication(|_| true)).await;
        problems.append(&mut self.threads_left_alone);
        problems.extend(Box::pin(self.restore_procedure_cache()).await);
        problems
    }

    /// Closes the monitoring sessions.
    pub(crate) async fn close_observers(&mut self) {
        self.sender.end_series().await;
        for problem in self.restore_servers().await {
            tracing::warn!("{problem}");
        }
        std::mem::take(&mut self.logins).values().for_each(JoinHandle::abort);
        for session in self.observers.iter_mut().filter_map(Option::take) {
            session.close().await;
        }
    }
}

async fn last_committed(session: &mut Session) -> Result<u64, ClusterError> {
    Ok(session.wsrep_status().await?.number("wsrep_last_committed"))
}
