//! The methods that fill a copy while clients work, and swap it in. `run/method/copy.rs` decides on the order for all of them.

use super::pt_osc::PtOsc;
use super::shadow_column::ShadowColumnDriver;
use crate::cluster::ClusterError;
use crate::engine::apply::context::{Context, failed};
use crate::engine::apply::session::connection::NOT_KEPT;
use crate::run::Answer;

/// The driver that the pass needs. There is none where the journal does not hold the statement.
enum Driver<'a> {
    Column(ShadowColumnDriver<'a>),
    Table(PtOsc<'a>),
}

fn driver<'a>(cx: &Context<'a>) -> Option<Driver<'a>> {
    ShadowColumnDriver::of(cx).map(Driver::Column).or_else(|| PtOsc::of(cx).map(Driver::Table))
}

/// Fills the copy, and sees that it is whole.
pub(crate) async fn fill(cx: &mut Context<'_>) -> Answer {
    match driver(cx) {
        Some(Driver::Column(column)) => column.fill(cx).await,
        Some(Driver::Table(table)) => table.fill(cx).await,
        None => Answer::Failed(failed(NOT_KEPT)),
    }
}

/// Swaps the copy in on all nodes at once. A swap that has happened already is done.
pub(crate) async fn swap(cx: &mut Context<'_>) -> Answer {
    match driver(cx) {
        Some(Driver::Column(column)) => column.swap(cx).await,
        Some(Driver::Table(table)) => table.swap(cx).await,
        None => Answer::Failed(failed(NOT_KEPT)),
    }
}

/// Removes what the copy has left.
pub(crate) async fn tidy(cx: &mut Context<'_>) -> Answer {
    match driver(cx) {
        Some(Driver::Column(column)) => column.tidy(cx).await,
        Some(Driver::Table(table)) => table.tidy(cx).await,
        None => Answer::Failed(failed(NOT_KEPT)),
    }
}

/// Whether the copy was swapped in on a node, and the old one is still there.
pub(crate) async fn is_swapped(cx: &mut Context<'_>, node: usize) -> Result<bool, ClusterError> {
    match driver(cx) {
        Some(Driver::Column(column)) => column.is_swapped(cx, node).await,
        Some(Driver::Table(table)) => table.is_swapped(cx, node).await,
        None => Ok(false),
    }
}

/// What is left of the copy, in words; `None` when nothing is.
pub(crate) async fn left(cx: &mut Context<'_>) -> Result<Option<String>, ClusterError> {
    match driver(cx) {
        Some(Driver::Column(column)) => column.left(cx).await,
        Some(Driver::Table(table)) => table.left(cx).await,
        None => Ok(None),
    }
}
