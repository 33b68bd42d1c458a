//! ProxySQL, by its admin port.
//!
//! Its configuration has three floors: disk, memory (what an administrator edits) and runtime (what is in force). A LOAD
//! publishes the whole memory table, so for that moment the table holds what is in force, and afterwards what its
//! administrator left there. `layout.rs` decides what to write, `publish.rs` writes it, and `disk.rs` takes out a drain that
//! somebody has saved. `listed.rs` finds the administrator's rows again after a save of the runtime table, and `compare.rs` ends a
//! run. `monitor.rs` waits for a healthy node that is offline for a moment. `heir.rs` lets the next writer's readers leave,
//! and `known.rs` says which tables and layouts are known.

mod admin;
mod compare;
mod disk;
mod heir;
mod known;
mod layout;
mod listed;
mod monitor;
mod publish;
mod servers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::admin::{Admin, AdminLogin, Record};
use self::layout::{GaleraGroup, Given, Tables};
use self::publish::Load;
use self::servers::{Server, ServerRow, quote};
use super::password::Password;
use super::{
    Balancer, BalancerEntry, Client, DownServer, Error, Kept, NodeView, Pending, SavedState, Service, Standing,
    Traffic, Trouble, UnknownLayout, View, Watch,
};
use crate::plan::Failover;
use crate::plan::roll_order::PINNED_SESSION_ADVICE;
use crate::retry::{Backoff, retry};
use crate::usage::Seen;

/// How often a change is tried where somebody else changes the same tables, and the pause in between.
const ATTEMPTS: u32 = 5;
const RETRY_BACKOFF: Backoff = Backoff::Steady(200);

/// What is done with a server.
#[derive(Clone, Copy)]
enum Direction {
    Drain,
    Return { has_read_only: bool },
}

/// The host groups between which monitors move servers, apart from Galera's.
const MONITORED_HOSTGROUPS_QUERY: &str = "\
    SELECT writer_hostgroup AS hostgroup FROM runtime_mysql_replication_hostgroups \
    UNION SELECT reader_hostgroup FROM runtime_mysql_replication_hostgroups \
    UNION SELECT writer_hostgroup FROM runtime_mysql_group_replication_hostgroups WHERE active=1 \
    UNION SELECT backup_writer_hostgroup FROM runtime_mysql_group_replication_hostgroups WHERE active=1 \
    UNION SELECT reader_hostgroup FROM runtime_mysql_group_replication_hostgroups WHERE active=1 \
    UNION SELECT offline_hostgroup FROM runtime_mysql_group_replication_hostgroups WHERE active=1 \
    UNION SELECT writer_hostgroup FROM runtime_mysql_aws_aurora_hostgroups WHERE active=1 \
    UNION SELECT reader_hostgroup FROM runtime_mysql_aws_aurora_hostgroups WHERE active=1";

/// The host groups that have got writes. Only users and query rules together decide where a write goes.
const WRITTEN_HOSTGROUPS_QUERY: &str = "SELECT DISTINCT hostgroup FROM stats_mysql_query_digest \
    WHERE UPPER(SUBSTR(digest_text, 1, 7)) IN ('INSERT ', 'UPDATE ', 'DELETE ', 'REPLACE')";

pub(super) struct ProxySql {
    login: AdminLogin,
    password: Arc<Password>,
    /// Only these host groups; all in which a node stands when empty.
    hostgroups: BTreeSet<u32>,
    /// Node name to host and port, as ProxySQL knows them.
    servers: BTreeMap<String, (String, u16)>,
    /// What people gave a drained node, where it had to be taken away again to keep the drain.
    given: Mutex<Given>,
}

/// What was found before a drain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeforeDrain {
    host: String,
    port: u16,
    tables: Tables,
    /// `ProxySQL_Uptime` in seconds: a lower one later means a restart.
    uptime: u64,
    /// The rows on disk. Formats 9 and 10 have only those of this server, and earlier ones none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    disk: Vec<ServerRow>,
}

