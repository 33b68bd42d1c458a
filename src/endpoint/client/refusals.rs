//! The statements that the endpoint refuses before they reach the node or a run.

use std::io;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::Client;
use crate::dml::Name;
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::{Intent, may_hold_ddl};
use crate::endpoint::{Change, Request, locked, parsed};
use crate::plan::is_unreplicated;
use crate::server_error;
use crate::sql::{hex_text, quote_name};

pub(super) const LOAD_DATA_NOT_ALONE: &str = "LOAD DATA LOCAL stands in one command with a schema change or a large change of rows. Nothing was run. Send it alone.";
pub(super) const ONE_NODE_COMMENT_REFUSAL: &str =
    "Only one node would run what stands in a comment /*!99997 .. */. Leave it out.";

impl Client {
    /// The error for a procedure or a block whose DDL could hang the cluster.
    pub(super) async fn objection_to_ddl(&self, text: &str, asked: &Intent) -> Option<Reply> {
        // The planner could not read the tables that this session has locked.
        if self.locks.is_some() || !may_hold_ddl(text, asked, self.dialect) {
            return None;
        }
        let (reply, answer) = oneshot::channel();
        let (sql, backend) = (text.to_owned(), Arc::clone(&self.backend));
        let change = Change {
            of_rows: true,
            writes: Vec::new(),
            settles: Vec::new(),
            commits: Vec::new(),
            expects_rollback: true,
            was_too_large: false,
            sql,
            needs_own_session: None,
            dialect: self.dialect,
            backend,
            reply,
        };
        self.shared.requests.send(Request::Inspect(change)).ok()?;
        answer.await.ok().filter(|reply| reply.error.is_some())
    }

    /// The tables that a row change writes to, as far as their names are those of unreplicated ones.
    pub(super) fn maybe_unreplicated_tables(&self, text: &str, asked: &Intent) -> Vec<Name> {
        let names = locked(&self.shared.unreplicated);
        if names.is_empty() || !matches!(asked, Intent::Rows | Intent::Bulk(_)) {
            return Vec::new();
        }
        let changed = parsed::change(text, self.dialect).map(|change| change.changed).unwrap_or_default();
        changed.into_iter().filter(|(_, table)| names.contains(&table.to_lowercase())).collect()
    }

    /// The refusal of a row change whose rows the other nodes would not get.
    pub(super) async fn refuse_unreplicated_write(&mut self, text: &str, asked: &Intent) -> io::Result<Option<Reply>> {
        for (database, table) in self.maybe_unreplicated_tables(text, asked) {
            let home = database.as_deref().map_or_else(|| "DATABASE()".to_owned(), hex_text);
            let engine = format!(
                "engine FROM information_schema.tables WHERE table_schema = {home} AND table_name = {} AND table_type <> 'TEMPORARY'",
                hex_text(&table)
            );
            if let Some(engine) = self.value(&engine).await?.filter(|engine| is_unreplicated(engine))
                && !self.is_temporary_table(database.as_deref(), &table).await?
            {
                let text = format!(
                    "The statement is refused: Galera does not replicate the rows of `{table}`, whose engine is {engine}. Next: \
                     ALTER TABLE {} ENGINE=InnoDB",
                    quote_name(&table)
                );
                return Ok(Some(Reply::refusal(server_error::NOT_SUPPORTED_YET, "42000", &text)));
            }
        }
        Ok(None)
    }
}

pub(super) fn not_utf8_refusal() -> Reply {
    Reply::refusal(
        server_error::INVALID_CHARACTER_STRING,
        "HY000",
        "This schema change contains bytes that are not UTF-8. Run SET NAMES utf8mb4 first, and send it in UTF-8.",
    )
}
