//! Finds the subqueries that an UPDATE joins by the column of their GROUP BY, and in which no group depends on another one.

use std::ops::ControlFlow;

use sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, Join, JoinConstraint, JoinOperator, Query, SelectItem, SetExpr, TableFactor,
    Update, visit_expressions,
};

use super::parser::{Name, column_of, conjuncts, holds_no_query, joined_tables, name};

/// A grouped subquery, as the statement has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grouping {
    /// The tables to which the column of the GROUP BY may belong.
    pub(super) tables: Vec<Name>,
    pub(super) column: String,
    /// That column as the subquery writes it.
    pub(super) by: String,
    /// The column of the updated table that equals it.
    pub(super) joined_to: String,
}

/// The subqueries that an UPDATE of the table `shown` joins; `None` unless all are of this kind.
pub(super) fn groupings(update: &Update, shown: &str) -> Option<Vec<Grouping>> {
    let TableFactor::Table { .. } = update.table.relation else { return None };
    let mut groupings = Vec::new();
    for join in &update.table.joins {
        let constraint = constraint(join)?;
        match &join.relation {
            TableFactor::Table { .. } => {}
            TableFactor::Derived { subquery, alias: Some(alias), .. } if alias.columns.is_empty() => {
                let pairs = equal_columns(update, constraint, &alias.name.value, shown);
                groupings.push(pairs.iter().find_map(|(selected, own)| grouping(subquery, selected, own))?);
            }
            _ => return None,
        }
    }
    Some(groupings)
}

/// The condition of an inner or a left join.
fn constraint(join: &Join) -> Option<&JoinConstraint> {
    use JoinOperator as J;
    match &join.join_operator {
        J::Join(on) | J::Inner(on) | J::Left(on) | J::LeftOuter(on) | J::StraightJoin(on) => Some(on),
        _ => None,
    }
}

/// The pairs of a column of the subquery `alias` and one of the table `shown` that are equal in each joined row.
fn equal_columns(update: &Update, constraint: &JoinConstraint, alias: &str, shown: &str) -> Vec<(String, String)> {
    let mut pairs = Vec::new();
    let mut conditions = update.selection.as_ref().map(conjuncts).unwrap_or_default();
    match constraint {
        JoinConstraint::On(on) => conditions.extend(conjuncts(on)),
        JoinConstraint::Using(columns) if update.table.joins.len() == 1 => {
            pairs.extend(columns.iter().map(|column| (name(column).1, name(column).1)));
        }
        _ => {}
    }
    for condition in conditions {
        let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = condition else { continue };
        for (one, other) in [(left, right), (right, left)] {
            if let (Some(selected), Some(own)) = (column_of(one, alias), column_of(other, shown)) {
                pairs.push((selected.to_owned(), own.to_owned()));
            }
        }
    }
    pairs
}

/// The subquery, if it is grouped by the column that it returns as `selected`, and no group depends on another one.
fn grouping(query: &Query, selected: &str, joined_to: &str) -> Option<Grouping> {
    let SetExpr::Select(select) = &*query.body else { return None };
    let windows = visit_expressions(query, |expr| match expr {
        Expr::Function(function) if function.over.is_some() => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    if windows.is_break() || query.limit_clause.is_some() || query.fetch.is_some() || !holds_no_query(&select.from) {
        return None;
    }
    let GroupByExpr::Expressions(groups, _) = &select.group_by else { return None };
    let [group] = groups.as_slice() else { return None };
    for (item, position) in select.projection.iter().zip(1..) {
        let (expr, alias) = match item {
            SelectItem::UnnamedExpr(expr) => (expr, None),
            SelectItem::ExprWithAlias { expr, alias } => (expr, Some(alias)),
            _ => return None,
        };
        let (table, column) = match expr {
            Expr::Identifier(column) => (None, column),
            Expr::CompoundIdentifier(parts) if parts.len() == 2 => (Some(&parts[0].value), &parts[1]),
            _ => continue,
        };
        let is_group = [expr.to_string(), column.to_string(), position.to_string()].contains(&group.to_string());
        if is_group && alias.unwrap_or(column).value.eq_ignore_ascii_case(selected) {
            let mut tables = joined_tables(&select.from);
            tables.retain(|it| table.is_none() || it.shown.is_none() || it.shown.as_ref() == table);
            return Some(Grouping {
                tables: tables.into_iter().map(|it| it.name).collect(),
                column: column.value.clone(),
                by: expr.to_string(),
                joined_to: joined_to.to_owned(),
            });
        }
    }
    None
}
