//! What fits one write set runs as it is written, whatever clients do.

use galera_schema::sandbox::{Error, Sandbox};
use nix::sys::signal::Signal;

use super::{apply, beside, everywhere, holder, load, start, until_a_row_is_awaited};
use crate::checks::with_policies;
use crate::folders::assert_says;
use crate::resume::Running;
use crate::support::{Test, all_caught_up, schema_with, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, no_transfer_is_torn),
        test!(Full, a_lost_transaction_is_repeated_in_its_session),
        test!(Full, a_transaction_that_keeps_losing_gets_a_fence),
        test!(Full, without_triggers_it_asks_for_row_by_row),
        test!(Full, a_lost_sequence_value_stops_the_run),
        test!(Full, a_repetition_restores_the_variables_of_triggers),
        test!(Full, a_repetition_takes_no_other_sequence_value),
        test!(Full, a_query_that_fails_before_the_commit_undoes_its_transaction),
        test!(Full, without_autocommit_the_first_query_begins_the_transaction),
        test!(Full, a_connection_in_utf32_changes_rows),
        test!(Full, a_transaction_gets_its_own_isolation_level),
    ]
}

const PEOPLE: &str = "CREATE TABLE person (id INT PRIMARY KEY, n INT); INSERT INTO person VALUES (1, 1), (2, 2);
    CREATE TABLE team (id INT PRIMARY KEY); CREATE TABLE member (id INT PRIMARY KEY, team INT, note TEXT);
    CREATE SEQUENCE ids INCREMENT BY 0 NOCACHE";

async fn no_transfer_is_torn() -> Result<(), Error> {
    let sandbox = shared().await;
    load(
        &sandbox,
        "CREATE TABLE member (id INT PRIMARY KEY, credit INT); INSERT INTO member SELECT seq, 100 FROM seq_1_to_12000",
    )
    .await?;
    let config = with_policies(&sandbox, []);
    let transfer = |round: usize| {
        let low = round * 7919 % 6000 + 1;
        format!("UPDATE member SET credit = credit + IF(id = {low}, -10, 10) WHERE id IN ({low}, {low} + 6000)")
    };
    let (ran, transfers) =
        beside(&sandbox, transfer, move || apply(&config, "UPDATE member SET credit = 500", &[])).await?;
    let said = ran.expect_code(0).stderr;
    assert!(transfers > 0 && !said.contains("chunks"), "{transfers} transfers: {said}");
    assert_eq!(everywhere(&sandbox, "SELECT SUM(credit) FROM shop.member").await?, "6000000");
    Ok(())
}

/// While the run waits for the second person, a client on another node writes the first. That aborts the run's transaction.
async fn abort_the_waiting_run(sandbox: &Sandbox) -> Result<(), Error> {
    until_a_row_is_awaited(sandbox).await;
    sandbox.nodes()[1].execute_in("shop", "UPDATE person SET n = n + 100 WHERE id = 1").await?;
    all_caught_up(sandbox).await;
    Ok(())
}

async fn a_lost_transaction_is_repeated_in_its_session() -> Result<(), Error> {
    const SQL: &str = "INSERT INTO team VALUES (NEXT VALUE FOR ids); SET @count = 5;
        BEGIN;
        INSERT INTO member VALUES (1, PREVIOUS VALUE FOR ids, CONCAT_WS(' ', @count := @count + 1, @later));
        SET @later = 'is set';
        UPDATE person SET n = n + 1;
        COMMIT;";
    let sandbox = shared().await;
    let config = load(&sandbox, PEOPLE).await?;
    let holder = holder(&sandbox, "person WHERE id = 2").await?;
    let run = start(&config, SQL, &[]);
    abort_the_waiting_run(&sandbox).await?;
    holder.disconnect().await.unwrap();
    assert_eq!(run.end(), 0);
    assert_eq!(everywhere(&sandbox, "SELECT GROUP_CONCAT(n ORDER BY id) FROM shop.person").await?, "102,3");
    assert_eq!(everywhere(&sandbox, "SELECT note FROM shop.member JOIN shop.team ON team.id = team").await?, "6");
    Ok(())
}

