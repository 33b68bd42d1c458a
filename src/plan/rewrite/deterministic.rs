//! Statements that would leave the nodes with different rows become statements that give all of them the same.

use std::collections::BTreeMap;

use crate::ddl::model::Catalog;
use crate::ddl::{Reason, Verdict};
use crate::migration::Unreadable;
use crate::plan::analyze::analysis::Replacements;
use crate::plan::analyze::temporary_tables;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analyses, Analysis, Analyzer};
use crate::reason_code::ReasonCode;

impl Analyzer<'_> {
    /// Analyzes the texts with the replacements in `instead`, and rewrites the statements that would give the nodes different
    /// rows. Those rewrites are added to `instead`. `sizes` has the present facts of the tables.
    pub(crate) fn analyze_deterministic(
        &self,
        catalog: &mut Catalog,
        sizes: &BTreeMap<TableName, TableFacts>,
        instead: &mut Replacements,
    ) -> Result<Analyses, Unreadable> {
        let fresh = catalog.clone();
        let mut whole = self.analyze(catalog, instead)?;
        let lasting = temporary_tables::temporary_table_replacements(&whole.statements, &fresh);
        if !lasting.is_empty() {
            instead.extend(lasting);
            *catalog = fresh.clone();
            whole = self.analyze(catalog, instead)?;
        }
        let alone = whole.statements.iter().filter(|analysis| analysis.part_of.of == 1 && analysis.fits());
        let alone = alone.filter(|analysis| !runs_triggers(analysis, sizes));
        let found: Replacements = alone
            .filter_map(|analysis| Some((analysis.part_of.written, analysis.methods.deterministic.clone()?.statements)))
            .collect();
        if found.is_empty() {
            return Ok(whole);
        }
        let mut all = instead.clone();
        all.extend(found.clone());
        let mut after = fresh.clone();
        let parts = self.analyze(&mut after, &all)?;
        let fails = |analysis: &&Analysis| {
            let ours = found.contains_key(&analysis.part_of.written);
            // A part that needs the session's own time zone is no failure if it can run in RSU.
            let stays = |why: &Reason| {
                !why.is(ReasonCode::OwnTimeZone) || analysis.methods.rolling.compatibility.verdict == Verdict::Unsafe
            };
            ours && (!analysis.fits()
                || analysis.methods.stays_here.as_ref().is_some_and(stays)
                || !ends_alike(analysis, &after, catalog))
        };
        let failed: Vec<usize> =
            parts.statements.iter().filter(fails).map(|analysis| analysis.part_of.written).collect();
        all.retain(|written, _| !failed.contains(written));
        *instead = all;
        if failed.is_empty() {
            *catalog = after;
            return Ok(parts);
        }
        *catalog = fresh;
        self.analyze(catalog, instead)
    }
}

/// Whether the deterministic rewrite of a statement has an UPDATE that would fire triggers, which ALTER TABLE does not.
pub(crate) fn runs_triggers(analysis: &Analysis, sizes: &BTreeMap<TableName, TableFacts>) -> bool {
    analysis.methods.deterministic.as_ref().is_some_and(|deterministic| deterministic.updates)
        && analysis.has_triggers(sizes)
}

