//! A row change runs as it is written, online, or behind a fence; and only an answer makes it run in another way.

mod data_fixes;
mod fences;
mod general_log;
mod large;
mod small;

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use tempfile::NamedTempFile;

use crate::checks::with_policies;
use crate::resume::Running;
use crate::support::{Ran, Test, all_caught_up, database, schema_with, until};

pub fn tests() -> Vec<Test> {
    [data_fixes::tests(), fences::tests(), general_log::tests(), large::tests(), small::tests()]
        .into_iter()
        .flatten()
        .collect()
}

/// Makes the database `shop` with these tables. Returns a configuration under which 1,000 rows count as large.
async fn load(sandbox: &Sandbox, tables: &str) -> Result<NamedTempFile, Error> {
    database(sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", tables).await?;
    all_caught_up(sandbox).await;
    Ok(with_policies(sandbox, [("max_stall", "20ms".into())]))
}

fn apply(config: &NamedTempFile, sql: &str, options: &[&str]) -> Ran {
    schema_with(config.path(), &[&["apply", "--yes", "-D", "shop", "-e", sql], options].concat())
}

fn start(config: &NamedTempFile, sql: &str, options: &[&str]) -> Running {
    Running::start(config.path(), &[&["apply", "--yes", "-D", "shop", "-e", sql], options].concat())
}

/// A client on the first node that keeps the rows locked which `rows` selects.
async fn holder(sandbox: &Sandbox, rows: &str) -> Result<Conn, Error> {
    let mut holder = sandbox.nodes()[0].connect().await?;
    holder.query_drop(format!("USE shop; BEGIN; SELECT 1 FROM {rows} FOR UPDATE")).await.unwrap();
    Ok(holder)
}

async fn until_a_row_is_awaited(sandbox: &Sandbox) {
    let waits =
        async || sandbox.nodes()[0].status("Innodb_row_lock_current_waits").await.unwrap().as_deref() != Some("0");
    until("the run waits for the row", waits).await;
}

/// The value of a query, on which all nodes must agree.
async fn everywhere(sandbox: &Sandbox, query: &str) -> Result<String, Error> {
    let mut all = std::collections::BTreeSet::new();
    for node in sandbox.nodes() {
        all.insert(node.value(&format!("SET STATEMENT wsrep_sync_wait = 1 FOR {query}")).await?.unwrap_or_default());
    }
    assert_eq!(all.len(), 1, "{query}: {all:?}");
    Ok(all.pop_first().unwrap())
}

/// Runs `work` while a client on the second node sends one statement after another. Returns how many of them have succeeded.
async fn beside<T: Send + 'static>(
    sandbox: &Sandbox,
    statement: impl Fn(usize) -> String,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<(T, usize), Error> {
    let mut client = sandbox.nodes()[1].connect().await?;
    client.query_drop("USE shop").await.unwrap();
    let (running, mut done) = (std::thread::spawn(work), 0);
    for round in 0.. {
        if running.is_finished() {
            break;
        }
        done += usize::from(client.query_drop(statement(round)).await.is_ok());
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
    }
    client.disconnect().await.unwrap();
    Ok((running.join().unwrap(), done))
}
