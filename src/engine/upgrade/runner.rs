//! Carries out the effects of the upgrade's state machine in order, and journals each so that the upgrade can be resumed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tokio::sync::watch;

use super::bundle::Bundle;
use super::hosts::Hosts;
use super::schema_fingerprint::Fingerprints;
use super::{Confirm, finished, is_out_of_service_during, observe};
use crate::cluster::facts::{glance, glance_all};
use crate::cluster::{Connector, Members, Node};
use crate::config::Settings;
use crate::engine::Signals;
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::journal_writer::JournalError;
use crate::engine::runtime::pacer::{Pacer, Passage, WaitReasons};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::stand_by;
use crate::event::{self, UpgradeEvent};
use crate::failure::{ExitCode, Failure};
use crate::plan::check::{Verdict, faults_of};
use crate::plan::facts::{NodeObservation, Unseen, nodes_by};
use crate::report::track::{upgrade_segments, wait_description};
use crate::run::{Direction, RunState, pacing};
use crate::upgrade::{
    BALANCERS_NOTE_KEY, Effect, Ending, Entry, Event, Machine, Observed, OwnSettings, Runs, Step, StepResult, Target,
    UpgradePlan, compact, last_note, taken_out,
};

/// The checks whose warnings a run repeats, because with `--yes` nobody has seen the plan.
const CHECKS_TO_WARN_AGAIN: [&str; 9] = [
    "members",
    "provider",
    "can-start",
    "settings-change",
    "package-lists",
    "way-back",
    "host-setup",
    "sst-discards",
    "order",
];
/// How often a step says that it is still under way.
const SIGN_OF_LIFE_EVERY: Duration = Duration::from_secs(8);
/// The key of the journal note with a node's settings before it was stopped.
pub(super) const OLD_SETTINGS_NOTE_KEY: &str = "before";
/// The key of the journal note with the objects that differed between nodes before a node's turn. Verification ignores them.
pub(super) const SCHEMA_DIFF_NOTE_KEY: &str = "differed";
/// The key of the journal note with the balancers before the run's first drain. It belongs to no node.
pub(super) const AT_START_NOTE_KEY: &str = "balancers-at-start";
/// The key of the journal note on a node that was a cluster of its own, and has not rejoined since.
pub(super) const APART_NOTE_KEY: &str = "apart";
/// The key of the journal note with a node's [`Reboot`].
pub(super) const REBOOT_NOTE_KEY: &str = "reboot";
/// The key of the journal note which says that the run has stopped after its canary. It belongs to no node.
const CANARY_NOTE_KEY: &str = "canary";
/// The key of the journal note with a node's line of the summary.
pub(super) const TURN_NOTE_KEY: &str = "turn";
/// The notes that a rollback or another target does not take over.
pub(super) const NOTES_OF_ONE_PLAN: [&str; 3] = [REBOOT_NOTE_KEY, CANARY_NOTE_KEY, TURN_NOTE_KEY];

#[derive(Serialize, Deserialize)]
pub(super) struct Reboot {
    /// The id of the boot that is to end.
    pub(super) from: String,
    /// Whether the host has taken the command.
    pub(super) is_ordered: bool,
}

