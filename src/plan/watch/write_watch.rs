//! Triggers that watch what clients write between two statements of a migration.
//!
//! They record the key of each row that a client writes, so that a backfill can be replayed on just these rows. They also block
//! writes (a fence): while the run holds a named lock on the node, they refuse such a write with error 1205. A run that stops
//! or dies lets go of the lock, so a fence never outlives it; the record goes on.

use std::collections::BTreeSet;

use sha2::{Digest, Sha256};

use super::merge::{Granted, merge_fences};
use super::source_check::MOST_FENCED_ROWS;
use super::triggers::{RecordTable, WatchTriggers, triggers_on_copies};
use super::wanted::{Purpose, Remover, Replayed, WantedWatch, Writes};
use crate::ddl::Reason;
use crate::plan::facts::TableName;
use crate::plan::{
    Analysis, Execution, FencedSource, KeyFence, Method, PlannedStatement, Situation, Strategy, TriggerKind, Watch,
};
use crate::reason_code::ReasonCode;
use crate::text::thousands;

impl Watch {
    /// The fence that replaces a tool's LOCK TABLES on a table. It belongs to no run that could be resumed, and records nothing.
    pub(crate) fn of_lock(table: TableName) -> Self {
        WantedWatch::of_lock(table, 0, 0).watch(0, None, None)
    }

    /// The fence that a run puts up by itself, on a table of [`RowWork::standby_fence`](crate::plan::RowWork::standby_fence).
    /// `home` is the journal's database, in which it records the writes that come while the run is stopped.
    pub(crate) fn standby(table: TableName, statement: usize, home: &str) -> Self {
        let wanted = WantedWatch { purpose: Purpose::Chunks, ..WantedWatch::of_lock(table, statement, statement) };
        wanted.watch(usize::MAX - 1, None, Some(home))
    }
}

/// Attaches the requested watches to the planned statements, and asks where no triggers are possible.
pub(crate) fn attach_watches(analyses: &[Analysis], planned: &mut [PlannedStatement], situation: &Situation<'_>) {
    let all =
        analyses.iter().flat_map(|analysis| analysis.backfill.watches.iter().map(move |wanted| (analysis, wanted)));
    let with_held_key = BTreeSet::from_iter(all.clone().flat_map(|(_, wanted)| wanted.statements_with_held_key()));
    let mut granted = Vec::<Granted>::new();
    for (number, (analysis, wanted)) in all.enumerate() {
        let Some(within) = planned.get_mut(wanted.from - 1..wanted.until) else { continue };
        let is_for_key = wanted.purpose == Purpose::Key { loses_source: false };
        if within.last().is_none_or(|last| last.method() == Method::Refuse)
            || is_for_key && with_held_key.contains(&(&wanted.table, wanted.from))
        {
            continue;
        }
        if wanted.is_needless(within, &granted) {
            wanted.keep_on_standby(number, within, situation);
        } else if let Some(why) = wanted.objection(within, situation) {
            wanted.without_triggers(&why, within, situation);
        } else {
            granted.extend(wanted.granted(number, analysis, within));
        }
    }
    // `resume` may get the answer `row-by-row` for a statement that keeps losing.
    for analysis in analyses {
        let on_key = analysis.backfill.row_by_row.as_ref().and_then(|trade| trade.on_key.first());
        if let (Some(wanted), Some(within)) = (on_key, planned.get_mut(analysis.index - 1..analysis.index))
            && wanted.is_needless(within, &granted)
            && wanted.objection(within, situation).is_none()
        {
            wanted.keep_on_standby(usize::MAX - 2, within, situation);
        }
    }
    drop_covered_replays(&mut granted);
    let checked = granted.iter().filter(|it| it.is_recomputed()).map(|it| (it.wanted.table.clone(), it.wanted.until));
    let checked = Vec::from_iter(checked);
    for watch in merge_fences(granted, planned) {
        // A stopped run blocks no writes, so each fence records them. But the check of a replay finds what a cascade has
        // changed, and the row check before NOT NULL finds a NULL.
        let records = match &watch.wanted.purpose {
            Purpose::Cascade { into } => !checked.contains(&(into.clone(), watch.wanted.until)),
            Purpose::NotNull { .. } => watch.wanted.replays(),
            _ => true,
        };
        watch.attach(records, &mut planned[watch.wanted.from - 1..watch.wanted.until], situation);
    }
    planned.iter_mut().for_each(|statement| keep_fence_for_conflicts(statement, situation));
}

