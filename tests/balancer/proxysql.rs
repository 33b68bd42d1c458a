//! ProxySQL's driver against the stand-in.

use galera_schema::balancer::{Error, Fleet, FleetSaved, Standing, Trouble};
use galera_schema::config::{Address, BalancerKind, PasswordSource, ProxySql};
use galera_schema::failure::{ExitCode, Failure};
use mysql_async::prelude::Queryable;

use super::proxysql_server::{Group, Row, Server, State, rows};
use super::{drain, fleet, nodes, settings};

const MEMORY: &str = "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,ONLINE,300,200";

fn group(max_writers: usize, readers: u8) -> Option<Group> {
    Some(Group { active: true, max_writers, readers, comment: String::new() })
}

fn kind(ports: &[u16], user: &str) -> BalancerKind {
    BalancerKind::ProxySql(ProxySql {
        addresses: ports.iter().map(|port| Address::Tcp { host: "127.0.0.1".into(), port: *port }).collect(),
        user: user.into(),
        password: PasswordSource::None,
        hostgroups: vec![],
    })
}

fn of(server: &Server) -> Fleet {
    fleet(kind(&[server.port], "radmin"))
}

/// Memory and runtime, in their order.
fn tables(server: &Server) -> (Vec<Row>, Vec<Row>) {
    let state = server.state();
    (state.memory.clone(), state.runtime.clone())
}

/// What was written, without what only looked.
fn changes(server: &Server) -> Vec<String> {
    let state = server.state();
    let looks = |sql: &&String| ["SELECT", "select", "SHOW"].iter().any(|word| sql.starts_with(word));
    state.log.iter().filter(|sql| !looks(sql)).cloned().collect()
}

#[tokio::test]
async fn attached_sessions_are_listed_without_a_drain() {
    let server = Server::start(MEMORY, None);
    server.state().sessions = vec![("shop".into(), 46061), ("jobs".into(), 46062)];
    let attached = of(&server).attached("n2").await.unwrap();
    assert_eq!(Vec::from_iter(attached.iter().map(|one| (one.id, one.user.as_str()))), [(1, "jobs")]);
    assert!(changes(&server).is_empty());
}

#[tokio::test]
async fn a_plain_host_group_goes_the_measured_way() {
    let server = Server::start(MEMORY, None);
    let before = tables(&server);
    let fleet = of(&server);
    let saved = drain(&fleet, "n2").await.unwrap();
    assert_eq!(State::show(&server.state().runtime), MEMORY.replace("2,ONLINE", "2,OFFLINE_SOFT"));
    let watch = fleet.watch(&saved).await.unwrap();
    assert!(watch.holds && watch.repaired.is_empty() && watch.sessions == Some(0), "{watch:?}");
    assert!(!fleet.serves("n2").await.unwrap() && fleet.serves("n1").await.unwrap());
    fleet.drain(&saved).await.unwrap();
    fleet.admit(&saved).await.unwrap();
    fleet.wait_until_served(&saved).await.unwrap();
    assert_eq!(tables(&server), before);
    fleet.admit(&saved).await.unwrap();
    let row = "WHERE hostgroup_id=10 AND hostname='127.0.0.1' AND port=46062";
    assert_eq!(
        changes(&server),
        [
            &*format!("UPDATE mysql_servers SET status='OFFLINE_SOFT' {row}"),
            "LOAD MYSQL SERVERS TO RUNTIME",
            &*format!("UPDATE mysql_servers SET status='ONLINE' {row}"),
            "LOAD MYSQL SERVERS TO RUNTIME",
        ]
    );
    assert_eq!(server.state().odd, [0; 0], "text only: no prepared statement, no reset");
}

