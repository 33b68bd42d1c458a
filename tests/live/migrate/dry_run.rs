//! The dry run is true: what it foresees is what the real run does, asks and warns of.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::Path;
use std::process::{Command, Stdio};

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;
use serde_json::{Value, json};

use super::transactions::Deploy;
use super::{config, ran, script, through};
use crate::support::{Test, Tier, all_caught_up, database, schema, shared};

pub fn tests() -> Vec<Test> {
    let mut tests = vec![
        test!(Long, a_size_goes_through_renames_and_fills),
        test!(Long, what_runs_alone_is_planned_alone),
        test!(Long, the_care_for_a_source_is_foreseen),
        test!(Long, a_transaction_and_a_loop_have_their_real_size),
        test!(Long, a_retry_after_a_rollback_is_no_question),
        test!(Full, what_only_the_sample_lacks_refuses_nothing),
        test!(Quick, a_tool_cannot_reach_a_unix_socket),
    ];
    for (framework, session) in RECORDED {
        let name = format!("migrate::dry_run::the_statements_of_{framework}_run_as_foreseen");
        let tier = if framework == "django" { Tier::Full } else { Tier::Long };
        tests.push(Test::new(tier, &name, move || recorded_statements_run_as_foreseen(framework, session)));
    }
    tests
}

/// Histories in `fixtures/frameworks`, each with what its framework sends first.
const RECORDED: [(&str, &str); 5] = [
    ("alembic", "SET autocommit = 0"),
    ("django", "DO 0"),
    ("knex", "BEGIN"),
    ("sequelize", "DO 0"),
    ("typeorm", "START TRANSACTION"),
];

/// The warnings about the sessions that a node has at the moment.
const OF_THE_MOMENT: [&str; 2] = ["blockers", "bypass"];

/// What the two runs must agree on.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Course {
    /// The methods of the statements that do not simply run in TOI or whole, in their order.
    methods: Vec<String>,
    /// The code of each condition that is asked, in their order. Some tools have random names, and so other ids each time.
    questions: Vec<String>,
    warnings: BTreeSet<String>,
    /// How many commits are announced for their size.
    large_write_sets: usize,
}

fn each<'v>(value: &'v Value, field: &str) -> impl Iterator<Item = &'v Value> {
    value[field].as_array().into_iter().flatten()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

fn forecast(config: &Path, database: &str, tool: &Command) -> Value {
    let said = ran(through(config, &["--dry-run", "--format", "json", "--databases", database], tool));
    let forecast: Value =
        serde_json::from_str(&said.stdout).unwrap_or_else(|_| panic!("{}{}", said.stdout, said.stderr));
    assert_eq!(forecast["command_exit_code"], 0, "{}", said.stderr);
    assert!(!forecast["next"].to_string().contains("--format"), "{forecast:#}");
    forecast
}

impl Course {
    pub(super) fn foreseen(config: &Path, database: &str, tool: &Command) -> Self {
        Self::of_forecast(&forecast(config, database, tool))
    }

    fn of_forecast(forecast: &Value) -> Self {
        let statements = || each(forecast, "statements");
        let is_whole = |it: &&Value| it["rows"]["commits"].as_str().is_some_and(|how| !how.starts_with("in_chunks"));
        let methods = statements().filter(|it| !is_whole(it)).flat_map(|it| each(it, "methods"));
        Self {
            methods: methods.map(text).filter(|method| method != "TOI").collect(),
            questions: statements()
                .flat_map(|it| each(&it["question"], "conditions"))
                .map(|it| text(&it["code"]))
                .collect(),
            warnings: statements()
                .flat_map(|it| each(it, "warnings"))
                .map(|it| text(&it["code"]))
                .filter(|code| !OF_THE_MOMENT.contains(&code.as_str()))
                .collect(),
            large_write_sets: statements().filter(|it| it["large_write_set"] == true).count(),
        }
    }

