//! States of a cluster in which the tool once left a node or a run behind.

use std::time::{Duration, Instant};

use galera_schema::sandbox::Error;
use nix::sys::signal::Signal;

use crate::faults::{Scene, after};
use crate::resume::{Running, quick_config};
use crate::running::{assert_all_home, assert_equal, cluster};
use crate::support::{Test, database, measured, schema_with, until_status};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, quorum_is_lost_while_the_ddl_ends),
        test!(Long, a_node_that_was_cut_off_gets_no_clients),
        test!(Long, the_journals_node_is_frozen),
        test!(Full, a_key_is_made_anew),
        test!(Full, the_journal_is_dropped),
        test!(Long, somebody_changes_the_table_between_statements),
    ]
}

/// How long a fault lasts after Galera has noticed it, so that the run meets the new view too.
const OUTAGE: Duration = Duration::from_secs(4);

/// The node stays Donor and not ready when its statement ends without the others, unless it is made to join again.
async fn quorum_is_lost_while_the_ddl_ends() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, under) = scene.held_under_ddl().await;
    let others = || sandbox.nodes().iter().filter(|node| node.name() != under.name());
    others().try_for_each(|node| node.pause())?;
    run.let_go();
    until_status(&under, "wsrep_cluster_status", "non-Primary").await;
    tokio::time::sleep(OUTAGE).await;
    others().try_for_each(|node| node.unpause())?;
    scene.survive("quorum lost in the DDL", run).await
}

/// Galera expels it while it is drained; it must not serve before it is back.
async fn a_node_that_was_cut_off_gets_no_clients() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, under) = scene.held_under_ddl().await;
    under.execute("set global wsrep_provider_options = 'gmcast.isolate=1'").await?;
    run.let_go();
    for other in sandbox.nodes().iter().filter(|node| node.name() != under.name()) {
        until_status(other, "wsrep_cluster_size", "2").await;
    }
    tokio::time::sleep(OUTAGE).await;
    under.execute("set global wsrep_provider_options = 'gmcast.isolate=0'").await?;
    let failed = scene.failed();
    assert!(!failed.keys().any(|error| error.contains("1047")), "{failed:?}");
    scene.survive("the drained node is cut off", run).await
}

/// The journal goes through another node, so that the one that is out of rotation comes back.
async fn the_journals_node_is_frozen() -> Result<(), Error> {
    let sandbox = cluster().await;
    let scene = Scene::set(&sandbox).await?;
    let (run, under) = scene.held_under_ddl().await;
    // It uses the first node that stays.
    let frozen = sandbox.nodes().iter().find(|node| node.name() != under.name()).unwrap();
    frozen.pause()?;
    let since = Instant::now();
    let run = after(run, "admitted", 1).await;
    let took = since.elapsed();
    frozen.unpause()?;
    measured(&[("out_of_rotation", took)]);
    scene.survive("the journal's node is frozen", run).await
}

/// Nothing of it shows in the definition.
async fn a_key_is_made_anew() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    database(&sandbox, "hard_key").await;
    let first = &sandbox.nodes()[0];
    first.execute("create table hard_key.t (id int primary key, a int, key k (a))").await?;
    let before = assert_equal(&sandbox, "hard_key.t").await;
    let sql = "alter table hard_key.t drop key k, add key k (a)";
    schema_with(config.path(), &["apply", "--yes", "--method", "rsu", "-e", sql]).expect_code(0);
    assert_all_home(&sandbox).await;
    assert_eq!(assert_equal(&sandbox, "hard_key.t").await, before);
    Ok(())
}

/// What a stopped run has done is not known then: nobody goes on with it, and what closes it is said.
async fn the_journal_is_dropped() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    database(&sandbox, "hard_book").await;
    let first = &sandbox.nodes()[0];
    first.execute("create table hard_book.t (id int primary key, a int)").await?;
    assert_equal(&sandbox, "hard_book.t").await;
    let sql = "alter table hard_book.t add key k (a)";
    let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "-e", sql]);
    assert!(run.until("admitted", 1));
    run.signal(Signal::SIGHUP);
    assert_eq!(run.end(), 6);
    first.execute("drop table galera_schema.journal").await?;
    for command in ["resume", "abort"] {
        let ran = schema_with(config.path(), &[command, "--yes"]).expect_code(7);
        assert!(ran.stderr.contains("schema verify"), "{}", ran.stderr);
    }
    // By hand, as `schema verify` says.
    let ran = schema_with(config.path(), &["abort", "--forget"]).expect_code(3);
    assert!(ran.stderr.contains("another schema"), "{}", ran.stderr);
    for node in sandbox.nodes() {
        node.execute("set session wsrep_on = 0; alter table hard_book.t add key if not exists k (a)").await?;
    }
    schema_with(config.path(), &["abort", "--forget"]).expect_code(0);
    schema_with(config.path(), &["apply", "--yes", "-e", "alter table hard_book.t drop key k"]).expect_code(0);
    Ok(())
}

/// The run goes on where the server still takes what is left as it was planned, and stops where it does not.
async fn somebody_changes_the_table_between_statements() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    database(&sandbox, "hard_other").await;
    let first = &sandbox.nodes()[0];
    let columns: Vec<String> = (1..=20).map(|n| format!("alter table hard_other.t add column c{n} int")).collect();
    for (change, code) in [("comment 'changed by hand'", 0), ("add column c20 int", 6)] {
        first.execute("create or replace table hard_other.t (id int primary key)").await?;
        assert_equal(&sandbox, "hard_other.t").await;
        let mut run = Running::in_step(config.path(), &["apply", "-e", &columns.join("; ")]);
        assert!(run.until("toi_finished", 2));
        run.signal(Signal::SIGKILL);
        run.end();
        first.execute(&format!("alter table hard_other.t {change}")).await?;
        let ran = schema_with(config.path(), &["resume", "--yes"]).expect_code(code);
        assert_eq!(ran.stderr.matches("Somebody else has changed hard_other.t").count(), 1, "{}", ran.stderr);
        let left = assert_equal(&sandbox, "hard_other.t").await;
        assert!(left.contains("c19"), "{left}");
        if code != 0 {
            schema_with(config.path(), &["abort", "--forget"]).expect_code(0);
        }
    }
    Ok(())
}
