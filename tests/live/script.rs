//! The script that a plan prints, the one that its run records, and the nodes' general logs have the same statements.

use std::path::Path;

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use regex::Regex;

use crate::resume::{Running, quick_config};
use crate::support::statistics::claim_size;
use crate::support::{Test, Tier, all_caught_up, database, schema, schema_with, shared};

pub fn tests() -> Vec<Test> {
    let mut tests = vec![
        test!(Full, toi),
        test!(Full, rsu),
        test!(Full, shadow_table),
        test!(Full, large_table_with_a_trigger),
        test!(Full, objects_of_a_stopped_copy),
    ];
    for change in include_str!("../../fixtures/hard/changes.sql").split("\n\n") {
        let (name, sql) = change.trim_start_matches("-- ").split_once('\n').unwrap();
        tests.push(Test::new(Tier::Long, &format!("script::hard::{name}"), move || hard_change(sql)));
    }
    tests
}

const TABLES: &str = "USE script; CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, total INT, note VARCHAR(20)); \
    CREATE TABLE audit (id INT AUTO_INCREMENT PRIMARY KEY, what VARCHAR(20)); \
    CREATE TABLE item (id INT PRIMARY KEY, o INT, CONSTRAINT item_order FOREIGN KEY (o) REFERENCES orders (id)); \
    CREATE TABLE alone (id INT PRIMARY KEY, a INT); INSERT INTO alone VALUES (1, 1); \
    INSERT INTO orders SELECT seq, 1, 'x' FROM seq_1_to_50; \
    CREATE TRIGGER orders_audit AFTER INSERT ON orders FOR EACH ROW INSERT INTO audit (what) VALUES ('hunter2')";
const COPY: &str = "ALTER TABLE orders MODIFY total BIGINT";

async fn tables(sandbox: &Sandbox) -> Result<(), Error> {
    database(sandbox, "script").await;
    sandbox.nodes()[0].execute(TABLES).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

/// Whether a statement is DDL or sets a global, and is not for the journal, a rehearsal, a look at stopwords or this test.
fn counts(sql: &str) -> bool {
    let verbs = ["ALTER", "CREATE", "DROP", "RENAME", "TRUNCATE", "BEGIN NOT ATOMIC", "/*M!", "SET GLOBAL"];
    let others = ["galera_schema_twin_", "no_change", "general_log", "TEMPORARY", "innodb_ft_aux_table"];
    let first_name = sql.split('`').nth(1);
    (verbs.iter().any(|verb| sql.starts_with(verb)) || sql.contains("FOR ANALYZE"))
        && !others.iter().any(|word| sql.contains(word))
        && first_name != Some("galera_schema")
}

/// The statements of a script that count, each after its comments.
fn statements(script: &str) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for block in script.split("\n\n").skip(1) {
        let lines = block.lines().filter(|line| !["USE ", "DELIMITER ", "$$"].iter().any(|it| line.starts_with(it)));
        let (comments, sql): (Vec<_>, Vec<_>) = lines.partition(|line| line.starts_with("-- "));
        all.push((comments.join("\n"), sql.join("\n").trim_end_matches(';').trim().to_owned()));
    }
    all.retain(|(_, sql)| counts(sql));
    all
}

