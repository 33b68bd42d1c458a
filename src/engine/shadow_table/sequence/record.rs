//! Records what the server says of the tables, their triggers and the keys that point at them, and proves that the swap
//! changes nothing of it but what was planned.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::foreign_keys::keys_of;
use super::mirror::check_shape;
use super::{Halt, Sequence, Site};
use crate::cluster::{ClusterError, Session};
use crate::engine::shadow_table::old_tables::exists;
use crate::engine::shadow_table::own_triggers::{
    OwnTrigger, database_collation, list_application_triggers, record_own_triggers,
};
use crate::engine::shadow_table::surroundings::{Surroundings, incoming_keys, show_create};
use crate::plan::facts::TableName;
use crate::plan::{Link, OldTable, ShadowTable};
use crate::run::{Fault, FaultKind};
use crate::verify::without_auto_increment;

/// A table's definition, apart from its name and its counter.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableRecord {
    /// Of SHOW CREATE TABLE without foreign keys. The text itself may hold a secret.
    digest: String,
    /// The foreign keys, without the temporary ones.
    keys: BTreeSet<String>,
}

impl TableRecord {
    async fn read(site: &mut impl Site, table: &TableName) -> Result<Self, ClusterError> {
        let keys = comparable_link_texts(keys_of(site, table).await?.iter().filter(|link| !link.has_temporary_name()));
        Ok(Self { digest: digest(site, table).await?, keys })
    }
}

/// What a resumed run needs to finish or undo a swap, above all the original names of triggers and foreign keys.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Handover {
    pub(crate) surroundings: Surroundings,
    /// Each table as it is, and the digest of its shadow table. A swap without them is not proven.
    #[serde(default)]
    tables: Vec<(TableRecord, String)>,
    /// The collations of the databases in which triggers are made.
    #[serde(default)]
    pub(super) collations: BTreeMap<String, String>,
    /// Whether the RENAME has happened. Saved before the old tables are dropped, because they are the only other evidence of it.
    pub(crate) swapped: bool,
    /// The old tables that are kept after the swap.
    #[serde(rename = "kept", default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) old_tables: Vec<OldTable>,
    /// Whether a revert leaves the replaced tables to `schema purge`, so that it ends sooner.
    #[serde(default)]
    pub(crate) postpones_drop: bool,
}

