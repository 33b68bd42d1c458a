//! The one reading of a row change: its tables, its targets, its assignments and its conditions.

use std::ops::ControlFlow;

use sqlparser::ast::{
    Assignment, BinaryOperator, Expr, FromTable, JoinConstraint, JoinOperator, OrderByExpr, OrderByKind, Query, Select,
    SetExpr, Statement, TableFactor, TableObject, TableWithJoins, visit_expressions_mut,
};

use super::depth::shallow_tree;
use super::parser::{Name, name, targets};
use super::precedence::MariaDb;
use super::respelled::respelled;
use crate::sql::Dialect;

/// Says whether a table has a column, as far as the caller knows the schema.
pub(crate) type HasColumn<'a> = &'a dyn Fn(&Name, &str) -> bool;

/// A table as one place of a statement has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) name: Name,
    /// The alias or name that qualifies the table's columns; `None` where it is the only table.
    pub(crate) shown: Option<String>,
}

/// One table or subquery of a FROM list.
#[derive(Clone, Copy)]
pub(super) struct Joined<'t> {
    pub(super) factor: &'t TableFactor,
    /// The ON or USING of the join whose right side is just this.
    pub(super) on: Option<&'t JoinConstraint>,
}

impl<'t> Joined<'t> {
    pub(super) fn table(&self) -> Option<Name> {
        if let TableFactor::Table { name: table, .. } = self.factor { Some(name(table)) } else { None }
    }

    /// The alias or name that qualifies its columns.
    pub(super) fn alias_or_name(&self) -> Option<&'t str> {
        match self.factor {
            TableFactor::Table { alias: Some(alias), .. } | TableFactor::Derived { alias: Some(alias), .. } => {
                Some(&alias.name.value)
            }
            TableFactor::Table { name, .. } => Some(&name.0.last()?.as_ident()?.value),
            _ => None,
        }
    }
}

/// A FROM list, flat. sqlparser nests `a JOIN b JOIN c`.
#[derive(Default)]
pub(super) struct FromList<'t> {
    pub(super) all: Vec<Joined<'t>>,
    /// The ON or USING of each join.
    pub(super) constraints: Vec<&'t JoinConstraint>,
    pub(super) has_left_join: bool,
    /// A RIGHT JOIN can give rows that have no row of the first table.
    pub(super) has_right_join: bool,
    pub(super) has_unknown_join: bool,
}

impl<'t> FromList<'t> {
    pub(super) fn of(list: &'t [TableWithJoins]) -> Self {
        let mut flat = Self::default();
        list.iter().for_each(|table| flat.add_joins(table));
        flat
    }

    fn add_joins(&mut self, table: &'t TableWithJoins) {
        use JoinOperator as J;
        self.add(&table.relation, None);
        for join in &table.joins {
            let on = match &join.join_operator {
                J::Join(on) | J::Inner(on) | J::CrossJoin(on) | J::StraightJoin(on) => Some(on),
                J::Left(on) | J::LeftOuter(on) => {
                    self.has_left_join = true;
                    Some(on)
                }
                J::Right(on) | J::RightOuter(on) => {
                    self.has_right_join = true;
                    Some(on)
                }
                _ => None,
            };
            self.has_unknown_join |= on.is_none();
            self.constraints.extend(on);
            self.add(&join.relation, on);
        }
    }

    fn add(&mut self, factor: &'t TableFactor, on: Option<&'t JoinConstraint>) {
        match factor {
            TableFactor::NestedJoin { table_with_joins, alias: None } => self.add_joins(table_with_joins),
            _ => self.all.push(Joined { factor, on }),
        }
    }

    pub(super) fn has_only_tables(&self) -> bool {
        self.all.iter().all(|joined| joined.table().is_some())
    }

    /// The table that the list calls `shown`; `None` unless there is exactly one.
    pub(super) fn table_called(&self, shown: &str, dialect: Dialect) -> Option<Target> {
        let is_it =
            |joined: &&Joined<'_>| joined.alias_or_name().is_some_and(|it| dialect.fold(it) == dialect.fold(shown));
        let [only] = Vec::from_iter(self.all.iter().filter(is_it))[..] else { return None };
        Some(Target {
            name: only.table()?,
            shown: only.alias_or_name().filter(|_| self.all.len() > 1).map(str::to_owned),
        })
    }

    /// The conditions that a row of `joined` must meet to have any effect on the result. `condition` is the WHERE.
    pub(super) fn demands_on(&self, joined: &Joined<'t>, condition: Option<&'t Expr>) -> Vec<&'t Expr> {
        let on = match joined.on {
            Some(JoinConstraint::On(on)) if !self.has_right_join => Some(on),
            _ => None,
        };
        on.into_iter().chain(condition).flat_map(conjuncts).collect()
    }
}

/// The conditions that AND joins.
pub(super) fn conjuncts(condition: &Expr) -> Vec<&Expr> {
    let (mut found, mut waiting) = (Vec::new(), vec![condition]);
    while let Some(part) = waiting.pop() {
        match part {
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => waiting.extend([&**right, left]),
            Expr::Nested(inner) => waiting.push(inner),
            other => found.push(other),
        }
    }
    found
}

