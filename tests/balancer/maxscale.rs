//! MaxScale's driver against the stand-in.

use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use galera_schema::balancer::{Absence, Fleet, Trouble};
use galera_schema::config::{BalancerKind, PasswordSource};
use galera_schema::failure::{ExitCode, Failure};

use super::maxscale_server::{Shared, StandIn, State};
use super::{drain, fleet, nodes, settings};

#[test]
fn no_proxy_of_the_environment_sees_the_password() {
    let (maxscale, proxy, folder) =
        (StandIn::start(), TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let config = format!(
        "[cluster]\nnodes = [{{ name = 'n1', address = 'unix:{}/none' }}]\n\
         [[balancer]]\nkind = 'maxscale'\naddress = 'http://127.0.0.1:{}'\npassword_command = 'echo mariadb'\ntimeout = '2s'\n",
        folder.path().display(),
        maxscale.port
    );
    std::fs::write(folder.path().join("schema.toml"), config).unwrap();
    let mut status = crate::deadline::command(env!("CARGO_BIN_EXE_schema"));
    status.args(["status", "--format", "json"]).current_dir(&folder).env_clear().env("PATH", "/usr/bin:/bin");
    let said = status.env("HTTPS_PROXY", format!("http://{}", proxy.local_addr().unwrap())).output().unwrap();
    assert!(String::from_utf8_lossy(&said.stdout).contains("Master, Synced, Running"), "{said:?}");
    proxy.set_nonblocking(true).unwrap();
    assert!(proxy.accept().is_err());
}

#[tokio::test]
async fn a_server_is_drained_and_comes_back() {
    for (password, token) in [("mariadb", None), ("", Some("t0ken"))] {
        let maxscale = StandIn::start();
        let fleet = fleet(maxscale.kind(password, token));
        fleet.check().await.unwrap();
        let saved = drain(&fleet, "n2").await.unwrap();
        let watch = fleet.watch(&saved).await.unwrap();
        assert!(watch.holds && watch.sessions == Some(2), "{watch:?}");
        maxscale.state().servers[1].connections = 0;
        assert_eq!(fleet.watch(&saved).await.unwrap().sessions, Some(0), "Drained is a drain as well");
        // A restart of MaxScale forgets the drain.
        maxscale.state().servers[1].draining = false;
        assert_eq!(fleet.watch(&saved).await.unwrap().repaired.len(), 1);
        fleet.admit(&saved).await.unwrap();
        fleet.wait_until_served(&saved).await.unwrap();
        assert!(fleet.serves("n2").await.unwrap());
        let drain = "/v1/servers/n2/set?state=drain";
        assert_eq!(maxscale.state().log, [drain, drain, "/v1/servers/n2/clear?state=drain"]);
        assert_eq!(fleet.monitors().await.unwrap(), ["mxsmon"]);
    }
}

#[tokio::test]
async fn the_master_comes_last_and_another_server_becomes_it() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let names = ["n1", "n2", "n3"].map(str::to_owned);
    assert_eq!(fleet.order(&names).await.unwrap(), ["n2", "n3", "n1"]);
    let saved = drain(&fleet, "n1").await.unwrap();
    assert_eq!(maxscale.state().master, "n2");
    assert!(fleet.watch(&saved).await.unwrap().holds);
    fleet.admit(&saved).await.unwrap();
    {
        let state = maxscale.state();
        assert_eq!((state.master, state.use_priority, state.servers[0].priority), ("n1", false, 0), "{:?}", state.log);
    }
    // So it is where a master stays until it fails: galeramon has been started again.
    maxscale.state().disable_master_failback = true;
    let saved = drain(&fleet, "n1").await.unwrap();
    fleet.admit(&saved).await.unwrap();
    {
        let state = maxscale.state();
        assert_eq!((state.master, state.disable_master_failback, state.servers[0].priority), ("n1", true, 0));
    }
    // A person's own priority stays.
    let saved = drain(&fleet, "n1").await.unwrap();
    maxscale.state().servers[0].priority = 7;
    fleet.admit(&saved).await.unwrap();
    {
        let state = maxscale.state();
        assert_eq!((state.servers[0].priority, state.use_priority, state.disable_master_failback), (7, false, true));
    }
    // It becomes the master between the look and the order.
    let saved = fleet.remember("n3").await.unwrap();
    maxscale.state().master = "n3";
    let error = fleet.drain(&saved).await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.left.is_empty(), "{error:?}");
}

