//! One client, from its login to its end: the state of its session, and which file serves which of its commands.

mod announce;
mod answers;
mod commit;
mod early_commits;
mod fences;
mod hand_over;
mod prepared;
mod pump;
mod query;
mod refusals;
mod replays;
mod row_change;
mod session_bound;
mod trial;
mod writes;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::sleep;

use announce::Announcements;
use pump::pump;
use writes::Writes;

use super::backend::BackendConnection;
use super::classify::{Intent, Prepared, may_hold_ddl, may_read_rows};
use super::response::{Form, Kind, Response};
use super::transaction::{End, Transaction};
use super::{EndpointState, Registration, Trial, dry_run};
use crate::server_error;
use crate::sql::Dialect;
use crate::wire::{Greeting, Login, Message, Wire, error, relay_auth_exchange, relay_login};

/// How often a client that understands it gets a sign that its statement is still running, and the node that the session lives:
/// the node would end one that waits for too long.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);

/// The commands of the protocol that matter here.
mod command {
    pub(super) const QUIT: u8 = 0x01;
    pub(super) const INIT_DB: u8 = 0x02;
    pub(super) const QUERY: u8 = 0x03;
    pub(super) const FIELD_LIST: u8 = 0x04;
    pub(super) const PROCESS_INFO: u8 = 0x0A;
    pub(super) const CHANGE_USER: u8 = 0x11;
    pub(super) const PREPARE: u8 = 0x16;
    pub(super) const EXECUTE: u8 = 0x17;
    pub(super) const LONG_DATA: u8 = 0x18;
    pub(super) const CLOSE: u8 = 0x19;
    pub(super) const FETCH: u8 = 0x1C;
    pub(super) const RESET: u8 = 0x1F;
    pub(super) const BULK_EXECUTE: u8 = 0xFA;
    pub(super) const SET_OPTION: u8 = 0x1B;
    /// STATISTICS, PROCESS_KILL, DEBUG, PING, STMT_RESET.
    pub(super) const ONE_PACKET_REPLY_COMMANDS: [u8; 5] = [0x09, 0x0C, 0x0D, 0x0E, 0x1A];
    /// BINLOG_DUMP, TABLE_DUMP, REGISTER_SLAVE, BINLOG_DUMP_GTID.
    pub(super) const REPLICATION: [u8; 4] = [0x12, 0x13, 0x15, 0x1E];
}

/// One client and its session with the node.
struct Client {
    registration: Registration,
    wire: Wire,
    backend: Arc<Mutex<BackendConnection>>,
    shared: EndpointState,
    /// How the session's texts are read, and how they were at its beginning.
    dialect: Dialect,
    initial: Dialect,
    prepared: Prepared,
    transaction: Transaction,
    writes: Writes,
    announcements: Announcements,
    answers: answers::Answers,
    /// The default database, empty without one. `None` after a statement that may have changed it.
    database: Option<String>,
    /// A statement has run that may have created a temporary table.
    may_have_temporary_tables: bool,
    /// The LOCK TABLES that is in force. The locks are given back while a schema change runs, which they would hold up.
    locks: Option<String>,
    /// The engine was notified of the session's table locks.
    is_fenced: bool,
    /// A value of the next prepared statement was sent ahead.
    has_long_data: bool,
    /// The client accepts progress reports for a running statement.
    hears_progress: bool,
}

