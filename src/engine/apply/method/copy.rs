//! Dispatches to the methods that fill a copy online and swap it in: shadow column, shadow table and pt-osc. `run/method/copy.rs`
//! orders the steps.

use super::pt_osc::PtOsc;
use super::shadow_column::ShadowColumnDriver;
use crate::cluster::ClusterError;
use crate::engine::apply::context::copy_state::CopyIndexes;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::migration_session::TEXT_NOT_JOURNALED;
use crate::engine::apply::context::{Context, answer_for_error, failed};
use crate::engine::apply::shadow_table::ShadowTableDriver;
use crate::engine::apply::step::old_snapshots;
use crate::engine::apply::step::value_proof::refuse_follower;
use crate::engine::apply::verify;
use crate::engine::runtime::active_run::ActiveRun;
use crate::run::{Answer, Fault};

/// The driver for the pass's copy. There is none if the journal does not hold the statement.
enum Driver<'a> {
    Column(ShadowColumnDriver<'a>),
    Table(ShadowTableDriver<'a>),
    Tool(PtOsc<'a>),
}

fn driver<'a>(pass: CurrentPass<'a>, run: &ActiveRun<'_>) -> Option<Driver<'a>> {
    let own =
        ShadowColumnDriver::of(pass).map(Driver::Column).or_else(|| ShadowTableDriver::of(pass).map(Driver::Table));
    own.or_else(|| PtOsc::of(pass, run).map(Driver::Tool))
}

/// Fills the shadow column or table copy, and verifies that it is complete.
pub(crate) async fn fill(cx: &mut Context<'_>) -> Answer {
    cx.copy.old_snapshots = None;
    cx.copy.last_chunk_at.clear();
    cx.copy.indexes = CopyIndexes::default();
    cx.copy.inflow = match cx.nodes.trigger_bypass_signs().await {
        Ok(inflow) => inflow,
        Err(error) => return answer_for_error(error),
    };
    let mut filled = match driver(cx.pass, &cx.run) {
        Some(Driver::Column(column)) => column.fill(cx).await,
        Some(Driver::Table(table)) => table.fill(cx).await,
        Some(Driver::Tool(tool)) => tool.fill(cx).await,
        None => Answer::Failed(failed(TEXT_NOT_JOURNALED)),
    };
    if let Answer::Failed(fault) = &mut filled {
        fault.left_nothing = fault.left_nothing || Box::pin(describe_leftovers(cx)).await == Ok(None);
    }
    filled
}

/// Checks rolled indexes, renews a proof that has lapsed, and waits for readers that would see a part of the copy only.
pub(crate) async fn before_swap(cx: &mut Context<'_>) -> Result<(), Answer> {
    let driver = driver(cx.pass, &cx.run);
    // An old table that is swapped back was always whole.
    if let Some(Driver::Table(table)) = &driver
        && table.is_swap_back()
    {
        let renewed = table.renew_proof(cx).await;
        return if renewed == Answer::Done { Ok(()) } else { Err(renewed) };
    }
    Box::pin(verify::indexes::before_swap(cx)).await.map_err(Answer::Failed)?;
    let inflow = cx.nodes.trigger_bypass_signs().await.map_err(answer_for_error)?;
    refuse_follower(&inflow).map_err(Answer::Failed)?;
    let renewed = match driver {
        Some(Driver::Table(table)) => table.renew_proof(cx).await,
        _ if !inflow.has_moved_since(&cx.copy.inflow) => Answer::Done,
        Some(Driver::Column(_)) => Box::pin(fill(cx)).await,
        _ => Answer::Failed(Fault::of_copy("Rows may have come by replication, which pt-osc's triggers do not see.")),
    };
    if renewed != Answer::Done {
        return Err(renewed);
    }
    cx.copy.inflow = inflow;
    Box::pin(old_snapshots::before_swap(cx)).await.map_err(Answer::Failed)
}

/// Swaps the copy in on all nodes at once. Succeeds if the swap has already happened.
pub(crate) async fn swap(cx: &mut Context<'_>) -> Answer {
    let driver = driver(cx.pass, &cx.run);
    // A shadow table has more to prepare, and looks just before its RENAME.
    if !matches!(driver, Some(Driver::Table(_))) {
        match cx.nodes.view().await.and(cx.nodes.trigger_bypass_signs().await) {
            Ok(inflow) if !inflow.has_moved_since(&cx.copy.inflow) => {}
            Ok(_) => return Answer::Unsure("Rows may have come by replication.".to_owned()),
            Err(error) => return answer_for_error(error),
        }
    }
    match driver {
        Some(Driver::Column(column)) => column.swap(cx).await,
        Some(Driver::Table(table)) => table.swap(cx).await,
        Some(Driver::Tool(tool)) => tool.swap(cx).await,
        None => Answer::Failed(failed(TEXT_NOT_JOURNALED)),
    }
}

/// Drops the triggers, tables or hidden column left over from the copy.
pub(crate) async fn tidy(cx: &mut Context<'_>) -> Answer {
    match driver(cx.pass, &cx.run) {
        Some(Driver::Column(column)) => column.tidy(cx).await,
        Some(Driver::Table(table)) => table.clean_up_or_undo(cx).await,
        Some(Driver::Tool(tool)) => tool.tidy(cx).await,
        None => Answer::Failed(failed(TEXT_NOT_JOURNALED)),
    }
}

/// Whether the copy was swapped in on a node, and the old column or table is not yet dropped.
pub(crate) async fn is_swapped(cx: &mut Context<'_>, node: usize) -> Result<bool, ClusterError> {
    match driver(cx.pass, &cx.run) {
        Some(Driver::Column(column)) => column.is_swapped(&mut cx.nodes, node).await,
        Some(Driver::Table(table)) => table.is_swapped(cx, node).await,
        Some(Driver::Tool(tool)) => tool.is_swapped(&mut cx.nodes, node).await,
        None => Ok(false),
    }
}

/// Describes the leftovers of the copy for a message; `None` if there are none.
pub(crate) async fn describe_leftovers(cx: &mut Context<'_>) -> Result<Option<String>, ClusterError> {
    match driver(cx.pass, &cx.run) {
        Some(Driver::Column(column)) => column.describe_leftovers(&mut cx.nodes).await,
        Some(Driver::Table(table)) => table.describe_leftover(cx).await,
        Some(Driver::Tool(tool)) => tool.describe_leftovers(&mut cx.nodes).await,
        None => Ok(None),
    }
}
