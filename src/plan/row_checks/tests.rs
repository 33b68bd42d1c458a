use crate::ddl::ServerProfile;
use crate::ddl::model::Catalog;
use crate::plan::DataCheck;
use crate::plan::analyze::texts::analyzed;

const DUMP: &str = "CREATE TABLE t (id INT NOT NULL, a INT, b VARCHAR(20), d DECIMAL(10,2), PRIMARY KEY (id), \
    UNIQUE KEY ub (b(5))) DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci; \
    CREATE TABLE u (id INT PRIMARY KEY, a INT); CREATE TABLE p (id INT PRIMARY KEY);";

/// The row checks of the last statement.
fn questions(statements: &str) -> Vec<DataCheck> {
    let profile = ServerProfile::of("10.11.19".parse().unwrap());
    let mut catalog = Catalog::from_dump(DUMP, profile.settings.clone());
    analyzed(statements, "app", &mut catalog, &profile).pop().unwrap().data.data_checks
}

/// The codes of the last statement's row checks, with `?` where a check cannot be built.
fn asks(statements: &str) -> Vec<String> {
    let marked = |check: DataCheck| format!("{}{}", check.code.as_str(), if check.blind.is_some() { "?" } else { "" });
    questions(statements).into_iter().map(marked).collect()
}

/// The query of the last statement's only row check.
fn question(statements: &str) -> String {
    let mut all = questions(statements);
    assert_eq!(all.len(), 1, "{statements}: {all:?}");
    all.pop().unwrap().some()
}

#[test]
fn duplicates_are_asked_for_where_no_key_forbids_them() {
    assert_eq!(asks("ALTER TABLE t ADD UNIQUE u (a)"), ["duplicates"]);
    assert_eq!(asks("ALTER TABLE t ADD UNIQUE u (a, id)"), [""; 0]);
    assert_eq!(asks("ALTER TABLE t ADD UNIQUE u (a, b)"), [""; 0], "the first letters of b differ in all rows");
    assert_eq!(asks("ALTER TABLE t ADD UNIQUE u (a, b(1))"), ["duplicates"]);
    assert_eq!(asks("ALTER TABLE t MODIFY id TINYINT NOT NULL, ADD UNIQUE u (a, id)"), ["out-of-range", "duplicates"]);
    assert_eq!(asks("ALTER TABLE t RENAME COLUMN id TO n, RENAME COLUMN a TO id, ADD UNIQUE u (id)"), ["duplicates"]);
}

#[test]
fn rows_must_belong_into_the_partition_that_they_become() {
    let asked = |by: &str, name: &str| {
        let sql = format!("ALTER TABLE u PARTITION BY {by}; ALTER TABLE u EXCHANGE PARTITION {name} WITH TABLE t");
        questions(&sql).pop().map(|check| check.some().split(" WHERE ").nth(1).unwrap().to_owned())
    };
    let range = "RANGE (id) (PARTITION a VALUES LESS THAN (3), PARTITION b VALUES LESS THAN MAXVALUE)";
    assert_eq!(asked(range, "a").unwrap(), "(id) >= (3) LIMIT 5");
    assert_eq!(asked(range, "b").unwrap(), "IFNULL((id) < (3), TRUE) LIMIT 5");
    assert_eq!(asked("HASH (id) PARTITIONS 3", "p1").unwrap(), "ABS(MOD(IFNULL((id), 0), 3)) <> 1 LIMIT 5");
    assert_eq!(asked("KEY (id) PARTITIONS 3", "p1"), None);
    let history = "SYSTEM_TIME (PARTITION a HISTORY, PARTITION b CURRENT)";
    assert_eq!(asked(history, "a").unwrap(), "TRUE LIMIT 5");
    assert_eq!(asked(history, "b"), None);
    let list = "LIST (id) (PARTITION a VALUES IN (1, NULL), PARTITION b VALUES IN (2), PARTITION c DEFAULT)";
    assert_eq!(asked(list, "a").unwrap(), "NOT (IFNULL((id) IN (1, NULL), FALSE) OR (id) IS NULL) LIMIT 5");
    assert_eq!(asked(list, "b").unwrap(), "NOT (IFNULL((id) IN (2), FALSE)) LIMIT 5");
    assert_eq!(
        asked(list, "c").unwrap(),
        "(IFNULL((id) IN (1, NULL), FALSE) OR (id) IS NULL) OR (IFNULL((id) IN (2), FALSE)) LIMIT 5"
    );
}

