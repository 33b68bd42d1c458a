//! Journals and kept objects of earlier releases are read, resumed, aborted and restored.

use std::process::Command;

use galera_schema::sandbox::{Error, Sandbox};
use serde_json::Value;

use super::Release;
use super::cases::{Case, REPLAYED_BACKFILL, assert_like_plain, checksum, set_up};
use super::cluster_state::{Placeholders, load};
use crate::folders::{assert_says, value};
use crate::servers;
use crate::support::{PATIENCE, Ran, Shared, all_caught_up, schema, schema_with, shared, until};
use crate::upgrade::{Site, new, old};

/// The rows of the tables that were dropped and kept.
pub const KEPT_ROWS: u32 = 20;

pub async fn loaded(release: Release, folder: &str) -> Shared {
    let sandbox = shared().await;
    load(&sandbox, &Placeholders::of(&sandbox).await, release, folder).await;
    sandbox
}

pub async fn is_resumed(release: Release, case: &Case) -> Result<(), Error> {
    let sandbox = loaded(release, &format!("stopped/{}", case.name)).await;
    let status = schema(&sandbox, &["status"]).stdout;
    assert!(status.contains("schema resume"), "{status}");
    let rows = checksum(&sandbox.nodes()[0], "app").await;
    let resumed = schema_with(&case.config(&sandbox), &["resume", "--yes"]);
    if case.has_no_method_today() {
        assert_says(&resumed.expect_code(5), &["NEW-COLUMN, which is gone", "The policy forbids it"]);
        case.assert_undone(&sandbox, &rows).await;
        return Ok(());
    }
    resumed.expect_code(0);
    case.assert_done(&sandbox).await;
    Ok(())
}

pub async fn a_newer_run_is_refused() -> Result<(), Error> {
    let sandbox = loaded(Release(9), "stopped/toi").await;
    let node = &sandbox.nodes()[0];
    let mark = "update galera_schema.run set plan = json_set(plan, '$.stored_by', json_object('format', 99, 'release', '7.1.0'))";
    node.execute(mark).await?;
    let journal = "select concat(count(*), ' ', (select token from galera_schema.lease)) from galera_schema.journal";
    let before = node.value(journal).await?;
    for command in [&["resume", "--yes"][..], &["abort", "--yes"], &["apply", "--yes", "-e", "CREATE DATABASE next"]] {
        assert_says(&schema(&sandbox, command).expect_code(3), &["schema 7.1.0 (format 99)"]);
    }
    assert_eq!(node.value(journal).await?, before);
    node.execute("update galera_schema.run set plan = json_remove(plan, '$.stored_by')").await?;
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    // The takeover has made it a run of this release.
    let format = value(&sandbox, "select json_value(plan, '$.stored_by.format') from galera_schema.run").await?;
    assert_eq!(format, galera_schema::plan::FORMAT.to_string());
    node.execute("insert into galera_schema.version values (99)").await?;
    assert_says(&schema(&sandbox, &["apply", "--yes", "-e", "CREATE DATABASE next"]).expect_code(3), &["version 99"]);
    Ok(())
}

/// The triggers of the release record what a client writes while the run is stopped, and today's program replays it.
pub async fn writes_meanwhile_are_replayed(release: Release) -> Result<(), Error> {
    let sandbox = loaded(release, &format!("stopped/{}", REPLAYED_BACKFILL.name)).await;
    let writes = "update t set n = 70 where id = 7; insert into t (id, n) values (21, 210)";
    sandbox.nodes()[1].execute_in("app", writes).await?;
    all_caught_up(&sandbox).await;
    schema_with(&REPLAYED_BACKFILL.config(&sandbox), &["resume", "--yes"]).expect_code(0);
    let cents = async |id: u32| value(&sandbox, &format!("select cents from app.t where id = {id}")).await;
    assert_eq!(cents(7).await?, "7000", "the updated row");
    assert_eq!(cents(21).await?, "21000", "the inserted row");
    Ok(())
}

pub async fn is_aborted(release: Release, case: &Case) -> Result<(), Error> {
    let sandbox = loaded(release, &format!("stopped/{}", case.name)).await;
    // Rows that were changed stay so.
    let rows = checksum(&sandbox.nodes()[0], "app").await;
    schema_with(&case.config(&sandbox), &["abort", "--yes"]).expect_code(0);
    case.assert_undone(&sandbox, &rows).await;
    Ok(())
}

