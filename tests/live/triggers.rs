//! Triggers that a migration makes and removes while clients write to their table.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use crate::resume::{Running, quick_config};
use crate::running::{assert_all_home, cluster};
use crate::shadow_table::tripwire::{End, Step, Tripwire};
use crate::support::{Test, all_caught_up, database, schema_with, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, come_and_go_under_load),
        test!(Full, a_killed_run_is_finished),
        test!(Full, a_drop_that_was_killed_half_way_is_finished),
        test!(Full, a_trigger_that_was_always_empty_survives_an_abort),
        test!(Quick, a_forgotten_name_is_no_obstacle),
    ]
}

/// The triggers of a database, by node, with their owners.
async fn triggers(sandbox: &Sandbox, database: &str) -> Vec<String> {
    let sql = format!(
        "select group_concat(trigger_name, ' ', definer order by trigger_name) from information_schema.triggers where \
         trigger_schema = '{database}'"
    );
    let mut found = Vec::new();
    for node in sandbox.nodes() {
        found.push(node.value(&sql).await.unwrap().unwrap_or_default());
    }
    found
}

async fn filled(sandbox: &Sandbox, name: &str) {
    database(sandbox, name).await;
    let node = &sandbox.nodes()[0];
    node.execute(&format!("create table {name}.t (id int primary key auto_increment, n int, seen int)")).await.unwrap();
    node.execute(&format!("insert into {name}.t (n) select seq from mysql.seq_1_to_1000")).await.unwrap();
    all_caught_up(sandbox).await;
}

/// A session that keeps DDL off a table on one node. It reads no row, so InnoDB knows no transaction of it, and a run does not
/// wait for it before it sends its statement.
async fn holding(node: &Node, table: &str) -> Conn {
    let mut holder = node.connect().await.unwrap();
    let hold = format!("set wsrep_sync_wait = 1; select 1; start transaction read only; select 1 from {table} limit 0");
    holder.query_drop(hold).await.unwrap();
    holder
}

async fn come_and_go_under_load() -> Result<(), Error> {
    let sandbox = cluster().await;
    filled(&sandbox, "tr_load").await;
    let mut migration = "use tr_load;\n".to_owned();
    for round in 0..8 {
        migration.push_str(&format!(
            "drop trigger if exists own;\ncreate trigger own before update on t for each row set new.seen = {round};\n"
        ));
    }
    let (over, written) = (AtomicBool::new(false), AtomicUsize::new(0));
    let client = async |node: usize| {
        let mut conn = sandbox.nodes()[node].connect().await.unwrap();
        while !over.load(Ordering::Relaxed) {
            let sql = "update tr_load.t set n = n + 1 where id = 1 + floor(rand() * 1000)";
            match conn.query_drop(sql).await {
                Ok(()) => _ = written.fetch_add(1, Ordering::Relaxed),
                Err(mysql_async::Error::Server(error)) => assert_eq!(error.code, 1213, "{error}"),
                Err(error) => panic!("{error}"),
            }
        }
        conn.disconnect().await.unwrap();
    };
    let config = quick_config(&sandbox);
    let path = config.path().to_owned();
    let run = async {
        let ended =
            tokio::task::spawn_blocking(move || schema_with(&path, &["apply", "--yes", "-e", &migration])).await;
        over.store(true, Ordering::Relaxed);
        ended.unwrap().expect_code(0);
    };
    tokio::join!(run, client(0), client(1), client(2), client(0), client(1), client(2));
    assert!(written.into_inner() > 100);
    let found = triggers(&sandbox, "tr_load").await;
    assert!(found[0].starts_with("own ") && found.iter().all(|one| *one == found[0]), "{found:?}");
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn a_killed_run_is_finished() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    let last = &sandbox.nodes()[2];
    for (command, expected) in [("resume", "own "), ("abort", "")] {
        filled(&sandbox, "tr_kill").await;
        let holder = holding(last, "tr_kill.t").await;
        let sql = "create trigger tr_kill.own before update on tr_kill.t for each row set new.seen = 1";
        let mut run = Running::start(config.path(), &["apply", "--yes", "-e", sql]);
        assert!(run.until("toi_sent", 1));
        until("two nodes have the trigger", async || !triggers(&sandbox, "tr_kill").await[1].is_empty()).await;
        run.signal(Signal::SIGKILL);
        assert_eq!(run.end(), -1);
        let sessions = format!(
            "select count(*) from information_schema.processlist where user = substring_index(user(), '@', 1) and id not \
             in (connection_id(), {})",
            holder.id()
        );
        until("what was sent to the last node has given up", async || {
            last.value(&sessions).await.unwrap().as_deref() == Some("0")
        })
        .await;
        holder.disconnect().await.unwrap();
        assert_eq!(triggers(&sandbox, "tr_kill").await[2], "", "the run was killed half-way");
        schema_with(config.path(), &[command, "--yes"]).expect_code(0);
        let found = triggers(&sandbox, "tr_kill").await;
        assert!(found.iter().all(|one| *one == found[0] && one.starts_with(expected)), "{command}: {found:?}");
        assert_eq!(found[0].is_empty(), expected.is_empty(), "{command}: {found:?}");
        assert_all_home(&sandbox).await;
    }
    Ok(())
}

