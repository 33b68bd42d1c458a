//! The tool's transactions are its own. The test is the tool here, and sends the statements that the frameworks send.

use std::cell::Cell;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use galera_schema::sandbox::{Error, Node, Options, Sandbox, Scoped};
use mysql_async::consts::StatusFlags;
use mysql_async::prelude::Queryable;
use mysql_async::{ChangeUserOpts, Conn, OptsBuilder};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{config, line_with, ran, script, through};
use crate::folders::{assert_says, value};
use crate::support::{Ran, Test, all_caught_up, database, program, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_conflict_in_a_transaction_reaches_the_tool),
        test!(Full, a_commit_that_the_server_loses_is_not_acknowledged),
        test!(Quick, only_a_whole_transaction_is_repeated),
        test!(Quick, a_repetition_without_autocommit_is_an_early_commit),
        test!(Quick, a_savepoint_begins_a_transaction),
        test!(Quick, a_rollback_leaves_no_row_changed),
        test!(Full, no_scan_of_a_large_table_runs_under_the_locks_of_a_tool),
        test!(Quick, chunks_defeat_no_setting_of_the_session),
        test!(Quick, rows_that_a_rollback_leaves_are_named_and_not_changed_twice),
        test!(Long, every_end_without_a_commit_strands_the_rows),
        test!(Long, every_kind_of_commit_settles_the_rows),
        test!(Long, a_second_attempt_changes_the_rows_once),
        test!(Quick, what_needs_no_chunks_is_rolled_back),
        test!(Long, a_service_remembers_stranded_rows),
        test!(Full, the_dry_run_says_what_cannot_be_rolled_back),
        test!(Long, the_warnings_of_chunks_reach_the_tool),
    ]
}

const DEADLOCK: u16 = 1213;
pub(super) const NEEDS_ANSWER: u16 = 1845;
/// Enough rows for a statement on all of them to be chunked.
const LARGE: u32 = 56_000;
/// Its 2,800 rows are too many for one write set of [`Deploy::chunking`].
const ADD_ONE: &str = "UPDATE t SET v = v + 1 WHERE id % 20 = 0";
/// Without it, nothing runs in chunks inside a transaction.
const NO_ROLLBACK: [&str; 2] = ["--accept", "no-rollback"];
const STRANDED: &str = "2,800 rows stay changed";

/// One start of `migrate`. Its command prints the endpoint's port, and exits with the code that it reads.
pub(super) struct Deploy {
    migrate: Child,
    login: OptsBuilder,
}

impl Deploy {
    pub(super) fn start(sandbox: &Sandbox, database: &str, options: &[&str]) -> Self {
        Self::under(&config(sandbox, "1s"), sandbox, database, options)
    }

    /// A start for which 2,500 rows are large.
    fn chunking(sandbox: &Sandbox, database: &str, options: &[&str]) -> Self {
        Self::under(&config(sandbox, "50ms"), sandbox, database, options)
    }

    pub(super) fn under(config: &Path, sandbox: &Sandbox, database: &str, options: &[&str]) -> Self {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "echo $MYSQL_TCP_PORT; read code; exit $code"]);
        let mut migrate = through(config, options, &command);
        let mut migrate = migrate.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut port = String::new();
        BufReader::new(migrate.stdout.as_mut().unwrap()).read_line(&mut port).unwrap();
        Self { migrate, login: login(sandbox, database, port.trim().parse().unwrap()) }
    }

    /// A session of the tool that has sent these statements.
    pub(super) async fn session(&self, statements: &[&str]) -> Conn {
        let mut session = Conn::new(self.login.clone()).await.unwrap();
        send(&mut session, statements).await;
        session
    }

    pub(super) fn exit(mut self, code: i32) -> Ran {
        writeln!(self.migrate.stdin.take().unwrap(), "{code}").unwrap();
        self.migrate.wait_with_output().unwrap().into()
    }
}

