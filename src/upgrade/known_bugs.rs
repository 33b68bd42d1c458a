//! What is known to go wrong in a rolling upgrade. Which versions have which bug is in `ddl::knowledge`.

use serde::Serialize;

use super::ProviderVersion;
use crate::ddl::knowledge::{BUGS, FoundIn, bug_of};
use crate::quirk::Quirk;
use crate::sql::ServerVersion;

/// Which node must run an affected version for the problem to occur.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Who {
    /// The nodes that are not upgraded yet: they live through the whole upgrade as they are.
    Before,
    /// The upgraded nodes.
    After,
    /// Both: a full state transfer goes between an old and an upgraded node.
    Either,
}

/// How the trouble comes about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum When {
    /// Always possible.
    Always,
    /// Only when `wsrep_sst_method` begins with this.
    StateTransferBy(&'static str),
    /// Only when the upgrade moves from Galera 3 to Galera 4.
    FromGalera3,
}

/// One bug that a rolling upgrade can meet.
#[derive(Clone, Copy, Debug)]
struct KnownBug {
    /// The bug's number in [`BUGS`], which knows the versions.
    id: &'static str,
    who: Who,
    when: When,
    /// Whether the upgrade must not be done this way.
    refuse: bool,
    what: &'static str,
}

/// What known server bugs do to an upgrade.
#[rustfmt::skip]
const SERVER_BUGS: &[KnownBug] = &[
    KnownBug {
        id: "MDEV-35526", who: Who::After, when: When::StateTransferBy("mariabackup"),
        refuse: false,
        what: "the mariabackup SST crashes the joining node, so every node must come back by IST",
    },
    KnownBug {
        id: "MDEV-21002", who: Who::Either, when: When::Always, refuse: false,
        what: "a node can bounce between Synced and Joining after it came back",
    },
    KnownBug {
        id: "MDEV-24956", who: Who::After, when: When::Always, refuse: true,
        what: "ALTER TABLE that arrives by asynchronous replication is not passed on to the other nodes",
    },
    KnownBug {
        id: "MDEV-38579", who: Who::After, when: When::Always, refuse: false,
        what: "an IST can end with a wrong position, and the node then needs an SST",
    },
    KnownBug {
        id: "MDEV-29293", who: Who::Either, when: When::Always,
        refuse: false,
        what: "a node can hang for good in commit order when a connection is killed while it commits",
    },
    KnownBug {
        id: "MDEV-32115", who: Who::Either, when: When::StateTransferBy("rsync"), refuse: false,
        what: "an SST by rsync can corrupt tables with FULLTEXT indexes, so every node must come back by IST",
    },
    KnownBug {
        id: "MDEV-29375", who: Who::After, when: When::FromGalera3, refuse: true,
        what: "nodes crash while Galera 3 and Galera 4 stand side by side",
    },
    KnownBug {
        id: "MDEV-38843", who: Who::Before, when: When::Always, refuse: false,
        what: "a node on which a write set fails can stay in the cluster and lock it up; this upgrade fixes it",
    },
];

/// A bug that this upgrade can meet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Hazard {
    /// Where to read about the bug.
    pub id: String,
    /// Whether the upgrade is refused because of this hazard.
    pub refuse: bool,
    /// What happens, in a sentence.
    pub text: String,
}

/// The bugs that an upgrade between two versions can meet.
pub(super) fn hazards(
    from: ServerVersion,
    to: ServerVersion,
    provider: Option<ProviderVersion>,
    sst_method: &str,
) -> Vec<Hazard> {
    let broken = |known: &KnownBug, version: ServerVersion| bug_of(known.id).is_some_and(|bug| bug.is_in(version));
    let affected = |known: &KnownBug| -> Vec<ServerVersion> {
        let sides = match known.who {
            Who::Before => vec![from],
            Who::After => vec![to],
            Who::Either => vec![from, to],
        };
        sides.into_iter().filter(|version| broken(known, *version)).collect()
    };
    let servers = SERVER_BUGS.iter().filter(|known| {
        let applies = match known.when {
            When::Always => true,
            When::StateTransferBy(method) => sst_method.starts_with(method),
            When::FromGalera3 => !Quirk::Galera4.is_in(from),
        };
        applies && !affected(known).is_empty()
    });
    let mut found: Vec<Hazard> = servers
        .map(|known| {
            let here = list(&affected(known));
            let text = format!("{} (here {here}; {})", known.what, remedy(known));
            Hazard { id: known.id.to_owned(), refuse: known.refuse, text }
        })
        .collect();
    if let Some(provider) = provider.filter(|provider| provider.generation == 4) {
        for bug in BUGS {
            if let FoundIn::ProvidersBefore(sound) = bug.found_in
                && provider.release < sound
            {
                let (first, rest) = bug.text.trim_end_matches('.').split_at(1);
                let text = format!("{}{rest} (fixed in provider 26.4.{sound}, here {provider})", first.to_lowercase());
                found.push(Hazard { id: bug.id.to_owned(), refuse: false, text });
            }
        }
    }
    // The manual's page on this step points to the report without saying more, so no release is known to be free of it.
    if Quirk::RiskyStepFromSeries.is_in(from) && to.series() > from.series() {
        let text = "MariaDB's manual warns of it for a rolling upgrade from 10.6; read jira.mariadb.org/browse/MDEV-33263 first";
        found.push(Hazard { id: "MDEV-33263".to_owned(), refuse: false, text: text.to_owned() });
    }
    // From the manual's page "Upgrading from MariaDB 11.8 to MariaDB 12.3". Only the step into that series loses the setting.
    if from < Quirk::ForgetsReplicaGtid.since() && Quirk::ForgetsReplicaGtid.is_in(to) {
        let text = "a node that is an asynchronous replica loses its `master_use_gtid`; set it again with CHANGE MASTER \
                    (fixed in 12.3.3)";
        found.push(Hazard { id: "MDEV-39788".to_owned(), refuse: false, text: text.to_owned() });
    }
    found
}

