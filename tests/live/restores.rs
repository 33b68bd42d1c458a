//! A database is restored from a dump, and the journal outlives that.

use std::process::Stdio;

use galera_schema::sandbox::{Error, Sandbox};

use crate::deadline::command;
use crate::folders::{ALL_NEW, Folder, assert_says, in_shop, value};
use crate::support::{Test, all_caught_up, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_corrected_file_runs_whole_after_a_restore),
        test!(Full, a_folder_is_set_back_to_the_dump),
        test!(Full, later_runs_without_tables_hide_no_restore),
        test!(Full, a_restore_to_the_baseline_runs_the_later_files),
        test!(Full, rebuilds_raise_no_alarm),
        test!(Full, a_truncation_and_an_idle_row_change_raise_no_alarm),
        test!(Full, an_unclear_restore_is_asked_about_once),
        test!(Full, a_clean_up_hides_no_restore),
        test!(Full, a_column_that_a_later_file_has_filled_is_not_reverted),
        test!(Full, a_hotfix_hides_no_restore),
        test!(Full, a_trigger_that_a_restore_has_dropped_is_missed),
        test!(Full, a_stopped_run_is_not_resumed_on_restored_rows),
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

struct Dump(tempfile::NamedTempFile);

impl Dump {
    fn of(sandbox: &Sandbox, options: &[&str]) -> Self {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut dump = command("/usr/bin/mariadb-dump");
        dump.env("MYSQL_HOME", sandbox.nodes()[0].client_home()).args(["--skip-lock-tables", "--skip-add-locks"]);
        assert!(
            dump.args(options).args(["--databases", "shop"]).stdout(file.reopen().unwrap()).status().unwrap().success()
        );
        Self(file)
    }

    async fn restore(&self, sandbox: &Sandbox) {
        let mut client = command("/usr/bin/mariadb");
        client.env("MYSQL_HOME", sandbox.nodes()[1].client_home()).stdin(Stdio::from(self.0.reopen().unwrap()));
        assert!(client.status().unwrap().success());
        all_caught_up(sandbox).await;
    }
}

async fn a_corrected_file_runs_whole_after_a_restore() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let (dump, folder) = (Dump::of(&sandbox, &["--add-drop-database"]), Folder::of(&[]));
    in_shop(&sandbox, &["apply", &folder.write(FAILS)]).expect_code(6);
    dump.restore(&sandbox).await;
    let refused = in_shop(&sandbox, &["apply", &folder.write(CORRECTED)]).expect_code(3);
    assert_says(&refused, &["seems to have been restored", "shop.price"]);
    assert_eq!(sum(&sandbox).await?, "11");
    refused.follow_next().expect_code(0);
    assert_eq!(sum(&sandbox).await?, "2000");
    Ok(())
}

async fn a_folder_is_set_back_to_the_dump() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let folder = Folder::of(&[("1_cents.sql", "UPDATE price SET cents = cents * 100")]);
    folder.apply(&sandbox, &[ALL_NEW]).expect_code(0);
    let dump = Dump::of(&sandbox, &[]);
    for file in [("2_tax.sql", "ALTER TABLE price ADD tax INT"), ("3_raise.sql", "UPDATE price SET cents = cents + 1")]
    {
        folder.write(file);
        folder.apply(&sandbox, &[]).expect_code(0);
    }
    dump.restore(&sandbox).await;
    let refused = folder.apply(&sandbox, &[]).expect_code(3);
    assert_says(&folder.apply(&sandbox, &["--accept", "not-restored"]).expect_code(0), &["Nothing is pending."]);
    refused.follow_next().expect_code(0);
    assert_eq!(value(&sandbox, "select concat(sum(cents), ' ', count(tax)) from shop.price").await?, "1102 0");
    // A dump of the present state leaves the record true.
    Dump::of(&sandbox, &["--add-drop-database"]).restore(&sandbox).await;
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    Ok(())
}

async fn later_runs_without_tables_hide_no_restore() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let dump = Dump::of(&sandbox, &["--add-drop-database"]);
    let folder = Folder::of(&[("1_cents.sql", "UPDATE price SET cents = cents * 100")]);
    folder.apply(&sandbox, &[ALL_NEW]).expect_code(0);
    for number in 2..=13 {
        folder.write((&format!("{number}_view.sql"), &format!("CREATE OR REPLACE VIEW step AS SELECT {number}")));
        folder.apply(&sandbox, &[]).expect_code(0);
    }
    dump.restore(&sandbox).await;
    folder.apply(&sandbox, &[]).expect_code(3).follow_next().expect_code(0);
    assert_eq!(sum(&sandbox).await?, "1100");
    Ok(())
}

async fn a_restore_to_the_baseline_runs_the_later_files() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let dump = Dump::of(&sandbox, &["--add-drop-database"]);
    let folder = Folder::of(&[
        ("1_raise.sql", "UPDATE price SET cents = cents + 1"),
        ("2_cents.sql", "UPDATE price SET cents = cents * 100"),
    ]);
    folder.apply(&sandbox, &["--baseline", "1_raise.sql"]).expect_code(0);
    dump.restore(&sandbox).await;
    folder.apply(&sandbox, &[]).expect_code(3).follow_next().expect_code(3).follow_next().expect_code(0);
    assert_eq!(sum(&sandbox).await?, "1100");
    Ok(())
}

