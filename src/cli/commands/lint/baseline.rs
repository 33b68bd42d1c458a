//! Findings that were there before: a project adopts the linter without fixing everything at once.

use std::collections::HashSet;
use std::path::Path;

use serde::Deserialize;

use crate::cli::terminal::output;
use crate::config::read_file;
use crate::failure::Failure;
use crate::lint::{LintedFile, fingerprints};
use crate::report::lint as report;

/// What is read of the output of `--format json`.
#[derive(Deserialize)]
struct Baseline {
    v: u32,
    findings: Vec<Known>,
}

#[derive(Deserialize)]
struct Known {
    fingerprint: String,
    /// The same in other files.
    #[serde(default)]
    elsewhere: Vec<Known>,
}

/// Drops the findings that the file knows. Whether there is such a file.
pub(super) fn apply(path: &Path, linted: &mut [LintedFile]) -> Result<bool, Failure> {
    let text = match read_file(path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(Failure::usage(format!("The baseline {} cannot be read: {error}.", path.display()))),
    };
    let baseline: Baseline = serde_json::from_slice(&text)
        .map_err(|error| Failure::usage(format!("{} is no output of --format json: {error}.", path.display())))?;
    if baseline.v != 1 {
        return Err(Failure::usage(format!("{} has version {}, which is not known.", path.display(), baseline.v)));
    }
    let all = baseline
        .findings
        .into_iter()
        .flat_map(|one| one.elsewhere.into_iter().chain([Known { elsewhere: Vec::new(), ..one }]));
    let known: HashSet<String> = all.map(|one| one.fingerprint).collect();
    for file in linted {
        let mut prints = fingerprints(file).into_iter();
        file.findings.retain(|_| prints.next().is_none_or(|print| !known.contains(&print)));
    }
    Ok(true)
}

/// Writes a new file. The first run still says what it found.
pub(super) fn write(path: &Path, linted: &[LintedFile]) -> Result<(), Failure> {
    std::fs::write(path, report::json(linted))
        .map_err(|error| Failure::usage(format!("The baseline {} cannot be written: {error}.", path.display())))?;
    let count: usize = linted.iter().map(|file| file.findings.len()).sum();
    output::note(&format!(
        "{} is new and holds the {count} findings of this run; the next run reports only others.",
        path.display()
    ));
    Ok(())
}
