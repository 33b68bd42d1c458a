//! Which nodes have clients. On the others a statement can abort nobody, and needs no quiet moment.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{ClusterError, OWN_DATABASE, Session};

/// For how long a node without clients is not asked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Clients {
    /// The nodes on which the run has seen one. A client may connect for each request, so none is taken off.
    pub(crate) on: BTreeSet<usize>,
    asked: Option<Instant>,
    /// The sessions of the run and of its migration tool, by node and thread.
    own: Mutex<BTreeSet<(String, u64)>>,
}

impl Clients {
    pub(crate) fn disregard(&self, node: &str, thread: u64) {
        self.own.lock().unwrap_or_else(PoisonError::into_inner).insert((node.to_owned(), thread));
    }

    pub(crate) fn is_due(&self) -> bool {
        self.asked.is_none_or(|at| at.elapsed() > RECHECK_INTERVAL)
    }

    /// How many of a node's [`sessions`] are not the run's own.
    pub(crate) fn count(&self, name: &str, sessions: &[u64]) -> usize {
        let own = self.own.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.iter().filter(|thread| !own.contains(&(name.to_owned(), **thread))).count()
    }

    /// Takes the [`sessions`] of a node.
    pub(crate) fn note(&mut self, node: usize, name: &str, sessions: &[u64]) {
        if self.count(name, sessions) > 0 {
            self.on.insert(node);
        }
        self.asked = Some(Instant::now());
    }
}

/// The sessions that may be an application's. A balancer's health check chooses no database, and sends no query.
pub(crate) async fn sessions(observer: &mut Session) -> Result<Vec<u64>, ClusterError> {
    let sql = format!(
        "SELECT id FROM information_schema.processlist WHERE command IN ('Sleep', 'Query', 'Execute') AND user <> 'system \
         user' AND IFNULL(db <> '{OWN_DATABASE}', query_id > 0 AND user <> SUBSTRING_INDEX(USER(), '@', 1))"
    );
    observer.query(&sql).await?.column()
}
