//! Reads from the journal what earlier attempts at an unfinished migration have completed, and checks that it is still applied.

use std::collections::{BTreeMap, BTreeSet};

use super::question::Repetitions;
use super::record::{Header, Start, Summary, cast_doubt, default_database};
use super::sources::Ledger;
use crate::cluster::Connector;
use crate::cluster::journal::Journal;
use crate::config::Settings;
use crate::endpoint::run_once::{Doubt, EarlyCommit, Memory};
use crate::engine::runtime::finished_run::{Fills, keeps_fills, remove_values, sent_digest};
use crate::engine::runtime::still_applied::{Definitions, replaced_tables};
use crate::failure::Failure;
use crate::plan::Plan;
use crate::repetition::evidence;
use crate::sql::TableName;
use crate::stored::migrate_entries::{self, Attempt};

/// The most earlier runs of `migrate` that are read from the journal. Those that have changed nothing do not count.
const MAX_EARLIER_RUNS: u32 = 1_000;

/// Identifies the migration tool's command line, so that earlier attempts with the same one are found in the journal.
#[derive(Clone, Debug)]
pub struct CommandLine {
    /// The name of the program, which is the title of its runs.
    pub title: String,
    /// A digest of the program and its arguments, without passwords.
    pub digest: String,
}

/// Progress is tracked separately for each of these pairs: a default database, and the digest of a tool's command line.
type Key = (String, String);

/// The statements that earlier attempts have completed, and that the restarted migration tool may send again.
#[derive(Default)]
pub(super) struct History {
    pub(super) memories: BTreeMap<String, Vec<Memory>>,
    /// The plans that earlier attempts with the same command line have completed, oldest first.
    pub(super) plans: Vec<Plan>,
    /// The databases whose definitions somebody has changed since the last attempt with the same command line.
    pub(super) changed: Vec<String>,
    /// The early commits that unfinished commands have left unsettled, whatever their command lines.
    pub(super) stranded: Vec<EarlyCommit>,
    /// The ledger of sources of the last attempt with the same command line that has one.
    pub(super) ledger: Option<Ledger>,
    /// The runs of all unfinished commands.
    pub(super) open_runs: BTreeSet<String>,
    /// The statements that those have completed.
    pub(super) repetitions: Repetitions,
}

/// Takes the values of fills out of the journal's failed starts. A second start then asks where it would have replayed one.
pub(crate) async fn remove_values_of_failed_starts(connector: &Connector, settings: &Settings) -> Result<(), Failure> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    if journal.exists().await? {
        let runs = journal.recent_migrate_runs(MAX_EARLIER_RUNS).await?;
        for run in runs.iter().filter(|run| keeps_fills(run)) {
            remove_values(&mut journal, &run.id, Fills::Remove).await;
        }
    }
    journal.close().await;
    Ok(())
}

/// The runs of all unfinished commands, except for `run`.
pub(super) async fn open_runs(
    journal: &mut Journal,
    own: &CommandLine,
    run: &str,
) -> Result<BTreeSet<String>, Failure> {
    Ok(Unfinished::read(journal, own, run).await?.open_runs())
}

impl History {
    /// Reads the history for the command line `own`. `run` is the id of the current run, which is left out.
    pub(super) async fn read(
        connector: &Connector,
        settings: &Settings,
        own: &CommandLine,
        run: &str,
    ) -> Result<Self, Failure> {
        let mut journal = Journal::new(connector.clone(), &settings.journal.database);
        let found = if journal.exists().await? {
            Unfinished::read(&mut journal, own, run).await?
        } else {
            Unfinished::default()
        };
        journal.close().await;
        let (stranded, ledger, open_runs) = (found.stranded(), found.ledger(own), found.open_runs());
        let mut history = Self { stranded, ledger, open_runs, ..Self::default() };
        for ((database, command), places) in found.open {
            let starts: Vec<&Start> = places.iter().rev().map(|place| &found.starts[*place]).collect();
            let Some(last) = starts.last() else { continue };
            let plans: Vec<Plan> = starts
                .iter()
                .flat_map(|start| start.confirmed_plans())
                .filter(|plan| default_database(plan) == database)
                .cloned()
                .collect();
            for plan in &plans {
                history.repetitions.add_earlier(&database, sent_digest(plan).unwrap_or_default(), plan.rolls_back);
            }
            let mut memory = Memory { is_own: command == own.digest, command, ..Memory::default() };
            starts.iter().for_each(|start| start.append(&database, &mut memory));
            let later = found.starts[..places[places.len() - 1]].iter().flat_map(Start::writes);
            memory.written_since.extend(later.filter(|it| it.database == database).flat_map(|it| it.tables.clone()));
            let is_changed = weigh_evidence(connector, &database, &mut memory, &plans, last).await?;
            history.changed.extend((is_changed && memory.is_own).then(|| database.clone()));
            history.plans.extend(plans.into_iter().filter(|_| memory.is_own));
            history.memories.entry(database).or_default().push(memory);
        }
        Ok(history)
    }
}

