//! The list of row changes that read their own table, and may run in chunks all the same: no chunk writes what another reads.
//!
//! The table must have no triggers either. The callers see to that, because the schema model does not know them.

use sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, Insert, Query, Select, SelectItem, SetExpr, Statement, TableFactor, TableObject,
};

use super::chunkable::Divisible;
use super::parser::{Name, column_of, conjuncts, name, parse};
use crate::ddl::model::{Column, Table, Visibility};
use crate::sql::{Dialect, Token, tokens};

/// Whether an UPDATE of `table` reads the columns that it sets only in the row that it changes.
pub(crate) fn updates_other_columns(sql: &str, dialect: Dialect, divisible: &Divisible, table: &Table) -> bool {
    let all = tokens(sql, dialect);
    let is = |token: &Token, word: &str| token.unquoted(sql, dialect).eq_ignore_ascii_case(word);
    let is_dot = |at: usize| all.get(at).is_some_and(|token| token.is_punct(b'.'));
    let places = |word: &str| Vec::from_iter((0..all.len()).filter(|at| is(&all[*at], word)));
    let is_plain = |column: &String| match &divisible.shown {
        Some(alias) => {
            let is_defined_once = places(alias).into_iter().filter(|at| !is_dot(at + 1)).count() == 1;
            is_defined_once && places(column).into_iter().all(|at| at > 1 && is_dot(at - 1) && is(&all[at - 2], alias))
        }
        // A subquery could mean its own table by the bare name, so it may stand only before the `=`.
        None => places(column).len() == 1,
    };
    // These read columns without naming them.
    let is_wildcard = |two: &[Token]| {
        two[1].is_punct(b'*') && (two[0].is_punct(b'.') || two[0].is_any(sql, &["SELECT", "DISTINCT", "ALL"]))
    };
    let reads_all = all.windows(2).any(is_wildcard) || !places("NATURAL").is_empty();
    let follows_others = |column: &Column| column.generated.is_some() || column.on_update_now;
    !reads_all
        && table.versioning.is_none()
        && !table.columns.iter().any(follows_others)
        && divisible.sets.iter().all(is_plain)
}

/// Whether an INSERT .. SELECT looks into `target` only for the row that each row of `source` would become:
/// `WHERE NOT EXISTS (SELECT .. FROM target WHERE target.id = source.id)`, or `WHERE id NOT IN (SELECT id FROM target)`.
/// The statement must name `target` nowhere else.
pub(crate) fn inserts_missing_rows(sql: &str, source: &Table, target: &Table) -> bool {
    let check = || {
        let Some(Statement::Insert(insert)) = parse(sql)?.pop() else { return None };
        let TableObject::TableName(into) = &insert.table else { return None };
        let select = plain_select(insert.source.as_deref()?).filter(|_| insert.on.is_none() && !insert.replace_into)?;
        let (_, outer) = first_table(select)?;
        let conditions = conjuncts(select.selection.as_ref()?);
        let looked_up = conditions.into_iter().find_map(|condition| lookup(condition, &name(into), outer))?;
        let copied = copied_columns(&insert, select, outer, source, target);
        let is_found_by = |key: &Column| {
            looked_up.iter().filter(|(from, _)| from.eq_ignore_ascii_case(&key.name)).any(|(_, to)| {
                // An AUTO_INCREMENT column stores another value in place of 0.
                let holds_it =
                    |it: &&Column| it.data_type == key.data_type && !it.auto_increment && it.generated.is_none();
                target.column(to).filter(holds_it).is_some_and(|to| copied.contains(&(key, to)))
            })
        };
        Some(source.primary_key()?.parts.iter().all(|part| source.column_by_id(part.column).is_some_and(is_found_by)))
    };
    check().unwrap_or(false)
}