#[tokio::test]
async fn the_monitor_of_a_galera_group_undoes_offline_soft_and_not_our_drain() {
    // That the monitor does so is the reason for all of this; the stand-in does as the real one was seen to do.
    let server = Server::start(MEMORY, group(3, 1));
    let mut opts =
        mysql_async::OptsBuilder::default().ip_or_hostname("127.0.0.1").tcp_port(server.port).user(Some("radmin"));
    opts = opts.prefer_socket(false).max_allowed_packet(Some(1 << 20)).wait_timeout(Some(100));
    let mut admin = mysql_async::Conn::new(opts).await.unwrap();
    admin.query_drop("UPDATE mysql_servers SET status='OFFLINE_SOFT' WHERE port=46062").await.unwrap();
    admin.query_drop("LOAD MYSQL SERVERS TO RUNTIME").await.unwrap();
    assert!(server.state().loads[0].contains(&rows("10,2,OFFLINE_SOFT,200,200")[0]));
    server.three_checks().await;
    assert!(server.state().runtime.contains(&rows("10,2,ONLINE,200,200")[0]));

    for (max_writers, readers) in [(1, 0), (1, 1), (1, 2), (2, 0), (3, 0), (3, 1)] {
        for node in ["n1", "n2", "n3"] {
            let server = Server::start(MEMORY, group(max_writers, readers));
            let before = tables(&server);
            let fleet = of(&server);
            let saved = drain(&fleet, node).await.unwrap();
            let what = format!("max_writers={max_writers} writer_is_also_reader={readers} {node}");
            server.three_checks().await;
            let watch = fleet.watch(&saved).await.unwrap();
            assert!(watch.holds && watch.repaired.is_empty(), "{what}: {}", State::show(&server.state().runtime));
            assert!(!fleet.serves(node).await.unwrap(), "{what}");

            // The drained node may be desynced: it goes to the offline group and comes back without weight.
            let port = 46060 + node[1..].parse::<u16>().unwrap();
            server.state().ill.push(port);
            server.three_checks().await;
            assert!(fleet.watch(&saved).await.unwrap().holds, "{what}");
            server.state().ill.clear();
            server.three_checks().await;
            assert!(fleet.watch(&saved).await.unwrap().holds, "{what}");

            fleet.admit(&saved).await.unwrap();
            fleet.wait_until_served(&saved).await.unwrap();
            server.three_checks().await;
            let after = tables(&server);
            assert_eq!(State::show(&after.1), State::show(&before.1), "{what}: runtime");
            assert_eq!(after, before, "{what}");
            for load in &server.state().loads {
                let usable = |row: &&Row| row[0] == "10" && row[4] == "ONLINE" && row[5] != "0";
                let writers = load.iter().filter(usable).count();
                assert!((1..=max_writers).contains(&writers), "{what}: {writers} writers in {}", State::show(load));
            }
        }
    }
}

/// Every layout that the stand-in knows, with what is listed by hand there.
fn layouts() -> Vec<(&'static str, Option<Group>, bool)> {
    const READERS: &str =
        "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,ONLINE,300,200 30,1,ONLINE,7,50 30,2,ONLINE,7,50";
    const READERS_ONLY: &str = "20,1,ONLINE,100,200 20,2,ONLINE,200,200 20,3,ONLINE,300,200";
    vec![
        (MEMORY, None, false),
        (MEMORY, group(1, 0), false),
        (MEMORY, group(3, 1), false),
        (READERS, group(1, 0), false),
        (READERS, group(3, 1), false),
        (READERS_ONLY, None, true),
    ]
}

fn laid_out((memory, group, replication): (&str, Option<Group>, bool)) -> Server {
    let server = Server::start(memory, group);
    server.state().replication = replication;
    server.state().check();
    server
}

#[tokio::test]
async fn what_is_listed_by_hand_comes_back_as_it_was() {
    for layout in layouts() {
        let what = format!("{layout:?}");
        let server = laid_out(layout);
        let before = tables(&server);
        let fleet = of(&server);
        for node in ["n1", "n2", "n3"] {
            let saved = drain(&fleet, node).await.unwrap();
            server.three_checks().await;
            assert!(fleet.watch(&saved).await.unwrap().repaired.is_empty(), "{what}");
            // Somebody loads the table as it stands: the node stays drained.
            server.state().publish();
            server.three_checks().await;
            assert!(fleet.watch(&saved).await.unwrap().repaired.is_empty(), "{what}");
            fleet.admit(&saved).await.unwrap();
            server.three_checks().await;
            assert_eq!(tables(&server), before, "{what} {node}");
        }
    }
}

