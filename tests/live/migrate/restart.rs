//! A second start goes on where the first one was refused or killed.

use std::process::{Command, Stdio};

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;

use super::{columns, config, follow_next, ran, script, through};
use crate::folders::{assert_says, value};
use crate::referee::snapshot::Snapshot;
use crate::repetitions::{accepting, listed_id};
use crate::running::assert_equal;
use crate::support::{Ran, Test, database, schema, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, after_row_changes_and_an_implicit_index),
        test!(Full, after_another_application),
        test!(Full, after_a_restore_rows_are_written_again),
        test!(Full, bound_values_tell_row_changes_apart),
        test!(Quick, what_the_tool_took_back_runs_again),
        test!(Quick, a_repair_neither_uses_nor_ends_the_memory),
        test!(Full, a_statement_of_every_start_undoes_no_later_one),
        test!(Quick, after_an_error_of_the_tool_and_a_cleanup),
        test!(Quick, calls_and_files_run_once),
        test!(Full, one_question_lists_the_row_changes),
        test!(Full, a_waiting_second_start_can_skip),
        test!(Full, a_corrected_secret_is_not_taken_for_the_old_one),
        test!(Full, purge_removes_the_values_of_a_failed_start),
        test!(Full, a_row_change_whose_source_was_repaired_is_asked_about),
        test!(Full, a_commit_at_a_kill_is_asked_about),
        test!(Full, the_ddl_of_a_block_has_not_passed_the_endpoint),
        test!(Full, row_changes_that_were_not_recorded_are_asked_about),
        test!(Long, with_repairs_refused_at_each_statement),
        test!(Long, with_repairs_killed_at_each_statement),
        test!(Long, refused_at_each_statement),
        test!(Long, killed_at_each_statement),
    ]
}

const LISTED: &str = "has completed these changes";

fn start(sandbox: &Sandbox, options: &[&str], command: &Command) -> Ran {
    ran(through(&config(sandbox, "10s"), options, command))
}

async fn one_question_lists_the_row_changes() -> Result<(), Error> {
    const SQL: &str = "update item set price = price * 100; insert into item values (3, 7, 1); rename table a to x, b to a, x to b; \
                       alter table item add note int; alter table item add unique (code)";
    let sandbox = shared().await;
    database(&sandbox, "taken_back").await;
    let by_hand = async |sql| sandbox.nodes()[0].execute_in("taken_back", sql).await;
    let rows =
        "select concat_ws(' ', group_concat(price order by id), (select * from taken_back.a)) from taken_back.item";
    by_hand(
        "create table item (id int primary key, price int, code int); insert into item values (1, 5, 1), (2, 6, 1); \
         create table a (id int primary key) select 1 id; create table b (id int primary key) select 2 id",
    )
    .await?;
    let tool = script(&sandbox, "taken_back", SQL);
    start(&sandbox, &["--yes"], &tool).expect_code(1);
    by_hand("update item set price = price / 100 where id < 3").await?;

    let asked = start(&sandbox, &["--yes"], &tool).expect_code(1);
    assert_says(&asked, &["update item set price = price * 100, 2 rows", "insert into item", "rename table a to x"]);
    assert!(!asked.stderr.contains("add note") && !asked.stderr.contains("Next:"), "{}", asked.stderr);
    let again = format!("--accept=run-again@{}", listed_id(&asked, "update item").unwrap());
    let answers = ["--yes", &again, &accepting(&asked, "pass-over")];
    start(&sandbox, &answers, &tool).expect_code(1);
    assert_eq!(value(&sandbox, rows).await?, "500,600,700 2");

    // The answers are still on the command line, and do not run the change a third time.
    by_hand("update item set code = id").await?;
    let asked = start(&sandbox, &answers, &tool).expect_code(1);
    assert!(listed_id(&asked, "insert into item").is_none(), "{}", asked.stderr);
    start(&sandbox, &["--yes", &accepting(&asked, "pass-over")], &tool).expect_code(0);
    assert_eq!(value(&sandbox, rows).await?, "500,600,700 2");
    Ok(())
}

