//! Servers without Galera that live on a node's binary log: a restore from dump and log, and replicas.

use std::path::Path;
use std::process::Stdio;

use galera_schema::sandbox::{Node, Sandbox, Scoped};
use mysql_async::Row;
use mysql_async::prelude::Queryable;
use tokio::process::Command;

use crate::referee::servers::{start_without_galera, without_galera};
use crate::referee::snapshot::Snapshot;
use crate::support::{caught_up, other_server, until};

/// A server that began with a dump of a node.
pub struct Copy {
    server: Scoped,
    /// The file and the offset of the node's log up to which it is restored.
    restored: (String, String),
}

pub async fn run(program: &str, node: &Node, arguments: &[&str], input: &[u8]) -> Vec<u8> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, input).unwrap();
    let mut command = Command::new(program);
    command.args(arguments).env("MYSQL_HOME", node.client_home()).stdin(Stdio::from(file.reopen().unwrap()));
    let output = command.output().await.unwrap();
    assert!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

/// The application and the journal, with the position in the log.
pub async fn dump(node: &Node) -> String {
    node.execute("CREATE DATABASE IF NOT EXISTS galera_schema").await.unwrap();
    dump_as_it_is(node).await
}

pub async fn dump_as_it_is(node: &Node) -> String {
    let arguments =
        ["--single-transaction", "--master-data=2", "--gtid", "--routines", "--databases", "app", "galera_schema"];
    String::from_utf8(run("mariadb-dump", node, &arguments, b"").await).unwrap()
}

/// Makes a `mariadb-backup` of the node, and prepares it.
pub async fn back_up_files(source: &Node, folder: &Path, options: &[&str]) {
    // It reads only the files of its own series.
    let program = other_server().unwrap_or_else(|| "/".into()).join("usr/bin/mariadb-backup").display().to_string();
    let defaults = format!("--defaults-file={}", source.client_home().join("my.cnf").display());
    let (data, target) =
        (format!("--datadir={}", source.data_dir().display()), format!("--target-dir={}", folder.display()));
    run(&program, source, &[&[&defaults, "--backup", &data, &target], options].concat(), b"").await;
    run(&program, source, &["--no-defaults", "--prepare", &target], b"").await;
}

/// The words in which such a backup notes its `binlog` or `galera` position. MariaDB 11 has renamed the files.
pub fn backup_info(folder: &Path, about: &str) -> Vec<String> {
    let read = |brand| std::fs::read_to_string(folder.join(format!("{brand}_{about}_info"))).ok();
    let text = ["xtrabackup", "mariadb_backup"].into_iter().find_map(read).unwrap();
    text.split_whitespace().map(ToOwned::to_owned).collect()
}

/// The file and the offset of the node's binary log, once it has applied what the cluster has committed.
pub async fn end_of_log(node: &Node) -> (String, String) {
    caught_up(node).await;
    let now = first_row(node, "SHOW MASTER STATUS").await;
    (now.get(0).unwrap(), now.get(1).unwrap())
}

/// The statements that make a server follow a node from a position.
pub fn change_master(sandbox: &Sandbox, source: &Node, position: &str) -> String {
    let password = std::fs::read_to_string(sandbox.password_file()).unwrap();
    format!(
        "STOP SLAVE; CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = {}, MASTER_USER = 'schema', \
         MASTER_PASSWORD = '{}', {position}; START SLAVE",
        source.port(),
        password.trim()
    )
}

/// Fails with the error that has stopped a replica.
pub async fn assert_replicates(replica: &Node) {
    let status = first_row(replica, "SHOW SLAVE STATUS").await;
    for column in ["Last_IO_Error", "Last_SQL_Error"] {
        assert_eq!(status.get::<String, _>(column).unwrap(), "", "the replica has stopped");
    }
}

async fn first_row(node: &Node, query: &str) -> Row {
    let mut conn = node.connect().await.unwrap();
    let row = conn.query_first(query).await.unwrap().unwrap();
    conn.disconnect().await.unwrap();
    row
}

fn between<'a>(text: &'a str, before: &str, after: char) -> &'a str {
    text.split_once(before).and_then(|(_, rest)| rest.split(after).next()).unwrap_or_else(|| panic!("no {before}"))
}