#[tokio::test]
async fn an_unpublished_edit_is_neither_published_nor_lost() {
    type Edit = fn(&mut State);
    let edits: [Edit; 3] = [
        |state| state.edit("46061", Some("7"), "x"),
        |state| state.memory.extend(rows("77,1,ONLINE,1,1")),
        |state| {
            state.memory.pop();
        },
    ];
    for layout in layouts() {
        for edit in edits {
            let what = format!("{layout:?}");
            let server = laid_out(layout.clone());
            let fleet = of(&server);
            edit(&mut server.state());
            let before = tables(&server);
            let saved = drain(&fleet, "n2").await.unwrap();
            fleet.admit(&saved).await.unwrap();
            server.three_checks().await;
            assert_eq!(tables(&server), before, "{what}: it was there before the drain");
        }
        for edit in edits {
            let what = format!("{layout:?}");
            let server = laid_out(layout.clone());
            let fleet = of(&server);
            let mut expected = server.state().clone();
            edit(&mut expected);
            let saved = drain(&fleet, "n2").await.unwrap();
            edit(&mut server.state());
            fleet.admit(&saved).await.unwrap();
            server.three_checks().await;
            assert_eq!(tables(&server), (expected.memory, expected.runtime), "{what}: it came during the drain");
        }
    }
    // A LOAD publishes other tables as well.
    let server = Server::start(MEMORY, group(1, 0));
    server.state().memory_group.as_mut().unwrap().max_writers = 2;
    let before = tables(&server);
    let error = of(&server).remember("n2").await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.message.contains("mysql_galera_hostgroups"), "{error}");
    assert_eq!((tables(&server), changes(&server)), (before, vec![]));
}

#[tokio::test]
async fn what_people_change_of_the_drained_node_stays() {
    for layout in layouts() {
        for weight in [None, Some("50")] {
            let what = format!("{layout:?} {weight:?}");
            let server = laid_out(layout.clone());
            let fleet = of(&server);
            let saved = drain(&fleet, "n2").await.unwrap();
            server.state().edit("46062", weight, "moves on Monday");
            server.state().publish();
            fleet.watch(&saved).await.unwrap();
            assert!(fleet.watch(&saved).await.unwrap().holds, "{what}");
            fleet.admit(&saved).await.unwrap();
            fleet.wait_until_served(&saved).await.unwrap();
            server.three_checks().await;
            // As if nobody had drained anything.
            let other = laid_out(layout.clone());
            other.state().edit("46062", weight, "moves on Monday");
            other.state().publish();
            other.three_checks().await;
            assert_eq!(tables(&server).0, tables(&other).0, "{what}: mysql_servers");
            let attributes = |server: &Server| -> Vec<Row> {
                let of_node = |row: &&Row| row[2] == "46062";
                server.state().runtime.iter().filter(of_node).cloned().collect()
            };
            assert_eq!(attributes(&server), attributes(&other), "{what}: runtime");
        }
    }
}

#[tokio::test]
async fn a_node_that_the_monitor_takes_offline_for_one_check_counts_as_serving() {
    let server = Server::start(MEMORY, group(1, 0));
    let fleet = Fleet::open(&[settings(kind(&[server.port], "radmin"))], &nodes(), 2).unwrap();
    let settled = fleet.remember("n1").await.unwrap();
    let lag = |lagging: Vec<u16>| {
        server.state().lagging = lagging;
        server.state().check();
    };
    let one_check = async || {
        lag(vec![46061]);
        tokio::time::sleep(std::time::Duration::from_millis(300)).await;
        lag(Vec::new());
    };
    tokio::join!(one_check(), fleet.remember("n2")).1.unwrap();
    assert_eq!(tokio::join!(one_check(), fleet.remember("n1")).1.unwrap(), settled);
    assert!(tokio::join!(one_check(), fleet.serves("n1")).1.unwrap());
    assert!(tokio::join!(one_check(), fleet.check()).1.unwrap()[0].serves("n1"));

    // A node that is not Synced is not waited for.
    server.state().ill = vec![46061];
    server.state().check();
    server.state().log.clear();
    assert!(!fleet.serves("n1").await.unwrap());
    assert_eq!(server.state().log.iter().filter(|sql| sql.contains("galera_log")).count(), 1);
}

