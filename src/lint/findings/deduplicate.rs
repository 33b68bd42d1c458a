//! One finding for one problem.
//!
//! Several rules may see the same problem of a statement: that the cluster's writes wait for it, say. The one that sees it
//! worst speaks; among equals the one that knows what to write instead, and then the one that stands first in
//! [`RULES`]. A finding about something else that mentions the problem along with its own makes the others needless.
//!
//! What is the same in several places is reported at the first one.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::hash_map::Entry;
use std::ops::Range;

use foldhash::{HashMap, HashSet};

use super::finding::{Finding, Occurrence, Problem, Severity};
use crate::ddl::ast::Kind;
use crate::failure::sentence;
use crate::lint::file::parsed::ParsedFile;
use crate::lint::row_queries::advice;
use crate::lint::rule::Group;
use crate::lint::rules::{ADD_COLUMN_WITH_INDEX, CLUSTER_STALL, RULES, SPLIT_ALTER, find};
use crate::sql::LineIndex;

/// A statement's number, and what is wrong with it.
type ProblemKey = (usize, Problem);

/// Keeps one finding for each problem of a statement.
pub(crate) fn keep_one_per_problem(file: &ParsedFile<'_>, findings: &mut Vec<Finding>) {
    let is_mistyped = |finding: &Finding| finding.about == Some(Problem::Mistyped);
    let statement = |finding: &Finding| file.top_level_unit_at(finding.span.start);
    let mistyped: HashSet<usize> =
        findings.iter().filter(|finding| is_mistyped(finding)).filter_map(statement).collect();
    findings.retain(|finding| is_mistyped(finding) || statement(finding).is_none_or(|at| !mistyped.contains(&at)));
    let rank = |finding: &Finding| {
        let number = RULES.iter().position(|rule| rule.id == finding.rule);
        (finding.severity, finding.instead.is_some(), Reverse(number))
    };
    let mut best: HashMap<ProblemKey, usize> = HashMap::default();
    let mut beside: HashMap<ProblemKey, Vec<&'static str>> = HashMap::default();
    for (index, finding) in findings.iter().enumerate() {
        let Some(matter) = problem_key(file, finding, finding.about) else { continue };
        let chosen = best.entry(matter).or_insert(index);
        if *chosen == index {
            continue;
        }
        let loser = if rank(finding) > rank(&findings[*chosen]) { std::mem::replace(chosen, index) } else { index };
        beside.entry(matter).or_default().push(findings[loser].rule);
    }
    let mut index = 0;
    findings.retain_mut(|finding| {
        let matter = problem_key(file, finding, finding.about);
        let stays = matter.is_none_or(|matter| best.get(&matter) == Some(&index));
        if stays {
            finding.beside = matter.and_then(|matter| beside.remove(&matter)).unwrap_or_default();
        }
        index += 1;
        stays
    });
}

/// Drops findings whose problem another finding also reports. That finding inherits the severity.
pub(crate) fn drop_covered_findings(file: &ParsedFile<'_>, findings: &mut Vec<Finding>) {
    let mut mentions: HashMap<ProblemKey, usize> = HashMap::default();
    for (index, finding) in findings.iter().enumerate() {
        if let Some(matter) = problem_key(file, finding, finding.mentions) {
            let mentioning = mentions.entry(matter).or_insert(index);
            if finding.instead.is_some() && findings[*mentioning].instead.is_none() {
                *mentioning = index;
            }
        }
    }
    let mut needless = vec![false; findings.len()];
    for index in 0..findings.len() {
        let finding = &findings[index];
        let mentioning = problem_key(file, finding, finding.about).and_then(|matter| mentions.get(&matter).copied());
        // What to write instead is worth a finding of its own.
        let Some(mentioning) =
            mentioning.filter(|mentioning| finding.instead.is_none() || findings[*mentioning].instead.is_some())
        else {
            continue;
        };
        needless[index] = true;
        findings[mentioning].severity = findings[mentioning].severity.max(findings[index].severity);
    }
    let mut needless = needless.into_iter();
    findings.retain(|_| !needless.next().unwrap_or_default());
    let stalls = findings.iter().filter(|one| one.about == Some(Problem::Stall));
    let named: HashSet<usize> =
        stalls.flat_map(|one| &one.also).filter_map(|place| file.unit_at(place.span.start)).collect();
    findings.retain(|one| {
        let only_waits = one.rule == CLUSTER_STALL.id && one.waits.is_some();
        !only_waits || file.unit_at(one.span.start).is_none_or(|unit| !named.contains(&unit))
    });
    // Where a new column comes in a statement of its own, its place costs nothing.
    let cheaper = |one: &&Finding| {
        [ADD_COLUMN_WITH_INDEX.id, SPLIT_ALTER.id].contains(&one.rule)
            || one.instead.as_ref().is_some_and(|sql| sql.contains("ALGORITHM=INSTANT"))
    };
    let apart: HashSet<usize> =
        findings.iter().filter(cheaper).filter_map(|one| file.unit_at(one.span.start)).collect();
    findings.retain(|one| {
        one.about != Some(Problem::Roll) || file.unit_at(one.span.start).is_none_or(|unit| !apart.contains(&unit))
    });
}

