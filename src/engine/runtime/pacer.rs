//! Makes a run wait at checkpoints. `run::pacing` has the rules; this module supplies the time, user requests and replica lag.

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::Value;
use tokio::time::Instant;

use super::active_run::ActiveRun;
use super::journal_writer::JournalError;
use super::replicas::findings::on_readers;
use super::replicas::lag::Replicas;
use super::signals::Hangup;
use super::wait::stand_by;
use crate::cluster::Connector;
use crate::event::Event;
use crate::failure::Failure;
use crate::plan::Plan;
use crate::plan::check::{Finding, Verdict};
use crate::reason_code::ReasonCode;
use crate::run::pacing::{Calendar, Gate, PacedStep, Pacing, Reason, Requests, Wait, forecast};

/// How often pause and throttle requests are read while chunks run or the run waits.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a passed replica lag check stays valid. `Seconds_Behind_Master` has whole seconds, so more polling gains little.
const LAG_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How often idle sessions are used, so that neither a server nor a firewall ends them.
const KEEP_ALIVE: Duration = Duration::from_secs(30);
/// Caps the work time from which a throttle's rest is computed. Anything longer was not a single chunk.
const LONGEST_CHUNK: Duration = Duration::from_secs(2);

const REPLICA_LAG: &str = "replica-lag";

/// Which reasons to wait or stop apply at a checkpoint. `schema pause` and `schema abort` always do.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WaitReasons {
    /// Wait for the maintenance window and at `--hold-before` stops.
    pub(crate) schedule: bool,
    /// Wait for lagging replicas.
    pub(crate) lag: bool,
    /// Stop if the terminal or the output pipe was closed.
    pub(crate) hangup: bool,
}

/// How a run leaves a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Passage {
    AtOnce,
    AfterWaiting,
    /// The run must stop, for this cause.
    Stop(String),
}

/// Makes a run wait at checkpoints, for pauses, holds, the window, replica lag and the throttle.
#[derive(Default)]
pub(crate) struct Pacer {
    pacing: Pacing,
    gate: Gate,
    replicas: Option<Replicas>,
    /// The times of the last read of requests, the last replica check that passed, and the last checkpoint.
    looked: Option<Instant>,
    in_time: Option<Instant>,
    passed: Option<Instant>,
    /// Set when the terminal has gone.
    pub(crate) hangup: Hangup,
    /// Sentences for the pause message on what stays in force while the run waits.
    pub(crate) meanwhile: Vec<&'static str>,
    /// The journal entry to write if the run pauses at this checkpoint.
    pub(crate) entry: Option<Value>,
    /// The total time that the run was paused, in seconds.
    pub(crate) paused: f64,
}

impl Pacer {
    /// Fails (exit 2) if this host does not know the window's time zone.
    pub(crate) fn new(pacing: Pacing) -> Result<Self, Failure> {
        Ok(Self { gate: Gate::new(pacing.hold_before.clone(), calendar(&pacing)?), pacing, ..Self::default() })
    }

    /// The replicas that `--replica` names.
    pub(crate) fn named_replicas(&self) -> &[String] {
        &self.pacing.replicas
    }

    /// The pacer for a resumed run, from the pacing in its stored plan. Fails (exit 3) if this version cannot read that.
    pub(crate) fn for_resumed_run(plan: &Value, ignore_window: bool) -> Result<Self, Failure> {
        let unread = |error| Failure::refused(format!("The window and holds of the run cannot be read: {error}."));
        let pacing = Pacing::stored(plan).map_err(unread)?;
        Self::new(Pacing { window: pacing.window.filter(|_| !ignore_window), ..pacing })
    }

    /// Whether a maintenance window or `--hold-before` is set. Each statement then needs its own checkpoint, so none are batched.
    pub(crate) fn has_schedule(&self) -> bool {
        self.pacing.window.is_some() || !self.pacing.hold_before.is_empty()
    }

    /// Whether the run would have to wait or stop before this step, according to the requests read last.
    pub(crate) fn must_wait_or_stop(&mut self, run: &ActiveRun<'_>, step: &PacedStep) -> bool {
        self.gate.reason_to_wait(step, &run.writer.requests(), Timestamp::now()).is_some()
    }

    /// Sleeps after a backfill chunk for as long as the throttle demands. `schema pause` cuts the sleep short.
    pub(crate) async fn sleep_for_throttle(&mut self, run: &ActiveRun<'_>) {
        let (began, work) = (Instant::now(), self.passed.map_or(Duration::ZERO, |passed| passed.elapsed()));
        loop {
            self.poll_requests(run);
            let requests = run.writer.requests();
            let left = self.pacing.throttle_sleep(&requests, work.min(LONGEST_CHUNK)).saturating_sub(began.elapsed());
            if left.is_zero() || requests.pause {
                return;
            }
            stand_by(left.min(POLL_INTERVAL)).await;
        }
    }

