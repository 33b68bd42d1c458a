//! A table before and after: what row replication makes of the two side by side.
//!
//! Measured on a live cluster (`tests/live/compat`); what was not measured is taken from the
//! server's source and judged on the safe side.

use super::guard::Guard;
use super::sides::{Sides, UNTIL_ALL_CHANGED};
use super::{columns, guard, keys};
use crate::consent::Risk;
use crate::ddl::Flow::{Conditional, Differs, Lost, Ok};
use crate::ddl::KEPT_PREFIX;
use crate::ddl::ast::GeneratedKind;
use crate::ddl::model::{Column, ColumnDefault, Table, Visibility};
use crate::ddl::profile::ServerProfile;
use crate::ddl::time_zone::is_computed_in_zone;
use crate::quirk::Quirk;
use crate::reason_code::ReasonCode;
use crate::sql::Function;

/// Holds two forms of a table against each other.
pub(super) fn compare(sides: &mut Sides, before: &Table, after: &Table, profile: &ServerProfile) {
    if before.incomplete || after.incomplete {
        sides.forbid_rolling(
            Lost,
            Lost,
            ReasonCode::MissingFact.as_str(),
            format!("A part of the definition of {} was not understood.", before.name),
        );
    }
    if !before.name.eq_ignore_ascii_case(&after.name) || before.database != after.database {
        sides.forbid_rolling(Lost, Lost, "table-renamed", "Rows name their table; under another name they find none.");
    }
    if converts_behind_a_fence(before, after) {
        sides.restrict_flows(Conditional, Conditional);
        let text = format!("The application does not write to {} {UNTIL_ALL_CHANGED}.", before.name);
        return sides.add_guarded_condition(
            Risk::NoWrites,
            text,
            Some(vec![Guard::Fence { table: before.name.clone() }]),
        );
    }
    if !before.is_innodb() || !after.is_innodb() {
        sides.forbid_rolling(Differs, Differs, "not-innodb", "Only InnoDB's rows are replicated.");
    }
    judge_columns_by_position(sides, before, after, profile);
    columns::judge_recomputed_columns(sides, before, after);
    judge_one_sided_generated(sides, before, after);
    keys::compare(sides, before, after);
    keys::compare_foreign(sides, before, after);
    judge_checks(sides, before, after, profile);
    if before.versioning.is_some() != after.versioning.is_some() {
        sides.forbid_rolling(
            Ok,
            Lost,
            "system-versioning",
            "With and without system versioning a table's rows have different columns and keys.",
        );
    }
    if !profile.full_row_image && !keys::same_row_identity(before, after) {
        sides.forbid_rolling(
            Lost,
            Lost,
            "row-image",
            "binlog_row_image is not FULL, so rows arrive without columns that the other side finds them by.",
        );
    }
}

/// Whether the table becomes InnoDB, and each node can do that by itself if no client writes to it. No row then crosses
/// between the two forms. New columns may get other values on each node, and the parents of a foreign key may change meanwhile.
fn converts_behind_a_fence(before: &Table, after: &Table) -> bool {
    ["MyISAM", "Aria"].iter().any(|engine| before.options.engine.eq_ignore_ascii_case(engine))
        && after.is_innodb()
        && after.foreign_keys.is_empty()
        && before.versioning.is_none()
        && after.versioning.is_none()
        && after.columns.iter().all(|new| {
            before
                .column_by_id(new.id)
                .is_some_and(|old| old.auto_increment == new.auto_increment && old.nullable <= new.nullable)
        })
}

/// Generated columns that only one form of the table has, and that its appliers get wrong.
fn judge_one_sided_generated(sides: &mut Sides, before: &Table, after: &Table) {
    for (table, other, is_new) in [(after, before, true), (before, after, false)] {
        for column in table.columns.apart_from(&other.columns).filter(|column| other.column_by_id(column.id).is_none())
        {
            let Some(generated) = column.generated.as_ref().filter(|_| column.visibility != Visibility::System) else {
                continue;
            };
            let (to_changed, to_unchanged) = if is_new { (Differs, Ok) } else { (Ok, Differs) };
            let name = &column.name;
            if generated.kind == GeneratedKind::Stored {
                if is_new && is_computed_in_zone(table, column) {
                    let text = format!(
                        "Changed nodes would compute `{name}` in their own time zone, and not in the client's."
                    );
                    sides.forbid_rolling(to_changed, to_unchanged, "computed-by-each-node", text);
                }
            } else if table.keys.iter().any(|key| key.parts.iter().any(|part| part.column == column.id)) {
                let text =
                    format!("Rows from nodes without the virtual column `{name}` would corrupt the index on it.");
                sides.forbid_rolling(to_changed, to_unchanged, "virtual-index", text);
            }
        }
    }
}

fn judge_columns_by_position(sides: &mut Sides, before: &Table, after: &Table, profile: &ServerProfile) {
    let shared = before.columns.len().min(after.columns.len());
    let hashed = |table: &Table| table.keys.iter().any(|key| key.long_hash);
    if (hashed(before) || hashed(after)) && before.columns.len() != after.columns.len() {
        sides.forbid_rolling(
            Lost,
            Lost,
            "column-order",
            "The hidden column of a unique key over long text comes after the others, so its position changes.",
        );
    }
    let same = before.columns.shared_prefix_len(&after.columns);
    for (old, new) in before.columns.starting_at(same).zip(after.columns.starting_at(same)) {
        if old.id == new.id {
            columns::compare(sides, old, new, profile);
            continue;
        }
        let text = format!(
            "Rows are matched column by column in their order: `{}` of an unchanged node would meet `{}` of a changed one.",
            old.name, new.name
        );
        sides.forbid_rolling(Lost, Lost, "column-order", text);
        return;
    }
    for new in after.columns.starting_at(shared) {
        judge_added_column(sides, before, new, profile);
    }
    for old in before.columns.starting_at(shared) {
        // No client names a column that was dropped before.
        if !old.name.starts_with(KEPT_PREFIX) {
            sides.add_condition(
                Risk::DroppedColumnUnused,
                format!(
                    "Nothing reads or writes `{}`, {UNTIL_ALL_CHANGED}: rows from changed nodes come without it.",
                    old.name
                ),
            );
        }
        if fills_a_value(old) {
            judge_dropped_with_default(sides, before, old);
        }
        if before.clustered_key().is_none() {
            sides.forbid_rolling(
                Ok,
                Lost,
                "rows-not-found",
                format!(
                    "Without a primary key an unchanged node finds rows by all their values, and rows from changed nodes come without `{}`.",
                    old.name
                ),
            );
        }
    }
}

