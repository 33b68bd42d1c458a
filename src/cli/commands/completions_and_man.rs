//! `schema completions` and `schema man`: what a package brings beside the program, made from the program's own definition.

use std::path::PathBuf;

use crate::cli::terminal::output;
use crate::cli::{Global, help};
use crate::failure::{ExitCode, Failure};

/// Prints what a shell needs to complete this program's commands and options.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema completions bash > /etc/bash_completion.d/schema
  schema completions zsh > ~/.zfunc/_schema
  schema completions fish > ~/.config/fish/completions/schema.fish")]
pub(crate) struct Completions {
    /// The shell.
    #[arg(value_enum)]
    shell: clap_complete::Shell,
}

/// Writes the manual pages, one for each command, into a folder.
#[derive(Debug, clap::Args)]
pub(crate) struct Man {
    /// The folder, which must be there.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

pub(crate) fn completions(args: &Completions, _global: &Global) -> Result<ExitCode, Failure> {
    let mut text = Vec::new();
    clap_complete::generate(args.shell, &mut help::command(), "schema", &mut text);
    output::print_exactly(&String::from_utf8_lossy(&text))?;
    Ok(ExitCode::Done)
}

pub(crate) fn man(args: &Man, _global: &Global) -> Result<ExitCode, Failure> {
    let written = clap_mangen::generate_to(help::command().disable_help_subcommand(true), &args.folder);
    written.map_err(|error| Failure::usage(format!("{} cannot be written to: {error}.", args.folder.display())))?;
    Ok(ExitCode::Done)
}