fn login(sandbox: &Sandbox, database: &str, port: u16) -> OptsBuilder {
    OptsBuilder::from_opts(sandbox.nodes()[0].opts().unwrap()).tcp_port(port).db_name(Some(database))
}

pub(super) async fn send(session: &mut Conn, statements: &[&str]) {
    for sql in statements {
        session.query_drop(*sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
}

pub(super) fn error_code(answer: mysql_async::Result<()>) -> Option<u16> {
    match answer {
        Ok(()) => None,
        Err(mysql_async::Error::Server(error)) => Some(error.code),
        Err(error) => panic!("{error}"),
    }
}

/// Makes `t` with so many rows in which `v` is 0, and the empty table `u`.
pub(super) async fn tables(sandbox: &Sandbox, name: &str, rows: u32) -> Result<(), Error> {
    database(sandbox, name).await;
    let sql = format!(
        "CREATE TABLE t (id INT PRIMARY KEY, v INT, code CHAR(2)); CREATE TABLE u LIKE t;
         INSERT INTO t (id, v) SELECT seq, 0 FROM seq_1_to_{rows}; ANALYZE TABLE t"
    );
    sandbox.nodes()[0].execute_in(name, &sql).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

/// The node that the session is with, and another one.
async fn own_and_other_node<'a>(sandbox: &'a Sandbox, session: &mut Conn) -> (&'a Node, &'a Node) {
    let own: String = session.query_first("SELECT @@wsrep_node_name").await.unwrap().unwrap();
    let find = |is_own: bool| sandbox.nodes().iter().find(|node| (node.name() == own) == is_own).unwrap();
    (find(true), find(false))
}

async fn a_conflict_in_a_transaction_reaches_the_tool() -> Result<(), Error> {
    const READ: &str = "SELECT v FROM t WHERE id = 1 FOR UPDATE";
    const STALE: &str = "UPDATE t SET v = -1 WHERE id = 1";
    let sandbox = shared().await;
    tables(&sandbox, "tx_conflict", 2).await?;
    let deploy = Deploy::start(&sandbox, "tx_conflict", &[]);
    let mut writes = 0;
    for begin in [&["SET AUTOCOMMIT = 0"][..], &["BEGIN"], &["START TRANSACTION", "SAVEPOINT trx2"]] {
        // For most of these the endpoint first asks the server something itself, and so is the one that gets the error.
        for (sql, is_prepared) in [
            (STALE, false),
            (STALE, true),
            ("DELETE FROM t WHERE id = 1", false),
            ("INSERT INTO u SELECT * FROM t", false),
            ("EXECUTE stale", false),
            ("EXECUTE IMMEDIATE 'UPDATE t SET v = -1'", false),
            ("ALTER TABLE u ADD added INT", false),
            ("CREATE TABLE w (id INT PRIMARY KEY)", false),
        ] {
            let mut tool = deploy.session(&[&format!("PREPARE stale FROM '{STALE}'")]).await;
            let (_, other) = own_and_other_node(&sandbox, &mut tool).await;
            send(&mut tool, &[begin, &[READ]].concat()).await;
            other.execute("UPDATE tx_conflict.t SET v = v + 1 WHERE id = 1").await?;
            writes += 1;
            all_caught_up(&sandbox).await;
            let answer = if is_prepared { tool.exec_drop(sql, ()).await } else { tool.query_drop(sql).await };
            assert_eq!(error_code(answer), Some(DEADLOCK), "{begin:?} {sql}");
            send(&mut tool, &["COMMIT"]).await;
        }
    }
    deploy.exit(0).expect_code(0);
    let left = "SELECT CONCAT(v, ' ', (SELECT COUNT(*) FROM tx_conflict.u)) FROM tx_conflict.t WHERE id = 1";
    assert_eq!(value(&sandbox, left).await?, format!("{writes} 0"));
    Ok(())
}

/// Clients on another node delete parents, while the tool updates all children. Each of its commits adds 1 to the row that stays.
async fn a_commit_that_the_server_loses_is_not_acknowledged() -> Result<(), Error> {
    const ERROR_DURING_COMMIT: u16 = 1180;
    const UPDATE: &str = "UPDATE t SET v = v + 1";
    let sandbox = Scoped::up("lost-commit", &Options::default()).await?;
    for (at, (key, values, statements)) in [
        ("UUID", "UUID()", &["BEGIN", UPDATE, "COMMIT"][..]),
        ("CHAR(9) CHARSET utf8mb4", "CONCAT(_utf8mb4 0xC3BC, seq)", &[UPDATE]),
        ("INET6", "CONCAT('2001::', HEX(seq))", &["BEGIN", UPDATE, "DROP TABLE IF EXISTS absent"]),
        ("UUID", "UUID()", &["CALL add_one()"]),
        ("UUID", "UUID()", &["UPDATE through SET v = v + 1"]),
        ("UUID", "UUID()", &["SET STATEMENT max_statement_time = 100 FOR UPDATE t SET v = v + 1"]),
        ("UUID", "UUID()", &["BEGIN", "SET @one = added()", "CHECK TABLE p"]),
        ("INT", "seq", &["CALL add_one()"]),
    ]
    .into_iter()
    .enumerate()
    {
        let name = format!("lost_{at}");
        let tables = format!(
            "CREATE DATABASE {name}; USE {name}; CREATE TABLE p (id INT PRIMARY KEY); INSERT p SELECT seq FROM seq_0_to_400;
             CREATE TABLE t (id {key} PRIMARY KEY, p INT, v INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE CASCADE);
             INSERT t SELECT {values}, seq, 0 FROM seq_0_to_400; CREATE PROCEDURE add_one() {UPDATE};
             CREATE VIEW through AS SELECT * FROM t; CREATE FUNCTION added() RETURNS INT DETERMINISTIC BEGIN {UPDATE}; RETURN 1; END"
        );
        sandbox.nodes()[0].execute(&tables).await?;
        all_caught_up(&sandbox).await;
        let deploy = Deploy::start(&sandbox, &name, &[]);
        let mut tool = deploy.session(&[]).await;
        let mut client = own_and_other_node(&sandbox, &mut tool).await.1.connect().await?;
        let (mut acknowledged, mut in_doubt, has_ended) = (0, 0, Cell::new(false));
        let deletes = async {
            for id in (1..=400).take_while(|_| !has_ended.get()) {
                error_code(client.query_drop(format!("DELETE FROM {name}.p WHERE id = {id}")).await);
                tokio::time::sleep(Duration::from_millis(15)).await;
            }
            has_ended.set(true);
        };
        let updates = async {
            while !has_ended.get() {
                let mut error = None;
                for sql in statements {
                    error = if error.is_some() { error } else { error_code(tool.query_drop(*sql).await) };
                }
                match error {
                    None => acknowledged += 1,
                    Some(ERROR_DURING_COMMIT) => in_doubt += 1,
                    Some(_) => send(&mut tool, &["ROLLBACK"]).await,
                }
                has_ended.set(has_ended.get() || in_doubt == 2);
            }
        };
        tokio::join!(deletes, updates);
        drop(tool);
        let ended = deploy.exit(0);
        let kept: u32 = value(&sandbox, &format!("SELECT v FROM {name}.t WHERE p = 0")).await?.parse().unwrap();
        eprintln!("    {key}, {statements:?}: {acknowledged} acknowledged, {in_doubt} in doubt, {kept} kept");
        assert!((acknowledged..=acknowledged + in_doubt).contains(&kept), "{key}, {statements:?}");
        assert!(key != "INT" || in_doubt == 0 && acknowledged > 0, "a sound key has raised a doubt");
        if in_doubt > 0 {
            assert_says(&ended.expect_code(7), &["This commit may be lost"]);
        }
    }
    Ok(())
}

/// Updates all rows of `t`. The statement locks the first row and waits for the second, while a client on another node writes the first.
async fn lose_a_conflict(sandbox: &Sandbox, database: &str, tool: &mut Conn) -> Result<Option<u16>, Error> {
    const WAITS: &str =
        "SELECT 1 FROM information_schema.processlist WHERE info = 'UPDATE t SET v = v + 1' AND time_ms > 200";
    let (own, other) = own_and_other_node(sandbox, tool).await;
    let mut holder = own.connect().await?;
    send(&mut holder, &["BEGIN", &format!("SELECT v FROM {database}.t WHERE id = 2 FOR UPDATE")]).await;
    let conflict = async {
        until("the statement waits", async || own.value(WAITS).await.unwrap().is_some()).await;
        other.execute_in(database, "UPDATE t SET v = v + 100 WHERE id = 1").await.unwrap();
        all_caught_up(sandbox).await;
        send(&mut holder, &["ROLLBACK"]).await;
    };
    Ok(error_code(tokio::join!(tool.query_drop("UPDATE t SET v = v + 1"), conflict).0))
}

async fn only_a_whole_transaction_is_repeated() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_whole", 2).await?;
    let deploy = Deploy::start(&sandbox, "tx_whole", &[]);
    for (begin, error, second_row) in [
        ("SET autocommit = 0", Some(DEADLOCK), "0"),
        ("SET @@session.autocommit = OFF", Some(DEADLOCK), "0"),
        ("BEGIN", Some(DEADLOCK), "0"),
        ("SET wsrep_retry_autocommit = 0", None, "1"),
    ] {
        let mut tool = deploy.session(&[begin]).await;
        assert_eq!(lose_a_conflict(&sandbox, "tx_whole", &mut tool).await?, error, "{begin}");
        send(&mut tool, &["ROLLBACK"]).await;
        assert_eq!(value(&sandbox, "SELECT v FROM tx_whole.t WHERE id = 2").await?, second_row, "{begin}");
    }
    deploy.exit(0).expect_code(0);
    Ok(())
}

/// Alembic's fill of a table that is not large, beside busy clients.
async fn a_repetition_without_autocommit_is_an_early_commit() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_many", 2_800).await?;
    let deploy = Deploy::start(&sandbox, "tx_many", &NO_ROLLBACK);
    let mut tool = deploy.session(&["SET AUTOCOMMIT = 0"]).await;
    assert_eq!(lose_a_conflict(&sandbox, "tx_many", &mut tool).await?, None);
    send(&mut tool, &["ROLLBACK"]).await;
    assert_says(&deploy.exit(0).expect_code(7), &["It cannot be rolled back", STRANDED]);
    Ok(())
}