#[tokio::test]
async fn another_cluster_that_is_down_stays_as_it_is() {
    for group in [None, group(1, 0)] {
        let server = Server::start(&format!("{MEMORY} 110,7,ONLINE,1,1 110,8,ONLINE,1,1"), group);
        server.state().neighbour = true;
        server.state().check();
        let before = tables(&server);
        let fleet = of(&server);
        let saved = drain(&fleet, "n3").await.unwrap();
        fleet.admit(&saved).await.unwrap();
        for load in &server.state().loads {
            let dead: Vec<&str> = load.iter().filter(|row| &*row[2] > "46066").map(|row| &*row[0]).collect();
            assert_eq!(dead, ["9110", "9110"], "a LOAD must not bring dead nodes into service");
        }
        server.three_checks().await;
        assert_eq!(tables(&server), before);
    }
}

/// `mysql_servers` in memory and on disk, whatever the order of the rows.
fn stored(server: &Server) -> [String; 2] {
    let state = server.state();
    [&state.memory, &state.disk].map(|rows| {
        let mut rows = rows.clone();
        rows.sort();
        State::show(&rows)
    })
}

/// While `node` is drained and these ports are `offline`, an administrator saves the runtime table, and a peer fetches it.
async fn saved_during_a_drain(layout: (&str, Option<Group>, bool), node: &str, offline: Vec<u16>) {
    let what = format!("{layout:?} {node} {offline:?}");
    let [own, peer] = [(); 2].map(|()| laid_out(layout.clone()));
    let both = || fleet(kind(&[own.port, peer.port], "radmin"));
    let before = stored(&own);
    let saved = drain(&both(), node).await.unwrap();
    {
        let (mut own, mut peer) = (own.state(), peer.state());
        own.ill.clone_from(&offline);
        own.check();
        own.save_from_runtime();
        peer.fetch(own.runtime.clone());
        assert_eq!(own.memory.iter().any(|row| row[0] == "9999"), own.group.is_some() && !offline.is_empty(), "{what}");
        own.ill.clear();
        own.check();
        peer.check();
    }
    // Another process puts the node back, as after a kill.
    both().admit(&saved).await.unwrap();
    assert_eq!([stored(&own), stored(&peer)], [before.clone(), before], "{what}");
    own.state().check();
    peer.state().check();
    assert_eq!(both().compare(&saved).await, [""; 0], "{what}");
}

#[tokio::test]
async fn a_save_of_the_runtime_table_loses_no_recorded_row() {
    const SAVED: &str =
        "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,ONLINE,300,200 20,1,ONLINE,100,200 20,2,ONLINE,200,200";
    for layout in layouts().into_iter().chain([(MEMORY, group(1, 2), false), (SAVED, group(1, 0), false)]) {
        let mut cases = Vec::new();
        for (node, port, other) in [("n1", 46061, 46063), ("n2", 46062, 46061), ("n3", 46063, 46062)] {
            let offline = [vec![], vec![port], vec![port, other]];
            cases.extend(offline.map(|offline| saved_during_a_drain(layout.clone(), node, offline)));
        }
        futures_util::future::join_all(cases).await;
    }
}

