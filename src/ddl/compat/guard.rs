//! What triggers can keep out of a table while a change rolls, so that the user need not promise it.
//!
//! A trigger acts where a client writes, and not where the row is applied, so it has to be on every node that serves. It
//! refuses what only one of the two schemas can hold, with the error that the stricter one gives. Where that one keeps a
//! part of a value without any error, the trigger keeps the same part.

use super::column_types::{self, Limit};
use super::guard_tables::{self, KeyGuard, ParentGuard, is_client_written};
use super::preparation::Preparation;
use super::rejected_writes::{Rejection, Writes};
use super::render::{qualified, type_of};
use super::signal::refusal;
use crate::consent::Risk;
use crate::ddl::ast::{BaseType, Body, KeyType, Operation, Statement};
use crate::ddl::model::{Applied, Check, Column, ColumnDefault, ColumnType, Table};
use crate::server_error;
use crate::sql::{Dialect, TokenKind, quote_name as quote, tokens, unquote};

/// What becomes of a row that a client writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Guard {
    /// A row of which this condition on `NEW` is true is refused.
    Refuse {
        when: String,
        /// What is wrong with the row.
        fault: Fault,
        /// The value is the server's, and known only when the row is written: AUTO_INCREMENT.
        late: bool,
    },
    /// How much of the column's value is kept.
    Keep {
        column: String,
        /// An expression on `NEW`.
        part: String,
    },
    /// A column that only changed nodes have keeps its default.
    Unused {
        column: String,
        /// Its type, with character set and collation.
        kind: String,
        /// Its values are texts: they are compared letter by letter.
        text: bool,
        /// Its default, as SQL.
        default: String,
    },
    /// Writers of one key notice each other, and where only some nodes have it, the second row of it is refused.
    Key(KeyGuard),
    /// Rows have a parent, and parents with rows stay.
    Parent(ParentGuard),
    /// The table takes no writes at all.
    Fence { table: String },
}

/// What a guard does with the rows of one table at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    /// The parent's database and name; `None` for the table itself.
    pub parent: Option<(Option<String>, String)>,
    /// `BEFORE INSERT`.
    pub moment: &'static str,
    /// Only nodes that have changed can have it: it names what the others lack.
    pub local: bool,
    /// The statement inside of the trigger.
    pub sql: String,
}

/// What the stricter schema has against a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The column takes no NULL.
    Null(String),
    /// The number is beyond the column's range.
    Range(String),
    /// The text is longer than the column.
    Length(String),
    /// The column's character set lacks a character.
    Character(String),
    /// The character has other bytes in the other character set.
    NotAscii(String),
    /// The column has no such member.
    Member(String),
    /// The check of that name does not hold.
    Check(String),
}

impl Fault {
    /// SQLSTATE, the server's number for it, and its words.
    fn server_error_parts(&self) -> (&'static str, u16, String) {
        match self {
            Self::Null(column) => ("23000", server_error::BAD_NULL_ERROR, format!("Column '{column}' cannot be null")),
            Self::Range(column) => {
                ("22003", server_error::WARN_DATA_OUT_OF_RANGE, format!("Out of range value for column '{column}'"))
            }
            Self::Length(column) => {
                ("22001", server_error::DATA_TOO_LONG, format!("Data too long for column '{column}'"))
            }
            Self::Character(column) | Self::NotAscii(column) => (
                "22007",
                server_error::TRUNCATED_WRONG_VALUE_FOR_FIELD,
                format!("Incorrect string value for column '{column}'"),
            ),
            // The server's own SQLSTATE for 1265 is that of a warning, which refuses nothing.
            Self::Member(column) => {
                ("22007", server_error::DATA_TRUNCATED, format!("Data truncated for column '{column}'"))
            }
            Self::Check(name) => ("23000", server_error::CONSTRAINT_FAILED, format!("CONSTRAINT `{name}` failed")),
        }
    }
}

