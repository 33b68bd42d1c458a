//! Everything that is known about a server's tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{HiddenDocId, Settings, Table};
use crate::ddl::ast::{Kind, ObjectName};
use crate::sql::TableName;

/// What a name stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Object {
    Table(Arc<Table>),
    View,
    Sequence,
    /// It was dropped or renamed away by a statement that was applied.
    Gone,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Database {
    /// Its default character set; `None` for the server's.
    pub charset: Option<String>,
    /// Its default collation; `None` for the server's.
    pub collation: Option<String>,
    /// What it holds. Names that are not here are unknown.
    pub objects: BTreeMap<String, Object>,
    /// It exists. Whether the others exist is unknown, unless all databases are known.
    pub there: bool,
    /// Its triggers, routines and events: the kind of the statement that made them, and the name in lower case.
    pub programs: BTreeSet<(&'static str, String)>,
    /// There are no others.
    pub all_programs: bool,
    /// A table went with its triggers, and which were its own is not kept.
    pub lost_triggers: bool,
    /// It was created by a statement that was applied, or dropped, or all of it was read: what it does not hold is
    /// absent.
    pub complete: bool,
}

/// Whether all of a database was known, and its triggers not; and what a name in it stood for; `None` where there was no such database.
type Stood = Option<([bool; 2], Option<Object>)>;

/// What names stood for, by database and name.
pub(crate) struct Checkpoint(Vec<(String, String, Stood)>);

/// What is known about a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lookup<'a> {
    /// Its definition.
    Known(&'a Arc<Table>),
    /// The name is a view's.
    View,
    /// The name is a sequence's.
    Sequence,
    /// There is no such table at this point.
    Absent,
    /// Nothing is known: it may exist or not.
    Unknown,
}

impl<'a> Lookup<'a> {
    /// The table, where its definition is known.
    pub fn table(self) -> Option<&'a Arc<Table>> {
        match self {
            Self::Known(table) => Some(table),
            _ => None,
        }
    }
}

/// Everything that is known about a server's tables.
#[derive(Clone, Debug)]
pub struct Catalog {
    /// What the server fills in.
    pub settings: Settings,
    /// The databases by name; `""` holds tables for which no database was named.
    pub databases: BTreeMap<String, Database>,
    pub default_database: Option<String>,
    /// There are no databases but these.
    pub all_databases: bool,
    /// Users and roles.
    pub(super) accounts: BTreeSet<String>,
    /// There are no others.
    pub(super) all_accounts: bool,
    /// Partitions, keys and checks that LIKE has copied.
    pub(super) copied: usize,
    /// Tables that foreign keys have referred to. Few tables have children, and there may be thousands that are none.
    pub(super) parents: BTreeSet<String>,
    /// The tables that a server was seen to leave after statements, by their texts.
    left: BTreeMap<String, Vec<Arc<Table>>>,
}

impl Catalog {
    /// One table is known.
    pub fn of(table: impl Into<Arc<Table>>, settings: Settings) -> Self {
        let mut catalog = Self::new(settings);
        catalog.insert(table);
        catalog
    }

    /// Nothing is known.
    pub fn new(settings: Settings) -> Self {
        Self {
            settings,
            databases: BTreeMap::new(),
            default_database: None,
            all_databases: false,
            accounts: BTreeSet::new(),
            all_accounts: false,
            copied: 0,
            parents: BTreeSet::new(),
            left: BTreeMap::new(),
        }
    }

    /// Notes what a server was seen to leave after a statement: it counts for those that [`Self::run`] follows after it.
    pub(crate) fn note_correction(&mut self, statement: &str, table: Table) {
        self.left.entry(statement.to_owned()).or_default().push(table.into());
    }

    pub(crate) fn apply_corrections(&mut self, statement: &str) {
        for table in self.left.get(statement).cloned().unwrap_or_default() {
            self.insert(table);
        }
    }

