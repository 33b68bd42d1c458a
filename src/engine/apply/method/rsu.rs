//! RSU on one node: the DDL is held at a gate until RSU is proven, then released. `turn` has the steps before and after.
//!
//! The gate is a read-only transaction that has opened the table. Its metadata lock lets the node's appliers work, but stops the
//! DDL after RSU began or failed to begin, and before it has changed anything. So the proof can take its time, and a statement
//! that is not in RSU is killed with nothing done, however quick it would have been.
//!
//! RSU can silently fail to begin, and the statement would then run in TOI. The proof is tried up to five times. A statement
//! whose table does not exist has no gate (`"gated": false`).

use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

use crate::cluster::{ClusterError, Node, Outcome, Session, quote_name};
use crate::consent::{Risk, Subject};
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::migration_session::TEXT_NOT_JOURNALED;
use crate::engine::apply::context::{Context, failed, failed_by};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::gtid;
use crate::engine::apply::sender::binlog;
use crate::engine::apply::step::guards;
use crate::engine::apply::step::shifted_columns::ColumnWatch;
use crate::engine::apply::step::turn::Turns;
use crate::engine::runtime::node_state::{Provider, provider};
use crate::engine::runtime::process_list::{EXECUTING, RunningStatement};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::plan::AfterDrainTimeout;
use crate::plan::facts::TableName;
use crate::plan::{Plan, Route};
use crate::run::{Answer, Begun, Direction};
use crate::server_error;
use crate::sql::{SessionSetup, without_secrets};

/// How long the DDL waits for a lock in RSU, in seconds. While it waits, the provider is paused.
const LOCK_WAIT_SECONDS: u64 = 5;
/// How long the DDL may take to reach the gate's metadata lock, or to show that it runs.
const BEGIN_WITHIN: Duration = Duration::from_secs(10);
/// The polling interval while RSU is being proven.
const PROOF_POLL: Duration = Duration::from_millis(2);
/// States that a statement has only after RSU has begun, or has failed to.
const WORKING_STATES: [&str; 3] = ["copy to tmp table", "preparing for alter table", "altering table"];
/// In any other state, `wsrep_desync_count` must stay raised for so long. The server raises it first, waits 5 ms for commits,
/// and lowers it again if one is left. On a busy host that wait takes many times longer (seen on 10.11.19).
const LONGEST_ATTEMPT: Duration = Duration::from_secs(1);
const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);

/// The state of the DDL statement in the process list while RSU is being proven.
enum Held {
    /// The statement waits for the gate's metadata lock.
    AtTheGate,
    /// The statement is in one of the [`WORKING_STATES`].
    Working,
    /// The statement runs, but the server may still be trying to begin RSU.
    MaybeStarting,
    /// The statement is not in the process list yet, or not any more.
    Absent,
}

#[derive(Default)]
pub(crate) struct Rsu {
    ddl: Option<RunningDdl>,
    /// The number of failed attempts to begin the current statement in RSU.
    attempts: u32,
    /// The thread id of the DDL whose blocked clients were already reported, so that the warning appears once.
    waiters_reported: Option<u32>,
}

/// A DDL statement in flight: sent to a node in RSU and not yet finished, with the session that holds its gate.
struct RunningDdl {
    node: Node,
    thread: u32,
    statement: usize,
    direction: Direction,
    sql: String,
    work: JoinHandle<(Session, Result<Outcome, ClusterError>)>,
    gate: Option<Session>,
}

impl Rsu {
    /// The node and thread id of the DDL in flight, for KILL QUERY when the run is interrupted.
    pub(crate) fn running(&self) -> Option<(Node, u32)> {
        self.ddl.as_ref().map(|ddl| (ddl.node.clone(), ddl.thread))
    }

