//! Finds recent queries that use what the plan removes, or what it adds and nobody may use during the roll.

use super::tables::KnownTables;
use crate::cluster::Connector;
use crate::config::Settings;
use crate::consent::Risk;
use crate::ddl::Reason;
use crate::engine::usage::{Digests, digests, needles};
use crate::plan::{Analysis, taken};
use crate::reason_code::ReasonCode;
use crate::usage::{Finder, MatchingQuery, Thing, Use, Wanted};

/// The conditions under which a roll is safe only if no query uses a certain column meanwhile.
const UNUSED_COLUMN_RISKS: &[Risk] = &[Risk::DroppedColumnUnused, Risk::NewColumnUnused, Risk::RenamedColumnUnused];

/// The most queries that are listed for one statement.
const MAX_QUERIES_LISTED: usize = 3;

/// Warns of recent queries that use what a statement drops or renames, and lists them in a roll's "column is unused" conditions.
pub(super) async fn annotate(
    connector: &Connector,
    settings: &Settings,
    seen: &KnownTables,
    analyses: &mut [Analysis],
) {
    let programs = seen.programs.as_ref().map_or(&[][..], |programs| &programs.all);
    let gone = if seen.programs.is_some() { taken(analyses, &seen.before, programs) } else { Vec::new() };
    let wanted: Vec<(Vec<Wanted>, bool)> = analyses
        .iter()
        .map(|analysis| {
            let taken =
                gone.iter().filter(|(index, thing)| *index == analysis.index && !matches!(thing, Thing::Width(_)));
            let mut things: Vec<Thing> = taken.map(|(_, thing)| thing.clone()).collect();
            let takes = !things.is_empty();
            if analysis
                .methods
                .rolling
                .compatibility
                .conditions
                .iter()
                .any(|condition| condition.risk().is_some_and(|risk| UNUSED_COLUMN_RISKS.contains(&risk)))
            {
                let table = analysis.effect.tables.first();
                things.extend(
                    table.into_iter().flat_map(|table| analysis.columns.iter().map(|name| Thing::column(table, name))),
                );
            }
            things.sort();
            things.dedup();
            (things.into_iter().map(|thing| Wanted { thing, through: None }).collect(), takes)
        })
        .collect();
    let all: Vec<Wanted> = wanted.iter().flat_map(|(wanted, _)| wanted).cloned().collect();
    if all.is_empty() {
        return;
    }
    let digests = digests(connector, settings, &needles(&all)).await;
    if digests.places.is_empty() {
        return;
    }
    for (analysis, (wanted, takes)) in analyses.iter_mut().zip(&wanted).filter(|(_, (wanted, _))| !wanted.is_empty()) {
        let home = analysis.effect.tables.first().map(|table| table.database.to_lowercase()).unwrap_or_default();
        let mut finder = Finder::new(wanted, &seen.before, seen.before.settings.dialect, &home);
        digests.seen.iter().for_each(|(source, seen)| finder.match_query(seen, source));
        let found: Vec<MatchingQuery> = finder.end().into_iter().filter(|found| found.how != Use::All).collect();
        let summary = summary(&found, &digests);
        if *takes && !found.is_empty() {
            analysis.judgement.reasons.push(Reason::new(ReasonCode::QueriesUseIt, summary.clone()));
        }
        for condition in &mut analysis.methods.rolling.compatibility.conditions {
            if condition.risk().is_some_and(|risk| UNUSED_COLUMN_RISKS.contains(&risk)) {
                condition.text = format!("{} {summary}", condition.text);
            }
        }
    }
}

fn summary(found: &[MatchingQuery], digests: &Digests) -> String {
    let time = |seconds: i64| jiff::Timestamp::from_second(seconds).map(|time| time.to_string()).unwrap_or_default();
    if found.is_empty() {
        let since = digests.places.iter().filter_map(|place| place.since).min();
        let since = since.map(|since| format!(" since {}", time(since))).unwrap_or_default();
        return format!("No query that uses it was seen{since}, which is no proof.");
    }
    let each = found.iter().take(MAX_QUERIES_LISTED).map(|found| {
        let last = found.last.map(|last| format!("last {}, ", time(last))).unwrap_or_default();
        let may = if found.how == Use::May { "maybe, " } else { "" };
        format!("`{}` ({may}{last}{})", found.text, found.source)
    });
    let more = if found.len() > MAX_QUERIES_LISTED {
        format!("; and {} more", found.len() - MAX_QUERIES_LISTED)
    } else {
        String::new()
    };
    format!(
        "Queries that were seen lately use it: {}{more}. `schema uses NAME` shows all.",
        each.collect::<Vec<_>>().join("; ")
    )
}
