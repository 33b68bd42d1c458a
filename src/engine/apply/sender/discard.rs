//! Drops large tables without stalling writes. While a statement in TOI deletes a file, no node commits. So TOI only
//! renames the table away, and each node then drops it by itself, all under one GTID.

use std::collections::BTreeSet;

use futures_util::future::LocalBoxFuture;

use super::toi_statement::ToiStatement;
use super::{Sender, binlog};
use crate::cluster::ClusterError;
use crate::cluster::facts::{Tables, find_table_being_written, tables};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::speller::{Ordered, Request};
use crate::engine::runtime::replicas::filters::{Filtering, filtering_against_rename};
use crate::engine::runtime::replicas::has_readers;
use crate::engine::shadow_table::old_tables::exists;
use crate::engine::shadow_table::sequence::session_setup_for;
use crate::ordering::{AWAITING_DROP_PREFIX, DISCARDED_PREFIX, Form, NodeDdl, SMALL_FILE_BYTES};
use crate::sql::TableName;

/// The statement as [`rename_away`] gives it, if it deletes large files.
pub(crate) async fn rename_away_if_large(
    nodes: &mut Nodes,
    request: Request<'_>,
) -> Result<Option<Ordered>, ClusterError> {
    if nodes.spares_absent {
        return Ok(None);
    }
    let (speller, observer) = nodes.speller().await?;
    let removed = speller.removed_by(observer, request).await?;
    if removed.iter().all(|table| table.table.starts_with(DISCARDED_PREFIX)) {
        return Ok(None);
    }
    let seen = tables(observer, Tables::Named(&removed)).await?;
    let bytes: u64 = seen.tables.values().filter_map(|facts| facts.file_bytes.max(facts.bytes())).sum();
    // The plan has allowed the migration's own statement, which is all that a reader of the log is sure to understand.
    if bytes <= SMALL_FILE_BYTES || !request.is_own && has_readers(&nodes.connector).await {
        return Ok(None);
    }
    rename_away(nodes, request).await
}

/// Gives up the swap that stands for a TRUNCATE, if it could stop a replica. `named` are the addresses of `--replica`.
pub(crate) async fn avoid_swap_for_replicas(
    nodes: &mut Nodes,
    named: &[String],
    request: Request<'_>,
    ordered: Ordered,
) -> Result<Ordered, ClusterError> {
    let Some(Form::Steps { .. }) = ordered.form() else { return Ok(ordered) };
    let (speller, observer) = nodes.speller().await?;
    let Some(table) = speller.truncated_by(observer, request).await? else { return Ok(ordered) };
    let Some(filtering) = filtering_against_rename(&nodes.connector, named, &table).await else { return Ok(ordered) };
    let (speller, observer) = nodes.speller().await?;
    match filtering {
        Filtering::Seen(why) => Ok(speller.fall_back_to_written(ordered, &why)),
        // Most replicas have no filter, and tables that are being written may never be free for a hold. The plan has warned.
        Filtering::Possible if find_table_being_written(observer, ordered.unordered()).await?.is_some() => Ok(ordered),
        Filtering::Possible => Ok(speller.fall_back_to_written(ordered, "")),
    }
}

/// The part of a DROP or TRUNCATE TABLE that runs in TOI, after which [`Sender::drop_discarded`] must follow. `None` if the
/// tables or the account do not allow that.
pub(crate) async fn rename_away(nodes: &mut Nodes, request: Request<'_>) -> Result<Option<Ordered>, ClusterError> {
    let (speller, observer) = nodes.speller().await?;
    let Some(ordered) = speller.rename_away(observer, request).await? else { return Ok(None) };
    for table in speller.removed_by(observer, request).await? {
        // A RENAME that failed on one node alone would cost the cluster that node.
        for node in nodes.non_writers() {
            if !exists(nodes.observer(node).await?, &table).await? {
                return Ok(None);
            }
        }
    }
    if !binlog::may_run_locally(nodes).await? {
        return Ok(None);
    }
    nodes.may_await_drop = true;
    Ok(Some(ordered))
}

impl Sender<'_, '_> {
    /// Drops the tables that have been renamed away, from every node.
    pub(crate) fn drop_discarded(&mut self) -> LocalBoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            // This takes long, so it waits for the end of a series.
            if self.nodes().may_await_drop && !self.nodes().sender.is_in_series {
                self.drop_all_discarded().await?;
                self.nodes().may_await_drop = false;
            }
            Ok(())
        })
    }

    async fn drop_all_discarded(&mut self) -> Result<(), ClusterError> {
        for table in discarded(self.nodes()).await? {
            let (enter, drop) = (session_setup_for(&table), format!("DROP TABLE IF EXISTS {}", table.quoted()));
            self.nodes().speller.invalidate_graph();
            let (speller, observer) = self.nodes().speller().await?;
            // A node has died in the middle of a DROP. A foreign key must go from all nodes at once.
            if !table.table.starts_with(AWAITING_DROP_PREFIX) || speller.graph(observer).await?.is_child(&table) {
                let writer = self.nodes().writer;
                self.in_toi(&ToiStatement::from_node(writer, &enter, &drop)).await?;
                continue;
            }
            // InnoDB deletes a file that it has not opened under latches for which all sessions wait.
            let open = format!("SELECT 1 FROM {} LIMIT 1", table.quoted());
            self.nodes().on_all(async |_, observer| observer.query(&open).await).await;
            let list = NodeDdl::for_all(self.nodes().len(), &enter, &drop);
            match self {
                Self::InRun(cx) => {
                    let first_gtid = binlog::next_free(cx).await?;
                    let mut sender = Sender::Alone(&mut cx.nodes);
                    let dropping = sender.on_each_node_unbarred(&list, first_gtid);
                    cx.run
                        .reporter
                        .report_while_awaiting("The nodes delete a table's files, one after the other", dropping)
                        .await?;
                    self.write_owed_ist_barrier().await?;
                }
                Self::Alone(_) => self.on_each_node(&list).await?,
            }
        }
        Ok(())
    }
}

/// The tables that were renamed away, and that some node still has.
pub(crate) async fn discarded(nodes: &mut Nodes) -> Result<BTreeSet<TableName>, ClusterError> {
    let query = format!(
        "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT table_schema, table_name FROM information_schema.tables WHERE \
         LEFT(table_name, {}) = '{DISCARDED_PREFIX}'",
        DISCARDED_PREFIX.len()
    );
    let mut found = BTreeSet::new();
    for rows in nodes.on_all(async |_, observer| observer.query(&query).await).await {
        for row in rows?.iter() {
            found.insert(TableName::new(row.get::<String>(0)?, row.get::<String>(1)?));
        }
    }
    Ok(found)
}
