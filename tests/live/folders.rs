//! Folders of migrations: each file runs once in each database.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use galera_schema::sandbox::{Error, Sandbox};
use serde_json::Value;
use tempfile::TempDir;

use crate::running::assert_all_home;
use crate::support::{Ran, Test, database, program, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, each_file_runs_once),
        test!(Quick, a_file_ends_its_session_and_names_what_it_leaves_out),
        test!(Full, what_needs_a_word_is_refused),
        test!(Full, the_listing_explains_each_file),
        test!(Quick, a_database_is_taken_over),
        test!(Full, a_folder_may_hold_one_release_at_a_time),
        test!(Full, a_baseline_is_named_by_its_folder),
        test!(Quick, history_is_never_replayed),
        test!(Full, files_with_only_their_own_tables_need_no_flag),
        test!(Quick, a_folder_lives_beside_a_framework),
        test!(Quick, a_changelog_grows),
        test!(Full, a_named_file_that_has_run_is_named),
        test!(Full, an_aborted_run_records_what_stays),
        test!(Long, killed_at_twenty_moments),
        test!(Long, tenants_share_the_drains),
        test!(Quick, each_tenant_has_a_session_of_its_own),
    ]
}

const COUPONS: (&str, &str) =
    ("V1__coupons.sql", "CREATE TABLE coupon (id INT PRIMARY KEY, credit INT);\nINSERT INTO coupon VALUES (1, 100);\n");
const BONUS: (&str, &str) = ("V2__bonus.sql", "UPDATE coupon SET credit = credit + 10;\n");
const DOUBLE: (&str, &str) = ("V10__double.sql", "UPDATE coupon SET credit = credit * 2;\n");

/// Begins a folder of new changes in a database that has tables.
pub const ALL_NEW: &str = "--accept=none-applied";

pub struct Folder(TempDir);

impl Folder {
    pub fn of(files: &[(&str, &str)]) -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        files.iter().for_each(|file| drop(folder.write(*file)));
        folder
    }

    pub fn write(&self, (name, text): (&str, &str)) -> String {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    pub fn path(&self) -> &str {
        self.0.path().to_str().unwrap()
    }

    pub fn apply(&self, sandbox: &Sandbox, options: &[&str]) -> Ran {
        in_shop(sandbox, &[&["apply", self.path()], options].concat())
    }
}

pub fn in_shop(sandbox: &Sandbox, arguments: &[&str]) -> Ran {
    schema(sandbox, &[arguments, &["--database", "shop"]].concat())
}

pub async fn value(sandbox: &Sandbox, query: &str) -> Result<String, Error> {
    let sql = format!("set statement wsrep_sync_wait = 1 for {query}");
    Ok(sandbox.nodes()[0].value(&sql).await?.unwrap_or_default())
}

async fn credit(sandbox: &Sandbox) -> Result<String, Error> {
    value(sandbox, "select credit from shop.coupon").await
}

#[track_caller]
pub fn assert_says(ran: &Ran, words: &[&str]) {
    let said = format!("{}{}", ran.stdout, ran.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.iter().all(|word| said.contains(word)), "{words:?} in:\n{}{}", ran.stdout, ran.stderr);
}

async fn each_file_runs_once() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let folder = Folder::of(&[COUPONS, BONUS, DOUBLE]);
    let plan = in_shop(&sandbox, &["plan", folder.path()]).expect_code(0);
    assert_says(&plan, &["Pending in shop: V1__coupons.sql, V2__bonus.sql, V10__double.sql."]);
    folder.apply(&sandbox, &[]).expect_code(0);
    folder.write((BONUS.0, &BONUS.1.replace('\n', "\r\n")));
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    assert_eq!(credit(&sandbox).await?, "220");

    // A saved plan is good for one run.
    let saved = sandbox.dir().join("folder-plan.json");
    let saved = saved.to_str().unwrap();
    folder.write(("V11__again.sql", BONUS.1));
    in_shop(&sandbox, &["plan", folder.path(), "--out", saved]).expect_code(0);
    schema(&sandbox, &["apply", "--plan", saved]).expect_code(0);
    assert_says(&schema(&sandbox, &["apply", "--plan", saved]).expect_code(3), &["stale", "V11__again.sql"]);
    assert_eq!(credit(&sandbox).await?, "230");

    folder.write(("V12__nothing.sql", "-- This release needs no change.\n"));
    in_shop(&sandbox, &["plan", folder.path(), "--out", saved]).expect_code(0);
    schema(&sandbox, &["apply", "--plan", saved]).expect_code(0);
    let plan = in_shop(&sandbox, &["plan", folder.path(), "--format", "json"]).expect_code(0);
    let plan: Value = serde_json::from_str(&plan.stdout).unwrap();
    assert_eq!((&plan["statements"], &plan["files"]), (&Value::Array(Vec::new()), &Value::Null));
    let records = "select group_concat(name order by step, place) from shop.galera_schema_history";
    assert_eq!(
        value(&sandbox, records).await?,
        "V1__coupons.sql,V2__bonus.sql,V10__double.sql,V11__again.sql,V12__nothing.sql"
    );

    folder.write(("U11__again.sql", "UPDATE coupon SET credit = 0"));
    in_shop(&sandbox, &["apply", "--down", &format!("{}/V11__again.sql", folder.path())]).expect_code(0);
    folder.apply(&sandbox, &["--accept", "out-of-order"]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "10");
    Ok(())
}

