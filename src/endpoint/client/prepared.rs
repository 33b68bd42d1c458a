//! Prepared statements: their texts are remembered, and each execution is treated as that text would be.

use std::io;

use super::query::readable;
use super::refusals::not_utf8_refusal;
use super::row_change::Sent;
use super::{Client, command};
use crate::ddl::ast::ObjectName;
use crate::endpoint::backend::Reply;
use crate::endpoint::bound_values::{HEAD_BYTES, text_with_values};
use crate::endpoint::classify::{Intent, PreparedText, classify};
use crate::endpoint::response::{Kind, prepared_head};
use crate::endpoint::shape::{Extent, Shape};
use crate::wire::{HEADER_BYTES, Message};

impl Client {
    /// PREPARE passes, and the text is remembered.
    pub(super) async fn prepare(&mut self, message: &Message) -> io::Result<()> {
        if let Some(refusal) = self.refuse_one_node_comment(&readable(&message.payload[1..])) {
            self.prepared.forget_last();
            return self.wire.send(&refusal.renumbered_packets(&mut message.next_number())).await;
        }
        let reply = self.backend.lock().await.forward(&message.payload, Kind::Prepared).await?;
        if let Some((number, _, parameters)) = reply.bytes.get(HEADER_BYTES..).and_then(prepared_head) {
            let text = String::from_utf8_lossy(&message.payload[1..]).into_owned();
            let database = match classify(&text, self.dialect) {
                Intent::Change(_) => self.value("DATABASE()").await?,
                Intent::Bulk(_) | Intent::Rows => Some(self.database().await?),
                _ => None,
            };
            self.prepared.keep(number, parameters.into(), PreparedText { text, database });
        } else {
            self.prepared.forget_last();
        }
        self.wire.send(&reply.bytes).await
    }

    pub(super) async fn execute(&mut self, message: &Message) -> io::Result<()> {
        let message = &self.prepared.with_types(message);
        let PreparedText { text, database } = self.prepared.numbered(&message.payload).unwrap_or_default();
        let mut number = message.next_number();
        match self.answers.read(&text, self.dialect) {
            Ok(answers) => self.answers.current = answers.concat(),
            Err(refusal) => return self.refuse_request(&text, *refusal, message).await,
        }
        let Some(reply) = self.run_prepared(message, &text, database, &mut number).await? else {
            return self.relay_statement(message).await;
        };
        let reply = self.unless_commit_is_lost(reply, &mut number).await?;
        let values = message.payload.get(HEAD_BYTES..).unwrap_or_default();
        self.note_outcome(&text, values, &reply).await?;
        self.after_statement(reply.error.is_some()).await;
        self.wire.send(&reply.renumbered_packets(&mut number)).await
    }

    /// Runs the text that was prepared in `database`. `None` if the command can pass as it is.
    async fn run_prepared(
        &mut self,
        message: &Message,
        text: &str,
        database: Option<String>,
        number: &mut u8,
    ) -> io::Result<Option<Reply>> {
        let found = if text.is_empty() { Intent::Other } else { classify(text, self.dialect) };
        // What was no UTF-8 has lost letters.
        let is_exact = !text.contains(char::REPLACEMENT_CHARACTER);
        if matches!(found, Intent::Change(_)) && !is_exact {
            return Ok(Some(not_utf8_refusal()));
        }
        if let Some(refusal) = self.refuse_unreplicated_write(text, &found).await? {
            return Ok(Some(refusal));
        }
        if let Intent::Change(tables) = &found
            && !self.is_temporary(tables).await?
        {
            return self.run_change_in_database(database, text, number).await.map(Some);
        }
        // The values come after the command and the statement's number. Long ones were sent ahead, and are not known here.
        let values = message.payload.get(5..).filter(|_| !std::mem::take(&mut self.has_long_data));
        if self.commits_rows(text, &found) {
            if let Some(refusal) = self.objection_to_commit(number).await? {
                return Ok(Some(refusal));
            }
            self.track_session_effects(text, &found);
            return self.backend.lock().await.forward(&message.payload, Kind::Results).await.map(Some);
        }
        if !found.may_change_rows() {
            let may_be_lost = self.may_lose_commit(text, &found).await?;
            self.announce_query(text, &found).await;
            self.track_session_effects(text, &found);
            if may_be_lost {
                return self.backend.lock().await.forward(&message.payload, Kind::Results).await.map(Some);
            }
            return Ok(None);
        }
        let is_known = is_exact && values.is_some() && database == Some(self.database().await?);
        let bound = is_known.then(|| text_with_values(text, &message.payload, self.dialect)).flatten();
        let found = match (&bound, found) {
            (Some(bound), _) => classify(bound, self.dialect),
            (None, Intent::Bulk(_)) => Intent::Rows,
            (None, found) => found,
        };
        let expected = match values {
            Some(values) => self.describe_prepared_write(text, &found, values, bound.as_deref()).await?,
            None => None,
        };
        let reply = match self.reply_if_done_before(expected.as_ref()).await? {
            Some(reply) => reply,
            None => {
                self.journal_commit_intent(expected.as_ref(), &found).await;
                let mut shape = Shape::of(text, self.dialect);
                // The server forgets the values that were sent ahead.
                shape.may_run_again &= values.is_some();
                if message.payload[0] == command::BULK_EXECUTE && shape.extent != Extent::Program {
                    shape.extent = Extent::Unknown;
                }
                let (text, home) = (bound.as_deref().unwrap_or(text), database.as_deref());
                let sent = Sent { text, asked: &found, shape, home, is_utf8: is_exact, command: &message.payload };
                let reply = self.run_row_change(sent, number).await?;
                self.note_write_outcome(expected, reply).await?
            }
        };
        Ok(Some(reply))
    }

    /// The text that an EXECUTE runs.
    pub(super) async fn executed_by(&mut self, asked: &Intent) -> io::Result<Option<PreparedText>> {
        Ok(match asked {
            Intent::Execute(name) => self.prepared.named(name),
            Intent::ExecuteText(of) => self.value(of).await?.map(|text| PreparedText { text, database: None }),
            _ => None,
        })
    }

    /// A text that was prepared, where it changes definitions, and the tables concerned.
    pub(super) fn as_change(&mut self, text: String) -> Option<(String, Vec<ObjectName>)> {
        match classify(&text, self.dialect) {
            Intent::Change(tables) => Some((text, tables)),
            other => {
                self.track_session_effects(&text, &other);
                None
            }
        }
    }
}