async fn a_waiting_second_start_can_skip() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "waiting").await;
    let by_hand = async |sql| sandbox.nodes()[0].execute_in("waiting", sql).await;
    by_hand("create table t (id int primary key, n int); insert into t values (1, 1), (2, 0)").await?;
    let tool = script(&sandbox, "waiting", "update t set n = n * 100; insert into t values (2, 5)");
    start(&sandbox, &[], &tool).expect_code(1);
    by_hand("delete from t where id = 2").await?;
    let mut second = through(&config(&sandbox, "10s"), &["--wait-for-answer", "2m"], &tool);
    let mut second = second.stderr(Stdio::piped()).spawn().unwrap();
    let next = super::line_with(&mut second, "Next: schema answer");
    schema(&sandbox, &["answer", next.split_whitespace().nth_back(1).unwrap(), "--pass-over"]).expect_code(0);
    assert!(second.wait().unwrap().success());
    assert_eq!(value(&sandbox, "select sum(n) from waiting.t").await?, "105");
    Ok(())
}

async fn a_corrected_secret_is_not_taken_for_the_old_one() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "locked").await;
    let made =
        "create table account (id int primary key, role char(9), password char(9), old int) select 1 id, 'guest' role";
    sandbox.nodes()[0].execute_in("locked", made).await?;
    let tool = |role: &str| {
        let mut tool = Command::new("/bin/sh");
        let client = r#"mariadb --defaults-file="$0" -h"$MYSQL_HOST" -P"$MYSQL_TCP_PORT" locked -e "$SQL""#;
        let sql = format!("update account set password = '!' where role = '{role}'; alter table account drop old");
        tool.args(["-c", client]).arg(sandbox.app_cnf()).env("SQL", sql);
        tool
    };
    let unseen = accepting(&start(&sandbox, &[], &tool("guests")).expect_code(1), "pass-over");
    let asked = start(&sandbox, &["--yes", &unseen], &tool("guest")).expect_code(1);
    assert_says(&asked, &["may hold a secret"]);
    start(&sandbox, &["--yes", &unseen, &accepting(&asked, "run-again")], &tool("guest")).expect_code(0);
    assert_eq!(value(&sandbox, "select password from locked.account").await?, "!");
    Ok(())
}

async fn purge_removes_the_values_of_a_failed_start() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "purged").await;
    sandbox.nodes()[0].execute_in("purged", "create table t (id int primary key) select 1 id").await?;
    let sql = "alter table t add iban char(9); update t set iban = 'DE89x17'; alter table nosuch add a int";
    start(&sandbox, &[], &script(&sandbox, "purged", sql)).expect_code(1);
    let kept = "select count(*) > 0 from galera_schema.journal where body like '%DE89x17%' or body like '%\"may_replay\":true%'";
    assert_eq!(value(&sandbox, kept).await?, "1");
    schema(&sandbox, &["purge", "--yes"]).expect_code(0);
    assert_eq!(value(&sandbox, kept).await?, "0");
    Ok(())
}

async fn a_row_change_whose_source_was_repaired_is_asked_about() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "repaired").await;
    let by_hand = async |sql| sandbox.nodes()[0].execute_in("repaired", sql).await;
    by_hand("create table t (id int primary key, a int, b int); insert into t values (1, 1, 0), (2, 1, 0)").await?;
    let tool = script(&sandbox, "repaired", "update t set b = 10 * a; alter table t add unique (a)");
    start(&sandbox, &[], &tool).expect_code(1);
    by_hand("update t set a = id").await?;
    let answer = accepting(&start(&sandbox, &[], &tool).expect_code(1), "run-again");
    start(&sandbox, &[&answer], &tool).expect_code(0);
    assert_eq!(value(&sandbox, "select group_concat(b order by id) from repaired.t").await?, "10,20");
    Ok(())
}

