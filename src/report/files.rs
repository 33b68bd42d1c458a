//! The files and the tenants of a plan, for a person.

use std::borrow::Cow;
use std::collections::HashMap;
use std::collections::hash_map::Entry;

use super::one_line;
use super::style::count;
use crate::plan::files::planned::{FileState, PlannedFile};
use crate::plan::{Plan, PlannedStatement};

/// The answer where every file has run.
pub(crate) const NOTHING_PENDING: &str = "Nothing is pending.";

/// How many names a list gives before it counts the rest.
const MAX_LISTED_NAMES: usize = 10;

/// Lines that say which files will run, and which are only recorded. Empty where files run as they were named.
pub(super) fn pending(plan: &Plan) -> String {
    let line = |head: &str, is_meant: fn(&PlannedFile) -> bool| {
        let files = || plan.files.all.iter().filter(|file| is_meant(file));
        let (names, databases) =
            (distinct(files().map(|file| &file.name)), distinct(files().map(|file| &file.database)));
        let place = match databases.as_slice() {
            [] => return String::new(),
            [one] => (*one).to_owned(),
            many => count(many.len(), "database"),
        };
        format!("{}\n", one_line(&format!("{head} {place}: {}.", abridged_list(&names))))
    };
    match plan.files.once {
        None => String::new(),
        Some(_) if plan.files.all.is_empty() => format!("{NOTHING_PENDING}\n"),
        Some(_) => {
            line("Recorded without running in", |file| file.state == FileState::Baseline)
                + &line("No longer recorded in", |file| file.state == FileState::Undone && file.file.is_none())
                + &line("Pending in", |file| file.file.is_some())
        }
    }
}

fn distinct<'a>(names: impl Iterator<Item = &'a String>) -> Vec<&'a str> {
    let mut seen = std::collections::HashSet::new();
    names.map(String::as_str).filter(|name| seen.insert(*name)).collect()
}

fn abridged_list(names: &[&str]) -> String {
    match names.split_at_checked(MAX_LISTED_NAMES) {
        Some((first, rest @ [.., last])) => format!("{} and {} more, up to {last}", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// The plan with one statement for all tenants that get it alike, and the time of them all. It is only for showing.
pub(crate) fn fold_tenants(plan: &Plan) -> Cow<'_, Plan> {
    if distinct(plan.statements.iter().filter_map(|statement| statement.source.tenant.as_ref())).len() < 2 {
        return Cow::Borrowed(plan);
    }
    let mut folded: Vec<(PlannedStatement, usize)> = Vec::new();
    let mut places = HashMap::new();
    // The same statement may stand twice in one line.
    let mut seen = HashMap::new();
    for statement in &plan.statements {
        let PlannedStatement { source, algorithm, decided_by, conditions, .. } = statement;
        let codes: Vec<&str> = conditions.iter().map(|condition| condition.code.as_str()).collect();
        let kind = (
            &source.file,
            source.line,
            &source.sql,
            statement.method(),
            algorithm.map(|one| one.keyword()),
            decided_by,
            codes,
        );
        let number: &mut usize = seen.entry((kind.clone(), &source.tenant)).or_default();
        *number += 1;
        match places.entry((kind, *number)) {
            Entry::Vacant(new) => {
                new.insert(folded.len());
                folded.push((statement.clone(), 0));
            }
            Entry::Occupied(place) => {
                let (first, others) = &mut folded[*place.get()];
                let (all, one) = (&mut first.estimate, statement.estimate);
                all.stall_seconds = all.stall_seconds.zip(one.stall_seconds).map(|(all, one)| all.max(one));
                all.total_seconds = all.total_seconds.zip(one.total_seconds).map(|(all, one)| all + one);
                *others += 1;
            }
        }
    }
    let named = |(mut statement, others): (PlannedStatement, usize)| {
        for name in
            [&mut statement.effect.object, &mut statement.source.tenant].into_iter().flatten().filter(|_| others > 0)
        {
            *name = format!("{name} and {others} more");
        }
        statement
    };
    Cow::Owned(Plan { statements: folded.into_iter().map(named).collect(), ..plan.clone() })
}
