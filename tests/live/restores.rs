//! A database carries its own record of applied files through dumps, restores and clones.

use std::process::Stdio;
use std::time::Duration;

use galera_schema::sandbox::{Error, Sandbox};

use crate::deadline::command;
use crate::folders::{ALL_NEW, Folder, assert_says, in_shop, kill_after, value};
use crate::referee::shapes::Dice;
use crate::running::cluster;
use crate::support::{Test, all_caught_up, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_restore_and_a_clone_have_the_record_of_their_dump),
        test!(Full, a_dump_from_before_the_first_run_asks),
        test!(Full, the_records_of_the_journal_move),
        test!(Full, a_baseline_is_taken_back),
        test!(Full, a_stopped_run_is_not_continued_on_restored_rows),
        test!(Full, a_copy_from_the_middle_of_a_run_asks),
        test!(Full, a_dump_from_the_middle_of_the_stopped_run_is_not_resumed),
        test!(Full, a_file_that_drops_its_database_stays_applied),
        test!(Full, our_table_misleads_no_file_and_does_not_outlast_a_run_without_effect),
        test!(Full, a_column_that_a_later_file_has_filled_is_not_reverted),
        test!(Full, a_fill_under_ansi_quotes_keeps_its_column),
        test!(Long, drawn_histories),
    ]
}

const PRICES: &str = "CREATE TABLE price (id INT PRIMARY KEY, cents INT); INSERT INTO price VALUES (1, 5), (2, 6)";
const FAILS: (&str, &str) = ("m.sql", "UPDATE price SET cents = cents * 100;\nINSERT INTO price VALUES (2, 900);\n");
const CORRECTED: (&str, &str) =
    ("m.sql", "UPDATE price SET cents = cents * 100;\nINSERT INTO price VALUES (3, 900);\n");

async fn prices(sandbox: &Sandbox) -> Result<(), Error> {
    database(sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", PRICES).await
}

async fn sum(sandbox: &Sandbox) -> Result<String, Error> {
    value(sandbox, "select sum(cents) from shop.price").await
}

const CENTS: (&str, &str) = ("1_cents.sql", "UPDATE price SET cents = cents * 100");
const RAISE: (&str, &str) = ("2_raise.sql", "UPDATE price SET cents = cents + 1");

pub struct Dump(tempfile::NamedTempFile);

impl Dump {
    pub fn of(sandbox: &Sandbox, name: &str) -> Self {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut dump = command("/usr/bin/mariadb-dump");
        dump.env("MYSQL_HOME", sandbox.nodes()[0].client_home()).args(["--skip-lock-tables", "--skip-add-locks", name]);
        assert!(dump.stdout(file.reopen().unwrap()).status().unwrap().success());
        Self(file)
    }

    /// Replaces the tables that the dump holds, and leaves the others.
    pub async fn load(&self, sandbox: &Sandbox, name: &str) {
        all_caught_up(sandbox).await;
        let mut client = command("/usr/bin/mariadb");
        client.env("MYSQL_HOME", sandbox.nodes()[1].client_home()).stdin(Stdio::from(self.0.reopen().unwrap()));
        assert!(client.arg(name).status().unwrap().success());
        all_caught_up(sandbox).await;
    }

    pub async fn restore(&self, sandbox: &Sandbox, name: &str) {
        database(sandbox, name).await;
        self.load(sandbox, name).await;
    }
}

async fn a_restore_and_a_clone_have_the_record_of_their_dump() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let folder = Folder::of(&[CENTS]);
    folder.apply(&sandbox, &[ALL_NEW]).expect_code(0);
    let dump = Dump::of(&sandbox, "shop");
    folder.write(RAISE);
    folder.apply(&sandbox, &[]).expect_code(0);
    by_hand(&sandbox, "OPTIMIZE TABLE price").await?;
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    dump.load(&sandbox, "shop").await;
    dump.restore(&sandbox, "shop_clone").await;
    for name in ["shop", "shop_clone"] {
        schema(&sandbox, &["apply", "--database", name, folder.path()]).expect_code(0);
        assert_eq!(value(&sandbox, &format!("select sum(cents) from {name}.price")).await?, "1102");
    }
    folder.write(("3_dump.sql", &std::fs::read_to_string(dump.0.path()).unwrap()));
    assert_says(&folder.apply(&sandbox, &["--yes"]).expect_code(3), &["--ignore-table"]);
    let pulled = Folder::of(&[]);
    in_shop(&sandbox, &["pull", pulled.path()]).expect_code(0);
    let files = command("grep").args(["-rl", "galera_schema_history", pulled.path()]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&files.stdout), "");
    in_shop(&sandbox, &["diff", pulled.path()]).expect_code(0);
    Ok(())
}

