//! MODIFY and CHANGE that leave out what the column has today.
//!
//! It reports only statements that also change the type or the name. If nothing else changes, the removal counts as intended. A
//! DEFAULT that the next ALTER TABLE statements set again is not lost.

use crate::ddl::ast::{ColumnDef, Ident, Kind, ObjectName, Operation};
use crate::ddl::model::{Column, ColumnDefault, same_name};
use crate::lint::{Group, NameChange, ParsedFile, Problem, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("lost-attribute", Group::Data, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/lost-attribute.md"))
    .check(check);

/// A column that loses something.
struct Redefined<'u> {
    before: &'u Column,
    after: &'u Column,
    written: &'u ColumnDef,
    lost: Vec<&'static str>,
}

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter) in file.alters() {
        let columns: Vec<Redefined<'_>> =
            alter.operations().filter_map(|operation| redefined(file, unit, &alter.table, operation)).collect();
        if columns.is_empty() {
            continue;
        }
        let table = unit.quoted(&alter.table);
        let says = |column: &Redefined<'_>| format!("`{}` of {table} loses {}.", column.before.name, column.loss());
        let Some((wait, instead)) = file.wait(unit).zip(sql_keeping_not_null(unit, &columns)) else {
            for column in &columns {
                sink.report(unit.range(column.written.span), says(column)).column(&column.before.name).help(HELP);
            }
            continue;
        };
        let all = columns.iter().map(says).collect::<Vec<_>>().join(" ");
        let message = format!("{all} For this the table is rebuilt while every write of the cluster waits. {wait}");
        sink.report(unit.range(columns[0].written.span), message)
            .mentions(Problem::Stall)
            .help(HELP)
            .instead(Some(instead));
    }
}

const HELP: &str = "MODIFY and CHANGE keep only what they name. Write the whole definition.";

fn redefined<'u>(
    file: &ParsedFile<'_>,
    unit: &'u Unit<'_>,
    table: &ObjectName,
    operation: &'u Operation,
) -> Option<Redefined<'u>> {
    let (old, written) = operation.redefined_column()?;
    let (before, after) =
        (unit.before.as_ref()?.column(&old.value)?, unit.after.as_ref()?.column(&written.name.value)?);
    // If nothing else changes, the removal is probably intended, and only a plan still names it.
    let meant =
        !file.context.is_for_plan && before.data_type == after.data_type && same_name(&before.name, &after.name);
    let mut lost = lost(before, after, written);
    // Only one row can have the default of a column that is the primary key.
    let key = unit.before.as_ref()?.primary_key().map(|key| key.parts.as_slice());
    if matches!((key, &before.default), (Some([part]), ColumnDefault::Literal(_)) if part.column == before.id)
        || gets_default_back(file, unit, table, &after.name)
    {
        lost.retain(|lost| *lost != DEFAULT);
    }
    let matters = !lost.is_empty() && !meant && !is_dropped_later(file, unit, table, &written.name);
    matters.then_some(Redefined { before, after, written, lost })
}

impl Redefined<'_> {
    /// What is lost, and what follows from that.
    fn loss(&self) -> String {
        let named = match self.lost.split_last() {
            Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
            _ => self.lost.concat(),
        };
        let happens = match () {
            () if self.lost.contains(&AUTO_INCREMENT) => "INSERTs that give it no value fail",
            () if self.lost.contains(&DEFAULT) && !self.after.nullable => "INSERTs that rely on it fail",
            () if self.lost.contains(&DEFAULT) => "new rows have NULL instead",
            () if self.lost.contains(&NOT_NULL) => "from then on it may be NULL",
            () => "changed rows keep their old time",
        };
        format!("{named}: {happens}")
    }
}

/// The statement with NOT NULL and DEFAULT written out, where it then changes the definition only.
fn sql_keeping_not_null(unit: &Unit<'_>, columns: &[Redefined<'_>]) -> Option<String> {
    let mut sql = unit.sql.to_owned();
    for Redefined { before, written, lost, .. } in columns.iter().rev() {
        let words = lost.iter().map(|lost| match (*lost, &before.default) {
            (NOT_NULL, _) => Some(" NOT NULL".to_owned()),
            (DEFAULT, ColumnDefault::Literal(value)) => Some(format!(" DEFAULT {value}")),
            _ => None,
        });
        // These two end a definition.
        let open = written.check.is_none() && written.references.is_none();
        sql.insert_str(written.span.end as usize, &words.collect::<Option<String>>().filter(|_| open)?);
    }
    unit.suggestion_if_instant(&sql)
}

/// Whether one of the ALTER TABLE statements that follow at once gives the column a default again.
fn gets_default_back(file: &ParsedFile<'_>, unit: &Unit<'_>, table: &ObjectName, column: &str) -> bool {
    /// Keeps the time linear in the file.
    const LOOKAHEAD: usize = 40;
    let next = file.units[unit.moment.statement + 1..].iter().take(LOOKAHEAD).filter(|it| it.ast.kind != Kind::Use);
    let mut alters = next.take_while(|it| it.direction == unit.direction).map_while(|it| Some((it, it.alter()?)));
    alters.any(|(other, alter)| {
        let had = [&other.before, &other.after].map(|table| table.as_ref()?.column(column).map(has_default));
        had == [Some(false), Some(true)] && other.quoted(&alter.table) == unit.quoted(table)
    })
}