impl Guard {
    /// The columns and keys of the table that it needs for itself.
    pub fn table(&self) -> Option<String> {
        match self {
            Self::Refuse { .. } | Self::Keep { .. } | Self::Unused { .. } | Self::Fence { .. } => None,
            Self::Key(key) => Some(key.table_definition()),
            Self::Parent(parent) => Some(parent.table_definition()),
        }
    }

    /// The database and the name of the parent whose rows it watches too. `database` is that of the table.
    pub fn parent(&self, database: &str) -> Option<(String, String)> {
        let Self::Parent(key) = self else { return None };
        Some((key.parent.0.clone().unwrap_or_else(|| database.to_owned()), key.parent.1.clone()))
    }

    /// Makes a guard against NULL let the writes pass for which the SQL condition `exempt` holds.
    pub(crate) fn let_nulls_pass(&mut self, exempt: &str) {
        if let Self::Refuse { when, fault: Fault::Null(_), .. } = self {
            *when = format!("{when} AND NOT ({exempt})");
        }
    }

    /// What it adds to the triggers. `table` is the name of the one that it needs.
    pub fn pieces(&self, table: &str) -> Vec<Piece> {
        let own = |moment, sql| Piece { parent: None, moment, local: false, sql };
        match self {
            Self::Refuse { when, fault, late } => {
                let (state, code, words) = fault.server_error_parts();
                let sql = format!("IF {when} THEN {} END IF;", refusal(state, code, &words));
                // AFTER triggers see only rows that were written, as they were written: none that IGNORE or an upsert skips.
                let mut pieces = vec![own("AFTER INSERT", sql.clone()), own("AFTER UPDATE", sql.clone())];
                // A number that the client gives is refused before the table's counter follows it.
                if *late {
                    pieces.extend([own("BEFORE INSERT", sql.clone()), own("BEFORE UPDATE", sql)]);
                }
                pieces
            }
            Self::Keep { column, part } => {
                let sql = format!("SET NEW.{} = {part};", quote(column));
                vec![own("BEFORE INSERT", sql.clone()), own("BEFORE UPDATE", sql)]
            }
            Self::Unused { column, kind, text, default } => {
                let refused = refusal(
                    "42S22",
                    server_error::BAD_FIELD_ERROR,
                    &format!("Unknown column '{column}' in 'field list'"),
                );
                let exact = if *text { "BINARY " } else { "" };
                // A variable of the column's type holds the default as the column does: FLOAT makes another number of 0.1.
                let sql = format!(
                    "BEGIN DECLARE `guard default` {kind} DEFAULT {default}; IF NOT ({exact}NEW.{} <=> {exact}`guard default`) THEN \
                     {refused} END IF; END;",
                    quote(column),
                );
                ["BEFORE INSERT", "BEFORE UPDATE"]
                    .map(|moment| Piece { local: true, ..own(moment, sql.clone()) })
                    .into()
            }
            Self::Key(key) => {
                let moments = ["AFTER INSERT", "AFTER UPDATE", "AFTER DELETE"];
                let before = ["BEFORE INSERT", "BEFORE UPDATE"].into_iter().zip(key.before_trigger_bodies(table));
                before
                    .chain(moments.into_iter().zip(key.after_trigger_bodies(table)))
                    .map(|(moment, sql)| own(moment, sql))
                    .collect()
            }
            Self::Parent(key) => {
                let moments = ["AFTER INSERT", "AFTER UPDATE", "BEFORE DELETE"];
                let ours =
                    moments.into_iter().zip(key.child_trigger_bodies(table)).map(|(moment, sql)| own(moment, sql));
                let theirs = ["BEFORE UPDATE", "BEFORE DELETE"].into_iter().zip(key.parent_trigger_bodies());
                let theirs =
                    theirs.map(|(moment, sql)| Piece { parent: Some(key.parent.clone()), moment, local: false, sql });
                ours.chain(theirs).collect()
            }
            // MyISAM and Aria cannot take a write back, so an AFTER trigger would be too late.
            Self::Fence { table } => {
                let sql = refusal("HY000", server_error::OPEN_AS_READONLY, &format!("Table '{table}' is read only"));
                ["BEFORE INSERT", "BEFORE UPDATE", "BEFORE DELETE"].map(|moment| own(moment, sql.clone())).into()
            }
        }
    }
}

