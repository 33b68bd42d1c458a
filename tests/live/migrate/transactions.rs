//! The tool's transactions are its own. The test is the tool here, and sends the statements that the frameworks send.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};

use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};

use super::{config, through};
use crate::folders::value;
use crate::support::{Ran, Test, all_caught_up, database, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_conflict_in_a_transaction_reaches_the_tool),
        test!(Quick, only_a_whole_transaction_is_repeated),
        test!(Quick, a_savepoint_begins_a_transaction),
    ]
}

const DEADLOCK: u16 = 1213;
/// Enough rows for a statement on all of them to be chunked.
const LARGE: u32 = 56_000;

/// One start of `migrate`. Its command prints the endpoint's port, and exits with the code that it reads.
struct Deploy {
    migrate: Child,
    login: OptsBuilder,
}

impl Deploy {
    fn start(sandbox: &Sandbox, database: &str, options: &[&str]) -> Self {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "echo $MYSQL_TCP_PORT; read code; exit $code"]);
        let mut migrate = through(&config(sandbox, "1s"), options, &command);
        let mut migrate = migrate.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut port = String::new();
        BufReader::new(migrate.stdout.as_mut().unwrap()).read_line(&mut port).unwrap();
        let login = OptsBuilder::from_opts(sandbox.nodes()[0].opts().unwrap());
        Self { migrate, login: login.tcp_port(port.trim().parse().unwrap()).db_name(Some(database)) }
    }

    /// A session of the tool that has sent these statements.
    async fn session(&self, statements: &[&str]) -> Conn {
        let mut session = Conn::new(self.login.clone()).await.unwrap();
        send(&mut session, statements).await;
        session
    }

    fn exit(mut self, code: i32) -> Ran {
        writeln!(self.migrate.stdin.take().unwrap(), "{code}").unwrap();
        self.migrate.wait_with_output().unwrap().into()
    }
}

async fn send(session: &mut Conn, statements: &[&str]) {
    for sql in statements {
        session.query_drop(*sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
}

fn error_code(answer: mysql_async::Result<()>) -> Option<u16> {
    match answer {
        Ok(()) => None,
        Err(mysql_async::Error::Server(error)) => Some(error.code),
        Err(error) => panic!("{error}"),
    }
}

/// Makes `t` with so many rows in which `v` is 0, and the empty table `u`.
async fn tables(sandbox: &Sandbox, name: &str, rows: u32) -> Result<(), Error> {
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

/// The statement locks the first row, and waits for the second. Meanwhile a client on another node writes the first.
async fn only_a_whole_transaction_is_repeated() -> Result<(), Error> {
    const WAITS: &str =
        "SELECT 1 FROM information_schema.processlist WHERE info = 'UPDATE t SET v = v + 1' AND time_ms > 200";
    let sandbox = shared().await;
    tables(&sandbox, "tx_whole", 2).await?;
    let deploy = Deploy::start(&sandbox, "tx_whole", &[]);
    for (begin, error, second_row) in [
        ("SET autocommit = 0", Some(DEADLOCK), "0"),
        ("SET @@session.autocommit = OFF", Some(DEADLOCK), "0"),
        ("BEGIN", Some(DEADLOCK), "0"),
        ("SET wsrep_retry_autocommit = 0", None, "1"),
    ] {
        let mut tool = deploy.session(&[]).await;
        let (own, other) = own_and_other_node(&sandbox, &mut tool).await;
        let mut holder = own.connect().await?;
        send(&mut holder, &["BEGIN", "SELECT v FROM tx_whole.t WHERE id = 2 FOR UPDATE"]).await;
        send(&mut tool, &[begin]).await;
        let conflict = async {
            until("the statement waits", async || own.value(WAITS).await.unwrap().is_some()).await;
            other.execute("UPDATE tx_whole.t SET v = v + 100 WHERE id = 1").await.unwrap();
            all_caught_up(&sandbox).await;
            send(&mut holder, &["ROLLBACK"]).await;
        };
        let (answer, ()) = tokio::join!(tool.query_drop("UPDATE t SET v = v + 1"), conflict);
        assert_eq!(error_code(answer), error, "{begin}");
        send(&mut tool, &["ROLLBACK"]).await;
        assert_eq!(value(&sandbox, "SELECT v FROM tx_whole.t WHERE id = 2").await?, second_row, "{begin}");
    }
    let said = deploy.exit(0).expect_code(0).stderr;
    assert!(said.contains("2 rows changed"), "the engine has not repeated it: {said}");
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
