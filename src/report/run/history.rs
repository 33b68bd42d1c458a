//! Past runs, as `history` prints them.

use std::fmt::Write;

use jiff::civil::DateTime;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ddl::Algorithm;
use crate::plan::{Estimate, Method};
use crate::report::Style;
use crate::report::grid::Grid;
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
    #[serde(skip_deserializing)]
    pub measured: Vec<NodeSeconds>,
}

#[derive(Debug, Serialize)]
pub struct NodeSeconds {
    /// `None` for TOI.
    pub node: Option<String>,
    pub seconds: f64,
}

/// Renders a table of `runs`. A single run is followed by its statements.
pub fn history(runs: &[PastRun], style: Style) -> String {
    let mut overview = Grid::new(["run", "began (UTC)", "what", "outcome", "predicted", "took"]).with_prose(2);
    for run in runs {
        let kind = if run.reverts.is_some() { "revert".to_owned() } else { run.kind.to_string() };
        let outcome = match run.reverted_by {
            Some(_) => "reverted".to_owned(),
            // `rolled_back` would hide that earlier statements stay.
            None if run.partly_applied && !run.open => "partly applied".to_owned(),
            None => run.state.to_string(),
        };
        overview.add_row([
            run.run.clone(),
            run.started.chars().take(19).collect(),
            format!("{kind}: {}, by {}", run.title, run.holder),
            outcome,
            seconds(run.predicted_seconds),
            seconds(run.took()),
        ]);
    }
    let mut page = overview.render(style);
    if let [run] = runs {
        page.extend(run.reverted_by.iter().map(|other| format!("  Reverted by run {other}.\n")));
        for statement in &run.statements {
            let _ = writeln!(page, "  {}", statement.line());
        }
        for (node, time) in run.outcome["seconds"]["ddl_by_node"].as_object().into_iter().flatten() {
            let _ = writeln!(page, "  DDL on {node}: {}", seconds(time.as_f64()));
        }
        let text = RunSummary::read(&run.outcome).text;
        if !text.is_empty() {
            let _ = writeln!(page, "  {text}");
        }
    }
    page
}

impl PastRun {
    /// The seconds from the run's beginning to its end. The outcome of a resumed run counts only its last part.
    fn took(&self) -> Option<f64> {
        let last_part = RunSummary::read(&self.outcome).apply_seconds?;
        let whole = || {
            let (started, ended): (DateTime, DateTime) =
                (self.started.parse().ok()?, self.ended.as_ref()?.parse().ok()?);
            (ended - started).total(jiff::Unit::Second).ok()
        };
        // Some of the journal's times are whole seconds, so a small difference means nothing.
        Some(whole().filter(|whole| *whole > last_part + 2.0).unwrap_or(last_part))
    }
}

impl PastStatement {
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
        let took = if took.is_empty() { String::new() } else { format!(", took {}", took.join(", ")) };
        format!("{index}. {state}{sql} ({}, predicted {predicted}{each}{took})", method.label())
    }
}

fn seconds(seconds: Option<f64>) -> String {
    seconds.map_or_else(|| "?".to_owned(), |seconds| format!("{seconds:.2} s"))
}
