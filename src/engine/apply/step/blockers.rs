//! Waits for sessions that would block a statement in TOI, because the statement cannot be stopped once it is sent.
//!
//! Without `metadata_lock_info`, LOCK TABLES has two signs: the table is in use in every sample, and other sessions wait for a
//! lock. After fifty such samples in a second, the table counts as busy if active statements named it in most of them, and else
//! as locked.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::in_use::{DOUBT, InUse, Table, is};
use crate::cluster::facts::{signs_of_locks, signs_query};
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::door::toi::Request;
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::fingerprint::{Objects, objects};
use crate::engine::runtime::node_state::changes_or;
use crate::engine::runtime::process_list::{EXECUTING, RunningStatement};
use crate::event::Event;
use crate::ordering::locks_table;
use crate::plan::check::names;
use crate::plan::{AfterDrainTimeout, Method, PlannedStatement, SHADOW_TABLE_PREFIX, ShadowTable};
use crate::run::{Answer, Fault, FaultKind};
use crate::server_error;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

const LOCKS: &str = "SELECT l.THREAD_ID, l.LOCK_MODE, l.LOCK_TYPE, l.TABLE_SCHEMA, l.TABLE_NAME, p.USER, p.COMMAND FROM \
    information_schema.METADATA_LOCK_INFO l LEFT JOIN information_schema.PROCESSLIST p ON p.ID = l.THREAD_ID WHERE l.THREAD_ID <> \
    CONNECTION_ID()";
const LONG_TRANSACTIONS: &str = "SELECT trx_mysql_thread_id, p.USER, TIMESTAMPDIFF(SECOND, trx_started, NOW()) AS seconds FROM \
    information_schema.INNODB_TRX JOIN information_schema.PROCESSLIST p ON p.ID = trx_mysql_thread_id WHERE trx_started < NOW() - \
    INTERVAL 1 SECOND AND p.USER <> 'system user'";

/// A session that would block the TOI statement.
struct Blocker {
    /// The node, the session and its lock, as text for a message.
    text: String,
    /// The session's thread id; `None` if the lock holder is unknown.
    thread: Option<u64>,
    /// The session is only suspected: it has a long transaction, on unknown tables.
    suspected: bool,
}

/// The blockers found in one sample of a node.
#[derive(Default)]
struct Blocking {
    blockers: Vec<Blocker>,
    /// Without `metadata_lock_info`: the statement's tables that are in use right now, perhaps by LOCK TABLES.
    in_use: BTreeSet<Table>,
    /// The texts of running statements, which may explain why a table is in use.
    at_work: Vec<String>,
}

