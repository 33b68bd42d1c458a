//! Apply, write, revert.

use galera_schema::sandbox::Error;

use super::{probe, shop, write};
use crate::folders::{assert_says, in_shop};
use crate::support::{Test, Tier, schema, shared};

pub fn tests() -> Vec<Test> {
    let cases = CASES
        .iter()
        .map(|case| Test::new(Tier::Quick, &format!("lossless::revert::{}", case.name), move || play(case)));
    cases
        .chain([test!(Quick, a_damaged_plan_is_not_skipped), test!(Quick, a_damaged_kept_swap_stops_changes)])
        .collect()
}

struct Case {
    name: &'static str,
    tables: &'static str,
    change: &'static str,
    keeps_old: bool,
    /// What a client does between the change and its revert.
    later: &'static str,
    /// The words of the refusal, if the revert must not run.
    refused: Option<&'static str>,
    then: (&'static str, &'static str),
}

const USUAL: Case = Case {
    name: "",
    tables:
        "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT, d DECIMAL(9,3), at TIMESTAMP NOT NULL DEFAULT NOW());
             INSERT INTO t VALUES (1, 5, 1.125, '2020-02-02 02:00')",
    change: "",
    keeps_old: false,
    later: "DO 0",
    refused: None,
    then: ("SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'shop'", "1"),
};

const CASES: &[Case] = &[
    Case {
        name: "a_prepared_default_goes_back",
        change: "SET @sql = 'ALTER TABLE t ADD state CHAR(9) DEFAULT ''open'''; PREPARE s FROM @sql; EXECUTE s",
        then: ("SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'shop' AND table_name = 't'", "4"),
        ..USUAL
    },
    Case {
        name: "digits_are_not_rounded",
        change: "ALTER TABLE t MODIFY d DECIMAL(11,5)",
        keeps_old: true,
        later: "UPDATE t SET d = 1.00005",
        refused: Some("such as (1)"),
        then: ("SELECT d FROM shop.t", "1.00005"),
        ..USUAL
    },
    Case {
        name: "text_is_not_respelt",
        change: "ALTER TABLE t MODIFY n VARCHAR(12)",
        later: "UPDATE t SET n = '007'",
        refused: Some("such as (1)"),
        ..USUAL
    },
    Case {
        name: "null_does_not_become_now",
        change: "ALTER TABLE t MODIFY at TIMESTAMP NULL",
        later: "UPDATE t SET at = NULL",
        refused: Some("become the present time"),
        ..USUAL
    },
    Case {
        name: "the_counter_must_fit",
        change: "ALTER TABLE t MODIFY id BIGINT AUTO_INCREMENT",
        later: "INSERT INTO t (id) VALUES (1e10); DELETE FROM t WHERE id > 1",
        refused: Some("resets the counter"),
        ..USUAL
    },
    Case {
        name: "a_later_alter_is_not_overwritten",
        change: "ALTER TABLE t RENAME COLUMN n TO m",
        later: "ALTER TABLE t ALTER m SET DEFAULT 9",
        refused: Some("shop.t was altered since"),
        ..USUAL
    },
    Case {
        name: "defaults_and_members_are_exact",
        tables: "CREATE TABLE t (id INT KEY, e ENUM('a', '🌍') DEFAULT '🌍', b BINARY(2) DEFAULT 0xFE, f FLOAT DEFAULT 7654321)",
        change: "ALTER TABLE t RENAME COLUMN e TO x, ALTER b SET DEFAULT 'b'",
        then: (
            "INSERT INTO t (id) VALUES (1); SELECT CONCAT_WS(' ', HEX(e), HEX(b), f + 0e0) FROM shop.t",
            "F09F8C8D FE00 7654321",
        ),
        ..USUAL
    },
    Case {
        name: "a_swap_back_has_all_digits",
        change: "ALTER TABLE t MODIFY d DECIMAL(9,1)",
        keeps_old: true,
        later: "UPDATE t SET n = 6; INSERT INTO t (d) VALUES (2); UPDATE t SET d = 3 WHERE d = 2",
        then: ("SELECT GROUP_CONCAT(d ORDER BY id) FROM shop.t", "1.125,3.000"),
        ..USUAL
    },
    Case {
        name: "a_deleted_row_stays_deleted",
        tables: "CREATE TABLE t (k VARCHAR(9) COLLATE utf8mb4_bin PRIMARY KEY); INSERT INTO t VALUES ('Up')",
        change: "ALTER TABLE t MODIFY k ENUM('up', 'down') NOT NULL",
        keeps_old: true,
        later: "DELETE FROM t",
        then: ("SELECT COUNT(*) FROM shop.t", "0"),
        ..USUAL
    },
    Case {
        name: "unnamed_keys_follow_the_table",
        tables: "CREATE TABLE p (id INT KEY); CREATE TABLE t (id INT KEY, up INT, FOREIGN KEY (up) REFERENCES p (id))",
        change: "ALTER TABLE t ADD n INT, RENAME TO u",
        then: ("SELECT index_name FROM information_schema.statistics WHERE table_schema = 'shop' AND non_unique", "up"),
        ..USUAL
    },
    Case {
        name: "a_time_zone_from_a_variable",
        change: "SET @z = @@time_zone; SET time_zone = '+05:00'; ALTER TABLE t MODIFY at DATETIME; SET time_zone = @z;
                 ALTER TABLE t ADD m INT",
        then: ("SELECT CONCAT(at) FROM shop.t", "2020-02-02 02:00:00"),
        ..USUAL
    },
    Case {
        name: "tables_of_a_dump",
        change: "SET foreign_key_checks = 0; CREATE TABLE c (id INT KEY, FOREIGN KEY (id) REFERENCES p (id));
                 CREATE TABLE IF NOT EXISTS p (id INT KEY)",
        ..USUAL
    },
    Case {
        name: "a_trigger_comes_back_after_its_column",
        tables: "CREATE TABLE t (id INT KEY, n INT); CREATE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 1",
        change: "ALTER TABLE t RENAME COLUMN n TO m; CREATE OR REPLACE TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.m = 2",
        then: ("INSERT INTO t (id) VALUES (1); SELECT n FROM shop.t", "1"),
        ..USUAL
    },
    Case {
        name: "program_gets_no_other_time_zone",
        tables: "SET time_zone = '+09:00'; CREATE EVENT e ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01 03:00' DO DO 0",
        change: "DROP EVENT e",
        refused: Some("had time_zone '+09:00'"),
        then: ("SELECT COUNT(*) FROM mysql.event WHERE db = 'shop'", "0"),
        ..USUAL
    },
    Case {
        name: "program_keeps_its_collation",
        tables: "SET collation_connection = latin1_bin; CREATE VIEW v AS SELECT 'ä' AS a;
                 SET NAMES utf8mb4; CREATE VIEW w AS SELECT 'ä' AS b",
        change: "DROP VIEW w; DROP VIEW v",
        then: ("SELECT CONCAT_WS(' ', COLLATION(a), HEX(a), HEX(b)) FROM shop.v, shop.w", "latin1_bin E4 C3A4"),
        ..USUAL
    },
    Case {
        name: "program_fixed_since_is_not_overwritten",
        tables: "CREATE FUNCTION f() RETURNS INT DETERMINISTIC RETURN 1",
        change: "CREATE OR REPLACE FUNCTION f() RETURNS INT DETERMINISTIC RETURN 2",
        later: "CREATE OR REPLACE FUNCTION f() RETURNS INT DETERMINISTIC RETURN 3",
        refused: Some("function shop.f was altered since"),
        then: ("SELECT shop.f()", "3"),
        ..USUAL
    },
];

