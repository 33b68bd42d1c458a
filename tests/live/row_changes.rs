//! How row changes are read and counted, when they stay atomic, and how they go on where the journal lacks their text.

use galera_schema::dml::bracketed;
use galera_schema::sandbox::{Error, Sandbox};
use galera_schema::sql::Dialect;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use crate::faults::after;
use crate::folders::{assert_says, value};
use crate::referee::shapes::Dice;
use crate::resume::{Running, quick_config};
use crate::shadow_table::{loaded, schema_under};
use crate::support::{Ran, Test, schema, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, conditions_are_read_as_the_server_reads_them),
        test!(Full, each_table_of_a_delete_is_counted),
        test!(Full, the_rows_that_match_are_weighed),
        test!(Long, a_wrong_estimate_does_not_pass_the_limit),
        test!(Full, clients_of_another_table_leave_a_statement_atomic),
        test!(Long, a_withheld_text_is_read_from_its_file),
        test!(Full, long_and_deep_statements_run),
    ]
}

const DATABASE: &str = "row_changes";

fn command<'a>(name: &'a str, sql: &'a str) -> [&'a str; 5] {
    [name, "-D", DATABASE, "-e", sql]
}

fn apply(sandbox: &Sandbox, policy: &str, sql: &str) -> Ran {
    schema_under(sandbox, policy, &[&command("apply", sql)[..], &["--yes", "--format", "ndjson"]].concat())
}

/// The chunks that a run's events report.
fn chunks(ran: &Ran) -> u64 {
    let events = ran.stdout.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    events.filter_map(|event| event["chunks"].as_u64()).sum()
}

fn expression(dice: &mut Dice, depth: usize) -> String {
    #[rustfmt::skip]
    const BETWEEN_TWO: &[&str] = &[
        "AND", "&&", "OR", "||", "XOR", "=", "<>", "<=>", "<", ">=", "|", "&", "^", "<<", ">>", "+", "-", "*", "DIV", "MOD", "%",
        "LIKE", "NOT LIKE", "BETWEEN 1 AND", "NOT BETWEEN a AND",
    ];
    match if depth == 0 { 0 } else { dice.below(7) } {
        0 => dice.one_of(&["a", "b", "c", "1", "2"]).to_owned(),
        1 => format!("{} {}", dice.one_of(&["NOT", "!", "-", "~", "BINARY"]), expression(dice, depth - 1)),
        2 => format!("{} {}", expression(dice, depth - 1), dice.one_of(&["IS NULL", "IS NOT TRUE", "IN (1, b)"])),
        _ => format!("{} {} {}", expression(dice, depth - 1), dice.one_of(BETWEEN_TWO), expression(dice, depth - 1)),
    }
}

async fn long_and_deep_statements_run() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, DATABASE, "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t SELECT seq FROM seq_1_to_9").await;
    let (config, file) = (sandbox.schema_toml(), sandbox.dir().join("deep.sql"));
    let (config, file) = (config.as_path(), file.to_str().unwrap());
    let long = |id: u32| format!("DELETE FROM t WHERE {}id = {id};\n", "id = 0 OR ".repeat(20_000));
    let deep = |id: u32, depth| {
        format!("DELETE FROM t WHERE {}id = {id}{};\n", "(".repeat(depth), " OR id = 0)".repeat(depth))
    };
    std::fs::write(file, deep(2, 1000)).unwrap();
    schema_with(config, &["apply", "--yes", "-D", DATABASE, file]).expect_code(0);
    assert_eq!(value(&sandbox, &format!("SELECT COUNT(*) FROM {DATABASE}.t WHERE id = 2")).await?, "0");
    let (begins, ends) = ("BEGIN ".repeat(2000), " END;".repeat(2000));
    let block = format!("DELIMITER $$\nBEGIN NOT ATOMIC {begins}DELETE FROM t WHERE id = 3;{ends} END$$\n");
    std::fs::write(file, long(1) + &deep(2, 150) + &block).unwrap();
    schema_with(config, &["apply", "--yes", "-D", DATABASE, file]).expect_code(0);

    std::fs::write(file, long(4) + &deep(5, 1000)).unwrap();
    let (login, source) = (format!("--defaults-file={}", sandbox.app_cnf().display()), format!("source {file}"));
    let client = ["/usr/bin/mariadb", &login, "-h{host}", "-P{port}", DATABASE, "-e", &source];
    schema_with(config, &[&["migrate", "--yes", "--"], &client[..]].concat()).expect_code(0);
    assert_eq!(value(&sandbox, &format!("SELECT GROUP_CONCAT(id) FROM {DATABASE}.t")).await?, "6,7,8,9");

    let found = schema_with(config, &["uses", &format!("{DATABASE}.t.id"), "--queries", file]).expect_code(0);
    assert_says(&found, &["DELETE FROM t WHERE id = ? OR"]);
    Ok(())
}