async fn a_file_ends_its_session_and_names_what_it_leaves_out() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let open = format!("SET autocommit = 0;\n{}", BONUS.1);
    let both = format!("-- Up\n{}-- Down\nDROP TABLE coupon;\n", DOUBLE.1);
    let folder = Folder::of(&[("1_a.sql", COUPONS.1), ("2_b.sql", &open), ("3_c.sql", "COMMIT;"), ("4_d.sql", &both)]);
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["2_b.sql:2", "has no COMMIT"]);
    folder.write(("2_b.sql", &format!("{open}COMMIT;")));
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["4_d.sql: 1 statement of the other direction"]);
    assert_eq!(credit(&sandbox).await?, "220");

    // A file that is recorded as applied is not read for marks again.
    folder.write(("5_e.sql", "DO 1;\n-- Rollback:\nDROP TABLE coupon;\n"));
    folder.apply(&sandbox, &[]).expect_code(2);
    folder.apply(&sandbox, &["--framework", "comments"]).expect_code(0);
    folder.write(("6_f.sql", BONUS.1));
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "230");
    Ok(())
}

async fn what_needs_a_word_is_refused() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let node = &sandbox.nodes()[0];
    node.execute_in("shop", &format!("{} create table flyway_schema_history (id int primary key)", COUPONS.1)).await?;
    let folder = Folder::of(&[COUPONS, DOUBLE]);
    let refused = |words: &[&str]| assert_says(&folder.apply(&sandbox, &[]).expect_code(3), words);
    refused(&["flyway_schema_history", "schema migrate"]);
    node.execute("drop table shop.flyway_schema_history").await?;
    folder.apply(&sandbox, &["--baseline", COUPONS.0]).expect_code(0);

    folder.write((DOUBLE.0, "UPDATE coupon SET credit = credit * 3;"));
    refused(&["V10__double.sql", "was edited"]);
    folder.write(DOUBLE);
    let twin = folder.write(("V10.0__twin.sql", BONUS.1));
    refused(&["V10__double.sql", "V10.0__twin.sql", "same version"]);
    std::fs::remove_file(twin).unwrap();
    folder.write(BONUS);
    refused(&["V2__bonus.sql", "--accept out-of-order"]);
    assert_eq!(credit(&sandbox).await?, "200");
    folder.apply(&sandbox, &["--accept", "out-of-order"]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "210");

    folder.write(("V11__notes.sql", "CREATE TABLE note (id INT PRIMARY KEY)"));
    folder.apply(&sandbox, &[]).expect_code(0);
    database(&sandbox, "shop").await;
    refused(&["has no table", "--accept start-over"]);
    folder.apply(&sandbox, &["--accept", "start-over"]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "220");
    assert_says(&schema(&sandbox, &["apply", folder.path()]).expect_code(2), &["--database"]);
    Ok(())
}

/// Each file with its state, as `schema migrations` has them.
fn listing(sandbox: &Sandbox, folder: &Folder) -> String {
    let ran = in_shop(sandbox, &["migrations", folder.path(), "--format", "json"]).expect_code(0);
    let listed: Value = serde_json::from_str(&ran.stdout).unwrap();
    let line = |it: &Value| format!("{} {}", it["file"].as_str().unwrap(), it["state"].as_str().unwrap());
    Vec::from_iter(listed["files"].as_array().unwrap().iter().map(line)).join(", ")
}

