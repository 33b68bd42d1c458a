//! What a balancer says about the nodes behind it, in words that all kinds of balancers share.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::plan::Failover;

/// Where the clients of a balancer are, or those of all balancers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// By node: the connections that it holds there, idle ones included. `None` where it cannot count.
    pub connections: Option<BTreeMap<String, u64>>,
    /// How the balancer chooses the writer, if it sends writes to one node.
    pub failover: Option<Failover>,
    /// Its sessions share its connections, so it leaves a drained node by itself. Otherwise an open session stays where it is.
    pub shares_connections: bool,
    /// It tells the writer from the readers, and sends the writes of open sessions to a new writer.
    pub follows_roles: bool,
}

impl Traffic {
    /// The combined traffic of two balancers.
    #[must_use]
    pub(super) fn and(self, other: Self) -> Self {
        let connections = self.connections.zip(other.connections).map(|(mut sum, more)| {
            more.into_iter().for_each(|(node, count)| *sum.entry(node).or_default() += count);
            sum
        });
        let failover = match (self.failover, other.failover) {
            (Some(mut one), Some(other)) => {
                for (node, sessions) in &mut one.ranking {
                    *sessions +=
                        other.ranking.iter().filter(|(name, _)| name == node).map(|(_, more)| more).sum::<u64>();
                }
                Some(one)
            }
            (one, other) => one.or(other),
        };
        Self {
            connections,
            failover,
            shares_connections: self.shares_connections || other.shares_connections,
            follows_roles: self.follows_roles || other.follows_roles,
        }
    }

    /// Whether a standby has clients that belong with the writer. They come back to it when the standby is drained.
    pub(crate) fn has_clients_of_writer(&self, standby: &str, writer: &str) -> bool {
        self.failover.as_ref().is_some_and(|Failover { active, ranking }| {
            ranking.first().is_some_and(|(first, _)| first == writer)
                && (active == standby || ranking.iter().any(|(node, sessions)| node == standby && *sessions > 0))
        })
    }
}

/// The nodes to which a backend sends new sessions, with one node in rotation and without it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The balancer, by its label in messages.
    pub balancer: String,
    pub backend: String,
    pub with: Vec<String>,
    pub without: Vec<String>,
    /// Further backups, which may share the sessions with those of `without`. That shows only once the node is out.
    pub spare: Vec<String>,
    /// A stick table sends all sessions to the node, until a drain clears it.
    pub is_stuck: bool,
}

impl Route {
    /// Whether `node` gets all new sessions while it is in rotation.
    pub(crate) fn prefers(&self, node: &str) -> bool {
        self.with == [node]
    }

    /// Whether a drain of `node` moves all sessions of the backend.
    pub(crate) fn rests_on(&self, node: &str) -> bool {
        self.is_stuck || self.prefers(node)
    }
}

/// Everything that one balancer says at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct View {
    /// The balancer, by its label in messages.
    pub balancer: String,
    /// The balancer's kind, as in the configuration.
    pub kind: &'static str,
    /// One entry for each configured node behind this balancer.
    pub nodes: Vec<NodeView>,
    /// Users of the balancer's own health checks: their connections to a node are not clients.
    pub monitors: Vec<String>,
    /// Nodes that it could not drain now, and whose turn therefore comes last.
    pub last: Vec<String>,
    /// What a person should know about the balancer as a whole, one sentence each.
    pub notes: Vec<String>,
    /// The servers beside the nodes that get no sessions. They may be nodes that are away.
    #[serde(skip)]
    pub down: Vec<DownServer>,
    /// Empty where the balancer cannot tell.
    #[serde(skip)]
    pub services: Vec<Service>,
    #[serde(skip)]
    pub donors: Donors,
}

/// What a balancer does with the sessions on a node that serves a state transfer, as one does for each restart of another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Donors {
    /// As far as is known.
    #[default]
    Kept,
    KeptWithMariabackup,
    Dropped,
}

impl Donors {
    pub(crate) fn are_dropped_with(self, sst_method: &str) -> bool {
        self == Self::Dropped || self == Self::KeptWithMariabackup && sst_method != "mariabackup"
    }
}

/// What clients of a balancer rely on: a backend, a host group or a service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Service {
    /// In the balancer's words: `backend galera`.
    pub name: String,
    /// The servers that take its sessions, now or as backups. A node stands here under its own name.
    pub serving: Vec<String>,
    /// It writes to the server that has the writer's role, and none of these has it.
    pub lacks_writer: bool,
    /// A monitor gives it each node that loses its `read_only`.
    pub follows_read_only: bool,
}

