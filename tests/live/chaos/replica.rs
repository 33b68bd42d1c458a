//! A replica that is stopped for a round, and then reads from a node's binary log what the faults have left there.

use galera_schema::sandbox::Sandbox;

use crate::sites::backup::{Copy, dump};

pub struct StoppedReplica {
    copy: Copy,
    /// Its node, and the process of that node when the round began.
    source: (usize, Option<i32>),
}

impl StoppedReplica {
    pub async fn of(sandbox: &Sandbox, seed: u64) -> Self {
        let source = (seed / 3) as usize % sandbox.nodes().len();
        let node = &sandbox.nodes()[source];
        Self { copy: Copy::of(&dump(node).await, 101).await, source: (source, node.pid()) }
    }

    /// Says what was seen.
    pub async fn ends_equal(self, sandbox: &Sandbox) -> String {
        let node = &sandbox.nodes()[self.source.0];
        // A crash or a state transfer leaves a gap in that node's log, with any DDL or none.
        if node.pid() != self.source.1 {
            return format!("the replica has lost {}", node.name());
        }
        self.copy.follow(sandbox, node).await;
        self.copy.catch_up(node).await;
        self.copy.assert_equal(node, "the replica").await;
        format!("a replica of {} is equal", node.name())
    }
}
