//! An application that writes through the balancer during a run, and never retries.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use galera_schema::sandbox::workload::{Connection, Habit, Habits};
use galera_schema::sandbox::{Node, Sandbox};
use jiff::Timestamp;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Opts, OptsBuilder, Row};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::case::Case;
use super::leniency::{Leniency, Used};
use super::servers::{DATABASE, Trouble, load};
use crate::support::{PATIENCE, shared, until};

/// A short run must see some statements, and a long one need not see thousands: the pause grows from the first to the
/// second of these milliseconds.
const PAUSE: (usize, usize) = (10, 40);
/// How long a client with cached statements keeps its connection. A drain waits for that.
const KEPT_FOR: Duration = Duration::from_secs(2);
const COUNTS_AS: &str = " -- counts as: ";

/// Errors with which any application on Galera must reckon: a conflict, a lock wait, a node that is not ready.
const TRANSIENT: [u16; 3] = [1047, LOCK_WAIT, 1213];
const LOCK_WAIT: u16 = 1205;
/// The connection was ended, so the statement may have been committed or not.
const KILLED: u16 = 1927;
const INTERRUPTED: u16 = 1317;
/// Errors that `docs/troubleshooting/errors.md` gives clients beside any migration, with words of their message.
const STATED_ERRORS: [(u16, &str); 2] = [(1020, "Record has changed"), (1064, "has an error in its body")];

#[derive(Clone, Copy, PartialEq)]
pub enum Order {
    Wait,
    Write,
    Stop,
}

/// A statement that has changed rows, or may have.
pub struct Write {
    pub sql: String,
    /// When the server said so; `None` if no answer came.
    pub acknowledged: Option<Timestamp>,
}

#[derive(Default)]
pub struct Ledger {
    pub sent: usize,
    pub writes: Vec<Write>,
    /// Errors that are not transient, each time with its message and statement.
    pub errors: BTreeMap<u16, Vec<String>>,
}

/// The case's habit, with procedures for its statements if that needs them.
pub async fn habits(node: &Node, case: &Case) -> Result<Habits, Trouble> {
    let habit = Habit::named(case.get("client habit").unwrap_or("text")).ok_or("`client habit` is unknown")?;
    let statements = case.client.iter().map(|line| sent(line).replace("{n}", "1"));
    Ok(Habits::install(vec![habit], node, DATABASE, statements).await?)
}

/// Starts the case's client, which writes while the order says so.
pub fn spawn(
    cluster: &Sandbox,
    case: &Case,
    habits: Habits,
    order: watch::Receiver<Order>,
) -> Result<JoinHandle<Ledger>, Trouble> {
    let kept_for = case.get("client reconnects after").map(str::parse).transpose()?;
    // An UPDATE that changes no value fires triggers all the same, so it counts as a write.
    let login = OptsBuilder::from_opts(cluster.app_opts()?).db_name(Some(DATABASE)).client_found_rows(true);
    let client = Client {
        login: login.into(),
        habits,
        session: format!("SET NAMES utf8mb4, wsrep_sync_wait = 7;{}", own_session(case)),
        statements: case.client.clone(),
        rounds: case.get("client rounds").map_or(Ok(usize::MAX), str::parse)?,
        kept_for: kept_for.map_or(KEPT_FOR, Duration::from_millis),
        saves_whole_rows: case.get("client saves").is_some(),
    };
    Ok(tokio::spawn(client.write(order)))
}

/// What a line of the client is for the cluster.
fn sent(line: &str) -> &str {
    line.split_once(COUNTS_AS).map_or(line, |(sent, _)| sent)
}

fn own_session(case: &Case) -> String {
    case.get("client session").map_or(String::new(), |setting| format!("SET {setting};"))
}

