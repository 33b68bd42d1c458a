//! `schema verify --rows`: every type and key, hot rows, what cannot be compared, and the comparison at the end of a run.

#[path = "../../bench/rows/hot.rs"]
mod hot;
mod indexes;
#[path = "../../bench/rows/planted.rs"]
mod planted;
mod runs;

use std::process::Stdio;

use galera_schema::sandbox::{Error, Sandbox};
use hot::{HOT_ROW, Hot};
use mysql_async::prelude::Queryable;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use planted::{ROWS, on_one_node, plants, prepare, reported, take};
use serde_json::{Value, json};

use crate::support::{Ran, Test, database, program, schema, schema_with, shared, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, every_type_and_key_is_found_and_repaired),
        test!(Quick, swapped_unique_values_are_repaired_in_one_transaction),
        test!(Quick, indexes::an_index_that_lacks_rows_is_found),
        test!(Long, indexes::indexes_of_every_kind_raise_no_alarm_under_writes),
        test!(Long, hot_rows_raise_no_alarm_and_hide_no_difference),
        test!(Full, what_statements_cannot_repair_gets_advice),
        test!(Full, a_difference_behind_a_full_checksum_buffer_is_found),
        test!(Quick, what_was_not_compared_is_not_equal),
        test!(Quick, a_stopped_comparison_goes_on_from_its_checkpoint),
        test!(Long, runs::a_run_compares_before_it_is_done),
        test!(Full, runs::a_run_compares_the_others_when_a_node_is_voted_out),
    ]
}

fn answer(sandbox: &Sandbox, arguments: &[&str], code: i32) -> Value {
    let ran = schema(sandbox, &[&["verify", "--rows", "--format", "json"], arguments].concat()).expect_code(code);
    serde_json::from_str(&ran.stdout).unwrap()
}

fn says(text: &str, wanted: &str) {
    assert!(text.contains(wanted), "`{wanted}` is not in:\n{text}");
}

/// Runs statements, separated by `;`, in a new database `d`.
async fn fill(sandbox: &Sandbox, statements: &str) -> Result<(), Error> {
    database(sandbox, "d").await;
    for sql in statements.split(';') {
        sandbox.nodes()[0].execute_in("d", sql).await?;
    }
    Ok(())
}

