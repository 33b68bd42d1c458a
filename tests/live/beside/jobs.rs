//! What others do to a table while it rolls or is copied.

use galera_schema::sandbox::{Error, Options, Sandbox, Scoped, Shape};
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use super::ORDERS;
use crate::folders::{assert_says, in_shop, value};
use crate::resume::{Running, quick_config};
use crate::shadow_table::{loaded, schema_under};
use crate::sites::backup::{change_master, end_of_log};
use crate::support::{Test, all_caught_up, other_server, schema, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, objects_made_during_a_roll_are_compared_before_the_window_closes),
        test!(Long, a_large_table_made_during_a_roll_follows_it_under_writes),
        test!(Full, no_drain_begins_beside_a_named_lock_that_was_taken_since_the_plan),
        test!(Full, a_table_made_while_a_rename_rolls_keeps_its_values),
        test!(Full, uncompared_rows_keep_the_run_open),
        test!(Long, a_swap_asks_about_a_replica_that_has_come_since_the_plan),
        test!(Long, a_waiting_copy_goes_when_its_table_is_emptied_or_altered),
        test!(Full, a_waiting_copy_outlives_a_rebuild),
        test!(Full, rows_are_compared_only_after_a_client_has_streamed),
        test!(Long, rows_are_also_compared_after_a_rename_and_an_abort),
        test!(Full, a_table_that_differed_has_its_rows_compared),
        test!(Full, writes_are_mirrored_beside_a_new_json_column),
        test!(Long, triggers_ask_where_clients_draw_insert_ids),
        test!(Full, what_the_servers_cannot_show_is_asked_once),
        test!(Long, a_node_that_cannot_be_drained_rules_the_roll_out),
    ]
}

const WIDEN: &str = "ALTER TABLE orders MODIFY total BIGINT";
const WINDOW: [&str; 2] = ["--accept", "conversion-window"];

/// A run that waits at its first hold.
fn held(sandbox: &Sandbox, method: &str, before: &str) -> Running {
    let arguments = ["apply", "--yes", "-D", "shop", "--method", method, "--hold-before", before, "-e", WIDEN];
    let config = quick_config(sandbox);
    let window: &[&str] = if method == "rsu" { &WINDOW } else { &[] };
    let mut run = Running::start(config.path(), &[&arguments, window].concat());
    assert!(run.until("paused", 1));
    run
}

/// Releases every hold.
fn finish(sandbox: &Sandbox, mut run: Running) -> (i32, String) {
    schema(sandbox, &["resume", "--yes"]);
    while run.until("paused", 1) {
        schema(sandbox, &["resume", "--yes"]);
    }
    let last = run.last_event().to_owned();
    (run.end(), last)
}

async fn objects_made_during_a_roll_are_compared_before_the_window_closes() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    // A difference that is older than the run is not the run's business.
    loaded(&sandbox, "shop", &format!("{ORDERS}; CREATE TABLE rotated (a INT PRIMARY KEY); CREATE TABLE old (a INT)"))
        .await;
    node.execute("SET STATEMENT wsrep_on = OFF FOR ALTER TABLE shop.old ADD b INT").await?;
    let mut run = held(&sandbox, "rsu", "node");
    schema(&sandbox, &["resume", "--yes"]);
    assert!(run.until("paused", 1));
    node.execute_in("shop", "CREATE TABLE next LIKE orders; CREATE OR REPLACE TABLE rotated LIKE orders").await?;
    // The list of what was there outlives the process.
    run.signal(Signal::SIGKILL);
    run.end();
    let config = quick_config(&sandbox);
    let mut run = Running::start(config.path(), &["resume", "--yes"]);
    while run.until("paused", 1) {
        schema(&sandbox, &["resume", "--yes"]);
    }
    let said = run.last_event().to_owned();
    assert_eq!(run.end(), 0, "{said}");
    let widened =
        "SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'shop' AND data_type = 'bigint'";
    for node in sandbox.nodes() {
        assert_eq!(node.value(widened).await?.as_deref(), Some("3"));
    }
    assert_eq!(value(&sandbox, "SELECT @@GLOBAL.slave_type_conversions").await?, "");
    Ok(())
}

