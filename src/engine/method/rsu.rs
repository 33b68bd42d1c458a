//! RSU on one node: held at a gate, proven, let go, caught up.
//!
//! The gate is a transaction of ours that has read the table and wrote nothing. Its metadata lock lets the node's
//! appliers work, and holds the DDL up exactly where it waits for the lock: after RSU began or failed to begin, and
//! before it has changed anything. There the proof takes its time, and a statement that is not in RSU is ended with
//! nothing done, however quick it would have been.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::balancer::Trouble;
use crate::cluster::{ClusterError, Outcome, Session, quote_name};
use crate::engine::executor::{Executor, NOT_KEPT, POLL, failed, failed_by};
use crate::engine::look::provider;
use crate::engine::signals::Stop;
use crate::engine::under_way::Flight;
use crate::plan::facts::TableName;
use crate::plan::{AfterDrainTimeout, PlannedStatement};
use crate::run::{Answer, Begun, Direction, Event, Fault, FaultKind};
use crate::sql::without_secrets;

/// How long the DDL waits for a lock in RSU, in seconds. While it waits, the provider is paused.
const LOCK_WAIT_SECONDS: u64 = 5;
/// How long a statement may take to get to the gate, or to show that it runs.
const BEGIN_WITHIN: Duration = Duration::from_secs(10);
/// How often the proof looks.
const PROOF_POLL: Duration = Duration::from_millis(2);
/// How often progress is reported.
const PROGRESS: Duration = Duration::from_millis(500);
/// How long a node may stand still while it catches up.
const STANDSTILL: Duration = Duration::from_secs(120);
/// How long a node may take from `wsrep_desync=OFF` to Synced.
const SYNCED_WITHIN: Duration = Duration::from_secs(60);
/// ER_LOCK_WAIT_TIMEOUT.
const LOCK_WAIT_TIMEOUT: u16 = 1205;

/// What one look at a held statement shows.
enum Held {
    /// It waits for the gate's lock.
    AtTheGate,
    /// It does something else.
    Working,
    /// It is not there yet, or not any more.
    Absent,
}