async fn the_ddl_of_a_block_has_not_passed_the_endpoint() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "in_a_block").await;
    sandbox.nodes()[0].execute_in("in_a_block", "create table t (id int primary key)").await?;
    let mut tool = script(&sandbox, "in_a_block", "begin not atomic alter table t add n int; end");
    tool.arg("--delimiter=//");
    start(&sandbox, &[], &tool).expect_code(0);
    assert_eq!(value(&sandbox, "select count(n) from in_a_block.t").await?, "0");
    Ok(())
}

async fn a_commit_at_a_kill_is_asked_about() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "at_a_kill").await;
    let node = &sandbox.nodes()[0];
    let made = "create table first (n int primary key); create table log (id int auto_increment primary key, n int)";
    node.execute_in("at_a_kill", made).await?;
    let mut conn = node.connect().await?;
    conn.query_drop("begin; select 1 from at_a_kill.log for update").await.unwrap();
    let tool = script(&sandbox, "at_a_kill", "insert into first values (1); insert into log (n) values (2)");
    let mut killed = through(&config(&sandbox, "10s"), &[], &tool).stderr(Stdio::null()).spawn().unwrap();
    let waiting = "select count(*) from information_schema.innodb_trx where trx_state = 'LOCK WAIT'";
    until("the second INSERT waits", async || {
        // InnoDB refreshes that table only after 0.1 s without a read.
        tokio::time::sleep(std::time::Duration::from_millis(150)).await;
        node.value(waiting).await.unwrap().as_deref() == Some("1")
    })
    .await;
    killed.kill().unwrap();
    killed.wait().unwrap();
    conn.query_drop("rollback").await.unwrap();
    let rows = async || value(&sandbox, "select group_concat(n order by n) from at_a_kill.log").await.unwrap();
    until("it has committed after the kill", async || rows().await == "2").await;

    let asked = start(&sandbox, &[], &tool).expect_code(1);
    assert_says(&asked, &["insert into first", "unknown whether it was committed"]);
    start(&sandbox, &[&accepting(&asked, "pass-over")], &tool).expect_code(0);
    assert_eq!(rows().await, "2");
    Ok(())
}

async fn row_changes_that_were_not_recorded_are_asked_about() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "many").await;
    let made =
        "create table t (id int primary key, n int, old int); insert into t values (1, 0, 0); create table u like t";
    sandbox.nodes()[0].execute_in("many", made).await?;
    // What is rolled back counts towards the limit too, and costs no commits.
    let filler = "delete from u;".repeat(2_000);
    let sql =
        format!("begin; {filler} rollback; update t set n = n + 1; update t set n = n + 2; alter table t drop old");
    let tool = script(&sandbox, "many", &sql);
    start(&sandbox, &[], &tool).expect_code(1);
    let asked = start(&sandbox, &["--yes"], &tool).expect_code(1);
    assert_says(&asked, &["more row changes to this table than are recorded"]);
    start(&sandbox, &["--yes", &accepting(&asked, "pass-over")], &tool).expect_code(0);
    assert_eq!(value(&sandbox, "select n from many.t").await?, "3");
    Ok(())
}

async fn after_row_changes_and_an_implicit_index() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "rows_between").await;
    let made = "create table shelf (id int primary key, size int); create table book (id int primary key auto_increment, shelf_id int, \
                old int, constraint on_shelf foreign key (shelf_id) references shelf (id)); insert into shelf values (1, 1)";
    sandbox.nodes()[0].execute_in("rows_between", made).await?;
    let sql = "create index by_shelf on book (shelf_id, id); alter table shelf modify size bigint; update shelf set size = size + 1; \
               insert into book (shelf_id) values (1); alter table book drop foreign key on_shelf; alter table book drop column old; \
               update shelf set size = size * 10 + last_insert_id(); alter table book add constraint on_shelf foreign key (shelf_id) \
               references shelf (id)";
    let refused = start(&sandbox, &[], &script(&sandbox, "rows_between", sql)).expect_code(1);
    follow_next(&refused.stderr).expect_code(0);
    assert_eq!(columns(&sandbox, "rows_between", "book").await?, "id*,shelf_id");
    // The first id is 1, 2 or 3, by the node's place in the cluster.
    let rows = "select group_concat(size - book.id) from rows_between.shelf, rows_between.book";
    assert_eq!(sandbox.nodes()[0].value(rows).await?.as_deref(), Some("20"));
    Ok(())
}

