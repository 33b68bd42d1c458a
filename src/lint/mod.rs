//! Operations to findings: what a reviewer who knows Galera would say about a migration file.
//!
//! One rule is one file in `rules`, one page in `docs/rules` and one id. [`lint`] is pure: a text and what is known
//! besides it go in, findings come out. Reading files, git and settings is the command line's work.
//!
//! ```text
//! text -> migration -> statements (sql) -> trees (ddl::ast) -> units with the table before and after (history, ddl::model)
//!      -> rules -> findings -> direction, settings, ignores -> report
//! ```
//!
//! - DDL in blocks, called procedures and prepared text is judged too, in every branch (`file/nested_statements.rs`). A text that
//!   is put together is reported where that happens, or at the CALL that it depends on.
//! - A column that a procedure or a prepared text adds is known afterwards. `IF EXISTS (.. data_type = 'text')` before a MODIFY
//!   gives the old type (`file/if_condition.rs`). Other conditions are not evaluated.
//! - `cost.rs` judges a statement on an unknown table, and `row_queries.rs` uses the plan's row checks.
//! - `methods.rs` plans a file under the user's policy, once a finding about a stall or `questions.rs` asks for that. A file of more
//!   than 200 clauses is not planned.
//! - `file/new_tables.rs` follows CREATE, DROP and RENAME through the file, separately for both ways.
//!
//! Modules with their own versions are separate histories. A single file with `--schema` is judged against the dump alone.
//! `x.up.sql` is skipped beside `x.mysql.up.sql`, and folders of tests are read if there is no other SQL. A template's MySQL
//! branch is taken, and placeholders need no values.
//!
//! Nothing is kept between runs. Files are judged on all processors; only following the tables waits for the file before
//! (`history/mod.rs`). Time is linear in the text (`tests/lint/linear.rs`), but an ALTER costs more on a wider table.
//!
//! To judge noise, draw findings at random, and read each with its history. It is *noise* if nothing in it is true and new, and
//! *false* if its claim is wrong on the tables that the history leaves.

mod clauses;
mod context;
mod cost;
mod file;
mod findings;
mod history;
pub(crate) mod in_plan;
mod methods;
mod questions;
mod row_queries;
mod rule;
pub(crate) mod rules;
mod settings;
mod stall;
mod stats;
#[cfg(test)]
mod testing;
mod version_tables;

use std::cell::LazyCell;
use std::ops::Range;

use foldhash::HashSet;

pub use context::Context;
pub use cost::{Cheaper, StatementCost};
pub use file::name_changes::NameChange;
pub use file::nested_statements::By;
pub use file::parsed::{HistoryAccess, ParsedFile};
pub use file::statement::Unit;
pub use findings::finding::{Edit, Elsewhere, Finding, LintedFile, Occurrence, Problem, Severity};
pub(crate) use findings::fingerprint::fingerprints;
pub(crate) use findings::fix::fix_in;
pub use findings::fix::{Fixed, fix};
pub use findings::fold_across_files::{drop_needless, fold_causes, fold_repeated, name_others};
pub use findings::sink::{FindingBuilder, Sink};
pub use history::History;
pub use row_queries::DataQuery;
pub use rule::{Group, Rule};
pub(crate) use rules::changed_history::{Change, changed_history};
pub use rules::{RULES, find};
pub use settings::{Level, LintConfig, PathConfig, Settings};
pub use stall::Wait;
pub use stats::{TableSize, TableStats};

use findings::suppress::Ignore;

use crate::migration::{Direction, Migration, MigrationFile, Program, program};
use file::nested_statements;
use findings::deduplicate;

/// Looks at one file alone. `path` has `/` between its parts; findings come in the order of the text.
pub fn lint(path: &str, text: &str, context: &Context, settings: &Settings) -> Vec<Finding> {
    let mut history = History::new(context);
    lint_in(MigrationFile::new(path, text), context, settings, &mut |follow| follow(&mut history))
}

