//! What clauses say that the tables before and after do not, and what they say alone.

use super::sides::{Sides, UNTIL_ALL_CHANGED};
use crate::consent::Risk;
use crate::ddl::Flow::{Conditional, Differs, Lost, Ok};
use crate::ddl::ast::{Operation, PartitionMethod, PartitionOp, PartitionValues};
use crate::ddl::model::Table;
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, ServerVersion, TokenKind, tokens};

/// Clauses whose effect on rows is not seen by holding two tables against each other.
pub(super) fn judge_beyond_table_diff(
    sides: &mut Sides,
    operations: &[&Operation],
    before: Option<&Table>,
    text: &str,
) {
    for operation in operations {
        match operation {
            Operation::Opaque => sides.forbid_rolling(Lost, Lost, "not-understood", "A clause was not understood."),
            Operation::DiscardTablespace | Operation::ImportTablespace => {
                sides.forbid_rolling(Lost, Lost, "tablespace", "The files of a table belong to one node.");
            }
            Operation::RemovePartitioning => judge_rows_without_partition(sides, before),
            Operation::PartitionBy(partitioning) => {
                judge_rows_without_partition(sides, before);
                let catch_all = partitioning.partitions.iter().any(|partition| match &partition.values {
                    Some(PartitionValues::MaxValue | PartitionValues::Default) => true,
                    Some(PartitionValues::LessThan(span) | PartitionValues::In(span)) => {
                        is_catch_all_partition(span.of(text))
                    }
                    _ => false,
                });
                let ranges = matches!(
                    partitioning.method,
                    PartitionMethod::Range(_)
                        | PartitionMethod::RangeColumns(_)
                        | PartitionMethod::List(_)
                        | PartitionMethod::ListColumns(_)
                );
                if ranges && !catch_all {
                    sides.restrict_flows(Conditional, Ok);
                    sides.add_condition(
                        Risk::RowsInPartitions,
                        format!("Nothing writes a row that no partition takes, {UNTIL_ALL_CHANGED}."),
                    );
                }
            }
            Operation::Partition(operation) => judge_partition_op(sides, operation, before),
            _ => {}
        }
    }
}

/// Whether the values of a partition, `(10, MAXVALUE)` or `LESS THAN MAXVALUE`, take every row that the partitions before
/// it do not. With several columns, the first one counts: a row of (11, 0) is not below (10, MAXVALUE).
fn is_catch_all_partition(values: &str) -> bool {
    let tokens = tokens(values, Dialect::new(ServerVersion::new(10, 6, 0)));
    let heads = ["VALUES", "LESS", "THAN", "IN"];
    let first = tokens
        .iter()
        .find(|token| token.kind != TokenKind::Punct(b'(') && !heads.iter().any(|head| token.is_word(values, head)));
    first.is_some_and(|first| first.is_word(values, "MAXVALUE") || first.is_word(values, "DEFAULT"))
}

/// Rows that the old partitions do not take, and that whatever replaces them does.
fn judge_rows_without_partition(sides: &mut Sides, before: Option<&Table>) {
    let every_row = match before {
        Some(table) => table.partitioning.as_ref().is_none_or(|by| {
            // HASH and KEY name no values.
            by.partitions.iter().all(|one| one.values.is_none())
                || by.partitions.iter().filter_map(|one| one.values.as_deref()).any(is_catch_all_partition)
        }),
        None => false,
    };
    if !every_row {
        sides.restrict_flows(Ok, Conditional);
        sides.add_condition(
            Risk::RowsInPartitions,
            format!(
                "Nothing writes a row that the old partitions do not take, {UNTIL_ALL_CHANGED}: unchanged nodes are lost on it."
            ),
        );
    }
}

fn judge_partition_op(sides: &mut Sides, operation: &PartitionOp, before: Option<&Table>) {
    match operation {
        PartitionOp::Add { partitions, .. } => {
            let hashed = before.and_then(|table| table.partitioning.as_ref()).is_some_and(|by| {
                matches!(
                    by.method,
                    PartitionMethod::Hash { .. } | PartitionMethod::Key { .. } | PartitionMethod::SystemTime(_)
                )
            });
            if !hashed && partitions.iter().any(|one| one.values.is_some()) {
                sides.restrict_flows(Ok, Conditional);
                sides.add_condition(Risk::NewPartitionUnused, format!("Nothing writes a row that only the new partition takes, {UNTIL_ALL_CHANGED}: unchanged nodes are lost on it."));
            }
        }
        PartitionOp::Coalesce(_)
        | PartitionOp::Rebuild(_)
        | PartitionOp::Analyze { .. }
        | PartitionOp::Check(_)
        | PartitionOp::Optimize(_)
        | PartitionOp::Repair(_) => {}
        PartitionOp::Reorganize { partitions, .. } => {
            // Hash partitions are named by number only, and take every row.
            if partitions.iter().any(|one| one.values.is_some()) {
                sides.restrict_flows(Conditional, Conditional);
                sides.add_condition(
                    Risk::RowsInPartitions,
                    format!(
                        "Nothing writes a row that the old or the new partitions do not take, {UNTIL_ALL_CHANGED}."
                    ),
                );
            }
        }
        PartitionOp::Drop { .. }
        | PartitionOp::Truncate(_)
        | PartitionOp::Exchange { .. }
        | PartitionOp::ConvertToTable { .. }
        | PartitionOp::ConvertFromTable { .. }
        | PartitionOp::Discard(_)
        | PartitionOp::Import(_) => {
            sides.forbid_rolling(
                Lost,
                Lost,
                "partition-gone",
                "Some nodes still write, update and delete rows that others no longer have.",
            );
        }
    }
}

