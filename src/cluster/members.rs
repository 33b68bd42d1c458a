//! Who the members of the cluster are now, by Galera's own view.

use std::collections::BTreeSet;

use super::discover::reported_address;
use super::{ClusterError, Connector, Node, Session};
use crate::wsrep_status::WsrepStatus;

/// `wsrep_local_state` of a donor, and of a node that a backup or an operator has desynced.
const DESYNCED: u64 = 2;

/// One membership of the primary component. Each node that joins or leaves makes a new one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct View {
    /// The cluster's UUID.
    pub(crate) cluster: String,
    number: u64,
    /// Where each member takes clients. An arbitrator's address is empty.
    addresses: Vec<String>,
}

/// What a node says about its place in the primary component.
#[derive(Clone, Debug)]
pub(crate) struct Seat {
    view: View,
    /// The node's place in the view's addresses.
    index: u64,
    presence: Presence,
}

impl Seat {
    /// `None` for a node that is in no primary component.
    pub(crate) async fn read(session: &mut Session) -> Result<Option<Self>, ClusterError> {
        Ok(Self::of(&session.wsrep_status().await?))
    }

    fn of(status: &WsrepStatus) -> Option<Self> {
        let view = View {
            cluster: status.text("wsrep_cluster_state_uuid").to_owned(),
            number: status.number("wsrep_cluster_conf_id"),
            addresses: status.text("wsrep_incoming_addresses").split(',').map(|it| it.trim().to_owned()).collect(),
        };
        let presence = match status.is_ready() {
            true if status.is_synced() => Presence::Synced,
            true if status.number("wsrep_local_state") == DESYNCED => Presence::Desynced,
            _ => Presence::Joining,
        };
        let index = status.number("wsrep_local_index");
        (status.text("wsrep_cluster_status") == "Primary").then_some(Self { view, index, presence })
    }
}

/// How a node that was asked belongs to the cluster. The order is from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Presence {
    /// It does not answer, or is in no primary component.
    Away,
    /// It sees other members than the rest do: it lags behind a change, or is a cluster of its own.
    Apart,
    Joining,
    Desynced,
    Synced,
}

/// The members of the cluster, held against a list of nodes.
#[derive(Clone, Debug)]
pub(crate) struct Members {
    /// The view that most of the nodes have; `None` if none is in a primary component.
    pub(crate) view: Option<View>,
    nodes: Vec<(String, Presence)>,
    /// The addresses of the members with data that are none of the nodes that have answered.
    unnamed: Vec<String>,
}

impl Members {
    /// Asks all nodes of the connector.
    pub(crate) async fn read(connector: &Connector) -> Self {
        Self::of(connector.nodes(), connector.observe_all(Seat::read).await)
    }

    /// `seats` are the answers of `nodes`, in their order.
    pub(crate) fn of(nodes: &[Node], seats: Vec<Result<Option<Seat>, ClusterError>>) -> Self {
        let seats: Vec<Option<Seat>> = seats.into_iter().map(|seat| seat.ok().flatten()).collect();
        let views = || seats.iter().flatten().map(|seat| &seat.view);
        let view = views().max_by_key(|view| (views().filter(|other| other == view).count(), view.number));
        let presence = |seat: &Option<Seat>| match seat {
            None => Presence::Away,
            Some(seat) if Some(&seat.view) != view => Presence::Apart,
            Some(seat) => seat.presence,
        };
        let in_view = seats.iter().flatten().filter(|seat| Some(&seat.view) == view);
        let taken: BTreeSet<u64> = in_view.map(|seat| seat.index).collect();
        let places = (0..).zip(view.into_iter().flat_map(|view| &view.addresses));
        let unnamed = places.filter(|(index, address)| !taken.contains(index) && !address.is_empty());
        Self {
            view: view.cloned(),
            nodes: nodes.iter().zip(&seats).map(|(node, seat)| (node.name.clone(), presence(seat))).collect(),
            unnamed: unnamed.map(|(_, address)| address.clone()).collect(),
        }
    }