async fn after_another_application() -> Result<(), Error> {
    let sandbox = shared().await;
    for name in ["one_app", "other_app"] {
        database(&sandbox, name).await;
        sandbox.nodes()[0].execute_in(name, "create table loan (id int primary key, old int) select 1 id").await?;
    }
    let sql = "alter table loan add due date; alter table loan drop old";
    let refused = start(&sandbox, &[], &script(&sandbox, "one_app", sql)).expect_code(1);
    start(&sandbox, &["--yes"], &script(&sandbox, "other_app", sql)).expect_code(0);
    start(&sandbox, &[], &script(&sandbox, "one_app", "select count(*) from loan")).expect_code(0);
    follow_next(&refused.stderr).expect_code(0);
    for name in ["one_app", "other_app"] {
        assert_eq!(columns(&sandbox, name, "loan").await?, "id*,due");
    }
    Ok(())
}

async fn after_a_restore_rows_are_written_again() -> Result<(), Error> {
    let sandbox = shared().await;
    let restore = async || {
        database(&sandbox, "restored").await;
        sandbox.nodes()[0].execute_in("restored", "create table t (id int primary key, old int)").await
    };
    restore().await?;
    let refused =
        start(&sandbox, &[], &script(&sandbox, "restored", "insert into t (id) values (1); alter table t drop old"))
            .expect_code(1);
    // A table knows the second in which it was made.
    tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
    restore().await?;
    let asked = follow_next(&refused.stderr).expect_code(1);
    assert!(asked.stderr.contains("as by a restore"), "{}", asked.stderr);
    follow_next(&asked.stderr).expect_code(0);
    assert_eq!(sandbox.nodes()[0].value("select count(*) from restored.t").await?.as_deref(), Some("1"));
    Ok(())
}

async fn what_the_tool_took_back_runs_again() -> Result<(), Error> {
    const TOOL: &str = r#"
        db() { mariadb --defaults-file="$0" -h"$MYSQL_HOST" -P"$MYSQL_TCP_PORT" -N flagged -e "$1"; }
        db 'update site set maintenance = 1; alter table site drop old; select maintenance from site'
        code=$?
        db 'update site set maintenance = 0'
        exit $code
    "#;
    let sandbox = shared().await;
    database(&sandbox, "flagged").await;
    let made = "create table site (id int primary key, maintenance int, old int); insert into site values (1, 0, 0)";
    sandbox.nodes()[0].execute_in("flagged", made).await?;
    let mut tool = Command::new("/bin/sh");
    tool.args(["-c", TOOL]).arg(sandbox.app_cnf());
    let refused = start(&sandbox, &[], &tool).expect_code(1);
    assert_eq!(follow_next(&refused.stderr).expect_code(0).stdout, "1\n");
    Ok(())
}

