//! Refuses to believe the journal's record of files where a restore may have undone them, and takes the user's answer.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Selector;
use crate::cluster::facts::table_marks::{TableIds, program_marks, table_marks};
use crate::cluster::journal::Journal;
use crate::cluster::{ClusterError, Session};
use crate::engine::planner::cluster_state::unobservable_failure;
use crate::failure::Failure;
use crate::plan::files::footprint::{NOT_RESTORED, RESTORED, RunFootprint, TableFootprint, TableMarks};
use crate::plan::files::ledger::Ledger;
use crate::plan::files::planned::{FileState, PlannedFile};
use crate::plan::files::restore::{Doubt, Sign, Today, Verdict, judge};
use crate::sql::TableName;

/// The most footprints that one query reads.
const PAGE: usize = 200;
/// The journal's list of [`NotRestored`].
const ANSWERS_LIST: &str = "not-restored";

/// The user's word that a database was not restored. It holds for the tables up to this id on this node.
#[derive(Serialize, Deserialize)]
struct NotRestored {
    database: String,
    node: String,
    highest_id: u64,
}

/// Reads each run's footprint and each node's ids once, however many tenants ask.
struct Inquiry<'a> {
    selector: &'a Selector<'a>,
    journal: &'a mut Journal,
    footprints: BTreeMap<String, Option<RunFootprint>>,
    nodes: BTreeMap<String, (Session, TableIds)>,
    /// `None` until they are needed.
    answers: Option<Vec<NotRestored>>,
}

impl Selector<'_> {
    /// Checks these ledgers against the tables. With `--accept restored`, removes what a restore has undone from them, and
    /// returns the records that say so.
    ///
    /// # Errors
    /// The tables look restored, and the user has not said whether they are (exit 3).
    pub(super) async fn reconcile_with_restore(
        &self,
        journal: &mut Journal,
        ledgers: Vec<(&String, &mut Ledger)>,
    ) -> Result<Vec<PlannedFile>, Failure> {
        let (footprints, nodes) = (BTreeMap::new(), BTreeMap::new());
        let mut inquiry = Inquiry { selector: self, journal, footprints, nodes, answers: None };
        let mut undone = Vec::new();
        for (database, ledger) in ledgers {
            let runs = Vec::from_iter(ledger.runs().into_iter().rev());
            let verdict = inquiry.verdict(database, ledger, &runs).await.map_err(unobservable_failure)?;
            let (doubt, is_sure) = match verdict {
                Verdict::Applied => continue,
                Verdict::Undone { point, table } => {
                    (Doubt { points: vec![point], sign: Sign::Earlier, table, intact: None }, true)
                }
                Verdict::Unclear(doubt) => (doubt, false),
            };
            let points = &doubt.points;
            if self.accepts(NOT_RESTORED) {
                inquiry.remember_not_restored(database).await.map_err(unobservable_failure)?;
                continue;
            }
            let named = points.iter().find(|point| self.accepts(&format!("{RESTORED}@{}", runs[**point])));
            let Some(point) = named.or(points.first().filter(|_| self.accepts(RESTORED))) else {
                return Err(refusal(database, &runs, &doubt, is_sure));
            };
            let records = ledger.forget(&runs[*point..]);
            undone.extend(records.iter().map(|it| PlannedFile::new(database, &it.id, it.in_folder, FileState::Undone)));
        }
        for (session, _) in inquiry.nodes.into_values() {
            session.close().await;
        }
        Ok(undone)
    }

    fn accepts(&self, answer: &str) -> bool {
        self.request.accepted.iter().any(|it| it == answer)
    }
}

