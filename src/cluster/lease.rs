//! The right to change the cluster: one row in the cluster itself, taken by a replicated transaction.
//!
//! Two rivals on two nodes both update the row; certification lets one commit and answers the other with error 1213.
//! Each taking raises the `token`, and every write of a holder names its token, so that a holder that was frozen and
//! wakes up again writes nothing. Whether a holder lives is seen by its `beat`, which only ever has to *move* while
//! somebody watches: no two clocks are compared.

use std::hash::{BuildHasher, Hasher, RandomState};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{ClusterError, Rows};
use crate::run::Fenced;
use crate::run::pacing::{Requests, Wait};

/// How often a holder moves its beat.
pub(crate) const BEAT: Duration = Duration::from_secs(2);
/// A holder whose beat has not moved for this long, by the watch of whoever looks, is dead.
pub(crate) const DEAD_AFTER: Duration = Duration::from_secs(10);

/// The process that holds the lease.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The user of the operating system.
    pub user: String,
    pub host: String,
    pub pid: u32,
    /// The boot and the process name space in which the number means something, and when the process started.
    pub place: String,
    /// Random for each acquisition, so that no other, even by the same process, is mistaken for this one.
    #[serde(default)]
    pub taking: String,
}

impl Holder {
    /// This process, for one acquisition of the lease.
    pub fn this() -> Self {
        let pid = std::process::id();
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned();
        let user = nix::unistd::User::from_uid(nix::unistd::getuid())
            .ok()
            .flatten()
            .map_or_else(|| "?".to_owned(), |user| user.name);
        // The hasher's keys come from the system's source of randomness, and differ from one to the next.
        let taking = format!("{:016x}", RandomState::new().build_hasher().finish());
        Self { user, host, pid, place: process_identity(pid).unwrap_or_default(), taking }
    }

    /// Whether the process has certainly ended: it belongs to this boot and this name space, and is gone.
    pub(crate) fn is_gone(&self) -> bool {
        let Some(here) = boot_and_pid_namespace() else { return false };
        let Some(started) = self.place.strip_prefix(&here).and_then(|rest| rest.strip_prefix(' ')) else {
            return false;
        };
        process_start_ticks(self.pid).is_none_or(|now| now != started)
    }
}

impl std::fmt::Display for Holder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}@{} (process {})", self.user, self.host, self.pid)
    }
}

fn process_identity(pid: u32) -> Option<String> {
    Some(format!("{} {}", boot_and_pid_namespace()?, process_start_ticks(pid)?))
}

fn boot_and_pid_namespace() -> Option<String> {
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let space = std::fs::read_link("/proc/self/ns/pid").ok()?;
    Some(format!("{} {}", boot.trim(), space.display()))
}

/// When a process started, in ticks since the boot; `None` when there is no such process or it is a zombie.
fn process_start_ticks(pid: u32) -> Option<String> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The command's name stands in parentheses and may hold anything.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?;
    if state == "Z" {
        return None;
    }
    fields.nth(18).map(str::to_owned)
}

/// The lease as it stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseRow {
    /// Raised by every acquisition of the lease.
    pub token: u64,
    /// The heartbeat counter, which the holder raises.
    pub beat: u64,
    /// The run that holds the lease; `None` when it is free.
    pub run: Option<String>,
    /// The process that holds the lease.
    pub holder: Option<Holder>,
    /// What is asked of the holder.
    pub requests: Requests,
    /// Why the holder waits, if it does.
    pub waits: Option<Wait>,
    /// The holder's fences that reject writes.
    pub fences: Vec<Fenced>,
}

/// What the column `holder` has beside the [`Holder`]. It goes when the lease changes hands, so no request outlives its process.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Beside {
    requests: Requests,
    waits: Option<Wait>,
    fences: Vec<Fenced>,
}

impl LeaseRow {
    /// The query that reads the lease row.
    pub(super) fn query(database: &str) -> String {
        format!("SELECT token, beat, run, holder FROM {database}.lease WHERE name = 'cluster'")
    }

    /// Reads the answer.
    ///
    /// # Errors
    /// When the row is not there, or has another shape.
    pub(super) fn of(rows: &Rows, database: &str) -> Result<Self, ClusterError> {
        let Some(row) = rows.first() else {
            return Err(ClusterError::Unsupported(format!(
                "The table {database}.lease has lost its row; `schema lock -- true` brings it back."
            )));
        };
        let holder: Option<String> = row.get("holder")?;
        let beside = holder.as_deref().and_then(|text| serde_json::from_str(text).ok());
        let Beside { requests, waits, fences } = beside.unwrap_or_default();
        Ok(Self {
            fences,
            requests,
            waits,
            token: row.get("token")?,
            beat: row.get("beat")?,
            run: row.get("run")?,
            holder: holder.and_then(|text| serde_json::from_str(&text).ok()),
        })
    }

    /// Whether the process is known to be gone without waiting for its beat.
    pub(crate) fn is_gone(&self) -> bool {
        self.holder.as_ref().is_some_and(Holder::is_gone)
    }

    /// Whether nobody holds the lease, or its holder is known to be gone.
    pub(crate) fn is_free(&self) -> bool {
        self.run.is_none() || self.is_gone()
    }

    /// Whether the holder waits at a checkpoint. It takes the lease back after another run.
    pub(crate) fn can_be_overtaken(&self) -> bool {
        self.waits.as_ref().is_some_and(|wait| wait.reason != Wait::FOR_NODE) && !self.is_gone()
    }

    /// Describes the holder.
    pub fn who(&self) -> String {
        self.holder.as_ref().map_or_else(|| "an unknown process".to_owned(), ToString::to_string)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_taking_has_a_holder_of_its_own() {
        let (one, two) = (Holder::this(), Holder::this());
        assert_ne!(one, two);
        let text = serde_json::to_string(&one).unwrap();
        assert_eq!(serde_json::from_str::<Holder>(&text).unwrap(), one);
        // As an older version of this program wrote it.
        let old = r#"{"user": "u", "host": "h", "pid": 1, "place": "p"}"#;
        assert_eq!(serde_json::from_str::<Holder>(old).unwrap().taking, "");
    }

    #[test]
    fn a_live_process_is_not_gone_and_a_dead_one_is() {
        let this = Holder::this();
        assert!(!this.is_gone());
        assert!(!Holder { host: "elsewhere".into(), place: "another boot 17".into(), ..this.clone() }.is_gone());
        let mut child = std::process::Command::new("true").spawn().unwrap();
        let dead = Holder {
            pid: child.id(),
            place: process_identity(child.id()).unwrap_or_else(|| this.place.clone()),
            ..this
        };
        child.wait().unwrap();
        assert!(dead.is_gone());
    }
}
