//! Which files are to run in one database, given what the journal has of it.

use std::collections::{BTreeSet, HashSet};

use super::ledger::{Ledger, Record, same_name};
use super::planned::{FileState, PlannedFile};
use crate::consent::{Consent, Question, Risk, Subject};
use crate::failure::Failure;
use crate::migration::{CHANGESET_MARK, Changeset, FileId, Rank};
use crate::text::shell_word;

/// The check that names a file which has run before.
pub(crate) const APPLIED_BEFORE: &str = "applied-before";

/// A file that may be pending.
#[derive(Clone, Debug)]
pub(crate) struct Candidate<'a> {
    /// The path that messages show.
    pub(crate) path: &'a str,
    pub(crate) id: &'a FileId,
    pub(crate) rank: Rank,
    pub(crate) changeset: Option<&'a Changeset>,
    pub(crate) runs_always: bool,
}

impl Candidate<'_> {
    /// An answer holds for this text of the file, in all tenants.
    fn subject(&self) -> Subject<'static> {
        Subject::named(&[&self.id.name, &self.id.checksum])
    }
    /// Whether the file runs again after an edit.
    pub(crate) fn repeats(&self) -> bool {
        self.rank.repeats || self.changeset.is_some_and(|it| it.runs_on_change || it.runs_always)
    }
}

/// The files that count as applied without a journal record, as with `--baseline`, by their positions in the folder.
#[derive(Clone, Debug, Default)]
pub(crate) struct Taken {
    pub(crate) files: BTreeSet<usize>,
    /// The file that the user has named. It counts as applied even if it is out of order, or was applied only in part.
    pub(crate) named: Option<usize>,
}

impl Taken {
    pub(crate) fn up_to(last: usize) -> Self {
        Self { files: (0..=last).collect(), named: Some(last) }
    }
}

/// The files of a folder, matched with the journal's records for one database.
pub(crate) struct Matched<'l> {
    /// The record of each file, also if the file has another name now.
    pub(crate) records: Vec<Option<&'l Record>>,
    /// The records whose names no file of the folder has, as after a rename or deletion.
    absent: Vec<(&'l Record, Rank)>,
    /// The position of the Flyway baseline file that replaces all earlier files in this database.
    pub(crate) begins_at: Option<usize>,
}

impl<'l> Matched<'l> {
    /// `is_new`: the database has none of the files.
    pub(crate) fn of(files: &[Candidate<'_>], ledger: &'l Ledger, is_new: bool) -> Self {
        let changelog = |name: &'_ str| name.split_once(CHANGESET_MARK).map(|(file, _)| file.to_owned());
        let names: HashSet<String> =
            files.iter().flat_map(|file| [Some(file.id.name.clone()), changelog(&file.id.name)]).flatten().collect();
        let absent = ledger.newest().filter(|record| !names.contains(&record.id.name));
        let absent: Vec<(&Record, Rank)> = absent.map(|record| (record, record.rank())).collect();
        let records = Vec::from_iter(
            files.iter().map(|file| ledger.named(&file.id.name).or_else(|| record_before_rename(file, &absent))),
        );
        let is_new = is_new && !ledger.newest().any(|record| record.in_folder);
        let begins_at = (0..files.len()).rfind(|at| files[*at].rank.is_baseline && (is_new || records[*at].is_some()));
        Self { records, absent, begins_at }
    }

    /// Whether a file without a record is never to run here. A baseline file is only for a new database.
    pub(crate) fn is_never_to_run(&self, at: usize, file: &Candidate<'_>) -> bool {
        self.begins_at != Some(at) && (file.rank.is_baseline || self.begins_at.is_some_and(|first| at < first))
    }

    /// The records of applied files that the folder lacks.
    pub(crate) fn missing(&self) -> impl Iterator<Item = &'l Record> {
        let is_matched =
            |record: &Record| self.records.iter().flatten().any(|matched| matched.id.name == record.id.name);
        self.absent.iter().map(|(record, _)| *record).filter(move |record| record.in_folder && !is_matched(record))
    }

