//! Since when each fence rejects ordinary writes, and when the run has last got on behind them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::run::Fenced;
use crate::sql::TableName;

/// Clones share it, so that the fences can be timed while an action holds the run's context.
#[derive(Clone, Default)]
pub(crate) struct FenceClock(Arc<Mutex<Times>>);

#[derive(Default)]
struct Times {
    /// By the name of each fence's lock.
    raised: BTreeMap<String, (Fenced, Instant)>,
    progressed: Option<Instant>,
    /// The node and the thread of the migration's session.
    session: Option<(String, u32)>,
}

/// The fences at one moment.
pub(crate) struct Reading {
    pub(crate) fences: Vec<Fenced>,
    /// For how long the oldest has been up.
    pub(crate) age: Duration,
    pub(crate) since_progress: Duration,
    pub(crate) session: Option<(String, u32)>,
}

impl FenceClock {
    fn times(&self) -> MutexGuard<'_, Times> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn start(&self, lock: &str, table: &TableName) {
        let fenced = Fenced { table: table.to_string(), since: jiff::Timestamp::now().strftime("%F %T").to_string() };
        self.times().raised.entry(lock.to_owned()).or_insert((fenced, Instant::now()));
        self.note_progress();
    }

    pub(super) fn stop(&self, lock: &str) {
        self.times().raised.remove(lock);
    }

    pub(super) fn stop_all(&self) {
        self.times().raised.clear();
    }

    pub(crate) fn note_progress(&self) {
        self.times().progressed = Some(Instant::now());
    }

    pub(crate) fn follow_session(&self, node: &str, thread: u32) {
        self.times().session = Some((node.to_owned(), thread));
    }

    /// `None` while no fence is up.
    pub(crate) fn read(&self) -> Option<Reading> {
        let times = self.times();
        let mut raised = Vec::from_iter(times.raised.values());
        raised.sort_by_key(|(fenced, since)| (&fenced.table, *since));
        raised.dedup_by_key(|(fenced, _)| &fenced.table);
        Some(Reading {
            age: raised.iter().map(|(_, since)| since.elapsed()).max()?,
            fences: raised.into_iter().map(|(fenced, _)| fenced.clone()).collect(),
            since_progress: times.progressed?.elapsed(),
            session: times.session.clone(),
        })
    }
}