fn remedy(known: &KnownBug) -> String {
    match bug_of(known.id).map(|bug| bug.fixed_in()) {
        None | Some([]) => "no release without it is known".to_owned(),
        Some(fixed) => format!("fixed in {}", list(fixed)),
    }
}

fn list(versions: &[ServerVersion]) -> String {
    let mut versions: Vec<String> = versions.iter().map(ToString::to_string).collect();
    versions.dedup();
    versions.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(from: &str, to: &str, sst: &str) -> Vec<String> {
        hazards(from.parse().unwrap(), to.parse().unwrap(), None, sst).into_iter().map(|hazard| hazard.id).collect()
    }

    #[test]
    fn named_pairs_are_found_and_sound_ones_are_not() {
        assert!(ids("10.11.9", "10.11.10", "mariabackup").contains(&"MDEV-35526".to_owned()));
        assert!(!ids("10.11.9", "10.11.10", "rsync").contains(&"MDEV-35526".to_owned()));
        assert!(!ids("10.11.9", "10.11.11", "mariabackup").contains(&"MDEV-35526".to_owned()));
        assert!(ids("10.5.8", "10.5.9", "rsync").contains(&"MDEV-24956".to_owned()));
        assert!(ids("10.6.20", "10.11.19", "rsync").contains(&"MDEV-33263".to_owned()));
        assert!(!ids("10.6.20", "10.6.21", "rsync").contains(&"MDEV-33263".to_owned()));
        assert_eq!(ids("10.11.18", "10.11.19", "rsync"), ["MDEV-38843"]);
        assert_eq!(ids("10.11.19", "10.11.20", "rsync"), [""; 0]);
    }

    #[test]
    fn the_step_into_an_early_12_3_resets_a_replicas_gtid_mode() {
        let warns = |from: &str, to: &str| ids(from, to, "rsync").contains(&"MDEV-39788".to_owned());
        assert!(warns("11.8.9", "12.3.2"));
        assert!(!warns("11.8.9", "12.3.3"));
        assert!(!warns("12.3.1", "12.3.2"));
        assert!(!warns("11.4.9", "11.8.9"));
    }

    #[test]
    fn the_older_version_and_the_first_sound_ones_are_named() {
        let found = hazards("10.11.4".parse().unwrap(), "10.11.19".parse().unwrap(), None, "rsync");
        let text = |id: &str| found.iter().find(|hazard| hazard.id == id).unwrap().text.clone();
        assert!(
            text("MDEV-29293")
                .ends_with("(here 10.11.4; fixed in 10.4.31, 10.5.22, 10.6.15, 10.9.8, 10.10.6, 10.11.5, 11.0.3)")
        );
        assert!(text("MDEV-32115").ends_with("(here 10.11.4; fixed in 10.11.17, 11.4.11, 11.8.7)"));
        // Fixed at different times: one of them may be left.
        assert_eq!(ids("10.11.5", "10.11.16", "rsync"), ["MDEV-32115", "MDEV-38843"]);
        assert_eq!(ids("10.11.5", "10.11.16", "mariabackup"), ["MDEV-38843"]);
    }

    #[test]
    fn the_manual_names_each_bug() {
        let (page, bugs) = (
            include_str!("../../docs/guides/upgrade-mariadb.md"),
            include_str!("../../docs/troubleshooting/server-bugs.md"),
        );
        let refused = page.split_once(" it needs\n`--accept known-bad-versions`").unwrap().0.lines().last().unwrap();
        for known in SERVER_BUGS {
            assert!(bug_of(known.id).is_some() && (bugs.contains(known.id) || page.contains(known.id)), "{}", known.id);
            assert_eq!(refused.contains(known.id), known.refuse, "{}", known.id);
        }
    }
}
