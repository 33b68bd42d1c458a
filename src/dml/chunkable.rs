//! The list of row changes that leave the same rows in chunks as they do whole. What is not on it is never divided.
//!
//! Each row must stand for itself, whatever the others are. One table divides the statement, by its keys. So:
//! - the statement changes one table, and has no LIMIT, GROUP BY, DISTINCT or derived table: each of these looks at several rows at
//!   once ([`divisible`]). [`super::groupings`] has the one exception;
//! - each of its expressions is on the list of [`super::allowed`];
//! - no row's value depends on what the statement has changed before it, or on the server's plan ([`super::self_reads`]);
//! - nothing moves a row from one chunk into another: neither the statement, nor ON UPDATE (`chunks.rs`), nor a trigger
//!   ([`assigned_by_trigger`]);
//! - where the first of two equal rows wins, the server reads the whole in the order of the key too ([`Divisible::in_order`]).

use sqlparser::ast::{
    Delete, Distinct, Expr, GroupByExpr, Insert, OrderByExpr, OrderBySort, SelectItem, Statement, Update,
};

use super::SessionUse;
use super::allowed::{self, Found, GROUPS_ROWS, HOLDS_QUERY, Read, UNKNOWN_CONSTRUCT, WhyNotDivisible};
use super::groupings::{Grouping, groupings};
use super::parser::{Name, column_of, name, targets};
use super::tree::{HasColumn, Target, Tree};
use crate::ddl::model::same_name;
use crate::sql::{Dialect, Lexer, ServerVersion, Token, TokenKind, tokens};

/// How a statement can be split into chunks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divisible {
    /// The table whose primary key ranges form the chunks.
    pub by: Name,
    /// The alias or name that qualifies the table's columns; `None` where it is the only table.
    pub shown: Option<String>,
    /// The columns that the statement sets. Setting a key column would move rows from one chunk to another.
    pub sets: Vec<String>,
    /// The result depends on the order in which rows are read: with IGNORE, REPLACE, ON DUPLICATE KEY UPDATE or a sequence.
    pub in_order: bool,
    pub groupings: Vec<Grouping>,
    /// The columns of its ORDER BY, and whether each is descending.
    pub(super) order: Vec<(String, bool)>,
    pub(super) reads: Vec<Read>,
    /// The server's plan decides whether an assignment sees those before it.
    pub(super) assigns_by_plan: bool,
}

pub(super) const ORDER_NOT_BY_KEY: WhyNotDivisible =
    "its ORDER BY is not that of the primary key. Leave it out, if the order of the rows does not matter";
const HAS_LIMIT_OR_RETURNING: WhyNotDivisible = "it has LIMIT or RETURNING. Write the plain statement, without a loop";
const LISTS_ITS_ROWS: WhyNotDivisible = "it lists its rows";
const AMBIGUOUS_TARGET: WhyNotDivisible = "it does not say which of its tables changes: write the table before each column that it sets, and give tables of one \
                         name different aliases";
const DELETES_SEVERAL: WhyNotDivisible = "it deletes from several tables. Collect the keys of each table's rows in a new table, by the same \
                                          join. Then write one DELETE for each table, by those keys";
const UPDATES_SEVERAL: WhyNotDivisible = "it changes several tables. Write one UPDATE for each";

/// From this release on, the server may run an UPDATE with IN or EXISTS as an UPDATE of a join (MDEV-7487).
const SEMI_JOIN_UPDATES: ServerVersion = ServerVersion::new(11, 1, 0);

