//! What differs by the server's version: the generated page, and the bugs that plan, run and status know.

use std::time::{Duration, Instant};

use galera_schema::ddl::knowledge::{BUGS, RULES};
use galera_schema::ddl::model::{Catalog, Lookup, Settings};
use galera_schema::quirk::Quirk;
use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::prelude::Queryable;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::sites::site;
use crate::support::relay::listen;
use crate::support::{
    Ran, Test, all_caught_up, caught_up, database, program, schema, schema_with, shared, unused, writes_golden_files,
};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Offline, the_page_is_current),
        test!(Offline, answers_change_at_the_borders),
        test!(Long, purge_is_paused_during_toi),
        test!(Long, a_stopped_purge_is_found),
        test!(Full, status_names_the_holder_of_a_row),
        test!(Long, status_does_not_wait_for_a_mute_node),
    ]
}

const VIRTUAL: &str = "create table t (id int primary key, n int, key (n)); \
    create table other (id int primary key, body text, unique (body)); insert into other values (1, '')";

/// Compares the generated end of a page with `tables`, or writes it.
fn assert_ends_with(page: &str, tables: &str) {
    const MARK: &str =
        "<!-- The rest is generated: SCHEMA_GOLDEN=write cargo test --test live versions::the_page -->\n";
    let path = format!("{}/{page}", env!("CARGO_MANIFEST_DIR"));
    let stored = std::fs::read_to_string(&path).unwrap();
    let current = format!("{}{MARK}{tables}", stored.split_once(MARK).unwrap().0);
    if writes_golden_files() {
        std::fs::write(path, current).unwrap();
    } else {
        assert!(stored == current, "{path} is stale. {MARK}");
    }
}

const HEAD: &str = "| name | what | versions | source | evidence |\n|---|---|---|---|---|\n";

fn quirks() -> String {
    let mut table = format!("\n## Behaviour\n\n{HEAD}");
    for quirk in Quirk::ALL.iter().filter(|quirk| BUGS.iter().all(|bug| bug.name() != quirk.id())) {
        let (id, it) = (quirk.id(), quirk.entry());
        table += &format!("| `{id}` | {} | {} | {} | {} |\n", it.text, it.releases, it.source, it.evidence);
    }
    table
}

async fn the_page_is_current() -> Result<(), Error> {
    let mut page = format!("\n## Bugs\n\n{HEAD}");
    for bug in BUGS {
        let source = if bug.name() == bug.id { "release notes" } else { bug.id };
        page += &format!("| `{}` | {} | {} | {source} | {} |\n", bug.name(), bug.text, bug.releases(), bug.evidence());
    }
    assert_ends_with("docs/troubleshooting/server-bugs.md", &page);

    let mut page = quirks();
    page += "\n## Cost of ALTER TABLE\n\nEach rule makes a change more expensive on some servers. M is measured, S read in the \
             server's source, D in its manual.\n\n| rule | costs more on servers | source |\n|---|---|---|\n";
    for rule in RULES {
        let borders = [("from", rule.versions.since), ("before", rule.versions.before)];
        let borders: Vec<_> = borders.into_iter().filter_map(|(word, at)| Some(format!("{word} {}", at?))).collect();
        let row = format!("| {} | {} |", rule.text, borders.join(", "));
        if !borders.is_empty() && !page.contains(&row) {
            page += &format!("{row} {} |\n", rule.source);
        }
    }
    assert_ends_with("docs/reference/server-differences.md", &page);
    Ok(())
}

