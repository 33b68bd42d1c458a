//! The search for a quiet moment, before a statement in TOI. If none comes, a bounded wait may make one.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::time::Instant;

use super::Moment;
use super::node_locks::NodeLocks;
use crate::cluster::ClusterError;
use crate::cluster::facts::busy::LockLimits;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::clients;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::sender::Sender;
use crate::engine::apply::sender::toi_session::ToiSession;
use crate::ordering::DdlFootprint;

/// How often the search looks for a signal, and keeps the statement's session alive.
const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// One search for a statement that must not go without a moment.
const INSISTENT_SEARCH: Duration = Duration::from_secs(2);

pub(in crate::engine::apply::sender) enum Search {
    Found(Moment),
    /// With a sentence on why, if that is news to the user.
    Missed(Option<String>),
}

impl Sender<'_, '_> {
    /// Keeps clients off the tables of the statement that `session` is to send. One that `insists` searches also where
    /// that is not worth the time otherwise.
    pub(in crate::engine::apply::sender) fn quiet_moment<'f>(
        &'f mut self,
        footprint: &'f DdlFootprint,
        session: &'f mut ToiSession,
        insists: bool,
    ) -> LocalBoxFuture<'f, Result<Search, SendError>> {
        Box::pin(async move {
            if !self.nodes().has_clients().await {
                return Ok(Search::Found(Moment::default()));
            }
            let (is_fenced, state, tables) = (self.is_fenced(), &self.nodes().sender, footprint.needed_free());
            let is_known = !state.busy.is_disjoint(&tables);
            let time = if insists { INSISTENT_SEARCH } else { state.search_time(&tables, state.quiet_wait) };
            if (is_fenced && !insists) || time.is_zero() {
                return Ok(Search::Missed(None));
            }
            self.wait_until_applied().await;
            let mut moment = Moment::default();
            let Err(error) = self.nodes().search_for_moment(&mut moment, footprint, time, session).await else {
                return Ok(Search::Found(moment));
            };
            moment.close().await;
            let SendError::NotSent(why) = error else { return Err(error) };
            // The search may have ended because the lease is in doubt.
            session.tie_to_lease(self.nodes()).await?;
            Ok(Search::Missed((!is_known).then(|| why.to_string())))
        })
    }
}

impl Nodes {
    async fn search_for_moment(
        &mut self,
        moment: &mut Moment,
        footprint: &DdlFootprint,
        time: Duration,
        session: &mut ToiSession,
    ) -> Result<(), SendError> {
        let with_clients = Vec::from_iter(self.clients.on.iter().copied());
        for node in &with_clients {
            self.check_limits(*node, NodeLocks::connections(footprint)).await?;
        }
        let nodes = Vec::from_iter(with_clients.iter().map(|node| &self.all[*node]));
        *moment =
            Moment::prepare(&self.connector, &nodes, footprint, self.speller.home(), self.sender.max_stall).await?;
        let began = Instant::now();
        while began.elapsed() < time {
            if moment
                .try_lock_on_all_nodes((began + time).min(Instant::now() + SIGNAL_CHECK_INTERVAL), began + time / 2)
                .await?
            {
                return Ok(());
            }
            self.mode.check_stop()?;
            session.tie_to_lease(self).await?;
        }
        let tables = footprint.needed_free();
        self.sender.busy.extend(tables.iter().cloned());
        // A wait for two tables could deadlock with an applier that takes them in the other order.
        if let (Some(table), 1) = (tables.first(), tables.len())
            && footprint.write_locked_tables().any(|written| written == table)
            && let Some(node) = self.node_for_bounded_wait(table).await?
            && let Some(place) = with_clients.iter().position(|other| *other == node)
        {
            let has_got_table = moment.wait_for(place, table, self.sender.longest_wait()).await?;
            self.sender.note_wait(has_got_table);
            if has_got_table {
                return Ok(());
            }
        }
        let text = format!("Its tables were in use for all of {:.1} s (`quiet_wait`).", time.as_secs_f64());
        Err(ClusterError::NotNow(text).into())
    }

    /// Fails if the locks of a quiet moment, with so many connections, would harm the node's clients.
    async fn check_limits(&mut self, node: usize, connections: u64) -> Result<(), ClusterError> {
        let mut limits = LockLimits::read(self.observer(node).await?).await?;
        if limits.spare_connections < connections {
            self.connector.close_kept_sessions().await;
            limits = LockLimits::read(self.observer(node).await?).await?;
        }
        let (name, spare) = (self.name(node), limits.spare_connections);
        let why = if limits.has_thread_pool {
            format!("Node {name} has the thread pool, under which one could stall all writes.")
        } else if spare < connections {
            format!("One takes {connections} connections on node {name}, which can spare {spare}.")
        } else {
            return Ok(());
        };
        Err(ClusterError::Unsupported(why))
    }

    async fn has_clients(&mut self) -> bool {
        if self.clients.is_due() && (self.clients.on.is_empty() || !self.sender.is_hurried()) {
            let seen = self.on_all(async |_, observer| clients::sessions(observer).await).await;
            for (node, sessions) in seen.into_iter().enumerate() {
                match sessions {
                    Ok(sessions) => self.clients.note(node, &self.all[node].name, &sessions),
                    Err(_) => drop(self.clients.on.remove(&node)),
                }
            }
        }
        !self.clients.on.is_empty()
    }
}
