//! One column before and after: what both sides make of its values.

use super::column_types::{self, Limit, Values};
use super::sides::{Sides, UNTIL_ALL_CHANGED};
use super::{guard, keys};
use crate::consent::Risk;
use crate::ddl::Flow;
use crate::ddl::Flow::{Conditional, Differs, Lost, Ok};
use crate::ddl::ast::{BaseType, GeneratedKind};
use crate::ddl::model::{Column, ColumnType, Table};
use crate::ddl::profile::ServerProfile;
use crate::quirk::Quirk;
use crate::sql::quote_name as quote;

/// What each limit asks for: rows from unchanged nodes, rows from changed ones, the condition's code and text.
/// `{name}`, `{old}` and `{new}` stand for the column and its types.
const LIMITS: &[(Limit, Flow, Flow, Risk, &str)] = &[
    (
        Limit::Old,
        Ok,
        Conditional,
        Risk::ValuesFitOldType,
        "Nothing writes a value to `{name}` that {old} cannot hold: unchanged nodes would cut it silently.",
    ),
    (
        Limit::New,
        Conditional,
        Ok,
        Risk::ValuesFitNewType,
        "Nothing writes a value to `{name}` that {new} cannot hold: changed nodes would cut it silently, and the change fails on the next node.",
    ),
    (
        Limit::Sign,
        Conditional,
        Conditional,
        Risk::ValuesInBothRanges,
        "Nothing writes a value to `{name}` that only one of {old} and {new} can hold, or that is negative under one of them.",
    ),
    (
        Limit::OldMembers,
        Ok,
        Conditional,
        Risk::NewMemberUnused,
        "Nothing writes a new member to `{name}`: unchanged nodes do not know it.",
    ),
    (
        Limit::NewMembers,
        Conditional,
        Ok,
        Risk::RemovedMemberUnused,
        "Nothing writes a member to `{name}` that goes: changed nodes do not know it, and the change fails on the next node.",
    ),
    (
        Limit::Ascii,
        Conditional,
        Conditional,
        Risk::AsciiOnly,
        "Nothing writes other characters than ASCII to `{name}`: their bytes cross as they are, and mean something else in the other character set.",
    ),
];

/// Judges a column that stands at the same place before and after.
pub(super) fn compare(sides: &mut Sides, old: &Column, new: &Column, profile: &ServerProfile) {
    let name = &new.name;
    if !old.name.eq_ignore_ascii_case(name) {
        sides.add_condition(
            Risk::RenamedColumnUnused,
            format!(
                "Each node knows one of the names `{}` and `{name}` only, so nothing names the column, {UNTIL_ALL_CHANGED}.",
                old.name
            ),
        );
    }
    if old.compressed.is_some() != new.compressed.is_some() {
        judge_compression(sides, old, new, profile);
    }
    judge_generated(sides, old, new, profile);
    if old.nullable && !new.nullable {
        sides.restrict_flows(Conditional, Ok);
        let text = format!(
            "Nothing writes NULL to `{name}`, {UNTIL_ALL_CHANGED}: a changed node keeps another value, and the change fails on the next node."
        );
        sides.add_guarded_condition(Risk::NoNulls, text, guard::null_guards(old, new));
    } else if !old.nullable && new.nullable {
        sides.restrict_flows(Ok, Conditional);
        let text = format!(
            "Nothing writes NULL to `{name}`, {UNTIL_ALL_CHANGED}: unchanged nodes keep another value instead."
        );
        sides.add_guarded_condition(Risk::NoNulls, text, guard::null_guards(old, new));
    }
    if new.auto_increment && !old.auto_increment {
        sides.restrict_flows(Conditional, Ok);
        sides.add_condition(
            Risk::NoZeros,
            format!("No row holds 0 in `{name}`: it would be numbered by each node for itself."),
        );
    }
    judge_type_change(sides, old, new, profile);
}

/// With and without COMPRESSED are two types in a row event. Those of one length cross where conversions are allowed.
fn judge_compression(sides: &mut Sides, old: &Column, new: &Column, profile: &ServerProfile) {
    if old.data_type == new.data_type {
        require_conversion_window(sides, profile);
    } else {
        sides.forbid_rolling(
            Lost,
            Lost,
            "column-compression",
            format!("`{}` changes its type and its compression at once, which no row was seen to survive.", new.name),
        );
    }
}

fn judge_generated(sides: &mut Sides, old: &Column, new: &Column, profile: &ServerProfile) {
    match (&old.generated, &new.generated) {
        (None, None) => {}
        (Some(a), Some(b)) => {
            let stored = a.kind == GeneratedKind::Stored || b.kind == GeneratedKind::Stored;
            let same = crate::ddl::classify::plain_text(&a.text) == crate::ddl::classify::plain_text(&b.text);
            if !same && stored {
                sides.forbid_rolling(
                    Differs,
                    Differs,
                    "computed-by-each-node",
                    format!("`{}` is stored, and computed differently before and after.", new.name),
                );
            } else if !same {
                sides.add_condition(
                    Risk::GeneratedColumnUnused,
                    format!("Nothing reads `{}`, {UNTIL_ALL_CHANGED}: nodes compute it differently.", new.name),
                );
            }
        }
        (Some(from), None)
            if from.kind == GeneratedKind::Stored && Quirk::AppliersTakeStored.is_in(profile.version) =>
        {
            sides.restrict_flows(Ok, Conditional);
            require_column_unused(sides, new);
        }
        (None, Some(to)) if to.kind == GeneratedKind::Stored && Quirk::AppliersComputeStored.is_in(profile.version) => {
            sides.restrict_flows(Conditional, Ok);
            require_column_unused(sides, new);
        }
        _ => sides.forbid_rolling(
            Differs,
            Differs,
            "generated-column",
            format!("`{}` is written by the application on one side and computed on the other.", new.name),
        ),
    }
}

