//! A run at a glance, on a terminal: the same picture for the host that runs it and for everybody who follows.

use anstyle::{AnsiColor, Style as Ansi};
use unicode_width::UnicodeWidthChar;

use super::Style;
use super::fold::wrap;
use super::track::{Pulse, Row, RunProgress, Stage, Tone};
use crate::text::seconds;

/// What the terminal is like.
#[derive(Clone, Copy, Debug)]
pub struct Screen {
    /// The terminal's width, and whether colours may be used.
    pub style: Style,
    pub height: u16,
    /// Whether the terminal shows more than ASCII.
    pub unicode: bool,
    /// How many seconds the reader's clock is ahead of UTC.
    pub offset: i32,
}

/// A line that never becomes wider than the terminal: a line that wraps could not be taken back.
struct ScreenLine {
    text: String,
    left: usize,
    colour: bool,
    unicode: bool,
}

/// A commit of so many milliseconds shows that writes are held up.
const STALL_MILLIS: u64 = 500;

const PLAIN: Ansi = Ansi::new();
const BOLD: Ansi = Ansi::new().bold();
const DIM: Ansi = Ansi::new().dimmed();
const GREEN: Ansi = AnsiColor::Green.on_default();
const YELLOW: Ansi = AnsiColor::Yellow.on_default();
const RED: Ansi = AnsiColor::Red.on_default();
const CYAN: Ansi = AnsiColor::Cyan.on_default();

impl ScreenLine {
    fn new(screen: Screen) -> Self {
        // The last column stays free: some terminals wrap as soon as it is written.
        Self {
            text: String::new(),
            left: usize::from(screen.style.width).saturating_sub(1),
            colour: screen.style.colour,
            unicode: screen.unicode,
        }
    }

    fn add(mut self, style: Ansi, text: &str) -> Self {
        let mut fits = String::new();
        for char in super::printable(text).chars().map(|char| if char.is_whitespace() { ' ' } else { char }) {
            let width = char.width().unwrap_or(0);
            if width > self.left {
                self.left = 0;
                // What is missing shows.
                if fits.pop().is_some() {
                    fits.push(if self.unicode { '…' } else { '.' });
                }
                break;
            }
            self.left -= width;
            fits.push(char);
        }
        if self.colour && style != PLAIN && !fits.is_empty() {
            self.text.push_str(&format!("{style}{fits}{style:#}"));
        } else {
            self.text.push_str(&fits);
        }
        self
    }

    /// The text in a column of that width.
    fn cell(self, style: Ansi, text: &str, width: usize) -> Self {
        let short: String = text.chars().take(width).collect();
        let blank = width.saturating_sub(short.chars().count());
        self.add(style, &short).add(PLAIN, &" ".repeat(blank))
    }
}

/// The lines of the picture, each no wider than the terminal and no more than fit. `turn` moves with time, to show that
/// something goes on.
pub(crate) fn draw(progress: &RunProgress, now: f64, turn: usize, screen: Screen) -> Vec<String> {
    let width = usize::from(screen.style.width);
    let line = || ScreenLine::new(screen);
    let room = usize::from(screen.height).saturating_sub(1);
    let doing = activity_lines(&progress.doing, turn, (room / 6).clamp(1, 4), screen);
    if progress.began == 0.0 || progress.nodes.is_empty() {
        return doing;
    }
    let mut lines = vec![line().add(BOLD, &progress.command).add(PLAIN, "  ").add(PLAIN, &progress.title).text];
    lines.push(overall_progress_line(progress, now, screen));
    if room >= progress.nodes.len() + 8 {
        lines.push(String::new());
    }
    let names = progress.nodes.iter().map(|row| row.node.chars().count()).max().unwrap_or(0).min(width / 4).max(2);
    lines.extend(progress.nodes.iter().map(|row| node(row, names, now, screen)));
    if room >= lines.len() + 3 {
        if room >= lines.len() + 7 {
            lines.push(String::new());
        }
        lines.extend(pulse_sparklines(progress, names, screen));
    }
    let last = room.saturating_sub(lines.len() + doing.len() + 1).min(5);
    if last > 0 && !progress.notes.is_empty() {
        lines.push(String::new());
        let skip = progress.notes.len().saturating_sub(last);
        for note in progress.notes.iter().skip(skip) {
            let style = match note.tone {
                Tone::Plain => PLAIN,
                Tone::Warn => YELLOW,
                Tone::Bad => RED.bold(),
            };
            let since = format!("{:>8}  ", format_elapsed(note.at - progress.began));
            lines.push(line().add(DIM, &since).add(style, &note.text).text);
        }
    }
    if progress.end.is_none() {
        lines.extend(doing);
    }
    lines.truncate(room.max(1));
    lines
}