/// What keeps a new column to its default. `None` where every row has to give it a value.
pub(super) fn unused_column_guards(new: &Column) -> Option<Vec<Guard>> {
    let default = match &new.default {
        ColumnDefault::Literal(text) => text.clone(),
        ColumnDefault::None | ColumnDefault::Null if new.nullable => "NULL".to_owned(),
        _ => return None,
    };
    let text = new.data_type.base.has_charset();
    Some(vec![Guard::Unused { column: new.name.clone(), kind: type_of(new), text, default }])
}

/// What keeps NULL out of a column that takes it before the change or after it, and not both. `None` where a row that does
/// not name the column could not be distinguished from one that says NULL.
pub(super) fn null_guards(old: &Column, new: &Column) -> Option<Vec<Guard>> {
    let strict = if old.nullable { new } else { old };
    let fills = !matches!(strict.default, ColumnDefault::None | ColumnDefault::Null);
    if !is_client_written(old, new) || (fills && old.default != new.default) {
        return None;
    }
    let when = format!("NEW.{} IS NULL", quote(&new.name));
    Some(vec![Guard::Refuse { when, fault: Fault::Null(new.name.clone()), late: false }])
}

/// Columns that lose NULL get their new defaults first: else a row that does not name such a column holds NULL on the nodes that
/// have not changed, and no trigger can distinguish it from one that says NULL. Triggers that look for duplicates and orphans need a key
/// to look in. And a column that gets another name and another type gets the name first, on all nodes at once.
pub(crate) fn preparation(
    statement: &Statement,
    text: &str,
    applied: &Applied,
    dialect: Dialect,
) -> Option<Preparation> {
    let apart = super::references::split_off_foreign_key(statement, text, applied, dialect);
    if let Some(apart) = apart.or_else(|| super::preparation::virtual_columns_first(statement, text, applied)) {
        return Some(apart);
    }
    let (before, after) = (applied.before.as_deref()?, applied.after.as_deref()?);
    let default = |old: &Column| {
        let new =
            after.column_by_id(old.id).filter(|new| old.nullable && !new.nullable && is_client_written(old, new))?;
        match &new.default {
            ColumnDefault::Literal(text) if old.default != new.default => {
                Some(format!("ALTER COLUMN {} SET DEFAULT {text}", quote(&old.name)))
            }
            _ => None,
        }
    };
    let mut first: Vec<String> = before.columns.apart_from(&after.columns).filter_map(default).collect();
    let mut then = text.to_owned();
    // From the last one on, so that the places of those before it stay.
    for operation in statement.operations().iter().rev() {
        if let Operation::ChangeColumn { old, column, .. } = operation
            && !old.value.eq_ignore_ascii_case(&column.name.value)
        {
            let name = quote(&column.name.value);
            then.replace_range(old.span.start as usize..old.span.end as usize, &name);
            first.push(format!("RENAME COLUMN {} TO {name}", quote(&old.value)));
        }
    }
    let (mut last, mut with_it) = (Vec::new(), Vec::new());
    for key in after.keys.iter().filter(|key| !before.keys.iter().any(|old| old.id == key.id)) {
        let columns: Option<Vec<String>> = key
            .parts
            .iter()
            .map(|part| Some(quote(&before.column_by_id(part.column).filter(|_| part.prefix.is_none())?.name)))
            .collect();
        let Some(columns) = columns.filter(|_| !key.long_hash && !guard_tables::is_indexed(before, key)) else {
            continue;
        };
        let name = quote(&format!("galera_schema_guard_{}", last.len() + with_it.len() + 1));
        match key.kind {
            KeyType::Unique => last.push(format!("DROP KEY {name}")),
            // It goes as the foreign key comes, so that the server makes its own key: only that one gives way to a later key.
            KeyType::Index if key.generated_for_fk => with_it.push(format!("DROP KEY {name}, ")),
            _ => continue,
        }
        first.push(format!("ADD KEY {name} ({})", columns.join(", ")));
    }
    if let Body::AlterTable(alter) = &statement.body {
        then.insert_str(alter.clauses.first()?.span.start as usize, &with_it.concat());
    }
    let table = qualified(before.database.as_deref(), &before.name);
    let statement =
        |clauses: Vec<String>| (!clauses.is_empty()).then(|| format!("ALTER TABLE {table} {}", clauses.join(", ")));
    Some(Preparation { first: statement(first)?, then, last: statement(last).into_iter().collect() })
}

