//! What a roll holds while it goes on: the statement that is under way, and what it has noticed.

use std::collections::BTreeMap;

use tokio::task::{JoinHandle, JoinSet};
use tokio::time::Instant;

use crate::balancer::FleetSaved;
use crate::cluster::{ClusterError, Node, Outcome, Session};
use crate::run::Direction;

/// What a roll keeps in mind from one action to the next.
#[derive(Default)]
pub(super) struct Roll {
    /// The statement that runs in RSU.
    pub(super) flight: Option<Flight>,
    /// How often it was begun in vain.
    pub(super) attempts: u32,
    /// What was found in the balancers before each node was drained.
    pub(super) rotation: BTreeMap<String, FleetSaved>,
    /// The same of nodes that are back.
    pub(super) returned: BTreeMap<String, FleetSaved>,
    /// A load balancer has sent clients to the node that is out.
    pub(super) drain_was_lost: bool,
    /// It was said that a balancer has other settings than at the beginning.
    pub(super) settings_reported: bool,
    /// The node out of rotation that has lost the cluster, and since when.
    pub(super) lost: Option<(usize, Instant)>,
    /// The thread of the statement for which waiting clients were reported.
    pub(super) waiters_reported: Option<u32>,
    /// What the rows are being asked, for the survey that comes next.
    pub(super) rows: Asked,
}

/// A statement that was sent in RSU.
pub(super) struct Flight {
    pub(super) node: Node,
    pub(super) thread: u32,
    pub(super) statement: usize,
    pub(super) direction: Direction,
    pub(super) sql: String,
    pub(super) work: JoinHandle<(Session, Result<Outcome, ClusterError>)>,
    pub(super) gate: Option<Session>,
}

/// The nodes whose rows are being asked. Each answers with the first value that does not fit, or is not known to, in words.
pub(super) type Asked = JoinSet<(usize, Result<Option<String>, ClusterError>)>;
