//! Findings to bytes: one file per format.
//!
//! Every format is a function from the findings of a run to a text, so that a golden file can hold it.

mod code_host;
mod human;
mod json;
mod junit;
mod markdown;
mod sarif;

use std::collections::BTreeMap;

use super::style::count;
use crate::lint::{Finding, LintedFile, Severity, fingerprints};
use crate::sql::{LineIndex, Position};

pub(crate) use code_host::{escape_cell, fenced, github_summary};
pub use code_host::{github, gitlab};
pub(crate) use human::brief;
pub use human::human;
pub use json::json;
pub use junit::junit;
pub(crate) use markdown::{Links, markdown};
pub use sarif::sarif;

/// `2 errors, 1 warning in 3 files`.
fn tally(files: &[LintedFile]) -> String {
    let mut counts = BTreeMap::new();
    for finding in files.iter().flat_map(|file| &file.findings) {
        *counts.entry(finding.severity).or_insert(0) += 1;
    }
    let word = |severity: Severity| if severity == Severity::Info { "note" } else { severity.word() };
    let parts: Vec<String> = counts.into_iter().rev().map(|(severity, number)| count(number, word(severity))).collect();
    let files = count(files.len(), "file");
    if parts.is_empty() { format!("No findings in {files}.") } else { format!("{} in {files}.", parts.join(", ")) }
}

/// A finding with its place counted out.
struct Placed<'a> {
    file: &'a LintedFile,
    finding: &'a Finding,
    start: Position,
    /// The first place after the finding.
    end: Position,
    /// The lines of other places of which the same is said.
    also: Vec<usize>,
    /// Distinguishes this finding from every other one of the run, and stays the same when lines above it come and go.
    fingerprint: String,
}

/// All findings in the order of the files.
fn placed_findings(files: &[LintedFile]) -> Vec<Placed<'_>> {
    let mut all = Vec::new();
    for file in files.iter().filter(|file| !file.findings.is_empty()) {
        let lines = LineIndex::new(&file.text);
        let prints = fingerprints(file);
        // Counted on from finding to finding, so that a long line is not counted again for each.
        let mut known = (0, lines.position(&file.text, 0));
        for (finding, fingerprint) in file.findings.iter().zip(prints) {
            let start = lines.position_after(&file.text, known, finding.span.start);
            known = (finding.span.start, start);
            let end = lines.position_after(&file.text, known, finding.span.end);
            let also = finding.also.iter().map(|place| lines.line(place.span.start)).collect();
            all.push(Placed { file, finding, start, end, also, fingerprint });
        }
    }
    all
}

/// As [`placed_findings`], worst first: code hosts show only a limited number of findings.
fn findings_worst_first(files: &[LintedFile]) -> Vec<Placed<'_>> {
    let mut all = placed_findings(files);
    all.sort_by_key(|placed| std::cmp::Reverse(placed.finding.severity));
    all
}

/// Where a rule's page stands in the project.
fn rule_docs_path(rule: &str) -> String {
    format!("docs/rules/{rule}.md")
}

/// The message of a finding, and below it the advice, where there is one.
fn with_advice(finding: &Finding) -> String {
    match finding.advice() {
        Some(help) => format!("{}\n{help}", finding.message),
        None => finding.message.clone(),
    }
}
