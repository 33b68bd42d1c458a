//! The check that comes before a backfill's source is removed, and that does not rest on the watch's triggers.
//!
//! The run computes a replayed backfill again, and every row must hold the result. That is true of an idle table only as long
//! as the migration itself changes nothing that the backfill reads or fills. So the replay ends, and is checked, before the
//! first statement that may do so. A fence keeps the source from there on.

use std::collections::BTreeSet;

use super::replay::{Added, CatchUp, ColumnName, RowChange, plan_linked_replay};
use crate::dml::Verb;
use crate::plan::{Earlier, EarlierFill, FencedSource, Replay, Watch};
use crate::sql::{Dialect, Function, tokens};
use crate::usage::Thing;

/// The most rows of a fenced source that are compared. The journal keeps twelve bytes for each.
pub(crate) const MOST_FENCED_ROWS: u64 = 100_000;

/// How a run makes sure that a watch has missed no write.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SourceCheck<'a> {
    /// The backfill is computed again.
    Recompute(&'a Replay),
    /// The source is compared with what it held when the fence went up.
    Compare(&'a FencedSource),
    /// The source must have the checksums that it had when a migration tool read it.
    Checksums { query: &'a str, checksums: &'a [String] },
    /// No row can be checked. There must be no sign that a write has passed the triggers.
    Signs,
}

impl Watch {
    /// The check before the watch ends. `None` if no source is lost then.
    pub(crate) fn source_check(&self, dialect: Dialect) -> Option<SourceCheck<'_>> {
        if let Some(Earlier::Read { query, checksums }) = &self.earlier {
            return Some(SourceCheck::Checksums { query, checksums });
        }
        match (&self.replay, &self.fenced_source) {
            (Some(replay), _) if !replay.needs_check() || self.ends_after_rows => None,
            (Some(replay), _) if replay.why_not_recomputable(dialect).is_none() => Some(SourceCheck::Recompute(replay)),
            (None, Some(source)) => Some(SourceCheck::Compare(source)),
            _ => (self.records && !self.destroys_nothing).then_some(SourceCheck::Signs),
        }
    }

    /// The fill that the watch replays, if that ran before the watch's plan.
    pub(crate) fn earlier_fill(&self) -> Option<&EarlierFill> {
        if let Some(Earlier::Fill(fill)) = &self.earlier { Some(fill) } else { None }
    }

    /// Whether the fence is up from the watch's first statement on, and not only in its last moment.
    pub(crate) fn fences_throughout(&self) -> bool {
        self.replay.is_none() || self.replays_only_after_stop
    }
}

/// Row changes that are replayed together, or not at all.
pub(in crate::plan) struct Chain {
    /// Their places among the row changes.
    pub(in crate::plan) members: BTreeSet<usize>,
    pub(in crate::plan) catch_up: Option<CatchUp>,
    /// The number of the row change before which the replay must end.
    pub(in crate::plan) ends_at: Option<usize>,
}

/// The chain of `changes[at]`, with a replay if its result can be told from what the migration's other statements write.
pub(in crate::plan) fn plan_checked_replay(changes: &[RowChange], added: &Added, at: usize) -> Chain {
    let (members, catch_up) = plan_linked_replay(changes, added, at);
    let (Some(&first), Some(&last), Some(_)) = (members.first(), members.last(), &catch_up) else {
        return Chain { members, catch_up: None, ends_at: None };
    };
    let backfills = Vec::from_iter(members.iter().map(|at| &changes[*at]));
    let filled = BTreeSet::from_iter(backfills.iter().flat_map(|backfill| backfill.written_columns()));
    let is_prefilled = filled.iter().any(|place| {
        let since = added.get(place).map_or(0, |column| column.added_by);
        changes[..first].iter().any(|earlier| earlier.statement > since && may_insert_value(earlier, place))
    });
    // The replay of an earlier backfill comes later than this one.
    let is_restamped = changes[..first].iter().filter(|earlier| earlier.backfill.is_some()).any(|earlier| {
        let is_read =
            |(table, column): &ColumnName| backfills.iter().any(|it| it.inputs.reads(table, Some(column)).is_some());
        earlier.written_columns().all(|place| added.contains_key(&place)) && earlier.implied.iter().any(is_read)
    });
    let disturbs = |at: &usize| {
        backfills.iter().any(|backfill| is_disturbed(backfill, &filled, &changes[*at], members.contains(at)))
    };
    let next = (first..changes.len()).find(disturbs);
    // Nothing can be checked inside a transaction of the migration.
    let is_apart = |next: usize| {
        next > last && (changes[next].transaction.is_none() || changes[next].transaction != changes[last].transaction)
    };
    // The effects of a trigger would come twice.
    let runs_trigger = backfills.iter().any(|backfill| backfill.footprint.runs_trigger);
    let is_checkable = !is_prefilled && !is_restamped && !runs_trigger && next.is_none_or(is_apart);
    let ends_at = next.filter(|_| is_checkable).map(|next| changes[next].statement);
    Chain { members, catch_up: catch_up.filter(|_| is_checkable), ends_at }
}

