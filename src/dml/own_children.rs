//! The list of DELETEs that read a table into which they cascade, and may run in chunks all the same: each row looks only
//! at its own children, which no other row's cascade touches.
//!
//! No trigger and no second foreign key may reach that table. The callers see to that.

use sqlparser::ast::{
    BinaryOperator, Expr, FromTable, JoinConstraint, JoinOperator, Query, Select, SelectItem, Statement, TableFactor,
    TableWithJoins,
};

use super::parser::{column_of, conjuncts, name, parse};
use super::self_reads::plain_select;
use crate::ddl::ast::ReferentialAction;
use crate::ddl::model::{ForeignKey, Table};

/// In how many places a DELETE reads `child` only by its foreign key to the row of `parent` that is judged.
pub(crate) fn reads_of_own_children(sql: &str, parent: &Table, child: &Table) -> usize {
    let count = || {
        let Some(Statement::Delete(delete)) = parse(sql)?.pop() else { return None };
        let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = &delete.from;
        let [from] = from.as_slice() else { return None };
        let key = only_cascade(parent, child)?;
        let family = Family { child, key, outer: shown_as(&from.relation, parent)? };
        Some(family.in_joins(from) + delete.selection.as_ref().map_or(0, |condition| family.in_condition(condition)))
    };
    count().unwrap_or(0)
}

/// The child's one cascading foreign key to the parent, if it points at the primary key.
fn only_cascade<'t>(parent: &Table, child: &'t Table) -> Option<&'t ForeignKey> {
    let to_parent = |key: &&ForeignKey| {
        let database = key.parent_database.as_ref().or(child.database.as_ref());
        key.cascades() && key.parent_table == parent.name && database == parent.database.as_ref()
    };
    let [key] = Vec::from_iter(child.foreign_keys.iter().filter(to_parent))[..] else { return None };
    let referenced = key.parent_columns.iter().map(|name| parent.column(name).map(|column| column.id));
    referenced.eq(parent.primary_key()?.parts.iter().map(|part| Some(part.column))).then_some(key)
}

/// The alias or name under which a statement has `table`, if `factor` is that table.
fn shown_as<'s>(factor: &'s TableFactor, table: &Table) -> Option<&'s str> {
    let TableFactor::Table { name: written, alias, .. } = factor else { return None };
    let (database, own) = name(written);
    let shown = alias.as_ref().map(|alias| &alias.name).or_else(|| written.0.last()?.as_ident())?;
    (own == table.name && (database.is_none() || database == table.database)).then_some(&shown.value)
}

struct Family<'a> {
    child: &'a Table,
    key: &'a ForeignKey,
    /// What the statement calls the parent.
    outer: &'a str,
}

