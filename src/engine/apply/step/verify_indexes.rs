//! Checks each index added in RSU against its table's rows. During the roll, changed nodes fill the index from rows
//! that unchanged nodes wrote, and a comparison of rows would not reveal a missing entry.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::cluster::check_indexes;
use crate::engine::apply::context::Context;
use crate::engine::runtime::signals::Signals;
use crate::event::Event;
use crate::plan::{NewIndexes, Plan, VerifyRows};
use crate::report::verify_indexes::verdict;
use crate::run::{Ending, Fault, Outcome};
use crate::sql::TableName;
use crate::verify::indexes::{Index, IndexCheck};

const READING: &str = "Reading the new indexes against their tables";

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

/// Reads the rolled indexes of the pass's copy, once. No client reads a copy, so all nodes do that at the same time.
pub(crate) async fn read_copy(cx: &mut Context<'_>) {
    let plan = cx.plan;
    if cx.copy_indexes.is_some() || plan.policy.verify_rows == VerifyRows::Never {
        return;
    }
    let mut all = IndexCheck::default();
    for needs in plan.needs_of(cx.pass) {
        let Some((table, NewIndexes::OfCopy(names))) = needs.new_indexes else { continue };
        cx.report(Event::CheckingIndexes { text: READING.to_owned() });
        let (nodes, is_new) = (&cx.nodes, |index: &Index| names.contains(&index.name));
        let on_node = async |node: usize| {
            let mut check = IndexCheck::default();
            check_indexes(&nodes.connector, &nodes.all[node..=node], &table, &is_new, &mut check).await;
            check
        };
        for check in join_all((0..nodes.len()).map(on_node)).await {
            all.read += check.read;
            all.corrupt.extend(check.corrupt);
            all.not_checked.extend(check.not_checked);
        }
    }
    if all != IndexCheck::default() {
        let text = corruption(&all).unwrap_or_else(|| verdict(&all));
        cx.report(Event::IndexesChecked { read: all.read, corrupt: all.corrupt.len(), text });
    }
    cx.copy_indexes = Some(all);
}

/// A copy with a corrupt index is dropped.
pub(crate) async fn before_swap(cx: &mut Context<'_>) -> Result<(), Fault> {
    read_copy(cx).await;
    cx.copy_indexes.as_ref().and_then(corruption).map_or(Ok(()), |text| Err(Fault::of_copy(text)))
}

fn corruption(check: &IndexCheck) -> Option<String> {
    let (index, node) = check.corrupt.first().map(|it| (&it.index, &it.node))?;
    Some(format!("Index `{index}` of the copy does not match its rows on {node}. The table was not swapped."))
}

/// Checks the indexes added in RSU. A corrupt one makes the outcome `Unknown`; an unchecked one is noted in `ending.text`.
pub(crate) async fn before_done(cx: &mut Context<'_>, ending: &mut Ending, signals: &mut Signals) {
    let tables = rolled_indexes(cx.plan);
    if ending.outcome != Outcome::Done || tables.is_empty() {
        return;
    }
    cx.report(Event::CheckingIndexes { text: READING.to_owned() });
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
    cx.seconds.verify_rows += began.elapsed().as_secs_f64();
    let text = verdict(&check);
    cx.report(Event::IndexesChecked { read: check.read, corrupt: check.corrupt.len(), text: text.clone() });
    if !check.corrupt.is_empty() {
        ending.outcome = Outcome::Unknown;
        ending.text = format!(
            "Every node holds the new schema. {text} First end this run with `schema abort`, which keeps the schema."
        );
    } else if !check.not_checked.is_empty() {
        let earlier = &ending.text;
        ending.text = format!("{earlier} {text} `schema verify --rows --indexes` reads them.").trim_start().to_owned();
    }
}
