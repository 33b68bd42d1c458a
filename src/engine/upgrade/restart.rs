//! The steps between a server's stop and its return to the cluster.

use std::time::{Duration, Instant};

use tokio::time::timeout;

use super::hosts::Command;
use super::runner::{APART_NOTE_KEY, REBOOT_NOTE_KEY, Reboot, Runner};
use super::steps::StepNote;
use crate::cluster::facts::glance_all;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::UpgradeEvent;
use crate::host::{Finished, Output};
use crate::plan::check::{faults_of, sentences};
use crate::plan::facts::{NodeFacts, NodeState};
use crate::upgrade::{End, Join, LogReading, Severity, has_left, may_stop, read_log, was_shut_down};

/// The interval for polling a server that starts or stops.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval for reading the error log. It is longer, because each read runs a command on the host.
const LOG_EVERY: Duration = Duration::from_secs(2);
/// How long the error log of an ended server must stay unchanged before its start counts as failed.
const LOG_QUIET_BEFORE_FAILED: Duration = Duration::from_secs(4);
/// How long the other nodes may take to see that a node has left.
const LEAVE_NOTICED_TIMEOUT: Duration = Duration::from_secs(30);
/// How many of a failed command's last lines are shown.
const SHOWN_LINES: usize = 20;

impl Runner<'_> {
    /// Stops the server cleanly. The stop command runs even if it does not answer: it may be starting, or awaiting a state
    /// transfer.
    pub(super) async fn stop(&mut self, name: &str) -> StepNote {
        let node = self.look_at(name).await;
        if let Ok(facts) = &node.facts {
            let shutdown = facts.global("innodb_fast_shutdown").unwrap_or("not known");
            if !matches!(shutdown, "0" | "1") {
                return Err(format!(
                    "innodb_fast_shutdown of {name} is {shutdown}; a new server wants files that were closed with 0 or 1."
                ));
            }
            self.hold_own_state(name).await?;
        }
        let process = self.process_id(name, &node).await;
        self.shorten_timers().await?;
        if let Err(why) = self.wait_until_spared(name, may_stop).await {
            return Err(format!("{name} was not stopped, because the cluster cannot spare it. {why}"));
        }
        let limit = self.settings.upgrade.command_timeout;
        let begun = Instant::now();
        let mut wait = Wait::new(format!("the server of {name} to stop"), limit, Stop::BY_DROP).announced();
        if node.facts.is_ok() {
            self.stopped_at = Some(begun);
        }
        let finished = self.command(name, Command::Stop).await;
        if !finished.succeeded() {
            let why = format!("The stop command failed on {name}: {}.", finished.why());
            // Half-way through an installation there may be no service left to stop.
            if node.facts.is_ok() || !matches!(self.end_of(name, process).await, End::Clean | End::NeverUp) {
                return Err(why);
            }
            self.hint(name, format!("{why} Its server has already stopped."));
        }
        // The stop command may return before the server has stopped.
        let mut is_reported = false;
        while self.look_at(name).await.facts.is_ok() {
            if begun.elapsed() > finished.took + LOG_QUIET_BEFORE_FAILED && !std::mem::replace(&mut is_reported, true) {
                self.hint(
                    name,
                    "Its server still answers. Does `stop` in [upgrade] stop this one? The run waits for that.",
                );
            }
            wait.pause(POLL_INTERVAL).await.map_err(|_| format!("{name} still answers after its stop command."))?;
        }
        self.wait_ended(name, process, begun + limit).await?;
        self.wait_left(name).await?;
        let seconds = begun.elapsed().as_secs_f64();
        let text = format!("Its server has stopped after {seconds:.1} s.");
        self.report(UpgradeEvent::ServerStopped { seconds }, name, text);
        Ok(String::new())
    }

    /// Waits until the other nodes no longer count the stopped node, which must happen before it rejoins. If one of them has
    /// failed meanwhile, the turn goes on: that is the shortest way to bring this node back.
    async fn wait_left(&self, name: &str) -> Result<(), String> {
        let mut wait =
            Wait::new(format!("the other nodes to go on without {name}"), LEAVE_NOTICED_TIMEOUT, Stop::BY_DROP);
        while !has_left(&glance_all(self.connector).await, name) {
            wait.pause(POLL_INTERVAL)
                .await
                .map_err(|_| format!("The other nodes do not show that they go on without {name}."))?;
        }
        Ok(())
    }

    /// Installs the target's provider and server on the stopped node, as far as it needs them.
    pub(super) async fn install(&mut self, name: &str) -> StepNote {
        let (server, provider) = (self.plan.installs_server(name), self.plan.provider_for(name));
        if !server && provider.is_none() {
            return Ok(String::new());
        }
        // Replacing the files of a running server can crash it.
        if self.look_at(name).await.facts.is_ok() || self.end_of(name, None).await == End::Lives {
            return Err(format!("The server of {name} runs again: somebody has started it."));
        }
        let begun = Instant::now();
        let check = |finished: Finished| match finished.succeeded() {
            true => Ok(()),
            false => Err(format!("The install command failed on {name}: {}. Its server is stopped.", finished.why())),
        };
        let mut what = "Provider".to_owned();
        if server {
            check(self.command(name, Command::Install).await)?;
            what = format!("{}{}", self.plan.target.text, if provider.is_some() { " with provider" } else { "" });
        }
        if let Some(provider) = provider {
            check(self.action(name, &["provider", "install", provider]).await)?;
            what = format!("{what} {provider}");
        }
        let seconds = begun.elapsed().as_secs_f64();
        let text = format!("{what} is installed after {seconds:.1} s.");
        self.report(UpgradeEvent::Installed { seconds }, name, text);
        Ok(String::new())
    }

    /// Runs the `configure` and `check_config` commands, if there are any.
    pub(super) async fn configure(&mut self, name: &str) -> StepNote {
        for (command, what) in [(Command::Configure, "configure"), (Command::CheckConfig, "check_config")] {
            if !self.hosts.has(command) {
                continue;
            }
            let finished = self.command(name, command).await;
            if !finished.succeeded() {
                return Err(format!(
                    "The {what} command failed on {name}: {}. Its server is stopped and was not started with this \
                     configuration. Fix it, then resume.",
                    finished.why()
                ));
            }
        }
        self.report(UpgradeEvent::Configured, name, "Its configuration is ready.");
        Ok(String::new())
    }

    /// Starts the server. A service manager may return only after the node has joined, so progress is reported here too.
    pub(super) async fn start(&mut self, name: &str) -> StepNote {
        self.require_galera(name).await?;
        // Shorten the timers again, in case the run was resumed at this step.
        self.shorten_timers().await?;
        self.force_sst_if_apart(name).await?;
        self.require_no_loss_by_sst(name).await?;
        // A server that somebody had started before its reboot has taken the run past that step.
        let is_reboot_due = self.plan.target.reboot && self.reboot_withheld.is_none();
        if is_reboot_due && self.read_note::<Reboot>(name, REBOOT_NOTE_KEY).is_none() {
            self.reboot(name).await?;
        }
        let begun = Instant::now();
        self.started_at = Some(begun);
        let finished = {
            let work = self.command(name, Command::Start);
            tokio::pin!(work);
            loop {
                match timeout(LOG_EVERY, &mut work).await {
                    Ok(finished) => break finished,
                    Err(_) => {
                        self.require_live_unit(name, &["deactivating"]).await?;
                        self.report_progress(name, begun).await;
                    }
                }
            }
        };
        if !finished.succeeded() {
            let log = self.error_log_summary(name).await;
            return Err(format!("The start command failed on {name}: {}.{log}", finished.why()));
        }
        let seconds = begun.elapsed().as_secs_f64();
        let text = format!("Its server was started after {seconds:.1} s.");
        self.report(UpgradeEvent::ServerStarted { seconds }, name, text);
        Ok(String::new())
    }

    /// Waits until the node has had its state transfer and rejoined the cluster. Returns the kind of transfer.
    pub(super) async fn join(&mut self, name: &str) -> StepNote {
        let begun = Instant::now();
        let mut wait =
            Wait::new(format!("{name} to join"), self.settings.upgrade.join_timeout, Stop::BY_DROP).announced();
        let mut read_at = Instant::now();
        let mut last_log: Option<(Instant, String)> = None;
        loop {
            let node = self.look_at(name).await;
            if node.facts.as_ref().is_ok_and(has_joined) {
                break;
            }
            if wait.is_overdue() {
                let log = self.error_log_summary(name).await;
                return Err(format!("{name} did not come back in time. {}{log}", sentences(&faults_of(&node))));
            }
            if read_at.elapsed() > LOG_EVERY {
                read_at = Instant::now();
                if node.facts.is_err() {
                    self.require_live_unit(name, &["deactivating", "failed"]).await?;
                }
                if let Ok(log) = self.read_error_log(name).await {
                    let unchanged_for = match &last_log {
                        Some((since, text)) if *text == log => since.elapsed(),
                        _ => {
                            last_log = Some((Instant::now(), log.clone()));
                            Duration::ZERO
                        }
                    };
                    let reading = read_log(&log);
                    let ended = was_shut_down(&log) || fatal_log_lines(&reading).next().is_some();
                    if node.facts.is_err() && ended && unchanged_for > LOG_QUIET_BEFORE_FAILED {
                        return Err(format!("The server of {name} has ended.{}", log_summary(&reading)));
                    }
                    self.report_reading(name, &reading, begun);
                }
            }
            let _ = wait.pause(POLL_INTERVAL).await;
        }
        self.require_membership(name).await?;
        // A service manager's start lasts through the state transfer.
        let seconds = self.started_at.take().unwrap_or(begun).elapsed().as_secs_f64();
        if self.read_note::<bool>(name, APART_NOTE_KEY).is_some() {
            self.write_note(name, APART_NOTE_KEY, serde_json::Value::Null).await?;
        }
        self.adopt_timers(name).await?;
        let reading = self.read_error_log(name).await.map(|log| read_log(&log));
        let (how, write_sets) = match reading.as_ref().ok().and_then(|reading| reading.join) {
            Some(Join::NothingMissed) => ("incremental", Some(0)),
            Some(Join::Incremental { write_sets }) => ("incremental", write_sets),
            Some(Join::Full) => ("full", None),
            None => ("unknown", None),
        };
        self.away = self.stopped_at.take().map(|stopped| stopped.elapsed()).or(self.away);
        let text = match (how, write_sets) {
            ("incremental", Some(0)) => "It had missed no write sets.".to_owned(),
            ("incremental", Some(number)) => {
                format!("It came back by IST of {number} write sets in {seconds:.1} s.")
            }
            ("incremental", None) => format!("It came back by IST in {seconds:.1} s."),
            ("full", _) => format!("It came back by SST (a full transfer) in {seconds:.1} s."),
            _ => format!("It came back in {seconds:.1} s; its log does not say how."),
        };
        self.joins.insert(name.to_owned(), how.to_owned());
        self.report(UpgradeEvent::Joined { transfer: how, seconds, write_sets }, name, text);
        if how != "incremental" {
            self.note_sst(name, how == "full").await?;
        }
        Ok(how.to_owned())
    }

    /// Fails if the node's unit is in one of these states. The log of a server that systemd has given up may still say SYNCED.
    async fn require_live_unit(&self, name: &str, bad_states: &[&str]) -> Result<(), String> {
        let unit = self.hosts.unit_state(name).await;
        let Some((state, step)) = unit.filter(|(state, _)| bad_states.contains(&state.as_str())) else { return Ok(()) };
        Err(format!(
            "The unit of {name} is {state} ({step}), so its server will not join. `systemctl status mariadb` there says why; an SST \
             may have outlasted TimeoutStartSec. See that its process has ended, and resume.{}",
            self.error_log_summary(name).await
        ))
    }

    /// Upgrades the system tables to the new version. Skipped for a plain restart.
    pub(super) async fn upgrade_tables(&mut self, name: &str) -> StepNote {
        if self.plan.target.restart {
            return Ok(String::new());
        }
        if !self.hosts.has(Command::UpgradeTables) {
            self.hint(name, "There is no upgrade_tables command; the system tables stay as they are.");
            return Ok(String::new());
        }
        let finished = self.command(name, Command::UpgradeTables).await;
        if !finished.succeeded() {
            return Err(format!("The upgrade_tables command failed on {name}: {}.", finished.why()));
        }
        self.report(UpgradeEvent::TablesUpgraded, name, "Its system tables are of this version.");
        Ok(String::new())
    }

    /// Runs a host command. Its output goes to the events and to the node's log in the bundle.
    pub(super) async fn command(&self, name: &str, command: Command) -> Finished {
        let finished = self.hosts.run(name, command, |output| self.report_and_log_output(name, output)).await;
        self.show_if_failed(name, &finished);
        finished
    }

    /// Like [`Self::command`], for an action of `host.sh`.
    pub(super) async fn action(&self, name: &str, arguments: &[&str]) -> Finished {
        let finished = self.hosts.run_script_action(name, arguments).await;
        finished.output.iter().for_each(|output| self.report_and_log_output(name, output));
        self.show_if_failed(name, &finished);
        finished
    }

    fn report_and_log_output(&self, name: &str, output: &Output) {
        self.report(UpgradeEvent::Output { stderr: output.error }, name, as_on_terminal(output));
        if let Err(error) = self.bundle.log(name, as_on_terminal(output)) {
            tracing::info!("A command's output could not be logged: {error}");
        }
    }

    fn show_if_failed(&self, name: &str, finished: &Finished) {
        // The failure's message quotes the last line.
        if finished.succeeded() || finished.output.len() < 2 {
            return;
        }
        self.hint(
            name,
            format!("A command has failed. All its output is in {}.", self.bundle.commands_log(name).display()),
        );
        for output in &finished.output[finished.output.len().saturating_sub(SHOWN_LINES)..] {
            self.hint(name, as_on_terminal(output));
        }
    }

    async fn report_progress(&self, name: &str, begun: Instant) {
        if let Ok(log) = self.read_error_log(name).await {
            self.report_reading(name, &read_log(&log), begun);
        }
    }

    fn report_reading(&self, name: &str, reading: &LogReading, begun: Instant) {
        let state = reading.state.as_deref().unwrap_or("starting");
        let percent =
            reading.percent.map_or(String::new(), |percent| format!(", {percent:.0} % of the missing write sets"));
        let text = format!("{state}{percent}, {:.0} s.", begun.elapsed().as_secs_f64());
        let kind = UpgradeEvent::JoinProgress { state: state.to_owned(), percent: reading.percent };
        self.report(kind, name, text);
    }

    async fn error_log_summary(&self, name: &str) -> String {
        match self.read_error_log(name).await {
            Ok(log) => log_summary(&read_log(&log)),
            Err(_) => String::new(),
        }
    }
}

