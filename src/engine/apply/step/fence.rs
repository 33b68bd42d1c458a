//! A fence is a named lock that makes a watch's triggers reject writes. Our sessions hold it, so it ends with this process or its lease.

use std::collections::BTreeSet;

use crate::cluster::{ClusterError, RenewedLocks, quote_text};
use crate::engine::apply::nodes::Nodes;
use crate::plan::Watch;

/// The state of the plan's watches (triggers that record or reject client writes): their fence, and which are created or removed.
#[derive(Default)]
pub(crate) struct Watcher {
    pub(crate) fence: Fence,
    pub(crate) made: BTreeSet<String>,
    pub(crate) removed: BTreeSet<String>,
}

/// The named locks, held on every node, that make watch triggers reject client writes.
#[derive(Default)]
pub(crate) struct Fence {
    /// The lock-holding session of each node, by node number.
    holders: Vec<Holder>,
    /// The names of the fences that reject only a few kinds of writes.
    narrow: BTreeSet<String>,
}

#[derive(Default)]
struct Holder {
    session: Option<RenewedLocks>,
    held: BTreeSet<String>,
}

impl Fence {
    /// Makes the watch's triggers reject writes, by GET_LOCK on every node. Also retakes the locks of a lost connection.
    pub(crate) async fn raise(&mut self, nodes: &Nodes, watch: &Watch) -> Result<(), ClusterError> {
        let name = watch.name.as_str();
        self.narrow.extend(watch.narrow.then(|| name.to_owned()));
        self.holders.resize_with(nodes.len(), Holder::default);
        for (node, holder) in self.holders.iter_mut().enumerate() {
            if let Some(session) = &holder.session
                && !session.have_lasted().await
            {
                holder.session = None;
            }
            let (session, wanted) = match &mut holder.session {
                Some(_) if holder.held.contains(name) => continue,
                Some(session) => (session, BTreeSet::from([name.to_owned()])),
                None => (
                    holder.session.insert(RenewedLocks::new(nodes.session(node).await?)),
                    &holder.held | &BTreeSet::from([name.to_owned()]),
                ),
            };
            for name in wanted {
                // The session of a process that was killed may hold it for another moment.
                if session
                    .query(&format!("SELECT GET_LOCK({}, 5)", quote_text(&name)))
                    .await?
                    .scalar::<Option<i64>>()?
                    != Some(Some(1))
                {
                    let why = format!("another session holds the lock `{name}`");
                    return Err(ClusterError::Interrupted { node: nodes.name(node), why });
                }
                holder.held.insert(name);
            }
        }
        Ok(())
    }

    /// Releases the named lock on every node. Errors are ignored: a broken session has lost the lock anyway.
    pub(crate) async fn lower(&mut self, name: &str) {
        for holder in &mut self.holders {
            if let Some(session) = holder.session.as_mut().filter(|_| holder.held.contains(name)) {
                let _ = session.query(&format!("DO RELEASE_LOCK({})", quote_text(name))).await;
            }
            holder.held.remove(name);
        }
    }

    /// Whether a fence rejects the ordinary writes of clients, so that the run must not wait.
    pub(crate) fn is_up(&self) -> bool {
        self.holders.iter().any(|holder| !holder.held.is_subset(&self.narrow))
    }

    /// Makes sure that no ordinary write has passed a fence since it was raised.
    ///
    /// # Errors
    /// [`ClusterError::NotNow`] if a node has ended the session, as it does while this process is frozen.
    pub(crate) async fn check(&self) -> Result<(), ClusterError> {
        let relied_on = self.holders.iter().filter(|holder| !holder.held.is_subset(&self.narrow));
        for session in relied_on.filter_map(|holder| holder.session.as_ref()) {
            if !session.have_lasted().await {
                let text = format!("The fence on node {} has lapsed, so clients may have written.", session.node);
                return Err(ClusterError::NotNow(text));
            }
        }
        Ok(())
    }

    /// The node and thread id of each session that holds fence locks.
    pub(crate) fn threads(&self) -> impl Iterator<Item = (String, u64)> {
        let sessions = self.holders.iter().filter_map(|holder| holder.session.as_ref());
        sessions.map(|session| (session.node.clone(), session.thread))
    }

    /// Releases all fence locks by closing their sessions.
    pub(crate) async fn close(self) {
        for session in self.holders.into_iter().filter_map(|holder| holder.session) {
            session.close().await;
        }
    }
}
