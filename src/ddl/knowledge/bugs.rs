//! Faults of released servers and providers that a schema change or an upgrade can run into, with the releases that no longer have them.

use crate::quirk::{Evidence, Quirk, Releases};
use crate::sql::ServerVersion;

#[derive(Clone, Copy, Debug)]
pub struct Bug {
    /// The issue.
    pub id: &'static str,
    /// What happens, as a sentence.
    pub text: &'static str,
    pub found_in: FoundIn,
}

#[derive(Clone, Copy, Debug)]
pub enum FoundIn {
    Servers {
        /// The first release with it, of each series that ever had it; empty where all before the fix have it.
        since: &'static [ServerVersion],
        /// The first release of each series without it; empty where no such release is known.
        fixed_in: &'static [ServerVersion],
    },
    /// The servers with this quirk, for which the program does something of its own.
    Quirk(Quirk),
    /// Galera 4 before this release.
    ProvidersBefore(u16),
}

impl Bug {
    /// The name in the manual and in JSON.
    pub fn name(&self) -> String {
        if let FoundIn::Quirk(quirk) = self.found_in { quirk.id() } else { self.id.to_owned() }
    }

    pub fn evidence(&self) -> Evidence {
        if let FoundIn::Quirk(quirk) = self.found_in { quirk.entry().evidence } else { Evidence::Read }
    }

    /// The first server of each series without it, as far as the release notes name one.
    pub(crate) fn fixed_in(&self) -> &'static [ServerVersion] {
        if let FoundIn::Servers { fixed_in, .. } = self.found_in { fixed_in } else { &[] }
    }

    /// The releases that have it, in words.
    pub fn releases(&self) -> String {
        match self.found_in {
            FoundIn::Servers { since: [], fixed_in } => Releases::Before(fixed_in).to_string(),
            FoundIn::Servers { since, fixed_in: [] } => Releases::Only(since).to_string(),
            FoundIn::Servers { since, fixed_in } => Releases::Between(since, fixed_in).to_string(),
            FoundIn::Quirk(quirk) => quirk.entry().releases.to_string(),
            FoundIn::ProvidersBefore(release) => format!("provider before 26.4.{release}"),
        }
    }

    /// Whether a server of this version has it. A version without its last number stands for all releases of its series,
    /// and has what all of them have.
    pub(crate) fn is_in(&self, version: ServerVersion) -> bool {
        let (since, fixed_in) = match self.found_in {
            FoundIn::Servers { since, fixed_in } => (since, fixed_in),
            FoundIn::Quirk(quirk) => return quirk.is_in(version),
            FoundIn::ProvidersBefore(_) => return false,
        };
        let of_series = |other: &ServerVersion| other.series() == version.series();
        if version.is_series() && fixed_in.iter().any(of_series) {
            return false;
        }
        let begun = since.is_empty() || since.iter().any(|since| of_series(since) && version >= *since);
        begun && (fixed_in.is_empty() || !version.has_fix(fixed_in))
    }
}

const fn v(major: u16, minor: u16, patch: u16) -> ServerVersion {
    ServerVersion::new(major, minor, patch)
}

/// The maintenance releases of that month.
const NOVEMBER_2026: &[ServerVersion] = &[v(10, 11, 20), v(11, 4, 14), v(11, 8, 10), v(12, 3, 4)];

const fn bug(id: &'static str, text: &'static str, fixed_in: &'static [ServerVersion]) -> Bug {
    regression(&[], id, text, fixed_in)
}

const fn regression(
    since: &'static [ServerVersion],
    id: &'static str,
    text: &'static str,
    fixed_in: &'static [ServerVersion],
) -> Bug {
    Bug { id, text, found_in: FoundIn::Servers { since, fixed_in } }
}

const fn quirk(quirk: Quirk) -> Bug {
    Bug { id: quirk.entry().source, text: quirk.entry().text, found_in: FoundIn::Quirk(quirk) }
}

const fn provider_bug(id: &'static str, text: &'static str, fixed_in: u16) -> Bug {
    Bug { id, text, found_in: FoundIn::ProvidersBefore(fixed_in) }
}

