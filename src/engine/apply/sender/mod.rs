//! The one way by which DDL reaches a node that applies write sets. The other sessions of a run refuse
//! DDL. A roll needs no sender, because RSU pauses the node's appliers.
//!
//! `toi` sends a statement to all nodes at once, and `each_node` a list of statements outside of replication. Each runs its
//! safeguards in a fixed order, so that no caller has to remember one.
//!
//! `shadow_table/cut_over.rs` shows the main caller from top to bottom.
//!
//! The journal's own DDL does not pass here either. CREATE and DROP TRIGGER run in real TOI only if the account may
//! not set `wsrep_on`, choose a GTID, or write on a node with `read_only`.
//!
//! # The order
//!
//! | | `in_toi`: one statement | `on_each_node`: a list |
//! |---|---|---|
//! | 1 | the IST barrier that is owed | the members |
//! | 2 | the safe spelling | the procedure cache; the lease; attempts that do not wait |
//! | 3 | blockers | blockers |
//! | 4 | the procedure cache; replication; the purge pause | a bounded wait |
//! | 5 | the lease; a quiet moment, or a bounded wait; else blockers again | the purge pause; an eviction, up to five times |
//! | 6 | without a safe spelling, a hold on the connected tables; the caller's last check, the fences, a signal | |
//! | 7 | the statement; the other nodes | the IST barrier |
//!
//! A list stops at the first way that gets its table. The bounded wait and the eviction do all of a node's statements under one
//! table lock, and reload the triggers on the way.
//!
//! `in_series` joins several calls. They share the purge pause, their sessions and the barrier. For half a second after clients
//! were aborted, the next statement goes without a search, without reading the graph again, and without waiting for the other
//! nodes. A series is no prepared list, because each move of a foreign key reads what the last one has left. So a distant
//! `schema` costs requests.
//!
//! A signal cancels an action up to its decisive statement. What takes the action back, and a clean-up, cannot be cancelled.
//!
//! # Blockers
//!
//! Without the plugin `metadata_lock_info`, a run that sees an old transaction tries `LOCK TABLES .. WRITE NOWAIT` on each table,
//! and unlocks at once. Success proves that the transaction does not hold it. If a table is never free, or the account may not
//! lock it, the run waits for the transactions that were open at the start. `close-all` closes none of these suspects: the
//! statement is sent, and aborts the real holders.
//!
//! # The purge pause
//!
//! It is `FLUSH TABLES .. FOR EXPORT` on an empty table of the run's own. If a node cannot be paused within ten seconds, or that
//! table is in the system tablespace, the run says so and goes on. A roll kills no purge thread.
//!
//! # DDL on each node
//!
//! A statement that waited for its lock outside of replication could deadlock with an applier, and the node would be voted out.
//! So it does not wait: it is tried every millisecond. An applier that needs the table kills the statement, which is then
//! repeated.
//!
//! That deadlock needs an applier that has locked the table for reading, and then wants to write it. Only a foreign key or
//! another table's trigger makes it read. A table with neither may be waited for, if it is never free. An applier can still queue
//! behind that wait while a client needs it to commit first, so `max_statement_time` ends the wait. Any other table takes an
//! eviction.
//!
//! A step begins by reading Galera's view. It ends, at the latest before the next statement in TOI, with the IST barrier: the
//! table on each member, a second look at the view, the row. If the view has changed there is no row, and the action is repeated
//! after a survey. A node that joins after the second look either gets step and table by SST, or has neither. So the row never
//! hits a member that has the step.
//!
//! Nothing of that is stored. A barrier too many does no harm, so a resumed run writes one as soon as a survey finds the members
//! equal. A roll gets its barrier in the same way.
//!
//! # Eviction
//!
//! A lock that waits outside of replication can deadlock with an applier. That cannot happen while a statement in TOI holds the
//! table exclusively, and the server serves a waiting LOCK TABLES .. WRITE before any client. Each node has three sessions:
//!
//! | session | its one request |
//! |---|---|
//! | stopper | Locks the *stop name*, which sorts after the table and belongs to no table. Then waits for the *latch*, the journal's table `version`. |
//! | watcher | Has locked the latch. Polls until the RENAME has the table, tells the worker, polls until that has queued, and unlocks. |
//! | worker | Polls for the watcher's sign. Then LOCK TABLES, FLUSH, the statements, UNLOCK TABLES. |
//!
//! `RENAME TABLE IF EXISTS absent TO table, absent TO stop name` is sent once all requests run. It aborts the clients, and waits
//! for the stopper. Nothing is created, so a kill leaves nothing behind. No unlock needs a further request, which the thread pool
//! might not serve. A watcher that waits in vain kills its worker before it unlocks. The node then gets another eviction.
//!
//! An eviction has one table: a worker can queue for only one lock at a time. If a statement fails under the lock, the server
//! skips the rest of the request. The run then unlocks, or else the server after a second.
//!
//! # Nothing outlives the lease
//!
//! | what a frozen run holds | what ends it |
//! |---|---|
//! | a transaction: a chunk's rows, a roll's metadata lock | `idle_transaction_timeout` of 10 s, in every session |
//! | table locks | `LockingSession`, which sets an idle limit with each lock. Other sessions of a run refuse LOCK TABLES. |
//! | a hold on connected tables, the gate for streaming clients | `LockingSession`: 10 s after its last look |
//! | a fence, the purge pause | `RenewedLocks`: 10 s after the last renewal |
//! | a session that is about to send DDL | 8 s, beginning within a second of a heartbeat |
//!
//! Before each commit and each decisive statement, the run checks that its fences have lasted. If not, it raises them anew, and
//! replays what clients have written.

