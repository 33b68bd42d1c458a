//! The list of DELETEs that read a table into which they cascade, and may run in chunks all the same: each row looks only
//! at its own children, which no other row's cascade touches.
//!
//! No trigger and no second foreign key may reach that table. The callers see to that.

use sqlparser::ast::{Expr, InTarget, Query, Select, SelectItem};

use super::parser::column_of;
use super::self_reads::plain_select;
use super::tree::{FromList, Joined, Tree, conjuncts, equalities};
use crate::ddl::ast::ReferentialAction;
use crate::ddl::model::{ForeignKey, Table, same_name};
use crate::sql::Dialect;

/// In how many places a DELETE reads `child` only by its foreign key to the row of `parent` that is judged.
pub(crate) fn reads_of_own_children(sql: &str, dialect: Dialect, parent: &Table, child: &Table) -> usize {
    let count = || {
        let tree = Tree::read(sql, dialect)?;
        let (tables, condition) = (tree.tables(), tree.condition());
        let outer = tables.all.iter().find_map(|joined| shown_as(joined, parent))?;
        let family = Family { child, key: only_cascade(parent, child)?, outer };
        let is_joined_by_key = |joined: &&Joined<'_>| {
            shown_as(joined, child)
                .is_some_and(|inner| family.follows_key(&tables.demands_on(joined, condition), inner))
        };
        Some(
            tables.all.iter().filter(is_joined_by_key).count() + condition.map_or(0, |it| family.count_child_reads(it)),
        )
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

/// The alias or name under which a statement has `table`, if `joined` is that table.
fn shown_as<'s>(joined: &Joined<'s>, table: &Table) -> Option<&'s str> {
    let (database, own) = joined.table()?;
    joined.alias_or_name().filter(|_| own == table.name && (database.is_none() || database == table.database))
}

struct Family<'a> {
    child: &'a Table,
    key: &'a ForeignKey,
    /// What the statement calls the parent.
    outer: &'a str,
}

impl Family<'_> {
    /// Only subqueries of the outermost condition count: a deeper one might mean another table by the parent's names.
    fn count_child_reads(&self, condition: &Expr) -> usize {
        match condition {
            Expr::Nested(inner) | Expr::UnaryOp { expr: inner, .. } => self.count_child_reads(inner),
            Expr::BinaryOp { left, right, .. } => self.count_child_reads(left) + self.count_child_reads(right),
            Expr::Exists { subquery, .. } | Expr::Subquery(subquery) => {
                let by_key = |(select, inner): (&Select, &str)| {
                    select.selection.as_ref().is_some_and(|it| self.follows_key(&conjuncts(it), inner))
                };
                usize::from(self.select_on_child(subquery).is_some_and(by_key))
            }
            // A NULL that SET NULL leaves would change the result for all other rows.
            Expr::In { expr, target: InTarget::Subquery(subquery), .. }
                if self.key.on_delete == ReferentialAction::Cascade && self.key.columns.len() == 1 =>
            {
                let Some((select, inner)) = self.select_on_child(subquery) else { return 0 };
                let [SelectItem::UnnamedExpr(selected)] = select.projection.as_slice() else { return 0 };
                usize::from(self.is_pair(0, column_of(selected, inner), column_of(expr, self.outer)))
            }
            _ => 0,
        }
    }

    /// A query of the child alone, and what it calls that.
    fn select_on_child<'q>(&self, query: &'q Query) -> Option<(&'q Select, &'q str)> {
        let select = plain_select(query).filter(|_| query.order_by.is_none())?;
        let [only] = FromList::of(&select.from).all[..] else { return None };
        let inner = shown_as(&only, self.child)?;
        (!inner.eq_ignore_ascii_case(self.outer)).then_some((select, inner))
    }

    /// Whether these conditions demand that each column of the foreign key equals the parent's.
    fn follows_key(&self, conditions: &[&Expr], inner: &str) -> bool {
        let equates = |at: usize, own: &Expr, theirs: &Expr| {
            // A bare name means the child's column, if that has one.
            let is_hidden = matches!(theirs, Expr::Identifier(bare) if self.child.column(&bare.value).is_some());
            !is_hidden && self.is_pair(at, column_of(own, inner), column_of(theirs, self.outer))
        };
        let sides = equalities(conditions);
        (0..self.key.columns.len()).all(|at| sides.iter().any(|(own, theirs)| equates(at, own, theirs)))
    }

    fn is_pair(&self, at: usize, own: Option<&str>, theirs: Option<&str>) -> bool {
        own.and_then(|name| self.child.column(name)).is_some_and(|column| column.id == self.key.columns[at])
            && theirs.is_some_and(|name| same_name(name, &self.key.parent_columns[at]))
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
            ("CASCADE", "FROM p USING c, p WHERE c.p = p.id && c.n = 1", 1),
            ("CASCADE", "p FROM p JOIN c ON c.p = p.id AND c.n = 1 || c.n = p.id", 0),
            ("CASCADE", "p FROM p JOIN c ON c.p = p.id AND c.n = 1 XOR c.n = p.id", 0),
            ("CASCADE", "p FROM p JOIN c ON c.p = p.id AND BINARY c.n = 1 OR c.n = p.id", 0),
            ("CASCADE, FOREIGN KEY (n) REFERENCES p (id) ON DELETE CASCADE", "p FROM p JOIN c ON c.p = p.id", 0),
        ] {
            let tables = format!(
                "CREATE TABLE d.p (id INT PRIMARY KEY, n INT);
                 CREATE TABLE d.c (id INT PRIMARY KEY, p INT, n INT, FOREIGN KEY (p) REFERENCES p (id) ON DELETE {action});"
            );
            let catalog = Catalog::from_dump(&tables, Settings::of("10.11.19".parse().unwrap()));
            let [parent, child] = ["p", "c"].map(|name| catalog.table(Some("d"), name).table().unwrap());
            let reads = reads_of_own_children(&format!("DELETE {sql}"), catalog.settings.dialect, parent, child);
            assert_eq!(reads, expected, "{action}: {sql}");
        }
    }
}
