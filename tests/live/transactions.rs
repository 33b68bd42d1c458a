//! The transactions of a run: what commits together, under which isolation level, and with which clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use tempfile::NamedTempFile;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::faults::after;
use crate::folders::{assert_says, value};
use crate::resume::Running;
use crate::running::assert_same_rows;
use crate::shadow_table::loaded;
use crate::support::relay::listen;
use crate::support::{POLICY, Ran, Test, program, schema, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_dumps_header_begins_no_bulk_insert),
        test!(Full, our_triggers_begin_no_bulk_insert_for_a_client),
        test!(Full, a_procedure_may_read_an_aria_table),
        test!(Quick, a_lost_abort_commits_no_part_of_a_transaction),
        test!(Full, a_recount_waits_for_the_rows_that_it_reads),
        test!(Full, an_archive_deletes_by_the_clock_of_its_copy),
        test!(Full, an_archive_keeps_its_clock_over_a_stop),
        test!(Full, an_archive_of_a_tool_keeps_its_clock),
    ]
}

const DATABASE: &str = "transactions";
/// Under this policy 1,000 rows are too many for one transaction.
const CHUNKS: &str = "max_stall = \"1ms\"";

fn apply(sql: &str) -> [&str; 6] {
    ["apply", "--yes", "-D", DATABASE, "-e", sql]
}

fn config(sandbox: &Sandbox, policy: &str) -> NamedTempFile {
    let toml = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let file = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    std::fs::write(&file, format!("{}{POLICY}{policy}\n", toml.split_once("[policy]").unwrap().0)).unwrap();
    file
}

async fn a_dumps_header_begins_no_bulk_insert() -> Result<(), Error> {
    const HEADER: &str = "SET foreign_key_checks = 0; SET unique_checks = 0";
    const SEED: &str = "INSERT INTO country VALUES (1), (2); INSERT IGNORE INTO role VALUES (1), (2)";
    const TABLES: &str =
        "CREATE TABLE country (id INT PRIMARY KEY); CREATE TABLE role LIKE country; INSERT INTO role VALUES (1)";
    let sandbox = shared().await;
    let rows = async || {
        assert_same_rows(&sandbox, "transactions.country").await;
        assert_same_rows(&sandbox, "transactions.role").await;
        value(&sandbox, "SELECT (SELECT COUNT(*) FROM transactions.country) + (SELECT COUNT(*) FROM transactions.role)")
            .await
    };
    for seed in [SEED, &format!("BEGIN; {SEED}; COMMIT")] {
        loaded(&sandbox, DATABASE, TABLES).await;
        // The first progress mark must meet an empty table too.
        sandbox.nodes()[0].execute("DROP TABLE IF EXISTS galera_schema.change_mark").await?;
        schema(&sandbox, &apply(&format!("{HEADER}; {seed}"))).expect_code(0);
        assert_eq!(rows().await?, "4", "{seed}");
    }
    // As with the plain client, a statement that fails leaves the one before it.
    loaded(&sandbox, DATABASE, TABLES).await;
    let failed = schema(&sandbox, &apply(&format!("{HEADER}; {}", SEED.replace("IGNORE ", "")))).expect_code(6);
    assert_says(&failed, &["Duplicate entry"]);
    assert_eq!(rows().await?, "3");
    sandbox.nodes()[0].execute("DELETE FROM transactions.role").await?;
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    assert_eq!(rows().await?, "4");
    Ok(())
}

async fn our_triggers_begin_no_bulk_insert_for_a_client() -> Result<(), Error> {
    const TABLE: &str =
        "CREATE TABLE t (id INT PRIMARY KEY, a INT); INSERT INTO t SELECT seq, seq FROM seq_1_to_3000; ANALYZE TABLE t";
    const DUMP: &str =
        "SET foreign_key_checks = 0, unique_checks = 0; INSERT IGNORE INTO t (id) VALUES (0), (1), (3001)";
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, TABLE).await;
    let (config, fill) =
        (config(&sandbox, CHUNKS), apply("ALTER TABLE t ADD b INT; UPDATE t SET b = a; ALTER TABLE t DROP a"));
    let run = after(Running::in_step(config.path(), &fill), "rows_finished", 1).await;
    run.signal(Signal::SIGTERM);
    assert_eq!(run.end(), 6);
    // The client's write must meet an empty table, as on a cluster's first watch.
    sandbox.nodes()[0].execute("TRUNCATE galera_schema.written_key").await?;
    sandbox.nodes()[0].execute_in(DATABASE, DUMP).await?;
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM transactions.t").await?, "3002");
    assert_same_rows(&sandbox, "transactions.t").await;
    assert_ne!(value(&sandbox, "SELECT COUNT(*) FROM galera_schema.written_key").await?, "0");
    schema_with(config.path(), &["abort", "--yes"]).expect_code(0);
    Ok(())
}

