//! The signs that writes can have passed the triggers of a watch. A copy goes by the same ones.
//!
//! A trigger is missing on a node, InnoDB has another table under the name, or rows have come by replication. The migration's own
//! DDL can give the table another id too. So the signs are compared before such a statement, and noted anew after it.

use serde::{Deserialize, Serialize};

use super::span::{live_watches, pass_bounds};
use crate::cluster::facts::table_ids;
use crate::cluster::{ClusterError, Session};
use crate::ddl::ast::Kind;
use crate::engine::apply::context::Context;
use crate::engine::apply::replay::records::Records;
use crate::engine::apply::step::guards::{guard_triggers, is_among};
use crate::plan::{Inflow, Plan, PlannedStatement, SourceCheck, Watch, WatchRecord};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Signs {
    /// The number of the last statement that had run.
    passed: usize,
    /// InnoDB's ids of the table on each node.
    ids: Vec<Vec<u64>>,
    inflow: Inflow,
    /// How writes can have passed the triggers until then, as the end of a sentence.
    bypass: Option<String>,
}

/// How writes can have passed a watch's triggers.
pub(super) struct Bypass {
    /// The end of a sentence.
    pub(super) how: String,
    /// A node still replicates from another server.
    pub(super) goes_on: bool,
}

/// Whether the check of a watch asks for the signs. The comparison of a fenced source needs none.
fn needs_signs(plan: &Plan, watch: &Watch) -> bool {
    matches!(watch.source_check(plan.dialect()), Some(SourceCheck::Recompute(_) | SourceCheck::Signs))
}

/// The schema changes of the watched table among the statements with `after < number <= last`.
fn own_changes<'p>(
    plan: &'p Plan,
    watch: &'p Watch,
    after: usize,
    last: usize,
) -> impl Iterator<Item = &'p PlannedStatement> {
    let span = plan.statements.iter().filter(move |it| it.index > after && it.index <= last && it.rows().is_none());
    span.filter(|it| it.effect.tables.iter().chain(&it.effect.names).any(|table| *table == watch.table))
}

/// Whether the migration has dropped the table, and the watch's triggers with it.
pub(super) fn has_dropped_table(cx: &Context<'_>, watch: &Watch) -> bool {
    let drops = |it: &PlannedStatement| it.effect.kind == Kind::DropTable;
    own_changes(cx.plan, watch, watch.from - 1, pass_bounds(cx.pass).0).any(drops)
}

/// Whether the migration has given the table another name than the one that the watch's triggers were planned with.
pub(super) fn has_renamed_table(cx: &Context<'_>, watch: &Watch) -> bool {
    let renames =
        |it: &PlannedStatement| it.effect.kind == Kind::RenameTable || it.clauses().any(|it| it == "rename_table");
    own_changes(cx.plan, watch, watch.from - 1, pass_bounds(cx.pass).0).any(renames)
}

/// Notes the signs when the triggers have been made, and before the backfill reads a row.
pub(super) async fn begin(cx: &mut Context<'_>, watch: &Watch) -> Result<(), ClusterError> {
    if !needs_signs(cx.plan, watch) {
        return Ok(());
    }
    let (now, _) = observe(cx, watch).await?;
    store(cx, watch, &now).await
}

/// Keeps the signs of all watches current around the migration's own DDL. Called before and after the wait for a pass.
pub(crate) async fn follow_own_ddl(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let (passed, last) = pass_bounds(cx.pass);
    let before = cx.pass.number.checked_sub(1).and_then(|pass| cx.plan.passes[pass].statements.first());
    let after = before.map_or(passed, |first| first - 1);
    for (until, watch) in live_watches(cx.pass).filter(|(_, watch)| watch.from <= passed) {
        // The check looks at the signs itself before the statement that ends the watch.
        if own_changes(cx.plan, watch, after, if until > last { last } else { passed }).next().is_some() {
            bypass(cx, watch).await?;
        }
    }
    Ok(())
}

/// How writes can have passed the triggers since the watch began. Once that is found, it stays on record.
pub(super) async fn bypass(cx: &mut Context<'_>, watch: &Watch) -> Result<Option<Bypass>, ClusterError> {
    if !needs_signs(cx.plan, watch) || has_dropped_table(cx, watch) {
        return Ok(None);
    }
    let stored = Records::of(&cx.run, watch).stored(cx.nodes.writer_observer().await?, WatchRecord::Signs).await?;
    let (mut now, goes_on) = observe(cx, watch).await?;
    let then: Option<Signs> = stored.last().and_then(|json| serde_json::from_slice(json).ok());
    if let Some(then) = &then {
        let is_own_id = own_changes(cx.plan, watch, then.passed, now.passed).next().is_some();
        // After a full state transfer a node has the ids of its donor.
        let is_replaced = !is_own_id && now.ids.iter().any(|ids| !then.ids.contains(ids));
        let replaced = is_replaced
            .then(|| "the table, or a partition, has been replaced, truncated or rebuilt by somebody else".to_owned());
        let replicated = now
            .inflow
            .has_moved_since(&then.inflow)
            .then(|| "rows have come by replication or from a binary log, and those fire no trigger".to_owned());
        now.bypass = then.bypass.clone().or(now.bypass).or(replaced).or(replicated);
    }
    if then.as_ref() != Some(&now) {
        store(cx, watch, &now).await?;
    }
    Ok(now.bypass.map(|how| Bypass { how, goes_on }))
}

/// The signs as they are now, and whether a node replicates from another server. That alone brings no row.
async fn observe(cx: &mut Context<'_>, watch: &Watch) -> Result<(Signs, bool), ClusterError> {
    let of_node = async |_, observer: &mut Session| {
        let there = guard_triggers(observer).await?;
        let lacks_trigger = watch.triggers.iter().any(|trigger| !is_among(&there, trigger));
        let missing = lacks_trigger.then(|| format!("node {} has lost one of the run's triggers", observer.node()));
        Ok((table_ids(observer, &watch.table).await?, missing))
    };
    cx.nodes.catch_up().await?;
    let nodes: Vec<_> = cx.nodes.on_all(of_node).await.into_iter().collect::<Result<_, _>>()?;
    let (ids, missing): (Vec<_>, Vec<_>) = nodes.into_iter().unzip();
    let mut inflow = cx.nodes.trigger_bypass_signs().await?;
    let follows = inflow.follower.take().is_some();
    Ok((Signs { passed: pass_bounds(cx.pass).0, ids, inflow, bypass: missing.into_iter().flatten().next() }, follows))
}

async fn store(cx: &mut Context<'_>, watch: &Watch, signs: &Signs) -> Result<(), ClusterError> {
    let mut session = cx.nodes.writer_session().await?;
    let json = serde_json::to_vec(signs).unwrap_or_default();
    Records::of(&cx.run, watch).store(&mut session, WatchRecord::Signs, &json).await?;
    session.close().await;
    Ok(())
}
