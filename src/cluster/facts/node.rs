//! One node: settings, status, and activity.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;

use super::disks::{self, DISKS};
use super::{activity, filters, purge, unseen};
use crate::cluster::{ClusterError, Session};
use crate::plan::check::filters::Filters;
use crate::plan::facts::{Counters, NodeFacts, NodeState, Rates, Seen, Unseen, provider_options};
use crate::plan::{Grant, UTC_OFFSETS};
use crate::wsrep_status::QUERY as STATUS;

/// What SHOW GLOBAL VARIABLES is kept of, beside everything that begins with `wsrep_` or `innodb_`: settings that change
/// which algorithm a statement takes, what comes out of it, or whether it is safe (measured on 10.11.19), and where the
/// server keeps its files.
const GLOBALS: &[&str] = &[
    "alter_algorithm",
    "autocommit",
    "binlog_format",
    "binlog_row_image",
    "binlog_row_metadata",
    "character_set_client",
    "character_set_collations",
    "character_set_connection",
    "character_set_database",
    "character_set_filesystem",
    "character_set_server",
    "collation_connection",
    "collation_database",
    "collation_server",
    "datadir",
    "default_storage_engine",
    "default_week_format",
    "div_precision_increment",
    "event_scheduler",
    "explicit_defaults_for_timestamp",
    "foreign_key_checks",
    "gtid_domain_id",
    "hostname",
    "lock_wait_timeout",
    "log_bin",
    "log_bin_trust_function_creators",
    "log_error",
    "log_slave_updates",
    "lower_case_table_names",
    "max_allowed_packet",
    "max_statement_time",
    "old_alter_table",
    "old_mode",
    "pid_file",
    "plugin_maturity",
    "read_only",
    "server_audit_events",
    "server_audit_logging",
    "server_id",
    "slave_run_triggers_for_rbr",
    "slave_type_conversions",
    "sql_log_bin",
    "sql_mode",
    "sql_require_primary_key",
    "super_read_only",
    "system_time_zone",
    "system_versioning_alter_history",
    "time_zone",
    "tmpdir",
    "tx_isolation",
    "unique_checks",
    UTC_OFFSETS,
    "version_comment",
    "version_ssl_library",
];

/// Variables that are useless as facts, or secret.
const EXCLUDED_VARIABLES: &[&str] = &["wsrep_provider_options", "wsrep_sst_auth", "wsrep_notify_cmd"];

/// The most polls for whether a table is in use. LOCK TABLES keeps a table in use at every poll.
const MAX_OPEN_TABLE_POLLS: usize = 8;
/// The pause between two polls of [`MAX_OPEN_TABLE_POLLS`].
const OPEN_TABLE_POLL_INTERVAL: Duration = Duration::from_millis(3);

const GRANTS: &str = "SHOW GRANTS";

/// How far the server's time zone is from UTC, in winter and in summer.
const UTC_OFFSETS_QUERY: &str = "SELECT CONCAT('UTC ', \
    TIME_FORMAT(TIMEDIFF(CONVERT_TZ('2025-01-15 00:00:00', '+00:00', @@GLOBAL.time_zone), '2025-01-15 00:00:00'), '%H:%i'), '/', \
    TIME_FORMAT(TIMEDIFF(CONVERT_TZ('2025-07-15 00:00:00', '+00:00', @@GLOBAL.time_zone), '2025-07-15 00:00:00'), '%H:%i'))";

/// Status and settings, in one round trip. Does not check activity, the disk or the account's privileges.
pub(super) async fn glance(session: &mut Session) -> Result<NodeFacts, ClusterError> {
    session.send_ahead(&[STATUS, &settings_query()]).await?;
    let (status, variables) = (status(session).await?, settings(session).await?);
    facts(session, &status, &variables)
}

fn settings_query() -> String {
    format!("SHOW GLOBAL VARIABLES; {UTC_OFFSETS_QUERY}")
}

async fn settings(session: &mut Session) -> Result<Variables, ClusterError> {
    let [variables, offsets] = session.query_sets(&settings_query()).await?;
    let mut variables = Variables { node: session.node().to_owned(), values: variables.pairs()? };
    variables.values.extend(offsets.scalar::<String>()?.map(|offsets| (UTC_OFFSETS.to_owned(), offsets)));
    Ok(variables)
}

