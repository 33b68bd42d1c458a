//! The original tables that are kept after a shadow table has replaced them: listed for `status` and `revert`, dropped by `purge`.

use serde_json::{Value, json};

use crate::cluster::Connector;
use crate::cluster::journal::NewRun;
use crate::config::Settings;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::barrier::LocalChanges;
use crate::engine::apply::sender::Sender;
use crate::engine::apply::shadow_table::keep_old::drop_old_tables;
use crate::engine::planner::{self, absent};
use crate::engine::runtime::away::kept_out::KeptOut;
use crate::engine::runtime::journal_writer::JournalWriter;
pub(crate) use crate::engine::shadow_table::old_tables::revertible_swaps;
use crate::engine::shadow_table::old_tables::{failing_writes, why_not_revertible};
use crate::failure::{ExitCode, Failure};
use crate::plan::RevertibleSwap;
use crate::run::{Outcome, RunKind, RunState};

/// The table swaps whose originals are kept, filtered by `is_wanted`. Each comes with the reason if it cannot be swapped back.
pub(crate) async fn kept_swaps_with_obstacles(
    connector: &Connector,
    settings: &Settings,
    is_wanted: impl Fn(&RevertibleSwap) -> bool,
) -> Vec<(RevertibleSwap, Option<String>)> {
    let mut judged = Vec::new();
    // A journal that cannot be read is reported by the caller, which reads it too.
    for swap in revertible_swaps(connector, settings).await.unwrap_or_default().into_iter().filter(is_wanted) {
        let obstacle = why_not_revertible(connector, &swap).await;
        let fault = failing_writes(connector, &swap).await;
        let unseen = obstacle.as_ref().err().map(ToString::to_string);
        judged.push((RevertibleSwap { fault, unseen, ..swap }, obstacle.ok().flatten()));
    }
    judged
}

/// Drops the old tables of these swaps under the lease. What a killed process leaves is dropped by the next one.
pub(crate) async fn purge(
    swaps: &[RevertibleSwap],
    connector: &Connector,
    settings: &Settings,
    note: impl Fn(&str),
) -> Result<(), Failure> {
    let away = absent::known_absent_nodes(connector, settings).await;
    if !away.is_empty()
        && let Some(refusal) = planner::failure(&[absent::needs_consent(&away)])
    {
        return Err(refusal);
    }
    let names: Vec<String> = swaps.iter().map(RevertibleSwap::names).collect();
    let new = NewRun { kind: RunKind::Purge, title: format!("old tables of {}", names.join(", ")), plan: Value::Null };
    let mut writer = JournalWriter::begin(connector, settings, new).await?;
    let gone = Vec::from_iter(connector.away().iter().map(|node| node.name.clone()));
    KeptOut::new(connector, settings).take_out(&gone).await.iter().for_each(|text| note(text));
    let all: Vec<String> = connector.nodes().iter().map(|node| node.name.clone()).collect();
    // The journal's node accepts writes, also where the others have `read_only`.
    let writable = writer.thread().await.map(|(node, _)| node);
    let mut nodes = Nodes::new(connector.clone(), settings, &all, writable.as_deref())?;
    nodes.heartbeat = Some(writer.heartbeat());
    // An earlier attempt may have dropped the triggers.
    nodes.changes = LocalChanges::Earlier;
    let mut dropped = Ok(());
    for swap in swaps {
        dropped = dropped.and(drop_old_tables(&mut Sender::Alone(&mut nodes), None, writer.database(), swap).await);
    }
    nodes.close_observers().await;
    let (state, summary) = match &dropped {
        Ok(()) => (RunState::Done, json!({ "outcome": Outcome::Done })),
        Err(error) => (RunState::Failed, json!({ "text": error.to_string() })),
    };
    // The lease times out by itself if this fails.
    let _ = writer.finish(state, &summary).await;
    let stopped = |error| Failure::new(ExitCode::Resumable, format!("Not all old tables were dropped: {error}"));
    dropped.map_err(|error| stopped(error).hint("Repeat the command."))
}
