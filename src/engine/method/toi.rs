//! A statement for all nodes at once. It cannot be stopped once it is sent, so what could hold it up goes first.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::cluster::facts::signs_of_locks;
use crate::cluster::{ClusterError, Session};
use crate::engine::executor::{Executor, NOT_KEPT, failed};
use crate::engine::fingerprint::{Objects, objects};
use crate::engine::in_use::{DOUBT, InUse, Table, is};
use crate::engine::look::{changes_or, provider};
use crate::engine::migrate::{ClientSession, Sender};
use crate::engine::nodes::Nodes;
use crate::plan::AfterDrainTimeout;
use crate::plan::check::names;
use crate::run::{Answer, Direction, Event, Fault, FaultKind};
use crate::sql::without_secrets;

/// How often blockers are looked for.
const LOOK: Duration = Duration::from_millis(100);
/// How often a node's progress is reported.
const PROGRESS: Duration = Duration::from_millis(500);
/// How often a node is asked whether it has finished the statement.
const COMMITTED: Duration = Duration::from_millis(10);
/// How long the statement may wait for a lock on the node that it is sent to, before it is replicated. In seconds.
const LOCK_WAIT_SECONDS: u64 = 5;
/// How long the node that has the statement may be out of service before its answer is no longer waited for. A node
/// that was voted out can hold its clients' statements for ever (seen on 10.11.19: "Waiting for certification").
const OUT_OF_SERVICE: Duration = Duration::from_secs(30);

/// ER_ALTER_OPERATION_NOT_SUPPORTED and the same with a reason: the server would need a more expensive ALGORITHM than the one that
/// was asked for.
const TOO_EXPENSIVE: [u16; 2] = [1845, 1846];

/// An inverse that works on rows is not sent to all nodes at once.
fn too_expensive(statement: usize, sql: &str, why: &str) -> Fault {
    Fault::new(
        FaultKind::Refused,
        format!(
            "Statement {statement} was not undone: its inverse changes the rows of the table, all writes of the \
             cluster would wait meanwhile, and it cannot be stopped. The inverse is: {sql} ({why})"
        ),
    )
}

/// Somebody who would hold a statement up.
struct Blocker {
    /// The node, the session and what it holds, in words.
    text: String,
    /// The session's thread there; `None` where the holder is not known.
    thread: Option<u64>,
    /// It is in a transaction, and its tables are not known.
    suspected: bool,
}

/// What one look at a node shows.
#[derive(Default)]
struct Look {
    blockers: Vec<Blocker>,
    /// Where holders of locks are not reported: the tables concerned that are in use at this moment, perhaps by LOCK TABLES.
    in_use: BTreeSet<Table>,
    /// What those do who are at work, and may be using them.
    at_work: Vec<String>,
}

/// Sessions that would hold a statement up: running backups and DDL, and holders of locks on the tables or on everything.
///
/// `metadata_lock_info` is a plugin; where it is loaded it names every holder. Otherwise long transactions count as
/// holders, since it is unknown which tables they have touched, and so does whoever others wait for.
async fn look(session: &mut Session, objects: &Objects) -> Result<Look, ClusterError> {
    let node = session.node().to_owned();
    let mut found = Vec::new();
    let rows = session
        .query(&format!(
            "SELECT ID, USER, INFO, STATE FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND COMMAND IN \
             ('Query', 'Execute') AND {}",
            changes_or(&["lock", "flush", "backup"])
        ))
        .await?;
    for row in rows.iter() {
        let info: String = row.get::<String>("INFO")?.chars().take(80).collect();
        let thread = row.get("ID")?;
        let text = format!("{node}: `{info}` of {} (thread {thread})", row.get::<String>("USER")?);
        found.push(Blocker { text, thread: Some(thread), suspected: false });
    }
    let locks = session
        .query(
            "SELECT l.THREAD_ID, l.LOCK_MODE, l.LOCK_TYPE, l.TABLE_SCHEMA, l.TABLE_NAME, p.USER, p.COMMAND FROM \
             information_schema.METADATA_LOCK_INFO l LEFT JOIN information_schema.PROCESSLIST p ON p.ID = l.THREAD_ID WHERE \
             l.THREAD_ID <> CONNECTION_ID()",
        )
        .await;
    let rows = match locks {
        Ok(rows) => rows,
        // Unknown table: the plugin is not loaded.
        Err(error) if matches!(error.code(), Some(1109 | 1146)) => return by_signs(session, objects, found).await,
        Err(error) => return Err(error),
    };
    for row in rows.iter() {
        let (mode, kind): (String, String) = (row.get("LOCK_MODE")?, row.get("LOCK_TYPE")?);
        let schema = row.get::<Option<String>>("TABLE_SCHEMA")?.unwrap_or_default();
        let table = row.get::<Option<String>>("TABLE_NAME")?.unwrap_or_default();
        let global = kind.contains("lobal") || kind.contains("ackup") || kind.contains("BACKUP");
        let backup =
            mode.contains("BACKUP") && !mode.contains("DML") && !mode.contains("DDL") || mode.contains("FTWRL");
        let ours = objects.tables.iter().any(|one| one.database == schema && one.table == table);
        if (global && (backup || mode == "MDL_SHARED")) || (ours && row.get::<Option<String>>("USER")?.is_some()) {
            let user = row.get::<Option<String>>("USER")?.unwrap_or_default();
            let what = if ours { format!("{mode} on {schema}.{table}") } else { format!("{kind} ({mode})") };
            let thread = row.get("THREAD_ID")?;
            let text = format!("{node}: {user} (thread {thread}) holds {what}");
            found.push(Blocker { text, thread: Some(thread), suspected: false });
        }
    }
    Ok(Look { blockers: found, ..Look::default() })
}

