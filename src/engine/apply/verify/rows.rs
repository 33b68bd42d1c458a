//! Compares the nodes' rows: before a conversion to InnoDB, before a run says "Done", and when a node was voted out.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::{end_unchecked, indexes};
use crate::cluster::facts::innodb_ids::TableIds;
use crate::cluster::{Node, Session, Speed, compare_rows};
use crate::consent::{Question, Risk, Subject};
use crate::ddl::ast::Kind;
use crate::engine::apply::context::Context;
use crate::engine::runtime::signals::Signals;
use crate::event::Event;
use crate::join::join_all;
use crate::plan::VerifyRows;
use crate::report::verify_rows::{not_compared, progress, verdict};
use crate::run::{Answer, Ending, Fault, FaultKind, Goal, Outcome, State};
use crate::sql::TableName;
use crate::text::shell_word;
use crate::verify::rows::{RowComparison, RowVerdict};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node may take to say whether it was voted out. It is short, because the user is waiting for the run's result.
const VOTE_CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Compares rows across nodes if the run's outcome calls for it, and updates `ending`. Returns the tables found equal.
pub(crate) async fn at_the_end(
    cx: &mut Context<'_>,
    state: &State,
    ending: &mut Ending,
    signals: &mut Signals,
) -> Vec<String> {
    if cx.plan.policy.verify_rows == VerifyRows::Never {
        return Vec::new();
    }
    // A rollback keeps its outcome, because `abort` is the way to end a run whose rows stay different.
    if state.goal != Goal::Forward && ending.outcome.is_final() || state.goal == Goal::Back {
        let exposed = if state.touched { exposed_to_streaming(cx).await } else { BTreeSet::new() };
        let found = describe_differing_rows(cx, &exposed, signals).await;
        ending.left.extend(
            found.map(|found| format!("A client has used streaming replication under the run's triggers. {found}")),
        );
        return Vec::new();
    }
    match ending.outcome {
        Outcome::Done => {
            let compared = before_done(cx, ending, signals).await;
            indexes::before_done(cx, ending, signals).await;
            return compared;
        }
        Outcome::Resumable | Outcome::Unknown if state.touched && !signals.heard() => {
            after_a_vote(cx, state.pass, ending, signals).await;
        }
        _ => {}
    }
    Vec::new()
}

/// Compares the tables of the pass that a fence keeps still. Converted with different rows, they would cost the cluster a node.
pub(crate) async fn compare_fenced_tables(cx: &mut Context<'_>) -> Result<(), Answer> {
    let fences =
        cx.pass.statements().into_iter().filter_map(|statement| statement.guards().filter(|guards| guards.fence));
    let tables: BTreeSet<&TableName> = fences.map(|guards| &guards.table).collect();
    if tables.is_empty() {
        return Ok(());
    }
    let nodes = cx.nodes.all.clone();
    let comparison = compare(cx, &nodes, tables, None).await;
    let why = match comparison.verdict() {
        RowVerdict::Equal => return Ok(()),
        RowVerdict::Unknown => {
            let cause = format!("No node has converted the table. {}", describe_uncompared(&comparison));
            let subject = cx.pass.statement(0).map_or(Subject::CLUSTER, |statement| statement.source.subject());
            let answered = cx.consent().require(Question::new(Risk::RowsUnchecked, &subject, cause));
            return answered.map_err(|question| Answer::Failed(Fault::asking(question)));
        }
        RowVerdict::Different => differences(&comparison),
    };
    Err(Answer::Failed(Fault::new(FaultKind::Refused, format!("No node has converted the table. {why}"))))
}

/// Compares tables that somebody made during a roll, and whose definitions have differed. A narrower column has cut its values.
pub(crate) async fn compare_repaired_tables(cx: &mut Context<'_>, tables: &BTreeSet<TableName>) -> Result<(), Answer> {
    if tables.is_empty() {
        return Ok(());
    }
    let nodes = cx.nodes.all.clone();
    let comparison = compare(cx, &nodes, tables.iter().collect(), None).await;
    let found = match comparison.verdict() {
        RowVerdict::Equal => return Ok(()),
        RowVerdict::Unknown if cx.consent().allows(Risk::RowsUnchecked, &Subject::CLUSTER) => return Ok(()),
        RowVerdict::Unknown => describe_uncompared(&comparison),
        RowVerdict::Different => differences(&comparison),
    };
    let text = format!("A table that somebody made during the roll took rows while it differed. {found}");
    Err(Answer::Failed(Fault::new(FaultKind::Unknown, text)))
}

/// The tables that had the run's triggers, by their present names, if a client may have streamed meanwhile.
async fn exposed_to_streaming(cx: &mut Context<'_>) -> BTreeSet<TableName> {
    if !cx.nodes.note_streaming().await {
        return BTreeSet::new();
    }
    tracing::info!("A client may have used streaming replication under the run's triggers, so rows are compared.");
    let mut exposed = cx.plan.tables_with_triggers();
    for renaming in
        cx.plan.statements.iter().filter(|it| matches!(it.effect.kind, Kind::RenameTable | Kind::AlterTable))
    {
        if renaming.effect.names.iter().any(|table| exposed.contains(table)) {
            exposed.extend(renaming.effect.names.iter().cloned());
        }
    }
    if let Ok(observer) = cx.nodes.writer_observer().await
        && let Ok(ids) = TableIds::read(observer).await
        && ids.highest().is_some()
    {
        exposed.retain(|table| ids.of(table).is_some());
    }
    exposed
}

