//! The patches of a drain and of its end. Each follows from what is there now, so any of them may be the last before a crash.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::api::{Kind, Patch};
use super::objects::Service;
use super::site::{POD_NAME_LABEL, Platform, SERVING_LABEL, Site, pinned_to};

/// What was found before a drain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeforeDrain {
    /// The pod leaves its Services by failing its readiness probe.
    pub(in crate::balancer) by_desync: bool,
    /// The pod took clients, or stood by.
    pub(super) usable: bool,
    /// The Services that pointed at this pod.
    pub(super) pinned: Vec<String>,
    label: Option<String>,
}

/// Points a Service at a pod. mariadb-operator is asked to, because it would write the selector back.
fn point_service_at(site: &Site, service: &Service, pod: &str) -> Option<Patch> {
    let Platform::MariaDb(resource) = &site.platform else {
        let body = json!({"spec": {"selector": {POD_NAME_LABEL: pod}}});
        return (pinned_to(service) != Some(pod)).then(|| Patch::new(Kind::Service, &service.metadata, body));
    };
    let index = site.index_of(pod)?;
    (resource.spec["galera"]["primary"]["podIndex"] != index).then(|| {
        Patch::new(Kind::MariaDb, &resource.metadata, json!({"spec": {"galera": {"primary": {"podIndex": index}}}}))
    })
}

impl BeforeDrain {
    pub(super) fn of(site: &Site, pod: &str) -> Self {
        let pinned = site.services.iter().filter(|service| pinned_to(service) == Some(pod));
        Self {
            by_desync: matches!(site.platform, Platform::MariaDb(_)),
            usable: site.services.iter().any(|service| site.balancer_entry(service, pod).standing.is_usable()),
            pinned: pinned.map(|service| service.metadata.name.clone()).collect(),
            label: site.serving_label(pod).map(ToOwned::to_owned),
        }
    }

    /// Where no Service asks for the label, it alone tells a drained pod from a standby.
    fn relabel(&self, site: &Site, pod: &str, value: Option<&str>) -> Option<Patch> {
        let pod = site.pod(pod).filter(|_| !self.by_desync && site.serving_label(pod) != value)?;
        Some(Patch::new(Kind::Pod, &pod.metadata, json!({"metadata": {"labels": {SERVING_LABEL: value}}})))
    }

    /// The next patch that takes the pod out; none when all is set.
    pub(super) fn next_drain_patch(&self, site: &Site, pod: &str) -> Option<Patch> {
        let standby = site.pods.iter().find(|other| other.metadata.name != pod && other.is_ready());
        let mut pinned = site.services.iter().filter(|service| pinned_to(service) == Some(pod));
        let moved = pinned.find_map(|service| point_service_at(site, service, &standby?.metadata.name));
        moved.or_else(|| self.relabel(site, pod, Some("false")))
    }

    /// The next patch that puts back what was found. No Service is pointed at a pod that is not ready.
    pub(super) fn next_restore_patch(&self, site: &Site, pod: &str) -> Option<Patch> {
        let pinned = site.services.iter().filter(|service| self.pinned.contains(&service.metadata.name));
        let moved = pinned.filter(|_| site.is_ready(pod)).find_map(|service| point_service_at(site, service, pod));
        self.relabel(site, pod, self.label.as_deref()).or(moved)
    }
}
