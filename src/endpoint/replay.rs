//! What a tool sends again after a refusal or a kill, and what of it must not run twice.
//!
//! A tool begins again after the last step that it has noted in its version table, and sends statements that the cluster has
//! carried out. The same text may also be a new statement of a later step. The two are told apart by what the tool can know: a
//! statement counts as *noted* once a later write has gone to a table that the tool reads before it changes anything.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// A row change that passed through the endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    /// The session's default database; empty without one.
    pub database: String,
    /// The tables that it changes, in lower case. Empty where they are unknown.
    pub tables: Vec<String>,
    /// Identifies the statement and its values. `None` where no recorded answer can stand in for it.
    pub digest: Option<String>,
    /// The row count of its answer.
    pub rows: u64,
    /// The first AUTO_INCREMENT value that the statement generated, or 0.
    pub id: u64,
    /// The statement's text, for a dry run. Values never reach the journal.
    #[serde(skip)]
    pub sql: Option<String>,
}

/// A statement that an earlier command has completed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Completed {
    /// What is sent again is recognised by this. `None` for what runs again whenever it is sent.
    pub(crate) digest: Option<String>,
    /// The row change, where it passed through the endpoint.
    pub(crate) write: Option<Write>,
    /// A write shows nothing of the statements before this place.
    pub(crate) notes_from: usize,
    /// The statement was rolled back: it runs again, and the statements after it do not.
    pub(crate) undone: bool,
}

/// The rows of these tables have changed since, so their completed row changes run again.
pub(crate) fn run_again(completed: &mut [Completed], tables: &[String]) {
    let is_of_them = |write: &Write| write.tables.iter().any(|table| tables.contains(table));
    completed.iter_mut().filter(|one| one.write.as_ref().is_some_and(is_of_them)).for_each(|one| one.digest = None);
}

/// What to do with a statement. The number is the place of its earlier self.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The statement is new.
    New,
    /// The statement has run, and gets its answer without running again.
    Done(usize),
    /// The statement has run, but may be meant as a new one. It counts as done if the server would refuse it now.
    DoneIfRefused(usize),
    /// The statement has run, and was rolled back.
    Undone(usize),
}

/// The completed statements of one default database, and how far the tool has come in them.
#[derive(Debug, Default)]
struct Sequence {
    completed: Vec<Completed>,
    /// The positions of the completed statements that were sent again.
    passed: BTreeSet<usize>,
    /// The position after the last one in `passed`.
    at: usize,
    /// What the tool had read before its first schema change. Its version table is among them.
    state_tables: Option<BTreeSet<String>>,
    /// A schema change has shown that the tool repeats itself.
    is_repeating: bool,
    /// A completed statement has run again, so the tables are no longer as the other completed statements left them.
    has_diverged: bool,
}

/// What earlier commands have completed, by default database.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    sequences: BTreeMap<String, Sequence>,
    /// The names that the tool's queries have after FROM, in lower case.
    read: BTreeSet<String>,
    /// How many row changes were not run again.
    pub(crate) skipped_writes: usize,
}

impl Replay {
    /// Takes these statements as the completed ones.
    pub(crate) fn load(&mut self, completed: BTreeMap<String, Vec<Completed>>) {
        let sequence = |(database, completed)| (database, Sequence { completed, ..Sequence::default() });
        self.sequences = completed.into_iter().map(sequence).collect();
    }

    /// A client has committed a row change that no record will have.
    pub(crate) fn note_unrecorded(&mut self, write: &Write) {
        self.sequences.values_mut().for_each(|sequence| run_again(&mut sequence.completed, &write.tables));
    }

    /// The tool has queried tables of these names.
    pub(crate) fn note_read(&mut self, names: impl IntoIterator<Item = String>) {
        self.read.extend(names);
    }

    /// Whether the tool may learn from this write, at its next start, how far it has come.
    pub(crate) fn is_state(&self, write: &Write) -> bool {
        let frozen = self.sequences.get(&write.database).and_then(|sequence| sequence.state_tables.as_ref());
        let read = frozen.unwrap_or(&self.read);
        write.tables.iter().any(|table| read.contains(table)) || write.tables.is_empty() && !read.is_empty()
    }

    /// Whether the tool has yet to send the last of the completed statements again.
    pub(crate) fn is_behind(&self, database: &str) -> bool {
        self.sequences.get(database).is_some_and(|sequence| {
            sequence.completed.iter().skip(sequence.at).any(|completed| completed.digest.is_some())
        })
    }

    /// What to do with a statement of this digest.
    pub(crate) fn verdict(&self, database: &str, digest: &str) -> Verdict {
        let Some(sequence) = self.sequences.get(database) else { return Verdict::New };
        let all = sequence.completed.iter().enumerate();
        let same: Vec<(usize, &Completed)> = all
            .filter(|(place, one)| one.digest.as_deref() == Some(digest) && !sequence.passed.contains(place))
            .collect();
        let is_state = |one: &Completed| one.write.as_ref().is_some_and(|write| self.is_state(write));
        let is_noted =
            |place: usize| sequence.completed[place + 1..].iter().any(|one| one.notes_from <= place && is_state(one));
        let is_sure = |(place, one): &&(usize, &Completed)| {
            *place >= sequence.at
                && !sequence.has_diverged
                && !is_state(one)
                && (sequence.is_repeating || !is_noted(*place))
        };
        match (same.iter().find(is_sure), same.first()) {
            (Some((place, one)), _) | (None, Some((place, one))) if one.undone => Verdict::Undone(*place),
            (Some((place, _)), _) => Verdict::Done(*place),
            (None, Some((place, _))) => Verdict::DoneIfRefused(*place),
            (None, None) => Verdict::New,
        }
    }

