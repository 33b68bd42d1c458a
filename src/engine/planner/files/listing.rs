//! The state (applied, pending, edited and so on) of each migration file in each database, for `schema migrations`.

use serde::Serialize;

use super::candidate;
use crate::cluster::Connector;
use crate::cluster::journal::Journal;
use crate::config::Settings;
use crate::engine::planner::cluster_state::unobservable_failure;
use crate::failure::Failure;
use crate::migration::Text;
use crate::plan::files::ledger::{Ledger, Origin, Record};
use crate::plan::files::pending::Matched;
use crate::plan::files::planned::FileState;

/// One file in one database.
#[derive(Debug, Serialize)]
pub(crate) struct Listed {
    pub(crate) database: String,
    pub(crate) file: String,
    pub(crate) state: Standing,
    /// The run that has recorded it, and when, in UTC.
    pub(crate) run: Option<String>,
    pub(crate) at: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Standing {
    Applied,
    /// The file was recorded without running.
    Baseline,
    PartlyApplied,
    Pending,
    Edited,
    /// The file has the text of an applied file that is missing.
    Renumbered,
    Missing,
    /// The file will not run: a Flyway baseline file covers it, or it is a baseline file that this database does not need.
    Skipped,
}

pub(crate) async fn listing(
    connector: &Connector,
    settings: &Settings,
    databases: &[String],
    texts: &[Text],
) -> Result<Vec<Listed>, Failure> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let ledgers = journal.ledgers(databases, &[]).await;
    journal.close().await;
    let (ledgers, files, none) = (
        ledgers.map_err(unobservable_failure)?,
        Vec::from_iter(texts.iter().filter_map(|text| candidate(text, true))),
        Ledger::default(),
    );
    let mut all = Vec::new();
    for database in databases {
        let ledger = ledgers.by_database.get(database).filter(|ledger| ledger.origin != Origin::LostTable);
        let matched = Matched::of(&files, ledger.unwrap_or(&none), true);
        let listed = |file: &str, state: Standing, record: Option<&Record>| {
            let (run, at) = record.map(|record| (record.run.clone(), record.at.clone())).unzip();
            Listed { database: database.clone(), file: file.to_owned(), state, run, at }
        };
        all.extend(matched.missing().map(|record| listed(&record.id.name, Standing::Missing, Some(record))));
        for (at, (file, record)) in files.iter().zip(&matched.records).enumerate() {
            let state = match record {
                Some(record) if record.state == FileState::Partial => Standing::PartlyApplied,
                Some(record) if record.id.checksum != file.id.checksum && file.repeats() => Standing::Pending,
                Some(record) if record.id.checksum != file.id.checksum => Standing::Edited,
                Some(record) if record.state == FileState::Baseline => Standing::Baseline,
                Some(_) => Standing::Applied,
                None if matched.is_never_to_run(at, file) => Standing::Skipped,
                None if matched.record_before_renumbering(file).is_some() => Standing::Renumbered,
                None => Standing::Pending,
            };
            all.push(listed(&file.id.name, state, record.filter(|_| state != Standing::Pending)));
        }
    }
    Ok(all)
}
