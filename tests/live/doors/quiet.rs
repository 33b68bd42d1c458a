//! The quiet moment: clients that never retry get no error, and nothing that happens to the program hangs the cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use galera_schema::sandbox::{Error, Node, Options, Sandbox, Scoped, Shape};
use libtest_mimic::Completion;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::apply;
use crate::referee::shapes::Dice;
use crate::resume::{Running, quick_config};
use crate::servers;
use crate::sites::Outcome;
use crate::support::{Ran, Test, all_caught_up, database, schema, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        // A quiet moment ends by the clock, so an overloaded machine can cost these three an error.
        test!(Search, everyday_changes_fail_no_request),
        test!(Search, everyday_changes_under_migrate),
        test!(Search, everyday_changes_beside_monitoring),
        test!(Full, migrate_locks_and_flushes_triggers_on_11_8),
        test!(Full, a_table_that_is_never_free_is_changed_anyway),
        test!(Full, a_grandparent_is_awaited_and_then_given_up),
        test!(Long, a_killed_or_frozen_run_holds_nobody),
        test!(Long, six_hundred_killed_or_frozen_runs_hold_nobody),
    ]
}

const TABLES: &str = "CREATE TABLE customer (id INT PRIMARY KEY, n INT);
    CREATE TABLE orders (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES customer (id));
    CREATE TABLE item (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES orders (id) ON DELETE CASCADE);
    CREATE TABLE audit (id INT AUTO_INCREMENT PRIMARY KEY, n INT);
    INSERT INTO customer SELECT seq, 0 FROM seq_1_to_200;
    INSERT INTO orders SELECT * FROM customer;
    INSERT INTO item SELECT * FROM customer;
    CREATE TRIGGER audited AFTER UPDATE ON orders FOR EACH ROW INSERT INTO audit (n) VALUES (NEW.id)";

async fn load(sandbox: &Sandbox, name: &str) {
    database(sandbox, name).await;
    sandbox.nodes()[0].execute_in(name, TABLES).await.unwrap();
    all_caught_up(sandbox).await;
}

/// Clients that read a row of their own and then write it, in one transaction. They never retry.
#[derive(Default)]
struct Application {
    stop: Arc<AtomicBool>,
    commits: Arc<AtomicU64>,
    clients: Vec<JoinHandle<Vec<String>>>,
}

impl Application {
    /// One client for each table, which pauses for up to so many milliseconds between its transactions.
    async fn connect(&mut self, node: &Node, database: &str, pause: usize) {
        for table in ["customer", "orders", "item"] {
            let (stop, commits, id) = (self.stop.clone(), self.commits.clone(), 10 * self.clients.len() + 1);
            let mut conn = node.connect().await.unwrap();
            conn.query_drop(format!("USE {database}")).await.unwrap();
            let transaction = format!(
                "BEGIN; SELECT n INTO @n FROM {table} WHERE id = {id}; DO SLEEP(0.02); \
                 UPDATE {table} SET n = @n + 1 WHERE id = {id}; COMMIT"
            );
            self.clients.push(tokio::spawn(async move {
                let (mut errors, mut dice) = (Vec::new(), Dice(id as u64));
                while !stop.load(Ordering::Relaxed) {
                    match conn.query_drop(&transaction).await {
                        Ok(()) => drop(commits.fetch_add(1, Ordering::Relaxed)),
                        Err(error) => errors.push(format!("{table}: {error}")),
                    }
                    sleep(Duration::from_millis(dice.below(pause) as u64)).await;
                }
                errors
            }));
        }
    }

    async fn goes_on(&self) {
        let wanted = self.commits.load(Ordering::Relaxed) + 2 * self.clients.len() as u64;
        until("the clients commit", async || self.commits.load(Ordering::Relaxed) > wanted).await;
    }

    async fn errors(self) -> Vec<String> {
        self.stop.store(true, Ordering::Relaxed);
        futures_util::future::try_join_all(self.clients).await.unwrap().concat()
    }
}

/// Sends `sql` with the mariadb client through `schema migrate`.
fn migrate(sandbox: &Sandbox, database: &str, sql: &str, method: &str) -> Ran {
    let login = format!("--defaults-file={}", sandbox.app_cnf().display());
    let client = ["/usr/bin/mariadb", &login, "-h{host}", "-P{port}", database, "-e", sql];
    schema_with(quick_config(sandbox).path(), &[&["migrate", "--yes", "--method", method, "--"], &client[..]].concat())
}