/// A session for SHOW beside DDL. If DDL aborts a SHOW COLUMNS and the server retries it, the answer has rows and no header. The
/// driver takes the first byte for the number of columns, and waits for their definitions without end, while the server shows
/// the session as idle. Without the retry the answer is error 1213. Measured on 10.11.19.
async fn log_in_to_read(login: Opts) -> Result<Conn, Error> {
    let mut conn = Conn::new(login).await?;
    conn.query_drop("SET wsrep_retry_autocommit = 0").await?;
    Ok(conn)
}

pub async fn a_read_that_ddl_aborts_gets_an_answer() -> Result<(), Trouble> {
    // Only the first attempt sleeps, and holds the table meanwhile.
    const SHOW: &str = "SHOW COLUMNS FROM app.t WHERE (SELECT SLEEP(IF(@slept, 0, @slept := 600)) FROM app.t) = 0 \
                        AND extra REGEXP 'on update'";
    const SLEEPS: &str = "SELECT 1 FROM information_schema.processlist WHERE state = 'User sleep'";
    let cluster = shared().await;
    let node = &cluster.nodes()[0];
    let table = "CREATE TABLE t (id INT PRIMARY KEY, updated TIMESTAMP NULL ON UPDATE NOW()) SELECT 1 AS id";
    load(node, table).await?;
    let mut conn = log_in_to_read(node.opts()?).await?;
    let (answer, altered) = tokio::join!(tokio::time::timeout(PATIENCE, conn.query_drop(SHOW)), async {
        until("the SHOW holds the table", async || node.value(SLEEPS).await.unwrap().is_some()).await;
        node.execute("ALTER TABLE app.t ADD a INT").await
    });
    altered?;
    assert!(matches!(&answer, Ok(Err(Error::Server(error))) if error.code == 1213), "{answer:?}");
    Ok(())
}

struct Client {
    login: Opts,
    habits: Habits,
    session: String,
    statements: Vec<String>,
    rounds: usize,
    kept_for: Duration,
    saves_whole_rows: bool,
}

impl Client {
    async fn write(self, mut order: watch::Receiver<Order>) -> Ledger {
        let mut ledger = Ledger::default();
        if self.statements.is_empty() || order.wait_for(|order| *order != Order::Wait).await.is_err() {
            return ledger;
        }
        // With a connection for each statement all nodes get some, and no drain has to wait.
        let lifetime = match self.habits.of_client(0) {
            Habit::Text | Habit::PreparedEachUse => Duration::ZERO,
            habit => habit.lifetime(self.kept_for),
        };
        let (mut kept, mut renew_at) = (None, Instant::now());
        for turn in 0.. {
            let (round, line) = (1 + turn / self.statements.len(), &self.statements[turn % self.statements.len()]);
            if round > self.rounds || *order.borrow() == Order::Stop || order.has_changed().is_err() {
                break;
            }
            let line = line.replace("{n}", &round.to_string());
            let pause = Duration::from_millis((PAUSE.0 + turn / 3).min(PAUSE.1) as u64);
            let mut sql = sent(&line).to_owned();
            if self.saves_whole_rows {
                let whole = self.with_whole_row(&sql).await;
                // The migration may get to the row between the read and the write.
                tokio::time::sleep(pause).await;
                let Some(whole) = whole else { continue };
                sql = whole;
            }
            if kept.is_none() {
                (kept, renew_at) = (self.log_in().await, Instant::now() + lifetime);
            }
            if let Some(mut connection) = kept.take() {
                let is_usable = ledger.send(&mut connection, &sql, Ledger::counted(&line).to_owned()).await;
                // A line with several statements may have changed the session.
                if is_usable && Instant::now() < renew_at && !line.contains(';') {
                    kept = Some(connection);
                } else {
                    connection.close().await;
                }
            }
            if !self.saves_whole_rows {
                tokio::time::sleep(pause).await;
            }
        }
        if let Some(connection) = kept {
            connection.close().await;
        }
        ledger
    }

