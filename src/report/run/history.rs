//! Past runs, as `history` prints them.

use std::fmt::Write;

use jiff::civil::DateTime;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::deploy::tally_in_words;
use crate::consent::WrittenAnswer;
use crate::ddl::Algorithm;
use crate::plan::{Estimate, Method};
use crate::report::Style;
use crate::report::grid::Grid;
use crate::report::page::Deployed;
use crate::report::style::count;
use crate::run::{RunKind, RunState, RunSummary, StatementState};

/// A run in `history --format json`.
#[derive(Debug, Serialize)]
pub struct PastRun {
    pub run: String,
    pub kind: RunKind,
    pub state: RunState,
    pub open: bool,
    pub partly_applied: bool,
    /// The id of the run that this one takes back.
    pub reverts: Option<String>,
    /// The id of the finished run that has taken this one back.
    pub reverted_by: Option<String>,
    /// The tenants that its reverts have left out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_reverted: Vec<String>,
    /// The id of the `migrate` command of which this run is one statement.
    pub within: Option<String>,
    pub title: String,
    pub holder: String,
    pub started: String,
    pub ended: Option<String>,
    pub statements: Vec<PastStatement>,
    pub predicted_seconds: Option<f64>,
    /// The journal's summary, whose fields depend on `kind`.
    pub outcome: Value,
}

/// A statement of the stored plan, with what has become of it.
#[derive(Debug, Serialize, Deserialize)]
pub struct PastStatement {
    pub index: usize,
    #[serde(skip_deserializing)]
    pub state: Option<StatementState>,
    pub sql: String,
    pub method: Method,
    pub algorithm: Option<Algorithm>,
    pub estimate: Estimate,
    /// The answers that stood before it in its migration.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub answers: Vec<WrittenAnswer>,
    #[serde(skip_deserializing)]
    pub measured: Vec<NodeSeconds>,
    /// The time of the whole copy that has made the change. `measured` has only that of its swap.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub copy_seconds: Option<f64>,
}

#[derive(Debug, Serialize)]
pub struct NodeSeconds {
    /// `None` for TOI.
    pub node: Option<String>,
    pub seconds: f64,
}

/// One statement of the tool, in the listing of a `migrate` command.
#[derive(Debug)]
pub(crate) struct ToolStatement {
    pub(crate) sql: String,
    pub(crate) method: Method,
    /// `None` for a statement on a new table, which needs none.
    pub(crate) run: Option<PastRun>,
}

impl ToolStatement {
    pub(crate) fn for_page(&self) -> Deployed {
        let summary = RunSummary::read(self.run.as_ref().map_or(&Value::Null, |run| &run.outcome));
        Deployed {
            sql: self.sql.clone(),
            method: self.method,
            run: self.run.as_ref().map(|run| (run.outcome_word(), run.run.clone())),
            seconds: summary.apply_seconds.unwrap_or(0.0),
            stall_seconds: summary.toi_seconds,
            fenced_seconds: summary.fenced_seconds,
        }
    }
}

/// Renders the statements of a `migrate` command, which follow its [`history`].
pub(crate) fn tool_statements(statements: &[ToolStatement]) -> String {
    let line = |(number, ToolStatement { sql, method, run }): (usize, &ToolStatement)| {
        let state =
            run.as_ref().filter(|run| run.state != RunState::Done).map(|run| format!("{}: ", run.outcome_word()));
        let took = run.as_ref().map(|run| format!(", took {}, run {}", seconds(run.took()), run.run));
        let answers = run.iter().flat_map(|run| run.statements.last()).map(PastStatement::answer_lines);
        let answers = String::from_iter(answers);
        format!(
            "  {number}. {}{sql} ({}{})\n{answers}",
            state.unwrap_or_default(),
            method.name(),
            took.unwrap_or_default()
        )
    };
    (1..).zip(statements).map(line).collect()
}

