//! Guards: temporary triggers that reject values which only one of the two schemas can hold, while nodes differ.

use std::ops::Range;
use std::time::Duration;

use super::temporary_triggers::create_trigger_ddl;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::{Context, answer_for_error, failed};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::blockers::wait_until_clear;
use crate::engine::apply::sender::toi_statement::ToiStatement;
use crate::engine::apply::trigger_cache;
use crate::engine::runtime::reporter::Reporter;
use crate::event::Event;
use crate::ordering::NodeDdl;
use crate::plan::{GUARD_PREFIX, GuardObject, Plan, TableGuards};
use crate::run::{Answer, Direction, Fault, FaultKind, State};
use crate::sql::SessionSetup;

/// Watch triggers are created with an empty `sql_mode`, because their literals are as SHOW CREATE TABLE prints them.
pub(crate) fn empty_sql_mode_setup() -> SessionSetup {
    SessionSetup::NONE.set("sql_mode = ''")
}

/// The interval for polling transactions that began before the guards existed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Triggers keep the `sql_mode` of their creation. With the modes removed here, DATE() and CAST() return NULL for a date without
/// a day, which the column may hold (seen on 10.11.19).
pub(crate) const ANY_DATE: &str =
    "sql_mode = REPLACE(REPLACE(REPLACE(@@sql_mode, 'TRADITIONAL', ''), 'NO_ZERO_DATE', ''), 'NO_ZERO_IN_DATE', '')";

/// The database and name of every guard trigger on a node, from any run.
pub(crate) async fn guard_triggers(session: &mut Session) -> Result<Vec<(String, String)>, ClusterError> {
    let sql = format!(
        "SELECT trigger_schema, trigger_name FROM information_schema.triggers WHERE LEFT(trigger_name, {}) \
         = '{GUARD_PREFIX}'",
        GUARD_PREFIX.len()
    );
    session.query(&sql).await?.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect()
}

pub(crate) fn is_among(there: &[(String, String)], object: &GuardObject) -> bool {
    there.iter().any(|(database, name)| *database == object.database && *name == object.name)
}

/// The guards of the pass, each with the place of its statement.
fn guards_of<'a>(pass: CurrentPass<'a>) -> Vec<(usize, &'a TableGuards)> {
    let statements = pass.statements();
    statements.iter().enumerate().filter_map(|(place, one)| Some((place, one.guards()?))).collect()
}

/// Whether a node has all cluster-wide guard triggers, and whether it has all those that only changed nodes get.
pub(crate) async fn has_shared_and_local_guards(
    nodes: &mut Nodes,
    pass: CurrentPass<'_>,
    node: usize,
) -> Result<(bool, bool), ClusterError> {
    let guards = guards_of(pass);
    let there = guard_triggers(nodes.observer(node).await?).await?;
    let has = |triggers: &[GuardObject]| triggers.iter().all(|trigger| is_among(&there, trigger));
    Ok((guards.iter().all(|(_, one)| has(&one.triggers)), guards.iter().all(|(_, one)| has(&one.local))))
}

/// Creates, on a changed node alone, the guard triggers that refer to its new columns.
pub(crate) async fn add_local_guards(cx: &mut Context<'_>, node: usize, state: &State) -> Answer {
    let done = state.nodes[node].done;
    for (place, guards) in guards_of(cx.pass).into_iter().filter(|(place, _)| *place < done) {
        let before = cx.pass.sql_to_send(place, Direction::Forward).map(|(.., before)| before).unwrap_or_default();
        let before = before.set(ANY_DATE);
        let as_sent = guards.local.iter().map(|trigger| trigger.as_sent(&before));
        let list = Vec::from_iter(as_sent.map(|(setup, sql)| NodeDdl::new(node, &setup, &sql)));
        if let Err(error) = cx.sender().on_each_node_unbarred(&list, None).await {
            return answer_for_error(error.into());
        }
    }
    Answer::Done
}