#[tokio::test]
async fn a_save_after_a_kill_at_a_load_loses_no_row() {
    for at in ["UPDATE", "INSERT", "LOAD", "DELETE", "DROP"] {
        let server = Server::start(MEMORY, group(1, 2));
        let (before, saved) = (stored(&server), of(&server).remember("n3").await.unwrap());
        assert!(killed_at(&server, at, of(&server).drain(&saved)).await, "{at}");
        server.state().ill = vec![46063];
        server.state().check();
        server.state().save_from_runtime();
        server.state().ill.clear();
        of(&server).admit(&saved).await.unwrap();
        assert_eq!(stored(&server), before, "{at}");
    }
}

#[tokio::test]
async fn the_end_of_a_run_undoes_a_late_fetch_and_names_what_people_have_changed() {
    let server = Server::start(MEMORY, group(1, 2));
    let (fleet, before) = (of(&server), stored(&server));
    let first = drain(&fleet, "n1").await.unwrap();
    fleet.admit(&first).await.unwrap();
    let runtime = server.state().runtime.clone();
    server.state().fetch(runtime);
    assert_ne!(stored(&server), before);
    assert_eq!(fleet.compare(&first).await, [""; 0]);
    assert_eq!(stored(&server), before);

    server.state().memory.retain(|row| row[2] != "46062");
    let differences = fleet.compare(&first).await;
    let [difference] = &differences[..] else { panic!("{differences:?}") };
    assert!(
        difference.contains("In mysql_servers, 127.0.0.1:46062 had host group 10")
            && difference.ends_with("has no row.")
    );
    assert_eq!(server.state().memory.len(), 2, "the deletion is its author's");
}

/// The process dies while it waits for the answer to a statement, which is not carried out.
async fn killed_at(server: &Server, statement: &'static str, work: impl Future<Output = Result<(), Error>>) -> bool {
    server.state().hang_at = Some(statement);
    let killed = async {
        while server.state().hang_at.is_some() {
            tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        }
    };
    let killed = tokio::select! {
        done = work => {
            done.unwrap();
            false
        }
        () = killed => true,
    };
    server.state().hang_at = None;
    killed
}

#[tokio::test]
async fn a_kill_at_a_load_loses_no_row_of_a_server_that_the_monitor_has_moved() {
    for at in ["CREATE", "UPDATE", "INSERT", "DELETE", "LOAD", "DROP"] {
        let server = Server::start(MEMORY, group(1, 0));
        server.state().ill = vec![46061];
        server.state().check();
        let (before, saved) = (tables(&server).0, of(&server).remember("n1").await.unwrap());
        server.state().ill = Vec::new();
        server.state().check();
        killed_at(&server, at, of(&server).drain(&saved)).await;
        of(&server).admit(&saved).await.unwrap();
        assert_eq!(tables(&server).0, before, "{at}");
        assert!(server.state().notes.is_empty(), "{at}");
    }
}

#[tokio::test]
async fn the_next_process_does_what_a_killed_one_began() {
    let mut kills = 0;
    for layout in layouts() {
        for at in ["UPDATE", "INSERT", "DELETE", "LOAD", "SELECT * FROM runtime_mysql_servers"] {
            let what = format!("{layout:?} {at}");
            let server = laid_out(layout.clone());
            let before = tables(&server);
            let saved = of(&server).remember("n3").await.unwrap();
            kills += usize::from(killed_at(&server, at, of(&server).drain(&saved)).await);
            of(&server).drain(&saved).await.unwrap();
            assert!(of(&server).watch(&saved).await.unwrap().holds, "{what}");
            kills += usize::from(killed_at(&server, at, of(&server).admit(&saved)).await);
            of(&server).admit(&saved).await.unwrap();
            server.three_checks().await;
            assert_eq!(tables(&server), before, "{what}");

            // Or it only puts back.
            killed_at(&server, at, of(&server).drain(&saved)).await;
            of(&server).admit(&saved).await.unwrap();
            server.three_checks().await;
            assert_eq!(tables(&server), before, "{what}");
        }
    }
    assert!(kills > 30, "{kills}");
}

