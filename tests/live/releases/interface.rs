//! What programs rely on: commands, flags, configuration keys, exit codes, the fields of JSON, and lint baselines.
//!
//! Each is a set of lines. Today's program may add to what a release has, and may take nothing away.

use std::collections::BTreeSet;
use std::path::Path;

use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::prelude::Queryable;
use serde_json::Value;

use super::cases::{config, set_up};
use super::{Release, fixtures};
use crate::support::{Ran, program, schema, schema_with, shared, until};
use crate::upgrade::new;

type Lines = BTreeSet<String>;

/// Whether a run reports these depends on how long its steps take.
const OCCASIONAL_EVENTS: &[&str] = &["progress", "waiting", "retry", "hint"];

pub fn lines(lines: &Lines) -> String {
    // That a field has a type says that it is there.
    let is_implied =
        |line: &String| lines.range(format!("{line} ")..).next().is_some_and(|next| next.starts_with(line));
    lines.iter().filter(|line| !is_implied(line)).map(|line| format!("{line}\n")).collect()
}

pub fn assert_all_among(today: &Lines, release: Release, file: &str) {
    let occurred = |event: &str| today.iter().any(|line| line.starts_with(event));
    let is_excused = |line: &str| {
        let event = line.split(": ").next().unwrap();
        OCCASIONAL_EVENTS.iter().any(|end| event.ends_with(end)) && !occurred(event)
    };
    let then = release.read(file);
    let gone: Vec<&str> = then.lines().filter(|line| !today.contains(*line) && !is_excused(line)).collect();
    assert!(then.lines().count() > 30, "{file} has nothing");
    assert!(gone.is_empty(), "format {} had these, and they are gone:\n{}", release.0, gone.join("\n"));
}

pub async fn record(sandbox: &Sandbox, release: Release) {
    release.write("flags.txt", &lines(&flags(&[])));
    let mut fields = fields(sandbox).await;
    // Format 1 refused row changes, which nobody relies on.
    fields.retain(|line| release.0 > 1 || !line.contains(" (rows): exit"));
    release.write("fields.txt", &lines(&fields));
    let baseline = sandbox.dir().join("baseline.json");
    lint(&["--baseline", baseline.to_str().unwrap()]);
    release.write("baseline.json", &std::fs::read_to_string(baseline).unwrap());
    every_key_is_read(release).await.unwrap();
}

pub async fn commands_and_flags_are_still_there() -> Result<(), Error> {
    let today = flags(&[]);
    Release::all().for_each(|release| assert_all_among(&today, release, "flags.txt"));
    Ok(())
}

