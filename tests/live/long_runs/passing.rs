//! A run that waits lets another one pass.

use std::time::Duration;

use galera_schema::sandbox::Error;
use nix::sys::signal::Signal;

use super::{INDEX, Run, closed_window, prepared, says, shown};
use crate::running::{assert_all_home, assert_equal, cluster};
use crate::support::{Test, schema_with};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_hotfix_passes_a_run_that_waits_for_its_window),
        test!(Full, the_waiting_run_is_killed_meanwhile),
        test!(Long, requests_reach_a_run_that_is_slow_to_take_its_lease_back),
    ]
}

const HOTFIX: &str = "create table app.u (id int primary key, n int); insert into app.u values (1, 0)";
const FAILS_HALF_WAY: [&str; 3] = ["apply", "-e", "update app.u set n = n + 1; insert into app.u values (1, 0)"];

async fn a_hotfix_passes_a_run_that_waits_for_its_window() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 10).await?;
    let mut run = Run::start(config, &[&INDEX[..], &["--window", &closed_window()]].concat());
    run.waits("window", "statement 1 on n1");
    says(config, &["apply", "-e", "alter table app.t add b int"], 3, "both use app.t");
    schema_with(config, &["apply", "-e", HOTFIX]).expect_code(0);
    // The waiting run's own connections do not hold up these drains.
    schema_with(config, &["apply", "--method", "rsu", "-e", "alter table app.u add key by_n (n)"]).expect_code(0);
    assert!(assert_equal(&sandbox, "app.u").await.contains("by_n"));
    schema_with(config, &["revert", "--yes"]).expect_code(0);

    // A run that has passed and stopped is settled first.
    schema_with(config, &FAILS_HALF_WAY).expect_code(6);
    says(config, &["apply", "-e", "create table app.v (id int primary key)"], 3, "is unfinished");
    says(config, &["abort", "--yes"], 0, "1 applied");

    assert_eq!(shown(&sandbox, "ia a").await, [false; 3]);
    says(config, &["resume", "--ignore-window"], 0, "goes on");
    run.ends_with(0);
    assert_eq!(shown(&sandbox, "ia a").await, [true; 3]);
    assert_all_home(&sandbox).await;
    // The run that has ended last is the one to revert.
    schema_with(config, &["revert", "--yes"]).expect_code(0);
    assert_eq!(shown(&sandbox, "ia a").await, [false; 3]);
    Ok(())
}

async fn the_waiting_run_is_killed_meanwhile() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 10).await?;
    sandbox.nodes()[0].execute(HOTFIX).await?;
    let mut run = Run::start(config, &[&INDEX[..], &["--window", &closed_window()]].concat());
    run.waits("window", "statement 1 on n1");
    schema_with(config, &FAILS_HALF_WAY).expect_code(6);
    drop(run);
    says(config, &["abort", "--yes"], 0, "1 applied");
    says(config, &["apply", "-e", "create table app.v (id int primary key)"], 3, "is unfinished");
    Run::start(config, &["resume", "--ignore-window"]).ends_with(0);
    assert_eq!(shown(&sandbox, "ia a").await, [true; 3]);
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn requests_reach_a_run_that_is_slow_to_take_its_lease_back() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = &prepared(&sandbox, 10).await?;
    sandbox.nodes()[0].execute(HOTFIX).await?;
    let mut run = Run::start(config, &[&INDEX[..], &["--window", &closed_window()]].concat());
    run.waits("window", "statement 1 on n1");
    for (request, answer) in [(&["pause"][..], "schema resume"), (&["resume", "--ignore-window"], "goes on")] {
        schema_with(config, &FAILS_HALF_WAY).expect_code(6);
        // The frozen run leaves the lease free after the abort, so the request finds no holder at first.
        run.signal(Signal::SIGSTOP);
        says(config, &["abort", "--yes"], 0, "1 applied");
        std::thread::scope(|scope| {
            scope.spawn(|| says(config, request, 0, answer));
            std::thread::sleep(Duration::from_secs(1));
            run.signal(Signal::SIGCONT);
        });
    }
    run.ends_with(0);
    assert_eq!(shown(&sandbox, "ia a").await, [true; 3]);
    Ok(())
}
