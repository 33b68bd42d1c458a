//! `schema balancer check`: a drain and the return to rotation, with nothing in between.

use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::{Value, json};

use crate::balancer::{Absence, Fleet, FleetSaved, View};
use crate::cluster::Connector;
use crate::cluster::facts::glance_all;
use crate::cluster::journal::NewRun;
use crate::config::Settings;
use crate::consent::{Consent, advice};
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::drain;
use crate::engine::runtime::journal_writer::JournalWriter;
use crate::engine::runtime::open_run::refuse_open;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::engine::runtime::signals::{Signals, Stop};
use crate::engine::runtime::wait::Wait;
use crate::event::{Event, Seconds};
use crate::failure::{ExitCode, Failure};
use crate::plan::Policy;
use crate::plan::check::{Verdict, faults_of};
use crate::run::{Outcome, RunKind, RunState};

/// How long the empty node stays drained: long enough for a health check or a monitor to undo the drain.
const DRAIN_HOLD_TIME: Duration = Duration::from_secs(6);
/// How often `balancer check` confirms the drain while it keeps the node out of rotation.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The result of `schema balancer check`: how long each phase of the drain took, and what clients noticed.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct DrainTest {
    pub node: String,
    /// Each balancer's view before the drain.
    pub before: Vec<View>,
    /// From the order to drain until every balancer had it in force, in seconds.
    pub drain_seconds: f64,
    /// From the drain being in force until balancers and process list showed no session, in seconds.
    pub empty_seconds: f64,
    /// How long the empty node was held, in seconds.
    pub held_seconds: f64,
    /// From the order to admit until every balancer sent sessions again, in seconds.
    pub admit_seconds: f64,
    /// Idle connections that were closed because the policy says so.
    pub closed_idle: usize,
    /// Connections that were closed in the middle of something because the policy says so.
    pub closed_busy: usize,
    /// Drains that a balancer lost on the way and that were set again.
    pub repaired: Vec<String>,
    /// Connections and answers to clients that failed meanwhile, by the balancers' own count over all nodes; `None`
    /// where no balancer counts.
    pub client_errors: Option<u64>,
}

impl DrainTest {
    pub(crate) fn sentences(&self) -> Vec<String> {
        let out = self.drain_seconds + self.empty_seconds + self.held_seconds + self.admit_seconds;
        let mut sentences = vec![format!(
            "{} was out of service for {out:.1} s: drained in {:.2} s, no clients left after {:.1} s, held for {:.1} s; back in {:.1} s.",
            self.node, self.drain_seconds, self.empty_seconds, self.held_seconds, self.admit_seconds
        )];
        sentences.extend(self.repaired.iter().cloned());
        sentences.push(self.what_clients_got());
        sentences
    }

    /// Describes the errors that clients saw. No balancer counts a closed idle connection: its client fails at the next
    /// statement.
    fn what_clients_got(&self) -> String {
        let closed = self.closed_idle + self.closed_busy;
        let cut = format!(
            "{closed} client(s) get an error at their next statement, unless their pool tests a connection before it is used: \
             {} idle and {} busy connection(s) were closed, as [policy] says.",
            self.closed_idle, self.closed_busy
        );
        match (closed, self.client_errors) {
            (0, Some(0)) => "No connection was closed, and the balancers counted no error to a client.".into(),
            (0, Some(n)) => format!("The balancers counted {n} error(s) to clients. No connection was closed."),
            (0, None) => "No connection was closed. The balancers do not count errors to clients.".into(),
            (_, Some(n)) if n > 0 => format!("{cut} The balancers counted {n} more error(s) to clients."),
            _ => cut,
        }
    }
}

