//! Each method on each shape, under load.

use std::path::Path;
use std::time::Duration;

use galera_schema::sandbox::workload::{Profile, Window, Workload, fill, prepare};
use galera_schema::sandbox::{Sandbox, Shape};
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use super::clients::{Pool, agent};
use super::{Outcome, config, events, schema, site};
use crate::members::rig::nodes::start;
use crate::referee::snapshot::Snapshot;
use crate::resume::Running;
use crate::running::assert_all_home;
use crate::support::error_logs::Harm;
use crate::support::{PATIENCE, Test, incidents, until};

const ROWS: u64 = 3_000;

pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, each_method_with_one_writer_a_pool_and_an_exporter),
        test!(Long, each_method_with_read_only_standbys),
        test!(Long, a_writer_that_gets_read_only_in_its_turn_stays_out),
        test!(Long, a_lost_writer_that_returns_with_read_only_stays_out),
        test!(Long, the_writer_is_not_drained_for_a_node_with_read_only),
        test!(Long, a_roll_stops_before_all_backups_share_the_writes),
        test!(Long, a_standby_that_a_stick_table_has_chosen_gets_read_only_back),
        test!(Long, a_roll_that_has_lost_its_standby_waits_for_a_writable_one),
        test!(Long, each_method_with_lower_case_names),
        test!(Long, each_method_without_a_balancer_or_a_binlog),
    ]
}

/// A change, and how it is made to take a method.
pub struct Change {
    /// Only this method prints it.
    sign: &'static str,
    policy: &'static str,
    method: &'static str,
    pub sql: &'static str,
}

const fn change(sign: &'static str, method: &'static str, sql: &'static str) -> Change {
    Change { sign, policy: "", method, sql }
}

/// Names have capitals where a server with lower-case names takes them.
pub const CHANGES: [Change; 8] = [
    change("toi_sent", "toi", "ALTER TABLE App.Orders ADD paid INT"),
    change("rows_started", "auto", "UPDATE App.Orders SET paid = 100"),
    change("rsu_proven", "rsu", "CREATE INDEX placed ON App.Orders (placed); CREATE INDEX note ON App.Orders (note)"),
    change("window_opened", "rsu", "ALTER TABLE App.Orders MODIFY customer BIGINT UNSIGNED NOT NULL"),
    change("galera_schema_shadow_", "shadow-table", "ALTER TABLE App.Orders ADD sent INT, FORCE"),
    change("toi_sent", "auto", "CREATE TRIGGER App.Stamp BEFORE INSERT ON App.Orders FOR EACH ROW SET NEW.sent = 0"),
    change(
        "toi_sent",
        "auto",
        "DROP TRIGGER App.Stamp; CREATE TRIGGER App.Mark BEFORE UPDATE ON App.Kinds FOR EACH ROW DO 0",
    ),
    change("galera_schema_shadow_", "shadow-table", "ALTER TABLE App.Kinds MODIFY kind VARCHAR(9) NOT NULL"),
];

/// How a site differs, as far as a run must know.
#[derive(Default)]
pub struct Terms {
    pub policy: &'static str,
    pub accept: Option<&'static str>,
    pub database: Option<&'static str>,
    pub capitals: bool,
    pub without_load: bool,
}

pub async fn tables(sandbox: &Sandbox) -> Outcome {
    prepare(sandbox, "app", 4).await?;
    let kinds = "CREATE TABLE kinds (id INT PRIMARY KEY, kind ENUM('open', 'paid') NOT NULL); \
                 INSERT INTO kinds SELECT seq, 1 + seq % 2 FROM seq_1_to_6000; ANALYZE TABLE kinds";
    sandbox.nodes()[0].execute_in("app", kinds).await?;
    Ok(fill(sandbox, "app", ROWS, |_| ()).await?)
}

/// Clients that renew their connections soon. Each load adds orders of its own.
pub async fn load(sandbox: &Sandbox) -> Workload {
    sandbox.nodes()[0]
        .execute(&format!("DELETE FROM app.orders WHERE id > {ROWS}; DELETE FROM app.ledger"))
        .await
        .unwrap();
    let renew = (Duration::from_millis(200), Duration::from_millis(400));
    let profile = Profile { clients: 4, pace: Duration::from_millis(50), renew, rows: ROWS, ..Profile::default() };
    let workload = Workload::start(sandbox.app_opts().unwrap(), profile).unwrap();
    more_writes(&workload).await;
    workload
}

pub async fn more_writes(workload: &Workload) {
    let from = workload.now();
    let writes = async || workload.figures(Window { from, to: workload.now() }).writes >= 10;
    until("the application writes", writes).await;
}

