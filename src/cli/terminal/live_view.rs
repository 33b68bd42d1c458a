//! The picture at the end of the terminal that is redrawn while something goes on.
//!
//! There is one for the process. Whoever else writes to the terminal has it taken away first ([`clear`]).

use std::io::{IsTerminal, Write};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use super::screen;
use crate::report::Style;
use crate::report::live::{Screen, draw};
use crate::report::track::RunProgress;

/// How often it is drawn.
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);

/// Where the picture comes from: how the run stands, and what time it is by the clock of its host.
type Source = Arc<dyn Fn() -> (RunProgress, f64) + Send + Sync>;

/// What stands on the terminal.
struct Painter {
    source: Option<Source>,
    /// How many lines were drawn last.
    drawn: usize,
    turn: usize,
    /// The command asks for a password before its first step.
    asks_password: bool,
}

static PAINTER: Mutex<Painter> = Mutex::new(Painter { source: None, drawn: 0, turn: 0, asks_password: false });
/// Which view is the last one: the thread of an earlier one ends.
static LATEST_VIEW_ID: AtomicUsize = AtomicUsize::new(0);

fn painter() -> MutexGuard<'static, Painter> {
    PAINTER.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Painter {
    /// What takes the picture away: its lines are deleted. A part of the screen that is cleared from its first row on would go into
    /// the history of tmux, five times a second.
    ///
    /// A terminal that became narrower may have wrapped them, or cut them off. As many rows as lines were drawn belong to the picture
    /// either way; what was wrapped stays, and nothing of the user's goes.
    fn erase(&mut self) -> String {
        match std::mem::take(&mut self.drawn) {
            0 => String::new(),
            rows => format!("\r\u{1b}[{rows}A\u{1b}[{rows}M"),
        }
    }

    fn draw(&mut self, progress: &RunProgress, now: f64) {
        self.asks_password &= progress.doing.is_empty();
        if self.source.is_none() || self.asks_password {
            return;
        }
        let (width, height) = size();
        let style = Style { width, ..screen::of_stderr() };
        let screen = Screen { style, height, unicode: screen::shows_unicode(), offset: utc_offset_seconds() };
        let lines = draw(progress, now, self.turn, screen);
        self.turn = self.turn.wrapping_add(1);
        // The new lines are written over the old ones.
        let mut text = match self.drawn {
            0 => String::new(),
            rows => format!("\r\u{1b}[{rows}A"),
        };
        for line in &lines {
            text.push_str(line);
            text.push_str("\u{1b}[K\r\n");
        }
        self.drawn = lines.len();
        text.push_str("\u{1b}[J");
        write(&text);
    }
}

/// Draws what there is now. Whoever holds the progress may be writing to the terminal, so the two are never held together.
fn paint() {
    let Some(source) = painter().source.clone() else { return };
    let (progress, now) = source();
    painter().draw(&progress, now);
}

/// Writes at once, so that a partial picture is never visible.
fn write(text: &str) {
    if text.is_empty() {
        return;
    }
    let mut stderr = std::io::stderr().lock();
    let _ = stderr.write_all(text.as_bytes()).and_then(|()| stderr.flush());
}

fn size() -> (u16, u16) {
    let size = terminal_size::terminal_size_of(std::io::stderr());
    size.map_or((80, 24), |(terminal_size::Width(width), terminal_size::Height(height))| (width.max(1), height.max(2)))
}

fn utc_offset_seconds() -> i32 {
    jiff::tz::TimeZone::system().to_offset(jiff::Timestamp::now()).seconds()
}

/// The picture, for as long as this lives.
pub(crate) struct Live(());

impl Live {
    /// Begins to draw what `source` gives. `None` where stderr is no terminal that can take a line back.
    pub(crate) fn start(source: impl Fn() -> (RunProgress, f64) + Send + Sync + 'static) -> Option<Self> {
        let able = std::io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|term| term != "dumb");
        if !able {
            return None;
        }
        painter().source = Some(Arc::new(source));
        let view = LATEST_VIEW_ID.fetch_add(1, Ordering::Relaxed) + 1;
        thread::spawn(move || {
            while LATEST_VIEW_ID.load(Ordering::Relaxed) == view {
                paint();
                thread::sleep(REDRAW_INTERVAL);
            }
        });
        Some(Self(()))
    }
}

/// There is no picture for as long as this lives: somebody else uses the terminal.
pub(crate) struct Paused(Option<Source>);

/// Takes the picture away.
pub(crate) fn pause() -> Paused {
    let mut painter = painter();
    write(&painter.erase());
    Paused(painter.source.take())
}

impl Drop for Paused {
    fn drop(&mut self) {
        painter().source = self.0.take();
    }
}

/// Takes the picture away until the command reports its first step. By then it has logged in.
pub(crate) fn wait_for_login() {
    let mut painter = painter();
    write(&painter.erase());
    painter.asks_password = true;
}

/// Takes the picture away for a moment: something is about to be written that stays.
pub(crate) fn clear() {
    write(&painter().erase());
}

impl Drop for Live {
    fn drop(&mut self) {
        LATEST_VIEW_ID.fetch_add(1, Ordering::Relaxed);
        pause().0 = None;
    }
}
