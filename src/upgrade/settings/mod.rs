//! What an upgrade must leave as it was: a node's own settings, before and after.

pub(super) mod checks;
mod next_start;
mod values;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::plan::facts::{NodeFacts, provider_options};
pub(crate) use next_start::{NextStart, Variable};

/// A setting of a node that its restart changes. A value is `None` if it is unknown or secret, or does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingChange {
    /// The variable, or the provider's option.
    pub name: String,
    pub before: Option<String>,
    pub after: Option<String>,
}

impl SettingChange {
    /// Whether the node would judge statements, encode rows or vote in another way.
    pub(crate) fn matters_to_cluster(&self) -> bool {
        is_watched(&self.name) || WATCHED_PROVIDER_OPTIONS.contains(&self.name.as_str())
    }

    pub(crate) fn loses_read_only(&self) -> bool {
        self.name == "read_only" && self.before.as_deref().is_some_and(|before| before != "OFF")
    }
}

impl fmt::Display for SettingChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.before, &self.after) {
            (Some(before), Some(after)) => write!(f, "{} from `{before}` to `{after}`", self.name),
            (Some(before), None) => write!(f, "{} (now `{before}`)", self.name),
            (None, _) => write!(f, "{}", self.name),
        }
    }
}

/// Settings that a version step may change without anybody's doing.
const EXPECTED_TO_CHANGE: &[&str] = &["wsrep_provider", "wsrep_start_position", "wsrep_cluster_address"];

/// Settings outside of `wsrep_*` that must survive an upgrade: with another value a node judges statements, or
/// encodes rows, unlike the others.
const WATCHED_NON_WSREP_VARIABLES: &[&str] = &[
    "binlog_format",
    "binlog_row_image",
    "character_set_server",
    "collation_server",
    "default_storage_engine",
    "innodb_default_row_format",
    "innodb_file_per_table",
    "innodb_strict_mode",
    "lower_case_table_names",
    "read_only",
    "slave_type_conversions",
    "sql_mode",
    "server_id",
    "log_bin",
    "gtid_domain_id",
];

/// The provider's options that must survive.
const WATCHED_PROVIDER_OPTIONS: &[&str] =
    &["gcache.size", "pc.weight", "gcs.sync_donor", "gmcast.segment", "pc.ignore_sb"];

/// Where a server keeps things, needed while it does not answer.
const PATH_VARIABLES: &[&str] = &["datadir", "log_error", "pid_file"];

/// A node's own settings, as the journal keeps them while the node is away.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnSettings {
    /// Variables, by lower-case name.
    variables: BTreeMap<String, String>,
    /// `wsrep_provider_options`, key by key.
    pub provider_options: BTreeMap<String, String>,
}

impl OwnSettings {
    /// Extracts the node's settings that an upgrade must preserve, and where the server keeps its files.
    pub(crate) fn of(facts: &NodeFacts) -> Self {
        let wanted = |name: &str| is_watched(name) || PATH_VARIABLES.contains(&name);
        let variables = facts.globals.iter().filter(|(name, _)| wanted(name));
        Self {
            variables: variables.map(|(name, value)| (name.clone(), value.clone())).collect(),
            provider_options: facts.provider_options.clone(),
        }
    }

    /// The path of one of the server's files, such as `log_error`; empty where the server has none.
    pub(crate) fn file(&self, variable: &str) -> Option<String> {
        let file = self.variables.get(variable)?;
        match self.variables.get("datadir") {
            Some(data) if !file.is_empty() && !file.starts_with('/') => {
                Some(format!("{}/{file}", data.trim_end_matches('/')))
            }
            _ => Some(file.clone()),
        }
    }

    /// What differs now. Variables that only one of the versions knows are reported as well, with the other side empty.
    pub(crate) fn changes(&self, now: &Self) -> Vec<SettingChange> {
        let watched = |it: &Self| -> BTreeMap<String, String> {
            let variables = it.variables.iter().filter(|(name, _)| is_watched(name));
            let options = WATCHED_PROVIDER_OPTIONS.iter().filter_map(|name| {
                let value = it.provider_options.get(*name)?;
                Some(((*name).to_owned(), value.clone()))
            });
            variables.map(|(name, value)| (name.clone(), value.clone())).chain(options).collect()
        };
        let (before, after) = (watched(self), watched(now));
        let mut names: Vec<&String> = before.keys().chain(after.keys()).collect();
        names.sort_unstable();
        names.dedup();
        let differ = names.into_iter().filter(|name| match (before.get(*name), after.get(*name)) {
            (Some(before), Some(after)) => !values::is_same(name, before, after),
            _ => true,
        });
        differ
            .map(|name| SettingChange {
                name: name.clone(),
                before: before.get(name).cloned(),
                after: after.get(name).cloned(),
            })
            .collect()
    }
}

