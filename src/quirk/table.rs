//! The table itself. A row has a name, the releases, the source, whether it was seen or read, and a sentence.

use super::entry::Entry;
use super::entry::Evidence::{Read, Seen};
use super::entry::Releases::{Before, Between, Only, Since};
use crate::sql::ServerVersion;

const fn v(major: u16, minor: u16, patch: u16) -> ServerVersion {
    ServerVersion::new(major, minor, patch)
}

macro_rules! quirks {
    ($($name:ident: $releases:expr, $source:literal, $evidence:expr, $text:literal;)*) => {
        /// Something that only some releases of MariaDB do.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Quirk {
            $(#[doc = $text] $name,)*
        }

        impl Quirk {
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            pub const fn entry(self) -> &'static Entry {
                &ENTRIES[self as usize]
            }
        }

        const ENTRIES: &[Entry] =
            &[$(Entry { releases: $releases, source: $source, evidence: $evidence, text: $text },)*];
    };
}

quirks! {
    // Replication and locks.
    AlterHasParentKeys: Since(&[v(10, 4, 18), v(10, 5, 9)]), "MDEV-21577", Read,
        "ALTER and TRUNCATE TABLE get certification keys for the table's parents.";
    LosesTableList: Before(&[v(10, 5, 28), v(10, 6, 21), v(10, 11, 11), v(11, 4, 5), v(11, 8, 2)]),
        "MDEV-35018", Seen("10.5.23, not 10.5.29"),
        "ALTER TABLE gets no keys for the tables of its subqueries, nor DROP TABLE for parents. So fewer statements \
         on connected tables have a form that cannot hang the cluster.";
    DdlHasChildKeys: Only(&[v(10, 11, 19), v(11, 8, 9)]), "MDEV-34784", Seen("10.11.19, 11.8.9"),
        "ALTER, TRUNCATE and DROP TABLE get certification keys for the table's children.";
    ToiKillsPurge: Between(&[v(10, 11, 16), v(11, 4, 10), v(11, 8, 6)], &[v(11, 8, 10)]),
        "MDEV-41450", Seen("10.11.19, not 11.8.10"),
        "DDL in TOI can kill a purge thread. If any table has an indexed virtual column, purge then stops and the \
         node leaks memory.";
    LacksWaitStates: Before(&[v(10, 7, 0)]), "MDEV-26352", Seen("10.5.23"),
        "The process list has no states of its own for threads that wait for certification or for TOI.";
    CopiesOnline: Since(&[v(11, 2, 0)]), "experiment", Seen("11.8.9"),
        "ALTER TABLE copies a table under LOCK=NONE. For a partitioned one it keeps writes that were rolled back.";
    ReparsesTriggers: Since(&[v(11, 2, 0)]), "experiment", Seen("11.8.9"),
        "After DDL the statements of a trigger are parsed again. An abort at that moment can crash the node.";
    ChecksSequences: Since(&[
        v(10, 4, 30), v(10, 5, 21), v(10, 6, 14), v(10, 9, 7), v(10, 10, 5), v(10, 11, 4), v(11, 0, 2)
    ]), "MDEV-30388", Read,
        "Galera refuses a sequence that caches values and has an increment of its own.";

    // Rows between two definitions of a table.
    AppliersTakeStored: Before(&[v(11, 0, 0)]), "experiment", Seen("10.11.19"),
        "An applier takes the value of a stored generated column from the row event.";
    AppliersComputeStored: Since(&[v(11, 8, 0)]), "experiment", Seen("11.8.6"),
        "An applier computes the value of a stored generated column.";
    AppliersFillLongDefaults: Since(&[v(11, 8, 0)]), "experiment", Seen("11.8.6, not 10.11.19"),
        "An applier fills in the default of a long column that the row event lacks.";
    AppliersCompareVirtual: Before(&[v(11, 8, 0)]), "experiment", Seen("10.11.19, not 11.8.6"),
        "Without a primary key, an applier also compares virtual columns to find a row.";
    AppliersMatchNames: Since(&[v(12, 3, 0)]), "manual", Read,
        "With `binlog_row_metadata=FULL`, an applier finds columns by name, not by position.";

    // What DDL does.
    IgnoresAlgorithm: Before(&[v(11, 2, 0)]), "experiment", Seen("10.11.19"),
        "ORDER BY, or another engine or partitioning, copies the table also under ALGORITHM=INSTANT or NOCOPY.";
    RefusesHiddenCopy: Since(&[v(11, 8, 0)]), "experiment", Seen("11.8.6"),
        "Such a copy under a cheaper ALGORITHM is known to be refused.";
    HeedsAlterAlgorithm: Before(&[v(11, 5, 0)]), "MDEV-33655", Read,
        "The variables `alter_algorithm` and `old_alter_table` have an effect.";
    DescendingIndexes: Since(&[v(10, 8, 1)]), "MDEV-13756", Read,
        "DESC in an index has an effect.";
    ForeignKeysKeepTypes: Since(&[
        v(10, 4, 31), v(10, 5, 22), v(10, 6, 15), v(10, 9, 8), v(10, 10, 6), v(10, 11, 5), v(11, 0, 3), v(11, 1, 2)
    ]), "MDEV-31086", Read,
        "A column of a foreign key cannot change its type, even without `foreign_key_checks`.";
    ForeignKeyNamesByTable: Since(&[v(12, 1, 0)]), "MDEV-28933", Read,
        "The name of a foreign key is unique within its table only. The server names it by a number, and RENAME TABLE \
         changes no name.";
    LongerTimestamp: Since(&[v(11, 5, 0)]), "MDEV-32188", Read,
        "TIMESTAMP, and so the current row of a system-versioned table, ends in 2106 and not in 2038.";

    // Syntax.
    RenameIfExists: Since(&[v(10, 5, 2)]), "manual", Seen("10.5.23"),
        "RENAME TABLE takes IF EXISTS.";
    RenameClauses: Since(&[v(10, 5, 2)]), "manual", Read,
        "ALTER TABLE has RENAME COLUMN and RENAME INDEX.";
    IgnoredIndexes: Since(&[v(10, 6, 0)]), "manual", Read,
        "An index can be IGNORED.";
    ConvertPartition: Since(&[v(10, 7, 1)]), "manual", Read,
        "A partition can be converted to a table, and back.";
    WithoutValidation: Since(&[v(11, 4, 0)]), "manual", Read,
        "Partition clauses take WITHOUT VALIDATION.";
    DeleteAlias: Since(&[v(11, 6, 0)]), "manual", Read,
        "DELETE FROM takes an alias.";
    UuidType: Since(&[v(10, 7, 0)]), "manual", Read,
        "The type UUID exists.";
    Inet4Type: Since(&[v(10, 10, 0)]), "manual", Read,
        "The type INET4 exists.";
    VectorType: Since(&[v(11, 7, 1)]), "manual", Read,
        "The type VECTOR and its index exist.";
    XmlType: Since(&[v(12, 3, 0)]), "manual", Read,
        "The type XMLTYPE exists.";
    Uca1400Collations: Since(&[v(10, 10, 1)]), "manual", Read,
        "The `uca1400` collations exist.";
    MysqlCollations: Since(&[v(11, 4, 5)]), "manual", Read,
        "MySQL's `0900` collations exist.";
    ReservesOffset: Since(&[v(10, 6, 0)]), "manual", Read,
        "OFFSET is a reserved word.";
    ReservesRowNumber: Between(&[v(10, 7, 0)], &[v(10, 11, 20), v(11, 4, 14), v(11, 8, 10), v(12, 3, 4)]), "MDEV-41566", Read,
        "ROW_NUMBER is a reserved word.";
    ReservesVector: Since(&[v(11, 7, 0)]), "experiment", Seen("11.8.6, not 10.11.19"),
        "VECTOR is a reserved word.";
    ReservesGtidWords: Since(&[v(11, 8, 0)]), "experiment", Seen("11.8.6, not 10.11.19"),
        "SQL_AFTER_GTIDS and SQL_BEFORE_GTIDS are reserved words.";
    ReservesToDate: Between(&[v(12, 3, 0)], &[v(12, 3, 4)]), "MDEV-41657", Read,
        "TO_DATE is a reserved word.";
    ReservesConversion: Since(&[v(12, 3, 0)]), "manual", Read,
        "CONVERSION is a reserved word.";
    IsJson: Since(&[v(12, 3, 0)]), "MDEV-37072", Read,
        "The predicate IS JSON exists.";
    NamedKeyAlgorithms: Since(&[v(12, 3, 0)]), "manual", Read,
        "PARTITION BY KEY takes an algorithm by its name, such as CRC32C.";

    // Privileges.
    SplitsSuper: Since(&[v(10, 5, 2)]), "manual", Read,
        "The parts of SUPER, such as BINLOG ADMIN, are privileges of their own.";
    SuperWritesReadOnly: Before(&[v(10, 11, 0)]), "manual", Read,
        "SUPER includes READ_ONLY ADMIN.";
    SuperIncludesParts: Before(&[v(11, 0, 0)]), "manual", Read,
        "SUPER includes its other parts.";

    // Defaults.
    ExplicitTimestamps: Since(&[v(10, 10, 0)]), "MDEV-28632", Read,
        "`explicit_defaults_for_timestamp` is ON by default.";
    JsonHistograms: Since(&[v(11, 0, 0)]), "manual", Read,
        "`histogram_type` is JSON_HB by default.";
    TlsByDefault: Since(&[v(11, 4, 0)]), "manual", Read,
        "TLS is on by default.";
    Uca1400ByDefault: Since(&[v(11, 5, 0)]), "MDEV-25829", Read,
        "The default collation of Unicode character sets is `uca1400_ai_ci`.";
    Utf8mb4ByDefault: Since(&[v(11, 6, 0)]), "MDEV-19123", Read,
        "The default character set is utf8mb4, not latin1.";
    SnapshotIsolation: Since(&[v(11, 6, 2)]), "manual", Read,
        "`innodb_snapshot_isolation` is ON by default.";

    // Upgrades.
    Galera4: Since(&[v(10, 4, 0)]), "manual", Read,
        "The provider is Galera 4.";
    CompressionPlugins: Since(&[v(10, 7, 0)]), "manual", Read,
        "Each compression algorithm except zlib is a plugin, in a package of its own.";
    RefusesOldWsrepOptions: Since(&[v(10, 7, 0)]), "manual", Seen("10.11.19"),
        "The server does not start with `wsrep_strict_ddl` or `wsrep_replicate_myisam`.";
    RefusesOldOptions: Since(&[v(11, 0, 0)]), "experiment", Seen("11.8.6, not 10.11.19"),
        "The server does not start with `innodb_change_buffer_max_size`, `debug_no_thread_alarm`, `max_tmp_tables` or \
         `old_alter_table`.";
    LacksOldVariables: Since(&[v(12, 0, 0)]), "manual", Read,
        "The variables `big_tables`, `large_page_size` and `storage_engine` are gone.";
    RiskyStepFromSeries: Only(&[v(10, 6, 0)]), "MDEV-33263", Read,
        "MariaDB's manual warns of a rolling upgrade from this series to the next long-term one.";
    ForgetsReplicaGtid: Between(&[v(12, 3, 0)], &[v(12, 3, 3)]), "MDEV-39788", Read,
        "After an upgrade into this series, an asynchronous replica has lost its `master_use_gtid`.";
}
