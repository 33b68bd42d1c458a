//! Keys and foreign keys before and after: what each side refuses, and which conflicts are noticed.
//!
//! A write set carries a key for each unique key of a row: the key's place among all keys, and its bytes
//! (`wsrep_append_keys`, ha_innodb.cc). Where nodes compute different ones, conflicting writes on both pass unnoticed;
//! `tests/live/compat/certify.rs` shows where they do.

use super::column_types::{self, Values};
use super::guard::Guard;
use super::guard_tables::{self, KeyGuard};
use super::sides::{Sides, UNTIL_ALL_CHANGED};
use crate::consent::Risk;
use crate::ddl::Flow::{Conditional, Ok};
use crate::ddl::ast::BaseType;
use crate::ddl::model::{Column, ForeignKey, Key, Table};

fn same(a: &Key, b: &Key) -> bool {
    a.kind == b.kind && a.parts == b.parts && a.without_overlaps == b.without_overlaps && a.long_hash == b.long_hash
}

/// Holds the unique keys of two forms of a table against each other.
pub(super) fn compare(sides: &mut Sides, before: &Table, after: &Table) {
    let unique = |key: &&Key| key.kind.is_unique();
    // A key that stays over values which are equal otherwise than before is another key.
    let stays = |old: &Key, new: &Key| same(old, new) && keeps_key_collations(old, before, after);
    let gone = before.keys.iter().filter(unique).filter(|old| !after.keys.iter().any(|new| stays(old, new)));
    let come = after.keys.iter().filter(unique).filter(|new| !before.keys.iter().any(|old| stays(old, new)));
    for key in come.filter(|key| !is_uniqueness_implied(key, before, after)) {
        sides.restrict_flows(Conditional, Ok);
        let text = format!(
            "Nothing writes a duplicate of key `{}`, {UNTIL_ALL_CHANGED}: an unchanged node accepts it, and the changed ones are lost.",
            key.name
        );
        sides.add_guarded_condition(
            Risk::NoDuplicates,
            text,
            guard_tables::uniqueness_guard(key, before, after).map(|key| vec![Guard::Key(key)]),
        );
    }
    for key in gone.filter(|key| !is_uniqueness_implied(key, before, after)) {
        sides.restrict_flows(Ok, Conditional);
        sides.add_condition(Risk::NoDuplicates, format!("Nothing writes a duplicate of key `{}`, {UNTIL_ALL_CHANGED}: a changed node accepts it, and the unchanged ones are lost.", key.name));
    }
    judge_certification(sides, before, after);
}

/// Whether both forms of the table have a unique key that forbids every duplicate of `key`, and means the same by it.
fn is_uniqueness_implied(key: &Key, before: &Table, after: &Table) -> bool {
    if key.without_overlaps.is_some() {
        return false;
    }
    // The first letters of two values may agree where the values do not.
    let whole: Vec<_> = key.parts.iter().filter(|part| part.prefix.is_none()).map(|part| part.column).collect();
    before
        .unique_keys_within(&whole)
        .any(|old| after.keys.iter().any(|new| same(old, new)) && same_values(old, before, after))
}

/// Whether the columns of a key have the same bytes in it before and after.
fn same_values(key: &Key, before: &Table, after: &Table) -> bool {
    key.parts.iter().all(|part| match (before.column_by_id(part.column), after.column_by_id(part.column)) {
        (Some(old), Some(new)) => same_bytes(old, new),
        _ => false,
    })
}

/// Whether two values of a key that are equal before are equal after, as far as collations decide it.
fn keeps_key_collations(key: &Key, before: &Table, after: &Table) -> bool {
    key.parts.iter().all(|part| match (before.column_by_id(part.column), after.column_by_id(part.column)) {
        (Some(old), Some(new)) => {
            matches!(old.data_type.base, BaseType::Enum | BaseType::Set) || same_collation(old, new)
        }
        _ => true,
    })
}

/// Whether two columns compare letters alike; utf8mb3's collations have counterparts in utf8mb4.
pub(super) fn same_collation(old: &Column, new: &Column) -> bool {
    let extended = |from: Option<&str>, to: Option<&str>| match (from, to) {
        (Some(from), Some(to)) => {
            from.strip_prefix("utf8mb3_").is_some_and(|rest| to.strip_prefix("utf8mb4_") == Some(rest))
        }
        _ => false,
    };
    let (from, to) = (old.data_type.collation.as_deref(), new.data_type.collation.as_deref());
    from == to || extended(from, to) || extended(to, from)
}