    /// Runs the tool for real, and answers each question with yes.
    pub(super) async fn run(sandbox: &Sandbox, config: &Path, tool: &Command) -> Result<Self, Error> {
        let node = &sandbox.nodes()[0];
        let since = node.value("SELECT CAST(UTC_TIMESTAMP(6) AS CHAR)").await?.unwrap();
        let mut migrate = through(config, &["--wait-for-answer", "5m"], tool);
        let mut migrate = migrate.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let (mut log, mut questions, mut warnings) = (String::new(), Vec::new(), BTreeSet::new());
        for line in BufReader::new(migrate.stderr.take().unwrap()).lines().map_while(Result::ok) {
            if let Some((_, answer)) = line.split_once("Next: schema answer ") {
                schema(sandbox, &["answer", &answer[..8], "--yes"]).expect_code(0);
            }
            let marks = line.split(" [").skip(1).filter_map(|rest| rest.split_once(']'));
            questions.extend(marks.filter_map(|(mark, _)| Some(mark.split_once('@')?.0.to_owned())));
            if let Some((_, code)) = line.strip_suffix(']').and_then(|line| line.rsplit_once(" ["))
                && !(code.contains('@') || OF_THE_MOMENT.contains(&code))
            {
                warnings.insert(code.to_owned());
            }
            log += &format!("{line}\n");
        }
        assert!(migrate.wait().unwrap().success(), "{log}");
        all_caught_up(sandbox).await;
        let plans = "SELECT plan FROM galera_schema.run WHERE started >= ? AND plan <> '' ORDER BY started";
        let plans: Vec<String> = node.connect().await?.exec(plans, (since,)).await.unwrap();
        let mut methods = Vec::new();
        for plan in plans.iter().map(|plan| serde_json::from_str::<Value>(plan).unwrap()) {
            let mut of_plan = Vec::from_iter(each(&plan, "passes").map(|pass| text(&pass["method"])));
            of_plan.dedup();
            methods.extend(of_plan.into_iter().filter(|method| method != "TOI"));
        }
        let is_announcement = |line: &&str| line.contains("as one write set") && !line.contains("large-write-set@");
        Ok(Self { methods, questions, warnings, large_write_sets: log.lines().filter(is_announcement).count() })
    }
}

/// Runs a script both ways. Returns the forecast, with which the real run has agreed.
async fn both_ways(sandbox: &Sandbox, max_stall: &str, database: &str, sql: &str) -> Result<Value, Error> {
    let (config, tool) = (config(sandbox, max_stall), script(sandbox, database, sql));
    let forecast = forecast(&config, database, &tool);
    assert_eq!(Course::of_forecast(&forecast), Course::run(sandbox, &config, &tool).await?, "{forecast:#}");
    Ok(forecast)
}

/// Makes `t` with twice as many rows as a dry run copies, and its parent `p`.
async fn tables(sandbox: &Sandbox, name: &str) -> Result<(), Error> {
    database(sandbox, name).await;
    let sql = "CREATE TABLE p (id INT PRIMARY KEY, n INT); INSERT INTO p SELECT seq, seq FROM seq_1_to_20000;
        CREATE TABLE t (id INT PRIMARY KEY, v INT, p INT, pad VARCHAR(200), CONSTRAINT fk FOREIGN KEY (p) REFERENCES p (id));
        INSERT INTO t SELECT seq, 1, 20001 - seq, REPEAT('x', 150) FROM seq_1_to_20000; ANALYZE TABLE p, t";
    sandbox.nodes()[0].execute_in(name, sql).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

/// The entry of the statement that has these words.
fn entry<'v>(forecast: &'v Value, words: &str) -> Option<&'v Value> {
    each(forecast, "statements").find(|it| text(&it["sql"]).contains(words))
}

/// Asserts the basis of a row change's size, about how many rows it has, and how it commits.
fn assert_rows(forecast: &Value, words: &str, basis: &str, about: u64, commits: &str) {
    let rows = &entry(forecast, words).unwrap_or_else(|| panic!("`{words}` is not listed: {forecast:#}"))["rows"];
    assert_eq!((&rows["basis"], &rows["commits"]), (&json!(basis), &json!(commits)), "{words}: {rows}");
    assert!(rows["count"].as_u64().unwrap_or(0).abs_diff(about) <= about / 5, "{words}: {rows}");
}

