//! Rolls behind a real ProxySQL: the one that `SCHEMA_TEST_PROXYSQL` names, or that is in PATH. Without one these tests are
//! ignored; `tests/balancer/proxysql.rs` has a stand-in for every machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use galera_schema::sandbox::workload::{Profile, Window, Workload, fill, prepare};
use galera_schema::sandbox::{Options, Sandbox, Scoped};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};

use crate::folders::assert_says;
use crate::real_proxysql::ProxySql;
use crate::resume::Running;
use crate::servers::balancer;
use crate::support::{Need, POLICY, Ran, Test, program, schema_with, until};

type Outcome = Result<(), galera_schema::sandbox::Error>;

pub fn tests() -> Vec<Test> {
    let tests = [
        test!(Search, proxysql_without_galera_groups),
        test!(Search, proxysql_with_one_writer),
        test!(Search, proxysql_with_three_writers),
        test!(Search, proxysql_with_readers_by_hand),
        test!(Search, proxysql_with_a_peer),
        test!(Search, proxysql_peers_that_save_their_runtime),
        test!(Search, proxysql_that_restarts),
        test!(Search, proxysql_with_pinned_sessions),
        test!(Search, proxysql_with_read_only_readers),
        test!(Search, proxysql_with_a_dba_at_work),
        test!(Search, proxysql_with_a_failover_to_the_standby),
        test!(Search, proxysql_knows_a_node_that_is_away),
        test!(Search, proxysql_renews_its_pool_as_the_plan_advises),
    ];
    tests.map(|test| test.needs(Need { what: "ProxySQL", is_met: || balancer("ProxySQL").is_some() })).into()
}

/// The database of the load.
const DATABASE: &str = "behind_proxysql";

/// The monitors look each second instead of each fifth.
const MONITOR: &str = "monitor_galera_healthcheck_interval=1000 monitor_read_only_interval=1000";

/// Where the nodes stand, as an administrator writes it down.
struct Layout {
    name: &'static str,
    /// Host group, node, weight.
    servers: &'static [(u16, usize, u16)],
    groups: &'static str,
}

const WRITERS: &[(u16, usize, u16)] = &[(10, 0, 100), (10, 1, 200), (10, 2, 300)];
const WITH_READERS: &[(u16, usize, u16)] =
    &[(10, 0, 100), (10, 1, 200), (10, 2, 300), (30, 0, 7), (30, 1, 7), (30, 2, 9)];
const READERS_ONLY: &[(u16, usize, u16)] = &[(20, 0, 100), (20, 1, 200), (20, 2, 300)];

const PLAIN: Layout = Layout { name: "plain", servers: WRITERS, groups: "" };
const REPLICATION: Layout =
    Layout { name: "replication, listed as readers", servers: READERS_ONLY, groups: "replication" };

/// `max_writers` and `writer_is_also_reader`.
const ONE_WRITER: [Layout; 3] = [
    Layout { name: "galera, 1 writer", servers: WRITERS, groups: "galera 1,0" },
    Layout { name: "galera, 1 writer that reads", servers: WRITERS, groups: "galera 1,1" },
    Layout { name: "galera, 1 writer, backups read", servers: WRITERS, groups: "galera 1,2" },
];
const THREE_WRITERS: [Layout; 3] = [
    Layout { name: "galera, 3 writers", servers: WRITERS, groups: "galera 3,0" },
    Layout { name: "galera, 3 writers that read", servers: WRITERS, groups: "galera 3,1" },
    Layout { name: "galera, 3 writers, backups would read", servers: WRITERS, groups: "galera 3,2" },
];
const BY_HAND: [Layout; 2] = [
    Layout { name: "galera, 1 writer, readers by hand", servers: WITH_READERS, groups: "galera 1,1" },
    Layout { name: "galera, 3 writers, readers by hand", servers: WITH_READERS, groups: "galera 3,1" },
];