pub(super) struct Runner<'a> {
    pub(super) settings: &'a Settings,
    pub(super) connector: &'a Connector,
    pub(super) run: ActiveRun<'a>,
    pub(super) hosts: &'a Hosts,
    pub(super) plan: UpgradePlan,
    pub(super) bundle: Bundle,
    /// The last observation of all nodes and its time, as the baseline for rates.
    pub(super) last_look: Option<(Instant, Vec<NodeObservation>)>,
    /// How long the previously upgraded node was out of the cluster.
    pub(super) away: Option<Duration>,
    pub(super) stopped_at: Option<Instant>,
    pub(super) started_at: Option<Instant>,
    /// The node whose drain this process has set or confirmed, so that not every step must check it again.
    pub(super) held: Option<String>,
    /// All variables of the node whose turn it is, before its stop.
    pub(super) variables: Option<BTreeMap<String, String>>,
    /// Whether anything was done to a node or to its place in the balancers.
    pub(super) touched: bool,
    /// Why the node whose turn it is returns without its reboot. The run stops once that node is in service.
    pub(super) reboot_withheld: Option<String>,
    /// The node whose step has failed.
    failed_at: Option<String>,
    /// The number of stop signals received. The first stops at a safe point, the second at once.
    pub(super) signals: watch::Receiver<u8>,
    /// Ends the waits that are such safe points.
    pub(super) first_signal: Stop,
    /// Describes the last stop signal, for the message that says why the run stopped.
    cause: watch::Receiver<String>,
    pacer: Pacer,
    record: Vec<Entry>,
    /// The duration of each step, by node, in seconds.
    pub(super) seconds: BTreeMap<String, BTreeMap<&'static str, f64>>,
    /// By node: what the operator must know after the run.
    pub(super) remarks: BTreeMap<String, Vec<String>>,
    /// The canary has had its turn, and the run stops for that reason.
    pub(super) stops_for_canary: bool,
    /// The kind of state transfer by which each node rejoined.
    pub(super) joins: BTreeMap<String, String>,
    pub(super) watched: Option<String>,
}

/// Why the run ended before its state machine finished.
enum Broken {
    /// The user sent a second stop signal.
    Aborted,
    Journal(JournalError),
}

impl<'a> Runner<'a> {
    pub(super) fn new(
        settings: &'a Settings,
        connector: &'a Connector,
        hosts: &'a Hosts,
        mut run: ActiveRun<'a>,
        plan: UpgradePlan,
        record: Vec<Entry>,
        pacer: Pacer,
    ) -> Result<Self, Failure> {
        run.balancers_at_start = last_note(&record, "", AT_START_NOTE_KEY);
        let first_signal = Stop::on_request();
        let (signals, cause) = listen_for_stop_signals(first_signal.clone())?;
        Ok(Self {
            settings,
            connector,
            hosts,
            plan,
            bundle: Bundle::new(&settings.upgrade.bundles, run.id()),
            last_look: None,
            away: None,
            stopped_at: None,
            started_at: None,
            held: None,
            variables: None,
            touched: false,
            reboot_withheld: None,
            failed_at: None,
            signals,
            first_signal,
            cause,
            pacer,
            run,
            record,
            seconds: BTreeMap::new(),
            remarks: BTreeMap::new(),
            stops_for_canary: false,
            joins: BTreeMap::new(),
            watched: None,
        })
    }

    /// Runs the machine to its end. Returns the report for people.
    pub(super) async fn drive(
        mut self,
        mut machine: Machine,
        watch: Duration,
        confirm: Option<Confirm>,
    ) -> Result<String, Failure> {
        let upgrade = &self.settings.upgrade;
        let (away, settle) = (upgrade.expected_away.as_secs_f64(), upgrade.settle.as_secs_f64());
        let segments = upgrade_segments(&self.plan, away, settle, watch.as_secs_f64());
        let nodes: Vec<String> = self.plan.nodes.iter().map(|node| node.name.clone()).collect();
        self.run.record(nodes.clone(), segments, &self.settings.notify).await;
        let to = &self.plan.target;
        let title = if to.restart { self.plan.title() } else { format!("{} nodes to {}", nodes.len(), to.text) };
        let target = Some(to.text.clone());
        let started = event::Event::RunStarted { command: "upgrade", title, statements: 0, passes: 0, nodes, target };
        self.run.reporter.report(started);
        for check in &self.plan.checks {
            let kind = UpgradeEvent::Check { code: check.code.clone(), finding: check.verdict };
            self.report_all(kind, format!("{}: {}", check.code, check.text));
            if check.verdict == Verdict::Warned && CHECKS_TO_WARN_AGAIN.contains(&check.code.as_str()) {
                self.run.reporter.hint(check.text.clone());
            }
        }
        if let Some(order) = self.plan.order().filter(|_| self.record.is_empty()) {
            let why =
                self.plan.last_as_writer().map(|node| format!(" {node} is last, because it takes most writes now."));
            self.run.reporter.hint(format!("The order is {}.{}", order.replace(',', ", "), why.unwrap_or_default()));
        }
        let reboots = self.plan.target.reboot;
        let mut effect = machine.begin();
        let ending = loop {
            let done = match effect {
                Effect::Finish(ending) => break Ok(ending),
                // Without `--reboot` that step leaves no trace in the journal or the events.
                Effect::Record(
                    Entry::Intent { step: Step::Reboot, .. } | Entry::Outcome { step: Step::Reboot, .. },
                ) if !reboots => Ok(Event::Recorded),
                Effect::Perform { step: Step::Reboot, .. } if !reboots => {
                    Ok(Event::Did(StepResult::Done { note: String::new(), seconds_milli: 0 }))
                }
                Effect::Record(entry) => self.write(entry).await.map(|()| Event::Recorded).map_err(Broken::Journal),
                Effect::Ask { node } => self.before_node(&mut machine, &node, confirm).await,
                Effect::Perform { node, step } => {
                    self.run_interruptible_step(&mut machine, Some((node, step)), watch).await
                }
                Effect::PutBack { node } => Ok(Event::Did(self.put_back(&node).await)),
                Effect::Watch => self.run_interruptible_step(&mut machine, None, watch).await,
            };
            match done {
                Ok(event) => effect = machine.on(event),
                Err(broken) => break Err(broken),
            }
        };
        match ending {
            Ok(ending) => self.finish(ending).await,
            Err(broken) => Err(self.end_broken_run(broken, &machine).await),
        }
    }

