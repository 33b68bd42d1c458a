//! The one rule for values that a change of type alters: a value survives if converting it there and back gives the
//! same bytes. A revert refuses the others, and any other plan names them.

use super::source::Source;
use super::{DataCheck, data_check_where};
use crate::ddl::model::{Applied, BaseType as T, Column, ColumnType};
use crate::ddl::rewrite::safe_conversions::{conversion, is_text, literal, stored};
use crate::ddl::{Fit, fit};
use crate::plan::Rows;
use crate::reason_code::RowDefect;
use crate::sql::{TableName, quote_name};

/// The row checks for values that a statement changes without an error. Under a `strict` mode it fails on most others.
pub(crate) fn altered_values(applied: &Applied, rows: &Rows, strict: bool) -> Vec<DataCheck> {
    let (Some(before), Some(after), Rows::In(table, _)) = (&applied.before, &applied.after, rows) else {
        return Vec::new();
    };
    let source = Source { rows, name: &before.name, table: Some(before), distinct: false };
    let mut checks = Vec::new();
    for new in after.columns_apart_from(before).filter(|new| new.generated.is_none()) {
        let Some(old) = before.column_by_id(new.id) else { continue };
        for (what, condition) in alterations(old, new, strict) {
            let check = data_check_where(&source, RowDefect::Altered, what, &[&old.name], true, &condition);
            checks.push(DataCheck { as_written: true, ..check });
        }
        checks.extend(counter_overflow_check(table, old, new));
    }
    checks
}

/// The ways in which the values of a column can change, each in words and as a condition.
fn alterations(old: &Column, new: &Column, strict: bool) -> Vec<(String, String)> {
    let (name, column, from, to) = (&old.name, quote_name(&old.name), &old.data_type, &new.data_type);
    let mut found = Vec::new();
    if new.auto_increment && !old.auto_increment {
        found.push((
            format!("rows with 0 in `{name}`, to which AUTO_INCREMENT gives a number"),
            format!("{column} = 0"),
        ));
    }
    if old.nullable && !new.nullable && to.base == T::Timestamp {
        found.push((format!("NULLs in `{name}`, which become the present time"), format!("{column} IS NULL")));
    }
    if always_survives(from, to, strict) {
        return found;
    }
    match lossy_round_trip_condition(from, to, &column) {
        Some(condition) => found.push((format!("values of `{name}` that {to} does not hold exactly"), condition)),
        None if fit(from, to) == Fit::Whole => {}
        None => {
            found.push((format!("values of `{name}` that {to} may not hold exactly"), format!("{column} IS NOT NULL")))
        }
    }
    found
}

/// Whether the types alone show that a value survives, or else fails the statement. That spares a scan of the table.
fn always_survives(from: &ColumnType, to: &ColumnType, strict: bool) -> bool {
    // A member becomes its position, and a number the member at that position.
    let counts = |it: &ColumnType| it.base.is_integer() || matches!(it.base, T::Enum | T::Set | T::Bit);
    let is_whole = fit(from, to) == Fit::Whole;
    if counts(from) && counts(to) && (from.members.is_empty() || to.members.is_empty()) {
        return is_whole || strict;
    }
    is_whole && (from.base == to.base || is_text(&to.base) && to.base != T::Char && from.base != T::Float)
}

/// The condition for values that do not come back from type `to`. `None` if a conversion is not on the list.
fn lossy_round_trip_condition(from: &ColumnType, to: &ColumnType, column: &str) -> Option<String> {
    let there = converted(from, to, column)?;
    // As a local time, a TIMESTAMP would be ambiguous for one hour a year.
    let back = if from.base == T::Timestamp && to.base == T::Timestamp {
        there
    } else {
        converted(to, from, &as_column(to, &there))?
    };
    let mut condition = format!("NOT (CAST({back} AS BINARY) <=> CAST({} AS BINARY))", stored(from, column));
    if let Some(misfit) = conversion(from, to, column).and_then(|it| it.irregular) {
        condition += &format!(" OR {misfit}");
    }
    Some(format!("{column} IS NOT NULL AND ({condition})"))
}

fn converted(from: &ColumnType, to: &ColumnType, value: &str) -> Option<String> {
    if let (T::Float | T::Double, Some(decimals), true) = (&to.base, to.decimals, from.base.is_numeric()) {
        return Some(stored(to, &format!("CAST(ROUND({value}, {decimals}) AS {})", to.base.name())));
    }
    Some(conversion(from, to, value)?.value)
}