/// Whether a node that still has a column gives rows which come without it a value other than NULL.
fn fills_a_value(column: &Column) -> bool {
    !column.nullable || !matches!(column.default, ColumnDefault::None | ColumnDefault::Null)
}

/// A column that goes, and whose default is not NULL: every row from changed nodes has that one value on unchanged ones.
fn judge_dropped_with_default(sides: &mut Sides, before: &Table, old: &Column) {
    let unique = before.unique_keys_within(&[old.id]).next().map(|key| &key.name);
    let child = before.foreign_keys.iter().find(|key| key.columns.contains(&old.id)).map(|key| &key.name);
    if let Some(key) = unique.or(child) {
        sides.forbid_rolling(
            Ok,
            Lost,
            "default-breaks-key",
            format!(
                "Unchanged nodes give every row from changed nodes the default of `{}`, which key `{key}` does not take.",
                old.name
            ),
        );
    }
}

fn judge_added_column(sides: &mut Sides, before: &Table, new: &Column, profile: &ServerProfile) {
    if new.visibility == Visibility::System {
        return;
    }
    if let Some(generated) = &new.generated {
        if generated.functions.iter().any(|function| Function::Volatile.applies_to(function)) {
            sides.forbid_rolling(
                Differs,
                Differs,
                "computed-by-each-node",
                format!("Each node would compute `{}` for itself, and differently.", new.name),
            );
        }
        let compares_computed =
            Quirk::AppliersCompareVirtual.is_in(profile.version) && generated.kind != GeneratedKind::Stored;
        if compares_computed && before.clustered_key().is_none() {
            sides.forbid_rolling(
                Lost,
                Ok,
                "rows-not-found",
                format!(
                    "Without a primary key a changed node finds rows by all their values, and rows from unchanged nodes come without `{}`, which it computes.",
                    new.name
                ),
            );
        }
        return;
    }
    if new.auto_increment {
        sides.forbid_rolling(
            Differs,
            Differs,
            "numbered-by-each-node",
            format!("Each node would number the rows in `{}` for itself.", new.name),
        );
        return;
    }
    let own_value = match &new.default {
        ColumnDefault::Now => true,
        ColumnDefault::Expression { volatile, columns, .. } => *volatile || !columns.is_empty(),
        ColumnDefault::None | ColumnDefault::Null | ColumnDefault::Literal(_) => false,
    };
    if own_value || new.on_update_now {
        sides.forbid_rolling(
            Differs,
            Differs,
            "filled-by-each-node",
            format!(
                "Each node would fill `{}` with a value of its own, such as the time at which it does so, or what other columns hold then.",
                new.name
            ),
        );
        return;
    }
    let long = new.data_type.base.is_text_or_blob() || new.data_type.base.is_geometry();
    if long
        && !Quirk::AppliersFillLongDefaults.is_in(profile.version)
        && matches!(new.default, ColumnDefault::Literal(_) | ColumnDefault::Expression { .. })
    {
        sides.forbid_rolling(
            Differs,
            Ok,
            "default-not-filled",
            format!(
                "Rows that unchanged nodes write reach changed ones without `{}`, and the default of such a long column is not filled in there.",
                new.name
            ),
        );
        return;
    }
    let text = format!("Nothing writes `{}`, {UNTIL_ALL_CHANGED}: rows that reach unchanged nodes lose it.", new.name);
    sides.add_guarded_condition(Risk::NewColumnUnused, text, guard::unused_column_guards(new));
}

fn judge_checks(sides: &mut Sides, before: &Table, after: &Table, profile: &ServerProfile) {
    let plain = crate::ddl::classify::plain_text;
    let come = after.checks.iter().filter(|new| !before.checks.iter().any(|old| plain(&old.text) == plain(&new.text)));
    for check in come {
        // A check of a column that is new itself is satisfied by what every node fills in.
        let only_new = !check.columns.is_empty() && check.columns.iter().all(|id| before.column_by_id(*id).is_none());
        if only_new {
            continue;
        }
        sides.restrict_flows(Conditional, Ok);
        let text = format!(
            "Every row satisfies `{}`, {UNTIL_ALL_CHANGED}: unchanged nodes accept others, and the change fails on the next node.",
            check.name
        );
        sides.add_guarded_condition(
            Risk::RowsSatisfyCheck,
            text,
            guard::check_constraint_guards(check, before, after, profile.settings.dialect),
        );
    }
    let periods =
        |table: &Table| table.periods.iter().map(|period| period.name.to_ascii_lowercase()).collect::<Vec<_>>();
    if periods(before) != periods(after) {
        sides.restrict_flows(Conditional, Ok);
        sides.add_condition(
            Risk::RowsSatisfyCheck,
            format!("In every row the period begins before it ends, {UNTIL_ALL_CHANGED}."),
        );
    }
}
