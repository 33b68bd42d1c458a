//! The work that a statement causes on one server, from its text and the table's definition. Sizes are applied later.

use serde::{Deserialize, Serialize};

use crate::ddl::ast::{Body, KeyType, Kind, Operation, PartitionNames, PartitionOp, Statement};
use crate::ddl::model::{Applied, BaseType, Column, Key, Table};
use crate::ddl::{Algorithm, Judgement, Moves};

/// What a statement does with the table's rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkKind {
    /// Metadata only.
    #[default]
    Nothing,
    /// Rows are read to build keys.
    Keys,
    /// The table is rebuilt in place, and its keys are built by sorting.
    Rebuild,
    /// Rows are inserted one by one into a new table and each of its keys.
    Copy,
}

impl From<Algorithm> for WorkKind {
    fn from(algorithm: Algorithm) -> Self {
        match algorithm {
            Algorithm::Instant => Self::Nothing,
            Algorithm::Nocopy => Self::Keys,
            Algorithm::Inplace => Self::Rebuild,
            Algorithm::Copy => Self::Copy,
        }
    }
}

/// The work that a statement causes on one server, independent of the table's size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Job {
    pub work: WorkKind,
    /// Secondary keys that are made; each foreign key that is new counts as one more, for looking up its parents.
    pub keys: u32,
    /// Bytes of one row that go into those keys, about.
    pub key_bytes: u64,
    /// For new FULLTEXT keys: the bytes of a row that are not text.
    pub not_text: u64,
    /// Tablespace files, of which each costs time: one for each partition before or after, whichever is more, and those of
    /// the FULLTEXT keys that are made. 0 counts as one.
    pub files: u32,
    /// Tables that are removed one after the other. 0 counts as one.
    pub tables: u32,
    /// The fraction of the table's files that is deleted, which takes time even in a metadata-only statement.
    pub gone: f64,
    /// The fraction of a row's text bytes that new FULLTEXT keys read, summed over the keys; 0 without any.
    pub text_share: f64,
}

/// The assumed length in bytes of a value of variable length.
const USUAL_LENGTH: u64 = 32;
/// The number of auxiliary tables that InnoDB creates for a FULLTEXT key.
const FULLTEXT_FILES: usize = 6;
/// The bytes that InnoDB stores with each row: header, transaction id and undo pointer.
const ROW_HEAD: u64 = 25;

impl Job {
    /// A stand-in job where only the algorithm is known. It assumes one secondary key of average length.
    pub fn usual(algorithm: Algorithm) -> Self {
        Self { work: algorithm.into(), keys: 1, key_bytes: USUAL_LENGTH, ..Self::default() }
    }

    /// The job of making those secondary keys of a table that `is_made` chooses.
    pub(in crate::plan) fn with_keys(work: WorkKind, table: &Table, is_made: impl Fn(&Key) -> bool) -> Self {
        let not_text = ROW_HEAD + table.columns.iter().filter_map(fixed_size_bytes).sum::<u64>();
        let mut job = Self { work, not_text, ..Self::default() };
        for key in table.keys.iter().filter(|key| key.kind != KeyType::Primary && is_made(key)) {
            if key.kind == KeyType::Fulltext {
                job.text_share += text_share(key, table);
            } else {
                job.keys += 1;
                job.key_bytes += columns(key, table).map(length).sum::<u64>();
            }
        }
        job
    }

