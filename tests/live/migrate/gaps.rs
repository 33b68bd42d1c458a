//! `migrate` cannot see ahead, so it asks before a statement opens a gap that it cannot guard.

use galera_schema::sandbox::Error;
use mysql_async::prelude::Queryable;

use super::transactions::{Deploy, NEEDS_ANSWER, error_code};
use crate::exact_rows::Writer;
use crate::folders::{assert_says, value};
use crate::shadow_table::loaded;
use crate::support::{Test, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_gap_is_asked_about_only_beside_clients),
        test!(Quick, a_call_is_asked_about_what_it_would_destroy),
        test!(Full, a_checksum_notices_a_flag_that_has_moved),
        test!(Full, a_delete_after_a_copy_loses_no_write),
        test!(Full, the_drop_of_a_moved_column_fences_each_ancestor),
        test!(Full, a_client_that_comes_during_a_gap_is_asked_about),
    ]
}

const TABLES: &str = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1);
    CREATE TABLE t (id INT PRIMARY KEY, p INT, code INT, v INT, UNIQUE one (code), CONSTRAINT up FOREIGN KEY (p) REFERENCES p (id));
    INSERT INTO t SELECT seq, 1, seq, 0 FROM seq_1_to_6000;
    CREATE TRIGGER tidy BEFORE INSERT ON t FOR EACH ROW SET NEW.code = ABS(NEW.code)";

async fn a_gap_is_asked_about_only_beside_clients() -> Result<(), Error> {
    const GAPS: [(&str, &str); 4] = [
        ("ALTER TABLE t DROP FOREIGN KEY up", "foreign-key-gap@"),
        ("DROP INDEX one ON t", "unique-key-gap@"),
        ("DROP TRIGGER tidy", "copied-meanwhile@"),
        ("ALTER TABLE t CHANGE v was INT, ADD v INT", "copied-meanwhile@"),
    ];
    let sandbox = shared().await;
    loaded(&sandbox, "gap_keys", TABLES).await;
    let writer = Writer::start(&sandbox, "gap_keys", |id| format!("UPDATE t SET v = v + 1 WHERE id = {id}")).await;
    for (sql, answer) in GAPS {
        let deploy = Deploy::start(&sandbox, "gap_keys", &[]);
        assert_eq!(error_code(deploy.session(&[]).await.query_drop(sql).await), Some(NEEDS_ANSWER), "{sql}");
        assert_says(&deploy.exit(1), &[answer]);
    }
    writer.stop().await;
    let deploy = Deploy::start(&sandbox, "gap_keys", &[]);
    deploy.session(&GAPS.map(|(sql, _)| sql)).await;
    deploy.exit(0).expect_code(0);
    Ok(())
}

async fn a_call_is_asked_about_what_it_would_destroy() -> Result<(), Error> {
    const STEP: &str =
        "CREATE PROCEDURE step() BEGIN ALTER TABLE t ADD w INT; UPDATE t SET w = v; ALTER TABLE t DROP v; END";
    const COLUMNS: &str = "SELECT GROUP_CONCAT(column_name ORDER BY ordinal_position) FROM information_schema.columns \
                           WHERE table_schema = 'gap_call' AND table_name = 't'";
    let sandbox = shared().await;
    loaded(&sandbox, "gap_call", &format!("{TABLES}; {STEP}")).await;
    let deploy = Deploy::start(&sandbox, "gap_call", &[]);
    assert_eq!(error_code(deploy.session(&[]).await.query_drop("CALL step()").await), Some(NEEDS_ANSWER));
    assert_says(&deploy.exit(1), &["data-loss@", "copied-meanwhile@"]);
    let deploy = Deploy::start(&sandbox, "gap_call", &[]);
    let mut locking = deploy.session(&["LOCK TABLES t WRITE"]).await;
    assert_eq!(error_code(locking.query_drop("CALL step()").await), Some(NEEDS_ANSWER));
    locking.query_drop("UNLOCK TABLES").await.unwrap();
    assert_says(&deploy.exit(1), &["data-loss@", "under LOCK TABLES"]);
    assert_eq!(value(&sandbox, COLUMNS).await?, "id,p,code,v");
    let deploy = Deploy::start(&sandbox, "gap_call", &["--accept", "data-loss,copied-meanwhile"]);
    deploy.session(&["CALL step()"]).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(value(&sandbox, COLUMNS).await?, "id,p,code,w");
    sandbox.nodes()[0].execute_in("gap_call", "CREATE PROCEDURE tidy() ALTER TABLE t DROP w").await?;
    let deploy = Deploy::start(&sandbox, "gap_call", &["--accept", "data-loss"]);
    let mut tool = deploy.session(&["ALTER TABLE t ADD x INT", "UPDATE t SET x = w"]).await;
    assert_eq!(error_code(tool.query_drop("CALL tidy()").await), Some(NEEDS_ANSWER));
    assert_says(&deploy.exit(1), &["copied-meanwhile@", "removes what the tool has read"]);
    Ok(())
}

