//! Whether a run is in progress or stopped half-way: what every other command reports first meanwhile.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;

use super::hang::find_hang;
use super::signals::Stop;
use super::upgrade_record::UpgradeRecord;
use super::wait::Wait;
use crate::balancer::FleetSaved;
use crate::cluster::journal::{ENCLOSING_RUN_FIELD, Journal, JournalEntry, RunRow};
use crate::cluster::lease::{DEAD_AFTER, LeaseRow};
use crate::cluster::{ClusterError, Connector};
use crate::config::Settings;
use crate::failure::Failure;
use crate::plan::{Plan, PlannedStatement};
use crate::run::{Life, OpenRun, Record, RunKind, RunPlan, RunState, Standing, State, describe_watched};
use crate::upgrade::taken_out;

/// The interval for polling the lease's heartbeat.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The timeout for reading the journal with `wsrep_sync_wait`. A TOI statement blocks such reads, and heartbeats too.
const SYNC_READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The run that is open, and whether a process is working on it. `None` where there is none, or no journal yet.
pub(crate) fn open_run<'a>(
    connector: &'a Connector,
    settings: &'a Settings,
) -> LocalBoxFuture<'a, Result<Option<OpenRun>, ClusterError>> {
    Box::pin(async move { find_open_run(connector, settings, false).await })
}

/// The run with this id if its process has died: the journal shows it as running, but its heartbeat has stopped.
pub async fn cut_off(connector: &Connector, settings: &Settings, run: &str) -> Result<Option<OpenRun>, ClusterError> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let mut left = None;
    if let Some(run) = journal.run(run).await?.filter(|run| run.state == RunState::Running) {
        let lease = journal.lease_of(&run.id).await?;
        let life = probe_liveness(connector, &mut journal, &run, lease).await;
        left = Some(load_run_details(&mut journal, run, life).await?).filter(|run| run.life == Life::Dead);
    }
    journal.close().await;
    Ok(left)
}

/// Finds the open run. With `rivals`, a lock or a calibration that holds the lease counts too.
async fn find_open_run(
    connector: &Connector,
    settings: &Settings,
    rivals: bool,
) -> Result<Option<OpenRun>, ClusterError> {
    let database = &settings.journal.database;
    let mut journal = Journal::new(connector.clone(), database);
    journal.open().await?;
    let found = match timeout(SYNC_READ_TIMEOUT, read_run_and_lease(&mut journal, rivals)).await {
        Ok(Ok(Some((run, lease)))) => {
            let life = probe_liveness(connector, &mut journal, &run, lease).await;
            Ok(Some(load_run_details(&mut journal, run, life).await?))
        }
        Ok(found) => found.map(|_| None),
        // A TOI statement, probably the run's own, blocks synchronised reads. Read without waiting instead.
        Err(_) => open_run_without_waiting(connector, settings, rivals).await,
    };
    journal.close().await;
    found
}

/// Like [`open_run`], while nothing commits. A holder of the lease counts as alive, because it can write no heartbeat.
pub(crate) async fn open_run_in_hang(
    connector: &Connector,
    settings: &Settings,
) -> Result<Option<OpenRun>, ClusterError> {
    open_run_without_waiting(connector, settings, true).await
}

/// The open run as one node knows it, without waiting for write sets or for a heartbeat.
async fn open_run_without_waiting(
    connector: &Connector,
    settings: &Settings,
    rivals: bool,
) -> Result<Option<OpenRun>, ClusterError> {
    let mut journal = Journal::with_stale_reads(connector.clone(), &settings.journal.database);
    let run = match read_run_and_lease(&mut journal, rivals).await? {
        Some((run, lease)) => {
            let life = if holds(&lease, &run) { Life::Alive } else { stopped_or_died(&run) };
            Some(load_run_details(&mut journal, run, life).await?)
        }
        None => None,
    };
    journal.close().await;
    Ok(run)
}

/// Refuses (exit 3) if a run is open, unless it has stopped and `goes_on_with` accepts it. An unreadable journal passes here,
/// because taking the lease checks again.
pub(crate) async fn refuse_open(
    connector: &Connector,
    settings: &Settings,
    goes_on_with: impl Fn(&OpenRun) -> bool,
) -> Result<(), Failure> {
    match find_open_run(connector, settings, true).await {
        Ok(Some(open)) if open.life == Life::Alive || open.must_be_ended() && !goes_on_with(&open) => {
            Err(open.refusal())
        }
        Ok(_) => Ok(()),
        Err(error) => {
            tracing::info!("It is unknown whether a run is open: {error}");
            Ok(())
        }
    }
}

