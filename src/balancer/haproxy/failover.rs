//! Whether a backend sends all sessions to one node, and to which. Sites do that with `backup` servers, `stick on dst` or
//! `balance first`.

use std::collections::BTreeSet;

use super::tables::Server;
use super::{HaProxy, standing};
use crate::balancer::{Error, Route, Traffic};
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
            moves_sessions: false,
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
            // A node that HAProxy does not know has no entries.
            let of_node = self.stick_entries_of(process, name, &servers).await.unwrap_or_default();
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
            Route { balancer, backend: backend.clone(), with: recipients(true), without: recipients(false), is_stuck }
        };
        Ok(self.backends.iter().map(route).collect())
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
            chosen.extend(backups.first());
        } else if chosen[0].balances_first {
            chosen = Vec::from_iter(chosen.into_iter().min_by_key(|server| server.id));
        }
        chosen.into_iter().map(|server| self.node_of(server).cloned().unwrap_or_else(|| server.full_name())).collect()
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