impl Sequence<'_> {
    pub(crate) async fn record_tables(&self, site: &mut impl Site) -> Result<Vec<TableRecord>, ClusterError> {
        let mut records = Vec::new();
        for table in self.tables {
            records.push(TableRecord::read(site, &table.table).await?);
        }
        Ok(records)
    }

    /// Begins the record of a swap. `copied` are the tables as they were before their copy. A trigger or a child that
    /// has come since is carried over like the others.
    pub(crate) async fn begin_handover(
        &self,
        site: &mut impl Site,
        copied: Vec<TableRecord>,
    ) -> Result<Handover, Halt> {
        let surroundings = Surroundings::read(site.writer().await?, self.tables).await?;
        let surroundings = surroundings.map_err(|why| Halt::new(FaultKind::Refused, why))?;
        let mut tables = Vec::new();
        let mut collations = BTreeMap::new();
        for ((table, record), triggers) in self.tables.iter().zip(copied).zip(&surroundings.triggers) {
            if TableRecord::read(site, &table.table).await? != record {
                return Err(table_changed_fault(&table.table).into());
            }
            if !table.is_swap_back() {
                check_shape(site, table, &table.shadow()).await?;
            }
            tables.push((record, digest(site, &table.shadow()).await?));
            if !triggers.is_empty() {
                let database = &table.table.database;
                collations.insert(database.clone(), database_collation(site.writer().await?, database).await?);
            }
        }
        Ok(Handover { surroundings, tables, collations, swapped: false, old_tables: Vec::new(), postpones_drop: false })
    }

    /// Just before the RENAME: proves that nothing has come that would stay behind with the old tables.
    pub(crate) async fn prove_prepared(&self, site: &mut impl Site, handover: &Handover) -> Result<(), Halt> {
        let again = |why: String| Halt::new(FaultKind::Refused, format!("The tables were not swapped. {why}"));
        let now = Surroundings::read(site.writer().await?, self.tables).await?.map_err(again)?;
        if let Some(Link { child, parent, .. }) =
            now.children.iter().find(|link| !handover.surroundings.children.contains(link))
        {
            return Err(again(format!("{child} has just got a foreign key to {parent}.")));
        }
        for (at, (table, (record, new))) in self.tables.iter().zip(&handover.tables).enumerate() {
            let (triggers, recorded) = (&now.triggers[at], &handover.surroundings.triggers[at]);
            // The triggers of a table that will be kept have a condition around their bodies by now.
            let has_same_heads = triggers.iter().map(|it| &it.head).eq(recorded.iter().map(|it| &it.head));
            if triggers != recorded && !(table.back.is_some() && has_same_heads) {
                return Err(again(format!("Somebody has just changed the triggers of {}.", table.table)));
            }
            if digest(site, &table.shadow()).await? != *new {
                return Err(table_changed_fault(&table.shadow()).into());
            }
            let live = TableRecord::read(site, &table.table).await?;
            if live.digest != record.digest || !live.keys.is_subset(&record.keys) {
                return Err(table_changed_fault(&table.table).into());
            }
        }
        Ok(())
    }

    /// After the RENAME: whether an old table has got a column, a trigger or a child since [`Self::prove_prepared`].
    pub(super) async fn is_old_changed(
        &self,
        site: &mut impl Site,
        handover: &Handover,
        at: usize,
    ) -> Result<bool, ClusterError> {
        let Some((record, _)) = handover.tables.get(at) else { return Ok(false) };
        let old = self.tables[at].original_after_swap();
        let all_old: Vec<TableName> = self.tables.iter().map(ShadowTable::original_after_swap).collect();
        let children = incoming_keys(site.writer().await?, &all_old).await?;
        let triggers = list_application_triggers(site.writer().await?, &old, &self.tables[at].tag).await?;
        let is_recorded = |name: &String| handover.surroundings.triggers[at].iter().any(|it| it.name == *name);
        Ok(digest(site, &old).await? != record.digest
            || !children.is_ok_and(|keys| keys.iter().all(|link| link.parent != old))
            || !triggers.iter().all(|(trigger, _)| is_recorded(&trigger.name)))
    }

    /// Names a trigger or foreign key of the application that a swap has moved, and that is not back in its place.
    pub(crate) async fn find_misplaced_object(
        &self,
        site: &mut impl Site,
        handover: Option<&Handover>,
    ) -> Result<Option<String>, ClusterError> {
        let surroundings = handover.map(|handover| &handover.surroundings);
        for (table, own) in self.tables.iter().zip(surroundings.into_iter().flat_map(|it| &it.triggers)) {
            for node in 0..site.node_count() {
                let session = site.node(node).await?;
                let there = list_application_triggers(session, &table.table, &table.tag).await?;
                if let Some(lost) = own.iter().find(|own| there.iter().all(|(it, _)| it.name != own.name)) {
                    let (table, name, node) = (&table.table, &lost.name, session.node());
                    return Ok(Some(format!("{table} lacks its trigger `{name}` on node {node}. Create it again")));
                }
            }
        }
        let incoming = surroundings.map_or(&[][..], |it| &it.children);
        for table in self.tables.iter().map(|it| &it.table).chain(incoming.iter().map(|link| &link.child)) {
            if !exists(site.writer().await?, table).await? {
                continue;
            }
            let keys = keys_of(site, table).await?;
            let is_lost = |link: &&Link| link.child == *table && keys.iter().all(|key| key.name != link.name);
            if let Some(lost) = incoming.iter().find(is_lost) {
                return Ok(Some(format!("a foreign key is missing: ALTER TABLE {} {}", table.quoted(), lost.clause())));
            }
            if let Some(key) = keys.iter().find(|key| key.has_temporary_name()) {
                return Ok(Some(format!("{table} still has the temporary foreign key `{}`", key.name)));
            }
        }
        Ok(None)
    }

    /// At the end: a sentence on what differs from the record with the planned change; `None` if nothing does.
    pub(crate) async fn difference(
        &self,
        site: &mut impl Site,
        handover: &Handover,
    ) -> Result<Option<String>, ClusterError> {
        let mut planned =
            comparable_link_texts(self.child_link_stages(site, handover).await?.iter().map(|[.., last]| last));
        let names: Vec<TableName> = self.tables.iter().map(|table| table.table.clone()).collect();
        let mut keys = comparable_link_texts(incoming_keys(site.writer().await?, &names).await?.iter().flatten());
        for (at, (table, (_, new))) in self.tables.iter().zip(&handover.tables).enumerate() {
            let name = &table.table;
            let (old, is_changed) = match table.back {
                Some(_) => (table.original_after_swap(), self.is_old_changed(site, handover, at).await?),
                None => (table.rescue_table(), exists(site.writer().await?, &table.rescue_table()).await?),
            };
            if is_changed {
                return Ok(Some(format!(
                    "Somebody changed {name} in the moment of the swap. That change is in {old}: repeat it on {name}."
                )));
            }
            if digest(site, name).await? != *new {
                return Ok(Some(format!("The definition of {name} is not the planned one.")));
            }
            for node in 0..site.node_count() {
                let session = site.node(node).await?;
                let now = record_own_triggers(session, table).await?.unwrap_or_default();
                if let Some(trigger) = first_unlike(&now, &handover.surroundings.triggers[at]) {
                    return Ok(Some(format!("The trigger `{trigger}` on node {} is not as it was.", session.node())));
                }
            }
            planned.extend(comparable_link_texts(table.foreign_keys.iter().map(|key| &key.link)));
            keys.extend(comparable_link_texts(keys_of(site, name).await?.iter()));
        }
        let missing = planned.difference(&keys).next().map(|key| format!("A foreign key is missing: {key}."));
        Ok(missing.or_else(|| keys.difference(&planned).next().map(|key| format!("A foreign key is new: {key}."))))
    }
}