    /// The record of a missing file with this file's checksum: the same migration under its earlier version number.
    pub(crate) fn record_before_renumbering(&self, file: &Candidate<'_>) -> Option<&'l Record> {
        self.missing().find(|record| record.id.checksum == file.id.checksum && !file.repeats())
    }
}

/// A database with its record of applied files, and the user's answers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Target<'a> {
    pub(crate) database: &'a str,
    pub(crate) ledger: &'a Ledger,
    pub(crate) consent: &'a Consent,
}

impl Target<'_> {
    /// The files of a folder that are to be run or only recorded, in order. `is_emptied`: the journal has records for the database,
    /// but its tables are gone.
    ///
    /// # Errors
    /// The questions about its files (exit 3).
    pub(crate) fn pending_files_of_folder(
        &self,
        files: &[Candidate<'_>],
        taken: &Taken,
        is_emptied: bool,
    ) -> Result<Vec<PlannedFile>, Failure> {
        if is_emptied {
            return self.start_over(files, taken);
        }
        let matched = Matched::of(files, self.ledger, taken.files.is_empty());
        let last = (0..files.len()).rfind(|at| {
            (matched.records[*at].is_some() || taken.files.contains(at))
                && files[*at].rank.has_version()
                && !files[*at].rank.repeats
        });
        let last_of_folder = last.filter(|last| matched.records[*last].is_some_and(|record| record.in_folder));
        let (mut planned, mut open) = (Vec::new(), Vec::new());
        let mut require =
            |question: Question| open.extend(self.consent.require(question).err().map(Failure::unanswered));
        for (at, (file, record)) in files.iter().zip(&matched.records).enumerate() {
            let (is_there, is_named) = (taken.files.contains(&at), taken.named == Some(at));
            let runs = match record {
                Some(record) if record.state == FileState::Partial => {
                    let runs = !(is_named || record.is_begun && is_there);
                    if runs && record.applied.is_none() {
                        require(self.partly_applied(file, record));
                    }
                    runs
                }
                Some(record) if record.id.checksum == file.id.checksum && !file.runs_always => continue,
                Some(_) if file.repeats() => true,
                Some(record) => {
                    require(self.edited(file, record));
                    false
                }
                None if !is_there && matched.is_never_to_run(at, file) => continue,
                None if is_named || is_there && taken.named.is_none() => false,
                None if let Some(record) = matched.record_before_renumbering(file) => {
                    require(self.renumbered(file, record));
                    planned.push(PlannedFile::new(self.database, &record.id, true, FileState::Undone));
                    false
                }
                None => {
                    // A baseline covers the gaps before a file that was applied by itself, but none in a tracked folder.
                    let later = if is_there { last_of_folder } else { last };
                    let later = later.filter(|last| *last > at).map(|last| files[last].id.name.as_str());
                    // Liquibase runs a new changeset wherever it stands.
                    match later
                        .or_else(|| applied_file_not_older(file, &matched.absent))
                        .filter(|_| !file.rank.repeats && file.changeset.is_none())
                    {
                        Some(later) => {
                            require(self.out_of_order(file, later));
                            true
                        }
                        None => !is_there,
                    }
                }
            };
            let state = if runs { FileState::Applied } else { FileState::Baseline };
            let file_to_run = runs.then(|| file.path.to_owned());
            planned.push(PlannedFile { file: file_to_run, ..PlannedFile::new(self.database, file.id, true, state) });
        }
        Failure::asking_all(open).map_or(Ok(planned), Err)
    }

    /// The records that take back the baseline of the files from the one at `first` on.
    pub(crate) fn undo_baseline(&self, files: &[Candidate<'_>], first: usize) -> Vec<PlannedFile> {
        let records = Matched::of(files, self.ledger, false).records.into_iter().skip(first).flatten();
        let baselines = records.filter(|record| record.state == FileState::Baseline);
        baselines.map(|record| PlannedFile::new(self.database, &record.id, true, FileState::Undone)).collect()
    }

    /// Whether the journal says which of the files the database has. Records of other files do not.
    pub(crate) fn knows_position(&self, files: &[Candidate<'_>]) -> bool {
        let matched = Matched::of(files, self.ledger, false);
        let replaces_applied = |file: &Candidate<'_>| {
            matched.record_before_renumbering(file).is_some()
                || file.rank.is_baseline && applied_file_not_older(file, &matched.absent).is_some()
        };
        matched.records.first().is_none_or(Option::is_some)
            || matched.records.iter().flatten().any(|record| record.in_folder)
            || files.iter().any(replaces_applied)
            || are_all_newer_than_applied(files, &matched.absent)
    }

    /// Whether `--once` lets a file run that was named on its own, outside a folder.
    pub(crate) fn may_run_under_once(&self, file: &Candidate<'_>) -> Result<bool, Failure> {
        let has_version = || file.rank.collides(&file.rank) || file.changeset.is_some();
        match self
            .ledger
            .find_by_name_and_checksum(file.id)
            .or_else(|| self.ledger.named(&file.id.name).filter(|_| has_version()))
        {
            None => Ok(true),
            Some(record) if record.state == FileState::Partial && record.applied.is_some() => Ok(true),
            Some(record) if record.state == FileState::Partial => {
                self.require(self.partly_applied(file, record)).map(|()| true)
            }
            Some(record) if record.id.checksum == file.id.checksum => Ok(file.runs_always),
            Some(_) if file.changeset.is_some() && file.repeats() => Ok(true),
            Some(record) => self.require(self.edited(file, record)).map(|()| false),
        }
    }

    fn start_over(&self, files: &[Candidate<'_>], taken: &Taken) -> Result<Vec<PlannedFile>, Failure> {
        let text = format!("Files are recorded as applied to `{}`, and that has no table.", self.database);
        // The last run is part of the id, so that the answer does not hold when the database is emptied again.
        let last_run = self.ledger.newest().map(|record| record.run.as_str()).max().unwrap_or_default();
        self.require(Question::new(Risk::StartOver, &Subject::named(&[self.database, last_run]), text))?;
        let undo = |record: &Record| PlannedFile::new(self.database, &record.id, record.in_folder, FileState::Undone);
        let anew = Target { ledger: &Ledger::default(), ..*self }.pending_files_of_folder(files, taken, false)?;
        Ok(self.ledger.newest().map(undo).chain(anew).collect())
    }

    fn partly_applied(&self, file: &Candidate<'_>, record: &Record) -> Question {
        let (run, path, database) = (&record.run, file.path, self.database);
        if record.is_begun {
            let text = format!(
                "`{database}` is a copy from the middle of run {run}, so it is unknown which of that run's files it has."
            );
            let by_hand = "First look which it has whole, and name the last of these with `--baseline FILE`. Each later one then runs \
                           from its beginning.";
            return Question::new(Risk::PartlyApplied, &Subject::named(&[run]), text).safer(by_hand);
        }
        let text = format!(
            "Run {run} has applied only a part of `{path}` to `{database}`. `schema history {run}` shows which."
        );
        let by_hand = format!("If you have applied the rest by hand, `--baseline {}` records it.", shell_word(path));
        Question::new(Risk::PartlyApplied, &Subject::named(&[run]), text).safer(by_hand)
    }

    fn edited(&self, file: &Candidate<'_>, record: &Record) -> Question {
        let text =
            format!("`{}` was edited after it was applied to `{}` at {} UTC.", file.path, self.database, record.at);
        Question::new(Risk::EditedFile, &file.subject(), text).safer("Restore it, and put the change into a new file.")
    }

    fn renumbered(&self, file: &Candidate<'_>, record: &Record) -> Question {
        let text = format!(
            "`{}` has the text of `{}`, which was applied to `{}` at {} UTC and is no longer in the folder.",
            file.path, record.id.name, self.database, record.at
        );
        Question::new(Risk::RenumberedFile, &file.subject(), text)
            .safer("To run these statements a second time, put the old file back beside it.")
    }

    fn out_of_order(&self, file: &Candidate<'_>, later: &str) -> Question {
        let text =
            format!("`{}` has not run in `{}`, and is not newer than `{later}`, which has.", file.path, self.database);
        Question::new(Risk::OutOfOrder, &file.subject(), text)
            .safer("If it has run in no database yet, give it a newer version.")
    }

    fn require(&self, question: Question) -> Result<(), Failure> {
        self.consent.require(question).map_err(Failure::unanswered)
    }
}

/// The record of a file that has another name now, or lies in another subfolder.
fn record_before_rename<'a>(file: &Candidate<'_>, absent: &[(&'a Record, Rank)]) -> Option<&'a Record> {
    let is_it = |(record, rank): &&(&Record, Rank)| {
        record.id.checksum == file.id.checksum
            && (rank.collides(&file.rank) || same_name(&record.id.name, &file.id.name))
    };
    absent.iter().find(is_it).map(|(record, _)| *record)
}

/// Whether all files are newer than all that were applied from a folder, as when a folder holds one release at a time.
fn are_all_newer_than_applied(files: &[Candidate<'_>], absent: &[(&Record, Rank)]) -> bool {
    let new = Vec::from_iter(files.iter().filter(|file| !file.rank.repeats));
    let old = Vec::from_iter(absent.iter().filter(|(record, rank)| record.in_folder && !rank.repeats));
    let follows = |file: &&Candidate<'_>| {
        !file.rank.is_baseline
            && old.iter().all(|(record, rank)| record.state != FileState::Partial && file.rank.follows(rank))
    };
    !new.is_empty() && !old.is_empty() && new.iter().all(follows)
}

/// An applied file that is no longer in the folder, and whose version is the same as `file`'s or newer.
fn applied_file_not_older<'a>(file: &Candidate<'_>, absent: &[(&'a Record, Rank)]) -> Option<&'a str> {
    let is_later =
        |rank: &Rank| rank.collides(&file.rank) || rank.compare(&file.rank).is_some_and(|order| order.is_gt());
    absent.iter().find(|(record, rank)| record.in_folder && is_later(rank)).map(|(record, _)| record.id.name.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `name=text`, or `name` for a file whose text is its version.
    fn id(word: &str) -> FileId {
        let (name, text) = word.split_once('=').unwrap_or((word, word.trim_matches(|it: char| !it.is_ascii_digit())));
        FileId::new(name, text.as_bytes())
    }

    /// Records are files with `:state` after them. Of the plan, `+` runs, `=` is only recorded, and `-` is undone.
    fn pending(records: &str, folder: &str, options: &str) -> Result<String, String> {
        let mut ledger = Ledger::default();
        for word in records.split_whitespace() {
            let (file, state) = word.split_once(':').unwrap_or((word, "applied"));
            ledger.add(Record {
                id: id(file),
                state: serde_json::from_value(state.replace("alone", "applied").into()).unwrap(),
                is_begun: false,
                in_folder: state != "alone",
                run: "7".into(),
                at: "noon".into(),
                applied: None,
            });
        }
        let ids: Vec<FileId> = folder.split_whitespace().map(id).collect();
        let files: Vec<Candidate<'_>> = ids
            .iter()
            .map(|id| Candidate { path: &id.name, id, rank: Rank::of(&id.name), changeset: None, runs_always: false })
            .collect();
        let accepted: Vec<String> = options.split_whitespace().map(ToOwned::to_owned).collect();
        let baseline = ids.iter().position(|id| accepted.contains(&id.name));
        let target = Target { database: "shop", ledger: &ledger, consent: &Consent::from(accepted.clone()) };
        if options.contains("tables") && !target.knows_position(&files) {
            return Ok("unknown".to_owned());
        }
        let planned = target
            .pending_files_of_folder(
                &files,
                &baseline.map(Taken::up_to).unwrap_or_default(),
                options.contains("emptied"),
            )
            .map_err(|failure| failure.to_string())?;
        let word = |file: &PlannedFile| match (file.state, &file.file) {
            (FileState::Undone, _) => format!("-{}", file.name),
            (_, Some(_)) => format!("+{}", file.name),
            (_, None) => format!("={}", file.name),
        };
        Ok(planned.iter().map(word).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn what_has_not_run_is_pending() {
        for (records, folder, options, expected) in [
            ("", "1_a 2_b", "", "+1_a +2_b"),
            ("1_a 2_b", "1_a 2_b", "", ""),
            ("1_a 2_b 3_c", "2_b", "", ""),
            ("1_a", "1_renamed 2_b", "", "+2_b"),
            ("V1__a", "sub/V1__a sub/V2__b", "", "+sub/V2__b"),
            ("V1__a R__v", "V1__a V2__b R__v", "", "+V2__b"),
            ("V1__a R__v", "V1__a R__v=new R__w", "", "+R__v +R__w"),
            ("V1__a V2__b", "B2__all V3__c", "", "+V3__c"),
            ("", "V1__a V2__b B2__all V3__c", "", "+B2__all +V3__c"),
            ("V1__a", "V1__a V2__b B2__all", "", "+V2__b"),
            ("B2__all=all", "V1__a B2__all=all V3__c", "", "+V3__c"),
            ("1_a", "1_renamed 2_b=1", "", "+2_b"),
            ("1_a 2_b 2_b:undone", "1_a 2_b", "", "+2_b"),
            ("V1__a V2__b U2__b=down:undone", "V1__a V2__b", "", "+V2__b"),
            ("", "1_a 2_b 3_c", "2_b", "=1_a =2_b +3_c"),
            ("1_a 2_b:baseline", "1_a 2_b 3_c", "2_b", "+3_c"),
            ("1_a:partial", "1_a 2_b", "1_a", "=1_a +2_b"),
            ("1_a:partial", "1_a=fixed", "partly-applied", "+1_a"),
            ("1_a", "1_a=edited", "edited-file", "=1_a"),
            ("1_a 3_c", "1_a 2_b 3_c", "out-of-order", "+2_b"),
            ("1_a 2_b", "1_a", "emptied start-over", "-1_a -2_b +1_a"),
        ] {
            assert_eq!(pending(records, folder, options).as_deref(), Ok(expected), "{records} / {folder}");
        }
    }

    #[test]
    fn only_records_of_the_folder_say_what_a_database_with_tables_has() {
        for (records, folder, options, expected) in [
            ("", "1_a 2_b", "tables", "unknown"),
            ("hotfix:alone", "1_a 2_b", "tables", "unknown"),
            ("2_b:alone", "1_a 2_b 3_c", "tables", "unknown"),
            ("1_seed", "20200101_a", "tables", "unknown"),
            ("1_a 3_c", "2_b 4_d", "tables", "unknown"),
            ("1_a:alone", "2_b", "tables", "unknown"),
            ("1_a:partial", "2_b", "tables", "unknown"),
            ("V1__a", "B2__all=all", "tables", "unknown"),
            ("1_a 2_b", "3_c 4_d", "tables", "+3_c +4_d"),
            ("20200101_a", "20200102_b", "tables", "+20200102_b"),
            ("1_a:alone", "1_a 2_b", "tables", "+2_b"),
            ("1_a 2_b", "2_b 3_c", "tables", "+3_c"),
            ("V1__a V2__b", "B2__all=all V3__c", "tables", "+V3__c"),
            ("2_b:alone", "1_a 2_b 3_c", "2_b", "=1_a +3_c"),
        ] {
            assert_eq!(pending(records, folder, options).as_deref(), Ok(expected), "{records} / {folder}");
        }
    }

    #[test]
    fn what_needs_a_word_is_refused_with_its_name() {
        for (records, folder, options, name, code) in [
            ("1_a", "1_a=edited", "", "`1_a`", "edited-file"),
            // A pipeline may pass the same baseline for ever.
            ("1_a 3_c", "1_a=edited 3_c", "3_c", "`1_a`", "edited-file"),
            ("1_a 3_c", "1_a 2_b 3_c", "3_c", "`2_b`", "out-of-order"),
            ("1_a 3_c", "1_a 2_b", "", "`3_c`", "out-of-order"),
            ("1_a", "1_b=other", "", "`1_b`", "out-of-order"),
            ("1_a 2_b", "1_a 3_b=2", "", "`3_b`", "renumbered-file"),
            ("1_a:partial", "1_a", "", "`1_a`", "partly-applied"),
            ("V1__a U1__a=down:partial", "V1__a", "", "`V1__a`", "partly-applied"),
            ("1_a", "1_a", "emptied", "`shop`", "start-over"),
        ] {
            let refusal = pending(records, folder, options).unwrap_err();
            assert!(refusal.contains(name) && refusal.contains(code), "{records} / {folder}: {refusal}");
        }
    }
}
