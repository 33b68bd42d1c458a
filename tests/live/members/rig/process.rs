//! The program in the background. It prints to a file, so it never waits for the test to read.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::gate::Held;
use crate::support::{PATIENCE, program};

pub struct Process {
    child: Child,
    output: PathBuf,
    /// How many bytes of the output are of no more interest.
    passed: usize,
}

impl Process {
    pub(super) fn start(config: &Path, arguments: &[&str], output: PathBuf) -> Self {
        let (mut file, heading) = (File::create(&output).unwrap(), format!("$ schema {}\n", arguments.join(" ")));
        file.write_all(heading.as_bytes()).unwrap();
        let mut command = Command::from(program());
        command.arg("--config").arg(config).args(arguments).stdout(file.try_clone().unwrap()).stderr(file);
        Self { child: command.kill_on_drop(true).spawn().unwrap(), output, passed: heading.len() }
    }

    /// Whether it has printed these words, wherever its lines break.
    pub fn has_said(&self, words: &str) -> bool {
        let output = std::fs::read(&self.output).unwrap();
        String::from_utf8_lossy(&output[self.passed..]).split_whitespace().collect::<Vec<_>>().join(" ").contains(words)
    }

    /// From now on only new output counts.
    pub fn pass_output(&mut self) {
        self.passed = std::fs::read(&self.output).unwrap().len();
    }

    /// Waits for these words, and passes them. False if it ends first.
    pub async fn says(&mut self, words: &str) -> bool {
        let started = Instant::now();
        while self.end_within(Duration::from_millis(100)).await.is_none() {
            if self.has_said(words) {
                self.pass_output();
                return true;
            }
            assert!(started.elapsed() < PATIENCE, "the program has not said `{words}`");
        }
        false
    }

    /// Waits for its next `--hold-before`. False if it ends first.
    pub async fn holds(&mut self) -> bool {
        self.says("Held before").await
    }

    /// Waits until the gate holds its step. `None` if it ends first.
    pub async fn reaches(&mut self, step: &mut oneshot::Receiver<Held>) -> Option<Held> {
        tokio::select! {
            held = step => held.ok(),
            _ = self.end() => None,
        }
    }

    pub fn signal(&self, signal: Signal) {
        if let Some(pid) = self.child.id() {
            kill(Pid::from_raw(pid.cast_signed()), signal).unwrap();
        }
    }

    pub async fn kill(mut self) {
        self.child.kill().await.unwrap();
    }

    /// The exit code, which is -1 after a signal.
    pub async fn end_within(&mut self, limit: Duration) -> Option<i32> {
        Some(timeout(limit, self.child.wait()).await.ok()?.unwrap().code().unwrap_or(-1))
    }

    pub async fn end(&mut self) -> i32 {
        self.end_within(PATIENCE).await.expect("the program does not end")
    }
}
