//! The door for DDL on one node, outside of replication.
//!
//! Appliers queue behind a session that waits for an exclusive lock. One that already holds a weaker lock on the table
//! closes a cycle, loses the deadlock, and gets its node voted out. So a statement here takes its lock at once or not
//! at all, and is tried many times. `busy_table` has the one exception.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::time::{Instant, sleep};

use super::busy_table::{TriggerTable, Waits};
use crate::cluster::{ClusterError, Session};
use crate::ddl::ast::{Kind, ObjectName};
use crate::ddl::parse;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::gtid::{Gtid, log_next};
use crate::engine::runtime::shadow_table::own_triggers;
use crate::plan::Route;
use crate::server_error;
use crate::sql::{Dialect, SessionSetup};

const NO_WAIT: &str = "SET SESSION lock_wait_timeout = 0, innodb_lock_wait_timeout = 0, max_statement_time = 0";
/// The pause between two attempts. A failed one holds nobody up, and a busy table is free for moments only.
const PAUSE: Duration = Duration::from_millis(1);
/// How often triggers must fail to load to count as really broken.
const RELOADS: usize = 10;
/// How long the statement itself may take. Deleting a file of a terabyte takes many minutes.
const LIMIT: Duration = Duration::from_secs(3600);

/// A no-op that still reaches the binary log. It brings the nodes' GTID positions level, and tests privileges.
pub(crate) const NOTHING: &str = "DROP TRIGGER IF EXISTS galera_schema.no_change";

/// Runs `sql` on one node, after the session setup `before`. Without a `gtid` it stays out of the
/// binary log. The statement is a part of a step on each node, which [`Nodes::end_step`] ends.
///
/// # Errors
/// [`ClusterError::NeverFree`] if no attempt gets the table's lock within the run's `drain_timeout`.
pub(crate) fn on_node<'a>(
    nodes: &'a mut Nodes,
    node: usize,
    before: &'a SessionSetup,
    sql: &'a str,
    gtid: Option<Gtid>,
) -> LocalBoxFuture<'a, Result<(), ClusterError>> {
    Box::pin(async move {
        nodes.speller.forget();
        Box::pin(nodes.begin_step()).await?;
        Box::pin(send(nodes, node, LocalDdl { before, sql, gtid, needs_lease: true }, nodes.patience)).await
    })
}

/// As [`on_node`], for a statement that changes no definition, and that a node may therefore miss.
pub(crate) async fn without_effect(
    nodes: &mut Nodes,
    node: usize,
    before: &SessionSetup,
    sql: &str,
    gtid: Option<Gtid>,
    patience: Duration,
) -> Result<(), ClusterError> {
    Box::pin(send(nodes, node, LocalDdl { before, sql, gtid, needs_lease: false }, patience)).await
}

/// A session outside of replication, if the account may run DDL in it.
pub(crate) async fn trial_session(nodes: &Nodes, node: usize) -> Result<Session, ClusterError> {
    let mut session = nodes.unreplicated(node).await?;
    session.execute_ddl(None, NOTHING, Some(nodes.patience)).await.map(|_| session)
}

struct LocalDdl<'a> {
    before: &'a SessionSetup,
    sql: &'a str,
    gtid: Option<Gtid>,
    /// It must not arrive after another process has taken the run over.
    needs_lease: bool,
}

async fn send(nodes: &mut Nodes, node: usize, ddl: LocalDdl<'_>, patience: Duration) -> Result<(), ClusterError> {
    let LocalDdl { before, sql, gtid, needs_lease } = ddl;
    let target = table_of_trigger(nodes, node, sql).await?;
    let table = target.as_ref().map(TriggerTable::quoted);
    let mut waits = Waits::new(nodes);
    let deadline = Instant::now() + patience;
    let mut was_killed = false;
    let mut reloads = 0;
    while Instant::now() < deadline {
        let mut session = nodes.unreplicated(node).await?;
        session.query_all(&format!("SELECT 1{before}; {NO_WAIT}")).await?;
        if let Some(gtid) = gtid {
            log_next(&mut session, gtid).await?;
        }
        let may_wait = Box::pin(waits.allow(nodes, node, &mut session, target.as_ref())).await?;
        if needs_lease {
            nodes.tie_to_lease(&mut session).await?;
        }
        let mut outcome = attempt(&mut session, table.as_deref(), sql).await;
        while outcome.as_ref().is_err_and(is_locked) && !may_wait && !waits.is_due() && Instant::now() < deadline {
            sleep(PAUSE).await;
            outcome = attempt(&mut session, table.as_deref(), sql).await;
        }
        session.close().await;
        match outcome {
            Err(error) if is_locked(&error) => {}
            Err(error) if is_killed(&error) => was_killed = true,
            Err(error) if has_met_broken_triggers(&error) && reloads < RELOADS => reloads += 1,
            // The kill came too late to stop the statement.
            Err(error) if was_killed && error.code() == Some(server_error::TRG_ALREADY_EXISTS) => return Ok(()),
            outcome => return outcome,
        }
    }
    let table = table.unwrap_or_else(|| "the table".to_owned());
    Err(ClusterError::NeverFree { node: nodes.name(node), table, seconds: patience.as_secs() })
}

async fn attempt(session: &mut Session, table: Option<&str>, sql: &str) -> Result<(), ClusterError> {
    // The server parses a table's triggers for each instance that it opens. If an applier kills the statement just
    // then, the instance is cached with its triggers marked as broken, and whoever gets it fails with error 1064. No
    // applier kills a SELECT, so one leaves spare instances in the cache first.
    if let Some(table) = table {
        session.query(&spare_instances(table)).await?;
    }
    session.execute_ddl((sql != NOTHING).then_some(Route::Local), sql, Some(LIMIT)).await.map(drop)
}

/// A query that leaves instances of this quoted table in the server's cache.
pub(crate) fn spare_instances(table: &str) -> String {
    format!("SELECT 1 FROM {table} a, {table} b, {table} c, {table} d LIMIT 0")
}

fn is_locked(error: &ClusterError) -> bool {
    error.code() == Some(server_error::LOCK_WAIT_TIMEOUT)
}

/// Whether an applier has ended the attempt, because it needed the table, or the server has ended its wait.
fn is_killed(error: &ClusterError) -> bool {
    matches!(
        error.code(),
        Some(server_error::LOCK_DEADLOCK | server_error::QUERY_INTERRUPTED | server_error::STATEMENT_TIMEOUT)
    )
}

/// Whether the attempt has met an instance of the table whose triggers count as broken. It has then closed that one.
fn has_met_broken_triggers(error: &ClusterError) -> bool {
    error.code() == Some(server_error::PARSE_ERROR)
        && error.server_message().is_some_and(|message| message.contains("has an error in its body"))
}

/// The table of a CREATE or DROP TRIGGER. `None` for other SQL.
async fn table_of_trigger(nodes: &mut Nodes, node: usize, sql: &str) -> Result<Option<TriggerTable>, ClusterError> {
    let tree = parse(sql, Dialect::new(nodes.observer(node).await?.version()?));
    let (database, table) = match (tree.kind, &tree.objects[..]) {
        (Kind::CreateTrigger, [trigger, table, ..]) => {
            (table.database_or(trigger.database_or(None)), Some(table.name.value.clone()))
        }
        (Kind::DropTrigger, [ObjectName { database: Some(database), name }]) => {
            (Some(database.value.as_str()), table_of(nodes, node, &database.value, &name.value).await?)
        }
        _ => return Ok(None),
    };
    Ok(table.map(|name| TriggerTable { database: database.map(str::to_owned), name }))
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
