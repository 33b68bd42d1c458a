//! A DBA's larger jobs: a vendor's upgrade, a conversion to utf8mb4, a wider key, and the revert of one tenant.

use galera_schema::sandbox::{Error, Sandbox};

use crate::folders::{Folder, assert_says, in_shop, value};
use crate::resume::quick_config;
use crate::support::{Test, all_caught_up, database, program, schema, schema_with, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_deploy_is_held_and_reported),
        test!(Full, a_database_converts_to_utf8mb4),
        test!(Full, a_conversion_keeps_the_index_of_a_foreign_key_for_its_revert),
        test!(Full, a_proposed_script_is_written_and_runs),
        test!(Full, a_proposed_script_serves_all_tenants),
        test!(Long, a_report_counts_rejected_writes),
        test!(Full, one_tenant_is_reverted),
        test!(Long, a_replaced_table_is_no_alarm),
    ]
}

async fn shop(sandbox: &Sandbox, sql: &str) -> Result<(), Error> {
    database(sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", sql).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

async fn a_deploy_is_held_and_reported() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "CREATE TABLE t (id INT PRIMARY KEY, old INT); INSERT INTO t VALUES (1, 7)").await?;
    let unmatched = in_shop(&sandbox, &["apply", "--hold-before", "swap", "-e", "ALTER TABLE t ADD a INT"]);
    assert_says(&unmatched.expect_code(3), &["no such step"]);

    let config = quick_config(&sandbox);
    let mut migrate = program();
    migrate.arg("--config").arg(config.path()).args(["migrate", "-q", "--yes", "--hold-before", "data-loss", "--"]);
    migrate.arg("/usr/bin/mariadb").arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
    migrate.args(["-h{host}", "-P{port}", "shop", "-e", "ALTER TABLE t ADD added INT; ALTER TABLE t DROP old"]);
    let deploy = std::thread::spawn(move || migrate.status().unwrap());
    until("the deploy is held", async || schema(&sandbox, &["status"]).stdout.contains("Held before")).await;
    assert_eq!(value(&sandbox, "SELECT old FROM shop.t WHERE added IS NULL").await?, "7");
    schema_with(config.path(), &["resume", "--yes"]).expect_code(0);
    assert!(deploy.join().unwrap().success());
    let page = schema(&sandbox, &["report"]).expect_code(0);
    assert_says(&page, &["2 statements of the tool", "ADD added INT", "DROP old", "Longest stall"]);
    Ok(())
}

async fn a_database_converts_to_utf8mb4() -> Result<(), Error> {
    const TABLES: &str = "ALTER DATABASE shop CHARACTER SET latin1;
        CREATE TABLE a (code VARCHAR(20) PRIMARY KEY);
        CREATE TABLE m (id INT PRIMARY KEY, token CHAR(4) COLLATE latin1_bin, name TEXT COLLATE utf8mb3_unicode_ci, raw BLOB);
        CREATE TABLE z (id INT PRIMARY KEY, code VARCHAR(20), CONSTRAINT fk FOREIGN KEY (code) REFERENCES a (code));
        INSERT INTO m VALUES (1, _latin1 x'E4', 'n', x'E4')";
    let sandbox = shared().await;
    shop(&sandbox, TABLES).await?;
    let plan = in_shop(&sandbox, &["plan", "--to-utf8mb4", "--format", "json"]).expect_code(0);
    let plan: serde_json::Value = serde_json::from_str(&plan.stdout).unwrap();
    let objects = plan["statements"].as_array().unwrap().iter().filter_map(|it| it["object"].as_str());
    assert_eq!(objects.take(2).collect::<Vec<_>>(), ["shop.m", "shop.z"], "the key is dropped after the other table");
    in_shop(&sandbox, &["apply", "--yes", "--to-utf8mb4"]).expect_code(0);
    let collations = "SELECT GROUP_CONCAT(collation_name ORDER BY table_name, ordinal_position) FROM information_schema.columns \
                      WHERE table_schema = 'shop'";
    assert_eq!(
        value(&sandbox, collations).await?,
        "utf8mb4_general_ci,utf8mb4_bin,utf8mb4_unicode_ci,utf8mb4_general_ci"
    );
    let rest = "SELECT CONCAT_WS(' ', HEX(token), HEX(raw), default_character_set_name) FROM shop.m, information_schema.schemata \
                WHERE schema_name = 'shop'";
    assert_eq!(value(&sandbox, rest).await?, "C3A4 E4 utf8mb4");
    let again = in_shop(&sandbox, &["apply", "--to-utf8mb4"]).expect_code(0);
    assert!(!again.stdout.contains("Done"), "{}", again.stdout);
    Ok(())
}

async fn a_conversion_keeps_the_index_of_a_foreign_key_for_its_revert() -> Result<(), Error> {
    const TABLES: &str = "ALTER DATABASE shop CHARACTER SET latin1; CREATE TABLE p (code CHAR(2) PRIMARY KEY);
        CREATE TABLE c (id INT PRIMARY KEY, c CHAR(2), FOREIGN KEY (c) REFERENCES p (code))";
    let sandbox = shared().await;
    shop(&sandbox, TABLES).await?;
    in_shop(&sandbox, &["apply", "--yes", "--to-utf8mb4"]).expect_code(0);
    schema(&sandbox, &["revert", "--yes", "--accept", "partial-revert"]).expect_code(0);
    let indexed = "SELECT CONCAT(index_name, ' ', character_set_name) FROM information_schema.statistics JOIN \
                   information_schema.columns USING (table_schema, table_name, column_name) WHERE table_schema = 'shop' AND \
                   column_name = 'c'";
    assert_eq!(value(&sandbox, indexed).await?, "c latin1");
    Ok(())
}

