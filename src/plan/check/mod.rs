//! The preflight: named checks that must pass before a plan may run, one file each.
//!
//! A check reads only facts that were collected before. It says what it saw and what to do. A check that could not see what it
//! needs has not passed. `docs/reference/codes.md` lists them.

mod activity;
mod balancer;
mod binlog;
mod blockers;
mod catch_up;
mod desync;
mod disk;
pub(crate) mod filters;
mod flow_control;
mod identity;
mod membership;
mod naming;
mod osu_method;
mod pools;
mod primary;
mod privileges;
pub(super) use privileges::missing_privilege;
pub(crate) use privileges::{has_privilege, may_write};
mod quorum;
mod reachable;
mod rejoin;
mod replicas;
mod replication;
mod row_image;
mod serving;
mod settings;

mod synced;
mod versions;

pub(crate) use catch_up::{long_turn, would_never_catch_up};
pub(crate) use disk::LARGE_COPY_BYTES;
pub(crate) use flow_control::is_strained;
pub use naming::names;
pub(crate) use quorum::QUORUM;
pub(crate) use replication::STOP_THREADS_YOURSELF;
use serde::{Deserialize, Serialize};

use super::Plan;
use super::facts::{NodeFacts, NodeObservation, TableName, Unseen, seen_nodes};
use crate::consent::{Question, Risk, Subject, advice};
use crate::groups::grouped;
use crate::reason_code::{Consequence, ReasonCode};

/// When a check runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// While planning on a live cluster, without running the plan.
    Plan,
    /// While planning what is about to run, before the first change.
    BeforeRun,
    /// During the run, before each node is taken out of service.
    BeforeNode,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Passed,
    /// No problem was found, but this installation does not show everything.
    Limited,
    /// The check passed, with a warning.
    Warned,
    /// The check failed (exit 3).
    Failed,
    /// The facts could not be read, so the check has not passed (exit 4).
    Unseen,
}

/// One result of a preflight check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    pub check: String,
    pub verdict: Verdict,
    /// The node concerned, where it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// What was seen, in a sentence.
    pub saw: String,
    /// What to do about it; empty when nothing is to be done.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub advice: String,
    /// The one line that a plan prints without `-v`, for a warning that every plan on the cluster repeats.
    #[serde(skip)]
    pub brief: Option<String>,
    /// The cluster is sound, and the advice names the option that lets the run go on.
    #[serde(skip)]
    pub is_question: bool,
    /// The harm that the check has found. It fails the check unless it has its answer.
    #[serde(skip)]
    pub question: Option<Question>,
}

impl Finding {
    /// A finding that concerns no particular node.
    pub(crate) fn new(check: &str, verdict: Verdict, saw: impl Into<String>, advice: impl Into<String>) -> Self {
        let (check, saw, advice) = (check.to_owned(), saw.into(), advice.into());
        Self { check, verdict, node: None, saw, advice, brief: None, is_question: false, question: None }
    }

    /// A note of a check. Its row in the table of codes gives the verdict.
    pub(crate) fn note(check: &str, code: ReasonCode, saw: impl Into<String>, advice: impl Into<String>) -> Self {
        match code.consequence() {
            Consequence::Explanation => Self::new(check, Verdict::Limited, saw, advice),
            Consequence::Notice | Consequence::BeyondReach => Self::new(check, Verdict::Warned, saw, advice),
        }
    }

    /// A harm that the run would do. It fails the check unless it has its answer.
    pub(crate) fn harm(check: &str, plan: &Plan, question: Question) -> Self {
        let (verdict, advice) = match (plan.consent().answers(&question), question.site()) {
            (false, _) => return Self::open(check, question),
            (true, None) => (Verdict::Warned, question.safer.clone()),
            (true, Some(_)) => (Verdict::Limited, String::new()),
        };
        Self { question: Some(question.clone()), ..Self::new(check, verdict, question.cause, advice) }
    }

    /// A question without an answer.
    pub(crate) fn open(check: &str, question: Question) -> Self {
        let finding = Self::new(check, Verdict::Failed, question.cause.clone(), advice::ways_on(&question));
        Self { is_question: true, question: Some(question), ..finding }
    }

    /// The same for a harm of which nothing is left to say once it has its answer.
    pub(crate) fn unless_answered(check: &str, plan: &Plan, question: Question) -> Option<Self> {
        plan.consent().require(question).err().map(|question| Self::open(check, question))
    }

    /// Whether another method is to be taken if there is one. Only an answer about the site makes a harm go away.
    pub(crate) fn is_obstacle(&self) -> bool {
        self.verdict == Verdict::Failed || self.question.as_ref().is_some_and(|question| question.site().is_none())
    }

