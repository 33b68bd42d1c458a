//! What of a statement comes out differently in another time zone.
//!
//! A TIMESTAMP is kept in UTC and converted from and to the zone of the session. Each case was measured on 10.11.19;
//! `tests/live/alike.rs` holds them.

use super::Moves;
use super::ast::{BaseType, Body, CreateSource, Kind, Operation, PartitionMethod, Statement};
use super::model::{Applied, Column, ColumnDefault, ColumnId, Table};
use crate::sql::{Dialect, Function, tokens};

/// What depends on the time zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneUse {
    /// In words: the default of `seen`.
    pub what: String,
    /// It is a part of the definition, so that a copy of the table depends on the zone as well.
    pub in_definition: bool,
}

impl ZoneUse {
    pub(crate) fn of_definition(what: impl Into<String>) -> Self {
        Self { what: what.into(), in_definition: true }
    }

    fn of_rows(what: impl Into<String>) -> Self {
        Self { what: what.into(), in_definition: false }
    }
}

/// What of a statement depends on the time zone. `moves` is its work on rows; `None` where its table holds none.
pub(crate) fn zone_use(
    statement: &Statement,
    applied: &Applied,
    moves: Option<Moves>,
    dialect: Dialect,
) -> Option<ZoneUse> {
    if matches!(statement.kind, Kind::CreateEvent | Kind::AlterEvent) {
        return Some(ZoneUse::of_definition("the schedule of the event"));
    }
    if let Body::CreateTable(create) = &statement.body {
        // A temporary table is not replicated, and LIKE copies the stored defaults.
        if create.temporary || matches!(create.source, Some(CreateSource::Like(_))) {
            return None;
        }
        let fixed = create.columns.iter().map(|column| column.name.value.as_str());
        return applied.after.as_deref().and_then(|after| zone_use_in_definitions(fixed, None, after, dialect));
    }
    let (Some(before), Some(after)) = (applied.before.as_deref(), applied.after.as_deref()) else {
        return statement.operations().into_iter().any(may_use_zone).then(|| ZoneUse::of_definition("what it does"));
    };
    let written = statement.operations().into_iter().filter_map(|operation| match operation {
        Operation::AddColumn { column, .. }
        | Operation::ModifyColumn { column, .. }
        | Operation::ChangeColumn { column, .. } => Some(column.name.value.as_str()),
        Operation::SetDefault { column, .. } => Some(column.value.as_str()),
        _ => None,
    });
    zone_use_in_definitions(written, Some(before), after, dialect)
        .or_else(|| zone_use_in_rows(before, after, moves?, dialect))
}

/// Whether a clause can depend on the zone on some table.
fn may_use_zone(operation: &Operation) -> bool {
    use BaseType as B;
    match operation {
        Operation::AddColumn { column, .. }
        | Operation::ModifyColumn { column, .. }
        | Operation::ChangeColumn { column, .. } => {
            matches!(column.data_type.name, B::Timestamp | B::DateTime | B::Date | B::Time)
        }
        Operation::Opaque | Operation::PartitionBy(_) | Operation::Partition(_) => true,
        _ => false,
    }
}

/// Whether the server turns the default of a column into a moment when the column is defined.
pub(crate) fn has_fixed_moment(column: &Column) -> bool {
    let text = match &column.default {
        ColumnDefault::Literal(text) => text,
        ColumnDefault::Expression { text, columns, functions, .. } if columns.is_empty() && functions.is_empty() => {
            text
        }
        _ => return false,
    };
    // The zero date is the same everywhere.
    is_timestamp(column) && text.contains(|char: char| matches!(char, '1'..='9'))
}

fn is_timestamp(column: &Column) -> bool {
    column.data_type.base == BaseType::Timestamp
}

