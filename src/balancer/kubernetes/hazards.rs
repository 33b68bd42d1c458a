//! What would kill a pod in mid-DDL, or fight a drain.

use serde_json::Value;

use super::objects::{Object, Service};
use super::site::{POD_NAME_LABEL, Platform, SERVING_LABEL, Site, pinned_to};
use crate::balancer::{Hazard, Hazards};

/// The bits of `wsrep_sync_wait` for SELECT and for SHOW.
const SYNC_WAIT_SELECT: u64 = 1;
const SYNC_WAIT_SHOW: u64 = 8;

pub(super) fn of(site: &Site) -> Hazards {
    let (mut found, sync_wait) = match &site.platform {
        Platform::MariaDb(resource) => (of_operator(resource), SYNC_WAIT_SELECT),
        Platform::OpenStack => (Vec::new(), SYNC_WAIT_SHOW),
        Platform::Plain if site.containers().any(|one| one["livenessProbe"].is_object()) => {
            (Vec::new(), SYNC_WAIT_SELECT | SYNC_WAIT_SHOW)
        }
        Platform::Plain => (Vec::new(), 0),
    };
    found.extend(rolling_update_hazard(site));
    found.extend(site.services.iter().filter_map(|service| of_service(site, service)));
    let has_maxscale = |spec: &Value| spec["maxScaleRef"].is_object() || spec["maxScale"]["enabled"] == true;
    let needs_maxscale = matches!(&site.platform, Platform::MariaDb(resource) if has_maxscale(&resource.spec));
    Hazards { found, sync_wait, needs_maxscale, ..Hazards::default() }
}

fn of_operator(Object { metadata, spec, .. }: &Object) -> Vec<Hazard> {
    let mut found = Vec::new();
    if spec["galera"]["availableWhenDonor"] == true {
        found.push(Hazard {
            saw: "With availableWhenDonor a desynced pod stays ready, so it cannot be drained.".to_owned(),
            advice: "Set spec.galera.availableWhenDonor to false.",
        });
    }
    if spec["suspend"] == true {
        found.push(Hazard {
            saw: "The MariaDB resource is suspended, so the operator moves no Service.".to_owned(),
            advice: "Set spec.suspend to false.",
        });
    }
    if spec["maintenance"]["enabled"] == true && spec["maintenance"]["drainConnections"] == true {
        found.push(Hazard {
            saw: "With maintenance.drainConnections the operator kills long statements, and so the DDL.".to_owned(),
            advice: "Set spec.maintenance.drainConnections to false.",
        });
    }
    if let Some(manager) = metadata.manager_of("/f:spec/f:galera/f:primary/f:podIndex") {
        found.push(Hazard {
            saw: format!("{manager} would move the primary back to a drained pod."),
            advice: "Take spec.galera.primary.podIndex out of the manifest.",
        });
    }
    found
}

fn rolling_update_hazard(site: &Site) -> Option<Hazard> {
    let strategy = match &site.platform {
        Platform::MariaDb(resource) => &resource.spec["updateStrategy"]["type"],
        _ => &site.set.spec["updateStrategy"]["type"],
    };
    let revision = site.set.status["updateRevision"].as_str()?;
    let is_old = |hash: &String| hash != revision;
    let old = site.pods.iter().find(|pod| pod.metadata.labels.get("controller-revision-hash").is_some_and(is_old))?;
    (strategy != "OnDelete" && strategy != "Never").then(|| Hazard {
        saw: format!("An update of the StatefulSet is in progress. It will restart {}.", old.metadata.name),
        advice: "Wait until every pod runs the new template.",
    })
}

fn of_service(site: &Site, service: &Service) -> Option<Hazard> {
    let (name, selector) = (&service.metadata.name, &service.spec.selector);
    let hazard = |saw: String, advice: &'static str| Some(Hazard { saw, advice });
    match (&site.platform, pinned_to(service)) {
        (Platform::MariaDb(_), Some(_)) if service.metadata.owner("MariaDB").is_some() => None,
        (Platform::OpenStack, Some(_)) => None,
        (_, Some(pod)) => hazard(
            format!("Service {name} selects {POD_NAME_LABEL}={pod}, and whatever keeps it there may undo a drain."),
            "Use a balancer of kind command that stops that controller. A Service that only names a node begins with its pod's name.",
        ),
        // Readiness drains there, whoever writes the endpoints.
        (Platform::MariaDb(_), None) => None,
        (_, None) if selector.is_empty() => hazard(
            format!("Service {name} has no selector, so something else writes its endpoints."),
            "Use a balancer of kind command.",
        ),
        (_, None) if selector.get(SERVING_LABEL).is_some_and(|value| value == "true") => None,
        // A drain must not add it: a controller that sees the new selector before the pods' labels empties the Service.
        (_, None) => hazard(
            format!("Service {name} does not select {SERVING_LABEL}=true, so no pod can be taken out of it."),
            "Add that label to the pod template. When all pods have it, add it to the selector.",
        ),
    }
}