#[test]
fn documents_have_numbers_of_their_own() {
    let numbered = "ALTER TABLE t ADD FTS_DOC_ID BIGINT UNSIGNED NOT NULL, ADD FULLTEXT f (b)";
    assert!(asks(numbered).contains(&"duplicates".to_owned()));
}

#[test]
fn texts_that_become_json_must_be_valid() {
    assert_eq!(
        question("ALTER TABLE t DROP KEY ub, MODIFY b JSON"),
        "SELECT `id` FROM `app`.`t` WHERE NOT JSON_VALID(`b`) LIMIT 5"
    );
    assert_eq!(asks("ALTER TABLE t DROP KEY ub, MODIFY b JSON; ALTER TABLE t MODIFY b JSON NOT NULL"), ["nulls"]);
}

#[test]
fn a_new_generated_column_is_asked_for_by_its_expression() {
    assert_eq!(
        question("ALTER TABLE t ADD g INT AS (IF(a > 1, 1, NULL)) VIRTUAL, ADD UNIQUE u (g)"),
        "SELECT `g`, COUNT(*) AS `rows` FROM (SELECT CAST((IF(a > 1, 1, NULL)) AS SIGNED) AS `g` FROM `app`.`t`) AS `t` \
         WHERE `g` IS NOT NULL GROUP BY `g` HAVING COUNT(*) > 1 LIMIT 5"
    );
    assert_eq!(asks("ALTER TABLE t ADD g TINYINT AS (a * 2) STORED, ADD UNIQUE u (g)"), ["out-of-range", "duplicates"]);
    // The generated column reads a new or changing column, or its type has no cast.
    for columns in ["ADD c INT, ADD g INT AS (c)", "MODIFY b INT, ADD g INT AS (b)", "ADD g DOUBLE AS (a)"] {
        assert!(
            asks(&format!("ALTER TABLE t {columns}, ADD UNIQUE u (g)")).contains(&"duplicates?".to_owned()),
            "{columns}"
        );
    }
}

#[test]
fn a_question_that_names_todays_columns_is_put_as_it_is() {
    assert_eq!(
        question("ALTER TABLE t ADD UNIQUE u (a)"),
        "SELECT `a`, COUNT(*) AS `rows` FROM `app`.`t` WHERE `a` IS NOT NULL GROUP BY `a` HAVING COUNT(*) > 1 LIMIT 5"
    );
    assert_eq!(question("ALTER TABLE t MODIFY a INT NOT NULL"), "SELECT `id` FROM `app`.`t` WHERE `a` IS NULL LIMIT 5");
    assert_eq!(
        question("ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (id)"),
        "SELECT c.`id`, c.`a` FROM `app`.`t` AS c WHERE c.`a` IS NOT NULL \
         AND NOT EXISTS (SELECT 1 FROM `app`.`p` AS p WHERE p.`id` = c.`a`) LIMIT 5"
    );
    assert_eq!(
        question("ALTER TABLE u ADD FOREIGN KEY (id) REFERENCES p"),
        "SELECT c.`id` FROM `app`.`u` AS c WHERE c.`id` IS NOT NULL \
         AND NOT EXISTS (SELECT 1 FROM `app`.`p` AS p WHERE p.`id` = c.`id`) LIMIT 5"
    );
    assert_eq!(question("ALTER TABLE t ADD CHECK (a > 1)"), "SELECT `id` FROM `app`.`t` WHERE NOT (a > 1) LIMIT 5");
}