/// Drops a node's guard triggers that refer to new columns, before a rollback removes these columns.
pub(crate) async fn drop_local_guards(cx: &mut Context<'_>, node: usize) -> Result<(), ClusterError> {
    let guards = guards_of(cx.pass);
    if guards.iter().all(|(_, guards)| guards.local.is_empty()) {
        return Ok(());
    }
    remove(cx, node..node + 1, guards.iter().flat_map(|(_, guards)| &guards.local)).await
}

/// Removes those of these triggers that the `nodes` have.
pub(crate) async fn remove(
    cx: &mut Context<'_>,
    nodes: Range<usize>,
    ours: impl Iterator<Item = &GuardObject>,
) -> Result<(), ClusterError> {
    let there = on_nodes(&mut cx.nodes, nodes).await?;
    let mut list = Vec::new();
    for trigger in ours {
        let having = there.iter().filter(|(_, there)| is_among(there, trigger));
        list.extend(having.map(|(node, _)| NodeDdl::drop_trigger(*node, &trigger.database, &trigger.name)));
    }
    Ok(cx.sender().on_each_node(&list).await?)
}

/// The [`guard_triggers`] of each of these nodes.
async fn on_nodes(nodes: &mut Nodes, asked: Range<usize>) -> Result<Vec<(usize, Vec<(String, String)>)>, ClusterError> {
    let mut all = Vec::new();
    for node in asked {
        all.push((node, guard_triggers(nodes.observer(node).await?).await?));
    }
    Ok(all)
}

/// Describes a guard trigger of the pass that is still on some node, or a node that could not be read.
pub(crate) async fn guards_left(nodes: &mut Nodes, pass: CurrentPass<'_>) -> Option<String> {
    let guards = guards_of(pass);
    for node in (0..nodes.len()).filter(|_| !guards.is_empty()) {
        let there = match async { guard_triggers(nodes.observer(node).await?).await }.await {
            Ok(there) => there,
            Err(error) => return Some(error.to_string()),
        };
        if let Some(left) =
            guards.iter().flat_map(|(_, one)| one.triggers.iter().chain(&one.local)).find(|one| is_among(&there, one))
        {
            return Some(format!("node {} still has the trigger {}.{}", nodes.name(node), left.database, left.name));
        }
    }
    None
}

/// Creates the pass's guard triggers and helper tables on every node, and verifies the triggers.
pub(crate) async fn guard(cx: &mut Context<'_>) -> Answer {
    let guards = guards_of(cx.pass);
    for (place, guards) in &guards {
        let Some((_, _, before)) = cx.pass.sql_to_send(*place, Direction::Forward) else {
            return Answer::Failed(failed("The text of the statement is not in the journal; no trigger was made."));
        };
        for table in &guards.tables {
            let create = ToiStatement::of_pass(cx.pass, &before, &table.create);
            match create.answer(cx.sender().in_toi(&create).await) {
                Answer::Done => {}
                other => return other,
            }
        }
        let before = before.set(ANY_DATE);
        if let Err(error) = add_missing(cx, &guards.triggers, &before).await {
            return answer_for_error(error);
        }
        trigger_cache::reload(cx, &guards.table).await;
    }
    for node in 0..cx.nodes.len() {
        match has_shared_and_local_guards(&mut cx.nodes, cx.pass, node).await {
            Ok((true, _)) => {}
            Ok((false, _)) => {
                let text = format!("Node {} has not made the triggers that the others have.", cx.nodes.name(node));
                return Answer::Failed(failed(text));
            }
            Err(error) => return Answer::Unsure(error.to_string()),
        }
    }
    if guards.iter().any(|(_, guards)| !guards.tables.is_empty())
        && let Err(answer) = wait_for_older_transactions(&mut cx.nodes, cx.plan, &mut cx.run.reporter).await
    {
        return answer;
    }
    cx.report(Event::Guarded { tables: guards.iter().map(|(_, guards)| guards.table.to_string()).collect() });
    Answer::Done
}

