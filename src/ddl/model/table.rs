//! A table.

use std::collections::BTreeMap;

use super::column::{Column, ColumnId, same_name};
use super::{Columns, Settings};
use crate::ddl::ast::{IndexType, KeyType, PartitionMethod, ReferentialAction, TableOption};

/// A key's identity: it survives renames, and changes when a key is dropped and added again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub u32);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Check {
    /// Its name; a column's own check has the column's name.
    pub name: String,
    pub text: String,
    /// The columns that it reads.
    pub columns: Vec<ColumnId>,
    /// It stands in this column's definition and goes when the column is redefined.
    pub column: Option<ColumnId>,
}

/// One column of a key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyPart {
    pub column: ColumnId,
    /// The prefix in characters (bytes for binary types), where the key does not hold whole values.
    pub prefix: Option<u64>,
    pub descending: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Key {
    pub id: KeyId,
    /// Its name; `PRIMARY` for the primary key.
    pub name: String,
    pub kind: KeyType,
    pub parts: Vec<KeyPart>,
    /// USING, where it was written.
    pub using: Option<IndexType>,
    /// A unique key that is kept as a hash of its values, in a hidden virtual column: too long for an index (blobs
    /// without prefix, long strings) or USING HASH on an engine without hash indexes.
    pub long_hash: bool,
    pub ignored: bool,
    /// Made by the server for a foreign key: it goes silently when another key can do its work.
    pub generated_for_fk: bool,
    /// WITHOUT OVERLAPS of this period.
    pub without_overlaps: Option<String>,
    /// Its comment; empty for none.
    pub comment: String,
    /// WITH PARSER.
    pub parser: Option<String>,
    /// KEY_BLOCK_SIZE in KiB.
    pub key_block_size: Option<u64>,
    /// CLUSTERING, and what engines define: `m`, `distance`.
    pub options: BTreeMap<String, String>,
}

impl Key {
    /// Whether the server can read a range of values from this index.
    pub(crate) fn is_ordered(&self) -> bool {
        matches!(self.kind, KeyType::Primary | KeyType::Unique | KeyType::Index) && !self.long_hash && !self.ignored
    }

