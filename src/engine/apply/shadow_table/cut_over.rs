//! The cut-over: from full shadow tables to tables that clients use, with their foreign keys.

use futures_util::future::LocalBoxFuture;

use super::journal::{COPIED, HANDOVER};
use super::{ShadowTableDriver, require_done, site};
use crate::cluster::ClusterError;
use crate::cluster::facts::table_ids;
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::sender::toi_statement::{LastCheck, ToiStatement};
use crate::engine::apply::trigger_cache;
use crate::engine::apply::watch::{catch_up, write_watch};
use crate::engine::shadow_table::sequence::record::Handover;
use crate::engine::shadow_table::sequence::{Halt, Site, session_setup_for};
use crate::plan::{CopyStage, Inflow, ShadowTable};
use crate::run::{Answer, Fault, FaultKind};

impl ShadowTableDriver<'_> {
    pub(super) async fn cut_over(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.wait_for_orphan_statements(&mut cx.nodes).await?;
        if self.is_swapped(cx, cx.nodes.writer).await? {
            return Ok(());
        }
        // An earlier attempt may be hours old, so triggers and children are read anew.
        self.undo_handover(cx).await?;
        catch_up::check(cx).await.map_err(Halt::Answer)?;
        let handover = cx.in_series(async |cx| self.get_ready(cx).await).await?;
        HANDOVER.save(cx, &handover).await?;
        let swapped = cx.in_series(async |cx| self.swap_in(cx, &handover).await).await;
        write_watch::lower(cx.pass, &mut cx.watcher).await;
        match &swapped {
            Ok(()) => trigger_cache::after_ddl(cx).await,
            Err(Halt::Answer(Answer::Unsure(_))) => {}
            // The run may stop for long. If this fails too, `resume` and `abort` repeat it.
            Err(_) => drop(self.undo_handover_unless_swapped(cx).await),
        }
        swapped
    }

    /// Does all that may take long, and then records the tables' surroundings.
    async fn get_ready(&self, cx: &mut Context<'_>) -> Result<Handover, Halt> {
        let copied = match COPIED.read(cx).await? {
            Some(copied) => copied,
            // A swap back has made no copy.
            None => self.sequence.record_tables(cx).await?,
        };
        self.check_mirrors(cx).await?;
        if let Some(why) = self.objection(&mut cx.nodes).await? {
            return Err(Fault::new(FaultKind::Refused, why).into());
        }
        Box::pin(self.run_stage(cx, CopyStage::BeforeSwap, &[])).await?;
        let mut handover = self.sequence.begin_handover(cx, copied).await?;
        handover.old_tables = self.tables_to_keep(&mut cx.nodes).await?;
        handover.postpones_drop = self.should_postpone_drop(&mut cx.nodes).await?;
        Ok(handover)
    }

    async fn swap_in(&self, cx: &mut Context<'_>, handover: &Handover) -> Result<(), Halt> {
        self.sequence.move_triggers(cx, handover).await?;
        // On busy tables each pause between two statements costs requests, so nothing comes between the keys and the RENAME.
        // Elsewhere each key waits for a quiet moment, and no fence should be up meanwhile.
        let is_busy = self.tables.iter().any(|table| cx.nodes.sender.is_busy(&table.table));
        if !is_busy {
            self.sequence.move_keys(cx, handover).await?;
        }
        // An earlier backfill is replayed on what clients have written since, and once more while triggers reject writes.
        if write_watch::ends_here(cx.pass) {
            catch_up::catch_up(cx, false).await.map_err(Halt::Answer)?;
            catch_up::catch_up(cx, true).await.map_err(Halt::Answer)?;
        }
        self.sequence.prove_prepared(cx, handover).await?;
        let still_mirrored = StillMirrored::note(&mut cx.nodes, self.tables).await?;
        if self.is_swap_back() {
            self.check_inflow(&mut cx.nodes, &cx.run).await?;
        }
        self.check_proofs(cx).await?;
        if is_busy {
            self.sequence.move_keys(cx, handover).await?;
        }

        site::open_tables(&mut cx.nodes, cx.pass).await;
        let (setup, rename) = (session_setup_for(&self.tables[0].table), self.sequence.swap_rename_sql());
        let swap = ToiStatement {
            last_check: Some(&still_mirrored),
            ..ToiStatement::of_pass(cx.pass, &setup, &rename).decisive()
        };
        require_done(swap.answer(cx.sender().in_toi(&swap).await))?;

        write_watch::lower(cx.pass, &mut cx.watcher).await;
        Box::pin(trigger_cache::between_statements(cx)).await;
        // The clean-up repeats this, and reports an error.
        let _ = self.sequence.restore_keys(cx, handover).await;
        Ok(())
    }

    async fn undo_handover_unless_swapped(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.wait_for_orphan_statements(&mut cx.nodes).await?;
        if cx.nodes_having(&self.tables[0].swap_evidence_table()).await? == 0 {
            self.undo_handover(cx).await
        } else {
            Ok(())
        }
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
}

/// The last check before the RENAME: all members are there, and no row has come or gone past the mirror during the waits.
struct StillMirrored {
    inflow: Inflow,
    /// InnoDB's ids of the tables on the writer. TRUNCATE fires no trigger, but gives a new id.
    ids: Vec<String>,
}

impl StillMirrored {
    async fn note(nodes: &mut Nodes, tables: &[ShadowTable]) -> Result<Self, ClusterError> {
        let mut ids = Vec::new();
        for table in tables.iter().flat_map(|table| [table.table.clone(), table.shadow()]) {
            ids.extend(table_ids(nodes.writer_observer().await?, &table).await?.iter().map(u64::to_string));
        }
        Ok(Self { inflow: nodes.trigger_bypass_signs().await?, ids })
    }
}

impl LastCheck for StillMirrored {
    fn verify<'f>(&'f self, nodes: &'f mut Nodes) -> LocalBoxFuture<'f, Result<(), SendError>> {
        Box::pin(async move {
            nodes.view().await?;
            let (count, ids) = (self.ids.len(), self.ids.join(","));
            let same_ids = format!(
                "SELECT COUNT(*) = {count} FROM information_schema.innodb_sys_tables WHERE FIND_IN_SET(table_id, '{ids}')"
            );
            if nodes.writer_observer().await?.query(&same_ids).await?.scalar()? == Some(true)
                && !nodes.trigger_bypass_signs().await?.has_moved_since(&self.inflow)
            {
                return Ok(());
            }
            let text =
                "The tables were not swapped. One was truncated or rebuilt just now, or has got rows by replication.";
            Err(SendError::Refused(Fault::new(FaultKind::Refused, text)))
        })
    }
}
