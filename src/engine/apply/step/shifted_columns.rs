//! Finds a column that somebody else has added during a roll.
//!
//! Rows replicate by the position of their columns. While a roll adds or drops the last one, another new column gets different
//! positions on the nodes, and its values land in the wrong column.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use crate::cluster::{ClusterError, Connector, Session, quote_name};
use crate::config::Node;
use crate::ddl::Verdict;
use crate::engine::apply::context::Context;
use crate::engine::runtime::wait::stand_by;
use crate::plan::Method;
use crate::plan::facts::TableName;
use crate::run::{Fault, FaultKind};

const INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct ColumnWatch {
    connector: Connector,
    nodes: Vec<Node>,
    /// The tables whose list of columns the pass changes.
    tables: Vec<TableName>,
}

impl ColumnWatch {
    /// `paused` is a node that runs a statement in RSU, and so applies nothing.
    pub(crate) fn of(cx: &Context<'_>, paused: Option<usize>) -> Self {
        let mut statements = cx.pass.statements();
        // An unsafe roll may move columns itself, and its user has promised that nobody writes.
        if cx.pass.method() != Some(Method::Rsu) || statements.iter().any(|it| it.rsu.verdict == Verdict::Unsafe) {
            statements.clear();
        }
        statements.retain(|it| it.clauses().any(|clause| matches!(clause, "add_column" | "drop_column")));
        let nodes = cx.nodes.all.iter().enumerate().filter(|(at, _)| Some(*at) != paused);
        Self {
            connector: cx.nodes.connector.clone(),
            nodes: nodes.map(|(_, node)| node.clone()).collect(),
            tables: statements.iter().filter_map(|it| it.table()).collect(),
        }
    }

    /// Returns only if a column is shifted.
    pub(crate) async fn until_shifted(&self) -> Fault {
        loop {
            if let Some(fault) = self.look().await {
                return fault;
            }
            stand_by(INTERVAL).await;
        }
    }

    pub(crate) async fn look(&self) -> Option<Fault> {
        for table in &self.tables {
            // A node that lags behind somebody's DROP COLUMN differs only for a moment.
            if self.shifted_in(table, false).await.is_some()
                && let Some(column) = self.shifted_in(table, true).await
            {
                let text = format!(
                    "Somebody has added {} to {table} during the roll, and it has different positions on the nodes. Rows that were \
                     written since may be wrong: its values land in another column. Stop the writes to it, save its values from a \
                     node that has not had its turn, and drop it. After `schema resume`, compare the rows with `schema verify \
                     --rows`.",
                    quote_name(&column)
                );
                return Some(Fault::new(FaultKind::Refused, text));
            }
        }
        None
    }

    /// A node that does not answer is left out, because the survey reports that.
    async fn shifted_in(&self, table: &TableName, catches_up: bool) -> Option<String> {
        let sql = format!(
            "SET STATEMENT wsrep_sync_wait = {} FOR SELECT column_name, ordinal_position FROM information_schema.columns WHERE \
             table_schema = ? AND table_name = ?",
            u8::from(catches_up)
        );
        let read = async |session: &mut Session| {
            let rows = session.query_with(&sql, (&table.database, &table.table)).await?;
            rows.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect::<Result<Vec<(String, u32)>, ClusterError>>()
        };
        let seen = join_all(self.nodes.iter().map(|node| self.connector.observe(node, read))).await;
        let mut positions = BTreeMap::new();
        let mut columns = seen.into_iter().flatten().flatten();
        columns.find(|(name, at)| positions.entry(name.clone()).or_insert(*at) != at).map(|(name, _)| name)
    }
}
