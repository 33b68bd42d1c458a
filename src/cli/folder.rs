//! Folders of migrations on the disk.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ignore::WalkBuilder;

use super::beside::read_migration;
use super::terminal::output;
use crate::config::read_file;
use crate::failure::Failure;
use crate::migration::{Folder, Selection, Text, journal_name, program};

/// How many of the files that are left out for one reason are named.
const MOST_NAMED: usize = 8;

/// The migrations of folders that are one history, in order. Each is known by its path within its folder.
pub(super) fn migrations(folders: &[PathBuf], selection: &Selection) -> Result<Vec<Text>, Failure> {
    let refused = |why: String| {
        let named = Vec::from_iter(folders.iter().map(|folder| folder.display().to_string())).join("` with `");
        Failure::refused(format!("The folder `{named}` cannot be applied. {why} Nothing was changed."))
    };
    let mut paths = BTreeMap::<String, PathBuf>::new();
    for folder in folders {
        for (name, path) in files_in(folder)? {
            if !selection.excludes(&name) && is_master_changelog(&path) {
                return Err(refused(format!("`{name}` is a changelog of Liquibase, which decides what runs."))
                    .hint("Let Liquibase run it: `schema migrate -- liquibase update`.")
                    .hint(format!(
                        "To run all SQL files in the order of their names, add `exclude = [{name:?}]` under `[migrations]` in \
                         schema.toml."
                    )));
            }
            if paths.insert(name.clone(), path).is_some() && journal_name(&name).to_lowercase().ends_with(".sql") {
                return Err(refused(format!("Two of them have a file `{name}`.")));
            }
        }
    }
    let Folder { files, mut doubts, left_out } =
        Folder::of(&Vec::from_iter(paths.keys().map(String::as_str)), selection).map_err(refused)?;
    for (why, names) in left_out.iter().filter(|(_, names)| !names.is_empty()) {
        let (more, last) = names.split_at(names.len().saturating_sub(MOST_NAMED));
        let more = if more.is_empty() { String::new() } else { format!(", and {} before these", more.len()) };
        output::note(&format!("Left out {why}: {}{more}.", last.join(", ")));
    }
    let read = |name| Ok(Text { doubt: doubts.remove(name), ..read_migration(&paths[name], journal_name(name))? });
    files.into_iter().map(read).collect()
}

/// Each file, with its path within the folder.
fn files_in(folder: &Path) -> Result<Vec<(String, PathBuf)>, Failure> {
    let mut files = Vec::new();
    // A mounted ConfigMap is links into a hidden folder. What git ignores may still be a migration.
    for entry in WalkBuilder::new(folder).standard_filters(false).hidden(true).follow_links(true).build() {
        let entry = entry.map_err(|error| {
            Failure::usage(format!("`{}` could not be read: {error}. Nothing was changed.", folder.display()))
        })?;
        if entry.file_type().is_some_and(|kind| kind.is_file()) {
            let name = entry.path().strip_prefix(folder).unwrap_or(entry.path()).to_string_lossy().into_owned();
            files.push((name, entry.into_path()));
        }
    }
    Ok(files)
}

fn is_master_changelog(path: &Path) -> bool {
    program(&path.to_string_lossy()).is_some_and(|it| matches!(it.language, "XML" | "YAML" | "JSON"))
        && read_file(path).is_ok_and(|bytes| memchr::memmem::find(&bytes, b"databaseChangeLog").is_some())
}
