//! Runs a case's migration with the program under test, while its client writes.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;

use galera_schema::sandbox::Sandbox;
use jiff::Timestamp;
use mysql_async::OptsBuilder;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::sync::watch;

use super::case::Case;
use super::client::{self, Ledger, Order};
use super::servers::{DATABASE, Trouble};
use crate::support;

pub struct Run {
    pub code: i32,
    /// What it wrote for people: the plan, and why it ended.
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

/// The cluster's configuration with the case's policy.
fn configuration(cluster: &Sandbox, case: &Case) -> Result<String, Trouble> {
    let mut config: toml::Table = std::fs::read_to_string(cluster.schema_toml())?.parse()?;
    let policy = config["policy"].as_table_mut().ok_or("the sandbox has no policy")?;
    for line in ["settle = \"0s\""].into_iter().chain(case.all("policy")) {
        policy.extend(line.parse::<toml::Table>()?);
    }
    Ok(config.to_string())
}

pub async fn run(cluster: &Sandbox, case: &Case) -> Result<Run, Trouble> {
    let folder = tempfile::tempdir()?;
    let [config, file, errors] = ["schema.toml", "migration.sql", "stderr"].map(|name| folder.path().join(name));
    std::fs::write(&config, configuration(cluster, case)?)?;
    std::fs::write(&file, &case.migration)?;
    let mut command = program(cluster, &config);
    let migrate = case.get("through") == Some("migrate");
    if migrate {
        command.args(["migrate", "--yes"]).args(case.words("args"));
        command.args(["--", "mariadb", "-h{host}", "-P{port}", "--default-character-set=utf8mb4", DATABASE, "-e"]);
        command.arg(&case.migration);
    } else {
        command.args(["apply", "--yes", "--format", "ndjson", "--database", DATABASE]).args(case.words("args"));
        command.arg(&file);
    }
    let mut child = command.stdout(Stdio::piped()).stderr(std::fs::File::create(&errors)?).spawn()?;

    // `migrate` prints no events to wait for.
    let (order, orders) = watch::channel(if migrate { Order::Write } else { Order::Wait });
    let login = OptsBuilder::from_opts(cluster.app_opts()?).db_name(Some(DATABASE));
    let client = tokio::spawn(client::write(login.into(), case.client.clone(), orders));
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
    let mut ledger = client.await?;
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
    /// The methods that its events show.
    pub fn methods(&self) -> BTreeSet<&'static str> {
        let signs = [
            ("toi", "\"toi_sent\""),
            ("rsu", "\"rsu_proven\""),
            ("guards", "\"kind\":\"guarded\""),
            ("new-column", "galera_schema_new_"),
            ("pt-osc", "\"copy\":true"),
            ("rows", "\"rows_started\""),
        ];
        signs.into_iter().filter(|(_, sign)| self.events.contains(sign)).map(|(method, _)| method).collect()
    }

    /// Why it ended, in one line.
    pub fn ending(&self) -> String {
        let event = self.events.lines().last().and_then(|line| serde_json::from_str::<Value>(line).ok());
        let text = event.as_ref().and_then(|event| event["text"].as_str());
        let from = ["ERROR ", "error"].iter().find_map(|word| self.said.find(word)).unwrap_or(0);
        let text = text.unwrap_or(&self.said[from..]).split_whitespace().collect::<Vec<_>>().join(" ");
        format!("exit {}: {text:.500}", self.code)
    }
}
