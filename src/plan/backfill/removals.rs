//! What a statement destroys or renames, and the names that these tables and columns had earlier in the migration.

use crate::ddl::ast::{Body, Kind, ObjectName, Operation, PartitionOp, Statement};
use crate::ddl::model::{Applied, Catalog, Column, Lookup, same_name};
use crate::plan::facts::TableName;
use crate::usage::lower;

/// A table or column whose values a statement destroys, or that loses its name. The table's name is in lower case.
#[derive(Clone, Debug)]
pub(in crate::plan) struct Removed {
    pub(in crate::plan) table: TableName,
    /// `None` where whole rows are removed.
    pub(in crate::plan) column: Option<Column>,
    /// The data is destroyed, or another object takes over the name. False for a plain rename.
    pub(in crate::plan) for_good: bool,
    /// A table or column of the same name exists after the statement.
    pub(super) is_replaced: bool,
}

impl Removed {
    /// Values that are deleted or overwritten in a table that stays.
    pub(super) fn in_place(table: TableName, column: Option<Column>) -> Self {
        Self { table, column, for_good: true, is_replaced: true }
    }

    pub(super) fn column_name(&self) -> Option<&str> {
        self.column.as_ref().map(|column| column.name.as_str())
    }
}

/// The tables and columns that DDL destroys or renames. `after` is the resulting catalog; DROP DATABASE picks from `tables`.
pub(super) fn removed_by<'t>(
    tree: &Statement,
    applied: &Applied,
    home: Option<&str>,
    after: &Catalog,
    tables: impl Iterator<Item = &'t TableName>,
) -> Vec<Removed> {
    let named = |name: &ObjectName| Some(TableName::new(name.database_or(home)?, &name.name.value));
    let whole = |table: &TableName, is_emptied: bool| {
        let is_replaced = !matches!(after.table(Some(&table.database), &table.table), Lookup::Absent);
        Removed { table: lower(table), column: None, for_good: is_emptied || is_replaced, is_replaced }
    };
    let emptied = |name: &ObjectName| named(name).map(|table| whole(&table, true));
    // A rename affects both names: any table that held the new one, earlier in the migration or at its start, has lost it.
    let renamed = tree.renamed_tables().flat_map(|(from, to)| [from, to]).filter_map(named);
    let mut removed: Vec<Removed> = renamed.map(|table| whole(&table, false)).collect();
    match &tree.body {
        Body::Drop(drop) if tree.kind == Kind::DropTable && !drop.temporary => {
            removed.extend(drop.names.iter().filter_map(emptied));
        }
        Body::Drop(drop) if tree.kind == Kind::DropDatabase => {
            let is_in = |table: &&TableName| drop.names.iter().any(|name| name.name.value == table.database);
            removed.extend(tables.filter(is_in).map(|table| whole(table, true)));
        }
        Body::TruncateTable { table, .. } => removed.extend(emptied(table)),
        Body::CreateTable(create) if create.or_replace => removed.extend(emptied(&create.table)),
        Body::AlterTable(alter) => {
            if alter.ignore || !alter.operations().all(keeps_every_row) {
                removed.extend(tree.touched().iter().filter_map(emptied));
            }
            removed.extend(named(&alter.table).into_iter().flat_map(|table| removed_columns(&table, applied)));
        }
        _ => {}
    }
    removed
}

/// The clauses that are known to leave every row in its table. Any other counts as one that deletes rows.
fn keeps_every_row(clause: &Operation) -> bool {
    use {Operation as O, PartitionOp as P};
    match clause {
        O::Partition(operation) => matches!(
            **operation,
            P::Add { .. }
                | P::Coalesce(_)
                | P::Rebuild(_)
                | P::Analyze { .. }
                | P::Check(_)
                | P::Optimize(_)
                | P::Reorganize { .. }
        ),
        O::Option(option) => option.name != "engine" || !option.value.eq_ignore_ascii_case("BLACKHOLE"),
        O::Opaque | O::DiscardTablespace | O::ImportTablespace => false,
        O::AddColumn { .. }
        | O::DropColumn { .. }
        | O::ModifyColumn { .. }
        | O::ChangeColumn { .. }
        | O::RenameColumn { .. }
        | O::SetDefault { .. }
        | O::DropDefault { .. }
        | O::AddKey(_)
        | O::DropKey { .. }
        | O::DropPrimaryKey { .. }
        | O::RenameKey { .. }
        | O::AlterKey { .. }
        | O::AddForeignKey(_)
        | O::DropForeignKey { .. }
        | O::AddCheck(_)
        | O::DropConstraint { .. }
        | O::RenameTable(_)
        | O::AddPeriod { .. }
        | O::DropPeriod { .. }
        | O::AddSystemVersioning
        | O::DropSystemVersioning
        | O::ConvertCharset { .. }
        | O::Force
        | O::Keys(_)
        | O::OrderBy(_)
        | O::Algorithm(_)
        | O::Lock(_)
        | O::PartitionBy(_)
        | O::RemovePartitioning => true,
    }
}