    /// Waits at the checkpoint before a node's turn, then asks for confirmation if `--confirm-each` was given.
    async fn before_node(
        &mut self,
        machine: &mut Machine,
        node: &str,
        confirm: Option<Confirm>,
    ) -> Result<Event, Broken> {
        let is_behind_canary = self.plan.canary.as_ref().is_some_and(|canary| canary != node);
        if machine.can_wait() && is_behind_canary && self.read_note::<bool>("", CANARY_NOTE_KEY).is_none() {
            let note = Entry::Note { node: String::new(), key: CANARY_NOTE_KEY.to_owned(), value: json!(true) };
            self.write(note).await.map_err(Broken::Journal)?;
            self.stops_for_canary = true;
            return Ok(Event::Answered(false));
        }
        if machine.can_wait()
            && let Passage::Stop(cause) = self.checkpoint(node).await?
        {
            machine.request_stop(&cause);
            return Ok(Event::Answered(false));
        }
        match confirm {
            Some(confirm) => self.ask(node, confirm).await,
            None => Ok(Event::Answered(true)),
        }
    }

    async fn checkpoint(&mut self, node: &str) -> Result<Passage, Broken> {
        let step = pacing::PacedStep::upgrade_of(node, self.settings.upgrade.expected_away.as_secs_f64());
        self.run.writer.refresh_requests().await;
        if self.pacer.must_wait_or_stop(&self.run, &step) {
            // Restore the timers for the pause. The next node's turn shortens them again.
            self.restore_timers().await;
        }
        let is_first = self.plan.turns().first().is_none_or(|turn| turn.node == node);
        self.pacer.meanwhile =
            if is_first || self.plan.target.restart { Vec::new() } else { vec!["Nodes run different versions."] };
        let (mut signals, cause, lost) = (self.signals.clone(), self.cause.clone(), self.run.writer.lost());
        let wait_reasons = WaitReasons { schedule: true, lag: true, hangup: true };
        tokio::select! {
            biased;
            Ok(_) = signals.wait_for(|heard| *heard > 0) => Ok(Passage::Stop(cause.borrow().clone())),
            text = lost => Err(Broken::Journal(JournalError::Lost(text))),
            passage = self.pacer.wait_at_checkpoint(&mut self.run, &step, wait_reasons, async |_| ()) => Ok(passage),
        }
    }

    /// Asks the operator whether to go on with the node. A signal means no.
    async fn ask(&mut self, node: &str, confirm: Confirm) -> Result<Event, Broken> {
        let mut signals = self.signals.clone();
        let question = format!("Go on with node {node}?");
        self.run.reporter.recorder.set_pending_question(Some(&question));
        let answer = tokio::select! {
            yes = confirm(&question) => Ok(Event::Answered(yes)),
            Ok(_) = signals.wait_for(|heard| *heard > 0) => Ok(Event::Answered(false)),
            text = self.run.writer.lost() => Err(Broken::Journal(JournalError::Lost(text))),
        };
        self.run.reporter.recorder.set_pending_question(None);
        answer
    }

