//! A node leaves the load balancers, stays out of them, and comes back: for `apply`, `upgrade` and `balancer check` alike.
//!
//! The caller writes what the balancers held ([`FleetSaved`]) into its journal entries, before the drain and whenever it changes.

use std::time::{Duration, Instant};

use super::active_run::ActiveRun;
use super::away;
use super::node_state::{provider, set_desync};
use super::process_list::{ProcessList, Unlisted};
use super::read_only;
use super::signals::Stop;
use super::wait::Wait;
use crate::balancer::{Absence, Emptied, Error, Fleet, FleetSaved, Progress, Role, Rules, Trouble, Watch};
use crate::cluster::{ClusterError, Connector, Members, Session};
use crate::config::Settings;
use crate::consent::{Consent, Question, SiteQuestion};
use crate::event::Event;
use crate::failure::sentence;
use crate::plan::Policy;

/// The interval for polling whether a node is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The interval for polling the sessions of an heir. A monitor may let new ones in at any time, so it is short.
const HEIR_INTERVAL: Duration = Duration::from_millis(50);
/// How long a returning node may take to become ready, if the policy sets no limit.
const DEFAULT_READY_TIMEOUT: Duration = Duration::from_secs(15);

/// What has to be put back after a drain of `node`. `standby` gives up its `read_only` before that drain. Changes nothing.
pub(crate) async fn remember(run: &mut ActiveRun<'_>, node: &str, standby: Option<&str>) -> Result<FleetSaved, Error> {
    let saved = run.fleet.remember_with_standby(node, standby).await?;
    if run.balancers_at_start.is_none() {
        run.balancers_at_start = saved.of_whole_balancers();
    }
    Ok(FleetSaved { had_read_only: read_only::has_read_only(&run.connector, node).await == Some(true), ..saved })
}

/// The question that the turn of `node` raises if a balancer would move open sessions for it, unless it has its answer. A run asks
/// again before each drain, because a balancer's master and services can change.
pub(crate) async fn question_on_sessions(
    fleet: &Fleet,
    consent: &Consent,
    node: &str,
    absence: Absence,
) -> Result<Option<Question>, Error> {
    let question = |cause: String| Question::about_site(&SiteQuestion::SESSION_STATE, cause);
    if consent.answers(&question(String::new())) {
        return Ok(None);
    }
    Ok(fleet.moves_open_sessions(node, absence).await?.map(question))
}

/// Fails as a drain of `node` would now, with `standby` as in [`remember`]. Changes nothing.
pub(crate) async fn trial(
    connector: &Connector,
    settings: &Settings,
    node: &str,
    standby: Option<&str>,
) -> Result<(), Error> {
    // The trial has a fleet of its own, because a balancer takes a capture for the beginning of a drain.
    let fleet = away::fleet(&settings.balancers, connector, settings.policy.min_serving)?;
    fleet.capture(node, standby).await?;
    Box::pin(read_only::foresee_drain(connector, &fleet, node, standby)).await
}

/// Stops the balancers from sending new sessions to a node, unless a service needs it, or its writes would fail elsewhere. The sessions
/// that are in the way of its heir get `drain_timeout` to leave. Not cancel-safe: a balancer's state would be unknown.
pub(crate) async fn drain(run: &ActiveRun<'_>, saved: &FleetSaved, policy: &Policy, stop: Stop) -> Result<(), Error> {
    let node = &saved.node;
    Box::pin(read_only::check_drain(&run.connector, &run.fleet, node)).await?;
    Box::pin(run.fleet.prepare_drain(node)).await?;
    let what = format!("the readers to leave the node that writes in the place of {node}");
    let (mut wait, mut is_reported) = (Wait::new(what, policy.drain_timeout, stop).announced(), false);
    while Box::pin(run.fleet.release_heirs(saved)).await? > 0 {
        if !std::mem::replace(&mut is_reported, true) {
            run.connector.report_wait(format!("the readers leave the node that writes in the place of {node}"));
        }
        wait.pause(HEIR_INTERVAL)
            .await
            .map_err(|why| Error::new(Trouble::Stayed, format!("node {node}"), why.to_string()))?;
    }
    drain_regardless(run, saved).await
}

