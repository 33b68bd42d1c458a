//! What is too large for one write set runs online only if that is exact, or if the user has chosen it.

use galera_schema::sandbox::Error;
use regex::Regex;

use super::{apply, beside, everywhere, holder, load, start, until_a_row_is_awaited};
use crate::checks::with_policies;
use crate::folders::assert_says;
use crate::support::{Test, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_large_update_asks_and_offers_row_by_row),
        test!(Full, row_by_row_can_stand_in_the_file_and_in_the_policy),
        test!(Full, a_fill_that_fires_triggers_is_never_repeated),
        test!(Quick, no_moved_row_escapes_a_delete),
        test!(Full, a_lot_in_a_join_is_drawn_once),
        test!(Long, no_moved_row_escapes_an_archiving),
        test!(Long, no_moved_row_escapes_a_fill_of_nulls),
    ]
}

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT, note INT, hits INT NOT NULL DEFAULT 0);
    INSERT INTO t (id, n) SELECT seq, 1 FROM seq_1_to_3000; ANALYZE TABLE t";
const SCALE: &str = "UPDATE t SET n = n * 1024";

fn hit(round: usize) -> String {
    format!("UPDATE t SET hits = hits + 1 WHERE id = {}", round * 7919 % 3000 + 1)
}

async fn a_large_update_asks_and_offers_row_by_row() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = load(&sandbox, TABLE).await?;
    let work = move || {
        let refused = apply(&config, SCALE, &[]).expect_code(3);
        assert_says(&refused, &["--accept writes-rejected@", "--accept row-by-row@"]);
        let said = format!("{}{}", refused.stdout, refused.stderr);
        let answer = Regex::new("row-by-row@[0-9a-f]+").unwrap().find(&said).expect(&said).as_str();
        apply(&config, "UPDATE t SET n = 2", &["--accept", answer]).expect_code(3);
        apply(&config, SCALE, &["--accept", answer]).expect_code(0).stderr
    };
    let (said, hits) = beside(&sandbox, hit, work).await?;
    assert!(said.contains("chunks") && !said.contains("Fences rejected"), "{said}");
    let left = everywhere(&sandbox, "SELECT CONCAT_WS(' ', MIN(n), MAX(n), SUM(hits)) FROM shop.t").await?;
    assert_eq!(left, format!("1024 1024 {hits}"));
    Ok(())
}

async fn row_by_row_can_stand_in_the_file_and_in_the_policy() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = load(&sandbox, TABLE).await?;
    let planned =
        apply(&config, &format!("-- schema: accept[row-by-row] no row depends on another\n{SCALE}"), &["--dry-run"]);
    assert_says(&planned.expect_code(0), &["Each row changes once", "changes of the primary key of shop.t fail"]);
    let lasting = with_policies(
        &sandbox,
        [("max_stall", "20ms".into()), ("accept", vec!["insert-id-lost", "row-by-row"].into())],
    );
    assert_says(&apply(&lasting, SCALE, &["--dry-run"]).expect_code(0), &["Each row changes once"]);
    let exact = apply(&lasting, SCALE, &["--dry-run", "--accept", "writes-rejected"]).expect_code(0);
    assert_says(&exact, &["writes to shop.t fail with error 1205"]);
    let small = apply(&lasting, &format!("{SCALE} WHERE id % 10 = 0"), &[]).expect_code(0).stderr;
    assert!(!small.contains("chunks"), "{small}");
    Ok(())
}

/// A last pass or a replay would fire the trigger again, for a filled row that a client has copied without its value.
async fn a_fill_that_fires_triggers_is_never_repeated() -> Result<(), Error> {
    const TRIGGER: &str = "CREATE TRIGGER counted BEFORE UPDATE ON t FOR EACH ROW SET NEW.hits = OLD.hits + 1";
    let sandbox = shared().await;
    let config = load(&sandbox, &format!("{TABLE}; {TRIGGER}")).await?;
    for sql in [
        "UPDATE t SET note = n WHERE note IS NULL",
        "ALTER TABLE t ADD c INT; UPDATE t SET c = n; ALTER TABLE t MODIFY c INT NOT NULL",
    ] {
        let planned = apply(&config, sql, &["--dry-run", "-v", "--accept", "writes-rejected"]).expect_code(0).stdout;
        assert!(planned.contains("writes-fenced") && !planned.contains("backfill-replayed"), "{planned}");
    }
    Ok(())
}