    /// Runs one step, or the final watch if `what` is `None`. A second signal or the loss of the lease abandons it.
    async fn run_interruptible_step(
        &mut self,
        machine: &mut Machine,
        what: Option<(String, Step)>,
        watch: Duration,
    ) -> Result<Event, Broken> {
        let reporter = self.run.reporter.clone();
        let (mut signals, cause) = (self.signals.clone(), self.cause.clone());
        let lost = self.run.writer.lost();
        let mut heard = *signals.borrow_and_update();
        let work = async {
            match &what {
                Some((node, step)) => self.perform(node, *step).await,
                None => self.watch(watch).await,
            }
        };
        tokio::pin!(work, lost);
        let begun = Instant::now();
        let result = loop {
            tokio::select! {
                biased;
                result = &mut work => break result,
                Ok(()) = signals.changed() => {
                    let now = *signals.borrow_and_update();
                    if now >= 2 && heard >= 1 {
                        return Err(Broken::Aborted);
                    }
                    heard = now;
                    let step = what.as_ref().map_or(Step::Health, |(_, step)| *step);
                    let then = if step < Step::Stop { "the node goes back into service" } else { "this node is finished first" };
                    reporter.hint(format!("Asked to stop: {then}. A second Ctrl-C stops at once."));
                }
                text = &mut lost => return Err(Broken::Journal(JournalError::Lost(text))),
                () = stand_by(SIGN_OF_LIFE_EVERY) => {
                    let Some((node, step)) = &what else { continue };
                    let seconds = begun.elapsed().as_secs_f64();
                    let text = format!("For {seconds:.0} s: {}.", wait_description(*step, node));
                    let event = UpgradeEvent::StepContinues { step: *step, seconds };
                    reporter.show(event::Event::Upgrade { event, node: Some(node.clone()), text });
                }
            }
        };
        if heard > 0 {
            machine.request_stop(&cause.borrow());
        }
        Ok(Event::Did(result))
    }

    fn perform<'f>(&'f mut self, node: &'f str, step: Step) -> LocalBoxFuture<'f, StepResult> {
        Box::pin(async move {
            let begun = Instant::now();
            self.report(UpgradeEvent::StepStarted { step }, node, step.name());
            self.run.writer.avoid_node(is_out_of_service_during(step).then_some(node)).await;
            if step == Step::Start {
                self.drain_again(node).await;
            }
            if matches!(step, Step::Check | Step::Drain | Step::Stop | Step::Admit | Step::Health) {
                Box::pin(self.admit_returned_again()).await;
            }
            // Check the drain again after a resume, and after host commands that may have taken half an hour.
            self.touched |= step >= Step::Stop;
            // A balancer may be down with the host that reboots.
            let out = (Step::Stop..=Step::CatchUp).contains(&step) && step != Step::Reboot;
            let look = self.held.as_deref() != Some(node) || matches!(step, Step::Start | Step::UpgradeTables);
            let held = if out && look { self.hold_drain(node, step > Step::Start).await } else { Ok(()) };
            let held = if held.is_ok() && step > Step::Join { self.require_membership(node).await } else { held };
            let held = if held.is_ok() { self.give_notice(node, step).await } else { held };
            let outcome = match step {
                _ if held.is_err() => held.map(|()| String::new()),
                Step::Check => self.check(node).await,
                Step::Capture => self.capture(node).await,
                Step::Prepare => self.prepare(node).await,
                Step::Drain => self.drain(node).await,
                Step::Stop => self.stop(node).await,
                Step::Install => self.install(node).await,
                Step::Configure => self.configure(node).await,
                Step::Reboot => self.reboot(node).await,
                Step::Start => self.start(node).await,
                Step::Join => self.join(node).await,
                Step::ReadLog => self.check_error_log(node).await,
                Step::UpgradeTables => self.upgrade_tables(node).await,
                Step::Verify => self.verify(node).await,
                Step::CatchUp => self.catch_up(node).await,
                Step::Admit => self.admit(node).await,
                Step::Settle => self.settle(node).await,
                Step::Health => self.check_health_after_turn(node).await,
            };
            let took = begun.elapsed().as_secs_f64();
            *self.seconds.entry(node.to_owned()).or_default().entry(step.name()).or_default() += took;
            match outcome {
                Ok(note) => {
                    StepResult::Done { note, seconds_milli: u64::try_from(begun.elapsed().as_millis()).unwrap_or(0) }
                }
                Err(reason) => {
                    let is_ours = step >= Step::Stop || self.read_note::<Value>(node, BALANCERS_NOTE_KEY).is_some();
                    let apart = if is_ours { self.isolate_if_apart(node).await } else { None };
                    let serving = apart.is_none() && faults_of(&self.look_at(node).await).is_empty();
                    let reason = apart.unwrap_or(reason);
                    if step >= Step::Stop {
                        let log = self.read_error_log(node).await;
                        let _ = self.save_state_to_bundle(node, "failed", None, &log).await;
                    }
                    self.report(UpgradeEvent::StepFailed { step }, node, reason.clone());
                    self.failed_at = Some(node.to_owned());
                    StepResult::Failed { reason, serving }
                }
            }
        })
    }

