//! Runs a case's migration with the program under test, while its client writes.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;

use galera_schema::sandbox::Sandbox;
use jiff::Timestamp;
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::sync::watch;

use super::case::Case;
use super::client::{self, Ledger, Order};
use super::servers::{DATABASE, Trouble};
use crate::support;

/// A case with an index on a virtual column gets a cluster that no DDL has harmed (`support::shared_for`).
const FRESH_NODES: [&str; 2] = ["--accept", "purge-stops"];

pub struct Run {
    pub code: i32,
    /// What it wrote for people.
    pub said: String,
    /// Its events, one a line.
    pub events: String,
    pub ledger: Ledger,
}

fn program(cluster: &Sandbox, config: &Path) -> Command {
    let mut command = Command::from(support::program());
    command.arg("--config").arg(config).env("MYSQL_HOME", cluster.nodes()[0].client_home());
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

/// A folder with the case's policy in `schema.toml`, and its migration in `migration.sql`.
pub fn workplace(cluster: &Sandbox, case: &Case) -> Result<TempDir, Trouble> {
    let mut config: toml::Table = std::fs::read_to_string(cluster.schema_toml())?.parse()?;
    let policy = config["policy"].as_table_mut().ok_or("the sandbox has no policy")?;
    for line in ["settle = \"0s\""].into_iter().chain(case.all("policy")) {
        policy.extend(line.parse::<toml::Table>()?);
    }
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("schema.toml"), config.to_string())?;
    std::fs::write(folder.path().join("migration.sql"), &case.migration)?;
    Ok(folder)
}

/// The program, about to start in the case's [`workplace`].
fn prepared(cluster: &Sandbox, case: &Case) -> Result<(Command, TempDir), Trouble> {
    let folder = workplace(cluster, case)?;
    let mut command = program(cluster, &folder.path().join("schema.toml"));
    command.current_dir(folder.path());
    Ok((command, folder))
}

/// The plan, on the tables as they are now.
pub async fn plan(cluster: &Sandbox, case: &Case) -> Result<Plan, Trouble> {
    plan_with(cluster, case, &case.words("args")).await
}

/// The advice of a refusal that a user would follow in vain. Advice that names no option is prose, and is not followed.
pub async fn false_advice(cluster: &Sandbox, case: &Case, refused: &Plan) -> Result<Vec<String>, Trouble> {
    let mut found = Vec::new();
    for (at, statement) in refused.statements().enumerate().filter(|(_, statement)| statement["method"] == "REFUSE") {
        for text in list(&statement["alternatives"]).filter_map(|advice| advice["text"].as_str()) {
            let words: Vec<&str> = text.split_whitespace().collect();
            let advised = words.windows(2).filter(|two| ["--method", "--accept"].contains(&two[0]));
            let advised = advised.flatten().map(|word| word.trim_end_matches('.'));
            let mut options = case.words("args");
            if let Some(method) =
                options.iter().position(|word| *word == "--method").filter(|_| text.contains("--method"))
            {
                options.drain(method..method + 2);
            }
            options.extend(advised);
            if options != case.words("args") {
                let followed = plan_with(cluster, case, &options).await?;
                // With another method the plan may split a statement, so it is found by its line.
                let mut same = followed.statements().filter(|other| other["line"] == statement["line"]).peekable();
                if same.peek().is_none() || same.all(|other| other["method"] == "REFUSE") {
                    found.push(format!("statement {} is refused after its advice too: {text}", at + 1));
                }
            }
        }
    }
    Ok(found)
}

async fn plan_with(cluster: &Sandbox, case: &Case, options: &[&str]) -> Result<Plan, Trouble> {
    let (mut command, _folder) = prepared(cluster, case)?;
    command
        .args(["plan", "--format", "json", "--database", DATABASE])
        .args(FRESH_NODES)
        .args(options)
        .arg("migration.sql");
    Ok(Plan(serde_json::from_slice(&command.output().await?.stdout).unwrap_or_default()))
}

pub struct Plan(Value);

impl Plan {
    /// Whether a statement has this reason.
    pub fn gives(&self, code: &str) -> bool {
        self.statements().flat_map(|statement| list(&statement["reasons"])).any(|reason| reason["code"] == code)
    }

    /// Whether it says that statements of clients will fail with this error.
    pub fn foretells(&self, error: u16) -> bool {
        let reasons = self.statements().flat_map(|statement| list(&statement["reasons"]));
        reasons.filter_map(|reason| reason["text"].as_str()).any(|text| text.contains(&format!("error {error}")))
    }

    /// Why the first statement that is refused is refused.
    pub fn refusal(&self) -> Option<String> {
        let statement = self.statements().find(|statement| statement["method"] == "REFUSE")?;
        let reasons = list(&statement["reasons"]).filter(|reason| reason["code"] != "stall-over-policy");
        let word = |reason: &Value, field: &str| reason[field].as_str().unwrap_or_default().to_owned();
        let reasons: Vec<String> =
            reasons.map(|reason| format!("{}: {:.200}", word(reason, "code"), word(reason, "text"))).take(5).collect();
        Some(format!("`{:.120}` {}", word(statement, "sql"), reasons.join(" | ")).replace('\n', " "))
    }

