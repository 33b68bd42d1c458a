//! Keeps the nodes of `--gone-node` out of the load balancers until they are members again.
//!
//! A node that fails its IST at the barrier still takes logins. A health check that only logs in would send it clients, and
//! each of their statements would fail. What the balancers held outlives the run, so it has a place of its own in the journal.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::balancer::{Fleet, FleetSaved};
use crate::cluster::journal::Journal;
use crate::cluster::{Connector, Node};
use crate::config::{Address, BalancerKind, BalancerSettings, Settings};
use crate::engine::runtime::drain::wait_until_ready;
use crate::failure::Failure;
use crate::plan::setup_notes::admit_command;

/// Stands in the journal in the place of a run's id. Its last entry has all nodes that are kept out.
const KEPT_OUT_RUN_ID: &str = "kept-out";
/// How long a node that is to return may take to become Synced.
const SYNCED_WITHIN: Duration = Duration::from_secs(3);

#[derive(Default, Serialize, Deserialize)]
struct List {
    #[serde(skip)]
    seq: u64,
    /// By the name that `--gone-node` gave.
    nodes: BTreeMap<String, FleetSaved>,
}

impl List {
    /// What was saved of a node. If only a balancer knew of it, it may have been given up by its address.
    fn saved_state_of(&self, node: &Node) -> Option<&FleetSaved> {
        self.nodes.get(&node.name).or_else(|| self.nodes.get(&node.address.to_string()))
    }
}

pub(crate) struct KeptOut<'a> {
    pub(crate) connector: &'a Connector,
    pub(crate) balancers: &'a [BalancerSettings],
    /// The journal's database.
    pub(crate) home: &'a str,
}

impl<'a> KeptOut<'a> {
    pub(crate) fn new(connector: &'a Connector, settings: &'a Settings) -> Self {
        Self { connector, balancers: &settings.balancers, home: &settings.journal.database }
    }

    /// Takes these nodes out, and returns what to tell the user. A balancer that fails stops nothing: it may have gone with the node.
    pub(crate) async fn take_out(&self, names: &[String]) -> Vec<String> {
        let mut said = Vec::new();
        for name in names.iter().filter(|name| self.connector.node(name).is_err()) {
            let mut problems = Vec::new();
            match Box::pin(self.take_one_out(name, &mut problems)).await {
                Ok(false) => {}
                Ok(true) => said.push(format!(
                    "{name} is kept out of the load balancers. Once it is Synced again, the next run or `{}` puts it back.",
                    admit_command(name)
                )),
                Err(failure) => problems.push(failure.message),
            }
            said.extend(problems.iter().map(|why| {
                format!("{name} could not be taken out of a load balancer. Do that yourself before it starts. {why}")
            }));
        }
        said
    }

    /// Returns whether any balancer keeps the node out now.
    async fn take_one_out(&self, name: &str, problems: &mut Vec<String>) -> Result<bool, Failure> {
        let known = self.connector.away().iter().find(|away| away.name == name).and_then(|away| away.address.clone());
        let address = known.or_else(|| name.parse().ok());
        let address = address.unwrap_or_else(|| Address::Tcp { host: name.to_owned(), port: 3306 });
        let (mut list, mut is_out) = (self.read().await?, false);
        for fleet in self.fleet(&[Node { name: name.to_owned(), address }])?.split_per_balancer() {
            match self.take_out_of_balancer(&fleet, name, &mut list).await {
                Ok(is_shut) => is_out |= is_shut,
                Err(failure) => problems.push(failure.message),
            }
        }
        Ok(is_out)
    }

    /// Takes a node out of a fleet of one balancer, unless that keeps it out by itself.
    async fn take_out_of_balancer(&self, fleet: &Fleet, name: &str, list: &mut List) -> Result<bool, Failure> {
        let Some(mut saved) = fleet.remember_gone(name, list.nodes.get(name)).await? else { return Ok(false) };
        if list.nodes.get(name) != Some(&saved) {
            list.nodes.insert(name.to_owned(), saved.clone());
            self.write(list).await?;
        }
        fleet.drain(&saved).await?;
        if fleet.shut(&mut saved).await? {
            list.nodes.insert(name.to_owned(), saved);
            self.write(list).await?;
        }
        Ok(true)
    }

    /// The connector's nodes that are kept out.
    pub(crate) async fn names(&self) -> Result<Vec<String>, Failure> {
        let list = self.read().await?;
        Ok(self
            .connector
            .nodes()
            .iter()
            .filter(|node| list.saved_state_of(node).is_some())
            .map(|node| node.name.clone())
            .collect())
    }

    /// Puts a Synced node back as the balancers had it. Returns whether it was kept out.
    pub(crate) async fn admit(&self, name: &str, gone_balancers: &[String]) -> Result<bool, Failure> {
        let (node, mut list) = (self.connector.node(name)?, self.read().await?);
        let Some(saved) = list.saved_state_of(node).cloned() else { return Ok(false) };
        let ready = wait_until_ready(self.connector, name, SYNCED_WITHIN, async || ())
            .await
            .map_err(|why| Failure::refused(why).next("schema status"))?;
        let mut nodes = Vec::from_iter(self.connector.nodes().iter().filter(|other| other.name != name).cloned());
        nodes.push(Node { name: saved.node.clone(), address: node.address.clone() });
        let mut fleet = self.fleet(&nodes)?;
        fleet.give_up(gone_balancers, &[&saved])?;
        fleet.retain_saved_balancers(&saved);
        fleet.is_that_of(&saved)?;
        ready.put_back(self.connector, &fleet, &saved).await?;
        list.nodes.remove(&saved.node);
        self.write(&mut list).await?;
        Ok(true)
    }

    /// Admits a node that has returned, because a roll counts on it. Returns what to tell the user.
    pub(crate) async fn admit_to_run(&self, name: &str) -> Option<String> {
        match Box::pin(self.admit(name, &[])).await {
            Ok(was_out) => was_out.then(|| format!("{name} is back in the load balancers.")),
            Err(why) => Some(format!("{name} may still need `{}`. {}", admit_command(name), why.message)),
        }
    }

    /// The balancers in front of these nodes. A pod is left to its probes: it would lose a mark when it is made anew.
    fn fleet(&self, nodes: &[Node]) -> Result<Fleet, Failure> {
        let mut balancers = self.balancers.to_vec();
        balancers.retain(|balancer| !matches!(balancer.kind, BalancerKind::Kubernetes(_)));
        for balancer in &mut balancers {
            balancer.servers.0.retain(|name, _| nodes.iter().any(|node| node.name == *name));
        }
        Ok(Fleet::open(&balancers, nodes, 0)?)
    }

    async fn read(&self) -> Result<List, Failure> {
        let mut journal = Journal::new(self.connector.clone(), self.home);
        let entry = journal.last_entry(KEPT_OUT_RUN_ID).await;
        journal.close().await;
        let Some(entry) = entry? else { return Ok(List::default()) };
        let list = serde_json::from_value(entry.body).map_err(|error| {
            Failure::unobservable(format!("The journal's list of nodes that are kept out cannot be read: {error}."))
        })?;
        Ok(List { seq: entry.seq, ..list })
    }

    async fn write(&self, list: &mut List) -> Result<(), Failure> {
        let mut journal = Journal::new(self.connector.clone(), self.home);
        let written = journal.append(KEPT_OUT_RUN_ID, list.seq + 1, &json!(list)).await;
        journal.close().await;
        written?;
        list.seq += 1;
        Ok(())
    }
}