/// Defaults of the `written` columns, and bounds of new partitions.
fn zone_use_in_definitions<'a>(
    written: impl Iterator<Item = &'a str>,
    before: Option<&Table>,
    after: &Table,
    dialect: Dialect,
) -> Option<ZoneUse> {
    if let Some(column) = written.filter_map(|name| after.column(name)).find(|column| has_fixed_moment(column)) {
        return Some(ZoneUse::of_definition(format!("the default of `{}`", column.name)));
    }
    let old = before.and_then(|before| before.partitioning.as_ref());
    let new = after.partitioning.as_ref().filter(|new| old != Some(new))?;
    let converts = |values: &str| tokens(values, dialect).iter().any(|token| token.is_word(values, "UNIX_TIMESTAMP"));
    let mut come = new.partitions.iter().filter(|one| old.is_none_or(|old| !old.partitions.contains(one)));
    let by_time = matches!(new.method, PartitionMethod::SystemTime(_)) && old.is_none_or(|old| old.text != new.text);
    (by_time || come.any(|one| one.values.as_deref().is_some_and(converts)))
        .then(|| ZoneUse::of_definition("where the partitions end"))
}

/// Values that the statement converts, fills in, computes or checks.
fn zone_use_in_rows(before: &Table, after: &Table, moves: Moves, dialect: Dialect) -> Option<ZoneUse> {
    let reads_rows = moves != Moves::Nothing;
    for new in &after.columns {
        let old = before.column_by_id(new.id);
        let depends = match (old, &new.generated) {
            (_, Some(_)) => {
                let kept = !new.is_virtual() || after.keys.iter().any(|key| key.has_column(new.id));
                reads_rows && kept && is_computed_in_zone(after, new)
            }
            (Some(old), None) => is_converted_in_zone(old, new),
            (None, None) => is_filled_in_zone(after, new),
        };
        if depends {
            return Some(ZoneUse::of_rows(format!("what `{}` holds", new.name)));
        }
    }
    let calls = |text: &str| {
        tokens(text, dialect).iter().any(|token| Function::UsesZone.applies_to(&token.text(text).to_lowercase()))
    };
    let mut checks = after.checks.iter().filter(|_| reads_rows);
    let check = checks.find(|check| reads_moment(after, &check.columns) || calls(&check.text))?;
    Some(ZoneUse::of_rows(format!("which rows satisfy `{}`", check.name)))
}

fn is_converted_in_zone(old: &Column, new: &Column) -> bool {
    // A TIME becomes a time of today.
    let gets_a_day =
        old.data_type.base == BaseType::Time && matches!(new.data_type.base, BaseType::DateTime | BaseType::Date);
    is_timestamp(old) != is_timestamp(new) || gets_a_day
}

fn is_filled_in_zone(table: &Table, new: &Column) -> bool {
    match &new.default {
        ColumnDefault::Now => !is_timestamp(new),
        ColumnDefault::Expression { columns, functions, .. } if is_timestamp(new) => {
            // The local time is converted back to the moment that it was read at.
            let is_now = |name: &String| matches!(name.as_str(), "now" | "current_timestamp");
            !columns.is_empty() || functions.is_empty() || !functions.iter().all(is_now)
        }
        ColumnDefault::Expression { columns, functions, .. } => {
            let read: Vec<ColumnId> = columns.iter().filter_map(|name| Some(table.column(name)?.id)).collect();
            reads_moment(table, &read) || functions.iter().any(|name| Function::UsesZone.applies_to(name))
        }
        ColumnDefault::None | ColumnDefault::Null | ColumnDefault::Literal(_) => false,
    }
}

/// Whether the session's time zone decides on the value of a generated column.
pub(crate) fn is_computed_in_zone(table: &Table, column: &Column) -> bool {
    let inputs = table.inputs_of(column);
    let calls = |one: &Column| {
        one.generated.iter().flat_map(|by| &by.functions).any(|name| Function::UsesZone.applies_to(name))
    };
    inputs.into_iter().chain([column]).any(|one| is_timestamp(one) || calls(one))
}

fn reads_moment(table: &Table, columns: &[ColumnId]) -> bool {
    columns.iter().filter_map(|id| table.column_by_id(*id)).any(|column| is_computed_in_zone(table, column))
}
