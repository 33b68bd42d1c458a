//! LOCK TABLES in a migration. The lock would hold on one node only, and block schema changes. So a fence keeps writers out
//! instead: triggers that reject their writes on every node.

use crate::ddl::ast::Kind;
use crate::ddl::model::{Catalog, Lookup};
use crate::plan::facts::TableName;
use crate::plan::watch::wanted::WantedWatch;
use crate::plan::{Analysis, StatementRole};
use crate::sql::{Dialect, comma_separated, tokens};

/// Adds a fence for each LOCK TABLES to the last statement under the lock. `today` is the schema before the migration.
pub(crate) fn fence_locked_tables(analyses: &mut [Analysis], today: &Catalog) {
    for start in 0..analyses.len() {
        if analyses[start].effect.kind != Kind::LockTables {
            continue;
        }
        let end = (start + 1..analyses.len()).find(|at| unlocks(&analyses[*at]));
        let under = &analyses[start + 1..end.unwrap_or(analyses.len())];
        let mut working = under.iter().filter(|analysis| rests_on_lock(analysis));
        // One statement is atomic by itself, unless it runs in chunks.
        let needed = match (working.next(), working.next()) {
            (Some(only), None) => only.role == StatementRole::Rows,
            (first, _) => first.is_some(),
        };
        let Some(last) = under
            .iter()
            .rfind(|analysis| matches!(analysis.role, StatementRole::Change | StatementRole::Rows))
            .filter(|_| needed)
        else {
            continue;
        };
        let (from, until) = (analyses[start].index, last.index);
        let is_known = |table: &TableName| !matches!(today.table(Some(&table.database), &table.table), Lookup::Absent);
        let Analysis { source, dialect, .. } = &analyses[start];
        let tables = locked_tables(&source.sql, *dialect, source.database.as_deref()).into_iter().filter(is_known);
        let watches: Vec<WantedWatch> = tables.map(|table| WantedWatch::of_lock(table, from, until)).collect();
        analyses[until - 1].backfill.watches.extend(watches);
    }
}

/// Whether the server releases table locks at this statement.
fn unlocks(analysis: &Analysis) -> bool {
    let begins = || {
        tokens(&analysis.source.sql, analysis.dialect)
            .first()
            .is_some_and(|word| word.is_any(&analysis.source.sql, &["BEGIN", "START"]))
    };
    matches!(analysis.effect.kind, Kind::LockTables | Kind::UnlockTables)
        || analysis.effect.kind == Kind::Transaction && begins()
}

/// Whether a write of a client between this statement and another one could matter. It does not for the rows of a dump, and the
/// DISABLE KEYS around them.
fn rests_on_lock(analysis: &Analysis) -> bool {
    match analysis.role {
        StatementRole::Rows => {
            !analysis.backfill.lists || analysis.backfill.rows.as_ref().is_some_and(|rows| rows.needs_session)
        }
        StatementRole::Change => !analysis.switches_keys,
        _ => analysis.source.steps.iter().any(|step| !step.constant),
    }
}

/// The tables of `LOCK TABLES a WRITE, d.b AS c READ`, each once.
pub(crate) fn locked_tables(sql: &str, dialect: Dialect, database: Option<&str>) -> Vec<TableName> {
    let tokens = tokens(sql, dialect);
    let mut found: Vec<TableName> = Vec::new();
    for words in comma_separated(tokens.get(2..).unwrap_or_default()) {
        let name = |at: usize| words.get(at).map(|token| token.unquoted(sql, dialect).into_owned());
        let named = match words.get(1).is_some_and(|dot| dot.is_punct(b'.')) {
            true => name(0).zip(name(2)),
            false => database.map(ToOwned::to_owned).zip(name(0)),
        };
        found.extend(named.map(|(database, table)| TableName::new(database, table)).filter(|new| !found.contains(new)));
    }
    found
}
