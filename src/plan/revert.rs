//! Writes the migration that takes a run back, and names what it cannot take back.

use std::ops::RangeInclusive;

use super::facts::TableName;
use super::files::planned::{FileState, PlannedFile};
use super::{Destroyed, Method, Plan, PlannedStatement};
use crate::ddl::ast::Class;
use crate::ddl::model::same_name;
use crate::ddl::{Loss, Lost};
use crate::dml::{Verb, change};
use crate::sql::{Dialect, tokens};

/// Accepting this code reverts a run of which something cannot come back.
pub(crate) const PARTIAL_REVERT: &str = "partial-revert";
/// The name of a revert's SQL in its plan. A text named `revert` would be read as a down migration.
pub(crate) const REVERT_TEXT: &str = "inverses";

/// The SQL that undoes a run's applied statements, and what it cannot undo.
#[derive(Debug, Default)]
pub(crate) struct Revert {
    /// The inverses, the last statement's first.
    pub(crate) sql: Vec<String>,
    /// For each statement with an inverse: its number, and the position of the inverse in `sql`.
    places: Vec<(usize, usize)>,
    /// What does not come back: the statement's number, and a sentence.
    pub(crate) stays: Vec<(usize, String)>,
    /// Some statement cannot be undone, so the run's files count as partly applied. Lost data alone does not set this.
    is_incomplete: bool,
}

impl Revert {
    /// `applied` are the statements of `plan` that have run, in order. `swapped_back` are the numbers of those whose old table
    /// comes back with all its values.
    pub(crate) fn of(plan: &Plan, applied: &[&PlannedStatement], swapped_back: &[usize]) -> Self {
        let (mut revert, mut zone) = (Self::default(), None);
        for (at, statement) in applied.iter().enumerate().rev().filter(|(_, it)| it.touches_cluster()) {
            let why = match &statement.rollback {
                _ if statement.method() == Method::Rows => {
                    (!is_dropped_anyway(statement, &applied[..at], plan.dialect()))
                        .then_some("Its row changes stay. Only a down migration can undo them.")
                }
                Some(rollback) if rollback.sql.is_some() => {
                    // A conversion between TIMESTAMP and DATETIME comes out as before only in the same time zone.
                    let own = time_zone(statement, plan.dialect());
                    if std::mem::replace(&mut zone, own) != own {
                        revert.sql.push(own.unwrap_or("SET time_zone = DEFAULT").to_owned());
                    }
                    revert.places.push((statement.index, revert.sql.len()));
                    revert.sql.extend(rollback.sql.clone());
                    let is_gone = |it: &&Destroyed| {
                        !swapped_back.contains(&statement.index) && !matches!(it.loss.lost, Lost::OldTable { .. })
                    };
                    let lost =
                        |destroyed| (statement.index, format!("What it has destroyed does not come back: {destroyed}"));
                    revert.stays.extend(statement.destroys.iter().filter(is_gone).map(lost));
                    None
                }
                Some(rollback) => Some(rollback.text.as_str()).filter(|_| !rollback.is_needless()),
                None => (statement.effect.kind.class() == Class::Ddl).then_some("No inverse of it is known."),
            };
            revert.is_incomplete |= why.is_some();
            revert.stays.extend(why.map(|why| (statement.index, why.to_owned())));
        }
        revert.stays.reverse();
        revert
    }

    pub(crate) fn text(&self) -> String {
        self.sql.join(";\n")
    }

    /// The lines of [`Self::text`] at which the inverses of these neighbouring statements begin.
    pub(crate) fn lines_of(&self, statements: &[usize]) -> Option<RangeInclusive<usize>> {
        let line = |place: usize| 1 + self.sql[..place].iter().map(|sql| 1 + sql.matches('\n').count()).sum::<usize>();
        let lines = self.places.iter().filter(|(index, _)| statements.contains(index)).map(|(_, place)| line(*place));
        Some(lines.clone().min()?..=lines.max()?)
    }

