//! Tables whose rows Galera does not replicate. A write to one stays on its node, so the nodes may hold different rows.

use std::collections::BTreeSet;

use crate::ddl::ast::{Body, Kind};
use crate::ddl::model::{Catalog, Table, engine_name};
use crate::ddl::{Reason, parse};
use crate::dml::Verb;
use crate::plan::backfill::footprint::{RowFootprint, StoredPrograms};
use crate::plan::facts::{NodeFacts, TableName};
use crate::plan::{Analysis, StatementRole};
use crate::reason_code::ReasonCode;
use crate::usage::{Program, Reading, Uses, lower, uses};

/// Engines with which all nodes see the same rows: replicated ones, none at all, or those of another server.
const CONSISTENT_ENGINES: &[&str] = &["InnoDB", "BLACKHOLE", "SEQUENCE", "FEDERATED", "SPIDER", "S3"];

/// Longer statements are not searched for calls: they are the INSERTs of a dump, which call nothing.
const MAX_SEARCHED_SQL_BYTES: usize = 100_000;

/// Whether each node keeps rows of its own in a table of this engine.
pub(crate) fn is_unreplicated(engine: &str) -> bool {
    !CONSISTENT_ENGINES.iter().any(|known| known.eq_ignore_ascii_case(engine))
}

/// The schema as the statements so far leave it.
pub(crate) struct SchemaSoFar {
    catalog: Catalog,
    programs: StoredPrograms,
}

impl SchemaSoFar {
    /// `programs` are the views, triggers and routines of today, where they matter.
    pub(crate) fn new(before: &Catalog, programs: &[Program]) -> Self {
        Self { catalog: before.clone(), programs: StoredPrograms::new(programs) }
    }

    /// Applies a statement's changes to the tables and stored programs.
    pub(crate) fn follow(&mut self, analysis: &Analysis) {
        if analysis.role != StatementRole::Change
            && !matches!(analysis.effect.kind, Kind::CreateTable | Kind::DropTable)
        {
            return;
        }
        let (tree, database) = (parse(&analysis.source.sql, analysis.dialect), analysis.source.database.as_deref());
        self.catalog.apply(&tree, &analysis.source.sql, database);
        // Prefer the analysis's definition of the table, because it took the session's settings into account.
        analysis.after.iter().for_each(|after| self.catalog.insert(after.clone()));
        self.programs.follow(&tree, &analysis.source.sql, database, analysis.dialect);
    }

    /// The current definition of a table, if the migration names it.
    pub(crate) fn table(&self, name: &TableName) -> Option<&Table> {
        self.catalog.table(Some(&name.database), &name.table).table().map(AsRef::as_ref)
    }

    /// The tables that a change of rows writes to: by itself, and through views, triggers and routines.
    pub(crate) fn written_by(&self, analysis: &Analysis) -> BTreeSet<TableName> {
        let mut found: BTreeSet<TableName> = analysis.effect.names.iter().cloned().collect();
        let database = analysis.source.database.as_deref();
        let reading = Reading { dialect: analysis.dialect, database, known: &self.catalog };
        let mut all = if analysis.source.sql.len() > MAX_SEARCHED_SQL_BYTES {
            Uses::default()
        } else {
            uses(&analysis.source.sql, &reading)
        };
        if all.written.is_empty() {
            all.written.extend(analysis.effect.names.iter().map(|name| (lower(name), Verb::Insert)));
        }
        let all = RowFootprint::of(all, &self.programs, &self.catalog).uses;
        let direct: BTreeSet<TableName> = found.iter().map(lower).collect();
        found.extend(all.written.into_iter().map(|(table, _)| table).filter(|table| !direct.contains(table)));
        found
    }

