//! One look at a StatefulSet, its pods, and the Services through which clients come.

use serde_json::Value;

use super::api::{Api, Kind};
use super::objects::{EndpointSlice, Object, Pod, Service};
use crate::balancer::{BalancerEntry, Error, Standing};

/// The label by which a Service points at one pod.
pub(super) const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";
/// The label by which a pod is drained where no operator has a way.
pub(super) const SERVING_LABEL: &str = "galera-serving";

#[derive(Debug)]
pub(super) enum Platform {
    /// mariadb-operator, with its resource.
    MariaDb(Box<Object>),
    /// OpenStack's operator.
    OpenStack,
    Plain,
}

#[derive(Debug)]
pub(super) struct Site {
    pub(super) platform: Platform,
    pub(super) set: Object,
    pub(super) pods: Vec<Pod>,
    /// Only the Services that clients use.
    pub(super) services: Vec<Service>,
    slices: Vec<EndpointSlice>,
}

/// The pod at which a Service points, if it points at a single pod.
pub(super) fn pinned_to(service: &Service) -> Option<&str> {
    service.spec.selector.get(POD_NAME_LABEL).map(String::as_str)
}

impl Site {
    pub(super) async fn look(api: &Api, name: &str) -> Result<Self, Error> {
        let set: Object = api.get(Kind::StatefulSet, name).await?;
        if let Some(group) = set.metadata.owner_api("MariaDB").filter(|api| api.contains('/')) {
            api.operator_api.get_or_init(|| format!("apis/{group}"));
        }
        let platform = match set.metadata.owner("MariaDB") {
            Some(owner) => Platform::MariaDb(api.get(Kind::MariaDb, owner).await?),
            None if set.metadata.owner("Galera").is_some() => Platform::OpenStack,
            None => Platform::Plain,
        };
        let labels = set.spec["selector"]["matchLabels"].as_object().into_iter().flatten();
        let labels: Vec<_> = labels.filter_map(|(key, value)| Some(format!("{key}%3D{}", value.as_str()?))).collect();
        let pods = api.list(Kind::Pod, &format!("?labelSelector={}", labels.join("%2C"))).await?;
        let services = api.list(Kind::Service, "").await?;
        Ok(Self::new(platform, set, pods, services, api.list(Kind::EndpointSlice, "").await?))
    }

    pub(super) fn new(
        platform: Platform,
        set: Object,
        mut pods: Vec<Pod>,
        mut services: Vec<Service>,
        slices: Vec<EndpointSlice>,
    ) -> Self {
        pods.retain(|pod| pod.metadata.owner("StatefulSet") == Some(&set.metadata.name));
        let site = Self { platform, set, pods, services: Vec::new(), slices };
        services.retain(|service| site.has_clients(service));
        Self { services, ..site }
    }

    fn has_clients(&self, service: &Service) -> bool {
        let spec = &service.spec;
        // A headless Service names the nodes, and so does one that is called after its pod. Moving that would swap two nodes.
        let names_nodes = matches!(&*spec.cluster_ip, "" | "None")
            || pinned_to(service).is_some_and(|pod| service.metadata.name.starts_with(pod));
        if names_nodes || spec.ports.iter().all(|port| port["name"] == "metrics") {
            return false;
        }
        if spec.selector.is_empty() {
            return self.pods.iter().any(|pod| self.readiness_in_slices(service, &pod.metadata.name).next().is_some());
        }
        let template = &self.set.spec["template"]["metadata"]["labels"];
        let on_a_pod =
            |key: &str, value: &String| self.pods.iter().any(|pod| pod.metadata.labels.get(key) == Some(value));
        spec.selector.iter().all(|(key, value)| match key.as_str() {
            POD_NAME_LABEL => self.index_of(value).is_some(),
            SERVING_LABEL => true,
            _ => template[key] == *value || on_a_pod(key, value),
        })
    }

    pub(super) fn pod(&self, name: &str) -> Option<&Pod> {
        self.pods.iter().find(|pod| pod.metadata.name == name)
    }

    /// The pod's value of [`SERVING_LABEL`].
    pub(super) fn serving_label(&self, pod: &str) -> Option<&str> {
        self.pod(pod)?.metadata.labels.get(SERVING_LABEL).map(String::as_str)
    }

    pub(super) fn is_ready(&self, pod: &str) -> bool {
        self.pod(pod).is_some_and(Pod::is_ready)
    }

    /// The number of a pod of this StatefulSet, whether it exists now or not.
    pub(super) fn index_of(&self, pod: &str) -> Option<u64> {
        pod.strip_prefix(&self.set.metadata.name)?.strip_prefix('-')?.parse().ok()
    }

    pub(super) fn containers(&self) -> impl Iterator<Item = &Value> {
        self.set.spec["template"]["spec"]["containers"].as_array().into_iter().flatten()
    }

    fn readiness_in_slices<'a>(&'a self, service: &'a Service, pod: &'a str) -> impl Iterator<Item = bool> {
        let ip = self.pod(pod).and_then(Pod::ip);
        self.slices.iter().filter_map(move |slice| slice.readiness(service, pod, ip))
    }

    /// Whether the Service sends new connections to the pod. Only its EndpointSlices say so.
    pub(super) fn routes(&self, service: &Service, pod: &str) -> bool {
        self.readiness_in_slices(service, pod).any(|ready| ready)
    }

    /// The pod at which the Service for writes points.
    pub(super) fn primary(&self) -> Option<&str> {
        self.services.iter().find_map(pinned_to)
    }

    pub(super) fn balancer_entry(&self, service: &Service, pod: &str) -> BalancerEntry {
        let label = self.serving_label(pod);
        let stands_by = match pinned_to(service) {
            Some(other) => other != pod,
            // mariadb-operator keeps the primary out of the Service for reads.
            None => service.spec.selector.is_empty() && self.primary() == Some(pod),
        };
        let (standing, status) = match service.spec.selector.get(SERVING_LABEL) {
            _ if self.routes(service, pod) => (Standing::Serving, "ready"),
            Some(wanted) if label != Some(wanted.as_str()) => (Standing::Draining, "not selected"),
            _ if stands_by && label == Some("false") => (Standing::Draining, "no standby"),
            _ if stands_by && self.is_ready(pod) => (Standing::Backup, "standby"),
            _ => (Standing::Down, "not ready"),
        };
        let name = format!("{}/{pod}", service.metadata.name);
        BalancerEntry { name, standing, status: status.to_owned(), weight: None, sessions: None, errors: None }
    }
}
