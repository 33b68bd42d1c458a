//! What runs write down, in the cluster itself: small InnoDB tables in a database of their own (see `tables.rs`).
//!
//! `lease` holds one row (see [`super::lease`]), `run` one row a run, `journal` one row for each step's intent with
//! the state that the step finds. Every write is one transaction that moves the lease's beat and does nothing at all
//! when the token is no longer the holder's.
//!
//! The database also has the tables `track`, `version` and `kept_swap`, and as needed `applied_file`, `change_mark`,
//! `purge_pause`, `copied_tables`, `handover`, `proven_rows`, `saved_session` and `written_key`. `track` holds progress, sampled
//! each second; after five minutes it is kept in steps of up to 30 s. Nothing depends on it.
//!
//! Requests (pause, stop, throttle) are in the lease's `holder`, so each write reads them and they end with their process.
//! `engine/runtime/pacer.rs` polls them. After a wait the nodes are surveyed again.

mod ahead;
mod applied_files;
mod large_plans;
mod nested_runs;
mod overtaking;
mod replication;
mod requests;
mod tables;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) use applied_files::Ledgers;
pub(crate) use nested_runs::ENCLOSING_RUN_FIELD;
pub(crate) use overtaking::Passed;
pub(crate) use requests::Heard;

use super::connect::OWN_DATABASE;
use super::lease::{Holder, LeaseRow};
use super::{ClusterError, Connector, Members, Node, Rows, Seat, Session, quote_name, quote_text};
use crate::retry::{Backoff, retry};
use crate::run::{RunKind, RunState};
use crate::server_error;
use crate::sql::secrets;

/// How often a write that lost against another transaction is tried again.
const RETRIES: u32 = 8;
/// A node that has not let a new session in by then is taken for frozen. Another run takes the lease after 10 s without a beat.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a cluster may take to find its quorum again when a run is being written down.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a write waits for a node that has not caught up with our own last write.
const LAGGING_NODE_WAIT: Duration = Duration::from_millis(50);
/// How the journal's sessions are set up. Texts are quoted for a mode without NO_BACKSLASH_ESCAPES; its tables must be
/// made on every node, and a row that does not fit must be an error, whatever the server's globals say.
const SETTINGS: &str = "SET SESSION sql_mode = 'STRICT_ALL_TABLES', wsrep_OSU_method = 'TOI', innodb_lock_wait_timeout = 5, \
    lock_wait_timeout = 5";

/// The key under which the journal's sessions are pooled.
const POOL_KEY: &str = "journal";

/// What is known of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct RunRow {
    /// Sortable by time.
    pub id: String,
    pub kind: RunKind,
    /// How far the run has come.
    pub state: RunState,
    /// One line for people.
    pub title: String,
    pub plan: Value,
    /// How the run ended, as JSON; null while it runs.
    pub summary: Value,
    /// The process that began the run or took it over last.
    pub holder: String,
    /// When the run began. This and `ended` are in UTC, by the clock of the node that was written to.
    pub started: String,
    /// `None` while the run is open.
    pub ended: Option<String>,
}

impl RunRow {
    /// Whether something is left to be done or decided.
    pub(crate) fn is_open(&self) -> bool {
        RunState::OPEN.contains(&self.state)
    }

    /// The nodes of a schema change or an upgrade, in its order, even if the rest of its plan cannot be read.
    pub(crate) fn node_names(&self) -> Vec<String> {
        let name = |node: &Value| node.as_str().or(node["name"].as_str()).map(str::to_owned);
        self.plan["nodes"].as_array().into_iter().flatten().filter_map(name).collect()
    }
}

/// One step of a run, as the journal holds it.
#[derive(Debug)]
pub struct JournalEntry {
    pub seq: u64,
    pub step: String,
    /// What another process needs to go on from here. Its fields depend on the run's kind.
    pub body: Value,
}

#[derive(Clone, Debug)]
pub struct NewRun {
    pub kind: RunKind,
    /// One line for people. No secrets.
    pub title: String,
    /// The plan. No secrets.
    pub plan: Value,
}

