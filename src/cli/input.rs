//! `FILE`, `-` or `-e SQL`: where the statements come from.

use std::path::PathBuf;

use crate::config::{self, read_all};
use crate::failure::Failure;
use crate::migration::{Text, in_order};

/// Where the statements come from.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct InputArgs {
    /// Files with SQL statements; `-` reads standard input.
    #[arg(value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,
    /// A statement given on the command line; may be repeated. They come after the files.
    #[arg(short = 'e', long = "execute", value_name = "SQL", allow_hyphen_values = true)]
    pub(super) execute: Vec<String>,
}

impl InputArgs {
    /// Reads everything. Files whose names define an order are sorted in that order, as `lint` has them; a shell puts
    /// `V10__x.sql` before `V9__x.sql`.
    pub(super) fn read(&self) -> Result<Vec<Text>, Failure> {
        if self.files.is_empty() && self.execute.is_empty() {
            return Err(Failure::usage(
                "Name a file with statements, `-` for standard input, or give them with -e SQL.",
            ));
        }
        let mut inputs = Vec::new();
        let names: Vec<String> = self.files.iter().map(|path| path.display().to_string()).collect();
        let slashed: Vec<String> = names.iter().map(|name| name.replace(std::path::MAIN_SEPARATOR, "/")).collect();
        for at in in_order(&slashed.iter().map(String::as_str).collect::<Vec<_>>()) {
            let (path, name) = (&self.files[at], names[at].clone());
            let bytes = if name == "-" { read_stdin()? } else { read_file(path)? };
            inputs.push(Text::new(name, bytes));
        }
        for sql in &self.execute {
            inputs.push(Text::new("-e", sql.clone()));
        }
        Ok(inputs)
    }
}

fn read_stdin() -> Result<Vec<u8>, Failure> {
    read_all(std::io::stdin())
        .map_err(|error| Failure::usage(format!("Standard input could not be read: {error}. Nothing was changed.")))
}

/// Reads one file that the command line names.
pub(super) fn read_file(path: &std::path::Path) -> Result<Vec<u8>, Failure> {
    config::read_file(path).map_err(|error| {
        Failure::usage(format!("`{}` could not be read: {error}. Nothing was changed.", path.display()))
    })
}
