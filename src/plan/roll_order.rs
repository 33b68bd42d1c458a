//! Which node the clients write to, and what follows for a roll: the order of the nodes, and what a person must know before it.

use super::check::{Finding, Verdict};
use super::facts::{NodeObservation, seen_node, seen_nodes};
use super::{AfterDrainTimeout, Override, Plan, Writer};
use crate::consent::{Question, Risk, Subject};
use crate::reason_code::ReasonCode;

/// How a load balancer chooses the one node that takes writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failover {
    /// The node that takes the writes now.
    pub active: String,
    /// The nodes in the balancer's order of preference, each with its session count. Empty where the balancer fails back by
    /// itself.
    pub ranking: Vec<(String, u64)>,
}

/// The single writer node, according to the load balancer or else to `read_only`. `pinned`: no balancer moves sessions by itself.
pub(crate) fn writer(nodes: &[NodeObservation], failover: Option<&Failover>, pinned: bool) -> Option<Writer> {
    let is_read_only = |name: &str| seen_node(nodes, name).is_some_and(|facts| facts.is_on("read_only"));
    let names = || seen_nodes(nodes).map(|(name, _)| name);
    let node = match failover.filter(|failover| !is_read_only(&failover.active)) {
        Some(failover) => failover.active.as_str(),
        None if names().any(is_read_only) => names().find(|name| !is_read_only(name))?,
        None => return None,
    };
    let ranked = failover.iter().flat_map(|failover| &failover.ranking).map(|(name, _)| name.as_str());
    let standby = ranked.chain(names().filter(|name| !is_read_only(name))).chain(names()).find(|name| *name != node);
    let read_only_standby = standby.filter(|name| is_read_only(name)).map(ToOwned::to_owned);
    let standby_refuses_locks = standby.and_then(|name| seen_node(nodes, name)?.global("read_only")) == Some("NO_LOCK");
    Some(Writer { node: node.to_owned(), pinned, read_only_standby, standby_refuses_locks })
}

/// The nodes in the order of a roll. The writer goes last: so it moves only twice, and rows flow from the old schema to the new one
/// for as long as possible.
pub(crate) fn roll_order(nodes: &[NodeObservation], writer: Option<&Writer>) -> Vec<String> {
    let mut order: Vec<&NodeObservation> = nodes.iter().collect();
    order.sort_by_key(|node| (node.facts.is_err(), writer.is_some_and(|writer| writer.node == node.node)));
    order.into_iter().map(|node| node.node.clone()).collect()
}

/// The advice for pooled connections that do not leave a drained node.
pub(crate) const POOL_ADVICE: &str = "For a roll, let the pool renew its connections within `drain_timeout`. Or set \
    move_pools = true under [policy], which closes each between two transactions; requests then fail unless the pool tests \
    before every use (docs/deploy/connections.md).";

/// The advice for sessions that ProxySQL keeps on a drained node.
pub(crate) const PINNED_SESSION_ADVICE: &str = "By default ProxySQL pins a session that reads @@ variables, as Connector/J does: \
    add a query rule with match_digest='^SELECT (@@[^@]+)+$', multiplex=2. It also pins one that keeps inserting ids: set \
    mysql-auto_increment_delay_multiplex=0, but only if LAST_INSERT_ID() is never used outside the INSERT's transaction. \
    User variables, temporary tables and GET_LOCK pin too.";

/// The check for clients that bypass the balancers.
pub(crate) const BYPASS_CHECK: &str = "bypass";

/// The finding that says how RSU moves the single writer's clients.
pub(crate) fn writer_move_finding(plan: &Plan) -> Option<Finding> {
    let node = &plan.writer.as_ref().filter(|writer| writer.pinned)?.node;
    let pace = if plan.policy.move_pools { " Each move takes about a second." } else { "" };
    let saw = format!(
        "Node {node} is the only writer. Its clients move to a standby during its turn, and back after it.{pace}"
    );
    Some(Finding { node: Some(node.clone()), ..Finding::new("writer", Verdict::Passed, saw, "") })
}