#[tokio::test]
async fn one_that_is_away_for_a_moment_is_waited_for() {
    let server = Server::start(MEMORY, None);
    let before = tables(&server);
    let fleet = of(&server);
    server.state().away = 2;
    let saved = drain(&fleet, "n2").await.unwrap();
    server.state().away = 2;
    assert!(fleet.still_empty(&mut saved.clone()).await.unwrap().holds);
    server.state().away = 3;
    fleet.admit(&saved).await.unwrap();
    server.state().away = 1;
    fleet.wait_until_served(&saved).await.unwrap();
    assert_eq!(tables(&server), before);
}

#[tokio::test]
async fn a_node_that_a_restart_has_lost_is_not_drained() {
    let server = Server::start(MEMORY, None);
    server.state().disk.clear();
    let fleet = of(&server);
    let saved = drain(&fleet, "n2").await.unwrap();
    server.state().restart();
    for error in [fleet.watch(&saved).await.unwrap_err(), fleet.admit(&saved).await.unwrap_err()] {
        assert!(error.message.contains("has no server 127.0.0.1:46062 any more: it was restarted"), "{error}");
        assert!(error.hints.iter().any(|hint| hint.contains("SAVE MYSQL SERVERS TO DISK")), "{error:?}");
    }
    let error = fleet.check().await.unwrap_err();
    assert!(error.message.contains("none at all"), "{error}");
    // Its administrator puts back what there was.
    server.state().memory = rows(MEMORY);
    server.state().publish();
    fleet.admit(&saved).await.unwrap();
    assert_eq!(State::show(&server.state().runtime), MEMORY);
}

#[tokio::test]
async fn each_address_has_its_own_name() {
    let (first, second) = (Server::start(MEMORY, None), Server::start(MEMORY, None));
    let mut unnamed = settings(kind(&[first.port, second.port], "radmin"));
    unnamed.name = format!("proxysql 127.0.0.1:{}", first.port);
    let labels = |settings| -> Vec<String> {
        Fleet::open(&[settings], &nodes(), 2).unwrap().labels().map(str::to_owned).collect()
    };
    let expected = [first.port, second.port].map(|port| format!("proxysql 127.0.0.1:{port}"));
    assert_eq!(labels(unnamed), expected);
    let named = settings(kind(&[first.port, second.port], "radmin"));
    assert_eq!(labels(named), [first.port, second.port].map(|port| format!("b at 127.0.0.1:{port}")));
}

#[tokio::test]
async fn a_restart_in_mid_drain_is_seen_and_repaired() {
    for group in [None, group(1, 0)] {
        let server = Server::start(MEMORY, group);
        let before = tables(&server);
        let fleet = of(&server);
        let saved = drain(&fleet, "n3").await.unwrap();
        server.state().restart();
        let watch = fleet.watch(&saved).await.unwrap();
        assert!(!watch.holds && watch.repaired.len() == 1, "{watch:?}");
        assert!(watch.notes.iter().any(|note| note.contains("restarted")), "{watch:?}");
        assert!(fleet.watch(&saved).await.unwrap().holds);
        fleet.admit(&saved).await.unwrap();
        server.three_checks().await;
        assert_eq!(tables(&server), before);
    }
}

#[tokio::test]
async fn a_connection_that_breaks_half_way_leaves_nothing_behind() {
    for (group, node) in [(None, "n2"), (group(1, 0), "n3"), (group(3, 1), "n1")] {
        for at in ["UPDATE", "INSERT", "DELETE", "LOAD", "SELECT * FROM runtime_mysql_servers"] {
            let server = Server::start(MEMORY, group.clone());
            let before = tables(&server);
            let fleet = of(&server);
            let saved: FleetSaved = fleet.remember(node).await.unwrap();
            server.state().break_at = Some(at);
            fleet.drain(&saved).await.unwrap();
            server.state().break_at = None;
            fleet.admit(&saved).await.unwrap();
            server.three_checks().await;
            assert_eq!(tables(&server), before, "{node} {at}");

            // And on the way back.
            let saved = drain(&fleet, node).await.unwrap();
            server.state().break_at = Some(at);
            fleet.admit(&saved).await.unwrap();
            server.state().break_at = None;
            server.three_checks().await;
            assert_eq!(tables(&server), before, "{node} {at}");
        }
    }
}