async fn the_listing_explains_each_file() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let folder = Folder::of(&[COUPONS, BONUS]);
    folder.apply(&sandbox, &[]).expect_code(0);
    folder.write(DOUBLE);
    assert_eq!(listing(&sandbox, &folder), "V1__coupons.sql applied, V2__bonus.sql applied, V10__double.sql pending");
    assert_says(&in_shop(&sandbox, &["migrations", folder.path()]), &["V2__bonus.sql applied 20", "UTC, run"]);

    std::fs::remove_file(folder.write(BONUS)).unwrap();
    folder.write(("V11__bonus.sql", BONUS.1));
    let renumbered =
        "V2__bonus.sql missing, V1__coupons.sql applied, V10__double.sql pending, V11__bonus.sql renumbered";
    assert_eq!(listing(&sandbox, &folder), renumbered);
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["V2__bonus.sql", "--accept renumbered-file"]);
    folder.apply(&sandbox, &["--accept", "renumbered-file"]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "220");

    folder.write((DOUBLE.0, "DO 1"));
    assert_eq!(listing(&sandbox, &folder), "V1__coupons.sql applied, V10__double.sql edited, V11__bonus.sql baseline");
    Ok(())
}

async fn a_database_is_taken_over() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let (node, folder) = (&sandbox.nodes()[0], Folder::of(&[COUPONS, BONUS, DOUBLE]));
    node.execute_in("shop", &format!("{}{}", COUPONS.1, BONUS.1)).await?;
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["no record of this folder", "--baseline"]);
    let history = "CREATE TABLE flyway_schema_history (installed_rank INT PRIMARY KEY, version TEXT, type TEXT, script TEXT, success BOOL);
        INSERT INTO flyway_schema_history VALUES (1, '1', 'BASELINE', '', 1), (2, '2', 'SQL', 'V2__bonus.sql', 0)";
    node.execute_in("shop", history).await?;
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["`--baseline FILE`"]);
    assert_says(&folder.apply(&sandbox, &["--take-over"]).expect_code(3), &["`2` as failed"]);
    node.execute("UPDATE shop.flyway_schema_history SET success = 1").await?;
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["--take-over"]);
    folder.apply(&sandbox, &["--take-over"]).expect_code(0);
    folder.write(("V11__again.sql", "UPDATE coupon SET credit = credit + 1"));
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "221");
    Ok(())
}

async fn a_folder_may_hold_one_release_at_a_time() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    Folder::of(&[COUPONS, BONUS]).apply(&sandbox, &[]).expect_code(0);
    Folder::of(&[DOUBLE]).apply(&sandbox, &[]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "220");
    Ok(())
}

async fn a_baseline_is_named_by_its_folder() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", &format!("{}{}", COUPONS.1, BONUS.1)).await?;
    let folder = Folder::of(&[]);
    for (name, sql) in [("0_init", COUPONS.1), ("1_bonus", BONUS.1), ("2_double", DOUBLE.1)] {
        folder.write((&format!("{name}/migration.sql"), sql));
    }
    folder.apply(&sandbox, &["--baseline", "."]).expect_code(2);
    folder.apply(&sandbox, &["--baseline", "1_bonus"]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "220");
    Ok(())
}

async fn history_is_never_replayed() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", &format!("{}{}", COUPONS.1, BONUS.1)).await?;
    let seeds = Folder::of(&[("R__seed.sql", "DELETE FROM coupon WHERE id = 7")]);
    seeds.apply(&sandbox, &[]).expect_code(3);
    seeds.apply(&sandbox, &[ALL_NEW]).expect_code(0);
    let (folder, dump) = (Folder::of(&[BONUS]), format!("DROP TABLE IF EXISTS coupon; {}", COUPONS.1));
    for first in
        ["CREATE TABLE IF NOT EXISTS coupon (id INT PRIMARY KEY)", &dump, "CREATE TABLE gone (id INT PRIMARY KEY)"]
    {
        folder.write((COUPONS.0, first));
        let refused = folder.apply(&sandbox, &["--yes"]).expect_code(3);
        let said = &refused.stderr;
        assert!(
            said.lines().count() < 12 && said.contains("--accept none-applied") && !said.contains("Next:"),
            "{said}"
        );
    }
    folder.apply(&sandbox, &["--baseline", BONUS.0]).expect_code(0);
    folder.write(DOUBLE);
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "220");
    Ok(())
}

async fn files_with_only_their_own_tables_need_no_flag() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", COUPONS.1).await?;
    let sql = "CREATE TABLE voucher (id INT PRIMARY KEY); INSERT INTO voucher SELECT credit FROM coupon";
    Folder::of(&[("1_vouchers.sql", sql)]).apply(&sandbox, &[]).expect_code(0);
    assert_eq!(value(&sandbox, "select id from shop.voucher").await?, "100");
    Ok(())
}

