//! From 11.2 on, the server's online copy of a partitioned table keeps writes that were rolled back (docs/reference/hangs-details.md).

use std::sync::Arc;
use std::time::Duration;

use galera_schema::sandbox::workload::{Application, Cycle, Profile, Request, Window, Workload};
use galera_schema::sandbox::{Error, Options, Scoped};
use libtest_mimic::Completion;

use super::change::{Change, Outcome};
use super::graph::DATABASE;
use crate::running::assert_same_rows;
use crate::servers;
use crate::support::{all_caught_up, database, until};

const TABLES: &str = "CREATE TABLE ledger (id INT PRIMARY KEY);
    CREATE TABLE visit (id INT AUTO_INCREMENT PRIMARY KEY, n INT) PARTITION BY HASH (id) PARTITIONS 2;
    INSERT INTO visit SELECT seq, 0 FROM seq_1_to_10000";

struct Visitors;

impl Application for Visitors {
    fn requests(&self, _: Cycle<'_>) -> Vec<Request> {
        vec![Request::Write(format!("INSERT INTO {DATABASE}.visit (n) VALUES (1)"))]
    }
}

pub async fn an_online_copy_keeps_no_aborted_write() -> Result<Completion, Error> {
    let Some(server) = servers::fetched(servers::NEXT_SERIES) else {
        return Ok(Completion::ignored_with("Debian's archive lacks the release"));
    };
    let sandbox = Scoped::up("parts", &Options { server_dir: Some(server), ..Options::default() }).await?;
    database(&sandbox, DATABASE).await;
    sandbox.nodes()[0].execute_in(DATABASE, TABLES).await?;
    all_caught_up(&sandbox).await;
    let profile =
        Profile { database: DATABASE.into(), clients: 6, pace: Duration::from_millis(10), ..Profile::default() };
    let workload = Workload::start_with(sandbox.app_opts()?, profile, Arc::new(Visitors)).unwrap();
    let output = tempfile::NamedTempFile::new().unwrap();
    for (command, sql) in [
        ("apply", "ALTER TABLE visit MODIFY n BIGINT"),
        ("migrate", "ALTER TABLE visit MODIFY n DECIMAL(20)"),
        ("apply", "ALTER ONLINE TABLE visit MODIFY n DECIMAL(25)"),
        ("apply", "CREATE INDEX by_n ON visit (n) ALGORITHM=COPY LOCK=NONE"),
        ("apply", "ALTER TABLE visit REMOVE PARTITIONING"),
    ] {
        let from = workload.now();
        until("the clients write", async || workload.figures(Window { from, to: workload.now() }).writes > 20).await;
        let mut change = Change::apply(sql).with(&["--method", "toi", "--accept", "write-stall"]);
        change.command = command;
        let outcome = change.run(&sandbox, output.path()).await;
        assert!(matches!(outcome, Outcome::Done), "{sql}: {}", std::fs::read_to_string(&output).unwrap());
    }
    workload.stop();
    all_caught_up(&sandbox).await;
    assert_same_rows(&sandbox, &format!("{DATABASE}.visit")).await;
    Ok(Completion::Completed)
}