/// PHP's driver sends the types of the values with the first EXECUTE only, and the node does not get that one the second time.
async fn bound_values_tell_row_changes_apart() -> Result<(), Error> {
    const TOOL: &str = r#"
        $login = parse_ini_file($argv[1]);
        $db = new mysqli(getenv('MYSQL_HOST'), $login['user'], $login['password'], 'bound', (int) getenv('MYSQL_TCP_PORT'));
        $insert = $db->prepare('INSERT INTO t (a) VALUES (?)');
        $insert->bind_param('i', $a);
        foreach (explode(',', getenv('VALUES')) as $value) { $a = (int) $value; $insert->execute(); echo $insert->insert_id > 0 ? '+' : '-'; }
        $db->query('ALTER TABLE t DROP old');
    "#;
    let sandbox = shared().await;
    database(&sandbox, "bound").await;
    sandbox.nodes()[0]
        .execute_in("bound", "create table t (id int primary key auto_increment, a int, old int)")
        .await?;
    let tool = |values: &str| {
        let mut command = Command::new("/usr/bin/php");
        command.args(["-r", TOOL]).arg(sandbox.app_cnf()).env("VALUES", values);
        command
    };
    let completed = accepting(&start(&sandbox, &[], &tool("1,2")).expect_code(255), "pass-over");
    assert_eq!(start(&sandbox, &["--yes", &completed], &tool("1,2,3")).expect_code(0).stdout, "+++");
    assert_eq!(
        sandbox.nodes()[0].value("select group_concat(a order by id) from bound.t").await?.as_deref(),
        Some("1,2,3")
    );
    Ok(())
}

/// Ten statements of which none may run twice. The same UPDATE stands in each step.
fn step(n: usize) -> [String; 10] {
    [
        "UPDATE counter SET n = n + 1;".to_owned(),
        format!("CREATE TABLE t{n} (id INT PRIMARY KEY, old INT);"),
        format!("INSERT INTO t{n} VALUES (1, 10), (2, 20);"),
        format!("ALTER TABLE t{n} ADD new INT;"),
        format!("BEGIN; UPDATE t{n} SET new = old + 1; UPDATE counter SET n = n * 2; COMMIT;"),
        format!("ALTER TABLE t{n} DROP old;"),
        format!("CREATE INDEX by_new ON t{n} (new);"),
        format!("DELETE FROM t{n} ORDER BY id LIMIT 1;"),
        format!("RENAME TABLE t{n} TO u{n};"),
        format!("CREATE VIEW v{n} AS SELECT new FROM u{n};"),
    ]
}

async fn refused_at_each_statement() -> Result<(), Error> {
    at_each_statement("ALTER TABLE nosuch ADD a INT;").await
}

async fn killed_at_each_statement() -> Result<(), Error> {
    at_each_statement("\\! kill -9 $SCHEMA_PID $PPID").await
}

/// A tool that notes each of five steps. It is stopped before its first statement, started again and stopped before its second one,
/// and so on. It must end as it does in one start.
async fn at_each_statement(stop: &'static str) -> Result<(), Error> {
    const TOOL: &str = r#"
        export SCHEMA_PID=$PPID
        db() { mariadb --defaults-file="$1" -h"$MYSQL_HOST" -P"$MYSQL_TCP_PORT" -N "$2"; }
        for step in $(seq "$(echo 'SELECT COUNT(*) FROM version' | db "$1" "$2")" 4); do db "$1" "$2" < "$3/$step.sql" || exit 1; done
    "#;
    let sandbox = shared().await;
    let folder = tempfile::tempdir().unwrap();
    let start = |name: &str, stop_at: Option<usize>| {
        for n in 0..5 {
            let mut lines = step(n).to_vec();
            if let Some(at) = stop_at.filter(|at| at / 10 == n) {
                lines.insert(at % 10, stop.to_owned());
            }
            let text = format!("{}\nINSERT INTO version VALUES ({n});\n", lines.join("\n"));
            std::fs::write(folder.path().join(format!("{n}.sql")), text).unwrap();
        }
        let mut tool = Command::new("/bin/sh");
        tool.args(["-c", TOOL, "tool"]).arg(sandbox.app_cnf()).arg(name).arg(folder.path());
        let ran = start(&sandbox, &["--yes"], &tool);
        if ran.stderr.contains(LISTED) || ran.stderr.contains("has sent these changes") {
            return start(&sandbox, &["--yes", &accepting(&ran, "pass-over")], &tool);
        }
        // Each step begins with the same UPDATE, so after a stop between two steps it is asked about.
        if ran.stderr.contains("may have run already") {
            assert!(stop_at.is_none_or(|at| at % 10 == 1), "at {stop_at:?}: {}", ran.stderr);
            return follow_next(&ran.stderr);
        }
        ran
    };
    let mut ends = Vec::new();
    for (name, stops) in [("at_once", 0), ("stopped", 50)] {
        database(&sandbox, name).await;
        let made = "create table version (v int primary key); create table counter (id int primary key, n int); insert into counter values (1, 0)";
        sandbox.nodes()[0].execute_in(name, made).await?;
        for at in 0..stops {
            let stopped = start(name, Some(at));
            let errors: Vec<&str> = stopped.stderr.lines().filter(|line| line.starts_with("ERROR")).collect();
            assert!(
                stopped.code != 0 && errors.iter().all(|error| error.contains("nosuch")),
                "at {at}: {}",
                stopped.stderr
            );
        }
        start(name, None).expect_code(0);
        let rows: Vec<String> = (0..5).map(|n| format!("(select group_concat(new) from {name}.v{n})")).collect();
        let end = format!("select concat_ws(' ', n, {}) from {name}.counter", rows.join(", "));
        ends.push((sandbox.nodes()[0].value(&end).await?, columns(&sandbox, name, "u4").await?));
    }
    assert_eq!(ends[0], (Some("62 21 21 21 21 21".to_owned()), "id*,new".to_owned()));
    assert_eq!(ends[1], ends[0]);
    Ok(())
}

