//! Reads the state of a node during a run: its provider, its schema, and what it is busy with.

use std::collections::BTreeMap;

use super::fingerprint::{Objects, fingerprint_of};
use super::process_list::{EXECUTING, RunningStatement};
use crate::cluster::{ClusterError, Connector, Node, Session, snapshot, snapshot_queries};
use crate::plan::check::names;
use crate::retry::{Backoff, retry};
use crate::verify::SchemaSnapshot;
use crate::wsrep_status;

/// The Galera status and settings of a node, read in one round trip.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Provider {
    pub(crate) state: u64,
    pub(crate) desync: bool,
    pub(crate) desync_count: u64,
    pub(crate) last_committed: u64,
    pub(crate) recv_queue: u64,
    pub(crate) aborted: u64,
    pub(crate) ready: bool,
    pub(crate) primary: bool,
    pub(crate) cluster_size: u64,
    pub(crate) cluster_uuid: String,
    pub(crate) conversions: String,
    pub(crate) osu_method: String,
    pub(crate) has_read_only: bool,
}

const SETTINGS: &str =
    "SELECT @@GLOBAL.wsrep_desync, @@GLOBAL.slave_type_conversions, @@GLOBAL.wsrep_OSU_method, @@GLOBAL.read_only";

pub(crate) async fn provider(session: &mut Session) -> Result<Provider, ClusterError> {
    session.send_ahead(&[SETTINGS, wsrep_status::QUERY]).await?;
    read_provider(session).await
}

async fn read_provider(session: &mut Session) -> Result<Provider, ClusterError> {
    let (variables, status) = (session.query(SETTINGS).await?, session.wsrep_status().await?);
    let row = variables.first();
    let variable = |column: usize| -> Result<String, ClusterError> {
        Ok(row.map(|row| row.get::<Option<String>>(column)).transpose()?.flatten().unwrap_or_default())
    };
    Ok(Provider {
        state: status.number("wsrep_local_state"),
        desync: matches!(variable(0)?.as_str(), "1" | "ON"),
        desync_count: status.number("wsrep_desync_count"),
        last_committed: status.number("wsrep_last_committed"),
        recv_queue: status.number("wsrep_local_recv_queue"),
        aborted: status.aborted_transactions(),
        ready: status.is_ready(),
        primary: status.text("wsrep_cluster_status") == "Primary",
        cluster_size: status.number("wsrep_cluster_size"),
        cluster_uuid: status.text("wsrep_cluster_state_uuid").to_owned(),
        conversions: variable(1)?,
        osu_method: variable(2)?,
        has_read_only: !matches!(variable(3)?.as_str(), "0" | "OFF"),
    })
}

/// Sets `wsrep_desync`, and reads it back.
pub(crate) async fn set_desync(session: &mut Session, on: bool) -> Result<(), ClusterError> {
    let word = if on { "ON" } else { "OFF" };
    session.query_all(&format!("SET GLOBAL wsrep_desync = {word}")).await?;
    let is_set = |now: &Provider| now.desync == on && (!on || now.desync_count > 0);
    // Sessions share the provider's status (see `wsrep_status`), so one answer may be older than its query.
    let now = retry!(wsrep_status::RETRIES, Backoff::Steady(20), provider(session).await?, now if !is_set(now));
    if !is_set(&now) {
        return Err(ClusterError::Unsupported(format!(
            "Node {} accepted wsrep_desync={word}, but shows another value.",
            session.node()
        )));
    }
    Ok(())
}

/// A DDL statement that another session is running on the pass's tables.
pub(crate) struct Busy {
    pub(crate) text: String,
    /// Whether an applier thread runs it, having received it from another node.
    pub(crate) applied: bool,
}

/// The user of the threads that apply what other nodes have written.
const APPLIER: &str = "system user";

/// A SQL condition on the process list that matches DDL, or statements that begin with one of `words`. Leading comments and SET
/// STATEMENT .. FOR are skipped.
pub(crate) fn ddl_condition_or(words: &[&str]) -> String {
    const DDL_VERBS: &str = "alter|create|drop|rename|optimize|truncate|repair";
    const STATEMENT_PREFIX_PATTERN: &str =
        "[[:space:]]|/[*].*?[*]/|/[*]M?![0-9]*|set[[:space:]]+statement[[:space:]].*?[[:space:]]for[[:space:]]";
    let words: String = words.iter().map(|word| format!("|{word}")).collect();
    format!("INFO REGEXP '(?s)^({STATEMENT_PREFIX_PATTERN})*({DDL_VERBS}{words})[[:space:]]'")
}

