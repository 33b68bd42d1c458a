//! The servers of a comparison: a cluster, and a plain server without Galera.

use std::io::Write;
use std::sync::Mutex;
use std::time::Duration;

use galera_schema::sandbox::{Node, Options, Scoped, Shape};
use galera_schema::sql::quote_name;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use tokio::process::Command;

use crate::support::{Ran, Shared, lock, other_server, shared, until};

/// The database of every case, on all servers.
pub const DATABASE: &str = "app";

/// Whatever keeps a comparison from being made.
pub type Trouble = Box<dyn std::error::Error + Send + Sync>;

/// Plain servers that no test uses at the moment.
static IDLE: Mutex<Vec<Scoped>> = Mutex::new(Vec::new());

pub struct Servers {
    pub cluster: Shared,
    plain: Option<Scoped>,
}

impl Drop for Servers {
    fn drop(&mut self) {
        lock(&IDLE).extend(self.plain.take().filter(|plain| plain.nodes()[0].is_running()));
    }
}

impl Servers {
    pub async fn take() -> Self {
        Self::with(shared().await).await
    }

    pub async fn with(cluster: Shared) -> Self {
        let idle = lock(&IDLE).pop();
        let plain = match idle {
            Some(plain) => plain,
            None => without_galera().await,
        };
        Self { cluster, plain: Some(plain) }
    }

    pub fn plain(&self) -> &Node {
        &self.plain.as_ref().unwrap().nodes()[0]
    }

    /// Gives the nodes these time zones, and the plain server the first. Without any, all get their default again.
    pub async fn set_zones(&self, zones: &[&str]) -> Result<(), Trouble> {
        let plain = [(0, self.plain())];
        for (at, node) in self.cluster.nodes().iter().enumerate().chain(plain) {
            let zone = zones.get(at).map_or("DEFAULT".into(), |zone| format!("'{zone}'"));
            let tables = if zones.is_empty() { NO_ZONES } else { SUMMER_TIME };
            node.execute_in("mysql", &format!("SET wsrep_on = 0; {tables}; SET GLOBAL time_zone = {zone}")).await?;
        }
        Ok(())
    }

    pub async fn set_plain_password(&self, password: &str) -> Result<(), Trouble> {
        let (node, old) = (self.plain(), self.plain().opts()?);
        node.execute(&format!("SET PASSWORD = PASSWORD('{password}')")).await?;
        for file in [self.plain.as_ref().unwrap().password_file(), node.client_home().join("my.cnf")] {
            std::fs::write(&file, std::fs::read_to_string(&file)?.replace(old.pass().unwrap(), password))?;
        }
        Ok(())
    }

    /// Sets a global variable on all servers, and returns the assignment that undoes that.
    pub async fn set_global(&self, assignment: &str) -> Result<String, Trouble> {
        let (name, _) = assignment.split_once(" = ").ok_or("a global has no value")?;
        for node in [self.plain()].into_iter().chain(self.cluster.nodes()) {
            node.execute(&format!("SET GLOBAL {assignment}")).await?;
        }
        Ok(format!("{name} = DEFAULT"))
    }

    /// The nodes that are no longer part of the cluster.
    pub async fn lost(&self) -> Vec<&str> {
        let mut lost = Vec::new();
        for node in self.cluster.nodes() {
            let ready = tokio::time::timeout(Duration::from_secs(30), node.status("wsrep_ready")).await;
            if !matches!(ready, Ok(Ok(Some(ready))) if ready == "ON") {
                lost.push(node.name());
            }
        }
        lost
    }
}

/// A zone with the summer time of 2024 in Berlin, so that no zone files are needed.
const SUMMER_TIME: &str = "REPLACE INTO time_zone VALUES (900, 'N'); \
    REPLACE INTO time_zone_name VALUES ('Summer/Time', 900); \
    REPLACE INTO time_zone_transition_type VALUES (900, 0, 3600, 0, 'CET'), (900, 1, 7200, 1, 'CEST'); \
    REPLACE INTO time_zone_transition VALUES (900, 1711846800, 1), (900, 1729990800, 0)";