    fn statements(&self) -> impl Iterator<Item = &Value> {
        list(&self.0["statements"])
    }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The command line that takes the migration through the case's door. Only `apply` has a choice of format.
pub fn arguments(case: &Case, format: &str) -> Vec<String> {
    let client =
        ["--", "mariadb", "-h{host}", "-P{port}", "--default-character-set=utf8mb4", DATABASE, "-e", &case.migration];
    let (command, last): (&[&str], &[&str]) = match case.get("through") {
        // Only with `-v` does its log have the id and the steps of each run.
        Some("migrate") => (&["migrate", "--yes", "-v"], &client),
        _ => (&["apply", "--yes", "--format", format, "--database", DATABASE], &["migration.sql"]),
    };
    [command, &case.words("args"), &FRESH_NODES, last].concat().into_iter().map(String::from).collect()
}

pub async fn run(cluster: &Sandbox, case: &Case) -> Result<Run, Trouble> {
    let (mut command, folder) = prepared(cluster, case)?;
    let errors = folder.path().join("stderr");
    let migrate = case.get("through") == Some("migrate");
    command.args(arguments(case, "ndjson"));
    let (app, habits) = (cluster.app_opts()?, client::habits(&cluster.nodes()[0], case).await?);
    let readers = case.get("tables").map(|_| crate::busy::readers::start(&app, DATABASE));
    let mut child = command.stdout(Stdio::piped()).stderr(std::fs::File::create(&errors)?).spawn()?;

    // `migrate` prints no events to wait for.
    let (order, orders) = watch::channel(if migrate { Order::Write } else { Order::Wait });
    let client = client::spawn(cluster, case, habits.clone(), orders)?;
    let (mut events, mut stopped) = (String::new(), None);
    let mut lines = BufReader::new(child.stdout.take().unwrap()).split(b'\n');
    while let Some(line) = lines.next_segment().await? {
        let Ok(event) = serde_json::from_slice::<Value>(&line) else { continue };
        let Some(kind) = event["kind"].as_str() else { continue };
        let now = *order.borrow();
        if now == Order::Wait && kind == case.get("client starts").unwrap_or("run_started") {
            order.send_replace(Order::Write);
        } else if now == Order::Write && Some(kind) == case.get("client stops") {
            order.send_replace(Order::Stop);
            stopped = Some(event["ts"].as_str().unwrap_or_default().parse::<Timestamp>()?);
        }
        events += &format!("{}\n", String::from_utf8_lossy(&line));
    }
    let code = child.wait().await?.code().unwrap_or(-1);
    order.send_replace(Order::Stop);
    drop(readers);
    let mut ledger = client.await?;
    habits.uninstall(&cluster.nodes()[0]).await?;
    if let Some(table) = case.get("purge").filter(|_| code == 0) {
        // If this fails, the comparison shows what is left.
        program(cluster, &cluster.schema_toml())
            .args(["purge", "--yes", &format!("{DATABASE}.{table}")])
            .output()
            .await?;
    }
    // The client hears of the event some time after it. For what it wrote meanwhile the case promises nothing.
    for write in &mut ledger.writes {
        write.acknowledged = write.acknowledged.filter(|at| stopped.is_none_or(|stopped| *at < stopped));
    }
    Ok(Run { code, said: String::from_utf8_lossy(&std::fs::read(errors)?).into_owned(), events, ledger })
}

/// Ends a run that has stopped half-way, and says whether that worked.
pub async fn abort(cluster: &Sandbox) -> Result<bool, Trouble> {
    let abort = async |more: &[&str]| {
        let output = program(cluster, &cluster.schema_toml()).args(["abort", "--yes"]).args(more).output().await;
        output.map(|output| output.status.success())
    };
    if abort(&[]).await? {
        return Ok(true);
    }
    // A run is only forgotten once its tables are alike on all nodes.
    cluster.nodes()[0].execute(&format!("DROP DATABASE IF EXISTS {DATABASE}")).await?;
    Ok(abort(&["--forget"]).await?)
}

impl Run {
    /// The methods that it has used.
    pub async fn methods(&self, cluster: &Sandbox) -> BTreeSet<&'static str> {
        let signs = [
            ("toi", "\"toi_sent\""),
            ("rsu", "\"rsu_proven\""),
            ("guards", "\"kind\":\"guarded\""),
            ("shadow-table", "galera_schema_shadow_"),
            ("rows", "\"rows_started\""),
        ];
        let events = self.events.replace("galera_schema_shadow_discarded", "");
        let mut methods: BTreeSet<_> =
            signs.into_iter().filter(|(_, sign)| events.contains(sign)).map(|(method, _)| method).collect();
        // No event tells parts from the whole, but the plan in the journal does.
        if methods.contains("rows")
            && let Some(id) = self.last_event()["run"].as_str()
        {
            let parts = format!("SELECT 1 FROM galera_schema.run WHERE id = '{id}' AND plan LIKE '%rows-in-parts%'");
            methods.extend(cluster.nodes()[0].value(&parts).await.ok().flatten().map(|_| "parts"));
        }
        methods
    }

    fn last_event(&self) -> Value {
        self.events.lines().last().and_then(|line| serde_json::from_str(line).ok()).unwrap_or_default()
    }

    /// Why it ended, in one line.
    pub fn ending(&self) -> String {
        let event = self.last_event();
        let text = event["text"].as_str().filter(|_| event["kind"] == "run_finished");
        let from = ["ERROR ", "error"].iter().find_map(|word| self.said.find(word)).unwrap_or(0);
        let text = text.unwrap_or(&self.said[from..]).split_whitespace().collect::<Vec<_>>().join(" ");
        format!("exit {}: {text:.500}", self.code)
    }
}
