//! What the journal records of a `migrate` command, so that a restart with the same title can skip completed statements.
//!
//! Each schema change is a run of its own. Row changes are entries of the command's run. The record counts for each default
//! database, until a command that has changed something there succeeds.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::still_applied::{Left, made_after, stands};
use crate::cluster::Connector;
use crate::cluster::journal::{Journal, RunRow};
use crate::config::Settings;
use crate::ddl::ast::Kind;
use crate::endpoint::replay::{Completed, run_again};
use crate::endpoint::{Write, digest};
use crate::failure::Failure;
use crate::plan::Plan;
use crate::run::{RunKind, RunState};
use crate::sql::tokens;

/// The most earlier commands that are read from the journal.
const EARLIER: u32 = 50;
/// Exit codes from this value up mean that a signal ended the command.
const SIGNAL: i32 = 128;

/// A journal entry of a `migrate` command's run: the tool's writes, a refusal, or a cleanup.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    /// How many runs the command had completed by then.
    pub(super) done: usize,
    /// The writes that the tool has committed. Format 2 has no list: there, every entry means that the tool wrote something.
    pub(super) writes: Option<Vec<Write>>,
    /// The tool had not yet resent the last statement of earlier commands, so these writes are only its bookkeeping.
    pub(super) is_behind: bool,
    /// A change was refused.
    pub(super) refused: bool,
    /// The databases in which earlier commands' changes were undone by hand, so that their record no longer counts.
    pub(super) cleaned: Vec<String>,
    /// Format 2 only: the changes were undone in all databases.
    #[serde(skip_serializing)]
    pub(super) anew: bool,
    /// Format 2 only. It is in every entry there, and so identifies the format.
    #[serde(skip_serializing)]
    pub(super) owed: Option<usize>,
}

/// How a command has ended.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Summary {
    /// `None` if the process was killed.
    pub(super) exit_code: Option<i32>,
    pub(super) text: String,
    /// The default databases in which the command changed something. Unknown for a killed command, and in format 2.
    pub(super) databases: Option<BTreeSet<String>>,
    /// The run belongs to a service whose client is still connected, and may go on with the same migration.
    pub(super) goes_on: bool,
    /// By default database: the fingerprints of the changed objects when the command ended.
    pub(super) left_by_database: BTreeMap<String, Left>,
}

/// What the journal holds of one earlier `migrate` command.
struct Earlier {
    summary: Summary,
    /// The completed runs, and whether `resume` has finished each.
    runs: Vec<(Plan, bool)>,
    entries: Vec<Entry>,
    /// The time of the command's last activity, in UTC.
    until: String,
}

/// The default database that a tool sent a plan's statement with.
pub(super) fn home(plan: &Plan) -> &str {
    plan.statements.last().and_then(|last| last.source.database.as_deref()).unwrap_or_default()
}

impl Earlier {
    async fn read(journal: &mut Journal, run: &RunRow, summary: Summary) -> Result<Self, Failure> {
        let (inner, entries) = (journal.inner_runs(&run.id).await?, journal.entries(&run.id).await?);
        let times = inner.iter().filter_map(|inner| inner.ended.as_ref()).chain(entries.iter().map(|(at, _)| at));
        let until = times.max().unwrap_or(&run.started).clone();
        let done = inner.into_iter().filter(|inner| inner.state == RunState::Done);
        let runs =
            done.filter_map(|run| Some((serde_json::from_value(run.plan).ok()?, run.summary["command"] == "resume")));
        let entries = entries.into_iter().filter_map(|(_, body)| serde_json::from_value(body).ok());
        Ok(Self { summary, runs: runs.collect(), entries: entries.collect(), until })
    }

    fn databases(&self) -> BTreeSet<String> {
        let written =
            self.entries.iter().flat_map(|entry| entry.writes.iter().flatten()).map(|write| write.database.as_str());
        let known = self.summary.databases.iter().flatten().map(String::as_str);
        self.runs.iter().map(|(plan, _)| home(plan)).chain(written).chain(known).map(ToOwned::to_owned).collect()
    }

    /// The index of the refusal that ended the command. Later writes are no progress: the tool only releases its lock.
    fn final_refusal(&self) -> Option<usize> {
        let of_the_tool = self.runs.iter().filter(|(plan, _)| !plan.rolls_back).count();
        self.entries.iter().position(|entry| entry.refused && entry.done >= of_the_tool)
    }

    /// Appends the statements and writes that this command completed in a database, in their order.
    fn append(&self, database: &str, completed: &mut Vec<Completed>) {
        let (own_from, refusal) = (completed.len(), self.final_refusal());
        // If the tool failed by itself, row changes that it sends again are meant to run again.
        let ended_by_itself =
            refusal.is_none() && self.summary.exit_code.is_some_and(|code| code != 0 && code < SIGNAL);
        let mut runs = self.runs.iter();
        let mut append_runs = |up_to: usize, completed: &mut Vec<Completed>| {
            let missing = up_to.saturating_sub(self.runs.len() - runs.len());
            for (plan, resumed) in runs.by_ref().take(missing).filter(|(plan, _)| home(plan) == database) {
                append_run(plan, ended_by_itself && !resumed, completed);
            }
        };
        for entry in &self.entries[..refusal.unwrap_or(self.entries.len())] {
            append_runs(entry.done, completed);
            let of_format_2 = entry.owed.map(|_| Write { database: database.to_owned(), ..Write::default() });
            for write in entry.writes.iter().flatten().chain(&of_format_2).filter(|write| write.database == database) {
                completed.push(Completed {
                    digest: write.digest.clone().filter(|_| !ended_by_itself),
                    write: Some(write.clone()),
                    notes_from: if entry.is_behind { own_from } else { 0 },
                    undone: false,
                });
            }
        }
        append_runs(usize::MAX, completed);
        // After the refusal the tool may have undone earlier writes, such as a maintenance flag. Those must run again.
        let after_refusal =
            self.entries.iter().skip(refusal.unwrap_or(usize::MAX)).flat_map(|entry| entry.writes.iter().flatten());
        after_refusal.for_each(|write| run_again(completed, &write.tables));
    }
}

