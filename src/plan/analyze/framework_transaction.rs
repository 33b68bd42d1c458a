//! Gives neighbouring row changes of a file the transaction that they have under its framework.
//!
//! A row change that stands alone between two schema changes needs none, because the next one would commit it anyway. So a backfill
//! of such a file can still run in chunks.

use std::collections::BTreeSet;

use super::autocommit::{assignments, is_autocommit};
use crate::ddl::ast::{Class, Kind};
use crate::migration::{Direction, Runs, SharedTransaction, Text};
use crate::sql::{Dialect, Statement};

pub(in crate::plan) const BEGINS_SQL: &str = "SET autocommit = 0";
pub(in crate::plan) const ENDS_SQL: &str = "SET autocommit = 1";
/// Why the plan has these two statements.
pub(in crate::plan) const WHY_ADDED: &str =
    "The file's framework runs its neighbouring row changes in one transaction.";
pub(in crate::plan) const WHY_NOT_CHUNKED: &str = "its framework runs it in one transaction with the row changes next to it; give it \
    a file of its own, or switch the framework's transaction off for this file";

/// The offsets of the first and the last statements of a text's transactions.
#[derive(Debug, Default)]
pub(in crate::plan) struct Bounds {
    pub(in crate::plan) firsts: BTreeSet<usize>,
    pub(in crate::plan) lasts: BTreeSet<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    ChangesRows,
    ChangesSchema,
    /// The file begins or ends a transaction itself.
    Divides,
    SetsAutocommit,
    Other,
}

fn step_of(sql: &str, dialect: Dialect) -> Step {
    let tree = crate::ddl::parse(sql, dialect);
    match tree.kind.class() {
        Class::Ddl | Class::Admin => Step::ChangesSchema,
        Class::Transaction => Step::Divides,
        Class::Dml if tree.kind != Kind::Do => Step::ChangesRows,
        _ if assignments(&tree).iter().any(is_autocommit) => Step::SetsAutocommit,
        _ => Step::Other,
    }
}

/// The steps of a statement. A CALL or an EXECUTE has those of what it runs.
fn steps_of(text: &Text, statement: &Statement<'_>) -> Vec<Step> {
    let step = |sql| step_of(sql, statement.dialect);
    match text.runs.get(&statement.offset) {
        Some(Runs::Statements(runs)) => runs.iter().filter_map(|run| run.sql.as_deref()).map(step).collect(),
        _ => vec![step(statement.text)],
    }
}

impl Bounds {
    pub(in crate::plan) fn of(text: &Text, way: Direction, dialect: Dialect) -> Self {
        let shared = text.shared_transaction(way, dialect);
        let mut statements = Vec::new();
        if shared != SharedTransaction::None {
            // What cannot be read is reported when the statements are analyzed.
            let _ = text.visit_statements(way, dialect, |statement| {
                statements.push((statement.offset, steps_of(text, statement)));
                Ok(())
            });
        }
        // From its own SET on, the file decides.
        let ends_all = |step: &Step| {
            *step == Step::SetsAutocommit
                || shared == SharedTransaction::UpToFirstChange && *step == Step::ChangesSchema
        };
        let end = statements.iter().position(|(_, steps)| steps.iter().any(ends_all)).unwrap_or(statements.len());
        let ends_one = |steps: &[Step]| steps.iter().any(|step| matches!(step, Step::ChangesSchema | Step::Divides));
        let mut bounds = Self::default();
        for group in statements[..end].split(|(_, steps)| ends_one(steps)) {
            let changes = group.iter().flat_map(|(_, steps)| steps).filter(|step| **step == Step::ChangesRows);
            if let (Some((first, _)), Some((last, _)), 2..) = (group.first(), group.last(), changes.count()) {
                bounds.firsts.insert(*first);
                bounds.lasts.insert(*last);
            }
        }
        bounds
    }
}

#[cfg(test)]
mod tests {
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::migration::{Direction, FileId, Text};
    use crate::plan::{Analyzer, Replacements};

    /// For each `ROW` of a file: a letter that those of one transaction share, or `-` outside of any.
    fn transactions(name: &str, sql: &str, settings: Option<&str>) -> String {
        let sql = sql.replace("ROW", "DELETE FROM t WHERE id = 1").replace("DDL", "ALTER TABLE t COMMENT 'x'");
        let mut text = Text { id: Some(FileId::new(name, sql.as_bytes())), ..Text::new(name, sql) };
        text.reading.script_config = settings.map(str::to_owned);
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump("USE d; CREATE TABLE t (id INT PRIMARY KEY)", profile.settings.clone());
        let texts = &text.into_changesets();
        let analyzer =
            Analyzer { texts, way: Direction::Up, database: Some("d"), profile: &profile, programs: &[], made: None };
        let (mut last, mut letter) = (None, b'a' - 1);
        let analyses = analyzer.analyze(&mut catalog, &Replacements::new()).unwrap().statements;
        let mark = |transaction: Option<usize>| {
            letter += u8::from(transaction.is_some() && std::mem::replace(&mut last, transaction) != transaction);
            transaction.map_or('-', |_| letter.into())
        };
        analyses.iter().filter_map(|it| it.backfill.rows.as_ref()).map(|rows| rows.transaction).map(mark).collect()
    }

    #[test]
    fn row_changes_share_the_transaction_of_their_framework() {
        const CHANGESET: &str = "--liquibase formatted sql\n--changeset a:1";
        for (name, sql, settings, expected) in [
            ("plain.sql", "ROW; ROW;", None, "--"),
            ("V1__x.sql", "ROW; SELECT 1; ROW; DDL; ROW; DDL; ROW; ROW;", None, "aa-bb"),
            ("V1__x.sql", "ROW; ROW; COMMIT; ROW; ROW; SET autocommit = 1; ROW; ROW;", None, "aabb--"),
            ("V1__x.sql", "ROW; ROW;", Some("executeInTransaction=false"), "--"),
            (
                "c.sql",
                &format!("{CHANGESET}\nROW; ROW;\n--changeset a:2\nROW; ROW;\n--changeset a:3\nROW;"),
                None,
                "aabb-",
            ),
            ("c.sql", &format!("{CHANGESET} runInTransaction:false\nROW; ROW;"), None, "--"),
            (
                "1_x.sql",
                "-- migrate:up\nROW; ROW; DDL; ROW; ROW;\n-- migrate:down transaction:false\nROW;",
                None,
                "aa--",
            ),
            ("1_x.sql", "-- migrate:up transaction:false\nROW; ROW;", None, "--"),
            ("1_x.sql", "-- +goose NO TRANSACTION\n-- +goose Up\nROW; ROW;", None, "--"),
            ("1_x.sql", "-- +migrate Up notransaction\nROW; ROW;", None, "--"),
        ] {
            assert_eq!(transactions(name, sql, settings), expected, "{sql}");
        }
    }
}
