//! The rows and bytes that a statement works on.

use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{
    Amount, Analysis, DataConcerned, MAX_ROWS_PER_TRANSACTION, Rolling, RowBytes, Situation, StatementRole,
};
use std::borrow::Cow;
use std::collections::BTreeSet;

/// Rows and bytes of the tables that the statement works on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    pub(super) rows: Option<u64>,
    pub(super) bytes: Option<u64>,
    pub(super) amount: Option<Amount>,
    pub(super) row: RowBytes,
    pub(super) tables: usize,
    /// A table's statistics are stale, so its size is derived from its file.
    pub(super) guessed: bool,
}

pub(super) fn size(analysis: &Analysis, situation: &Situation<'_>) -> Size {
    let facts: Option<Vec<Cow<'_, TableFacts>>> = if analysis.data.drops.is_empty() {
        // For a row change, the size of a `seq_1_to_N` table stays unknown: the run decides whether it needs chunks.
        let is_counted =
            |table: &TableName| analysis.role != StatementRole::Rows || situation.sizes.contains_key(table);
        let facts = |table| if is_counted(table) { facts_of(table, situation) } else { None };
        analysis.data.weighs.as_ref().and_then(|tables| tables.iter().map(facts).collect())
    } else {
        let dropped = |table: &TableName| analysis.data.drops.contains(&table.database);
        let there = situation.sizes.iter().filter(|(table, _)| dropped(table)).map(|(_, facts)| Cow::Borrowed(facts));
        (situation.rolling != Rolling::Offline).then(|| there.collect())
    };
    let Some(mut facts) = facts else { return Size::default() };
    if let [only] = &mut facts[..]
        && let Some(named) = only.of_partitions(&analysis.effect.partitions)
    {
        *only = Cow::Owned(named);
    }
    Size {
        rows: facts.iter().map(|facts| facts.rows).sum(),
        bytes: facts.iter().map(|facts| facts.bytes()).sum(),
        amount: facts.iter().map(|facts| Amount::of(facts)).try_fold(Amount::default(), |all, one| Some(all.and(one?))),
        row: RowBytes::of(facts.iter().map(AsRef::as_ref)).at_least(analysis.backfill.row_bytes),
        tables: facts.len(),
        guessed: facts.iter().any(|facts| Amount::statistics_are_old(facts)),
    }
}

/// Adds the sources of earlier INSERT .. SELECTs to the tables whose sizes set a statement's cost.
pub(super) fn count_added_rows(analyses: &mut [Analysis], situation: &Situation<'_>) {
    let selects_few: BTreeSet<usize> = analyses.iter().filter(|one| one.backfill.few).map(|one| one.index).collect();
    let is_large =
        |table: &TableName| facts_of(table, situation).and_then(|it| it.rows) > Some(MAX_ROWS_PER_TRANSACTION);
    for DataConcerned { weighs, filled_from, .. } in analyses.iter_mut().map(|analysis| &mut analysis.data) {
        // A large source says nothing about the few rows selected from it. The run checks the target's real size before TOI.
        let counts = |(insert, source): &&(usize, TableName)| {
            facts_of(source, situation).is_some() && !(selects_few.contains(insert) && is_large(source))
        };
        weighs.iter_mut().for_each(|tables| tables.extend(filled_from.iter().filter(counts).map(|it| it.1.clone())));
    }
}

/// The facts of a table. One of the Sequence engine, such as `seq_1_to_100`, has its number of rows in its name.
fn facts_of<'s>(table: &TableName, situation: &Situation<'s>) -> Option<Cow<'s, TableFacts>> {
    /// The assumed length of a row that is made from a number.
    const ROW_BYTES: u64 = 100;
    situation.sizes.get(table).map(Cow::Borrowed).or_else(|| {
        let (first, last) = table.table.strip_prefix("seq_")?.split_once("_to_")?;
        let rows = last.split('_').next()?.parse::<u64>().ok()?.abs_diff(first.parse().ok()?).saturating_add(1);
        let (data_bytes, index_bytes) = (Some(rows.saturating_mul(ROW_BYTES)), Some(0));
        Some(Cow::Owned(TableFacts { rows: Some(rows), data_bytes, index_bytes, ..TableFacts::default() }))
    })
}
