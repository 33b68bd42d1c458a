//! The operator's own commands around a node's turn: the backup, `before_drain` and `after_return`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::hosts::Command;
use super::runner::Runner;
use super::survey::backup_age;
use crate::consent::Risk;
use crate::upgrade::Step;

/// The key of the journal note with a node's [`Notice`].
const NOTICE_NOTE_KEY: &str = "notice";
/// The key of the journal note which says that the run has taken a backup. It belongs to no node.
const BACKUP_NOTE_KEY: &str = "backup";

/// What the site has been told about a node's turn.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Notice {
    /// `before_drain` may have run, or a part of it.
    Begun,
    Given,
    /// `after_return` has run, because the run has stopped. The turn is not over.
    Withdrawn,
}

impl Runner<'_> {
    /// Takes a backup if the last one is too old. Where nothing tells its age, it takes one for each run.
    pub(super) async fn take_backup_if_due(&mut self, name: &str) -> Result<(), String> {
        if !self.hosts.has(Command::TakeBackup) || self.plan.require(Risk::Backup, name, "").is_ok() {
            return Ok(());
        }
        let settings = self.settings;
        let is_recent = async || {
            let age = backup_age(settings).await?;
            Some(age.is_ok_and(|seconds| seconds <= settings.upgrade.backup_max_age.as_secs()))
        };
        if is_recent().await.unwrap_or_else(|| self.read_note::<bool>("", BACKUP_NOTE_KEY).is_some()) {
            return Ok(());
        }
        self.run.reporter.hint("A backup is taken first.");
        let finished = self.command(name, Command::TakeBackup).await;
        if !finished.succeeded() {
            return Err(format!("The take_backup command failed: {}.", finished.why()));
        }
        if is_recent().await == Some(false) {
            return Err(
                "The take_backup command has succeeded, but `backup` or `backup_file` shows no new backup.".to_owned()
            );
        }
        self.run.reporter.hint(format!("The backup has taken {:.1} s.", finished.took.as_secs_f64()));
        self.write_note("", BACKUP_NOTE_KEY, json!(true)).await
    }

    /// Runs `before_drain` before a node's drain, and again when a stopped run goes on with that node.
    pub(super) async fn give_notice(&mut self, name: &str, step: Step) -> Result<(), String> {
        let is_due = match self.read_note(name, NOTICE_NOTE_KEY) {
            Some(Notice::Given) => false,
            Some(Notice::Begun | Notice::Withdrawn) => (Step::Drain..=Step::CatchUp).contains(&step),
            None => step == Step::Drain,
        };
        if !is_due {
            return Ok(());
        }
        if self.hosts.has(Command::BeforeDrain) {
            self.write_note(name, NOTICE_NOTE_KEY, json!(Notice::Begun)).await?;
            let finished = self.command(name, Command::BeforeDrain).await;
            if !finished.succeeded() {
                let why = format!("The before_drain command failed for {name}: {}.", finished.why());
                // A node that is out already must get back.
                if step == Step::Drain {
                    return Err(why);
                }
                self.hint(name, why);
            }
        } else if !self.hosts.has(Command::AfterReturn) {
            return Ok(());
        }
        self.write_note(name, NOTICE_NOTE_KEY, json!(Notice::Given)).await
    }

    /// Runs `after_return` if it is due. With `is_out`, the node has not returned, and the run stops.
    pub(super) async fn withdraw_notice(&mut self, name: &str, is_out: bool) -> Result<(), String> {
        if !matches!(self.read_note(name, NOTICE_NOTE_KEY), Some(Notice::Begun | Notice::Given)) {
            return Ok(());
        }
        if self.hosts.has(Command::AfterReturn) {
            let finished = self.command(name, Command::AfterReturn).await;
            if !finished.succeeded() {
                return Err(format!("The after_return command failed for {name}: {}.", finished.why()));
            }
        }
        self.write_note(name, NOTICE_NOTE_KEY, if is_out { json!(Notice::Withdrawn) } else { Value::Null }).await
    }

    /// The same for all nodes, when the run ends. `out` is the node that stays out of service.
    pub(super) async fn withdraw_notices(&mut self, out: Option<&str>) {
        for node in self.connector.nodes() {
            if let Err(why) = self.withdraw_notice(&node.name, out == Some(&node.name)).await {
                self.hint(&node.name, why);
            }
        }
    }
}
