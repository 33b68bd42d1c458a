//! The key by which the mirror, the backfill and the proof find a row in both tables.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::ddl::ast::ReferentialAction;
use crate::ddl::model::{BaseType, Column, ColumnId, ColumnType, ForeignKey, Key, Table};
use crate::ddl::rewrite::safe_conversions::{is_name, is_text};
use crate::dml::{KeyColumn, KeyKind, key_kind};
use crate::plan::Values;

/// For the columns of each index that was looked at: the most rows that share a value. 0 stands for a few.
pub(crate) type Ties = BTreeMap<Vec<String>, u64>;

/// The columns that identify a row in both tables.
pub(super) struct RowKey<'t> {
    /// The original table's index that begins with these columns.
    pub(super) index: &'t Key,
    /// The shadow table's.
    pub(super) new_index: &'t Key,
    pub(super) columns: Vec<(&'t Column, &'t Column)>,
    pub(super) chunks_by: Vec<KeyColumn>,
    /// Where the columns are not unique: the new AUTO_INCREMENT column, which tells equal rows apart in the shadow table.
    pub(super) counter: Option<&'t Column>,
}

impl<'t> RowKey<'t> {
    /// `in_utc`: the rows may be converted in UTC.
    pub(super) fn of(values: Values<'t>, in_utc: bool, ties: &Ties) -> Result<Self, String> {
        let Values { before, after } = values;
        let is_kept = |id: &ColumnId| {
            let both = [before, after].map(|table| table.column_by_id(*id));
            both.iter().all(|column| column.is_some_and(|it| !it.nullable && it.generated.is_none()))
        };
        let unique_in = |table: &'t Table| {
            let unique = table.keys.iter().filter(|key| key.kind.is_unique() && !key.long_hash);
            unique
                .map(|key| key.parts.iter().map(|part| part.column).collect::<Vec<_>>())
                .filter(|ids| ids.iter().all(is_kept))
        };
        // Certification compares unique keys, so the shadow table needs one that a client's write and a chunk fill alike.
        let is_certified = unique_in(after).next().is_some();
        let found = unique_in(before).chain(unique_in(after)).find_map(|ids| Self::of_columns(&ids, values, in_utc));
        match (found, values.new_auto_increment()) {
            (Some(key), _) if is_certified => Ok(key),
            (_, Some(counter)) if after.clustered_key().is_some() => {
                Self::of_non_unique_index(values, counter, in_utc, ties)
            }
            _ => Err("No unique key of NOT NULL columns finds a row in both the old and the new table.".to_owned()),
        }
    }

    /// The columns of the ordinary index that tells rows apart best: by its `ties`, or else by its types.
    fn of_non_unique_index(values: Values<'t>, counter: &'t Column, in_utc: bool, ties: &Ties) -> Result<Self, String> {
        if let Some((old, _)) = values.changed().find(|(old, new)| old != new) {
            let name = &old.name;
            return Err(format!("The table gets its first unique key. Change `{name}` in a later migration."));
        }
        let mut keys = Vec::new();
        for index in &values.before.keys {
            let ascending = index.parts.iter().take_while(|part| !part.descending);
            let ids = Vec::from_iter(ascending.map(|part| part.column));
            keys.extend((1..=ids.len()).filter_map(|length| Self::of_columns(&ids[..length], values, in_utc)));
        }
        keys.retain(|key| key.in_shadow().is_some() && key.columns.iter().all(|(old, _)| old.generated.is_none()));
        let best = keys.into_iter().max_by_key(|key| {
            let names = Vec::from_iter(key.chunks_by.iter().map(|column| column.name.clone()));
            (
                Reverse(ties.get(&names).copied().unwrap_or(0)),
                key.columns.iter().map(|(old, _)| cardinality_rank(old)).sum::<u32>(),
            )
        });
        let best = best.ok_or("The table has no index by which a row can be found. Add an ordinary one first.")?;
        Ok(Self { counter: Some(counter), ..best })
    }

    /// The key of these columns, if both tables have an index on them, and chunks can follow it.
    pub(super) fn of_columns(ids: &[ColumnId], values: Values<'t>, in_utc: bool) -> Option<Self> {
        let Values { before, after } = values;
        let leading = |key: &Key| {
            let parts = key.parts.get(..ids.len())?;
            parts.iter().map(|part| part.prefix.is_none().then_some(part.column)).collect::<Option<Vec<_>>>()
        };
        let has_them = |key: &&Key| {
            key.is_ordered() && leading(key).is_some_and(|leading| ids.iter().all(|id| leading.contains(id)))
        };
        let new_index = after.keys.iter().find(has_them)?;
        let index = before.keys.iter().find(has_them)?;
        let (mut columns, mut chunks_by) = (Vec::new(), Vec::new());
        for part in &index.parts[..ids.len()] {
            let (old, new) = before.column_by_id(part.column).zip(after.column_by_id(part.column))?;
            index_lookup_value(&old.data_type, &new.data_type, "c")?;
            // The backfill prints a TIMESTAMP in UTC, which has no hour that comes twice.
            let is_timestamp = old.data_type.base == BaseType::Timestamp;
            let kind = if is_timestamp && in_utc { KeyKind::Quoted } else { key_kind(&old.data_type)? };
            chunks_by.push(KeyColumn {
                name: old.name.clone(),
                kind,
                nullable: old.nullable,
                descending: part.descending,
            });
            columns.push((old, new));
        }
        Some(Self { index, new_index, columns, chunks_by, counter: None })
    }

    /// The key in the shadow table, if a range of it holds the same rows as in the table, and its index finds them.
    pub(super) fn in_shadow(&self) -> Option<Vec<KeyColumn>> {
        let mut key = Vec::new();
        for (((old, new), column), part) in self.columns.iter().zip(&self.chunks_by).zip(&self.new_index.parts) {
            let (from, to) = (&old.data_type, &new.data_type);
            let are_numbers = [from, to].iter().all(|it| it.base.is_integer() || it.base == BaseType::Decimal);
            let are_strings = from.base == to.base && matches!(to.base, BaseType::VarChar | BaseType::VarBinary);
            let sorts_alike = from == to || are_numbers || are_strings && from.collation == to.collation;
            if !sorts_alike || part.column != new.id {
                return None;
            }
            key.push(KeyColumn { name: new.name.clone(), ..column.clone() });
        }
        Some(key)
    }

    /// Whether a foreign key of `table` can change this key, which fires no trigger.
    pub(super) fn is_moved_by_cascades(&self, table: &Table) -> bool {
        let moves = |key: &&ForeignKey| {
            key.on_update == ReferentialAction::Cascade
                || [key.on_update, key.on_delete].contains(&ReferentialAction::SetNull)
        };
        let mut cascading = table.foreign_keys.iter().filter(moves);
        cascading.any(|key| self.columns.iter().any(|(old, _)| key.columns.contains(&old.id)))
    }
}

