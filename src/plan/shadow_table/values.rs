//! The values of a table copy: which columns are copied, and the proof that they are what ALTER TABLE stores.

use crate::ddl::model::{BaseType, Column, ColumnDefault, ColumnId, Table};
use crate::ddl::rewrite::safe_conversions::{conversion, depends_on_zone};
use crate::plan::LateCheck;
use crate::plan::row_checks::late_check_where;
use crate::sql::quote_name as quote;

/// A table's definitions before and after ALTER TABLE, from which follows how a copy must convert its rows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Values<'t> {
    pub(crate) before: &'t Table,
    pub(crate) after: &'t Table,
}

impl<'t> Values<'t> {
    /// The columns that stay, as they are before and after.
    pub(crate) fn pairs(self) -> impl Iterator<Item = (&'t Column, &'t Column)> {
        self.before.columns.iter().filter_map(move |old| Some((old, self.after.column_by_id(old.id)?)))
    }

    /// Like [`Self::pairs`], but skips most of the unchanged columns.
    pub(in crate::plan) fn changed(self) -> impl Iterator<Item = (&'t Column, &'t Column)> {
        self.before
            .columns
            .apart_from(&self.after.columns)
            .filter_map(move |old| Some((old, self.after.column_by_id(old.id)?)))
    }

    /// The columns that are new, or change type, expression, default or nullability. Two statements that share one cannot share a
    /// copy: after `ADD c INT DEFAULT 1` and `ALTER c SET DEFAULT 2`, existing rows must hold 1, but a single copy would store 2.
    pub(crate) fn changed_values(self) -> impl Iterator<Item = ColumnId> {
        let is_changed = move |new: &&Column| {
            self.before.column_by_id(new.id).is_none_or(|old| {
                (&old.data_type, &old.generated, &old.default, old.nullable)
                    != (&new.data_type, &new.generated, &new.default, new.nullable)
            })
        };
        self.after.columns.iter().filter(is_changed).map(|column| column.id)
    }

    /// The column pairs whose values are copied. The server computes the generated ones.
    pub(in crate::plan) fn copied(self) -> impl Iterator<Item = (&'t Column, &'t Column)> {
        self.pairs().filter(|(_, new)| new.generated.is_none())
    }

    /// The AUTO_INCREMENT column that the table gains.
    pub(in crate::plan) fn new_auto_increment(self) -> Option<&'t Column> {
        self.after.columns.iter().find(|new| new.auto_increment && self.before.column_by_id(new.id).is_none())
    }

    /// Whether the time zone of the copying session decides on a value of the copy, or on its definition.
    pub(crate) fn depend_on_zone(self) -> bool {
        let is_timestamp = |column: &Column| column.data_type.base == BaseType::Timestamp;
        let computed = |new: &Column| {
            let old = || self.before.column_by_id(new.id);
            let clock = matches!(new.default, ColumnDefault::Now) && !is_timestamp(new);
            let default = (clock || matches!(new.default, ColumnDefault::Expression { .. })) && old().is_none();
            let reads = new.generated.iter().flat_map(|generated| &generated.columns);
            let moment = is_timestamp(new)
                && is_nonzero_time(&new.default)
                && old().is_none_or(|old| old.default != new.default);
            default || moment || reads.filter_map(|id| self.after.column_by_id(*id)).any(is_timestamp)
        };
        self.changed().any(|(old, new)| depends_on_zone(&old.data_type, &new.data_type))
            || self.after.columns.iter().any(computed)
    }

    /// Row checks for values that the copy might store differently from ALTER TABLE.
    pub(crate) fn irregular_value_checks(self) -> Vec<LateCheck> {
        let mut checks = Vec::new();
        for (old, new) in self.copied() {
            let (name, quoted) = (&old.name, quote(&old.name));
            let mut ask =
                |what: String, condition: &str| checks.push(late_check_where(self.before, name, what, condition));
            if let Some(condition) = conversion(&old.data_type, &new.data_type, &quoted).and_then(|it| it.irregular) {
                ask(
                    format!("values of `{name}` that only ALTER TABLE itself is known to convert or refuse"),
                    &condition,
                );
            }
            if new.auto_increment && !old.auto_increment {
                let what = format!("rows with 0 or NULL in `{name}`, to which ALTER TABLE gives another number");
                ask(what, &format!("IFNULL({quoted}, 0) = 0"));
            } else if old.nullable && !new.nullable {
                ask(format!("rows in which `{name}` is NULL"), &format!("{quoted} IS NULL"));
            }
        }
        checks
    }

    /// Whether a generated column has the expression and the type that it had, and so have the columns that it reads.
    pub(crate) fn is_computed_as_before(self, column: &Column) -> bool {
        let unchanged = |id: &_| {
            let types = self.before.column_by_id(*id).zip(self.after.column_by_id(*id));
            types.is_some_and(|(old, new)| old.data_type == new.data_type && old.generated == new.generated)
        };
        // What another generated column holds may have changed with the columns that this one reads.
        let reads = |id: &_| {
            let generated =
                self.after.column_by_id(*id).filter(|other| other.generated.is_some() && other.id != column.id);
            unchanged(id) && generated.is_none_or(|other| self.is_computed_as_before(other))
        };
        unchanged(&column.id) && column.generated.iter().flat_map(|generated| &generated.columns).all(reads)
    }

    /// The columns that a proof compares. The old table has no value for a generated one whose expression or inputs change.
    pub(in crate::plan) fn compared(self) -> impl Iterator<Item = (&'t Column, &'t Column)> {
        self.pairs()
            .filter(move |(_, new)| new.generated.is_none() || !new.is_virtual() && self.is_computed_as_before(new))
    }
}

