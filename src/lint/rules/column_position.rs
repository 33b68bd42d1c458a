//! ADD COLUMN .. FIRST or AFTER.
//!
//! A statement that changes the definition only takes some milliseconds on all nodes at once, and is not reported. If the columns
//! are unknown, a statement that also drops a column is not reported either: the drop already keeps it from running node by node.

use super::non_innodb_engine::is_local;
use crate::ddl::ast::{AlterTable, ColumnDef, ColumnPosition, Operation};
use crate::ddl::model::{Column, Table, Visibility, same_name};
use crate::lint::clauses::drops_primary_key;
use crate::lint::file::statement::quoted;
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("column-position", Group::Compatibility, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/column-position.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Operation::AddColumn { column, position: Some(position), .. } = &clause.operation else { continue };
        // What takes some milliseconds need not roll, and in statements of its own the column takes no longer.
        let Some(wait) = file.wait(unit).filter(|_| unit.cheaper().is_none()) else { continue };
        // Each node would number the rows by itself, wherever the column stands. Rows of some engines do not replicate at all.
        if column.auto_increment || unit.before.as_deref().is_some_and(is_local) {
            continue;
        }
        // A new primary key is the larger obstacle.
        if alter.operations().any(drops_primary_key) {
            continue;
        }
        let last = unit.before.as_ref().and_then(|table| visible(table).last());
        let sure = match position {
            ColumnPosition::First => true,
            ColumnPosition::After(after) if last.is_some_and(|last| same_name(&last.name, &after.value)) => continue,
            ColumnPosition::After(after) if added_before(alter, &after.value) => continue,
            ColumnPosition::After(_) => last.is_some(),
        };
        // A column that goes away stops it as well, unless that is the last one.
        if !sure && alter.operations().any(|operation| matches!(operation, Operation::DropColumn { .. })) {
            continue;
        }
        let if_not_last = if sure { "" } else { "unless that is the last column, " };
        let place = match position {
            ColumnPosition::First => "first".to_owned(),
            ColumnPosition::After(after) => format!("after {}", quoted(after)),
        };
        let start = unit.range(column.span).end;
        let span = start..unit.range(clause.span).end.max(start);
        if let Some(sql) = sql_without_position(unit, alter, column) {
            let (column, table) = (quoted(&column.name), unit.quoted(&alter.table));
            let text = format!(
                "{column} goes {place}. For that {table} is rebuilt while every write of the cluster waits. {wait}"
            );
            sink.report(span, text).stalls(wait).help(HELP).instead(Some(sql));
            continue;
        }
        let message = format!(
            "{} goes {place}: {if_not_last}the change cannot roll through the cluster node by node, because rows replicate by \
             position.",
            quoted(&column.name)
        );
        sink.report(span, message)
            .severity(if sure { Severity::Warning } else { Severity::Info })
            .about(Problem::Roll)
            .help(format!("{HELP} As it is, `schema apply` takes a shadow table."));
    }
}

const HELP: &str = "Leave FIRST or AFTER out: the column goes to the end.";

/// The statement without the place of its one new column, where only the place makes it expensive.
fn sql_without_position(unit: &Unit<'_>, alter: &AlterTable, column: &ColumnDef) -> Option<String> {
    let sql = unit.sql.get(..column.span.end as usize).filter(|_| alter.clauses.len() == 1)?;
    unit.suggestion_if_instant(sql)
}

fn visible(table: &Table) -> impl Iterator<Item = &Column> {
    table.columns.iter().filter(|column| column.visibility != Visibility::System)
}

/// Whether the same statement puts that column at the end, so that what follows it goes there too.
fn added_before(alter: &AlterTable, name: &str) -> bool {
    alter.operations().any(|operation| match operation {
        Operation::AddColumn { column, position: None, .. } => same_name(&column.name.value, name),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::found;

    #[test]
    fn only_where_the_place_decides_whether_the_change_can_roll() {
        let says = |schema: &str, sql: &str| found(schema, sql).iter().any(|finding| finding.rule == "column-position");
        let stored = "ALTER TABLE t ADD b INT AS (a + 1) STORED FIRST";
        assert!(says("CREATE TABLE t (a INT PRIMARY KEY)", stored));
        assert!(!says("CREATE TABLE t (a INT PRIMARY KEY) ENGINE=MyISAM", stored));
        assert!(!says("", "ALTER TABLE t ADD id INT NOT NULL AUTO_INCREMENT PRIMARY KEY FIRST"));
        assert!(!says("", "ALTER TABLE t ADD b INT NULL AFTER a, ADD INDEX b (b)"), "apart they cost nothing");
        let after = "ALTER TABLE t ADD b INT AS (a + 1) STORED AFTER a";
        assert!(says("", after) && !says("", &format!("{after}, DROP c")));
    }

    #[test]
    fn a_place_that_causes_the_rebuild_is_one_finding() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT, v INT AS (a + 1) VIRTUAL)";
        let found =
            crate::lint::testing::lint_finds_with_schema(table, "ALTER TABLE t ADD b INT AFTER id", "column-position");
        assert_eq!(found.instead.as_deref(), Some("ALTER TABLE t ADD b INT;"));
    }
}