/// The same where the server does not show who holds what.
async fn by_signs(session: &mut Session, objects: &Objects, mut found: Vec<Blocker>) -> Result<Look, ClusterError> {
    let node = session.node().to_owned();
    let rows = session
        .query(
            "SELECT trx_mysql_thread_id, p.USER, TIMESTAMPDIFF(SECOND, trx_started, NOW()) AS seconds FROM \
             information_schema.INNODB_TRX JOIN information_schema.PROCESSLIST p ON p.ID = trx_mysql_thread_id WHERE \
             trx_started < NOW() - INTERVAL 1 SECOND AND p.USER <> 'system user'",
        )
        .await?;
    for row in rows.iter() {
        let thread = row.get(0)?;
        let (user, seconds): (String, i64) = (row.get("USER")?, row.get("seconds")?);
        let text = format!("{node}: {user} (thread {thread}) is in a transaction for {seconds} s");
        found.push(Blocker { text, thread: Some(thread), suspected: true });
    }
    let mut signs = signs_of_locks(session).await?;
    let concerned = |text: &str| objects.tables.iter().any(|table| names(text, &table.table));
    for one in signs.waiting.iter().filter(|one| one.statement.as_ref().is_none_or(|text| concerned(text))) {
        let text = format!("{node}: {} waits for a lock that somebody holds ({})", one.who, one.state);
        found.push(Blocker { text, thread: None, suspected: false });
    }
    signs.in_use.retain(|one| objects.tables.iter().any(|table| is(table, one)));
    Ok(Look { blockers: found, in_use: signs.in_use, at_work: signs.at_work })
}

/// Looks at all nodes at once.
async fn looks(nodes: &mut Nodes, objects: &Objects) -> Result<Vec<Look>, ClusterError> {
    for node in 0..nodes.len() {
        nodes.observer(node).await?;
    }
    let observers = nodes.observers.iter_mut().flatten();
    join_all(observers.map(|observer| look(observer, objects))).await.into_iter().collect()
}