/// How a statement can run in chunks, as far as its text shows. `changed` are its targets, if they are known.
pub(super) fn divisible(
    tree: &Tree,
    sql: &str,
    changed: Option<&[Target]>,
    has_column: HasColumn<'_>,
) -> Result<Divisible, WhyNotDivisible> {
    let (tables, dialect) = (tree.tables(), tree.dialect);
    let by = match (&tree.statement, changed) {
        (Statement::Insert(insert), _) => source(tree, insert)?,
        (_, None) => return Err(AMBIGUOUS_TARGET),
        (Statement::Update(update), Some([only])) => plain_update(update).map(|()| only.clone())?,
        (Statement::Delete(delete), Some([only])) => plain_delete(delete).map(|()| only.clone())?,
        (Statement::Delete(_), _) => return Err(DELETES_SEVERAL),
        _ => return Err(UPDATES_SEVERAL),
    };
    let own = by.shown.as_deref().or_else(|| tables.all.first()?.alias_or_name()).ok_or(UNKNOWN_CONSTRUCT)?;
    let groupings = match &tree.statement {
        _ if tables.has_only_tables() => Vec::new(),
        Statement::Update(_) => groupings(tree, own).ok_or(HOLDS_QUERY)?,
        _ => return Err(HOLDS_QUERY),
    };
    let words = tokens(sql, dialect);
    check_words(&words, sql, dialect)?;
    let Found { reads, numbers_rows, has_semi_join } = allowed::check(tree, own, has_column)?;
    let order =
        tree.order().iter().map(|by| sorted_by(tree, by, own)).collect::<Option<_>>().ok_or(ORDER_NOT_BY_KEY)?;
    let keeps_one = words.iter().take(3).any(|token| token.is_any(sql, &["IGNORE", "REPLACE"]))
        || matches!(&tree.statement, Statement::Insert(insert) if insert.on.is_some());
    let is_join = tables.all.len() > 1 || has_semi_join && dialect.version >= SEMI_JOIN_UPDATES;
    Ok(Divisible {
        sets: tree.assignments().iter().flat_map(targets).map(|column| name(column).1).collect(),
        in_order: keeps_one || numbers_rows,
        assigns_by_plan: is_join && !dialect.simultaneous_assignment,
        by: by.name,
        shown: by.shown,
        groupings,
        order,
        reads,
    })
}

/// Checks what the tree does not show.
fn check_words(words: &[Token], sql: &str, dialect: Dialect) -> Result<(), WhyNotDivisible> {
    /// Keywords that sqlparser may misread as column names.
    const MISREAD: &[&str] = &["DISTINCTROW", "ROWNUM", "UNIQUE"];
    /// How the names of system variables begin that stay as they are from chunk to chunk, unlike `@@identity`.
    const STABLE_VARIABLE_PREFIXES: &[&str] = &[
        "auto_increment_",
        "character_set_",
        "collation_",
        "global.",
        "hostname",
        "server_id",
        "sql_mode",
        "time_zone",
    ];
    let may_change = |token: &Token| {
        let name = token.text(sql).to_ascii_lowercase();
        let name = name.strip_prefix("@@").map(|name| name.trim_start_matches("session."));
        name.is_some_and(|name| !STABLE_VARIABLE_PREFIXES.iter().any(|setting| name.starts_with(setting)))
    };
    if Lexer::new(sql, dialect).any(|token| token.kind == TokenKind::CommentMark) {
        Err("it has an executable comment")
    } else if words.iter().any(|token| token.is_any(sql, MISREAD)) {
        Err("it has UNIQUE, DISTINCTROW or ROWNUM")
    } else if !SessionUse::of(sql, dialect).sets.is_empty() {
        Err("it sets a variable")
    } else if words.iter().filter(|token| token.kind == TokenKind::Variable).any(may_change) {
        Err("it reads a system variable. SET a user variable to it first, and read that one")
    } else {
        Ok(())
    }
}

/// The column of the table `own` that a term of ORDER BY is, and whether it is descending.
fn sorted_by(tree: &Tree, by: &OrderByExpr, own: &str) -> Option<(String, bool)> {
    let column = column_of(&by.expr, own)?;
    // A bare name means a value of the select list before it means a column.
    let hides_it = |item: &SelectItem| {
        matches!(item, SelectItem::ExprWithAlias { expr, alias }
            if same_name(&alias.value, column) && column_of(expr, own).is_none_or(|it| !same_name(it, column)))
    };
    let is_of_own = tree.tables().all.len() == 1 || matches!(by.expr, Expr::CompoundIdentifier(_));
    let is_hidden = tree.select().is_some_and(|select| select.projection.iter().any(hides_it));
    (is_of_own && !is_hidden).then(|| (column.to_owned(), by.options.sort == Some(OrderBySort::Desc)))
}

