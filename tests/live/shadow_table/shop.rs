//! Tables with every kind of foreign key and trigger, and clients on all nodes whose writes are repeated on a twin.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use galera_schema::sandbox::{Node, Sandbox};
use mysql_async::Error;
use mysql_async::prelude::Queryable;
use tokio::task::JoinHandle;

use crate::referee::snapshot::Snapshot;
use crate::support::{database, until};

/// Each client has the rows whose ids leave its number when divided by 3, so the order between clients changes no result.
const TABLES: &str = "
    CREATE TABLE customer (id INT PRIMARY KEY);
    CREATE TABLE coupon (id INT PRIMARY KEY);
    CREATE TABLE product (sku INT PRIMARY KEY);
    CREATE TABLE orders (
        id INT AUTO_INCREMENT PRIMARY KEY, customer INT NOT NULL, coupon INT, replaces INT, code INT NOT NULL UNIQUE,
        total FLOAT NOT NULL DEFAULT 0, version INT NOT NULL DEFAULT 0,
        CONSTRAINT orders_customer FOREIGN KEY (customer) REFERENCES customer (id) ON DELETE CASCADE,
        CONSTRAINT orders_coupon FOREIGN KEY (coupon) REFERENCES coupon (id),
        CONSTRAINT orders_replaces FOREIGN KEY (replaces) REFERENCES orders (code) ON DELETE SET NULL,
        CONSTRAINT not_negative CHECK (total >= 0));
    CREATE TABLE item (order_id INT PRIMARY KEY, sku INT NOT NULL, amount INT NOT NULL DEFAULT 0,
        CONSTRAINT item_order FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE,
        CONSTRAINT item_product FOREIGN KEY (sku) REFERENCES product (sku) ON UPDATE CASCADE);
    CREATE TABLE label (id INT PRIMARY KEY, code INT NOT NULL,
        FOREIGN KEY (code) REFERENCES orders (code) ON DELETE CASCADE ON UPDATE CASCADE);
    CREATE TABLE audit (order_id BIGINT, version INT, said VARCHAR(9) NOT NULL, PRIMARY KEY (order_id, version));
    INSERT INTO customer SELECT seq FROM seq_0_to_1499;
    INSERT INTO coupon SELECT seq FROM seq_0_to_1499;
    INSERT INTO product SELECT seq FROM seq_0_to_1499;
    INSERT INTO orders (id, customer, coupon, code, total) SELECT seq, seq, seq, seq, seq / 4 FROM seq_3_to_1499;
    UPDATE orders SET replaces = code - 3 WHERE id > 5 AND id % 5 = 0;
    INSERT INTO item (order_id, sku) SELECT seq, seq FROM seq_3_to_1499;
    INSERT INTO label SELECT seq, seq FROM seq_3_to_1499;
    CREATE TRIGGER z_counts BEFORE UPDATE ON orders FOR EACH ROW SET NEW.version = OLD.version + 1;
    CREATE TRIGGER y_first AFTER UPDATE ON orders FOR EACH ROW INSERT INTO audit VALUES (NEW.id, NEW.version, 'a');
    SET sql_mode = 'PIPES_AS_CONCAT';
    CREATE DEFINER = root@localhost TRIGGER x_second AFTER UPDATE ON orders FOR EACH ROW
        UPDATE audit SET said = said || 'b' WHERE order_id = NEW.id AND version = NEW.version";

/// A parent and its child change together. Another child, a key to itself and the triggers come along.
pub const WIDEN: &str = "ALTER TABLE item DROP FOREIGN KEY item_order;
    ALTER TABLE orders MODIFY id BIGINT AUTO_INCREMENT, MODIFY total DECIMAL(12,2) NOT NULL DEFAULT 0;
    ALTER TABLE item MODIFY order_id BIGINT;
    ALTER TABLE item ADD CONSTRAINT item_order FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE";

