//! A drain and the way back, without anything in between: what a roll would cost at the balancers.

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use super::clients::ProcessList;
use super::events::{NoSink, stamp};
use super::in_service::{give_back, may_serve};
use super::journal_writer::JournalWriter;
use super::open::refuse_open;
use super::sampler::Sampler;
use super::signals::Signals;
use super::tape::{Recorded, Tape, waits_for};
use crate::balancer::{Fleet, FleetSaved, Progress, Rules, View};
use crate::cluster::Connector;
use crate::cluster::facts::glance_all;
use crate::cluster::journal::NewRun;
use crate::config::Settings;
use crate::failure::{ExitCode, Failure};
use crate::plan::check::{Verdict, faults_of};
use crate::report::run::Line;
use crate::run::{Event, Outcome, RunKind, RunState, Seconds};

/// How long the empty node is held: long enough for a health check or a monitor to undo a drain.
const HOLD: Duration = Duration::from_secs(6);
/// How often it is looked at meanwhile.
const LOOK: Duration = Duration::from_millis(500);

/// What a rehearsal showed.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Rehearsal {
    /// The node that was drained.
    pub node: String,
    /// What each balancer said before.
    pub before: Vec<View>,
    /// From the order to drain until every balancer had it in force, in seconds.
    pub drain_seconds: f64,
    /// From there until no session was left, proven from both ends, in seconds.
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

impl Rehearsal {
    /// What it showed, a sentence each.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let out = self.drain_seconds + self.empty_seconds + self.held_seconds + self.admit_seconds;
        let mut sentences = vec![format!(
            "{} was out of service for {out:.1} s: drained in {:.2} s, empty after {:.1} s, held for {:.1} s; back in {:.1} s.",
            self.node, self.drain_seconds, self.empty_seconds, self.held_seconds, self.admit_seconds
        )];
        sentences.extend(self.repaired.iter().cloned());
        sentences.push(self.what_clients_got());
        sentences
    }

    /// No balancer counts the clients whose idle connection was closed: they learn of it at their next statement.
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

/// What is kept of a rehearsal, for whoever looks at it now or later.
struct Watch {
    tape: Tape,
    sampler: Sampler,
    run: String,
    began: tokio::time::Instant,
}

impl Watch {
    async fn begin(connector: &Connector, writer: &mut JournalWriter, title: String) -> Self {
        let nodes: Vec<String> = connector.nodes().iter().map(|node| node.name.clone()).collect();
        let tape = Tape::for_run();
        tape.begin(nodes.clone(), Vec::new(), "");
        let sampler = Sampler::start(connector, &tape);
        writer.record(tape.clone()).await;
        let watch = Self { tape, sampler, run: writer.run().to_owned(), began: tokio::time::Instant::now() };
        watch.tell(Event::RunStarted { command: "balancer check", title, statements: 0, passes: 0, nodes });
        watch
    }

    fn tell(&self, event: Event) {
        let mut sink = Recorded { tape: self.tape.clone(), sink: &mut NoSink };
        stamp(&mut sink, &self.run, self.began, event);
    }

    async fn end(self, outcome: Outcome, text: String) {
        let exit_code = outcome.code().number();
        self.tell(Event::RunFinished { outcome, exit_code, text, left: Vec::new(), seconds: Seconds::default() });
        self.sampler.stop().await;
    }
}

