//! Decides which row checks wait until the run reaches their statement, because today's rows do not show what earlier statements
//! of the migration write.

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::Lost;
use crate::ddl::ast::Kind;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analysis, StatementRole, side_effect};
use crate::sql::tokens;

/// Moves row checks from planning to the run: those on tables that earlier statements write, and those that today's rows cannot
/// answer.
pub(crate) fn defer_row_checks(analyses: &mut [Analysis], facts: &BTreeMap<TableName, TableFacts>) {
    let mut written = Written::default();
    for analysis in analyses {
        if analysis.is_valid_change() {
            let met = &mut analysis.data.rows_met;
            let is_written = met.reads.iter().any(|table| written.may_include(table, facts));
            if is_written && !written.leaves_alone(&met.reads, &met.redefined) {
                met.today = None;
            }
            let mut late = if is_written { met.questions.clone() } else { Vec::new() };
            analysis.data.data_checks.retain(|check| {
                let then = met.questions.iter().filter(|then| then.what == check.what);
                if is_written {
                    // A check that the run cannot make either is kept, so that it still blocks the plan.
                    return check.blind.is_some() && then.count() == 0;
                }
                let count = late.len();
                late.extend(then.filter(|_| check.blind.is_some()).cloned());
                late.len() == count
            });
            for check in late {
                if !analysis.data.late_checks.contains(&check) {
                    analysis.data.late_checks.push(check);
                }
            }
        }
        written.follow(analysis, facts);
    }
}

/// The tables whose rows the statements so far may have changed.
#[derive(Default)]
struct Written {
    /// The qualified table names, in lower case.
    tables: BTreeSet<String>,
    /// The tables that were written by anything but an UPDATE.
    not_only_updated: BTreeSet<String>,
    /// Every identifier in the UPDATEs, in lower case: a superset of the columns that they set.
    updated_names: BTreeSet<String>,
    /// Something has run that may write anywhere: a trigger, a routine, a view.
    any: bool,
    /// A write may have cascaded to an unknown table, and from there to any table that has a foreign key.
    any_child: bool,
    /// Tables that the migration has given a trigger, a foreign key or another name, and its views. Today's facts do not show
    /// where a write to one of them leads.
    rewired: BTreeSet<String>,
}

fn key(table: &TableName) -> String {
    table.to_string().to_lowercase()
}

impl Written {
    fn may_include(&self, table: &TableName, facts: &BTreeMap<TableName, TableFacts>) -> bool {
        let is_child = facts.get(table).is_none_or(|facts| !facts.refers_to.is_empty());
        self.any || self.any_child && is_child || self.tables.contains(&key(table))
    }

    /// Whether only UPDATEs of other columns have written these tables. Today's values then show which method can convert them.
    fn leaves_alone(&self, tables: &[TableName], columns: &[String]) -> bool {
        !self.any
            && !tables.iter().any(|table| self.not_only_updated.contains(&key(table)))
            && !columns.iter().any(|column| self.updated_names.contains(column))
    }

    fn follow(&mut self, analysis: &Analysis, facts: &BTreeMap<TableName, TableFacts>) {
        match analysis.role {
            StatementRole::Rows => {
                // A statement that could not be parsed has no table names, and may write anywhere.
                self.any |= analysis.effect.names.is_empty()
                    || analysis.effect.kind == Kind::Call
                    || may_call_function(analysis);
                // Do not tokenize an INSERT that lists its rows: it may be a whole dump, and is no UPDATE.
                let sql = if analysis.backfill.lists { "" } else { &analysis.source.sql };
                let words = tokens(sql, analysis.dialect);
                let is_update = words.first().is_some_and(|verb| verb.is_word(sql, "UPDATE"));
                let names = words.iter().filter(|word| is_update && word.is_name());
                self.updated_names.extend(names.map(|name| name.unquoted(sql, analysis.dialect).to_lowercase()));
                for table in &analysis.effect.names {
                    self.write(table, is_update, facts);
                }
            }
            StatementRole::Session => self.any |= may_call_function(analysis),
            StatementRole::Change => self.follow_ddl(analysis),
            _ => {}
        }
    }

