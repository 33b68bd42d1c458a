//! The application of the day: its tables, its clients, and the ledger of what they were promised.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use galera_schema::sandbox::{Node, Sandbox};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Opts};
use tokio::task::JoinHandle;

use crate::sites::Outcome;
use crate::support::caught_up;

const CLIENTS: u64 = 4;
/// Orders of before the day have no ticket. The long UNIQUE key makes runs pause purge.
const TABLES: &str = "USE shop;
    CREATE TABLE customer (id INT PRIMARY KEY, spent INT NOT NULL) SELECT seq AS id, 0 AS spent FROM seq_0_to_399;
    CREATE TABLE orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, customer INT NOT NULL REFERENCES customer (id), ticket INT,
        total INT NOT NULL, views INT NOT NULL DEFAULT 0, note CHAR(40), fax INT, KEY (ticket), KEY (note)) STATS_AUTO_RECALC = 0;
    CREATE TABLE item (order_id BIGINT PRIMARY KEY, price INT, FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE);
    CREATE TABLE audit (id BIGINT AUTO_INCREMENT PRIMARY KEY, ticket INT);
    CREATE TABLE link (id INT PRIMARY KEY, url TEXT UNIQUE);
    CREATE TABLE archive (id INT PRIMARY KEY) STATS_AUTO_RECALC = 0 SELECT 1 AS id;
    INSERT INTO orders (id, customer, total, note) SELECT seq, seq % 400, 0, SHA1(seq) FROM seq_1_to_6000;
    CREATE TRIGGER audits AFTER INSERT ON orders FOR EACH ROW INSERT INTO audit (ticket) VALUES (NEW.ticket)";
/// After a restart, plans take the methods for large tables.
const SEEM_LARGE: &str = "SET wsrep_on = 0, sql_log_bin = 0; UPDATE mysql.innodb_table_stats SET n_rows = 3e6, \
    clustered_index_size = 15000 WHERE table_name IN ('orders', 'archive')";

pub async fn create(sandbox: &Sandbox, charset: &str) -> Outcome {
    sandbox.nodes()[0].execute(&format!("CREATE DATABASE shop CHARSET {charset}; {TABLES}")).await?;
    for node in sandbox.nodes() {
        caught_up(node).await;
        node.execute(SEEM_LARGE).await?;
    }
    Ok(())
}

/// The first column of a query, whatever limits the site has set.
pub async fn numbers(node: &Node, query: &str) -> Vec<u64> {
    let mut conn = node.connect().await.unwrap();
    conn.query_drop("USE shop; SET wsrep_sync_wait = 1, max_statement_time = 0, sql_big_selects = 1").await.unwrap();
    let numbers = conn.query(query).await.unwrap();
    conn.disconnect().await.unwrap();
    numbers
}

pub struct Clients {
    ends: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Ledger>>,
}

/// Tickets, by the answer to their transaction.
#[derive(Default)]
struct Ledger {
    committed: BTreeSet<u64>,
    unknown: BTreeSet<u64>,
}

impl Clients {
    pub fn start(sandbox: &Sandbox) -> Self {
        let ends = Arc::new(AtomicBool::new(false));
        let start = |first| tokio::spawn(buy(sandbox.app_opts().unwrap(), first, Arc::clone(&ends)));
        Self { tasks: (0..CLIENTS).map(start).collect(), ends }
    }

    /// Every node must have each committed transaction once and whole, and none that has failed.
    pub async fn stop_and_check(self, sandbox: &Sandbox) -> Outcome {
        const COUNTS: &str = "SELECT SUM(spent) FROM customer UNION ALL SELECT SUM(price) FROM item UNION ALL \
            SELECT COUNT(*) FROM audit UNION ALL SELECT SUM(views) FROM orders UNION ALL \
            SELECT FLOOR(SUM(total)) FROM orders UNION ALL SELECT COUNT(*) - 6000 FROM orders";
        self.ends.store(true, Ordering::Relaxed);
        let mut all = Ledger::default();
        for task in self.tasks {
            let ledger = task.await?;
            assert!(!ledger.committed.is_empty(), "a client has committed nothing");
            all.committed.extend(ledger.committed);
            all.unknown.extend(ledger.unknown);
        }
        for node in sandbox.nodes() {
            let stored = BTreeSet::from_iter(numbers(node, "SELECT ticket FROM orders WHERE ticket IS NOT NULL").await);
            assert_eq!(&(&stored - &all.unknown) ^ &all.committed, BTreeSet::new(), "{}", node.name());
            assert_eq!(numbers(node, COUNTS).await, [stored.len() as u64; 6], "{}", node.name());
        }
        Ok(())
    }
}

/// One connection for each purchase. No two clients share a row.
async fn buy(opts: Opts, first: u64, ends: Arc<AtomicBool>) -> Ledger {
    /// A node that is not ready or is read-only, a conflict, and a time limit.
    const TRANSIENT: [u16; 7] = [1020, 1047, 1205, 1213, 1290, 1412, 1969];
    let mut ledger = Ledger::default();
    for ticket in (0..).map(|round| first + round * CLIENTS).take_while(|_| !ends.load(Ordering::Relaxed)) {
        let customer = ticket % 400;
        let purchase = async {
            let mut conn = Conn::new(opts.clone()).await?;
            for sql in [
                "BEGIN",
                &format!("UPDATE shop.customer SET spent = spent + 1 WHERE id = {customer}"),
                &format!("INSERT INTO shop.orders (customer, ticket, total) VALUES ({customer}, {ticket}, 1)"),
                "INSERT INTO shop.item VALUES (LAST_INSERT_ID(), 1)",
                &format!("UPDATE shop.orders SET views = views + 1 WHERE id = {}", customer + 400 * (1 + ticket % 13)),
                "COMMIT",
            ] {
                conn.query_drop(sql).await?;
            }
            conn.disconnect().await
        };
        match purchase.await {
            Ok(()) => drop(ledger.committed.insert(ticket)),
            Err(Error::Server(error)) => assert!(TRANSIENT.contains(&error.code), "{error}"),
            Err(_) => drop(ledger.unknown.insert(ticket)),
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    ledger
}