impl Layout {
    fn statements(&self, sandbox: &Sandbox) -> Vec<String> {
        let mut sql: Vec<String> = ["mysql_servers", "mysql_galera_hostgroups", "mysql_replication_hostgroups"]
            .map(|t| format!("DELETE FROM {t}"))
            .into();
        for (hostgroup, node, weight) in self.servers {
            let port = sandbox.nodes()[*node].port();
            sql.push(format!(
                "INSERT INTO mysql_servers (hostgroup_id,hostname,port,weight,max_connections,comment) \
                 VALUES ({hostgroup},'127.0.0.1',{port},{weight},200,'it''s n{}')",
                node + 1
            ));
        }
        if let Some(values) = self.groups.strip_prefix("galera ") {
            sql.push(format!(
                "INSERT INTO mysql_galera_hostgroups (writer_hostgroup,backup_writer_hostgroup,reader_hostgroup,offline_hostgroup,\
                 active,max_writers,writer_is_also_reader) VALUES (10,20,30,9999,1,{values})"
            ));
        } else if self.groups == "replication" {
            sql.push(
                "INSERT INTO mysql_replication_hostgroups (writer_hostgroup,reader_hostgroup) VALUES (10,20)".into(),
            );
        }
        sql.extend(["LOAD MYSQL SERVERS TO RUNTIME".into(), "SAVE MYSQL SERVERS TO DISK".into()]);
        sql
    }

    /// Sets it up and waits until the monitor has had its say.
    async fn apply(&self, proxies: &[ProxySql], sandbox: &Sandbox) {
        for proxy in proxies {
            proxy.run_all(&self.statements(sandbox)).await;
        }
        tokio::time::sleep(Duration::from_secs(4)).await;
    }
}

async fn cluster(proxies: usize) -> (Scoped, Vec<ProxySql>, PathBuf) {
    let program = balancer("ProxySQL").unwrap();
    let sandbox = Scoped::up("proxysql-live", &Options::default()).await.unwrap();
    sandbox.nodes()[0].execute("create user monitor@'%' identified by 'monitor'").await.unwrap();
    let proxies = ProxySql::start(&program, sandbox.dir(), proxies, MONITOR).await;
    let app = sandbox.app_opts().unwrap();
    let (user, password) = (app.user().unwrap(), app.pass().unwrap_or_default());
    for proxy in &proxies {
        let user = format!(
            "INSERT INTO mysql_users (username,password,default_hostgroup) VALUES ('{user}','{}',10)",
            password.replace('\'', "''")
        );
        proxy.run_all(&[user, "LOAD MYSQL USERS TO RUNTIME".into(), "SAVE MYSQL USERS TO DISK".into()]).await;
    }
    let own = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let head = own.split("[[balancer]]").next().unwrap();
    let secret = sandbox.dir().join("proxysql-password");
    std::fs::write(&secret, "radmin\n").unwrap();
    let addresses: Vec<String> = proxies.iter().map(|proxy| format!("\"127.0.0.1:{}\"", proxy.admin)).collect();
    let text = format!(
        "{head}[[balancer]]\nkind = \"proxysql\"\naddress = [{}]\nuser = \"radmin\"\npassword_file = \"{}\"\n\n\
         {POLICY}drain_timeout = \"30s\"\nsettle = \"300ms\"\nmin_serving = 2\n",
        addresses.join(", "),
        secret.display()
    );
    let config = sandbox.dir().join("proxysql.toml");
    std::fs::write(&config, text).unwrap();
    (sandbox, proxies, config)
}

/// 20 pooled clients at a ProxySQL, with a database of their own.
async fn load(sandbox: &Sandbox, proxy: &ProxySql, database: &str) -> Workload {
    let profile = Profile {
        clients: 20,
        pace: Duration::from_millis(100),
        database: database.into(),
        rows: 5_000,
        ..Profile::default()
    };
    prepare(sandbox, database, profile.clients).await.unwrap();
    fill(sandbox, database, profile.rows, |_| ()).await.unwrap();
    let opts = OptsBuilder::from_opts(sandbox.app_opts().unwrap()).tcp_port(proxy.port).prefer_socket(Some(false));
    let workload = Workload::start(opts.into(), profile).unwrap();
    until("the clients are at work", async || {
        workload.figures(Window { from: Duration::ZERO, to: workload.now() }).writes > 200
    })
    .await;
    workload
}

