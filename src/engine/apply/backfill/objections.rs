//! Finds out, just before a row change is sent, whether its chunks could give another result than the whole statement.

use super::dialect_of;
use crate::cluster::facts::written::written_among;
use crate::cluster::{ClusterError, Session};
use crate::consent::{Question, Risk, advice};
use crate::dml::{Head, Verb, assigned_by_trigger};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::nodes::Nodes;
use crate::engine::planner::ChunkCandidate;
use crate::engine::scratch::session::TRIAL_STATEMENT_TIMEOUT;
use crate::plan::{Plan, PlannedStatement, RowWork, Trial, TriggerKind};
use crate::sql::TableName;

pub(super) struct Trigger {
    name: String,
    before_update: bool,
    body: String,
}

/// The user's triggers on a table, without this program's guard triggers.
pub(super) async fn triggers(nodes: &mut Nodes, table: &TableName) -> Result<Vec<Trigger>, ClusterError> {
    const TRIGGERS: &str = "SELECT trigger_name, action_timing = 'BEFORE' AND event_manipulation LIKE '%UPDATE%', action_statement \
                            FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ?";
    let rows = nodes.writer_observer().await?.query_with(TRIGGERS, (&table.database, &table.table)).await?;
    let all = rows.iter().map(|row| Ok(Trigger { name: row.get(0)?, before_update: row.get(1)?, body: row.get(2)? }));
    let mut all: Vec<Trigger> = all.collect::<Result<_, ClusterError>>()?;
    all.retain(|trigger| TriggerKind::serves_application(&trigger.name));
    Ok(all)
}

/// Why running the statement in chunks could give another result than running it whole, judged by the live tables and EXPLAIN.
pub(super) async fn why_not_chunkable(
    nodes: &mut Nodes,
    plan: &Plan,
    open: &mut MigrationSession,
    statement: &PlannedStatement,
) -> Result<Option<String>, ClusterError> {
    let Some(chunks) = statement.rows().and_then(|rows| rows.chunks.as_ref()) else { return Ok(None) };
    if !open.reads_utf8() && !statement.execute.is_ascii() && chunks.key.iter().any(|key| !key.name.is_ascii()) {
        return Ok(Some(
            "the character set that the migration has set would misread the primary key's name".to_owned(),
        ));
    }
    let (session, dialect) = (&mut open.session, dialect_of(plan, statement));
    let verb = Head::read(&statement.execute, dialect).map(|head| head.verb);
    let observer = nodes.writer_observer().await?;
    if let Some(candidate) =
        ChunkCandidate::of(observer, (&statement.execute, dialect), &statement.effect, chunks).await?
    {
        if let Some(why) = candidate.cascades_into_source(observer).await? {
            return Ok(Some(why));
        }
        if let Some(why) = candidate.unique_handover_objection(session, TRIAL_STATEMENT_TIMEOUT).await? {
            return Ok(Some(why));
        }
    }
    if matches!(verb, Some(Verb::Update | Verb::Delete)) && may_fail_safe_updates(session, &statement.execute).await? {
        return Ok(Some("sql_safe_updates would let every chunk pass, and may reject the whole statement".to_owned()));
    }
    if let Some(table) = statement.table().filter(|_| chunks.reads_itself)
        && let Some(trigger) = triggers(nodes, &table).await?.first()
    {
        return Ok(Some(format!("it reads its own table, which the trigger `{}` may change", trigger.name)));
    }
    if verb == Some(Verb::Update) {
        let moves = |trigger: &Trigger| {
            trigger.before_update && chunks.key.iter().any(|key| assigned_by_trigger(&trigger.body, dialect, &key.name))
        };
        if let Some(trigger) = triggers(nodes, &chunks.table).await?.into_iter().find(moves) {
            return Ok(Some(format!("the trigger `{}` may change the primary key", trigger.name)));
        }
    }
    // Row order matters only if two rows share a key. That is rare, and SQL leaves open which stays, so a large change goes on.
    if chunks.in_order && !statement.rows().is_some_and(|rows| rows.large) {
        let explained = session.one(&format!("EXPLAIN {}", statement.execute), TRIAL_STATEMENT_TIMEOUT).await?;
        let Some(first) = explained.first() else { return Ok(None) };
        let (table, key): (Option<String>, Option<String>) = (first.get("table")?, first.get("key")?);
        let is_it =
            table.is_some_and(|table| table.eq_ignore_ascii_case(chunks.shown.as_ref().unwrap_or(&chunks.table.table)));
        if !is_it || key.is_some_and(|key| key != "PRIMARY") {
            return Ok(Some("the server reads its rows in another order than that of the primary key".to_owned()));
        }
    }
    Ok(None)
}

/// Why chunks that the plan has not shown could fail half-way, unless the user has accepted that.
pub(super) fn why_no_trial(cx: &Context<'_>, statement: &PlannedStatement, rows: &RowWork) -> Option<String> {
    let Trial::Impossible(why) = &rows.trial else { return None };
    let question = cx.consent().require(Question::new(Risk::NoRollback, &statement.source.subject(), "")).err()?;
    let option = advice::option([&question]);
    Some(format!(
        "no trial can show that it will not fail half-way, because {why} (`{option}` takes chunks all the same)"
    ))
}

/// Why a statement that the plan has taken for small must not run in chunks: they would have raised a question.
pub(super) async fn why_not_unplanned(
    cx: &mut Context<'_>,
    statement: &PlannedStatement,
    rows: &RowWork,
) -> Result<Option<String>, ClusterError> {
    let (consent, subject) = (cx.consent(), statement.source.subject());
    if let Some(why) = why_no_trial(cx, statement, rows) {
        return Ok(Some(why));
    }
    if !rows.needs_fence {
        return Ok(None);
    }
    if rows.standby_fence.is_empty() {
        return Ok(Some("they would need a fence, and no triggers are possible".to_owned()));
    }
    let question = |table| Question::new(Risk::WritesRejected, &subject.on(table), "");
    let unaccepted = rows.standby_fence.iter().filter(|table| !consent.answers(&question(*table)));
    let unaccepted = unaccepted.map(|it| (it.clone(), 0.0)).collect();
    let written = written_among(cx.nodes.writer_observer().await?, &unaccepted).await?;
    Ok(written.first().map(|table| {
        format!(
            "they would need a fence on {table}, which clients write to (`{}` allows that, and `{}` does without it)",
            advice::option([&question(table)]),
            advice::option([&Question::new(Risk::RowByRow, &subject, "")])
        )
    }))
}

/// Whether `sql_safe_updates` is on, and the statement scans a table. A chunk's key range would satisfy the setting.
async fn may_fail_safe_updates(session: &mut Session, sql: &str) -> Result<bool, ClusterError> {
    if session.query("SELECT @@sql_safe_updates").await?.scalar::<bool>()? != Some(true) {
        return Ok(false);
    }
    let explained = session.one(&format!("EXPLAIN {sql}"), TRIAL_STATEMENT_TIMEOUT).await?;
    let accesses: Vec<Option<String>> = explained.iter().map(|row| row.get("type")).collect::<Result<_, _>>()?;
    Ok(accesses.iter().flatten().any(|access| access == "ALL" || access == "index"))
}
