//! Writes the migration that takes a run back, and names what it cannot take back.

mod old_texts;
mod row_changes;

use std::ops::RangeInclusive;

use old_texts::{Restorations, time_zone_objection};
use row_changes::is_dropped_anyway;

use super::files::planned::{FileState, PlannedFile};
use super::{LeftTable, Method, Plan, PlannedStatement};
use crate::ddl::Lost;
use crate::ddl::ast::{Class, Kind};
use crate::sql::{Dialect, TableName, tokens};

/// The name of a revert's SQL in its plan. A text named `revert` would be read as a down migration.
pub(crate) const REVERT_TEXT_NAME: &str = "inverses";

use crate::plan::redact::{NO_INVERSE_KEPT, must_withhold};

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
    /// The SETs of the time zone that is in force at the end of `sql`.
    zone: Vec<String>,
}

impl Revert {
    /// `applied` are the statements of `plan` that have run, in order. `swapped_back` are the numbers of those whose old table
    /// comes back with all its values.
    pub(crate) fn of(plan: &Plan, applied: &[&PlannedStatement], swapped_back: &[usize]) -> Self {
        let (mut revert, mut restorations, dialect) = (Self::default(), Restorations::default(), plan.dialect());
        for (at, statement) in applied.iter().enumerate().rev().filter(|(_, it)| it.touches_cluster()) {
            let earlier = &applied[..at];
            if statement.method() == Method::Rows {
                if !is_dropped_anyway(statement, earlier, dialect) {
                    revert.cannot_undo(statement, "Its row changes stay. Only a down migration can undo them.");
                }
            } else if let Some(texts) = &statement.old_texts {
                restorations.add(texts, dialect);
                for why in texts.iter().filter_map(time_zone_objection) {
                    revert.cannot_undo(statement, &why);
                }
            } else if let Some(rollback) = &statement.rollback {
                if rollback.sql.is_some() && must_withhold(statement) {
                    revert.cannot_undo(statement, NO_INVERSE_KEPT);
                } else if let Some(sql) = &rollback.sql {
                    revert.switch_time_zone(time_zone_sets(statement, dialect));
                    revert.add_inverse(statement, sql, earlier);
                    if !swapped_back.contains(&statement.index) {
                        revert.note_lost_data(statement);
                    }
                } else if !rollback.is_needless() {
                    revert.cannot_undo(statement, &rollback.text);
                }
            } else if statement.effect.kind.class() == Class::Ddl {
                revert.cannot_undo(statement, "No inverse of it is known.");
            }
            revert.restore(restorations.take_due(earlier));
        }
        revert.restore(restorations.take_rest().collect());
        revert.stays.reverse();
        revert
    }

    /// An event would keep the time zone of the inverse before it.
    fn restore(&mut self, programs: Vec<String>) {
        if !programs.is_empty() {
            self.switch_time_zone(Vec::new());
            self.sql.extend(programs);
        }
    }

    fn cannot_undo(&mut self, statement: &PlannedStatement, why: &str) {
        self.is_incomplete = true;
        self.stays.push((statement.index, why.to_owned()));
    }

    fn note_lost_data(&mut self, statement: &PlannedStatement) {
        for destroyed in statement.destroys.iter().filter(|it| !matches!(it.loss.lost, Lost::OldTable { .. })) {
            self.stays.push((statement.index, format!("What it has destroyed does not come back: {destroyed}")));
        }
    }

    /// A conversion between TIMESTAMP and DATETIME comes out as before only in the same time zone.
    fn switch_time_zone(&mut self, sets: Vec<String>) {
        if sets != self.zone {
            if !self.zone.is_empty() {
                self.sql.push("SET time_zone = DEFAULT".to_owned());
            }
            self.sql.extend_from_slice(&sets);
            self.zone = sets;
        }
    }

