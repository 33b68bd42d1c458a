//! Migrations as people write them end as they would with the server's own client: each runs in two databases, once by
//! `mariadb` and once by `schema apply`.

use std::process::Stdio;

use super::support::{Ran, Shared, Test, database, program, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Full, a_migration_ends_as_with_a_plain_client), test!(Full, what_cannot_be_followed_is_refused)]
}

const TABLES: &str =
    "CREATE TABLE stock (id INT PRIMARY KEY, n INT NOT NULL DEFAULT 0, name VARCHAR(30), KEY old (name)) ENGINE=InnoDB;
CREATE TABLE version (id INT PRIMARY KEY, at DATETIME NULL) ENGINE=InnoDB;
CREATE TABLE hist (id INT PRIMARY KEY) ENGINE=InnoDB WITH SYSTEM VERSIONING;
INSERT INTO stock SELECT seq, seq % 7, CONCAT('item ', seq) FROM seq_1_to_500;
INSERT INTO version VALUES (1, NULL), (2, NULL);";

/// What only runs under a condition, in the ways in which people write that.
const MIGRATIONS: &[(&str, &str)] = &[
    (
        "a procedure that is called and dropped",
        "DROP PROCEDURE IF EXISTS add_column;
DELIMITER //
CREATE PROCEDURE add_column(IN t VARCHAR(64), c VARCHAR(64), definition VARCHAR(200))
BEGIN
  DECLARE found INT DEFAULT 0;
  SELECT COUNT(*) INTO found FROM information_schema.columns
    WHERE table_schema = DATABASE() AND table_name = t AND column_name = c;
  IF found = 0 THEN
    SET @sql = CONCAT('ALTER TABLE `', t, '` ADD COLUMN `', c, '` ', definition);
    PREPARE st FROM @sql; EXECUTE st; DEALLOCATE PREPARE st;
  END IF;
END//
DELIMITER ;
CALL add_column('stock', 'colour', 'VARCHAR(9) NULL');
CALL add_column('stock', 'colour', 'INT');
CALL add_column('stock', 'name', 'INT');
UPDATE stock SET colour = IF(n > 3, 'red', 'blue');
DROP PROCEDURE add_column;",
    ),
    (
        "a function that chooses the mode",
        "CREATE FUNCTION is_new_server() RETURNS BOOL DETERMINISTIC READS SQL DATA RETURN @@version LIKE '1%';
SELECT IF(is_new_server(), '', 'STRICT_ALL_TABLES') INTO @mode;
SET SESSION sql_mode = @mode;
ALTER TABLE stock ADD short VARCHAR(3), ADD INDEX by_n (n);
UPDATE stock SET short = name;",
    ),
    (
        "texts that are prepared",
        "SET @db = DATABASE();
SET @s = (SELECT IF(COUNT(*) > 0, 'ALTER TABLE stock DROP INDEX old', 'SELECT 1') FROM information_schema.statistics
  WHERE table_schema = @db AND table_name = 'stock' AND index_name = 'old');
PREPARE st FROM @s; EXECUTE st; DEALLOCATE PREPARE st;
SELECT IF(COUNT(*) = 0, 'ALTER TABLE stock ADD INDEX again (name, n)', 'DO 0') INTO @s FROM information_schema.statistics
  WHERE table_schema = @db AND table_name = 'stock' AND index_name = 'old';
PREPARE st FROM @s; EXECUTE st; DEALLOCATE PREPARE st;
EXECUTE IMMEDIATE CONCAT('CREATE TABLE made_', 1 + 1, ' (id INT PRIMARY KEY)');",
    ),
    (
        "conditions on rows and on what the file does itself",
        "DELIMITER $$
BEGIN NOT ATOMIC
  DECLARE last INT;
  SELECT MAX(id) INTO last FROM version;
  IF last < 3 THEN
    ALTER TABLE stock RENAME COLUMN n TO amount;
    IF EXISTS (SELECT * FROM information_schema.columns WHERE table_schema = DATABASE() AND column_name = 'amount') THEN
      ALTER TABLE stock MODIFY amount BIGINT NOT NULL;
    ELSE
      DROP TABLE stock;
    END IF;
    INSERT INTO version VALUES (last + 1, NULL);
  ELSEIF last = 3 THEN DROP TABLE version;
  END IF;
END$$
DELIMITER ;",
    ),
    (
        "errors that are passed over",
        "DELIMITER //
CREATE PROCEDURE try_it() BEGIN
  DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
  ALTER TABLE stock ADD COLUMN n INT;
  ALTER TABLE stock ADD COLUMN m INT;
  ALTER TABLE nowhere ADD COLUMN m INT;
END//
DELIMITER ;
CALL try_it();
CALL try_it();
DROP PROCEDURE try_it;",
    ),
    (
        "temporary tables, and tables that are made from others",
        "CREATE TEMPORARY TABLE few AS SELECT id, n FROM stock WHERE n < 3;
ALTER TABLE stock ADD COLUMN few INT NULL;
UPDATE stock s JOIN few ON few.id = s.id SET s.few = few.n + 1;
CREATE TEMPORARY TABLE more (id INT PRIMARY KEY) ENGINE=MEMORY;
INSERT INTO more SELECT id FROM few;
DELETE FROM stock WHERE id IN (SELECT id FROM more WHERE id < 50);
DROP TEMPORARY TABLE few;
CREATE TABLE names AS SELECT id, name FROM stock ORDER BY id;",
    ),
    (
        "a procedure that walks through rows, and a sequence",
        "CREATE SEQUENCE numbers INCREMENT BY 0;
SELECT SETVAL(numbers, 5000);
ALTER TABLE stock ADD COLUMN number BIGINT NULL;
DELIMITER //
CREATE PROCEDURE walk()
BEGIN
  DECLARE done INT DEFAULT 0;
  DECLARE one INT;
  DECLARE c CURSOR FOR SELECT id FROM stock WHERE n = 3 ORDER BY id;
  DECLARE CONTINUE HANDLER FOR NOT FOUND SET done = 1;
  OPEN c;
  l: LOOP
    FETCH c INTO one;
    IF done THEN LEAVE l; END IF;
    UPDATE stock SET name = CONCAT('number ', one), n = n + 100 WHERE id = one;
  END LOOP;
  CLOSE c;
END//
DELIMITER ;
CALL walk();
DROP PROCEDURE walk;
UPDATE stock SET number = id + (SELECT COUNT(*) FROM version) WHERE n > 100;
DROP SEQUENCE numbers;",
    ),
    (
        "settings that a server does not replicate",
        "SET SESSION system_versioning_alter_history = KEEP;
ALTER TABLE hist ADD COLUMN note VARCHAR(10);
SET SESSION innodb_strict_mode = OFF;
CREATE TABLE wide (id INT PRIMARY KEY, a INT) ENGINE=InnoDB KEY_BLOCK_SIZE=9;",
    ),
];