async fn a_procedure_may_read_an_aria_table() -> Result<(), Error> {
    const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, a INT); INSERT INTO t VALUES (1, 0); \
        CREATE PROCEDURE p() UPDATE t SET a = a + 1 + (SELECT COUNT(*) FROM mysql.db WHERE db = '')";
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, TABLES).await;
    schema(&sandbox, &apply("CALL p()")).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT a FROM transactions.t").await?, "1");
    Ok(())
}

/// Passes a session on, and rolls its transaction back once, just before `words`. So the server treats an abort that it loses.
async fn lose_abort(client: TcpStream, port: u16, words: &str, is_lost: Arc<AtomicBool>) -> std::io::Result<()> {
    let server = TcpStream::connect(("127.0.0.1", port)).await?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    let ((mut from_client, mut to_client), (mut from_server, mut to_server)) =
        (client.into_split(), server.into_split());
    tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
    loop {
        let header = from_client.read_u32_le().await?;
        let mut payload = vec![0; header as usize & 0xFF_FFFF];
        from_client.read_exact(&mut payload).await?;
        // A statement begins after the byte of its command, or after another one.
        let begins_statement = |at: usize| at == 1 || payload[..at].ends_with(b"; ");
        let place = (1..payload.len()).find(|at| payload[*at..].starts_with(words.as_bytes()) && begins_statement(*at));
        if let Some(at) = place
            && !is_lost.swap(true, Ordering::SeqCst)
        {
            payload.splice(at..at, *b"ROLLBACK; ");
        }
        let header = header & 0xFF00_0000 | u32::try_from(payload.len()).unwrap();
        to_server.write_all(&[&header.to_le_bytes()[..], &payload].concat()).await?;
    }
}

async fn a_lost_abort_commits_no_part_of_a_transaction() -> Result<(), Error> {
    const TABLES: &str =
        "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT seq, 1 FROM seq_1_to_1500; ANALYZE TABLE t;
        CREATE TABLE old LIKE t";
    const SUMS: &str =
        "SELECT CONCAT_WS(' ', (SELECT SUM(n) FROM transactions.t), (SELECT SUM(n) FROM transactions.old))";
    const ARCHIVE: &str = "INSERT INTO old SELECT * FROM t WHERE id > 1; DELETE FROM t WHERE id > 1";
    const TRANSFER: &str = "BEGIN; INSERT INTO old VALUES (1, 5); INSERT INTO t VALUES (0, -5); COMMIT";
    let sandbox = shared().await;
    for (sql, words, sums) in [
        (ARCHIVE, "DELETE FROM t", "1 1499"),
        (ARCHIVE, "UPDATE `galera_schema`.change_mark", "1 1499"),
        (TRANSFER, "INSERT INTO t", "1495 5"),
        (TRANSFER, "INSERT INTO `galera_schema`.run ", "1495 5"),
    ] {
        loaded(&sandbox, DATABASE, TABLES).await;
        let (config, is_lost) = (config(&sandbox, CHUNKS), Arc::new(AtomicBool::new(false)));
        let mut toml = std::fs::read_to_string(&config).unwrap();
        for port in sandbox.nodes().iter().map(Node::port) {
            let is_lost = Arc::clone(&is_lost);
            let address = listen(move |client| lose_abort(client, port, words, Arc::clone(&is_lost))).await;
            toml = toml.replace(&format!("127.0.0.1:{port}\""), &format!("{address}\""));
        }
        std::fs::write(&config, toml).unwrap();
        let mut run = tokio::process::Command::from(program());
        Ran::from(run.arg("--config").arg(config.path()).args(apply(sql)).output().await.unwrap()).expect_code(0);
        assert!(is_lost.load(Ordering::SeqCst), "{words}");
        assert_eq!(value(&sandbox, SUMS).await?, sums, "{words}");
    }
    Ok(())
}

/// Under READ COMMITTED the subquery would read past the client's row.
async fn a_recount_waits_for_the_rows_that_it_reads() -> Result<(), Error> {
    const WAITS: &str = "SELECT COUNT(*) FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'";
    // A new column needs no fence on `comment`, for which the client would have to end first.
    const RECOUNT: &str =
        "ALTER TABLE post ADD n INT; UPDATE post SET n = (SELECT COUNT(*) FROM comment WHERE comment.post = post.id)";
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    for (rows, policy) in [(10, ""), (1500, CHUNKS)] {
        // The trigger spares the chunks their trial, which would wait in their place.
        let tables = format!(
            "CREATE TABLE post (id INT PRIMARY KEY); INSERT INTO post SELECT seq FROM seq_1_to_{rows}; ANALYZE TABLE post;
             CREATE TABLE comment (id INT PRIMARY KEY, post INT, KEY (post)); CREATE TRIGGER idle BEFORE INSERT ON post FOR EACH ROW DO 0"
        );
        loaded(&sandbox, DATABASE, &tables).await;
        let mut client = node.connect().await?;
        client.query_drop("BEGIN; INSERT INTO transactions.comment VALUES (1, 5)").await.unwrap();
        let config = config(&sandbox, policy);
        let run = after(Running::start(config.path(), &apply(RECOUNT)), "rows_started", 1).await;
        until("the recount waits", async || {
            // The server renews this table only after 0.1 s without a reader.
            tokio::time::sleep(std::time::Duration::from_millis(150)).await;
            node.value(WAITS).await.unwrap().as_deref() == Some("1")
        })
        .await;
        client.query_drop("COMMIT").await.unwrap();
        assert_eq!(run.end(), 0);
        assert_eq!(value(&sandbox, "SELECT SUM(n) FROM transactions.post").await?, "1");
    }
    Ok(())
}