impl BeforeDrain {
    fn server(&self) -> Server<'_> {
        (&self.host, self.port)
    }
}

impl ProxySql {
    /// A ProxySQL whose admin port is `host:port`. `servers` holds host and port of each node as ProxySQL knows them.
    pub(super) fn new(
        label: String,
        (host, port): (String, u16),
        user: String,
        password: Arc<Password>,
        hostgroups: impl IntoIterator<Item = u32>,
        servers: BTreeMap<String, (String, u16)>,
        timeout: Duration,
    ) -> Self {
        let login = AdminLogin { label, host, port, user, timeout };
        Self { login, password, hostgroups: hostgroups.into_iter().collect(), servers, given: Mutex::default() }
    }

    async fn connect(&self) -> Result<Admin, Error> {
        let password = self.password.get(&self.login.label, &self.login.user).await?;
        self.login.connect(password.as_ref()).await
    }

    fn error(&self, trouble: Trouble, message: impl Into<String>) -> Error {
        Error::new(trouble, &self.login.label, message)
    }

    fn unexpected_format(&self, table: &str) -> Error {
        self.error(Trouble::Unreachable, format!("ProxySQL's table {table} has an unexpected format."))
    }

    fn server(&self, node: &str) -> Result<Server<'_>, Error> {
        self.servers
            .get(node)
            .map(|(host, port)| (host.as_str(), *port))
            .ok_or_else(|| self.error(Trouble::Settings, format!("The configuration has no node {node}.")))
    }

    /// The servers of the nodes, without those that a run has given up.
    fn members(&self) -> Vec<Server<'_>> {
        self.servers.values().map(|(host, port)| (host.as_str(), *port)).collect()
    }

    fn before_drain<'a>(&self, saved: &'a SavedState) -> Result<&'a BeforeDrain, Error> {
        match saved {
            SavedState::Proxysql(found) => Ok(found),
            _ => Err(super::kind_mismatch_error(&self.login.label)),
        }
    }

    async fn server_rows(&self, admin: &mut Admin, table: &str) -> Result<Vec<ServerRow>, Error> {
        let rows = admin.rows(&format!("SELECT * FROM {table} ORDER BY hostgroup_id, hostname, port")).await?;
        rows.into_iter().map(ServerRow::read).collect::<Option<_>>().ok_or_else(|| self.unexpected_format(table))
    }

    async fn tables(&self, admin: &mut Admin) -> Result<Tables, Error> {
        let memory = self.server_rows(admin, "mysql_servers").await?;
        let runtime = self.server_rows(admin, "runtime_mysql_servers").await?;
        let groups = admin.rows("SELECT * FROM runtime_mysql_galera_hostgroups").await?;
        let groups: Option<Vec<_>> = groups.iter().map(GaleraGroup::read).collect();
        let groups = groups.ok_or_else(|| self.unexpected_format("runtime_mysql_galera_hostgroups"))?;
        let moved = admin.hostgroups(MONITORED_HOSTGROUPS_QUERY).await?;
        let pairs = admin.rows("SELECT * FROM runtime_mysql_replication_hostgroups").await?;
        let reader_of = pairs.iter().map(read_replication_group).collect::<Option<_>>();
        let reader_of = reader_of.ok_or_else(|| self.unexpected_format("runtime_mysql_replication_hostgroups"))?;
        Ok(Tables { memory, runtime, groups: groups.into_iter().flatten().collect(), moved, reader_of })
    }

    /// Drains a server or returns it. Tries again where somebody else, or a peer, changed the tables at the same moment.
    async fn drain_or_return(&self, found: &BeforeDrain, change: Direction) -> Result<(), Error> {
        let mut admin = self.connect().await?;
        let result = retry!(
            ATTEMPTS,
            RETRY_BACKOFF,
            match change {
                Direction::Drain => self.set_drain_by(&mut admin, found).await,
                Direction::Return { has_read_only } => self.put_back_by(&mut admin, found, has_read_only).await,
            },
            Err(error) if error.trouble == Trouble::NotObeyed
        );
        if result.is_ok() && matches!(change, Direction::Return { .. }) {
            self.restore_disk(&mut admin, found, Some(found.server())).await;
        }
        admin.close().await;
        result
    }

    fn manages_hostgroup(&self, hostgroup: u32) -> bool {
        self.hostgroups.is_empty() || self.hostgroups.contains(&hostgroup)
    }

    /// The weights and connection limits that administrators gave to drained nodes.
    fn given_limits(&self) -> Given {
        self.given.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// ProxySQL does not have the node any more, so nothing can be drained there or put back.
    fn server_gone_error(&self, found: &BeforeDrain, uptime: u64) -> Error {
        let why = if uptime < found.uptime {
            "it was restarted, and what was not saved to its disk is lost"
        } else {
            "somebody has taken it out"
        };
        self.error(
            Trouble::NotObeyed,
            format!("ProxySQL has no server {}:{} any more: {why}.", found.host, found.port),
        )
        .hint(
            "Put the servers back into mysql_servers, then LOAD MYSQL SERVERS TO RUNTIME and SAVE MYSQL SERVERS TO DISK.",
        )
    }

    async fn uptime(&self, admin: &mut Admin) -> Result<u64, Error> {
        let sql = "SELECT Variable_Value FROM stats_mysql_global WHERE Variable_Name='ProxySQL_Uptime'";
        Ok(admin.value(sql).await?.and_then(|value| value.parse().ok()).unwrap_or(0))
    }

    async fn pool(&self, admin: &mut Admin) -> Result<Vec<Pool>, Error> {
        let rows = admin.rows("SELECT * FROM stats_mysql_connection_pool").await?;
        let pool: Option<_> = rows.iter().map(Pool::read).collect();
        pool.ok_or_else(|| self.unexpected_format("stats_mysql_connection_pool"))
    }

    async fn view(&self, admin: &mut Admin, tables: &Tables) -> Result<View, Error> {
        let pool = self.pool(admin).await?;
        let mut nodes = Vec::new();
        for (node, (host, port)) in &self.servers {
            let server = (host.as_str(), *port);
            let places =
                tables.runtime_rows_of(server).map(|row| balancer_entry(tables, row, &pool)).collect::<Vec<_>>();
            if places.is_empty() {
                let known: BTreeSet<String> =
                    tables.runtime.iter().map(|row| format!("{}:{}", row.host, row.port)).collect();
                let missing = format!("ProxySQL has no server {host}:{port} (node {node}).");
                if known.is_empty() {
                    return Err(self
                        .error(
                            Trouble::Settings,
                            format!(
                                "{missing} It has none at all; was it restarted before they were saved to its disk?"
                            ),
                        )
                        .hint("Put the servers back into mysql_servers, then LOAD MYSQL SERVERS TO RUNTIME."));
                }
                let known: Vec<String> = known.into_iter().collect();
                return Err(self.error(Trouble::Settings, format!("{missing} It has: {}.", known.join(", "))).hint(
                    "Name it in `servers` of the balancer as ProxySQL does: servers = { node = \"HOST:PORT\" }.",
                ));
            }
            nodes.push(NodeView::of(node, places));
        }
        let monitor =
            "SELECT variable_value FROM runtime_global_variables WHERE variable_name='mysql-monitor_username'";
        let monitors = admin.value(monitor).await?.into_iter().collect();
        let others = tables.other_servers_down(&self.members());
        let down = others.iter().map(|(host, port)| DownServer { name: format!("{host}:{port}"), is_unused: false });
        Ok(View {
            down: down.collect(),
            balancer: self.login.label.clone(),
            kind: "proxysql",
            nodes,
            monitors,
            last: Vec::new(),
            notes: self.describe_drains_on_disk(admin, tables).await,
            services: self.services(tables),
            donors: Default::default(),
        })
    }

    /// Each host group that clients can use. The backups of a Galera group count among its writers.
    fn services(&self, tables: &Tables) -> Vec<Service> {
        let home = |hostgroup: u32| {
            tables.group(hostgroup).filter(|it| it.reader != hostgroup).map_or(hostgroup, |it| it.writer)
        };
        let name_of = |row: &ServerRow| {
            let node = self.servers.iter().find(|(_, (host, port))| row.server() == (host, *port));
            node.map_or_else(|| format!("{}:{}", row.host, row.port), |(node, _)| node.clone())
        };
        // A monitor removes the last row of a group, which must then show as an empty one.
        let laid_out = tables.groups.iter().flat_map(|it| [it.writer, it.reader]).chain(tables.moved.iter().copied());
        let hostgroups = BTreeSet::from_iter(tables.runtime.iter().map(|row| home(row.hostgroup)).chain(laid_out));
        let service = |hostgroup: u32| {
            let rows = tables.runtime.iter().filter(|row| home(row.hostgroup) == hostgroup);
            let serving = BTreeSet::from_iter(rows.filter(|row| tables.standing(row).is_usable()).map(name_of));
            Service {
                name: format!("host group {hostgroup}"),
                serving: serving.into_iter().collect(),
                lacks_writer: false,
                follows_read_only: tables.moved.contains(&hostgroup)
                    || tables.groups.iter().any(|it| it.writer == hostgroup),
            }
        };
        hostgroups.into_iter().map(service).collect()
    }

    async fn check_usable(&self) -> Result<View, Error> {
        let mut admin = self.connect().await?;
        // Letter for letter: asked in any other way, the admin port answers with the version of ProxySQL.
        let comment = admin.value("select @@version_comment limit 1").await?.unwrap_or_default();
        if !comment.contains("ProxySQL Admin") {
            let (host, port) = (&self.login.host, self.login.port);
            return Err(self
                .error(Trouble::Settings, format!("{host}:{port} is not ProxySQL's admin port (it says `{comment}`)."))
                .hint("The admin port is 6032 unless admin-mysql_ifaces says otherwise; 6033 is the clients' port."));
        }
        let tables = self.settled_tables(&mut admin, None).await?;
        let mut view = self.view(&mut admin, &tables).await?;
        let peers = admin.rows("SELECT hostname FROM runtime_proxysql_servers").await?.len();
        if peers > 1 {
            view.notes.push(format!(
                "It is one of {peers} peers of a ProxySQL cluster: each has its own sessions, so `address` should list all of them. \
                 Peers write what they fetch to their own disks (admin-cluster_mysql_servers_save_to_disk)."
            ));
        }
        admin.close().await;
        Ok(view)
    }

    async fn capture_before_drain(&self, node: &str, standby: Option<&str>) -> Result<BeforeDrain, Error> {
        let (host, port) = self.server(node)?;
        let mut admin = self.connect().await?;
        let tables = self.settled_tables(&mut admin, Some((host, port))).await?;
        let expected = match standby {
            Some(standby) => tables.with_writable_standby((host, port), self.server(standby)?),
            None => Ok(tables.clone()),
        };
        let expected = expected.map_err(|why| self.error(Trouble::Refused, why))?;
        self.checked_runtime_for_drain(&mut admin, &expected, (host, port)).await?;
        let uptime = self.uptime(&mut admin).await?;
        let disk = self.rows_on_disk(&mut admin).await;
        admin.close().await;
        Ok(BeforeDrain { host: host.to_owned(), port, tables, uptime, disk })
    }

    /// What a LOAD has to publish to drain the server, when nothing speaks against it.
    async fn checked_runtime_for_drain(
        &self,
        admin: &mut Admin,
        tables: &Tables,
        server: Server<'_>,
    ) -> Result<Vec<ServerRow>, Error> {
        self.refuse_unloaded_edits(admin).await?;
        if let Some(astray) = tables.misplaced_server(server, &self.members()) {
            return Err(self
                .error(Trouble::Refused, format!("ProxySQL's Galera group is not in order: {astray}."))
                .hint("Wait until every other node is healthy and where its group's monitor puts it."));
        }
        tables
            .runtime_for_drain(server, |hostgroup| self.manages_hostgroup(hostgroup))
            .map_err(|why| self.error(Trouble::Refused, why))
    }

    async fn set_drain_by(&self, admin: &mut Admin, found: &BeforeDrain) -> Result<(), Error> {
        self.finish_cut_off_load(admin, found).await?;
        let server = found.server();
        let tables = self.settled_tables(admin, Some(server)).await?;
        if tables.runtime_rows_of(server).next().is_none() {
            let uptime = self.uptime(admin).await?;
            return Err(self.server_gone_error(found, uptime));
        }
        for (place, (weight, connections)) in tables.limits_given_since(&found.tables, server) {
            let mut given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
            let given = given.entry(place).or_default();
            *given = (weight.or(given.0), connections.or(given.1));
        }
        let end = tables.memory_for_drain(&found.tables, server, |hostgroup| self.manages_hostgroup(hostgroup));
        if self.is_drain_in_force(&tables, server) {
            // A peer may have left the table as it was published.
            return self.write(admin, &tables.memory, &end).await.map(drop);
        }
        let image = self.checked_runtime_for_drain(admin, &tables, server).await?;
        self.publish(admin, found, &Load { before: tables.memory, image, after: end }).await?;
        let now = self.tables(admin).await?;
        if self.is_drain_in_force(&now, server) {
            return Ok(());
        }
        let rows = described(now.runtime_rows_of(server));
        Err(self.error(
            Trouble::NotObeyed,
            format!("ProxySQL took the drain of {}:{} but shows {rows}.", found.host, found.port),
        ))
    }

    /// Whether no new session can go to the server. One that ProxySQL does not have is not drained: it may be back with the next
    /// LOAD.
    fn is_drain_in_force(&self, tables: &Tables, server: Server<'_>) -> bool {
        let mut rows = tables
            .runtime_rows_of(server)
            .filter(|row| tables.is_monitored(server) || self.manages_hostgroup(row.hostgroup))
            .peekable();
        rows.peek().is_some() && rows.all(ServerRow::blocks_new_sessions)
    }

    async fn read_sessions(&self, found: &BeforeDrain) -> Result<Watch, Error> {
        let mut admin = self.connect().await?;
        let tables = self.tables(&mut admin).await?;
        let uptime = self.uptime(&mut admin).await?;
        let pool = self.pool(&mut admin).await?;
        let used: u64 = pool.iter().filter(|row| row.server() == found.server()).map(|row| row.used).sum();
        let (mut notes, mut shown) = (Vec::new(), 0);
        if uptime < found.uptime {
            notes.push("It has been restarted since the drain began and has read its configuration from disk.".into());
        }
        if used > 0 {
            let mut users: BTreeMap<String, usize> = BTreeMap::new();
            for session in sessions_attached_to(&mut admin, found.server()).await? {
                *users.entry(session.user).or_default() += 1;
                shown += 1;
            }
            let users: Vec<String> = users.into_iter().map(|(user, n)| format!("{user} ({n})")).collect();
            if !users.is_empty() {
                notes.push(format!(
                    "Sessions are attached to the node: {}. Ones that stay are pinned. {PINNED_SESSION_ADVICE}",
                    users.join(", ")
                ));
            }
        }
        admin.close().await;
        Ok(Watch {
            holds: self.is_drain_in_force(&tables, found.server()),
            sessions: Some(used),
            // The process list shows a session only with the server of its latest statement.
            keeps_idle_connections: used > shown,
            notes,
            ..Watch::default()
        })
    }

    async fn put_back(&self, found: &BeforeDrain, has_read_only: bool) -> Result<(), Error> {
        let result = self.drain_or_return(found, Direction::Return { has_read_only }).await;
        if result.is_ok() {
            let mut given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
            given.retain(|(_, host, port), _| (host.as_str(), *port) != found.server());
        }
        result.map_err(|error| {
            let left = format!(
                "{}:{} in {}: mysql_servers had {}; set it so again and LOAD MYSQL SERVERS TO RUNTIME",
                found.host,
                found.port,
                self.login.label,
                described(found.tables.memory.iter().filter(|row| row.server() == found.server()))
            );
            error.left(left)
        })
    }

    async fn put_back_by(&self, admin: &mut Admin, found: &BeforeDrain, has_read_only: bool) -> Result<(), Error> {
        self.finish_cut_off_load(admin, found).await?;
        let (was, server) = (&found.tables, found.server());
        let (now, given) = (self.tables(admin).await?, self.given_limits());
        if now.runtime_rows_of(server).next().is_none() {
            let uptime = self.uptime(admin).await?;
            return Err(self.server_gone_error(found, uptime));
        }
        let end = now.memory_for_return(was, server, &given);
        if now.is_back(was, server, &given) {
            // Nothing of ours is in force; what may be left is in the memory table.
            return self.write(admin, &now.memory, &end).await.map(drop);
        }
        self.refuse_unloaded_edits(admin).await?;
        let image = now.runtime_for_return(was, server, &given, has_read_only);
        self.publish(admin, found, &Load { before: now.memory, image, after: end }).await?;
        let back = self.tables(admin).await?;
        if !back.is_back(was, server, &given) {
            let rows = described(back.runtime_rows_of(server));
            return Err(self.error(
                Trouble::NotObeyed,
                format!("{}:{} should be back, and ProxySQL shows {rows}.", found.host, found.port),
            ));
        }
        Ok(())
    }

    async fn why_not_back(&self, found: &BeforeDrain) -> Result<Option<String>, Error> {
        let mut admin = self.connect().await?;
        let now = self.tables(&mut admin).await?;
        admin.close().await;
        let best = |tables: &Tables| tables.runtime_rows_of(found.server()).map(|row| tables.standing(row)).min();
        let (was, is) = (best(&found.tables), best(&now));
        let enough = match was {
            Some(Standing::Serving) => is == Some(Standing::Serving) || now.stays_backup(found.server()),
            Some(Standing::Backup) => is.is_some_and(Standing::is_usable),
            _ => true,
        };
        Ok((!enough)
            .then(|| format!("{}:{} is {}", found.host, found.port, described(now.runtime_rows_of(found.server())))))
    }
}

