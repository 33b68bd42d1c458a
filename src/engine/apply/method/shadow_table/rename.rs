//! Writes a RENAME TABLE, and clauses for ALTER TABLE, so that they can neither hang the cluster nor fail a client's write set.
//!
//! An applier opens and locks more tables than a write set has keys for: the parents and children of its tables, and every table
//! that a trigger of its statement could have written to. Galera orders a write set against DDL only by keys. So the RENAME gets a
//! key for each table whose write sets may need one of the tables that it locks.

use std::collections::BTreeSet;

use super::{Halt, ShadowTableDriver};
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, programs, quote_name};
use crate::engine::apply::context::Context;
use crate::plan::facts::TableName;
use crate::usage::triggers_reaching;

impl ShadowTableDriver<'_> {
    /// The statement that renames the first table of each pair to the second.
    pub(super) async fn rename(&self, cx: &mut Context<'_>, pairs: &[(TableName, TableName)]) -> Result<String, Halt> {
        let sources = BTreeSet::from_iter(pairs.iter().map(|(from, _)| from.clone()));
        let in_use = self.tables.iter().map(|table| table.table.clone());
        let (all, _) = self.connected(cx, sources.iter().cloned().chain(in_use).collect()).await?;
        Ok(statement(pairs, &(&all - &sources), &self.tables[0].absent()))
    }

    /// Clauses that give an ALTER TABLE a certification key for each other table whose triggers may lock `table`. The server adds
    /// those of parents and children itself.
    ///
    /// The statement must add or drop the foreign key `key_name`, so that IF NOT EXISTS skips each clause. A server that did not skip
    /// one would refuse it, because the column does not exist.
    pub(super) async fn ordering_clauses(
        &self,
        cx: &mut Context<'_>,
        table: &TableName,
        key_name: &str,
    ) -> Result<Vec<String>, Halt> {
        let known = BTreeSet::from_iter(self.tables.iter().map(|it| it.table.clone()).chain([table.clone()]));
        let (_, with_triggers) = self.connected(cx, known.clone()).await?;
        let is_own = |other: &&TableName| self.tables.iter().any(|it| other.table.contains(&it.tag));
        let (name, column) = (quote_name(key_name), "(galera_schema_absent)");
        let clause = |other: &TableName| {
            format!("ADD FOREIGN KEY IF NOT EXISTS {name} {column} REFERENCES {} {column}", other.quoted())
        };
        Ok(with_triggers.difference(&known).filter(|other| !is_own(other)).map(clause).collect())
    }

    /// Returns `all` plus every table tied to it by foreign keys or triggers, and the subset whose triggers form such a tie.
    async fn connected(
        &self,
        cx: &mut Context<'_>,
        mut all: BTreeSet<TableName>,
    ) -> Result<(BTreeSet<TableName>, BTreeSet<TableName>), ClusterError> {
        let (dialect, session) = (cx.plan.dialect(), cx.nodes.writer_observer().await?);
        let programs = self.programs.get_or_try_init(|| programs(session, dialect)).await?;
        let (mut found, mut with_triggers) = (Vec::from_iter(all.iter().cloned()), BTreeSet::new());
        while !found.is_empty() {
            let seen = tables(session, Tables::Named(&found)).await?;
            let by_key = seen.tables.into_values().flat_map(|facts| [facts.refers_to, facts.referred_by]).flatten();
            let triggers = triggers_reaching(&programs.all, &found);
            with_triggers.extend(triggers.into_iter().filter_map(|trigger| Some(trigger.on.clone()?.0)));
            found = by_key.chain(with_triggers.iter().cloned()).filter(|table| all.insert(table.clone())).collect();
        }
        Ok((all, with_triggers))
    }
}

/// Builds the RENAME TABLE for `pairs`, plus `absent TO other` for each of `others`. IF EXISTS skips those clauses, as no table
/// `absent` exists, but their names still become certification keys.
fn statement(pairs: &[(TableName, TableName)], others: &BTreeSet<TableName>, absent: &TableName) -> String {
    let if_exists = if others.is_empty() { "" } else { "IF EXISTS " };
    let all = pairs.iter().map(|(from, to)| (from, to)).chain(others.iter().map(|table| (absent, table)));
    let clauses: Vec<String> = all.map(|(from, to)| format!("{} TO {}", from.quoted(), to.quoted())).collect();
    format!("RENAME TABLE {if_exists}{}", clauses.join(", "))
}