/// Generated columns that are kept, and whose expression stays. Each node computes them anew when it changes, and takes them
/// from row events afterwards: a row written in between holds the old result on some nodes and the new one on others.
pub(super) fn judge_recomputed_columns(sides: &mut Sides, before: &Table, after: &Table) {
    let is_unique = |column: &Column| after.keys.iter().any(|key| key.kind.is_unique() && key.has_column(column.id));
    let kept = after.columns.iter().filter(|new| new.generated.is_some() && (!new.is_virtual() || is_unique(new)));
    for column in kept.filter(|new| before.column_by_id(new.id).is_some()) {
        let text = |column: &Column| column.generated.as_ref().map(|by| crate::ddl::classify::plain_text(&by.text));
        let changes = |new: &&Column| {
            before
                .column_by_id(new.id)
                .is_some_and(|old| !reads_alike(old, new) || new.id != column.id && text(old) != text(new))
        };
        if let Some(input) = after.inputs_of(column).into_iter().chain([column]).find(changes) {
            let text = format!(
                "`{}` is computed and kept, and may get another value when `{}` changes.",
                column.name, input.name
            );
            sides.forbid_rolling(Differs, Differs, "computed-by-each-node", text);
        }
    }
}

/// Whether a value that both types hold is the same to every expression.
fn reads_alike(old: &Column, new: &Column) -> bool {
    let (a, b) = (&old.data_type, &new.data_type);
    let plain = |of: &ColumnType| of.base.is_integer() && !of.zerofill;
    let varying = |of: &ColumnType| of.base == BaseType::VarChar || of.base.is_text();
    let listed =
        a.base == b.base && matches!(a.base, BaseType::Enum | BaseType::Set) && b.members.starts_with(&a.members);
    a == b
        || plain(a) && plain(b) && a.unsigned == b.unsigned
        || (varying(a) && varying(b) || listed) && keys::same_collation(old, new)
}

fn require_column_unused(sides: &mut Sides, new: &Column) {
    sides.add_condition(
        Risk::GeneratedColumnUnused,
        format!("Nothing reads or writes `{}`, {UNTIL_ALL_CHANGED}: it is computed on one side only.", new.name),
    );
}

fn judge_type_change(sides: &mut Sides, old: &Column, new: &Column, profile: &ServerProfile) {
    let name = &new.name;
    let (a, b) = (&old.data_type, &new.data_type);
    match column_types::compare(a, b) {
        Values::Same => {}
        Values::Within { window, limits } => require_values_within_limits(sides, old, new, profile, window, &limits),
        Values::Refused => sides.forbid_rolling(
            Lost,
            Lost,
            "incompatible-type",
            format!("{a} to {b}: no setting lets values of `{name}` cross."),
        ),
        // The values of a virtual column are computed on every node and never cross, though its type is compared like any other.
        Values::Garbled if new.is_virtual() => {}
        Values::Garbled => sides.forbid_rolling(
            Differs,
            Differs,
            "different-meaning",
            format!("{a} to {b}: the same bytes of `{name}` mean different values on changed and unchanged nodes."),
        ),
    }
}

/// Rows cross in a conversion window only.
fn require_conversion_window(sides: &mut Sides, profile: &ServerProfile) {
    sides.restrict_flows(Conditional, Conditional);
    if profile.conversions() != (true, true) {
        sides.window = true;
        let text = "slave_type_conversions is set to ALL_NON_LOSSY,ALL_LOSSY on all nodes while the change rolls, and restored \
                    afterwards; without it rows are refused and nodes are lost.";
        sides.add_guarded_condition(Risk::ConversionWindow, text, Some(Vec::new()));
    }
}

fn require_values_within_limits(
    sides: &mut Sides,
    old: &Column,
    new: &Column,
    profile: &ServerProfile,
    window: bool,
    limits: &[Limit],
) {
    if window {
        require_conversion_window(sides, profile);
    }
    if new.is_virtual() {
        return;
    }
    for limit in limits {
        let Some((_, old_to_new, new_to_old, code, text)) = LIMITS.iter().find(|(known, ..)| known == limit) else {
            continue;
        };
        sides.restrict_flows(*old_to_new, *new_to_old);
        let text = text
            .replace("{name}", &new.name)
            .replace("{old}", &old.data_type.to_string())
            .replace("{new}", &new.data_type.to_string());
        sides.add_guarded_condition(
            *code,
            format!("{text} This holds {UNTIL_ALL_CHANGED}."),
            guard::limit_guards(*limit, old, new),
        );
        // A node knows one of two names only, so no query could be asked of all.
        if old.name.eq_ignore_ascii_case(&new.name)
            && let Some(misfit) =
                column_types::beyond_limit_sql(*limit, &quote(&new.name), &old.data_type, &new.data_type)
        {
            sides.misfits.push((*limit, misfit));
        }
    }
}
