//! The confirmation that a command asks for before it changes something, and the terminal on which it asks.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};

use super::{live_view, output, screen};
use crate::failure::Failure;
use crate::report::{Style, one_line, page, printable};
use crate::sql::{is_secret_variable_name, without_secrets};
use crate::text::shell_word;

/// `--yes`.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub(crate) struct Yes {
    /// Confirm the command, also where it destroys data. It answers no other question.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

/// What a person has to agree to.
pub(crate) struct Confirmation<'a> {
    /// What will be done, for a terminal of that look.
    pub(crate) page: &'a dyn Fn(Style) -> String,
    /// The cluster, in words.
    pub(crate) cluster: &'a str,
    /// The data that will be lost, a sentence each.
    pub(crate) destroys: Vec<String>,

    /// The question without its end: "Run this".
    pub(crate) words: &'a str,
    /// How to accept the loss where there is no terminal. `None` if it is accepted already.
    pub(crate) refusal: Option<&'a dyn Fn(Failure) -> Failure>,
}

impl Yes {
    /// Asks whether to do something that destroys no data. `words` is the question without its end.
    pub(crate) fn ask_non_destructive(self, page: &str, cluster: &str, words: &str) -> Result<(), Failure> {
        let page = &|_| page.to_owned();
        self.get(&Confirmation { page, cluster, destroys: Vec::new(), words, refusal: None })
    }

    /// Asks on the terminal, also where standard input is a pipe. Without a terminal the command goes on, unless it would
    /// destroy data.
    ///
    /// # Errors
    /// When the answer is no, or when data would be lost and no prompt is possible (exit 3).
    pub(crate) fn get(self, question: &Confirmation<'_>) -> Result<(), Failure> {
        if self.yes {
            return Ok(());
        }
        match Terminal::open() {
            Some(mut terminal) => {
                if terminal.confirms(question) {
                    Ok(())
                } else {
                    Err(Failure::refused("You did not say yes. Nothing was changed."))
                }
            }
            None => {
                let Some(with_advice) = question.refusal.filter(|_| !question.destroys.is_empty()) else {
                    return Ok(());
                };
                let text = "This destroys data, and there is no terminal to ask on. Nothing was changed.";
                let losses = question.destroys.iter().map(|loss| printable(loss).into_owned());
                Err(with_advice(losses.fold(Failure::refused(text), Failure::hint)))
            }
        }
    }
}

/// The command line that was typed, with one more option.
pub(crate) fn this_command_with(option: &str) -> String {
    command_with(std::env::args().skip(1), option)
}

/// A command line with these arguments, and one more option.
pub(crate) fn command_with(arguments: impl Iterator<Item = String>, option: &str) -> String {
    let mut typed = vec!["schema".to_owned()];
    for word in arguments {
        let placeholder = word.strip_prefix("--placeholder=");
        let placeholder = placeholder.or(typed.last().filter(|last| *last == "--placeholder").map(|_| word.as_str()));
        typed.push(match placeholder.and_then(|pair| pair.split_once('=')) {
            Some((name, value)) if is_secret_variable_name(name) => {
                format!("{}{}", shell_word(&word[..word.len() - value.len()]), shell_variable(name))
            }
            _ => shell_word(&without_secrets(&word)),
        });
    }
    printable(&format!("{} {option}", typed.join(" "))).into_owned()
}

/// Stands for a secret value. The shell refuses it until it is set, whereas pasted stars would become the password.
fn shell_variable(name: &str) -> String {
    let name = name.to_ascii_uppercase().replace(|char: char| !char.is_ascii_alphanumeric(), "_");
    format!("\"${{SECRET_{name}:?}}\"")
}

/// The terminal that the process was started from, wherever its standard streams lead.
pub(crate) struct Terminal(File);

impl Terminal {
    /// `None` when there is none, or when somebody else is using it: a process in the background would be stopped.
    pub(crate) fn open() -> Option<Self> {
        let terminal = File::options().read(true).write(true).open("/dev/tty").ok()?;
        let in_background = nix::unistd::tcgetpgrp(&terminal).is_ok_and(|group| group != nix::unistd::getpgrp());
        (!in_background).then_some(Self(terminal))
    }

    fn confirms(&mut self, question: &Confirmation<'_>) -> bool {
        let style = screen::of_terminal(&self.0);
        let (shown, cluster) = ((question.page)(style), one_line(question.cluster));
        if question.destroys.is_empty() {
            return self.ask_yes_no(&format!("{shown}\n{} on {cluster}?", question.words));
        }
        let losses = question.destroys.iter().map(|loss| format!("  {}\n", style.bad(&one_line(loss))));
        let head = style.bad(&format!("This destroys data on {cluster}:"));
        self.ask_yes_no(&format!("{shown}\n{head}\n{}{} now?", losses.collect::<String>(), question.words))
    }

    /// Puts a question that is answered with a line.
    pub(crate) fn ask_line(&mut self, question: &str) -> String {
        // The live view would draw over the question.
        let _paused = live_view::pause();
        let (question, mut answer) = (output::for_terminal(&self.0, question, 4), String::new());
        let put = write!(self.0, "{question}").and_then(|()| self.0.flush());
        // What cannot be read is an empty answer, for which there is a default.
        let _ = put.and_then(|()| BufReader::new(&self.0).read_line(&mut answer));
        answer.trim().to_owned()
    }

    /// Puts a question that is answered with yes or no. Anything but yes is a no.
    pub(crate) fn ask_yes_no(&mut self, question: &str) -> bool {
        let answer = self.ask_line(&format!("{} [y/N] ", page(question)));
        matches!(answer.to_lowercase().as_str(), "y" | "yes")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_placeholder_is_not_repeated() {
        let typed = "apply --placeholder db.password=Tulip --placeholder=token=Tulip=1 --placeholder site=shop";
        let next = command_with(typed.split(' ').map(String::from), "--yes");
        assert!(!next.contains("Tulip") && next.contains("site=shop"), "{next}");
        assert!(next.contains(r#""${SECRET_DB_PASSWORD:?}" "#) && next.contains("SECRET_TOKEN"), "{next}");
    }
}
