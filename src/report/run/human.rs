//! What a person sees of a run.

use std::fmt::Write;

use crate::event::{CopyPace, Event, Seconds, Stamped, UpgradeEvent};
use crate::report::style::count;
use crate::report::{Style, page, printable};
use crate::run::hang::Hang;
use crate::run::{Direction, Ending, Outcome, Standing, WayOn};
use crate::text::thousands;

/// A line for the log, or one that is replaced by the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Line {
    /// Something that happened.
    Log(String),
    /// Something that goes on.
    Progress(String),
}

/// An event in words, with the time since the run began.
pub fn show(event: &Stamped, style: Style) -> Option<Line> {
    words(event, style).map(|line| stamped_line(line, event, style))
}

pub(super) fn stamped_line(line: Line, event: &Stamped, style: Style) -> Line {
    match line {
        Line::Log(text) => Line::Log(format!("{}  {text}", clock(event.at, style))),
        progress @ Line::Progress(_) => progress,
    }
}

/// The time with which a line of the log begins.
pub(super) fn clock(at: f64, style: Style) -> String {
    style.dim(&format!("{at:7.2} s"))
}

pub fn words(event: &Stamped, style: Style) -> Option<Line> {
    // A line each: what a server or a file says cannot begin one of its own.
    let flat = |text: String| page(&text.replace('\n', " "));
    let log = |text: String| Some(Line::Log(flat(text)));
    let progress = |text: String| Some(Line::Progress(flat(text)));
    let about =
        |node: &Option<String>, text: &str| node.as_ref().map_or(text.to_owned(), |node| format!("{node}  {text}"));
    match &event.event {
        Event::RunStarted { command, title, nodes, .. } => {
            log(format!("{} {}: {title}; nodes {}", style.bold(command), event.run, nodes.join(", ")))
        }
        Event::Check { check, node, ok, text } => {
            let mark = if *ok { style.good("ok") } else { style.warn("!!") };
            let node = node.as_ref().map_or(String::new(), |node| format!("{node}: "));
            log(format!("{mark} {check}: {node}{text}"))
        }
        Event::WindowOpened { setting } => log(format!("slave_type_conversions={setting} on every node")),
        Event::Guarded { tables } => {
            log(format!("all   triggers on {} refuse what only one of the two schemas can hold", tables.join(", ")))
        }
        Event::Unguarded { tables } => log(format!("all   no trigger of this run is left on {}", tables.join(", "))),
        Event::WindowClosed {} => log("slave_type_conversions as before on every node".to_owned()),
        Event::DrainStarted { node } => log(format!("{}  out of rotation", style.bold(node))),
        Event::DrainProgress { node, sessions, clients } => {
            let counted = sessions.map_or(String::new(), |count| format!(", {count} by the balancers' count"));
            progress(format!("{node}  {} left{counted}", count(clients, "client connection")))
        }
        Event::Drained { node, seconds, closed } => {
            let closed = if *closed > 0 { format!(", {closed} closed") } else { String::new() };
            log(format!("{node}  no clients left after {seconds:.1} s{closed}"))
        }
        Event::RsuProven { node, desync_count, last_committed, gated, .. } => {
            let gate = if *gated { ", statement held at the gate" } else { "" };
            log(format!(
                "{node}  RSU proven: wsrep_desync_count {} -> {}, wsrep_last_committed stands at {last_committed}{gate}",
                desync_count[0], desync_count[1]
            ))
        }
        Event::Retry { text, .. } => log(style.warn(&format!("{text} Trying again."))),
        Event::DdlStarted { node, statement, direction, sql, .. } => {
            let back = if *direction == Direction::Back { "undoing " } else { "" };
            log(format!("{node}  {back}statement {statement}: {}", one_line(sql)))
        }
        Event::DdlProgress { node, state, stage, percent, seconds, .. } => {
            let known = stage[1] > 0;
            let stages =
                if known { format!(", stage {} of {}, {percent:.0}%", stage[0], stage[1]) } else { String::new() };
            progress(format!("{node}  {seconds:.0} s: {state}{stages}"))
        }
        Event::DdlFinished { node, seconds, error: None, affected_rows, .. } => {
            let rows =
                if *affected_rows > 0 { format!(", {} copied", count(affected_rows, "row")) } else { String::new() };
            log(format!("{node}  done in {seconds:.2} s{rows}"))
        }
        Event::DdlFinished { error: Some(error), .. } | Event::ToiFinished { error: Some(error), .. } => {
            log(style.bad(error))
        }
        Event::CatchUpProgress { node, queue } => progress(format!("{node}  {queue} write sets to apply")),
        Event::CaughtUp { node, seconds, queue } => {
            log(format!("{node}  caught up in {seconds:.2} s ({queue} write sets had waited), Synced"))
        }
        Event::Admitted { node, .. } => log(format!("{node}  {}", style.good("back in rotation"))),
        Event::Settling { node, seconds } => progress(format!("{node}  settling for {seconds:.0} s")),
        Event::ToiSent { node, statement, sql } => {
            log(format!("all   statement {statement}, sent to {node}: {}", one_line(sql)))
        }
        Event::ToiProgress { node, state, queue, .. } => progress(format!("{node}  {state}, {queue} write sets wait")),
        Event::ToiFinished { seconds, .. } => log(format!("all   answered in {seconds:.3} s")),
        Event::RowsStarted { node, statement, sql } => log(format!("{node}  statement {statement}: {}", one_line(sql))),
        Event::RowsProgress { rows, pace: Some(pace), .. } => progress(rows_so_far(*rows, "copied", pace)),
        Event::ScanProgress { scan, rows, pace, .. } => progress(rows_so_far(*rows, scan.past_tense_verb(), pace)),
        Event::RowsProgress { rows, seconds, .. } => {
            progress(format!("{} changed in {seconds:.0} s", count(rows, "row")))
        }
        Event::RowsFinished { rows, seconds, chunks: chunks @ 2.., .. } => {
            log(format!("{} changed in {seconds:.2} s, in {}", count(rows, "row"), count(chunks, "chunk")))
        }
        Event::RowsFinished { rows, seconds, .. } => log(format!("{} changed in {seconds:.2} s", count(rows, "row"))),
        Event::QueryResult { statement, rows, .. } => {
            log(format!("statement {statement} returns {}", count(rows.len(), "row")))
        }
        Event::Verified { nodes, .. } => log(format!("{}  {}", nodes.join(" "), style.good("equal, as planned"))),
        Event::ComparingRows { text, .. } | Event::CheckingIndexes { text } => progress(text.clone()),
        Event::RowsCompared { text, .. } | Event::IndexesChecked { text, .. } => log(text.clone()),
        Event::Waiting { text } => log(style.warn(&format!("Waiting. {text}"))),
        Event::Hang(hang) => log(style.bad(&hang.text().replace("\n  ", " "))),
        Event::HangEnded {} => log("No node is seen stuck any more.".to_owned()),
        Event::Paused { text, .. } => log(style.warn(text)),
        Event::Resumed { seconds } => log(format!("going on after {}", crate::text::seconds(*seconds))),
        Event::Standing(standing) => progress(standing.words()),
        // The end has a page of its own, and the plan has shown the checks.
        Event::RunFinished { .. }
        | Event::Upgrade {
            event: UpgradeEvent::StepStarted { .. } | UpgradeEvent::Check { .. } | UpgradeEvent::RunFinished { .. },
            ..
        } => None,
        Event::Upgrade {
            event: UpgradeEvent::JoinProgress { .. } | UpgradeEvent::StepContinues { .. },
            node,
            text,
        } => progress(about(node, text)),
        Event::Hint { node, text } | Event::Upgrade { node, text, .. } => log(about(node, text)),
    }
}