/// Clauses without a table: what can be said of any table, else the worst.
pub(super) fn judge_without_table(sides: &mut Sides, operations: &[&Operation], text: &str) {
    judge_beyond_table_diff(sides, operations, None, text);
    for operation in operations {
        match operation {
            Operation::AddColumn { column, position: None, .. } => judge_add_without_table(sides, column),
            Operation::AddKey(key) if key.key_type.is_unique() => require_no_duplicates(sides),
            Operation::DropPrimaryKey { .. } => {
                sides.restrict_flows(Ok, Conditional);
                sides.add_condition(
                    Risk::NoDuplicates,
                    format!("Nothing writes a duplicate of the primary key, {UNTIL_ALL_CHANGED}."),
                );
                require_single_writer(sides);
            }
            Operation::DropKey { name, .. } => {
                sides.restrict_flows(Ok, Conditional);
                sides.add_condition(
                    Risk::NoDuplicates,
                    format!(
                        "If key `{}` is unique, nothing writes a duplicate of it, {UNTIL_ALL_CHANGED}; the table is not known.",
                        name.value
                    ),
                );
                require_single_writer(sides);
            }
            Operation::AddCheck(_) => {
                sides.restrict_flows(Conditional, Ok);
                sides.add_condition(
                    Risk::RowsSatisfyCheck,
                    format!("Every row satisfies the check, {UNTIL_ALL_CHANGED}."),
                );
            }
            Operation::RenameColumn { from, to, .. } => {
                sides.add_condition(
                    Risk::RenamedColumnUnused,
                    format!("Nothing names `{}` or `{}`, {UNTIL_ALL_CHANGED}.", from.value, to.value),
                );
            }
            Operation::AddKey(_)
            | Operation::SetDefault { .. }
            | Operation::DropDefault { .. }
            | Operation::RenameKey { .. }
            | Operation::AlterKey { .. }
            | Operation::Force
            | Operation::Keys(_)
            | Operation::OrderBy(_)
            | Operation::Algorithm(_)
            | Operation::Lock(_)
            | Operation::PartitionBy(_)
            | Operation::RemovePartitioning
            | Operation::Partition(_)
            | Operation::Opaque
            | Operation::DiscardTablespace
            | Operation::ImportTablespace => {}
            Operation::Option(option) if option.name != "engine" => {}
            _ => sides.forbid_rolling(
                Lost,
                Lost,
                ReasonCode::MissingFact.as_str(),
                "The table's definition is not known, and without it this clause cannot be judged.",
            ),
        }
    }
}

fn require_no_duplicates(sides: &mut Sides) {
    sides.restrict_flows(Conditional, Ok);
    sides.add_condition(Risk::NoDuplicates, format!("Nothing writes a duplicate of the new key, {UNTIL_ALL_CHANGED}."));
    require_single_writer(sides);
}

/// A unique key that comes or goes may change the places of others, by which conflicts are noticed.
fn require_single_writer(sides: &mut Sides) {
    sides.add_condition(
        Risk::SingleWriter,
        format!("Only one node is written to, {UNTIL_ALL_CHANGED}: conflicting writes on changed and unchanged nodes may not be noticed."),
    );
}

fn judge_add_without_table(sides: &mut Sides, column: &crate::ddl::ast::ColumnDef) {
    use crate::ddl::ast::DefaultValue;
    let own_value = match &column.default {
        Some(DefaultValue::Now(_)) => true,
        Some(DefaultValue::Expression(expr)) => expr.facts.is_volatile() || !expr.facts.columns.is_empty(),
        _ => false,
    };
    if own_value || column.on_update.is_some() || column.auto_increment {
        sides.forbid_rolling(
            Differs,
            Differs,
            "filled-by-each-node",
            format!("Each node would fill `{}` with a value of its own.", column.name.value),
        );
    } else if let Some(generated) = &column.generated {
        if generated.expr.facts.is_volatile() {
            sides.forbid_rolling(
                Differs,
                Differs,
                "computed-by-each-node",
                format!("Each node would compute `{}` for itself, and differently.", column.name.value),
            );
        }
    } else {
        sides.add_condition(
            Risk::NewColumnUnused,
            format!(
                "Nothing writes `{}`, {UNTIL_ALL_CHANGED}: rows that reach unchanged nodes lose it.",
                column.name.value
            ),
        );
    }
    if column.key.is_some() {
        require_no_duplicates(sides);
    }
    if column.references.is_some() {
        sides.forbid_rolling(
            Differs,
            Differs,
            ReasonCode::MissingFact.as_str(),
            "The table's definition is not known, and without it the foreign key cannot be judged.",
        );
    }
}
