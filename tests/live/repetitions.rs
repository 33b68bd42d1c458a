//! What an unfinished file or tool has completed is never skipped or repeated from memory.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use galera_schema::sandbox::{Error, Sandbox};
use nix::sys::signal::Signal;
use regex::Regex;

use crate::folders::{Folder, assert_says, in_shop, value};
use crate::migrate::{config, ran, through};
use crate::referee::shapes::Dice;
use crate::restores::Dump;
use crate::resume::Running;
use crate::support::{Ran, Test, all_caught_up, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_corrected_file_asks_about_each_row_change),
        test!(Full, a_schema_change_that_is_gone_is_not_skipped),
        test!(Full, a_changeset_is_one_transaction_and_keeps_its_record_under_another_name),
        test!(Full, what_a_variable_has_shaped_is_not_skipped),
        test!(Long, drawn_histories),
    ]
}

/// The option that gives this answer to the last question.
pub fn accepting(asked: &Ran, answer: &str) -> String {
    let said = asked.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    let option = said.split('`').rfind(|piece| piece.starts_with(&format!("--accept {answer}@")));
    option.unwrap_or_else(|| panic!("nothing was asked: {}", asked.stderr)).replace(' ', "=")
}

/// The id under which a question lists the statement that begins so.
pub fn listed_id(asked: &Ran, beginning: &str) -> Option<String> {
    let said = asked.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    let line = Regex::new(&format!(r" ([0-9a-f]{{8}}) (line \d+: )?{}", regex::escape(beginning))).unwrap();
    Some(line.captures(&said)?[1].to_owned())
}

async fn by_hand(sandbox: &Sandbox, sql: &str) -> Result<(), Error> {
    all_caught_up(sandbox).await;
    sandbox.nodes()[0].execute_in("shop", sql).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

async fn a_corrected_file_asks_about_each_row_change() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    by_hand(&sandbox, "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 5)").await?;
    let folder = Folder::of(&[]);
    let apply = |factor: u32, keys: [u32; 2], options: &[&str]| {
        let sql = format!(
            "ALTER TABLE t ADD cents INT;\nSET @factor = {factor};\nUPDATE t SET cents = n * @factor WHERE id = 1;\n\
             UPDATE t SET n = n + 1 WHERE id < 2;\nINSERT INTO t (id) VALUES ({});\nINSERT INTO t (id, n) VALUES ({}, 0);",
            keys[0], keys[1]
        );
        in_shop(&sandbox, &[&["apply", &folder.write(("fix.sql", &sql))], options].concat())
    };
    apply(10, [1, 1], &[]).expect_code(6);
    let asked = apply(100, [2, 1], &["--yes"]).expect_code(3);
    assert!(listed_id(&asked, "ALTER").is_none() && !asked.stderr.contains("Next:"), "{}", asked.stderr);
    let again = format!("--accept=run-again@{}", listed_id(&asked, "UPDATE t SET cents").unwrap());
    let asked = apply(100, [2, 1], &[&again]).expect_code(3);
    assert!(listed_id(&asked, "UPDATE t SET cents").is_none(), "{}", asked.stderr);
    let answers = [&*again, &accepting(&asked, "pass-over")];
    apply(100, [2, 1], &answers).expect_code(6);

    // Those answers were for the first run.
    let asked = apply(100, [2, 3], &answers).expect_code(3);
    assert_says(&asked, &["line 3: UPDATE", "line 4: UPDATE", "line 5: INSERT"]);
    apply(100, [2, 3], &[&accepting(&asked, "pass-over")]).expect_code(0);
    assert_eq!(value(&sandbox, "select concat_ws(' ', count(*), sum(n), sum(cents)) from shop.t").await?, "3 6 600");
    Ok(())
}

