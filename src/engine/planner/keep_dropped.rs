//! Rewrites drops so that the column or table is kept for `restore`, if the policy asks for it and the server accepts the SQL.

use super::tables::KnownTables;
use crate::cluster::{Connector, Node};
use crate::config::Settings;
use crate::ddl::Term;
use crate::engine::scratch::rehearsal::run_on_copies;
use crate::migration::Unreadable;
use crate::plan::{Analysis, Analyzer, Keeping, keep};

/// Limits the rehearsal rounds: giving up one rewrite can break another, which could go on for ever.
const ROUNDS: usize = 4;

/// Finds the statements that keep an object instead of dropping it, and rehearses them on empty copies. The original DROP stays
/// if the server refuses it, refuses the replacement, or needs a more expensive algorithm for that.
pub(super) async fn find_keeping_rewrites(
    connector: &Connector,
    node: &Node,
    settings: &Settings,
    analyzer: &Analyzer<'_>,
    seen: &KnownTables,
) -> Result<Keeping, Unreadable> {
    let Some(time) = settings.policy.keep_dropped else { return Ok(Keeping::default()) };
    let analyzed = |keeping: &Keeping| {
        analyzer.analyze(&mut seen.catalog.clone(), &keeping.instead).map(|analyses| analyses.statements)
    };
    let written = analyzed(&Keeping::default())?;
    let mut keeping = keep(&written, &seen.before, &seen.sizes, Term::new(jiff::Timestamp::now(), time));
    if settings.read_only || keeping.instead.is_empty() {
        return Ok(keeping);
    }
    let names = &seen.catalog.settings;
    // If no rehearsal is possible, the offline rules decide alone, and the plan says so.
    let Ok(shown) = run_on_copies(connector, node, &written, &seen.sizes, names).await else { return Ok(keeping) };
    let refused = |analysis: &&Analysis| shown.get(&analysis.index).is_some_and(|seen| seen.refused.is_some());
    for analysis in written.iter().filter(refused) {
        keeping.instead.remove(&analysis.part_of.written);
    }
    for _ in 0..ROUNDS {
        let analyses = analyzed(&keeping)?;
        let Ok(shown) = run_on_copies(connector, node, &analyses, &seen.sizes, names).await else { break };
        let mut settled = true;
        for analysis in &analyses {
            let number = analysis.part_of.written;
            if !keeping.instead.contains_key(&number) {
                // A kept column can make a later statement fail: it still takes room in each row, and its table differs from one
                // without it.
                let is_refused = |analysis: &Analysis, by_server: bool| by_server || !analysis.problems.is_empty();
                let now = is_refused(analysis, shown.get(&analysis.index).is_some_and(|seen| seen.refused.is_some()));
                let mut as_written = written.iter().filter(|one| one.part_of.written == number);
                if now && !as_written.any(|one| is_refused(one, refused(&one))) {
                    let shares =
                        |one: &&Analysis| one.effect.tables.iter().any(|table| analysis.effect.tables.contains(table));
                    let mut before = analyses.iter().rev().filter(|one| one.index < analysis.index).filter(shares);
                    if let Some(one) = before.find(|one| keeping.instead.contains_key(&one.part_of.written)) {
                        keeping
                            .give_up(one.part_of.written, format!("the server would then refuse statement {number}."));
                        settled = false;
                    }
                }
                continue;
            }
            let algorithm =
                written.iter().find(|one| one.part_of.written == number).and_then(|one| one.judgement.algorithm);
            let played = shown.get(&analysis.index);
            let why = if let Some(reason) = played.and_then(|seen| seen.refused.as_ref()) {
                Some(reason.text.clone())
            } else if let Some(refusal) = analysis.problems.first() {
                Some(refusal.text.clone())
            } else {
                let needs = analysis.judgement.algorithm.max(played.and_then(|seen| seen.way).map(|way| way.algorithm));
                (algorithm.is_some() && needs > algorithm)
                    .then(|| "to keep it would cost more than to drop it.".to_owned())
            };
            if let Some(why) = why {
                keeping.give_up(number, why);
                settled = false;
            }
        }
        if settled {
            return Ok(keeping);
        }
    }
    keeping.instead.clear();
    Ok(keeping)
}
