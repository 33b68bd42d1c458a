//! What was observed on the nodes: plain data that checks, plans and reports are made from.
//!
//! `cluster::facts` fills it. Everything that could not be read says so: [`Seen`] holds the value or the reason, and
//! an `Option` is `None` where a server of that version has no such thing. Nothing here is ever a default.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use serde::{Deserialize, Serialize};

use super::privileges::grants;
use super::{Grant, Level};
pub use crate::failure::Unseen;
use crate::groups::grouped;
use crate::sql::ServerVersion;
pub use crate::sql::TableName;

/// A fact, or why it could not be seen.
pub type Seen<T> = Result<T, Unseen>;

/// One node of the configuration, and what it said.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeObservation {
    /// The node's name in the configuration.
    pub node: String,
    /// The address at which the node was queried.
    pub address: String,
    /// The facts, or why there are none.
    pub facts: Seen<NodeFacts>,
}

/// The nodes that answered, by name.
pub(crate) fn seen_nodes(nodes: &[NodeObservation]) -> impl Iterator<Item = (&str, &NodeFacts)> {
    nodes.iter().filter_map(|node| Some((node.node.as_str(), node.facts.as_ref().ok()?)))
}

/// The facts of the node `name`; `None` if it did not answer.
pub(crate) fn seen_node<'a>(nodes: &'a [NodeObservation], name: &str) -> Option<&'a NodeFacts> {
    seen_nodes(nodes).find(|(node, _)| *node == name).map(|(_, facts)| facts)
}

/// Groups the names of the nodes that answered by a value from their facts.
pub(crate) fn nodes_by(nodes: &[NodeObservation], value: impl Fn(&NodeFacts) -> String) -> BTreeMap<String, Vec<&str>> {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (name, facts) in seen_nodes(nodes) {
        groups.entry(value(facts)).or_default().push(name);
    }
    groups
}

/// Formats the groups of [`nodes_by`]: `10.11.18 on n1; 10.11.19 on n2, n3`.
pub(crate) fn format_node_groups<'a>(groups: impl IntoIterator<Item = (impl Display, &'a Vec<&'a str>)>) -> String {
    let each = groups.into_iter().map(|(value, nodes)| format!("{value} on {}", nodes.join(", ")));
    each.collect::<Vec<_>>().join("; ")
}

/// The nodes that did not answer, grouped by the error.
pub(crate) fn unseen_nodes(nodes: &[NodeObservation]) -> Vec<(String, &Unseen)> {
    let name = |node: &NodeObservation| format!("{} ({})", node.node, node.address);
    let unseen = nodes.iter().filter_map(|node| Some((node.facts.as_ref().err()?, name(node))));
    grouped(unseen).into_iter().map(|(why, names)| (names.join(", "), why)).collect()
}

/// The state of a node in its cluster: `wsrep_local_state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// 1: asks for, or receives, a state transfer.
    Joining,
    /// 2: gives a state transfer, or is desynced on purpose (wsrep_desync, RSU).
    Donor,
    /// 3: catches up.
    Joined,
    /// 4: up to date and taking part in flow control.
    Synced,
    /// Any other number: not a member, or in error.
    Other,
}

