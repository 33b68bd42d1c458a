//! What a run reports while it goes on: to a view in this process, and through the journal to everybody else.
//!
//! Nothing here can hold a run up or end it. What cannot be seen or written down is missing from the record.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::notify::{News, message, send};
use super::upgrade::event::{EventKind, UpgradeEvent};
use crate::cluster::journal::Journal;
use crate::cluster::lease::Holder;
use crate::plan::check::Finding;
use crate::report::track::{Board, Chunk, Leg, Meter, Note, Reading, Stage, Tone, note, stage_of, waits_in};
use crate::run::{Event, EventSink, Stamped};
use crate::upgrade::Step;

/// How often a run says how it stands, at first; one that takes hours does so less often.
const SAY: Duration = Duration::from_secs(2);
const SAY_SELDOM: Duration = Duration::from_secs(10);
/// How long something may be waited for before a person is notified.
const PATIENCE: Duration = Duration::from_secs(30);
/// How many points make a part of the record.
const POINTS: usize = 10;
/// How long points wait for others at most.
const KEEP: Duration = Duration::from_secs(60);

/// The tape of this process, where a view wants one.
static SHARED: OnceLock<Tape> = OnceLock::new();

/// What a run has reported so far. A clone is the same tape.
#[derive(Clone, Debug, Default)]
pub struct Tape(Arc<Mutex<Inner>>);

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
    said: Option<Instant>,
    kept: Option<Instant>,
    /// The site's command; empty where there is none.
    notify: String,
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

/// Says what this process waits for, where somebody watches.
pub(crate) fn waits_for(text: impl Into<String>) {
    if let Some(tape) = SHARED.get() {
        tape.inner().board.doing = text.into();
    }
}

impl Inner {
    fn tell(&self, news: News, text: &str) {
        if !self.part || news == News::Waiting {
            send(&self.notify, &message(news, &self.board, text));
        }
    }

    /// Something is waited for. Other words for it, with other figures, begin no new wait.
    fn waits(&mut self, text: String) {
        let since = self.waits.take().map_or_else(Instant::now, |(_, since)| since);
        self.waits = Some((text, since));
    }

    /// A node's clients are to leave.
    fn drains(&mut self) {
        self.goes_on();
        self.waits(self.board.doing.clone());
    }

    fn goes_on(&mut self) {
        self.waits = None;
        self.board.needs_person = false;
    }
}

impl Tape {
    /// The tape of this process, for a view. The next run writes on it.
    pub fn shared() -> Self {
        SHARED.get_or_init(Self::default).clone()
    }

    /// The tape for a run that begins: the one that a view watches, or one of its own.
    pub(super) fn for_run() -> Self {
        SHARED.get().cloned().unwrap_or_default()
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
    pub(super) fn begin(&self, nodes: Vec<String>, legs: Vec<Leg>, notify: &str) {
        let mut inner = self.inner();
        let checks = std::mem::take(&mut inner.checks);
        *inner = Inner { checks, notify: notify.to_owned(), by: Holder::this().to_string(), ..Inner::default() };
        inner.board.begin(nodes, legs);
    }

    /// The run is a part of something whose beginning and end the site hears of from others.
    pub(super) fn is_part(&self) {
        self.inner().part = true;
    }

    /// How long statements took in an earlier part of the run.
    pub(super) fn took(&self, took: Vec<(usize, f64)>) {
        self.inner().board.took = took;
    }

    fn event(&self, event: &Stamped) {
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
            Event::RunStarted { title, .. } => inner.tell(News::Started, title),
            Event::RunFinished { text, .. } => {
                inner.goes_on();
                inner.tell(News::Finished, text);
            }
            Event::Waiting { text } => inner.waits(text.clone()),
            Event::DrainStarted { .. } => inner.drains(),
            Event::DrainProgress { .. } | Event::Check { .. } | Event::Hint { .. } => {}
            _ => inner.goes_on(),
        }
    }

    /// A question to a person is open; `None` once it is answered.
    pub(super) fn asks(&self, question: Option<&str>) {
        let mut inner = self.inner();
        inner.goes_on();
        if let Some(question) = question {
            question.clone_into(&mut inner.board.doing);
            inner.waits(question.to_owned());
        }
    }

