//! The swap of shadow tables, the clean-up after it, and the rollback before it.

use std::time::{Duration, Instant};

use super::journal::{COPIED, HANDOVER, PROVEN};
use super::{ShadowTableDriver, done, site};
use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::method::backfill::forget_mark;
use crate::engine::apply::method::shadow_column::outlive_statements;
use crate::engine::apply::method::toi;
use crate::engine::apply::sender::blockers::wait_until_clear;
use crate::engine::apply::step::write_watch;
use crate::engine::apply::trigger_cache::reload;
use crate::engine::runtime::shadow_table::sequence::record::Handover;
use crate::engine::runtime::shadow_table::sequence::{Halt, Site, enter};
use crate::plan::CopyStage;
use crate::run::{Answer, Fault, FaultKind};

/// For how long the look at lock holders that precedes the swap is relied on.
const STAYS_CLEAR: Duration = Duration::from_secs(1);

impl ShadowTableDriver<'_> {
    pub(super) async fn hand_over(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.outlive_statements(cx).await?;
        if self.is_swapped(cx, cx.nodes.writer).await? {
            return Ok(());
        }
        // An earlier attempt may be hours old, so triggers and children are read anew.
        self.take_back(cx).await?;
        let handover = self.get_ready(cx).await?;
        HANDOVER.save(cx, &handover).await?;
        let swapped = self.prepare_and_rename(cx, &handover).await;
        write_watch::lower(cx).await;
        match &swapped {
            // The clean-up repeats this, and reports an error.
            Ok(()) => drop(self.sequence.release_parents(cx).await),
            // The run may stop for long. If this fails too, `resume` and `abort` repeat it.
            Err(Halt::Answer(Answer::Failed(_)) | Halt::Error(_)) => drop(self.take_back_unless_swapped(cx).await),
            Err(Halt::Answer(_)) => {}
        }
        swapped
    }

    async fn take_back_unless_swapped(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.outlive_statements(cx).await?;
        if cx.nodes_having(&self.tables[0].old()).await? == 0 { self.take_back(cx).await } else { Ok(()) }
    }

    pub(super) async fn check_mirrors(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        for table in self.tables {
            if !self.is_mirrored(cx, table).await? {
                let text = format!("Somebody has removed the mirror of {} on a node.", table.table);
                return Err(Fault::of_copy(text).into());
            }
        }
        Ok(())
    }

    /// Does all that may take long, and then records the tables' surroundings.
    async fn get_ready(&self, cx: &mut Context<'_>) -> Result<Handover, Halt> {
        let cleared = Instant::now();
        let copied = match COPIED.read(cx).await? {
            Some(copied) => copied,
            // A swap back has made no copy, and a run of format 4 no record.
            None => self.sequence.record_tables(cx).await?,
        };
        self.check_mirrors(cx).await?;
        if let Some(why) = self.objection(cx).await? {
            return Err(Fault::new(FaultKind::Refused, why).into());
        }
        Box::pin(self.follow(cx, CopyStage::BeforeSwap, &[])).await?;
        if cleared.elapsed() > STAYS_CLEAR {
            done(wait_until_clear(cx).await)?;
        }
        let mut handover = self.sequence.record(cx, copied).await?;
        handover.old_tables = self.tables_to_keep(cx).await?;
        handover.postpones_drop = self.should_postpone_drop(cx).await?;
        Ok(handover)
    }

    async fn prepare_and_rename(&self, cx: &mut Context<'_>, handover: &Handover) -> Result<(), Halt> {
        self.sequence.prepare(cx, handover).await?;
        // An earlier backfill is replayed on what clients have written since, and once more while triggers reject writes.
        if write_watch::ends_here(cx) {
            write_watch::catch_up(cx, false).await.map_err(Halt::Answer)?;
            write_watch::catch_up(cx, true).await.map_err(Halt::Answer)?;
        }
        self.sequence.prove_prepared(cx, handover).await?;
        cx.nodes.end_step().await?;
        cx.nodes.view().await?;
        if self.is_swap_back() {
            self.check_inflow(cx).await?;
        } else {
            self.check_proofs(cx).await?;
        }
        site::open_tables(cx).await;
        done(
            cx.without_purge(async |cx| {
                toi::send(cx, self.statement.index, self.sequence.rename(), &enter(&self.tables[0].table)).await
            })
            .await,
        )
    }

    pub(super) async fn finish_or_undo(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.outlive_statements(cx).await?;
        let swapped = cx.nodes_having(&self.tables[0].old()).await?;
        match HANDOVER.read(cx).await? {
            Some(handover) if handover.swapped || swapped == cx.nodes.len() => self.finish(cx, handover).await,
            _ if swapped == 0 => self.undo(cx).await,
            _ => {
                let old = self.tables[0].old();
                let text =
                    format!("The nodes do not have {old} as the run left it. Check on each which table is in use.");
                Err(Fault::new(FaultKind::Unknown, text).into())
            }
        }
    }

    async fn finish(&self, cx: &mut Context<'_>, mut handover: Handover) -> Result<(), Halt> {
        for table in self.tables {
            // The swap says IF EXISTS, so it passes over a shadow table that somebody has dropped at the last moment.
            if cx.nodes_having(&table.table).await? < cx.nodes.len() {
                let text = format!("A node lacks {} after the swap. Its rows are in {}.", table.table, table.retired());
                return Err(Fault::new(FaultKind::Unknown, text).into());
            }
        }
        handover.swapped = true;
        HANDOVER.save(cx, &handover).await?;
        self.sequence.finish(cx, &handover).await?;
        for (table, own) in self.tables.iter().zip(&handover.surroundings.triggers) {
            if table.back.is_some() || !own.is_empty() {
                reload(cx, &table.table).await;
            }
        }
        cx.nodes.end_step().await?;
        let difference = self.sequence.difference(cx, &handover).await?;
        self.forget_copy(cx).await?;
        if handover.postpones_drop {
            cx.hint("The replaced table is large. `schema purge` or the next run drops it.");
        } else {
            self.record_old_tables(cx, handover.old_tables).await?;
        }
        // The record goes in any case. No step could repair a difference, and the run must be able to end.
        HANDOVER.delete(cx).await?;
        let Some(difference) = difference else { return Ok(()) };
        let text = format!("The tables are swapped. {difference} Check that, and then run `schema resume`.");
        Err(Fault::new(FaultKind::Unknown, text).into())
    }

    /// Leaves the tables as they were before the change.
    pub(super) async fn undo(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.take_back(cx).await?;
        self.sequence.discard(cx).await?;
        cx.nodes.end_step().await?;
        self.record_old_tables(cx, Vec::new()).await?;
        Ok(self.forget_copy(cx).await?)
    }

    async fn take_back(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        let Some(handover) = HANDOVER.read(cx).await? else { return Ok(()) };
        self.sequence.take_back(cx, &handover).await?;
        cx.nodes.end_step().await?;
        Ok(HANDOVER.delete(cx).await?)
    }

    async fn forget_copy(&self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        for table in self.tables {
            forget_mark(cx, table.statement).await?;
            PROVEN.of(table).delete(cx).await?;
        }
        COPIED.delete(cx).await
    }

    /// Waits for statements that a killed run has left running, and until every node has applied them.
    pub(super) async fn outlive_statements(&self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        for name in self.tables.iter().map(|table| table.tag.as_str()).chain([self.tables[0].key_names.marker()]) {
            outlive_statements(&mut cx.nodes, name).await?;
        }
        for node in 0..cx.nodes.len() {
            cx.observer(node).await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
        }
        Ok(())
    }
}
