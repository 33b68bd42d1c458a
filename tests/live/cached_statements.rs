//! A trigger of the program does its work or fails the write, also for a statement that the server has cached.

use std::path::Path;
use std::sync::mpsc;

use galera_schema::quirk::Quirk;
use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;
use regex::Regex;
use tokio::task::JoinHandle;

use crate::folders::{assert_says, value};
use crate::resume::{Running, quick_config};
use crate::shadow_table::tripwire::{End, Tripwire};
use crate::shadow_table::{apply, is_swap, keeping, loaded};
use crate::sites::Outcome;
use crate::support::{Test, all_caught_up, schema, shared, until};
use crate::trigger_cache::{break_instance, with_table};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_prepared_statement_is_watched),
        test!(Quick, a_running_procedure_passes_no_watch_and_no_mirror),
        test!(Quick, a_running_procedure_skips_no_trigger_at_the_swap),
        test!(Quick, a_broken_instance_is_reloaded_and_leaves_no_statement_stale),
        test!(Long, a_stale_procedure_is_loaded_anew_and_keeps_its_connection),
        test!(Full, a_table_that_our_triggers_wrote_goes_with_a_key_for_their_table),
        test!(Quick, a_table_stays_connected_after_its_trigger_or_cascade_has_gone),
        test!(Long, a_stopped_run_and_a_kept_table_get_safe_triggers),
        test!(Full, a_fence_is_taken_again_before_the_run_goes_on),
    ]
}

/// The procedure runs one statement twice, and waits in between until the lock `gate` is free.
const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL); INSERT INTO t VALUES (1, 0), (2, 0);
    CREATE TABLE audit (id INT AUTO_INCREMENT PRIMARY KEY, n INT);
    CREATE TRIGGER audited AFTER UPDATE ON t FOR EACH ROW IF NEW.n <> OLD.n THEN INSERT INTO audit (n) VALUES (NEW.n); END IF;
    CREATE PROCEDURE twice() FOR i IN 1..2 DO
      UPDATE t SET n = n + 1 WHERE id = 1; DO GET_LOCK('gate', 170), RELEASE_LOCK('gate');
    END FOR";
const WIDEN: &str = "ALTER TABLE t MODIFY n BIGINT NOT NULL";
/// A replay would fire an UPDATE trigger again, so it needs a table with another trigger.
const WITHOUT_AUDIT: &str =
    "; DROP TRIGGER audited; CREATE TRIGGER tidy BEFORE INSERT ON t FOR EACH ROW SET NEW.id = ABS(NEW.id)";
/// The table is so small that only NOT NULL makes the plan take a replay. The DROP is a place to hold the run.
const MOVE: &str =
    "ALTER TABLE t ADD cents INT; UPDATE t SET cents = n * 100; DROP TABLE u; ALTER TABLE t MODIFY cents INT NOT NULL";

/// Turns today's handlers in a trigger's text into those that lose writes.
pub fn with_handlers_of_format_7(sql: &str) -> String {
    let absent = "DECLARE EXIT HANDLER FOR 1146 BEGIN DECLARE EXIT HANDLER FOR 1684 .*? END IF; END;";
    let of_watch = Regex::new(&format!(r"{absent} DECLARE EXIT HANDLER FOR 1054 .*?JSON_ARRAY\(\)\); END;")).unwrap();
    let sql = of_watch.replace(sql, "DECLARE EXIT HANDLER FOR 1054, 1146 BEGIN END;");
    Regex::new(absent).unwrap().replace(&sql, "DECLARE EXIT HANDLER FOR 1146 BEGIN END;").into_owned()
}

/// A run that waits before its swap, or before it destroys data.
pub fn held(config: &Path, database: &str, options: &[&str], sql: &str) -> Running {
    let holds = ["--hold-before", if sql.contains("DROP ") { "data-loss" } else { "swap" }];
    let mut run =
        Running::start(config, &[&["apply", "--yes", "--database", database, "-e", sql], &holds[..], options].concat());
    assert!(run.until("paused", 1));
    run
}

