//! The first command of the README, from its beginning to its end.

use std::io::{BufRead, BufReader};

use galera_schema::sandbox::Error;

use crate::support::{Ran, Test, program, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![test!(Long, applies_draws_and_leaves_nothing)]
}

async fn applies_draws_and_leaves_nothing() -> Result<(), Error> {
    let mut command = program();
    let folder = tempfile::tempdir().unwrap();
    let report = folder.path().join("demo.html");
    command.args(["demo", "--quiet", "--rows", "50000", "--report"]).arg(&report).stdout(std::process::Stdio::piped());
    let child = command.spawn().unwrap();
    let name = format!("demo-{}", child.id());
    let place = galera_schema::sandbox::SandboxFolder::choose(Some(&name), None).unwrap();
    // The demo removes its sandbox, and only a log that is open can still say why a node has failed.
    let logs = ["n1", "n2", "n3"].map(|node| place.dir.join(node).join("error.log"));
    until("the nodes have started", async || logs.iter().all(|log| log.exists())).await;
    let logs = logs.map(|log| std::fs::File::open(log).unwrap());
    let ran: Ran = child.wait_with_output().unwrap().into();
    for (number, log) in (1..).zip(logs) {
        let lines = BufReader::new(log).lines().map_while(Result::ok);
        lines.filter(|line| line.contains("[ERROR]")).for_each(|line| eprintln!("n{number}: {line}"));
    }
    let page = ran.expect_code(0).stdout;
    // Gaps and wall times depend on the machine and are shown; what was promised to hold everywhere is asserted.
    for sentence in [
        "ALTER TABLE orders FORCE: node by node (RSU)",
        "ALTER TABLE orders FORCE: plain TOI",
        "SHADOW-TABLE",
        "statements failed during the rolls.",
        "ok  0 of the clients'",
        "0 are missing or duplicated",
        "ok  Orders, items, payments and shipments add up on every node.",
        "ok  All nodes are Synced, in rotation and not desynced, and hold the same schema.",
    ] {
        assert!(page.contains(sentence), "`{sentence}` is missing in\n{page}");
    }
    assert!(page.lines().any(|line| line.starts_with("writes")), "{page}");
    assert!(!page.contains('\u{1b}'), "colour in a pipe");
    assert!(!place.dir.exists());
    assert!(std::fs::read_to_string(&report).unwrap().contains("class=\"chart writes\""));
    eprintln!("{page}");
    Ok(())
}