    /// The engine of the table that CREATE TABLE .. SELECT fills; `None` for other statements.
    pub(crate) fn filled_engine(&self, analysis: &Analysis) -> Option<String> {
        let tree = analysis.backfill.filled.then(|| parse(&analysis.source.sql, analysis.dialect))?;
        let Body::CreateTable(create) = &tree.body else { return None };
        let written = create.options.iter().rfind(|option| option.name == "engine").map(|option| option.value.as_str());
        let set = tree.set_statement.iter().rfind(|one| one.name.ends_with("storage_engine"));
        let set = set.map(|one| one.value.of(&analysis.source.sql).trim().trim_matches(['\'', '"']));
        let engine = written.or(set).map_or_else(|| self.catalog.settings.engine.clone(), engine_name);
        (!create.temporary).then_some(engine)
    }
}

/// Whether a node sends the writes to tables of this engine to the others, as statements.
pub(crate) fn replicates_by_text(engine: &str, server: &NodeFacts) -> bool {
    let mode = format!("REPLICATE_{}", engine.to_ascii_uppercase());
    server.global("wsrep_mode").is_some_and(|modes| modes.split(',').any(|one| one == mode))
        || mode == "REPLICATE_MYISAM" && server.global("wsrep_replicate_myisam") == Some("ON")
}

/// Why no rows may be written to a table of such an engine. `server` is any node.
pub(crate) fn not_replicated(table: &TableName, engine: &str, server: &NodeFacts) -> Reason {
    let mode = format!("REPLICATE_{}", engine.to_ascii_uppercase());
    // Measured on 10.11.19: inside a transaction the other nodes run such a statement, and its own node fails with 1180.
    let why = match replicates_by_text(engine, server) {
        true => format!(
            "With wsrep_mode = {mode} each node runs such a write by itself, outside any transaction, so it cannot run \
             exactly once."
        ),
        false => "Galera does not replicate its rows, so only one node would get them.".to_owned(),
    };
    let text = format!(
        "It writes to {table}, whose engine is {engine}. {why} Create the table with ENGINE=InnoDB, or convert it first: ALTER \
         TABLE {} ENGINE=InnoDB.",
        table.quoted()
    );
    Reason::new(ReasonCode::RowsNotReplicated, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::plan::analyze::texts::analyzed;

    /// The tables of other engines than InnoDB that the last statement writes to.
    fn written(sql: &str) -> Vec<String> {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let dump =
            "CREATE DATABASE d; USE d; CREATE TABLE i (a INT PRIMARY KEY); CREATE TABLE m (a INT) ENGINE=MyISAM;";
        let before = Catalog::from_dump(dump, profile.settings.clone());
        let mut analyses = analyzed(sql, "d", &mut before.clone(), &profile);
        let (last, mut schema) = (analyses.pop().unwrap(), SchemaSoFar::new(&before, &[]));
        analyses.iter().for_each(|analysis| schema.follow(analysis));
        let own = |name: &TableName| schema.table(name).is_some_and(|table| is_unreplicated(&table.options.engine));
        schema.written_by(&last).into_iter().filter(own).map(|name| name.table).collect()
    }

    #[test]
    fn a_write_is_followed_to_its_tables() {
        let trigger = "CREATE TRIGGER r AFTER DELETE ON i FOR EACH ROW INSERT INTO m VALUES (OLD.a)";
        for (sql, expected) in [
            ("INSERT INTO m VALUES (1)".to_owned(), &["m"][..]),
            ("INSERT INTO i SELECT a FROM m".to_owned(), &[]),
            ("ALTER TABLE m ENGINE=InnoDB; DELETE FROM m".to_owned(), &[]),
            ("ALTER TABLE i ENGINE=Aria; RENAME TABLE i TO j; DELETE FROM j".to_owned(), &["j"]),
            ("CREATE VIEW v AS SELECT a FROM m; UPDATE v SET a = 1".to_owned(), &["m"]),
            (format!("{trigger}; DELETE FROM i"), &["m"]),
            (format!("{trigger}; UPDATE i SET a = 1"), &[]),
            (format!("{trigger}; DROP TRIGGER r; DELETE FROM i"), &[]),
        ] {
            assert_eq!(written(&sql), expected, "{sql}");
        }
    }
}