impl Copy {
    pub async fn of(dump: &str, server_id: u32) -> Self {
        let server = without_galera().await;
        let node = &server.nodes()[0];
        run("mariadb", node, &[], dump.as_bytes()).await;
        let position = between(dump, "gtid_slave_pos='", '\'');
        let set = format!(
            "SET GLOBAL server_id = {server_id}, gtid_strict_mode = ON; SET GLOBAL gtid_slave_pos = '{position}'"
        );
        node.execute(&set).await.unwrap();
        let restored =
            (between(dump, "MASTER_LOG_FILE='", '\'').to_owned(), between(dump, "MASTER_LOG_POS=", ';').to_owned());
        Self { server, restored }
    }

    /// Restores a `mariadb-backup` of the node. The server keeps its own accounts.
    pub async fn of_files(source: &Node) -> Self {
        let server = without_galera().await;
        let (node, folder) = (&server.nodes()[0], server.dir().join("backup"));
        back_up_files(source, &folder, &[]).await;
        let (data, mut words) = (node.data_dir(), backup_info(&folder, "binlog").into_iter());
        node.stop().await.unwrap();
        let swap =
            r#"cp -a "$1"/mysql/global_priv.* "$0"/mysql; chown -R --reference="$1" "$0"; rm -r "$1"; mv "$0" "$1""#;
        run("sh", source, &["-ec", swap, folder.to_str().unwrap(), data.to_str().unwrap()], b"").await;
        start_without_galera(node).await;
        Self { restored: (words.next().unwrap(), words.next().unwrap()), server }
    }

    pub fn node(&self) -> &Node {
        &self.server.nodes()[0]
    }

    /// Replays what the node has logged since, with `mariadb-binlog`.
    pub async fn roll_forward(&mut self, source: &Node) {
        let (file, end) = end_of_log(source).await;
        assert_eq!(file, self.restored.0, "the log has gone on in another file");
        let (from, to) = (format!("--start-position={}", self.restored.1), format!("--stop-position={end}"));
        let log = source.data_dir().join(&file);
        let events = run("mariadb-binlog", source, &["--no-defaults", &from, &to, log.to_str().unwrap()], b"").await;
        run("mariadb", self.node(), &["--binary-mode"], &events).await;
        self.restored = (file, end);
    }

    /// Lets the program log in here as on the nodes.
    pub async fn take_password_of(&self, sandbox: &Sandbox) {
        let password = std::fs::read_to_string(sandbox.password_file()).unwrap();
        self.node().execute(&format!("SET PASSWORD = PASSWORD('{}')", password.trim())).await.unwrap();
        std::fs::write(self.server.password_file(), password).unwrap();
    }

    /// Becomes a replica of a node, by GTID.
    pub async fn follow(&self, sandbox: &Sandbox, source: &Node) {
        // A node refuses a replica that has got a write from another node before this one has applied it (error 1236).
        caught_up(source).await;
        self.node().execute(&change_master(sandbox, source, "MASTER_USE_GTID = slave_pos")).await.unwrap();
    }

    /// Waits until it has what the node has logged, a new write included. Fails with the error that stops it.
    pub async fn catch_up(&self, source: &Node) {
        source.execute("UPDATE app.accounts SET balance = balance + 1 WHERE client = 0").await.unwrap();
        let position = source.value("SELECT @@gtid_binlog_pos").await.unwrap().unwrap();
        until("the replica has caught up", async || {
            assert_replicates(self.node()).await;
            self.node().value(&format!("SELECT MASTER_GTID_WAIT('{position}', 0.2)")).await.unwrap().as_deref()
                == Some("0")
        })
        .await;
    }

    /// It has the node's definitions, triggers and rows.
    pub async fn assert_equal(&self, source: &Node, what: &str) {
        let (own, of_node) = (Snapshot::take(self.node(), "app", &[]).await, Snapshot::take(source, "app", &[]).await);
        assert_eq!(own.unwrap().unlike(&of_node.unwrap()), Vec::<String>::new(), "{what}");
    }
}
