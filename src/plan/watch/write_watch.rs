//! Triggers that watch what clients write between two statements of a migration.
//!
//! They record the key of each row that a client writes, so that a backfill can be replayed on just these rows. They also block
//! writes (a fence): while the run holds a named lock on the node, they refuse such a write with error 1205. A run that stops
//! or dies lets go of the lock, so a fence never outlives it; the record goes on.

use sha2::{Digest, Sha256};

use super::source_check::MOST_FENCED_ROWS;
use super::triggers::{RecordTable, WatchTriggers, triggers_on_copies};
use super::wanted::{Purpose, Remover, Replayed, WantedWatch, Writes};
use crate::ddl::Reason;
use crate::plan::facts::TableName;
use crate::plan::shadow_table::swaps::FOREIGN_KEY_GAP;
use crate::plan::{
    Analysis, Execution, FencedSource, KeyFence, Method, PlannedStatement, Situation, Strategy, TriggerKind, Watch,
};
use crate::reason_code::ReasonCode;
use crate::text::{seconds, thousands};

/// The `--accept` code for losing what clients write to the source of a long backfill, when that source is removed.
pub(crate) const COPIED_MEANWHILE: &str = "copied-meanwhile";
/// Accepting this code lets clients write between LOCK TABLES and UNLOCK TABLES.
pub(crate) const LOCK_RELEASED: &str = "lock-released";

const FENCE_TOO_LONG: &str = "A fence would stop all writes to the table for too long.";

impl Watch {
    /// The fence that replaces a tool's LOCK TABLES on a table. It belongs to no run that could be resumed, and records nothing.
    pub(crate) fn of_lock(table: TableName) -> Self {
        WantedWatch::of_lock(table, 0, 0).watch(0, None, None)
    }
}

/// Whether a requested watch gets its triggers, is skipped, or makes the plan refuse the statement.
enum Outcome {
    Watched(Box<Watch>, Vec<Reason>),
    /// No triggers are created. The reason, if any, tells the user so.
    Unwatched(Option<Reason>),
    Refused(Reason),
}

/// Attaches the requested watches to the planned statements, or refuses a statement before which client writes would be lost.
pub(crate) fn attach_watches(analyses: &[Analysis], planned: &mut [PlannedStatement], situation: &Situation<'_>) {
    let all =
        analyses.iter().flat_map(|analysis| analysis.backfill.watches.iter().map(move |wanted| (analysis, wanted)));
    let replays = all.clone().filter_map(|(_, wanted)| wanted.replay.as_ref()).filter(|it| it.replay.needs_check());
    let replayed = Vec::from_iter(replays.flat_map(|it| &it.statements));
    for (number, (analysis, wanted)) in all.enumerate() {
        let Some(within) = planned.get_mut(wanted.from - 1..wanted.until) else { continue };
        let wanted = if wanted.replays() || is_brief(within) { &wanted.clone().for_brief_fence() } else { wanted };
        // A stopped run blocks no writes, so each fence records them. But the replay of a statement has its own records of changed
        // keys, and the row check before NOT NULL finds a NULL.
        let records = match wanted.purpose {
            Purpose::Key { loses_source: false } => !replayed.contains(&&wanted.from),
            Purpose::NotNull { .. } => wanted.replays(),
            _ => true,
        };
        let outcome = wanted.outcome((number, records), analysis, within, situation);
        let key_fence = wanted.fence_for_unplanned_chunks(number, within, situation);
        let Some(statement) = within.last_mut().filter(|last| last.method() != Method::Refuse) else { continue };
        if let (Some(fence), Execution::Rows { rows }) = (key_fence, &mut statement.execution) {
            rows.key_fence = Some(fence);
        }
        match outcome {
            Outcome::Watched(watch, mut reasons) => {
                statement.watches.push(*watch);
                reasons.retain(|reason| !statement.reasons.contains(reason));
                statement.reasons.extend(reasons);
            }
            Outcome::Unwatched(reason) => statement.reasons.extend(reason.filter(|it| !statement.reasons.contains(it))),
            Outcome::Refused(reason) => {
                statement.execution = Execution::Refuse;
                (statement.open, statement.decided_by) = (vec![reason.code.clone()], vec![reason.code.clone()]);
                statement.reasons.insert(0, reason);
            }
        }
    }
}

fn total_seconds(statements: &[PlannedStatement]) -> Option<f64> {
    statements.iter().map(|one| one.estimate.total_seconds).sum()
}

fn is_copied(statement: &PlannedStatement, table: &TableName) -> bool {
    statement.method() == Method::ShadowTable && statement.effect.tables.contains(table)
}

