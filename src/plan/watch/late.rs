//! Watches that begin late: under `migrate` a source's fate is known only when the statement comes that removes it.
//!
//! The triggers then see only what clients write from there on. What was noted when the source was read stands in for them
//! until then: see [`Earlier`].

use super::replay::changed_condition;
use super::wanted::{Purpose, Remover, WantedWatch, Writes};
use crate::ddl::model::{Column, same_name};
use crate::plan::backfill::SourceColumn;
use crate::plan::facts::TableName;
use crate::plan::shadow_table::swaps::FOREIGN_KEY_GAP;
use crate::plan::{Analysis, Earlier, EarlierFill, LateCheck, Method, PlannedStatement, Replay, Situation, Watch};
use crate::reason_code::RowDefect;
use crate::usage::lower;

/// A request for a watch that lasts for one statement of a migration tool.
#[derive(Clone, Debug)]
pub struct LateWatch {
    wanted: WantedWatch,
    earlier: Earlier,
    /// The columns that the statement drops or redefines. Empty if it removes rows.
    columns: Vec<String>,
}

impl LateWatch {
    pub(in crate::plan) fn of_fill(wanted: WantedWatch, fill: EarlierFill, analysis: &Analysis) -> Self {
        let columns = changed_columns(analysis).map(|column| column.name.clone()).collect();
        Self { wanted: wanted.for_brief_fence(), earlier: Earlier::Fill(fill), columns }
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
            in_use: true,
            by: Remover::SchemaChange,
            comparable: Err("it has checksums"),
        };
        let wanted = WantedWatch { table: first.table.clone(), from: 0, until: 0, purpose, fenced, replay: None };
        Some(Self { wanted, earlier: Earlier::Read { query, checksums }, columns })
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
    fn wanted_in(&self, analyses: &[Analysis]) -> Option<WantedWatch> {
        let mut parts = analyses.iter().filter(|analysis| analysis.is_valid_change()).peekable();
        let first = parts.peek()?.index;
        let is_watched = |column: &Column| self.columns.iter().any(|name| same_name(name, &column.name));
        let until = parts.find(|part| changed_columns(part).any(is_watched)).map_or(first, |part| part.index);
        Some(WantedWatch { from: first, until, ..self.wanted.clone() })
    }
}

/// The columns that a schema change drops or redefines, as they were.
fn changed_columns(analysis: &Analysis) -> impl Iterator<Item = &Column> {
    let tables = analysis.before.as_deref().zip(analysis.after.as_deref());
    tables.into_iter().flat_map(|(before, after)| before.columns.apart_from(&after.columns))
}

/// Leaves the search for NULLs to the run, where a replay fills them first.
pub(crate) fn defer_null_checks(analyses: &mut [Analysis], watches: &[LateWatch]) {
    if !watches.iter().any(|watch| matches!(watch.wanted.purpose, Purpose::NotNull { .. })) {
        return;
    }
    for data in analyses.iter_mut().map(|analysis| &mut analysis.data) {
        let of_nulls = data.data_checks.extract_if(.., |check| check.code == RowDefect::Nulls && check.blind.is_none());
        data.late_checks.extend(of_nulls.map(LateCheck::from));
    }
}

/// What stands before a tool's statement that adds a foreign key again, once the user has accepted its orphans.
pub(crate) const WITHOUT_FOREIGN_KEY_CHECKS: &str = "SET STATEMENT foreign_key_checks = 0 FOR ";

/// Leaves out the search for orphans where the user has accepted them in that way. Any other new key is refused over orphans.
pub(crate) fn drop_accepted_orphan_checks(analyses: &mut [Analysis], accepted: &[String]) {
    let is_accepted = accepted.iter().any(|code| code == FOREIGN_KEY_GAP);
    for analysis in
        analyses.iter_mut().filter(|it| is_accepted && it.source.sql.starts_with(WITHOUT_FOREIGN_KEY_CHECKS))
    {
        analysis.data.data_checks.retain(|check| check.code != RowDefect::Orphans);
    }
}

/// The watches of the situation, placed among the analyses of a plan.
pub(in crate::plan) fn placed(analyses: &[Analysis], situation: &Situation<'_>) -> Vec<(WantedWatch, Earlier)> {
    let place = |watch: &LateWatch| Some((watch.wanted_in(analyses)?, watch.earlier.clone()));
    situation.late_watches.iter().filter_map(place).collect()
}

/// Gives the planned statements their watches. Where triggers are not possible, the replay and the check run without them.
pub(in crate::plan) fn attach(
    placed: Vec<(WantedWatch, Earlier)>,
    planned: &mut [PlannedStatement],
    situation: &Situation<'_>,
) {
    let taken = planned.iter().map(|statement| statement.watches.len()).sum::<usize>() + planned.len();
    for (number, (wanted, earlier)) in placed.into_iter().enumerate() {
        let Some(within) = planned.get_mut(wanted.from - 1..wanted.until) else { continue };
        let mut watch = wanted.recording_watch(taken + number, wanted.replay.as_ref(), within, situation);
        if wanted.objection(within, situation).is_some() {
            (watch.triggers, watch.narrow) = (Vec::new(), true);
        }
        if let Some(statement) = within.last_mut().filter(|last| last.method() != Method::Refuse) {
            statement.watches.push(Watch { earlier: Some(earlier), ..watch });
        }
    }
}
