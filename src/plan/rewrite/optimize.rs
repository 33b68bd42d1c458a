//! Rewrites an OPTIMIZE TABLE that cannot roll into the ALTER TABLE that InnoDB makes of it, which a copy can run.

use std::collections::BTreeMap;

use super::merge_replacements;
use crate::ddl::ast::{Body, Kind, ObjectName};
use crate::ddl::model::Catalog;
use crate::ddl::parse;
use crate::migration::Unreadable;
use crate::plan::{Analyses, Analysis, Analyzer, Method, Override, PlannedStatement, Situation, build};

impl Analyzer<'_> {
    /// The rewritten migration and the schema that it leaves, if more of its statements can run.
    pub(super) fn optimize_by_copy(
        &self,
        analyses: &[Analysis],
        before: &Catalog,
        situation: &Situation<'_>,
    ) -> Result<Option<(Analyses, Catalog)>, Unreadable> {
        if analyses.iter().all(|it| it.effect.kind != Kind::OptimizeTable) {
            return Ok(None);
        }
        let wants_copy = situation.wanted == Override::ShadowTable;
        let needs_copy = |statement: &PlannedStatement| match statement.method() {
            Method::Refuse => true,
            Method::Rsu => wants_copy || situation.against_roll.is_some(),
            _ => false,
        };
        let planned = build(analyses.to_vec(), situation).statements;
        let stuck = Vec::from_iter(analyses.iter().zip(&planned).filter(|(_, planned)| needs_copy(planned)));
        let instead =
            BTreeMap::from_iter(stuck.iter().filter_map(|(it, _)| Some((it.index, rebuild_statements(it, before)?))));
        if instead.is_empty() {
            return Ok(None);
        }
        let mut after = before.clone();
        let rewritten = self.analyze(&mut after, &merge_replacements(analyses, instead))?;
        let left = build(rewritten.statements.clone(), situation).statements.into_iter().filter(needs_copy).count();
        Ok((left < stuck.len()).then_some((rewritten, after)))
    }
}

/// A statement for each table of an OPTIMIZE TABLE.
fn rebuild_statements(analysis: &Analysis, catalog: &Catalog) -> Option<Vec<String>> {
    let sql = &analysis.source.sql;
    let tree = parse(sql, analysis.dialect);
    let Body::Maintenance(work) = &tree.body else { return None };
    if tree.kind != Kind::OptimizeTable || work.local || !tree.set_statement.is_empty() || !analysis.is_valid_change() {
        return None;
    }
    let rebuild = |name: &ObjectName| {
        let database = name.database_or(analysis.source.database.as_deref());
        match catalog.table(database, &name.name.value).table().is_none_or(|table| table.is_innodb()) {
            true => format!("ALTER TABLE {} FORCE", name.span().of(sql)),
            false => format!("OPTIMIZE TABLE {}", name.span().of(sql)),
        }
    };
    Some(work.tables.iter().map(rebuild).collect())
}