/// Whether statements end so soon that clients can retry until then.
fn is_brief(statements: &[PlannedStatement]) -> bool {
    const MAX_BRIEF_SECONDS: f64 = 2.0;
    statements.iter().all(|one| matches!(one.method(), Method::Toi | Method::Rows))
        && total_seconds(statements).is_some_and(|total| total <= MAX_BRIEF_SECONDS)
}

impl WantedWatch {
    /// Decides between replay, fence, no triggers and refusal. `within` are the statements that the watch spans.
    fn outcome(
        &self,
        (number, records): (usize, bool),
        analysis: &Analysis,
        within: &[PlannedStatement],
        situation: &Situation<'_>,
    ) -> Outcome {
        let is_large = |one: &PlannedStatement| one.rows().is_some_and(|rows| rows.large);
        // A table copy leaves clients as much time to write as a large backfill does.
        let copies = within.iter().any(|one| one.method() == Method::ShadowTable);
        let long = within.iter().any(is_large);
        if self.is_needless(within) {
            return Outcome::Unwatched(None);
        }
        if let Some(why) = self.objection(within, situation) {
            return self.without_triggers(long || copies, &why, situation);
        }
        // A replay would run the triggers of the table once more, or give inserted rows other ids.
        let has_triggers =
            analysis.new_trigger || situation.sizes.get(&self.table).is_some_and(|facts| !facts.triggers.is_empty());
        let inserts_again = self.replay.as_ref().is_some_and(|it| it.replay.copies.is_some());
        let prefers_fence =
            (has_triggers || inserts_again) && !long && !copies && !matches!(self.purpose, Purpose::NotNull { .. });
        let replay = self.replay.as_ref().filter(|_| !prefers_fence);
        let reason = match (&self.purpose, replay) {
            (_, Some(_)) => self.replay_reason(),
            _ if self.fenced == Writes::default() => return Outcome::Unwatched(None),
            (Purpose::Source { for_good: false, .. }, None) if long => return Outcome::Unwatched(None),
            (Purpose::Source { in_use: true, .. }, None) if long => {
                return self.without_triggers(long, "The backfill cannot be replayed on single rows.", situation);
            }
            (Purpose::Target { .. }, None) if long => return self.without_triggers(long, FENCE_TOO_LONG, situation),
            (Purpose::KeyGap { is_foreign: false, .. }, None)
                if total_seconds(within) > Some(situation.policy.max_stall.as_secs_f64()) =>
            {
                return self.without_triggers(long, FENCE_TOO_LONG, situation);
            }
            (Purpose::TriggerGap, None) if !is_brief(within) => {
                return self.without_triggers(long, FENCE_TOO_LONG, situation);
            }
            (_, None) => self.fence_reason(within),
        };
        // A stop ends a fence. Where the backfill can be checked, `resume` replays it on what clients have written since.
        let after_stop = self.replay.as_ref().filter(|it| it.replay.why_not_recomputable(analysis.dialect).is_none());
        let mut watch = match records {
            true => self.recording_watch(number, replay.or(after_stop), within, situation),
            false => self.watch(number, replay.or(after_stop), None),
        };
        watch.replays_only_after_stop = replay.is_none() && after_stop.is_some();
        watch.replays_before =
            replay.or(after_stop).map(|it| self.checks_of_filled_rows(it, within)).unwrap_or_default();
        let unchecked = match (&watch.replay, self.fenced_source(within, situation)) {
            (Some(replay), _) if replay.needs_check() => {
                replay.why_not_recomputable(analysis.dialect).map(str::to_owned)
            }
            (None, Some(Err(why))) => Some(why),
            (None, Some(Ok(source))) => {
                watch.fenced_source = Some(source);
                None
            }
            _ => None,
        };
        let unchecked = unchecked.map(|why| {
            let Self { table, from, .. } = self;
            let text = format!(
                "Only triggers protect what clients write to {table} from statement {from} on. The backfill cannot be checked \
                 before its source goes, because {why}. The run stops if it finds a sign that a write has passed them."
            );
            Reason::new(ReasonCode::BackfillUnchecked, text)
        });
        Outcome::Watched(Box::new(watch), [reason].into_iter().chain(unchecked).collect())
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

    /// The fence on a natural key that the plan leaves out. Conflicts with clients can still make the run take chunks.
    fn fence_for_unplanned_chunks(
        &self,
        number: usize,
        within: &[PlannedStatement],
        situation: &Situation<'_>,
    ) -> Option<KeyFence> {
        let is_left_out = self.purpose == Purpose::Key { loses_source: false } && self.is_needless(within);
        (is_left_out && self.objection(within, situation).is_none()).then(|| {
            let Watch { name, table, triggers, .. } = self.watch(number, None, None);
            KeyFence { name, table, triggers }
        })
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

    /// Whether the triggers can be left out, given how the statements `within` their span will run.
    fn is_needless(&self, within: &[PlannedStatement]) -> bool {
        let is_chunked = |one: &PlannedStatement| one.is_decided_by(ReasonCode::InChunks);
        let mut units = within.iter().filter(|one| one.touches_cluster()).map(|one| Some(one.rows()?.unit));
        let is_one_transaction = units.next().flatten().is_some_and(|first| units.all(|unit| unit == Some(first)));
        match &self.purpose {
            // A replay's check finds what a cascade has changed, and without any watch there is no fence to complete.
            Purpose::Cascade { into } => {
                let watches = within.last().into_iter().flat_map(|last| &last.watches);
                !watches.into_iter().any(|watch| watch.table == *into && watch.replay.is_none())
            }
            Purpose::Source { by: Remover::RowChange, .. } => is_one_transaction,
            Purpose::Key { loses_source: false } => !within.iter().any(is_chunked),
            Purpose::Key { loses_source: true } => {
                within.iter().all(|one| one.rows().is_none_or(|it| it.parts.is_none()))
            }
            // Over a roll, a copy or chunks, the tables are swapped with the key in force, or the user has accepted the gap.
            Purpose::KeyGap { .. } => {
                within.iter().any(|one| is_chunked(one) || !matches!(one.method(), Method::Toi | Method::Rows))
            }
            _ => false,
        }
    }

    /// Triggers for a replay may stay until a shadow table's swap, because the replayed rows are mirrored. Blocking triggers
    /// would reject writes for the whole copy. That is harmless only for NULLs, which the shadow table rejects anyway.
    const fn may_end_in_swap(&self) -> bool {
        self.replay.is_some() || matches!(self.purpose, Purpose::NotNull { .. })
    }

    /// Marks the changes of the table that the triggers must outlast.
    pub(in crate::plan) fn mark_watched_changes(&self, analyses: &mut [Analysis]) {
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

    fn without_triggers(&self, long: bool, why: &str, situation: &Situation<'_>) -> Outcome {
        let Self { table, from, .. } = self;
        match &self.purpose {
            Purpose::Lock if situation.accepts(LOCK_RELEASED) => Outcome::Unwatched(None),
            Purpose::Lock => Outcome::Refused(Reason::new(
                LOCK_RELEASED,
                format!(
                    "The migration locks {table}, and the run cannot keep writers out of it. {why} Stop the writers \
                     yourself, and add --accept {LOCK_RELEASED}."
                ),
            )),
            Purpose::Source { for_good: true, .. } | Purpose::Target { .. } if situation.accepts(COPIED_MEANWHILE) => {
                Outcome::Unwatched(None)
            }
            Purpose::Target { what, skips_written_rows: false } if long => Outcome::Refused(Reason::new(
                COPIED_MEANWHILE,
                format!(
                    "Clients write to {what} before this statement has filled it, and these writes would be lost. {why} Fill it \
                     under a new name and rename it afterwards, or accept the loss: --accept {COPIED_MEANWHILE}."
                ),
            )),
            Purpose::Target { what, skips_written_rows } => {
                let kept = if *skips_written_rows { " A value that they store there is kept." } else { "" };
                let text = format!(
                    "Clients see {what} before this statement has filled it.{kept} What they compute from it until then is \
                     wrong, as on a single server. {why}"
                );
                Outcome::Unwatched(Some(Reason::new(ReasonCode::WritesFenced, text)))
            }
            Purpose::KeyGap { key, is_foreign: true } if !situation.accepts(FOREIGN_KEY_GAP) => {
                Outcome::Refused(Reason::new(
                    FOREIGN_KEY_GAP,
                    format!(
                        "The foreign key `{key}` would be off from statement {from} on. Clients could write orphans meanwhile, and \
                     deletes would not cascade. {why} To run it as it is: --accept {FOREIGN_KEY_GAP}."
                    ),
                ))
            }
            Purpose::KeyGap { key, .. } => Outcome::Unwatched(Some(Reason::new(
                ReasonCode::WritesFenced,
                format!(
                    "The key `{key}` is off from statement {from} on. If a client's write breaks it meanwhile, this statement \
                     fails, as on a single server. {why}"
                ),
            ))),
            Purpose::TriggerGap => Outcome::Unwatched(Some(Reason::new(
                ReasonCode::WritesFenced,
                format!(
                    "From statement {from} to here, writes to {table} miss a trigger, as on a single server. {why}"
                ),
            ))),
            Purpose::Key { .. } => Outcome::Unwatched(Some(Reason::new(
                ReasonCode::WritesFenced,
                format!(
                    "A row of {table} whose primary key a client changes meanwhile may be skipped, or changed twice. {why}"
                ),
            ))),
            Purpose::Source { for_good: true, what, .. } if long => Outcome::Refused(Reason::new(
                COPIED_MEANWHILE,
                format!(
                    "Statement {from} backfills from {what}, which this statement takes away. What clients write \
                     there meanwhile would be lost. {why} Run this statement as a migration of its own when no client \
                     uses the old place any more, or accept the loss: --accept {COPIED_MEANWHILE}."
                ),
            )),
            Purpose::Source { for_good: true, what, .. } => Outcome::Unwatched(Some(Reason::new(
                ReasonCode::WritesFenced,
                format!(
                    "What clients write to {what} from statement {from} on is lost with it, as on a single server. {why}"
                ),
            ))),
            // A NOT NULL change is safe without triggers, because the rows are checked before it is sent.
            Purpose::Source { .. } | Purpose::NotNull { .. } => Outcome::Unwatched(None),
            Purpose::Cascade { into } => Outcome::Unwatched(Some(Reason::new(
                ReasonCode::WritesFenced,
                format!("A foreign key can carry a write to {table} past the fence on {into}. {why}"),
            ))),
        }
    }

    fn replay_reason(&self) -> Reason {
        let Self { table, from, .. } = self;
        let text = format!(
            "Triggers record which rows of {table} clients write from statement {from} on. The backfill is replayed on \
             these rows, and on no other. In the last moment such writes fail with error 1205 and must be retried."
        );
        Reason::new("backfill-replayed", text)
    }

    fn fence_reason(&self, within: &[PlannedStatement]) -> Reason {
        let time = total_seconds(within).map_or_else(String::new, |total| format!(", for about {}", seconds(total)));
        let Self { table, from, until, .. } = self;
        let (writes, why) = match &self.purpose {
            Purpose::Source { what, .. } => {
                let rows = match (self.fenced.insert == Writes::all().insert, self.fenced.delete.is_some()) {
                    (true, true) => " inserts and deletes of rows,",
                    (true, false) => " inserts,",
                    (false, true) => " deletes of its rows,",
                    (false, false) => "",
                };
                let others = match &self.replay {
                    _ if self.fenced == Writes::all() => String::new(),
                    Some(_) => format!(",{rows} and changes of the columns of {table} that the backfill uses,"),
                    None => format!(",{rows} and changes of that table's primary key,"),
                };
                let passing = match self.lets_defaults_pass() {
                    true => " An INSERT that leaves it at its default passes, and may not get the backfill's values.",
                    false => "",
                };
                (format!("writes to {what}{others}"), format!("They would be lost with it.{passing}"))
            }
            Purpose::Target { what, .. } => (format!("writes to {table}"), format!("{what} is not filled yet.")),
            Purpose::NotNull { column } => (
                format!("writes that leave `{column}` of {table} NULL"),
                "The backfill cannot be replayed on them.".to_owned(),
            ),
            Purpose::Key { .. } => {
                (format!("changes of the primary key of {table}"), "The chunks would miss these rows.".to_owned())
            }
            Purpose::KeyGap { key, .. } => {
                (format!("writes to {table} that could break `{key}`"), "That key is off meanwhile.".to_owned())
            }
            Purpose::Cascade { into } => {
                (format!("writes to {table} that could cascade into {into}"), "They would pass its fence.".to_owned())
            }
            Purpose::TriggerGap => (format!("writes to {table}"), "They would miss a trigger.".to_owned()),
            Purpose::Lock => (format!("writes to {table}"), "The migration has locked the table.".to_owned()),
        };
        let span = if from == until {
            format!("During statement {from}")
        } else {
            format!("From statement {from} to statement {until}")
        };
        let text = format!("{span}{time}, {writes} fail with error 1205 on every node. {why}");
        Reason::new(ReasonCode::WritesFenced, text)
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
            && copies.table.database == self.table.database
            && !within.iter().any(|one| is_copied(one, &copies.table))
        {
            let records = RecordTable { home: situation.home, watch: &watch.name };
            watch.triggers.extend(triggers_on_copies(records, copies));
        }
        watch
    }

    /// `home` is the journal's database, in which the triggers record writes.
    fn watch(&self, number: usize, replay: Option<&Replayed>, home: Option<&str>) -> Watch {
        let Self { table, from, purpose, fenced, .. } = self;
        let narrow = replay.is_none()
            && matches!(purpose, Purpose::Key { .. } | Purpose::NotNull { .. } | Purpose::Cascade { .. });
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
            replays_before: Vec::new(),
            destroys_nothing: !matches!(purpose, Purpose::Source { for_good: true, .. }),
            fenced_source: None,
            earlier: None,
        }
    }
}