    /// Sends the pass's statement at position `place`, and verifies that the node is in RSU while the gate blocks the DDL.
    pub(crate) async fn begin(
        &mut self,
        cx: &mut Context<'_>,
        turns: &mut Turns,
        node: usize,
        place: usize,
        direction: Direction,
        stop: &Stop,
    ) -> Answer {
        let started = Instant::now();
        // Forget an earlier statement whose KILL got no answer: the survey has since seen that it no longer runs.
        self.ddl = None;
        let begun = match turns.describe_returned_clients(cx, node, direction, stop).await {
            Err(fault) => return Answer::Failed(fault),
            Ok(Some(text)) => Ok(Begun::Stopped(failed(text))),
            Ok(None) => self.try_begin(cx, node, place, direction).await,
        };
        cx.timings.seconds.prove += started.elapsed().as_secs_f64();
        match begun {
            Ok(Begun::Proven) => {
                self.attempts = 0;
                Answer::Begun(Begun::Proven)
            }
            Ok(begun) => {
                if let Begun::Stopped(fault) = &begun {
                    let statement = cx.pass.statement(place).map_or(0, |statement| statement.index);
                    cx.report(Event::Retry { node: cx.nodes.name(node), statement, text: fault.text.clone() });
                    self.attempts += 1;
                    cx.nodes.wait_for("commits in flight to finish", Duration::from_millis(100)).sit_out().await;
                }
                Answer::Begun(begun)
            }
            // The statement's state is unknown, so a survey must decide. A node that was briefly partitioned gets it again.
            Err(error) if error.outcome_unknown() || error.is_not_ready() || self.ddl.is_some() => {
                Answer::Unsure(error.to_string())
            }
            Err(error) => Answer::Failed(error.into()),
        }
    }

    async fn try_begin(
        &mut self,
        cx: &mut Context<'_>,
        node: usize,
        place: usize,
        direction: Direction,
    ) -> Result<Begun, ClusterError> {
        let Some((index, sql, before_it)) = cx.pass.rolled_sql_to_send(place, direction) else {
            return Err(ClusterError::Unsupported(TEXT_NOT_JOURNALED.to_owned()));
        };
        if direction == Direction::Back {
            guards::drop_local_guards(cx, node).await?;
        }
        let table = cx.pass.rolled_table(place);
        let before = cx.nodes.provider(node).await?;
        let is_in_service = is_in_service(cx.pass);
        if is_in_service {
            cx.sender().protect_procedures().await?;
        }
        let (mut session, gate) = match is_in_service {
            true => (open_in_service_session(cx, node, place, &before_it).await?, None),
            false => (
                open_rsu_session(cx, node, place, &before_it).await?,
                shut_gate(&cx.nodes, node, table.as_ref()).await?,
            ),
        };
        let route = if is_in_service { Route::Local } else { Route::Rsu };
        cx.nodes.tie_to_lease(&mut session).await?;
        // A node that has ignored a statement in TOI gets only what IST would bring to any other.
        if cx.runs_node_by_node || direction == Direction::Back {
            cx.nodes.begin_step().await?;
        }
        let gated = gate.is_some();
        let thread = session.thread_id();
        let at = cx.nodes.all[node].clone();
        let text = sql.clone();
        let work = tokio::spawn(async move {
            let outcome = session.execute_ddl(Some(route), &text, None).await;
            (session, outcome)
        });
        self.ddl = Some(RunningDdl { node: at, thread, statement: index, direction, sql, work, gate });
        if is_in_service {
            return Ok(Begun::Proven);
        }
        let mut wait = Wait::new("RSU to begin", BEGIN_WITHIN, Stop::NEVER);
        let (mut absent, mut not_raised_at) = (0, Instant::now());
        loop {
            if self.ddl.as_ref().is_some_and(|ddl| ddl.work.is_finished()) {
                return self.ended_early(cx, node, index, gated).await;
            }
            let (held, now) = read_ddl_and_provider(&mut cx.nodes, node, thread).await?;
            let raised = now.desync_count > before.desync_count;
            if !raised {
                not_raised_at = Instant::now();
            }
            match held {
                Held::MaybeStarting if not_raised_at.elapsed() < LONGEST_ATTEMPT => {}
                Held::AtTheGate | Held::Working | Held::MaybeStarting if raised => {
                    // RSU pauses the provider, so `wsrep_last_committed` must stand still between two samples.
                    Wait::new("a second sample", PROOF_POLL, Stop::NEVER).sit_out().await;
                    let (_, again) = read_ddl_and_provider(&mut cx.nodes, node, thread).await?;
                    if again.last_committed == now.last_committed && again.desync_count > before.desync_count {
                        cx.report(Event::RsuProven {
                            node: cx.nodes.name(node),
                            statement: index,
                            desync_count: [before.desync_count, again.desync_count],
                            last_committed: again.last_committed,
                            attempt: self.attempts + 1,
                            gated,
                        });
                        return Ok(Begun::Proven);
                    }
                }
                // The statement is past the point where RSU begins, but `wsrep_desync_count` has not risen.
                Held::AtTheGate => {
                    let why = format!(
                        "RSU did not begin on node {}: the statement waits at the gate and wsrep_desync_count is still \
                         {}. It was stopped before it changed anything.",
                        cx.nodes.name(node),
                        now.desync_count
                    );
                    return self.kill_before_release(&cx.nodes, why).await;
                }
                Held::Absent => absent += 1,
                Held::Working | Held::MaybeStarting => {}
            }
            if absent > 2000 || wait.pause(PROOF_POLL).await.is_err() {
                let why = format!(
                    "The statement on node {} did not start to work within {} s and was stopped.",
                    cx.nodes.name(node),
                    BEGIN_WITHIN.as_secs()
                );
                return self.kill_before_release(&cx.nodes, why).await;
            }
        }
    }

