//! What the journal records of one attempt (a [`Start`]) at running a migration tool, so that a retry can skip completed statements.
//!
//! An attempt is a run of `migrate`. Its schema changes are nested runs; its row changes and refusals are journal entries.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::sources::Ledger;
use crate::cluster::journal::{Journal, RunRow};
use crate::ddl::ast::Kind;
use crate::endpoint::run_once::{Completed, Doubt, EarlyCommit, Memory, Stop, Target};
use crate::endpoint::{Stall, Write};
use crate::engine::runtime::finished_run::sent_digest;
use crate::engine::runtime::still_applied::Left;
use crate::failure::Failure;
use crate::plan::Plan;
use crate::repetition::Trace;
use crate::report::run::one_line;
use crate::run::{RunState, Tally};
use crate::sql::{has_secret_keyword, tokens};
use crate::stored::migrate_entries;

/// Exit codes from this value up mean that a signal ended the command.
const FIRST_SIGNAL_EXIT_CODE: i32 = 128;

/// What a run of `migrate` stores in the journal's `plan` field, since it has no plan of its own.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Header {
    /// A digest of the tool's command line.
    pub(super) command: String,
}

/// A journal entry of a `migrate` run: what the tool has sent, a refusal, or a correction to the progress of earlier attempts.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    /// How many plans this attempt had completed by then. It orders the entry among the schema changes.
    pub(super) done: usize,
    /// The writes that the tool has committed.
    pub(super) writes: Vec<Write>,
    /// The writes that the tool is about to commit. If the process is killed before the next entry, their outcome is in doubt.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) commits: Vec<Write>,
    /// A statement that is about to commit in chunks inside the tool's transaction. A later entry with the same id has its rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) early_commit: Option<EarlyCommit>,
    /// The ids of early commits, of this attempt or an earlier one, that need no more care.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) settled: Vec<String>,
    /// A commit that holds up the writes of the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stall: Option<Stall>,
    /// A schema change that is about to be sent without a run of its own. It has run, unless the next entry says otherwise.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "crate::stored::optional_plan")]
    pub(super) sends: Option<Plan>,
    /// What the tool has sent and read since the last such entry, for the protection of its sources.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) sources: Option<Ledger>,
    /// The schema change of the entry before this one has failed, or was not sent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) not_sent: bool,
    /// The tool had yet to resend statements of earlier attempts, so these writes cannot be its version table's record of them.
    pub(super) is_behind: bool,
    /// A statement was refused, or has failed.
    pub(super) refused: bool,
    /// The statement that failed or was refused. `None` if the refusal was an unanswered skip-or-rerun question.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) stop: Option<Stop>,
    /// The databases in which `--forget` has discarded the progress of all earlier attempts.
    pub(super) cleaned: Vec<String>,
    /// The databases whose definitions somebody had changed since the last attempt, which puts its statements in doubt.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) changed: Vec<String>,
    /// The statements of earlier attempts that a person has let run again, as (run, digest).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) lacking: Vec<(String, String)>,
    /// The other command lines whose progress this attempt has taken over, as (database, digest of the command line).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) adopted: Vec<(String, String)>,
}

impl Entry {
    /// Reads an entry of an attempt that has completed these plans.
    pub(super) fn read(body: Value, plans: &[Plan]) -> Option<Self> {
        serde_json::from_value(migrate_entries::entry(body, &plans.iter().map(default_database).collect())).ok()
    }
}