pub(crate) mod binlog;
pub(crate) mod blockers;
mod bounded_wait;
pub(crate) mod discard;
mod each_node;
mod eviction;
pub(crate) mod in_use;
pub(crate) mod no_wait;
mod progress;
pub(crate) mod quiet;
mod still_empty;
mod streaming;
mod table_lock;
mod toi;
pub(crate) mod toi_session;
pub(crate) mod toi_statement;

use super::context::{Context, failed_by};
use super::nodes::Nodes;
use super::safeguard::send_error::SendError;
use crate::cluster::ClusterError;
use crate::consent::{Question, Risk, Subject};
use crate::event::Event;
use crate::failure::sentence;
use crate::run::{Answer, Fault, FaultKind};
use crate::server_error;
use crate::sql::SessionSetup;
use toi_statement::ToiStatement;

/// Sends DDL. What it knows between two statements is in [`super::safeguard::sender_state::SenderState`].
pub(crate) enum Sender<'s, 'a> {
    InRun(&'s mut Context<'a>),
    /// For `purge`, and the fences of `migrate`. It reports nothing.
    Alone(&'s mut Nodes),
}

impl SendError {
    /// What this means for the action that has sent the plan's statement of this number, or one in its place.
    pub(crate) fn answer(self, statement: usize) -> Answer {
        match self {
            Self::Cancelled => Answer::Cancelled,
            Self::Refused(fault) => Answer::Failed(fault),
            Self::NotSent(ClusterError::Unanswered(question)) => Answer::Failed(Fault::asking(*question)),
            Self::NotSent(error) => Answer::Failed(error.into()),
            Self::Failed(error) if error.outcome_unknown() => Answer::Unsure(error.to_string()),
            Self::Failed(error) => Answer::Failed(failed_by(&error, format!("Statement {statement} failed: {error}"))),
        }
    }
}

impl<'a> Context<'a> {
    pub(crate) fn sender(&mut self) -> Sender<'_, 'a> {
        Sender::InRun(self)
    }