async fn conditions_are_read_as_the_server_reads_them() -> Result<(), Error> {
    let sandbox = shared().await;
    let values = "CREATE TABLE t (a INT, b INT, c INT, id SERIAL PRIMARY KEY); INSERT INTO t (a, b, c) SELECT NULLIF(seq % 5, 4), \
                  NULLIF(seq DIV 5 % 5, 4), NULLIF(seq DIV 25, 4) FROM seq_0_to_124";
    loaded(&sandbox, DATABASE, values).await;
    let mut session = sandbox.nodes()[0].connect().await?;
    let (dice, mut compared) = (&mut Dice(1), 0);
    for mode in ["", "PIPES_AS_CONCAT", "HIGH_NOT_PRECEDENCE", "ORACLE"] {
        session.query_drop(format!("SET sql_mode = '{mode}'")).await.unwrap();
        let dialect = Dialect::new("10.11.19".parse().unwrap()).with_sql_mode(mode);
        for written in (0..500).map(|_| expression(dice, 3)) {
            let query = |expression: &str| format!("SELECT CONCAT({expression}) FROM {DATABASE}.t ORDER BY id");
            // Many drawn texts are no SQL, and some overflow.
            let Ok(expected) = session.query::<Option<Vec<u8>>, _>(query(&written)).await else { continue };
            let read = bracketed(&written, dialect).unwrap_or_else(|| panic!("{mode}: {written}"));
            // ORACLE has no `%`, which is how sqlparser prints MOD.
            let found = session.query::<Option<Vec<u8>>, _>(query(&read.replace('%', "MOD"))).await.ok();
            assert!(found == Some(expected), "{mode}: {written} is read as {read}");
            compared += 1;
        }
    }
    assert!(compared > 1000, "{compared}");
    Ok(())
}

async fn each_table_of_a_delete_is_counted() -> Result<(), Error> {
    let sandbox = shared().await;
    let tables = "CREATE TABLE doc (id INT PRIMARY KEY); INSERT INTO doc SELECT seq FROM seq_1_to_10;
        CREATE TABLE attr (id INT PRIMARY KEY, doc INT, KEY (doc)); INSERT INTO attr SELECT seq, 1 + seq % 10 FROM seq_1_to_60000;
        ANALYZE TABLE doc, attr";
    loaded(&sandbox, DATABASE, tables).await;
    let plan = |sql| schema(&sandbox, &command("plan", sql));
    let both = plan("DELETE d, a FROM doc d JOIN attr a ON a.doc = d.id WHERE d.id <= 3").expect_code(0);
    assert_says(&both, &["doc: about 3 match", "attr: about 18,000 match"]);
    let pairs = plan("DELETE a, b FROM attr a JOIN attr b ON b.id = a.id + 30000 WHERE a.id < 30000").expect_code(1);
    assert_says(&pairs, &["about 59,998 match", "one DELETE for each table"]);
    Ok(())
}

async fn the_rows_that_match_are_weighed() -> Result<(), Error> {
    let sandbox = shared().await;
    let tables = "CREATE TABLE mail (id INT PRIMARY KEY, age INT, body LONGBLOB, KEY (age));
        INSERT INTO mail SELECT seq, seq <= 80, IF(seq <= 80, REPEAT('x', 200000), '') FROM seq_1_to_20000; ANALYZE TABLE mail";
    loaded(&sandbox, DATABASE, tables).await;
    // 16 MB, of which a chunk holds 4.
    assert_eq!(chunks(&apply(&sandbox, "", "DELETE FROM mail WHERE age = 1").expect_code(0)), 4);
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM row_changes.mail").await?, "19920");
    Ok(())
}

