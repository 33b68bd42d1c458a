//! A node's turn is the sequence around its statement: drain, desync, catch up, admit, settle. It belongs to no method, because
//! TOI needs it too, to repair a node that has ignored a statement.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::time::{Duration, Instant};

use super::incompatible_rows::RowChecks;
use super::rejoin::{Rejoin, SELF_REJOIN_TIMEOUT};
use crate::balancer::{Absence, Emptied, Error, FleetSaved, Trouble};
use crate::cluster::ClusterError;
use crate::consent::{Question, Risk, Subject};
use crate::engine::apply::context::timings::Timings;
use crate::engine::apply::context::{Context, POLL, failed};
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::drain::{self, Ready};
use crate::engine::runtime::named_locks;
use crate::engine::runtime::node_state::set_desync;
use crate::engine::runtime::read_only::{gets_all_writes, has_read_only};
use crate::engine::runtime::reporter::Reporter;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::plan::Plan;
use crate::run::WayOn;
use crate::run::{Answer, Direction, Fault, FaultKind, Goal, State};

const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// How long a node may apply no write set while it catches up, before the step fails.
const STANDSTILL: Duration = Duration::from_secs(120);
/// How long a node may take from `wsrep_desync=OFF` to Synced.
const SYNCED_WITHIN: Duration = Duration::from_secs(60);
/// How long a balancer's monitor may take to see that `read_only` has changed.
const MONITOR_WITHIN: Duration = Duration::from_secs(30);

/// Takes nodes out of rotation for their statements and puts them back, and remembers their balancer state.
#[derive(Default)]
pub(crate) struct Turns {
    /// The balancer state of each drained node from before its drain. It is saved in the journal.
    pub(crate) out: BTreeMap<String, FleetSaved>,
    pub(crate) rejoin: Rejoin,
    /// The saved balancer state of the nodes that are back in rotation.
    returned: BTreeMap<String, FleetSaved>,
    /// Whether a change of a balancer's configuration was already reported.
    settings_reported: bool,
}

impl Turns {
    /// Saves a node's balancer state, so that the journal has it before the drain changes it.
    pub(crate) async fn save_balancer_state(&mut self, cx: &mut Context<'_>, node: usize) -> Result<(), Fault> {
        let name = cx.nodes.name(node);
        if let Entry::Vacant(entry) = self.out.entry(name.clone()) {
            let captured = drain::remember(&mut cx.run, &name, cx.plan.read_only_standby_of(&name)).await;
            let saved = captured.map_err(|error| fault_before_drain(&cx.run.reporter, error))?;
            entry.insert(saved);
        }
        Ok(())
    }

    /// Drains a node in every balancer, then waits until no client is left on it. A stop request interrupts only the wait.
    pub(crate) async fn drain(&mut self, cx: &mut Context<'_>, node: usize, stop: &Stop) -> Result<Answer, Fault> {
        let (started, name) = (Instant::now(), cx.nodes.name(node));
        let saved =
            self.out.get_mut(&name).ok_or_else(|| failed("The balancer state of the node was not recorded."))?;
        if stop.is_asked() {
            return Ok(Answer::Cancelled);
        }
        if !Box::pin(wait_for_named_locks(cx, node, stop)).await? {
            return Ok(Answer::Cancelled);
        }
        // A writer that has got `read_only` since the plan has no writes to hand over.
        if let Some(standby) = read_only_standby(&cx.nodes, cx.plan, node)
            && !cx.nodes.provider(node).await?.has_read_only
        {
            set_read_only(&mut cx.nodes, &cx.run.reporter, standby, "OFF").await?;
            wait_for_monitors(cx, &name, stop.clone()).await;
            // A table that the drain had cleared would stay empty at an idle site, and later choose a node with `read_only`.
            let handed = cx.run.fleet.hand_over(&name, &cx.nodes.name(standby)).await;
            handed.map_err(|error| balancer_fault(&cx.run.reporter, error))?;
        }
        match drain::drain(&cx.run, saved, &cx.plan.policy, stop.clone()).await {
            Err(error) if error.trouble == Trouble::Stayed && stop.is_asked() => return Ok(Answer::Cancelled),
            drained => drained.map_err(|error| balancer_fault(&cx.run.reporter, error))?,
        }
        let Some(emptied) = wait_until_empty(cx, node, saved, stop).await? else { return Ok(Answer::Cancelled) };
        cx.timings.seconds.drain += drain::report_drained(&cx.run, &name, started, &emptied);
        Ok(Answer::Done)
    }