    fn add_inverse(&mut self, statement: &PlannedStatement, sql: &str, earlier: &[&PlannedStatement]) {
        // Without foreign key checks a child can be made before its parent, and so is still there when that is dropped.
        let is_child =
            |it: &&PlannedStatement| statement.effect.names.iter().any(|own| it.effect.parents.contains(own));
        let is_unchecked = statement.effect.kind == Kind::CreateTable && earlier.iter().any(is_child);
        if is_unchecked {
            self.sql.push("SET foreign_key_checks = 0".to_owned());
        }
        self.places.push((statement.index, self.sql.len()));
        self.sql.push(sql.to_owned());
        if is_unchecked {
            self.sql.push("SET foreign_key_checks = 1".to_owned());
        }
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
            PlannedFile { file: Some(REVERT_TEXT_NAME.to_owned()), state, applied: None, ..file.clone() }
        };
        has_run.map(record).collect()
    }
}

/// The definitions that the `applied` statements have left, as far as their rehearsal has shown them, each with the
/// number of its last statement.
pub(crate) fn definitions_left_by<'p>(applied: &[&'p PlannedStatement]) -> Vec<(usize, &'p LeftTable)> {
    if applied.iter().any(|it| it.escapes_rehearsal()) {
        return Vec::new();
    }
    let mut found = Vec::new();
    for (at, statement) in applied.iter().enumerate() {
        for left in &statement.rehearsal.leaves {
            // A child's foreign key follows a rename in its parent.
            let concerns = |name: &TableName| *name == left.table || statement.effect.parents.contains(name);
            let mut later =
                applied[at + 1..].iter().filter(|it| it.rows().is_none() && !it.effect.kind.is_of_trigger());
            if !later.any(|it| it.effect.names.iter().any(concerns)) {
                found.push((statement.index, left));
            }
        }
    }
    found
}

/// The migration's SETs that give the time zone in which a statement has run, with those of user variables before them.
fn time_zone_sets(statement: &PlannedStatement, dialect: Dialect) -> Vec<String> {
    let names_it = |sql: &String| {
        tokens(sql, dialect).iter().any(|token| token.text(sql).to_ascii_lowercase().ends_with("time_zone"))
    };
    let all = &statement.source.session;
    match all.iter().rposition(names_it) {
        None => Vec::new(),
        Some(last) if all[last].contains('@') => {
            all[..=last].iter().filter(|sql| sql.contains('@') || names_it(sql)).cloned().collect()
        }
        Some(last) => vec![all[last].clone()],
    }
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
            ("CREATE TABLE u LIKE t; RENAME TABLE t TO x, u TO t, x TO u; DELETE FROM u WHERE a", &[3]),
            (
                "ALTER TABLE t ADD b INT; CREATE TRIGGER g BEFORE UPDATE ON t FOR EACH ROW SET NEW.a = 1; UPDATE t SET b = 1",
                &[3],
            ),
            (
                "ALTER TABLE t ADD b INT; ALTER TABLE t RENAME COLUMN a TO b, RENAME COLUMN b TO a; UPDATE t SET b = 1",
                &[3],
            ),
            ("CREATE TABLE u LIKE t; DELETE FROM u WHERE a", &[]),
            (
                "CREATE TABLE u LIKE t; ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES u (id) ON DELETE CASCADE; DELETE FROM u WHERE a",
                &[3],
            ),
            ("ALTER TABLE t DROP a; DROP TABLE t", &[1, 2]),
            ("CREATE OR REPLACE VIEW v AS SELECT 1; DROP PROCEDURE p", &[1, 2]),
        ] {
            assert_eq!(Vec::from_iter(revert(sql).stays.iter().map(|(index, _)| *index)), expected, "{sql}");
        }
    }

    #[test]
    fn a_zone_from_a_variable_comes_back_with_that_variable() {
        let sql = revert("SET @z = '+02:00'; SET sql_mode = ''; SET time_zone = @z; ALTER TABLE t ADD b INT").sql;
        assert_eq!(sql[..2], ["SET @z = '+02:00'", "SET time_zone = @z"]);
    }
}
