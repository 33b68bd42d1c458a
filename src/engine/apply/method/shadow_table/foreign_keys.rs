//! Moves foreign keys from one table to another. Each move is one instant ALTER TABLE, so a key is never off.

use super::{Halt, ShadowTableDriver};
use crate::cluster::quote_name;
use crate::ddl::ast::KeyType;
use crate::ddl::model::{Key, same_name};
use crate::engine::apply::context::Context;
use crate::engine::runtime::shadow_table::surroundings::definition;
use crate::plan::facts::TableName;
use crate::plan::{KeyStage, Link, ShadowTable};

/// Session setup for moving a foreign key without validating rows: the old and the new parent hold the same keys.
const UNCHECKED: &str = "; SET SESSION foreign_key_checks = 0";

impl ShadowTableDriver<'_> {
    /// Drops those of the foreign keys `from` that `child` has, and adds those of `to` that it lacks, in one statement.
    pub(super) async fn relink(
        &self,
        cx: &mut Context<'_>,
        child: &TableName,
        from: &[Link],
        to: &[Link],
    ) -> Result<(), Halt> {
        if from.is_empty() && to.is_empty() {
            return Ok(());
        }
        let table = definition(cx.nodes.writer_observer().await?, child).await?;
        let has = |link: &&Link| table.foreign_key(&link.name).is_some();
        let added: Vec<&Link> = to.iter().filter(|link| !has(link)).collect();
        // The server would replace an index that it once made for a foreign key, under the new key's name. Renaming an index to
        // its own name makes it an ordinary one.
        let is_at_stake = |key: &&Key| {
            let first = key.parts.first().and_then(|part| table.column_by_id(part.column));
            let leads =
                |link: &&Link| first.zip(link.columns.first()).is_some_and(|(it, name)| same_name(&it.name, name));
            key.kind == KeyType::Index && added.iter().any(leads)
        };
        let kept =
            table.keys.iter().filter(is_at_stake).map(|key| format!("RENAME INDEX {0} TO {0}", quote_name(&key.name)));
        let dropped = from.iter().filter(has).map(|link| format!("DROP FOREIGN KEY {}", quote_name(&link.name)));
        let clauses: Vec<String> = dropped.chain(added.iter().map(|link| link.clause())).chain(kept).collect();
        if clauses.is_empty() {
            return Ok(());
        }
        self.send(cx, format!("ALTER TABLE {} {}, ALGORITHM = NOCOPY", child.quoted(), clauses.join(", ")), UNCHECKED)
            .await
    }

    /// Replaces one foreign key by another for each pair, with one statement for each child table.
    pub(super) async fn relink_all(&self, cx: &mut Context<'_>, mut moves: Vec<(Link, Link)>) -> Result<(), Halt> {
        moves.sort_by(|one, other| one.1.child.cmp(&other.1.child));
        for of_child in moves.chunk_by(|one, other| one.1.child == other.1.child) {
            let (from, to): (Vec<Link>, Vec<Link>) = of_child.iter().cloned().unzip();
            self.relink(cx, &to[0].child, &from, &to).await?;
        }
        Ok(())
    }

    /// Adds the foreign keys that apply during the backfill to the shadow table, while it is still empty.
    pub(super) async fn link_draft(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        let links = table.foreign_keys.iter().filter(|key| !key.after_backfill).map(|key| &key.link);
        let (named, renamed): (Vec<&Link>, Vec<&Link>) =
            links.partition(|it| table.with_implicit_index.contains(&it.name));
        // A key to the table itself refers to the original table for now: there each row's parent exists already.
        let to_shadow = |link: Link| {
            let parent = self.tables.iter().find(|other| other.table == link.parent && other.table != table.table);
            Link { parent: parent.map_or(link.parent.clone(), ShadowTable::shadow), ..link }
        };
        let renamed: Vec<Link> = renamed.into_iter().map(|link| to_shadow(link.during(KeyStage::Backfill))).collect();
        self.relink(cx, &table.draft(), &[], &renamed).await?;
        for link in table.with_implicit_index.iter().filter_map(|name| named.iter().find(|link| link.name == *name)) {
            let (index, key) = (quote_name(&link.name), to_shadow(Link::clone(link)).clause());
            self.send(cx, format!("ALTER TABLE {} DROP KEY {index}, {key}", table.draft().quoted()), UNCHECKED).await?;
        }
        Ok(())
    }

    /// Drops all foreign keys of a table.
    pub(super) async fn unlink(&self, cx: &mut Context<'_>, table: &TableName) -> Result<(), Halt> {
        let links = Link::all_of(table, &*definition(cx.nodes.writer_observer().await?, table).await?);
        self.relink(cx, table, &links, &[]).await
    }
}