/// How many different values a column of this type tends to have, as a rank.
pub(in crate::plan) fn cardinality_rank(column: &Column) -> u32 {
    use BaseType as T;
    match column.data_type.base {
        T::DateTime | T::Timestamp | T::Uuid => 4,
        T::Int | T::BigInt => 3,
        T::TinyInt | T::SmallInt | T::Enum | T::Year => 1,
        _ => 2,
    }
}

/// An old key value in a form that finds its row through the index of the new column; `None` where no such form is known.
pub(super) fn index_lookup_value(old: &ColumnType, new: &ColumnType, value: &str) -> Option<String> {
    use BaseType as T;
    let is_exact = |base: &T| base.is_integer() || *base == T::Decimal;
    let is_words = |base: &T| is_text(base) || *base == T::Enum;
    let keeps_digits = new.decimals.unwrap_or(0) >= old.decimals.unwrap_or(0);
    match (&old.base, &new.base) {
        _ if old == new => Some(value.to_owned()),
        (from, to) if is_exact(from) && is_exact(to) && keeps_digits => Some(value.to_owned()),
        (T::Date | T::DateTime | T::Timestamp, T::DateTime) | (T::VarBinary, T::VarBinary) if keeps_digits => {
            Some(value.to_owned())
        }
        (from, to) if is_text(from) && to.is_integer() => Some(format!("CAST({value} AS DECIMAL(20,0))")),
        (from, to) if is_words(from) && is_words(to) || from.is_integer() && is_text(to) => {
            let [charset, collation] =
                [&new.charset, &new.collation].map(|name| name.as_deref().filter(|it| is_name(it)));
            Some(format!("CONVERT({value} USING {}) COLLATE {}", charset?, collation?))
        }
        (from, T::Uuid | T::Inet4 | T::Inet6) if is_text(from) || *from == T::Binary => {
            Some(format!("CAST({value} AS {})", new.base.name()))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::{TableChange, data_type};

    #[test]
    fn rows_are_found_by_a_unique_key_or_else_by_an_index_and_a_new_counter() {
        let counter = "ADD id INT AUTO_INCREMENT PRIMARY KEY";
        for (columns, clauses, in_utc, found_by) in [
            ("a INT NOT NULL UNIQUE", "FORCE", false, Some("a")),
            ("a INT UNIQUE", "FORCE", false, None),
            ("a TIMESTAMP PRIMARY KEY", "FORCE", true, Some("a")),
            ("a TIMESTAMP PRIMARY KEY", "FORCE", false, None),
            ("a INT, KEY (a)", counter, false, Some("a")),
            ("a INT, g INT AS (a) STORED, KEY (g)", counter, false, None),
        ] {
            let change = TableChange::new(columns, clauses);
            let key = RowKey::of(change.values(), in_utc, &Ties::new()).ok();
            assert_eq!(key.map(|key| key.columns[0].0.name.as_str()), found_by, "{columns}");
        }
    }

    #[test]
    fn a_range_holds_the_same_rows_only_if_the_key_sorts_alike() {
        for (clauses, sorts_alike) in [
            ("MODIFY a DECIMAL(20,0)", true),
            ("MODIFY b VARCHAR(20)", true),
            ("MODIFY b VARCHAR(9) COLLATE utf8mb4_bin", false),
            ("MODIFY a VARCHAR(20)", false),
            ("MODIFY c DATETIME(6)", false),
            ("DROP PRIMARY KEY, ADD PRIMARY KEY (b, a, c)", false),
        ] {
            let change = TableChange::new("a INT, b VARCHAR(9), c DATETIME, PRIMARY KEY (a, b, c)", clauses);
            assert_eq!(
                RowKey::of(change.values(), false, &Ties::new()).unwrap().in_shadow().is_some(),
                sorts_alike,
                "{clauses}"
            );
        }
    }

    #[test]
    fn a_cascading_update_moves_the_key() {
        for (action, moves) in [("ON UPDATE CASCADE", true), ("ON DELETE CASCADE", false)] {
            let change =
                TableChange::new(&format!("a INT PRIMARY KEY, FOREIGN KEY (a) REFERENCES p (id) {action}"), "FORCE");
            assert_eq!(
                RowKey::of(change.values(), false, &Ties::new()).unwrap().is_moved_by_cascades(&change.before),
                moves
            );
        }
    }

    #[test]
    fn an_old_value_is_cast_so_that_the_new_index_finds_it() {
        let as_text = Some("CONVERT(c USING utf8mb4) COLLATE utf8mb4_general_ci");
        for (old, new, value) in [
            ("INT", "DECIMAL(12,2)", Some("c")),
            ("DECIMAL(12,2)", "INT", None),
            ("INT", "DOUBLE", None),
            ("DATE", "VARCHAR(20)", None),
            ("VARCHAR(9)", "INT", Some("CAST(c AS DECIMAL(20,0))")),
            ("INT", "VARCHAR(20)", as_text),
            ("ENUM('x')", "VARCHAR(20)", as_text),
            ("BINARY(16)", "UUID", Some("CAST(c AS uuid)")),
            ("INT", "INET4", None),
        ] {
            assert_eq!(index_lookup_value(&data_type(old), &data_type(new), "c").as_deref(), value, "{old} to {new}");
        }
    }
}