#[tokio::test]
async fn two_instances_are_drained_both_or_not_at_all() {
    let (first, second) = (Server::start(MEMORY, None), Server::start(MEMORY, None));
    let fleet = fleet(kind(&[first.port, second.port], "radmin"));
    let before = tables(&first);
    let saved = fleet.remember("n2").await.unwrap();
    second.state().memory_group = group(1, 0);
    let error = fleet.drain(&saved).await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.balancer.contains(&second.port.to_string()), "{error:?}");
    assert!(error.left.is_empty(), "{error:?}");
    assert_eq!(tables(&first), before);
    assert_eq!(second.state().memory_group, group(1, 0), "the edit is its author's");
    second.state().memory_group = None;
    fleet.drain(&saved).await.unwrap();
    second.state().sessions.push(("app".into(), 46062));
    assert_eq!(fleet.watch(&saved).await.unwrap().sessions, Some(1), "each instance has sessions of its own");
}

#[tokio::test]
async fn sessions_that_stay_are_named() {
    let server = Server::start(MEMORY, None);
    server.state().sessions =
        vec![("app".into(), 46062), ("app".into(), 46062), ("cron".into(), 46062), ("app".into(), 46061)];
    let fleet = of(&server);
    let saved = drain(&fleet, "n2").await.unwrap();
    let watch = fleet.watch(&saved).await.unwrap();
    assert_eq!(watch.sessions, Some(3));
    assert!(watch.notes.iter().any(|note| note.contains("app (2), cron (1)")), "{watch:?}");
    assert_eq!(fleet.monitors().await.unwrap(), ["monitor"]);
}

#[tokio::test]
async fn an_ill_group_and_a_last_server_are_left_alone() {
    let server = Server::start(MEMORY, group(1, 0));
    server.state().ill.push(46061);
    server.three_checks().await;
    let error = of(&server).remember("n2").await.unwrap_err();
    assert!(error.trouble == Trouble::Refused && error.message.contains("only 1 node(s)"), "{error}");
    let one = Fleet::open(&[settings(kind(&[server.port], "radmin"))], &nodes(), 1).unwrap();
    let error = one.remember("n2").await.unwrap_err();
    assert!(
        error.trouble == Trouble::Refused && error.message.contains("46061 is ONLINE in host group 9999"),
        "{error}"
    );
    // Readers that are only backups: with two writers of three nodes there is one, and it would be gone.
    let two = Server::start(MEMORY, group(2, 2));
    for (node, why) in [("n1", "last server of host group 30"), ("n3", "no reader in host group 30")] {
        let error = of(&two).remember(node).await.unwrap_err();
        assert!(error.trouble == Trouble::Refused && error.message.contains(why), "{node}: {error}");
    }
    let view = &one.check().await.unwrap()[0];
    let standing = |node: &str| view.node(node).unwrap().standing;
    assert_eq!([standing("n1"), standing("n2"), standing("n3")], [Standing::Down, Standing::Backup, Standing::Serving]);
}

#[tokio::test]
async fn what_cannot_be_used_is_said_before_anything_is_done() {
    let server = Server::start(MEMORY, None);
    // Bound and not listening: a port that is merely free may go to the server of another test.
    let held = tokio::net::TcpSocket::new_v4().unwrap();
    held.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = held.local_addr().unwrap().port();
    let mut unknown = settings(kind(&[server.port], "radmin"));
    unknown.servers.0.insert("n3".into(), "db3:3306".into());
    for (settings, code, expected) in [
        (settings(kind(&[server.port], "nobody")), ExitCode::Unobservable, "Access denied for user 'nobody'"),
        (settings(kind(&[server.port], "stats")), ExitCode::Unobservable, "no such table"),
        (settings(kind(&[closed], "radmin")), ExitCode::Unobservable, "could not be reached"),
        (unknown, ExitCode::Usage, "no server db3:3306 (node n3)"),
    ] {
        let failure = Failure::from(Fleet::open(&[settings], &nodes(), 2).unwrap().check().await.unwrap_err());
        assert_eq!(failure.code, code, "{failure}");
        assert!(failure.message.contains(expected), "{failure}");
    }
    assert_eq!(changes(&server), Vec::<String>::new());
}

