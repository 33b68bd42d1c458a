//! One node replicates from a server outside the cluster, which commits 100 transactions a second.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use galera_schema::sandbox::workload::Dice;
use galera_schema::sandbox::{Error, Node, Options, Scoped, Shape};
use mysql_async::Row;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use tokio::task::JoinHandle;

use super::ORDERS;
use crate::folders::{assert_says, in_shop};
use crate::resume::{Running, quick_config};
use crate::shadow_table::loaded;
use crate::sites::backup::{change_master, end_of_log};
use crate::sites::site;
use crate::support::{Test, all_caught_up, other_server, program, schema, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, outlives_a_dozen_drawn_changes),
        test!(Search, outlives_a_hundred_drawn_changes).within(Duration::from_secs(900)),
        test!(Long, keeps_its_relay_log_and_outlives_a_stop_that_still_waits),
        test!(Long, a_stop_may_take_longer_than_a_query).within(Duration::from_secs(400)),
        test!(Long, stays_stopped_after_a_failover),
        test!(Long, is_started_again_after_a_kill_and_never_ends_silently),
    ]
}

struct Replicating {
    cluster: Scoped,
    source: Scoped,
    stop: Arc<AtomicBool>,
    bookings: JoinHandle<()>,
}

impl Replicating {
    async fn up(by_gtid: bool) -> Self {
        let extra_my_cnf = "server_id = 77\nwsrep_gtid_domain_id = 77\ngtid_domain_id = 78\n".to_owned();
        let shapes = vec![Shape::NoBalancer];
        let options = Options { nodes: 1, shapes, extra_my_cnf, server_dir: other_server(), ..Options::default() };
        let (cluster, source) = tokio::join!(site(&[]), Scoped::up("source", &options));
        let source = source.unwrap();
        tokio::join!(loaded(&cluster, "shop", ORDERS), loaded(&source, "shop", ORDERS));
        let (origin, replica) = (&source.nodes()[0], &cluster.nodes()[1]);
        let (file, offset) = end_of_log(origin).await;
        let mut position = format!("MASTER_LOG_FILE = '{file}', MASTER_LOG_POS = {offset}, MASTER_USE_GTID = no");
        if by_gtid {
            let gtids = origin.value("SELECT @@gtid_binlog_pos").await.unwrap().unwrap();
            replica
                .execute(&format!("SET GLOBAL gtid_slave_pos = CONCAT(@@gtid_binlog_pos, ',{gtids}')"))
                .await
                .unwrap();
            position = "MASTER_USE_GTID = slave_pos".to_owned();
        }
        replica.execute(&change_master(&source, origin, &position)).await.unwrap();
        let stop = Arc::new(AtomicBool::new(false));
        let bookings = tokio::spawn(book(origin.clone(), Arc::clone(&stop)));
        Self { cluster, source, stop, bookings }
    }

    fn replica(&self) -> &Node {
        &self.cluster.nodes()[1]
    }

    async fn runs(&self) -> bool {
        self.replica().status("Slaves_running").await.unwrap().as_deref() == Some("1")
    }

    /// Holds a run of `sql` while it has the SQL thread stopped.
    async fn hold_while_stopped(&self, config: &Path, sql: &str) -> Running {
        let mut run = Running::in_step(config, &["apply", "--yes", "-e", sql]);
        while !run.last_event().contains("toi_sent") && self.runs().await {
            assert!(run.next_event());
            until("the run stands", async || run.stands_still()).await;
        }
        assert!(!self.runs().await);
        run
    }

    async fn kill_while_stopped(&self, config: &Path, sql: &str) {
        let run = self.hold_while_stopped(config, sql).await;
        run.signal(Signal::SIGKILL);
        run.end();
        assert!(!self.runs().await);
    }

