//! A real ProxySQL for the tests: the one that `SCHEMA_TEST_PROXYSQL` names, or that is in PATH.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, Row};

use crate::servers::free_port;

/// A ProxySQL of these tests. It ends with them.
pub struct ProxySql {
    program: PathBuf,
    dir: PathBuf,
    pub admin: u16,
    pub port: u16,
    child: Option<Child>,
}

impl Drop for ProxySql {
    fn drop(&mut self) {
        self.kill();
    }
}

impl ProxySql {
    /// As many as are peers of each other, each with an empty configuration and a folder in `parent`. `variables` go with
    /// `mysql_variables`.
    pub async fn start(program: &Path, parent: &Path, count: usize, variables: &str) -> Vec<Self> {
        let ports: Vec<(u16, u16)> = (0..count).map(|_| (free_port(), free_port())).collect();
        let peers: Vec<String> =
            ports.iter().map(|(admin, _)| format!("{{ hostname=\"127.0.0.1\" port={admin} }}")).collect();
        let peers = if count > 1 { format!("proxysql_servers=( {} )", peers.join(", ")) } else { String::new() };
        let mut all = Vec::new();
        for (admin, port) in ports {
            let dir = parent.join(format!("proxysql-{admin}"));
            std::fs::create_dir(&dir).unwrap();
            // ProxySQL 3 would open its two ports for PostgreSQL on all addresses.
            let (pgsql_admin, pgsql_port) = (free_port(), free_port());
            let text = format!(
                "datadir=\"{dir}\"\nerrorlog=\"{dir}/log\"\n\
                 admin_variables={{ admin_credentials=\"admin:admin;radmin:radmin\" mysql_ifaces=\"127.0.0.1:{admin}\" \
                 pgsql_ifaces=\"127.0.0.1:{pgsql_admin}\" cluster_username=\"radmin\" cluster_password=\"radmin\" }}\n\
                 pgsql_variables={{ interfaces=\"127.0.0.1:{pgsql_port}\" }}\n\
                 mysql_variables={{ threads=2 interfaces=\"127.0.0.1:{port}\" monitor_username=\"monitor\" \
                 monitor_password=\"monitor\" {variables} }}\n{peers}\n",
                dir = dir.display()
            );
            std::fs::write(dir.join("proxysql.cnf"), text).unwrap();
            let mut one = Self { program: program.to_owned(), dir, admin, port, child: None };
            one.run().await;
            all.push(one);
        }
        all
    }

    /// Starts it, or starts it again: what was saved to its disk is there.
    pub async fn run(&mut self) {
        let log = std::fs::File::options().create(true).append(true).open(self.dir.join("output")).unwrap();
        let mut command = Command::new(&self.program);
        command.args(["-f", "--no-version-check", "-c"]).arg(self.dir.join("proxysql.cnf")).arg("-D").arg(&self.dir);
        command.current_dir(&self.dir).stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        self.child = Some(command.spawn().unwrap());
        for _ in 0..300 {
            if self.connect().await.is_ok() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let log = std::fs::read_to_string(self.dir.join("output")).unwrap_or_default();
        panic!("ProxySQL does not answer: {}", log.lines().rev().take(5).collect::<Vec<_>>().join("\n"));
    }

    /// As a crash ends it.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    pub async fn connect(&self) -> mysql_async::Result<Conn> {
        connect(self.admin).await
    }

    pub async fn run_all(&self, statements: &[String]) {
        let mut admin = self.connect().await.unwrap();
        for sql in statements {
            admin.query_drop(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
        }
        admin.disconnect().await.unwrap();
    }

    pub async fn servers(&self) -> BTreeMap<&'static str, Vec<String>> {
        servers(self.admin).await
    }
}

/// What must be the same before and after: the servers in memory, in force, and on disk.
pub async fn servers(admin: u16) -> BTreeMap<&'static str, Vec<String>> {
    let mut admin = connect(admin).await.unwrap();
    let mut all = BTreeMap::new();
    for table in ["mysql_servers", "runtime_mysql_servers", "disk.mysql_servers"] {
        let sql = format!("SELECT * FROM {table} ORDER BY hostgroup_id, hostname, port");
        let rows: Vec<Row> = admin.query(sql).await.unwrap();
        all.insert(table, rows.into_iter().map(text).collect());
    }
    admin.disconnect().await.unwrap();
    all
}

/// A session with the admin port, of a real one or of the stand-in.
pub async fn connect(admin: u16) -> mysql_async::Result<Conn> {
    let opts = OptsBuilder::default().ip_or_hostname("127.0.0.1").tcp_port(admin).prefer_socket(false);
    let opts = opts.user(Some("radmin")).pass(Some("radmin")).max_allowed_packet(Some(1 << 20)).wait_timeout(Some(99));
    Conn::new(opts).await
}

/// A row's cells with commas between them, without quotes.
pub fn text(row: Row) -> String {
    let cells = row.unwrap().into_iter().map(|cell| cell.as_sql(true).replace('\'', ""));
    cells.collect::<Vec<_>>().join(",")
}