/// The result of a query as the plain client prints it for a script: a line for the names and for each row, with tabs between the
/// values. Without rows it prints nothing.
pub(crate) fn query_result(columns: &[String], rows: &[Vec<Option<String>>]) -> String {
    let line = |values: Vec<&str>| {
        let escaped = |value: &str| value.replace('\\', "\\\\").replace('\t', "\\t").replace('\n', "\\n");
        Vec::from_iter(values.into_iter().map(|value| page(&escaped(value)))).join("\t") + "\n"
    };
    let head = rows.first().map(|_| line(columns.iter().map(String::as_str).collect()));
    let body = rows.iter().map(|row| line(row.iter().map(|value| value.as_deref().unwrap_or("NULL")).collect()));
    head.into_iter().chain(body).collect()
}

pub(crate) fn one_line(sql: &str) -> String {
    let mut text = crate::sql::without_comments(sql).split_whitespace().collect::<Vec<_>>().join(" ");
    if text.chars().count() > 100 {
        text = text.chars().take(97).collect();
        text.push_str("...");
    }
    text
}

/// Whether an event is still worth reading when the run is over.
pub(crate) fn matters_after_run(event: &Event) -> bool {
    matches!(
        event,
        Event::RunStarted { .. }
            | Event::DdlFinished { .. }
            | Event::ToiSent { .. }
            | Event::ToiFinished { .. }
            | Event::RowsFinished { .. }
            | Event::RowsCompared { .. }
            | Event::Admitted { .. }
            | Event::Retry { .. }
            | Event::Waiting { .. }
            | Event::Paused { .. }
            | Event::Resumed { .. }
            | Event::Hint { .. }
            | Event::Upgrade {
                event: UpgradeEvent::Joined { .. }
                    | UpgradeEvent::PutBack
                    | UpgradeEvent::BadLine { .. }
                    | UpgradeEvent::StepFailed { .. }
                    | UpgradeEvent::Watched { .. },
                ..
            }
    )
}

