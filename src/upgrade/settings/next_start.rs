//! What a node's next start will do: its running values, held against what its option files give.

use std::collections::{BTreeMap, BTreeSet};

use super::values::{is_same, provider_default};
use super::{SettingChange, VOLATILE_VARIABLES, is_secret, is_watched};
use crate::plan::facts::provider_options;
use crate::upgrade::timers::{is_off, is_shortened};

/// Variables whose option has another name. The server does not note where their values come from.
const OPTION_OF: [(&str, &str); 3] = [
    ("time_zone", "default_time_zone"),
    ("tx_isolation", "transaction_isolation"),
    ("tx_read_only", "transaction_read_only"),
];

/// Options of which `--help` does not show what the files say (seen on 10.5.29, 10.11.19 and 11.8.10).
const OPTIONS_MISREPORTED_BY_HELP: [&str; 2] = ["datadir", "slave_parallel_mode"];

/// A global variable of a running server.
#[derive(Clone, Debug)]
pub(crate) struct Variable {
    pub name: String,
    pub value: String,
    /// `GLOBAL_VALUE_ORIGIN`, which is `SQL` after SET GLOBAL.
    pub origin: String,
    pub default: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NextStart {
    pub changes: Vec<SettingChange>,
    /// Why the server would not stop, start or join.
    pub obstacles: Vec<String>,
    /// What the installed server says against the options. Another version may take them.
    pub rejected: Vec<String>,
    /// Why the option files could not be read. `changes` then has only what SET GLOBAL has set.
    pub unknown: Option<String>,
    /// The provider options that the files name.
    pub provider_options: BTreeMap<String, String>,
    /// They are not those that the provider runs with.
    pub changes_provider: bool,
    /// Those of the options which switch Galera on that the files set.
    pub galera_options: Vec<String>,
    /// The variables and arguments by which the server has chosen its option files.
    pub choosers: Vec<String>,
    /// The unit does not pass `MYSQLD_OPTS` to the server, as in openSUSE.
    pub ignores_join_options: bool,
    /// What on the host can get in the run's way.
    pub warnings: Vec<String>,
    /// The options that the files name without `loose`, so that a server which lacks one does not start.
    pub strict_options: BTreeSet<String>,
    /// The files have `skip_slave_start`.
    pub skips_replication: bool,
    /// The last folder from which the server reads option files, if the run can write there.
    pub option_folder: Option<String>,
}

#[derive(Default)]
struct Files<'a> {
    written: BTreeMap<&'a str, Vec<&'a str>>,
    /// By option: the value that the server makes of the files and its defaults.
    parsed: BTreeMap<String, &'a str>,
}

impl NextStart {
    /// `printed` is the answer of `inspect.sh` on the node's host.
    pub(crate) fn of(running: &[Variable], printed: &str) -> Self {
        let (mut next, mut files) = (Self::default(), Files::default());
        for (kind, text) in printed.lines().filter_map(|line| line.split_once(' ')) {
            match kind {
                "obstacle" => next.obstacles.push(text.to_owned()),
                "rejected" => next.rejected.push(text.to_owned()),
                "unknown" => next.unknown = Some(text.to_owned()),
                "chooser" => next.choosers.push(text.to_owned()),
                "ignored" => next.ignores_join_options = true,
                "warning" => next.warnings.push(text.to_owned()),
                "strict" => drop(next.strict_options.insert(text.to_owned())),
                "folder" => next.option_folder = Some(text.to_owned()),
                "option" => {
                    let (name, value) = text.split_once('=').unwrap_or((text, "ON"));
                    files.written.entry(name).or_default().push(value);
                }
                "value" => {
                    let (name, value) = text.split_once(' ').unwrap_or((text, ""));
                    let value = match value.trim() {
                        "(No default value)" => "",
                        "TRUE" => "ON",
                        "FALSE" => "OFF",
                        value => value,
                    };
                    files.parsed.insert(name.to_lowercase().replace('-', "_"), value);
                }
                _ => {}
            }
        }
        for name in ["wsrep_on", "wsrep_provider", "wsrep_cluster_address"] {
            let value = files.written.get(name).and_then(|all| all.last());
            if value.is_some_and(|value| !is_off(value) && !["", "none"].contains(value)) {
                next.galera_options.push(name.to_owned());
            }
        }
        let compared = running.iter().filter(|it| !VOLATILE_VARIABLES.contains(&it.name.as_str()));
        let compared = compared.filter(|it| !it.name.starts_with("wsrep_provider_"));
        // The run restores a scheduler that SET GLOBAL has switched.
        let compared = compared.filter(|it| it.name != "event_scheduler" || it.origin != "SQL");
        next.skips_replication = files.value("skip_slave_start") == "ON";
        if files.parsed.is_empty() {
            next.unknown.get_or_insert_with(|| "the server does not list its options".to_owned());
            let set = compared.filter(|it| it.origin == "SQL" && !is_same(&it.name, &it.value, &it.default));
            next.changes = set.map(|it| change(&it.name, Some(&it.value), None)).collect();
            return next;
        }
        next.changes = compared.filter_map(|variable| files.change_of(variable)).collect();
        next.provider_options = provider_options(files.value("wsrep_provider_options"));
        let now = running.iter().find(|it| it.name == "wsrep_provider_options");
        let of_server = next.changes.len();
        next.compare_provider(&provider_options(now.map_or("", |it| &it.value)));
        let is_malformed = |option: &str| !option.trim().is_empty() && !option.contains('=');
        next.changes_provider =
            next.changes.len() > of_server || files.value("wsrep_provider_options").split(';').any(is_malformed);
        next.obstacles.extend(files.why_it_would_not_join().map(|why| format!("its option files {why}")));
        if files.parsed.get("wsrep_provider").is_some_and(|library| ["", "none"].contains(library)) {
            next.obstacles.push("its option files name no `wsrep_provider`".to_owned());
        }
        for name in ["wsrep_on", "wsrep_cluster_name"] {
            let changed = next.changes.iter().filter(|change| change.name == name);
            next.obstacles.extend(changed.map(|change| format!("it would not join after a change of {change}")));
        }
        next
    }

