//! The list of row changes that leave the same rows in chunks as they do whole. What is not on it is never divided.
//!
//! Each row must stand for itself, whatever the others are. One table divides the statement, by its keys. So:
//! - the statement changes one table, and has no LIMIT, ORDER BY, GROUP BY, DISTINCT, aggregate or derived table: each of these looks
//!   at several rows at once ([`insert`], [`update`], [`delete`]). [`super::groupings`] has the one exception;
//! - every word of it is understood, and every function is a built-in one that looks at its arguments only ([`listed`]);
//! - it does not read the table that it changes ([`super::Change::reads_its_own`]), except as [`super::self_reads`] lists;
//! - nothing moves a row from one part into another: neither the statement, nor ON UPDATE ([`super::parts`]), nor a trigger
//!   ([`assigned_by_trigger`]);
//! - where the first of two equal rows wins, the server reads the whole in the order of the key too ([`Divisible::in_order`]).

use std::ops::ControlFlow;

use sqlparser::ast::{self, Delete, Expr, FromTable, Insert, Query, SetExpr, Update};

use super::SessionUse;
use super::groupings::{Grouping, groupings};
use super::parser::{JoinedTable, Name, holds_no_query, joined_tables, name, targets};
use crate::sql::{Dialect, Function, Lexer, TokenKind, tokens};

/// How a statement can be split into chunks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divisible {
    /// The table whose primary key ranges form the chunks.
    pub by: Name,
    /// The alias or name that qualifies the table's columns; `None` where it is the only table.
    pub shown: Option<String>,
    /// The columns that the statement sets. Setting a key column would move rows from one chunk to another.
    pub sets: Vec<String>,
    /// IGNORE, REPLACE or ON DUPLICATE KEY UPDATE: which of two rows with one key stays depends on the order in which they are read.
    pub in_order: bool,
    pub groupings: Vec<Grouping>,
}

/// Why a statement cannot run in chunks, as a fragment of a message.
pub(crate) type WhyNotDivisible = &'static str;

const ENDS: WhyNotDivisible = "it has LIMIT, ORDER BY or RETURNING";
const GROUPS: WhyNotDivisible = "its query gives rows that stand for several others, or an order";
const HOLDS_QUERY: WhyNotDivisible = "a query stands among its tables. Write `SET a = (SELECT ..) WHERE EXISTS (..)`, or put the rows of that query \
                            into a table first";
const LISTS: WhyNotDivisible = "it lists its rows";
const OF_WHICH: WhyNotDivisible = "it does not say which of its tables changes: write the table before each column that it sets, and give tables of one \
                         name different aliases";
const SEVERAL: WhyNotDivisible = "it changes several tables";

impl JoinedTable {
    fn divides(self, sets: Vec<String>) -> Divisible {
        Divisible { by: self.name, shown: self.shown, sets, in_order: false, groupings: Vec::new() }
    }
}

