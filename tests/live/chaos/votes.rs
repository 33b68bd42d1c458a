//! Was a node voted out as inconsistent? Its error log says so, also after a restart has repaired it by a state transfer.

use std::fmt;
use std::path::PathBuf;

use galera_schema::sandbox::{Error, Sandbox};

use crate::support::{database, shared, until};

/// What a node logs that has lost a vote: it could not apply what the others could, or the other way round. A joiner that
/// cannot apply a write set leaves without a vote.
const VOTED_OUT: [&str; 4] =
    ["Inconsistency detected", "is inconsistent with group", "consistency compromized", "Failed to apply write set"];
const APPLY_FAILED: &str = "[ERROR] Slave SQL";
/// ER_SLAVE_CONVERSION_FAILED, as an applier logs it.
const CONVERSION_FAILED: &str = "error code: 1677";

/// The error logs of a cluster's nodes.
pub struct Votes(Vec<Log>);

struct Log {
    node: String,
    path: PathBuf,
    /// How many bytes were looked at.
    seen: usize,
    /// The last error of an applier among them.
    error: String,
}

/// A node was voted out.
pub struct Vote {
    pub node: String,
    /// The last error of its appliers before that.
    cause: String,
    line: String,
}

impl Votes {
    /// Leaves out what other tests have done to this cluster.
    pub fn from_now(sandbox: &Sandbox) -> Self {
        let logs = sandbox.nodes().iter().map(|node| {
            let path = node.my_cnf().with_file_name("error.log");
            Log { node: node.name().to_owned(), seen: std::fs::read(&path).unwrap().len(), path, error: String::new() }
        });
        Self(logs.collect())
    }

    pub fn since_last_look(&mut self) -> Vec<Vote> {
        self.0.iter_mut().flat_map(Log::votes).collect()
    }
}

impl Log {
    fn votes(&mut self) -> Vec<Vote> {
        let bytes = std::fs::read(&self.path).unwrap();
        let mut votes = Vec::new();
        // The server may be in the middle of the last line.
        for line in bytes[self.seen..].split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n")) {
            self.seen += line.len();
            let line = String::from_utf8_lossy(line).into_owned();
            if line.contains(APPLY_FAILED) {
                self.error = line;
            } else if VOTED_OUT.iter().any(|words| line.contains(words)) {
                votes.push(Vote { node: self.node.clone(), cause: self.error.clone(), line });
            }
        }
        // One vote takes several lines.
        votes.dedup_by(|one, other| one.cause == other.cause);
        votes
    }
}

impl Vote {
    /// Whether the node failed on a row whose column has another type.
    pub fn is_about_a_conversion(&self) -> bool {
        self.cause.contains(CONVERSION_FAILED)
    }
}

impl fmt::Display for Vote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} was voted out as inconsistent:\n{}{}", self.node, self.cause, self.line)
    }
}

/// Another release of Galera may use other words, and then no vote would be seen.
pub async fn votes_and_their_causes_are_seen() -> Result<(), Error> {
    let mut sandbox = shared().await;
    database(&sandbox, "votes").await;
    let nodes = sandbox.nodes();
    nodes[0].execute("create table votes.t (id int primary key, a int)").await?;
    let mut votes = Votes::from_now(&sandbox);
    let cases = [(2, "alter table t modify a bigint", true), (1, "insert into t values (1, 0)", false)];
    for (number, alone, conversion) in cases {
        let node = &nodes[number];
        node.execute_in("votes", &format!("set wsrep_sync_wait = 1; select 1; set wsrep_on = 0; {alone}")).await?;
        nodes[0].execute(&format!("insert into votes.t values ({number}, 0)")).await?;
        let mut seen = Vec::new();
        until("the node is voted out", || {
            seen.extend(votes.since_last_look().into_iter().filter(|vote| vote.node == node.name()));
            std::future::ready(!seen.is_empty())
        })
        .await;
        assert_eq!(seen[0].is_about_a_conversion(), conversion, "{}", seen[0]);
    }
    sandbox.discard();
    Ok(())
}
