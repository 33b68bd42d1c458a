//! Records a run's progress and events: for the live view in this process, and in the journal for other processes.
//!
//! Recording never delays or fails a run. What cannot be sampled or written is simply missing from the record.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::notify::{News, message, send};
use crate::cluster::journal::Journal;
use crate::cluster::lease::Holder;
use crate::cluster::{Progress, SqlLog};
use crate::config::Settings;
use crate::event::{EVENT_VERSION, Event, Stamped, UpgradeEvent};
use crate::failure::Failure;
use crate::plan::check::Finding;
use crate::plan::{Route, SentSql};
use crate::report::Style;
use crate::report::run::{Brief, Line};
use crate::report::track::{Chunk, Meter, Note, Reading, RunProgress, Segment, note};
use crate::run::Outcome;
use crate::run::hang::{Hang, STUCK_FOR};
use crate::sql::Values;
use crate::text::seconds;

/// How often a run writes its status to the journal. The interval grows to `MAX_STATUS_INTERVAL` as the run gets longer.
const MIN_STATUS_INTERVAL: Duration = Duration::from_secs(2);
const MAX_STATUS_INTERVAL: Duration = Duration::from_secs(10);
/// How long a run may wait before a person is notified.
const WAIT_BEFORE_NOTIFYING: Duration = Duration::from_secs(30);
/// How many health samples are written to the journal together.
const SAMPLES_PER_BATCH: usize = 10;
/// The longest time that health samples are buffered before they are written.
const MAX_SAMPLE_BUFFER_TIME: Duration = Duration::from_secs(60);

/// Holds what a run has reported so far. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    progress: RunProgress,
    meter: Meter,
    /// The user who started the run; empty once that is in the journal.
    by: String,
    notes: Vec<Note>,
    brief: Brief,
    checks: Vec<Finding>,
    sql_log: SqlLog,
    /// They are masked in the record and in notifications.
    values: Arc<Values>,
    /// The row changes that have begun and not ended, by the numbers of their statements.
    row_changes: BTreeMap<usize, SentSql>,
    /// When the journal write now in progress began. Its duration measures commit latency.
    committing: Option<Instant>,
    written: Option<Instant>,
    kept: Option<Instant>,
    /// The `[notify]` command; empty if there is none.
    notify: String,
    /// The subcommand whose run has not begun yet, and the `[notify]` command to call if it fails before that.
    announced: Option<(&'static str, String)>,
    /// The run is nested in another one, which sends the start and end notifications.
    part: bool,
    /// What the run is waiting for, and since when. After [`WAIT_BEFORE_NOTIFYING`], a person is notified.
    waits: Option<(String, Instant)>,
    /// The run of `migrate` that holds the lease. It has no events of its own.
    enclosing: Option<RunProgress>,
    hang: Option<Hang>,
    /// When the present hang was first reported.
    hangs_since: Option<Instant>,
    /// The first node that was stuck since the last run ended, and for how long hangs have been seen in all.
    stall: Option<(String, Duration)>,
}

/// Seconds since 1970.
pub fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

/// The current Unix time, rounded to the milliseconds that the record keeps.
fn stamp() -> f64 {
    (now() * 1e3).round() / 1e3
}

pub(super) fn stamped(run: &str, at: f64, event: Event) -> Stamped {
    Stamped { v: EVENT_VERSION, ts: format!("{:.3}", jiff::Timestamp::now()), run: run.to_owned(), at, event }
}

impl Progress for Recorder {
    fn waits_for(&self, text: String) {
        self.inner().progress.doing = text;
    }
}

impl Inner {
    fn notify(&mut self, news: News, text: &str) {
        if !self.part || news == News::Waiting {
            self.announced = None;
            send(&self.notify, &message(news, &self.progress, &self.values.masked_message(text)));
        }
    }

    /// The record keeps an event in full. The live view shows it as the log does without `-v`.
    fn add_note(&mut self, event: &Stamped, at: f64) {
        let brief = self.brief.words(event, Style::plain(u16::MAX));
        let Some(full) = note(event, at) else { return };
        let is_repeated = self.progress.notes.back().is_some_and(|last| last.text == full.text);
        // A waiting message is repeated periodically, but recorded only once.
        if is_repeated && matches!(event.event, Event::Waiting { .. }) {
            return;
        }
        let text = if let Some(Line::Log(text)) = brief { text } else { String::new() };
        self.progress.note(&Note { text, ..full.clone() });
        self.notes.push(full);
    }

    fn log_row_change(&mut self, event: &Event) {
        match event {
            Event::RowsStarted { node, statement, sql } => {
                self.row_changes.insert(*statement, self.sql_log.begin(node, Route::Rows, None, sql));
            }
            // A transaction reports one end for all its statements.
            Event::RowsFinished { .. } => self.end_row_changes(),
            Event::RunFinished { .. } => self.row_changes.clear(),
            _ => {}
        }
    }