/// SQLAlchemy's `begin_nested()`.
async fn a_savepoint_begins_a_transaction() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_savepoint", LARGE).await?;
    let deploy = Deploy::start(&sandbox, "tx_savepoint", &[]);
    let nested = ["SAVEPOINT sa_savepoint_1", "UPDATE t SET v = v + 1", "ROLLBACK TO SAVEPOINT sa_savepoint_1"];
    deploy.session(&[&["SET AUTOCOMMIT = 0"][..], &nested, &["COMMIT"]].concat()).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT SUM(v) FROM tx_savepoint.t").await?, "0");
    Ok(())
}

/// How often [`ADD_ONE`] has changed its rows.
async fn added(sandbox: &Sandbox, database: &str) -> Result<String, Error> {
    value(sandbox, &format!("SELECT GROUP_CONCAT(DISTINCT v) FROM {database}.t WHERE id % 20 = 0")).await
}

async fn a_rollback_leaves_no_row_changed() -> Result<(), Error> {
    const FILL: &str = "UPDATE t SET twice = 2 * id";
    let sandbox = shared().await;
    tables(&sandbox, "tx_undone", LARGE).await?;
    let deploy = Deploy::start(&sandbox, "tx_undone", &[]);
    let mut tool = deploy.session(&["SET AUTOCOMMIT = 0", ADD_ONE, "ROLLBACK"]).await;
    assert_eq!(added(&sandbox, "tx_undone").await?, "0");
    send(&mut tool, &["ALTER TABLE t ADD twice INT"]).await;
    assert_eq!(error_code(tool.query_drop(FILL).await), Some(NEEDS_ANSWER));
    let asked = deploy.exit(1).expect_code(1);
    assert_says(&asked, &["stay changed if the tool rolls back", "--accept large-write-set"]);
    assert_eq!(value(&sandbox, "SELECT COUNT(twice) FROM tx_undone.t").await?, "0");

    let deploy = Deploy::start(&sandbox, "tx_undone", &[&crate::repetitions::accepting(&asked, "no-rollback")]);
    deploy.session(&["SET AUTOCOMMIT = 0", "ALTER TABLE t ADD twice INT", FILL, "COMMIT"]).await;
    assert_says(&deploy.exit(0).expect_code(0), &[" chunks"]);
    assert_eq!(value(&sandbox, "SELECT SUM(twice = 2 * id) FROM tx_undone.t").await?, LARGE.to_string());
    Ok(())
}