impl Change {
    /// Runs it under load. All nodes end alike, with every acknowledged write. Gives the node that got row changes.
    pub async fn run(&self, sandbox: &Sandbox, terms: &Terms) -> Option<String> {
        let mut sql = self.sql.to_owned();
        for name in ["App.", "Orders", "Kinds"].into_iter().filter(|_| !terms.capitals) {
            sql = sql.replace(name, &name.to_lowercase());
        }
        let mut arguments = vec!["apply", "--yes", "--format", "ndjson", "--method", self.method, "-e", &sql];
        arguments.extend(terms.accept.iter().flat_map(|code| ["--accept", code]));
        if self.sign == "window_opened" {
            arguments.extend(["--accept", "conversion-window"]);
        }
        arguments.extend(terms.database.iter().flat_map(|name| ["--database", name]));
        let workload = if terms.without_load { None } else { Some(load(sandbox).await) };
        let config = config(sandbox, &format!("{}\n{}", self.policy, terms.policy));
        let ran = schema(&config, &arguments).await.expect_code(0);
        assert!(ran.stdout.contains(self.sign), "{sql}: no {}\n{}", self.sign, ran.stdout);
        if let Some(workload) = workload {
            more_writes(&workload).await;
            let (_, ledger) = workload.stop();
            for node in sandbox.nodes() {
                assert!(
                    ledger.check(node, "app").await.unwrap().lost.is_empty(),
                    "{sql}: writes are lost on {}",
                    node.name()
                );
            }
        }
        let started = events(&ran).into_iter().find(|event| event["kind"] == "rows_started");
        started.map(|event| event["node"].as_str().unwrap().to_owned())
    }
}

/// All nodes serve and hold the same, and nothing of a run is left.
pub async fn ends_well(sandbox: &Sandbox) -> Outcome {
    if sandbox.haproxy().is_some() {
        assert_all_home(sandbox).await;
    }
    let first = Snapshot::take(&sandbox.nodes()[0], "app", &[]).await?;
    for node in &sandbox.nodes()[1..] {
        assert_eq!(Snapshot::take(node, "app", &[]).await?.unlike(&first), Vec::<String>::new(), "{}", node.name());
    }
    let verified = schema(&sandbox.schema_toml(), &["verify", "--format", "json"]).await.expect_code(0);
    assert_eq!(serde_json::from_str::<serde_json::Value>(&verified.stdout)?["leftovers"], serde_json::json!([]));
    Ok(())
}

async fn each_method(sandbox: &Sandbox, terms: &Terms) -> Vec<String> {
    let mut got_rows = Vec::new();
    for change in &CHANGES {
        got_rows.extend(change.run(sandbox, terms).await);
    }
    got_rows
}

async fn each_method_with_one_writer_a_pool_and_an_exporter() -> Outcome {
    let sandbox = site(&[Shape::OneWriter]).await;
    tables(&sandbox).await?;
    let _exporter = agent(&sandbox, "exporter", "PROCESS, SELECT, BINLOG MONITOR").await;
    let pool = Pool::start(&sandbox, Duration::from_millis(200)).await;
    let got_rows = each_method(&sandbox, &Terms { policy: "move_pools = true", ..Terms::default() }).await;
    assert!(!got_rows.is_empty() && got_rows.iter().all(|node| node == "n1"), "{got_rows:?}");
    let all = pool.more(24).await;
    assert!(all.iter().rev().take(24).all(|one| one.outcome.as_deref() == Ok("n1")), "{all:?}");
    drop(pool);
    ends_well(&sandbox).await
}

const READ_ONLY: &str =
    "SELECT variable_value FROM information_schema.global_variables WHERE variable_name = 'read_only'";

async fn each_method_with_read_only_standbys() -> Outcome {
    let sandbox = site(&[Shape::ReadOnlyStandbys]).await;
    tables(&sandbox).await?;
    let roll = ["apply", "--yes", "--method", "rsu", "-e", "CREATE INDEX total ON app.orders (total)"];
    super::says(&schema(&config(&sandbox, ""), &roll).await.expect_code(3), "--accept read-only-lifted");
    let got_rows = each_method(&sandbox, &Terms { accept: Some("read-only-lifted"), ..Terms::default() }).await;
    assert!(got_rows.iter().all(|node| node == "n1"), "{got_rows:?}");
    for (node, read_only) in sandbox.nodes().iter().zip(["OFF", "ON", "ON"]) {
        assert_eq!(node.value(READ_ONLY).await?.as_deref(), Some(read_only), "{}", node.name());
    }
    ends_well(&sandbox).await
}

const LIFTING_ROLL: [&str; 6] =
    ["apply", "--yes", "--method=rsu", "--accept=read-only-lifted", "-e", "CREATE INDEX total ON app.orders (total)"];

/// A roll that may lift a standby's `read_only`, held once so many nodes have been drained. The writer is the third.
fn lifting_roll_at_drain(config: &Path, drains: usize) -> Running {
    let mut run = Running::in_step(config, &LIFTING_ROLL);
    assert!(run.until("drained", drains));
    run
}

