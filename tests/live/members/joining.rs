//! A new node joins while a run is open.

use galera_schema::sandbox::Error;
use nix::sys::signal::Signal;

use super::rig::Site;
use super::rig::changes::{COPY, ROLL};
use crate::support::Test;

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_node_joins_a_copy),
        test!(Long, nodes_join_a_roll_from_a_changed_and_an_unchanged_donor),
        test!(Long, a_node_is_replaced_while_a_copy_is_stopped),
    ]
}

async fn a_node_joins_a_copy() -> Result<(), Error> {
    let mut site = Site::up(2, COPY).await;
    let run = site.apply_until_held(&[]).await;
    site.add_node(None).await;
    site.all_serve().await;
    assert_eq!(site.release(run).await, 0);
    site.assert_done().await;
    Ok(())
}

async fn nodes_join_a_roll_from_a_changed_and_an_unchanged_donor() -> Result<(), Error> {
    let mut site = Site::up(3, ROLL).await;
    let mut run = site.start(&ROLL.apply(&["--hold-before", "node"])).await;
    assert!(run.holds().await);
    site.run(&["resume", "--yes"]).await;
    assert!(run.holds().await);
    for (donor, is_changed) in [("n3", false), ("n1", true)] {
        let node = site.add_node(Some(donor)).await;
        assert_eq!(node.execute("SELECT remark FROM app.orders LIMIT 0").await.is_ok(), is_changed);
    }
    match site.release(run).await {
        6 => site.resume(&[]).await,
        code => assert_eq!(code, 0),
    }
    site.assert_done().await;
    Ok(())
}

async fn a_node_is_replaced_while_a_copy_is_stopped() -> Result<(), Error> {
    let mut site = Site::up(3, COPY).await;
    let mut run = site.apply_until_held(&[]).await;
    run.signal(Signal::SIGTERM);
    assert_eq!(run.end().await, 6);
    site.sandbox.remove_node("n3").await?;
    site.add_node(None).await;
    site.all_serve().await;
    let mut refused = site.start(&["resume", "--yes"]).await;
    if refused.says("--gone-node n3").await {
        refused.signal(Signal::SIGTERM);
    } else {
        assert!(refused.has_said("--gone-node n3"), "the way out is not named");
    }
    assert_ne!(refused.end().await, 0);
    site.resume(&["--gone-node", "n3"]).await;
    site.assert_done().await;
    Ok(())
}
