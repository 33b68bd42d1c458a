//! One writer and a pool that keeps its connections.

use std::time::Duration;

use galera_schema::sandbox::{HaproxyOptions, Options, Sandbox, Scoped, Shape};
use jiff::{SignedDuration, Timestamp};
use mysql_async::prelude::Queryable;

use super::clients::{Pool, Transaction, agent};
use super::methods::{ends_well, tables};
use super::{Outcome, config, events, says, schema, site};
use crate::support::Test;

const ROLL: [&str; 6] = ["apply", "--yes", "--method", "rsu", "-e", "CREATE INDEX placed ON app.orders (placed)"];

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, a_pool_moves_twice_and_ends_on_the_writer),
        test!(Long, a_pool_that_stays_is_seen_first_and_resume_takes_the_new_policy),
        test!(Quick, clients_past_the_balancer_are_named_by_the_plan),
    ]
}

/// The configuration that `schema init` writes while the pool works, with the setting that it names.
async fn initialised(sandbox: &Sandbox) -> std::path::PathBuf {
    let (file, password) = (sandbox.dir().join("init.toml"), sandbox.password_file());
    let _ = std::fs::remove_file(&file);
    let (node, socket) =
        (sandbox.nodes()[1].address(), format!("unix:{}", sandbox.haproxy().unwrap().socket().display()));
    let login = ["--user", "schema", "--password-file", password.to_str().unwrap()];
    let ran = schema(&file, &[&["init", "--node", &node, "--balancer", &socket][..], &login].concat()).await;
    says(&ran.expect_code(0), "set move_pools = true");
    let mut written: toml::Table = std::fs::read_to_string(&file).unwrap().parse().unwrap();
    written.extend("policy = { move_pools = true, accept = ['lock-released'] }".parse::<toml::Table>().unwrap());
    std::fs::write(&file, written.to_string()).unwrap();
    file
}

/// For how long two nodes took writes when they went from one to the other, between two moments.
fn overlap(all: &[Transaction], (from, to): (&str, &str), (begin, end): (Timestamp, Timestamp)) -> SignedDuration {
    let on = |node: &str| -> Vec<Timestamp> {
        let there = all.iter().filter(|one| one.outcome.as_deref() == Ok(node)).map(|one| one.ended);
        there.filter(|at| (begin..end).contains(at)).collect()
    };
    let (last, first) = (on(from).pop(), on(to).first().copied());
    last.zip(first).map_or(SignedDuration::ZERO, |(last, first)| last.duration_since(first).max(SignedDuration::ZERO))
}

/// Prints the figures of `docs/dev/measurements.md`.
async fn a_pool_moves_twice_and_ends_on_the_writer() -> Outcome {
    let sandbox = site(&[Shape::OneWriter]).await;
    for pause in [300, 20].map(Duration::from_millis) {
        tables(&sandbox).await?;
        let pool = Pool::start(&sandbox, pause).await;
        let config = initialised(&sandbox).await;
        let ran = schema(&config, &[&ROLL[..], &["--format", "ndjson"]].concat()).await.expect_code(0);
        let (events, all) = (events(&ran), pool.more(80).await);
        drop(pool);
        let times = |kind: &str| -> Vec<(String, Timestamp)> {
            let of_kind = events.iter().filter(|event| event["kind"] == kind);
            let node = |event: &serde_json::Value| event["node"].as_str().unwrap().to_owned();
            of_kind.map(|event| (node(event), event["ts"].as_str().unwrap().parse().unwrap())).collect()
        };
        let (drains, drained, caught_up) = (times("drain_started"), times("drained"), times("caught_up"));
        assert_eq!(drains.iter().map(|(node, _)| node).collect::<Vec<_>>(), ["n2", "n3", "n1", "n2"]);
        // A client learns a little later that its transaction has ended.
        let late = SignedDuration::from_millis(100);
        let (away, back) = ((drains[2].1, drained[2].1 + late), (caught_up[2].1, drained[3].1 + late));
        let moves = |one: &Transaction| [away, back].iter().any(|(begin, end)| (*begin..*end).contains(&one.ended));
        for one in all.iter().filter(|one| !moves(one)) {
            let writer = if (away.1..back.0).contains(&one.ended) { "n2" } else { "n1" };
            assert_eq!(one.outcome.as_deref(), Ok(writer), "{one:?}, moves {away:?} and {back:?}");
        }
        let failed = all.iter().filter(|one| one.outcome.is_err()).count();
        eprintln!(
            "one writer, {pause:?} between transactions: two writers for {:#} and {:#}; {failed} of {} transactions failed",
            overlap(&all, ("n1", "n2"), (away.0, away.1.min(back.0))),
            overlap(&all, ("n2", "n1"), (back.0.max(away.1), back.1)),
            all.len()
        );
    }
    ends_well(&sandbox).await
}