    /// Saves the balancer state of a standby that has taken over the writer's clients.
    pub(crate) async fn save_standby_state(&mut self, cx: &mut Context<'_>, node: usize) -> Result<(), Fault> {
        let Some(writer) = &cx.plan.writer else { return Ok(()) };
        let name = cx.nodes.name(node);
        // The writer's drain has let a stick table choose the standby. That is no failover, and must not outlast `read_only`.
        if writer.read_only_standby.as_ref() == Some(&name)
            && has_read_only(&cx.run.connector, &writer.node).await == Some(false)
        {
            cx.run
                .fleet
                .hand_over(&name, &writer.node)
                .await
                .map_err(|error| balancer_fault(&cx.run.reporter, error))?;
        }
        let traffic =
            cx.run.fleet.traffic_with_retries().await.map_err(|error| balancer_fault(&cx.run.reporter, error))?;
        // A standby gets `read_only` back while it is drained, because a write that meets it would fail.
        let gets_read_only = standby_after_turn(cx, node).await? == Standby::GetsReadOnly;
        if gets_read_only {
            wait_for_monitors(cx, &name, Stop::NEVER).await;
        }
        if gets_read_only || traffic.has_clients_of_writer(&name, &writer.node) {
            self.save_balancer_state(cx, node).await
        } else {
            Ok(())
        }
    }

    /// Restores a standby after the writer's turn: drains it briefly to send the writer's clients back, and resets `read_only`.
    pub(crate) async fn restore_standby(
        &mut self,
        cx: &mut Context<'_>,
        node: usize,
        stop: &Stop,
    ) -> Result<Answer, Fault> {
        let (name, is_drained) = (cx.nodes.name(node), self.out.contains_key(&cx.nodes.name(node)));
        let Some(writer) = &cx.plan.writer else { return Ok(Answer::Done) };
        if is_drained {
            cx.hint(format!("The clients of the writer {} go back to it from {name}.", writer.node));
            self.drain(cx, node, stop).await?;
        }
        match standby_after_turn(cx, node).await? {
            Standby::Unchanged => {}
            Standby::GetsReadOnly => {
                set_read_only(&mut cx.nodes, &cx.run.reporter, node, writer.standby_read_only()).await?
            }
            Standby::StaysWritable => cx.hint(format!("read_only stays OFF on {name}, because it is the writer now.")),
        }
        if is_drained { self.admit(cx, node).await } else { Ok(Answer::Done) }
    }

    /// Drains the node again if a reloaded balancer has forgotten the drain. Clients would hang in COMMIT on that node.
    pub(crate) async fn keep_drained(&mut self, nodes: &Nodes, run: &mut ActiveRun<'_>, node: usize) {
        let Some(saved) = self.out.get_mut(&nodes.name(node)) else { return };
        match drain::keep_drained(run, saved).await {
            Ok(_) => {}
            Err(error) if error.trouble == Trouble::Settings => {
                run.drain_was_lost = true;
                if !std::mem::replace(&mut self.settings_reported, true) {
                    run.reporter.hint(format!("The configuration of a load balancer was changed: {error}"));
                }
            }
            // The balancer is unreachable for now. The next call tries again.
            Err(error) => tracing::debug!("The drain of {} could not be confirmed: {error}", saved.node),
        }
    }