fn may_insert_value(change: &RowChange, (table, column): &ColumnName) -> bool {
    let is_listed = change.listed.counted.contains(table) || change.listed.of(&Thing::column(table, column)).is_some();
    let is_inserted = change.footprint.uses.written.contains(&(table.clone(), Verb::Insert));
    is_inserted && is_listed
}

/// Whether `change` may alter what a backfill reads, or the columns that its chain has `filled`. What a statement assigns itself
/// has been ruled out with the replay; this is about inserted rows, ON UPDATE, triggers and cascades.
fn is_disturbed(backfill: &RowChange, filled: &BTreeSet<ColumnName>, change: &RowChange, is_member: bool) -> bool {
    let is_key = |(table, column): &ColumnName| {
        backfill.walked.as_ref().is_some_and(|(walked, key)| walked == table && key.contains(column))
    };
    let is_hit = |place: &ColumnName| {
        if filled.contains(place) || backfill.moved.is_some() && backfill.tables.contains(&place.0) {
            return !is_member;
        }
        is_key(place) || backfill.inputs.reads(&place.0, Some(&place.1)).is_some()
    };
    let reaches_input = |write @ (table, verb): &(_, Verb)| {
        let is_unnamed = change.footprint.side_effects.contains(write) || *verb == Verb::Insert && !is_member;
        // A deleted row takes what an UPDATE has computed for it along.
        let is_harmless = *verb == Verb::Delete && backfill.tables.contains(table);
        is_unnamed && !is_harmless && backfill.inputs.reads(table, None).is_some()
    };
    // The replay of a move deletes copies and inserts them again, which their children would not survive.
    let adds_children = backfill.moved.is_some() && backfill.tables.iter().any(|table| change.parents.contains(table));
    change.implied.iter().any(is_hit)
        || adds_children
        || change.footprint.uses.written.iter().any(reaches_input)
        || !is_member && !change.footprint.opaque.is_empty()
}

impl Replay {
    /// Whether the statement that follows could destroy a write that this replay has missed. A row that is left NULL
    /// fails its NOT NULL instead.
    pub(crate) fn needs_check(&self) -> bool {
        self.where_null.is_none()
    }

    /// Why computing the backfill again would not show which rows are outdated, as the end of a sentence.
    pub(crate) fn why_not_recomputable(&self, dialect: Dialect) -> Option<&'static str> {
        for update in &self.updates {
            let (sql, tokens) = (&update.sql, tokens(&update.sql, dialect));
            let is_volatile = |at: usize| {
                let name = tokens[at].text(sql);
                let is_called =
                    tokens.get(at + 1).is_some_and(|next| next.is_punct(b'(')) || Function::Bare.applies_to(name);
                is_called && Function::Volatile.applies_to(name)
            };
            let is_query = tokens.iter().any(|token| token.is_any(sql, &["SELECT", "JOIN"]));
            if sql.is_empty() {
                return Some("its text is not in the journal");
            } else if self.draws_defaults || (0..tokens.len()).any(is_volatile) {
                return Some("it gives other values each time");
            } else if self.copies.is_none() && (is_query || update.chunks.shown.is_some()) {
                return Some("it reads other tables, which clients may change afterwards");
            }
        }
        None
    }
}
