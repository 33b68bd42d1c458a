//! Filters on a member: a run is refused with the remedy, no node is lost, and the remedy works.

use galera_schema::sandbox::{Sandbox, Shape};
use tokio::process::Command;

use super::methods::{CHANGES, Terms, ends_well, tables};
use super::{Outcome, add_options, says, schema, site};
use crate::support::{PATIENCE, Ran, Test, all_caught_up, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, that_show),
        test!(Long, that_are_hidden),
        test!(Full, a_journal_that_one_node_has),
        test!(Long, each_method_once_they_pass_the_journal),
    ]
}

const TABLE: &str = "CREATE DATABASE app; CREATE TABLE app.t (id INT PRIMARY KEY)";
const CHANGE: [&str; 6] = ["apply", "--yes", "-e", "ALTER TABLE app.t ADD n INT", "-D", "app"];
const LOCK: [&str; 3] = ["lock", "--", "true"];

async fn restart_n3_with(sandbox: &Sandbox, lines: &str) -> Outcome {
    let node = &sandbox.nodes()[2];
    all_caught_up(sandbox).await;
    node.stop().await?;
    add_options(node, lines);
    node.start().await?;
    for node in sandbox.nodes() {
        node.wait_synced(PATIENCE).await?;
    }
    Ok(sandbox.haproxies()[0].wait_up(sandbox.nodes(), PATIENCE).await?)
}

async fn that_show() -> Outcome {
    let sandbox = site(&[]).await;
    let (first, config) = (&sandbox.nodes()[0], sandbox.schema_toml());
    first.execute(TABLE).await?;
    restart_n3_with(&sandbox, "replicate_do_db=app\nbinlog_do_db=app").await?;
    let remedy = ["replicate_do_db=galera_schema", "binlog_do_db=galera_schema"];
    for (command, code) in [(&CHANGE[..], 3), (&LOCK, 3), (&["init", "--read-only"], 0)] {
        let ran = schema(&config, command).await.expect_code(code);
        remedy.iter().for_each(|line| says(&ran, line));
    }
    assert_eq!(first.value("SHOW DATABASES LIKE 'galera_schema'").await?, None);
    restart_n3_with(&sandbox, &remedy.join("\n")).await?;
    says(&schema(&config, &CHANGE[..4]).await.expect_code(3), "DDL without a default database");
    schema(&config, &CHANGE).await.expect_code(0);
    ends_well(&sandbox).await
}

async fn that_are_hidden() -> Outcome {
    let sandbox = site(&[Shape::NoBinlog]).await;
    let config = sandbox.schema_toml();
    sandbox.nodes()[0].execute(TABLE).await?;
    restart_n3_with(&sandbox, "replicate_do_db=app").await?;
    sandbox.nodes()[2].execute("SET GLOBAL replicate_do_db = ''").await?;
    says(&schema(&config, &CHANGE).await.expect_code(3), "Node n3 has skipped the DDL");
    restart_n3_with(&sandbox, "replicate_do_db=galera_schema\nbinlog_do_db=app").await?;
    says(&schema(&config, &CHANGE).await.expect_code(3), "`binlog_do_db=galera_schema`");
    restart_n3_with(&sandbox, "binlog_do_db=galera_schema").await?;
    schema(&config, &CHANGE).await.expect_code(0);
    ends_well(&sandbox).await
}

/// What runs under `binlog_do_db` have left, after the filter is gone.
async fn a_journal_that_one_node_has() -> Outcome {
    let sandbox = shared().await;
    let (nodes, config) = (sandbox.nodes(), sandbox.schema_toml());
    schema(&config, &LOCK).await.expect_code(0);
    all_caught_up(&sandbox).await;
    for node in &nodes[1..] {
        node.execute_in("galera_schema", "SET wsrep_on = 0, sql_log_bin = 0; DELETE FROM lease; DELETE FROM run")
            .await?;
    }
    let said = schema(&config, &LOCK).await.expect_code(3).stderr;
    let remedy = said.split_once("On n1: `").unwrap().1.split('`').next().unwrap();
    let mut shell = Command::new("sh");
    shell.args(["-c", remedy]).current_dir(sandbox.dir()).env("MYSQL_HOME", nodes[0].client_home());
    Ran::from(shell.output().await?).expect_code(0);
    schema(&config, &LOCK).await.expect_code(0);
    schema(&config, &["verify", "--rows", "galera_schema"]).await.expect_code(0);
    Ok(())
}

async fn each_method_once_they_pass_the_journal() -> Outcome {
    let sandbox = site(&[]).await;
    tables(&sandbox).await?;
    let lines = "replicate_do_db=app\nreplicate_do_db=galera_schema\nbinlog_do_db=app\nbinlog_do_db=galera_schema";
    restart_n3_with(&sandbox, lines).await?;
    for change in &CHANGES {
        change.run(&sandbox, &Terms { database: Some("app"), ..Terms::default() }).await;
    }
    sandbox.nodes()[0].execute_in("app", "ALTER TABLE kinds ADD code INT, ADD KEY (code)").await?;
    // Its guards look rows up by that key, and have a table in the journal's database.
    let unique = ["apply", "--yes", "-D", "app", "--method", "rsu", "-e", "CREATE UNIQUE INDEX u ON kinds (code)"];
    schema(&sandbox.schema_toml(), &unique).await.expect_code(0);
    ends_well(&sandbox).await
}