/// The writers' and the readers' host group in a row of `runtime_mysql_replication_hostgroups`.
fn read_replication_group(record: &Record) -> Option<(u32, u32)> {
    let number = |column: &str| record.get(column)?.as_deref()?.parse().ok();
    number("writer_hostgroup").zip(number("reader_hostgroup"))
}

/// The sessions that hold a connection to a server. One that is not pinned gives it back after each transaction.
async fn sessions_attached_to(admin: &mut Admin, (host, port): Server<'_>) -> Result<Vec<Client>, Error> {
    let sql = format!(
        "SELECT SessionID, user, cli_host, command, time_ms FROM stats_mysql_processlist WHERE srv_host={} AND \
         srv_port={port}",
        quote(host)
    );
    let client = |row: &Record| {
        let text = |column: &str| row.get(column).cloned().flatten().unwrap_or_default();
        Client {
            id: text("SessionID").parse().unwrap_or_default(),
            user: text("user"),
            host: text("cli_host"),
            command: text("command"),
            query_id: 0,
            since: Duration::from_millis(text("time_ms").parse().unwrap_or_default()),
            bystander: false,
        }
    };
    Ok(admin.rows(&sql).await?.iter().map(client).collect())
}

/// A row of `stats_mysql_connection_pool`.
struct Pool {
    hostgroup: u32,
    host: String,
    port: u16,
    used: u64,
    free: u64,
}

