//! The harness keeps its own promises: one test cannot spoil the next, and no child process hangs for ever.

use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;
use std::time::Duration;

use libtest_mimic::Trial;

use crate::deadline::{self, Watchdog};
use crate::support::{UsedClusters, shared, trial};

pub fn tests() -> Vec<Trial> {
    vec![
        trial("harness::an_overdue_process_is_killed", an_overdue_process_is_killed),
        trial("harness::a_cluster_that_was_changed_is_not_handed_on", a_changed_cluster_is_not_handed_on),
    ]
}

async fn an_overdue_process_is_killed() -> Result<(), String> {
    let script = "sleep 500 & echo started; wait $!; echo $?";
    let mut shell = deadline::command("sh").args(["-c", script]).stdout(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(shell.stdout.take().unwrap());
    let mut said = String::new();
    output.read_line(&mut said).unwrap();
    Watchdog::new(shell.id(), Duration::ZERO).kill_overdue();
    output.read_to_string(&mut said).unwrap();
    assert_eq!(said, "started\n137\n", "`sleep` was killed, and the shell, which is no descendant of itself, was not");
    assert!(shell.wait().unwrap().success());
    Ok(())
}

async fn a_changed_cluster_is_not_handed_on() -> Result<(), galera_schema::sandbox::Error> {
    let sandbox = shared().await;
    let node = sandbox.nodes()[1].clone();
    node.execute("SET GLOBAL binlog_row_image = MINIMAL; CREATE USER forgotten").await?;
    drop(sandbox);
    let complaint = UsedClusters.hand_on().await.unwrap_err();
    assert!(complaint.contains("n2: BINLOG_ROW_IMAGE = MINIMAL"), "{complaint}");
    assert!(complaint.contains("n3: account forgotten@%"), "{complaint}");
    assert!(!node.is_running());
    Ok(())
}
