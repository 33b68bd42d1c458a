//! A run that a signal stops between fenced chunks takes its fences' triggers away.
//!
//! Without the run, nothing keeps a streaming client out of them, and one failed statement of such a client would leave the nodes
//! with different rows (`nodes/streaming_gate.rs`). The time of the table's last write then shows `resume` whether clients have
//! written. InnoDB forgets that time at a restart, and `resume` asks then.

use std::time::Duration;

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::replay::records::Records;
use crate::engine::apply::step::guards;
use crate::engine::runtime::wait::stand_by;
use crate::plan::{Watch, WatchRecord};

/// The server notes the time of a write in whole seconds.
const TICK: Duration = Duration::from_millis(1100);

/// Removes the triggers of fences that are up. Those stay whose table has no known time of its last write.
pub(super) async fn withdraw(cx: &mut Context<'_>, fences: Vec<Watch>) -> Result<(), ClusterError> {
    let (mut session, mut timed) = (cx.nodes.writer_session().await?, Vec::new());
    for fence in fences {
        let Some(written) = last_write(cx, &fence).await? else { continue };
        Records::of(&cx.run, &fence).store(&mut session, WatchRecord::LastWrite, written.as_bytes()).await?;
        timed.push(fence);
    }
    session.close().await;
    stand_by(TICK).await;
    guards::remove(cx, 0..cx.nodes.len(), timed.iter().flat_map(|fence| &fence.triggers)).await?;
    for fence in timed {
        cx.watcher.made.remove(&fence.name);
        cx.watcher.withdrawn.insert(fence.name.clone());
        cx.nodes.reloads.add(fence.table.clone(), 0..cx.nodes.all.len());
    }
    Ok(())
}

/// Whether a fence was withdrawn, and nobody has written its table since.
pub(super) async fn is_unwritten(cx: &mut Context<'_>, fence: &Watch) -> Result<bool, ClusterError> {
    let then = Records::of(&cx.run, fence).stored(cx.nodes.writer_observer().await?, WatchRecord::LastWrite).await?;
    let now = last_write(cx, fence).await?;
    Ok(now.is_some_and(|now| then.last().is_some_and(|then| then == now.as_bytes())))
}

/// The time of the last write to a fence's table, with the node that tells it and the time at which the table was made.
async fn last_write(cx: &mut Context<'_>, Watch { table, .. }: &Watch) -> Result<Option<String>, ClusterError> {
    const LAST_WRITE: &str = "SELECT CONCAT(UNIX_TIMESTAMP(update_time), ' ', UNIX_TIMESTAMP(create_time)) FROM \
                              information_schema.tables WHERE table_schema = ? AND table_name = ?";
    let observer = cx.nodes.writer_observer().await?;
    observer.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    let time: Option<Option<String>> =
        observer.query_with(LAST_WRITE, (&table.database, &table.table)).await?.scalar()?;
    Ok(time.flatten().map(|time| format!("{} {time}", observer.node())))
}
