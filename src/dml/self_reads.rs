//! The list of row changes that read the table that they change, and may run in chunks all the same: no chunk writes what
//! another reads, and no value depends on the server's plan.
//!
//! The table must have no triggers either. The callers see to that, because the schema model does not know them.

use sqlparser::ast::{
    Expr, GroupByExpr, InTarget, JoinConstraint, Query, Select, SelectItem, SelectItemQualifiedWildcardKind, Statement,
    UnaryOperator,
};

use super::allowed::{Read, WhyNotDivisible};
use super::chunkable::Divisible;
use super::parser::{Name, column_of, name};
use super::tree::{FromList, Joined, Tree, conjuncts, equalities};
use crate::ddl::model::{Column, Table, Visibility, same_name};
use crate::sql::Dialect;

/// Why a statement that reads its own table cannot run in chunks, as a fragment of a message.
pub(crate) const READS_ITSELF: WhyNotDivisible = "it reads the table that it changes. Copy what it reads from there into a new table first \
    (CREATE TABLE .. LIKE, INSERT .. SELECT), and read that one. Or, to add the rows that a table lacks, write INSERT IGNORE .. SELECT";

/// Checks what a statement reads of `table`, which it changes. `is_it` knows the names that mean that table.
/// The error is a fragment of a message.
pub(crate) fn check_own_reads(
    divisible: &Divisible,
    table: &Table,
    is_it: impl Fn(&Name) -> bool,
) -> Result<(), String> {
    let Divisible { sets, reads, assigns_by_plan, .. } = divisible;
    if let Some(unknown) = sets.iter().find(|set| table.column(set).is_none() && !table.incomplete) {
        return Err(format!("it sets `{unknown}`, which is no column of `{}`", table.name));
    }
    for Read { column, is_of_own_row, assignment, is_ranked, .. } in reads.iter().filter(|read| is_it(&read.table)) {
        let read = || table.columns.iter().filter(|it| column.as_ref().is_none_or(|name| same_name(name, &it.name)));
        if *is_ranked {
            return Err(
                "the relevance of its MATCH would change from chunk to chunk. Collect the keys in a table first, or \
                        search IN BOOLEAN MODE"
                    .to_owned(),
            );
        }
        let is_changed = |it: &Column| {
            depends_on_set_columns(it, sets, table) || has_on_update_timestamp(it, table) || table.versioning.is_some()
        };
        if !is_of_own_row && !sets.is_empty() && read().any(is_changed) {
            return Err(READS_ITSELF.to_owned());
        }
        if let Some(at) = assignment.filter(|_| *assigns_by_plan)
            && let Some(Column { name, .. }) = read().find(|it| depends_on_set_columns(it, &sets[..at], table))
        {
            return Err(format!(
                "`{}` is computed from `{name}`, which the same UPDATE changes, and with several tables the server's plan \
                 decides whether that is the old or the new value. Repeat the expression of the new value, or set `{0}` first",
                sets[at]
            ));
        }
    }
    Ok(())
}

/// Whether a column is one of `sets`, or is generated from one.
pub(crate) fn depends_on_set_columns(column: &Column, sets: &[String], table: &Table) -> bool {
    table.inputs_of(column).into_iter().chain([column]).any(|it| sets.iter().any(|set| same_name(set, &it.name)))
}

fn has_on_update_timestamp(column: &Column, table: &Table) -> bool {
    table.inputs_of(column).into_iter().chain([column]).any(|it| it.on_update_now)
}