fn is_watched(name: &str) -> bool {
    // From 11.4 on a plugin may show each option of the provider as a variable.
    name.starts_with("wsrep_") && !name.starts_with("wsrep_provider_") && !EXPECTED_TO_CHANGE.contains(&name)
        || WATCHED_NON_WSREP_VARIABLES.contains(&name)
}

/// What changes by itself, or by the run.
const VOLATILE_VARIABLES: &[&str] = &[
    "auto_increment_increment",
    "auto_increment_offset",
    "gtid_binlog_pos",
    "gtid_binlog_state",
    "gtid_current_pos",
    "gtid_slave_pos",
    "version",
    "version_source_revision",
    "wsrep_start_position",
    "evs.join_retrans_period",
    "evs.keepalive_period",
    "pc.wait_prim",
    "evs.causal_keepalive_period",
];

/// What the run sets until the node has caught up.
const HELD_VARIABLES: [&str; 2] = ["event_scheduler", "skip_slave_start"];

/// Whether a value may hold a password. A command or an SQL text may.
fn is_secret(name: &str) -> bool {
    let words = ["password", "passphrase", "auth", "secret", "token", "filekey", "_cmd", "init_connect", "init_slave"];
    words.iter().any(|word| name.contains(word))
}

/// What differs between two readings of all variables, one phrase each. Left out is what moves by itself, or by the run.
pub(crate) fn changed_variables(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> Vec<String> {
    let with_options = |variables: &BTreeMap<String, String>| -> BTreeMap<String, String> {
        let options = provider_options(variables.get("wsrep_provider_options").map_or("", String::as_str));
        variables.clone().into_iter().filter(|(name, _)| !name.starts_with("wsrep_provider_")).chain(options).collect()
    };
    let (before, after) = (with_options(before), with_options(after));
    let phrase = |(name, now): (&String, &String)| {
        let is_own = VOLATILE_VARIABLES.contains(&name.as_str()) || HELD_VARIABLES.contains(&name.as_str());
        let then = before.get(name).filter(|then| *then != now && !is_own)?;
        let shown = |value: &String| (!is_secret(name)).then(|| value.clone());
        Some(SettingChange { name: name.clone(), before: shown(then), after: shown(now) }.to_string())
    };
    after.iter().filter_map(phrase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::facts::healthy;

    fn settings(variables: &[(&str, &str)], weight: &str) -> OwnSettings {
        let mut facts = healthy("n1").facts.unwrap();
        facts.globals = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        facts.provider_options = [("pc.weight".to_owned(), weight.to_owned())].into();
        OwnSettings::of(&facts)
    }

    #[test]
    fn a_changed_setting_is_seen_and_a_new_path_is_not() {
        let before = settings(&[("wsrep_slave_threads", "4"), ("wsrep_provider", "/old.so"), ("datadir", "/a")], "1");
        let after = settings(
            &[("wsrep_slave_threads", "1"), ("wsrep_provider", "/new.so"), ("datadir", "/b"), ("wsrep_mode", "")],
            "2",
        );
        let names: Vec<String> = before.changes(&after).into_iter().map(|found| found.name).collect();
        assert_eq!(names, ["pc.weight", "wsrep_mode", "wsrep_slave_threads"]);
    }

    #[test]
    fn a_restart_shows_what_has_changed_and_no_secret() {
        let variables = |number: u8| -> BTreeMap<String, String> {
            let options = format!("evs.keepalive_period = PT{number}S; gcache.size = {number}G; pc.weight = 1");
            let plain = ["gtid_binlog_pos", "max_connections", "report_password"]
                .map(|name| (name.to_owned(), number.to_string()));
            plain.into_iter().chain([("wsrep_provider_options".to_owned(), options)]).collect()
        };
        assert_eq!(
            changed_variables(&variables(1), &variables(2)),
            ["gcache.size from `1G` to `2G`", "max_connections from `1` to `2`", "report_password"]
        );
    }

    #[test]
    fn files_are_found_below_the_data() {
        let own = settings(&[("datadir", "/data/"), ("log_error", "./err.log"), ("pid_file", "/run/x.pid")], "1");
        assert_eq!(own.file("log_error").as_deref(), Some("/data/./err.log"));
        assert_eq!(own.file("pid_file").as_deref(), Some("/run/x.pid"));
        assert_eq!(settings(&[("datadir", "/data"), ("log_error", "")], "1").file("log_error").as_deref(), Some(""));
    }
}