async fn a_schema_change_that_is_gone_is_not_skipped() -> Result<(), Error> {
    const SQL: &str = "ALTER TABLE t MODIFY n BIGINT;\nCREATE OR REPLACE VIEW v AS SELECT 2 AS n;\nCREATE TABLE u (id INT PRIMARY KEY);\n\
                       ALTER TABLE u CHANGE id id BIGINT;\n\
                       INSERT INTO t VALUES (1, 1);";
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    by_hand(&sandbox, "CREATE TABLE t (id INT PRIMARY KEY, n INT) SELECT 1 id; CREATE VIEW v AS SELECT 1 AS n").await?;
    let (dump, folder) = (Dump::of(&sandbox, "shop"), Folder::of(&[]));
    let file = folder.write(("upgrade.sql", SQL));
    in_shop(&sandbox, &["apply", &file]).expect_code(6);
    schema(&sandbox, &["abort", "--yes"]).expect_code(0);
    in_shop(&sandbox, &["plan", &file]).expect_code(0);
    dump.load(&sandbox, "shop").await;
    by_hand(&sandbox, "DELETE FROM t").await?;
    let asked = in_shop(&sandbox, &["apply", &file]).expect_code(3);
    assert_says(&asked, &["shop.t was changed since", "shop.v was changed since"]);
    assert!(listed_id(&asked, "CREATE TABLE u").is_none(), "{}", asked.stderr);
    in_shop(&sandbox, &["apply", &file, &accepting(&asked, "run-again")]).expect_code(0);
    by_hand(&sandbox, "UPDATE t SET n = 1 << 40").await?;
    assert_eq!(value(&sandbox, "select n from shop.v").await?, "2");
    Ok(())
}

async fn what_a_variable_has_shaped_is_not_skipped() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    by_hand(&sandbox, "CREATE TABLE t (id INT PRIMARY KEY) SELECT 1 id").await?;
    let folder = Folder::of(&[]);
    let apply = |number: u32, options: &[&str]| {
        let sql = format!(
            "SET @n = {number};\nCREATE TABLE c (id INT PRIMARY KEY) SELECT id * @n AS id FROM t;\n\
             SET @s = CONCAT('ALTER TABLE t ADD b INT DEFAULT ', @n);\nEXECUTE IMMEDIATE @s;\nINSERT INTO t (id) VALUES ({number});"
        );
        in_shop(&sandbox, &[&["apply", "--yes", &folder.write(("shaped.sql", &sql))], options].concat())
    };
    apply(1, &[]).expect_code(6);
    let asked = apply(2, &[]).expect_code(3);
    assert_says(&asked, &["line 2: CREATE TABLE c", "line 4: EXECUTE"]);
    by_hand(&sandbox, "DROP TABLE c; ALTER TABLE t DROP b").await?;
    apply(2, &["--accept=run-again"]).expect_code(0);
    assert_eq!(value(&sandbox, "select concat(sum(b), (select id from shop.c)) from shop.t").await?, "42");
    Ok(())
}

async fn a_changeset_is_one_transaction_and_keeps_its_record_under_another_name() -> Result<(), Error> {
    let changelog = |key: u32| {
        format!(
            "--liquibase formatted sql logicalFilePath:rates\n--changeset ann:1\nUPDATE t SET n = n * 100;\n\
             INSERT INTO t VALUES ({key}, 1);\n"
        )
    };
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    by_hand(&sandbox, "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 5)").await?;
    let folder = Folder::of(&[]);
    in_shop(&sandbox, &["apply", &folder.write(("rates.sql", &changelog(1)))]).expect_code(5);
    in_shop(&sandbox, &["apply", &folder.write(("rates.sql", &changelog(2)))]).expect_code(0);
    let renamed = folder.write(("prices.sql", &changelog(2)));
    let asked = in_shop(&sandbox, &["apply", "--once", &renamed]);
    assert!(
        asked.code == 3 && asked.stdout.contains("pass-over@") || asked.stderr.contains("pass-over@"),
        "{}",
        asked.stderr
    );
    in_shop(&sandbox, &["apply", "--once", "--accept=pass-over", &renamed]).expect_code(0);
    assert_eq!(value(&sandbox, "select sum(n) from shop.t").await?, "501");
    Ok(())
}

const TABLES: &str =
    "CREATE TABLE ran (id SERIAL PRIMARY KEY, n INT); CREATE TABLE total (id INT PRIMARY KEY, v INT) SELECT 1 id, 0 v;
    CREATE TABLE job (id INT PRIMARY KEY); CREATE TABLE gate (id INT PRIMARY KEY) SELECT 1 id;
    CREATE TABLE a (id INT PRIMARY KEY) SELECT 1 id; CREATE TABLE b (id INT PRIMARY KEY) SELECT 2 id;
    CREATE TABLE junk (id INT PRIMARY KEY) SELECT 1 id";

