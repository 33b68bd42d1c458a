//! Row checks: queries for existing rows on which a statement would fail, or which it would truncate.
//!
//! Each check is one read-only query that returns a few offending rows, so that the user sees sample keys. A query that returns
//! nothing has passed; one that timed out, or could not be built, has not. The queries run on the tables as they are before the
//! plan begins ([`source`]).
//!
//! Row checks follow renames, use the default for new columns, and compare text in its future collation. A table that earlier
//! statements may write, even through a cascade, trigger or routine, is checked when the run gets there. If such a check fails,
//! the run does not plan anew.

mod column;
pub(crate) mod deferred;
mod late;
mod partition;
pub(crate) mod round_trip;
mod source;
#[cfg(test)]
mod tests;

pub use late::RowsMet;
use source::{Source, Value};

use serde::{Deserialize, Serialize};

use super::{Rows, side_effect};
use crate::ddl::ast::{
    Body, CheckDef, ColumnDef, DefaultValue, Expr, KeyDef, KeyType, ObjectName, Operation, PartitionOp, References,
    Statement,
};
use crate::ddl::model::{Applied, ColumnId, KeyPart, Table};
use crate::dml::{condition_place, narrowed};
use crate::reason_code::RowDefect;
use crate::sql::{Dialect, ServerVersion, quote_name as quote};

/// How many offending rows are shown.
const SAMPLES: usize = 5;

/// A row check that the run makes, because it cannot be answered while planning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateCheck {
    /// What the query looks for, as the beginning of a message.
    pub what: String,
    /// The query, which returns the offending rows.
    pub sql: String,
    /// The query returns keys or values that show which rows it found.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shows_keys: bool,
    /// How many of its first columns are the rows' key. The others are values.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub key_columns: usize,
}

fn is_zero(number: &usize) -> bool {
    *number == 0
}

impl LateCheck {
    /// The query of a check from [`late_check_where`], for those rows only that meet a `condition`.
    pub(crate) fn query_restricted_to(&self, condition: &str, dialect: Dialect) -> String {
        let (query, limit) = self.sql.split_at(self.sql.rfind(" LIMIT ").unwrap_or(self.sql.len()));
        narrowed(query, condition_place(query, dialect), condition) + limit
    }
}

impl From<DataCheck> for LateCheck {
    fn from(check: DataCheck) -> Self {
        Self { sql: check.some(), what: check.what, shows_keys: check.shows_keys, key_columns: check.key_columns }
    }
}

/// A row check: a query for the rows of a table that a statement would fail on or damage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataCheck {
    pub code: RowDefect,
    /// What the query looks for, as the beginning of a message: "rows with the same (a, b)".
    pub what: String,
    /// The query for all offending rows.
    pub all: String,
    /// Why the check cannot be made on today's rows. The query then only asks whether the table has any row.
    pub blind: Option<String>,
    /// The query depends on the statement's session settings, so it must run with them.
    pub as_written: bool,
    /// The query returns keys or values that show which rows it found.
    pub shows_keys: bool,
    /// How many of its first columns are the rows' key. The others are values.
    pub key_columns: usize,
}

impl DataCheck {
    /// Whether the server would silently truncate or delete the offending rows instead of failing. That counts as data loss,
    /// which the user must accept.
    pub(crate) fn finds_silent_data_loss(&self, statement: &Statement, before: Option<&Table>, strict: bool) -> bool {
        let ignore = matches!(&statement.body, Body::AlterTable(alter) if alter.ignore);
        // ALTER IGNORE keeps the first of two duplicates. Without a clustered key, each node has its own row order.
        let ordered = before.is_some_and(|table| table.clustered_key().is_some());
        match self.code {
            RowDefect::TooLong
            | RowDefect::OutOfRange
            | RowDefect::InvalidCharacters
            | RowDefect::InvalidValues
            | RowDefect::MembersInUse => ignore || !strict,
            RowDefect::Duplicates => ignore && ordered,
            RowDefect::Violations => ignore,
            RowDefect::Altered
            | RowDefect::Counter
            | RowDefect::Irregular
            | RowDefect::Nulls
            | RowDefect::Orphans
            | RowDefect::Unnumbered => false,
        }
    }

    /// The query, limited to a few sample rows.
    pub fn some(&self) -> String {
        format!("{} LIMIT {}", self.all, if self.blind.is_some() { 1 } else { SAMPLES })
    }
}