    /// Handles a statement that ended before RSU was proven: it failed, or the gate did not hold it.
    async fn ended_early(
        &mut self,
        cx: &mut Context<'_>,
        node: usize,
        index: usize,
        gated: bool,
    ) -> Result<Begun, ClusterError> {
        let Some(ddl) = self.ddl.take() else { return Ok(Begun::Stopped(failed("It is gone."))) };
        let outcome = finish(ddl).await;
        match outcome {
            Ok(done) => {
                let why = if gated {
                    // Any change would have waited for the gate's metadata lock.
                    "it found nothing to change"
                } else {
                    "it changes no table that a gate could lock"
                };
                let name = cx.nodes.name(node);
                cx.hint(format!("Statement {index} finished on {name} before RSU could be proven: {why}."));
                cx.report(Event::DdlFinished {
                    node: name,
                    statement: index,
                    seconds: 0.0,
                    error: None,
                    affected_rows: done.affected_rows,
                });
                Ok(Begun::Ended)
            }
            Err(error) if error.code() == Some(server_error::LOCK_WAIT_TIMEOUT) => {
                let text = format!("On node {}, something holds the table: {error}", cx.nodes.name(node));
                Ok(Begun::Stopped(failed_by(&error, text)))
            }
            Err(error) => Err(error),
        }
    }

    /// Kills the statement that waits at the gate. The gate opens only after the statement has ended.
    async fn kill_before_release(&mut self, nodes: &Nodes, why: String) -> Result<Begun, ClusterError> {
        let Some(ddl) = self.ddl.take() else { return Ok(Begun::Stopped(failed(why))) };
        if let Err(error) = nodes.connector.kill_query(&ddl.node, ddl.thread).await {
            return Err(self.keep_gate_shut(ddl, &error));
        }
        match finish(ddl).await {
            Err(ClusterError::Interrupted { node, why }) => Err(ClusterError::Interrupted { node, why }),
            Err(_) => Ok(Begun::Stopped(failed(why))),
            // The statement finished before the KILL arrived.
            Ok(_) => Ok(Begun::Ended),
        }
    }

    /// Handles a failed KILL by keeping the gate shut: the statement then ends with a lock wait timeout, which a survey sees.
    fn keep_gate_shut(&mut self, ddl: RunningDdl, error: &ClusterError) -> ClusterError {
        let node = ddl.node.name.clone();
        self.ddl = Some(ddl);
        ClusterError::Interrupted { node, why: format!("the statement that is held there could not be ended: {error}") }
    }

