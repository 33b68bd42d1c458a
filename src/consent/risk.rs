//! The table of risks. Users, migrations and stored plans have the codes, so those stay.
//!
//! The tables of `docs/reference/codes.md` are written from these rows, so a link in a meaning is relative to that page.

use serde::{Deserialize, Serialize};

/// What a risk is to. That decides who may answer, and in which commands it is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The data of one statement. A comment in the migration can answer, too.
    Data,
    /// The cluster, by a statement or by a whole run. Only the operator answers.
    Cluster,
    /// The nodes' agreement, if the application breaks a condition of a roll. Only the operator answers.
    Roll,
    /// The record of what has run: files, saved plans, and the earlier starts of a tool.
    Record,
    /// The cluster, by `schema upgrade`.
    Upgrade,
}

macro_rules! risks {
    ($($scope:ident { $($name:ident $code:literal $meaning:literal $(to $effect:literal)? $(=> $offered:ident)?,)* })*) => {
        /// A kind of harm that needs the user's consent.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum Risk {
            $($(#[serde(rename = $code)] $name,)*)*
        }

        impl Risk {
            pub const ALL: &[Self] = &[$($(Self::$name,)*)*];

            /// What the user types.
            pub const fn code(self) -> &'static str {
                match self {
                    $($(Self::$name => $code,)*)*
                }
            }

            pub fn parse(code: &str) -> Option<Self> {
                match code {
                    $($($code => Some(Self::$name),)*)*
                    _ => None,
                }
            }

            pub const fn scope(self) -> Scope {
                match self {
                    $($(Self::$name)|* => Scope::$scope,)*
                }
            }

            /// What the user accepts, in Markdown.
            pub const fn meaning(self) -> &'static str {
                match self {
                    $($(Self::$name => $meaning,)*)*
                }
            }

            /// What the answer does, as words that can follow "To".
            pub(super) const fn effect(self) -> &'static str {
                match self {
                    $($($(Self::$name => $effect,)?)*)*
                    _ => "take that risk",
                }
            }

            /// Whether `Next:` may hold the answer. People paste that line without reading it, so it never agrees to an outage, or to
            /// a loss that the migration has not asked for.
            pub const fn is_offered(self) -> bool {
                match self {
                    $($($(Self::$name => risks!(@$offered),)?)*)*
                    _ => false,
                }
            }
        }
    };
    (@offered) => { true };
}