async fn recorded_statements_run_as_foreseen(framework: &str, session: &str) -> Result<(), Error> {
    let (sandbox, name) = (shared().await, format!("dry_{framework}"));
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("fixtures/frameworks/{framework}.sql"));
    let history = std::fs::read_to_string(file).unwrap();
    // The second migration begins by adding `total`.
    let (first, later) = history.split_at(history[..history.find("total").unwrap()].rfind('\n').unwrap());
    database(&sandbox, &name).await;
    sandbox.nodes()[0].execute_in(&name, first).await?;
    super::frameworks::fill(&sandbox, &name).await?;
    sandbox.nodes()[0].execute_in(&name, "ANALYZE TABLE customers, orders").await?;
    let forecast = both_ways(&sandbox, "100ms", &name, &format!("{session}; {later} COMMIT")).await?;
    let course = Course::of_forecast(&forecast);
    assert!(!course.methods.is_empty() && course.warnings.contains("lint:rename-column"), "{course:?}");
    Ok(())
}

async fn a_size_goes_through_renames_and_fills() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "dry_sizes").await?;
    let sql = "SELECT 'from the tool'; RENAME TABLE t TO u; UPDATE u SET v = 2 WHERE id > 12000; UPDATE u SET v = 3 WHERE id = 15000;
        CREATE TABLE n (id INT PRIMARY KEY, v INT); INSERT INTO n SELECT id, v FROM u; UPDATE n SET v = 4;
        UPDATE u JOIN (SELECT id, ROW_NUMBER() OVER (ORDER BY id DESC) r FROM p) x USING (id) SET u.v = x.r;
        UPDATE u SET v = 5 WHERE id > 19990 AND v > 0";
    let forecast = both_ways(&sandbox, "100ms", "dry_sizes", sql).await?;
    assert_rows(&forecast, "v = 2", "counted", 8_000, "in_chunks");
    assert!(entry(&forecast, "v = 3").is_none(), "{forecast:#}");
    assert_rows(&forecast, "v = 4", "scaled", 20_000, "in_chunks");
    assert_rows(&forecast, "JOIN", "counted", 20_000, "whole");
    assert_eq!(entry(&forecast, "v = 5").unwrap()["rows"]["basis"], "unknown");
    assert_eq!(forecast["summary"]["application_unfit"]["statement"], 1);
    Ok(())
}

async fn a_retry_after_a_rollback_is_no_question() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "dry_retry").await?;
    let sql = "SET autocommit = 0; UPDATE t SET v = v + 1; ROLLBACK; UPDATE t SET v = v + 1; COMMIT";
    let forecast = both_ways(&sandbox, "100ms", "dry_retry", sql).await?;
    assert_eq!(forecast["next"].to_string().matches('@').count(), 1, "{forecast:#}");
    assert_eq!(forecast["next"].to_string().matches("--accept large-write-set@").count(), 1, "{forecast:#}");
    assert!(!forecast.to_string().contains("run-again"), "{forecast:#}");
    Ok(())
}

async fn what_runs_alone_is_planned_alone() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "dry_alone").await?;
    let sql = "ALTER TABLE t DROP FOREIGN KEY fk; ALTER TABLE t MODIFY p INT NOT NULL;
        ALTER TABLE t ADD CONSTRAINT fk FOREIGN KEY (p) REFERENCES p (id); ALTER TABLE t RENAME COLUMN v TO w";
    let dry_run = through(
        &config(&sandbox, "50ms"),
        &["--dry-run", "--databases", "dry_alone"],
        &script(&sandbox, "dry_alone", sql),
    );
    let page = ran(dry_run).stdout;
    for words in ["`fk` is off for about", "[lint:rename-column]", "Longest stall: about", "from statement 4 on, until"]
    {
        assert!(page.contains(words), "{words}: {page}");
    }
    let forecast = both_ways(&sandbox, "50ms", "dry_alone", sql).await?;
    assert_eq!(entry(&forecast, "DROP FOREIGN KEY").unwrap()["methods"], json!(["TOI"]));
    Ok(())
}

