//! The server of a dry run: one node on this machine, with the cluster's definitions and the first rows of each table.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::tables::Tables;
use crate::cluster::{ClusterError, Connector, Session, quote_name, quote_text, snapshot};
use crate::config::{Address, Node};
use crate::endpoint::Throwaway;
use crate::engine::planner::sizes_of;
use crate::engine::scratch::session::has_safe_engines;
use crate::engine::scratch::throwaway::throwaway_server;
use crate::failure::Failure;
use crate::plan::facts::TableFacts;
use crate::sandbox::Scoped;
use crate::sql::{Dialect, TableName};
use crate::text::thousands;
use crate::verify::{Definition, Object, ObjectKind, SYSTEM_DATABASES, Scope};

/// The most rows that are copied of each table, or fewer if they exceed [`BYTES`]. That covers any version table, and lets a tool
/// that works row by row show what it sends.
const ROWS: u64 = 10_000;
const BYTES: u64 = 16 << 20;

/// The temporary local server of a dry run. It stops when this value is dropped.
pub(super) struct ThrowawayServer {
    sandbox: Scoped,
    user: String,
    copied: BTreeSet<String>,
    /// A client has logged in.
    is_in_use: bool,
    /// The objects that could not be copied.
    missing: Vec<String>,
    /// The fewest rows that were copied of a table which has more.
    smallest_sample: Option<u64>,
    has_samples: Arc<AtomicBool>,
}

fn not_started(error: impl std::fmt::Display) -> Failure {
    Failure::unobservable(format!("The throwaway server of the dry run failed: {error} Nothing was changed."))
}

impl ThrowawayServer {
    /// Starts the server with the global settings of a cluster node.
    pub(super) async fn start(connector: &Connector, node: &Node) -> Result<Self, Failure> {
        connector.report_wait("starting a throwaway server");
        let sandbox = throwaway_server("dry-run", Some((connector, node))).await?;
        // The user name is unguessable, which keeps other local users out.
        let user = format!("tool{}", crate::cluster::lease::Holder::this().taking);
        let account = format!(
            "CREATE USER {user}@localhost; GRANT ALL ON *.* TO {user}@localhost WITH GRANT OPTION; REVOKE FILE ON *.* FROM {user}@localhost"
        );
        sandbox.nodes()[0].execute(&account).await?;
        Ok(Self {
            sandbox,
            user,
            copied: BTreeSet::new(),
            is_in_use: false,
            missing: Vec::new(),
            smallest_sample: None,
            has_samples: Arc::default(),
        })
    }

    /// The socket and user with which the endpoint connects to the server.
    pub(super) fn target(&self) -> Throwaway {
        Throwaway { address: self.node().address, user: self.user.clone(), has_samples: Arc::clone(&self.has_samples) }
    }

    /// The planner's way to the server, with the timeouts of the `cluster`.
    pub(super) fn connector(&self, cluster: &Connector) -> Connector {
        let connector = cluster.for_local_server(self.node(), self.user.clone());
        connector.keep_sessions();
        connector
    }

    pub(super) fn node(&self) -> Node {
        Node { name: "throwaway".to_owned(), address: Address::Unix(self.sandbox.nodes()[0].socket()) }
    }

    /// In what the server is not like the cluster, a sentence each.
    pub(super) fn limits(&self) -> Vec<String> {
        let samples = self.smallest_sample.map(|fewest| {
            let rows = match fewest {
                ROWS => thousands(ROWS),
                _ => format!("{} to {}", thousands(fewest), thousands(ROWS)),
            };
            format!("Of each large table, only the first {rows} rows were copied. The tool may send other statements on all rows.")
        });
        let server = "The tool had every privilege, and the server was the one installed on this machine.".to_owned();
        let missing =
            (!self.missing.is_empty()).then(|| format!("These could not be copied: {}.", self.missing.join(", ")));
        samples.into_iter().chain([server]).chain(missing).collect()
    }

    /// Gives the server the databases that a client's account can see. Before the first client it drops all others.
    pub(super) async fn show_only(
        &mut self,
        connector: &Connector,
        node: &Node,
        databases: Vec<String>,
        tables: &mut Tables,
    ) -> Result<(), Failure> {
        if !std::mem::replace(&mut self.is_in_use, true) {
            for hidden in Vec::from_iter(self.copied.iter().filter(|name| !databases.contains(name)).cloned()) {
                self.copied.remove(&hidden);
                let sql = format!("SET foreign_key_checks = 0; DROP DATABASE IF EXISTS {}", quote_name(&hidden));
                self.sandbox.nodes()[0].execute(&sql).await?;
            }
        }
        self.copy(connector, node, databases, tables).await
    }