/// Notes the tables that are fenced if a row change keeps losing against clients, unless its chunks have a fence that serves.
fn keep_fence_for_conflicts(statement: &mut PlannedStatement, situation: &Situation<'_>) {
    let Execution::Rows { rows } = &mut statement.execution else { return };
    if rows.needs_fence || rows.lists_its_rows() || !situation.policy.allows(Strategy::Guards) {
        return;
    }
    // A view has no rows of its own, and can have no trigger.
    let is_possible = |table: &&TableName| {
        situation.sizes.get(*table).is_some_and(|facts| facts.rows.is_some())
            && !situation.no_triggers.contains_key(*table)
    };
    rows.standby_fence = statement.effect.tables.iter().filter(is_possible).cloned().collect();
}

/// The fill of a new table needs no replay of its own if one that ends later covers it.
fn drop_covered_replays(granted: &mut Vec<Granted>) {
    let replays =
        granted.iter().filter(|it| !it.is_fenced).filter_map(|it| Some((it.wanted.until, it.wanted.replay.as_ref()?)));
    let covered =
        replays.flat_map(|(until, replayed)| replayed.statements.iter().copied().filter(move |it| *it < until));
    let covered = Vec::from_iter(covered);
    granted.retain(|it| !(it.wanted.is_for_chunks() && it.wanted.replays() && covered.contains(&it.wanted.until)));
}

fn is_copied(statement: &PlannedStatement, table: &TableName) -> bool {
    statement.method() == Method::ShadowTable && statement.effect.tables.contains(table)
}

/// Whether a statement leaves clients far more time to write than the plain client does.
pub(super) fn is_stretched(statement: &PlannedStatement) -> bool {
    statement.is_decided_by(ReasonCode::InChunks) || !matches!(statement.method(), Method::Toi | Method::Rows)
}

impl Granted {
    /// Whether the run computes the backfill again before its source goes.
    fn is_recomputed(&self) -> bool {
        let replay = self.wanted.replay.as_ref().filter(|_| !self.wanted.is_for_chunks());
        replay.is_some_and(|it| it.replay.needs_check() && it.replay.why_not_recomputable(self.dialect).is_none())
    }

    /// Gives the last of the statements `within` the watch its triggers, its reasons and its questions.
    fn attach(&self, records: bool, within: &mut [PlannedStatement], situation: &Situation<'_>) {
        let Self { wanted, number, dialect, is_fenced, .. } = self;
        let replay = wanted.replay.as_ref();
        let mut watch = match records {
            true => wanted.recording_watch(*number, replay, within, situation),
            false => wanted.watch(*number, replay, None),
        };
        watch.replays_only_after_stop = *is_fenced && replay.is_some();
        watch.ends_after_rows = wanted.is_for_chunks() && replay.is_some();
        watch.replays_before =
            replay.map_or_else(|| self.removals.clone(), |it| wanted.checks_of_filled_rows(it, within));
        let unchecked = match (&watch.replay, wanted.fenced_source(within, situation)) {
            _ if watch.ends_after_rows => None,
            (Some(replay), _) if replay.needs_check() => replay.why_not_recomputable(*dialect).map(str::to_owned),
            (None, Some(Err(why))) => Some(why),
            (None, Some(Ok(source))) => {
                watch.fenced_source = Some(source);
                None
            }
            _ => None,
        };
        let unchecked = unchecked.map(|why| {
            let WantedWatch { table, from, .. } = wanted;
            let text = format!(
                "Only triggers protect what clients write to {table} from statement {from} on. The backfill cannot be checked \
                 before its source goes, because {why}. The run stops if it finds a sign that a write has passed them."
            );
            Reason::new(ReasonCode::BackfillUnchecked, text)
        });
        let Some(statement) = within.last_mut() else { return };
        for reason in
            [if *is_fenced { wanted.fence_reason() } else { wanted.replay_reason() }].into_iter().chain(unchecked)
        {
            if !statement.reasons.contains(&reason) {
                statement.reasons.push(reason);
            }
        }
        let questions = wanted.questions_on(&watch, statement, situation);
        statement.if_written.extend(questions);
        statement.watches.push(watch);
    }
}