/// The column of `target` in which an INSERT .. SELECT stores `column` of its first table, `source`, unchanged.
pub(crate) fn copy_of<'t>(column: &str, sql: &str, source: &'t Table, target: &'t Table) -> Option<&'t Column> {
    let Some(Statement::Insert(insert)) = parse(sql)?.pop() else { return None };
    let select = plain_select(insert.source.as_deref()?)?;
    let copied = copied_columns(&insert, select, first_table(select)?.1, source, target);
    let (from, to) = copied.into_iter().find(|(from, _)| from.name == column)?;
    let are_integers = from.data_type.base.is_integer() && to.data_type.base.is_integer();
    (to.generated.is_none() && (are_integers || from.data_type == to.data_type)).then_some(to)
}

/// The pairs of a column of the table called `outer` and one of `target` that a condition looks rows up by.
fn lookup<'e>(condition: &'e Expr, target: &Name, outer: &str) -> Option<Vec<(&'e str, &'e str)>> {
    let (Expr::Exists { subquery, .. } | Expr::InSubquery { subquery, .. }) = condition else { return None };
    let select = plain_select(subquery).filter(|select| select.from.len() == 1 && select.from[0].joins.is_empty())?;
    let (_, inner) =
        first_table(select).filter(|(table, inner)| table == target && !inner.eq_ignore_ascii_case(outer))?;
    if let Expr::InSubquery { expr, .. } = condition {
        let [SelectItem::UnnamedExpr(selected)] = select.projection.as_slice() else { return None };
        return Some(vec![(column_of(expr, outer)?, column_of(selected, inner)?)]);
    }
    let pair = |one: &'e Expr, other: &'e Expr| {
        let from = column_of(one, outer).filter(|_| matches!(one, Expr::CompoundIdentifier(_)))?;
        Some((from, column_of(other, inner)?))
    };
    let equalities = conjuncts(select.selection.as_ref()?).into_iter().filter_map(|condition| match condition {
        Expr::BinaryOp { left, op: BinaryOperator::Eq, right } => pair(left, right).or_else(|| pair(right, left)),
        _ => None,
    });
    Some(equalities.collect())
}

/// The columns of `source` that the INSERT stores unchanged, each with its column of `target`.
fn copied_columns<'t>(
    insert: &Insert,
    select: &Select,
    outer: &str,
    source: &'t Table,
    target: &'t Table,
) -> Vec<(&'t Column, &'t Column)> {
    let visible = |table: &'t Table| table.columns.iter().filter(|it| it.visibility == Visibility::Visible).map(Some);
    let filled: Vec<Option<&Column>> = match insert.columns.as_slice() {
        [] => visible(target).collect(),
        listed => listed.iter().map(|column| target.column(&name(column).1)).collect(),
    };
    let mut selected: Vec<Option<&Column>> = Vec::new();
    for item in &select.projection {
        match item {
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
                selected.push(column_of(expr, outer).and_then(|name| source.column(name)));
            }
            SelectItem::Wildcard(_) if select.from.len() == 1 && select.from[0].joins.is_empty() => {
                selected.extend(visible(source));
            }
            // The places of all later columns are unknown.
            _ => break,
        }
    }
    selected.into_iter().zip(filled).filter_map(|(from, to)| from.zip(to)).collect()
}

/// The query's one SELECT, if each row of its result comes from one row of its tables, whatever the others are.
pub(super) fn plain_select(query: &Query) -> Option<&Select> {
    let SetExpr::Select(select) = &*query.body else { return None };
    let is_ungrouped = matches!(&select.group_by, GroupByExpr::Expressions(by, _) if by.is_empty());
    (is_ungrouped && select.having.is_none() && query.limit_clause.is_none() && query.fetch.is_none()).then_some(select)
}

/// The first table of a SELECT, with the alias or name that qualifies its columns.
fn first_table(select: &Select) -> Option<(Name, &str)> {
    let TableFactor::Table { name: table, alias, .. } = &select.from.first()?.relation else { return None };
    let shown = alias.as_ref().map(|alias| &alias.name).or_else(|| table.0.last()?.as_ident())?;
    Some((name(table), &shown.value))
}
