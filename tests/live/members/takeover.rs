//! The process of a run freezes or dies at its swap, and somebody else ends the run.

use galera_schema::sandbox::Error;
use nix::sys::signal::Signal;

use super::rig::Site;
use super::rig::changes::COPY;
use super::rig::gate::{after, is_swap};
use crate::support::Test;

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_late_swap_changes_nothing),
        test!(Long, forget_names_a_trigger_that_went_with_the_leftovers),
        test!(Full, purge_gives_a_child_its_parent_back),
    ]
}

async fn a_late_swap_changes_nothing() -> Result<(), Error> {
    let mut site = Site::up(2, COPY).await;
    let (mut first, swap) = site.apply_until(is_swap).await;
    first.signal(Signal::SIGSTOP);
    site.resume(&[]).await;
    drop(swap);
    first.signal(Signal::SIGCONT);
    first.end().await;
    site.assert_done().await;
    Ok(())
}

/// After the swap the table's trigger is still on the old table, and a stand-in does its work.
async fn forget_names_a_trigger_that_went_with_the_leftovers() -> Result<(), Error> {
    const DROPS: &str = "SELECT GROUP_CONCAT(text SEPARATOR ';') FROM (SELECT CONCAT('DROP TRIGGER app.', trigger_name) text \
        FROM information_schema.triggers WHERE trigger_name LIKE 'galera%' UNION ALL SELECT CONCAT('DROP TABLE app.', table_name) \
        FROM information_schema.tables WHERE table_schema = 'app' AND table_name LIKE 'galera%') drops";
    let mut site = Site::up(1, COPY).await;
    site.stop_clients().await;
    let (run, _never_sent) = site.apply_until(after(is_swap)).await;
    run.kill().await;
    let (node, forget) = (site.node(0), ["abort", "--forget", "--yes"]);
    assert_ne!(site.start(&forget).await.end().await, 0);
    node.execute(&node.value(DROPS).await?.unwrap()).await?;
    let mut forgotten = site.start(&forget).await;
    forgotten.end().await;
    assert!(forgotten.has_said("audited"), "the lost trigger is not named");
    Ok(())
}

/// Just before the swap the child's foreign key points at the shadow table. A dump of `app` alone has no journal to say so.
async fn purge_gives_a_child_its_parent_back() -> Result<(), Error> {
    const KEYS: &str = "SELECT GROUP_CONCAT(constraint_name, ' ', referenced_table_name, ' ', delete_rule ORDER BY 1) \
        FROM information_schema.referential_constraints WHERE constraint_schema = 'app'";
    let mut site = Site::up(1, COPY).await;
    site.stop_clients().await;
    let node = site.node(0);
    let before = node.value(KEYS).await?;
    let (run, _never_sent) = site.apply_until(is_swap).await;
    run.kill().await;
    node.execute("DROP DATABASE galera_schema").await?;
    assert_ne!(node.value(KEYS).await?, before);
    site.run(&["purge", "--leftovers", "--yes"]).await;
    assert_eq!(node.value(KEYS).await?, before);
    site.assert_no_leftovers().await;
    Ok(())
}
