//! A node is back only if the others count it. One that is a cluster of its own looks healthy, and takes writes.

use std::time::Duration;

use serde_json::json;

use super::hosts::Command;
use super::runner::{APART_NOTE_KEY, Runner};
use crate::cluster::Members;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::retry::{Backoff, retry};

/// How long the nodes' views may differ while a member joins or leaves.
const VIEW_AGREEMENT_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Runner<'_> {
    pub(super) async fn require_membership(&self, name: &str) -> Result<(), String> {
        let mut wait = Wait::new("the nodes to agree on the members", VIEW_AGREEMENT_TIMEOUT, Stop::BY_DROP);
        while !Members::read(self.connector).await.is_in_majority_with_peer(name) {
            wait.pause(POLL_INTERVAL).await.map_err(|_| format!("The other nodes do not count {name} as a member."))?;
        }
        Ok(())
    }

    /// Drains and stops the node if it is a cluster of its own: clients may also reach it past the balancers. Returns
    /// what to tell the operator.
    pub(super) async fn isolate_if_apart(&mut self, name: &str) -> Option<String> {
        let members =
            retry!(5, Backoff::Steady(100), Members::read(self.connector).await, it if it.is_in_other_component(name));
        if !members.is_in_other_component(name) {
            return None;
        }
        self.run.writer.avoid_node(Some(name)).await;
        let mut text = format!("{name} has become a cluster of its own.");
        for why in
            [self.write_note(name, APART_NOTE_KEY, json!(true)).await.err(), self.drain_at_once(name).await.err()]
        {
            text.extend(why.map(|why| format!(" {why}")));
        }
        let stopped = self.command(name, Command::Stop).await;
        text += &match stopped.succeeded() {
            true => " Its server was stopped.".to_owned(),
            false => format!(" Stop its server now; the stop command failed: {}.", stopped.why()),
        };
        text += " List the other nodes in its `wsrep_cluster_address`, and do not bootstrap it. A resume replaces its \
                 data by an SST: if clients have written there, copy its data folder first.";
        Some(text)
    }

    /// The folder of the node's `grastate.dat`.
    pub(super) fn galera_folder(&self, name: &str) -> String {
        let folder = self.settings_before_stop(name).and_then(|mut own| own.provider_options.remove("base_dir"));
        folder.unwrap_or_else(|| "/var/lib/mysql".to_owned())
    }

    /// A node that was apart has numbered write sets of its own. An IST would skip as many of the cluster's.
    pub(super) async fn force_sst_if_apart(&self, name: &str) -> Result<(), String> {
        if self.read_note::<bool>(name, APART_NOTE_KEY).is_none() {
            return Ok(());
        }
        let removed = self.hosts.remove_galera_state(name, &self.galera_folder(name)).await;
        if !removed.succeeded() {
            let why = removed.why();
            return Err(format!("{name} needs an SST, but its grastate.dat could not be removed: {why}. Remove it."));
        }
        self.hint(name, "It was a cluster of its own, so it takes an SST.");
        Ok(())
    }
}