/// Marks each step as dirty before it runs, and refuses to go on until `force` has taken the mark away.
const MARKING_TOOL: &str = r#"
    export SCHEMA_PID=$PPID
    db() { mariadb --defaults-file="$LOGIN" -h"$MYSQL_HOST" -P"$MYSQL_TCP_PORT" -N "$DATABASE"; }
    mark() { echo "BEGIN; DELETE FROM progress; INSERT INTO progress VALUES ($1, $2); COMMIT" | db; }
    [ "$1" = up ] || { mark "$2" 0; exit; }
    set -- $(echo 'SELECT step, dirty FROM progress' | db)
    [ "$2" = 0 ] || { echo "dirty at $1" >&2; exit 1; }
    for step in $(seq $(($1 + 1)) "$LAST"); do
        mark "$step" 1 && db < "$STEPS/$step.sql" && mark "$step" 0 || exit 1
    done
"#;

struct MarkingTool<'s> {
    sandbox: &'s Sandbox,
    database: &'static str,
    steps: tempfile::TempDir,
}

impl<'s> MarkingTool<'s> {
    async fn on(sandbox: &'s Sandbox, name: &'static str) -> Result<Self, Error> {
        database(sandbox, name).await;
        let made = "create table progress (step int primary key, dirty bool); insert into progress values (0, 0); \
                    create table counter (id int primary key, n int, old int); insert into counter values (1, 5, 0)";
        sandbox.nodes()[0].execute_in(name, made).await?;
        Ok(Self { sandbox, database: name, steps: tempfile::tempdir().unwrap() })
    }

    fn run(&self, options: &[&str], arguments: &[&str], steps: &[String]) -> Ran {
        for (number, sql) in (1..).zip(steps) {
            std::fs::write(self.steps.path().join(format!("{number}.sql")), sql).unwrap();
        }
        let mut tool = Command::new("/bin/sh");
        tool.args(["-c", MARKING_TOOL, "tool"]).args(arguments).env("LOGIN", self.sandbox.app_cnf());
        tool.env("DATABASE", self.database).env("STEPS", self.steps.path()).env("LAST", steps.len().to_string());
        start(self.sandbox, options, &tool)
    }

    async fn value(&self, query: &str) -> Result<String, Error> {
        value(self.sandbox, &query.replace("db.", &format!("{}.", self.database))).await
    }
}

