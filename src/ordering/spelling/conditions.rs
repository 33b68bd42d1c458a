//! SQL conditions by which a server confirms that a spelling suits a table.

use crate::ordering::graph::Tables;
use crate::sql::{TableName, quote_text};

/// The condition that a table's row in `information_schema.tables` has a property.
pub(in crate::ordering) fn table_has(table: &TableName, property: &str) -> String {
    is_listed("tables", table, property)
}

pub(super) fn has_foreign_key(table: &TableName, key: &str) -> String {
    let property = format!("constraint_type = 'FOREIGN KEY' AND constraint_name = {}", quote_text(key));
    is_listed("table_constraints", table, &property)
}

/// The condition that a table has no long unique key, beside which the server copies it to drop a foreign key.
pub(super) fn alters_instantly(table: &TableName) -> String {
    format!("NOT {}", is_listed("statistics", table, "index_type = 'HASH'"))
}

/// A condition that is true, or fails if the account cannot open one of the tables.
pub(super) fn can_open(tables: &Tables) -> String {
    let opens = |table: &TableName| format!("NOT EXISTS (SELECT 1 FROM {} WHERE FALSE)", table.quoted());
    Vec::from_iter(tables.iter().map(opens)).join(" AND ")
}

fn is_listed(view: &str, table: &TableName, property: &str) -> String {
    let (database, table) = (quote_text(&table.database), quote_text(&table.table));
    format!(
        "EXISTS (SELECT 1 FROM information_schema.{view} WHERE table_schema = {database} AND table_name = {table} AND \
         {property})"
    )
}