risks! {
    Data {
        DataLoss "data-loss" "the [data that the plan names](../concepts/plan.md#data-loss) is destroyed; `--yes` answers this too"
            to "destroy that data" => offered,
        ValuesChange "values-change"
            "a [revert](../guides/undo.md) rounds or respells values, or [a first key](shadow-table-details.md#a-first-key) numbers rows in another order",
        NoRollback "no-rollback"
            "a row change runs in chunks that stay: if it fails, which no [trial](backfill-details.md#chunks) rules out, or if [a tool rolls it back](migrate-details.md#transactions)"
            to "run it in chunks that stay",
        RowByRow "row-by-row"
            "a large row change runs [while clients write](../concepts/backfills.md#row-by-row): each row changes once, but a transaction may find some rows done and others not"
            to "run it online, row by row, but not atomically",
        TemporaryTable "temporary-table" "an ordinary table, which others can read, stands in for a temporary one",
        CopiedMeanwhile "copied-meanwhile"
            "writes of clients are lost where [no fence is possible](backfill-details.md#where-triggers-are-not-possible); for `resume`, [those that the run has stopped for](backfill-details.md#after-a-stop)"
            to "go on and lose such writes",
        WritesRejected "writes-rejected"
            "[guards](../concepts/fallbacks.md#guards) reject valid statements, or a [fence](../concepts/backfills.md#fences) rejects writes for longer than `max_stall`"
            to "let these writes fail",
        LockReleased "lock-released"
            "LOCK TABLES is not [fenced](backfill-details.md#lock-tables), or a drain frees a client's `GET_LOCK`; a comment answers only the first",
        TriggerFails "trigger-fails" "a trigger fails afterwards, because it uses what is removed",
        ForeignKeyGap "foreign-key-gap"
            "a [foreign key that is dropped and added again](../concepts/shadow-table.md#tables-that-change-together) is off meanwhile, also [under `migrate`](migrate-details.md#gaps)",
        UniqueKeyGap "unique-key-gap" "the same for a unique index",
    }
    Cluster {
        WriteStall "write-stall" "the statement runs in TOI, and all writes wait for longer than `max_stall`"
            to "let all writes wait",
        LargeWriteSet "large-write-set"
            "a large row change that [cannot be chunked](what-can-be-copied-or-chunked.md#chunks), or [a tool's transaction](migrate-details.md#commits-that-stall-the-cluster), stalls the cluster"
            to "let all writes wait",
        RollUnsafe "roll-unsafe" "with `--method rsu`, you must stop all writes to the table until every node has changed",
        RowsUnchecked "rows-unchecked"
            "a [row check](plan-details.md#row-checks) has timed out or cannot run; for `resume`, the last check of rows or indexes"
            to "go on without that check",
        KeepClientValues "keep-client-values"
            "a value that a client has stored in a backfill's new column [is kept](backfill-details.md#when-a-row-differs)"
            to "keep the stored values, and lose what the source says",
        RecomputeValues "recompute-values" "such a value is overwritten" to "overwrite them with the computed values",
        ClusterHang "cluster-hang" "a statement or a streaming client [can hang the cluster](hangs-details.md#when-the-run-asks)",
        PurgeStops "purge-stops" "a node's [purge can stop](hangs-details.md#purge-stops-and-memory-grows), and its memory fill up",
        AuditCrash "audit-crash" "the audit plugin [can crash a node](hangs-details.md#a-crash-in-a-trigger-from-112-on)",
        ProcedureCrash "procedure-crash" "a cached procedure [can crash a node](hangs-details.md#a-crash-in-a-trigger-from-112-on)",
        NoBalancer "no-balancer" "you move the clients off each node yourself, also in an upgrade" to "move the clients yourself",
        ReadOnlyLifted "read-only-lifted"
            "a roll [switches `read_only` off](../deploy/connections.md#standbys-with-read_only) on one standby, for the writer's turn"
            to "let the run switch it off for that time",
        NotInBinlog "not-in-binlog"
            "rolled statements are in no [binary log](replication-details.md#gtids), or a replica skips them; a reader of the log gets no TRUNCATE event",
        ReplicationStops "replication-stops"
            "DDL may end [the SQL thread of a node](../deploy/binary-logs.md#a-cluster-that-is-a-replica), which the account cannot stop; or a replica may stop, or give an incomplete dump",
        InsertIdLost "insert-id-lost"
            "a write with `LAST_INSERT_ID(expr)` [returns another insert id](../concepts/shadow-table.md#what-clients-see) while the run has triggers",
        SessionStateLost "session-state-lost"
            "a load balancer moves open sessions to another node, where they lack their `LAST_INSERT_ID()`; also in an upgrade",
        DiskSpace "disk-space" "a copy of over 10 GB runs although the free disk space is unknown, or an upgrade although it is short",
        SlowCatchUp "slow-catch-up" "at today's write rate a node may never catch up after its turn",
    }
    Roll {
        NewColumnUnused "new-column-unused" "nothing writes the new column",
        DroppedColumnUnused "dropped-column-unused" "nothing reads or writes the dropped column",
        RenamedColumnUnused "renamed-column-unused" "nothing uses either name",
        GeneratedColumnUnused "generated-column-unused" "nothing uses the generated column",
        ValuesFitOldType "values-fit-old-type" "written values fit the old type",
        ValuesFitNewType "values-fit-new-type" "written values fit the new type",
        ValuesInBothRanges "values-in-both-ranges" "written values fit both the signed and the unsigned type",
        NewMemberUnused "new-member-unused" "nothing writes the new ENUM or SET member",
        RemovedMemberUnused "removed-member-unused" "nothing writes the removed ENUM or SET member",
        AsciiOnly "ascii-only" "only ASCII is written while the character set changes",
        NoNulls "no-nulls" "nothing writes NULL",
        NoDuplicates "no-duplicates" "nothing writes a duplicate of the key",
        NoOrphans "no-orphans" "nothing writes a row without a parent",
        ParentsUnchanged "parents-unchanged" "nothing deletes a parent, or changes its key",
        RowsSatisfyCheck "rows-satisfy-check" "written rows satisfy the check",
        SingleWriter "single-writer" "only one node takes writes, because old and new nodes certify the key differently",
        NoWrites "no-writes" "nothing writes to a MyISAM or Aria table that becomes InnoDB",
        NoZeros "no-zeros" "no row holds 0 in a column that gets AUTO_INCREMENT",
        RowsInPartitions "rows-in-partitions" "written rows fit the old and the new partitions",
        NewPartitionUnused "new-partition-unused" "nothing writes a row that only the new partition takes",
        UntestedVersion "untested-version" "a server after 11.8 behaves as 11.8 does, also in an upgrade",
        ConversionWindow "conversion-window"
            "no node restarts without [the setting for conversions](../concepts/fallbacks.md#conversion-window)",
    }
    Record {
        RunAgain "run-again"
            "a [file](file-details.md#single-files) that has run, or a statement of [an earlier start of a tool](../guides/frameworks.md#a-second-start), runs again; likewise one that changes [rows which a rollback has left](migrate-details.md#transactions)"
            to "run it again",
        PassOver "pass-over" "such a file or statement is skipped" to "skip it as applied",
        EditedFile "edited-file" "the new text of an applied file of a [folder](../guides/migration-files.md#folders) is recorded, and does not run"
            to "take the new text as applied, without running it",
        OutOfOrder "out-of-order" "a new file runs although a later one has run" to "run it now",
        RenumberedFile "renumbered-file" "an applied file is recorded under its new version" to "take it as applied under its new name",
        PartlyApplied "partly-applied" "a file runs from its beginning, although a part of it has run" to "run it from its beginning",
        StartOver "start-over" "all files run again in a database that was emptied" to "run all files again",
        NoneApplied "none-applied" "all files run in a database that has tables, but no record of the folder" to "run all files there",
        BesideFramework "beside-framework"
            "a folder [is not that of the framework](../guides/migration-files.md#taking-over-a-database) whose version table the database has"
            to "run the folder beside the framework",
        DropAll "drop-all" "a [declarative schema](../guides/declarative-schemas.md) keeps none of the present tables" to "drop everything",
        Replanned "replanned" "today's plan runs in the place of a [saved plan of an earlier version](../concepts/plan.md#saved-plans)"
            to "run today's plan" => offered,
        PartialRevert "partial-revert" "something of the run [cannot come back](../guides/undo.md#what-cannot-come-back)"
            to "revert the rest" => offered,
    }
    Upgrade {
        KnownBadVersions "known-bad-versions" "a version has a [known bug](../guides/upgrade-mariadb.md#versions-with-known-bugs)",
        RemovedOptions "removed-options" "the new version lacks a configured option",
        PackagesOfferIt "packages-offer-it" "the packages do not offer the target",
        PackageRevision "package-revision" "the installed revision is unknown, so every node gets the packages",
        UnsupportedStep "unsupported-step" "MariaDB does not support this step to [another series](../guides/upgrade-mariadb.md#the-next-series)",
        VersionedTables "versioned-tables" "that series stores system-versioned tables in another way",
        LostCommands "lost-commands" "no package of the new version holds some [commands](upgrade-details.md#packages) that a host has today",
        CanStart "can-start" "a node seems unable to come back",
        SettingsChange "settings-change" "[a restart changes](upgrade-details.md#what-a-restart-changes) a setting that the plan has not shown",
        ReadOnlyChanges "read-only-changes" "a restart changes which nodes take writes",
        NodeState "node-state" "[a node's replication and events](upgrade-details.md#what-a-node-has-for-itself) cannot be read or restored",
        ReplicationStarts "replication-starts" "a node's start would run a replication connection that is stopped",
        SstDiscards "sst-discards" "an SST discards what only one node holds, such as the rows of a MyISAM table",
        BalancerOnHost "balancer-on-host" "a [reboot](../guides/upgrade-mariadb.md#restarts-and-reboots) also ends a load balancer",
        DonorDropped "donor-dropped" "[MaxScale](../deploy/load-balancers.md#maxscale) closes the sessions on the node that is the donor of a restart",
        Protocol "protocol" "it is unknown whether the old server can join",
        Provider "provider" "your own `install` could bring back a provider that cannot join",
        ErrorLog "error-log" "the node at which [the run has stopped](../guides/upgrade-mariadb.md#when-something-goes-wrong) has a bad log line",
        SchemaDiffers "schema-differs" "that node has another schema",
        Quorum "quorum" "`pc.ignore_sb` or `pc.ignore_quorum` is set",
        OsuMethod "osu-method" "the global `wsrep_OSU_method` is not TOI",
        HostIsTheNodes "host-is-the-nodes" "commands reach a host with another name than the server reports",
        Backup "backup" "the last backup is old or unreadable, or none is known before a step to another series",
    }
}

