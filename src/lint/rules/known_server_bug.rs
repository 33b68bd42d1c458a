//! Statements that are known to break on the version that was named.
//!
//! With a series such as `--server-version 10.5`, a bug is reported only if all releases of the series have it.

use foldhash::HashSet;

use crate::ddl::ast::{Kind, Operation, PartitionOp};
use crate::ddl::knowledge::known_bugs;
use crate::ddl::model::{BaseType, Table};
use crate::ddl::{Algorithm, Lock, with_lock};
use crate::lint::{Edit, Group, ParsedFile, Rule, Severity, Sink, Unit};
use crate::quirk::Quirk;
use crate::sql::ServerVersion;

pub(super) const RULE: Rule = Rule::new("known-server-bug", Group::Migration, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/known-server-bug.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    if !file.context.runs_through_schema {
        report_hangs(file, sink);
        report_online_copies(file, sink);
    }
    let Some(version) = file.context.version else { return };
    let bugs: Vec<_> = known_bugs(version).collect();
    if bugs.is_empty() {
        return;
    }
    let mut reported = HashSet::default();
    for unit in &file.units {
        for bug in &bugs {
            // The way out is another release: once for a file is enough. A plan chooses the statement by its method.
            if !can_hit_bug(bug.id, file, unit)
                || !(file.context.is_for_plan || reported.insert((bug.id, unit.direction)))
            {
                continue;
            }
            let fixed: Vec<String> = bug.fixed_in().iter().map(ToString::to_string).collect();
            let severity = match bug.id {
                // A change that does not reach the other nodes is certain to hurt.
                "MDEV-19353" => Severity::Error,
                // Only a cluster that is a replica of another server has it.
                "MDEV-24956" => Severity::Info,
                _ => Severity::Warning,
            };
            sink.report(unit.head(), format!("MariaDB {} has {}: {}", version_label(version), bug.id, bug.text))
                .severity(severity)
                .help(match fixed.as_slice() {
                    [] => "No release without it is known.".to_owned(),
                    fixed => format!("It is fixed in {}.", fixed.join(", ")),
                });
        }
    }
}

/// DDL that the server does not order against the writes to connected tables (docs/reference/hangs-details.md).
fn report_hangs(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in file.units.iter().filter(|unit| !unit.of_new_table && unit.refusals.is_empty()) {
        let Some(hazard) = &unit.hazard else { continue };
        if unit.ast.objects.last().is_some_and(|table| unit.ast.kind == Kind::CreateTrigger && file.is_new(unit, table))
        {
            continue;
        }
        let certain = if hazard.is_certain { hazard.instead.clone() } else { None };
        sink.report(unit.head(), hazard.danger())
            .help(hazard.remedy())
            .instead(hazard.instead.as_ref().map(|sql| format!("{sql};")))
            .fix(certain.map(|text| Edit { range: unit.whole(), text }));
    }
}

/// A copy of a partitioned table under LOCK=NONE keeps writes that were rolled back (docs/reference/hangs-details.md).
fn report_online_copies(file: &ParsedFile<'_>, sink: &mut Sink) {
    if file.context.version.is_none_or(|version| !Quirk::CopiesOnline.is_in(version)) {
        return;
    }
    for (unit, alter) in file.alters() {
        let is_partitioned = unit.before.as_ref().is_some_and(|table| table.partitioning.is_some());
        let is_copied = || file.cost(unit).is_some_and(|cost| cost.algorithm == Algorithm::Copy);
        if !is_partitioned || matches!(alter.lock.as_deref(), Some("SHARED" | "EXCLUSIVE")) || !is_copied() {
            continue;
        }
        let Some(locked) = with_lock(unit.sql, alter, Lock::Shared) else { continue };
        let message = "From a plain client, this copy of a partitioned table keeps writes that were rolled back meanwhile. \
                       The nodes then have different rows, and nothing reports it.";
        sink.report(unit.head(), message)
            .help("`schema apply` sends it with a lock.")
            .instead(Some(format!("{locked};")))
            .fix(Some(Edit { range: unit.whole(), text: locked }));
    }
}