/// Appends the statement of a completed run. With `is_meant_again`, a row change or TRUNCATE is not skipped when resent.
fn append_run(plan: &Plan, is_meant_again: bool, completed: &mut Vec<Completed>) {
    let Some(last) = plan.statements.last() else { return };
    let sql = plan.sent.as_ref().unwrap_or(&last.source.sql);
    let digest = Some(digest(sql, plan.dialect(), &[]));
    if let Some(earlier) = completed.iter_mut().rfind(|one| one.digest == digest && one.undone != plan.rolls_back) {
        earlier.undone = plan.rolls_back;
        return;
    }
    let of_rows = last.rows().is_some();
    // A statement with LIMIT always runs again: a tool that deletes in batches needs the real row count.
    let is_batch = of_rows && tokens(sql, plan.dialect()).iter().any(|token| token.is_word(sql, "LIMIT"));
    let runs_again = is_batch || is_meant_again && (of_rows || last.effect.kind == Kind::TruncateTable);
    completed.push(Completed { digest: digest.filter(|_| !runs_again), ..Completed::default() });
}

/// What earlier commands of a title have completed, and a tool may send again.
#[derive(Default)]
pub(super) struct History {
    pub(super) completed: BTreeMap<String, Vec<Completed>>,
    /// The completed plans of those commands, oldest first.
    pub(super) plans: Vec<Plan>,
    /// The databases in which the changes were undone since. There, every statement runs again.
    pub(super) cleaned: Vec<String>,
}

impl History {
    /// Reads the journal, and looks whether the tables are still as the commands left them. `own` is the run of this command.
    pub(super) async fn read(
        connector: &Connector,
        settings: &Settings,
        title: &str,
        own: &str,
    ) -> Result<Self, Failure> {
        let mut journal = Journal::new(connector.clone(), &settings.journal.database);
        let (commands, by_database) = match journal.exists().await? {
            true => unfinished(&mut journal, title, own).await?,
            false => Default::default(),
        };
        journal.close().await;
        let mut history = Self::default();
        for (database, places) in by_database {
            let commands: Vec<&Earlier> = places.iter().rev().map(|place| &commands[*place]).collect();
            let Some(last) = commands.last() else { continue };
            let runs = commands.iter().flat_map(|command| &command.runs);
            let plans: Vec<Plan> =
                runs.filter(|(plan, _)| home(plan) == database).map(|(plan, _)| plan.clone()).collect();
            if !stands(connector, &plans, last.summary.left_by_database.get(&database)).await? {
                history.cleaned.push(database);
                continue;
            }
            let mut completed = Vec::new();
            commands.iter().for_each(|command| command.append(&database, &mut completed));
            let written: BTreeSet<&String> =
                completed.iter().flat_map(|one| &one.write).flat_map(|write| &write.tables).collect();
            // Writes to tables created since must run again: a restore leaves the same definitions, without the rows.
            let restored = made_after(connector, &database, &written, &last.until).await?;
            run_again(&mut completed, &restored);
            history.completed.insert(database, completed);
            history.plans.extend(plans);
        }
        Ok(history)
    }
}

/// The earlier commands whose migration is unfinished, and for each database the indexes of its commands, newest first.
async fn unfinished(
    journal: &mut Journal,
    title: &str,
    own: &str,
) -> Result<(Vec<Earlier>, BTreeMap<String, Vec<usize>>), Failure> {
    let (mut commands, mut open) = (Vec::new(), BTreeMap::<String, Vec<usize>>::new());
    let mut closed: BTreeSet<String> = BTreeSet::new();
    for run in journal.like(RunKind::Migrate, title, EARLIER).await?.iter().filter(|run| run.id != own) {
        let summary: Summary = serde_json::from_value(run.summary.clone()).unwrap_or_default();
        match (&summary.databases, summary.exit_code) {
            (None, Some(0)) => break,
            (Some(databases), Some(0)) => {
                closed.extend(databases.iter().filter(|name| !(summary.goes_on && open.contains_key(*name))).cloned());
            }
            _ => {}
        }
        if summary.databases.as_ref().is_some_and(|databases| databases.is_subset(&closed)) {
            continue;
        }
        let command = Earlier::read(journal, run, summary).await?;
        for database in command.databases().difference(&closed) {
            open.entry(database.clone()).or_default().push(commands.len());
        }
        closed.extend(command.entries.iter().flat_map(|entry| &entry.cleaned).cloned());
        let is_first = command.entries.iter().any(|entry| entry.anew);
        commands.push(command);
        if is_first {
            break;
        }
    }
    Ok((commands, open))
}