async fn play(case: &Case) -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, case.tables).await?;
    let mut apply = vec!["apply", "--yes", "-e", case.change];
    if case.keeps_old {
        apply.extend(["--method", "shadow-table", "--keep-old", "30m", "--accept", "rows-unchecked"]);
    }
    in_shop(&sandbox, &apply).expect_code(0);
    write(&sandbox, case.later).await?;
    let reverted = schema(&sandbox, &["revert", "--yes"]).expect_code(if case.refused.is_some() { 3 } else { 0 });
    assert_says(&reverted, case.refused.as_slice());
    assert_eq!(probe(&sandbox, case.then.0).await?, case.then.1);
    if case.keeps_old && case.refused.is_some() {
        schema(&sandbox, &["purge", "shop.t", "--yes"]).expect_code(0);
    }
    Ok(())
}

async fn a_damaged_plan_is_not_skipped() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "DO 0").await?;
    for sql in ["CREATE TABLE a (id INT KEY)", "CREATE TABLE b (id INT KEY)"] {
        in_shop(&sandbox, &["apply", "--yes", "-e", sql]).expect_code(0);
    }
    let respell = |words: &str| {
        format!("UPDATE galera_schema.run SET plan = REPLACE(plan, {words}) ORDER BY started DESC LIMIT 1")
    };
    write(&sandbox, &respell("'TOI', 'UNHEARD'")).await?;
    let reverted = schema(&sandbox, &["revert", "--yes"]);
    write(&sandbox, &respell("'UNHEARD', 'TOI'")).await?;
    assert_says(&reverted.expect_code(3), &["cannot be read"]);
    Ok(())
}

async fn a_damaged_kept_swap_stops_changes() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "DO 0").await?;
    in_shop(&sandbox, &["apply", "--yes", "-e", "CREATE TABLE a (id INT KEY)"]).expect_code(0);
    write(&sandbox, "INSERT INTO galera_schema.kept_swap VALUES ('damaged', 1, NOW() + INTERVAL 1 DAY, '[')").await?;
    let altered = in_shop(&sandbox, &["apply", "--yes", "-e", "ALTER TABLE a ADD n INT"]);
    write(&sandbox, "DELETE FROM galera_schema.kept_swap WHERE run = 'damaged'").await?;
    assert_says(&altered.expect_code(4), &["kept_swap is damaged"]);
    Ok(())
}