/// Drains a node, waits until it is empty, holds it a moment and puts it back. `agree` gets the node and the cluster before
/// anything is changed.
///
/// # Errors
/// When it cannot begin, or when the drain fails; the node is put back on every way out, or the error says what is
/// left.
pub(crate) async fn rehearse(
    node: Option<&str>,
    gone: &[String],
    settings: &Settings,
    agree: &dyn Fn(&str, &str) -> Result<(), Failure>,
    tell: &mut dyn FnMut(Line),
) -> Result<Rehearsal, Failure> {
    let connector = Connector::open(settings).await?;
    // What an earlier rehearsal has left is put back below.
    refuse_open(&connector, settings, |open| open.kind == RunKind::BalancerCheck).await?;
    let mut fleet = Fleet::open(&settings.balancers, connector.nodes(), settings.policy.min_serving)?;
    if let Some(text) = fleet.consent() {
        return Err(Failure::refused(format!("There is nothing to test. {text}")));
    }
    let node = match node {
        Some(name) => connector.node(name)?.name.clone(),
        None => {
            let names: Vec<String> = connector.nodes().iter().map(|node| node.name.clone()).collect();
            fleet.order(&names).await?.into_iter().next().ok_or_else(|| Failure::usage("The cluster has no nodes."))?
        }
    };
    agree(&node, &connector.cluster_name().await)?;
    let mut signals = Signals::listen()?;
    let before = fleet.check().await?;
    put_back_what_another_left(&mut fleet, gone, &connector, settings, tell).await?;
    every_node_serves(&connector).await?;
    let title = format!("rehearsal of a drain of {node}");
    let mut writer = JournalWriter::begin(
        &connector,
        settings,
        NewRun { kind: RunKind::BalancerCheck, title: title.clone(), plan: Value::Null },
    )
    .await?;
    writer.avoid(Some(&node)).await;
    fleet.ask_before_repairs(writer.permit());
    let watch = Watch::begin(&connector, &mut writer, title).await;
    let outcome = match fleet.remember(&node).await {
        Ok(saved) => {
            there_and_back(&fleet, &connector, settings, saved, before, (&mut writer, &watch), &mut signals, tell).await
        }
        Err(error) => Err(error.into()),
    };
    let (state, ending, text) = match &outcome {
        Ok(seen) => (RunState::Done, Outcome::Done, seen.sentences().join(" ")),
        // What is left is left open, so that nobody begins a run over it.
        Err(failure) if failure.code == ExitCode::Unknown => {
            (RunState::Stopped, Outcome::Unknown, failure.message.clone())
        }
        Err(failure) => (RunState::Undone, Outcome::Undone, failure.message.clone()),
    };
    watch.end(ending, text.clone()).await;
    let summary = json!({ "outcome": ending, "text": text });
    if let Err(error) = writer.finish(state, &summary).await {
        tell(Line::Log(format!("The end of the rehearsal is not in the journal. {error}")));
    }
    outcome
}

#[expect(clippy::too_many_arguments, reason = "one walk with all that it meets")]
async fn there_and_back(
    fleet: &Fleet,
    connector: &Connector,
    settings: &Settings,
    mut saved: FleetSaved,
    before: Vec<View>,
    (writer, watch): (&mut JournalWriter, &Watch),
    signals: &mut Signals,
    tell: &mut dyn FnMut(Line),
) -> Result<Rehearsal, Failure> {
    let errors_before = errors(&before);
    write_down(writer, &saved).await?;
    let mut seen = Rehearsal {
        node: saved.node.clone(),
        before,
        drain_seconds: 0.0,
        empty_seconds: 0.0,
        held_seconds: 0.0,
        admit_seconds: 0.0,
        closed_idle: 0,
        closed_busy: 0,
        repaired: Vec::new(),
        client_errors: None,
    };
    let mut loss = writer.loss();
    let thread = writer.thread().await.filter(|(at, _)| *at == saved.node).map(|(_, thread)| thread);
    let ours = thread.into_iter().chain(watch.sampler.keep_out(&saved.node)).collect();
    let drained = tokio::select! {
        drained = hold_empty(fleet, connector, settings, &mut saved, (ours, writer, watch), &mut seen, tell) => drained,
        () = signals.next() => Err(Failure::new(ExitCode::Undone, "Interrupted.")),
        _ = loss.changed() => Err(Failure::new(ExitCode::Undone, "Another run has taken the lease.")),
    };
    let began = tokio::time::Instant::now();
    let back = give_back(connector, fleet, &saved).await;
    seen.admit_seconds = began.elapsed().as_secs_f64();
    if back.is_ok() {
        watch.sampler.let_in(&saved.node);
        watch.tell(Event::Admitted { node: saved.node.clone(), seconds: seen.admit_seconds });
    }
    match (drained, back) {
        (Ok(()), Ok(())) => {
            let now = fleet.check().await?;
            seen.client_errors = errors(&now).zip(errors_before).map(|(now, then)| now.saturating_sub(then));
            Ok(seen)
        }
        (Err(failure), Ok(())) => Err(failure.hint(format!("{} is back in service.", saved.node))),
        (drained, Err(error)) => {
            let mut failure =
                Failure::new(ExitCode::Unknown, format!("{} is not back in service. {error}", saved.node));
            failure.hints.extend(drained.err().map(|first| first.message));
            failure.hints.extend(error.left.into_iter().chain(error.hints));
            Err(failure.next("schema balancer check"))
        }
    }
}

