//! Texts become drafts: their statements, read and judged, and not yet decided on. `build` decides.

use super::read::Reader;
use super::{Apart, Draft, Drafts, Named, Part, PartOf, Plan};
use crate::ddl::ast::Kind;
use crate::ddl::model::Catalog;
use crate::ddl::{Reason, ServerProfile};
use crate::migration::{Direction, Migration, Runs, Text, Unreadable};
use crate::sql::{self, Position, Source};

/// Texts that are to be planned, and how they are read.
#[derive(Clone, Copy, Debug)]
pub struct Drafter<'a> {
    /// The texts, in order.
    pub texts: &'a [Text],
    /// Up or down.
    pub way: Direction,
    /// The default database.
    pub database: Option<&'a str>,
    /// The server that is to run them.
    pub profile: &'a ServerProfile,
}

impl Drafter<'_> {
    /// Reads the statements with the texts of `instead` in the place of some. Each is judged on `catalog`, which then follows it.
    ///
    /// # Errors
    /// The first place that cannot be planned at all: see [`Migration::each`]; and text that is no SQL.
    pub fn draft(&self, catalog: &mut Catalog, instead: &Apart) -> Result<Drafts, Unreadable> {
        let mut written = 0;
        let mut reader = Reader::new(self.database, catalog, self.profile);
        let mut left_out = 0;
        for text in self.texts {
            let source = Source::new(&text.bytes);
            let migration = Migration::read(&text.name, source.text(), self.profile.settings.dialect);
            left_out += migration.each(self.way, &source, |statement| {
                if crate::ddl::parse(statement.text, statement.dialect).kind == Kind::Unknown {
                    return Err(no_sql(&text.name, statement));
                }
                let runs: Vec<(&str, Option<Part>)> = match text.runs.get(&statement.offset) {
                    None => vec![(statement.text, None)],
                    Some(Runs::Unclear(why)) => {
                        let reason = Reason { code: "not-followed".to_owned(), text: why.clone() };
                        vec![(statement.text, Some(Part::Foreign(reason)))]
                    }
                    Some(Runs::Statements(runs)) if runs.is_empty() => {
                        vec![(statement.text, Some(Part::LeftOut(CHANGES_NOTHING)))]
                    }
                    Some(Runs::Statements(runs)) => runs.iter().map(|sql| (sql.as_str(), None)).collect(),
                };
                for (run, known) in runs {
                    written += 1;
                    let whole = [run.to_owned()];
                    let parts = instead.get(&written).map_or(&whole[..], Vec::as_slice);
                    for (at, part) in parts.iter().enumerate() {
                        reader.part_of = PartOf { written, number: at + 1, of: parts.len() };
                        let statement = sql::Statement { text: part, ..statement.clone() };
                        reader.statement(&text.name, &statement, known.clone());
                    }
                }
                Ok(())
            })?;
        }
        Ok(Drafts { statements: reader.end(), left_out })
    }

    /// What the texts name, before anything is known about it.
    ///
    /// # Errors
    /// As [`Drafter::draft`].
    pub fn named(&self) -> Result<Named, Unreadable> {
        let mut catalog = Catalog::new(self.profile.settings.clone());
        self.draft(&mut catalog, &Apart::new()).map(|drafts| Named::by(drafts.statements))
    }
}

/// The explanation for a call, a block or a prepared text that was followed.
const CHANGES_NOTHING: &str =
    "It changes nothing by itself here: no condition in it holds, or others run what it prepares.";

/// The text may be anything, a file of settings with passwords among them, so it is not sent to a server, and only its
/// first words are quoted.
fn no_sql(file: &str, statement: &sql::Statement<'_>) -> Unreadable {
    let begins = sql::first_words(statement.text);
    let why = match begins.as_str() {
        "<<<<<<<" | "=======" | ">>>>>>>" => {
            format!("`{begins}` is a merge conflict mark of git. Resolve it first.")
        }
        _ => format!("MariaDB has no statement that begins with `{begins}`."),
    };
    Unreadable { file: file.to_owned(), line: statement.position.line, column: statement.position.column, why }
}

/// Reads the statements of a plan once more, as its texts were read, and judges them on `catalog`, which then follows them.
pub(crate) fn redraft(plan: &Plan, catalog: &mut Catalog, profile: &ServerProfile) -> Vec<Draft> {
    let mut reader = Reader::new(None, catalog, profile);
    let initial = profile.settings.dialect;
    let mut dialect = initial;
    let mut file = None;
    for planned in &plan.statements {
        if file.replace(&planned.file) != Some(&planned.file) {
            dialect = initial;
        }
        let statement = sql::Statement {
            text: &planned.sql,
            offset: 0,
            position: Position { line: planned.line, column: 1 },
            database: None,
            dialect,
            unfinished: false,
        };
        reader.database.clone_from(&planned.database);
        // What was followed when the plan was made stands in it as its own statements.
        let followed =
            planned.idle && matches!(planned.kind, Kind::Call | Kind::Compound | Kind::Execute | Kind::Prepare);
        reader.statement(&planned.file, &statement, followed.then_some(Part::LeftOut(CHANGES_NOTHING)));
        if planned.kind == Kind::Set {
            dialect = sql::dialect_after_set(&statement, initial);
        }
    }
    reader.end()
}

/// The drafts of some statements, for tests.
#[cfg(test)]
pub(super) fn drafted(
    sql: impl Into<Vec<u8>>,
    database: &str,
    catalog: &mut Catalog,
    profile: &ServerProfile,
) -> Vec<Draft> {
    let texts = [Text::new("-e", sql)];
    let drafter = Drafter { texts: &texts, way: Direction::Up, database: Some(database), profile };
    drafter.draft(catalog, &Apart::new()).unwrap().statements
}
