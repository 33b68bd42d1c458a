//! Rewrites an ALTER TABLE that no method can run into statements that a shadow table can.
//!
//! RENAME TO becomes a statement of its own. A primary key that moves, and the first one of a table without any index, get
//! a helper index, by which the mirror finds a row in both tables.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::cardinality_rank;
use crate::ddl::ast::{AlterTable, Body, Operation};
use crate::ddl::model::{BaseType, Catalog, Column, Key, Table};
use crate::ddl::parse;
use crate::dml::key_kind;
use crate::migration::Unreadable;
use crate::plan::rewrite::merge_replacements;
use crate::plan::{Analyses, Analysis, Analyzer, Keeping, Method, Situation, Strategy, Values, build};
use crate::sql::{TableName, quote_name};

const HELPER_INDEX: &str = "`galera_schema_row_key`";

impl Analyzer<'_> {
    /// The rewritten migration and the schema that it leaves, if fewer of its statements are refused.
    pub(in crate::plan) fn rewrite_for_copy(
        &self,
        analyses: &Analyses,
        before: &Catalog,
        situation: &Situation<'_>,
        kept: &Keeping,
    ) -> Result<Option<(Analyses, Catalog)>, Unreadable> {
        let analyze = |texts| {
            let mut after = before.clone();
            self.analyze(&mut after, &texts).map(|analyses| (analyses, after))
        };
        let mut rewritten = None;
        // In a copy one node numbers the rows, so it needs none of the steps that make all nodes number them alike.
        let planned = LazyCell::new(|| build(analyses.statements.clone(), situation));
        let mut whole = Vec::new();
        for (at, part) in analyses.statements.iter().enumerate() {
            let is_step = part.part_of.of > 1 && !kept.instead.contains_key(&part.part_of.written);
            if is_step && numbers_keyless_rows(part) && planned.statements[at].method() == Method::Refuse {
                whole.push(part.part_of.written);
            }
        }
        if !whole.is_empty() {
            let mut texts = merge_replacements(&analyses.statements, BTreeMap::new());
            texts.retain(|written, _| !whole.contains(written));
            rewritten = Some(analyze(texts)?);
        }
        let so_far = &rewritten.as_ref().map_or(analyses, |(all, _)| all).statements;
        let instead = replacement_statements(so_far, situation);
        if !instead.is_empty() {
            rewritten = Some(analyze(merge_replacements(so_far, instead))?);
        }
        Ok(rewritten.filter(|(all, _)| {
            if !all.statements.iter().all(Analysis::fits) {
                return false;
            }
            let (refused, before) =
                (build(all.statements.clone(), situation).refused().count(), planned.refused().count());
            // Of two refusals, that for a small counter says what to do.
            refused < before || before > 0 && all.statements.iter().any(|it| it.why_ids_overflow(situation).is_some())
        }))
    }
}

fn numbers_keyless_rows(analysis: &Analysis) -> bool {
    let (Some(before), Some(after)) = (&analysis.before, &analysis.after) else { return false };
    before.clustered_key().is_none() && Values { before, after }.new_auto_increment().is_some()
}

/// The statements that run in the place of others, by their numbers.
fn replacement_statements(analyses: &[Analysis], situation: &Situation<'_>) -> BTreeMap<usize, Vec<String>> {
    let mut found = BTreeMap::new();
    let planned = LazyCell::new(|| build(analyses.to_vec(), situation).statements);
    for (at, analysis) in analyses.iter().enumerate() {
        let (Some(before), Some(after)) = (&analysis.before, &analysis.after) else { continue };
        let is_renamed = (&before.database, &before.name) != (&after.database, &after.name);
        let loses_key =
            before.primary_key().is_some_and(|old| after.primary_key().is_none_or(|new| new.parts != old.parts));
        // A key that the statement before has dropped left a helper already.
        let has_helper = found.contains_key(&analysis.index);
        let gains_key = before.clustered_key().is_none() && after.primary_key().is_some() && !has_helper;
        let is_candidate =
            (is_renamed || loses_key || gains_key || numbers_keyless_rows(analysis)) && analysis.is_valid_change();
        if !is_candidate || !situation.policy.allows(Strategy::Split) || planned[at].method() != Method::Refuse {
            continue;
        }
        let Body::AlterTable(alter) = parse(&analysis.source.sql, analysis.dialect).body else { continue };
        let change = Change { analysis, alter: &alter, before, after };
        let texts = match (is_renamed, loses_key) {
            (true, _) => change.split_off_rename(),
            (_, true) => change.with_helper_index(analyses.get(at + 1)),
            _ if numbers_keyless_rows(analysis) => change.with_first_index(),
            _ => change.with_index_on_new_key(),
        };
        found.extend(texts.unwrap_or_default());
    }
    found
}