/// Whether an INSERT .. SELECT looks into `target` only for the row that each row of `source` would become: with
/// `NOT EXISTS (SELECT .. FROM target WHERE target.id = source.id)`, `id NOT IN (SELECT id FROM target)` or a join by that key.
/// The statement must name `target` nowhere else.
pub(crate) fn inserts_missing_rows(sql: &str, dialect: Dialect, source: &Table, target: &Table) -> bool {
    let check = || {
        let tree = Tree::read(sql, dialect)?;
        let Statement::Insert(insert) = &tree.statement else { return None };
        let into = tree.targets(&|_, _| false)?.pop().filter(|_| insert.on.is_none() && !insert.replace_into)?.name;
        let outer = tree.tables().all.first()?.alias_or_name()?;
        let mut conditions = tree.condition().into_iter().flat_map(conjuncts);
        let looked_up = joined_by(&tree, &into, outer)
            .or_else(|| conditions.find_map(|it| lookup_column_pairs(it, &into, outer)))?;
        let copied = copied_columns(&tree, source, target)?;
        let is_found_by = |key: &Column| {
            looked_up.iter().filter(|(from, _)| same_name(from, &key.name)).any(|(_, to)| {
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
pub(crate) fn copy_of<'t>(
    column: &str,
    (sql, dialect): (&str, Dialect),
    source: &'t Table,
    target: &'t Table,
) -> Option<&'t Column> {
    let copied = copied_columns(&Tree::read(sql, dialect)?, source, target)?;
    let (from, to) = copied.into_iter().find(|(from, _)| from.name == column)?;
    let are_integers = from.data_type.base.is_integer() && to.data_type.base.is_integer();
    (to.generated.is_none() && (are_integers || from.data_type == to.data_type)).then_some(to)
}

/// The pairs of a column of the table called `outer` and one of `target` by which the statement joins `target`.
fn joined_by(tree: &Tree, target: &Name, outer: &str) -> Option<Vec<(String, String)>> {
    let tables = tree.tables();
    let at = 1 + tables.all.iter().skip(1).position(|joined| joined.table().as_ref() == Some(target))?;
    match tables.all[at] {
        Joined { on: Some(JoinConstraint::Using(columns)), .. } if at == 1 => {
            Some(columns.iter().map(|column| (name(column).1, name(column).1)).collect())
        }
        joined => Some(equated_columns(&tables.demands_on(&joined, tree.condition()), outer, joined.alias_or_name()?)),
    }
}

/// The same pairs for a condition that looks rows of `target` up.
fn lookup_column_pairs(condition: &Expr, target: &Name, outer: &str) -> Option<Vec<(String, String)>> {
    let subquery = match condition {
        Expr::Nested(inner) | Expr::UnaryOp { op: UnaryOperator::Not, expr: inner } => {
            return lookup_column_pairs(inner, target, outer);
        }
        Expr::Exists { subquery, .. } | Expr::In { target: InTarget::Subquery(subquery), .. } => subquery,
        _ => return None,
    };
    let select = plain_select(subquery)?;
    let [only] = FromList::of(&select.from).all[..] else { return None };
    let inner =
        only.alias_or_name().filter(|inner| only.table().as_ref() == Some(target) && !same_name(inner, outer))?;
    if let Expr::In { expr, .. } = condition {
        let [SelectItem::UnnamedExpr(selected)] = select.projection.as_slice() else { return None };
        return Some(vec![(column_of(expr, outer)?.to_owned(), column_of(selected, inner)?.to_owned())]);
    }
    Some(equated_columns(&conjuncts(select.selection.as_ref()?), outer, inner))
}

/// The columns of `outer` and `inner` that these conditions equate.
fn equated_columns(conditions: &[&Expr], outer: &str, inner: &str) -> Vec<(String, String)> {
    let pair = |(one, other): (&Expr, &Expr)| {
        let from = column_of(one, outer).filter(|_| matches!(one, Expr::CompoundIdentifier(_)))?;
        Some((from.to_owned(), column_of(other, inner)?.to_owned()))
    };
    equalities(conditions).into_iter().filter_map(pair).collect()
}

/// The columns of `source` that the INSERT stores unchanged, each with its column of `target`.
fn copied_columns<'t>(tree: &Tree, source: &'t Table, target: &'t Table) -> Option<Vec<(&'t Column, &'t Column)>> {
    let Statement::Insert(insert) = &tree.statement else { return None };
    let (select, tables) = (plain_select(tree.query()?)?, tree.tables().all);
    let outer = tables.first()?.alias_or_name()?;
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
            SelectItem::Wildcard(_) if tables.len() == 1 => selected.extend(visible(source)),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(of), _)
                if name(of).1 == outer =>
            {
                selected.extend(visible(source));
            }
            // The places of all later columns are unknown.
            _ => break,
        }
    }
    Some(selected.into_iter().zip(filled).filter_map(|(from, to)| from.zip(to)).collect())
}

/// The query's one SELECT, if each row of its result comes from one row of its tables, whatever the others are.
pub(super) fn plain_select(query: &Query) -> Option<&Select> {
    let select = query.body.as_select()?;
    let is_ungrouped = matches!(&select.group_by, GroupByExpr::Expressions(by, _) if by.is_empty());
    (is_ungrouped && select.having.is_none() && query.limit_clause.is_none() && query.fetch.is_none()).then_some(select)
}
