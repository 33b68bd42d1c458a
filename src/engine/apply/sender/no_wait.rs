//! Runs DDL on one node in a quiet moment, outside of replication.
//!
//! Appliers queue behind a session that waits for an exclusive lock. One that already holds a weaker lock on the table
//! closes a cycle, loses the deadlock, and gets its node voted out. So a statement here takes its lock at once or not
//! at all, and is tried many times.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{ClusterError, Session, ignore_server_error};
use crate::ddl::ast::Kind;
use crate::ddl::parse;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::gtid::{Gtid, set_next_gtid};
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::engine::shadow_table::own_triggers::{self, table_with_later_triggers};
use crate::ordering::NodeDdl;
use crate::plan::Route;
use crate::plan::script::passes::empty_trigger_statement;
use crate::server_error;
use crate::sql::{Dialect, SessionSetup, TableName, tokens};

const NO_WAIT: &str = "SET SESSION lock_wait_timeout = 0, innodb_lock_wait_timeout = 0, max_statement_time = 0";
/// The pause between two attempts. A failed one holds nobody up, and a busy table is free for moments only.
pub(super) const PAUSE: Duration = Duration::from_millis(1);
/// How often triggers must fail to load to count as really broken.
const TRIGGER_LOAD_ATTEMPTS: usize = 10;
/// How long the statement itself may take. Deleting a file of a terabyte takes many minutes.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(3600);

/// A no-op that still reaches the binary log. It brings the nodes' GTID positions level, and tests privileges.
pub(crate) const NO_OP_DDL: &str = "DROP TRIGGER IF EXISTS galera_schema.no_change";

/// How often dropping a trigger is attempted on a node where it is still there.
const DROP_ATTEMPTS: usize = 5;
/// For how long a session makes attempts before it is tied to the lease again.
const LEASE_TIE_INTERVAL: Duration = Duration::from_millis(500);

/// An entry of a list, as it is sent.
#[derive(Clone)]
pub(super) struct LocalStatement<'a> {
    pub(super) ddl: &'a NodeDdl,
    /// The table that it must lock, if clients can hold that.
    pub(super) table: Option<TableName>,
    pub(super) gtid: Option<Gtid>,
    /// The session's `timestamp` for it.
    pub(super) time: &'static str,
}

/// The value of `timestamp` that follows the clock.
pub(super) const CLOCK_TIMESTAMP: &str = "DEFAULT";
/// The latest time that all servers take, in 2038.
const LATEST_TIMESTAMP: &str = "2147483647";

/// The `timestamp` for a trigger that is dated ahead. `secure_timestamp` may forbid that.
pub(super) async fn future_trigger_timestamp(observer: &mut Session) -> Result<&'static str, ClusterError> {
    let tried =
        observer.query_all(&format!("SET timestamp = {LATEST_TIMESTAMP}; SET timestamp = {CLOCK_TIMESTAMP}")).await;
    Ok(ignore_server_error(tried)?.map_or(CLOCK_TIMESTAMP, |_| LATEST_TIMESTAMP))
}

/// A session outside of replication, if the account may run DDL in it.
pub(crate) async fn unreplicated_ddl_session(nodes: &Nodes, node: usize) -> Result<Session, ClusterError> {
    let mut session = nodes.unreplicated_session(node).await?;
    session.execute_ddl(None, NO_OP_DDL, Some(nodes.patience)).await.map(|_| session)
}

/// Writes a statement that changes nothing into a node's binary log. It needs neither the lease nor a barrier.
pub(crate) async fn log_only(nodes: &Nodes, node: usize, sql: &str, gtid: Gtid) -> Result<(), ClusterError> {
    let mut session = nodes.unreplicated_session(node).await?;
    session.query(NO_WAIT).await?;
    set_next_gtid(&mut session, gtid).await?;
    let mut wait = Wait::new("a lock, to write the binary log", nodes.patience, Stop::NEVER);
    let mut logged = attempt(&mut session, None, sql).await;
    while logged.as_ref().is_err_and(ClusterError::is_lock_missed) && wait.pause(PAUSE).await.is_ok() {
        logged = attempt(&mut session, None, sql).await;
    }
    session.close().await;
    logged
}

