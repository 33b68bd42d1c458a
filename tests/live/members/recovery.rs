//! The application moves to a second site, or the cluster is rebuilt from a backup.

use galera_schema::sandbox::Error;

use super::rig::Site;
use super::rig::changes::{COPY, Change, KEPT_COPY, LARGE_COPY};
use super::rig::gate::{after, is_swap};
use super::rig::nodes::{self, Backup};
use crate::sites::backup::Copy;
use crate::support::Test;

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_revert_keeps_what_the_second_site_wrote),
        test!(Long, a_swap_keeps_what_the_second_site_wrote),
        test!(Long, a_promoted_site_resumes_after_the_swap),
        test!(Long, a_restored_cluster_resumes),
        test!(Long, a_replay_past_a_purge_leaves_no_trigger),
    ]
}

async fn two_sites(nodes: u8, change: Change) -> (Site, Site) {
    let mut home = Site::empty(nodes, "").await;
    let mut second = home.second_site(1).await;
    second.change = change;
    home.load(change).await;
    (home, second)
}

/// Rows that come by replication fire no mirror.
async fn a_revert_keeps_what_the_second_site_wrote() -> Result<(), Error> {
    let (mut home, mut second) = two_sites(1, COPY).await;
    home.run(&COPY.apply(&["--keep-old", "7d"])).await;
    home.switch_over(&mut second).await;
    second.switch_over(&mut home).await;
    home.run(&["revert", "--yes"]).await;
    home.assert_undone().await;
    Ok(())
}

async fn a_swap_keeps_what_the_second_site_wrote() -> Result<(), Error> {
    let (mut home, mut second) = two_sites(2, COPY).await;
    let run = home.apply_until_held(&[]).await;
    home.switch_over(&mut second).await;
    second.switch_over(&mut home).await;
    assert_eq!(home.release(run).await, 0);
    home.assert_done().await;
    Ok(())
}

/// The second site has got the RENAME, and not yet the table's trigger.
async fn a_promoted_site_resumes_after_the_swap() -> Result<(), Error> {
    let (mut home, mut second) = two_sites(1, LARGE_COPY).await;
    let (run, _never_sent) = home.apply_until(after(is_swap)).await;
    run.kill().await;
    home.stop_clients().await;
    second.promote(&home).await;
    home.node(0).kill().await?;
    second.resume(&[]).await;
    second.start_clients().await;
    second.assert_done().await;
    Ok(())
}

/// The roll of the late indexes has used GTIDs in a domain that follows from the cluster's old UUID.
async fn a_restored_cluster_resumes() -> Result<(), Error> {
    let mut site = Site::up(3, LARGE_COPY).await;
    let run = site.apply_until_held(&[]).await;
    site.stop_clients().await;
    let backup = Backup::of(&site.node(1)).await;
    let old_uuid = site.node(0).status("wsrep_cluster_state_uuid").await?;
    run.kill().await;
    for node in site.sandbox.nodes() {
        node.kill().await?;
        nodes::wipe(node);
    }
    backup.restore_as_first(&site.node(0)).await;
    site.sandbox.bootstrap("n1").await?;
    assert_ne!(site.node(0).status("wsrep_cluster_state_uuid").await?, old_uuid);
    for node in &site.sandbox.nodes()[1..] {
        nodes::start(node).await;
    }
    site.start_clients().await;
    site.resume(&[]).await;
    site.assert_done().await;
    Ok(())
}

/// One backup has the stand-ins of the swap, and the other has the mirror of the kept table.
async fn a_replay_past_a_purge_leaves_no_trigger() -> Result<(), Error> {
    let mut site = Site::up(1, KEPT_COPY).await;
    let node = site.node(0);
    let (mut run, swap) = site.apply_until(is_swap).await;
    let at_the_swap = Copy::of_files(&node).await;
    drop(swap);
    assert_eq!(run.end().await, 0);
    let while_kept = Copy::of_files(&node).await;
    site.run(&["purge", "--yes", "app.orders"]).await;
    site.assert_done().await;
    for (mut restored, what) in [(while_kept, "a backup with the kept table"), (at_the_swap, "a backup at the swap")] {
        restored.roll_forward(&node).await;
        restored.assert_equal(&node, what).await;
    }
    Ok(())
}
