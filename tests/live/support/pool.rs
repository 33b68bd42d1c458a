//! Clusters that tests use one after the other, because starting one costs more than most tests do.
//!
//! A cluster goes to the next test only if this one has passed, and has left its settings and accounts as they were.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::ops::Deref;
use std::sync::Mutex;
use std::time::Duration;

use galera_schema::sandbox::{Error, Options, Sandbox, Scoped};
use galera_schema::sql::quote_name;
use mysql_async::prelude::Queryable;

use super::error_logs::ErrorLogs;
use super::{lock, other_server};

struct Cluster {
    sandbox: Scoped,
    /// What [`settings_and_accounts`] gave when the cluster was new.
    baseline: BTreeSet<String>,
    tests_served: u32,
}

impl Cluster {
    /// Whether it must make room. Servers and their files in memory grow with use, to about three times their first size, and
    /// the linters that run beside the tests need 4 GB.
    fn is_worn_out(&self) -> bool {
        const LEAST_FREE_KB: u64 = 7 << 20;
        let memory = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
        let free =
            memory.lines().find_map(|line| line.strip_prefix("MemAvailable:")?.split_whitespace().next()?.parse().ok());
        self.tests_served >= 8 && free.is_some_and(|free: u64| free < LEAST_FREE_KB)
    }
}

/// Clusters that are ready for the next test.
static IDLE: Mutex<VecDeque<Cluster>> = Mutex::new(VecDeque::new());

thread_local! {
    /// Clusters that the test on this thread has used, until it is known whether it has passed.
    static USED: RefCell<Vec<Cluster>> = const { RefCell::new(Vec::new()) };
}

/// A cluster that one test has to itself.
pub struct Shared(Option<Cluster>);

impl Deref for Shared {
    type Target = Sandbox;

    fn deref(&self) -> &Sandbox {
        &self.0.as_ref().unwrap().sandbox
    }
}

impl Shared {
    /// Takes the cluster down, so that no other test gets it.
    pub fn discard(&mut self) {
        self.0 = None;
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        USED.with_borrow_mut(|used| used.extend(self.0.take()));
    }
}

/// A healthy cluster without databases. The test must put back whatever else it changes, or discard the cluster.
pub async fn shared() -> Shared {
    let idle = lock(&IDLE).pop_front();
    if idle.is_some() {
        return Shared(idle);
    }
    unused().await
}

/// A cluster for a test that sends this SQL: an [`unused`] one if its words suggest the need.
pub async fn shared_for(sql: &str) -> Shared {
    let sql = sql.to_uppercase();
    let has_long_unique = sql.contains("UNIQUE") && ["TEXT", "BLOB", "HASH"].iter().any(|word| sql.contains(word));
    if has_long_unique || sql.contains("VIRTUAL") { unused().await } else { shared().await }
}

/// As [`shared`], for a test that writes to an indexed virtual column or a long UNIQUE key, or copies its table. DDL of any
/// earlier test may have killed a purge thread, which shows only when that thread comes to such a table (MDEV-41450).
pub async fn unused() -> Shared {
    // The new cluster takes the place of an idle one, so that their number does not grow.
    let replaced = lock(&IDLE).pop_front();
    drop(replaced);
    let options = Options { server_dir: other_server(), ..Options::default() };
    let sandbox = Scoped::up("live", &options).await.unwrap();
    // No application needs time to come back where nobody measures it.
    let config = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    std::fs::write(sandbox.schema_toml(), config.replace("settle = \"2s\"", "settle = \"300ms\"")).unwrap();
    let baseline = settings_and_accounts(&sandbox).await.unwrap();
    Shared(Some(Cluster { sandbox, baseline, tests_served: 0 }))
}

/// The clusters that the test on this thread has used. They are taken down when this is dropped, unless they were handed on.
pub struct UsedClusters;

impl Drop for UsedClusters {
    fn drop(&mut self) {
        drop(USED.take());
    }
}