/// A progress display writes over its line, after a carriage return.
fn as_on_terminal(output: &Output) -> &str {
    output.line.rsplit('\r').next().unwrap_or_default()
}

fn has_joined(facts: &NodeFacts) -> bool {
    facts.ready && facts.cluster_status == "Primary" && matches!(facts.state, NodeState::Joined | NodeState::Synced)
}

fn fatal_log_lines(reading: &LogReading) -> impl Iterator<Item = &crate::upgrade::BadLine> {
    reading.bad.iter().filter(|bad| bad.severity == Severity::Stop)
}

/// The first bad lines, as a sentence to be appended.
fn log_summary(reading: &LogReading) -> String {
    let mut worst: Vec<&crate::upgrade::BadLine> = fatal_log_lines(reading).collect();
    if worst.is_empty() {
        worst = reading.bad.iter().collect();
    }
    let lines: Vec<String> = worst.iter().take(3).map(|bad| format!("{} ({})", bad.meaning, bad.line)).collect();
    if lines.is_empty() { String::new() } else { format!(" Its error log says: {}.", lines.join("; ")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_joined_when_it_is_ready_in_the_primary_component() {
        let healthy = || crate::plan::facts::healthy("n1").facts.unwrap();
        assert!(has_joined(&healthy()));
        assert!(!has_joined(&NodeFacts { ready: false, ..healthy() }));
        assert!(!has_joined(&NodeFacts { cluster_status: "non-Primary".into(), ..healthy() }));
        assert!(!has_joined(&NodeFacts { state: NodeState::from_number(1), ..healthy() }));
    }
}
