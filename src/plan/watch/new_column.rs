//! A column that the migration has added, and the values that it holds where nobody has written it.

use crate::ddl::model::{BaseType, Column, ColumnDefault};
use crate::plan::ReplayedColumn;
use crate::sql::quote_name;

/// An added column with each of its definitions so far.
#[derive(Clone, Debug)]
pub(in crate::plan) struct NewColumn {
    /// The number of the statement that has added it.
    pub(in crate::plan) added_by: usize,
    pub(in crate::plan) first: Column,
    /// The definitions that have given it another default since.
    later: Vec<Column>,
}

impl NewColumn {
    pub(in crate::plan) fn new(added_by: usize, first: Column) -> Self {
        Self { added_by, first, later: Vec::new() }
    }

    /// The same column for a plan that begins after the statement which has added it.
    pub(in crate::plan) fn as_added_before(&self) -> Self {
        Self { added_by: 0, ..self.clone() }
    }

    pub(in crate::plan) fn note_default(&mut self, definition: &Column) {
        self.later.push(definition.clone());
    }

    fn definitions(&self) -> impl Iterator<Item = &Column> {
        [&self.first].into_iter().chain(&self.later)
    }

    pub(in crate::plan) fn begins_as_null(&self) -> bool {
        self.first.default == ColumnDefault::Null
    }

    pub(in crate::plan) fn has_volatile_default(&self) -> bool {
        self.definitions()
            .any(|it| matches!(it.default, ColumnDefault::Now | ColumnDefault::Expression { volatile: true, .. }))
    }

    /// Whether a trigger can tell each of its defaults from a value of a client's.
    pub(in crate::plan) fn has_plain_defaults(&self) -> bool {
        self.definitions().all(|it| it.default == ColumnDefault::Now || stored_default(it).is_some())
    }

    /// The value that the column has got in the rows which were there, as a literal to assign.
    pub(in crate::plan) fn initial_value(&self) -> Option<String> {
        assignable_default(&self.first)
    }

    /// A WHERE condition that no client has written the column. `None` unless it is certain to match the rows that were there.
    /// `shown` qualifies the column.
    pub(in crate::plan) fn exact_unwritten_condition(&self, shown: &str) -> Option<String> {
        let base = &self.first.data_type.base;
        let is_exact = |value: &String| {
            let is_integer = base.is_integer() && value.trim_matches('\'').parse::<i64>().is_ok();
            // An ENUM would read digits as the number of a member, and a SET may store its members in another order.
            let is_word = |text: &str| {
                text.starts_with(|it: char| it.is_ascii_alphabetic())
                    && text.chars().all(|it| it.is_ascii_alphanumeric() || it == '_' || it == '-')
            };
            is_integer || value == "NULL" || base.has_charset() && (value == "''" || is_word(value.trim_matches('\'')))
        };
        let name = format!("{shown}{}", quote_name(&self.first.name));
        // Any other default may be stored rounded or converted, so the server is asked for it.
        let Some(first) = self.initial_value().filter(is_exact) else {
            let is_constant = match &self.first.default {
                ColumnDefault::Literal(_) => true,
                ColumnDefault::Expression { volatile, columns, user_variables, .. } => {
                    !volatile && !user_variables && columns.is_empty()
                }
                _ => false,
            };
            let condition = format!("({name} <=> DEFAULT({name}) AND BINARY {name} <=> BINARY DEFAULT({name}))");
            return (is_constant && *base != BaseType::Timestamp && self.later.is_empty()).then_some(condition);
        };
        // A row under a later default that this misses counts as written by a client, which the check then shows.
        let mut values = vec![first];
        values.extend(self.later.iter().filter_map(portable_default));
        values.dedup();
        Some(holds_one_of(&self.first, &name, &values))
    }

    /// A trigger condition: the write has left the column at a default. It may miss one, and never matches another value.
    pub(in crate::plan) fn holds_default_condition(&self) -> String {
        let mut values = Vec::from_iter(self.definitions().filter_map(stored_default));
        if self.definitions().any(|it| it.default == ColumnDefault::Now) {
            values.push(format!("NOW({})", self.first.data_type.decimals.unwrap_or(0)));
        }
        values.dedup();
        holds_one_of(&self.first, &format!("NEW.{}", quote_name(&self.first.name)), &values)
    }

    /// What a run needs to know of the column.
    pub(in crate::plan) fn replayed(&self) -> ReplayedColumn {
        let defaults = match portable_default(&self.first) {
            Some(_) => self.definitions().filter_map(portable_default).collect(),
            None => Vec::new(),
        };
        ReplayedColumn { name: self.first.name.clone(), defaults }
    }
}