async fn client(node: &Node, database: &str) -> Conn {
    let mut client = node.connect().await.unwrap();
    client.query_drop(format!("USE {database}")).await.unwrap();
    client
}

/// A call of `twice` that has made its first write.
struct Call {
    gate: Conn,
    answer: JoinHandle<(Conn, Result<(), mysql_async::Error>)>,
}

impl Call {
    async fn begin(sandbox: &Sandbox, database: &str) -> Self {
        let node = &sandbox.nodes()[0];
        let (mut gate, mut caller) = (client(node, database).await, client(node, database).await);
        gate.query_drop("DO GET_LOCK('gate', 0)").await.unwrap();
        let thread = caller.id();
        let answer = tokio::spawn(async move {
            let called = caller.query_drop("CALL twice()").await;
            (caller, called)
        });
        let waits = format!("SELECT 1 FROM information_schema.processlist WHERE id = {thread} AND state = 'User lock'");
        until("the procedure waits", async || node.value(&waits).await.unwrap().is_some()).await;
        Self { gate, answer }
    }

    /// Lets it go on. Returns its connection, and how many of its writes have succeeded. From 11.2 on that is both.
    async fn end(self) -> (Conn, u32) {
        self.gate.disconnect().await.unwrap();
        let (caller, called) = self.answer.await.unwrap();
        match called {
            Ok(()) => (caller, 2),
            Err(mysql_async::Error::Server(error)) if error.code == 1205 => {
                assert!(error.message.contains("cached statement"), "{error}");
                (caller, 1)
            }
            Err(other) => panic!("{other}"),
        }
    }
}

async fn a_prepared_statement_is_watched() -> Outcome {
    let sandbox = shared().await;
    let large = "DROP TRIGGER audited; INSERT INTO t SELECT seq, 0 FROM seq_3_to_60000; ANALYZE TABLE t;
        CREATE TRIGGER tidy BEFORE INSERT ON t FOR EACH ROW SET NEW.id = ABS(NEW.id)";
    loaded(&sandbox, "cs_watch", &format!("{TABLES}; {large}")).await;
    let mut client = client(&sandbox.nodes()[1], "cs_watch").await;
    let bump = client.prep("UPDATE t SET n = n + 1 WHERE id = ?").await?;
    client.exec_drop(&bump, (1,)).await?;
    let sql = "ALTER TABLE t ADD cents INT; UPDATE t SET cents = n * 100 WHERE n > 0; ALTER TABLE t DROP n";
    let config = quick_config(&sandbox);
    let mut run = Running::in_step(config.path(), &["apply", "--yes", "--database", "cs_watch", "-e", sql]);
    assert!(run.until("rows_started", 1));
    client.exec_drop(&bump, (2,)).await?;
    assert_eq!(value(&sandbox, "SELECT COUNT(*) > 0 FROM galera_schema.written_key").await?, "1");
    run.let_go();
    assert_eq!(run.end(), 0);
    assert_eq!(value(&sandbox, "SELECT SUM(cents) FROM cs_watch.t").await?, "200");
    Ok(client.disconnect().await?)
}

async fn a_running_procedure_passes_no_watch_and_no_mirror() -> Outcome {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    // With its UPDATE trigger the table gets a fence, and the run is held once, before that.
    for (options, sql, more) in
        [(&["--method", "shadow-table"][..], WIDEN, ""), (&[], MOVE, WITHOUT_AUDIT), (&[], MOVE, "")]
    {
        loaded(
            &sandbox,
            "cs_call",
            &format!("{TABLES}{more}; CREATE TABLE u (id INT PRIMARY KEY); INSERT INTO u VALUES (1)"),
        )
        .await;
        let call = Call::begin(&sandbox, "cs_call").await;
        let run = held(config.path(), "cs_call", options, sql);
        let (mut caller, writes) = call.end().await;
        // Its connection stays, and its next call works.
        caller.query_drop("CALL twice()").await?;
        schema(&sandbox, &["resume"]).expect_code(0);
        assert_eq!(run.end(), 0);
        caller.ping().await?;
        caller.disconnect().await?;
        assert_eq!(value(&sandbox, "SELECT n FROM cs_call.t WHERE id = 1").await?, (writes + 2).to_string());
    }
    Ok(())
}