/// Serves a client to its end.
pub(super) async fn serve(wire: Wire, shared: EndpointState) -> io::Result<()> {
    let mut wire = wire;
    shared.wait_until_admitted(false).await;
    let mut node = match Wire::connect(&shared.node.address).await {
        Ok(node) => node,
        Err(why) => {
            let text = format!("Node {} ({}) cannot be reached: {why}.", shared.node.name, shared.node.address);
            return wire.send(&error(0, server_error::CONNECTION_FAILED, "HY000", &text)).await;
        }
    };
    let login = relay_login(&mut wire, &mut node, &shared.encryption, Some(&shared.tls_offer)).await?;
    let Login::Accepted(greeting, agreed, proof) = login else { return Ok(()) };
    shared.note_password(proof);
    let Greeting { version, thread, .. } = greeting;
    let mut backend = BackendConnection::new(node, agreed, thread);
    // Nothing that the client cannot have asked itself.
    let row = backend.values("SELECT @@sql_mode, DATABASE(), @@init_connect").await?.pop().unwrap_or_default();
    let column = |at: usize| row.get(at).cloned().flatten().unwrap_or_default();
    let (mode, database) = (column(0), column(1));
    shared.note_login(&database);
    if let Some(server) = &shared.throwaway {
        backend = dry_run::move_to_throwaway(server, backend, &database, &shared.requests).await?;
    }
    let Ok(version) = version.parse() else {
        return wire.send(&error(1, server_error::HANDSHAKE_ERROR, "08S01", "The node is not a MariaDB server.")).await;
    };
    let initial = Dialect::new(version).with_sql_mode(&mode);
    let mut client = Client {
        registration: shared.register(backend.thread()),
        wire,
        backend: Arc::new(Mutex::new(backend)),
        shared,
        dialect: initial,
        initial,
        prepared: Prepared::default(),
        transaction: Transaction::default(),
        writes: Writes::default(),
        announcements: Announcements::default(),
        answers: answers::Answers::default(),
        database: Some(database),
        may_have_temporary_tables: !column(2).is_empty(),
        locks: None,
        is_fenced: false,
        has_long_data: false,
        hears_progress: agreed.hears_progress,
    };
    let ended = client.serve_commands().await;
    client.wire.close().await;
    client.backend.lock().await.wire.close().await;
    client.end_transaction(End::RolledBack).await;
    if client.is_fenced {
        client.fence(Vec::new()).await;
    }
    ended
}

impl Client {
    async fn serve_commands(&mut self) -> io::Result<()> {
        loop {
            let in_transaction = self.backend.lock().await.is_in_transaction();
            self.registration.note_transaction_state(in_transaction);
            let message = match self.wire.message().await {
                Ok(message) => message,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                Err(error) => return Err(error),
            };
            // While a node is changed that the sessions are with, nothing new begins there.
            loop {
                tokio::select! {
                    biased;
                    () = self.shared.wait_until_admitted(in_transaction) => break,
                    () = sleep(KEEP_ALIVE_INTERVAL) => self.backend.lock().await.keep_alive().await?,
                }
            }
            let Some(code) = message.payload.first().copied() else { continue };
            match code {
                command::QUIT => return self.backend.lock().await.wire.send(&message.packets()).await,
                command::QUERY => self.query(&message).await?,
                command::PREPARE => self.prepare(&message).await?,
                command::EXECUTE | command::BULK_EXECUTE => self.execute(&message).await?,
                command::CLOSE => {
                    self.prepared.close(&message.payload);
                    self.relay_command(&message, Kind::Silent).await?;
                }
                command::LONG_DATA => {
                    self.has_long_data = true;
                    self.relay_command(&message, Kind::Silent).await?;
                }
                command::FIELD_LIST => self.relay_command(&message, Kind::Fields).await?,
                command::FETCH => self.relay_command(&message, Kind::Rows).await?,
                command::PROCESS_INFO => self.relay_command(&message, Kind::Results).await?,
                command::CHANGE_USER => {
                    let mut backend = self.backend.lock().await;
                    backend.wire.send(&message.packets()).await?;
                    if !matches!(
                        relay_auth_exchange(&mut self.wire, &mut backend.wire, 0, self.shared.encryption.proven)
                            .await?,
                        Ok(true)
                    ) {
                        return Ok(());
                    }
                    // The login's answer was relayed unread, and the session has the server's `autocommit` again.
                    backend.keep_alive().await?;
                    drop(backend);
                    self.reset_session_state().await;
                }
                command::RESET => {
                    self.relay_command(&message, Kind::One).await?;
                    self.reset_session_state().await;
                }
                command::SET_OPTION => {
                    let mut backend = self.backend.lock().await;
                    let reply = backend.forward(&message.payload, Kind::One).await?;
                    if reply.error.is_none() {
                        // MYSQL_OPTION_MULTI_STATEMENTS_ON.
                        backend.agreed.several = message.payload.get(1..3) == Some(&[0, 0]);
                    }
                    drop(backend);
                    self.wire.send(&reply.bytes).await?;
                }
                command::INIT_DB => {
                    self.relay_command(&message, Kind::One).await?;
                    self.database = None;
                    self.database().await?;
                }
                one if command::ONE_PACKET_REPLY_COMMANDS.contains(&one) => {
                    self.relay_command(&message, Kind::One).await?
                }
                one if command::REPLICATION.contains(&one) => {
                    let text = "This endpoint does not send binary logs. Connect the replica to a node.";
                    self.wire.send(&error(1, server_error::NOT_SUPPORTED_YET, "42000", text)).await?;
                }
                _ => self.wire.send(&error(1, server_error::UNKNOWN_COM_ERROR, "08S01", "Unknown command")).await?,
            }
        }
    }

