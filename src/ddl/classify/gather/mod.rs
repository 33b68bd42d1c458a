//! From a table before and after, and the clauses in between, to the facts that the rules speak of.

mod clauses;
mod columns;
mod constraints;
mod derive;
mod keys;
mod state;
mod text;

pub(super) use columns::reads_defaults;
pub(crate) use text::plain_text;

use crate::ddl::ast::Operation;
use crate::ddl::knowledge::{Fact, Known};
use crate::ddl::model::{Column, ColumnId, Key, Table, Visibility};
use crate::ddl::profile::{InstantColumns, ServerProfile};

/// What is judged: one statement on one table.
pub(super) struct Change<'a> {
    pub(super) before: &'a Table,
    pub(super) after: &'a Table,
    pub(super) operations: &'a [&'a Operation],
    pub(super) profile: &'a ServerProfile,
    pub(super) ignore: bool,
}

impl Change<'_> {
    /// Whether the statement demands so little that the server refuses rather than does more.
    fn demands_instant_or_nocopy(&self) -> bool {
        self.operations.iter().any(
            |operation| matches!(operation, Operation::Algorithm(word) if matches!(word.as_str(), "INSTANT" | "NOCOPY")),
        )
    }
}

/// Facts for certain, from both tables.
pub(super) fn gather(change: &Change<'_>) -> Known {
    let mut known = Known::default();
    clauses::gather_clause_facts(&mut known, change.operations, Some(change.before));
    known.insert_if(change.ignore, Fact::Ignores);
    gather_profile_facts(&mut known, change.profile);
    state::gather_table_state_facts(&mut known, change);
    columns::gather_column_facts(&mut known, change);
    keys::gather_key_facts(&mut known, change);
    constraints::gather_constraint_facts(&mut known, change);
    // CREATE OR REPLACE of what is there, or IF [NOT] EXISTS of what need not be done, leaves nothing to do.
    known.insert_if(derive::does_something(change), Fact::DoesSomething);
    known.insert_if(derive::only_renames_or_switches(change), Fact::OnlyRenameOrKeys);
    derive::derive(&mut known, change);
    known
}

/// Facts of the statement's text; without a table, all that cannot be excluded is possible.
pub(super) fn gather_unknown(operations: &[&Operation], server: &ServerProfile, ignore: bool) -> Known {
    let mut known = Known::everything_possible();
    clauses::gather_clause_facts(&mut known, operations, None);
    known.insert_if(ignore, Fact::Ignores);
    gather_profile_facts(&mut known, server);
    if known.holds(Fact::OnlyRenameOrKeys) {
        // Whatever the table is, this is metadata.
        known.rule_out_the_rest();
        return known;
    }
    known.exclude(Fact::OnlyRenameOrKeys);
    let names_engine =
        |operation: &&Operation| matches!(operation, Operation::Option(option) if option.name == "engine");
    for fact in [Fact::OrdersRows, Fact::SwitchesKeys, Fact::ChangesEngine, Fact::Opaque, Fact::DemandsCopy] {
        let engine_named = fact == Fact::ChangesEngine && operations.iter().any(names_engine);
        if !known.holds(fact) && !engine_named {
            known.exclude(fact);
        }
    }
    known
}

fn gather_profile_facts(known: &mut Known, profile: &ServerProfile) {
    known.insert_if(profile.foreign_key_checks, Fact::ForeignKeyChecks);
    known.insert_if(profile.instant_columns == InstantColumns::Never, Fact::InstantNever);
    known.insert_if(profile.instant_columns == InstantColumns::AddLast, Fact::InstantAddLast);
}

fn has_virtual_part(table: &Table, key: &Key) -> bool {
    key.parts.iter().any(|part| table.column_by_id(part.column).is_some_and(Column::is_virtual))
}

/// Whether an expression of the partitioning reads the column. KEY and COLUMNS name columns, and the server does not look
/// there for what a generated column's new expression would move (measured).
fn is_in_partition_expression(table: &Table, column: ColumnId) -> bool {
    table.partitioning.as_ref().is_some_and(|by| {
        let by_expression = by.method.expression().is_some();
        let below_by_expression =
            by.subpartition.as_ref().is_some_and(|text| !text.trim_start_matches("LINEAR ").starts_with("KEY"));
        by_expression && by.columns.contains(&column)
            || below_by_expression && by.subpartition_columns.contains(&column)
    })
}

fn user_columns(table: &Table) -> impl Iterator<Item = (usize, &Column)> {
    user_columns_from(table, 0)
}

fn user_columns_from(table: &Table, first: usize) -> impl Iterator<Item = (usize, &Column)> {
    let columns = (first..table.columns.len()).map(|at| (at, &table.columns[at]));
    columns.filter(|(_, column)| column.visibility != Visibility::System)
}

/// Whether MODIFY or CHANGE names the column.
fn redefines(operations: &[&Operation], column: &str) -> bool {
    operations
        .iter()
        .filter_map(|operation| operation.redefined_column())
        .any(|(old, _)| old.value.eq_ignore_ascii_case(column))
}
