//! Percona Toolkit's pt-online-schema-change as a child process: no shell, no password in its arguments, and only
//! this process to keep it alive.
//!
//! The tool reads its option file from standard input: an unlinked file that is emptied once its sessions are open. If this
//! process dies, the tool exits on its closed pipe.

use std::collections::VecDeque;
use std::io::Write;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid};
use secrecy::{ExposeSecret, SecretString};
use tokio::process::{Child, Command};
use tokio::sync::mpsc;

use crate::failure::sentence;
use crate::host::each_line;
use crate::plan::facts::{Seen, Unseen};
use crate::plan::{COPY_TOOL, Values};

/// How long the tool may take to say its version. Perl reads 13,000 lines first.
const VERSION_WITHIN: Duration = Duration::from_secs(20);
/// How many of the tool's last output lines are kept for the error message.
const KEPT: usize = 6;

/// The Perl plugin that makes pt-osc copy the planned columns, and stop between chunks so that the run can pause it.
const PLUGIN: &str = include_str!("columns.pm");

/// The version of the tool on this machine, or why there is none.
pub(crate) async fn tool_version() -> Seen<String> {
    let unseen = |why: String| Unseen { why, grant: None };
    let output = Command::new(COPY_TOOL).arg("--version").stdin(Stdio::null()).kill_on_drop(true).output();
    let output = match tokio::time::timeout(VERSION_WITHIN, output).await {
        Ok(Ok(output)) => output,
        Ok(Err(error)) if error.kind() == std::io::ErrorKind::NotFound => {
            return Err(unseen("it is not in PATH".to_owned()));
        }
        Ok(Err(error)) => return Err(unseen(error.to_string())),
        Err(_) => return Err(unseen(format!("it did not say its version within {} s", VERSION_WITHIN.as_secs()))),
    };
    let said = String::from_utf8_lossy(&output.stdout);
    match said.split_whitespace().last() {
        Some(version) if output.status.success() => Ok(version.to_owned()),
        _ => Err(unseen(format!("asked for its version it ended with {}", output.status))),
    }
}

/// A parsed line of pt-osc's output.
pub(crate) enum Output {
    /// The progress of the copy, in percent.
    Copied(f64),
    /// The tool pauses. The text stays the same as long as the reason does.
    Pauses(String),
    /// The tool has created its triggers, and copies nothing until [`Tool::go_on`] is called with this process id.
    BeforeRows(i32),
    /// The tool waits between two chunks until [`Tool::go_on`] is called with this process id.
    Checkpoint(i32),
    Line(String),
}

/// A running pt-osc process. It is killed when this is dropped. If this process dies, it exits at its next output line (one a
/// second), because the pipe is closed.
pub(crate) struct Tool {
    child: Child,
    lines: mpsc::Receiver<String>,
    login: std::fs::File,
    /// The file of the plugin, until the tool has read it.
    plugin: Option<tempfile::NamedTempFile>,
    last: VecDeque<String>,
}

impl Tool {
    /// Starts pt-osc. `login` is the text of an option file. It goes through standard input, to keep the password private.
    pub(crate) fn start(
        arguments: &[String],
        dsn: &str,
        login: &SecretString,
        values: Values<'_>,
    ) -> std::io::Result<Self> {
        let mut plugin = tempfile::Builder::new().suffix(".pm").tempfile()?;
        plugin.write_all(PLUGIN.as_bytes())?;
        let list = |places: Vec<usize>| places.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        let mut file = tempfile::tempfile()?;
        file.write_all(login.expose_secret().as_bytes())?;
        let mut child = Command::new(COPY_TOOL)
            .args(arguments)
            .arg("--plugin")
            .arg(plugin.path())
            .env("SCHEMA_COPIED_COLUMNS", list(values.copied_positions()))
            .env("SCHEMA_STAMPED_KEY", list(values.key_and_on_update_positions()))
            .arg(format!("F=/dev/stdin,{dsn}"))
            // With PTDEBUG the tool prints passwords, and MYSQL_PWD is one.
            .env_remove("PTDEBUG")
            .env_remove("MYSQL_PWD")
            .stdin(Stdio::from(file.try_clone()?))
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // Use a separate process group, so that Ctrl-C reaches only this process.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let (sender, lines) = mpsc::channel(64);
        if let Some(stdout) = child.stdout.take() {
            tokio::spawn(each_line(stdout, sender.clone(), |line| line));
        }
        if let Some(stderr) = child.stderr.take() {
            tokio::spawn(each_line(stderr, sender, |line| line));
        }
        Ok(Self { child, lines, login: file, plugin: Some(plugin), last: VecDeque::new() })
    }

    /// Erases the tool's credentials. It can then not reconnect, so it exits once somebody kills its sessions.
    pub(crate) fn forget_login(&self) -> std::io::Result<()> {
        self.login.set_len(0)
    }

