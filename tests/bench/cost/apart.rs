//! Keeps the work of a drained node away from the nodes that serve, as machines of their own would.
//!
//! All nodes of a sandbox share one disk and the same processors. With `--apart` their data is in memory, and the tool and the thread
//! that runs DDL on a drained node get only processor time that nothing else wants. Everything that a run does on a node in service,
//! and all replication, runs as usual.

use std::process::Command;

use galera_schema::sandbox::Sandbox;
use serde_json::Value;
use tokio::runtime::Handle;

/// Where the data is.
pub const MEMORY: &str = "/dev/shm";

/// The thread of a server that runs a statement in RSU. It gets its priority back when this is dropped: the server keeps threads for
/// later clients.
pub struct DdlThread(String);

impl DdlThread {
    /// Follows one event of a run.
    pub fn follow(thread: &mut Option<Self>, event: &Value, sandbox: &Sandbox, runtime: &Handle) {
        const THREAD: &str = "SELECT TID FROM information_schema.PROCESSLIST WHERE @@wsrep_desync AND USER <> 'system user' \
            AND INFO REGEXP '^(ALTER|CREATE|DROP|OPTIMIZE) '";
        match (event["kind"].as_str(), event["node"].as_str().and_then(|name| sandbox.node(name))) {
            (Some("ddl_started"), Some(node)) => {
                *thread = runtime.block_on(node.value(THREAD)).unwrap().map(Self);
                thread.iter().for_each(|thread| thread.schedule("--idle"));
            }
            (Some("ddl_finished"), _) => *thread = None,
            _ => {}
        }
    }

    fn schedule(&self, policy: &str) {
        // It fails where the thread has ended.
        Command::new("chrt").args([policy, "--pid", "0", &self.0]).status().expect("chrt starts");
    }
}

impl Drop for DdlThread {
    fn drop(&mut self) {
        self.schedule("--other");
    }
}