/// What status and settings say; everything else is unseen.
fn facts(session: &Session, status: &Variables, variables: &Variables) -> Result<NodeFacts, ClusterError> {
    let options = provider_options(variables.get("wsrep_provider_options").unwrap_or_default());
    let size: u64 = status.number("wsrep_cluster_size")?;
    let not_checked = || Unseen { why: "not checked".to_owned(), grant: None };
    Ok(NodeFacts {
        version: session.version()?,
        version_text: session.version_text().to_owned(),
        provider_version: provider_version(status.text("wsrep_provider_version")?),
        provider_vendor: status.text("wsrep_provider_vendor")?.to_owned(),
        protocol_version: status.number("wsrep_protocol_version")?,
        group_protocol: status.parse_optional("wsrep_protocol_gcs"),
        node_name: variables.text("wsrep_node_name")?.to_owned(),
        member_uuid: status.get("wsrep_gcomm_uuid").unwrap_or_default().to_owned(),
        server_id: variables.number("server_id")?,
        cluster_uuid: status.text("wsrep_cluster_state_uuid")?.to_owned(),
        local_uuid: status.text("wsrep_local_state_uuid")?.to_owned(),
        cluster_status: status.text("wsrep_cluster_status")?.to_owned(),
        // A node outside of every component says 18446744073709551615.
        conf_id: status.number("wsrep_cluster_conf_id")?,
        cluster_size: size,
        cluster_weight: status.parse_optional("wsrep_cluster_weight"),
        weight: options.get("pc.weight").and_then(|weight| weight.parse().ok()),
        members: status
            .get("wsrep_incoming_addresses")
            .map(|list| list.split(',').map(|member| member.trim().to_owned()).collect())
            .unwrap_or_default(),
        state: NodeState::from_number(status.number("wsrep_local_state")?),
        state_comment: status.text("wsrep_local_state_comment")?.to_owned(),
        connected: status.flag("wsrep_connected")?,
        ready: status.flag("wsrep_ready")?,
        desync: variables.flag("wsrep_desync")?,
        // A node that was voted out does not show it.
        desync_count: status.parse_optional("wsrep_desync_count").unwrap_or(0),
        last_committed: status.number::<i128>("wsrep_last_committed")?.try_into().unwrap_or(0),
        cached_downto: status.parse_optional::<u64>("wsrep_local_cached_downto").filter(|oldest| *oldest < u64::MAX),
        gcache_bytes: options.get("gcache.size").and_then(|size| bytes(size)),
        recv_queue: status.number("wsrep_local_recv_queue")?,
        send_queue: status.number("wsrep_local_send_queue")?,
        recv_queue_limit: recv_queue_limit(&options, size),
        counters: counters(status)?,
        rates: Rates::default(),
        globals: globals(variables),
        provider_options: options,
        replicas: Err(not_checked()),
        follows: false,
        purge_can_stop: false,
        blockers: Err(not_checked()),
        lock_holders: Err(not_checked()),
        in_use: Vec::new(),
        activity: Err(not_checked()),
        client_sessions: Err(not_checked()),
        idle: Vec::new(),
        disk_free: Err(not_checked()),
        tmpdir_free: None,
        account: session.account().to_owned(),
        privileges: Err(not_checked()),
        grants: Vec::new(),
        round_trip: session.round_trip(),
    })
}