    /// The same as a warning, for a failure of something that the plan does not do.
    pub(crate) fn waived(mut self) -> Self {
        if let Some(question) = self.question.as_ref().filter(|question| question.site().is_none()) {
            self.advice.clone_from(&question.safer);
        }
        Self { verdict: self.verdict.min(Verdict::Warned), ..self }
    }

    pub(crate) fn on(self, node: &str) -> Self {
        Self { node: Some(node.to_owned()), ..self }
    }
}

/// The input of the checks that concern the cluster alone and need no plan.
#[derive(Clone, Copy, Debug)]
struct Nodes<'a> {
    /// The facts of every configured node, or why they could not be read.
    all: &'a [NodeObservation],
    /// A node that the checks skip: it may be in any state, or down.
    apart: Option<&'a str>,
}

impl<'a> Nodes<'a> {
    fn iter(&self) -> impl Iterator<Item = &'a NodeObservation> {
        self.all.iter().filter(|node| self.apart != Some(node.node.as_str()))
    }

    /// The nodes that answered, by name.
    fn seen(&self) -> impl Iterator<Item = (&'a str, &'a NodeFacts)> {
        seen_nodes(self.all).filter(|(name, _)| self.apart != Some(*name))
    }
}

/// What the checks of a plan look at.
#[derive(Clone, Copy, Debug)]
pub struct CheckInput<'a> {
    /// The facts of every configured node, or why they could not be read.
    pub nodes: &'a [NodeObservation],
    pub plan: &'a Plan,
    /// How many load balancers are configured.
    pub balancers: usize,
    /// The tables that the plan concerns.
    pub tables: &'a [TableName],
    /// The node that is about to be taken out of service, at [`Stage::BeforeNode`].
    pub leaving: Option<&'a str>,
}

impl<'a> CheckInput<'a> {
    /// The nodes that answered, by name.
    fn seen(&self) -> impl Iterator<Item = (&'a str, &'a NodeFacts)> {
        seen_nodes(self.nodes)
    }

    /// Whether any node will be taken out of service for RSU.
    fn uses_rsu(&self) -> bool {
        self.leaving.is_some() || self.plan.needs().any(|needs| needs.drains)
    }

    /// Whether any DDL runs in TOI, including the steps of a copy.
    fn uses_toi(&self) -> bool {
        self.plan.needs().any(|needs| needs.isolates)
    }

    /// Whether a statement names a table that the plan concerns, as far as its words show.
    fn is_named_in(&self, statement: &str) -> bool {
        self.tables.iter().any(|table| names(statement, &table.table))
    }

    fn concerns(&self, table: &str) -> bool {
        self.tables.iter().any(|concerned| concerned.to_string().eq_ignore_ascii_case(table))
    }
}

/// Collects the findings of one check.
#[derive(Debug)]
struct Notes<'a> {
    check: &'static str,
    stage: Stage,
    findings: &'a mut Vec<Finding>,
}

impl Notes<'_> {
    fn add(&mut self, verdict: Verdict, node: Option<&str>, saw: impl Into<String>, advice: impl Into<String>) {
        let node = node.map(ToOwned::to_owned);
        self.findings.push(Finding { node, ..Finding::new(self.check, verdict, saw, advice) });
    }

    fn fail(&mut self, node: &str, saw: impl Into<String>, advice: impl Into<String>) {
        self.add(Verdict::Failed, Some(node), saw, advice);
    }

    fn note(&mut self, code: ReasonCode, node: Option<&str>, saw: impl Into<String>, advice: impl Into<String>) {
        let node = node.map(ToOwned::to_owned);
        self.findings.push(Finding { node, ..Finding::note(self.check, code, saw, advice) });
    }

    /// A harm that the run as a whole would do.
    fn harm(&mut self, plan: &Plan, risk: Risk, saw: impl Into<String>, safer: &str) {
        self.findings.push(Finding::harm(self.check, plan, Question::new(risk, &Subject::CLUSTER, saw).safer(safer)));
    }

    /// Reports that `what` could not be read, with one finding for all nodes that share a cause.
    fn report_unreadable<'a>(&mut self, what: &str, nodes: impl Iterator<Item = (&'a str, &'a Unseen)>) {
        for (unseen, nodes) in grouped(nodes.map(|(node, why)| (why, node))) {
            let only = if let [node] = nodes[..] { Some(node) } else { None };
            let saw = format!("{what} on {} could not be seen: {}.", nodes.join(", "), unseen.why);
            self.add(Verdict::Unseen, only, saw, unseen.grant.clone().unwrap_or_default());
        }
    }

    fn unseen(&mut self, node: &str, saw: impl Into<String>, advice: impl Into<String>) {
        self.add(Verdict::Unseen, Some(node), saw, advice);
    }
}

