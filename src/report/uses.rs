//! `schema uses` for people and for programs.

use std::fmt::Write as _;

use serde_json::{Value, json};

use super::Style;
use crate::usage::{Usage, Use};

/// The most queries that are shown to people.
const MAX_SHOWN_QUERIES: usize = 20;

/// `2026-12-17T22:00:05Z`
fn time(seconds: Option<i64>) -> Option<String> {
    Some(jiff::Timestamp::from_second(seconds?).ok()?.to_string())
}

fn use_label(how: Use) -> &'static str {
    match how {
        Use::Names => "uses it",
        Use::All => "reads every column",
        Use::May => "may use it",
    }
}

pub fn human(answer: &Usage, style: Style) -> String {
    let mut out = String::new();
    let Usage { name, kind, objects, queries, counters, places, blind } = answer;
    let _ = writeln!(out, "{}", style.bold(&format!("{kind} {name}")));
    if !objects.is_empty() {
        let _ = writeln!(out, "\nObjects in the server:");
    }
    for object in objects {
        let _ = writeln!(out, "  {:<19} {} {}", use_label(object.how), object.kind.replace('_', " "), object.name);
    }
    if !queries.is_empty() {
        let _ = writeln!(out, "\nQueries that were seen:");
    }
    for query in queries.iter().take(MAX_SHOWN_QUERIES) {
        let last = time(query.last).map_or_else(|| "at an unknown time".to_owned(), |last| format!("last {last}"));
        let through = query.through.as_ref().map(|view| format!(", through {view}")).unwrap_or_default();
        let _ = writeln!(
            out,
            "  {:<19} {} times, {last}, {}{through}\n    {}",
            use_label(query.how),
            query.count,
            query.source,
            query.text
        );
    }
    if queries.len() > MAX_SHOWN_QUERIES {
        let _ = writeln!(out, "  and {} more; `--format json` shows all", queries.len() - MAX_SHOWN_QUERIES);
    }
    for counter in counters {
        let changed = counter.rows_changed.map(|rows| format!(", {rows} changed")).unwrap_or_default();
        let since = time(counter.since).map(|since| format!(" since {since} at most")).unwrap_or_default();
        let _ = writeln!(out, "\nRows on {}: {} read{changed}{since}.", counter.node, counter.rows_read);
    }
    let _ = writeln!(out, "\nLooked at:");
    if places.is_empty() {
        let _ = writeln!(out, "  the objects in the server, and no queries");
    }
    for place in places {
        let since = time(place.since).map_or_else(|| "of an unknown time".to_owned(), |since| format!("since {since}"));
        let _ = writeln!(out, "  {}: {} queries, {since}", place.source, place.queries);
    }
    if !blind.is_empty() {
        let _ = writeln!(out, "\n{}", style.warn("Not looked at:"));
    }
    for blind in blind {
        let next = if blind.next.is_empty() { String::new() } else { format!(" {}", blind.next) };
        let _ = writeln!(out, "  {}: {}{next}", blind.source, blind.why);
    }
    if objects.is_empty() && queries.is_empty() {
        let _ = writeln!(out, "\nNo use was found. That is no proof: a monthly job may still use it.");
    }
    out
}

pub fn json(answer: &Usage) -> Value {
    fn json_with_time<T: serde::Serialize>(value: &T, key: &str, seconds: Option<i64>) -> Value {
        let mut value = json!(value);
        value[key] = json!(time(seconds));
        value
    }
    json!({
        "v": 1,
        "name": answer.name,
        "kind": answer.kind,
        "objects": answer.objects,
        "queries": answer.queries.iter().map(|query| json_with_time(query, "last_seen", query.last)).collect::<Vec<_>>(),
        "counters": answer.counters.iter().map(|counter| json_with_time(counter, "since", counter.since)).collect::<Vec<_>>(),
        "looked_at": answer.places.iter().map(|place| json_with_time(place, "since", place.since)).collect::<Vec<_>>(),
        "not_looked_at": answer.blind,
    })
}
