//! Data fixes as people write them.

use galera_schema::sandbox::Error;

use super::{apply, everywhere, load};
use crate::checks::with_policies;
use crate::folders::assert_says;
use crate::support::{Test, schema_with, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, an_archiving_that_would_fail_changes_nothing),
        test!(Full, children_and_parents_are_archived_online),
        test!(Long, the_rows_of_a_transaction_are_added_up),
        test!(Full, a_purge_loop_runs_also_with_execute),
        test!(Quick, queries_show_their_rows),
        test!(Long, the_advice_for_a_delete_of_two_tables_gives_the_same_rows),
    ]
}

const INVOICES: &str = "CREATE TABLE invoice (id INT PRIMARY KEY, year INT NOT NULL);
    INSERT INTO invoice SELECT seq, 2020 + seq % 5 FROM seq_1_to_2000;
    CREATE TABLE item (id INT PRIMARY KEY, invoice INT, FOREIGN KEY (invoice) REFERENCES invoice (id) ON DELETE CASCADE);
    INSERT INTO item SELECT seq, seq % 2000 + 1 FROM seq_1_to_4000;
    CREATE TABLE item_old LIKE item; CREATE TABLE invoice_old LIKE invoice; ANALYZE TABLE invoice, item";
const PARENTS: &str =
    "INSERT INTO invoice_old SELECT * FROM invoice WHERE year < 2024; DELETE FROM invoice WHERE year < 2024;";
const COUNTS: &str =
    "SELECT CONCAT_WS(' ', (SELECT COUNT(*) FROM shop.invoice), (SELECT COUNT(*) FROM shop.invoice_old),
    (SELECT COUNT(*) FROM shop.item), (SELECT COUNT(*) FROM shop.item_old))";

async fn an_archiving_that_would_fail_changes_nothing() -> Result<(), Error> {
    let sandbox = shared().await;
    let config = load(&sandbox, &format!("{INVOICES}; INSERT INTO invoice_old VALUES (1990, 2020)")).await?;
    assert_says(&apply(&config, PARENTS, &[]).expect_code(5), &["Duplicate entry '1990'"]);
    assert_eq!(everywhere(&sandbox, COUNTS).await?, "2000 1 4000 0");
    Ok(())
}

async fn children_and_parents_are_archived_online() -> Result<(), Error> {
    const OLD: &str = "FROM item WHERE invoice IN (SELECT id FROM invoice WHERE year < 2024)";
    let sandbox = shared().await;
    let config = load(&sandbox, INVOICES).await?;
    let sql = format!(
        "INSERT INTO item_old SELECT * {OLD}; SELECT ROW_COUNT() AS moved, COUNT(*) AS kept FROM item_old; DELETE {OLD}; {PARENTS}"
    );
    let ran = apply(&config, &sql, &[]).expect_code(0);
    assert!(ran.stdout.contains("moved\tkept\n3200\t3200\n"), "{}", ran.stdout);
    assert!(
        ran.stderr.matches(" chunks").count() == 2 && !(ran.stdout + &ran.stderr).contains("Fences"),
        "{}",
        ran.stderr
    );
    assert_eq!(everywhere(&sandbox, COUNTS).await?, "400 1600 800 3200");
    Ok(())
}

async fn the_rows_of_a_transaction_are_added_up() -> Result<(), Error> {
    const TABLE: &str = "CREATE TABLE hit (id INT PRIMARY KEY, n INT); INSERT INTO hit SELECT seq, 0 FROM seq_1_to_54000; ANALYZE TABLE hit";
    const THIRDS: &str =
        "BEGIN; DELETE FROM hit WHERE id <= 18000 AND n = 0; DELETE FROM hit WHERE id > 36000 AND n = 0;
        DELETE FROM hit WHERE id BETWEEN 18001 AND 36000 AND n = 0; COMMIT";
    const LOOP: &str = "DELIMITER //\nBEGIN NOT ATOMIC START TRANSACTION;
        REPEAT DELETE FROM hit LIMIT 1000; UNTIL ROW_COUNT() = 0 END REPEAT; COMMIT; END//";
    let sandbox = shared().await;
    load(&sandbox, TABLE).await?;
    let config = with_policies(&sandbox, []);
    assert_says(
        &apply(&config, THIRDS, &[]).expect_code(3),
        &["change about 54,000 rows in one transaction", "large-write-set@"],
    );
    assert_says(&apply(&config, LOOP, &[]).expect_code(3), &["large-write-set@"]);
    apply(&config, &THIRDS.replace("n = 0", "n = 1"), &[]).expect_code(0);
    // The plan cannot count the rows that an earlier statement lets match.
    let fed = format!("UPDATE hit SET n = 1; {}", THIRDS.replace("n = 0", "n = 1"));
    assert_says(
        &apply(&config, &fed, &["--accept", "writes-rejected"]).expect_code(6),
        &["changes 54,000 rows", "large-write-set@"],
    );
    assert_eq!(everywhere(&sandbox, "SELECT COUNT(*) FROM shop.hit").await?, "54000");
    schema_with(config.path(), &["abort", "--yes"]).expect_code(0);
    Ok(())
}