/// The server's count of the rows that it has read shows a scan, however quick the machine is.
async fn no_scan_of_a_large_table_runs_under_the_locks_of_a_tool() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_locks", LARGE).await?;
    let rows_read = async || {
        let mut sum = 0;
        for node in sandbox.nodes() {
            sum += node.status("Rows_read").await.unwrap().unwrap().parse::<u32>().unwrap();
        }
        sum
    };
    let deploy = Deploy::start(&sandbox, "tx_locks", &[]);
    let mut tool = deploy.session(&["ALTER TABLE t ADD n INT", "BEGIN", "UPDATE t SET v = 1 WHERE id = 1"]).await;
    let before = rows_read().await;
    let changes = ["UPDATE t SET n = v WHERE id < 9", "INSERT INTO u (id, v) SELECT id, v FROM t WHERE id < 9"];
    send(&mut tool, &changes).await;
    let read = rows_read().await - before;
    send(&mut tool, &["COMMIT"]).await;
    deploy.exit(0).expect_code(0);
    assert!(read < LARGE / 2, "{read} rows were read");
    Ok(())
}

async fn chunks_defeat_no_setting_of_the_session() -> Result<(), Error> {
    const UPDATE_WITHOUT_KEY: u16 = 1175;
    let sandbox = shared().await;
    tables(&sandbox, "tx_settings", LARGE).await?;
    let deploy = Deploy::start(&sandbox, "tx_settings", &[]);
    let mut tool = deploy.session(&["SET sql_safe_updates = 1"]).await;
    assert_eq!(error_code(tool.query_drop("DELETE FROM t").await), Some(UPDATE_WITHOUT_KEY));
    deploy.session(&["SET timestamp = 1000", "UPDATE t SET v = UNIX_TIMESTAMP()"]).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT SUM(v = 1000) FROM tx_settings.t").await?, LARGE.to_string());
    Ok(())
}