/// What keeps a column to values that both types hold. `None` where no trigger can.
pub(super) fn limit_guards(limit: Limit, old: &Column, new: &Column) -> Option<Vec<Guard>> {
    let name = new.name.clone();
    let value = format!("NEW.{}", quote(&name));
    let (a, b) = (&old.data_type, &new.data_type);
    if old.auto_increment && new.auto_increment && old.name.eq_ignore_ascii_case(&name) && a.base.is_integer() {
        let when = column_types::beyond_limit_sql(limit, &value, a, b)?;
        return Some(vec![Guard::Refuse { when, fault: Fault::Range(name), late: true }]);
    }
    if !is_client_written(old, new) {
        return None;
    }
    let beyond = |fault: Fault| {
        let when = column_types::beyond_limit_sql(limit, &value, a, b)?;
        Some(vec![Guard::Refuse { when, fault, late: false }])
    };
    match limit {
        Limit::Old => narrowing_guards(a, b, &name, &value),
        Limit::New => narrowing_guards(b, a, &name, &value),
        Limit::Sign => beyond(Fault::Range(name)),
        Limit::OldMembers | Limit::NewMembers => beyond(Fault::Member(name)),
        Limit::Ascii => beyond(Fault::NotAscii(name)),
    }
}

/// What `narrow` makes of values that `wide` holds.
fn narrowing_guards(narrow: &ColumnType, wide: &ColumnType, name: &str, value: &str) -> Option<Vec<Guard>> {
    use BaseType as B;
    let refuse =
        |when: String, fault: fn(String) -> Fault| Guard::Refuse { when, fault: fault(name.to_owned()), late: false };
    let keep = |part: String| Guard::Keep { column: name.to_owned(), part };
    let unfit = || column_types::does_not_fit_sql(value, narrow, wide);
    match (&narrow.base, &wide.base) {
        (a, b) if a.is_integer() && b.is_integer() => Some(vec![refuse(unfit()?, Fault::Range)]),
        (B::Bit, B::Bit) => Some(vec![refuse(unfit()?, Fault::Length)]),
        (B::Decimal, B::Decimal) => {
            let scale = narrow.decimals.unwrap_or(0);
            let whole = usize::try_from(narrow.length.unwrap_or(10)).ok()?.saturating_sub(scale as usize);
            let rounded = format!("ROUND({value}, {scale})");
            Some(vec![refuse(format!("ABS({rounded}) >= 1{}", "0".repeat(whole)), Fault::Range), keep(rounded)])
        }
        (B::Date, B::DateTime) => Some(vec![keep(format!("DATE({value})"))]),
        (B::DateTime, B::DateTime) => {
            Some(vec![keep(format!("CAST({value} AS DATETIME({}))", narrow.decimals.unwrap_or(0)))])
        }
        (B::Time, B::Time) => Some(vec![keep(format!("CAST({value} AS TIME({}))", narrow.decimals.unwrap_or(0)))]),
        (a, b)
            if a.has_charset()
                && b.has_charset()
                && !matches!(a, B::Enum | B::Set)
                && !matches!(b, B::Enum | B::Set) =>
        {
            let mut guards = Vec::new();
            // CHAR keeps no blanks at the end.
            if (*a == B::Char) != (*b == B::Char) {
                guards.push(keep(format!("TRIM(TRAILING ' ' FROM {value})")));
            }
            guards.extend(column_types::too_long_sql(value, narrow, wide).map(|when| refuse(when, Fault::Length)));
            guards.extend(
                column_types::unknown_characters_sql(value, narrow, wide).map(|when| refuse(when, Fault::Character)),
            );
            Some(guards)
        }
        _ => None,
    }
}

