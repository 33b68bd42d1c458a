//! What a migration tool that was cut off has changed already, and will send again.
//!
//! A tool notes that a migration is done by writing a row. Where it, or this program, was killed before that, it begins the
//! same migration again, and sends statements that the cluster has carried out.

use crate::ddl::ast::Kind;
use crate::plan::Plan;
use crate::sql::{Dialect, tokens, without_secrets};

/// A schema change that an earlier command has completed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CompletedChange {
    /// The statement.
    pub(super) sql: String,
    /// The default database that it was sent with.
    pub(super) database: Option<String>,
    /// It changed rows.
    pub(super) of_rows: bool,
    /// It runs again where the tool sends it again.
    pub(super) runs_again: bool,
    /// Rows that the tool wrote afterwards are there to stay: perhaps the one that says that it is done.
    pub(super) noted: bool,
}

impl CompletedChange {
    /// What a completed run did. `for_good`: its command had its answer, and has ended by itself since.
    pub(super) fn of(plan: &Plan, for_good: bool) -> Option<Self> {
        let last = plan.statements.last()?;
        let of_rows = last.rows.is_some();
        Some(Self {
            sql: plan.sent.clone().unwrap_or_else(|| without_secrets(&last.source.sql).into_owned()),
            database: last.source.database.clone(),
            of_rows,
            // Whoever deletes in batches wants to know how many rows went.
            runs_again: for_good && (of_rows || last.effect.kind == Kind::TruncateTable)
                || of_rows && has_limit(&last.source.sql, plan.dialect()),
            noted: false,
        })
    }

    /// It says nothing that the tool does not send it again.
    fn may_be_left_out(&self) -> bool {
        self.of_rows || self.noted || self.runs_again
    }
}

fn has_limit(sql: &str, dialect: Dialect) -> bool {
    tokens(sql, dialect).iter().any(|token| token.is_word(sql, "LIMIT"))
}

/// What may come again, in its order.
#[derive(Clone, Debug, Default)]
pub(super) struct Repeats {
    completed: Vec<CompletedChange>,
    /// Where the tool is, once it has sent the first of them.
    at: Option<usize>,
}

impl Repeats {
    /// One command after the other: what it has done, how many of these were noted, and how many of those before it.
    pub(super) fn of(commands: Vec<(Vec<CompletedChange>, usize, usize)>) -> Self {
        let mut completed: Vec<CompletedChange> = Vec::new();
        for (mut done, noted, earlier) in commands {
            let noted = noted.min(done.len());
            completed.iter_mut().take(earlier).for_each(|change| change.noted = true);
            done[..noted].iter_mut().for_each(|change| change.noted = true);
            completed.append(&mut done);
        }
        Self { completed, at: None }
    }

    /// How many of them were answered.
    pub(super) fn answered(&self) -> usize {
        self.at.unwrap_or_default()
    }

    /// Whether a statement is the one that comes next. What is not in the order of then is a new migration, and ends the
    /// matter.
    pub(super) fn next(&self, sql: &str, database: Option<&str>) -> Option<(usize, &CompletedChange)> {
        let sql = without_secrets(sql);
        let same = |change: &CompletedChange| change.sql == sql && change.database.as_deref() == database;
        let from = self.at.unwrap_or_default();
        let place = match self.at {
            // A change of rows may have been small enough this time to run without being asked about, and what the tool has noted
            // it does not send again.
            Some(at) => {
                let rest = self.completed.iter().enumerate().skip(at);
                let mut next = rest.skip_while(|(_, change)| change.may_be_left_out() && !same(change));
                next.next().filter(|(_, change)| same(change)).map(|(place, _)| place)
            }
            None => self.completed.iter().position(same),
        };
        place.filter(|place| *place >= from).map(|place| (place, &self.completed[place]))
    }

    /// The same for a change of rows. Nothing shows that a server would refuse it today, so that rows were written after it is
    /// only passed over while the tool repeats its statements in their order.
    pub(super) fn next_rows(&self, sql: &str, database: Option<&str>) -> Option<usize> {
        let is_done = |change: &CompletedChange| !change.runs_again && (!change.noted || self.at.is_some());
        self.next(sql, database).filter(|(_, change)| is_done(change)).map(|(place, _)| place)
    }

    /// The statement at that place was answered.
    pub(super) fn pass(&mut self, place: usize) {
        self.at = Some(place + 1);
    }

    /// Something else was run: from here on nothing is a repetition.
    pub(super) fn end(&mut self) {
        self.completed.truncate(self.answered());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn completed(texts: &[&str]) -> Vec<CompletedChange> {
        texts
            .iter()
            .map(|sql| CompletedChange {
                sql: (*sql).to_owned(),
                database: None,
                of_rows: false,
                runs_again: false,
                noted: false,
            })
            .collect()
    }

    /// What of these statements is taken for a repetition.
    fn repeated(repeats: &mut Repeats, texts: &[&str]) -> Vec<bool> {
        let mut found = Vec::new();
        for sql in texts {
            let place = repeats.next(sql, None).map(|(place, _)| place);
            match place {
                Some(place) => repeats.pass(place),
                None => repeats.end(),
            }
            found.push(place.is_some());
        }
        found
    }

    #[test]
    fn a_migration_that_begins_anew_is_followed_to_where_it_was_cut_off() {
        let repeats = Repeats::of(vec![(completed(&["a", "b", "c", "d"]), 2, 0)]);
        assert!(repeats.next("a", None).unwrap().1.noted && !repeats.next("c", None).unwrap().1.noted);
        for (texts, expected) in [
            (&["c", "d", "e", "a"][..], [true, true, false, false]),
            (&["b", "c", "d", "e"], [true, true, true, false]),
            // The order is another one: this is no repetition.
            (&["c", "e", "d", "d"], [true, false, false, false]),
            (&["x", "c", "d", "e"], [false, false, false, false]),
            // The first statement of all is often CREATE TABLE IF NOT EXISTS.
            (&["a", "c", "d", "e"], [true, true, true, false]),
        ] {
            assert_eq!(repeated(&mut repeats.clone(), texts), expected, "{texts:?}");
        }
        assert!(repeats.next("a", Some("other")).is_none());
    }

    #[test]
    fn several_commands_that_were_cut_off_are_one_history() {
        let repeats =
            Repeats::of(vec![(completed(&["a", "b"]), 0, 0), (completed(&["c"]), 0, 1), (completed(&["d"]), 9, 0)]);
        let noted: Vec<bool> = repeats.completed.iter().map(|change| change.noted).collect();
        assert_eq!(noted, [true, false, false, true]);
        assert_eq!(repeated(&mut repeats.clone(), &["b", "c", "d"]), [true, true, true]);
    }
}
