//! Asks before a copy whose chunks can hang the appliers of the other nodes.
//!
//! For a foreign key of the type UUID, INET4 or INET6, or on a CHAR with characters of several bytes, the server puts a wrong key of
//! the parent into the write set (MDEV-41012, MDEV-41028). A second applier then takes the parent's row out of turn, and the one with the
//! chunk waits for it (seen on 10.11.19). A plain ALTER TABLE sends no rows, so it does not meet this.

use std::time::Duration;

use crate::cluster::{Connector, Node, Session, quote_name};
use crate::consent::{Question, Risk, Subject};
use crate::ddl::ast::BaseType;
use crate::ddl::knowledge::bug_of;
use crate::ddl::model::{Catalog, bytes_per_character};
use crate::plan::Plan;
use crate::plan::check::Finding;
use crate::plan::facts::{NodeObservation, TableName, seen_nodes};

/// The search reads the parent's index.
const SEARCH_WITHIN: Duration = Duration::from_secs(60);

/// `after` is the schema that the plan leaves.
pub(super) async fn finding(
    connector: &Connector,
    node: &Node,
    nodes: &[NodeObservation],
    after: &Catalog,
    plan: &Plan,
) -> Option<Finding> {
    let has_bug = |id| seen_nodes(nodes).any(|(_, facts)| bug_of(id).is_some_and(|bug| bug.is_in(facts.version)));
    seen_nodes(nodes).find(|(_, facts)| facts.global("wsrep_slave_threads") != Some("1"))?;
    let copies = plan.statements.iter().flat_map(|statement| statement.shadow_tables());
    for link in copies.flat_map(|copy| &copy.foreign_keys).filter(|it| !it.after_backfill).map(|it| &it.link) {
        let Some(child) = after.table(Some(&link.child.database), &link.child.table).table() else { continue };
        for (column, parent_column) in link.columns.iter().zip(&link.parent_columns) {
            let Some(own) = child.column(column).map(|it| &it.data_type) else { continue };
            let bug = match own.base {
                BaseType::Uuid | BaseType::Inet4 | BaseType::Inet6 => "MDEV-41012",
                BaseType::Char if bytes_per_character(own.charset.as_deref()) > 1 => "MDEV-41028",
                _ => continue,
            };
            if !has_bug(bug)
                || own.base == BaseType::Char && is_ascii(connector, node, &link.parent, parent_column).await
            {
                continue;
            }
            let saw = format!(
                "{} is copied under its foreign key `{}`. By a server bug ({bug}), a write to {} can then hang each node that has \
                 several applier threads.",
                link.child, link.name, link.parent
            );
            let question = Question::new(Risk::ClusterHang, &Subject::CLUSTER, saw)
                .safer("Run `SET GLOBAL wsrep_slave_threads = 1` on each node for the time of the copy.");
            return (!plan.accepted.answers(&question)).then(|| Finding::harm("parent-keys", plan, question));
        }
    }
    None
}

/// Whether a column is seen to hold only ASCII. A table that the migration has yet to make holds nothing.
async fn is_ascii(connector: &Connector, node: &Node, table: &TableName, column: &str) -> bool {
    let column = quote_name(column);
    let sql =
        format!("SELECT 1 FROM {} WHERE HEX({column}) <> HEX(CONVERT({column} USING ascii)) LIMIT 1", table.quoted());
    match connector.observe(node, async |session: &mut Session| session.ask(&sql, SEARCH_WITHIN).await).await {
        Ok(rows) => rows.is_empty(),
        Err(error) => error.is_missing_table(),
    }
}
