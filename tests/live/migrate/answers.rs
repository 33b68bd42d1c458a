//! One way to ask and to answer, in `apply` and in `migrate`.

use std::collections::BTreeSet;
use std::path::Path;

use galera_schema::consent::{Risk, Scope, Subject};
use galera_schema::sandbox::{Error, Sandbox};
use regex::Regex;

use super::{columns, ran, script, through};
use crate::checks::with_policies;
use crate::folders::{Folder, assert_says, in_shop, value};
use crate::support::{Ran, Test, all_caught_up, database, schema, schema_with, shared};
use crate::terminal::Terminal;

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, each_question_of_apply_takes_only_its_own_answer),
        test!(Long, each_question_of_migrate_takes_only_its_own_answer),
        test!(Quick, a_reviewed_drop_deploys_without_an_option),
        test!(Full, a_file_that_says_so_runs_each_time),
        test!(Full, each_edited_file_is_named),
        test!(Full, a_tool_sends_its_answer_as_a_comment),
        test!(Full, the_answer_for_a_call_covers_that_body_alone),
        test!(Full, a_repeated_statement_needs_an_answer_of_its_own),
        test!(Full, an_answer_does_not_pass_to_the_twin_of_its_statement_at_the_next_start),
        test!(Full, a_terminal_is_asked_and_can_store_an_answer),
    ]
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Door {
    Apply,
    Migrate,
}

#[derive(Clone, Copy)]
enum Policy {
    Usual,
    NoTriggers,
    /// Only a roll without guards is left.
    BareRoll,
    /// Only a stall is left.
    Stall,
}

const TABLES: &str = "
    CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT); INSERT INTO t VALUES (1, 1, 1);
    CREATE TABLE watched (id INT PRIMARY KEY, a INT); CREATE TRIGGER logs AFTER UPDATE ON watched FOR EACH ROW SET @a = NEW.a;
    CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent VALUES (0)";
const LARGE_TABLE: &str = "
    CREATE TABLE big (id INT PRIMARY KEY, a INT, zero INT, e ENUM('x', 'y'), s VARCHAR(9) CHARACTER SET latin1);
    INSERT INTO big SELECT seq, seq, 0, 'x', 'a' FROM seq_1_to_60000; ANALYZE TABLE big";

const BOTH: &[Door] = &[Door::Apply, Door::Migrate];
const APPLY: &[Door] = &[Door::Apply];

/// The questions that a statement alone can raise. Those that need clients, hosts or a stopped run stand with these subjects.
#[rustfmt::skip]
const CASES: &[(&[Risk], &[Door], Policy, &str)] = {
    use Policy::{BareRoll, NoTriggers, Stall, Usual};
    use Risk as R;
    &[
        (&[R::DataLoss], BOTH, Usual, "ALTER TABLE t DROP b"),
        (&[R::DataLoss, R::TriggerFails], BOTH, Usual, "ALTER TABLE watched DROP a"),
        (&[R::TemporaryTable], APPLY, Usual, "CREATE TEMPORARY TABLE n (id INT PRIMARY KEY)"),
        (&[R::LockReleased], APPLY, NoTriggers, "LOCK TABLES t WRITE; UPDATE t SET a = 1; UPDATE t SET b = 1; UNLOCK TABLES"),
        (&[R::NoRollback], APPLY, Usual, "REPLACE INTO parent SELECT id FROM big"),
        (&[R::LargeWriteSet], APPLY, Usual, "UPDATE big SET id = id + 100000"),
        (&[R::CopiedMeanwhile, R::DataLoss], APPLY, NoTriggers, "ALTER TABLE big ADD c INT; UPDATE big SET c = a; ALTER TABLE big DROP a"),
        (&[R::PurgeStops], BOTH, Usual, "ALTER TABLE t ADD v INT AS (a + 1) VIRTUAL, ADD KEY (v)"),
        (&[R::WriteStall], BOTH, Stall, "ALTER TABLE big FORCE"),
        (&[R::NoNulls], BOTH, BareRoll, "ALTER TABLE big MODIFY a INT NOT NULL"),
        (&[R::RowsSatisfyCheck], BOTH, BareRoll, "ALTER TABLE big ADD CHECK (a > 0)"),
        (&[R::NoDuplicates], BOTH, BareRoll, "ALTER TABLE big ADD UNIQUE (a)"),
        (&[R::AsciiOnly, R::ConversionWindow, R::ValuesFitOldType], BOTH, BareRoll, "ALTER TABLE big MODIFY s VARCHAR(9) CHARACTER SET utf8mb4"),
        (&[R::ValuesFitOldType, R::ConversionWindow], BOTH, BareRoll, "ALTER TABLE big MODIFY a BIGINT"),
        (&[R::ValuesFitNewType, R::ConversionWindow], BOTH, BareRoll, "ALTER TABLE big MODIFY s VARCHAR(5) CHARACTER SET latin1"),
        (&[R::ValuesInBothRanges], BOTH, BareRoll, "ALTER TABLE big MODIFY a INT UNSIGNED"),
        (&[R::RemovedMemberUnused], BOTH, BareRoll, "ALTER TABLE big MODIFY e ENUM('x')"),
        (&[R::NewMemberUnused], BOTH, BareRoll, "ALTER TABLE big MODIFY e ENUM('x', 'y', 'z'), FORCE"),
        (&[R::NewColumnUnused], BOTH, BareRoll, "ALTER TABLE big ADD c INT, FORCE"),
        (&[R::DroppedColumnUnused, R::DataLoss], BOTH, BareRoll, "ALTER TABLE big DROP s, FORCE"),
        (&[R::NoOrphans], BOTH, BareRoll, "ALTER TABLE big ADD FOREIGN KEY (zero) REFERENCES parent (id)"),
        (&[R::NoDuplicates, R::NoNulls, R::SingleWriter], BOTH, BareRoll, "ALTER TABLE big DROP PRIMARY KEY, ADD PRIMARY KEY (id, a)"),
        (&[R::NoZeros], BOTH, BareRoll, "ALTER TABLE big MODIFY id INT AUTO_INCREMENT"),
        (&[R::RowsInPartitions], BOTH, BareRoll, "ALTER TABLE big PARTITION BY RANGE (id) (PARTITION p VALUES LESS THAN (1000000))"),
    ]
};

