//! Sends a [`Batch`]: TOI statements on new, tiny or busy tables, at one round trip each, and small row changes.
//!
//! A batch ends at the first thing that is out of the ordinary. The rest of its statements then go one by one, with every check and
//! their own journal entries, so that waiting, failing and rolling back need no rules of their own here.

use tokio::time::Instant;

use super::{rows, toi};
use crate::cluster::{ClusterError, Session, snapshot};
use crate::engine::apply::backfill::{Stage, stage_of, with_progress};
use crate::engine::apply::context::{Context, POLL};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::blockers::{is_clear, locked_by};
use crate::engine::apply::step::drift::predicted_fingerprints;
use crate::engine::apply::step::look::{look_at_nodes, wait_for_appliers};
use crate::engine::apply::step::preflight::late_checks;
use crate::engine::apply::watch::write_watch;
use crate::engine::runtime::fingerprint::affected_objects;
use crate::engine::runtime::signals::Stop;
use crate::plan::facts::TableName;
use crate::plan::{BATCH_CHECK_INTERVAL, Batch, Method, Plan, PlannedStatement, TINY_ROWS};
use crate::run::{Answer, Fault, FaultKind};
use crate::verify::{SchemaSnapshot, Scope};

/// A batch ends once it has changed more rows, so that the run looks at the nodes and at the lag of replicas again.
const MAX_ROWS: u64 = 5_000;

/// Sends the next `length` passes. Answers how many all nodes have applied; the rest then run singly.
pub(crate) async fn send(cx: &mut Context<'_>, length: usize, stop: &Stop) -> Answer {
    let (first_pass, batch) = (cx.pass.number, Batch::of(cx.plan, cx.pass.number, length));
    let may_be_held =
        !batch.statements.is_empty() || batch.rows.iter().any(|it| !it.destroys.is_empty() || it.deletes.is_some());
    if cx.pacer.has_schedule() && may_be_held
        || cx.request.client.is_some()
        || cx.request.values.is_some()
        || !is_as_planned(&mut cx.nodes, &batch).await.unwrap_or(false)
        || !are_changed_tables_sound(cx, &batch).await
        || write_watch::begin(cx, false).await.is_err()
    {
        return Answer::PassesDone(0);
    }
    let series = cx.in_series(async |cx| Ok::<_, ClusterError>(send_passes(cx, (&batch, length), stop).await)).await;
    let (sent, failure) = match series {
        Ok(Ok(ended)) => ended,
        Ok(Err(unsure)) => return unsure,
        Err(error) => return Answer::Unsure(error.to_string()),
    };
    // Compare the nodes only on the statements that succeeded. A failed one in TOI is tried again as an ordinary pass.
    match common_definitions(cx, &Batch::of(cx.plan, first_pass, sent).statements).await {
        Ok(_) => failure.map_or(Answer::PassesDone(sent), |fault| Answer::RowsFailedAfter(sent, fault)),
        Err(answer) => answer,
    }
}

/// Returns how many passes have succeeded, with the fault of a row change after them. The error is the answer of a statement whose
/// outcome is unknown.
async fn send_passes(
    cx: &mut Context<'_>,
    (batch, length): (&Batch<'_>, usize),
    stop: &Stop,
) -> Result<(usize, Option<Fault>), Answer> {
    let (first_pass, mut sent, mut in_toi) = (cx.pass.number, 0, 0);
    let (mut checked, mut rows, mut rows_when_checked) = (None::<Instant>, 0, 0);
    let must_wait = |cx: &Context<'_>| {
        let requests = cx.run.writer.requests();
        requests.pause || requests.stop.is_some()
    };
    while sent < length && rows <= MAX_ROWS && !stop.is_asked() && !must_wait(cx) {
        cx.pass.number = first_pass + sent;
        if cx.pass.method() == Some(Method::Rows) {
            match rows::run_in_batch(cx, stop).await {
                Ok(Some(changed)) => (sent, rows) = (sent + 1, rows + changed),
                Ok(None) => break,
                Err(Answer::Failed(fault)) => return Ok((sent, Some(fault))),
                Err(unsure) => return Err(unsure),
            }
            continue;
        }
        // The rows were checked for the first statement before the batch began.
        if sent > 0 && Box::pin(late_checks(&cx.nodes, cx.pass)).await.is_err() {
            break;
        }
        if checked.is_none_or(|at| at.elapsed() > BATCH_CHECK_INTERVAL) || rows > rows_when_checked + TINY_ROWS {
            if !is_harmless_now(&mut cx.nodes, cx.plan, batch, in_toi).await {
                break;
            }
            (checked, rows_when_checked) = (Some(Instant::now()), rows);
        }
        match toi::send_in_batch(cx, batch.statements[in_toi]).await {
            Answer::Done => (sent, in_toi) = (sent + 1, in_toi + 1),
            Answer::Failed(_) | Answer::Cancelled => break,
            unsure => return Err(unsure),
        }
    }
    Ok((sent, None))
}

