//! Notifies somebody that a run begins, waits for a person, or has ended: the site's own command, with JSON on its standard
//! input. It is started and left to itself, so it can neither hold a run up nor end it, and it outlives this process.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::thread;

use serde_json::{Value, json};

use crate::cluster::lease::Holder;
use crate::report::metrics::needs_person;
use crate::report::track::RunProgress;
use crate::run::RunKind;
use crate::sql::{Values, secrets};

/// The longest notification text. The whole message must fit into the pipe's buffer.
const MAX_TEXT_LEN: usize = 4_000;

/// The kind of event that a notification reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum News {
    Started,
    /// The run waits for a person.
    Waiting,
    Finished,
}

/// The JSON that the `[notify]` command gets on its standard input.
pub(crate) fn message(news: News, progress: &RunProgress, text: &str) -> Value {
    let holder = Holder::this();
    let word = match news {
        News::Started => "started",
        News::Waiting => "waiting",
        News::Finished => "finished",
    };
    let end = progress.end.as_ref().filter(|_| news == News::Finished);
    let next = match end.map(|end| end.outcome.as_str()) {
        Some("resumable" | "stopped") => Some(
            serde_json::from_value::<RunKind>(progress.command.as_str().into()).unwrap_or_default().resume_command(),
        ),
        Some("unknown") => Some("schema verify"),
        _ => None,
    };
    let needed = news == News::Waiting
        || progress.lacks_node
        || next.is_some()
        || end.is_some_and(|end| needs_person(end.exit_code));
    json!({
        "v": 1,
        "event": word,
        "needs_person": needed,
        "run": progress.run,
        "command": progress.command,
        "title": progress.title,
        "text": text.chars().take(MAX_TEXT_LEN).collect::<String>(),
        "outcome": end.map(|end| &end.outcome),
        "exit_code": end.map(|end| end.exit_code),
        "next": next,
        "user": holder.user,
        "host": holder.host,
        "ts": jiff::Timestamp::now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
    })
}

/// Starts the `[notify]` command with this message, unless `command` is empty. Does not wait for it.
pub(crate) fn send(command: &str, message: &Value) {
    if command.is_empty() {
        return;
    }
    // Use a separate process group, so that Ctrl-C reaches only the run.
    let started = Command::new("sh")
        .args(["-c", command])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn();
    match started {
        Ok(mut child) => {
            if let Some(mut input) = child.stdin.take() {
                let mut message = message.clone();
                Values::default().mask(&mut message);
                // The command is free to ignore its input.
                let _ = input.write_all(secrets::masked(&format!("{message}\n")).as_bytes());
            }
            thread::spawn(move || match child.wait() {
                Ok(status) if !status.success() => tracing::warn!("The command of [notify] failed: {status}."),
                _ => {}
            });
        }
        Err(error) => tracing::warn!("The command of [notify] could not be started: {error}."),
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    #[test]
    fn the_command_gets_the_message_and_holds_nobody_up() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("sent");
        let mut progress = RunProgress { run: "r1".into(), command: "apply".into(), ..RunProgress::default() };
        progress.finish("resumable", 6, "n2 is gone");
        let message = message(News::Finished, &progress, "n2 is gone");
        // The command cannot end before `send` has returned.
        let wait = format!("until [ -e {0}.go ]; do sleep 0.02; done", file.display());
        send(&format!("{wait}; cat > {0}.part; mv {0}.part {0}", file.display()), &message);
        send("exec false", &message);
        send("/no/such/program", &message);
        std::fs::write(file.with_extension("go"), "").unwrap();
        let begun = Instant::now();
        while !file.exists() && begun.elapsed() < Duration::from_secs(180) {
            thread::sleep(Duration::from_millis(20));
        }
        let sent: Value = serde_json::from_str(&std::fs::read_to_string(&file).unwrap()).unwrap();
        assert_eq!((&sent["event"], &sent["needs_person"]), (&json!("finished"), &json!(true)));
        assert_eq!((&sent["next"], &sent["exit_code"]), (&json!("schema resume"), &json!(6)));
    }
}