async fn a_writer_that_gets_read_only_in_its_turn_stays_out() -> Outcome {
    let sandbox = site(&[Shape::ReadOnlyStandbys]).await;
    tables(&sandbox).await?;
    let (file, nodes) = (config(&sandbox, ""), sandbox.nodes());
    let run = lifting_roll_at_drain(&file, 3);
    nodes[0].execute("SET GLOBAL read_only = ON").await?;
    run.let_go();
    let (code, said) = run.end_with_reason();
    assert!(code == 6 && said.contains("n1 has read_only now"), "{said}");
    assert_eq!(nodes[1].value(READ_ONLY).await?.as_deref(), Some("OFF"));

    nodes[0].execute("SET GLOBAL read_only = OFF").await?;
    schema(&file, &["resume", "--yes"]).await.expect_code(0);
    assert_eq!(nodes[1].value(READ_ONLY).await?.as_deref(), Some("ON"));
    ends_well(&sandbox).await
}

async fn a_lost_writer_that_returns_with_read_only_stays_out() -> Outcome {
    let sandbox = site(&[Shape::ReadOnlyStandbys]).await;
    tables(&sandbox).await?;
    let (file, nodes) = (config(&sandbox, "min_serving = 1"), sandbox.nodes());
    let run = lifting_roll_at_drain(&file, 3);
    run.signal(Signal::SIGKILL);
    run.end();
    nodes[0].stop().await?;
    let resumed = schema(&file, &["resume", "--yes", "--gone-node", "n1"]).await.expect_code(0);
    super::says(&resumed, "n2 has taken the writes of n1, and does not get its read_only back");

    incidents::plan(Harm::KeptOut);
    super::add_options(&nodes[0], "read_only = ON");
    start(&nodes[0]).await;
    let admit = ["balancer", "check", "--yes", "--admit", "n1"];
    super::says(&schema(&file, &admit).await.expect_code(3), "n1 has read_only now");
    let stat = sandbox.haproxies()[0].ask("show stat").await?;
    assert!(stat.lines().any(|line| line.contains(",n1,") && line.contains(",MAINT")), "{stat}");
    nodes[0].execute("SET GLOBAL read_only = OFF").await?;
    schema(&file, &admit).await.expect_code(0);
    ends_well(&sandbox).await
}

