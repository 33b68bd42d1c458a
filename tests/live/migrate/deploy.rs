//! One command reads as one deploy: its log, its entry in the history, and what it says when it is cancelled or restored.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use galera_schema::sandbox::{Error, Sandbox};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{columns, config, follow_next, ran, script, through};
use crate::folders::{assert_says, value};
use crate::support::{Ran, Test, database, schema, shared};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_deploy_has_one_log_and_one_entry),
        test!(Quick, the_tool_is_no_client_that_bypasses_the_balancer),
        test!(Quick, a_cancelled_deploy_goes_on_at_its_next_start),
        test!(Long, after_a_restore_the_first_start_says_how_to_go_on),
    ]
}

fn deploy(sandbox: &Sandbox, database: &str, options: &[&str], sql: &str) -> Command {
    through(&config(sandbox, "10s"), options, &script(sandbox, database, sql))
}

async fn load(sandbox: &Sandbox, name: &str, rows: u32) -> Result<(), Error> {
    database(sandbox, name).await;
    let made =
        format!("create table t (id int primary key, a int); insert into t select seq, seq from seq_1_to_{rows}");
    sandbox.nodes()[0].execute_in(name, &made).await
}

/// The time and the text of each line that has a time.
fn timed_lines(said: &str) -> Vec<(f64, &str)> {
    let split = said.lines().filter_map(|line| line.trim_start().split_once(" s  "));
    split.filter_map(|(time, text)| Some((time.parse().ok()?, text))).collect()
}

async fn a_deploy_has_one_log_and_one_entry() -> Result<(), Error> {
    let sandbox = shared().await;
    load(&sandbox, "one_log", 3).await?;
    // The second has no run of its own.
    let statements = ["alter table t add b int", "create table u (id int primary key)", "alter table t add c int"];
    let said = ran(deploy(&sandbox, "one_log", &[], &statements.join("; "))).expect_code(0);
    let (times, lines): (Vec<f64>, Vec<&str>) = timed_lines(&said.stderr).into_iter().unzip();
    assert_eq!(lines, statements.map(|sql| format!("TOI  {sql}")));
    assert!(times.is_sorted() && times[0] < times[2], "{times:?}");
    assert_says(&said, &["Done in ", "Completed 3 statements: 3 TOI. The longest stall of writes was "]);

    let id = said.stderr.rsplit("schema history ").next().unwrap().split('`').next().unwrap();
    let listed = schema(&sandbox, &["history", "-n", "1"]).expect_code(0);
    assert_says(&listed, &[id, "migrate: mariadb (3 statements)"]);
    let opened = schema(&sandbox, &["history", id]).expect_code(0);
    for (number, sql) in (1..).zip(statements) {
        assert_says(&opened, &[&format!("{number}. {sql} (TOI")]);
    }
    let json = schema(&sandbox, &["history", "-n", "2", "--format", "json"]).expect_code(0).stdout;
    assert_eq!(json.matches(&format!("\"within\": \"{id}\"")).count(), 2, "{json}");

    let detailed = ran(deploy(&sandbox, "one_log", &["-v"], "alter table t add d int; select nosuch")).expect_code(1);
    assert_says(&detailed, &["answered in", "with exit code 1. Completed 1 statement: 1 TOI."]);

    let copy = deploy(&sandbox, "one_log", &["--method", "shadow-table"], "alter table t modify a bigint");
    let copied = ran(copy).expect_code(0);
    assert!(copied.stderr.contains("swapped one_log.t") && !copied.stderr.contains("a step of"), "{}", copied.stderr);
    let run = value(&sandbox, "select id from galera_schema.run order by started desc limit 1").await?;
    assert_says(&schema(&sandbox, &["history", &run]), &["One statement of the command", "the copy took"]);
    Ok(())
}

async fn the_tool_is_no_client_that_bypasses_the_balancer() -> Result<(), Error> {
    let sandbox = shared().await;
    load(&sandbox, "own_tool", 3).await?;
    let said = ran(deploy(&sandbox, "own_tool", &["--method", "rsu"], "create index i on t (a)")).expect_code(0).stderr;
    assert!(said.contains("in RSU mode") && !said.contains("[bypass]"), "{said}");
    Ok(())
}

const COPY: [&str; 2] = ["--method", "shadow-table"];
const ADD_AND_WIDEN: &str =
    "create index i on t (a); alter table t modify a bigint; create table done (id int primary key)";

/// Sends SIGTERM during the second copy, as a CI system cancels a job.
async fn cancel_during_a_copy(sandbox: &Sandbox, name: &str) -> Result<String, Error> {
    load(sandbox, name, 30_000).await?;
    let mut child = deploy(sandbox, name, &COPY, ADD_AND_WIDEN).stderr(Stdio::piped()).spawn().unwrap();
    let (mut log, mut said) = (BufReader::new(child.stderr.take().unwrap()), String::new());
    while said.matches("  copying ").count() < 2 {
        assert_ne!(log.read_line(&mut said).unwrap(), 0, "{said}");
    }
    kill(Pid::from_raw(child.id().try_into().unwrap()), Signal::SIGTERM).unwrap();
    log.read_to_string(&mut said).unwrap();
    Ran::from(child.wait_with_output().unwrap()).expect_code(143);
    Ok(said)
}

async fn a_cancelled_deploy_goes_on_at_its_next_start() -> Result<(), Error> {
    let sandbox = shared().await;
    let said = cancel_during_a_copy(&sandbox, "cancelled").await?;
    assert!(said.contains("with a statement half-way") && said.contains("Starting the same command again"), "{said}");
    assert!(!said.contains("WARN"), "{said}");
    assert_says(&follow_next(&said).expect_code(0), &["Skipped, because an earlier start has run it: create index"]);
    assert_eq!(columns(&sandbox, "cancelled", "done").await?, "id*");
    Ok(())
}

async fn after_a_restore_the_first_start_says_how_to_go_on() -> Result<(), Error> {
    let sandbox = shared().await;
    let cancelled = cancel_during_a_copy(&sandbox, "restored_copy").await?;
    // A table knows only the second in which it was made.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    load(&sandbox, "restored_copy", 10).await?;
    let first = follow_next(&cancelled);
    assert_says(&first, &["is closed now", "as by a restore", " --forget -- "]);
    assert_says(&follow_next(&first.stderr).expect_code(0), &["Completed 3 statements"]);
    Ok(())
}
