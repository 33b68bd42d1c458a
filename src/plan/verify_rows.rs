//! Which tables a run compares row by row before it says "Done", and how long that takes.

use std::collections::BTreeMap;

use super::facts::TableName;
use super::{Analysis, Method, PlannedStatement, Situation, VerifyRows};
use crate::ddl::ast::Kind;

/// Clauses after which a row has other columns, or other types in them. ADD SYSTEM VERSIONING is not among them: each node
/// gives the rows a ROW START of its own, whatever the method (10.11.19).
const CHANGE_COLUMNS: [&str; 7] = [
    "add_column",
    "drop_column",
    "modify_column",
    "change_column",
    "convert_charset",
    "drop_system_versioning",
    "opaque",
];

/// The speed of a row comparison that is throttled for clients, as `cargo bench --bench rows -- cost` measures it.
const BYTES_A_SECOND: f64 = 10e6;
const SECONDS_A_TABLE: f64 = 0.05;

/// Attaches each table whose rows must be compared to the last statement that calls for it, and adds the time to its estimate.
/// `to_innodb` has the indexes of the statements for which [`makes_innodb`] holds.
pub(super) fn attach_row_comparisons(
    statements: &mut [PlannedStatement],
    to_innodb: &[usize],
    situation: &Situation<'_>,
) {
    // The tables to compare, by their current names, each with the statement that calls for it and the table's size.
    let mut wanted: BTreeMap<TableName, (usize, Option<u64>)> = BTreeMap::new();
    for (at, statement) in statements.iter().enumerate().filter(|(_, statement)| statement.touches_cluster()) {
        let names = &statement.effect.names;
        if needs_row_comparison(statement, to_innodb.contains(&statement.index), situation.policy.verify_rows) {
            let bytes = |table: &TableName| situation.sizes.get(table).map_or(Some(0), |facts| facts.data_bytes);
            wanted.extend(names.iter().map(|table| (table.clone(), (at, bytes(table)))));
        } else if statement.effect.kind == Kind::DropTable {
            wanted.retain(|table, _| !names.contains(table));
        } else if statement.clauses().any(|clause| clause == "rename_table")
            && let Some((first, _)) = names.iter().find_map(|table| wanted.get(table).copied())
        {
            // After a rename, any of the names may be the new one. The run skips those that do not exist.
            for table in names {
                wanted.entry(table.clone()).or_insert((first, Some(0)));
            }
        }
    }
    for (table, (at, bytes)) in wanted {
        let statement = &mut statements[at];
        statement.verify_rows.push(table);
        let seconds = SECONDS_A_TABLE + bytes.unwrap_or(0) as f64 / BYTES_A_SECOND;
        let estimate = &mut statement.estimate;
        if let Some(total) = &mut estimate.total_seconds {
            *total += seconds;
            *estimate.verify_seconds.get_or_insert(0.0) += seconds;
        }
    }
}

/// Whether a statement converts a table to InnoDB. Its rows need comparing, because until then each write stays on its node.
pub(super) fn makes_innodb(analysis: &Analysis, situation: &Situation<'_>) -> bool {
    let today = analysis.effect.tables.first().and_then(|table| situation.sizes.get(table)?.engine.as_deref());
    today.is_some_and(|engine| !engine.eq_ignore_ascii_case("InnoDB"))
        && analysis.after.as_ref().is_some_and(|table| table.is_innodb())
}

fn needs_row_comparison(statement: &PlannedStatement, becomes_innodb: bool, policy: VerifyRows) -> bool {
    let is_alter = statement.effect.kind == Kind::AlterTable;
    let crossed =
        statement.method() == Method::Rsu && statement.clauses().any(|clause| CHANGE_COLUMNS.contains(&clause));
    let of_table = is_alter
        || statement.method() == Method::Rows
        || matches!(statement.effect.kind, Kind::CreateIndex | Kind::DropIndex | Kind::OptimizeTable);
    match policy {
        _ if statement.method() == Method::Refuse => false,
        VerifyRows::Never => false,
        VerifyRows::Auto => is_alter && (crossed || becomes_innodb),
        VerifyRows::Always => of_table,
    }
}
