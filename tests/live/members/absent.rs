//! A node misses a step outside of replication, and comes back.

use galera_schema::sandbox::{Error, Node};
use nix::sys::signal::Signal;

use super::rig::changes::{COPY, KEPT_COPY, LARGE_DROP, ROLL, TOI, TRIGGER};
use super::rig::gate::creates_the_copy;
use super::rig::nodes::{self, Backup, Joined};
use super::rig::{Listed, Site};
use crate::support::error_logs::Harm;
use crate::support::{Test, incidents, until, until_status};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_barred_node_gets_no_clients),
        test!(Long, a_node_returns_before_the_swap),
        test!(Long, only_a_barrier_keeps_a_node_out_and_the_next_run_admits_it),
        test!(Long, a_node_that_resume_gave_up_returns_before_the_swap),
        test!(Long, a_node_misses_a_copy_a_trigger_and_a_large_drop),
        test!(Long, a_node_misses_a_roll),
        test!(Long, a_node_misses_a_swap_back_and_a_purge),
        test!(Long, a_node_that_misses_toi_needs_nothing),
        test!(Long, a_node_is_restored_from_an_older_backup),
    ]
}

async fn assert_needs_gone_node(site: &Site, command: &[&str], node: &Node) {
    // Where only the balancer knows of the node, it counts as away once its health check has failed.
    let is_down = |line: &str| line.contains(&format!(",{},", node.name())) && line.contains(",DOWN");
    let haproxy = &site.sandbox.haproxies()[0];
    until("HAProxy has seen the node stop", async || haproxy.ask("show stat").await.unwrap().lines().any(is_down))
        .await;
    let mut refused = site.start(command).await;
    assert!(matches!(refused.end().await, 3 | 4), "it is not refused");
    assert!(refused.has_said(&format!("--gone-node {}", node.name())) && refused.has_said("state transfer"));
}

async fn start_past_the_barrier(node: &Node) {
    incidents::plan(Harm::KeptOut);
    assert_eq!(nodes::start(node).await, Joined::AfterBarrier);
}

/// Runs a command while the last node is down, and starts that node.
async fn run_without_the_last_node(site: &Site, command: &[&str]) -> Result<(), Error> {
    let node = site.sandbox.nodes().last().unwrap();
    // A server of the balancer that has never had a client counts as a spare place.
    site.all_serve().await;
    node.stop().await?;
    assert_needs_gone_node(site, command, node).await;
    site.run(&[command, &["--gone-node", node.name()]].concat()).await;
    start_past_the_barrier(node).await;
    assert!(site.admit(node).await.has_said("is back in"));
    Ok(())
}

async fn a_barred_node_gets_no_clients() -> Result<(), Error> {
    let mut site = Site::up(3, TRIGGER).await;
    let n3 = site.node(2);
    n3.stop().await?;
    for member in &site.sandbox.nodes()[..2] {
        until_status(member, "wsrep_cluster_size", "2").await;
    }
    assert!(site.run(&TRIGGER.apply(&["--gone-node", "n3"])).await.has_said("balancer check --admit n3"));
    // A second run must not take the maintenance for the node's own state.
    site.run(&COPY.apply(&["--gone-node", "n3"])).await;
    incidents::plan(Harm::KeptOut);
    assert!(n3.start().await.is_err());
    let stat = site.sandbox.haproxies()[0].ask("show stat").await?;
    assert!(stat.lines().any(|line| line.contains(",n3,") && line.contains(",MAINT")), "{stat}");
    let mut status = site.start(&["status", "--format", "json"]).await;
    assert_eq!(status.end().await, 4);
    assert!(status.has_said("kill and restart it there"));
    assert_eq!(site.start(&["balancer", "check", "--yes", "--admit", "n3"]).await.end().await, 3);
    n3.kill().await?;
    nodes::start(&n3).await;
    assert!(site.run(&["status", "--format", "json"]).await.has_said("balancer check --admit n3"));
    site.admit(&n3).await;
    site.assert_done().await;
    Ok(())
}

/// Only the balancer knows of the node.
async fn a_node_returns_before_the_swap() -> Result<(), Error> {
    let mut site = Site::up(3, COPY).await;
    let n3 = site.node(2);
    site.listed = Listed::First;
    n3.stop().await?;
    assert_needs_gone_node(&site, &COPY.apply(&[]), &n3).await;
    let run = site.apply_until_held(&["--gone-node", "n3"]).await;
    start_past_the_barrier(&n3).await;
    assert!(site.admit(&n3).await.has_said("is back in"));
    site.all_serve().await;
    assert_eq!(site.release(run).await, 0);
    site.assert_done().await;
    Ok(())
}

