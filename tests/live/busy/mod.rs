//! Changes of tables that are never free of transactions.

pub mod readers;
mod settings;
mod shop;
mod stops;
mod streaming;

use std::time::Duration;

use galera_schema::sandbox::{Error, Node, Options, Sandbox, Scoped, Shape};
use libtest_mimic::Completion;
use mysql_async::prelude::Queryable;
use tempfile::NamedTempFile;
use tokio::time::sleep;

use self::shop::Shop;
use crate::doors::log_readers::assert_parsers_see_no_addition;
use crate::resume::quick_config;
use crate::servers;
use crate::sites::backup::{Copy, dump};
use crate::sites::{Outcome, site};
use crate::support::{Test, all_caught_up, database, schema, schema_with, shared};

pub fn tests() -> Vec<Test> {
    let mut tests = vec![
        test!(Quick, a_parent_is_copied),
        test!(Full, a_table_without_keys_is_waited_for),
        test!(Full, small_changes_go_back_to_back),
        test!(Long, a_backfill_is_replayed_behind_a_fence),
        test!(Full, a_scan_ends_beside_inserts),
        test!(Long, triggers_reach_a_replica_and_a_recovery),
        test!(Long, a_lagging_node_and_a_second_database),
        test!(Long, three_writers_under_the_thread_pool),
        test!(Long, three_writers_on_an_old_server),
    ];
    tests.extend(settings::tests());
    tests.extend(stops::tests());
    tests.extend(streaming::tests());
    tests
}

const THREAD_POOL: &str = "thread_handling = pool-of-threads\nthread_pool_size = 4\n";
const COPY: &[&str] = &["--method", "shadow-table"];
const TRIGGER: &str = "CREATE TRIGGER checked BEFORE UPDATE ON basket FOR EACH ROW SET NEW.n = ABS(NEW.n)";
/// What a run says before an eviction.
const EVICTS: &str = "is never free";

fn config(sandbox: &Sandbox, quiet_wait: &str) -> NamedTempFile {
    let file = quick_config(sandbox);
    let usual = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{usual}quiet_wait = '{quiet_wait}'\n")).unwrap();
    file
}

/// Applies a change that must succeed, and returns all that the run has said.
fn apply(sandbox: &Sandbox, database: &str, sql: &str, more: &[&str]) -> String {
    let arguments = ["apply", "--yes", "--format", "ndjson", "--database", database, "-e", sql];
    let ran = schema_with(config(sandbox, "300ms").path(), &[&arguments, more].concat()).expect_code(0);
    ran.stdout + &ran.stderr
}

async fn assert_unharmed(shop: Shop, sandbox: &Sandbox, database: &str) {
    assert_eq!(shop.close(sandbox).await, [].into());
    schema(sandbox, &["verify", "--rows", "--indexes", database]).expect_code(0);
}

async fn a_parent_is_copied() -> Outcome {
    let sandbox = shared().await;
    shop::create(&sandbox, "busy_copy").await;
    let shop = Shop::open(&sandbox.nodes()[..1], "busy_copy").await;
    let said = apply(&sandbox, "busy_copy", "ALTER TABLE basket MODIFY n BIGINT NOT NULL", COPY);
    assert!(said.contains(EVICTS), "{said}");
    assert_unharmed(shop, &sandbox, "busy_copy").await;
    let keys = "SELECT GROUP_CONCAT(constraint_name, '>', referenced_table_name ORDER BY 1) FROM \
                information_schema.referential_constraints WHERE constraint_schema = 'busy_copy' AND table_name = 'line'";
    assert_eq!(sandbox.nodes()[2].value(keys).await?.as_deref(), Some("of_basket>basket"));
    Ok(())
}

async fn a_table_without_keys_is_waited_for() -> Outcome {
    let sandbox = shared().await;
    shop::create(&sandbox, "busy_wait").await;
    let shop = Shop::open(&sandbox.nodes()[..1], "busy_wait").await;
    apply(&sandbox, "busy_wait", "ALTER TABLE stock MODIFY n BIGINT NOT NULL", COPY);
    let run = sandbox.nodes()[0].value("SELECT MAX(id) FROM galera_schema.run WHERE title LIKE '%busy_wait%'").await?;
    let sent = schema(&sandbox, &["history", "--format", "sql", &run.unwrap()]).expect_code(0).stdout;
    assert!(sent.contains("FOR LOCK TABLES `busy_wait`.`stock`"), "{sent}");
    assert_unharmed(shop, &sandbox, "busy_wait").await;
    Ok(())
}

