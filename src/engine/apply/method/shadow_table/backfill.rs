//! Before the swap: makes each shadow table, starts its mirror, backfills it, and compares it with its table.

use std::time::{Duration, Instant};

use super::journal::COPIED;
use super::{ShadowTableDriver, done};
use crate::engine::apply::context::{Context, failed, failed_by};
use crate::engine::apply::method::backfill::{self, is_lock_conflict};
use crate::engine::apply::method::old_snapshots;
use crate::engine::apply::method::value_proof::{Mismatch, compare_copy, not_begun, rows_in_the_way};
use crate::engine::apply::session::connection::NOT_KEPT;
use crate::engine::apply::step::blockers::wait_until_clear;
use crate::engine::apply::step::triggers::reload;
use crate::engine::apply::step::{preflight, write_watch};
use crate::engine::runtime::shadow_table::own_triggers::has_mirrors;
use crate::engine::runtime::shadow_table::preflight::leftover;
use crate::engine::runtime::shadow_table::sequence::{Halt, on_nodes};
use crate::plan::{Execution, KeyNames, PlannedStatement, RowWork, ShadowTable, StatementSource};
use crate::run::{Answer, Fault, FaultKind};

/// The most backfills of a table whose copy lacks rows. A cascade fires no trigger, and can move a row into a range already copied.
const ROUNDS: usize = 3;
/// How long a checksum comparison of table and shadow table stays valid. A later swap compares them again.
const PROOF_HOLDS: Duration = Duration::from_secs(2);