impl Inquiry<'_> {
    /// `runs` are those of the ledger, oldest first.
    async fn verdict(&mut self, database: &str, ledger: &Ledger, runs: &[String]) -> Result<Verdict, ClusterError> {
        let unread = Vec::from_iter(runs.iter().filter(|run| !self.footprints.contains_key(*run)).cloned());
        for page in unread.chunks(PAGE) {
            self.footprints.extend(self.journal.footprints(page).await?);
        }
        let footprints =
            Vec::from_iter(runs.iter().map(|run| self.footprints[run].as_ref().map(|it| it.of_tenant(database))));
        let is_known = |run: &usize| footprints[*run].is_some();
        // A run of a folder begins with this check, so what was replaced before the last one is not in question.
        let checked = (0..runs.len()).rev().filter(is_known).find(|run| ledger.has_folder_run(&runs[*run]));
        // A file that was named by hand has not checked, and may have run on restored tables. So first: what has it found?
        let before_unchecked = checked.map(|run| run + 1).filter(|end| (*end..runs.len()).any(|run| is_known(&run)));
        for end in before_unchecked.into_iter().chain([runs.len()]) {
            let (judged, later) = footprints.split_at(end);
            let mut today = self.today(database, judged, later, checked.unwrap_or(0)).await?;
            // A program has no id. Only beside replaced tables is its change more than somebody's edit.
            if later.is_empty() && today.values().any(|it| matches!(it, Today::Replaced(marks) if marks.id.is_some())) {
                today.extend(self.changed_programs(judged).await?);
            }
            let tables = |footprint| Option::iter(footprint).flat_map(RunFootprint::tables_and_programs).collect();
            match judge(&Vec::from_iter(judged.iter().map(tables)), &today) {
                Verdict::Applied => {}
                verdict => return Ok(verdict),
            }
        }
        Ok(Verdict::Applied)
    }

    /// What has become of the runs' tables, and of the database's other ones, since the run in the place `checked`. A
    /// table that one of the `later` runs has changed counts as that run found it.
    async fn today(
        &mut self,
        database: &str,
        footprints: &[Option<RunFootprint>],
        later: &[Option<RunFootprint>],
        checked: usize,
    ) -> Result<BTreeMap<TableName, Today>, ClusterError> {
        let known = || footprints.iter().enumerate().filter_map(|(run, footprint)| Some((run, footprint.as_ref()?)));
        let Some((_, since)) = known().find(|(run, _)| *run >= checked) else { return Ok(BTreeMap::new()) };
        let mut last: BTreeMap<&TableName, (usize, &str, &TableFootprint)> = BTreeMap::new();
        for (run, footprint) in known() {
            last.extend(footprint.tables.iter().map(|it| (&it.table, (run, footprint.node.as_str(), it))));
        }
        let mut tables = self.node(&since.node).await?.1.tables_of(database);
        tables.extend(last.keys().copied().cloned());
        let found_later = |table: &TableName| {
            let own = later
                .iter()
                .flatten()
                .filter_map(|run| Some((&run.node, run.tables.iter().find(|it| it.table == *table)?)));
            Vec::from_iter(own.map(|(node, it)| (node.as_str(), &it.before))).into_iter()
        };
        let (mut today, mut replaced) = (BTreeMap::new(), Vec::new());
        for table in tables {
            let is_kept = match (found_later(&table).next(), last.get(&table)) {
                (Some((_, found)), None) if !found.exists() => continue,
                (Some((node, found)), _) => {
                    node == since.node && found.id.is_some_and(|id| Some(id) <= since.highest_id)
                }
                // Without an id nothing shows that it was replaced, and clients may have written its old values since.
                (None, Some((run, _, own))) if *run < checked && own.after.exists() && own.after.id.is_none() => {
                    continue;
                }
                (None, Some((_, node, own))) if own.is_same_table_as_after(self.node(node).await?.1.of(&table)) => true,
                (None, _) => self.is_older(&table, &since.node, since.highest_id).await?,
            };
            if !is_kept && !self.is_cleared(database, &table).await? {
                replaced.push(table);
                continue;
            }
            let mut since = footprints.len();
            for (run, footprint) in known().filter(|_| !last.contains_key(&table)) {
                if self.is_older(&table, &footprint.node, footprint.highest_id).await? {
                    since = run + 1;
                    break;
                }
            }
            today.insert(table, Today::Kept { since });
        }
        let has_row_change =
            |table: &TableName| known().flat_map(|(_, it)| &it.tables).any(|it| it.table == *table && it.changes_rows);
        let asked = Vec::from_iter(replaced.iter().map(|table| (table, has_row_change(table))));
        if !asked.is_empty() {
            let (session, ids) = self.node(&since.node).await?;
            let marks = table_marks(session, &asked, ids).await?;
            for (table, now) in replaced.iter().zip(marks) {
                let rows = found_later(table).find_map(|(_, found)| found.rows.clone()).or_else(|| now.rows.clone());
                let marks = found_later(table).next().map_or(now, |(_, found)| found.clone());
                today.insert(table.clone(), Today::Replaced(TableMarks { rows, ..marks }));
            }
        }
        Ok(today)
    }

    /// The views and stored programs that are not as the last run left them.
    async fn changed_programs(
        &mut self,
        footprints: &[Option<RunFootprint>],
    ) -> Result<Vec<(TableName, Today)>, ClusterError> {
        let all = footprints.iter().flatten().flat_map(|footprint| &footprint.programs);
        let (objects, last): (Vec<_>, Vec<_>) =
            BTreeMap::from_iter(all.map(|(object, it)| (object.clone(), it))).into_iter().unzip();
        let node = self.selector.node.name.clone();
        let now = program_marks(&mut self.node(&node).await?.0, &objects).await?;
        let changed = last.into_iter().zip(now).filter(|(last, now)| last.after != *now);
        Ok(changed.map(|(last, now)| (last.table.clone(), Today::Replaced(now))).collect())
    }

    /// Ids differ between nodes, so they are read where they were noted. On another node the marks alone decide.
    async fn node(&mut self, name: &str) -> Result<&mut (Session, TableIds), ClusterError> {
        let node = self.selector.connector.node(name).unwrap_or(self.selector.node);
        Ok(match self.nodes.entry(node.name.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                let mut session = self.selector.connector.observer(node).await?;
                let ids = TableIds::read(&mut session).await?;
                place.insert((session, ids))
            }
        })
    }

    /// Whether a table is the one that was there when this was the node's highest id.
    async fn is_older(&mut self, table: &TableName, node: &str, highest_id: Option<u64>) -> Result<bool, ClusterError> {
        Ok(self.node(node).await?.1.of(table).is_some_and(|id| Some(id) <= highest_id))
    }

    async fn answers(&mut self) -> Result<&mut Vec<NotRestored>, ClusterError> {
        if self.answers.is_none() {
            let entries = self.journal.entries(ANSWERS_LIST).await?.into_iter();
            self.answers = Some(entries.filter_map(|(_, body)| serde_json::from_value(body).ok()).collect());
        }
        Ok(self.answers.get_or_insert_default())
    }

    /// Whether the user has said of this very table that it was not restored, and does not say otherwise now.
    async fn is_cleared(&mut self, database: &str, table: &TableName) -> Result<bool, ClusterError> {
        let is_revoked = self.selector.request.accepted.iter().any(|it| it.split('@').next() == Some(RESTORED));
        let answer = self.answers().await?.iter().rfind(|answer| answer.database == database && !is_revoked);
        let Some((node, highest_id)) = answer.map(|it| (it.node.clone(), it.highest_id)) else { return Ok(false) };
        self.is_older(table, &node, Some(highest_id)).await
    }

    async fn remember_not_restored(&mut self, database: &str) -> Result<(), ClusterError> {
        let node = self.selector.node.name.clone();
        let Some(highest_id) = self.node(&node).await?.1.highest().filter(|_| self.selector.request.to_run) else {
            return Ok(());
        };
        let answer = NotRestored { database: database.to_owned(), node, highest_id };
        let (body, answers) = (json!(answer), self.answers().await?);
        answers.push(answer);
        let seq = answers.len() as u64;
        self.journal.append(ANSWERS_LIST, seq, &body).await
    }
}

