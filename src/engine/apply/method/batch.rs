//! Sends a batch of TOI statements on new, tiny or busy tables ([`Batch`]), at one round trip each.
//!
//! A batch ends at the first thing that is out of the ordinary. The rest of its statements then go one by one, with every check and
//! their own journal entries, so that waiting, failing and rolling back need no rules of their own here.

use std::time::Duration;

use tokio::time::Instant;

use super::toi;
use crate::cluster::{ClusterError, Session, snapshot};
use crate::engine::apply::context::{Context, POLL};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::blockers::{is_clear, locked_by};
use crate::engine::apply::step::look::{look_at_nodes, wait_for_appliers};
use crate::engine::apply::step::preflight::late_checks;
use crate::engine::runtime::fingerprint::affected_objects;
use crate::engine::runtime::signals::Stop;
use crate::plan::facts::TableName;
use crate::plan::{Batch, Plan, TINY_ROWS};
use crate::run::{Answer, Fault, FaultKind};
use crate::verify::{SchemaSnapshot, Scope};

/// The interval for checking, between TOI statements, that their tables are still tiny and unlocked.
const CHECK_INTERVAL: Duration = Duration::from_millis(900);

/// Sends the next `length` passes, one TOI statement each. Answers how many all nodes have applied; the rest then run singly.
pub(crate) async fn send(cx: &mut Context<'_>, length: usize, stop: &Stop) -> Answer {
    let (first_pass, batch) = (cx.pass.number, Batch::of(cx.plan, cx.pass.number, length));
    if cx.pacer.has_schedule()
        || cx.request.client.is_some()
        || !is_as_planned(&mut cx.nodes, &batch).await.unwrap_or(false)
    {
        return Answer::PassesDone(0);
    }
    let sent = match cx.in_series(async |cx| Ok::<_, ClusterError>(send_statements(cx, &batch, stop).await)).await {
        Ok(Ok(sent)) => sent,
        Ok(Err(unsure)) => return unsure,
        Err(error) => return Answer::Unsure(error.to_string()),
    };
    // Compare the nodes only on the statements that succeeded. A failed one is tried again as an ordinary pass.
    let batch = Batch::of(cx.plan, first_pass, sent);
    if sent == 0 {
        return Answer::PassesDone(0);
    }
    common_definitions(cx, &batch).await.err().unwrap_or(Answer::PassesDone(sent))
}

/// Returns how many statements have succeeded, or the answer of one whose outcome is unknown.
async fn send_statements(cx: &mut Context<'_>, batch: &Batch<'_>, stop: &Stop) -> Result<usize, Answer> {
    let (first_pass, mut sent, mut checked) = (cx.pass.number, 0, None::<Instant>);
    while sent < batch.statements.len() && !stop.is_asked() {
        cx.pass.number = first_pass + sent;
        // The rows were checked for the first statement before the batch began.
        if sent > 0 && Box::pin(late_checks(&cx.nodes, cx.pass)).await.is_err() {
            break;
        }
        if checked.is_none_or(|at| at.elapsed() > CHECK_INTERVAL) {
            if !is_harmless_now(&mut cx.nodes, cx.plan, batch, sent).await {
                break;
            }
            checked = Some(Instant::now());
        }
        match toi::send_in_batch(cx, batch.statements[sent]).await {
            Answer::Done => sent += 1,
            Answer::Failed(_) | Answer::Cancelled => break,
            unsure => return Err(unsure),
        }
    }
    Ok(sent)
}

/// Reads from the definitions how many statements of a batch have run, after a kill or a lost answer.
pub(crate) async fn count_applied(cx: &mut Context<'_>, length: usize) -> Answer {
    let batch = Batch::of(cx.plan, cx.pass.number, length);
    let definitions = match common_definitions(cx, &batch).await {
        Ok(definitions) => definitions,
        Err(answer) => return answer,
    };
    batch.statements_run(|table| definitions.fingerprint_of(table)).map(Answer::PassesDone).unwrap_or_else(|| {
        let [first, last] = [batch.statements.first(), batch.statements.last()].map(|it| it.map_or(0, |it| it.index));
        let text = format!(
            "It is unknown which of statements {first} to {last} have run: their tables are not defined as any of them leaves \
             them. Somebody else may have changed one. Close this run with `schema abort --forget`, and apply what is missing."
        );
        Answer::Failed(Fault::new(FaultKind::Unknown, text))
    })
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

/// The definitions of the batch's tables, if all nodes agree on them. `Unsure` while a node lags, runs DDL or is unreachable.
async fn common_definitions(cx: &mut Context<'_>, batch: &Batch<'_>) -> Result<SchemaSnapshot, Answer> {
    let objects = affected_objects(&batch.statements);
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
