//! The plan of an upgrade: which nodes, in which order, from where to where, and what the checks say.

use serde::{Deserialize, Serialize};

use super::check_names::{Check, Subject};
use super::gcache::TransferForecast;
use super::{Runs, Step, Surroundings, Target, Turn, checks, packages};
use crate::plan::check::Verdict;
use crate::plan::facts::{NodeObservation, seen_nodes};
use crate::run::Direction;
use crate::sql::ServerVersion;

/// What will be done, and whether it may be.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UpgradePlan {
    /// The version of this format.
    pub v: u32,
    /// Up or back.
    pub direction: Direction,
    /// The version that every node will run.
    pub target: Target,
    /// The nodes in the order in which they are taken: those that are half-way first, then those that any balancer can let
    /// go of, the writer last.
    pub nodes: Vec<NodePlan>,
    pub checks: Vec<Check>,
    /// Whether there will be a way back, in a sentence.
    pub way_back: String,
    /// The conditions that were accepted.
    #[serde(default)]
    pub accepted: Vec<String>,
    /// For how long the cluster is watched after the last node, in seconds.
    #[serde(default)]
    pub watch_seconds: u64,
    /// How long each node is expected to be out of service, in seconds; 0 in plans of earlier versions.
    #[serde(default)]
    pub away_seconds: f64,
    /// How long each node serves before the next one goes, in seconds.
    #[serde(default)]
    pub settle_seconds: f64,
}

/// What will be done to one node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodePlan {
    pub name: String,
    /// The server's version now; `None` when it does not answer.
    pub version: Option<String>,
    /// The provider's version now.
    pub provider: Option<String>,
    /// The first step that the node needs; `None` when it runs the target and nothing is left to do.
    pub begin: Option<Step>,
    /// Whether an earlier run may have left the node out of service.
    #[serde(default)]
    pub half_done: bool,
    /// Whether most transactions begin on this node.
    pub writer: bool,
    /// The load balancers that sent it no sessions before, and will not afterwards.
    #[serde(default)]
    pub out_of_service: Vec<String>,
    /// How the node is expected to come back.
    pub transfer: TransferForecast,
    /// For how long the other nodes keep write sets at the present rate, in seconds.
    pub window_seconds: Option<f64>,
}

impl UpgradePlan {
    /// The nodes on which something is left to do.
    pub fn turns(&self) -> Vec<Turn> {
        let turn = |node: &NodePlan| Some(Turn { node: node.name.clone(), begin: node.begin?, open: node.half_done });
        self.nodes.iter().filter_map(turn).collect()
    }

    /// One line for the list of runs.
    pub(crate) fn title(&self) -> String {
        let (nodes, target) = (self.turns().len(), &self.target);
        match self.direction {
            _ if target.restart => format!("restart {nodes} nodes"),
            Direction::Forward => format!("upgrade {nodes} nodes to {target}"),
            Direction::Back => format!("roll back {nodes} nodes to {target}"),
        }
    }

    /// Whether a node goes to another series.
    pub(crate) fn changes_series(&self) -> bool {
        let mut versions = self.nodes.iter().filter_map(|node| node.version.as_deref()?.parse::<ServerVersion>().ok());
        versions.any(|version| version.series() != self.target.version.series())
    }

    /// How long the upgrade is expected to take in all, in seconds; `None` where the plan does not say.
    pub(crate) fn expected_seconds(&self) -> Option<f64> {
        #[allow(clippy::cast_precision_loss, reason = "a few nodes, and less than a day")]
        let (turns, watch) = (self.turns().len() as f64, self.watch_seconds as f64);
        (self.away_seconds > 0.0).then_some(turns * (self.away_seconds + self.settle_seconds) + watch)
    }

    /// Whether every node runs the target already.
    pub(crate) fn is_done(&self) -> bool {
        self.nodes.iter().all(|node| node.begin.is_none())
    }

    /// Whether a load balancer sent the node no sessions when the plan was made, so that it will not afterwards either.
    pub(crate) fn found_out_of(&self, balancer: &str, node: &str) -> bool {
        let planned = self.nodes.iter().find(|planned| planned.name == node);
        planned.is_some_and(|planned| planned.out_of_service.iter().any(|label| label == balancer))
    }

    /// Whether `--accept` overrules a check.
    pub(super) fn overrules(&self, check: &Check) -> bool {
        check.acceptable && self.accepted.contains(&check.code)
    }

    /// The worst finding that was not accepted.
    pub fn verdict(&self) -> Verdict {
        let open = || self.checks.iter().filter(|check| !self.overrules(check));
        // A refusal says more than a gap: it holds whatever the gap hides.
        if open().any(|check| check.verdict == Verdict::Failed) {
            return Verdict::Failed;
        }
        open().map(|check| check.verdict).max().unwrap_or(Verdict::Passed)
    }

