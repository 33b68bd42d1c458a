//! The one place that decides whether a replay may change a row.
//!
//! | who has written the row | the replay only fills defaults | it would overwrite a value, or fails |
//! |---|---|---|
//! | a client, but not its new columns | replay | replay |
//! | a client has stored a value in its new columns | replay | the user's answer, also one given in advance |
//! | a client has cleared one of them, or nothing shows whether one has | the user's answer, also one given in advance | the same |
//! | no record says so, and writes have passed the triggers | replay | the user's answer to this stop |
//! | no record says so, and no client can have | the user's answer to this stop | the user's answer to this stop |

use super::records::Row;
use crate::consent::{Consent, Risk};
use crate::ddl::model::{Column, ForeignKey, Table, same_name};
use crate::dml::{Verb, updated_columns};
use crate::engine::apply::backfill::cells::{Values, named_columns};
use crate::plan::Watch;
use crate::plan::{Plan, Replay, WatchRecord};
use crate::report::one_line;

/// What a replay does to a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Nothing,
    /// It fills columns that hold a default, or makes the copies of a row that has none.
    Fills,
    Overwrites,
    Fails,
}

impl Change {
    /// `computed` is `None` if the backfill fails on the row.
    pub(super) fn between(stored: &Values, computed: Option<&Values>) -> Self {
        let Some(computed) = computed else { return Self::Fails };
        let cells = || stored.rows.iter().flatten().zip(computed.rows.iter().flatten());
        let mut changed = cells().filter(|(stored, computed)| stored.digest != computed.digest).peekable();
        match stored.rows.len() {
            count if count == computed.rows.len() && changed.peek().is_none() => Self::Nothing,
            count if count == computed.rows.len() && changed.all(|(stored, _)| stored.is_default) => Self::Fills,
            0 => Self::Fills,
            _ => Self::Overwrites,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Replay,
    /// The row holds what the backfill computes.
    Current,
    /// The row keeps its values, as the user has chosen. Only its columns that hold a default are filled.
    Keep,
    /// A client's value differs, and the user must choose.
    Ask,
    /// The row differs for no known reason, and the user must choose.
    Doubt,
}

/// Who has written a row, as far as the records and the table's foreign keys tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Writer {
    ClientOfSource,
    ClientOfNewColumns,
    /// An earlier stop has shown the row to the user.
    Doubted,
    Unknown,
}

/// A row that differs from what the backfill computes, and that the run may not change by itself.
#[derive(Debug)]
pub(crate) struct Conflict {
    pub(super) row: Row,
    /// No record shows that a client has stored the value.
    pub(crate) is_doubted: bool,
    /// The key and both values, in one line.
    pub(crate) shown: String,
}

/// One line on a row: its key, what it holds, and what the backfill computes or why that fails.
pub(super) fn describe(key: &str, stored: &Values, computed: Result<&Values, &str>) -> String {
    let shown = |values: &Values| {
        let rows = values.rows.iter().map(|row| Vec::from_iter(row.iter().map(|cell| cell.shown.as_str())).join(", "));
        if values.rows.is_empty() { "no row".to_owned() } else { Vec::from_iter(rows.take(3)).join(" and ") }
    };
    let computed = computed.map_or_else(|error| format!("fails: {error}"), |it| format!("computes {}", shown(it)));
    one_line(&format!("{key}: stored is {}; the backfill {computed}", shown(stored))).into_owned()
}

/// How a fill has been left alone until its watch began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unwatched {
    /// Each value that the fill has not stored itself has got a record.
    WithFingerprints,
    /// Any value may be a client's, and a client may have cleared any column that holds a default.
    Blindly,
}

#[derive(Debug, Default)]
pub(super) struct Judge {
    /// The answer that the plan or this `resume` has for a client's value.
    answer: Option<Verdict>,
    /// The answer of this `resume`. Only that can have been given after a look at the doubted rows.
    answer_to_stop: Option<Verdict>,
    /// Foreign keys fire no trigger. One changes what the backfill reads, deletes rows of its source, or changes its new columns.
    /// One that changes the key counts as the last kind, because the record of a client's value stays behind under the old key.
    cascades_into_source: bool,
    cascades_into_rows: bool,
    cascades_into_new_columns: bool,
    /// The backfill gives other values the second time, and its own writes are among the records.
    distrusts_records: bool,
    /// The column is about to become NOT NULL, so a value that was cleared counts as cleared before the fill. That does not hold
    /// where the fill would fire a trigger for that row a second time.
    pub(super) null_cannot_stay: bool,
    /// Writes have passed the triggers, and no longer do.
    pub(super) is_bypassed: bool,
    pub(super) unwatched: Option<Unwatched>,
}

