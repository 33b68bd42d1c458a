//! Finds out, just before a row change is sent, whether its chunks could give another result than the whole statement.

use std::collections::BTreeMap;

use crate::cluster::{ClusterError, Session};
use crate::dml::{Chunks, Verb, assigned_by_trigger, change};
use crate::engine::apply::context::Context;
use crate::engine::apply::session::connection::MigrationSession;
use crate::engine::scratch::session::LIMIT;
use crate::plan::PlannedStatement;
use crate::sql::TableName;
use crate::usage::lower;

pub(super) struct Trigger {
    name: String,
    before_update: bool,
    body: String,
}

/// The user's triggers on a table, without this program's guard triggers.
pub(super) async fn triggers(cx: &mut Context<'_>, table: &TableName) -> Result<Vec<Trigger>, ClusterError> {
    const TRIGGERS: &str = "SELECT trigger_name, action_timing = 'BEFORE' AND event_manipulation LIKE '%UPDATE%', action_statement \
                            FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ?";
    let rows = cx.nodes.writer_observer().await?.query_with(TRIGGERS, (&table.database, &table.table)).await?;
    let all = rows.iter().map(|row| Ok(Trigger { name: row.get(0)?, before_update: row.get(1)?, body: row.get(2)? }));
    let mut all: Vec<Trigger> = all.collect::<Result<_, ClusterError>>()?;
    all.retain(|trigger| !trigger.name.starts_with(crate::plan::GUARD_PREFIX));
    Ok(all)
}

/// Why running the statement in chunks could give another result than running it whole, judged by the live triggers and EXPLAIN.
pub(super) async fn objection(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    statement: &PlannedStatement,
) -> Result<Option<String>, ClusterError> {
    let Some(parts) = statement.rows().and_then(|rows| rows.parts.as_ref()) else { return Ok(None) };
    if !open.reads_utf8() && !statement.execute.is_ascii() && parts.key.iter().any(|key| !key.name.is_ascii()) {
        return Ok(Some(
            "the character set that the migration has set would misread the primary key's name".to_owned(),
        ));
    }
    let (session, dialect) = (&mut open.session, cx.plan.dialect());
    let verb = change(&statement.execute, dialect).map(|change| change.verb);
    if verb == Some(Verb::Delete)
        && let Some(table) = emptied_source(cx, parts, &statement.effect.tables).await?
    {
        return Ok(Some(format!("its own cascades change {table}, which it reads")));
    }
    if matches!(verb, Some(Verb::Update | Verb::Delete)) && may_fail_safe_updates(session, &statement.execute).await? {
        return Ok(Some("sql_safe_updates would let every chunk pass, and may reject the whole statement".to_owned()));
    }
    if let Some(table) = statement.table().filter(|_| parts.reads_itself)
        && let Some(trigger) = triggers(cx, &table).await?.first()
    {
        return Ok(Some(format!("it reads its own table, which the trigger `{}` may change", trigger.name)));
    }
    if verb == Some(Verb::Update) {
        let moves = |trigger: &Trigger| {
            trigger.before_update && parts.key.iter().any(|key| assigned_by_trigger(&trigger.body, dialect, &key.name))
        };
        if let Some(trigger) = triggers(cx, &parts.table).await?.into_iter().find(moves) {
            return Ok(Some(format!("the trigger `{}` may change the primary key", trigger.name)));
        }
    }
    // Row order matters only if two rows share a key. That is rare, and SQL leaves open which stays, so a large change goes on.
    if parts.in_order && !statement.rows().is_some_and(|rows| rows.large) {
        let plan = session.one(&format!("EXPLAIN {}", statement.execute), LIMIT).await?;
        let Some(first) = plan.first() else { return Ok(None) };
        let (table, key): (Option<String>, Option<String>) = (first.get("table")?, first.get("key")?);
        let is_it =
            table.is_some_and(|table| table.eq_ignore_ascii_case(parts.shown.as_ref().unwrap_or(&parts.table.table)));
        if !is_it || key.is_some_and(|key| key != "PRIMARY") {
            return Ok(Some("the server reads its rows in another order than that of the primary key".to_owned()));
        }
    }
    Ok(None)
}

/// One of the tables `named` that a DELETE cascades into, other than by the foreign key by which it reads that
/// table. Later chunks would find other rows there.
///
/// The plan knows only the tables that the migration names, and a cascade may pass through others.
async fn emptied_source<'t>(
    cx: &mut Context<'_>,
    Chunks { table: target, own_children, .. }: &Chunks,
    named: &'t [TableName],
) -> Result<Option<&'t TableName>, ClusterError> {
    const CASCADES: &str = "SELECT unique_constraint_schema, referenced_table_name, constraint_schema, table_name \
                            FROM information_schema.referential_constraints WHERE delete_rule IN ('CASCADE', 'SET NULL')";
    let mut sources = named.iter().filter(|table| *table != target).peekable();
    if sources.peek().is_none() {
        return Ok(None);
    }
    let mut children: BTreeMap<TableName, Vec<TableName>> = BTreeMap::new();
    for row in cx.nodes.writer_observer().await?.query(CASCADES).await?.iter() {
        let name =
            |at: usize| Ok::<_, ClusterError>(lower(&TableName { database: row.get(at)?, table: row.get(at + 1)? }));
        children.entry(name(0)?).or_default().push(name(2)?);
    }
    let (mut reached, mut parents) = (Vec::new(), vec![lower(target)]);
    while let Some(parent) = parents.pop() {
        parents.extend(children.remove(&parent).unwrap_or_default());
        reached.push(parent);
    }
    let ways_to = |table: &TableName| reached.iter().filter(|it| **it == lower(table)).count();
    Ok(sources.find(|table| ways_to(table) > usize::from(own_children.contains(table))))
}

/// Whether `sql_safe_updates` is on, and the statement scans a table. A chunk's key range would satisfy the setting.
async fn may_fail_safe_updates(session: &mut Session, sql: &str) -> Result<bool, ClusterError> {
    if session.query("SELECT @@sql_safe_updates").await?.scalar::<bool>()? != Some(true) {
        return Ok(false);
    }
    let plan = session.one(&format!("EXPLAIN {sql}"), LIMIT).await?;
    let accesses: Vec<Option<String>> = plan.iter().map(|row| row.get("type")).collect::<Result<_, _>>()?;
    Ok(accesses.iter().flatten().any(|access| access == "ALL" || access == "index"))
}
