//! After a bad migration: the record of what has run, a mended file that goes on, and `schema revert`.

use galera_schema::sandbox::{Error, Sandbox};
use serde_json::Value;

use crate::folders::{ALL_NEW, Folder, assert_says, in_shop, value};
use crate::referee::snapshot::Snapshot;
use crate::repetitions::accepting;
use crate::support::{Test, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, the_record_says_what_stays_and_the_file_goes_on),
        test!(Long, a_file_is_broken_at_each_statement_and_mended),
        test!(Full, writes_behind_an_applied_backfill_are_not_dropped),
        test!(Quick, a_revert_keeps_later_writes),
        test!(Quick, a_revert_names_what_cannot_come_back),
        test!(Full, later_row_changes_do_not_block_a_revert),
    ]
}

const TABLE: &str = "CREATE TABLE a (id INT PRIMARY KEY, n INT NOT NULL, KEY (n)); INSERT INTO a VALUES (1, 0)";
const DUPLICATE: &str = "INSERT INTO a (id, n) VALUES (1, 0)";

async fn shop(sandbox: &Sandbox, name: &str) -> Result<(), Error> {
    database(sandbox, name).await;
    sandbox.nodes()[0].execute_in(name, TABLE).await
}

async fn snapshot(sandbox: &Sandbox, name: &str) -> Snapshot {
    Snapshot::take(&sandbox.nodes()[0], name, &[]).await.unwrap().without_history()
}

fn last_run(sandbox: &Sandbox) -> Value {
    let history = schema(sandbox, &["history", "--format", "json", "-n", "1"]).expect_code(0);
    serde_json::from_str::<Value>(&history.stdout).unwrap()["runs"][0].take()
}

async fn the_record_says_what_stays_and_the_file_goes_on() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "shop").await?;
    let file = |amount: u32, last: &str| format!("ALTER TABLE a ADD m INT;\nUPDATE a SET n = n + {amount};\n{last};\n");
    let folder = Folder::of(&[("1_a.sql", &file(100, DUPLICATE))]);
    folder.apply(&sandbox, &[ALL_NEW]).expect_code(6);
    schema(&sandbox, &["status", "--follow", "--exit-code"]).expect_code(6);
    assert_says(&schema(&sandbox, &["abort", "--yes"]).expect_code(0), &["Statements: 1 to 2 applied; 3 not run."]);
    schema(&sandbox, &["status", "--follow", "--exit-code"]).expect_code(5);

    let run = last_run(&sandbox);
    let states = Vec::from_iter(run["statements"].as_array().unwrap().iter().map(|it| it["state"].as_str().unwrap()));
    assert_eq!(states, ["applied", "applied", "not_run"]);
    assert_eq!((run["state"].as_str(), run["partly_applied"].as_bool()), (Some("rolled_back"), Some(true)));
    let id = run["run"].as_str().unwrap();
    assert_says(
        &schema(&sandbox, &["history", id]),
        &["partly applied", "2. applied: UPDATE", "3. not applied: INSERT"],
    );
    let page = schema(&sandbox, &["report", id]).expect_code(0).stdout;
    assert!(
        page.contains("Partly applied") && page.contains("not run") && !page.contains("as it was before"),
        "{page}"
    );

    let mended = "INSERT INTO a (id, n) VALUES (2, 0)";
    folder.write(("1_a.sql", &file(7, mended)));
    assert_says(&folder.apply(&sandbox, &[]).expect_code(3), &["Statement 2 (line 2) is not the one that has run"]);
    folder.write(("1_a.sql", &file(100, mended)));
    let skip = accepting(&folder.apply(&sandbox, &[]).expect_code(3), "pass-over");
    assert_says(&folder.apply(&sandbox, &[&skip]).expect_code(0), &["goes on at statement 3 (line 3)"]);
    assert_eq!(value(&sandbox, "select group_concat(n order by id) from shop.a").await?, "100,0");
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    schema(&sandbox, &["status", "--follow", "--exit-code"]).expect_code(0);
    Ok(())
}

const TEN: [&str; 10] = [
    "UPDATE a SET n = n + 1",
    "CREATE TABLE b (id INT PRIMARY KEY, n INT)",
    "SET @step = 10",
    "INSERT INTO b SELECT id, n FROM a",
    "UPDATE b SET n = n * @step",
    "ALTER TABLE a ADD m INT",
    "UPDATE a SET m = n + @step",
    "CREATE TRIGGER counts AFTER UPDATE ON a FOR EACH ROW UPDATE b SET n = n + 1",
    "UPDATE a SET n = n * 3",
    "ALTER TABLE b ADD KEY (n)",
];

/// Each mend brings the next mistake, so every run but the first goes on from several earlier ones.
async fn a_file_is_broken_at_each_statement_and_mended() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "plain").await?;
    sandbox.nodes()[0].execute_in("plain", &TEN.join("; ")).await?;
    let folder = Folder::of(&[]);
    for by_name in [false, true] {
        shop(&sandbox, "shop").await?;
        for broken in 0..=TEN.len() {
            let mut statements = TEN.to_vec();
            if broken < TEN.len() {
                statements.insert(broken, DUPLICATE);
            }
            let text = statements.join(";\n");
            let path = folder.write((if by_name { "named.sql" } else { "1_ten.sql" }, &text));
            // No client writes between an aborted run and the next.
            let given = if by_name { &path } else { folder.path() };
            let ran = in_shop(&sandbox, &["apply", ALL_NEW, "--accept=copied-meanwhile,pass-over", given]);
            let expected: &[i32] = if broken == TEN.len() { &[0] } else { &[5, 6] };
            assert!(expected.contains(&ran.code), "broken at {broken}: {}{}", ran.stdout, ran.stderr);
        }
        assert_eq!(snapshot(&sandbox, "shop").await.unlike(&snapshot(&sandbox, "plain").await), [""; 0]);
    }
    Ok(())
}

