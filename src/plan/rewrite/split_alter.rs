//! Splits an ALTER TABLE for which the policy has no method into statements that each have one.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use super::deterministic::ends_alike;
use crate::consent::{Consent, Risk};
use crate::ddl::Preparation;
use crate::ddl::model::Catalog;
use crate::migration::Unreadable;
use crate::plan::analyze::analysis::Replacements;
use crate::plan::{
    Analyses, Analysis, Analyzer, Method, Override, PartOf, PlannedStatement, Situation, StatementRole, Strategy, build,
};
use crate::reason_code::ReasonCode;

impl Analyzer<'_> {
    /// Splits the statements of `whole` that exceed `max_stall`, where each part then has a method. Returns the new analyses and
    /// the catalog that they leave. `kept` has the replacements so far; the two catalogs are those before and after `whole`.
    pub(crate) fn split(
        &self,
        whole: &Analyses,
        (fresh, catalog): (&Catalog, &Catalog),
        situation: &Situation<'_>,
        kept: &Replacements,
    ) -> Result<Option<(Analyses, Catalog)>, Unreadable> {
        if situation.wanted != Override::Auto || !situation.policy.allows(Strategy::Split) {
            return Ok(None);
        }
        // Assume that the guards may reject writes. Whether the application is affected is checked later, for each part. No other
        // answer counts, because a split that needs one could take the place of a method that needs none.
        let mut consent = Consent::NONE;
        consent.add_for_all(Risk::WritesRejected);
        let situation = &Situation { consent: Some(&consent), ..*situation };
        let mut replacements = kept.clone();
        replacements.extend(cheaper_splits(&whole.statements, situation));
        // The statements for which splitting has failed, and which stay as they were written.
        let mut given_up = BTreeSet::new();
        // Restores a statement to its form before the split, and returns whether that changed anything.
        let as_it_was = |replacements: &mut Replacements, written: usize| match kept.get(&written) {
            Some(texts) => replacements.insert(written, texts.clone()).as_ref() != Some(texts),
            None => replacements.remove(&written).is_some(),
        };
        let as_written = LazyCell::new(|| build(whole.statements.clone(), situation).statements);
        let is_one_copy = |written: usize| {
            let mut all = whole.statements.iter().zip(as_written.iter());
            all.any(|(analysis, planned)| {
                analysis.part_of.written == written && planned.method() == Method::ShadowTable
            })
        };
        for _ in 0..MAX_ANALYSIS_ROUNDS {
            let mut after = fresh.clone();
            let parts = self.analyze(&mut after, &replacements)?;
            let plan = build(parts.statements.clone(), situation);
            let mut settled = true;
            // Go backwards, so that splicing in new parts does not shift the positions of earlier ones.
            for (analysis, planned) in parts.statements.iter().zip(&plan.statements).rev() {
                let PartOf { written, number, .. } = analysis.part_of;
                // Parts of which one needs a copy of the table are not worth it where one copy can run the whole statement.
                let is_copied =
                    planned.method() == Method::ShadowTable && !is_changed_together(planned) && is_one_copy(written);
                if planned.method() != Method::Refuse && !is_copied
                    || analysis.role != StatementRole::Change
                    || given_up.contains(&written)
                {
                    continue;
                }
                if let Some(Preparation { first, then, last }) = &analysis.methods.preparation
                    && analysis.fits()
                {
                    let texts = replacements.entry(written).or_insert_with(|| vec![analysis.source.sql.clone()]);
                    let prepared = [first.clone(), then.clone()].into_iter().chain(last.clone());
                    texts.splice(number - 1..number, prepared);
                    settled = false;
                } else {
                    given_up.insert(written);
                    settled &= !as_it_was(&mut replacements, written);
                }
            }
            let differs = |analysis: &&Analysis| {
                let PartOf { written, of, .. } = analysis.part_of;
                of > 1 && replacements.get(&written) != kept.get(&written) && !ends_alike(analysis, &after, catalog)
            };
            if let Some(analysis) = parts.statements.iter().find(differs).filter(|_| settled) {
                given_up.insert(analysis.part_of.written);
                as_it_was(&mut replacements, analysis.part_of.written);
            } else if settled {
                return Ok(Some((parts, after)));
            }
        }
        Ok(None)
    }
}

fn is_changed_together(statement: &PlannedStatement) -> bool {
    statement.is_decided_by(ReasonCode::ChangedTogether)
}

/// The most rounds of analysis. Splitting, preparing the parts and giving up each take their own.
const MAX_ANALYSIS_ROUNDS: usize = 8;

/// The split versions of the statements that cannot run in TOI as written, and are cheaper in parts.
fn cheaper_splits(analyses: &[Analysis], situation: &Situation<'_>) -> Replacements {
    let plan = build(analyses.to_vec(), situation);
    let expensive = analyses.iter().zip(plan.statements).filter(|(analysis, planned)| {
        planned.method() != Method::Toi && analysis.part_of.of == 1 && !is_changed_together(planned)
    });
    let parts = expensive.filter_map(|(analysis, planned)| Some((analysis.part_of.written, planned.split?)));
    parts.map(|(written, split)| (written, split.statements.into_iter().map(|part| part.sql).collect())).collect()
}