impl ShadowTableDriver<'_> {
    pub(super) async fn fill_all(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.outlive_statements(cx).await?;
        if self.is_swap_back() {
            return self.sequence.link_shadows(cx).await;
        }
        self.refuse_leftovers(cx).await?;
        let mut mirrored = 0;
        for table in self.tables {
            match on_nodes(cx, &table.shadow()).await? {
                0 => break,
                _ if self.is_mirrored(cx, table).await? => mirrored += 1,
                _ => {
                    cx.hint(format!("A node lacks the mirror of {}, so the copy begins again.", table.table));
                    self.undo(cx).await?;
                    mirrored = 0;
                    break;
                }
            }
        }
        if mirrored == 0 {
            self.preflight(cx).await?;
            let records = self.sequence.record_tables(cx).await?;
            COPIED.save(cx, &records).await?;
            self.sequence.link_early(cx).await?;
        }
        for (at, table) in self.tables.iter().enumerate() {
            if at >= mirrored {
                self.start_mirror(cx, table).await?;
            }
            if write_watch::ends_here(cx) {
                // The mirror now rejects rows that violate the new definition. Replay the earlier backfill to fix those before it.
                write_watch::catch_up(cx, false).await.map_err(Halt::Answer)?;
                preflight::late_checks(cx).await.map_err(Halt::Answer)?;
            }
            self.backfill_and_compare(cx, table).await?;
        }
        cx.proven = Some(Instant::now());
        Ok(())
    }

    /// Repeats the checksum comparison unless it is fresh: a TRUNCATE since then would have bypassed the mirror triggers.
    pub(super) async fn renew_proof(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        if cx.proven.take().is_some_and(|proven| proven.elapsed() < PROOF_HOLDS) {
            return Ok(());
        }
        for table in self.tables {
            if let Some(mismatch) =
                compare_copy(cx, &self.sequence.row_setup(table), &table.rows.checksums, &table.rows.compared).await?
            {
                return Err(mismatch.fault().into());
            }
        }
        Ok(())
    }

    /// Whether every node has the shadow table and the triggers that write to it.
    pub(super) async fn is_mirrored(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<bool, Halt> {
        for node in 0..cx.nodes.len() {
            if !has_mirrors(cx.observer(node).await?, table).await? {
                return Ok(false);
            }
        }
        Ok(on_nodes(cx, &table.shadow()).await? == cx.nodes.len())
    }

    /// Makes sure that a shadow table which exists is this run's own. A run of format 4 has no record to show that.
    async fn refuse_leftovers(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        if self.tables[0].key_names == KeyNames::Digests || COPIED.read(cx).await?.is_some() {
            return Ok(());
        }
        leftover(cx.nodes.writer_observer().await?, self.tables).await?.map_or(Ok(()), |why| Err(refused(&why)))
    }

    /// Checks for triggers, foreign keys and rows that would otherwise fail the change only after hours of copying.
    async fn preflight(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        if self.tables.iter().flat_map(|table| &table.alters).any(String::is_empty) {
            return Err(failed(NOT_KEPT).into());
        }
        if let Some(why) = self.objection(cx).await? {
            return Err(refused(&why));
        }
        // Skip the row checks if an earlier backfill is still to be replayed: it may fix the rows that they would find.
        for table in if write_watch::ends_here(cx) { &[] } else { self.tables } {
            if let Some(found) = rows_in_the_way(cx, &self.sequence.row_setup(table), &table.rows.irregular).await? {
                return Err(not_begun(&found).into());
            }
        }
        // The row checks may have taken long, and the next step alters these tables.
        if self.tables.iter().any(|table| !table.early.is_empty()) {
            done(wait_until_clear(cx).await)?;
        }
        Ok(())
    }

    async fn start_mirror(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        backfill::forget_mark(cx, table.statement).await?;
        self.sequence.make_draft(cx, table).await?;
        old_snapshots::before_mirror(cx).await?;
        // A refusal would say that nothing was made.
        if let Answer::Failed(fault) = wait_until_clear(cx).await {
            return Err(Fault { kind: FaultKind::Failed, ..fault }.into());
        }
        self.sequence.start_mirror(cx, table).await?;
        reload(cx, &table.table).await;
        Ok(())
    }

    async fn backfill_and_compare(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        let (setup, rows) = (self.sequence.row_setup(table), &table.rows);
        let mut round = 1;
        loop {
            self.backfill(cx, table).await?;
            self.link_to_itself(cx, table).await?;
            old_snapshots::note(cx).await?;
            if let Some(found) = rows_in_the_way(cx, &setup, &rows.irregular).await? {
                return Err(failed(found).into());
            }
            match compare_copy(cx, &setup, &rows.checksums, &rows.compared).await? {
                None => return Ok(()),
                Some(Mismatch::Count { table: all, copy }) if copy < all && round < ROUNDS => round += 1,
                Some(mismatch) => return Err(mismatch.fault().into()),
            }
            backfill::forget_mark(cx, table.statement).await?;
        }
    }

    /// Adds the self-referencing foreign keys that need a full shadow table, and applies the cascades that it missed without them.
    async fn link_to_itself(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        let shadow = table.shadow();
        for link in table.foreign_keys.iter().filter(|key| key.after_backfill).map(|key| &key.link) {
            self.sequence.link_to_itself(cx, table, link).await?;
            if let Some(sql) = link.missed_cascades(&shadow) {
                let mut session = cx.nodes.on_writer().await?;
                let done = backfill::tried(&mut session, &sql).await;
                session.close().await;
                done?;
            }
        }
        Ok(())
    }

    /// Copies the rows that the shadow table lacks, from the progress mark on.
    async fn backfill(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        let source = &self.statement.source;
        let session = source.session.iter().chain([&table.rows.settings]).cloned().collect();
        let work = RowWork::in_chunks(table.statement, table.rows.parts.clone());
        let statement = PlannedStatement {
            index: table.statement,
            source: StatementSource { session, database: Some(table.table.database.clone()), ..source.clone() },
            execute: table.rows.backfill.clone(),
            execution: Execution::Rows { rows: Box::new(RowWork { lock: Some(table.rows.lock.clone()), ..work }) },
            ..self.statement.clone()
        };
        loop {
            match backfill::in_chunks(cx, &statement).await {
                Ok(_) => return Ok(()),
                // A long transaction of a client is no reason to throw hours of copying away.
                Err(error) if is_lock_conflict(&error) => {
                    cx.run.reporter.waiting(&format!("Clients hold rows of {}.", table.table))
                }
                Err(error) if error.code().is_some() && !error.is_not_ready() => {
                    let text =
                        format!("A row of {} could not be copied, and the table is as it was: {error}", table.table);
                    return Err(failed_by(&error, text).into());
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

fn refused(why: &str) -> Halt {
    Fault::new(FaultKind::Refused, format!("The statement was not begun. {why}")).into()
}
