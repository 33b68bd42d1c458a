//! The JSON of the contract.

use serde::Serialize;

use super::{placed_findings, rule_docs_path};
use crate::lint::{LintedFile, Severity};

#[derive(Serialize)]
struct Report<'a> {
    v: u32,
    findings: Vec<Entry<'a>>,
    files: usize,
}

#[derive(Serialize)]
struct Entry<'a> {
    rule: &'a str,
    severity: Severity,
    file: &'a str,
    line: usize,
    column: usize,
    end_line: usize,
    end_column: usize,
    message: &'a str,
    /// The lines of other places of which the same is to be said.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    also: Vec<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    help: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    instead: Option<&'a str>,
    docs: String,
    fixable: bool,
    fingerprint: String,
    /// Other files with the same finding.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    elsewhere: Vec<Elsewhere<'a>>,
}

#[derive(Serialize)]
struct Elsewhere<'a> {
    file: &'a str,
    fingerprint: &'a str,
}

/// One object: `{"v":1,"findings":[..],"files":n}`. Lines and columns count from 1, columns in characters, and the
/// end is the first place after the finding.
pub fn json(files: &[LintedFile]) -> String {
    let findings = placed_findings(files)
        .into_iter()
        .map(|at| Entry {
            rule: at.finding.rule,
            severity: at.finding.severity,
            file: &at.file.path,
            line: at.start.line,
            column: at.start.column,
            end_line: at.end.line,
            end_column: at.end.column,
            message: &at.finding.message,
            also: at.also,
            help: at.finding.help.as_deref(),
            instead: at.finding.instead.as_deref(),
            docs: rule_docs_path(at.finding.rule),
            fixable: at.finding.fix.is_some(),
            fingerprint: at.fingerprint,
            elsewhere: at
                .finding
                .elsewhere
                .iter()
                .map(|one| Elsewhere { file: &one.path, fingerprint: &one.fingerprint })
                .collect(),
        })
        .collect();
    let report = Report { v: 1, findings, files: files.len() };
    // Only maps with keys that are no strings can fail, and there are none.
    serde_json::to_string(&report).unwrap_or_default() + "\n"
}
