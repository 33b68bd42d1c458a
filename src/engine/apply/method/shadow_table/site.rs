//! The nodes of a run as the site of a shadow table's DDL. All of it passes the doors.

use super::done;
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::method::toi;
use crate::engine::apply::sender::no_wait;
use crate::engine::apply::step::gtid::Gtid;
use crate::engine::apply::step::{binlog, triggers};
use crate::engine::runtime::shadow_table::sequence::{Halt, Site};
use crate::sql::SessionSetup;

impl Site for Context<'_> {
    type Gtid = Gtid;

    fn node_count(&self) -> usize {
        self.nodes.len()
    }

    async fn node(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.nodes.observer(node).await
    }

    async fn writer(&mut self) -> Result<&mut Session, ClusterError> {
        self.nodes.writer_observer().await
    }

    async fn everywhere(&mut self, setup: &SessionSetup, sql: &str) -> Result<(), Halt> {
        Box::pin(open_tables(self)).await;
        done(self.without_purge(async |cx| toi::send_quietly(cx, cx.first_index(), sql.to_owned(), setup).await).await)
    }

    async fn on_node(&mut self, node: usize, setup: &SessionSetup, sql: &str, gtid: Option<Gtid>) -> Result<(), Halt> {
        Ok(no_wait::on_node(&mut self.nodes, node, setup, sql, gtid).await?)
    }

    async fn drop_trigger(&mut self, node: usize, database: &str, name: &str, gtid: Option<Gtid>) -> Result<(), Halt> {
        Ok(Box::pin(triggers::drop_trigger(&mut self.nodes, node, database, name, gtid)).await?)
    }

    async fn next_gtid(&mut self) -> Result<Option<Gtid>, ClusterError> {
        binlog::next_free(self).await
    }
}

/// Before a statement in TOI: caches instances of the pass's tables, which the statement before it may have closed.
///
/// Otherwise clients open them, and one that is aborted while it parses the triggers leaves an instance on which every
/// write fails with error 1064 (docs/hangs.md).
pub(super) async fn open_tables(cx: &mut Context<'_>) {
    let tables = cx.statement(0).map_or(&[][..], |statement| statement.shadow_tables());
    let open = async |_: usize, observer: &mut Session| {
        for table in tables.iter().flat_map(|it| [it.table.clone(), it.shadow(), it.retired()]) {
            // Not every table is there at each step, and the run does not depend on this.
            let _ = observer.query(&no_wait::spare_instances(&table.quoted())).await;
        }
        Ok(())
    };
    cx.nodes.on_all(open).await;
}
