//! What earlier releases have journalled of `schema migrate`, in today's format. `engine/migrate/record.rs` has its types.

use std::collections::BTreeSet;

use serde_json::{Value, json};

/// A run of `migrate`, as the journal has it.
pub(crate) struct Attempt<'a> {
    /// The name of the tool's program.
    pub(crate) title: &'a str,
    pub(crate) header: &'a Value,
    pub(crate) summary: &'a Value,
}

/// The headers of these attempts, which come newest first. `None` for an attempt that has left nothing to go on with.
/// `own` is the title and the digest of the present command line.
///
/// Formats 2 and 3 have no digest, and know a command by its title. So such an attempt gets the digest of the later one of that
/// title that has finished its work, or else that of the present command.
pub(crate) fn headers(attempts: &[Attempt<'_>], own: (&str, &str)) -> Vec<Option<Value>> {
    let mut headers: Vec<Option<Value>> = Vec::new();
    for attempt in attempts {
        if attempt.header["command"].is_string() {
            headers.push(Some(attempt.header.clone()));
            continue;
        }
        let successes = || {
            let later = attempts.iter().zip(&headers).rev();
            later.filter(|(it, _)| it.title == attempt.title && it.summary["exit_code"] == 0)
        };
        let has_finished_it = |later: &Attempt<'_>| {
            let later = summary(later.summary);
            let mut progressed = later["progressed"].as_array().into_iter().flatten();
            progressed.any(|name| attempt.summary["databases"].as_array().is_none_or(|all| all.contains(name)))
        };
        // A success of format 2 names no databases, and has finished the command in all.
        let is_of_format_2 = |it: &Attempt<'_>| it.summary["exit_code"] == 0 && it.summary["databases"].is_null();
        let header = match successes().find(|(later, _)| has_finished_it(later)) {
            _ if is_of_format_2(attempt) || successes().any(|(later, _)| is_of_format_2(later)) => None,
            Some((_, header)) => header.clone(),
            None => Some(json!({ "command": if attempt.title == own.0 { own.1 } else { attempt.title } })),
        };
        headers.push(header);
    }
    headers
}

/// The summary of an attempt. Where it does not say in which databases the tool has progressed, it has in all that it changed.
pub(crate) fn summary(stored: &Value) -> Value {
    let mut summary = stored.clone();
    if summary.is_object() && summary["progressed"].is_null() {
        summary["progressed"] = json!(stored["databases"].as_array().cloned().unwrap_or_default());
    }
    summary
}

/// An entry of an attempt whose schema changes had these default databases.
pub(crate) fn entry(mut entry: Value, databases: &BTreeSet<&str>) -> Value {
    let Some(fields) = entry.as_object_mut() else { return entry };
    // Up to format 9, an entry without writes has null for them.
    fields.retain(|_, value| !value.is_null());
    // Only format 2 has `owed`. Each of its entries means that the tool has written something, anywhere.
    if fields.remove("owed").is_some() {
        fields.insert("writes".into(), databases.iter().map(|name| json!({ "database": name })).collect());
    }
    // Format 2 has found the changes of earlier attempts undone, and has skipped none.
    if fields.remove("anew") == Some(json!(true)) {
        fields.insert("cleaned".into(), json!(databases));
    }
    entry
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The commands of runs with these titles, headers and summaries, for a present command of the program `tool`.
    fn commands(runs: &[(&str, &Value, &Value)]) -> Value {
        let attempts = Vec::from_iter(runs.iter().map(|&(title, header, summary)| Attempt { title, header, summary }));
        headers(&attempts, ("tool", "own")).into_iter().map(|it| it.unwrap_or_default()["command"].clone()).collect()
    }

    #[test]
    fn an_attempt_without_a_digest_belongs_to_a_command_of_its_title() {
        let (none, later) = (&json!({}), &json!({ "command": "later" }));
        let ended = |code: i32, database: &str| json!({ "exit_code": code, "databases": [database] });
        let failed = ("tool", none, &ended(1, "a"));
        assert_eq!(commands(&[failed, ("other", none, &Value::Null)]), json!(["own", "other"]));
        assert_eq!(commands(&[("tool", later, &ended(0, "a")), failed]), json!(["later", "later"]));
        assert_eq!(commands(&[("tool", later, &ended(0, "b")), failed]), json!(["later", "own"]));
        assert_eq!(commands(&[("tool", later, &ended(1, "a")), failed]), json!(["later", "own"]));
        assert_eq!(commands(&[failed, ("tool", none, &json!({ "exit_code": 0 })), failed]), json!(["own", null, null]));
    }

    #[test]
    fn an_entry_lists_its_writes() {
        let databases = BTreeSet::from(["a"]);
        let of_format_2 = entry(json!({ "done": 1, "owed": 0, "anew": true }), &databases);
        assert_eq!(of_format_2, json!({ "done": 1, "writes": [{ "database": "a" }], "cleaned": ["a"] }));
        assert_eq!(entry(json!({ "writes": null, "refused": true }), &databases), json!({ "refused": true }));
    }
}
