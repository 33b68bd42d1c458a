//! Clients that note each write in `history`, in the same transaction. No change touches that table, so it says what the
//! others must hold. Nodes that have all lost the same write are equal, and still wrong by it.

use galera_schema::sandbox::workload::{Application, Cycle, Invariant, Ledger, Request};

/// Clients update the first half of these orders, and delete from the second.
const ORDERS: u64 = 600;
const ACCOUNTS: u64 = 300;

/// `orders` has a child and a trigger. `accounts` has neither, for the methods that refuse them. Nobody writes to `shelves`.
pub fn tables() -> String {
    format!(
        "{};
        CREATE TABLE history (id INT AUTO_INCREMENT PRIMARY KEY, what CHAR(7) NOT NULL, target INT, node CHAR(9) NOT NULL,
            KEY (what, target));
        CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, entry INT UNIQUE, n INT NOT NULL DEFAULT 0, shelf INT,
            bin INT, KEY by_n (n), KEY by_shelf (shelf), KEY by_bin (bin)) STATS_AUTO_RECALC = 0;
        CREATE TABLE items (id INT AUTO_INCREMENT PRIMARY KEY, order_id INT NOT NULL,
            CONSTRAINT items_order FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE);
        CREATE TABLE audit (id INT AUTO_INCREMENT PRIMARY KEY, entry INT, KEY (entry));
        CREATE TABLE accounts (client INT PRIMARY KEY, balance INT NOT NULL) STATS_AUTO_RECALC = 0;
        CREATE TABLE shelves (id INT PRIMARY KEY) STATS_AUTO_RECALC = 0;
        INSERT INTO shelves SELECT seq FROM seq_0_to_19;
        INSERT INTO orders (id, shelf, bin) SELECT seq, seq % 20, seq % 7 FROM seq_1_to_{ORDERS};
        INSERT INTO items (order_id) SELECT id FROM orders;
        INSERT INTO accounts SELECT seq, 0 FROM seq_0_to_{ACCOUNTS};
        CREATE TRIGGER audited AFTER INSERT ON orders FOR EACH ROW INSERT INTO audit (entry) VALUES (NEW.entry)",
        Ledger::definition("app")
    )
}

pub struct Orders {
    /// Clients that start again must choose other rows: a mirror would otherwise repair the very rows that it has missed.
    pub seed: u64,
}

impl Application for Orders {
    fn requests(&self, Cycle { dice, .. }: Cycle<'_>) -> Vec<Request> {
        let note = |what: &str, target: u64| {
            format!("INSERT INTO app.history (what, target, node) VALUES ('{what}', {target}, @@wsrep_node_name)")
        };
        dice.0 ^= self.seed;
        let (order, account) = (dice.up_to(ORDERS / 2), dice.up_to(ACCOUNTS));
        let doomed = ORDERS / 2 + order;
        vec![Request::Transaction(match dice.below(10) {
            0..4 => vec![
                note("insert", 0),
                "INSERT INTO app.orders (entry) VALUES (LAST_INSERT_ID())".to_owned(),
                "INSERT INTO app.items (order_id) VALUES (LAST_INSERT_ID())".to_owned(),
            ],
            4..7 => vec![format!("UPDATE app.orders SET n = n + 1 WHERE id = {order}"), note("update", order)],
            7 => vec![format!("DELETE FROM app.orders WHERE id = {doomed}"), note("delete", doomed)],
            _ => vec![
                format!("UPDATE app.accounts SET balance = balance + 1 WHERE client = {account}"),
                note("deposit", account),
            ],
        })]
    }
}

pub fn invariants() -> Vec<Invariant> {
    let none = |name: &str, rows: String| Invariant::new(name, format!("SELECT COUNT(*) FROM {rows}"));
    let noted = |what: &str| format!("(SELECT COUNT(*) FROM app.history WHERE what = '{what}' AND target = seq)");
    let not_once_in = |table: &str| {
        format!("app.history h WHERE what = 'insert' AND 1 <> (SELECT COUNT(*) FROM app.{table} WHERE entry = h.id)")
    };
    let orders = format!("app.seq_1_to_{ORDERS} LEFT JOIN app.orders ON id = seq");
    let accounts = format!("app.seq_1_to_{ACCOUNTS} LEFT JOIN app.accounts ON client = seq");
    vec![
        none("no insert is lost", not_once_in("orders")),
        none("no update is lost", format!("{orders} WHERE n <> {}", noted("update"))),
        none("only deleted orders are gone", format!("{orders} WHERE (id IS NULL) <> ({} > 0)", noted("delete"))),
        none("no deposit is lost", format!("{accounts} WHERE NOT balance <=> {}", noted("deposit"))),
        none("the trigger has fired once", not_once_in("audit")),
        none("no item is an orphan", "app.items WHERE order_id NOT IN (SELECT id FROM app.orders)".to_owned()),
    ]
}
