//! Keeps the clients' writes away from nodes with `read_only`, behind a balancer that does not look at that setting.
//!
//! Nothing says which backend gets the writes. So a drain or a return is refused only if it sends a backend's sessions to a node
//! with `read_only`, and leaves no backend that leads to writable nodes alone.

use std::collections::BTreeSet;

use super::node_state::provider;
use crate::balancer::{Error, Fleet, Route, Trouble};
use crate::cluster::Connector;
use crate::join::join_all;

/// Whether a node has `read_only`; `None` if it cannot be asked.
pub(super) async fn has_read_only(connector: &Connector, name: &str) -> Option<bool> {
    let now = connector.observe(connector.node(name).ok()?, provider).await.ok()?;
    Some(now.has_read_only)
}

/// The backends' routes with and without one node, and the nodes on them that have `read_only`.
struct Routes<'a> {
    node: &'a str,
    routes: Vec<Route>,
    read_only: BTreeSet<String>,
}

impl<'a> Routes<'a> {
    async fn read(connector: &Connector, fleet: &Fleet, node: &'a str) -> Result<Self, Error> {
        let routes = fleet.routes(node).await?;
        let mut names = BTreeSet::new();
        if routes.iter().any(|route| route.prefers(node)) {
            names.extend(routes.iter().flat_map(|route| route.with.iter().chain(&route.without)));
        }
        let look = async |name: &String| has_read_only(connector, name).await?.then(|| name.clone());
        let read_only = join_all(names.into_iter().map(look)).await.into_iter().flatten().collect();
        Ok(Self { node, routes, read_only })
    }

    fn all_take_writes(&self, nodes: &[String]) -> bool {
        !nodes.is_empty() && !nodes.iter().any(|node| self.read_only.contains(node))
    }

    /// The backend whose writes would fail if the node were drained, and the node that would reject them.
    fn broken_by_drain(&self) -> Option<(&Route, &String)> {
        if self.read_only.contains(self.node) || self.routes.iter().any(|route| self.all_take_writes(&route.without)) {
            return None;
        }
        let mut preferring = self.routes.iter().filter(|route| route.prefers(self.node));
        preferring.find_map(|route| Some((route, route.without.iter().find(|heir| self.read_only.contains(*heir))?)))
    }

    /// The backend whose writes would fail if the node were in rotation with `read_only`.
    fn broken_by_read_only(&self) -> Option<&Route> {
        let is_spared =
            |route: &Route| !route.with.iter().any(|it| it == self.node) && self.all_take_writes(&route.with);
        if self.routes.iter().any(is_spared) {
            return None;
        }
        self.routes.iter().find(|route| route.prefers(self.node))
    }
}

/// Fails if a drain of `node` would hand the writes to a node with `read_only`.
pub(super) async fn check_drain(connector: &Connector, fleet: &Fleet, node: &str) -> Result<(), Error> {
    let routes = Routes::read(connector, fleet, node).await?;
    let Some((route, heir)) = routes.broken_by_drain() else { return Ok(()) };
    let text = format!(
        "Without {node}, backend {} would send the writes to {heir}, which has read_only. So {node} is not drained. Switch read_only \
         off on {heir} for the turn of {node}.",
        route.backend
    );
    Err(Error::new(Trouble::Refused, &route.balancer, text))
}

/// Fails if `node`, which has `read_only`, would take the writes from a node that has not.
pub(super) async fn check_return(connector: &Connector, fleet: &Fleet, node: &str) -> Result<(), Error> {
    let routes = Routes::read(connector, fleet, node).await?;
    let Some(route) = routes.broken_by_read_only() else { return Ok(()) };
    let each = join_all(connector.nodes().iter().map(|other| has_read_only(connector, &other.name))).await;
    if !each.contains(&Some(false)) {
        return Ok(());
    }
    let text = format!(
        "Node {node} has read_only now, and backend {} would send it all writes, so it stays out of rotation. Switch read_only off \
         there, or configure the new writer as the backend's only server that is no backup.",
        route.backend
    );
    Err(Error::new(Trouble::Refused, &route.balancer, text))
}

/// Whether the writes would fail if `node` got `read_only`.
pub(crate) async fn gets_all_writes(connector: &Connector, fleet: &Fleet, node: &str) -> Result<bool, Error> {
    Ok(Routes::read(connector, fleet, node).await?.broken_by_read_only().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a/b a,c/c`: for each backend, where its sessions go with the node `a` and without it.
    fn routes(backends: &str, read_only: &str) -> Routes<'static> {
        let names = |text: &str| Vec::from_iter(text.split_terminator(',').map(ToOwned::to_owned));
        let route = |text: &str| {
            let (with, without) = text.split_once('/').unwrap();
            Route { balancer: String::new(), backend: text.to_owned(), with: names(with), without: names(without) }
        };
        Routes {
            node: "a",
            routes: backends.split(' ').map(route).collect(),
            read_only: names(read_only).into_iter().collect(),
        }
    }

    #[test]
    fn a_drain_is_refused_if_no_backend_would_take_writes() {
        for (backends, read_only, heir) in [
            ("a/b", "b,c", Some("b")),
            ("a/b", "c", None),
            ("a/b", "a,b,c", None),
            ("c/c a/b", "b,c", Some("b")),
            ("a,b,c/b,c a/b", "b", Some("b")),
            ("a/c b/b", "c", None),
            ("a,b,c/b,c", "b,c", None),
            ("a/", "", None),
        ] {
            let routes = routes(backends, read_only);
            assert_eq!(routes.broken_by_drain().map(|(_, heir)| heir.as_str()), heir, "{backends} {read_only}");
        }
    }

    #[test]
    fn a_node_with_read_only_may_lead_a_backend_only_beside_one_that_takes_writes() {
        for (backends, read_only, is_broken) in [
            ("a/b", "", true),
            ("a/b a,b,c/b,c", "", true),
            ("a/b b,c/b,c", "c", true),
            ("a/c b/b", "c", false),
            ("a/b b,c/b,c", "", false),
            ("b/b", "", false),
            ("a,b,c/b,c", "", false),
        ] {
            assert_eq!(
                routes(backends, read_only).broken_by_read_only().is_some(),
                is_broken,
                "{backends} {read_only}"
            );
        }
    }
}
