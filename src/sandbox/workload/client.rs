//! One client: a connection of the application's pool.

use std::time::{Duration, Instant};

use mysql_async::Opts;
use tokio::time::timeout;

use super::record::{Kind, Sample};
use super::{Application, Connection, Cycle, Dice, Profile, Request, Shared};
use crate::server_error;

/// How long a client waits before it tries again after a failed login.
const LOGIN_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The wait before a retry grows by this each time, so that the node can apply the write set that has won.
const BACKOFF: Duration = Duration::from_millis(5);

/// What came of a statement.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Delivery {
    Ok,
    /// Error 1213, and the client has a retry left.
    Retry,
    /// The server answered with an error: the statement did nothing, the connection is good.
    Refused,
    /// No answer, or none that can be trusted: the connection must not be used again.
    Broken,
}

/// Works until the workload stops.
pub(super) async fn run(number: u32, opts: &Opts, profile: &Profile, application: &dyn Application, shared: &Shared) {
    let mut client = Client { number, profile, shared, conn: None, last: 0, retries_left: 0 };
    let mut dice = Dice(number.into());
    let mut cycles = 0;
    // Pools fill up over a moment, not in one stroke.
    let spread = profile.pace * number / profile.clients.max(1);
    tokio::time::sleep(spread).await;
    let mut renew_at = Instant::now();
    let mut next = Instant::now();
    while !shared.stopping() {
        if client.conn.is_none() || Instant::now() >= renew_at {
            if let Some(old) = client.conn.take() {
                let _ = timeout(Duration::from_secs(1), old.close()).await;
            }
            if !client.connect(opts).await {
                tokio::time::sleep(LOGIN_RETRY_DELAY).await;
                continue;
            }
            let (least, most) = profile.renew;
            let usual = least + (most.saturating_sub(least)).mul_f64(dice.below(1_000) as f64 / 1e3);
            renew_at = Instant::now() + profile.habits.of_client(number).lifetime(usual);
        }
        if let Ok(_working) = shared.pause.try_read() {
            cycles += 1;
            for request in application.requests(Cycle { profile, client: number, number: cycles, dice: &mut dice }) {
                if client.request(&request).await != Delivery::Ok {
                    break;
                }
            }
        }
        next += profile.pace;
        let now = Instant::now();
        if next > now {
            tokio::time::sleep(next - now).await;
        } else if now - next > profile.catch_up {
            next = now;
        }
    }
    if let Some(conn) = client.conn.take() {
        let _ = timeout(Duration::from_secs(1), conn.close()).await;
    }
}

struct Client<'a> {
    number: u32,
    profile: &'a Profile,
    shared: &'a Shared,
    conn: Option<Connection<'a>>,
    /// The last number written into the ledger.
    last: u64,
    /// How often the present request may still be repeated.
    retries_left: u32,
}

