//! The Services of a StatefulSet.
//!
//! A pod is out when no EndpointSlice of a client Service has it ready. How it gets there depends on the platform (`moves.rs`).
//! Services count no connections, so the process list alone shows when those that were there have gone.
//!
//! The pod must have been out for two seconds before `drain_timeout` begins. Headless Services, those with only a port `metrics`,
//! and those called after their pod are no client Services. A run never adds the label `galera-serving` to a selector, because a
//! controller that lags would empty the Service.

mod api;
mod hazards;
mod login;
mod moves;
mod objects;
mod site;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use self::api::{Api, Patch};
pub(super) use self::moves::BeforeDrain;
use self::objects::Service;
use self::site::{Site, pinned_to};
use super::{
    Balancer, Error, Hazards, NodeView, Pending, SavedState, Traffic, Trouble, View, Watch, kind_mismatch_error,
};
use crate::config::{self, Address, Node};
use crate::plan::Failover;

/// The time between two looks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often patches are tried anew that have met a changed object.
const PATCH_ATTEMPTS: u32 = 12;
/// How long a readiness probe or an operator may take: three failed probes of 30 s, and some time to spare.
const ROUTING_CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long kube-proxy may lag behind an EndpointSlice.
const PROXY_LAG: Duration = Duration::from_secs(2);

pub(super) struct Kubernetes {
    api: Api,
    name: String,
    /// Node name to pod name.
    pods: BTreeMap<String, String>,
}

/// The nodes of a StatefulSet: by their names where those resolve here, else by their addresses of today.
///
/// # Errors
/// When the API server cannot be asked, or no pod has an address.
pub async fn nodes_of(target: &config::Kubernetes) -> Result<Vec<Node>, Error> {
    let label = format!("kubernetes {target}");
    let balancer = Kubernetes::new(label, target, BTreeMap::new(), Duration::from_secs(10));
    let site = balancer.read_site().await?;
    let mut ports = site.containers().filter_map(|one| one["ports"].as_array()).flatten();
    let named = ports.find(|port| port["name"] == "mysql" || port["name"] == "mariadb");
    let port = named.and_then(|port| port["containerPort"].as_u64()?.try_into().ok()).unwrap_or(3306);
    let domain = format!("{}.{}.svc", site.set.spec["serviceName"].as_str().unwrap_or_default(), target.namespace);
    let mut nodes = Vec::new();
    for pod in &site.pods {
        let name = pod.metadata.name.clone();
        let host = format!("{name}.{domain}");
        let resolves = tokio::net::lookup_host((host.clone(), port)).await.is_ok();
        let host = if resolves { Some(host) } else { pod.ip().map(ToOwned::to_owned) };
        nodes.extend(host.map(|host| Node { name, address: Address::Tcp { host, port } }));
    }
    if nodes.is_empty() {
        return Err(balancer.api.error(Trouble::Unreachable, "No pod of the StatefulSet has an address."));
    }
    Ok(nodes)
}

/// The context of the kubeconfig that reaches a StatefulSet now; `None` for a pod's own service account.
pub async fn context_of(target: &config::Kubernetes) -> Option<String> {
    Api::new(String::new(), target, Duration::from_secs(10)).login().await.ok()?.context.clone()
}

impl Kubernetes {
    pub(super) fn new(
        label: String,
        at: &config::Kubernetes,
        pods: BTreeMap<String, String>,
        timeout: Duration,
    ) -> Self {
        Self { api: Api::new(label, at, timeout), name: at.name.clone(), pods }
    }

    async fn read_site(&self) -> Result<Site, Error> {
        Site::look(&self.api, &self.name).await
    }

    fn pod<'a>(&'a self, node: &'a str) -> &'a str {
        self.pods.get(node).map_or(node, String::as_str)
    }