/// Looks at a file that others run before: `turn` has the tables that they leave, and gets those that this one leaves.
pub fn lint_in(
    file: MigrationFile<'_>,
    context: &Context,
    settings: &Settings,
    turn: HistoryAccess<'_>,
) -> Vec<Finding> {
    let mut findings = lint_text(file, context, settings, turn);
    findings.retain(|finding| !finding.quiet);
    deduplicate::merge_across_places(file.text, &mut findings);
    findings
}

/// Follows a file for the tables that it leaves, and says nothing about it.
pub fn pass(file: MigrationFile<'_>, context: &Context, turn: HistoryAccess<'_>) {
    if program(file.path).is_some() {
        return turn(&mut History::doubt_all);
    }
    let migration = Migration::read(file, context.dialect());
    let texts = nested_statements::Texts::default();
    let silently = &mut |follow: &mut dyn FnMut(&mut History)| {
        turn(&mut |history| {
            history.silent = true;
            follow(history);
            history.silent = false;
        });
    };
    drop(ParsedFile::read(&migration, context, &texts, silently));
}

/// A file has a few placeholders. Time must not grow with the square of a text that has thousands.
const MOST_PLACEHOLDERS: usize = 20;

/// The same as [`lint_in`], with the findings that are there for their rewrites only.
fn lint_text(
    source: MigrationFile<'_>,
    context: &Context,
    settings: &Settings,
    turn: HistoryAccess<'_>,
) -> Vec<Finding> {
    let MigrationFile { path, text, .. } = source;
    if let Some(program) = program(path) {
        turn(&mut History::doubt_all);
        return unread_program_findings(&program, path, text, context, settings);
    }
    let migration = Migration::read(source, context.dialect());
    let texts = nested_statements::Texts::default();
    let file = ParsedFile::read(&migration, context, &texts, turn);
    let mut sink = Sink::default();
    for rule in RULES {
        if let Some(check) = rule.check {
            sink.begin(rule.id, rule.severity);
            check(&file, &mut sink);
        }
    }
    let mut findings = sink.into_findings();
    for finding in findings.iter_mut().filter(|finding| finding.fix.is_some()) {
        let unit = file.unit_at(finding.span.start).and_then(|at| file.units.get(at));
        finding.fix = finding.fix.take().filter(|_| unit.is_none_or(Unit::is_as_written));
    }
    findings.retain_mut(|finding| {
        adjust_for_direction(&file, finding) && !version_tables::is_about_version_table(&file, finding)
    });
    // What the server refuses in many files is weighed together, so it stays until then.
    let is_note = |finding: &Finding| finding.severity == Severity::Info && finding.rule != rules::SERVER_REFUSES.id;
    findings.iter_mut().for_each(|finding| finding.note = is_note(finding));
    // A rule that is off leaves its place to the next one; another severity only changes what is said in the end.
    findings.retain(|finding| settings.severity(finding.rule, path, finding.severity).is_some());
    deduplicate::keep_one_per_problem(&file, &mut findings);
    for finding in &mut findings {
        finding.severity = settings.severity(finding.rule, path, finding.severity).unwrap_or(finding.severity);
    }
    let ignored = obey_ignores(&file, settings, &mut findings);
    let answers = questions::Answers::obey(&file, settings, &mut findings);
    deduplicate::drop_covered_findings(&file, &mut findings);
    deduplicate::merge_across_columns(&file, &mut findings);
    let plan = LazyCell::new(|| methods::plan(source, &file));
    methods::add_method_to_help(&plan, &file, &mut findings);
    let planned = if questions::is_worth_a_plan(&file) { &*plan } else { LazyCell::get(&plan).unwrap_or(&None) };
    let mut asked = questions::foresee(&file, settings, &answers, planned.as_ref(), &findings);
    asked.retain(|finding| {
        !version_tables::is_about_version_table(&file, finding)
            && file.top_level_unit_at(finding.span.start).is_none_or(|at| !ignored.contains(&at))
    });
    findings.append(&mut asked);
    restore_placeholders(&migration, &mut findings);
    findings.sort_by(|a, b| (a.span.start, a.rule, a.span.end).cmp(&(b.span.start, b.rule, b.span.end)));
    // A procedure that is read as a whole and as what it runs says the same twice.
    findings.dedup_by(|a, b| (a.rule, &a.span, &a.message) == (b.rule, &b.span, &b.message));
    findings
}

