//! Decides whether a roll builds the indexes of shadow tables, and estimates each table's time.

use std::collections::BTreeMap;

use super::estimate::{CopyTime, copy_time};
use crate::ddl::Reason;
use crate::plan::{Amount, Analysis, LateIndexes, PlannedStatement, ShadowTable, Situation, Values};
use crate::reason_code::ReasonCode;

/// No node leaves the rotation to save fewer seconds than this.
const MIN_SECONDS_SAVED: f64 = 10.0;

/// Gives the tables of one swap their late indexes. Returns the time of each, by the number of its statement.
pub(in crate::plan) fn assign_late_indexes(
    tables: &mut [ShadowTable],
    analyses: &[Analysis],
    situation: &Situation<'_>,
) -> BTreeMap<usize, CopyTime> {
    let mut times = BTreeMap::new();
    for at in 0..tables.len() {
        let table = &tables[at];
        let amount = situation.sizes.get(&table.table).and_then(Amount::of);
        let Some((amount, values)) = amount.zip(values_of(table, analyses)) else { continue };
        let time_with = |late| copy_time(values.after, amount, late, situation);
        let late = LateIndexes::of(table, values, tables);
        let (plain, rolled) = (time_with(None), time_with(late.as_ref()));
        let saved = analyses.iter().find(|it| it.index == table.statement).and_then(|it| it.methods.saved_index_roll);
        if situation.may_roll_indexes() && saved.unwrap_or(rolled.to_compare + MIN_SECONDS_SAVED < plain.to_compare) {
            times.insert(table.statement, rolled);
            tables[at].late_indexes = late;
        } else {
            times.insert(table.statement, plain);
        }
    }
    times
}

/// A table's definitions around its swap, whose statements `analyses` begins with.
fn values_of<'a>(table: &ShadowTable, analyses: &'a [Analysis]) -> Option<Values<'a>> {
    if table.is_swap_back() {
        return None;
    }
    let mut values: Option<Values<'a>> = None;
    for analysis in analyses.iter().take_while(|analysis| analysis.index <= table.statement) {
        if let Some(Ok(step)) = &analysis.methods.alter_step
            && step.table == table.table
        {
            values.get_or_insert(step.values()).after = step.values().after;
        }
    }
    values
}

/// Puts the times into the statements' estimates, and says where nodes will leave the rotation.
pub(in crate::plan) fn add_estimates_and_notes(times: &BTreeMap<usize, CopyTime>, statements: &mut [PlannedStatement]) {
    for statement in statements {
        let Some(time) = times.get(&statement.index) else { continue };
        (statement.estimate.total_seconds, statement.estimate.chunk_seconds) = (Some(time.total), time.backfill);
        if time.index_build.is_some() {
            (statement.estimate.node_seconds, statement.estimate.typical) = (time.index_build, false);
            let text = "The shadow table gets its plain indexes after the backfill, which is less work. One node after the \
                        other leaves the rotation to build them.";
            statement.reasons.push(Reason::new(ReasonCode::IndexesLast, text));
        }
    }
}
