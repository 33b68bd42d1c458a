//! Archiving: an INSERT .. SELECT, and then a DELETE of the same rows. Each chunk does both in one transaction.

use super::footprint::RowFootprint;
use super::history::RowHistory;
use crate::ddl::model::Catalog;
use crate::dml::{SessionUse, Verb};
use crate::plan::Analysis;
use crate::plan::watch::replay::RowChange;
use crate::sql::{Dialect, called, tokens};
use crate::usage::{Reading, uses};

/// Whether a query cannot fail by the rows that it finds. One that can may be a check, which must come before the DELETE.
fn only_reports(sql: &str, dialect: Dialect) -> bool {
    const AGGREGATES: &[&str] = &["AVG", "COUNT", "MAX", "MIN", "SUM"];
    let all = tokens(sql, dialect);
    let count = |words: &[&str]| all.iter().filter(|token| token.is_any(sql, words)).count();
    let gives_one_row = count(&["FROM"]) == 0 || count(AGGREGATES) > 0 && count(&["GROUP"]) == 0;
    count(&["SELECT"]) == 1
        && called(&all)
            .all(|name| name.is_any(sql, AGGREGATES) || name.is_any(sql, &["CONCAT", "IN", "NOW", "ROW_COUNT"]))
        && (gives_one_row || count(&["INTO"]) == 0)
}

impl RowHistory {
    /// The number of the INSERT .. SELECT that has just copied exactly the rows which `delete` removes. Only these `queries`
    /// may stand between the two.
    pub(super) fn archiving_insert(
        &self,
        (analysis, delete): (&Analysis, &RowChange),
        queries: &[Analysis],
        catalog: &Catalog,
    ) -> Option<usize> {
        let insert =
            self.changes.last().filter(|it| it.copies_rows && it.statement + queries.len() + 1 == delete.statement)?;
        let (source, _) = delete.walked.as_ref().filter(|_| insert.walked == delete.walked)?;
        let is_same = insert.condition.as_ref()?.has_same_condition(delete.condition.as_ref()?);
        // In chunks, each would see what the other has done to earlier rows.
        let meets = |one: &RowChange, other: &RowChange| {
            let mut written = one.footprint.side_effects.iter().map(|(table, _)| table);
            written.any(|it| it == source || insert.tables.contains(it) || other.footprint.reads(it, None).is_some())
        };
        let is_alone = |it: &RowChange| it.transaction.is_none() && it.footprint.opaque.is_empty();
        // A trigger of the archive could read the source, which earlier chunks have thinned.
        let is_independent = !insert.footprint.runs_trigger
            && !meets(insert, delete)
            && !meets(delete, insert)
            && !insert.tables.contains(source)
            && insert.tables.iter().all(|archive| delete.footprint.reads(archive, None).is_none());
        // The queries run after the last chunk, so neither they nor the DELETE may depend on the other.
        let may_come_later = |query: &Analysis| {
            let (sql, dialect) = (&query.source.sql, query.dialect);
            let reading = Reading { dialect, database: query.source.database.as_deref(), known: catalog };
            let read = RowFootprint::of(uses(sql, &reading), &self.programs, catalog);
            let mut thinned = delete.footprint.side_effects.iter().map(|(table, _)| table).chain([source]);
            let needed = SessionUse::of(&analysis.source.sql, analysis.dialect);
            read.opaque.is_empty()
                && only_reports(sql, dialect)
                && thinned.all(|table| read.reads(table, None).is_none())
                && !needed.looks_back
                && SessionUse::of(sql, dialect).sets.is_disjoint(&needed.names)
        };
        let is_pair = delete.verb == Some(Verb::Delete) && is_same && is_alone(insert) && is_alone(delete);
        (is_pair && is_independent && queries.iter().all(may_come_later)).then_some(insert.statement)
    }
}