async fn every_type_and_key_is_found_and_repaired() -> Result<(), Error> {
    let sandbox = shared().await;
    prepare(&sandbox).await;
    let nodes = sandbox.nodes();
    nodes[1].execute("set global time_zone = '+05:45'").await?;
    let equal = schema(&sandbox, &["--read-only", "verify", "--rows", "--format", "json"]);
    nodes[1].execute("set global time_zone = default").await?;
    let equal: Value = serde_json::from_str(&equal.expect_code(0).stdout).unwrap();
    for table in equal["rows"]["tables"].as_array().unwrap() {
        // The ranges leave no row out, and read none twice.
        assert!(!table["object"].as_str().unwrap().starts_with("rows.k") || table["rows"] == ROWS, "{table}");
    }

    let plants = plants();
    for (number, plant) in plants.iter().enumerate() {
        plant.on(&nodes[number % 3], number).await;
    }
    let found = answer(&sandbox, &["--values"], 1);
    let mut rows = reported(&found);
    for (number, plant) in plants.iter().enumerate() {
        assert!(take(&mut rows, &plant.expected(&nodes[number % 3], number)), "{plant:?} is not among {rows:?}");
    }
    assert_eq!(rows, [] as [Value; 0]);

    for node in nodes {
        let mut conn = node.connect().await?;
        let all = found["differences"].as_array().unwrap().iter().flat_map(|row| row["repair"].as_array().unwrap());
        for sql in all.filter(|repair| repair["node"] == node.name()).map(|repair| repair["sql"].as_str().unwrap()) {
            conn.query_drop(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
        }
    }
    let by_state_transfer = ["blobs", "history", "by_transaction"];
    let mut left = reported(&answer(&sandbox, &[], 1));
    for (number, plant) in plants.iter().enumerate().filter(|(_, plant)| by_state_transfer.contains(&plant.table)) {
        assert!(take(&mut left, &plant.expected(&nodes[number % 3], number)), "{plant:?}");
    }
    assert_eq!(left, [] as [Value; 0]);
    Ok(())
}

async fn swapped_unique_values_are_repaired_in_one_transaction() -> Result<(), Error> {
    let sandbox = shared().await;
    let table =
        "create table u (id int primary key, e varchar(9) unique); insert into u values (1, 'a'), (2, 'b'), (3, 'c')";
    fill(&sandbox, table).await?;
    let node = &sandbox.nodes()[1];
    let swap = "update u set e = 't' where id = 1; update u set e = 'a' where id = 2; update u set e = 'b' where id = 1; \
                update u set id = 4 where id = 3";
    on_one_node(node, "d", swap).await;
    let page = schema(&sandbox, &["verify", "--rows", "--values", "d.u"]).expect_code(1).stdout;
    let lines = page.lines().map(str::trim).skip_while(|line| !line.starts_with("-- on n2"));
    let script: Vec<&str> = lines.filter(|line| line.ends_with(';')).collect();
    assert_eq!((script.get(1), script.last()), (Some(&"START TRANSACTION;"), Some(&"COMMIT;")), "{page}");
    let mut conn = node.connect().await?;
    for sql in script {
        conn.query_drop(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
    schema(&sandbox, &["verify", "--rows", "d.u"]).expect_code(0);
    Ok(())
}

async fn hot_rows_raise_no_alarm_and_hide_no_difference() -> Result<(), Error> {
    let sandbox = shared().await;
    prepare(&sandbox).await;
    let hot = Hot::start(&sandbox, 1_000).await;
    let written = ["rows.types", "rows.parts", "rows.queue", "rows.keyless", "rows.history"];
    for _ in 0..5 {
        answer(&sandbox, &written, 0);
    }
    let sql = format!("update types set last = 9, changed = changed where id = {HOT_ROW}");
    on_one_node(&sandbox.nodes()[2], "rows", &sql).await;
    let found = answer(&sandbox, &written, 1);
    assert!(hot.stop().await > 0.0);
    assert_eq!(reported(&found), [json!(["rows.types", HOT_ROW.to_string(), ["last"], ["n3"]])]);
    Ok(())
}

async fn what_statements_cannot_repair_gets_advice() -> Result<(), Error> {
    let sandbox = shared().await;
    let tables = "create table own (id int primary key) engine = MyISAM; insert into own values (1); \
        create table many (id int primary key); create table split (id int primary key, v int); insert into split values (1, 1); \
        create table fires (id int primary key); create trigger r after delete on fires for each row delete from split; \
        create table `a``b.c` (`k``` varchar(9) primary key, v varchar(20)); insert into `a``b.c` values ('a', 'right value'); \
        create sequence s increment by 0; create view v as select rand() as r";
    fill(&sandbox, tables).await?;
    let nodes = sandbox.nodes();
    on_one_node(&nodes[1], "d", "insert into many select seq from seq_1_to_8000; update split set v = 2").await;
    let changes = "update split set v = 3; insert into fires values (1); update `a``b.c` set v = 'wrong value'";
    on_one_node(&nodes[2], "d", changes).await;
    let metrics = sandbox.dir().join("verify.prom");
    let page =
        schema(&sandbox, &["verify", "--rows", "d", "--metrics", metrics.to_str().unwrap()]).expect_code(1).stdout;
    for wanted in [
        "not replicated: d.own has the engine MyISAM.",
        "Galera does not replicate MyISAM.",
        "rows of d.many: more than 1,000 different",
        "too many rows differ. If the majority has the right rows, give n2 a full state transfer",
        "id = 1: column v differs: n1 | n2 | n3",
        "no majority of the nodes agrees on a row. Decide which node",
        "id = 1: is on n3; missing on n1, n2",
        "a statement would fire its triggers",
        "k` = 'a': column v differs: n1, n2 | n3",
        "in 5 of 5 tables",
    ] {
        says(&page, wanted);
    }
    assert!(!page.contains("DELETE FROM"), "{page}");
    let metrics = std::fs::read_to_string(metrics).unwrap();
    says(&metrics, "galera_schema_verify_exit_code 1\n");
    says(&metrics, "galera_schema_verify_rows_different{table=\"d.split\"} 1\n");

    let plain = page + &answer(&sandbox, &["d.a`b.c"], 1).to_string();
    // The second is the hexadecimal of `right`.
    assert!(!plain.contains("t value") && !plain.contains("7269676874") && !plain.contains("g value"), "{plain}");
    let asked = schema(&sandbox, &["verify", "--rows", "--values", "`d`.`a``b.c`"]).expect_code(1).stdout;
    says(&asked, "n3: v = 'wrong value'");
    says(&asked, "UPDATE `d`.`a``b.c` SET `v` = ");
    Ok(())
}

/// The statistics say that rows are short, and then 500 of them exceed what GROUP_CONCAT holds.
async fn a_difference_behind_a_full_checksum_buffer_is_found() -> Result<(), Error> {
    let sandbox = shared().await;
    let table = "create table t (id int primary key, v varbinary(60000)) stats_auto_recalc = 0; \
                 insert into t select seq, '' from seq_1_to_500; analyze table t";
    fill(&sandbox, table).await?;
    for node in sandbox.nodes() {
        on_one_node(node, "d", "update t set v = repeat('x', 50000)").await;
    }
    on_one_node(&sandbox.nodes()[1], "d", "update t set v = repeat('y', 50000) where id = 500").await;
    assert_eq!(answer(&sandbox, &["d"], 1)["differences"][0]["key"], json!({ "id": "500" }));
    Ok(())
}

async fn what_was_not_compared_is_not_equal() -> Result<(), Error> {
    let sandbox = shared().await;
    fill(&sandbox, "create table t (id int primary key, v int); insert into t values (1, 1)").await?;
    database(&sandbox, "other").await;
    assert_eq!(answer(&sandbox, &["d.t", "other"], 0)["rows"]["compared"], 1);
    schema(&sandbox, &["verify", "--rows", "d.nothing"]).expect_code(2);

    let (config, nodes) = (std::fs::read_to_string(sandbox.schema_toml()).unwrap(), sandbox.nodes());
    let with = |from: &str, to: &str| {
        let file = sandbox.dir().join("other.toml");
        std::fs::write(&file, config.replace(from, to)).unwrap();
        schema_with(&file, &["verify", "--rows", "d"])
    };
    // Nothing listens there while the socket is bound.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let away = with(&nodes[2].address(), &closed.local_addr().unwrap().to_string()).expect_code(4);
    says(&away.stdout, "not compared: node n3");

    // This account sees the definition, and may read no row.
    let password = std::fs::read_to_string(sandbox.password_file()).unwrap();
    nodes[0].execute(&format!("create user no_rows identified by '{}'", password.trim())).await?;
    nodes[0].execute("grant insert on d.* to no_rows").await?;
    database(&sandbox, "other").await;
    let denied = with("user = \"schema\"", "user = \"no_rows\"");
    nodes[0].execute("drop user no_rows").await?;
    says(&denied.expect_code(4).stdout, "not compared: d.t");

    let long = "create table other.long_key (k text not null unique, v int) select repeat('k', 20000) as k, 1 as v";
    nodes[0].execute(long).await?;
    on_one_node(&nodes[2], "other", "update long_key set v = 2").await;
    says(&answer(&sandbox, &["other"], 4)["rows"]["not_compared"].to_string(), "cannot be found again by its key");

    on_one_node(&nodes[2], "d", "alter table t add column w int; update t set v = 2").await;
    let partly = answer(&sandbox, &["d"], 1);
    assert_eq!(partly["differences"][1]["columns"], json!(["v"]));
    says(&partly["rows"]["not_compared"].to_string(), "not defined alike on all nodes: w");
    Ok(())
}

async fn a_stopped_comparison_goes_on_from_its_checkpoint() -> Result<(), Error> {
    let sandbox = shared().await;
    fill(&sandbox, "create table a (id int primary key); create table b like a; insert into a values (1)").await?;
    let (node, file) = (&sandbox.nodes()[0], sandbox.dir().join("checkpoint.json"));
    let arguments = ["verify", "--rows", "d", "--checkpoint", file.to_str().unwrap()];
    std::fs::write(&file, "somebody's file").unwrap();
    schema(&sandbox, &arguments).expect_code(2);
    std::fs::remove_file(&file).unwrap();

    let mut holder = node.connect().await?;
    holder.query_drop("lock tables d.b write").await.unwrap();
    let mut command = program();
    command.arg("--config").arg(sandbox.schema_toml()).args(arguments).stdout(Stdio::piped()).stderr(Stdio::piped());
    let child = command.spawn().unwrap();
    let waiting =
        "select id from information_schema.processlist where state like 'Waiting for table%' and info like '%SQL_NO%'";
    until("it waits for the second table", async || node.value(waiting).await.unwrap().is_some()).await;
    kill(Pid::from_raw(child.id().try_into().unwrap()), Signal::SIGTERM).unwrap();
    says(&Ran::from(child.wait_with_output().unwrap()).expect_code(4).stdout, "1 table: The comparison stopped");
    holder.disconnect().await.unwrap();

    on_one_node(node, "d", "insert into a values (2); insert into b values (2)").await;
    let resumed = schema(&sandbox, &arguments).expect_code(1).stdout;
    assert!(resumed.contains("rows of d.b") && !resumed.contains("rows of d.a") && !file.exists(), "{resumed}");
    says(&schema(&sandbox, &arguments).expect_code(1).stdout, "rows of d.a");
    Ok(())
}
