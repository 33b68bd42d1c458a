//! Before the swap: makes each shadow table, starts its mirror, backfills it, and compares it with its table.

use super::journal::COPIED;
use super::scan::Scan;
use super::{ShadowTableDriver, halt_for_chunk_error};
use crate::engine::apply::backfill;
use crate::engine::apply::backfill::table_copy::Copier;
use crate::engine::apply::context::migration_session::TEXT_NOT_JOURNALED;
use crate::engine::apply::context::{Context, failed};
use crate::engine::apply::step::value_proof::{copy_refusal, describe_found_rows};
use crate::engine::apply::step::{old_snapshots, preflight};
use crate::engine::apply::trigger_cache::reload;
use crate::engine::apply::watch::{catch_up, write_watch};
use crate::engine::shadow_table::own_triggers::has_mirrors;
use crate::engine::shadow_table::preflight::leftover;
use crate::engine::shadow_table::sequence::{Halt, Site};
use crate::event::ScanKind;
use crate::plan::{CopyStage, Link, ShadowTable};
use crate::run::{Fault, FaultKind};

impl ShadowTableDriver<'_> {
    pub(super) async fn fill_all(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.wait_for_orphan_statements(&mut cx.nodes).await?;
        let mirrored = if self.is_swap_back() { 0 } else { self.count_mirrors(cx).await? };
        Box::pin(self.run_stage(cx, CopyStage::Fill, &self.tables[..mirrored])).await
    }

    /// How many tables an earlier attempt has mirrored. A copy that lacks a part of its mirror is removed.
    async fn count_mirrors(&self, cx: &mut Context<'_>) -> Result<usize, Halt> {
        self.refuse_leftovers(cx).await?;
        let mut mirrored = 0;
        for table in self.tables {
            match cx.nodes_having(&table.shadow()).await? {
                0 => break,
                _ if self.is_mirrored(cx, table).await? => mirrored += 1,
                _ => {
                    cx.hint(format!("A node lacks the mirror of {}, so the copy begins again.", table.table));
                    self.undo(cx).await?;
                    // The GTIDs of an index build are used up.
                    (mirrored, cx.gtids) = (0, None);
                    break;
                }
            }
        }
        Ok(mirrored)
    }

    pub(super) async fn backfill(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        if write_watch::ends_here(cx.pass) {
            // The mirror now rejects rows that violate the new definition. Replay the earlier backfill to fix those before it.
            catch_up::catch_up(cx, false).await.map_err(Halt::Answer)?;
            preflight::late_checks(&cx.nodes, cx.pass).await.map_err(Halt::Answer)?;
        }
        let copied = Copier::open(&mut cx.nodes, cx.plan, self.statement, table).await?.copy_all(cx).await;
        copied.map_err(|error| halt_for_chunk_error(table, error))
    }

    pub(super) async fn begin(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.preflight(cx).await?;
        let records = self.sequence.record_tables(cx).await?;
        COPIED.save(cx, &records).await?;
        self.sequence.add_cascades_to_originals(cx).await
    }

    /// Whether every node has the shadow table and the triggers that write to it.
    pub(super) async fn is_mirrored(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<bool, Halt> {
        for node in 0..cx.nodes.len() {
            if !has_mirrors(cx.nodes.observer(node).await?, table).await? {
                return Ok(false);
            }
        }
        for written in table.claims().into_iter().chain([table.shadow()]) {
            if cx.nodes_having(&written).await? < cx.nodes.len() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes sure that a shadow table which exists is this run's own.
    async fn refuse_leftovers(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        if COPIED.read(cx).await?.is_some() {
            return Ok(());
        }
        let Some(why) = leftover(cx.nodes.writer_observer().await?, self.tables).await? else { return Ok(()) };
        // What a look at the nodes would find belongs to another run.
        Err(Fault { left_nothing: true, spoils_copy: true, ..refused(&why) }.into())
    }

    /// Checks for triggers, foreign keys and rows that would otherwise fail the change only after hours of copying.
    async fn preflight(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        if self.tables.iter().flat_map(|table| &table.alters).any(String::is_empty) {
            return Err(failed(TEXT_NOT_JOURNALED).into());
        }
        if let Some(why) = self.objection(&mut cx.nodes).await? {
            return Err(refused(&why).into());
        }
        // Skip the row checks if an earlier backfill is still to be replayed: it may fix the rows that they would find.
        for table in if write_watch::ends_here(cx.pass) { &[] } else { self.tables } {
            self.check_rows(cx, table).await?;
        }
        Ok(())
    }

    async fn check_rows(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        let checks = [&table.rows.irregular[..], &table.orphans].concat();
        if checks.is_empty() && table.rows.keyless.is_none() {
            return Ok(());
        }
        let mut scan =
            Scan::open(&cx.nodes, cx.plan, table, &self.sequence.row_setup(table), ScanKind::Preflight, (None, 0))
                .await?;
        loop {
            if let Some(found) = scan.describe_failing_rows(&checks).await? {
                return Err(copy_refusal(&found).into());
            }
            if let Some(ties) = table.rows.too_many_ties_check(&scan.range()) {
                let rows = scan.ask(&ties.sql).await?;
                if !rows.is_empty() {
                    return Err(copy_refusal(&describe_found_rows(&ties, &rows)).into());
                }
            }
            if scan.end().is_none() {
                scan.close().await;
                return Ok(());
            }
            let rows = scan.count().await?;
            scan.advance(cx, rows).await?;
        }
    }

    pub(super) async fn start_mirror(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        backfill::forget_mark(cx, table.statement).await?;
        cx.in_series(async |cx| self.sequence.make_draft(cx, table).await).await?;
        old_snapshots::before_mirror(cx).await?;
        cx.in_series(async |cx| self.sequence.start_mirror(cx, table).await).await?;
        reload(cx, &table.table).await;
        Ok(())
    }

    /// Adds a self-referencing foreign key, and applies the cascades that the shadow table has missed without it.
    pub(super) async fn link_to_itself(
        &self,
        cx: &mut Context<'_>,
        table: &ShadowTable,
        link: &Link,
    ) -> Result<(), Halt> {
        self.sequence.link_to_itself(cx, table, link).await?;
        if let Some(sql) = link.missed_cascades_repair(&table.shadow()) {
            let mut session = cx.nodes.writer_session().await?;
            let done = backfill::run_with_retries(&mut session, &sql).await;
            session.close().await;
            done?;
        }
        Ok(())
    }
}

fn refused(why: &str) -> Fault {
    Fault::new(FaultKind::Refused, format!("The statement was not begun. {why}"))
}