#[tokio::test]
async fn a_drained_server_does_not_become_the_master() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let saved = fleet.remember("n1").await.unwrap();
    maxscale.state().servers[1].draining = true;
    let error = fleet.drain(&saved).await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.message.contains("n2 could become it"), "{error}");
    let state = maxscale.state();
    assert_eq!((state.master, state.use_priority, state.servers[0].priority), ("n1", false, 0));
}

#[tokio::test]
async fn an_unknown_layout_is_refused_for_every_node_with_its_setting() {
    type Layout = fn(&mut State);
    let layouts: [(Layout, Option<&str>); 13] = [
        (|it| it.is_monitor_stopped = true, Some("maxctrl start monitor galera")),
        (|it| it.service_setting = Some(("disable_sescmd_history", true.into())), Some("disable_sescmd_history=false")),
        (|it| it.service_setting = Some(("transaction_replay_max_size", 10.into())), Some("max_size=1048576")),
        (|it| it.service_setting = Some(("transaction_replay_max_size", (1 << 30).into())), None),
        (|it| it.loses_transactions = true, Some("maxctrl alter service rw transaction_replay=true")),
        (|it| it.shared = Some(Arc::default()), Some("config_sync_cluster=galera")),
        (|it| it.servers[1..].iter_mut().for_each(|it| it.priority = -1), Some("none can take its role")),
        (|it| it.outsider = "n3", Some("n3 could become the master")),
        (|it| (it.outsider, it.servers[2].priority) = ("n3", -1), Some("n3 could become the master")),
        (|it| (it.outsider, it.use_priority, it.servers[0].priority) = ("n3", true, 1), Some("n3 could become")),
        (|it| (it.outsider, it.use_priority, it.servers[2].priority) = ("n3", true, -1), None),
        (
            |it| (it.outsider, it.use_priority, it.servers[0].priority, it.servers[1].priority) = ("n3", true, 1, 2),
            None,
        ),
        (|it| (it.outsider, it.routes_connections) = ("n3", true), None),
    ];
    for (at, (layout, expected)) in layouts.into_iter().enumerate() {
        let maxscale = StandIn::start();
        layout(&mut maxscale.state());
        let fleet = fleet(maxscale.kind("mariadb", None));
        for node in ["n1", "n2"] {
            let failure = fleet.remember(node).await.err().map(Failure::from);
            assert_eq!(failure.as_ref().map(|it| it.code), expected.map(|_| ExitCode::Refused), "layout {at}");
            assert!(failure.zip(expected).is_none_or(|(it, words)| it.to_string().contains(words)), "layout {at}");
        }
        assert_eq!(maxscale.state().log, Vec::<String>::new());
    }
}

#[tokio::test]
async fn a_service_that_loses_its_master_during_a_drain_is_named() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    fleet.prepare_drain("n2").await.unwrap();
    drain(&fleet, "n2").await.unwrap();
    maxscale.state().master = "n2";
    let error = fleet.check_services_go_on().await.unwrap_err();
    assert!(error.message.contains("service rw has lost its writer"), "{error}");
}

#[tokio::test]
async fn a_token_that_has_run_out_is_fetched_again() {
    let (maxscale, file) = (StandIn::start(), tempfile::NamedTempFile::new().unwrap());
    let BalancerKind::MaxScale(mut kind) = maxscale.kind("", None) else { unreachable!() };
    kind.token = Some(PasswordSource::Command(format!("cat {}", file.path().display())));
    let fleet = fleet(BalancerKind::MaxScale(kind));
    std::fs::write(&file, "t0ken").unwrap();
    let saved = drain(&fleet, "n2").await.unwrap();
    maxscale.state().token = Some("next");
    let error = fleet.watch(&saved).await.unwrap_err();
    assert!(error.trouble == Trouble::Forbidden && error.hints[0].contains("run out"), "{error:?}");
    std::fs::write(&file, "next").unwrap();
    fleet.admit(&saved).await.unwrap();
}

