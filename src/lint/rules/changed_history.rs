//! Changes to a history of migrations that `schema apply` and the frameworks refuse, or that make databases differ.

use crate::lint::{Finding, Group, Rule, Settings, Severity};
use crate::migration::{Rank, histories, is_versioned, paths_it_would_undo};

pub(super) const RULE: Rule = Rule::new("changed-history", Group::Migration, Severity::Warning)
    .page(include_str!("../../../docs/rules/changed-history.md"));

/// What has happened to a file since a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    None,
    Added,
    Edited,
    Deleted,
}

/// The findings on files that are given by path, each with the position of its file.
pub(crate) fn changed_history(files: &[(&str, Change)], settings: &Settings) -> Vec<(usize, Finding)> {
    let paths = Vec::from_iter(files.iter().map(|(path, _)| *path));
    let mut found = Vec::new();
    for steps in histories(&paths) {
        let mut versions = Vec::from_iter(steps.iter().map(|step| (step.file, Rank::of(paths[step.file]))));
        versions.retain(|(at, rank)| {
            is_versioned(paths[*at])
                && paths_it_would_undo(paths[*at]).is_empty()
                && !(rank.repeats || rank.is_down || rank.is_baseline)
        });
        let last_old = versions.iter().rfind(|(at, _)| matches!(files[*at].1, Change::None | Change::Edited));
        for (place, (at, rank)) in versions.iter().enumerate() {
            let neighbours = [place.wrapping_sub(1), place + 1].into_iter().filter_map(|it| versions.get(it));
            let twin = neighbours.filter(|(_, other)| rank.collides(other)).map(|(other, _)| files[*other]).next();
            let later = last_old.filter(|(_, last)| rank.compare(last).is_some_and(|order| order.is_lt()));
            let message = match (files[*at].1, twin, later) {
                (Change::Edited, ..) => "This file was edited. Where it has run, it does not run again.".to_owned(),
                (Change::Deleted, None, _) => "This file was deleted. New databases will lack its changes.".to_owned(),
                (Change::Added, Some((_, Change::Deleted)), _) => {
                    "This file has the version of a deleted one.".to_owned()
                }
                (Change::Added, Some((other, _)), _) => format!("`{other}` has the same version."),
                (Change::Added, None, Some((last, _))) => format!("This new file sorts before `{}`.", paths[*last]),
                _ => continue,
            };
            if let Some(severity) = settings.severity(RULE.id, paths[*at], RULE.severity) {
                let help = Some(
                    "Leave earlier files as they are, and give the change a version after the last one.".to_owned(),
                );
                found.push((*at, Finding { help, ..Finding::new(RULE.id, severity, 0..0, message) }));
            }
        }
    }
    found
}