    /// Opens the gate and waits for the DDL to finish. `stop` tells a deliberate kill from a failure.
    pub(crate) async fn release(
        &mut self,
        cx: &mut Context<'_>,
        turns: &mut Turns,
        node: usize,
        stop: &Stop,
    ) -> Answer {
        let name = cx.nodes.name(node);
        let Some(mut ddl) = self.ddl.take() else {
            return Answer::Unsure("No statement of this process runs there.".to_owned());
        };
        let started = Instant::now();
        let statement = ddl.statement;
        let sql = without_secrets(&ddl.sql).into_owned();
        cx.report(Event::DdlStarted { node: name.clone(), statement, direction: ddl.direction, sql });
        if let Some(mut gate) = ddl.gate.take() {
            // If ROLLBACK fails, closing the connection releases the metadata lock as well.
            let _ = gate.query_all("ROLLBACK").await;
            gate.close().await;
        }
        let thread = ddl.thread;
        let mut next = Instant::now() + PROGRESS_INTERVAL;
        let (columns, mut shifted) = (ColumnWatch::of(cx, Some(node)), None);
        let outcome = loop {
            if let Ok(ended) = timeout_at(next, &mut ddl.work).await {
                break outcome_of_task(ended).await;
            }
            next = Instant::now() + PROGRESS_INTERVAL;
            turns.keep_drained(&cx.nodes, &mut cx.run, node).await;
            self.report_progress(cx, node, thread, statement, started).await;
            if ddl.direction == Direction::Forward && shifted.is_none() {
                shifted = Box::pin(columns.look()).await;
            }
            if shifted.is_some() {
                // A statement that ends all the same is followed by a survey, which stops the run.
                let _ = cx.nodes.connector.kill_query(&ddl.node, thread).await;
            }
        };
        let seconds = started.elapsed().as_secs_f64();
        cx.timings.seconds.ddl += seconds;
        let sum = cx.timings.seconds.ddl_by_node.get(&name).and_then(serde_json::Value::as_f64).unwrap_or(0.0);
        cx.timings.seconds.ddl_by_node.insert(name.clone(), serde_json::json!(sum + seconds));
        let error = outcome.as_ref().err().map(ToString::to_string);
        let affected_rows = outcome.as_ref().map_or(0, |done| done.affected_rows);
        cx.report(Event::DdlFinished { node: name.clone(), statement, seconds, error, affected_rows });
        match outcome {
            Ok(_) => Answer::Done,
            Err(error) if error.outcome_unknown() => Answer::Unsure(error.to_string()),
            Err(_) if stop.is_asked() => Answer::Cancelled,
            Err(_) if let Some(fault) = shifted => Answer::Failed(fault),
            Err(error) if error.code() == Some(server_error::LOCK_WAIT_TIMEOUT) => {
                let who = list_or_kill_holders(&mut cx.nodes, cx.plan, node).await;
                let text = format!("On node {name}, something holds the table: {error}{who}");
                cx.report(Event::Retry { node: name, statement, text: text.clone() });
                Answer::Begun(Begun::Stopped(failed_by(&error, text)))
            }
            // Guards let an orphan in only under `foreign_key_checks = 0`. Such a client usually writes the parent a moment later.
            Err(error) if error.code() == Some(server_error::NO_REFERENCED_ROW_2) && is_guarded(cx.pass) => {
                let text = format!(
                    "Statement {statement} failed on node {name}, because a client with foreign_key_checks = 0 has written a row \
                     without a parent: {error}"
                );
                cx.report(Event::Retry { node: name, statement, text: text.clone() });
                Answer::Begun(Begun::Stopped(failed_by(&error, text)))
            }
            Err(error) => {
                Answer::Failed(failed_by(&error, format!("Statement {statement} failed on node {name}: {error}")))
            }
        }
    }