async fn the_care_for_a_source_is_foreseen() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "dry_source").await?;
    let sql = "ALTER TABLE t ADD w INT, ADD m INT; UPDATE t SET w = v * 2; ALTER TABLE t DROP v;
        UPDATE t JOIN p ON p.id = t.p SET t.m = p.n; ALTER TABLE p DROP n; CREATE TABLE e (id INT PRIMARY KEY); DROP TABLE e";
    let forecast = both_ways(&sandbox, "100ms", "dry_source", sql).await?;
    for (statement, note) in [("DROP v", "The fill is first replayed"), ("DROP n", "only if no client has written `n`")]
    {
        assert!(entry(&forecast, statement).unwrap()["notes"].to_string().contains(note), "{forecast:#}");
    }
    assert!(entry(&forecast, "DROP TABLE e").unwrap()["question"].is_null(), "{forecast:#}");
    Ok(())
}

async fn a_transaction_and_a_loop_have_their_real_size() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "dry_loop").await?;
    let rounds = String::from_iter((1..=3_000).map(|id| format!("UPDATE t SET v = 7 WHERE id = {};", id * 3)));
    let sql = format!(
        "BEGIN; UPDATE t SET v = 2; COMMIT; BEGIN; UPDATE t SET v = 3 WHERE id > 0; ROLLBACK;
         BEGIN; SELECT id FROM t WHERE id % 3 = 0; {rounds} COMMIT"
    );
    let forecast = both_ways(&sandbox, "50ms", "dry_loop", &sql).await?;
    assert_rows(&forecast, "v = 2", "counted", 20_000, "with_transaction");
    assert_rows(&forecast, "v = 3", "counted", 20_000, "never");
    assert_rows(&forecast, "v = 7", "scaled", 6_000, "with_transaction");
    assert_eq!(each(&forecast, "statements").count(), 3, "the loop is one entry");
    Ok(())
}

async fn what_only_the_sample_lacks_refuses_nothing() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "dry_sample").await?;
    sandbox.nodes()[0].execute_in("dry_sample", "UPDATE t SET v = NULL WHERE id % 100 = 0").await?;
    let deploy = Deploy::start(&sandbox, "dry_sample", &["--dry-run", "--databases", "dry_sample"]);
    let mut tool = deploy.session(&[]).await;
    tool.exec_drop("UPDATE t SET v = ? WHERE v IS NULL", (0,)).await.unwrap();
    // No parent of a copied row is among the copied ones.
    let later = "ALTER TABLE t MODIFY v INT NOT NULL; ALTER TABLE t ADD n INT; UPDATE t JOIN p ON p.id = t.p SET t.n = p.n;
        ALTER TABLE t MODIFY n INT NOT NULL; UPDATE t SET n = (SELECT n + 1 FROM p WHERE p.id = t.p); ALTER TABLE t DROP pad";
    for sql in later.split(';') {
        tool.query_drop(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
    let page = deploy.exit(0).expect_code(3).stdout;
    for words in ["Checked in the real run: whether there are", "It changes 20,000 rows.", "[data-loss@", "Next: "] {
        assert!(page.contains(words), "{words}: {page}");
    }
    Ok(())
}

/// The listeners stand in for a proxy on the tool's host.
async fn a_tool_cannot_reach_a_unix_socket() -> Result<(), Error> {
    const TOOL: &str = "import socket, sys\nsocket.socketpair()\nfor address in sys.argv[1], '\\0' + sys.argv[1]:\n  \
                        try: socket.socket(socket.AF_UNIX).connect(address); print('reached')\n  \
                        except PermissionError: print('closed')";
    let sandbox = shared().await;
    database(&sandbox, "dry_sockets").await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("proxy.sock");
    let name = path.to_str().unwrap();
    let addresses = [SocketAddr::from_pathname(name), SocketAddr::from_abstract_name(name)];
    let _listeners = addresses.map(|address| UnixListener::bind_addr(&address.unwrap()).unwrap());
    let mut tool = Command::new("/usr/bin/python3");
    tool.args(["-c", TOOL, name]);
    for (options, expected) in [(&["--unconfined"][..], "reached\nreached\n"), (&[], "closed\nclosed\n")] {
        let options = [&["--dry-run", "--databases", "dry_sockets"], options].concat();
        let said = ran(through(&sandbox.schema_toml(), &options, &tool));
        assert_eq!(said.stdout, expected, "{}", said.stderr);
    }
    Ok(())
}
