//! Hands a change to the engine, and keeps the client and its session alive until the answer comes.

use std::io;
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until};

use super::fences::lock_again;
use super::session_bound::Freed;
use super::{Client, KEEP_ALIVE_INTERVAL};
use crate::endpoint::transaction::End;
use crate::endpoint::{Change, Reply, Request, locked};
use crate::failure::Failure;
use crate::server_error;
use crate::sql::quote_name;
use crate::wire::packets;

const CLIENT_GONE: &str = "The tool has closed its connection while a statement ran, as it does at a timeout of its own. \
    The statement was completed, and the tool's next start skips it.";

impl Client {
    /// Has a schema change run that was prepared in this database. The server keeps that with the text, whatever USE came since.
    pub(super) async fn run_change_in_database(
        &mut self,
        database: Option<String>,
        text: &str,
        number: &mut u8,
    ) -> io::Result<Reply> {
        if let Some(refusal) = self.objection_to_commit(number).await? {
            return Ok(refusal);
        }
        let now = if database.is_some() { self.value("DATABASE()").await? } else { None };
        let Some((then, now)) = database.zip(now).filter(|(then, now)| then != now) else {
            return self.change_schema(text, number).await;
        };
        let entered = self.backend.lock().await.ask(&format!("USE {}", quote_name(&then))).await?;
        if entered.error.is_some() {
            return Ok(entered);
        }
        let reply = self.change_schema(text, number).await?;
        self.backend.lock().await.ask(&format!("USE {}", quote_name(&now))).await?;
        Ok(reply)
    }

    /// Has a change planned and run, and waits for the answer.
    pub(super) async fn run_change(&mut self, text: &str, of_rows: bool, number: &mut u8) -> io::Result<Reply> {
        let (reply, answer) = oneshot::channel();
        let occasion = std::mem::take(&mut self.transaction.occasion);
        if let Some(abort) = self.backend.lock().await.take_abort() {
            return Ok(abort);
        }
        if self.locks.is_some() {
            self.backend.lock().await.ask("UNLOCK TABLES").await?;
        }
        self.writes.by_engine = true;
        let Freed { sql, charset, needs_own_session } = self.session_independent_ddl(text).await?;
        let writes = if of_rows { Vec::new() } else { std::mem::take(&mut self.transaction.writes) };
        let writes = self.with_database(writes);
        let change = Change {
            of_rows,
            writes,
            settles: if of_rows { Vec::new() } else { self.transaction.early_commits.clone() },
            commits: if of_rows { Vec::new() } else { self.announcements.take_for_schema_change() },
            exposure: if of_rows { None } else { self.transaction.exposure.clone() },
            expects_rollback: !self.backend.lock().await.status().autocommit,
            occasion,
            sql,
            answers: self.answers.current.clone(),
            needs_own_session,
            dialect: self.dialect,
            backend: Arc::clone(&self.backend),
            reply,
        };
        // A request that cannot be sent is dropped, which ends the wait below.
        let _ = self.shared.requests.send(Request::Change(change));
        let mut answer = self.wait_for_engine(answer, number).await?;
        locked(&self.shared.sizes).forget_named_in(text);
        let mut backend = self.backend.lock().await;
        // The engine has answered with any conflict that the client's transaction has lost.
        backend.take_abort();
        // A schema change commits, also one that then fails, unless the server could not read it or the commit lost a conflict.
        let has_committed =
            !of_rows && (answer.error.is_none() || !backend.is_in_transaction() && !answer.has_lost_conflict());
        if let Some(charset) = &charset {
            backend.ask(&format!("SET SESSION character_set_client = {charset}")).await?;
        }
        if let Some(locks) = &self.locks {
            lock_again(&mut backend, locks, self.dialect).await?;
        }
        answer.add_status(backend.state());
        drop(backend);
        if has_committed {
            // The engine has settled them.
            self.transaction.early_commits.clear();
            self.end_transaction(End::Committed).await;
        }
        Ok(answer)
    }

    /// Waits for the engine's answer, and keeps the client and its session alive meanwhile.
    pub(super) async fn wait_for_engine(
        &mut self,
        mut answer: oneshot::Receiver<Reply>,
        number: &mut u8,
    ) -> io::Result<Reply> {
        let closing = || {
            Reply::own_error(
                server_error::SERVER_SHUTDOWN,
                "08S01",
                Failure::refused("The endpoint is closing. Run the command again."),
            )
        };
        let (mut next, mut is_there) = (Instant::now() + KEEP_ALIVE_INTERVAL, true);
        loop {
            tokio::select! {
                heard = self.wire.fill(), if is_there && self.wire.unread().is_empty() => {
                    is_there = heard.is_ok();
                }
                answer = &mut answer => {
                    let answer = answer.unwrap_or_else(|_| closing());
                    if !is_there && answer.error.is_none() {
                        tracing::warn!("{CLIENT_GONE}");
                    }
                    return Ok(answer);
                }
                () = sleep_until(next) => {
                    next = Instant::now() + KEEP_ALIVE_INTERVAL;
                    if self.hears_progress && is_there {
                        // The outcome must be noted also if the client has gone.
                        is_there = self.wire.send(&progress_packet(*number)).await.is_ok();
                        *number = number.wrapping_add(1);
                    }
                    // The session may be the one that runs the change.
                    if let Ok(mut backend) = self.backend.try_lock() {
                        backend.keep_alive().await?;
                    }
                }
            }
        }
    }
}

/// What a server says while a long statement runs: an error with a number that is none, and how far it is.
fn progress_packet(number: u8) -> Vec<u8> {
    let text = b"schema change";
    let mut payload = vec![0xFF, 0xFF, 0xFF, 1, 1, 1, 0, 0, 0, text.len() as u8];
    payload.extend_from_slice(text);
    packets(number, &payload)
}