async fn a_large_table_made_during_a_roll_follows_it_under_writes() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "shop", ORDERS).await;
    let mut run = held(&sandbox, "rsu", "node");
    schema(&sandbox, &["resume", "--yes"]);
    assert!(run.until("paused", 1));
    // The first node has had its turn, so the job may stay there.
    let mut job = sandbox.nodes()[0].connect().await?;
    job.query_drop("USE shop; CREATE TABLE next LIKE orders; INSERT INTO next SELECT seq, 0, 'x' FROM seq_1_to_30000")
        .await
        .unwrap();
    let widened =
        "SELECT data_type FROM information_schema.columns WHERE table_name = 'next' AND column_name = 'total'";
    all_caught_up(&sandbox).await;
    assert_eq!(sandbox.nodes()[2].value(widened).await?.as_deref(), Some("int"));
    let (stop, stopped) = tokio::sync::watch::channel(());
    let client = tokio::spawn(async move {
        let mut writes = 0;
        while stopped.has_changed().is_ok() {
            match job.query_drop(format!("UPDATE next SET total = total + 1 WHERE id = {writes} + 1")).await {
                Ok(()) => writes += 1,
                // On a slow machine the table is never free, and its clients are evicted.
                Err(mysql_async::Error::Server(error)) if error.code == 1213 => {}
                Err(error) => panic!("{error}"),
            }
            job.query_drop("DO SLEEP(0.01)").await.unwrap();
        }
        writes
    });
    let (code, said) = finish(&sandbox, run);
    drop(stop);
    let writes: u32 = client.await.unwrap();
    assert!(writes > 0);
    assert_eq!(code, 0, "{said}");
    all_caught_up(&sandbox).await;
    for node in sandbox.nodes() {
        assert_eq!(node.value(widened).await?.as_deref(), Some("bigint"));
        assert_eq!(node.value("SELECT SUM(total) FROM shop.next").await?, Some(writes.to_string()));
    }
    // A replica of the last node has made the table with the narrow column too.
    let last = &sandbox.nodes()[2];
    let events = format!("SHOW BINLOG EVENTS IN '{}'", end_of_log(last).await.0);
    let events: Vec<mysql_async::Row> = last.connect().await?.query(events).await.unwrap();
    let texts = Vec::from_iter(events.iter().filter_map(|event| event.get::<String, _>("Info")));
    assert!(texts.iter().any(|sql| sql.contains("ALTER TABLE `shop`.`next` ")));
    Ok(())
}

async fn no_drain_begins_beside_a_named_lock_that_was_taken_since_the_plan() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    loaded(&sandbox, "shop", ORDERS).await;
    node.execute("INSTALL SONAME 'metadata_lock_info'").await?;
    let config = quick_config(&sandbox);
    std::fs::write(&config, std::fs::read_to_string(&config).unwrap().replace("10s", "1s")).unwrap();
    let roll = ["apply", "--yes", "-D", "shop", "--method", "rsu", "-e", "ALTER TABLE orders ADD KEY (note)"];
    let mut run = Running::start(config.path(), &[&roll[..], &["--hold-before", "node"]].concat());
    assert!(run.until("paused", 1));
    let mut job = node.connect().await?;
    job.query_drop("DO GET_LOCK('nightly', 0)").await.unwrap();
    let (code, said) = finish(&sandbox, run);
    assert!(code != 0 && said.contains("n1 was not drained") && said.contains("GET_LOCK"), "{code}: {said}");
    // A lock that the plan sees rules the roll out.
    assert_says(&schema_with(config.path(), &roll).expect_code(3), &["holds a lock by GET_LOCK"]);
    job.disconnect().await.unwrap();
    node.execute("UNINSTALL SONAME 'metadata_lock_info'").await
}

async fn a_table_made_while_a_rename_rolls_keeps_its_values() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "shop", ORDERS).await;
    let (config, rename) = (quick_config(&sandbox), "ALTER TABLE orders RENAME COLUMN note TO remark");
    let roll = ["apply", "--yes", "-D", "shop", "--method", "rsu", "--accept", "renamed-column-unused", "-e", rename];
    let mut run = Running::start(config.path(), &[&roll[..], &["--hold-before", "node"]].concat());
    assert!(run.until("paused", 1));
    schema(&sandbox, &["resume", "--yes"]);
    assert!(run.until("paused", 1));
    sandbox.nodes()[0]
        .execute_in("shop", "CREATE TABLE next LIKE orders; INSERT INTO next VALUES (1, 0, 'kept')")
        .await?;
    let (code, said) = finish(&sandbox, run);
    assert!(code == 7 && said.contains("write RENAME COLUMN"), "{code}: {said}");
    for node in &sandbox.nodes()[1..] {
        node.execute("SET wsrep_on = OFF; ALTER TABLE shop.next RENAME COLUMN note TO remark").await?;
        assert_eq!(node.value("SELECT remark FROM shop.next").await?.as_deref(), Some("kept"));
    }
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    Ok(())
}

