//! The command line that was typed, as it may be printed for a second start.

use std::ffi::OsString;

use sha2::{Digest, Sha256};

use crate::endpoint::Seen;
use crate::report::printable;
use crate::sql::without_secrets;
use crate::text::shell_word;

/// Stands for a password that no variable of the environment holds. The shell stops where it is not set.
const PASSWORD_PLACEHOLDER: &str = "\"${PASSWORD:?}\"";

/// Identifies a command whatever its passwords, which could be guessed from the digest.
pub(super) fn digest(title: &str, arguments: &[OsString]) -> String {
    let words =
        std::iter::once("--".to_owned()).chain(arguments.iter().map(|word| word.to_string_lossy().into_owned()));
    let (_, tail) = command_halves(&Vec::from_iter(words), &Passwords { variables: &[], may_be: &|_| true });
    hex::encode(&Sha256::digest(format!("{title}{tail}"))[..8])
}

/// What is known of the passwords in a command line.
struct Passwords<'a> {
    /// The names and values of the environment.
    variables: &'a [(String, String)],
    /// Whether the rest of an argument that begins with `-p` may be a password. For most programs it is an option, such as `-path`.
    may_be: &'a dyn Fn(&str) -> bool,
}

/// Up to `--`, and from there on. What holds only for this start is left out.
pub(super) fn own_command_halves(seen: &Seen) -> (String, String) {
    let words: Vec<String> = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    let variables: Vec<(String, String)> = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect();
    // These clients take `-pWORD` for a password, also one that no login has used.
    let has_client = words
        .iter()
        .flat_map(|word| word.split([' ', '/']))
        .any(|it| it.starts_with("mysql") && !it.contains(':') || it.starts_with("mariadb"));
    let may_be = |word: &str| has_client || seen.may_be_password(word);
    let (head, mut tail) = command_halves(&words, &Passwords { variables: &variables, may_be: &may_be });
    // The shell has taken `< FILE` out of the arguments.
    if let Some(file) = std::fs::read_link("/proc/self/fd/0").ok().filter(|file| file.is_file() && !tail.is_empty()) {
        tail.push_str(&format!(" < {}", printable(&shell_word(&file.to_string_lossy()))));
    }
    (head, tail)
}

fn command_halves(words: &[String], passwords: &Passwords<'_>) -> (String, String) {
    let (head, tail) = words.split_at(words.iter().position(|word| word == "--").unwrap_or(words.len()));
    let is_dry_run = head.iter().any(|word| word == "--dry-run");
    let before = std::iter::once("").chain(head.iter().map(String::as_str));
    // After a real start, `--forget` would also forget what that start has completed.
    let stays = |(word, before): &(&String, &str)| {
        !(*word == "--dry-run"
            || *word == "--forget" && !is_dry_run
            || ["--databases", "--format"].iter().any(|option| word.starts_with(option) || before == option))
    };
    let head: String =
        head.iter().zip(before).filter(stays).map(|(word, _)| format!(" {}", shell_word(word))).collect();
    let before = std::iter::once("").chain(tail.iter().map(String::as_str));
    let tail: String =
        tail.iter().zip(before).map(|(word, before)| format!(" {}", mask_passwords(word, before, passwords))).collect();
    (printable(&format!("schema{head}")).into_owned(), printable(&tail).into_owned())
}

/// A word for the shell, with a variable in the place of each password.
fn mask_passwords(word: &str, before: &str, passwords: &Passwords<'_>) -> String {
    let Some((start, end)) = password_span(word, before, passwords) else { return shell_word(&without_secrets(word)) };
    let holder =
        passwords.variables.iter().find(|(name, value)| *value == word[start..end] && shell_word(name) == *name);
    let hidden = holder.map_or_else(|| PASSWORD_PLACEHOLDER.to_owned(), |(name, _)| format!("\"${name}\""));
    let head = if start == 0 { String::new() } else { shell_word(&word[..start]) };
    let tail = if end == word.len() { String::new() } else { mask_passwords(&word[end..], "", passwords) };
    format!("{head}{hidden}{tail}")
}