pub async fn json_fields_are_still_there() -> Result<(), Error> {
    let today = fields(&*shared().await).await;
    Release::all().for_each(|release| assert_all_among(&today, release, "fields.txt"));
    Ok(())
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

/// A command and those below it, with each flag, whether it takes a value, and the values that it lists.
fn flags(command: &[&str]) -> Lines {
    let help = Ran::from(program().args(command).arg("-h").output().unwrap()).expect_code(0).stdout;
    let name = [&["schema"], command].concat().join(" ");
    let mut found = Lines::from([name.clone()]);
    let commands = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    for inner in commands.filter_map(|line| line[2..].split(' ').next()).filter(|word| !["", "help"].contains(word)) {
        found.extend(flags(&[command, &[inner]].concat()));
    }
    let options = help.split("\nExample").next().unwrap().replace("\n      --", "\n  --");
    for option in options.split("\n  -").skip(1) {
        let head = option.split("  ").next().unwrap().lines().next().unwrap();
        let value = if head.contains('<') { " VALUE" } else { "" };
        let text = option.split_whitespace().collect::<Vec<_>>().join(" ");
        let listed = text.split_once("[possible values: ").and_then(|(_, rest)| rest.split(']').next());
        for flag in format!("-{head}").split([' ', ',', '.']).filter(|word| word.starts_with('-')) {
            found.insert(format!("{name} {flag}{value}"));
            found.extend(listed.iter().flat_map(|all| all.split(", ")).map(|one| format!("{name} {flag} {one}")));
        }
    }
    found
}

/// The exit code of each command that prints JSON, and every field with its type.
async fn fields(sandbox: &Sandbox) -> Lines {
    set_up(sandbox, "app", 20).await;
    let node = &sandbox.nodes()[0];
    node.execute("drop database if exists galera_schema; create view app.v as select note from app.t").await.unwrap();
    let notified = sandbox.dir().join("notified.json");
    let config = config(sandbox, "");
    let mut found = Lines::new();
    for format in ["json", "sarif", "gitlab"] {
        add_output(&mut found, &format!("lint {format}"), &lint(&["--format", format]));
    }
    let run = |found: &mut Lines, config: &Path, name: &str, arguments: &[&str]| {
        let ran = schema_with(config, arguments);
        // A release that lacks the command promises nothing.
        if ran.code != 2 {
            add_output(found, name, &ran);
        }
    };
    let add = "ALTER TABLE app.t ADD COLUMN added INT";
    let widen = ["-e", "ALTER TABLE app.t MODIFY n BIGINT NOT NULL"];
    let roll = ["--method", "rsu", "--accept", "conversion-window,values-fit-old-type"];
    let dir = sandbox.dir().to_str().unwrap();
    let folder = fixtures().join("migrations");
    let (json, ndjson) = (["--format", "json"], ["--format", "ndjson"]);
    for (name, arguments) in [
        ("plan (offline)", [&["plan", "--server-version", "10.11", "-e", add][..], &json].concat()),
        ("plan (toi)", [&["plan", "-e", add][..], &json].concat()),
        ("plan (rsu)", [&["plan"][..], &widen, &roll, &json].concat()),
        ("plan (pt-osc)", [&["plan", "--method", "pt-osc"][..], &widen, &json].concat()),
        ("plan (shadow-table)", [&["plan", "--method", "shadow-table"][..], &widen, &json].concat()),
        ("plan (drop)", [&["plan", "-e", "ALTER TABLE app.t DROP COLUMN note"][..], &json].concat()),
        ("plan (promise)", [&["plan", "--method", "rsu", "-e", "ALTER TABLE app.t DROP note"][..], &json].concat()),
        ("plan (rows)", [&["plan", "-e", "UPDATE app.t SET n = n + 1"][..], &json].concat()),
        ("apply (toi)", [&["apply", "--yes", "-e", add][..], &ndjson].concat()),
        ("apply (rsu)", [&["apply", "--yes"][..], &widen, &roll, &ndjson].concat()),
        ("apply (refused)", [&["apply", "--yes", "-e", add][..], &ndjson].concat()),
        ("resume", [&["resume"][..], &ndjson].concat()),
        ("history", [&["history"][..], &json].concat()),
        ("migrations", [&["migrations", "--database", "app", folder.to_str().unwrap()][..], &json].concat()),
        ("uses", [&["uses", "app.t.note"][..], &json].concat()),
        ("balancer check", [&["balancer", "check"][..], &json].concat()),
        ("sandbox status", [&["sandbox", "status", "--dir", dir][..], &json].concat()),
    ] {
        run(&mut found, &config, name, &arguments);
    }
    run_beside_clients(node, || run(&mut found, &config, "status", &["status", "--format", "json"])).await;
    let notify = format!("\n[notify]\ncommand = 'cat > {0}.part; mv {0}.part {0}'\n", notified.display());
    std::fs::write(&config, std::fs::read_to_string(&config).unwrap() + &notify).unwrap();
    let keep = ["apply", "--yes", "--keep-dropped", "7d", "-e", "ALTER TABLE app.t DROP COLUMN added"];
    run(&mut found, &config, "apply (kept)", &[&keep[..], &ndjson].concat());
    run(&mut found, &config, "status (kept)", &["status", "--format", "json"]);
    run(&mut found, &config, "apply (rows)", &["apply", "--yes", "-e", "UPDATE app.t SET n = 1", "--format", "ndjson"]);
    if let Ok(message) = std::fs::read_to_string(&notified) {
        let message: Value = serde_json::from_str(&message).unwrap();
        // Their types depend on which message came last.
        found.extend(message.as_object().unwrap().keys().map(|name| format!("notify: .{name}")));
    }
    node.execute("set sql_log_bin = 0, wsrep_on = off; alter table app.t add column here_only int").await.unwrap();
    run(&mut found, &sandbox.schema_toml(), "verify", &["verify", "--format", "json"]);
    found
}

/// `status` has fields only for the sessions that there are: here one is idle, and one runs a statement in a transaction.
async fn run_beside_clients(node: &Node, status: impl FnOnce()) {
    let (idle, mut busy) = (node.connect().await.unwrap(), node.connect().await.unwrap());
    let thread = busy.id();
    busy.query_drop("use app; begin; select * from t for update").await.unwrap();
    let sleeping = tokio::spawn(async move {
        // It ends by being killed.
        let _ = busy.query_drop("do sleep(600)").await;
        busy.disconnect().await.unwrap();
    });
    let shown = format!("select id from information_schema.processlist where id = {thread} and state = 'User sleep'");
    until("the statement runs", async || node.value(&shown).await.unwrap().is_some()).await;
    status();
    node.execute(&format!("kill query {thread}")).await.unwrap();
    sleeping.await.unwrap();
    idle.disconnect().await.unwrap();
}

/// Resumes an upgrade that has stopped, and gives the fields of all that can be asked around that.
pub fn fields_of_an_upgrade(sandbox: &Sandbox) -> Lines {
    let mut found = Lines::new();
    let mut run = |name: &str, arguments: &[&str]| add_output(&mut found, name, &schema(sandbox, arguments));
    run("upgrade status", &["upgrade", "status", "--format", "json"]);
    run("upgrade resume", &["upgrade", "resume", "--format", "ndjson"]);
    run("upgrade plan", &["upgrade", "plan", "--to", new(), "--format", "json"]);
    found
}

/// `name` is a command, perhaps with a case in parentheses. A field may be left out in some cases, so they count together.
fn add_output(found: &mut Lines, name: &str, ran: &Ran) {
    found.insert(format!("{name}: exit {}", ran.code));
    for value in serde_json::Deserializer::from_str(&ran.stdout).into_iter::<Value>().map(Result::unwrap) {
        let command = name.split(" (").next().unwrap();
        let event = value["kind"].as_str().filter(|_| value["ts"].is_string());
        add_fields(found, &event.map_or(format!("{command}: "), |kind| format!("{command} {kind}: ")), &value);
    }
}

fn add_fields(found: &mut Lines, place: &str, value: &Value) {
    found.insert(place.trim_end().to_owned());
    match value {
        Value::Object(fields) => {
            fields.iter().for_each(|(name, value)| add_fields(found, &format!("{place}.{name}"), value));
        }
        Value::Array(items) => items.iter().for_each(|item| add_fields(found, &format!("{place}[]"), item)),
        Value::Null => {}
        Value::Bool(_) => drop(found.insert(format!("{place} is true or false"))),
        Value::Number(_) => drop(found.insert(format!("{place} is a number"))),
        Value::String(_) => drop(found.insert(format!("{place} is a text"))),
    }
}
