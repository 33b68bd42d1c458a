//! The actions of a copy, each with what must hold around it. `run/method/copy.rs` orders them, and `../shadow_table/` does the work.

use crate::cluster::ClusterError;
use crate::engine::apply::context::copy_state::CopyIndexes;
use crate::engine::apply::context::migration_session::TEXT_NOT_JOURNALED;
use crate::engine::apply::context::{Context, answer_for_error, failed};
use crate::engine::apply::shadow_table::ShadowTableDriver;
use crate::engine::apply::step::old_snapshots;
use crate::engine::apply::step::value_proof::refuse_follower;
use crate::engine::apply::verify;
use crate::run::{Answer, Fault};

/// Fills the copy, and verifies that it is complete.
pub(crate) async fn fill(cx: &mut Context<'_>) -> Answer {
    if let Some(statement) = cx.pass.retired_statement() {
        let (index, method) = (statement.index, statement.method().name());
        let text = format!(
            "Statement {index} was planned for the method {method}, which is gone. `schema resume` plans it again."
        );
        return Answer::Failed(Fault { left_nothing: true, ..Fault::of_copy(text) });
    }
    cx.copy.old_snapshots = None;
    cx.copy.last_chunk_at.clear();
    cx.copy.indexes = CopyIndexes::default();
    cx.copy.inflow = match cx.nodes.trigger_bypass_signs().await {
        Ok(inflow) => inflow,
        Err(error) => return answer_for_error(error),
    };
    let mut filled = match ShadowTableDriver::of(cx.pass) {
        Some(driver) => driver.fill(cx).await,
        None => not_journaled(),
    };
    if let Answer::Failed(fault) = &mut filled {
        fault.left_nothing = fault.left_nothing || Box::pin(describe_leftovers(cx)).await == Ok(None);
    }
    filled
}

/// Checks rolled indexes, renews a proof that has lapsed, and waits for readers that would see a part of the copy only.
pub(crate) async fn before_swap(cx: &mut Context<'_>) -> Result<(), Answer> {
    let driver = ShadowTableDriver::of(cx.pass).ok_or_else(not_journaled)?;
    let done = |answer: Answer| if answer == Answer::Done { Ok(()) } else { Err(answer) };
    // An old table that is swapped back was always whole.
    if driver.is_swap_back() {
        return done(driver.renew_proof(cx).await);
    }
    Box::pin(verify::indexes::before_swap(cx)).await.map_err(Answer::Failed)?;
    let inflow = cx.nodes.trigger_bypass_signs().await.map_err(answer_for_error)?;
    refuse_follower(&inflow).map_err(Answer::Failed)?;
    done(driver.renew_proof(cx).await)?;
    cx.copy.inflow = inflow;
    Box::pin(old_snapshots::before_swap(cx)).await.map_err(Answer::Failed)
}

/// Swaps the copy in on all nodes at once. Succeeds if the swap has already happened.
pub(crate) async fn swap(cx: &mut Context<'_>) -> Answer {
    match ShadowTableDriver::of(cx.pass) {
        Some(driver) => driver.swap(cx).await,
        None => not_journaled(),
    }
}

/// Drops the triggers and tables that are left over from the copy.
pub(crate) async fn tidy(cx: &mut Context<'_>) -> Answer {
    match ShadowTableDriver::of(cx.pass) {
        Some(driver) => driver.clean_up_or_undo(cx).await,
        // The takeover has removed such a copy, and `fill` begins none.
        None if cx.pass.retired_statement().is_some() => Answer::Done,
        None => not_journaled(),
    }
}

/// Whether the copy was swapped in on a node, and the old table is not yet dropped.
pub(crate) async fn is_swapped(cx: &mut Context<'_>, node: usize) -> Result<bool, ClusterError> {
    match ShadowTableDriver::of(cx.pass) {
        Some(driver) => driver.is_swapped(cx, node).await,
        None => Ok(false),
    }
}

/// Describes the leftovers of the copy for a message; `None` if there are none.
pub(crate) async fn describe_leftovers(cx: &mut Context<'_>) -> Result<Option<String>, ClusterError> {
    match ShadowTableDriver::of(cx.pass) {
        Some(driver) => driver.describe_leftover(cx).await,
        None => Ok(cx.pass.retired_statement().map(|_| "a copy may be left, which `schema abort` removes".to_owned())),
    }
}

fn not_journaled() -> Answer {
    Answer::Failed(failed(TEXT_NOT_JOURNALED))
}
