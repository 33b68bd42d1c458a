//! Readers whose transactions overlap, so that no table of their database is ever free on any node in rotation.

use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts};
use tokio::task::JoinSet;
use tokio::time::sleep;

/// They read until the set is dropped. Each transaction has a connection of its own, so no drain waits long.
pub fn start(login: &Opts, database: &str) -> JoinSet<()> {
    let mut readers = JoinSet::new();
    for number in 0..12 {
        let (login, database) = (login.clone(), database.to_owned());
        readers.spawn(async move {
            loop {
                // Tables and nodes come and go, and the writers of each trial judge the errors.
                let _ = hold_tables(&login, &database, Duration::from_millis(250 + 17 * number)).await;
                sleep(Duration::from_millis(10)).await;
            }
        });
    }
    readers
}

async fn hold_tables(login: &Opts, database: &str, time: Duration) -> mysql_async::Result<()> {
    let mut conn = Conn::new(login.clone()).await?;
    conn.query_drop(format!("USE `{database}`; SET NAMES utf8mb4; START TRANSACTION WITH CONSISTENT SNAPSHOT")).await?;
    for table in conn.query::<String, _>("SHOW TABLES").await? {
        if !table.starts_with("galera_schema_") {
            conn.query_drop(format!("SELECT 1 FROM `{}` LIMIT 0", table.replace('`', "``"))).await?;
        }
    }
    sleep(time).await;
    conn.disconnect().await
}
