//! The list of expressions and subqueries that give a row the same value in a chunk as in the whole statement.
//!
//! The walk says no to whatever it does not name, and takes each struct apart without `..` where a further field could hold SQL.
//! So a new release of sqlparser cannot widen the list. On its way it notes which columns are read.

use sqlparser::ast::{
    self, BinaryOperator as Op, CastKind, Distinct, Expr, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArgumentList, FunctionArguments, GroupByExpr, Ident, InTarget, JoinConstraint, OnInsert, OrderByExpr,
    OrderByKind, Query, SearchModifier, Select, SelectFlavor, SelectItem, SetExpr, Statement, TableFactor,
    UnaryOperator,
};

use super::parser::{Name, name};
use super::tree::{FromList, HasColumn, Joined, Tree, conjuncts};
use crate::ddl::model::same_name;
use crate::sql::Function;

/// Why a statement cannot run in chunks, as a fragment of a message.
pub(crate) type WhyNotDivisible = &'static str;
type Checked = Result<(), WhyNotDivisible>;

pub(super) const UNKNOWN_CONSTRUCT: WhyNotDivisible =
    "it has a clause or an operator that is not known to give the same rows in chunks";
pub(super) const GROUPS_ROWS: WhyNotDivisible = "its query makes one row of several (GROUP BY, DISTINCT, UNION or an aggregate). \
                                            Write it once for each range of keys";
pub(super) const HOLDS_QUERY: WhyNotDivisible = "a query stands among its tables. Write `SET a = (SELECT ..) WHERE EXISTS (..)`, or put the rows of that query \
                            into a table first";
const CALLS_UNSAFE_FUNCTION: WhyNotDivisible =
    "it calls a function that is not built in, or whose value depends on the rows before";
const NONDETERMINISTIC_SUBQUERY: WhyNotDivisible = "each chunk would compute its subquery anew, and could get other rows (RAND(), or LIMIT without \
                                ORDER BY). Put the rows of that query into a table first";

/// A column that a statement reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Read {
    pub(super) table: Name,
    /// `None` for all columns, as with `*` and NATURAL.
    pub(super) column: Option<String>,
    /// It is read in the row of the chunks' table that the statement is at, and in no other.
    pub(super) is_of_own_row: bool,
    /// The position of the assignment whose value reads it.
    pub(super) assignment: Option<usize>,
    /// It is read by MATCH, whose relevance depends on all rows of the table.
    pub(super) is_ranked: bool,
}

/// What the walk has found in a statement that is on the list.
#[derive(Default)]
pub(super) struct Found {
    pub(super) reads: Vec<Read>,
    /// The statement numbers its rows from a sequence.
    pub(super) numbers_rows: bool,
    /// The server may turn a subquery of the condition into a join.
    pub(super) has_semi_join: bool,
}

/// Checks all expressions of a statement whose chunks follow the table that it calls `own`.
pub(super) fn check(tree: &Tree, own: &str, has_column: HasColumn<'_>) -> Result<Found, WhyNotDivisible> {
    let mut walk = Walk {
        tree,
        own,
        has_column,
        scopes: Vec::new(),
        place: StatementPart::Condition,
        assignment: None,
        depths: Vec::new(),
        found: Found::default(),
    };
    match tree.query() {
        Some(query) => walk.query(query)?,
        None => walk.update_or_delete()?,
    }
    if let Statement::Insert(ast::Insert { on: Some(on), .. }) = &tree.statement {
        let OnInsert::DuplicateKeyUpdate(assignments) = on else { return Err(UNKNOWN_CONSTRUCT) };
        (walk.scopes, walk.place) = (vec![tree.tables().all], StatementPart::Value);
        walk.all_exprs(assignments.iter().map(|assignment| &assignment.value))?;
    }
    Ok(walk.found)
}

/// What an expression is a part of.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StatementPart {
    /// A value that is stored. The server computes it for each row, with its scalar subqueries.
    Value,
    Condition,
    /// A query of many rows, which the server may compute once for the whole statement.
    SetOfRows,
}

struct Walk<'t> {
    tree: &'t Tree,
    own: &'t str,
    has_column: HasColumn<'t>,
    /// The tables of the statement, and then those of each subquery that the walk is in.
    scopes: Vec<Vec<Joined<'t>>>,
    place: StatementPart,
    assignment: Option<usize>,
    /// The scope of each column that was met.
    depths: Vec<usize>,
    found: Found,
}