impl Judge {
    /// `filled` are the names of the columns that the backfill decides, and `answers` what the plan and `resume` say of rows that differ.
    pub(super) fn new(source: &Table, replay: &Replay, filled: &[&str], plan: &Plan, answers: Answers) -> Self {
        let named = replay.updates.first().map(|first| named_columns(source, replay, &first.chunks, plan.dialect()));
        let is_filled =
            |column: &&Column| replay.copies.is_none() && filled.iter().any(|it| same_name(it, &column.name));
        let (filled, read): (Vec<&Column>, Vec<&Column>) = named.into_iter().flatten().partition(is_filled);
        let cascades_into = |columns: &[&Column]| {
            let mut keys = source.foreign_keys.iter().filter(|key| key.changes_values());
            keys.any(|key| columns.iter().any(|it| key.columns.contains(&it.id)))
        };
        let key = replay.updates.iter().take(1).flat_map(|first| &first.chunks.key);
        let key = Vec::from_iter(key.filter_map(|part| source.column(&part.name)));
        let is_restamped = |column: &&Column| {
            let assigned = |sql| updated_columns(Verb::Update, sql, plan.dialect()).unwrap_or_default();
            column.on_update_now
                && replay.updates.iter().any(|it| !assigned(&it.sql).contains(&column.name.to_lowercase()))
        };
        Self {
            answer: answers.to_stop.or(answers.of_plan),
            answer_to_stop: answers.to_stop,
            cascades_into_source: cascades_into(&read),
            cascades_into_rows: source.foreign_keys.iter().any(ForeignKey::cascades),
            cascades_into_new_columns: cascades_into(&filled) || replay.copies.is_none() && cascades_into(&key),
            distrusts_records: replay.records_own_writes && read.iter().any(is_restamped),
            null_cannot_stay: false,
            is_bypassed: false,
            unwatched: None,
        }
    }

    pub(super) fn keep_client_values(&mut self) {
        self.answer.get_or_insert(Verdict::Keep);
    }

    /// Whether a default in the row may be what a client has stored, and not what the fill has missed.
    pub(super) fn may_be_cleared(&self, row: &Row) -> bool {
        row.is_cleared() || self.unwatched == Some(Unwatched::Blindly) && !self.null_cannot_stay
    }

    /// `is_gone`: the source has no such row.
    fn writer(&self, row: &Row, is_gone: bool) -> Writer {
        let has = |wanted: WatchRecord| row.records.iter().any(|(_, kind)| *kind == wanted);
        if has(WatchRecord::Doubted) {
            Writer::Doubted
        } else if has(WatchRecord::ClientValue)
            || has(WatchRecord::Kept)
            || row.is_cleared()
            || self.unwatched == Some(Unwatched::Blindly)
        {
            Writer::ClientOfNewColumns
        } else if self.distrusts_records {
            Writer::Unknown
        } else if has(WatchRecord::Written) || self.unwatched.is_some() && !self.is_bypassed {
            Writer::ClientOfSource
        } else if self.cascades_into_new_columns {
            Writer::ClientOfNewColumns
        } else if !self.is_bypassed && if is_gone { self.cascades_into_rows } else { self.cascades_into_source } {
            Writer::ClientOfSource
        } else {
            Writer::Unknown
        }
    }

    /// Whether a row is replayed whatever it holds, so that its values need not be read.
    pub(super) fn replays_unseen(&self, row: &Row) -> bool {
        !row.records.is_empty() && self.writer(row, false) == Writer::ClientOfSource
    }

    pub(super) fn verdict(&self, row: &Row, is_gone: bool, change: Change) -> Verdict {
        match (self.writer(row, is_gone), change) {
            _ if self.replays_unseen(row) => Verdict::Replay,
            (_, Change::Nothing) => Verdict::Current,
            (Writer::ClientOfSource, _) => Verdict::Replay,
            (Writer::ClientOfNewColumns, Change::Fills) if !self.may_be_cleared(row) => Verdict::Replay,
            (Writer::ClientOfNewColumns, _) => self.answer.unwrap_or(Verdict::Ask),
            (Writer::Unknown, Change::Fills) if self.is_bypassed => Verdict::Replay,
            (Writer::Unknown, _) => Verdict::Doubt,
            (Writer::Doubted, _) => self.answer_to_stop.unwrap_or(Verdict::Doubt),
        }
    }
}

/// What the user has chosen for rows whose stored values differ from the computed ones.
#[derive(Clone, Copy)]
pub(super) struct Answers {
    of_plan: Option<Verdict>,
    to_stop: Option<Verdict>,
}

