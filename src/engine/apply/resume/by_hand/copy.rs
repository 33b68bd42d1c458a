//! Ends a copy by hand. No swap is ever listed: only a run can prove that the copy has all rows.

use std::collections::BTreeSet;

use super::paper::Paper;
use super::unlisted;
use crate::engine::apply::door::discard::discarded;
use crate::engine::apply::method::shadow_column::{Stage, stages};
use crate::engine::apply::method::shadow_table::journal::HANDOVER;
use crate::engine::runtime::fingerprint::{fingerprint, objects};
use crate::engine::runtime::pt_osc::leftovers::{Names, traces};
use crate::engine::runtime::shadow_table::old_tables::exists;
use crate::engine::runtime::shadow_table::sequence::{Halt, Sequence, Site, enter};
use crate::ordering::SMALL_FILE_BYTES;
use crate::plan::{PlannedStatement, ShadowColumn};
use crate::run::{Direction, State};
use crate::sql::quote_text;

/// Writes the statements down, and says which schema they leave.
pub(super) async fn end(
    paper: &mut Paper<'_>,
    run: &str,
    pass: &[&PlannedStatement],
    state: &State,
) -> Result<Direction, Halt> {
    paper.has_large_tables = pass.iter().any(|it| it.estimate.bytes > Some(SMALL_FILE_BYTES));
    paper.why = "Finish the drop of a table.";
    for table in discarded(paper.nodes).await? {
        if paper.is_child(&table) {
            paper.drop_table(&table.database, &table.table).await?;
        } else {
            paper.drop_on_each_node(&table).await?;
        }
    }
    let is_swapped = match (pass[0].shadow_column(), pass[0].copy()) {
        (Some(change), _) => shadow_column(paper, change).await?,
        (_, Some(copy)) => pt_osc(paper, &Names::of(run, copy)).await?,
        _ => shadow_tables(paper, run, pass[0]).await?,
    };
    let is_swapped = match is_swapped {
        Some(seen) => seen,
        None if state.all_hold(pass.len()) => true,
        None => {
            state.method.sent() && state.chain[0] != Some(fingerprint(paper.writer().await?, &objects(pass)).await?)
        }
    };
    Ok(if is_swapped { Direction::Forward } else { Direction::Back })
}

/// This and the next two say whether the swap has happened. `None`: nothing is left that would show it.
async fn shadow_tables(paper: &mut Paper<'_>, run: &str, first: &PlannedStatement) -> Result<Option<bool>, Halt> {
    let sequence = Sequence { tables: first.shadow_tables(), migration_setup: first.source.setup(), definer: None };
    let Some(table) = sequence.tables.first() else { return Ok(None) };
    let (journal, key) = (paper.journal(), format!("{}, {}", quote_text(run), first.index));
    let handover = HANDOVER.read_row(paper.writer().await?, &journal, &key).await?;
    let has_old = paper.nodes_having(&table.old()).await? > 0;
    for node in 0..paper.node_count() {
        let session = paper.node(node).await?;
        let is_whole = exists(session, &table.table).await? && exists(session, &table.old()).await? == has_old;
        if !is_whole || has_old && handover.is_none() {
            return Err(unlisted(format!("Node {} does not have {} as the run left it.", session.node(), table.table)));
        }
    }
    let own_row = format!("WHERE (run, unit) = ({key})");
    if let Some(handover) = &handover {
        if handover.swapped || has_old {
            paper.why = "Give triggers and foreign keys their names back, and remove the old table.";
            let swapped = "JSON_SET(CONVERT(body USING utf8mb4), '$.swapped', TRUE)";
            paper.in_journal(&format!("UPDATE {journal}.handover SET body = {swapped} {own_row}"));
            return sequence.finish(paper, handover).await.map(|()| Some(true));
        }
        paper.why = "Return foreign keys and triggers to the table.";
        sequence.take_back(paper, handover).await?;
        paper.in_journal(&format!("DELETE FROM {journal}.handover {own_row}"));
    }
    let has_shadow = paper.nodes_having(&table.shadow()).await? > 0;
    paper.why = "Remove the shadow table and its mirror.";
    sequence.discard(paper).await.map(|()| has_shadow.then_some(false))
}

async fn shadow_column(paper: &mut Paper<'_>, change: &ShadowColumn) -> Result<Option<bool>, Halt> {
    let mut stages = stages(paper.nodes, change).await?;
    stages.dedup();
    let [stage] = stages[..] else {
        return Err(unlisted(format!("The nodes differ in the columns of {}.", change.table)));
    };
    paper.why = "Remove the triggers, and then the hidden column that they write to.";
    paper.drop_triggers(change.triggers.iter()).await?;
    if stage == Stage::Alone {
        return Ok(None);
    }
    paper.everywhere(&enter(&change.table), &change.drop).await.map(|()| Some(stage == Stage::Swapped))
}

async fn pt_osc(paper: &mut Paper<'_>, names: &Names) -> Result<Option<bool>, Halt> {
    paper.why = "Remove the triggers of pt-osc, and then the table that is not in use.";
    let mut all = Vec::new();
    for node in 0..paper.node_count() {
        all.push(traces(paper.node(node).await?, names).await?);
    }
    let (has_new, has_old) = (all.iter().any(|it| it.new), all.iter().any(|it| it.old));
    if has_new && has_old || all.iter().any(|it| !it.sessions.is_empty()) {
        return Err(unlisted("pt-osc is still at work, or the nodes differ in its tables.".to_owned()));
    }
    for trigger in BTreeSet::from_iter(all.iter().flat_map(|it| &it.triggers)) {
        // Replicas have these triggers too.
        let gtid = paper.next_gtid().await?;
        for node in 0..all.len() {
            paper.drop_trigger(node, &names.database, trigger, gtid).await?;
        }
    }
    paper.drop_table(&names.database, if has_old { &names.old } else { &names.new }).await?;
    Ok((has_new || has_old).then_some(has_old))
}
