//! The last look at the cluster before a server is stopped or a host is rebooted, and what is said of the other nodes afterwards.

use std::time::Duration;

use super::runner::Runner;
use super::steps::{TRANSIENT_STATE_TIMEOUT, UNREACHABLE_NODE_TIMEOUT};
use crate::cluster::facts::glance_all;
use crate::engine::runtime::wait::Wait;
use crate::plan::check::{faults, sentences};
use crate::plan::facts::{NodeObservation, NodeState, seen_node};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

impl Runner<'_> {
    /// Waits until `judge` lets the node go, and the balancers have enough other nodes. The wait is short, because the node is
    /// drained and the cluster may need it. Only a donor cannot return to rotation, so its state transfer is awaited.
    pub(super) async fn wait_until_spared(
        &self,
        name: &str,
        judge: fn(&[NodeObservation], &str) -> Result<(), String>,
    ) -> Result<(), String> {
        let what = format!("the cluster to be able to spare {name}");
        let limit = self.settings.upgrade.join_timeout.max(TRANSIENT_STATE_TIMEOUT);
        let mut wait = Wait::new(what, limit, self.first_signal.clone()).announced();
        let mut is_reported = false;
        loop {
            // The balancers come first: they may be slow, and the look at the nodes must be the last thing before the command.
            let in_balancers = match self.look_at(name).await.facts {
                Ok(_) => self.run.fleet.check_others_still_serve(name).await.map_err(|error| error.to_string()),
                Err(_) => Ok(()),
            };
            let nodes = glance_all(self.connector).await;
            let Err(why) = judge(&nodes, name).and(in_balancers) else { return Ok(()) };
            if !std::mem::replace(&mut is_reported, true) {
                self.hint(name, format!("The cluster cannot spare it now, so the run waits. {why}"));
            }
            let patience = if seen_node(&nodes, name).is_some_and(|own| own.state == NodeState::Donor) {
                limit
            } else if nodes.iter().any(|other| other.node != name && other.facts.is_err()) {
                UNREACHABLE_NODE_TIMEOUT
            } else {
                TRANSIENT_STATE_TIMEOUT
            };
            if wait.elapsed() > patience || wait.pause(POLL_INTERVAL).await.is_err() {
                return Err(why);
            }
        }
    }

    /// Why not all nodes besides `name` are in service. Empty if they are.
    pub(super) async fn faults_of_the_others(&self, name: &str) -> String {
        let faults = faults(&glance_all(self.connector).await, Some(name));
        if !faults.is_empty() {
            return sentences(&faults);
        }
        let mut out = Vec::new();
        for (balancer, view) in self.run.fleet.observe().await {
            let Ok(view) = view else {
                out.push(format!("{balancer} cannot be asked."));
                continue;
            };
            let unserved = view.nodes.iter().filter(|other| other.node != name && !other.standing.is_usable());
            out.extend(unserved.map(|other| format!("{balancer} sends no sessions to {}.", other.node)));
        }
        out.join(" ")
    }
}