/// The refusal (exit 3) for a command that finds the lease held by a live process.
pub(crate) async fn lease_held_refusal(journal: &mut Journal, lease: &LeaseRow) -> Failure {
    let id = lease.run.as_deref().unwrap_or_default();
    let described = match journal.run(id).await {
        Ok(Some(run)) => load_run_details(journal, run, Life::Alive).await.ok(),
        _ => None,
    };
    let refusal = described.map(|open| open.refusal());
    refusal.unwrap_or_else(|| {
        Failure::refused(format!(
            "Another run holds the cluster's lease: {}, run {id}. Nothing was changed.",
            lease.who()
        ))
        .next("schema status")
    })
}

/// The refusal (exit 3) for a command that finds an open run on which no process is working.
pub(crate) async fn unattended_run_refusal(journal: &mut Journal, run: RunRow) -> Result<Failure, ClusterError> {
    let life = stopped_or_died(&run);
    Ok(load_run_details(journal, run, life).await?.refusal())
}

async fn read_run_and_lease(journal: &mut Journal, rivals: bool) -> Result<Option<(RunRow, LeaseRow)>, ClusterError> {
    if rivals {
        journal.prefetch_for_run_search().await?;
    }
    if !journal.exists().await? {
        return Ok(None);
    }
    let open = journal.open_run(None).await?;
    if open.is_none() && !rivals {
        return Ok(None);
    }
    let lease = journal.lease_of(open.as_ref().map_or("", |open| &open.id)).await?;
    let run = match (open, &lease.run) {
        (None, Some(holder)) => journal.run(holder).await?,
        (open, _) => open,
    };
    Ok(run.map(|run| (run, lease)))
}

/// Whether the lease row names this run, or its enclosing run, as holder. Does not wait for a heartbeat to prove it alive.
fn holds(lease: &LeaseRow, run: &RunRow) -> bool {
    let around = run.plan.get(ENCLOSING_RUN_FIELD).and_then(Value::as_str).filter(|_| run.state == RunState::Running);
    let ids = [Some(run.id.as_str()), around];
    lease.run.as_deref().is_some_and(|holder| ids.contains(&Some(holder))) && !lease.is_gone()
}

/// Whether a run without a live process was stopped in order or died.
fn stopped_or_died(run: &RunRow) -> Life {
    // A run that ends records its outcome, so one that is still marked running has died.
    if run.state == RunState::Running { Life::Dead } else { Life::Stopped }
}

/// Finds out whether the run's process is alive, by watching its heartbeat.
async fn probe_liveness(connector: &Connector, journal: &mut Journal, run: &RunRow, first: LeaseRow) -> Life {
    if !holds(&first, run) {
        return stopped_or_died(run);
    }
    let mut wait = Wait::new("the next heartbeat", DEAD_AFTER, Stop::BY_DROP).announced();
    while wait.pause(POLL_INTERVAL).await.is_ok() {
        match timeout(SYNC_READ_TIMEOUT, journal.lease_of(&run.id)).await {
            Ok(Ok(now)) if now == first => {}
            // The heartbeat has moved, or a TOI statement blocks both it and this read.
            _ => return Life::Alive,
        }
    }
    // A hang on another node stops the heartbeat, but not these reads.
    if find_hang(connector).await.is_some() { Life::Alive } else { Life::Dead }
}

