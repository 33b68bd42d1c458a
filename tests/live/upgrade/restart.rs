//! A rolling restart. It takes the steps of an upgrade, and needs no second release.

use std::time::Duration;

use galera_schema::sandbox::{Error, Node};
use serde_json::Value;

use super::{Site, assert_ends, events, of_kind};

const UP_TO_START: &str = "transfer_forecast state_captured drain_started drained server_stopped configured ";
const FROM_START: &str = "server_started joined log_read verified caught_up admitted settled healthy";

/// The kinds of a node's events, without those that only report.
fn milestones(events: &[Value], node: &str) -> String {
    let kinds = events.iter().filter(|event| event["node"] == node).filter_map(|event| event["kind"].as_str());
    let only_reports = |kind: &str| {
        ["step_started", "step_continues", "output", "hint", "waiting"].contains(&kind) || kind.ends_with("_progress")
    };
    Vec::from_iter(kinds.filter(|kind| !only_reports(kind))).join(" ")
}

pub async fn a_restart_stops_at_a_failed_start_and_is_resumed() -> Result<(), Error> {
    let site = Site::of_server("restart", None, "").await;
    site.configure("sh -c", Duration::from_millis(100));
    site.slow_timers().await?;
    let (nodes, version) = (site.sandbox.nodes(), site.versions().await.remove(0));
    let pids = Vec::from_iter(nodes.iter().map(Node::pid));
    for node in nodes {
        let options = std::fs::read_to_string(node.my_cnf()).unwrap();
        std::fs::write(node.my_cnf(), format!("{options}\n[mariadbd]\ngroup_concat_max_len = 4321\n")).unwrap();
    }

    std::fs::write(site.file("broken_binary"), "").unwrap();
    let stopped = site.schema(&["upgrade", "run", "--restart", "--format", "ndjson"]).expect_code(6);
    assert_ends(&stopped, "stopped");
    let first = of_kind(&events(&stopped), "step_started")[0]["node"].as_str().unwrap().to_owned();
    site.assert_serves_without(&first).await;

    let status: Value = serde_json::from_str(&site.schema(&["upgrade", "status", "--format", "json"]).stdout).unwrap();
    let steps =
        status["nodes"].as_array().unwrap().iter().filter_map(|it| it["node"].as_str().zip(it["step"].as_str()));
    assert_eq!(Vec::from_iter(steps), [(first.as_str(), "start")]);
    let second = site.schema(&["upgrade", "run", "--restart"]).expect_code(3);
    assert!(second.stderr.contains("schema upgrade resume"), "{}", second.stderr);

    std::fs::remove_file(site.file("broken_binary")).unwrap();
    let resumed = site.schema(&["upgrade", "resume", "--watch", "1s", "--format", "ndjson"]).expect_code(0);
    assert_ends(&resumed, "done");
    site.assert_all_on(&version).await;
    site.assert_slow_timers().await;
    let events = events(&resumed);
    for (node, pid) in nodes.iter().zip(pids) {
        assert_ne!(node.pid(), pid);
        let before = if node.name() == first { "" } else { UP_TO_START };
        assert_eq!(milestones(&events, node.name()), format!("{before}{FROM_START}"));
    }
    assert!(of_kind(&events, "joined").iter().all(|event| event["transfer"] == "incremental"), "{}", resumed.stdout);
    assert_eq!(of_kind(&events, "timers_shortened").len(), 1);
    assert_eq!(resumed.stdout.matches("Changed: group_concat_max_len from `1048576` to `4321`.").count(), 2);
    let watched = of_kind(&events, "watched")[0]["text"].as_str().unwrap();
    assert!(watched.ends_with("the logs have no errors.") && !watched.starts_with("Watched for 0 s"), "{watched}");
    Ok(())
}
