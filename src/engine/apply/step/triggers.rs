//! Triggers are made and removed on each node by a statement of its own, outside of replication.
//!
//! In TOI such a statement has a certification key for its own table only, and no clause that could name the connected
//! ones. So it can hang the cluster.

use tokio::time::Instant;

use crate::cluster::{ClusterError, Session};
use crate::ddl::ast::Kind;
use crate::ddl::parse;
use crate::engine::apply::context::Context;
use crate::engine::apply::context::tool_request::ToolRequest;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::sender::binlog;
use crate::engine::apply::sender::no_wait::table_of;
use crate::engine::runtime::fingerprint::{affected_objects, fingerprint};
use crate::engine::shadow_table::own_triggers::is_emptied;
use crate::event::Event;
use crate::ordering::NodeDdl;
use crate::run::{Answer, Direction, State};
use crate::sql::{Dialect, SessionSetup, TableName, quote_account, with_definer, without_secrets};

/// The definer of a trigger, and the session setup to run before its statement.
struct Owner {
    account: String,
    before: SessionSetup,
}

/// Runs a migration's CREATE or DROP TRIGGER on each node in turn, unreplicated. Returns `None`, with nothing done, if the
/// account lacks the privilege or the client's SQL is in another character set.
pub(crate) async fn on_each_node(
    cx: &mut Context<'_>,
    statement: usize,
    sql: &str,
    before: &SessionSetup,
) -> Option<Answer> {
    let owner = match owner(&cx.nodes, &cx.request).await {
        Ok(owner) => owner?,
        Err(error) => return Some(Answer::Failed(error.into())),
    };
    let dialect = cx.plan.dialect();
    let dropped = dropped_trigger(sql, dialect, before);
    let sql = with_definer(sql, dialect, &owner.account);
    let setup = owner.before.and(before);
    cx.report(Event::ToiSent {
        node: cx.nodes.name(cx.nodes.writer),
        statement,
        sql: without_secrets(&sql).into_owned(),
    });
    let (started, toi_before) = (Instant::now(), cx.timings.seconds.toi);
    let sent = send(cx, &setup, &sql, dropped.as_ref()).await;
    let seconds = started.elapsed().as_secs_f64();
    cx.timings.seconds.toi = toi_before + seconds;
    let error = sent.clone().err().map(|error| ClusterError::from(error).to_string());
    cx.report(Event::ToiFinished { statement, seconds, error });
    Some(sent.map_or_else(|error| error.answer(statement), |()| Answer::Done))
}

/// Completes the pass's DROP TRIGGER on each node where an interruption has left the trigger empty.
///
/// The sender empties a trigger before it drops it. Such a trigger does nothing any more, so the way leads forward only.
pub(crate) async fn finish_interrupted_drop(cx: &mut Context<'_>, state: &State) -> Result<(), Answer> {
    let is_of_trigger = cx.pass.statement(0).is_some_and(|it| it.effect.kind.is_of_trigger());
    let Some(direction) = state.method.sent_direction().filter(|_| is_of_trigger) else { return Ok(()) };
    let Some((statement, sql, before)) = cx.pass.sql_to_send(0, direction) else { return Ok(()) };
    let Some((database, name)) = dropped_trigger(&sql, cx.plan.dialect(), &before) else { return Ok(()) };
    let (objects, untouched) =
        (affected_objects(&cx.pass.statements()), &state.chain[usize::from(direction == Direction::Back)]);
    // The application's trigger may have been empty all along.
    let was_emptied = async |_, observer: &mut Session| {
        Ok(is_emptied(observer, &database, &name).await? && Some(fingerprint(observer, &objects).await?) != *untouched)
    };
    let emptied = cx.nodes.on_all(was_emptied).await;
    // The survey reports a node that does not answer.
    let nodes = (0..emptied.len()).filter(|node| emptied[*node] == Ok(true));
    let list = Vec::from_iter(nodes.map(|node| NodeDdl::drop_trigger(node, &database, &name).with_gtid_place(0)));
    let gtid = cx.gtids.map(|gtids| gtids.gtid_at(0));
    match cx.sender().on_each_node_unbarred(&list, gtid).await {
        Err(SendError::NotSent(error)) if error.is_not_ready() => Err(Answer::Unsure(error.to_string())),
        sent => sent.map_err(|error| error.answer(statement)),
    }
}

/// The database and the name of the trigger that `sql` drops.
fn dropped_trigger(sql: &str, dialect: Dialect, before: &SessionSetup) -> Option<(String, String)> {
    let tree = parse(sql, dialect);
    let name = tree.objects.first().filter(|_| tree.kind == Kind::DropTrigger)?;
    Some((name.database_or(before.database())?.to_owned(), name.name.value.clone()))
}

/// `dropped` is the [`dropped_trigger`] of `sql`.
async fn send(
    cx: &mut Context<'_>,
    setup: &SessionSetup,
    sql: &str,
    dropped: Option<&(String, String)>,
) -> Result<(), SendError> {
    let mut list = Vec::new();
    // The writer is the likeliest to have no quiet moment, and until it has one the statement can be cancelled.
    for node in [cx.nodes.writer].into_iter().chain(cx.nodes.non_writers()) {
        let mut ddl = NodeDdl::new(node, setup, sql);
        if let Some((database, name)) = dropped
            && let Some(table) = table_of(&mut cx.nodes, node, database, name).await?
        {
            // The plan does not name the table of a dropped trigger.
            cx.nodes.reloads.add(TableName::new(database, table), [node]);
            ddl = NodeDdl::drop_trigger(node, database, name);
        }
        list.push(ddl.with_gtid_place(0));
    }
    let gtid = cx.gtids.map(|gtids| gtids.gtid_at(0));
    let sent = cx.sender().on_each_node_unbarred(&list, gtid).await;
    let Err(SendError::NotSent(ClusterError::NeverFree { node, .. })) = &sent else { return sent };
    if cx.nodes.balancers.is_empty() {
        return sent;
    }
    // The server or the account allows no eviction. The survey finds the nodes that lack the trigger, and each is drained.
    let stuck = list.iter().position(|ddl| cx.nodes.name(ddl.node) == *node).unwrap_or(0);
    let mut has_changed = stuck > 0;
    for one in list[stuck + 1..].chunks(1) {
        has_changed |= cx.sender().on_each_node_unbarred(one, gtid).await.is_ok();
    }
    if has_changed { Ok(()) } else { sent }
}

/// The account that would own the trigger if the writer got the statement in TOI.
async fn owner(nodes: &Nodes, request: &ToolRequest) -> Result<Option<Owner>, ClusterError> {
    if !binlog::may_run_locally(nodes).await? {
        return Ok(None);
    }
    let mut session = nodes.writer_session().await?;
    let account: Option<String> = session.query("SELECT CURRENT_USER()").await?.scalar()?;
    session.close().await;
    let (account, before) = match &request.client {
        None => (account, SessionSetup::default()),
        Some(client) => match client.identity().await? {
            Some((account, collation)) => {
                (Some(account), SessionSetup::NONE.set(&format!("collation_connection = {collation}")))
            }
            None => return Ok(None),
        },
    };
    Ok(Some(Owner { account: quote_account(&account.unwrap_or_default()), before }))
}