/// Drains a node, keeps it empty for a moment, and puts it back, also after a failure; otherwise the error says what is left.
/// `agree` confirms the node and the cluster by name before any change. `gone` names balancers that no longer exist.
pub(crate) async fn test_drain(
    node: Option<&str>,
    gone: &[String],
    settings: &Settings,
    agree: &dyn Fn(&str, &str) -> Result<(), Failure>,
    sink: &mut dyn Listener,
) -> Result<DrainTest, Failure> {
    let connector = Connector::open(settings).await?.with_progress(sink.recorder());
    // An interrupted balancer check is no obstacle: its node is put back below.
    refuse_open(&connector, settings, |open| open.kind == RunKind::BalancerCheck).await?;
    let mut fleet = Fleet::open(&settings.balancers, connector.nodes(), settings.policy.min_serving)?;
    if let Some(text) = fleet.why_consent_is_needed() {
        return Err(Failure::refused(format!("There is nothing to test. {text}")));
    }
    let nodes: Vec<String> = connector.nodes().iter().map(|node| node.name.clone()).collect();
    let node = match node {
        Some(name) => connector.node(name)?.name.clone(),
        None => first_drainable(&connector, settings, fleet.order(&nodes).await?).await?,
    };
    let lasting = Consent::NONE.and_site(&settings.policy.accept);
    if let Some(question) = drain::question_on_sessions(&fleet, &lasting, &node, Absence::Drain).await? {
        return Err(Failure::refused(format!("{} Nothing was changed.", question.cause))
            .hint(question.safer)
            .hint(format!("Check another node. Or, to allow that, {}", advice::lasting_answer(question.risk))));
    }
    agree(&node, &connector.cluster_name().await)?;
    let mut signals = Signals::listen()?;
    let before = fleet.check().await?;
    put_back_what_another_left(&mut fleet, gone, &connector, settings, sink).await?;
    every_node_serves(&connector).await?;
    let title = format!("rehearsal of a drain of {node}");
    let new = NewRun { kind: RunKind::BalancerCheck, title: title.clone(), plan: Value::Null };
    let mut run = ActiveRun::new(&connector, fleet, JournalWriter::begin(&connector, settings, new).await?, sink);
    run.record(nodes.clone(), Vec::new(), "").await;
    let command = "balancer check";
    run.reporter.report(Event::RunStarted { command, title, statements: 0, passes: 0, nodes, target: None });
    let seen = DrainTest { node, before, ..DrainTest::default() };
    let seen = drain_and_readmit(&mut run, &settings.policy, seen, &mut signals).await;
    let (state, outcome, text) = match &seen {
        Ok(seen) => (RunState::Done, Outcome::Done, seen.sentences().join(" ")),
        // The node is not back in rotation, so the run stays open and blocks other runs.
        Err(failure) if failure.code == ExitCode::Unknown => {
            (RunState::Stopped, Outcome::Unknown, failure.message.clone())
        }
        Err(failure) => (RunState::Undone, Outcome::Undone, failure.message.clone()),
    };
    let summary = json!({ "outcome": outcome, "text": text });
    let exit_code = outcome.code().number();
    run.reporter.report(Event::RunFinished {
        outcome,
        exit_code,
        text,
        left: Vec::new(),
        seconds: Seconds::default(),
        rows_compared: Vec::new(),
        aborted: None,
        stall_overrun: None,
        statements: Vec::new(),
    });
    run.stop_sampling().await;
    if let Err(error) = run.writer.finish(state, &summary).await {
        run.reporter.hint(format!("The end of the rehearsal is not in the journal. {error}"));
    }
    seen
}

/// The first node in the balancers' order that can be drained. If none can, the rehearsal of the first one says why.
async fn first_drainable(connector: &Connector, settings: &Settings, order: Vec<String>) -> Result<String, Failure> {
    for node in &order {
        if drain::trial(connector, settings, node, None).await.is_ok() {
            return Ok(node.clone());
        }
    }
    order.into_iter().next().ok_or_else(|| Failure::usage("The cluster has no nodes."))
}

async fn drain_and_readmit(
    run: &mut ActiveRun<'_>,
    policy: &Policy,
    mut seen: DrainTest,
    signals: &mut Signals,
) -> Result<DrainTest, Failure> {
    let mut saved = drain::remember(run, &seen.node, None).await?;
    journal_balancer_state(run, &saved).await?;
    let lost = run.writer.lost();
    let drained = tokio::select! {
        drained = hold_empty(run, &mut saved, policy, &mut seen) => drained,
        () = signals.next() => Err(Failure::new(ExitCode::Undone, "Interrupted.")),
        _ = lost => Err(Failure::new(ExitCode::Undone, "Another run has taken the lease.")),
    };
    let started = Instant::now();
    if let Err(error) = drain::admit_when_ready(run, &saved).await {
        let mut failure = Failure::new(ExitCode::Unknown, format!("{} is not back in service. {error}", saved.node));
        failure.hints.extend(drained.err().map(|first| first.message));
        failure.hints.extend(error.left.into_iter().chain(error.hints));
        return Err(failure.next("schema balancer check"));
    }
    seen.admit_seconds = drain::report_admitted(run, &saved.node, started);
    drained.map_err(|failure| failure.hint(format!("{} is back in service.", saved.node)))?;
    let now = run.fleet.check().await?;
    seen.client_errors = errors(&now).zip(errors(&seen.before)).map(|(now, then)| now.saturating_sub(then));
    Ok(seen)
}