/// The two sides of each `a = b` among these conditions, both ways round.
pub(super) fn equalities<'e>(conditions: &[&'e Expr]) -> Vec<(&'e Expr, &'e Expr)> {
    let mut sides = Vec::new();
    for condition in conditions {
        if let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = condition {
            sides.extend([(&**left, &**right), (&**right, &**left)]);
        }
    }
    sides
}

/// An INSERT, REPLACE, UPDATE or DELETE, as the server reads it.
pub(super) struct Tree {
    pub(super) statement: Statement,
    pub(super) dialect: Dialect,
}

impl Tree {
    /// `None` where sqlparser does not know all of the statement.
    pub(super) fn read(sql: &str, dialect: Dialect) -> Option<Self> {
        let statements = shallow_tree(&MariaDb(dialect), &respelled(sql, dialect), |parser| parser.parse_statements())?;
        let [mut statement] = statements.try_into().ok()?;
        // `INSERT INTO t (SELECT ..)`
        if let Statement::Insert(insert) = &mut statement
            && let Some(source) = &mut insert.source
            && let Query { with: None, order_by: None, limit_clause: None, fetch: None, body, .. } = &**source
            && let SetExpr::Query(inner) = &**body
        {
            *source = inner.clone();
        }
        Some(Self { statement, dialect })
    }

    /// The query of an INSERT that does not list its rows.
    pub(super) fn query(&self) -> Option<&Query> {
        let Statement::Insert(insert) = &self.statement else { return None };
        insert.source.as_deref().filter(|source| !matches!(*source.body, SetExpr::Values(_)))
    }

    pub(super) fn select(&self) -> Option<&Select> {
        self.query()?.body.as_select()
    }

    /// The tables in which the statement finds its rows.
    pub(super) fn tables(&self) -> FromList<'_> {
        FromList::of(match &self.statement {
            Statement::Update(update) => std::slice::from_ref(&update.table),
            Statement::Delete(delete) => delete.using.as_deref().unwrap_or(listed_tables(&delete.from)),
            _ => self.select().map_or(&[], |select| &select.from),
        })
    }

    pub(super) fn condition(&self) -> Option<&Expr> {
        match &self.statement {
            Statement::Update(update) => update.selection.as_ref(),
            Statement::Delete(delete) => delete.selection.as_ref(),
            _ => self.select()?.selection.as_ref(),
        }
    }

    /// What follows SET in an UPDATE.
    pub(super) fn assignments(&self) -> &[Assignment] {
        if let Statement::Update(update) = &self.statement { &update.assignments } else { &[] }
    }

    pub(super) fn order(&self) -> &[OrderByExpr] {
        match (&self.statement, self.query().and_then(|query| Some(&query.order_by.as_ref()?.kind))) {
            (Statement::Update(update), _) => &update.order_by,
            (Statement::Delete(delete), _) => &delete.order_by,
            (_, Some(OrderByKind::Expressions(order))) => order,
            _ => &[],
        }
    }

    /// The tables whose rows change, each once for each of its aliases. `None` where the statement does not show which they are.
    pub(super) fn targets(&self, has_column: HasColumn<'_>) -> Option<Vec<Target>> {
        let tables = self.tables();
        let only = if let [only] = tables.all[..] { only.alias_or_name() } else { None }.map(str::to_owned);
        // The server rejects a bare column that several of the tables have.
        let owner = |column: &str| {
            let has_it = |joined: &&Joined<'_>| joined.table().is_some_and(|table| has_column(&table, column));
            tables.all.iter().find(has_it)?.alias_or_name().map(str::to_owned)
        };
        let names: Vec<Option<String>> = match &self.statement {
            Statement::Insert(insert) => {
                let TableObject::TableName(table) = &insert.table else { return None };
                return Some(vec![Target { name: name(table), shown: None }]);
            }
            _ if only.is_some() => vec![only],
            Statement::Delete(delete) if delete.using.is_some() => FromList::of(listed_tables(&delete.from))
                .all
                .iter()
                .map(|table| table.alias_or_name().map(str::to_owned))
                .collect(),
            Statement::Delete(delete) => delete.tables.iter().map(|table| Some(name(table).1)).collect(),
            _ => {
                let sets = self.assignments().iter().flat_map(targets).map(name);
                sets.map(|(of, column)| of.or_else(|| owner(&column))).collect()
            }
        };
        let mut found = Vec::new();
        for shown in names {
            let target = tables.table_called(&shown?, self.dialect)?;
            if !found.contains(&target) {
                found.push(target);
            }
        }
        (!found.is_empty()).then_some(found)
    }
}

fn listed_tables(from: &FromTable) -> &[TableWithJoins] {
    let (FromTable::WithFromKeyword(list) | FromTable::WithoutKeyword(list)) = from;
    list
}

/// An expression as it is read here, with parentheses around each part. A server must give both the same value.
pub fn bracketed(expression: &str, dialect: Dialect) -> Option<String> {
    let mut read = shallow_tree(&MariaDb(dialect), &respelled(expression, dialect), |parser| parser.parse_expr())?;
    let _ = visit_expressions_mut(&mut read, |part| {
        *part = Expr::Nested(Box::new(part.clone()));
        ControlFlow::<()>::Continue(())
    });
    Some(read.to_string())
}
