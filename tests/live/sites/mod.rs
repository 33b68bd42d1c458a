//! Clusters as sites run them: binary logs and replicas, one writer and pools, monitoring, and settings that change what is allowed.

pub mod backup;
mod binlog;
pub mod clients;
mod day;
mod filters;
mod methods;
mod settings;
mod variables;
mod writer;

use std::path::{Path, PathBuf};
use std::process::Stdio;

use galera_schema::sandbox::{Node, Options, Sandbox, Scoped, Shape};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use crate::support::{Ran, Test, other_server, program};

pub type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// It rolls with guards and a conversion window.
const WIDER: &str = "ALTER TABLE app.orders MODIFY customer BIGINT UNSIGNED NOT NULL";

pub fn tests() -> Vec<Test> {
    [
        binlog::tests(),
        methods::tests(),
        writer::tests(),
        settings::tests(),
        filters::tests(),
        variables::tests(),
        day::tests(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

pub async fn site(shapes: &[Shape]) -> Scoped {
    let options = Options { shapes: shapes.to_vec(), server_dir: other_server(), ..Options::default() };
    Scoped::up("site", &options).await.unwrap()
}

/// Puts these lines at the end of a node's option file, for its next start.
fn add_options(node: &Node, lines: &str) {
    let options = std::fs::read_to_string(node.my_cnf()).unwrap();
    std::fs::write(node.my_cnf(), format!("{options}\n[mariadbd]\n{lines}\n")).unwrap();
}

/// The sandbox's configuration with these lines under `[policy]`.
fn config(sandbox: &Sandbox, policy: &str) -> PathBuf {
    let mut config: toml::Table = std::fs::read_to_string(sandbox.schema_toml()).unwrap().parse().unwrap();
    let table = config["policy"].as_table_mut().unwrap();
    table.insert("settle".into(), "0s".into());
    table.extend(policy.parse::<toml::Table>().unwrap());
    let file = sandbox.dir().join("site.toml");
    std::fs::write(&file, config.to_string()).unwrap();
    file
}

/// Runs the program, while the test's own clients go on.
async fn schema(config: &Path, arguments: &[&str]) -> Ran {
    let mut command = Command::from(program());
    command.arg("--config").arg(config).args(arguments).kill_on_drop(true).output().await.unwrap().into()
}

/// Kills a roll while it lets the first node settle.
async fn killed_after_the_first_node(sandbox: &Sandbox, sql: &str) {
    let mut command = Command::from(program());
    command.arg("--config").arg(config(sandbox, "settle = '10m'"));
    command.args([
        "apply",
        "--yes",
        "--format",
        "ndjson",
        "--method",
        "rsu",
        "--accept",
        "conversion-window",
        "-e",
        sql,
    ]);
    let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    while !lines.next_line().await.unwrap().expect("the roll has ended").contains("\"kind\":\"settling\"") {}
    child.kill().await.unwrap();
}

fn events(ran: &Ran) -> Vec<Value> {
    ran.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[track_caller]
fn says(ran: &Ran, words: &str) {
    let all = format!("{}{}", ran.stdout, ran.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(all.contains(words), "`{words}` is not in:\n{}{}", ran.stdout, ran.stderr);
}
