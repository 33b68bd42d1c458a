//! Folders, dumps and scripts as projects ship them and tools export them.

use galera_schema::sandbox::Error;

use crate::deadline::command;
use crate::folders::{Folder, assert_says, in_shop, value};
use crate::support::{Test, database, program, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, the_printed_lines_settle_a_folder),
        test!(Full, several_folders_are_one_history),
        test!(Full, attributes_of_liquibase_are_honoured_or_refused),
        test!(Full, a_dump_keeps_its_bytes),
        test!(Long, an_idempotent_script_runs_what_is_pending),
        test!(Full, guards_and_settings_run_as_in_the_client),
        test!(Full, stand_ins_of_views_are_no_tables),
    ]
}

async fn the_printed_lines_settle_a_folder() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let scale = "UPDATE room SET timeout = timeout * 60";
    let folder = Folder::of(&[
        ("1/room.sql", "CREATE TABLE room (id INT PRIMARY KEY, timeout INT); INSERT INTO room VALUES (1, 30)"),
        ("2/chat_mysql.sql", scale),
        ("2/chat_oracle.sql", scale),
        ("3/rollback_room.sql", "DROP TABLE room"),
        ("schema.sql", "DROP TABLE room"),
    ]);
    let refused = folder.apply(&sandbox, &["--yes"]).expect_code(3);
    let lines = refused.stderr.lines().filter_map(|line| Some(&line[line.find("clude = ")? - 2..]));
    let lines = Vec::from_iter(lines).join("\n");
    let config = sandbox.dir().join("selection.toml");
    let sandbox_config = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    std::fs::write(&config, format!("{sandbox_config}\n[migrations]\n{lines}\n")).unwrap();
    let mut apply = program();
    let ran = apply.arg("--config").arg(config).args(["apply", "-D", "shop", folder.path()]).output().unwrap();
    let said = String::from_utf8_lossy(&ran.stderr);
    assert!(ran.status.success() && said.contains("3/rollback_room.sql"), "{lines}\n{said}");
    assert_eq!(value(&sandbox, "select timeout from shop.room").await?, "1800");
    Ok(())
}

async fn several_folders_are_one_history() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let common = Folder::of(&[
        ("V1__post.sql", "CREATE TABLE post (id INT PRIMARY KEY)"),
        ("V3__title.sql", "ALTER TABLE post ADD title TEXT AFTER body"),
    ]);
    let vendor = Folder::of(&[("V2__body.sql", "ALTER TABLE post ADD body TEXT")]);
    common.apply(&sandbox, &[vendor.path()]).expect_code(0);
    assert_says(&vendor.apply(&sandbox, &[common.path()]).expect_code(0), &["Nothing is pending."]);
    assert_eq!(value(&sandbox, "select count(title) from shop.post").await?, "0");
    Ok(())
}

async fn attributes_of_liquibase_are_honoured_or_refused() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let log = "--liquibase formatted sql\n--changeset a:1 endDelimiter:/\nCREATE FUNCTION euros(c INT) RETURNS INT DETERMINISTIC\n\
               BEGIN\n  RETURN c / 100;\nEND\n/\n";
    let folder = Folder::of(&[("1_log.sql", log), ("master.yaml", "databaseChangeLog: []")]);
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["`master.yaml`"]);
    let may_fail = folder.write(("1_log.sql", &format!("{log}--changeset a:2 failOnError:false\nDROP TABLE gone;\n")));
    assert_says(&in_shop(&sandbox, &["apply", &may_fail]).expect_code(2), &["failOnError"]);
    in_shop(&sandbox, &["apply", &folder.write(("1_log.sql", log))]).expect_code(0);
    assert_eq!(value(&sandbox, "select shop.euros(300)").await?, "3");
    Ok(())
}

async fn a_dump_keeps_its_bytes() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let node = &sandbox.nodes()[0];
    let rows = "CREATE TABLE logo (id INT PRIMARY KEY, name TEXT, image BLOB); INSERT INTO logo SELECT 1, 'Café', \
                UNHEX(GROUP_CONCAT(LPAD(HEX(seq), 2, 0) SEPARATOR '')) FROM seq_0_to_255";
    node.execute_in("shop", rows).await?;
    let content = "select concat(name, hex(image)) from shop.logo";
    let (before, folder) = (value(&sandbox, content).await?, Folder::of(&[]));
    let file = folder.write(("dump.sql", ""));
    let mut dump = command("/usr/bin/mariadb-dump");
    assert!(
        dump.env("MYSQL_HOME", node.client_home()).args(["shop", "--result-file", &file]).status().unwrap().success()
    );
    database(&sandbox, "shop").await;
    in_shop(&sandbox, &["apply", "--yes", &file]).expect_code(0);
    assert_eq!(value(&sandbox, content).await?, before);
    Ok(())
}

