//! Generated statements on connected tables, which are sent in another spelling. Some of them fail. The tables are such
//! as only an older server or another `sql_mode` has taken, the nodes may vote on errors, and a replica may filter.
//!
//! ```text
//! customer <-cascade- orders <-restrict- item
//!                       '-trigger-> log
//! ```

use super::case::Case;
use super::shapes::Dice;

/// The trigger comes last: the plain client would hang the cluster with it and the next INSERT.
const TABLES: &str = "SET sql_mode = 'ALLOW_INVALID_DATES', check_constraint_checks = 0;
CREATE TABLE customer (id INT PRIMARY KEY, n INT);
CREATE TABLE orders (id INT PRIMARY KEY, n INT, s VARCHAR(9), FOREIGN KEY (id) REFERENCES customer (id) ON DELETE CASCADE);
SET STATEMENT innodb_strict_mode = 0 FOR CREATE TABLE item (id INT PRIMARY KEY, n INT, s VARCHAR(9), FOREIGN KEY (id) REFERENCES orders (id){old};
SET STATEMENT innodb_strict_mode = 0 FOR CREATE TABLE log (id INT PRIMARY KEY, n INT, s VARCHAR(9){old};
INSERT INTO customer SELECT seq, 0 FROM seq_1_to_20;
INSERT INTO orders SELECT seq, 0, 'n/a' FROM seq_1_to_20;
INSERT INTO item (id, n, s) SELECT seq, 0, 'n/a' FROM seq_1_to_20;
INSERT INTO log (id, n, s) SELECT seq, 0, 'n/a' FROM seq_1_to_20;
CREATE TRIGGER logged AFTER UPDATE ON orders FOR EACH ROW INSERT INTO log (id) SELECT 0 FROM dual WHERE NEW.n < 0;
";

/// The end of an old table's definition.
const OLD: &[&str] = &[
    ")",
    ", day DATETIME NOT NULL DEFAULT '0000-00-00 00:00:00')",
    ", day DATE DEFAULT '2001-02-31')",
    ") ROW_FORMAT=FIXED",
    ") ROW_FORMAT=COMPACT KEY_BLOCK_SIZE=8",
    ", f FLOAT DEFAULT 1234567.5)",
    ", body TEXT, UNIQUE (body), CHECK (id > 5))",
    "{wide}) ROW_FORMAT=COMPACT",
];

/// These do not read the definition, so the plain client runs them on any old table.
const REMOVALS: &[&str] = &[
    "DROP TABLE item",
    "DROP TABLE IF EXISTS missing, item",
    "DROP TABLE item, orders",
    "TRUNCATE log",
    "TRUNCATE TABLE app.log",
    "RENAME TABLE item TO other",
];

const CHANGES: &[&str] = &[
    "ALTER TABLE {table} ADD x INT",
    "ALTER TABLE {table} ADD x INT UNIQUE",
    "ALTER TABLE {table} MODIFY n BIGINT, DROP IF EXISTS missing",
    "SET STATEMENT lock_wait_timeout = 9 FOR ALTER TABLE {table} COMMENT '*/'",
    "CREATE INDEX by_n ON {table} (n)",
    "OPTIMIZE TABLE {table}",
    "CREATE TABLE other (id INT PRIMARY KEY, cron CHAR(9) DEFAULT '*/5', FOREIGN KEY (id) REFERENCES orders (id))",
];

/// No row check foresees the first three, so they fail on the nodes.
const FAILURES: &[&str] = &[
    "ALTER TABLE {table} ADD size INT AS (CAST(s AS SIGNED)) STORED",
    "ALTER TABLE {table} ADD size INT AS (CAST(s AS SIGNED)) STORED, ADD INDEX (n), DROP IF EXISTS missing",
    "SET STATEMENT lock_wait_timeout = 9 FOR ALTER TABLE {table} ADD size INT AS (CAST(s AS SIGNED)) STORED",
    "CREATE UNIQUE INDEX by_n ON {table} (n)",
    "RENAME TABLE {table} TO customer",
    "DROP TABLE orders",
];

const FILTERS: &[&str] = &[
    "replicate_do_db = 'app'",
    "replicate_do_table = 'app.customer,app.orders,app.item,app.log,app.other'",
    "replicate_ignore_table = 'app.log'",
    "replicate_wild_ignore_table = 'galera_schema.%,%.galera_schema%'",
];

const AFTER: &[&str] = &[
    "INSERT IGNORE INTO log (id) VALUES (99)",
    "SELECT f + 0e0 FROM log WHERE id = 99",
    "DELETE FROM customer WHERE id = 1",
];

pub fn case(seed: u64) -> Case {
    let dice = &mut Dice(seed);
    let (statements, old) = match dice.below(5) {
        0 => (FAILURES, OLD[0]),
        1 | 2 => (CHANGES, OLD[0]),
        _ => (REMOVALS, dice.one_of(OLD)),
    };
    let sql = dice.one_of(statements).replace("{table}", dice.one_of(&["orders", "item", "log"]));
    let mut settings = vec![("expect", if statements == FAILURES { "failure" } else { "run" })];
    settings.extend(dice.percent(60).then_some(("global", "wsrep_ignore_apply_errors = 0")));
    settings.extend(dice.percent(40).then_some(("global", "sql_mode = 'TRADITIONAL'")));
    settings.extend(dice.percent(25).then_some(("through", "migrate")));
    settings.extend(dice.percent(50).then(|| ("replica", dice.one_of(FILTERS))));
    let wide = Vec::from_iter((0..14).map(|number| format!(", w{number} VARCHAR(255)"))).concat();
    let client = dice.percent(50).then_some("UPDATE customer SET n = {n} WHERE id = 2");
    Case {
        about: vec![format!("Seed {seed}, {sql}")],
        settings: settings.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
        tables: TABLES.replace("{old}", old).replace("{wide}", &wide),
        migration: format!("{sql};\n"),
        client: client.into_iter().map(Into::into).collect(),
        after: AFTER.iter().map(ToString::to_string).collect(),
    }
}