    async fn log_in(&self) -> Option<Connection<'_>> {
        let mut connection = self.habits.connect(0, self.login.clone()).await.ok()?;
        connection.send(&self.session).await.ok()?;
        Some(connection)
    }

    /// An UPDATE of one row that also assigns what the row holds now, as a data layer sends it. That knows which columns the
    /// server computes. `None` if the row cannot be read.
    async fn with_whole_row(&self, update: &str) -> Option<String> {
        let (table, rest) = update.strip_prefix("UPDATE ")?.split_once(" SET ")?;
        let (changes, condition) = rest.split_once(" WHERE ")?;
        let mut conn = log_in_to_read(self.login.clone()).await.ok()?;
        conn.query_drop(&self.session).await.ok()?;
        let computed = format!("SHOW COLUMNS FROM {table} WHERE extra REGEXP 'GENERATED|on update'");
        let computed = conn.query_map(computed, |column: Row| column.get::<String, _>(0)).await;
        let row = conn.query_first::<Row, _>(format!("SELECT * FROM {table} WHERE {condition}")).await;
        conn.disconnect().await.ok()?;

        let (computed, row) = (computed.ok()?, row.ok()??);
        let mut assignments = Vec::new();
        for (at, column) in row.columns_ref().iter().enumerate() {
            let name = column.name_str().into_owned();
            if !changes.starts_with(&format!("{name} = ")) && !computed.iter().flatten().any(|it| *it == name) {
                assignments.push(format!("{name} = {}", row[at].as_sql(false)));
            }
        }
        Some(format!("UPDATE {table} SET {}, {changes} WHERE {condition}", assignments.join(", ")))
    }
}

impl Ledger {
    /// What a line of the client is for the plain server.
    pub fn counted(line: &str) -> &str {
        line.split_once(COUNTS_AS).map_or(line, |(_, counted)| counted)
    }

    /// The writes, for the plain client: all, or only those that were acknowledged.
    pub fn script(&self, case: &Case, only_sure: bool) -> String {
        let writes = self.writes.iter().filter(|write| !only_sure || write.acknowledged.is_some());
        let writes: Vec<&str> = writes.map(|write| write.sql.as_str()).collect();
        if writes.is_empty() { String::new() } else { format!("{}{};\n", own_session(case), writes.join(";\n")) }
    }

    pub fn note_error(&mut self, code: u16, text: String) {
        self.errors.entry(code).or_default().push(text);
    }

    /// The errors that neither the case nor a leniency allows, each with one message. A plan may still have foretold them.
    pub fn wrong_errors(&self, case: &Case, used: &mut Used) -> Vec<(u16, &str)> {
        let prepares = case.get("client habit").is_some_and(|habit| habit.starts_with("prepared"));
        let mut wrong = Vec::new();
        for (&code, texts) in &self.errors {
            if case.words("client may get").contains(&code.to_string().as_str()) {
                continue;
            }
            let is_stated = |text: &str| {
                case.get("follow").is_some() && STATED_ERRORS.iter().any(|it| it.0 == code && text.contains(it.1))
            };
            if code == INTERRUPTED && prepares && texts.len() == 1 {
                used.insert(Leniency::Interrupted);
            } else if let Some(text) = texts.iter().find(|text| !is_stated(text)) {
                wrong.push((code, text.as_str()));
            } else {
                used.insert(Leniency::StatedError);
            }
        }
        wrong
    }

    /// Sends a statement, and notes it as `sql`. False if the connection has ended, or is about to: a run ends that of a stale
    /// statement.
    async fn send(&mut self, connection: &mut Connection<'_>, sent: &str, sql: String) -> bool {
        self.sent += 1;
        match connection.send(sent).await {
            Ok(0) => {}
            Ok(_) => self.writes.push(Write { sql, acknowledged: Some(Timestamp::now()) }),
            Err(Error::Server(error)) if TRANSIENT.contains(&error.code) => return error.code != LOCK_WAIT,
            Err(Error::Server(error)) if error.code != KILLED => {
                self.note_error(error.code, format!("{} <- {sent:.120}", error.message));
            }
            Err(_) => {
                self.writes.push(Write { sql, acknowledged: None });
                return false;
            }
        }
        true
    }
}
