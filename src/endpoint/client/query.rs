//! A command with the text of one or several statements. It passes as it is, or each of its statements is sent by itself.

use std::io;

use tokio::time::Instant;

use super::refusals::{LOAD_DATA_NOT_ALONE, not_utf8_refusal, shown, unsupported};
use super::row_change::Sent;
use super::{Client, command};
use crate::dml::{SessionUse, with_row_count};
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::{Intent, PreparedText, classify, may_hold_ddl, without_socket};
use crate::endpoint::response::{Kind, MORE_RESULTS};
use crate::endpoint::shape::Shape;
use crate::endpoint::transaction::Handling;
use crate::sql;
use crate::wire::Message;

impl Client {
    /// One or several statements in one command.
    pub(super) async fn query(&mut self, message: &Message) -> io::Result<()> {
        let bytes = &message.payload[1..];
        let text = readable(bytes);
        if let Some(refusal) = self.refuse_one_node_comment(&text) {
            return self.wire.send(&refusal.renumbered_packets(&mut message.next_number())).await;
        }
        let mut answers = match self.answers.read(&text, self.dialect) {
            Ok(answers) => answers.into_iter(),
            Err(refusal) => return self.refuse_request(&text, *refusal, message).await,
        };
        let several = self.backend.lock().await.agreed.several;
        let script = sql::split(&text, &self.dialect);
        let looks_back =
            self.backend.lock().await.row_count.is_some() && SessionUse::of(&text, self.dialect).looks_back;
        let mut parts: Vec<(Part<'_>, Intent)> = Vec::new();
        for statement in script.statements() {
            let found = classify(statement.text, statement.dialect);
            if found == Intent::Set {
                self.dialect = sql::dialect_after_set(&statement, self.initial);
            }
            let place = statement.offset..statement.offset + statement.text.len();
            parts.push((Part { text: statement.text, bytes: &bytes[place] }, found));
        }
        let suspect = parts.iter().any(|(part, asked)| !self.maybe_unreplicated_tables(part.text, asked).is_empty());
        let plain = |asked: &Intent| {
            !matches!(
                asked,
                Intent::Change(_)
                    | Intent::Bulk(_)
                    | Intent::Call
                    | Intent::Lock
                    | Intent::Prepare { .. }
                    | Intent::Deallocate(_)
                    | Intent::Execute(_)
                    | Intent::ExecuteText(_)
            )
        };
        let has_file = parts.iter().any(|(part, _)| asks_for_file(part.text));
        let is_recorded = !has_file
            && parts.iter().any(|(part, asked)| self.is_recorded(asked) || self.commits_rows(part.text, asked));
        // The status after the last statement does not show where a transaction has ended before it.
        let hides_an_end = !has_file
            && parts.len() > 1
            && (!self.transaction.early_commits.is_empty() || parts.iter().any(|(_, asked)| asked.ends_transaction()));
        if let [(part, asked)] = &parts[..] {
            if has_file && !suspect {
                return self.load_file(message, part.text, asked).await;
            }
            if let Some(query) = without_socket(part.text, self.dialect) {
                let message = Message { number: 0, payload: [&[command::QUERY], query.as_bytes()].concat() };
                return self.relay_statement(&message).await;
            }
        }
        let mut may_be_lost = false;
        for (part, asked) in parts.iter().filter(|_| !has_file) {
            may_be_lost |= self.may_lose_commit(part.text, asked).await?;
        }
        let passes = !looks_back
            && !may_be_lost
            && !suspect
            && !is_recorded
            && !hides_an_end
            && parts.iter().all(|(part, asked)| plain(asked) && !may_hold_ddl(part.text, asked, self.dialect));
        // If several statements may not be sent at once, the node reports that itself.
        if passes || (parts.len() > 1 && !several) {
            for (part, asked) in &parts {
                self.announce_query(part.text, asked).await;
                self.track_session_effects(part.text, asked);
            }
            self.relay_statement(message).await?;
            // Only a request with a file passes with its row changes.
            if has_file && !self.backend.lock().await.has_failed {
                for (part, _) in &parts {
                    self.note_outcome(part.text, &[], &Reply::done()).await?;
                }
            }
            return Ok(());
        }
        let mut number = message.next_number();
        if has_file {
            let refusal = unsupported(LOAD_DATA_NOT_ALONE);
            for (part, _) in &parts {
                self.note_outcome(part.text, &[], &refusal).await?;
            }
            return self.wire.send(&refusal.renumbered_packets(&mut number)).await;
        }
        let count = parts.len();
        for (at, (part, asked)) in parts.iter().enumerate() {
            self.answers.current = answers.next().unwrap_or_default();
            let executed = self.executed_by(asked).await?;
            let expected = self.describe_write(part.text, asked, if part.is_utf8() { &[] } else { part.bytes }).await?;
            let mut reply = match self.reply_if_done_before(expected.as_ref()).await? {
                Some(reply) => reply,
                None => {
                    self.journal_commit_intent(expected.as_ref(), asked).await;
                    let reply = self.run(part, asked.clone(), executed.clone(), &mut number).await?;
                    let reply = self.note_write_outcome(expected, reply).await?;
                    self.unless_commit_is_lost(reply, &mut number).await?
                }
            };
            if let Some((refusal, (next, asked))) = reply.refusal.as_mut().zip(parts.get(at + 1)) {
                let hint =
                    format!("The rest of its request did not run either, from `{}` on.", shown(next.text, asked));
                refusal.failure.hints.push(hint);
            }
            self.note_outcome(executed.as_ref().map_or(part.text, |it| &it.text), &[], &reply).await?;
            let goes_on = at + 1 < count && reply.error.is_none();
            if goes_on {
                reply.add_status(MORE_RESULTS);
            }
            self.after_statement(reply.error.is_some()).await;
            self.wire.send(&reply.renumbered_packets(&mut number)).await?;
            if !goes_on {
                break;
            }
        }
        Ok(())
    }

    /// Passes LOAD DATA LOCAL on, unless an earlier command has completed it.
    async fn load_file(&mut self, message: &Message, text: &str, asked: &Intent) -> io::Result<()> {
        let expected = self.describe_write(text, asked, &[]).await?;
        if let Some(reply) = self.reply_if_done_before(expected.as_ref()).await? {
            self.note_outcome(text, &[], &reply).await?;
            return self.wire.send(&reply.renumbered_packets(&mut message.next_number())).await;
        }
        self.journal_commit_intent(expected.as_ref(), asked).await;
        self.announce_unreadable().await;
        self.track_session_effects(text, asked);
        let (change, began) = (self.weigh(Shape::of(text, self.dialect), None, 0).await?, Instant::now());
        let tried = if self.shared.throwaway.is_some() { Some(self.about_to_try(text, None).await?) } else { None };
        self.relay_command(message, Kind::Results).await?;
        let has_failed = self.backend.lock().await.has_failed;
        if !has_failed {
            match tried {
                Some(write) => drop(self.report_write(write).await),
                None => self.count_rows(&change, began).await,
            }
            self.note_write_outcome(expected, Reply::done()).await?;
            self.note_outcome(text, &[], &Reply::done()).await?;
        }
        self.after_statement(has_failed).await;
        Ok(())
    }

    /// Runs one statement whose answer is read here. `executed` is the prepared text, if it is an EXECUTE.
    async fn run(
        &mut self,
        part: &Part<'_>,
        asked: Intent,
        executed: Option<PreparedText>,
        number: &mut u8,
    ) -> io::Result<Reply> {
        if let Some(refusal) = self.refuse_unreplicated_write(part.text, &asked).await? {
            return Ok(refusal);
        }
        let row_count = self.backend.lock().await.row_count.take().filter(|_| part.is_utf8());
        let replaced =
            row_count.map(|rows| with_row_count(part.text, self.dialect, i64::try_from(rows).unwrap_or(i64::MAX)));
        let command = [&[command::QUERY][..], replaced.as_ref().map_or(part.bytes, String::as_bytes)].concat();
        let may_repeat = self.handling(part.is_utf8(), 0).await == Handling::Repeat;
        if may_repeat && asked == Intent::Call && replaced.is_none() && self.shared.throwaway.is_none() {
            self.announce_unreadable().await;
            self.note_exposure_of_program().await?;
            let reply = self.run_change(part.text, true, number).await?;
            self.track_session_effects(part.text, &asked);
            return Ok(reply);
        }
        if let Some(refusal) = self.objection_to_ddl(part.text, &asked).await {
            return Ok(refusal);
        }
        if self.commits_rows(part.text, &asked)
            && let Some(refusal) = self.objection_to_commit(number).await?
        {
            return Ok(refusal);
        }
        let (text, home) = executed.as_ref().map_or((part.text, None), |it| (&it.text, it.database.as_deref()));
        let runs = match executed.as_ref().map(|it| classify(&it.text, self.dialect)) {
            // The values of USING, and the settings of PREPARE, are those of this session only.
            Some(Intent::Bulk(_)) => Intent::Rows,
            inner => inner.unwrap_or_else(|| asked.clone()),
        };
        if runs.may_change_rows() {
            let (shape, is_utf8) = (Shape::of(text, self.dialect), part.is_utf8());
            return self
                .run_row_change(Sent { text, asked: &runs, shape, home, is_utf8, command: &command }, number)
                .await;
        }
        // An earlier statement of the same request may have ended the transaction for which this was noted.
        self.may_lose_commit(text, &runs).await?;
        self.announce_query(text, &runs).await;
        if asked == Intent::Lock {
            self.fence_before_lock(part.text).await?;
        }
        self.track_session_effects(part.text, &asked);
        let mut database = None;
        let inner = match asked {
            Intent::Change(_) if !part.is_utf8() => {
                return Ok(not_utf8_refusal());
            }
            Intent::Change(tables) => Some((part.text.to_owned(), tables)),
            Intent::Prepare { name, text: of } => {
                if let Some(text) = self.value(&of).await? {
                    let database = self.value("DATABASE()").await?;
                    self.prepared.keep_named(name, PreparedText { text, database });
                }
                None
            }
            Intent::Deallocate(name) => {
                // While the node has the statement, its text is needed: it may be DDL.
                let reply = self.backend.lock().await.forward(&command, Kind::Results).await?;
                if reply.error.is_none() {
                    self.prepared.forget_named(&name);
                }
                return Ok(reply);
            }
            Intent::Execute(_) | Intent::ExecuteText(_) => executed.and_then(|prepared| {
                database = prepared.database;
                self.as_change(prepared.text)
            }),
            _ => None,
        };
        match inner {
            // What was no UTF-8 has lost letters.
            Some((inner, _)) if inner.contains(char::REPLACEMENT_CHARACTER) => Ok(not_utf8_refusal()),
            Some((inner, tables)) if !self.is_temporary(&tables).await? => {
                self.run_change_in_database(database, &inner, number).await
            }
            _ => self.backend.lock().await.forward(&command, Kind::Results).await,
        }
    }
}

/// Whether a statement asks the client for a file.
fn asks_for_file(text: &str) -> bool {
    let mut words = text.split_whitespace().map(str::to_ascii_uppercase);
    words.next().is_some_and(|first| first == "LOAD") && words.take(3).any(|word| word == "LOCAL")
}

/// A statement of a command.
struct Part<'a> {
    /// The statement as the endpoint decoded it.
    text: &'a str,
    /// The statement as the client sent it.
    bytes: &'a [u8],
}

impl Part<'_> {
    /// Whether the statement was sent in UTF-8.
    fn is_utf8(&self) -> bool {
        self.text.as_bytes() == self.bytes
    }
}

/// A command's text, in which each byte keeps its place. Those that are no UTF-8 become question marks: they stand in texts and
/// comments, which are not read here.
pub(super) fn readable(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| '?'));
    }
    text
}
