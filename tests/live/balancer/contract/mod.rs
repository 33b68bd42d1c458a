//! The rules of `src/balancer/contract.rs`, played against each kind of balancer, alone and as two peers.
//!
//! HAProxy is always the real one. ProxySQL and MaxScale are stand-ins, and also the real programs that `SCHEMA_TEST_PROXYSQL` and
//! `SCHEMA_TEST_MAXSCALE` name. A stand-in carries no clients, so the rules about those are played only against real ones.

mod front;
mod ledger;

use std::time::Duration;

use galera_schema::balancer::{Fleet, FleetSaved, Trouble};
use galera_schema::sandbox::Error;
use mysql_async::prelude::Queryable;

use self::front::{Front, Kind};
use self::ledger::{Ids, Ledger};
use crate::folders::assert_says;
use crate::servers::balancer;
use crate::support::{Need, Test, Tier, until};
use crate::upgrade::Site;

const PROXYSQL: Need = Need { what: "ProxySQL", is_met: || balancer("ProxySQL").is_some() };
const MAXSCALE: Need = Need { what: "MaxScale", is_met: || balancer("MaxScale").is_some() };

const SPLIT: &str = "router=readwritesplit\ntransaction_replay=true";
/// The known layouts of MaxScale: further settings of the monitor, and those of the application's service.
const MAXSCALE_LAYOUTS: [(&str, Kind); 6] = [
    ("readwritesplit", Kind::MaxScale { monitor: "", service: SPLIT }),
    ("sticky_master", Kind::MaxScale { monitor: "disable_master_failback=true", service: SPLIT }),
    ("priorities", Kind::MaxScale { monitor: "use_priority=true", service: SPLIT }),
    ("synced", Kind::MaxScale { monitor: "", service: "router=readconnroute\nrouter_options=synced" }),
    ("running", Kind::MaxScale { monitor: "", service: "router=readconnroute\nrouter_options=running" }),
    (
        "without_roles",
        Kind::MaxScale {
            monitor: "disable_master_role_setting=true",
            service: "router=readconnroute\nrouter_options=synced",
        },
    ),
];

pub fn tests() -> Vec<Test> {
    let test = |tier, name: &str, kind, peers: &'static [usize]| {
        Test::new(tier, &format!("balancer::contract::{name}"), move || play(kind, peers))
    };
    let mut all = vec![
        test(Tier::Long, "haproxy_alone", Kind::Haproxy, &[1]),
        test(Tier::Full, "haproxy_peers", Kind::Haproxy, &[2]),
        test(Tier::Full, "proxysql_stand_in", Kind::ProxySqlStandIn, &[1, 2]),
        test(Tier::Full, "maxscale_stand_in", Kind::MaxScaleStandIn, &[1, 2]),
    ];
    for (how, peers) in [("alone", &[1]), ("peers", &[2])] {
        all.push(test(Tier::Search, &format!("real_proxysql_{how}"), Kind::ProxySql, peers).needs(PROXYSQL));
        for (name, kind) in MAXSCALE_LAYOUTS {
            all.push(test(Tier::Search, &format!("real_maxscale_{name}_{how}"), kind, peers).needs(MAXSCALE));
        }
    }
    all
}

const REBUILD: &str = "ALTER TABLE d.t FORCE";
const RESTART: [&str; 4] = ["upgrade", "run", "--yes", "--restart"];

async fn play(kind: Kind, peers: &[usize]) -> Result<(), Error> {
    let site = Site::with_options("contract", kind.sandbox_options(peers[0])).await;
    site.configure("sh -c", Duration::from_millis(100));
    let table = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, n INT); INSERT d.t SELECT seq, seq FROM d.seq_1_to_20000";
    site.sandbox.nodes()[0]
        .execute(&format!("{table}; ANALYZE TABLE d.t; {}; {}", front::ACCOUNTS, ledger::TABLES))
        .await?;
    for count in peers {
        let mut front = Front::start(kind, &site.sandbox, *count).await;
        each_turn_leaves_the_balancer_as_it_was(&mut front).await;
        no_service_loses_its_last_server(&front).await;
        what_a_dba_changes_meanwhile_stays(&front).await;
        a_crash_neither_ends_a_drain_nor_brings_one_back(&mut front).await;
        a_plan_sees_a_node_that_is_out(&front).await;
        if kind.carries_clients() {
            a_pool_that_stays_gets_a_copy(&front).await;
            clients_notice_no_roll_and_no_restart(&mut front).await?;
        }
    }
    Ok(())
}

/// A node's way out, as a run goes it. What is saved has been through the journal.
async fn take_turn(fleet: &Fleet, node: &str) -> FleetSaved {
    let saved = serde_json::to_string(&fleet.remember(node).await.unwrap()).unwrap();
    let mut saved: FleetSaved = serde_json::from_str(&saved).unwrap();
    fleet.prepare_drain(node).await.unwrap();
    until("the heir is free", async || fleet.release_heirs(&saved).await.unwrap() == 0).await;
    fleet.drain(&saved).await.unwrap();
    fleet.shut(&mut saved).await.unwrap();
    assert!(!fleet.serves(node).await.unwrap(), "{node} is not drained");
    saved
}

async fn end_turn(fleet: &Fleet, saved: &FleetSaved) {
    fleet.admit(saved).await.unwrap();
    fleet.wait_until_served(saved).await.unwrap();
}

