//! A tool that fills and then drops loses no write of a client. The test is the tool here, and the application too.

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::config;
use super::transactions::{Deploy, NEEDS_ANSWER, error_code, send};
use crate::folders::{assert_says, value};
use crate::support::{Test, all_caught_up, database, schema, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_fill_is_replayed_before_its_source_goes),
        test!(Full, a_fill_is_replayed_across_a_second_start),
        test!(Long, a_clients_value_needs_an_answer),
        test!(Long, a_clients_value_during_a_copy_is_answered_by_resume),
        test!(Full, nulls_are_filled_before_not_null),
        test!(Full, a_trigger_fires_once_for_each_filled_null),
        test!(Full, a_write_that_waits_for_the_fill_is_a_clients),
        test!(Full, a_value_in_a_row_that_the_fill_leaves_out_is_a_clients),
        test!(Quick, a_source_that_cannot_be_replayed_goes_only_if_it_is_unchanged),
        test!(Full, a_second_read_forgets_no_write),
        test!(Full, a_loop_does_not_run_twice_after_a_question),
        test!(Full, a_refusal_says_that_a_unique_index_is_missing),
        test!(Full, the_tools_own_writes_are_no_clients),
        test!(Full, a_foreign_key_comes_back_only_without_orphans),
    ]
}

const YES: [&str; 2] = ["--accept", "data-loss"];
const FILL: [&str; 3] = ["SET autocommit = 0", "ALTER TABLE t ADD cents INT", "UPDATE t SET cents = total * 100"];
const DROP: &str = "ALTER TABLE t DROP total";
const WRITES: &str =
    "UPDATE t SET total = 7 WHERE id = 1; INSERT INTO t (id, total) VALUES (99, 8); DELETE FROM t WHERE id = 3";
const AFTER_WRITES: &str = "1:700,2:200,99:800";

async fn anew(sandbox: &Sandbox, name: &str) -> Result<(), Error> {
    database(sandbox, name).await;
    application(
        sandbox,
        name,
        "CREATE TABLE t (id INT PRIMARY KEY, total INT, n INT); INSERT INTO t VALUES (1,1,0), (2,2,0), (3,3,0)",
    )
    .await
}