/// Sessions that would hold a statement up: running backups and DDL, and holders of locks on the tables or on everything.
///
/// `metadata_lock_info` is a plugin; where it is loaded it names every holder. Otherwise long transactions count as
/// holders, since it is unknown which tables they have touched, and so does whoever others wait for.
async fn find_blockers(session: &mut Session, objects: &Objects) -> Result<Blocking, ClusterError> {
    let node = session.node().to_owned();
    let mut found = Vec::new();
    let running = RunningStatement::query(&format!("{EXECUTING} AND {}", changes_or(&["lock", "flush", "backup"])));
    session.send_ahead(&[&running, LOCKS, LONG_TRANSACTIONS, &signs_query()]).await?;
    for statement in RunningStatement::read(session, &running).await? {
        let text = format!("{node}: {}", statement.describe());
        found.push(Blocker { text, thread: Some(statement.thread), suspected: false });
    }
    let rows = match session.query(LOCKS).await {
        Ok(rows) => rows,
        // Unknown table: the plugin is not loaded.
        Err(error) if matches!(error.code(), Some(server_error::UNKNOWN_TABLE | server_error::NO_SUCH_TABLE)) => {
            return by_signs(session, objects, found).await;
        }
        Err(error) => return Err(error),
    };
    for row in rows.iter() {
        let (mode, kind): (String, String) = (row.get("LOCK_MODE")?, row.get("LOCK_TYPE")?);
        let schema = row.get::<Option<String>>("TABLE_SCHEMA")?.unwrap_or_default();
        let table = row.get::<Option<String>>("TABLE_NAME")?.unwrap_or_default();
        let global = ["global", "backup"].iter().any(|word| kind.to_lowercase().contains(word));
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
    if objects.connected.is_empty() {
        return Ok(Blocking { blockers: found, ..Blocking::default() });
    }
    // The plugin shows LOCK TABLES .. READ like the lock of any SELECT, of which a busy table always has some.
    let mut signs = signs_of_locks(session).await?;
    signs.in_use.retain(|one| objects.connected.iter().any(|table| is(table, one)));
    Ok(Blocking { blockers: found, in_use: signs.in_use, at_work: signs.at_work })
}

/// Infers blockers from long transactions and lock waits, on a server without the `metadata_lock_info` plugin.
async fn by_signs(session: &mut Session, objects: &Objects, mut found: Vec<Blocker>) -> Result<Blocking, ClusterError> {
    let node = session.node().to_owned();
    let rows = session.query(LONG_TRANSACTIONS).await?;
    for row in rows.iter() {
        let thread = row.get(0)?;
        let (user, seconds): (String, i64) = (row.get("USER")?, row.get("seconds")?);
        let text = format!("{node}: {user} (thread {thread}) is in a transaction for {seconds} s");
        found.push(Blocker { text, thread: Some(thread), suspected: true });
    }
    let mut signs = signs_of_locks(session).await?;
    let concerned = |text: &str| objects.tables.iter().chain(&objects.connected).any(|table| names(text, &table.table));
    for one in signs.waiting.iter().filter(|one| one.statement.as_ref().is_none_or(|text| concerned(text))) {
        let text = format!("{node}: {} waits for a lock that somebody holds ({})", one.who, one.state);
        found.push(Blocker { text, thread: None, suspected: false });
    }
    signs.in_use.retain(|one| objects.tables.iter().chain(&objects.connected).any(|table| is(table, one)));
    Ok(Blocking { blockers: found, in_use: signs.in_use, at_work: signs.at_work })
}

/// Whether nothing would hold up a statement now. If its tables `are_new`, no long transaction can have used them.
pub(crate) async fn is_clear(session: &mut Session, objects: &Objects, are_new: bool) -> Result<bool, ClusterError> {
    let found = find_blockers(session, objects).await?;
    Ok(found.in_use.is_empty() && found.blockers.iter().all(|blocker| are_new && blocker.suspected))
}

/// Samples the blockers of all nodes concurrently.
async fn looks(nodes: &mut Nodes, objects: &Objects) -> Result<Vec<Blocking>, ClusterError> {
    nodes.on_all(async |_, observer| find_blockers(observer, objects).await).await.into_iter().collect()
}

/// The objects of these statements, with the connected tables that they lock in TOI.
pub(crate) async fn locked_by(nodes: &mut Nodes, statements: &[&PlannedStatement]) -> Result<Objects, ClusterError> {
    let (door, observer) = nodes.toi_door().await?;
    let mut connected = BTreeSet::new();
    for statement in statements {
        let (source, kind) = (&statement.source, statement.effect.kind);
        if statement.method() == Method::ShadowTable {
            connected.extend(ShadowTable::connected(statement.shadow_tables(), door.graph(observer).await?));
        } else if statement.method() != Method::Rsu && locks_table(kind) && !kind.is_of_trigger() {
            connected.extend(door.connected(observer, Request::of_migration(&source.sql, source)).await?);
        }
    }
    let mut objects = objects(statements);
    // No statement names a table that a mirror keeps busy, so it would look locked.
    objects.connected.extend(connected.into_iter().filter(|table| !table.table.starts_with(SHADOW_TABLE_PREFIX)));
    Ok(objects)
}

/// Waits until nothing on any node could hold the statement up.
pub(crate) async fn wait_until_clear(cx: &mut Context<'_>) -> Answer {
    let statements = cx.statements();
    let objects = match locked_by(&mut cx.nodes, &statements).await {
        Ok(objects) => objects,
        Err(error) => return Answer::Failed(Fault { kind: FaultKind::Unobservable, ..error.into() }),
    };
    let mut started = Instant::now();
    let (mut reported, mut closed) = (false, false);
    let mut watched: Vec<InUse> = Vec::new();
    let mut since = Instant::now();
    loop {
        if watched.is_empty() {
            watched.resize_with(cx.nodes.len(), InUse::default);
            since = Instant::now();
        }
        let looks = match looks(&mut cx.nodes, &objects).await {
            Ok(looks) => looks,
            Err(error) => return Answer::Failed(Fault { kind: FaultKind::Unobservable, ..error.into() }),
        };
        let mut found = Vec::new();
        let mut doubtful = Vec::new();
        for (node, look) in looks.into_iter().enumerate() {
            watched[node].note_use(&look.in_use, &look.at_work);
            // Ignore the migration tool's second session, which may hold a transaction on its lock table. It waits for this
            // statement, so waiting for it would never end.
            let name = cx.name(node);
            let waits_itself = |blocker: &Blocker| {
                let is = |(at, thread): &(String, u64)| *at == name && blocker.thread == Some(*thread);
                blocker.suspected && cx.request.aside.iter().any(is)
            };
            let blockers = look.blockers.into_iter().filter(|blocker| !waits_itself(blocker));
            found.extend(blockers.map(|blocker| (node, blocker)));
            for ((database, table), named) in watched[node].tables() {
                doubtful.push((node, format!("{}: {database}.{table}", cx.name(node)), named));
            }
        }
        if !found.is_empty() {
            // Another lock holder may follow this blocker, so the sampling of tables in use starts over.
            watched.clear();
        } else if !doubtful.is_empty() {
            if since.elapsed() < DOUBT {
                sleep(DOUBT / 50).await;
                continue;
            }
            let (named, locked): (Vec<_>, Vec<_>) = doubtful.into_iter().partition(|(_, _, named)| *named);
            for (_, table, _) in named.into_iter().filter(|_| locked.is_empty()) {
                cx.hint(format!(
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
        if started.elapsed() > cx.plan.policy.drain_timeout {
            if cx.plan.policy.after_drain_timeout == AfterDrainTimeout::CloseAll && !closed {
                closed = true;
                cx.hint(format!("Closing the sessions that would block the statement (close-all): {who}."));
                for (node, blocker) in &found {
                    let Some(thread) = blocker.thread else { continue };
                    if let Err(error) = cx.nodes.close_session(*node, thread).await {
                        return Answer::Failed(error.into());
                    }
                }
                // Restart the timeout, so that the killed sessions can roll back.
                started = Instant::now();
                continue;
            }
            return Answer::Failed(Fault::new(
                FaultKind::Refused,
                format!(
                    "The statement was not sent: after {} s sessions still hold locks that it needs, and once sent \
                     it cannot be stopped. Sessions: {who}.",
                    cx.plan.policy.drain_timeout.as_secs(),
                ),
            ));
        }
        if !reported {
            reported = true;
            cx.report(Event::Waiting { text: format!("Before the statement is sent: {who}.") });
        }
        sleep(POLL_INTERVAL).await;
    }
}