async fn load_run_details(journal: &mut Journal, run: RunRow, life: Life) -> Result<OpenRun, ClusterError> {
    let last = journal.last_entry(&run.id).await?;
    let plan = plan_of(&run);
    let recorded = plan.as_ref().and_then(|plan| recorded_state(plan, last.as_ref()));
    let lease = if life == Life::Alive { journal.lease_of(&run.id).await.ok() } else { None };
    let (waits, fences) = lease.map(|lease| (lease.waits, lease.fences)).unwrap_or_default();
    let mut left =
        match plan.as_ref().filter(|plan| life != Life::Alive && plan.statements.iter().any(may_leave_something)) {
            Some(plan) => Box::pin(describe_leftovers(journal, &run.id, plan)).await,
            None => Vec::new(),
        };
    if let Some(last) = last.as_ref().filter(|_| life != Life::Alive) {
        left.extend(saved_in_balancers(last).iter().flat_map(FleetSaved::describe_other_changes));
    }
    Ok(OpenRun {
        waits,
        fences,
        left,
        standing: recorded.as_ref().map(|(plan, state)| Standing::of(plan, state)),
        guarded: plan.as_ref().zip(recorded).map(|(plan, (_, state))| guarded_tables(plan, &state)).unwrap_or_default(),
        out_of_service: last.as_ref().map(|last| out_of_service(&run, last)).unwrap_or_default(),
        lease_held: life == Life::Alive,
        life,
        run: run.id,
        kind: run.kind,
        state: run.state,
        title: plan.map_or(run.title, |plan| plan.title()),
        holder: run.holder,
        started: run.started,
        last_step: last.map(|entry| entry.step),
    })
}

/// What `apply` or `balancer check` has recorded for the nodes that are out of rotation.
fn saved_in_balancers(last: &JournalEntry) -> Vec<FleetSaved> {
    let of_apply = last.body["rotation"].as_object().into_iter().flat_map(|nodes| nodes.values());
    of_apply.chain([&last.body["saved"]]).filter_map(|saved| FleetSaved::deserialize(saved).ok()).collect()
}

fn may_leave_something(statement: &PlannedStatement) -> bool {
    statement.rows().is_some() || !statement.watches.is_empty()
}

/// The half-done rows and the triggers of a stopped run. What cannot be read is left out, so that the run itself is still shown.
async fn describe_leftovers(journal: &mut Journal, run: &str, plan: &Plan) -> Vec<String> {
    let rows = journal.half_done_chunks(run).await.ok().flatten().and_then(|chunks| {
        let last = plan.statements.iter().rfind(|it| it.rows().is_some_and(|rows| rows.unit == chunks.unit))?;
        last.rows()?.describe_progress(last.index, &chunks.upto, &chunks.last)
    });
    let watched = journal.watched_tables().await.ok().filter(|tables| !tables.is_empty());
    rows.into_iter().chain(watched.map(|tables| describe_watched(&tables))).collect()
}

/// The state of an `apply` run as its `last` journal entry records it, with the state machine's view of `plan`.
pub(super) fn recorded_state(plan: &Plan, last: Option<&JournalEntry>) -> Option<(RunPlan, State)> {
    let plan = RunPlan::of(plan);
    let state = Record::in_entry(&last?.body).ok()?.state(&plan);
    Some((plan, state))
}

/// The tables that have guard triggers of the run, according to its last journal entry.
fn guarded_tables(plan: &Plan, state: &State) -> Vec<String> {
    let Some(pass) = plan.passes.get(state.pass).filter(|_| state.method.guards().is_there()) else {
        return Vec::new();
    };
    let of_pass = plan.statements.iter().filter(|statement| pass.statements.contains(&statement.index));
    of_pass.filter_map(|statement| Some(statement.guards()?.table.to_string())).collect()
}

/// The nodes that the run has taken out of service or was about to, by its last entry in the journal.
fn out_of_service(run: &RunRow, last: &JournalEntry) -> Vec<String> {
    match run.kind {
        RunKind::Apply => {
            let states = Record::in_entry(&last.body).into_iter().flat_map(|state| state.nodes);
            let nodes = run.node_names().into_iter().zip(states);
            nodes.filter(|(_, node)| !node.in_service()).map(|(name, _)| name).collect()
        }
        RunKind::Upgrade => taken_out(&UpgradeRecord::read(run, Some(last)).entries, &run.node_names()),
        RunKind::BalancerCheck => last.body["saved"]["node"].as_str().into_iter().map(ToOwned::to_owned).collect(),
        _ => Vec::new(),
    }
}

/// A run's title, derived from its plan if it has one. The stored title could be forged by anyone who can write to the journal.
pub(crate) fn title_of(run: &RunRow) -> String {
    plan_of(run).map_or_else(|| run.title.clone(), |plan| plan.title())
}

/// The plan of a schema change. `None` for a run of another kind.
pub(crate) fn plan_of(run: &RunRow) -> Option<Plan> {
    Plan::deserialize(&run.plan).ok().filter(|_| run.kind == RunKind::Apply)
}