/// A preflight check, and the stages at which it runs.
struct Check {
    name: &'static str,
    /// The message for a check that passes.
    holds: &'static str,
    stages: &'static [Stage],
    inspect: Inspect,
}

enum Inspect {
    /// The check needs only the facts of the nodes.
    Nodes(fn(&Nodes<'_>, &mut Notes<'_>)),
    /// The check also needs the plan.
    Plan(fn(&CheckInput<'_>, &mut Notes<'_>)),
}

const ALL_STAGES: &[Stage] = &[Stage::Plan, Stage::BeforeRun, Stage::BeforeNode];
const STAGES_BEFORE_RUN: &[Stage] = &[Stage::Plan, Stage::BeforeRun];

/// All checks, in the order of the report. Those whose failure makes the others moot come first.
const CHECKS: &[Check] = &[
    reachable::CHECK,
    identity::CHECK,
    primary::CHECK,
    membership::CHECK,
    versions::CHECK,
    synced::CHECK,
    desync::CHECK,
    osu_method::CHECK,
    settings::CHECK,
    replication::CHECK,
    serving::CHECK,
    flow_control::CHECK,
    quorum::CHECK,
    balancer::CHECK,
    pools::CHECK,
    row_image::CHECK,
    blockers::CHECK,
    activity::CHECK,
    disk::CHECK,
    catch_up::CHECK,
    replicas::CHECK,
    rejoin::CHECK,
    privileges::CHECK,
    binlog::CHECK,
];

/// Runs the checks of a stage. Every check that holds leaves one finding as well.
pub fn run(stage: Stage, input: &CheckInput<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for check in CHECKS.iter().filter(|check| check.stages.contains(&stage)) {
        let mut notes = Notes { check: check.name, stage, findings: &mut Vec::new() };
        match check.inspect {
            Inspect::Nodes(inspect) => inspect(&Nodes { all: input.nodes, apart: None }, &mut notes),
            Inspect::Plan(inspect) => inspect(input, &mut notes),
        }
        if notes.findings.is_empty() {
            notes.add(Verdict::Passed, None, check.holds, "");
        }
        findings.append(notes.findings);
    }
    findings
}

/// The failed health checks of the cluster, independent of any plan. The node `apart` is skipped: it may be in any state, or
/// down.
pub fn faults(nodes: &[NodeObservation], apart: Option<&str>) -> Vec<Finding> {
    let checks = [reachable::CHECK, identity::CHECK, primary::CHECK, membership::CHECK, synced::CHECK, desync::CHECK];
    run_node_checks(&checks, Nodes { all: nodes, apart })
}

/// What is wrong with one node as a member of its cluster.
pub(crate) fn faults_of(node: &NodeObservation) -> Vec<Finding> {
    let checks = [reachable::CHECK, identity::CHECK, primary::CHECK, synced::CHECK, desync::CHECK];
    run_node_checks(&checks, Nodes { all: std::slice::from_ref(node), apart: None })
}

/// The nodes on which DDL would be lost to the others, because GLOBAL `wsrep_OSU_method` is not TOI.
pub(crate) fn osu_method_findings(nodes: &[NodeObservation]) -> Vec<Finding> {
    run_node_checks(&[osu_method::CHECK], Nodes { all: nodes, apart: None })
}

/// What these checks of the nodes find wrong.
fn run_node_checks(checks: &[Check], nodes: Nodes<'_>) -> Vec<Finding> {
    let mut findings = Vec::new();
    for check in checks {
        let mut notes = Notes { check: check.name, stage: Stage::BeforeRun, findings: &mut findings };
        if let Inspect::Nodes(inspect) = check.inspect {
            inspect(&nodes, &mut notes);
        }
    }
    findings
}

/// Joins what the findings saw into one text.
pub(crate) fn sentences(findings: &[Finding]) -> String {
    findings.iter().map(|finding| finding.saw.as_str()).collect::<Vec<_>>().join(" ")
}

/// Whether a finding may be transient, so that a run in progress waits instead of stopping.
pub(crate) fn may_be_transient(finding: &Finding) -> bool {
    const TRANSIENT_CHECKS: &[&str] = &[
        reachable::CHECK.name,
        primary::CHECK.name,
        membership::CHECK.name,
        synced::CHECK.name,
        desync::CHECK.name,
        flow_control::CHECK.name,
        blockers::CHECK.name,
    ];
    TRANSIENT_CHECKS.contains(&finding.check.as_str())
}

pub fn worst(findings: &[Finding]) -> Verdict {
    findings.iter().map(|finding| finding.verdict).max().unwrap_or(Verdict::Passed)
}

#[cfg(test)]
mod tests;