    pub(crate) fn is_throttled(&self, run: &ActiveRun<'_>) -> bool {
        !self.pacing.throttle_sleep(&run.writer.requests(), LONGEST_CHUNK).is_zero()
    }

    /// Waits until the step may begin. `meanwhile` is called often, and told when sessions must be kept alive.
    pub(crate) async fn wait_at_checkpoint(
        &mut self,
        run: &mut ActiveRun<'_>,
        step: &PacedStep,
        wait_reasons: WaitReasons,
        mut meanwhile: impl AsyncFnMut(bool),
    ) -> Passage {
        let step =
            &PacedStep { holds: if wait_reasons.schedule { step.holds.clone() } else { Vec::new() }, ..step.clone() };
        let mut said: Option<(Wait, Instant)> = None;
        // Whether another run may borrow the lease. Set even if announcing the wait fails, as that write may have committed.
        let mut may_be_passed = false;
        let (mut passage, mut kept_alive) = (Passage::AtOnce, Instant::now());
        loop {
            let requests = run.writer.requests();
            let requests = Requests { ignore_window: requests.ignore_window || !wait_reasons.schedule, ..requests };
            let closed = || run.reporter.is_sink_gone().then(|| "Stopped because its output was closed.".to_owned());
            let hangup = self.hangup.cause().or_else(closed).filter(|_| wait_reasons.hangup);
            match hangup.map(Reason::Stop).or_else(|| self.gate.reason_to_wait(step, &requests, Timestamp::now())) {
                Some(Reason::Stop(cause)) => return Passage::Stop(cause),
                Some(reason) => {
                    may_be_passed = true;
                    self.announce(run, step, &reason, &mut said).await;
                }
                // Clear the paused state in the lease before going on. That fails while another run has borrowed the lease.
                None if may_be_passed => match run.writer.write_wait_reason(None, false).await {
                    Ok(()) => {
                        may_be_passed = false;
                        if let Some(seconds) = said.take().map(|(_, since)| since.elapsed().as_secs_f64()) {
                            self.paused += seconds;
                            run.reporter.report(Event::Resumed { seconds });
                        }
                        continue;
                    }
                    Err(error) => {
                        run.reporter.report_waiting(&match error {
                            JournalError::Lost(_) => "Another run has passed this one, and has not ended.".to_owned(),
                            JournalError::Unwritable(_) => error.to_string(),
                        });
                        stand_by(POLL_INTERVAL).await;
                    }
                },
                None => match self.replica_wait_reason(&run.connector, &requests, wait_reasons).await {
                    Some(why) => run
                        .reporter
                        .report_waiting(&format!("{why} `schema throttle --max-replica-lag 0` stops waiting.")),
                    None => break,
                },
            }
            passage = Passage::AfterWaiting;
            let keeps_alive = kept_alive.elapsed() > KEEP_ALIVE;
            meanwhile(keeps_alive).await;
            if keeps_alive {
                kept_alive = Instant::now();
            }
            self.poll_requests(run);
            stand_by(POLL_INTERVAL / 4).await;
        }
        self.passed = Some(Instant::now());
        passage
    }

    /// Says in the journal and to the listeners why the run waits, when that is new. A failed write is tried again next time.
    async fn announce(
        &mut self,
        run: &mut ActiveRun<'_>,
        step: &PacedStep,
        reason: &Reason,
        said: &mut Option<(Wait, Instant)>,
    ) {
        let Some(wait) = self.gate.describe(reason, step) else { return };
        if said.as_ref().is_some_and(|(known, _)| *known == wait) {
            return;
        }
        if let Some(body) = self.entry.take() {
            run.writer.write_behind("paused", body).await;
        }
        // Close pooled sessions, which would be stale after the wait.
        run.connector.close_kept_sessions().await;
        let is_hold = matches!(reason, Reason::Hold(_));
        if let Err(error) = run.writer.write_wait_reason(Some(wait.clone()), is_hold).await {
            return run.reporter.report_waiting(&format!("{} {error}", wait.text));
        }
        if is_hold {
            self.gate.record_hold_before(step);
        }
        let until = if let Reason::Window(opens) = reason { Some(opens.to_string()) } else { None };
        let next = until.is_none().then_some("`schema resume` lets it go on.");
        let parts =
            [wait.text.as_str(), "All nodes serve."].into_iter().chain(self.meanwhile.iter().copied()).chain(next);
        let text = parts.collect::<Vec<_>>().join(" ");
        run.reporter.report(Event::Paused { reason: wait.reason.clone(), before: step.name.clone(), until, text });
        *said = Some((wait, said.take().map_or_else(Instant::now, |(_, since)| since)));
    }