async fn a_proposed_script_is_written_and_runs() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p (id))")
        .await?;
    let (widen, folder) = (["apply", "-e", "ALTER TABLE p MODIFY id BIGINT"], Folder::of(&[]));
    assert!(in_shop(&sandbox, &widen).expect_code(3).next_command().ends_with("--write-script together.sql"));
    let file = format!("{}/together.sql", folder.path());
    let write = || in_shop(&sandbox, &[&widen[..], &["--write-script", &file]].concat());
    write().expect_code(3).follow_next().expect_code(0);
    assert_says(&write().expect_code(2), &["exists already"]);
    in_shop(&sandbox, &["apply", "--yes", &file]).expect_code(0);
    let wide = "SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'shop' AND data_type = 'bigint'";
    assert_eq!(value(&sandbox, wide).await?, "2");
    Ok(())
}

async fn a_proposed_script_serves_all_tenants() -> Result<(), Error> {
    let sandbox = shared().await;
    for name in ["ws_a", "ws_b"] {
        database(&sandbox, name).await;
        let tables =
            "CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p (id))";
        sandbox.nodes()[0].execute_in(name, tables).await?;
    }
    all_caught_up(&sandbox).await;
    let folder = Folder::of(&[]);
    let file = format!("{}/together.sql", folder.path());
    let widen = ["plan", "--databases", "ws_*", "-e", "ALTER TABLE p MODIFY id BIGINT", "--write-script", &file];
    let written = schema(&sandbox, &widen).expect_code(3);
    assert!(written.next_command().contains("--databases 'ws_*'"), "{}", written.stderr);
    assert!(!std::fs::read_to_string(&file).unwrap().contains("ws_"));
    written.follow_next().expect_code(0);
    Ok(())
}

async fn a_report_counts_rejected_writes() -> Result<(), Error> {
    let sandbox = shared().await;
    let rows = "INSERT INTO t SELECT seq, seq FROM seq_1_to_60000; ANALYZE TABLE t";
    shop(&sandbox, &format!("CREATE TABLE t (id INT PRIMARY KEY, v BIGINT); {rows}")).await?;
    let double = ["apply", "--yes", "--accept", "writes-rejected", "-e", "UPDATE t SET v = v * 2"];
    in_shop(&sandbox, &double).expect_code(0);
    assert_says(&schema(&sandbox, &["report"]).expect_code(0), &["Writes were rejected for"]);
    Ok(())
}

async fn one_tenant_is_reverted() -> Result<(), Error> {
    let sandbox = shared().await;
    for name in ["rv_a", "rv_b", "rv_c"] {
        database(&sandbox, name).await;
    }
    let folder = Folder::of(&[("V1__t.sql", "CREATE TABLE t (id INT PRIMARY KEY)")]);
    let deploy = || schema(&sandbox, &["apply", "--yes", "--databases", "rv_*", folder.path()]).expect_code(0);
    let changed = async || {
        let query = "SELECT IFNULL(GROUP_CONCAT(table_schema ORDER BY table_schema), '') FROM information_schema.columns WHERE \
                     table_schema LIKE 'rv\\_%' AND column_name = 'added'";
        value(&sandbox, query).await.unwrap()
    };
    let revert = |more: &[&str]| schema(&sandbox, &[&["revert", "--yes"], more].concat());
    deploy();
    folder.write(("V2__added.sql", "ALTER TABLE t ADD added INT"));
    deploy();
    let run = value(&sandbox, "SELECT id FROM galera_schema.run ORDER BY token DESC LIMIT 1").await?;
    revert(&[&run, "--database", "other"]).expect_code(2);
    revert(&["--database", "rv_b"]).expect_code(0);
    assert_eq!(changed().await, "rv_a,rv_c");
    assert_says(&schema(&sandbox, &["history", &run]), &["partly reverted", "Not reverted in rv_a"]);
    assert_says(&revert(&[&run, "--database", "rv_b"]).expect_code(3), &["already"]);
    assert_says(&schema(&sandbox, &["apply", "-D", "rv_a", folder.path()]).expect_code(0), &["Nothing is pending"]);
    revert(&[&run]).expect_code(0);
    assert_eq!(changed().await, "");
    deploy();
    assert_eq!(changed().await, "rv_a,rv_b,rv_c");
    Ok(())
}

async fn a_replaced_table_is_no_alarm() -> Result<(), Error> {
    let sandbox = shared().await;
    let rows = "INSERT INTO t SELECT seq, seq, REPEAT('x', 900) FROM seq_1_to_40000; ANALYZE TABLE t";
    shop(&sandbox, &format!("CREATE TABLE t (id INT PRIMARY KEY, v INT, pad VARCHAR(900)); {rows}")).await?;
    let widen =
        ["apply", "--yes", "--method", "shadow-table", "--keep-old", "30m", "-e", "ALTER TABLE t MODIFY v BIGINT"];
    in_shop(&sandbox, &widen).expect_code(0);
    schema(&sandbox, &["revert", "--yes"]).expect_code(0);
    assert_says(&schema(&sandbox, &["status"]), &["The replaced table waits"]);
    schema(&sandbox, &["purge", "--yes"]).expect_code(0);
    Ok(())
}
