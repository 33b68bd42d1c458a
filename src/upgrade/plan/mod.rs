//! The plan of an upgrade: which nodes, in which order, from where to where, and what the checks say.

use serde::{Deserialize, Serialize};

use super::check_names::{Check, Subject};
use super::gcache::{TransferForecast, forecast};
use super::{Protocols, Runs, SettingChange, Step, Surroundings, Target, Turn, checks, way_back};
use crate::consent::{self, Consent, Question, Risk, SiteQuestion};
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
    /// go of. Among those the operator's order holds; otherwise the writer is last.
    pub nodes: Vec<NodePlan>,
    pub checks: Vec<Check>,
    /// Whether there will be a way back, in a sentence.
    pub way_back: String,
    /// The user's answers.
    #[serde(default)]
    pub accepted: Consent,
    /// For how long the cluster is watched after the last node, in seconds.
    #[serde(default)]
    pub watch_seconds: u64,
    /// How long each node is expected to be out of service, in seconds; 0 in plans of earlier versions.
    #[serde(default)]
    pub away_seconds: f64,
    /// How long each node serves before the next one goes, in seconds.
    #[serde(default)]
    pub settle_seconds: f64,
    /// What the group spoke when the plan was made.
    #[serde(default)]
    pub protocols: Protocols,
    /// The node after whose turn the run stops.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<String>,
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
    /// The running values that its option files will replace.
    #[serde(default)]
    pub changes: Vec<SettingChange>,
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
        let restart = if target.reboot { "reboot" } else { "restart" };
        if let Some(node) = &target.only {
            return format!("{restart} node {node}");
        }
        match self.direction {
            _ if target.restart => format!("{restart} {nodes} nodes"),
            Direction::Forward => format!("upgrade {nodes} nodes to {target}"),
            Direction::Back => format!("roll back {nodes} nodes to {target}"),
        }
    }

    /// The nodes that get a turn, as `--order` takes them. `None` if there is no choice.
    pub(crate) fn order(&self) -> Option<String> {
        let names = Vec::from_iter(self.turns().into_iter().map(|turn| turn.node));
        (names.len() > 1).then(|| names.join(","))
    }

    /// The writer, if that is why it comes last.
    pub(crate) fn last_as_writer(&self) -> Option<&str> {
        self.nodes.last().filter(|node| node.writer && self.order().is_some()).map(|node| node.name.as_str())
    }

    /// What messages call the run.
    pub(crate) fn noun(&self) -> &'static str {
        match self.direction {
            Direction::Back => "rollback",
            Direction::Forward if self.target.restart => "restart",
            Direction::Forward => "upgrade",
        }
    }

    pub(crate) fn node(&self, name: &str) -> Option<&NodePlan> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// Whether the node gets a server. One that has the target already may stop for its provider or a reboot alone.
    pub(crate) fn installs_server(&self, name: &str) -> bool {
        let node = self.node(name).filter(|node| node.begin == Some(Step::Check) && !node.half_done);
        let runs =
            node.and_then(|node| node.version.as_deref()).map(|version| self.target.compare_with_running(version));
        !self.target.restart && runs != Some(Runs::Yes)
    }

    /// The provider that the node gets, if any.
    pub(crate) fn provider_for(&self, name: &str) -> Option<&str> {
        let had = self.node(name).filter(|node| !node.half_done).and_then(|node| node.provider.as_deref());
        if self.target.replaces_provider(had.unwrap_or_default()) { self.target.provider.as_deref() } else { None }
    }

    /// Whether `--rollback` can follow this plan at all.
    pub(crate) fn has_rollback(&self) -> bool {
        let installs = !self.target.restart || self.target.provider.is_some();
        installs && self.direction == Direction::Forward && !self.changes_series()
    }

    /// Asks about what a step has found on one node. The answer to the plan's check of that code holds for all nodes.
    pub(crate) fn require(&self, risk: Risk, node: &str, cause: impl Into<String>) -> Result<(), Question> {
        if self.accepted.allows(risk, &self.target.subject()) {
            return Ok(());
        }
        self.accepted.require(Question::new(risk, &self.target.subject().on(&node), cause))
    }

    /// The question of a check that an answer may overrule.
    pub(crate) fn question_of(&self, check: &Check) -> Option<Question> {
        let risk = Risk::parse(&check.code).filter(|_| check.acceptable)?;
        Some(match risk {
            Risk::SessionStateLost => Question::about_site(&SiteQuestion::SESSION_STATE, check.text.clone()),
            _ => Question::new(risk, &self.target.subject(), check.text.clone()),
        })
    }

    /// The questions of the checks that stand in the way.
    pub(crate) fn questions(&self) -> Vec<Question> {
        self.obstacles().filter_map(|check| self.question_of(check)).collect()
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
    pub(crate) fn was_out_of_rotation(&self, balancer: &str, node: &str) -> bool {
        let planned = self.nodes.iter().find(|planned| planned.name == node);
        planned.is_some_and(|planned| planned.out_of_service.iter().any(|label| label == balancer))
    }

    /// Whether an answer overrules a check.
    pub(super) fn overrules(&self, check: &Check) -> bool {
        self.question_of(check).is_some_and(|question| self.accepted.answers(&question))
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

impl Target {
    /// What the questions of an upgrade name.
    fn subject(&self) -> consent::Subject<'static> {
        consent::Subject::named(&[&self.version.to_string()])
    }
}

pub(crate) fn make(
    nodes: &[NodeObservation],
    around: &Surroundings,
    target: &Target,
    direction: Direction,
    accepted: &Consent,
) -> UpgradePlan {
    let half_done = |name: &str| around.half_done.iter().position(|node| node == name);
    let writer = main_writer(nodes);
    let mixed = seen_nodes(nodes).any(|(_, facts)| target.compare_with_running(&facts.version_text) == Runs::No);
    // Somebody has said that a revision which no server shows is to be installed.
    let again = target.restart || accepted.allows(Risk::PackageRevision, &target.subject());
    let mut planned: Vec<NodePlan> = nodes
        .iter()
        .map(|node| {
            let name = node.node.as_str();
            let facts = node.facts.as_ref().ok();
            let runs = facts.map(|facts| match target.compare_with_running(&facts.version_text) {
                _ if target.reboot || target.replaces_provider(&facts.provider_version) => Runs::No,
                Runs::Unknown if !again => Runs::Yes,
                runs => runs,
            });
            let (transfer, window_seconds) = forecast(nodes, name, around.away_seconds);
            let begin = if target.includes(name) { first_step(runs, half_done(name).is_some(), mixed) } else { None };
            let next_start = if begin == Some(Step::Check) { around.next_starts.get(name) } else { None };
            NodePlan {
                changes: next_start.map(|next| next.changes.clone()).unwrap_or_default(),
                name: name.to_owned(),
                version: facts.map(|facts| facts.version_text.clone()),
                provider: facts.map(|facts| facts.provider_version.clone()),
                begin,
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
        let chosen = around.order.iter().position(|name| *name == node.name).unwrap_or(usize::MAX);
        let is_later = around.canary.as_ref() != Some(&node.name);
        let is_untouched = node.begin.is_some_and(|step| step < Step::Stop);
        (half_done(&node.name).is_none(), is_untouched, is_later, last, chosen, node.writer)
    });
    let pending: Vec<String> = planned
        .iter()
        .filter(|node| node.begin.is_some_and(|step| step < Step::Join))
        .map(|node| node.name.clone())
        .collect();
    let subject = Subject { nodes, around, target, direction, pending: &pending };
    UpgradePlan {
        v: 1,
        direction,
        target: target.clone(),
        way_back: way_back::describe_way_back(&subject),
        nodes: planned,
        checks: checks::all(&subject),
        protocols: around.protocols,
        canary: around.canary.clone(),
        accepted: accepted.clone(),
        watch_seconds: 0,
        away_seconds: around.away_seconds,
        settle_seconds: 0.0,
    }
}

/// The node on which at least twice as many transactions begin as on all others together. Where the nodes share the writes, a small
/// lead would give each plan another order.
fn main_writer(nodes: &[NodeObservation]) -> Option<&str> {
    let all: f64 = seen_nodes(nodes).map(|(_, facts)| facts.rates.replicated).sum();
    let leads = |rate: f64| rate > 0.0 && rate >= 2.0 * (all - rate);
    seen_nodes(nodes).find(|(_, facts)| leads(facts.rates.replicated)).map(|(name, _)| name)
}

/// The first step that a node needs. `runs` is `None` for one that does not answer.
pub(super) fn first_step(runs: Option<Runs>, half_done: bool, mixed: bool) -> Option<Step> {
    match runs {
        // A node that somebody upgraded by hand gets what may be missing: tables, verification, a look at its log.
        Some(Runs::Yes) => (half_done || mixed).then_some(Step::Join),
        // It may have been stopped by the run that left it, or be starting, or wait for a state transfer: it is
        // stopped for certain before whatever is installed is replaced.
        None if half_done => Some(Step::Stop),
        _ => Some(Step::Check),
    }
}

#[cfg(test)]
mod tests;
