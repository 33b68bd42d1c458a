//! The nodes of a run as the site of a shadow table's DDL. All of it passes the doors.

use super::done;
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::door::local;
use crate::engine::apply::method::toi;
use crate::engine::apply::step::gtid::Gtid;
use crate::engine::apply::step::{binlog, triggers};
use crate::engine::runtime::shadow_table::sequence::{Halt, Site};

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

    async fn everywhere(&mut self, setup: &str, sql: &str) -> Result<(), Halt> {
        done(Box::pin(toi::send_quietly(self, self.first_index(), sql.to_owned(), setup)).await)
    }

    async fn on_node(&mut self, node: usize, setup: &str, sql: &str, gtid: Option<Gtid>) -> Result<(), Halt> {
        Ok(Box::pin(local::on_node(&mut self.nodes, node, setup, sql, gtid)).await?)
    }

    async fn drop_trigger(&mut self, node: usize, database: &str, name: &str, gtid: Option<Gtid>) -> Result<(), Halt> {
        Ok(Box::pin(triggers::drop_trigger(&mut self.nodes, node, database, name, gtid)).await?)
    }

    async fn next_gtid(&mut self) -> Result<Option<Gtid>, ClusterError> {
        binlog::next_free(self).await
    }
}