#[test]
fn names_of_another_time_are_found_in_the_rows_of_today() {
    for (statements, relation) in [
        ("ALTER TABLE t RENAME COLUMN a TO c, ADD UNIQUE (c)", "(SELECT `a` AS `c` FROM `app`.`t`) AS `t`"),
        ("ALTER TABLE t CHANGE a c INT, ADD UNIQUE (c)", "(SELECT `a` AS `c` FROM `app`.`t`) AS `t`"),
        ("ALTER TABLE t CHANGE a c INT UNIQUE", "(SELECT `a` AS `c` FROM `app`.`t`) AS `t`"),
        (
            "ALTER TABLE t RENAME COLUMN a TO id, RENAME COLUMN id TO a, ADD UNIQUE (id)",
            "(SELECT `a` AS `id` FROM `app`.`t`) AS `t`",
        ),
        ("RENAME TABLE t TO v; ALTER TABLE v ADD UNIQUE (a)", "`app`.`t`"),
        ("ALTER TABLE t RENAME TO v; CREATE UNIQUE INDEX i ON v (a)", "`app`.`t`"),
        ("RENAME TABLE t TO x, u TO t, x TO u; ALTER TABLE t ADD UNIQUE (a)", "`app`.`u`"),
        (
            "ALTER TABLE t RENAME COLUMN id TO n; ALTER TABLE t ADD CHECK (a > 0)",
            "(SELECT `id` AS `n`, `a` AS `a` FROM `app`.`t`) AS `t`",
        ),
        ("ALTER TABLE t ADD p INT NOT NULL DEFAULT 7, ADD UNIQUE (p)", "(SELECT 7 AS `p` FROM `app`.`t`) AS `t`"),
        ("ALTER TABLE t ADD p INT NOT NULL UNIQUE", "(SELECT 0 AS `p` FROM `app`.`t`) AS `t`"),
        ("ALTER TABLE t ADD p INT CHECK (p > 0)", "(SELECT `id` AS `id`, NULL AS `p` FROM `app`.`t`) AS `t`"),
        (
            "ALTER TABLE t ADD p INT NOT NULL DEFAULT 0, ADD FOREIGN KEY (p) REFERENCES p (id)",
            "(SELECT `id` AS `id`, 0 AS `p` FROM `app`.`t`) AS c",
        ),
        (
            "ALTER TABLE p RENAME COLUMN id TO n; ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (n)",
            "(SELECT `id` AS `n` FROM `app`.`p`) AS p",
        ),
        (
            "ALTER TABLE t ADD p INT DEFAULT 1; ALTER TABLE t MODIFY p INT NOT NULL",
            "(SELECT `id` AS `id`, 1 AS `p` FROM `app`.`t`) AS `t`",
        ),
    ] {
        let sql = question(statements);
        assert!(sql.contains(&format!("FROM {relation}")), "{statements}: {sql}");
    }
}

#[test]
fn what_cannot_be_asked_is_said_and_not_passed() {
    for statements in [
        "ALTER TABLE t MODIFY b YEAR, ADD UNIQUE (b)",
        "ALTER TABLE t MODIFY a TIME; ALTER TABLE t ADD UNIQUE (a)",
        "ALTER TABLE t MODIFY d DOUBLE(8,1), ADD UNIQUE (d)",
        "ALTER TABLE t ADD g DOUBLE AS (a + 1), ADD UNIQUE (g)",
        "ALTER TABLE t ADD g DATETIME DEFAULT NOW() UNIQUE",
        "ALTER TABLE t EXCHANGE PARTITION q WITH TABLE u; ALTER TABLE u ADD UNIQUE (a)",
        "CREATE TABLE v AS SELECT * FROM t; ALTER TABLE v ADD UNIQUE (a)",
    ] {
        let last = asks(statements).pop();
        assert_eq!(last.as_deref(), Some("duplicates?"), "{statements}");
    }
}

#[test]
fn values_that_differ_today_may_agree_once_they_are_converted() {
    let binary = "ALTER TABLE t MODIFY b VARCHAR(20) COLLATE utf8mb4_bin, DROP KEY ub";
    for (statements, expected) in [
        (
            "ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
            Some("CONVERT(`b` USING utf8mb4) COLLATE utf8mb4_bin AS `b`"),
        ),
        ("ALTER TABLE t CONVERT TO CHARACTER SET binary", Some("CONVERT(`b` USING binary) AS `b`")),
        ("ALTER TABLE t MODIFY b VARCHAR(30)", None),
        ("ALTER TABLE t DROP KEY ub, CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", None),
        (binary, None),
    ] {
        let found: Vec<DataCheck> =
            questions(statements).into_iter().filter(|check| check.code.as_str() == "duplicates").collect();
        match expected {
            Some(expression) => {
                assert!(found.len() == 1 && found[0].all.contains(expression), "{statements}: {found:?}")
            }
            None => assert!(found.is_empty(), "{statements}: {found:?}"),
        }
    }
    assert_eq!(asks("ALTER TABLE t MODIFY id VARCHAR(20) NOT NULL"), ["too-long"], "numbers stay distinct as texts");
    assert_eq!(asks("ALTER TABLE t MODIFY id VARCHAR(20) NOT NULL, ADD UNIQUE u (a)"), ["too-long", "duplicates"]);
    assert_eq!(asks("ALTER TABLE t MODIFY id DOUBLE NOT NULL"), ["duplicates"]);
    assert_eq!(asks("ALTER TABLE t MODIFY id DOUBLE(8,1) NOT NULL"), ["duplicates?"]);
}