async fn a_dump_from_before_the_first_run_asks() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let (dump, folder) = (Dump::of(&sandbox, "shop"), Folder::of(&[CENTS, RAISE]));
    folder.apply(&sandbox, &["--baseline", CENTS.0]).expect_code(0);
    dump.restore(&sandbox, "shop").await;
    let asked = folder.apply(&sandbox, &["--yes"]).expect_code(3);
    assert_says(&asked, &["has lost its table", "--baseline FILE"]);
    assert!(!asked.stderr.contains("Next:"), "{}", asked.stderr);
    folder.apply(&sandbox, &["--baseline", CENTS.0]).expect_code(0);
    assert_eq!(sum(&sandbox).await?, "13");
    Ok(())
}

async fn the_records_of_the_journal_move() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let folder = Folder::of(&[CENTS]);
    folder.apply(&sandbox, &[ALL_NEW]).expect_code(0);
    // An earlier release has left its records in the journal alone.
    by_hand(
        &sandbox,
        "DROP TABLE galera_schema_history; DELETE FROM galera_schema.applied_file WHERE state = 'tracked'",
    )
    .await?;
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    let records = "select group_concat(name, ' ', state order by step) from shop.galera_schema_history";
    assert_eq!(value(&sandbox, records).await?, "1_cents.sql applied");
    folder.write(RAISE);
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(value(&sandbox, records).await?, "1_cents.sql applied,2_raise.sql applied");
    assert_eq!(sum(&sandbox).await?, "1102");
    Ok(())
}

async fn a_baseline_is_taken_back() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let folder = Folder::of(&[CENTS, RAISE]);
    folder.apply(&sandbox, &["--baseline", RAISE.0]).expect_code(0);
    folder.apply(&sandbox, &["--undo-baseline", RAISE.0]).expect_code(0);
    assert_eq!(sum(&sandbox).await?, "11");
    folder.apply(&sandbox, &[]).expect_code(0);
    // A file that has run is no baseline.
    folder.apply(&sandbox, &["--undo-baseline", RAISE.0]).expect_code(3);
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(sum(&sandbox).await?, "13");
    Ok(())
}

async fn a_stopped_run_is_not_continued_on_restored_rows() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let (dump, folder) = (Dump::of(&sandbox, "shop"), Folder::of(&[]));
    in_shop(&sandbox, &["apply", &folder.write(FAILS)]).expect_code(6);
    // The server notes in whole seconds when a table was made.
    tokio::time::sleep(Duration::from_millis(1100)).await;
    dump.load(&sandbox, "shop").await;
    assert_says(&schema(&sandbox, &["resume", "--yes"]).expect_code(3), &["as by a restore"]);
    let corrected = folder.write(CORRECTED);
    assert_says(&in_shop(&sandbox, &["apply", &corrected]).expect_code(3), &["as by a restore", "--accept run-again@"]);
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    assert_says(&in_shop(&sandbox, &["apply", &corrected]).expect_code(3), &["as by a restore", "--accept run-again@"]);
    assert_eq!(sum(&sandbox).await?, "11");
    in_shop(&sandbox, &["apply", &corrected, "--accept=partly-applied"]).expect_code(0);
    assert_eq!(sum(&sandbox).await?, "2000");
    Ok(())
}

async fn a_copy_from_the_middle_of_a_run_asks() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let folder = Folder::of(&[("1_a.sql", "DO 1")]);
    folder.apply(&sandbox, &[ALL_NEW]).expect_code(0);
    let before = Dump::of(&sandbox, "shop");
    folder.write(("2_b.sql", FAILS.1));
    folder.apply(&sandbox, &[]).expect_code(6);
    Dump::of(&sandbox, "shop").restore(&sandbox, "shop_clone").await;
    before.load(&sandbox, "shop").await;
    let refused = schema(&sandbox, &["resume", "--yes"]).expect_code(3);
    assert_says(&refused, &["was restored from a backup"]);
    refused.follow_next().expect_code(0);
    folder.write(("2_b.sql", CORRECTED.1));
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(sum(&sandbox).await?, "2000");
    let asked = schema(&sandbox, &["apply", "--database", "shop_clone", folder.path()]).expect_code(3);
    assert_says(&asked, &["a copy from the middle of run"]);
    Ok(())
}

