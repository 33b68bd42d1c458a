//! Keeps the old tables of a swap current, swaps them back, and drops them.
//!
//! A kept table is the shadow table of the revert, already full and mirrored. So the swap back is the usual swap: only the
//! backfill is left out, and the proof is that no write has failed to reach the kept table.

use std::collections::BTreeMap;

use super::{Halt, ShadowTableDriver, on_nodes, rename, triggers};
use crate::cluster::ClusterError;
use crate::cluster::facts::{Tables, table_ids, tables};
use crate::engine::apply::context::{Context, failed};
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::shadow_table::kept;
use crate::engine::runtime::shadow_table::surroundings::definition;
use crate::plan::facts::TableFacts;
use crate::plan::{KeptSwap, KeptTable, KeyStage, Link, ShadowTable, SwapId};
use crate::sql::hex_text;

const COUNTED_ROWS: &str = "(id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY) ENGINE=InnoDB";
/// The most bytes of replaced tables that a revert drops at once. DROP TABLE stalls all writes, on some disks for 3 s a GB.
const QUICK_TO_DROP: u64 = 32 << 20;

impl ShadowTableDriver<'_> {
    pub(super) fn is_swap_back(&self) -> bool {
        self.tables.iter().all(ShadowTable::is_kept)
    }

    /// For `keep_old`: gives each shadow table reverse mirror triggers, which keep the original table current after the swap.
    pub(super) async fn prepare_to_keep(&self, cx: &mut Context<'_>) -> Result<Vec<KeptTable>, Halt> {
        let mut kept = Vec::new();
        for (table, back) in self.tables.iter().filter_map(|table| Some((table, table.back.as_deref()?))) {
            // Two helper tables: a marker that the swap renames to `old()` to show that it ran, and a log of unmirrorable writes.
            for helper in [table.draft(), back.unfit()] {
                self.send(cx, format!("CREATE TABLE IF NOT EXISTS {} {COUNTED_ROWS}", helper.quoted()), "").await?;
            }
            triggers::make_mirrors(&mut cx.nodes, back, &table.shadow(), &self.setup(back)).await?;
            let mut ids = BTreeMap::new();
            for node in 0..cx.nodes.len() {
                ids.insert(cx.name(node), table_ids(cx.observer(node).await?, &table.shadow()).await?);
            }
            kept.push(KeptTable { back: back.clone(), ids, definition: None });
        }
        Ok(kept)
    }

    /// After the swap: frees the names of a kept table's foreign keys, and drops its mirror. Its cascades stay in force.
    pub(super) async fn set_kept_table_aside(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        let Some(kept) = table.back.as_deref().map(ShadowTable::shadow) else { return Ok(()) };
        triggers::drop_temporary(&mut cx.nodes, table, &kept).await?;
        let mut named = Link::all_of(&kept, &*definition(cx.nodes.writer_observer().await?, &kept).await?);
        named.retain(|link| !link.name.starts_with(Link::TEMPORARY_PREFIX));
        self.relink(cx, &kept, &named, &Vec::from_iter(named.iter().map(|link| link.during(KeyStage::Kept)))).await
    }

    /// At the end of a swap: records the tables that it keeps. A swap back deletes the record, because it has used them up.
    pub(super) async fn record_kept_tables(
        &self,
        cx: &mut Context<'_>,
        mut tables: Vec<KeptTable>,
    ) -> Result<(), Halt> {
        let journal = cx.run.writer.database().to_owned();
        if let Some(used) = self.kept_swap(cx).await? {
            forget(&cx.nodes, &journal, &used.id).await?;
        }
        let Some(time) = cx.plan.policy.keep_old.filter(|_| !tables.is_empty()) else { return Ok(()) };
        for table in &mut tables {
            table.definition = kept::fingerprint(cx.nodes.writer_observer().await?, &table.back.table).await?;
        }
        let id = SwapId { run: cx.run.id().to_owned(), statement: self.statement.index };
        let statements = cx.statements().iter().map(|statement| statement.index).collect();
        let swap = KeptSwap { id, statements, tables, until: String::new(), has_expired: false };
        let sql = format!(
            "REPLACE INTO {journal}.kept_swap VALUES ({}, {}, UTC_TIMESTAMP() + INTERVAL {} SECOND, {})",
            hex_text(&swap.id.run),
            swap.id.statement,
            time.as_secs(),
            hex_text(&serde_json::to_string(&swap).unwrap_or_default())
        );
        Ok(execute(&cx.nodes, &sql).await?)
    }

    /// Whether this is a swap back that replaces large tables. It is often an emergency, and must not wait for their drop.
    pub(super) async fn should_postpone_drop(&self, cx: &mut Context<'_>) -> Result<bool, ClusterError> {
        if !self.is_swap_back() {
            return Ok(false);
        }
        let in_use = Vec::from_iter(self.tables.iter().map(|table| table.table.clone()));
        let seen = tables(cx.nodes.writer_observer().await?, Tables::Named(&in_use)).await?;
        Ok(seen.tables.values().filter_map(TableFacts::bytes).sum::<u64>() > QUICK_TO_DROP)
    }

    /// Defers the DROP of a table that a revert replaced: renames it to `draft()`, which [`drop_kept`] drops later.
    pub(super) async fn leave_for_purge(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        if on_nodes(&mut cx.nodes, &table.old()).await? > 0 {
            self.unlink(cx, &table.old()).await?;
            self.drop_tables(cx, [table.draft()].into_iter()).await?;
            self.send(cx, rename(&[(table.old(), table.draft())]), "").await?;
        }
        cx.hint(format!("The replaced table of {} is large. `schema purge` or the next run drops it.", table.table));
        Ok(())
    }

    /// The record of the tables that this pass swaps back.
    pub(super) async fn kept_swap(&self, cx: &mut Context<'_>) -> Result<Option<KeptSwap>, ClusterError> {
        if !self.is_swap_back() {
            return Ok(None);
        }
        let swaps = kept::read(cx.nodes.writer_observer().await?, cx.run.writer.database()).await?;
        Ok(swaps.into_iter().find(|swap| swap.tables.iter().any(|kept| kept.back.tag == self.tables[0].tag)))
    }

    /// Readies the kept old tables for a revert. They have all rows already, so they need only a shadow table's foreign keys.
    pub(super) async fn link_kept_tables(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.outlive_statements(cx).await?;
        for table in self.tables {
            let wanted = table.foreign_keys.iter().map(|key| {
                let link = &key.link;
                let stage = if link.parent == link.child { KeyStage::Swap } else { KeyStage::Backfill };
                let parent = self.tables.iter().find(|other| other.table == link.parent);
                Link { parent: parent.map_or(link.parent.clone(), ShadowTable::shadow), ..link.during(stage) }
            });
            let (kept, wanted): (_, Vec<Link>) = (table.shadow(), wanted.collect());
            let mut others = Link::all_of(&kept, &*definition(cx.nodes.writer_observer().await?, &kept).await?);
            others.retain(|link| wanted.iter().all(|it| it.name != link.name));
            self.relink(cx, &kept, &others, &wanted).await?;
        }
        Ok(())
    }

    /// Verifies before a revert that the kept tables have missed no write. From here on, a write that they cannot hold fails.
    pub(super) async fn prove_kept_tables(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        for table in self.tables {
            // Rename the log of unmirrorable writes. Open transactions that have inserted into it then fail certification.
            if on_nodes(&mut cx.nodes, &table.unfit()).await? > 0 {
                self.send(cx, rename(&[(table.unfit(), table.draft())]), "").await?;
            }
        }
        let obstacle = match self.kept_swap(cx).await? {
            Some(swap) => kept::obstacle(&cx.nodes.connector, &swap).await,
            None => Some("Its record is gone.".to_owned()),
        };
        let fault =
            |why| failed(format!("The old table cannot be swapped back. {why} The next revert copies the rows."));
        obstacle.map_or(Ok(()), |why| Err(fault(why).into()))
    }
}