async fn small_changes_go_back_to_back() -> Outcome {
    const FILE: &str = "ALTER TABLE basket ADD a INT; ALTER TABLE line ADD b INT; ALTER TABLE basket ADD c INT";
    let sandbox = shared().await;
    shop::create(&sandbox, "busy_file").await;
    let plan = || schema(&sandbox, &["plan", "--format", "json", "-D", "busy_file", "-e", FILE]).expect_code(0).stdout;
    assert!(!plan().contains("busy-table"));
    let shop = Shop::open(&sandbox.nodes()[..1], "busy_file").await;
    let planned = plan();
    assert!(planned.contains("busy_file.basket, busy_file.line are busy") && planned.contains("1213"), "{planned}");
    let said = apply(&sandbox, "busy_file", FILE, &[]);
    assert_eq!([said.matches("\"toi_sent\"").count(), said.matches("\"verified\"").count()], [3, 1], "{said}");
    assert_unharmed(shop, &sandbox, "busy_file").await;
    Ok(())
}

/// The new column must have what clients wrote to the old one up to the last moment.
const MOVES_A_COLUMN: &str = "ALTER TABLE line ADD m INT; UPDATE line SET m = spare + 1; ALTER TABLE line DROP spare";

async fn a_backfill_is_replayed_behind_a_fence() -> Outcome {
    let sandbox = shared().await;
    shop::create(&sandbox, "busy_fence").await;
    let node = &sandbox.nodes()[0];
    node.execute("ALTER TABLE busy_fence.line ADD spare INT NOT NULL DEFAULT 6").await?;
    let shop = Shop::open(&sandbox.nodes()[..1], "busy_fence").await;
    let writers = Vec::from_iter((0..4).map(|number| tokio::spawn(write_to_spare(node.clone(), 60 + 35 * number))));
    let said = apply(&sandbox, "busy_fence", MOVES_A_COLUMN, &["--keep-dropped", "0"]);
    assert!(said.contains(EVICTS) && said.contains("It was replayed"), "{said}");
    // The shop leaves the old column at its default, which the last fence cannot tell from storing that value.
    let errors = shop.close(&sandbox).await;
    assert!(errors.iter().all(|(code, text)| *code == 1205 && text.contains("holds this table")), "{errors:?}");
    let written: u64 = futures_util::future::try_join_all(writers).await.unwrap().iter().sum();
    assert!(written > 0);
    assert_eq!(node.value("SELECT COUNT(*) FROM busy_fence.line WHERE m = 9").await?, Some(written.to_string()));
    Ok(())
}