    /// What an upgrade reports.
    pub(super) fn upgrade(&self, run: &str, event: &UpgradeEvent) {
        let at = stamp();
        let mut inner = self.inner();
        let board = &mut inner.board;
        let node = event.node.clone();
        let (mut stage, mut tone, mut silent) = (None, Tone::Plain, false);
        match &event.kind {
            EventKind::RunStarted { target, .. } => {
                run.clone_into(&mut board.run);
                "upgrade".clone_into(&mut board.command);
                board.title = format!("{} nodes to {target}", board.nodes.len());
                board.began = at;
                inner.tell(News::Started, &event.text);
            }
            EventKind::StepStarted { step } => {
                silent = true;
                stage = stage_of(*step);
                board.doing = waits_in(*step, node.as_deref().unwrap_or("the cluster"));
                if *step == Step::Drain { inner.drains() } else { inner.goes_on() }
            }
            EventKind::WatchStarted => {
                board.doing = "watching the whole cluster".to_owned();
                board.leg_begins(at);
            }
            EventKind::Admitted | EventKind::PutBack | EventKind::Settled => stage = Some(Stage::Serving),
            EventKind::StepFailed { .. } => (stage, tone) = (Some(Stage::Failed), Tone::Bad),
            EventKind::Hint | EventKind::BadLine { .. } => tone = Tone::Warn,
            EventKind::JoinProgress { percent, .. } => {
                silent = true;
                let part = percent.map(|percent| percent / 100.0);
                board.say(node.as_deref().unwrap_or_default(), event.text.clone(), part);
            }
            EventKind::CatchUpProgress { .. } => {
                silent = true;
                board.say(node.as_deref().unwrap_or_default(), event.text.clone(), None);
            }
            EventKind::RunFinished { outcome, exit_code, .. } => {
                silent = true;
                board.finish(&outcome.to_string(), *exit_code, &event.text);
                inner.goes_on();
                inner.tell(News::Finished, &event.text);
            }
            EventKind::Check { .. } | EventKind::Output { .. } => silent = true,
            _ => {}
        }
        let text = match (&node, silent) {
            (_, true) => String::new(),
            (Some(node), false) => format!("{node}  {}", event.text),
            (None, false) => event.text.clone(),
        };
        let is_new = stage.is_some_and(|stage| {
            let row = inner.board.nodes.iter().find(|row| Some(&row.node) == node.as_ref());
            row.is_some_and(|row| row.stage != stage)
        });
        let stage = stage.filter(|_| is_new);
        if stage.is_some() || !text.is_empty() {
            let note = Note { at, node, stage, tone, text };
            inner.board.note(&note);
            inner.notes.push(note);
        }
        inner.board.heard = at;
    }

    /// What a node said when it was last asked.
    pub(super) fn reading(&self, node: &str, reading: Reading) {
        self.inner().meter.read(node, now(), reading);
    }

    /// A second has passed.
    pub(super) fn second(&self) {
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
            inner.tell(News::Waiting, &text);
        }
    }

    /// Measures how long a small transaction of the run takes, which is what the application's take.
    pub(super) async fn timed<T>(&self, work: impl Future<Output = T>) -> T {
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
        if !(last || news || full || since(inner.said) > pause) {
            return None;
        }
        inner.said = Some(Instant::now());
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
    pub(super) async fn write(&self, journal: &mut Journal, run: &str, number: &mut u64, last: bool) {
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

/// Hands a run's events on, and keeps them.
pub(super) struct Recorded<'a> {
    pub(super) tape: Tape,
    pub(super) sink: &'a mut dyn EventSink,
}

impl EventSink for Recorded<'_> {
    fn event(&mut self, event: &Stamped) {
        self.tape.event(event);
        self.sink.event(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_that_do_not_leave_need_a_person() {
        let tape = Tape::default();
        tape.begin(vec!["n1".to_owned()], Vec::new(), "");
        let tell = |event| tape.event(&Stamped { v: 1, ts: String::new(), run: "r".into(), at: 0.0, event });
        let needed = || {
            tape.second();
            tape.board().needs_person
        };
        tell(Event::DrainStarted { node: "n1".into() });
        assert!(!needed());
        let long_ago = Instant::now().checked_sub(PATIENCE * 2).unwrap();
        tape.inner().waits.as_mut().unwrap().1 = long_ago;
        tell(Event::DrainProgress { node: "n1".into(), sessions: None, clients: 3 });
        assert!(needed());
        tell(Event::Drained { node: "n1".into(), seconds: 60.0, closed: 0 });
        assert!(!needed());
    }

    #[test]
    fn what_is_waited_for_is_kept_once() {
        let tape = Tape::default();
        let event = || Event::Waiting { text: "The copy pauses.".into() };
        for event in [event(), event()] {
            tape.event(&Stamped { v: 1, ts: String::new(), run: "r".into(), at: 0.0, event });
        }
        assert_eq!(tape.board().notes.len(), 1);
    }
}
