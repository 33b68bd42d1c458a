//! What replicas and change data capture get, and what the plan says to them.

use galera_schema::sandbox::{Options, Sandbox, Scoped, Shape};
use mysql_async::Row;
use mysql_async::prelude::Queryable;

use super::{apply, count};
use crate::sites::backup::{assert_replicates, change_master, end_of_log};
use crate::sites::{Outcome, site};
use crate::support::{Test, database, schema, until};

pub fn tests() -> Vec<Test> {
    vec![test!(Long, the_plan_says_what_readers_of_the_log_will_meet)]
}

/// A statement as Maxwell reads it: a comment ends at the first `*/`, and one that begins with `/*!` is none.
fn without_comments(sql: &str) -> String {
    let (mut seen, mut rest) = (String::new(), sql);
    while let Some((before, after)) = rest.split_once("/*") {
        seen += before;
        rest = if after.starts_with('!') { after } else { after.split_once("*/").unwrap().1 };
    }
    (seen + rest).to_uppercase().split_whitespace().collect::<Vec<_>>().join(" ")
}

/// No node's log shows a form that the parser of Maxwell or of Debezium's MySQL connector rejects (docs/deploy/binary-logs.md).
pub async fn assert_parsers_see_no_addition(sandbox: &Sandbox) {
    const REJECTED: [&str; 5] =
        ["RENAME TABLE IF EXISTS", "ALTER TABLE IF EXISTS", "SET STATEMENT", "DEFAULT (SELECT", "_ABSENT"];
    for node in sandbox.nodes() {
        let query = format!("SHOW BINLOG EVENTS IN '{}'", end_of_log(node).await.0);
        let events: Vec<Row> = node.connect().await.unwrap().query(query).await.unwrap();
        let statements = events.iter().filter(|event| event.get::<String, _>("Event_type").unwrap() == "Query");
        let logged = Vec::from_iter(statements.map(|event| event.get::<String, _>("Info").unwrap()));
        for form in REJECTED {
            // Both skip ANALYZE unread.
            let seen = logged
                .iter()
                .filter(|sql| !sql.contains("ANALYZE TABLE"))
                .find(|sql| without_comments(sql).contains(form));
            assert_eq!(seen, None, "on {}", node.name());
        }
        assert!(logged.iter().any(|sql| sql.contains("99997")));
    }
}

async fn the_plan_says_what_readers_of_the_log_will_meet() -> Outcome {
    const TABLES: &str = "CREATE TABLE customer (id INT PRIMARY KEY); CREATE TABLE log (id INT PRIMARY KEY);
        CREATE TABLE orders (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES customer (id));
        CREATE TRIGGER logged AFTER UPDATE ON orders FOR EACH ROW INSERT INTO log VALUES (1)";
    let extra_my_cnf =
        "server_id = 78\nwsrep_gtid_domain_id = 78\ngtid_domain_id = 79\nreplicate_wild_ignore_table = app.log\n"
            .to_owned();
    let options = Options { nodes: 1, shapes: vec![Shape::NoBalancer], extra_my_cnf, ..Options::default() };
    let (sandbox, second) = tokio::join!(site(&[Shape::NoBalancer]), Scoped::up("second", &options));
    let second = second?;
    let (first, replica) = (&sandbox.nodes()[0], &second.nodes()[0]);
    for cluster in [&sandbox, &second] {
        database(cluster, "app").await;
        cluster.nodes()[0].execute_in("app", TABLES).await?;
    }
    let planned = |sql: &str| schema(&sandbox, &["plan", "--format", "json", "--database", "app", "-e", sql]).stdout;
    let readers = async |wanted: &str| {
        let dumps = "information_schema.processlist WHERE command = 'Binlog Dump'";
        until("the reader is connected", async || count(first, dumps).await == wanted).await;
    };
    assert!(!planned("TRUNCATE log").contains("no TRUNCATE event"));

    let (file, offset) = end_of_log(first).await;
    let mut capture = tokio::process::Command::new("mariadb-binlog");
    capture.env("MYSQL_HOME", first.client_home()).args(["--read-from-remote-server", "--stop-never", &file]);
    let _capture = capture.stdout(std::process::Stdio::null()).kill_on_drop(true).spawn()?;
    readers("1").await;
    assert!(planned("TRUNCATE log").contains("no TRUNCATE event"));

    let position = format!("MASTER_LOG_FILE = '{file}', MASTER_LOG_POS = {offset}, MASTER_USE_GTID = no");
    replica.execute(&format!("DROP TABLE app.log; {}", change_master(&sandbox, first, &position))).await?;
    readers("2").await;
    let add = "ALTER TABLE orders ADD x INT";
    assert!(planned(add).contains("Let such a replica follow n2 or n3"));
    apply(&sandbox, "app", add, &[]).expect_code(0);
    until("the Galera replica has the column", async || {
        assert_replicates(replica).await;
        replica.value("SELECT x FROM app.orders").await.is_ok()
    })
    .await;
    Ok(())
}