impl<'t> Walk<'t> {
    fn update_or_delete(&mut self) -> Checked {
        self.enter(self.tree.tables())?;
        self.condition(self.tree.condition())?;
        for (at, assignment) in self.tree.assignments().iter().enumerate() {
            self.assignment = Some(at);
            self.within(StatementPart::Value, |walk| walk.expr(&assignment.value))?;
        }
        Ok(())
    }

    fn within(&mut self, place: StatementPart, walk: impl FnOnce(&mut Self) -> Checked) -> Checked {
        let outer = std::mem::replace(&mut self.place, place);
        walk(self)?;
        self.place = outer;
        Ok(())
    }

    fn is_in_subquery(&self) -> bool {
        self.scopes.len() > 1
    }

    /// Opens the scope of a FROM list.
    fn enter(&mut self, tables: FromList<'t>) -> Checked {
        if tables.has_unknown_join {
            return Err(UNKNOWN_CONSTRUCT);
        }
        self.scopes.push(Vec::new());
        tables.all.iter().try_for_each(|joined| self.factor(joined.factor))?;
        self.scopes.pop();
        self.scopes.push(tables.all.clone());
        for joined in tables.all {
            if let TableFactor::JsonTable { json_expr, .. } = joined.factor {
                self.expr(json_expr)?;
            }
        }
        for constraint in tables.constraints {
            match constraint {
                JoinConstraint::On(on) => self.expr(on)?,
                JoinConstraint::Using(columns) => {
                    columns.iter().for_each(|it| self.note_column_read(None, Some(&name(it).1), false))
                }
                JoinConstraint::Natural => self.note_column_read(None, None, false),
                JoinConstraint::None => {}
                JoinConstraint::UsingAlias(..) => return Err(UNKNOWN_CONSTRUCT),
            }
        }
        Ok(())
    }

    fn factor(&mut self, factor: &'t TableFactor) -> Checked {
        match factor {
            TableFactor::Table {
                name: _,
                alias: _,
                partitions: _,
                index_directives: _,
                inheritance: None,
                with_hints,
                args: None,
                version: None,
                with_ordinality: false,
                json_path: None,
                sample: None,
            } if with_hints.is_empty() => Ok(()),
            TableFactor::Derived { subquery, alias: _, lateral: false, sample: None } => {
                self.within(StatementPart::SetOfRows, |walk| walk.query(subquery))
            }
            // Its argument is checked once the tables before it are in scope.
            TableFactor::JsonTable { json_expr: _, json_path: _, columns: _, alias: _ } => Ok(()),
            _ => Err(UNKNOWN_CONSTRUCT),
        }
    }

    fn condition(&mut self, condition: Option<&'t Expr>) -> Checked {
        for part in condition.into_iter().flat_map(conjuncts) {
            match part {
                // As a filter this finds a row by its own words alone.
                Expr::MatchAgainst { columns, opt_search_modifier: Some(SearchModifier::InBooleanMode), .. } => {
                    self.note_matched(columns, false);
                }
                _ => self.expr(part)?,
            }
        }
        Ok(())
    }

    fn query(&mut self, query: &'t Query) -> Checked {
        let Query {
            with,
            body,
            order_by,
            limit_clause,
            fetch,
            locks: _,
            pipe_operators,
            for_clause: None,
            settings: None,
            format_clause: None,
        } = query
        else {
            return Err(UNKNOWN_CONSTRUCT);
        };
        let order: &[OrderByExpr] = match order_by.as_ref().map(|order| &order.kind) {
            None => &[],
            Some(OrderByKind::Expressions(order)) => order,
            Some(_) => return Err(UNKNOWN_CONSTRUCT),
        };
        if with.is_some() {
            return Err(HOLDS_QUERY);
        }
        if !pipe_operators.is_empty() {
            return Err(UNKNOWN_CONSTRUCT);
        }
        if self.place == StatementPart::SetOfRows && order.is_empty() && (limit_clause.is_some() || fetch.is_some()) {
            return Err(NONDETERMINISTIC_SUBQUERY);
        }
        self.rows(body, order)
    }

