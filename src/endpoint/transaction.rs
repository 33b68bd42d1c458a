//! What a client's open transaction has done, and what follows from that for its next row change.
//!
//! The transaction is the client's own. Another session may run a statement in its place only if nothing came before it in the
//! transaction: a repetition would rest on reads that the server has aborted, and a commit would take a savepoint away.
//!
//! Under `autocommit = 0` a large first statement still goes to the engine, and so does one on many rows that has lost a conflict.
//! The engine runs it in chunks, as an [`EarlyCommit`], only if the user does without the rollback.

use std::collections::BTreeMap;
use std::time::Duration;

use super::classify::Intent;
use super::run_once::{Doubt, EarlyCommit, Write};
use super::write_set::{Stall, WriteSet};
use crate::plan::{MAX_ROWS_PER_TRANSACTION, MIN_CHUNK_ROWS};
use crate::sql::{self, Dialect};

/// What the server has last said of a session. Drivers have many ways to set `autocommit`, and all of them show here.
#[derive(Clone, Copy, Debug)]
pub(super) struct Status {
    pub(super) autocommit: bool,
    pub(super) in_transaction: bool,
}

/// What is known of a row change before it commits.
#[derive(Clone, Copy, Debug)]
pub(super) struct RowChange {
    /// It needs what only the client's session has, such as its table locks.
    pub(super) needs_own_session: bool,
    pub(super) rows: Rows,
    /// The most of its rows that `apply` sends as one transaction.
    pub(super) limit: u64,
}

/// How many rows a statement is about; 0 where that is not known, or it cannot run in chunks.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rows {
    /// The server expects to examine so many. It may change none of them, or more.
    Examined(u64),
    /// The server has counted them, or they are all of a table.
    Changed(u64),
}

impl RowChange {
    /// Whether it is too large for one transaction. Chunks take a rollback away, so an estimate decides only where a count,
    /// which may have to be rolled back, would cost too much.
    fn is_too_large(self) -> bool {
        /// How many times the limit a statement may examine, and still be counted.
        const COUNTED_UP_TO: u64 = 10;
        match self.rows {
            Rows::Examined(rows) => rows > (COUNTED_UP_TO * self.limit).min(MAX_ROWS_PER_TRANSACTION),
            Rows::Changed(rows) => rows > self.limit,
        }
    }
}

/// How a row change runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handling {
    /// Once, in the client's session. The client gets the server's answer, also error 1213.
    Pass,
    /// Nothing came before it in its transaction, so the engine may repeat it after a conflict.
    Repeat,
    /// The engine runs it in chunks, each of which commits.
    Chunk,
}

/// How a transaction has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Committed,
    RolledBack,
    /// An error has rolled it back, unless that came after an implicit commit.
    Failed,
}

/// The record of a client's open transaction. The default is that of a session between two transactions.
#[derive(Debug, Default)]
pub(super) struct Transaction {
    /// The server reported a transaction after the client's last statement. The endpoint's own queries can open one too, so the
    /// present status does not say this.
    is_open: bool,
    /// A statement of the client's has opened it: BEGIN, AND CHAIN, or the first use of a table.
    was_begun: bool,
    has_read: bool,
    /// Under `autocommit = 0` the server reports no transaction for a savepoint alone.
    has_savepoint: bool,
    pub(super) has_written: bool,
    /// The row changes that the journal gets when they commit.
    pub(super) writes: Vec<Write>,
    /// The statements whose rows are committed already.
    pub(super) early_commits: Vec<EarlyCommit>,
    /// The rows that its commit sends to the other nodes.
    pub(super) write_set: WriteSet,
    /// Those rows at each savepoint, by its name in lower case.
    savepoints: BTreeMap<String, WriteSet>,
    /// The stall of those rows is announced.
    pub(super) is_announced: bool,
    /// For how long the statements have run whose answers may not count all their rows.
    pub(super) uncounted_time: Duration,
    /// It is the endpoint's own, around one statement in autocommit mode.
    pub(super) is_held: bool,
    pub(super) exposure: Option<super::Exposure>,
    /// Why its first statement is about to go to the engine.
    pub(super) occasion: super::Occasion,
    /// How the running statement ends the transaction, if it succeeds. With AND CHAIN or BEGIN, the status does not show an end.
    ending: Option<End>,
}

