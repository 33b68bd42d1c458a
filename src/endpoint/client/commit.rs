//! Counts the rows of a client's transaction, and has the engine announce a commit that stalls the cluster.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::Client;
use crate::dml::Verb;
use crate::endpoint::backend::Reply;
use crate::endpoint::classify::{Intent, turns_autocommit_on};
use crate::endpoint::shape::{Extent, Shape};
use crate::endpoint::transaction::End;
use crate::endpoint::{Request, Stall, TableSize, Weighing, locked};
use crate::plan::max_unchunked_rows;
use crate::sql::TableName;

/// How long a client waits for the engine, which may be busy with a change that waits for this client's transaction.
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);
/// Whatever `completion_type` says.
const ROLLBACK: &str = "ROLLBACK AND NO CHAIN NO RELEASE";

/// A row change, and the table that its rows are counted for.
pub(super) struct Weighed {
    pub(super) shape: Shape,
    /// Of several, the one with the longest rows.
    table: Option<TableName>,
    pub(super) size: TableSize,
    /// It changes only temporary tables.
    pub(super) is_temporary: bool,
    /// A rollback undoes it. A temporary table may have any engine.
    pub(super) can_be_rolled_back: bool,
    /// The tables in which it may update rows that a cascade on another node deletes unseen.
    pub(super) exposed: Vec<TableName>,
    /// The databases in which a trigger, a view or a stored program may update further tables for it.
    pub(super) hidden_writes_in: BTreeSet<String>,
    sent_bytes: u64,
}

impl Weighed {
    /// The bytes of so many of its rows. The values that it has sent count too: statistics do not know them yet.
    pub(super) fn bytes(&self, rows: u64) -> u64 {
        self.size.row.bytes(rows).max(self.sent_bytes)
    }
}

impl Client {
    /// Looks up the tables of a row change. `home` is its default database, where that is not the session's.
    pub(super) async fn weigh(&mut self, shape: Shape, home: Option<&str>, sent_bytes: usize) -> io::Result<Weighed> {
        let current = self.database().await?;
        let mut lasting = Vec::new();
        for (database, table) in &shape.changed {
            let name = TableName::new(database.as_deref().or(home).unwrap_or(&current), table);
            lasting.extend(self.size_of(&name).await.map(|size| (name, size)));
        }
        let is_temporary = self.may_have_temporary_tables && lasting.is_empty() && !shape.changed.is_empty();
        let can_be_rolled_back =
            lasting.iter().filter(|(_, size)| !size.ignores_rollback).count() == shape.changed.len();
        let exposed = lasting.iter().filter(|(_, size)| size.hides_cascades && shape.may_update);
        let exposed = exposed.map(|(name, _)| name.clone()).collect();
        let passing_on = lasting.iter().filter(|(_, size)| size.has_triggers || !size.is_table);
        let mut hidden_writes_in = BTreeSet::from_iter(passing_on.map(|(name, _)| name.database.clone()));
        if shape.changed.is_empty() || shape.may_call_function {
            hidden_writes_in.insert(home.unwrap_or(&current).to_owned());
        }
        let (table, size) = lasting.into_iter().max_by_key(|(_, size)| size.row.bytes(1)).unzip();
        Ok(Weighed {
            shape,
            table,
            size: size.unwrap_or_default(),
            is_temporary,
            can_be_rolled_back,
            exposed,
            hidden_writes_in,
            sent_bytes: sent_bytes as u64,
        })
    }

    async fn size_of(&self, table: &TableName) -> Option<TableSize> {
        let known = locked(&self.shared.sizes).get(table).cloned();
        if let Some(size) = known {
            return size;
        }
        let answer = self.ask_engine(|answer| Weighing::Size(table.clone(), answer)).await;
        let size = answer.unwrap_or_else(|| Some(TableSize::default()));
        locked(&self.shared.sizes).keep(table.clone(), size.clone());
        size
    }