/// Reads from the definitions and the progress marks how many passes of a batch have run, after a kill or a lost answer.
pub(crate) async fn count_applied(cx: &mut Context<'_>, length: usize) -> Answer {
    let (first_pass, batch) = (cx.pass.number, Batch::of(cx.plan, cx.pass.number, length));
    let definitions = match common_definitions(cx, &batch.statements).await {
        Ok(definitions) => definitions,
        Err(answer) => return answer,
    };
    let Some(in_toi) = batch.statements_run(|table| definitions.fingerprint_of(table)) else {
        let [first, last] = [batch.statements.first(), batch.statements.last()].map(|it| it.map_or(0, |it| it.index));
        let text = format!(
            "It is unknown which of statements {first} to {last} have run: their tables are not defined as any of them leaves \
             them. Somebody else may have changed one. Close this run with `schema abort --forget`, and apply what is missing."
        );
        return Answer::Failed(Fault::new(FaultKind::Unknown, text));
    };
    let last_run = batch.statements[..in_toi].last().map_or(0, |statement| statement.index);
    for done in 0..length {
        let statements = cx.plan.statements_of(first_pass + done);
        let Some(first) = statements.first().filter(|first| first.index > last_run) else { continue };
        let stage = if first.rows().is_some() { stage_of(cx, first.index).await } else { Ok(Stage::NotBegun) };
        match stage {
            Ok(Stage::Done) => {}
            Ok(Stage::NotBegun) => return Answer::PassesDone(done),
            Ok(Stage::HalfWay) => {
                // Up to format 10, the failure of a statement committed the earlier ones of its pass.
                let fault = with_progress(cx, &statements, Fault::new(FaultKind::Failed, "")).await;
                let Some(failed) = fault.next_statement else { return Answer::PassesDone(done) };
                let text = format!("Statement {failed} has failed. `schema resume` tries it again.");
                return Answer::RowsFailedAfter(done, Fault { text, ..fault });
            }
            Err(error) => return Answer::Unsure(error.to_string()),
        }
    }
    Answer::PassesDone(length)
}

/// The checks that the row changes of a batch share: all nodes define their tables alike and as planned, and run no DDL on them.
async fn are_changed_tables_sound(cx: &mut Context<'_>, batch: &Batch<'_>) -> bool {
    let sound = &cx.nodes.sender.sound_tables;
    let is_known = |table: &TableName| sound.get(table).is_some_and(|at| at.elapsed() < BATCH_CHECK_INTERVAL);
    let is_due = |it: &&PlannedStatement| it.idempotence.reaches_others || !it.effect.tables.iter().all(is_known);
    let due = Vec::from_iter(batch.rows.iter().copied().filter(is_due));
    let Ok(definitions) = common_definitions(cx, &due).await else { return false };
    let predicted = predicted_fingerprints(cx.plan, cx.pass.first_index(), &due);
    let is_sound = predicted.iter().all(|(it, (_, planned))| definitions.fingerprint_of(it).as_ref() == Some(planned));
    let tables = due.iter().filter(|_| is_sound).flat_map(|it| &it.effect.tables);
    cx.nodes.sender.sound_tables.extend(tables.map(|table| (table.clone(), Instant::now())));
    is_sound
}

