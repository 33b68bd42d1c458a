//! Translates a row check to today's table. The check names columns as a statement of the plan meets or leaves them, but it runs
//! before the plan begins.

use super::DataCheck;
use crate::ddl::model::{BaseType, Column, ColumnDefault, ColumnId, ColumnType, Table, same_name};
use crate::ddl::rewrite::safe_conversions::{conversion, depends_on_zone, is_name, is_text};
use crate::plan::Rows;
use crate::reason_code::RowDefect;
use crate::sql::quote_name as quote;

/// How to get, from today's table, the values that a column will have at some point of the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Value {
    /// The values are those of this existing column.
    Column(String),
    /// The values of this expression over today's columns.
    Converted(String),
    /// Every row has this constant, because the plan adds the column.
    Constant(String),
    /// A distinct AUTO_INCREMENT number in every row.
    Counted,
    /// No query can determine the values, for this reason.
    Hidden(String),
}

/// A table at some point of the plan, and where its rows are today.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source<'a> {
    pub(super) rows: &'a Rows,
    /// The table's name at that point of the plan.
    pub(super) name: &'a str,
    /// The table's definition at that point of the plan; `None` when it is not known.
    pub(super) table: Option<&'a Table>,
    /// The check only asks whether values are distinct, so conversions that preserve distinctness can be ignored.
    pub(super) distinct: bool,
}

impl Source<'_> {
    /// How to get the future values of the column `name` from today's table.
    pub(super) fn value(&self, name: &str) -> Value {
        match (self.rows, self.table) {
            // For an unknown table, query the names as written; the server reports those that it lacks.
            (Rows::In(_, None), None) => Value::Column(name.to_owned()),
            (Rows::In(_, now), Some(table)) => match table.column(name) {
                Some(column) => value(column, table, now.as_deref(), self.distinct),
                None => Value::Hidden(format!("there is no column `{name}` at that point")),
            },
            (Rows::In(..), None) => Value::Hidden("the table is not known at that point".to_owned()),
            (Rows::Nowhere, _) => Value::Constant("NULL".to_owned()),
            (Rows::Among(_), _) => Value::Hidden("partitions change hands before it".to_owned()),
            (Rows::Copied(_) | Rows::Unknown, _) => Value::Hidden("the rows come from a query before it".to_owned()),
        }
    }

    /// The primary key columns that identify offending rows in the output; empty where there are none to show.
    pub(super) fn key(&self) -> Vec<&str> {
        let Some(table) = self.table else { return Vec::new() };
        let key = table.primary_key().map_or(&[][..], |key| &key.parts);
        let names = key.iter().filter_map(|part| Some(table.column_by_id(part.column)?.name.as_str()));
        names.filter(|name| matches!(self.value(name), Value::Column(_))).collect()
    }

    /// The FROM clause that provides the columns `names`: today's table, or a derived table that renames and converts its
    /// columns. The error says why there is none.
    pub(super) fn relation(&self, names: &[&str]) -> Result<String, String> {
        let (selection, is_table) = self.selection(names)?;
        Ok(if is_table { selection } else { format!("{selection} AS {}", quote(self.name)) })
    }

    /// Like [`Source::relation`], with an alias.
    pub(super) fn relation_as(&self, alias: &str, names: &[&str]) -> Result<String, String> {
        Ok(format!("{} AS {alias}", self.selection(names)?.0))
    }

    /// Today's table or a subquery that provides the columns `names`, and whether it is the plain table.
    fn selection(&self, names: &[&str]) -> Result<(String, bool), String> {
        let mut columns: Vec<String> = Vec::new();
        let mut same = true;
        for name in names {
            let expression = match self.value(name) {
                Value::Column(column) => {
                    same &= same_name(&column, name);
                    quote(&column)
                }
                Value::Converted(value) | Value::Constant(value) => {
                    same = false;
                    value
                }
                Value::Counted => return Err(format!("the values of `{name}` are only made by the statement")),
                Value::Hidden(why) => return Err(why),
            };
            let column = format!("{expression} AS {}", quote(name));
            if !columns.contains(&column) {
                columns.push(column);
            }
        }
        let Rows::In(table, _) = self.rows else { return Err("there is no table to ask".to_owned()) };
        let real = table.quoted();
        Ok((if same { real } else { format!("(SELECT {} FROM {real})", columns.join(", ")) }, same))
    }

    /// The fallback for a row check that cannot be built: it only asks whether the table has any row.
    pub(super) fn any_row_fallback_check(&self, code: RowDefect, what: String, why: String) -> DataCheck {
        let all = match self.rows {
            Rows::In(table, _) => format!("SELECT 1 FROM {}", table.quoted()),
            _ => "SELECT 1".to_owned(),
        };
        DataCheck { code, what, all, blind: Some(why), as_written: false, shows_keys: false, key_columns: 0 }
    }
}