    /// The job of a statement that was judged on these tables. For an unknown table, the keys that the text names count.
    pub fn of(statement: &Statement, applied: &Applied, judgement: &Judgement) -> Self {
        let work = match judgement.moves {
            Moves::Nothing => {
                let before = files(applied.before.as_deref());
                let files = saturating_u32(before.max(files(applied.after.as_deref())));
                return Self { files, gone: deleted_file_fraction(statement, before), ..Self::default() };
            }
            Moves::Reads => return Self::reading(statement, applied.before.as_deref()),
            Moves::Keys => WorkKind::Keys,
            Moves::Rows if judgement.algorithm.is_some_and(|algorithm| algorithm < Algorithm::Copy) => {
                WorkKind::Rebuild
            }
            // At worst all rows are in the partitions concerned, and partitions are copied row by row.
            Moves::Rows | Moves::Partitions => WorkKind::Copy,
        };
        let Some(after) = applied.after.as_deref() else {
            let named =
                |operation: &&Operation| matches!(operation, Operation::AddKey(_) | Operation::AddForeignKey(_));
            let keys = saturating_u32(statement.operations().into_iter().filter(named).count()).max(1);
            return Self { work, keys, key_bytes: u64::from(keys) * USUAL_LENGTH, ..Self::default() };
        };
        let before = applied.before.as_deref();
        // A key is rebuilt when the character set or collation of one of its columns changes.
        let sorts_alike = |before: &Table, key: &Key| {
            let order = |column: &Column| (column.data_type.charset.clone(), column.data_type.collation.clone());
            columns(key, after)
                .all(|column| before.column_by_id(column.id).is_some_and(|old| order(old) == order(column)))
        };
        let stays =
            |before: &Table, key: &Key| before.keys.iter().any(|old| old.id == key.id) && sorts_alike(before, key);
        let new = |key: &&Key| work != WorkKind::Keys || before.is_none_or(|before| !stays(before, key));
        let made: Vec<&Key> = after.keys.iter().filter(|key| key.kind != KeyType::Primary).filter(new).collect();
        let is_new = |name: &str| before.is_some_and(|before| before.foreign_key(name).is_none());
        let parents = after.foreign_keys.iter().filter(|key| is_new(&key.name)).count();
        let text: f64 = made.iter().filter(|key| key.kind == KeyType::Fulltext).map(|key| text_share(key, after)).sum();
        let plain = made.iter().filter(|key| key.kind != KeyType::Fulltext);
        let of_text = FULLTEXT_FILES * (made.len() - plain.clone().count());
        let untouched = match copied_partitions(statement).len() {
            0 => 0,
            named => {
                before.and_then(|it| it.partitioning.as_ref()).map_or(0, |it| it.partitions.len().saturating_sub(named))
            }
        };
        Self {
            work,
            files: saturating_u32(files(before).max(files(Some(after))) - untouched + of_text),
            keys: saturating_u32(plain.clone().count() + parents),
            gone: 0.0,
            tables: 0,
            key_bytes: plain.map(|key| columns(key, after).map(length).sum::<u64>()).sum(),
            not_text: ROW_HEAD + after.columns.iter().filter_map(fixed_size_bytes).sum::<u64>(),
            text_share: text,
        }
    }
}

/// The assumed number of columns of an unknown table.
const USUAL_COLUMNS: usize = 10;
/// The cost of reading a row, and of gathering statistics on one column, in equivalent bytes of a key build. On a million rows of
/// 73 MB with four columns, three servers on one busy machine, EXCHANGE PARTITION took 0.4 s and ANALYZE .. PERSISTENT FOR ALL
/// 1.0 s, where these costs say 1.0 and 2.2.
const READ_AND_STATS_COST_BYTES: [u64; 2] = [40, 20];

impl Job {
    /// The job of a statement that reads every row and writes none.
    fn reading(statement: &Statement, table: Option<&Table>) -> Self {
        let gathers = |operation: &Operation| matches!(operation, Operation::Partition(op) if matches!(**op, PartitionOp::Analyze { .. }));
        let columns = match table {
            _ if statement.kind != Kind::AnalyzeTable && !statement.operations().into_iter().any(gathers) => 0,
            Some(table) => table.columns.len(),
            None => USUAL_COLUMNS,
        };
        let key_bytes =
            READ_AND_STATS_COST_BYTES[0] + READ_AND_STATS_COST_BYTES[1] * u64::from(saturating_u32(columns));
        // Each file is only opened, as for a metadata change. That costs a fifth of building keys in it.
        Self { work: WorkKind::Keys, key_bytes, files: saturating_u32(files(table)) / 5, ..Self::default() }
    }
}