async fn only_a_barrier_keeps_a_node_out_and_the_next_run_admits_it() -> Result<(), Error> {
    let mut site = Site::up(3, TRIGGER).await;
    let n3 = site.node(2);
    site.sandbox.nodes()[0].execute("CREATE DATABASE spare; CREATE TABLE spare.t (id INT PRIMARY KEY)").await?;
    n3.stop().await?;
    for member in &site.sandbox.nodes()[..2] {
        until_status(member, "wsrep_cluster_size", "2").await;
    }
    let small_drop =
        site.run(&["apply", "--yes", "--format=ndjson", "--gone-node=n3", "-e", "DROP TABLE spare.t"]).await;
    assert!(small_drop.has_said("IST brings this change") && !small_drop.has_said("kept out"));
    assert!(site.run(&TRIGGER.apply(&["--gone-node", "n3"])).await.has_said("n3 is kept out"));
    start_past_the_barrier(&n3).await;
    let later = site.run(&["apply", "--yes", "--format=ndjson", "-e", "DROP DATABASE spare"]).await;
    assert!(later.has_said("n3 is back in the load balancers"));
    site.assert_done().await;
    Ok(())
}

async fn a_node_that_resume_gave_up_returns_before_the_swap() -> Result<(), Error> {
    let mut site = Site::up(3, COPY).await;
    let (n3, mut step) = (site.node(2), site.gate.hold(creates_the_copy));
    let mut run = site.start(&COPY.apply(&["--hold-before", "swap"])).await;
    let held = run.reaches(&mut step).await.unwrap();
    run.pass_output();
    n3.stop().await?;
    drop(held);
    assert!(run.says("n3").await);
    run.signal(Signal::SIGTERM);
    assert_eq!(run.end().await, 6);
    let mut run = site.start(&["resume", "--yes", "--gone-node", "n3"]).await;
    assert!(run.holds().await);
    start_past_the_barrier(&n3).await;
    assert!(site.admit(&n3).await.has_said("is back in"));
    site.all_serve().await;
    assert_eq!(site.release(run).await, 0);
    site.assert_done().await;
    Ok(())
}

async fn a_node_misses_a_copy_a_trigger_and_a_large_drop() -> Result<(), Error> {
    let mut site = Site::empty(3, "").await;
    for (change, listed) in [(COPY, Listed::First), (TRIGGER, Listed::All), (LARGE_DROP, Listed::Running)] {
        site.load(change).await;
        site.listed = listed;
        run_without_the_last_node(&site, &change.apply(&[])).await?;
        site.assert_done().await;
    }
    Ok(())
}

async fn a_node_misses_a_roll() -> Result<(), Error> {
    let mut site = Site::up(4, ROLL).await;
    site.listed = Listed::Running;
    run_without_the_last_node(&site, &ROLL.apply(&[])).await?;
    site.assert_done().await;
    Ok(())
}

async fn a_node_misses_a_swap_back_and_a_purge() -> Result<(), Error> {
    let mut site = Site::up(3, KEPT_COPY).await;
    site.run(&KEPT_COPY.apply(&[])).await;
    site.change = COPY;
    run_without_the_last_node(&site, &["revert", "--yes"]).await?;
    site.assert_undone().await;

    site.load(KEPT_COPY).await;
    site.run(&KEPT_COPY.apply(&[])).await;
    run_without_the_last_node(&site, &["purge", "--yes", "app.orders"]).await?;
    site.assert_done().await;
    Ok(())
}

async fn a_node_that_misses_toi_needs_nothing() -> Result<(), Error> {
    let mut site = Site::up(3, TOI).await;
    site.listed = Listed::First;
    site.node(2).stop().await?;
    site.run(&TOI.apply(&[])).await;
    assert_eq!(nodes::start(&site.node(2)).await, Joined::AtOnce);
    site.assert_done().await;
    Ok(())
}

async fn a_node_is_restored_from_an_older_backup() -> Result<(), Error> {
    let mut site = Site::up(3, COPY).await;
    let (n3, backup) = (site.node(2), Backup::of(&site.node(1)).await);
    site.run(&COPY.apply(&[])).await;
    n3.stop().await?;
    backup.restore(&n3).await;
    start_past_the_barrier(&n3).await;
    site.assert_done().await;
    Ok(())
}