fn has_default(column: &Column) -> bool {
    !matches!(column.default, ColumnDefault::None | ColumnDefault::Null)
}

/// RENAME and CHANGE take the name away as well, but not the column.
fn is_dropped_later(file: &ParsedFile<'_>, unit: &Unit<'_>, table: &ObjectName, column: &Ident) -> bool {
    let drops = |operation: &Operation| matches!(operation, Operation::DropColumn { name, .. } if same_name(&name.value, &column.value));
    let is_table =
        |other: &Unit<'_>| other.ast.objects.first().is_some_and(|name| same_name(&name.name.value, &table.name.value));
    let later = file.units[unit.moment.statement + 1..].iter().filter(|other| other.direction == unit.direction);
    file.column_done_after(unit, NameChange::DropsColumn, table, &column.value)
        && later.filter(|other| is_table(other)).any(|other| other.operations().any(drops))
}

const AUTO_INCREMENT: &str = "AUTO_INCREMENT";
const DEFAULT: &str = "its DEFAULT";
const NOT_NULL: &str = "NOT NULL";

/// What the new definition does not mention, and the column has no more.
fn lost(before: &Column, after: &Column, written: &ColumnDef) -> Vec<&'static str> {
    let defaults_to_null = written.default.is_some() && after.default == ColumnDefault::Null;
    let all = [
        (AUTO_INCREMENT, before.auto_increment && !after.auto_increment),
        (NOT_NULL, !before.nullable && after.nullable && written.nullable.is_none() && !defaults_to_null),
        (DEFAULT, has_default(before) && !has_default(after) && written.default.is_none() && !after.auto_increment),
        ("ON UPDATE", before.on_update_now && !after.on_update_now),
    ];
    all.into_iter().filter(|(_, is_lost)| *is_lost).map(|(name, _)| name).collect()
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{found, lint_finds_with_schema};

    #[test]
    fn what_modify_does_not_name_is_lost() {
        let table =
            "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, a INT NOT NULL DEFAULT 5, b INT NOT NULL, c INT NULL,
                     d TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP)";
        for (clause, says) in [
            ("MODIFY a BIGINT NOT NULL", Some("its DEFAULT: INSERTs that rely on it fail")),
            ("MODIFY a BIGINT", Some("NOT NULL and its DEFAULT: new rows have NULL instead")),
            ("MODIFY b BIGINT", Some("NOT NULL: from then on it may be NULL")),
            ("CHANGE b e BIGINT", Some("NOT NULL: from then on it may be NULL")),
            ("MODIFY id BIGINT NOT NULL", Some("AUTO_INCREMENT: INSERTs that give it no value fail")),
            ("MODIFY d DATETIME", Some("ON UPDATE: changed rows keep their old time")),
            ("MODIFY b BIGINT; ALTER TABLE t CHANGE b e BIGINT", Some("NOT NULL: from then on it may be NULL")),
            ("MODIFY b BIGINT; ALTER TABLE t DROP COLUMN b", None),
            ("MODIFY a BIGINT NOT NULL; ALTER TABLE t ALTER a SET DEFAULT 5", None),
            ("MODIFY a BIGINT; ALTER TABLE t ALTER a SET DEFAULT 5", Some("NOT NULL: from then on it may be NULL")),
            (
                "MODIFY a BIGINT NOT NULL; ALTER TABLE t ALTER b SET DEFAULT 5",
                Some("its DEFAULT: INSERTs that rely on it fail"),
            ),
            ("MODIFY b BIGINT NULL", None),
            ("MODIFY b BIGINT DEFAULT NULL", None),
            ("MODIFY b INT", None),
            ("MODIFY a INT NOT NULL", None),
            ("MODIFY c BIGINT", None),
            ("MODIFY id BIGINT AUTO_INCREMENT", None),
        ] {
            let found = found(table, &format!("ALTER TABLE t {clause}"));
            let said = found.iter().find(|finding| finding.rule == "lost-attribute").map(|finding| &finding.message);
            assert_eq!(
                said.and_then(|text| text.split_once(" loses ")).map(|(_, text)| text.trim_end_matches('.')),
                says,
                "{clause}"
            );
        }
    }

    #[test]
    fn no_insert_relies_on_the_constant_default_of_a_primary_key() {
        let table = "CREATE TABLE t (id INT NOT NULL DEFAULT 0 PRIMARY KEY)";
        let found = found(table, "ALTER TABLE t MODIFY id BIGINT NOT NULL");
        assert!(found.iter().all(|finding| finding.rule != "lost-attribute"), "{found:?}");
    }

    #[test]
    fn a_rebuild_for_a_forgotten_not_null_is_the_same_problem() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(10) NOT NULL DEFAULT 'x') CHARSET utf8mb4";
        let found = lint_finds_with_schema(table, "ALTER TABLE t MODIFY a VARCHAR(20) AFTER id", "lost-attribute");
        assert_eq!(found.instead.unwrap(), "ALTER TABLE t MODIFY a VARCHAR(20) NOT NULL DEFAULT 'x' AFTER id;");
    }
}
