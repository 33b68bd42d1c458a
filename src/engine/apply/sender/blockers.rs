//! Waits for sessions that would block a statement in TOI, because the statement cannot be stopped once it is sent.
//!
//! Without `metadata_lock_info`, LOCK TABLES has two signs: the table is in use in every sample, and other sessions wait for a
//! lock. After fifty such samples in a second, the table counts as busy if active statements named it in most of them, and else
//! as locked. An old transaction is a suspect there until each table was free for a moment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::time::Instant;

use super::Sender;
use super::in_use::{IN_USE_SAMPLE_TIME, InUse, Table, is_same_table};
use crate::cluster::facts::busy::remove_lockable_tables;
use crate::cluster::facts::{signs_of_locks, signs_query};
use crate::cluster::{ClusterError, LockingSession, OWN_DATABASE, Rows, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::safeguard::speller::Request;
use crate::engine::runtime::fingerprint::{Objects, affected_objects};
use crate::engine::runtime::node_state::ddl_condition_or;
use crate::engine::runtime::process_list::{EXECUTING, RunningStatement};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::ordering::locks_table;
use crate::plan::check::names;
use crate::plan::{Method, PlannedStatement, SHADOW_TABLE_PREFIX, ShadowTable};
use crate::run::{Answer, Fault, FaultKind};
use crate::server_error;
use crate::sql::{Dialect, TableName, tokens};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const LOCKS: &str = "SELECT l.THREAD_ID, l.LOCK_MODE, l.LOCK_TYPE, l.TABLE_SCHEMA, l.TABLE_NAME, p.USER, p.TIME FROM \
    information_schema.METADATA_LOCK_INFO l LEFT JOIN information_schema.PROCESSLIST p ON p.ID = l.THREAD_ID WHERE l.THREAD_ID <> \
    CONNECTION_ID()";
const LONG_TRANSACTIONS: &str = "SELECT trx_mysql_thread_id, p.USER, TIMESTAMPDIFF(SECOND, trx_started, NOW()) AS seconds FROM \
    information_schema.INNODB_TRX JOIN information_schema.PROCESSLIST p ON p.ID = trx_mysql_thread_id WHERE trx_started < NOW() - \
    INTERVAL 1 SECOND AND p.USER <> 'system user'";

/// The modes of a backup's lock, after `MDL_BACKUP_`. Ordinary statements and commits hold the other modes.
const BACKUP_MODES: [&str; 7] = ["FTWRL1", "FTWRL2", "START", "FLUSH", "WAIT_FLUSH", "WAIT_DDL", "WAIT_COMMIT"];
/// The modes in which queries and row changes hold a table. TOI aborts such a holder, and waits for any other.
const ORDINARY_MODES: [&str; 3] = ["MDL_SHARED", "MDL_SHARED_READ", "MDL_SHARED_WRITE"];
const INSTALL_PLUGIN: &str = "INSTALL SONAME 'metadata_lock_info' shows who holds a table.";

/// A session that would block the TOI statement, or lose much work by it.
struct Blocker {
    /// The node, the session and its lock, as text for a message.
    text: String,
    /// The session's thread id; `None` if it is unknown, or must not be closed.
    thread: Option<u64>,
    evidence: Evidence,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// The statement would wait for the session.
    Blocks,
    /// A transaction of this age holds one of the tables.
    OldHolder(Duration),
    /// A transaction of this age is open, on unknown tables.
    Suspect(Duration),
}

impl Blocker {
    /// The age of a transaction that the statement would abort. `None` if the statement would wait for the session.
    fn abortable_transaction_age(&self) -> Option<Duration> {
        match self.evidence {
            Evidence::Blocks => None,
            Evidence::OldHolder(age) | Evidence::Suspect(age) => Some(age),
        }
    }

    fn is_suspect(&self) -> bool {
        matches!(self.evidence, Evidence::Suspect(_))
    }
}

/// The blockers found in one sample of a node.
#[derive(Default)]
struct Blocking {
    blockers: Vec<Blocker>,
    /// The statement's tables that are in use right now, perhaps by LOCK TABLES.
    in_use: BTreeSet<Table>,
    /// The texts of running statements, which may explain why a table is in use.
    at_work: Vec<String>,
    has_plugin: bool,
}

fn locked_tables(objects: &Objects) -> impl Iterator<Item = &TableName> {
    objects.tables.iter().chain(&objects.connected)
}

/// Samples one node: running backups and DDL, holders of locks, and sessions that wait for a lock.
async fn find_blockers(session: &mut Session, objects: &Objects) -> Result<Blocking, ClusterError> {
    let (node, dialect) = (session.node().to_owned(), Dialect::new(session.version()?));
    let concerned = |text: &str| locked_tables(objects).any(|table| names(text, &table.table));
    let mut blockers = Vec::new();
    // The default database and the account tell this program's own locking sessions, such as those that pause purge.
    let running = RunningStatement::query(&format!(
        "{EXECUTING} AND {} AND NOT (DB <=> '{OWN_DATABASE}' AND USER = SUBSTRING_INDEX(USER(), '@', 1))",
        ddl_condition_or(&["lock", "flush", "backup"])
    ));
    session.send_ahead(&[&running, LOCKS, LONG_TRANSACTIONS, &signs_query()]).await?;
    for statement in RunningStatement::read(session, &running).await? {
        let (sql, words) = (&statement.sql, tokens(&statement.sql, dialect));
        let has = |word: &str, within: usize| words.iter().take(within).any(|token| token.is_word(sql, word));
        if has("TEMPORARY", 4) || has("LOCK", 1) && !concerned(sql) {
            continue;
        }
        // The statement would queue behind DDL on any table, but that is no reason to end somebody's change.
        let thread = (concerned(sql) || has("FLUSH", 1) || has("BACKUP", 1)).then_some(statement.thread);
        let text = format!("{node}: {}", statement.describe());
        blockers.push(Blocker { text, thread, evidence: Evidence::Blocks });
    }
    let locks = match session.query(LOCKS).await {
        Ok(rows) => Some(rows),
        // Unknown table: the plugin is not loaded.
        Err(error) if matches!(error.code(), Some(server_error::UNKNOWN_TABLE | server_error::NO_SUCH_TABLE)) => None,
        Err(error) => return Err(error),
    };
    let mut old = Vec::new();
    for row in session.query(LONG_TRANSACTIONS).await?.iter() {
        let (thread, user, seconds): (u64, String, u64) = (row.get(0)?, row.get("USER")?, row.get("seconds")?);
        let text =
            format!("{node}: {user} (thread {thread}) is in a transaction for {seconds} s, and may hold a table");
        old.push(Blocker { text, thread: Some(thread), evidence: Evidence::Suspect(Duration::from_secs(seconds)) });
    }
    blockers.extend(match &locks {
        Some(locks) => holders(&node, locks, &old, objects)?,
        None => old,
    });
    // The plugin may show LOCK TABLES .. READ like the lock of any SELECT, so the signs count with it too.
    let mut signs = signs_of_locks(session).await?;
    for one in signs.waiting.iter().filter(|one| one.statement.as_deref().is_none_or(concerned)) {
        let text = format!("{node}: {} waits for a lock that somebody holds ({})", one.who, one.state);
        blockers.push(Blocker { text, thread: None, evidence: Evidence::Blocks });
    }
    signs.in_use.retain(|one| locked_tables(objects).any(|table| is_same_table(table, one)));
    Ok(Blocking { blockers, in_use: signs.in_use, at_work: signs.at_work, has_plugin: locks.is_some() })
}

/// The blockers among the rows of [`LOCKS`]. `old` are the sessions with an old transaction.
fn holders(node: &str, locks: &Rows, old: &[Blocker], objects: &Objects) -> Result<Vec<Blocker>, ClusterError> {
    let mut found = Vec::new();
    for row in locks.iter() {
        let text = |column: &str| row.get::<Option<String>>(column).map(Option::unwrap_or_default);
        let (mode, kind, user) = (text("LOCK_MODE")?, text("LOCK_TYPE")?, text("USER")?);
        let (table, thread) = (TableName::new(text("TABLE_SCHEMA")?, text("TABLE_NAME")?), row.get("THREAD_ID")?);
        // InnoDB lists no transaction for a session that has read none of its rows.
        let idle = row.get::<Option<i64>>("TIME")?.filter(|seconds| *seconds > 1);
        let age = old.iter().find(|one| one.thread == Some(thread)).and_then(Blocker::abortable_transaction_age);
        let age = age.or(idle.map(|seconds| Duration::from_secs(seconds.unsigned_abs())));
        let (what, evidence) = if mode.strip_prefix("MDL_BACKUP_").is_some_and(|it| BACKUP_MODES.contains(&it)) {
            (format!("{kind} ({mode})"), Evidence::Blocks)
        } else if user.is_empty() || !locked_tables(objects).any(|one| *one == table) {
            continue;
        } else if !ORDINARY_MODES.contains(&mode.as_str()) {
            (format!("{mode} on {table}"), Evidence::Blocks)
        } else if let Some(age) = age
            && user != "system user"
        {
            (format!("{table} in an old transaction"), Evidence::OldHolder(age))
        } else {
            continue;
        };
        let text = format!("{node}: {user} (thread {thread}) holds {what}");
        found.push(Blocker { text, thread: Some(thread), evidence });
    }
    Ok(found)
}

/// What the tables have shown about old transactions on nodes without the plugin.
#[derive(Default)]
struct Suspicion {
    /// By node: the tables that were not yet seen free.
    held: BTreeMap<usize, Vec<TableName>>,
}

impl Suspicion {
    /// Keeps the suspects on nodes where a table is still held.
    async fn narrow(&mut self, nodes: &Nodes, objects: &Objects, suspects: &mut Vec<(usize, Blocker)>) {
        for node in BTreeSet::from_iter(suspects.iter().map(|(node, _)| *node)) {
            let held = self.held.entry(node).or_insert_with(|| locked_tables(objects).cloned().collect());
            if !held.is_empty()
                && let Ok(session) = nodes.session(node).await
                && let Ok(mut session) = LockingSession::for_tables(session).await
            {
                if let Err(error) = remove_lockable_tables(&mut session, held).await {
                    tracing::info!("Whether the tables are free is unknown: {error}");
                }
                session.close().await;
            }
            suspects.retain(|(at, _)| *at != node || !held.is_empty());
        }
    }
}

/// Whether nothing would hold up a statement now. If its tables `are_new`, no long transaction can have used them.
pub(crate) async fn is_clear(session: &mut Session, objects: &Objects, are_new: bool) -> Result<bool, ClusterError> {
    let found = find_blockers(session, objects).await?;
    Ok(found.in_use.is_empty() && found.blockers.iter().all(|blocker| are_new && blocker.is_suspect()))
}

/// Samples the blockers of all nodes concurrently.
async fn sample_blockers(nodes: &mut Nodes, objects: &Objects) -> Result<Vec<Blocking>, ClusterError> {
    nodes.on_all(async |_, observer| find_blockers(observer, objects).await).await.into_iter().collect()
}

/// The objects of these statements, with the connected tables that they lock in TOI.
pub(crate) async fn locked_by(nodes: &mut Nodes, statements: &[&PlannedStatement]) -> Result<Objects, ClusterError> {
    let (speller, observer) = nodes.speller().await?;
    let mut connected = BTreeSet::new();
    for statement in statements {
        let (source, kind) = (&statement.source, statement.effect.kind);
        if statement.method() == Method::ShadowTable {
            connected.extend(ShadowTable::connected(statement.shadow_tables(), speller.graph(observer).await?));
        } else if statement.method() != Method::Rsu && locks_table(kind) && !kind.is_of_trigger() {
            connected.extend(speller.connected_tables(observer, Request::of_migration(&source.sql, source)).await?);
        }
    }
    let mut objects = affected_objects(statements);
    // No statement names a table that a mirror keeps busy, so it would look locked.
    objects.connected.extend(connected.into_iter().filter(|table| !table.table.starts_with(SHADOW_TABLE_PREFIX)));
    Ok(objects)
}

/// Waits until nothing on any node could hold up the statements of the pass.
pub(crate) async fn wait_until_clear(cx: &mut Context<'_>) -> Answer {
    let cleared = cx.sender().wait_until_clear(&BTreeSet::new(), true).await;
    cleared.map_or_else(|error| error.answer(cx.pass.first_index()), |()| Answer::Done)
}

fn unobservable(error: ClusterError) -> SendError {
    SendError::Refused(Fault { kind: FaultKind::Unobservable, ..error.into() })
}

impl Sender<'_, '_> {
    /// Waits for the blockers of these tables, unless there has just been none.
    pub(super) async fn outwait_blockers(&mut self, tables: &BTreeSet<TableName>) -> Result<(), SendError> {
        if tables.is_empty() || self.nodes().sender.is_clear(tables) {
            return Ok(());
        }
        // The last statement would count as a blocker on a node that is still applying it.
        self.wait_until_applied().await;
        let spares_old = !self.is_fenced();
        self.wait_until_clear(tables, spares_old).await
    }

    /// Waits for backups and for locks on the tables of the pass and `further` ones; with `spares_old` for old transactions too.
    fn wait_until_clear<'f>(
        &'f mut self,
        further: &'f BTreeSet<TableName>,
        spares_old: bool,
    ) -> LocalBoxFuture<'f, Result<(), SendError>> {
        Box::pin(async move {
            let (statements, aside) =
                self.run_context().map(|cx| (cx.pass.statements(), cx.request.aside.clone())).unwrap_or_default();
            let mut objects = locked_by(self.nodes(), &statements).await.map_err(unobservable)?;
            objects.connected.extend(further - &locked_tables(&objects).cloned().collect());
            let (timeout, closes) = (self.nodes().sender.drain_timeout, self.nodes().sender.closes_blockers);
            let mut wait = self.nodes().wait_for("sessions that block the statement", timeout).announced();
            let mut unblocked = Instant::now();
            let (mut reported, mut closed) = (false, false);
            let mut watched: Vec<InUse> = Vec::new();
            let mut sample = Wait::new("a table to be seen free", IN_USE_SAMPLE_TIME, Stop::NEVER);
            let mut suspicion = None;
            loop {
                if watched.is_empty() {
                    watched.resize_with(self.nodes().len(), InUse::default);
                    sample.renew();
                }
                self.nodes().mode.check_stop()?;
                let looks = sample_blockers(self.nodes(), &objects).await.map_err(unobservable)?;
                let mut found = Vec::new();
                let mut doubtful = Vec::new();
                let has_plugin = looks.iter().all(|look| look.has_plugin);
                for (node, look) in looks.into_iter().enumerate() {
                    watched[node].note_use(&look.in_use, &look.at_work);
                    // Ignore the migration tool's second session, which may hold a transaction on its lock table. It waits for this
                    // statement, so waiting for it would never end.
                    let name = self.nodes().name(node);
                    let waits_itself = |blocker: &Blocker| {
                        let is = |(at, thread): &(String, u64)| *at == name && blocker.thread == Some(*thread);
                        blocker.evidence != Evidence::Blocks && aside.iter().any(is)
                    };
                    let blockers = look.blockers.into_iter().filter(|blocker| !waits_itself(blocker));
                    found.extend(blockers.map(|blocker| (node, blocker)));
                    for ((database, table), named) in watched[node].tables() {
                        doubtful.push((node, format!("{name}: {database}.{table}"), named));
                    }
                }
                if found.iter().any(|(_, blocker)| blocker.evidence == Evidence::Blocks && blocker.thread.is_some()) {
                    unblocked = Instant::now();
                }
                // Transactions that began during the wait do not count: reports that overlap would prolong it for ever.
                found.retain(|(_, blocker)| {
                    blocker.abortable_transaction_age().is_none_or(|age| spares_old && age > unblocked.elapsed())
                });
                if closed {
                    // A suspect may be a bystander, so it is never closed. The statement itself aborts the real holders.
                    found.retain(|(_, blocker)| !blocker.is_suspect());
                }
                if found.iter().any(|(_, blocker)| !blocker.is_suspect()) {
                    found.retain(|(_, blocker)| !blocker.is_suspect());
                    suspicion = None;
                } else if !found.is_empty() {
                    let suspicion = suspicion.get_or_insert_with(Suspicion::default);
                    Box::pin(suspicion.narrow(self.nodes(), &objects, &mut found)).await;
                }
                if !found.is_empty() {
                    // Another lock holder may follow this blocker, so the sampling of tables in use starts over.
                    watched.clear();
                } else if !doubtful.is_empty() {
                    if sample.pause(IN_USE_SAMPLE_TIME / 50).await.is_ok() {
                        continue;
                    }
                    let (named, locked): (Vec<_>, Vec<_>) = doubtful.into_iter().partition(|(_, _, named)| *named);
                    for (_, table, _) in named.into_iter().filter(|_| locked.is_empty() && !has_plugin) {
                        self.hint(format!(
                            "{table} was in use at every check. Running statements name it, which explains that. LOCK \
                     TABLES READ would look the same; INSTALL SONAME 'metadata_lock_info' shows the difference."
                        ));
                    }
                    let in_use = |table: String| {
                        let text = format!(
                            "{table} is in use all the time, and no running statement names it. The likely cause is LOCK \
                     TABLES"
                        );
                        Blocker { text, thread: None, evidence: Evidence::Blocks }
                    };
                    found.extend(locked.into_iter().map(|(node, table, _)| (node, in_use(table))));
                }
                if found.is_empty() {
                    self.nodes().sender.note_clear(locked_tables(&objects).cloned());
                    return Ok(());
                }
                let who = found.iter().map(|(_, blocker)| blocker.text.as_str()).collect::<Vec<_>>().join("; ");
                if wait.is_overdue() {
                    if closes && !closed {
                        closed = true;
                        for (node, blocker) in found.iter().filter(|(_, blocker)| !blocker.is_suspect()) {
                            let Some(thread) = blocker.thread else { continue };
                            self.hint(format!(
                                "Closing a session that would block the statement (close-all): {}.",
                                blocker.text
                            ));
                            self.nodes().close_session(*node, thread).await?;
                        }
                        // Restart the timeout, so that the killed sessions can roll back.
                        wait.renew();
                        continue;
                    }
                    let seconds = timeout.as_secs();
                    let why = if found.iter().all(|(_, blocker)| blocker.is_suspect()) {
                        "its tables were not seen free (that needs the LOCK TABLES privilege), and it may abort old transactions"
                    } else {
                        "sessions still hold locks that it needs, and once sent it cannot be stopped"
                    };
                    let advice = if has_plugin { "" } else { INSTALL_PLUGIN };
                    let text = format!(
                        "The statement was not sent: after {seconds} s {why}. Sessions: {who}. Let them end, or raise \
                 `drain_timeout`. {advice}"
                    );
                    return Err(SendError::Refused(Fault::new(FaultKind::Refused, text.trim_end())));
                }
                if !reported {
                    reported = true;
                    self.untie_migration_session().await;
                    self.report(Event::Waiting { text: format!("Before the statement is sent: {who}.") });
                }
                // The next round deals with a signal, and with the deadline.
                let _ = wait.pause(POLL_INTERVAL).await;
            }
        })
    }
}