/// The inverse of [`stored`]: an expression that reads like a column of this type.
fn as_column(data_type: &ColumnType, value: &str) -> String {
    let members = || Vec::from_iter(data_type.members.iter().map(|member| literal(member))).join(", ");
    match &data_type.base {
        T::Enum => format!("IFNULL(ELT({value}, {}), '')", members()),
        T::Set => format!("MAKE_SET({value}, {})", members()),
        T::Timestamp => {
            let decimals = data_type.decimals.unwrap_or(0);
            format!("CAST(IF({value} = 0, '0000-00-00', FROM_UNIXTIME({value})) AS DATETIME({decimals}))")
        }
        base @ (T::Float | T::Uuid | T::Inet4 | T::Inet6) => format!("CAST({value} AS {})", base.name()),
        base if base.is_integer() && data_type.zerofill => {
            format!("LPAD({value}, GREATEST(LENGTH({value}), {}), '0')", data_type.length.unwrap_or(0))
        }
        _ => format!("({value})"),
    }
}

/// The check for an AUTO_INCREMENT counter that the new type cannot hold, after which every INSERT would fail.
fn counter_overflow_check(table: &TableName, old: &Column, new: &Column) -> Option<DataCheck> {
    if ![old, new].iter().all(|it| it.auto_increment && it.data_type.base.is_integer()) {
        return None;
    }
    let (_, most) = new.data_type.integer_range();
    let all = format!(
        "SELECT auto_increment FROM information_schema.tables WHERE table_schema = {} AND table_name = {} AND \
         auto_increment > {most}",
        literal(&table.database),
        literal(&table.table)
    );
    let what = format!(
        "ids to come that {} cannot hold (`ALTER TABLE {table} AUTO_INCREMENT = 1` resets the counter)",
        new.data_type
    );
    let check = DataCheck {
        code: RowDefect::Counter,
        what,
        all,
        blind: None,
        as_written: false,
        shows_keys: true,
        key_columns: 0,
    };
    (most < old.data_type.integer_range().1).then_some(check)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::{column, data_type};

    #[test]
    fn a_scan_is_spared_only_where_no_value_can_change_silently() {
        for (from, to, strict, lenient) in [
            ("INT", "BIGINT", true, true),
            ("BIGINT", "INT", true, false),
            ("ENUM('a')", "INT", true, false),
            ("ENUM('a', 'b')", "ENUM('a')", false, false),
            ("DECIMAL(9,2)", "INT", false, false),
            ("DATETIME", "DATETIME(6)", true, true),
            ("DATETIME(6)", "DATETIME", false, false),
            ("VARCHAR(9)", "TEXT", true, true),
            ("VARCHAR(9)", "CHAR(9)", false, false),
            ("FLOAT", "TEXT", false, false),
        ] {
            let survives = [true, false].map(|strict| always_survives(&data_type(from), &data_type(to), strict));
            assert_eq!(survives, [strict, lenient], "{from} to {to}");
        }
    }

    #[test]
    fn zeros_and_nulls_that_get_a_value_are_looked_for() {
        for (old, new, expected) in [
            ("INT PRIMARY KEY", "INT AUTO_INCREMENT PRIMARY KEY", "`c` = 0"),
            ("INT AUTO_INCREMENT PRIMARY KEY", "BIGINT AUTO_INCREMENT PRIMARY KEY", ""),
            ("TIMESTAMP NULL", "TIMESTAMP NOT NULL", "`c` IS NULL"),
            ("TIMESTAMP NULL", "TIMESTAMP(6) NULL", ""),
            ("INT", "INT NOT NULL", ""),
        ] {
            let conditions: String =
                alterations(&column(old), &column(new), true).into_iter().map(|(_, condition)| condition).collect();
            assert_eq!(conditions, expected, "{old} to {new}");
        }
    }

    #[test]
    fn only_a_counter_that_stays_must_fit_its_new_type() {
        let (table, old) = (TableName::new("app", "t"), column("BIGINT AUTO_INCREMENT PRIMARY KEY"));
        assert!(counter_overflow_check(&table, &old, &column("INT AUTO_INCREMENT PRIMARY KEY")).is_some());
        assert!(counter_overflow_check(&table, &old, &column("INT PRIMARY KEY")).is_none());
    }
}
