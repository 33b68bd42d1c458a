//! One client, from its login to its end.

mod announce;
mod commit;
mod early_commits;
mod pump;
mod row_change;
mod session_bound;
mod trial;
mod writes;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, oneshot};
use tokio::time::{Instant, sleep, sleep_until};

use announce::Announcements;
use pump::pump;
use row_change::Sent;
use session_bound::Freed;
use writes::Writes;

use super::backend::{BackendConnection, Reply};
use super::bound_values::text_with_values;
use super::classify::{Intent, Prepared, PreparedText, classify, may_hold_ddl, may_read_rows, without_socket};
use super::response::{Form, Kind, MORE_RESULTS, Response};
use super::shape::{Extent, Shape};
use super::transaction::{End, Handling, Transaction};
use super::{Change, EndpointState, Lock, Registration, Request, Trial, Waiting, dry_run, parsed};
use crate::ddl::ast::ObjectName;
use crate::dml::{Name, SessionUse, with_row_count};
use crate::plan::{OWN_SESSION_VARIABLE, is_unreplicated, locked_tables};
use crate::server_error;
use crate::sql::{self, Dialect, TableName, TokenKind, hex_text, quote_name};
use crate::wire::{Greeting, HEADER_BYTES, Login, Message, Wire, error, packets, relay_auth_exchange, relay_login};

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

