//! Statements that run in the place of the user's. Each comes from a list of what is known to leave the same table and rows.
//!
//! **Splits** (`taken-apart`). ADD COLUMN with ADD INDEX rebuilds the table, although neither does so alone. If a statement
//! exceeds `max_stall`, its clauses run as separate statements, provided that they give the same table at less than 0.8 of the
//! cost. These are never split: primary keys, AUTO_INCREMENT, character sets, engines, partitions, periods, versioning, ORDER BY,
//! clauses on the same name, keys that are replaced, a foreign key beside other keys, and statements with their own ALGORITHM,
//! LOCK, IGNORE or ONLINE.
//!
//! **Preparation for a copy.** RENAME TO becomes a statement of its own. If the primary key changes, the table gets the helper
//! index `galera_schema_row_key` for the time of the copy.
//!
//! **Preparation for guards.** A new DEFAULT, a rename or a helper key may run before a roll. The key, `galera_schema_guard_1`,
//! is dropped at the end.
//!
//! **Values that each node would compute for itself.** In plain TOI these leave different rows on each node:
//!
//! | clause | sent instead |
//! |---|---|
//! | `DEFAULT (UUID())`, `(RAND())`, `(CURRENT_USER())`, `NEXT VALUE FOR s` | a nullable column, the default, a backfill, NOT NULL |
//! | `DEFAULT CURRENT_TIMESTAMP(6)` | the column with whole seconds, then the default |
//! | `AUTO_INCREMENT` on a table without a primary key | numbers in the order of all columns, then the key |
//! | `TIMESTAMP NULL` to `NOT NULL` | a backfill, then the statement |
//!
//! The backfill keeps `ON UPDATE` columns unchanged. It would fire triggers, so a table with triggers takes a shadow table, or is
//! refused (`rows-differ`).
//!
//! **A foreign key's implicit index** is dropped when you add an index that can serve the key, as with plain statements. A plan
//! with `--read-only` cannot recognise such an index. For a new column with a foreign key, the index is built twice.
//!
//! An index on a new virtual column is sent as a second statement, because rows from nodes without the column would corrupt it.

pub(crate) mod constant_functions;
pub(crate) mod create_select;
mod defaults_first;
pub(crate) mod deterministic;
mod filled_aside;
pub(crate) mod keep_dropped;
mod optimize;
pub(crate) mod split_alter;

use std::collections::BTreeMap;

use super::{Analyses, Analysis, Analyzer, Keeping, Replacements, Situation};
use crate::ddl::model::Catalog;
use crate::migration::Unreadable;

impl Analyzer<'_> {
    /// Analyzes the texts with all rewrites, in this order: drops are kept, values become deterministic, statements that are
    /// too expensive are split or made fit for a copy, and clients are spared a half-made column or table.
    /// The statements are applied to `catalog`. `situation` is what is known before the row checks.
    pub(crate) fn analyze_with_rewrites(
        &self,
        catalog: &mut Catalog,
        situation: &Situation<'_>,
        kept: &Keeping,
    ) -> Result<Analyses, Unreadable> {
        let before = catalog.clone();
        let mut replacements = kept.instead.clone();
        let mut analyses = self.analyze_deterministic(catalog, situation.sizes, &mut replacements)?;
        if let Some(split) = self.split(&analyses, (&before, catalog), situation, &replacements)? {
            (analyses, *catalog) = split;
        }
        if let Some(copied) = self.rewrite_for_copy(&analyses, &before, situation, kept)? {
            (analyses, *catalog) = copied;
        }
        if let Some(copied) = self.optimize_by_copy(&analyses.statements, &before, situation)? {
            (analyses, *catalog) = copied;
        }
        let mut instead = defaults_first::replacement_statements(&analyses.statements, situation);
        instead.extend(filled_aside::replacement_statements(&analyses.statements, &before));
        if !instead.is_empty() {
            let mut after = before;
            let rewritten = self.analyze(&mut after, &merge_replacements(&analyses.statements, instead))?;
            if rewritten.statements.iter().all(Analysis::fits) {
                (analyses, *catalog) = (rewritten, after);
            }
        }
        kept.explain(&mut analyses.statements);
        Ok(analyses)
    }

    /// As [`Self::analyze_with_rewrites`], without a cluster. Only sizes show whether splitting a statement pays.
    pub(crate) fn analyze_offline(
        &self,
        catalog: &mut Catalog,
        situation: &Situation<'_>,
        mut kept: Keeping,
    ) -> Result<Analyses, Unreadable> {
        if !situation.sizes.is_empty() {
            return self.analyze_with_rewrites(catalog, situation, &kept);
        }
        let mut analyses = self.analyze_deterministic(catalog, situation.sizes, &mut kept.instead)?;
        kept.explain(&mut analyses.statements);
        Ok(analyses)
    }
}

/// The texts of all analyses, where `instead` has others for some of them by their numbers in the plan.
pub(super) fn merge_replacements(analyses: &[Analysis], mut instead: BTreeMap<usize, Vec<String>>) -> Replacements {
    let mut all = Replacements::new();
    for analysis in analyses {
        let texts = instead.remove(&analysis.index).unwrap_or_else(|| vec![analysis.source.sql.clone()]);
        all.entry(analysis.part_of.written).or_default().extend(texts);
    }
    all
}
