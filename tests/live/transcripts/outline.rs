//! A plan's JSON as a few lines for each statement. Fields are left out by name, so a new one shows by itself.

use std::collections::BTreeSet;

use serde_json::Value;

use super::masks::masked;

/// Fields of a statement that its heading shows, or that only repeat its text.
const IN_HEADING: &str = "index method execute algorithm lock decided_by file line sql written database kind object names \
                          tables operations needs rsu on_empty_copy leaves finds_tiny stall_model estimate";
/// Fields at any depth that are shown with `-v` only.
const VERBOSE: &str = "create body backfill checksums compared proof settings shape lock tag key_names condition";

#[derive(Default)]
pub struct Outliner {
    /// The reasons that the transcript has spelled out. They stand as bare codes from then on.
    explained: BTreeSet<String>,
}

impl Outliner {
    pub fn outline(&mut self, plan: &Value, verbose: bool) -> String {
        let hidden = if verbose { "" } else { VERBOSE };
        let mut text = String::new();
        for statement in list(&plan["statements"]) {
            text += &self.statement(statement, hidden);
        }
        if list(&plan["statements"]).len() > 1 && !is_empty(&plan["passes"]) {
            let passes = Vec::from_iter(list(&plan["passes"]).iter().map(|pass| pass["statements"].to_string()));
            text += &format!("passes: {}\n", passes.join(" "));
        }
        for check in list(&plan["checks"]) {
            // What the servers' plugins show of locks and disks depends on the machine.
            if check["verdict"] != "passed" && check["verdict"] != "limited" && check["check"] != "disk" {
                text += &format!("{}\n", inline(check, "brief").trim_matches(['{', '}']));
            }
        }
        text
    }

    fn statement(&mut self, statement: &Value, hidden: &str) -> String {
        let (mut marks, mut details) = (Vec::new(), String::new());
        for (key, value) in fields(statement, IN_HEADING) {
            match (key, value) {
                (_, Value::Bool(_)) => marks.push(key.to_owned()),
                ("reasons" | "conditions" | "alternatives", Value::Array(reasons)) => {
                    details += &self.reasons(key, reasons, list(&statement["decided_by"]));
                }
                ("way_back", _) if value["sql"].is_null() => details += &block(key, value, hidden, 1),
                ("way_back", _) => details += &block(key, &value["sql"], hidden, 1),
                _ => details += &block(key, value, hidden, 1),
            }
        }
        for key in ["stall", "node", "verify"] {
            match statement["estimate"][format!("{key}_seconds")].as_f64() {
                Some(seconds) if seconds >= 1.0 => marks.push(format!("{key} {seconds:.0}s")),
                _ => {}
            }
        }
        let [index, method, sql] = ["index", "method", "execute"].map(|key| inline(&statement[key], ""));
        format!("{index} {method} [{}] {sql}\n{details}", marks.join(", "))
    }

    /// The codes in one line, with `*` at those that chose the method, and then the texts that are new.
    fn reasons(&mut self, key: &str, reasons: &[Value], decisive: &[Value]) -> String {
        let (mut codes, mut texts) = (String::new(), String::new());
        // That reason rests on a measured wait, so an overloaded machine can give it.
        for reason in reasons.iter().filter(|reason| reason["code"] != "send-window") {
            let code = inline(&reason["code"], "");
            codes += &format!(" {code}{}", if decisive.contains(&reason["code"]) { "*" } else { "" });
            let line = format!("    {code}: {}\n", inline(&reason["text"], ""));
            if self.explained.insert(masked(&line)) {
                texts += &line;
            }
        }
        format!("  {key}:{codes}\n{texts}")
    }
}

/// A field in one line, or in indented ones if it is long.
fn block(key: &str, value: &Value, hidden: &str, depth: usize) -> String {
    let indent = "  ".repeat(depth);
    let line = format!("{indent}{key}: {}\n", inline(value, hidden));
    match value {
        _ if line.len() <= 200 => line,
        Value::Array(items) => items.iter().map(|item| block(key, item, hidden, depth)).collect(),
        Value::Object(_) => {
            let inner = fields(value, hidden).map(|(key, value)| block(key, value, hidden, depth + 1));
            format!("{indent}{key}:\n{}", String::from_iter(inner))
        }
        _ => line,
    }
}

/// A value without quotes, empty fields, and the fields that `hidden` names.
pub fn inline(value: &Value, hidden: &str) -> String {
    match value {
        Value::String(text) => text.replace('\n', " "),
        Value::Array(items) => Vec::from_iter(items.iter().map(|item| inline(item, hidden))).join(" | "),
        Value::Object(name) if name.keys().eq(["database", "table"]) => {
            format!("{}.{}", inline(&name["database"], ""), inline(&name["table"], ""))
        }
        Value::Object(_) => {
            let fields = fields(value, hidden).map(|(key, value)| format!("{key}: {}", inline(value, hidden)));
            format!("{{{}}}", Vec::from_iter(fields).join(", "))
        }
        other => other.to_string(),
    }
}

fn fields<'a>(object: &'a Value, hidden: &'a str) -> impl Iterator<Item = (&'a str, &'a Value)> {
    let all = object.as_object().into_iter().flatten().map(|(key, value)| (key.as_str(), value));
    all.filter(|(key, value)| !is_empty(value) && !hidden.split(' ').any(|name| name == *key))
}

fn is_empty(value: &Value) -> bool {
    value.is_null() || value == false || value == "" || value.as_array().is_some_and(Vec::is_empty)
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