fn refusal(database: &str, runs: &[String], Doubt { points, sign, table, intact }: &Doubt, is_sure: bool) -> Failure {
    let run = &runs[points[0]];
    let sign = match sign {
        Sign::Missing => format!("all older tables were replaced since, and {table} is missing"),
        Sign::Silent => format!("all older tables were replaced since, and {table} may lack its row changes"),
        Sign::Earlier => format!("{table} was replaced since, and is as it was before that run"),
    };
    let mut refusal = Failure::refused(format!(
        "`{database}` {} have been restored from a backup. The journal has run {run} as applied there, but {sign}. Nothing was changed.",
        if is_sure { "seems to" } else { "may" }
    ))
    .hint(format!("If it was restored, `--accept {RESTORED}` takes the files of that run and of later ones as not applied."));
    for older in points[1..].iter().take(5).map(|point| &runs[*point]) {
        refusal = refusal
            .hint(format!("If the dump is older than run {older} too, give `--accept {RESTORED}@{older}` instead."));
    }
    if let Some(intact) = intact {
        refusal = refusal.hint(format!("{intact} still has the row changes of those runs, and would get them twice."));
    }
    let refusal = refusal.hint(format!(
        "If it was not restored, add `--accept {NOT_RESTORED}`. That answer holds until the tables are replaced again."
    ));
    if is_sure {
        refusal.again_with(format!("--accept {RESTORED}"))
    } else {
        refusal.next(format!("schema history {run}"))
    }
}
