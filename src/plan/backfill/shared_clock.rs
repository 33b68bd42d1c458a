//! Which row changes get the same NOW(): a copy of the rows that have reached some age, and a later statement that removes such rows.
//!
//! With a clock of its own, the later statement would remove the rows that have come of age in between, and that nothing has copied.
//! The plain client has that gap too. But trials, chunks, fences and stops make it many times longer.
//!
//! An UPDATE that stores the time keeps its own clock, or a row's time would go back. So that gap is a question.

use super::history::RowHistory;
use super::removals::Removed;
use crate::ddl::model::Catalog;
use crate::dml::{Verb, stores_clock};
use crate::plan::Analysis;
use crate::plan::watch::replay::RowChange;
use crate::sql::TableName;

/// The cause of the question about an UPDATE that cannot have the clock of its copy.
pub(crate) const OWN_CLOCK_TEXT: &str = "It overwrites rows by their age, and an earlier statement has copied such rows. It stores the time \
    too, so it cannot run with the NOW() of that copy. Rows that come of age in between would be overwritten without a copy. Compute \
    the limit once: SET @cut = ...";

impl RowHistory {
    /// Notes the earlier copies whose clock `later` needs, because it has `removed` something of what they have read.
    pub(super) fn note_copies_by_clock(
        &mut self,
        removed: &[Removed],
        later: &RowChange,
        analysis: &Analysis,
        catalog: &Catalog,
    ) {
        if !later.selects_by_clock {
            return;
        }
        let is_stamped = |name: &TableName| {
            let table = catalog.table(Some(&name.database), &name.table).table();
            table.is_some_and(|table| table.columns.iter().any(|column| column.on_update_now))
        };
        let stores_time = later.verb != Some(Verb::Delete)
            && (later.footprint.runs_trigger
                || stores_clock(&analysis.source.sql, analysis.dialect)
                || later.tables.iter().any(|name| is_stamped(&self.as_written(name))));
        for copy in self.changes.iter().filter(|it| it.copies_rows && it.selects_by_clock) {
            let has_read = |removed: &Removed| {
                let gone = self.renames.as_named_at(copy.statement, removed);
                copy.footprint.reads(&gone.table, gone.column_name()).is_some()
            };
            if !removed.iter().any(has_read) {
                continue;
            }
            if stores_time {
                self.own_clock.insert(later.statement);
            } else {
                self.same_clock.push((copy.statement, later.statement));
            }
        }
    }

    /// The numbers of the copies whose clock this statement needs.
    pub(in crate::plan) fn copies_removed_by(&self, statement: usize) -> impl Iterator<Item = usize> {
        self.same_clock.iter().filter(move |(_, later)| *later == statement).map(|(copy, _)| *copy)
    }

    /// Whether this statement copies rows that the present time selects.
    pub(in crate::plan) fn copies_by_clock(&self, statement: usize) -> bool {
        self.changes.iter().any(|it| it.statement == statement && it.copies_rows && it.selects_by_clock)
    }

    /// Gives all row changes that are linked by such pairs the clock of the first of them.
    pub(crate) fn share_clocks(&self, analyses: &mut [Analysis]) {
        for statement in &self.own_clock {
            analyses[statement - 1].backfill.outruns_copy = true;
        }
        let mut links = Vec::from_iter(0..=analyses.len());
        let first_of = |links: &[usize], mut statement: usize| {
            while links[statement] != statement {
                statement = links[statement];
            }
            statement
        };
        for &(copy, later) in &self.same_clock {
            let (one, other) = (first_of(&links, copy), first_of(&links, later));
            links[one.max(other)] = one.min(other);
        }
        for statement in self.same_clock.iter().flat_map(|&(copy, later)| [copy, later]) {
            if let Some(rows) = &mut analyses[statement - 1].backfill.rows {
                rows.clock_of = Some(first_of(&links, statement));
            }
        }
    }
}