impl NodeState {
    /// Converts the number in `wsrep_local_state`.
    pub(crate) fn from_number(number: u64) -> Self {
        match number {
            1 => Self::Joining,
            2 => Self::Donor,
            3 => Self::Joined,
            4 => Self::Synced,
            _ => Self::Other,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NodeFacts {
    #[serde(with = "version_text")]
    pub version: ServerVersion,
    /// What `VERSION()` says.
    pub version_text: String,
    /// The provider's version, such as `26.4.23`, and who made it.
    pub provider_version: String,
    /// `wsrep_provider_vendor`.
    pub provider_vendor: String,
    /// `wsrep_protocol_version`: with it the nodes agree on the form of write sets and of state transfers.
    pub protocol_version: i64,
    /// `wsrep_protocol_gcs`: the version of the group communication protocol. `None` on a provider that does not show it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group_protocol: Option<u16>,
    /// `wsrep_node_name`, the node's own name for itself.
    pub node_name: String,
    /// `wsrep_gcomm_uuid`: two addresses with the same one lead to the same node.
    pub member_uuid: String,
    pub server_id: u64,
    /// `wsrep_cluster_state_uuid`: two nodes with the same one are of the same cluster.
    pub cluster_uuid: String,
    /// `wsrep_local_state_uuid`.
    pub local_uuid: String,
    /// `wsrep_cluster_status`: `Primary` is the healthy one.
    pub cluster_status: String,
    /// `wsrep_cluster_conf_id`: changes with each change of membership.
    pub conf_id: u64,
    /// `wsrep_cluster_size`: members, arbitrators among them.
    pub cluster_size: u64,
    /// `wsrep_cluster_weight`: the sum of all members' weights. `None` on a provider without it.
    pub cluster_weight: Option<u64>,
    /// `pc.weight`: this node's own.
    pub weight: Option<u64>,
    /// `wsrep_incoming_addresses`: every member as the cluster knows it; an arbitrator's is empty.
    pub members: Vec<String>,
    /// `wsrep_local_state`.
    pub state: NodeState,
    /// `wsrep_local_state_comment`: the state as text.
    pub state_comment: String,
    /// `wsrep_connected`.
    pub connected: bool,
    /// `wsrep_ready`.
    pub ready: bool,
    /// The variable `wsrep_desync`: somebody switched it on.
    pub desync: bool,
    /// `wsrep_desync_count`: how many hold the node desynced: operators, backups, state transfers, RSU.
    pub desync_count: u64,
    /// `wsrep_last_committed`: the number of the last write set.
    pub last_committed: u64,
    /// `wsrep_local_cached_downto`: the oldest write set that can still be given to a node that comes back.
    pub cached_downto: Option<u64>,
    /// `gcache.size`, in bytes.
    pub gcache_bytes: Option<u64>,
    /// `wsrep_local_recv_queue`: write sets that wait to be applied.
    pub recv_queue: u64,
    /// `wsrep_local_send_queue`.
    pub send_queue: u64,
    /// Write sets that the receive queue holds before this node pauses the cluster: `gcs.fc_limit`, scaled by the
    /// number of members unless `gcs.fc_single_primary`.
    pub recv_queue_limit: Option<u64>,
    /// The node's cumulative status counters.
    #[serde(default)]
    pub counters: Counters,
    /// How fast the node's replication counters grew between two samples.
    pub rates: Rates,
    /// Globals that change an algorithm, a result or the safety of a change, by lower-case name. A name that is
    /// missing is unknown to this server.
    pub globals: BTreeMap<String, String>,
    /// `wsrep_provider_options`, key by key.
    pub provider_options: BTreeMap<String, String>,
    /// Replicas that read this node's binary log.
    pub replicas: Seen<Vec<Replica>>,
    /// The node is an asynchronous replica of a server outside the cluster.
    #[serde(default)]
    pub follows: bool,
    /// DDL in TOI can stop this node's purge: it has MDEV-41450, and a table with an indexed virtual column.
    #[serde(default)]
    pub purge_can_stop: bool,
    /// The visible backups and lock holders, for which TOI would wait without limit.
    pub blockers: Seen<Vec<Blocker>>,
    /// Whether [`NodeFacts::blockers`] names every holder of a lock; else why the server does not show them (the
    /// `metadata_lock_info` plugin is not loaded).
    pub lock_holders: Seen<()>,
    /// Tables (`db.table`) that were in use in every one of several samples, on a node with active clients. Where lock holders
    /// are not visible, these may be under LOCK TABLES. A table that was free in any sample was not locked then.
    pub in_use: Vec<String>,
    /// Active transactions and statements of clients, oldest first.
    pub activity: Seen<Vec<Activity>>,
    /// Sessions of clients, without replication, system threads and our own.
    pub client_sessions: Seen<u64>,
    /// The client sessions that are idle outside a transaction, longest first. Empty where they could not be seen.
    #[serde(default)]
    pub idle: Vec<Idle>,
    /// Free space under the data directory, in bytes.
    pub disk_free: Seen<u64>,
    /// Free space where InnoDB sorts, in bytes, if that can be seen.
    #[serde(skip)]
    pub tmpdir_free: Option<u64>,
    /// The tool's own account, as `'user'@'host'`.
    pub account: String,
    /// The account's privileges on `*.*`, in upper case, with those of its active roles. `ALL PRIVILEGES` stands for all of them.
    pub privileges: Seen<BTreeSet<String>>,
    /// The account's grants on single databases and tables.
    pub grants: Vec<Grant>,
    /// The network round-trip time from this machine to the node.
    #[serde(skip)]
    pub round_trip: std::time::Duration,
}

/// A value of `wsrep_provider_options`, key by key.
pub(crate) fn provider_options(text: &str) -> BTreeMap<String, String> {
    let options = text.split(';').filter_map(|option| option.split_once('='));
    options.map(|(name, value)| (name.trim().to_owned(), value.trim().to_owned())).collect()
}

impl NodeFacts {
    pub fn global(&self, name: &str) -> Option<&str> {
        self.globals.get(name).map(String::as_str)
    }

    /// Whether a global variable is ON; false if the server does not have it.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.global(name).is_some_and(|value| !["OFF", "0", "NO"].contains(&value))
    }

    /// Whether `wsrep_mode` has this word.
    pub(crate) fn has_mode(&self, mode: &str) -> bool {
        self.global("wsrep_mode").is_some_and(|modes| modes.split(',').any(|one| one == mode))
    }

    /// Whether the account has this privilege on `*.*`; `None` when its grants could not be read.
    pub fn may(&self, privilege: &str) -> Option<bool> {
        Some(grants::holds(self.privileges.as_ref().ok()?, privilege))
    }

    /// Whether any grant gives the account this privilege on the level `on`; false when its grants could not be read.
    pub(crate) fn may_on(&self, privilege: &str, on: &Level) -> bool {
        self.may(privilege) == Some(true) || self.grants.iter().any(|grant| grant.allows(privilege, on))
    }

    /// Why a trigger on this node does not fire exactly once for each changed row, as a fragment of a message.
    ///
    /// `slave_run_triggers_for_rbr = YES` is no remedy: it fires nothing where the source's table has a trigger.
    pub(crate) fn why_triggers_misfire(&self) -> Option<&'static str> {
        if self.global("slave_run_triggers_for_rbr") == Some("ENFORCE") {
            return Some("slave_run_triggers_for_rbr = ENFORCE fires them again on the other nodes. Set it to NO");
        }
        self.follows.then_some(
            "a node replicates from another server and runs no triggers for these rows. Stop that replication during \
             the change",
        )
    }

    /// How many of the members are arbitrators (garbd): these have no address for clients.
    pub(crate) fn arbitrators(&self) -> u64 {
        self.members.iter().filter(|address| address.is_empty()).count() as u64
    }

    /// How many of the members hold data.
    pub(crate) fn data_nodes(&self) -> u64 {
        // A node outside the cluster reports size 0 and an empty address list, so the subtraction must saturate.
        self.cluster_size.saturating_sub(self.arbitrators())
    }

    /// Write sets that the receive queue can still take before this node pauses the cluster.
    pub fn recv_queue_room(&self) -> Option<u64> {
        self.recv_queue_limit.map(|limit| limit.saturating_sub(self.recv_queue))
    }
}

/// What a node has counted since its start, or since FLUSH STATUS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// For how many nanoseconds flow control has paused the cluster.
    pub flow_control_paused_ns: u64,
    /// Pauses that this very node asked for.
    pub flow_control_sent: u64,
    /// Write sets that came from clients of this node.
    pub replicated: u64,
    /// The bytes of the write sets from this node's clients.
    pub replicated_bytes: u64,
    /// Write sets that came from other nodes.
    pub received: u64,
    /// The bytes of the write sets from other nodes.
    pub received_bytes: u64,
}

