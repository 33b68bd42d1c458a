//! An application that writes through the balancer during a run, and never retries.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Opts};
use tokio::sync::watch;

/// A short run must see some statements, and a long one need not see thousands: the pause grows from the first to the
/// second of these milliseconds.
const PAUSE: (usize, usize) = (10, 40);

/// Errors with which any application on Galera must reckon: a conflict, a lock wait, a node that is not ready.
const TRANSIENT: [u16; 3] = [1047, 1205, 1213];
/// The connection was ended, so the statement may have been committed or not.
const KILLED: u16 = 1927;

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
    /// Errors that are not transient, each with its first message and statement.
    pub errors: BTreeMap<u16, String>,
}

pub async fn write(login: Opts, statements: Vec<String>, mut order: watch::Receiver<Order>) -> Ledger {
    let mut ledger = Ledger::default();
    if statements.is_empty() || order.wait_for(|order| *order != Order::Wait).await.is_err() {
        return ledger;
    }
    for turn in 0.. {
        let (round, statement) = (1 + turn / statements.len(), &statements[turn % statements.len()]);
        if *order.borrow() == Order::Stop || order.has_changed().is_err() {
            break;
        }
        // A connection for each statement: all nodes get some, and no drain has to wait.
        if let Ok(mut conn) = Conn::new(login.clone()).await {
            if conn.query_drop("SET NAMES utf8mb4, wsrep_sync_wait = 7").await.is_ok() {
                ledger.send(&mut conn, statement.replace("{n}", &round.to_string())).await;
            }
            let _ = conn.disconnect().await;
        }
        tokio::time::sleep(Duration::from_millis((PAUSE.0 + turn / 3).min(PAUSE.1) as u64)).await;
    }
    ledger
}

impl Ledger {
    async fn send(&mut self, conn: &mut Conn, sql: String) {
        self.sent += 1;
        match conn.query_drop(&sql).await {
            Ok(()) if conn.affected_rows() == 0 => {}
            Ok(()) => self.writes.push(Write { sql, acknowledged: Some(Timestamp::now()) }),
            Err(Error::Server(error)) if TRANSIENT.contains(&error.code) => {}
            Err(Error::Server(error)) if error.code != KILLED => {
                self.errors.entry(error.code).or_insert_with(|| format!("{} <- {sql:.120}", error.message));
            }
            Err(_) => self.writes.push(Write { sql, acknowledged: None }),
        }
    }
}