/// The finding for connections that stay on these nodes. `is_proven`: they were watched for all of `drain_timeout`.
pub(crate) fn staying_clients_finding(
    plan: &Plan,
    nodes: &[&str],
    (count, who): (usize, &str),
    is_proven: bool,
    advice: &str,
) -> Finding {
    let seconds = plan.policy.drain_timeout.as_secs();
    let writer = plan.writer.as_ref().map(|writer| &writer.node).filter(|node| nodes == [node.as_str()]);
    let (check, place) = match writer {
        Some(node) => ("writer", format!("the writer {node}")),
        None => ("pools", nodes.join(", ")),
    };
    let is_forced = plan.wanted == Override::Rsu;
    let advice = format!("{}{advice}", if is_forced { "`--method shadow-table` needs no drain. " } else { "" });
    let finding = if is_proven {
        let saw = format!("{count} connection(s) have stayed on {place} for {seconds} s (drain_timeout): {who}.");
        Finding::new(check, Verdict::Failed, format!("{saw} A roll would stop there."), advice)
    } else {
        let then = match plan.policy.after_drain_timeout {
            AfterDrainTimeout::Stop if is_forced => "the run is refused before it begins",
            AfterDrainTimeout::Stop => "`apply` takes a shadow table instead, or else refuses",
            _ => "a drain closes them. Until then, transactions on two nodes can conflict (error 1213)",
        };
        let saw = format!("{count} connection(s) on {place} are in use, and may belong to a pool: {who}.");
        Finding::note(
            check,
            ReasonCode::PoolConnections,
            format!("{saw} If they stay for {seconds} s, {then}."),
            advice,
        )
    };
    Finding { node: writer.cloned(), ..finding }
}

/// The finding for clients that bypass every configured balancer. `write`: they are active, and the node has no other clients.
pub(crate) fn bypass_finding(plan: &Plan, node: &str, (count, who): (u64, &str), write: bool) -> Finding {
    let saw = format!(
        "{count} client connection(s) of node {node} bypass every configured load balancer, so a drain does not keep them \
         away. Its clients are {who}."
    );
    let advice =
        "Add their balancer as a [[balancer]], name the users in [policy] ignore_users, or move them yourself.";
    let finding = match write {
        true => {
            Finding::harm(BYPASS_CHECK, plan, Question::new(Risk::NoBalancer, &Subject::CLUSTER, saw).safer(advice))
        }
        false => Finding::note(BYPASS_CHECK, ReasonCode::ClientsBypass, saw, advice),
    };
    finding.on(node)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::facts::healthy;

    #[test]
    fn a_standby_gets_its_own_read_only_back() {
        for value in ["ON", "NO_LOCK"] {
            let mut nodes = ["n1", "n2"].map(healthy);
            nodes[1].facts.as_mut().unwrap().globals.insert("read_only".to_owned(), value.to_owned());
            assert_eq!(writer(&nodes, None, true).unwrap().standby_read_only(), value);
        }
    }

    #[test]
    fn the_writer_goes_last_and_a_standby_with_read_only_is_named() {
        let failover = |ranking: [&str; 3]| Failover {
            active: ranking[0].to_owned(),
            ranking: ranking.map(|name| (name.to_owned(), 0)).to_vec(),
        };
        for (read_only, failover, order, standby) in [
            ("", None, "n1 n2 n3", None),
            ("", Some(failover(["n2", "n1", "n3"])), "n1 n3 n2", None),
            ("n2 n3", None, "n2 n3 n1", Some("n2")),
            ("n2", None, "n2 n3 n1", None),
            ("n3", Some(failover(["n1", "n3", "n2"])), "n2 n3 n1", Some("n3")),
        ] {
            let mut nodes = ["n1", "n2", "n3"].map(healthy);
            for node in nodes.iter_mut().filter(|node| read_only.contains(&node.node)) {
                node.facts.as_mut().unwrap().globals.insert("read_only".to_owned(), "ON".to_owned());
            }
            let writer = writer(&nodes, failover.as_ref(), true);
            assert_eq!(roll_order(&nodes, writer.as_ref()).join(" "), order, "{read_only}");
            assert_eq!(writer.and_then(|writer| writer.read_only_standby).as_deref(), standby, "{read_only}");
        }
    }
}