#[test]
fn what_is_new_and_empty_is_not_asked() {
    for statements in [
        "CREATE TABLE v (id INT PRIMARY KEY, a INT); ALTER TABLE v ADD UNIQUE (a)",
        "CREATE TABLE v LIKE t; ALTER TABLE v ADD UNIQUE (a), MODIFY a TINYINT NOT NULL",
        "CREATE TABLE v LIKE t; RENAME TABLE t TO old, v TO t; ALTER TABLE t ADD UNIQUE (a)",
        "DROP TABLE t; CREATE TABLE t (id INT); ALTER TABLE t ADD UNIQUE (id)",
        "ALTER TABLE t ADD c INT UNIQUE",
        "ALTER TABLE t ADD c INT; ALTER TABLE t ADD UNIQUE (c), ADD FOREIGN KEY (c) REFERENCES p (id)",
        "ALTER TABLE u DROP PRIMARY KEY, ADD n BIGINT AUTO_INCREMENT PRIMARY KEY",
    ] {
        assert_eq!(asks(statements), [""; 0], "{statements}");
    }
    // A parent that is new has no rows either: every reference to it would be an orphan.
    assert_eq!(
        question("CREATE TABLE q (id INT PRIMARY KEY); ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES q (id)"),
        "SELECT c.`id`, c.`a` FROM `app`.`t` AS c WHERE c.`a` IS NOT NULL LIMIT 5"
    );
}

#[test]
fn the_default_of_a_new_column_must_fit_its_type() {
    for (column, value, condition) in [
        ("VARCHAR(3) DEFAULT (CONCAT('x', b))", "CONCAT('x', b)", "CHAR_LENGTH(`value`) > 3"),
        ("TINYINT DEFAULT (a * 2)", "a * 2", "`value` < -128 OR `value` > 127"),
    ] {
        let sql = question(&format!("ALTER TABLE t ADD c {column}"));
        let expected = format!(
            "SELECT `value` FROM (SELECT {value} AS `value` FROM `app`.`t`) AS `defaults` WHERE {condition} LIMIT 5"
        );
        assert_eq!(sql, expected);
    }
    // One row is enough where no column decides.
    assert!(question("ALTER TABLE t ADD c CHAR(9) DEFAULT (UUID())").contains("FROM `app`.`t` LIMIT 1)"));
}

#[test]
fn wide_characters_make_members_unreadable() {
    let table = "CREATE TABLE app.e (id INT PRIMARY KEY, e ENUM('x','y'), s TIMESTAMP NULL) CHARSET latin1";
    for (clause, expected) in [
        ("CONVERT TO CHARACTER SET ucs2", &["invalid-characters", "members-in-use"][..]),
        ("CONVERT TO CHARACTER SET utf8mb4", &[]),
        ("MODIFY s TIMESTAMP NOT NULL", &[]),
    ] {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump(table, profile.settings.clone());
        let analyses = analyzed(format!("ALTER TABLE e {clause}"), "app", &mut catalog, &profile);
        let codes: Vec<&str> = analyses[0].data.data_checks.iter().map(|check| check.code.as_str()).collect();
        assert_eq!(codes, expected, "{clause}");
    }
}

#[test]
fn numbers_are_compared_as_they_will_be_rounded() {
    for (clause, condition) in [
        ("MODIFY d DECIMAL(3,2)", Some("ROUND(ABS(`d`), 2) >= 10")),
        ("MODIFY d DECIMAL(10,1)", None),
        ("MODIFY d DECIMAL(9,1)", Some("ROUND(ABS(`d`), 1) >= 100000000")),
        ("MODIFY d DECIMAL(10,2) UNSIGNED", Some("ROUND(ABS(`d`), 2) >= 100000000 OR `d` < 0")),
        ("MODIFY d DECIMAL(12,4)", None),
        ("MODIFY d DECIMAL(11,4)", Some("ROUND(ABS(`d`), 4) >= 10000000")),
        ("MODIFY d INT", None),
        ("MODIFY d SMALLINT", Some("ROUND(`d`) < -32768 OR ROUND(`d`) > 32767")),
        ("MODIFY a DECIMAL(10,0)", None),
        ("MODIFY a DECIMAL(9,0)", Some("ROUND(ABS(`a`), 0) >= 1000000000")),
        ("MODIFY a TINYINT", Some("`a` < -128 OR `a` > 127")),
    ] {
        let found = questions(&format!("ALTER TABLE t {clause}"));
        match condition {
            Some(condition) => {
                let wanted = format!("SELECT `id`, `{}` FROM `app`.`t` WHERE {condition} LIMIT 5", &clause[7..8]);
                assert_eq!(found.iter().map(DataCheck::some).collect::<Vec<_>>(), [wanted], "{clause}");
            }
            None => assert!(found.is_empty(), "{clause}: {found:?}"),
        }
    }
}