impl Transaction {
    /// Decides how the next row change runs.
    pub(super) fn decide(&self, change: RowChange, autocommit: bool) -> Handling {
        let (Rows::Examined(rows) | Rows::Changed(rows)) = change.rows;
        if change.needs_own_session || !self.is_untouched() {
            Handling::Pass
        } else if change.is_too_large() {
            Handling::Chunk
        } else if autocommit || rows > MIN_CHUNK_ROWS {
            Handling::Repeat
        } else {
            Handling::Pass
        }
    }

    /// Whether a commit now would take nothing from the client.
    pub(super) fn is_untouched(&self) -> bool {
        !(self.was_begun || self.has_read || self.has_savepoint || self.has_written)
    }

    /// Notes a statement that is about to run in the client's session.
    pub(super) fn note(&mut self, asked: &Intent, may_read_rows: bool) {
        self.has_read |= may_read_rows;
        match asked {
            Intent::Rows | Intent::Bulk(_) | Intent::Call => self.has_written = true,
            Intent::Savepoint => self.has_savepoint = true,
            // It is unknown what of the transaction stays.
            Intent::PartialRollback => self.cast_doubt(),
            Intent::Rollback => self.ending = Some(End::RolledBack),
            Intent::Commit | Intent::Begin | Intent::Lock => self.ending = Some(End::Committed),
            _ => {}
        }
    }

    /// Has the tool's next start ask before it skips or repeats a row change of this transaction.
    pub(super) fn cast_doubt(&mut self) {
        self.writes.iter_mut().for_each(|write| write.doubt = Some(Doubt::Unconfirmed));
    }

    /// Whether the statement that has just succeeded has committed it.
    pub(super) fn has_committed(&self, status: Status) -> bool {
        self.ending.map_or(!status.in_transaction, |end| end == End::Committed)
    }

    /// Takes the rows that a ROLLBACK TO undoes out of the write set.
    pub(super) fn follow_savepoint(&mut self, text: &str, asked: &Intent, dialect: Dialect) {
        let name = || sql::tokens(text, dialect).last().map(|name| name.unquoted(text, dialect).to_lowercase());
        match asked {
            Intent::Savepoint => self.savepoints.extend(name().map(|name| (name, self.write_set.clone()))),
            Intent::PartialRollback => {
                if let Some(then) = name().and_then(|name| self.savepoints.get(&name)) {
                    self.write_set = then.clone();
                }
            }
            _ => {}
        }
    }

    /// Empties the write set, after a rollback that the client's statement outlives.
    pub(super) fn forget_rows(&mut self) {
        (self.write_set, self.uncounted_time, self.exposure) = Default::default();
    }

    /// The stall that a commit now would cause, unless it is announced. From now on it counts as that.
    pub(super) fn take_stall(&mut self, max_stall: Duration) -> Option<Stall> {
        let stall = self.write_set.stall(max_stall).filter(|_| !self.is_announced)?;
        self.is_announced = true;
        Some(stall)
    }

    /// Notes the status after a statement. Returns how that has ended the transaction, if it has.
    pub(super) fn follow(&mut self, status: Status, has_failed: bool) -> Option<End> {
        let is_only_savepoint = self.has_savepoint && !self.is_open && !status.autocommit;
        self.was_begun |= status.in_transaction && !self.is_open;
        self.is_open = status.in_transaction;
        match self.ending.take() {
            Some(end) if !has_failed => Some(end),
            _ if status.in_transaction || is_only_savepoint => None,
            Some(End::RolledBack) => Some(End::RolledBack),
            _ if has_failed => Some(End::Failed),
            _ => Some(End::Committed),
        }
    }

    /// Whether the endpoint must now open a transaction on the server, in the place of the one that chunks have committed.
    pub(super) fn reopen(&mut self, status: Status) -> bool {
        // BEGIN would release a savepoint.
        let must = !(self.early_commits.is_empty() || status.autocommit || status.in_transaction || self.has_savepoint);
        self.is_open |= must;
        must
    }

