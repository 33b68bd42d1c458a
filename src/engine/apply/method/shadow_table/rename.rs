//! Writes a RENAME TABLE that cannot hang the cluster (`plan::method::parent_hang` describes the server's bug).

use std::collections::BTreeSet;

use super::{Halt, ShadowTableDriver};
use crate::cluster::facts::{Tables, tables};
use crate::engine::apply::context::Context;
use crate::plan::facts::TableName;

impl ShadowTableDriver<'_> {
    /// The statement that renames the first table of each pair to the second.
    pub(super) async fn rename(&self, cx: &mut Context<'_>, pairs: &[(TableName, TableName)]) -> Result<String, Halt> {
        // An applier locks the parents and the children of a table that it writes to. The statement locks each table that it
        // names, and so it must name their neighbours too: all that foreign keys connect.
        let mut found = Vec::from_iter(pairs.iter().map(|(from, _)| from.clone()));
        let (mut named, mut connected) = (BTreeSet::from_iter(found.clone()), Vec::new());
        while !found.is_empty() {
            let seen = tables(cx.nodes.writer_observer().await?, Tables::Named(&found)).await?;
            let neighbours = seen.tables.into_values().flat_map(|facts| [facts.refers_to, facts.referred_by]).flatten();
            found = neighbours.filter(|table| named.insert(table.clone())).collect();
            connected.extend_from_slice(&found);
        }
        Ok(statement(pairs, &connected, &self.tables[0].absent()))
    }
}

/// Each connected table becomes the target of a table that does not exist. IF EXISTS skips that pair, but its names are
/// certification keys all the same. So every node applies later write sets on these tables after the statement.
fn statement(pairs: &[(TableName, TableName)], connected: &[TableName], absent: &TableName) -> String {
    let if_exists = if connected.is_empty() { "" } else { "IF EXISTS " };
    let all = pairs.iter().map(|(from, to)| (from, to)).chain(connected.iter().map(|table| (absent, table)));
    let clauses: Vec<String> = all.map(|(from, to)| format!("{} TO {}", from.quoted(), to.quoted())).collect();
    format!("RENAME TABLE {if_exists}{}", clauses.join(", "))
}
