//! Keeps the old tables of a swap current, swaps them back, and drops them.
//!
//! A kept table is the shadow table of the revert, already full and mirrored. So the swap back is the usual swap: only the
//! backfill is left out.

use std::collections::BTreeMap;

use super::ShadowTableDriver;
use crate::cluster::ClusterError;
use crate::cluster::facts::{Tables, table_ids, tables};
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::gtid::Reserved;
use crate::engine::apply::sender::toi_statement::ToiStatement;
use crate::engine::apply::sender::{Sender, binlog};
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::shadow_table::old_tables;
use crate::engine::shadow_table::own_triggers::temporary_trigger_names;
use crate::engine::shadow_table::sequence::{Halt, rename_table, session_setup_for};
use crate::engine::shadow_table::surroundings::definition;
use crate::ordering::NodeDdl;
use crate::plan::facts::TableFacts;
use crate::plan::{OldTable, RevertibleSwap, ShadowTable, SwapId};
use crate::run::{Answer, Fault};
use crate::sql::hex_text;

/// The most bytes of replaced tables that a revert drops at once. Some disks need 3 s for a GB.
const QUICK_TO_DROP: u64 = 32 << 20;

impl ShadowTableDriver<'_> {
    pub(crate) fn is_swap_back(&self) -> bool {
        self.tables.iter().all(ShadowTable::is_swap_back)
    }

    /// The records of the tables that `keep_old` keeps after the swap.
    pub(super) async fn tables_to_keep(&self, nodes: &mut Nodes) -> Result<Vec<OldTable>, Halt> {
        let mut old_tables = Vec::new();
        for (table, back) in self.tables.iter().filter_map(|table| Some((table, table.back.as_deref()?))) {
            let mut ids = BTreeMap::new();
            for node in 0..nodes.len() {
                ids.insert(nodes.name(node), table_ids(nodes.observer(node).await?, &table.shadow()).await?);
            }
            old_tables.push(OldTable {
                back: back.clone(),
                ids,
                definition: None,
                inflow: nodes.trigger_bypass_signs().await?,
            });
        }
        Ok(old_tables)
    }

    /// At the end of a swap: records the tables that it keeps. A swap back deletes the record, because it has used them up.
    pub(super) async fn record_old_tables(&self, cx: &mut Context<'_>, mut tables: Vec<OldTable>) -> Result<(), Halt> {
        let journal = cx.run.writer.database().to_owned();
        if let Some(used) = self.revertible_swap(&mut cx.nodes, &cx.run).await? {
            forget(&cx.nodes, &journal, &used.id).await?;
        }
        let Some(time) = cx.plan.policy.keep_old else { return Ok(()) };
        if tables.is_empty() {
            return Ok(());
        }
        for table in &mut tables {
            table.definition = old_tables::fingerprint(cx.nodes.writer_observer().await?, &table.back.table).await?;
        }
        let id = SwapId { run: cx.run.id().to_owned(), statement: self.statement.index };
        let statements = cx.pass.statements().iter().map(|statement| statement.index).collect();
        let swap = RevertibleSwap {
            id,
            statements,
            tables,
            until: String::new(),
            has_expired: false,
            is_gone: false,
            is_swapped_back: false,
            fault: None,
            unseen: None,
        };
        let sql = format!(
            "REPLACE INTO {journal}.kept_swap VALUES ({}, {}, UTC_TIMESTAMP() + INTERVAL {} SECOND, {})",
            hex_text(&swap.id.run),
            swap.id.statement,
            time.as_secs(),
            hex_text(&serde_json::to_string(&swap).unwrap_or_default())
        );
        Ok(cx.nodes.write(&sql).await?)
    }

    /// Whether this is a swap back that replaces large tables. It is often an emergency, and must not wait for their drop.
    pub(super) async fn should_postpone_drop(&self, nodes: &mut Nodes) -> Result<bool, ClusterError> {
        if !self.is_swap_back() {
            return Ok(false);
        }
        let in_use = Vec::from_iter(self.tables.iter().map(|table| table.table.clone()));
        let seen = tables(nodes.writer_observer().await?, Tables::Named(&in_use)).await?;
        Ok(seen.tables.values().filter_map(TableFacts::bytes).sum::<u64>() > QUICK_TO_DROP)
    }

    /// The record of the tables that this pass swaps back.
    pub(super) async fn revertible_swap(
        &self,
        nodes: &mut Nodes,
        run: &ActiveRun<'_>,
    ) -> Result<Option<RevertibleSwap>, ClusterError> {
        if !self.is_swap_back() {
            return Ok(None);
        }
        let swaps = old_tables::read(nodes.writer_observer().await?, run.writer.database()).await?;
        Ok(swaps.into_iter().find(|swap| swap.tables.iter().any(|old| old.back.tag == self.tables[0].tag)))
    }

    /// Compares the rows of a kept table with those in use, unless that is done and still holds.
    pub(super) async fn compare_kept(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        let observer = cx.nodes.writer_observer().await?;
        let (live, kept) = (definition(observer, &table.table).await?, definition(observer, &table.shadow()).await?);
        match self.prove(cx, &table.with_forward_proof(&live, &kept)).await {
            Err(Halt::Answer(Answer::Failed(fault))) if fault.spoils_copy => {
                Err(swap_back_refusal(&format!("Its rows differ from those of {}.", table.table)))
            }
            proven => proven,
        }
    }

    /// Verifies before a revert that the kept tables have missed no write. From here on, a write that they cannot hold fails.
    pub(super) async fn prove_old_tables(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        for table in self.tables {
            // Rename the log of unmirrorable writes. Open transactions that have inserted into it then fail certification.
            rename_table(cx, &table.unfit_log(), &table.closed_unfit_log()).await?;
        }
        let obstacle = match self.revertible_swap(&mut cx.nodes, &cx.run).await? {
            Some(swap) => old_tables::why_not_revertible(&cx.nodes.connector, &swap).await?,
            None => Some("Its record is gone.".to_owned()),
        };
        obstacle.map_or(Ok(()), |why| Err(swap_back_refusal(&why)))
    }

    /// Just before the RENAME of a swap back: verifies that no row has come past the mirror meanwhile.
    pub(super) async fn check_inflow(&self, nodes: &mut Nodes, run: &ActiveRun<'_>) -> Result<(), Halt> {
        let (swap, now) = (self.revertible_swap(nodes, run).await?, nodes.trigger_bypass_signs().await?);
        match swap.iter().flat_map(|swap| &swap.tables).any(|old| now.has_moved_since(&old.inflow)) {
            true => Err(swap_back_refusal(old_tables::UNMIRRORED_ROWS_WARNING)),
            false => Ok(()),
        }
    }
}

