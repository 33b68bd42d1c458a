//! Finds the subqueries that an UPDATE joins by the column of their GROUP BY, and in which no group depends on another one.

use sqlparser::ast::{Expr, GroupByExpr, JoinConstraint, Query, SelectItem, TableFactor};

use super::parser::{Name, column_of, name};
use super::tree::{FromList, Joined, Tree, equalities};
use crate::ddl::model::same_name;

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
pub(super) fn groupings(tree: &Tree, shown: &str) -> Option<Vec<Grouping>> {
    let tables = tree.tables();
    let mut groupings = Vec::new();
    for (at, joined) in tables.all.iter().enumerate() {
        match joined.factor {
            TableFactor::Table { .. } => {}
            TableFactor::Derived { subquery, alias: Some(alias), .. } if at > 0 && alias.columns.is_empty() => {
                let pairs = equal_columns(tree, &tables, joined, shown);
                groupings.push(pairs.iter().find_map(|(selected, own)| grouping(subquery, selected, own))?);
            }
            _ => return None,
        }
    }
    (!tables.has_right_join).then_some(groupings)
}

/// The pairs of a column of a subquery and one of the table `shown` that are equal in each joined row.
fn equal_columns<'t>(
    tree: &'t Tree,
    tables: &FromList<'t>,
    subquery: &Joined<'t>,
    shown: &str,
) -> Vec<(String, String)> {
    let mut pairs = Vec::new();
    if let (Some(JoinConstraint::Using(columns)), 2) = (subquery.on, tables.all.len()) {
        pairs.extend(columns.iter().map(|column| (name(column).1, name(column).1)));
    }
    for (one, other) in equalities(&tables.demands_on(subquery, tree.condition())) {
        let selected = subquery.alias_or_name().and_then(|alias| column_of(one, alias));
        pairs.extend(selected.zip(column_of(other, shown)).map(|(selected, own)| (selected.into(), own.into())));
    }
    pairs
}

/// The subquery, if it is grouped by the column that it returns as `selected`, and no group depends on another one.
/// [`super::allowed`] lets no window function pass.
fn grouping(query: &Query, selected: &str, joined_to: &str) -> Option<Grouping> {
    let select = query.body.as_select()?;
    let from = FromList::of(&select.from);
    if query.limit_clause.is_some() || query.fetch.is_some() || !from.has_only_tables() {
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
        if is_group && same_name(&alias.unwrap_or(column).value, selected) {
            let may_have_it = |it: &&Joined<'_>| table.is_none_or(|table| it.alias_or_name() == Some(table));
            return Some(Grouping {
                tables: from.all.iter().filter(may_have_it).filter_map(Joined::table).collect(),
                column: column.value.clone(),
                by: expr.to_string(),
                joined_to: joined_to.to_owned(),
            });
        }
    }
    None
}
