//! Queries about the rows that a row change is going to touch: how many they are, how long, and whether their order matters.

use sqlparser::ast::{Expr, InTarget, Query, SelectItem};

use super::clauses::Clauses;
use super::parser::column_of;
use super::tree::{FromList, Joined, Tree, conjuncts, equalities};
use super::{Head, Verb};
use crate::ddl::model::{BaseType, Column, Key, Table, same_name};
use crate::sql::{Dialect, TableName, comma_separated, quote_name, text_of, tokens};

/// The rows of one table that a statement finds, each once, however many rows a join gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MatchedRows {
    pub(crate) table: TableName,
    /// A query for them, from `FROM` on. A bare name in it is a column of `table`.
    pub(crate) from: String,
    /// The SQL for the bytes of a row's long values. `None` if no column can hold any.
    long_values: Option<String>,
}

impl MatchedRows {
    /// `aliases` are what the statement calls the table; none where it is the only one. `None` for a join without a primary key.
    pub(crate) fn of(name: TableName, table: &Table, aliases: &[&str], sql: &str, dialect: Dialect) -> Option<Self> {
        let all = tokens(sql, dialect);
        let mut from = Clauses::read(Head::read(sql, dialect)?.verb, sql, dialect, &all)?.row_source_sql()?;
        if !aliases.is_empty() {
            let key = columns_of(table.primary_key()?, table)?;
            let listed =
                |of: &str| Vec::from_iter(key.iter().map(|it| format!("{of}{}", quote_name(&it.name)))).join(", ");
            let keys = |alias: &&str| format!("(SELECT DISTINCT {} {from})", listed(&(quote_name(alias) + ".")));
            let keys = Vec::from_iter(aliases.iter().map(keys)).join(" UNION ");
            from = format!("FROM {} JOIN ({keys}) galera_schema_keys USING ({})", name.quoted(), listed(""));
        }
        let length = |column: &Column| format!("IFNULL(OCTET_LENGTH({}), 0)", quote_name(&column.name));
        let lengths = Vec::from_iter(table.columns.iter().filter(|column| may_be_long(column)).map(length));
        Some(Self { table: name, from, long_values: (!lengths.is_empty()).then(|| lengths.join(" + ")) })
    }

    pub(crate) fn may_be_long(&self) -> bool {
        self.long_values.is_some()
    }

    /// The query for the number of the rows and, if they are to be `weighed`, the bytes of their long values.
    pub(crate) fn count_query(&self, weighed: bool) -> String {
        let bytes = self.long_values.as_deref().filter(|_| weighed).unwrap_or("0");
        format!("SELECT COUNT(*), IFNULL(SUM(bytes), 0) FROM (SELECT {bytes} AS bytes {}) matched", self.from)
    }
}

fn may_be_long(column: &Column) -> bool {
    let base = &column.data_type.base;
    let is_long_string = base.is_sized_string() && column.data_type.length > Some(256);
    !column.is_virtual() && (base.is_text_or_blob() || base.is_geometry() || *base == BaseType::Json || is_long_string)
}

fn columns_of<'t>(key: &Key, table: &'t Table) -> Option<Vec<&'t Column>> {
    key.parts.iter().map(|part| table.column_by_id(part.column)).collect()
}

/// For each unique key of which an UPDATE sets a column: its name, and a query for a row that takes a value which another row
/// gives up, as in `SET position = position - 1`. Such an UPDATE succeeds in one order of the rows, and fails in another.
pub(crate) fn unique_handovers(
    sql: &str,
    dialect: Dialect,
    shown: Option<&str>,
    table: &Table,
) -> Vec<(String, String)> {
    let all = tokens(sql, dialect);
    let clauses = Clauses::read(Verb::Update, sql, dialect, &all);
    let Some((clauses, (sets, rows))) =
        clauses.and_then(|it| Some((it, it.assigned_columns().zip(it.row_source_sql())?)))
    else {
        return Vec::new();
    };
    let old = |column: &Column| shown.map_or_else(String::new, |it| quote_name(it) + ".") + &quote_name(&column.name);
    let new = |column: &Column| {
        let assignments = sets.iter().zip(comma_separated(clauses.assignments));
        let (_, assignment) = assignments.filter(|(set, _)| same_name(set, &column.name)).last()?;
        let value = text_of(sql, &assignment[1 + assignment.iter().position(|token| token.is_punct(b'='))?..])?;
        Some(if value.eq_ignore_ascii_case("DEFAULT") { format!("DEFAULT({})", old(column)) } else { value.to_owned() })
    };
    let query = |key: &Key| {
        let columns = columns_of(key, table).filter(|all| all.iter().any(|column| new(column).is_some()))?;
        let (mut values, mut is_taken, mut is_kept) = (Vec::new(), Vec::new(), Vec::new());
        for (at, column) in columns.into_iter().enumerate() {
            let (old, new) = (old(column), new(column).unwrap_or_else(|| old(column)));
            values.push(format!("{old} AS old{at}, ({new}) AS new{at}"));
            is_taken.push(format!("taker.new{at} = giver.old{at}"));
            is_kept.push(format!("giver.new{at} <=> giver.old{at}"));
        }
        let (changes, is_taken, is_kept) =
            (format!("(SELECT {} {rows})", values.join(", ")), is_taken.join(" AND "), is_kept.join(" AND "));
        let query =
            format!("SELECT 1 FROM {changes} taker JOIN {changes} giver ON {is_taken} WHERE NOT ({is_kept}) LIMIT 1");
        Some((key.name.clone(), query))
    };
    table.keys.iter().filter(|key| key.kind.is_unique()).filter_map(query).collect()
}

/// Whether a DELETE removes only rows that `list` names, and `list` holds nothing but the values by which it names them.
pub(crate) fn deletes_only_listed(sql: &str, dialect: Dialect, list: &Table) -> bool {
    let Some(tree) = Tree::read(sql, dialect) else { return false };
    let is_list = |joined: &Joined<'_>| joined.table().is_some_and(|(_, table)| dialect.fold(&table) == list.name);
    let is_looked_up = |tables: &FromList<'_>, condition: Option<&Expr>| {
        let has_all_columns = |joined: &Joined<'_>| {
            let sides = equalities(&tables.demands_on(joined, condition));
            let equated = Vec::from_iter(sides.iter().filter_map(|(side, _)| column_of(side, joined.alias_or_name()?)));
            list.columns.iter().all(|column| equated.iter().any(|name| same_name(name, &column.name)))
        };
        !tables.has_left_join
            && !tables.has_right_join
            && tables.all.iter().filter(|it| is_list(it)).any(has_all_columns)
    };
    let selects_all = |query: &Query| {
        query.body.as_select().is_some_and(|select| {
            let is_column = |item: &SelectItem| {
                matches!(item, SelectItem::UnnamedExpr(Expr::Identifier(_) | Expr::CompoundIdentifier(_)))
            };
            matches!(&FromList::of(&select.from).all[..], [only] if is_list(only))
                && select.projection.len() == list.columns.len()
                && select.projection.iter().all(is_column)
        })
    };
    let demands_it = |condition: &Expr| match condition {
        Expr::In { target: InTarget::Subquery(subquery), negated: false, .. } => selects_all(subquery),
        Expr::Exists { subquery, negated: false } => subquery
            .body
            .as_select()
            .is_some_and(|select| is_looked_up(&FromList::of(&select.from), select.selection.as_ref())),
        _ => false,
    };
    is_looked_up(&tree.tables(), tree.condition()) || tree.condition().into_iter().flat_map(conjuncts).any(demands_it)
}