impl Counters {
    /// The rates since the sample `earlier`, taken `seconds` ago. A counter that was reset (FLUSH STATUS, a restart) counts from
    /// zero.
    #[allow(clippy::cast_precision_loss, reason = "rates are for judging, not for accounting")]
    pub fn since(&self, earlier: &Self, seconds: f64) -> Rates {
        let seconds = seconds.max(0.001);
        let rate = |after: u64, before: u64| after.checked_sub(before).unwrap_or(after) as f64 / seconds;
        let paused = rate(self.flow_control_paused_ns, earlier.flow_control_paused_ns) / 1e9;
        Rates {
            seconds,
            flow_control_paused: paused.clamp(0.0, 1.0),
            flow_control_sent: rate(self.flow_control_sent, earlier.flow_control_sent),
            replicated: rate(self.replicated, earlier.replicated),
            replicated_bytes: rate(self.replicated_bytes, earlier.replicated_bytes),
            received: rate(self.received, earlier.received),
            received_bytes: rate(self.received_bytes, earlier.received_bytes),
        }
    }
}

/// A node's rates per second between two samples. `seconds` is 0 when there was only one sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Rates {
    /// The time between the two samples.
    pub seconds: f64,
    /// The share of that time, 0 to 1, for which the cluster was paused by flow control.
    pub flow_control_paused: f64,
    /// Pauses that this very node asked for.
    pub flow_control_sent: f64,
    /// Write sets that came from clients of this node: a node that writes.
    pub replicated: f64,
    /// The bytes of the write sets from this node's clients.
    pub replicated_bytes: f64,
    /// Write sets that came from other nodes.
    pub received: f64,
    /// The bytes of the write sets from other nodes.
    pub received_bytes: f64,
}