impl WantedWatch {
    /// Decides between replay and fence. `within` are the statements that the watch spans.
    fn granted(&self, number: usize, analysis: &Analysis, within: &[PlannedStatement]) -> Option<Granted> {
        let mut wanted = self.clone();
        let copies = wanted.replay.as_ref().and_then(|it| it.replay.copies.as_deref());
        // Without triggers on the new table, a replay would replace what clients have written there.
        if copies.is_some_and(|copies| !self.can_watch_copies(&copies.table, within)) {
            wanted.replay = None;
        }
        // A trigger that the migration has made may write the new columns in any UPDATE.
        if wanted.purpose == Purpose::NewValues && analysis.new_trigger {
            wanted.fenced.insert = Writes::all().insert;
        }
        // A replay would give inserted rows other ids, which a brief fence avoids.
        let inserts_again = wanted.replay.as_ref().is_some_and(|it| it.replay.copies.is_some());
        let is_fenced = wanted.replay.is_none() || inserts_again && !within.iter().any(is_stretched);
        // A stop ends a fence. Where the backfill can be checked, `resume` replays it on what clients have written since.
        if is_fenced {
            wanted.replay.take_if(|it| it.replay.why_not_recomputable(analysis.dialect).is_some());
        }
        let has_work = !is_fenced || wanted.fenced != Writes::default();
        has_work.then_some(Granted { wanted, number, dialect: analysis.dialect, is_fenced, removals: Vec::new() })
    }

    /// The statements whose chunks need no fence on the key of this watch's table: it replays a moved row, or rejects the move.
    fn statements_with_held_key(&self) -> impl Iterator<Item = (&TableName, usize)> {
        let statements = match (&self.replay, &self.purpose) {
            (Some(replayed), Purpose::Source { .. }) => replayed.statements.clone(),
            (None, Purpose::Source { .. } | Purpose::Target { .. }) => (self.from..=self.until).collect(),
            _ => Vec::new(),
        };
        statements.into_iter().map(|statement| (&self.table, statement))
    }

    fn can_watch_copies(&self, copies: &TableName, within: &[PlannedStatement]) -> bool {
        copies.database == self.table.database && !within.iter().any(|one| is_copied(one, copies))
    }

    /// The statements `within` the watch, before its last, that would fail on a row which is yet to be replayed.
    fn checks_of_filled_rows(&self, replayed: &Replayed, within: &[PlannedStatement]) -> Vec<usize> {
        let filled = replayed.replay.copies.as_ref().map_or(&self.table, |copies| &copies.table);
        let is_between =
            |one: &&PlannedStatement| Some(&one.index) > replayed.statements.last() && one.index < self.until;
        let checks_it = |one: &&PlannedStatement| {
            matches!(one.method(), Method::Toi | Method::Rsu)
                && !one.late_checks.is_empty()
                && one.effect.tables.contains(filled)
        };
        within.iter().filter(is_between).filter(checks_it).map(|one| one.index).collect()
    }

