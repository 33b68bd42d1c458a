//! Turns the input texts into analyses, one for each statement. `build` chooses the methods later.

use super::analyzer::StatementAnalyzer;
use super::autocommit::without_autocommit;
use super::framework_transaction::{BEGINS_SQL, Bounds, ENDS_SQL, WHY_ADDED};
use super::input::Input;
use super::named_objects::routine;
use crate::consent::Subject;
use crate::ddl::ast::Kind;
use crate::ddl::model::Catalog;
use crate::ddl::{Reason, ServerProfile};
use crate::migration::{Direction, FileSummary, Framework, Run, Runs, Text, Unreadable};
use crate::plan::{Analyses, Analysis, Named, NewNames, PartOf, Plan, Replacements, StatementRole};
use crate::reason_code::ReasonCode;
use crate::sql::{self, Position};
use crate::usage::Program;

/// The limit on a plan's statements: each takes some kilobytes of memory, however short it is.
const MOST_STATEMENTS: usize = 100_000;
/// The limit on a statement's bytes. Its tree takes about forty times as much, and the default `max_allowed_packet` is no larger.
const LONGEST_STATEMENT: usize = 16 << 20;

/// Texts that are to be planned, and how they are read.
#[derive(Clone, Copy, Debug)]
pub struct Analyzer<'a> {
    pub texts: &'a [Text],
    pub way: Direction,
    pub database: Option<&'a str>,
    /// The server that is to run them.
    pub profile: &'a ServerProfile,
    /// The views, triggers and routines that exist before the first statement, as far as they are known.
    pub programs: &'a [Program],
    /// Under `migrate`: what the tool's earlier statements have made.
    pub made: Option<&'a NewNames>,
}