/// Whether the tables that predate the batch still have the definitions on which it was planned.
async fn is_as_planned(nodes: &mut Nodes, batch: &Batch<'_>) -> Result<bool, ClusterError> {
    if batch.before.is_empty() {
        return Ok(true);
    }
    let scope = Scope::of_tables(batch.before.keys().map(|table| (*table).clone()).collect());
    let definitions = snapshot(nodes.writer_observer().await?, &scope).await?;
    Ok(batch.before.iter().all(|(table, planned)| definitions.fingerprint_of(table).as_deref() == Some(planned)))
}

/// Whether the statements after the first `sent` cannot stall writes: their tables are tiny, and no node has a blocking lock.
async fn is_harmless_now(nodes: &mut Nodes, plan: &Plan, batch: &Batch<'_>, sent: usize) -> bool {
    // These change only metadata, and the sender waits for their blockers.
    if batch.is_on_busy_tables {
        return true;
    }
    let (done, rest) = batch.statements.split_at(sent);
    let exists =
        |table: &&TableName| batch.before.contains_key(table) || done.iter().any(|it| it.effect.tables.contains(table));
    let Ok(objects) = locked_by(nodes, rest).await else { return false };
    let beyond_tiny = |table: &TableName| format!("(SELECT 1 FROM {} LIMIT {TINY_ROWS}, 1)", table.quoted());
    let sizes = objects.tables.iter().filter(exists).map(beyond_tiny).collect::<Vec<_>>().join(" UNION ALL ");
    let are_new = plan.statements.iter().all(|statement| statement.rehearsal.finds_tiny.is_none());
    let check = async |_, observer: &mut Session| {
        Ok(is_clear(observer, &objects, are_new).await?
            && (sizes.is_empty() || observer.query(&sizes).await?.is_empty()))
    };
    // The batch's own last statement counts as a lock while a node applies it, and for a moment after that.
    for _ in 0..3 {
        if sent > 0 {
            wait_for_appliers(nodes).await;
        }
        if nodes.on_all(&check).await.into_iter().all(|is_harmless| is_harmless.unwrap_or(false)) {
            nodes.sender.note_clear(objects.tables.iter().chain(&objects.connected).cloned());
            return true;
        }
        nodes.wait_for("the nodes to release the last statement's locks", POLL).sit_out().await;
    }
    false
}

/// The definitions of the statements' tables, if all nodes agree on them. `Unsure` while a node lags, runs DDL or is unreachable.
async fn common_definitions(cx: &mut Context<'_>, statements: &[&PlannedStatement]) -> Result<SchemaSnapshot, Answer> {
    if statements.is_empty() {
        return Ok(SchemaSnapshot::default());
    }
    let objects = affected_objects(statements);
    // A statement whose answer was lost may arrive while the nodes are read, so a difference counts only if it is seen twice.
    for _ in 0..2 {
        let lagging = wait_for_appliers(&mut cx.nodes).await;
        let mut looks = Vec::new();
        for (node, (look, lagging)) in look_at_nodes(cx, &objects).await.into_iter().zip(lagging).enumerate() {
            let mut look = look.map_err(|error| Answer::Unsure(error.to_string()))?;
            if let Some(why) = lagging.or(look.busy.take().map(|busy| busy.text)) {
                return Err(Answer::Unsure(format!("On node {}, {why}", cx.nodes.name(node))));
            }
            looks.push(look);
        }
        if looks.iter().all(|look| look.schema == looks[0].schema) {
            return Ok(looks.swap_remove(0).definitions);
        }
    }
    let text = "The nodes define the tables of the batch differently. `schema verify` shows how.";
    Err(Answer::Failed(Fault::new(FaultKind::Unknown, text)))
}