/// Runs a migration, compares the three on each node, and returns the recorded script.
async fn compare(sandbox: &Sandbox, config: &Path, method: &str, sql: &str) -> Result<String, Error> {
    const LOG: &str =
        "SELECT argument FROM mysql.general_log WHERE command_type = 'Query' AND user_host LIKE 'schema%'";
    let accepted = match method {
        "toi" => "write-stall",
        "rsu" => "conversion-window",
        _ => "data-loss,values-change",
    };
    let request = ["--database", "script", "--method", method, "--accept", accepted, "-e", sql];
    let printed = schema_with(config, &[&["plan", "--format", "sql"], &request[..]].concat()).expect_code(0).stdout;
    for node in sandbox.nodes() {
        node.execute("SET wsrep_on = 0, sql_log_bin = 0; TRUNCATE mysql.general_log").await?;
        node.execute("SET GLOBAL log_output = 'TABLE', general_log = 1").await?;
    }
    schema_with(config, &[&["apply", "--yes"], &request[..]].concat()).expect_code(0);
    let recorded = schema(sandbox, &["history", "-n", "1", "--format", "sql"]).expect_code(0).stdout;
    assert!(!recorded.contains(", begun\n"), "{recorded}");
    assert!(!printed.contains("hunter2") && !recorded.contains("hunter2"));
    let order = Regex::new(r"/\*\*/PRECEDES `\w+`").unwrap();
    for node in sandbox.nodes() {
        let (name, mut conn) = (node.name(), node.connect().await?);
        conn.query_drop("SET GLOBAL general_log = 0, log_output = DEFAULT").await.unwrap();
        let rehearsals = "SELECT thread_id FROM mysql.general_log WHERE argument LIKE '%USE `galera_schema_twin_%'";
        let logged: Vec<String> = conn.query(format!("{LOG} AND thread_id NOT IN ({rehearsals})")).await.unwrap();
        conn.disconnect().await.unwrap();
        let mut logged = Vec::from_iter(logged.iter().map(|it| masked(it.trim())).filter(|it| counts(it)));
        let here = statements(&recorded).into_iter().filter(|(about, _)| about.starts_with(&format!("-- {name},")));
        let mut sent = Vec::from_iter(here.map(|(_, sql)| sql));
        // Retries.
        logged.dedup();
        sent.dedup();
        assert_eq!(sent, logged, "the record of {name}");

        // The script's head names this one, which can come at any moment.
        let mut sent = sent.iter().filter(|it| !it.starts_with("SET GLOBAL table_open_cache")).peekable();
        for (about, sql) in statements(&printed) {
            if about.contains("(TOI)") && !about.contains(&format!("from {name}.")) {
                continue;
            }
            if about.contains("Known later: A PRECEDES clause") {
                assert_eq!(sent.next().map(|it| order.replace(it, "")), Some(sql.into()), "on {name}, of\n{printed}");
            } else if about.contains("Known later: Whether it must name") {
                assert!(sent.next().is_some_and(|it| it.contains(&sql)), "{sql} on {name}, of\n{printed}");
            } else if about.contains("Known later") {
                let pattern = Regex::new(&format!("^{}$", regex::escape(&sql).replace(r"\?", ".*"))).unwrap();
                // Dropping a foreign key renews the statistics that a test has invented.
                if about.contains("dropped at once") {
                    sent.next_if(|it| it.contains("DROP TABLE IF EXISTS `script`.`galera_schema_old_"));
                }
                while sent.next_if(|it| pattern.is_match(it)).is_some() {}
            } else {
                assert_eq!(sent.next(), Some(&sql), "on {name}, of\n{printed}");
            }
        }
        assert_eq!(sent.next(), None, "on {name}, after\n{printed}");
    }
    Ok(recorded)
}

async fn toi() -> Result<(), Error> {
    const INDEX: &str = "CREATE INDEX by_total ON orders (total)";
    let sandbox = shared().await;
    tables(&sandbox).await?;
    let plan = schema(&sandbox, &["plan", "-v", "--database", "script", "-e", INDEX]).expect_code(0).stdout;
    let sql = format!("{INDEX}; ALTER TABLE item ADD n INT; DROP TRIGGER orders_audit; RENAME TABLE audit TO audit2");
    let recorded = compare(&sandbox, &sandbox.schema_toml(), "auto", &sql).await?;
    let unfolded = |text: &str| text.replace([' ', '\n'], "");
    assert!(unfolded(&plan).contains(&unfolded(&statements(&recorded)[0].1)), "{plan}\n{recorded}");
    assert!(recorded.contains(" s, ok\nUSE `script`;"), "{recorded}");
    Ok(())
}

async fn rsu() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox).await?;
    let recorded = compare(&sandbox, &sandbox.schema_toml(), "rsu", "ALTER TABLE alone MODIFY a BIGINT").await?;
    assert!(recorded.contains("slave_type_conversions") && recorded.contains("-- n3, RSU, "), "{recorded}");
    Ok(())
}

async fn shadow_table() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox).await?;
    let recorded = compare(&sandbox, &sandbox.schema_toml(), "shadow-table", COPY).await?;
    for text in [recorded, schema(&sandbox, &["report"]).expect_code(0).stdout] {
        assert!(text.contains("TRIGGER orders_audit") && text.contains("ALTER TABLE `script`.`item`"), "{text}");
    }
    Ok(())
}