/// The partitions that REORGANIZE or REBUILD names. No row of the others is read.
pub(crate) fn copied_partitions(statement: &Statement) -> Vec<String> {
    let [Operation::Partition(maintenance)] = statement.operations()[..] else { return Vec::new() };
    match maintenance.as_ref() {
        PartitionOp::Reorganize { names, .. } | PartitionOp::Rebuild(PartitionNames::Names(names)) => {
            names.iter().map(|name| name.value.clone()).collect()
        }
        _ => Vec::new(),
    }
}

fn saturating_u32(items: usize) -> u32 {
    u32::try_from(items).unwrap_or(u32::MAX)
}

/// Files of a table: one for each partition or subpartition.
fn files(table: Option<&Table>) -> usize {
    let Some(table) = table else { return 0 };
    let partitions = table.partitioning.iter().flat_map(|partitioning| &partitioning.partitions);
    partitions.map(|partition| partition.subpartitions.len().max(1)).sum::<usize>().max(1)
}

/// The fraction of a table's `files` that DROP or TRUNCATE deletes.
fn deleted_file_fraction(statement: &Statement, files: usize) -> f64 {
    let of = |names: usize| f64::from(saturating_u32(names)) / f64::from(saturating_u32(files.max(1)));
    let part = |operation: &Operation| {
        let Operation::Partition(maintenance) = operation else { return 0.0 };
        match maintenance.as_ref() {
            PartitionOp::Drop { names, .. } | PartitionOp::Truncate(PartitionNames::Names(names)) => of(names.len()),
            PartitionOp::Truncate(PartitionNames::All) => 1.0,
            _ => 0.0,
        }
    };
    match &statement.body {
        Body::Drop(drop) if matches!(statement.kind, Kind::DropTable | Kind::DropDatabase) && !drop.temporary => 1.0,
        Body::TruncateTable { .. } => 1.0,
        _ => statement.operations().into_iter().map(part).sum::<f64>().min(1.0),
    }
}

fn columns<'a>(key: &'a Key, table: &'a Table) -> impl Iterator<Item = &'a Column> {
    key.parts.iter().filter_map(|part| table.column_by_id(part.column))
}

fn length(column: &Column) -> u64 {
    fixed_size_bytes(column).unwrap_or_else(|| column.data_type.length.unwrap_or(USUAL_LENGTH).min(USUAL_LENGTH))
}

/// The fraction of a row's text that the key reads, assuming that each column is filled to its declared length.
fn text_share(key: &Key, table: &Table) -> f64 {
    let room = |column: &Column| match fixed_size_bytes(column) {
        Some(_) => 0.0,
        // TEXT and BLOB have no useful declared length, so assume a long value.
        #[allow(clippy::cast_precision_loss, reason = "a share")]
        None => column.data_type.length.unwrap_or(1000) as f64,
    };
    let all: f64 = table.columns.iter().map(room).sum();
    if all > 0.0 { columns(key, table).map(room).sum::<f64>() / all } else { 1.0 }
}