    async fn ends_equal(self) -> Result<(), Error> {
        self.stop.store(true, Ordering::Relaxed);
        self.bookings.await.unwrap();
        let origin = &self.source.nodes()[0];
        let (file, offset) = end_of_log(origin).await;
        let wait = format!("SELECT MASTER_POS_WAIT('{file}', {offset}, 20) >= 0");
        assert_eq!(self.cluster.nodes()[1].value(&wait).await?.as_deref(), Some("1"));
        all_caught_up(&self.cluster).await;
        let rows =
            "SELECT CONCAT_WS(' ', COUNT(*), SUM(total), SUM(CRC32(CONCAT_WS(' ', id, total, note)))) FROM shop.orders";
        let expected = origin.value(rows).await?;
        eprintln!("The source and all nodes have {expected:?}.");
        for node in self.cluster.nodes() {
            assert_eq!(node.value(rows).await?, expected, "{}", node.name());
        }
        Ok(())
    }
}

async fn book(source: Node, stop: Arc<AtomicBool>) {
    let (mut client, mut pace) = (source.connect().await.unwrap(), tokio::time::interval(Duration::from_millis(10)));
    for n in (1..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        pace.tick().await;
        let (old, new) = (n % 3000 + 1, 100_000 + n);
        let booking = format!(
            "BEGIN; UPDATE shop.orders SET total = total + 1 WHERE id = {old}; INSERT INTO shop.orders VALUES ({new}, 0, 'x'); COMMIT"
        );
        client.query_drop(booking).await.unwrap();
    }
    client.disconnect().await.unwrap();
}

async fn outlives_a_dozen_drawn_changes() -> Result<(), Error> {
    drawn_changes(12, 1).await
}

async fn outlives_a_hundred_drawn_changes() -> Result<(), Error> {
    let seed = std::env::var("SCHEMA_SEARCH_SEED").map_or(2, |seed| seed.parse().unwrap());
    drawn_changes(50, seed).await?;
    drawn_changes(50, seed + 1).await
}

/// An even seed replicates by GTID.
async fn drawn_changes(count: usize, seed: u64) -> Result<(), Error> {
    // Each pair leaves the table as the source has it.
    const PAIRS: [[&str; 2]; 6] = [
        ["ALTER TABLE orders ADD extra INT", "ALTER TABLE orders DROP extra"],
        ["CREATE INDEX by_note ON orders (note)", "DROP INDEX by_note ON orders"],
        ["ALTER TABLE orders ALTER total SET DEFAULT 1", "ALTER TABLE orders FORCE"],
        ["ALTER TABLE orders COMMENT 'a'; ALTER TABLE orders COMMENT 'b'", "OPTIMIZE TABLE orders"],
        ["CREATE TABLE child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES orders (id))", "DROP TABLE child"],
        ["CREATE TRIGGER idle BEFORE INSERT ON orders FOR EACH ROW DO 0", "DROP TRIGGER idle"],
    ];
    let (site, mut dice) = (Replicating::up(seed.is_multiple_of(2)).await, Dice(seed));
    let config = quick_config(&site.cluster);
    for _ in 0..count / 2 {
        for sql in dice.one_of(&PAIRS) {
            let mut command = program();
            command.arg("--config").arg(config.path());
            let accept = ["--yes", "--accept", "data-loss"];
            let rolls = ["INDEX", "FORCE"].iter().any(|word| sql.contains(word)) && dice.percent(60);
            if !rolls && dice.percent(30) {
                command.arg("migrate").args(accept).args(["--", "mariadb", "-h{host}", "-P{port}", "shop", "-e", sql]);
                command.env("MYSQL_HOME", site.cluster.nodes()[0].client_home());
            } else {
                command.arg("apply").args(accept).args(["-D", "shop", "-e", sql]);
                command.args(["--method", if rolls { "rsu" } else { "auto" }]);
            }
            let ran = tokio::process::Command::from(command).output().await.unwrap();
            crate::support::Ran::from(ran).expect_code(0);
            assert!(site.runs().await, "after {sql}");
        }
    }
    site.ends_equal().await
}