/// A table that a foreign key refers to, as it is at that point of the plan.
#[derive(Clone, Debug)]
pub struct Parent {
    /// Where the parent's rows are today.
    pub rows: Rows,
    /// The parent's definition after the statement; `None` when it is not known.
    pub table: Option<std::sync::Arc<Table>>,
}

/// All row checks for a statement. `text` is its SQL, `rows` says where its table's rows are today, and `parent` says the same of
/// a table that a foreign key refers to.
///
/// The checks of columns come from comparing the table before and after, as far as both are known.
pub fn data_checks(
    statement: &Statement,
    text: &str,
    applied: &Applied,
    rows: &Rows,
    parent: &dyn Fn(&ObjectName) -> Parent,
) -> Vec<DataCheck> {
    let Some(name) = statement.objects.first().filter(|_| *rows != Rows::Nowhere) else { return Vec::new() };
    let at = |table| Source { rows, name: &name.name.value, table, distinct: false };
    let questions = Questions { text, applied, parent, after: at(applied.after.as_deref()) };
    let mut checks = Vec::new();
    if let (Some(before), Some(after)) = (&applied.before, &applied.after) {
        for new in after.columns_apart_from(before) {
            if let Some(old) = before.column_by_id(new.id) {
                column::add_column_checks(old, new, at(Some(before)), &mut checks);
                // The type JSON implies a CHECK with JSON_VALID.
                if is_json(after, new.id) && !is_json(before, new.id) {
                    let (name, what) = (old.name.as_str(), format!("values of `{}` that are no JSON", old.name));
                    let condition = format!("NOT JSON_VALID({})", quote(name));
                    checks.push(data_check_where(
                        &at(Some(before)),
                        RowDefect::Violations,
                        what,
                        &[name],
                        false,
                        &condition,
                    ));
                }
            }
        }
        checks.extend(questions.converted_key_checks(before, after));
        checks.extend(questions.fts_doc_id_check(before, after));
    }
    match &statement.body {
        Body::AlterTable(alter) => {
            for operation in alter.operations() {
                questions.add_operation_checks(operation, &mut checks);
            }
        }
        Body::CreateIndex(create) => checks.extend(questions.duplicates(&create.key)),
        _ => {}
    }
    checks
}

/// A run-time row check for the rows of `table` that satisfy `condition`, which is about `column`.
pub(super) fn late_check_where(table: &Table, column: &str, what: String, condition: &str) -> LateCheck {
    let name = super::facts::TableName::new(table.database.as_deref().unwrap_or_default(), &table.name);
    let source = Source { rows: &Rows::In(name, None), name: &table.name, table: Some(table), distinct: false };
    data_check_where(&source, RowDefect::Irregular, what, &[column], true, condition).into()
}

/// Whether a column has the JSON_VALID check that the type JSON implies.
fn is_json(table: &Table, column: ColumnId) -> bool {
    table.checks.iter().any(|check| check.column == Some(column) && check.text.starts_with("json_valid(`"))
}

/// A row check for rows that satisfy `condition` on `columns`. It selects their key and, if `shown`, those columns.
fn data_check_where(
    source: &Source<'_>,
    code: RowDefect,
    what: String,
    columns: &[&str],
    shown: bool,
    condition: &str,
) -> DataCheck {
    let mut names = source.key();
    let key = names.len();
    names.extend(columns.iter().filter(|name| !names[..key].contains(name)).copied().collect::<Vec<_>>());
    let relation = match source.relation(&names) {
        Ok(relation) => relation,
        Err(why) => return source.any_row_fallback_check(code, what, why),
    };
    let listed: Vec<String> = names[..if shown { names.len() } else { key }].iter().map(|name| quote(name)).collect();
    let shows_keys = !listed.is_empty();
    let listed = if shows_keys { listed.join(", ") } else { "1".to_owned() };
    let all = format!("SELECT {listed} FROM {relation} WHERE {condition}");
    DataCheck { code, what, all, blind: None, as_written: false, shows_keys, key_columns: key }
}

fn nulls(column: &str, source: &Source<'_>) -> DataCheck {
    let what = format!("rows in which `{column}` is NULL");
    data_check_where(source, RowDefect::Nulls, what, &[column], false, &format!("{} IS NULL", quote(column)))
}

/// Builds the row checks for the clauses of one statement. Columns have the names that the statement leaves.
struct Questions<'a> {
    text: &'a str,
    applied: &'a Applied,
    parent: &'a dyn Fn(&ObjectName) -> Parent,
    after: Source<'a>,
}