/// A table's columns and keys as comparable lines: only what matters to rows, and nothing that depends on how it was written.
pub(crate) fn shape(table: &Table) -> Vec<String> {
    // SHOW CREATE TABLE prints a member's characters of four bytes as `?`.
    let columns = table.columns.iter().enumerate().map(|(at, column)| {
        format!("column {} `{}` {}", at + 1, column.name.to_lowercase(), column.data_type)
            .replace(|char: char| char.len_utf8() == 4, "?")
            + if column.nullable { "" } else { " NOT NULL" }
            + if column.generated.is_some() { " generated" } else { "" }
    });
    let keys = table.keys.iter().map(|key| {
        let columns: Vec<String> = key
            .parts
            .iter()
            .map(|part| table.column_by_id(part.column).map_or_else(String::new, |column| column.name.to_lowercase()))
            .collect();
        format!("key {:?} `{}` ({})", key.kind, key.name.to_lowercase(), columns.join(", "))
    });
    columns.chain(keys).collect()
}

/// Whether a default is a time other than zero.
pub(in crate::plan) fn is_nonzero_time(default: &ColumnDefault) -> bool {
    matches!(default, ColumnDefault::Literal(text) if text.contains(|char| matches!(char, '1'..='9')))
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::TableChange;

    #[test]
    fn a_proof_compares_a_stored_column_only_if_it_is_computed_as_before() {
        let columns = "a INT, b INT, g INT AS (a) STORED, h INT AS (g) STORED, v INT AS (b) VIRTUAL";
        for (clauses, expected) in [
            ("MODIFY b BIGINT", "abgh"),
            ("MODIFY a BIGINT", "ab"),
            ("MODIFY g INT AS (a + 1) STORED", "ab"),
            ("MODIFY h BIGINT AS (g) STORED", "abg"),
        ] {
            let change = TableChange::new(columns, clauses);
            let compared: String = change.values().compared().map(|(old, _)| old.name.as_str()).collect();
            assert_eq!(compared, expected, "{clauses}");
        }
    }

    #[test]
    fn a_counter_is_new_only_in_a_new_column() {
        for (clauses, is_new) in
            [("ADD n INT AUTO_INCREMENT UNIQUE", true), ("ADD n INT", false), ("MODIFY a INT AUTO_INCREMENT", false)]
        {
            assert_eq!(
                TableChange::new("a INT PRIMARY KEY", clauses).values().new_auto_increment().is_some(),
                is_new,
                "{clauses}"
            );
        }
    }

    #[test]
    fn a_fixed_default_depends_on_the_zone_only_in_a_timestamp() {
        for (clauses, depends) in [
            ("ADD n TIMESTAMP DEFAULT '2020-01-01 00:00:00'", true),
            ("ADD n DATETIME DEFAULT '2020-01-01 00:00:00'", false),
            ("ADD n TIMESTAMP NULL", false),
        ] {
            assert_eq!(TableChange::new("a INT", clauses).values().depend_on_zone(), depends, "{clauses}");
        }
    }
}
