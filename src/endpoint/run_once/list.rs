//! The completed statements of a memory as a question lists them, and the ids of their answers.

use super::memory::{Completed, Doubt};
use super::{MemoryIndex, RunOnce, Sequence};
use crate::consent::Subject;
use crate::repetition::{Evidence, Listed};
use crate::report::count;

/// The id that answers for all that the start `run` and those before it have completed. The next command of a refusal has it
/// unasked, so it covers only what has no further doubt.
pub(crate) fn list_id(run: &str) -> String {
    Subject::named(&[run]).id().into_owned()
}

/// The id that covers the statements with a further doubt too. Only a question that has listed them prints it.
fn doubted_list_id(run: &str) -> String {
    Subject::named(&[run, "doubted"]).id().into_owned()
}

impl Completed {
    /// The journal keeps no values, so a row change is named by what it has written.
    fn shown(&self) -> String {
        let rows = self.write.as_ref().filter(|write| write.rows > 0).map(|write| count(write.rows, "row"));
        let note = match self.doubt {
            Some(Doubt::NeedsResult) => "; if it is skipped, the tool gets neither its result nor its variables",
            Some(Doubt::Unconfirmed) => "; it is unknown whether it was committed",
            Some(Doubt::LastRecorded) => "; the row changes after it were not recorded, and run again",
            Some(Doubt::Secret) => "; its text may hold a secret, so it is unknown whether the values are the same",
            _ => "",
        };
        format!("{}{}{note}", self.summary, rows.map(|rows| format!(", {rows}")).unwrap_or_default())
    }
}

impl Sequence {
    fn listed(&self, at: usize, doubt: Doubt) -> Listed {
        let (one, later) = (&self.memory.completed[at], &self.memory.completed[at..]);
        let is_plain = doubt == Doubt::Completed && one.doubt.is_none();
        let mut runs = Vec::from_iter(later.iter().map(|it| it.run.as_str()).filter(|run| !run.is_empty()));
        runs.dedup();
        let ids = |run: &str| [doubted_list_id(run)].into_iter().chain(is_plain.then(|| list_id(run)));
        let is_as_left = !matches!(one.doubt, Some(Doubt::SchemaChanged | Doubt::TableRecreated));
        Listed {
            id: Subject::named(&[&one.run, &at.to_string()]).id().into_owned(),
            lists: runs.into_iter().flat_map(ids).collect(),
            shown: one.shown(),
            obstacle: match &one.evidence {
                Evidence::Unseen(obstacle) if is_as_left => obstacle.clone(),
                _ => None,
            },
        }
    }
}

impl RunOnce {
    /// A completed statement that has come again with this doubt.
    pub(crate) fn listed(&self, database: &str, place: MemoryIndex, doubt: Doubt) -> Listed {
        self.sequences.get(database).map(|all| all[place.memory].listed(place.at, doubt)).unwrap_or_default()
    }

    /// That statement and the others that the tool has yet to send again, with the id of an answer for all.
    pub(crate) fn list(&self, database: &str, place: MemoryIndex, doubt: Doubt) -> (String, Vec<Listed>) {
        let Some(sequence) = self.sequences.get(database).map(|all| &all[place.memory]) else {
            return Default::default();
        };
        let (completed, noted) = (&sequence.memory.completed, sequence.followed_by_note(&self.queried));
        let is_expected = |at: usize| {
            let one = &completed[at];
            let is_bookkeeping = one.write.as_ref().is_some_and(|it| sequence.is_bookkeeping(it, &self.queried));
            one.needs_answer() && one.digest.is_some() && one.may_come_again() && !(is_bookkeeping || noted[at])
        };
        let is_open = |at: &usize| *at == place.at || !sequence.passed.contains(at) && is_expected(*at);
        let open = Vec::from_iter((0..completed.len()).filter(is_open));
        let is_plain = doubt == Doubt::Completed && open.iter().all(|at| completed[*at].doubt.is_none());
        let run = &completed[open.last().copied().unwrap_or(place.at)].run;
        let id = if is_plain { list_id(run) } else { doubted_list_id(run) };
        (id, open.into_iter().map(|at| sequence.listed(at, doubt)).collect())
    }
}