/// What the run does or waits for, on `most` lines at most. The end of such a text says what a person can do.
fn activity_lines(text: &str, turn: usize, most: usize, screen: Screen) -> Vec<String> {
    let text = if text.is_empty() { "beginning" } else { text };
    let mut parts = wrap(text.split_whitespace(), usize::from(screen.style.width).saturating_sub(3));
    let last = parts.split_off(most.min(parts.len()) - 1).join(" ");
    parts.push(last);
    let signs = std::iter::once(spinner(turn, screen.unicode)).chain(std::iter::repeat(' '));
    let line =
        |(sign, part): (char, String)| ScreenLine::new(screen).add(CYAN, &format!("{sign} ")).add(PLAIN, &part).text;
    signs.zip(parts).map(line).collect()
}

/// How much of the run is done, and when it is expected to end.
fn overall_progress_line(progress: &RunProgress, now: f64, screen: Screen) -> String {
    let gone = (now - progress.began).max(0.0);
    let line = ScreenLine::new(screen);
    let Some((part, left)) = progress.part(now).zip(progress.left(now)) else {
        return line.add(DIM, &format!("{} so far", format_elapsed(gone))).text;
    };
    let width = usize::from(screen.style.width).saturating_sub(34).clamp(6, 40);
    let line = bar(line, part, width, GREEN, screen.unicode);
    let end = clock(now + left, screen.offset);
    let left = if left < 1.0 { "nearly done".to_owned() } else { format!("{} left", seconds(left)) };
    line.add(BOLD, &format!(" {:>3.0} %", part * 100.0))
        .add(PLAIN, &format!("  {left}"))
        .add(DIM, &format!(", until {end}"))
        .text
}

/// A node's row: what it is at, how far, and for how long yet.
fn node(row: &Row, names: usize, now: f64, screen: Screen) -> String {
    let waits = row.stage == Stage::Serving;
    let (sign, style) = match (row.stage, screen.unicode) {
        (Stage::Serving, true) if row.done => ("✓", GREEN),
        (Stage::Serving, false) if row.done => ("+", GREEN),
        (Stage::Serving, _) => (" ", PLAIN),
        (Stage::Draining, true) => ("░", YELLOW),
        (Stage::Changing | Stage::Copying, true) => ("█", AnsiColor::Blue.on_default().bold()),
        (Stage::Down, true) => ("█", AnsiColor::Magenta.on_default()),
        (Stage::CatchingUp | Stage::Settling, true) => ("▒", CYAN),
        (Stage::Failed, true) => ("✗", RED.bold()),
        (Stage::Failed, false) => ("!", RED.bold()),
        (_, false) => ("*", YELLOW),
    };
    let line = ScreenLine::new(screen).cell(BOLD, &row.node, names).add(PLAIN, " ").add(style, sign).add(PLAIN, " ");
    let line = line.cell(if waits { DIM } else { style }, row.stage.words(), 12);
    if waits {
        return line.text;
    }
    let (part, left) = row.progress(now);
    let mut line = match part {
        Some(part) => {
            let width = usize::from(screen.style.width).saturating_sub(names + 46).clamp(0, 20);
            let line = if width >= 6 { bar(line.add(PLAIN, " "), part, width, style, screen.unicode) } else { line };
            line.add(PLAIN, &format!(" {:>3.0} %", part * 100.0))
        }
        None => line.add(PLAIN, &format!(" {}", format_elapsed(now - row.since))),
    };
    if let Some(left) = left.filter(|left| *left >= 1.0) {
        line = line.add(PLAIN, &format!("  {} left", seconds(left)));
    }
    if row.text.is_empty() { line.text } else { line.add(DIM, &format!("  {}", row.text)).text }
}