impl Executor<'_> {
    /// Waits until nothing on any node could hold the statement up.
    pub(in crate::engine) async fn clear(&mut self, pass: usize) -> Answer {
        let objects = objects(&self.statements(pass));
        let mut started = Instant::now();
        let (mut reported, mut closed) = (false, false);
        let mut watched: Vec<InUse> = Vec::new();
        let mut since = Instant::now();
        loop {
            if watched.is_empty() {
                watched.resize_with(self.nodes.len(), InUse::default);
                since = Instant::now();
            }
            let looks = match looks(&mut self.nodes, &objects).await {
                Ok(looks) => looks,
                Err(error) => return Answer::Failed(Fault { kind: FaultKind::Unobservable, ..error.into() }),
            };
            let mut found = Vec::new();
            let mut doubtful = Vec::new();
            for (node, look) in looks.into_iter().enumerate() {
                watched[node].look(&look.in_use, &look.at_work);
                // A migration tool may keep a transaction open in a second session, on the table with its own lock: it waits for
                // the statement, and would keep it waiting for ever.
                let name = self.name(node);
                let waits_itself = |blocker: &Blocker| {
                    let is = |(at, thread): &(String, u64)| *at == name && blocker.thread == Some(*thread);
                    blocker.suspected && self.request.aside.iter().any(is)
                };
                let blockers = look.blockers.into_iter().filter(|blocker| !waits_itself(blocker));
                found.extend(blockers.map(|blocker| (node, blocker)));
                for ((database, table), named) in watched[node].tables() {
                    doubtful.push((node, format!("{}: {database}.{table}", self.name(node)), named));
                }
            }
            if !found.is_empty() {
                // Whoever is waited for now may be followed by somebody else: tables are watched from then on.
                watched.clear();
            } else if !doubtful.is_empty() {
                if since.elapsed() < DOUBT {
                    sleep(DOUBT / 50).await;
                    continue;
                }
                let (named, locked): (Vec<_>, Vec<_>) = doubtful.into_iter().partition(|(_, _, named)| *named);
                for (_, table, _) in named.into_iter().filter(|_| locked.is_empty()) {
                    self.hint(format!(
                        "{table} was in use at every check. Running statements name it, which explains that. LOCK \
                         TABLES READ would look the same; INSTALL SONAME 'metadata_lock_info' shows the difference."
                    ));
                }
                let in_use = |table: String| {
                    let text = format!(
                        "{table} is in use all the time, and no running statement names it. The likely cause is LOCK \
                         TABLES; INSTALL SONAME 'metadata_lock_info' shows by whom"
                    );
                    Blocker { text, thread: None, suspected: false }
                };
                found.extend(locked.into_iter().map(|(node, table, _)| (node, in_use(table))));
            }
            if found.is_empty() {
                return Answer::Done;
            }
            let who = found.iter().map(|(_, blocker)| blocker.text.as_str()).collect::<Vec<_>>().join("; ");
            if started.elapsed() > self.plan.policy.drain_timeout {
                if self.plan.policy.after_drain_timeout == AfterDrainTimeout::CloseAll && !closed {
                    closed = true;
                    self.hint(format!("Closing the sessions that would block the statement (close-all): {who}."));
                    for (node, blocker) in &found {
                        let Some(thread) = blocker.thread else { continue };
                        if let Err(error) = self.nodes.close_session(*node, thread).await {
                            return Answer::Failed(error.into());
                        }
                    }
                    // They get a moment to roll back.
                    started = Instant::now();
                    continue;
                }
                return Answer::Failed(Fault::new(
                    FaultKind::Refused,
                    format!(
                        "The statement was not sent: after {} s sessions still hold locks that it needs, and once sent \
                         it cannot be stopped. Sessions: {who}.",
                        self.plan.policy.drain_timeout.as_secs(),
                    ),
                ));
            }
            if !reported {
                reported = true;
                self.tell(Event::Waiting { text: format!("Before the statement is sent: {who}.") });
            }
            sleep(LOOK).await;
        }
    }

    /// Sends the statement, or its inverse, from the first node of the plan.
    pub(in crate::engine) async fn toi(&mut self, pass: usize, direction: Direction) -> Answer {
        let Some((statement, sql, before)) = self.text(pass, 0, direction) else {
            return Answer::Failed(failed(NOT_KEPT));
        };
        let planned = self.statement(pass, 0).map(|planned| (planned.kind, planned.database.clone()));
        if let Some((kind, database)) = planned
            && kind.is_of_trigger()
            && let Some(answer) = self.trigger(statement, &sql, &before, database.as_deref()).await
        {
            return answer;
        }
        if direction == Direction::Forward {
            return self.send(statement, sql, &before, self.request.client.clone()).await;
        }
        let back = self.statement(pass, 0).and_then(|statement| statement.way_back.as_ref());
        let Some(cheap) = back.and_then(|way| way.cheap(self.plan.dialect())) else {
            return Answer::Failed(too_expensive(statement, &sql, "it copies rows"));
        };
        self.hint(format!("Undoing statement {statement} on all nodes at once."));
        match self.send(statement, cheap, &before, None).await {
            Answer::Failed(fault) if fault.error.as_ref().is_some_and(|(code, _)| TOO_EXPENSIVE.contains(code)) => {
                Answer::Failed(too_expensive(statement, &sql, &fault.text))
            }
            answer => answer,
        }
    }

    /// Sends a text in TOI, and waits until every node has finished it. `before` goes before it in the same session, unless
    /// it is that of a client, who has done so.
    pub(in crate::engine) async fn send(
        &mut self,
        statement: usize,
        sql: String,
        before: &str,
        client: Option<ClientSession>,
    ) -> Answer {
        self.deliver(statement, sql, before, client, true).await
    }

    /// The same; `reported` says whether it is one of the plan's own, whose beginning and end are reported.
    pub(in crate::engine) async fn deliver(
        &mut self,
        statement: usize,
        sql: String,
        before: &str,
        client: Option<ClientSession>,
        reported: bool,
    ) -> Answer {
        let sender = match client {
            Some(client) => Sender::Client(client),
            None => match self.toi_session(before).await {
                Ok(session) => Sender::Run(session),
                Err(error) => return Answer::Failed(error.into()),
            },
        };
        let node = sender.node().to_owned();
        if reported {
            self.tell(Event::ToiSent { node, statement, sql: without_secrets(&sql).into_owned() });
        }
        let started = Instant::now();
        let mut work = tokio::spawn(async move { sender.execute(&sql).await });
        let mut next = Instant::now() + PROGRESS;
        let mut in_service = Instant::now();
        let outcome = loop {
            tokio::select! {
                biased;
                ended = &mut work => break ended,
                () = tokio::time::sleep_until(next) => {
                    next = Instant::now() + PROGRESS;
                    self.toi_progress(statement).await;
                    if self.nodes.provider(0).await.is_ok_and(|now| now.ready && now.primary) {
                        in_service = Instant::now();
                    } else if in_service.elapsed() > OUT_OF_SERVICE {
                        work.abort();
                        let text = format!(
                            "{} has been out of the cluster's primary component for {} s and does not answer the \
                             statement that was sent to it. Bring it back, then run `schema resume`, which finds out \
                             whether it ran.",
                            self.name(0),
                            OUT_OF_SERVICE.as_secs(),
                        );
                        return Answer::Unsure(text);
                    }
                }
            }
        };
        // The node that answered is done; the others may still be at it, and only after it can they be compared. Whether
        // they can be seen or not, what the server has answered stands.
        if let Err(why) = self.everywhere(statement, started.elapsed()).await {
            self.hint(format!("It is unknown whether every node has finished statement {statement}: {why}"));
        }
        let outcome = outcome
            .unwrap_or_else(|error| Err(ClusterError::Interrupted { node: String::new(), why: error.to_string() }));
        self.ended_everywhere(statement, started, outcome, reported)
    }

    /// Waits until every node has committed what the first one has, the statement among it. Nodes are given ten times
    /// what the first one needed, and a minute: a slower disk is no failure.
    async fn everywhere(&mut self, statement: usize, needed: Duration) -> Result<(), ClusterError> {
        let deadline = Instant::now() + needed * 10 + Duration::from_secs(60);
        let target = self.nodes.last_committed(0).await?;
        let mut tell = Instant::now() + PROGRESS;
        for node in 1..self.nodes.len() {
            while self.nodes.last_committed(node).await? < target {
                if Instant::now() > deadline {
                    let text = format!("{} has not finished the statement that the others have.", self.name(node));
                    return Err(ClusterError::Unsupported(text));
                }
                if Instant::now() > tell {
                    tell = Instant::now() + PROGRESS;
                    self.toi_progress(statement).await;
                }
                sleep(COMMITTED).await;
            }
        }
        Ok(())
    }

    pub(in crate::engine) async fn toi_session(&self, before: &str) -> Result<Session, ClusterError> {
        let mut session = self.nodes.session(0).await?;
        // What ends a statement on one node ends it on no other. And whatever the migration's own settings did, the last
        // word on whether the statement reaches the others is had here.
        let sets = session
            .query_all(&format!(
                "SET SESSION wsrep_OSU_method = 'TOI', lock_wait_timeout = {LOCK_WAIT_SECONDS}{before}; SET SESSION \
                 max_statement_time = 0; SELECT @@SESSION.wsrep_on AND @@SESSION.wsrep_OSU_method = 'TOI'"
            ))
            .await?;
        let reaches_all: Option<bool> = sets.last().map(crate::cluster::Rows::scalar).transpose()?.flatten();
        if reaches_all != Some(true) {
            return Err(ClusterError::Unsupported(format!(
                "The session with {} would run the statement on that node only: the migration has changed wsrep_on or \
                 wsrep_OSU_method. Nothing was sent.",
                session.node()
            )));
        }
        Ok(session)
    }

    /// What each node does while the statement runs.
    async fn toi_progress(&mut self, statement: usize) {
        for node in 0..self.nodes.len() {
            let Ok(observer) = self.observer(node).await else { continue };
            let Ok(now) = provider(observer).await else { continue };
            let state = observer
                .query(&format!(
                    "SELECT STATE FROM information_schema.PROCESSLIST WHERE {} AND ID <> CONNECTION_ID() LIMIT 1",
                    changes_or(&[])
                ))
                .await
                .and_then(|rows| rows.scalar::<Option<String>>());
            let state = state.ok().flatten().flatten().unwrap_or_default();
            self.tell(Event::ToiProgress { node: self.name(node), statement, state, queue: now.recv_queue });
        }
    }
}
