//! Triggers are made and removed on each node by a statement of its own, outside of replication.
//!
//! In TOI such a statement has a certification key for its own table only, and no clause that could name the connected
//! ones. So it can hang the cluster.

use tokio::time::Instant;

use super::binlog;
use super::gtid::Gtid;
use crate::cluster::ClusterError;
use crate::ddl::ast::Kind;
use crate::ddl::parse;
use crate::engine::apply::context::{Context, failed_by};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::in_use::remove_free;
use crate::engine::apply::sender::no_wait::{on_node, table_of};
use crate::engine::runtime::shadow_table::own_triggers::table_with_later_triggers;
use crate::event::Event;
use crate::plan::script::passes::emptied;
use crate::run::{Answer, Fault, FaultKind};
use crate::sql::{SessionSetup, TableName, quote_account, quote_name, with_definer, without_secrets};

/// How often dropping a trigger is attempted on a node where it is still there.
const ATTEMPTS: usize = 5;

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
    database: Option<&str>,
) -> Option<Answer> {
    let owner = match owner(cx).await {
        Ok(owner) => owner?,
        Err(error) => return Some(Answer::Failed(error.into())),
    };
    let dialect = cx.plan.dialect();
    let tree = parse(sql, dialect);
    let dropped = tree.objects.first().filter(|_| tree.kind == Kind::DropTrigger);
    let dropped = dropped.and_then(|name| Some((name.database_or(database)?, name.name.value.as_str())));
    let sql = with_definer(sql, dialect, &owner.account);
    let before = owner.before.and(before);
    cx.report(Event::ToiSent { node: cx.name(cx.nodes.writer), statement, sql: without_secrets(&sql).into_owned() });
    let started = Instant::now();
    let (mut outcome, gtid) = (Ok(()), cx.gtids.map(|gtids| gtids.of(0)));
    let mut has_changed = false;
    for node in 0..cx.nodes.len() {
        // Drop through `drop_trigger`, not as written: the server may have lost the file that names the trigger's table.
        let there = match dropped {
            Some((database, name)) => table_of(&mut cx.nodes, node, database, name).await,
            None => Ok(None),
        };
        outcome = match (there, dropped) {
            (Err(error), _) => Err(error),
            (Ok(Some(table)), Some((database, name))) => {
                // The plan does not name the table of a dropped trigger.
                cx.due_reloads.add(TableName::new(database, table), [node]);
                drop_trigger(&mut cx.nodes, node, database, name, gtid).await
            }
            _ => on_node(&mut cx.nodes, node, &before, &sql, gtid).await,
        };
        match &outcome {
            Ok(()) => has_changed = true,
            Err(ClusterError::NeverFree { .. }) if !cx.nodes.balancers.is_empty() => {}
            Err(_) => return Some(ended_everywhere(cx, statement, started, outcome, true)),
        }
    }
    // The survey finds a node on which the table was never free, and that node gets its turn as in a roll.
    let outcome = if has_changed { Ok(()) } else { outcome };
    Some(ended_everywhere(cx, statement, started, outcome, true))
}

/// Refuses a copy or a guarded roll before its first change, if its triggers would find no moment on some node.
pub(crate) async fn check_tables_get_free(cx: &mut Context<'_>) -> Result<(), Answer> {
    let mut tables = Vec::new();
    for statement in cx.statements() {
        tables.extend(statement.shadow_tables().iter().map(|it| it.table.clone()));
        tables.extend(statement.guards().map(|it| it.table.clone()));
    }
    match wait_until_free(&mut cx.nodes, tables).await {
        Err(error @ ClusterError::NeverFree { .. }) => {
            Err(Answer::Failed(Fault::new(FaultKind::Refused, format!("The change needs triggers. {error}"))))
        }
        // The account may lack LOCK TABLES. The triggers themselves then find out.
        _ => Ok(()),
    }
}

