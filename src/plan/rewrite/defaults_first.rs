//! A column that becomes NOT NULL through a shadow table gets its new default first.
//!
//! An INSERT that leaves the column out is valid before the change and after it. In between it would store NULL, which the
//! mirror must reject: a trigger cannot tell it from an INSERT that says NULL.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use crate::ddl::model::ColumnDefault;
use crate::plan::{Analysis, Method, Situation, Strategy, build};
use crate::sql::quote_name;

/// The statements that run in the place of the first one of each such swap, by its number.
pub(super) fn replacement_statements(analyses: &[Analysis], situation: &Situation<'_>) -> BTreeMap<usize, Vec<String>> {
    let mut found: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    if !situation.policy.allows(Strategy::Split) || !situation.swaps_back.is_empty() {
        return found;
    }
    let planned = LazyCell::new(|| build(analyses.to_vec(), situation).statements);
    for (at, analysis) in analyses.iter().enumerate() {
        if let Some(sql) = set_defaults(analysis)
            && planned[at].method() == Method::ShadowTable
            && let Some(first) = planned[..=at].iter().rfind(|statement| !statement.shadow_tables().is_empty())
        {
            found.entry(first.index).or_insert_with(|| vec![first.source.sql.clone()]).insert(0, sql);
        }
    }
    found
}

fn set_defaults(analysis: &Analysis) -> Option<String> {
    let step = analysis.methods.alter_step.as_ref()?.as_ref().ok()?;
    let mut clauses = Vec::new();
    for (old, new) in step.values().pairs() {
        if old.default != ColumnDefault::Null || old.generated.is_some() || new.nullable {
            continue;
        }
        let value = match &new.default {
            ColumnDefault::Literal(text) => text.clone(),
            ColumnDefault::Expression { text, .. } => format!("({text})"),
            ColumnDefault::Now => format!("CURRENT_TIMESTAMP({})", old.data_type.decimals.unwrap_or(0)),
            ColumnDefault::None | ColumnDefault::Null => continue,
        };
        clauses.push(format!("ALTER COLUMN {} SET DEFAULT {value}", quote_name(&old.name)));
    }
    (!clauses.is_empty()).then(|| format!("ALTER TABLE {} {}", step.table.quoted(), clauses.join(", ")))
}