#[derive(Clone, Debug)]
pub enum Taken {
    /// This run now holds the lease, with this token.
    Ours(u64),
    /// Somebody else holds the lease.
    Held(Box<LeaseRow>),
    /// Another process took and released it since the last read, so the runs must be read again.
    Moved,
}

#[derive(Debug)]
pub enum WriteError {
    /// Another run holds the lease now.
    Lost(Box<LeaseRow>),
    /// No node took the write.
    Cluster(ClusterError),
}

impl From<ClusterError> for WriteError {
    fn from(error: ClusterError) -> Self {
        Self::Cluster(error)
    }
}

/// A kind or a state as a string of SQL.
fn sql_literal(value: impl Display) -> String {
    quote_text(&value.to_string())
}

/// Kinds or states as a list for `IN`.
fn sql_literal_list(values: &[impl Display]) -> String {
    values.iter().map(sql_literal).collect::<Vec<_>>().join(", ")
}

/// The filter of [`Journal::open_run`].
fn open_runs_filter(kind: Option<RunKind>) -> String {
    let any = if kind.is_none() {
        format!("AND kind NOT IN ({})", sql_literal_list(&RunKind::NEEDING_NO_RECOVERY))
    } else {
        String::new()
    };
    format!("AND state IN ({}) {any}", sql_literal_list(&RunState::OPEN))
}

/// Six seconds in all. Processes that make the journal together abort each other with every CREATE TABLE, so tries
/// without a pause would all fall into that burst.
const DDL_CONFLICT_BACKOFF: Backoff = Backoff::Doubling(50);

/// The journal in the cluster, through one node at a time.
///
/// A read fails if no node can be asked, and a write if no node takes it.
#[derive(Debug)]
pub struct Journal {
    connector: Connector,
    /// The name of its database, and the same in quotes.
    name: String,
    database: String,
    /// The node that must not be written through: it is out of rotation.
    avoid: Option<String>,
    /// Reads wait for what the cluster has committed, and with it for a statement in TOI.
    causal: bool,
    /// The node that has not taken the last statement: it is asked last.
    unfit: Option<String>,
    session: Option<Session>,
    /// An entry that goes into the transaction of the next write.
    held: String,
    heard: watch::Sender<Heard>,
}

/// A statement that gives its transaction an InnoDB id, and locks no row. `home` is the journal's database.
///
/// A transaction has no id until its first write or FOR UPDATE. An applier can miss one that holds a shared lock without an id,
/// and then waits for `innodb_lock_wait_timeout` (seen on 10.11.19).
pub(crate) fn take_transaction_id(home: &str) -> String {
    format!("DO (SELECT 1 FROM {}.lease WHERE name = '' FOR UPDATE)", quote_name(home))
}

impl Journal {
    /// Remembers where the journal is. Nothing is sent.
    pub fn new(connector: Connector, database: &str) -> Self {
        Self {
            connector,
            name: database.to_owned(),
            database: quote_name(database),
            avoid: None,
            causal: true,
            unfit: None,
            session: None,
            held: String::new(),
            heard: watch::Sender::default(),
        }
    }

    /// The journal as some node knows it now: a moment old, perhaps, but readable while a statement in TOI holds everything up.
    pub(crate) fn with_stale_reads(connector: Connector, database: &str) -> Self {
        Self { causal: false, ..Self::new(connector, database) }
    }

    pub(crate) fn connector(&self) -> &Connector {
        &self.connector
    }

    /// The quoted name of the journal's database.
    pub fn database(&self) -> &str {
        &self.database
    }

    /// Writes go through any node but this one from now on.
    pub(crate) async fn avoid(&mut self, node: Option<String>) {
        if let Some(session) = self.session.take_if(|session| Some(session.node()) == node.as_deref()) {
            session.close().await;
        }
        self.avoid = node;
    }

    /// The thread numbers of its sessions, by node, so that they are not taken for a client's.
    pub fn thread(&self) -> Option<(String, u64)> {
        self.session.as_ref().map(|session| (session.node().to_owned(), u64::from(session.thread_id())))
    }

