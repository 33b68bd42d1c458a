//! The nodes of a run as the site of a shadow table's DDL. All of it passes the sender.

use super::require_done;
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::no_wait;
use crate::engine::apply::sender::toi_statement::ToiStatement;
use crate::engine::apply::trigger_cache;
use crate::engine::shadow_table::sequence::{Halt, Site};
use crate::ordering::NodeDdl;
use crate::sql::SessionSetup;

impl Site for Context<'_> {
    fn node_count(&self) -> usize {
        self.nodes.len()
    }

    async fn node(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.sender().wait_until_applied().await;
        self.nodes.observer(node).await
    }

    async fn node_at_once(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.nodes.observer(node).await
    }

    async fn writer(&mut self) -> Result<&mut Session, ClusterError> {
        self.nodes.writer_observer().await
    }

    async fn everywhere(&mut self, setup: &SessionSetup, sql: &str) -> Result<(), Halt> {
        Box::pin(open_tables(&mut self.nodes, self.pass)).await;
        let statement = ToiStatement::of_pass(self.pass, setup, sql);
        require_done(statement.answer(self.sender().in_toi(&statement).await))?;
        Box::pin(trigger_cache::between_statements(self)).await;
        Ok(())
    }

    async fn on_each_node(&mut self, list: &[NodeDdl]) -> Result<(), Halt> {
        Ok(self.sender().on_each_node(list).await?)
    }
}

/// Before a statement in TOI: caches instances of the pass's tables, which the statement before it may have closed.
///
/// Otherwise clients open them, and one that is aborted while it parses the triggers leaves an instance on which every
/// write fails with error 1064 (docs/reference/hangs-details.md).
pub(super) async fn open_tables(nodes: &mut Nodes, pass: CurrentPass<'_>) {
    // The clients that the last statement has held up are opening them already.
    if nodes.sender.is_hurried() {
        return;
    }
    let tables = pass.statement(0).map_or(&[][..], |statement| statement.shadow_tables());
    let open = async |_: usize, observer: &mut Session| {
        for table in tables.iter().flat_map(|it| [it.table.clone(), it.shadow(), it.original_after_swap()]) {
            // Not every table is there at each step, and the run does not depend on this.
            let _ = observer.query(&no_wait::cache_instances_query(&table.quoted())).await;
        }
        Ok(())
    };
    nodes.on_all(open).await;
}