/// Writes placeholders into findings as they stand in the text.
fn restore_placeholders(migration: &Migration<'_>, findings: &mut [Finding]) {
    let placeholders = migration.placeholders();
    if placeholders.len() > MOST_PLACEHOLDERS {
        findings.iter_mut().for_each(|finding| (finding.fix, finding.instead) = (None, None));
    }
    let named = placeholders.into_iter().take(MOST_PLACEHOLDERS);
    // Where the text has the same name itself, the two cannot be told apart.
    let (unclear, clear): (Vec<_>, Vec<_>) = named.partition(|(name, _)| migration.text.contains(name));
    for finding in findings {
        for (name, _) in &unclear {
            finding.fix = finding.fix.take().filter(|fix| !fix.text.contains(name));
            finding.instead = finding.instead.take().filter(|sql| !sql.contains(name));
        }
        let edit = finding.fix.as_mut().map(|edit| &mut edit.text);
        let texts =
            [Some(&mut finding.message), finding.help.as_mut(), finding.instead.as_mut(), finding.table.as_mut(), edit];
        let asked = finding.asks.iter_mut().filter_map(|question| question.sql.as_mut());
        for text in texts.into_iter().flatten().chain(asked) {
            for (name, written) in &clear {
                if text.contains(name) {
                    *text = text.replace(name, written);
                }
            }
        }
    }
}

/// A migration in another language is said not to have been read.
fn unread_program_findings(
    program: &Program,
    path: &str,
    text: &str,
    context: &Context,
    settings: &Settings,
) -> Vec<Finding> {
    let rule = &rules::NOT_READ;
    let found = if context.beside_sql { Severity::Warning } else { rule.severity };
    let Some(severity) = settings.severity(rule.id, path, found) else { return Vec::new() };
    let line = text.find('\n').unwrap_or(text.len());
    let message = format!("This is {} and was not read. The SQL that it sends was not checked.", program.language);
    vec![Finding { help: Some(program.way.clone()), ..Finding::new(rule.id, severity, 0..line, message) }]
}

/// On the way down only some rules speak, and none is sure to hurt: it runs when somebody wants a change undone.
fn adjust_for_direction(file: &ParsedFile<'_>, finding: &mut Finding) -> bool {
    if file.migration.direction(finding.span.start) == Direction::Up {
        return true;
    }
    finding.severity = finding.severity.min(Severity::Warning);
    finding.back = true;
    find(finding.rule).is_some_and(|rule| rule.on_the_way_down)
}

/// Drops what comments ask to ignore, and reports comments that give no reason or ignore nothing. Returns the statements that ignore
/// `needs-answer`, which is found later.
fn obey_ignores(file: &ParsedFile<'_>, settings: &Settings, findings: &mut Vec<Finding>) -> HashSet<usize> {
    let (ignores, mut unasked) = (ignores(file), HashSet::default());
    if ignores.is_empty() {
        return unasked;
    }
    let numbers: Vec<usize> = file.top_level_units().map(|(number, _)| number).collect();
    let statements: Vec<Range<usize>> = file.top_level_units().map(|(_, unit)| unit.whole()).collect();
    let targets: Vec<Option<usize>> = ignores
        .iter()
        .map(|ignore| {
            let target = ignore.target(&statements, file.text)?;
            // Within a procedure the comment is about the statement after it.
            let inner = file.inner_between(ignore.span.end, statements[target].end);
            Some(inner.filter(|_| statements[target].start < ignore.span.start).unwrap_or(numbers[target]))
        })
        .collect();
    let ignored = drop_ignored(file, &ignores, &targets, findings);
    let mut report = |rule: &Rule, ignore: &Ignore, message: String| {
        let Some(severity) = settings.severity(rule.id, file.path, rule.severity) else { return };
        let help = Some("-- schema: ignore[rule] reason".to_owned());
        findings.push(Finding { help, ..Finding::new(rule.id, severity, ignore.span.clone(), message) });
    };
    for (ignore, target) in ignores.iter().zip(targets) {
        if ignore.reason.is_empty() || ignore.rules.is_empty() {
            report(&rules::IGNORE_WITHOUT_REASON, ignore, "The comment has no reason, so it is ignored.".to_owned());
            continue;
        }
        for rule in &ignore.rules {
            if rule == rules::NEEDS_ANSWER.id {
                unasked.extend(target);
                continue;
            }
            let found = target.is_some_and(|target| ignored.contains(&(target, rule.as_str())));
            let message = match find(rule) {
                None => format!("No rule is called `{rule}`; `schema rules` lists them."),
                Some(known) if !found && known.has_needed_context(file.context) => {
                    format!("The comment ignores `{rule}`, which has nothing to say here.")
                }
                Some(_) => continue,
            };
            if settings.severity(rule, file.path, Severity::Error).is_some() {
                report(&rules::UNUSED_IGNORE, ignore, message);
            }
        }
    }
    unasked
}