/// The query for DDL that other sessions are running. An applier that works on a TOI statement shows its text and the command
/// `Sleep` (seen on 10.11.19). One that has not reached it shows nothing.
fn running_ddl_query() -> String {
    RunningStatement::query(&format!("({EXECUTING} OR USER = '{APPLIER}') AND {}", ddl_condition_or(&[])))
}

async fn running_ddl_on(session: &mut Session, objects: &Objects) -> Result<Option<Busy>, ClusterError> {
    let running = RunningStatement::read(session, &running_ddl_query()).await?;
    let on_objects = running.iter().find(|it| objects.tables.iter().any(|table| names(&it.sql, &table.table)));
    Ok(on_objects.map(|it| Busy { text: format!("{} is running.", it.describe()), applied: it.user == APPLIER }))
}

/// One node's part of a survey: its Galera status, schema fingerprint and running DDL.
pub(crate) struct Look {
    pub(crate) provider: Provider,
    pub(crate) schema: String,
    /// The definitions from which the fingerprint `schema` was computed.
    pub(crate) definitions: SchemaSnapshot,
    pub(crate) busy: Option<Busy>,
    /// Why the node blocks the pass: a value that may not fit both schemas, or a table that differs from the plan.
    pub(crate) obstacle: Option<String>,
}

impl Look {
    /// Whether the node is stuck after rejoining while desynced. It accepts no statements until `wsrep_desync` is OFF (seen on
    /// 10.11.19), and no DDL runs there that this would disturb.
    pub(crate) fn is_stuck_desynced(&self) -> bool {
        self.provider.desync && !self.provider.ready && self.busy.is_none()
    }
}

pub(crate) async fn read_node(
    observer: &mut Option<Session>,
    connector: &Connector,
    node: &Node,
    objects: &Objects,
) -> Result<Look, ClusterError> {
    if !observer.as_ref().is_some_and(Session::is_usable) {
        *observer = Some(connector.observer(node).await?);
    }
    let Some(session) = observer else { return Err(ClusterError::Unusable { node: node.name.clone() }) };
    let mut queries = vec![SETTINGS.to_owned(), wsrep_status::QUERY.to_owned(), running_ddl_query()];
    queries.extend(snapshot_queries(&objects.scope));
    session.send_ahead(&queries.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    let provider = read_provider(session).await?;
    if !provider.primary {
        let text = format!("Node {} has lost the other nodes (wsrep_cluster_status).", node.name);
        return Err(ClusterError::Unsupported(text));
    }
    // Read the process list first: a statement that ends in between then shows either as running or in the definitions.
    let (busy, definitions) = (running_ddl_on(session, objects).await?, snapshot(session, &objects.scope).await?);
    let schema = fingerprint_of(definitions.clone(), objects, session.node())?;
    Ok(Look { provider, schema, definitions, busy, obstacle: None })
}

/// Picks one node for each distinct schema, preferring nodes that are Synced.
pub(crate) fn one_node_per_schema(looks: &[Result<Look, ClusterError>]) -> Vec<usize> {
    let level = |look: &Look| look.provider.state == 4 && !look.provider.desync;
    let mut chosen: BTreeMap<&str, usize> = BTreeMap::new();
    for (node, look) in looks.iter().enumerate() {
        let Ok(look) = look else { continue };
        let at = chosen.entry(&look.schema).or_insert(node);
        if level(look) && !looks[*at].as_ref().is_ok_and(level) {
            *at = node;
        }
    }
    chosen.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_node_of_each_schema_answers_for_its_rows() {
        let node = |schema: &str, state| {
            let provider = Provider { state, desync: state != 4, ..Provider::default() };
            Ok(Look {
                provider,
                schema: schema.into(),
                definitions: SchemaSnapshot::default(),
                busy: None,
                obstacle: None,
            })
        };
        let away = || Err(ClusterError::Unusable { node: "n2".into() });
        for (looks, asked) in [
            (vec![node("old", 4), node("old", 4), node("old", 4)], vec![0]),
            (vec![node("new", 4), node("old", 4), node("old", 4)], vec![0, 1]),
            // A Synced node is preferred, but a desynced one is better than none.
            (vec![node("old", 2), node("old", 4), node("new", 2)], vec![1, 2]),
            (vec![node("old", 4), away(), node("new", 4)], vec![0, 2]),
            (vec![away()], vec![]),
        ] {
            let mut found = one_node_per_schema(&looks);
            found.sort_unstable();
            assert_eq!(found, asked);
        }
    }
}