    fn rows(&mut self, body: &'t SetExpr, order: &'t [OrderByExpr]) -> Checked {
        match body {
            SetExpr::Select(select) => return self.select(select, order),
            SetExpr::Query(query) => self.query(query)?,
            SetExpr::SetOperation { left, right, op: _, set_quantifier: _ } => {
                self.rows(left, &[])?;
                self.rows(right, &[])?;
            }
            SetExpr::Values(values) => values.rows.iter().try_for_each(|row| self.all_exprs(row.iter()))?,
            _ => return Err(UNKNOWN_CONSTRUCT),
        }
        self.within(StatementPart::SetOfRows, |walk| walk.all_exprs(order.iter().map(|by| &by.expr)))
    }

    fn select(&mut self, select: &'t Select, order: &'t [OrderByExpr]) -> Checked {
        let Select {
            projection,
            from,
            selection,
            having,
            group_by: GroupByExpr::Expressions(groups, rollup),
            distinct: None | Some(Distinct::All | Distinct::Distinct),
            select_token: _,
            select_modifiers: _,
            optimizer_hints: _,
            top_before_distinct: _,
            window_before_qualify: _,
            lateral_views,
            connect_by,
            cluster_by,
            distribute_by,
            sort_by,
            named_window,
            top: None,
            exclude: None,
            into: None,
            prewhere: None,
            qualify: None,
            value_table_mode: None,
            flavor: SelectFlavor::Standard,
        } = select
        else {
            return Err(UNKNOWN_CONSTRUCT);
        };
        let others = [rollup.len(), lateral_views.len(), connect_by.len(), cluster_by.len(), distribute_by.len()];
        if others != [0; 5] || !sort_by.is_empty() || !named_window.is_empty() {
            return Err(UNKNOWN_CONSTRUCT);
        }
        self.enter(FromList::of(from))?;
        self.condition(selection.as_ref())?;
        let place = if self.is_in_subquery() { self.place } else { StatementPart::Value };
        self.within(place, |walk| projection.iter().try_for_each(|item| walk.selected(item)))?;
        self.all_exprs(groups.iter().chain(having).chain(order.iter().map(|by| &by.expr)))?;
        self.scopes.pop();
        Ok(())
    }