/// How the run ended, in a sentence. `left`: something is not as it was found.
pub(crate) fn headline(outcome: Outcome, left: bool, lacks_node: bool) -> &'static str {
    match outcome {
        Outcome::Done if lacks_node => "Done, but a node is out of service.",
        Outcome::RolledBack if lacks_node => "Ended: what can be undone is undone, but a node is out of service.",
        Outcome::Undone if lacks_node => "Failed, and undone, but a node is out of service.",
        Outcome::Resumable if lacks_node => "Stopped half-way, and a node is out of service.",
        Outcome::Done => "Done: every node holds the new schema, is in rotation and Synced.",
        Outcome::RolledBack if left => "Ended: what can be undone is undone. Every node is in rotation and Synced.",
        Outcome::RolledBack => "Rolled back: every node is as it was before, in rotation and Synced.",
        Outcome::Refused => "Refused. Nothing was changed.",
        Outcome::Unobservable => "Not enough is known to begin. Nothing was changed.",
        Outcome::Undone => "Failed, and undone: every node is in service and the schema is as before.",
        Outcome::Resumable => "Stopped half-way, in a safe state.",
        Outcome::Unknown => "A person must look.",
    }
}

/// A hang and the way out, on several lines.
pub(crate) fn hang(hang: &Hang, style: Style) -> String {
    let text = printable(&hang.text()).into_owned();
    let (headline, rest) = text.split_once('\n').unwrap_or((&text, ""));
    format!("{}\n{rest}", style.bad(headline))
}

/// The next command, and what it does.
pub(crate) fn next_step(outcome: Outcome, way_on: WayOn) -> Option<(&'static str, &'static str)> {
    match outcome {
        Outcome::Resumable if way_on == WayOn::Choose => None,
        Outcome::Resumable if way_on == WayOn::Look => Some(("schema status", "shows whether the run is still open")),
        Outcome::Resumable if way_on == WayOn::Abort => Some(("schema abort", "ends it, and keeps what has run")),
        Outcome::Resumable => Some(("schema resume", "finishes it; `schema abort` ends it as safely as possible")),
        Outcome::Unknown => Some(("schema verify", "shows what differs; then `schema resume` or `schema abort`")),
        _ => None,
    }
}