async fn is_started_again_after_a_kill_and_never_ends_silently() -> Result<(), Error> {
    let site = Replicating::up(false).await;
    let (cluster, config) = (&site.cluster, quick_config(&site.cluster));
    site.kill_while_stopped(config.path(), "ALTER TABLE shop.orders ADD a INT").await;
    until("status names it", async || schema(cluster, &["status"]).stdout.contains("has left replication into n2"))
        .await;
    schema(cluster, &["resume", "--yes"]).expect_code(0);
    assert!(site.runs().await);

    // Somebody else stops the thread. The run neither starts it nor ends with 0.
    let mut run =
        Running::in_step(config.path(), &["apply", "--yes", "-e", "UPDATE shop.orders SET id = id WHERE id = 1"]);
    assert!(run.until("rows_started", 1));
    site.replica().execute("STOP SLAVE SQL_THREAD").await?;
    run.let_go();
    let (code, said) = run.end_with_reason();
    assert!(code == 6 && said.contains("its SQL thread has stopped"), "{said}");
    schema(cluster, &["resume", "--yes"]).expect_code(6);
    site.replica().execute("START SLAVE").await?;
    schema(cluster, &["resume", "--yes"]).expect_code(0);

    // An account that cannot stop the thread is asked.
    let account = "CREATE USER plain@'127.0.0.1' IDENTIFIED BY 'plain'; GRANT ALL ON shop.* TO plain@'127.0.0.1'; \
        GRANT ALL ON galera_schema.* TO plain@'127.0.0.1'; GRANT PROCESS, SELECT ON *.* TO plain@'127.0.0.1'";
    site.replica().execute(account).await?;
    all_caught_up(cluster).await;
    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password, "plain").unwrap();
    let create = ["apply", "--yes", "-e", "CREATE TABLE other (id INT PRIMARY KEY)"];
    let create = [&create[..], &["--user", "plain", "--password-file", password.path().to_str().unwrap()]].concat();
    assert_says(
        &in_shop(cluster, &create).expect_code(3),
        &["GRANT REPLICATION SLAVE ADMIN", "--accept replication-stops"],
    );
    in_shop(cluster, &[&create[..], &["--accept", "replication-stops"]].concat()).expect_code(0);
    site.ends_equal().await
}

async fn stays_stopped_after_a_failover() -> Result<(), Error> {
    let site = Replicating::up(false).await;
    let (cluster, config, origin) = (&site.cluster, quick_config(&site.cluster), &site.source.nodes()[0]);
    let fail_over = async |from: &Node, to: &Node| {
        let mut session = from.connect().await.unwrap();
        let status: Row = session.query_first("SHOW SLAVE STATUS").await.unwrap().unwrap();
        session.disconnect().await.unwrap();
        let [file, offset] =
            ["Relay_Master_Log_File", "Exec_Master_Log_Pos"].map(|column| status.get::<String, _>(column).unwrap());
        let position = format!("MASTER_LOG_FILE = '{file}', MASTER_LOG_POS = {offset}, MASTER_USE_GTID = no");
        to.execute(&change_master(&site.source, origin, &position)).await.unwrap();
    };
    let (replica, third) = (site.replica(), &cluster.nodes()[2]);
    for (table, command) in [("a", "resume"), ("b", "abort"), ("c", "")] {
        // The failover comes just before the DDL is sent. DDL on `orders` could abort the third node's new SQL thread.
        let sql = format!("CREATE TABLE shop.{table} (id INT PRIMARY KEY)");
        let run = site.hold_while_stopped(config.path(), &sql).await;
        // The I/O thread of n2 goes on, so only the third node shows the failover.
        fail_over(replica, third).await;
        if command.is_empty() {
            run.let_go();
            assert_eq!(run.end_with_reason().0, 0);
        } else {
            run.signal(Signal::SIGKILL);
            run.end();
            until("status names it", async || schema(cluster, &["status"]).stdout.contains("has stopped the SQL"))
                .await;
            let ended = schema(cluster, &[command, "--yes"]).expect_code(0);
            assert_says(&ended, &["no run starts it again", "n3 has been set to replicate"]);
        }
        assert!(!site.runs().await, "{command}");
        third.execute("STOP SLAVE").await?;
        fail_over(third, replica).await;
    }
    site.ends_equal().await
}