/// Django's `atomic()` around a data migration that raises, and the corrected migration.
async fn rows_that_a_rollback_leaves_are_named_and_not_changed_twice() -> Result<(), Error> {
    const CORRECTED: &str = "UPDATE `t` SET `t`.`v` = `v` + 2 WHERE id % 20 = 0";
    let sandbox = shared().await;
    tables(&sandbox, "tx_rollback", LARGE).await?;
    let deploy = Deploy::chunking(&sandbox, "tx_rollback", &NO_ROLLBACK);
    deploy.session(&["SET AUTOCOMMIT = 0", ADD_ONE, "ROLLBACK", "SET AUTOCOMMIT = 1"]).await;
    let failed = deploy.exit(1).expect_code(1);
    assert_says(&failed, &["It cannot be rolled back", "2,800 rows stay changed in tx_rollback.t (`v`)."]);

    let deploy = Deploy::chunking(&sandbox, "tx_rollback", &["--yes"]);
    let mut tool = deploy.session(&["UPDATE t SET code = 'a' WHERE id = 1", "SET AUTOCOMMIT = 0"]).await;
    assert_eq!(error_code(tool.query_drop(CORRECTED).await), Some(NEEDS_ANSWER));
    assert_eq!(error_code(tool.exec_drop("UPDATE t SET v = ? WHERE id = 20", (5,)).await), Some(NEEDS_ANSWER));
    let asked = deploy.exit(1).expect_code(1);
    assert_says(&asked, &[STRANDED, "--accept pass-over@"]);
    assert_eq!(added(&sandbox, "tx_rollback").await?, "1");

    let answer = asked.stderr.split([' ', '`', '\n']).find(|word| word.starts_with("run-again@")).unwrap();
    let deploy = Deploy::chunking(&sandbox, "tx_rollback", &["--accept", answer, NO_ROLLBACK[0], NO_ROLLBACK[1]]);
    deploy.session(&["SET AUTOCOMMIT = 0", CORRECTED, "COMMIT"]).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(added(&sandbox, "tx_rollback").await?, "3");

    let deploy = Deploy::chunking(&sandbox, "tx_rollback", &[]);
    deploy.session(&["UPDATE t SET v = 0 WHERE id = 20"]).await;
    deploy.exit(0).expect_code(0);
    Ok(())
}

