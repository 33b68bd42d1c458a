//! The commands of the README and of the guides do what is written beside them.

use std::path::Path;
use std::process::Command;

use galera_schema::sandbox::{Error, Sandbox};
use libtest_mimic::Trial;

use crate::running::cluster;
use crate::support::trial;

/// The tests of this area.
pub fn tests() -> Vec<Trial> {
    vec![trial("guide::every_command_runs", every_command_runs)]
}

const PAGES: [&str; 6] = [
    "README.md",
    "docs/guide/change.md",
    "docs/guide/environments.md",
    "docs/guide/frameworks.md",
    "docs/guide/review.md",
    "docs/guide/stopped.md",
];

/// What has a test of its own, or makes a cluster of its own.
const ELSEWHERE: [&str; 5] = ["schema init", "schema migrate", "schema lock", "schema sandbox", "schema demo"];

/// The command lines of a page's blocks, without what is explained beside them.
fn commands(page: &str) -> Vec<&str> {
    let mut in_block = false;
    let mut found = Vec::new();
    for line in page.lines() {
        if line.starts_with("```") {
            in_block = !in_block;
        } else if in_block || line.starts_with("    ") {
            let bare = line.trim_start().trim_start_matches("$ ");
            found.extend(Some(bare.split("   ").next().unwrap_or(bare)).filter(|bare| bare.starts_with("schema ")));
        }
    }
    found
}

/// What the guides speak of: tables, migrations, and a repository that has them.
async fn stage(sandbox: &Sandbox, folder: &Path) -> Result<(), Error> {
    let node = &sandbox.nodes()[0];
    for database in ["app", "shop"] {
        node.execute(&format!("create or replace database {database}")).await?;
        let table = "(id int primary key, customer int not null, state varchar(20) not null)";
        node.execute(&format!("create table {database}.orders {table}")).await?;
    }
    for (file, text) in [
        (
            "migration.sql",
            "ALTER TABLE app.orders ADD COLUMN shipped DATETIME NULL;\nCREATE INDEX state_customer ON app.orders (state, customer);\n",
        ),
        ("bad.sql", "CREATE TABLE app.log (at DATETIME, text VARCHAR(200));\n"),
        ("dump.sql", "CREATE TABLE orders (id int primary key, customer int not null, state varchar(20) not null);\n"),
        ("db/migrations/V42__orders.sql", "ALTER TABLE orders ADD COLUMN note TEXT;\n"),
        (
            "db/migrations/20260101_orders.sql",
            "-- migrate:up\nCREATE INDEX c ON orders (customer);\n-- migrate:down\nALTER TABLE orders ADD COLUMN old INT;\n",
        ),
    ] {
        let path = folder.join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    Ok(())
}

async fn every_command_runs() -> Result<(), Error> {
    let sandbox = cluster().await;
    let folder = tempfile::tempdir().unwrap();
    let bin = folder.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_schema"), bin.join("schema")).unwrap();
    let shell = |line: &str| {
        let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
        let config = sandbox.schema_toml();
        let mut command = Command::new("sh");
        command.args(["-c", line]).current_dir(folder.path()).env("PATH", path).env("SCHEMA_CONFIG", config);
        command.output().unwrap()
    };
    stage(&sandbox, folder.path()).await?;
    let git = "git init -q . && git add db && git -c user.name=a -c user.email=a@b commit -qm x && git update-ref \
               refs/remotes/origin/main HEAD";
    assert!(shell(git).status.success());
    let mut ran = 0;
    for page in PAGES {
        let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(page)).unwrap();
        for line in commands(&text).into_iter().filter(|line| !ELSEWHERE.iter().any(|other| line.starts_with(other))) {
            if line.contains("CREATE DATABASE app") {
                sandbox.nodes()[0].execute("drop database app").await?;
            } else if !line.contains("app.t ") {
                stage(&sandbox, folder.path()).await?;
            }
            // Nobody is there to ask.
            let asks =
                !line.contains("--yes") && ["schema apply", "schema resume"].iter().any(|one| line.starts_with(one));
            let output = shell(&if asks { format!("{line} --yes") } else { line.to_owned() });
            let expected: &[i32] = match line {
                _ if line.starts_with("schema lint") => &[0, 1],
                _ => &[0],
            };
            let code = output.status.code().unwrap();
            assert!(expected.contains(&code), "{page}: {line}\n{code}\n{}", String::from_utf8_lossy(&output.stderr));
            ran += 1;
        }
    }
    assert!(ran > 12, "only {ran} commands were found");
    Ok(())
}
