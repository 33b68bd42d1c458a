//! DDL or an applier that waits for a lock on some node, and so stops the writes of the whole cluster (docs/reference/hangs-details.md).

mod judge;
#[cfg(test)]
mod tests;

use serde::Serialize;

pub(crate) use judge::{AFTER_ABORT_STATE, Ddl, Judgement, NodeSample, Round, STUCK_FOR, Thread, judge};

/// The nodes that are stuck, and what to do about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Hang {
    pub stuck: Vec<StuckNode>,
    /// The steps, in order.
    pub way_out: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StuckNode {
    pub node: String,
    /// The statement's thread in the node's process list.
    pub thread: u64,
    /// The beginning of the statement, without secrets. For a write set, the state of its applier.
    pub statement: String,
    pub cause: Cause,
    /// The threads that hold the row, for [`Cause::RowLock`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub holders: Vec<u64>,
    /// The `wsrep_last_committed` at which the node has stopped.
    pub last_committed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    /// An applier holds the lock, and may commit only after the statement.
    Deadlock,
    /// The holder of the lock is unknown. It may be a client or an applier.
    Lock,
    /// An applier waits for a row of a client, which the server has not aborted.
    RowLock,
    /// The statement has aborted a streaming transaction, whose rollback waits for a fragment that commits after it.
    Streaming,
    /// Beside streaming transactions, a write set never takes its turn to commit. All later ones wait for it.
    CommitOrder,
}

impl Hang {
    /// `survivor` is the most advanced node that is not stuck. `members` is the size of the cluster.
    fn new(stuck: Vec<StuckNode>, survivor: Option<&str>, members: usize) -> Self {
        let mut way_out = Vec::new();
        let waiting = names(stuck.iter().filter(|node| node.cause == Cause::RowLock));
        if !waiting.is_empty() {
            way_out.extend([
                format!(
                    "On {waiting}, find the holder in the process list. If it is not committing, end it with KILL. \
                     If it is, neither KILL nor more applier threads help."
                ),
                format!(
                    "Otherwise wait, and do not kill mariadbd on {waiting}. The applier tries again after \
                     innodb_lock_wait_timeout, by default 50 s."
                ),
            ]);
        }
        let in_ddl: Vec<&StuckNode> = stuck.iter().filter(|node| node.cause != Cause::RowLock).collect();
        if in_ddl.is_empty() {
            return Self { stuck, way_out };
        }
        let locked = names(stuck.iter().filter(|node| node.cause == Cause::Lock));
        if !locked.is_empty() {
            way_out.push(format!(
                "On {locked}, end any session that holds LOCK TABLES, FLUSH TABLES or a backup lock, and try KILL on \
                 the statement's thread. Then run FLUSH LOCAL TABLES there. Go on only if writes are still blocked."
            ));
        }
        let unordered = names(stuck.iter().filter(|node| node.cause == Cause::CommitOrder));
        if !unordered.is_empty() {
            way_out.push(format!(
                "Check that the disk of {unordered} answers, since a slow commit looks the same. Go on only if writes \
                 are still blocked after a minute."
            ));
        }
        let nodes = names(in_ddl.iter().copied());
        let Some(survivor) = survivor else {
            way_out.extend([
                format!("No other node is seen Synced, so delete no file. On {nodes}, end mariadbd with `kill -9`."),
                "If no Primary node is left, take the one where `galera_recovery` prints the highest position. Set \
                 `safe_to_bootstrap: 1` in its grastate.dat, and run `galera_new_cluster` there."
                    .to_owned(),
                format!("Then, on each node that is down, {DISCARD_STATE_ADVICE}, and start MariaDB."),
            ]);
            return Self { stuck, way_out };
        };
        // The files go first, because systemd restarts a killed server by itself.
        way_out.push(format!("On {nodes}, {DISCARD_STATE_ADVICE}. Then end mariadbd there with `kill -9`."));
        if in_ddl.len() * 2 >= members {
            way_out.push(format!(
                "When {survivor} reports non-Primary, run `SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'` on \
                 {survivor} only."
            ));
        }
        way_out.push(format!("When writes go on, start MariaDB on {nodes}. A full state transfer (SST) follows."));
        Self { stuck, way_out }
    }

    /// What has happened, then the way out: a line for each node and each step.
    pub fn text(&self) -> String {
        let mut lines =
            vec!["Writes are blocked on the whole cluster, at the latest when flow control begins.".to_owned()];
        for stuck in &self.stuck {
            lines.push(format!("  {}", stuck.text()));
        }
        lines.push("The way out:".to_owned());
        for (number, step) in (1..).zip(&self.way_out) {
            lines.push(format!("  {number}. {step}"));
        }
        lines.join("\n")
    }

    pub(crate) fn stuck_node(&self, node: &str) -> Option<&StuckNode> {
        self.stuck.iter().find(|stuck| stuck.node == node)
    }
}

impl StuckNode {
    pub(crate) fn text(&self) -> String {
        let Self { node, thread, statement, cause, .. } = self;
        let why = match cause {
            Cause::Deadlock => "The statement and an applier thread wait for each other, by a server bug.",
            Cause::Streaming => {
                "The statement and the rollback of a streaming transaction wait for each other, by a server bug."
            }
            Cause::Lock => "The statement waits for a lock.",
            Cause::CommitOrder => {
                return format!(
                    "Node {node} is stuck: an applier (thread {thread}) waits for its turn to commit. By a server bug, \
                     that may never come after a streaming transaction has failed in a trigger."
                );
            }
            Cause::RowLock => {
                let holders = self.holders.iter().map(|id| format!("thread {id}")).collect::<Vec<_>>().join(", ");
                return format!(
                    "Node {node} is stuck: an applier (thread {thread}) waits for a row lock of {holders}. \
                     Its state is: {statement}."
                );
            }
        };
        format!("Node {node} is stuck in `{statement}` (thread {thread}). {why}")
    }
}

/// The news that a node's purge runs in a circle.
pub(crate) fn stopped_purge(node: &str) -> String {
    format!(
        "Purge has stopped on node {node}, most likely by the server bug MDEV-41450. If mariadbd keeps growing there, \
         restart it now, before memory runs out. Use `kill -9` if the shutdown hangs."
    )
}

/// A server that was killed in DDL would otherwise undo that DDL on the files of its donor (seen on 10.11.19).
const DISCARD_STATE_ADVICE: &str = "delete grastate.dat and ddl_recovery.log in the data folder";

fn names<'a>(stuck: impl Iterator<Item = &'a StuckNode>) -> String {
    stuck.map(|stuck| stuck.node.as_str()).collect::<Vec<_>>().join(" and ")
}