/// Drops what is to be ignored, and says which comments were right: the statement that each is about, and the rule.
fn drop_ignored<'i>(
    file: &ParsedFile<'_>,
    ignores: &'i [Ignore],
    targets: &[Option<usize>],
    findings: &mut Vec<Finding>,
) -> HashSet<(usize, &'i str)> {
    let obeyed = ignores.iter().zip(targets).filter(|(ignore, _)| !ignore.reason.is_empty());
    let wanted: HashSet<(usize, &str)> = obeyed
        .filter_map(|(ignore, target)| Some((ignore, (*target)?)))
        .flat_map(|(ignore, target)| ignore.rules.iter().map(move |rule| (target, rule.as_str())))
        .collect();
    let mut found = HashSet::default();
    findings.retain(|finding| {
        // A comment before a procedure applies to its whole body.
        let places = [file.unit_at(finding.span.start), file.top_level_unit_at(finding.span.start)];
        let mut is_wanted = |rule| {
            let wanted = places.into_iter().flatten().find_map(|at| wanted.get(&(at, rule)));
            found.extend(wanted.copied());
            wanted.is_some()
        };
        // What other rules would have said is not ignored with it, but they were there to be ignored.
        for rule in finding.beside.iter().copied() {
            is_wanted(rule);
        }
        !is_wanted(finding.rule)
    });
    found
}

/// The comments of a file that speak to the linter.
fn ignores(file: &ParsedFile<'_>) -> Vec<Ignore> {
    // Hardly a file has one, and reading comments is slow.
    if !file.text.contains("schema:") {
        return Vec::new();
    }
    let read = |range: Range<usize>| Ignore::read(file.text.get(range.clone())?, range.start);
    let mut all: Vec<Ignore> =
        file.comments().chain(file.migration.comments.iter().cloned()).filter_map(read).collect();
    all.sort_by_key(|ignore| ignore.span.start);
    all
}

#[cfg(test)]
mod tests {
    use super::testing::{found, lint_finds};

    #[test]
    fn placeholders_are_named_as_they_are_written() {
        let one =
            lint_finds("ALTER TABLE {{.prefix}}t ADD COLUMN a INT NULL, ADD INDEX a (a)", "add-column-with-index");
        assert!(
            one.message.contains("`{{.prefix}}t`") && one.instead.unwrap().starts_with("ALTER TABLE {{.prefix}}t ADD")
        );
        let unclear = "UPDATE a_user_roles SET n = {user} WHERE id = 5; ALTER TABLE a_user_roles ADD COLUMN a INT NULL, ADD INDEX a (a)";
        let unclear = found("", unclear);
        assert!(unclear.iter().all(|one| !one.message.contains("{user}") && one.instead.is_none()), "{unclear:?}");
        let two = "ALTER TABLE {{.prefix}}t DROP COLUMN a; ALTER TABLE {{.prefix}}u DROP COLUMN a;";
        assert!(found("", two).iter().any(|finding| finding.message.contains("`{{.prefix}}u` (line")));
    }
}
