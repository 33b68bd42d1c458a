//! What is said when DDL hangs, and whether the way out works. A test that hangs a cluster has one of its own.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Instant;

use galera_schema::sandbox::{Error, Node, Sandbox, Scoped};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use serde_json::Value;

use crate::resume::Running;
use crate::sites::site;
use crate::support::error_logs::Harm;
use crate::support::{
    Ran, Test, caught_up, database, incidents, measured, program, schema, shared, until, until_status,
};

const INDEX: &str = "CREATE INDEX by_n ON parent (n)";
const TABLES: &str = "create table parent (id int primary key, n int); \
    create table child (id int primary key, parent int, n int, foreign key (parent) references parent (id)); \
    create table other (id int primary key, n int); \
    insert into parent values (1, 0); insert into child values (1, 1, 0); insert into other values (1, 0)";

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, apply_and_status_name_the_stuck_node),
        test!(Long, migrate_names_two_stuck_nodes),
        test!(Full, warnings_are_printed_without_a_question),
    ]
}

async fn apply_and_status_name_the_stuck_node() -> Result<(), Error> {
    let (sandbox, config) = cluster().await?;
    let (n1, n2) = (&sandbox.nodes()[0], &sandbox.nodes()[1]);
    let mut run =
        Running::start(&config, &["apply", "--yes", "--hold-before", "data-loss", "-e", "DROP TABLE app.other"]);
    assert!(run.until("paused", 1));

    let locks = hold_up_the_index(&sandbox, &[n2]).await?;
    let began = Instant::now();
    assert!(run.until("hang", 1));
    let reported = began.elapsed();
    let message = notified(&sandbox, "The statement waits for a lock").await;
    assert!(message["hang"]["way_out"][0].as_str().unwrap().starts_with("On n2, end any session"), "{message}");

    release(locks).await;
    let message = notified(&sandbox, "wait for each other").await;
    assert_eq!(message["needs_person"], true);
    let began = Instant::now();
    let page = schema(&sandbox, &["status"]).expect_code(4).stdout;
    measured(&[("reported", reported), ("status", began.elapsed())]);
    assert_says(&page, &["Writes are blocked", &format!("Node n2 is stuck in `{INDEX}`"), "kill -9", "is in progress"]);
    let status: Value = serde_json::from_str(&schema(&sandbox, &["status", "--format", "json"]).stdout).unwrap();
    assert_eq!(status["hang"], message["hang"]);
    assert_eq!(status["run"]["run"], message["run"]);

    discard_and_kill(n2).await?;
    assert!(run.until("hang_ended", 1));
    until_status(n1, "wsrep_cluster_size", "2").await;
    run.signal(Signal::SIGTERM);
    assert_says(&run.end_with_reason().1, &["Node n2 does not answer."]);
    n2.start().await?;
    assert_recovered(&sandbox).await
}

async fn migrate_names_two_stuck_nodes() -> Result<(), Error> {
    let (sandbox, config) = cluster().await?;
    let [n1, n2, n3] = sandbox.nodes() else { panic!("a sandbox has three nodes") };
    // The tool sends nothing, and ends when its input is closed.
    let mut migrate = program();
    migrate.arg("--config").arg(config).args(["migrate", "--", "cat"]);
    #[expect(clippy::zombie_processes, reason = "an early return closes its input, which ends it")]
    let migrate = migrate.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let started = notified(&sandbox, "started").await;

    release(hold_up_the_index(&sandbox, &[n2, n3]).await?).await;
    let message = notified(&sandbox, "'pc.bootstrap=YES'` on n1 only").await;
    assert_eq!(message["run"], started["run"]);
    assert_says(&schema(&sandbox, &["status"]).expect_code(4).stdout, &["(migrate) is in progress"]);

    discard_and_kill(n2).await?;
    discard_and_kill(n3).await?;
    let is = async |status| n1.status("wsrep_cluster_status").await.unwrap().as_deref() == Some(status);
    until("n1 has lost its quorum", || is("non-Primary")).await;
    n1.execute("SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'").await?;
    until("n1 is a cluster again", || is("Primary")).await;
    n2.start().await?;
    let said = Ran::from(migrate.wait_with_output().unwrap()).stderr;
    assert_says(&said, &["Node n2 is stuck", "Node n3 is stuck", "Node n3 does not answer."]);
    assert_eq!(notified(&sandbox, "finished").await["needs_person"], true);
    n3.start().await?;
    assert_recovered(&sandbox).await
}