impl Pool {
    fn read(record: &Record) -> Option<Self> {
        let text = |column: &str| record.get(column)?.as_deref();
        Some(Self {
            hostgroup: text("hostgroup")?.parse().ok()?,
            free: text("ConnFree")?.parse().ok()?,
            host: text("srv_host")?.to_owned(),
            port: text("srv_port")?.parse().ok()?,
            used: text("ConnUsed")?.parse().ok()?,
        })
    }

    fn server(&self) -> Server<'_> {
        (&self.host, self.port)
    }
}

fn balancer_entry(tables: &Tables, row: &ServerRow, pool: &[Pool]) -> BalancerEntry {
    let here = || pool.iter().filter(|pool| pool.server() == row.server() && pool.hostgroup == row.hostgroup);
    BalancerEntry {
        name: format!("host group {}", row.hostgroup),
        standing: tables.standing(row),
        status: row.status.clone(),
        weight: Some(row.weight),
        sessions: Some(here().map(|pool| pool.used).sum()),
        // ConnERR counts connections that ProxySQL reopened elsewhere, and statements that were cut are not counted at all.
        errors: None,
    }
}

fn described<'a>(rows: impl Iterator<Item = &'a ServerRow>) -> String {
    let one = |row: &ServerRow| {
        format!(
            "host group {} {} weight {} max_connections {}",
            row.hostgroup, row.status, row.weight, row.max_connections
        )
    };
    rows.map(one).collect::<Vec<_>>().join("; ")
}