    /// Whether the column is one of its parts.
    pub(crate) fn has_column(&self, id: ColumnId) -> bool {
        self.parts.iter().any(|part| part.column == id)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForeignKey {
    pub name: String,
    pub columns: Vec<ColumnId>,
    /// The parent's database; `None` for the same one.
    pub parent_database: Option<String>,
    pub parent_table: String,
    pub parent_columns: Vec<String>,
    /// ON DELETE; RESTRICT where nothing was written.
    pub on_delete: ReferentialAction,
    /// ON UPDATE; RESTRICT where nothing was written.
    pub on_update: ReferentialAction,
}

impl ForeignKey {
    /// Whether a change of the parent changes rows of the child.
    pub(crate) fn cascades(&self) -> bool {
        self.on_delete.cascades() || self.on_update.cascades()
    }

    /// Whether a change of the parent gives the child's columns other values, which fires no trigger.
    pub(crate) fn changes_values(&self) -> bool {
        self.on_update.cascades() || self.on_delete.cascades() && self.on_delete != ReferentialAction::Cascade
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Period {
    pub name: String,
    pub start: ColumnId,
    pub end: ColumnId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versioning {
    /// The columns of the period: named ones, or the hidden `row_start` and `row_end`.
    pub start: ColumnId,
    /// See `start`.
    pub end: ColumnId,
    /// The columns are BIGINT UNSIGNED transaction numbers, not timestamps.
    pub by_transaction: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partition {
    /// Its name; `p0`, `p1`, .. where the server named it.
    pub name: String,
    /// VALUES as written, such as `LESS THAN (10)`, for all but HASH and KEY.
    pub values: Option<String>,
    /// The names of its subpartitions, where there are any.
    pub subpartitions: Vec<String>,
    pub options: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partitioning {
    /// The method, as it was written. Its spans belong to the statement that wrote it: use [`Self::text`] instead.
    pub method: PartitionMethod,
    /// The method and its expression, as written: `RANGE (YEAR(d))`.
    pub text: String,
    /// The columns that decide on a row's partition.
    pub columns: Vec<ColumnId>,
    /// The partitions in order.
    pub partitions: Vec<Partition>,
    /// SUBPARTITION BY, as written.
    pub subpartition: Option<String>,
    /// The columns that decide on a row's subpartition.
    pub subpartition_columns: Vec<ColumnId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableOptions {
    /// The engine as the server spells it: `InnoDB`, `MyISAM`, `Aria`, `MEMORY`.
    pub engine: String,
    /// ROW_FORMAT in upper case, where it was written and is not DEFAULT.
    pub row_format: Option<String>,
    /// The default character set; `None` where it is not known.
    pub charset: Option<String>,
    /// The default collation; `None` where it is not known.
    pub collation: Option<String>,
    /// The comment; empty for none.
    pub comment: String,
    /// KEY_BLOCK_SIZE in KiB.
    pub key_block_size: Option<u64>,
    /// AUTO_INCREMENT, the next value.
    pub auto_increment: Option<u64>,
    /// All others, in lower case: `page_compressed`, `encrypted`, `stats_persistent`, `transactional`, `checksum`, ...
    pub others: BTreeMap<String, String>,
}

/// Whether InnoDB keeps a hidden column FTS_DOC_ID, which a FULLTEXT key brings and leaves behind when it goes. No
/// definition shows it; columns of such a table are never added, dropped or moved instantly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum HiddenDocId {
    /// The table's history is unknown.
    #[default]
    Unknown,
    /// A FULLTEXT key stands, or was dropped by a statement that was followed.
    There,
    /// The table was made, or rebuilt, by a statement that was followed, without a FULLTEXT key.
    Gone,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// Its database; `None` where none was named and no USE stands before it.
    pub database: Option<String>,
    pub name: String,
    pub temporary: bool,
    /// The columns in order, hidden ones of system versioning included at the end.
    pub columns: Columns,
    /// The keys, in the order in which the server keeps them: primary, unique without NULL, other unique, the rest,
    /// FULLTEXT last. Certification keys are numbered by it.
    pub keys: Vec<Key>,
    /// The foreign keys of this table as the child.
    pub foreign_keys: Vec<ForeignKey>,
    pub checks: Vec<Check>,
    /// Application periods.
    pub periods: Vec<Period>,
    pub versioning: Option<Versioning>,
    pub partitioning: Option<Partitioning>,
    pub options: TableOptions,
    /// The definition held something that was not understood, or came from a query: what is here is a part of the
    /// truth. The worst case must be assumed.
    pub incomplete: bool,
    /// IF NOT EXISTS made it while it was unknown whether it was there: it may be another one, and older.
    pub supposed: bool,
    /// Neither its definition nor anybody else says its default character set: what the options have is that of a
    /// server with default settings.
    pub charset_assumed: bool,
    /// What a FULLTEXT key may have left behind.
    pub hidden_doc_id: HiddenDocId,
    /// The row format, in upper case, in which InnoDB keeps a table whose definition names none, where it is not today's default:
    /// `innodb_default_row_format` was another one when the table was made. A rebuild ends that (measured).
    pub old_format: Option<String>,
    /// The last identity that was given away.
    pub(super) next_id: u32,
}

impl Table {
    /// A column by name; names of columns are compared without case.
    pub fn column(&self, name: &str) -> Option<&Column> {
        self.columns.named(name).next()
    }

    pub fn column_by_id(&self, id: ColumnId) -> Option<&Column> {
        self.columns.get(self.columns.place_of(id)?)
    }

    /// The columns whose definition, their own checks included, may be another one in `other`.
    pub(crate) fn columns_apart_from(&self, other: &Self) -> super::columns::ColumnIter<'_> {
        // Those of a new column do not concern the others.
        let (fewer, more) = if self.checks.len() < other.checks.len() { (self, other) } else { (other, self) };
        let is_of_a_new_one = |check: &Check| check.column.is_none_or(|id| id.0 > fewer.next_id);
        match more.checks.strip_prefix(&fewer.checks[..]) {
            Some(added) if added.iter().all(is_of_a_new_one) => self.columns.apart_from(&other.columns),
            _ => self.columns.iter(),
        }
    }

    /// The columns that a generated column reads, by itself and through other generated columns.
    pub(crate) fn inputs_of<'t>(&'t self, column: &Column) -> Vec<&'t Column> {
        let read = |column: &Column| column.generated.as_ref().map(|by| by.columns.clone()).unwrap_or_default();
        let (mut inputs, mut waiting) = (Vec::<&Column>::new(), read(column));
        while let Some(id) = waiting.pop() {
            if let Some(input) = self.column_by_id(id).filter(|_| inputs.iter().all(|known| known.id != id)) {
                waiting.extend(read(input));
                inputs.push(input);
            }
        }
        inputs
    }

    /// Where a column stands, from 0.
    pub(crate) fn column_index(&self, id: ColumnId) -> Option<usize> {
        self.columns.place_of(id)
    }

    /// A key by name, compared without case.
    pub fn key(&self, name: &str) -> Option<&Key> {
        self.keys.iter().find(|key| same_name(&key.name, name))
    }

    /// The primary key that was declared.
    pub fn primary_key(&self) -> Option<&Key> {
        self.keys.iter().find(|key| key.kind == KeyType::Primary)
    }

    /// What InnoDB clusters by: the primary key, else the first unique key whose columns are all NOT NULL and whole;
    /// `None` stands for its hidden row number.
    pub(crate) fn clustered_key(&self) -> Option<&Key> {
        self.primary_key().or_else(|| {
            self.keys.iter().find(|key| {
                key.kind == KeyType::Unique
                    && !key.long_hash
                    && key.parts.iter().all(|part| {
                        part.prefix.is_none() && self.column_by_id(part.column).is_some_and(|column| !column.nullable)
                    })
            })
        })
    }

    /// Whether this is the [`Self::clustered_key`].
    pub(crate) fn is_clustered_by(&self, key: &Key) -> bool {
        self.clustered_key().is_some_and(|clustered| clustered.id == key.id)
    }

    /// Unique keys over whole columns, all of them among `columns`: rows that agree in `columns` would agree in such a
    /// key, so it already forbids them. Rows with a NULL among `columns` never agree.
    pub(crate) fn unique_keys_within(&self, columns: &[ColumnId]) -> impl Iterator<Item = &Key> {
        self.keys.iter().filter(|key| {
            key.kind.is_unique()
                && key.without_overlaps.is_none()
                && key.parts.iter().all(|part| part.prefix.is_none() && columns.contains(&part.column))
        })
    }

    /// Whether the table is what stands here, and nothing else.
    pub(crate) fn is_fully_known(&self) -> bool {
        !self.incomplete && !self.supposed
    }

    pub(crate) fn is_innodb(&self) -> bool {
        self.options.engine.eq_ignore_ascii_case("innodb")
    }

    /// Whether an index has a virtual column, also the hidden one of a long UNIQUE key.
    pub(crate) fn has_virtual_index(&self) -> bool {
        let is_virtual = |part: &KeyPart| self.column_by_id(part.column).is_some_and(Column::is_virtual);
        self.keys.iter().any(|key| key.long_hash || key.parts.iter().any(is_virtual))
    }

    /// The format in which InnoDB keeps the rows, in upper case.
    pub fn row_format<'t>(&'t self, settings: &'t Settings) -> &'t str {
        let compressed = self.options.key_block_size.is_some_and(|size| size > 0).then_some("COMPRESSED");
        let kept = self.options.row_format.as_deref().or(compressed).or(self.old_format.as_deref());
        kept.unwrap_or(&settings.row_format)
    }

    /// Whether the table has this ROW_FORMAT or KEY_BLOCK_SIZE. A server rebuilds the table also then.
    pub(crate) fn has_format(&self, option: &TableOption, settings: &Settings) -> bool {
        match option.name.as_str() {
            "row_format" => self.row_format(settings).eq_ignore_ascii_case(&option.value),
            "key_block_size" => self.options.key_block_size.is_some_and(|size| size.to_string() == option.value),
            _ => false,
        }
    }

    /// Whether a FULLTEXT key of InnoDB numbers its documents in a hidden column.
    pub(super) fn needs_doc_id(&self) -> bool {
        self.is_innodb() && self.has_fulltext() && !self.numbers_its_documents()
    }

    pub(crate) fn has_fulltext(&self) -> bool {
        self.keys.iter().any(|key| key.kind == KeyType::Fulltext)
    }

    /// Whether a FULLTEXT key numbers its documents in a column of the table's own.
    pub(crate) fn numbers_its_documents(&self) -> bool {
        self.has_fulltext() && self.column("FTS_DOC_ID").is_some()
    }

    /// Whether two tables differ in nothing but their names.
    pub(crate) fn same_but_name(&self, other: &Self) -> bool {
        let mut other = other.clone();
        other.database.clone_from(&self.database);
        other.name.clone_from(&self.name);
        other.next_id = self.next_id;
        if self.foreign_keys.len() == other.foreign_keys.len() {
            // Foreign keys that were named after the table, and those that refer to it, follow its name.
            other.foreign_keys.clone_from(&self.foreign_keys);
        }
        *self == other
    }

    /// A foreign key by name, compared without case.
    pub(crate) fn foreign_key(&self, name: &str) -> Option<&ForeignKey> {
        self.foreign_keys.iter().find(|key| same_name(&key.name, name))
    }
}
