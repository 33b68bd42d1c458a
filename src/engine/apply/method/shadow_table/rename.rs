//! Writes a RENAME TABLE that cannot hang the cluster (`plan::method::parent_hang` describes the server's bug).

use super::{Halt, ShadowTableDriver};
use crate::cluster::facts::{Tables, tables};
use crate::engine::apply::context::Context;
use crate::plan::facts::TableName;

impl ShadowTableDriver<'_> {
    /// The statement that renames the first table of each pair to the second.
    pub(super) async fn rename(&self, cx: &mut Context<'_>, pairs: &[(TableName, TableName)]) -> Result<String, Halt> {
        let sources: Vec<TableName> = pairs.iter().map(|(from, _)| from.clone()).collect();
        let seen = tables(cx.nodes.writer_observer().await?, Tables::Named(&sources)).await?;
        let children = seen.tables.values().flat_map(|facts| &facts.referred_by).filter(|it| !sources.contains(it));
        Ok(with_children(pairs, children.collect(), &self.tables[0].absent()))
    }
}

/// Each child becomes the target of a table that does not exist. IF EXISTS skips that pair, but its names are certification keys
/// all the same. So every node applies later write sets on the children after the statement.
fn with_children(pairs: &[(TableName, TableName)], mut children: Vec<&TableName>, absent: &TableName) -> String {
    children.sort();
    children.dedup();
    let if_exists = if children.is_empty() { "" } else { "IF EXISTS " };
    let all = pairs.iter().map(|(from, to)| (from, to)).chain(children.into_iter().map(|child| (absent, child)));
    let clauses: Vec<String> = all.map(|(from, to)| format!("{} TO {}", from.quoted(), to.quoted())).collect();
    format!("RENAME TABLE {if_exists}{}", clauses.join(", "))
}
