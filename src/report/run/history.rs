//! Past runs on a page.

use std::fmt::Write;

use jiff::civil::DateTime;
use serde_json::Value;

use crate::report::Style;
use crate::report::grid::Grid;

/// Runs as `history --format json` has them, newest first.
pub fn history(runs: &[Value], style: Style) -> String {
    let mut page = String::new();
    let mut overview = Grid::new(["run", "began (UTC)", "what", "outcome", "predicted", "took"]).with_prose(2);
    for run in runs {
        overview.add_row([
            word(&run["run"]),
            word(&run["started"]).chars().take(19).collect(),
            format!(
                "{}: {}",
                if run["reverts"].is_string() { "revert".to_owned() } else { word(&run["kind"]) },
                word(&run["title"])
            ),
            outcome(run),
            seconds(&run["predicted_seconds"]),
            seconds(&took(run)),
        ]);
    }
    page.push_str(&overview.render(style));
    if let [run] = runs {
        for statement in run["statements"].as_array().into_iter().flatten() {
            let took: Vec<String> = statement["measured"].as_array().into_iter().flatten().map(on_node).collect();
            let each = if word(&statement["method"]) == "RSU" { " on a node" } else { "" };
            let took = if took.is_empty() { String::new() } else { format!(", took {}", took.join(", ")) };
            let state = statement["state"].as_str().map(|state| format!("{}: ", state.replace('_', " ")));
            let _ = writeln!(
                page,
                "  {}. {}{} ({}, predicted {}{each}{took})",
                statement["index"],
                state.unwrap_or_default(),
                word(&statement["sql"]),
                word(&statement["method"]),
                seconds(predicted(&statement["estimate"])),
            );
        }
        for (node, time) in run["outcome"]["seconds"]["ddl_by_node"].as_object().into_iter().flatten() {
            let _ = writeln!(page, "  DDL on {node}: {}", seconds(time));
        }
        let text = word(&run["outcome"]["text"]);
        if !text.is_empty() {
            let _ = writeln!(page, "  {text}");
        }
    }
    page
}

/// The run's state. `rolled_back` would hide that earlier statements stay.
fn outcome(run: &Value) -> String {
    if run["partly_applied"] == true && run["open"] != true { "partly applied".to_owned() } else { word(&run["state"]) }
}

/// From the beginning to the end: a run that was resumed has only its last part in the outcome.
fn took(run: &Value) -> Value {
    let time = |key: &str| run[key].as_str()?.parse::<DateTime>().ok();
    match (time("started"), time("ended"), run["outcome"]["seconds"]["total"].as_f64()) {
        (Some(started), Some(ended), Some(last)) => {
            let whole = (ended - started).total(jiff::Unit::Second).unwrap_or(last);
            // The journal's times are whole seconds in places.
            if whole > last + 2.0 { whole.into() } else { last.into() }
        }
        _ => run["outcome"]["seconds"]["total"].clone(),
    }
}

/// What the figures of the run are to be held against: the time of a node, where the plan knew it.
fn predicted(estimate: &Value) -> &Value {
    if estimate["node_seconds"].is_null() { &estimate["total_seconds"] } else { &estimate["node_seconds"] }
}

fn on_node(measured: &Value) -> String {
    match measured["node"].as_str() {
        Some(node) => format!("{} on {node}", seconds(&measured["seconds"])),
        None => seconds(&measured["seconds"]),
    }
}

fn word(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn seconds(value: &Value) -> String {
    value.as_f64().map_or_else(|| "?".to_owned(), |seconds| format!("{seconds:.2} s"))
}
