//! A web shop whose tables are never free. Its clients keep their connections, never conflict, and never retry.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use galera_schema::sandbox::{Node, Sandbox};
use mysql_async::Error;
use mysql_async::prelude::Queryable;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::referee::shapes::Dice;
use crate::support::{all_caught_up, database, until};

const TABLES: &str = "CREATE TABLE buyer (id INT PRIMARY KEY, name VARCHAR(20));
    CREATE TABLE basket (id INT PRIMARY KEY, buyer INT NOT NULL, n INT NOT NULL, FOREIGN KEY (buyer) REFERENCES buyer (id));
    CREATE TABLE line (id INT AUTO_INCREMENT PRIMARY KEY, basket INT NOT NULL, n INT NOT NULL,
        CONSTRAINT of_basket FOREIGN KEY (basket) REFERENCES basket (id) ON DELETE CASCADE);
    CREATE TABLE stock (id INT PRIMARY KEY, n INT NOT NULL);
    INSERT INTO buyer SELECT seq, 'buyer' FROM seq_1_to_500;
    INSERT INTO basket SELECT id, id, 0 FROM buyer;
    INSERT INTO line SELECT id, id, 0 FROM basket;
    INSERT INTO stock SELECT id, 0 FROM buyer";
const CLIENTS_PER_NODE: usize = 8;

pub async fn create(sandbox: &Sandbox, name: &str) {
    database(sandbox, name).await;
    sandbox.nodes()[0].execute_in(name, TABLES).await.unwrap();
    all_caught_up(sandbox).await;
}

pub struct Shop {
    database: String,
    stop: Arc<AtomicBool>,
    sales: Arc<AtomicU64>,
    /// Each ends with its errors, by number.
    clients: Vec<JoinHandle<BTreeMap<u16, String>>>,
}

impl Shop {
    pub async fn open(writers: &[Node], database: &str) -> Self {
        let mut shop =
            Self { database: database.into(), stop: Arc::default(), sales: Arc::default(), clients: Vec::new() };
        for (number, node) in writers.iter().cycle().take(CLIENTS_PER_NODE * writers.len()).enumerate() {
            let (stop, sales, id) = (shop.stop.clone(), shop.sales.clone(), 20 * number + 1);
            let mut conn = node.connect().await.unwrap();
            conn.query_drop(format!("USE {database}")).await.unwrap();
            // The line goes to another basket: the children of a row that is always locked are copied one by one.
            let sale = format!(
                "BEGIN; SELECT COUNT(*) FROM buyer JOIN basket USING (id) JOIN stock USING (id) WHERE id = {id};
                 INSERT INTO line (basket, n) VALUES ({id} + 10, 1); UPDATE basket SET n = n + 1 WHERE id = {id};
                 UPDATE stock SET n = n + 1 WHERE id = {id}"
            );
            shop.clients.push(tokio::spawn(async move {
                let (mut errors, mut dice) = (BTreeMap::new(), Dice(id as u64));
                while !stop.load(Ordering::Relaxed) {
                    // One request each: between the statements of one request the server can lose an abort.
                    let mut outcome = Ok(());
                    for statement in sale.split(';') {
                        if outcome.is_ok() {
                            outcome = conn.query_drop(statement).await;
                        }
                    }
                    if outcome.is_ok() {
                        sleep(Duration::from_millis(100 + dice.below(150) as u64)).await;
                        outcome = conn.query_drop("COMMIT").await;
                    }
                    match outcome {
                        Ok(()) => drop(sales.fetch_add(1, Ordering::Relaxed)),
                        Err(Error::Server(error)) => {
                            errors.insert(error.code, error.message);
                            let _ = conn.query_drop("ROLLBACK").await;
                            sleep(Duration::from_millis(dice.below(50) as u64)).await;
                        }
                        Err(error) => panic!("a client has lost its connection: {error}"),
                    }
                }
                errors
            }));
        }
        shop.goes_on().await;
        shop
    }

    pub async fn goes_on(&self) {
        let wanted = self.sales.load(Ordering::Relaxed) + self.clients.len() as u64;
        until("the clients commit", async || self.sales.load(Ordering::Relaxed) > wanted).await;
    }

    /// Checks that every node has every sale. Returns the errors that Galera's clients need not expect.
    pub async fn close(self, sandbox: &Sandbox) -> BTreeMap<u16, String> {
        self.goes_on().await;
        self.stop.store(true, Ordering::Relaxed);
        let errors = futures_util::future::try_join_all(self.clients).await.unwrap();
        all_caught_up(sandbox).await;
        for node in sandbox.nodes() {
            for table in ["basket", "line", "stock"] {
                let sum = node.value(&format!("SELECT SUM(n) FROM {}.{table}", self.database)).await.unwrap();
                assert_eq!(sum, Some(self.sales.load(Ordering::Relaxed).to_string()), "{table} on {}", node.name());
            }
        }
        errors.into_iter().flatten().filter(|(code, _)| ![1020, 1213].contains(code)).collect()
    }
}
