//! Announces and journals a statement that commits in chunks inside the tool's transaction, and reports its rows if
//! the tool does not commit.
//!
//! The journal has an early commit before its first chunk, and it counts as stranded until an entry settles it. So a kill of the
//! tool, or of this program, needs no entry.

use std::time::Duration;

use super::Migration;
use super::record::Entry;
use super::tool_session::ToolSession;
use crate::endpoint::run_once::{EarlyCommit, Target};
use crate::endpoint::{Change, digest};
use crate::engine::Signals;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::event::Event;
use crate::failure::{ExitCode, Failure};
use crate::text::thousands;

/// What the run and the dry run say of such a statement.
pub(crate) const NO_ROLLBACK: &str =
    "It cannot be rolled back: each chunk commits, although the tool has turned autocommit off.";

/// Names the rows of an early commit that the tool has not committed.
pub(super) fn describe_stranded(early: &EarlyCommit) -> String {
    let rows = early.rows.map_or_else(|| "Some".to_owned(), thousands);
    format!("{rows} rows stay changed in {}.", early.target)
}

impl Migration<'_> {
    /// Says and journals that a statement is about to commit early.
    pub(super) async fn begin_early_commit(
        &mut self,
        (change, session): (&Change, &ToolSession),
        sink: &mut dyn Listener,
    ) -> EarlyCommit {
        // The same statement gets another id each time that it runs.
        let place = self.command.as_ref().map(|it| (it.writer.run(), it.plans.len() + it.failed.len()));
        let early = EarlyCommit {
            id: digest(&change.sql, change.dialect, format!("{place:?}").as_bytes())[..8].to_owned(),
            digest: digest(&change.sql, change.dialect, &[]),
            target: Target::of(&change.sql, change.dialect, session.default_database()).unwrap_or_default(),
            ..EarlyCommit::default()
        };
        let text = format!("A large change of {} runs in chunks. {NO_ROLLBACK}", early.target);
        report_without_run(Event::Hint { node: None, text }, sink);
        self.record_early_commit(early.clone()).await;
        early
    }

    /// Journals how many rows its run has changed; `None` if that has failed. Returns it if the tool's transaction must hold it.
    pub(super) async fn finish_early_commit(&mut self, early: EarlyCommit, rows: Option<u64>) -> Option<EarlyCommit> {
        match rows {
            Some(1..) => {
                let early = EarlyCommit { rows, ..early };
                self.record_early_commit(early.clone()).await;
                return Some(early);
            }
            // It has stopped half-way, so no COMMIT of the tool can settle it.
            None if self.halted.is_some() => {}
            None | Some(0) => self.settle(&[early]).await,
        }
        None
    }

    async fn record_early_commit(&mut self, early: EarlyCommit) {
        self.note_unsettled(early.clone());
        self.record(Entry { early_commit: Some(early), ..Entry::default() }).await;
    }

    pub(super) fn note_unsettled(&mut self, early: EarlyCommit) {
        self.unsettled.retain(|other| other.id != early.id);
        self.unsettled.push(early);
    }

    /// Journals that these need no more care: the tool has committed, or a person has answered.
    pub(super) async fn settle(&mut self, early_commits: &[EarlyCommit]) {
        if early_commits.is_empty() {
            return;
        }
        let settled = Vec::from_iter(early_commits.iter().map(|early| early.id.clone()));
        self.unsettled.retain(|early| !settled.contains(&early.id));
        if let Some(command) = &mut self.command {
            command.changes_memory |= early_commits.iter().any(|early| early.is_inherited);
        }
        self.record(Entry { settled, ..Entry::default() }).await;
    }

    /// As [`Self::settle`], between two changes. A service must take the lease for that; if it cannot, it asks again after a restart.
    pub(super) async fn settle_under_lease(
        &mut self,
        early_commits: &[EarlyCommit],
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) {
        if self.command.is_none()
            && let Err(failure) = self.begin(Duration::ZERO, sink, signals).await
        {
            tracing::info!("{failure}");
        }
        self.settle(early_commits).await;
    }

    /// The failure for the early commits that are unsettled when the tool has ended.
    pub(super) fn take_stranded(&mut self) -> Option<Failure> {
        let rows = Vec::from_iter(self.unsettled.drain(..).map(|early| describe_stranded(&early)));
        let why = "They were committed in chunks, and the tool has not committed its transaction.";
        let then = "If the tool sends the same statement again, it is skipped. Another change of these rows needs your answer.";
        (!rows.is_empty()).then(|| Failure::new(ExitCode::Unknown, format!("{} {why}", rows.join(" "))).hint(then))
    }
}
