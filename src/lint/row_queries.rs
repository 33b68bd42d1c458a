//! The row checks that a finding offers: queries for rows on which a statement would fail.

use std::sync::Arc;

use super::clauses::renames_column;
use super::cost::{Before, judged, with_only_clause};
use crate::ddl::ast::{Clause, ObjectName, Operation, Statement};
use crate::ddl::model::{Applied, Table};
use crate::plan::facts::TableName;
use crate::plan::{DataCheck, Parent, Rows, data_checks};
use crate::reason_code::RowDefect;

/// More clauses than this are not asked about one by one, because each question looks at the whole table's definition.
const MAX_CLAUSES_QUERIED: usize = 32;

/// Rows that would make a statement fail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataQuery {
    /// The query that finds some of them; `None` where they cannot be asked for.
    pub sql: Option<String>,
    /// The file changes the columns or the rows that are asked for, so the answer only counts after that.
    pub late: bool,
    /// The statement drops the primary key to make one with a column that the file has added: as a rule the other columns were the key,
    /// and no two rows agreed in them.
    pub widens: bool,
}

/// What to do about rows that would make statements fail. It ends with the queries.
pub(super) fn advice(questions: &[DataQuery]) -> String {
    let mut queries: Vec<&str> = Vec::new();
    for sql in questions.iter().filter_map(|question| question.sql.as_deref()) {
        if !queries.contains(&sql) {
            queries.push(sql);
        }
    }
    let when = if questions.iter().any(|question| question.late) {
        "Put this change into a file of its own. Before that one runs,"
    } else {
        "Ask first;"
    };
    match queries.as_slice() {
        [] => "Look for such rows first.".to_owned(),
        [sql] => format!("{when} this must return no row: {sql};"),
        all => format!("{when} none of these may return a row: {};", all.join("; ")),
    }
}

/// Which rows of before make a clause fail, or the whole statement where no clause is named: `code` says for which reason,
/// as [`data_checks`] has it. `None` where no row can.
pub(super) fn failing_rows_query(
    code: RowDefect,
    statement: &Statement,
    clause: Option<&Clause>,
    sql: &str,
    before: Before<'_>,
) -> Option<DataQuery> {
    if statement.operations().len() > MAX_CLAUSES_QUERIED {
        return Some(DataQuery { sql: None, late: false, widens: false });
    }
    let table = statement.objects.first()?;
    let one = clause.and_then(|clause| with_only_clause(statement, clause));
    let asked = one.as_ref().unwrap_or(statement);
    // What else changes matters to a new key; to a column's new definition it does not.
    let redefines = clause.is_some_and(|clause| clause.operation.redefined_column().is_some());
    let played = if redefines { asked } else { statement };
    let applied = judged(played, sql, before).map(|judged| judged.applied).unwrap_or_default();
    let database = before.table.and_then(|table| table.database.as_deref());
    let checks = |applied: &Applied, today: Option<&Arc<Table>>| {
        let rows = |name: &ObjectName, table| {
            Rows::In(TableName::new(name.database_or(database).unwrap_or_default(), &name.name.value), table)
        };
        let parent = |name: &ObjectName| Parent { rows: rows(name, None), table: None };
        let mut checks = data_checks(asked, sql, applied, &rows(table, today.cloned()), &parent);
        checks.retain(|check| check.code == code);
        checks
    };
    let found = checks(&applied, applied.before.as_ref());
    let first = found.first()?;
    // The best-case table shows whether there is anything to ask. It has a key that the real one has not, and knows the names
    // that columns have today.
    let unknown = before.table.is_none().then(|| {
        // A column's new definition is held against the old one.
        if !redefines && !statement.operations().into_iter().any(adds_or_renames_column) {
            return checks(&Applied::default(), None);
        }
        let [before, after] = [&applied.before, &applied.after].map(|table| table.as_ref().map(without_keys));
        checks(&Applied { before: before.clone(), after, ..Applied::default() }, before.as_ref())
    });
    let check = unknown.as_ref().map_or(Some(first), |checks| checks.first());
    let asks = |check: &DataCheck| check.blind.is_none().then(|| check.some());
    Some(DataQuery { sql: check.and_then(asks), late: false, widens: false })
}

/// Whether a column has another name before the statement, or is not there.
fn adds_or_renames_column(operation: &Operation) -> bool {
    matches!(operation, Operation::AddColumn { .. }) || renames_column(operation)
}

fn without_keys(table: &Arc<Table>) -> Arc<Table> {
    let mut table = Table::clone(table);
    table.keys.clear();
    Arc::new(table)
}
