//! Records a release with its own binary. `tests/tools/record-release` starts it; among the other tests it is left out.

use std::time::Duration;

use galera_schema::sandbox::{Error, Sandbox, Shape};
use libtest_mimic::Completion;
use nix::sys::signal::Signal;

use super::cases::{self, CASES, Case};
use super::cluster_state::{Placeholders, drains, save, save_journal};
use super::{Release, stored_runs, user_files};
use crate::resume::Running;
use crate::sites::site;
use crate::support::{schema, schema_with, until};
use crate::upgrade::{Site, new};

/// How long a run gets to wake up after an event was read, and its last write to reach the other nodes.
const SETTLE: Duration = Duration::from_millis(100);

pub async fn record() -> Result<Completion, Error> {
    let Ok(number) = std::env::var("SCHEMA_RECORD_RELEASE") else {
        return Ok(Completion::ignored_with("see tests/tools/record-release"));
    };
    let release = Release(number.parse().unwrap());
    // Formats 1 and 2 are not safe with a binary log.
    let sandbox = site(&[Shape::NoBinlog]).await;
    let names = Placeholders::of(&sandbox).await;
    let cases = || CASES.iter().filter(|case| case.is_in(release));
    for case in cases() {
        case.set_up(&sandbox).await;
        let (config, plan) = (case.config(&sandbox), sandbox.dir().join("plan.json"));
        let plan = plan.to_str().unwrap();
        schema_with(&config, &case.arguments(&["plan", "--out", plan])).expect_code(0);
        release.write(&format!("plans/{}.json", case.name), &std::fs::read_to_string(plan).unwrap());
        schema_with(&config, &["apply", "--yes", "--plan", plan]).expect_code(0);
    }
    finished(&sandbox, &names, release, "finished");
    for case in cases() {
        sandbox.nodes()[0].execute("drop database galera_schema").await?;
        killed_half_way(&sandbox, case).await;
        save(&sandbox, &names, release, &format!("stopped/{}", case.name)).await;
        schema_with(&case.config(&sandbox), &["resume"]).expect_code(0);
    }
    if release.keeps_drops() {
        sandbox.nodes()[0].execute("drop database galera_schema").await?;
        cases::set_up(&sandbox, "app", stored_runs::KEPT_ROWS).await;
        sandbox.nodes()[0].execute_in("app", "create table u like t; insert into u select * from t").await?;
        let drops = "ALTER TABLE app.t DROP COLUMN note; DROP TABLE app.u";
        schema(&sandbox, &["apply", "--yes", "--keep-dropped", "7d", "-e", drops]).expect_code(0);
        save(&sandbox, &names, release, "kept").await;
    }
    user_files::record(&sandbox, release).await;
    drop(sandbox);
    upgrade(release).await;
    Ok(Completion::Completed)
}

/// The journal, and what the release itself reads in it.
fn finished(sandbox: &Sandbox, names: &Placeholders, release: Release, folder: &str) {
    save_journal(sandbox, names, release, folder);
    let history = schema(sandbox, &["history", "--format", "json"]).expect_code(0).stdout;
    release.write(&format!("{folder}/history.json"), &names.hidden(&history));
}

async fn killed_half_way(sandbox: &Sandbox, case: &Case) {
    const ITS_SESSIONS: &str = "select id from information_schema.processlist where user = 'schema' and info is not \
        null and id <> connection_id()";
    case.set_up(sandbox).await;
    let (config, arguments) = (case.config(sandbox), case.arguments(&["apply", "--yes"]));
    // The query may name the journal, which does not exist at first.
    let is_half_way = async || matches!(sandbox.nodes()[1].value(case.half_way).await, Ok(Some(_)));
    if case.name == "rows" {
        // A chunk is no event.
        let run = Running::start(&config, &arguments);
        until("a chunk has committed", is_half_way).await;
        run.signal(Signal::SIGKILL);
        assert_eq!(run.end(), -1);
    } else {
        kill_when(Running::in_step(&config, &arguments), is_half_way).await;
    }
    let is_quiet = async || sandbox.nodes()[0].value(ITS_SESSIONS).await.unwrap().is_none();
    until("its statements have ended", is_quiet).await;
}

/// Lets a run go on event by event, and kills it where the condition holds.
async fn kill_when(mut run: Running, holds: impl AsyncFn() -> bool) {
    while !holds().await {
        assert!(run.next_event(), "the run has ended");
        tokio::time::sleep(SETTLE).await;
        // One event too many may let it pass the point of no return.
        until("the run has come as far as it can", async || run.stands_still()).await;
        tokio::time::sleep(SETTLE).await;
    }
    run.signal(Signal::SIGKILL);
    assert_eq!(run.end(), -1);
}

/// An upgrade that has finished the first node, and has drained the second.
async fn upgrade(release: Release) {
    crate::servers::fetched(new()).expect("the release to upgrade to");
    let site = Site::up("release", "").await;
    let sandbox = &site.sandbox;
    let names = stored_runs::names_of_an_upgrade(sandbox).await;
    cases::set_up(sandbox, "app", stored_runs::KEPT_ROWS).await;
    let run = Running::in_step(&sandbox.schema_toml(), &["upgrade", "run", "--to", new()]);
    kill_when(run, async || drains(sandbox).await.contains("galera/n2")).await;
    shorten_journal(sandbox).await;
    save(sandbox, &names, release, "stopped/upgrade").await;
    schema(sandbox, &["upgrade", "resume"]).expect_code(0);
    shorten_journal(sandbox).await;
    finished(sandbox, &names, release, "finished-upgrade");
}

/// Each entry of an upgrade repeats all before it, which comes to megabytes.
async fn shorten_journal(sandbox: &Sandbox) {
    let sql = "select max(seq) into @last from journal; delete from journal where seq < @last";
    sandbox.nodes()[0].execute_in("galera_schema", sql).await.unwrap();
}