/// The cluster's last seconds as small bars, and its figures of now.
fn pulse_sparklines(progress: &RunProgress, names: usize, screen: Screen) -> [String; 3] {
    // The lines are there from the beginning, so that nothing jumps.
    let Pulse(writes, commit, queue, paused) = progress.pulse.back().copied().unwrap_or_default();
    let width = usize::from(screen.style.width).saturating_sub(names + 20).clamp(5, 60);
    let shown = || progress.pulse.iter().skip(progress.pulse.len().saturating_sub(width));
    let label = |text: &str| ScreenLine::new(screen).cell(DIM, text, names.max(6) + 1);
    // The newest one stands beside its figure, from the beginning.
    let chart = |text: &str| label(text).add(PLAIN, &" ".repeat(width - shown().count()));
    let sign = |value, most| {
        if screen.unicode {
            sparkline_char(value, most, "▁▂▃▄▅▆▇█")
        } else {
            sparkline_char(value, most, "..::++##")
        }
    };
    let slow = |millis: u64| match millis {
        0..STALL_MILLIS => GREEN,
        STALL_MILLIS..=1_000 => YELLOW,
        _ => RED,
    };

    let most = progress.pulse.iter().map(|pulse| pulse.0).max().unwrap_or(0).max(1);
    let mut rate = chart("writes");
    for Pulse(writes, commit, ..) in shown() {
        let (sign, style) = match *writes {
            // No client writes, or none can.
            0 if *commit < STALL_MILLIS => (' ', PLAIN),
            0 => (if screen.unicode { '×' } else { 'x' }, RED),
            writes => (sign(writes, most), GREEN),
        };
        rate = rate.add(style, &sign.to_string());
    }
    // Delays too short to notice are drawn low.
    let longest = progress.pulse.iter().map(|pulse| pulse.1).max().unwrap_or(0).max(STALL_MILLIS / 2);
    let mut time = chart("commit");
    for Pulse(_, commit, ..) in shown() {
        time = time.add(slow(*commit), &sign(*commit, longest).to_string());
    }
    let figure = |line: ScreenLine, value: String, bad: bool| line.add(if bad { YELLOW } else { PLAIN }, &value);
    let held = figure(label("queue"), queue.to_string(), queue > 100).add(DIM, "  flow control ");
    let held = figure(held, format!("{} %", paused / 10), paused > 20);
    // Nothing has been measured yet.
    let writes = if progress.pulse.is_empty() { "-".to_owned() } else { format!("{writes}/s") };
    let rate = rate.add(PLAIN, &format!(" {writes}")).text;
    [rate, time.add(PLAIN, &format!(" {}", seconds(commit as f64 / 1e3))).text, held.text]
}

fn sparkline_char(value: u64, most: u64, signs: &str) -> char {
    let steps = signs.chars().count();
    let at = (value as usize * steps).div_ceil(most as usize).clamp(1, steps) - 1;
    signs.chars().nth(at).unwrap_or('#')
}

fn bar(line: ScreenLine, part: f64, width: usize, style: Ansi, unicode: bool) -> ScreenLine {
    let full = ((width as f64) * part.clamp(0.0, 1.0)).round() as usize;
    let (done, open) = if unicode { ("━", "─") } else { ("#", "-") };
    line.add(style, &done.repeat(full)).add(DIM, &open.repeat(width - full))
}

fn spinner(turn: usize, unicode: bool) -> char {
    let signs = if unicode {
        ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏']
    } else {
        ['|', '/', '-', '\\', '|', '/', '-', '\\', '|', '/']
    };
    signs[turn % signs.len()]
}