struct Change<'a> {
    analysis: &'a Analysis,
    alter: &'a AlterTable,
    before: &'a Table,
    after: &'a Table,
}

type Texts = Vec<(usize, Vec<String>)>;

impl Change<'_> {
    fn split_off_rename(&self) -> Option<Texts> {
        let (sql, clauses) = (&self.analysis.source.sql, &self.alter.clauses);
        let span = clauses.iter().find(|it| matches!(it.operation, Operation::RenameTable(_)))?.span.range();
        let (head, tail) = (&sql[..span.start], &sql[span.end..]);
        let others = match tail.trim_start().strip_prefix(',') {
            Some(tail) => format!("{head}{tail}"),
            None => format!("{}{tail}", head.trim_end().strip_suffix(',')?),
        };
        let rename = format!("RENAME TABLE {} TO {}", name_of(self.before), name_of(self.after));
        Some(vec![(self.analysis.index, vec![others, rename])])
    }

    fn with_first_index(&self) -> Option<Texts> {
        // Three such columns fit into any index.
        let can_index = |it: &&Column| {
            let is_ordered = key_kind(&it.data_type).is_some() || it.data_type.base == BaseType::Timestamp;
            is_ordered && it.generated.is_none() && it.data_type.length.is_none_or(|length| length <= 255)
        };
        let kept = Values { before: self.before, after: self.after }.pairs().map(|(old, _)| old);
        let mut columns = Vec::from_iter(kept.filter(can_index));
        columns.sort_by_key(|column| Reverse(cardinality_rank(column)));
        let names = columns.iter().take(3).map(|it| quote_name(&it.name)).reduce(|all, one| format!("{all}, {one}"))?;
        let alter = format!("ALTER TABLE {}", name_of(self.before));
        let (add, drop) =
            (format!("{alter} ADD KEY {HELPER_INDEX} ({names})"), format!("{alter} DROP KEY {HELPER_INDEX}"));
        Some(vec![(self.analysis.index, vec![add, self.analysis.source.sql.clone(), drop])])
    }

    /// The original table gets an index on the columns of its next primary key, by which the copy finds its rows.
    fn with_index_on_new_key(&self) -> Option<Texts> {
        let (head, clauses) = self.analysis.source.sql.split_at(self.alter.clauses.first()?.span.start as usize);
        let columns = columns_in(self.before, self.after.primary_key()?)?;
        let add = format!("ALTER TABLE {} ADD KEY {HELPER_INDEX} ({columns})", name_of(self.before));
        Some(vec![(self.analysis.index, vec![add, format!("{head}DROP KEY {HELPER_INDEX}, {clauses}")])])
    }

    /// `next` may add the new primary key.
    fn with_helper_index(&self, next: Option<&Analysis>) -> Option<Texts> {
        let (index, alter) = (self.analysis.index, format!("ALTER TABLE {}", name_of(self.before)));
        let (head, clauses) = self.analysis.source.sql.split_at(self.alter.clauses.first()?.span.start as usize);
        let drop = format!("DROP KEY {HELPER_INDEX}");
        Some(match (columns_in(self.after, self.before.primary_key()?), self.after.primary_key()) {
            (Some(old), Some(_)) => {
                vec![(
                    index,
                    vec![format!("{head}ADD KEY {HELPER_INDEX} ({old}), {clauses}"), format!("{alter} {drop}")],
                )]
            }
            // The old key's columns go, so the original table needs an index on the new ones.
            (None, Some(_)) => self.with_index_on_new_key()?,
            (old, None) => {
                let next = next.filter(|next| next.effect.names == self.analysis.effect.names)?;
                next.after.as_ref()?.primary_key()?;
                vec![
                    (index, vec![format!("{head}ADD UNIQUE KEY {HELPER_INDEX} ({}), {clauses}", old?)]),
                    (next.index, vec![next.source.sql.clone(), format!("{alter} {drop}")]),
                ]
            }
        })
    }
}

fn name_of(table: &Table) -> String {
    TableName::new(table.database.as_deref().unwrap_or_default(), &table.name).quoted()
}

/// The columns of a key under their names in `table`, if that has them all.
fn columns_in(table: &Table, key: &Key) -> Option<String> {
    let names: Option<Vec<String>> =
        key.parts.iter().map(|part| Some(quote_name(&table.column_by_id(part.column)?.name))).collect();
    Some(names?.join(", "))
}