impl Risk {
    /// The risks to data that `[policy] accept` can take for all statements, because a tool may send no comment.
    pub const LASTING: [Self; 2] = [Self::NoRollback, Self::RowByRow];

    /// Like [`Self::parse`], with a sentence for a code that does not exist.
    pub(super) fn read(code: &str) -> Result<Self, String> {
        Self::parse(code).ok_or_else(|| {
            let distance = |known: &Self| (strsim::levenshtein(&code.to_lowercase(), known.code()), known.code());
            let tip = match Self::ALL.iter().map(distance).min() {
                Some((..=3, known)) => format!("Did you mean `{known}`?"),
                _ => "Each question prints its code.".to_owned(),
            };
            format!("`{}` is an unknown code. {tip}", code.escape_debug())
        })
    }
}

impl std::fmt::Display for Risk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/codes.md");
    const REGENERATE_COMMAND: &str = "SCHEMA_GOLDEN=write cargo test --lib consent::risk";

    fn tables() -> String {
        let mut tables = String::new();
        for (scope, heading, column) in [
            (Scope::Data, "Risks to a statement's data", "you accept that"),
            (Scope::Cluster, "Risks to the cluster", "you accept that"),
            (Scope::Roll, "Conditions of a roll", "you promise that"),
            (Scope::Record, "Files, plans and second starts", "you accept that"),
            (Scope::Upgrade, "In an upgrade", "you go on although"),
        ] {
            tables += &format!("\n### {heading}\n\n| code | {column} |\n|---|---|\n");
            for risk in Risk::ALL.iter().filter(|risk| risk.scope() == scope) {
                tables += &format!("| `{risk}` | {} |\n", risk.meaning());
            }
        }
        tables
    }

    #[test]
    fn the_tables_of_the_manual_are_current() {
        let (page, mark) =
            (std::fs::read_to_string(PAGE).unwrap(), format!("<!-- Generated by: {REGENERATE_COMMAND} -->\n"));
        let (before, rest) = page.split_once(&mark).unwrap();
        let current = format!("{before}{mark}{}{}", tables(), &rest[rest.find("\n## ").unwrap()..]);
        if std::env::var("SCHEMA_GOLDEN").is_ok_and(|it| it == "write") {
            return std::fs::write(PAGE, current).unwrap();
        }
        assert!(page == current, "docs/reference/codes.md is outdated. Run: {REGENERATE_COMMAND}");
    }
}
