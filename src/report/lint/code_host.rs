//! What GitHub and GitLab read.

use std::fmt::Write;

use serde_json::json;

use super::{findings_worst_first, tally, with_advice};
use crate::lint::{LintedFile, Severity};
use crate::report::printable;

/// Workflow commands for GitHub Actions, worst first because GitHub shows ten of each kind for a step.
pub fn github(files: &[LintedFile]) -> String {
    let mut out = String::new();
    for at in findings_worst_first(files) {
        let finding = at.finding;
        let command = match finding.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
            Severity::Info => "notice",
        };
        let (start, end) = (at.start, at.end);
        let mut place = format!("file={},line={},endLine={}", escape_property(&at.file.path), start.line, end.line);
        // GitHub refuses columns when an annotation spans lines; its end column is the last one inside.
        if start.line == end.line {
            let last = end.column.saturating_sub(1).max(start.column);
            let _ = write!(place, ",col={},endColumn={last}", start.column);
        }
        let text = with_advice(finding);
        let _ = writeln!(out, "::{command} {place},title={}::{}", escape_property(finding.rule), escape_message(&text));
    }
    out
}

/// The Markdown for a job's summary page.
pub(crate) fn github_summary(files: &[LintedFile]) -> String {
    let mut out = format!("### schema lint\n\n{}\n", tally(files));
    let all = findings_worst_first(files);
    if all.is_empty() {
        return out;
    }
    out.push_str("\n| | rule | where | what happens |\n|---|---|---|---|\n");
    // A summary may hold a megabyte; the worst come first.
    for at in all.iter().take(500) {
        let finding = at.finding;
        let place = format!("{}:{}", at.file.path, at.start.line);
        let _ = writeln!(
            out,
            "| {} | {} | {} | {} |",
            finding.severity,
            finding.rule,
            escape_cell(&place),
            escape_cell(&finding.message)
        );
    }
    if all.len() > 500 {
        let _ = writeln!(out, "\n{} more are not shown.", all.len() - 500);
    }
    out
}

/// GitLab's code quality report.
pub fn gitlab(files: &[LintedFile]) -> String {
    let issues: Vec<_> = findings_worst_first(files)
        .into_iter()
        .map(|at| {
            let severity = match at.finding.severity {
                Severity::Error => "critical",
                Severity::Warning => "major",
                Severity::Info => "info",
            };
            json!({
                "type": "issue",
                "check_name": at.finding.rule,
                "description": at.finding.message,
                "content": { "body": at.finding.advice().unwrap_or_default() },
                "categories": ["Bug Risk"],
                "severity": severity,
                "fingerprint": at.fingerprint,
                "location": {
                    "path": at.file.path,
                    "lines": { "begin": at.start.line, "end": at.end.line },
                },
            })
        })
        .collect();
    serde_json::to_string_pretty(&issues).unwrap_or_default() + "\n"
}

/// Escapes the text after the second `::` of a workflow command.
fn escape_message(text: &str) -> String {
    // A carriage return has an escape of its own here.
    let text = text.split('\r').map(printable).collect::<Vec<_>>().join("\r");
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes a value between the first and the second `::`.
fn escape_property(text: &str) -> String {
    escape_message(text).replace(':', "%3A").replace(',', "%2C")
}

/// Escapes the text of a Markdown table's cell.
pub(crate) fn escape_cell(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in printable(text).chars() {
        match character {
            '|' | '\\' | '`' | '*' | '_' | '<' | '&' | '~' | '[' | ']' | '@' | '#' => {
                escaped.push('\\');
                escaped.push(character);
            }
            '\n' => escaped.push(' '),
            other => escaped.push(other),
        }
    }
    escaped
}

/// A block of code in Markdown. Its fence is longer than any in the text.
pub(crate) fn fenced(language: &str, text: &str) -> String {
    let ticks = text.split(|char| char != '`').map(str::len).max().unwrap_or_default();
    let fence = "`".repeat(ticks.max(2) + 1);
    format!("{fence}{language}\n{text}\n{fence}\n")
}
