//! Records how a run stands and what it has reported: for a view in this process, and in the journal for everybody else.
//!
//! Nothing here can hold a run up or end it. What cannot be seen or written down is missing from the record.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::notify::{News, message, send};
use crate::cluster::Progress;
use crate::cluster::journal::Journal;
use crate::cluster::lease::Holder;
use crate::config::Settings;
use crate::event::{Event, Stamped, UpgradeEvent};
use crate::failure::Failure;
use crate::plan::check::Finding;
use crate::report::track::{Board, Chunk, Leg, Meter, Note, Reading, note};
use crate::run::Outcome;

/// How often a run says how it stands, at first; one that takes hours does so less often.
const SAY: Duration = Duration::from_secs(2);
const SAY_SELDOM: Duration = Duration::from_secs(10);
/// How long something may be waited for before a person is notified.
const PATIENCE: Duration = Duration::from_secs(30);
/// How many points make a part of the record.
const POINTS: usize = 10;
/// How long points wait for others at most.
const KEEP: Duration = Duration::from_secs(60);

/// Holds what a run has reported so far. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Arc<Mutex<Inner>>);

#[derive(Debug, Default)]
struct Inner {
    board: Board,
    meter: Meter,
    /// The user who runs it; empty once it is written down.
    by: String,
    notes: Vec<Note>,
    checks: Vec<Finding>,
    /// Since when the run's own small transaction has been at its commit.
    committing: Option<Instant>,
    written: Option<Instant>,
    kept: Option<Instant>,
    /// The site's command; empty where there is none.
    notify: String,
    /// The command whose run has not begun, and the site's command that is to hear of it.
    announced: Option<(&'static str, String)>,
    /// Another run reports to the site how all of it began and ended.
    part: bool,
    /// What a person may have to see to, and since when.
    waits: Option<(String, Instant)>,
}

/// Seconds since 1970.
pub fn now() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

/// To the millisecond, which is what is kept.
fn stamp() -> f64 {
    (now() * 1e3).round() / 1e3
}

impl Progress for Recorder {
    fn waits_for(&self, text: String) {
        self.inner().board.doing = text;
    }
}

impl Inner {
    fn notify(&mut self, news: News, text: &str) {
        if !self.part || news == News::Waiting {
            self.announced = None;
            send(&self.notify, &message(news, &self.board, text));
        }
    }

    /// Something is waited for. Other words for it, with other figures, begin no new wait.
    fn waits(&mut self, text: String) {
        let since = self.waits.take().map_or_else(Instant::now, |(_, since)| since);
        self.waits = Some((text, since));
    }

    fn goes_on(&mut self) {
        self.waits = None;
        self.board.needs_person = false;
    }
}

impl Recorder {
    /// `command` is about to begin a run. Should it end before, [`Recorder::not_begun`] says so.
    pub(crate) fn announce(&self, command: &'static str, settings: &Settings) {
        self.inner().announced = Some((command, settings.notify.clone()));
    }

    /// The site has heard that the command has begun.
    pub(crate) fn has_begun(&self) {
        self.inner().announced = None;
    }