async fn answers_change_at_the_borders() -> Result<(), Error> {
    for (quirk, with, without) in [
        (Quirk::LosesTableList, "10.5.23 10.6.20 10.11.10 11.2.6 11.4.4", "10.5.29 10.6.21 11.4.5 12.3.2"),
        (Quirk::ToiKillsPurge, "10.11.16 10.11.19 11.8.9 12.3.2", "10.5.29 10.11.15 11.8.10"),
        (Quirk::DdlHasChildKeys, "10.11.19 11.8.10", "10.11.18 11.4.13 12.3.2"),
    ] {
        let has = |version: &str| quirk.is_in(version.parse().unwrap());
        assert!(with.split(' ').all(has) && !without.split(' ').any(has), "{quirk:?}");
    }
    let table =
        "USE app; CREATE TABLE t (id INT PRIMARY KEY, n INT, CONSTRAINT t_ibfk_1 FOREIGN KEY (n) REFERENCES t (id));";
    for (version, name) in [("11.8.9", "u_ibfk_1"), ("12.3.2", "t_ibfk_1")] {
        let catalog =
            Catalog::from_dump(&format!("{table} RENAME TABLE t TO u"), Settings::of(version.parse().unwrap()));
        let Lookup::Known(renamed) = catalog.table(Some("app"), "u") else { panic!("the table is renamed") };
        assert_eq!(renamed.foreign_keys[0].name, name);
    }
    let dump = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&dump, table).unwrap();
    for (version, method, is_named) in [("10.6.16", "toi", true), ("10.6.16", "rsu", false), ("10.6.21", "toi", false)]
    {
        let mut plan = program();
        plan.args(["plan", "--server-version", version, "--method", method, "--accept", "write-stall", "--schema"]);
        let plan = Ran::from(plan.arg(dump.path()).args(["-e", "CREATE INDEX i ON app.t (n, id)"]).output().unwrap());
        let page = plan.expect_code(0).stdout;
        assert_eq!(page.contains("MDEV-33064"), is_named, "{page}");
    }
    Ok(())
}

fn status(sandbox: &Sandbox, code: i32) -> Value {
    serde_json::from_str(&schema(sandbox, &["status", "--format", "json"]).expect_code(code).stdout).unwrap()
}

async fn kills_purge(node: &Node) -> Result<bool, Error> {
    Ok(Quirk::ToiKillsPurge.is_in(node.value("select version()").await?.unwrap().parse().unwrap()))
}

async fn purge_is_paused_during_toi() -> Result<(), Error> {
    let sandbox = unused().await;
    database(&sandbox, "app").await;
    let node = &sandbox.nodes()[0];
    let is_exposed = kills_purge(node).await?;
    assert_first_virtual_index_asks(&sandbox, is_exposed);
    node.execute_in("app", VIRTUAL).await?;
    all_caught_up(&sandbox).await;
    assert_first_virtual_index_asks(&sandbox, false);
    // A dump's snapshot holds purge back. That is no reason for an alarm, nor for leaving the node out.
    let mut dump = node.connect().await?;
    dump.query_drop("START TRANSACTION WITH CONSISTENT SNAPSHOT").await.unwrap();
    node.execute("UPDATE app.other SET body = 'new'").await?;
    assert_eq!(status(&sandbox, 0)["known_problems"].to_string().contains("toi-kills-purge"), is_exposed);
    assert_eq!(schema(&sandbox, &["status"]).stdout.contains("This cluster has such a table"), is_exposed);
    let pauses = |node: &Node| {
        String::from_utf8_lossy(&std::fs::read(node.error_log()).unwrap()).matches("Stopping purge").count()
    };
    for (method, sql, pauses_purge) in [
        ("toi", "ALTER TABLE app.t ADD a INT", is_exposed),
        ("shadow-table", "ALTER TABLE app.t MODIFY n BIGINT", is_exposed),
        ("toi", "ALTER TABLE app.other DROP KEY body", is_exposed),
        ("toi", "ALTER TABLE app.t ADD b INT", false),
    ] {
        let before: Vec<usize> = sandbox.nodes().iter().map(pauses).collect();
        let said = schema(&sandbox, &["apply", "--yes", "--method", method, "-e", sql]).expect_code(0).stderr;
        assert!(!said.contains("Purge has stopped"), "{said}");
        // A swap would wait for the snapshot.
        dump.query_drop("COMMIT").await.unwrap();
        assert!(!said.contains("MDEV-41450"), "{said}");
        for (node, before) in sandbox.nodes().iter().zip(before) {
            assert_eq!(pauses(node) > before, pauses_purge, "{sql}: {said}");
        }
    }
    Ok(())
}

fn assert_first_virtual_index_asks(sandbox: &Sandbox, asks: bool) {
    const TABLE: &str = "CREATE TABLE app.n (id INT PRIMARY KEY, body TEXT, v INT AS (id + 1) VIRTUAL";
    for (rest, accepted, is_refused) in [
        (", UNIQUE (body))", "data-loss", asks),
        ("); CREATE INDEX by_v ON app.n (v)", "data-loss", asks),
        (", KEY (v))", "purge-stops", false),
        (", UNIQUE (body(9)))", "data-loss", false),
    ] {
        let ran = schema(sandbox, &["plan", "--accept", accepted, "-e", &format!("{TABLE}{rest}")]);
        let said = ran.expect_code(i32::from(is_refused)).stdout;
        assert_eq!(said.contains("[purge-stops]"), is_refused, "{said}");
    }
}

