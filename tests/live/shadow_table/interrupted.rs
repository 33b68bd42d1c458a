//! A copy meets Ctrl-C, a disk that fills, or a long statement that looks like one of its own.

use std::path::Path;
use std::process::Command;

use galera_schema::sandbox::{Error, Options, Scoped};
use libtest_mimic::Completion;
use mysql_async::prelude::Queryable;

use super::{apply, loaded, schema_under};
use crate::folders::{assert_says, value};
use crate::resume::Running;
use crate::running::{assert_equal, assert_same_rows};
use crate::support::{Test, all_caught_up, database, schema, shared, until};
use crate::terminal::Terminal;

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, ctrl_c_asks_whether_to_drop_the_copy),
        test!(Long, a_copy_waits_for_a_full_disk),
        test!(Long, no_statement_holds_a_swap_for_good),
    ]
}

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT seq, seq FROM seq_1_to_5000";
const WIDEN: &str = "ALTER TABLE t MODIFY n BIGINT";

async fn no_statement_holds_a_swap_for_good() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[1];
    loaded(&sandbox, "st_marker", TABLE).await;
    let start = async |sql: &'static str| {
        let mut client = node.connect().await.unwrap();
        let thread = client.id();
        let running = tokio::spawn(async move { client.query_drop(sql).await });
        let sleeps =
            format!("SELECT 1 FROM information_schema.processlist WHERE id = {thread} AND state = 'User sleep'");
        until("the client sleeps", async || node.value(&sleeps).await.unwrap().is_some()).await;
        (thread, running)
    };

    let (thread, query) = start("SELECT SLEEP(170), '!galera_'").await;
    schema(&sandbox, &[&apply("st_marker", WIDEN)[..], &["--yes"]].concat()).expect_code(0);
    assert!(!query.is_finished(), "the run has waited for a client's query");
    node.execute(&format!("KILL {thread}")).await?;

    // DDL could be that of a killed run, so the run waits for it, says so, and gives up.
    let (thread, _) = start("CREATE TEMPORARY TABLE st_marker.s SELECT SLEEP(170) AS a, '!galera_' AS b").await;
    let change = [&apply("st_marker", "ALTER TABLE t MODIFY id BIGINT")[..], &["--yes"]].concat();
    let stopped = schema_under(&sandbox, "drain_timeout = \"1s\"", &change).expect_code(6);
    assert_says(&stopped, &["Gave up after waiting 10 s", &format!("(thread {thread})")]);
    node.execute(&format!("KILL {thread}")).await?;
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    Ok(())
}

async fn ctrl_c_asks_whether_to_drop_the_copy() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_ctrl_c", TABLE).await;
    let command = ["apply", "--method", "shadow-table", "--hold-before", "swap", "-Dst_ctrl_c", "-e", WIDEN];
    let tables = "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'st_ctrl_c'";
    for (answer, code, left) in [("y", 5, "1"), ("n", 6, "2")] {
        let mut terminal = Terminal::start(sandbox.dir(), &command);
        terminal.answer("[y/N]", "y");
        terminal.wait_for("resume`");
        terminal.press("\x03");
        terminal.answer("Drop it instead? [y/N]", answer);
        terminal.end(code);
        assert_eq!(value(&sandbox, tables).await?, left, "{answer}");
    }
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    assert_eq!(value(&sandbox, tables).await?, "1");
    Ok(())
}

/// A file system of 160 MB over a database's folder.
struct SmallDisk<'a>(&'a Path);

impl<'a> SmallDisk<'a> {
    fn over(folder: &'a Path) -> Option<Self> {
        let options = std::fs::read(folder.join("db.opt")).unwrap();
        // The plugin `disks` lists only devices whose names begin with a slash.
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "-o", "size=160m,mode=777", "/small"]).arg(folder).status();
        let disk = mounted.is_ok_and(|status| status.success()).then(|| Self(folder))?;
        std::fs::write(folder.join("db.opt"), options).unwrap();
        Some(disk)
    }
}

impl Drop for SmallDisk<'_> {
    fn drop(&mut self) {
        Command::new("umount").arg("-l").arg(self.0).status().unwrap();
    }
}

async fn a_copy_waits_for_a_full_disk() -> Result<Completion, Error> {
    let options = Options { extra_my_cnf: "plugin_load_add = disks\n".to_owned(), ..Options::default() };
    let sandbox = Scoped::up("disk", &options).await?;
    database(&sandbox, "tight").await;
    let folder = sandbox.nodes()[2].data_dir().join("tight");
    let Some(_disk) = SmallDisk::over(&folder) else {
        return Ok(Completion::ignored_with("no file system can be mounted"));
    };
    sandbox.nodes()[0].execute_in("tight", TABLE).await?;
    all_caught_up(&sandbox).await;
    // The plan finds room for the table, but the copy would use up the reserve.
    let ballast = folder.join("ballast");
    std::fs::write(&ballast, vec![1; 80_000_000]).unwrap();

    let mut run = Running::start(&sandbox.schema_toml(), &apply("tight", WIDEN));
    assert!(run.until("rows_started", 1) && run.until("waiting", 1));
    assert!(run.last_event().contains("Node n3 has less than 100 MB of disk free"), "{}", run.last_event());
    let shadow = value(&sandbox, "SHOW TABLES FROM tight LIKE 'galera%'").await?;
    assert_eq!(value(&sandbox, &format!("SELECT COUNT(*) < 5000 FROM tight.{shadow}")).await?, "1");
    std::fs::remove_file(ballast).unwrap();
    assert_eq!(run.end(), 0);
    assert!(assert_equal(&sandbox, "tight.t").await.contains("bigint"));
    assert_same_rows(&sandbox, "tight.t").await;
    Ok(Completion::Completed)
}