    /// The value that `write_note` has stored in the journal for this node and key.
    pub(super) fn read_note<T: serde::de::DeserializeOwned>(&self, node: &str, key: &str) -> Option<T> {
        last_note(&self.record, node, key)
    }

    /// Stores a value for this node and key in the journal, where a resumed run finds it.
    pub(super) async fn write_note(&mut self, node: &str, key: &str, value: Value) -> Result<(), String> {
        let entry = Entry::Note { node: node.to_owned(), key: key.to_owned(), value };
        self.write(entry).await.map_err(|error| error.to_string())
    }

    async fn write(&mut self, entry: Entry) -> Result<(), JournalError> {
        let label = match &entry {
            Entry::Intent { node, step } => format!("{} {node}", step.name()),
            Entry::Outcome { node, step, .. } => format!("{} {node} ended", step.name()),
            Entry::PutBackIntent { node } => format!("put_back {node}"),
            Entry::WatchIntent => "watch".to_owned(),
            Entry::Note { node, key, .. } => format!("note {node} {key}"),
        };
        self.record.push(entry);
        self.record = compact(&self.record);
        let body = json!({ "plan": self.plan, "record": self.record });
        self.run.writer.write(&label, &body).await
    }

    pub(super) fn node(&self, name: &str) -> Result<&'a Node, String> {
        self.connector.node(name).map_err(|error| error.to_string())
    }

    pub(super) async fn look_at(&self, name: &str) -> NodeObservation {
        match self.node(name) {
            Ok(node) => glance(self.connector, node).await,
            Err(why) => {
                let facts = Err(Unseen { why, grant: None });
                NodeObservation { node: name.to_owned(), address: String::new(), facts }
            }
        }
    }

    /// The node's own settings, as they were before it was stopped.
    pub(super) fn settings_before_stop(&self, node: &str) -> Option<OwnSettings> {
        self.read_note(node, OLD_SETTINGS_NOTE_KEY)
    }

    /// Writes a node's variables, status, schema fingerprints and log into the support bundle.
    pub(super) async fn save_state_to_bundle(
        &self,
        name: &str,
        moment: &str,
        schema: Option<&Fingerprints>,
        log: &Result<String, String>,
    ) -> Result<PathBuf, String> {
        let said = observe::variables_and_status(self.connector, self.node(name)?).await.unwrap_or_default();
        self.bundle.write(name, &said, moment, schema, log)
    }

    /// The end of the node's error log.
    pub(super) async fn read_error_log(&self, node: &str) -> Result<String, String> {
        let path = self.settings_before_stop(node).and_then(|own| own.file("log_error"));
        self.hosts.read_error_log(node, path.as_deref()).await
    }

    pub(super) fn report(&self, event: UpgradeEvent, node: &str, text: impl Into<String>) {
        self.run.reporter.report(event::Event::Upgrade { event, node: Some(node.to_owned()), text: text.into() });
    }

    pub(super) fn report_all(&self, event: UpgradeEvent, text: String) {
        self.run.reporter.report(event::Event::Upgrade { event, node: None, text });
    }

    pub(super) fn hint(&self, node: &str, text: impl Into<String>) {
        self.run.reporter.hint_about(node, text);
    }

    /// Says something now, and again in the summary.
    pub(super) fn remark(&mut self, node: &str, text: impl Into<String>) {
        let text = text.into();
        self.hint(node, text.clone());
        self.remarks.entry(node.to_owned()).or_default().push(text);
    }

    async fn finish(mut self, ending: Ending) -> Result<String, Failure> {
        let out = match &ending {
            Ending::StoppedWithout { node, .. } => Some(node.clone()),
            _ => None,
        };
        self.withdraw_notices(out.as_deref()).await;
        self.restore_timers().await;
        let left = self.compare_balancers().await;
        left.iter().for_each(|difference| self.run.reporter.hint(difference.clone()));
        let noun = self.plan.noun();
        let (state, failure) = match &ending {
            Ending::Complete => (RunState::Done, None),
            Ending::StoppedInService { .. } if self.stops_for_canary => (RunState::Stopped, None),
            Ending::StoppedInService { changed: false, reason } if !self.touched => (
                RunState::Refused,
                Some(
                    Failure::refused(format!("The {noun} stopped before it changed anything. {reason}"))
                        .next("schema upgrade plan"),
                ),
            ),
            Ending::StoppedInService { changed: false, reason } => {
                let message = format!("The {noun} stopped, and its node is back in service as it was. {reason}");
                (RunState::Undone, Some(Failure::new(ExitCode::Undone, message).next("schema upgrade plan")))
            }
            Ending::StoppedInService { changed: true, reason } => {
                let is_mixed = nodes_by(&glance_all(self.connector).await, |node| node.version.to_string()).len() > 1;
                let mixed = if is_mixed { "; the nodes run different versions" } else { "" };
                let message = format!("The {noun} stopped between two nodes{mixed}. {reason}");
                (RunState::Stopped, Some(resumable_failure(&self.plan, message)))
            }
            Ending::StoppedWithout { node, step, reason } => {
                let others = match self.faults_of_the_others(node).await {
                    faults if faults.is_empty() => "; the others are in service.".to_owned(),
                    faults if reason.contains(&faults) => ", and not all others serve.".to_owned(),
                    faults => format!(", and not all others serve. {faults}"),
                };
                let message = format!(
                    "The {noun} stopped at `{}` of node {node}, which is out of service{others} {reason}",
                    step.name()
                );
                let look = format!("The collected state is in {}.", self.bundle.dir().display());
                (RunState::Stopped, Some(resumable_failure(&self.plan, message).hint(look)))
            }
        };
        let code = failure.as_ref().map_or(ExitCode::Done, |failure| failure.code);
        let wall = self.run.reporter.elapsed();
        let summary = json!({
            "outcome": state,
            "exit_code": code.number(),
            "node": out.as_ref().or(self.failed_at.as_ref()),
            "out": out,
            "wall_seconds": wall,
            "parts": self.time_breakdown(wall).json(),
            "seconds": self.seconds,
            "joins": self.joins,
            "left": left,
            "reason": failure.as_ref().map(|failure| failure.message.clone()).or(self.canary_sentence()),
        });
        self.run.stop_sampling().await;
        let closed = self.run.writer.finish(state, &summary).await;
        let done =
            if noun == "upgrade" { "Every node is upgraded.".to_owned() } else { format!("The {noun} is done.") };
        let done = self.canary_sentence().unwrap_or(done);
        let text = failure.as_ref().map_or(&done, |failure| &failure.message);
        let times = [
            ("seconds", json!(self.seconds)),
            ("wall_seconds", json!(wall)),
            ("parts", self.time_breakdown(wall).json()),
        ];
        let times = times.map(|(name, value)| (name.to_owned(), value)).into_iter().collect();
        self.run.reporter.report(finished(state, code, text, times));
        if let Err(error) = closed {
            tracing::warn!("The end of the run could not be written to the journal: {error}");
        }
        match failure {
            Some(failure) => Err(failure),
            None => Ok(self.summary(wall)),
        }
    }

    async fn end_broken_run(mut self, broken: Broken, machine: &Machine) -> Failure {
        let position = match machine.position() {
            Some((node, step)) => format!("It stood at `{}` of node {node}, which may be out of service.", step.name()),
            None => "Every node had been upgraded.".to_owned(),
        };
        let failure = match broken {
            Broken::Aborted => {
                let out = machine.position().map(|(node, _)| node);
                self.withdraw_notices(out).await;
                let reason = format!("Stopped at once, as you asked. {position}");
                let code = ExitCode::Resumable.number();
                let summary =
                    json!({ "outcome": "stopped", "exit_code": code, "node": out, "out": out, "reason": reason });
                let _ = self.run.writer.finish(RunState::Stopped, &summary).await;
                resumable_failure(&self.plan, reason).hint("A command on a host may still be running.")
            }
            Broken::Journal(JournalError::Lost(text)) => {
                Failure::new(ExitCode::Resumable, format!("{text} {position}")).next("schema upgrade status")
            }
            Broken::Journal(error) => resumable_failure(&self.plan, format!("{error} {position}")),
        };
        self.run.reporter.report(finished(RunState::Stopped, failure.code, &failure.message, Map::new()));
        failure
    }
}

