//! Rows for tables that the test has never seen. Each value follows from its column and the number of its row, so two servers
//! get the same rows, keys are unique, and a child finds its parent.

use galera_schema::sandbox::Node;
use galera_schema::sql::quote_name;
use mysql_async::prelude::{FromRow, Queryable};

use crate::referee::servers::{DATABASE, Trouble, session};

/// The rows of a main table, and of any other.
pub const MAIN_ROWS: u64 = 20_000;
const OTHER_ROWS: u64 = 100;

const COLUMNS: &str = "
    SELECT c.table_name, c.column_name, c.data_type, c.column_type, c.character_maximum_length, c.character_set_name,
        c.is_nullable = 'YES', k.referenced_table_name, k.referenced_column_name
    FROM (SELECT * FROM information_schema.columns WHERE table_schema = DATABASE()) c
    LEFT JOIN (
        SELECT DISTINCT table_name, column_name, referenced_table_name, referenced_column_name
        FROM information_schema.key_column_usage WHERE table_schema = DATABASE() AND referenced_table_name IS NOT NULL
    ) k USING (table_name, column_name)
    ORDER BY c.table_name, c.ordinal_position";

struct Column {
    table: String,
    name: String,
    data_type: String,
    /// With its length or its members.
    full_type: String,
    length: u64,
    charset: Option<String>,
    nullable: bool,
    /// The table and the column that a foreign key refers to.
    parent: Option<(String, String)>,
}

impl Column {
    fn read(row: mysql_async::Row) -> Self {
        let (table, name, data_type, full_type, length, charset, nullable, parent_table, parent_column) =
            FromRow::from_row(row);
        let (length, parent) = (Option::unwrap_or(length, 0), Option::zip(parent_table, parent_column));
        Self { table, name, data_type, full_type, length, charset, nullable, parent }
    }
}

struct Tables<'a> {
    columns: Vec<Column>,
    main: &'a [&'a str],
}

/// Fills the main tables, and the `others` that are empty.
pub async fn fill(node: &Node, main: &[&str], others: bool) -> Result<(), Trouble> {
    let mut conn = session(node).await?;
    // Parents may come after their children, or be the same table.
    conn.query_drop(format!("USE {DATABASE}; SET foreign_key_checks = 0")).await?;
    let mut columns = conn.query_map(COLUMNS, Column::read).await?;
    for table in main {
        assert!(columns.iter().any(|column| column.table == *table), "there is no table {table}");
    }
    // A column may be in several foreign keys.
    columns.dedup_by(|one, other| (&one.table, &one.name) == (&other.table, &other.name));
    let tables = Tables { columns, main };
    for columns in tables.columns.chunk_by(|one, other| one.table == other.table) {
        if !others && !main.contains(&columns[0].table.as_str()) {
            continue;
        }
        let table = quote_name(&columns[0].table);
        // What has rows is the application's own record of its version.
        if conn.query_first::<u8, _>(format!("SELECT 1 FROM {table} LIMIT 1")).await?.is_some() {
            continue;
        }
        let values = columns.iter().map(|column| match (column.nullable, tables.value(column, "seq")) {
            (true, value) => format!("IF(seq % 7 = 0, NULL, {value})"),
            (false, value) => value,
        });
        let (values, rows) = (values.collect::<Vec<_>>().join(", "), tables.rows(&columns[0].table));
        conn.query_drop(format!("INSERT INTO {table} SELECT {values} FROM seq_1_to_{rows}")).await?;
        // A plan rests on the statistics.
        conn.query_drop(format!("ANALYZE TABLE {table}")).await?;
    }
    Ok(conn.disconnect().await?)
}

impl Tables<'_> {
    fn rows(&self, table: &str) -> u64 {
        if self.main.contains(&table) { MAIN_ROWS } else { OTHER_ROWS }
    }

    /// The value in the row whose number the expression `n` gives.
    fn value(&self, column: &Column, n: &str) -> String {
        if let Some((table, name)) = &column.parent {
            let parent = self.columns.iter().find(|one| one.table == *table && one.name == *name).unwrap();
            return self.value(parent, &format!("(1 + ({n} - 1) % {})", self.rows(table)));
        }
        let Column { name, length, .. } = column;
        match column.data_type.as_str() {
            "enum" => format!("1 + {n} % {}", column.full_type.split("','").count()),
            "tinyint" | "smallint" => format!("{n} % 101"),
            "int" | "bigint" => n.to_owned(),
            "float" | "double" => format!("{n} / 8"),
            "date" | "datetime" | "timestamp" => format!("'2020-01-01' + INTERVAL {n} MINUTE"),
            "binary" | "varbinary" | "blob" => format!("LEFT(UNHEX(SHA1(CONCAT({n}, '{name}'))), {length})"),
            "char" | "varchar" | "text" | "mediumtext" | "longtext" => {
                let widest = match column.charset.as_deref() {
                    Some("utf8mb4") => "Müller 🐈",
                    Some("utf8mb3" | "latin1") => "Müller €",
                    _ => "Miller",
                };
                format!("LEFT(CONCAT({n}, ' {widest} {name}'), {length})")
            }
            other => panic!("{}.{name}: no value is known for the type {other}", column.table),
        }
    }
}
