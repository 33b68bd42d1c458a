//! Parses the command line of somebody who is used to the mariadb client and to other migration tools.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command, Error};

/// What other tools call a command. Clap's own tips go by spelling, and offer `sandbox` for `undo`.
const SYNONYMS: [(&[&str], &[&str]); 8] = [
    (&["undo", "rollback", "down"], &["revert", "abort"]),
    (&["run", "up", "push", "deploy", "execute", "alter"], &["apply"]),
    (&["stop", "cancel", "kill"], &["abort", "pause"]),
    (&["continue", "retry"], &["resume"]),
    (&["check", "validate"], &["lint", "plan", "verify"]),
    (&["log", "list", "info"], &["history", "migrations", "status"]),
    (&["dump", "export"], &["pull"]),
    (&["clean", "cleanup"], &["purge"]),
];

/// `words` begin with the program's name.
pub(super) fn parse(mut command: Command, mut words: Vec<OsString>) -> Result<ArgMatches, Error> {
    if has_password(&words) {
        let text = "A password on the command line shows in the process list. Use `-p` alone, which asks for it, or \
                    `--password-file FILE`.";
        return Err(Error::raw(ErrorKind::ValueValidation, text));
    }
    loop {
        match command.try_get_matches_from_mut(&words) {
            Err(error) if error.kind() == ErrorKind::DisplayHelp && spell_out_host(&command, &mut words) => {}
            parsed => return parsed.map_err(|error| with_synonyms(error, &words)),
        }
    }
}

/// The switches before a short option, and what is attached to it: `y` and `db1` for the `h` of `-yhdb1`.
fn split_at_short_option(word: &str, option: char) -> Option<(&str, &str)> {
    word.strip_prefix('-')?.split_once(option).filter(|(switches, _)| switches.chars().all(|it| "yvq".contains(it)))
}

/// Clap would read `-pSecret` as `-p -S ecret`, and print parts of it.
fn has_password(words: &[OsString]) -> bool {
    // After these words comes the command line of another program.
    let mut own = words.iter().map(|word| word.to_string_lossy()).take_while(|word| word != "--" && word != "exec");
    own.any(|word| {
        word.starts_with("--password=") || split_at_short_option(&word, 'p').is_some_and(|(_, rest)| !rest.is_empty())
    })
}

/// Turns `-h` into `--host`, unless it is the last word or a command follows. Help ends with 0, and a script would go on as if
/// its migration had run: also with `-h $HOST --yes`, where the variable is empty.
fn spell_out_host(mut command: &Command, words: &mut Vec<OsString>) -> bool {
    for at in 1..words.len() {
        let word = words[at].to_string_lossy().into_owned();
        command = command.find_subcommand(&word).unwrap_or(command);
        let Some((switches, attached)) = split_at_short_option(&word, 'h') else { continue };
        let host = match attached {
            "" if words.get(at + 1).is_none_or(|next| command.find_subcommand(next).is_some()) => return false,
            "" => "--host".to_owned(),
            "elp" => return false,
            host => format!("--host={}", host.trim_start_matches('=')),
        };
        words.splice(at..=at, switches.chars().map(|it| format!("-{it}")).chain([host]).map(OsString::from));
        return true;
    }
    false
}

fn with_synonyms(mut error: Error, words: &[OsString]) -> Error {
    if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand)
        && words.get(1).is_some_and(|first| first == typed.as_str())
        && let Some((_, ours)) = SYNONYMS.iter().find(|(theirs, _)| theirs.contains(&typed.as_str()))
    {
        let ours = ours.iter().map(ToString::to_string).collect();
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(ours));
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<ArgMatches, Error> {
        parse(crate::cli::help::command(), format!("schema {line}").split(' ').map(OsString::from).collect())
    }

    #[test]
    fn the_options_of_the_client_are_taken() {
        for line in [
            "apply -h db1 -P 3307 -u ada -p -D app -y --method TOI m.sql",
            "apply m.sql -yhdb1 -P3307 -uada -Dapp",
            "status --host=db1 --port=3307 --password --ssl-ca ca.pem",
            "lock -h db1 -- mariadb -h db2 -pSecret",
        ] {
            let matches = parsed(line).unwrap();
            assert_eq!(matches.subcommand().unwrap().1.get_one::<String>("host").unwrap(), "db1", "{line}");
        }
    }

    #[test]
    fn only_a_bare_h_is_help() {
        for line in ["-h", "-h apply", "apply -h", "apply m.sql -h", "apply -h db1 -h", "upgrade -h run", "plan -help"]
        {
            assert_eq!(parsed(line).unwrap_err().kind(), ErrorKind::DisplayHelp, "{line}");
        }
        for line in ["apply -h --yes m.sql", "-h db1 apply m.sql", "lint -h db1 m.sql"] {
            assert!(parsed(line).unwrap_err().use_stderr(), "{line}");
        }
    }

    #[test]
    fn a_password_is_refused_and_not_repeated() {
        for line in ["status -pSecret", "status -vpSecret", "status --password=Secret"] {
            let text = parsed(line).unwrap_err().to_string();
            assert!(text.contains("--password-file") && !text.contains("ecret"), "{text}");
        }
    }

    #[test]
    fn the_words_of_other_tools_lead_to_ours() {
        for word in ["undo", "rollback"] {
            assert!(parsed(word).unwrap_err().to_string().contains("'revert'"));
        }
    }
}
