//! What the sender knows from one statement to the next.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::purge_pause::PurgePause;
use crate::cluster::Session;
use crate::cluster::facts::streaming::RECENT_STREAMING_WINDOW;
use crate::plan::{AfterDrainTimeout, Policy};
use crate::sql::{SessionSetup, TableName};

/// The search for a quiet moment on a table that is known to be busy. It notices when the clients have gone.
const BRIEF_SEARCH: Duration = Duration::from_millis(300);
/// For how long after clients were aborted the next statement goes without any search.
const BACK_TO_BACK: Duration = Duration::from_millis(500);
/// For how long a look at the blockers is relied on.
const BLOCKER_CHECK_VALID_FOR: Duration = Duration::from_secs(1);
/// The bounds of one wait for a table. Within them it is half of `max_stall`.
const WAIT: (Duration, Duration) = (Duration::from_millis(10), Duration::from_millis(500));
/// After so many waits that have timed out in a row, the clients' transactions count as too long for another.
const MAX_TIMED_OUT_WAITS: u32 = 2;

/// What the sender has seen of streaming clients.
pub(crate) struct Streaming {
    /// Up to this moment an IST barrier may have written the log, also that of an earlier command.
    pub(crate) last_barrier: Instant,
    pub(crate) last_seen: Option<Instant>,
}

impl Streaming {
    fn new() -> Self {
        Self { last_barrier: Instant::now(), last_seen: None }
    }

    pub(crate) fn note_barrier(&mut self) {
        self.last_barrier = Instant::now();
    }

    pub(crate) fn is_recent(&self) -> bool {
        self.last_seen.is_some_and(|at| at.elapsed() < RECENT_STREAMING_WINDOW)
    }
}

pub(crate) struct SenderState {
    pub(crate) quiet_wait: Duration,
    pub(crate) max_stall: Duration,
    pub(crate) drain_timeout: Duration,
    pub(crate) closes_blockers: bool,
    pub(crate) purge: PurgePause,
    pub(crate) streaming: Streaming,
    pub(crate) is_in_series: bool,
    /// The sessions that the series has opened for its own statements, each with its setup.
    pub(crate) sessions: Vec<(SessionSetup, Session)>,
    /// The number and the duration of a statement that the other nodes may still be applying.
    pub(crate) unsettled: Option<(usize, Duration)>,
    /// When no session was last seen to block these tables.
    pub(crate) cleared: Option<(Instant, BTreeSet<TableName>)>,
    /// The tables that have had no quiet moment.
    pub(crate) busy: BTreeSet<TableName>,
    /// When a statement last ended that has aborted clients.
    pub(crate) aborted_at: Option<Instant>,
    /// The longest that a statement in TOI has taken, and the number of the plan's statement that it served.
    pub(crate) longest_stall: (Duration, usize),
    /// When the nodes were last asked for SQL threads, and those were stopped.
    pub(crate) replication_checked: Option<Instant>,
    /// When the nodes were last seen to agree on the tables of a batch's row changes.
    pub(crate) sound_tables: BTreeMap<TableName, Instant>,
    /// The helper tables that are known to exist.
    pub(crate) helper_tables: BTreeSet<String>,
    waits_in_vain: u32,
}

impl SenderState {
    pub(crate) fn new(policy: &Policy) -> Self {
        Self {
            quiet_wait: policy.quiet_wait,
            max_stall: policy.max_stall,
            drain_timeout: policy.drain_timeout,
            closes_blockers: policy.after_drain_timeout == AfterDrainTimeout::CloseAll,
            purge: PurgePause::default(),
            streaming: Streaming::new(),
            is_in_series: false,
            sessions: Vec::new(),
            unsettled: None,
            cleared: None,
            busy: BTreeSet::new(),
            aborted_at: None,
            longest_stall: (Duration::ZERO, 0),
            replication_checked: None,
            sound_tables: BTreeMap::new(),
            helper_tables: BTreeSet::new(),
            waits_in_vain: 0,
        }
    }

    /// A resumed run waits for blockers as its plan says, and not as today's configuration does.
    pub(crate) fn wait_as_planned(&mut self, policy: &Policy) {
        self.drain_timeout = policy.drain_timeout;
        self.closes_blockers = policy.after_drain_timeout == AfterDrainTimeout::CloseAll;
    }

    /// Also ends a series whose action was cancelled.
    pub(crate) async fn end_series(&mut self) {
        (self.is_in_series, self.replication_checked) = (false, None);
        self.purge.end().await;
        self.close_sessions().await;
    }

    pub(crate) async fn close_sessions(&mut self) {
        for (_, session) in std::mem::take(&mut self.sessions) {
            session.close().await;
        }
    }

    pub(crate) fn is_busy(&self, table: &TableName) -> bool {
        self.busy.contains(table)
    }

    pub(crate) fn is_back_to_back(&self) -> bool {
        self.aborted_at.is_some_and(|at| at.elapsed() < BACK_TO_BACK)
    }

    /// Whether another statement of the series is to follow at once.
    pub(crate) fn is_hurried(&self) -> bool {
        self.is_in_series && self.is_back_to_back()
    }

    /// How long to search for a quiet moment on these tables, if `longest` is allowed.
    pub(crate) fn search_time(&self, tables: &BTreeSet<TableName>, longest: Duration) -> Duration {
        if self.busy.is_disjoint(tables) {
            longest
        } else if self.is_back_to_back() {
            Duration::ZERO
        } else {
            BRIEF_SEARCH.min(longest)
        }
    }

    pub(crate) fn note_clear(&mut self, tables: impl IntoIterator<Item = TableName>) {
        self.cleared = Some((Instant::now(), tables.into_iter().collect()));
    }

    pub(crate) fn is_clear(&self, tables: &BTreeSet<TableName>) -> bool {
        // A look between two statements of a cut-over would let transactions gather again.
        let longest = if self.is_back_to_back() { 2 * BLOCKER_CHECK_VALID_FOR } else { BLOCKER_CHECK_VALID_FOR };
        self.cleared.as_ref().is_some_and(|(at, cleared)| at.elapsed() < longest && tables.is_subset(cleared))
    }

    /// How long clients may be held up while a lock waits for their table.
    pub(crate) fn longest_wait(&self) -> Duration {
        (self.max_stall / 2).clamp(WAIT.0, WAIT.1)
    }

    pub(crate) fn is_wait_promising(&self) -> bool {
        self.waits_in_vain < MAX_TIMED_OUT_WAITS
    }

    pub(crate) fn note_wait(&mut self, has_got_table: bool) {
        self.waits_in_vain = if has_got_table { 0 } else { self.waits_in_vain + 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tables(name: &str) -> BTreeSet<TableName> {
        [TableName::new("app", name)].into()
    }

    #[test]
    fn only_a_busy_table_gets_a_shorter_search() {
        let (mut state, whole) = (SenderState::new(&Policy::default()), Duration::from_secs(5));
        state.busy = tables("busy");
        assert_eq!(["busy", "calm"].map(|name| state.search_time(&tables(name), whole)), [BRIEF_SEARCH, whole]);
        state.aborted_at = Some(Instant::now() + Duration::from_secs(3600));
        assert_eq!(["busy", "calm"].map(|name| state.search_time(&tables(name), whole)), [Duration::ZERO, whole]);
    }
}
