//! Keeps the names of triggers and foreign keys in the journal while they have temporary ones.

use serde::{Deserialize, Serialize};

use super::{ShadowTableDriver, exists};
use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::runtime::shadow_table::surroundings::Surroundings;
use crate::plan::{KeptTable, KeyStage, Link};
use crate::server_error;
use crate::sql::hex_text;

const HANDOVERS: &str = "handover";
const COLUMNS: &str =
    "run varchar(40) NOT NULL, unit int unsigned NOT NULL, body mediumblob NOT NULL, PRIMARY KEY (run, unit)";

/// What a resumed run needs to finish or undo a swap, above all the original names of triggers and foreign keys.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Handover {
    pub(super) surroundings: Surroundings,
    /// Whether the RENAME has happened. Saved before the old tables are dropped, because they are the only other evidence of it.
    pub(super) swapped: bool,
    /// The old tables that are kept after the swap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) kept: Vec<KeptTable>,
    /// Whether a revert leaves the replaced tables to `schema purge`, because dropping them now would stall writes.
    #[serde(default)]
    pub(super) postpones_drop: bool,
}

impl ShadowTableDriver<'_> {
    fn handover_key(&self, cx: &Context<'_>) -> String {
        format!("run = {} AND unit = {}", hex_text(cx.run.id()), self.statement.index)
    }

    pub(super) async fn read_handover(&self, cx: &mut Context<'_>) -> Result<Option<Handover>, ClusterError> {
        let (journal, key) = (cx.run.writer.database().to_owned(), self.handover_key(cx));
        let sql = format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT body FROM {journal}.{HANDOVERS} WHERE {key}");
        let body: Option<String> = match cx.nodes.writer_observer().await?.query(&sql).await {
            Err(error) if error.code() == Some(server_error::NO_SUCH_TABLE) => None,
            rows => rows?.scalar()?,
        };
        let unreadable =
            |error| ClusterError::Unsupported(format!("The row in {journal}.{HANDOVERS} is damaged: {error}"));
        body.map(|body| serde_json::from_str(&body).map_err(unreadable)).transpose()
    }

    /// Writes this swap's row in the journal's `handover` table. `None` deletes the row.
    pub(super) async fn save_handover(
        &self,
        cx: &mut Context<'_>,
        handover: Option<&Handover>,
    ) -> Result<(), ClusterError> {
        let table = cx.own_table(HANDOVERS, COLUMNS).await?;
        let sql = match handover {
            None => format!("DELETE FROM {table} WHERE {}", self.handover_key(cx)),
            Some(handover) => {
                let body = hex_text(&serde_json::to_string(handover).unwrap_or_default());
                format!("REPLACE INTO {table} VALUES ({}, {}, {body})", hex_text(cx.run.id()), self.statement.index)
            }
        };
        let mut session = cx.nodes.on_writer().await?;
        session.query(&sql).await?;
        session.close().await;
        Ok(())
    }

    /// Each child's foreign key in three forms: as it was, pointing at the shadow table, and as it ends. A child that somebody has
    /// dropped is left out.
    pub(super) async fn moves(
        &self,
        cx: &mut Context<'_>,
        handover: &Handover,
    ) -> Result<Vec<[Link; 3]>, ClusterError> {
        let mut moves = Vec::new();
        for link in &handover.surroundings.children {
            let Some(parent) = self.tables.iter().find(|table| table.table == link.parent) else { continue };
            let parent_columns = link.parent_columns.iter().map(|name| parent.new_name(name).to_owned()).collect();
            let last = Link { parent_columns, ..link.clone() };
            if exists(cx.nodes.writer_observer().await?, &link.child).await? {
                moves.push([link.clone(), Link { parent: parent.shadow(), ..last.during(KeyStage::Swap) }, last]);
            }
        }
        Ok(moves)
    }
}
