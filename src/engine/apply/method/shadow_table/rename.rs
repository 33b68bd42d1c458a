//! Writes a RENAME TABLE, and clauses for ALTER TABLE, so that they can neither hang the cluster nor fail a client's write set.
//!
//! An applier opens and locks more tables than a write set has keys for: the parents and children of its tables, and every table
//! that a trigger of its statement could have written to. Galera orders a write set against DDL only by keys. So the RENAME gets a
//! key for each table whose write sets may need one of the tables that it locks.

use std::collections::BTreeSet;

use super::{Halt, ShadowTableDriver};
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::apply::context::Context;
use crate::plan::facts::TableName;

impl ShadowTableDriver<'_> {
    /// The statement that renames the first table of each pair to the second.
    pub(super) async fn rename(&self, cx: &mut Context<'_>, pairs: &[(TableName, TableName)]) -> Result<String, Halt> {
        let sources = BTreeSet::from_iter(pairs.iter().map(|(from, _)| from.clone()));
        let in_use = self.tables.iter().map(|table| table.table.clone());
        let (all, _) =
            connected(cx.nodes.writer_observer().await?, sources.iter().cloned().chain(in_use).collect()).await?;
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
        let (_, with_triggers) = connected(cx.nodes.writer_observer().await?, known.clone()).await?;
        let is_own = |other: &&TableName| self.tables.iter().any(|it| other.table.contains(&it.tag));
        let (name, column) = (quote_name(key_name), "(galera_schema_absent)");
        let clause = |other: &TableName| {
            format!("ADD FOREIGN KEY IF NOT EXISTS {name} {column} REFERENCES {} {column}", other.quoted())
        };
        Ok(with_triggers.difference(&known).filter(|other| !is_own(other)).map(clause).collect())
    }
}

/// These tables and all that foreign keys or triggers connect with them; and those among them whose triggers make a connection.
async fn connected(
    session: &mut Session,
    mut all: BTreeSet<TableName>,
) -> Result<(BTreeSet<TableName>, BTreeSet<TableName>), ClusterError> {
    let mut triggers = Vec::new();
    for database in BTreeSet::from_iter(all.iter().map(|table| &table.database)) {
        triggers.extend(triggers_of(session, database).await?);
    }
    let mut found = Vec::from_iter(all.iter().cloned());
    while !found.is_empty() {
        let seen = tables(session, Tables::Named(&found)).await?;
        let by_key = seen.tables.into_values().flat_map(|facts| [facts.refers_to, facts.referred_by]).flatten();
        let by_trigger = triggers.iter().filter(|it| found.iter().any(|table| it.may_use(table)));
        found = by_key.chain(by_trigger.map(|it| it.table.clone())).filter(|table| all.insert(table.clone())).collect();
    }
    triggers.retain(|trigger| all.iter().any(|table| trigger.may_use(table)));
    Ok((all, triggers.into_iter().map(|trigger| trigger.table).collect()))
}

struct Trigger {
    table: TableName,
    /// The trigger's body, in lower case.
    body: String,
    /// The body has the name of a routine or a view, behind which any table may stand.
    is_indirect: bool,
}

impl Trigger {
    fn may_use(&self, table: &TableName) -> bool {
        let name = table.table.to_lowercase();
        let is_in_word = |next: Option<char>| next.is_some_and(|it| it.is_alphanumeric() || it == '_');
        let is_whole = |(at, _)| {
            !is_in_word(self.body[..at].chars().next_back()) && !is_in_word(self.body[at + name.len()..].chars().next())
        };
        self.is_indirect || self.body.match_indices(&name).any(is_whole)
    }
}

async fn triggers_of(session: &mut Session, database: &str) -> Result<Vec<Trigger>, ClusterError> {
    const NAMES: &str = "SELECT LOWER(routine_name) FROM information_schema.routines WHERE routine_schema = ? UNION ALL \
        SELECT LOWER(table_name) FROM information_schema.tables WHERE table_schema = ? AND table_type = 'VIEW'";
    const TRIGGERS: &str = "SELECT event_object_table, LOWER(action_statement) FROM information_schema.triggers WHERE event_object_schema = ?";
    let rows = session.query_with(TRIGGERS, (database,)).await?;
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    let names = session.query_with(NAMES, (database, database)).await?;
    let names = names.iter().map(|row| Ok(TableName::new(database, &row.get::<String>(0)?)));
    let names = names.collect::<Result<Vec<_>, ClusterError>>()?;
    let mut triggers = Vec::new();
    for row in rows.iter() {
        let table = TableName::new(database, &row.get::<String>(0)?);
        let direct = Trigger { table, body: row.get(1)?, is_indirect: false };
        triggers.push(Trigger { is_indirect: names.iter().any(|name| direct.may_use(name)), ..direct });
    }
    Ok(triggers)
}

/// Each of the `others` becomes the target of a table that does not exist. IF EXISTS skips that pair, but its names are
/// certification keys all the same.
fn statement(pairs: &[(TableName, TableName)], others: &BTreeSet<TableName>, absent: &TableName) -> String {
    let if_exists = if others.is_empty() { "" } else { "IF EXISTS " };
    let all = pairs.iter().map(|(from, to)| (from, to)).chain(others.iter().map(|table| (absent, table)));
    let clauses: Vec<String> = all.map(|(from, to)| format!("{} TO {}", from.quoted(), to.quoted())).collect();
    format!("RENAME TABLE {if_exists}{}", clauses.join(", "))
}