impl Service {
    /// What its clients wait for in vain.
    pub(super) fn lack(&self) -> Option<&'static str> {
        if self.serving.is_empty() { Some("its last server") } else { self.lacks_writer.then_some("its writer") }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DownServer {
    /// The balancer's name for it.
    pub name: String,
    /// The balancer knows that it has never answered a client, and it is no standby.
    pub is_unused: bool,
}

impl View {
    /// The balancer's view of `node`, if the node is behind this balancer.
    pub fn node(&self, node: &str) -> Option<&NodeView> {
        self.nodes.iter().find(|view| view.node == node)
    }

    /// Whether `node` takes new sessions here, now or as soon as its better places are gone.
    pub fn serves(&self, node: &str) -> bool {
        self.node(node).is_some_and(|seen| seen.standing.is_usable())
    }

    /// The nodes other than `node` that take new sessions now, or would as soon as `node` does not (backups).
    pub(crate) fn others_usable<'a>(&'a self, node: &'a str) -> impl Iterator<Item = &'a str> {
        self.nodes.iter().filter(move |view| view.node != node && view.standing.is_usable()).map(|view| &*view.node)
    }
}

/// What one balancer says about one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeView {
    pub node: String,
    /// The best of the standings of its places: a node that serves in one backend serves.
    pub standing: Standing,
    /// Sessions on the node through this balancer now; `None` when the balancer cannot count them.
    pub sessions: Option<u64>,
    /// Where the node stands: one entry for a backend, host group or the like.
    pub places: Vec<BalancerEntry>,
}

impl NodeView {
    /// Sums up what is known of each place.
    pub fn of(node: impl Into<String>, places: Vec<BalancerEntry>) -> Self {
        let standing = places.iter().map(|place| place.standing).min().unwrap_or(Standing::Unknown);
        let sessions = if places.is_empty() { None } else { places.iter().map(|place| place.sessions).sum() };
        Self { node: node.into(), standing, sessions, places }
    }

    /// Client errors that the balancer has counted on this node since it started, where it counts them.
    pub fn errors(&self) -> Option<u64> {
        self.places.iter().map(|place| place.errors).sum()
    }
}

/// One place of a node in a balancer: a server in a backend, a row in a host group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct BalancerEntry {
    /// The name that the balancer's own tools use: `galera/n1`.
    pub name: String,
    /// Whether new sessions go to this place.
    pub standing: Standing,
    /// The balancer's own word for the state: `UP`, `DRAIN`, `OFFLINE_SOFT`, `Master, Running`.
    pub status: String,
    /// The weight, where the balancer has weights.
    pub weight: Option<u64>,
    /// Sessions now, where the balancer counts them.
    pub sessions: Option<u64>,
    /// Connections and answers that failed since the balancer started, where it counts them.
    pub errors: Option<u64>,
}

/// What a balancer does with new sessions for a place. The order is from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Standing {
    /// New sessions go to the node.
    Serving,
    /// Healthy, and new sessions go there only when the others cannot take them.
    Backup,
    /// No new sessions; existing sessions may stay.
    Draining,
    /// Taken out by an administrator.
    Maintenance,
    /// A health check says that the node is down.
    Down,
    /// The balancer does not say.
    Unknown,
}

impl Standing {
    /// Whether new sessions go there now, or would when no better place is left.
    pub fn is_usable(self) -> bool {
        matches!(self, Self::Serving | Self::Backup)
    }

    /// The word for people.
    pub fn word(self) -> &'static str {
        match self {
            Self::Serving => "serving",
            Self::Backup => "backup",
            Self::Draining => "draining",
            Self::Maintenance => "maintenance",
            Self::Down => "down",
            Self::Unknown => "unknown",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(standing: Standing, sessions: Option<u64>) -> BalancerEntry {
        BalancerEntry { name: "b/s".into(), standing, status: String::new(), weight: None, sessions, errors: None }
    }

    #[test]
    fn a_node_that_serves_somewhere_serves() {
        let view = NodeView::of("n1", vec![place(Standing::Down, Some(1)), place(Standing::Serving, Some(2))]);
        assert_eq!((view.standing, view.sessions), (Standing::Serving, Some(3)));
    }

    #[test]
    fn sessions_that_one_place_cannot_count_are_unknown_for_the_node() {
        assert_eq!(
            NodeView::of("n1", vec![place(Standing::Down, None), place(Standing::Down, Some(2))]).sessions,
            None
        );
        let nowhere = NodeView::of("n1", vec![]);
        assert_eq!((nowhere.standing, nowhere.sessions), (Standing::Unknown, None));
    }
}
