//! Rewrites DROP COLUMN and DROP TABLE, where possible, into statements that keep the data for `restore`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use crate::ddl::ast::{Body, Kind, ObjectName, Operation, Statement};
use crate::ddl::model::{Applied, Catalog, Column, Table};
use crate::ddl::{
    KEPT_PREFIX, Kept, Lost, Reason, Term, keep_column, keep_table, key_and_check_clauses, moment, parse,
};
use crate::plan::analyze::analysis::Replacements;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analysis, Keeps};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, quote_name, spliced};
use crate::text::shell_word;

impl Keeps {
    /// The columns and tables that a rewritten statement newly keeps.
    pub(crate) fn newly_kept_by(applied: &Applied) -> Vec<Self> {
        let (Some(before), Some(after)) = (applied.before.as_deref(), applied.after.as_deref()) else {
            return Vec::new();
        };
        let there = Kept::in_table(before);
        let known = |kept: &Kept| there.iter().any(|old| old.id() == kept.id());
        let new = Kept::in_table(after).into_iter().filter(|kept| !known(kept));
        new.map(|kept| Self {
            name: kept.was(),
            until: moment(kept.label.term.until),
            kept_as: kept.column.unwrap_or(kept.table),
        })
        .collect()
    }

    /// The note in the plan that says how long the object is kept, and how to restore it.
    pub(crate) fn reason(&self) -> Reason {
        let Self { name, until, .. } = self;
        let text = format!(
            "`{name}` is kept until {until}. `schema restore {}` brings it back with its data.",
            shell_word(name)
        );
        Reason::new(ReasonCode::Kept, text)
    }
}

/// How the drops of a migration are kept.
#[derive(Clone, Debug, Default)]
pub struct Keeping {
    /// The SQL that replaces a statement, by the statement's number in the input.
    pub instead: Replacements,
    /// Why a statement's drops are not kept, by the statement's number in the input.
    pub why_not: BTreeMap<usize, String>,
}

impl Keeping {
    /// Withdraws the rewrite of statement number `written`, so that it runs as written, and records why.
    pub fn give_up(&mut self, written: usize, why: String) {
        self.instead.remove(&written);
        self.why_not.insert(written, why);
    }

    /// Attaches to each analysis that still destroys data the reason why its drops are not kept.
    pub(crate) fn explain(&self, analyses: &mut [Analysis]) {
        for analysis in analyses.iter_mut().filter(|analysis| !analysis.data.destroys.is_empty()) {
            analysis.data.not_kept = self.why_not.get(&analysis.part_of.written).cloned();
        }
    }
}

/// Finds what can be kept of what the analyses drop, judging by the tables. `before` is what is known of them before the first
/// statement, `facts` what the nodes say.
pub fn keep(analyses: &[Analysis], before: &Catalog, facts: &BTreeMap<TableName, TableFacts>, term: Term) -> Keeping {
    let dialect = before.settings.dialect;
    let mut keeper = Keeper {
        catalog: before.clone(),
        facts,
        term,
        dialect,
        number: 0,
        gone: BTreeSet::new(),
        triggered: BTreeSet::new(),
    };
    let mut keeping = Keeping::default();
    for analysis in analyses.iter().filter(|analysis| analysis.is_valid_change()) {
        let tree = parse(&analysis.source.sql, dialect);
        if !analysis.data.destroys.is_empty() {
            let mut why = Vec::new();
            let texts = match &tree.body {
                Body::AlterTable(_) => keeper.keep_columns(analysis, &tree, &mut why),
                Body::Drop(_) if tree.kind == Kind::DropTable => keeper.keep_tables(analysis, &tree, &mut why),
                _ => {
                    let lost =
                        |lost: fn(&Lost) -> bool| analysis.data.destroys.iter().any(|(loss, _)| lost(&loss.lost));
                    if lost(|lost| matches!(lost, Lost::Database)) {
                        why.push("a database goes with everything in it, also with what was kept there.".to_owned());
                    } else if lost(|lost| matches!(lost, Lost::Table { .. } | Lost::Rows)) {
                        why.push("only what DROP names is kept, a column or a table.".to_owned());
                    }
                    None
                }
            };
            let written = analysis.part_of.written;
            keeping.instead.extend(texts.map(|texts| (written, texts)));
            if !why.is_empty() {
                keeping.why_not.insert(written, why.join(" "));
            }
        }
        if tree.kind == Kind::CreateTrigger {
            keeper.triggered.extend(analysis.mentions.iter().cloned());
        }
        keeper.catalog.apply(&tree, &analysis.source.sql, analysis.source.database.as_deref());
    }
    keeping
}