#[cfg(test)]
mod tests {
    use crate::ddl::model::HiddenDocId;
    use std::collections::BTreeMap;

    use super::*;
    use crate::ddl::ServerProfile;
    use crate::migration::{Direction, Text};
    use crate::plan::facts::{TableFacts, TableName};
    use crate::plan::{Keeping, Policy, Rolling};

    const TABLE: &str = "CREATE TABLE `t` (`id` int(11) NOT NULL, `a` int(11) DEFAULT NULL, `u` int(11) DEFAULT NULL, PRIMARY KEY \
                         (`id`), KEY `ka` (`a`)) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;";

    /// What a statement becomes on a large table.
    fn taken_apart(clauses: &str) -> Vec<String> {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump(
            &format!("CREATE DATABASE d; USE d; CREATE TABLE p (id INT PRIMARY KEY); {TABLE}"),
            profile.settings.clone(),
        );
        // An old table: what a statement leaves is compared without the format in which rows are kept.
        catalog.set_history("d", "t", HiddenDocId::Gone, Some("Compact"));
        let gigabytes = Some(4_000_000_000);
        let facts = TableFacts {
            rows: Some(20_000_000),
            data_bytes: gigabytes,
            index_bytes: gigabytes,
            ..TableFacts::default()
        };
        let sizes = BTreeMap::from([(TableName::new("d", "t"), facts)]);
        // A shadow table needs no parts.
        let policy = Policy { forbid: vec![crate::plan::Strategy::ShadowTable], ..Policy::default() };
        let situation = Situation {
            rolling: Rolling::Nodes(3),
            sizes: &sizes,
            ..Situation::new("10.11.19-MariaDB", &policy, "galera_schema")
        };
        let texts = [Text::new("-e", format!("ALTER TABLE t {clauses}"))];
        let analyzer = Analyzer {
            texts: &texts,
            way: Direction::Up,
            database: Some("d"),
            profile: &profile,
            programs: &[],
            made: None,
        };
        let analyses = analyzer.analyze_with_rewrites(&mut catalog, &situation, &Keeping::default());
        let analyses = analyses.unwrap();
        analyses.statements.into_iter().map(|analysis| analysis.source.sql).collect()
    }

    #[test]
    fn a_statement_without_a_way_gets_one_in_parts() {
        let key = |column: &str| format!("ALTER TABLE `d`.`t` ADD KEY `galera_schema_guard_1` (`{column}`)");
        let gone = "ALTER TABLE `d`.`t` DROP KEY `galera_schema_guard_1`".to_owned();
        let unchecked = "SET STATEMENT foreign_key_checks=0 FOR ALTER TABLE `d`.`t`";
        for (clauses, expected) in [
            ("ADD COLUMN n INT", vec!["ALTER TABLE t ADD COLUMN n INT".to_owned()]),
            (
                "ADD COLUMN n INT, ADD KEY kn (n)",
                vec!["ALTER TABLE t ADD COLUMN n INT".to_owned(), "ALTER TABLE t ADD KEY kn (n)".to_owned()],
            ),
            ("ADD UNIQUE ua (a)", vec!["ALTER TABLE t ADD UNIQUE ua (a)".to_owned()]),
            ("ADD UNIQUE uu (u)", vec![key("u"), "ALTER TABLE t ADD UNIQUE uu (u)".to_owned(), gone]),
            (
                "ADD CONSTRAINT f FOREIGN KEY (u) REFERENCES p (id)",
                vec![
                    key("u"),
                    "ALTER TABLE t DROP KEY `galera_schema_guard_1`, ADD CONSTRAINT f FOREIGN KEY (u) REFERENCES p (id)".to_owned(),
                ],
            ),
            (
                "MODIFY u INT NOT NULL DEFAULT 5",
                vec![
                    "ALTER TABLE `d`.`t` ALTER COLUMN `u` SET DEFAULT 5".to_owned(),
                    "ALTER TABLE t MODIFY u INT NOT NULL DEFAULT 5".to_owned(),
                ],
            ),
            (
                "CHANGE u uu BIGINT",
                vec![
                    "ALTER TABLE `d`.`t` RENAME COLUMN `u` TO `uu`".to_owned(),
                    "ALTER TABLE t CHANGE `uu` uu BIGINT".to_owned(),
                ],
            ),
            (
                "ADD COLUMN n INT NULL, ADD CONSTRAINT f FOREIGN KEY (n) REFERENCES p (id)",
                vec![
                    "ALTER TABLE `d`.`t` ADD COLUMN n INT NULL".to_owned(),
                    key("n"),
                    format!("{unchecked} ADD CONSTRAINT `galera_schema_guard_1` FOREIGN KEY (`n`) REFERENCES `p` (`id`)"),
                    format!(
                        "{unchecked} DROP FOREIGN KEY `galera_schema_guard_1`, DROP KEY `galera_schema_guard_1`, ADD CONSTRAINT f \
                         FOREIGN KEY (n) REFERENCES p (id)"
                    ),
                ],
            ),
            // Nothing helps, and it is reported as it was written.
            ("MODIFY u VARCHAR(20)", vec!["ALTER TABLE t MODIFY u VARCHAR(20)".to_owned()]),
        ] {
            assert_eq!(taken_apart(clauses), expected, "{clauses}");
        }
    }
}