const LOAD_DATA_NOT_ALONE: &str = "LOAD DATA LOCAL stands in one command with a schema change or a large change of rows. Nothing was run. Send it alone.";
const ONE_NODE_COMMENT_REFUSAL: &str = "Only one node would run what stands in a comment /*!99997 .. */. Leave it out.";
const CLIENT_GONE: &str = "The tool has closed its connection while a statement ran, as it does at a timeout of its own. \
    The statement was completed, and the tool's next start skips it.";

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
        if *asked == Intent::Call {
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

    /// One or several statements in one command.
    async fn query(&mut self, message: &Message) -> io::Result<()> {
        let bytes = &message.payload[1..];
        let text = readable(bytes);
        if sql::has_one_node_comment(&text) {
            return self
                .wire
                .send(&error(message.next_number(), server_error::SYNTAX_ERROR, "42000", ONE_NODE_COMMENT_REFUSAL))
                .await;
        }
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
        let passes = !looks_back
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
            return self.relay_statement(message).await;
        }
        if has_file {
            return self
                .wire
                .send(&error(message.next_number(), server_error::NOT_SUPPORTED_YET, "42000", LOAD_DATA_NOT_ALONE))
                .await;
        }
        let count = parts.len();
        let mut number = message.next_number();
        for (at, (part, asked)) in parts.into_iter().enumerate() {
            let expected =
                self.describe_write(part.text, &asked, if part.is_utf8() { &[] } else { part.bytes }).await?;
            let mut reply = match self.reply_if_done_before(expected.as_ref()).await? {
                Some(reply) => reply,
                None => {
                    self.journal_commit_intent(expected.as_ref(), &asked).await;
                    let reply = self.run(&part, asked, &mut number).await?;
                    self.note_write_outcome(expected, reply).await?
                }
            };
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
        }
        self.after_statement(has_failed).await;
        Ok(())
    }

    /// Runs one statement whose answer is read here.
    async fn run(&mut self, part: &Part<'_>, asked: Intent, number: &mut u8) -> io::Result<Reply> {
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
        let executed = match &asked {
            Intent::Execute(name) => self.prepared.named(name),
            Intent::ExecuteText(of) => self.value(of).await?.map(|text| PreparedText { text, database: None }),
            _ => None,
        };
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

    /// The error for a procedure or a block whose DDL could hang the cluster.
    async fn objection_to_ddl(&self, text: &str, asked: &Intent) -> Option<Reply> {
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
    fn maybe_unreplicated_tables(&self, text: &str, asked: &Intent) -> Vec<Name> {
        let names = super::locked(&self.shared.unreplicated);
        if names.is_empty() || !matches!(asked, Intent::Rows | Intent::Bulk(_)) {
            return Vec::new();
        }
        let changed = parsed::change(text, self.dialect).map(|change| change.changed).unwrap_or_default();
        changed.into_iter().filter(|(_, table)| names.contains(&table.to_lowercase())).collect()
    }

    /// The refusal of a row change whose rows the other nodes would not get.
    async fn refuse_unreplicated_write(&mut self, text: &str, asked: &Intent) -> io::Result<Option<Reply>> {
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

    /// Has the engine keep other writers out of the tables that the session is about to lock for writing.
    async fn fence_before_lock(&mut self, text: &str) -> io::Result<()> {
        if !sql::tokens(text, self.dialect).iter().any(|token| token.is_word(text, "WRITE")) {
            return Ok(());
        }
        // LOCK TABLES does the first two itself. The triggers of the fence would wait for what they release.
        for sql in ["UNLOCK TABLES", "COMMIT", &format!("SET {OWN_SESSION_VARIABLE} = 1")] {
            self.backend.lock().await.ask(sql).await?;
        }
        let database = self.value("DATABASE()").await?;
        self.fence(locked_tables(text, self.dialect, database.as_deref())).await;
        Ok(())
    }

    /// Tells the engine which tables the session holds, and waits until that is in force.
    async fn fence(&mut self, tables: Vec<TableName>) {
        let (waiting, done) = oneshot::channel();
        self.is_fenced = !tables.is_empty();
        let thread = self.registration.thread;
        let _ = self.shared.requests.send(Request::Lock(Lock { thread, tables }, Waiting { _client: waiting }));
        let _ = done.await;
    }

    /// A text that was prepared, where it changes definitions, and the tables concerned.
    fn as_change(&mut self, text: String) -> Option<(String, Vec<ObjectName>)> {
        match classify(&text, self.dialect) {
            Intent::Change(tables) => Some((text, tables)),
            other => {
                self.track_session_effects(&text, &other);
                None
            }
        }
    }

    /// What an expression gives in the client's session.
    async fn value(&mut self, expression: &str) -> io::Result<Option<String>> {
        let reply = self.backend.lock().await.values(&format!("SELECT {expression}")).await?;
        Ok(reply.into_iter().flatten().flatten().next())
    }

    /// Whether all these tables are temporary ones of the session, which no other node knows.
    async fn is_temporary(&mut self, tables: &[ObjectName]) -> io::Result<bool> {
        for table in tables {
            let database = table.database.as_ref().map(|name| name.value.as_str());
            if !self.is_temporary_table(database, &table.name.value).await? {
                return Ok(false);
            }
        }
        Ok(!tables.is_empty())
    }

    async fn is_temporary_table(&mut self, database: Option<&str>, table: &str) -> io::Result<bool> {
        let database = database.map_or_else(String::new, |name| quote_name(name) + ".");
        let sql = format!("SHOW CREATE TABLE {database}{}", quote_name(table));
        let rows = self.backend.lock().await.values(&sql).await?;
        let definition = rows.first().and_then(|row| row.get(1)).and_then(Option::as_deref);
        Ok(definition.is_some_and(|text| text.starts_with("CREATE TEMPORARY")))
    }

    /// Has a schema change run that was prepared in this database. The server keeps that with the text, whatever USE came since.
    async fn run_change_in_database(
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
    async fn run_change(&mut self, text: &str, of_rows: bool, number: &mut u8) -> io::Result<Reply> {
        let (reply, answer) = oneshot::channel();
        let was_too_large = std::mem::take(&mut self.transaction.was_too_large);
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
            expects_rollback: !self.backend.lock().await.status().autocommit,
            was_too_large,
            sql,
            needs_own_session,
            dialect: self.dialect,
            backend: Arc::clone(&self.backend),
            reply,
        };
        // A request that cannot be sent is dropped, which ends the wait below.
        let _ = self.shared.requests.send(Request::Change(change));
        let mut answer = self.wait_for_engine(answer, number).await?;
        super::locked(&self.shared.sizes).forget_named_in(text);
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
    async fn wait_for_engine(&mut self, mut answer: oneshot::Receiver<Reply>, number: &mut u8) -> io::Result<Reply> {
        let closing = || {
            Reply::refusal(server_error::SERVER_SHUTDOWN, "08S01", "The endpoint is closing. Run the command again.")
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
                        self.wire.send(&progress_packet(*number)).await?;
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

    /// PREPARE passes, and the text is remembered.
    async fn prepare(&mut self, message: &Message) -> io::Result<()> {
        if sql::has_one_node_comment(&readable(&message.payload[1..])) {
            self.prepared.forget_last();
            return self.wire.send(&error(1, server_error::SYNTAX_ERROR, "42000", ONE_NODE_COMMENT_REFUSAL)).await;
        }
        let reply = self.backend.lock().await.forward(&message.payload, Kind::Prepared).await?;
        if reply.error.is_none()
            && let Some(number) =
                reply.bytes.get(HEADER_BYTES + 1..HEADER_BYTES + 5).and_then(|four| four.try_into().ok())
        {
            let text = String::from_utf8_lossy(&message.payload[1..]).into_owned();
            let database = match classify(&text, self.dialect) {
                Intent::Change(_) => self.value("DATABASE()").await?,
                Intent::Bulk(_) | Intent::Rows => Some(self.database().await?),
                _ => None,
            };
            // After the number of the statement, those of its columns and its parameters.
            let parameters = reply
                .bytes
                .get(HEADER_BYTES + 7..HEADER_BYTES + 9)
                .map_or(0, |two| u16::from_le_bytes([two[0], two[1]]));
            self.prepared.keep(u32::from_le_bytes(number), parameters.into(), PreparedText { text, database });
        } else {
            self.prepared.forget_last();
        }
        self.wire.send(&reply.bytes).await
    }

    async fn execute(&mut self, message: &Message) -> io::Result<()> {
        let message = &self.prepared.with_types(message);
        let (text, database) = self.prepared.numbered(&message.payload).map(|it| (it.text, it.database)).unzip();
        let database = database.flatten();
        let found = text.as_deref().map_or(Intent::Other, |text| classify(text, self.dialect));
        // What was no UTF-8 has lost letters.
        let is_exact = text.as_ref().is_none_or(|text| !text.contains(char::REPLACEMENT_CHARACTER));
        if matches!(found, Intent::Change(_)) && !is_exact {
            return self.wire.send(&not_utf8_refusal().renumbered_packets(&mut message.next_number())).await;
        }
        if let Some(refusal) = self.refuse_unreplicated_write(text.as_deref().unwrap_or_default(), &found).await? {
            return self.wire.send(&refusal.renumbered_packets(&mut message.next_number())).await;
        }
        if let (Some(text), Intent::Change(tables)) = (&text, &found)
            && !self.is_temporary(tables).await?
        {
            let mut number = message.next_number();
            let reply = self.run_change_in_database(database, text, &mut number).await?;
            self.after_statement(reply.error.is_some()).await;
            return self.wire.send(&reply.renumbered_packets(&mut number)).await;
        }
        let text = text.unwrap_or_default();
        // The values come after the command and the statement's number. Long ones were sent ahead, and are not known here.
        let values = message.payload.get(5..).filter(|_| !std::mem::take(&mut self.has_long_data));
        let mut number = message.next_number();
        if self.commits_rows(&text, &found) {
            let reply = match self.objection_to_commit(&mut number).await? {
                Some(refusal) => refusal,
                None => {
                    self.track_session_effects(&text, &found);
                    self.backend.lock().await.forward(&message.payload, Kind::Results).await?
                }
            };
            self.after_statement(reply.error.is_some()).await;
            return self.wire.send(&reply.renumbered_packets(&mut number)).await;
        }
        if !found.may_change_rows() {
            self.announce_query(&text, &found).await;
            self.track_session_effects(&text, &found);
            return self.relay_statement(message).await;
        }
        let is_known = is_exact && values.is_some() && database == Some(self.database().await?);
        let bound = is_known.then(|| text_with_values(&text, &message.payload, self.dialect)).flatten();
        let found = match (&bound, found) {
            (Some(bound), _) => classify(bound, self.dialect),
            (None, Intent::Bulk(_)) => Intent::Rows,
            (None, found) => found,
        };
        let expected = match values {
            Some(values) => self.describe_prepared_write(&text, &found, values, bound.as_deref()).await?,
            None => None,
        };
        let reply = match self.reply_if_done_before(expected.as_ref()).await? {
            Some(reply) => reply,
            None => {
                self.journal_commit_intent(expected.as_ref(), &found).await;
                let mut shape = Shape::of(&text, self.dialect);
                // The server forgets the values that were sent ahead.
                shape.may_run_again &= values.is_some();
                if message.payload[0] == command::BULK_EXECUTE && shape.extent != Extent::Program {
                    shape.extent = Extent::Unknown;
                }
                let (text, home) = (bound.as_deref().unwrap_or(&text), database.as_deref());
                let sent = Sent { text, asked: &found, shape, home, is_utf8: is_exact, command: &message.payload };
                let reply = self.run_row_change(sent, &mut number).await?;
                self.note_write_outcome(expected, reply).await?
            }
        };
        self.after_statement(reply.error.is_some()).await;
        self.wire.send(&reply.renumbered_packets(&mut number)).await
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

    /// Has the engine let other writers in again, once the session holds no table locks.
    async fn lower_fence(&mut self) {
        if self.is_fenced && self.locks.is_none() {
            self.fence(Vec::new()).await;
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

/// Locks the tables again that LOCK TABLES has named, those that are still there.
async fn lock_again(backend: &mut BackendConnection, locks: &str, dialect: Dialect) -> io::Result<()> {
    if backend.ask(locks).await?.error.is_none() {
        return Ok(());
    }
    let tokens = sql::tokens(locks, dialect);
    let mut there = Vec::new();
    for table in tokens.get(2..).unwrap_or_default().split(|token| token.kind == TokenKind::Punct(b',')) {
        let [first, .., last] = table else { continue };
        let table = &locks[first.span.start as usize..last.span.end as usize];
        if backend.ask(&format!("LOCK TABLES {table}")).await?.error.is_none() {
            there.push(table);
        }
    }
    if !there.is_empty() {
        backend.ask(&format!("LOCK TABLES {}", there.join(", "))).await?;
    }
    Ok(())
}

fn not_utf8_refusal() -> Reply {
    Reply::refusal(
        server_error::INVALID_CHARACTER_STRING,
        "HY000",
        "This schema change contains bytes that are not UTF-8. Run SET NAMES utf8mb4 first, and send it in UTF-8.",
    )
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
fn readable(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| '?'));
    }
    text
}

/// What a server says while a long statement runs: an error with a number that is none, and how far it is.
fn progress_packet(number: u8) -> Vec<u8> {
    let text = b"schema change";
    let mut payload = vec![0xFF, 0xFF, 0xFF, 1, 1, 1, 0, 0, 0, text.len() as u8];
    payload.extend_from_slice(text);
    packets(number, &payload)
}
