//! LOCK TABLES. A lock holds on one node, and a schema change would wait for it. A migration that locks has asked that nobody writes,
//! so a fence on every node stands in for the lock.

use super::wanted_watches::WantedWatch;
use crate::ddl::ast::Kind;
use crate::ddl::model::{Catalog, Lookup};
use crate::plan::facts::TableName;
use crate::plan::{Draft, Part};
use crate::sql::{Dialect, comma_separated, tokens};

/// Gives the last statement under each lock its watches. `today` is what clients know.
pub(crate) fn locked(drafts: &mut [Draft], today: &Catalog) {
    for start in 0..drafts.len() {
        if drafts[start].effect.kind != Kind::LockTables {
            continue;
        }
        let end = (start + 1..drafts.len()).find(|at| unlocks(&drafts[*at]));
        let under = &drafts[start + 1..end.unwrap_or(drafts.len())];
        let mut working = under.iter().filter(|draft| rests_on_lock(draft));
        // One statement is atomic by itself, unless it runs in parts.
        let needed = match (working.next(), working.next()) {
            (Some(only), None) => only.part == Part::Rows,
            (first, _) => first.is_some(),
        };
        let Some(last) = under.iter().rfind(|draft| matches!(draft.part, Part::Change | Part::Rows)).filter(|_| needed)
        else {
            continue;
        };
        let (from, until) = (drafts[start].index, last.index);
        let is_known = |table: &TableName| !matches!(today.table(Some(&table.database), &table.table), Lookup::Absent);
        let Draft { source, dialect, .. } = &drafts[start];
        let tables = locked_tables(&source.sql, *dialect, source.database.as_deref()).into_iter().filter(is_known);
        let watches: Vec<WantedWatch> = tables.map(|table| WantedWatch::of_lock(table, from, until)).collect();
        drafts[until - 1].backfill.watches.extend(watches);
    }
}

/// Whether the server gives the locks back at this statement.
fn unlocks(draft: &Draft) -> bool {
    let begins = || {
        tokens(&draft.source.sql, draft.dialect)
            .first()
            .is_some_and(|word| word.is_any(&draft.source.sql, &["BEGIN", "START"]))
    };
    matches!(draft.effect.kind, Kind::LockTables | Kind::UnlockTables)
        || draft.effect.kind == Kind::Transaction && begins()
}

/// Whether a write of a client between this statement and another one could matter. It does not for the rows of a dump, and the
/// DISABLE KEYS around them.
fn rests_on_lock(draft: &Draft) -> bool {
    match draft.part {
        Part::Rows => !draft.backfill.lists || draft.backfill.rows.as_ref().is_some_and(|rows| rows.needs_session),
        Part::Change => !draft.switches_keys,
        _ => draft.source.steps.iter().any(|step| !step.constant),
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
