//! A fence is a named lock that makes a watch's triggers reject writes. Our sessions hold it, so it ends with this process or its lease.

use std::collections::{BTreeMap, BTreeSet};

use std::time::Duration;

use tokio::time::Instant;

use super::fence_clock::FenceClock;
use crate::cluster::lease::{BEAT, DEAD_AFTER};
use crate::cluster::{ClusterError, RenewedLocks, quote_text};
use crate::engine::apply::nodes::Nodes;
use crate::plan::Watch;

/// The state of the plan's watches (triggers that record or reject client writes): their fence, and which are created or removed.
#[derive(Default)]
pub(crate) struct Watcher {
    pub(crate) fence: Fence,
    pub(crate) made: BTreeSet<String>,
    pub(crate) removed: BTreeSet<String>,
    /// The fences whose triggers the run has taken away because it stops.
    pub(crate) withdrawn: BTreeSet<String>,
    /// The watches whose backfills have passed their check since the run last waited.
    pub(crate) checked: BTreeSet<String>,

    /// This process has looked for the triggers of a standby fence that an earlier one may have left.
    pub(crate) has_cleared_standby: bool,
}

/// The named locks, held on every node, that make watch triggers reject client writes.
#[derive(Default)]
pub(crate) struct Fence {
    /// The fences that the run relies on, each with whether it rejects ordinary writes, and not only a few kinds.
    raised: BTreeMap<String, bool>,
    /// By node number. A node whose session was lost has none.
    holders: Vec<Option<Holder>>,
    /// Since when ordinary writes are rejected, and for how long they were before that.
    up_since: Option<Instant>,
    time_up: Duration,
    pub(crate) clock: FenceClock,
}

/// A session, and the locks that it has been granted. No other session's locks count.
struct Holder {
    session: RenewedLocks,
    held: BTreeSet<String>,
}

impl Holder {
    /// Waits for a session that has lost its process or its connection. The server ends that with the lease.
    async fn take(&mut self, name: &str) -> Result<(), ClusterError> {
        let deadline = Instant::now() + DEAD_AFTER + BEAT;
        let sql = format!("SELECT GET_LOCK({}, {})", quote_text(name), BEAT.as_secs());
        while self.session.query(&sql).await?.scalar::<Option<i64>>()? != Some(Some(1)) {
            if Instant::now() > deadline {
                let why = format!("another session holds the lock `{name}`");
                return Err(ClusterError::Interrupted { node: self.session.node.clone(), why });
            }
        }
        self.held.insert(name.to_owned());
        Ok(())
    }
}

impl Fence {
    /// Makes the watch's triggers reject writes, by GET_LOCK on every node. Also retakes the locks of a lost connection.
    pub(crate) async fn raise(&mut self, nodes: &Nodes, watch: &Watch) -> Result<(), ClusterError> {
        self.raised.insert(watch.name.clone(), !watch.narrow);
        if !watch.narrow {
            self.up_since.get_or_insert_with(Instant::now);
            self.clock.start(&watch.name, &watch.table);
        }
        self.holders.resize_with(nodes.len(), || None);
        for (node, place) in self.holders.iter_mut().enumerate() {
            let holder = match place.take() {
                Some(holder) if holder.session.have_lasted().await => place.insert(holder),
                _ => place
                    .insert(Holder { session: RenewedLocks::new(nodes.session(node).await?), held: BTreeSet::new() }),
            };
            for name in self.raised.keys() {
                if !holder.held.contains(name) {
                    holder.take(name).await?;
                }
            }
        }
        Ok(())
    }

    /// Releases the named lock on every node. Errors are ignored: a broken session has lost the lock anyway.
    pub(crate) async fn lower(&mut self, name: &str) {
        self.raised.remove(name);
        self.clock.stop(name);
        for holder in self.holders.iter_mut().flatten() {
            if holder.held.remove(name) {
                let _ = holder.session.query(&format!("DO RELEASE_LOCK({})", quote_text(name))).await;
            }
        }
        if self.wide_fence_names().next().is_none() {
            (self.time_up, self.up_since) = (self.time_up(), None);
        }
    }

    /// For how long this process has rejected ordinary writes so far.
    pub(crate) fn time_up(&self) -> Duration {
        self.time_up + self.up_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn wide_fence_names(&self) -> impl Iterator<Item = &String> {
        self.raised.iter().filter(|(_, is_wide)| **is_wide).map(|(name, _)| name)
    }

    /// Whether a fence rejects the ordinary writes of clients on some node, so that the run must not wait.
    pub(crate) fn is_up(&self) -> bool {
        self.wide_fence_names().any(|name| self.holders.iter().flatten().any(|holder| holder.held.contains(name)))
    }

    /// Makes sure that each node's present session holds the fences that reject ordinary writes.
    ///
    /// # Errors
    /// [`ClusterError::NotNow`] if a node has ended the session, as it does while this process is frozen.
    pub(crate) async fn check(&self) -> Result<(), ClusterError> {
        if self.wide_fence_names().next().is_none() {
            return Ok(());
        }
        for holder in &self.holders {
            let place = match holder {
                Some(it)
                    if self.wide_fence_names().all(|name| it.held.contains(name)) && it.session.have_lasted().await =>
                {
                    continue;
                }
                Some(it) => format!("node {}", it.session.node),
                None => "a node".to_owned(),
            };
            return Err(ClusterError::NotNow(format!("The fence on {place} has lapsed, so clients may have written.")));
        }
        // Each commit behind a fence comes here first.
        self.clock.note_progress();
        Ok(())
    }

    /// The node and thread id of each session that holds fence locks.
    pub(crate) fn threads(&self) -> impl Iterator<Item = (String, u64)> {
        self.holders.iter().flatten().map(|holder| (holder.session.node.clone(), holder.session.thread))
    }

    /// Adds these sessions to those for which a drain does not wait.
    pub(crate) fn set_aside(&self, aside: &mut Vec<(String, u64)>) {
        let new = Vec::from_iter(self.threads().filter(|thread| !aside.contains(thread)));
        aside.extend(new);
    }

    /// Releases all fence locks by closing their sessions.
    pub(crate) async fn close(&mut self) {
        self.clock.stop_all();
        let closed = Self { time_up: self.time_up(), clock: self.clock.clone(), ..Self::default() };
        for holder in std::mem::replace(self, closed).holders.into_iter().flatten() {
            holder.session.close().await;
        }
    }
}