    fn before_drain<'a>(&self, saved: &'a SavedState) -> Result<&'a BeforeDrain, Error> {
        match saved {
            SavedState::Kubernetes(found) => Ok(found),
            _ => Err(kind_mismatch_error(self.label())),
        }
    }

    fn view(&self, site: &Site) -> View {
        let places = |pod: &str| site.services.iter().map(|service| site.balancer_entry(service, pod)).collect();
        View {
            balancer: self.label().to_owned(),
            kind: "kubernetes",
            nodes: self.pods.iter().map(|(node, pod)| NodeView::of(node, places(pod))).collect(),
            monitors: Vec::new(),
            last: self.primary(site).into_iter().collect(),
            notes: self.api.ignored_fields_note().into_iter().collect(),
            down: Vec::new(),
            services: Vec::new(),
            donors: Default::default(),
        }
    }

    /// The node at which the Service for writes points.
    fn primary(&self, site: &Site) -> Option<String> {
        self.pods.iter().find(|(_, pod)| site.primary() == Some(pod)).map(|(node, _)| node.clone())
    }

    /// Patches until nothing is left to do.
    async fn converge(&self, next: impl Fn(&Site) -> Option<Patch>) -> Result<(), Error> {
        let mut round = 0;
        while let Some(patch) = next(&self.read_site().await?) {
            round += 1;
            if round > PATCH_ATTEMPTS {
                let Patch { kind, name, .. } = patch;
                let message =
                    format!("{kind:?} {name} was patched {PATCH_ATTEMPTS} times. Something else keeps changing it.");
                let error = self.api.error(Trouble::NotObeyed, message);
                return Err(error.hint("Find that controller in its managedFields, and pause it."));
            }
            self.api.patch(&patch).await?;
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until none of these Services sends connections to the pod, in kube-proxy too.
    async fn wait_until_unrouted(&self, pod: &str, among: impl Fn(&Service) -> bool) -> Result<(), Error> {
        let started = Instant::now();
        loop {
            let site = self.read_site().await?;
            let holds =
                |service: &&Service| among(service) && (site.routes(service, pod) || pinned_to(service) == Some(pod));
            let Some(service) = site.services.iter().find(holds) else { break };
            if started.elapsed() > ROUTING_CHANGE_TIMEOUT {
                return Err(self.still_routed_error(service, pod));
            }
            sleep(POLL_INTERVAL).await;
        }
        sleep(PROXY_LAG).await;
        Ok(())
    }

    fn still_routed_error(&self, service: &Service, pod: &str) -> Error {
        let message =
            format!("Service {} sends new connections to {pod}, although it is drained.", service.metadata.name);
        self.api
            .error(Trouble::NotObeyed, message)
            .hint("Look at the pod's readiness probe, and at the operator's log.")
    }
}

impl Balancer for Kubernetes {
    fn label(&self) -> &str {
        &self.api.label
    }

    fn check(&self) -> Pending<'_, View> {
        Box::pin(async {
            let site = self.read_site().await?;
            if let Some(pod) = self.pods.values().find(|pod| site.index_of(pod).is_none()) {
                let error = self.api.error(Trouble::Settings, format!("{pod} is no pod of StatefulSet {}.", self.name));
                return Err(error.hint("Call the nodes as their pods, or map them with `servers`."));
            }
            if site.services.is_empty() {
                let error = self.api.error(Trouble::Settings, "No Service with a cluster IP selects these pods.");
                return Err(error.hint("Configure the balancer through which clients come."));
            }
            Ok(self.view(&site))
        })
    }

    fn observe(&self) -> Pending<'_, View> {
        Box::pin(async { Ok(self.view(&self.read_site().await?)) })
    }

    fn traffic(&self) -> Pending<'_, Option<Traffic>> {
        Box::pin(async {
            let failover = self.primary(&self.read_site().await?).map(|active| {
                let standbys = self.pods.keys().filter(|node| **node != active);
                let ranking = [&active].into_iter().chain(standbys).map(|node| (node.clone(), 0)).collect();
                Failover { active, ranking }
            });
            Ok(Some(Traffic { failover, ..Traffic::default() }))
        })
    }

    fn hazards(&self) -> Pending<'_, Hazards> {
        Box::pin(async {
            let site = self.read_site().await?;
            let of_node = |(node, pod): (&String, &String)| Some((node.clone(), site.pod(pod)?.addresses()));
            Ok(Hazards { pod_addresses: self.pods.iter().filter_map(of_node).collect(), ..hazards::of(&site) })
        })
    }

    fn remember<'a>(&'a self, node: &'a str) -> Pending<'a, SavedState> {
        Box::pin(async move {
            let site = self.read_site().await?;
            match hazards::of(&site).found.into_iter().next() {
                Some(hazard) => Err(self.api.error(Trouble::Refused, hazard.saw).hint(hazard.advice)),
                None => Ok(SavedState::Kubernetes(BeforeDrain::of(&site, self.pod(node)))),
            }
        })
    }

    fn drain<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        Box::pin(async move {
            let (pod, found) = (self.pod(node), self.before_drain(saved)?);
            self.converge(|site| found.next_drain_patch(site, pod)).await?;
            // A Service for one pod has no endpoint once that pod is desynced, so it has moved before.
            self.wait_until_unrouted(pod, |service| !found.by_desync || pinned_to(service).is_some()).await
        })
    }

    fn wait_until_unready<'a>(&'a self, node: &'a str) -> Pending<'a, ()> {
        Box::pin(self.wait_until_unrouted(self.pod(node), |_| true))
    }

    fn watch<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, Watch> {
        Box::pin(async move {
            let (pod, site) = (self.pod(node), self.read_site().await?);
            let holds = self.before_drain(saved)?.next_drain_patch(&site, pod).is_none();
            match site.services.iter().find(|service| site.routes(service, pod)) {
                // No patch would fix that.
                Some(service) if holds => Err(self.still_routed_error(service, pod)),
                _ => Ok(Watch { holds, ..Watch::default() }),
            }
        })
    }

    fn admit<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        Box::pin(async move {
            let (pod, found, started) = (self.pod(node), self.before_drain(saved)?, Instant::now());
            // A pod that does not become ready keeps its Service away, which `missing` reports.
            while !found.pinned.is_empty()
                && !self.read_site().await?.is_ready(pod)
                && started.elapsed() < ROUTING_CHANGE_TIMEOUT
            {
                sleep(POLL_INTERVAL).await;
            }
            self.converge(|site| found.next_restore_patch(site, pod)).await
        })
    }

    fn missing<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, Option<String>> {
        Box::pin(async move {
            let (pod, found, site) = (self.pod(node), self.before_drain(saved)?, self.read_site().await?);
            let lacks = |service: &&Service| match found.pinned.contains(&service.metadata.name) {
                true => !site.routes(service, pod),
                false => !site.balancer_entry(service, pod).standing.is_usable(),
            };
            let lacking = site.services.iter().find(lacks).filter(|_| found.usable);
            Ok(lacking.map(|service| format!("{pod} is not ready in Service {}", service.metadata.name)))
        })
    }
}
