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