impl Questions<'_> {
    fn add_operation_checks(&self, operation: &Operation, checks: &mut Vec<DataCheck>) {
        match operation {
            Operation::AddKey(key) => checks.extend(self.duplicates(key)),
            Operation::AddForeignKey(key) => {
                let own: Vec<&str> = key.columns.iter().map(|column| column.value.as_str()).collect();
                checks.extend(self.orphans(&own, &key.references));
            }
            Operation::AddCheck(check) => checks.push(self.violators(check)),
            Operation::AddColumn { column, .. } => {
                self.add_column_def_checks(column, checks);
                checks.extend(self.default_misfit_check(column));
                let references = column.references.as_ref();
                checks.extend(references.and_then(|parent| self.orphans(&[&column.name.value], parent)));
            }
            Operation::ModifyColumn { column, .. } | Operation::ChangeColumn { column, .. } => {
                self.add_column_def_checks(column, checks);
                checks.extend(self.default_misfit_check(column).filter(|_| column.generated.is_some()));
            }
            Operation::Partition(part) if part.reads_other_table() => {
                checks.extend(self.exchange_partition_check(part))
            }
            _ => {}
        }
    }

    /// The check of EXCHANGE PARTITION: rows of the other table that do not belong in the partition.
    fn exchange_partition_check(&self, part: &PartitionOp) -> Option<DataCheck> {
        let PartitionOp::Exchange { partition, table, .. } = part else { return None };
        let own = self.after.table?;
        let other = (self.parent)(table);
        let (columns, condition) = partition::outside_partition_condition(own, &partition.value)?;
        let source =
            Source { rows: &other.rows, name: &table.name.value, table: other.table.as_deref(), distinct: false };
        let what = format!("rows of `{}` that do not belong into partition `{}`", table.name.value, partition.value);
        Some(data_check_where(&source, RowDefect::Violations, what, &columns, false, &condition))
    }

    /// Adds the row checks for a key or CHECK inside a column's definition.
    fn add_column_def_checks(&self, column: &ColumnDef, checks: &mut Vec<DataCheck>) {
        let name = column.name.value.as_str();
        if column.key.is_some() {
            checks.extend(self.duplicate_parts_check(&[quote(name)], &[name]));
        }
        if let Some(check) = &column.check {
            checks.push(self.violators(check));
        }
    }

    /// The check for rows in which a new column's default, or a stored column's expression, does not fit its type.
    fn default_misfit_check(&self, column: &ColumnDef) -> Option<DataCheck> {
        let name = column.name.value.as_str();
        let defined = self.after.table?.column(name)?;
        let expression = match (&column.default, &column.generated) {
            (Some(DefaultValue::Expression(expression)), _) => expression,
            (_, Some(generated)) if !defined.is_virtual() => &generated.expr,
            _ => return None,
        };
        let data_type = &defined.data_type;
        let text = expression.span.of(self.text);
        // Skip expressions with side effects. A sequence's value fits, and a check must not consume one.
        if side_effect(text, Dialect::new(ServerVersion::new(10, 11, 0))).is_some() {
            return None;
        }
        let (code, misfits, condition) = column::misfits(data_type, "`value`")?;
        let source = if column.generated.is_some() { "computed value" } else { "default" };
        let what = format!("rows whose {source} of `{name}` is {misfits}");
        let names = self.columns_read_by(expression);
        let relation = match self.after.relation(&names) {
            Ok(relation) => relation,
            Err(why) => return column.generated.is_none().then(|| self.after.any_row_fallback_check(code, what, why)),
        };
        // An expression that reads no column has the same value, or length, for every row, so one row is enough.
        let enough = if names.is_empty() { " LIMIT 1" } else { "" };
        let all = format!(
            "SELECT `value` FROM (SELECT {text} AS `value` FROM {relation}{enough}) AS `defaults` WHERE {condition}"
        );
        Some(DataCheck { code, what, all, blind: None, as_written: true, shows_keys: true, key_columns: 0 })
    }

    /// The columns that an expression reads, without words that only look like columns, such as the unit of an INTERVAL.
    fn columns_read_by<'e>(&self, expression: &'e Expr) -> Vec<&'e str> {
        let read = expression.facts.columns.iter().map(|column| column.value.as_str());
        read.filter(|name| self.after.table.is_none_or(|table| table.column(name).is_some())).collect()
    }

    /// The check for duplicates in a new unique key. It is also made for `ALTER IGNORE`, which drops them instead of failing.
    fn duplicates(&self, key: &KeyDef) -> Option<DataCheck> {
        // Uniqueness over a period is a question of ranges, which the server itself must answer.
        if !matches!(key.key_type, KeyType::Primary | KeyType::Unique) || key.without_overlaps.is_some() {
            return None;
        }
        if self.is_unique_already(key) {
            return None;
        }
        let parts: Vec<String> = key.parts.iter().map(|part| key_part(&part.column.value, part.prefix)).collect();
        let names: Vec<&str> = key.parts.iter().map(|part| part.column.value.as_str()).collect();
        self.duplicate_parts_check(&parts, &names)
    }

    fn is_unique_already(&self, key: &KeyDef) -> bool {
        let (Some(before), Some(after)) = (&self.applied.before, &self.applied.after) else { return false };
        forbids_duplicates(before, after, key)
    }

    /// The checks for duplicates in existing unique keys whose columns are converted: under another collation or type, values
    /// that differ today may become equal.
    fn converted_key_checks(&self, before: &Table, after: &Table) -> Vec<DataCheck> {
        let converted = |part: &KeyPart| {
            let types = before.column_by_id(part.column).zip(after.column_by_id(part.column));
            types.is_some_and(|(old, new)| !source::leaves_distinct(old, new))
        };
        let kept = after.keys.iter().filter(|key| {
            matches!(key.kind, KeyType::Primary | KeyType::Unique)
                && key.without_overlaps.is_none()
                && before.keys.iter().any(|old| old.id == key.id)
                && key.parts.iter().any(converted)
        });
        kept.filter_map(|key| {
            let names: Vec<(&str, Option<u64>)> = key
                .parts
                .iter()
                .filter_map(|part| Some((after.column_by_id(part.column)?.name.as_str(), part.prefix)))
                .collect();
            let parts: Vec<String> = names.iter().map(|(name, prefix)| key_part(name, *prefix)).collect();
            self.duplicate_parts_check(&parts, &names.iter().map(|(name, _)| *name).collect::<Vec<_>>())
        })
        .collect()
    }

    /// The check for duplicates in FTS_DOC_ID, which a new FULLTEXT key of InnoDB does not allow (seen on 10.11.19).
    fn fts_doc_id_check(&self, before: &Table, after: &Table) -> Option<DataCheck> {
        const DOC_ID_COLUMN: &str = "FTS_DOC_ID";
        (after.is_innodb() && after.numbers_its_documents() && !before.numbers_its_documents())
            .then(|| self.duplicate_parts_check(&[quote(DOC_ID_COLUMN)], &[DOC_ID_COLUMN]))?
    }

    /// The check for duplicates in `parts`, which are expressions over the columns `names`; `None` where there cannot be any.
    fn duplicate_parts_check(&self, parts: &[String], names: &[&str]) -> Option<DataCheck> {
        let after = Source { distinct: true, ..self.after };
        let never = |name: &str| match after.value(name) {
            // NULLs never collide.
            Value::Constant(value) => value.eq_ignore_ascii_case("NULL"),
            Value::Counted => true,
            Value::Column(_) | Value::Converted(_) | Value::Hidden(_) => false,
        };
        if names.iter().any(|name| never(name)) {
            return None;
        }
        let columns = parts.join(", ");
        let what = format!("rows with duplicate values of {columns}");
        let relation = match after.relation(names) {
            Ok(relation) => relation,
            Err(why) => return Some(after.any_row_fallback_check(RowDefect::Duplicates, what, why)),
        };
        let no_nulls: Vec<String> = names.iter().map(|name| format!("{} IS NOT NULL", quote(name))).collect();
        let all = format!(
            "SELECT {columns}, COUNT(*) AS `rows` FROM {relation} WHERE {} GROUP BY {columns} HAVING COUNT(*) > 1",
            no_nulls.join(" AND ")
        );
        let as_written = relation.contains(" AS DATETIME(");
        Some(DataCheck {
            code: RowDefect::Duplicates,
            what,
            all,
            blind: None,
            as_written,
            shows_keys: true,
            key_columns: 0,
        })
    }

    /// The check for rows without a parent under a new foreign key. If the key lists no parent columns, the server takes those of
    /// the same names (measured).
    fn orphans(&self, own: &[&str], references: &References) -> Option<DataCheck> {
        let theirs: Vec<&str> = match references.columns.as_slice() {
            [] => own.to_vec(),
            columns => columns.iter().map(|column| column.value.as_str()).collect(),
        };
        if theirs.len() != own.len() {
            return None;
        }
        let is_null = |name: &str| self.after.value(name) == Value::Constant("NULL".to_owned());
        if own.iter().any(|name| is_null(name)) {
            return None;
        }
        let parent = (self.parent)(&references.table);
        let there = Source { rows: &parent.rows, name: "p", table: parent.table.as_deref(), distinct: false };
        let what = format!("rows without a parent in {}", references.table.qualified(None));
        let mut names = self.after.key();
        names.extend(own.iter().filter(|name| !names.contains(name)).copied().collect::<Vec<_>>());
        let child = self.after.relation_as("c", &names);
        let has_parent = match parent.rows {
            // A parent that the plan makes is empty.
            Rows::Nowhere => Ok(String::new()),
            // No index finds a converted value, so NOT EXISTS would read the whole parent for each row. NOT IN reads it once.
            _ if theirs.iter().any(|name| matches!(there.value(name), Value::Converted(_))) => {
                there.relation_as("p", &theirs).map(|relation| {
                    let list = |alias: &str, names: &[&str], between: &str| {
                        names.iter().map(|name| format!("{alias}.{}", quote(name))).collect::<Vec<_>>().join(between)
                    };
                    let (child, parent) = (list("c", own, ", "), list("p", &theirs, ", "));
                    let has_values = list("p", &theirs, " IS NOT NULL AND ");
                    format!(" AND ({child}) NOT IN (SELECT {parent} FROM {relation} WHERE {has_values} IS NOT NULL)")
                })
            }
            _ => there.relation_as("p", &theirs).map(|relation| {
                let pairs: Vec<String> = own
                    .iter()
                    .zip(&theirs)
                    .map(|(child, parent)| format!("p.{} = c.{}", quote(parent), quote(child)))
                    .collect();
                format!(" AND NOT EXISTS (SELECT 1 FROM {relation} WHERE {})", pairs.join(" AND "))
            }),
        };
        let (child, has_parent) = match child.and_then(|child| Ok((child, has_parent?))) {
            Ok(found) => found,
            Err(why) => return Some(self.after.any_row_fallback_check(RowDefect::Orphans, what, why)),
        };
        let shown: Vec<String> = names.iter().map(|column| format!("c.{}", quote(column))).collect();
        let set: Vec<String> = own.iter().map(|column| format!("c.{} IS NOT NULL", quote(column))).collect();
        let all = format!("SELECT {} FROM {child} WHERE {}{has_parent}", shown.join(", "), set.join(" AND "));
        Some(DataCheck {
            code: RowDefect::Orphans,
            what,
            all,
            blind: None,
            as_written: false,
            shows_keys: true,
            key_columns: self.after.key().len(),
        })
    }

    fn violators(&self, check: &CheckDef) -> DataCheck {
        let expression = check.expr.span.of(self.text);
        let names = self.columns_read_by(&check.expr);
        let what = format!("rows that violate CHECK ({expression})");
        // A check is satisfied by TRUE and by NULL.
        let found =
            data_check_where(&self.after, RowDefect::Violations, what, &names, false, &format!("NOT ({expression})"));
        DataCheck { as_written: found.blind.is_none(), ..found }
    }
}

