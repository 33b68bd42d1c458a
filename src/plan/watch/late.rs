//! Watches that begin late: under `migrate` a source's fate is known only when the statement comes that removes it.
//!
//! The triggers then see only what clients write from there on. What was noted when the source was read stands in for them
//! until then: see [`Earlier`].

use super::replay::changed_condition;
use super::wanted::{Purpose, Remover, WantedWatch, Writes};
use crate::ddl::model::{Column, same_name};
use crate::plan::backfill::SourceColumn;
use crate::plan::facts::TableName;
use crate::plan::{Analysis, Earlier, EarlierFill, Replay};
use crate::usage::lower;

/// A request for a watch that lasts for one statement of a migration tool.
#[derive(Clone, Debug)]
pub struct LateWatch {
    pub(super) wanted: WantedWatch,
    /// `None` for the fence on a parent, which only keeps cascades from passing another watch.
    pub(super) earlier: Option<Earlier>,
    /// The columns that the statement drops or redefines. Empty if it removes rows.
    columns: Vec<String>,
}

impl LateWatch {
    pub(in crate::plan) fn of_fill(wanted: WantedWatch, fill: EarlierFill, analysis: &Analysis) -> Self {
        let columns = changed_columns(analysis).map(|column| column.name.clone()).collect();
        Self { wanted, earlier: Some(Earlier::Fill(fill)), columns }
    }

    /// The fence on columns of one table, behind which `query` must still give their `checksums`.
    pub(crate) fn of_source(
        sources: &[SourceColumn],
        is_whole_table: bool,
        query: String,
        checksums: Vec<String>,
    ) -> Option<Self> {
        let first = sources.first()?;
        let names = Vec::from_iter(sources.iter().map(|source| source.column.name.clone()));
        let held = first.key.iter().map(|column| &column.name).chain(&names);
        let (columns, fenced) = match is_whole_table {
            true => (Vec::new(), Writes::all()),
            false => (names.clone(), Writes { update: Some(changed_condition(held)), delete: None, ..Writes::all() }),
        };
        let purpose = Purpose::Source {
            what: first.table.to_string(),
            for_good: true,
            by: Remover::SchemaChange,
            comparable: Err("it has checksums"),
        };
        let wanted = WantedWatch { table: first.table.clone(), from: 0, until: 0, purpose, fenced, replay: None };
        Some(Self { wanted, earlier: Some(Earlier::Read { query, checksums }), columns })
    }

    /// Adds to `watches` those of the fences on `parents` that keep a cascade out of a watched table. A cascade fires no trigger, so
    /// one that came after the check would go unseen.
    pub(crate) fn add_fences_on_parents(watches: &mut Vec<Self>, parents: &[WantedWatch]) {
        let fence = |wanted: &WantedWatch| {
            let Purpose::Cascade { into } = &wanted.purpose else { return None };
            let child = watches.iter().find(|watch| watch.table() == into)?;
            Some(Self { wanted: wanted.clone(), earlier: None, columns: child.columns.clone() })
        };
        watches.extend(Vec::from_iter(parents.iter().filter_map(fence)));
    }

    pub(crate) fn table(&self) -> &TableName {
        &self.wanted.table
    }

    pub(crate) fn replay(&self) -> Option<&Replay> {
        self.wanted.replay.as_ref().map(|replayed| &replayed.replay)
    }

    /// Whether the replay makes up for what the statement of this number has missed in `table`.
    pub(in crate::plan) fn covers(&self, statement: usize, table: &TableName) -> bool {
        let replayed = self.wanted.replay.as_ref().filter(|it| it.replay.needs_check());
        lower(self.table()) == *table && replayed.is_some_and(|it| it.statements.contains(&statement))
    }

    /// The watch for a plan. The tool's statement may have become several there, and the first that needs it ends it.
    pub(super) fn wanted_in(&self, analyses: &[Analysis]) -> Option<WantedWatch> {
        let mut chunks = analyses.iter().filter(|analysis| analysis.is_valid_change()).peekable();
        let first = chunks.peek()?.index;
        let is_watched = |column: &Column| self.columns.iter().any(|name| same_name(name, &column.name));
        let until = chunks.find(|part| changed_columns(part).any(is_watched)).map_or(first, |part| part.index);
        Some(WantedWatch { from: first, until, ..self.wanted.clone() })
    }
}

/// The columns that a schema change drops or redefines, as they were.
fn changed_columns(analysis: &Analysis) -> impl Iterator<Item = &Column> {
    let tables = analysis.before.as_deref().zip(analysis.after.as_deref());
    tables.into_iter().flat_map(|(before, after)| before.columns.apart_from(&after.columns))
}