async fn rebuilds_raise_no_alarm() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let folder = Folder::of(&[FAILS]);
    let file = folder.write(FAILS);
    in_shop(&sandbox, &["apply", &file]).expect_code(6);
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    folder.write(CORRECTED);
    for sql in ["OPTIMIZE TABLE price", "ALTER TABLE price MODIFY cents BIGINT, ADD KEY (cents)"] {
        sandbox.nodes()[1].execute_in("shop", sql).await?;
        all_caught_up(&sandbox).await;
        assert_says(&in_shop(&sandbox, &["plan", &file]).expect_code(0), &["goes on at statement 2"]);
    }
    in_shop(&sandbox, &["apply", &file]).expect_code(0);
    assert_eq!(sum(&sandbox).await?, "2000");
    Ok(())
}

async fn a_stopped_run_is_not_resumed_on_restored_rows() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let (dump, folder) = (Dump::of(&sandbox, &[]), Folder::of(&[]));
    in_shop(&sandbox, &["apply", &folder.write(FAILS)]).expect_code(6);
    dump.restore(&sandbox).await;
    let refused = schema(&sandbox, &["resume", "--yes"]).expect_code(3);
    assert_says(&refused, &["seems to have been restored"]);
    refused.follow_next().expect_code(0);
    in_shop(&sandbox, &["apply", &folder.write(CORRECTED)]).expect_code(3).follow_next().expect_code(0);
    assert_eq!(sum(&sandbox).await?, "2000");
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

async fn a_truncation_and_an_idle_row_change_raise_no_alarm() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    by_hand(&sandbox, "CREATE TABLE job (id INT PRIMARY KEY)").await?;
    let folder = deployed(&sandbox, &["INSERT INTO job VALUES (1)"]);
    by_hand(&sandbox, "TRUNCATE job").await?;
    folder.write(("2_step.sql", "ALTER TABLE job ADD n INT"));
    folder.apply(&sandbox, &[]).expect_code(0);
    folder.write(("3_step.sql", "DELETE FROM price WHERE id = 99"));
    folder.apply(&sandbox, &[]).expect_code(0);
    by_hand(&sandbox, "OPTIMIZE TABLE price, job").await?;
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    Ok(())
}

async fn an_unclear_restore_is_asked_about_once() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    by_hand(&sandbox, "INSERT INTO price SELECT seq, 0 FROM seq_3_to_6000").await?;
    let dump = Dump::of(&sandbox, &[]);
    let newest =
        "CREATE TABLE IF NOT EXISTS rate (id INT PRIMARY KEY); UPDATE price SET cents = cents + 100 WHERE id = 6000";
    let folder = deployed(&sandbox, &[newest]);
    by_hand(&sandbox, "OPTIMIZE TABLE price").await?;
    let asked = folder.apply(&sandbox, &[]).expect_code(3);
    assert_says(&asked, &["may have been restored", "--accept restored", "--accept not-restored"]);
    assert!(!asked.next_command().contains("restored"));
    folder.apply(&sandbox, &["--accept", "not-restored"]).expect_code(0);
    folder.apply(&sandbox, &[]).expect_code(0);
    // The answer does not cover a later restore, which leaves the new table in place.
    dump.restore(&sandbox).await;
    folder.apply(&sandbox, &[]).expect_code(3);
    folder.apply(&sandbox, &["--accept", "restored"]).expect_code(0);
    assert_eq!(sum(&sandbox).await?, "111");
    Ok(())
}

async fn a_clean_up_hides_no_restore() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let dump = Dump::of(&sandbox, &["--add-drop-database"]);
    let convert = "ALTER TABLE price ADD was INT; UPDATE price SET was = cents, cents = cents * 100";
    let folder = deployed(&sandbox, &[convert, "ALTER TABLE price DROP was"]);
    dump.restore(&sandbox).await;
    folder.apply(&sandbox, &["--accept=data-loss"]).expect_code(3).follow_next().expect_code(0);
    assert_eq!(sum(&sandbox).await?, "1100");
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

async fn a_hotfix_hides_no_restore() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let dump = Dump::of(&sandbox, &["--add-drop-database"]);
    let folder = deployed(&sandbox, &["UPDATE price SET cents = cents * 100"]);
    let beside = Folder::of(&[]);
    in_shop(&sandbox, &["apply", &beside.write(("first.sql", "ALTER TABLE price FORCE"))]).expect_code(0);
    folder.apply(&sandbox, &[]).expect_code(0);
    folder.write(("2_step.sql", "UPDATE price SET cents = cents + 1"));
    folder.apply(&sandbox, &[]).expect_code(0);
    dump.restore(&sandbox).await;
    in_shop(&sandbox, &["apply", &beside.write(("second.sql", "ALTER TABLE price ADD KEY (cents)"))]).expect_code(0);
    folder.apply(&sandbox, &[]).expect_code(3).follow_next().expect_code(0);
    assert_eq!(sum(&sandbox).await?, "1102");
    Ok(())
}

async fn a_trigger_that_a_restore_has_dropped_is_missed() -> Result<(), Error> {
    let sandbox = shared().await;
    prices(&sandbox).await?;
    let dump = Dump::of(&sandbox, &[]);
    let folder = deployed(&sandbox, &["CREATE TRIGGER audit BEFORE INSERT ON price FOR EACH ROW DO 0"]);
    by_hand(&sandbox, "OPTIMIZE TABLE price").await?;
    folder.apply(&sandbox, &[]).expect_code(0);
    Dump::of(&sandbox, &[]).restore(&sandbox).await;
    folder.apply(&sandbox, &[]).expect_code(0);
    dump.restore(&sandbox).await;
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["shop.audit (trigger) is missing"]);
    folder.apply(&sandbox, &["--accept", "restored"]).expect_code(0);
    assert_eq!(
        value(&sandbox, "select count(*) from information_schema.triggers where trigger_schema = 'shop'").await?,
        "1"
    );
    Ok(())
}