async fn each_turn_leaves_the_balancer_as_it_was(front: &mut Front<'_>) {
    let (fleet, before) = (front.fleet(), front.configuration().await);
    let mut first = None;
    for node in fleet.order(&["n1", "n2", "n3"].map(str::to_owned)).await.unwrap() {
        let saved = take_turn(&fleet, &node).await;
        fleet.check_services_go_on().await.unwrap();
        end_turn(&fleet, &saved).await;
        first.get_or_insert(saved);
    }
    assert_eq!(fleet.compare(&first.unwrap()).await, [""; 0]);
    front.comes_to(&before).await;
    front.restart().await;
    front.comes_to(&before).await;
}

/// Only n1 and n2 serve the reports.
async fn no_service_loses_its_last_server(front: &Front<'_>) {
    let (fleet, before) = (front.fleet(), front.configuration().await);
    front.take_out("n2", true).await;
    let error = fleet.remember("n1").await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.message.contains("n1 is the last server of"), "{error}");
    front.take_out("n2", false).await;

    let saved = take_turn(&fleet, "n1").await;
    front.take_out("n2", true).await;
    let error = fleet.check_services_go_on().await.unwrap_err();
    assert!(error.message.contains("has lost its last server"), "{error}");
    end_turn(&fleet, &saved).await;
    assert!(!fleet.serves("n2").await.unwrap(), "the return of n1 has ended the maintenance of n2");
    front.take_out("n2", false).await;
    front.comes_to(&before).await;
}

async fn what_a_dba_changes_meanwhile_stays(front: &Front<'_>) {
    let (fleet, before) = (front.fleet(), front.configuration().await);
    let writer = fleet.traffic().await.unwrap().failover.map_or("n1".to_owned(), |it| it.active);
    front.edit(&writer, true).await;
    let edited = front.configuration().await;
    assert_ne!(edited, before);
    front.edit(&writer, false).await;

    let saved = take_turn(&fleet, &writer).await;
    front.edit(&writer, true).await;
    fleet.watch(&saved).await.unwrap();
    end_turn(&fleet, &saved).await;
    front.comes_to(&edited).await;
    front.edit(&writer, false).await;
    front.comes_to(&before).await;
}

async fn a_crash_neither_ends_a_drain_nor_brings_one_back(front: &mut Front<'_>) {
    let (fleet, before) = (front.fleet(), front.configuration().await);
    let node = fleet.order(&["n1", "n2"].map(str::to_owned)).await.unwrap().remove(0);
    let saved = take_turn(&fleet, &node).await;
    front.store_state(&node).await;
    front.crash().await;
    until("the drain holds again", async || fleet.watch(&saved).await.is_ok_and(|watch| watch.holds)).await;
    end_turn(&fleet, &saved).await;

    front.crash().await;
    if !fleet.serves(&node).await.unwrap() {
        assert!(fleet.is_shut_again(&saved).await.unwrap(), "the run does not know its own maintenance");
        end_turn(&fleet, &saved).await;
    }
    front.take_out(&node, true).await;
    assert!(!fleet.is_shut_again(&saved).await.unwrap(), "the run takes a DBA's maintenance for its own");
    front.take_out(&node, false).await;
    front.comes_to(&before).await;
}

async fn a_plan_sees_a_node_that_is_out(front: &Front<'_>) {
    let method = |arguments: &[&str]| front.schema(&[&["plan", "--format=json", "-e", REBUILD], arguments].concat());
    let answer = "--accept=session-state-lost";
    assert!(!method(&[answer]).expect_code(0).stdout.contains("SHADOW-TABLE"));
    front.take_out("n2", true).await;
    assert_says(&method(&[answer]).expect_code(0), &["SHADOW-TABLE"]);
    assert_says(&method(&[answer, "--method=rsu"]).expect_code(3), &["Node n2 is out of rotation"]);
    front.schema(&["apply", "--yes", answer, "-e", REBUILD]).expect_code(0);
    front.take_out("n2", false).await;
}

/// The session has a variable, which keeps it on its connection behind ProxySQL too.
async fn a_pool_that_stays_gets_a_copy(front: &Front<'_>) {
    let mut session = ledger::connect(front.ports()[0], "web").await.unwrap();
    session.query_drop("SET @pinned = 1").await.unwrap();
    let pool = tokio::spawn(async move {
        while session.query_drop("SELECT n FROM t WHERE id = 7").await.is_ok() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    let ran = front.schema(&["apply", "--yes", "--accept=session-state-lost", "-e", REBUILD]);
    assert!(!pool.is_finished(), "the pool has lost its connection");
    pool.abort();
    assert_says(&ran.expect_code(0), &["so the table is copied"]);
}

async fn clients_notice_no_roll_and_no_restart(front: &mut Front<'_>) -> Result<(), Error> {
    let before = front.configuration().await;
    for command in [&["apply", "--yes", "--method=rsu", "-e", REBUILD][..], &RESTART] {
        let mut ledger = Ledger::open(&front.ports(), Ids::InSql);
        let mut ran = front.schema(command);
        if ran.code == 3 && front.kind.moves_sessions() {
            assert_says(&ran, &["session-state-lost@site"]);
            ledger.close(front.sandbox).await?;
            // Only a site whose clients take their ids from the driver can give that answer.
            ledger = Ledger::open(&front.ports(), Ids::FromDriver);
            ran = front.schema(&[command, &["--accept=session-state-lost@site"]].concat());
        }
        eprintln!("{}", ran.expect_code(0).stderr);
        ledger.close(front.sandbox).await?;
        front.comes_to(&before).await;
    }
    front.restart().await;
    front.comes_to(&before).await;
    Ok(())
}