async fn every_end_without_a_commit_strands_the_rows() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_ends", LARGE).await?;
    for (begin, sql, end) in [
        ("set autocommit=0", ADD_ONE, "ROLLBACK AND CHAIN"),
        ("SET @@autocommit = OFF", "INSERT INTO u SELECT * FROM t WHERE id % 20 = 0", "DO 1; ROLLBACK; COMMIT"),
        ("SET SESSION autocommit = FALSE, @a = 1", ADD_ONE, "reset"),
        ("SET autocommit = 0", ADD_ONE, "change user"),
        ("SET autocommit = 0", ADD_ONE, "conflict"),
        ("SET autocommit = 0", ADD_ONE, "disconnect"),
        ("SET autocommit = 0", ADD_ONE, "exit"),
        ("SET autocommit = 0", "DELETE FROM t WHERE id % 20 = 0", "prepared ROLLBACK"),
    ] {
        let deploy = Deploy::chunking(&sandbox, "tx_ends", &["--forget", "--accept", "no-rollback"]);
        let mut tool = deploy.session(&[begin]).await;
        tool.exec_drop(sql, ()).await.unwrap();
        match end {
            "reset" => assert!(tool.reset().await.unwrap()),
            "change user" => tool.change_user(ChangeUserOpts::new()).await.unwrap(),
            "conflict" => {
                let (_, other) = own_and_other_node(&sandbox, &mut tool).await;
                send(&mut tool, &["UPDATE t SET code = 'a' WHERE id = 1"]).await;
                other.execute("UPDATE tx_ends.t SET code = 'b' WHERE id = 1").await?;
                assert_eq!(error_code(tool.query_drop("COMMIT").await), Some(DEADLOCK));
            }
            "disconnect" => std::mem::replace(&mut tool, deploy.session(&[]).await).disconnect().await.unwrap(),
            "exit" => {}
            "prepared ROLLBACK" => tool.exec_drop("ROLLBACK", ()).await.unwrap(),
            sql => send(&mut tool, &[sql]).await,
        }
        if end != "exit" {
            send(&mut tool, &["COMMIT"]).await;
        }
        let ended = deploy.exit(0);
        assert!(ended.code == 7 && ended.stderr.contains(STRANDED), "{end}: {} {}", ended.code, ended.stderr);
    }
    Ok(())
}