/// How to get the values of `column` of the future `table` from today's table, which is defined as `now`.
fn value(column: &Column, table: &Table, now: Option<&Table>, distinct: bool) -> Value {
    let Some(now) = now else { return Value::Column(column.name.clone()) };
    let name = &column.name;
    if let Some(old) = now.column_by_id(column.id) {
        let computed = |column: &Column| column.generated.as_ref().map(|generated| generated.text.clone());
        let (then, later) = (&old.data_type, &column.data_type);
        return if computed(old) != computed(column) {
            Value::Hidden(format!("the values of `{name}` are computed in another way before it"))
        } else if keeps_values(then, later) || distinct && stays_distinct(then, later) {
            Value::Column(old.name.clone())
        } else if distinct && (&then.base, &later.base) == (&BaseType::Timestamp, &BaseType::DateTime) {
            // Two moments can have one local time.
            Value::Converted(format!("CAST({} AS DATETIME({}))", quote(&old.name), later.decimals.unwrap_or(0)))
        } else {
            let hidden = || Value::Hidden(format!("the values of `{name}` are converted before it"));
            converted(then, later, &quote(&old.name)).map_or_else(hidden, Value::Converted)
        };
    }
    if column.auto_increment {
        return Value::Counted;
    }
    let made_later = || Value::Hidden(format!("the values of `{name}` are only made by the plan"));
    match &column.default {
        _ if column.generated.is_some() => computed(column, table, now).map_or_else(made_later, Value::Converted),
        ColumnDefault::Null => Value::Constant("NULL".to_owned()),
        ColumnDefault::Literal(text) => Value::Constant(text.clone()),
        ColumnDefault::None if column.nullable => Value::Constant("NULL".to_owned()),
        // A new NOT NULL column without a default is filled with 0 or the empty string.
        ColumnDefault::None => match &column.data_type.base {
            base if base.is_numeric() => Value::Constant("0".to_owned()),
            base if is_text(base) => Value::Constant("''".to_owned()),
            _ => made_later(),
        },
        ColumnDefault::Now | ColumnDefault::Expression { .. } => made_later(),
    }
}

/// The values of a column in another type, where an expression gives them.
fn converted(old: &ColumnType, new: &ColumnType, column: &str) -> Option<String> {
    if let Some((charset, collation)) = charset_and_collation(new) {
        let listed = is_text(&old.base) || conversion(old, new, column).is_some() && !depends_on_zone(old, new);
        return listed.then(|| converted_to(column, charset, collation));
    }
    if matches!(new.base, BaseType::Uuid | BaseType::Inet4 | BaseType::Inet6) {
        return conversion(old, new, column).map(|_| format!("CAST({column} AS {})", new.base.name()));
    }
    // `conversion` gives ENUM members as ordinals and a TIMESTAMP as seconds, so only numbers, dates and times can use it.
    let as_itself = new.base.is_numeric() || matches!(new.base, BaseType::Date | BaseType::DateTime | BaseType::Time);
    conversion(old, new, column).filter(|_| as_itself && !depends_on_zone(old, new)).map(|found| found.value)
}

/// The values of a new generated column, as an expression over columns that are today what they will be then. `None` where it
/// reads others, where a session could read its text in another way, or where no cast gives the column's type.
fn computed(column: &Column, table: &Table, now: &Table) -> Option<String> {
    let generated = column.generated.as_ref().filter(|it| !it.text.contains(['"', '|', '\\']))?;
    let is_as_today = |id: &ColumnId| {
        let read = table.column_by_id(*id)?;
        let today = now.column_by_id(*id).filter(|_| read.generated.is_none())?;
        (same_name(&read.name, &today.name) && keeps_values(&today.data_type, &read.data_type)).then_some(())
    };
    generated.columns.iter().try_for_each(is_as_today)?;
    let (text, data_type) = (&generated.text, &column.data_type);
    let digits = data_type.decimals.unwrap_or(0);
    let cast = match &data_type.base {
        base if base.is_integer() => if data_type.unsigned { "UNSIGNED" } else { "SIGNED" }.to_owned(),
        BaseType::Decimal => format!("DECIMAL({},{digits})", data_type.length?),
        BaseType::Date => "DATE".to_owned(),
        BaseType::DateTime => format!("DATETIME({digits})"),
        _ => {
            let (charset, collation) = charset_and_collation(data_type)?;
            return Some(converted_to(&format!("({text})"), charset, collation));
        }
    };
    Some(format!("CAST(({text}) AS {cast})"))
}