    async fn report_progress(
        &mut self,
        cx: &mut Context<'_>,
        node: usize,
        thread: u32,
        statement: usize,
        started: Instant,
    ) {
        self.report_waiters(cx, node, thread).await;
        let Ok(observer) = cx.nodes.observer(node).await else { return };
        let Ok(rows) = observer
            .query(&format!(
                "SELECT STATE, STAGE, MAX_STAGE, PROGRESS FROM information_schema.PROCESSLIST WHERE ID = {thread}"
            ))
            .await
        else {
            return;
        };
        let Some(row) = rows.first() else { return };
        cx.report(Event::DdlProgress {
            node: cx.nodes.name(node),
            statement,
            state: row.get::<Option<String>>(0).ok().flatten().unwrap_or_default(),
            stage: [row.get(1).unwrap_or(0), row.get(2).unwrap_or(0)],
            percent: row.get(3).unwrap_or(0.0),
            seconds: started.elapsed().as_secs_f64(),
        });
    }

    /// Reports once for each statement when clients wait for it on the drained node.
    async fn report_waiters(&mut self, cx: &mut Context<'_>, node: usize, thread: u32) {
        if self.waiters_reported == Some(thread) || is_in_service(cx.pass) {
            return;
        }
        let sql = format!(
            "SELECT COUNT(*), MIN(USER), MIN(HOST) FROM information_schema.PROCESSLIST WHERE {EXECUTING} AND \
             TIME_MS > 1000 AND ID NOT IN ({thread}, CONNECTION_ID()) AND USER NOT IN ('system user', 'event_scheduler')"
        );
        let Ok(observer) = cx.nodes.observer(node).await else { return };
        let Ok(rows) = observer.query(&sql).await else { return };
        let Some(row) = rows.first() else { return };
        let count: u64 = row.get(0).unwrap_or_default();
        if count == 0 {
            return;
        }
        let (user, host): (String, String) = (row.get(1).unwrap_or_default(), row.get(2).unwrap_or_default());
        self.waiters_reported = Some(thread);
        let name = cx.nodes.name(node);
        let why = match cx.run.drain_was_lost {
            true => "They came while a load balancer had lost the drain.",
            false => "They bypass every configured load balancer. Add theirs as a [[balancer]] before the next run.",
        };
        let text =
            format!("{count} client(s) wait on node {name} until its schema has changed, such as {user}@{host}. {why}");
        cx.hint(text);
    }

    /// Kills this run's DDL on a node: the statement in flight, or one that a dead process left running.
    pub(crate) async fn kill(&mut self, nodes: &mut Nodes, pass: CurrentPass<'_>, node: usize) -> Answer {
        let killed = match self.ddl.take() {
            Some(ddl) => match nodes.connector.kill_query(&ddl.node, ddl.thread).await {
                Ok(()) => finish(ddl).await.map(drop).or_else(|error| match error {
                    ClusterError::Server { .. } => Ok(()),
                    other => Err(other),
                }),
                Err(error) => Err(self.keep_gate_shut(ddl, &error)),
            },
            None => kill_orphan(nodes, pass, node).await,
        };
        match killed {
            Ok(()) => Answer::Done,
            Err(error) => Answer::Unsure(error.to_string()),
        }
    }
}

fn is_guarded(pass: CurrentPass<'_>) -> bool {
    pass.statements().iter().any(|statement| statement.guards().is_some())
}

fn is_in_service(pass: CurrentPass<'_>) -> bool {
    pass.statements().iter().any(|statement| statement.rolls_in_service())
}

/// Opens the session for a statement on a node that keeps its clients. It waits only a second for a lock, because the
/// table's readers queue behind it.
async fn open_in_service_session(
    cx: &Context<'_>,
    node: usize,
    place: usize,
    before: &SessionSetup,
) -> Result<Session, ClusterError> {
    let mut session = cx.nodes.unreplicated_session(node).await?;
    session.query_all(&format!("SET SESSION lock_wait_timeout = 1{before}")).await?;
    if let Some(gtids) = cx.gtids {
        gtid::set_next_gtid(&mut session, gtids.gtid_at(place)).await?;
    }
    Ok(session)
}

