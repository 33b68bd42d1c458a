//! What pt-osc must be told about a table's columns, and the columns that it cannot copy or chunk by.

use crate::ddl::is_computed_in_zone;
use crate::ddl::model::{BaseType, Column, KeyPart};
use crate::ddl::rewrite::safe_conversions::{conversion, is_text, may_be_misprinted};
use crate::plan::LateCheck;
use crate::plan::method::copy::values::{Values, is_nonzero_time};
use crate::plan::row_checks::late_check_where;
use crate::sql::quote_name as quote;

impl Values<'_> {
    /// The positions of the copied columns in the table, from 0.
    pub(crate) fn copied_positions(self) -> Vec<usize> {
        self.copied().filter_map(|(old, _)| self.before.column_index(old.id)).collect()
    }

    /// The positions of the clustered key's and the ON UPDATE columns; empty without the latter. pt-osc's trigger compares them with
    /// the stored row, because after an UPDATE that changes nothing, NEW has a timestamp that was never stored.
    pub(crate) fn key_and_on_update_positions(self) -> Vec<usize> {
        let stamped: Vec<_> = self.before.columns.iter().filter(|column| column.on_update_now).collect();
        if stamped.is_empty() {
            return Vec::new();
        }
        let key = self.key().map(|(_, column)| column);
        key.chain(stamped).filter_map(|column| self.before.column_index(column.id)).collect()
    }

    /// How many leading key columns bound the chunks; `None` if all do. Trailing ENUMs are left out: the server does no range
    /// scan on an ENUM, and they add few rows to a chunk.
    pub(crate) fn chunk_columns(self) -> Option<usize> {
        let key: Vec<_> = self.key().collect();
        let leading = key.iter().rposition(|(_, column)| column.data_type.base != BaseType::Enum)? + 1;
        (leading < key.len()).then_some(leading)
    }

    /// Whether the tool must work in UTC: when clocks are put back, two TIMESTAMPs of the key have the same text.
    pub(crate) fn needs_utc(self) -> bool {
        self.key().any(|(_, column)| column.data_type.base == BaseType::Timestamp)
    }

    /// Why the copy might not hold what ALTER TABLE stores.
    pub(super) fn objections(self) -> Vec<String> {
        let mut found = Vec::new();
        for (old, new) in self.changed().filter(|(_, new)| new.generated.is_none()) {
            let (name, from, to) = (&old.name, &old.data_type, &new.data_type);
            if !conversion(from, to, "c").is_some_and(|conversion| conversion.assignable) {
                found.push(format!("Only ALTER TABLE itself is known to convert `{name}` from {from} to {to}."));
            }
        }
        let is_stored = |column: &&Column| column.generated.is_some() && !column.is_virtual();
        for new in self.after.columns.iter().filter(is_stored) {
            if is_computed_in_zone(self.after, new) && !self.is_computed_as_before(new) {
                found.push(format!(
                    "`{}` depends on the time zone, so the nodes would store different values for a client that has its own.",
                    new.name
                ));
            }
        }
        for old in self.before.columns.iter() {
            let name = &old.name;
            if name.bytes().any(|byte| matches!(byte, b'`' | b'\n')) {
                found.push(format!("The tool cannot read the name of column {}.", quote(name)));
            }
            if may_be_misprinted(old) && self.after.column_by_id(old.id).is_some_and(may_be_misprinted) {
                found.push(format!(
                    "The tool creates the copy from SHOW CREATE TABLE, which may not print the members or the default of `{name}` \
                     as they are: `?` stands for any character of four bytes there."
                ));
            }
        }
        for (part, old) in self.key().take(self.chunk_columns().unwrap_or(usize::MAX)) {
            if !bounds_chunks(part, old) {
                found.push(format!(
                    "The tool cannot divide the table along `{}` ({}) of its key.",
                    old.name, old.data_type
                ));
            }
        }
        for (_, old) in self.key() {
            if self.after.column_by_id(old.id).is_some_and(|new| !compares_alike(old, new)) {
                found.push(format!(
                    "The triggers find rows by `{}`, whose old and new values do not compare alike.",
                    old.name
                ));
            }
        }
        // The tool would print a TIMESTAMP default in UTC, and the other nodes would read it in their own zone.
        let has_moment =
            |column: &Column| column.data_type.base == BaseType::Timestamp && is_nonzero_time(&column.default);
        if self.needs_utc() && (self.depend_on_zone() || self.before.columns.iter().any(has_moment)) {
            found.push(
                "A key with a TIMESTAMP is only divided in UTC, and a value or a default of the table depends on the time zone."
                    .to_owned(),
            );
        }
        found
    }

    /// Row checks for generated strings that were truncated in the table `copy`. ALTER TABLE fails on them, but the tool goes on.
    pub(crate) fn truncation_checks(self, copy: &str) -> Vec<LateCheck> {
        let mut table = self.after.clone();
        copy.clone_into(&mut table.name);
        let cut = |column: &Column| {
            let (name, base, computed) =
                (quote(&column.name), &column.data_type.base, &column.generated.as_ref()?.text);
            let condition = format!("CHAR_LENGTH(RTRIM({computed})) > CHAR_LENGTH({name})");
            let what = format!("rows whose computed value does not fit `{}`", column.name);
            let is_string = is_text(base) || matches!(base, BaseType::Enum | BaseType::Set);
            (is_string && !self.is_computed_as_before(column))
                .then(|| late_check_where(&table, &column.name, what, &condition))
        };
        self.after.columns.iter().filter_map(cut).collect()
    }
}

