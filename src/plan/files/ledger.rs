//! Which migration files a database has applied, according to the journal.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::planned::FileState;
use crate::migration::{CHANGESET_MARK, FileId, Rank};

/// What one run has recorded of one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) id: FileId,
    pub(crate) state: FileState,
    pub(crate) in_folder: bool,
    pub(crate) run: String,
    /// When the record was written, in UTC.
    pub(crate) at: String,
    /// For a partly applied file that can be resumed: the digests of the statements that have run.
    pub(crate) applied: Option<Vec<String>>,
}

/// The records of one database that still hold.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    /// By name, oldest first.
    records: BTreeMap<String, Vec<Record>>,
    /// The runs that have added records, oldest first.
    runs: Vec<String>,
    /// The files that a restore has undone, with their last records.
    forgotten: Vec<Record>,
}

impl Ledger {
    pub(crate) fn add(&mut self, record: Record) {
        if self.runs.last() != Some(&record.run) {
            self.runs.push(record.run.clone());
        }
        if matches!(record.state, FileState::Undone | FileState::Partial) {
            let rank = Rank::of(&record.id.name);
            // Running a separate down-migration file changes the record of the up file with the same version.
            let is_meant = |name: &str| {
                let changelog = name.split_once(CHANGESET_MARK).map_or(name, |(file, _)| file);
                same_name(name, &record.id.name)
                    || record.state == FileState::Undone && same_name(changelog, &record.id.name)
                    || rank.is_down && rank.compare(&Rank::of(name)) == Some(Ordering::Equal)
            };
            if record.state == FileState::Undone {
                return self.records.retain(|name, _| !is_meant(name));
            }
            if rank.is_down {
                for (_, records) in self.records.iter_mut().filter(|(name, _)| is_meant(name)) {
                    records.extend(records.last().map(|up| Record { id: up.id.clone(), ..record.clone() }));
                }
                return;
            }
        }
        self.records.entry(record.id.name.clone()).or_default().push(record);
    }

    /// The newest record of that name.
    pub(crate) fn named(&self, name: &str) -> Option<&Record> {
        self.records.get(name)?.last()
    }

    /// For a partly applied file that can be resumed: the run's id, and the digests of the statements that have run.
    pub(crate) fn resume_point(&self, name: &str) -> Option<(&str, &[String])> {
        let record = self.named(name).filter(|record| record.state == FileState::Partial)?;
        Some((&record.run, record.applied.as_ref()?))
    }

    /// The records of the files that are partly applied now.
    pub(crate) fn partial_mut(&mut self) -> impl Iterator<Item = &mut Record> {
        self.records
            .values_mut()
            .filter_map(|records| records.last_mut())
            .filter(|record| record.state == FileState::Partial)
    }

    /// The newest record of each name.
    pub(crate) fn newest(&self) -> impl Iterator<Item = &Record> {
        self.records.values().filter_map(|records| records.last())
    }

    /// The runs that have written the records, newest first.
    pub(crate) fn runs(&self) -> Vec<String> {
        let left = BTreeSet::from_iter(self.records.values().flatten().map(|record| &record.run));
        self.runs.iter().rev().filter(|run| left.contains(run)).cloned().collect()
    }

    pub(crate) fn has_folder_run(&self, run: &str) -> bool {
        self.records.values().flatten().any(|record| record.in_folder && record.run == run)
    }

    /// Removes the records of these runs. Returns one for each file that has none left.
    pub(crate) fn forget(&mut self, runs: &[String]) -> &[Record] {
        let forgotten = &mut self.forgotten;
        self.records.retain(|_, records| {
            let newest = records.extract_if(.., |record| runs.contains(&record.run)).last();
            forgotten.extend(newest.filter(|_| records.is_empty()));
            !records.is_empty()
        });
        forgotten
    }

    /// Whether a restore has undone files of a folder, which had all really run. The database is then as it was before them.
    pub(crate) fn is_set_back_to_a_known_file(&self) -> bool {
        self.forgotten.iter().any(|record| record.in_folder)
            && self.forgotten.iter().all(|record| record.state != FileState::Baseline)
    }

    /// Whether a restore has undone the run that recorded this file as a baseline.
    pub(crate) fn was_baseline(&self, name: &str) -> bool {
        self.forgotten.iter().any(|record| record.state == FileState::Baseline && record.id.name == name)
    }

    /// The newest record with this file's checksum and name, ignoring leading folders. The checksum matters because names such as
    /// `fix.sql` are reused.
    pub(crate) fn find_by_name_and_checksum(&self, id: &FileId) -> Option<&Record> {
        let records =
            self.records.iter().filter(|(name, _)| same_name(name, &id.name)).flat_map(|(_, records)| records);
        records.filter(|record| record.id.checksum == id.checksum).max_by_key(|record| &record.at)
    }
}

/// Whether two file names are equal, ignoring leading folders on one of them.
pub(super) fn same_name(one: &str, other: &str) -> bool {
    let ends =
        |long: &str, short: &str| long.strip_suffix(short).is_some_and(|rest| rest.is_empty() || rest.ends_with('/'));
    ends(one, other) || ends(other, one)
}