    /// Checks that the drained node is still empty, and returns why not: new sessions would hang in COMMIT. A rollback skips the
    /// check, because leaving the node as it is would keep these clients from their data for longer.
    pub(crate) async fn describe_returned_clients(
        &mut self,
        cx: &mut Context<'_>,
        node: usize,
        direction: Direction,
        stop: &Stop,
    ) -> Result<Option<String>, Fault> {
        let saved = self.out.get_mut(&cx.nodes.name(node)).filter(|_| direction == Direction::Forward);
        let Some(saved) = saved else { return Ok(None) };
        match cx.run.fleet.still_empty(saved).await {
            Ok(watch) => {
                cx.run.drain_was_lost |= !watch.repaired.is_empty();
                watch.repaired.into_iter().for_each(|text| cx.hint(text));
            }
            // The sessions came while the drain was lost, and not because of the balancer's settings.
            Err(error) if cx.run.drain_was_lost && error.trouble == Trouble::NotObeyed => {}
            Err(error) => return Ok(Some(error.with_hints())),
        }
        if !std::mem::take(&mut cx.run.drain_was_lost) {
            return Ok(None);
        }
        match wait_until_empty(cx, node, saved, stop).await {
            Ok(emptied) => Ok(emptied.is_none().then(|| "It was asked to stop.".to_owned())),
            Err(fault) => Err(Fault { kind: FaultKind::Refused, ..fault }),
        }
    }

    /// Waits for an empty receive queue, sets `wsrep_desync=OFF` and waits for Synced.
    pub(crate) async fn catch_up(
        &mut self,
        nodes: &mut Nodes,
        run: &mut ActiveRun<'_>,
        timings: &mut Timings,
        node: usize,
    ) -> Answer {
        let started = Instant::now();
        match self.try_catch_up(nodes, run, node).await {
            Ok(queue) => {
                let seconds = started.elapsed().as_secs_f64();
                timings.seconds.catch_up += seconds;
                run.reporter.report(Event::CaughtUp { node: nodes.name(node), seconds, queue });
                Answer::Done
            }
            Err(error) => not_caught_up(error),
        }
    }

    /// Waits until the node's apply queue is empty, and returns its greatest length.
    pub(crate) async fn empty_queue(
        &mut self,
        nodes: &mut Nodes,
        run: &mut ActiveRun<'_>,
        node: usize,
    ) -> Result<u64, ClusterError> {
        let mut longest = 0;
        let mut empty = 0;
        let (mut applied, mut wait) =
            (0, Wait::new("the node to apply a write set", STANDSTILL, Stop::NEVER).announced());
        let mut reported = Instant::now();
        let mut next = Instant::now();
        loop {
            if Instant::now() >= next {
                self.keep_drained(nodes, run, node).await;
                next = Instant::now() + PROGRESS_INTERVAL;
            }
            let now = nodes.provider(node).await?;
            if !now.primary {
                let why = "it has lost the other nodes".to_owned();
                return Err(ClusterError::Interrupted { node: nodes.name(node), why });
            }
            longest = longest.max(now.recv_queue);
            empty = if now.recv_queue == 0 { empty + 1 } else { 0 };
            if empty >= 2 {
                return Ok(longest);
            }
            if now.last_committed != applied {
                applied = now.last_committed;
                wait.renew();
            }
            if wait.pause(POLL).await.is_err() {
                return Err(ClusterError::Unsupported(format!(
                    "Node {} has applied nothing for {} s. {} write sets wait there.",
                    nodes.name(node),
                    STANDSTILL.as_secs(),
                    now.recv_queue
                )));
            }
            if now.recv_queue > 0 && reported.elapsed() > PROGRESS_INTERVAL {
                reported = Instant::now();
                run.reporter.report(Event::CatchUpProgress { node: nodes.name(node), queue: now.recv_queue });
            }
        }
    }