async fn a_pool_that_stays_is_seen_first_and_resume_takes_the_new_policy() -> Outcome {
    let sandbox = site(&[Shape::OneWriter]).await;
    tables(&sandbox).await?;
    let pool = Pool::start(&sandbox, Duration::from_millis(100)).await;
    let waits = config(&sandbox, "drain_timeout = '2s'");
    says(&schema(&waits, &[&["plan"], &ROLL[2..]].concat()).await.expect_code(0), "move_pools = true");
    let refused = schema(&waits, &ROLL).await.expect_code(3);
    says(&refused, "8 connection(s) have stayed on the writer n1");
    says(&refused, "move_pools = true");
    assert_eq!(sandbox.nodes()[1].value("SHOW INDEX FROM app.orders WHERE key_name = 'placed'").await?, None);

    let moves = config(&sandbox, "move_pools = true");
    says(
        &schema(&moves, &[&["plan"], &ROLL[2..]].concat()).await.expect_code(0),
        "unless the pool tests before every use",
    );

    // Without `--method`, the table is copied.
    let hasty = config(&sandbox, "drain_timeout = '2s'\nmax_stall = '1ms'");
    let copied =
        schema(&hasty, &["apply", "--yes", "-e", "CREATE INDEX kind ON app.kinds (kind)"]).await.expect_code(0);
    says(&copied, "Clients would not leave a drained node, so the table is copied");
    says(&copied, "let the pool renew its connections");

    // A client that stays in a transaction stops the roll at the writer.
    let mut stays = sandbox.nodes()[0].connect().await?;
    stays.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
    let idle_only = config(&sandbox, "drain_timeout = '1s'\nafter_drain_timeout = 'close-idle'");
    schema(&idle_only, &ROLL).await.expect_code(6);
    let closes = config(&sandbox, "drain_timeout = '2s'\nafter_drain_timeout = 'close-all'\nmove_pools = true");
    schema(&closes, &["resume", "--yes"]).await.expect_code(0);
    let all = pool.more(24).await;
    assert!(all.iter().rev().take(24).all(|one| one.outcome.as_deref() == Ok("n1")), "{all:?}");
    drop(pool);
    ends_well(&sandbox).await
}

async fn clients_past_the_balancer_are_named_by_the_plan() -> Outcome {
    let shapes = vec![Shape::OneWriter];
    let options = Options { shapes, haproxies: vec![HaproxyOptions::default(); 2], ..Options::default() };
    let sandbox = Scoped::up("site", &options).await?;
    tables(&sandbox).await?;

    // The configuration names only the HAProxy without traffic.
    let pool = Pool::start(&sandbox, Duration::from_millis(50)).await;
    let standby = config(&sandbox, "");
    let mut text: toml::Table = std::fs::read_to_string(&standby)?.parse()?;
    text["balancer"].as_array_mut().unwrap().remove(0);
    std::fs::write(&standby, text.to_string())?;
    says(&schema(&standby, &ROLL).await.expect_code(3), "8 client connection(s) of node n1 bypass every configured");
    drop(pool);

    // An agent that could write is a client, unless the policy names it.
    let _agent = agent(&sandbox, "checker", "PROCESS, INSERT").await;
    let plan = [&["plan"], &ROLL[2..]].concat();
    says(&schema(&config(&sandbox, ""), &plan).await, "1 client connection(s) of node n3 bypass");
    let stopped = schema(&config(&sandbox, "drain_timeout = '1s'"), &ROLL).await;
    assert_ne!(stopped.code, 0);
    says(&stopped, "checker@");
    schema(&config(&sandbox, "ignore_users = ['checker']"), &ROLL).await.expect_code(0);
    ends_well(&sandbox).await
}