fn client(sandbox: &Shared, name: &str, sql: &str) -> Ran {
    let mut child = program()
        .args(["sandbox", "exec", "--dir"])
        .arg(sandbox.schema_toml().parent().unwrap())
        .args(["n1", "--", "mariadb", name])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    std::io::Write::write_all(&mut child.stdin.take().unwrap(), sql.as_bytes()).unwrap();
    child.wait_with_output().unwrap().into()
}

/// The definitions and the rows of a database, as one text.
fn state(sandbox: &Shared, name: &str) -> String {
    let tables = client(sandbox, name, "SHOW TABLES").expect_code(0).stdout;
    let each = tables.lines().skip(1).map(|table| format!("SHOW CREATE TABLE `{table}`; SELECT * FROM `{table}`;"));
    client(sandbox, name, &each.collect::<String>()).expect_code(0).stdout
}

async fn a_migration_ends_as_with_a_plain_client() -> Result<(), String> {
    let sandbox = shared().await;
    for (what, sql) in MIGRATIONS {
        for name in ["written_plain", "written"] {
            database(&sandbox, name).await;
            client(&sandbox, name, TABLES).expect_code(0);
        }
        let before = state(&sandbox, "written");
        client(&sandbox, "written_plain", sql).expect_code(0);
        schema(&sandbox, &["apply", "--yes", "--accept", "temporary-table", "--database", "written", "-e", sql])
            .expect_code(0);
        let after = state(&sandbox, "written");
        assert_eq!(after, state(&sandbox, "written_plain"), "{what}");
        assert_ne!(after, before, "{what}");
    }
    // The client's own settings stay on its node, and leave the others another schema.
    client(&sandbox, "written_plain", "DROP DATABASE written_plain").expect_code(0);
    schema(&sandbox, &["verify"]).expect_code(0);
    Ok(())
}

async fn what_cannot_be_followed_is_refused() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "written_not").await;
    client(&sandbox, "written_not", TABLES).expect_code(0);
    let before = state(&sandbox, "written_not");
    for sql in [
        "BEGIN NOT ATOMIC DECLARE c CURSOR FOR SELECT 1; ALTER TABLE stock FORCE; END",
        "CALL nobody_made_it()",
        "UPDATE version SET at = NOW(); BEGIN NOT ATOMIC IF EXISTS (SELECT * FROM version WHERE at IS NOT NULL) THEN DROP TABLE stock; END IF; END",
        "EXECUTE IMMEDIATE 'SET SESSION wsrep_on = OFF'; ALTER TABLE stock ADD COLUMN x INT",
        "BEGIN NOT ATOMIC SET SESSION wsrep_on = ON; ALTER TABLE stock ADD COLUMN x INT; END",
    ] {
        schema(&sandbox, &["apply", "--yes", "--database", "written_not", "-e", sql]).expect_code(3);
        assert_eq!(state(&sandbox, "written_not"), before, "{sql}");
    }
    schema(&sandbox, &["verify"]).expect_code(0);
    Ok(())
}