/// Drains the node, waits until it is empty, and checks for [`DRAIN_HOLD_TIME`] that it stays so.
async fn hold_empty(
    run: &mut ActiveRun<'_>,
    saved: &mut FleetSaved,
    policy: &Policy,
    seen: &mut DrainTest,
) -> Result<(), Failure> {
    let started = Instant::now();
    drain::drain(run, saved, policy, Stop::BY_DROP).await?;
    seen.drain_seconds = started.elapsed().as_secs_f64();
    let mut session = run.connector.observer(run.connector.node(&saved.node)?).await?;
    let emptied = drain::wait_until_empty(run, saved, Some(&mut session), Vec::new(), policy).await?;
    session.close().await;
    journal_balancer_state(run, saved).await?;
    drain::report_drained(run, &saved.node, started, &emptied);
    seen.empty_seconds = emptied.took.as_secs_f64();
    (seen.closed_idle, seen.closed_busy, seen.repaired) = (emptied.closed_idle, emptied.closed_busy, emptied.repaired);
    run.connector.report_wait(format!(
        "{} stays out for {} s, to see whether something undoes the drain",
        saved.node,
        DRAIN_HOLD_TIME.as_secs()
    ));
    let mut held = Wait::new("something to undo the drain", DRAIN_HOLD_TIME, Stop::BY_DROP).announced();
    while held.pause(POLL_INTERVAL).await.is_ok() {
        let repaired = run.fleet.still_empty(saved).await?.repaired;
        if !repaired.is_empty() {
            journal_balancer_state(run, saved).await?;
        }
        seen.repaired.extend(repaired);
    }
    seen.held_seconds = held.elapsed().as_secs_f64();
    Ok(())
}

/// Journals the balancer state to restore, so that another process can do it if this one dies.
async fn journal_balancer_state(run: &mut ActiveRun<'_>, saved: &FleetSaved) -> Result<(), Failure> {
    let written = run.writer.write("drain", &json!({ "saved": saved })).await;
    written.map_err(|error| Failure::unobservable(error.to_string()))
}

/// Puts back the node that an interrupted balancer check left drained, using the balancer state in the journal.
async fn put_back_what_another_left(
    fleet: &mut Fleet,
    gone: &[String],
    connector: &Connector,
    settings: &Settings,
    sink: &mut dyn Listener,
) -> Result<(), Failure> {
    let Some((mut writer, found)) = JournalWriter::take_over(connector, settings, RunKind::BalancerCheck).await? else {
        return Ok(());
    };
    if let Some(entry) = found.last {
        let saved: FleetSaved = serde_json::from_value(entry.body["saved"].clone()).map_err(|error| {
            Failure::new(ExitCode::Unknown, format!("The journal of {} cannot be read: {error}.", found.run.title))
        })?;
        fleet.give_up(gone, &[&saved])?;
        fleet.is_that_of(&saved)?;
        drain::resync_and_wait_ready(connector, &saved).await?.put_back(connector, fleet, &saved).await?;
        let text = format!("{} was left drained by an interrupted test. It is back in rotation as before.", saved.node);
        report_without_run(Event::Hint { node: None, text }, sink);
    }
    writer
        .finish(RunState::Undone, &json!({"outcome": "undone"}))
        .await
        .map_err(|error| Failure::unobservable(error.to_string()))
}

/// Refuses the drain unless every node is healthy, since the others must take over the drained node's work.
async fn every_node_serves(connector: &Connector) -> Result<(), Failure> {
    let Some(fault) = glance_all(connector).await.iter().flat_map(faults_of).next() else { return Ok(()) };
    let text = format!("{} No node was drained.", fault.saw);
    let failure = match fault.verdict {
        Verdict::Unseen => Failure::unobservable(text),
        _ => Failure::refused(text),
    };
    Err(failure.hint(fault.advice).next("schema status"))
}

/// Errors to clients that the balancers have counted so far; `None` when none of them counts.
fn errors(views: &[View]) -> Option<u64> {
    let counts: Vec<u64> =
        views.iter().flat_map(|view| view.nodes.iter().filter_map(crate::balancer::NodeView::errors)).collect();
    (!counts.is_empty()).then(|| counts.iter().sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_closed_connection_is_an_error_to_its_client() {
        let seen = |closed_idle, client_errors| DrainTest { closed_idle, client_errors, ..DrainTest::default() };
        for (closed, counted, expected) in [
            (0, Some(0), "no error to a client"),
            (0, None, "do not count"),
            (20, Some(0), "20 client(s) get an error"),
            (20, Some(3), "3 more error(s)"),
        ] {
            let text = seen(closed, counted).what_clients_got();
            assert!(text.contains(expected), "{text}");
        }
    }
}
