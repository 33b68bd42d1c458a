//! The application that tests and the demo run: it must itself be beyond doubt before it may judge others.

use std::sync::Arc;
use std::time::Duration;

use galera_schema::sandbox::Error;
use galera_schema::sandbox::workload::{
    Figures, Habit, Kind, Profile, Shop, Window, Workload, broken_invariants, fill, prepare,
};

use crate::support::{PATIENCE, Test, shared, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, idle_cluster_gives_no_errors_and_loses_nothing),
        test!(Full, a_cut_and_a_stall_show),
        test!(Long, the_shop_keeps_its_invariants),
    ]
}

async fn idle_cluster_gives_no_errors_and_loses_nothing() -> Result<(), Error> {
    let sandbox = shared().await;
    let renew = (Duration::from_millis(300), Duration::from_millis(600));
    let profile = Profile { database: "workload_idle".into(), rows: 5_000, renew, ..Profile::default() };
    prepare(&sandbox, &profile.database, profile.clients).await?;
    fill(&sandbox, &profile.database, profile.rows, |_| ()).await?;
    let workload = Workload::start(sandbox.app_opts()?, profile.clone()).unwrap();
    until("a thousand writes", async || {
        workload.figures(Window { from: Duration::ZERO, to: workload.now() }).writes > 1_000
    })
    .await;
    let (recording, ledger) = workload.stop();
    let figures = Figures::of(&recording, recording.whole());
    assert_eq!(figures.failed, std::collections::BTreeMap::new());
    let logins = recording.samples().iter().filter(|sample| sample.kind == Kind::Connect).count();
    assert!(logins > 12, "connections are renewed: {logins} logins");
    assert!(ledger.acknowledged() > 100);
    for node in sandbox.nodes() {
        let losses = ledger.check(node, &profile.database).await?;
        assert!(losses.is_none(), "{}: {losses:?}", node.name());
    }
    // And the check itself can fail.
    sandbox.nodes()[1].execute("delete from workload_idle.ledger order by client, number limit 1").await?;
    assert_eq!(ledger.check(&sandbox.nodes()[2], &profile.database).await?.lost.len(), 1);
    Ok(())
}

async fn the_shop_keeps_its_invariants() -> Result<(), Error> {
    let sandbox = shared().await;
    let profile = Profile { rows: 1_000, retries: 50, ..Profile::default() };
    let shop = Arc::new(Shop::create(&sandbox, &profile).await?);
    let profile = profile.with_habits(Habit::ALL.into(), &sandbox, &*shop).await?;
    let counters = async || {
        let mut counts = [0; 4];
        for (count, name) in counts.iter_mut().zip(["stmt_prepare", "stmt_execute", "stmt_close", "call_procedure"]) {
            for node in sandbox.nodes() {
                *count += node.status(&format!("Com_{name}")).await.unwrap().unwrap().parse::<u64>().unwrap();
            }
        }
        counts
    };
    let before = counters().await;
    let workload = Workload::start_with(sandbox.app_opts()?, profile, shop.clone()).unwrap();
    until("a thousand writes, and a conflict on a hot row", async || {
        let figures = workload.figures(Window { from: Duration::ZERO, to: workload.now() });
        figures.writes > 1_000 && figures.retried > 0
    })
    .await;
    let (recording, ledger) = workload.stop();
    assert_eq!(Figures::of(&recording, recording.whole()).failed, std::collections::BTreeMap::new());
    let after = counters().await;
    let [prepared, executed, closed, called] = std::array::from_fn(|at| after[at] - before[at]);
    assert!(executed > prepared && closed > 0 && called > 0, "{before:?} {after:?}");
    let (nodes, invariants) = (sandbox.nodes(), shop.invariants());
    assert!(ledger.check(&nodes[0], "app").await?.is_none());
    assert_eq!(broken_invariants(nodes, &invariants).await?, [""; 0]);

    // And each of them can fail.
    let damage = "delete from payments limit 1; delete from shipments limit 1; \
                  set foreign_key_checks = 0; update items set order_id = 0, quantity = 9 limit 1";
    nodes[0].execute_in("app", damage).await?;
    assert_eq!(broken_invariants(nodes, &invariants).await?.len(), nodes.len() * invariants.len());
    Ok(())
}

async fn a_cut_and_a_stall_show() -> Result<(), Error> {
    let sandbox = shared().await;
    let profile = Profile { database: "workload_cut".into(), clients: 4, ..Profile::default() };
    prepare(&sandbox, &profile.database, profile.clients).await?;
    let workload = Workload::start(sandbox.app_opts()?, profile).unwrap();
    let writes = |workload: &Workload| workload.figures(Window { from: Duration::ZERO, to: workload.now() }).writes;
    until("writes", async || writes(&workload) > 50).await;

    // No write commits anywhere while one node answers nothing: each message waits for all members.
    let from = workload.now();
    sandbox.nodes()[2].pause()?;
    tokio::time::sleep(Duration::from_millis(800)).await;
    sandbox.nodes()[2].unpause()?;
    until("writes after the stall", async || {
        workload.recording().samples().last().is_some_and(|s| s.is_acknowledged_write() && s.start > from)
    })
    .await;
    let stall = Window { from, to: workload.now() };
    let gap = workload.figures(stall).longest_write_gap;
    assert!(gap > Duration::from_millis(600), "{gap:?}");

    let haproxy = sandbox.haproxy().unwrap();
    haproxy.stop().await?;
    until("failures", async || workload.figures(Window { from: stall.to, to: workload.now() }).failures() > 3).await;
    haproxy.start().await?;
    let back = workload.now();
    until("writes again", async || workload.figures(Window { from: back, to: workload.now() }).writes > 20).await;
    haproxy.wait_up(sandbox.nodes(), PATIENCE).await?;
    Ok(())
}
