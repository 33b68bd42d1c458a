//! Puts a drained and empty server into maintenance, and takes it out again.
//!
//! A drain is no closed door: a `use-server` rule, a cookie or a stick table's entry sends sessions to any server that
//! is not stopped (`process_server_rules` and `sticking_rule_find_target` in HAProxy's `stream.c`). Maintenance stops
//! the server for all of them but those of `option persist` and `force-persist`. It may cut sessions, too
//! (`on-marked-down shutdown-sessions`), so it comes once none is left.
//!
//! Maintenance does not show who set it, and somebody else's must not be ended. So ours has a mark: the weight 0,
//! which means nothing while the server is out, is set before it and taken back after it, and outlives us. Somebody may give the
//! server another weight meanwhile, which then stays; so what was found notes as well that we have closed it.

use std::time::Duration;

use super::tables::{Server, admin};
use super::{BeforeDrain, FoundServer, HaProxy, Process, standing};
use crate::balancer::{Error, Trouble};

/// How long the first verdict of a health check may take. HAProxy's own `inter` is 2 s.
const HEALTH_CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// The interval at which the verdict of a health check is polled.
const HEALTH_POLL_INTERVAL: Duration = Duration::from_millis(50);

const FORCED_ADMIN_FLAGS: u32 = admin::FORCED_MAINTENANCE | admin::FORCED_DRAIN;

impl FoundServer {
    /// Whether the server has our mark: weight 0, where it had another weight before.
    fn is_marked(&self, is: &Server) -> bool {
        self.weight != 0 && is.weight == 0
    }

    /// Whether we put the server into maintenance: it has our mark, or we did so in this very HAProxy process. In another
    /// process, unmarked maintenance is somebody else's.
    fn is_shut(&self, is: &Server, pid: Option<u32>) -> bool {
        is.admin & admin::FORCED_MAINTENANCE != 0 && (self.is_marked(is) || self.shut.is_some() && self.shut == pid)
    }

    fn name(&self) -> String {
        format!("{}/{}", self.backend, self.server)
    }
}

impl HaProxy {
    /// Puts what is drained and empty into maintenance. Returns what has to be put back from then on, where anything was changed.
    /// What somebody has put there already stays as it is, and so does a server without a weight, which cannot be marked.
    pub(super) async fn enter_maintenance(&self, found: &BeforeDrain) -> Result<Option<BeforeDrain>, Error> {
        let (process, _, servers) = self.current_servers().await?;
        let pid = self.pid(process).await?;
        let mut after = found.clone();
        let mut changed = false;
        for was in after.servers.iter_mut().filter(|was| was.weight != 0) {
            let Some(is) = was.find_in(&servers).filter(|is| is.admin & admin::FORCED_MAINTENANCE == 0) else {
                continue;
            };
            let name = is.full_name();
            if !was.is_marked(is) {
                // Somebody may have changed it while the sessions were leaving.
                (was.weight, was.configured) = (is.weight, is.weight == is.initial_weight);
                self.send_change(process, &format!("set server {name} weight 0")).await?;
            }
            was.shut = pid;
            self.send_change(process, &format!("set server {name} state maint")).await?;
            changed = true;
        }
        if changed {
            let now = self.read(process).await?;
            let open = |was: &&FoundServer| {
                was.weight != 0 && was.find_in(&now).is_none_or(|is| is.admin & admin::MAINTENANCE == 0)
            };
            if let Some(was) = found.servers.iter().find(open) {
                return Err(self.error(
                    Trouble::NotObeyed,
                    format!("HAProxy reported no error for `state maint` on {}, but does not show it.", was.name()),
                ));
            }
        }
        Ok(changed.then_some(after))
    }

    /// Whether a server of the node is closed, and has our mark from another process: this one has read it from a file.
    pub(super) async fn has_inherited_mark(&self, found: &BeforeDrain) -> Result<bool, Error> {
        let (process, _, servers) = self.current_servers().await?;
        let pid = self.pid(process).await?;
        if found.servers.iter().any(|was| was.shut.is_some() && was.shut == pid) {
            return Ok(false);
        }
        let ours = |was: &FoundServer, is: &Server| is.admin & admin::FORCED_MAINTENANCE != 0 && was.is_marked(is);
        Ok(found.servers.iter().any(|was| was.find_in(&servers).is_some_and(|is| ours(was, is))))
    }

    pub(super) async fn put_back(&self, found: &BeforeDrain) -> Result<(), Error> {
        let (process, ..) = self.current_servers().await?;
        // What fails here is tried again below, where it is reported.
        if let Ok(true) = self.reopen(process, found).await {
            self.wait_for_health_check(process, found).await?;
        }
        let servers = self.read(process).await?;
        let mut trouble: Option<Error> = None;
        for was in &found.servers {
            if let Err(error) = self.put_back_one(process, was, &servers).await {
                let left = error.message.clone();
                trouble = Some(match trouble {
                    None => error.left(left),
                    Some(first) => first.left(left),
                });
            }
        }
        trouble.map_or(Ok(()), Err)
    }