fn plain_update(update: &Update) -> Result<(), WhyNotDivisible> {
    let Update {
        update_token: _,
        optimizer_hints: _,
        table: _,
        assignments,
        selection: _,
        order_by: _,
        limit,
        returning,
        from: None,
        output: None,
        or: None,
        on_cluster: None,
        settings: None,
    } = update
    else {
        return Err(UNKNOWN_CONSTRUCT);
    };
    match assignments.iter().all(|assignment| targets(assignment).len() == 1) {
        _ if limit.is_some() || returning.is_some() => Err(HAS_LIMIT_OR_RETURNING),
        true => Ok(()),
        false => Err(UNKNOWN_CONSTRUCT),
    }
}

fn plain_delete(delete: &Delete) -> Result<(), WhyNotDivisible> {
    let Delete {
        delete_token: _,
        optimizer_hints: _,
        tables: _,
        from: _,
        using: _,
        selection: _,
        order_by: _,
        limit,
        returning,
        output: None,
        on_cluster: None,
        settings: None,
    } = delete
    else {
        return Err(UNKNOWN_CONSTRUCT);
    };
    if limit.is_some() || returning.is_some() { Err(HAS_LIMIT_OR_RETURNING) } else { Ok(()) }
}

/// The first table of an INSERT's query, provided that each new row comes from one of its rows.
fn source(tree: &Tree, insert: &Insert) -> Result<Target, WhyNotDivisible> {
    let query = tree.query().ok_or(LISTS_ITS_ROWS)?;
    if insert.returning.is_some() || query.limit_clause.is_some() || query.fetch.is_some() {
        return Err(HAS_LIMIT_OR_RETURNING);
    }
    if !query.locks.is_empty() {
        return Err("it locks the rows that it reads");
    }
    let select = tree.select().ok_or(GROUPS_ROWS)?;
    let is_ungrouped = matches!(&select.group_by, GroupByExpr::Expressions(by, _) if by.is_empty());
    if !is_ungrouped || select.having.is_some() || !matches!(select.distinct, None | Some(Distinct::All)) {
        return Err(GROUPS_ROWS);
    }
    let tables = tree.tables();
    if tables.has_right_join {
        return Err("it has a RIGHT JOIN. Write it as a LEFT JOIN");
    }
    let first = tables.all.first().ok_or(LISTS_ITS_ROWS)?;
    tables.table_called(first.alias_or_name().ok_or(HOLDS_QUERY)?, tree.dialect).ok_or(HOLDS_QUERY)
}

/// Whether the body of a BEFORE UPDATE trigger may give this column another value.
pub(crate) fn assigned_by_trigger(body: &str, dialect: Dialect, column: &str) -> bool {
    let tokens = tokens(body, dialect);
    // A trigger that calls a procedure may pass the column as an OUT parameter.
    let calls = tokens.iter().any(|token| token.is_word(body, "CALL"));
    tokens.windows(5).any(|five| {
        let [before, row, dot, name, after] = five else { return false };
        let is_it = row.unquoted(body, dialect).eq_ignore_ascii_case("NEW")
            && dot.is_punct(b'.')
            && same_name(&name.unquoted(body, dialect), column);
        let begins = before.is_word(body, "SET") || before.is_punct(b',');
        is_it && (calls || before.is_word(body, "INTO") || after.is_punct(b':') || begins && after.is_punct(b'='))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trigger_that_moves_a_row_is_seen() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (body, expected) in [
            ("SET NEW.id = OLD.id + 1000", true),
            ("BEGIN SET NEW.n = 1, new.`ID` := 2; END", true),
            ("BEGIN CALL renumber(NEW.id); END", true),
            ("BEGIN IF NEW.id = 1 THEN SET NEW.n = NEW.id; END IF; END", false),
        ] {
            assert_eq!(assigned_by_trigger(body, dialect, "id"), expected, "{body}");
        }
    }
}