    /// The names of the nodes whose presence is worse than `least`.
    pub(crate) fn names_below_presence(&self, least: Presence) -> Vec<&str> {
        self.nodes.iter().filter(|(_, presence)| *presence < least).map(|(name, _)| name.as_str()).collect()
    }

    /// Whether a node of this name has answered as a member.
    pub(crate) fn has(&self, node: &str) -> bool {
        self.nodes.iter().any(|(name, presence)| name == node && *presence >= Presence::Joining)
    }

    /// Whether the node shares the view of most nodes with another one, where there is another.
    pub(crate) fn is_in_majority_with_peer(&self, node: &str) -> bool {
        self.has(node)
            && (self.nodes.len() == 1 || self.nodes.iter().any(|(other, _)| other != node && self.has(other)))
    }

    /// Whether the node is in one primary component, and the others are in another.
    pub(crate) fn is_in_other_component(&self, node: &str) -> bool {
        let away = self.names_below_presence(Presence::Apart);
        !self.is_in_majority_with_peer(node) && !away.contains(&node) && self.nodes.len() > away.len() + 1
    }

    /// Whether every member has answered, so that the nodes which have not are certainly out of the cluster.
    pub(crate) fn have_all_answered(&self) -> bool {
        self.view.is_some() && self.unnamed.is_empty()
    }

    /// Whether a node is out of the cluster. One that receives an SST does not answer either, but is a member.
    pub(crate) fn lack_a_node(&self) -> bool {
        self.names_below_presence(Presence::Joining).len() > self.unnamed.len()
    }

    /// A sentence on why the members are not just these nodes, each with at least this presence. `None` if they are.
    pub(crate) fn obstacle(&self, least: Presence) -> Option<String> {
        let worst = self.nodes.iter().filter(|(_, presence)| *presence < least).min_by_key(|(_, presence)| *presence);
        Some(match (worst, self.unnamed.first()) {
            (Some((name, Presence::Away)), _) if self.lack_a_node() => format!("Node {name} is out of the cluster."),
            (Some((name, Presence::Away)), _) => format!("Node {name} does not answer. It may be receiving an SST."),
            (Some((name, Presence::Apart)), _) => format!("Node {name} sees other members than the rest."),
            (_, Some(address)) => format!(
                "A new member at {address} is not Synced yet, or cannot be reached. If it has another address, add it to \
                 `nodes` in the configuration, and resume the run with that."
            ),
            (Some((name, Presence::Joining)), _) => format!("Node {name} has not caught up with the cluster yet."),
            (Some((name, _)), _) => format!("Node {name} is desynced, for a backup or as the donor of an SST."),
            (None, None) => return None,
        })
    }

    /// The Synced members that are not among the connector's nodes. They are sought where the configuration has a node
    /// that was away, and then at the addresses that they report.
    pub(crate) async fn newcomers(&self, connector: &Connector) -> Vec<Node> {
        let (Some(view), Some(first)) = (&self.view, connector.nodes().first()) else { return Vec::new() };
        let configured = connector.away().iter().filter_map(|away| Some((Some(&away.name), away.address.clone()?)));
        let addresses = self.unnamed.iter().filter(|address| *address != "AUTO");
        let reported = addresses.filter_map(|address| Some((None, reported_address(address, &first.address)?)));
        let (mut found, mut taken) = (Vec::<Node>::new(), BTreeSet::new());
        for (name, address) in configured.chain(reported) {
            if found.len() == self.unnamed.len() {
                break;
            }
            let candidate = Node { name: address.to_string(), address };
            let Ok((Some(seat), own_name)) = connector.observe(&candidate, read_seat_and_name).await else { continue };
            let is_unnamed = view.addresses.get(seat.index as usize).is_some_and(|it| self.unnamed.contains(it));
            if seat.view == *view && seat.presence == Presence::Synced && is_unnamed && taken.insert(seat.index) {
                // Two members may have the same `wsrep_node_name`.
                let is_free = |name: &String| connector.nodes().iter().chain(&found).all(|node| node.name != *name);
                let name = name.cloned().or(own_name.filter(is_free)).unwrap_or(candidate.name);
                found.push(Node { name, address: candidate.address });
            }
        }
        found
    }
}