    /// From our maintenance back to the drain, which keeps the load balancing away for now. Returns whether there was any.
    async fn reopen(&self, process: Process, found: &BeforeDrain) -> Result<bool, Error> {
        let (servers, pid) = (self.read(process).await?, self.pid(process).await?);
        let mut any = false;
        for was in &found.servers {
            let Some(is) = was.find_in(&servers) else { continue };
            any |= was.is_shut(is, pid);
            self.reopen_one(process, was, is, pid).await?;
        }
        Ok(any)
    }

    /// The weight comes second: with it a server that leaves maintenance ends the sessions of backups
    /// (`on-marked-up shutdown-backup-sessions`).
    async fn reopen_one(
        &self,
        process: Process,
        was: &FoundServer,
        is: &Server,
        pid: Option<u32>,
    ) -> Result<(), Error> {
        let name = is.full_name();
        if was.is_shut(is, pid) {
            self.send_change(process, &format!("set server {name} state drain")).await?;
        }
        if was.is_marked(is) {
            // A static algorithm takes the weight of the configuration by this name only.
            let weight =
                if was.configured || was.weight == is.initial_weight { "100%".into() } else { was.weight.to_string() };
            self.send_change(process, &format!("set server {name} weight {weight}")).await?;
        }
        Ok(())
    }

    /// A server that leaves maintenance is UP until its health check has looked (`_srv_update_status_adm` in HAProxy's
    /// `server.c`), so the first verdict is waited for after the drain. With `fall 1` it does not show; then the time runs out.
    async fn wait_for_health_check(&self, process: Process, found: &BeforeDrain) -> Result<(), Error> {
        let began = self.read(process).await?;
        let started = tokio::time::Instant::now();
        while started.elapsed() < HEALTH_CHECK_TIMEOUT {
            let now = self.read(process).await?;
            let waits = |was: &FoundServer| match (was.find_in(&began), was.find_in(&now)) {
                (Some(began), Some(now)) => now.health.is_some_and(|health| health > 0) && now.health == began.health,
                _ => false,
            };
            if !found.servers.iter().any(waits) {
                break;
            }
            tokio::time::sleep(HEALTH_POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn put_back_one(&self, process: Process, was: &FoundServer, servers: &[Server]) -> Result<(), Error> {
        let is = was.find_in(servers).ok_or_else(|| {
            self.error(
                Trouble::Settings,
                format!("{} is no longer in HAProxy (was it reloaded with another configuration?).", was.name()),
            )
        })?;
        let name = is.full_name();
        let pid = self.pid(process).await?;
        let shut = was.is_shut(is, pid);
        self.reopen_one(process, was, is, pid).await?;
        let now = if shut { admin::FORCED_DRAIN } else { is.admin & FORCED_ADMIN_FLAGS };
        let state = match was.admin & FORCED_ADMIN_FLAGS {
            same if same == now => None,
            0 if now & admin::FORCED_MAINTENANCE != 0 => {
                return Err(self.error(
                    Trouble::Refused,
                    format!(
                        "Somebody put {name} into maintenance after the drain, so it stays there. Once it may have \
                         clients again: set server {name} state ready."
                    ),
                ));
            }
            0 => Some("ready"),
            bits if bits & admin::FORCED_MAINTENANCE != 0 => Some("maint"),
            _ => Some("drain"),
        };
        if let Some(state) = state {
            self.send_change(process, &format!("set server {name} state {state}")).await?;
        }
        let now = self.read(process).await?;
        match was.find_in(&now) {
            Some(server)
                if server.admin & FORCED_ADMIN_FLAGS == was.admin & FORCED_ADMIN_FLAGS && !was.is_marked(server) => {}
            other => {
                let shows = other.map_or("nothing".into(), |s| {
                    format!("{} (admin state {}, weight {})", s.status, s.admin, s.weight)
                });
                return Err(self.error(
                    Trouble::NotObeyed,
                    format!(
                        "{name} should be back at admin state {} and weight {}, and HAProxy shows {shows}.",
                        was.admin, was.weight
                    ),
                ));
            }
        }
        // The agent comes last: what it says from now on is its own business again.
        if was.agent && !is.agent {
            self.send_change(process, &format!("enable agent {name}")).await?;
            let now = self.read(process).await?;
            if !was.find_in(&now).is_some_and(|server| server.agent) {
                return Err(self.error(
                    Trouble::NotObeyed,
                    format!("The agent check of {name} should run again, and HAProxy shows it as disabled."),
                ));
            }
        }
        Ok(())
    }

    pub(super) async fn why_not_back(&self, found: &BeforeDrain) -> Result<Option<String>, Error> {
        let (_, _, servers) = self.current_servers().await?;
        Ok(found.servers.iter().filter(|was| was.usable).find_map(|was| {
            let name = was.name();
            match was.find_in(&servers) {
                None => Some(format!("{name} is not in HAProxy any more")),
                Some(server) if standing(server).is_usable() => None,
                Some(server) => Some(format!("{name} is {}", server.status)),
            }
        }))
    }
}
