//! How the first data folder of a sandbox is made.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use super::error::{Doing, Error, Result, log_tail};
use super::node::Node;
use super::server::{Server, system_table_scripts};
use super::{files, process};

/// Fills a node's empty data folder with the system tables and runs `sql` there (one statement a line), as
/// mariadb-install-db does, but without looking at the machine's name or option files.
pub(super) fn initialise(server: &Server, node: &Node, sql: &str) -> Result<()> {
    let log = node.dir.join("initialise.log");
    let mut script = b"create database if not exists mysql;\nuse mysql;\nset @auth_root_socket=NULL;\n".to_vec();
    for file in system_table_scripts(&server.share).unwrap_or_default() {
        script.extend(std::fs::read(&file).doing(|| format!("Cannot read {}", file.display()))?);
        script.push(b'\n');
    }
    script.extend(b"use mysql;\nflush privileges;\n");
    script.extend(sql.as_bytes());

    let output = std::fs::File::create(&log).doing(|| format!("Cannot write {}", log.display()))?;
    let errors = output.try_clone().doing(|| format!("Cannot write {}", log.display()))?;
    let mut command = process::command(&server.mariadbd, &server.path);
    let option = |name: &str, path: &Path| format!("--{name}={}", path.display());
    command
        .arg("--no-defaults")
        .arg("--bootstrap")
        .arg(option("basedir", &server.basedir))
        .arg(option("datadir", &node.data_dir()))
        .arg(option("tmpdir", &node.tmp_dir()))
        .arg(option("lc-messages-dir", &server.share))
        .arg(option("character-sets-dir", &server.share.join("charsets")))
        .args(["--log-warnings=0", "--enforce-storage-engine=", "--max-allowed-packet=8M", "--net-buffer-length=16K"])
        .args(["--innodb-log-file-size=64M", "--innodb-buffer-pool-size=32M"])
        .args(["--innodb-doublewrite=0", "--innodb-flush-log-at-trx-commit=0", "--skip-networking"])
        .stdin(Stdio::piped())
        .stdout(output)
        .stderr(errors);
    let mut child = process::spawn_child(command, &node.cluster.id, &node.cluster.run_as)?;
    // A server that ends early closes the pipe; what it says in its log is then the better message.
    let fed = child.stdin.take().is_some_and(|mut stdin| stdin.write_all(&script).is_ok());
    let status = child.wait().doing(|| format!("Cannot wait for {}", server.mariadbd.display()))?;
    if fed && status.success() {
        return note_version(server, node);
    }
    Err(Error::Process {
        who: "mariadbd --bootstrap".into(),
        what: format!("ended with {status}."),
        said: log_tail(&log),
    })
}

/// Writes down which version made the data, as mariadb-install-db does. Without it mariadb-upgrade takes the data
/// for much older and works for many seconds.
fn note_version(server: &Server, node: &Node) -> Result<()> {
    let mut command = process::command(&server.mariadbd, &server.path);
    let output = command.args(["--no-defaults", "--version"]).output();
    let output = output.doing(|| format!("Cannot start {}", server.mariadbd.display()))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let version = text.split("Ver ").nth(1).and_then(|rest| rest.split_whitespace().next()).unwrap_or_default();
    let file = node.data_dir().join("mysql_upgrade_info");
    files::write(&file, version)?;
    node.cluster.run_as.give_ownership_of(&file)
}