impl Balancer for ProxySql {
    fn label(&self) -> &str {
        &self.login.label
    }

    fn traffic(&self) -> Pending<'_, Option<Traffic>> {
        Box::pin(async {
            let mut admin = self.connect().await?;
            let (tables, pool) = (self.tables(&mut admin).await?, self.pool(&mut admin).await?);
            let (mut connections, mut writers) = (BTreeMap::new(), Vec::new());
            for node in self.servers.keys() {
                let server = self.server(node)?;
                let held = pool.iter().filter(|pool| pool.server() == server).map(|pool| pool.used + pool.free);
                connections.insert(node.clone(), held.sum());
                let writes = |row: &ServerRow| tables.groups.iter().any(|group| group.writer == row.hostgroup);
                writers.extend(
                    tables.runtime_rows_of(server).any(|row| writes(row) && row.is_usable()).then(|| node.clone()),
                );
            }
            let active = writers.pop().filter(|_| writers.is_empty());
            let failover = active.map(|active| Failover { active, ranking: Vec::new() });
            Ok(Some(Traffic {
                connections: Some(connections),
                failover,
                shares_connections: true,
                follows_roles: true,
            }))
        })
    }

    fn co_writers<'a>(&'a self, node: &'a str) -> Pending<'a, Vec<String>> {
        Box::pin(async move {
            let mut admin = self.connect().await?;
            let (tables, server) = (self.tables(&mut admin).await?, self.server(node)?);
            let written = admin.hostgroups(WRITTEN_HOSTGROUPS_QUERY).await?;
            admin.close().await;
            let others = self.servers.iter().filter(|(other, (host, port))| {
                *other != node && tables.shares_writes(server, (host, *port), &written)
            });
            Ok(others.map(|(other, _)| other.clone()).collect())
        })
    }

    fn attached<'a>(&'a self, node: &'a str) -> Pending<'a, Vec<Client>> {
        Box::pin(async move {
            let mut admin = self.connect().await?;
            let sessions = sessions_attached_to(&mut admin, self.server(node)?).await?;
            admin.close().await;
            Ok(sessions)
        })
    }

    fn check(&self) -> Pending<'_, View> {
        Box::pin(self.check_usable())
    }

    fn observe(&self) -> Pending<'_, View> {
        Box::pin(async move {
            let mut admin = self.connect().await?;
            let tables = self.tables(&mut admin).await?;
            let view = self.view(&mut admin, &tables).await?;
            admin.close().await;
            Ok(view)
        })
    }

    fn unknown_layout(&self) -> Pending<'_, Option<UnknownLayout>> {
        Box::pin(async move {
            let mut admin = self.connect().await?;
            let unknown = self.read_unknown_layout(&mut admin).await?;
            admin.close().await;
            Ok(unknown)
        })
    }

    fn release_heir<'a>(&'a self, saved: &'a SavedState) -> Pending<'a, u64> {
        Box::pin(async move { self.release_readers_of_heir(self.before_drain(saved)?).await })
    }

    fn observe_settled(&self) -> Pending<'_, View> {
        self.check()
    }

    fn queries<'a>(&'a self, names: &'a [String]) -> Pending<'a, Option<Kept>> {
        Box::pin(async move {
            let mut admin = self.connect().await?;
            let held = "SELECT COUNT(*) AS queries, MIN(first_seen) AS since FROM stats_mysql_query_digest";
            let held = admin.rows(held).await?.into_iter().next().unwrap_or_default();
            let any: Vec<String> =
                names.iter().map(|name| format!("INSTR(LOWER(digest_text), {}) > 0", quote(name))).collect();
            let found = admin
                .rows(&format!(
                    "SELECT schemaname, digest_text, count_star, last_seen FROM stats_mysql_query_digest WHERE {}",
                    any.join(" OR ")
                ))
                .await?;
            admin.close().await;
            let text = |row: &Record, name: &str| row.get(name).cloned().flatten();
            let seen = found.iter().map(|row| Seen {
                database: text(row, "schemaname"),
                text: text(row, "digest_text").unwrap_or_default(),
                count: text(row, "count_star").and_then(|count| count.parse().ok()).unwrap_or(1),
                last: text(row, "last_seen").and_then(|last| last.parse().ok()),
            });
            Ok(Some(Kept {
                seen: seen.collect(),
                queries: text(&held, "queries").and_then(|count| count.parse().ok()).unwrap_or_default(),
                since: text(&held, "since").and_then(|since| since.parse().ok()),
            }))
        })
    }

    fn follows_galera<'a>(&'a self, node: &'a str) -> Pending<'a, bool> {
        Box::pin(async move {
            let mut admin = self.connect().await?;
            let (tables, server) = (self.tables(&mut admin).await?, self.server(node)?);
            admin.close().await;
            let is_of_galera = |row: &ServerRow| tables.group(row.hostgroup).is_some();
            Ok(tables.is_monitored(server) && tables.runtime_rows_of(server).all(is_of_galera))
        })
    }

    fn remember<'a>(&'a self, node: &'a str) -> Pending<'a, SavedState> {
        self.remember_with_standby(node, None)
    }

    fn remember_with_standby<'a>(&'a self, node: &'a str, standby: Option<&'a str>) -> Pending<'a, SavedState> {
        Box::pin(async move { Ok(SavedState::Proxysql(self.capture_before_drain(node, standby).await?)) })
    }

    fn drain<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        Box::pin(async move { self.drain_or_return(self.before_drain(saved)?, Direction::Drain).await })
    }

    fn watch<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, Watch> {
        Box::pin(async move { self.read_sessions(self.before_drain(saved)?).await })
    }

    fn admit<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        Box::pin(async move { self.put_back(self.before_drain(saved)?, false).await })
    }

    fn admit_read_only<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        Box::pin(async move { self.put_back(self.before_drain(saved)?, true).await })
    }

    fn compare<'a>(&'a self, first: &'a SavedState) -> Pending<'a, Vec<String>> {
        Box::pin(async move { self.compare_with_start(self.before_drain(first)?).await })
    }

    fn missing<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, Option<String>> {
        Box::pin(async move { self.why_not_back(self.before_drain(saved)?).await })
    }
}