/// The exit code of a run that has lost its first attempt at `person`.
async fn after_one_loss(sandbox: &Sandbox, more: &str, sql: &str) -> Result<i32, Error> {
    let config = load(sandbox, &format!("{PEOPLE}; {more}")).await?;
    let holder = holder(sandbox, "person WHERE id = 2").await?;
    let run = start(&config, sql, &[]);
    abort_the_waiting_run(sandbox).await?;
    holder.disconnect().await.unwrap();
    let code = run.end();
    if code != 0 {
        schema_with(config.path(), &["abort", "--yes"]).expect_code(0);
    }
    Ok(code)
}

async fn a_repetition_restores_the_variables_of_triggers() -> Result<(), Error> {
    const COUNTS: &str = "CREATE TRIGGER counts AFTER UPDATE ON person FOR EACH ROW SET @rows = @rows + 1";
    let sandbox = shared().await;
    let sql = "SET @rows = 0; UPDATE person SET n = n + 1; INSERT INTO team VALUES (@rows)";
    assert_eq!(after_one_loss(&sandbox, COUNTS, sql).await?, 0);
    assert_eq!(everywhere(&sandbox, "SELECT id FROM shop.team").await?, "2");
    Ok(())
}

async fn a_repetition_takes_no_other_sequence_value() -> Result<(), Error> {
    const SQL: &str = "INSERT INTO team VALUES (NEXTVAL(ids));
        BEGIN; INSERT INTO member (id, team) VALUES (1, LASTVAL(ids)); INSERT INTO team VALUES (NEXTVAL(ids));
        UPDATE person SET n = n + 1; COMMIT";
    let sandbox = shared().await;
    assert_eq!(after_one_loss(&sandbox, "DO 0", SQL).await?, 6);
    assert_eq!(everywhere(&sandbox, "SELECT COUNT(*) FROM shop.member").await?, "0");
    Ok(())
}

/// Aborts the run's attempts until one of the client's writes is rejected, or the run has ended. Returns whether one was rejected.
async fn keep_aborting(sandbox: &Sandbox, run: &mut Running) -> bool {
    while run.child.try_wait().unwrap().is_none() {
        let written = sandbox.nodes()[1].execute_in("shop", "UPDATE person SET n = n + 100 WHERE id = 1").await;
        if written.is_err_and(|error| error.to_string().contains("A schema migration holds this table")) {
            return true;
        }
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    false
}

async fn a_transaction_that_keeps_losing_gets_a_fence() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = load(&sandbox, PEOPLE).await?;
    let mut run =
        start(&config, "BEGIN; UPDATE person SET n = n + 1 WHERE id = 1; DO SLEEP(0.5); DELETE FROM team; COMMIT", &[]);
    assert!(keep_aborting(&sandbox, &mut run).await);
    assert_eq!(run.end(), 0);
    assert_eq!(everywhere(&sandbox, "SELECT n % 100 FROM shop.person WHERE id = 1").await?, "2");
    assert_eq!(
        everywhere(&sandbox, "SELECT COUNT(*) FROM information_schema.triggers WHERE trigger_schema = 'shop'").await?,
        "0"
    );
    Ok(())
}

async fn without_triggers_it_asks_for_row_by_row() -> Result<(), Error> {
    const SQL: &str =
        "UPDATE person SET n = n + 1 + IF(id = 2, (SELECT COUNT(*) FROM slow a, slow b WHERE a.id + b.id = n - 9), 0)";
    let sandbox = shared().await;
    load(&sandbox, &format!("{PEOPLE}; CREATE TABLE slow (id INT PRIMARY KEY) SELECT seq AS id FROM seq_1_to_2000"))
        .await?;
    let config = with_policies(&sandbox, [("forbid", vec!["guards"].into())]);
    let mut run = start(&config, SQL, &[]);
    assert!(!keep_aborting(&sandbox, &mut run).await);
    let (code, reason) = run.end_with_reason();
    assert!(code == 5 && reason.contains("--accept row-by-row@"), "{code}: {reason}");
    assert_eq!(everywhere(&sandbox, "SELECT n FROM shop.person WHERE id = 2").await?, "2");
    Ok(())
}