async fn everyday_changes_fail_no_request() -> Outcome {
    everyday_changes("quiet_shop", false).await
}

async fn everyday_changes_under_migrate() -> Outcome {
    everyday_changes("quiet_tool", true).await
}

async fn everyday_changes(name: &str, by_tool: bool) -> Outcome {
    const CHANGES: [(&str, &str); 10] = [
        ("toi", "ALTER TABLE orders ADD note VARCHAR(20)"),
        ("toi", "ALTER TABLE customer ADD phone VARCHAR(20)"),
        ("toi", "CREATE INDEX by_n ON orders (n)"),
        ("toi", "ALTER TABLE item MODIFY n BIGINT"),
        ("toi", "CREATE TABLE coupon (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES customer (id))"),
        ("toi", "ALTER TABLE coupon ADD FOREIGN KEY (n) REFERENCES orders (id)"),
        ("toi", "RENAME TABLE coupon TO voucher"),
        ("toi", "DROP TABLE voucher"),
        ("shadow-table", "ALTER TABLE orders MODIFY n BIGINT"),
        ("toi", "ALTER TABLE orders DROP note"),
    ];
    let sandbox = shared().await;
    load(&sandbox, name).await;
    let mut failed = Vec::new();
    for (method, sql) in CHANGES {
        let mut application = Application::default();
        application.connect(&sandbox.nodes()[0], name, 80).await;
        let ran = if by_tool {
            migrate(&sandbox, name, sql, method)
        } else {
            apply(&sandbox, name, sql, &["--method", method])
        };
        ran.expect_code(0);
        application.goes_on().await;
        failed.extend(application.errors().await.iter().map(|error| format!("{sql}: {error}")));
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
    Ok(())
}

/// Whoever reads a table's definition changes the state that the process list shows for a statement that waits for it.
async fn everyday_changes_beside_monitoring() -> Outcome {
    let sandbox = shared().await;
    load(&sandbox, "quiet_watched").await;
    let mut application = Application::default();
    for node in &sandbox.nodes()[..2] {
        application.connect(node, "quiet_watched", 200).await;
        let (mut conn, stop) = (node.connect().await?, application.stop.clone());
        tokio::spawn(async move {
            while !stop.load(Ordering::Relaxed) {
                // No lock keeps this statement out, so DDL may abort it.
                let _ = conn.query_drop("SHOW CREATE TABLE quiet_watched.item").await;
                sleep(Duration::from_millis(1)).await;
            }
        });
    }
    for column in 0..6 {
        apply(&sandbox, "quiet_watched", &format!("ALTER TABLE item ADD c{column} INT"), &[]).expect_code(0);
    }
    assert_eq!(application.errors().await, [""; 0]);
    Ok(())
}

/// The crash that the flush prevents takes a race, so this reads what the node was sent.
async fn migrate_locks_and_flushes_triggers_on_11_8() -> Result<Completion, Error> {
    let Some(server) = servers::fetched(servers::NEXT_SERIES) else {
        return Ok(Completion::ignored_with("Debian's archive lacks the release"));
    };
    let options = Options { nodes: 1, shapes: vec![Shape::NoBalancer], server_dir: Some(server), ..Options::default() };
    let sandbox = Scoped::up("flush", &options).await?;
    load(&sandbox, "app").await;
    let mut client = sandbox.nodes()[0].connect().await?;
    client.query_drop("USE app; SET GLOBAL log_output = 'TABLE', GLOBAL general_log = ON").await.unwrap();
    let said = migrate(&sandbox, "app", "ALTER TABLE audit ADD x INT; ALTER TABLE audit ADD y INT", "toi")
        .expect_code(0)
        .stderr;
    assert!(said.contains("2 TOI") && !said.contains("The nodes aborted"), "{said}");
    let sent: Vec<String> = client.query("SELECT argument FROM mysql.general_log").await.unwrap();
    let mut rest = sent.iter();
    for step in ["LOCK TABLES `app`.`audit` WRITE", "FLUSH LOCAL TABLES `app`.`orders`", "ALTER TABLE audit ADD x"] {
        assert!(rest.any(|sql| sql.contains(step)), "`{step}` is missing, or comes too early");
    }
    // No `apply` has made this journal. A relay is sent only if its latch is there.
    client.query_drop("SELECT 1 FROM galera_schema.version").await.unwrap();
    Ok(Completion::Completed)
}

/// The server gives ALTER TABLE a key for the table's parent, and a write to that one's parent has the same key.
async fn a_grandparent_is_awaited_and_then_given_up() -> Outcome {
    let sandbox = shared().await;
    load(&sandbox, "quiet_far").await;
    let mut writer = sandbox.nodes()[0].connect().await?;
    let config = quick_config(&sandbox);
    let usual = std::fs::read_to_string(&config)?;
    let write = "USE quiet_far; BEGIN; UPDATE customer SET n = n + 1 WHERE id = 1";

    std::fs::write(&config, format!("{usual}quiet_wait = '60s'\n"))?;
    writer.query_drop(write).await?;
    let mut run = Running::start(config.path(), &["apply", "--yes", "-e", "ALTER TABLE quiet_far.item ADD a INT"]);
    assert!(run.until("run_started", 1));
    sleep(Duration::from_secs(1)).await;
    writer.query_drop("COMMIT").await?;
    assert!(run.until("run_finished", 1));

    std::fs::write(&config, format!("{usual}quiet_wait = '4s'\n"))?;
    writer.query_drop(write).await?;
    let ran = schema_with(config.path(), &["apply", "--yes", "-e", "ALTER TABLE quiet_far.item ADD b INT"]);
    assert!(ran.code == 0 && !ran.stderr.contains("has no quiet moment"), "{}", ran.stderr);
    Ok(())
}

async fn a_table_that_is_never_free_is_changed_anyway() -> Outcome {
    let sandbox = shared().await;
    load(&sandbox, "quiet_never").await;
    let config = quick_config(&sandbox);
    let usual = std::fs::read_to_string(&config)?;
    for (column, wait, is_said) in [("a", "300ms", true), ("b", "0s", false)] {
        // It reads no row, so it is no old transaction, for which the run would wait beforehand.
        let mut holder = sandbox.nodes()[1].connect().await?;
        holder.query_drop("USE quiet_never; BEGIN; SELECT 1 FROM item LIMIT 0").await?;
        std::fs::write(&config, format!("{usual}quiet_wait = '{wait}'\n"))?;
        let sql = format!("ALTER TABLE quiet_never.item ADD {column} INT");
        let ran = schema_with(config.path(), &["apply", "--yes", "--format", "ndjson", "-e", &sql]).expect_code(0);
        assert_eq!(ran.stdout.contains("has no quiet moment"), is_said, "{}", ran.stdout);
    }
    Ok(())
}

async fn a_killed_or_frozen_run_holds_nobody() -> Outcome {
    soak(20).await
}

async fn six_hundred_killed_or_frozen_runs_hold_nobody() -> Outcome {
    soak(600).await
}

/// One writer, and stray ones on the other nodes. Each run of ten changes is killed or frozen while it holds locks.
async fn soak(changes: usize) -> Outcome {
    const MIGRATION: &str = "ALTER TABLE orders ADD x INT; CREATE INDEX by_x ON orders (x); ALTER TABLE customer ADD x INT;
        CREATE TABLE coupon (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES item (id)); ALTER TABLE audit ADD x INT;
        ALTER TABLE orders DROP x; RENAME TABLE coupon TO voucher; ALTER TABLE customer DROP x; DROP TABLE voucher;
        ALTER TABLE audit DROP x";
    let sandbox = shared().await;
    load(&sandbox, "quiet_soak").await;
    let (mut application, mut dice) = (Application::default(), Dice(1));
    for (node, pause) in sandbox.nodes().iter().zip([200, 1000, 1000]) {
        application.connect(node, "quiet_soak", pause).await;
    }
    for round in 0..changes / 10 {
        let arguments = ["apply", "--yes", "--method", "toi", "--database", "quiet_soak", "-e", MIGRATION];
        let mut run = Running::start(&sandbox.schema_toml(), &arguments);
        let is_killed = round % 2 == 1;
        // The event comes when the locks are held. `resume` would ask before it repeats the RENAME.
        assert!(run.until("toi_sent", 1 + dice.below(if is_killed { 5 } else { 10 })));
        sleep(Duration::from_millis(dice.below(8) as u64)).await;
        run.signal(if is_killed { Signal::SIGKILL } else { Signal::SIGSTOP });
        application.goes_on().await;
        run.signal(Signal::SIGCONT);
        if run.end() != 0 {
            schema(&sandbox, &["resume", "--yes"]).expect_code(0);
        }
    }
    let errors = application.errors().await;
    eprintln!("{} requests have failed in {changes} changes", errors.len());
    schema(&sandbox, &["verify", "--rows", "quiet_soak"]).expect_code(0);
    Ok(())
}
