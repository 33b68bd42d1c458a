//! What the statements of a file do to names, so that a rule can ask what comes before or after a statement without
//! reading the file again.

use foldhash::{HashMap, HashSet};

use super::new_tables::Moment;
use crate::ddl::ast::{
    BaseType, Body, ColumnDef, ColumnKey, DefaultValue, KeyType, Kind, ObjectName, Operation, Statement,
};
use crate::lint::clauses::may_give_key;
use crate::migration::Direction;

/// Something done to a name that matters to statements before or after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum NameChange {
    /// From here on a table has the name.
    MakesTable,
    /// From here on a view has the name.
    MakesView,
    /// The table of that name gets a key that may identify its rows, or goes away, or something is done to it that was
    /// not understood.
    GivesKey,
    /// What has the name goes away.
    Drops,
    /// The trigger of that name goes away.
    DropsTrigger,
    /// From here on a table has a column of that name, see [`column_key`].
    MakesColumn,
    /// The same, and until rows are written it holds NULL in each of them.
    MakesNulls,
    /// The column of that name may hold something else than NULL from here on.
    FillsNulls,
    /// The column of that name goes away, see [`column_key`].
    DropsColumn,
    /// The table of that name loses its primary key.
    DropsPrimaryKey,
    /// The table of that name gets a primary key.
    AddsPrimaryKey,
}

/// How a column is named here.
pub(crate) fn column_key(table: &ObjectName, column: &str) -> String {
    format!("{}.{column}", table.name.value)
}

/// Names are compared without case and without their database: a rule rather keeps silent once too often.
#[derive(Debug, Default)]
pub(crate) struct NameChanges {
    /// The numbers of the first and the last statement that does it, of each way.
    places: HashMap<(NameChange, Direction, String), (usize, usize)>,
    /// Columns that hold NULL in every row since another piece of the same migration.
    nulls: HashSet<String>,
    /// Columns that another piece has made without a value, and filled.
    filled: HashSet<String>,
}

impl NameChanges {
    /// The changes of a file that comes right after others of the same migration.
    pub(crate) fn continuing_migration(nulls: &HashSet<String>, filled: &HashSet<String>) -> Self {
        Self { places: HashMap::default(), nulls: nulls.clone(), filled: filled.clone() }
    }

    /// The columns that hold NULL in every row after the way up, unless rows were written. In lower case, see [`column_key`].
    pub(crate) fn all_null_columns(&self) -> HashSet<String> {
        let made =
            self.places.keys().filter(|(change, way, _)| (*change, *way) == (NameChange::MakesNulls, Direction::Up));
        made.map(|(.., name)| name).chain(&self.nulls).filter(|name| !self.ends_nulls(name)).cloned().collect()
    }

    /// Whether a statement on the way up drops the column or gives it a definition without NULL.
    pub(crate) fn ends_nulls(&self, name: &str) -> bool {
        [NameChange::FillsNulls, NameChange::DropsColumn]
            .into_iter()
            .any(|change| self.places.contains_key(&(change, Direction::Up, name.to_owned())))
    }

    /// Whether the migration has added the column without a value, and perhaps filled it since.
    pub(crate) fn began_empty(&self, name: &str, moment: Moment) -> bool {
        self.is_done_before(NameChange::MakesNulls, name, moment)
            || moment.direction == Direction::Up && self.filled.contains(&name.to_lowercase())
    }

    /// Whether a statement before this moment does it, on the same way.
    pub(crate) fn is_done_before(&self, change: NameChange, name: &str, moment: Moment) -> bool {
        self.first_and_last_statement(change, name, moment).is_some_and(|(first, _)| first < moment.statement)
            || change == NameChange::MakesNulls
                && moment.direction == Direction::Up
                && self.nulls.contains(&name.to_lowercase())
    }

    /// Whether a statement after this moment does it, on the same way.
    pub(crate) fn is_done_after(&self, change: NameChange, name: &str, moment: Moment) -> bool {
        self.first_and_last_statement(change, name, moment).is_some_and(|(_, last)| last > moment.statement)
    }

    /// The number of the statement that does it last, where that stands before this moment.
    pub(crate) fn last_before(&self, change: NameChange, name: &str, moment: Moment) -> Option<usize> {
        self.first_and_last_statement(change, name, moment)
            .map(|(_, last)| last)
            .filter(|last| *last < moment.statement)
    }

