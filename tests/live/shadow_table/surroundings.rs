//! What stands around a table, where a case of the referee cannot show it: accounts, settings, and a swap back.

use galera_schema::sandbox::{Error, Options, Scoped, Shape};

use super::tripwire::{End, Tripwire};
use super::{apply, is_swap, keeping, loaded, schema_under};
use crate::folders::{assert_says, value};
use crate::referee::snapshot::Snapshot;
use crate::servers::{NEXT_SERIES, fetched};
use crate::support::{Need, Test, all_caught_up, schema, shared};

pub fn tests() -> Vec<Test> {
    let next_series = Need { what: "the next series from Debian's archive", is_met: || fetched(NEXT_SERIES).is_some() };
    vec![
        test!(Full, privileges_by_a_role_do_not_make_a_definer),
        test!(Quick, the_definer_of_a_mirror_is_checked_and_named),
        test!(Full, settings_that_concern_the_mirror_are_in_the_plan),
        test!(Long, a_swap_back_keeps_fractions_and_names_outside_ascii),
        test!(Full, the_old_table_holds_no_parent_after_the_swap),
        test!(Full, update_of_a_column_stays_in_its_trigger).needs(next_series),
        test!(Long, audited_queries_need_consent_from_11_2).needs(next_series),
    ]
}

const TABLE: &str = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, n INT)";
const WIDEN: &str = "ALTER TABLE t MODIFY n BIGINT";

/// The run dies with its RENAME, so the old table still has the children that a client then deletes from the new one.
async fn the_old_table_holds_no_parent_after_the_swap() -> Result<(), Error> {
    const TABLES: &str = "CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1), (2);
        CREATE TABLE q LIKE p; INSERT INTO q VALUES (1), (2); CREATE TABLE t (id INT PRIMARY KEY, p INT, q INT, n INT,
        CONSTRAINT to_p FOREIGN KEY (p) REFERENCES p (id), CONSTRAINT to_q FOREIGN KEY (q) REFERENCES q (id) ON DELETE CASCADE);
        INSERT INTO t VALUES (1, 1, 1, 0), (2, 2, 2, 0)";
    const CASCADE: &str = "ALTER TABLE t DROP FOREIGN KEY to_p;
        ALTER TABLE t ADD CONSTRAINT to_p FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE";
    const RULES: &str = "SELECT GROUP_CONCAT(constraint_name, ' ', update_rule, ' ', delete_rule ORDER BY constraint_name) FROM \
        information_schema.referential_constraints WHERE constraint_schema = 'st_parent'";
    let sandbox = shared().await;
    for (sql, on_delete) in [(WIDEN, "RESTRICT"), (CASCADE, "CASCADE")] {
        loaded(&sandbox, "st_parent", TABLES).await;
        let wire = Tripwire::before(&sandbox).await;
        assert!(matches!(wire.run(&apply("st_parent", sql), |step| is_swap(&step.sql)).await, End::Killed(_)));
        all_caught_up(&sandbox).await;
        let writes = "DELETE FROM t WHERE id = 1; DELETE FROM p WHERE id = 1; UPDATE q SET id = 9 WHERE id = 1";
        sandbox.nodes()[0].execute_in("st_parent", writes).await?;
        let in_use = sandbox.nodes()[0].execute_in("st_parent", "UPDATE q SET id = 8 WHERE id = 2").await;
        assert!(in_use.is_err_and(|error| error.to_string().contains("foreign key constraint fails")));
        wire.finish(&["resume"]).await;
        assert_eq!(value(&sandbox, RULES).await?, format!("to_p RESTRICT {on_delete},to_q RESTRICT CASCADE"));
    }
    Ok(())
}

async fn the_definer_of_a_mirror_is_checked_and_named() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    loaded(&sandbox, "st_definer", &format!("CREATE USER lasting ACCOUNT LOCK; {TABLE}")).await;
    let change = [&keeping("1h", "st_definer", WIDEN)[..], &["--yes"]].concat();
    assert_says(&schema(&sandbox, &[&change[..], &["--dry-run"]].concat()), &["The account 'schema'@", "`definer`"]);
    let run = || schema_under(&sandbox, "definer = \"lasting@%\"", &change);
    assert_says(&run().expect_code(3), &["lasting@%, lacks DELETE"]);
    loaded(
        &sandbox,
        "st_definer",
        &format!("GRANT DELETE, INSERT, SELECT, TRIGGER, UPDATE ON st_definer.* TO lasting; {TABLE}"),
    )
    .await;
    assert_says(&run().expect_code(0), &["The account lasting@% must keep its privileges"]);
    let write = "INSERT INTO st_definer.t (n) VALUES (1)";
    node.execute(write).await?;
    for (harm, said) in
        [("REVOKE INSERT ON st_definer.* FROM lasting", "lacks INSERT"), ("DROP USER lasting", "does not exist")]
    {
        node.execute(harm).await?;
        assert!(node.execute(write).await.is_err());
        assert_says(&schema(&sandbox, &["status"]), &["Writes to st_definer.t fail", said]);
    }
    schema(&sandbox, &["purge", "--yes", "st_definer.t"]).expect_code(0);
    node.execute(write).await
}