async fn a_repair_neither_uses_nor_ends_the_memory() -> Result<(), Error> {
    let sandbox = shared().await;
    let tool = MarkingTool::on(&sandbox, "repaired").await?;
    let steps = ["UPDATE counter SET n = n * 100; ALTER TABLE counter DROP old;".to_owned()];
    assert_says(&tool.run(&[], &["up"], &steps).expect_code(1), &["needs your answer", "--wait-for-answer"]);
    assert_says(&tool.run(&["--yes"], &["up"], &steps).expect_code(1), &["dirty at 1"]);
    tool.run(&[], &["force", "0"], &steps).expect_code(0);
    assert_eq!(tool.value("select group_concat(step, dirty) from db.progress").await?, "00");
    let asked = tool.run(&["--yes"], &["up"], &steps).expect_code(1);
    let answer = accepting(&asked, "pass-over");
    assert!(asked.next_command().contains(&answer.replace('=', " ")), "{}", asked.stderr);
    tool.run(&[], &["force", "0"], &steps).expect_code(0);
    tool.run(&["--yes", &answer], &["up"], &steps).expect_code(0);
    assert_eq!(tool.value("select concat(n, ' ', step, dirty) from db.counter, db.progress").await?, "500 10");

    // The memory has ended with that command, so a later step may have the same text.
    tool.run(&[], &["up"], &[steps[0].clone(), "UPDATE counter SET n = n * 100;".to_owned()]).expect_code(0);
    assert_eq!(tool.value("select n from db.counter").await?, "50000");
    Ok(())
}

async fn with_repairs_refused_at_each_statement() -> Result<(), Error> {
    with_repairs("ALTER TABLE nosuch ADD a INT;").await
}

async fn with_repairs_killed_at_each_statement() -> Result<(), Error> {
    with_repairs("\\! kill -9 $SCHEMA_PID $PPID").await
}

/// Three steps of ten statements. The tool is stopped before each in turn, repaired, and started again.
async fn with_repairs(stop: &'static str) -> Result<(), Error> {
    let sandbox = shared().await;
    let steps = |stop_at: Option<usize>| {
        Vec::from_iter((0..3).map(|n| {
            let mut lines = step(n).to_vec();
            if let Some(at) = stop_at.filter(|at| at / 10 == n) {
                lines.insert(at % 10, stop.to_owned());
            }
            lines.join("\n") + "\n"
        }))
    };
    let mut ends = Vec::new();
    for (name, stops) in [("at_once", 0), ("stopped", 30)] {
        let tool = MarkingTool::on(&sandbox, name).await?;
        let up = |stop_at: Option<usize>| {
            let ran = tool.run(&["--yes"], &["up"], &steps(stop_at));
            if ran.stderr.contains(LISTED) || ran.stderr.contains("has sent these changes") {
                tool.run(&[], &["force", &((stop_at.unwrap_or(30) - 1) / 10).to_string()], &[]).expect_code(0);
                return tool.run(&["--yes", &accepting(&ran, "pass-over")], &["up"], &steps(stop_at));
            }
            if let Some(at) = stop_at.filter(|at| at % 10 == 1 && ran.stderr.contains("may have run already")) {
                tool.run(&[], &["force", &(at / 10).to_string()], &[]).expect_code(0);
                let answer =
                    ran.stderr.rsplit("--accept ").next().and_then(|rest| rest.split([' ', '`']).next()).unwrap();
                return tool.run(&["--yes", "--accept", answer], &["up"], &steps(stop_at));
            }
            ran
        };
        for at in 0..stops {
            let stopped = up(Some(at));
            let is_expected = |line: &str| !line.starts_with("ERROR") || line.contains("nosuch");
            assert!(stopped.code != 0 && stopped.stderr.lines().all(is_expected), "at {at}: {}", stopped.stderr);
            tool.run(&[], &["force", &(at / 10).to_string()], &[]).expect_code(0);
        }
        up(None).expect_code(0);
        ends.push(Snapshot::take(&sandbox.nodes()[0], name, &[]).await.unwrap());
    }
    assert_eq!(ends[1].unlike(&ends[0]), [""; 0]);
    Ok(())
}

