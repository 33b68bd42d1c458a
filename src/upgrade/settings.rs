//! What an upgrade must leave as it was: a node's own settings, before and after.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::plan::facts::NodeFacts;

/// A setting of a node that is not what it was before the upgrade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SettingChange {
    /// The variable, or `wsrep_provider_options: name`.
    pub name: String,
    /// The value before the node was stopped; `None` when the setting did not exist.
    pub before: Option<String>,
    /// The current value; `None` when the setting no longer exists.
    pub after: Option<String>,
}

/// Settings that a version step may change without anybody's doing.
const EXPECTED: &[&str] = &["wsrep_provider", "wsrep_start_position", "wsrep_cluster_address"];

/// Settings outside of `wsrep_*` that must survive an upgrade: with another value a node judges statements, or
/// encodes rows, unlike the others.
const OTHERS: &[&str] = &[
    "binlog_format",
    "binlog_row_image",
    "character_set_server",
    "collation_server",
    "default_storage_engine",
    "innodb_default_row_format",
    "innodb_file_per_table",
    "innodb_strict_mode",
    "lower_case_table_names",
    "slave_type_conversions",
    "sql_mode",
    "server_id",
    "log_bin",
    "gtid_domain_id",
];

/// The provider's options that must survive.
const PROVIDER: &[&str] = &["gcache.size", "pc.weight", "gcs.sync_donor", "gmcast.segment", "pc.ignore_sb"];

/// Where a server keeps things, needed while it does not answer.
const PLACES: &[&str] = &["datadir", "log_error", "pid_file"];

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
        let wanted = |name: &str| is_watched(name) || PLACES.contains(&name);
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
            let options = PROVIDER.iter().filter_map(|name| {
                let value = it.provider_options.get(*name)?;
                Some((format!("wsrep_provider_options: {name}"), value.clone()))
            });
            variables.map(|(name, value)| (name.clone(), value.clone())).chain(options).collect()
        };
        let (before, after) = (watched(self), watched(now));
        let mut names: Vec<&String> = before.keys().chain(after.keys()).collect();
        names.sort_unstable();
        names.dedup();
        let differ = names.into_iter().filter(|name| before.get(*name) != after.get(*name));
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
    name.starts_with("wsrep_") && !name.starts_with("wsrep_provider_") && !EXPECTED.contains(&name)
        || OTHERS.contains(&name)
}

/// What differs between two readings of all variables, one phrase each. Left out is what moves by itself, or by the run.
pub(crate) fn changed_variables(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> Vec<String> {
    const MOVING: &[&str] = &[
        "auto_increment_increment",
        "auto_increment_offset",
        "gtid_binlog_pos",
        "gtid_binlog_state",
        "gtid_current_pos",
        "gtid_slave_pos",
        "wsrep_start_position",
        "evs.join_retrans_period",
        "evs.keepalive_period",
        "pc.wait_prim",
        "evs.causal_keepalive_period",
    ];
    let with_options = |variables: &BTreeMap<String, String>| -> BTreeMap<String, String> {
        let options = variables.get("wsrep_provider_options").into_iter().flat_map(|all| all.split(';'));
        let options = options
            .filter_map(|option| option.split_once('='))
            .map(|(name, value)| (name.trim().into(), value.trim().into()));
        variables.clone().into_iter().filter(|(name, _)| !name.starts_with("wsrep_provider_")).chain(options).collect()
    };
    let (before, after) = (with_options(before), with_options(after));
    let phrase = |(name, now): (&String, &String)| {
        let then = before.get(name).filter(|then| *then != now && !MOVING.contains(&name.as_str()))?;
        let is_secret = ["password", "auth", "secret", "token", "filekey"].iter().any(|word| name.contains(word));
        Some(if is_secret { name.clone() } else { format!("{name} from `{then}` to `{now}`") })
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
        assert_eq!(names, ["wsrep_mode", "wsrep_provider_options: pc.weight", "wsrep_slave_threads"]);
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
