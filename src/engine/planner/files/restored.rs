//! Refuses to believe the journal's record of files where a restore has undone them, and sets it back on request.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::Selector;
use crate::cluster::facts::table_marks::{TableIds, table_marks};
use crate::cluster::journal::Journal;
use crate::cluster::{ClusterError, Session};
use crate::engine::planner::cluster_state::unobservable_failure;
use crate::failure::Failure;
use crate::plan::files::footprint::{Evidence, NOT_RESTORED, RESTORED, RunFootprint};
use crate::plan::files::ledger::Ledger;
use crate::plan::files::planned::{FileState, PlannedFile};
use crate::sql::TableName;

/// The most footprints that one query reads.
const LARGEST_PAGE: usize = 200;

/// What the tables of one database say of one run.
struct Verdict {
    evidence: Evidence,
    /// A table that gives this evidence.
    table: TableName,
    /// A table that still has the run's changes.
    intact: Option<TableName>,
}

/// Reads each run's footprint and each node's ids once, however many tenants ask.
struct Inquiry<'a> {
    selector: &'a Selector<'a>,
    journal: &'a mut Journal,
    footprints: BTreeMap<String, Option<RunFootprint>>,
    nodes: BTreeMap<String, (Session, TableIds)>,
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
        let accepts = |code: &str| self.request.accepted.iter().any(|it| it == code);
        let mut inquiry = Inquiry { selector: self, journal, footprints: BTreeMap::new(), nodes: BTreeMap::new() };
        let mut undone = Vec::new();
        for (database, ledger) in ledgers.into_iter().filter(|_| !accepts(NOT_RESTORED)) {
            let runs = ledger.runs();
            let Some((oldest, verdict)) = inquiry.oldest_undone(database, &runs).await.map_err(unobservable_failure)?
            else {
                continue;
            };
            if !accepts(RESTORED) {
                return Err(refusal(database, &runs[oldest], &verdict));
            }
            let records = ledger.forget(&runs[..=oldest]);
            undone.extend(records.iter().map(|it| PlannedFile::new(database, &it.id, it.in_folder, FileState::Undone)));
        }
        for (session, _) in inquiry.nodes.into_values() {
            session.close().await;
        }
        Ok(undone)
    }
}

impl Inquiry<'_> {
    /// The place in `runs`, which begin with the newest, of the oldest one whose changes the database seems to lack.
    async fn oldest_undone(
        &mut self,
        database: &str,
        runs: &[String],
    ) -> Result<Option<(usize, Verdict)>, ClusterError> {
        let mut found = None;
        for (place, run) in runs.iter().enumerate() {
            if !self.footprints.contains_key(run) {
                // The newest run mostly decides, so the pages begin small and double.
                let end = runs.len().min(place + place.clamp(1, LARGEST_PAGE));
                self.footprints.extend(self.journal.footprints(&runs[place..end]).await?);
            }
            match self.verdict(database, run).await? {
                None => {}
                Some(Verdict { evidence: Evidence::Applied, .. }) => break,
                // Nothing shows that the dump is older than this run too.
                Some(Verdict { evidence: Evidence::Unclear, .. }) if found.is_some() => {}
                Some(verdict) => found = Some((place, verdict)),
            }
        }
        Ok(found)
    }

    /// `None` if the tables say nothing of the run.
    async fn verdict(&mut self, database: &str, run: &str) -> Result<Option<Verdict>, ClusterError> {
        let Some(footprint) = &self.footprints[run] else { return Ok(None) };
        let Selector { connector, node, .. } = self.selector;
        // Ids differ between nodes. On another node the marks alone decide.
        let node = connector.node(&footprint.node).unwrap_or(node);
        let (session, ids) = match self.nodes.entry(node.name.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                let mut session = connector.observer(node).await?;
                let ids = TableIds::read(&mut session).await?;
                place.insert((session, ids))
            }
        };
        let mut found = Vec::new();
        for own in footprint.tables.iter().filter(|it| it.tenant.as_deref().is_none_or(|name| name == database)) {
            let evidence = if own.is_same_table_as_after(ids.of(&own.table)) {
                own.evidence(&own.after)
            } else {
                own.evidence(&table_marks(session, &[(&own.table, own.changes_rows)], ids).await?[0])
            };
            // One table that is gone or rebuilt may be a DBA's work. A restore replaces them all.
            let is_all_new = || footprint.highest_id.is_some_and(|id| ids.are_all_above(&own.table.database, id));
            if evidence >= Evidence::Applied || evidence != Evidence::None && is_all_new() {
                found.push((evidence, &own.table));
            }
        }
        let intact = found.iter().find(|(evidence, _)| *evidence == Evidence::Applied).map(|(_, it)| (*it).clone());
        Ok(found.into_iter().max().map(|(evidence, table)| Verdict { evidence, table: table.clone(), intact }))
    }
}

fn refusal(database: &str, run: &str, Verdict { evidence, table, intact }: &Verdict) -> Failure {
    let sign = match evidence {
        Evidence::Missing => format!("all tables were replaced since, and {table} is missing"),
        Evidence::Unclear => format!("all tables were replaced since, and {table} may lack its row changes"),
        _ => format!("{table} was replaced since, and is as it was before that run"),
    };
    let refusal = Failure::refused(format!(
        "`{database}` seems to have been restored from a backup. The journal has run {run} as applied there, but {sign}. \
         Nothing was changed."
    ))
    .hint(format!("If it was restored, `--accept {RESTORED}` takes the files of that run and of later ones as not applied."))
    .hint(format!("If it was not, add `--accept {NOT_RESTORED}`."));
    match (evidence, intact) {
        (Evidence::Undone | Evidence::Missing, None) => refusal.again_with(format!("--accept {RESTORED}")),
        (Evidence::Undone, Some(intact)) => refusal
            .hint(format!("{intact} still has that run's changes, and would get them twice. Restore it too."))
            .next(format!("schema history {run}")),
        _ => refusal.next(format!("schema history {run}")),
    }
}
