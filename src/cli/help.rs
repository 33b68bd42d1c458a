//! The shape of `--help`: the groups of commands, the short help of `apply`, and each command's exit codes.

use clap::{Arg, Command, CommandFactory};

use super::Cli;
use super::terminal::screen;
use crate::failure::ExitCode;
use crate::report::fold;

/// The commands by their use, the everyday ones first.
pub(super) const GROUPS: [(&str, &[&str]); 7] = [
    ("Change a schema", &["init", "plan", "apply", "status", "revert", "verify"]),
    ("Steer a run", &["pause", "throttle", "resume", "abort"]),
    ("Keep the schema in files", &["pull", "diff", "migrations", "lint", "rules"]),
    ("Migration frameworks", &["migrate", "answer", "lock"]),
    ("Look back, and clean up", &["history", "report", "uses", "restore", "purge"]),
    ("Servers and load balancers", &["upgrade", "balancer"]),
    ("Try it, and connect it", &["demo", "sandbox", "mcp", "completions"]),
];

/// The options that `schema apply -h` explains. It only names the others.
const EVERYDAY_OPTIONS: [&str; 9] =
    ["files", "execute", "database", "to", "method", "accept", "dry_run", "yes", "format"];

/// The width of the help, as clap chooses it for its own parts.
fn width() -> u16 {
    screen::of_stdout().width.min(100)
}

/// The command line as it is parsed, and as the documentation is held against.
pub(super) fn command() -> Command {
    let names = GROUPS.iter().flat_map(|(_, names)| *names).enumerate();
    let root = names.fold(Cli::command(), |root, (place, name)| {
        root.mut_subcommand(name, |command| {
            with_exit_codes(command.display_order(place).mut_args(in_any_case), name, exit_codes_of(name))
        })
    });
    root.mut_subcommand("apply", with_short_help)
        .after_help("`schema COMMAND --help` has examples and exit codes. `schema init` is the place to begin.")
}

/// A plan prints `TOI`, so `--method TOI` is what people type.
fn in_any_case(option: Arg) -> Arg {
    if option.get_id() == "method" { option.ignore_case(true) } else { option }
}

/// The command line with its commands under headings, which clap cannot do by itself.
pub(super) fn with_groups(root: Command) -> Command {
    let line = |name: &&str| {
        let about = root.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string);
        fold(&format!("  {name:12} {}\n", about.unwrap_or_default()), width(), 15)
    };
    let group =
        |(title, names): &(&str, &[&str])| format!("{title}:\n{}\n", names.iter().map(line).collect::<String>());
    let groups: String = GROUPS.iter().map(group).collect();
    root.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}{{after-help}}"
    ))
}

fn with_short_help(command: Command) -> Command {
    let is_rare = |option: &Arg| !EVERYDAY_OPTIONS.contains(&option.get_id().as_str());
    let width = usize::from(width());
    // Switches, options with any value, and options with listed values stand on lines of their own.
    let mut lines: [Vec<String>; 3] = Default::default();
    for option in command.get_arguments().filter(|option| is_rare(option) && !option.is_hide_set()) {
        let (name, values) = (option.get_long().unwrap_or_default(), option.get_possible_values());
        let values = Vec::from_iter(values.iter().map(|it| it.get_name())).join(", ");
        let (kind, text) = match option.get_value_names().and_then(<[_]>::first) {
            _ if !option.get_action().takes_values() => (0, format!("--{name}")),
            Some(value) if !values.is_empty() => (2, format!("--{name} <{value}>  [possible values: {values}]")),
            _ => (1, format!("--{name} <..>")),
        };
        match lines[kind].last_mut().filter(|line| kind < 2 && line.len() + text.len() + 2 < width) {
            Some(line) => line.push_str(&format!(", {text}")),
            None => lines[kind].push(format!("  {text}")),
        }
    }
    let long = command.get_after_help().cloned().unwrap_or_default();
    let short = format!("More options, which `--help` explains with examples:\n{}", lines.concat().join("\n"));
    command.after_long_help(long).after_help(short).mut_args(|option| {
        let is_hidden = is_rare(&option);
        option.hide_short_help(is_hidden)
    })
}

/// How a command may end, by its first word.
fn exit_codes_of(name: &str) -> &'static [ExitCode] {
    use ExitCode::{Done, No, Refused, Resumable, Undone, Unknown, Unobservable, Usage};
    match name {
        "lint" => &[Done, No, Usage],
        "plan" | "verify" | "diff" => &[Done, No, Usage, Refused, Unobservable],
        "pull" | "migrations" | "status" | "history" | "init" | "answer" | "pause" | "throttle" => {
            &[Done, Usage, Refused, Unobservable]
        }
        "apply" | "revert" | "restore" | "purge" | "resume" | "abort" | "upgrade" | "balancer" => {
            &[Done, No, Usage, Refused, Unobservable, Undone, Resumable, Unknown]
        }
        _ => &[],
    }
}

fn with_exit_codes(command: Command, name: &str, codes: &[ExitCode]) -> Command {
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
    inner.iter().fold(command, |command, inner| command.mut_subcommand(inner, |one| with_exit_codes(one, name, codes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_has_a_group_and_a_line() {
        let help = with_groups(command()).render_long_help().to_string();
        for inner in command().get_subcommands().filter(|inner| !inner.is_hide_set()) {
            let line = help.lines().find(|line| line.starts_with(&format!("  {} ", inner.get_name())));
            assert!(line.is_some_and(|line| line.len() <= width().into()), "{}: {line:?}", inner.get_name());
        }
    }

    #[test]
    fn the_short_help_of_apply_fits_a_screen() {
        let help = command().try_get_matches_from(["schema", "apply", "-h"]).unwrap_err().to_string();
        assert!(help.lines().count() <= 40, "{help}");
    }
}