/// Where the first password stands in an argument: `-pX`, `--password=X`, `--password X`, `DB_PASS=X`, `//user:X@`, `user:X@tcp(`.
/// The argument may be a whole command for a shell.
fn password_span(word: &str, before: &str, passwords: &Passwords<'_>) -> Option<(usize, usize)> {
    let is_secret =
        |name: &str| ["pass", "pwd", "secret", "token"].iter().any(|part| name.to_lowercase().contains(part));
    if before.starts_with('-') && !before.contains('=') && is_secret(before) && !word.starts_with('-') {
        return Some((0, word.len()));
    }
    let in_piece = |piece: &str| -> Option<(usize, usize)> {
        let account =
            piece.rsplit_once('@').filter(|(account, host)| account.contains("://") || host.starts_with("tcp("));
        let in_url = account.and_then(|(account, _)| {
            let user = account.find("://").map_or(0, |at| at + 3);
            Some((user + account[user..].find(':')? + 1, account.len()))
        });
        let name_of = |at: usize| piece[..at].rsplit(['?', '&', ';', '=']).next().unwrap_or_default();
        let as_value = piece.match_indices('=').find(|(at, _)| is_secret(name_of(*at))).map(|(at, _)| {
            let is_in_list = name_of(at).len() < at;
            (at + 1, piece[at..].find(['&', ';']).filter(|_| is_in_list).map_or(piece.len(), |end| at + end))
        });
        in_url
            .or(as_value)
            .or(piece.strip_prefix("-p").filter(|rest| (passwords.may_be)(rest)).map(|_| (2, piece.len())))
    };
    let is_command = word.contains(' ') && !word.starts_with('-');
    let mut offset = 0;
    for piece in word.split(|char| char == ' ' && is_command) {
        // A variable that an inner shell fills in is no password.
        let found = in_piece(piece)
            .filter(|(start, end)| start < end && !piece[*start..].trim_start_matches('"').starts_with('$'));
        if let Some((start, end)) = found {
            return Some((offset + start, offset + end));
        }
        offset += piece.len() + 1;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_named_by_its_variable_or_asked_for() {
        let variables = [("DB_PASSWORD".to_owned(), "s3".to_owned())];
        for (word, before, expected) in [
            ("-ps3", "", "-p\"$DB_PASSWORD\""),
            ("--password=other", "", "--password=\"${PASSWORD:?}\""),
            ("s3", "--password", "\"$DB_PASSWORD\""),
            ("URL=mysql://u:s3@{host}/a", "", "URL=mysql://u:\"$DB_PASSWORD\"'@{host}/a'"),
            ("u:s3@tcp(h)/a", "", "u:\"$DB_PASSWORD\"'@tcp(h)/a'"),
            ("jdbc:mariadb://h/a?password=s3&x=1", "", "'jdbc:mariadb://h/a?password='\"$DB_PASSWORD\"'&x=1'"),
            ("mariadb -ps3 a", "-c", "'mariadb -p'\"$DB_PASSWORD\"' a'"),
            ("mariadb -p\"$PW\" a", "-c", "'mariadb -p\"$PW\" a'"),
            ("-p", "", "-p"),
            ("-path", "", "-path"),
        ] {
            assert_eq!(
                mask_passwords(word, before, &Passwords { variables: &variables, may_be: &|word| word == "s3" }),
                expected
            );
        }
    }

    #[test]
    fn an_answer_goes_before_the_command_and_the_dry_run_goes() {
        let words = ["migrate", "--dry-run", "--format", "json", "--", "tool", "--dry-run"].map(String::from);
        assert_eq!(
            command_halves(&words, &Passwords { variables: &[], may_be: &|_| true }),
            ("schema migrate".to_owned(), " -- tool --dry-run".to_owned())
        );
    }
}
