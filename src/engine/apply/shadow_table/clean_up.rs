//! The clean-up after a swap of shadow tables, and the rollback before it.

use super::ShadowTableDriver;
use super::journal::{COPIED, HANDOVER, PROVEN};
use crate::cluster::ClusterError;
use crate::engine::apply::backfill::forget_mark;
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::orphans::wait_for_statements_naming;
use crate::engine::apply::trigger_cache::reload;
use crate::engine::shadow_table::sequence::record::Handover;
use crate::engine::shadow_table::sequence::{Halt, Site};
use crate::run::{Fault, FaultKind};

impl ShadowTableDriver<'_> {
    pub(super) async fn finish_or_undo(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.wait_for_orphan_statements(&mut cx.nodes).await?;
        let swapped = cx.nodes_having(&self.tables[0].swap_evidence_table()).await?;
        match HANDOVER.read(cx).await? {
            Some(handover) if handover.swapped || swapped == cx.nodes.len() => self.finish(cx, handover).await,
            _ if swapped == 0 => self.undo(cx).await,
            _ => {
                let old = self.tables[0].swap_evidence_table();
                let text =
                    format!("The nodes do not have {old} as the run left it. Check on each which table is in use.");
                Err(Fault::new(FaultKind::Unknown, text).into())
            }
        }
    }

    async fn finish(&self, cx: &mut Context<'_>, mut handover: Handover) -> Result<(), Halt> {
        for table in self.tables {
            // The swap says IF EXISTS, so it skips a shadow table that somebody has dropped at the last moment.
            if cx.nodes_having(&table.table).await? < cx.nodes.len() {
                let text = format!(
                    "A node lacks {} after the swap. Its rows are in {}.",
                    table.table,
                    table.original_after_swap()
                );
                return Err(Fault::new(FaultKind::Unknown, text).into());
            }
        }
        handover.swapped = true;
        HANDOVER.save(cx, &handover).await?;
        cx.in_series(async |cx| self.sequence.finish(cx, &handover).await).await?;
        for (table, own) in self.tables.iter().zip(&handover.surroundings.triggers) {
            if table.back.is_some() || !own.is_empty() {
                reload(cx, &table.table).await;
            }
        }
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
        self.undo_handover(cx).await?;
        cx.in_series(async |cx| self.sequence.discard(cx).await).await?;
        self.record_old_tables(cx, Vec::new()).await?;
        Ok(self.forget_copy(cx).await?)
    }

    pub(super) async fn undo_handover(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        let Some(handover) = HANDOVER.read(cx).await? else { return Ok(()) };
        cx.in_series(async |cx| self.sequence.undo_handover(cx, &handover).await).await?;
        Ok(HANDOVER.delete(cx).await?)
    }

    async fn forget_copy(&self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        for table in self.tables {
            forget_mark(cx, table.statement).await?;
            PROVEN.for_table(table).delete(cx).await?;
        }
        COPIED.delete(cx).await
    }

    /// Waits for statements that a killed run has left running, and until every node has applied them.
    pub(super) async fn wait_for_orphan_statements(&self, nodes: &mut Nodes) -> Result<(), Halt> {
        for name in self.tables.iter().map(|table| table.tag.as_str()).chain([self.tables[0].key_names.marker()]) {
            wait_for_statements_naming(nodes, name).await?;
        }
        Ok(nodes.catch_up().await?)
    }
}