async fn a_delete_after_a_copy_loses_no_write() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "gap_archive", &format!("{TABLES}; CREATE TABLE old LIKE t")).await;
    let deploy = Deploy::start(&sandbox, "gap_archive", &[]);
    let mut tool =
        deploy.session(&["SELECT id, v FROM t WHERE id < 100", "INSERT INTO old (id, v) VALUES (1, 0)"]).await;
    sandbox.nodes()[1].execute_in("gap_archive", "UPDATE t SET v = 7 WHERE id = 1").await?;
    assert_eq!(error_code(tool.query_drop("DELETE FROM t WHERE id < 100").await), Some(NEEDS_ANSWER));
    assert_says(&deploy.exit(1), &["copied-meanwhile"]);
    assert_eq!(value(&sandbox, "SELECT v FROM gap_archive.t WHERE id = 1").await?, "7");
    Ok(())
}

async fn the_drop_of_a_moved_column_fences_each_ancestor() -> Result<(), Error> {
    const FAMILY: &str = "CREATE TABLE a (id INT PRIMARY KEY);
        CREATE TABLE b (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES a (id) ON DELETE CASCADE);
        CREATE TABLE t (id INT PRIMARY KEY, v INT, FOREIGN KEY (id) REFERENCES b (id) ON DELETE CASCADE);
        INSERT INTO a VALUES (1); INSERT INTO b VALUES (1); INSERT INTO t VALUES (1, 7)";
    let sandbox = shared().await;
    loaded(&sandbox, "gap_cascade", FAMILY).await;
    let deploy = Deploy::start(&sandbox, "gap_cascade", &["--accept", "data-loss"]);
    let moved = ["CREATE TABLE detail (id INT PRIMARY KEY, v INT)", "INSERT INTO detail SELECT id, v FROM t"];
    deploy.session(&[&moved[..], &["ALTER TABLE t DROP v"]].concat()).await;
    let fenced = ["a", "b"].map(|table| format!("writes to gap_cascade.{table} that could cascade into gap_cascade.t"));
    assert_says(&deploy.exit(0).expect_code(0), &[&fenced[0], &fenced[1]]);
    assert_eq!(value(&sandbox, "SELECT v FROM gap_cascade.detail").await?, "7");
    Ok(())
}

async fn a_client_that_comes_during_a_gap_is_asked_about() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "gap_late", TABLES).await;
    let deploy = Deploy::start(&sandbox, "gap_late", &[]);
    let mut tool = deploy.session(&["ALTER TABLE t CHANGE v was INT, ADD v INT"]).await;
    let mut client = sandbox.nodes()[1].connect().await?;
    client.query_drop("SET wsrep_sync_wait = 7; USE gap_late; UPDATE t SET v = v + 1 WHERE id = 1").await.unwrap();
    assert_eq!(error_code(tool.query_drop("UPDATE t SET v = was").await), Some(NEEDS_ANSWER));
    assert_says(&deploy.exit(1), &["copied-meanwhile@"]);
    Ok(())
}

/// A sum of CRC32 is the same before and after this exchange.
async fn a_checksum_notices_a_flag_that_has_moved() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(
        &sandbox,
        "gap_flag",
        "CREATE TABLE t (id INT PRIMARY KEY, flag TINYINT); INSERT INTO t SELECT seq, seq = 61 FROM seq_1_to_300",
    )
    .await;
    let deploy = Deploy::start(&sandbox, "gap_flag", &["--accept", "data-loss"]);
    let mut tool = deploy
        .session(&["ALTER TABLE t ADD n INT", "SELECT id, flag FROM t", "UPDATE t SET n = 1 WHERE id = 61"])
        .await;
    sandbox.nodes()[1].execute_in("gap_flag", "UPDATE t SET flag = (id = 238)").await?;
    assert_eq!(error_code(tool.query_drop("ALTER TABLE t DROP flag").await), Some(NEEDS_ANSWER));
    assert_says(&deploy.exit(1), &["Clients have written"]);
    Ok(())
}