    async fn try_catch_up(
        &mut self,
        nodes: &mut Nodes,
        run: &mut ActiveRun<'_>,
        node: usize,
    ) -> Result<u64, ClusterError> {
        let longest = self.empty_queue(nodes, run, node).await?;
        set_desync(nodes.observer(node).await?, false).await?;
        let mut wait = Wait::new(format!("node {} to become Synced", nodes.name(node)), SYNCED_WITHIN, Stop::NEVER);
        loop {
            let now = nodes.provider(node).await?;
            if now.state == 4 && now.ready && now.desync_count == 0 {
                return Ok(longest);
            }
            if wait.pause(POLL).await.is_err() {
                return Err(ClusterError::Unsupported(format!(
                    "Node {} has not become Synced within {} s after wsrep_desync=OFF (wsrep_desync_count is {}).",
                    nodes.name(node),
                    SYNCED_WITHIN.as_secs(),
                    now.desync_count
                )));
            }
        }
    }

    /// Puts a node back in every balancer and waits until it serves.
    pub(crate) async fn admit(&mut self, cx: &mut Context<'_>, node: usize) -> Result<Answer, Fault> {
        let (started, name) = (Instant::now(), cx.nodes.name(node));
        let Some(saved) = self.out.get(&name).cloned() else {
            // Nothing was changed, or the state to restore is unknown.
            return match cx.run.fleet.serves(&name).await.map_err(|error| balancer_fault(&cx.run.reporter, error))? {
                true => Ok(Answer::Done),
                false => Err(failed(format!(
                    "Node {name} is out of rotation, and the journal does not hold what was there before."
                ))),
            };
        };
        drain::resync(&cx.run.connector, &saved).await;
        let ready = self.wait_until_ready(&mut cx.nodes, cx.plan, &cx.run, node).await.map_err(failed)?;
        drain::admit(&mut cx.run, &saved, ready).await.map_err(|error| balancer_fault(&cx.run.reporter, error))?;
        cx.timings.seconds.admit += drain::report_admitted(&cx.run, &name, started);
        self.returned.extend(self.out.remove_entry(&name));
        Ok(Answer::Done)
    }

    /// Readmits a node that a reloaded balancer took out again from an old state file. Returns whether the node serves. Another
    /// node may be drained meanwhile, so the run's own state is not changed.
    pub(crate) async fn admit_again(
        &mut self,
        nodes: &mut Nodes,
        plan: &Plan,
        run: &mut ActiveRun<'_>,
        node: usize,
    ) -> bool {
        let name = nodes.name(node);
        let Some(saved) = self.returned.get(&name).filter(|_| !self.out.contains_key(&name)).cloned() else {
            return false;
        };
        if !run.fleet.is_shut_again(&saved).await.unwrap_or(false) {
            return false;
        }
        let Ok(ready) = self.wait_until_ready(nodes, plan, run, node).await else { return false };
        drain::admit_again(run, &saved, ready).await
    }

    /// Waits until the node is Synced and can serve clients, making it rejoin if needed. The limit is `drain_timeout`, 10 s or more.
    async fn wait_until_ready(
        &mut self,
        nodes: &mut Nodes,
        plan: &Plan,
        run: &ActiveRun<'_>,
        node: usize,
    ) -> Result<Ready, String> {
        let (connector, within) = (run.connector.clone(), plan.policy.drain_timeout.max(SELF_REJOIN_TIMEOUT * 2));
        drain::wait_until_ready(&connector, &nodes.name(node), within, async || {
            self.rejoin.watch_node(nodes, &run.reporter, node).await
        })
        .await
    }
}