/// What keeps rows to a check that only changed nodes have. `None` where its text cannot be said of `NEW`.
pub(super) fn check_constraint_guards(
    check: &Check,
    before: &Table,
    after: &Table,
    dialect: Dialect,
) -> Option<Vec<Guard>> {
    // What a parent's row changes here passes no trigger.
    let by_parents = |id: &_| before.foreign_keys.iter().any(|key| key.columns.contains(id) && key.changes_values());
    let is_named = |id: &_| {
        let (old, new) = (before.column_by_id(*id)?, after.column_by_id(*id)?);
        (is_client_written(old, new) && !by_parents(id)).then_some(())
    };
    check.columns.iter().map(is_named).collect::<Option<Vec<()>>>()?;
    let text = qualify_columns_with_new(&check.text, after, dialect)?;
    Some(vec![Guard::Refuse { when: format!("NOT ({text})"), fault: Fault::Check(check.name.clone()), late: false }])
}

/// An expression with `NEW.` before each column. Words that may be either a column or a part of the grammar leave it undone.
fn qualify_columns_with_new(text: &str, table: &Table, dialect: Dialect) -> Option<String> {
    const AMBIGUOUS_SYNTAX_WORDS: [&str; 5] = ["INTERVAL", "CAST", "CONVERT", "EXTRACT", "SELECT"];
    let tokens = tokens(text, dialect);
    let is_column = |name: &str| table.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name));
    let is_punct = |at: Option<usize>, mark| {
        at.and_then(|at| tokens.get(at)).is_some_and(|token| token.kind == TokenKind::Punct(mark))
    };
    let grammar = tokens.iter().any(|token| AMBIGUOUS_SYNTAX_WORDS.iter().any(|unit| token.is_word(text, unit)));
    let mut rewritten = String::with_capacity(text.len() + 32);
    let mut from = 0;
    for (at, token) in tokens.iter().enumerate() {
        if !matches!(token.kind, TokenKind::Word | TokenKind::Quoted) || is_punct(Some(at + 1), b'(') {
            continue;
        }
        if is_punct(Some(at + 1), b'.') || is_punct(at.checked_sub(1), b'.') {
            return None;
        }
        let name = unquote(token.text(text), token.kind, dialect);
        if !is_column(&name) {
            continue;
        }
        // DATE '2026-01-01' is a literal.
        let literal = tokens.get(at + 1).is_some_and(|next| next.kind == TokenKind::String);
        if token.kind == TokenKind::Word && (grammar || literal) {
            return None;
        }
        rewritten.push_str(&text[from..token.span.start as usize]);
        rewritten.push_str(&format!("NEW.{}", quote(&name)));
        from = token.span.end as usize;
    }
    rewritten.push_str(&text[from..]);
    Some(rewritten)
}

impl Guard {
    /// The valid statements that it rejects.
    pub(crate) fn rejections(&self) -> Vec<Rejection> {
        match self {
            Self::Refuse { fault: Fault::NotAscii(column), .. } => {
                let text = format!("a write of other characters than ASCII to `{column}` (error 1366)");
                vec![Rejection { promise: Some(Risk::AsciiOnly), ..Rejection::new(Writes::Any, text) }]
            }
            Self::Refuse { .. } => {
                let text = "a write of a value that fits only one schema, also with IGNORE or without strict mode";
                vec![Rejection::new(Writes::Ignoring, text)]
            }
            // The statement is an error under the old schema.
            Self::Keep { .. } | Self::Unused { .. } => Vec::new(),
            Self::Key(key) => key.rejections(),
            Self::Parent(key) => key.rejections(),
            Self::Fence { table } => {
                vec![Rejection::new(Writes::All, format!("every write to `{table}` (error 1036)"))]
            }
        }
    }
}

/// The valid statements that these guards reject, each once.
pub(crate) fn rejections(guards: &[Guard]) -> Vec<Rejection> {
    let mut all: Vec<Rejection> = Vec::new();
    for rejection in guards.iter().flat_map(Guard::rejections) {
        if !all.contains(&rejection) {
            all.push(rejection);
        }
    }
    all
}
