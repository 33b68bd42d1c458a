//! The figures under the picture, and what they say. Pure functions.

use std::time::Duration;

use crate::groups::grouped;
use crate::plan::Method;
use crate::report::{Grid, Style};
use crate::sandbox::workload::Figures;
use crate::text::thousands;

/// How a line's work was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum How {
    /// There was none.
    Idle,
    /// `schema apply` chose it.
    Applied(Method),
    /// A bare statement.
    Plain,
}

impl How {
    fn word(self) -> &'static str {
        match self {
            Self::Idle => "-",
            Self::Applied(Method::Refuse) => "refused",
            Self::Applied(method) => method.name(),
            Self::Plain => "plain TOI",
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct SummaryRow {
    pub(super) what: String,
    pub(super) how: How,
    pub(super) why: String,
    pub(super) wall: Duration,
    pub(super) figures: Figures,
    /// What was going on in the longest gap.
    pub(super) during: String,
}

/// What the demo came to.
#[derive(Clone, Debug)]
pub(super) struct Summary {
    /// No schema change.
    pub(super) idle: SummaryRow,
    /// The statements of the file, as they were applied.
    pub(super) applied: Vec<SummaryRow>,
    /// The rebuild once more, the plain way.
    pub(super) plain: SummaryRow,
    /// Acknowledged writes of the clients' ledger, all of them looked for on every node.
    pub(super) acknowledged: usize,
    /// Rows that some node lacks or has too much of.
    pub(super) lost: usize,
    /// The application's invariants that do not hold on some node.
    pub(super) broken: Vec<String>,
    /// What is not as it should be at the end; empty when everything is.
    pub(super) left: Vec<String>,
}

/// How much longer the longest gap may be during a roll than when nothing runs.
const MAX_GAP_RATIO: f64 = 3.0;

/// How long writes may wait for any other method: the default of `max_stall`.
const MAX_GAP: Duration = Duration::from_secs(1);

/// The table and the sentences below it.
pub(super) fn print(summary: &Summary, style: Style) -> String {
    let mut page =
        Grid::new(["statement", "method", "wall time", "longest write gap", "p99 write", "retried", "failed"])
            .with_prose(0);
    let idle = summary.idle.figures.longest_write_gap;
    for line in std::iter::once(&summary.idle).chain(&summary.applied).chain([&summary.plain]) {
        let gap = line.figures.longest_write_gap;
        page.add_row([
            format!("{}: {}", line.what, line.why),
            line.how.word().into(),
            format!("{:.1} s", line.wall.as_secs_f64()),
            milliseconds(gap),
            if line.figures.writes == 0 { "-".into() } else { milliseconds(line.figures.p99) },
            thousands(line.figures.retried),
            format!("{} of {}", line.figures.failures(), thousands(line.figures.statements)),
        ]);
    }
    let mut text = page.render(style) + "\n";
    for line in std::iter::once(&summary.idle).chain(&summary.applied).chain([&summary.plain]) {
        for (error, count) in &line.figures.failed {
            text += &format!("  {}: {count} x {error}\n", line.what);
        }
    }

    let rolls = || summary.applied.iter().filter(|line| line.how == How::Applied(Method::Rsu));
    let failures: usize = rolls().map(|line| line.figures.failures()).sum();
    let statements: usize = rolls().map(|line| line.figures.statements).sum();
    let all: usize = summary.applied.iter().map(|line| line.figures.failures()).sum();
    let worst = rolls().max_by_key(|line| line.figures.longest_write_gap);
    let mut add = |good: bool, sentence: String| {
        let mark = if good { style.good("ok") } else { style.bad("!!") };
        text += &format!("{mark}  {sentence}\n");
    };
    if let Some(SummaryRow { figures, during, .. }) = worst {
        let times = figures.longest_write_gap.as_secs_f64() / idle.as_secs_f64().max(1e-6);
        add(
            failures == 0,
            format!("{failures} of the clients' {} statements failed during the rolls.", thousands(statements)),
        );
        add(
            times <= MAX_GAP_RATIO,
            format!(
                "During the rolls the longest time without a write of any client was {}, while {during}: {times:.1} times \
                 that of the idle cluster (at most {MAX_GAP_RATIO}). In plain TOI it was {}.",
                milliseconds(figures.longest_write_gap),
                milliseconds(summary.plain.figures.longest_write_gap)
            ),
        );
    } else {
        add(true, "The table is so small that no change needed a roll. More `--rows` show one.".into());
    }
    let others = summary.applied.iter().filter(|line| line.how != How::Applied(Method::Rsu));
    for (method, lines) in grouped(others.map(|line| (line.how.word(), line))) {
        let gap = lines.iter().map(|line| line.figures.longest_write_gap).max().unwrap_or_default();
        let (gap_text, most) = (milliseconds(gap), milliseconds(MAX_GAP));
        add(
            gap <= MAX_GAP,
            format!("During {method} the longest time without a write was {gap_text} (at most {most})."),
        );
    }
    if all > failures {
        add(false, format!("{} of the clients' statements failed during changes that did not roll.", all - failures));
    }
    add(true, "Clients retry after error 1213, which comes from each other's writes and from DDL in TOI.".into());
    add(
        summary.lost == 0,
        format!(
            "{} acknowledged transactions were checked on every node; {} are missing or duplicated.",
            thousands(summary.acknowledged),
            summary.lost
        ),
    );
    if summary.broken.is_empty() {
        add(true, "Orders, items, payments and shipments add up on every node.".into());
    }
    if summary.left.is_empty() {
        add(true, "All nodes are Synced, in rotation and not desynced, and hold the same schema.".into());
    }
    for wrong in summary.broken.iter().chain(&summary.left) {
        add(false, wrong.clone());
    }
    text
}

fn milliseconds(time: Duration) -> String {
    let milliseconds = time.as_secs_f64() * 1e3;
    if milliseconds < 100.0 {
        format!("{milliseconds:.1} ms")
    } else {
        format!("{} ms", thousands(milliseconds as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_for_people() {
        assert_eq!(milliseconds(Duration::from_micros(10_640)), "10.6 ms");
        assert_eq!(milliseconds(Duration::from_millis(12_550)), "12,550 ms");
    }

    fn line(what: &str, gap: u64, failures: usize) -> SummaryRow {
        let mut figures = Figures {
            statements: 1_000,
            longest_write_gap: Duration::from_millis(gap),
            p99: Duration::from_millis(5),
            ..Figures::default()
        };
        if failures > 0 {
            figures.failed.insert("connection lost".into(), failures);
        }
        let (how, why) = (How::Applied(Method::Rsu), "rebuild".into());
        SummaryRow { what: what.into(), how, why, wall: Duration::from_secs(10), figures, during: String::new() }
    }

    #[test]
    fn says_what_was_missed() {
        let mut summary = Summary {
            idle: line("nothing", 10, 0),
            applied: vec![line("ALTER TABLE orders FORCE", 30, 0)],
            plain: line("the same in TOI", 5_000, 0),
            acknowledged: 4_000,
            lost: 0,
            broken: Vec::new(),
            left: Vec::new(),
        };
        let good = print(&summary, Style::plain(100));
        assert!(!good.contains("!!"), "{good}");
        summary.applied = vec![line("ALTER TABLE orders FORCE", 31, 2)];
        summary.lost = 1;
        summary.broken.push("On n2 an invariant is off by 1.".into());
        summary.left.push("n1 is desynced.".into());
        let bad = print(&summary, Style::plain(100));
        assert_eq!(bad.matches("!!").count(), 5, "{bad}");
        assert!(bad.contains("2 x connection lost"), "{bad}");
        summary.applied = vec![SummaryRow { how: How::Applied(Method::ShadowTable), ..line("a copy", 49_000, 0) }];
        let stalled = print(&summary, Style::plain(100));
        assert!(
            stalled.contains("!!  During SHADOW-TABLE the longest time without a write was 49,000 ms"),
            "{stalled}"
        );
    }

    #[test]
    fn a_demo_without_a_roll_at_80_columns() {
        let copy = ["ALTER TABLE orders MODIFY customer BIGINT UNSIGNED NOT NULL"; 4].join("; ");
        let summary = Summary {
            idle: SummaryRow { how: How::Idle, ..line("Idle cluster", 10, 0) },
            applied: vec![SummaryRow { how: How::Applied(Method::ShadowTable), ..line(&copy, 492, 0) }],
            plain: SummaryRow { how: How::Plain, ..line("ALTER TABLE orders FORCE", 3_076, 0) },
            acknowledged: 4_000,
            lost: 0,
            broken: Vec::new(),
            left: Vec::new(),
        };
        let page = crate::report::fold(&print(&summary, Style::plain(80)), 80, 4);
        assert!(page.lines().all(|line| line.chars().count() <= 80), "{page}");
        insta::assert_snapshot!(page);
    }
}