impl Family<'_> {
    fn in_joins(&self, from: &TableWithJoins) -> usize {
        use JoinOperator::{Inner, Join, Left, LeftOuter};
        let mut count = 0;
        for join in &from.joins {
            let (Join(on) | Inner(on) | Left(on) | LeftOuter(on)) = &join.join_operator else { return 0 };
            if let (Some(inner), JoinConstraint::On(on)) = (shown_as(&join.relation, self.child), on) {
                count += usize::from(self.follows_key(on, inner));
            }
        }
        count
    }

    /// Only subqueries of the outermost condition count: a deeper one might mean another table by the parent's names.
    fn in_condition(&self, condition: &Expr) -> usize {
        match condition {
            Expr::Nested(inner) | Expr::UnaryOp { expr: inner, .. } => self.in_condition(inner),
            Expr::BinaryOp { left, right, .. } => self.in_condition(left) + self.in_condition(right),
            Expr::Exists { subquery, .. } | Expr::Subquery(subquery) => {
                let by_key = |(select, inner): (&Select, &str)| {
                    select.selection.as_ref().is_some_and(|it| self.follows_key(it, inner))
                };
                usize::from(self.of_child(subquery).is_some_and(by_key))
            }
            // A NULL that SET NULL leaves would change the result for all other rows.
            Expr::InSubquery { expr, subquery, .. }
                if self.key.on_delete == ReferentialAction::Cascade && self.key.columns.len() == 1 =>
            {
                let Some((select, inner)) = self.of_child(subquery) else { return 0 };
                let [SelectItem::UnnamedExpr(selected)] = select.projection.as_slice() else { return 0 };
                usize::from(self.is_pair(0, column_of(selected, inner), column_of(expr, self.outer)))
            }
            _ => 0,
        }
    }

    /// A query of the child alone, and what it calls that.
    fn of_child<'q>(&self, query: &'q Query) -> Option<(&'q Select, &'q str)> {
        let select = plain_select(query).filter(|_| query.order_by.is_none())?;
        let [from] = select.from.as_slice() else { return None };
        let inner = shown_as(&from.relation, self.child)?;
        (from.joins.is_empty() && !inner.eq_ignore_ascii_case(self.outer)).then_some((select, inner))
    }

    /// Whether a condition demands that each column of the foreign key equals the parent's.
    fn follows_key(&self, condition: &Expr, inner: &str) -> bool {
        let equates = |at: usize, own: &Expr, theirs: &Expr| {
            // A bare name means the child's column, if that has one.
            let is_hidden = matches!(theirs, Expr::Identifier(bare) if self.child.column(&bare.value).is_some());
            !is_hidden && self.is_pair(at, column_of(own, inner), column_of(theirs, self.outer))
        };
        (0..self.key.columns.len()).all(|at| {
            conjuncts(condition).into_iter().any(|part| {
                matches!(part, Expr::BinaryOp { left, op: BinaryOperator::Eq, right } if equates(at, left, right) || equates(at, right, left))
            })
        })
    }

    fn is_pair(&self, at: usize, own: Option<&str>, theirs: Option<&str>) -> bool {
        own.and_then(|name| self.child.column(name)).is_some_and(|column| column.id == self.key.columns[at])
            && theirs.is_some_and(|name| name.eq_ignore_ascii_case(&self.key.parent_columns[at]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::model::{Catalog, Settings};

    #[test]
    fn a_read_counts_only_if_it_follows_the_foreign_key() {
        for (action, sql, expected) in [
            ("CASCADE", "FROM p WHERE n > 1 AND NOT EXISTS (SELECT 1 FROM c WHERE c.p = p.id AND c.n)", 1),
            ("CASCADE", "FROM p WHERE (SELECT COUNT(*) FROM c x WHERE p.id = x.p) = 0", 1),
            ("CASCADE", "FROM p WHERE id NOT IN (SELECT p FROM c WHERE n = 1)", 1),
            ("SET NULL", "o FROM p o LEFT JOIN c ON c.p = o.id WHERE c.id IS NULL", 1),
            ("SET NULL", "FROM p WHERE id NOT IN (SELECT p FROM c WHERE n = 1)", 0),
            ("CASCADE", "FROM p WHERE EXISTS (SELECT 1 FROM c WHERE p = id)", 0),
            ("CASCADE", "FROM p WHERE EXISTS (SELECT 1 FROM c p WHERE p.p = p.id)", 0),
            ("CASCADE", "FROM p WHERE EXISTS (SELECT 1 FROM c WHERE c.p = p.id OR c.n)", 0),
            ("CASCADE", "FROM p WHERE n IN (SELECT p FROM c)", 0),
            ("CASCADE", "FROM p WHERE id IN (SELECT MAX(p) FROM c)", 0),
            ("CASCADE", "p FROM p JOIN c ON c.n = p.id", 0),
            ("CASCADE, FOREIGN KEY (n) REFERENCES p (id) ON DELETE CASCADE", "p FROM p JOIN c ON c.p = p.id", 0),
        ] {
            let tables = format!(
                "CREATE TABLE d.p (id INT PRIMARY KEY, n INT);
                 CREATE TABLE d.c (id INT PRIMARY KEY, p INT, n INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE {action});"
            );
            let catalog = Catalog::from_dump(&tables, Settings::of("10.11.19".parse().unwrap()));
            let [parent, child] = ["p", "c"].map(|name| catalog.table(Some("d"), name).table().unwrap());
            assert_eq!(reads_of_own_children(&format!("DELETE {sql}"), parent, child), expected, "{action}: {sql}");
        }
    }
}