/// The name of the first trigger that two lists do not have alike, and in the same place.
fn first_unlike<'t>(one: &'t [OwnTrigger], other: &'t [OwnTrigger]) -> Option<&'t str> {
    let alike = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    other.get(alike).or(one.get(alike)).map(|trigger| trigger.name.as_str())
}

pub(crate) fn table_changed_fault(table: &TableName) -> Fault {
    Fault::of_copy(format!("Somebody changed {table} during the copy. The copy would undo that, so it is dropped."))
}

/// Foreign keys as comparable texts. The server prints a column's name in the case of its definition.
fn comparable_link_texts<'l>(links: impl Iterator<Item = &'l Link>) -> BTreeSet<String> {
    links.map(|link| format!("ALTER TABLE {} {}", link.child.quoted(), link.clause()).to_lowercase()).collect()
}

async fn digest(site: &mut impl Site, table: &TableName) -> Result<String, ClusterError> {
    definition_digest(site.writer().await?, table).await
}

/// The digest of a definition without its name, its counter and its foreign keys.
pub(crate) async fn definition_digest(session: &mut Session, table: &TableName) -> Result<String, ClusterError> {
    let create = without_auto_increment(&show_create(session, table).await?);
    let is_foreign_key = |line: &str| line.starts_with("  CONSTRAINT ") && line.contains(" FOREIGN KEY (");
    let lines = create.lines().skip(1).filter(|line| !is_foreign_key(line)).map(|line| line.trim_end_matches(','));
    // Moving a foreign key can change the order of the indexes.
    let (mut indexes, others): (Vec<&str>, Vec<&str>) = lines.partition(|line| line.starts_with("  KEY "));
    indexes.sort_unstable();
    Ok(hex::encode(Sha256::digest([others, indexes].concat().join("\n"))))
}