/// A statement whose result shows how often it has run, whatever the others do.
struct Step {
    sql: String,
    undo: String,
    /// A query for how often it has run.
    count: String,
    /// No definition shows it.
    is_unseen: bool,
}

impl Step {
    fn draw(dice: &mut Dice, n: u32) -> Self {
        const SWAP: &str = "RENAME TABLE a TO x, b TO a, x TO b";
        let columns = |table: &str, column: &str| {
            format!(
                "SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = 'shop' AND table_name = '{table}' AND \
                 column_name = '{column}'"
            )
        };
        let (weight, kind) = (10_u32.pow(n), dice.below(5));
        let (sql, undo, count) = match kind {
            0 => (
                format!("ALTER TABLE job ADD c{n} INT"),
                format!("ALTER TABLE job DROP c{n}"),
                columns("job", &format!("c{n}")),
            ),
            1 => (
                format!("CREATE TABLE t{n} (id INT PRIMARY KEY)"),
                format!("DROP TABLE t{n}"),
                columns(&format!("t{n}"), "id"),
            ),
            2 if n == 1 => (SWAP.into(), SWAP.into(), "SELECT id - 1 FROM shop.a".into()),
            2 if n == 2 => (
                "TRUNCATE junk".into(),
                "INSERT INTO junk VALUES (1)".into(),
                "SELECT 1 - COUNT(*) FROM shop.junk".into(),
            ),
            2 | 3 => (
                format!("INSERT INTO ran (n) VALUES ({n})"),
                format!("DELETE FROM ran WHERE n = {n}"),
                format!("SELECT COUNT(*) FROM shop.ran WHERE n = {n}"),
            ),
            _ => (
                format!("UPDATE total SET v = v + {weight} WHERE id = 1"),
                format!("UPDATE total SET v = v - {weight}"),
                format!("SELECT v DIV {weight} % 10 FROM shop.total"),
            ),
        };
        Self { sql, undo, count, is_unseen: kind > 1 }
    }
}

/// One file, through `apply` or through the client under `migrate`.
struct History<'s> {
    sandbox: &'s Sandbox,
    folder: Folder,
    steps: Vec<Step>,
    /// How many steps stand before the INSERT that fails.
    gate: usize,
    is_tool: bool,
}