/// A plain client's DDL meets a long batch of purge. The cluster leaks memory afterwards, so it is the test's own.
async fn a_stopped_purge_is_found() -> Result<(), Error> {
    let sandbox = site(&[]).await;
    database(&sandbox, "app").await;
    let node = &sandbox.nodes()[0];
    node.execute_in("app", &format!("{VIRTUAL}; insert into t select seq, 0 from seq_1_to_5000")).await?;
    // SHOW ENGINE wakes purge. Its 32 threads take turns, so a killed one comes to `other` only later.
    for _ in 0..20 {
        node.execute_in(
            "app",
            "update t set n = n + 1; show engine innodb status; do sleep(0.005); alter table t comment 'x'",
        )
        .await?;
    }
    for _ in 0..100 {
        node.execute_in("app", "update other set body = uuid(); show engine innodb status; do sleep(0.01)").await?;
    }
    let has_bug = kills_purge(node).await?;
    let seen = status(&sandbox, if has_bug { 4 } else { 0 });
    assert_eq!(seen["stopped_purge"][0] == "n1", has_bug);
    let run =
        schema(&sandbox, &["apply", "--yes", "--format", "ndjson", "-e", "ALTER TABLE app.t ADD a INT"]).expect_code(0);
    assert_eq!(run.stdout.lines().last().unwrap().contains("Purge has stopped on node n1"), has_bug, "{}", run.stdout);
    Ok(())
}

/// A holder outside of replication stands for one whose abort the server has missed.
async fn status_names_the_holder_of_a_row() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "app").await;
    let (n1, n2) = (&sandbox.nodes()[0], &sandbox.nodes()[1]);
    n1.execute_in("app", "create table t (id int primary key, n int); insert into t values (1, 0)").await?;
    caught_up(n2).await;
    let mut holder = n2.connect().await?;
    holder.query_drop("set wsrep_on = off; begin; select * from app.t for update").await.unwrap();
    n1.execute("update app.t set n = 1").await?;
    let seen = status(&sandbox, 4);
    let stuck = &seen["hang"]["stuck"][0];
    assert_eq!(json!([stuck["node"], stuck["cause"], stuck["holders"]]), json!(["n2", "row_lock", [holder.id()]]));
    assert!(seen["hang"]["way_out"].to_string().contains("end it with KILL"));
    n2.execute(&format!("kill {}", holder.id())).await?;
    caught_up(n2).await;
    status(&sandbox, 0);
    Ok(())
}

/// The node takes logins, and answers no question about its threads.
async fn status_does_not_wait_for_a_mute_node() -> Result<(), Error> {
    let sandbox = shared().await;
    let port = sandbox.nodes()[0].port();
    let relay = listen(move |mut client| async move {
        let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
        let ((mut from_client, mut to_client), (mut from_server, mut to_server)) = (client.split(), server.split());
        let requests = async {
            let mut buffer = vec![0; 1 << 16];
            while let Ok(length @ 1..) = from_client.read(&mut buffer).await {
                if !String::from_utf8_lossy(&buffer[..length]).to_uppercase().contains("PROCESSLIST") {
                    let _ = to_server.write_all(&buffer[..length]).await;
                }
            }
        };
        tokio::select! {
            () = requests => {}
            _ = tokio::io::copy(&mut from_server, &mut to_client) => {}
        }
    })
    .await;
    let config = sandbox.dir().join("mute.toml");
    let text = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    std::fs::write(&config, text.replace(&sandbox.nodes()[0].address(), &relay.to_string())).unwrap();
    let began = Instant::now();
    let ran = tokio::task::spawn_blocking(move || schema_with(&config, &["status"])).await.unwrap();
    let page = ran.expect_code(4).stdout;
    assert!(page.contains("2 of 3 nodes seen") && page.contains("No run is open"), "{page}");
    assert!(began.elapsed() < Duration::from_secs(40), "the status has waited for the timeout of a query");
    Ok(())
}