async fn a_changelog_grows() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let first = format!("--liquibase formatted sql\n--changeset a:1\n{}--changeset a:2\n{}", COUPONS.1, BONUS.1);
    let folder = Folder::of(&[]);
    let file = folder.write(("001_changelog.sql", &first));
    in_shop(&sandbox, &["apply", &file]).expect_code(0);
    folder.write(("001_changelog.sql", &format!("{first}--rollback DO 1;\n--changeset b:1\n{}", DOUBLE.1)));
    in_shop(&sandbox, &["apply", &file]).expect_code(0);
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    assert_eq!(credit(&sandbox).await?, "220");
    Ok(())
}

async fn a_named_file_that_has_run_is_named() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let folder = Folder::of(&[COUPONS]);
    folder.apply(&sandbox, &[]).expect_code(0);
    let bonus = folder.write(BONUS);
    let first = in_shop(&sandbox, &["apply", &bonus]).expect_code(0);
    assert!(!first.stderr.contains("before"), "{}", first.stderr);
    in_shop(&sandbox, &["apply", "--once", &bonus]).expect_code(0);
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "110");
    let asked = in_shop(&sandbox, &["apply", "--yes", &bonus]).expect_code(3);
    assert_says(&asked, &["V2__bonus.sql` has run before in `shop`", "`--once` skips it"]);
    assert_eq!(credit(&sandbox).await?, "110");
    in_shop(&sandbox, &["apply", "--accept=run-again", &bonus]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "120");

    // It says itself where it runs.
    let qualified = folder.write(("V3__qualified.sql", "UPDATE shop.coupon SET credit = credit + 1"));
    for _ in 0..2 {
        schema(&sandbox, &["apply", "--once", &qualified]).expect_code(0);
    }
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "121");
    Ok(())
}

async fn an_aborted_run_records_what_stays() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let fails = (
        "V3__fails.sql",
        "UPDATE coupon SET credit = credit + 1; CREATE VIEW v AS SELECT 1; INSERT INTO coupon VALUES (1, 0);",
    );
    let folder = Folder::of(&[COUPONS, BONUS, fails, DOUBLE]);
    folder.apply(&sandbox, &[]).expect_code(6);
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    let again = folder.apply(&sandbox, &["--accept=pass-over"]).expect_code(5);
    assert_says(&again, &["goes on at statement 3", "V3__fails.sql"]);
    folder.apply(&sandbox, &["--baseline", fails.0]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "222");
    Ok(())
}

/// Starts the command, and kills it after so many events and microseconds. Whether it was still running.
pub fn kill_after(config: &Path, (folder, database): (&Folder, &str), events: usize, micros: u64) -> bool {
    let mut command = program();
    command.arg("--config").arg(config).args([
        "apply",
        "--format",
        "ndjson",
        "--database",
        database,
        ALL_NEW,
        folder.path(),
    ]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    lines.by_ref().skip_while(|line| !line.contains("\"run_started\"")).take(events).for_each(drop);
    std::thread::sleep(std::time::Duration::from_micros(micros));
    child.kill().unwrap();
    child.wait().unwrap().code().is_none()
}

/// Nothing but the same command is ever started, as a job that is retried does.
async fn killed_at_twenty_moments() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute("create table shop.ran (id int primary key auto_increment, file int)").await?;
    let folder = Folder::of(&[]);
    let add = |file: usize| {
        let sql = format!(
            "INSERT INTO ran (file) VALUES ({file}); CREATE TABLE t{file} (id INT PRIMARY KEY); INSERT INTO t{file} VALUES (1); ALTER \
             TABLE t{file} ADD a INT"
        );
        folder.write((&format!("{file}_step.sql"), &sql));
    };
    let mut kills = 0;
    for file in 1..=30 {
        add(file);
        // Each start has a new file, so none is over before its kill; the moments go round the steps of a run.
        if file > 10 {
            kills += usize::from(kill_after(
                &sandbox.schema_toml(),
                (&folder, "shop"),
                1 + file % 5,
                977 * (file as u64 % 13),
            ));
        }
    }
    assert!(kills >= 15, "only {kills} starts were killed");
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(value(&sandbox, "select concat(count(*), ' ', count(distinct file)) from shop.ran").await?, "30 30");
    let records =
        "select concat(count(*), ' ', count(distinct name)) from shop.galera_schema_history where state = 'applied'";
    assert_eq!(value(&sandbox, records).await?, "30 30");
    Ok(())
}

async fn tenants(sandbox: &Sandbox, count: usize) -> Result<(), Error> {
    for number in 1..=count {
        let name = format!("shop_{number}");
        database(sandbox, &name).await;
        let made = format!("create table item (id int primary key, n int); insert into item values ({number}, 0)");
        sandbox.nodes()[0].execute_in(&name, &made).await?;
    }
    Ok(())
}

