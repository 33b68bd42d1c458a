//! Makes the command of a `Next:` line one that works when it is pasted: it has the options that were typed.

use super::consent::command_with;
use crate::failure::SAME_COMMAND_PLACEHOLDER;
use crate::text::shell_word;

/// The command as it is printed after this process's command line.
pub(crate) fn ready_to_paste(command: &str) -> String {
    complete_from_typed(command, &Vec::from_iter(std::env::args().skip(1)))
}

/// The last words of a run, in which the command after `Next:`, and each that has a line of its own, is ready to paste.
pub(crate) fn with_pasteable_commands(page: &str) -> String {
    let complete = |line: &str| {
        let command = line.trim().trim_start_matches("Next: ");
        if command.starts_with("schema ") {
            line.replacen(command, &ready_to_paste(command), 1)
        } else {
            line.to_owned()
        }
    };
    page.split_inclusive('\n').map(complete).collect()
}

fn complete_from_typed(command: &str, typed: &[String]) -> String {
    if let Some(options) = command.strip_prefix(SAME_COMMAND_PLACEHOLDER) {
        return command_with(typed.iter().cloned(), options);
    }
    // Without the option, the command would go to the cluster of ./schema.toml.
    let lacks_config = command.starts_with("schema ") && !command.contains(" --config") && !command.contains(" -- ");
    match config(typed) {
        Some(file) if lacks_config && !command.ends_with("--help") => {
            format!("{command} --config {}", shell_word(file))
        }
        _ => command.to_owned(),
    }
}

fn config(typed: &[String]) -> Option<&str> {
    let mut own = typed.iter().map(String::as_str).take_while(|word| *word != "--");
    let option = own.find(|word| *word == "--config" || word.starts_with("--config="))?;
    option.strip_prefix("--config=").or_else(|| own.next())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::Failure;

    #[test]
    fn a_pasted_command_goes_to_the_same_cluster() {
        let again = Failure::refused("").again_with("--baseline 1.sql").next.unwrap();
        for (command, typed, expected) in [
            ("schema resume", "apply m.sql", "schema resume"),
            ("schema resume", "--config a.toml apply m.sql", "schema resume --config a.toml"),
            ("schema status", "apply --config=a$.toml", "schema status --config 'a$.toml'"),
            ("schema status", "migrate -- tool --config t.conf", "schema status"),
            ("mariadb-dump db", "--config a.toml plan", "mariadb-dump db"),
            (&again, "--config a.toml apply db", "schema --config a.toml apply db --baseline 1.sql"),
        ] {
            assert_eq!(complete_from_typed(command, &Vec::from_iter(typed.split(' ').map(String::from))), expected);
        }
    }
}