    /// Signals pt-osc to continue after a checkpoint. A wrapper script may have started it, so `process` need not be our child.
    pub(crate) fn go_on(&self, process: i32) {
        let (process, group) = (Pid::from_raw(process), self.child.id().map(|id| Pid::from_raw(id.cast_signed())));
        if group.is_some() && getpgid(Some(process)).ok() == group {
            let _ = kill(process, Signal::SIGUSR1);
        }
    }

    /// The tool's next output line, parsed; `None` at the end of its output.
    pub(crate) async fn next(&mut self) -> Option<Output> {
        let line = self.lines.recv().await?;
        tracing::debug!("{COPY_TOOL}: {line}");
        self.plugin.take_if(|_| line.starts_with("Created plugin"));
        let said = parse_output_line(&line);
        if let Output::Line(line) = &said
            && is_unusual(line)
        {
            if self.last.len() == KEPT {
                self.last.pop_front();
            }
            self.last.push_back(line.clone());
        }
        Some(said)
    }

    /// Waits for the tool to exit. The error holds its last output lines.
    pub(crate) async fn end(mut self) -> Result<(), String> {
        let how = match self.child.wait().await {
            Ok(status) if status.success() => return Ok(()),
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        let last: Vec<&str> = self.last.iter().map(String::as_str).collect();
        Err(format!("{COPY_TOOL} ended with {how}. It said last: {}", last.join(" ")))
    }
}

fn parse_output_line(line: &str) -> Output {
    let stands = |place: &str| line.strip_prefix(place).and_then(|id| id.parse().ok()).filter(|id| *id > 0);
    if let Some(process) = stands("Before the first row: ") {
        return Output::BeforeRows(process);
    }
    if let Some(process) = stands("At a checkpoint: ") {
        return Output::Checkpoint(process);
    }
    // Copying `app`.`t`:  60% 00:07 remain
    let percent = line
        .strip_prefix("Copying ")
        .and_then(|rest| rest.rsplit_once("% "))
        .filter(|(_, rest)| rest.ends_with("remain"))
        .and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok());
    match percent {
        Some(percent) => Output::Copied(percent),
        // Pausing because Threads_running=27.
        None => match line.strip_prefix("Pausing because ") {
            Some(why) => {
                let why = why.split_once('=').map_or(why.to_owned(), |(what, _)| format!("{what} is too high"));
                Output::Pauses(sentence(format!("The copy pauses because {why}")))
            }
            None => Output::Line(line.to_owned()),
        },
    }
}

/// Whether an output line may explain a failure, as opposed to the tool's routine messages.
fn is_unusual(line: &str) -> bool {
    const ROUTINE_LINE_PREFIXES: &[&str] =
        &["Not dropping", "DROP ", "Operation, tries", "  ", "No slaves", "Not checking"];
    !line.trim().is_empty() && !ROUTINE_LINE_PREFIXES.iter().any(|usual| line.starts_with(usual))
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[tokio::test]
    async fn only_a_process_of_the_tool_is_told_to_go_on() {
        let sleeper = || Command::new("sleep").arg("60").process_group(0).kill_on_drop(true).spawn().unwrap();
        let (child, mut stranger) = (sleeper(), sleeper());
        let ids = [&stranger, &child].map(|process| process.id().unwrap().cast_signed());
        let (lines, login) = (mpsc::channel(1).1, tempfile::tempfile().unwrap());
        let mut tool = Tool { child, lines, login, plugin: None, last: VecDeque::new() };
        for id in ids {
            tool.go_on(id);
        }
        assert_eq!(tool.child.wait().await.unwrap().signal(), Some(Signal::SIGUSR1 as i32));
        stranger.start_kill().unwrap();
        assert_eq!(stranger.wait().await.unwrap().signal(), Some(Signal::SIGKILL as i32));
    }

    #[test]
    fn progress_is_read_whatever_the_table_is_called() {
        for (line, expected) in [
            ("Copying `app`.`t`:   4% 00:23 remain", Some(4.0)),
            ("Copying `app`.`50% off`:  96% 00:00 remain", Some(96.0)),
            ("2026-11-21T06:11:05 Copying approximately 1045953 rows...", None),
            ("Copied rows OK.", None),
        ] {
            let percent = match parse_output_line(line) {
                Output::Copied(percent) => Some(percent),
                _ => None,
            };
            assert_eq!(percent, expected, "{line}");
        }
        for (line, why) in [
            ("Pausing because Threads_running=27.", "The copy pauses because Threads_running is too high."),
            ("Pausing because PXC Flow Control is active", "The copy pauses because PXC Flow Control is active."),
        ] {
            assert!(matches!(parse_output_line(line), Output::Pauses(text) if text == why), "{line}");
        }
    }
}
