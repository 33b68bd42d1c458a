//! How fast this cluster's servers are, from its own journal.

use serde::Deserialize;

use crate::cluster::Connector;
use crate::cluster::journal::{Journal, RunRow};
use crate::config::Settings;
use crate::ddl::Algorithm;
use crate::plan::{Costs, Estimate, Method, Rates, Sample};
use crate::run::{Measured, RunKind, RunState, RunSummary};

/// How many recent runs the speeds are learned from. Hardware and data change, so old runs say little.
const RUNS: u32 = 40;

/// The DDL speeds of the last calibration, or else the defaults, corrected by recent runs. An unreadable journal counts as empty.
pub(super) async fn learn(connector: &Connector, settings: &Settings) -> Rates {
    // Read without `wsrep_sync_wait`: a running TOI statement would block that, and past runs do not change.
    let mut journal = Journal::as_known(connector.clone(), &settings.journal.database);
    let runs = journal.history(RUNS).await.unwrap_or_default();
    journal.close().await;
    let calibrated = runs.iter().filter(|run| run.kind == RunKind::Calibrate).find_map(of_calibration);
    let rates = calibrated.map_or_else(Rates::default, Rates::calibrated);
    // The journal shows the newest first; the newest sample is to come last.
    let samples: Vec<Sample> =
        runs.iter().rev().filter(|run| run.kind == RunKind::Apply).flat_map(|run| of_apply(run, &rates)).collect();
    rates.corrected(&samples)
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