async fn load(sandbox: &Sandbox, sql: &str) -> Result<(), Error> {
    database(sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", TABLES).await?;
    if sql.contains("big") {
        sandbox.nodes()[0].execute_in("shop", LARGE_TABLE).await?;
    }
    all_caught_up(sandbox).await;
    Ok(())
}

/// The answers that a command has advised.
fn advised(ran: &Ran) -> BTreeSet<String> {
    let said = format!("{}{}", ran.stdout, ran.stderr);
    Regex::new("[a-z-]+@[0-9a-z]+").unwrap().find_iter(&said).map(|answer| answer.as_str().to_owned()).collect()
}

fn send(sandbox: &Sandbox, config: &Path, door: Door, sql: &str, answers: &BTreeSet<String>) -> Ran {
    let accept = format!("--accept={}", Vec::from_iter(answers.iter().cloned()).join(","));
    match door {
        Door::Apply => schema_with(config, &["apply", "--database", "shop", &accept, "-e", sql]),
        Door::Migrate => ran(through(config, &[&accept, "--forget"], &script(sandbox, "shop", sql))),
    }
}

async fn each_question_takes_only_its_own_answer(door: Door) -> Result<(), Error> {
    let sandbox = shared().await;
    let (other_statement, stopped) =
        (Subject::statement("shop", "DROP TABLE other"), if door == Door::Apply { 3 } else { 1 });
    let mut wrong = Vec::new();
    for &(risks, _, policy, sql) in CASES.iter().filter(|case| case.1.contains(&door)) {
        load(&sandbox, sql).await?;
        let forbid = |methods: &[&str]| ("forbid", toml::Value::from(methods.to_vec()));
        let config = match policy {
            Policy::Usual => with_policies(&sandbox, []),
            Policy::NoTriggers => with_policies(&sandbox, [forbid(&["guards", "shadow-table"])]),
            Policy::BareRoll => {
                with_policies(&sandbox, [("max_stall", "1ms".into()), forbid(&["guards", "shadow-table"])])
            }
            Policy::Stall => with_policies(&sandbox, [("max_stall", "1ms".into()), forbid(&["rsu", "shadow-table"])]),
        };
        let send = |answers: &BTreeSet<String>| send(&sandbox, config.path(), door, sql, answers);
        let mut answers = BTreeSet::from_iter(Risk::ALL.iter().map(|risk| format!("{risk}@{}", other_statement.id())));
        let mut asked = BTreeSet::new();
        // Each start gets the advice of the one before, but for one answer. So each question stops a run by itself.
        let last = loop {
            let ran = send(&answers);
            let Some(answer) = advised(&ran).difference(&answers).next().cloned().filter(|_| ran.code == stopped)
            else {
                break ran;
            };
            asked.insert(answer.split('@').next().unwrap().to_owned());
            answers.insert(answer);
        };
        if last.code != 0 || asked != risks.iter().map(ToString::to_string).collect() {
            wrong.push(format!("{sql}: asked {asked:?}, and ended with {}\n{:.600}", last.code, last.stderr));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}

async fn each_question_of_apply_takes_only_its_own_answer() -> Result<(), Error> {
    each_question_takes_only_its_own_answer(Door::Apply).await
}

async fn each_question_of_migrate_takes_only_its_own_answer() -> Result<(), Error> {
    each_question_takes_only_its_own_answer(Door::Migrate).await
}

const ANSWER: &str = "-- schema: accept[data-loss] unread since release 41\n";

async fn a_reviewed_drop_deploys_without_an_option() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let folder = Folder::of(&[(
        "V1__t.sql",
        "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT); INSERT INTO t VALUES (1, 1, 1);",
    )]);
    folder.apply(&sandbox, &[]).expect_code(0);
    let (first, second) = ("ALTER TABLE t DROP a;\n", "ALTER TABLE t DROP b;\n");
    for (text, says) in [
        (format!("{ANSWER}{first}{second}"), "-- schema: accept[data-loss] REASON"),
        (format!("{ANSWER}{first}-- schema: accept[data-loss]\n{second}"), "it gives no reason"),
    ] {
        folder.write(("V2__drop.sql", &text));
        let refused = folder.apply(&sandbox, &[]).expect_code(3);
        assert_says(&refused, &[says]);
        assert_eq!(advised(&refused).len(), 1, "{}", refused.stderr);
    }
    assert_eq!(columns(&sandbox, "shop", "t").await?, "id*,a,b");
    folder.write(("V2__drop.sql", &format!("{ANSWER}{first}{ANSWER}{second}")));
    assert_says(&in_shop(&sandbox, &["plan", folder.path()]).expect_code(0), &["unread since release 41"]);
    let deployed = folder.apply(&sandbox, &[]).expect_code(0).stderr;
    assert_eq!(columns(&sandbox, "shop", "t").await?, "id*");
    let last = Regex::new("[0-9]{8}-[0-9]{6}-[0-9a-f]{6}").unwrap().find(&deployed).unwrap().as_str();
    assert_says(&schema(&sandbox, &["history", last]).expect_code(0), &["unread since release 41"]);
    folder.write(("V2__drop.sql", &format!("{first}{second}")));
    assert_says(&folder.apply(&sandbox, &[]).expect_code(0), &["Nothing is pending."]);
    Ok(())
}

async fn a_file_that_says_so_runs_each_time() -> Result<(), Error> {
    let sandbox = shared().await;
    load(&sandbox, "").await?;
    let folder = Folder::of(&[]);
    let file = folder.write(("nightly.sql", "UPDATE t SET a = a + 1 WHERE id = 1;"));
    in_shop(&sandbox, &["apply", &file]).expect_code(0);
    let answer = advised(&in_shop(&sandbox, &["apply", &file]).expect_code(3)).pop_last().unwrap();
    in_shop(&sandbox, &["apply", &file, "--accept", &answer]).expect_code(0);
    in_shop(&sandbox, &["apply", &file, "--accept", &answer]).expect_code(3);
    folder.write(("nightly.sql", "-- schema: accept[run-again] each night\nUPDATE t SET a = a + 1 WHERE id = 1;"));
    for _ in 0..2 {
        in_shop(&sandbox, &["apply", &file]).expect_code(0);
    }
    assert_eq!(value(&sandbox, "select a from shop.t").await?, "5");
    Ok(())
}

async fn each_edited_file_is_named() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let files =
        [("V1__a.sql", "CREATE TABLE a (id INT PRIMARY KEY);"), ("V2__b.sql", "CREATE TABLE b (id INT PRIMARY KEY);")];
    let folder = Folder::of(&files);
    folder.apply(&sandbox, &[]).expect_code(0);
    files.iter().for_each(|(name, text)| drop(folder.write((name, &format!("{text}\nDO 1;")))));
    let refused = folder.apply(&sandbox, &[]).expect_code(3);
    assert_says(&refused, &["V1__a.sql", "V2__b.sql"]);
    let answers = Vec::from_iter(advised(&refused));
    assert_eq!(answers.len(), 2, "{}", refused.stderr);
    folder.apply(&sandbox, &["--accept", &answers[0]]).expect_code(3);
    folder.apply(&sandbox, &["--accept", &answers.join(",")]).expect_code(0);
    Ok(())
}

async fn a_tool_sends_its_answer_as_a_comment() -> Result<(), Error> {
    let sandbox = shared().await;
    let with_comments = |config: &Path, sql: &str| {
        let mut client = script(&sandbox, "shop", sql);
        client.arg("--comments");
        ran(through(config, &["--forget"], &client))
    };
    load(&sandbox, "big").await?;
    let sql = format!("{ANSWER}ALTER TABLE t DROP a;\nALTER TABLE t DROP b;");
    with_comments(&sandbox.schema_toml(), &sql).expect_code(1);
    assert_eq!(columns(&sandbox, "shop", "t").await?, "id*,b");

    assert_eq!(Risk::WriteStall.scope(), Scope::Cluster);
    let stall = with_policies(&sandbox, [("max_stall", "1ms".into()), ("forbid", vec!["rsu", "shadow-table"].into())]);
    let refused = with_comments(stall.path(), "-- schema: accept[write-stall] at night\nALTER TABLE big FORCE;");
    assert_says(&refused.expect_code(1), &["only for its own data"]);
    Ok(())
}

async fn the_answer_for_a_call_covers_that_body_alone() -> Result<(), Error> {
    let sandbox = shared().await;
    load(&sandbox, "").await?;
    let call = |body: &str, answers: &BTreeSet<String>| {
        let sql = format!("CREATE OR REPLACE PROCEDURE step() {body}; CALL step(); DROP PROCEDURE step");
        send(&sandbox, &sandbox.schema_toml(), Door::Migrate, &sql, answers)
    };
    let answers = advised(&call("ALTER TABLE t DROP a", &BTreeSet::new()).expect_code(1));
    call("ALTER TABLE t DROP a", &answers).expect_code(0);
    call("ALTER TABLE t DROP b", &answers).expect_code(1);
    assert_eq!(columns(&sandbox, "shop", "t").await?, "id*,b");
    Ok(())
}

async fn a_repeated_statement_needs_an_answer_of_its_own() -> Result<(), Error> {
    const SQL: &str = "RENAME TABLE t TO old; DROP TABLE old; RENAME TABLE parent TO old; DROP TABLE old";
    let sandbox = shared().await;
    load(&sandbox, "").await?;
    let first = ran(through(&sandbox.schema_toml(), &[], &script(&sandbox, "shop", SQL))).expect_code(1);
    let second = super::follow_next(&first.stderr).expect_code(1);
    assert_eq!(value(&sandbox, "select id from shop.old").await?, "0", "the rows of `parent` are still there");
    super::follow_next(&second.stderr).expect_code(0);
    Ok(())
}

/// The tool has noted its first step as done, and sends only the second.
async fn an_answer_does_not_pass_to_the_twin_of_its_statement_at_the_next_start() -> Result<(), Error> {
    let sandbox = shared().await;
    load(&sandbox, "").await?;
    sandbox.nodes()[0].execute_in("shop", "CREATE TABLE schema_migrations (version INT PRIMARY KEY)").await?;
    let folder = Folder::of(&[]);
    let start = |sql: &str, options: &[&str]| {
        let source = format!("source {}", folder.write(("steps.sql", sql)));
        let mut client = script(&sandbox, "shop", &source);
        client.arg("--abort-source-on-error");
        ran(through(&sandbox.schema_toml(), options, &client))
    };
    let both = "RENAME TABLE t TO old; DROP TABLE old; RENAME TABLE parent TO old;
        INSERT INTO schema_migrations VALUES (1); DROP TABLE old;";
    let first = advised(&start(both, &["--forget"]).expect_code(1)).pop_first().unwrap();
    let mut second = advised(&start(both, &["--accept", &first]).expect_code(1));
    second.remove(&first);
    start("DROP TABLE old;", &["--accept", &first]).expect_code(1);
    assert_eq!(value(&sandbox, "select id from shop.old").await?, "0", "the rows of `parent` are still there");
    start("DROP TABLE old;", &["--accept", &second.pop_first().unwrap()]).expect_code(0);
    Ok(())
}

async fn a_terminal_is_asked_and_can_store_an_answer() -> Result<(), Error> {
    let sandbox = shared().await;
    load(&sandbox, "").await?;
    let config = with_policies(&sandbox, [("accept", Vec::<String>::new().into())]);
    let path = config.path().to_str().unwrap();
    let start = |more: &[&str]| {
        Terminal::start(sandbox.dir(), &[&["--config", path, "apply", "--yes", "--database", "shop"], more].concat())
    };
    for (answer, code, left) in [("n", 3, "id*,a"), ("y", 0, "id*")] {
        let mut terminal = start(&["-e", "ALTER TABLE watched DROP a"]);
        terminal.answer("Take that risk? [y/N]", answer);
        terminal.end(code);
        assert_eq!(columns(&sandbox, "shop", "watched").await?, left);
    }

    let copy = ["--method", "shadow-table", "-e", "ALTER TABLE t MODIFY a BIGINT"];
    let mut terminal = start(&copy);
    terminal.answer("Allow triggers at this site? [y/N]", "y");
    terminal.answer("for all runs? [y/N]", "y");
    terminal.end(0);
    assert!(std::fs::read_to_string(path).unwrap().contains(r#"accept = ["insert-id-lost"]"#));
    Ok(())
}