    pub(super) fn fold<'n>(&self, name: &'n str) -> std::borrow::Cow<'n, str> {
        self.settings.fold(name)
    }

    /// A table. Without a database the default one is meant; a dump that names no database describes tables of
    /// whichever database is asked for.
    pub fn table(&self, database: Option<&str>, name: &str) -> Lookup<'_> {
        let database = database.or(self.default_database.as_deref()).unwrap_or_default();
        let name = self.fold(name);
        let named = self.databases.get(&*self.fold(database));
        let object = named.and_then(|database| database.objects.get(&*name)).or_else(|| match database {
            "" => self.find_in_any_database(&name),
            _ => self.databases.get("")?.objects.get(&*name),
        });
        match object {
            Some(Object::Table(table)) => Lookup::Known(table),
            Some(Object::View) => Lookup::View,
            Some(Object::Sequence) => Lookup::Sequence,
            Some(Object::Gone) => Lookup::Absent,
            None if self.holds_all_of(database) => Lookup::Absent,
            None => Lookup::Unknown,
        }
    }

    /// The table whose database and name are these in lower case.
    pub(crate) fn table_in_any_case(&self, lower: &TableName) -> Option<&Arc<Table>> {
        let is_spelled = |name: &str, lower: &str| match name.is_ascii() {
            true => name.eq_ignore_ascii_case(lower),
            false => name.to_lowercase() == lower,
        };
        let is_it = |table: &&Arc<Table>| {
            is_spelled(&table.name, &lower.table)
                && is_spelled(table.database.as_deref().unwrap_or_default(), &lower.database)
        };
        self.table(Some(&lower.database), &lower.table).table().filter(is_it).or_else(|| self.tables().find(is_it))
    }

    /// Whether all is known that the database holds.
    fn holds_all_of(&self, database: &str) -> bool {
        let complete = |name: &str| self.databases.get(name).is_some_and(|database| database.complete);
        // What no database was named for is of the default one.
        let default = database.is_empty() || self.default_database.as_deref() == Some(database);
        complete(&self.fold(database)) || default && complete("")
    }

    /// Takes what was read for all that there is in the databases that hold a table, and for all accounts if there is one.
    pub fn read_whole(&mut self) {
        self.all_accounts = !self.accounts.is_empty();
        for database in self.databases.values_mut().filter(|database| !database.objects.is_empty()) {
            database.complete = true;
        }
    }

    /// Whether a database is known to be there, by what it holds.
    pub(crate) fn is_known_to_exist(&self, database: &str) -> bool {
        let holds = |home: &str| {
            self.databases.get(home).is_some_and(|home| home.objects.values().any(|object| *object != Object::Gone))
        };
        holds(&self.fold(database)) || self.default_database.as_deref() == Some(database) && holds("")
    }

    /// Whether there is a trigger, a routine or an event of that name, by the kind of the statement that makes it; `None`
    /// when unknown.
    pub fn program(&self, database: Option<&str>, kind: Kind, name: &str) -> Option<bool> {
        let database = database.or(self.default_database.as_deref()).unwrap_or_default();
        let homes = [&*self.fold(database), ""].map(|home| self.databases.get(home));
        let homes = homes.iter().flatten();
        let program = (kind.name(), name.to_lowercase());
        if kind == Kind::CreateTrigger && homes.clone().any(|home| home.lost_triggers) {
            return None;
        }
        if homes.clone().any(|home| home.programs.contains(&program)) {
            return Some(true);
        }
        if homes.clone().any(|home| home.all_programs) {
            return Some(false);
        }
        // A dump has triggers unless they are left out, and routines and events only where they are asked for.
        let first = (kind.name(), String::new());
        let mut next = homes.filter_map(|home| home.programs.range(&first..).next());
        let dumped = kind == Kind::CreateTrigger || next.any(|(of, _)| *of == kind.name());
        (dumped && self.holds_all_of(database)).then_some(false)
    }

    /// What these names stand for, to be put back.
    pub(crate) fn checkpoint_names(&self, names: &[ObjectName], database: Option<&str>) -> Checkpoint {
        let mut kept = Vec::new();
        for name in names {
            let database = name.database_or(database).unwrap_or_default();
            let object = self.fold(&name.name.value).into_owned();
            let unnamed = (!database.is_empty()).then(String::new);
            for home in [self.fold(database).into_owned()].into_iter().chain(unnamed) {
                let there = self.databases.get(&home);
                let was =
                    there.map(|there| ([there.complete, there.lost_triggers], there.objects.get(&object).cloned()));
                kept.push((home, object.clone(), was));
            }
        }
        Checkpoint(kept)
    }

    /// Puts names back as they were kept.
    pub(crate) fn put_back(&mut self, kept: Checkpoint) {
        for (home, name, was) in kept.0 {
            let Some(([complete, lost_triggers], object)) = was else {
                self.databases.remove(&home);
                continue;
            };
            let Some(there) = self.databases.get_mut(&home) else { continue };
            there.complete = complete;
            there.lost_triggers = lost_triggers;
            match object {
                Some(object) => there.objects.insert(name, object),
                None => there.objects.remove(&name),
            };
        }
    }

    /// Without any database in the question, a name that stands in one database only is meant.
    fn find_in_any_database(&self, name: &str) -> Option<&Object> {
        let named = self.databases.iter().filter(|(database, _)| !database.is_empty());
        let mut found = named.filter_map(|(_, database)| database.objects.get(name));
        let first = found.next()?;
        found.next().is_none().then_some(first)
    }

    /// Puts a table in, in place of one of the same name.
    pub fn insert(&mut self, table: impl Into<Arc<Table>>) {
        let table = table.into();
        let database = table.database.as_deref().or(self.default_database.as_deref()).unwrap_or_default();
        let (database, name) = (self.fold(database).into_owned(), self.fold(&table.name).into_owned());
        self.note_parents(&table);
        let objects = &mut self.databases.entry(database).or_default().objects;
        objects.insert(name, Object::Table(table));
    }

    pub(super) fn note_parents(&mut self, table: &Table) {
        self.parents.extend(table.foreign_keys.iter().map(|key| key.parent_table.clone()));
    }

    /// Whether a foreign key has referred to a table of that name.
    pub(crate) fn is_parent(&self, name: &str) -> bool {
        self.parents.contains(name)
    }

    /// The definitions are those of tables that have been in use: what they do not show is unknown.
    pub(super) fn forget_history(&mut self) {
        for object in self.databases.values_mut().flat_map(|database| database.objects.values_mut()) {
            let Object::Table(table) = object else { continue };
            if table.hidden_doc_id == HiddenDocId::Gone || table.supposed {
                let table = Arc::make_mut(table);
                // They are there.
                table.supposed = false;
                if table.hidden_doc_id == HiddenDocId::Gone {
                    table.hidden_doc_id = HiddenDocId::Unknown;
                }
            }
        }
    }

    /// Says what no definition shows: what became of the hidden column of FULLTEXT keys that are gone, and the format in which the
    /// rows are kept, in any case. A table that is not known stays so.
    pub fn set_history(&mut self, database: &str, name: &str, hidden: HiddenDocId, format: Option<&str>) {
        let usual = self.settings.row_format.clone();
        let (database, name) = (self.fold(database).into_owned(), self.fold(name).into_owned());
        let object = self.databases.get_mut(&database).and_then(|database| database.objects.get_mut(&name));
        let Some(Object::Table(table)) = object else { return };
        let table = Arc::make_mut(table);
        if !table.needs_doc_id() {
            table.hidden_doc_id = hidden;
        }
        let format = format.map(str::to_ascii_uppercase).filter(|format| table.is_innodb() && *format != usual);
        table.old_format = format.filter(|_| table.options.row_format.is_none());
    }

    /// Says which keys of a table the server has made for foreign keys. No definition shows that.
    pub(crate) fn set_implicit_keys(&mut self, database: &str, name: &str, keys: &[String]) {
        let Some(known) = self.table(Some(database), name).table() else { return };
        let mut table = Table::clone(known);
        table.keys.iter_mut().for_each(|key| key.generated_for_fk = keys.contains(&key.name));
        self.insert(table);
    }

    /// Says that a table was rebuilt: in today's format.
    pub fn rebuilt(&mut self, table: &Table) {
        let database = self.fold(table.database.as_deref().unwrap_or_default()).into_owned();
        let name = self.fold(&table.name).into_owned();
        let object = self.databases.get_mut(&database).and_then(|database| database.objects.get_mut(&name));
        if let Some(Object::Table(table)) = object.filter(|_| table.old_format.is_some()) {
            Arc::make_mut(table).old_format = None;
        }
    }

    /// Every table that is known, in order of database and name.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.databases.values().flat_map(|database| database.objects.values()).filter_map(|object| match object {
            Object::Table(table) => Some(table),
            _ => None,
        })
    }
}