    fn selected(&mut self, item: &'t SelectItem) -> Checked {
        match item {
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, alias: _ } => self.expr(expr),
            SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..) => {
                self.note_column_read(None, None, false);
                Ok(())
            }
            _ => Err(UNKNOWN_CONSTRUCT),
        }
    }

    fn all_exprs(&mut self, list: impl IntoIterator<Item = &'t Expr>) -> Checked {
        list.into_iter().try_for_each(|expr| self.expr(expr))
    }

    fn expr(&mut self, expr: &'t Expr) -> Checked {
        match expr {
            Expr::Value(_) | Expr::TypedString(_) => {}
            Expr::Identifier(column) => self.note_column_read(None, Some(&column.value), false),
            Expr::CompoundIdentifier(parts) => match parts.as_slice() {
                [of, column] | [_, of, column] => self.note_column_read(Some(&of.value), Some(&column.value), false),
                _ => return Err(UNKNOWN_CONSTRUCT),
            },
            Expr::MatchAgainst { columns, match_value: _, opt_search_modifier: _ } => self.note_matched(columns, true),
            Expr::Nested(expr)
            | Expr::IsNull(expr)
            | Expr::IsNotNull(expr)
            | Expr::IsTrue(expr)
            | Expr::IsNotTrue(expr)
            | Expr::IsFalse(expr)
            | Expr::IsNotFalse(expr)
            | Expr::IsUnknown(expr)
            | Expr::IsNotUnknown(expr)
            | Expr::Collate { expr, collation: _ }
            | Expr::Prefixed { value: expr, prefix: _ }
            | Expr::Cast { expr, kind: CastKind::Cast, data_type: _, format: None }
            | Expr::Convert { expr, is_try: false, data_type: _, charset: _, target_before_value: false, styles: _ }
            | Expr::Extract { expr, field: _, syntax: _ }
            | Expr::Ceil { expr, field: _ }
            | Expr::Floor { expr, field: _ }
            | Expr::Interval(ast::Interval { value: expr, .. })
            | Expr::UnaryOp {
                expr,
                op: UnaryOperator::Not | UnaryOperator::Minus | UnaryOperator::Plus | UnaryOperator::BitwiseNot,
            } => self.expr(expr)?,
            Expr::BinaryOp { left, op, right } if is_pure(op) => self.all_exprs([&**right, left])?,
            Expr::AnyOp { left, right, compare_op: _, is_some: _ } | Expr::AllOp { left, right, compare_op: _ } => {
                let Expr::Subquery(subquery) = &**right else { return Err(UNKNOWN_CONSTRUCT) };
                self.expr(left)?;
                self.set_of_rows(subquery)?;
            }
            Expr::RLike { expr, pattern: other, negated: _, regexp: _ } | Expr::Position { expr, r#in: other } => {
                self.all_exprs([&**expr, other])?;
            }
            Expr::Like { expr, pattern, escape_char, negated: _, any: false } => {
                self.all_exprs([&**expr, pattern].into_iter().chain(escape_char.as_deref()))?;
            }
            Expr::Between { expr, low, high, negated: _ } => self.all_exprs([&**expr, low, high])?,
            Expr::In { expr, target: InTarget::List(list), negated: _, global: false } => {
                self.all_exprs(list.iter().chain([&**expr]))?
            }
            Expr::Tuple(list) => self.all_exprs(list)?,
            Expr::Substring { expr, substring_from, substring_for, special: _, shorthand: _ } => {
                self.all_exprs(
                    [Some(&**expr), substring_from.as_deref(), substring_for.as_deref()].into_iter().flatten(),
                )?;
            }
            Expr::Trim { expr, trim_what, trim_where: _, trim_characters: None } => {
                self.all_exprs(trim_what.as_deref().into_iter().chain([&**expr]))?;
            }
            Expr::Case { operand, conditions, else_result, case_token: _, end_token: _ } => {
                let branches = conditions.iter().flat_map(|when| [&when.condition, &when.result]);
                self.all_exprs(branches.chain(operand.as_deref()).chain(else_result.as_deref()))?;
            }
            Expr::Function(function) => self.call(function)?,
            Expr::Subquery(subquery) => self.query(subquery)?,
            Expr::Exists { subquery, negated: _ } => {
                self.found.has_semi_join |= self.place == StatementPart::Condition;
                self.within(StatementPart::Condition, |walk| walk.query(subquery))?;
            }
            Expr::In { expr, target: InTarget::Subquery(subquery), negated: _, global: false } => {
                self.expr(expr)?;
                self.set_of_rows(subquery)?;
            }
            _ => return Err(UNKNOWN_CONSTRUCT),
        }
        Ok(())
    }

    fn set_of_rows(&mut self, subquery: &'t Query) -> Checked {
        self.found.has_semi_join |= self.place == StatementPart::Condition;
        self.within(StatementPart::SetOfRows, |walk| walk.query(subquery))
    }

    fn call(&mut self, function: &'t ast::Function) -> Checked {
        let ast::Function {
            name,
            args,
            within_group,
            parameters: FunctionArguments::None,
            uses_odbc_syntax: false,
            filter: None,
            null_treatment: None,
            over: None,
        } = function
        else {
            return Err(CALLS_UNSAFE_FUNCTION);
        };
        let [part] = name.0.as_slice() else { return Err(CALLS_UNSAFE_FUNCTION) };
        let Some(Ident { value: name, quote_style: None, .. }) = part.as_ident().filter(|_| within_group.is_empty())
        else {
            return Err(CALLS_UNSAFE_FUNCTION);
        };
        let met = self.depths.len();
        let has_arguments = self.arguments(args)?;
        let name = name.to_ascii_lowercase();
        match name.as_str() {
            // A seeded RAND(5) would restart its sequence in each chunk.
            "rand" | "last_insert_id" if has_arguments => Err(CALLS_UNSAFE_FUNCTION),
            "last_insert_id" if self.tree.query().is_some() => Err(CALLS_UNSAFE_FUNCTION),
            "found_rows" | "lastval" | "setval" => Err(CALLS_UNSAFE_FUNCTION),
            name if name.starts_with("wsrep_") => Err(CALLS_UNSAFE_FUNCTION),
            // The run keeps the last two as they were before the statement.
            "default" | "row" | "value" | "values" | "last_insert_id" | "row_count" => Ok(()),
            name if Function::Aggregate.applies_to(name) => {
                // An aggregate of the outer query's columns alone belongs to that query, wherever it stands.
                let is_of_outer = self.depths[met..].iter().max() == Some(&0);
                if self.is_in_subquery() && !is_of_outer { Ok(()) } else { Err(GROUPS_ROWS) }
            }
            name if Function::Clock.applies_to(name) || Function::OfTheRun.applies_to(name) => Ok(()),
            name if Function::Volatile.applies_to(name) => {
                self.found.numbers_rows |= name == "nextval";
                if self.is_in_subquery() && self.place != StatementPart::Value {
                    Err(NONDETERMINISTIC_SUBQUERY)
                } else {
                    Ok(())
                }
            }
            name if Function::OneValue.applies_to(name) => Ok(()),
            _ => Err(CALLS_UNSAFE_FUNCTION),
        }
    }

    /// Returns whether there are any.
    fn arguments(&mut self, arguments: &'t FunctionArguments) -> Result<bool, WhyNotDivisible> {
        let FunctionArgumentList { args, clauses, duplicate_treatment: _ } = match arguments {
            FunctionArguments::None => return Ok(false),
            FunctionArguments::List(list) => list,
            _ => return Err(UNKNOWN_CONSTRUCT),
        };
        for argument in args {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => self.expr(expr)?,
                FunctionArg::Unnamed(FunctionArgExpr::Wildcard) => {}
                _ => return Err(UNKNOWN_CONSTRUCT),
            }
        }
        for clause in clauses {
            match clause {
                FunctionArgumentClause::OrderBy(order) => self.all_exprs(order.iter().map(|by| &by.expr))?,
                FunctionArgumentClause::Separator(_) | FunctionArgumentClause::Limit(Expr::Value(_)) => {}
                _ => return Err(UNKNOWN_CONSTRUCT),
            }
        }
        Ok(!args.is_empty())
    }

    fn note_matched(&mut self, columns: &[ast::ObjectName], is_ranked: bool) {
        for (of, column) in columns.iter().map(name) {
            self.note_column_read(of.as_deref(), Some(&column), is_ranked);
        }
    }

    /// Notes a read of a column in the innermost scope that has it. A word such as DEFAULT or DAY is in none.
    fn note_column_read(&mut self, of: Option<&str>, column: Option<&str>, is_ranked: bool) {
        let dialect = self.tree.dialect;
        let is_called = |joined: &Joined<'_>, name: &str| {
            joined.alias_or_name().is_some_and(|it| dialect.fold(it) == dialect.fold(name))
        };
        let has_it = |joined: &&Joined<'_>| {
            of.is_none_or(|of| is_called(joined, of))
                && column.is_none_or(|column| match joined.table() {
                    Some(table) => (self.has_column)(&table, column),
                    None => selects(joined.factor, column),
                })
        };
        let Some(depth) = self.scopes.iter().rposition(|scope| scope.iter().any(|it| has_it(&it))) else { return };
        self.depths.push(depth);
        for joined in self.scopes[depth].iter().filter(has_it) {
            let Some(table) = joined.table() else { continue };
            let is_of_own_row = depth == 0 && is_called(joined, self.own);
            let read = Read {
                table,
                column: column.map(str::to_owned),
                is_of_own_row,
                assignment: self.assignment,
                is_ranked,
            };
            if !self.found.reads.contains(&read) {
                self.found.reads.push(read);
            }
        }
    }
}

/// Whether a derived table is known to have a column.
fn selects(factor: &TableFactor, column: &str) -> bool {
    let TableFactor::Derived { subquery, .. } = factor else { return false };
    subquery.body.as_select().into_iter().flat_map(|select| &select.projection).any(|item| match item {
        SelectItem::ExprWithAlias { alias: name, .. } | SelectItem::UnnamedExpr(Expr::Identifier(name)) => {
            same_name(&name.value, column)
        }
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => {
            parts.last().is_some_and(|name| same_name(&name.value, column))
        }
        _ => false,
    })
}

/// Whether an operator looks at nothing but its operands.
#[rustfmt::skip]
const fn is_pure(op: &Op) -> bool {
    matches!(
        op,
        Op::And | Op::Or | Op::Xor
            | Op::Eq | Op::NotEq | Op::Spaceship | Op::Lt | Op::LtEq | Op::Gt | Op::GtEq
            | Op::Plus | Op::Minus | Op::Multiply | Op::Divide | Op::MyIntegerDivide | Op::Modulo | Op::StringConcat
            | Op::BitwiseAnd | Op::BitwiseOr | Op::BitwiseXor | Op::PGBitwiseShiftLeft | Op::PGBitwiseShiftRight
    )
}