async fn a_query_that_fails_before_the_commit_undoes_its_transaction() -> Result<(), Error> {
    const SQL: &str =
        "BEGIN; UPDATE person SET n = 0; SELECT (SELECT id FROM person WHERE n = 0) AS the_only_one; COMMIT";
    let sandbox = shared().await;
    let config = load(&sandbox, PEOPLE).await?;
    assert_says(&apply(&config, SQL, &[]).expect_code(5), &["Subquery returns more than 1 row"]);
    assert_eq!(everywhere(&sandbox, "SELECT SUM(n) FROM shop.person").await?, "3");
    Ok(())
}

async fn without_autocommit_the_first_query_begins_the_transaction() -> Result<(), Error> {
    const SQL: &str = "SET autocommit = 0; SELECT n FROM person WHERE id = 1 FOR UPDATE; UPDATE person SET n = 7 WHERE id = 2; COMMIT";
    let sandbox = shared().await;
    let config = load(&sandbox, PEOPLE).await?;
    let holder = holder(&sandbox, "person WHERE id = 2").await?;
    let run = start(&config, SQL, &[]);
    until_a_row_is_awaited(&sandbox).await;
    let locked = sandbox.nodes()[0].execute_in("shop", "SELECT n FROM person WHERE id = 1 FOR UPDATE NOWAIT").await;
    holder.disconnect().await.unwrap();
    assert!(locked.is_err_and(|error| error.to_string().contains("1205")), "the query holds no lock");
    assert_eq!(run.end(), 0);
    Ok(())
}

async fn a_transaction_gets_its_own_isolation_level() -> Result<(), Error> {
    const SQL: &str = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; UPDATE person SET n = 7; CHECK TABLE person";
    let sandbox = shared().await;
    let config = load(&sandbox, PEOPLE).await?;
    let holder = holder(&sandbox, "person WHERE id = 2").await?;
    let run = start(&config, SQL, &[]);
    until_a_row_is_awaited(&sandbox).await;
    let waiting = "SELECT trx_isolation_level FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'";
    // InnoDB refreshes that table only after 0.1 s without a read.
    tokio::time::sleep(std::time::Duration::from_millis(150)).await;
    let level = sandbox.nodes()[0].value(waiting).await?;
    holder.disconnect().await.unwrap();
    assert_eq!((level.as_deref(), run.end()), (Some("READ COMMITTED"), 0));
    Ok(())
}

async fn a_connection_in_utf32_changes_rows() -> Result<(), Error> {
    const SQL: &str = "SET character_set_connection = utf32; INSERT INTO member VALUES (1, 1, HEX('a'));
        ALTER TABLE member ADD n INT; UPDATE member SET n = LENGTH('a')";
    let sandbox = shared().await;
    apply(&load(&sandbox, PEOPLE).await?, SQL, &[]).expect_code(0);
    assert_eq!(everywhere(&sandbox, "SELECT CONCAT(note, ' ', n) FROM shop.member").await?, "00000061 4");
    Ok(())
}

async fn a_lost_sequence_value_stops_the_run() -> Result<(), Error> {
    const SQL: &str = "INSERT INTO team VALUES (NEXT VALUE FOR ids); UPDATE person SET n = n + 1;
        INSERT INTO member (id, team) SELECT id, LASTVAL(ids) FROM person;";
    let sandbox = shared().await;
    let config = load(&sandbox, PEOPLE).await?;
    let holder = holder(&sandbox, "person WHERE id = 2").await?;
    let run = start(&config, SQL, &[]);
    until_a_row_is_awaited(&sandbox).await;
    run.signal(Signal::SIGKILL);
    run.end();
    holder.disconnect().await.unwrap();
    assert_says(&schema_with(config.path(), &["resume", "--yes"]).expect_code(6), &["`LASTVAL(ids)` was lost"]);
    assert_eq!(everywhere(&sandbox, "SELECT COUNT(*) FROM shop.member").await?, "0");
    schema_with(config.path(), &["abort", "--yes"]).expect_code(0);
    Ok(())
}
