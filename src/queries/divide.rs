//! Which statements may run on some of their rows and then on the others.
//!
//! Each row must stand for itself, whatever the others are. One table divides the statement, by its keys.

use sqlparser::ast::{self, Delete, FromTable, Insert, Query, SetExpr, TableFactor, TableWithJoins, Update};

use super::syntax::{Name, factors, name, targets};

/// How a statement may be divided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divisible {
    /// The table whose keys divide it.
    pub by: Name,
    /// What its columns are written with, where there are other tables beside it.
    pub shown: Option<String>,
    /// The columns that it sets: keys among them would move rows from one part to another.
    pub sets: Vec<String>,
}

/// Why a statement cannot be divided, as a part of a sentence.
pub(super) type WhyNotDivisible = &'static str;

const ENDS: WhyNotDivisible = "it has LIMIT, ORDER BY or RETURNING";
const GROUPS: WhyNotDivisible = "its query gives rows that stand for several others, or an order";
const HOLDS_QUERY: WhyNotDivisible = "a query stands among its tables. Write `SET a = (SELECT ..) WHERE EXISTS (..)`, or put the rows of that query \
                            into a table first";
const LISTS: WhyNotDivisible = "it lists its rows";
const OF_WHICH: WhyNotDivisible = "it does not say which of its tables changes: write the table before each column that it sets, and give tables of one \
                         name different aliases";
const SEVERAL: WhyNotDivisible = "it changes several tables";

/// A table in a list of tables.
#[derive(Clone)]
struct JoinedTable {
    name: Name,
    /// What its columns are written with, where there are others beside it.
    shown: Option<String>,
}

impl JoinedTable {
    fn divides(self, sets: Vec<String>) -> Divisible {
        Divisible { by: self.name, shown: self.shown, sets }
    }
}

/// How to divide an INSERT or a REPLACE. `each`: nothing in it gathers rows.
pub(super) fn insert(insert: &Insert, each: bool) -> Result<Divisible, WhyNotDivisible> {
    let Some(source) = insert.source.as_deref().filter(|source| !matches!(*source.body, SetExpr::Values(_))) else {
        return Err(LISTS);
    };
    if insert.returning.is_some() || insert.on.is_some() {
        return Err("it has RETURNING or ON DUPLICATE KEY UPDATE");
    }
    first_table(source).filter(|_| each).map(|by| by.divides(Vec::new())).ok_or(GROUPS)
}

/// How to divide an UPDATE, and the tables that change.
pub(super) fn update(update: &Update) -> (Vec<Name>, Result<Divisible, WhyNotDivisible>) {
    let list = std::slice::from_ref(&update.table);
    let tables = joined_tables(list);
    let sets: Vec<Name> = update.assignments.iter().flat_map(targets).map(name).collect();
    let set = match tables.as_slice() {
        [only] => Some(only.clone()),
        _ => sets.first().and_then(|(of, _)| one_of(&tables, of.as_deref()?)),
    };
    let set = set.filter(|set| set.shown.is_none() || sets.iter().all(|(of, _)| *of == set.shown));
    let changed = changed(set.as_ref(), &tables);
    let ends = update.limit.is_some() || !update.order_by.is_empty() || update.returning.is_some();
    let divisible = match set {
        _ if !holds_no_query(list) || update.from.is_some() => Err(HOLDS_QUERY),
        _ if ends => Err(ENDS),
        None => Err(OF_WHICH),
        Some(set) => Ok(set.divides(sets.into_iter().map(|(_, column)| column).collect())),
    };
    (changed, divisible)
}

/// How to divide a DELETE, and the tables that lose rows.
pub(super) fn delete(delete: &Delete) -> (Vec<Name>, Result<Divisible, WhyNotDivisible>) {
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

/// The tables of a list, without queries that stand among them.
fn joined_tables(list: &[TableWithJoins]) -> Vec<JoinedTable> {
    let alone = list.len() == 1 && list.iter().all(|table| table.joins.is_empty());
    let all = list.iter().flat_map(factors);
    all.filter_map(|factor| match factor {
        TableFactor::Table { name: table, alias, .. } => {
            let name = name(table);
            let shown = alias.as_ref().map_or_else(|| name.1.clone(), |alias| alias.name.value.clone());
            Some(JoinedTable { name, shown: (!alone).then_some(shown) })
        }
        _ => None,
    })
    .collect()
}

/// The one whose columns are written with that name; `None` where there are several.
fn one_of(tables: &[JoinedTable], shown: &str) -> Option<JoinedTable> {
    let mut found = tables.iter().filter(|table| table.shown.as_deref().unwrap_or(&table.name.1) == shown);
    found.next().filter(|_| found.next().is_none()).cloned()
}

/// Those that change: one, or any of them.
fn changed(one: Option<&JoinedTable>, all: &[JoinedTable]) -> Vec<Name> {
    one.map_or_else(|| all.iter().map(|table| table.name.clone()).collect(), |one| vec![one.name.clone()])
}

/// Whether no query stands among the tables: it would run again for each part.
fn holds_no_query(list: &[TableWithJoins]) -> bool {
    list.iter().flat_map(factors).all(|factor| matches!(factor, TableFactor::Table { .. }))
}

/// The first table of a query that gives rows for each of its rows, or none.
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
    // Joins of other kinds give rows in which the first table has none.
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