async fn a_dump_from_the_middle_of_the_stopped_run_is_not_resumed() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let folder = Folder::of(&[CENTS, ("2_more.sql", "INSERT INTO price VALUES (2, 900)")]);
    folder.apply(&sandbox, &[ALL_NEW]).expect_code(6);
    // A stopped run has the same rows in our table as one that has just begun.
    by_hand(&sandbox, "UPDATE price SET cents = cents / 100; DELETE FROM price WHERE id = 2").await?;
    let dump = Dump::of(&sandbox, "shop");
    tokio::time::sleep(Duration::from_millis(1100)).await;
    dump.restore(&sandbox, "shop").await;
    let refused = folder.apply(&sandbox, &[ALL_NEW]).expect_code(3);
    assert_says(&refused, &["was restored from a backup"]);
    refused.follow_next().expect_code(0);
    assert_says(&folder.apply(&sandbox, &[ALL_NEW]).expect_code(3), &["a copy from the middle of run"]);
    assert_eq!(sum(&sandbox).await?, "5");
    Ok(())
}

async fn a_file_that_drops_its_database_stays_applied() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let first = format!("DROP DATABASE shop; CREATE DATABASE shop; USE shop; {PRICES}");
    let second = |id| format!("CREATE TABLE coupon (id INT PRIMARY KEY);\nINSERT INTO price VALUES ({id}, 100)");
    let folder = Folder::of(&[("1_init.sql", &first), ("2_more.sql", &second(2))]);
    folder.apply(&sandbox, &["--accept=data-loss"]).expect_code(6);
    folder.write(("2_more.sql", &second(3)));
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    assert_eq!(sum(&sandbox).await?, "111");
    Ok(())
}

async fn our_table_misleads_no_file_and_does_not_outlast_a_run_without_effect() -> Result<(), Error> {
    const IF_EMPTY: &str = "SET @n = (SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = DATABASE());
        SET @s = IF(@n = 0, 'CREATE TABLE item (id INT PRIMARY KEY)', 'DO 0'); PREPARE p FROM @s; EXECUTE p";
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let tables =
        "select group_concat(table_name order by 1) from information_schema.tables where table_schema = 'shop'";
    let folder =
        Folder::of(&[("1_init.sql", "SELECT (SELECT 1 UNION SELECT 2); CREATE TABLE item (id INT PRIMARY KEY)")]);
    assert_ne!(folder.apply(&sandbox, &[]).code, 0);
    assert_eq!(value(&sandbox, tables).await?, "");
    folder.write(("1_init.sql", IF_EMPTY));
    let advice = "AND table_name <> 'galera_schema_history'";
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["1_init.sql:1 reads all tables", advice]);
    folder.write(("1_init.sql", &IF_EMPTY.replace("DATABASE()", &format!("DATABASE() {advice}"))));
    folder.apply(&sandbox, &[]).expect_code(0);
    assert_eq!(value(&sandbox, tables).await?, "galera_schema_history,item");
    Ok(())
}

/// Applies each file in a run of its own.
fn deployed(sandbox: &Sandbox, files: &[&str]) -> Folder {
    let folder = Folder::of(&[]);
    for (number, sql) in (1..).zip(files) {
        folder.write((&format!("{number}_step.sql"), sql));
        folder.apply(sandbox, &[ALL_NEW, "--accept=data-loss"]).expect_code(0);
    }
    folder
}

async fn by_hand(sandbox: &Sandbox, sql: &str) -> Result<(), Error> {
    all_caught_up(sandbox).await;
    sandbox.nodes()[1].execute_in("shop", sql).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

async fn a_fill_under_ansi_quotes_keeps_its_column() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    deployed(
        &sandbox,
        &["ALTER TABLE price ADD tax INT", "SET sql_mode = 'ANSI_QUOTES'; UPDATE price SET \"tax\" = 1"],
    );
    let adds_tax = value(&sandbox, "select id from galera_schema.run order by started desc limit 1, 1").await?;
    let refused = schema(&sandbox, &["revert", "--yes", "--accept=data-loss", &adds_tax]).expect_code(3);
    assert_says(&refused, &["would still count as applied"]);
    Ok(())
}