/// Whether converting from `old` to `new` keeps all values and how they compare. Values that do not fit the new type are found by
/// the column's own row checks.
pub(super) fn keeps_values(old: &ColumnType, new: &ColumnType) -> bool {
    use BaseType as T;
    let exact = |base: &T| base.is_integer() || *base == T::Decimal;
    let decimals = |data_type: &ColumnType| data_type.decimals.unwrap_or(0);
    if old == new {
        return true;
    }
    match (&old.base, &new.base) {
        (one, other) if exact(one) && exact(other) => decimals(new) >= decimals(old),
        (one, other) if is_text(one) && is_text(other) || one == other && matches!(one, T::Enum | T::Set) => {
            old.charset == new.charset && old.collation == new.collation
        }
        (T::VarBinary, T::VarBinary) | (T::Date, T::DateTime) => true,
        (one, other) if one == other && matches!(one, T::DateTime | T::Timestamp | T::Time) => {
            decimals(new) >= decimals(old)
        }
        _ => false,
    }
}

/// Whether values of a column that differ before its redefinition differ after it.
pub(super) fn leaves_distinct(old: &Column, new: &Column) -> bool {
    let (old, new) = (&old.data_type, &new.data_type);
    keeps_values(old, new) || stays_distinct(old, new)
}

/// Whether values of `old` that differ still differ once they are of type `new`: numbers and times as texts, and texts as
/// bytes.
fn stays_distinct(old: &ColumnType, new: &ColumnType) -> bool {
    use BaseType as T;
    let bytes = |base: &T| base.is_blob() || *base == T::VarBinary;
    let printed = |base: &T| {
        base.is_integer() || matches!(base, T::Decimal | T::Date | T::DateTime | T::Time | T::Year | T::Uuid | T::Enum)
    };
    printed(&old.base) && (is_text(&new.base) || bytes(&new.base))
        || (is_text(&old.base) || bytes(&old.base)) && bytes(&new.base)
        || bytes(&old.base) && new.collation.as_deref().is_some_and(|name| name.ends_with("_bin"))
}

/// The character set and the collation of a text type, where both are known and are plain names.
fn charset_and_collation(data_type: &ColumnType) -> Option<(&str, &str)> {
    let charset = data_type.charset.as_deref().filter(|name| is_name(name))?;
    let collation = data_type.collation.as_deref().filter(|name| is_name(name))?;
    is_text(&data_type.base).then_some((charset, collation))
}

/// `expression` in another character set.
fn converted_to(expression: &str, charset: &str, collation: &str) -> String {
    // The collation of `binary` needs no COLLATE: it is the only one, and its name is a keyword.
    let order = if charset == "binary" { String::new() } else { format!(" COLLATE {collation}") };
    format!("CONVERT({expression} USING {charset}){order}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::{column, data_type};

    #[test]
    fn distinct_values_can_collide_where_digits_or_a_collation_are_lost() {
        for (old, new, stay_distinct) in [
            ("CHAR(9)", "TEXT", true),
            ("ENUM('a')", "ENUM('b', 'a')", true),
            ("TIME", "TIME(6)", true),
            ("VARCHAR(9)", "VARBINARY(40)", true),
            ("VARBINARY(9)", "BLOB", true),
            ("VARCHAR(9) COLLATE utf8mb4_bin", "VARCHAR(9)", false),
            ("VARCHAR(9)", "ENUM('a')", false),
            ("DATETIME(6)", "DATETIME", false),
            ("DATETIME", "TIME", false),
        ] {
            assert_eq!(leaves_distinct(&column(old), &column(new)), stay_distinct, "{old} to {new}");
        }
    }

    #[test]
    fn no_expression_stands_for_a_conversion_that_depends_on_the_zone() {
        for (old, new, is_known) in [
            ("INT", "TEXT", true),
            ("DATETIME", "DATE", true),
            ("CHAR(32)", "UUID", true),
            ("TIMESTAMP", "TEXT", false),
            ("TIMESTAMP", "DATETIME", false),
        ] {
            assert_eq!(converted(&data_type(old), &data_type(new), "c").is_some(), is_known, "{old} to {new}");
        }
    }
}