    /// The server has rolled the transaction back, and has forgotten all that the session had.
    async fn reset_session_state(&mut self) {
        self.backend.lock().await.take_abort();
        self.end_transaction(End::RolledBack).await;
        self.prepared = Prepared::default();
        self.dialect = self.initial;
        self.database = None;
        self.locks = None;
        self.lower_fence().await;
    }

    /// The default database; empty without one.
    async fn database(&mut self) -> io::Result<String> {
        if self.database.is_none() {
            let database = self.value("DATABASE()").await?.unwrap_or_default();
            self.shared.note_login(&database);
            self.database = Some(database);
        }
        Ok(self.database.clone().unwrap_or_default())
    }

    /// What a statement that is about to run does to the session, as far as it matters later.
    fn track_session_effects(&mut self, text: &str, asked: &Intent) {
        self.transaction.note(asked, may_read_rows(text, asked, self.dialect));
        self.transaction.follow_savepoint(text, asked, self.dialect);
        self.follow_writes(text, asked);
        if may_hold_ddl(text, asked, self.dialect) {
            self.shared.note_call();
        }
        self.may_have_temporary_tables |= matches!(asked, Intent::Call | Intent::Temporary);
        match asked {
            Intent::Use => self.database = None,
            Intent::PartialRollback => self.announcements.cast_doubt(),
            Intent::Lock => self.locks = Some(text.to_owned()),
            Intent::Unlock | Intent::Begin => self.locks = None,
            _ => {}
        }
    }

    /// What an expression gives in the client's session.
    async fn value(&mut self, expression: &str) -> io::Result<Option<String>> {
        let reply = self.backend.lock().await.values(&format!("SELECT {expression}")).await?;
        Ok(reply.into_iter().flatten().flatten().next())
    }

    /// Reports what a statement has ended: the client's table locks, or its transaction.
    async fn after_statement(&mut self, has_failed: bool) {
        self.lower_fence().await;
        self.announcements.follow(has_failed);
        let status = self.backend.lock().await.status();
        if let Some(end) = self.transaction.follow(status, has_failed) {
            self.end_transaction(end).await;
        }
    }

    /// Closes the record of the transaction, and has the engine journal what stays of it.
    async fn end_transaction(&mut self, end: End) {
        let status = self.backend.lock().await.status();
        let mut ended = self.transaction.close(status);
        self.report(|| Trial::Ended { session: self.registration.thread, is_committed: end == End::Committed });
        let stall = ended.take_stall(self.shared.policy.max_stall).filter(|_| end == End::Committed);
        // All requests go out at once: the client may have its answer already, and exit.
        tokio::join!(
            biased;
            self.record_writes(ended.writes, end),
            self.end_early_commits(ended.early_commits, end),
            self.report_past_stall(stall),
        );
        self.announce_end(end).await;
    }

    /// Relays a statement whose answer is not read here.
    async fn relay_statement(&mut self, message: &Message) -> io::Result<()> {
        self.relay_command(message, Kind::Results).await?;
        let has_failed = self.backend.lock().await.has_failed;
        self.after_statement(has_failed).await;
        Ok(())
    }

    /// Passes a command to the node, and its answer back, as they are.
    async fn relay_command(&mut self, message: &Message, kind: Kind) -> io::Result<()> {
        let mut backend = self.backend.lock().await;
        backend.row_count = None;
        if kind == Kind::Results
            && let Some(abort) = backend.take_abort()
        {
            return self.wire.send(&abort.renumbered_packets(&mut message.next_number())).await;
        }
        backend.wire.send(&message.packets()).await?;
        let Some(mut answer) = Response::new(kind, Form { short: backend.agreed.short }) else { return Ok(()) };
        let ended = pump(&mut backend.wire, &mut self.wire, &mut answer).await;
        backend.status = answer.status.unwrap_or(backend.status);
        (backend.has_failed, backend.changed_rows) = (answer.failed, answer.changed_rows);
        if answer.failed && (backend.is_in_transaction() || !self.transaction.writes.is_empty()) {
            backend.read_status().await?;
        }
        ended
    }
}