/// The drain was accepted, and whoever asked for it is gone before the monitor's next tick.
#[tokio::test]
async fn a_drain_that_does_not_show_yet_is_taken_back() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let saved = fleet.remember("n2").await.unwrap();
    let accepted = async {
        while maxscale.state().log.is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        maxscale.state().servers[1].lag = 10;
    };
    tokio::select! {
        biased;
        () = accepted => {}
        drained = fleet.drain(&saved) => panic!("it shows already: {drained:?}"),
    }
    fleet.admit(&saved).await.unwrap();
    fleet.wait_until_served(&saved).await.unwrap();
    while maxscale.state().servers[1].next.is_some() {
        fleet.observe().await;
    }
    assert!(fleet.serves("n2").await.unwrap(), "{:?}", maxscale.state().log);
}

#[tokio::test]
async fn somebody_elses_maintenance_is_left_alone() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let saved = drain(&fleet, "n1").await.unwrap();
    maxscale.state().servers[0].maintenance = true;
    let error = fleet.admit(&saved).await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.message.contains("Somebody put n1"), "{error}");
    let state = maxscale.state();
    assert!(state.servers[0].maintenance && !state.servers[0].draining, "only our drain is taken back");
    assert_eq!((state.servers[0].priority, state.use_priority), (0, false));
}

#[tokio::test]
async fn a_restarted_server_is_never_a_drained_master() {
    let maxscale = StandIn::start();
    let [first, resumed] = [(); 2].map(|()| fleet(maxscale.kind("mariadb", None)));
    let journalled = drain(&first, "n3").await.unwrap();
    let mut saved = journalled.clone();
    first.shut(&mut saved).await.unwrap();
    maxscale.state().restarted = "n3";
    assert!(first.watch(&saved).await.unwrap().holds);
    assert_eq!(maxscale.state().master, "n1");
    // The first process is killed before it has journalled the maintenance.
    resumed.admit(&journalled).await.unwrap();
    assert!(resumed.serves("n3").await.unwrap());
    assert_eq!(maxscale.state().master, "n3");
    // MaxScale looks the same when it has forgotten the maintenance.
    assert_eq!(first.watch(&saved).await.unwrap().repaired.len(), 1);
    let state = maxscale.state();
    assert_eq!((state.master, state.had_drained_master), ("n1", false));
}

/// An earlier release has drained it, or somebody has switched the sharing on since.
#[tokio::test]
async fn a_node_returns_to_two_that_share_their_configuration() {
    let (pair, shared) = ([StandIn::start(), StandIn::start()], Arc::<Mutex<Shared>>::default());
    let each = pair.each_ref().map(|one| {
        let mut settings = settings(one.kind("mariadb", None));
        settings.name = one.port.to_string();
        settings
    });
    let both = Fleet::open(&each, &nodes(), 2).unwrap();
    let mut saved = drain(&both, "n1").await.unwrap();
    both.shut(&mut saved).await.unwrap();
    pair.iter().for_each(|one| one.state().shared = Some(Arc::clone(&shared)));
    both.admit(&saved).await.unwrap();
    for one in &pair {
        let mut state = one.state();
        state.sync();
        assert_eq!((state.master, state.use_priority, state.servers[0].priority), ("n1", false, 0));
    }
    assert!(both.serves("n1").await.unwrap());
    assert_eq!(both.monitors().await.unwrap(), ["mxsmon", "mxssync", "mxsmon", "mxssync"]);
}

#[tokio::test]
async fn what_was_found_out_of_service_stays_out() {
    let maxscale = StandIn::start();
    maxscale.state().servers[2].maintenance = true;
    let one = Fleet::open(&[settings(maxscale.kind("mariadb", None))], &nodes(), 2).unwrap();
    let saved = drain(&one, "n3").await.unwrap();
    assert!(one.watch(&saved).await.unwrap().holds);
    one.admit(&saved).await.unwrap();
    assert_eq!(maxscale.state().log, Vec::<String>::new());
    assert!(maxscale.state().servers[2].maintenance);
}