    /// The checks that stand in the way.
    pub(crate) fn obstacles(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().filter(|check| check.verdict >= Verdict::Failed && !self.overrules(check))
    }
}

pub(crate) fn make(
    nodes: &[NodeObservation],
    around: &Surroundings,
    target: &Target,
    direction: Direction,
    accepted: &[String],
) -> UpgradePlan {
    let half_done = |name: &str| around.half_done.iter().position(|node| node == name);
    let writer = writer(nodes);
    let mixed = seen_nodes(nodes).any(|(_, facts)| target.runs_on(&facts.version_text) == Runs::No);
    // Somebody has said that a revision which no server shows is to be installed.
    let again = target.restart || accepted.iter().any(|code| code == packages::REVISION);
    let mut planned: Vec<NodePlan> = nodes
        .iter()
        .map(|node| {
            let name = node.node.as_str();
            let facts = node.facts.as_ref().ok();
            let runs = facts.map(|facts| match target.runs_on(&facts.version_text) {
                Runs::Unknown if !again => Runs::Yes,
                runs => runs,
            });
            let (transfer, window_seconds) = checks::forecast(nodes, name, around.away_seconds);
            NodePlan {
                name: name.to_owned(),
                version: facts.map(|facts| facts.version_text.clone()),
                provider: facts.map(|facts| facts.provider_version.clone()),
                begin: begin(runs, half_done(name).is_some(), mixed),
                half_done: half_done(name).is_some(),
                writer: writer == Some(name),
                // What a run that was broken off has taken out is put back in the end.
                out_of_service: match half_done(name) {
                    Some(_) => Vec::new(),
                    None => around.out_of_service.get(name).cloned().unwrap_or_default(),
                },
                transfer,
                window_seconds,
            }
        })
        .collect();
    // Nodes that run the target are verified before another one is taken.
    planned.sort_by_key(|node| {
        let last = around.last.contains(&node.name);
        (half_done(&node.name).is_none(), node.begin.is_some_and(|step| step < Step::Stop), last, node.writer)
    });
    let pending: Vec<String> = planned
        .iter()
        .filter(|node| node.begin.is_some_and(|step| step < Step::Join))
        .map(|node| node.name.clone())
        .collect();
    let checks = checks::all(&Subject { nodes, around, target, direction, pending: &pending });
    UpgradePlan {
        v: 1,
        direction,
        target: target.clone(),
        way_back: way_back(nodes, target, direction),
        nodes: planned,
        checks,
        accepted: accepted.to_vec(),
        watch_seconds: 0,
        away_seconds: around.away_seconds,
        settle_seconds: 0.0,
    }
}

/// The node on which most transactions begin, when any begin at all.
fn writer(nodes: &[NodeObservation]) -> Option<&str> {
    seen_nodes(nodes)
        .map(|(name, facts)| (name, facts.rates.replicated))
        .filter(|(_, rate)| *rate > 0.0)
        .max_by(|(_, a), (_, b)| a.total_cmp(b))
        .map(|(name, _)| name)
}

/// The first step that a node needs. `runs` is `None` for one that does not answer.
pub(super) fn begin(runs: Option<Runs>, half_done: bool, mixed: bool) -> Option<Step> {
    match runs {
        // A node that somebody upgraded by hand gets what may be missing: tables, verification, a look at its log.
        Some(Runs::Yes) => (half_done || mixed).then_some(Step::Join),
        // It may have been stopped by the run that left it, or be starting, or wait for a state transfer: it is
        // stopped for certain before whatever is installed is replaced.
        None if half_done => Some(Step::Stop),
        _ => Some(Step::Check),
    }
}

fn way_back(nodes: &[NodeObservation], target: &Target, direction: Direction) -> String {
    if target.restart {
        return "Put the configuration back, and restart again.".to_owned();
    }
    if direction == Direction::Back {
        return "This is the rollback. The upgrade can be repeated afterwards.".to_owned();
    }
    let series = seen_nodes(nodes).all(|(_, facts)| facts.version.series() == target.version.series());
    if !series {
        return "The point of no return is the installation on the first node. After it, that node goes back only by a full \
                transfer into an empty data folder, by hand. Once the last node is installed, only a backup goes back."
            .to_owned();
    }
    let protocol = seen_nodes(nodes).filter_map(|(_, facts)| facts.group_protocol).max();
    let now = protocol.map_or("a later group protocol".to_owned(), |now| format!("a group protocol above {now}"));
    format!(
        "`schema upgrade run --rollback`, as long as the provider's package stays as it is. If the upgrade also brings \
         a provider with {now}, no rollback is possible once the last node is upgraded."
    )
}

#[cfg(test)]
mod tests;