fn resumable_failure(plan: &UpgradePlan, message: String) -> Failure {
    let failure = Failure::new(ExitCode::Resumable, message).next("schema upgrade resume");
    match plan.direction {
        _ if plan.has_rollback() => {
            failure.hint("`schema upgrade plan --rollback` says whether the nodes can go back instead.")
        }
        Direction::Back => failure.hint("`schema upgrade run --to VERSION` takes the nodes forward again instead."),
        Direction::Forward => failure,
    }
}

/// Whether each node is down, has all that its stop is for, or has not. A resumed run starts from this.
pub(super) async fn observe_node_progress(
    connector: &Connector,
    hosts: &Hosts,
    target: &Target,
    record: &[Entry],
) -> BTreeMap<String, Observed> {
    let (mut seen, members) = (BTreeMap::new(), Members::read(connector).await);
    for NodeObservation { node, facts, .. } in glance_all(connector).await {
        let Ok(facts) = facts else {
            seen.insert(node, Observed::Down);
            continue;
        };
        let lacks_reboot = match last_note::<Reboot>(record, &node, REBOOT_NOTE_KEY) {
            Some(reboot) => hosts.read_boot(&node).await.is_ok_and(|boot| boot.id == reboot.from),
            None => target.reboot,
        };
        // Whoever has started such a node by hand may have let it join by IST.
        let lacks_sst = last_note::<bool>(record, &node, APART_NOTE_KEY).is_some();
        let observed = match target.compare_with_running(&facts.version_text) {
            // The step that waits for it to join takes it out.
            _ if members.is_in_other_component(&node) && !taken_out(record, std::slice::from_ref(&node)).is_empty() => {
                Observed::OnTarget
            }
            _ if lacks_reboot || lacks_sst || target.replaces_provider(&facts.provider_version) => Observed::OnOther,
            Runs::Yes => Observed::OnTarget,
            Runs::Unknown => Observed::Unsure,
            Runs::No => Observed::OnOther,
        };
        seen.insert(node, observed);
    }
    seen
}

/// Counts the signals that ask to stop, and keeps the last one's cause.
fn listen_for_stop_signals(first: Stop) -> Result<(watch::Receiver<u8>, watch::Receiver<String>), Failure> {
    let mut signals = Signals::listen()?;
    let ((count, counted), (cause, known)) = (watch::channel(0_u8), watch::channel(String::new()));
    tokio::spawn(async move {
        loop {
            signals.next().await;
            // A closing terminal may send SIGHUP twice, which must not count as a second Ctrl-C.
            if !(signals.is_hangup() && *count.borrow() > 0) {
                cause.send_replace(signals.cause());
                first.ask();
                count.send_modify(|count| *count = count.saturating_add(1));
            }
        }
    });
    Ok((counted, known))
}
