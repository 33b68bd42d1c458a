//! Something else stops a second node in the middle of a node's turn.

use galera_schema::sandbox::Error;

use super::one_node::{RESTART, configure, configure_reboots, says};
use super::{Running, Site};
use crate::support::PATIENCE;

/// The line of `[upgrade]` by which the command `key` stops n2, and then does `next`.
fn stops_n2(site: &Site, key: &str, next: &str) -> String {
    format!("{key} = 'sh {} stop n2; {next}'", site.script().display())
}

async fn is_in_rotation(site: &Site, node: &str) -> bool {
    let states = site.sandbox.haproxy().unwrap().ask("show servers state galera").await.unwrap();
    // The seventh field is the administrative state.
    states.lines().map(|line| Vec::from_iter(line.split(' '))).any(|it| it.get(3) == Some(&node) && it[6] == "0")
}

pub async fn no_node_is_stopped_while_another_is_down() -> Result<(), Error> {
    let site = Site::of_server("second-node", None, "").await;
    let [n1, n2, _] = site.sandbox.nodes() else { panic!("three nodes") };
    let pid = n1.pid();
    configure(&site, "");

    // A client holds the drain of n1, and n2 stops meanwhile.
    let client = n1.connect().await?;
    let mut run = Running::start(&site, &RESTART[1..]);
    assert!(run.wait_for(|event| event["kind"] == "drain_progress"));
    n2.stop().await?;
    client.disconnect().await.unwrap();
    assert!(run.wait_for(|event| event["text"].as_str().is_some_and(|text| text.contains("cannot spare it now"))));
    // The signal only shortens the wait.
    run.signal(nix::sys::signal::Signal::SIGTERM);
    assert_eq!(run.code(), 5);
    assert!(n1.pid() == pid && is_in_rotation(&site, "n1").await);

    // n2 stops when n1 is down already, and n1 fails too.
    n2.start().await?;
    n2.wait_synced(PATIENCE).await?;
    site.sandbox.haproxy().unwrap().wait_up(site.sandbox.nodes(), PATIENCE).await?;
    configure(&site, &stops_n2(&site, "configure", "false"));
    let stopped = site.schema(&RESTART).expect_code(6);
    says(&stopped, &["Node n2 at"]);
    assert!(!n2.is_running() && !stopped.stderr.contains("the others are in service"), "{}", stopped.stderr);

    // A resume brings n1 back without n2.
    configure(&site, "");
    let mut run = Running::start(&site, &["resume", "--yes"]);
    assert!(run.wait_for(|event| event["kind"] == "admitted"));
    assert!(!n2.is_running() && is_in_rotation(&site, "n1").await);
    run.kill();
    Ok(())
}

pub async fn no_host_is_rebooted_while_another_node_is_down() -> Result<(), Error> {
    let site = Site::of_server("second-host", None, "").await;
    let (n2, version) = (&site.sandbox.nodes()[1], site.versions().await.remove(0));
    let boot = || std::fs::read_to_string(site.file("boot-n1")).unwrap();
    configure_reboots(&site, &stops_n2(&site, "configure", "true"));
    let stopped = site.schema(&[&RESTART[..], &["--reboot", "--accept", "balancer-on-host"]].concat()).expect_code(6);
    says(&stopped, &["was not rebooted", "Node n2 at"]);
    assert!(!n2.is_running() && boot() == "n1\n" && is_in_rotation(&site, "n1").await);

    n2.start().await?;
    n2.wait_synced(PATIENCE).await?;
    configure_reboots(&site, "");
    says(&site.schema(&["upgrade", "resume"]).expect_code(0), &["has rebooted"]);
    assert_eq!(boot(), "next-n1\n");
    site.assert_all_on(&version).await;
    Ok(())
}
