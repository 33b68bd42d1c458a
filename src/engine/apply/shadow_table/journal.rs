//! What a shadow table keeps in the journal's database, so that another process can go on.

use std::collections::BTreeSet;
use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::shadow_table::sequence::record::{Handover, TableRecord};
use crate::plan::{Inflow, ShadowTable};
use crate::server_error;
use crate::sql::hex_text;

/// The tables as they were before their copy. It also shows that the shadow tables are this run's own.
pub(crate) const COPIED: Entry<Vec<TableRecord>> = Entry::new("copied_tables");
/// There from the preparation of a swap to the end of its clean-up.
pub(crate) const HANDOVER: Entry<Handover> = Entry::new("handover");
/// One row for each table, from the start of its proof to the clean-up.
pub(crate) const PROVEN: Entry<Proven> = Entry::new("proven_rows");

/// How far the proof of one table has come.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Proven {
    /// A node, and InnoDB's ids of both tables there when the proof began.
    pub(super) ids: (String, Vec<u64>),
    /// The signs of rows that fire no trigger, when the proof began.
    #[serde(default)]
    pub(super) inflow: Option<Inflow>,
    /// The last key that is proven.
    pub(super) upto: Option<Vec<String>>,
    pub(super) rows: u64,
    pub(super) is_complete: bool,
    /// The nodes on which the rolled indexes of the swap have matched their rows.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) sound_indexes: BTreeSet<String>,
}

/// Adds `nodes` to [`Proven::sound_indexes`], and returns all of those.
pub(crate) async fn note_sound_indexes(
    cx: &mut Context<'_>,
    table: &ShadowTable,
    nodes: BTreeSet<String>,
) -> Result<BTreeSet<String>, ClusterError> {
    let Some(mut proven) = PROVEN.for_table(table).read(cx).await? else { return Ok(nodes) };
    if !nodes.is_subset(&proven.sound_indexes) {
        proven.sound_indexes.extend(nodes);
        PROVEN.for_table(table).save(cx, &proven).await?;
    }
    Ok(proven.sound_indexes)
}

impl Proven {
    /// Whether the mirror can have seen every write since this proof began. `fresh` is one that would begin now.
    pub(super) fn still_holds(&self, fresh: &Self) -> bool {
        let inflows = self.inflow.as_ref().zip(fresh.inflow.as_ref());
        self.ids == fresh.ids && inflows.is_some_and(|(then, now)| !now.has_moved_since(then))
    }
}

/// A row in the table of this name.
pub(crate) struct Entry<T> {
    table: &'static str,
    /// The number of the row's statement, unless that is the first of the present pass.
    statement: Option<usize>,
    body: PhantomData<T>,
}

impl<T: Serialize + DeserializeOwned> Entry<T> {
    const fn new(table: &'static str) -> Self {
        Self { table, statement: None, body: PhantomData }
    }

    pub(crate) fn for_table(self, table: &ShadowTable) -> Self {
        Self { statement: Some(table.journal_unit()), ..self }
    }

    pub(crate) async fn read(&self, cx: &mut Context<'_>) -> Result<Option<T>, ClusterError> {
        let key = self.key(cx.pass, &cx.run);
        self.read_row(cx.nodes.writer_observer().await?, cx.run.writer.database(), &key).await
    }

    /// The same outside of a run. `journal` is the quoted database, and `key` the row's run and statement.
    pub(crate) async fn read_row(
        &self,
        session: &mut Session,
        journal: &str,
        key: &str,
    ) -> Result<Option<T>, ClusterError> {
        let table = format!("{journal}.{}", self.table);
        let sql = format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT body FROM {table} WHERE (run, unit) = ({key})");
        let body: Option<String> = match session.query(&sql).await {
            Err(error) if error.code() == Some(server_error::NO_SUCH_TABLE) => None,
            rows => rows?.scalar()?,
        };
        let unreadable = |error| ClusterError::Unsupported(format!("The row in {table} is damaged: {error}"));
        body.map(|body| serde_json::from_str(&body).map_err(unreadable)).transpose()
    }

    pub(crate) async fn save(&self, cx: &mut Context<'_>, value: &T) -> Result<(), ClusterError> {
        let table = self.table(cx).await?;
        let body = hex_text(&serde_json::to_string(value).unwrap_or_default());
        cx.nodes.write(&format!("REPLACE INTO {table} VALUES ({}, {body})", self.key(cx.pass, &cx.run))).await
    }

    pub(crate) async fn delete(&self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        let table = self.table(cx).await?;
        cx.nodes.write(&format!("DELETE FROM {table} WHERE (run, unit) = ({})", self.key(cx.pass, &cx.run))).await
    }

    async fn table(&self, cx: &mut Context<'_>) -> Result<String, ClusterError> {
        const COLUMNS: &str =
            "run varchar(40) NOT NULL, unit int unsigned NOT NULL, body mediumblob NOT NULL, PRIMARY KEY (run, unit)";
        cx.ensure_helper_table(self.table, COLUMNS).await
    }

    fn key(&self, pass: CurrentPass<'_>, run: &ActiveRun<'_>) -> String {
        format!("{}, {}", hex_text(run.id()), self.statement.unwrap_or_else(|| pass.first_index()))
    }
}