/// Which statements can meet which fault. The faults themselves stand in `ddl::knowledge`.
fn can_hit_bug(bug: &str, file: &ParsedFile<'_>, unit: &Unit<'_>) -> bool {
    let kind = unit.ast.kind;
    let operation = |wanted: fn(&Operation) -> bool| unit.operations().any(wanted);
    match bug {
        "MDEV-24956" => kind == Kind::AlterTable,
        "MDEV-19353" | "MDEV-37056" => kind == Kind::AlterSequence,
        "MDEV-33850" | "MDEV-34124" => matches!(kind, Kind::CreateSequence | Kind::AlterSequence | Kind::DropSequence),
        "MDEV-32938" => {
            operation(|op| matches!(op, Operation::AddForeignKey(_) | Operation::DropForeignKey { .. }))
                || kind == Kind::AlterTable && unit.before.as_ref().is_some_and(|table| !table.foreign_keys.is_empty())
        }
        "MDEV-32282" => kind == Kind::Flush,
        "MDEV-33064" => file.cost(unit).is_some_and(|cost| {
            matches!(cost.algorithm, Algorithm::Nocopy | Algorithm::Inplace)
                && matches!(kind, Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex)
        }),
        "MDEV-33214" => {
            let adds_text = |op: &Operation| matches!(op, Operation::AddColumn { column, .. } if column.data_type.name == BaseType::VarChar);
            let guarded = unit.alter().is_some_and(|alter| alter.algorithm.as_deref() == Some("INSTANT"));
            operation(adds_text) && !guarded && unit.before.as_ref().is_some_and(|table| may_fill_a_page(table))
        }
        "MDEV-27001" => operation(
            |op| matches!(op, Operation::Partition(op) if matches!(**op, PartitionOp::ConvertFromTable { .. })),
        ),
        "MDEV-21189" => {
            operation(|op| matches!(op, Operation::Partition(op) if matches!(**op, PartitionOp::Drop { .. })))
        }
        "MDEV-38079" => operation(
            |op| matches!(op, Operation::Option(option) if option.name == "page_compressed" && option.value != "0"),
        ),
        "MDEV-37857" => {
            let stored =
                [Kind::CreateView, Kind::CreateProcedure, Kind::CreateFunction, Kind::CreateTrigger, Kind::CreateEvent];
            stored.contains(&kind) && !unit.sql.is_ascii()
        }
        _ => false,
    }
}

/// Whether the texts of a row may need more than half a page, which is the most that InnoDB keeps in one.
fn may_fill_a_page(table: &Table) -> bool {
    let bytes = table.columns.iter().filter(|column| column.data_type.base == BaseType::VarChar);
    bytes.filter_map(|column| column.data_type.length).map(|characters| characters * 4).sum::<u64>() > 8000
}

/// A series, where no more than that was named.
pub(super) fn version_label(version: ServerVersion) -> String {
    if version.is_series() { format!("{}.{}", version.major, version.minor) } else { version.to_string() }
}

#[cfg(test)]
mod tests {
    use crate::lint::{Context, Settings, lint};

    fn bugs(version: &str, schema: &str, sql: &str) -> Vec<String> {
        let mut context = Context { version: Some(version.parse().unwrap()), ..Context::default() };
        context.read_schema(schema);
        let found = lint("x.sql", sql, &context, &Settings::default());
        let of_rule = found.into_iter().filter(|finding| finding.rule == "known-server-bug");
        of_rule.map(|finding| finding.message.split(' ').nth(3).unwrap_or_default().to_owned()).collect()
    }

    #[test]
    fn a_series_is_not_blamed_for_its_first_releases() {
        let alter = "ALTER TABLE t ADD COLUMN a INT NULL";
        for (version, found) in [("10.5", 0), ("10.5.8", 0), ("10.5.9", 1), ("10.5.10", 0)] {
            assert_eq!(bugs(version, "", alter).len(), found, "{version}");
        }
        assert_eq!(bugs("10.5", "", "ALTER SEQUENCE s RESTART 5"), ["MDEV-34124:", "MDEV-37056:"]);
        let convert = "ALTER TABLE t CONVERT TABLE u TO PARTITION p VALUES LESS THAN (9)";
        assert_eq!((bugs("10.7.1", "", convert).len(), bugs("10.11.4", "", convert).len()), (1, 0));
    }

    #[test]
    fn a_rebuild_in_place_of_a_definition_needs_long_rows() {
        let columns = |count: usize| {
            let columns: String = (0..count).map(|number| format!(", c{number} VARCHAR(255)")).collect();
            format!("CREATE TABLE t (id INT PRIMARY KEY{columns}) CHARACTER SET utf8mb4")
        };
        let add = "ALTER TABLE t ADD COLUMN f VARCHAR(255) NULL";
        assert_eq!(bugs("10.6.16", &columns(10), add), ["MDEV-33214:"]);
        assert!(bugs("10.6.16", &columns(2), add).is_empty() && bugs("10.6.18", &columns(10), add).is_empty());
        assert!(bugs("10.6.16", &columns(10), &format!("{add}, ALGORITHM=INSTANT")).is_empty());
    }
}
