//! The names under which InnoDB keeps tables: `app/t` or `app/t#P#p0`, in the server's character set `filename`.

use crate::cluster::{ClusterError, Row, quote_text};
use crate::plan::facts::TableName;

/// Two SQL expressions: the database and the table of the InnoDB name in `column`. Only the server has the tables of
/// that character set, so it does the decoding.
pub(super) fn decode_name_sql(column: &str) -> String {
    // A name that Windows reserves, such as `con`, ends in `@@@`.
    let decode = |part: String| {
        format!("CONVERT(CONVERT(BINARY SUBSTRING_INDEX({part}, '@@@', 1) USING filename) USING utf8mb4)")
    };
    let database = decode(format!("SUBSTRING_INDEX({column}, '/', 1)"));
    let table = decode(format!("SUBSTRING_INDEX(SUBSTRING_INDEX({column}, '/', -1), '#', 1)"));
    format!("{database}, {table}")
}

/// An SQL expression for the InnoDB name of a table that is not partitioned.
pub(super) fn encode_name_sql(table: &TableName) -> String {
    let decoded = decode_name_sql("name");
    let [database, name] = [&table.database, &table.table].map(|part| format!("BINARY {}", quote_text(part)));
    format!("(SELECT name FROM information_schema.innodb_sys_tables WHERE ({decoded}) = ({database}, {name}))")
}

/// Reads the two columns of [`decode_name_sql`], from `first` on.
pub(super) fn table(row: &Row<'_>, first: usize) -> Result<TableName, ClusterError> {
    let part = |column: usize| row.get::<Option<String>>(column).map(Option::unwrap_or_default);
    Ok(TableName::new(part(first)?, part(first + 1)?))
}

/// Whether an InnoDB name is a partition's.
pub(super) fn is_partition(name: &str) -> bool {
    name.contains("#P#") || name.contains("#p#")
}