/// Tries a statement for so much `time`. False if its table was in use throughout.
pub(super) async fn send(nodes: &mut Nodes, statement: &LocalStatement<'_>, time: Duration) -> Result<bool, SendError> {
    let node = statement.ddl.node;
    // DROP TRIGGER may get an instance of the table on which loading the triggers was interrupted
    // (docs/reference/hangs-details.md). It then writes back only those that were loaded, so all later ones are lost (seen on
    // 10.11.19). The trigger therefore first becomes an empty one at the end of the list, by a statement that refuses such an
    // instance.
    if let Some(trigger) = &statement.ddl.drops
        && let Some(table) =
            table_with_later_triggers(nodes.observer(node).await?, &trigger.database, &trigger.table).await?
    {
        let ddl = &NodeDdl::new(node, SessionSetup::NONE, &empty_trigger_statement(&trigger.quoted(), &table.quoted()));
        if !Box::pin(keep_trying(
            nodes,
            &LocalStatement { ddl, table: Some(table), gtid: None, time: CLOCK_TIMESTAMP },
            time,
        ))
        .await?
        {
            return Ok(false);
        }
    }
    Box::pin(keep_trying(nodes, statement, time)).await
}

/// Makes sure that a dropped trigger is gone.
///
/// If it was not loaded, it stays without the file that names its table, and no DROP finds it. The same name on another
/// table of the database brings the file back, and then the trigger can be replaced and dropped.
pub(super) async fn confirm_drop(nodes: &mut Nodes, ddl: &NodeDdl) -> Result<(), SendError> {
    let Some(trigger) = &ddl.drops else { return Ok(()) };
    let (node, name) = (ddl.node, trigger.quoted());
    for _ in 0..DROP_ATTEMPTS {
        let Some(table) = table_of(nodes, node, &trigger.database, &trigger.table).await? else { return Ok(()) };
        let table = TableName::new(&trigger.database, table);
        for sql in [
            format!("CREATE TABLE IF NOT EXISTS {name} (a INT)"),
            empty_trigger_statement(&name, &name),
            empty_trigger_statement(&name, &table.quoted()),
            ddl.sql.clone(),
            format!("DROP TABLE IF EXISTS {name}"),
        ] {
            let ddl = &NodeDdl::new(node, SessionSetup::NONE, &sql);
            let statement = LocalStatement { ddl, table: Some(table.clone()), gtid: None, time: CLOCK_TIMESTAMP };
            if !Box::pin(keep_trying(nodes, &statement, nodes.patience)).await? {
                return Err(table_busy_error(nodes, &statement, "A damaged trigger needs a quiet moment."));
            }
        }
    }
    let why = format!("The trigger {name} is still there after it was dropped.");
    Err(SendError::Failed(ClusterError::Interrupted { node: nodes.name(node), why }))
}

pub(super) fn table_busy_error(nodes: &Nodes, statement: &LocalStatement<'_>, why: &str) -> SendError {
    let table = statement.table.as_ref().map_or_else(|| "the table".to_owned(), TableName::quoted);
    ClusterError::NeverFree { node: nodes.name(statement.ddl.node), table, why: why.to_owned() }.into()
}

/// The attempts of one session, until it must be tied to the lease again. The caller looks for a signal between two rounds.
pub(super) fn round_until(deadline: Instant) -> Wait {
    let limit = deadline.saturating_duration_since(Instant::now()).min(LEASE_TIE_INTERVAL);
    Wait::new("a moment at which the table is free", limit, Stop::NEVER)
}

