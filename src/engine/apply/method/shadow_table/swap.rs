//! The swap of shadow tables, the clean-up after it, and the rollback before it.

use super::handover::Handover;
use super::triggers::Text;
use super::{Halt, ShadowTableDriver, done, exists, on_nodes, rename, triggers};
use crate::cluster::ClusterError;
use crate::engine::apply::context::{Context, failed};
use crate::engine::apply::door::local::on_node;
use crate::engine::apply::door::toi::Request;
use crate::engine::apply::method::backfill::forget_mark;
use crate::engine::apply::method::shadow_column::outlive_statements;
use crate::engine::apply::method::toi;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::triggers::reload;
use crate::engine::apply::step::{binlog, write_watch};
use crate::engine::runtime::shadow_table::surroundings::Surroundings;
use crate::plan::facts::TableName;
use crate::plan::{KeyStage, Link, ShadowTable};
use crate::run::{Answer, Fault, FaultKind};

/// The most attempts to raise the shadow table's AUTO_INCREMENT to the original's, which client inserts keep advancing.
const COUNTER_ROUNDS: usize = 3;

impl ShadowTableDriver<'_> {
    pub(super) async fn hand_over(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.outlive_statements(cx).await?;
        if self.is_swapped(cx, cx.nodes.writer).await? {
            return Ok(());
        }
        // An earlier attempt may be hours old, so triggers and children are read anew.
        self.take_back(cx).await?;
        for table in self.tables {
            if !self.is_mirrored(cx, table).await? {
                return Err(failed(format!("Somebody has removed the mirror of {} on a node.", table.table)).into());
            }
        }
        if self.is_swap_back() {
            self.prove_kept_tables(cx).await?;
        } else {
            self.renew_proof(cx).await?;
        }
        for table in self.tables {
            self.raise_counter(cx, table).await?;
            // Without statistics the server would choose wrong indexes for the new table.
            self.send(cx, format!("ANALYZE TABLE {}", table.shadow().quoted()), "").await?;
        }
        let surroundings = Surroundings::read(cx.nodes.writer_observer().await?, self.tables).await?.map_err(failed)?;
        let (kept, postpones_drop) = (self.prepare_to_keep(cx).await?, self.should_postpone_drop(cx).await?);
        let handover = Handover { surroundings, swapped: false, kept, postpones_drop };
        self.save_handover(cx, Some(&handover)).await?;
        for (table, own) in self.tables.iter().zip(&handover.surroundings.triggers) {
            triggers::make_stand_ins(&mut cx.nodes, table, own).await?;
            if table.back.is_some() {
                triggers::rewrite(cx, table, own, Text::UntilSwap).await?;
            }
            let (first, second) = own_parent(table);
            self.relink(cx, &table.shadow(), &first, &second).await?;
        }
        // The mirror keeps the shadow table equal in each transaction, so children may refer to it. They follow it through the swap.
        let moves = self.moves(cx, &handover).await?;
        self.relink_all(cx, moves.into_iter().map(|[first, during, _]| (first, during)).collect()).await?;
        for table in self.tables {
            self.relink(cx, &table.table, &table.restricting, &retired(table)).await?;
        }
        let pairs = |table: &ShadowTable| {
            let sign = table.back.as_ref().map(|_| (table.draft(), table.old()));
            [(table.table.clone(), table.retired()), (table.shadow(), table.table.clone())].into_iter().chain(sign)
        };
        let swap = rename(&self.tables.iter().flat_map(pairs).collect::<Vec<_>>());
        let swapped = match self.replay_for_swap(cx).await {
            Err(failure) => failure,
            Ok(()) => toi::send(cx, self.statement.index, swap, "").await,
        };
        write_watch::lower(cx).await;
        done(swapped)?;
        self.release_parents(cx).await;
        Ok(())
    }

    /// Replays an earlier backfill on what clients have written since, and then once more while triggers reject new writes.
    async fn replay_for_swap(&self, cx: &mut Context<'_>) -> Result<(), Answer> {
        if write_watch::ends_here(cx) {
            write_watch::catch_up(cx, false).await?;
            write_watch::catch_up(cx, true).await?;
        }
        Ok(())
    }

    pub(super) async fn finish_or_undo(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.outlive_statements(cx).await?;
        let swapped = on_nodes(&mut cx.nodes, &self.tables[0].old()).await?;
        match self.read_handover(cx).await? {
            Some(handover) if handover.swapped || swapped == cx.nodes.len() => {
                self.finish(cx, Handover { swapped: true, ..handover }).await
            }
            _ if swapped == 0 => self.undo(cx).await,
            _ => {
                let old = self.tables[0].old();
                let text =
                    format!("The nodes do not have {old} as the run left it. Check on each which table is in use.");
                Err(Fault::new(FaultKind::Unknown, text).into())
            }
        }
    }

    async fn finish(&self, cx: &mut Context<'_>, handover: Handover) -> Result<(), Halt> {
        for table in self.tables {
            // The swap says IF EXISTS, so it passes over a shadow table that somebody has dropped at the last moment.
            if on_nodes(&mut cx.nodes, &table.table).await? < cx.nodes.len() {
                let text = format!("A node lacks {} after the swap. Its rows are in {}.", table.table, table.retired());
                return Err(Fault::new(FaultKind::Unknown, text).into());
            }
        }
        self.save_handover(cx, Some(&handover)).await?;
        self.release_parents(cx).await;
        for (table, own) in self.tables.iter().zip(&handover.surroundings.triggers).rev() {
            if exists(cx.nodes.writer_observer().await?, &table.old()).await? {
                triggers::move_names(cx, table, own).await?;
            }
            self.set_kept_table_aside(cx, table).await?;
            if handover.postpones_drop {
                self.leave_for_purge(cx, table).await?;
            } else {
                self.drop_tables(cx, [table.old(), table.draft()].into_iter()).await?;
            }
            triggers::rewrite(cx, table, own, Text::Final).await?;
            triggers::drop_temporary(&mut cx.nodes, table, &table.table).await?;
        }
        let of_children = self.moves(cx, &handover).await?.into_iter().map(|[_, during, last]| (during, last));
        let own = self.tables.iter().flat_map(|table| &table.foreign_keys).map(|key| &key.link);
        let own = own.map(|link| {
            let stage = if link.parent == link.child { KeyStage::Swap } else { KeyStage::Backfill };
            (link.during(stage), link.clone())
        });
        self.relink_all(cx, of_children.chain(own).collect()).await?;
        for (table, own) in self.tables.iter().zip(&handover.surroundings.triggers) {
            if table.back.is_some() || !own.is_empty() {
                reload(cx, &table.table).await;
            }
        }
        self.forget_marks(cx).await?;
        if !handover.postpones_drop {
            self.record_kept_tables(cx, handover.kept).await?;
        }
        Ok(self.save_handover(cx, None).await?)
    }

    /// Leaves the tables as they were before the change.
    pub(super) async fn undo(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        self.take_back(cx).await?;
        for table in self.tables.iter().rev() {
            self.drop_tables(cx, [table.draft()].into_iter()).await?;
            if on_nodes(&mut cx.nodes, &table.shadow()).await? > 0 {
                // This stops the mirror on all nodes at once.
                let drop = format!("DROP TABLE IF EXISTS {}", table.shadow().quoted());
                let request = Request { written_from: Some(&table.table), ..Request::own(&drop) };
                done(toi::send_request(cx, self.statement.index, request).await)?;
            }
        }
        for table in self.tables {
            triggers::drop_temporary(&mut cx.nodes, table, &table.table).await?;
            // Drop the log of unmirrorable writes only if no kept table uses it. A run killed after its clean-up also gets here.
            let kept = table.back.as_deref().unwrap_or(table);
            if on_nodes(&mut cx.nodes, &kept.shadow()).await? == 0 {
                self.drop_tables(cx, [kept.unfit()].into_iter()).await?;
            }
            self.relink(cx, &table.table, &table.early, &[]).await?;
        }
        self.record_kept_tables(cx, Vec::new()).await?;
        Ok(self.forget_marks(cx).await?)
    }

    /// Returns foreign keys and triggers to the original tables, if a swap was prepared but its RENAME has not run.
    async fn take_back(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        let Some(handover) = self.read_handover(cx).await? else { return Ok(()) };
        for table in self.tables {
            self.relink(cx, &table.table, &retired(table), &table.restricting).await?;
        }
        let moves = self.moves(cx, &handover).await?;
        self.relink_all(cx, moves.into_iter().map(|[first, during, _]| (during, first)).collect()).await?;
        for (table, own) in self.tables.iter().zip(&handover.surroundings.triggers) {
            if table.back.is_some() {
                triggers::rewrite(cx, table, own, Text::AsBefore).await?;
            }
            triggers::drop_temporary(&mut cx.nodes, table, &table.shadow()).await?;
        }
        Ok(self.save_handover(cx, None).await?)
    }

    /// Drops the remaining foreign keys of the old tables, whose rows are stale now.
    async fn release_parents(&self, cx: &mut Context<'_>) {
        for table in self.tables.iter().filter(|table| table.back.is_none()) {
            // An error is no obstacle: the keys also go when the old table is dropped, a moment later.
            let _ = self.unlink(cx, &table.old()).await;
        }
    }

    /// Lifts the shadow table's AUTO_INCREMENT counter to that of the table, which may have given ids to rows that are gone.
    async fn raise_counter(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        for _ in (0..COUNTER_ROUNDS).filter(|_| table.keeps_counter) {
            let wanted = counters(&mut cx.nodes, &table.table).await?.into_iter().max().unwrap_or(0);
            if counters(&mut cx.nodes, &table.shadow()).await?.iter().all(|counter| *counter >= wanted) {
                break;
            }
            // In TOI each round would fail the open transactions of the table's clients.
            let sql = format!("ALTER TABLE {} AUTO_INCREMENT = {wanted}", table.shadow().quoted());
            let gtid = binlog::next_free(cx).await?;
            for node in 0..cx.nodes.len() {
                on_node(&mut cx.nodes, node, "", &sql, gtid).await?;
            }
        }
        Ok(())
    }

    async fn forget_marks(&self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        for table in self.tables {
            forget_mark(cx, table.statement).await?;
        }
        Ok(())
    }

    /// Waits for statements that a killed run has left running, and until every node has applied them.
    pub(super) async fn outlive_statements(&self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        for name in self.tables.iter().map(|table| table.tag.as_str()).chain([Link::TEMPORARY_PREFIX]) {
            outlive_statements(&mut cx.nodes, name).await?;
        }
        for node in 0..cx.nodes.len() {
            cx.observer(node).await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
        }
        Ok(())
    }
}

/// The replacements for the original table's RESTRICT foreign keys, so that after the swap its stale rows block no parent's delete.
fn retired(table: &ShadowTable) -> Vec<Link> {
    table.restricting.iter().filter_map(Link::retired).collect()
}

/// A table's foreign keys to itself, as its shadow table has them during the backfill and at the swap.
fn own_parent(table: &ShadowTable) -> (Vec<Link>, Vec<Link>) {
    let own = table.foreign_keys.iter().map(|key| &key.link).filter(|link| link.parent == link.child);
    own.map(|link| (link.during(KeyStage::Backfill), Link { parent: table.shadow(), ..link.during(KeyStage::Swap) }))
        .unzip()
}

/// The next AUTO_INCREMENT value of a table on each node.
async fn counters(nodes: &mut Nodes, table: &TableName) -> Result<Vec<u64>, ClusterError> {
    const COUNTER: &str =
        "SELECT IFNULL(auto_increment, 0) FROM information_schema.tables WHERE table_schema = ? AND table_name = ?";
    let mut all = Vec::new();
    for node in 0..nodes.len() {
        all.extend(
            nodes.observer(node).await?.query_with(COUNTER, (&table.database, &table.table)).await?.scalar::<u64>()?,
        );
    }
    Ok(all)
}
