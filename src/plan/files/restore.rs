//! Judges from the footprints of a database's runs whether it was restored from a dump.
//!
//! A dump is taken at a *point* of the history: point `p` lies after the first `p` runs. Each table fits some points:
//!
//! - A table that was *replaced* fits those at which it looked most like today.
//! - A table that was *kept* was in no dump that has been loaded. It fits the points at which it did not exist.
//!
//! A restore of the database needs a point that all tables fit. No table decides alone, and no run does.

use std::collections::{BTreeMap, BTreeSet};

use super::footprint::{Marks, TableFootprint, TableMarks};
use crate::sql::TableName;

/// What has become of a table since the last run.
#[derive(Clone, Debug)]
pub(crate) enum Today {
    /// It is the same InnoDB table. For one that no run has touched: it has existed at least since this point.
    Kept { since: usize },
    /// It was rebuilt, emptied, restored or dropped, or it has no id that would tell.
    Replaced(TableMarks),
}

/// Whether the database still has what its runs did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Applied,
    /// The runs from this point on are undone, and no others.
    Undone {
        point: usize,
        table: TableName,
    },
    Unclear(Doubt),
}

/// Why the user must say whether the database was restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Doubt {
    /// The points at which a dump may have been taken, the latest first.
    pub(crate) points: Vec<usize>,
    pub(crate) sign: Sign,
    pub(crate) table: TableName,
    /// A table that would get the changes of the runs in question twice.
    pub(crate) intact: Option<TableName>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    /// The table looks as it did earlier.
    Earlier,
    /// All tables were replaced, and this one is gone.
    Missing,
    /// All tables were replaced, and this one's marks do not show whether it has a row change.
    Silent,
}

type Points = BTreeSet<usize>;

/// The runs that have touched one table, each with its place in the history.
#[derive(Default)]
struct Timeline<'r>(Vec<(usize, &'r TableFootprint)>);

impl Timeline<'_> {
    fn existed_at(&self, point: usize) -> bool {
        let next = self.0.iter().find(|(run, _)| *run >= point).map(|(_, it)| &it.before);
        next.or(self.0.last().map(|(_, it)| &it.after)).is_none_or(TableMarks::exists)
    }

    /// Whether the table had rows or a definition changed from this point on.
    fn changes_from(&self, point: usize, is_so: impl Fn(&TableFootprint) -> bool) -> bool {
        self.0.iter().any(|(run, it)| *run >= point && is_so(it))
    }

    /// For each of the `points`: how many of the marks that runs have changed are today as they were then.
    fn likeness(&self, points: usize, now: &TableMarks, part: fn(&TableMarks) -> Option<&Marks>) -> Vec<usize> {
        let known =
            Vec::from_iter(self.0.iter().filter_map(|(run, it)| Some((*run, part(&it.before)?, part(&it.after)?))));
        let Some(now) = part(now) else { return vec![0; points] };
        let mut changed = BTreeSet::new();
        for (_, before, after) in &known {
            changed.extend(before.keys().chain(after.keys()).filter(|name| before.get(*name) != after.get(*name)));
        }
        let like = |then: &Marks| changed.iter().filter(|name| then.get(**name) == now.get(**name)).count();
        let likes = Vec::from_iter(known.iter().map(|(run, before, after)| (*run, like(before), like(after))));
        // Clients write between two runs, so a dump may have what the earlier one left, or what the later one found.
        let at = |point: usize| {
            let next = likes.partition_point(|(run, ..)| *run < point);
            likes.get(next).map(|it| it.1).max(next.checked_sub(1).map(|last| likes[last].2)).unwrap_or(0)
        };
        (0..points).map(at).collect()
    }

    /// The points at which the table looked most like `now`. The definition counts first. An emptied table's rows say nothing.
    fn fitting(&self, points: usize, now: &TableMarks) -> Points {
        let by_definition = self.likeness(points, now, |marks| Some(&marks.definition));
        let by_rows =
            if now.is_empty() { vec![0; points] } else { self.likeness(points, now, |marks| marks.rows.as_ref()) };
        let likeness = |point: usize| (self.existed_at(point) == now.exists(), by_definition[point], by_rows[point]);
        let best = (0..points).map(likeness).max();
        (0..points).filter(|point| Some(likeness(*point)) == best).collect()
    }
}

