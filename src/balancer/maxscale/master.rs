//! Galeramon refuses to drain the server that it has made the master, so another one becomes it first.
//!
//! With `use_priority` a server of a negative priority is never made the master, and galeramon chooses another one at its next
//! tick. Each change of a monitor's parameters restarts it, and it then chooses again, whatever `disable_master_failback` says
//! (`get_candidate_master`, `set_cluster_master` and `pre_loop` in MaxScale's source).

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::layout::{Layout, id, parameter, priority};
use super::rest::{HttpMethod, percent_encoded};
use super::{Error, MaxScale, POLL_INTERVAL, STATE_CHANGE_TIMEOUT, Server, Trouble};

/// What decided that a server is the master, to be put back with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Choice {
    monitor: String,
    use_priority: bool,
    disable_master_failback: bool,
    /// The server's priority, which is -1 while it is drained.
    priority: i64,
}

/// The priority of a server that is never made the master.
const NEVER_MASTER_PRIORITY: i64 = -1;

/// A parameter that the move of the master sets.
struct Setting<'a> {
    /// `server` or `monitor`.
    kind: &'static str,
    owner: &'a str,
    name: &'static str,
    found: Value,
    during: Value,
}

impl Choice {
    pub(super) fn of(layout: &Layout, server: &str) -> Option<Self> {
        let monitor = layout.monitor_of(server)?;
        Some(Self {
            monitor: id(monitor).to_owned(),
            use_priority: parameter(monitor, "use_priority") == true,
            disable_master_failback: parameter(monitor, "disable_master_failback") == true,
            priority: priority(layout.server(server)?),
        })
    }

    /// In the order in which they are set.
    fn settings<'a>(&'a self, server: &'a str) -> [Setting<'a>; 3] {
        let of_monitor = |name, found: bool, during: bool| Setting {
            kind: "monitor",
            owner: &self.monitor,
            name,
            found: json!(found),
            during: json!(during),
        };
        let (found, during) = (json!(self.priority), json!(NEVER_MASTER_PRIORITY));
        [
            Setting { kind: "server", owner: server, name: "priority", found, during },
            of_monitor("use_priority", self.use_priority, true),
            of_monitor("disable_master_failback", self.disable_master_failback, false),
        ]
    }

    /// The commands that undo the move by hand.
    pub(super) fn undo_commands(&self, server: &str) -> Vec<String> {
        let changed = self.settings(server).into_iter().rev().filter(|it| it.found != it.during);
        changed.map(|it| format!("maxctrl alter {} {} {}={}", it.kind, it.owner, it.name, it.found)).collect()
    }
}

impl Setting<'_> {
    fn value_in<'l>(&self, layout: &'l Layout) -> Option<&'l Value> {
        let owners = if self.kind == "server" { &layout.servers } else { &layout.monitors };
        owners.iter().find(|owner| id(owner) == self.owner).map(|owner| parameter(owner, self.name))
    }
}

impl MaxScale {
    /// Has another server become the master, and waits until it has.
    pub(super) async fn move_master(&self, server: &str, choice: &Choice) -> Result<(), Error> {
        let layout = self.layout().await?;
        let peers = layout.monitor_of(server).into_iter().flat_map(|monitor| layout.servers_of(monitor));
        let heirs = Vec::from_iter(peers.filter(|it| id(it) != server && priority(it) >= 0).filter_map(Server::read));
        // Galeramon skips a server in maintenance, but not a drained one: that would be a master that accepts no clients.
        if let Some(Server { name, .. }) = heirs.iter().find(|heir| heir.draining() && !heir.in_maintenance()) {
            let text = format!("{server} is MaxScale's master, and {name} could become it, which is drained.");
            return Err(self.error(Trouble::Refused, text).hint(format!(
                "Put it back (maxctrl clear server {name} drain) or into maintenance (maxctrl set server {name} maintenance)."
            )));
        }
        if !heirs.iter().any(|heir| heir.standing().is_usable()) {
            let text = format!("{server} is MaxScale's master, and no server that could take its role is in service.");
            return Err(self.error(Trouble::Refused, text));
        }
        let settings = choice.settings(server);
        let due = settings.iter().filter(|it| it.value_in(&layout) != Some(&it.during));
        self.set_parameters(&Vec::from_iter(due.map(|it| (it, &it.during)))).await?;
        let started = tokio::time::Instant::now();
        loop {
            let is_heir = |one: &Server| heirs.iter().any(|heir| heir.name == one.name);
            if self.servers().await?.iter().any(|one| is_heir(one) && one.has_state("Master")) {
                return Ok(());
            }
            if started.elapsed() > STATE_CHANGE_TIMEOUT {
                return Err(self.error(
                    Trouble::NotObeyed,
                    format!("MaxScale made no other server the master, although {server} has the priority {NEVER_MASTER_PRIORITY}."),
                ));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Puts back each setting that still has the value of the move. What somebody has changed since stays.
    pub(super) async fn restore_choice(&self, server: &str, choice: &Choice) -> Result<(), Error> {
        let (layout, settings) = (self.layout().await?, choice.settings(server));
        // The priority comes first here too: a monitor that keeps its master chooses only once, when it restarts.
        let ours = settings.iter().filter(|it| it.found != it.during && it.value_in(&layout) == Some(&it.during));
        self.set_parameters(&Vec::from_iter(ours.map(|it| (it, &it.found)))).await
    }

    /// One request for each owner, so that the monitor restarts once.
    async fn set_parameters(&self, values: &[(&Setting<'_>, &Value)]) -> Result<(), Error> {
        for of_owner in values.chunk_by(|(one, _), (next, _)| one.kind == next.kind) {
            let parameters = Map::from_iter(of_owner.iter().map(|(it, value)| (it.name.to_owned(), (*value).clone())));
            let Setting { kind, owner, .. } = of_owner[0].0;
            let body = json!({ "data": { "attributes": { "parameters": parameters } } });
            self.change(HttpMethod::Patch(body), &format!("/v1/{kind}s/{}", percent_encoded(owner))).await?;
        }
        Ok(())
    }
}
