//! How far the newest upgrade has come, for `schema upgrade status`.

use serde::Serialize;

use crate::cluster::Connector;
use crate::cluster::facts::glance_all;
use crate::cluster::journal::Journal;
use crate::config::Settings;
use crate::engine::runtime::upgrade_record::UpgradeRecord;
use crate::failure::Failure;
use crate::run::{RunKind, RunState};
use crate::upgrade::Entry;

#[derive(Serialize)]
pub(crate) struct UpgradeStatus {
    v: u32,
    pub(crate) run: String,
    pub(crate) state: RunState,
    pub(crate) title: String,
    target: Option<String>,
    /// The step of the last journal entry.
    last: Option<String>,
    started: String,
    ended: Option<String>,
    open: bool,
    pub(crate) nodes: Vec<NodeStatus>,
}

#[derive(Serialize)]
pub(crate) struct NodeStatus {
    pub(crate) node: String,
    pub(crate) version: Option<String>,
    pub(crate) state: Option<String>,
    pub(crate) step: Option<&'static str>,
}

/// The progress of the newest upgrade. `None` if there is none among the journal's last 50 runs.
pub(crate) async fn status(connector: &Connector, settings: &Settings) -> Result<Option<UpgradeStatus>, Failure> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let Some(run) = journal.history(50).await?.into_iter().find(|run| run.kind == RunKind::Upgrade) else {
        return Ok(None);
    };
    let last = journal.last_entry(&run.id).await?;
    journal.close().await;
    let record = UpgradeRecord::read(&run, last.as_ref());
    let nodes = glance_all(connector).await.into_iter().map(|seen| {
        let step = record.entries.iter().rev().find_map(|entry| match entry {
            Entry::Intent { node, step } | Entry::Outcome { node, step, .. } if *node == seen.node => Some(step.name()),
            _ => None,
        });
        let (version, state) = seen.facts.ok().map(|facts| (facts.version_text, facts.state_comment)).unzip();
        NodeStatus { node: seen.node, version, state, step }
    });
    Ok(Some(UpgradeStatus {
        v: 1,
        open: run.is_open(),
        run: run.id,
        state: run.state,
        title: run.title,
        target: record.plan.map(|plan| plan.target.text),
        last: last.map(|entry| entry.step),
        started: run.started,
        ended: run.ended,
        nodes: nodes.collect(),
    }))
}
