//! Logs a statement that runs node by node once in each node's binary log, under the same GTID on all of them.
//!
//! | event | what the logs hold |
//! |---|---|
//! | a kill, and `resume` | the same GTID: it is journalled before its first use |
//! | a statement is sent twice to a node | the first one only |
//! | a rollback | the statement and its inverse, on the nodes that had changed; then one empty statement on all, to align their GTIDs |
//! | a state transfer during the roll | the donor's log; the node is changed again if it must be |
//! | guards, and the triggers of shadow tables and backfills | only their DROP, at the end of the run |
//! | the swap of a shadow table | its rows, the RENAME, and each step by which the table's own triggers move |
//! | the triggers that keep an old table current | only their DROP, when that table is purged |
//! | the repair of a table that somebody made during a roll | its ALTER TABLE, on the nodes that needed it |
//! | the IST barrier | nothing |

use super::no_wait;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::gtid::{Gtid, Reserved, position};
use crate::plan::Plan;
use crate::run::Direction;

/// Reserves GTIDs for a pass, unless it has them. A rollback gets new ones, because a binary log cannot go back.
pub(crate) async fn reserve(cx: &mut Context<'_>, pass: usize, direction: Direction) -> Result<(), ClusterError> {
    if cx.gtids.is_none_or(|gtids| (gtids.pass, gtids.direction) != (pass, direction)) {
        let count = cx.plan.statements_of(pass).len();
        cx.gtids = last_used(&mut cx.nodes, cx.gtids).await?.map(|after| Reserved { pass, direction, after, count });
    }
    Ok(())
}

/// A GTID for one statement that is about to run on each node. `None` where no node has a binary log.
pub(crate) async fn next_free(cx: &mut Context<'_>) -> Result<Option<Gtid>, ClusterError> {
    Ok(last_used(&mut cx.nodes, cx.gtids).await?.map(|last| last.plus(1)))
}

/// The highest GTID that is used or reserved. `None` where no node has a binary log.
pub(crate) async fn last_used(nodes: &mut Nodes, reserved: Option<Reserved>) -> Result<Option<Gtid>, ClusterError> {
    let reserved = reserved.as_ref().map(Reserved::last);
    let mut logs = Vec::new();
    for node in 0..nodes.len() {
        match async { position(nodes.observer(node).await?).await }.await {
            Ok(log) => logs.extend(log),
            // A rollback must not wait for an unreachable node. That node has no GTID beyond the reserved ones.
            Err(_) if reserved.is_some() => {}
            Err(error) => return Err(error),
        }
    }
    let number = logs.iter().chain(&reserved).map(|gtid| gtid.number).max().unwrap_or(0);
    Ok(reserved.or(logs.into_iter().min_by_key(|log| log.server_id)).map(|gtid| Gtid { number, ..gtid }))
}

/// Whether a statement in RSU can be logged on this node. That takes a privilege, and `wsrep_mode` may forbid it.
pub(crate) async fn can_log_in_rsu(session: &mut Session) -> Result<bool, ClusterError> {
    // A server before 10.6 has no wsrep_mode.
    const LOCAL_GTID_BAN_QUERY: &str =
        "SHOW GLOBAL VARIABLES WHERE Variable_name = 'wsrep_mode' AND Value LIKE '%DISALLOW_LOCAL_GTID%'";
    match session.query(CHOOSE_GTID).await {
        Err(error) if error.is_denied() => Ok(false),
        chosen => Ok(chosen.and(session.query(LOCAL_GTID_BAN_QUERY).await)?.is_empty()),
    }
}

/// A no-op that fails unless the account has the privilege to choose a GTID.
const CHOOSE_GTID: &str = "SET SESSION gtid_domain_id = @@gtid_domain_id";

/// Whether the account may run statements outside of replication on every node, and choose their GTIDs.
pub(crate) async fn may_run_locally(nodes: &Nodes) -> Result<bool, ClusterError> {
    for node in 0..nodes.len() {
        let tried = async {
            let mut session = no_wait::unreplicated_ddl_session(nodes, node).await?;
            if position(&mut session).await?.is_some() {
                session.query(CHOOSE_GTID).await?;
            }
            session.close().await;
            Ok::<_, ClusterError>(())
        };
        match tried.await {
            Err(error) if error.is_denied() || error.is_read_only() => return Ok(false),
            tried => tried?,
        }
    }
    Ok(true)
}

/// Writes DROP TRIGGER for these triggers into every binary log. The real drops ran on each node, unlogged.
pub(crate) async fn log_dropped(
    nodes: &mut Nodes,
    reserved: Option<Reserved>,
    triggers: &[(&str, &str)],
) -> Result<(), ClusterError> {
    let drop = |(database, name): &(&str, &str)| {
        format!("DROP TRIGGER IF EXISTS {}.{}", quote_name(database), quote_name(name))
    };
    log_everywhere(nodes, reserved, &triggers.iter().map(drop).collect::<Vec<_>>()).await
}

async fn log_everywhere(
    nodes: &mut Nodes,
    reserved: Option<Reserved>,
    statements: &[String],
) -> Result<(), ClusterError> {
    let Some(after) = last_used(nodes, reserved).await? else { return Ok(()) };
    // Without the privileges triggers are made and dropped in TOI, which logs both.
    if !may_run_locally(nodes).await? {
        return Ok(());
    }
    for node in 0..nodes.len() {
        for (place, sql) in statements.iter().enumerate() {
            no_wait::log_only(nodes, node, sql, after.plus(place + 1)).await?;
        }
    }
    Ok(())
}

/// Brings all binary logs to one GTID at the end of a run, even if only some nodes got statements and their rollbacks.
///
/// The run's own triggers were never logged, but a backup taken during the run contains them. So their drop is logged.
pub(crate) async fn align_gtid_positions(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let triggers = own_triggers(cx.plan);
    if !triggers.is_empty() {
        return log_dropped(&mut cx.nodes, cx.gtids, &triggers).await;
    }
    let mut numbers = Vec::new();
    for node in (0..cx.nodes.len()).filter(|_| cx.gtids.is_some()) {
        numbers.extend(position(cx.nodes.observer(node).await?).await?.map(|log| log.number));
    }
    numbers.dedup();
    if numbers.len() > 1 {
        log_everywhere(&mut cx.nodes, cx.gtids, &[no_wait::NO_OP_DDL.to_owned()]).await
    } else {
        Ok(())
    }
}

/// The triggers of guards, shadow tables and watches, by database and name.
fn own_triggers(plan: &Plan) -> Vec<(&str, &str)> {
    let mut all = Vec::new();
    for statement in &plan.statements {
        all.extend(statement.guards().into_iter().flat_map(|guards| guards.triggers.iter().chain(&guards.local)));
        all.extend(statement.watches.iter().flat_map(|watch| &watch.triggers));
    }
    let mut names: Vec<_> = all.into_iter().map(|trigger| (trigger.database.as_str(), trigger.name.as_str())).collect();
    for table in plan.statements.iter().flat_map(|statement| statement.shadow_tables()) {
        names.extend(table.rows.mirrors.iter().map(|mirror| (table.table.database.as_str(), mirror.trigger.as_str())));
    }
    names.sort_unstable();
    names.dedup();
    names
}
