//! A node of the run is away, desynced or silent for a while.

use std::time::Instant;

use galera_schema::sandbox::Error;

use super::rig::changes::{COPY, Change};
use super::rig::gate::{ends_the_proof, is_chunk, is_swap, nth};
use super::rig::nodes::{self, Joined};
use super::rig::{DRAIN_TIMEOUT, Process, Site};
use crate::support::{Test, measured};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_copy_waits_for_a_node_that_is_away),
        test!(Long, a_copy_that_stops_stays_open_until_its_cascade_is_gone),
        test!(Long, a_copy_waits_for_a_backup_that_desyncs),
        test!(Long, a_silent_node_does_not_slow_a_copy),
        test!(Long, status_gives_no_old_table_up_while_a_node_restarts),
    ]
}

async fn assert_waits_for(run: &mut Process, node: &str) {
    assert!(run.says(node).await, "the run does not wait for {node}");
    assert_eq!(run.end_within(DRAIN_TIMEOUT.mul_f64(1.4)).await, None, "the run has given up");
}

/// The node has the mirror, so no barrier keeps it out.
async fn a_copy_waits_for_a_node_that_is_away() -> Result<(), Error> {
    let mut site = Site::up(3, COPY).await;
    let (mut run, chunk) = site.apply_until(is_chunk).await;
    site.node(2).stop().await?;
    drop(chunk);
    assert_waits_for(&mut run, "n3").await;
    assert_eq!(nodes::start(&site.node(2)).await, Joined::AtOnce);
    assert_eq!(run.end().await, 0);
    site.assert_done().await;
    Ok(())
}

async fn a_copy_that_stops_stays_open_until_its_cascade_is_gone() -> Result<(), Error> {
    const CASCADE: Change = Change {
        sql: "ALTER TABLE orders ADD CONSTRAINT on_shelf FOREIGN KEY (shelf) REFERENCES shelves (id) ON DELETE CASCADE",
        shows_in: "information_schema.referential_constraints WHERE constraint_schema = 'app' AND referenced_table_name = 'shelves'",
        ..COPY
    };
    let mut site = Site::up(3, CASCADE).await;
    let (mut run, chunk) = site.apply_until(is_chunk).await;
    site.node(2).stop().await?;
    drop(chunk);
    assert_waits_for(&mut run, "n3").await;
    assert_eq!(run.end().await, 6);
    nodes::start(&site.node(2)).await;
    site.run(&["abort", "--yes"]).await;
    site.node(0).execute("DELETE FROM app.shelves").await?;
    site.assert_undone().await;
    Ok(())
}

async fn a_copy_waits_for_a_backup_that_desyncs() -> Result<(), Error> {
    let mut site = Site::up(3, COPY).await;
    let (mut run, proof) = site.apply_until(ends_the_proof).await;
    site.node(2).execute("SET GLOBAL wsrep_desync = ON").await?;
    drop(proof);
    assert_waits_for(&mut run, "n3").await;
    site.node(2).execute("SET GLOBAL wsrep_desync = OFF").await?;
    assert_eq!(run.end().await, 0);
    site.assert_done().await;
    Ok(())
}

/// Each login at a silent node costs a timeout, so they are counted in the place of seconds.
async fn a_silent_node_does_not_slow_a_copy() -> Result<(), Error> {
    const CHUNKS: usize = 8;
    let more_rows = Some("INSERT INTO orders (bin) SELECT seq FROM seq_1_to_60000");
    let mut site = Site::up(3, Change { more_rows, ..COPY }).await;
    let n3 = site.node(2);
    let (mut run, first_chunk) = site.apply_until(is_chunk).await;
    n3.pause()?;
    // The first timeout is how the run learns of the silence.
    let mut next_chunk = site.gate.hold(nth(2, is_chunk));
    drop(first_chunk);
    let held = run.reaches(&mut next_chunk).await;
    let (logins, since) = (site.gate.logins(&n3), Instant::now());
    let mut later_chunk = site.gate.hold(nth(CHUNKS, is_chunk));
    drop(held);
    assert!(run.reaches(&mut later_chunk).await.is_some());
    measured(&[("chunks", since.elapsed())]);
    assert!(site.gate.logins(&n3) - logins < CHUNKS / 2, "the run asks n3 for each chunk");
    assert!(run.says("n3").await, "the run does not name n3");
    n3.unpause()?;
    assert_eq!(run.end().await, 0);
    site.assert_done().await;
    Ok(())
}

async fn status_gives_no_old_table_up_while_a_node_restarts() -> Result<(), Error> {
    let mut site = Site::up(3, COPY).await;
    site.run(&COPY.apply(&["--keep-old", "7d"])).await;
    site.node(2).stop().await?;
    let mut status = site.start(&["status"]).await;
    status.end().await;
    assert!(status.has_said("app.orders") && !status.has_said("can no longer"));
    nodes::start(&site.node(2)).await;
    site.all_serve().await;
    site.gate.take_steps();
    site.run(&["revert", "--yes"]).await;
    assert!(site.gate.take_steps().iter().any(|step| is_swap(step)), "the old table was not swapped back");
    site.assert_undone().await;
    Ok(())
}