impl UsedClusters {
    /// Makes the clusters ready for the next test. The error says what this test has left changed.
    pub async fn hand_on(self) -> Result<(), String> {
        for mut cluster in USED.take() {
            let now = match clear(&cluster.sandbox).await {
                Ok(()) if has_zone_in_applier(&cluster.sandbox).await.unwrap_or(true) => continue,
                Ok(()) => settings_and_accounts(&cluster.sandbox).await,
                Err(error) => Err(error),
            };
            // Its logs would count against the next test too.
            if !ErrorLogs::of(&cluster.sandbox).new_incidents().is_empty() {
                continue;
            }
            let now = now.map_err(|error| format!("The test has left its cluster unusable: {error}"))?;
            if now != cluster.baseline {
                let (gone, new): (Vec<_>, Vec<_>) =
                    (cluster.baseline.difference(&now).collect(), now.difference(&cluster.baseline).collect());
                return Err(format!("The test has left its cluster changed.\nBefore: {gone:#?}\nNow: {new:#?}"));
            }
            cluster.tests_served += 1;
            if !cluster.is_worn_out() {
                lock(&IDLE).push_back(cluster);
            }
        }
        Ok(())
    }
}

/// Waits until the cluster is healthy, and drops its databases.
async fn clear(sandbox: &Sandbox) -> Result<(), Error> {
    let limit = Duration::from_secs(60);
    for node in sandbox.nodes() {
        node.wait_synced(limit).await?;
    }
    for haproxy in sandbox.haproxies() {
        haproxy.wait_up(sandbox.nodes(), limit).await?;
    }
    let node = &sandbox.nodes()[0];
    let made = "set statement wsrep_sync_wait = 1 for select schema_name from information_schema.schemata where schema_name \
                not in ('mysql', 'sys', 'information_schema', 'performance_schema') limit 1";
    while let Some(name) = node.value(made).await? {
        node.execute(&format!("set foreign_key_checks = 0; drop database {}", quote_name(&name))).await?;
    }
    Ok(())
}

/// Whether an applier thread has kept the time zone of some statement. No variable shows that, and the next test would get
/// other TIMESTAMP defaults on that node. The threads take turns, so each gets some of these statements.
async fn has_zone_in_applier(sandbox: &Sandbox) -> Result<bool, Error> {
    const DIFFER: &str = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT column_default FROM information_schema.columns \
                          WHERE table_schema = 'zone_probe' AND column_default NOT LIKE '%12:00:00%' LIMIT 1";
    let create =
        |name| format!("CREATE TABLE zone_probe.{name} (t TIMESTAMP DEFAULT '2020-01-01 12:00') ENGINE=MEMORY");
    let first = &sandbox.nodes()[0];
    first.execute(&format!("CREATE DATABASE zone_probe; {}", ["a", "b", "c", "d"].map(create).join(";"))).await?;
    for node in sandbox.nodes() {
        if node.value(DIFFER).await?.is_some() {
            return Ok(true);
        }
    }
    first.execute("DROP DATABASE zone_probe").await.map(|_| false)
}

/// One line for each global variable, account, grant and plugin. Positions in the logs move with every write, and Galera
/// deals out `auto_increment_offset` anew when a node joins.
const SETTINGS_AND_ACCOUNTS: &str = "SET STATEMENT wsrep_sync_wait = 1 FOR \
    SELECT CAST(CONCAT(variable_name, ' = ', IFNULL(variable_value, '')) AS BINARY) FROM information_schema.global_variables \
    WHERE variable_name NOT REGEXP '^gtid_.*_(pos|state)$|^wsrep_start_position$|^auto_increment_offset$' \
    UNION ALL SELECT CONCAT('account ', user, '@', host, ' ', MD5(priv)) FROM mysql.global_priv \
    UNION ALL SELECT CONCAT_WS(' ', 'grant', grantee, privilege_type, table_schema) FROM information_schema.schema_privileges \
    UNION ALL SELECT CONCAT_WS(' ', 'grant', user, host, db, table_name, table_priv) FROM mysql.tables_priv \
    UNION ALL SELECT CONCAT('plugin ', name) FROM mysql.plugin";

async fn settings_and_accounts(sandbox: &Sandbox) -> Result<BTreeSet<String>, Error> {
    let file = |path| std::fs::read_to_string(path).unwrap();
    let mut lines: BTreeSet<String> = file(sandbox.schema_toml()).lines().map(ToOwned::to_owned).collect();
    for node in sandbox.nodes() {
        let mut conn = node.connect().await?;
        let found: Vec<String> = conn.query(SETTINGS_AND_ACCOUNTS).await.unwrap();
        conn.disconnect().await.unwrap();
        let options = file(node.my_cnf());
        let all = found.iter().flat_map(|line| line.split("; ")).chain(options.lines());
        lines.extend(all.map(|line| format!("{}: {line}", node.name())));
    }
    Ok(lines)
}