    /// Creates a helper table in the journal's database if it is missing, and returns its quoted name.
    pub(crate) async fn ensure_helper_table(&mut self, name: &str, columns: &str) -> Result<String, ClusterError> {
        let table = format!("{}.{name}", self.run.writer.database());
        if self.nodes.sender.helper_tables.contains(&table) {
            return Ok(table);
        }
        match self.nodes.writer_observer().await?.query(&format!("SELECT 1 FROM {table} LIMIT 0")).await {
            Err(error) if error.code() == Some(server_error::NO_SUCH_TABLE) => {
                let create = format!("CREATE TABLE IF NOT EXISTS {table} ({columns}) ENGINE=InnoDB");
                // A replica with `replicate_do_db` goes by the default database.
                let enter = SessionSetup::in_database(self.nodes.speller.home());
                self.sender().in_toi(&ToiStatement::own(&enter, &create)).await?;
            }
            answer => drop(answer?),
        }
        self.nodes.sender.helper_tables.insert(table.clone());
        Ok(table)
    }

    /// Sends the statements of `send` as one series. They share the purge pause and the barrier at the end. Once one of
    /// them has aborted clients, the others follow it back to back, before new transactions can gather.
    pub(crate) async fn in_series<T, E: From<ClusterError>>(
        &mut self,
        send: impl AsyncFnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let is_inner = std::mem::replace(&mut self.nodes.sender.is_in_series, true);
        let sent = Box::pin(send(self)).await;
        self.nodes.sender.is_in_series = is_inner;
        self.sender().finish().await;
        let value = sent?;
        self.sender().write_owed_ist_barrier().await?;
        // The end of the run repeats this, and reports an error.
        let _ = self.sender().drop_discarded().await;
        Ok(value)
    }
}

impl<'a> Sender<'_, 'a> {
    pub(crate) fn nodes(&mut self) -> &mut Nodes {
        match self {
            Self::InRun(cx) => &mut cx.nodes,
            Self::Alone(nodes) => nodes,
        }
    }

    fn run_context(&mut self) -> Option<&mut Context<'a>> {
        if let Self::InRun(cx) = self { Some(cx) } else { None }
    }

    fn report(&mut self, event: Event) {
        if let Some(cx) = self.run_context() {
            cx.report(event);
        }
    }

    fn hint(&mut self, text: String) {
        self.report(Event::Hint { node: None, text });
    }

    /// Whether a fence rejects writes, so that each wait adds to the failed requests.
    fn is_fenced(&mut self) -> bool {
        self.run_context().is_some_and(|cx| cx.watcher.fence.is_up())
    }

    /// Asks about the plan's statement of this number, or else about the first of the pass.
    fn require_for_statement(&mut self, number: usize, risk: Risk, cause: String) -> Result<(), SendError> {
        let Some(cx) = self.run_context() else {
            return Err(SendError::Refused(Fault::new(FaultKind::Refused, cause)));
        };
        let statement = cx.plan.statement(number).or_else(|| cx.pass.statement(0));
        let subject = statement.map_or(Subject::CLUSTER, |statement| statement.source.subject());
        Ok(cx.consent().require(Question::new(risk, &subject, cause))?)
    }

    /// Keeps the clients' stored procedures from crashing a node after the next DDL.
    pub(crate) async fn protect_procedures(&mut self) -> Result<(), SendError> {
        let Some(at_risk) = Box::pin(self.nodes().turn_procedure_cache_off()).await? else { return Ok(()) };
        if !self.nodes().mode.must_ask(Risk::ProcedureCrash) {
            tracing::info!("{}", at_risk.warning());
            return Ok(());
        }
        let question = Question::new(Risk::ProcedureCrash, &Subject::CLUSTER, sentence(at_risk.warning()));
        Err(question.safer("Set it to 0 on all nodes until the run has ended.").into())
    }

    /// Ends what the statements in TOI have shared, unless their series goes on.
    async fn finish(&mut self) {
        if !self.nodes().sender.is_in_series {
            self.untie_migration_session().await;
            // The pause must last until all nodes have applied the statements.
            self.wait_until_applied().await;
            self.nodes().sender.end_series().await;
        }
    }

    /// Writes the IST barrier that is owed, unless the series goes on.
    async fn write_owed_ist_barrier(&mut self) -> Result<(), ClusterError> {
        if self.nodes().sender.is_in_series { Ok(()) } else { self.nodes().end_step().await }
    }
}