impl History<'_> {
    fn write(&self, key: u32) -> String {
        let mut lines = Vec::from_iter(self.steps.iter().map(|step| format!("{};\n", step.sql)));
        lines.insert(self.gate, format!("INSERT INTO gate VALUES ({key});\n"));
        self.folder.write(("change.sql", &lines.concat()))
    }

    fn start(&self, key: u32, answers: &[String]) -> Ran {
        let (file, options) =
            (self.write(key), Vec::from_iter(["--yes"].into_iter().chain(answers.iter().map(|it| &**it))));
        if !self.is_tool {
            return in_shop(self.sandbox, &[&["apply", &file], &options[..]].concat());
        }
        let mut tool = Command::new("/bin/sh");
        tool.args(["-c", r#"mariadb --defaults-file="$0" -h"$MYSQL_HOST" -P"$MYSQL_TCP_PORT" shop < "$1""#]);
        ran(through(&config(self.sandbox, "10s"), &options, tool.arg(self.sandbox.app_cnf()).arg(file)))
    }

    /// Starts the corrected file, and answers as a person who looks at the database. Returns how many questions there were.
    async fn finish(&self) -> Result<usize, Error> {
        let mut answers = Vec::new();
        for questions in 0..3 {
            let started = self.start(2, &answers);
            if started.code == 0 {
                return Ok(questions);
            }
            let known = answers.len();
            for step in &self.steps {
                let Some(id) = listed_id(&started, &step.sql) else { continue };
                let has_run = value(self.sandbox, &step.count).await? == "1";
                answers.push(format!("--accept={}@{id}", if has_run { "pass-over" } else { "run-again" }));
            }
            assert!(answers.len() > known, "{}", started.stderr);
        }
        panic!("the questions do not end: {answers:?}")
    }

    /// Restores a dump from the moment at which this many steps had run.
    async fn restore(&self, dump: &Dump, steps: usize) -> Result<(), Error> {
        // The server notes in whole seconds when a table was made.
        tokio::time::sleep(Duration::from_millis(1100)).await;
        dump.restore(self.sandbox, "shop").await;
        for step in &self.steps[..steps] {
            by_hand(self.sandbox, &step.sql).await?;
        }
        Ok(())
    }
}

/// `SCHEMA_HISTORIES` files that stop half-way, with a kill, a restore from any moment or a repair by hand before they go on.
async fn drawn_histories() -> Result<(), Error> {
    let sandbox = shared().await;
    let number = |name, usual: u64| std::env::var(name).map_or(usual, |it| it.parse().unwrap());
    let (first, mut seen) = (number("SCHEMA_HISTORIES_SEED", 0), BTreeMap::<String, usize>::new());
    for seed in first..first + number("SCHEMA_HISTORIES", 20) {
        let mut dice = Dice(seed);
        let steps = Vec::from_iter((0..5).map(|n| Step::draw(&mut dice, n)));
        let (gate, is_tool) = (1 + dice.below(5), dice.percent(40));
        let history = History { sandbox: &sandbox, folder: Folder::of(&[]), steps, gate, is_tool };
        database(&sandbox, "shop").await;
        by_hand(&sandbox, TABLES).await?;
        let dump = Dump::of(&sandbox, "shop");
        let event = dice.one_of(&["nothing", "restore", "restore", "repair", "repair", "kill"]);
        let way_on = match dice.one_of(&["resume", "abort", "corrected file"]) {
            _ if is_tool => "second start",
            _ if event == "kill" => "resume",
            "resume" if event == "repair" => "corrected file",
            way => way,
        };
        eprintln!("history {seed}: {event}, {way_on}");
        if event == "kill" && !is_tool {
            let mut run = Running::start(&sandbox.schema_toml(), &["apply", "--yes", "-D", "shop", &history.write(2)]);
            run.until("run_started", 1);
            for _ in 0..dice.below(12) {
                run.next_event();
            }
            run.signal(Signal::SIGKILL);
            run.end();
            let resumed = schema(&sandbox, &["resume", "--yes"]);
            // Nothing shows whether a swap or a TRUNCATE has run that was on its way at the kill. The run neither skips nor repeats it.
            if resumed.code == 7 && ["(rename table, ", "(truncate"].iter().any(|it| resumed.stdout.contains(it)) {
                assert_says(&resumed, &["its answer was lost"]);
                schema(&sandbox, &["abort", "--forget", "--yes"]).expect_code(0);
                *seen.entry("kill during a swap or a TRUNCATE, exit 7".to_owned()).or_default() += 1;
                continue;
            }
            resumed.expect_code(0);
        } else {
            history.start(1, &[]).expect_code(if is_tool { 1 } else { 6 });
            if way_on == "abort" {
                schema(&sandbox, &["abort", "--yes"]).expect_code(0);
            }
            match event {
                "restore" => history.restore(&dump, dice.below(gate + 1)).await?,
                "repair" => by_hand(&sandbox, &history.steps[dice.below(gate)].undo).await?,
                _ => {}
            }
            if way_on == "resume" {
                by_hand(&sandbox, "DELETE FROM gate").await?;
                schema(&sandbox, &["resume", "--yes"]).expect_code(if event == "restore" { 3 } else { 0 });
            }
            if way_on != "resume" || event == "restore" {
                let (questions, has_unseen) =
                    (history.finish().await?, history.steps[..gate].iter().any(|it| it.is_unseen));
                assert!(questions > 0 || !has_unseen, "history {seed} has asked nothing");
                assert!(
                    questions == usize::from(has_unseen) || event != "nothing",
                    "history {seed}: {questions} questions"
                );
                *seen.entry(format!("{questions} questions")).or_default() += 1;
            }
        }
        for step in &history.steps {
            assert_eq!(value(&sandbox, &step.count).await?, "1", "history {seed}: {}", step.sql);
        }
        *seen.entry(format!("{event}, {way_on}")).or_default() += 1;
    }
    eprintln!("{seen:#?}");
    Ok(())
}