impl Answers {
    pub(super) fn on(watch: &Watch, plan: &Plan, answers_to_stop: &Consent) -> Self {
        let verdict = |consent: &Consent| {
            let choice = consent.choice([Risk::KeepClientValues, Risk::RecomputeValues], &watch.subject())?;
            Some(if choice == Risk::KeepClientValues { Verdict::Keep } else { Verdict::Replay })
        };
        Self { of_plan: verdict(&plan.accepted), to_stop: verdict(answers_to_stop) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::apply::backfill::cells::Cell;

    /// Each row is a list of digests, of which 0 is the default.
    fn values(rows: &[&[u64]]) -> Values {
        let cell = |digest: &u64| Cell { digest: *digest, is_default: *digest == 0, shown: digest.to_string() };
        Values { shown_key: String::new(), rows: rows.iter().map(|row| row.iter().map(cell).collect()).collect() }
    }

    fn row(kinds: &[WatchRecord]) -> Row {
        Row { key: Vec::new(), records: kinds.iter().map(|kind| (1, *kind)).collect() }
    }

    #[test]
    fn a_replay_only_fills_if_each_value_that_it_changes_is_a_default() {
        let change = |stored, computed| Change::between(&values(stored), Some(&values(computed)));
        assert_eq!(change(&[&[1, 2]], &[&[1, 2]]), Change::Nothing);
        assert_eq!(change(&[&[1, 0]], &[&[1, 2]]), Change::Fills);
        assert_eq!(change(&[&[3, 0]], &[&[1, 2]]), Change::Overwrites);
        assert_eq!(change(&[], &[]), Change::Nothing);
        assert_eq!(change(&[], &[&[1]]), Change::Fills);
        assert_eq!(change(&[&[1]], &[]), Change::Overwrites);
        assert_eq!(change(&[&[1], &[1]], &[&[1]]), Change::Overwrites);
    }

    #[test]
    fn a_clients_value_is_overwritten_only_on_the_users_word() {
        let written = row(&[WatchRecord::Written, WatchRecord::ClientValue]);
        assert_eq!(Judge::default().verdict(&written, false, Change::Overwrites), Verdict::Ask);
        assert_eq!(Judge::default().verdict(&written, false, Change::Fills), Verdict::Replay);
        let keeps = Judge { answer: Some(Verdict::Keep), ..Judge::default() };
        assert_eq!(keeps.verdict(&written, false, Change::Overwrites), Verdict::Keep);
        assert_eq!(keeps.verdict(&row(&[WatchRecord::Written]), false, Change::Overwrites), Verdict::Replay);
    }

    #[test]
    fn a_value_that_a_client_has_cleared_is_no_gap() {
        let cleared = row(&[WatchRecord::Written, WatchRecord::Cleared]);
        assert_eq!(Judge::default().verdict(&cleared, false, Change::Fills), Verdict::Ask);
        assert_eq!(Judge::default().verdict(&cleared, false, Change::Nothing), Verdict::Current);
    }

    #[test]
    fn an_answer_in_advance_does_not_cover_a_row_that_no_client_can_have_written() {
        let judge = Judge { answer: Some(Verdict::Replay), ..Judge::default() };
        for change in [Change::Fills, Change::Overwrites, Change::Fails] {
            assert_eq!(judge.verdict(&row(&[]), false, change), Verdict::Doubt);
            assert_eq!(judge.verdict(&row(&[WatchRecord::Doubted]), false, change), Verdict::Doubt);
        }
        let resumed = Judge { answer_to_stop: Some(Verdict::Replay), ..judge };
        assert_eq!(resumed.verdict(&row(&[WatchRecord::Doubted]), false, Change::Overwrites), Verdict::Replay);
        assert_eq!(resumed.verdict(&row(&[]), false, Change::Overwrites), Verdict::Doubt);
    }

    #[test]
    fn without_fingerprints_no_default_counts_as_unfilled() {
        let blind = || Judge { unwatched: Some(Unwatched::Blindly), ..Judge::default() };
        assert_eq!(blind().verdict(&row(&[]), false, Change::Fills), Verdict::Ask);
        let keeps = Judge { answer: Some(Verdict::Keep), ..blind() };
        assert_eq!(keeps.verdict(&row(&[]), false, Change::Fills), Verdict::Keep);
        let before_not_null = Judge { null_cannot_stay: true, ..blind() };
        assert_eq!(before_not_null.verdict(&row(&[]), false, Change::Fills), Verdict::Replay);
    }

    #[test]
    fn a_write_past_the_triggers_may_have_been_to_the_new_columns_and_a_cascade_cannot() {
        let bypassed = Judge { is_bypassed: true, cascades_into_source: true, ..Judge::default() };
        assert_eq!(bypassed.verdict(&row(&[]), false, Change::Fills), Verdict::Replay);
        assert_eq!(bypassed.verdict(&row(&[]), false, Change::Overwrites), Verdict::Doubt);
        let cascaded = Judge { is_bypassed: false, ..bypassed };
        assert_eq!(cascaded.verdict(&row(&[]), false, Change::Overwrites), Verdict::Replay);
        assert_eq!(cascaded.verdict(&row(&[]), true, Change::Overwrites), Verdict::Doubt);
    }
}
