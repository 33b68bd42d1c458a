//! `row-by-row`: with this answer the chunks of a large row change run while clients write, although its shape is not online.

use super::wanted::{RowByRow, WantedWatch};
use crate::consent::Risk;
use crate::ddl::Reason;
use crate::plan::{Analysis, Situation, Strategy};

impl RowByRow {
    pub(in crate::plan) fn reason() -> Reason {
        let text = "Clients write meanwhile, as you have accepted. Each row changes once, but a transaction may find some rows done, \
                    and others not.";
        Reason::of_harm(Risk::RowByRow, text)
    }

    /// Makes the trade where the user has chosen it. Returns whether it has.
    pub(in crate::plan) fn take_if_chosen(analysis: &mut Analysis, situation: &Situation<'_>) -> bool {
        let Some(trade) = analysis.backfill.row_by_row.clone() else { return false };
        let statement = analysis.source.subject();
        let subjects =
            Vec::from_iter(trade.lifted.iter().map(|fence| statement.on(&fence.table)).chain([statement.clone()]));
        if !subjects.iter().any(|subject| situation.allows(Risk::RowByRow, subject)) {
            return false;
        }
        // The fence gives the plain client's result, so it stays where it is accepted too, unless only the other answer names it.
        let is_named = |subject| situation.consent.is_some_and(|consent| consent.names(Risk::RowByRow, subject));
        if subjects.iter().any(|it| situation.allows(Risk::WritesRejected, it)) && !subjects.iter().any(is_named) {
            return false;
        }
        analysis.backfill.row_by_row = None;
        let watches = &mut analysis.backfill.watches;
        for fence in &trade.lifted {
            if let Some(at) = watches.iter().rposition(|watch| watch == fence) {
                watches.remove(at);
            }
        }
        let is_possible = |fence: &WantedWatch| {
            situation.policy.allows(Strategy::Guards) && !situation.no_triggers.contains_key(&fence.table)
        };
        watches.extend(trade.on_key.into_iter().filter(is_possible));
        analysis.backfill.rows.iter_mut().for_each(|rows| rows.needs_fence = false);
        true
    }
}