/// The table: every fault that this program knows, for schema changes and upgrades alike. Source of each row: the release
/// notes of the versions named, and the issue.
pub const BUGS: &[Bug] = &[
    quirk(Quirk::LosesTableList),
    quirk(Quirk::ToiKillsPurge),
    quirk(Quirk::CopiesOnline),
    quirk(Quirk::ReparsesTriggers),
    quirk(Quirk::RiskyStepFromSeries),
    quirk(Quirk::ForgetsReplicaGtid),
    bug(
        "MDEV-21189",
        "DROP PARTITION in RSU with sql_log_bin=0 hangs the node.",
        &[v(10, 2, 31), v(10, 3, 22), v(10, 4, 12)],
    ),
    // The pull request that fixed it (MariaDB/server#1798) says which statements: those that a replica applies.
    regression(
        &[v(10, 4, 18), v(10, 5, 9)],
        "MDEV-24956",
        "ALTER TABLE that arrives by asynchronous replication is not passed on to the other nodes.",
        &[v(10, 4, 19), v(10, 5, 10)],
    ),
    bug("MDEV-19353", "ALTER SEQUENCE is not replicated.", &[v(10, 4, 23), v(10, 5, 14), v(10, 6, 6)]),
    bug(
        "MDEV-32938",
        "An ALTER TABLE that fails before it is replicated leaves nodes that differ, on tables with foreign keys.",
        &[v(10, 4, 33), v(10, 5, 24), v(10, 6, 17), v(10, 11, 7), v(11, 4, 1)],
    ),
    bug(
        "MDEV-32282",
        "A node stays paused after interleaved FLUSH TABLES WITH READ LOCK.",
        &[v(10, 4, 32), v(10, 5, 23), v(10, 6, 16), v(10, 11, 6)],
    ),
    bug(
        "MDEV-31737",
        "A node stays Donor/Desynced with wsrep_mode=BF_ABORT_MARIABACKUP.",
        &[v(10, 6, 15), v(10, 11, 5)],
    ),
    bug(
        "MDEV-33064",
        "An INPLACE ALTER TABLE in TOI does not abort INSERTs that are in its way.",
        &[v(10, 5, 28), v(10, 6, 21), v(10, 11, 11), v(11, 4, 5)],
    ),
    bug(
        "MDEV-34836",
        "TOI on a parent table hangs on a streaming transaction of its child.",
        &[v(10, 6, 20), v(10, 11, 10), v(11, 4, 4)],
    ),
    bug(
        "MDEV-35486",
        "A statement in RSU fails with a time-out that was never set.",
        &[v(10, 5, 28), v(10, 6, 21), v(10, 11, 11), v(11, 4, 5)],
    ),
    bug(
        "MDEV-32631",
        "The server crashes, for instance on OPTIMIZE of an Aria table in RSU.",
        &[v(10, 5, 29), v(10, 6, 22), v(10, 11, 12), v(11, 4, 6), v(11, 8, 2)],
    ),
    bug(
        "MDEV-33850",
        "Sequences crash or fail.",
        &[v(10, 5, 29), v(10, 6, 22), v(10, 11, 12), v(11, 4, 6), v(11, 8, 2)],
    ),
    bug("MDEV-34124", "Sequences crash or fail.", &[v(10, 11, 16), v(11, 4, 10), v(11, 8, 6)]),
    bug(
        "MDEV-27861",
        "Partitioned tables are refused under wsrep_mode=STRICT_REPLICATION.",
        &[v(10, 5, 29), v(10, 6, 22), v(10, 11, 12), v(11, 4, 6)],
    ),
    bug(
        "MDEV-35096",
        "The history of a table that is versioned and partitioned differs from node to node.",
        &[v(10, 5, 28), v(10, 6, 21), v(10, 11, 11), v(11, 4, 5)],
    ),
    bug(
        "MDEV-31905",
        "GTIDs of write sets are not consistent.",
        &[v(10, 5, 24), v(10, 6, 17), v(10, 11, 7), v(11, 0, 5), v(11, 1, 4), v(11, 2, 3), v(11, 3, 2), v(11, 4, 1)],
    ),
    bug(
        "MDEV-34924",
        "GTIDs of write sets are not consistent.",
        &[v(10, 5, 28), v(10, 6, 21), v(10, 11, 11), v(11, 4, 5), v(11, 7, 2)],
    ),
    // It came with the fix of MDEV-34924.
    regression(
        &[v(10, 11, 11), v(11, 4, 5), v(11, 8, 1), v(12, 3, 1)],
        "MDEV-38260",
        "DDL or a sequence that arrives by asynchronous replication hangs.",
        &[v(10, 11, 19), v(11, 4, 13), v(11, 8, 9), v(12, 3, 3)],
    ),
    bug(
        "MDEV-36360",
        "Parallel appliers deadlock when foreign key or unique checks are off.",
        &[v(10, 6, 22), v(10, 11, 12), v(11, 4, 6), v(11, 8, 2)],
    ),
    bug(
        "MDEV-37857",
        "Views and stored programs lose their character set in TOI.",
        &[v(10, 11, 15), v(11, 4, 9), v(11, 8, 4)],
    ),
    bug("MDEV-37056", "ALTER of a sequence crashes the server.", &[v(10, 11, 15)]),
    bug(
        "MDEV-38787",
        "wsrep_slave_FK_checks=OFF lets nodes diverge.",
        &[v(10, 6, 26), v(10, 11, 17), v(11, 4, 11), v(11, 8, 7)],
    ),
    bug(
        "MDEV-38843",
        "A node whose applier failed stays in the cluster and locks it up.",
        &[v(10, 6, 28), v(10, 11, 19), v(11, 4, 13), v(11, 8, 9), v(12, 3, 3)],
    ),
    bug(
        "MDEV-38079",
        "Switching PAGE_COMPRESSED on is instant, and the server may not recover from a crash after it.",
        &[v(10, 6, 26), v(10, 11, 17), v(11, 4, 11), v(11, 8, 7), v(12, 3, 2)],
    ),
    bug("MDEV-18519", "Tables that were altered instantly can be corrupted; a rebuild is safer.", &[v(10, 6, 9)]),
    bug(
        "MDEV-33214",
        "ADD COLUMN of a VARCHAR rebuilds a table whose texts may fill more than a page, where it could change the definition only.",
        &[v(10, 4, 34), v(10, 5, 25), v(10, 6, 18), v(10, 11, 8), v(11, 0, 6), v(11, 1, 5), v(11, 2, 4)],
    ),
    regression(
        &[v(10, 7, 1)],
        "MDEV-27001",
        "ALTER TABLE .. CONVERT TABLE .. TO PARTITION crashes the nodes.",
        &[v(10, 7, 2)],
    ),
    regression(
        &[v(10, 5, 27), v(10, 6, 20), v(10, 11, 10), v(11, 4, 4)],
        "MDEV-35526",
        "The mariabackup SST crashes the joining node.",
        &[v(10, 5, 28), v(10, 6, 21), v(10, 11, 11), v(11, 4, 5)],
    ),
    bug("MDEV-21002", "A node can bounce between Synced and Joining after it came back.", &[v(10, 4, 13), v(10, 5, 2)]),
    regression(&[v(11, 4, 4)], "MDEV-38579", "An IST can end with a wrong position.", &[]),
    bug(
        "MDEV-29293",
        "A node can hang for good in commit order when a connection is killed while it commits.",
        &[v(10, 4, 31), v(10, 5, 22), v(10, 6, 15), v(10, 9, 8), v(10, 10, 6), v(10, 11, 5), v(11, 0, 3)],
    ),
    bug(
        "MDEV-32115",
        "An SST by rsync can corrupt tables with FULLTEXT indexes.",
        &[v(10, 11, 17), v(11, 4, 11), v(11, 8, 7)],
    ),
    bug(
        "MDEV-29375",
        "Nodes crash while Galera 3 and Galera 4 stand side by side.",
        &[v(10, 4, 27), v(10, 5, 18), v(10, 6, 11)],
    ),
    bug("MDEV-40929", "CREATE TABLE .. SELECT makes a partitioned table on one node only.", NOVEMBER_2026),
    bug(
        "MDEV-41012",
        "A foreign key of the type UUID, INET4 or INET6 can hang a node with several appliers.",
        NOVEMBER_2026,
    ),
    bug(
        "MDEV-41028",
        "A foreign key on a CHAR with characters of several bytes can hang a node with several appliers.",
        NOVEMBER_2026,
    ),
    bug("MDEV-41075", "Concurrent DDL can crash a node that uses GTIDs.", NOVEMBER_2026),
    bug(
        "MDEV-41666",
        "A cascaded SET NULL on the base of a virtual column can corrupt an index over several virtual columns, or crash the server.",
        NOVEMBER_2026,
    ),
    provider_bug(
        "MDEV-31517",
        "An error in a configuration file makes the node ask for an SST when it next starts; check the files before the start (`check_config`).",
        25,
    ),
    provider_bug("galera 26.4.27", "An IST can arrive without all its write sets, and the node then needs an SST.", 27),
];