pub async fn finished_runs_are_read(release: Release) -> Result<(), Error> {
    for folder in ["finished", "finished-upgrade"] {
        let sandbox = shared().await;
        let mut names = Placeholders::of(&sandbox).await;
        names.add("OLD", "10.11.18");
        names.add("NEW", "10.11.19");
        load(&sandbox, &names, release, folder).await;
        let then = names.filled(&release.read(&format!("{folder}/history.json")));
        let then: Value = serde_json::from_str(&then).unwrap();
        let now = schema(&sandbox, &["history", "--format", "json"]).expect_code(0).stdout;
        assert_has(&serde_json::from_str(&now).unwrap(), &then, "");
        for run in then["runs"].as_array().unwrap() {
            let id = run["run"].as_str().unwrap();
            let page = sandbox.dir().join("page.html");
            assert!(schema(&sandbox, &["history", id]).expect_code(0).stdout.contains(id));
            schema(&sandbox, &["report", id, "--out", page.to_str().unwrap()]).expect_code(0);
            assert!(std::fs::read_to_string(page).unwrap().contains(id));
        }
        // The next run goes into the same journal, and upgrades it. A process may die before it has recorded a step.
        for database in ["next", "after_a_kill"] {
            schema(&sandbox, &["apply", "--yes", "-e", &format!("CREATE DATABASE {database}")]).expect_code(0);
            let version =
                "select max(number) + (select count(*) from galera_schema.kept_swap) from galera_schema.version";
            assert_eq!(value(&sandbox, version).await?, "2");
            sandbox.nodes()[0].execute("delete from galera_schema.version").await?;
        }
    }
    Ok(())
}

/// Every value that a release printed is printed today, at the same place.
fn assert_has(now: &Value, then: &Value, place: &str) {
    match then {
        Value::Object(fields) => {
            // A title is for people, and is worded anew from the plan.
            let stored = fields.iter().filter(|(name, _)| *name != "title");
            stored.for_each(|(name, then)| assert_has(&now[name], then, &format!("{place}.{name}")));
        }
        Value::Array(items) => {
            assert_eq!(now.as_array().map(Vec::len), Some(items.len()), "{place}");
            items.iter().enumerate().for_each(|(at, then)| assert_has(&now[at], then, &format!("{place}[{at}]")));
        }
        _ => assert_eq!(now, then, "{place}"),
    }
}

pub async fn kept_objects_come_back(release: Release) -> Result<(), Error> {
    let sandbox = loaded(release, "kept").await;
    let node = &sandbox.nodes()[0];
    set_up(&sandbox, "plain", KEPT_ROWS).await;
    let rows = checksum(node, "plain").await;
    schema(&sandbox, &["restore", "--yes", "app.t.note"]).expect_code(0);
    schema(&sandbox, &["restore", "--yes", "app.u"]).expect_code(0);
    node.execute("create database restored; rename table app.u to restored.t").await?;
    assert_eq!(checksum(node, "restored").await, rows);
    assert_like_plain(&sandbox, &rows).await;
    Ok(())
}

/// Those of a sandbox, and the two versions: the archive moves on.
pub async fn names_of_an_upgrade(sandbox: &Sandbox) -> Placeholders {
    let mut names = Placeholders::of(sandbox).await;
    names.add("SERVERS", servers::fetched(old()).unwrap().parent().unwrap().display());
    names.add("OLD", old());
    names.add("NEW", new());
    names
}

pub async fn upgrade(release: Release) -> Result<(), Error> {
    let site = Site::up("release", "").await;
    let sandbox = &site.sandbox;
    let on_n1 = |action: &str, argument: &str| {
        let ran = Command::new("sh").arg(site.script()).args([action, "n1", argument]).output();
        Ran::from(ran.unwrap()).expect_code(0);
    };
    on_n1("stop", "");
    on_n1("install", new());
    on_n1("start", "");
    let state = async || sandbox.nodes()[0].status("wsrep_local_state_comment").await.ok().flatten();
    until("n1 is Synced", async || state().await.as_deref() == Some("Synced")).await;
    on_n1("tables", "");
    sandbox.haproxy().unwrap().wait_up(sandbox.nodes(), PATIENCE).await?;
    load(sandbox, &names_of_an_upgrade(sandbox).await, release, "stopped/upgrade").await;
    schema(sandbox, &["upgrade", "resume"]).expect_code(0);
    site.assert_all_on(new()).await;
    Ok(())
}