fn roll(config: &Path) -> Command {
    let mut command = program();
    command.arg("--config").arg(config).args(["apply", "--yes", "--method", "rsu", "-e"]);
    command.arg(format!("alter table {DATABASE}.orders force")).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

async fn ended(child: Child) -> Ran {
    tokio::task::spawn_blocking(move || Ran::from(child.wait_with_output().unwrap())).await.unwrap()
}

/// Statements that failed, without those that lost against another writer: they do so without any drain.
fn failed(workload: &Workload, from: Duration) -> Vec<(String, usize)> {
    let figures = workload.figures(Window { from, to: workload.now() });
    let failed = figures.failed.into_iter().filter(|(error, _)| !error.contains("1213"));
    failed.map(|(error, count)| (error.to_string(), count)).collect()
}

async fn settled(proxy: &ProxySql, expected: &BTreeMap<&'static str, Vec<String>>, what: &str) {
    for _ in 0..20 {
        if proxy.servers().await == *expected {
            return;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    assert_eq!(&proxy.servers().await, expected, "{what}");
}

async fn proxysql_without_galera_groups() -> Outcome {
    in_layouts(&[PLAIN, REPLICATION]).await
}

async fn proxysql_with_one_writer() -> Outcome {
    in_layouts(&ONE_WRITER).await
}

async fn proxysql_with_three_writers() -> Outcome {
    in_layouts(&THREE_WRITERS).await
}

async fn proxysql_with_readers_by_hand() -> Outcome {
    in_layouts(&BY_HAND).await
}

async fn in_layouts(layouts: &[Layout]) -> Outcome {
    let (sandbox, proxies, config) = cluster(1).await;
    let proxy = &proxies[0];
    PLAIN.apply(&proxies, &sandbox).await;
    let workload = load(&sandbox, proxy, DATABASE).await;
    for layout in layouts {
        layout.apply(&proxies, &sandbox).await;
        let before = proxy.servers().await;
        let from = workload.now();
        ended(roll(&config).spawn().unwrap()).await.expect_code(0);
        eprintln!(
            "    {}: {:.1} s, failed {:?}",
            layout.name,
            (workload.now() - from).as_secs_f64(),
            failed(&workload, from)
        );
        assert_eq!(failed(&workload, from), [], "{}", layout.name);
        settled(proxy, &before, layout.name).await;

        // Somebody gives a node a comment and another weight, and loads them: first without a roll, for such a LOAD may itself cost
        // statements where a monitor has laid out the servers.
        let port = sandbox.nodes()[1].port();
        let edit =
            format!("UPDATE mysql_servers SET comment='moved', weight=150 WHERE port={port} AND hostgroup_id<>30");
        let edit = [edit, "LOAD MYSQL SERVERS TO RUNTIME".into()];
        let from = workload.now();
        proxy.run_all(&edit).await;
        tokio::time::sleep(Duration::from_secs(4)).await;
        let by_itself = failed(&workload, from);
        layout.apply(&proxies, &sandbox).await;
        let from = workload.now();
        let child = roll(&config).spawn().unwrap();
        until("n2 is drained", async || {
            let drained = |row: &String| {
                row.contains(&format!(",{port},")) && (row.contains("OFFLINE_SOFT") || row.contains("ONLINE,0,0,0"))
            };
            proxy.servers().await["runtime_mysql_servers"].iter().any(drained)
        })
        .await;
        proxy.run_all(&edit).await;
        ended(child).await.expect_code(0);
        let with_a_roll = failed(&workload, from);
        eprintln!("    {}: an edit alone: failed {by_itself:?}; in a roll: failed {with_a_roll:?}", layout.name);
        assert!(with_a_roll.is_empty() || !by_itself.is_empty(), "{}: {with_a_roll:?}", layout.name);
        let memory = proxy.servers().await.remove("mysql_servers").unwrap();
        let edited = |row: &String| {
            if row.contains(&format!(",{port},")) && !row.starts_with("30,") {
                row.replace("ONLINE,200,", "ONLINE,150,").replace("its n2", "moved")
            } else {
                row.clone()
            }
        };
        assert_eq!(memory, before["mysql_servers"].iter().map(edited).collect::<Vec<_>>(), "{}", layout.name);
        assert_eq!(proxy.servers().await["disk.mysql_servers"], before["disk.mysql_servers"], "{}", layout.name);
    }
    workload.stop();
    Ok(())
}

async fn proxysql_with_a_peer() -> Outcome {
    let (sandbox, proxies, config) = cluster(2).await;
    for layout in [&PLAIN, &ONE_WRITER[0]] {
        layout.apply(&proxies, &sandbox).await;
        // Peers fetch what is new after three looks, a second apart.
        tokio::time::sleep(Duration::from_secs(5)).await;
        let before = [proxies[0].servers().await, proxies[1].servers().await];
        let loads = [load(&sandbox, &proxies[0], DATABASE).await, load(&sandbox, &proxies[1], "behind_its_peer").await];
        let from = [loads[0].now(), loads[1].now()];
        ended(roll(&config).spawn().unwrap()).await.expect_code(0);
        for (at, proxy) in proxies.iter().enumerate() {
            assert_eq!(failed(&loads[at], from[at]), [], "{}", layout.name);
            settled(proxy, &before[at], layout.name).await;
        }
    }
    Ok(())
}

/// In each turn the node stands in the offline group, and both peers store that. One run is killed there.
async fn proxysql_peers_that_save_their_runtime() -> Outcome {
    let (sandbox, proxies, config) = cluster(2).await;
    sandbox.nodes()[0].execute("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)").await?;
    ONE_WRITER[2].apply(&proxies, &sandbox).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let before = [proxies[0].servers().await, proxies[1].servers().await];
    for way_on in [None, Some("resume"), Some("abort")] {
        let mut run = Running::in_step(&config, &["apply", "--yes", "--method=rsu", "-e", "ALTER TABLE d.t FORCE"]);
        for _ in 0..if way_on.is_some() { 1 } else { 3 } {
            assert!(run.until("rsu_proven", 1));
            for proxy in &proxies {
                let is_offline = |row: &String| row.starts_with("9999,");
                until("the node is offline", async || {
                    proxy.servers().await["runtime_mysql_servers"].iter().any(is_offline)
                })
                .await;
                proxy.run_all(&["SAVE MYSQL SERVERS FROM RUNTIME".into(), "SAVE MYSQL SERVERS TO DISK".into()]).await;
            }
        }
        if let Some(command) = way_on {
            run.child.kill().unwrap();
            run.end();
            schema_with(&config, &[command, "--yes"]).expect_code(0);
        } else {
            run.let_go();
            assert_eq!(run.end(), 0);
        }
        for (proxy, before) in proxies.iter().zip(&before) {
            settled(proxy, before, way_on.unwrap_or("apply")).await;
        }
    }
    Ok(())
}

async fn proxysql_that_restarts() -> Outcome {
    let (sandbox, mut proxies, config) = cluster(1).await;
    for layout in [&PLAIN, &ONE_WRITER[0]] {
        layout.apply(&proxies, &sandbox).await;
        let before = proxies[0].servers().await;
        let workload = load(&sandbox, &proxies[0], DATABASE).await;
        for _ in 0..5 {
            let child = roll(&config).spawn().unwrap();
            let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap();
            let after = Duration::from_millis(u64::from(now.subsec_micros()) % 8000);
            tokio::time::sleep(after).await;
            proxies[0].kill();
            tokio::time::sleep(Duration::from_millis(500)).await;
            proxies[0].run().await;
            let ran = ended(child).await;
            eprintln!("    {}: restarted after {:.1} s, exit code {}", layout.name, after.as_secs_f64(), ran.code);
            ran.expect_code(0);
            settled(&proxies[0], &before, layout.name).await;
        }
        workload.stop();
    }
    Ok(())
}

/// Each pin is seen before the first change, and what the refusal advises lets the roll end.
async fn proxysql_with_pinned_sessions() -> Outcome {
    const RULE: &str = "'^SELECT (@@[^@]+)+$'";
    const DELAY: &str = "mysql-auto_increment_delay_multiplex=0";
    let (sandbox, proxies, config) = cluster(1).await;
    sandbox.nodes()[0].execute("CREATE DATABASE d; CREATE TABLE d.t (id SERIAL PRIMARY KEY, n INT)").await?;
    ONE_WRITER[1].apply(&proxies, &sandbox).await;
    std::fs::write(
        &config,
        std::fs::read_to_string(&config).unwrap().replace("\"30s\"", "\"4s\"") + "max_stall = '1ms'\n",
    )
    .unwrap();
    // Without these values the driver itself would read variables.
    let opts = OptsBuilder::from_opts(sandbox.app_opts()?).tcp_port(proxies[0].port).prefer_socket(Some(false));
    let opts = opts.max_allowed_packet(Some(1 << 20)).wait_timeout(Some(60));
    let beside = async |request: &'static str, method: &str| {
        let mut conn = Conn::new(opts.clone()).await.unwrap();
        conn.query_drop(request).await.unwrap();
        let client = tokio::spawn(async move {
            while conn.query_drop(request).await.is_ok() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        });
        let ran = schema_with(&config, &["apply", "--yes", "--method", method, "-e", "ALTER TABLE d.t FORCE"]);
        assert!(!client.is_finished(), "`{request}` has failed");
        client.abort();
        ran
    };
    let rule = format!("INSERT INTO mysql_query_rules (active, match_digest, multiplex) VALUES (1, {RULE}, 2)");
    for (request, advice, remedy) in [
        ("INSERT INTO d.t (n) VALUES (1)", DELAY, [format!("SET {DELAY}"), "LOAD MYSQL VARIABLES TO RUNTIME".into()]),
        ("SELECT @@max_allowed_packet, @@time_zone", RULE, [rule, "LOAD MYSQL QUERY RULES TO RUNTIME".into()]),
    ] {
        let Ran { stdout, stderr, .. } = beside(request, "rsu").await.expect_code(3);
        assert!(stdout.contains(advice) || stderr.contains(advice), "{stdout}{stderr}");
        proxies[0].run_all(&remedy).await;
        beside(request, "rsu").await.expect_code(0);
    }
    // The rule must not take a session away from its user variables.
    let Ran { stdout, stderr, .. } = beside("SELECT @@sql_mode INTO @saved", "auto").await.expect_code(0);
    assert!(format!("{stdout}{stderr}").contains("so the table is copied"), "{stdout}{stderr}");
    Ok(())
}

async fn proxysql_with_read_only_readers() -> Outcome {
    let (sandbox, proxies, config) = cluster(1).await;
    let read_only = async |node: usize| sandbox.nodes()[node].execute("SET GLOBAL read_only = ON").await;
    PLAIN.apply(&proxies, &sandbox).await;
    let workload = load(&sandbox, &proxies[0], DATABASE).await;
    read_only(0).await?;
    ONE_WRITER[0].apply(&proxies, &sandbox).await;
    let refused = ended(roll(&config).spawn().unwrap()).await.expect_code(3);
    assert_says(&refused, &["A roll would stop at node n1", "last server of host group 30"]);

    read_only(1).await?;
    let by_weight = Layout { name: "plain, by weight", servers: &[(10, 0, 1), (10, 1, 1), (10, 2, 60_000)], ..PLAIN };
    by_weight.apply(&proxies, &sandbox).await;
    let refused = ended(roll(&config).args(["--accept", "read-only-lifted"]).spawn().unwrap()).await.expect_code(3);
    assert_says(&refused, &["Node n2 shares a host group with the writer n3"]);

    let standby_first = Layout {
        name: "galera, the standby weighs most",
        servers: &[(10, 0, 300), (10, 1, 200), (10, 2, 100)],
        ..ONE_WRITER[0]
    };
    let listed_as_writers = Layout { name: "replication, listed as writers", servers: WRITERS, ..REPLICATION };
    for (layout, writers_read) in [
        (&ONE_WRITER[0], true),
        (&standby_first, true),
        (&THREE_WRITERS[0], true),
        (&REPLICATION, true),
        (&listed_as_writers, true),
        (&REPLICATION, false),
    ] {
        let set = format!("SET mysql-monitor_writer_is_also_reader = '{writers_read}'");
        proxies[0].run_all(&[set, "LOAD MYSQL VARIABLES TO RUNTIME".into()]).await;
        layout.apply(&proxies, &sandbox).await;
        // Under load the monitor takes a node offline for a moment, now and then.
        let mut before = proxies[0].servers().await;
        while before["runtime_mysql_servers"].iter().any(|row| row.starts_with("9999,")) {
            tokio::time::sleep(Duration::from_millis(200)).await;
            before = proxies[0].servers().await;
        }
        let from = workload.now();
        ended(roll(&config).args(["--accept", "read-only-lifted"]).spawn().unwrap()).await.expect_code(0);
        settled(&proxies[0], &before, layout.name).await;
        assert_eq!(failed(&workload, from), [], "{}", layout.name);
    }
    Ok(())
}

/// During the turn of n1, a DBA moves the writer from n3 to n2, and saves the servers to disk.
async fn proxysql_with_a_dba_at_work() -> Outcome {
    let (sandbox, proxies, config) = cluster(1).await;
    let (nodes, proxy) = (sandbox.nodes(), &proxies[0]);
    nodes[0]
        .execute(&format!("CREATE DATABASE {DATABASE}; CREATE TABLE {DATABASE}.orders (id INT PRIMARY KEY)"))
        .await?;
    ONE_WRITER[1].apply(&proxies, &sandbox).await;
    let before = proxy.servers().await;
    let has_row = async |group: u16, node: usize, rest: &str| {
        let row = format!("{group},127.0.0.1,{},0,{rest}", nodes[node].port());
        proxy.servers().await["runtime_mysql_servers"].iter().any(|it| it.starts_with(&row))
    };
    let run = tokio::spawn(ended(roll(&config).spawn().unwrap()));
    until("n1 is drained", async || has_row(20, 0, "ONLINE,0,").await).await;
    let opts = OptsBuilder::from_opts(sandbox.app_opts()?).tcp_port(nodes[0].port()).prefer_socket(Some(false));
    let mut straggler = Conn::new(opts).await.unwrap();
    straggler.query_drop(format!("BEGIN; SELECT * FROM {DATABASE}.orders")).await.unwrap();
    nodes[2].execute("SET GLOBAL read_only = ON").await?;
    until("n2 writes", async || has_row(10, 1, "ONLINE").await).await;
    proxy.run_all(&["SAVE MYSQL SERVERS TO DISK".into()]).await;
    straggler.disconnect().await.unwrap();
    while !run.is_finished() {
        assert!(!has_row(10, 2, "ONLINE").await, "the read-only n3 is the writer again");
    }
    run.await.unwrap().expect_code(0);
    assert_eq!(proxy.servers().await["disk.mysql_servers"], before["disk.mysql_servers"]);
    Ok(())
}

/// During the turn of the writer n3, a DBA gives it `read_only`. Then only its standby n1 can take writes.
async fn proxysql_with_a_failover_to_the_standby() -> Outcome {
    let (sandbox, proxies, config) = cluster(1).await;
    let nodes = sandbox.nodes();
    for standby in &nodes[..2] {
        standby.execute("SET GLOBAL read_only = ON").await?;
    }
    REPLICATION.apply(&proxies, &sandbox).await;
    let workload = load(&sandbox, &proxies[0], DATABASE).await;
    let sql = format!("ALTER TABLE {DATABASE}.orders FORCE");
    let mut run =
        Running::in_step(&config, &["apply", "--yes", "--method=rsu", "--accept=read-only-lifted", "-e", &sql]);
    assert!(run.until("drained", 3));
    nodes[2].execute("SET GLOBAL read_only = ON").await?;
    run.let_go();
    assert_eq!(run.end_with_reason().0, 0);
    assert_eq!(nodes[0].value("SELECT @@read_only + 0").await?.as_deref(), Some("0"));
    assert_eq!(failed(&workload, Duration::ZERO), []);
    Ok(())
}

async fn proxysql_knows_a_node_that_is_away() -> Outcome {
    let (sandbox, proxies, config) = cluster(1).await;
    sandbox.nodes()[0].execute("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)").await?;
    ONE_WRITER[0].apply(&proxies, &sandbox).await;
    // The ports are taken, and nothing listens on them.
    let sockets = [tokio::net::TcpSocket::new_v4().unwrap(), tokio::net::TcpSocket::new_v4().unwrap()];
    for (socket, (hostgroup, status, is_away)) in
        sockets.iter().zip([(77, "OFFLINE_SOFT", false), (10, "ONLINE", true)])
    {
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let port = socket.local_addr().unwrap().port();
        let add = format!(
            "INSERT INTO mysql_servers (hostgroup_id,hostname,port,status) VALUES ({hostgroup},'127.0.0.1',{port},'{status}')"
        );
        proxies[0].run_all(&[add, "LOAD MYSQL SERVERS TO RUNTIME".into()]).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let plan = ["plan", "--format", "json", "--method", "shadow-table", "-e", "ALTER TABLE d.t FORCE"];
        let said = schema_with(&config, &plan).stdout;
        assert_eq!(said.contains(&format!("--gone-node 127.0.0.1:{port}")), is_away, "{said}");
    }
    Ok(())
}

async fn proxysql_renews_its_pool_as_the_plan_advises() -> Outcome {
    let (sandbox, proxies, config) = cluster(1).await;
    sandbox.nodes()[0]
        .execute("CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, n INT); INSERT d.t VALUES (1, 1)")
        .await?;
    ONE_WRITER[0].apply(&proxies, &sandbox).await;
    let opts = OptsBuilder::from_opts(sandbox.app_opts()?).tcp_port(proxies[0].port).prefer_socket(Some(false));
    let opts = opts.max_allowed_packet(Some(1 << 20)).wait_timeout(Some(60));
    let second_column = async || {
        let mut session = Conn::new(opts.clone()).await.unwrap();
        let row: mysql_async::Row = session.exec_first("SELECT * FROM d.t WHERE id = ?", (1,)).await.unwrap().unwrap();
        session.disconnect().await.unwrap();
        row.columns()[1].name_str().into_owned()
    };
    assert_eq!(second_column().await, "n");
    let change = ["apply", "--yes", "-e", "ALTER TABLE d.t ADD cents BIGINT; ALTER TABLE d.t DROP n"];
    let advice = ["mysql-connection_max_age_ms", "mysql-ping_interval_server_msec"];
    assert_says(&schema_with(&config, &change).expect_code(0), &advice);
    // That interval has its default of 10 s.
    for (age, seconds) in [(1000, 12), (0, 0)] {
        proxies[0].run_all(&[format!("SET {}={age}", advice[0]), "LOAD MYSQL VARIABLES TO RUNTIME".into()]).await;
        tokio::time::sleep(Duration::from_secs(seconds)).await;
    }
    assert_eq!(second_column().await, "cents");
    Ok(())
}