/// Opens the RSU session for the statement at `place`, with short lock timeouts and its GTID.
async fn open_rsu_session(
    cx: &Context<'_>,
    node: usize,
    place: usize,
    before: &SessionSetup,
) -> Result<Session, ClusterError> {
    let mut session = cx.nodes.session(node).await?;
    session
        .query_all(&format!(
            "SET SESSION wsrep_OSU_method = 'RSU', lock_wait_timeout = {LOCK_WAIT_SECONDS}, innodb_lock_wait_timeout = \
             {LOCK_WAIT_SECONDS}{before}"
        ))
        .await?;
    let method: Option<String> = session.query("SELECT @@SESSION.wsrep_OSU_method").await?.scalar()?;
    if method.as_deref() != Some("RSU") {
        return Err(ClusterError::Unsupported(format!(
            "Node {} did not accept wsrep_OSU_method=RSU for the session; nothing was sent.",
            session.node()
        )));
    }
    let Some(gtids) = cx.gtids else { return Ok(session) };
    if cx.consent().allows(Risk::NotInBinlog, &Subject::CLUSTER) && !binlog::can_log_in_rsu(&mut session).await? {
        let node = session.node();
        cx.hint(format!(
            "The change is not in the binary log of {node}. Take a new backup, and run it on replicas by hand."
        ));
        gtid::disable_binlog(&mut session).await?;
    } else {
        gtid::set_next_gtid(&mut session, gtids.gtid_at(place)).await?;
    }
    Ok(session)
}