/// Merges findings that say the same about several columns of a statement into the first, which names the others.
pub(crate) fn merge_across_columns(file: &ParsedFile<'_>, findings: &mut Vec<Finding>) {
    let mut firsts: HashMap<(usize, &'static str, Severity), usize> = HashMap::default();
    let mut others: HashMap<usize, Vec<String>> = HashMap::default();
    let mut kept: Vec<Finding> = Vec::with_capacity(findings.len());
    for mut finding in findings.drain(..) {
        let unit = file.unit_at(finding.span.start);
        if let Some(unit) = unit.map(|at| &file.units[at]) {
            let first = unit.ast.objects.first().or_else(|| Some(&unit.dml()?.table));
            finding.table = finding.table.take().or_else(|| first.map(|table| unit.quoted(table)));
            // A dump writes a table in other words than the migration that made it.
            if finding.span.start == unit.whole().start && unit.ast.kind != Kind::CreateTable {
                finding.subject = unit.whole();
            }
        }
        let unit = unit.filter(|_| finding.instead.is_none() && finding.fix.is_none());
        if let (Some(unit), Some(column)) = (unit, &finding.column) {
            match firsts.entry((unit, finding.rule, finding.severity)) {
                Entry::Occupied(first) => {
                    others.entry(*first.get()).or_default().push(format!("`{column}`"));
                    continue;
                }
                Entry::Vacant(none) => drop(none.insert(kept.len())),
            }
        }
        kept.push(finding);
    }
    for (first, names) in others {
        let more = if names.len() > MAX_OTHERS_NAMED {
            format!(" and {} others", names.len() - MAX_OTHERS_NAMED)
        } else {
            String::new()
        };
        let names = names[..names.len().min(MAX_OTHERS_NAMED)].join(", ");
        kept[first].message.push_str(&format!("{OTHER_COLUMNS}{names}{more}."));
    }
    *findings = kept;
}

const OTHER_COLUMNS: &str = " The same goes for ";

/// So many other columns or lines are named.
const MAX_OTHERS_NAMED: usize = 12;

/// A message without the names in it, and without what else is particular to one place: lists of columns, and numbers.
fn message_pattern(message: &str) -> (String, Vec<u8>) {
    let message = message.split(OTHER_COLUMNS).next().unwrap_or_default();
    let named = message.split('`').step_by(2).collect::<Vec<_>>().join("`");
    let lists = named.split('(').enumerate();
    let outside: String = lists
        .map(|(at, part)| if at == 0 { part } else { part.split_once(')').map_or("", |(_, rest)| rest) })
        .collect();
    // `MDEV-33850` is a name, `10,000` a number.
    let is_word = |word: &&[u8]| !word.iter().all(|byte| byte.is_ascii_digit() || *byte == b',');
    let mut plain = Vec::with_capacity(outside.len());
    outside.as_bytes().split(|byte| *byte == b' ').filter(is_word).for_each(|word| plain.extend_from_slice(word));
    (named, plain)
}

/// So many lines are written out of what to write instead.
const MAX_REWRITE_LINES: usize = 10;
/// Stands for those that are not.
const OMITTED_LINES_COMMENT: &str = "-- the others in the same way";

/// Among findings which only say that writes wait for a table, the one with the longest wait gets the places of the others. Returns which
/// ones are needless then. `same` records that they differ in more than names.
fn merge_stalls_per_table(findings: &mut [Finding], same: &mut HashMap<usize, bool>) -> HashSet<usize> {
    let mut longest: HashMap<_, usize> = HashMap::default();
    let mut all = Vec::new();
    for (index, finding) in findings.iter().enumerate() {
        let of_one_table = finding.also.iter().all(|place| place.table == finding.table);
        let joins = of_one_table && finding.waits.is_some() && finding.instead.is_none() && finding.fix.is_none();
        let Some(table) = finding.table.clone().filter(|_| joins) else { continue };
        let key = (finding.rule, finding.back, table);
        let chosen = longest.entry(key.clone()).or_insert(index);
        let rank = |finding: &Finding| (finding.severity, finding.waits);
        if rank(finding) > rank(&findings[*chosen]) {
            *chosen = index;
        }
        all.push((index, key));
    }
    let mut needless = HashSet::default();
    for (index, key) in all {
        if let Some(chosen) = longest.get(&key).filter(|chosen| **chosen != index) {
            let others = findings[index].take_places();
            let places = &mut findings[*chosen].also;
            places.extend(others);
            places.sort_by_key(|place| place.span.start);
            same.remove(&index);
            same.insert(*chosen, false);
            needless.insert(index);
        }
    }
    needless
}

/// Merges findings that say the same about several places, columns or tables into the first, which names the others. It has the
/// questions and the rewrites of all.
pub(crate) fn merge_across_places(text: &str, findings: &mut Vec<Finding>) {
    let mut firsts: HashMap<_, (usize, String)> = HashMap::default();
    let mut kept: Vec<Finding> = Vec::with_capacity(findings.len());
    // Whether only names differ in the others.
    let mut others: HashMap<usize, bool> = HashMap::default();
    let mut counts: HashMap<&str, usize> = HashMap::default();
    findings.iter().for_each(|finding| *counts.entry(finding.rule).or_default() += 1);
    for mut finding in findings.drain(..) {
        let (named, plain) = if finding.depends || counts[finding.rule] == 1 {
            Default::default()
        } else {
            message_pattern(&finding.message)
        };
        // What to write instead for one table is nothing for another one.
        match firsts.entry((finding.rule, finding.severity, finding.back, finding.instead.is_some(), plain)) {
            Entry::Occupied(first) => {
                let (first, words) = first.get();
                // "The same goes for `u`" would say that it has a column of this name.
                let other_column = kept[*first].table != finding.table && kept[*first].column != finding.column;
                *others.entry(*first).or_insert(true) &= *words == named && !other_column;
                let first = &mut kept[*first];
                first.also.extend(finding.take_places());
                first.asks.extend(finding.asks);
                if let (Some(all), Some(more)) = (&mut first.instead, finding.instead) {
                    if all.ends_with(OMITTED_LINES_COMMENT) {
                        continue;
                    }
                    let fits = all.lines().count() + more.lines().count() < MAX_REWRITE_LINES;
                    all.extend(["\n", if fits { &more } else { OMITTED_LINES_COMMENT }]);
                }
            }
            Entry::Vacant(none) => {
                none.insert((kept.len(), named));
                others.extend((!finding.also.is_empty()).then_some((kept.len(), true)));
                kept.push(finding);
            }
        }
    }
    let needless = merge_stalls_per_table(&mut kept, &mut others);
    let lines = LazyCell::new(|| LineIndex::new(text));
    for (first, same) in others {
        name_others(&mut kept[first], same, &|span| lines.line(span.start));
    }
    for finding in kept.iter_mut().filter(|finding| !finding.asks.is_empty()) {
        let more = if finding.asks.len() > MAX_OTHERS_NAMED { " Ask the same about the others." } else { "" };
        finding.asks.truncate(MAX_OTHERS_NAMED);
        let advice = advice(&finding.asks) + more;
        finding.help = Some(finding.help.take().map_or_else(|| advice.clone(), |help| format!("{help} {advice}")));
    }
    let stay = kept.into_iter().enumerate().filter(|(index, _)| !needless.contains(index));
    *findings = stay.map(|(_, finding)| finding).collect();
}

fn name_others(finding: &mut Finding, same: bool, line: &dyn Fn(&Range<usize>) -> usize) {
    let own = line(&finding.span);
    finding.also.sort_by_key(|place| place.span.start);
    let same_table = finding.depends || finding.also.iter().all(|other| other.table == finding.table);
    let mut places: Vec<String> = Vec::new();
    if same_table {
        let lines = finding.also.iter().map(|place| line(&place.span)).filter(|line| *line != own);
        places.extend(lines.map(|line| line.to_string()));
        places.dedup();
    } else {
        let mut tables: Vec<(&Option<String>, Vec<String>)> = Vec::new();
        let mut known = HashMap::default();
        for Occurrence { span, table, .. } in &finding.also {
            let at = *known.entry(table).or_insert(tables.len());
            if at == tables.len() {
                tables.push((table, Vec::new()));
            }
            tables[at].1.push(line(span).to_string());
            tables[at].1.dedup();
        }
        places.extend(tables.into_iter().map(|(table, lines)| {
            let word = if lines.len() == 1 { "line" } else { "lines" };
            let lines = lines.join(", ");
            table.as_ref().map_or_else(|| format!("{word} {lines}"), |table| format!("{table} ({word} {lines})"))
        }));
    }
    // Every table that loses rows must be named.
    let loses = find(finding.rule).is_some_and(|rule| rule.group == Group::Data);
    let most = if loses { usize::MAX } else { MAX_OTHERS_NAMED };
    let more = if places.len() > most { format!(", and {} others", places.len() - most) } else { String::new() };
    let named = places[..places.len().min(most)].join(", ");
    let much = if same { "The" } else { "Much the" };
    let others = match places.len() {
        0 => return,
        _ if !same_table => format!("{much} same goes for {named}{more}."),
        1 => format!("{much} same in line {named}."),
        _ => format!("{much} same in lines {named}{more}."),
    };
    finding.message = format!("{} {others}", sentence(&finding.message));
}

fn problem_key(file: &ParsedFile<'_>, finding: &Finding, problem: Option<Problem>) -> Option<ProblemKey> {
    Some((file.unit_at(finding.span.start)?, problem?))
}