/// The watch goes before the table's own trigger, and the old table's files are deleted after its trigger has moved.
async fn large_table_with_a_trigger() -> Result<(), Error> {
    const TRIGGER: &str = "ALTER TABLE alone STATS_AUTO_RECALC = 0; \
        CREATE TRIGGER alone_audit AFTER UPDATE ON alone FOR EACH ROW INSERT INTO audit (what) VALUES (NEW.a)";
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    tables(&sandbox).await?;
    sandbox.nodes()[0].execute_in("script", TRIGGER).await?;
    claim_size(&sandbox, "script", "alone", 5_000_000, 30_000).await?;
    let recorded = compare(&sandbox, config.path(), "shadow-table", "ALTER TABLE alone MODIFY a BIGINT").await?;
    assert!(recorded.contains("galera_schema_shadow_discarded_at_"), "{recorded}");
    let backfill = "UPDATE alone SET a = 0 WHERE a IS NULL; ALTER TABLE alone MODIFY a BIGINT NOT NULL";
    let recorded = compare(&sandbox, config.path(), "auto", backfill).await?;
    assert!(recorded.contains("PRECEDES `alone_audit`"), "{recorded}");
    Ok(())
}

/// The statistics say that the tables are large, so each change gets the method that it would get then.
async fn hard_change(sql: &str) -> Result<(), Error> {
    const ROWS: &str = "INSERT INTO customer VALUES (1, 'a', 'b', UUID(), '1', DEFAULT); \
        INSERT INTO product VALUES (1, 'S', 't', 'b', 1); INSERT INTO orders (id, customer_id, total) VALUES (1, 1, 1); \
        INSERT INTO item VALUES (1, 1, 'S', 1); INSERT INTO audit VALUES (1, 1, 'new', DEFAULT); \
        INSERT INTO reading VALUES (1, 1, 1)";
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    database(&sandbox, "script").await;
    let tables = include_str!("../../fixtures/hard/tables.sql");
    sandbox.nodes()[0].execute_in("script", tables).await?;
    let names = ["customer", "product", "orders", "item", "audit", "reading"];
    for table in names {
        sandbox.nodes()[0].execute(&format!("ALTER TABLE script.{table} STATS_AUTO_RECALC = 0")).await?;
    }
    sandbox.nodes()[0].execute_in("script", ROWS).await?;
    for table in names {
        claim_size(&sandbox, "script", table, 5_000_000, 30_000).await?;
    }
    // No method adds system versioning without blocking writes.
    let method = if sql.contains("SYSTEM VERSIONING") { "toi" } else { "auto" };
    compare(&sandbox, config.path(), method, sql).await.map(drop)
}

async fn objects_of_a_stopped_copy() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox).await?;
    let config = quick_config(&sandbox);
    let apply =
        ["apply", "--yes", "--database", "script", "--method", "shadow-table", "--hold-before", "swap", "-e", COPY];
    let mut run = Running::start(config.path(), &apply);
    assert!(run.until("paused", 1));
    run.signal(Signal::SIGINT);
    assert_eq!(run.end(), 6);
    let status = schema(&sandbox, &["status", "-v"]).stdout;
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    assert!(status.contains("table script.galera_schema_shadow_1_"), "{status}");
    assert_eq!(
        status.matches("of script.orders, on n1, n2, n3\n    Do not drop it: it mirrors").count(),
        3,
        "{status}"
    );
    // The record has the statements of both processes.
    let recorded = schema(&sandbox, &["history", "-n", "1", "--format", "sql"]).expect_code(0).stdout;
    assert!(recorded.contains("LIKE `script`.`orders`") && recorded.contains("DROP TRIGGER"), "{recorded}");
    Ok(())
}

/// The record hides each string of a trigger that a copy moves, since any may be a secret.
fn masked(sql: &str) -> String {
    if sql.starts_with("CREATE OR REPLACE DEFINER=") {
        return Regex::new("'[^']*'").unwrap().replace_all(sql, "'***'").into_owned();
    }
    sql.replace("hunter2", "***")
}