    fn end_row_changes(&mut self) {
        for begun in std::mem::take(&mut self.row_changes).into_values() {
            self.sql_log.end(begun, None);
        }
    }

    /// The innermost run that has begun and not ended.
    fn running(&self) -> Option<&RunProgress> {
        let is_running = !self.progress.run.is_empty() && self.progress.end.is_none();
        if is_running { Some(&self.progress) } else { self.enclosing.as_ref() }
    }

    fn count_hang_time(&mut self) {
        if let (Some(since), Some((_, seen_for))) = (self.hangs_since.take(), &mut self.stall) {
            *seen_for += since.elapsed();
        }
    }

    /// Notifies at once, also before the run has begun.
    fn notify_of_hang(&self, hang: &Hang) {
        let (progress, notify) = match (self.running(), &self.announced) {
            (Some(running), _) => (running.clone(), &self.notify),
            (None, Some((command, notify))) => (before_run(command), notify),
            (None, None) => (self.progress.clone(), &self.notify),
        };
        let mut message = message(News::Waiting, &progress, &hang.text());
        message["hang"] = serde_json::json!(hang);
        send(notify, &message);
    }

    /// Notes that the run is waiting. A new text for a wait in progress keeps its start time.
    fn note_wait(&mut self, text: String) {
        let since = self.waits.take().map_or_else(Instant::now, |(_, since)| since);
        self.waits = Some((text, since));
    }

    fn end_wait(&mut self) {
        self.waits = None;
        self.progress.needs_person = self.hang.is_some();
    }
}

impl Recorder {
    /// Records the end of a copy's backfill, for which there is no event.
    pub(crate) fn end_backfill(&self) {
        self.inner().end_row_changes();
    }

    /// Notes that `command` is about to begin a run, so that [`Recorder::notify_if_not_begun`] can notify if it fails before.
    pub(crate) fn note_upcoming_run(&self, command: &'static str, settings: &Settings) {
        self.inner().announced = Some((command, settings.notify.clone()));
    }

    /// Notes a run that notifies of its own start and end, so that [`Recorder::notify_if_not_begun`] sends nothing.
    pub(crate) fn begin_enclosing(&self, progress: &RunProgress, notify: &str) {
        let mut inner = self.inner();
        inner.announced = None;
        inner.enclosing = Some(progress.clone());
        notify.clone_into(&mut inner.notify);
    }

    pub(crate) fn end_enclosing(&self) {
        self.inner().enclosing = None;
    }

    pub(crate) fn is_running(&self) -> bool {
        self.inner().running().is_some()
    }

    pub(crate) fn hang(&self) -> Option<Hang> {
        self.inner().hang.clone()
    }

    /// Notes whether DDL hangs. If that is news, records it, notifies, and returns the event.
    pub(crate) fn set_hang(&self, hang: Option<Hang>) -> Option<Stamped> {
        let mut inner = self.inner();
        if inner.hang == hang {
            return None;
        }
        inner.count_hang_time();
        if let Some(hang) = &hang {
            inner.notify_of_hang(hang);
            inner.hangs_since = Some(Instant::now());
            let first = hang.stuck.first().map(|stuck| stuck.text()).unwrap_or_default();
            inner.stall.get_or_insert((first, Duration::ZERO));
        }
        inner.hang.clone_from(&hang);
        let event = hang.map_or(Event::HangEnded {}, Event::Hang);
        let event = match inner.running() {
            Some(running) => stamped(&running.run, now() - running.began, event),
            None => stamped("", 0.0, event),
        };
        drop(inner);
        self.event(&event);
        Some(event)
    }

    /// A sentence for the last lines of a run that has seen a hang. A long run's report of it has scrolled away by then.
    pub(crate) fn take_stall(&self) -> Option<String> {
        let mut inner = self.inner();
        inner.count_hang_time();
        let (first, seen_for) = inner.stall.take()?;
        let time = seconds((seen_for + STUCK_FOR).as_secs_f64());
        Some(format!("During the run, the writes of the cluster were blocked for about {time}. It reported: {first}"))
    }

    /// Notes that a node is out of service at the run's end, so that the last notification asks for a person.
    pub(crate) fn note_node_out_of_service(&self) {
        self.inner().progress.lacks_node = true;
    }