/// A stretch of time that goes on, second by second.
fn format_elapsed(time: f64) -> String {
    let time = time.max(0.0) as u64;
    match (time / 3_600, time / 60 % 60, time % 60) {
        (0, 0, seconds) => format!("{seconds} s"),
        (0, minutes, seconds) => format!("{minutes}:{seconds:02}"),
        (hours, minutes, seconds) => format!("{hours}:{minutes:02}:{seconds:02}"),
    }
}

/// The time of day, where the reader is.
fn clock(at: f64, offset: i32) -> String {
    jiff::Timestamp::from_second(at as i64 + i64::from(offset))
        .map_or(String::new(), |at| at.strftime("%H:%M").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::track::{Note, Segment};

    fn progress() -> RunProgress {
        let segment = |node: &str| Segment { node: Some(node.into()), planned: 100.0, ..Segment::default() };
        let mut progress =
            RunProgress { command: "apply".into(), title: "alter_table app.orders".into(), ..RunProgress::default() };
        progress.begin(["n1", "n2", "n3"].map(str::to_owned), vec![segment("n1"), segment("n2"), segment("n3")]);
        progress.began = 1000.0;
        let note = |at, node: &str, stage, text: &str| Note {
            at,
            node: Some(node.into()),
            stage: Some(stage),
            text: text.into(),
            ..Note::default()
        };
        progress.note(&note(1000.0, "n1", Stage::Draining, "n1  out of rotation"));
        progress.note(&note(1100.0, "n1", Stage::Serving, "n1  back in rotation"));
        progress.note(&note(
            1100.0,
            "n2",
            Stage::Changing,
            "n2  statement 1: ALTER TABLE app.orders\n FORCE \u{1b}[31m",
        ));
        progress.doing = "statement 1 works on n2".into();
        progress.say("n2", "altering table".into(), Some(0.5));
        for (writes, commit) in [(10, 2), (20, 2), (0, 2), (0, 900), (40, 2)] {
            progress.beat(Pulse(writes, commit, 0, 0));
        }
        progress
    }

    #[test]
    fn nothing_is_wider_or_higher_than_the_terminal() {
        let progress = progress();
        for width in [1, 5, 12, 20, 39, 60, 80, 200] {
            for height in [1, 3, 8, 24] {
                for unicode in [true, false] {
                    let screen = Screen { style: Style::plain(width), height, unicode, offset: 0 };
                    let lines = draw(&progress, 1150.0, 3, screen);
                    assert!(lines.len() < usize::from(height).max(2), "{width}x{height}: {lines:#?}");
                    for line in &lines {
                        assert!(line.chars().count() < usize::from(width).max(2), "{width}x{height}: {line}");
                        assert!(!line.contains(['\u{1b}', '\n']), "{line:?}");
                        assert!(unicode || line.is_ascii(), "{line}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_run_at_a_glance() {
        let screen = Screen { style: Style::plain(80), height: 24, unicode: true, offset: 7_200 };
        let lines = draw(&progress(), 1150.0, 0, screen);
        for (at, text) in [
            (0, "apply  alter_table app.orders"),
            (1, " 50 %  "),
            (3, "n1 ✓ in service"),
            (4, "n2 █ changing     ━━━━━━━━━━────────── "),
            (5, "n3   in service"),
            (7, &format!("writes {}▂▄ ×█ 40/s", " ".repeat(53))),
            (8, &format!("commit {}▁▁▁█▁ 2 ms", " ".repeat(53))),
            (9, "queue  0  flow control 0 %"),
            (13, "1:40  n2  statement 1: ALTER TABLE app.orders  FORCE \\u{1b}[31m"),
            (14, "⠋ statement 1 works on n2"),
        ] {
            assert!(lines.get(at).is_some_and(|line| line.contains(text)), "{at}: {text}\n{lines:#?}");
        }
        assert!(lines[1].ends_with(&format!("until {}", clock(1150.0 + 150.0, 7_200))), "{lines:#?}");
    }
}