/// Inserts values of its own into the old column until that is gone. Returns its commits.
async fn write_to_spare(node: Node, open_for_millis: u64) -> u64 {
    let (mut conn, mut commits) = (node.connect().await.unwrap(), 0);
    loop {
        let written = async {
            conn.query_drop("BEGIN").await?;
            conn.query_drop("INSERT INTO busy_fence.line (basket, n, spare) VALUES (500, 0, 8)").await?;
            sleep(Duration::from_millis(open_for_millis)).await;
            conn.query_drop("COMMIT").await
        };
        match written.await {
            Ok(()) => commits += 1,
            Err(mysql_async::Error::Server(error)) if error.code == 1054 => return commits,
            Err(mysql_async::Error::Server(error)) if [1205, 1213].contains(&error.code) => {
                let _ = conn.query_drop("ROLLBACK").await;
                sleep(Duration::from_millis(10)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

/// The table is so small that the UPDATE passes for a lookup, and its last rows are never committed.
async fn a_scan_ends_beside_inserts() -> Outcome {
    const SALE: &str = "COMMIT; BEGIN; INSERT INTO log (n) VALUES (0)";
    const TABLE: &str = "CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY, n INT, \
                         at TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP); INSERT INTO log (n) VALUES (5), (6)";
    let sandbox = shared().await;
    database(&sandbox, "busy_scan").await;
    let node = &sandbox.nodes()[0];
    node.execute_in("busy_scan", TABLE).await?;
    let mut clients = Vec::new();
    for _ in 0..3 {
        clients.push(stops::hold(node, "busy_scan", "log").await);
    }
    let sales = tokio::spawn(async move {
        for client in (0..3).cycle() {
            let _ = clients[client].query_drop(SALE).await;
            sleep(Duration::from_millis(100)).await;
        }
    });
    apply(&sandbox, "busy_scan", "UPDATE log SET n = n * 2", &[]);
    sales.abort();
    assert_eq!(node.value("SELECT SUM(n) FROM busy_scan.log").await?.as_deref(), Some("22"));
    Ok(())
}

async fn triggers_reach_a_replica_and_a_recovery() -> Outcome {
    const AUDIT: &str =
        "CREATE TRIGGER audited AFTER UPDATE ON basket FOR EACH ROW INSERT INTO audit (what) VALUES ('größer; \\'')";
    let sandbox = site(&[Shape::OneGtidDomain]).await;
    let nodes = sandbox.nodes();
    shop::create(&sandbox, "app").await;
    let more = "CREATE TABLE audit (id INT AUTO_INCREMENT PRIMARY KEY, what TEXT); \
                CREATE TABLE accounts (client INT PRIMARY KEY, balance INT)";
    nodes[0].execute_in("app", &format!("{more}; {AUDIT}")).await?;
    let before = dump(&nodes[0]).await;
    let (replica, mut recovery) = tokio::join!(Copy::of(&before, 101), Copy::of(&before, 102));
    replica.node().execute("SET GLOBAL replicate_do_db = 'app'").await?;
    replica.follow(&sandbox, &nodes[0]).await;
    let shop = Shop::open(&nodes[..1], "app").await;
    for (sql, more) in
        [(TRIGGER, &[][..]), ("ALTER TABLE basket MODIFY n BIGINT NOT NULL", COPY), ("DROP TRIGGER checked", &[])]
    {
        let said = apply(&sandbox, "app", sql, more);
        assert!(said.contains(EVICTS) && !said.contains("drain_started"), "{said}");
    }
    assert_unharmed(shop, &sandbox, "app").await;
    let once_each =
        "SELECT COUNT(*) = (SELECT SUM(n) FROM app.basket) AND COUNT(DISTINCT BINARY what) = 1 FROM app.audit";
    assert_eq!(nodes[0].value(once_each).await?.as_deref(), Some("1"));
    let copy = nodes[0].value("SELECT id FROM galera_schema.run WHERE title LIKE 'ALTER%'").await?.unwrap();
    let sent = schema(&sandbox, &["history", "--format", "sql", &copy]).expect_code(0).stdout;
    assert!(sent.contains("galera_schema_eviction") && sent.contains("audit") && !sent.contains("größer"), "{sent}");
    assert_parsers_see_no_addition(&sandbox).await;
    replica.catch_up(&nodes[0]).await;
    replica.assert_equal(&nodes[0], "the replica").await;
    recovery.roll_forward(&nodes[0]).await;
    recovery.assert_equal(&nodes[0], "the recovery").await;
    Ok(())
}

async fn a_lagging_node_and_a_second_database() -> Outcome {
    const FAR: &str = "SET NAMES utf8mb4; CREATE TABLE `注文` (id INT PRIMARY KEY REFERENCES busy_lag.basket (id))";
    let sandbox = shared().await;
    let nodes = sandbox.nodes();
    shop::create(&sandbox, "busy_lag").await;
    database(&sandbox, "zz_far").await;
    nodes[0].execute_in("zz_far", FAR).await?;
    all_caught_up(&sandbox).await;
    let (shop, mut others) = (Shop::open(&nodes[..1], "busy_lag").await, readers::start(&nodes[2].opts()?, "zz_far"));
    let lagging = nodes[1].clone();
    others.spawn(async move {
        loop {
            lagging.pause().unwrap();
            sleep(Duration::from_millis(150)).await;
            lagging.unpause().unwrap();
            sleep(Duration::from_millis(300)).await;
        }
    });
    let sql = format!("{TRIGGER}; CREATE TRIGGER zz_far.idle BEFORE INSERT ON zz_far.`注文` FOR EACH ROW DO 0");
    let said = apply(&sandbox, "busy_lag", &sql, &[]);
    others.shutdown().await;
    nodes[1].unpause()?;
    assert!(said.contains(&format!("注文 {EVICTS}")), "{said}");
    assert_unharmed(shop, &sandbox, "busy_lag").await;
    schema(&sandbox, &["verify", "zz_far"]).expect_code(0);
    nodes[0].execute("DROP DATABASE zz_far").await?;
    Ok(())
}

async fn three_writers_under_the_thread_pool() -> Result<Completion, Error> {
    three_writers(servers::NEXT_SERIES, THREAD_POOL).await
}

async fn three_writers_on_an_old_server() -> Result<Completion, Error> {
    three_writers("10.5.23", "").await
}

async fn three_writers(release: &str, extra_my_cnf: &str) -> Result<Completion, Error> {
    let Some(server) = servers::fetched(release) else {
        return Ok(Completion::ignored_with("Debian's archive lacks the release"));
    };
    let options = Options { server_dir: Some(server), extra_my_cnf: extra_my_cnf.into(), ..Options::default() };
    let sandbox = Scoped::up("busy", &options).await?;
    shop::create(&sandbox, "app").await;
    let shop = Shop::open(sandbox.nodes(), "app").await;
    let said = apply(&sandbox, "app", "ALTER TABLE line MODIFY id BIGINT NOT NULL AUTO_INCREMENT", COPY);
    assert_eq!(said.contains("has the thread pool"), extra_my_cnf == THREAD_POOL, "{said}");
    assert!(apply(&sandbox, "app", TRIGGER, &[]).contains(EVICTS));
    assert_unharmed(shop, &sandbox, "app").await;
    Ok(Completion::Completed)
}
