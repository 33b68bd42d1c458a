//! The tables and databases that statements name, so that they can be looked up.

use std::collections::{BTreeMap, BTreeSet};

use super::dependents::may_break_dependents;
use super::input::Input;
use crate::ddl::ast::{Body, CreateSource, Ident, Kind, ObjectName, Operation, PartitionOp, Statement};
use crate::dml::{Name, Routine, change};
use crate::ordering::can_hang;
use crate::plan::backfill::tables;
use crate::plan::facts::TableName;
use crate::plan::{StatementRole, role};
use crate::sql::Dialect;

/// The objects that a migration names, and which further facts the planner must read from the server for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Named {
    /// The first name without a database, where there is no default one: no server could find it.
    pub unqualified: Option<UnqualifiedName>,
    pub tables: BTreeSet<TableName>,
    /// Databases that are dropped, with whatever they hold.
    pub dropped: BTreeSet<String>,
    /// A statement removes or renames something that views, triggers or routines may refer to.
    pub takes: bool,
    /// A statement changes rows, so it may run triggers, routines and views.
    pub changes_rows: bool,
    /// A statement locks a table, view or routine, which the triggers of other tables may use.
    pub can_hang: bool,
    /// The first columns of new keys, and renamed columns, in lower case. They may affect the implicit key of a foreign key.
    pub key_columns: BTreeSet<String>,
}

/// A name that needs a database and has none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnqualifiedName {
    pub name: String,
    /// The position of the name: `FILE:LINE:COLUMN`.
    pub place: String,
}

impl Named {
    /// Adds what one statement names.
    pub(crate) fn add(&mut self, input: Input<'_>, procedures: &mut Procedures) {
        let Input { file, position, text, dialect, database, known, routine, .. } = input;
        let tree = crate::ddl::parse(text, dialect);
        let called = routine.or(procedures.follow(&tree, text, dialect, database)).map(|routine| routine.change());
        let is_of_rows = known.is_none() && (called.is_some() || role(&tree, text, dialect) == StatementRole::Rows);
        let (tables, unqualified) = match is_of_rows.then(|| called.or_else(|| change(text, dialect))).flatten() {
            Some(change) => {
                let nowhere = change.named.iter().find(|(written, _)| written.is_none() && database.is_none());
                (tables(&change.named, database), nowhere.map(|(_, name)| name.clone()))
            }
            None => (tables_of(&tree, database), unqualified(&tree, database)),
        };
        if self.unqualified.is_none() {
            let place = format!("{file}:{}:{}", position.line, position.column);
            self.unqualified = unqualified.map(|name| UnqualifiedName { name, place });
        }
        self.tables.extend(tables.into_iter().chain(mentions(&tree, text, database, dialect)));
        self.dropped.extend(databases_dropped(&tree));
        self.takes |= may_break_dependents(&tree, text) || tree.kind == Kind::DropTrigger;
        self.can_hang |= can_hang(tree.kind);
        self.changes_rows |= is_of_rows;
        self.key_columns.extend(key_columns(&tree));
    }
}

/// The CREATE statements of procedures with their dialects, by `database.name` in lower case.
type Definitions = BTreeMap<String, (String, Dialect)>;

/// The effects of a CALL or block; `None` if it has DDL or calls a procedure that is not in `known`.
pub(crate) fn routine(text: &str, dialect: Dialect, database: Option<&str>, known: &Definitions) -> Option<Routine> {
    let definition = |(home, name): &Name| {
        let name = home.as_deref().or(database).map_or(name.clone(), |home| format!("{home}.{name}"));
        known.get(&name.to_lowercase()).inspect(|(sql, _)| crate::sql::secrets::collect_routine(sql)).cloned()
    };
    Routine::of(text, dialect, &definition)
}

/// The procedures that a migration has made so far.
#[derive(Default)]
pub(crate) struct Procedures(Definitions);

impl Procedures {
    /// Remembers a CREATE PROCEDURE. For a CALL or block without DDL, returns its effects.
    pub(crate) fn follow(
        &mut self,
        tree: &Statement,
        text: &str,
        dialect: Dialect,
        database: Option<&str>,
    ) -> Option<Routine> {
        match tree.kind {
            Kind::CreateProcedure => {
                let name = tree.objects.first()?.qualified(database).to_lowercase();
                self.0.insert(name, (text.to_owned(), dialect));
                None
            }
            Kind::Call | Kind::Compound | Kind::Execute => routine(text, dialect, database, &self.0),
            _ => None,
        }
    }
}

/// The other tables of a statement's partition operations, as in EXCHANGE PARTITION .. WITH TABLE.
pub(crate) fn partition_partner_tables(tree: &Statement) -> impl Iterator<Item = (&PartitionOp, &ObjectName)> {
    tree.operations().into_iter().filter_map(|operation| match operation {
        Operation::Partition(op) => Some((&**op, op.other_table()?)),
        _ => None,
    })
}