/// Loads visits of which 1,200 are old. A further one comes of age every 50 ms, for two minutes.
async fn load_visits(sandbox: &Sandbox) {
    let tables = "CREATE TABLE visit (id INT PRIMARY KEY, seen DATETIME(6)); CREATE TABLE old LIKE visit; CREATE TABLE pause (n INT KEY);
        INSERT INTO visit SELECT seq, NOW(6) + INTERVAL (CAST(seq AS SIGNED) - 1200) * 50000 MICROSECOND FROM seq_1_to_3600;
        ANALYZE TABLE visit; CREATE VIEW due AS SELECT * FROM visit WHERE seen < NOW(6)";
    loaded(sandbox, DATABASE, tables).await;
}

const ARCHIVE_BY_AGE: &str = "INSERT INTO old SELECT * FROM visit WHERE seen < NOW(6); INSERT INTO pause VALUES (SLEEP(0.2)); \
    DELETE FROM visit WHERE seen < NOW(6)";

async fn assert_each_visit_is_kept_once(sandbox: &Sandbox, case: &str) -> Result<(), Error> {
    let counts = "SELECT CONCAT_WS(' ', COUNT(*), COUNT(DISTINCT id), SUM(is_old) >= 1199, MAX(id) > MAX(id * is_old)) FROM \
                  (SELECT id, 0 AS is_old FROM transactions.visit UNION ALL SELECT id, 1 FROM transactions.old) AS visits";
    assert_eq!(value(sandbox, counts).await?, "3600 3600 1 1", "{case}");
    Ok(())
}

async fn an_archive_deletes_by_the_clock_of_its_copy() -> Result<(), Error> {
    let sandbox = shared().await;
    for (policy, sql) in [
        (CHUNKS, ARCHIVE_BY_AGE.to_owned()),
        ("", ARCHIVE_BY_AGE.replace("NOW", "SYSDATE")),
        ("", ARCHIVE_BY_AGE.replacen("visit WHERE seen < NOW(6)", "due", 1)),
        ("", format!("BEGIN; {ARCHIVE_BY_AGE}; COMMIT")),
    ] {
        load_visits(&sandbox).await;
        let accepting = [&apply(&sql)[..], &["--accept", "writes-rejected"]].concat();
        schema_with(config(&sandbox, policy).path(), &accepting).expect_code(0);
        assert_each_visit_is_kept_once(&sandbox, &sql).await?;
    }
    Ok(())
}

async fn an_archive_keeps_its_clock_over_a_stop() -> Result<(), Error> {
    let sandbox = shared().await;
    load_visits(&sandbox).await;
    let config = config(&sandbox, "");
    let run = after(Running::in_step(config.path(), &apply(ARCHIVE_BY_AGE)), "rows_finished", 1).await;
    run.signal(Signal::SIGTERM);
    assert_eq!(run.end(), 6);
    assert_eq!(
        value(&sandbox, "SELECT COUNT(*) FROM transactions.visit").await?,
        "3600",
        "it has stopped before the DELETE"
    );
    schema_with(config.path(), &["resume", "--yes"]).expect_code(0);
    assert_each_visit_is_kept_once(&sandbox, "after resume").await
}

async fn an_archive_of_a_tool_keeps_its_clock() -> Result<(), Error> {
    let sandbox = shared().await;
    let account = format!("--defaults-file={}", sandbox.app_cnf().display());
    let sql = format!(
        "{ARCHIVE_BY_AGE}; SELECT IF(ROW_COUNT() >= 1199 AND NOW(6) > SYSDATE(6) - INTERVAL 0.1 SECOND, 'runs again', 0)"
    );
    for policy in ["", CHUNKS] {
        load_visits(&sandbox).await;
        let tool = [
            "migrate",
            "--yes",
            "--",
            "/usr/bin/mariadb",
            &account,
            "-h{host}",
            "-P{port}",
            "-N",
            DATABASE,
            "-e",
            &sql,
        ];
        let accepting = [&tool[..1], &["--accept", "large-write-set,writes-rejected"], &tool[1..]].concat();
        let ran = schema_with(config(&sandbox, policy).path(), &accepting).expect_code(0);
        assert!(ran.stdout.contains("runs again"), "{}", ran.stdout);
        assert_each_visit_is_kept_once(&sandbox, policy).await?;
    }
    Ok(())
}
