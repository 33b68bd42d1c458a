//! Keeps the clients' writes away from nodes with `read_only`, behind a balancer that does not look at that setting.
//!
//! Nothing says which backend gets the writes. So a drain or a return is refused only if it sends a backend's sessions to a node
//! with `read_only`, and leaves no backend that leads to writable nodes alone. Where a ProxySQL or a MaxScale stands beside such a
//! balancer, the writes are taken to go through that.

use std::collections::BTreeSet;

use super::node_state::provider;
use crate::balancer::{Error, Fleet, Route, Trouble};
use crate::cluster::Connector;
use crate::join::join_all;

/// Whether a node has `read_only`; `None` if it cannot be asked.
pub(crate) async fn has_read_only(connector: &Connector, name: &str) -> Option<bool> {
    let now = connector.observe(connector.node(name).ok()?, provider).await.ok()?;
    Some(now.has_read_only)
}

/// The backends' routes with and without one node, and the nodes on them that have `read_only`.
#[derive(Clone)]
struct Routes<'a> {
    node: &'a str,
    routes: Vec<Route>,
    read_only: BTreeSet<String>,
    /// The other nodes of the run whose `read_only` could not be read. They do not count as writable.
    unread: BTreeSet<String>,
}

impl<'a> Routes<'a> {
    async fn read(connector: &Connector, fleet: &Fleet, node: &'a str) -> Result<Self, Error> {
        let mut routes = fleet.routes(node).await?;
        let matters = routes.iter().any(|route| route.rests_on(node));
        if !matters || fleet.traffic().await.is_ok_and(|traffic| traffic.follows_roles) {
            routes.clear();
        }
        let names =
            BTreeSet::from_iter(routes.iter().flat_map(|it| it.with.iter().chain(&it.without).chain(&it.spare)));
        let seen =
            join_all(names.into_iter().map(async |name| (name.clone(), has_read_only(connector, name).await))).await;
        let with = |answer| seen.iter().filter(move |(_, seen)| *seen == answer).map(|(name, _)| name.clone());
        let unread = with(None).filter(|name| name != node && connector.node(name).is_ok()).collect();
        Ok(Self { node, routes, read_only: with(Some(true)).collect(), unread })
    }

    fn may_reject_writes(&self, node: &str) -> bool {
        self.read_only.contains(node) || self.unread.contains(node)
    }

    fn all_take_writes(&self, nodes: &[String]) -> bool {
        !nodes.is_empty() && !nodes.iter().any(|node| self.may_reject_writes(node))
    }

    /// The backend whose writes would fail if the node were drained, and the node that would reject them. `standby` gives up its
    /// `read_only` for the sessions that the drain moves; a backend that leads to it anyway is one for reads.
    fn broken_by_drain(&self, standby: Option<&str>) -> Option<(&Route, &String)> {
        let (moved, others): (Vec<&Route>, _) = self.routes.iter().partition(|route| route.rests_on(self.node));
        if self.read_only.contains(self.node) || others.iter().any(|route| self.all_take_writes(&route.without)) {
            return None;
        }
        let rejects = |heir: &&String| self.may_reject_writes(heir) && Some(heir.as_str()) != standby;
        let broken: Option<Vec<_>> =
            moved.into_iter().map(|route| Some((route, route.without.iter().find(rejects)?))).collect();
        broken?.into_iter().next()
    }

    /// Adds the spare backups that would get sessions to their routes. A balancer is tried only if its answer could refuse the drain.
    async fn add_used_spares(&mut self, fleet: &Fleet) -> Result<(), Error> {
        let mut worst = self.clone();
        worst.routes.iter_mut().for_each(|route| route.without.extend(route.spare.clone()));
        if self.broken_by_drain(None).is_some() || worst.broken_by_drain(None).is_none() {
            return Ok(());
        }
        for route in &mut self.routes {
            if route.spare.iter().any(|it| worst.may_reject_writes(it)) && fleet.uses_spares(self.node, route).await? {
                route.without.append(&mut route.spare);
            }
        }
        Ok(())
    }