/// Whether a unique key of `before` forbids every duplicate of a new key of `after`: values that are converted between the two
/// do not count.
pub(crate) fn forbids_duplicates(before: &Table, after: &Table, key: &KeyDef) -> bool {
    let unchanged = |id: ColumnId| {
        let types = before.column_by_id(id).zip(after.column_by_id(id));
        types.is_some_and(|(old, new)| old.data_type == new.data_type)
    };
    let parts: Vec<(ColumnId, Option<u64>)> = key
        .parts
        .iter()
        .filter_map(|part| Some((after.column(&part.column.value)?.id, part.prefix)))
        .filter(|(id, _)| unchanged(*id))
        .collect();
    // Values with a unique prefix are also unique in a longer prefix, or as a whole.
    let covers = |old: &KeyPart| {
        parts.iter().any(|(id, prefix)| {
            *id == old.column && prefix.is_none_or(|prefix| old.prefix.is_some_and(|old| old <= prefix))
        })
    };
    before.keys.iter().any(|old| {
        matches!(old.kind, KeyType::Primary | KeyType::Unique)
            && old.without_overlaps.is_none()
            && old.parts.iter().all(covers)
    })
}

/// The SQL expression for a key part: the column, or its prefix.
fn key_part(name: &str, prefix: Option<u64>) -> String {
    match prefix {
        Some(prefix) => format!("LEFT({}, {prefix})", quote(name)),
        None => quote(name),
    }
}