/// How a run of `migrate` has ended, as stored in the journal.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Summary {
    /// `None` if the process was killed.
    pub(super) exit_code: Option<i32>,
    pub(super) text: String,
    /// The default databases in which this attempt changed something. `None` if it was killed.
    pub(super) databases: Option<BTreeSet<String>>,
    /// The databases in which the tool has sent more than its bookkeeping. Only there does exit code 0 mean a finished migration.
    pub(super) progressed: BTreeSet<String>,
    /// An entry has `cleaned` or `adopted`. That affects earlier attempts, so the entries must be read even if this run succeeded.
    pub(super) changes_memory: bool,
    /// Service mode has released the lease while the client was still connected, so the migration may continue in the next run.
    pub(super) goes_on: bool,
    /// The tool has made changes after a refusal, and has exited with 0. So no statement has stopped it.
    pub(super) has_ignored_refusal: bool,
    /// By default database: the fingerprints of the changed objects after a failure. A retry detects outside changes by them.
    pub(super) left_by_database: BTreeMap<String, Left>,
    pub(super) tally: Tally,
}

/// One earlier attempt at a migration: a run of `schema migrate`, as read from the journal.
pub(super) struct Start {
    pub(super) run: String,
    pub(super) summary: Summary,
    /// The plans of its completed runs, and of the statements that needed none.
    plans: Vec<Plan>,
    /// The process was killed after journalling its last plan, so it is unknown whether that statement was sent.
    ends_unconfirmed: bool,
    pub(super) entries: Vec<Entry>,
    /// The time of its last activity, in UTC.
    pub(super) until: String,
}

/// The default database that a tool sent a plan's statement with.
pub(super) fn default_database(plan: &Plan) -> &str {
    plan.statements.last().and_then(|last| last.source.database.as_deref()).unwrap_or_default()
}

/// What the statement of a plan writes. `None` for a schema change.
fn target_of(plan: &Plan) -> Option<Target> {
    let (last, database) = (plan.statements.last()?, default_database(plan));
    if last.effect.kind == Kind::TruncateTable {
        return Some(Target::whole_rows(database, last.effect.names.clone()));
    }
    last.rows()?;
    let (sql, dialect) = (plan.sent.as_ref().unwrap_or(&last.source.sql), plan.dialect());
    Some(Target::of_change(sql, crate::dml::change(sql, dialect).as_ref(), dialect, database))
}

impl Start {
    pub(super) async fn read(journal: &mut Journal, run: &RunRow, summary: Summary) -> Result<Self, Failure> {
        let (inner, entries) = (journal.inner_runs(&run.id).await?, journal.entries(&run.id).await?);
        let times = inner.iter().filter_map(|inner| inner.ended.as_ref()).chain(entries.iter().map(|(at, _)| at));
        let until = times.max().unwrap_or(&run.started).clone();
        let done = inner.into_iter().filter(|inner| inner.state == RunState::Done);
        let mut plans: Vec<Plan> = done.filter_map(|run| Plan::deserialize(&run.plan).ok()).collect();
        let mut entries: Vec<Entry> = entries.into_iter().filter_map(|(_, body)| Entry::read(body, &plans)).collect();
        // The ledger's entries say nothing on the statement before them, so they go to the front.
        entries.sort_by_key(|entry| entry.sources.is_none());
        entries.iter_mut().filter(|entry| entry.sources.is_some()).for_each(|entry| entry.done = 0);
        let mut ends_unconfirmed = false;
        for at in 0..entries.len() {
            let (place, is_sent) =
                (entries[at].done.min(plans.len()), entries.get(at + 1).is_none_or(|next| !next.not_sent));
            if let Some(plan) = entries[at].sends.take().filter(|_| is_sent) {
                ends_unconfirmed = at + 1 == entries.len() && place == plans.len() && summary.exit_code.is_none();
                plans.insert(place, plan);
            }
        }
        Ok(Self { run: run.id.clone(), summary, plans, ends_unconfirmed, entries, until })
    }

    /// The plans that are known to have run.
    pub(super) fn confirmed_plans(&self) -> &[Plan] {
        &self.plans[..self.plans.len() - usize::from(self.ends_unconfirmed)]
    }

    pub(super) fn writes(&self) -> impl Iterator<Item = &Write> {
        self.entries.iter().flat_map(|entry| entry.writes.iter().chain(&entry.commits))
    }