    /// Reads pause, stop and throttle requests in the background, at most once in [`POLL_INTERVAL`], and not on the first call.
    fn poll_requests(&mut self, run: &ActiveRun<'_>) {
        if self.looked.get_or_insert_with(Instant::now).elapsed() >= POLL_INTERVAL {
            self.looked = Some(Instant::now());
            run.writer.refresh_requests_soon();
        }
    }

    /// Why the run must wait for a replica, if it must. A replica that cannot be asked counts as lagging.
    async fn replica_wait_reason(
        &mut self,
        connector: &Connector,
        requests: &Requests,
        wait_reasons: WaitReasons,
    ) -> Option<String> {
        let limit = self.pacing.lag_limit(requests).filter(|_| wait_reasons.lag)?;
        if self.in_time.is_some_and(|seen| seen.elapsed() < LAG_CHECK_INTERVAL) {
            return None;
        }
        let asked = async {
            let replicas = match self.replicas.take() {
                Some(replicas) => replicas,
                None => Replicas::find(connector, &self.pacing.replicas).await?,
            };
            self.replicas.insert(replicas).describe_first_lagging(connector, limit).await
        };
        let why = asked.await.unwrap_or_else(|error| Some(format!("The lag of a replica is unknown: {error}")));
        match why {
            None => self.in_time = Some(Instant::now()),
            Some(_) => stand_by(POLL_INTERVAL).await,
        }
        why
    }
}

fn calendar(pacing: &Pacing) -> Result<Option<Calendar>, Failure> {
    let Some(window) = pacing.window.clone() else { return Ok(None) };
    match TimeZone::get(window.zone()) {
        Ok(zone) => Ok(Some(Calendar { window, zone })),
        Err(_) => {
            Err(Failure::usage(format!("This host knows no time zone `{}`. Nothing was changed.", window.zone()))
                .hint("Write a name of the tz database, such as Europe/Berlin or UTC."))
        }
    }
}

/// Whether the maintenance window is open now. True if there is none.
pub(crate) fn is_window_open(pacing: &Pacing) -> bool {
    let now = Timestamp::now();
    let is_open =
        |calendar: Calendar| calendar.first_opening_with_room(now, 0.0).is_some_and(|opening| opening.from <= now);
    calendar(pacing).ok().flatten().is_none_or(is_open)
}

/// The pacing [`findings`] for a schema change, and those on the replicas that its copies wait for.
pub(crate) async fn findings_of(plan: &Plan, pacing: &Pacing, connector: &Connector) -> Result<Vec<Finding>, Failure> {
    let mut found = on_readers(plan, &pacing.replicas, connector).await;
    if *pacing != Pacing::default() && !plan.passes.is_empty() {
        found.extend(findings(pacing, &PacedStep::all(plan), connector).await?);
    }
    Ok(found)
}

/// Findings on a plan's pacing: which step falls into which maintenance window, and whether the replicas can be asked.
pub(crate) async fn findings(
    pacing: &Pacing,
    steps: &[PacedStep],
    connector: &Connector,
) -> Result<Vec<Finding>, Failure> {
    let mut found = calendar(pacing)?.map_or_else(Vec::new, |calendar| forecast(&calendar, steps, Timestamp::now()));
    for hold in pacing.hold_before.iter().filter(|hold| !steps.iter().any(|step| step.holds.contains(hold))) {
        let saw = format!("The run would not wait at `--hold-before {}`: the plan has no such step.", hold.name());
        let advice = "Leave that option out, or name a step that the plan has.";
        found.push(Finding { is_question: true, ..Finding::new("hold", Verdict::Failed, saw, advice) });
    }
    let Some(limit) = pacing.lag_limit(&Requests::default()) else { return Ok(found) };
    let asked = async {
        let mut replicas = Replicas::find(connector, &pacing.replicas).await?;
        replicas.describe_first_lagging(connector, limit).await.map(|why| (replicas.names().join(", "), why))
    };
    let note = |saw: String, advice: &str| Finding::note(REPLICA_LAG, ReasonCode::Pacing, saw, advice);
    found.push(match asked.await {
        Ok((names, _)) if names.is_empty() => {
            note("No replica is connected, so none is waited for.".to_owned(), "`--replica HOST:PORT` names one.")
        }
        Ok((_, Some(why))) => note(why, "The run waits for it."),
        Ok((names, None)) => {
            Finding::new(REPLICA_LAG, Verdict::Passed, format!("The replicas are in time: {names}."), "")
        }
        Err(error) => Finding::new(
            REPLICA_LAG,
            Verdict::Unseen,
            format!("The lag of the replicas could not be seen: {error}"),
            "Name them with `--replica HOST:PORT`. The run logs in there as on the nodes, and needs SLAVE MONITOR.",
        ),
    });
    Ok(found)
}