fn swap_back_refusal(why: &str) -> Halt {
    Fault::of_copy(format!("The old table cannot be swapped back. {why} The next revert copies the rows.")).into()
}

/// Before a pass: drops the old tables that have expired, or that its statements would leave stale.
pub(crate) async fn end_revertible_swaps(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let ended: Vec<&SwapId> = cx.pass.statements().into_iter().flat_map(|statement| &statement.ends_kept).collect();
    if ended.is_empty() {
        return Ok(());
    }
    let journal = cx.run.writer.database().to_owned();
    for swap in old_tables::read(cx.nodes.writer_observer().await?, &journal).await? {
        if ended.contains(&&swap.id) {
            let reserved = cx.gtids;
            drop_old_tables(&mut cx.sender(), reserved, &journal, &swap).await?;
            cx.hint(format!("The old table that run {} kept of {} is dropped.", swap.id.run, swap.names()));
        }
    }
    Ok(())
}

/// Drops the old tables of a swap with their triggers and their record. May be repeated. `reserved` are the run's GTIDs.
pub(crate) async fn drop_old_tables(
    sender: &mut Sender<'_, '_>,
    reserved: Option<Reserved>,
    journal: &str,
    swap: &RevertibleSwap,
) -> Result<(), ClusterError> {
    // The triggers go first. Until then every client that writes to the table also locks the old one, and a DROP in TOI would wait.
    for OldTable { back, .. } in swap.tables.iter().rev() {
        let mut list = Vec::new();
        for node in 0..sender.nodes().len() {
            for name in temporary_trigger_names(sender.nodes().observer(node).await?, back, &back.table).await? {
                list.push(NodeDdl::drop_trigger(node, &back.table.database, &name));
            }
        }
        sender.on_each_node(&list).await?;
        // A backup has the triggers, although they were never logged.
        let mirrors = back.rows.mirrors.iter().map(|mirror| (back.table.database.as_str(), mirror.trigger.as_str()));
        binlog::log_dropped(sender.nodes(), reserved, &Vec::from_iter(mirrors)).await?;
    }
    for OldTable { back, .. } in swap.tables.iter().rev() {
        for table in [back.shadow(), back.unfit_log(), back.closed_unfit_log()] {
            if old_tables::exists(sender.nodes().writer_observer().await?, &table).await? {
                let drop = format!("DROP TABLE IF EXISTS {}", table.quoted());
                let (setup, live) = (session_setup_for(&table), std::slice::from_ref(&back.table));
                sender.in_toi(&ToiStatement::own(&setup, &drop).after_triggers_on(live)).await?;
            }
        }
    }
    // The record must outlast a large table that was only renamed away.
    sender.drop_discarded().await?;
    forget(sender.nodes(), journal, &swap.id).await
}

async fn forget(nodes: &Nodes, journal: &str, id: &SwapId) -> Result<(), ClusterError> {
    let (run, unit) = (hex_text(&id.run), id.statement);
    nodes.write(&format!("DELETE FROM {journal}.kept_swap WHERE run = {run} AND unit = {unit}")).await
}