/// Waits until each table was free for a moment on each node with clients, unless trigger DDL may wait for it.
async fn wait_until_free(nodes: &mut Nodes, mut tables: Vec<TableName>) -> Result<(), ClusterError> {
    if tables.is_empty() {
        return Ok(());
    }
    let (speller, observer) = nodes.speller().await?;
    let graph = speller.graph(observer).await?;
    tables.retain(|table| graph.is_read_by_appliers(table));
    if tables.is_empty() || !nodes.has_clients().await || !binlog::may_run_locally(nodes).await? {
        return Ok(());
    }
    for &node in &nodes.clients.on {
        let (mut held, deadline) = (tables.clone(), Instant::now() + nodes.patience);
        while let Some(table) = held.first() {
            if Instant::now() > deadline {
                let seconds = nodes.patience.as_secs();
                return Err(ClusterError::NeverFree { node: nodes.name(node), table: table.quoted(), seconds });
            }
            let mut session = nodes.session(node).await?;
            let searched = remove_free(&mut session, &mut held).await;
            session.close().await;
            searched?;
        }
    }
    Ok(())
}

/// Turns the outcome of a cluster-wide statement into an answer and records its time. With `reported`, also emits an event.
pub(crate) fn ended_everywhere(
    cx: &mut Context<'_>,
    statement: usize,
    started: Instant,
    outcome: Result<(), ClusterError>,
    reported: bool,
) -> Answer {
    let seconds = started.elapsed().as_secs_f64();
    cx.seconds.toi += seconds;
    if reported {
        let error = outcome.as_ref().err().map(ToString::to_string);
        cx.report(Event::ToiFinished { statement, seconds, error });
    }
    match outcome {
        Ok(()) => Answer::Done,
        Err(error) if error.outcome_unknown() => Answer::Unsure(error.to_string()),
        Err(error) => Answer::Failed(failed_by(&error, format!("Statement {statement} failed: {error}"))),
    }
}

/// The account that would own the trigger if the writer got the statement in TOI.
async fn owner(cx: &Context<'_>) -> Result<Option<Owner>, ClusterError> {
    if !binlog::may_run_locally(&cx.nodes).await? {
        return Ok(None);
    }
    let mut session = cx.nodes.on_writer().await?;
    let account: Option<String> = session.query("SELECT CURRENT_USER()").await?.scalar()?;
    session.close().await;
    let (account, before) = match &cx.request.client {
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

/// Drops a trigger on one node, outside of replication, if it is there.
///
/// DROP TRIGGER may get an instance of the table on which loading the triggers was interrupted (docs/hangs.md). It then
/// writes back only those that were loaded, so all later ones are lost (seen on 10.11.19). The trigger therefore first
/// becomes an empty one at the end of the list, by a statement that refuses such an instance.
///
/// If the trigger itself was not loaded, it stays without the file that names its table, and no DROP finds it. The same
/// name on another table of the database brings the file back, and then the trigger can be replaced and dropped.
pub(crate) async fn drop_trigger(
    nodes: &mut Nodes,
    node: usize,
    database: &str,
    trigger: &str,
    gtid: Option<Gtid>,
) -> Result<(), ClusterError> {
    let name = format!("{}.{}", quote_name(database), quote_name(trigger));
    let drop = format!("DROP TRIGGER IF EXISTS {name}");
    let create = |on: &str| emptied(&name, on);
    let dropped = async {
        if let Some(table) = table_with_later_triggers(nodes.observer(node).await?, database, trigger).await? {
            on_node(nodes, node, SessionSetup::NONE, &create(&table.quoted()), None).await?;
        }
        let setup = SessionSetup::in_database(gtid.and(Some(database)));
        on_node(nodes, node, &setup, &drop, gtid).await
    };
    match dropped.await {
        // Fall back to TOI. If another node has already dropped the trigger, this does nothing.
        Err(error) if error.needs_toi() => {
            nodes.falls_back_to_toi = true;
            return nodes
                .send_in_toi_from(if error.is_read_only() { nodes.writer } else { node }, SessionSetup::NONE, &drop)
                .await;
        }
        done => done?,
    }
    for _ in 0..ATTEMPTS {
        let Some(table) = table_of(nodes, node, database, trigger).await? else { return Ok(()) };
        let table = format!("{}.{}", quote_name(database), quote_name(&table));
        for sql in [
            format!("CREATE TABLE IF NOT EXISTS {name} (a INT)"),
            create(&name),
            create(&table),
            drop.clone(),
            format!("DROP TABLE IF EXISTS {name}"),
        ] {
            on_node(nodes, node, SessionSetup::NONE, &sql, None).await?;
        }
    }
    let why = format!("The trigger {name} is still there after it was dropped.");
    Err(ClusterError::Interrupted { node: nodes.name(node), why })
}