async fn every_kind_of_commit_settles_the_rows() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_commits", LARGE).await?;
    let deploy = Deploy::chunking(&sandbox, "tx_commits", &NO_ROLLBACK);
    let commits = [
        &["COMMIT"][..],
        &[ADD_ONE, "COMMIT AND CHAIN"],
        &["INSERT INTO u (id) VALUES (1)", "SET AUTOCOMMIT = 1"],
        &["START TRANSACTION"],
        &["ALTER TABLE u ADD added INT"],
        &["LOCK TABLES u READ"],
    ];
    for commit in commits {
        // Liquibase rolls back after each commit.
        let mut tool = deploy.session(&["SET AUTOCOMMIT = 0", "ROLLBACK", ADD_ONE]).await;
        let status = tool.last_ok_packet().unwrap().status_flags();
        assert!(status.contains(StatusFlags::SERVER_STATUS_IN_TRANS), "Connector/J would send no COMMIT");
        send(&mut tool, &[commit, &["ROLLBACK"]].concat()).await;
        tool.disconnect().await.unwrap();
    }
    let mut tool = deploy.session(&["SET AUTOCOMMIT = 0", ADD_ONE]).await;
    assert_eq!(error_code(tool.query_drop("ALTER TABLE u DROP added").await), Some(NEEDS_ANSWER));
    send(&mut tool, &["ROLLBACK"]).await;
    let said = deploy.exit(1).expect_code(1).stderr;
    assert!(said.matches("2800 rows changed").count() == 8 && !said.contains("rows stay"), "{said}");
    assert_eq!(added(&sandbox, "tx_commits").await?, "8");

    let deploy = Deploy::chunking(&sandbox, "tx_commits", &NO_ROLLBACK);
    deploy.session(&["UPDATE t SET v = 0 WHERE id = 20"]).await;
    deploy.exit(0).expect_code(0);
    Ok(())
}

async fn a_second_attempt_changes_the_rows_once() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_again", LARGE).await?;
    let deploy = Deploy::chunking(&sandbox, "tx_again", &NO_ROLLBACK);
    let mut tool = deploy.session(&["SET AUTOCOMMIT = 0", ADD_ONE, "ROLLBACK", ADD_ONE]).await;
    assert_eq!(tool.affected_rows(), 2_800);
    send(&mut tool, &["COMMIT"]).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(added(&sandbox, "tx_again").await?, "1");

    let mut killed = Deploy::chunking(&sandbox, "tx_again", &NO_ROLLBACK);
    let _open = killed.session(&["SET AUTOCOMMIT = 0", ADD_ONE]).await;
    killed.migrate.kill().unwrap();
    killed.exit(0);
    // The killed start has left no checksum of its rows.
    let asking = Deploy::chunking(&sandbox, "tx_again", &NO_ROLLBACK);
    assert_eq!(error_code(asking.session(&[]).await.query_drop(ADD_ONE).await), Some(NEEDS_ANSWER));
    let answer = crate::repetitions::accepting(&asking.exit(1), "pass-over");
    for end in ["ROLLBACK", "COMMIT"] {
        let deploy = Deploy::chunking(&sandbox, "tx_again", &[NO_ROLLBACK[0], NO_ROLLBACK[1], &answer]);
        let mut tool = deploy.session(&["SET AUTOCOMMIT = 0"]).await;
        assert_eq!(error_code(tool.query_drop("DELETE FROM t WHERE v = 2").await), Some(NEEDS_ANSWER));
        send(&mut tool, &[ADD_ONE, end]).await;
        // The DELETE never ran.
        let said = deploy.exit(0).expect_code(7).stderr;
        assert_eq!(said.contains("the tool has not committed its transaction"), end == "ROLLBACK", "{said}");
        assert_eq!(added(&sandbox, "tx_again").await?, "2");
    }
    Ok(())
}