async fn application(sandbox: &Sandbox, name: &str, writes: &str) -> Result<(), Error> {
    sandbox.nodes()[1].execute_in(name, &format!("SET wsrep_sync_wait = 7; {writes}")).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

async fn cents(sandbox: &Sandbox, table: &str) -> String {
    let all = format!("SELECT GROUP_CONCAT(id, ':', IFNULL(cents, '-') ORDER BY id) FROM {table}");
    value(sandbox, &all).await.unwrap()
}

async fn is_asked(tool: &mut Conn, sql: &str) -> bool {
    error_code(tool.query_drop(sql).await).inspect(|code| assert_eq!(*code, NEEDS_ANSWER, "{sql}")).is_some()
}

async fn a_fill_is_replayed_before_its_source_goes() -> Result<(), Error> {
    let sandbox = shared().await;
    anew(&sandbox, "src_replay").await?;
    let deploy = Deploy::start(&sandbox, "src_replay", &YES);
    let mut tool = deploy.session(&[&FILL[..], &["COMMIT"]].concat()).await;
    application(&sandbox, "src_replay", WRITES).await?;
    send(&mut tool, &[DROP]).await;
    assert_eq!(cents(&sandbox, "src_replay.t").await, AFTER_WRITES);

    // Values that are bound, and a move into a new table.
    send(&mut tool, &["CREATE TABLE moved (id INT PRIMARY KEY, cents INT)"]).await;
    tool.exec_drop("INSERT INTO moved SELECT id, n + ? FROM t", (5,)).await.unwrap();
    send(&mut tool, &["COMMIT"]).await;
    application(&sandbox, "src_replay", "UPDATE t SET n = 1 WHERE id = 1; DELETE FROM t WHERE id = 2").await?;
    send(&mut tool, &["ALTER TABLE t DROP n"]).await;
    assert_eq!(cents(&sandbox, "src_replay.moved").await, "1:6,99:-");
    deploy.exit(0).expect_code(0);
    Ok(())
}

async fn a_fill_is_replayed_across_a_second_start() -> Result<(), Error> {
    let sandbox = shared().await;
    anew(&sandbox, "src_again").await?;
    let deploy = Deploy::start(&sandbox, "src_again", &[]);
    assert!(is_asked(&mut deploy.session(&FILL).await, DROP).await);
    deploy.exit(1).expect_code(1);
    application(&sandbox, "src_again", WRITES).await?;

    // A row is gone, so the checksum no longer shows that the others have the fill.
    let asking = Deploy::start(&sandbox, "src_again", &YES);
    assert!(is_asked(&mut asking.session(&FILL[..2]).await, FILL[2]).await);
    let answer = crate::repetitions::accepting(&asking.exit(1), "pass-over");

    let deploy = Deploy::start(&sandbox, "src_again", &[YES[0], YES[1], &answer]);
    deploy.session(&[&FILL[..], &[DROP]].concat()).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(cents(&sandbox, "src_again.t").await, AFTER_WRITES);
    Ok(())
}

async fn a_clients_value_needs_an_answer() -> Result<(), Error> {
    let sandbox = shared().await;
    for (answer, expected) in [("keep-client-values", "1:700,2:5,3:300"), ("recompute-values", "1:700,2:200,3:300")] {
        anew(&sandbox, "src_value").await?;
        let deploy = Deploy::start(&sandbox, "src_value", &YES);
        let mut tool = deploy.session(&[&FILL[..], &["COMMIT"]].concat()).await;
        application(&sandbox, "src_value", "UPDATE t SET total = 7 WHERE id = 1; UPDATE t SET cents = 5 WHERE id = 2")
            .await?;
        assert!(is_asked(&mut tool, DROP).await);
        assert_says(&deploy.exit(1), &["id = 2: stored is cents = 5; the backfill computes cents = 200", answer]);

        let deploy = Deploy::start(&sandbox, "src_value", &["--accept", "data-loss", "--accept", answer]);
        deploy.session(&[&FILL[..], &[DROP]].concat()).await;
        deploy.exit(0).expect_code(0);
        assert_eq!(cents(&sandbox, "src_value.t").await, expected);
    }
    Ok(())
}

async fn a_clients_value_during_a_copy_is_answered_by_resume() -> Result<(), Error> {
    const SHADOW: &str = "SELECT IFNULL(MAX(table_name), '') FROM information_schema.tables \
                          WHERE table_schema = 'src_copy' AND table_name LIKE 'galera_schema_shadow%'";
    let sandbox = shared().await;
    anew(&sandbox, "src_copy").await?;
    application(&sandbox, "src_copy", "INSERT INTO t SELECT seq, 1, 0 FROM seq_4_to_100000; ANALYZE TABLE t").await?;
    let deploy = Deploy::under(&config(&sandbox, "25ms"), &sandbox, "src_copy", &YES);
    let mut tool = deploy.session(&FILL[1..]).await;
    let (dropped, written) = tokio::join!(tool.query_drop("ALTER TABLE t DROP total, MODIFY n BIGINT"), async {
        until("the copy has begun", async || {
            let shadow = value(&sandbox, SHADOW).await.unwrap();
            value(&sandbox, &format!("SELECT COUNT(*) FROM src_copy.`{shadow}` WHERE id = 2"))
                .await
                .is_ok_and(|it| it == "1")
        })
        .await;
        application(&sandbox, "src_copy", "UPDATE t SET cents = 5 WHERE id = 2").await
    });
    written?;
    assert!(dropped.is_err());
    let stopped = deploy.exit(1).expect_code(1);
    assert_says(&stopped, &["id = 2: stored is cents = 5", "schema resume --accept keep-client-values"]);
    assert!(!stopped.stderr.contains("Next:"), "{}", stopped.stderr);
    schema(&sandbox, &["resume", "--yes", "--accept", "keep-client-values"]).expect_code(0);
    assert_eq!(cents(&sandbox, "src_copy.t WHERE id < 4").await, "1:100,2:5,3:300");
    Ok(())
}

async fn nulls_are_filled_before_not_null() -> Result<(), Error> {
    let sandbox = shared().await;
    anew(&sandbox, "src_nulls").await?;
    let deploy = Deploy::start(&sandbox, "src_nulls", &YES);
    let mut tool = deploy.session(&[&FILL[..], &["COMMIT"]].concat()).await;
    application(&sandbox, "src_nulls", WRITES).await?;
    send(&mut tool, &["ALTER TABLE t MODIFY cents INT NOT NULL DEFAULT 0"]).await;
    application(
        &sandbox,
        "src_nulls",
        "UPDATE t SET total = 9 WHERE id = 99; INSERT INTO t (id, total) VALUES (100, 1)",
    )
    .await?;
    send(&mut tool, &[DROP]).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(cents(&sandbox, "src_nulls.t").await, "1:700,2:200,99:900,100:100");
    Ok(())
}

async fn a_write_that_waits_for_the_fill_is_a_clients() -> Result<(), Error> {
    let sandbox = shared().await;
    anew(&sandbox, "src_waits").await?;
    let deploy = Deploy::start(&sandbox, "src_waits", &YES);
    let mut tool = deploy.session(&FILL).await;
    let port: u16 = tool.query_first("SELECT @@port").await.unwrap().unwrap();
    let node = sandbox.nodes().iter().find(|node| node.opts().unwrap().tcp_port() == port).unwrap();
    let (written, ()) = tokio::join!(node.execute("UPDATE src_waits.t SET cents = NULL WHERE id = 2"), async {
        let waits = async || node.status("Innodb_row_lock_current_waits").await.unwrap().as_deref() != Some("0");
        until("the client waits for the row", waits).await;
        send(&mut tool, &["COMMIT"]).await;
    });
    written?;
    assert_eq!(error_code(tool.query_drop(DROP).await), Some(NEEDS_ANSWER));
    assert_says(&deploy.exit(1).expect_code(1), &["id = 2: stored is cents = NULL"]);
    Ok(())
}

async fn a_value_in_a_row_that_the_fill_leaves_out_is_a_clients() -> Result<(), Error> {
    let sandbox = shared().await;
    anew(&sandbox, "src_left_out").await?;
    let deploy = Deploy::start(&sandbox, "src_left_out", &["--accept", "data-loss,keep-client-values"]);
    let mut tool = deploy.session(&FILL[..2]).await;
    application(&sandbox, "src_left_out", "UPDATE t SET cents = -1 WHERE id = 3").await?;
    send(&mut tool, &["UPDATE t SET cents = total * 100 WHERE id < 3", "COMMIT"]).await;
    application(&sandbox, "src_left_out", "UPDATE t SET total = 7 WHERE id = 1").await?;
    send(&mut tool, &[DROP]).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT GROUP_CONCAT(cents ORDER BY id) FROM src_left_out.t").await?, "700,200,-1");
    Ok(())
}

async fn a_trigger_fires_once_for_each_filled_null() -> Result<(), Error> {
    const COUNTS: &str = "CREATE TRIGGER counts BEFORE UPDATE ON t FOR EACH ROW SET NEW.n = OLD.n + 1";
    let sandbox = shared().await;
    // A NULL of a client is not filled, because its row may be the copy of one for which the trigger has fired.
    for (write, error, counted) in [
        ("INSERT INTO t (id, total, n, cents) VALUES (4, 4, 0, 400)", None, "1,1,1,0"),
        ("INSERT INTO t (id, total, n) VALUES (4, 4, 0)", Some(NEEDS_ANSWER), "1,1,1,0"),
        ("UPDATE t SET cents = NULL WHERE id = 2", Some(NEEDS_ANSWER), "1,2,1"),
    ] {
        anew(&sandbox, "src_counted").await?;
        application(&sandbox, "src_counted", COUNTS).await?;
        let deploy = Deploy::start(&sandbox, "src_counted", &[&YES[..], &["--forget"]].concat());
        let mut tool = deploy.session(&[&FILL[..], &["COMMIT"]].concat()).await;
        application(&sandbox, "src_counted", write).await?;
        assert_eq!(error_code(tool.query_drop("ALTER TABLE t MODIFY cents INT NOT NULL").await), error, "{write}");
        let code = i32::from(error.is_some());
        deploy.exit(code).expect_code(code);
        assert_eq!(value(&sandbox, "SELECT GROUP_CONCAT(n ORDER BY id) FROM src_counted.t").await?, counted);
    }
    Ok(())
}

async fn a_source_that_cannot_be_replayed_goes_only_if_it_is_unchanged() -> Result<(), Error> {
    let sandbox = shared().await;
    let save = "UPDATE t SET total = 1, n = 0, cents = 100 WHERE id = 1";
    for (before, removal) in [
        // An ORM's loop, which saves whole rows.
        (&["ALTER TABLE t ADD cents INT", "SELECT * FROM t", save][..], DROP),
        (&[FILL[1], "SET STATEMENT max_statement_time = 100 FOR UPDATE t SET cents = total * 100"], DROP),
        (&["CREATE TABLE archive LIKE t", "SELECT * FROM t", "INSERT INTO archive VALUES (1, 1, 0)"], "DELETE FROM t"),
        // Alembic's batch mode.
        (&["CREATE TABLE copy LIKE t", "INSERT INTO copy SELECT * FROM t"], "DROP TABLE t"),
        (&["CREATE TABLE archive LIKE t", "INSERT INTO archive SELECT * FROM t"], "DELETE FROM t"),
        (
            &[
                FILL[1],
                FILL[2],
                "INSERT INTO t (id, total, cents) VALUES (4, 4, -1)",
                "RENAME TABLE t TO u",
                "RENAME TABLE u TO t",
            ],
            DROP,
        ),
    ] {
        for is_written in [true, false] {
            anew(&sandbox, "src_compared").await?;
            let deploy = Deploy::start(&sandbox, "src_compared", &["--accept", "data-loss", "--forget"]);
            let mut tool = deploy.session(&[&["SET autocommit = 0"], before, &["COMMIT"]].concat()).await;
            if is_written {
                application(&sandbox, "src_compared", "UPDATE t SET total = 7 WHERE id = 2").await?;
            }
            assert_eq!(is_asked(&mut tool, removal).await, is_written, "{before:?}");
            drop(tool);
            let ran = deploy.exit(is_written.into());
            if is_written {
                assert_says(&ran, &["Clients have written", "--accept copied-meanwhile@"]);
                assert_eq!(value(&sandbox, "SELECT total FROM src_compared.t WHERE id = 2").await?, "7");
            }
        }
    }
    Ok(())
}

async fn a_second_read_forgets_no_write() -> Result<(), Error> {
    let sandbox = shared().await;
    let (page, write) = ("SELECT id, total FROM t WHERE cents IS NULL LIMIT 2", "UPDATE t SET total = 7 WHERE id = 1");
    let first_page = [FILL[0], FILL[1], page, "UPDATE t SET cents = 200 WHERE id = 2"];
    anew(&sandbox, "src_paged").await?;
    let deploy = Deploy::start(&sandbox, "src_paged", &YES);
    let mut tool = deploy.session(&first_page).await;
    application(&sandbox, "src_paged", write).await?;
    send(&mut tool, &[page, "UPDATE t SET cents = 300 WHERE id = 3", "COMMIT"]).await;
    assert!(is_asked(&mut tool, DROP).await);
    assert_says(&deploy.exit(1), &["copied-meanwhile@"]);

    let deploy = Deploy::start(&sandbox, "src_paged", &YES);
    assert!(is_asked(&mut deploy.session(&[FILL[0], FILL[1], page]).await, DROP).await);
    assert_says(&deploy.exit(1), &["copied-meanwhile@"]);
    Ok(())
}

async fn a_loop_does_not_run_twice_after_a_question() -> Result<(), Error> {
    let sandbox = shared().await;
    let times = |factor: u32| [1, 2].map(|id| format!("UPDATE t SET total = {} WHERE id = {id}", id * factor));
    let (first, second) = (times(100), times(10_000));
    anew(&sandbox, "src_twice").await?;
    let deploy = Deploy::start(&sandbox, "src_twice", &[]);
    assert!(is_asked(&mut deploy.session(&[FILL[1], &first[0], &first[1]]).await, "ALTER TABLE t DROP n").await);
    deploy.exit(1).expect_code(1);

    let deploy = Deploy::start(&sandbox, "src_twice", &YES);
    assert!(is_asked(&mut deploy.session(&[FILL[1]]).await, &second[0]).await);
    assert_says(&deploy.exit(1), &["with other values", "pass-over@"]);

    let deploy = Deploy::start(&sandbox, "src_twice", &["--accept", "data-loss", "--accept", "pass-over"]);
    deploy
        .session(&[FILL[1], &second[0], &second[1], "ALTER TABLE t DROP n", "UPDATE t SET total = 0 WHERE id = 3"])
        .await;
    deploy.exit(0).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT GROUP_CONCAT(total ORDER BY id) FROM src_twice.t").await?, "100,200,0");
    Ok(())
}

async fn a_refusal_says_that_a_unique_index_is_missing() -> Result<(), Error> {
    let sandbox = shared().await;
    let (drop, add) = ("ALTER TABLE t DROP KEY one_total", "ALTER TABLE t ADD UNIQUE KEY one_total (total)");
    anew(&sandbox, "src_unique").await?;
    application(&sandbox, "src_unique", add).await?;
    let deploy = Deploy::start(&sandbox, "src_unique", &[]);
    let mut tool = deploy.session(&[drop]).await;
    application(&sandbox, "src_unique", "INSERT INTO t VALUES (4, 1, 0)").await?;
    assert_eq!(error_code(tool.query_drop(add).await), Some(1062));
    assert_says(&deploy.exit(1), &["dropped the unique index `one_total`"]);

    application(&sandbox, "src_unique", "DELETE FROM t WHERE id = 4").await?;
    let deploy = Deploy::start(&sandbox, "src_unique", &[]);
    deploy.session(&[drop, add]).await;
    deploy.exit(0).expect_code(0);
    Ok(())
}

async fn the_tools_own_writes_are_no_clients() -> Result<(), Error> {
    let sandbox = shared().await;
    anew(&sandbox, "src_own").await?;
    let deploy = Deploy::start(&sandbox, "src_own", &YES);
    let own = [
        "UPDATE t SET cents = -1 WHERE id = 1",
        "UPDATE t SET total = 0",
        "INSERT INTO t (id, total) VALUES (4, 4)",
        "COMMIT",
    ];
    let mut tool = deploy.session(&[&FILL[..], &own].concat()).await;
    // Another column is no source.
    application(&sandbox, "src_own", "UPDATE t SET n = 1").await?;
    send(&mut tool, &[DROP]).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(cents(&sandbox, "src_own.t").await, "1:-1,2:200,3:300,4:-");
    Ok(())
}

async fn a_foreign_key_comes_back_only_without_orphans() -> Result<(), Error> {
    const KEY: &str = "ALTER TABLE line ADD CONSTRAINT of_t FOREIGN KEY (t) REFERENCES t (id) ON DELETE CASCADE";
    let sandbox = shared().await;
    for checks in ["SET foreign_key_checks = 1", "SET foreign_key_checks = 0"] {
        anew(&sandbox, "src_key").await?;
        let child =
            format!("CREATE TABLE line (id INT PRIMARY KEY, t INT); INSERT INTO line VALUES (1, 1), (2, 2); {KEY}");
        application(&sandbox, "src_key", &child).await?;
        let gap = [checks, "ALTER TABLE line DROP FOREIGN KEY of_t"];
        let deploy = Deploy::start(&sandbox, "src_key", &[]);
        let mut tool = deploy.session(&gap).await;
        application(&sandbox, "src_key", "DELETE FROM t WHERE id = 1").await?;
        assert!(is_asked(&mut tool, KEY).await, "{checks}");
        assert_says(&deploy.exit(1), &["1 row(s) have no parent", "--accept foreign-key-gap@"]);

        let deploy = Deploy::start(&sandbox, "src_key", &["--accept", "foreign-key-gap"]);
        deploy.session(&[&gap[..], &[KEY]].concat()).await;
        deploy.exit(0).expect_code(0);
        application(&sandbox, "src_key", "DELETE FROM t WHERE id = 2").await?;
        assert_eq!(value(&sandbox, "SELECT GROUP_CONCAT(id) FROM src_key.line").await?, "1");
    }
    Ok(())
}
