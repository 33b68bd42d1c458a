//! `--since`: what a pull request has done to the history itself.

use std::path::{Path, PathBuf};

use super::files::Input;
use super::git;
use crate::failure::Failure;
use crate::lint::{Change, LintedFile, Settings, changed_history};

/// The findings on the history, each in a file without text. Of `inputs`, only the changed ones are `checked`.
pub(super) fn lint_history_changes(
    rev: &str,
    inputs: &[Input],
    folders: &[PathBuf],
    base: &Path,
    settings: &Settings,
) -> Result<Vec<LintedFile>, Failure> {
    let edited = git::files_with_status('M', rev)?;
    let mut files = Vec::new();
    for input in inputs {
        let change = match input.real_path() {
            Some(_) if !input.checked => Change::None,
            Some(path) if !edited.contains(&path) => Change::Added,
            // A Liquibase changelog grows by design.
            Some(_) if !input.read()?.0.contains("liquibase formatted sql") => Change::Edited,
            _ => Change::None,
        };
        files.push((input.clone(), change));
    }
    let here = [PathBuf::from(".")];
    let folders = if folders.is_empty() { &here[..] } else { folders };
    for gone in git::files_with_status('D', rev)?.iter().filter(|it| it.extension().is_some_and(|it| it == "sql")) {
        let as_typed = |folder: &PathBuf| Some(folder.join(gone.strip_prefix(folder.canonicalize().ok()?).ok()?));
        files.extend(folders.iter().find_map(as_typed).map(|path| (Input::file(&path, base), Change::Deleted)));
    }
    files.retain(|(input, _)| settings.decides(&input.key) != Some(false));
    let by_key = Vec::from_iter(files.iter().map(|(input, change)| (input.key.as_str(), *change)));
    let found = changed_history(&by_key, settings).into_iter().map(|(at, finding)| {
        let Input { name, key, .. } = files[at].0.clone();
        LintedFile { path: name, key, text: String::new(), findings: vec![finding] }
    });
    Ok(found.collect())
}

/// Adds those findings to their files. A file that the linter has left out gets none, unless it was deleted.
pub(super) fn merge(of_history: Vec<LintedFile>, linted: &mut Vec<LintedFile>) {
    for file in of_history {
        match linted.iter_mut().find(|it| it.key == file.key) {
            Some(own) => drop(own.findings.splice(0..0, file.findings)),
            None if !Path::new(&file.path).exists() => linted.push(file),
            None => {}
        }
    }
}
