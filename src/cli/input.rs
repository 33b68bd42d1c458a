//! `FILE`, `FOLDER`, `-` or `-e SQL`: where the statements come from.

use std::cmp::Ordering;
use std::path::{Path, PathBuf};

use super::beside::read_migration;
use super::folder;
use crate::config::{self, read_all};
use crate::failure::Failure;
use crate::migration::{Rank, Selection, Text, in_order, journal_name, with_hexadecimal_literals};

/// Where the statements come from.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct InputArgs {
    /// Files with SQL statements; `-` reads standard input. Of one or more folders, the files that have not run in the database.
    #[arg(value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
    /// A statement, to run after the files; may be repeated.
    #[arg(short = 'e', long = "execute", value_name = "SQL", allow_hyphen_values = true)]
    pub(super) execute: Vec<String>,
}

impl InputArgs {
    /// The first folder, where one is named.
    pub(super) fn folder(&self) -> Option<&Path> {
        self.files.iter().find(|path| path.is_dir()).map(PathBuf::as_path)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty() && self.execute.is_empty()
    }

    /// The same input, with each file replaced by the one beside it that undoes it, where there is one.
    pub(super) fn with_down_files(&self) -> Self {
        let files = self.files.iter().map(|path| down_file(path).unwrap_or_else(|| path.clone()));
        Self { files: files.collect(), execute: self.execute.clone() }
    }

    /// Reads everything. Files whose names define an order are sorted in that order, as `lint` has them; a shell puts
    /// `V10__x.sql` before `V9__x.sql`.
    pub(super) fn read(&self, selection: &Selection) -> Result<Vec<Text>, Failure> {
        if self.is_empty() {
            return Err(Failure::usage(
                "Name a file with statements, `-` for standard input, or give them with -e SQL.",
            ));
        }
        if self.folder().is_some() {
            if !self.execute.is_empty() || !self.files.iter().all(|path| path.is_dir()) {
                return Err(Failure::usage("A folder is applied without other files. Nothing was changed."));
            }
            return folder::migrations(&self.files, selection);
        }
        let mut inputs = Vec::new();
        let names: Vec<String> = self.files.iter().map(|path| path.display().to_string()).collect();
        let slashed: Vec<String> = names.iter().map(|name| name.replace(std::path::MAIN_SEPARATOR, "/")).collect();
        for at in in_order(&slashed.iter().map(String::as_str).collect::<Vec<_>>()) {
            inputs.push(match names[at].as_str() {
                "-" => inline_sql_text("-", read_stdin()?),
                _ => read_migration(&self.files[at], journal_name(&from_working_folder(&self.files[at])))?,
            });
        }
        for sql in &self.execute {
            inputs.push(inline_sql_text("-e", sql.clone().into_bytes()));
        }
        Ok(inputs)
    }
}

/// A path as it is the same in each checkout. One that leads out of the working folder is absolute.
fn from_working_folder(path: &Path) -> String {
    let absolute = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let relative = std::env::current_dir().ok().and_then(|here| absolute.strip_prefix(here).ok());
    relative.unwrap_or(&absolute).to_string_lossy().into_owned()
}

/// `U4__x.sql` for `V4__x.sql`, and `x.down.sql` for `x.up.sql`.
fn down_file(up: &Path) -> Option<PathBuf> {
    let name = up.file_name()?.to_str().filter(|name| up.is_file() && !Rank::of(name).is_down)?;
    let paired = name.strip_suffix("up.sql").map(|stem| up.with_file_name(format!("{stem}down.sql")));
    paired.filter(|down| down.is_file()).or_else(|| {
        let undoes = |other: &String| {
            Rank::of(other).is_down && Rank::of(other).compare(&Rank::of(name)) == Some(Ordering::Equal)
        };
        let beside = up.with_file_name(".").read_dir().ok()?.flatten();
        let mut found = beside.filter_map(|entry| entry.file_name().into_string().ok()).filter(undoes);
        found.find(|other| other.ends_with(".sql")).map(|down| up.with_file_name(down))
    })
}

/// SQL that a person gives without a file.
fn inline_sql_text(name: &str, bytes: Vec<u8>) -> Text {
    let mut text = Text::new(name, with_hexadecimal_literals(bytes));
    text.reading.is_script = true;
    text
}

fn read_stdin() -> Result<Vec<u8>, Failure> {
    read_all(std::io::stdin())
        .map_err(|error| Failure::usage(format!("Standard input could not be read: {error}. Nothing was changed.")))
}

/// Reads one file that the command line names.
pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, Failure> {
    config::read_file(path).map_err(|error| {
        Failure::usage(format!("`{}` could not be read: {error}. Nothing was changed.", path.display()))
    })
}