    pub(super) fn early_commits(&self) -> impl Iterator<Item = &EarlyCommit> {
        self.entries.iter().flat_map(|entry| &entry.early_commit)
    }

    /// The ledger of sources that this attempt has left, if it has one.
    pub(super) fn ledger(&self) -> Option<Ledger> {
        let written = self.entries.iter().flat_map(|entry| &entry.writes);
        let written = written.filter(|write| write.doubt.is_none()).filter_map(|write| write.digest.clone());
        let completed = self.confirmed_plans().iter().filter_map(sent_digest).chain(written).collect();
        Ledger::inherited(self.entries.iter().flat_map(|entry| &entry.sources), &completed)
    }

    pub(super) fn databases(&self) -> BTreeSet<String> {
        let written = self.writes().map(|write| &write.database);
        let written = written.chain(self.early_commits().map(|early| &early.target.database));
        let changed = self.entries.iter().flat_map(|entry| &entry.changed);
        let named = written.chain(changed).chain(self.summary.databases.iter().flatten()).map(String::as_str);
        self.plans.iter().map(default_database).chain(named).map(ToOwned::to_owned).collect()
    }

    fn was_killed(&self) -> bool {
        self.summary.exit_code.is_none_or(|code| (FIRST_SIGNAL_EXIT_CODE..u8::MAX.into()).contains(&code))
    }

    /// The index of the entry that ended the attempt: a refusal for lack of consent, or else the last error, as tools ignore some.
    fn stopping_entry_index(&self) -> Option<usize> {
        let of_the_tool = self.plans.iter().filter(|plan| !plan.rolls_back).count();
        let is_final = |entry: &Entry| entry.refused && entry.done >= of_the_tool;
        let needs_consent = |entry: &Entry| is_final(entry) && entry.stop.as_ref().is_some_and(|it| it.needs_consent);
        let last = || self.entries.iter().rposition(is_final).filter(|_| !self.was_killed());
        let has_stopped = self.summary.exit_code != Some(0) && !self.summary.has_ignored_refusal;
        self.entries.iter().position(needs_consent).or_else(last).filter(|_| has_stopped)
    }

    /// Adds to `memory` the statements and writes that this attempt completed in a database, in their order, and where it stopped.
    pub(super) fn append(&self, database: &str, memory: &mut Memory) {
        let (own_from, stop) = (memory.completed.len(), self.stopping_entry_index());
        let mut plans = self.plans.iter();
        let mut append_runs = |up_to: usize, memory: &mut Memory| {
            let missing = up_to.saturating_sub(self.plans.len() - plans.len());
            for plan in plans.by_ref().take(missing).filter(|plan| default_database(plan) == database) {
                self.append_run(plan, memory);
            }
        };
        for (at, entry) in self.entries.iter().enumerate() {
            append_runs(entry.done, memory);
            if entry.changed.iter().any(|name| name == database) {
                cast_doubt(&mut memory.completed[..own_from], Doubt::SchemaChanged);
            }
            for (run, digest) in &entry.lacking {
                let is_it = |one: &&mut Completed| one.run == *run && one.digest.as_ref() == Some(digest);
                memory.completed.iter_mut().find(is_it).into_iter().for_each(|one| one.digest = None);
            }
            let is_unconfirmed = at + 1 == self.entries.len() && entry.done == self.plans.len() && self.was_killed();
            let unconfirmed = entry.commits.iter().filter(|_| is_unconfirmed);
            let unconfirmed = unconfirmed.map(|write| Write { doubt: Some(Doubt::Unconfirmed), ..write.clone() });
            let writes = entry.writes.iter().cloned().chain(unconfirmed);
            for write in writes.filter(|write| write.database == database) {
                let is_after_stop = stop.is_some_and(|stop| at > stop);
                if is_after_stop {
                    let was_written = |table: &&String| {
                        memory.completed.iter().any(|one| !one.is_after_stop && one.tables.contains(table))
                    };
                    memory.taken_back.extend(write.tables.iter().filter(was_written).cloned().collect::<Vec<_>>());
                    memory.written_since.extend(write.tables.iter().cloned());
                }
                let notes_from = if entry.is_behind { own_from } else { 0 };
                self.push(Completed { notes_from, is_after_stop, ..completed_write(write) }, memory);
            }
        }
        append_runs(usize::MAX, memory);
        if self.ends_unconfirmed && self.plans.last().is_some_and(|plan| default_database(plan) == database) {
            memory.completed.last_mut().into_iter().for_each(|last| last.doubt = Some(Doubt::Unconfirmed));
        }
        let has_gone_on =
            memory.completed[own_from..].iter().any(|one| one.write.as_ref().is_none_or(|it| !it.was_queried));
        match stop.and_then(|stop| self.entries[stop].stop.clone()) {
            Some(stop) => (memory.stop, memory.may_end_in_failure_mark) = (Some(stop), false),
            None if has_gone_on => (memory.stop, memory.may_end_in_failure_mark) = (None, !self.was_killed()),
            None => {}
        }
    }