impl Executor<'_> {
    /// Sets `wsrep_desync=ON`.
    pub(in crate::engine) async fn desync(&mut self, node: usize) -> Answer {
        let started = Instant::now();
        let answer = self.set_desync(node, true).await;
        self.seconds.prove += started.elapsed().as_secs_f64();
        match answer {
            Ok(()) => Answer::Done,
            Err(error) if error.outcome_unknown() => Answer::Unsure(error.to_string()),
            Err(error) => Answer::Failed(error.into()),
        }
    }

    async fn set_desync(&mut self, node: usize, on: bool) -> Result<(), ClusterError> {
        let observer = self.observer(node).await?;
        let word = if on { "ON" } else { "OFF" };
        observer.query_all(&format!("SET GLOBAL wsrep_desync = {word}")).await?;
        let now = provider(observer).await?;
        if now.desync != on || (on && now.desync_count == 0) {
            return Err(ClusterError::Unsupported(format!(
                "Node {} accepted wsrep_desync={word}, but shows another value.",
                observer.node()
            )));
        }
        Ok(())
    }

    /// Sends the statement, and proves that RSU began while the gate holds it.
    pub(in crate::engine) async fn begin(
        &mut self,
        node: usize,
        pass: usize,
        place: usize,
        direction: Direction,
        stop: &Stop,
    ) -> Answer {
        let started = Instant::now();
        // One whose kill was not heard: the survey has seen that nothing runs any more.
        self.roll.flight = None;
        let begun = match self.came_back(node, direction, stop).await {
            Err(fault) => return Answer::Failed(fault),
            Ok(Some(text)) => Ok(Begun::Stopped(failed(text))),
            Ok(None) => self.try_begin(node, pass, place, direction).await,
        };
        self.seconds.prove += started.elapsed().as_secs_f64();
        match begun {
            Ok(Begun::Proven) => {
                self.roll.attempts = 0;
                Answer::Begun(Begun::Proven)
            }
            Ok(begun) => {
                if let Begun::Stopped(fault) = &begun {
                    let statement = self.statement(pass, place).map_or(0, |statement| statement.index);
                    self.tell(Event::Retry { node: self.name(node), statement, text: fault.text.clone() });
                    self.roll.attempts += 1;
                    // Commits that were in flight are over by then.
                    sleep(Duration::from_millis(100)).await;
                }
                Answer::Begun(begun)
            }
            // What was sent and could not be watched may be anywhere. A node that has lost the others for a moment gets it again.
            Err(error) if error.outcome_unknown() || error.is_not_ready() || self.roll.flight.is_some() => {
                Answer::Unsure(error.to_string())
            }
            Err(error) => Answer::Failed(error.into()),
        }
    }

    /// Why the drained node is no longer known to be empty: sessions that have come to it would hang in COMMIT. On the way
    /// back the statement is sent all the same: a node that stays as it is would keep them away from their data for longer.
    async fn came_back(&mut self, node: usize, direction: Direction, stop: &Stop) -> Result<Option<String>, Fault> {
        let name = self.name(node);
        let saved = self.roll.rotation.get_mut(&name).filter(|_| direction == Direction::Forward);
        let Some(saved) = saved else { return Ok(None) };
        // Then there may be clients who are not to blame on anybody's settings.
        let mut lost = std::mem::take(&mut self.roll.drain_was_lost);
        match self.fleet.still_empty(saved).await {
            Ok(watch) => {
                lost |= !watch.repaired.is_empty();
                watch.repaired.into_iter().for_each(|text| self.hint(text));
            }
            Err(error) if lost && error.trouble == Trouble::NotObeyed => {}
            Err(error) => {
                let hints: String = error.hints.iter().map(|hint| format!(" {hint}")).collect();
                self.roll.drain_was_lost = lost;
                return Ok(Some(format!("{error}{hints}")));
            }
        }
        if !lost {
            return Ok(None);
        }
        self.empty_again(node, stop).await.map_err(|fault| Fault { kind: FaultKind::Refused, ..fault })
    }

    async fn try_begin(
        &mut self,
        node: usize,
        pass: usize,
        place: usize,
        direction: Direction,
    ) -> Result<Begun, ClusterError> {
        let Some((index, sql, before_it)) = self.text(pass, place, direction) else {
            return Err(ClusterError::Unsupported(NOT_KEPT.to_owned()));
        };
        if direction == Direction::Back {
            self.unshield(node, pass).await?;
        }
        let table = self.statement(pass, place).and_then(PlannedStatement::table);
        let before = self.nodes.provider(node).await?;
        let mut session = self.dedicated(node, &before_it).await?;
        let gate = self.gate(node, table.as_ref()).await?;
        let gated = gate.is_some();
        let thread = session.thread_id();
        let at = self.nodes.all[node].clone();
        let text = sql.clone();
        let work = tokio::spawn(async move {
            let outcome = session.execute(&text, None).await;
            (session, outcome)
        });
        self.roll.flight = Some(Flight { node: at, thread, statement: index, direction, sql, work, gate });
        let started = Instant::now();
        let mut absent = 0;
        loop {
            if self.roll.flight.as_ref().is_some_and(|flight| flight.work.is_finished()) {
                return self.ended_early(node, index, gated).await;
            }
            let (held, now) = self.proof_look(node, thread).await?;
            let raised = now.desync_count > before.desync_count;
            match held {
                Held::AtTheGate | Held::Working if raised => {
                    // Frozen, if the provider is paused: nothing can commit on this node.
                    sleep(PROOF_POLL).await;
                    let (_, again) = self.proof_look(node, thread).await?;
                    if again.last_committed == now.last_committed && again.desync_count > before.desync_count {
                        self.tell(Event::RsuProven {
                            node: self.name(node),
                            statement: index,
                            desync_count: [before.desync_count, again.desync_count],
                            last_committed: again.last_committed,
                            attempt: self.roll.attempts + 1,
                            gated,
                        });
                        return Ok(Begun::Proven);
                    }
                }
                // It has passed the place where RSU begins, and RSU is not there.
                Held::AtTheGate => {
                    let why = format!(
                        "RSU did not begin on node {}: the statement waits at the gate and wsrep_desync_count is still \
                         {}. It was stopped before it changed anything.",
                        self.name(node),
                        now.desync_count
                    );
                    return self.end_flight(why).await;
                }
                Held::Absent => absent += 1,
                Held::Working => {}
            }
            if started.elapsed() > BEGIN_WITHIN || absent > 2000 {
                let why = format!(
                    "The statement on node {} did not start to work within {} s and was stopped.",
                    self.name(node),
                    BEGIN_WITHIN.as_secs()
                );
                return self.end_flight(why).await;
            }
            sleep(PROOF_POLL).await;
        }
    }

    /// The session that runs the DDL, and nothing else.
    async fn dedicated(&mut self, node: usize, before: &str) -> Result<Session, ClusterError> {
        let mut session = self.nodes.session(node).await?;
        let log = self.binlog(&mut session).await?;
        session
            .query_all(&format!(
                "SET SESSION wsrep_OSU_method = 'RSU', lock_wait_timeout = {LOCK_WAIT_SECONDS}, innodb_lock_wait_timeout = \
                 {LOCK_WAIT_SECONDS}{log}{before}"
            ))
            .await?;
        let method: Option<String> = session.query("SELECT @@SESSION.wsrep_OSU_method").await?.scalar()?;
        if method.as_deref() != Some("RSU") {
            return Err(ClusterError::Unsupported(format!(
                "Node {} did not accept wsrep_OSU_method=RSU for the session; nothing was sent.",
                session.node()
            )));
        }
        Ok(session)
    }

    /// The transaction that holds the statement up. `None` where there is no table to hold.
    async fn gate(&mut self, node: usize, table: Option<&TableName>) -> Result<Option<Session>, ClusterError> {
        let Some(TableName { database, table }) = table else { return Ok(None) };
        let mut session = self.nodes.session(node).await?;
        let held = session
            .query_all(&format!(
                "START TRANSACTION READ ONLY; SELECT 1 FROM {}.{} LIMIT 0",
                quote_name(database),
                quote_name(table)
            ))
            .await;
        match held {
            Ok(_) => Ok(Some(session)),
            // There is no such table, or nothing that can be read: nothing to hold.
            Err(ClusterError::Server { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn proof_look(
        &mut self,
        node: usize,
        thread: u32,
    ) -> Result<(Held, crate::engine::look::Provider), ClusterError> {
        let observer = self.observer(node).await?;
        let state: Option<Option<String>> = observer
            .query(&format!(
                "SELECT STATE FROM information_schema.PROCESSLIST WHERE ID = {thread} AND COMMAND IN ('Query', 'Execute')"
            ))
            .await?
            .scalar()?;
        // In this order: what is raised when the statement is seen at the gate was raised before.
        let now = provider(observer).await?;
        let held = match state.flatten() {
            None => Held::Absent,
            Some(state) if state.contains("metadata lock") => Held::AtTheGate,
            Some(_) => Held::Working,
        };
        Ok((held, now))
    }

    /// The statement ended before it was proven: an error, or nothing held it.
    async fn ended_early(&mut self, node: usize, index: usize, gated: bool) -> Result<Begun, ClusterError> {
        let Some(flight) = self.roll.flight.take() else { return Ok(Begun::Stopped(failed("It is gone."))) };
        let outcome = finish(flight).await;
        match outcome {
            Ok(done) => {
                let why = if gated {
                    // Every change needs the lock that the gate does not give.
                    "it found nothing to change"
                } else {
                    "it changes no table that a gate could lock"
                };
                let name = self.name(node);
                self.hint(format!("Statement {index} finished on {name} before RSU could be proven: {why}."));
                self.tell(Event::DdlFinished {
                    node: name,
                    statement: index,
                    seconds: 0.0,
                    error: None,
                    affected_rows: done.affected_rows,
                    copy: false,
                });
                Ok(Begun::Ended)
            }
            Err(error) if error.code() == Some(LOCK_WAIT_TIMEOUT) => {
                let text = format!("On node {}, something holds the table: {error}", self.name(node));
                Ok(Begun::Stopped(failed_by(&error, text)))
            }
            Err(error) => Err(error),
        }
    }

    /// Ends a held statement. The gate is opened only when it is gone.
    async fn end_flight(&mut self, why: String) -> Result<Begun, ClusterError> {
        let Some(flight) = self.roll.flight.take() else { return Ok(Begun::Stopped(failed(why))) };
        if let Err(error) = self.nodes.connector.kill_query(&flight.node, flight.thread).await {
            return Err(self.still_held(flight, &error));
        }
        match finish(flight).await {
            Err(ClusterError::Interrupted { node, why }) => Err(ClusterError::Interrupted { node, why }),
            Err(_) => Ok(Begun::Stopped(failed(why))),
            // The kill came too late.
            Ok(_) => Ok(Begun::Ended),
        }
    }

    /// A held statement could not be ended. Its gate stays shut: it gives up by itself when its wait for the lock is over,
    /// and a survey sees that.
    fn still_held(&mut self, flight: Flight, error: &ClusterError) -> ClusterError {
        let node = flight.node.name.clone();
        self.roll.flight = Some(flight);
        ClusterError::Interrupted { node, why: format!("the statement that is held there could not be ended: {error}") }
    }

    /// Opens the gate and waits for the end. `cancelled` turns true when the statement was killed on purpose.
    pub(in crate::engine) async fn release(&mut self, node: usize, cancelled: &std::cell::Cell<bool>) -> Answer {
        let name = self.name(node);
        let Some(mut flight) = self.roll.flight.take() else {
            return Answer::Unsure("No statement of this process runs there.".to_owned());
        };
        let started = Instant::now();
        let statement = flight.statement;
        let sql = without_secrets(&flight.sql).into_owned();
        self.tell(Event::DdlStarted { node: name.clone(), statement, direction: flight.direction, sql, copy: false });
        if let Some(mut gate) = flight.gate.take() {
            // When the server cannot be asked, closing the connection opens it as well.
            let _ = gate.query_all("ROLLBACK").await;
            gate.close().await;
        }
        let thread = flight.thread;
        let mut next = Instant::now() + PROGRESS;
        let outcome = loop {
            tokio::select! {
                biased;
                ended = &mut flight.work => break joined(ended).await,
                () = tokio::time::sleep_until(next) => {
                    next = Instant::now() + PROGRESS;
                    self.keep_drained(node).await;
                    self.progress(node, thread, statement, started).await;
                }
            }
        };
        let seconds = started.elapsed().as_secs_f64();
        self.seconds.ddl += seconds;
        let sum = self.seconds.ddl_by_node.get(&name).and_then(serde_json::Value::as_f64).unwrap_or(0.0);
        self.seconds.ddl_by_node.insert(name.clone(), serde_json::json!(sum + seconds));
        let error = outcome.as_ref().err().map(ToString::to_string);
        let affected_rows = outcome.as_ref().map_or(0, |done| done.affected_rows);
        self.tell(Event::DdlFinished { node: name.clone(), statement, seconds, error, affected_rows, copy: false });
        match outcome {
            Ok(_) => Answer::Done,
            Err(error) if error.outcome_unknown() => Answer::Unsure(error.to_string()),
            Err(_) if cancelled.get() => Answer::Cancelled,
            Err(error) if error.code() == Some(LOCK_WAIT_TIMEOUT) => {
                let who = self.who_holds(node).await;
                let text = format!("On node {name}, something holds the table: {error}{who}");
                self.tell(Event::Retry { node: name, statement, text: text.clone() });
                Answer::Begun(Begun::Stopped(failed_by(&error, text)))
            }
            Err(error) => {
                Answer::Failed(failed_by(&error, format!("Statement {statement} failed on node {name}: {error}")))
            }
        }
    }

    async fn progress(&mut self, node: usize, thread: u32, statement: usize, started: Instant) {
        self.tell_who_waits(node, thread).await;
        let Ok(observer) = self.observer(node).await else { return };
        let Ok(rows) = observer
            .query(&format!(
                "SELECT STATE, STAGE, MAX_STAGE, PROGRESS FROM information_schema.PROCESSLIST WHERE ID = {thread}"
            ))
            .await
        else {
            return;
        };
        let Some(row) = rows.first() else { return };
        self.tell(Event::DdlProgress {
            node: self.name(node),
            statement,
            state: row.get::<Option<String>>(0).ok().flatten().unwrap_or_default(),
            stage: [row.get(1).unwrap_or(0), row.get(2).unwrap_or(0)],
            percent: row.get(3).unwrap_or(0.0),
            seconds: started.elapsed().as_secs_f64(),
        });
    }

    /// Transactions that are open on a node, in words. With `close-all` their sessions are closed.
    async fn who_holds(&mut self, node: usize) -> String {
        let Ok(holders) = self.holders(node).await else { return String::new() };
        if holders.is_empty() {
            return String::new();
        }
        let close = self.plan.policy.after_drain_timeout == AfterDrainTimeout::CloseAll;
        let mut texts = Vec::new();
        for (thread, text) in holders {
            let closed = close && self.nodes.close_session(node, thread).await.is_ok();
            texts.push(if closed { format!("{text}, now closed") } else { text });
        }
        format!(" Open transactions there: {}.", texts.join("; "))
    }

    /// The threads of clients that are in a transaction on a node, each in words.
    async fn holders(&mut self, node: usize) -> Result<Vec<(u64, String)>, ClusterError> {
        let rows = self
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

    /// Ends whatever statement of ours is left on a node: the one in flight, or one that a dead process left running.
    pub(in crate::engine) async fn kill(&mut self, node: usize, pass: usize) -> Answer {
        let killed = match self.roll.flight.take() {
            Some(flight) => match self.nodes.connector.kill_query(&flight.node, flight.thread).await {
                Ok(()) => finish(flight).await.map(drop).or_else(|error| match error {
                    ClusterError::Server { .. } => Ok(()),
                    other => Err(other),
                }),
                Err(error) => Err(self.still_held(flight, &error)),
            },
            None => self.kill_orphan(node, pass).await,
        };
        match killed {
            Ok(()) => Answer::Done,
            Err(error) => Answer::Unsure(error.to_string()),
        }
    }

    /// A statement that a dead process left running has exactly the text that it sent.
    async fn kill_orphan(&mut self, node: usize, pass: usize) -> Result<(), ClusterError> {
        let texts: Vec<String> = self
            .statements(pass)
            .iter()
            .flat_map(|statement| {
                let back = statement.way_back.as_ref().and_then(|way| way.sql.clone());
                [Some(statement.execute.clone()), back]
            })
            .flatten()
            .collect();
        let observer = self.observer(node).await?;
        let rows = observer
            .query("SELECT ID, INFO FROM information_schema.PROCESSLIST WHERE COMMAND IN ('Query', 'Execute')")
            .await?;
        for row in rows.iter() {
            let (id, info): (u64, Option<String>) = (row.get(0)?, row.get(1)?);
            if info.is_some_and(|info| texts.iter().any(|text| shows(&info, text))) {
                match observer.query_all(&format!("KILL QUERY {id}")).await {
                    Ok(_) => {}
                    Err(error) if error.code() == Some(1094) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Waits for an empty receive queue, sets `wsrep_desync=OFF` and waits for Synced.
    pub(in crate::engine) async fn catch_up(&mut self, node: usize) -> Answer {
        let started = Instant::now();
        match self.try_catch_up(node).await {
            Ok(queue) => {
                let seconds = started.elapsed().as_secs_f64();
                self.seconds.catch_up += seconds;
                self.tell(Event::CaughtUp { node: self.name(node), seconds, queue });
                Answer::Done
            }
            Err(error) if matches!(error, ClusterError::Interrupted { .. } | ClusterError::Connect { .. }) => {
                Answer::Unsure(error.to_string())
            }
            Err(error) => Answer::Failed(error.into()),
        }
    }

    async fn try_catch_up(&mut self, node: usize) -> Result<u64, ClusterError> {
        let mut longest = 0;
        let mut empty = 0;
        let mut moved = (0, Instant::now());
        let mut reported = Instant::now();
        let mut next = Instant::now();
        loop {
            if Instant::now() >= next {
                self.keep_drained(node).await;
                next = Instant::now() + PROGRESS;
            }
            let now = self.nodes.provider(node).await?;
            if !now.primary {
                let why = "it has lost the other nodes".to_owned();
                return Err(ClusterError::Interrupted { node: self.name(node), why });
            }
            longest = longest.max(now.recv_queue);
            empty = if now.recv_queue == 0 { empty + 1 } else { 0 };
            if empty >= 2 {
                break;
            }
            if now.last_committed != moved.0 {
                moved = (now.last_committed, Instant::now());
            }
            if moved.1.elapsed() > STANDSTILL {
                return Err(ClusterError::Unsupported(format!(
                    "Node {} has applied nothing for {} s. {} write sets wait there.",
                    self.name(node),
                    STANDSTILL.as_secs(),
                    now.recv_queue
                )));
            }
            if now.recv_queue > 0 && reported.elapsed() > PROGRESS {
                reported = Instant::now();
                self.tell(Event::CatchUpProgress { node: self.name(node), queue: now.recv_queue });
            }
            sleep(POLL).await;
        }
        self.set_desync(node, false).await?;
        let since = Instant::now();
        loop {
            let now = self.nodes.provider(node).await?;
            if now.state == 4 && now.ready && now.desync_count == 0 {
                return Ok(longest);
            }
            if since.elapsed() > SYNCED_WITHIN {
                return Err(ClusterError::Unsupported(format!(
                    "Node {} has not become Synced within {} s after wsrep_desync=OFF (wsrep_desync_count is {}).",
                    self.name(node),
                    SYNCED_WITHIN.as_secs(),
                    now.desync_count
                )));
            }
            sleep(POLL).await;
        }
    }
}

/// Whether what PROCESSLIST shows is this statement. It shows the first 65,535 bytes (PROCESS_LIST_INFO_WIDTH in the server's
/// source), which may cut a character in two.
fn shows(info: &str, text: &str) -> bool {
    const SURELY_SHOWN: usize = 65_000;
    let (info, text) = (info.trim(), text.trim());
    let mut cut = text.len().min(SURELY_SHOWN);
    while !text.is_char_boundary(cut) {
        cut -= 1;
    }
    if cut < text.len() { info.starts_with(&text[..cut]) } else { info == text }
}

/// Waits for a statement that was asked to end, then opens its gate.
async fn finish(flight: Flight) -> Result<Outcome, ClusterError> {
    let outcome = joined(flight.work.await).await;
    if let Some(mut gate) = flight.gate {
        let _ = gate.query_all("ROLLBACK").await;
        gate.close().await;
    }
    outcome
}

async fn joined(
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
        assert!(shows(" alter table t force", "alter table t force\n"));
        assert!(!shows("alter table t force, add c int", "alter table t force"));
        let long = format!("alter table t comment '{}'", "é".repeat(40_000));
        let cut = String::from_utf8_lossy(&long.as_bytes()[..65_535]).into_owned();
        assert!(shows(&cut, &long));
        assert!(!shows(&cut.replace("table t", "table u"), &long));
        assert!(!shows("alter table t comment 'é'", &long));
    }
}