    /// Notes a fence for chunks that the plan does not expect. A wrong estimate can still call for it.
    fn keep_on_standby(&self, number: usize, within: &mut [PlannedStatement], situation: &Situation<'_>) {
        let is_possible = self.objection(within, situation).is_none();
        let rows = match within {
            [PlannedStatement { execution: Execution::Rows { rows }, .. }] => rows,
            [.., PlannedStatement { execution: Execution::Rows { rows }, .. }]
                if self.purpose == Purpose::NewValues =>
            {
                rows
            }
            _ => return,
        };
        match self.purpose {
            Purpose::Key { loses_source: false } if is_possible => {
                let Watch { name, table, triggers, .. } = self.watch(number, None, Some(situation.home));
                rows.key_fence = Some(KeyFence { name, table, triggers });
            }
            Purpose::Key { loses_source: false } | Purpose::Chunks | Purpose::NewValues => {
                rows.needs_fence = true;
                let is_new = is_possible && !rows.standby_fence.contains(&self.table);
                rows.standby_fence.extend(is_new.then(|| self.table.clone()));
            }
            Purpose::Cascade { ref into } => {
                // The fence on a key would not see the cascade, so the table gets a complete one.
                if rows.key_fence.take_if(|fence| fence.table == *into).is_some() {
                    rows.needs_fence = true;
                    rows.standby_fence.push(into.clone());
                }
                if rows.standby_fence.contains(into) && !rows.standby_fence.contains(&self.table) {
                    rows.standby_fence.push(self.table.clone());
                }
            }
            _ => {}
        }
    }

    /// The source that is compared before it is destroyed, or why it cannot be. `None` if this watch has no such source.
    fn fenced_source(
        &self,
        within: &[PlannedStatement],
        situation: &Situation<'_>,
    ) -> Option<Result<FencedSource, String>> {
        let Purpose::Source { for_good: true, comparable, .. } = &self.purpose else { return None };
        let table = &self.table;
        let alters_it = |one: &PlannedStatement| one.rows().is_none() && one.effect.tables.contains(table);
        let rows = situation.sizes.get(table).and_then(|facts| facts.rows);
        Some(if within.iter().rev().skip(1).any(alters_it) {
            Err(format!("the migration alters {table} in between"))
        } else if rows > Some(MOST_FENCED_ROWS) {
            Err(format!("{table} has over {} rows", thousands(MOST_FENCED_ROWS)))
        } else {
            comparable.clone().map_err(str::to_owned)
        })
    }

    /// Whether the triggers can be left out, given how the statements `within` their span will run, and the watches so far.
    fn is_needless(&self, within: &[PlannedStatement], granted: &[Granted]) -> bool {
        let is_chunked = |one: &PlannedStatement| one.is_decided_by(ReasonCode::InChunks);
        let mut units = within.iter().filter(|one| one.touches_cluster()).map(|one| Some(one.rows()?.unit));
        let is_one_transaction = units.next().flatten().is_some_and(|first| units.all(|unit| unit == Some(first)));

        match &self.purpose {
            Purpose::Cascade { into } => !granted.iter().any(|Granted { wanted, .. }| {
                (&wanted.table, wanted.until) == (into, self.until) && wanted.from <= self.from
            }),
            Purpose::Source { by: Remover::RowChange, .. } if is_one_transaction && !within.iter().any(is_chunked) => {
                true
            }

            Purpose::Chunks | Purpose::Key { loses_source: false } => !within.iter().any(is_chunked),
            Purpose::Reliance | Purpose::NewValues => !within.iter().any(is_stretched),
            Purpose::Key { loses_source: true } => {
                within.iter().all(|one| one.rows().is_none_or(|it| it.chunks.is_none()))
            }
            // Over a roll, a copy or chunks, the tables are swapped with the key in force, or the user has accepted the gap.
            Purpose::KeyGap { .. } => within.iter().any(is_stretched),
            Purpose::Source { .. }
            | Purpose::Target { .. }
            | Purpose::Lock
            | Purpose::NotNull { .. }
            | Purpose::TriggerGap => false,
        }
    }

    /// Triggers for a replay may stay until a shadow table's swap, because the replayed rows are mirrored. Blocking triggers
    /// would reject writes for the whole copy. That is harmless only for NULLs, which the shadow table rejects anyway.
    const fn may_end_in_swap(&self) -> bool {
        self.replay.is_some() || matches!(self.purpose, Purpose::NotNull { .. })
    }