async fn uncompared_rows_keep_the_run_open() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "shop", ORDERS).await;
    let config = quick_config(&sandbox);
    let roll = ["apply", "--yes", "-D", "shop", "--method", "rsu", "-e", WIDEN];
    let mut run = Running::in_step(config.path(), &[&roll[..], &WINDOW].concat());
    assert!(run.until("admitted", 3));
    let mut lock = sandbox.nodes()[0].connect().await?;
    assert!(run.until("comparing_rows", 1));
    lock.query_drop("SET wsrep_on = OFF; LOCK TABLES shop.orders WRITE").await.unwrap();
    run.signal(Signal::SIGINT);
    run.let_go();
    let (code, said) = run.end_with_reason();
    lock.disconnect().await.unwrap();
    assert!(code == 6 && said.contains("Not all rows were compared"), "{said}");
    assert_says(
        &schema(&sandbox, &["resume", "--yes", "--format", "ndjson"]).expect_code(0),
        &[r#""rows_compared":["shop.orders"]"#],
    );
    Ok(())
}

async fn a_swap_asks_about_a_replica_that_has_come_since_the_plan() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "shop", ORDERS).await;
    let config = quick_config(&sandbox);
    let toml = std::fs::read_to_string(config.path()).unwrap();
    std::fs::write(config.path(), toml.replace(", 'replication-stops'", "")).unwrap();
    let arguments = ["apply", "--yes", "-D", "shop", "--method", "shadow-table", "--hold-before", "swap", "-e", WIDEN];
    let mut run = Running::start(config.path(), &arguments);
    assert!(run.until("paused", 1));
    // It has accounts of its own, so the run cannot log in there.
    let (shapes, extra_my_cnf) = (vec![Shape::NoBalancer], "server_id = 77\n".to_owned());
    let options = Options { nodes: 1, shapes, extra_my_cnf, server_dir: other_server(), ..Options::default() };
    let (replica, node) = (Scoped::up("late-replica", &options).await?, &sandbox.nodes()[0]);
    let (file, offset) = end_of_log(node).await;
    let follow = change_master(&sandbox, node, &format!("MASTER_LOG_FILE = '{file}', MASTER_LOG_POS = {offset}"));
    replica.nodes()[0].execute(&format!("{follow} IO_THREAD")).await?;
    let readers = "SELECT COUNT(*) FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'";
    until("it reads", async || node.value(readers).await.unwrap().as_deref() == Some("1")).await;
    let (code, said) = finish(&sandbox, run);
    assert!(code == 6 && said.contains("would lack rows"), "{said}");
    let mut run = Running::start(config.path(), &["resume", "--yes", "--accept", "replication-stops"]);
    while run.until("paused", 1) {
        schema(&sandbox, &["resume", "--yes"]);
    }
    assert_eq!(run.end(), 0);
    Ok(())
}

async fn a_waiting_copy_goes_when_its_table_is_emptied_or_altered() -> Result<(), Error> {
    let sandbox = shared().await;
    let partitioned = format!(
        "{ORDERS}; ALTER TABLE orders PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (2000), PARTITION b VALUES LESS THAN (4000))"
    );
    for (job, id) in [
        ("TRUNCATE orders", 1),
        ("ALTER TABLE orders TRUNCATE PARTITION b", 2500),
        ("ALTER TABLE orders ADD PARTITION (PARTITION c VALUES LESS THAN (9000))", 5000),
    ] {
        loaded(&sandbox, "shop", &partitioned).await;
        let run = held(&sandbox, "shadow-table", "swap");
        sandbox.nodes()[1].execute_in("shop", job).await?;
        // Nobody releases the hold.
        let (code, said) = run.end_with_reason();
        assert!(code == 5 && said.contains("during the copy"), "{job}: {said}");
        sandbox.nodes()[1].execute(&format!("INSERT INTO shop.orders VALUES ({id}, 7, 'y')")).await?;
    }
    Ok(())
}

async fn a_waiting_copy_outlives_a_rebuild() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "shop", ORDERS).await;
    let run = held(&sandbox, "shadow-table", "swap");
    sandbox.nodes()[0].execute("OPTIMIZE TABLE shop.orders").await?;
    // The watch looks once a second.
    tokio::time::sleep(std::time::Duration::from_millis(2500)).await;
    assert_eq!(finish(&sandbox, run).0, 0);
    Ok(())
}

