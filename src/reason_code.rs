//! The codes that one part of the program gives and another one decides by. Users and stored plans have their spellings, so those stay.

macro_rules! reason_codes {
    ($($(#[$doc:meta])* $name:ident $spelling:literal,)*) => {
        /// A reason that a decision rests on. A plan holds its codes as texts, because most only explain, and each release has its own.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum ReasonCode {
            $($(#[$doc])* $name,)*
        }

        impl ReasonCode {
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $spelling,)*
                }
            }

            pub(crate) fn parse(spelling: &str) -> Option<Self> {
                [$(Self::$name,)*].into_iter().find(|code| code.as_str() == spelling)
            }
        }
    };
}

reason_codes! {
    // Why the server would refuse a statement.
    DoesNotFit "does-not-fit",
    NotInVersion "not-in-version",
    RefusedByServer "refused-by-server",
    ReservedWord "reserved-word",
    SequenceCache "sequence-cache",
    Syntax "syntax",

    // Why a statement costs what it does.
    DemandsCopy "demands-copy",
    /// The table is rebuilt only because the statement names the format that it has already.
    FormatAsBefore "format-as-before",
    InstantBlocked "instant-blocked",
    InstantCompressed "instant-compressed",
    InstantFulltext "instant-fulltext",
    InstantIndexedVirtual "instant-indexed-virtual",
    MissingFact "missing-fact",
    NotNull "not-null",

    // Why a method is chosen or ruled out.
    /// The statements share one swap, so that a key stays in force.
    ChangedTogether "changed-together",
    InChunks "rows-in-parts",
    /// A row change of many rows runs as one transaction, which can lose against clients.
    NotChunked "rows-not-chunked",
    /// The result depends on a time zone that the other nodes would not get.
    OwnTimeZone "own-time-zone",
    RollConditionsOpen "roll-conditions-open",
    RollGuarded "roll-guarded",
    /// Each node would compute values of its own, by any method that runs the statement on all of them.
    RowsDiffer "rows-differ",
    /// The nodes would compute the same values in TOI, but not one after the other.
    RowsDifferInRoll "rows-differ-in-roll",
    StallUnknown "stall-unknown",
    SwapBack "swap-back",

    // What clients will notice.
    BusyTable "busy-table",
    NoQuietMoment "no-quiet-moment",
    CannotRoll "cannot-roll",
    CollationLost "collation-lost",
    ClusterHang "cluster-hang",
    ConnectedTables "connected-tables",
    IndexesLast "indexes-last",
    SendWindow "send-window",
    DroppedNodeByNode "dropped-node-by-node",
    DependentsFail "dependents-fail",
    DropsObject "drops-object",
    ValuesChange "values-change",
    DeletesRows "deletes-rows",
    IdSteps "auto-increment-steps",
    DefinerMustStay "definer-must-stay",
    HistogramsLost "histograms-lost",
    SnapshotIsolation "snapshot-isolation",
    TimestampsOverwritten "timestamps-overwritten",
    NameMissing "name-missing",
    WritesFenced "writes-fenced",
    BackfillUnchecked "backfill-unchecked",

    // Advice for a refused statement.
    AppendMembers "append-members",
    /// The advice holds the whole migration for a column of a foreign key.
    ChangeTogether "change-together",
    MethodAuto "method-auto",
    Split "split",
    ToiInAWindow "toi-in-a-window",
}

impl From<ReasonCode> for String {
    fn from(code: ReasonCode) -> Self {
        code.as_str().to_owned()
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

// Conditions of a roll. Users type them after `--accept`, so they are compared as texts.
pub(crate) const CONVERSION_WINDOW: &str = "conversion-window";
pub(crate) const DROPPED_COLUMN_UNUSED: &str = "dropped-column-unused";
pub(crate) const NEW_COLUMN_UNUSED: &str = "new-column-unused";
pub(crate) const RENAMED_COLUMN_UNUSED: &str = "renamed-column-unused";
pub(crate) const UNTESTED_VERSION: &str = "untested-version";