#[tokio::test]
async fn what_cannot_be_used_is_said_before_anything_is_done() {
    let maxscale = StandIn::start();
    let mut unknown = settings(maxscale.kind("mariadb", None));
    unknown.servers.0.insert("n3".into(), "db3".into());
    for (settings, code, expected) in [
        (settings(maxscale.kind("wrong", None)), ExitCode::Unobservable, "did not accept admin"),
        (settings(maxscale.kind("", Some("old"))), ExitCode::Unobservable, "did not accept the token"),
        (settings(maxscale.kind("looker", None)), ExitCode::Unobservable, "type basic"),
        (unknown, ExitCode::Usage, "no server `db3` (node n3)"),
    ] {
        let failure = Failure::from(Fleet::open(&[settings], &nodes(), 2).unwrap().check().await.unwrap_err());
        assert_eq!(failure.code, code, "{failure}");
        assert!(failure.message.contains(expected) && !failure.to_string().contains("wrong"), "{failure}");
    }
}

#[tokio::test]
async fn open_sessions_move_only_where_readwritesplit_can_get_another_master() {
    type Layout = fn(&mut State);
    // Whether they move for a drain of the master n1, for a drain of n2, and for a restart of n2.
    let layouts: [(Layout, [bool; 3]); 7] = [
        (|_| (), [true, false, true]),
        (|it| it.routes_connections = true, [false; 3]),
        (|it| it.master = "", [false; 3]),
        (|it| it.disable_master_failback = true, [true, false, false]),
        (|it| it.servers[0].priority = 1, [true, false, true]),
        (|it| (it.use_priority, it.servers[0].priority) = (true, 1), [true, false, false]),
        (|it| (it.use_priority, it.servers[1].priority) = (true, -1), [true, false, false]),
    ];
    for (at, (layout, expected)) in layouts.into_iter().enumerate() {
        let maxscale = StandIn::start();
        layout(&mut maxscale.state());
        let fleet = fleet(maxscale.kind("mariadb", None));
        let turns = [("n1", Absence::Drain), ("n2", Absence::Drain), ("n2", Absence::Restart)];
        for ((node, absence), expected) in turns.into_iter().zip(expected) {
            let cause = fleet.moves_open_sessions(node, absence).await.unwrap();
            assert_eq!(cause.is_some(), expected, "layout {at}, {node} {absence:?}: {cause:?}");
        }
    }
}

#[tokio::test]
async fn only_a_maintenance_that_a_crash_has_brought_back_is_the_runs_own() {
    let maxscale = StandIn::start();
    let fleet = fleet(maxscale.kind("mariadb", None));
    let mut saved = drain(&fleet, "n2").await.unwrap();
    fleet.shut(&mut saved).await.unwrap();
    maxscale.state().write_journal();
    fleet.admit(&saved).await.unwrap();
    maxscale.state().crash();
    assert!(fleet.is_shut_again(&saved).await.unwrap());
    fleet.admit(&saved).await.unwrap();
    maxscale.state().servers[1].maintenance = true;
    assert!(!fleet.is_shut_again(&saved).await.unwrap());
    // That is a DBA's, and stays so over a restart.
    fleet
        .watch(
            &drain(&Fleet::open(&[settings(maxscale.kind("mariadb", None))], &nodes(), 1).unwrap(), "n3")
                .await
                .unwrap(),
        )
        .await
        .unwrap();
    maxscale.state().write_journal();
    maxscale.state().crash();
    assert!(!fleet.is_shut_again(&saved).await.unwrap());
}

#[tokio::test]
async fn a_server_of_another_cluster_is_no_node_that_is_away() {
    for (is_monitored, expected) in [(true, 1), (false, 0)] {
        let maxscale = StandIn::start();
        maxscale.state().down_server = Some(is_monitored);
        assert_eq!(fleet(maxscale.kind("mariadb", None)).check().await.unwrap()[0].down.len(), expected);
    }
}
