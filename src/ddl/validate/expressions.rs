//! Expressions of defaults, checks and generated columns: what they may call and read.

use super::{Scene, names};
use crate::ddl::Refusal;
use crate::ddl::ast::{BaseType, CheckDef, ColumnDef, DefaultValue, Expr, GeneratedKind, Kind};
use crate::ddl::model::{Column, ColumnDefault, Generated, Table, same_name};
use crate::sql::{Dialect, Function, Token, TokenKind, tokens};

/// Functions of other databases, which no definition can have made as a stored function either, and what to call
/// instead. Sorted.
const OTHER_DBMS_FUNCTIONS: &[(&str, &str)] = &[
    ("bin_to_uuid", "a column of type UUID"),
    ("gen_random_uuid", "UUID()"),
    ("getdate", "CURRENT_TIMESTAMP"),
    ("getutcdate", "UTC_TIMESTAMP()"),
    ("is_uuid", "a column of type UUID"),
    ("json_schema_validation_report", "JSON_SCHEMA_VALID()"),
    ("newid", "UUID()"),
    ("regexp_like", "the operator REGEXP"),
    ("statement_timestamp", "CURRENT_TIMESTAMP"),
    ("uuid_generate_v4", "UUID()"),
    ("uuid_to_bin", "a column of type UUID"),
];

/// Why, and what to write instead.
pub(super) const CHAR_PADDING_ADVICE: &str =
    "it is CHAR, and the session decides whether the spaces at its end count. Read RTRIM(column), or make it VARCHAR.";

/// Where an expression stands.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ExpressionUse {
    Default,
    Check,
    Virtual,
    Stored,
}

impl ExpressionUse {
    const fn name(self) -> &'static str {
        match self {
            Self::Default => "a DEFAULT",
            Self::Check => "a CHECK",
            Self::Virtual => "a generated column",
            Self::Stored => "a stored generated column",
        }
    }
}

/// The expressions of a column definition.
fn of_column(def: &ColumnDef) -> impl Iterator<Item = (&Expr, ExpressionUse)> {
    let default = match &def.default {
        Some(DefaultValue::Expression(expr)) => Some((expr, ExpressionUse::Default)),
        _ => None,
    };
    let generated = def.generated.as_ref().map(|generated| match generated.kind {
        GeneratedKind::Virtual => (&generated.expr, ExpressionUse::Virtual),
        GeneratedKind::Stored => (&generated.expr, ExpressionUse::Stored),
    });
    let check = def.check.as_ref().map(|check| (&check.expr, ExpressionUse::Check));
    default.into_iter().chain(generated).chain(check)
}

/// What the parser says of the expressions of a column.
pub(super) fn check_as_written(scene: &Scene<'_>, def: &ColumnDef, found: &mut Vec<Refusal>) {
    for (expr, place) in of_column(def) {
        check_calls(scene, expr, place, found);
    }
}

/// What a check of the table calls and reads, and its name.
pub(super) fn of_check(scene: &Scene<'_>, check: &CheckDef, table: &Table, found: &mut Vec<Refusal>) {
    check_calls(scene, &check.expr, ExpressionUse::Check, found);
    check_columns_read(&check.expr, ExpressionUse::Check, table, found);
    check.name.iter().for_each(|name| names::check_name(name, "check", found));
}

fn check_calls(scene: &Scene<'_>, expr: &Expr, place: ExpressionUse, found: &mut Vec<Refusal>) {
    if expr.facts.subquery {
        found.push(Refusal::does_not_fit(expr.span, format!("{} holds no subquery.", capital(place.name()))));
        return;
    }
    let is_stored = matches!(place, ExpressionUse::Check | ExpressionUse::Stored);
    for function in &expr.facts.functions {
        if let Ok(index) = OTHER_DBMS_FUNCTIONS.binary_search_by(|(name, _)| (*name).cmp(function)) {
            let text = format!(
                "MariaDB has no function {}(), and {} calls none of one's own. Use {}.",
                function.to_uppercase(),
                place.name(),
                OTHER_DBMS_FUNCTIONS[index].1
            );
            found.push(Refusal::does_not_fit(expr.span, text));
        } else if Function::NotInDefinitions.applies_to(function) {
            let text = format!("{} does not take {}().", capital(place.name()), function.to_uppercase());
            found.push(Refusal::does_not_fit(expr.span, text));
        } else if is_stored && Function::NotStored.applies_to(function) {
            let text = format!(
                "{} does not take {}, which another moment or session would answer otherwise.",
                capital(place.name()),
                function.to_uppercase()
            );
            found.push(Refusal::does_not_fit(expr.span, text));
        } else if scene.catalog.program(scene.database, Kind::CreateFunction, function) == Some(true) {
            let text = format!("{function}() is a stored function, and {} calls none.", place.name());
            found.push(Refusal::does_not_fit(expr.span, text));
        }
    }
    if is_stored && expr.facts.variables {
        let text = format!("{} reads no variable.", capital(place.name()));
        found.push(Refusal::does_not_fit(expr.span, text));
    }
}