/// Renders a table of `runs`. A single run is followed by its statements.
pub fn history(runs: &[PastRun], style: Style) -> String {
    let mut overview = Grid::new(["run", "began (UTC)", "what", "outcome", "predicted", "took"]).with_prose(2);
    for run in runs {
        let kind = if run.reverts.is_some() { "revert".to_owned() } else { run.kind.to_string() };
        let tally = RunSummary::read(&run.outcome).tally;
        let size = tally.map(|tally| format!(" ({})", count(tally.statements(), "statement"))).unwrap_or_default();
        overview.add_row([
            run.run.clone(),
            run.started.chars().take(19).collect(),
            format!("{kind}: {}{size}, by {}", run.title, run.holder),
            run.outcome_word(),
            seconds(run.predicted_seconds),
            seconds(run.took()),
        ]);
    }
    let mut page = overview.render(style);
    if let [run] = runs {
        page.extend(run.reverted_by.iter().map(|other| format!("  Reverted by run {other}.\n")));
        if !run.not_reverted.is_empty() {
            let _ = writeln!(page, "  Not reverted in {}.", crate::text::first_few(&run.not_reverted));
        }
        page.extend(run.within.iter().map(|command| format!("  One statement of the command {command}.\n")));
        for statement in &run.statements {
            let _ = write!(page, "  {}\n{}", statement.line(), statement.answer_lines());
        }
        for (node, time) in run.outcome["seconds"]["ddl_by_node"].as_object().into_iter().flatten() {
            let _ = writeln!(page, "  DDL on {node}: {}", seconds(time.as_f64()));
        }
        let RunSummary { text, tally, .. } = RunSummary::read(&run.outcome);
        page.extend(tally.iter().map(|tally| format!("  {}\n", tally_in_words(tally))));
        if !text.is_empty() {
            let _ = writeln!(page, "  {text}");
        }
    }
    page
}

impl PastRun {
    fn outcome_word(&self) -> String {
        match self.reverted_by {
            Some(_) if self.not_reverted.is_empty() => "reverted".to_owned(),
            Some(_) => "partly reverted".to_owned(),
            // `rolled_back` would hide that earlier statements stay.
            None if self.partly_applied && !self.open => "partly applied".to_owned(),
            None => self.state.to_string(),
        }
    }

    /// The seconds from the run's beginning to its end. The outcome of a resumed run counts only its last part.
    fn took(&self) -> Option<f64> {
        let whole = || {
            let (started, ended): (DateTime, DateTime) =
                (self.started.parse().ok()?, self.ended.as_ref()?.parse().ok()?);
            (ended - started).total(jiff::Unit::Second).ok()
        };
        if self.kind == RunKind::Migrate {
            return whole();
        }
        let last_part = RunSummary::read(&self.outcome).apply_seconds?;
        // Some of the journal's times are whole seconds, so a small difference means nothing.
        Some(whole().filter(|whole| *whole > last_part + 2.0).unwrap_or(last_part))
    }
}

impl PastStatement {
    fn answer_lines(&self) -> String {
        String::from_iter(
            self.answers.iter().map(|answer| format!("     {}\n", crate::report::one_line(&answer.to_string()))),
        )
    }

    fn line(&self) -> String {
        let Self { index, sql, method, estimate, .. } = self;
        let state = match self.state {
            // The journal does not tell a statement that failed from one that was never sent. The error follows the list.
            Some(StatementState::NotRun) => "not applied: ".to_owned(),
            state => state.map(|state| format!("{}: ", state.words())).unwrap_or_default(),
        };
        let predicted = seconds(estimate.node_seconds.or(estimate.total_seconds));
        let each = if *method == Method::Rsu { " on a node" } else { "" };
        let on_node = |measured: &NodeSeconds| match &measured.node {
            Some(node) => format!("{:.2} s on {node}", measured.seconds),
            None => format!("{:.2} s", measured.seconds),
        };
        let took: Vec<String> = self.measured.iter().map(on_node).collect();
        let took = match self.copy_seconds {
            Some(copy) => format!(", the copy took {copy:.2} s"),
            // The copy of a resumed run was not measured as a whole.
            None if took.is_empty() || method.swaps() => String::new(),
            None => format!(", took {}", took.join(", ")),
        };
        format!("{index}. {state}{sql} ({}, predicted {predicted}{each}{took})", method.name())
    }
}

fn seconds(seconds: Option<f64>) -> String {
    seconds.map_or_else(|| "?".to_owned(), |seconds| format!("{seconds:.2} s"))
}
