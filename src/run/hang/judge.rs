//! Whether DDL hangs or is only slow. No node commits in either case, but a slow statement waits for no lock.
//!
//! The states of threads are those of 10.11.19. `tests.rs` has the process lists of real hangs.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Cause, Hang, StuckNode};
use crate::ddl::ast::Kind;

/// How long a node must look stuck. TOI aborts the transactions that hold its locks, so its usual wait is far shorter.
pub(crate) const STUCK_FOR: Duration = Duration::from_secs(3);

/// An applier shows this in a conflict of metadata locks. A client also shows it while it awaits its turn, and all
/// through a statement that sets no state of its own (`wsrep_handle_mdl_conflict` and `wsrep_TOI_begin`).
const ISOLATION_WAIT_STATE: &str = "Waiting to execute in isolation";

const COMMIT_WAIT_STATE: &str = "Waiting for certification";

/// The thread that rolls aborted transactions back, while it is at work.
const ABORTER_ACTIVE_STATE: &str = "wsrep aborter active";

/// DDL shows this from when it has aborted a client until it sets its next state.
pub(crate) const AFTER_ABORT_STATE: &str = "Waiting for TOI DDL";

/// One look at all nodes that answer.
#[derive(Clone, Debug)]
pub(crate) struct Round {
    /// Since the first round.
    pub(crate) at: Duration,
    pub(crate) nodes: Vec<NodeSample>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct NodeSample {
    pub(crate) node: String,
    /// `wsrep_local_state_comment`, or `wsrep_cluster_status` outside of the primary component.
    pub(crate) state: String,
    pub(crate) members: usize,
    pub(crate) last_committed: u64,
    /// The threads that are not idle. They may be left out while the node commits.
    pub(crate) threads: Vec<Thread>,
    /// Write sets wait for the node, streaming transactions are open, and none is large enough to take long to commit.
    pub(crate) waits_beside_streaming: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Thread {
    pub(crate) id: u64,
    pub(crate) is_applier: bool,
    pub(crate) state: String,
    pub(crate) ddl: Option<Ddl>,
    /// The threads whose InnoDB locks it waits for. Its state does not show such a wait.
    pub(crate) blocked_by: Vec<u64>,
    pub(crate) rolls_back: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Ddl {
    pub(crate) kind: Kind,
    /// Short, and without secrets.
    pub(crate) text: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Judgement {
    Clear,
    /// A node has looked stuck lately, but not for long enough.
    Undecided,
    Hangs(Hang),
}

/// Judges the latest rounds, which come oldest first.
pub(crate) fn judge(rounds: &[Round]) -> Judgement {
    let Some(now) = rounds.last() else { return Judgement::Clear };
    let first = rounds.iter().rposition(|round| round.at + STUCK_FOR <= now.at);
    let window = &rounds[first.unwrap_or(0)..];
    let stuck = now.stuck_nodes();
    let stays_stuck = |stuck: &StuckNode| window.iter().all(|round| round.confirms_stuck(stuck));
    // One such node proves the hang. The way out must also name those that have reached the statement later.
    if first.is_some() && stuck.iter().any(stays_stuck) {
        let others = now.nodes.iter().filter(|node| node.is_synced() && now.stuck(node).is_none());
        let survivor = others.max_by_key(|node| node.last_committed).map(|node| node.node.as_str());
        let members = now.nodes.iter().map(|node| node.members).max().unwrap_or_default();
        return Judgement::Hangs(Hang::new(stuck, survivor, members));
    }
    if window.iter().all(|round| round.stuck_nodes().is_empty()) { Judgement::Clear } else { Judgement::Undecided }
}

impl Round {
    fn stuck_nodes(&self) -> Vec<StuckNode> {
        self.nodes.iter().filter_map(|node| self.stuck(node)).collect()
    }

    /// Whether that node looks stuck here too, after the same commit.
    fn confirms_stuck(&self, stuck: &StuckNode) -> bool {
        self.stuck_nodes().iter().any(|here| here.node == stuck.node && here.last_committed == stuck.last_committed)
    }

    /// The statement in which a node looks stuck at this moment.
    fn stuck(&self, node: &NodeSample) -> Option<StuckNode> {
        // A desynced node, such as one in RSU, holds up no other.
        if !node.is_synced() {
            return None;
        }
        let is_behind = self.nodes.iter().any(|other| other.last_committed > node.last_committed);
        let (thread, cause) = if let Some(ddl) = node.ddl_behind_rollback() {
            (ddl, Cause::Streaming)
        } else if let Some(ddl) = node.deadlocked_ddl() {
            (ddl, Cause::Deadlock)
        } else if let Some(applier) = node.applier_in_row_wait() {
            (applier, Cause::RowLock)
        } else if let Some(applier) = node.applier_without_turn() {
            (applier, Cause::CommitOrder)
        } else {
            (node.locked_ddl(is_behind)?, Cause::Lock)
        };
        let statement = thread.ddl.as_ref().map_or(&thread.state, |ddl| &ddl.text).clone();
        let holders = if cause == Cause::RowLock { node.clients_blocking(thread) } else { Vec::new() };
        let last_committed = node.last_committed;
        Some(StuckNode { node: node.node.clone(), thread: thread.id, statement, cause, holders, last_committed })
    }
}

impl NodeSample {
    pub(crate) fn is_synced(&self) -> bool {
        self.state == "Synced"
    }

    fn appliers(&self) -> impl Iterator<Item = &Thread> {
        self.threads.iter().filter(|thread| thread.is_applier)
    }

    fn ddl_threads(&self) -> impl Iterator<Item = &Thread> {
        self.threads.iter().filter(|thread| thread.ddl.is_some())
    }

    /// DDL that waits for the rollback of a streaming transaction (`sender::streaming`). The aborter waits for no other
    /// rows than those of fragments. Transactions that wait for their rollback have its id too.
    fn ddl_behind_rollback(&self) -> Option<&Thread> {
        let aborter = self.threads.iter().find(|thread| thread.state == ABORTER_ACTIVE_STATE)?;
        if self.threads.iter().all(|thread| thread.id != aborter.id || thread.blocked_by.is_empty()) {
            return None;
        }
        let waits = |ddl: &&Thread| {
            ddl.waits_for_lock() || [ISOLATION_WAIT_STATE, AFTER_ABORT_STATE].contains(&ddl.state.as_str())
        };
        self.ddl_threads().filter(waits).min_by_key(|ddl| !ddl.is_applier)
    }

    /// An applier whose turn to commit does not come, although no DDL runs and no rows are being applied.
    fn applier_without_turn(&self) -> Option<&Thread> {
        let is_at_work = |thread: &Thread| thread.ddl.is_some() || thread.works_on_rows();
        if !self.waits_beside_streaming || self.threads.iter().any(is_at_work) {
            return None;
        }
        // One that skips a failed write set waits under the state of its last commit.
        self.appliers().filter(|applier| !applier.state.is_empty()).min_by_key(|applier| !applier.awaits_commit())
    }

    fn deadlocked_ddl(&self) -> Option<&Thread> {
        for applier in self.appliers().filter(|applier| applier.awaits_commit()) {
            if let Some(ddl) = self.ddl_threads().find(|ddl| ddl.blocked_by.contains(&applier.id)) {
                return Some(ddl);
            }
        }
        None
    }

    /// An applier aborts the holders of a row once, when it begins to wait (`lock0lock.cc`). One that it misses stays.
    fn applier_in_row_wait(&self) -> Option<&Thread> {
        let waiting = self.appliers().filter(|it| it.ddl.is_none() && !self.clients_blocking(it).is_empty());
        waiting.min_by_key(|applier| applier.id)
    }

    /// The transactions of clients that a thread waits for, and that are not being rolled back. Idle ones are not in
    /// `threads`.
    fn clients_blocking(&self, waiting: &Thread) -> Vec<u64> {
        let mut holders: BTreeSet<u64> = waiting.blocked_by.iter().copied().collect();
        for other in self.threads.iter().filter(|it| it.is_applier || it.rolls_back || it.ddl.is_some()) {
            holders.remove(&other.id);
        }
        holders.into_iter().collect()
    }

    /// DDL that holds up the node's commits, and waits for a lock that nobody is about to release.
    fn locked_ddl(&self, is_behind: bool) -> Option<&Thread> {
        if self.threads.iter().any(Thread::works_on_rows) {
            return None;
        }
        if let Some(applier) = self.ddl_threads().find(|thread| thread.is_applier) {
            return (applier.waits_for_lock() || applier.state == ISOLATION_WAIT_STATE).then_some(applier);
        }
        // A client's DDL can wait before it is replicated. Then commits go on, or another statement holds them up.
        let commits_wait = is_behind || self.appliers().any(Thread::awaits_commit);
        if !commits_wait || self.ddl_threads().any(Thread::may_work_on_ddl) {
            return None;
        }
        if let Some(waiting) = self.ddl_threads().find(|thread| thread.waits_for_lock()) {
            return Some(waiting);
        }
        // Appliers queue after a request for an exclusive lock, and so show a wait that the client's state hides.
        let appliers_queue = self.appliers().any(Thread::waits_for_lock);
        // None is left to queue if all await their commit. The statement is then all that can hold them up.
        let all_appliers_wait = self.appliers().next().is_some() && self.appliers().all(Thread::awaits_commit);
        if appliers_queue || (is_behind && all_appliers_wait) {
            return self.ddl_threads().find(|thread| thread.state == ISOLATION_WAIT_STATE);
        }
        None
    }
}

impl Thread {
    /// Gives the thread of a server with `Quirk::LacksWaitStates` the state that later ones show at that point.
    pub(crate) fn translate_old_state(&mut self) {
        match self.state.as_str() {
            "committing" if self.is_applier => COMMIT_WAIT_STATE.clone_into(&mut self.state),
            "acquiring total order isolation" => ISOLATION_WAIT_STATE.clone_into(&mut self.state),
            _ => {}
        }
    }

    pub(crate) fn applies_rows(&self) -> bool {
        self.state.contains("_rows_log_event")
    }

    /// Whether it has applied a write set, and awaits its turn to commit.
    pub(crate) fn awaits_commit(&self) -> bool {
        self.state == COMMIT_WAIT_STATE
    }

    fn waits_for_lock(&self) -> bool {
        let kind = self.ddl.as_ref().map(|ddl| ddl.kind);
        // These set a state for their work. Before that, they can wait for the table cache.
        let alters = matches!(kind, Some(Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex));
        !self.blocked_by.is_empty()
            || (alters && self.state == AFTER_ABORT_STATE)
            || (self.state.starts_with("Waiting for ") && self.state.ends_with(" lock"))
    }

    /// Whether it applies a large write set, or rolls a large transaction back. Both end by themselves.
    fn works_on_rows(&self) -> bool {
        self.rolls_back || (self.applies_rows() && !self.waits_for_lock())
    }

    fn may_work_on_ddl(&self) -> bool {
        let kind = self.ddl.as_ref().map(|ddl| ddl.kind);
        // These can spend a long time on deleting files, with no state of their own. CREATE does with OR REPLACE.
        let deletes_files =
            matches!(kind, Some(Kind::CreateTable | Kind::DropTable | Kind::DropDatabase | Kind::TruncateTable));
        !self.waits_for_lock() && (deletes_files || self.state != ISOLATION_WAIT_STATE)
    }
}