    /// Sends the notification for a command that failed before its run began. Does nothing otherwise.
    pub(crate) fn notify_if_not_begun(&self, failure: &Failure) {
        let Some((command, notify)) = self.inner().announced.take() else { return };
        let mut progress = before_run(command);
        // Include the hints, because the recipient has not seen the terminal.
        let text = failure.to_string();
        progress.finish(Outcome::without_run(failure.code).word(), failure.code.number(), &text);
        send(&notify, &message(News::Finished, &progress, &text));
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A snapshot of the run's current status.
    pub(crate) fn progress(&self) -> RunProgress {
        self.inner().progress.clone()
    }

    /// Stores the preflight findings for the run's record.
    pub fn checked(&self, findings: &[Finding]) {
        self.inner().checks = findings.to_vec();
    }

    /// Resets the record for a new run. `segments` are its planned parts: a node's turn, or a step on all nodes.
    pub(crate) fn begin(&self, nodes: Vec<String>, segments: Vec<Segment>, notify: &str) {
        let mut inner = self.inner();
        let Inner { checks, announced, enclosing, hang, .. } = std::mem::take(&mut *inner);
        let (notify, by) = (notify.to_owned(), Holder::this().to_string());
        *inner = Inner { checks, announced, enclosing, hang, notify, by, ..Inner::default() };
        inner.progress.begin(nodes, segments);
    }

    /// Adds to the record what this log gets from now on.
    pub(crate) fn keep_sql(&self, log: &SqlLog) {
        log.take();
        self.inner().sql_log = log.clone();
    }

    pub(crate) fn hide(&self, values: Arc<Values>) {
        self.inner().values = values;
    }

    /// Marks the run as nested in another one, which sends the start and end notifications.
    pub(crate) fn mark_as_nested(&self) {
        self.inner().part = true;
    }

    /// Restores the statement durations measured before the run was resumed.
    pub(crate) fn restore_durations(&self, took: Vec<(usize, f64)>) {
        self.inner().progress.took = took;
    }

    /// Updates the status and the record with an event, and sends notifications.
    pub(crate) fn event(&self, event: &Stamped) {
        let at = stamp();
        let mut inner = self.inner();
        inner.add_note(event, at);
        inner.log_row_change(&event.event);
        inner.progress.event(event, at);
        match &event.event {
            Event::RunStarted { title, .. } => inner.notify(News::Started, title),
            Event::RunFinished { text, .. } | Event::Upgrade { event: UpgradeEvent::RunFinished { .. }, text, .. } => {
                inner.end_wait();
                inner.notify(News::Finished, text);
            }
            Event::Waiting { text } => inner.note_wait(text.clone()),
            Event::Paused { reason, text, .. } if reason == "hold" => {
                inner.end_wait();
                inner.progress.needs_person = true;
                inner.notify(News::Waiting, text);
            }
            Event::DrainStarted { .. } => {
                let text = inner.progress.doing.clone();
                inner.end_wait();
                inner.note_wait(text);
            }
            Event::DrainProgress { .. } | Event::Check { .. } | Event::Hint { .. } => {}
            _ => inner.end_wait(),
        }
    }

    /// Records that the run waits for the user's answer to `question`; `None` once it is answered.
    pub(crate) fn set_pending_question(&self, question: Option<&str>) {
        let mut inner = self.inner();
        inner.end_wait();
        if let Some(question) = question {
            question.clone_into(&mut inner.progress.doing);
            inner.note_wait(question.to_owned());
        }
    }

    /// Stores the latest health sample of a node.
    pub(crate) fn store_reading(&self, node: &str, reading: Reading) {
        self.inner().meter.read(node, now(), reading);
    }

    /// Called once a second: closes that second's health sample, and notifies if a wait has lasted too long.
    pub(crate) fn tick_second(&self) {
        let mut inner = self.inner();
        let millis = inner.committing.map_or(0, |since| millis(since.elapsed()));
        inner.meter.committed(millis);
        let Inner { meter, progress, .. } = &mut *inner;
        if let Some(pulse) = meter.second(stamp(), |node| progress.serves(node)) {
            progress.beat(pulse);
        }
        if !inner.progress.needs_person
            && let Some((text, _)) = inner.waits.clone().filter(|(_, since)| since.elapsed() > WAIT_BEFORE_NOTIFYING)
        {
            inner.progress.needs_person = true;
            inner.notify(News::Waiting, &text);
        }
    }

    /// Times a small journal write of the run, as a measure of the application's commit latency.
    pub(crate) async fn timed<T>(&self, work: impl Future<Output = T>) -> T {
        let began = Instant::now();
        self.inner().committing = Some(began);
        let done = work.await;
        let mut inner = self.inner();
        inner.committing = None;
        inner.meter.committed(millis(began.elapsed()));
        done
    }

    /// The status and the next batch of the record, if it is time to write them. `last` forces both.
    fn take_due_batch(&self, last: bool) -> Option<(RunProgress, Option<Chunk>)> {
        let mut inner = self.inner();
        let since = |at: Option<Instant>| at.map_or(Duration::MAX, |at| at.elapsed());
        let length = Duration::try_from_secs_f64(now() - inner.progress.began).unwrap_or_default();
        let pause = (length / 600).clamp(MIN_STATUS_INTERVAL, MAX_STATUS_INTERVAL);
        let sent = inner.sql_log.take();
        let news = !sent.is_empty() || !inner.notes.is_empty() || !inner.checks.is_empty();
        let points = inner.meter.waiting();
        let full = points >= SAMPLES_PER_BATCH || (points > 0 && since(inner.kept) > MAX_SAMPLE_BUFFER_TIME);
        if !(last || news || full || since(inner.written) > pause) {
            return None;
        }
        inner.written = Some(Instant::now());
        inner.progress.heard = stamp();
        let chunk = (last || news || full).then(|| {
            inner.kept = Some(Instant::now());
            let (from, nodes, points) = inner.meter.take(last);
            let (notes, checks) = (std::mem::take(&mut inner.notes), std::mem::take(&mut inner.checks));
            Chunk { by: std::mem::take(&mut inner.by), notes, checks, sent, from, nodes, points }
        });
        Some((inner.progress.clone(), chunk))
    }

    /// Writes the status and the record to the journal if they are due. `number` is the sequence number of the next batch.
    pub(crate) async fn write(&self, journal: &mut Journal, run: &str, number: &mut u64, last: bool) {
        let Some((progress, chunk)) = self.take_due_batch(last) else { return };
        let values = Arc::clone(&self.inner().values);
        let masked = |mut record: serde_json::Value| {
            values.mask(&mut record);
            record.to_string()
        };
        let now = masked(serde_json::json!(progress));
        let body = chunk.as_ref().map(|chunk| masked(serde_json::json!(chunk)));
        let part = body.as_deref().map(|body| (*number, body));
        match self.timed(journal.write_track(run, &now, part)).await {
            Ok(()) => *number += u64::from(part.is_some()),
            Err(error) => {
                tracing::debug!("A part of the run's record was not saved: {error}");
                if let Some(chunk) = chunk
                    && error.is_transient()
                {
                    self.inner().sql_log.put_back(chunk.sent);
                }
            }
        }
    }
}

fn before_run(command: &str) -> RunProgress {
    RunProgress { command: command.to_owned(), title: "not begun".to_owned(), ..RunProgress::default() }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_that_do_not_leave_need_a_person() {
        let recorder = Recorder::default();
        recorder.begin(vec!["n1".to_owned()], Vec::new(), "");
        let report = |event| recorder.event(&Stamped { v: 1, ts: String::new(), run: "r".into(), at: 0.0, event });
        let needed = || {
            recorder.tick_second();
            recorder.progress().needs_person
        };
        report(Event::DrainStarted { node: "n1".into() });
        assert!(!needed());
        let long_ago = Instant::now().checked_sub(WAIT_BEFORE_NOTIFYING * 2).unwrap();
        recorder.inner().waits.as_mut().unwrap().1 = long_ago;
        report(Event::DrainProgress { node: "n1".into(), sessions: None, clients: 3 });
        assert!(needed());
        report(Event::Drained { node: "n1".into(), seconds: 60.0, closed: 0 });
        assert!(!needed());
    }

    #[test]
    fn what_is_waited_for_is_kept_once() {
        let recorder = Recorder::default();
        let event = || Event::Waiting { text: "The copy pauses.".into() };
        for event in [event(), event()] {
            recorder.event(&Stamped { v: 1, ts: String::new(), run: "r".into(), at: 0.0, event });
        }
        assert_eq!(recorder.progress().notes.len(), 1);
    }

    #[test]
    fn the_live_view_leaves_out_what_the_record_keeps() {
        let recorder = Recorder::default();
        let sql = "DROP TABLE `app`.`galera_schema_old_1_0`";
        recorder.event(&stamped("r", 0.0, Event::ToiSent { node: "n1".into(), statement: 1, sql: sql.into() }));
        assert_eq!(recorder.progress().notes[0].text, "all   a helper statement for statement 1, sent to n1");
        assert!(recorder.inner().notes[0].text.contains("galera_schema_old_1_0"));
    }

    #[test]
    fn news_and_the_end_are_written_at_once() {
        let recorder = Recorder::default();
        let notes = |last| recorder.take_due_batch(last).and_then(|(_, chunk)| chunk).map(|chunk| chunk.notes.len());
        assert!(matches!(recorder.take_due_batch(false), Some((_, None))), "at first only the status is due");
        recorder.event(&stamped("r", 0.0, Event::Waiting { text: "The copy pauses.".into() }));
        assert_eq!([false, false, true].map(notes), [Some(1), None, Some(0)]);
    }
}