/// A client's connection that sleeps outside a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Idle {
    pub user: String,
    /// The client's host, without the port.
    pub host: String,
    pub seconds: u64,
}

/// A server that reads this node's binary log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replica {
    /// The id of the replica's thread on this node.
    pub thread_id: u64,
    pub user: String,
    pub host: String,
}

/// A lock holder or a backup, for which a TOI statement would wait without limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blocker {
    /// The thread that holds the lock, if known.
    pub thread_id: Option<u64>,
    /// The thread's user and host.
    pub who: String,
    /// What is held: a lock's type or a backup stage, in the server's words.
    pub what: String,
    /// The table concerned, `db.table`; `None` when it is the whole server.
    pub table: Option<String>,
}

/// A client's transaction or statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Activity {
    pub thread_id: u64,
    pub user: String,
    /// The client's host and port.
    pub host: String,
    pub database: Option<String>,
    /// `Query`, `Sleep`, ...
    pub command: String,
    /// Seconds in this command.
    pub seconds: u64,
    /// Seconds since the transaction began; `None` outside of one, or where that could not be seen.
    pub transaction_seconds: Option<u64>,
    /// The statement, cut after 200 characters.
    pub statement: Option<String>,
    /// The thread's state, if it is waiting for a lock.
    pub waits_for: Option<String>,
    /// The tables (`db.table`) on which the session holds a metadata lock; `None` without the `metadata_lock_info` plugin.
    pub tables: Option<Vec<String>>,
}

/// One table on one node. Sizes in bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableFacts {
    /// `BASE TABLE`, `SEQUENCE`, `SYSTEM VERSIONED`.
    pub kind: String,
    /// The storage engine; `None` for a table that cannot be opened.
    pub engine: Option<String>,
    /// `Dynamic`, `Compressed`, ...
    pub row_format: Option<String>,
    /// Rows, from the statistics.
    pub rows: Option<u64>,
    /// Data, from the statistics.
    pub data_bytes: Option<u64>,
    /// Indexes other than the clustered one, from the statistics.
    pub index_bytes: Option<u64>,
    /// The size of the tablespace files; `None` outside InnoDB, in the system tablespace, or without the PROCESS
    /// privilege.
    pub file_bytes: Option<u64>,
    pub collation: Option<String>,
    /// `CREATE_OPTIONS`, in the server's words.
    pub create_options: String,
    /// How many partitions; 0 when not partitioned.
    pub partitions: u64,
    /// Rows and bytes of each partition, from the statistics, by its name in lower case. Empty if not queried.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_partition: BTreeMap<String, (u64, u64)>,
    /// The tables that this table's foreign keys refer to.
    pub refers_to: Vec<TableName>,
    /// The tables whose foreign keys refer to this table.
    pub referred_by: Vec<TableName>,
    pub triggers: Vec<String>,
    pub primary_key: bool,
    /// Whether rows in a physical format that an instant ADD, DROP or reorder left behind may exist; `None` when that
    /// cannot be seen.
    pub instant_history: Option<bool>,
    /// Whether InnoDB's dictionary holds a column FTS_DOC_ID, which a FULLTEXT key brings and leaves behind when it is
    /// dropped; `None` when the dictionary could not be read.
    pub doc_id: Option<bool>,
    /// The keys that the server created implicitly for foreign keys, limited to those that the migration may replace.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub implicit_keys: Vec<String>,
}