/// Creates the `wanted` triggers on the nodes that lack them, in TOI if it cannot be done locally. `before` is their setup.
pub(crate) async fn add_missing(
    cx: &mut Context<'_>,
    wanted: &[GuardObject],
    before: &SessionSetup,
) -> Result<(), ClusterError> {
    let all = 0..cx.nodes.len();
    let there = on_nodes(&mut cx.nodes, all).await?;
    let mut list = Vec::new();
    for trigger in wanted {
        for (node, _) in there.iter().filter(|(_, there)| !is_among(there, trigger)) {
            list.push(create_trigger_ddl(cx.nodes.observer(*node).await?, *node, before, trigger).await?);
        }
    }
    match cx.sender().on_each_node(&list).await.map_err(ClusterError::from) {
        Err(error) if error.needs_toi() => cx.nodes.falls_back_to_toi = true,
        done => return done,
    }
    list.dedup_by(|one, other| one.sql == other.sql);
    for ddl in list {
        cx.sender().in_toi(&ToiStatement::own(&ddl.setup, &ddl.sql)).await?;
    }
    Ok(())
}

/// Waits for all transactions that are older than the guards. Their snapshots, and so their triggers, could miss rows written
/// before the guards existed.
async fn wait_for_older_transactions(
    nodes: &mut Nodes,
    plan: &Plan,
    reporter: &mut Reporter<'_>,
) -> Result<(), Answer> {
    let unseen = |error: ClusterError| Answer::Unsure(error.to_string());
    let mut wait = nodes.wait_for("older transactions to end", plan.policy.drain_timeout).announced();
    for node in 0..nodes.len() {
        let observer = nodes.observer(node).await.map_err(unseen)?;
        let now: String = observer
            .query("SELECT CAST(NOW() AS CHAR)")
            .await
            .and_then(|rows| rows.scalar())
            .map_err(unseen)?
            .unwrap_or_default();
        let older = format!(
            "SELECT CAST(MIN(trx_mysql_thread_id) AS CHAR) FROM information_schema.innodb_trx JOIN \
             information_schema.processlist ON id = trx_mysql_thread_id WHERE trx_started < '{now}' AND user <> 'system user' \
             AND id <> CONNECTION_ID()"
        );
        loop {
            let observer = nodes.observer(node).await.map_err(unseen)?;
            let found: Option<Option<String>> =
                observer.query(&older).await.and_then(|rows| rows.scalar()).map_err(unseen)?;
            let Some(thread) = found.flatten() else { break };
            reporter.report_waiting("Transactions that began before the triggers were there may end first.");
            if wait.pause(POLL_INTERVAL).await.is_err() {
                let text = format!(
                    "On node {}, a transaction of thread {thread} began before the triggers were there, and goes on.",
                    nodes.name(node)
                );
                return Err(Answer::Failed(Fault::new(FaultKind::Refused, text)));
            }
        }
    }
    Ok(())
}

/// Removes the triggers of the pass from every node, and then the tables that they write to.
pub(crate) async fn unguard(cx: &mut Context<'_>) -> Answer {
    // Wait for lock holders first: clients would queue behind a blocked DROP TRIGGER.
    match wait_until_clear(cx).await {
        Answer::Done => {}
        other => return other,
    }
    let guards = guards_of(cx.pass);
    match remove_guards(cx, &guards).await {
        Ok(()) => {
            let tables = guards.iter().map(|(_, guards)| guards.table.to_string()).collect();
            cx.report(Event::Unguarded { tables });
            Answer::Done
        }
        Err(error) => answer_for_error(error),
    }
}

async fn remove_guards(cx: &mut Context<'_>, guards: &[(usize, &TableGuards)]) -> Result<(), ClusterError> {
    let ours = guards.iter().flat_map(|(_, guards)| guards.triggers.iter().chain(&guards.local));
    // Drop in reverse order: the triggers that reject rows go before those that let valid rows pass.
    remove(cx, 0..cx.nodes.len(), ours.rev()).await?;
    for (_, guards) in guards {
        let writers = guards.tables_with_triggers(cx.plan.dialect());
        for table in &guards.tables {
            let drop = format!("DROP TABLE IF EXISTS {}.{}", quote_name(&table.database), quote_name(&table.name));
            let setup = SessionSetup::in_database(&*table.database);
            cx.sender().in_toi(&ToiStatement::own(&setup, &drop).after_triggers_on(&writers)).await?;
        }
    }
    Ok(())
}