/// The fault of that number.
pub(crate) fn bug_of(id: &str) -> Option<&'static Bug> {
    BUGS.iter().find(|bug| bug.id == id)
}

/// The faults that a server of this version has.
pub(crate) fn known_bugs(version: ServerVersion) -> impl Iterator<Item = &'static Bug> {
    BUGS.iter().filter(move |bug| bug.is_in(version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_has_the_faults_that_were_fixed_after_it() {
        let ids = |version| known_bugs(version).map(|bug| bug.id).collect::<Vec<_>>();
        assert!(ids(v(10, 11, 10)).contains(&"MDEV-35486"));
        assert!(!ids(v(10, 11, 19)).contains(&"MDEV-35486"));
        assert!(ids(v(10, 11, 18)).contains(&"MDEV-38843"));
        assert!(!ids(v(10, 11, 5)).contains(&"MDEV-38260"), "it came with 10.11.11");
        for (id, with, without) in [
            ("MDEV-38843", v(12, 3, 2), v(12, 3, 3)),
            ("MDEV-34924", v(11, 4, 4), v(11, 4, 5)),
            ("MDEV-38787", v(10, 6, 25), v(10, 6, 26)),
        ] {
            assert!(ids(with).contains(&id) && !ids(without).contains(&id), "{id}");
        }
        let lost = |version| ids(version).contains(&"MDEV-24956");
        assert!(lost(v(10, 5, 9)) && !lost(v(10, 5, 8)) && !lost(v(10, 5, 10)) && !lost(v(10, 6, 1)));
    }

    #[test]
    fn a_series_has_what_all_its_releases_have() {
        let ids = |version| known_bugs(version).map(|bug| bug.id).collect::<Vec<_>>();
        assert!(!ids(v(10, 5, 0)).contains(&"MDEV-19353"), "10.5.14 has the fix");
        assert!(ids(v(10, 5, 0)).contains(&"MDEV-37857"), "no release of 10.5 has it");
    }
}
