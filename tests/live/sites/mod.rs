//! Clusters as sites run them: binary logs and replicas, one writer and pools, monitoring, and settings that change what is allowed.

mod backup;
mod binlog;
pub mod clients;
mod methods;
mod settings;
mod writer;

use std::path::{Path, PathBuf};

use galera_schema::sandbox::{Options, Sandbox, Scoped, Shape};
use libtest_mimic::Trial;
use serde_json::Value;

use crate::support::{Ran, other_server, program};

pub type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

pub fn tests() -> Vec<Trial> {
    [binlog::tests(), methods::tests(), writer::tests(), settings::tests()].into_iter().flatten().collect()
}

pub async fn site(shapes: &[Shape]) -> Scoped {
    let options = Options { shapes: shapes.to_vec(), server_dir: other_server(), ..Options::default() };
    Scoped::up("site", &options).await.unwrap()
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
    let mut command = tokio::process::Command::from(program());
    command.arg("--config").arg(config).args(arguments).kill_on_drop(true).output().await.unwrap().into()
}

fn events(ran: &Ran) -> Vec<Value> {
    ran.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[track_caller]
fn says(ran: &Ran, words: &str) {
    let all = format!("{}{}", ran.stdout, ran.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(all.contains(words), "`{words}` is not in:\n{}{}", ran.stdout, ran.stderr);
}
