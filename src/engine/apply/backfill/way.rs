//! Decides, before each attempt, how a row change is sent.
//!
//! | the row change | is sent |
//! |---|---|
//! | fits one write set | as written |
//! | fits, and keeps losing against clients | as written, behind a fence if that is short or accepted; with `row-by-row`, else in chunks |
//! | is larger | in chunks, behind the fences that the plan has for them; if it has no chunks, as written after `large-write-set` |

use super::retries::Retries;
use super::scope::Scope;
use super::unit::Unit;
use super::{dialect_of, objections};
use crate::cluster::ClusterError;
use crate::consent::{Question, Risk};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::step::standby_fence::{self, Need};
use crate::engine::planner::rows_examined;
use crate::plan::{PlannedStatement, RowWork, max_unchunked_rows};
use crate::reason_code::ReasonCode;

/// How many attempts a transaction gets before it counts as one that keeps losing.
const UNFENCED_ATTEMPTS: u32 = 2;
/// A server reads so many rows in the time in which it changes one.
const READ_PER_CHANGED_ROW: u64 = 10;

pub(super) enum Way<'a> {
    AsWritten,
    BehindFence,
    InChunks(Scope<'a>),
}

/// What the attempts at one unit have shown so far.
#[derive(Default)]
pub(super) struct Attempts {
    pub(super) retries: Retries,
    /// The server has counted more rows than one write set may hold.
    pub(super) is_too_large: bool,
    /// Why the unit must not run in chunks after all.
    pub(super) objection: Option<String>,
    /// What the user is asked if the last attempt loses too.
    pub(super) question: Option<Question>,
}

impl Attempts {
    pub(super) fn may_be_chunked(&self, unit: Unit<'_>) -> bool {
        unit.divisible().is_some() && self.objection.is_none()
    }
}

pub(super) async fn choose<'a>(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    unit: Unit<'a>,
    attempts: &mut Attempts,
) -> Result<Way<'a>, ClusterError> {
    let lost = attempts.retries.count();
    if let Some(rows) =
        unit.divisible().filter(|_| attempts.objection.is_none() && (lost == 0 || attempts.is_too_large))
        && let Some(scope) = Box::pin(scope_if_large(cx, open, unit, rows, attempts)).await?
    {
        return Ok(Way::InChunks(scope));
    }
    if lost == UNFENCED_ATTEMPTS {
        Box::pin(way_past_clients(cx, open, unit, attempts)).await
    } else {
        Ok(Way::AsWritten)
    }
}

/// Whether a statement that cannot run in chunks may be sent as one transaction.
pub(super) fn may_stay_whole(cx: &Context<'_>, statement: &PlannedStatement) -> bool {
    statement.rows().is_none_or(|rows| !rows.large)
        || cx.consent().allows(Risk::LargeWriteSet, &statement.source.subject())
}

/// The scope of a unit that is too large for one write set, and can run in chunks.
async fn scope_if_large<'a>(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    unit: Unit<'a>,
    rows: &'a RowWork,
    attempts: &mut Attempts,
) -> Result<Option<Scope<'a>>, ClusterError> {
    let (statement, is_planned) = (unit.last, unit.last.is_decided_by(ReasonCode::InChunks));
    // Chunks that the plan has not shown would cost a fence or a question, so only the server's own count calls for them.
    if !(is_planned || rows.chunks_freely() || attempts.is_too_large) {
        return Ok(None);
    }
    let Some(scope) = Box::pin(Scope::of(cx, open, unit)).await? else { return Ok(None) };
    if !attempts.is_too_large && scope.fits_one_write_set(cx.plan, open).await {
        return Ok(None);
    }
    let mut objection = Box::pin(objections::why_not_chunkable(&mut cx.nodes, cx.plan, open, statement)).await?;
    if objection.is_none() && !is_planned {
        objection = Box::pin(objections::why_not_unplanned(cx, statement, rows)).await?;
    }
    let Some(why) = objection else { return Ok(Some(scope)) };
    if !may_stay_whole(cx, statement) {
        let cause = format!(
            "Statement {} was not sent. It cannot run in chunks, because {why}. As one transaction it would hold the whole \
             cluster up.",
            statement.index
        );
        return Err(Question::new(Risk::LargeWriteSet, &statement.source.subject(), cause).into());
    }
    attempts.objection = Some(why);
    Ok(None)
}

/// The way for a unit that keeps losing. If each has an open question, it is tried as written until its attempts are used up.
async fn way_past_clients<'a>(
    cx: &mut Context<'_>,
    open: &mut MigrationSession,
    unit: Unit<'a>,
    attempts: &mut Attempts,
) -> Result<Way<'a>, ClusterError> {
    let (consent, subject) = (cx.consent(), unit.last.source.subject());
    let lost =
        format!("Statement {} has lost each attempt against clients that write the same rows.", unit.first.index);
    let fences = Vec::from_iter(unit.statements.iter().flat_map(|it| standby_fence::of(cx, it, Need::Conflicts)));
    let on_fence = if fences.is_empty() {
        None
    } else if let Err(question) = standby_fence::ask_about_triggers(cx, &lost) {
        Some(question)
    } else {
        let cause = format!("{lost} A fence would keep them out, but for longer than max_stall.");
        match consent.require(Question::new(Risk::WritesRejected, &subject, cause)) {
            Err(question) if !is_quick(cx, open, unit).await => Some(question),
            _ => return Ok(Way::BehindFence),
        }
    };
    let has_chunks = attempts.may_be_chunked(unit)
        && unit.divisible().is_some_and(|rows| objections::why_no_trial(cx, unit.last, rows).is_none())
        && Box::pin(objections::why_not_chunkable(&mut cx.nodes, cx.plan, open, unit.last)).await?.is_none();
    if has_chunks
        && consent.allows(Risk::RowByRow, &subject)
        && let Some(scope) = Box::pin(Scope::of(cx, open, unit)).await?
    {
        return Ok(Way::InChunks(scope));
    }
    attempts.question = match on_fence {
        Some(question) if has_chunks && question.site().is_none() => Some(question.or(Risk::RowByRow)),
        None if has_chunks => {
            let cause = format!(
                "{lost} No fence is possible. In chunks, a row whose primary key a client changes could be changed twice, or not \
                 at all."
            );
            Some(Question::new(Risk::RowByRow, &subject, cause))
        }
        question => question,
    };
    Ok(Way::AsWritten)
}

/// Whether a unit would be over within `max_stall`. Ten rows that fit any write set may still take a scan of a huge table.
async fn is_quick(cx: &Context<'_>, open: &mut MigrationSession, unit: Unit<'_>) -> bool {
    let mut examined = 0u64;
    for statement in unit.statements.iter().filter(|it| it.rows().is_some_and(|rows| !rows.lists_its_rows())) {
        let (sql, chunks) =
            ((&*statement.execute, dialect_of(cx.plan, statement)), statement.rows().and_then(|it| it.chunks.as_ref()));
        let explained = rows_examined(&mut open.session, sql, &statement.effect.tables, chunks).await;
        examined = examined.saturating_add(explained.or(statement.estimate.rows).unwrap_or(u64::MAX));
    }
    !unit.work().any(|rows| rows.large)
        && examined <= READ_PER_CHANGED_ROW * max_unchunked_rows(cx.plan.policy.max_stall)
}
