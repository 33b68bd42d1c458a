//! Triggers are made and removed on each node by a statement of its own, outside of replication.
//!
//! In TOI such a statement has a certification key for its own table only, and no clause that could name the connected
//! ones. So it can hang the cluster.

use tokio::time::Instant;

use crate::cluster::ClusterError;
use crate::ddl::ast::Kind;
use crate::ddl::parse;
use crate::engine::apply::context::Context;
use crate::engine::apply::context::tool_request::ToolRequest;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::sender::binlog;
use crate::engine::apply::sender::no_wait::table_of;
use crate::event::Event;
use crate::ordering::NodeDdl;
use crate::run::Answer;
use crate::sql::{SessionSetup, TableName, quote_account, with_definer, without_secrets};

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
    let tree = parse(sql, dialect);
    let dropped = tree.objects.first().filter(|_| tree.kind == Kind::DropTrigger);
    let dropped = dropped.and_then(|name| Some((name.database_or(before.database())?, name.name.value.as_str())));
    let sql = with_definer(sql, dialect, &owner.account);
    let setup = owner.before.and(before);
    cx.report(Event::ToiSent {
        node: cx.nodes.name(cx.nodes.writer),
        statement,
        sql: without_secrets(&sql).into_owned(),
    });
    let (started, toi_before) = (Instant::now(), cx.timings.seconds.toi);
    let sent = send(cx, &setup, &sql, dropped).await;
    let seconds = started.elapsed().as_secs_f64();
    cx.timings.seconds.toi = toi_before + seconds;
    let error = sent.clone().err().map(|error| ClusterError::from(error).to_string());
    cx.report(Event::ToiFinished { statement, seconds, error });
    Some(sent.map_or_else(|error| error.answer(statement), |()| Answer::Done))
}

/// `dropped` are the database and the name of the trigger that `sql` drops.
async fn send(
    cx: &mut Context<'_>,
    setup: &SessionSetup,
    sql: &str,
    dropped: Option<(&str, &str)>,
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