async fn a_statement_of_every_start_undoes_no_later_one() -> Result<(), Error> {
    const TOOL: &str = r#"
        db() { mariadb --defaults-file="$0" -h"$MYSQL_HOST" -P"$MYSQL_TCP_PORT" -N each_start -e "$1" || exit 1; }
        noted=$(db 'select count(*) from steps')
        db 'alter table r modify u int null'
        [ "$noted" = 1 ] || db 'alter table r modify u int unsigned null; insert into steps values (1)'
        db 'alter table r drop legacy'
    "#;
    let sandbox = shared().await;
    database(&sandbox, "each_start").await;
    let made = "create table steps (id int primary key); create table r (id int primary key, u int not null, legacy int) select 1 id, 1 u";
    sandbox.nodes()[0].execute_in("each_start", made).await?;
    let mut tool = Command::new("/bin/sh");
    tool.args(["-c", TOOL]).arg(sandbox.app_cnf());
    follow_next(&start(&sandbox, &[], &tool).expect_code(1).stderr).expect_code(0);
    assert!(assert_equal(&sandbox, "each_start.r").await.contains("unsigned"));
    Ok(())
}

async fn after_an_error_of_the_tool_and_a_cleanup() -> Result<(), Error> {
    let sandbox = shared().await;
    let tool = MarkingTool::on(&sandbox, "cleaned_up").await?;
    let step = |id: u32| {
        [format!(
            "UPDATE counter SET n = n * 100; ALTER TABLE counter ADD m INT; INSERT INTO counter (id) VALUES ({id});"
        )]
    };
    let repair = || tool.run(&[], &["force", "0"], &[]).expect_code(0);
    for options in [&[][..], &["--accept=pass-over"]] {
        assert_says(&tool.run(options, &["up"], &step(1)).expect_code(1), &["ERROR 1062"]);
        repair();
    }
    sandbox.nodes()[0].execute("ALTER TABLE cleaned_up.counter DROP m").await?;
    let mut answer = String::new();
    // The doubt stays until it is answered.
    for _ in 0..2 {
        answer = accepting(&tool.run(&[], &["up"], &step(2)).expect_code(1), "pass-over");
        repair();
    }
    tool.run(&[&answer], &["up"], &step(2)).expect_code(0);
    assert_eq!(tool.value("select concat(sum(n), ' ', count(m), count(*)) from db.counter").await?, "500 02");

    let fails = script(&sandbox, "cleaned_up", "update counter set n = n + 1; insert into counter (id) values (1)");
    for (options, n) in [(&[][..], "501"), (&[], "501"), (&["--forget"], "502"), (&[], "502")] {
        start(&sandbox, options, &fails).expect_code(1);
        assert_eq!(tool.value("select sum(n) from db.counter").await?, n);
    }
    let other = start(&sandbox, &[], &script(&sandbox, "cleaned_up", "update counter set n = n + 1")).expect_code(1);
    assert_says(&other, &["A command with other arguments has completed"]);
    Ok(())
}

async fn calls_and_files_run_once() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "called").await;
    let made = "create table t (id int auto_increment primary key, n int, old int); insert into t (n) values (1)";
    sandbox.nodes()[0].execute_in("called", made).await?;
    let file = sandbox.dir().join("numbers.txt");
    std::fs::write(&file, "1000\n").unwrap();
    let sql = format!(
        "create procedure p() update t set n = n * 2; call p(); drop procedure p; prepare s from 'update t set n = n + 10'; execute s; \
         load data local infile '{}' into table t (n); alter table t drop old",
        file.display()
    );
    let refused = start(&sandbox, &[], script(&sandbox, "called", &sql).arg("--local-infile")).expect_code(1);
    follow_next(&refused.stderr).expect_code(0);
    assert_eq!(value(&sandbox, "select sum(n) from called.t").await?, "1012");
    Ok(())
}
