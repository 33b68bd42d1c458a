//! What git says changed.

use std::collections::HashSet;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::failure::Failure;

/// Files, as absolute paths, that were added or changed between `rev` and the working tree, and those
/// that git does not know yet but does not ignore either. `rev...HEAD`, as code hosts write it, counts from where the
/// branch began.
pub(super) fn changed_since(rev: &str) -> Result<HashSet<PathBuf>, Failure> {
    // A revision that begins with a dash would be an option.
    if rev.starts_with('-') || rev.is_empty() {
        return Err(Failure::usage(format!("`{rev}` is no git revision.")));
    }
    let mut files = files_listed_by(&["diff", "--name-only", "-z", "--diff-filter=d", rev, "--"])?;
    files.extend(files_listed_by(&["ls-files", "-z", "--others", "--exclude-standard"])?);
    Ok(files)
}

/// The files of `rev` that were edited (`M`) or deleted (`D`) since. [`changed_since`] must have taken `rev`.
pub(super) fn files_with_status(status: char, rev: &str) -> Result<HashSet<PathBuf>, Failure> {
    files_listed_by(&["diff", "--name-only", "-z", "--no-renames", &format!("--diff-filter={status}"), rev, "--"])
}

/// Files, as absolute paths, that stand in the working tree as they were committed. Empty where there is no repository.
pub(super) fn unmodified_files() -> HashSet<PathBuf> {
    let known = files_listed_by(&["ls-files", "-z"]).and_then(|known| Ok((known, changed_since("HEAD")?)));
    known.map_or_else(|_| HashSet::new(), |(known, changed)| known.difference(&changed).cloned().collect())
}

/// The files that git names, of the whole repository.
fn files_listed_by(arguments: &[&str]) -> Result<HashSet<PathBuf>, Failure> {
    let top = git(Path::new("."), &["rev-parse", "--show-toplevel"])?;
    let top = path(top.strip_suffix(b"\n").unwrap_or(&top));
    // There, so that names count from there.
    let output = git(&top, arguments)?;
    let names = output.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    Ok(names.map(|name| top.join(path(name))).collect())
}

fn git(folder: &Path, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
    let output = Command::new("git")
        .current_dir(folder)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| Failure::usage(format!("--since needs git, which did not start: {error}.")))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let said = said.lines().next().unwrap_or("it gave no reason").trim_end_matches('.');
    Err(Failure::usage(format!("git does not say what changed: {said}."))
        .hint("In a shallow clone the revision may be missing; fetch it first."))
}

fn path(name: &[u8]) -> PathBuf {
    Path::new(std::ffi::OsStr::from_bytes(name)).to_owned()
}