/// Whether a key column can bound the tool's chunks: its values survive the round trip through the tool, and the server finds
/// them in the index (3.2.1 on 10.11.19; `tests/live/copy.rs`). A FLOAT loses digits on the way.
fn bounds_chunks(part: &KeyPart, column: &Column) -> bool {
    use BaseType as T;
    let base = &column.data_type.base;
    let listed = base.is_integer()
        || base.is_sized_string()
        || matches!(
            base,
            T::Decimal | T::Year | T::Date | T::DateTime | T::Timestamp | T::Time | T::Uuid | T::Inet4 | T::Inet6
        );
    listed && part.prefix.is_none() && !part.descending
}

/// Whether the server can compare a column of the copy with the old one, and finds the same row by it.
fn compares_alike(old: &Column, new: &Column) -> bool {
    let (old, new) = (&old.data_type, &new.data_type);
    let exact = |base: &BaseType| base.is_integer() || *base == BaseType::Decimal;
    if is_text(&old.base) && is_text(&new.base) {
        // Two collations of one character set do not mix.
        let unicode = old.charset != new.charset && new.charset.as_deref() == Some("utf8mb4");
        return old.collation == new.collation || unicode;
    }
    let same_kind = exact(&old.base) && exact(&new.base)
        || old.base == new.base && old.base != BaseType::Binary && old.collation == new.collation
        || (&old.base, &new.base) == (&BaseType::Date, &BaseType::DateTime);
    old == new || same_kind && new.decimals.unwrap_or(0) >= old.decimals.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::{TableChange, column};

    #[test]
    fn a_key_finds_its_copy_only_within_one_kind_of_type() {
        for (old, new, expected) in [
            ("INT", "BIGINT", true),
            ("INT", "VARCHAR(20)", false),
            ("INT", "DOUBLE", false),
            ("DECIMAL(9,2)", "INT", false),
            ("BINARY(4)", "BINARY(8)", false),
            ("VARBINARY(4)", "VARBINARY(8)", true),
            ("CHAR(9)", "VARCHAR(20)", true),
            ("CHAR(9) CHARSET latin1", "CHAR(9)", true),
            ("CHAR(9)", "CHAR(9) CHARSET latin1", false),
            ("CHAR(9)", "CHAR(9) COLLATE utf8mb4_bin", false),
        ] {
            assert_eq!(compares_alike(&column(old), &column(new)), expected, "{old} to {new}");
        }
    }

    #[test]
    fn newly_computed_columns_are_checked_for_cut_text_and_for_the_zone() {
        let columns = "id INT PRIMARY KEY, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED, s CHAR(9) AS (id) STORED";
        for (clauses, checks, objections) in [
            ("ADD n INT AS (id) STORED", 0, 0),
            ("ADD n CHAR(2) AS (id) STORED", 1, 0),
            ("ADD n DATE AS (DATE(at)) STORED", 0, 1),
            ("ADD n DATE AS (DATE(at)) VIRTUAL", 0, 0),
        ] {
            let change = TableChange::new(columns, clauses);
            assert_eq!(
                (change.values().truncation_checks("new").len(), change.values().objections().len()),
                (checks, objections),
                "{clauses}"
            );
        }
    }
}
