//! What the journal keeps of a command, and what the next command of that title makes of it.
//!
//! Each schema change is a run of its own. Row changes are entries of the command's run. The record is kept for each default
//! database, until a command that has changed something there ends well.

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

/// How many earlier commands are looked at.
const EARLIER: u32 = 50;
/// A command that a signal ended has an exit code from here on.
const SIGNAL: i32 = 128;

/// An entry of a command's run.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    /// How many runs the command had completed by then.
    pub(super) done: usize,
    /// The tool has committed these. Format 2 has no list: there, every entry says that the tool has written something.
    pub(super) writes: Option<Vec<Write>>,
    /// The tool had yet to send the last statement of earlier commands again. So these writes are its bookkeeping.
    pub(super) is_behind: bool,
    /// A change was refused.
    pub(super) refused: bool,
    /// In these databases somebody has cleaned up after earlier commands.
    pub(super) cleaned: Vec<String>,
    /// Format 2: in all of them.
    #[serde(skip_serializing)]
    pub(super) anew: bool,
    /// Format 2 has this in every entry.
    #[serde(skip_serializing)]
    pub(super) owed: Option<usize>,
}

/// How a command has ended.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Summary {
    /// `None` where its process was killed.
    pub(super) exit_code: Option<i32>,
    pub(super) text: String,
    /// The default databases in which it has changed something. Unknown for a killed command, and in format 2.
    pub(super) databases: Option<BTreeSet<String>>,
    /// It is one stretch of a service, whose client may go on with the same migration.
    pub(super) goes_on: bool,
    /// What the completed statements have left, by default database, as a node showed it at the end.
    pub(super) left_by_database: BTreeMap<String, Left>,
}

/// One earlier command.
struct Earlier {
    summary: Summary,
    /// The completed runs, and whether `resume` has finished each.
    runs: Vec<(Plan, bool)>,
    entries: Vec<Entry>,
    /// When it last did something, in UTC.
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

    /// The place of the refusal that the command has ended at. What the tool wrote after it is no progress: it gives its lock back.
    fn final_refusal(&self) -> Option<usize> {
        let of_the_tool = self.runs.iter().filter(|(plan, _)| !plan.rolls_back).count();
        self.entries.iter().position(|entry| entry.refused && entry.done >= of_the_tool)
    }

    /// Appends what it has completed in a database.
    fn append(&self, database: &str, completed: &mut Vec<Completed>) {
        let (own_from, refusal) = (completed.len(), self.final_refusal());
        // Whoever sends rows again after an error of their own means it.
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
        // The tool may have taken back what it wrote, such as a flag for maintenance.
        let after_refusal =
            self.entries.iter().skip(refusal.unwrap_or(usize::MAX)).flat_map(|entry| entry.writes.iter().flatten());
        after_refusal.for_each(|write| run_again(completed, &write.tables));
    }
}

/// Appends the statement of a completed run. `is_meant_again`: a row change or a TRUNCATE runs again where it is sent again.
fn append_run(plan: &Plan, is_meant_again: bool, completed: &mut Vec<Completed>) {
    let Some(last) = plan.statements.last() else { return };
    let sql = plan.sent.as_ref().unwrap_or(&last.source.sql);
    let digest = Some(digest(sql, plan.dialect(), &[]));
    if let Some(earlier) = completed.iter_mut().rfind(|one| one.digest == digest && one.undone != plan.rolls_back) {
        earlier.undone = plan.rolls_back;
        return;
    }
    let of_rows = last.rows.is_some();
    // Whoever deletes in batches wants to know how many rows went.
    let is_batch = of_rows && tokens(sql, plan.dialect()).iter().any(|token| token.is_word(sql, "LIMIT"));
    let runs_again = is_batch || is_meant_again && (of_rows || last.effect.kind == Kind::TruncateTable);
    completed.push(Completed { digest: digest.filter(|_| !runs_again), ..Completed::default() });
}

/// What earlier commands of a title have completed, and a tool may send again.
#[derive(Default)]
pub(super) struct History {
    pub(super) completed: BTreeMap<String, Vec<Completed>>,
    /// Their plans, oldest first.
    pub(super) plans: Vec<Plan>,
    /// The databases in which somebody has cleaned up since: there, everything runs again.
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
            // A restore leaves the same definitions, without the rows.
            let restored = made_after(connector, &database, &written, &last.until).await?;
            run_again(&mut completed, &restored);
            history.completed.insert(database, completed);
            history.plans.extend(plans);
        }
        Ok(history)
    }
}

/// The commands that have not finished their migration, and for each database their places among these, newest first.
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