    /// Adds an obstacle if the server would no longer listen where its clients reach it: at one of these names and addresses.
    pub(crate) fn require_listener_at(&mut self, hosts: &[String]) {
        let is_reached =
            |bound: &str| ["", "*", "0.0.0.0", "::"].contains(&bound) || hosts.iter().any(|it| it == bound);
        let cuts_off = |change: &&SettingChange| match (change.name.as_str(), change.after.as_deref()) {
            ("bind_address", Some(after)) => !after.split(',').map(str::trim).any(is_reached),
            ("skip_networking", Some("ON")) | ("port", Some(_)) => true,
            _ => false,
        };
        let cut = self.changes.iter().filter(cuts_off);
        self.obstacles.extend(cut.map(|change| format!("no client would reach it after a change of {change}")));
    }

    fn compare_provider(&mut self, running: &BTreeMap<String, String>) {
        for (name, now) in running {
            let after = match self.provider_options.get(name) {
                Some(written) => Some(written.as_str()),
                None if is_shortened(name, now) => None,
                None => provider_default(name),
            };
            if after.is_some_and(|after| !is_same(name, now, after)) {
                self.changes.push(change(name, Some(now), after));
            }
        }
        let added = self.provider_options.iter().filter(|(name, _)| !running.contains_key(*name));
        self.changes.extend(added.map(|(name, after)| change(name, Some(""), Some(after))));
    }
}

impl Files<'_> {
    fn value(&self, option: &str) -> &str {
        self.parsed.get(option).copied().unwrap_or_default()
    }

    fn change_of(&self, variable: &Variable) -> Option<SettingChange> {
        let name = variable.name.as_str();
        let option = OPTION_OF.iter().find(|(it, _)| *it == name).map_or(name, |(_, option)| option);
        let is_set = variable.origin == "SQL";
        if is_secret(name) && !self.parsed.contains_key(option) {
            return is_set.then(|| change(name, None, None));
        }
        let spellings = ["", "skip_", "enable_", "disable_"].map(|prefix| format!("{prefix}{option}"));
        let is_written = spellings.iter().any(|spelling| self.written.contains_key(spelling.as_str()));
        // The server works out many other values only at a real start, so `--help` shows placeholders for them.
        if !(is_set || is_written || variable.origin == "CONFIG" || option != name || is_watched(name)) {
            return None;
        }
        let parsed = if OPTIONS_MISREPORTED_BY_HELP.contains(&name) { None } else { self.parsed.get(option).copied() };
        let after = match (name, parsed, self.written.get(option)) {
            ("time_zone", Some(""), _) => "SYSTEM".to_owned(),
            ("log_bin", Some(file), _) => if file.is_empty() { "OFF" } else { "ON" }.to_owned(),
            // Without a name the server chooses one.
            (_, Some(""), Some(all)) if all.last() == Some(&"ON") => return None,
            (_, Some(value), _) => value.to_owned(),
            (_, None, Some(all)) if name.starts_with("replicate_") || name.ends_with("_db") => all.join(","),
            (_, None, Some(all)) => (*all.last()?).to_owned(),
            (_, None, None) if is_set => variable.default.clone(),
            (_, None, None) => return None,
        };
        (!is_same(name, &variable.value, &after)).then(|| change(name, Some(&variable.value), Some(&after)))
    }

    /// Why a server with these files would not seek the other nodes.
    fn why_it_would_not_join(&self) -> Option<String> {
        let address = self.value("wsrep_cluster_address");
        let peers = address.trim_start_matches("gcomm://").split('?').next().unwrap_or_default();
        if peers.split(',').all(|peer| ["", self.value("wsrep_node_address")].contains(&peer.trim())) {
            return Some(format!(
                "say `wsrep_cluster_address = {address}`, so it would not seek the other nodes. List them there"
            ));
        }
        let founds = self.parsed.get("wsrep_new_cluster").is_some_and(|value| !is_off(value));
        founds.then(|| "say `wsrep_new_cluster`, so it would found a cluster of its own".to_owned())
    }
}