    /// Takes the record of the transaction that has ended. The server may have opened the next one already.
    pub(super) fn close(&mut self, status: Status) -> Self {
        let is_open = status.in_transaction;
        std::mem::replace(self, Self { is_open, was_begun: is_open, ..Self::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::endpoint::classify::{classify, may_read_rows};
    use crate::sql::{Dialect, ServerVersion};

    const SMALL: RowChange = RowChange { needs_own_session: false, rows: Rows::Examined(1), limit: 50_000 };
    const LARGE: RowChange = RowChange { rows: Rows::Examined(u64::MAX), ..SMALL };

    /// Runs statements, each with whether the server reports a transaction after it. Returns also how the last one has ended it.
    fn after(autocommit: bool, statements: &[(&str, bool)]) -> (Transaction, Option<End>) {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let (mut transaction, mut end) = (Transaction::default(), None);
        for &(sql, in_transaction) in statements {
            let (asked, status) = (classify(sql, dialect), Status { autocommit, in_transaction });
            transaction.note(&asked, may_read_rows(sql, &asked, dialect));
            end = transaction.follow(status, false);
            if end.is_some() {
                transaction.close(status);
            }
        }
        (transaction, end)
    }

    #[test]
    fn only_a_whole_transaction_is_repeated_and_only_a_first_statement_is_chunked() {
        use Handling::{Chunk, Pass, Repeat};
        for (autocommit, before, small, large) in [
            (true, &[][..], Repeat, Chunk),
            (true, &[("SELECT n FROM t", false), ("SAVEPOINT s", false)], Repeat, Chunk),
            (true, &[("BEGIN", true)], Pass, Pass),
            (true, &[("BEGIN", true), ("COMMIT AND CHAIN", true)], Pass, Pass),
            (false, &[], Pass, Chunk),
            (false, &[("SELECT 1 FROM information_schema.tables", false)], Pass, Chunk),
            (false, &[("SELECT n FROM t", true)], Pass, Pass),
            (false, &[("SELECT n FROM t", true), ("ROLLBACK", false)], Pass, Chunk),
            (false, &[("SAVEPOINT s", false), ("SET @a = 1", false)], Pass, Pass),
            (false, &[("SAVEPOINT s", false), ("COMMIT", false)], Pass, Chunk),
            (false, &[("SAVEPOINT s", false), ("DELETE FROM t", true), ("FLUSH STATUS", false)], Pass, Chunk),
        ] {
            let (transaction, _) = after(autocommit, before);
            let decided = [SMALL, LARGE].map(|change| transaction.decide(change, autocommit));
            assert_eq!(decided, [small, large], "{autocommit} {before:?}");
        }
    }

    #[test]
    fn a_first_statement_on_many_rows_is_repeated_also_without_autocommit() {
        let many = RowChange { rows: Rows::Examined(20_000), ..SMALL };
        assert_eq!(Transaction::default().decide(many, false), Handling::Repeat);
        assert_eq!(after(false, &[("SELECT n FROM t", true)]).0.decide(many, false), Handling::Pass);
    }

    #[test]
    fn the_count_decides_unless_the_estimate_is_far_over_the_limit() {
        for (rows, limit, is_chunked) in [
            (Rows::Changed(5_000), 5_000, false),
            (Rows::Changed(5_001), 5_000, true),
            (Rows::Examined(20_000), 5_000, false),
            (Rows::Examined(20_000), 1_000, true),
            (Rows::Examined(50_001), 50_000, true),
        ] {
            let decided = Transaction::default().decide(RowChange { rows, limit, ..SMALL }, true);
            assert_eq!(decided == Handling::Chunk, is_chunked, "{rows:?} {limit}");
        }
    }

    #[test]
    fn a_large_statement_after_an_early_commit_is_chunked_until_the_client_reads() {
        let status = |in_transaction| Status { autocommit: false, in_transaction };
        let mut transaction = Transaction { early_commits: vec![EarlyCommit::default()], ..Transaction::default() };
        assert!(transaction.reopen(status(false)));
        assert_eq!(transaction.follow(status(true), false), None);
        assert_eq!(transaction.decide(LARGE, false), Handling::Chunk);
        transaction.note(&Intent::Other, true);
        assert_eq!(transaction.decide(LARGE, false), Handling::Pass);
    }

    #[test]
    fn an_end_is_seen_where_the_next_transaction_begins_at_once() {
        for (sql, end) in [
            ("ROLLBACK AND CHAIN", Some(End::RolledBack)),
            ("COMMIT AND CHAIN", Some(End::Committed)),
            ("START TRANSACTION", Some(End::Committed)),
            ("ROLLBACK TO s", None),
        ] {
            assert_eq!(after(false, &[("DELETE FROM t", true), (sql, true)]).1, end, "{sql}");
        }
    }
}
