//! Reboots a node's host, once: the journal gets the id of the boot that is to end, and the command runs in no other.

use std::time::{Duration, Instant};

use serde_json::json;
use tokio::time::timeout;

use super::runner::{REBOOT_NOTE_KEY, Reboot, Runner};
use super::steps::StepNote;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::{Event, UpgradeEvent};
use crate::host::Outcome;
use crate::upgrade::may_reboot;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A reboot can end its own command with any status. It has failed only if the old boot still answers after this time.
const HOST_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

impl Runner<'_> {
    pub(super) async fn reboot(&mut self, name: &str) -> StepNote {
        let begun = Instant::now();
        let Reboot { from, is_ordered } = match self.read_note(name, REBOOT_NOTE_KEY) {
            Some(reboot) => reboot,
            None => Reboot { from: self.hosts.read_boot(name).await?.id, is_ordered: false },
        };
        let note = |is_ordered| json!(Reboot { from: from.clone(), is_ordered });
        if !is_ordered
            && let Ok(boot) = self.hosts.read_boot(name).await
            && boot.id == from
        {
            boot.refuse_own_host(name)?;
            // The server may start with its host.
            self.require_galera(name).await?;
            self.require_no_loss_by_sst(name).await?;
            self.hold_drain(name, false).await?;
            self.shorten_timers().await?;
            if let Err(why) = self.wait_until_spared(name, may_reboot).await {
                self.hint(name, "It returns without its reboot.");
                self.reboot_withheld = Some(format!(
                    "The host of {name} was not rebooted, because the cluster could not spare it. {why} A resume repeats its turn."
                ));
                return Ok(String::new());
            }
            self.write_note(name, REBOOT_NOTE_KEY, note(false)).await?;
            self.order_reboot(name, &from).await?;
            self.write_note(name, REBOOT_NOTE_KEY, note(true)).await?;
        }
        self.run.reporter.report(Event::Waiting { text: format!("The host of {name} reboots.") });
        let limit = self.settings.upgrade.command_timeout;
        if !self.has_new_boot_within(name, &from, limit).await {
            self.write_note(name, REBOOT_NOTE_KEY, note(false)).await?;
            return Err(format!(
                "The host of {name} shows no new boot after {} s (`command_timeout`). Look at its console, then resume.",
                limit.as_secs()
            ));
        }
        let seconds = begun.elapsed().as_secs_f64();
        self.report(UpgradeEvent::Rebooted { seconds }, name, format!("Its host has rebooted after {seconds:.1} s."));
        Ok(String::new())
    }

    async fn order_reboot(&self, name: &str, from: &str) -> Result<(), String> {
        // The command's connection may never learn that its host is gone.
        let finished = tokio::select! {
            finished = self.hosts.reboot(name, from) => finished,
            true = self.has_new_boot_within(name, from, self.settings.upgrade.command_timeout) => return Ok(()),
        };
        if finished.outcome == Outcome::Succeeded || self.has_new_boot_within(name, from, HOST_SHUTDOWN_TIMEOUT).await {
            return Ok(());
        }
        match self.hosts.read_boot(name).await {
            Ok(boot) if boot.id == from => Err(format!(
                "The reboot command failed on {name}: {}. Fix it, or reboot the host yourself. Then resume.",
                finished.why()
            )),
            _ => Ok(()),
        }
    }

    async fn has_new_boot_within(&self, name: &str, from: &str, limit: Duration) -> bool {
        let mut wait = Wait::new(format!("the host of {name} to reboot"), limit, Stop::BY_DROP).announced();
        while wait.pause(POLL_INTERVAL).await.is_ok() {
            // A host that is going down may never answer.
            let boot = timeout(limit.saturating_sub(wait.elapsed()), self.hosts.read_boot(name)).await;
            if matches!(boot, Ok(Ok(boot)) if boot.id != from) {
                return true;
            }
        }
        false
    }
}