    /// Marks the changes of the table that the triggers must outlast.
    pub(in crate::plan) fn mark_watched_changes(&self, analyses: &mut [Analysis]) {
        // Whether these are needed depends on the methods, so they choose none.
        if matches!(self.purpose, Purpose::Reliance | Purpose::NewValues | Purpose::Cascade { .. }) {
            return;
        }
        let outlasted = self.from..self.until + usize::from(!self.may_end_in_swap());
        for analysis in analyses.iter_mut().skip(self.from - 1).take(outlasted.len()) {
            analysis.methods.is_watched |= analysis.effect.tables.contains(&self.table);
        }
    }

    /// Why the table cannot have the triggers.
    pub(super) fn objection(&self, within: &[PlannedStatement], situation: &Situation<'_>) -> Option<String> {
        if !situation.policy.allows(Strategy::Guards) {
            return Some("The policy forbids triggers (`forbid` has `guards`).".to_owned());
        }
        if let Some(reason) = situation.no_triggers.get(&self.table) {
            return Some(reason.text.clone());
        }
        let last_swap = within.iter().rposition(|one| !one.shadow_tables().is_empty());
        let ends_in_it =
            |at: &usize| self.may_end_in_swap() && within[*at..].iter().all(|one| one.method() == Method::ShadowTable);
        let within = &within[..last_swap.filter(ends_in_it).unwrap_or(within.len())];
        let of_it = within.iter().filter(|one| one.rows().is_none() && one.effect.tables.contains(&self.table));
        of_it.into_iter().find_map(|one| {
            let index = one.index;
            let what = match one.method() {
                Method::ShadowTable => "is copied to a shadow table",
                _ if one.effect.names.iter().any(|name| name.database != self.table.database) => {
                    "moves to another database"
                }
                _ => return None,
            };
            Some(format!(
                "The table {what} in statement {index}, and can have no triggers then. Run statement {index} in a migration \
                 of its own, before statement {} or after statement {}.",
                self.from, self.until
            ))
        })
    }

    /// A watch that records writes, also those to the new table of a move.
    pub(super) fn recording_watch(
        &self,
        number: usize,
        replay: Option<&Replayed>,
        within: &[PlannedStatement],
        situation: &Situation<'_>,
    ) -> Watch {
        let mut watch = self.watch(number, replay, Some(situation.home));
        if let Some(copies) = watch.replay.as_ref().and_then(|replay| replay.copies.as_deref())
            && self.can_watch_copies(&copies.table, within)
        {
            let records = RecordTable { home: situation.home, watch: &watch.name };
            watch.triggers.extend(triggers_on_copies(records, copies));
        }
        watch
    }

    /// `home` is the journal's database, in which the triggers record writes.
    pub(super) fn watch(&self, number: usize, replay: Option<&Replayed>, home: Option<&str>) -> Watch {
        let Self { table, from, purpose, fenced, .. } = self;
        let narrow = replay.is_none() && self.is_narrow();
        // Every LOCK TABLES on one table gets the same name, so that they share the triggers.
        let digest = hex::encode(
            &Sha256::digest(format!("{table} {}", if *purpose == Purpose::Lock { 0 } else { number + 1 }))[..4],
        );
        let name = format!("{}{digest}", TriggerKind::Watch.prefix());
        let records = home.map(|home| RecordTable { home, watch: &name });
        let triggers = WatchTriggers { name: &name, table, records, fenced, replayed: replay }.objects();
        Watch {
            name,
            table: table.clone(),
            from: *from,
            triggers,
            records: home.is_some(),
            narrow,
            replay: replay.map(|it| it.replay.clone()),
            replays_only_after_stop: false,
            ends_after_rows: false,
            replays_before: Vec::new(),
            destroys_nothing: !matches!(purpose, Purpose::Source { for_good: true, .. }),
            fenced_source: None,
            earlier: None,
        }
    }
}
