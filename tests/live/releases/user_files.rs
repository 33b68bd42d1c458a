//! The files that users keep beside their migrations: `schema.toml` and lint baselines.

use std::collections::BTreeSet;

use galera_schema::sandbox::{Error, Sandbox};
use serde_json::Value;

use super::{Release, fixtures};
use crate::support::{Ran, program, schema_with};

type Lines = BTreeSet<String>;

pub async fn record(sandbox: &Sandbox, release: Release) {
    let baseline = sandbox.dir().join("baseline.json");
    lint(&["--baseline", baseline.to_str().unwrap()]);
    release.write("baseline.json", &std::fs::read_to_string(baseline).unwrap());
    every_key_is_read(release).await.unwrap();
}

/// An unknown key, or a value that is not understood, is exit 2.
pub async fn every_key_is_read(release: Release) -> Result<(), Error> {
    for config in [release.file("schema.toml"), fixtures().join("other-keys.toml")] {
        schema_with(&config, &["plan", "--server-version", "10.11", "-e", "CREATE DATABASE app"]).expect_code(0);
        lint(&["--config", config.to_str().unwrap()]).expect_code(1);
        // Its nodes are sockets that do not exist.
        let Ran { stdout, stderr, .. } = schema_with(&config, &["verify"]).expect_code(4);
        assert!(stdout.contains("n1.sock") || stderr.contains("n1.sock"), "{stdout}{stderr}");
    }
    Ok(())
}

/// What the baseline knows is not reported again.
pub async fn the_baseline_holds(release: Release) -> Result<(), Error> {
    let findings = |json: &str| -> Lines {
        let report: Value = serde_json::from_str(json).unwrap();
        let place = |finding: &Value| format!("{}:{} {}", finding["file"], finding["line"], finding["rule"]);
        report["findings"].as_array().unwrap().iter().map(place).collect()
    };
    let known = findings(&release.read("baseline.json"));
    let found = findings(&lint(&["--format", "json"]).stdout);
    assert!(known.intersection(&found).count() >= 10, "{known:#?}\n{found:#?}");
    let baseline = release.file("baseline.json");
    let left = findings(&lint(&["--format", "json", "--baseline", baseline.to_str().unwrap()]).stdout);
    assert_eq!(left.intersection(&known).collect::<Vec<_>>(), [""; 0]);
    Ok(())
}

fn lint(options: &[&str]) -> Ran {
    let mut lint = program();
    lint.current_dir(fixtures()).args(["lint", "--server-version", "10.11", "migrations"]);
    lint.args(options).output().unwrap().into()
}