fn capital(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

/// What the expressions of a column read, where the table is known.
pub(super) fn check_in_table(scene: &Scene<'_>, def: &ColumnDef, after: &Table, found: &mut Vec<Refusal>) {
    let stored = def.generated.as_ref().filter(|generated| generated.kind == GeneratedKind::Stored);
    let padded = after.column(&def.name.value).and_then(|column| padded_char_source(scene, column, after));
    if let (Some(generated), Some(read)) = (stored, padded) {
        let text = format!(
            "{} does not read `{}` so: {CHAR_PADDING_ADVICE}",
            capital(ExpressionUse::Stored.name()),
            read.name
        );
        found.push(Refusal::does_not_fit(generated.expr.span, text));
    }
    for (expr, place) in of_column(def) {
        check_columns_read(expr, place, after, found);
        let itself = expr.facts.columns.iter().any(|column| same_name(&column.value, &def.name.value));
        if itself && place != ExpressionUse::Check {
            found.push(Refusal::does_not_fit(expr.span, format!("`{}` reads itself.", def.name.value)));
        } else if place != ExpressionUse::Check {
            let early = expr.facts.columns.iter().find(|read| computed_later(&def.name.value, &read.value, after));
            found.extend(early.map(|read| {
                let text = format!("`{}` is computed before `{}`, which it reads.", def.name.value, read.value);
                Refusal::does_not_fit(read.span, text)
            }));
        }
    }
}

/// The CHAR column whose spaces at the end the value of a generated column shows. Whether a session reads them is for
/// its `sql_mode` to say (`PAD_CHAR_TO_FULL_LENGTH`), so the server neither stores nor indexes such a value, whatever
/// the mode is; only a CHAR that copies the column is taken. Only calls of the functions that were measured are judged:
/// an operator may compare without the spaces.
pub(super) fn padded_char_source<'t>(scene: &Scene<'_>, column: &Column, table: &'t Table) -> Option<&'t Column> {
    let generated = column.generated.as_ref()?;
    let measured = |function: &String| Function::SeesSpaces.applies_to(function);
    let copied = generated.functions.is_empty() && column.data_type.base == BaseType::Char;
    if copied || !generated.functions.iter().all(measured) || !only_calls(generated, scene.profile.settings.dialect) {
        return None;
    }
    let mut read = generated.columns.iter().filter_map(|id| table.column_by_id(*id));
    read.find(|column| column.data_type.base == BaseType::Char)
}

/// Whether an expression consists of calls, names and literals, without an operator between them.
fn only_calls(generated: &Generated, dialect: Dialect) -> bool {
    let text = &generated.text;
    tokens(text, dialect).windows(2).all(|pair| {
        let called = |word: &Token| generated.functions.iter().any(|name| word.is_word(text, name));
        match (pair[0].kind, pair[1].kind) {
            (TokenKind::Word, TokenKind::Punct(b'(')) => called(&pair[0]),
            (TokenKind::Punct(b'(' | b',' | b'.'), TokenKind::Punct(b'(')) => true,
            (TokenKind::Punct(b'(' | b',' | b'.'), kind) => !matches!(kind, TokenKind::Punct(_)),
            (_, kind) => matches!(kind, TokenKind::Punct(b')' | b',' | b'.')),
        }
    })
}

/// Whether the server computes `column` before `read`: first the defaults, then the generated columns, each from the
/// first column to the last. Source: Item_field::check_field_expression_processor() in sql/item.cc; measured.
fn computed_later(column: &str, read: &str, table: &Table) -> bool {
    let place = |name: &str| table.columns.iter().position(|column| same_name(&column.name, name));
    let (Some(at), Some(read_at)) = (place(column), place(read)) else { return false };
    let (column, read) = (&table.columns[at], &table.columns[read_at]);
    let filled = match &read.default {
        ColumnDefault::Expression { columns, .. } => !columns.is_empty(),
        default => *default == ColumnDefault::Now,
    };
    match (column.generated.is_some(), read.generated.is_some()) {
        (false, true) => true,
        (true, true) => read_at > at,
        (false, false) => filled && read_at > at,
        (true, false) => false,
    }
}

fn check_columns_read(expr: &Expr, place: ExpressionUse, after: &Table, found: &mut Vec<Refusal>) {
    for name in &expr.facts.columns {
        match after.column(&name.value) {
            None => {
                let text =
                    format!("{} reads `{}`, which is no column of the table.", capital(place.name()), name.value);
                found.push(Refusal::does_not_fit(name.span, text));
            }
            Some(column) if column.auto_increment && place != ExpressionUse::Virtual => {
                let text =
                    format!("{} does not read `{}`, which is AUTO_INCREMENT.", capital(place.name()), name.value);
                found.push(Refusal::does_not_fit(name.span, text));
            }
            Some(_) => {}
        }
    }
}