async fn keeps_its_relay_log_and_outlives_a_stop_that_still_waits() -> Result<(), Error> {
    let site = Replicating::up(true).await;
    let (cluster, config, replica) = (&site.cluster, quick_config(&site.cluster), site.replica());
    let create = ["apply", "--yes", "-e", "CREATE TABLE shop.other (id INT PRIMARY KEY)"];
    let shows = async |column: &str, text: &str| {
        let query = format!("SELECT COUNT(*) FROM information_schema.processlist WHERE {column} LIKE '{text}'");
        replica.value(&query).await.unwrap().as_deref() != Some("0")
    };
    replica.execute("STOP SLAVE; CHANGE MASTER TO MASTER_DELAY = 3600; START SLAVE").await?;
    until("the relay log has a backlog", async || shows("state", "%MASTER_DELAY%").await).await;
    replica.execute("STOP SLAVE IO_THREAD").await?;
    let refused = schema(cluster, &create).expect_code(3);
    assert_says(&refused, &["relay log"]);
    assert!(!(refused.stdout + &refused.stderr).contains("STOP SLAVE"), "that advice would drop the relay log");

    // The I/O thread is stopped while a killed run has the SQL thread stopped.
    replica.execute("START SLAVE IO_THREAD").await?;
    site.kill_while_stopped(config.path(), "CREATE TABLE shop.third (id INT PRIMARY KEY)").await;
    replica.execute("STOP SLAVE IO_THREAD").await?;
    let caution = "a start can drop the relay log: save that first";
    until("status names it", async || schema(cluster, &["status"]).stdout.contains("has stopped the SQL")).await;
    assert_says(&schema(cluster, &["status"]), &[caution]);
    assert_says(&schema(cluster, &["resume", "--yes"]).expect_code(6), &[caution]);
    assert!(!site.runs().await);
    replica.execute("CHANGE MASTER TO MASTER_DELAY = 0; START SLAVE").await?;
    schema(cluster, &["resume", "--yes"]).expect_code(0);

    // The thread waits for a row, and so does the run's STOP. That outlives the process.
    let mut holder = replica.connect().await?;
    holder.query_drop("BEGIN; SELECT 1 FROM shop.orders WHERE id > 100000 FOR UPDATE").await.unwrap();
    let waits = "SELECT COUNT(*) FROM information_schema.innodb_lock_waits";
    until("the thread waits", async || {
        tokio::time::sleep(Duration::from_millis(200)).await;
        replica.value(waits).await.unwrap().as_deref() != Some("0")
    })
    .await;
    let run = Running::start(config.path(), &create);
    until("the STOP waits", async || shows("info", "STOP SLAVE%").await).await;
    run.signal(Signal::SIGKILL);
    run.end();
    let release = async move {
        until("abort starts the thread", async || shows("info", "%START SLAVE%").await).await;
        holder.query_drop("COMMIT").await.unwrap();
    };
    let mut abort = program();
    abort.arg("--config").arg(config.path()).args(["abort", "--yes"]);
    let (aborted, ()) = tokio::join!(tokio::process::Command::from(abort).output(), release);
    crate::support::Ran::from(aborted.unwrap()).expect_code(0);
    assert!(site.runs().await);
    site.ends_equal().await
}

async fn a_stop_may_take_longer_than_a_query() -> Result<(), Error> {
    let site = Replicating::up(false).await;
    let (origin, replica) = (&site.source.nodes()[0], site.replica());
    site.stop.store(true, Ordering::Relaxed);
    // Only the replica sleeps, and for longer than the 60 s that a query gets.
    let slow = format!(
        "CREATE TABLE slow (id INT PRIMARY KEY, v INT); INSERT INTO slow VALUES (1, 0); SET binlog_format = STATEMENT; \
         UPDATE slow SET v = IF(@@port = {}, SLEEP(80), 0) + 1",
        replica.port()
    );
    origin.execute_in("shop", &slow).await?;
    let sleeps = "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User sleep'";
    until("the thread sleeps", async || replica.value(sleeps).await.unwrap().as_deref() == Some("1")).await;
    let mut apply = program();
    apply.arg("--config").arg(site.cluster.schema_toml()).args([
        "apply",
        "--yes",
        "-e",
        "ALTER TABLE shop.orders ADD a INT",
    ]);
    let ran = crate::support::Ran::from(tokio::process::Command::from(apply).output().await.unwrap());
    assert_says(&ran.expect_code(0), &["to finish its transaction"]);
    assert!(site.runs().await);
    Ok(())
}
