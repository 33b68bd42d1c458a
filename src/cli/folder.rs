//! Folders of migrations on the disk.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ignore::WalkBuilder;
use memchr::memmem::find;

use super::beside::read_migration;
use super::terminal::output;
use crate::config::read_file;
use crate::failure::Failure;
use crate::migration::{Folder, Selection, Text, is_sql, journal_name, unknown_flyway_setting};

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
        let files = files_in(folder)?;
        let deciding = |(name, path): (String, PathBuf)| Some((name, framework_deciding_by(&path)?));
        let mut beside = files.iter().cloned().chain(files_above(folder)).filter(|(name, _)| !selection.excludes(name));
        if let Some((name, Deciding { framework, command, by })) = beside.find_map(deciding) {
            return Err(refused(format!("`{name}` is a file of {framework}, which decides what runs{by}."))
                .hint(format!("Let {framework} run it: `schema migrate -- {command}`."))
                .hint(format!(
                    "To run all SQL files in the order of their names, add `exclude = [{name:?}]` under `[migrations]` in \
                     schema.toml."
                )));
        }
        for (name, path) in files {
            if paths.insert(name.clone(), path).is_some() && is_sql(&name) {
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
    let read = |name: &&str| {
        let mut text = read_migration(&paths[*name], journal_name(name))?;
        (text.doubt, text.reading.is_among_flyways) = (doubts.remove(*name), Folder::is_among_flyways(&files, name));
        Ok(text)
    };
    files.iter().map(read).collect()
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

/// The files above a folder that are about it: changelogs that name it, and Flyway's settings if they name it or no location at all.
fn files_above(folder: &Path) -> Vec<(String, PathBuf)> {
    /// As from `src/main/resources/db/migration` to the project.
    const MOST_LEVELS: usize = 5;
    let (folder, mut found) = (folder.canonicalize().unwrap_or_default(), Vec::new());
    let own_name = folder.file_name().unwrap_or_default().as_encoded_bytes();
    for (level, above) in folder.ancestors().enumerate().skip(1).take(MOST_LEVELS) {
        let mut names =
            ["flyway.conf", "flyway.toml", "conf/flyway.conf", "conf/flyway.toml"].map(PathBuf::from).to_vec();
        let beside = above.read_dir().into_iter().flatten().flatten().filter(|_| level <= 2);
        names.extend(beside.map(|entry| PathBuf::from(entry.file_name())));
        for (name, path) in names.iter().map(|name| (name, above.join(name))) {
            let is_about_it = |text: Vec<u8>| {
                find(&text, own_name).is_some()
                    || name.file_stem() == Some("flyway".as_ref()) && find(&text, b"locations").is_none()
            };
            if framework_deciding_by(&path).is_some() && read_file(&path).is_ok_and(is_about_it) {
                found.push((format!("{}{}", "../".repeat(level), name.display()), path));
            }
        }
    }
    found
}

/// A file of a framework by which that would run something else than we do.
struct Deciding {
    framework: &'static str,
    command: &'static str,
    /// The end of a sentence that names the setting, or nothing.
    by: String,
}

/// `Some` for a master changelog of Liquibase, and for Flyway's settings unless all are known to be harmless.
fn framework_deciding_by(path: &Path) -> Option<Deciding> {
    let text = || read_file(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
    match (path.file_stem()?.to_str()?, path.extension()?.to_str()?.to_lowercase().as_str()) {
        _ if !path.is_file() => None,
        ("flyway", ending @ ("conf" | "toml")) => {
            let by = format!(" by `{}`", unknown_flyway_setting(&text(), ending == "toml")?);
            Some(Deciding { framework: "Flyway", command: "flyway migrate", by })
        }
        (_, "xml" | "yaml" | "yml" | "json" | "groovy") if text().contains("databaseChangeLog") => {
            Some(Deciding { framework: "Liquibase", command: "liquibase update", by: String::new() })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_decides_what_runs_is_found_in_the_folder_and_above_it() {
        for (name, text, is_refused) in [
            ("master.yaml", "databaseChangeLog:\n- include: {file: changes/V1__a.sql}", true),
            ("master.yaml", "databaseChangeLog:\n- include: {file: other/V1__a.sql}", false),
            ("changes/master.groovy", "databaseChangeLog {}", true),
            ("changes/flyway.conf", "flyway.target=1", true),
            ("flyway.conf", "flyway.target=1", true),
            ("flyway.conf", "flyway.target=1\nflyway.locations=filesystem:other", false),
            (
                "flyway.conf",
                "flyway.placeholders.target=prod\nflyway.target=latest\nflyway.sqlMigrationPrefix=V",
                false,
            ),
            ("flyway.conf", "flyway.locations=filesystem:changes\n# flyway.target=1", false),
        ] {
            let root = tempfile::tempdir().unwrap();
            let folder = root.path().join("changes");
            std::fs::create_dir(&folder).unwrap();
            std::fs::write(folder.join("V1__a.sql"), "DO 1;").unwrap();
            std::fs::write(root.path().join(name), text).unwrap();
            assert_eq!(migrations(&[folder], &Selection::default()).is_err(), is_refused, "{name}: {text}");
        }
    }
}