async fn keep_trying(nodes: &mut Nodes, statement: &LocalStatement<'_>, time: Duration) -> Result<bool, SendError> {
    let (NodeDdl { node, setup, sql, .. }, table) = (statement.ddl, statement.table.as_ref());
    let deadline = Instant::now() + time;
    let dated =
        if statement.time == CLOCK_TIMESTAMP { String::new() } else { format!(", timestamp = {}", statement.time) };
    let (mut was_killed, mut reloads) = (false, 0);
    while Instant::now() < deadline {
        let mut session = nodes.unreplicated_session(*node).await?;
        session.query_all(&format!("SELECT 1{setup}; {NO_WAIT}{dated}")).await?;
        if let Some(gtid) = statement.gtid {
            set_next_gtid(&mut session, gtid).await?;
        }
        nodes.tie_to_lease(&mut session).await?;
        let mut round = round_until(deadline);
        let outcome = loop {
            if let Err(cancelled) = nodes.mode.check_stop() {
                session.close().await;
                return Err(cancelled);
            }
            let outcome = attempt(&mut session, table, sql).await;
            if !outcome.as_ref().is_err_and(is_locked) || round.pause(PAUSE).await.is_err() {
                break outcome;
            }
        };
        session.close().await;
        match outcome {
            Err(error) if error.is_lock_missed() => was_killed |= !is_locked(&error),
            Err(error) if has_met_broken_triggers(&error) && reloads < TRIGGER_LOAD_ATTEMPTS => reloads += 1,
            // An applier's kill came too late to stop the statement.
            Err(error) if was_killed && error.code() == Some(server_error::TRG_ALREADY_EXISTS) => return Ok(true),
            Err(error) => return Err(SendError::Failed(error)),
            Ok(()) => {
                nodes.note_local_change();
                return Ok(true);
            }
        }
    }
    // Under the table's lock, a trigger that was made despite a kill would fail as a duplicate.
    Ok(was_killed && has_made_trigger(nodes, statement.ddl).await?)
}

/// Whether the trigger of a CREATE TRIGGER exists. One that replaces another can simply be sent again.
async fn has_made_trigger(nodes: &mut Nodes, ddl: &NodeDdl) -> Result<bool, ClusterError> {
    let dialect = Dialect::new(nodes.observer(ddl.node).await?.version()?);
    let (tree, words) = (parse(&ddl.sql, dialect), tokens(&ddl.sql, dialect));
    let replaces = words.get(1).is_some_and(|word| word.is_word(&ddl.sql, "OR"));
    let (Kind::CreateTrigger, false, [name, ..]) = (tree.kind, replaces, &tree.objects[..]) else { return Ok(false) };
    let Some(database) = name.database_or(ddl.setup.database()) else { return Ok(false) };
    Ok(table_of(nodes, ddl.node, database, &name.name.value).await?.is_some())
}

async fn attempt(session: &mut Session, table: Option<&TableName>, sql: &str) -> Result<(), ClusterError> {
    // The server parses a table's triggers for each instance that it opens. If an applier kills the statement just
    // then, the instance is cached with its triggers marked as broken, and whoever gets it fails with error 1064. No
    // applier kills a SELECT, so one leaves spare instances in the cache first.
    if let Some(table) = table {
        session.query(&cache_instances_query(&table.quoted())).await?;
    }
    session.execute_ddl((sql != NO_OP_DDL).then_some(Route::Local), sql, Some(STATEMENT_TIMEOUT)).await.map(drop)
}

/// A query that leaves instances of this quoted table in the server's cache.
pub(crate) fn cache_instances_query(table: &str) -> String {
    format!("SELECT 1 FROM {table} a, {table} b, {table} c, {table} d LIMIT 0")
}

fn is_locked(error: &ClusterError) -> bool {
    error.code() == Some(server_error::LOCK_WAIT_TIMEOUT)
}

/// Whether the attempt has met an instance of the table whose triggers count as broken. It has then closed that one.
fn has_met_broken_triggers(error: &ClusterError) -> bool {
    error.code() == Some(server_error::PARSE_ERROR)
        && error.server_message().is_some_and(|message| message.contains("has an error in its body"))
}

/// The table of a trigger on one node. `None` where the trigger is not.
pub(crate) async fn table_of(
    nodes: &mut Nodes,
    node: usize,
    database: &str,
    trigger: &str,
) -> Result<Option<String>, ClusterError> {
    own_triggers::table_of(nodes.observer(node).await?, database, trigger).await
}
