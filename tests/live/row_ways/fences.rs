//! A fence is short, other commands show it, and a run that stops behind it says what it leaves.

use std::process::{Command, Stdio};

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::Conn;
use nix::sys::signal::Signal;
use regex::Regex;
use tempfile::NamedTempFile;

use super::{everywhere, holder, load, start, until_a_row_is_awaited};
use crate::folders::assert_says;
use crate::resume::Running;
use crate::support::{Test, database, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_locked_row_takes_the_fence_down),
        test!(Full, a_signal_leaves_no_trigger_and_resume_goes_on),
        test!(Full, resume_sees_a_write_without_the_triggers),
        test!(Full, a_dump_under_a_fence_loads_under_another_name),
    ]
}

const TRIGGERS: &str = "SELECT COUNT(*) FROM information_schema.triggers WHERE trigger_schema = 'shop'";
const SUM: &str = "SELECT SUM(n) FROM shop.t";

/// A fenced UPDATE that waits for row 3000, which a client locks once the trial is over. The chunks take a second without it.
async fn held_behind_a_fence(sandbox: &Sandbox) -> Result<(NamedTempFile, Running, Conn), Error> {
    const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n BIGINT); INSERT INTO t SELECT seq, 1 FROM seq_1_to_3000;
        ANALYZE TABLE t; CREATE TRIGGER slow BEFORE UPDATE ON t FOR EACH ROW DO SLEEP(IF(OLD.id = 2500, 1, 0))";
    let config = load(sandbox, TABLE).await?;
    let run = start(&config, "UPDATE t SET n = n * 100", &["--accept", "writes-rejected,no-rollback"]);
    let first =
        async || sandbox.nodes()[0].value("SELECT n FROM shop.t WHERE id = 1").await.unwrap().as_deref() == Some("100");
    until("the first chunk has committed", first).await;
    let holder = holder(sandbox, "t WHERE id = 3000").await?;
    until_a_row_is_awaited(sandbox).await;
    Ok((config, run, holder))
}

async fn a_locked_row_takes_the_fence_down() -> Result<(), Error> {
    let sandbox = shared().await;
    let (config, run, holder) = held_behind_a_fence(&sandbox).await?;
    let command = |arguments: &[&str]| schema_with(config.path(), arguments);
    let paused = command(&["pause"]).expect_code(0);
    assert_says(
        &paused,
        &["does not wait behind a fence", "A fence has rejected writes to shop.t with error 1205 since 20"],
    );
    assert_says(&command(&["status"]), &["A fence has rejected writes to shop.t"]);
    let (code, reason) = run.end_with_reason();
    assert!(code == 6 && reason.contains(&format!("session {} of", holder.id())), "{code}: {reason}");
    holder.disconnect().await.unwrap();
    sandbox.nodes()[1].execute_in("shop", "UPDATE t SET n = n + 1 WHERE id = 1").await?;

    let last: u32 = everywhere(&sandbox, "SELECT MAX(id) FROM shop.t WHERE n > 1").await?.parse().unwrap();
    let status = command(&["status"]);
    assert_says(&status, &[&format!("has changed its rows of shop.t where (`id` <= {last})"), "watch shop.t"]);
    let aborted = command(&["abort", "--yes"]).expect_code(0);
    let rest = &*format!("The rest of its rows meet: (`id` <= 3000) AND (`id` > {last})");
    assert_says(&aborted, &[rest]);
    assert_eq!(
        (everywhere(&sandbox, SUM).await?, everywhere(&sandbox, TRIGGERS).await?),
        ((99 * last + 3001).to_string(), "1".into())
    );
    Ok(())
}

async fn stopped_by_a_signal(sandbox: &Sandbox) -> Result<NamedTempFile, Error> {
    let (config, mut run, holder) = held_behind_a_fence(sandbox).await?;
    run.signal(Signal::SIGTERM);
    assert!(run.until("hint", 1));
    while !run.last_event().contains("Stopping.") {
        assert!(run.until("hint", 1));
    }
    holder.disconnect().await.unwrap();
    let (code, reason) = run.end_with_reason();
    assert!(code == 6 && !reason.contains("Triggers named"), "{code}: {reason}");
    assert_eq!(everywhere(sandbox, TRIGGERS).await?, "1", "the table's own");
    Ok(config)
}

async fn a_signal_leaves_no_trigger_and_resume_goes_on() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = stopped_by_a_signal(&sandbox).await?;
    schema_with(config.path(), &["resume", "--yes"]).expect_code(0);
    assert_eq!(
        (everywhere(&sandbox, SUM).await?, everywhere(&sandbox, TRIGGERS).await?),
        ("300000".into(), "1".into())
    );
    Ok(())
}

async fn resume_sees_a_write_without_the_triggers() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = stopped_by_a_signal(&sandbox).await?;
    sandbox.nodes()[2].execute_in("shop", "UPDATE t SET n = n + 5 WHERE id = 3000").await?;
    assert_says(&schema_with(config.path(), &["resume", "--yes"]).expect_code(6), &["--accept copied-meanwhile@"]);
    schema_with(config.path(), &["abort", "--yes"]).expect_code(0);
    assert_eq!(everywhere(&sandbox, "SELECT n FROM shop.t WHERE id = 3000").await?, "6");
    Ok(())
}

async fn a_dump_under_a_fence_loads_under_another_name() -> Result<(), Error> {
    let sandbox = shared().await;
    let (_config, run, holder) = held_behind_a_fence(&sandbox).await?;
    let client = |program: &str| {
        let mut command = Command::new(program);
        command.env("MYSQL_HOME", sandbox.nodes()[0].client_home());
        command
    };
    let dump = client("/usr/bin/mariadb-dump").args(["--single-transaction", "shop"]).output().unwrap();
    holder.disconnect().await.unwrap();
    assert_eq!(run.end(), 0);
    let dump = String::from_utf8(dump.stdout).unwrap();
    assert!(dump.contains("galera_schema_guard_w"), "the dump has the fence");

    database(&sandbox, "staging").await;
    let file = NamedTempFile::new().unwrap();
    std::fs::write(file.path(), Regex::new(r"/\*!50017 DEFINER=[^*]*\*/").unwrap().replace_all(&dump, "").as_bytes())
        .unwrap();
    let load = client("/usr/bin/mariadb").arg("staging").stdin(Stdio::from(file.reopen().unwrap())).output().unwrap();
    assert!(load.status.success(), "{}", String::from_utf8_lossy(&load.stderr));
    sandbox.nodes()[0].execute_in("staging", "DELETE FROM t").await?;
    assert_eq!(everywhere(&sandbox, TRIGGERS).await?, "1", "the table's own");
    assert_eq!(everywhere(&sandbox, "SELECT COUNT(*) FROM galera_schema.written_key").await?, "0");
    sandbox.nodes()[0].execute_in("shop", "DROP DATABASE staging").await
}