/// `None` if the nodes are seen to hold the same rows in these tables.
async fn describe_differing_rows(
    cx: &mut Context<'_>,
    tables: &BTreeSet<TableName>,
    signals: &mut Signals,
) -> Option<String> {
    tables.first()?;
    let nodes = cx.nodes.all.clone();
    let comparison = compare(cx, &nodes, tables.iter().collect(), Some(signals)).await;
    match comparison.verdict() {
        RowVerdict::Equal => None,
        RowVerdict::Unknown => Some(describe_uncompared(&comparison)),
        RowVerdict::Different => Some(differences(&comparison)),
    }
}

async fn before_done(cx: &mut Context<'_>, ending: &mut Ending, signals: &mut Signals) -> Vec<String> {
    let mut tables = BTreeSet::from_iter(cx.plan.statements.iter().flat_map(|statement| &statement.verify_rows));
    let exposed = exposed_to_streaming(cx).await;
    tables.extend(&exposed);
    if tables.is_empty() {
        return Vec::new();
    }
    let nodes = cx.nodes.all.clone();
    let comparison = compare(cx, &nodes, tables, Some(signals)).await;
    match comparison.verdict() {
        RowVerdict::Equal => return comparison.tables.iter().map(|table| table.table.to_string()).collect(),
        RowVerdict::Unknown => {
            end_unchecked(cx, ending, &format!("Not all rows were compared. {}", describe_uncompared(&comparison)));
        }
        RowVerdict::Different => {
            ending.outcome = Outcome::Unknown;
            ending.text = format!(
                "Every node holds the new schema. {} Then `schema resume` compares again; `schema abort` ends the run and \
                 keeps the schema.",
                differences(&comparison)
            );
        }
    }
    Vec::new()
}

/// If a node was voted out for failing to apply a row, compares the others' rows: that shows whether any can be its donor.
async fn after_a_vote(cx: &mut Context<'_>, pass: usize, ending: &mut Ending, signals: &mut Signals) {
    let is_out = async |node: &Node| {
        let status = async |session: &mut Session| session.wsrep_status().await;
        let said = timeout(VOTE_CHECK_TIMEOUT, cx.nodes.connector.observe(node, status)).await;
        matches!(said, Ok(Ok(status)) if status.text("wsrep_local_state_comment").starts_with("Inconsistent"))
    };
    let votes = join_all(cx.nodes.all.iter().map(is_out)).await;
    let with = |out: bool| cx.nodes.all.iter().zip(&votes).filter(move |(_, vote)| **vote == out).map(|(node, _)| node);
    let out: Vec<&str> = with(true).map(|node| node.name.as_str()).collect();
    let (out, others): (String, Vec<Node>) = (out.join(", "), with(false).cloned().collect());
    let plan = cx.plan;
    let begun = (0..=pass).flat_map(|pass| plan.statements_of(pass));
    let tables: BTreeSet<&TableName> = begun.flat_map(|statement| &statement.effect.tables).collect();
    if out.is_empty() || others.len() < 2 || tables.is_empty() {
        return;
    }
    let comparison = compare(cx, &others, tables, Some(signals)).await;
    let found = match comparison.verdict() {
        RowVerdict::Equal => verdict(&comparison),
        RowVerdict::Unknown => format!("{} {}", verdict(&comparison), describe_uncompared(&comparison)),
        RowVerdict::Different => differences(&comparison),
    };
    ending.text =
        format!("{} Node {out} was voted out, so the run's tables were compared on the others. {found}", ending.text);
}

async fn compare(
    cx: &mut Context<'_>,
    nodes: &[Node],
    tables: BTreeSet<&TableName>,
    signals: Option<&mut Signals>,
) -> RowComparison {
    let mut comparison = RowComparison::of(tables.into_iter().cloned(), false, RowComparison::default());
    let (began, reporter) = (Instant::now(), cx.run.reporter.clone());
    let mut reported = began;
    let report = |comparison: &RowComparison| {
        reporter.report(Event::ComparingRows { rows: comparison.rows(), text: progress(comparison) });
    };
    report(&comparison);
    let mut on_progress = |comparison: &RowComparison| {
        if reported.elapsed() >= PROGRESS_INTERVAL {
            report(comparison);
            reported = Instant::now();
        }
    };
    {
        let compared =
            Box::pin(compare_rows(&cx.nodes.connector, nodes, Speed::Throttled, &mut comparison, &mut on_progress));
        match signals {
            // Within a step, the run's main loop listens for signals.
            None => compared.await,
            Some(signals) if signals.heard() => {}
            Some(signals) => tokio::select! {
                () = compared => {}
                () = signals.next() => {}
            },
        }
    }
    cx.timings.seconds.verify_rows = began.elapsed().as_secs_f64();
    cx.report(Event::RowsCompared {
        nodes: comparison.nodes.clone(),
        tables: comparison.tables.iter().map(|table| table.table.to_string()).collect(),
        verdict: comparison.verdict(),
        rows: comparison.rows(),
        text: verdict(&comparison),
    });
    comparison
}

fn describe_uncompared(comparison: &RowComparison) -> String {
    format!("Not compared: {} `schema verify --rows` compares them.", not_compared(comparison).join(" "))
}

/// Describes the differing tables. The text goes into the journal, so it names no key: a key may be personal data.
fn differences(comparison: &RowComparison) -> String {
    let tables = comparison.tables.iter().filter(|table| table.verdict() == RowVerdict::Different);
    let names: Vec<String> = tables.map(|table| shell_word(&table.table.to_string())).collect();
    format!(
        "{} `schema verify --rows {}` names them, and says how to repair them.",
        verdict(comparison),
        names.join(" ")
    )
}