/// The size in bytes of a value of a fixed-size type; 0 for a virtual column.
fn fixed_size_bytes(column: &Column) -> Option<u64> {
    use BaseType as T;
    if column.generated.as_ref().is_some_and(|generated| generated.kind == crate::ddl::ast::GeneratedKind::Virtual) {
        return Some(0);
    }
    Some(match column.data_type.base {
        T::TinyInt | T::Year => 1,
        T::SmallInt | T::Enum => 2,
        T::MediumInt | T::Date | T::Time => 3,
        T::Int | T::Float | T::Timestamp | T::Inet4 => 4,
        T::BigInt | T::Double | T::DateTime | T::Decimal | T::Bit | T::Set => 8,
        T::Uuid | T::Inet6 => 16,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::model::{Catalog, Settings};
    use crate::ddl::{ServerProfile, judge};
    use crate::sql::{Dialect, ServerVersion};

    fn job(table: &str, sql: &str) -> Job {
        let version = ServerVersion::new(10, 11, 19);
        let mut catalog = Catalog::new(Settings::of(version));
        let dialect = Dialect::new(version);
        catalog.apply(&crate::ddl::parse(table, dialect), table, Some("app"));
        let tree = crate::ddl::parse(sql, dialect);
        let applied = catalog.apply(&tree, sql, Some("app"));
        Job::of(&tree, &applied, &judge(&tree, sql, &applied, &ServerProfile::of(version)))
    }

    const PLAIN: &str = "CREATE TABLE t (id INT PRIMARY KEY, v TEXT) ENGINE=InnoDB";
    const PARTED: &str = "CREATE TABLE t (id INT PRIMARY KEY, v TEXT) ENGINE=InnoDB PARTITION BY RANGE (id) \
        (PARTITION p0 VALUES LESS THAN (10), PARTITION p1 VALUES LESS THAN (20), PARTITION p2 VALUES LESS THAN (30), \
        PARTITION p3 VALUES LESS THAN MAXVALUE)";

    #[test]
    fn files_are_counted_on_the_side_that_has_more() {
        for (table, sql, files) in [
            (PLAIN, "ALTER TABLE t FORCE", 1),
            (PLAIN, "ALTER TABLE t PARTITION BY HASH (id) PARTITIONS 8", 8),
            (PARTED, "ALTER TABLE t REMOVE PARTITIONING", 4),
            (PARTED, "ALTER TABLE t ADD COLUMN c INT", 4),
            (PLAIN, "ALTER TABLE t ADD FULLTEXT (v)", 7),
        ] {
            assert_eq!(job(table, sql).files, files, "{sql}");
        }
    }

    #[test]
    fn reading_every_row_is_work_although_nothing_is_written() {
        for (table, sql, work, key_bytes) in [
            (PARTED, "ALTER TABLE t EXCHANGE PARTITION p0 WITH TABLE u", WorkKind::Keys, 40),
            (PARTED, "ALTER TABLE t EXCHANGE PARTITION p0 WITH TABLE u WITHOUT VALIDATION", WorkKind::Nothing, 0),
            (PARTED, "ALTER TABLE t CONVERT TABLE u TO PARTITION p9 VALUES LESS THAN (99)", WorkKind::Keys, 40),
            (PARTED, "ALTER TABLE t ANALYZE PARTITION p0 PERSISTENT FOR ALL", WorkKind::Keys, 80),
            (PARTED, "ALTER TABLE t ANALYZE PARTITION p0", WorkKind::Nothing, 0),
            (PARTED, "ALTER TABLE t OPTIMIZE PARTITION p0", WorkKind::Rebuild, 0),
            (PLAIN, "ANALYZE TABLE t PERSISTENT FOR ALL", WorkKind::Keys, 80),
            (PLAIN, "ANALYZE TABLE t", WorkKind::Nothing, 0),
        ] {
            let job = job(table, sql);
            assert_eq!((job.work, job.key_bytes), (work, key_bytes), "{sql}");
        }
    }

    #[test]
    fn what_is_thrown_away_is_a_part_of_the_table() {
        for (table, sql, part) in [
            (PLAIN, "DROP TABLE t", 1.0),
            (PLAIN, "TRUNCATE TABLE t", 1.0),
            (PLAIN, "ALTER TABLE t DROP COLUMN v", 0.0),
            (PARTED, "ALTER TABLE t DROP PARTITION p0", 0.25),
            (PARTED, "ALTER TABLE t TRUNCATE PARTITION p0, p1", 0.5),
            (PARTED, "ALTER TABLE t TRUNCATE PARTITION ALL", 1.0),
            (PLAIN, "DROP DATABASE app", 1.0),
            (PLAIN, "DROP VIEW v", 0.0),
            (PLAIN, "DROP TEMPORARY TABLE t", 0.0),
        ] {
            assert!((job(table, sql).gone - part).abs() < 1e-9, "{sql}");
        }
    }
}