/// The trial passes the last row freely. Then a client holds a row in the middle, and moves two rows that are not done: one to a key
/// that the chunks have passed, and one, by a copy, beyond their end.
async fn with_moved_rows(tables: &str, sql: &str, begun: &str) -> Result<crate::support::Shared, Error> {
    const MOVES: &str = "UPDATE t SET id = 0 WHERE id = 2998;
        BEGIN; INSERT INTO t SELECT 5000, n, note, hits FROM t WHERE id = 2999; DELETE FROM t WHERE id = 2999; COMMIT";
    let sandbox = shared().await;
    let config = load(&sandbox, &format!("{TABLE}; {tables}")).await?;
    let run = start(&config, sql, &["--throttle", "5%"]);
    let has_begun = async || sandbox.nodes()[0].value(begun).await.unwrap().as_deref() == Some("1");
    crate::support::until("the first chunk has committed", has_begun).await;
    let holder = holder(&sandbox, "t WHERE id = 2990").await?;
    until_a_row_is_awaited(&sandbox).await;
    sandbox.nodes()[1].execute_in("shop", MOVES).await?;
    holder.disconnect().await.unwrap();
    assert_eq!(run.end(), 0);
    Ok(sandbox)
}

async fn a_lot_in_a_join_is_drawn_once() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = load(&sandbox, &format!("{TABLE}; CREATE TABLE u (n INT PRIMARY KEY) SELECT 1 AS n")).await?;
    apply(&config, "DELETE t FROM t JOIN u ON u.n = t.n AND RAND() < 0.8", &[]).expect_code(0);
    assert_eq!(everywhere(&sandbox, "SELECT COUNT(*) BETWEEN 450 AND 750 FROM shop.t").await?, "1");
    Ok(())
}

const FIRST_IS_GONE: &str = "SELECT COUNT(*) = 0 FROM shop.t WHERE id = 1";

async fn no_moved_row_escapes_a_delete() -> Result<(), Error> {
    let sandbox = with_moved_rows("DO 0", "DELETE FROM t WHERE n = 1", FIRST_IS_GONE).await?;
    assert_eq!(everywhere(&sandbox, "SELECT COUNT(*) FROM shop.t").await?, "0");
    Ok(())
}

async fn no_moved_row_escapes_an_archiving() -> Result<(), Error> {
    const SQL: &str = "INSERT INTO old SELECT * FROM t WHERE n = 1; DELETE FROM t WHERE n = 1";
    let sandbox = with_moved_rows("CREATE TABLE old LIKE t", SQL, FIRST_IS_GONE).await?;
    let left = "SELECT CONCAT_WS(' ', (SELECT COUNT(*) FROM shop.t), COUNT(*), MIN(id), MAX(id)) FROM shop.old";
    assert_eq!(everywhere(&sandbox, left).await?, "0 3000 0 5000");
    Ok(())
}

/// Every third row gets NULL again, and its trigger must not fire a second time.
async fn no_moved_row_escapes_a_fill_of_nulls() -> Result<(), Error> {
    const TRIGGER: &str =
        "CREATE TRIGGER counts BEFORE UPDATE ON t FOR EACH ROW SET NEW.hits = NEW.hits + (NEW.id = OLD.id)";
    const SQL: &str = "UPDATE t SET note = IF(id % 3 = 0 AND id > 0, NULL, 7) WHERE t.note IS NULL";
    let sandbox = with_moved_rows(TRIGGER, SQL, "SELECT note = 7 FROM shop.t WHERE id = 1").await?;
    assert_eq!(
        everywhere(&sandbox, "SELECT CONCAT_WS(' ', COUNT(note), MIN(hits), MAX(hits)) FROM shop.t").await?,
        "2000 1 1"
    );
    Ok(())
}