/// Shuts the gate: starts a read-only transaction whose metadata lock blocks the DDL. `None` if there is no table to lock.
async fn shut_gate(nodes: &Nodes, node: usize, table: Option<&TableName>) -> Result<Option<Session>, ClusterError> {
    let Some(TableName { database, table }) = table else { return Ok(None) };
    let mut session = nodes.session(node).await?;
    let held = session
        .query_all(&format!(
            "START TRANSACTION READ ONLY; SELECT 1 FROM {}.{} LIMIT 0",
            quote_name(database),
            quote_name(table)
        ))
        .await;
    match held {
        Ok(_) => Ok(Some(session)),
        // The table does not exist or cannot be read, so there is nothing to lock.
        Err(ClusterError::Server { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

async fn read_ddl_and_provider(nodes: &mut Nodes, node: usize, thread: u32) -> Result<(Held, Provider), ClusterError> {
    let observer = nodes.observer(node).await?;
    let state: Option<Option<String>> = observer
        .query(&format!("SELECT STATE FROM information_schema.PROCESSLIST WHERE ID = {thread} AND {EXECUTING}"))
        .await?
        .scalar()?;
    // Read the provider second: once the statement is seen at the gate, any rise of the desync count has happened.
    let now = provider(observer).await?;
    let held = match state.flatten() {
        None => Held::Absent,
        Some(state) if state.contains("metadata lock") => Held::AtTheGate,
        Some(state) if WORKING_STATES.contains(&state.as_str()) => Held::Working,
        Some(_) => Held::MaybeStarting,
    };
    Ok((held, now))
}

/// Lists a node's open transactions for an error message. With `close-all`, also kills their sessions.
async fn list_or_kill_holders(nodes: &mut Nodes, plan: &Plan, node: usize) -> String {
    let Ok(holders) = holders(nodes, node).await else { return String::new() };
    if holders.is_empty() {
        return String::new();
    }
    let close = plan.policy.after_drain_timeout == AfterDrainTimeout::CloseAll;
    let mut texts = Vec::new();
    for (thread, text) in holders {
        let closed = close && nodes.close_session(node, thread).await.is_ok();
        texts.push(if closed { format!("{text}, now closed") } else { text });
    }
    format!(" Open transactions there: {}.", texts.join("; "))
}

/// The thread id and a description of each client that has an open transaction on a node.
async fn holders(nodes: &mut Nodes, node: usize) -> Result<Vec<(u64, String)>, ClusterError> {
    let rows = nodes
        .observer(node)
        .await?
        .query(
            "SELECT trx_mysql_thread_id, p.USER, p.HOST, TIMESTAMPDIFF(SECOND, trx_started, NOW()) FROM \
             information_schema.INNODB_TRX JOIN information_schema.PROCESSLIST p ON p.ID = trx_mysql_thread_id WHERE \
             p.ID <> CONNECTION_ID() AND p.USER <> 'system user' ORDER BY trx_started",
        )
        .await?;
    rows.iter()
        .map(|row| {
            let (id, user, host): (u64, String, String) = (row.get(0)?, row.get(1)?, row.get(2)?);
            let seconds: i64 = row.get(3)?;
            Ok((id, format!("thread {id} of {user}@{host}, in a transaction for {seconds} s")))
        })
        .collect()
}

/// Kills a statement that a dead process left running. It is recognised by its exact text in the process list.
async fn kill_orphan(nodes: &mut Nodes, pass: CurrentPass<'_>, node: usize) -> Result<(), ClusterError> {
    let mut texts = Vec::new();
    for place in 0..pass.statements().len() {
        for direction in [Direction::Forward, Direction::Back] {
            texts.extend(pass.rolled_sql_to_send(place, direction).map(|(_, sql, _)| sql));
        }
    }
    let observer = nodes.observer(node).await?;
    let query = RunningStatement::query(&format!("{EXECUTING} AND INFO IS NOT NULL"));
    for RunningStatement { thread, sql, .. } in RunningStatement::read(observer, &query).await? {
        if texts.iter().any(|text| is_same_statement(&sql, text)) {
            match observer.query_all(&format!("KILL QUERY {thread}")).await {
                Ok(_) => {}
                Err(error) if error.code() == Some(server_error::NO_SUCH_THREAD) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

/// Whether `info` from the process list is the statement `text`. The list shows the first 65,535 bytes (PROCESS_LIST_INFO_WIDTH in
/// the server's source), which may cut a character in two.
fn is_same_statement(info: &str, text: &str) -> bool {
    const SURELY_SHOWN_BYTES: usize = 65_000;
    let (info, text) = (info.trim(), text.trim());
    let cut = crate::text::char_boundary(text, SURELY_SHOWN_BYTES);
    if cut < text.len() { info.starts_with(&text[..cut]) } else { info == text }
}

/// Waits for a statement that was asked to end, then opens its gate.
async fn finish(ddl: RunningDdl) -> Result<Outcome, ClusterError> {
    let outcome = outcome_of_task(ddl.work.await).await;
    if let Some(mut gate) = ddl.gate {
        let _ = gate.query_all("ROLLBACK").await;
        gate.close().await;
    }
    outcome
}

async fn outcome_of_task(
    ended: Result<(Session, Result<Outcome, ClusterError>), tokio::task::JoinError>,
) -> Result<Outcome, ClusterError> {
    match ended {
        Ok((session, outcome)) => {
            if session.is_usable() {
                session.close().await;
            }
            outcome
        }
        Err(error) => Err(ClusterError::Interrupted { node: String::new(), why: error.to_string() }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_is_known_by_what_the_process_list_shows_of_it() {
        assert!(is_same_statement(" alter table t force", "alter table t force\n"));
        assert!(!is_same_statement("alter table t force, add c int", "alter table t force"));
        let long = format!("alter table t comment '{}'", "é".repeat(40_000));
        let cut = String::from_utf8_lossy(&long.as_bytes()[..65_535]).into_owned();
        assert!(is_same_statement(&cut, &long));
        assert!(!is_same_statement(&cut.replace("table t", "table u"), &long));
        assert!(!is_same_statement("alter table t comment 'é'", &long));
    }
}