async fn tenants_share_the_drains() -> Result<(), Error> {
    let sandbox = shared().await;
    tenants(&sandbox, 5).await?;
    database(&sandbox, "blog").await;
    let folder = Folder::of(&[("1_count.sql", "UPDATE item SET n = n + 1")]);
    schema(&sandbox, &["apply", folder.path(), "--databases", "shop_[1-4]", ALL_NEW]).expect_code(0);
    sandbox.nodes()[0].execute("alter table shop_3.item add extra int").await?;
    folder
        .write(("2_index.sql", "UPDATE item SET n = n + 10; CREATE INDEX by_n ON item (n); UPDATE item SET n = n * 2"));
    let all = [folder.path(), "--databases", "shop_*", "--method", "rsu", ALL_NEW];
    let differs = "`item` is not the same in shop_3 as in shop_1";

    let plan = schema(&sandbox, &[&["plan"], &all[..]].concat()).expect_code(0);
    assert_says(&plan, &["Pending in 5 databases", differs]);
    assert_eq!(plan.stdout.lines().filter(|line| line.contains("row change")).count(), 3, "{}", plan.stdout);
    let ran = schema(&sandbox, &[&["apply", "--format", "ndjson"], &all[..]].concat()).expect_code(0);
    assert_eq!(ran.stdout.matches("\"kind\":\"drained\"").count(), 3, "{}", ran.stdout);
    assert!(ran.stdout.find(differs).unwrap() < ran.stdout.find("run_started").unwrap());
    for number in 1..=5 {
        let query = format!("select n from shop_{number}.item force index (by_n)");
        assert_eq!(value(&sandbox, &query).await?, "22", "{query}");
    }
    assert_all_home(&sandbox).await;

    let refused =
        schema(&sandbox, &["apply", "--databases", "shop_*", "-e", "ALTER TABLE item ADD extra INT"]).expect_code(3);
    assert_says(&refused, &["Statement 3 (-e:1) in shop_3"]);
    assert_says(&schema(&sandbox, &["plan", folder.path(), "--databases", "shpo_*"]).expect_code(2), &["shpo_*"]);
    Ok(())
}

async fn each_tenant_has_a_session_of_its_own() -> Result<(), Error> {
    let sandbox = shared().await;
    tenants(&sandbox, 3).await?;
    let own = "SELECT id INTO @id FROM item WHERE id <> 2;
        UPDATE item SET n = IFNULL(@id, 9) + 10 * @@foreign_key_checks + 100 * (@@sql_mode <> '');
        SET NAMES latin1, foreign_key_checks = 0, sql_mode = '', time_zone = '+03:00';
        SET @sql = CONCAT('ALTER TABLE item COMMENT ', QUOTE(DATABASE())); EXECUTE IMMEDIATE @sql";
    let shared = "SET @old = @@unique_checks, unique_checks = 0; UPDATE item SET n = n + 1000 * @@unique_checks;
        SET unique_checks = @old; UPDATE item SET n = n + 10000 * (@@unique_checks AND @@foreign_key_checks AND @id IS NULL);
        ALTER TABLE item ADD größe TIMESTAMP NULL DEFAULT '2026-01-01'";
    let folder = Folder::of(&[("1_own.sql", own), ("2_shared.sql", shared)]);
    schema(&sandbox, &["apply", folder.path(), "--databases", "shop_*", ALL_NEW]).expect_code(0);
    for (name, n) in [("shop_1", 10111), ("shop_2", 10119), ("shop_3", 10113)] {
        let query = format!(
            "select concat(n, table_comment) from {name}.item, information_schema.tables where table_schema = '{name}' and \
             table_name = 'item' and größe is not null"
        );
        assert_eq!(value(&sandbox, &query).await?, format!("{n}{name}"));
    }
    Ok(())
}

async fn a_folder_lives_beside_a_framework() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", COUPONS.1).await?;
    let folder = Folder::of(&[BONUS]);
    // The table of Django cannot be read, and that of Rails lists other files.
    for table in ["django_migrations", "schema_migrations"] {
        let made = format!(
            "drop table if exists django_migrations; create table {table} (version int primary key) select 7 version"
        );
        sandbox.nodes()[0].execute_in("shop", &made).await?;
        let said = folder.apply(&sandbox, &[]).expect_code(3).stderr;
        assert!(said.contains("--accept beside-framework") && !said.contains("--take-over"), "{said}");
    }
    folder.apply(&sandbox, &["--accept", "beside-framework"]).expect_code(0);
    folder.write(DOUBLE);
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(credit(&sandbox).await?, "220");
    Ok(())
}
