//! LOCK TABLES of a migration tool. The real lock is released during a schema change, which would otherwise wait for it. So from
//! LOCK to UNLOCK, a fence (triggers that reject writes) keeps other writers out of the tables on every node.

use std::collections::BTreeMap;

use crate::cluster::{ClusterError, Connector};
use crate::config::Settings;
use crate::engine::apply::context::fence::Fence;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::Sender;
use crate::engine::apply::step::guards::empty_sql_mode_setup;
use crate::ordering::NodeDdl;
use crate::plan::Strategy;
use crate::plan::Watch;
use crate::plan::facts::TableName;

/// The tables that the sessions of a tool have locked.
#[derive(Default)]
pub(super) struct TableLocks {
    fence: Fence,
    /// The watches (fence triggers) on the locked tables, by the thread id of the locking session.
    held: BTreeMap<u32, Vec<Watch>>,
    /// Why writers are not kept out, by the thread of the session.
    failed: BTreeMap<u32, String>,
}

fn all_nodes(connector: &Connector, settings: &Settings) -> Result<Nodes, ClusterError> {
    let names: Vec<String> = connector.nodes().iter().map(|node| node.name.clone()).collect();
    Nodes::new(connector.clone(), settings, &names, None)
}

/// The nodes that can run DDL now. A list for each node fails as a whole, so one that cannot must stay out of it.
async fn ready_nodes(connector: &Connector, settings: &Settings) -> Result<Nodes, ClusterError> {
    let statuses = connector.observe_all(async |session| session.wsrep_status().await).await;
    let mut names = Vec::new();
    for (node, status) in connector.nodes().iter().zip(statuses) {
        if status.is_ok_and(|status| status.is_ready()) {
            names.push(node.name.clone());
        } else {
            tracing::warn!("Node {} is not ready, and keeps the triggers of a fence. They do nothing.", node.name);
        }
    }
    Nodes::new(connector.clone(), settings, &names, None)
}

impl TableLocks {
    /// Fences `tables` for the connection `thread`, or records why that failed.
    pub(super) async fn lock(
        &mut self,
        connector: &Connector,
        settings: &Settings,
        thread: u32,
        tables: Vec<TableName>,
    ) {
        let may_fence = settings.policy.allows(Strategy::Guards);
        let fenced = async {
            let mut nodes = all_nodes(connector, settings)?;
            let fenced = self.fence_off(&mut nodes, thread, tables, may_fence).await;
            nodes.close_observers().await;
            fenced
        };
        if let Err(error) = fenced.await {
            self.failed.insert(thread, error.to_string());
        }
    }

    async fn fence_off(
        &mut self,
        nodes: &mut Nodes,
        thread: u32,
        tables: Vec<TableName>,
        may_fence: bool,
    ) -> Result<(), ClusterError> {
        const IS_TABLE: &str = "SELECT 1 FROM information_schema.tables WHERE table_schema = ? AND table_name = ? AND table_type <> 'VIEW'";
        for table in tables {
            let watch = Watch::of_lock(table);
            let is_fenced = self.is_held(&watch);
            if !is_fenced {
                let (observer, table) = (nodes.writer_observer().await?, &watch.table);
                // Skip missing and empty tables: a dump locks each table that it has just created.
                if observer.query_with(IS_TABLE, (&table.database, &table.table)).await?.is_empty()
                    || observer.query(&format!("SELECT 1 FROM {} LIMIT 1", table.quoted())).await?.is_empty()
                {
                    continue;
                }
            }
            if !may_fence {
                return Err(ClusterError::Unsupported(
                    "The policy forbids triggers (`forbid` has `guards`).".to_owned(),
                ));
            }
            self.held.entry(thread).or_default().push(watch.clone());
            self.fence.raise(nodes, &watch).await?;
            let mut on = Vec::from_iter(0..if is_fenced { 0 } else { nodes.len() });
            loop {
                let creates = |node: &usize| {
                    let as_sent = watch.triggers.iter().map(|trigger| trigger.as_sent(&empty_sql_mode_setup()));
                    Vec::from_iter(as_sent.map(|(setup, sql)| NodeDdl::new(*node, &setup, &sql)))
                };
                let list = Vec::from_iter(on.iter().flat_map(creates));
                match Sender::Alone(nodes).on_each_node_unbarred(&list, None).await.map_err(ClusterError::from) {
                    // A read-only node needs no fence. The nodes before it have theirs.
                    Err(ref error @ ClusterError::Server { ref node, .. }) if error.is_read_only() => {
                        on = on.into_iter().skip_while(|other| nodes.name(*other) != *node).skip(1).collect();
                    }
                    made => break made?,
                }
            }
        }
        Ok(())
    }

    fn is_held(&self, watch: &Watch) -> bool {
        self.held.values().flatten().any(|held| held.name == watch.name)
    }

    /// Lets writers in again. The triggers do nothing from then on, so one that cannot be dropped only gets a warning.
    pub(super) async fn unlock(&mut self, connector: &Connector, settings: &Settings, thread: u32) {
        self.failed.remove(&thread);
        let mut ended = self.held.remove(&thread).unwrap_or_default();
        ended.retain(|watch| !self.is_held(watch));
        for watch in &ended {
            self.fence.lower(&watch.name).await;
        }
        if self.held.is_empty() {
            self.fence.close().await;
        }
        if ended.is_empty() {
            return;
        }
        let Ok(mut nodes) = ready_nodes(connector, settings).await else { return };
        nodes.mode.must_go_on = true;
        let mut list = Vec::new();
        for trigger in ended.iter().flat_map(|watch| &watch.triggers) {
            list.extend((0..nodes.len()).map(|node| NodeDdl::drop_trigger(node, &trigger.database, &trigger.name)));
        }
        if let Err(error) = Sender::Alone(&mut nodes).on_each_node_unbarred(&list, None).await {
            tracing::warn!("The triggers of a fence could not be dropped: {}", ClusterError::from(error));
        }
        nodes.close_observers().await;
    }

    /// Removes the fences of all sessions.
    pub(super) async fn unlock_all(&mut self, connector: &Connector, settings: &Settings) {
        while let Some(thread) = self.held.keys().next().copied() {
            self.unlock(connector, settings, thread).await;
        }
    }

    /// Notes a fence that has lapsed, as while this process was frozen.
    pub(super) async fn check(&mut self) {
        if let Err(lapsed) = self.fence.check().await {
            self.failed.extend(self.held.keys().map(|thread| (*thread, lapsed.to_string())));
        }
    }

    /// Why the tables that this session has locked could not be fenced, if so.
    pub(super) fn why_not_fenced(&self, thread: u32) -> Option<&str> {
        self.failed.get(&thread).map(String::as_str)
    }

    /// The sessions that hold the fence, by node and thread.
    pub(super) fn threads(&self) -> impl Iterator<Item = (String, u64)> {
        self.fence.threads()
    }
}