impl Analyzer<'_> {
    /// Analyzes the statements, with the replacements in `instead`. Each is judged on `catalog`, and then applied to it.
    ///
    /// # Errors
    /// The first place that cannot be planned at all: see [`crate::migration::MigrationFile::each`]; and text that is not SQL.
    pub fn analyze(&self, catalog: &mut Catalog, instead: &Replacements) -> Result<Analyses, Unreadable> {
        let mut analyzer = StatementAnalyzer::new(catalog, self.programs, self.profile);
        self.made.into_iter().for_each(|made| analyzer.continue_after(made));
        let files = self.visit_statements(instead, |input| analyzer.add_statement(input))?;
        Ok(Analyses { statements: analyzer.end(), files })
    }

    /// Refuses input with too many or too long statements, before any time or memory is spent on planning it.
    pub(crate) fn check_size(&self) -> Result<(), Unreadable> {
        if self.texts.iter().map(|text| text.bytes.len()).sum::<usize>() < MOST_STATEMENTS {
            return Ok(());
        }
        let (mut count, mut seen) = (0, std::collections::HashSet::new());
        for text in self.texts.iter().filter(|text| seen.insert(text.bytes.as_ptr())) {
            text.visit_statements(self.way, self.profile.settings.dialect, |statement| {
                count += 1;
                let is_long = |sql: &str| sql.len() > LONGEST_STATEMENT;
                let why = if count > MOST_STATEMENTS {
                    "A plan takes 100,000 statements, and this is one more. Divide the file, or put many rows into each INSERT."
                } else if is_long(statement.text) && is_long(&sql::abridged(statement.text, statement.dialect)) {
                    "This statement has more than 16 MB besides its lists of values. Divide it."
                } else {
                    return Ok(());
                };
                let Position { line, column } = statement.position;
                Err(Unreadable { file: text.name.clone(), line, column, why: why.to_owned() })
            })?;
        }
        Ok(())
    }

    /// The tables and databases that the texts name. The statements are only parsed, not judged.
    pub fn named(&self) -> Result<Named, Unreadable> {
        let (mut named, mut procedures) = Default::default();
        self.visit_statements(&Replacements::new(), |input| Named::add(&mut named, input, &mut procedures))?;
        Ok(named)
    }

    /// Calls `take` for each statement that is to run, after replacements and once for each tenant. Returns the files' summaries.
    fn visit_statements(
        &self,
        instead: &Replacements,
        mut take: impl FnMut(Input<'_>),
    ) -> Result<Vec<FileSummary>, Unreadable> {
        let mut written = 0;
        let mut database = self.database.map(ToOwned::to_owned);
        let mut files: Vec<FileSummary> = Vec::new();
        for text in self.texts {
            database = text.databases.first().cloned().or(database);
            let bounds = Bounds::of(text, self.way, self.profile.settings.dialect);
            let file = text.visit_with_answers(self.way, self.profile.settings.dialect, |statement, answers| {
                let kind = crate::ddl::parse(statement.text, statement.dialect).kind;
                if kind == Kind::Unknown {
                    return Err(not_sql_error(&text.name, statement));
                }
                if let Some(used) = &statement.database {
                    database = Some(used.to_string());
                }
                let as_written = Run { database: database.clone(), ..Run::default() };
                let left_out = || Some(StatementRole::LeftOut(EXPANDED_CALL_SKIP_REASON));
                let mut runs: Vec<(&Run, Option<StatementRole>)> = match text.runs.get(&statement.offset) {
                    None => vec![(&as_written, None)],
                    Some(Runs::Unclear(why)) => {
                        vec![(
                            &as_written,
                            Some(StatementRole::Unsupported(Reason::new(ReasonCode::NotFollowed, why.clone()))),
                        )]
                    }
                    Some(Runs::Statements(runs)) if runs.is_empty() => vec![(&as_written, left_out())],
                    Some(Runs::Statements(runs)) => {
                        runs.iter().map(|run| (run, if run.sql.is_none() { left_out() } else { None })).collect()
                    }
                };
                let [begins, ends] =
                    [BEGINS_SQL, ENDS_SQL].map(|sql| Run { sql: Some(sql.to_owned()), ..as_written.clone() });
                let added = |run| (run, Some(StatementRole::LeftOut(WHY_ADDED)));
                runs.splice(..0, bounds.firsts.contains(&statement.offset).then(|| added(&begins)));
                runs.extend(bounds.lasts.contains(&statement.offset).then(|| added(&ends)));
                let turns = runs.iter().flat_map(|run| tenants_to_run_for(text, kind).map(move |tenant| (run, tenant)));
                for ((run, known), tenant) in turns {
                    written += 1;
                    let whole = run.sql.as_deref().unwrap_or(statement.text);
                    let is_added = *known == Some(StatementRole::LeftOut(WHY_ADDED));
                    let parts = instead
                        .get(&written)
                        .map_or_else(|| vec![whole], |parts| parts.iter().map(String::as_str).collect());
                    for (at, part) in parts.iter().copied().enumerate() {
                        let steps = run.steps.iter().filter(|_| at == 0);
                        let database = tenant.filter(|_| text.databases.len() > 1).or(run.database.as_deref());
                        let database = database.map(|name| statement.dialect.fold(name));
                        let database = database.as_deref();
                        take(Input {
                            file: &text.name,
                            tenant,
                            position: statement.position,
                            text: part,
                            dialect: statement.dialect,
                            database,
                            known: known.clone().filter(|_| at == 0),
                            part_of: PartOf { written, number: at + 1, of: parts.len() },
                            written: Some(statement.text).filter(|written| *written != part && !is_added),
                            question_id: (whole != part)
                                .then(|| Subject::statement(database.unwrap_or_default(), whole).id().into_owned()),
                            answers: if is_added { &[] } else { answers },
                            steps: steps.map(|(database, sql)| (database.as_deref(), sql.as_str())).collect(),
                            routine: (!run.procedures.is_empty())
                                .then(|| routine(part, statement.dialect, database, &run.procedures))
                                .flatten(),
                        });
                    }
                }
                Ok(())
            })?;
            // List a file once although tenants repeat it, and leave out SQL that was typed on the command line.
            if (text.id.is_some() || file.framework != Framework::Plain) && files.last() != Some(&file) {
                files.push(file);
            }
        }
        Ok(files)
    }
}

/// The tenants for which a statement runs. They share the session, so a SET runs once for all.
fn tenants_to_run_for(text: &Text, kind: Kind) -> impl Iterator<Item = Option<&str>> {
    let mut tenants = text.databases.iter().map(String::as_str);
    std::iter::once(tenants.next()).chain(tenants.filter(move |_| kind != Kind::Set).map(Some))
}

/// Why a CALL, block or prepared statement is skipped after it was expanded.
const EXPANDED_CALL_SKIP_REASON: &str =
    "It changes nothing by itself here: no condition in it holds, or others run what it prepares.";

/// The error for text that is not SQL. It could be a settings file with passwords, so it is never sent to a server, and only its
/// first words are quoted.
fn not_sql_error(file: &str, statement: &sql::Statement<'_>) -> Unreadable {
    let begins = sql::first_words(statement.text);
    let why = match begins.as_str() {
        "<<<<<<<" | "=======" | ">>>>>>>" => {
            format!("`{begins}` is a merge conflict mark of git. Resolve it first.")
        }
        _ => format!("MariaDB has no statement that begins with `{begins}`."),
    };
    Unreadable { file: file.to_owned(), line: statement.position.line, column: statement.position.column, why }
}