async fn a_column_that_a_later_file_has_filled_is_not_reverted() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    deployed(&sandbox, &["ALTER TABLE price ADD tax INT", "ALTER TABLE price ADD net INT", "UPDATE price SET tax = 1"]);
    let run = async |place: u8| {
        value(&sandbox, &format!("select id from galera_schema.run order by started desc limit {place}, 1")).await
    };
    let (adds_tax, adds_net) = (run(2).await?, run(1).await?);
    schema(&sandbox, &["revert", "--yes", "--accept=data-loss", &adds_net]).expect_code(0);
    let refused = schema(&sandbox, &["revert", "--yes", "--accept=data-loss", &adds_tax]).expect_code(3);
    assert_says(&refused, &["would still count as applied"]);
    Ok(())
}

/// `SCHEMA_HISTORIES` histories of deploys, kills, dumps, restores, clones, truncations and state transfers. Each file adds a row with
/// its number, so the rows show whether one was skipped or has run twice.
async fn drawn_histories() -> Result<(), Error> {
    let sandbox = cluster().await;
    let count: u64 = std::env::var("SCHEMA_HISTORIES").map_or(20, |count| count.parse().unwrap());
    let mut seen = std::collections::BTreeMap::<&str, usize>::new();
    for seed in 0..count {
        let (mut dice, folder, mut name) = (Dice(seed), Folder::of(&[]), format!("shop_{seed}"));
        database(&sandbox, &name).await;
        let tables = "CREATE TABLE ran (id SERIAL PRIMARY KEY, file INT); CREATE TABLE job (id INT PRIMARY KEY)";
        sandbox.nodes()[0].execute_in(&name, tables).await?;
        let (mut dumps, mut has_no_table) = (vec![Dump::of(&sandbox, &name)], true);
        for file in 1..=4 {
            let sql = format!("INSERT INTO ran (file) VALUES ({file}); ALTER TABLE job ADD c{file} INT");
            folder.write((&format!("{file}_step.sql"), &sql));
            let event = match dice.one_of(&["kill", "restore", "load", "clone", "truncation", "rebuild"]) {
                _ if file == 1 => "first run",
                _ if dice.percent(2) => "state transfer",
                event => event,
            };
            *seen.entry(event).or_default() += 1;
            match event {
                "kill" => {
                    let micros = 977 * dice.below(13) as u64;
                    kill_after(&sandbox.schema_toml(), (&folder, &name), 1 + dice.below(6), micros);
                }
                "restore" | "clone" => {
                    if event == "clone" {
                        sandbox.nodes()[0].execute(&format!("DROP DATABASE {name}")).await?;
                        name += "c";
                    }
                    let at = dice.below(dumps.len());
                    dumps[at].restore(&sandbox, &name).await;
                    has_no_table = at == 0;
                }
                "load" => dumps[1 + dice.below(dumps.len() - 1)].load(&sandbox, &name).await,
                "truncation" => sandbox.nodes()[0].execute_in(&name, "TRUNCATE job").await?,
                "rebuild" => sandbox.nodes()[0].execute_in(&name, "OPTIMIZE TABLE ran, job").await?,
                "state transfer" => {
                    let node = &sandbox.nodes()[0];
                    node.stop().await?;
                    std::fs::remove_file(node.data_dir().join("grastate.dat")).unwrap();
                    crate::faults::start_again(node).await?;
                }
                _ => {}
            }
            let deploy = ["apply", "--database", &name, folder.path(), ALL_NEW];
            schema(&sandbox, &deploy[..4]).expect_code(if has_no_table { 3 } else { 0 });
            if std::mem::take(&mut has_no_table) {
                schema(&sandbox, &deploy).expect_code(0);
            }
            let ran = value(&sandbox, &format!("select group_concat(file order by id) from {name}.ran")).await?;
            let once = Vec::from_iter((1..=file).map(|number| number.to_string())).join(",");
            assert_eq!(ran, once, "history {seed}, after a {event}");
            dumps.push(Dump::of(&sandbox, &name));
        }
        sandbox.nodes()[0].execute(&format!("DROP DATABASE {name}")).await?;
    }
    eprintln!("{count} histories: {seen:?}");
    Ok(())
}