/// Whether a statement's table ends with the same definition after the rewritten `parts` as after the `whole` statement.
pub(crate) fn ends_alike(analysis: &Analysis, parts: &Catalog, whole: &Catalog) -> bool {
    let end = |catalog: &Catalog| {
        let name = analysis.effect.tables.first()?;
        catalog.table(Some(&name.database), &name.table).table().cloned()
    };
    match (end(parts), end(whole)) {
        (Some(parts), Some(whole)) => parts.same_definition(&whole),
        // The definition of a table that a query creates is known only to the server.
        (None, None) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::migration::{Direction, Text};

    /// What runs in the place of an ALTER TABLE.
    fn instead(table: &str, clauses: &str) -> Vec<String> {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let dump = format!(
            "CREATE DATABASE d; USE d; CREATE TABLE t ({table}) ENGINE=InnoDB; CREATE SEQUENCE s INCREMENT BY 0;"
        );
        let mut catalog = Catalog::from_dump(&dump, profile.settings.clone());
        let texts = [Text::new("-e", format!("ALTER TABLE t {clauses}"))];
        let mut apart = Replacements::new();
        let analyzer = Analyzer {
            texts: &texts,
            way: Direction::Up,
            database: Some("d"),
            profile: &profile,
            programs: &[],
            made: None,
        };
        let analyses = analyzer.analyze_deterministic(&mut catalog, &BTreeMap::new(), &mut apart).unwrap();
        assert!(apart.is_empty() || analyses.statements.iter().all(|analysis| analysis.methods.stays_here.is_none()));
        analyses.statements.into_iter().map(|analysis| analysis.source.sql).collect()
    }

    #[test]
    fn what_all_nodes_compute_alike_stays_as_it_is() {
        for clauses in [
            "ADD a DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP",
            "ADD a DATETIME DEFAULT NOW(6)",
            "ADD a DATE DEFAULT (CURRENT_DATE)",
            "ADD a INT DEFAULT (id + 1)",
            "ADD a INT AUTO_INCREMENT UNIQUE",
            "ALTER COLUMN n SET DEFAULT (RAND())",
        ] {
            assert_eq!(
                instead("id INT PRIMARY KEY, n DOUBLE", clauses),
                [format!("ALTER TABLE t {clauses}")],
                "{clauses}"
            );
        }
    }

    #[test]
    fn temporary_tables_last_as_long_as_the_migration() {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump(
            "CREATE DATABASE d; USE d; CREATE TABLE t (id INT PRIMARY KEY);",
            profile.settings.clone(),
        );
        let mut run = |sql: &str| {
            let texts = [Text::new("-e", sql.to_owned())];
            let analyzer = Analyzer {
                texts: &texts,
                way: Direction::Up,
                database: Some("d"),
                profile: &profile,
                programs: &[],
                made: None,
            };
            let analyses =
                analyzer.analyze_deterministic(&mut catalog.clone(), &BTreeMap::new(), &mut Replacements::new());
            let analyses = analyses.unwrap().statements;
            assert!(
                analyses.iter().all(|analysis| analysis.methods.stays_here.is_none() && analysis.fits()),
                "{analyses:#?}"
            );
            catalog.default_database = None;
            analyses.into_iter().map(|analysis| analysis.source.sql).collect::<Vec<_>>()
        };
        assert_eq!(
            run("CREATE TEMPORARY TABLE a ENGINE=MEMORY AS SELECT id FROM t; DROP TEMPORARY TABLE a;"),
            [
                "CREATE TABLE a ENGINE=InnoDB AS SELECT id FROM t LIMIT 0",
                "INSERT INTO a SELECT id FROM t",
                "DROP TABLE a"
            ]
        );
        assert_eq!(
            run("CREATE TEMPORARY TABLE a (id INT); DELETE FROM t WHERE id IN (SELECT id FROM a);"),
            ["CREATE TABLE a (id INT)", "DELETE FROM t WHERE id IN (SELECT id FROM a)", "DROP TABLE IF EXISTS `d`.`a`"]
        );
    }

    #[test]
    fn a_moment_comes_in_whole_seconds_first() {
        assert_eq!(
            instead(
                "id INT PRIMARY KEY",
                "ADD COLUMN made DATETIME(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6) FIRST, ADD b INT"
            ),
            [
                "ALTER TABLE t ADD COLUMN made DATETIME(6) NOT NULL DEFAULT (NOW() + INTERVAL 0 SECOND) ON UPDATE CURRENT_TIMESTAMP(6) FIRST, ADD b INT",
                "ALTER TABLE `d`.`t` MODIFY COLUMN `made` datetime(6) NOT NULL DEFAULT current_timestamp(6) ON UPDATE current_timestamp(6)",
            ]
        );
    }

    #[test]
    fn one_node_computes_what_differs_from_row_to_row() {
        assert_eq!(
            instead(
                "id INT PRIMARY KEY, seen TIMESTAMP NOT NULL DEFAULT NOW() ON UPDATE NOW()",
                "ADD COLUMN u UUID NOT NULL DEFAULT (UUID()), ADD b INT"
            ),
            [
                "ALTER TABLE t ADD COLUMN u UUID NULL DEFAULT (NULL), ADD b INT",
                "ALTER TABLE `d`.`t` MODIFY COLUMN `u` uuid DEFAULT (UUID())",
                "UPDATE `d`.`t` SET `u` = DEFAULT, `seen` = `seen` WHERE `u` IS NULL",
                "ALTER TABLE `d`.`t` MODIFY COLUMN `u` uuid NOT NULL DEFAULT (UUID())",
            ]
        );
    }

    #[test]
    fn a_time_in_the_place_of_null_comes_from_one_node() {
        assert_eq!(
            instead("id INT PRIMARY KEY, at TIMESTAMP(3) NULL", "MODIFY at TIMESTAMP(3) NOT NULL DEFAULT NOW(3)"),
            [
                "UPDATE `d`.`t` SET `at` = CURRENT_TIMESTAMP(3) WHERE `at` IS NULL",
                "ALTER TABLE t MODIFY at TIMESTAMP(3) NOT NULL DEFAULT NOW(3)",
            ]
        );
    }

    #[test]
    fn rows_without_a_key_are_numbered_in_an_order_that_all_nodes_have() {
        assert_eq!(
            instead("n INT, name VARCHAR(20)", "ADD COLUMN id BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY FIRST"),
            [
                "ALTER TABLE `d`.`t` ADD COLUMN `galera_schema_hash` VARBINARY(32) AS (MD5(CONCAT_WS(',', IFNULL(HEX(`name`), '-')))) VIRTUAL INVISIBLE",
                "ALTER TABLE `d`.`t` ADD COLUMN `id` bigint(20) NOT NULL AUTO_INCREMENT FIRST, ADD KEY `galera_schema_order` (`id`), ORDER BY `n`, `galera_schema_hash`",
                "ALTER TABLE t DROP KEY `galera_schema_order`, DROP COLUMN `galera_schema_hash`, ADD PRIMARY KEY (`id`)",
            ]
        );
    }
}
