//! Whether a backend sends all sessions to one node, and to which. Sites do that with `backup` servers, `stick on dst` or
//! `balance first`.

use std::collections::BTreeSet;

use super::tables::{Server, spreads_over_backups};
use super::{HaProxy, standing};
use crate::balancer::{Error, Route, Standing, Traffic, Trouble};
use crate::plan::Failover;

impl HaProxy {
    pub(super) async fn read_traffic(&self) -> Result<Traffic, Error> {
        let (process, _, servers) = self.current_servers().await?;
        let (mut connections, mut stuck) = (std::collections::BTreeMap::new(), Vec::new());
        for node in self.servers.keys() {
            // Workers that a reload has replaced count too.
            connections.extend(self.read_sessions(node).await?.sessions.map(|sessions| (node.clone(), sessions)));
            if !self.stick_entries_of(process, node, &servers).await?.is_empty() {
                stuck.push(node.clone());
            }
        }
        let stuck = stuck.first().filter(|_| stuck.len() == 1).cloned();
        let ranking =
            self.backends.iter().find_map(|backend| self.failover_order(backend, &servers)).unwrap_or_default();
        let active = stuck.or_else(|| ranking.first().map(|(node, _)| node.clone()));
        Ok(Traffic {
            connections: Some(connections).filter(|counted| counted.len() == self.servers.len()),
            failover: active.map(|active| Failover { active, ranking }),
            ..Traffic::default()
        })
    }

    /// The nodes of a backend in the order in which HAProxy falls back on them, with their sessions. `None` where it spreads sessions.
    pub(super) fn failover_order(&self, backend: &str, servers: &[Server]) -> Option<Vec<(String, u64)>> {
        let of_backend = || servers.iter().filter(|server| server.backend == backend);
        if of_backend().filter(|server| !server.backup).count() > 1 {
            return None;
        }
        let mut usable: Vec<&Server> = of_backend().filter(|server| standing(server).is_usable()).collect();
        usable.sort_by_key(|server| server.backup);
        let rank = |server: &Server| Some((self.node_of(server)?.clone(), server.sessions));
        let ranking = Vec::from_iter(usable.into_iter().filter_map(rank));
        (ranking.len() > 1).then_some(ranking)
    }

    pub(super) async fn read_routes(&self, node: &str) -> Result<Vec<Route>, Error> {
        let (process, _, servers) = self.current_servers().await?;
        let mut entries = Vec::new();
        for name in self.servers.keys() {
            let of_node = match self.stick_entries_of(process, name, &servers).await {
                Err(_) if !servers.iter().any(|server| self.is_server_of_node(name, server)) => continue,
                of_node => of_node?,
            };
            entries.extend(of_node.into_iter().map(|entries| (name.as_str(), entries)));
        }
        let route = |backend: &String| {
            let steering = entries.iter().filter(|(_, entries)| entries.may_steer(backend, &servers));
            let stuck = BTreeSet::from_iter(steering.map(|(name, _)| *name));
            let stuck = stuck.first().copied().filter(|_| stuck.len() == 1);
            let recipients = |has_node: bool| {
                let mut nodes = self.balanced_among(backend, &servers, node, has_node);
                if let Some(other) = stuck.filter(|other| *other != node && nodes.iter().any(|it| it == other)) {
                    nodes = vec![other.to_owned()];
                }
                nodes
            };
            let (balancer, is_stuck) = (self.label.clone(), stuck == Some(node));
            let spare =
                self.spare_backups(backend, &servers, node).into_iter().map(|it| self.name_in_route(it)).collect();
            Route {
                balancer,
                backend: backend.clone(),
                with: recipients(true),
                without: recipients(false),
                spare,
                is_stuck,
            }
        };
        Ok(self.backends.iter().map(route).collect())
    }