const NO_ZONES: &str = "DELETE FROM time_zone WHERE time_zone_id = 900; \
    DELETE FROM time_zone_name WHERE time_zone_id = 900; \
    DELETE FROM time_zone_transition_type WHERE time_zone_id = 900; \
    DELETE FROM time_zone_transition WHERE time_zone_id = 900";

/// A sandbox of one node, started again without the provider.
pub async fn without_galera() -> Scoped {
    // MariaDB's own scripts have statements whose result depends on the binary log, which the nodes have.
    let no_binlog = std::env::var_os("SCHEMA_REFEREE_SUITES").is_none().then_some(Shape::NoBinlog);
    let shapes = Vec::from_iter([Shape::NoBalancer].into_iter().chain(no_binlog));
    let options = Options { nodes: 1, shapes, server_dir: other_server(), ..Options::default() };
    let sandbox = Scoped::up("plain", &options).await.unwrap();
    let node = &sandbox.nodes()[0];
    node.stop().await.unwrap();
    let text = std::fs::read_to_string(node.my_cnf()).unwrap();
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("wsrep_")).collect();
    std::fs::write(node.my_cnf(), lines.join("\n") + "\n").unwrap();
    start_without_galera(node).await;
    sandbox
}

pub async fn start_without_galera(node: &Node) {
    let answers = until("the plain server answers", || async {
        node.value("SELECT @@wsrep_provider").await.is_ok_and(|provider| provider.as_deref() == Some("none"))
    });
    // `start` waits for Synced, which such a server never is.
    tokio::select! {
        biased;
        ended = node.start() => panic!("the plain server did not start: {ended:?}"),
        () = answers => {}
    }
}

/// Sends a text with the plain `mariadb` client.
pub async fn mariadb(node: &Node, text: &str) -> Result<Ran, Trouble> {
    let mut input = tempfile::NamedTempFile::new()?;
    input.write_all(text.as_bytes())?;
    let mut command = Command::new("mariadb");
    command.args(["--default-character-set=utf8mb4", DATABASE]).env("MYSQL_HOME", node.client_home());
    command.env_remove("MYSQL_PWD").stdin(input.reopen()?).kill_on_drop(true);
    Ok(command.output().await?.into())
}

/// A session that sees all that was committed, and shows times in UTC.
pub async fn session(node: &Node) -> Result<Conn, Trouble> {
    let mut conn = node.connect().await?;
    conn.query_drop("SET NAMES utf8mb4, wsrep_sync_wait = 15, time_zone = '+00:00'").await?;
    Ok(conn)
}

/// Makes the database anew, with these tables and current statistics.
pub async fn load(node: &Node, tables: &str) -> Result<(), Trouble> {
    let mut conn = session(node).await?;
    conn.query_drop(format!("DROP DATABASE IF EXISTS {DATABASE}")).await?;
    conn.query_drop(format!("CREATE DATABASE {DATABASE} CHARACTER SET utf8mb4")).await?;
    let loaded = mariadb(node, tables).await?;
    if loaded.code != 0 {
        return Err(format!("the tables do not load: {}", last_line(&loaded.stderr)).into());
    }
    let names = format!("SHOW FULL TABLES FROM {DATABASE} WHERE table_type <> 'VIEW'");
    let names =
        conn.query_map(names, |(name, _): (String, String)| format!("{DATABASE}.{}", quote_name(&name))).await?;
    if !names.is_empty() {
        conn.query_drop(format!("ANALYZE TABLE {}", names.join(", "))).await?;
    }
    Ok(conn.disconnect().await?)
}

pub fn last_line(text: &str) -> &str {
    text.trim().lines().last().unwrap_or_default()
}