/// The form of `dotnet ef migrations script --idempotent`.
fn idempotent_script(migrations: &[&[&str]]) -> String {
    let mut script = "CREATE TABLE IF NOT EXISTS `__EFMigrationsHistory` (`id` VARCHAR(150), `v` TEXT, CONSTRAINT `PK` PRIMARY KEY (`id`));\n".to_owned();
    for (number, statements) in migrations.iter().enumerate() {
        script += "START TRANSACTION;\n";
        let record = format!("INSERT INTO `__EFMigrationsHistory` (`id`, `v`) VALUES ('m{number}', '9.0')");
        for statement in statements.iter().copied().chain([record.as_str()]) {
            script += &format!(
                "DROP PROCEDURE IF EXISTS step;\nDELIMITER //\nCREATE PROCEDURE step()\nBEGIN\n  IF NOT EXISTS(SELECT 1 FROM `__EFMigrationsHistory` \
                 WHERE `id` = 'm{number}') THEN\n    {statement};\n  END IF;\nEND //\nDELIMITER ;\nCALL step();\nDROP PROCEDURE step;\n"
            );
        }
        script += "COMMIT;\n";
    }
    script
}

async fn an_idempotent_script_runs_what_is_pending() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let migrations: [&[&str]; 4] = [
        &["CREATE TABLE item (id INT PRIMARY KEY, n INT)", "INSERT INTO item VALUES (1, 1)"],
        &["ALTER TABLE item ADD a INT"],
        &["UPDATE item SET n = n + 1 WHERE id = 1; SELECT ROW_COUNT()", "ALTER TABLE item ADD b INT DEFAULT 5"],
        &["ALTER TABLE item ADD c INT DEFAULT 7"],
    ];
    let folder = Folder::of(&[]);
    for count in [2, 4] {
        let file = folder.write(("script.sql", &idempotent_script(&migrations[..count])));
        in_shop(&sandbox, &["apply", &file]).expect_code(0);
    }
    let file = folder.write(("script.sql", &idempotent_script(&migrations)));
    let plan = in_shop(&sandbox, &["plan", &file, "--accept=run-again"]).expect_code(0);
    assert!(!plan.stdout.contains("1205"), "{}", plan.stdout);
    in_shop(&sandbox, &["apply", &file, "--accept=run-again"]).expect_code(0);
    assert_eq!(
        value(&sandbox, "select concat(n, b, c, (select count(*) from shop.__EFMigrationsHistory)) from shop.item")
            .await?,
        "2574"
    );
    Ok(())
}

async fn guards_and_settings_run_as_in_the_client() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", "CREATE TABLE level (n INT PRIMARY KEY) SELECT 7 n").await?;
    let guarded = "BEGIN NOT ATOMIC IF (SELECT n FROM level) = 7 THEN ALTER TABLE level ADD a INT; UPDATE level SET n = 8; ELSE \
                   SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'needs level 7'; END IF; END";
    in_shop(&sandbox, &["apply", "--yes", "-e", guarded]).expect_code(0);
    assert_says(&in_shop(&sandbox, &["apply", "--yes", "-e", guarded]).expect_code(3), &["needs level 7"]);
    let script = "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED; --why\nSET NAMES binary; CREATE TABLE visit (id INT \
                  PRIMARY KEY COMMENT 'numéro', kind ENUM('été') DEFAULT 'été') CHARSET=utf8mb4; INSERT INTO visit (id) VALUES \
                  (@@tx_isolation = 'READ-COMMITTED'); SELECT ROW_COUNT()";
    in_shop(&sandbox, &["apply", "-e", script]).expect_code(0);
    assert_eq!(value(&sandbox, "select concat(id, kind) from shop.visit").await?, "1été");
    let misread = "SET NAMES binary; CREATE TABLE old (kind ENUM('été') PRIMARY KEY) CHARSET=latin1";
    in_shop(&sandbox, &["apply", "-e", misread]).expect_code(3);
    Ok(())
}

async fn stand_ins_of_views_are_no_tables() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let (table, stand_in) = ("CREATE TABLE bill (id INT PRIMARY KEY);", "CREATE TABLE due (id INT) ENGINE=MyISAM;");
    let view = "DROP TABLE IF EXISTS due; DROP VIEW IF EXISTS due; CREATE VIEW due AS SELECT id FROM bill;";
    in_shop(&sandbox, &["apply", "-e", &format!("{table}{view}")]).expect_code(0);
    for files in [
        &[("export.sql", &*format!("{table} SHOW WARNINGS; {stand_in} {view}"))][..],
        &[("shop.bill-schema.sql", table), ("shop.due-schema.sql", stand_in), ("shop.due-schema-view.sql", view)],
    ] {
        schema(&sandbox, &["diff", "-D", "shop", Folder::of(files).path()]).expect_code(0);
    }
    Ok(())
}