/// Like [`drain`], for a node that must get no more clients, whatever becomes of their writes.
pub(crate) async fn drain_regardless(run: &ActiveRun<'_>, saved: &FleetSaved) -> Result<(), Error> {
    run.connector.close_kept_sessions().await;
    run.writer.avoid_node(Some(&saved.node)).await;
    let role = Box::pin(async { check_ready(&run.connector, &saved.node).await.map_or(Role::Reader, Ready::role) });
    run.fleet.drain_as(saved, role).await?;
    run.reporter.report(Event::DrainStarted { node: saved.node.clone() });
    if saved.drains_by_desync() {
        let unset =
            |error: ClusterError| Error::new(Trouble::Unreachable, format!("node {}", saved.node), error.to_string());
        desync(&run.connector, &saved.node, true).await.map_err(unset)?;
        run.connector.report_wait(format!("{} is desynced, and its readiness probe has to fail", saved.node));
        run.fleet.wait_until_unready(&saved.node).await?;
    }
    Ok(())
}

/// Ends a desync that was part of the drain. If that fails the node is not Synced, which the wait for it reports.
pub(crate) async fn resync(connector: &Connector, saved: &FleetSaved) {
    if saved.drains_by_desync()
        && let Err(error) = desync(connector, &saved.node, false).await
    {
        tracing::warn!("wsrep_desync may still be ON on {}: {error}", saved.node);
    }
}

async fn desync(connector: &Connector, node: &str, on: bool) -> Result<(), ClusterError> {
    connector.observe(connector.node(node)?, async |session| set_desync(session, on).await).await
}

/// Waits until no client is left on a drained node. `session` reads its process list; without one, only the balancers' counts are
/// used. `aside` lists thread ids that are no clients. Cancelling this leaves the node drained.
pub(crate) async fn wait_until_empty(
    run: &ActiveRun<'_>,
    saved: &mut FleetSaved,
    session: Option<&mut Session>,
    mut aside: Vec<u64>,
    policy: &Policy,
) -> Result<Emptied, Error> {
    let (node, rules) = (saved.node.clone(), Rules::from(policy));
    let progress = |Progress { sessions, clients }| {
        if clients > 0 {
            run.reporter.report(Event::DrainProgress { node: node.clone(), sessions, clients });
        }
    };
    let emptied = match session {
        Some(session) => {
            aside.extend(run.writer.thread().await.filter(|(at, _)| *at == node).map(|(_, thread)| thread));
            aside.extend(run.sampler.as_ref().and_then(|sampler| sampler.keep_out(&node)));
            let mut clients = ProcessList::new(session, aside, run.fleet.monitors().await?, &policy.ignore_users);
            run.fleet.wait_until_empty(saved, &mut clients, rules, progress).await?
        }
        None => run.fleet.wait_until_empty(saved, &mut Unlisted, rules, progress).await?,
    };
    emptied.repaired.iter().for_each(|text| run.reporter.hint_about(&node, text));
    Ok(emptied)
}

/// Reports that a node is empty. Returns the seconds since `started`.
pub(crate) fn report_drained(run: &ActiveRun<'_>, node: &str, started: Instant, emptied: &Emptied) -> f64 {
    let (seconds, closed) = (started.elapsed().as_secs_f64(), emptied.closed_idle + emptied.closed_busy);
    run.reporter.report(Event::Drained { node: node.to_owned(), seconds, closed });
    seconds
}

/// Sets the drain again in a balancer that has lost it: a reload or a restart forgets it.
pub(crate) async fn keep_drained(run: &mut ActiveRun<'_>, saved: &mut FleetSaved) -> Result<Watch, Error> {
    let watch = run.fleet.watch(saved).await?;
    if !watch.repaired.is_empty() {
        run.drain_was_lost = true;
        watch.repaired.iter().for_each(|text| run.reporter.hint_about(&saved.node, text));
        // A draining balancer still admits sticky sessions. Once the node is empty, block those too.
        if watch.sessions == Some(0) {
            run.fleet.shut(saved).await?;
        }
    }
    Ok(watch)
}

/// Proof that a node is ready, Synced and in the primary component. Only such a node gets clients.
#[derive(Clone, Copy)]
pub(crate) struct Ready {
    has_read_only: bool,
}

impl Ready {
    /// Puts the node back in every balancer, without waiting for their health checks. One that has got `read_only` since it left
    /// stays out if it would get the writes.
    pub(crate) async fn put_back(self, connector: &Connector, fleet: &Fleet, saved: &FleetSaved) -> Result<(), Error> {
        if self.has_read_only && !saved.had_read_only {
            Box::pin(read_only::check_return(connector, fleet, &saved.node)).await?;
        }
        fleet.admit_as(saved, self.role()).await
    }