/// Everything about a node, with rates over `sample`.
pub(super) fn observe(session: &mut Session, sample: Duration) -> LocalBoxFuture<'_, Result<NodeFacts, ClusterError>> {
    Box::pin(async move {
        let began = Instant::now();
        let (variables, threads) = (settings_query(), activity::threads_query());
        session
            .send_ahead(&[
                STATUS,
                &variables,
                &threads,
                activity::METADATA_LOCKS,
                activity::OPEN_TABLES,
                DISKS,
                GRANTS,
                purge::VIRTUAL_INDEXES,
                filters::BINLOG_FILTERS_QUERY,
            ])
            .await?;
        let (first, mut variables) = (status(session).await?, settings(session).await?);
        let threads = activity::threads(session).await?;
        let locks = activity::metadata_locks(session).await?;
        let open_before = activity::open_tables(session).await?;
        let disks = disks::Disks::read(session).await?;
        let (privileges, grants) = privileges(session).await?;
        let purge_can_stop = purge::is_prone_to_stopping(session).await?;
        variables.values.extend(filters::read_binlog_filters(session).await?);
        let sorts_in = variables.get("innodb_tmpdir").filter(|it| !it.is_empty()).or(variables.get("tmpdir"));
        tokio::time::sleep(sample.saturating_sub(began.elapsed())).await;
        session.send_ahead(&[STATUS, activity::THREADS, activity::OPEN_TABLES]).await?;
        let last = status(session).await?;
        let seen = facts(session, &last, &variables)?;
        let rates = seen.counters.since(&counters(&first)?, began.elapsed().as_secs_f64());
        // A second look at the threads: between two rows of a write set an applier seems to rest.
        let mut glance = activity::glance(session).await?;
        glance.busy |= rates.received > 0.0;
        let mut open = open_before;
        for look in 0..MAX_OPEN_TABLE_POLLS {
            let Ok(tables) = &mut open else { break };
            // Where holders of locks are reported, one more look is enough.
            if look > 0 && (tables.is_empty() || locks.is_ok()) {
                break;
            }
            if look > 0 {
                tokio::time::sleep(OPEN_TABLE_POLL_INTERVAL).await;
            }
            match activity::open_tables(session).await? {
                Ok(now) => tables.intersect_with(&now),
                Err(why) => open = Err(why),
            }
        }
        // A client with short statements may have rested at each look at the threads so far.
        if !glance.busy && open.as_ref().is_ok_and(|tables| !tables.is_empty()) {
            glance.busy = activity::glance(session).await?.busy;
        }
        let sessions = activity::session_facts(&threads, &locks, open, &glance);
        Ok(NodeFacts {
            rates,
            replicas: sessions.replicas,
            blockers: sessions.blockers,
            lock_holders: sessions.lock_holders,
            in_use: sessions.in_use,
            activity: sessions.activity,
            client_sessions: sessions.client_sessions.map(|first| first.min(glance.clients)),
            idle: sessions.idle,
            follows: sessions.follows,
            purge_can_stop,
            disk_free: disks.holding(variables.get("datadir").unwrap_or_default()).map(|disk| disk.free),
            tmpdir_free: sorts_in.and_then(|folders| disks.least_free(folders)),
            privileges,
            grants,
            ..seen
        })
    })
}

/// What changes from moment to moment, over a sample of its own.
pub(super) async fn sample_rates_and_queue(
    session: &mut Session,
    sample: Duration,
) -> Result<(Rates, u64), ClusterError> {
    let began = Instant::now();
    let first = counters(&status(session).await?)?;
    tokio::time::sleep(sample).await;
    let second = status(session).await?;
    let rates = counters(&second)?.since(&first, began.elapsed().as_secs_f64());
    Ok((rates, second.number("wsrep_local_recv_queue")?))
}

async fn status(session: &mut Session) -> Result<Variables, ClusterError> {
    Ok(Variables { values: session.wsrep_status().await?.values, node: session.node().to_owned() })
}

fn counters(status: &Variables) -> Result<Counters, ClusterError> {
    Ok(Counters {
        flow_control_paused_ns: status.number("wsrep_flow_control_paused_ns")?,
        flow_control_sent: status.number("wsrep_flow_control_sent")?,
        replicated: status.number("wsrep_replicated")?,
        replicated_bytes: status.number("wsrep_replicated_bytes")?,
        received: status.number("wsrep_received")?,
        received_bytes: status.number("wsrep_received_bytes")?,
    })
}

/// `SHOW STATUS` or `SHOW VARIABLES`, by lower-case name.
struct Variables {
    node: String,
    values: BTreeMap<String, String>,
}

impl Variables {
    fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    fn text(&self, name: &str) -> Result<&str, ClusterError> {
        self.get(name).ok_or_else(|| self.unreadable(name))
    }

