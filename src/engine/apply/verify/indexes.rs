//! Checks indexes added in RSU against their table's rows. During the roll, changed nodes fill the index from rows
//! that unchanged nodes wrote, and a comparison of rows would not reveal a missing entry.
//!
//! Under `verify_rows = "auto"`, indexes are read if the table has generated columns or a long UNIQUE key, or the roll has
//! changed more than plain indexes. The plan does not count that time.
//!
//! Under `"always"`, the rolled indexes of a shadow table are read in each node's turn, while it is drained and paused by
//! `FLUSH LOCAL TABLES WITH READ LOCK`. Without the RELOAD privilege they are read before the swap instead.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::FutureExt;
use tokio::time::Instant;

use crate::cluster::{ClusterError, LockingSession, check_indexes, check_indexes_paused};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::shadow_table::journal::note_sound_indexes;
use crate::engine::apply::step::turn::{Turns, not_caught_up};
use crate::engine::apply::trigger_cache;
use crate::engine::runtime::signals::{Signals, Stop};
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::plan::{Method, NewIndexes, Plan, VerifyRows};
use crate::report::verify_indexes::verdict;
use crate::run::{Answer, Ending, Fault, Goal, Outcome, State};
use crate::sql::TableName;
use crate::verify::indexes::{Index, IndexCheck};

const READING_INDEXES_MESSAGE: &str = "Reading the new indexes against their tables";
/// How often the balancers are looked at while a node is paused.
const BALANCER_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The columns of the indexes that the plan rolls, for each table in use.
fn rolled_indexes(plan: &Plan) -> BTreeMap<TableName, Vec<Vec<String>>> {
    let mut tables: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for needs in plan.needs() {
        if let Some((table, NewIndexes::InUse(columns))) = needs.new_indexes {
            tables.entry(table).or_default().extend(columns);
        }
    }
    tables
}

/// The shadow tables of the pass with the names of their rolled indexes, if those are to be read. None is on a virtual
/// column, and the paused node has built them beside no write.
fn indexes_of_copy<'p>(pass: CurrentPass<'p>) -> Vec<(TableName, &'p [String])> {
    if pass.plan.policy.verify_rows != VerifyRows::Always {
        return Vec::new();
    }
    let of_copy = pass.plan.needs_of(pass.number).filter_map(|needs| match needs.new_indexes? {
        (table, NewIndexes::OfCopy(names)) => Some((table, names)),
        _ => None,
    });
    of_copy.collect()
}

/// Reads the indexes that a node has just built for a copy, while it has no clients. If they cannot be read now,
/// [`read_copy`] does it. So the only error is that of a node which does not catch up.
pub(crate) async fn read_indexes_in_turn(
    cx: &mut Context<'_>,
    turns: &mut Turns,
    state: &State,
    node: usize,
    stop: &Stop,
) -> Result<(), Answer> {
    let has_built =
        state.goal == Goal::Forward && state.nodes[node].indexed == cx.plan.index_builds(cx.pass.number).len();
    let name = cx.nodes.name(node);
    if !has_built || indexes_of_copy(cx.pass).is_empty() || cx.copy.indexes.in_turns.contains_key(&name) {
        return Ok(());
    }
    turns.empty_queue(&mut cx.nodes, &mut cx.run, node).await.map_err(not_caught_up)?;
    match read_paused(cx, turns, node, stop).await {
        Ok(check) => drop(cx.copy.indexes.in_turns.insert(name, check)),
        Err(error) => tracing::info!("The indexes of the copy are read before its swap: {error}"),
    }
    Ok(())
}

async fn read_paused(
    cx: &mut Context<'_>,
    turns: &mut Turns,
    node: usize,
    stop: &Stop,
) -> Result<IndexCheck, ClusterError> {
    let (tables, name) = (indexes_of_copy(cx.pass), cx.nodes.name(node));
    cx.report(Event::CheckingIndexes { text: format!("{READING_INDEXES_MESSAGE} on {name}") });
    // The pause empties the node's table cache.
    for table in cx.pass.statements().iter().flat_map(|it| it.shadow_tables()) {
        cx.nodes.reloads.add(table.table.clone(), [node]);
    }
    let (mut session, mut check) = (LockingSession::new(cx.nodes.session(node).await?), IndexCheck::default());
    let kill = format!("KILL CONNECTION {}", session.thread_id());
    let read = async {
        for (table, names) in &tables {
            check_indexes_paused(&mut session, table, &|index| names.contains(&index.name), &mut check).await?;
        }
        Ok::<(), ClusterError>(())
    };
    let is_over = Cell::new(false);
    let attend = async {
        while !is_over.get() {
            turns.keep_drained(&cx.nodes, &mut cx.run, node).await;
            // Clients that a reloaded balancer has sent there would hang in their writes.
            if stop.is_asked() || cx.run.drain_was_lost {
                return cx.nodes.observer(node).await?.query(&kill).await.map(drop);
            }
            Wait::new("the next look at the balancers", BALANCER_CHECK_INTERVAL, stop.clone()).sit_out().await;
        }
        Ok(())
    };
    let (outcome, _) = tokio::join!(read.inspect(|_| is_over.set(true)), attend);
    session.close().await;
    trigger_cache::after_ddl(cx).await;
    outcome.map(|()| check)
}

