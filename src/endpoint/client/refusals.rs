//! The statements that the endpoint refuses before they reach the node or a run, and the record of all refusals.

use std::io;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::Client;
use crate::dml::Name;
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::{Intent, classify, may_hold_ddl};
use crate::endpoint::{Change, Request, digest, locked, parsed};
use crate::failure::Failure;
use crate::plan::is_unreplicated;
use crate::report::run::one_line;
use crate::server_error;
use crate::sql::{has_one_node_comment, hex_text, quote_name, without_secrets, without_strings};
use crate::wire::Message;

pub(super) const LOAD_DATA_NOT_ALONE: &str = "LOAD DATA LOCAL stands in one command with a schema change or a large change of rows. Nothing was run. Send it alone.";

impl Client {
    /// Notes what has become of a statement, so that the end of the command can name those that never ran. `values` are its
    /// bound ones.
    pub(super) async fn note_outcome(&mut self, text: &str, values: &[u8], reply: &Reply) -> io::Result<()> {
        if reply.refusal.is_none() && (reply.error.is_some() || locked(&self.shared.refused).0.is_empty()) {
            return Ok(());
        }
        let asked = classify(text, self.dialect);
        // What commits a refused transaction is not that transaction, which `objection_to_commit` has noted.
        if matches!(asked, Intent::Change(_)) || asked.may_change_rows() {
            let digest = digest(text, self.dialect, &[self.database().await?.as_bytes(), &[0], values].concat());
            self.note_verdict(digest, shown(text, &asked), reply);
        }
        Ok(())
    }

    /// Notes a refusal or a success under this digest.
    pub(super) fn note_verdict(&self, digest: String, statement: String, reply: &Reply) {
        let mut refused = locked(&self.shared.refused);
        match &reply.refusal {
            Some(refusal) => refused.note_refusal(digest, statement, (**refusal).clone()),
            None if reply.error.is_none() => refused.note_success(&digest),
            None => {}
        }
    }

    /// The refusal of a whole command, if only one node would run a part of it.
    pub(super) fn refuse_one_node_comment(&self, text: &str) -> Option<Reply> {
        if !has_one_node_comment(text) {
            return None;
        }
        let failure =
            Failure::refused("Only one node would run what stands in a comment /*!99997 .. */. Leave it out.");
        let reply = Reply::own_error(server_error::SYNTAX_ERROR, "42000", failure);
        self.note_verdict(digest(text, self.dialect, &[]), shown(text, &Intent::Other), &reply);
        Some(reply)
    }

    /// Answers a request with an error, before any of it has run.
    pub(super) async fn refuse_request(&mut self, text: &str, refusal: Reply, request: &Message) -> io::Result<()> {
        self.note_outcome(text, &[], &refusal).await?;
        self.wire.send(&refusal.renumbered_packets(&mut request.next_number())).await
    }

    /// The error for a procedure or a block whose DDL could hang the cluster.
    pub(super) async fn objection_to_ddl(&self, text: &str, asked: &Intent) -> Option<Reply> {
        const UNDER_LOCK: &str = "It stands under LOCK TABLES, where it cannot be planned.";
        if !may_hold_ddl(text, asked, self.dialect) {
            return None;
        }
        let (reply, answer) = oneshot::channel();
        let (sql, backend) = (text.to_owned(), Arc::clone(&self.backend));
        let change = Change {
            of_rows: true,
            writes: Vec::new(),
            settles: Vec::new(),
            commits: Vec::new(),
            exposure: None,
            expects_rollback: true,
            occasion: Default::default(),
            sql,
            answers: self.answers.current.clone(),
            needs_own_session: self.locks.is_some().then_some(UNDER_LOCK),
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
                    "The statement is refused: Galera does not replicate the rows of `{table}`, whose engine is {engine}."
                );
                let failure = Failure::refused(text).next(format!("ALTER TABLE {} ENGINE=InnoDB", quote_name(&table)));
                return Ok(Some(Reply::own_error(server_error::NOT_SUPPORTED_YET, "42000", failure)));
            }
        }
        Ok(None)
    }
}

/// The beginning of a statement, without secrets. Any string among the values of a row may be one.
pub(super) fn shown(text: &str, asked: &Intent) -> String {
    one_line(&if matches!(asked, Intent::Change(_)) { without_secrets(text) } else { without_strings(text).into() })
}

pub(super) fn unsupported(why: &str) -> Reply {
    Reply::own_error(server_error::NOT_SUPPORTED_YET, "42000", Failure::refused(why))
}

pub(super) fn not_utf8_refusal() -> Reply {
    let why =
        "This schema change contains bytes that are not UTF-8. Run SET NAMES utf8mb4 first, and send it in UTF-8.";
    Reply::own_error(server_error::INVALID_CHARACTER_STRING, "HY000", Failure::refused(why))
}