    /// The backups after the first, if `node` is the last server of the backend that is no backup.
    fn spare_backups<'a>(&self, backend: &str, servers: &'a [Server], node: &str) -> Vec<&'a Server> {
        let with = |wanted| servers.iter().filter(move |it| it.backend == backend && standing(it) == wanted);
        match Vec::from_iter(with(Standing::Serving))[..] {
            [only] if self.is_server_of_node(node, only) => with(Standing::Backup).skip(1).collect(),
            _ => Vec::new(),
        }
    }

    /// Finds out whether a drain of `node` would send sessions to its spare backups.
    ///
    /// HAProxy shows that only while the node is out. So one request drains it, reads, and puts it back, which took 0.5 ms on the
    /// socket of 2.6.12. The request also ends a session that an unused spare has got in that moment, or a pool would keep it.
    pub(super) async fn try_spares(&self, node: &str, backend: &str) -> Result<bool, Error> {
        let (process, _, servers) = self.current_servers().await?;
        let spares = self.spare_backups(backend, &servers, node);
        let place = self.servers_of_node(node, &servers)?.into_iter().find(|place| place.backend == backend);
        let Some(name) = place.filter(|_| !spares.is_empty()).map(Server::full_name) else { return Ok(false) };
        let mut commands = vec![
            format!("set server {name} state drain"),
            format!("show stat {backend} -1 -1"),
            format!("set server {name} state ready"),
        ];
        let unused = spares.iter().filter(|spare| spare.sessions == 0);
        commands.extend(unused.map(|spare| format!("shutdown sessions server {}", spare.full_name())));
        let request = Vec::from_iter(commands.iter().map(|command| process.prefix() + command)).join("; ");
        tracing::info!(balancer = self.label, command = request, "HAProxy command");
        spreads_over_backups(&self.socket.ask(&request).await?, backend).ok_or_else(|| {
            self.error(Trouble::NotObeyed, format!("HAProxy has not shown which backups take over from {name}."))
        })
    }

    /// Points the stick tables that send all sessions to `from` at `to`, where their backend spreads sessions over both.
    pub(super) async fn move_stuck_sessions(&self, from: &str, to: &str) -> Result<(), Error> {
        let (process, _, servers) = self.current_servers().await?;
        for entries in self.stick_entries_of(process, from, &servers).await? {
            let is_shared = |backend: &String| {
                let among = self.balanced_among(backend, &servers, from, true);
                entries.may_steer(backend, &servers) && [from, to].iter().all(|node| among.iter().any(|it| it == node))
            };
            let heir = servers.iter().find(|it| self.is_server_of_node(to, it) && is_shared(&it.backend));
            if let Some(heir) = heir {
                self.point_at(process, &entries, heir).await?;
            }
        }
        Ok(())
    }

    /// The nodes among which a backend chooses for a new session, with `node` or without it. Another server stands under its own name.
    fn balanced_among(&self, backend: &str, servers: &[Server], node: &str, has_node: bool) -> Vec<String> {
        let is_in = |server: &&Server| match self.node_of(server) {
            Some(name) if name == node => has_node,
            _ => standing(server).is_usable(),
        };
        let usable = servers.iter().filter(|server| server.backend == backend).filter(is_in);
        let (backups, mut chosen): (Vec<&Server>, _) = usable.partition(|server| server.backup);
        if chosen.is_empty() {
            let used = if backups.iter().any(|server| server.shares_with_backups) { backups.len() } else { 1 };
            chosen.extend(backups.into_iter().take(used));
        } else if chosen[0].balances_first {
            chosen = Vec::from_iter(chosen.into_iter().min_by_key(|server| server.id));
        }
        chosen.into_iter().map(|server| self.name_in_route(server)).collect()
    }

    fn name_in_route(&self, server: &Server) -> String {
        self.node_of(server).cloned().unwrap_or_else(|| server.full_name())
    }

    fn node_of(&self, server: &Server) -> Option<&String> {
        self.servers.iter().find(|(_, name)| server.is_named(name)).map(|(node, _)| node)
    }

    /// What a person must know of a backend with one writer whose standbys have sessions.
    pub(super) fn second_writers_warning(&self, backend: &str, servers: &[Server]) -> Option<String> {
        let ranking = self.failover_order(backend, servers)?;
        let (writer, _) = ranking.first()?;
        let (standby, sessions) = ranking.iter().skip(1).find(|(_, sessions)| *sessions > 0)?;
        Some(format!(
            "Backend {backend} prefers {writer}, and {sessions} session(s) are on the standby {standby}. If both take writes, \
             transactions fail with error 1213."
        ))
    }
}