/// A trigger that is not the last of its table is emptied first. A node with the empty one has neither schema.
async fn a_drop_that_was_killed_half_way_is_finished() -> Result<(), Error> {
    let sandbox = cluster().await;
    let wire = Tripwire::before(&sandbox).await;
    for node in [0, 1] {
        filled(&sandbox, "tr_empty").await;
        let create = "create trigger tr_empty.own before update on tr_empty.t for each row set new.seen = 1;
            create trigger tr_empty.later after update on tr_empty.t for each row set @seen = 1";
        sandbox.nodes()[0].execute(create).await?;
        all_caught_up(&sandbox).await;
        let drop = ["apply", "-e", "drop trigger tr_empty.own"];
        let end = wire
            .hold_back(&drop, move |step| {
                step.node == node && step.sql.starts_with("DROP TRIGGER") && step.sql.contains("own")
            })
            .await;
        assert!(matches!(end, End::Killed(_)), "{end:?}");
        let body = "select action_statement from information_schema.triggers where trigger_schema = 'tr_empty' and trigger_name = 'own'";
        assert_eq!(sandbox.nodes()[node].value(body).await?.as_deref(), Some("BEGIN END"));
        let end = wire.run(&["resume"], |_| false).await;
        assert!(matches!(end, End::Exit(0)), "{end:?}");
        let found = triggers(&sandbox, "tr_empty").await;
        assert!(found.iter().all(|one| one.starts_with("later ") && !one.contains("own")), "{found:?}");
    }
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn a_trigger_that_was_always_empty_survives_an_abort() -> Result<(), Error> {
    let sandbox = cluster().await;
    filled(&sandbox, "tr_idle").await;
    sandbox.nodes()[0].execute("create trigger tr_idle.own after delete on tr_idle.t for each row BEGIN END").await?;
    all_caught_up(&sandbox).await;
    let wire = Tripwire::before(&sandbox).await;
    let is_drop = |step: &Step| step.sql.starts_with("DROP TRIGGER") && step.sql.contains("own");
    let end = wire.hold_back(&["apply", "-e", "drop trigger tr_idle.own"], is_drop).await;
    assert!(matches!(end, End::Killed(_)), "{end:?}");
    let end = wire.run(&["abort"], |_| false).await;
    assert!(matches!(end, End::Exit(0)), "{end:?}");
    let found = triggers(&sandbox, "tr_idle").await;
    assert!(found.iter().all(|one| one.starts_with("own ")), "{found:?}");
    Ok(())
}

/// An applier that ends a DROP TRIGGER at the wrong moment leaves a trigger that no DROP finds.
async fn a_forgotten_name_is_no_obstacle() -> Result<(), Error> {
    let sandbox = cluster().await;
    filled(&sandbox, "tr_name").await;
    sandbox.nodes()[0]
        .execute("create trigger tr_name.own before update on tr_name.t for each row set new.seen = 1")
        .await?;
    // The first node has to wait for this transaction, and so the others have not got their statement yet.
    let holder = holding(&sandbox.nodes()[0], "tr_name.t").await;
    let config = quick_config(&sandbox);
    let mut run = Running::start(config.path(), &["apply", "--yes", "-e", "use tr_name; drop trigger own"]);
    assert!(run.until("toi_sent", 1));
    std::fs::remove_file(sandbox.nodes()[1].data_dir().join("tr_name/own.TRN")).unwrap();
    holder.disconnect().await.unwrap();
    let (code, reason) = run.end_with_reason();
    assert_eq!(code, 0, "{reason}");
    assert_eq!(triggers(&sandbox, "tr_name").await, ["", "", ""]);
    assert_all_home(&sandbox).await;
    Ok(())
}