/// Tells the journal which nodes have found a copy's indexes sound, and returns all that it knows of.
pub(crate) async fn note_sound(cx: &mut Context<'_>) -> BTreeSet<String> {
    let Some(&(table, _)) = cx.plan.index_builds(cx.pass.number).first() else { return BTreeSet::new() };
    let sound = cx.copy.indexes.in_turns.iter().filter(|(_, check)| check.corrupt.is_empty());
    let sound = sound.map(|(node, _)| node.clone()).collect();
    // After an error they are only read again.
    note_sound_indexes(cx, table, sound).await.unwrap_or_default()
}

/// Gathers the results of the turns, once. Nodes that have none read the copy's indexes now, one after the other.
pub(crate) async fn read_copy(cx: &mut Context<'_>) {
    let tables = indexes_of_copy(cx.pass);
    if cx.copy.indexes.on_all.is_some() || tables.is_empty() {
        return;
    }
    let (mut done, mut all) = (note_sound(cx).await, IndexCheck::default());
    for (node, check) in std::mem::take(&mut cx.copy.indexes.in_turns) {
        all.read += check.read;
        all.corrupt.extend(check.corrupt);
        done.insert(node);
    }
    let left = Vec::from_iter(cx.nodes.all.iter().filter(|node| !done.contains(&node.name)).cloned());
    if !left.is_empty() {
        cx.report(Event::CheckingIndexes { text: READING_INDEXES_MESSAGE.to_owned() });
    }
    for (table, names) in &tables {
        check_indexes(&cx.nodes.connector, &left, table, &|index| names.contains(&index.name), &mut all).await;
    }
    if all != IndexCheck::default() {
        let text = corruption(&all).unwrap_or_else(|| verdict(&all));
        cx.report(Event::IndexesChecked { read: all.read, corrupt: all.corrupt.len(), text });
    }
    cx.copy.indexes.on_all = Some(all);
}

/// A copy with a corrupt index is dropped.
pub(crate) async fn before_swap(cx: &mut Context<'_>) -> Result<(), Fault> {
    read_copy(cx).await;
    cx.copy.indexes.on_all.as_ref().and_then(corruption).map_or(Ok(()), |text| Err(Fault::of_copy(text)))
}

fn corruption(check: &IndexCheck) -> Option<String> {
    let (index, node) = check.corrupt.first().map(|it| (&it.index, &it.node))?;
    Some(format!("Index `{index}` of the copy does not match its rows on {node}. The table was not swapped."))
}

/// Whether an applier has had to compute what goes into the table's new indexes: it has generated columns or a long UNIQUE key,
/// or more than its indexes has differed between the nodes. Under `verify_rows = "always"` each table counts.
async fn is_at_risk(nodes: &mut Nodes, plan: &Plan, table: &TableName) -> Result<bool, ClusterError> {
    const COMPUTED_VALUES_QUERY: &str = "SELECT 1 FROM information_schema.columns WHERE table_schema = ? AND table_name = ? AND \
                            is_generated <> 'NEVER' UNION SELECT 1 FROM information_schema.statistics WHERE \
                            table_schema = ? AND table_name = ? AND index_type = 'HASH'";
    let rolled = plan.statements.iter().filter(|it| it.method() == Method::Rsu && it.effect.tables.contains(table));
    let only_indexes = rolled.flat_map(|it| it.clauses()).all(|it| ["add_index", "drop_index"].contains(&it));
    if !only_indexes || plan.policy.verify_rows == VerifyRows::Always {
        return Ok(true);
    }
    let names = (&table.database, &table.table, &table.database, &table.table);
    Ok(!nodes.writer_observer().await?.query_with(COMPUTED_VALUES_QUERY, names).await?.is_empty())
}

/// Checks the indexes added in RSU. A corrupt one makes the outcome `Unknown`; an unchecked one keeps the run open.
pub(crate) async fn before_done(cx: &mut Context<'_>, ending: &mut Ending, signals: &mut Signals) {
    let mut tables = BTreeMap::new();
    for (table, new) in rolled_indexes(cx.plan) {
        if ending.outcome == Outcome::Done && is_at_risk(&mut cx.nodes, cx.plan, &table).await.unwrap_or(true) {
            tables.insert(table, new);
        }
    }
    if tables.is_empty() {
        return;
    }
    cx.report(Event::CheckingIndexes { text: READING_INDEXES_MESSAGE.to_owned() });
    let (began, mut check) = (Instant::now(), IndexCheck::default());
    let read_all = async {
        for (table, new) in &tables {
            let is_new = |index: &Index| new.contains(&index.columns.iter().map(|name| name.to_lowercase()).collect());
            check_indexes(&cx.nodes.connector, &cx.nodes.all, table, &is_new, &mut check).await;
        }
    };
    let is_complete = tokio::select! {
        () = read_all, if !signals.heard() => true,
        () = signals.next(), if !signals.heard() => false,
        else => false,
    };
    check.not_checked.extend((!is_complete).then(|| "The check of the new indexes was interrupted.".to_owned()));
    cx.timings.seconds.verify_rows += began.elapsed().as_secs_f64();
    let text = verdict(&check);
    cx.report(Event::IndexesChecked { read: check.read, corrupt: check.corrupt.len(), text: text.clone() });
    if !check.corrupt.is_empty() {
        ending.outcome = Outcome::Unknown;
        ending.text = format!(
            "Every node holds the new schema. {text} First end this run with `schema abort`, which keeps the schema."
        );
    } else if !check.not_checked.is_empty() {
        super::end_unchecked(cx, ending, &format!("{text} `schema verify --rows --indexes` reads them."));
    }
}