async fn read_seat_and_name(session: &mut Session) -> Result<(Option<Seat>, Option<String>), ClusterError> {
    Ok((Seat::read(session).await?, session.query("SELECT @@wsrep_node_name").await?.scalar()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each answer is the number of the view, its addresses, the node's index and its state.
    fn members(answers: &[Option<(u64, &str, u64, u64)>]) -> Members {
        let node = |number| Node { name: format!("n{number}"), address: "db:3306".parse().unwrap() };
        let seat = |(number, addresses, index, state): (u64, &str, u64, u64)| {
            let status = [
                ("wsrep_cluster_status", "Primary".to_owned()),
                ("wsrep_ready", "ON".to_owned()),
                ("wsrep_cluster_conf_id", number.to_string()),
                ("wsrep_incoming_addresses", addresses.to_owned()),
                ("wsrep_local_index", index.to_string()),
                ("wsrep_local_state", state.to_string()),
            ];
            Seat::of(&WsrepStatus::new(status.map(|(name, value)| (name.to_owned(), value)).to_vec()))
        };
        let nodes = Vec::from_iter((1..=answers.len()).map(node));
        Members::of(&nodes, answers.iter().map(|answer| Ok(answer.and_then(seat))).collect())
    }

    #[test]
    fn an_arbitrator_is_no_node_and_does_not_stand_in_for_one() {
        let mut answers = vec![Some((7, "a,,b", 0, 4)), Some((7, "a,,b", 2, 4))];
        assert_eq!(members(&answers).obstacle(Presence::Synced), None);
        answers.push(None);
        assert_eq!(members(&answers).obstacle(Presence::Synced).unwrap(), "Node n3 is out of the cluster.");
    }

    #[test]
    fn a_joiner_is_named_before_its_donor() {
        let seen = members(&[Some((7, "a,b,c", 0, 2)), Some((7, "a,b,c", 2, 4))]);
        assert!(seen.obstacle(Presence::Synced).unwrap().starts_with("A new member at b "));
        let seen = members(&[Some((7, "a,b", 0, 2)), None]);
        assert!(seen.obstacle(Presence::Synced).unwrap().starts_with("Node n2 does not answer."));
        assert!(!seen.lack_a_node() && !seen.have_all_answered());
    }

    #[test]
    fn a_node_that_is_a_cluster_of_its_own_is_no_member() {
        let seen = members(&[Some((9, "a", 0, 4)), Some((8, "b,c", 0, 4)), Some((8, "b,c", 1, 4))]);
        assert!(!seen.has("n1") && seen.has("n2") && seen.lack_a_node());
        assert!(
            seen.is_in_other_component("n1")
                && !seen.is_in_other_component("n2")
                && seen.is_in_majority_with_peer("n2")
        );
        let beside_an_arbitrator = members(&[Some((9, "a", 0, 4)), Some((8, "b,", 0, 4))]);
        assert!(beside_an_arbitrator.is_in_other_component("n1"));
        let last = members(&[Some((9, "a", 0, 4)), None, None]);
        assert!(
            !last.is_in_other_component("n1")
                && !last.is_in_other_component("n2")
                && !last.is_in_majority_with_peer("n1")
        );
    }

    #[test]
    fn a_desynced_member_is_in_the_way_only_where_all_must_be_synced() {
        let seen = members(&[Some((3, "a,b", 0, 4)), Some((3, "a,b", 1, 2))]);
        assert_eq!(
            (seen.obstacle(Presence::Desynced), seen.names_below_presence(Presence::Synced)),
            (None, vec!["n2"])
        );
    }
}
