//! The table of all notes and warnings. Each has a code, and the table says what follows from it for the user.
//!
//! A harm is no note: it has a row in `consent/risk.rs`, and is asked about.
//!
//! Users and stored plans have the spellings, so those stay. A new note does not compile until it has a row here.

/// What follows from a note.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Consequence {
    /// It explains a judgement, a choice or a refusal. Only the plan shows it.
    Explanation,
    /// Information, or an error that clients can retry. A run says it once.
    Notice,
    /// The plain client suffers it too, and no run can prevent it. `docs/reference/beyond-our-reach.md` lists exactly these.
    BeyondReach,
}

macro_rules! reason_codes {
    ($($consequence:ident { $($(#[$doc:meta])* $name:ident $spelling:literal ,)* })*) => {
        /// The code of a note. A plan holds its codes as texts, because each release has its own.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ReasonCode {
            $($($(#[$doc])* $name,)*)*
        }

        impl ReasonCode {
            #[cfg(test)]
            pub(crate) const ALL: &[Self] = &[$($(Self::$name,)*)*];

            pub const fn as_str(self) -> &'static str {
                match self {
                    $($(Self::$name => $spelling,)*)*
                }
            }

            pub(crate) fn parse(spelling: &str) -> Option<Self> {
                match spelling {
                    $($($spelling => Some(Self::$name),)*)*
                    _ => None,
                }
            }

            pub(crate) const fn consequence(self) -> Consequence {
                match self {
                    $($(Self::$name)|* => Consequence::$consequence,)*
                }
            }

        }
    };
}

reason_codes! {
    Explanation {
        // Why the server would refuse a statement.
        DoesNotFit "does-not-fit",
        HistoryRefused "history-refused",
        NotInVersion "not-in-version",
        QueryRefused "query-refused",
        RefusedByServer "refused-by-server",
        ReservedWord "reserved-word",
        SequenceCache "sequence-cache",
        Syntax "syntax",
        TablespaceDiscarded "tablespace-discarded",
        WsrepMode "wsrep-mode",
        ZeroDate "zero-date",

        // What the server does, and why a statement costs what it does.
        AlgorithmIgnored "algorithm-ignored",
        CopiesRows "copies-rows",
        Copy "copy",
        DemandsCopy "demands-copy",
        DescIgnored "desc-ignored",
        DestroysRows "destroys-rows",
        /// The table is rebuilt only because the statement names the format that it has already.
        FormatAsBefore "format-as-before",
        IndexBuild "index-build",
        InstantBlocked "instant-blocked",
        InstantCompressed "instant-compressed",
        InstantFulltext "instant-fulltext",
        InstantIndexedVirtual "instant-indexed-virtual",
        LockCostsACopy "lock-costs-a-copy",
        MetadataOnly "metadata-only",
        MissingFact "missing-fact",
        NewObject "new-object",
        NoTableData "no-table-data",
        NotNull "not-null",
        OnlineInToi "online-in-toi",
        PartitionCopy "partition-copy",
        PartitionPack "partition-pack",
        PartitionRecreate "partition-recreate",
        ReadsOnly "reads-only",
        ReadsRows "reads-rows",
        Rebuild "rebuild",
        RowsLeave "rows-leave",
        ServerDiffers "server-differs",
        WaitIgnored "wait-ignored",

        // What the statement means. `data-loss` needs consent, and the plan shows it by itself.
        DataLoss "data-loss",
        DependentsMayFail "dependents-may-fail",
        Kept "kept",
        QueriesUseIt "queries-use-it",

        // How it is sent.
        BackfillReplayed "backfill-replayed",
        LeftOut "left-out",
        LockWait "lock-wait",
        OneCopy "one-copy",
        OldNotKept "old-not-kept",
        PurgePaused "purge-paused",
        RowsInPlace "rows-in-place",
        SessionOnly "session-only",
        SkipsWrittenRows "skips-written-rows",
        TakenApart "taken-apart",
        TimeLimit "time-limit",

        // Why a method is chosen or ruled out.
        AsSaved "as-saved",
        /// The statements share one swap, so that a key stays in force.
        ChangedTogether "changed-together",
        ConnectedTables "connected-tables",
        CopiedBeside "copied-beside",
        CopyIsSafer "copy-is-safer",
        DroppedNodeByNode "dropped-node-by-node",
        InChunks "rows-in-parts",
        MethodOverride "method-override",
        NoGuards "no-guards",
        NoShadowTable "no-shadow-table",
        /// The result depends on a time zone that the other nodes would not get.
        OwnTimeZone "own-time-zone",
        RollAvoidsHang "roll-avoids-hang",
        RollConditionsAccepted "roll-conditions-accepted",
        RollConditionsOpen "roll-conditions-open",
        RollSafe "roll-safe",
        /// Each node would compute values of its own, by any method that runs the statement on all of them.
        RowsDiffer "rows-differ",
        /// The nodes would compute the same values in TOI, but not one after the other.
        RowsDifferInRoll "rows-differ-in-roll",
        RowsMisfit "rows-misfit",
        StallOverPolicy "stall-over-policy",
        StallUnknown "stall-unknown",
        StallWithinPolicy "stall-within-policy",
        SwapBack "swap-back",
        ToiBrief "toi-brief",
        ToiUnfenced "toi-unfenced",
        TooFewNodes "too-few-nodes",
        WayForbidden "way-forbidden",

        // Why a statement is refused, whatever the user accepts.
        NodesHoldOtherRows "nodes-hold-other-rows",
        NotCommitted "not-committed",
        NotDdl "not-ddl",
        NotFollowed "not-followed",
        Rollback "rollback",
        RowsNotReplicated "rows-not-replicated",
        RowsUnread "rows-unread",
        SettingNotReplicated "setting-not-replicated",
        SettingRefused "setting-refused",
        SeveralStatements "several-statements",
        TimeZonesDiffer "time-zones-differ",

        // Advice for a refused statement.
        AppendMembers "append-members",
        /// The advice holds the whole migration for a column of a foreign key.
        ChangeTogether "change-together",
        DeleteInstead "delete-instead",
        ExpandAndContract "expand-and-contract",
        MethodAuto "method-auto",
        RenameNowRemoveLater "rename-now-remove-later",
        Split "split",
        ToiInAWindow "toi-in-a-window",

        // What a check could not see, where nothing rests on it, or where the site has answered for good.
        AnsweredForSite "answered-for-site",
    }
    Notice {
        // Errors and waits that clients meet, and can retry.
        BusyTable "busy-table",
        LongTransaction "long-transaction",
        NameMissing "name-missing",
        NoQuietMoment "no-quiet-moment",
        /// A row change of many rows runs as one transaction, which can lose against clients.
        NotChunked "rows-not-chunked",
        PoolConnections "pool-connections",
        RollGuarded "roll-guarded",
        SnapshotIsolation "snapshot-isolation",
        TableInUse "table-in-use",
        WritesFenced "writes-fenced",

        // What the statement does in the plain client too.
        CollationLost "collation-lost",
        DefinerMustStay "definer-must-stay",
        DeletesRows "deletes-rows",
        DependentsFail "dependents-fail",
        DependentsHidden "dependents-hidden",
        DropsObject "drops-object",
        IdSteps "auto-increment-steps",
        TimestampsOverwritten "timestamps-overwritten",
        ValuesChange "values-change",

        // How the run goes.
        BackfillUnchecked "backfill-unchecked",
        CannotRoll "cannot-roll",
        CatchUpTime "catch-up-time",
        HistogramsLost "histograms-lost",
        IndexesLast "indexes-last",
        LogReaders "log-readers",
        NoRehearsal "no-rehearsal",
        NodeAway "node-away",
        Pacing "pacing",
        SendWindow "send-window",
        SqlThreadPaused "sql-thread-paused",

        // The site, the account and the files.
        AppliedBefore "applied-before",
        ClientsBypass "clients-bypass",
        LittleDisk "little-disk",
        MissingFiles "missing-files",
        PrivilegeMissing "privilege-missing",
        ServerIdsDiffer "server-ids-differ",
        TenantsDiffer "tenants-differ",
        UntestedVersion "untested-version",
    }
    BeyondReach {
        GaleraLosesCommits "galera-loses-commits",
        CascadeUnseen "cascade-unseen",
        UnspecifiedValues "unspecified-values",
        WriteBetweenStatements "write-between-statements",
        UnreplicatedWrite "unreplicated-write",
        StaleColumnNames "stale-column-names",
        CachedStatement "cached-statement",
        ClientHangs "client-hangs",
        UnseenStreaming "unseen-streaming",
        OnlinePartitionCopy "online-partition-copy",
        ServerCrash "server-crash",
        ForeignDdl "foreign-ddl",
        ForeignTimeZone "foreign-time-zone",
        UnseenReader "unseen-reader",
        UnseenMaintenance "unseen-maintenance",
        UnseenUndo "unseen-undo",
        UnseenRestore "unseen-restore",
        FrozenTool "frozen-tool",
        JournalUnwritable "journal-unwritable",
    }
}

/// What a row check looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowDefect {
    /// Values that a conversion changes without an error.
    Altered,
    /// An AUTO_INCREMENT counter beyond the column's new type.
    Counter,
    Duplicates,
    InvalidCharacters,
    InvalidValues,
    /// Values that only ALTER TABLE itself converts rightly.
    Irregular,
    MembersInUse,
    Nulls,
    Orphans,
    OutOfRange,
    TooLong,
    /// Rows that a new AUTO_INCREMENT would number in another order on each node.
    Unnumbered,
    Violations,
}

impl RowDefect {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Altered => "altered",
            Self::Counter => "counter",
            Self::Duplicates => "duplicates",
            Self::InvalidCharacters => "invalid-characters",
            Self::InvalidValues => "invalid-values",
            Self::Irregular => "irregular",
            Self::MembersInUse => "members-in-use",
            Self::Nulls => "nulls",
            Self::Orphans => "orphans",
            Self::OutOfRange => "out-of-range",
            Self::TooLong => "too-long",
            Self::Unnumbered => "unnumbered",
            Self::Violations => "violations",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_guarantees_name_exactly_what_is_beyond_our_reach() {
        let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/reference/beyond-our-reach.md"))
            .unwrap();
        let named = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
        let beyond = ReasonCode::ALL.iter().filter(|code| code.consequence() == Consequence::BeyondReach);
        assert_eq!(Vec::from_iter(named), Vec::from_iter(beyond.map(|code| code.as_str())));
    }
}
