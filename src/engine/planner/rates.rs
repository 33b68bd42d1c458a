//! How fast this cluster's servers are, from its own journal and by brief probes.

use std::time::Duration;

use serde::Deserialize;
use tokio::time::{Instant, timeout};

use crate::cluster::journal::{Journal, RunRow};
use crate::cluster::{ClusterError, Connector, Session};
use crate::config::Settings;
use crate::ddl::Algorithm;
use crate::plan::facts::{NodeObservation, seen_nodes};
use crate::plan::{Costs, Delays, Estimate, Method, Plan, Rates, Sample, SendWindow};
use crate::run::{Measured, RunKind, RunState, RunSummary};

/// How many recent runs the speeds are learned from. Hardware and data change, so old runs say little.
const RUNS: u32 = 40;

/// The DDL speeds of the last calibration, or else the defaults, corrected by recent runs. An unreadable journal counts as empty.
pub(super) async fn learn(connector: &Connector, settings: &Settings) -> Rates {
    // Read without `wsrep_sync_wait`: a running TOI statement would block that, and past runs do not change.
    let mut journal = Journal::with_stale_reads(connector.clone(), &settings.journal.database);
    let runs = journal.history(RUNS).await.unwrap_or_default();
    journal.close().await;
    let calibrated = runs.iter().filter(|run| run.kind == RunKind::Calibrate).find_map(of_calibration);
    let rates = calibrated.map_or_else(Rates::default, Rates::calibrated);
    // The journal shows the newest first; the newest sample is to come last.
    let samples: Vec<Sample> =
        runs.iter().rev().filter(|run| run.kind == RunKind::Apply).flat_map(|run| of_apply(run, &rates)).collect();
    let mut drains = Vec::from_iter(runs.iter().filter_map(seconds_per_drain).take(5));
    drains.sort_by(f64::total_cmp);
    Rates { drain: drains.get(drains.len() / 2).copied().filter(|it| *it > 1.0), ..rates.corrected(&samples) }
}

/// How long a finished roll has waited for each drain.
fn seconds_per_drain(run: &RunRow) -> Option<f64> {
    let rolls = run.plan["passes"].as_array()?.iter().filter(|pass| pass["method"] == Method::Rsu.name()).count();
    let turns = rolls * run.plan["nodes"].as_array()?.len();
    (turns > 0 && run.state == RunState::Done).then(|| RunSummary::read(&run.summary).drain_seconds / turns as f64)
}

/// What the run will wait for. For a plan with chunks, this is the median of what three nodes measure.
pub(super) async fn delays(
    connector: &Connector,
    settings: &Settings,
    nodes: &[NodeObservation],
    plan: &Plan,
) -> Delays {
    /// A longer wait is that for somebody's DDL.
    const COMMIT_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
    /// The seconds of work that are worth the measurement.
    const MIN_WORK_SECONDS: f64 = 0.1;
    /// The same for the processors, whose probes take 0.3 s. Beside a fence they are always measured: its time decides a question.
    const MIN_CONTENDED_SECONDS: f64 = 3.0;
    let work: f64 = plan.statements.iter().map(|it| it.estimate.chunk_seconds).sum();
    let (mut commits, mut contentions) = (Vec::new(), Vec::new());
    for node in
        seen_nodes(nodes).filter_map(|(name, _)| connector.node(name).ok()).filter(|_| work > MIN_WORK_SECONDS).take(3)
    {
        commits.extend(
            timeout(COMMIT_PROBE_TIMEOUT, connector.observe(node, commit_wait)).await.ok().and_then(Result::ok),
        );
        if work > MIN_CONTENDED_SECONDS || plan.statements.iter().any(|it| !it.watches.is_empty()) {
            contentions.extend(connector.observe(node, contention).await.ok().flatten());
        }
    }
    commits.sort_unstable();
    contentions.sort_by(f64::total_cmp);
    Delays {
        round_trip: seen_nodes(nodes).map(|(_, facts)| facts.round_trip).max().unwrap_or_default(),
        commit: commits.get(commits.len() / 2).copied().unwrap_or_default(),
        contention: contentions.get(contentions.len() / 2).map_or(1.0, |it| it.max(1.0)),
        throttle: settings.pacing.throttle,
        // Busy processors delay some commits. A distance delays all.
        send_window: commits.first().and_then(|least| SendWindow::of(seen_nodes(nodes).map(|(_, it)| it), *least)),
    }
}

/// What a commit waits for the other nodes. A causal read takes the same way, and writes nothing. It is not repeated,
/// because a node may answer a second one from the first.
async fn commit_wait(session: &mut Session) -> Result<Duration, ClusterError> {
    let began = Instant::now();
    session.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    Ok(began.elapsed().saturating_sub(session.round_trip()))
}

/// The time of a short computation, as a multiple of its processor time.
async fn contention(session: &mut Session) -> Result<Option<f64>, ClusterError> {
    const PROBE: &str = "SET SESSION profiling = 1; SELECT BENCHMARK(2000000, RAND()); SET SESSION profiling = 0; \
        SELECT SUM(duration) / SUM(cpu_user + cpu_system) FROM information_schema.profiling HAVING SUM(cpu_user) > 0";
    let [_, ratio] = session.query_sets(PROBE).await?;
    ratio.scalar()
}

/// Pairs a run's measured statement times with its predictions. Empty if it was planned with other costs than today's.
fn of_apply(run: &RunRow, now: &Rates) -> Vec<Sample> {
    let Ok(Predictions { rates, statements }) = Predictions::deserialize(&run.plan) else { return Vec::new() };
    if !alike(&rates.costs, &now.costs) {
        return Vec::new();
    }
    let sample = |measured: Measured| {
        let Prediction { method, algorithm, estimate, .. } =
            statements.iter().find(|it| it.index == measured.statement)?;
        // A copy is paced to spare the clients, so its time says nothing about the server's speed.
        if method.swaps() {
            return None;
        }
        let algorithm = algorithm.filter(|it| *it != Algorithm::Instant)?;
        // Subtract the fixed cost, which says nothing about the speed per row.
        let fixed = estimate.fixed_seconds?;
        let predicted = (estimate.node_seconds? - fixed) / rates.factor(algorithm.into());
        // Only completed runs are typical: one that rolled back has timed the inverse statements too.
        let typical = estimate.typical && run.state == RunState::Done;
        Some(Sample { algorithm, predicted, seconds: measured.seconds - fixed, typical })
    };
    RunSummary::read(&run.summary).measured.into_iter().filter_map(sample).collect()
}

/// The part of a stored plan that measured times are compared with.
#[derive(Deserialize)]
struct Predictions {
    rates: Rates,
    statements: Vec<Prediction>,
}

#[derive(Deserialize)]
struct Prediction {
    index: usize,
    method: Method,
    algorithm: Option<Algorithm>,
    estimate: Estimate,
}

/// Whether two plans reckoned with the same costs; a figure that went through the journal may differ in its last digit.
fn alike(one: &Costs, other: &Costs) -> bool {
    let near = |one: f64, other: f64| (one - other).abs() <= one.abs() * 1e-9;
    near(one.copy.row, other.copy.row) && near(one.rebuild.row, other.rebuild.row) && near(one.key.row, other.key.row)
}

fn of_calibration(run: &RunRow) -> Option<Costs> {
    serde_json::from_value(run.summary["costs"].clone()).ok()
}