    /// A session with a node that is part of the primary component.
    pub(super) fn session(&mut self) -> BoxFuture<'_, Result<&mut Session, ClusterError>> {
        self.ensure_session(self.causal)
    }

    /// With `catches_up`, a new session waits for the cluster's writes. A read does that by itself.
    fn ensure_session(&mut self, catches_up: bool) -> BoxFuture<'_, Result<&mut Session, ClusterError>> {
        Box::pin(async move {
            if !self.session.as_ref().is_some_and(Session::is_usable) {
                self.session = Some(self.connect(catches_up).await?);
            }
            self.session
                .as_mut()
                .ok_or_else(|| ClusterError::Unsupported("No node accepts writes to the journal.".to_owned()))
        })
    }

    async fn connect(&self, catches_up: bool) -> Result<Session, ClusterError> {
        let (mut last, mut standby) = (None, None);
        let mut nodes: Vec<_> = self.connector.nodes().iter().collect();
        nodes.sort_by_key(|node| self.unfit.as_ref() == Some(&node.name));
        for node in nodes.into_iter().filter(|node| self.avoid.as_deref() != Some(&node.name)) {
            match self.connect_to(node, catches_up).await {
                // It does for reading, and for an account that may write there.
                Ok(Some((session, true))) => drop(standby.get_or_insert(session)),
                Ok(Some((session, false))) => return Ok(session),
                Ok(None) => {}
                Err(error) => last = Some(error),
            }
        }
        if let Some(session) = standby {
            return Ok(session);
        }
        Err(last.unwrap_or_else(|| {
            ClusterError::Unsupported("No node in service accepts writes to the journal.".to_owned())
        }))
    }

    /// A session, and whether the node has `read_only`. `None` where the node is not in service.
    async fn connect_to(&self, node: &Node, catches_up: bool) -> Result<Option<(Session, bool)>, ClusterError> {
        const READ_ONLY: &str = "SELECT CONCAT(@@GLOBAL.read_only) NOT IN ('0', 'OFF')";
        let mut session = match self.connector.take_kept_session(node, POOL_KEY).await {
            Some(session) => session,
            None => log_in(&self.connector, node).await?,
        };
        session.send_ahead(&[crate::wsrep_status::QUERY, READ_ONLY]).await?;
        let status = session.wsrep_status().await?;
        // A node that has become a cluster of its own has a journal of its own, too.
        let is_alone = status.number("wsrep_cluster_size") == 1 && self.connector.nodes().len() > 1;
        if !status.is_synced() || !status.is_ready() || is_alone && self.is_outvoted(node).await {
            session.close().await;
            return Ok(None);
        }
        let read_only = session.query(READ_ONLY).await?.scalar()? == Some(true);
        if catches_up {
            // What was written through another node, the tables themselves included, may not be here yet.
            session.query_all("SET SESSION wsrep_sync_wait = 1; SELECT 1; SET SESSION wsrep_sync_wait = 0").await?;
        }
        Ok(Some((session, read_only)))
    }

    async fn is_outvoted(&self, node: &Node) -> bool {
        let mut seats = Vec::new();
        for other in self.connector.nodes() {
            seats.push(self.seat_of(other).await);
        }
        !Members::of(self.connector.nodes(), seats).has(&node.name)
    }

    /// `Members::read` takes a closure, whose future cannot be sent to the journal's task.
    async fn seat_of(&self, node: &Node) -> Result<Option<Seat>, ClusterError> {
        let mut session = self.connector.observer(node).await?;
        let seat = Seat::read(&mut session).await;
        session.close().await;
        seat
    }

    /// After an error that another node may not give: one that has lost its cluster, is read-only, or has a full disk.
    fn try_another_node(&mut self) {
        if let Some(session) = self.session.take() {
            self.unfit = Some(session.node().to_owned());
        }
    }

    /// Finds a node in service, so that what follows takes no longer than its answers.
    ///
    /// # Errors
    /// When there is none.
    pub async fn open(&mut self) -> Result<(), ClusterError> {
        self.session().await.map(drop)
    }

    /// The rows of one query, as of the last write in the cluster.
    pub(super) async fn read(&mut self, sql: &str) -> Result<Rows, ClusterError> {
        let sql = self.with_sync_wait(sql);
        let sets = retry!(
            RETRIES,
            DDL_CONFLICT_BACKOFF,
            retry!(RETRIES, Backoff::Steady(0), self.read_once(&sql).await?, Err(error) if error.is_not_ready()),
            Err(error) if error.code() == Some(server_error::LOCK_DEADLOCK)
        );
        Ok(sets?.into_iter().next().unwrap_or_default())
    }

    fn with_sync_wait(&self, sql: &str) -> String {
        format!("SET SESSION wsrep_sync_wait = {}; {sql}; SET SESSION wsrep_sync_wait = 0", u8::from(self.causal))
    }

    /// The inner error is that of the query.
    async fn read_once(&mut self, sql: &str) -> Result<Result<Vec<Rows>, ClusterError>, ClusterError> {
        let session = self.ensure_session(false).await?;
        let sets = session.query_all(sql).await;
        // What follows an error is not run.
        if sets.is_err() && session.is_usable() {
            session.query_all("SET SESSION wsrep_sync_wait = 0").await?;
        }
        if sets.as_ref().is_err_and(ClusterError::is_not_ready) {
            self.try_another_node();
        }
        Ok(sets)
    }

    /// Whether the tables are there.
    pub async fn exists(&mut self) -> Result<bool, ClusterError> {
        Ok(self.count(&self.exists_query()).await?.is_some())
    }

    fn exists_query(&self) -> String {
        format!("SELECT COUNT(*) FROM {}.lease", self.database)
    }

    /// The number that a query gives; `None` when its table is missing.
    pub(crate) async fn count(&mut self, sql: &str) -> Result<Option<u64>, ClusterError> {
        match self.read(sql).await {
            Ok(rows) => Ok(Some(rows.scalar()?.unwrap_or_default())),
            Err(error) if error.is_missing_table() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The lease as it stands, as of the last write in the cluster.
    pub async fn lease(&mut self) -> Result<LeaseRow, ClusterError> {
        let database = self.database.clone();
        LeaseRow::of(&self.read(&LeaseRow::query(&database)).await?, &database)
    }

    /// Takes the lease for a run that begins, or for one that is open. `seen` is the lease as it was found, free, held by
    /// somebody dead, or by a run that is being passed, before the runs were looked at; nobody may have held it since.
    pub async fn take(&mut self, run: &str, new: Option<&NewRun>, seen: &LeaseRow) -> Result<Taken, ClusterError> {
        let holder = Holder::this();
        let plan = match new.filter(|new| !new.plan.is_null()) {
            Some(new) => Some(self.plan_literal(&new.plan).await?),
            None => None,
        };
        let sql = self.take_lease_sql(run, new, plan, seen, &holder);
        let (mut sent, mut failed) = (false, None);
        for _ in 0..RETRIES {
            let lease = if sent { self.reread_lease().await? } else { self.lease().await? };
            sent = true;
            // The answer to an earlier try was not heard.
            if lease.holder.as_ref() == Some(&holder) {
                return Ok(Taken::Ours(lease.token));
            }
            if lease != *seen {
                return Ok(if lease.run.is_some() { Taken::Held(Box::new(lease)) } else { Taken::Moved });
            }
            match self.transaction(&sql).await {
                // The token and the run do not prove it: a rival that resumes the same run writes the same.
                Ok(row) if row.holder.as_ref() == Some(&holder) => return Ok(Taken::Ours(row.token)),
                // A rival was faster; the next round names it.
                Ok(_) => {}
                // A node that is not ready may have lost the others between the commit and the question after it.
                Err(error) if is_conflict(&error) || error.outcome_unknown() || error.is_not_ready() => {
                    failed = Some(error)
                }
                Err(error) => return Err(error),
            }
        }
        let lease = self.reread_lease().await?;
        match failed {
            _ if lease.holder.as_ref() == Some(&holder) => Ok(Taken::Ours(lease.token)),
            Some(error) if lease == *seen => Err(error),
            _ if lease.run.is_none() => Ok(Taken::Moved),
            _ => Ok(Taken::Held(Box::new(lease))),
        }
    }

    /// The lease after a transaction whose outcome is not known: whoever gives up then may leave a run open that nobody began.
    async fn reread_lease(&mut self) -> Result<LeaseRow, ClusterError> {
        let since = Instant::now();
        loop {
            match self.lease().await {
                Err(error) if since.elapsed() > QUORUM_TIMEOUT => {
                    return Err(ClusterError::Unsupported(format!(
                        "The cluster takes no statements since the run was to be written down, so it is unknown whether it was. \
                         `schema status` shows it when the cluster is back, and `schema abort` ends it. {error}"
                    )));
                }
                Err(error) if error.is_not_ready() || error.is_connect_failure() || error.outcome_unknown() => {
                    tokio::time::sleep(Duration::from_millis(250)).await;
                }
                lease => return lease,
            }
        }
    }

    /// The transaction that takes the lease. The lease and the run change together or not at all.
    fn take_lease_sql(
        &self,
        run: &str,
        new: Option<&NewRun>,
        plan: Option<String>,
        seen: &LeaseRow,
        holder: &Holder,
    ) -> String {
        let db = &self.database;
        let (token, beat, next) = (seen.token, seen.beat, seen.token + 1);
        let (run, who) = (quote_text(run), quote_text(&holder.to_string()));
        let holder = quote_text(&serde_json::to_string(holder).unwrap_or_default());
        let lease =
            format!("l.token = {next}, l.beat = 0, l.run = {run}, l.holder = {holder}, l.taken = UTC_TIMESTAMP(6)");
        let free = format!("l.name = 'cluster' AND l.token = {token} AND l.beat = {beat}");
        let change = match new {
            Some(new) => {
                // An account that only locks may not write statements (docs/deploy/privileges-and-security.md).
                let (column, plan) = plan.map_or(("", String::new()), |plan| ("plan, ", format!("{plan}, ")));
                format!(
                    "UPDATE {db}.lease l SET {lease} WHERE {free}; INSERT INTO {db}.run (id, kind, state, title, {column}holder, \
                     token, started) SELECT {run}, {}, 'running', {}, {plan}{who}, token, UTC_TIMESTAMP(6) FROM {db}.lease \
                     WHERE name = 'cluster' AND token = {next} AND holder = {holder}",
                    sql_literal(new.kind),
                    quote_text(&new.title),
                )
            }
            None => format!(
                "UPDATE {db}.lease l, {db}.run r SET {lease}, r.state = 'running', r.ended = NULL, r.holder = {who}, r.token = \
                 {next} WHERE {free} AND r.id = {run} AND r.state IN ({})",
                sql_literal_list(&RunState::OPEN)
            ),
        };
        let passes = new.is_some_and(|new| new.kind == RunKind::Apply) && seen.can_be_overtaken();
        let set_aside = if passes { self.set_holder_aside_sql(seen) } else { String::new() };
        format!("START TRANSACTION; {set_aside}{change}; COMMIT; {}", LeaseRow::query(db))
    }

    /// Runs a transaction whose last statement reads the lease.
    async fn transaction(&mut self, sql: &str) -> Result<LeaseRow, ClusterError> {
        let database = self.database.clone();
        let session = self.session().await?;
        let login = Arc::clone(&session.login);
        // A statement in TOI may hold the write up for long. A node that has stopped responding must not.
        let answer = tokio::select! {
            answer = session.query_all(sql) => answer,
            () = login.wait_until_frozen(LOGIN_TIMEOUT) => {
                self.try_another_node();
                return Err(ClusterError::Interrupted { node: login.node.name.clone(), why: "it does not reply".to_owned() });
            }
        };
        match answer {
            Ok(sets) => {
                let rows = sets.into_iter().next_back().unwrap_or_default();
                LeaseRow::of(&rows, &database)
            }
            Err(error) => {
                if session.is_usable() {
                    // What follows an error is not run, so the transaction may still be open.
                    session.execute("ROLLBACK", Some(Duration::from_secs(10))).await?;
                }
                Err(error)
            }
        }
    }

    /// One write of the holder: moves the beat, and does `sql` in the same transaction. `sql` must itself do nothing
    /// when the token is another, and may be repeated.
    async fn write_as_holder(&mut self, token: u64, sql: &str) -> Result<(), WriteError> {
        let held = std::mem::take(&mut self.held);
        let ours = format!("name = 'cluster' AND token = {token}");
        // Between two statements the server can abort the transaction without an error. The beat has not moved then.
        let statement = format!(
            "START TRANSACTION; UPDATE {db}.lease SET beat = (@beat := beat + 1) WHERE {ours}; {held}{sql}; COMMIT; \
             IF EXISTS (SELECT 1 FROM {db}.lease WHERE {ours} AND beat < @beat) THEN \
             SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213, MESSAGE_TEXT = 'The write was aborted'; END IF; {}",
            LeaseRow::query(&self.database),
            db = self.database,
        );
        let mut last = None;
        for attempt in 0..RETRIES {
            match self.transaction(&statement).await {
                Ok(row) if row.token == token => {
                    self.note_requests(row);
                    return Ok(());
                }
                Ok(row) if row.token > token => return Err(WriteError::Lost(Box::new(row))),
                // This node has not yet applied the transaction by which we took the lease.
                Ok(_) => tokio::time::sleep(LAGGING_NODE_WAIT).await,
                Err(error) if is_conflict(&error) => last = Some(error),
                // The statements may be repeated.
                Err(error) if attempt + 1 < RETRIES => {
                    last = Some(error);
                    self.try_another_node();
                    tokio::time::sleep(LAGGING_NODE_WAIT).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Err(last
            .unwrap_or_else(|| ClusterError::Unsupported("The journal's node does not catch up.".to_owned()))
            .into())
    }

    /// Moves the beat.
    ///
    /// # Errors
    /// When the lease is another's, or no node takes the write.
    pub async fn beat(&mut self, token: u64) -> Result<(), WriteError> {
        self.write_as_holder(token, "DO 0").await
    }

    /// Writes one row: the step that is about to be done, and the state that it finds.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub async fn write(&mut self, token: u64, run: &str, seq: u64, step: &str, body: &Value) -> Result<(), WriteError> {
        self.write_as_holder(token, &self.insert_entry_sql(token, run, seq, step, body)).await
    }

    /// As [`Journal::write`], but deferred into the transaction of the next write.
    pub(crate) fn write_with_next(&mut self, token: u64, run: &str, seq: u64, step: &str, body: &Value) {
        self.held = format!("{}; ", self.insert_entry_sql(token, run, seq, step, body));
    }

    /// Replaces the plan of a run, and with it the state, if there is one.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub(crate) async fn change_plan(
        &mut self,
        token: u64,
        run: &str,
        plan: &Value,
        state: Option<&(u64, Value)>,
    ) -> Result<(), WriteError> {
        let plan = self.plan_literal(plan).await?;
        let entry =
            state.map(|(seq, body)| format!("{}; ", self.insert_entry_sql(token, run, *seq, "change_plan", body)));
        let sql = format!(
            "{}UPDATE {db}.run SET plan = {plan} WHERE id = {run} AND token = {token}",
            entry.unwrap_or_default(),
            db = self.database,
            run = quote_text(run),
        );
        self.write_as_holder(token, &sql).await
    }

    fn insert_entry_sql(&self, token: u64, run: &str, seq: u64, step: &str, body: &Value) -> String {
        format!(
            "INSERT IGNORE INTO {db}.journal (run, seq, token, at, step, body) SELECT {run}, {seq}, token, UTC_TIMESTAMP(6), \
             {step}, {body} FROM {db}.lease WHERE name = 'cluster' AND token = {token}",
            db = self.database,
            run = quote_text(run),
            step = quote_text(step),
            body = quote_text(&secrets::masked(&body.to_string())),
        )
    }

    /// Ends a run and gives the lease back: to the run `around` it if it is nested, and else to nobody.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub async fn finish(
        &mut self,
        token: u64,
        run: &str,
        around: Option<&str>,
        state: RunState,
        summary: &Value,
    ) -> Result<(), WriteError> {
        let lease = around.map_or("run = NULL, holder = NULL".into(), |around| format!("run = {}", quote_text(around)));
        let sql = format!(
            "UPDATE {db}.run SET state = {state}, summary = {summary}, ended = UTC_TIMESTAMP(6) WHERE id = {run} AND token = {token}; \
             UPDATE {db}.lease SET {lease} WHERE name = 'cluster' AND token = {token}",
            db = self.database,
            state = sql_literal(state),
            summary = quote_text(&secrets::masked(&summary.to_string())),
            run = quote_text(run),
        );
        self.write_as_holder(token, &sql).await
    }

    /// The newest run that is not over, of that kind or of any that somebody has to finish: a calibration that was
    /// killed has changed nothing.
    pub(crate) async fn open_run(&mut self, kind: Option<RunKind>) -> Result<Option<RunRow>, ClusterError> {
        Ok(self.runs(1, &open_runs_filter(kind), kind).await?.into_iter().next())
    }

    /// The run of that id.
    pub async fn run(&mut self, id: &str) -> Result<Option<RunRow>, ClusterError> {
        let runs = self.runs(1, &format!("AND id = {}", quote_text(id)), None).await?;
        Ok(runs.into_iter().next())
    }

    /// The newest runs, newest first. Empty if the journal does not exist yet.
    pub async fn history(&mut self, limit: u32) -> Result<Vec<RunRow>, ClusterError> {
        if self.exists().await? { self.runs(limit, "", None).await } else { Ok(Vec::new()) }
    }

    fn runs_query(&self, limit: u32, filter: &str, kind: Option<RunKind>) -> String {
        let kind = kind.map_or(String::new(), |kind| format!("AND kind = {}", sql_literal(kind)));
        format!(
            "SELECT id, kind, state, title, plan, summary, holder, started, ended FROM {}.run WHERE 1 {filter} {kind} ORDER BY \
             started DESC LIMIT {limit}",
            self.database
        )
    }

    async fn runs(&mut self, limit: u32, filter: &str, kind: Option<RunKind>) -> Result<Vec<RunRow>, ClusterError> {
        let rows = self.read(&self.runs_query(limit, filter, kind)).await?;
        let json = |text: Option<String>| text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or(Value::Null);
        let mut runs = rows
            .iter()
            .map(|row| {
                Ok(RunRow {
                    id: row.get("id")?,
                    kind: row.get::<String>("kind")?.as_str().into(),
                    state: row.get::<String>("state")?.as_str().into(),
                    title: row.get("title")?,
                    plan: json(row.get("plan")?),
                    summary: json(row.get("summary")?),
                    holder: row.get("holder")?,
                    started: row.get("started")?,
                    ended: row.get("ended")?,
                })
            })
            .collect::<Result<Vec<_>, ClusterError>>()?;
        for run in &mut runs {
            self.assemble_plan(&mut run.plan).await?;
        }
        Ok(runs)
    }

    pub(crate) async fn last_entry(&mut self, run: &str) -> Result<Option<JournalEntry>, ClusterError> {
        let sql = format!(
            "SELECT seq, step, body FROM {}.journal WHERE run = {} ORDER BY seq DESC LIMIT 1",
            self.database,
            quote_text(run)
        );
        let rows = match self.read(&sql).await {
            // Somebody has dropped the table.
            Err(error) if error.is_unknown_column_or_table() => return Ok(None),
            read => read?,
        };
        let Some(row) = rows.first() else { return Ok(None) };
        let body: String = row.get("body")?;
        let body = serde_json::from_str(&body).unwrap_or(Value::Null);
        Ok(Some(JournalEntry { seq: row.get("seq")?, step: row.get("step")?, body }))
    }

    pub async fn close(mut self) {
        if let Some(session) = self.session.take() {
            self.connector.keep_for(POOL_KEY, session).await;
        }
    }
}

async fn log_in(connector: &Connector, node: &Node) -> Result<Session, ClusterError> {
    connector.session_with(node, &format!("; USE {OWN_DATABASE}; {SETTINGS}")).await
}

/// Certification let another transaction win, or the server broke off a wait for a lock.
fn is_conflict(error: &ClusterError) -> bool {
    matches!(error.code(), Some(server_error::LOCK_WAIT_TIMEOUT | server_error::LOCK_DEADLOCK))
}
