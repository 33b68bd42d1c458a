//! Runs the checks of `plan::check` on what a plan has seen, and says what their findings mean for a command.

use std::borrow::Cow;
use std::time::Duration;

use super::cluster_state::rolling;
use super::writer;
use crate::cluster::{Connector, facts};
use crate::config::Settings;
use crate::consent::{Question, Risk, Subject};
use crate::failure::Failure;
use crate::plan::check::{CheckInput, Finding, Stage, Verdict};
use crate::plan::facts::{NodeObservation, TableName, seen_nodes};
use crate::plan::{Plan, Situation, build, check};

/// How long the write rate is sampled to estimate the catch-up after a long RSU statement. The usual sample is too short.
const WRITE_RATE_SAMPLE_TIME: Duration = Duration::from_secs(2);

/// Gathers the remaining facts, and runs the preflight checks of a stage.
pub(super) async fn run_stage_checks(
    stage: Stage,
    connector: &Connector,
    settings: &Settings,
    plan: &Plan,
    nodes: &[NodeObservation],
    tables: &[TableName],
) -> Result<Vec<Finding>, Failure> {
    let mut nodes = Cow::Borrowed(nodes);
    if check::long_turn(plan).is_some() {
        connector.report_wait("watching how much is written");
        facts::resample_all(connector, nodes.to_mut(), WRITE_RATE_SAMPLE_TIME).await;
    }
    if plan.rolls() && seen_nodes(&nodes).any(|(_, facts)| !facts.idle.is_empty()) {
        let monitors = writer::monitors(connector, settings).await;
        for facts in nodes.to_mut().iter_mut().filter_map(|node| node.facts.as_mut().ok()) {
            facts.idle.retain(|one| !monitors.contains(&one.user));
        }
    }
    let balancers = settings.balancers.len();
    let input = CheckInput { nodes: &nodes, plan, balancers, tables, leaving: None };
    let mut findings = check::run(stage, &input);
    findings.extend(check::filters::findings_for_plan(&nodes, &settings.journal.database, plan));
    findings.extend(triggers_beside_streaming(connector, plan).await);
    Ok(findings)
}

/// With `wsrep_trx_fragment_unit = statements`, the server sends a fragment after each statement of a trigger
/// (`sp_head.cc`). Under conflicts a node then soon commits nothing more (seen on 10.11.19, with any trigger that writes).
/// A client's unit cannot be read.
async fn triggers_beside_streaming(connector: &Connector, plan: &Plan) -> Option<Finding> {
    if !plan.adds_triggers()
        || plan.accepted.allows(Risk::ClusterHang, &Subject::CLUSTER)
        || !facts::streaming::is_in_use(connector).await
    {
        return None;
    }
    let saw = "Clients use streaming replication, and the run needs triggers. By a server bug, a client that streams by \
               statements (`wsrep_trx_fragment_unit`) can hang the whole cluster in a trigger.";
    let question =
        Question::new(Risk::ClusterHang, &Subject::CLUSTER, saw).safer("Pause these clients until the run has ended.");
    Some(Finding::harm("streaming", plan, question))
}

/// The failure that findings mean for a command that wants to change something; `None` when all of them passed.
pub fn failure(findings: &[Finding]) -> Option<Failure> {
    let bad: Vec<&Finding> = findings.iter().filter(|finding| finding.verdict >= Verdict::Failed).collect();
    let (first, rest) = bad.split_first()?;
    // An unobservable check decides the exit code, because the other findings may follow from it.
    let (saw, only_asks) = (&first.saw, bad.iter().all(|finding| finding.is_question));
    let mut failure = match check::worst(findings) {
        Verdict::Unseen => Failure::unobservable(format!("Not enough is known to go on: {saw} Nothing was changed.")),
        _ if only_asks => Failure::refused(format!("The run needs your answer. {saw} Nothing was changed.")),
        _ => Failure::refused(format!("The cluster is not ready for a schema change: {saw} Nothing was changed.")),
    };
    // The advice on all questions comes together, at the end.
    let questions: Option<Vec<Question>> = bad.iter().map(|finding| finding.question.clone()).collect();
    let advice_of = |finding: &Finding| match (&questions, &finding.question) {
        (Some(_), Some(question)) => question.safer.clone(),
        _ => finding.advice.clone(),
    };
    failure.hints.extend(Some(advice_of(first)).filter(|advice| !advice.is_empty()));
    for finding in rest {
        failure = failure.hint(format!("Also [{}]: {} {}", finding.check, finding.saw, advice_of(finding)).trim_end());
    }
    Some(match questions {
        Some(questions) => failure.asking(questions),
        None if only_asks => failure,
        None => failure.next("schema status"),
    })
}

/// The findings that would hold up any schema change now: the checks of the cluster that need no statement.
pub fn readiness(nodes: &[NodeObservation], settings: &Settings) -> Vec<Finding> {
    let names: Vec<String> = nodes.iter().map(|node| node.node.clone()).collect();
    let version = seen_nodes(nodes).next().map_or_else(String::new, |(_, facts)| facts.version_text.clone());
    let any = Situation::new(&version, &settings.policy, &settings.journal.database);
    let plan = build(Vec::new(), &Situation { rolling: rolling(nodes), nodes: &names, ..any });
    let balancers = settings.balancers.len();
    let input = CheckInput { nodes, plan: &plan, balancers, tables: &[], leaving: None };
    let mut findings = check::run(Stage::Plan, &input);
    findings.extend(check::filters::findings_for_plan(nodes, &settings.journal.database, &plan));
    // Any change may need a roll, so also warn if taking a node out would endanger the quorum.
    for name in &names {
        let leaves = CheckInput { leaving: Some(name), ..input };
        let of_a_roll =
            check::run(Stage::BeforeNode, &leaves).into_iter().filter(|finding| finding.check == check::QUORUM);
        findings.extend(of_a_roll.map(Finding::waived));
    }
    findings.retain(|finding| finding.verdict > Verdict::Limited);
    findings
}