impl Client<'_> {
    async fn request(&mut self, request: &Request) -> Delivery {
        self.retries_left = self.profile.retries;
        loop {
            let delivery = match request {
                Request::Read(sql) => self.send(Kind::Read, sql).await,
                Request::Write(sql) => self.send(Kind::Write, sql).await,
                Request::Transaction(statements) => self.transaction(statements).await,
            };
            if delivery != Delivery::Retry {
                return delivery;
            }
            self.retries_left -= 1;
            tokio::time::sleep(BACKOFF * (self.profile.retries - self.retries_left)).await;
        }
    }

    /// The number in the ledger counts as written once COMMIT was acknowledged.
    async fn transaction(&mut self, statements: &[String]) -> Delivery {
        self.last += 1;
        let (database, client, number) = (&self.profile.database, self.number, self.last);
        let opening =
            ["start transaction".to_owned(), format!("insert into `{database}`.ledger values ({client}, {number})")];
        for statement in opening.iter().chain(statements) {
            let delivery = self.send(Kind::Step, statement).await;
            if delivery != Delivery::Ok {
                // The next START TRANSACTION would commit half a transaction that a failed ROLLBACK has left open.
                if self.send(Kind::Step, "rollback").await == Delivery::Refused {
                    self.conn = None;
                }
                return delivery;
            }
        }
        let delivery = self.send(Kind::Write, "commit").await;
        match delivery {
            Delivery::Ok => self.shared.with(|state| state.ledger.acknowledge(client, number)),
            Delivery::Retry | Delivery::Refused => {}
            Delivery::Broken => self.shared.with(|state| state.ledger.note_unknown(client, number)),
        }
        delivery
    }

    async fn connect(&mut self, opts: &Opts) -> bool {
        let (start, began) = (self.shared.started.elapsed(), Instant::now());
        let outcome = timeout(self.profile.patience, login(opts, self.profile, self.number)).await;
        let (conn, error) = match outcome {
            Ok(Ok(conn)) => (Some(conn), None),
            Ok(Err(error)) => (None, Some(describe(&error))),
            Err(_) => (None, Some("no answer in time".into())),
        };
        self.conn = conn;
        self.record(Kind::Connect, start, began.elapsed(), error);
        self.conn.is_some()
    }

    async fn send(&mut self, kind: Kind, sql: &str) -> Delivery {
        let Some(conn) = self.conn.as_mut() else { return Delivery::Broken };
        let (start, began) = (self.shared.started.elapsed(), Instant::now());
        let outcome = timeout(self.profile.patience, conn.send(sql)).await;
        let latency = began.elapsed();
        let (delivery, error) = match outcome {
            Ok(Ok(_)) => (Delivery::Ok, None),
            Ok(Err(mysql_async::Error::Server(error)))
                if error.code == server_error::LOCK_DEADLOCK && self.retries_left > 0 =>
            {
                self.record(Kind::Retried, start, latency, None);
                return Delivery::Retry;
            }
            // COMMIT itself failed (ER_ERROR_DURING_COMMIT): the node had lost the others, and they may have the transaction.
            Ok(Err(mysql_async::Error::Server(error))) if error.code == server_error::ERROR_DURING_COMMIT => {
                (Delivery::Broken, Some(describe(&mysql_async::Error::Server(error))))
            }
            Ok(Err(error @ mysql_async::Error::Server(_))) => (Delivery::Refused, Some(describe(&error))),
            Ok(Err(error)) => (Delivery::Broken, Some(describe(&error))),
            Err(_) => (Delivery::Broken, Some("no answer in time".into())),
        };
        if matches!(delivery, Delivery::Broken) {
            self.conn = None;
        }
        self.record(kind, start, latency, error);
        delivery
    }

    fn record(&self, kind: Kind, start: Duration, latency: Duration, error: Option<String>) {
        let sample = Sample { client: self.number, kind, start, latency, error };
        self.shared.with(|state| state.recording.samples.push(sample));
    }
}

/// A new connection may lead to another node than the last one. It first waits until that node has applied whatever
/// was committed before, as an application does that wants to read its own writes; a row that it has just changed
/// through another node could be changed in vain otherwise.
async fn login<'a>(opts: &Opts, profile: &'a Profile, client: u32) -> Result<Connection<'a>, mysql_async::Error> {
    let mut connection = profile.habits.connect(client, opts.clone()).await?;
    connection.send("set session wsrep_sync_wait = 1").await?;
    connection.send(&format!("select 1 from `{}`.ledger limit 1", profile.database)).await?;
    connection.send("set session wsrep_sync_wait = 0").await?;
    Ok(connection)
}

/// An error in words that are the same each time, so that they can be counted.
fn describe(error: &mysql_async::Error) -> String {
    match error {
        mysql_async::Error::Server(error) => format!("{}: {}", error.code, error.message),
        mysql_async::Error::Io(_) => "connection lost".into(),
        other => other.to_string(),
    }
}