/// After the RENAME, the table's trigger fires through a switch, and the kept table has a mirror of its own.
async fn a_running_procedure_skips_no_trigger_at_the_swap() -> Outcome {
    let sandbox = shared().await;
    for arguments in [apply("st_cached", WIDEN).to_vec(), keeping("1h", "st_cached", WIDEN)] {
        loaded(&sandbox, "st_cached", TABLES).await;
        let call = Call::begin(&sandbox, "st_cached").await;
        let wire = Tripwire::before(&sandbox).await;
        assert!(matches!(wire.run(&arguments, |step| is_swap(&step.sql)).await, End::Killed(_)));
        let (caller, writes) = call.end().await;
        caller.disconnect().await?;
        wire.finish(&["resume"]).await;
        if arguments.contains(&"--keep-old") {
            schema(&sandbox, &["revert", "--yes"]).expect_code(0);
        }
        let found = "SELECT CONCAT(n, ' ', (SELECT COUNT(*) FROM st_cached.audit)) FROM st_cached.t WHERE id = 1";
        assert_eq!(value(&sandbox, found).await?, format!("{writes} {writes}"));
    }
    Ok(())
}

async fn a_broken_instance_is_reloaded_and_leaves_no_statement_stale() -> Outcome {
    let sandbox = shared().await;
    let (node, config) = (&sandbox.nodes()[1], quick_config(&sandbox));
    with_table(&sandbox, "cs_broken").await;
    let audited = "CREATE TABLE audit (id INT PRIMARY KEY); CREATE TRIGGER d AFTER DELETE ON t FOR EACH ROW INSERT INTO audit VALUES (OLD.id)";
    sandbox.nodes()[0].execute_in("cs_broken", audited).await?;
    let run = held(
        config.path(),
        "cs_broken",
        &["--method", "shadow-table"],
        "ALTER TABLE t MODIFY id BIGINT AUTO_INCREMENT",
    );
    // The run must not repair the instance before a statement is prepared on it.
    let mut client = client(node, "cs_broken").await;
    run.signal(Signal::SIGSTOP);
    break_instance(node, "cs_broken").await;
    let delete = client.prep("DELETE FROM t WHERE id = ?").await;
    run.signal(Signal::SIGCONT);
    until("the table is reloaded", async || node.execute("INSERT INTO cs_broken.t VALUES (1000000)").await.is_ok())
        .await;
    // Its list of tables has lacked both the shadow table and `audit`.
    client.exec_drop(&delete?, (1_000_000,)).await?;
    schema(&sandbox, &["resume"]).expect_code(0);
    assert_eq!(run.end(), 0);
    assert_eq!(
        value(&sandbox, "SELECT (SELECT id FROM cs_broken.audit) + COUNT(*) FROM cs_broken.t WHERE id = 1000000")
            .await?,
        "1000000"
    );
    Ok(client.disconnect().await?)
}

async fn a_stale_procedure_is_loaded_anew_and_keeps_its_connection() -> Outcome {
    let sandbox = shared().await;
    let (node, config) = (&sandbox.nodes()[1], quick_config(&sandbox));
    with_table(&sandbox, "cs_stale").await;
    let procedure = "INSERT INTO t VALUES (1000000); CREATE PROCEDURE take() DELETE FROM t WHERE id = 1000000";
    sandbox.nodes()[0].execute_in("cs_stale", procedure).await?;
    let widen = "ALTER TABLE t MODIFY id BIGINT AUTO_INCREMENT";
    let run = held(config.path(), "cs_stale", &["--method", "shadow-table"], widen);
    let mut client = client(node, "cs_stale").await;
    // The first call, on a broken instance, leaves the shadow table off the procedure's list.
    run.signal(Signal::SIGSTOP);
    break_instance(node, "cs_stale").await;
    let mut errors = vec![client.query_drop("CALL take()").await];
    node.execute("FLUSH LOCAL TABLES cs_stale.t").await?;
    for _ in 0..2 {
        errors.push(client.query_drop("CALL take()").await);
    }
    run.signal(Signal::SIGCONT);
    let version = node.value("SELECT VERSION()").await?.unwrap().parse().unwrap();
    // Later servers parse the statement again by themselves.
    if !Quirk::ReparsesTriggers.is_in(version) {
        assert!(format!("{:?}", errors[2]).contains("cached statement"), "{errors:?}");
        let client = tokio::sync::Mutex::new(&mut client);
        until("the procedure works", async || client.lock().await.query_drop("CALL take()").await.is_ok()).await;
    }
    schema(&sandbox, &["resume"]).expect_code(0);
    assert_eq!(run.end(), 0);
    assert_eq!(client.query_first("SELECT COUNT(*) FROM t WHERE id = 1000000").await?, Some(0));
    Ok(client.disconnect().await?)
}

