//! Shapes that the upgrade files of real applications have.

use galera_schema::sandbox::Error;

use crate::checks::with_policy;
use crate::folders::{Folder, in_shop, value};
use crate::support::{Test, database, schema_with, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_handler_ignores_only_its_errors),
        test!(Full, new_tables_are_seeded_if_they_are_empty),
        test!(Long, a_distinct_copy_gets_a_primary_key),
    ]
}

async fn a_handler_ignores_only_its_errors() -> Result<(), Error> {
    const ONCE: &str = "CREATE PROCEDURE add_once(t VARCHAR(64), definition VARCHAR(200)) BEGIN DECLARE CONTINUE HANDLER \
        FOR 1060 BEGIN END; SET @text = CONCAT('ALTER TABLE ', t, ' ADD ', definition); PREPARE s FROM @text; EXECUTE s; \
        DEALLOCATE PREPARE s; END";
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", &format!("CREATE TABLE port (id INT PRIMARY KEY); {ONCE}")).await?;
    let twice = "CALL add_once('port', 'a INT'); CALL add_once('port', 'a INT'); CALL add_once('port', 'b INT')";
    in_shop(&sandbox, &["apply", "-e", twice]).expect_code(0);
    in_shop(&sandbox, &["apply", "-e", "CALL add_once('port', 'c INT AFTER absent')"]).expect_code(3);
    let columns =
        "select group_concat(column_name order by 1) from information_schema.columns where table_schema = 'shop'";
    assert_eq!(value(&sandbox, columns).await?, "a,b,id");
    Ok(())
}

async fn new_tables_are_seeded_if_they_are_empty() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let seed = |table: &str| {
        format!(
            "SET @todo = IF((SELECT COUNT(*) FROM {table}) > 0, 'DO 0', 'INSERT INTO {table} VALUES (1), (2)'); PREPARE s \
             FROM @todo; EXECUTE s; DEALLOCATE PREPARE s;"
        )
    };
    let tables =
        "CREATE TABLE IF NOT EXISTS menu (id INT PRIMARY KEY); CREATE TABLE IF NOT EXISTS zone (id INT PRIMARY KEY);";
    in_shop(&sandbox, &["plan", "-e", &format!("{tables} {} {}", seed("menu"), seed("menu"))]).expect_code(1);
    in_shop(&sandbox, &["apply", "-e", &format!("{tables} {} {}", seed("menu"), seed("shop.zone"))]).expect_code(0);
    in_shop(&sandbox, &["apply", "-e", &format!("{tables} {}", seed("menu"))]).expect_code(0);
    assert_eq!(value(&sandbox, "select count(*) from shop.menu, shop.zone").await?, "4");
    Ok(())
}

async fn a_distinct_copy_gets_a_primary_key() -> Result<(), Error> {
    const PAIRS: &str = "CREATE TABLE pair (a INT NOT NULL, b INT NOT NULL, KEY (a, b)); INSERT INTO pair SELECT seq % \
        3000, seq % 5 FROM seq_1_to_30000; ANALYZE TABLE pair";
    const DEDUPE: &str = "CREATE TABLE pair_new SELECT DISTINCT a, b FROM pair; ALTER TABLE pair_new ADD PRIMARY KEY (a, \
        b); DROP TABLE pair; RENAME TABLE pair_new TO pair";
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", PAIRS).await?;
    let (config, folder) = (with_policy(&sandbox, "max_stall", "200ms".into()), Folder::of(&[]));
    schema_with(config.path(), &["apply", "--yes", "--database=shop", &folder.write(("m.sql", DEDUPE))]).expect_code(0);
    assert_eq!(value(&sandbox, "select count(*) from shop.pair force index (primary)").await?, "3000");
    Ok(())
}
