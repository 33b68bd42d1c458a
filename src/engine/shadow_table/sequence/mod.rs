//! The DDL of a shadow table, from the empty draft to the clean-up; docs/concepts/shadow-table.md has its steps.
//!
//! The plan runs this code on empty copies and the run on the cluster, so what was rehearsed is what is sent.
//!
//! Every step leaves the tables in a state in which clients can go on writing, with triggers and foreign keys in force.
//! Each also finds out from the servers what is left of it, so a run that was killed repeats it.

mod foreign_keys;
mod mirror;
pub(crate) mod record;
mod side_effects;
mod swap;
mod triggers;

use self::record::Handover;
use super::old_tables::exists;
use super::own_triggers::database_collation;
use crate::cluster::{ClusterError, Session};
use crate::ordering::NodeDdl;
use crate::plan::facts::TableName;
use crate::plan::{KeyStage, Link, ShadowTable};
use crate::run::{Answer, Fault, FaultKind};
use crate::sql::SessionSetup;

/// Where a sequence runs: on the nodes of a run, in scratch databases, or in the script for a repair by hand.
pub(crate) trait Site {
    fn node_count(&self) -> usize;
    /// The monitoring session of a node.
    async fn node(&mut self, node: usize) -> Result<&mut Session, ClusterError>;
    /// The same, for a read that does not depend on the last statements. The node may not have applied them yet.
    async fn node_at_once(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.node(node).await
    }
    /// The monitoring session of the node to which statements for all nodes are sent.
    async fn writer(&mut self) -> Result<&mut Session, ClusterError>;
    /// Runs DDL on all nodes at once.
    async fn everywhere(&mut self, setup: &SessionSetup, sql: &str) -> Result<(), Halt>;
    /// Runs DDL outside of replication.
    async fn on_each_node(&mut self, list: &[NodeDdl]) -> Result<(), Halt>;

    /// How many nodes have a table. This and the collation are all that the clean-up and the rollback read again after
    /// they have changed it, so a site that sends nothing must keep just these two up to date.
    async fn nodes_having(&mut self, table: &TableName) -> Result<usize, ClusterError> {
        let mut count = 0;
        for node in 0..self.node_count() {
            count += usize::from(exists(self.node(node).await?, table).await?);
        }
        Ok(count)
    }

    /// The collation of a database that is about to get the one `_wanted`.
    async fn collation_before(&mut self, database: &str, _wanted: &str) -> Result<String, ClusterError> {
        database_collation(self.writer().await?, database).await
    }
}

/// Why a step has not ended.
pub(crate) enum Halt {
    Error(ClusterError),
    /// Any but `Done`.
    Answer(Answer),
}

impl Halt {
    fn new(kind: FaultKind, text: String) -> Self {
        Fault::new(kind, text).into()
    }
}

impl From<ClusterError> for Halt {
    fn from(error: ClusterError) -> Self {
        Self::Error(error)
    }
}

impl From<Fault> for Halt {
    fn from(fault: Fault) -> Self {
        Self::Answer(Answer::Failed(fault))
    }
}

/// The steps for the tables of one swap.
pub(crate) struct Sequence<'a> {
    /// The tables that one RENAME swaps, with foreign key parents before their children.
    pub(crate) tables: &'a [ShadowTable],
    /// The setup that gives a session the migration's settings.
    pub(crate) migration_setup: SessionSetup,
    /// The policy's definer for mirror triggers.
    pub(crate) definer: Option<&'a str>,
}

impl Sequence<'_> {
    /// The setup under which the rows of `table` are mirrored and compared.
    pub(crate) fn row_setup(&self, table: &ShadowTable) -> SessionSetup {
        self.migration_setup.and(&session_setup_for(&table.table)).with_statement(table.rows.settings.clone())
    }

    /// A foreign key under its temporary name.
    fn temporary_link(&self, stage: KeyStage, link: &Link) -> Link {
        self.tables[0].key_names.with_temporary_name(stage, link)
    }

    /// Each child's foreign key in three forms: as it was, pointing at the shadow table, and as it ends. A child that
    /// somebody has dropped is left out.
    async fn child_link_stages(
        &self,
        site: &mut impl Site,
        handover: &Handover,
    ) -> Result<Vec<[Link; 3]>, ClusterError> {
        let mut moves = Vec::new();
        for link in &handover.surroundings.children {
            let Some(parent) = self.tables.iter().find(|table| table.table == link.parent) else { continue };
            let parent_columns =
                link.parent_columns.iter().map(|name| parent.new_column_name(name).to_owned()).collect();
            let last = Link { parent_columns, ..link.clone() };
            if exists(site.writer().await?, &link.child).await? {
                moves.push([
                    link.clone(),
                    Link { parent: parent.shadow(), ..self.temporary_link(KeyStage::Swap, &last) },
                    last,
                ]);
            }
        }
        // This is the order in which InnoDB follows the keys.
        moves.sort_by_key(|[link, ..]| format!("{}/{}", link.child.database, link.name));
        Ok(moves)
    }
}

/// The setup for a statement on this table.
pub(crate) fn session_setup_for(table: &TableName) -> SessionSetup {
    SessionSetup::in_database(&*table.database)
}

/// Drops a table if any node has it.
pub(crate) async fn drop_table(site: &mut impl Site, table: &TableName) -> Result<(), Halt> {
    if site.nodes_having(table).await? == 0 {
        return Ok(());
    }
    site.everywhere(&session_setup_for(table), &format!("DROP TABLE IF EXISTS {}", table.quoted())).await
}

/// Renames a table if any node has it.
pub(crate) async fn rename_table(site: &mut impl Site, from: &TableName, to: &TableName) -> Result<(), Halt> {
    if site.nodes_having(from).await? == 0 {
        return Ok(());
    }
    site.everywhere(&session_setup_for(from), &format!("RENAME TABLE {} TO {}", from.quoted(), to.quoted())).await
}