async fn a_purge_loop_runs_also_with_execute() -> Result<(), Error> {
    const PURGE: &str = "CREATE PROCEDURE purge_table(name VARCHAR(64), last INT) BEGIN DECLARE gone INT DEFAULT 1; WHILE gone > 0 DO
        EXECUTE IMMEDIATE CONCAT('DELETE FROM ', name, ' WHERE id <= ', last, ' LIMIT 100'); SET gone = ROW_COUNT(); END WHILE; END";
    let sandbox = shared().await;
    let config = load(&sandbox, &format!("{INVOICES}; {PURGE}")).await?;
    apply(&config, "CALL purge_table('item', 3750)", &[]).expect_code(0);
    assert_eq!(everywhere(&sandbox, "SELECT COUNT(*) FROM shop.item").await?, "250");
    Ok(())
}

async fn queries_show_their_rows() -> Result<(), Error> {
    const TABLES: &str = "CREATE TABLE tag (id INT PRIMARY KEY, name TEXT); INSERT INTO tag VALUES (1, 'Tulip\\tbed'), (2, NULL), (3, '');
        CREATE PROCEDURE tidy() BEGIN DELETE FROM tag WHERE name IS NULL; SELECT ROW_COUNT() AS tidied; END";
    let sandbox = shared().await;
    let config = load(&sandbox, TABLES).await?;
    let ran =
        apply(&config, "DELETE FROM tag WHERE name = ''; SELECT * FROM tag; CALL tidy(); SELECT 'over' AS step", &[])
            .expect_code(0);
    assert!(ran.stdout.starts_with("id\tname\n1\tTulip\\tbed\n2\tNULL\ntidied\n1\nstep\nover\n"), "{}", ran.stdout);
    let events = apply(&config, "DELETE FROM tag WHERE id = 9; SELECT name FROM tag", &["--format", "ndjson"])
        .expect_code(0)
        .stdout;
    assert!(
        events.contains(r#""kind":"query_result","statement":2,"columns":["name"],"rows":[["Tulip\tbed"]]"#),
        "{events}"
    );
    let dump = std::process::Command::new("/usr/bin/mariadb-dump")
        .env("MYSQL_HOME", sandbox.dir().join("n1/client"))
        .arg("galera_schema")
        .output()
        .unwrap();
    let journal = String::from_utf8_lossy(&dump.stdout);
    assert!(
        journal.contains("INSERT INTO `run`") && !journal.contains("Tulip"),
        "{}",
        String::from_utf8_lossy(&dump.stderr)
    );
    let only_query = apply(&config, "SELECT COUNT(*) AS tags FROM tag", &[]).expect_code(0);
    assert!(only_query.stdout.starts_with("tags\n1\n"), "{}", only_query.stdout);
    let shown = apply(&config, "SHOW TABLES", &[]).expect_code(0);
    assert!(shown.stdout.starts_with("Tables_in_shop\ntag\n"), "{}", shown.stdout);
    assert_says(
        &apply(&config, "DELETE FROM tag; INSERT INTO tag VALUES (FOUND_ROWS(), '')", &[]).expect_code(3),
        &["FOUND_ROWS()"],
    );
    Ok(())
}

async fn the_advice_for_a_delete_of_two_tables_gives_the_same_rows() -> Result<(), Error> {
    const TABLES: &str = "CREATE TABLE page (id INT PRIMARY KEY, draft BOOL); INSERT INTO page SELECT seq, seq > 100 FROM seq_1_to_52000;
        CREATE TABLE file (id INT PRIMARY KEY, page INT, KEY (page)); INSERT INTO file SELECT seq, IF(seq > 50, seq, NULL) FROM seq_1_to_500;
        ANALYZE TABLE page, file";
    const JOIN: &str = "FROM page p LEFT JOIN file f ON f.page = p.id WHERE p.draft";
    let sandbox = shared().await;
    load(&sandbox, TABLES).await?;
    let config = with_policies(&sandbox, []);
    assert_says(
        &apply(&config, &format!("DELETE p, f {JOIN}"), &[]).expect_code(3),
        &["Collect the keys of each table's rows"],
    );
    let advised = format!(
        "CREATE TABLE pages (id INT PRIMARY KEY); INSERT INTO pages SELECT p.id {JOIN};
         CREATE TABLE files (id INT PRIMARY KEY); INSERT INTO files SELECT f.id {JOIN} AND f.id IS NOT NULL;
         DELETE FROM file WHERE id IN (SELECT id FROM files); DELETE FROM page WHERE id IN (SELECT id FROM pages);"
    );
    apply(&config, &advised, &[]).expect_code(0);
    let left = "SELECT CONCAT_WS(' ', (SELECT COUNT(*) FROM shop.page), COUNT(*), COUNT(page)) FROM shop.file";
    assert_eq!(everywhere(&sandbox, left).await?, "100 100 50");
    Ok(())
}