    fn role(self) -> Role {
        if self.has_read_only { Role::Reader } else { Role::AsFound }
    }
}

/// # Errors
/// Why the node must not have clients now.
async fn check_ready(connector: &Connector, name: &str) -> Result<Ready, String> {
    let now = async { connector.observe(connector.node(name)?, provider).await }.await;
    let now = now.map_err(|error| error.to_string())?;
    // A node that sees most of the others need not wait for the answer of one that hangs.
    let sees_most = 2 * now.cluster_size > connector.nodes().len() as u64;
    if now.primary && !sees_most && Members::read(connector).await.is_in_other_component(name) {
        return Err("it is a cluster of its own, and the other nodes do not count it".into());
    }
    match (now.primary, now.ready, now.state) {
        (true, true, 4) => Ok(Ready { has_read_only: now.has_read_only }),
        (false, ..) => Err("it has lost the other nodes (wsrep_cluster_status)".into()),
        (_, false, _) => Err("it takes no statements (wsrep_ready is OFF)".into()),
        _ => Err("it is not Synced".into()),
    }
}

/// Waits until a node may have clients, or says why it may not. `meanwhile` runs after each look that fails.
pub(crate) async fn wait_until_ready(
    connector: &Connector,
    name: &str,
    within: Duration,
    mut meanwhile: impl AsyncFnMut(),
) -> Result<Ready, String> {
    let mut wait = Wait::new(format!("node {name} to be ready for clients"), within, Stop::NEVER);
    loop {
        let why = match check_ready(connector, name).await {
            Ok(ready) => return Ok(ready),
            Err(why) => why,
        };
        meanwhile().await;
        wait.pause(POLL_INTERVAL).await.map_err(|_| sentence(format!("Node {name} is kept from clients: {why}")))?;
    }
}

/// Ends a drain's desync and waits for the node to be ready, with the default timeout and a balancer error on failure.
pub(crate) async fn resync_and_wait_ready(connector: &Connector, saved: &FleetSaved) -> Result<Ready, Error> {
    let name = &saved.node;
    resync(connector, saved).await;
    let ready = wait_until_ready(connector, name, DEFAULT_READY_TIMEOUT, async || ()).await;
    ready.map_err(|why| Error::new(Trouble::Refused, format!("node {name}"), why))
}

/// Puts every balancer back as it was found, and waits until the node serves.
pub(crate) async fn admit(run: &mut ActiveRun<'_>, saved: &FleetSaved, ready: Ready) -> Result<(), Error> {
    ready.put_back(&run.connector, &run.fleet, saved).await?;
    run.fleet.wait_until_served(saved).await?;
    run.drain_was_lost = false;
    run.writer.avoid_node(None).await;
    if let Some(sampler) = &run.sampler {
        sampler.let_in(&saved.node);
    }
    Ok(())
}

/// Waits until the node is ready, and admits it.
pub(crate) async fn admit_when_ready(run: &mut ActiveRun<'_>, saved: &FleetSaved) -> Result<(), Error> {
    let ready = resync_and_wait_ready(&run.connector, saved).await?;
    admit(run, saved, ready).await
}

/// Puts back a node that a balancer has closed again with an old state of the run's. Returns whether it serves. Another node may be
/// drained meanwhile, so the run's own state is not changed.
pub(crate) async fn admit_again(run: &ActiveRun<'_>, saved: &FleetSaved, ready: Ready) -> bool {
    if ready.put_back(&run.connector, &run.fleet, saved).await.is_err() {
        return false;
    }
    let name = &saved.node;
    run.reporter
        .hint(format!("A load balancer had taken {name} out again, as it was during its turn. It was put back."));
    run.fleet.wait_until_served(saved).await.is_ok()
}

/// Reports that a node serves again. Returns the seconds since `started`.
pub(crate) fn report_admitted(run: &ActiveRun<'_>, node: &str, started: Instant) -> f64 {
    let seconds = started.elapsed().as_secs_f64();
    run.reporter.report(Event::Admitted { node: node.to_owned(), seconds });
    seconds
}

/// Ends a run whose nodes are all back: a sentence on each thing in which a balancer is not as the run found it.
pub(crate) async fn compare_balancers(run: &ActiveRun<'_>) -> Vec<String> {
    match &run.balancers_at_start {
        Some(first) => Box::pin(run.fleet.compare(first)).await,
        None => Vec::new(),
    }
}
