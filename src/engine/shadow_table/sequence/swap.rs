//! Prepares the swap of shadow tables, takes that back, and cleans up after it.

use super::foreign_keys::{keys_of, relink, relink_all};
use super::mirror::drop_claims;
use super::record::Handover;
use super::triggers::{
    Text, drop_temporary, make_mirrors, make_stand_ins, move_names, recreate_from_stand_ins, restore_collations,
};
use super::{Halt, Sequence, Site, drop_table, rename_table, session_setup_for};
use crate::engine::shadow_table::old_tables::exists;
use crate::plan::{KeyStage, Link, ShadowTable};

impl Sequence<'_> {
    /// Gives the shadow tables the triggers of their tables.
    pub(crate) async fn move_triggers(&self, site: &mut impl Site, handover: &Handover) -> Result<(), Halt> {
        for (table, own) in self.tables.iter().zip(&handover.surroundings.triggers) {
            if let Some(back) = &table.back {
                self.prepare_reverse_mirror(site, table, back).await?;
            }
            let mut made = make_stand_ins(site, table, &table.shadow(), own.iter().enumerate()).await;
            if table.back.is_some() && made.is_ok() {
                made = recreate_from_stand_ins(site, table, own, Text::UntilSwap).await;
            }
            restore_collations(site, &handover.collations, made).await?;
        }
        Ok(())
    }

    /// Gives the shadow tables the children of their tables.
    pub(crate) async fn move_keys(&self, site: &mut impl Site, handover: &Handover) -> Result<(), Halt> {
        self.link_shadows(site).await?;
        // The mirror keeps the shadow table equal in each transaction, so children may refer to it. A DELETE reaches it
        // after the table, so the keys move from the last to the first, and stay in their order.
        let moves = self.child_link_stages(site, handover).await?;
        relink_all(site, moves.into_iter().rev().map(|[first, during, _]| (first, during)).collect()).await?;
        for table in self.tables {
            relink(site, &table.table, &table.restricting, &links_for_retired_table(table)).await?;
        }
        Ok(())
    }

    /// Gives a shadow table the triggers that keep the original table current after the swap.
    async fn prepare_reverse_mirror(
        &self,
        site: &mut impl Site,
        table: &ShadowTable,
        back: &ShadowTable,
    ) -> Result<(), Halt> {
        const COUNTER_TABLE_DEFINITION: &str = "(id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY KEY) ENGINE=InnoDB";
        for helper in [table.swap_marker(), back.unfit_log()] {
            site.everywhere(
                &session_setup_for(&helper),
                &format!("CREATE TABLE IF NOT EXISTS {} {COUNTER_TABLE_DEFINITION}", helper.quoted()),
            )
            .await?;
        }
        make_mirrors(site, self, back, &table.shadow()).await
    }

    /// The one statement that swaps all tables.
    pub(crate) fn swap_rename_sql(&self) -> String {
        let mut pairs = Vec::new();
        for table in self.tables {
            pairs.extend([(table.table.clone(), table.original_after_swap()), (table.shadow(), table.table.clone())]);
            if table.back.is_some() {
                pairs.push((table.swap_marker(), table.swap_evidence_table()));
            }
        }
        let clauses = Vec::from_iter(pairs.iter().map(|(from, to)| format!("{} TO {}", from.quoted(), to.quoted())));
        format!("RENAME TABLE {}", clauses.join(", "))
    }

    /// Returns foreign keys and triggers to the original tables, if the RENAME has not run.
    pub(crate) async fn undo_handover(&self, site: &mut impl Site, handover: &Handover) -> Result<(), Halt> {
        for table in self.tables {
            relink(site, &table.table, &links_for_retired_table(table), &table.restricting).await?;
        }
        let moves = self.child_link_stages(site, handover).await?;
        relink_all(site, moves.into_iter().map(|[first, during, _]| (during, first)).collect()).await?;
        for (table, own) in self.tables.iter().zip(&handover.surroundings.triggers) {
            let made = if table.back.is_some() {
                recreate_from_stand_ins(site, table, own, Text::AsBefore).await
            } else {
                Ok(())
            };
            restore_collations(site, &handover.collations, made).await?;
            drop_temporary(site, table, &table.shadow()).await?;
        }
        Ok(())
    }

    /// After the RENAME: takes the names of the foreign keys from the old tables, and gives them to the new ones.
    pub(crate) async fn restore_keys(&self, site: &mut impl Site, handover: &Handover) -> Result<(), Halt> {
        for table in self.tables {
            if !exists(site.writer().await?, &table.swap_evidence_table()).await? {
                continue;
            }
            let (mut keys, mut renamed) = (keys_of(site, &table.original_after_swap()).await?, Vec::new());
            // The rows of an old table are stale now, unless it is kept. Then its cascades stay in force.
            if table.back.is_some() {
                keys.retain(|link| !link.has_temporary_name());
                renamed.extend(keys.iter().map(|link| self.temporary_link(KeyStage::OldTable, link)));
            }
            relink(site, &table.original_after_swap(), &keys, &renamed).await?;
        }
        let of_children =
            self.child_link_stages(site, handover).await?.into_iter().map(|[_, during, last]| (during, last));
        let own = self.tables.iter().flat_map(|table| &table.foreign_keys);
        relink_all(site, of_children.chain(own.map(|key| (self.link_at_swap(&key.link), key.link.clone()))).collect())
            .await
    }

    /// After the RENAME: gives foreign keys and triggers their names back, and removes the old tables that are not kept.
    pub(crate) async fn finish(&self, site: &mut impl Site, handover: &Handover) -> Result<(), Halt> {
        self.restore_keys(site, handover).await?;
        for (at, (table, own)) in self.tables.iter().zip(&handover.surroundings.triggers).enumerate().rev() {
            if exists(site.writer().await?, &table.swap_evidence_table()).await? {
                let moved = move_names(site, table, own).await;
                restore_collations(site, &handover.collations, moved).await?;
                self.retire(site, handover, at).await?;
            }
            let made = recreate_from_stand_ins(site, table, own, Text::Final).await;
            restore_collations(site, &handover.collations, made).await?;
            drop_temporary(site, table, &table.table).await?;
            drop_claims(site, table).await?;
        }
        Ok(())
    }

    /// Frees the name [`ShadowTable::swap_evidence_table`], which switches from the stand-ins to the triggers under their own names.
    async fn retire(&self, site: &mut impl Site, handover: &Handover, at: usize) -> Result<(), Halt> {
        let table = &self.tables[at];
        let original = table.original_after_swap();
        drop_table(site, &table.closed_unfit_log()).await?;
        if table.back.is_some() {
            drop_temporary(site, table, &original).await?;
        } else if self.is_old_changed(site, handover, at).await? {
            drop_temporary(site, table, &original).await?;
            return rename_table(site, &original, &table.rescue_table()).await;
        } else if handover.postpones_drop {
            return rename_table(site, &original, &table.awaiting_purge()).await;
        }
        drop_table(site, &table.swap_evidence_table()).await
    }
}

/// The replacements for the original table's RESTRICT foreign keys, so that after the swap its stale rows block no parent's delete.
fn links_for_retired_table(table: &ShadowTable) -> Vec<Link> {
    table.restricting.iter().filter_map(|link| link.replacement_on_old_table(table.key_names)).collect()
}