/// Stops the run before a drain for which a balancer would move open sessions, unless that has its answer.
pub(crate) async fn ask_about_sessions(cx: &Context<'_>, node: usize) -> Result<(), Fault> {
    match drain::question_on_sessions(&cx.run.fleet, &cx.consent(), &cx.nodes.name(node), Absence::Drain).await {
        Ok(None) => Ok(()),
        Ok(Some(question)) => Err(Fault { way_on: WayOn::Resume, ..Fault::asking(question) }),
        Err(error) => Err(fault_before_drain(&cx.run.reporter, error)),
    }
}

/// Like [`balancer_fault`], while nothing was changed in the balancers.
fn fault_before_drain(reporter: &Reporter<'_>, error: Error) -> Fault {
    let kind = match error.trouble {
        Trouble::Unreachable | Trouble::Forbidden => FaultKind::Unobservable,
        _ => FaultKind::Refused,
    };
    Fault { kind, ..balancer_fault(reporter, error) }
}

/// Turns a balancer's error into a fault, and reports its advice as hints.
fn balancer_fault(reporter: &Reporter<'_>, error: Error) -> Fault {
    let fault = failed(error.to_string());
    error.advice().into_iter().for_each(|hint| reporter.hint(hint));
    fault
}

/// Waits until no client is left on a drained node. `None` where the run was asked to stop.
async fn wait_until_empty(
    cx: &mut Context<'_>,
    node: usize,
    saved: &mut FleetSaved,
    stop: &Stop,
) -> Result<Option<Emptied>, Fault> {
    let aside = cx.request.aside.iter().filter(|(at, _)| *at == saved.node).map(|(_, thread)| *thread).collect();
    let session = cx.nodes.observer(node).await?;
    let emptied = tokio::select! {
        biased;
        () = stop.wait_for_request() => return Ok(None),
        emptied = drain::wait_until_empty(&cx.run, saved, Some(session), aside, &cx.plan.policy) => emptied,
    };
    emptied.map(Some).map_err(|error| balancer_fault(&cx.run.reporter, error))
}

/// Waits for the clients that have taken a named lock on the node since the plan. Once new sessions go elsewhere, a second job could
/// take the same lock there. False if the run was asked to stop.
async fn wait_for_named_locks(cx: &mut Context<'_>, node: usize, stop: &Stop) -> Result<bool, Fault> {
    if !cx.plan.rolls() || cx.consent().allows(Risk::LockReleased, &Subject::CLUSTER) {
        return Ok(true);
    }
    let name = cx.nodes.name(node);
    let what = format!("the clients of {name} to release their named locks");
    let mut wait = Wait::new(what, cx.plan.policy.drain_timeout, stop.clone());
    loop {
        // Where the server does not show such locks, the plan has asked.
        let holders = named_locks::holders(cx.nodes.observer(node).await?).await?.unwrap_or_default();
        let is_client = |thread: &u64| !cx.request.aside.iter().any(|(at, ours)| *at == name && ours == thread);
        let Some(thread) = holders.into_iter().find(is_client) else { return Ok(true) };
        match wait.pause(PROGRESS_INTERVAL).await {
            Ok(()) => {}
            Err(_) if stop.is_asked() => return Ok(false),
            Err(_) => {
                let text = format!(
                    "Node {name} was not drained: thread {thread} holds a lock by GET_LOCK there, and a second client could take \
                     it on another node."
                );
                let question =
                    Question::new(Risk::LockReleased, &Subject::CLUSTER, text).safer("Let that job end first.");
                return Err(Fault { way_on: WayOn::Resume, ..Fault::asking(question) });
            }
        }
    }
}

/// Waits until the balancers would let a node go: one that goes by `read_only` learns of a change at its monitor's next check. The
/// drain reports one that still refuses.
async fn wait_for_monitors(cx: &Context<'_>, name: &str, stop: Stop) {
    let mut wait = Wait::new("the load balancers to see which nodes are writable", MONITOR_WITHIN, stop);
    while cx.run.fleet.capture(name, None).await.is_err() && wait.pause(PROGRESS_INTERVAL).await.is_ok() {}
}