    fn follow_ddl(&mut self, analysis: &Analysis) {
        let names = || analysis.effect.names.iter().map(key);
        let loses_rows = analysis.judgement.destroys.iter().any(|loss| {
            matches!(
                loss.lost,
                Lost::Rows | Lost::Partitions { .. } | Lost::Misfits | Lost::Values { .. } | Lost::Unknown
            )
        });
        // Rows go with a table to its new name.
        let moves =
            analysis.effect.names.len() > 1 && matches!(analysis.effect.kind, Kind::RenameTable | Kind::AlterTable);
        if loses_rows
            || analysis.backfill.filled
            || analysis.data.rows_met.converts
            || moves && names().any(|name| self.tables.contains(&name))
        {
            self.tables.extend(names());
            self.not_only_updated.extend(names());
        }
        if moves || matches!(analysis.effect.kind, Kind::CreateTrigger | Kind::CreateView | Kind::AlterView) {
            self.rewired.extend(names());
        }
        if let Some(table) = &analysis.after {
            let parents = table.foreign_keys.iter().filter(|key| key.cascades()).filter_map(|key| {
                let database = key.parent_database.as_ref().or(table.database.as_ref())?;
                Some(TableName::new(database, &key.parent_table))
            });
            self.rewired.extend(parents.map(|parent| key(&parent)));
        }
    }

    /// Records a write to `table`, and to every table that foreign keys may cascade it to.
    fn write(&mut self, table: &TableName, is_update: bool, facts: &BTreeMap<TableName, TableFacts>) {
        self.any |= facts.get(table).is_some_and(|facts| !facts.triggers.is_empty() || facts.kind.contains("VIEW"));
        let (mut reached, mut seen) = (vec![table], BTreeSet::new());
        while let Some(next) = reached.pop() {
            self.any |= self.rewired.contains(&key(next));
            self.tables.insert(key(next));
            self.not_only_updated.extend((!is_update || next != table).then(|| key(next)));
            match facts.get(next) {
                Some(facts) if seen.insert(next) => reached.extend(&facts.referred_by),
                None => self.any_child |= next != table,
                Some(_) => {}
            }
        }
    }
}

/// Whether a statement may call a stored function.
fn may_call_function(analysis: &Analysis) -> bool {
    side_effect(&analysis.source.sql, analysis.dialect).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::plan::analyze::texts::analyzed;

    const DUMP: &str = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b VARCHAR(9)); CREATE TABLE p (id INT PRIMARY KEY); \
        CREATE TABLE watched (id INT PRIMARY KEY); CREATE TABLE other (id INT PRIMARY KEY);";

    /// The number of row checks of the last statement: those made while planning, and those made by the run.
    fn asked(statements: &str) -> (usize, usize) {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump(DUMP, profile.settings.clone());
        let mut analyses = analyzed(statements, "app", &mut catalog, &profile);
        let name = |table: &str| TableName::new("app", table);
        let facts = BTreeMap::from([
            (name("t"), TableFacts { refers_to: vec![name("p")], ..TableFacts::default() }),
            (name("p"), TableFacts { referred_by: vec![name("t")], ..TableFacts::default() }),
            (name("watched"), TableFacts { triggers: vec!["w".to_owned()], ..TableFacts::default() }),
            (name("other"), TableFacts::default()),
        ]);
        defer_row_checks(&mut analyses, &facts);
        let last = analyses.pop().unwrap();
        (last.data.data_checks.len(), last.data.late_checks.len())
    }

    #[test]
    fn rows_that_earlier_statements_may_write_are_asked_by_the_run() {
        for (before, expected) in [
            ("DELETE FROM other", (1, 0)),
            ("CREATE TABLE n LIKE other; DELETE FROM n", (1, 0)),
            ("ALTER TABLE t ADD c INT", (1, 0)),
            ("DELETE FROM t", (0, 1)),
            ("DELETE FROM p", (0, 1)),
            ("DELETE FROM watched", (0, 1)),
            ("UPDATE other SET id = tidy(id)", (0, 1)),
            ("CREATE TRIGGER x AFTER DELETE ON other FOR EACH ROW DELETE FROM t; DELETE FROM other", (0, 1)),
            ("TRUNCATE t", (0, 1)),
            ("ALTER TABLE t MODIFY a DATE", (0, 1)),
            ("CREATE TABLE n LIKE t; INSERT INTO n VALUES (1, 1, 1); RENAME TABLE t TO old, n TO t", (0, 1)),
        ] {
            assert_eq!(asked(&format!("{before}; ALTER TABLE t ADD UNIQUE (a)")), expected, "{before}");
        }
    }

    #[test]
    fn a_parent_that_the_migration_fills_is_asked_by_the_run() {
        let (create, add) =
            ("CREATE TABLE q (id INT PRIMARY KEY)", "ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES q (id)");
        assert_eq!(asked(&format!("{create}; {add}")), (1, 0));
        assert_eq!(asked(&format!("{create}; INSERT INTO q SELECT a FROM t; {add}")), (0, 1));
    }
}