#[tokio::test]
async fn an_unknown_table_or_status_stops_a_drain_only_where_a_load_would_touch_it() {
    type Change = fn(&mut State);
    let changes_of_a_dba: [(Change, Option<&str>); 4] = [
        (|it| it.future_groups = [vec![81], vec![]], Some("mysql_future_hostgroups holds edits that are not in force")),
        (|it| it.future_groups = [vec![10], vec![10]], Some("mysql_future_hostgroups lays out host group 10")),
        (|it| it.runtime.extend(rows("81,7,SHUNNED_AWS_BGD,1,1")), Some("46067 as SHUNNED_AWS_BGD")),
        (|it| it.future_groups = [vec![81], vec![81]], None),
    ];
    for (change, refusal) in changes_of_a_dba {
        let server = Server::start(MEMORY, None);
        change(&mut server.state());
        let error = of(&server).remember("n2").await.err();
        assert_eq!(error.as_ref().map(|it| it.trouble), refusal.map(|_| Trouble::Refused));
        assert!(error.zip(refusal).is_none_or(|(error, words)| error.message.contains(words)), "{refusal:?}");
        assert!(changes(&server).is_empty());
    }
    // A node that is out returns all the same.
    let server = Server::start(&format!("{MEMORY} 81,7,ONLINE,1,1"), None);
    let saved = drain(&of(&server), "n2").await.unwrap();
    server.state().runtime[3][4] = "SHUNNED_AWS_BGD".into();
    of(&server).admit(&saved).await.unwrap();
    assert_eq!(State::show(&tables(&server).1), format!("{MEMORY} 81,7,ONLINE,1,1"));
}

#[tokio::test]
async fn the_readers_of_the_next_writer_leave_first_and_nothing_of_that_lasts() {
    let server = Server::start(MEMORY, group(1, 2));
    let (fleet, before) = (of(&server), tables(&server));
    server.state().sessions = vec![("report".into(), 46062)];
    assert_eq!(fleet.release_heirs(&fleet.remember("n1").await.unwrap()).await.unwrap(), 0);
    assert!(changes(&server).is_empty(), "a backup has no heir");
    let saved = fleet.remember("n3").await.unwrap();
    for _ in 0..3 {
        assert_eq!(fleet.release_heirs(&saved).await.unwrap(), 1);
    }
    let first_load = State::show(&server.state().loads[0]);
    assert!(first_load.contains("30,2,OFFLINE_SOFT") && first_load.contains("10,3,ONLINE,300"), "{first_load}");
    server.three_checks().await;
    assert_eq!(tables(&server), before);
    // The monitor has taken the mark away, so the drain itself must set it.
    fleet.drain(&saved).await.unwrap();
    let last_load = State::show(server.state().loads.last().unwrap());
    assert!(last_load.contains("30,2,OFFLINE_SOFT") && last_load.contains("10,2,ONLINE,200"), "{last_load}");
}

#[tokio::test]
async fn a_server_that_takes_no_sessions_keeps_no_host_group_alive() {
    for memory in
        ["10,1,SHUNNED,1,1 10,2,SHUNNED,1,1 10,3,ONLINE,1,1", "10,1,ONLINE,0,1 10,2,ONLINE,1,0 10,3,ONLINE,1,1"]
    {
        let server = Server::start(&format!("{memory} 50,1,ONLINE,1,1 50,2,ONLINE,1,1"), None);
        let error = of(&server).remember("n3").await.unwrap_err();
        assert!(error.message.contains("n3 is the last server of host group 10"), "{error}");
    }
}