async fn a_wrong_estimate_does_not_pass_the_limit() -> Result<(), Error> {
    let sandbox = shared().await;
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, k INT, n INT DEFAULT 0, KEY (k)); INSERT INTO t (id, k) SELECT seq, seq FROM \
                  seq_1_to_52000; ANALYZE TABLE t";
    loaded(&sandbox, DATABASE, tables).await;
    // No row has that value while the plan is made.
    let ran = apply(&sandbox, "", "UPDATE t SET k = 0; UPDATE t SET n = 1 WHERE k = 0 ORDER BY n").expect_code(6);
    assert_says(&ran, &["Its transaction changes 52,000 rows, more than the plan expected", "ORDER BY"]);
    assert_eq!(value(&sandbox, "SELECT SUM(n) FROM row_changes.t").await?, "0");
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    Ok(())
}

async fn clients_of_another_table_leave_a_statement_atomic() -> Result<(), Error> {
    let sandbox = shared().await;
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, u INT UNIQUE); INSERT INTO t SELECT seq, seq FROM seq_1_to_600; ANALYZE TABLE t;
        CREATE TABLE other (id INT PRIMARY KEY)";
    loaded(&sandbox, DATABASE, tables).await;
    let mut clients = Vec::new();
    for id in 0..6 {
        let mut client = sandbox.nodes()[0].connect().await?;
        client.query_drop(format!("USE {DATABASE}; BEGIN; INSERT INTO other VALUES ({id})")).await.unwrap();
        clients.push(client);
    }
    assert_says(&apply(&sandbox, "", "UPDATE t SET u = 1000 + id % 599").expect_code(5), &["Duplicate entry"]);
    for mut client in clients {
        client.query_drop("ROLLBACK").await.unwrap();
    }
    assert_eq!(value(&sandbox, "SELECT MAX(u) FROM row_changes.t").await?, "600");
    Ok(())
}

async fn a_withheld_text_is_read_from_its_file() -> Result<(), Error> {
    let sandbox = shared().await;
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, password CHAR(9), n INT); INSERT INTO t SELECT seq, '', 0 FROM seq_1_to_10000; \
                  ANALYZE TABLE t; CREATE TRIGGER skips_trial BEFORE UPDATE ON t FOR EACH ROW DO 0";
    loaded(&sandbox, DATABASE, tables).await;
    let (config, file) = (quick_config(&sandbox), tempfile::Builder::new().suffix(".sql").tempfile().unwrap());
    let policy = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, policy.replace("max_stall = \"5s\"", "max_stall = \"1ms\"")).unwrap();
    let sql = "UPDATE t SET n = n + 1, password = 'hunter2'";
    std::fs::write(&file, sql).unwrap();
    let path = file.path().to_str().unwrap();
    let run = Running::in_step(config.path(), &["apply", "--yes", "--throttle", "1%", "-D", DATABASE, path]);
    let run = after(run, "rows_started", 1).await;
    let changed = async || value(&sandbox, "SELECT SUM(n) FROM row_changes.t").await.unwrap();
    until("a chunk has committed", async || changed().await != "0").await;
    run.signal(Signal::SIGTERM);
    assert_eq!(run.end(), 6);
    assert_ne!(changed().await, "10000", "the run has stopped half-way");
    assert_eq!(value(&sandbox, "SELECT COUNT(*) FROM galera_schema.run WHERE plan LIKE '%hunter2%'").await?, "0");

    std::fs::write(&file, sql.replace("+ 1", "+ 2")).unwrap();
    let edited = schema_with(config.path(), &["resume", "--yes"]).expect_code(6);
    assert_says(&edited, &["is missing or has changed", "This one has begun", "`id` > "]);
    std::fs::write(&file, sql).unwrap();
    let run = after(Running::in_step(config.path(), &["resume", "--yes"]), "rows_started", 1).await;
    schema_with(config.path(), &["throttle", "100%"]).expect_code(0);
    assert_eq!(run.end(), 0);
    assert_eq!(
        value(&sandbox, "SELECT COUNT(*) FROM row_changes.t WHERE n = 1 AND password = 'hunter2'").await?,
        "10000"
    );
    Ok(())
}