/// The server must look at all rows, but the write set is small.
async fn what_needs_no_chunks_is_rolled_back() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_few", LARGE).await?;
    let deploy = Deploy::start(&sandbox, "tx_few", &[]);
    deploy.session(&["SET AUTOCOMMIT = 0", "UPDATE t SET v = 1 ORDER BY code LIMIT 20", "ROLLBACK"]).await;
    deploy.exit(0).expect_code(0);
    assert_eq!(value(&sandbox, "SELECT SUM(v) FROM tx_few.t").await?, "0");
    Ok(())
}

async fn a_service_remembers_stranded_rows() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_service", LARGE).await?;
    let serve = async |statements: &[&str], error: Option<u16>| {
        let mut service = program();
        service.arg("--config").arg(config(&sandbox, "50ms")).args(["migrate", "--serve"]).args(NO_ROLLBACK);
        let mut service = service.stderr(Stdio::piped()).spawn().unwrap();
        let port = line_with(&mut service, "Listening on ").split([':', ';']).nth(1).unwrap().parse().unwrap();
        let mut tool = Conn::new(login(&sandbox, "tx_service", port)).await.unwrap();
        send(&mut tool, statements).await;
        assert_eq!(error_code(tool.query_drop("UPDATE t SET v = v + 2 WHERE id = 1").await), error);
        kill(Pid::from_raw(service.id().cast_signed()), Signal::SIGTERM).unwrap();
        assert_eq!(service.wait().unwrap().code(), Some(if error.is_some() { 7 } else { 0 }));
    };
    serve(&["SET AUTOCOMMIT = 0", ADD_ONE, "ROLLBACK"], Some(NEEDS_ANSWER)).await;
    serve(&[], Some(NEEDS_ANSWER)).await;
    serve(&["SET AUTOCOMMIT = 0", ADD_ONE, "COMMIT"], None).await;
    serve(&[], None).await;
    assert_eq!(added(&sandbox, "tx_service").await?, "1");
    Ok(())
}

async fn the_dry_run_says_what_cannot_be_rolled_back() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_dry", LARGE).await?;
    let sql = "UPDATE t SET v = 1; BEGIN; UPDATE t SET v = 2; COMMIT; SET autocommit = 0; UPDATE t SET v = 3; ROLLBACK";
    let options = ["--dry-run", "--databases", "tx_dry", "--accept", "no-rollback"];
    let page = ran(through(&config(&sandbox, "1s"), &options, &script(&sandbox, "tx_dry", sql))).expect_code(0).stdout;
    let (before, after) = page.split_once("v = 3").unwrap_or_else(|| panic!("{page}"));
    assert!(!before.contains("rolled back") && after.contains("It cannot be rolled back"), "{page}");
    Ok(())
}

async fn the_warnings_of_chunks_reach_the_tool() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "tx_warnings", LARGE).await?;
    let deploy = Deploy::chunking(&sandbox, "tx_warnings", &NO_ROLLBACK);
    for (begin, sql) in [
        ("SET autocommit = 1", "UPDATE IGNORE t SET code = CONCAT('abc', id) WHERE id % 20 = 0"),
        ("SET autocommit = 0, sql_mode = ''", "INSERT INTO u SELECT id, v, 'abc' FROM t WHERE id % 20 = 0"),
    ] {
        let mut tool = deploy.session(&[begin, sql]).await;
        assert_eq!(tool.get_warnings(), 2_800, "{sql}");
        let (level, code, message): (String, u16, String) = tool.query_first("SHOW WARNINGS").await.unwrap().unwrap();
        assert!(level == "Warning" && code == 1265 && message.contains("column 'code'"), "{sql}: {message}");
        send(&mut tool, &["COMMIT"]).await;
    }
    // The warning quotes a value, which the log must not.
    let tool = deploy.session(&["UPDATE IGNORE t SET code = 'hunter2' + 1 WHERE id % 20 = 1"]).await;
    assert!(tool.get_warnings() > 0);
    let ended = deploy.exit(0).expect_code(0);
    assert_says(&ended, &["gave 2,800 warning(s). The first: Data truncated for column 'code'", "value: .. (1292)"]);
    Ok(())
}