/// The standby with `read_only` that takes the writes during this node's turn.
fn read_only_standby(nodes: &Nodes, plan: &Plan, node: usize) -> Option<usize> {
    let standby = plan.read_only_standby_of(&nodes.name(node))?;
    plan.nodes.iter().position(|name| name == standby)
}

/// What becomes of a node's `read_only` after the writer's turn.
#[derive(PartialEq, Eq)]
enum Standby {
    /// The run has not lifted it on this node, or it is back already.
    Unchanged,
    GetsReadOnly,
    /// A failover has made it the writer: all other nodes have `read_only`, or a balancer sends it the writes.
    StaysWritable,
}

async fn standby_after_turn(cx: &mut Context<'_>, node: usize) -> Result<Standby, Fault> {
    let standby = cx.plan.writer.as_ref().and_then(|writer| writer.read_only_standby.as_ref());
    if standby != Some(&cx.nodes.name(node)) || cx.nodes.provider(node).await?.has_read_only {
        return Ok(Standby::Unchanged);
    }
    let is_writer = gets_all_writes(&cx.run.connector, &cx.run.fleet, &cx.nodes.name(node)).await;
    if is_writer.map_err(|error| balancer_fault(&cx.run.reporter, error))? {
        return Ok(Standby::StaysWritable);
    }
    let mut verdict = Ok(Standby::StaysWritable);
    for other in (0..cx.nodes.len()).filter(|other| *other != node) {
        match cx.nodes.provider(other).await {
            Ok(now) if now.has_read_only => {}
            Ok(_) => return Ok(Standby::GetsReadOnly),
            Err(error) => verdict = Err(error.into()),
        }
    }
    verdict
}

async fn set_read_only(
    nodes: &mut Nodes,
    reporter: &Reporter<'_>,
    node: usize,
    word: &str,
) -> Result<(), ClusterError> {
    nodes.observer(node).await?.query_all(&format!("SET GLOBAL read_only = {word}")).await?;
    reporter.hint(format!("read_only is {word} on {} now.", nodes.name(node)));
    Ok(())
}

pub(crate) async fn desync(nodes: &mut Nodes, timings: &mut Timings, node: usize) -> Answer {
    let started = Instant::now();
    let answer = async { set_desync(nodes.observer(node).await?, true).await }.await;
    timings.seconds.prove += started.elapsed().as_secs_f64();
    match answer {
        Ok(()) => Answer::Done,
        Err(error) if error.outcome_unknown() => Answer::Unsure(error.to_string()),
        Err(error) => Answer::Failed(error.into()),
    }
}

/// Waits the settle time while a readmitted node serves. While a column's type rolls, the search for values that fit only one
/// of the two types overlaps the end of the wait: it only reads the table, so it takes no longer than the DDL did.
pub(crate) async fn settle(cx: &mut Context<'_>, rows: &mut RowChecks, node: usize, state: &State) -> Answer {
    let time = cx.plan.policy.settle;
    if state.goal == Goal::Stop || time.is_zero() {
        return Answer::Done;
    }
    cx.report(Event::Settling { node: cx.nodes.name(node), seconds: time.as_secs_f64() });
    let mut wait = cx.nodes.wait_for("the node to settle", time).announced();
    if state.method.window().is_there() {
        let _ = wait.pause(time.saturating_sub(cx.timings.last_ddl)).await;
        rows.ask_each_schema(&cx.nodes, cx.pass, &cx.timings, state);
    }
    wait.sit_out().await;
    cx.timings.seconds.settle += time.as_secs_f64();
    Answer::Done
}

/// The answer for a node whose apply queue was not seen to empty.
pub(crate) fn not_caught_up(error: ClusterError) -> Answer {
    match error {
        ClusterError::Interrupted { .. } | ClusterError::Connect { .. } => Answer::Unsure(error.to_string()),
        error => Answer::Failed(error.into()),
    }
}
