//! What a tool sends again after a refusal or a kill, and what of it must not run twice (docs/guides/frameworks.md).
//!
//! A tool begins again after the last step that it has noted in its version table. So the statements that it has completed since
//! that note are *pending*: they are expected again, and follow the rule of [`crate::repetition`]. Its writes to its own tables are
//! *bookkeeping*, and always run.
//!
//! Other commands, such as `flyway repair`, neither use nor clear this record. A skipped statement gets its earlier answer, and
//! an unfinished roll is completed first. The steps that a refusal names to make Flyway, golang-migrate, Prisma and SQLx forget a
//! failure are untested.
//!
//! "The same command" is the same program with the same arguments and default database. A version table is recognised by its
//! name. A table also counts as one if the tool queries it before its first schema change, and writes only constants to it.
//!
//! [`Doubt`] has the further reasons to ask, which concern schema changes too.
//!
//! A schema change that the server would reject now is skipped without a question. After a cleanup by hand, the schema changes of
//! the failed step run again if the server accepts them.
//!
//! Some tools drop a primary key in one statement and add the new one in the next. If a refusal comes in between, `migrate` puts
//! the old key back, and the next start drops it again. It only warns if the tool has recorded the drop as done, or the old key
//! no longer fits the rows.

mod early_commit;
mod list;
mod memory;
#[cfg(test)]
mod tests;

pub(crate) use early_commit::{EarlyCommit, Target};
pub(crate) use list::list_id;
pub(crate) use memory::{Completed, Doubt, Memory, Stop, Write};
use std::collections::{BTreeMap, BTreeSet};

use crate::migration::is_framework_table;
use crate::repetition::Answer;

/// What to do with a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    New,
    /// The statement has run, and gets its answer without running again.
    Done(MemoryIndex),
    /// The statement has run, and may run again. It counts as done if the server refuses it.
    DoneIfRefused(MemoryIndex),
    /// The statement has run, and a person must say whether it runs again.
    InDoubt(MemoryIndex, Doubt),
}

impl Verdict {
    /// Whether no completed statement has this text.
    pub(crate) fn is_of_new_text(self) -> bool {
        self == Self::New || matches!(self, Self::InDoubt(_, doubt) if doubt.is_of_new_text())
    }
}

/// Where a completed statement stands among the memories of its database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryIndex {
    memory: usize,
    at: usize,
}