    /// Appends the statement of a completed run.
    fn append_run(&self, plan: &Plan, memory: &mut Memory) {
        let Some(last) = plan.statements.last() else { return };
        let (sql, digest) = (plan.sent.as_ref().unwrap_or(&last.source.sql), sent_digest(plan));
        if let Some(earlier) =
            memory.completed.iter_mut().rfind(|one| one.digest == digest && one.undone != plan.rolls_back)
        {
            earlier.undone = plan.rolls_back;
            return;
        }
        let tables: Vec<String> = last.effect.names.iter().map(|name| name.table.to_lowercase()).collect();
        let reads_rows = last.rows().is_some();
        // A tool that changes rows in batches needs the real row count, which a run does not record.
        let is_batch = reads_rows && tokens(sql, plan.dialect()).iter().any(|token| token.is_word(sql, "LIMIT"));
        let one = match target_of(plan) {
            target @ Some(_) => {
                let doubt = is_batch.then_some(Doubt::NeedsResult).or(has_secret_keyword(sql).then_some(Doubt::Secret));
                completed_write(Write { tables, target, digest, reads_rows, doubt, ..Write::default() })
            }
            None => Completed { digest, tables, ..Completed::default() },
        };
        let trace = Trace::of(sql, plan.dialect(), default_database(plan));
        self.push(Completed { summary: one_line(sql), trace, ..one }, memory);
    }

    /// Appends a completed statement. If an earlier attempt left the same one in doubt, that record is blanked: the rerun settles it.
    fn push(&self, one: Completed, memory: &mut Memory) {
        let is_earlier_self = |other: &&mut Completed| {
            // Of statements with secrets, the same digest does not show the same statement.
            other.doubt.is_some_and(|doubt| doubt != Doubt::Secret)
                && other.run != self.run
                && one.digest.is_some()
                && other.digest == one.digest
        };
        if let Some(earlier) = memory.completed.iter_mut().find(is_earlier_self) {
            *earlier = Completed::default();
        }
        memory.completed.push(Completed { run: self.run.clone(), ..one });
    }
}

fn completed_write(write: Write) -> Completed {
    let (digest, tables, doubt) = (write.digest.clone(), write.tables.clone(), write.doubt);
    let summary = match &write.target {
        _ if !write.text.is_empty() => write.text.clone(),
        Some(target) if !tables.is_empty() => format!("a row change of {target}"),
        _ => "a row change".to_owned(),
    };
    let trace = Trace::of_rows(write.target.iter().flat_map(Target::names));
    Completed { digest, tables, doubt, summary, trace, write: Some(write), ..Completed::default() }
}

pub(super) fn cast_doubt(completed: &mut [Completed], doubt: Doubt) {
    completed.iter_mut().for_each(|one| one.doubt = Some(doubt));
}