async fn rows_are_compared_only_after_a_client_has_streamed() -> Result<(), Error> {
    let sandbox = shared().await;
    for streams in [false, true] {
        loaded(&sandbox, "shop", ORDERS).await;
        let config = quick_config(&sandbox);
        let options = ["--method", "shadow-table", "--accept", "cluster-hang"];
        let run = crate::cached_statements::held(config.path(), "shop", &options, WIDEN);
        let mut job = sandbox.nodes()[0].connect().await?;
        job.query_drop(format!(
            "SET wsrep_trx_fragment_unit = 'rows', wsrep_trx_fragment_size = {}",
            u8::from(streams)
        ))
        .await
        .unwrap();
        job.query_drop("INSERT INTO shop.orders SELECT seq, 1, 'job' FROM shop.seq_9000_to_9009").await.unwrap();
        job.disconnect().await.unwrap();
        all_caught_up(&sandbox).await;
        let (code, said) = finish(&sandbox, run);
        assert_eq!((code, said.contains(r#""rows_compared":["shop.orders"]"#)), (0, streams), "{said}");
    }
    // The next test's run must not take this for a client that still streams.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    Ok(())
}

async fn triggers_ask_where_clients_draw_insert_ids() -> Result<(), Error> {
    let (shapes, extra_my_cnf) = (vec![Shape::NoBalancer], "performance_schema = ON\n".to_owned());
    let options = Options { nodes: 2, shapes, extra_my_cnf, server_dir: other_server(), ..Options::default() };
    let sandbox = Scoped::up("insert-ids", &options).await?;
    loaded(&sandbox, "shop", ORDERS).await;
    let copy = ["--method", "shadow-table", "-e", WIDEN];
    let run = |words: &[&str]| in_shop(&sandbox, &[words, &copy].concat());
    assert!(!run(&["plan", "-v"]).expect_code(0).stdout.contains("LAST_INSERT_ID"));
    // Silent digests are no answer.
    let (toml, unanswered) =
        (std::fs::read_to_string(sandbox.schema_toml()).unwrap(), sandbox.dir().join("unanswered.toml"));
    std::fs::write(&unanswered, toml.replace("\"insert-id-lost\", ", "")).unwrap();
    let asked = schema_with(&unanswered, &[&["apply", "--yes", "-D", "shop"], &copy[..]].concat()).expect_code(3);
    assert_says(&asked, &["insert-id-lost"]);
    // A write that is seen outweighs the lasting answer. A prepared one has no digest.
    let draw = "UPDATE orders SET total = LAST_INSERT_ID(total + 1) WHERE id = 1";
    let mut client = sandbox.nodes()[1].connect().await?;
    client.query_drop("USE shop").await.unwrap();
    client.exec_drop(draw, ()).await.unwrap();
    let digest = "SELECT 1 FROM performance_schema.events_statements_summary_by_digest \
                  WHERE digest_text LIKE 'UPDATE%LAST_INSERT_ID%'";
    assert_eq!(sandbox.nodes()[1].value(digest).await?, None);
    assert_says(&run(&["apply", "--yes"]).expect_code(3), &["Seen lately", "--accept insert-id-lost"]);
    client.disconnect().await.unwrap();
    sandbox.nodes()[1].execute_in("shop", draw).await?;
    assert_says(&run(&["apply", "--yes"]).expect_code(3), &["Seen lately", "--accept insert-id-lost"]);
    run(&["apply", "--yes", "--accept", "insert-id-lost"]).expect_code(0);
    Ok(())
}

async fn a_node_that_cannot_be_drained_rules_the_roll_out() -> Result<(), Error> {
    let options = Options { server_dir: other_server(), ..Options::default() };
    let sandbox = Scoped::up("last-server", &options).await?;
    loaded(&sandbox, "shop", ORDERS).await;
    // A backend for reports, in which n3 stands alone.
    let haproxy = sandbox.haproxy().unwrap();
    let reports = format!("\nbackend reports\n  mode tcp\n  server n3 127.0.0.1:{}\n", sandbox.nodes()[2].port());
    std::fs::write(haproxy.config(), std::fs::read_to_string(haproxy.config()).unwrap() + &reports).unwrap();
    haproxy.stop().await?;
    haproxy.start().await?;
    let toml = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    std::fs::write(sandbox.schema_toml(), toml.replace(r#"backend = "galera""#, r#"backend = ["galera", "reports"]"#))
        .unwrap();
    haproxy.wait_up(sandbox.nodes(), std::time::Duration::from_secs(30)).await?;

    let index = ["apply", "--yes", "-D", "shop", "-e", "ALTER TABLE orders ADD KEY (note)"];
    let roll = schema(&sandbox, &[&index[..], &["--method", "rsu"]].concat()).expect_code(3);
    assert_says(&roll, &["A roll would stop at node n3", "last server of backend reports"]);
    assert_says(&schema_under(&sandbox, "max_stall = '1ms'", &index).expect_code(0), &["swapped"]);
    Ok(())
}

async fn rows_are_also_compared_after_a_rename_and_an_abort() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    let sql = format!("{WIDEN}; RENAME TABLE orders TO sales");
    for aborts in [false, true] {
        loaded(&sandbox, "shop", ORDERS).await;
        let options = ["--method", "shadow-table", "--accept", "cluster-hang"];
        let run = crate::cached_statements::held(config.path(), "shop", &options, &sql);
        let streams =
            "SET wsrep_trx_fragment_unit = 'rows', wsrep_trx_fragment_size = 1; DELETE FROM shop.orders WHERE id < 9";
        sandbox.nodes()[0].execute(streams).await?;
        if aborts {
            run.signal(Signal::SIGKILL);
            run.end();
            sandbox.nodes()[2].execute("SET wsrep_on = OFF; DELETE FROM shop.orders WHERE id = 99").await?;
            assert_says(&schema(&sandbox, &["abort", "--yes"]).expect_code(0), &["schema verify --rows shop.orders"]);
        } else {
            let (code, said) = finish(&sandbox, run);
            assert!(code == 0 && said.contains(r#""rows_compared":["shop.sales"]"#), "{said}");
        }
    }
    // The next test's run must not take this for a client that still streams.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    Ok(())
}

async fn a_table_that_differed_has_its_rows_compared() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    loaded(&sandbox, "shop", &format!("{ORDERS}; CREATE TABLE archive (a INT) ENGINE=Aria")).await;
    let mut run = held(&sandbox, "rsu", "node");
    for _ in 0..2 {
        schema(&sandbox, &["resume", "--yes"]);
        assert!(run.until("paused", 1));
    }
    let job = "DROP TABLE archive; CREATE TABLE archive LIKE orders; ALTER TABLE archive ENGINE=Aria; \
               CREATE TABLE next LIKE orders; INSERT INTO next VALUES (1, 5000000000, 'x')";
    let mut rolled = None;
    for node in sandbox.nodes() {
        let has_rolled = "SELECT 1 FROM information_schema.columns WHERE table_schema = 'shop' AND table_name = 'orders' \
                          AND column_name = 'total' AND data_type = 'bigint'";
        rolled = rolled.or(node.value(has_rolled).await?.map(|_| node));
    }
    rolled.unwrap().execute_in("shop", job).await?;
    let (code, said) = finish(&sandbox, run);
    assert!(code == 7 && said.contains("took rows while it differed"), "{said}");
    node.execute_in("shop", "DROP TABLE next").await?;
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    Ok(())
}

async fn writes_are_mirrored_beside_a_new_json_column() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "shop", ORDERS).await;
    let (config, add) = (quick_config(&sandbox), "ALTER TABLE orders ADD layout JSON NOT NULL");
    let arguments = ["apply", "--yes", "-D", "shop", "--method", "shadow-table", "--hold-before", "swap", "-e", add];
    let mut run = Running::start(config.path(), &arguments);
    assert!(run.until("paused", 1));
    let writes = "INSERT INTO orders VALUES (9000, 1, 'x'); UPDATE orders SET total = 7 WHERE id = 1; DELETE FROM orders WHERE id = 2";
    sandbox.nodes()[1].execute_in("shop", writes).await?;
    assert_eq!(finish(&sandbox, run).0, 0);
    assert_eq!(
        value(&sandbox, "SELECT SUM(total) FROM shop.orders WHERE id IN (1, 2, 9000) AND layout = ''").await?,
        "8"
    );
    Ok(())
}

async fn what_the_servers_cannot_show_is_asked_once() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "shop", ORDERS).await;
    let (toml, config) =
        (std::fs::read_to_string(sandbox.schema_toml()).unwrap(), sandbox.dir().join("unanswered.toml"));
    let head = toml.split_once("[policy]").unwrap().0;
    for (method, sql, code) in
        [("shadow-table", WIDEN, "insert-id-lost"), ("rsu", "ALTER TABLE orders ADD KEY (note)", "lock-released")]
    {
        let (line, plan) = (format!("accept = [\"{code}\"]"), ["plan", "-D", "shop", "--method", method, "-e", sql]);
        std::fs::write(&config, head).unwrap();
        assert_says(&schema_with(&config, &plan).expect_code(3), &[&format!("add \"{code}\" to the list `accept`")]);
        std::fs::write(&config, format!("{head}[policy]\n{line}")).unwrap();
        schema_with(&config, &plan).expect_code(0);
    }
    Ok(())
}
