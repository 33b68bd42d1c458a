//! Which migration files a database has applied, according to its records.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::planned::FileState;
use crate::migration::{CHANGESET_MARK, FileId, Rank};

/// What one run has recorded of one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) id: FileId,
    pub(crate) state: FileState,
    /// The database is a copy from the middle of the run, so the file may have run whole, in part or not at all.
    pub(crate) is_begun: bool,
    pub(crate) in_folder: bool,
    pub(crate) run: String,
    /// When the record was written, in UTC.
    pub(crate) at: String,
    /// For a partly applied file that can be resumed: the digests of the statements that have run.
    pub(crate) applied: Option<Vec<String>>,
}

impl Record {
    pub(crate) fn rank(&self) -> Rank {
        Rank::of_named(&self.id.name, self.in_folder)
    }
}

/// Where the records of a database come from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The database has never had a table of applied files.
    #[default]
    Journal,
    OwnTable,
    /// The journal has written that table, and the database lacks it. So it may lack any of these files.
    LostTable,
}

/// The records of one database that still hold.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    /// By name, oldest first.
    records: BTreeMap<String, Vec<Record>>,
    /// The names that have got a record of a partly applied file.
    partial: BTreeSet<String>,
    pub(crate) origin: Origin,
    /// The files that are looked up were named by themselves, so their paths may begin higher up than those of the records.
    pub(crate) is_for_named_files: bool,
}

impl Ledger {
    pub(crate) fn add(&mut self, record: Record) {
        // The rest of a file may have run under another spelling of its path.
        let is_continued =
            |name: &String| *name != record.id.name && !record.in_folder && same_name(name, &record.id.name);
        for name in self.partial.extract_if(.., is_continued) {
            self.records.remove(&name);
        }
        if matches!(record.state, FileState::Undone | FileState::Partial) {
            let rank = record.rank();
            // Running a separate down-migration file changes the record of the up file with the same version.
            let is_meant = |name: &str, records: &[Record]| {
                let changelog = name.split_once(CHANGESET_MARK).map_or(name, |(file, _)| file);
                same_name(name, &record.id.name)
                    || record.state == FileState::Undone && same_name(changelog, &record.id.name)
                    || rank.is_down && records.iter().any(|up| rank.compare(&up.rank()) == Some(Ordering::Equal))
            };
            if record.state == FileState::Undone {
                return self.records.retain(|name, records| !is_meant(name, records));
            }
            if rank.is_down {
                for (_, records) in self.records.iter_mut().filter(|(name, records)| is_meant(name, records)) {
                    records.extend(records.last().map(|up| Record { id: up.id.clone(), ..record.clone() }));
                }
                return;
            }
            self.partial.insert(record.id.name.clone());
        } else {
            self.partial.remove(&record.id.name);
        }
        self.records.entry(record.id.name.clone()).or_default().push(record);
    }

    /// The newest record of that name, or else of another spelling of that path.
    pub(crate) fn named(&self, name: &str) -> Option<&Record> {
        let may_be_it =
            |record: &&Record| self.is_for_named_files || !record.in_folder && record.id.name.len() > name.len();
        let respelled = || self.newest().filter(may_be_it).find(|record| same_name(&record.id.name, name));
        self.records.get(name).and_then(|records| records.last()).or_else(respelled)
    }

    /// For a partly applied file that can be resumed: the run's id, and the digests of the statements that have run.
    pub(crate) fn resume_point(&self, name: &str) -> Option<(&str, &[String])> {
        let record = self.named(name).filter(|record| record.state == FileState::Partial)?;
        Some((&record.run, record.applied.as_ref()?))
    }

    /// The runs that have applied the parts of a partly applied file, oldest first.
    pub(crate) fn partial_runs(&self, name: &str) -> Vec<&str> {
        let records =
            self.named(name).and_then(|newest| self.records.get(&newest.id.name)).map_or(&[][..], Vec::as_slice);
        let whole = records.iter().rposition(|record| record.state != FileState::Partial);
        records[whole.map_or(0, |at| at + 1)..].iter().map(|record| record.run.as_str()).collect()
    }

    /// The records of the files that are partly applied now.
    pub(crate) fn partial_mut(&mut self) -> impl Iterator<Item = &mut Record> {
        self.records
            .values_mut()
            .filter_map(|records| records.last_mut())
            .filter(|record| record.state == FileState::Partial && !record.is_begun)
    }

    /// The newest record of each name.
    pub(crate) fn newest(&self) -> impl Iterator<Item = &Record> {
        self.records.values().filter_map(|records| records.last())
    }

    /// Removes the records of a run that a restore has undone.
    pub(crate) fn forget(&mut self, run: &str) {
        self.records.retain(|_, records| {
            records.retain(|record| record.run != run);
            !records.is_empty()
        });
    }

    /// A record with this file's checksum and file name, in another folder. It may be of the same file in another checkout.
    /// A changeset keeps its author and id when its changelog is renamed, which `logicalFilePath` allows.
    pub(crate) fn find_namesake(&self, id: &FileId) -> Option<&Record> {
        let own_name = |name| changeset_key(name).unwrap_or_else(|| file_name(name));
        self.newest()
            .find(|record| record.id.checksum == id.checksum && own_name(&record.id.name) == own_name(&id.name))
    }

    /// The newest record with this file's checksum and name, ignoring leading folders. The checksum matters because names such as
    /// `fix.sql` are reused.
    pub(crate) fn find_by_name_and_checksum(&self, id: &FileId) -> Option<&Record> {
        let records =
            self.records.iter().filter(|(name, _)| same_name(name, &id.name)).flat_map(|(_, records)| records);
        records.filter(|record| record.id.checksum == id.checksum).max_by_key(|record| &record.at)
    }
}

/// Whether two paths name one file: they are equal but for leading folders on one of them. Or one lies outside the working folder,
/// as in another checkout, and both have the same versioned name under the same release.
pub(crate) fn same_name(one: &str, other: &str) -> bool {
    let ends =
        |long: &str, short: &str| long.strip_suffix(short).is_some_and(|rest| rest.is_empty() || rest.ends_with('/'));
    let is_elsewhere = (one.starts_with('/') || other.starts_with('/')) && file_name(one) == file_name(other);
    ends(one, other) || ends(other, one) || is_elsewhere && Rank::is_one_migration(one, other)
}

fn changeset_key(name: &str) -> Option<&str> {
    Some(name.split_once(CHANGESET_MARK)?.1)
}

/// The last part of a path, with its changeset.
fn file_name(name: &str) -> &str {
    let path = name.split_once(CHANGESET_MARK).map_or(name, |(file, _)| file);
    &name[path.rfind('/').map_or(0, |at| at + 1)..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_told_apart_by_their_whole_path() {
        for (one, other, is_same) in [
            ("db/V2__bonus.sql", "V2__bonus.sql", true),
            ("1.1/mysql/data.sql", "1.2/mysql/data.sql", false),
            ("/srv/1.1/mysql/01_data.sql", "/srv/1.2/mysql/01_data.sql", false),
            ("billing/V1__init.sql", "shop/V1__init.sql", false),
            ("/tmp/monday/V2__bonus.sql", "/tmp/friday/V2__bonus.sql", true),
            ("/srv/billing/data.sql", "/srv/shop/data.sql", false),
        ] {
            assert_eq!(same_name(one, other), is_same, "{one} {other}");
        }
    }
}
