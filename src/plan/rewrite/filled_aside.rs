//! A table that is made anew under a name that clients know gets that name only once it is filled.
//!
//! No fence can protect it meanwhile. An UPDATE of a row that has not been copied yet finds nothing, fires no trigger, and
//! succeeds. While the name is missing, the client gets an error instead.

use std::collections::BTreeMap;

use crate::ddl::ast::{Body, Kind};
use crate::ddl::model::{Catalog, Lookup};
use crate::ddl::parse;
use crate::dml::change;
use crate::plan::facts::TableName;
use crate::plan::{Analysis, StatementRole};
use crate::sql::{quote_name, spliced, tokens};

/// The statements that run in the place of those which make and fill such a table, by their numbers. `today` is the schema
/// before the migration.
pub(super) fn replacement_statements(analyses: &[Analysis], today: &Catalog) -> BTreeMap<usize, Vec<String>> {
    let mut found = BTreeMap::new();
    for (at, create) in analyses.iter().enumerate() {
        let Some(table) = recreated_table(create, today) else { continue };
        let aside = TableName::new(&table.database, format!("galera_schema_filling_{}", create.index));
        let mut statements = Vec::new();
        let mut until_filled = 0;
        for analysis in analyses[at..].iter().filter(|it| it.role != StatementRole::Session) {
            let Some(sql) = redirected(analysis, table, &aside) else { break };
            statements.push((analysis.index, vec![sql]));
            if analysis.role == StatementRole::Rows && !analysis.backfill.lists {
                until_filled = statements.len();
            }
        }
        statements.truncate(until_filled);
        if let Some((_, last)) = statements.last_mut() {
            last.push(format!("RENAME TABLE {} TO {}", aside.quoted(), table.quoted()));
        }
        found.extend(statements);
    }
    found
}

/// The table that a statement creates, if an earlier one has taken its name from a table of the application.
fn recreated_table<'a>(analysis: &'a Analysis, today: &Catalog) -> Option<&'a TableName> {
    let table = analysis.effect.names.first()?;
    let is_new = analysis.effect.kind == Kind::CreateTable && analysis.before.is_none();
    if !is_new || !matches!(today.table(Some(&table.database), &table.table), Lookup::Known(_)) {
        return None;
    }
    let Body::CreateTable(create) = parse(&analysis.source.sql, analysis.dialect).body else { return None };
    (!create.or_replace && !create.temporary).then_some(table)
}

/// A statement that defines or fills `table`, for the table `aside`. `None` for any other, and where the name stands twice.
fn redirected(analysis: &Analysis, table: &TableName, aside: &TableName) -> Option<String> {
    let (sql, dialect) = (&analysis.source.sql, analysis.dialect);
    let is_on_table = match analysis.effect.kind {
        Kind::CreateTable | Kind::CreateIndex | Kind::AlterTable => {
            analysis.effect.tables.first() == Some(table) && parse(sql, dialect).renamed_tables().next().is_none()
        }
        Kind::Dml => {
            let change = change(sql, dialect)?;
            let (database, name) = change.changed.first()?;
            let is_alone = analysis.backfill.rows.as_ref()?.transaction.is_none();
            let database = database.as_ref().or(analysis.source.database.as_ref())?;
            change.verb.inserts() && is_alone && TableName::new(database, name) == *table
        }
        _ => false,
    };
    let mut names = tokens(sql, dialect);
    names.retain(|token| token.is_name() && token.unquoted(sql, dialect).eq_ignore_ascii_case(&table.table));
    match names[..] {
        [name] if is_on_table => Some(spliced(sql, [(name.span.range(), quote_name(&aside.table).as_str())])),
        _ => None,
    }
}
