//! What the nodes' error logs say of votes and BF-BF conflicts. They keep it also after a restart has repaired a node.

use std::fmt;
use std::path::PathBuf;

use galera_schema::sandbox::Sandbox;

/// What a node logs that has lost a vote: it could not apply what the others could, or the other way round. A joiner
/// that cannot apply a write set leaves without a vote.
///
/// "initiates vote" is not among them. DDL that fails alike on all nodes starts a vote too, and nobody loses that one.
const VOTED_OUT: [&str; 4] =
    ["Inconsistency detected", "is inconsistent with group", "consistency compromized", "Failed to apply write set"];
/// Two threads that may not be aborted want the same lock (`wsrep_handle_mdl_conflict` in `sql/wsrep_mysqld.cc`).
/// "MDL conflict .. solved by abort" is harmless: there a client has given way.
const BF_CONFLICT: &str = "BF-BF";
const APPLY_FAILED: &str = "[ERROR] Slave SQL";
/// ER_SLAVE_CONVERSION_FAILED, as an applier logs it.
const CONVERSION_FAILED: &str = "error code: 1677";
/// How the name of the table begins on which a node fails that has missed a step outside of replication.
pub const BARRIER: &str = "sst_required";

/// The error logs of a cluster's nodes.
pub struct ErrorLogs(Vec<Log>);

struct Log {
    node: String,
    path: PathBuf,
    /// How many bytes were looked at.
    seen: usize,
    /// The last error of an applier among them.
    error: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    VotedOut,
    /// The node could not apply the row of a [`BARRIER`].
    KeptOut,
    BfConflict,
}

pub struct Incident {
    pub node: String,
    pub harm: Harm,
    /// The last error of the node's appliers before it.
    cause: String,
    line: String,
}

impl ErrorLogs {
    pub fn of(sandbox: &Sandbox) -> Self {
        let mut logs = Self(Vec::new());
        logs.add_new_nodes(sandbox);
        logs
    }

    pub fn add_new_nodes(&mut self, sandbox: &Sandbox) {
        for node in sandbox.nodes() {
            if self.0.iter().all(|log| log.node != node.name()) {
                self.0.push(Log {
                    node: node.name().to_owned(),
                    path: node.error_log(),
                    seen: 0,
                    error: String::new(),
                });
            }
        }
    }

    /// What has happened since the last call.
    pub fn new_incidents(&mut self) -> Vec<Incident> {
        self.0.iter_mut().flat_map(Log::new_incidents).collect()
    }
}

impl Log {
    fn new_incidents(&mut self) -> Vec<Incident> {
        // A signal takes sandboxes down under their tests.
        let Ok(bytes) = std::fs::read(&self.path) else { return Vec::new() };
        let mut incidents = Vec::new();
        // The server may be in the middle of the last line.
        for line in bytes[self.seen..].split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n")) {
            self.seen += line.len();
            let line = String::from_utf8_lossy(line).into_owned();
            if line.contains(APPLY_FAILED) {
                self.error = line;
            } else if let Some(harm) = harm(&line, &self.error) {
                incidents.push(Incident { node: self.node.clone(), harm, cause: self.error.clone(), line });
            }
        }
        // One incident takes several lines.
        incidents.dedup_by(|one, other| one.harm == other.harm && one.cause == other.cause);
        incidents
    }
}

fn harm(line: &str, cause: &str) -> Option<Harm> {
    if line.contains(BF_CONFLICT) {
        return Some(Harm::BfConflict);
    }
    let harm = if cause.contains(BARRIER) { Harm::KeptOut } else { Harm::VotedOut };
    VOTED_OUT.iter().any(|words| line.contains(words)).then_some(harm)
}

impl Incident {
    /// Whether the node was voted out for a row whose column has another type.
    pub fn is_about_a_conversion(&self) -> bool {
        self.harm == Harm::VotedOut && self.cause.contains(CONVERSION_FAILED)
    }
}

impl fmt::Display for Incident {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, cause, line, .. } = self;
        match self.harm {
            Harm::VotedOut => write!(f, "{node} was voted out as inconsistent:\n{cause}{line}"),
            Harm::KeptOut => write!(f, "{node} has failed at a barrier:\n{cause}{line}"),
            Harm::BfConflict => write!(f, "{node} had a BF-BF conflict:\n{line}"),
        }
    }
}