async fn the_writer_is_not_drained_for_a_node_with_read_only() -> Outcome {
    let sandbox = site(&[Shape::ReadOnlyStandbys]).await;
    let file = config(&sandbox, "");
    let why = "could send the writes to n2, which has read_only";
    super::says(&schema(&file, &["balancer", "check", "--yes", "--node", "n1"]).await.expect_code(3), why);
    let restart = schema(&file, &["upgrade", "run", "--restart", "--yes"]).await.expect_code(3);
    super::says(&restart, "The run would stop at n1");
    super::says(&restart, why);
    super::says(&schema(&file, &["balancer", "check", "--yes"]).await.expect_code(0), "n2");

    let haproxy = &sandbox.haproxies()[0];
    let without_backups = std::fs::read_to_string(haproxy.config())?.replace(" backup", "");
    reconfigure(&sandbox, with_all_backups).await?;
    sandbox.nodes()[1].execute("SET GLOBAL read_only = OFF").await?;
    let refused = schema(&file, &["balancer", "check", "--yes", "--node", "n1"]).await.expect_code(3);
    super::says(&refused, "could send the writes to n3, which has read_only");
    assert_all_home(&sandbox).await;
    sandbox.nodes()[1].execute("SET GLOBAL read_only = ON").await?;

    for one_writer in ["balance first", "stick-table type ip size 1\n    stick on dst"] {
        std::fs::write(haproxy.config(), without_backups.replace("balance leastconn", one_writer))?;
        haproxy.reload().await?;
        haproxy.wait_up(sandbox.nodes(), PATIENCE).await?;
        haproxy.ask("set table galera key 127.0.0.1 data.server_id 1").await?;
        super::says(&schema(&file, &["balancer", "check", "--yes", "--node", "n1"]).await.expect_code(3), why);
    }
    tables(&sandbox).await?;
    super::says(&schema(&file, &LIFTING_ROLL).await.expect_code(3), "could send the writes to n3");
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn reconfigure(sandbox: &Sandbox, edit: impl FnOnce(&str) -> String) -> Outcome {
    let haproxy = &sandbox.haproxies()[0];
    std::fs::write(haproxy.config(), edit(&std::fs::read_to_string(haproxy.config())?))?;
    haproxy.reload().await?;
    Ok(haproxy.wait_up(sandbox.nodes(), PATIENCE).await?)
}

fn with_all_backups(config: &str) -> String {
    config.replace("balance leastconn", "balance leastconn\n    option allbackups")
}

async fn a_roll_stops_before_all_backups_share_the_writes() -> Outcome {
    let sandbox = site(&[Shape::ReadOnlyStandbys]).await;
    tables(&sandbox).await?;
    reconfigure(&sandbox, with_all_backups).await?;
    let (file, nodes) = (config(&sandbox, ""), sandbox.nodes());
    super::says(&schema(&file, &LIFTING_ROLL).await.expect_code(6), "could send the writes to n3");
    assert_eq!(nodes[1].value(READ_ONLY).await?.as_deref(), Some("ON"));
    assert_all_home(&sandbox).await;
    nodes[2].execute("SET GLOBAL read_only = OFF").await?;
    schema(&file, &["resume", "--yes"]).await.expect_code(0);
    assert_eq!(nodes[1].value(READ_ONLY).await?.as_deref(), Some("ON"));
    ends_well(&sandbox).await
}

async fn a_standby_that_a_stick_table_has_chosen_gets_read_only_back() -> Outcome {
    let sandbox = site(&[Shape::ReadOnlyStandbys]).await;
    tables(&sandbox).await?;
    let (file, nodes) = (config(&sandbox, ""), sandbox.nodes());
    nodes[2].execute("SET GLOBAL read_only = OFF").await?;
    let [first, second, third] = [0, 1, 2].map(|at| format!("server n{} 127.0.0.1:{}", at + 1, nodes[at].port()));
    let reads = format!("\nbackend reads\n    mode tcp\n    {first} backup\n    {second}\n    {third} backup\n");
    let sticky = "stick-table type ip size 1\n    stick on dst";
    reconfigure(&sandbox, |text| text.replace(" backup", "").replace("balance leastconn", sticky) + &reads).await?;
    let toml = std::fs::read_to_string(&file)?;
    std::fs::write(&file, toml.replace(r#"backend = "galera""#, r#"backend = ["galera", "reads"]"#))?;
    sandbox.haproxies()[0].ask("set table galera key 127.0.0.1 data.server_id 1").await?;
    let reached = async || {
        let mut client = mysql_async::Conn::new(sandbox.app_opts().unwrap()).await.unwrap();
        let name: Option<String> = client.query_first("SELECT @@wsrep_node_name").await.unwrap();
        client.disconnect().await.unwrap();
        name.unwrap()
    };
    assert_eq!(reached().await, "n1");

    let run = lifting_roll_at_drain(&file, 3);
    assert_eq!(reached().await, "n2");
    run.let_go();
    let (code, said) = run.end_with_reason();
    assert_eq!(code, 0, "{said}");
    assert_eq!(nodes[1].value(READ_ONLY).await?.as_deref(), Some("ON"));
    assert_eq!(reached().await, "n1");
    Ok(())
}

async fn a_roll_that_has_lost_its_standby_waits_for_a_writable_one() -> Outcome {
    let sandbox = site(&[Shape::ReadOnlyStandbys]).await;
    tables(&sandbox).await?;
    let (file, nodes) = (config(&sandbox, "min_serving = 1"), sandbox.nodes());
    let run = lifting_roll_at_drain(&file, 2);
    run.signal(Signal::SIGKILL);
    run.end();
    nodes[1].stop().await?;
    let resume = ["resume", "--yes", "--gone-node", "n2"];
    super::says(&schema(&file, &resume).await.expect_code(6), "could send the writes to n3, which has read_only");
    nodes[2].execute("SET GLOBAL read_only = OFF").await?;
    schema(&file, &resume).await.expect_code(0);
    Ok(())
}

async fn each_method_with_lower_case_names() -> Outcome {
    let sandbox = site(&[Shape::LowerCaseNames]).await;
    tables(&sandbox).await?;
    each_method(&sandbox, &Terms { capitals: true, ..Terms::default() }).await;
    let in_default =
        ["apply", "--yes", "--method", "rsu", "--database", "APP", "-e", "ALTER TABLE KINDS MODIFY id BIGINT"];
    let planned =
        schema(&config(&sandbox, ""), &[&in_default[..], &["--dry-run", "--accept", "single-writer"]].concat()).await;
    super::says(&planned, "app.kinds");
    sandbox.nodes()[0].execute("UPDATE app.orders SET customer = 5000000000 WHERE id = 1").await?;
    ends_well(&sandbox).await
}

async fn each_method_without_a_balancer_or_a_binlog() -> Outcome {
    let sandbox = site(&[Shape::NoBalancer, Shape::NoBinlog]).await;
    tables(&sandbox).await?;
    // Nobody would move clients off the nodes.
    each_method(&sandbox, &Terms { accept: Some("no-balancer"), without_load: true, ..Terms::default() }).await;
    ends_well(&sandbox).await
}