/// The columns by which a statement may replace the key that the server has made for a foreign key.
fn key_columns(tree: &Statement) -> Vec<String> {
    let mut names: Vec<&Ident> = Vec::new();
    if let Body::CreateIndex(index) = &tree.body {
        names.extend(index.key.parts.first().map(|part| &part.column));
    }
    for operation in tree.operations() {
        names.extend(match operation {
            Operation::AddKey(key) => key.parts.first().map(|part| &part.column),
            Operation::AddForeignKey(key) => key.columns.first(),
            Operation::ModifyColumn { column, .. } => column.key.map(|_| &column.name),
            Operation::ChangeColumn { old, .. } | Operation::RenameColumn { from: old, .. } => Some(old),
            _ => None,
        });
    }
    names.into_iter().map(|name| name.value.to_lowercase()).collect()
}

pub(crate) fn databases_dropped(tree: &Statement) -> Vec<String> {
    match &tree.body {
        Body::Drop(drop) if tree.kind == Kind::DropDatabase => {
            drop.names.iter().map(|name| name.name.value.clone()).collect()
        }
        _ => Vec::new(),
    }
}

/// The tables that a statement acts on, each once.
pub(crate) fn tables_of(tree: &Statement, database: Option<&str>) -> Vec<TableName> {
    if !names_tables(tree.kind) {
        return Vec::new();
    }
    let mut tables = Vec::new();
    for name in tree.objects.iter().chain(partition_partner_tables(tree).map(|(_, table)| table)) {
        if let Some(database) = name.database_or(database) {
            let table = TableName::new(database, &name.name.value);
            if !tables.contains(&table) {
                tables.push(table);
            }
        }
    }
    tables
}

/// The tables that the query of CREATE TABLE .. SELECT names.
pub(crate) fn select_source_tables(
    tree: &Statement,
    text: &str,
    database: Option<&str>,
    dialect: Dialect,
) -> Option<Vec<TableName>> {
    let Body::CreateTable(create) = &tree.body else { return None };
    let Some(CreateSource::Query(query)) = &create.source else { return None };
    let change = change(&format!("INSERT INTO `filled` {}", query.of(text)), dialect)?;
    Some(tables(change.named.get(1..)?, database))
}

/// Tables and views that a statement refers to without altering them as tables: views, the targets of triggers and grants, and
/// the sources of CREATE TABLE .. LIKE and CREATE TABLE .. SELECT.
pub(crate) fn mentions(tree: &Statement, text: &str, database: Option<&str>, dialect: Dialect) -> Vec<TableName> {
    use Kind as K;
    let named: &[ObjectName] = match (tree.kind, &tree.body) {
        (K::Grant | K::CreateView | K::AlterView | K::DropView, _) => &tree.objects,
        (K::CreateTrigger, _) => tree.objects.get(1..).unwrap_or_default(),
        (_, Body::CreateTable(create)) => match &create.source {
            Some(CreateSource::Like(source)) => std::slice::from_ref(source),
            _ => return select_source_tables(tree, text, database, dialect).unwrap_or_default(),
        },
        _ => &[],
    };
    named.iter().filter_map(|name| Some(TableName::new(name.database_or(database)?, &name.name.value))).collect()
}

/// The first name that needs a database and has none.
fn unqualified(tree: &Statement, database: Option<&str>) -> Option<String> {
    use Kind as K;
    let lives_in_one = names_tables(tree.kind)
        || matches!(
            tree.kind,
            K::CreateView
                | K::AlterView
                | K::DropView
                | K::CreateSequence
                | K::AlterSequence
                | K::DropSequence
                | K::CreateTrigger
                | K::DropTrigger
                | K::CreateProcedure
                | K::AlterProcedure
                | K::DropProcedure
                | K::CreateFunction
                | K::AlterFunction
                | K::DropFunction
                | K::CreatePackage
                | K::DropPackage
                | K::CreatePackageBody
                | K::DropPackageBody
                | K::CreateEvent
                | K::AlterEvent
                | K::DropEvent
        );
    let first = tree.objects.iter().find(|name| name.database_or(database).is_none());
    first.filter(|_| lives_in_one).map(|name| name.name.value.clone())
}

/// Whether the objects that this kind of statement names are tables.
pub(crate) fn names_tables(kind: Kind) -> bool {
    use Kind as K;
    matches!(
        kind,
        K::AlterTable
            | K::CreateTable
            | K::DropTable
            | K::CreateSequence
            | K::DropSequence
            | K::RenameTable
            | K::TruncateTable
            | K::CreateIndex
            | K::DropIndex
            | K::OptimizeTable
            | K::AnalyzeTable
            | K::RepairTable
    )
}