impl TableFacts {
    /// The facts of these partitions alone. `None` without any, or if the size of one is unknown.
    pub(crate) fn of_partitions(&self, names: &[String]) -> Option<Self> {
        let sizes: Option<Vec<_>> =
            names.iter().map(|name| self.by_partition.get(&name.to_lowercase()).copied()).collect();
        let (rows, bytes) = sizes?.into_iter().reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1))?;
        Some(Self { rows: Some(rows), data_bytes: Some(bytes), index_bytes: Some(0), file_bytes: None, ..self.clone() })
    }

    /// What the table occupies: the files' size where it is known and larger than what the statistics say.
    pub fn bytes(&self) -> Option<u64> {
        let statistics = self.data_bytes.map(|data| data + self.index_bytes.unwrap_or(0));
        statistics.max(self.file_bytes)
    }
}

/// A definer of triggers, views, routines or events: one of this program's accounts, or one that does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Definer {
    pub account: String,
    pub missing: bool,
    /// Each with its kind: `trigger app.audit`.
    pub objects: Vec<String>,
}

/// An AUTO_INCREMENT column that has used three quarters of its values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ScarceIds {
    pub table: TableName,
    pub column: String,
    pub next: u64,
    pub largest: u64,
    /// How many more rows can get a value.
    pub rows_left: u64,
    /// The statements that make the column, and those that refer to it, BIGINT.
    pub migration: String,
}

#[cfg(test)]
pub fn healthy(name: &str) -> NodeObservation {
    let globals = [
        ("wsrep_osu_method", "TOI"),
        ("wsrep_on", "ON"),
        ("wsrep_reject_queries", "NONE"),
        ("read_only", "OFF"),
        ("binlog_row_image", "FULL"),
        ("binlog_format", "ROW"),
        ("innodb_instant_alter_column_allowed", "add_drop_reorder"),
    ];
    let globals = globals.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let facts = NodeFacts {
        version: ServerVersion::new(10, 11, 19),
        version_text: "10.11.19-MariaDB".to_owned(),
        provider_version: "26.4.23".to_owned(),
        provider_vendor: "Codership Oy".to_owned(),
        protocol_version: 11,
        group_protocol: Some(5),
        node_name: name.to_owned(),
        member_uuid: format!("member-{name}"),
        server_id: 1,
        cluster_uuid: "c".to_owned(),
        local_uuid: "c".to_owned(),
        cluster_status: "Primary".to_owned(),
        conf_id: 3,
        cluster_size: 3,
        cluster_weight: Some(3),
        weight: Some(1),
        members: vec!["a".to_owned(), "b".to_owned(), "c".to_owned()],
        state: NodeState::Synced,
        state_comment: "Synced".to_owned(),
        connected: true,
        ready: true,
        desync: false,
        desync_count: 0,
        last_committed: 100,
        cached_downto: Some(1),
        gcache_bytes: Some(128 << 20),
        recv_queue: 0,
        send_queue: 0,
        recv_queue_limit: Some(16),
        counters: Counters::default(),
        rates: Rates::default(),
        globals,
        provider_options: BTreeMap::new(),
        replicas: Ok(Vec::new()),
        follows: false,
        purge_can_stop: false,
        blockers: Ok(Vec::new()),
        lock_holders: Ok(()),
        in_use: Vec::new(),
        activity: Ok(Vec::new()),
        client_sessions: Ok(0),
        idle: Vec::new(),
        disk_free: Ok(1 << 40),
        tmpdir_free: None,
        account: "'schema'@'%'".to_owned(),
        privileges: Ok(["PROCESS".to_owned(), "SUPER".to_owned()].into()),
        grants: vec![Grant::read("GRANT ALTER ON `app`.* TO `schema`@`%`").unwrap()],
        round_trip: std::time::Duration::ZERO,
    };
    NodeObservation { node: name.to_owned(), address: format!("{name}:3306"), facts: Ok(facts) }
}

/// A server's version as text in JSON.
pub(crate) mod version_text {
    use serde::{Deserialize, Deserializer, Serializer};

    use crate::sql::ServerVersion;

    pub(crate) fn serialize<S: Serializer>(version: &ServerVersion, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(version)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ServerVersion, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}