/// The condition that a column, written as `name`, holds one of these values. Its own collation would take 'None' for 'none'.
pub(crate) fn holds_one_of(column: &Column, name: &str, values: &[String]) -> String {
    let collation = match &column.data_type.base {
        BaseType::Enum | BaseType::Set => None,
        BaseType::Char => Some("utf8mb4_bin"),
        base => base.has_charset().then_some("utf8mb4_nopad_bin"),
    };
    let equals = |value: &String| match collation.filter(|_| value != "NULL") {
        // Under EMPTY_STRING_IS_NULL, '' is NULL.
        Some(_) if value == "''" => format!("(LENGTH({name}) <=> 0 OR {name} IS NULL AND '' IS NULL)"),
        Some(collation) if value.starts_with('\'') || value.starts_with("DEFAULT(") => {
            format!("CONVERT({name} USING utf8mb4) COLLATE {collation} <=> {value}")
        }
        _ => format!("{name} <=> {value}"),
    };
    match values {
        [] => "FALSE".to_owned(),
        [only] => equals(only),
        _ => format!("({})", Vec::from_iter(values.iter().map(equals)).join(" OR ")),
    }
}

/// The default of a column, or the one that the server implies, as a literal.
fn assignable_default(column: &Column) -> Option<String> {
    match &column.default {
        ColumnDefault::None if has_no_implied_default(column) => None,
        ColumnDefault::None => match &column.data_type.base {
            BaseType::Char | BaseType::VarChar => Some("''".to_owned()),
            base if base.is_numeric() => Some("0".to_owned()),
            _ => None,
        },
        _ => literal_default(column),
    }
}

fn has_no_implied_default(column: &Column) -> bool {
    column.nullable || column.generated.is_some() || column.auto_increment
}

fn literal_default(column: &Column) -> Option<String> {
    match &column.default {
        ColumnDefault::Null => Some("NULL".to_owned()),
        // These literals do not compare reliably: beside other values b'0' is a string, and 0.1 is not exact as a FLOAT.
        ColumnDefault::Literal(text) if !matches!(column.data_type.base, BaseType::Bit | BaseType::Float) => {
            Some(text.clone())
        }
        _ => None,
    }
}

/// An expression for what a column holds if an INSERT leaves it out. The server pads and rounds it as the column's type does.
fn stored_default(column: &Column) -> Option<String> {
    use BaseType as T;
    let kind = &column.data_type;
    let literal = match &column.default {
        ColumnDefault::Null => return Some("NULL".to_owned()),
        ColumnDefault::Literal(text) => text,
        ColumnDefault::None if has_no_implied_default(column) => return None,
        ColumnDefault::None => match &kind.base {
            // The number of the first member.
            T::Enum => "1",
            T::Bit | T::Year | T::Date | T::Time | T::DateTime | T::Timestamp => "0",
            base if base.is_numeric() => "0",
            base if base.is_sized_string() || base.is_text_or_blob() || *base == T::Set => "''",
            _ => return None,
        },
        ColumnDefault::Now | ColumnDefault::Expression { .. } => return None,
    };
    Some(match (&kind.base, kind.length) {
        (T::Binary, Some(bytes)) => format!("CAST({literal} AS BINARY({bytes}))"),
        (T::Decimal, Some(digits)) => format!("CAST({literal} AS DECIMAL({digits},{}))", kind.decimals.unwrap_or(0)),
        (T::Float, _) => format!("CAST({literal} AS FLOAT)"),
        (T::Bit, _) => format!("CAST({literal} AS UNSIGNED)"),
        _ => literal.to_owned(),
    })
}

/// The [`stored_default`] for the migration's own session, whose `sql_mode` may read two characters in another way.
fn portable_default(column: &Column) -> Option<String> {
    stored_default(column).filter(|value| !value.contains(['\\', '"']))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::column;

    #[test]
    fn the_first_value_is_known_unless_the_server_computes_it() {
        for (definition, expected) in [
            ("INT", Some("NULL")),
            ("INT NOT NULL", Some("0")),
            ("CHAR(2) NOT NULL", Some("''")),
            ("INT AUTO_INCREMENT PRIMARY KEY", None),
            ("DATETIME DEFAULT NOW()", None),
        ] {
            assert_eq!(NewColumn::new(1, column(definition)).initial_value().as_deref(), expected, "{definition}");
        }
    }

    #[test]
    fn a_default_is_compared_as_the_column_stores_it() {
        for (definition, expected) in [
            ("BINARY(16) NOT NULL DEFAULT ''", &["CAST('' AS BINARY(16))"][..]),
            ("DECIMAL(8,2) DEFAULT 0.005", &["CAST(0.005 AS DECIMAL(8,2))"]),
            ("ENUM('a','b') NOT NULL", &["1"]),
            ("UUID DEFAULT UUID()", &[]),
            (r"CHAR(9) DEFAULT 'it\'s'", &[]),
        ] {
            assert_eq!(NewColumn::new(1, column(definition)).replayed().defaults, expected, "{definition}");
        }
    }

    #[test]
    fn a_later_default_counts_as_unwritten_too() {
        let mut cents = NewColumn::new(1, column("INT"));
        cents.note_default(&column("INT DEFAULT 7"));
        assert_eq!(cents.replayed().defaults, ["NULL", "7"]);
        assert!(
            cents.exact_unwritten_condition("").is_some_and(|sql| sql.contains("<=> NULL OR") && sql.contains("<=> 7"))
        );
    }
}