/// The columns that are dropped or renamed, or whose values an expression replaces.
fn removed_columns(table: &TableName, applied: &Applied) -> Vec<Removed> {
    let (Some(before), Some(after)) = (&applied.before, &applied.after) else { return Vec::new() };
    let removed = |old: &Column| {
        let now = after.column_by_id(old.id);
        let is_lost = now.is_none_or(|now| old.generated.is_none() && now.generated.is_some());
        let is_renamed = now.is_some_and(|now| !same_name(&now.name, &old.name));
        let is_replaced = after.column(&old.name).is_some();
        let for_good = is_lost || is_replaced;
        (is_lost || is_renamed).then(|| Removed {
            table: lower(table),
            column: Some(old.clone()),
            for_good,
            is_replaced,
        })
    };
    before.columns.apart_from(&after.columns).filter_map(removed).collect()
}

/// The renames of a migration so far, in their order, each with the number of its statement. Tables are in lower case.
#[derive(Clone, Debug, Default)]
pub(super) struct Renames(Vec<(usize, Rename)>);

#[derive(Clone, Debug)]
enum Rename {
    Table {
        from: TableName,
        to: TableName,
    },
    /// The old and new names of columns. Those of one statement change at once.
    Columns(TableName, Vec<(String, String)>),
}

impl Renames {
    pub(super) fn follow(&mut self, index: usize, tree: &Statement, applied: &Applied, home: Option<&str>) {
        let named = |name: &ObjectName| Some(lower(&TableName::new(name.database_or(home)?, &name.name.value)));
        if let (Some(table), Some(before), Some(after)) =
            (tree.objects.first().and_then(named), &applied.before, &applied.after)
        {
            let names = |old: &Column| Some((old.name.clone(), after.column_by_id(old.id)?.name.clone()));
            let changed = before.columns.apart_from(&after.columns).filter_map(names);
            let renamed: Vec<_> = changed.filter(|(old, new)| !same_name(old, new)).collect();
            self.0.extend((!renamed.is_empty()).then_some((index, Rename::Columns(table, renamed))));
        }
        let tables = tree.renamed_tables().filter_map(|(from, to)| named(from).zip(named(to)));
        self.0.extend(tables.map(|(from, to)| (index, Rename::Table { from, to })));
    }

    /// The first name of the table that has this one now. If another table had that before, also the name which that has got.
    pub(super) fn origin<'n>(&'n self, table: &'n TableName) -> (&'n TableName, Option<&'n TableName>) {
        let mut name = table;
        for (_, rename) in self.0.iter().rev() {
            match rename {
                Rename::Table { from, to } if to == name => name = from,
                Rename::Table { from, to } if from == name => return (name, Some(to)),
                _ => {}
            }
        }
        (name, None)
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// A table's name, and all that may have been its name before.
    pub(super) fn names_of<'n>(&'n self, table: &'n TableName) -> Vec<&'n TableName> {
        let mut names = vec![table];
        for (_, rename) in self.0.iter().rev() {
            if let Rename::Table { from, to } = rename
                && names.contains(&to)
            {
                names.push(from);
            }
        }
        names
    }

    /// The removed tables and columns, under the names that they had when statement `index` ran.
    pub(super) fn as_named_at(&self, index: usize, removed: &Removed) -> Removed {
        let mut then = removed.clone();
        for (_, rename) in self.0.iter().rev().take_while(|(at, _)| *at > index) {
            match (rename, &mut then.column) {
                (Rename::Table { from, to }, _) if *to == then.table => then.table.clone_from(from),
                (Rename::Columns(table, names), Some(column)) if *table == then.table => {
                    if let Some((old, _)) = names.iter().find(|(_, new)| same_name(new, &column.name)) {
                        column.name.clone_from(old);
                    }
                }
                _ => {}
            }
        }
        then
    }
}
