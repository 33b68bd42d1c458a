//! Which statements need no look at the cluster: a new table, and harmless changes of one that is new and still tiny.
//!
//! Such a table has no clients whose locks would hold up TOI, and its definition is known from the statements that made it.

use std::collections::BTreeMap;

use super::facts::{TableFacts, TableName};
use super::{Analyzer, Keeping, Method, Plan, PlannedStatement, Policy, Situation, build};
use crate::ddl::ast::{Body, Kind, Operation, Statement};
use crate::ddl::model::{Catalog, ForeignKey};
use crate::ddl::{ServerProfile, parse};
use crate::migration::{Direction, Text};
use crate::sql::Dialect;

/// The most rows of a "tiny" table, on which DDL is brief enough for TOI without a check of the cluster before each statement.
pub(crate) const TINY_ROWS: u64 = 100;

/// The tables that a migration has created, as its statements have left them.
pub(crate) struct NewTables {
    profile: ServerProfile,
    server_version: String,
    catalog: Catalog,
}

impl NewTables {
    pub(crate) fn new(profile: ServerProfile, server_version: String) -> Self {
        Self { catalog: Catalog::new(profile.settings.clone()), profile, server_version }
    }

    /// Follows a statement that has run, by whatever method.
    pub(crate) fn follow(&mut self, sql: &str, dialect: Dialect, database: Option<&str>) {
        let tree = parse(sql, dialect);
        // CREATE TABLE IF NOT EXISTS may have met a table that is in use.
        if !matches!(&tree.body, Body::CreateTable(create) if create.if_not_exists) {
            self.catalog.apply(&tree, sql, database);
        }
    }

    pub(crate) fn contains(&self, table: &TableName) -> bool {
        self.catalog.table(Some(&table.database), &table.table).table().is_some()
    }

    /// The plan of `sql` if it can be sent unchanged in TOI, assuming a tiny table. `script` is the session's SETs and then `sql`.
    pub(crate) fn plan(
        &self,
        sql: &str,
        script: String,
        dialect: Dialect,
        database: Option<&str>,
        policy: &Policy,
    ) -> Option<Plan> {
        let tree = parse(sql, dialect);
        if !self.is_harmless(&tree, sql, database) {
            return None;
        }
        let name = tree.objects.first()?;
        let tiny = TableFacts { rows: Some(TINY_ROWS), data_bytes: Some(TINY_ROWS << 10), ..TableFacts::default() };
        let sizes = BTreeMap::from([(TableName::new(name.database_or(database)?, &name.name.value), tiny)]);
        let situation = Situation { sizes: &sizes, ..Situation::new(&self.server_version, policy, "") };
        let texts = [Text::new(Text::OF_A_TOOL, script)];
        let analyzer =
            Analyzer { texts: &texts, way: Direction::Up, database, profile: &self.profile, programs: &[], made: None };
        let analyses =
            analyzer.analyze_with_rewrites(&mut self.catalog.clone(), &situation, &Keeping::default()).ok()?;
        let plan = build(analyses.statements, &situation);
        let is_as_written = |statement: &PlannedStatement| {
            // The plan puts SET STATEMENT before one whose settings the other nodes would not get.
            let is_alone = parse(&statement.execute, dialect).set_statement.is_empty();
            statement.method() == Method::Toi
                && statement.destroys.is_empty()
                && statement.source.written.is_none()
                && is_alone
        };
        let (last, settings) = plan.statements.split_last()?;
        (plan.passes.len() == 1 && is_as_written(last) && settings.iter().all(|it| it.method() != Method::Refuse))
            .then_some(plan)
    }

    /// Whether a statement touches only new InnoDB tables, and could not be applied twice.
    fn is_harmless(&self, tree: &Statement, sql: &str, database: Option<&str>) -> bool {
        let is_listed = only_creates_or_adds(tree);
        let mut catalog = self.catalog.clone();
        let once = catalog.apply(tree, sql, database);
        let Some(table) = once.after.filter(|table| is_listed && once.problems.is_empty() && table.is_fully_known())
        else {
            return false;
        };
        let is_new = |key: &ForeignKey| {
            catalog
                .table(key.parent_database.as_deref().or(table.database.as_deref()), &key.parent_table)
                .table()
                .is_some_and(|parent| parent.is_fully_known())
        };
        let has_new_parents = table.foreign_keys.iter().all(is_new);
        // After a kill it is unknown whether the statement has run, so the second start sends it again.
        let twice = catalog.apply(tree, sql, database);
        let is_repeatable =
            !twice.problems.is_empty() || twice.after.is_some_and(|again| again.same_definition(&table));
        table.is_innodb() && has_new_parents && is_repeatable
    }
}

/// Whether a statement creates an empty table, or removes nothing from its table.
pub(super) fn only_creates_or_adds(tree: &Statement) -> bool {
    match &tree.body {
        Body::CreateTable(create) => !(create.or_replace || create.if_not_exists) && create.source.is_none(),
        Body::AlterTable(alter) => !alter.ignore && alter.operations().all(only_adds_or_redefines),
        _ => tree.kind == Kind::CreateIndex,
    }
}

fn only_adds_or_redefines(operation: &Operation) -> bool {
    use Operation as O;
    matches!(
        operation,
        O::AddColumn { .. }
            | O::AddKey(_)
            | O::AddForeignKey(_)
            | O::AddCheck(_)
            | O::ModifyColumn { .. }
            | O::SetDefault { .. }
            | O::DropDefault { .. }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_harmless_changes_of_new_tables_go_without_a_look() {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let (dialect, mut tables) = (profile.settings.dialect, NewTables::new(profile, "10.11.19".to_owned()));
        tables.follow("CREATE TABLE n (id INT PRIMARY KEY, a INT)", dialect, Some("d"));
        tables.follow("CREATE TABLE IF NOT EXISTS maybe (id INT PRIMARY KEY)", dialect, Some("d"));
        for (sql, goes) in [
            ("CREATE TABLE t (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES n (id))", true),
            ("ALTER TABLE n ADD b INT, ADD UNIQUE KEY u (a)", true),
            ("ALTER TABLE n MODIFY a BIGINT", true),
            ("CREATE INDEX i ON n (a)", true),
            ("CREATE TABLE t (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES in_use (id))", false),
            ("CREATE TABLE t (id INT PRIMARY KEY) ENGINE=MyISAM", false),
            ("CREATE TABLE t AS SELECT * FROM in_use", false),
            ("CREATE OR REPLACE TABLE t (id INT PRIMARY KEY)", false),
            ("ALTER TABLE n ADD a INT", false),
            ("ALTER TABLE n COMMENT 'not on the list'", false),
            ("ALTER TABLE in_use ADD b INT", false),
            ("ALTER TABLE maybe ADD b INT", false),
            ("ALTER TABLE n DROP a", false),
            ("ALTER TABLE n ADD KEY (a)", false),
            ("ALTER TABLE n ADD token CHAR(36) DEFAULT UUID()", false),
        ] {
            assert_eq!(
                tables.plan(sql, sql.to_owned(), dialect, Some("d"), &Policy::default()).is_some(),
                goes,
                "{sql}"
            );
        }
    }
}
