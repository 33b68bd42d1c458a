//! The shadow table that gives a table without any unique key its first one, on a new AUTO_INCREMENT column.
//!
//! Such rows are known only by their values, and several may be equal. So the mirror and the backfill count: of each
//! value, the shadow table never holds more rows than the table, and in the end as many. An ordinary index finds the
//! candidates, and a digest of all columns tells them apart.
//!
//! Certification must see that a chunk and a write on another node are about the same row, but they share no key. So
//! whoever counts or changes a value first *claims* it: inserts its digest into a helper table, and deletes it again.
//! That leaves a row lock until the commit, and a key in the write set.

use serde::{Deserialize, Serialize};

use super::row_sql::{RowSql, SOURCE_ALIAS};
use crate::ddl::model::Column;
use crate::ddl::rewrite::safe_conversions::stored;
use crate::dml::Chunks;
use crate::plan::facts::TableName;
use crate::plan::{LateCheck, Values};
use crate::sql::quote_name;

/// The most rows with one value of the index. They are copied in one chunk, and each mirrored UPDATE reads them all.
const MOST_TIES: u64 = 5_000;
/// With no more than these, no better index is looked for.
const FEW_TIES: u64 = 100;

const DIGEST_COLUMN: &str = "galera_schema_digest";
/// The variable that holds the new key of a shadow table's row.
const NEW_KEY_VARIABLE: &str = "galera_schema_id";

/// The pieces of SQL by which the rows of both tables are counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keyless {
    table: Side,
    shadow: Side,
    /// The helper table, quoted.
    claims: String,
    /// The table's copied columns. `*` would leave out the invisible ones.
    columns: String,
    /// The backfill up to its FROM.
    insert: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Side {
    /// The table, with its alias and its index.
    from: String,
    /// The SQL expression that hashes one row of this table.
    digest: String,
}

impl Side {
    fn of<'c>(table: &str, index: &str, columns: impl Iterator<Item = &'c Column>) -> Self {
        let from = format!("{table} AS {SOURCE_ALIAS} FORCE INDEX ({})", quote_name(index));
        Self { from, digest: digest(SOURCE_ALIAS, columns) }
    }
}

fn value(row: &str, column: &Column) -> String {
    stored(&column.data_type, &format!("{row}.{}", quote_name(&column.name)))
}

fn digest<'c>(row: &str, columns: impl Iterator<Item = &'c Column>) -> String {
    let digests = Vec::from_iter(columns.map(|column| format!("IFNULL(SHA2({}, 256), '-')", value(row, column))));
    format!("UNHEX(SHA2(CONCAT({}), 256))", digests.join(", "))
}

impl Keyless {
    pub(super) fn of(table: &TableName, claims: &TableName, sql: &RowSql<'_>, values: Values<'_>) -> Self {
        Self {
            table: Side::of(&quote_name(&table.table), &sql.key.index.name, values.copied().map(|(old, _)| old)),
            shadow: Side::of(&sql.shadow, &sql.key.new_index.name, values.copied().map(|(_, new)| new)),
            claims: quote_name(&claims.table),
            columns: Vec::from_iter(values.copied().map(|(old, _)| quote_name(&old.name))).join(", "),
            insert: sql.insert_selected(),
        }
    }

    pub(crate) fn create_claims(claims: &TableName) -> String {
        format!("CREATE TABLE IF NOT EXISTS {} ({DIGEST_COLUMN} BINARY(32) PRIMARY KEY) ENGINE=InnoDB", claims.quoted())
    }

    /// For one transaction: claims the values of a range, and copies as many rows of each as the shadow table lacks.
    pub(super) fn insert_missing(&self, range: &str) -> Vec<String> {
        let Self { table: Side { from, digest }, shadow, claims, columns, insert } = self;
        let numbered = format!(
            "SELECT {columns}, {digest} AS {DIGEST_COLUMN}, ROW_NUMBER() OVER (PARTITION BY {digest}) AS galera_schema_number \
             FROM {from} WHERE {range}"
        );
        let counted = format!(
            "SELECT {} AS {DIGEST_COLUMN}, COUNT(*) AS galera_schema_copies FROM {} WHERE {range} GROUP BY 1",
            shadow.digest, shadow.from
        );
        vec![
            format!("INSERT IGNORE INTO {claims} SELECT {digest} FROM {from} WHERE {range} FOR UPDATE"),
            format!(
                "DELETE c FROM {from} STRAIGHT_JOIN {claims} AS c FORCE INDEX (PRIMARY) ON {DIGEST_COLUMN} = {digest} WHERE {range}"
            ),
            format!(
                "{insert} FROM ({numbered}) AS {SOURCE_ALIAS} LEFT JOIN ({counted}) AS s USING ({DIGEST_COLUMN}) \
                 WHERE galera_schema_number > IFNULL(galera_schema_copies, 0)"
            ),
        ]
    }

    /// The query that compares a range of both tables. It answers as [`super::RangeProof::query`] does for one column.
    pub(super) fn proof(&self, range: &str) -> String {
        let [table, shadow] = [&self.table, &self.shadow].map(|Side { from, digest }| {
            format!("SELECT COUNT(*) AS n, SUM(CRC32({digest})) AS total FROM {from} WHERE {range}")
        });
        format!("SELECT s.n, t.n, t.n, s.total <=> t.total FROM ({table}) AS t, ({shadow}) AS s")
    }