/// What a statement that has run shows about how far the tool has come.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ran<'a> {
    /// A schema change, and the table that it has created, if any.
    Schema { created: Option<&'a str> },
    /// Like [`Self::Schema`], for one that tools send at every start, or that has changed nothing.
    Preparation { created: Option<&'a str> },
    /// A row change of these tables.
    Rows(&'a [String]),
}

/// The tables that the tool has queried before its first schema change. Its version table is among them.
#[derive(Debug, Default)]
struct Queried {
    tables: BTreeSet<String>,
    is_complete: bool,
}

impl Queried {
    fn has(&self, write: &Write, table: &str) -> bool {
        write.was_queried || self.tables.contains(table) || is_framework_table(table)
    }

    /// Whether the tool may learn from this write, at its next start, how far it has come.
    fn is_progress_note(&self, write: &Write) -> bool {
        // A write of which nothing is known, such as a CALL that was not recorded, may go to any table.
        let is_unknown =
            write.tables.is_empty() && write.digest.is_none() && write.doubt.is_none() && !self.tables.is_empty();
        is_unknown || write.tables.iter().any(|table| self.has(write, table))
    }
}

/// A memory, and how far the tool has come in it.
#[derive(Debug)]
struct Sequence {
    memory: Memory,
    /// The places of the completed statements that were sent again.
    passed: BTreeSet<usize>,
    /// The tool has sent a new statement where a completed one, or the one that it stopped at, was expected.
    has_diverged: bool,
    /// The answer to [`Doubt::OtherValues`] or [`Doubt::Unrecorded`].
    on_other_values: Option<Answer>,
}

impl Sequence {
    fn is_progress_note(one: &Completed, queried: &Queried) -> bool {
        !one.is_after_stop && one.write.as_ref().is_some_and(|write| queried.is_progress_note(write))
    }

    /// For each completed statement, whether a write to a version table has followed it.
    fn followed_by_note(&self, queried: &Queried) -> Vec<bool> {
        let (mut noted, mut from) = (vec![false; self.memory.completed.len()], usize::MAX);
        for (at, one) in self.memory.completed.iter().enumerate().rev() {
            noted[at] = from <= at;
            if Self::is_progress_note(one, queried) {
                from = from.min(one.notes_from);
            }
        }
        noted
    }

    /// Whether the tool has yet to send a pending statement again.
    fn is_behind(&self, queried: &Queried) -> bool {
        let noted = self.followed_by_note(queried);
        let is_pending = |(at, one): (usize, &Completed)| {
            one.may_come_again() && !noted[at] && !Self::is_progress_note(one, queried)
        };
        let mut left = self.memory.completed.iter().enumerate().filter(|(at, _)| !self.passed.contains(at));
        !self.has_diverged && left.any(is_pending)
    }

    /// Whether a write goes to a version table, a lock or a flag. A table whose name is not known as such must get only constants.
    fn is_bookkeeping(&self, write: &Write, queried: &Queried) -> bool {
        let Memory { completed, taken_back, written_since, .. } = &self.memory;
        let gets_constants = |table: &String| {
            completed.iter().flat_map(|one| &one.write).all(|it| !it.reads_rows || !it.tables.contains(table))
        };
        // A second INSERT with a generated id would not meet the first one's row, so that row must be gone.
        let adds_no_row = |table: &String| write.id == 0 || written_since.contains(table);
        let is_own = |table: &String| {
            is_framework_table(table)
                || (queried.has(write, table) || taken_back.contains(table))
                    && gets_constants(table)
                    && adds_no_row(table)
        };
        !write.tables.is_empty() && write.tables.iter().all(is_own)
    }

    fn verdict(&self, memory: usize, digest: &str, queried: &Queried) -> Option<Verdict> {
        let Memory { completed, stop, is_own, .. } = &self.memory;
        let is_same = |at: &usize| completed[*at].digest.as_deref() == Some(digest) && !self.passed.contains(at);
        let same: Vec<usize> = (0..completed.len()).filter(is_same).collect();
        let first = *same.first()?;
        let (noted, is_behind) = (self.followed_by_note(queried), self.is_behind(queried));
        let at = same.into_iter().find(|at| !noted[*at]).unwrap_or(first);
        let (one, place) = (&completed[at], MemoryIndex { memory, at });
        if one.undone || one.write.as_ref().is_some_and(|write| self.is_bookkeeping(write, queried)) {
            return Some(Verdict::DoneIfRefused(place));
        }
        let may_be_new = (noted[at] || Self::is_progress_note(one, queried)) && !is_behind;
        let doubt = match one.doubt {
            _ if !is_own => Doubt::OtherCommand,
            // Somebody has cleaned up after the failed step, so the server decides what is left to do.
            Some(Doubt::SchemaChanged) if one.is_shown() && !noted[at] => {
                return Some(Verdict::DoneIfRefused(place));
            }
            Some(Doubt::Unconfirmed) if one.is_shown() => return Some(Verdict::DoneIfRefused(place)),
            _ if may_be_new && stop.as_ref().is_some_and(|stop| stop.digest == digest) => return None,
            Some(doubt) => doubt,
            None if self.has_diverged => Doubt::Diverged,
            // Before a statement that only lacked consent, nothing new can come: the tool sends this one at every start.
            None if may_be_new && !stop.as_ref().is_some_and(|stop| stop.needs_consent) => Doubt::Noted,
            // The tool may have left out the earlier statement, and mean the one at which it has stopped.
            None if one.needs_answer() && stop.as_ref().is_some_and(|stop| stop.digest == digest) => Doubt::Diverged,
            None if one.needs_answer() => Doubt::Completed,
            None => return Some(Verdict::Done(place)),
        };
        Some(Verdict::InDoubt(place, doubt))
    }

    /// The verdict on a new row change that is like an earlier one. The tool begins its unfinished step again, and may send the same change in
    /// another text: with the present time in it, or from a loop that reads what it has written.
    fn verdict_on_new_write(
        &self,
        memory: usize,
        is_alike: &impl Fn(&Write) -> bool,
        queried: &Queried,
    ) -> Option<Verdict> {
        if !self.memory.is_own {
            return None;
        }
        // After a question of `migrate`, all of the step up to there has run, however many statements it now takes.
        let has_run_whole = self.memory.stop.as_ref().is_some_and(|stop| stop.needs_consent);
        let noted = self.followed_by_note(queried);
        let is_pending = |(at, one): &(usize, &Completed)| {
            let is_data = |write: &Write| is_alike(write) && !self.is_bookkeeping(write, queried);
            // Where each earlier row change has come again, a further one is just new.
            let is_missing =
                !self.passed.contains(at) || one.is_unrecorded() || has_run_whole && self.on_other_values.is_some();
            one.may_come_again() && is_missing && !one.undone && !noted[*at] && one.write.as_ref().is_some_and(is_data)
        };
        let (at, one) = self.memory.completed.iter().enumerate().find(is_pending)?;
        let place = MemoryIndex { memory, at };
        match self.on_other_values {
            None if one.is_unrecorded() => Some(Verdict::InDoubt(place, Doubt::Unrecorded)),
            None => Some(Verdict::InDoubt(place, Doubt::OtherValues)),
            Some(Answer::PassOver) => Some(Verdict::Done(place)),
            Some(Answer::RunAgain) => None,
        }
    }

    /// A new statement has run. Once the tool is beyond the place where it stopped, nothing is a repetition.
    fn note_new_statement(&mut self, digest: &str, is_schema: bool, queried: &Queried) {
        let is_behind = self.is_behind(queried);
        match &self.memory.stop {
            Some(stop) if stop.digest == digest => self.forget(|_| true),
            stop if is_behind || self.has_diverged || stop.as_ref().is_some_and(|stop| stop.needs_consent) => {
                // A row change with the time in its text is new at every start.
                self.has_diverged |= is_schema || !is_behind;
            }
            _ => self.forget(|one| is_schema || one.write.is_some()),
        }
    }

    /// The statements run again whenever they are sent. They still count as notes.
    fn forget(&mut self, is_meant: impl Fn(&Completed) -> bool) {
        for one in self.memory.completed.iter_mut().filter(|one| is_meant(one)) {
            one.digest = None;
            one.doubt.take_if(|doubt| *doubt == Doubt::Unrecorded);
        }
    }

    /// The tool has noted a step. So the unrecorded row changes that it has begun to send again are over.
    fn end_unrecorded(&mut self) {
        for at in &self.passed {
            self.memory.completed[*at].doubt.take_if(|doubt| *doubt == Doubt::Unrecorded);
        }
    }
}

/// What earlier commands have completed, by default database.
#[derive(Debug, Default)]
pub(crate) struct RunOnce {
    sequences: BTreeMap<String, Vec<Sequence>>,
    queried: Queried,
    /// The databases in which the command has sent a statement of a migration, and not only bookkeeping.
    pub(crate) progressed: BTreeSet<String>,
    /// The database and the command of each memory that this command has taken over. The engine takes them out to journal them.
    pub(crate) adopted: Vec<(String, String)>,
    /// How many row changes were not run again.
    pub(crate) skipped_writes: usize,
    /// The early commits whose transactions were rolled back, in this start or an earlier one.
    pub(crate) stranded: Vec<EarlyCommit>,
}

impl RunOnce {
    pub(crate) fn load(&mut self, memories: BTreeMap<String, Vec<Memory>>) {
        let sequence =
            |memory| Sequence { memory, passed: BTreeSet::new(), has_diverged: false, on_other_values: None };
        self.sequences =
            memories.into_iter().map(|(name, all)| (name, all.into_iter().map(sequence).collect())).collect();
        self.queried.is_complete = false;
    }

    fn own_sequences(&self, database: &str) -> impl Iterator<Item = &Sequence> {
        self.sequences.get(database).into_iter().flatten().filter(|sequence| sequence.memory.is_own)
    }

    /// A client has committed a row change.
    pub(crate) fn note_written(&mut self, write: &Write) {
        for sequence in self.sequences.get_mut(&write.database).into_iter().flatten() {
            sequence.memory.written_since.extend(write.tables.iter().cloned());
        }
    }

    /// The tool has queried tables of these names.
    pub(crate) fn note_read(&mut self, names: impl IntoIterator<Item = String>) {
        if !self.queried.is_complete {
            self.queried.tables.extend(names);
        }
    }

    /// Whether the tool may learn from this write, at its next start, how far it has come.
    pub(crate) fn is_progress_note(&self, write: &Write) -> bool {
        self.queried.is_progress_note(write)
    }

    /// Whether the tool has yet to send a pending statement again.
    pub(crate) fn is_behind(&self, database: &str) -> bool {
        self.own_sequences(database).any(|sequence| sequence.is_behind(&self.queried))
    }

    /// Whether the tool has sent a completed schema change again.
    pub(crate) fn is_repeating(&self, database: &str) -> bool {
        self.own_sequences(database).any(|it| it.passed.iter().any(|at| it.memory.completed[*at].write.is_none()))
    }

    /// What to do with a statement of this digest. The command's own memory is asked first.
    pub(crate) fn verdict(&self, database: &str, digest: &str) -> Verdict {
        let mut sequences = Vec::from_iter(self.sequences.get(database).into_iter().flatten().enumerate());
        sequences.sort_by_key(|(_, sequence)| !sequence.memory.is_own);
        let found = sequences.into_iter().find_map(|(at, sequence)| sequence.verdict(at, digest, &self.queried));
        found.unwrap_or(Verdict::New)
    }

    /// As [`Self::verdict`], for a row change of these tables.
    pub(crate) fn verdict_on_write(
        &self,
        database: &str,
        digest: &str,
        tables: &[String],
        reads_rows: bool,
    ) -> Verdict {
        let is_alike = |earlier: &Write| {
            // Stranded rows have a question of their own.
            let is_stranded = self.stranded.iter().any(|early| earlier.digest.as_ref() == Some(&early.digest));
            // The tables of a CALL are not known.
            let are_many_calls = earlier.doubt == Some(Doubt::Unrecorded) && earlier.tables == tables;
            let has_same_table = are_many_calls || earlier.tables.iter().any(|it| tables.contains(it));
            earlier.reads_rows == reads_rows && !is_stranded && has_same_table
        };
        let mut sequences = self.sequences.get(database).into_iter().flatten().enumerate();
        let is_stop = |sequence: &Sequence| sequence.memory.stop.as_ref().is_some_and(|stop| stop.digest == digest);
        match self.verdict(database, digest) {
            Verdict::New if !self.own_sequences(database).any(is_stop) => sequences
                .find_map(|(at, it)| it.verdict_on_new_write(at, &is_alike, &self.queried))
                .unwrap_or(Verdict::New),
            verdict => verdict,
        }
    }

    /// Whether row changes of any number may have to be skipped or asked about.
    pub(crate) fn awaits_any_write(&self) -> bool {
        self.sequences.values().flatten().any(|it| match it.on_other_values {
            Some(Answer::PassOver) => it.memory.completed.iter().any(Completed::may_come_again),
            Some(Answer::RunAgain) => false,
            None => it.memory.is_own && it.memory.completed.iter().any(Completed::is_unrecorded),
        })
    }

    /// Notes the last statement of this digest as one that this start has finished itself.
    pub(crate) fn note_resumed(&mut self, database: &str, digest: &str) {
        for sequence in self.sequences.get_mut(database).into_iter().flatten() {
            let last = sequence.memory.completed.iter_mut().rfind(|one| one.digest.as_deref() == Some(digest));
            last.into_iter().for_each(|one| one.is_resumed = true);
        }
    }

    fn sequence(&mut self, database: &str, place: MemoryIndex) -> Option<&mut Sequence> {
        self.sequences.get_mut(database)?.get_mut(place.memory)
    }

    /// The completed statement has come again, and that shows nothing about the others. Returns its row change, if it is one.
    pub(crate) fn skip_completed(&mut self, database: &str, place: MemoryIndex) -> Option<Write> {
        let sequence = self.sequence(database, place)?;
        sequence.passed.insert(place.at);
        sequence.memory.completed.get(place.at)?.write.clone()
    }

    /// Like [`Self::skip_completed`], for a statement which shows that this command continues the one that completed it.
    pub(crate) fn skip_as_continuation(&mut self, database: &str, place: MemoryIndex) -> Option<Write> {
        let write = self.skip_completed(database, place);
        let memory = &mut self.sequence(database, place)?.memory;
        if !std::mem::replace(&mut memory.is_own, true) {
            let command = memory.command.clone();
            self.adopted.push((database.to_owned(), command));
        }
        self.queried.is_complete |= write.is_none();
        self.progressed.insert(database.to_owned());
        write
    }

    /// A statement with this verdict has run.
    pub(crate) fn note_statement_ran(&mut self, database: &str, digest: &str, verdict: Verdict, ran: Ran<'_>) {
        let verdict = if verdict.is_of_new_text() { Verdict::New } else { verdict };
        if let Verdict::Done(place) | Verdict::DoneIfRefused(place) | Verdict::InDoubt(place, _) = verdict {
            self.skip_completed(database, place);
        }
        let is_bookkeeping = match ran {
            Ran::Rows(tables) => tables.iter().any(|table| self.is_tool_table(database, table)),
            Ran::Preparation { .. } => true,
            Ran::Schema { .. } => false,
        };
        let is_new = matches!(verdict, Verdict::New | Verdict::InDoubt(_, Doubt::Noted | Doubt::Diverged));
        let is_schema = matches!(ran, Ran::Schema { .. });
        for sequence in self.sequences.get_mut(database).into_iter().flatten() {
            if let Ran::Schema { created: Some(table) } | Ran::Preparation { created: Some(table) } = ran {
                // The rows that were written to an earlier table of that name are gone.
                let was_written = |one: &&mut Completed| one.write.is_some() && one.tables == [table];
                sequence.memory.completed.iter_mut().filter(was_written).for_each(|one| *one = Completed::default());
            }
            if is_bookkeeping && matches!(ran, Ran::Rows(_)) {
                sequence.end_unrecorded();
            }
            let is_stop = sequence.memory.stop.as_ref().is_some_and(|stop| stop.digest == digest);
            if sequence.memory.is_own && is_new && (is_stop || !is_bookkeeping) {
                sequence.note_new_statement(digest, is_schema, &self.queried);
                self.progressed.insert(database.to_owned());
            }
        }
        self.queried.is_complete |= is_schema;
        self.progressed.extend((!is_bookkeeping).then(|| database.to_owned()));
    }

    /// Whether the tool has queried the table before its first change, in this start or an earlier one. A repair may not query it.
    fn is_tool_table(&self, database: &str, table: &String) -> bool {
        let mut earlier = self.own_sequences(database).flat_map(|it| &it.memory.completed).flat_map(|one| &one.write);
        self.queried.has(&Write::default(), table)
            || earlier.any(|write| write.was_queried && write.tables.contains(table))
    }

    /// The answer that is right in most cases; `None` where nothing speaks for either.
    pub(crate) fn likely_answer(&self, database: &str, place: MemoryIndex, doubt: Doubt) -> Option<Answer> {
        let sequence = &self.sequences.get(database)?[place.memory];
        let (one, later) = sequence.memory.completed[place.at..].split_first()?;
        let replaces_it =
            |other: &Completed| other.write.is_none() && other.tables.iter().any(|it| one.tables.contains(it));
        match doubt {
            Doubt::Noted if !sequence.followed_by_note(&self.queried)[place.at] => Some(Answer::PassOver),
            Doubt::Noted if one.write.is_none() && later.iter().any(replaces_it) => Some(Answer::PassOver),
            Doubt::Noted => (!sequence.memory.may_end_in_failure_mark).then_some(Answer::RunAgain),
            Doubt::TableRecreated => Some(Answer::RunAgain),
            // After an error or a kill, somebody may have taken a change back or corrected what it reads. A question gives no
            // reason for that.
            Doubt::Completed | Doubt::OtherCommand | Doubt::Diverged => {
                let is_only_asked = |stop: &Stop| stop.needs_consent && one.digest.as_ref() != Some(&stop.digest);
                sequence.memory.stop.as_ref().is_some_and(is_only_asked).then_some(Answer::PassOver)
            }
            Doubt::SchemaChanged | Doubt::NeedsResult | Doubt::Unconfirmed | Doubt::LastRecorded => None,
            Doubt::OtherValues | Doubt::Unrecorded | Doubt::Secret => None,
        }
    }

    /// Applies a person's answer. Returns the run and the digest of a statement that no longer counts as completed.
    pub(crate) fn apply_answer(
        &mut self,
        database: &str,
        place: MemoryIndex,
        doubt: Doubt,
        answer: Answer,
    ) -> Option<(String, String)> {
        let sequence = self.sequence(database, place)?;
        if doubt.is_of_new_text() {
            if answer == Answer::RunAgain {
                sequence.forget(Completed::is_unrecorded);
            }
            sequence.on_other_values = Some(answer);
        }
        let one = &mut sequence.memory.completed[place.at];
        let digest = one.digest.take_if(|_| doubt.is_listed() && answer == Answer::RunAgain)?;
        Some((one.run.clone(), digest))
    }
}
