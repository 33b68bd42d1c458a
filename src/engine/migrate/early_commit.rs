//! Announces and journals a statement that commits in chunks inside the tool's transaction, and resets or reports its rows if
//! the tool does not commit.
//!
//! The journal has an early commit before its first chunk, and it counts as stranded until an entry settles it. So a kill of the
//! tool, or of this program, needs no entry.

use std::time::Duration;

use super::Migration;
use super::record::Entry;
use super::tool_session::ToolSession;
use crate::endpoint::run_once::{EarlyCommit, Reset, Target};
use crate::endpoint::{Change, Endpoint, digest};
use crate::engine::Signals;
use crate::engine::apply::context::fingerprints::{Fill, Fingerprints, MOST_FINGERPRINTS};
use crate::engine::apply::context::tool_request::ToolRequest;
use crate::engine::planner::Request;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::event::Event;
use crate::failure::{ExitCode, Failure};
use crate::migration::Text;
use crate::plan::{FillReset, Plan, PlannedStatement, Replay, ReplayedUpdate};
use crate::sql::without_secrets;
use crate::text::thousands;

/// What the run and the dry run say of such a statement.
pub(crate) const NO_ROLLBACK: &str =
    "It cannot be rolled back: each chunk commits, although the tool has turned autocommit off.";

/// Whether a row change can run in chunks. For no other is it worth taking the tool's rollback away.
pub(super) fn is_chunkable(statement: &PlannedStatement) -> bool {
    statement.rows().is_some_and(|rows| rows.parts.is_some() && rows.whole.is_none())
}

/// How the plan's row change is taken back, if that is a fill of new columns whose values can be told from those of clients.
pub(super) fn reset_of(plan: &Plan) -> Option<&FillReset> {
    let statement = plan.statements.last().filter(|it| it.estimate.rows.unwrap_or(0) <= MOST_FINGERPRINTS)?;
    statement.rows()?.reset.as_ref()
}

/// The fill whose fingerprints the reset of the plan's row change needs.
pub(super) fn fill_to_reset(plan: &Plan, id: &str) -> Option<Fill> {
    let statement = plan.statements.last()?;
    let replay = Replay {
        statement: statement.index,
        updates: vec![ReplayedUpdate { sql: statement.execute.clone(), parts: statement.rows()?.parts.clone()? }],
        columns: reset_of(plan)?.columns.clone(),
        where_null: None,
        copies: None,
        draws_defaults: false,
        records_own_writes: false,
    };
    Some(Fill { id: id.to_owned(), replay, earlier: None, dialect: plan.dialect() })
}

/// What the fill of an early commit has stored. Its reset leaves any other value alone.
pub(super) struct Stored {
    fill: Fill,
    fingerprints: Fingerprints,
}

impl Stored {
    pub(super) fn new(fill: Fill, of_chunks: Vec<u64>) -> Self {
        let fingerprints = Fingerprints::default();
        fingerprints.add(&fill.id, of_chunks);
        Self { fill: Fill { earlier: None, ..fill }, fingerprints }
    }
}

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
        plan: &Plan,
        sink: &mut dyn Listener,
    ) -> EarlyCommit {
        let reset = reset_of(plan)
            .map(|it| Reset { script: session.script(&it.sql), sent: without_secrets(&change.sql).into_owned() });
        // The same statement gets another id each time that it runs.
        let place = self.command.as_ref().map(|it| (it.writer.run(), it.plans.len() + it.failed.len()));
        let early = EarlyCommit {
            id: digest(&change.sql, change.dialect, format!("{place:?}").as_bytes())[..8].to_owned(),
            digest: digest(&change.sql, change.dialect, &[]),
            target: Target::of(&change.sql, change.dialect, session.default_database()).unwrap_or_default(),
            reset,
            ..EarlyCommit::default()
        };
        if early.reset.is_none() {
            let text = format!("A large change of {} runs in chunks. {NO_ROLLBACK}", early.target);
            report_without_run(Event::Hint { node: None, text }, sink);
        }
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

    /// Takes back the fills of a transaction that the tool has not committed. Returns whether no row stays changed.
    pub(super) async fn reset_fills(
        &mut self,
        early_commits: &[EarlyCommit],
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> bool {
        for early in early_commits.iter().rev() {
            let Some(reset) = early.reset.as_ref().filter(|_| self.halted.is_none()) else { return false };
            if let Err(failure) = self.reset(early, reset, endpoint, sink, signals).await {
                tracing::warn!("The fill of {} could not be rolled back. {}", early.target, failure.message);
                return false;
            }
            let text = format!(
                "The tool has not committed its fill of {}, so those columns are reset. Values of clients stay.",
                early.target
            );
            report_without_run(Event::Hint { node: None, text }, sink);
            endpoint.run_once().stranded.retain(|other| other.id != early.id);
            self.sources.take_back(&early.digest);
            self.settle(std::slice::from_ref(early)).await;
        }
        true
    }

    async fn reset(
        &mut self,
        early: &EarlyCommit,
        reset: &Reset,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), Failure> {
        let Some(Stored { fill, fingerprints }) = self.stored.remove(&early.id) else {
            return Err(Failure::refused("Its values cannot be told from those of clients."));
        };
        if !self.sources.is_untouched(&fill, &fingerprints).await {
            // The reset skips whole rows, so beside a client's value it would leave the fill's value in another column.
            if fill.replay.columns.len() > 1 {
                return Err(Failure::refused("Clients have stored values in its columns, which a reset would erase."));
            }
            self.inexact_resets.push(early.target.to_string());
        }
        let database = Some(early.target.database.clone()).filter(|name| !name.is_empty());
        let request = Request {
            consent: self.terms.consent.clone(),
            ..Request::new(vec![Text::new(Text::OF_A_TOOL, reset.script.clone())], database)
        };
        let of_tool = ToolRequest { fill: Some(fill), fingerprints, takes_chunks: true, ..ToolRequest::default() };
        self.roll_back((request, of_tool), Some(reset.sent.clone()), endpoint, sink, signals).await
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
        self.stored.retain(|id, _| !settled.contains(id));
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

    /// The failure for the early commits that are unsettled when the tool has ended, or that could not be taken back exactly.
    pub(super) fn take_stranded(&mut self) -> Option<Failure> {
        self.stored.clear();
        let inexact = std::mem::take(&mut self.inexact_resets);
        if self.unsettled.is_empty() && !inexact.is_empty() {
            let text = format!(
                "Clients have used {} while the tool's fill was not committed, and it was rolled back.",
                inexact.join(" and ")
            );
            let check = "Check that column. Values that differ from the fill's were kept, also where a client has computed them from the fill's, or \
                         has moved the row. A value that equals the fill's was reset.";
            return Some(Failure::new(ExitCode::Unknown, text).hint(check));
        }
        let rows = Vec::from_iter(self.unsettled.drain(..).map(|early| describe_stranded(&early)));
        let why = "They were committed in chunks, and the tool has not committed its transaction.";
        let then = "If the tool sends the same statement again, it is skipped. Another change of these rows needs your answer.";
        (!rows.is_empty()).then(|| Failure::new(ExitCode::Unknown, format!("{} {why}", rows.join(" "))).hint(then))
    }
}