async fn writes_behind_an_applied_backfill_are_not_dropped() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "shop").await?;
    let file = |third: &str| format!("ALTER TABLE a ADD m INT; UPDATE a SET m = n; {third}; ALTER TABLE a DROP n");
    let broken = "CREATE TABLE b (id INT PRIMARY KEY); INSERT INTO b VALUES (1), (1)";
    let folder = Folder::of(&[("V1__move.sql", &file(broken))]);
    folder.apply(&sandbox, &["--yes", ALL_NEW]).expect_code(6);
    sandbox.nodes()[0].execute("UPDATE shop.a SET n = 5").await?;
    folder.write(("V1__move.sql", &file(&broken.replace(", (1)", ""))));
    assert_says(&folder.apply(&sandbox, &["--yes"]).expect_code(3), &["1 row(s) of shop.a", "copied-meanwhile"]);
    sandbox.nodes()[0].execute("UPDATE shop.a SET m = n").await?;
    folder.apply(&sandbox, &["--yes", "--accept", "copied-meanwhile,pass-over"]).expect_code(0);
    assert_eq!(value(&sandbox, "select m from shop.a").await?, "5");
    Ok(())
}

async fn a_revert_keeps_later_writes() -> Result<(), Error> {
    let sandbox = shared().await;
    for name in ["shop", "plain"] {
        shop(&sandbox, name).await?;
        sandbox.nodes()[0].execute_in(name, "ALTER TABLE a ADD note VARCHAR(9) DEFAULT 'kept', ADD KEY (note)").await?;
    }
    let change =
        "ALTER TABLE a MODIFY n BIGINT NOT NULL, ADD twice INT; UPDATE a SET twice = 2 * n; ALTER TABLE a DROP note;
        CREATE TABLE b (id INT PRIMARY KEY); INSERT INTO b VALUES (1); CREATE VIEW v AS SELECT id FROM a";
    let folder = Folder::of(&[("V1__change.sql", change)]);
    let plan = in_shop(&sandbox, &["plan", folder.path(), "--keep-dropped", "1d", ALL_NEW]).expect_code(0);
    assert_says(&plan, &["`schema revert` can take it back until"]);
    folder.apply(&sandbox, &["--keep-dropped", "1d", ALL_NEW]).expect_code(0);
    for name in ["shop", "plain"] {
        sandbox.nodes()[0].execute_in(name, "INSERT INTO a (id, n) VALUES (2, 7)").await?;
    }
    assert_says(&schema(&sandbox, &["revert", "--dry-run"]).expect_code(0), &["drop_view", "dry run"]);
    assert_says(&schema(&sandbox, &["revert"]).expect_code(3), &["destroys data"]);
    schema(&sandbox, &["revert", "--yes"]).expect_code(0);
    assert_eq!(snapshot(&sandbox, "shop").await.unlike(&snapshot(&sandbox, "plain").await), [""; 0]);
    assert_says(&schema(&sandbox, &["revert", "--yes"]).expect_code(3), &["The last run is the revert"]);
    assert_says(&in_shop(&sandbox, &["plan", folder.path(), ALL_NEW]), &["Pending in shop: V1__change.sql"]);
    Ok(())
}

async fn a_revert_names_what_cannot_come_back() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "shop").await?;
    in_shop(&sandbox, &["apply", "-e", "ALTER TABLE a ADD KEY two (id, n); UPDATE a SET n = 9"]).expect_code(0);
    let first = last_run(&sandbox)["run"].as_str().unwrap().to_owned();
    in_shop(&sandbox, &["apply", "-e", "ALTER TABLE a COMMENT 'later'"]).expect_code(0);
    assert_says(&schema(&sandbox, &["revert", &first]).expect_code(3), &["has changed shop.a since"]);
    schema(&sandbox, &["revert"]).expect_code(0);
    assert_says(&schema(&sandbox, &["revert", &first]).expect_code(3), &["Statement 2: Its row changes stay"]);
    schema(&sandbox, &["revert", &first, "--accept", "partial-revert"]).expect_code(0);
    assert_says(&schema(&sandbox, &["revert", &first]).expect_code(3), &["already"]);
    let left =
        "select concat(count(*), (select n from shop.a)) from information_schema.statistics where index_name = 'two'";
    assert_eq!(value(&sandbox, left).await?, "09");
    Ok(())
}

async fn later_row_changes_do_not_block_a_revert() -> Result<(), Error> {
    let sandbox = shared().await;
    shop(&sandbox, "shop").await?;
    in_shop(&sandbox, &["apply", "-e", "ALTER TABLE a ADD KEY two (id, n)"]).expect_code(0);
    let first = last_run(&sandbox)["run"].as_str().unwrap().to_owned();
    for later in ["OPTIMIZE TABLE a", "DELETE FROM a WHERE id = 1"] {
        in_shop(&sandbox, &["apply", "-e", later]).expect_code(0);
    }
    let reverted = schema(&sandbox, &["revert", &first]).expect_code(0);
    assert_says(&reverted, &[&format!("Reverts run {first} of "), "`two`"]);
    let left = "select count(*) from information_schema.statistics where table_schema = 'shop' and index_name = 'two'";
    assert_eq!(value(&sandbox, left).await?, "0");
    Ok(())
}
