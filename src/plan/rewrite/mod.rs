//! Statements that run in the place of the user's. Each comes from a list of what is known to leave the same table and rows.

pub(crate) mod constant_functions;
pub(crate) mod create_select;
pub(crate) mod deterministic;
pub(crate) mod keep_dropped;
pub(crate) mod split_alter;

use super::{Analyses, Analyzer, Keeping, Situation};
use crate::ddl::model::Catalog;
use crate::migration::Unreadable;

impl Analyzer<'_> {
    /// Analyzes the texts with all rewrites, in this order: drops are kept, values become deterministic, and statements that are
    /// too expensive are split. The statements are applied to `catalog`. `situation` is what is known before the row checks.
    pub(crate) fn rewritten(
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
        kept.explain(&mut analyses.statements);
        Ok(analyses)
    }
}