struct Keeper<'a> {
    catalog: Catalog,
    facts: &'a BTreeMap<TableName, TableFacts>,
    term: Term,
    dialect: Dialect,
    number: usize,
    /// The tables that were dropped so far.
    gone: BTreeSet<TableName>,
    /// The tables that have got a trigger so far.
    triggered: BTreeSet<TableName>,
}

impl Keeper<'_> {
    /// Rewrites an ALTER TABLE so that its DROP COLUMN clauses keep the columns. Adds to `why` for each one that cannot be kept.
    fn keep_columns(&mut self, analysis: &Analysis, tree: &Statement, why: &mut Vec<String>) -> Option<Vec<String>> {
        let Body::AlterTable(alter) = &tree.body else { return None };
        let table =
            self.catalog.table(alter.table.database_or(analysis.source.database.as_deref()), &alter.table.name.value);
        let Some(table) = table.table().cloned() else {
            why.push("the definition of the table is not known.".to_owned());
            return None;
        };
        let (mut edits, mut kept) = (Vec::new(), Vec::new());
        for clause in &alter.clauses {
            let Operation::DropColumn { name, .. } = &clause.operation else { continue };
            let is_lost = analysis.data.destroys.iter().any(|(loss, _)| match &loss.lost {
                Lost::Column { column, .. } => *column == name.value,
                _ => false,
            });
            let Some(column) = table.column(&name.value).filter(|_| is_lost) else { continue };
            if column.name.starts_with(KEPT_PREFIX) {
                continue;
            }
            if table.incomplete {
                why.push(format!("the definition of `{}` is not wholly understood.", table.name));
                continue;
            }
            self.number += 1;
            match keep_column(&table, column, self.term, self.number, self.dialect) {
                Ok(keeps) => {
                    edits.push((clause.span.range(), keeps));
                    kept.push(column);
                }
                Err(reason) => why.push(format!("column `{}` {reason}.", column.name)),
            }
        }
        if edits.is_empty() {
            return None;
        }
        let sql = self.hide_columns_like_drop(analysis, &table, edits, &kept);
        if sql.is_none() {
            why.push("the table's indexes and checks would not be those that the drop leaves.".to_owned());
        }
        sql.map(|sql| vec![sql])
    }

    /// Applies `edits`, which hide columns instead of dropping them, and adds clauses for what DROP COLUMN does to indexes and
    /// checks. `None` unless purging the hidden columns would then give the same table as the original statement.
    fn hide_columns_like_drop(
        &self,
        analysis: &Analysis,
        table: &Arc<Table>,
        mut edits: Vec<(Range<usize>, String)>,
        kept: &[&Column],
    ) -> Option<String> {
        let run = |table: &Arc<Table>, sql: &str| {
            let mut catalog = Catalog::of(Arc::clone(table), self.catalog.settings.clone());
            catalog.apply(&parse(sql, self.dialect), sql, analysis.source.database.as_deref()).after
        };
        let dropped = run(table, &analysis.source.sql)?;
        let more = key_and_check_clauses(&*run(table, &spliced(&analysis.source.sql, edits.clone()))?, &dropped, kept);
        edits.last_mut()?.1.extend(more.iter().map(|clause| format!(", {clause}")));
        let sql = spliced(&analysis.source.sql, edits);
        let after = run(table, &sql)?;
        let hidden =
            kept.iter().map(|column| Some(format!("DROP {}", quote_name(&after.column_by_id(column.id)?.name))));
        let name = TableName::new(after.database.as_deref()?, &after.name).quoted();
        let purged = run(&after, &format!("ALTER TABLE {name} {}", hidden.collect::<Option<Vec<_>>>()?.join(", ")))?;
        purged.same_definition(&dropped).then_some(sql)
    }

    /// Rewrites DROP TABLE into one statement for each table that is kept, and one that drops the others.
    fn keep_tables(&mut self, analysis: &Analysis, tree: &Statement, why: &mut Vec<String>) -> Option<Vec<String>> {
        let Body::Drop(drop) = &tree.body else { return None };
        let database = analysis.source.database.as_deref();
        let named = |name: &ObjectName| Some(TableName::new(name.database_or(database)?, &name.name.value));
        self.gone.extend(drop.names.iter().filter_map(named));
        let (mut keeps, mut drops) = (Vec::new(), Vec::new());
        for name in drop.names.iter().filter_map(named) {
            let lost = analysis.data.destroys.iter().find(|(loss, _)| {
                loss.database.as_ref() == Some(&name.database) && loss.table.as_ref() == Some(&name.table)
            });
            // The facts from the nodes are keyed by the table's name before the migration.
            let today = lost.and_then(|(_, rows)| rows.tables()?.into_iter().next());
            match lost.and_then(|_| self.keep_table_statement(&name, today.as_ref().unwrap_or(&name))) {
                Some(Ok(sql)) => keeps.push(sql),
                Some(Err(reason)) => {
                    why.push(format!("table `{name}` {reason}."));
                    drops.push(name);
                }
                None => drops.push(name),
            }
        }
        if keeps.is_empty() {
            return None;
        }
        if !drops.is_empty() {
            let names: Vec<String> = drops.iter().map(|name| name.quoted()).collect();
            let if_exists = if drop.if_exists { "IF EXISTS " } else { "" };
            keeps.push(format!("DROP TABLE {if_exists}{}", names.join(", ")));
        }
        Some(keeps)
    }

    /// The statement that keeps a table, or why it cannot be kept. `None` where the table is already a kept one.
    fn keep_table_statement(&mut self, name: &TableName, today: &TableName) -> Option<Result<String, &'static str>> {
        let Some(table) = self.catalog.table(Some(&name.database), &name.table).table().cloned() else {
            return Some(Err("is not known"));
        };
        if table.name.starts_with(KEPT_PREFIX) {
            return None;
        }
        if !table.is_fully_known() {
            return Some(Err("is not known well enough"));
        }
        let facts = self.facts.get(today);
        if facts.is_some_and(|facts| !facts.triggers.is_empty())
            || [name, today].iter().any(|it| self.triggered.contains(it))
        {
            return Some(Err("has triggers, whose names would stay taken"));
        }
        if self.is_referred_to(name, facts) {
            return Some(Err("is the parent of foreign keys, which would follow it"));
        }
        self.number += 1;
        Some(keep_table(&table, &name.database, self.term, self.number))
    }

    /// Whether a foreign key of a table that is not dropped refers to `name` at this point of the migration.
    fn is_referred_to(&self, name: &TableName, facts: Option<&TableFacts>) -> bool {
        let today = facts.into_iter().flat_map(|facts| &facts.referred_by);
        let others =
            self.catalog.tables().filter_map(|table| Some(TableName::new(table.database.as_ref()?, &table.name)));
        today.cloned().chain(others).filter(|child| child != name && !self.gone.contains(child)).any(|child| {
            let Some(table) = self.catalog.table(Some(&child.database), &child.table).table() else {
                // The migration does not name this child table, so the facts from the nodes still hold for it.
                return facts.is_some_and(|facts| facts.referred_by.contains(&child));
            };
            table.foreign_keys.iter().any(|key| {
                key.parent_table.eq_ignore_ascii_case(&name.table)
                    && key.parent_database.as_ref().unwrap_or(&child.database).eq_ignore_ascii_case(&name.database)
            })
        })
    }
}