    fn first_and_last_statement(&self, change: NameChange, name: &str, moment: Moment) -> Option<(usize, usize)> {
        self.places.get(&(change, moment.direction, name.to_lowercase())).copied()
    }

    fn note(&mut self, change: NameChange, name: &str, moment: Moment) {
        let place = self.places.entry((change, moment.direction, name.to_lowercase()));
        place.or_insert((moment.statement, moment.statement)).1 = moment.statement;
    }

    /// Notes what a statement does.
    pub(crate) fn apply(&mut self, statement: &Statement, moment: Moment) {
        match &statement.body {
            Body::CreateTable(create) => self.note(NameChange::MakesTable, &create.table.name.value, moment),
            Body::View(view) => self.note(NameChange::MakesView, &view.view.name.value, moment),
            Body::RenameTable { renames, .. } => {
                for rename in renames {
                    self.note(NameChange::MakesTable, &rename.to.name.value, moment);
                }
            }
            Body::CreateIndex(create) if create.key.key_type == KeyType::Unique => {
                self.note(NameChange::GivesKey, &create.table.name.value, moment);
            }
            Body::AlterTable(alter) => {
                if alter.operations().any(may_give_key) {
                    self.note(NameChange::GivesKey, &alter.table.name.value, moment);
                }
                for operation in alter.operations() {
                    self.apply_clause(&alter.table, operation, moment);
                }
            }
            Body::Opaque => {
                for object in &statement.objects {
                    self.note(NameChange::GivesKey, &object.name.value, moment);
                }
            }
            _ => {}
        }
        if statement.kind.name().starts_with("drop_") {
            for object in &statement.objects {
                self.note(NameChange::Drops, &object.name.value, moment);
                if statement.kind == Kind::DropTrigger {
                    self.note(NameChange::DropsTrigger, &object.name.value, moment);
                }
                if statement.kind == Kind::DropTable {
                    self.note(NameChange::GivesKey, &object.name.value, moment);
                }
            }
        }
    }

    fn apply_clause(&mut self, table: &ObjectName, operation: &Operation, moment: Moment) {
        match operation {
            Operation::ModifyColumn { column: changed, .. } | Operation::ChangeColumn { column: changed, .. }
                if !holds_nulls(changed) =>
            {
                self.note(NameChange::FillsNulls, &column_key(table, &changed.name.value), moment);
            }
            Operation::DropPrimaryKey { .. } => self.note(NameChange::DropsPrimaryKey, &table.name.value, moment),
            Operation::AddKey(key) if key.key_type == KeyType::Primary => {
                self.note(NameChange::AddsPrimaryKey, &table.name.value, moment);
                for part in &key.parts {
                    self.note(NameChange::FillsNulls, &column_key(table, &part.column.value), moment);
                }
            }
            _ => {}
        }
        let (drops, makes) = match operation {
            Operation::RenameTable(to) => return self.note(NameChange::MakesTable, &to.name.value, moment),
            Operation::AddColumn { column: added, if_not_exists, .. } => {
                if holds_nulls(added) {
                    self.note(NameChange::MakesNulls, &column_key(table, &added.name.value), moment);
                }
                if *if_not_exists {
                    self.note(NameChange::FillsNulls, &column_key(table, &added.name.value), moment);
                }
                (None, Some(&added.name))
            }
            Operation::DropColumn { name, .. } => (Some(name), None),
            Operation::RenameColumn { from, to, .. } => (Some(from), Some(to)),
            Operation::ChangeColumn { old, column, .. } if !old.value.eq_ignore_ascii_case(&column.name.value) => {
                (Some(old), Some(&column.name))
            }
            _ => return,
        };
        for (change, name) in [(NameChange::DropsColumn, drops), (NameChange::MakesColumn, makes)] {
            if let Some(name) = name {
                self.note(change, &column_key(table, &name.value), moment);
            }
        }
    }
}

/// Whether a new column holds NULL in all rows that are there.
fn holds_nulls(column: &ColumnDef) -> bool {
    let not_null = match column.data_type.name {
        BaseType::Serial => true,
        // Without NULL a server may give it NOT NULL and the current time.
        BaseType::Timestamp => column.nullable != Some(true),
        _ => column.nullable == Some(false),
    };
    !not_null
        && column.key != Some(ColumnKey::Primary)
        && !column.auto_increment
        && column.generated.is_none()
        && matches!(column.default, None | Some(DefaultValue::Null))
}