/// Asks for a single writer where changed and unchanged nodes certify the same row by different keys.
fn judge_certification(sides: &mut Sides, before: &Table, after: &Table) {
    if !same_row_identity(before, after) {
        require_single_writer(sides, "rows", "that write the same row", None);
    }
    for (place, old) in before.keys.iter().enumerate().filter(|(_, key)| key.kind.is_unique()) {
        let Some(now) = after.keys.iter().position(|new| same(old, new)) else { continue };
        if place != now || !same_values(old, before, after) {
            require_single_writer(
                sides,
                &format!("key `{}`", old.name),
                &format!("that write the same value of key `{}`", old.name),
                guard_tables::certification_guard(old, before, after),
            );
        }
    }
}

/// Whether rows are found by the same columns before and after.
pub(super) fn same_row_identity(before: &Table, after: &Table) -> bool {
    let rows = |table: &Table| table.clustered_key().map(|key| key.parts.clone());
    rows(before) == rows(after)
}

fn require_single_writer(sides: &mut Sides, what: &str, which: &str, guard: Option<KeyGuard>) {
    let text = format!(
        "Only one node is written to, {UNTIL_ALL_CHANGED}: changed and unchanged nodes certify {what} differently, so transactions of both \
         {which} do not notice each other, and a node may be lost."
    );
    sides.add_guarded_condition(Risk::SingleWriter, text, guard.map(|key| vec![Guard::Key(key)]));
}

/// Whether a value has the same bytes in a key before and after.
fn same_bytes(old: &Column, new: &Column) -> bool {
    let (a, b) = (&old.data_type, &new.data_type);
    if old.nullable != new.nullable {
        return false;
    }
    // Text of any length is kept by the weights of its letters; CHAR is filled up.
    let weights = |base: &BaseType| *base == BaseType::VarChar || base.is_text();
    let alike = same_collation(old, new);
    if weights(&a.base) && weights(&b.base) {
        return alike;
    }
    let kept = match column_types::compare(a, b) {
        Values::Same => true,
        Values::Within { window, .. } => !window,
        Values::Refused | Values::Garbled => false,
    };
    // Members are kept by their numbers.
    kept && (alike || matches!(a.base, BaseType::Enum | BaseType::Set))
}

/// Holds the foreign keys of two forms of a table against each other.
pub(super) fn compare_foreign(sides: &mut Sides, before: &Table, after: &Table) {
    let same = |a: &ForeignKey, b: &ForeignKey| {
        a.columns == b.columns
            && a.parent_table == b.parent_table
            && a.parent_columns == b.parent_columns
            && a.on_delete == b.on_delete
            && a.on_update == b.on_update
    };
    let come = after.foreign_keys.iter().filter(|new| !before.foreign_keys.iter().any(|old| same(old, new)));
    let gone = before.foreign_keys.iter().filter(|old| !after.foreign_keys.iter().any(|new| same(old, new)));
    for (key, added) in come.map(|key| (key, true)).chain(gone.map(|key| (key, false))) {
        let guard = || {
            let guard = guard_tables::foreign_key_guard(key, before, after).filter(|_| added)?;
            Some(vec![Guard::Parent(guard)])
        };
        if key.cascades() {
            sides.restrict_flows(Conditional, Conditional);
            let text = format!(
                "Nothing deletes a row of `{}` or changes its key, {UNTIL_ALL_CHANGED}: foreign key `{}` changes rows only on nodes that have it.",
                key.parent_table, key.name
            );
            sides.add_guarded_condition(Risk::ParentsUnchanged, text, guard());
        }
        let (flows, who) = if added { ((Conditional, Ok), "an unchanged") } else { ((Ok, Conditional), "a changed") };
        sides.restrict_flows(flows.0, flows.1);
        let text = format!(
            "Nothing writes a row without a parent in `{}`, {UNTIL_ALL_CHANGED}: {who} node accepts it, and the others are lost.",
            key.parent_table
        );
        sides.add_guarded_condition(Risk::NoOrphans, text, guard());
    }
}