/// Before a pass: drops the old tables that have expired, or that its statements would leave stale.
pub(crate) async fn end_kept_swaps(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let ended: Vec<&SwapId> = cx.statements().into_iter().flat_map(|statement| &statement.ends_kept).collect();
    if ended.is_empty() {
        return Ok(());
    }
    let journal = cx.run.writer.database().to_owned();
    for swap in kept::read(cx.nodes.writer_observer().await?, &journal).await? {
        if ended.contains(&&swap.id) {
            drop_kept(&mut cx.nodes, &journal, &swap).await?;
            cx.hint(format!("The old table that run {} kept of {} is dropped.", swap.id.run, swap.names()));
        }
    }
    Ok(())
}

/// Drops the old tables of a swap with their triggers and their record. May be repeated.
pub(crate) async fn drop_kept(nodes: &mut Nodes, journal: &str, swap: &KeptSwap) -> Result<(), ClusterError> {
    // The triggers go first. Until then every client that writes to the table also locks the old one, and a DROP in TOI would wait.
    for KeptTable { back, .. } in swap.tables.iter().rev() {
        triggers::drop_temporary(nodes, back, &back.table).await?;
    }
    for KeptTable { back, .. } in swap.tables.iter().rev() {
        for table in [back.shadow(), back.unfit(), back.draft()] {
            if on_nodes(nodes, &table).await? > 0 {
                nodes.send_in_toi(&format!("DROP TABLE IF EXISTS {}", table.quoted())).await?;
            }
        }
    }
    forget(nodes, journal, &swap.id).await
}

async fn forget(nodes: &Nodes, journal: &str, id: &SwapId) -> Result<(), ClusterError> {
    let (run, unit) = (hex_text(&id.run), id.statement);
    execute(nodes, &format!("DELETE FROM {journal}.kept_swap WHERE run = {run} AND unit = {unit}")).await
}

async fn execute(nodes: &Nodes, sql: &str) -> Result<(), ClusterError> {
    let mut session = nodes.on_writer().await?;
    session.execute(sql, None).await?;
    session.close().await;
    Ok(())
}