    /// Copies the definitions and first rows of those databases that were not copied yet, and adds their `tables`.
    pub(super) async fn copy(
        &mut self,
        connector: &Connector,
        node: &Node,
        mut databases: Vec<String>,
        tables: &mut Tables,
    ) -> Result<(), Failure> {
        databases.retain(|name| !SYSTEM_DATABASES.contains(&name.as_str()) && self.copied.insert(name.clone()));
        if databases.is_empty() {
            return Ok(());
        }
        connector.report_wait("copying definitions and first rows to the throwaway server");
        let mut sizes = sizes_of(connector, &databases).await;
        let mut real = connector.observer(node).await?;
        real.query("SET SESSION wsrep_sync_wait = 1").await?;
        let (dialect, schema) =
            (Dialect::new(real.version()?), snapshot(&mut real, &Scope::of_databases(databases)).await?);
        let mut copy = self.sandbox.nodes()[0].connect().await?;
        // Create triggers last, so that they do not fire on the copied rows. Skip events, which would run by themselves.
        let mut left: Vec<(&Object, &Definition)> =
            schema.objects.iter().filter(|(object, _)| object.kind != ObjectKind::Event).collect();
        left.sort_by_key(|(object, _)| (object.kind != ObjectKind::Database, object.kind == ObjectKind::Trigger));
        // Retry while there is progress: a view may depend on one that comes after it.
        loop {
            let mut refused = Vec::new();
            for (object, definition) in &left {
                match create(&mut copy, object, definition, dialect).await? {
                    true if object.kind == ObjectKind::Table => {
                        let name = TableName::new(&object.database, &object.name);
                        let facts = sizes.remove(&name).unwrap_or_default();
                        let sample = copy_rows(&mut real, &mut copy, object, &facts).await?;
                        self.smallest_sample = self.smallest_sample.into_iter().chain(sample).min();
                        tables.add(name, facts, sample);
                    }
                    true => {}
                    false => refused.push((*object, *definition)),
                }
            }
            if std::mem::replace(&mut left, refused).len() == left.len() {
                break;
            }
        }
        self.missing.extend(left.iter().map(|(object, _)| object.to_string()));
        self.has_samples.store(self.smallest_sample.is_some(), Ordering::Relaxed);
        real.close().await;
        copy.disconnect().await.map_err(not_started)
    }
}

/// Creates an object on the throwaway server. Returns false if it was skipped or the server refused it.
async fn create(copy: &mut Conn, object: &Object, definition: &Definition, dialect: Dialect) -> Result<bool, Failure> {
    let Definition::Known { context, sql } = definition else { return Ok(false) };
    // A copy must not write files in places of the real table's, nor reach other servers.
    if object.kind == ObjectKind::Table && (!has_safe_engines(sql, dialect) || sql.contains(" DIRECTORY")) {
        return Ok(false);
    }
    let mode = context.iter().find(|(name, _)| name == "sql_mode").map_or("", |(_, mode)| mode);
    let home = if object.kind == ObjectKind::Database { "mysql" } else { &object.database };
    let session = format!(
        "SET sql_mode = ''; USE {}; SET foreign_key_checks = 0, sql_mode = {}",
        quote_name(home),
        quote_text(mode)
    );
    match async { copy.query_drop(session).await.and(copy.query_drop(without_definer(sql)).await) }.await {
        Ok(()) => Ok(true),
        Err(mysql_async::Error::Server(_)) => Ok(false),
        Err(error) => Err(not_started(error)),
    }
}

/// Removes the DEFINER clause, because that account does not exist on the throwaway server.
fn without_definer(sql: &str) -> String {
    let without = || {
        let (head, owner) = sql.split_once(" DEFINER=").filter(|(head, _)| !head.contains(['(', '`']))?;
        let (_, rest) = owner.split_once(&format!("{} ", owner.chars().next()?))?;
        Some(format!("{head} {rest}"))
    };
    without().unwrap_or_else(|| sql.to_owned())
}

/// Copies a table's first rows. Returns their number, unless they are all.
async fn copy_rows(
    real: &mut Session,
    copy: &mut Conn,
    table: &Object,
    facts: &TableFacts,
) -> Result<Option<u64>, Failure> {
    const COLUMNS: &str = "SELECT column_name FROM information_schema.columns WHERE table_schema = ? AND table_name = ? AND is_generated = 'NEVER'";
    let columns: Vec<String> = copy.exec(COLUMNS, (&table.database, &table.name)).await.map_err(not_started)?;
    let columns: Vec<String> = columns.iter().map(|name| quote_name(name)).collect();
    let name = table.quoted();
    let row_bytes = facts.data_bytes.zip(facts.rows).and_then(|(bytes, rows)| bytes.checked_div(rows)).unwrap_or(0);
    let most = (BYTES / row_bytes.max(1)).clamp(1, ROWS);
    let literal =
        |column: &String| format!("IF({column} IS NULL, 'NULL', CONCAT('x', QUOTE(HEX(CAST({column} AS BINARY)))))");
    let sql = format!(
        "SELECT CONCAT_WS(',', {}) FROM {name} LIMIT {}",
        columns.iter().map(literal).collect::<Vec<_>>().join(", "),
        most + 1
    );
    let rows = match real.query(&sql).await {
        // The account may not read the table, so its copy stays empty.
        Err(ClusterError::Server { .. }) => return Ok(Some(0)),
        rows => rows?,
    };
    let mut rows: Vec<String> = rows.column()?;
    let sample = (rows.len() as u64 > most).then_some(most);
    rows.truncate(most as usize);
    copy.query_drop("SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO'").await.map_err(not_started)?;
    for some in rows.chunks((most / 20).max(1) as usize) {
        let insert = format!("INSERT IGNORE INTO {name} ({}) VALUES ({})", columns.join(", "), some.join("), ("));
        copy.query_drop(insert).await.map_err(not_started)?;
    }
    Ok(sample)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_owner_is_left_out() {
        for (shown, made) in [
            ("CREATE DEFINER=`u`@`%` TRIGGER t", "CREATE TRIGGER t"),
            ("CREATE DEFINER=\"u\"@\"%\" PROCEDURE \"p\"()", "CREATE PROCEDURE \"p\"()"),
            ("CREATE TABLE `t` (a int) COMMENT ' DEFINER=`u` '", "CREATE TABLE `t` (a int) COMMENT ' DEFINER=`u` '"),
        ] {
            assert_eq!(without_definer(shown), made);
        }
    }
}