/// The triggers of such an account would fail every write of the application.
async fn privileges_by_a_role_do_not_make_a_definer() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    let password = std::fs::read_to_string(sandbox.password_file()).unwrap();
    let account = format!(
        "CREATE ROLE dba; GRANT ALL ON *.* TO dba; GRANT dba TO member IDENTIFIED BY '{}'; SET DEFAULT ROLE dba FOR member",
        password.trim()
    );
    loaded(&sandbox, "st_role", &format!("{account}; {TABLE}")).await;
    let change = [&apply("st_role", WIDEN)[..], &["--user", "member"]].concat();
    assert_says(&schema(&sandbox, &change).expect_code(3), &["Roles do not count"]);
    schema_under(&sandbox, "definer = \"dba\"", &[&change[..], &["--keep-old", "1h"]].concat()).expect_code(0);
    node.execute_in("st_role", "INSERT INTO t (n) VALUES (1)").await?;
    node.execute_in("st_role", "CREATE DEFINER = member TRIGGER own BEFORE INSERT ON t FOR EACH ROW DO 1").await?;
    assert!(node.execute_in("st_role", "INSERT INTO t (n) VALUES (2)").await.is_err());
    node.execute("DROP USER member; DROP ROLE dba").await
}

async fn settings_that_concern_the_mirror_are_in_the_plan() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_settings", TABLE).await;
    for (name, setting, code, said) in [
        ("innodb_snapshot_isolation", "ON", 0, "error 1020"),
        ("slave_run_triggers_for_rbr", "ENFORCE", 3, "fires them again"),
    ] {
        sandbox.nodes()[2].execute(&format!("SET GLOBAL {name} = {setting}")).await?;
        let plan = schema(&sandbox, &[&apply("st_settings", WIDEN)[..], &["--dry-run"]].concat());
        sandbox.nodes()[2].execute(&format!("SET GLOBAL {name} = DEFAULT")).await?;
        assert_says(&plan.expect_code(code), &[said]);
    }
    Ok(())
}

async fn a_swap_back_keeps_fractions_and_names_outside_ascii() -> Result<(), Error> {
    const NAME: &str = "st_Büro 2";
    const TABLES: &str = "CREATE TABLE клиент (id INT PRIMARY KEY, n INT, at TIMESTAMP(3) NULL ON UPDATE NOW(3));
        CREATE TABLE aufträge (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES клиент (id) ON DELETE CASCADE);
        INSERT INTO клиент SELECT seq, 0, '2020-01-01 01:01:01.5' FROM seq_1_to_3; INSERT INTO aufträge VALUES (3);
        CREATE TRIGGER `st_Büro 2`.zählt BEFORE INSERT ON `st_Büro 2`.клиент FOR EACH ROW SET NEW.n = 1";
    const WRITES: &str =
        "UPDATE клиент SET n = 0 WHERE id = 1; UPDATE клиент SET at = '2020-01-01 01:01:01' WHERE id = 2;
        DELETE FROM клиент WHERE id = 3; INSERT INTO клиент (id) VALUES (4); INSERT INTO aufträge VALUES (4)";
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    loaded(&sandbox, NAME, &format!("{TABLES}; {WRITES}")).await;
    let expected = Snapshot::with_surroundings(node, NAME, &[]).await.unwrap();
    loaded(&sandbox, NAME, TABLES).await;
    schema(&sandbox, &keeping("1h", NAME, "ALTER TABLE клиент MODIFY n BIGINT")).expect_code(0);
    node.execute(&format!("USE `{NAME}`; {WRITES}")).await?;
    assert_says(&schema(&sandbox, &["revert", "--yes", "-v"]).expect_code(0), &["galera_schema_old_k"]);
    assert_eq!(Snapshot::with_surroundings(node, NAME, &[]).await.unwrap().unlike(&expected), [""; 0]);
    Ok(())
}

async fn update_of_a_column_stays_in_its_trigger() -> Result<(), Error> {
    let options =
        Options { nodes: 1, shapes: vec![Shape::NoBalancer], server_dir: fetched(NEXT_SERIES), ..Options::default() };
    let sandbox = Scoped::up("update-of", &options).await?;
    let tables = "CREATE TABLE t (id INT PRIMARY KEY, n INT, price INT, edits INT); INSERT INTO t VALUES (1, 0, 0, 0);
        CREATE TRIGGER counts BEFORE UPDATE OF price ON t FOR EACH ROW SET NEW.edits = OLD.edits + 1";
    loaded(&sandbox, "st_of", tables).await;
    schema(&sandbox, &apply("st_of", WIDEN)).expect_code(0);
    sandbox.nodes()[0].execute_in("st_of", "UPDATE t SET n = 1; UPDATE t SET price = 1").await?;
    assert_eq!(value(&sandbox, "SELECT edits FROM st_of.t").await?, "1");
    Ok(())
}

async fn audited_queries_need_consent_from_11_2() -> Result<(), Error> {
    let options =
        Options { nodes: 1, shapes: vec![Shape::NoBalancer], server_dir: fetched(NEXT_SERIES), ..Options::default() };
    let sandbox = Scoped::up("audit", &options).await?;
    loaded(&sandbox, "st_audit", &format!("{TABLE}; INSTALL SONAME 'server_audit'")).await;
    let copy = |more: &[&str]| schema(&sandbox, &[&apply("st_audit", WIDEN)[..], more].concat());
    for (logging, events, code) in [(0, "QUERY", 0), (1, "CONNECT", 0), (1, "", 3), (1, "CONNECT,QUERY_DDL", 3)] {
        let set = format!("SET GLOBAL server_audit_logging = {logging}, server_audit_events = '{events}'");
        sandbox.nodes()[0].execute(&set).await?;
        copy(&["--dry-run"]).expect_code(code);
    }
    assert_says(&copy(&["--yes"]).expect_code(3), &["server_audit_events", "--accept audit-crash"]);
    schema(&sandbox, &["apply", "--yes", "-e", "ALTER TABLE st_audit.t ADD m INT"]).expect_code(0);
    copy(&["--yes", "--accept", "audit-crash"]).expect_code(0);
    Ok(())
}
