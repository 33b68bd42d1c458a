//! Nothing is asked about dropping what is empty, and nothing that has a row is taken for empty.

use std::process::{Command, Stdio};

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;

use super::{columns, config, ran, script, through};
use crate::folders::{assert_says, value};
use crate::support::{Ran, Test, all_caught_up, database, shared, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![test!(Quick, only_what_has_rows_is_asked_about), test!(Quick, a_row_that_comes_at_the_last_moment_stays)]
}

fn unasked(sandbox: &Sandbox, database: &str, sql: &str) -> Command {
    through(&config(sandbox, "10s"), &[], &script(sandbox, database, sql))
}

async fn only_what_has_rows_is_asked_about() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "vacant").await;
    let made = "create table t (id int primary key, a int, b int); create table gone like t; create table open like t; \
                create table stale (id int primary key) stats_persistent = 1 stats_auto_recalc = 0; insert into stale values (1); \
                create table past (id int primary key) with system versioning; insert into past values (1); delete from past; \
                create sequence counter increment by 0";
    sandbox.nodes()[0].execute_in("vacant", made).await?;
    // With a client on a node, the last look is taken under the locks of a quiet moment.
    let mut client = mysql_async::Conn::new(sandbox.app_opts()?).await.unwrap();
    ran(unasked(&sandbox, "vacant", "alter table t drop a; truncate t; drop table gone")).expect_code(0);
    assert_eq!(columns(&sandbox, "vacant", "t").await?, "id*,b");

    client.query_drop("begin; insert into vacant.open (id) values (1)").await.unwrap();
    for sql in [
        "drop table stale",
        "drop table t, stale",
        "drop table past",
        "drop table open",
        "drop sequence counter",
        "insert into t (id) values (1); alter table t drop b",
    ] {
        let asked = ran(unasked(&sandbox, "vacant", sql)).expect_code(1);
        assert!(asked.stderr.contains("--accept data-loss@") && !asked.stderr.contains(" 0 rows"), "{}", asked.stderr);
    }
    client.disconnect().await.unwrap();
    Ok(())
}

async fn a_row_that_comes_at_the_last_moment_stays() -> Result<(), Error> {
    const RUNS: &str = "select count(*) from galera_schema.run where state = 'running' and title = 'DROP TABLE late.t'";
    let sandbox = shared().await;
    database(&sandbox, "late").await;
    sandbox.nodes()[0].execute_in("late", "create table t (id int primary key)").await?;
    all_caught_up(&sandbox).await;
    // The DROP is planned on the empty table, and then waits for this transaction.
    let mut client = mysql_async::Conn::new(sandbox.app_opts()?).await.unwrap();
    client.query_drop("begin; select * from late.t").await.unwrap();
    let drop = unasked(&sandbox, "late", "drop table t").stderr(Stdio::piped()).spawn().unwrap();
    until("the run has begun", async || value(&sandbox, RUNS).await.is_ok_and(|runs| runs == "1")).await;
    client.query_drop("insert into late.t values (1); commit").await.unwrap();
    assert_says(&Ran::from(drop.wait_with_output().unwrap()).expect_code(1), &["late.t was empty when it was planned"]);
    assert_eq!(value(&sandbox, "select count(*) from late.t").await?, "1");
    client.disconnect().await.unwrap();
    Ok(())
}
