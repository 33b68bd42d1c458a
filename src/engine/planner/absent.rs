//! Finds the nodes that are known to be away. DDL on each node would cost them an SST, so it needs `--gone-node`.
//!
//! A node that is no member is known from one of these:
//!
//! - the configuration;
//! - the last 100 runs in the journal, unless one of them has given it up or another node has replaced it;
//! - HAProxy, ProxySQL or MaxScale, where it is a server that gets no sessions. If `nodes` lists the cluster, a server that has
//!   not answered since HAProxy's start counts as a spare place, unless it is a `backup`.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::cluster::{ClusterError, Connector, Session, quote_name};
use crate::config::Settings;
use crate::ddl::ast::Kind;
use crate::engine::runtime::away;
use crate::plan::Plan;
use crate::plan::check::{Finding, Verdict};
use crate::plan::setup_notes::ONLY_BY_SST;
use crate::reason_code::ReasonCode;

const CHECK: &str = "away";
/// How long the balancers may take to answer. The barrier protects a node also if nobody knew of it.
const BALANCER_TIMEOUT: Duration = Duration::from_secs(2);
/// How many runs are searched for earlier members. Those in TOI alone may have run without a node, unasked.
const RUNS: usize = 100;

/// Writes into the plan which nodes are away, and which of them the user has given up.
pub(super) async fn note(connector: &Connector, settings: &Settings, plan: &mut Plan) {
    plan.without = names(connector, true);
    plan.away = match may_need_barrier(plan) {
        true => known_absent_nodes(connector, settings).await,
        false => names(connector, false),
    };
}

/// Whether a run may do something on each node. It deletes large files in that way if no node is away, also where TOI would do.
pub(crate) fn may_need_barrier(plan: &Plan) -> bool {
    let drops = plan.statements.iter().any(|it| matches!(it.effect.kind, Kind::DropTable | Kind::TruncateTable));
    drops || plan.runs_node_by_node()
}

fn names(connector: &Connector, are_gone: bool) -> Vec<String> {
    connector.away().iter().filter(|node| node.is_gone == are_gone).map(|node| node.name.clone()).collect()
}

/// The nodes that the configuration, a balancer or a recent run knows, and that are neither members nor given up.
pub(crate) async fn known_absent_nodes(connector: &Connector, settings: &Settings) -> Vec<String> {
    let mut found = names(connector, false);
    // The sources have different names for one node, so each counts only for as many as it knows beyond the others.
    for source in
        [absent_known_to_runs(connector, settings).await, absent_known_to_balancers(connector, settings).await]
    {
        let counted = [names(connector, true), found.clone()].concat();
        let more = source.len().saturating_sub(counted.len());
        found.extend(source.into_iter().filter(|name| !counted.contains(name)).take(more));
    }
    found
}

async fn absent_known_to_balancers(connector: &Connector, settings: &Settings) -> Vec<String> {
    let Ok(fleet) = away::fleet(&settings.balancers, connector, 0) else { return Vec::new() };
    let views = tokio::time::timeout(BALANCER_TIMEOUT, fleet.observe()).await.unwrap_or_default();
    let of_each = views.into_iter().filter_map(|(_, view)| view.ok()).map(|view| {
        // Beside a list of all nodes, a server that has never answered is a spare place.
        let nodes = view.down.into_iter().filter(|server| settings.nodes.is_empty() || !server.is_unused);
        BTreeSet::from_iter(nodes.map(|server| server.name))
    });
    of_each.max_by_key(BTreeSet::len).into_iter().flatten().collect()
}

async fn absent_known_to_runs(connector: &Connector, settings: &Settings) -> Vec<String> {
    let sql = format!(
        "SELECT JSON_EXTRACT(plan, '$.nodes'), JSON_EXTRACT(plan, '$.without') FROM {}.run WHERE kind = 'apply' ORDER BY id \
         DESC LIMIT {RUNS}",
        quote_name(&settings.journal.database)
    );
    let list = |json: Option<String>| json.and_then(|json| serde_json::from_str(&json).ok()).unwrap_or_default();
    let read = async |session: &mut Session| -> Result<Vec<PastRun>, ClusterError> {
        let rows = session.query(&sql).await?;
        rows.iter().map(|row| Ok(PastRun { nodes: list(row.get(0)?), without: list(row.get(1)?) })).collect()
    };
    let Some(node) = connector.nodes().first() else { return Vec::new() };
    // There may be no journal yet, or the account may only plan.
    let runs = connector.observe(node, read).await.unwrap_or_default();
    former_members(runs, &Vec::from_iter(connector.nodes().iter().map(|node| node.name.clone())))
}

struct PastRun {
    nodes: Vec<String>,
    without: Vec<String>,
}

/// The nodes that are no `members`, of the latest run that had more. Runs before one with `--gone-node` do not count.
fn former_members(latest_first: Vec<PastRun>, members: &[String]) -> Vec<String> {
    for PastRun { nodes, without } in latest_first {
        if let more @ 1.. = nodes.len().saturating_sub(members.len()) {
            return nodes.into_iter().filter(|name| !members.contains(name)).take(more).collect();
        }
        if !without.is_empty() {
            break;
        }
    }
    Vec::new()
}

/// What the nodes that are away mean for a plan.
pub(super) fn finding(plan: &Plan) -> Option<Finding> {
    let all = [&plan.away[..], &plan.without].concat().join(", ");
    let warning = |saw: String, advice: &str| Finding::note(CHECK, ReasonCode::NodeAway, saw, advice);
    Some(match plan.runs_node_by_node() {
        false if all.is_empty() => return None,
        false => warning(format!("Out of the cluster: {all}. IST brings this change when the node returns."), ""),
        true if all.is_empty() => Finding::new(CHECK, Verdict::Passed, format!("No node is away. {ONLY_BY_SST}"), ""),
        true if plan.away.is_empty() => warning(
            format!("The run goes without {all}, which can then join only by a full state transfer (SST)."),
            "Delete grastate.dat in its data folder before you start it. Otherwise its first start fails. The run takes it \
             out of the load balancers, and `schema balancer check --admit` puts it back.",
        ),
        true => needs_consent(&plan.away),
    })
}

/// The finding that stops DDL on each node while these nodes are away.
pub(crate) fn needs_consent(away: &[String]) -> Finding {
    let saw = format!(
        "Node {} is out of the cluster, and would miss the part of this change that runs on each node.",
        away.join(", node ")
    );
    let advice = format!(
        "Bring it back first, or add `{}`. It can then join only by a full state transfer (SST), which copies all data \
         and can take hours.",
        away::gone_node_flags(away)
    );
    Finding { node: away.first().cloned(), ..Finding::new(CHECK, Verdict::Unseen, saw, advice) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missed_of(runs: &[(&str, &str)], members: &str) -> String {
        let list = |names: &str| Vec::from_iter(names.split_whitespace().map(str::to_owned));
        let runs = runs.iter().map(|(nodes, without)| PastRun { nodes: list(nodes), without: list(without) });
        former_members(runs.collect(), &list(members)).join(" ")
    }

    #[test]
    fn a_node_is_missed_until_it_is_given_up_or_replaced() {
        assert_eq!(missed_of(&[("n1 n2", ""), ("n1 n2 n3", "")], "n1 n2"), "n3");
        assert_eq!(missed_of(&[("n1 n2", "n3"), ("n1 n2 n3", "")], "n1 n2"), "");
        assert_eq!(missed_of(&[("n1 n2", "n3")], "n1"), "n2");
        assert_eq!(missed_of(&[("n1 n2 n3", "")], "n1 n2 n4"), "");
    }
}