/// Makes the program's triggers in a database again, as format 7 has them.
async fn downgrade(sandbox: &Sandbox, database: &str) -> Outcome {
    let ours = format!(
        "SELECT CONCAT('CREATE OR REPLACE TRIGGER ', trigger_name, ' AFTER ', event_manipulation, ' ON t FOR EACH ROW ', \
         action_statement) FROM information_schema.triggers WHERE trigger_schema = '{database}' AND trigger_name LIKE 'galera%'"
    );
    let mut admin = client(&sandbox.nodes()[0], database).await;
    for sql in admin.query::<String, _>(ours).await? {
        admin.query_drop(with_handlers_of_format_7(&sql)).await?;
    }
    all_caught_up(sandbox).await;
    Ok(admin.disconnect().await?)
}

fn unsafe_tables(sandbox: &Sandbox) -> String {
    let status: serde_json::Value =
        serde_json::from_str(&schema(sandbox, &["status", "--format", "json"]).stdout).unwrap();
    status["unsafe_triggers"].to_string()
}

async fn a_stopped_run_and_a_kept_table_get_safe_triggers() -> Outcome {
    let sandbox = shared().await;
    let config = quick_config(&sandbox);
    loaded(&sandbox, "cs_old", TABLES).await;
    schema(&sandbox, &[&keeping("1h", "cs_old", WIDEN)[..], &["--yes"]].concat()).expect_code(0);
    downgrade(&sandbox, "cs_old").await?;
    assert_says(&schema(&sandbox, &["status"]), &["cs_old.t has triggers of an earlier release"]);
    schema(
        &sandbox,
        &["apply", "--yes", "-e", "CREATE TABLE cs_old.u (id INT PRIMARY KEY); INSERT INTO cs_old.u VALUES (1)"],
    )
    .expect_code(0);
    assert_eq!(unsafe_tables(&sandbox), "[]");
    schema(&sandbox, &["purge", "--yes", "cs_old.t"]).expect_code(0);

    sandbox.nodes()[0].execute_in("cs_old", &WITHOUT_AUDIT[1..]).await?;
    let run = held(config.path(), "cs_old", &[], MOVE);
    run.signal(Signal::SIGKILL);
    run.end();
    downgrade(&sandbox, "cs_old").await?;
    let as_format_7 = "UPDATE galera_schema.run SET plan = JSON_REPLACE(plan, '$.stored_by.format', 7, '$.basis.format', 7) \
                       WHERE state = 'running'";
    sandbox.nodes()[0].execute(as_format_7).await?;
    assert_eq!(unsafe_tables(&sandbox), r#"["cs_old.t"]"#);
    let mut resumed = Running::start(config.path(), &["resume", "--yes"]);
    while !resumed.last_event().contains("earlier release has left on cs_old.t were replaced") {
        assert!(resumed.next_event() && !resumed.last_event().contains(r#""kind":"paused""#));
    }
    assert_eq!(unsafe_tables(&sandbox), "[]");
    resumed.signal(Signal::SIGKILL);
    resumed.end();
    schema(&sandbox, &["abort", "--yes"]);
    assert_says(&schema(&sandbox, &["status"]), &["No run is open"]);
    Ok(())
}

/// The test holds the fence's lock as a lost connection would, which the server keeps for some seconds.
async fn a_fence_is_taken_again_before_the_run_goes_on() -> Outcome {
    const NAME: &str = "SELECT SUBSTRING_INDEX(MIN(trigger_name), '_', 4) FROM information_schema.triggers WHERE trigger_schema = 'cs_fence'";
    let sandbox = shared().await;
    let (node, config) = (&sandbox.nodes()[1], quick_config(&sandbox));
    loaded(&sandbox, "cs_fence", "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0)").await;
    let alters: String =
        (0..4).map(|number| format!("ALTER TABLE t ADD c{number} INT; UPDATE t SET c{number} = 1;")).collect();
    let sql = format!("LOCK TABLES t WRITE; UPDATE t SET n = 1; {alters} UNLOCK TABLES");
    let mut run = Running::in_step(config.path(), &["apply", "--yes", "--database", "cs_fence", "-e", &sql]);
    assert!(run.until("rows_finished", 1));
    let name = node.value(NAME).await?.unwrap();
    let mut lost = node.connect().await?;
    let holder = node.value(&format!("SELECT IS_USED_LOCK('{name}')")).await?.unwrap();
    lost.query_drop(format!("KILL {holder}")).await?;
    assert_eq!(lost.query_first(format!("SELECT GET_LOCK('{name}', 60)")).await?, Some(1));
    let ended = tokio::spawn(async move { lost.query_drop("DO SLEEP(7)").await.and(lost.disconnect().await) });
    assert!(run.until("rows_finished", 3));
    ended.await??;
    let written: Result<(), Error> = node.execute("INSERT INTO cs_fence.t (id) VALUES (2)").await;
    assert!(written.is_err_and(|error| error.to_string().contains("A schema migration holds this table")));
    run.let_go();
    assert_eq!(run.end(), 0);
    Ok(())
}

/// A statement that was prepared under the mirror still names the kept table in its write set. Without a key for the live table,
/// such a write set can pass certification after the DROP, and then no node can apply it.
async fn a_table_that_our_triggers_wrote_goes_with_a_key_for_their_table() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_purge", "CREATE TABLE t (id INT PRIMARY KEY, n INT NOT NULL); INSERT INTO t VALUES (1, 0)")
        .await;
    schema(&sandbox, &keeping("1h", "st_purge", WIDEN)).expect_code(0);
    let (sent, seen) = mpsc::channel();
    let wire = Tripwire::before(&sandbox).await;
    let end = wire.run(&["purge", "st_purge.t"], move |step| sent.send(step.sql.clone()).is_err()).await;
    assert!(matches!(end, End::Exit(0)), "{end:?}");
    let steps = Vec::from_iter(seen.try_iter());
    let removals = Vec::from_iter(steps.iter().filter(|sql| sql.contains("DROP TABLE") && sql.contains("_shadow_k")));
    assert!(removals.len() == 2 && removals.iter().all(|sql| sql.contains("TO `st_purge`.`t`")), "{steps:#?}");
    assert_eq!(
        value(&sandbox, "SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'st_purge'").await?,
        "1"
    );
    Ok(())
}

async fn a_table_stays_connected_after_its_trigger_or_cascade_has_gone() -> Result<(), Error> {
    let sandbox = shared().await;
    let item = "CREATE TABLE item (id INT PRIMARY KEY, t INT, CONSTRAINT f FOREIGN KEY (t) REFERENCES t (id) ON UPDATE CASCADE)";
    loaded(&sandbox, "cs_former", &format!("{TABLES}; {item}")).await;
    for (removal, change) in [
        ("ALTER TABLE item DROP FOREIGN KEY f", "ALTER TABLE item MODIFY t BIGINT"),
        ("DROP TRIGGER audited", "DROP TABLE audit"),
    ] {
        let options = ["--yes", "--format=ndjson", "--method=toi", "--accept=data-loss", "--database=cs_former"];
        let ran = schema(&sandbox, &[&["apply", "-e", removal, "-e", change], &options[..]].concat()).expect_code(0);
        let sent = ran.stdout.lines().rfind(|event| event.contains(r#""kind":"toi_sent""#)).unwrap();
        assert!(sent.contains("`cs_former`.`t`"), "{change}: {sent}");
    }
    Ok(())
}