fn change(name: &str, before: Option<&str>, after: Option<&str>) -> SettingChange {
    let shown = |value: Option<&str>| if is_secret(name) { None } else { value.map(str::to_owned) };
    SettingChange { name: name.to_owned(), before: shown(before), after: shown(after) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(name: &str, value: &str, origin: &str, printed: &str) -> NextStart {
        let [name, value, origin, default] = [name, value, origin, ""].map(str::to_owned);
        let printed = format!("value wsrep-cluster-address gcomm://a,b\nvalue wsrep-node-address a\n{printed}");
        NextStart::of(&[Variable { name, value, origin, default }], &printed)
    }

    #[test]
    fn each_difference_is_listed_and_nothing_else() {
        let provider = "wsrep_provider_options";
        #[rustfmt::skip]
        let cases = [
            ("read_only", "ON", "SQL", "value read-only   FALSE", "read_only from `ON` to `OFF`"),
            ("read_only", "ON", "SQL", "option read_only\nvalue read-only TRUE", ""),
            ("back_log", "9", "CONFIG", "value back-log 80", "back_log from `9` to `80`"),
            ("back_log", "80", "AUTO", "option back_log=1K\nvalue back-log 1024", "back_log from `80` to `1024`"),
            ("innodb_open_files", "400", "COMPILE-TIME", "value innodb-open-files 0", ""),
            ("time_zone", "SYSTEM", "", "value default-time-zone +02:00", "time_zone from `SYSTEM` to `+02:00`"),
            ("time_zone", "SYSTEM", "", "value default-time-zone (No default value)", ""),
            ("log_bin", "ON", "", "value log-bin binlog", ""),
            ("replicate_do_db", "a,b", "SQL", "option replicate_do_db=b\noption replicate_do_db=a", ""),
            ("replicate_do_db", "a", "SQL", "", "replicate_do_db from `a` to ``"),
            ("wsrep_sst_auth", "a:b", "SQL", "", "wsrep_sst_auth"),
            (provider, "gcache.size = 1G", "", "value wsrep-provider-options gcache.size=2G", "gcache.size from `1G` to `2G`"),
            (provider, "pc.weight = 2; base_port = 1; evs.keepalive_period = PT0.1S", "", "", "pc.weight from `2` to `1`"),
        ];
        for (name, value, origin, printed, expected) in cases {
            let next = next(name, value, origin, printed);
            assert_eq!(String::from_iter(next.changes.iter().map(ToString::to_string)), expected, "{printed}");
            assert_eq!(next.changes_provider, name == provider);
            assert_eq!((next.obstacles.len(), next.unknown), (0, None));
        }
    }

    #[test]
    fn a_server_must_listen_where_it_is_reached() {
        for (name, value, after, is_obstacle) in [
            ("bind_address", "0.0.0.0", "127.0.0.1", true),
            ("bind_address", "0.0.0.0", "10.0.0.2", true),
            ("bind_address", "0.0.0.0", "127.0.0.1,10.0.0.1", false),
            ("bind_address", "10.0.0.1", "*", false),
            ("skip_networking", "OFF", "TRUE", true),
            ("port", "3306", "3307", true),
        ] {
            let mut next = next(name, value, "CONFIG", &format!("value {name} {after}"));
            next.require_listener_at(&["db1".to_owned(), "10.0.0.1".to_owned()]);
            assert_eq!(!next.obstacles.is_empty(), is_obstacle, "{name} {after}");
        }
    }

    #[test]
    fn files_that_keep_a_node_from_the_others_are_obstacles() {
        for line in [
            "wsrep-cluster-address gcomm://",
            "wsrep-cluster-address gcomm://?pc.wait_prim=no",
            "wsrep-cluster-address gcomm://a",
            "wsrep-cluster-address",
            "wsrep-provider none",
            "wsrep-new-cluster TRUE",
            "wsrep-cluster-name other",
        ] {
            let next = next("wsrep_cluster_name", "ours", "CONFIG", &format!("value {line}"));
            assert_eq!(next.obstacles.len(), 1, "{line}");
        }
    }
}