/// Checks that a statement of chunkable shape uses only keywords and functions of the allow-list. `sql` is the original text.
pub(crate) fn listed(
    divisible: Divisible,
    statement: &ast::Statement,
    sql: &str,
    dialect: Dialect,
) -> Result<Divisible, WhyNotDivisible> {
    /// Keywords that sqlparser misreads as column names.
    const MISREAD: &[&str] = &["DISTINCTROW", "ROWNUM", "UNIQUE"];
    if Lexer::new(sql, dialect).any(|token| token.kind == TokenKind::CommentMark) {
        return Err("it has an executable comment");
    }
    let tokens = tokens(sql, dialect);
    if tokens.iter().any(|token| token.is_any(sql, MISREAD)) {
        return Err("it has UNIQUE, DISTINCTROW or ROWNUM");
    }
    if tokens.iter().any(|token| token.is_word(sql, "WITH")) {
        return Err(HOLDS_QUERY);
    }
    if !SessionUse::of(sql, dialect).sets.is_empty() {
        return Err("it sets a variable");
    }
    let inserts = matches!(statement, ast::Statement::Insert(_));
    let outside = ast::visit_expressions(statement, |expr| match expr {
        Expr::Function(function) if !looks_at_its_row(function, inserts) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    if outside.is_break() {
        return Err("it calls a function that is not built in, or whose value depends on the rows before");
    }
    let in_order = divisible.in_order || tokens.iter().take(3).any(|token| token.is_any(sql, &["IGNORE", "REPLACE"]));
    Ok(Divisible { in_order, ..divisible })
}

/// Whether a function call is safe in chunks: a row gets the same value as without chunks, or one that is volatile anyway.
fn looks_at_its_row(function: &ast::Function, inserts: bool) -> bool {
    let [part] = function.name.0.as_slice() else { return false };
    let Some(name) = part.as_ident().filter(|name| name.quote_style.is_none()) else { return false };
    match name.value.to_ascii_lowercase().as_str() {
        // A seeded RAND(5) would restart its sequence in each chunk.
        "rand" => function.args.to_string() == "()",
        "last_insert_id" => function.args.to_string() == "()" && !inserts,
        "found_rows" | "lastval" | "setval" => false,
        "default" | "row" | "value" | "values" => true,
        // Aggregates of the outer query were rejected earlier, so this one is in a subquery.
        name => [Function::OneValue, Function::Volatile, Function::Aggregate].iter().any(|kind| kind.has(name)),
    }
}

/// Whether the body of a BEFORE UPDATE trigger may give this column another value.
pub(crate) fn assigned_by_trigger(body: &str, dialect: Dialect, column: &str) -> bool {
    let tokens = tokens(body, dialect);
    // A trigger that calls a procedure may pass the column as an OUT parameter.
    let calls = tokens.iter().any(|token| token.is_word(body, "CALL"));
    tokens.windows(5).any(|five| {
        let [before, row, dot, name, after] = five else { return false };
        let is_it = row.unquoted(body, dialect).eq_ignore_ascii_case("NEW")
            && dot.is_punct(b'.')
            && name.unquoted(body, dialect).eq_ignore_ascii_case(column);
        let begins = before.is_word(body, "SET") || before.is_punct(b',');
        is_it && (calls || before.is_word(body, "INTO") || after.is_punct(b':') || begins && after.is_punct(b'='))
    })
}

/// How to chunk an INSERT or REPLACE. `each` is true where the statement has no aggregate or window function.
pub(crate) fn insert(insert: &Insert, each: bool) -> Result<Divisible, WhyNotDivisible> {
    let Some(source) = insert.source.as_deref().filter(|source| !matches!(*source.body, SetExpr::Values(_))) else {
        return Err(LISTS);
    };
    if insert.returning.is_some() {
        return Err(ENDS);
    }
    let by = first_table(source).filter(|_| each).ok_or(GROUPS)?;
    Ok(Divisible { in_order: insert.on.is_some(), ..by.divides(Vec::new()) })
}

/// The tables that an UPDATE changes, and how to chunk it.
pub(crate) fn update(
    update: &Update,
    has_column: &dyn Fn(&Name, &str) -> bool,
) -> (Vec<Name>, Result<Divisible, WhyNotDivisible>) {
    let list = std::slice::from_ref(&update.table);
    let tables = joined_tables(list);
    // The server rejects a bare column that several of the tables have.
    let qualified = |(of, column): Name| {
        let owner = || tables.iter().find(|table| has_column(&table.name, &column))?.shown.clone();
        (of.or_else(owner), column)
    };
    let sets: Vec<Name> = update.assignments.iter().flat_map(targets).map(name).map(qualified).collect();
    let set = match tables.as_slice() {
        [only] => Some(only.clone()),
        _ => sets.first().and_then(|(of, _)| one_of(&tables, of.as_deref()?)),
    };
    let set = set.filter(|set| set.shown.is_none() || sets.iter().all(|(of, _)| *of == set.shown));
    let changed = changed(set.as_ref(), &tables);
    let ends = update.limit.is_some() || !update.order_by.is_empty() || update.returning.is_some();
    let groupings = match holds_no_query(list) {
        true => Some(Vec::new()),
        false => set.as_ref().and_then(|set| groupings(update, set.shown.as_deref()?)),
    };
    let divisible = match (set, groupings) {
        _ if update.from.is_some() => Err(HOLDS_QUERY),
        (_, None) => Err(HOLDS_QUERY),
        _ if ends => Err(ENDS),
        (None, _) => Err(OF_WHICH),
        (Some(set), Some(groupings)) => {
            Ok(Divisible { groupings, ..set.divides(sets.into_iter().map(|(_, column)| column).collect()) })
        }
    };
    (changed, divisible)
}

/// The tables that a DELETE removes rows from, and how to chunk it.
pub(crate) fn delete(delete: &Delete) -> (Vec<Name>, Result<Divisible, WhyNotDivisible>) {
    let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = &delete.from;
    let tables = joined_tables(from);
    let one = match (delete.tables.as_slice(), tables.as_slice()) {
        ([], [only]) => Some(only.clone()),
        ([named], _) => one_of(&tables, &name(named).1),
        _ => None,
    };
    let changed = changed(one.as_ref(), &tables);
    let ends = delete.limit.is_some() || !delete.order_by.is_empty() || delete.returning.is_some();
    let divisible = match one {
        _ if !holds_no_query(from) => Err(HOLDS_QUERY),
        _ if ends => Err(ENDS),
        Some(one) if delete.using.is_none() => Ok(one.divides(Vec::new())),
        _ => Err(SEVERAL),
    };
    (changed, divisible)
}

/// The table with the alias or name `shown`; `None` unless exactly one matches.
fn one_of(tables: &[JoinedTable], shown: &str) -> Option<JoinedTable> {
    let mut found = tables.iter().filter(|table| table.shown.as_deref().unwrap_or(&table.name.1) == shown);
    found.next().filter(|_| found.next().is_none()).cloned()
}

/// The tables that a statement may change: `one` where the target is known, otherwise `all`.
fn changed(one: Option<&JoinedTable>, all: &[JoinedTable]) -> Vec<Name> {
    one.map_or_else(|| all.iter().map(|table| table.name.clone()).collect(), |one| vec![one.name.clone()])
}

/// The first table of a query, provided that each result row comes from one of its rows, so that its key can chunk the query.
fn first_table(query: &Query) -> Option<JoinedTable> {
    let SetExpr::Select(select) = &*query.body else { return None };
    let grouped = match &select.group_by {
        ast::GroupByExpr::Expressions(by, _) => !by.is_empty(),
        ast::GroupByExpr::All(_) => true,
    };
    let plain = query.with.is_none()
        && query.order_by.is_none()
        && query.limit_clause.is_none()
        && query.fetch.is_none()
        && query.locks.is_empty()
        && select.distinct.is_none()
        && select.having.is_none()
        && !grouped
        && holds_no_query(&select.from);
    // Other joins, such as RIGHT JOIN, can return rows that have no row of the first table.
    let keeps = |join: &ast::Join| {
        use ast::JoinOperator as J;
        matches!(
            join.join_operator,
            J::Join(_) | J::Inner(_) | J::Left(_) | J::LeftOuter(_) | J::CrossJoin(_) | J::StraightJoin(_)
        )
    };
    let plain = plain && select.from.iter().flat_map(|table| &table.joins).all(keeps);
    let tables = joined_tables(&select.from);
    let first = tables.first().filter(|_| plain)?;
    one_of(&tables, first.shown.as_deref().unwrap_or(&first.name.1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn a_trigger_that_moves_a_row_is_seen() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (body, expected) in [
            ("SET NEW.id = OLD.id + 1000", true),
            ("BEGIN SET NEW.n = 1, new.`ID` := 2; END", true),
            ("BEGIN CALL renumber(NEW.id); END", true),
            ("BEGIN IF NEW.id = 1 THEN SET NEW.n = NEW.id; END IF; END", false),
        ] {
            assert_eq!(assigned_by_trigger(body, dialect, "id"), expected, "{body}");
        }
    }
}
