//! Cuts a table into key ranges of so many rows, and of no more than a few megabytes.

use crate::cluster::{ClusterError, Rows, Session, quote_name};
use crate::dml::Chunks;

/// A key, as one SQL literal for each of its columns.
pub(crate) type Key = Vec<String>;

/// The most bytes of long values in a range. A chunk is one write set, and commits wait while a node applies it.
const MAX_RANGE_BYTES: u64 = 4 << 20;

#[derive(Clone)]
pub(crate) struct Ranges<'a> {
    chunks: &'a Chunks,
    /// The SQL for the bytes of a row's long values. Empty if no column can hold any.
    long_values: String,
    most_bytes: u64,
    /// The SQL for the child rows that a DELETE of a row reaches. They count as rows of its range.
    pub(super) children: Option<String>,
    /// A condition by which an index finds the few rows that matter. Only these are counted and locked.
    pub(super) only: Option<String>,
}

impl<'a> Ranges<'a> {
    pub(crate) async fn of(session: &mut Session, chunks: &'a Chunks) -> Result<Self, ClusterError> {
        const LONG_COLUMNS: &str = "SELECT column_name FROM information_schema.columns WHERE table_schema = ? AND \
                                    table_name = ? AND character_octet_length > 1024 AND extra NOT LIKE 'VIRTUAL%' \
                                    LIMIT 4096";
        let names: Vec<String> =
            session.query_with(LONG_COLUMNS, (&chunks.table.database, &chunks.table.table)).await?.column()?;
        let lengths = Vec::from_iter(names.iter().map(|name| format!("IFNULL(OCTET_LENGTH({}), 0)", quote_name(name))));
        Ok(Self { chunks, long_values: lengths.join(" + "), most_bytes: MAX_RANGE_BYTES, children: None, only: None })
    }

    /// Ranges that are only read make no write set, and may be larger.
    pub(crate) fn for_reading(self) -> Self {
        Self { most_bytes: 32 * MAX_RANGE_BYTES, ..self }
    }

    /// The query that locks the rows of a range for writing, and counts them.
    pub(super) fn lock_query(&self, after: Option<&[String]>, end: &[String]) -> String {
        let (table, range) = (self.chunks.table.quoted(), self.chunks.range(None, after, end));
        let only = self.only.as_ref().map_or_else(String::new, |only| format!(" AND {only}"));
        format!("SELECT COUNT(*) FROM {table} WHERE {range}{only} LIMIT 1 FOR UPDATE")
    }

    /// The query for the key at which the next range of `size` rows ends. It finds none if fewer are left up to `last`.
    pub(super) fn end_query(&self, after: Option<&[String]>, last: Option<&[String]>, size: u64) -> String {
        let (range, order) = (self.chunks.open_range(None, after, last), self.chunks.order());
        let (keys, nth) = (select_keys(self.chunks), format!("ORDER BY {order} LIMIT 1 OFFSET {}", size - 1));
        if let Some(only) = &self.only {
            // To spare a sort, the server might read the whole table.
            let found = format!("IGNORE INDEX FOR ORDER BY (PRIMARY) WHERE {range} AND {only}");
            if self.long_values.is_empty() {
                return format!("{keys} {found} {nth}");
            }
            // The index gives the rows in another order, so they are summed up after the sort.
            let key = Vec::from_iter(self.chunks.key.iter().map(|column| quote_name(&column.name))).join(", ");
            return format!(
                "SELECT {} FROM (SELECT {key}, SUM(galera_schema_bytes) OVER (ORDER BY {order}) AS galera_schema_sum FROM \
                 (SELECT {key}, GREATEST({}, {}) AS galera_schema_bytes FROM {} {found} ORDER BY {order} LIMIT {size}) found) \
                 summed WHERE galera_schema_sum >= {} ORDER BY {order} LIMIT 1",
                self.chunks.key_literals_sql(),
                self.most_bytes.div_ceil(size),
                self.long_values,
                self.chunks.table.quoted(),
                self.most_bytes
            );
        }
        if self.long_values.is_empty() && self.children.is_none() {
            return format!("{keys} WHERE {range} {nth}");
        }
        // A running sum lets the scan stop at the limit. Each row counts for at least its share, which limits the rows too.
        format!(
            "SET @galera_schema_bytes = 0; {keys} WHERE {range} AND (@galera_schema_bytes := @galera_schema_bytes + \
             GREATEST({} * (1 + {}), {})) >= {} ORDER BY {order} LIMIT 1",
            self.most_bytes.div_ceil(size),
            self.children.as_deref().unwrap_or("0"),
            if self.long_values.is_empty() { "0" } else { &self.long_values },
            self.most_bytes
        )
    }
}

/// The most keys in one condition. The server would turn a list of 1,000 into a subquery.
pub(crate) const KEYS_PER_QUERY: usize = 500;

pub(crate) fn select_keys(chunks: &Chunks) -> String {
    format!("SELECT {} FROM {}", chunks.key_literals_sql(), chunks.table.quoted())
}

pub(crate) fn keys_in(rows: &Rows) -> Result<Vec<Key>, ClusterError> {
    rows.iter().map(|row| (0..row.width()).map(|column| row.get(column)).collect()).collect()
}

/// Selects keys. `rest` is the part of the query after the table name.
pub(crate) async fn keys(session: &mut Session, chunks: &Chunks, rest: &str) -> Result<Vec<Key>, ClusterError> {
    keys_in(&session.query(&format!("{} {rest}", select_keys(chunks))).await?)
}

pub(crate) async fn last_key(session: &mut Session, chunks: &Chunks) -> Result<Option<Key>, ClusterError> {
    Ok(keys(session, chunks, &format!("ORDER BY {} LIMIT 1", chunks.reverse_order())).await?.pop())
}

/// The table's rows by the server's statistics.
pub(crate) async fn estimated_rows(session: &mut Session, chunks: &Chunks) -> Result<u64, ClusterError> {
    const ESTIMATED_ROWS_QUERY: &str = "SELECT IFNULL(table_rows, 0) FROM information_schema.tables WHERE table_schema = ? AND \
                        table_name = ? LIMIT 1";
    Ok(session
        .query_with(ESTIMATED_ROWS_QUERY, (&chunks.table.database, &chunks.table.table))
        .await?
        .scalar()?
        .unwrap_or(0))
}