    /// Fails if the drain would hand the writes to a node with `read_only`.
    fn check_drain(&self, standby: Option<&str>) -> Result<(), Error> {
        let (node, Some((route, heir))) = (self.node, self.broken_by_drain(standby)) else { return Ok(()) };
        if self.unread.contains(heir) {
            let text =
                format!("Without {node}, the writes could go to {heir}, and it is unknown whether that has read_only.");
            return Err(Error::new(Trouble::Unreachable, &route.balancer, text));
        }
        let text =
            format!("Without {node}, backend {} could send the writes to {heir}, which has read_only.", route.backend);
        let advice = format!("Switch read_only off on {heir} for the turn of {node}.");
        Err(Error::new(Trouble::Refused, &route.balancer, text).hint(advice))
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

/// Fails if a drain of `node` would hand the writes to a node with `read_only`. `standby` gives that up before the drain. Changes
/// nothing, and so cannot tell whether spare backups get sessions.
pub(super) async fn foresee_drain(
    connector: &Connector,
    fleet: &Fleet,
    node: &str,
    standby: Option<&str>,
) -> Result<(), Error> {
    Routes::read(connector, fleet, node).await?.check_drain(standby)
}

/// Like [`foresee_drain`], for a drain that is journalled and begins now.
pub(super) async fn check_drain(connector: &Connector, fleet: &Fleet, node: &str) -> Result<(), Error> {
    let mut routes = Routes::read(connector, fleet, node).await?;
    routes.add_used_spares(fleet).await?;
    routes.check_drain(None)
}

/// Fails if `node`, which has `read_only`, would take the writes from a node that has not.
pub(super) async fn check_return(connector: &Connector, fleet: &Fleet, node: &str) -> Result<(), Error> {
    let routes = Routes::read(connector, fleet, node).await?;
    let Some(route) = routes.broken_by_read_only() else { return Ok(()) };
    let each = join_all(connector.nodes().iter().map(|other| has_read_only(connector, &other.name))).await;
    if each.iter().all(|other| *other == Some(true)) {
        return Ok(());
    }
    let text = format!(
        "Node {node} has read_only now, and backend {} would send it all writes, so it stays out of rotation. Switch read_only off \
         there, or configure the new writer as the backend's only server that is no backup.",
        route.backend
    );
    Err(Error::new(Trouble::Refused, &route.balancer, text))
}

/// Whether the writes would fail if `node` got `read_only`. It is an error if that depends on a node which cannot be read.
pub(crate) async fn gets_all_writes(connector: &Connector, fleet: &Fleet, node: &str) -> Result<bool, Error> {
    let mut routes = Routes::read(connector, fleet, node).await?;
    let Some(balancer) = routes.broken_by_read_only().map(|route| route.balancer.clone()) else { return Ok(false) };
    let unread = Vec::from_iter(std::mem::take(&mut routes.unread)).join(", ");
    if routes.broken_by_read_only().is_some() {
        return Ok(true);
    }
    let text = format!("It is unknown whether {node} is the writer now, because read_only cannot be read on {unread}.");
    Err(Error::new(Trouble::Unreachable, balancer, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a/b a,c/c`: for each backend, where its sessions go with the node `a` and without it. `*` marks one that sticks to `a`.
    fn routes(backends: &str, read_only: &str) -> Routes<'static> {
        let names = |text: &str| Vec::from_iter(text.split_terminator(',').map(ToOwned::to_owned));
        let route = |text: &str| {
            let (with, without) = text.trim_start_matches('*').split_once('/').unwrap();
            let is_stuck = text.starts_with('*');
            Route {
                balancer: String::new(),
                backend: text.to_owned(),
                with: names(with),
                without: names(without),
                spare: Vec::new(),
                is_stuck,
            }
        };
        Routes {
            node: "a",
            routes: backends.split(' ').map(route).collect(),
            read_only: names(read_only).into_iter().collect(),
            unread: BTreeSet::new(),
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
            ("*a,b,c/b,c", "c", Some("c")),
            ("*a,b,c/b,c", "", None),
            ("a/", "", None),
        ] {
            let routes = routes(backends, read_only);
            assert_eq!(routes.broken_by_drain(None).map(|(_, heir)| heir.as_str()), heir, "{backends} {read_only}");
        }
    }

    #[test]
    fn a_node_that_cannot_be_read_does_not_count_as_writable() {
        let with_unread_b =
            |backends, read_only| Routes { unread: ["b".to_owned()].into(), ..routes(backends, read_only) };
        assert_eq!(with_unread_b("a/b", "").check_drain(None).unwrap_err().trouble, Trouble::Unreachable);
        assert_eq!(with_unread_b("a/c b/b", "c").check_drain(None).unwrap_err().trouble, Trouble::Refused);
        assert!(with_unread_b("a/c", "").check_drain(None).is_ok());
        assert!(with_unread_b("a/c b/b", "").broken_by_read_only().is_some());
    }

    #[test]
    fn a_standby_counts_as_writable_only_for_the_sessions_that_a_drain_moves() {
        assert!(routes("a/b c/c", "b,c").broken_by_drain(Some("b")).is_none());
        assert!(routes("*a,b,c/b,c b/b", "b,c").broken_by_drain(Some("b")).is_some());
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
            ("*a,b/b", "", false),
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