/// `runs` has the tables that each run has touched, oldest first. `today` has those, and the database's other kept tables.
pub(crate) fn judge(runs: &[Vec<&TableFootprint>], today: &BTreeMap<TableName, Today>) -> Verdict {
    let mut timelines: BTreeMap<&TableName, Timeline<'_>> = BTreeMap::new();
    for (run, tables) in runs.iter().enumerate() {
        tables.iter().for_each(|it| timelines.entry(&it.table).or_default().0.push((run, it)));
    }
    let present = runs.len();
    let mut possible = Points::from_iter(0..present);
    let (mut earlier, mut missing, mut is_any_rebuilt) = (None, Vec::new(), false);
    for (table, today) in today {
        match (today, timelines.get(table)) {
            (Today::Kept { since }, None) => possible.retain(|point| (1..*since).contains(point)),
            (Today::Kept { .. }, Some(timeline)) => possible.retain(|point| !timeline.existed_at(*point)),
            // A DBA may have dropped it, so it rules no point out.
            (Today::Replaced(now), Some(timeline)) if !now.exists() && timeline.existed_at(present) => {
                missing.push(table)
            }
            (Today::Replaced(now), Some(timeline)) => {
                let fitting = timeline.fitting(present + 1, now);
                possible.retain(|point| fitting.contains(point));
                is_any_rebuilt |= now.id.is_some();
                if let Some(latest) = fitting.last().filter(|latest| **latest < present) {
                    earlier = earlier.into_iter().chain([(*latest, table)]).min();
                }
            }
            (Today::Replaced(now), None) => is_any_rebuilt |= now.id.is_some(),
        }
    }
    let is_kept = |table: &TableName| matches!(today.get(table), Some(Today::Kept { .. }));
    // A table whose rows a run has changed, which a dump from before that run would have undone.
    let with_rows_changed =
        |run: usize| runs[run].iter().find(|it| it.changes_rows && !is_kept(&it.table)).map(|it| &it.table);
    let created_by = |run: usize| runs[run].iter().find(|it| !it.before.exists() && missing.contains(&&it.table));
    // Of the points between which no run has changed anything that is in question, only the latest counts.
    let mut points = Vec::new();
    let mut later = present;
    for point in possible.into_iter().rev() {
        let is_forced = points.is_empty() && earlier.is_some();
        if is_forced || (point..later).any(|run| with_rows_changed(run).is_some() || created_by(run).is_some()) {
            points.push(point);
            later = point;
        }
    }
    let intact = |point: usize| {
        let has_rows_changed = |(table, timeline): &(&&TableName, &Timeline<'_>)| {
            let is_restored = earlier.is_some_and(|(_, it)| it == **table) || !points.is_empty() && !is_kept(table);
            !is_restored && timeline.changes_from(point, |it| it.changes_rows)
        };
        timelines.iter().find(has_rows_changed).map(|(table, _)| (*table).clone())
    };
    let doubt = |points: Vec<usize>, sign, table: &TableName| {
        Verdict::Unclear(Doubt { intact: intact(points[0]), points, sign, table: table.clone() })
    };
    // One table's old values may be the clients' work. Each row change that would run again must be seen to be gone.
    let is_sure = |point: usize| {
        let mut changed =
            timelines.iter().filter(|(_, it)| it.existed_at(point) && it.changes_from(point, |it| it.changes_rows));
        intact(point).is_none()
            && changed.all(|(table, timeline)| match today.get(*table) {
                Some(Today::Replaced(now)) => {
                    let by_rows = timeline.likeness(present + 1, now, |marks| marks.rows.as_ref());
                    by_rows[point] > by_rows[present]
                }
                _ => false,
            })
    };
    match (earlier, points.as_slice()) {
        (Some((_, table)), [point]) if is_sure(*point) => Verdict::Undone { point: *point, table: table.clone() },
        // Only this table was restored, or somebody has changed it back.
        (Some((point, table)), []) => doubt(vec![point], Sign::Earlier, table),
        (Some((_, table)), _) => doubt(points.clone(), Sign::Earlier, table),
        (None, [point, ..]) if is_any_rebuilt => {
            let gone = (*point..present).find_map(created_by).map(|it| (Sign::Missing, &it.table));
            let found = gone.or_else(|| Some((Sign::Silent, (*point..present).find_map(with_rows_changed)?)));
            found.map_or(Verdict::Applied, |(sign, table)| doubt(points.clone(), sign, table))
        }
        (None, _) => Verdict::Applied,
    }
}

#[cfg(test)]
mod tests;