    fn number<T: std::str::FromStr>(&self, name: &str) -> Result<T, ClusterError> {
        self.text(name)?.parse().map_err(|_| self.unreadable(name))
    }

    fn parse_optional<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        self.get(name)?.parse().ok()
    }

    fn flag(&self, name: &str) -> Result<bool, ClusterError> {
        match self.text(name)? {
            "ON" | "1" => Ok(true),
            "OFF" | "0" => Ok(false),
            _ => Err(self.unreadable(name)),
        }
    }

    fn unreadable(&self, name: &str) -> ClusterError {
        let what = match self.get(name) {
            Some(value) => format!("{name} is {value:?}"),
            None => format!("{name} is missing"),
        };
        ClusterError::Shape { node: self.node.clone(), what }
    }
}

fn globals(variables: &Variables) -> BTreeMap<String, String> {
    let wanted = |name: &str| {
        let is_listed = GLOBALS.contains(&name) || Filters::VARIABLES.contains(&name);
        (name.starts_with("wsrep_") || name.starts_with("innodb_") || is_listed) && !EXCLUDED_VARIABLES.contains(&name)
    };
    variables
        .values
        .iter()
        .filter(|(name, _)| wanted(name))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

/// `4.23(rXXXX)` is what the provider calls the release that its makers call 26.4.23.
fn provider_version(text: &str) -> String {
    let bare = text.split('(').next().unwrap_or(text).trim();
    if bare.starts_with("4.") { format!("26.{bare}") } else { bare.to_owned() }
}

/// `128M` in bytes.
fn bytes(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let factor = match text[digits.len()..].to_ascii_uppercase().as_str() {
        "" => 1,
        "K" => 1 << 10,
        "M" => 1 << 20,
        "G" => 1 << 30,
        "T" => 1 << 40,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(factor)
}

/// The length of the receive queue at which this node pauses the cluster: `gcs.fc_limit`, times the square root of the
/// number of members unless there is a single writer (galera, gcs/src/gcs.cpp).
#[allow(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "small numbers"
)]
fn recv_queue_limit(options: &BTreeMap<String, String>, members: u64) -> Option<u64> {
    let limit: f64 = options.get("gcs.fc_limit")?.parse().ok()?;
    let single = ["gcs.fc_single_primary", "gcs.fc_master_slave"]
        .iter()
        .any(|name| options.get(*name).is_some_and(|value| matches!(value.as_str(), "yes" | "YES" | "1" | "true")));
    Some(if single { limit as u64 } else { (limit * (members.max(1) as f64).sqrt()) as u64 })
}

/// The account's privileges on `*.*`, and what it may do on single databases and tables.
async fn privileges(session: &mut Session) -> Result<(Seen<BTreeSet<String>>, Vec<Grant>), ClusterError> {
    let rows = match session.query(GRANTS).await {
        Ok(rows) => rows,
        Err(error @ ClusterError::Server { .. }) => return Ok((Err(unseen(&error)), Vec::new())),
        Err(error) => return Err(error),
    };
    let mut everywhere = BTreeSet::new();
    let mut grants = Vec::new();
    for row in rows.iter() {
        let line: String = row.get(0)?;
        match Grant::read(&line) {
            Some(grant) if grant.database.is_none() => everywhere.extend(grant.privileges),
            other => grants.extend(other),
        }
    }
    Ok((Ok(everywhere), grants))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_the_provider_writes() {
        let options =
            provider_options("gcs.fc_limit = 16; gcs.fc_single_primary = no; gcache.size = 128M; pc.weight = 2; ");
        assert_eq!(recv_queue_limit(&options, 3), Some(27));
        let sizes =
            [("128M", Some(128 << 20)), ("134217728", Some(1 << 27)), ("1k", Some(1024)), ("", None), ("M", None)];
        for (text, expected) in sizes {
            assert_eq!(bytes(text), expected, "{text}");
        }
        assert_eq!(options["pc.weight"], "2");
        assert_eq!(provider_version("4.23(rXXXX)"), "26.4.23");
        assert_eq!(provider_version("26.4.27(r1)"), "26.4.27");
    }
}