/// Drains and empties the node, and sees for a while that it stays so.
async fn hold_empty(
    fleet: &Fleet,
    connector: &Connector,
    settings: &Settings,
    saved: &mut FleetSaved,
    (ours, writer, watch): (Vec<u64>, &mut JournalWriter, &Watch),
    seen: &mut Rehearsal,
    tell: &mut dyn FnMut(Line),
) -> Result<(), Failure> {
    let began = tokio::time::Instant::now();
    watch.tell(Event::DrainStarted { node: saved.node.clone() });
    fleet.drain(saved).await?;
    seen.drain_seconds = began.elapsed().as_secs_f64();
    let passing = |text: String| Line::Progress { text, fraction: None };
    tell(passing(format!("{} is drained in every balancer; waiting for its sessions to leave.", saved.node)));
    let mut session = connector.observer(connector.node(&saved.node)?).await?;
    let mut clients = ProcessList::new(&mut session, ours, fleet.monitors().await?);
    let rules = Rules::from(&settings.policy);
    let name = saved.node.clone();
    let progress = |Progress { sessions, clients, after, .. }| {
        watch.tell(Event::DrainProgress { node: name.clone(), clients, sessions });
        tell(passing(format!("{:.1} s: {clients} client connection(s) on {name}.", after.as_secs_f64())));
    };
    let emptied = fleet.wait_until_empty(saved, &mut clients, rules, progress).await?;
    write_down(writer, saved).await?;
    seen.empty_seconds = emptied.took.as_secs_f64();
    (seen.closed_idle, seen.closed_busy) = (emptied.closed_idle, emptied.closed_busy);
    seen.repaired = emptied.repaired;
    let closed = seen.closed_idle + seen.closed_busy;
    watch.tell(Event::Drained { node: saved.node.clone(), seconds: seen.empty_seconds, closed });
    waits_for(format!("{} stays out for {} s, to see whether something undoes the drain", saved.node, HOLD.as_secs()));
    let held = tokio::time::Instant::now();
    while held.elapsed() < HOLD {
        tokio::time::sleep(LOOK).await;
        let repaired = fleet.still_empty(saved).await?.repaired;
        if !repaired.is_empty() {
            write_down(writer, saved).await?;
        }
        seen.repaired.extend(repaired);
    }
    seen.held_seconds = held.elapsed().as_secs_f64();
    session.close().await;
    Ok(())
}

/// Writes what has to be put back into the journal, for whoever has to do it if this process dies.
async fn write_down(writer: &mut JournalWriter, saved: &FleetSaved) -> Result<(), Failure> {
    writer.write("drain", &json!({ "saved": saved })).await.map_err(|error| Failure::unobservable(error.to_string()))
}

/// A rehearsal whose process died has left its node drained, and the journal knows what was there before.
async fn put_back_what_another_left(
    fleet: &mut Fleet,
    gone: &[String],
    connector: &Connector,
    settings: &Settings,
    tell: &mut dyn FnMut(Line),
) -> Result<(), Failure> {
    let Some((mut writer, found)) = JournalWriter::take_over(connector, settings, RunKind::BalancerCheck).await? else {
        return Ok(());
    };
    if let Some((_, _, body)) = found.last {
        let saved: FleetSaved =
            serde_json::from_value(body.get("saved").cloned().unwrap_or_default()).map_err(|error| {
                Failure::new(ExitCode::Unknown, format!("The journal of {} cannot be read: {error}.", found.run.title))
            })?;
        fleet.give_up(gone, &[&saved])?;
        fleet.is_that_of(&saved)?;
        may_serve(connector, &saved).await?;
        fleet.admit(&saved).await?;
        let text = format!("{} was left drained by an interrupted test. It is back in rotation as before.", saved.node);
        tell(Line::Log(text));
    }
    writer
        .finish(RunState::Undone, &json!({"outcome": "undone"}))
        .await
        .map_err(|error| Failure::unobservable(error.to_string()))
}

/// A node may only leave while all the others can do its work.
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
        let seen = |closed_idle, client_errors| Rehearsal {
            node: "n1".into(),
            before: Vec::new(),
            drain_seconds: 0.0,
            empty_seconds: 0.0,
            held_seconds: 0.0,
            admit_seconds: 0.0,
            closed_idle,
            closed_busy: 0,
            repaired: Vec::new(),
            client_errors,
        };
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