    /// The statement at that place was answered, and that shows nothing about the others. Returns its row change, if it is one.
    pub(crate) fn pass(&mut self, database: &str, place: usize) -> Option<Write> {
        let sequence = self.sequences.get_mut(database)?;
        sequence.passed.insert(place);
        sequence.at = sequence.at.max(place + 1);
        sequence.completed.get(place)?.write.clone()
    }

    /// The schema change at that place was sent again: the tool repeats itself.
    pub(crate) fn repeated(&mut self, database: &str, place: usize) {
        self.pass(database, place);
        self.changes_schema(database).is_repeating = true;
    }

    /// A schema change with this verdict has run.
    pub(crate) fn ran(&mut self, database: &str, verdict: Verdict) {
        match verdict {
            Verdict::Undone(place) | Verdict::Done(place) => self.repeated(database, place),
            Verdict::DoneIfRefused(place) => {
                self.pass(database, place);
                self.changes_schema(database).has_diverged = true;
            }
            // From here on nothing is a repetition.
            Verdict::New => self.changes_schema(database).completed.clear(),
        }
    }

    fn changes_schema(&mut self, database: &str) -> &mut Sequence {
        let sequence = self.sequences.entry(database.to_owned()).or_default();
        sequence.state_tables.get_or_insert_with(|| self.read.clone());
        sequence
    }

    /// The default databases in which the tool has sent something again.
    pub(crate) fn databases(&self) -> impl Iterator<Item = &String> {
        self.sequences.iter().filter(|(_, sequence)| !sequence.passed.is_empty()).map(|(database, _)| database)
    }

    /// Whether the tool is known to repeat itself in this database.
    pub(crate) fn is_repeating(&self, database: &str) -> bool {
        self.sequences.get(database).is_some_and(|sequence| sequence.is_repeating)
    }
}

#[cfg(test)]
mod tests {
    use super::Verdict::{Done, DoneIfRefused, New, Undone};
    use super::*;

    /// Capitals are schema changes, `table:x` is a write to that table.
    fn replay(history: &str, read: &[&str]) -> Replay {
        let completed = |text: &str| Completed {
            digest: Some(text.to_owned()),
            write: text.split_once(':').map(|(table, _)| Write { tables: vec![table.to_owned()], ..Write::default() }),
            undone: text == "UNDONE",
            notes_from: 0,
        };
        let mut replay = Replay::default();
        replay.load(BTreeMap::from([(String::new(), history.split(' ').map(completed).collect())]));
        replay.note_read(read.iter().map(|name| (*name).to_owned()));
        replay
    }

    /// The verdicts on what is sent, where the server would take every statement again.
    fn verdicts(mut replay: Replay, sent: &str) -> Vec<Verdict> {
        let mut one = |text: &str| {
            let verdict = replay.verdict("", text);
            match (verdict, text.contains(':')) {
                (Done(place), true) => drop(replay.pass("", place)),
                (_, true) => {}
                (_, false) => replay.ran("", verdict),
            }
            verdict
        };
        sent.split(' ').map(&mut one).collect()
    }

    #[test]
    fn a_script_without_a_version_table_is_followed_to_where_it_stopped() {
        assert_eq!(verdicts(replay("A t:1 B", &[]), "A t:1 B C A"), [Done(0), Done(1), Done(2), New, New]);
    }

    #[test]
    fn the_step_after_the_last_noted_one_is_passed_over() {
        let history = "t:1 A version:1 t:1 B";
        assert_eq!(verdicts(replay(history, &["version"]), "t:1 B version:2"), [Done(3), Done(4), New]);
    }

    #[test]
    fn the_text_of_a_noted_step_may_be_a_new_statement() {
        assert_eq!(verdicts(replay("t:1 A version:1", &["version"]), "t:1"), [DoneIfRefused(0)]);
        // Once it has run, what came after it has to run as well, if it can.
        assert_eq!(verdicts(replay("A version:1 B", &["version"]), "A B"), [DoneIfRefused(0), DoneIfRefused(2)]);
    }

    #[test]
    fn a_write_to_the_version_table_is_never_passed_over_unseen() {
        let mut replay = replay("A version:1 B t:1", &["version"]);
        replay.repeated("", 0);
        // What is read from now on belongs to the migration.
        replay.note_read(["t".to_owned()]);
        assert_eq!(verdicts(replay, "version:1 B t:1"), [DoneIfRefused(1), Done(2), Done(3)]);
    }

    #[test]
    fn each_statement_is_passed_over_once_and_only_in_its_database() {
        assert_eq!(verdicts(replay("A A", &[]), "A A A"), [Done(0), Done(1), New]);
        assert_eq!(replay("A", &[]).verdict("other", "A"), New);
    }

    #[test]
    fn what_was_rolled_back_runs_again_by_itself() {
        assert_eq!(verdicts(replay("A UNDONE B", &[]), "A UNDONE B"), [Done(0), Undone(1), Done(2)]);
    }
}
