//! Moves foreign keys from one table to another. Each move is one instant ALTER TABLE, so a key is never off.

use super::side_effects::{IndexStatistics, exact_alter};
use super::{Halt, Sequence, Site, session_setup_for};
use crate::cluster::{ClusterError, quote_name};
use crate::ddl::ast::KeyType;
use crate::ddl::model::{Key, same_name};
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::facts::TableName;
use crate::plan::{KeyStage, Link, ShadowLink, ShadowTable};

impl Sequence<'_> {
    /// Adds the foreign keys that apply during the backfill to the shadow table, while it is still empty.
    pub(super) async fn link_draft(&self, site: &mut impl Site, table: &ShadowTable) -> Result<(), Halt> {
        let links = table.foreign_keys.iter().filter(|key| !key.after_backfill).map(|key| &key.link);
        let (named, renamed): (Vec<&Link>, Vec<&Link>) =
            links.partition(|it| table.with_implicit_index.contains(&it.name));
        // A key to the table itself refers to the original table for now: there each row's parent exists already.
        let to_shadow = |link: Link| if link.parent == table.table { link } else { self.link_to_shadow_parent(link) };
        let renamed =
            Vec::from_iter(renamed.into_iter().map(|link| to_shadow(self.temporary_link(KeyStage::Backfill, link))));
        relink(site, &table.draft(), &[], &renamed).await?;
        for link in table.with_implicit_index.iter().filter_map(|name| named.iter().find(|link| link.name == *name)) {
            let clauses = format!("DROP KEY {}, {}", quote_name(&link.name), to_shadow(Link::clone(link)).clause());
            alter_unchecked(site, &table.draft(), &clauses).await?;
        }
        Ok(())
    }

    /// Adds a foreign key of a table to itself, for which the shadow table had to be full.
    pub(crate) async fn link_to_itself(
        &self,
        site: &mut impl Site,
        table: &ShadowTable,
        link: &Link,
    ) -> Result<(), Halt> {
        relink(site, &table.shadow(), &[], &[self.link_at_swap(link)]).await
    }

    /// Gives the full shadow tables just the foreign keys that they have at the swap, whichever they have now.
    pub(crate) async fn link_shadows(&self, site: &mut impl Site) -> Result<(), Halt> {
        for table in self.tables {
            let mut wanted = Vec::new();
            for ShadowLink { link, .. } in &table.foreign_keys {
                let has_its_name = !table.is_swap_back() && table.with_implicit_index.contains(&link.name);
                wanted.push(if has_its_name {
                    self.link_to_shadow_parent(link.clone())
                } else {
                    self.link_at_swap(link)
                });
            }
            let mut others = keys_of(site, &table.shadow()).await?;
            others.retain(|link| wanted.iter().all(|it| it.name != link.name));
            relink(site, &table.shadow(), &others, &wanted).await?;
        }
        Ok(())
    }

    /// A table's own foreign key, as its shadow table has it in the moment of the swap.
    pub(super) fn link_at_swap(&self, link: &Link) -> Link {
        let stage = if link.parent == link.child { KeyStage::Swap } else { KeyStage::Backfill };
        self.link_to_shadow_parent(self.temporary_link(stage, link))
    }

    /// The key to the shadow table of its parent, if that has one.
    fn link_to_shadow_parent(&self, link: Link) -> Link {
        match self.tables.iter().find(|table| table.table == link.parent) {
            Some(parent) => Link { parent: parent.shadow(), ..link },
            None => link,
        }
    }
}

/// Drops those of the foreign keys `from` that `child` has, and adds those of `to` that it lacks, in one statement.
pub(super) async fn relink(site: &mut impl Site, child: &TableName, from: &[Link], to: &[Link]) -> Result<(), Halt> {
    if from.is_empty() && to.is_empty() {
        return Ok(());
    }
    let table = definition(site.writer().await?, child).await?;
    let has = |link: &&Link| table.foreign_key(&link.name).is_some();
    let added: Vec<&Link> = to.iter().filter(|link| !has(link)).collect();
    // The server would replace an index that it once made for a foreign key, under the new key's name. Renaming an index to
    // its own name makes it an ordinary one.
    let is_at_stake = |key: &&Key| {
        let first = key.parts.first().and_then(|part| table.column_by_id(part.column));
        let leads = |link: &&Link| first.zip(link.columns.first()).is_some_and(|(it, name)| same_name(&it.name, name));
        key.kind == KeyType::Index && added.iter().any(leads)
    };
    let kept =
        table.keys.iter().filter(is_at_stake).map(|key| format!("RENAME INDEX {0} TO {0}", quote_name(&key.name)));
    let dropped = from.iter().filter(has).map(|link| format!("DROP FOREIGN KEY {}", quote_name(&link.name)));
    let clauses: Vec<String> = dropped.chain(added.iter().map(|link| link.clause())).chain(kept).collect();
    if clauses.is_empty() {
        return Ok(());
    }
    let mut namesakes: Vec<&str> = table.keys.iter().map(|key| key.name.as_str()).collect();
    namesakes.retain(|index| added.iter().any(|link| same_name(&link.name, index)));
    let statistics = IndexStatistics::save(site, child, &namesakes).await?;
    alter_unchecked(site, child, &format!("{}, ALGORITHM = NOCOPY", clauses.join(", "))).await?;
    statistics.restore(site).await
}

/// Replaces the first key of each pair by the second, in their order, but with one statement for each child table.
pub(super) async fn relink_all(site: &mut impl Site, mut moves: Vec<(Link, Link)>) -> Result<(), Halt> {
    while let Some(child) = moves.first().map(|(_, to)| to.child.clone()) {
        let (from, to): (Vec<Link>, Vec<Link>) = moves.extract_if(.., |(_, to)| to.child == child).unzip();
        relink(site, &child, &from, &to).await?;
    }
    Ok(())
}

/// Before a mirror stops: makes sure that the stale rows of its shadow table will not block the delete of a parent.
pub(super) async fn stop_restricting(site: &mut impl Site, table: &ShadowTable) -> Result<(), Halt> {
    let mut restricting = keys_of(site, &table.shadow()).await?;
    restricting.retain(|link| matches!(link.on_delete.as_deref(), None | Some("NO ACTION")));
    let retired = Vec::from_iter(restricting.iter().filter_map(|link| link.replacement_on_old_table(table.key_names)));
    relink(site, &table.shadow(), &restricting, &retired).await
}

pub(super) async fn keys_of(site: &mut impl Site, table: &TableName) -> Result<Vec<Link>, ClusterError> {
    Ok(Link::all_of(table, &*definition(site.writer().await?, table).await?))
}

/// Changes foreign keys without validating rows: the old and the new parent hold the same keys.
async fn alter_unchecked(site: &mut impl Site, table: &TableName, clauses: &str) -> Result<(), Halt> {
    // Today's `sql_mode` may refuse a default of an old table, and ALTER TABLE checks them all.
    let setup = session_setup_for(table).set("foreign_key_checks = 0, sql_mode = ''");
    let sql = exact_alter(site.writer().await?, table, clauses).await?;
    site.everywhere(&setup, &sql).await
}
