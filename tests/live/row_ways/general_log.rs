//! For drawn small migrations, the general log of a run's session is that of the plain client, apart from [`OURS`].

use galera_schema::sandbox::{Node, Sandbox};
use galera_schema::sql::{Dialect, ServerVersion, split};
use mysql_async::prelude::Queryable;
use regex::Regex;

use crate::referee::servers::{DATABASE, Trouble, load, mariadb};
use crate::referee::shapes::Dice;
use crate::support::{Test, all_caught_up, program, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Full, both_doors_send_what_the_plain_client_sends)]
}

const SEEDS: u64 = 6;
/// All that a run may add. None of it changes a user's row, an isolation level, or what a statement computes.
const OURS: &str = r"(?x)
      galera_schema | ^IF\ ROW_COUNT\(\) | ^END\ IF$                      # the progress mark
    | ^SELECT\  | ^DO\ 0$ | ^EXPLAIN\  | ^EXECUTE\ IMMEDIATE\ _utf8mb4\ x'4558504c41494e   # reads, and EXPLAIN
    | ^USE\  | ^SET\ NAMES\ utf8mb4$ | ^SET\ SESSION\ (wsrep_sync_wait|character_set_client)\ =   # the session's start
    | ^SET\ SESSION\ autocommit\ =\ 1";
const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT, note TEXT);
    INSERT INTO t (id, n) SELECT seq, seq % 10 FROM seq_1_to_3000;
    CREATE TABLE kind (id INT PRIMARY KEY, n INT); INSERT INTO kind SELECT seq, seq FROM seq_0_to_9;
    CREATE TABLE log (id INT AUTO_INCREMENT PRIMARY KEY, n INT);";
/// Each migration begins with this, by which its session is found.
const FIRST: &str = "SET @step = 2";
const SETTINGS: &[&str] = &[
    "SET @step = @step + 1",
    "SET SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE",
    "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
    "SET sql_mode = 'ANSI_QUOTES'",
];
/// In lower case, so that they are not taken for the run's own.
const QUERIES: &[&str] = &["select n from kind where id = 3 for update", "do sleep(0.01)", "select count(*) from log"];
const CHANGES: &[&str] = &[
    "UPDATE t SET n = 5",
    "UPDATE t SET n = n + @step WHERE id % 2",
    "update t set note = 'none'  where note is null",
    "UPDATE t JOIN kind ON kind.id = t.n SET t.note = kind.n",
    "UPDATE kind SET n = (SELECT COUNT(*) FROM t WHERE t.n = kind.id)",
    "DELETE FROM t WHERE n > 6",
    "DELETE FROM kind WHERE NOT EXISTS (SELECT 1 FROM t WHERE t.n = kind.id)",
    "DELETE FROM t WHERE n = 1 ORDER BY id DESC LIMIT 20",
    "INSERT INTO log (n) VALUES (@step), (7)",
    "INSERT INTO log (n) SELECT n FROM t WHERE id < 1500",
    "INSERT INTO kind VALUES (1, 1) ON DUPLICATE KEY UPDATE n = n + 1",
    "REPLACE INTO kind VALUES (2, @step)",
];

fn drawn(seed: u64) -> String {
    let dice = &mut Dice(seed);
    let steps = (0..6).map(|_| match dice.one_of(&["setting", "change", "change", "transaction"]) {
        "setting" => format!("{};\n", dice.one_of(SETTINGS)),
        "change" => format!("{};\n", dice.one_of(CHANGES)),
        _ => {
            let statements = [QUERIES, CHANGES, QUERIES, CHANGES, QUERIES].map(|all| dice.one_of(all));
            format!("BEGIN;\n{};\nCOMMIT;\n", statements.join(";\n"))
        }
    });
    // A SET after the last change would have no effect, and is not sent.
    format!("{FIRST};\n{}DELETE FROM log WHERE n = @step;\n", String::from_iter(steps))
}

/// The statements of the last session that has begun the migration, with BEGIN and COMMIT around each transaction.
async fn logged(node: &Node, send: impl AsyncFnOnce()) -> Result<Vec<String>, Trouble> {
    node.execute("SET wsrep_on = 0; TRUNCATE mysql.general_log; SET GLOBAL log_output = 'TABLE', general_log = 1")
        .await?;
    send().await;
    let mut conn = node.connect().await?;
    conn.query_drop("SET GLOBAL general_log = 0, log_output = DEFAULT").await?;
    let session = format!("SELECT MAX(thread_id) FROM mysql.general_log WHERE argument = '{FIRST}'");
    let packets: Vec<String> = conn
        .query(format!(
            "SELECT argument FROM mysql.general_log WHERE command_type = 'Query' AND thread_id = ({session})"
        ))
        .await?;
    conn.disconnect().await?;

    let (ours, begins) = (Regex::new(OURS)?, Regex::new("^(BEGIN|START TRANSACTION)$|^SET SESSION autocommit = 0")?);
    let (mut sent, mut is_open) = (Vec::new(), false);
    for packet in &packets {
        for statement in split(packet, &Dialect::new(ServerVersion::new(10, 11, 0))).statements() {
            let sql = statement.text.trim();
            if begins.is_match(sql) {
                sent.extend((!std::mem::replace(&mut is_open, true)).then(|| "BEGIN".to_owned()));
            } else if sql.starts_with("COMMIT") {
                is_open = false;
                sent.push("COMMIT".to_owned());
            } else if !ours.is_match(sql) {
                let commits_alone = !is_open && !sql.starts_with("SET ");
                sent.extend(
                    if commits_alone { vec!["BEGIN", sql, "COMMIT"] } else { vec![sql] }.into_iter().map(String::from),
                );
            }
        }
    }
    Ok(sent)
}

async fn through(sandbox: &Sandbox, words: &[&str]) -> Result<Vec<String>, Trouble> {
    let node = &sandbox.nodes()[0];
    load(node, TABLES).await?;
    all_caught_up(sandbox).await;
    logged(node, async || {
        let mut command = tokio::process::Command::from(program());
        command.arg("--config").arg(sandbox.schema_toml()).env("MYSQL_HOME", node.client_home());
        let output = command.args(words).output().await.unwrap();
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    })
    .await
}

async fn both_doors_send_what_the_plain_client_sends() -> Result<(), Trouble> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    for sql in (0..SEEDS).map(drawn) {
        load(node, TABLES).await?;
        let plain = logged(node, async || assert_eq!(mariadb(node, &sql).await.unwrap().code, 0)).await?;
        assert!(plain.len() > 6, "{plain:?}");
        assert_eq!(through(&sandbox, &["apply", "--yes", "-D", DATABASE, "-e", &sql]).await?, plain);
        let tool = ["migrate", "--yes", "--", "mariadb", "-h{host}", "-P{port}", DATABASE, "-e", &sql];
        assert_eq!(through(&sandbox, &tool).await?, plain);
    }
    Ok(())
}