    /// The row check for values of the index that too many rows of a range share.
    pub(super) fn too_many_ties_check(chunks: &Chunks, range: &str) -> LateCheck {
        let key = Vec::from_iter(chunks.key.iter().map(|column| quote_name(&column.name))).join(", ");
        let table = chunks.table.quoted();
        LateCheck {
            what: format!(
                "values of ({key}) in over {MOST_TIES} rows each (without a unique key the copy needs an index that \
                 tells rows apart better: add one on these and further columns)"
            ),
            sql: format!(
                "SELECT {key} FROM {table} WHERE {range} GROUP BY {key} HAVING COUNT(*) > {MOST_TIES} LIMIT 3"
            ),
            shows_keys: true,
            key_columns: 0,
        }
    }

    /// The queries for the most rows that share a value of the index: in all of it, and in its beginning.
    pub(crate) fn largest_group_queries(chunks: &Chunks) -> [String; 2] {
        let key = Vec::from_iter(chunks.key.iter().map(|column| quote_name(&column.name))).join(", ");
        let table = chunks.table.quoted();
        let sample = format!("(SELECT {key} FROM {table} ORDER BY {} LIMIT {}) AS s", chunks.order(), 20 * MOST_TIES);
        [table, sample].map(|rows| {
            format!("SELECT COUNT(*) FROM {rows} GROUP BY {key} HAVING COUNT(*) > {FEW_TIES} ORDER BY 1 DESC LIMIT 1")
        })
    }

    /// The statements of the triggers after INSERT, UPDATE and DELETE. `counter` is the new AUTO_INCREMENT column.
    pub(super) fn mirror_bodies(
        &self,
        sql: &RowSql<'_>,
        values: Values<'_>,
        counter: &Column,
        in_zone: &str,
    ) -> [String; 3] {
        let Self { table, shadow, claims, .. } = self;
        let (probe, counter) = (sql.shadow_exists_probe(), quote_name(&counter.name));
        let declare = |row: &str| {
            format!(
                "DECLARE {DIGEST_COLUMN}_{row} BINARY(32) DEFAULT {};",
                digest(row, values.copied().map(|(old, _)| old))
            )
        };
        let claim = |row: &str| {
            format!(
                "INSERT INTO {claims} VALUES ({DIGEST_COLUMN}_{row}); DELETE FROM {claims} WHERE {DIGEST_COLUMN} = {DIGEST_COLUMN}_{row};"
            )
        };
        // Each tied row is compared for each changed one. Bytes are cheaper than digests, and stop at a difference.
        let equal_to = |row: &str, side: &Side| {
            let key = sql.key.columns.iter().map(|(column, _)| same_value(column, row));
            let bytes = values.copied().map(|(old, new)| {
                let column = if side == shadow { new } else { old };
                format!("CAST({} AS BINARY) <=> CAST({} AS BINARY)", value(SOURCE_ALIAS, column), value(row, old))
            });
            format!("FROM {} WHERE {}", side.from, Vec::from_iter(key.chain(bytes)).join(" AND "))
        };
        let count = |row: &str, side: &Side| format!("(SELECT COUNT(*) {} LOCK IN SHARE MODE)", equal_to(row, side));
        let find =
            format!("SET {NEW_KEY_VARIABLE} = (SELECT {counter} {} LIMIT 1 FOR UPDATE);", equal_to("OLD", shadow));
        let found = format!("{counter} = {NEW_KEY_VARIABLE}");
        let insert = sql.insert_new_row(values, in_zone);
        // The server fires the trigger also for a row that it has left as it was, so only the counts show what happened.
        let update = format!(
            "IF {} > {} THEN {find} {} ELSEIF {} < {} THEN {insert} END IF;",
            count("OLD", shadow),
            count("OLD", table),
            sql.write_with_lenient_retry(values, in_zone, &sql.update_where(|_| true, &found)),
            count("NEW", shadow),
            count("NEW", table)
        );
        let delete = format!("{find} DELETE FROM {} WHERE {found};", sql.shadow);
        [(&["NEW"][..], insert), (&["OLD", "NEW"], update), (&["OLD"], delete)].map(|(rows, write)| {
            let digests = Vec::from_iter(rows.iter().copied().map(declare)).join(" ");
            let claims = Vec::from_iter(rows.iter().copied().map(claim)).join(" ");
            format!("{probe}; BEGIN DECLARE {NEW_KEY_VARIABLE} BIGINT UNSIGNED; {digests} {claims} {write} END;")
        })
    }
}

/// The condition that a column has the value of `row`. `<=>` can drop the fraction of a TIMESTAMP in OLD (10.11.19).
fn same_value(column: &Column, row: &str) -> String {
    let name = quote_name(&column.name);
    match column.nullable {
        true => {
            format!("({SOURCE_ALIAS}.{name} = {row}.{name} OR {SOURCE_ALIAS}.{name} IS NULL AND {row}.{name} IS NULL)")
        }
        false => format!("{SOURCE_ALIAS}.{name} = {row}.{name}"),
    }
}