async fn warnings_are_printed_without_a_question() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "app").await;
    let node = &sandbox.nodes()[0];
    node.execute_in("app", "create table t (id int primary key, a int, b int)").await?;
    let roll = ["--method", "rsu", "--accept", "conversion-window"];
    let said = schema(&sandbox, &[&["apply", "--yes", "-e", "ALTER TABLE app.t MODIFY a BIGINT"], &roll[..]].concat());
    assert_says(&said.expect_code(0).stderr, &["[roll-guarded]"]);

    let mut migrate = program();
    migrate.env("MYSQL_HOME", node.client_home()).arg("--config").arg(sandbox.schema_toml());
    migrate.arg("migrate").args(roll).args(["--", "mariadb", "--protocol=tcp", "-h{host}", "-P{port}"]);
    let said = Ran::from(migrate.args(["-e", "ALTER TABLE app.t MODIFY b BIGINT"]).output().unwrap());
    assert_says(&said.expect_code(0).stderr, &["[roll-guarded]"]);
    Ok(())
}

/// A cluster with the tables, and a configuration whose messages [`notified`] reads.
async fn cluster() -> Result<(Scoped, PathBuf), Error> {
    incidents::plan(Harm::BfConflict);
    let sandbox = site(&[]).await;
    database(&sandbox, "app").await;
    sandbox.nodes()[0].execute_in("app", TABLES).await?;
    let notify = format!("\n[notify]\ncommand = 'cat >> {}'\n", sandbox.dir().join("notified").display());
    let config = sandbox.dir().join("notify.toml");
    std::fs::write(&config, std::fs::read_to_string(sandbox.schema_toml()).unwrap() + &notify).unwrap();
    Ok((sandbox, config))
}

/// Waits for a message that holds these words.
async fn notified(sandbox: &Sandbox, words: &str) -> Value {
    let message = || {
        let all = std::fs::read_to_string(sandbox.dir().join("notified")).ok()?;
        serde_json::from_str::<Value>(all.lines().find(|line| line.contains(words))?).ok()
    };
    until(words, async || message().is_some()).await;
    message().unwrap()
}

/// Sets the server's deadlock up without a race. LOCK TABLES holds a plain client's CREATE INDEX up on these nodes,
/// until another applier has locked the child. They deadlock when the returned sessions end.
async fn hold_up_the_index(sandbox: &Sandbox, nodes: &[&Node]) -> Result<Vec<Conn>, Error> {
    let writer = &sandbox.nodes()[0];
    let mut locks = Vec::new();
    for node in nodes {
        caught_up(node).await;
        // Each write of the run that comes in between takes an applier.
        node.execute("set global wsrep_slave_threads = 16").await?;
        let mut lock = node.connect().await?;
        lock.query_drop("lock tables app.parent read").await.unwrap();
        locks.push(lock);
    }
    writer.execute_in("app", INDEX).await?;
    // Any other node could run into the same deadlock by chance.
    for other in sandbox.nodes().iter().filter(|other| nodes.iter().all(|node| node.name() != other.name())) {
        caught_up(other).await;
    }
    writer.execute_in("app", "update child set n = 1").await?;
    for node in nodes {
        until("an applier has changed the child", || has_changed_child(node)).await;
    }
    Ok(locks)
}

async fn has_changed_child(node: &Node) -> bool {
    let mut session = node.connect().await.unwrap();
    session.query_drop("set session transaction isolation level read uncommitted").await.unwrap();
    let changed = session.query_first("select n = 1 from app.child").await.unwrap();
    session.disconnect().await.unwrap();
    changed == Some(true)
}

async fn release(locks: Vec<Conn>) {
    for lock in locks {
        lock.disconnect().await.unwrap();
    }
}

async fn discard_and_kill(node: &Node) -> Result<(), Error> {
    for file in ["grastate.dat", "ddl_recovery.log"] {
        std::fs::remove_file(node.data_dir().join(file)).unwrap();
    }
    node.kill().await
}

/// Every node takes writes, and has the index and the write that was acknowledged after it.
async fn assert_recovered(sandbox: &Sandbox) -> Result<(), Error> {
    for node in sandbox.nodes() {
        caught_up(node).await;
        node.execute("update app.parent force index (by_n) set n = n + 1").await?;
        assert_eq!(node.value("select n from app.child").await?.as_deref(), Some("1"));
    }
    schema(sandbox, &["verify", "--rows", "app"]).expect_code(0);
    schema(sandbox, &["status"]).expect_code(0);
    Ok(())
}

#[track_caller]
fn assert_says(text: &str, phrases: &[&str]) {
    for phrase in phrases {
        assert!(text.contains(phrase), "`{phrase}` is not in:\n{text}");
    }
}