/// What a run with a shadow table has compared besides.
pub(crate) const COPY_PROVEN: &str = "Before the swap, checksums proved that each copy held the rows of its table.";

/// What a run that is done has compared between the nodes. `rows` are the tables whose rows it has.
pub(crate) fn comparison_summary(rows: &[String]) -> String {
    match rows {
        [] => "Compared on all nodes: definitions.".to_owned(),
        few if few.len() <= 3 => format!("Compared on all nodes: definitions, and the rows of {}.", few.join(", ")),
        many => format!("Compared on all nodes: definitions, and the rows of {} tables.", many.len()),
    }
}

/// The last word of a run, for stdout. `rows` are the tables whose rows were compared.
pub fn answer(
    ending: &Ending,
    seconds: Option<&Seconds>,
    rows: &[String],
    standing: Option<&Standing>,
    style: Style,
) -> String {
    let mut page = String::new();
    let headline = headline(ending.outcome, !ending.left.is_empty(), ending.lacks_node);
    let headline = match ending.outcome {
        Outcome::Done | Outcome::RolledBack if !ending.lacks_node => style.good(headline),
        Outcome::Resumable => style.warn(headline),
        _ => style.bad(headline),
    };
    let _ = writeln!(page, "{headline}");
    if !ending.text.is_empty() {
        let _ = writeln!(page, "  {}", ending.text);
    }
    // The table says the same.
    let in_words = standing.map(Standing::words);
    for left in ending.left.iter().filter(|left| Some(*left) != in_words.as_ref()) {
        let _ = writeln!(page, "  Left: {left}");
    }
    if standing.is_none() && ending.outcome != Outcome::Done && ending.statements.len() > 1 {
        let _ = writeln!(page, "  Statements: {}.", crate::run::in_words(&ending.statements));
    }
    page.extend(standing.map(|standing| super::standing::standing(standing, style)));
    if let Some(seconds) = seconds
        && ending.outcome == Outcome::Done
    {
        let parts = [
            ("drains", seconds.drain),
            ("DDL", seconds.ddl),
            ("TOI", seconds.toi),
            ("catching up", seconds.catch_up),
            ("settling", seconds.settle),
            ("comparing rows", seconds.verify_rows),
            ("paused", seconds.paused),
        ];
        let parts: Vec<String> =
            parts.iter().filter(|(_, time)| *time >= 0.01).map(|(name, time)| format!("{name} {time:.2} s")).collect();
        let parts = if parts.is_empty() { String::new() } else { format!(": {}", parts.join(", ")) };
        let _ = writeln!(page, "  {:.2} s in all{parts}", seconds.total);
        let _ = writeln!(page, "  {}", crate::report::one_line(&comparison_summary(rows)));
    }
    if ending.outcome == Outcome::Resumable && ending.error.is_some() && !ending.keeps_copy {
        let _ = writeln!(page, "  If the statement is wrong, correct the file and run the same `schema apply` again.");
    }
    if let Some((command, does)) = next_step(ending.outcome, ending.way_on) {
        let _ = writeln!(page, "  The next command {does}.\n  Next: {command}");
    }
    page
}

/// How far the backfill or the proof of a shadow table is.
pub(crate) fn rows_so_far(rows: u64, done: &str, pace: &CopyPace) -> String {
    let (rows, all, rate) = (thousands(rows), thousands(pace.rows_expected), thousands(pace.rows_per_second));
    format!(
        "{rows} of about {all} rows {done}, {rate} a second, about {} left",
        crate::text::seconds(pace.seconds_left.max(1) as f64)
    )
}
