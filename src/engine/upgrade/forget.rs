//! The way out of an upgrade that cannot go on: a person has brought the nodes back by hand, and the run is closed.

use std::collections::BTreeMap;

use super::hosts::Hosts;
use super::own_state::{Held, OWN_STATE_NOTE_KEY};
use super::timers::TIMERS_NOTE_KEY;
use crate::balancer::Fleet;
use crate::cluster::Connector;
use crate::cluster::facts::glance_all;
use crate::config::Settings;
use crate::engine::runtime::journal_writer::JournalWriter;
use crate::engine::runtime::upgrade_record::UpgradeRecord;
use crate::failure::Failure;
use crate::host::quote;
use crate::plan::check::faults;
use crate::plan::facts::NodeObservation;
use crate::run::RunKind;
use crate::upgrade::{Entry, UpgradePlan, is_shortened, last_note, timers_as_option};

/// Closes the open upgrade: every node must be a healthy member, in rotation, with its own timers. Which version each
/// runs does not matter. Changes nothing but the journal. `None` when no upgrade is open; otherwise the run's id.
///
/// # Errors
/// When a node is not what it should be (exit 3), or a balancer cannot be used.
pub async fn forget(connector: &Connector, settings: &Settings) -> Result<Option<String>, Failure> {
    let fleet = Fleet::open(&settings.balancers, connector.nodes(), settings.policy.min_serving)?;
    let Some((writer, found)) = JournalWriter::take_over(connector, settings, RunKind::Upgrade).await? else {
        return Ok(None);
    };
    let UpgradeRecord { plan, entries: record } = UpgradeRecord::read(&found.run, found.last.as_ref());
    let nodes = glance_all(connector).await;
    let wrong = match why_cannot_close(&nodes, &fleet, plan.as_ref(), &record).await {
        None => left_file(&Hosts::new(settings, connector.nodes())?, &nodes, &record).await,
        wrong => wrong,
    };
    if let Some(wrong) = wrong {
        let wrong = Failure::refused(format!("The run cannot be closed. {wrong}")).next("schema upgrade resume");
        return Err(writer.leave_open(&found.run, wrong).await);
    }
    writer.forget().await?;
    Ok(Some(found.run.id))
}

/// A sentence on a file of the run that a host still has.
async fn left_file(hosts: &Hosts, nodes: &[NodeObservation], record: &[Entry]) -> Option<String> {
    for NodeObservation { node, .. } in nodes {
        let held = last_note::<Held>(record, node, OWN_STATE_NOTE_KEY).unwrap_or_default();
        for file in held.files() {
            if hosts.query_host(node, format!("test -e {}", quote(file))).await.succeeded() {
                return Some(format!(
                    "The run still holds the replication or the events of {node}. Start those that ran there, and remove {} on its host.",
                    held.files().join(" and ")
                ));
            }
        }
    }
    None
}

/// The first reason why the upgrade cannot be closed: an unhealthy node, one out of rotation, or timers not restored.
async fn why_cannot_close(
    nodes: &[NodeObservation],
    fleet: &Fleet,
    plan: Option<&UpgradePlan>,
    record: &[Entry],
) -> Option<String> {
    if let Some(fault) = faults(nodes, None).into_iter().next() {
        return Some(fault.saw);
    }
    for node in nodes {
        let as_found = |balancer: &String| plan.is_some_and(|plan| plan.was_out_of_rotation(balancer, &node.node));
        match fleet.balancers_not_routing_to(&node.node).await {
            Ok(out) if out.iter().all(as_found) => {}
            Ok(_) => return Some(format!("Node {} is out of rotation.", node.node)),
            Err(error) => return Some(error.to_string()),
        }
        let own: BTreeMap<String, String> = last_note(record, &node.node, TIMERS_NOTE_KEY).unwrap_or_default();
        let mut now = node.facts.iter().flat_map(|facts| &facts.provider_options);
        if now.any(|(name, value)| own.contains_key(name) && is_shortened(name, value)) {
            return Some(format!(
                "Node {} still has the run's group communication timers: SET GLOBAL wsrep_provider_options='{}' ends that.",
                node.node,
                timers_as_option(&own)
            ));
        }
    }
    None
}