    pub(super) async fn ask_engine<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> Weighing) -> Option<T> {
        let (answer, answered) = oneshot::channel();
        self.shared.requests.send(Request::Weigh(request(answer))).ok()?;
        timeout(ANSWERED_WITHIN, answered).await.ok()?.ok()
    }

    /// Adds the row change that the session has just run, from `began` on, to its transaction.
    pub(super) async fn count_rows(&mut self, change: &Weighed, began: Instant) {
        if change.is_temporary {
            return;
        }
        let rows = if change.shape.extent == Extent::Program { 0 } else { self.backend.lock().await.changed_rows };
        self.transaction.write_set.add(change.table.clone(), rows, change.bytes(rows));
        self.transaction.is_announced &= rows == 0;
        if change.shape.may_hide_rows(&change.size) {
            self.transaction.uncounted_time += began.elapsed();
        }
        if let Some(table) = change.table.as_ref().filter(|_| change.shape.verb.is_none_or(Verb::inserts)) {
            locked(&self.shared.sizes).note_inserted(table, rows);
        }
    }

    /// Adds the rows that only InnoDB has counted, if the server has had the time to change too many: a microsecond for each.
    pub(super) async fn count_hidden_rows(&mut self) {
        /// Any statement can take so long on a busy server.
        const USUAL_TIME: Duration = Duration::from_millis(10);
        let enough = Duration::from_micros(max_unchunked_rows(self.shared.policy.max_stall)).max(USUAL_TIME);
        if self.transaction.uncounted_time < enough {
            return;
        }
        let at_most = std::mem::take(&mut self.transaction.uncounted_time).as_micros().try_into().unwrap_or(u64::MAX);
        let all = self.ask_engine(|answer| Weighing::Rows(self.registration.thread, answer)).await;
        let all = all.flatten().unwrap_or(at_most);
        let hidden = all.saturating_sub(self.transaction.write_set.rows());
        self.transaction.write_set.add(None, hidden, 0);
        self.transaction.is_announced &= hidden == 0;
    }

    /// Whether a statement begins by committing rows. A schema change does too, and is held where it goes to the engine.
    pub(super) fn commits_rows(&self, text: &str, asked: &Intent) -> bool {
        let has_rows = self.transaction.write_set.rows() > 0 || !self.transaction.uncounted_time.is_zero();
        match asked {
            _ if !has_rows && !self.has_announced_rows() => false,
            Intent::Commit | Intent::Begin | Intent::Lock => true,
            Intent::Unlock => self.locks.is_some(),
            Intent::Set => turns_autocommit_on(text, self.dialect),
            _ => false,
        }
    }

    /// Has a stall announced that the commit of the open transaction causes. Returns the client's error if a person has not
    /// accepted it; the transaction is rolled back then.
    pub(super) async fn objection_to_commit(&mut self, number: &mut u8) -> io::Result<Option<Reply>> {
        self.announce_commit().await;
        self.count_hidden_rows().await;
        let Some(stall) = self.transaction.take_stall(self.shared.policy.max_stall) else { return Ok(None) };
        // A single statement in autocommit mode stalls the cluster as under the plain client, and has no other way.
        let stall = Stall { needs_consent: stall.needs_consent && !self.transaction.is_held, ..stall };
        if !self.shared.policy.confirm_large_write_set && !stall.needs_consent {
            self.ask_engine(|answer| Weighing::Stall(stall, answer)).await;
            return Ok(None);
        }
        // A transaction is known by its main table, as in the question.
        let name = format!("COMMIT of the rows of {}", stall.tables.first().map_or("a transaction", String::as_str));
        let (answer, answered) = oneshot::channel();
        let _ = self.shared.requests.send(Request::Weigh(Weighing::Stall(stall, answer)));
        let verdict = self.wait_for_engine(answered, number).await?;
        self.note_verdict(name.clone(), name, &verdict);
        if verdict.error.is_none() {
            return Ok(None);
        }
        self.roll_back().await?;
        self.end_transaction(End::RolledBack).await;
        Ok(Some(verdict))
    }

    /// Rolls back in the client's place.
    pub(super) async fn roll_back(&mut self) -> io::Result<()> {
        let mut backend = self.backend.lock().await;
        backend.ask(ROLLBACK).await?;
        backend.take_abort();
        self.transaction.forget_rows();
        Ok(())
    }

    /// Reports the stall of a commit that the endpoint has not seen coming.
    pub(super) async fn report_past_stall(&self, stall: Option<Stall>) {
        if let Some(stall) = stall {
            self.ask_engine(|answer| Weighing::Stall(Stall { is_past: true, ..stall }, answer)).await;
        }
    }
}
