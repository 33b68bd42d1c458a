//! What an operator does to one node: starts it again, wipes it, backs it up and restores it.

use std::path::Path;
use std::time::Duration;

use galera_schema::sandbox::Node;
use tempfile::TempDir;

use crate::faults::prepare_state_transfer;
use crate::servers::note;
use crate::sites::backup::{back_up_files, backup_info, run};
use crate::support::error_logs::BARRIER;

/// How a node has come to be Synced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Joined {
    AtOnce,
    /// Its incremental state transfer has failed at a barrier, and it was started again.
    AfterBarrier,
}

/// Starts a node until it is Synced, as a service manager does. Nothing here forces a full state transfer.
pub async fn start(node: &Node) -> Joined {
    let mut joined = Joined::AtOnce;
    for _ in 0..4 {
        prepare_state_transfer(node);
        let from = log(node).len();
        let has_met_a_barrier =
            || log(node)[from..].lines().any(|line| line.contains(BARRIER) && line.contains("ERROR"));
        // Its process stays after a failed transfer.
        let gives_up = async {
            while !log(node)[from..].contains("restart required") {
                tokio::time::sleep(Duration::from_millis(300)).await;
            }
        };
        let started = tokio::select! {
            started = node.start() => started.map_err(|error| error.to_string()),
            () = gives_up => Err(format!("{} has failed its state transfer.", node.name())),
        };
        match (started, has_met_a_barrier()) {
            (Ok(()), false) => return joined,
            (Ok(()), true) => panic!("{} is Synced although it has failed at a barrier", node.name()),
            (Err(_), true) => joined = Joined::AfterBarrier,
            (Err(why), false) => note(&format!("A node was started again: {why}")),
        }
        node.kill().await.unwrap();
    }
    panic!("{} does not join", node.name());
}

pub fn log(node: &Node) -> String {
    String::from_utf8_lossy(&std::fs::read(node.error_log()).unwrap_or_default()).into_owned()
}

/// Adds a line to the node's option file.
pub fn configure(node: &Node, line: &str) {
    let options = std::fs::read_to_string(node.my_cnf()).unwrap();
    std::fs::write(node.my_cnf(), format!("{options}\n{line}\n")).unwrap();
}

/// Empties the data folder of a node that is down.
pub fn wipe(node: &Node) {
    assert!(!node.is_running());
    for entry in std::fs::read_dir(node.data_dir()).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) }.unwrap();
    }
}

/// A prepared `mariadb-backup`.
pub struct Backup(TempDir);

impl Backup {
    pub async fn of(node: &Node) -> Self {
        let folder = tempfile::tempdir().unwrap();
        back_up_files(node, folder.path(), &["--galera-info"]).await;
        Self(folder)
    }

    /// Restores a node with the backup's position, so that it asks for an incremental state transfer.
    pub async fn restore(&self, node: &Node) {
        let position = backup_info(self.0.path(), "galera");
        let (cluster, seqno) = position[0].split_once(':').unwrap();
        self.restore_at(node, cluster, seqno).await;
    }

    /// Restores a node without a position. A cluster that it starts gets a new UUID.
    pub async fn restore_as_first(&self, node: &Node) {
        self.restore_at(node, "00000000-0000-0000-0000-000000000000", "-1").await;
    }

    async fn restore_at(&self, node: &Node, cluster: &str, seqno: &str) {
        wipe(node);
        let data = node.data_dir();
        let state = format!("version: 2.1\nuuid: {cluster}\nseqno: {seqno}\nsafe_to_bootstrap: 0\n");
        std::fs::write(data.join("grastate.dat"), state).unwrap();
        let [from, to] = [self.0.path(), &data].map(Path::to_str).map(Option::unwrap);
        run("sh", node, &["-ec", r#"cp -r "$0"/* "$1"; chown -R --reference="$1" "$1""#, from, to], b"").await;
    }
}