/// What a client sends in one round, with the error that it must get.
fn round(client: usize, number: usize) -> Vec<(String, Option<u16>)> {
    let old = |step: usize| 3 + client + 3 * ((number * 7 + step * 83) % 499);
    let (new, [a, b, c, d, e]) = (100_000 + 3 * number + client, [0, 1, 2, 3, 4].map(old));
    let valid = [
        format!("INSERT INTO orders (id, customer, code) VALUES ({new}, {client}, {new})"),
        format!("INSERT INTO item (order_id, sku) VALUES ({new}, {client})"),
        format!("UPDATE orders SET total = total + 1 WHERE id = {a}"),
        format!("UPDATE item SET amount = amount + 1 WHERE order_id = {a}"),
        format!("UPDATE orders SET code = -code WHERE id = {b} AND id % 5 <> 2"),
        format!("DELETE FROM customer WHERE id = {c}"),
        format!("UPDATE orders SET coupon = NULL WHERE id = {d}"),
        format!("DELETE FROM coupon WHERE id = {d}"),
        format!("UPDATE product SET sku = -sku WHERE sku = {e}"),
        format!("DELETE FROM item WHERE order_id = {e}"),
        format!("DELETE FROM product WHERE sku = -{e}"),
    ];
    let invalid = [
        (format!("INSERT INTO item (order_id, sku) VALUES (-1 - {client}, {client})"), 1452),
        (format!("INSERT INTO label VALUES (-1 - {client}, 999999)"), 1452),
        (format!("UPDATE orders SET coupon = -1 WHERE id = {new}"), 1452),
        (format!("UPDATE orders SET replaces = 999999 WHERE id = {new}"), 1452),
        (format!("DELETE FROM product WHERE sku = {client}"), 1451),
    ];
    valid.into_iter().map(|sql| (sql, None)).chain(invalid.map(|(sql, error)| (sql, Some(error)))).collect()
}

/// Writes until it is told to stop, and returns the acknowledged statements.
async fn write(node: Node, database: String, client: usize, pulse: Arc<Pulse>) -> Vec<String> {
    let mut conn = node.connect().await.unwrap();
    conn.query_drop(format!("USE {database}")).await.unwrap();
    let mut acknowledged = Vec::new();
    for (sql, expected) in (0..).flat_map(|number| round(client, number)) {
        if pulse.ends.load(Ordering::Relaxed) {
            break;
        }
        let got = loop {
            match conn.query_drop(&sql).await {
                Err(Error::Server(error)) if matches!(error.code, 1205 | 1213) => {}
                Err(Error::Server(error)) => break Some(error),
                other => break other.map(|()| None).unwrap(),
            }
        };
        assert_eq!(got.as_ref().map(|error| error.code), expected, "{sql}: {got:?}");
        acknowledged.extend(got.is_none().then_some(sql));
        pulse.statements.fetch_add(1, Ordering::Relaxed);
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
    acknowledged
}

#[derive(Default)]
struct Pulse {
    ends: AtomicBool,
    statements: AtomicUsize,
}

pub struct Shop<'s> {
    sandbox: &'s Sandbox,
    name: &'static str,
    pulse: Arc<Pulse>,
    clients: Vec<JoinHandle<Vec<String>>>,
}

impl<'s> Shop<'s> {
    /// Makes the tables in a database of this name, and starts the clients.
    pub async fn open(sandbox: &'s Sandbox, name: &'static str) -> Self {
        database(sandbox, name).await;
        sandbox.nodes()[0].execute_in(name, TABLES).await.unwrap();
        let pulse = Arc::new(Pulse::default());
        let mut clients = Vec::new();
        for (client, node) in sandbox.nodes().iter().enumerate() {
            crate::support::caught_up(node).await;
            clients.push(tokio::spawn(write(node.clone(), name.to_owned(), client, Arc::clone(&pulse))));
        }
        Self { sandbox, name, pulse, clients }
    }

    /// Waits until the clients have sent about a round each.
    pub async fn serve_a_round(&self) {
        let enough = self.pulse.statements.load(Ordering::Relaxed) + 3 * round(0, 0).len();
        let has_failed = || self.clients.iter().any(JoinHandle::is_finished);
        until("clients write", async || has_failed() || self.pulse.statements.load(Ordering::Relaxed) > enough).await;
        assert!(!has_failed(), "a client has got a wrong answer");
    }

    /// Stops the clients. Every node must hold what the plain server makes of their writes and of `migration`.
    pub async fn close(self, migration: &str) {
        self.serve_a_round().await;
        self.pulse.ends.store(true, Ordering::Relaxed);
        let mut writes = vec!["BEGIN".to_owned()];
        for client in self.clients {
            writes.extend(client.await.unwrap());
        }
        writes.push("COMMIT".to_owned());
        let (twin, first) = (format!("{}_twin", self.name), &self.sandbox.nodes()[0]);
        database(self.sandbox, &twin).await;
        for sql in [TABLES, &writes.join("; "), migration].into_iter().filter(|sql| !sql.is_empty()) {
            first.execute_in(&twin, sql).await.unwrap();
        }
        let expected = Snapshot::take(first, &twin, &[]).await.unwrap();
        for node in self.sandbox.nodes() {
            let found = Snapshot::take(node, self.name, &[]).await.unwrap();
            assert_eq!(found.unlike(&expected), Vec::<String>::new(), "{}", node.name());
        }
    }
}