    /// The command has failed. If its run had not begun, the site hears of it here.
    pub(crate) fn not_begun(&self, failure: &Failure) {
        let Some((command, notify)) = self.inner().announced.take() else { return };
        let mut board = Board { command: command.to_owned(), title: "not begun".to_owned(), ..Board::default() };
        // With what helps: whoever reads it was not there.
        let text = failure.to_string();
        board.finish(Outcome::without_run(failure.code).word(), failure.code.number(), &text);
        send(&notify, &message(News::Finished, &board, &text));
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How the run stands.
    pub(crate) fn board(&self) -> Board {
        self.inner().board.clone()
    }

    /// What the checks before the run have found.
    pub fn checked(&self, findings: &[Finding]) {
        self.inner().checks = findings.to_vec();
    }

    /// The nodes and the parts of a run that is about to begin.
    pub(crate) fn begin(&self, nodes: Vec<String>, legs: Vec<Leg>, notify: &str) {
        let mut inner = self.inner();
        let (checks, announced) = (std::mem::take(&mut inner.checks), inner.announced.take());
        *inner =
            Inner { checks, announced, notify: notify.to_owned(), by: Holder::this().to_string(), ..Inner::default() };
        inner.board.begin(nodes, legs);
    }

    /// The run is a part of something whose beginning and end the site hears of from others.
    pub(crate) fn is_part(&self) {
        self.inner().part = true;
    }

    /// How long statements took in an earlier part of the run.
    pub(crate) fn took(&self, took: Vec<(usize, f64)>) {
        self.inner().board.took = took;
    }

    /// Takes in an event.
    pub(crate) fn event(&self, event: &Stamped) {
        let at = stamp();
        let mut inner = self.inner();
        if let Some(note) = note(event, at) {
            let last = inner.board.notes.back().is_some_and(|last| last.text == note.text);
            // What is waited for is said now and then, and kept once.
            if !(last && matches!(event.event, Event::Waiting { .. })) {
                inner.board.note(&note);
                inner.notes.push(note);
            }
        }
        inner.board.event(event, at);
        match &event.event {
            Event::RunStarted { title, .. } => inner.notify(News::Started, title),
            Event::RunFinished { text, .. } | Event::Upgrade { event: UpgradeEvent::RunFinished { .. }, text, .. } => {
                inner.goes_on();
                inner.notify(News::Finished, text);
            }
            Event::Waiting { text } => inner.waits(text.clone()),
            Event::Paused { reason, text, .. } if reason == "hold" => {
                inner.goes_on();
                inner.board.needs_person = true;
                inner.notify(News::Waiting, text);
            }
            Event::DrainStarted { .. } => {
                let text = inner.board.doing.clone();
                inner.goes_on();
                inner.waits(text);
            }
            Event::DrainProgress { .. } | Event::Check { .. } | Event::Hint { .. } => {}
            _ => inner.goes_on(),
        }
    }

    /// A question to a person is open; `None` once it is answered.
    pub(crate) fn asks(&self, question: Option<&str>) {
        let mut inner = self.inner();
        inner.goes_on();
        if let Some(question) = question {
            question.clone_into(&mut inner.board.doing);
            inner.waits(question.to_owned());
        }
    }

    /// What a node said when it was last asked.
    pub(crate) fn reading(&self, node: &str, reading: Reading) {
        self.inner().meter.read(node, now(), reading);
    }

    /// A second has passed.
    pub(crate) fn second(&self) {
        let mut inner = self.inner();
        let millis = inner.committing.map_or(0, |since| millis(since.elapsed()));
        inner.meter.committed(millis);
        let Inner { meter, board, .. } = &mut *inner;
        if let Some(pulse) = meter.second(stamp(), |node| board.serves(node)) {
            board.beat(pulse);
        }
        if !inner.board.needs_person
            && let Some((text, _)) = inner.waits.clone().filter(|(_, since)| since.elapsed() > PATIENCE)
        {
            inner.board.needs_person = true;
            inner.notify(News::Waiting, &text);
        }
    }

    /// Measures how long a small transaction of the run takes, which is what the application's take.
    pub(crate) async fn timed<T>(&self, work: impl Future<Output = T>) -> T {
        let began = Instant::now();
        self.inner().committing = Some(began);
        let done = work.await;
        let mut inner = self.inner();
        inner.committing = None;
        inner.meter.committed(millis(began.elapsed()));
        done
    }

    /// How the run stands and the next part of its record, when it is time to write them down.
    fn due(&self, last: bool) -> Option<(Board, Option<Chunk>)> {
        let mut inner = self.inner();
        let since = |at: Option<Instant>| at.map_or(Duration::MAX, |at| at.elapsed());
        let length = Duration::try_from_secs_f64(now() - inner.board.began).unwrap_or_default();
        let pause = (length / 600).clamp(SAY, SAY_SELDOM);
        let news = !inner.notes.is_empty() || !inner.checks.is_empty();
        let points = inner.meter.waiting();
        let full = points >= POINTS || (points > 0 && since(inner.kept) > KEEP);
        if !(last || news || full || since(inner.written) > pause) {
            return None;
        }
        inner.written = Some(Instant::now());
        inner.board.heard = stamp();
        let chunk = (last || news || full).then(|| {
            inner.kept = Some(Instant::now());
            let (from, nodes, points) = inner.meter.take(last);
            let (notes, checks) = (std::mem::take(&mut inner.notes), std::mem::take(&mut inner.checks));
            Chunk { by: std::mem::take(&mut inner.by), notes, checks, from, nodes, points }
        });
        Some((inner.board.clone(), chunk))
    }

    /// Writes down what is due. `number` is that of the next part.
    pub(crate) async fn write(&self, journal: &mut Journal, run: &str, number: &mut u64, last: bool) {
        let Some((board, chunk)) = self.due(last) else { return };
        let now = serde_json::to_string(&board).unwrap_or_default();
        let body = chunk.and_then(|chunk| serde_json::to_string(&chunk).ok());
        let part = body.as_deref().map(|body| (*number, body));
        match self.timed(journal.write_track(run, &now, part)).await {
            Ok(()) => *number += u64::from(part.is_some()),
            Err(error) => tracing::debug!("A part of the run's record was not saved: {error}"),
        }
    }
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
            recorder.second();
            recorder.board().needs_person
        };
        report(Event::DrainStarted { node: "n1".into() });
        assert!(!needed());
        let long_ago = Instant::now().checked_sub(PATIENCE * 2).unwrap();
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
        assert_eq!(recorder.board().notes.len(), 1);
    }
}
