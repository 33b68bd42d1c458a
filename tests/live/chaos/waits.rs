//! Runs that wait while faults strike: paused, held, or outside their window.

use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::task::JoinHandle;

use super::Round;
use crate::support::{Ran, schema_with, until};

/// What becomes of a run that was paused twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    Resumed,
    Killed,
    Aborted,
}

impl Round<'_> {
    /// Whether the lease says that this process waits.
    async fn waits(&self, tool: Pid) -> bool {
        self.lease_has(tool, "waits").await
    }

    /// Whether this process holds the lease, and its row has that field.
    async fn lease_has(&self, tool: Pid, field: &str) -> bool {
        let sql = format!(
            "set statement wsrep_sync_wait = 1 for select 1 from galera_schema.lease where json_value(holder, '$.pid') = {tool} \
             and json_exists(holder, '$.{field}')"
        );
        for node in self.sandbox.nodes() {
            if let Ok(Ok(row)) = tokio::time::timeout(Duration::from_secs(5), node.value(&sql)).await {
                return row.is_some();
            }
        }
        false
    }

    async fn beside(&mut self, arguments: &'static [&'static str]) -> i32 {
        let config = self.config.to_owned();
        let code = tokio::task::spawn_blocking(move || schema_with(&config, arguments)).await.unwrap().code;
        self.tell(format!("{} beside it ended with {code}", arguments[0]));
        code
    }

    /// Lets the tool go on, if it waits.
    pub(super) async fn let_go(&mut self, tool: Pid, ended: &JoinHandle<Ran>) {
        if self.may_wait && self.waits(tool).await && !ended.is_finished() {
            self.beside(&["resume", "--yes", "--ignore-window"]).await;
        }
    }

    pub(super) async fn pause(&mut self, then: Then, tool: Pid, ended: &JoinHandle<Ran>) {
        until("the run has begun, or has ended", async || ended.is_finished() || self.lease_has(tool, "pid").await)
            .await;
        let (config, mut asked) = (self.config.to_owned(), false);
        for _ in 0..2 {
            let config = config.clone();
            let ran = tokio::task::spawn_blocking(move || schema_with(&config, &["pause"])).await.unwrap();
            asked |= ran.stdout.contains("waits");
        }
        if !asked {
            return self.tell("it ended before it was paused");
        }
        until("the run waits, or has ended", async || ended.is_finished() || self.waits(tool).await).await;
        if ended.is_finished() {
            return;
        }
        for node in self.sandbox.nodes() {
            let desync = node.value("select @@global.wsrep_desync").await.ok().flatten();
            assert_ne!(desync.as_deref(), Some("1"), "{} is desynced while the run waits", node.name());
        }
        match then {
            Then::Resumed => self.let_go(tool, ended).await,
            Then::Killed => {
                let _ = kill(tool, Signal::SIGKILL);
                until("the tool has ended", async || ended.is_finished()).await;
            }
            Then::Aborted => self.aborted |= self.beside(&["abort", "--yes"]).await == 0,
        }
    }
}