    /// The records that make the run's files pending again. A file of which something stays applied counts as partly applied.
    pub(crate) fn records<'f>(&self, files: impl Iterator<Item = &'f PlannedFile>) -> Vec<PlannedFile> {
        let has_run = files.filter(|file| file.state == FileState::Applied);
        let record = |file: &PlannedFile| {
            let has_beginning = file.applied.as_ref().is_some_and(|earlier| !earlier.is_empty());
            let state = if self.is_incomplete || has_beginning { FileState::Partial } else { FileState::Undone };
            PlannedFile { file: Some(REVERT_TEXT.to_owned()), state, applied: None, ..file.clone() }
        };
        has_run.map(record).collect()
    }
}

/// Whether a row change has written only into tables and columns that the inverses of `earlier` statements drop.
fn is_dropped_anyway(statement: &PlannedStatement, earlier: &[&PlannedStatement], dialect: Dialect) -> bool {
    let Some(change) = change(&statement.source.sql, dialect) else { return false };
    let dropped: Vec<&Loss> =
        earlier.iter().filter_map(|it| it.rollback.as_ref()).flat_map(|it| &it.destroys).collect();
    let is_dropped = |table: &TableName, column: Option<&str>| {
        let is_of_table = |loss: &&&Loss| {
            loss.database.as_ref() == Some(&table.database) && loss.table.as_ref() == Some(&table.table)
        };
        dropped.iter().filter(is_of_table).any(|loss| match &loss.lost {
            Lost::Table { .. } => true,
            Lost::Column { column: added, .. } => column.is_some_and(|column| same_name(column, added)),
            _ => false,
        })
    };
    let sets = change.divisible.ok().filter(|_| change.verb == Verb::Update).map(|divisible| divisible.sets);
    let tables = &statement.effect.names;
    let sets_new_columns = |table| sets.as_ref().is_some_and(|sets| sets.iter().all(|it| is_dropped(table, Some(it))));
    !tables.is_empty() && tables.iter().all(|table| is_dropped(table, None) || sets_new_columns(table))
}

/// The migration's SET of the time zone in which a statement has run.
fn time_zone(statement: &PlannedStatement, dialect: Dialect) -> Option<&str> {
    let names_it = |sql: &&String| {
        tokens(sql, dialect).iter().any(|token| token.text(sql).to_ascii_lowercase().ends_with("time_zone"))
    };
    statement.source.session.iter().rfind(names_it).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::plan::analyze::texts::analyzed;
    use crate::plan::{Policy, Situation, build};

    fn revert(sql: &str) -> Revert {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump("CREATE TABLE d.t (id INT PRIMARY KEY, a INT);", profile.settings.clone());
        let plan =
            build(analyzed(sql, "d", &mut catalog, &profile), &Situation::new("10.11.19", &Policy::default(), "j"));
        Revert::of(&plan, &Vec::from_iter(&plan.statements), &[])
    }

    #[test]
    fn inverses_run_backwards_in_the_time_zone_of_their_statements() {
        let sql = revert("CREATE TABLE u (id INT KEY); SET time_zone = '+02:00'; ALTER TABLE t ADD b INT").sql;
        assert_eq!(
            sql,
            [
                "SET time_zone = '+02:00'",
                "ALTER TABLE `d`.`t` DROP COLUMN `b`",
                "SET time_zone = DEFAULT",
                "DROP TABLE `d`.`u`"
            ]
        );
    }

    #[test]
    fn what_cannot_come_back_is_named() {
        for (sql, expected) in [
            ("ALTER TABLE t ADD b INT; UPDATE t SET b = a; ALTER TABLE t FORCE", &[][..]),
            ("CREATE TABLE u (id INT KEY); INSERT INTO u SELECT id FROM t; ANALYZE TABLE u", &[]),
            ("ALTER TABLE t ADD b INT; UPDATE t SET b = 1, a = 2; DELETE FROM t WHERE b", &[2, 3]),
            ("ALTER TABLE t DROP a; DROP TABLE t", &[1, 2]),
            ("CREATE OR REPLACE VIEW v AS SELECT 1; DROP PROCEDURE p", &[1, 2]),
        ] {
            assert_eq!(Vec::from_iter(revert(sql).stays.iter().map(|(index, _)| *index)), expected, "{sql}");
        }
    }
}
