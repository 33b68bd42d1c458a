//! Checks each index added in RSU against its table's rows, before the run says "Done". During the roll, changed nodes fill the index
//! from rows that unchanged nodes wrote, and a comparison of rows would not reveal a missing entry.

use std::collections::BTreeMap;

use tokio::time::Instant;

use crate::cluster::check_indexes;
use crate::engine::apply::context::Context;
use crate::engine::runtime::signals::Signals;
use crate::event::Event;
use crate::plan::{Method, Plan};
use crate::report::verify_indexes::verdict;
use crate::run::{Ending, Outcome};
use crate::sql::TableName;
use crate::verify::indexes::IndexCheck;

/// The new indexes of each table, by their columns in lower case: the server may have chosen their names.
fn rolled_indexes(plan: &Plan) -> BTreeMap<&TableName, Vec<Vec<String>>> {
    let mut tables: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for statement in plan.statements.iter().filter(|statement| statement.method() == Method::Rsu) {
        let Some(table) = statement.effect.tables.first() else { continue };
        let added = statement.effect.operations.iter().filter(|one| ["add_index", "add_unique"].contains(&&*one.op));
        for clause in added {
            tables.entry(table).or_default().push(clause.columns().map(str::to_lowercase).collect());
        }
    }
    tables
}

/// Checks the indexes added in RSU. A corrupt one makes the outcome `Unknown`; an unchecked one is noted in `ending.text`.
pub(crate) async fn before_done(cx: &mut Context<'_>, ending: &mut Ending, signals: &mut Signals) {
    let tables = rolled_indexes(cx.plan);
    if ending.outcome != Outcome::Done || tables.is_empty() {
        return;
    }
    cx.report(Event::CheckingIndexes { text: "Reading the new indexes against their tables".to_owned() });
    let (began, mut check) = (Instant::now(), IndexCheck::default());
    let read_all = async {
        for (table, new) in &tables {
            let is_new = |columns: &[String]| new.contains(&columns.iter().map(|name| name.to_lowercase()).collect());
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
