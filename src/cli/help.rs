//! What `--help` says at its end, on every command alike: how it may end.

use clap::{Command, CommandFactory};

use super::Cli;
use crate::failure::ExitCode;

/// The command line as it is parsed, and as the documentation is held against.
pub(super) fn command() -> Command {
    let root = Cli::command();
    let names: Vec<String> = root.get_subcommands().map(|command| command.get_name().to_owned()).collect();
    names.iter().fold(root, |root, name| {
        root.mut_subcommand(name, |command| with_codes(command, name, codes(name)))
            .after_help("`schema COMMAND --help` has examples and exit codes. `schema init` is the place to begin.")
    })
}

/// How a command may end, by its first word.
fn codes(name: &str) -> &'static [ExitCode] {
    use ExitCode::{Done, No, Refused, Resumable, Undone, Unknown, Unobservable, Usage};
    match name {
        "lint" => &[Done, No, Usage],
        "plan" | "verify" => &[Done, No, Usage, Refused, Unobservable],
        "status" | "history" | "init" | "answer" | "pause" | "throttle" => &[Done, Usage, Refused, Unobservable],
        "apply" | "revert" | "restore" | "purge" | "resume" | "abort" | "upgrade" | "balancer" => {
            &[Done, No, Usage, Refused, Unobservable, Undone, Resumable, Unknown]
        }
        _ => &[],
    }
}

fn with_codes(command: Command, name: &str, codes: &[ExitCode]) -> Command {
    if codes.is_empty() {
        return command;
    }
    let own = command.get_after_help().map(|text| format!("{text}\n\n")).unwrap_or_default();
    // Only the plan of an upgrade answers with no.
    let lines = codes.iter().filter(|code| {
        **code != ExitCode::No || !matches!(name, "apply" | "revert" | "restore" | "purge" | "resume" | "abort")
    });
    let lines: Vec<String> = lines.map(|code| format!("  {}  {}", code.number(), code.meaning())).collect();
    let inner: Vec<String> = command.get_subcommands().map(|inner| inner.get_name().to_owned()).collect();
    let command = command.after_help(format!("{own}Exit codes:\n{}", lines.join("\n")));
    inner.iter().fold(command, |command, inner| command.mut_subcommand(inner, |one| with_codes(one, name, codes)))
}