/// Holds the completed statements against the live definitions. Returns whether somebody has changed those since the `last` start.
async fn weigh_evidence(
    connector: &Connector,
    database: &str,
    memory: &mut Memory,
    plans: &[Plan],
    last: &Start,
) -> Result<bool, Failure> {
    let mut counted = Vec::from_iter(memory.completed.iter_mut().filter(|one| one.digest.is_some() && !one.undone));
    let found = evidence(&Vec::from_iter(counted.iter().map(|one| &one.trace)));
    counted.iter_mut().zip(found).for_each(|(one, evidence)| one.evidence = evidence);
    if let Some(dialect) = plans.last().map(Plan::dialect) {
        let now = Definitions::read(connector, plans.iter().flat_map(|plan| &plan.statements), dialect).await?;
        if !now.changed(last.summary.left_by_database.get(database)).is_empty() {
            cast_doubt(&mut memory.completed, Doubt::SchemaChanged);
            // A schema change whose result is seen to be missing runs again, and the tool gets whatever the server says to it.
            let undone = now.undone_names();
            for one in memory.completed.iter_mut().filter(|one| one.is_shown()) {
                one.digest.take_if(|_| !memory.is_own || undone.iter().any(|name| one.trace.concerns(name)));
            }
            return Ok(true);
        }
    }
    // A restore keeps the definitions, and may lose the rows.
    let unseen =
        memory.completed.iter().filter(|one| !one.is_shown() && !one.is_after_stop).flat_map(|one| &one.tables);
    let since = unseen.map(|table| (TableName::new(database, table), last.until.as_str())).collect();
    if !replaced_tables(connector, &since).await.is_empty() {
        let unseen = memory.completed.iter_mut().filter(|one| !one.is_shown() && one.digest.is_some());
        unseen.for_each(|one| one.doubt = Some(Doubt::TableRecreated));
    }
    Ok(false)
}

/// The earlier attempts of tool commands that have not succeeded yet.
#[derive(Default)]
struct Unfinished {
    /// The attempts, newest first. Some belong to no unfinished command, and only show which tables were written since.
    starts: Vec<Start>,
    /// For each database and unfinished command: the indexes of its attempts in `starts`, newest first.
    open: BTreeMap<Key, Vec<usize>>,
}

impl Unfinished {
    fn open_runs(&self) -> BTreeSet<String> {
        self.open.values().flatten().map(|place| self.starts[*place].run.clone()).collect()
    }

    fn ledger(&self, own: &CommandLine) -> Option<Ledger> {
        let of_command = self.open.iter().filter(|((_, command), _)| *command == own.digest);
        let places = BTreeSet::from_iter(of_command.flat_map(|(_, places)| places));
        places.into_iter().find_map(|place| self.starts[*place].ledger())
    }

    fn stranded(&self) -> Vec<EarlyCommit> {
        let mut by_id = BTreeMap::new();
        for ((database, _), places) in &self.open {
            let all = places.iter().flat_map(|place| self.starts[*place].early_commits());
            by_id.extend(all.filter(|early| early.target.database == *database).map(|early| (&early.id, early)));
        }
        for id in self.starts.iter().flat_map(|start| &start.entries).flat_map(|entry| &entry.settled) {
            by_id.remove(id);
        }
        by_id.into_values().map(|early| EarlyCommit { is_inherited: true, ..early.clone() }).collect()
    }

    /// Reads the journal newest first, so that a success or `--forget` is seen before the attempts that it makes obsolete.
    async fn read(journal: &mut Journal, own: &CommandLine, own_run: &str) -> Result<Self, Failure> {
        let mut found = Self::default();
        let (mut closed, mut forgotten) = (BTreeSet::<Key>::new(), BTreeSet::<String>::new());
        // The later command that took over a command's progress.
        let mut heirs = BTreeMap::<Key, String>::new();
        let runs = journal.recent_migrate_runs(MAX_EARLIER_RUNS).await?;
        let attempts = runs.iter().map(|run| Attempt { title: &run.title, header: &run.plan, summary: &run.summary });
        let headers = migrate_entries::headers(&Vec::from_iter(attempts), (&own.title, &own.digest));
        for (run, header) in runs.iter().zip(headers).filter(|(run, _)| run.id != own_run) {
            let Some(Ok(Header { command })) = header.map(serde_json::from_value) else { continue };
            let summary: Summary = serde_json::from_value(migrate_entries::summary(&run.summary)).unwrap_or_default();
            let key = |heirs: &BTreeMap<Key, String>, database: &String| {
                let key = (database.clone(), command.clone());
                heirs.get(&key).map_or(key, |heir| (database.clone(), heir.clone()))
            };
            let has_succeeded = summary.exit_code == Some(0);
            for database in summary.progressed.iter().filter(|_| has_succeeded) {
                let key = key(&heirs, database);
                if !(summary.goes_on && found.open.contains_key(&key)) {
                    closed.insert(key);
                }
            }
            let is_over = |database: &String| forgotten.contains(database) || closed.contains(&key(&heirs, database));
            let shows_nothing = summary.databases.as_ref().is_some_and(|databases| databases.iter().all(is_over));
            if shows_nothing && !summary.changes_memory {
                continue;
            }
            let start = Start::read(journal, run, summary).await?;
            // A successful command, such as a tool's `repair`, leaves nothing to skip, unless its client went on with the migration.
            for database in start.databases().iter().filter(|database| !is_over(database)) {
                if !has_succeeded || start.summary.goes_on && found.open.contains_key(&key(&heirs, database)) {
                    found.open.entry(key(&heirs, database)).or_default().push(found.starts.len());
                }
            }
            for entry in &start.entries {
                forgotten.extend(entry.cleaned.iter().cloned());
                for (database, earlier) in &entry.adopted {
                    let (_, heir) = key(&heirs, database);
                    heirs.insert((database.clone(), earlier.clone()), heir);
                }
            }
            found.starts.push(start);
        }
        Ok(found)
    }
}