/// Analyzes the statements of an existing plan again. Each is judged on `catalog`, and then applied to it.
pub(crate) fn reanalyze(
    plan: &Plan,
    catalog: &mut Catalog,
    programs: &[Program],
    profile: &ServerProfile,
) -> Vec<Analysis> {
    let mut analyzer = StatementAnalyzer::new(catalog, programs, profile);
    visit_plan_statements(plan, profile, |input| analyzer.add_statement(input));
    analyzer.end()
}

/// What the statements of a plan name.
pub(crate) fn named_in_plan(plan: &Plan, profile: &ServerProfile) -> Named {
    let (mut named, mut procedures) = Default::default();
    visit_plan_statements(plan, profile, |input| Named::add(&mut named, input, &mut procedures));
    named
}

fn visit_plan_statements(plan: &Plan, profile: &ServerProfile, mut take: impl FnMut(Input<'_>)) {
    let initial = profile.settings.dialect;
    let mut dialect = initial;
    let mut file = None;
    for planned in &plan.statements {
        if file.replace(&planned.source.file) != Some(&planned.source.file) {
            dialect = initial;
        }
        let (text, position) = (&planned.source.sql, Position { line: planned.source.line, column: 1 });
        // A call or block that was expanded while planning is skipped: the statements that it runs are in the plan already.
        let followed =
            planned.idle && matches!(planned.effect.kind, Kind::Call | Kind::Compound | Kind::Execute | Kind::Prepare);
        // Leave out the statement's own session step, because the analysis adds it again.
        let is_own = |sql: &String| {
            sql == text || without_autocommit(&crate::ddl::parse(text, dialect), text, dialect).as_ref() == Some(sql)
        };
        let before = match planned.source.steps.split_last() {
            Some((last, before)) if is_own(&last.sql) => before,
            _ => &planned.source.steps[..],
        };
        take(Input {
            file: &planned.source.file,
            tenant: planned.source.tenant.as_deref(),
            position,
            text,
            dialect,
            database: planned.source.database.as_deref(),
            known: followed.then_some(StatementRole::LeftOut(EXPANDED_CALL_SKIP_REASON)),
            part_of: PartOf { written: 0, number: 1, of: 1 },
            written: planned.source.written.as_deref(),
            question_id: planned.source.question_id.clone(),
            answers: &planned.source.answers,
            steps: before.iter().map(|step| (step.database.as_deref(), step.sql.as_str())).collect(),
            routine: planned.rows().and_then(|rows| rows.routine.clone()),
        });
        if planned.effect.kind == Kind::Set {
            let statement = sql::Statement { text, offset: 0, position, database: None, dialect, unfinished: false };
            dialect = sql::dialect_after_set(&statement, initial);
        }
    }
}

/// The analyses of some statements, for tests.
#[cfg(test)]
pub(crate) fn analyzed(
    sql: impl Into<Vec<u8>>,
    database: &str,
    catalog: &mut Catalog,
    profile: &ServerProfile,
) -> Vec<Analysis> {
    let texts = [Text::new("-e", sql)];
    let analyzer =
        Analyzer { texts: &texts, way: Direction::Up, database: Some(database), profile, programs: &[], made: None };
    analyzer.analyze(catalog, &Replacements::new()).unwrap().statements
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// A table that was not looked up would be planned as if it did not exist.
    #[test]
    fn every_table_of_the_drafts_was_named_before() {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        for (sql, expected) in [
            ("ALTER TABLE a ADD n INT; USE e; RENAME TABLE b TO f.c", "d.a e.b"),
            ("UPDATE a JOIN e.b USING (id) SET a.n = (SELECT MAX(n) FROM c)", "d.a d.c e.b"),
            ("CREATE TABLE a AS SELECT * FROM b; ALTER TABLE c EXCHANGE PARTITION p WITH TABLE e", "d.a d.b d.c d.e"),
            ("CREATE TABLE a LIKE b; CREATE TABLE c (LIKE e.f)", "d.a d.b d.c e.f"),
            ("CREATE TRIGGER t BEFORE INSERT ON a FOR EACH ROW SET NEW.n = 1; DROP VIEW v", "d.a d.v"),
            ("CREATE PROCEDURE p() DELETE FROM a; CREATE OR REPLACE PROCEDURE p() DELETE FROM b; CALL P()", "d.b"),
        ] {
            let texts = [Text::new("-e", sql)];
            let analyzer = Analyzer {
                texts: &texts,
                way: Direction::Up,
                database: Some("d"),
                profile: &profile,
                programs: &[],
                made: None,
            };
            let named = analyzer.named().unwrap().tables;
            assert_eq!(named.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "), expected);
            let analyses = analyzed(sql, "d", &mut Catalog::new(profile.settings.clone()), &profile).into_iter();
            let concerned = analyses.flat_map(|analysis| analysis.effect.tables.into_iter().chain(analysis.mentions));
            assert_eq!(named, concerned.collect::<BTreeSet<_>>(), "{sql}");
        }
    }
}
