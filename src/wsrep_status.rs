//! A node's Galera status, and how to tell that the server has garbled it.
//!
//! The server lists the provider's variables through one array for all sessions, which points into the memory of the
//! session that asked last (`sql/wsrep_var.cc`). When that session ends, as a health check does, the others read freed
//! memory: names and values come as random bytes (seen on 10.11.19). A query for one variable then merely finds no row.
//! So the status is always read in full, where the damage shows, and is read again if it is garbled.

use std::collections::BTreeMap;

/// The session's status has the same Galera values as the global one, and spares summing over all sessions.
pub const QUERY: &str = "SHOW SESSION STATUS LIKE 'wsrep%'";

/// How often a garbled status is read again. What looks odd every time is no accident, and is taken as it is.
pub(crate) const RETRIES: u32 = 5;

/// The numbers that decisions rest on. A loaded provider lists them in every state.
const REQUIRED_NUMERIC_VARIABLES: &[&str] = &[
    "wsrep_flow_control_paused_ns",
    "wsrep_flow_control_sent",
    "wsrep_last_committed",
    "wsrep_local_recv_queue",
    "wsrep_local_send_queue",
    "wsrep_local_state",
    "wsrep_protocol_version",
    "wsrep_received",
    "wsrep_received_bytes",
    "wsrep_replicated",
    "wsrep_replicated_bytes",
];

/// The length of a UUID as text.
const UUID_LENGTH: usize = 36;

/// One answer to [`QUERY`].
#[derive(Debug)]
pub struct WsrepStatus {
    /// The values, by lower-case name.
    pub values: BTreeMap<String, String>,
    rows: usize,
}

impl WsrepStatus {
    pub(crate) fn new(rows: Vec<(String, String)>) -> Self {
        Self { rows: rows.len(), values: rows.into_iter().map(|(name, value)| (name.to_lowercase(), value)).collect() }
    }

    /// A value as text; empty if the node does not list it.
    pub fn text(&self, name: &str) -> &str {
        self.values.get(name).map_or("", String::as_str)
    }

    /// A value as a number. A node outside the cluster leaves some out and says -1 for others: both count as 0.
    pub fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }

    /// How many of the node's transactions have lost against DDL or another node's write since it started.
    pub(crate) fn aborted_transactions(&self) -> u64 {
        self.number("wsrep_local_bf_aborts") + self.number("wsrep_local_cert_failures")
    }

    pub fn is_synced(&self) -> bool {
        self.number("wsrep_local_state") == 4
    }

    /// Whether the node takes statements. It is Synced a moment earlier, and until then refuses them with error 1047.
    pub fn is_ready(&self) -> bool {
        self.text("wsrep_ready") == "ON"
    }

    pub(crate) fn is_garbled(&self) -> bool {
        // The provider's name is one of the server's own variables, which do not pass through the shared array.
        if matches!(self.text("wsrep_provider_name"), "" | "none") {
            return false;
        }
        self.values.len() < self.rows
            || REQUIRED_NUMERIC_VARIABLES.iter().any(|name| self.text(name).parse::<i64>().is_err())
            || self.values.iter().any(|(name, value)| !is_well_formed(name, value))
    }
}

fn is_well_formed(name: &str, value: &str) -> bool {
    let is_word = name.len() >= "wsrep_ready".len() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    // The server sends `?` for bytes that are no text.
    let is_text = value.chars().all(|c| matches!(c, ' '..='~') && c != '?');
    is_word && is_text && (!name.ends_with("_uuid") || value.len() == UUID_LENGTH)
}

#[cfg(test)]
mod tests {
    use super::*;

    const UUID: &str = "222af1fd-0526-11f2-acd1-3b2c3dac253c";

    /// A status in which `row` stands in the place of the variable `replaced`.
    fn status(replaced: &str, row: (&str, &str)) -> WsrepStatus {
        let mut rows = vec![("wsrep_provider_name", "Galera"), ("wsrep_gcomm_uuid", UUID), ("wsrep_desync_count", "1")];
        rows.extend(REQUIRED_NUMERIC_VARIABLES.iter().map(|name| (*name, "4")));
        rows.retain(|(name, _)| *name != replaced);
        rows.push(row);
        WsrepStatus::new(rows.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn freed_memory_is_noticed_in_names_and_in_values() {
        for (replaced, row) in [
            ("wsrep_desync_count", ("wsrep_", "1")),
            ("wsrep_desync_count", ("wsrep_?s", "1")),
            ("wsrep_desync_count", ("wsrep_\u{1f}sa??w", "1")),
            ("wsrep_desync_count", ("wsrep_received", "1")),
            ("wsrep_desync_count", ("wsrep_desync_count", "~a???w")),
            ("wsrep_local_recv_queue", ("wsrep_another_word", "90")),
            ("wsrep_last_committed", ("wsrep_last_committed", "")),
            ("wsrep_gcomm_uuid", ("wsrep_gcomm_uuid", "aw")),
        ] {
            assert!(status(replaced, row).is_garbled(), "{row:?}");
        }
    }

    #[test]
    fn a_node_outside_the_cluster_is_not_garbled() {
        let outside = status("wsrep_last_committed", ("WSREP_LAST_COMMITTED", "-1"));
        assert!(!outside.is_garbled());
        assert_eq!(outside.number("wsrep_last_committed"), 0);
        assert!(!status("wsrep_desync_count", ("wsrep_evs_delayed", "")).is_garbled());
        assert!(!WsrepStatus::new(vec![("wsrep".into(), "0".into())]).is_garbled());
    }
}
