//! What a shadow table keeps in the journal's database, so that another process can go on.

use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::runtime::shadow_table::sequence::record::{Handover, TableRecord};
use crate::server_error;
use crate::sql::hex_text;

/// The tables as they were before their copy. It also shows that the shadow tables are this run's own.
pub(super) const COPIED: Entry<Vec<TableRecord>> = Entry("copied_tables", PhantomData);
/// There from the preparation of a swap to the end of its clean-up.
pub(super) const HANDOVER: Entry<Handover> = Entry("handover", PhantomData);

/// The present pass's row in the table of this name.
pub(super) struct Entry<T>(&'static str, PhantomData<T>);

impl<T: Serialize + DeserializeOwned> Entry<T> {
    pub(super) async fn read(&self, cx: &mut Context<'_>) -> Result<Option<T>, ClusterError> {
        let table = format!("{}.{}", cx.run.writer.database(), self.0);
        let sql =
            format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT body FROM {table} WHERE (run, unit) = ({})", key(cx));
        let body: Option<String> = match cx.nodes.writer_observer().await?.query(&sql).await {
            Err(error) if error.code() == Some(server_error::NO_SUCH_TABLE) => None,
            rows => rows?.scalar()?,
        };
        let unreadable = |error| ClusterError::Unsupported(format!("The row in {table} is damaged: {error}"));
        body.map(|body| serde_json::from_str(&body).map_err(unreadable)).transpose()
    }

    pub(super) async fn save(&self, cx: &mut Context<'_>, value: &T) -> Result<(), ClusterError> {
        let table = self.table(cx).await?;
        let body = hex_text(&serde_json::to_string(value).unwrap_or_default());
        cx.nodes.write(&format!("REPLACE INTO {table} VALUES ({}, {body})", key(cx))).await
    }

    pub(super) async fn delete(&self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        let table = self.table(cx).await?;
        cx.nodes.write(&format!("DELETE FROM {table} WHERE (run, unit) = ({})", key(cx))).await
    }

    async fn table(&self, cx: &mut Context<'_>) -> Result<String, ClusterError> {
        const COLUMNS: &str =
            "run varchar(40) NOT NULL, unit int unsigned NOT NULL, body mediumblob NOT NULL, PRIMARY KEY (run, unit)";
        cx.own_table(self.0, COLUMNS).await
    }
}

fn key(cx: &Context<'_>) -> String {
    format!("{}, {}", hex_text(cx.run.id()), cx.first_index())
}
