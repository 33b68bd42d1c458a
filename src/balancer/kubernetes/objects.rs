//! The fields of Kubernetes objects that a drain reads.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Deserialize;
use serde_json::Value;

pub(super) type Labels = BTreeMap<String, String>;

#[derive(Deserialize)]
pub(super) struct List<T> {
    pub(super) items: Vec<T>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub(super) name: String,
    pub(super) resource_version: String,
    pub(super) labels: Labels,
    owner_references: Vec<Reference>,
    deletion_timestamp: Option<String>,
    managed_fields: Vec<Value>,
}

impl Metadata {
    pub(super) fn owner(&self, kind: &str) -> Option<&str> {
        self.owner_references.iter().find(|owner| owner.kind == kind).map(|owner| &*owner.name)
    }

    /// The API group and version of the owner of this kind, such as `k8s.mariadb.com/v1alpha1`.
    pub(super) fn owner_api(&self, kind: &str) -> Option<&str> {
        self.owner_references.iter().find(|owner| owner.kind == kind).map(|owner| &*owner.api_version)
    }

    /// The GitOps controller whose manifest names this field.
    pub(super) fn manager_of(&self, field: &str) -> Option<&str> {
        let naming = self.managed_fields.iter().filter(|one| one["fieldsV1"].pointer(field).is_some());
        let mut managers = naming.filter_map(|one| one["manager"].as_str());
        managers.find(|name| name.starts_with("argocd") || matches!(*name, "kustomize-controller" | "helm-controller"))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Reference {
    api_version: String,
    kind: String,
    name: String,
}

/// A StatefulSet or a resource of an operator, of which few fields are needed, far apart.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Object {
    pub(super) metadata: Metadata,
    pub(super) spec: Value,
    pub(super) status: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Pod {
    pub(super) metadata: Metadata,
    status: Value,
}

impl Pod {
    pub(super) fn ip(&self) -> Option<&str> {
        self.status["podIP"].as_str()
    }

    /// Its addresses, of IPv4 and IPv6.
    pub(super) fn addresses(&self) -> Vec<IpAddr> {
        let listed = self.status["podIPs"].as_array().into_iter().flatten().filter_map(|it| it["ip"].as_str());
        listed.chain(self.ip()).filter_map(|it| it.parse().ok()).collect()
    }

    pub(super) fn is_ready(&self) -> bool {
        let mut conditions = self.status["conditions"].as_array().into_iter().flatten();
        self.metadata.deletion_timestamp.is_none()
            && conditions.any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Service {
    pub(super) metadata: Metadata,
    pub(super) spec: ServiceSpec,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ServiceSpec {
    pub(super) selector: Labels,
    #[serde(rename = "clusterIP")]
    pub(super) cluster_ip: String,
    pub(super) ports: Vec<Value>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct EndpointSlice {
    metadata: Metadata,
    endpoints: Option<Vec<Value>>,
}

impl EndpointSlice {
    /// Whether the pod is ready here, if this is a slice of that Service and lists it.
    pub(super) fn readiness(&self, service: &Service, pod: &str, ip: Option<&str>) -> Option<bool> {
        self.metadata.labels.get("kubernetes.io/service-name").filter(|name| **name == service.metadata.name)?;
        let endpoint =
            self.endpoints.iter().flatten().find(|endpoint| match endpoint["targetRef"]["name"].as_str() {
                Some(name) => name == pod,
                None => endpoint["addresses"][0].as_str() == ip,
            })?;
        // The API says that a missing condition counts as ready.
        Some(endpoint["conditions"]["ready"] != false)
    }
}
