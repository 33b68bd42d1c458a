//! What a statement makes of the tables.

use std::sync::Arc;

use super::alter::{self, IF_EXISTS_HINT, IF_NOT_EXISTS_HINT};
use super::catalog::{Catalog, Database, Lookup, Object};
use super::column::same_name;
use super::{HiddenDocId, Settings, Table};
use crate::ddl::Refusal;
use crate::ddl::ast::{
    AlterTable, Body, CreateIndex, CreateSource, CreateTable, DatabaseDef, DropIndex, DropObjects, Kind, ObjectName,
    Operation, PartitionOp, Statement,
};

/// More columns, keys or clauses than this are not modelled, so that a hostile text costs no time: a server takes 4096
/// columns and 64 keys.
const MAX_MODELLED_PARTS: usize = 4300;
/// The same of keys that one statement adds. Each is held against every other one.
const MAX_ADDED_KEYS: usize = 256;
/// So many parts of tables are copied by LIKE at most: some 50 MB.
const MAX_PARTS_COPIED_BY_LIKE: usize = 250_000;

/// The table that a statement acts on, before and after it.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// As it was; `None` when it is not known, or was absent.
    pub before: Option<Arc<Table>>,
    /// As it is now; `None` when it is not known, or gone.
    pub after: Option<Arc<Table>>,
    /// Why the server refuses the statement: it names a column that is not there, makes a table that exists already.
    /// [`Catalog::run`] finds more than [`Catalog::apply`].
    pub problems: Vec<Refusal>,
}

impl Catalog {
    /// Reads CREATE TABLE statements as `mariadb-dump --no-data` or SHOW CREATE TABLE print them. Statements of other
    /// kinds are followed too; what is not understood makes its table incomplete.
    pub fn from_dump(text: &str, settings: Settings) -> Self {
        let dialect = settings.dialect;
        let mut catalog = Self::new(settings);
        for statement in crate::sql::split(text, &dialect).statements() {
            let parsed = crate::ddl::parse(statement.text, statement.dialect);
            catalog.apply(&parsed, statement.text, statement.database.as_deref());
        }
        catalog.forget_history();
        catalog
    }

    /// Follows a statement. `text` is the text that it was parsed from, `database` the default database in force;
    /// without one, the catalog's own.
    pub fn apply(&mut self, statement: &Statement, text: &str, database: Option<&str>) -> Applied {
        let default = database.map(str::to_owned).or_else(|| self.default_database.clone());
        let database = default.as_deref();
        match &statement.body {
            Body::CreateTable(create) => self.create_table(create, text, database),
            Body::AlterTable(alter) => self.alter_table(alter, text, database),
            Body::CreateIndex(create) => self.create_index(create, database),
            Body::DropIndex(drop) => self.drop_index(drop, database),
            Body::RenameTable { if_exists, renames } => {
                let mut applied = Applied::default();
                for (index, rename) in renames.iter().enumerate() {
                    let one = self.rename(&rename.from, &rename.to, *if_exists, database);
                    applied.problems.extend(one.problems);
                    if index == 0 {
                        (applied.before, applied.after) = (one.before, one.after);
                    }
                }
                applied
            }
            Body::Drop(drop) if statement.kind == Kind::DropDatabase => {
                let mut problems = Vec::new();
                for name in &drop.names {
                    let database = self.fold(&name.name.value).into_owned();
                    if !drop.if_exists && self.has_database(&database) == Some(false) {
                        let text = format!("There is no database `{}`. {IF_EXISTS_HINT}", name.name.value);
                        problems.push(Refusal::does_not_fit(name.span(), text));
                    }
                    self.drop_unqualified_tables(&database);
                    self.databases.insert(database, Database { complete: true, ..Database::default() });
                }
                Applied { problems, ..Applied::default() }
            }
            Body::Drop(drop) => self.drop_objects(drop, database),
            Body::View(view) => self.put(&view.view, Object::View, database),
            Body::Sequence(sequence) => self.put(&sequence.sequence, Object::Sequence, database),
            Body::Database(def) => self.set_database(def, statement.kind == Kind::CreateDatabase, database),
            Body::TruncateTable { table, .. } => self.unchanged(table, database),
            Body::Maintenance(maintenance) => {
                maintenance.tables.first().map_or_else(Applied::default, |table| self.unchanged(table, database))
            }
            Body::Use(name) => {
                self.default_database = Some(name.value.clone());
                Applied::default()
            }
            Body::Head => {
                self.set_program(statement, database);
                self.set_accounts(statement, text);
                Applied::default()
            }
            _ => match statement.objects.first() {
                // A statement on a table that was not understood leaves it in an unknown state.
                Some(table) if statement.kind == Kind::AlterTable => {
                    let before = self.known_table(table, database);
                    self.forget(table, database);
                    Applied { before, ..Applied::default() }
                }
                _ => Applied::default(),
            },
        }
    }

    /// The tables of a dump without USE belong to the default database, and go with it.
    fn drop_unqualified_tables(&mut self, dropped: &str) {
        if self.default_database.as_deref().is_some_and(|default| self.fold(default) == dropped) {
            self.databases.remove("");
        }
    }

    fn known_table(&self, name: &ObjectName, database: Option<&str>) -> Option<Arc<Table>> {
        self.table(name.database_or(database), &name.name.value).table().cloned()
    }

    fn unchanged(&self, name: &ObjectName, database: Option<&str>) -> Applied {
        let table = self.known_table(name, database);
        Applied { before: table.clone(), after: table, problems: self.refusals_if_absent(name, database) }
    }

    fn refusals_if_absent(&self, name: &ObjectName, database: Option<&str>) -> Vec<Refusal> {
        match self.table(name.database_or(database), &name.name.value) {
            Lookup::Absent => {
                vec![Refusal::does_not_fit(
                    name.span(),
                    format!("The table {} does not exist.", name.qualified(database)),
                )]
            }
            _ => Vec::new(),
        }
    }

    /// The objects of the database in which a name is kept.
    fn database_of_mut(&mut self, name: &ObjectName, database: Option<&str>) -> &mut Database {
        let database = name.database_or(database).unwrap_or_default();
        let database = self.fold(database).into_owned();
        let object = self.fold(&name.name.value);
        let holds = |home: &str| self.databases.get(home).is_some_and(|home| home.objects.contains_key(&*object));
        // A dump without USE has its tables under no name; they are wherever they were found.
        let elsewhere = !database.is_empty() && !holds(&database) && holds("");
        // A migration without USE changes the table in the one database that has it, where foreign keys look for it.
        let holders = Vec::from_iter(self.databases.keys().filter(|home| database.is_empty() && holds(home)));
        let home = match holders[..] {
            [only] => only.clone(),
            _ if elsewhere => String::new(),
            _ => database,
        };
        self.databases.entry(home).or_default()
    }

    fn put(&mut self, name: &ObjectName, object: Object, database: Option<&str>) -> Applied {
        let key = self.fold(&name.name.value).into_owned();
        if let Object::Table(table) = &object {
            self.note_parents(table);
        }
        self.database_of_mut(name, database).objects.insert(key, object);
        Applied::default()
    }

    /// Triggers, routines and events come and go.
    fn set_program(&mut self, statement: &Statement, database: Option<&str>) {
        let Some(name) = statement.objects.first() else { return };
        let (makes, kind) = match statement.kind {
            kind @ (Kind::CreateTrigger | Kind::CreateProcedure | Kind::CreateFunction | Kind::CreateEvent) => {
                (true, kind)
            }
            Kind::DropTrigger => (false, Kind::CreateTrigger),
            Kind::DropProcedure => (false, Kind::CreateProcedure),
            Kind::DropFunction => (false, Kind::CreateFunction),
            Kind::DropEvent => (false, Kind::CreateEvent),
            _ => return,
        };
        let home = self.fold(name.database_or(database).unwrap_or_default()).into_owned();
        let program = (kind.name(), name.name.value.to_lowercase());
        if makes {
            self.databases.entry(home).or_default().programs.insert(program);
        } else {
            for home in [home, String::new()] {
                if let Some(home) = self.databases.get_mut(&home) {
                    home.programs.remove(&program);
                }
            }
        }
    }

    fn put_table(&mut self, name: &ObjectName, table: Table, database: Option<&str>) -> Arc<Table> {
        let table = Arc::new(table);
        self.put(name, Object::Table(Arc::clone(&table)), database);
        table
    }

    fn forget(&mut self, name: &ObjectName, database: Option<&str>) {
        let key = self.fold(&name.name.value).into_owned();
        let home = self.database_of_mut(name, database);
        home.complete = false;
        home.objects.remove(&key);
    }

    /// The default character set and collation of a database.
    fn charset(&self, database: Option<&str>) -> (Option<String>, Option<String>) {
        let known = database.and_then(|name| self.databases.get(&*self.fold(name)));
        match known {
            Some(Database { charset: Some(charset), collation, .. }) => (Some(charset.clone()), collation.clone()),
            _ => (self.settings.charset.clone(), self.settings.collation.clone()),
        }
    }

    fn create_table(&mut self, create: &CreateTable, text: &str, database: Option<&str>) -> Applied {
        let name = &create.table;
        let exists = self.known_table(name, database).filter(|_| !create.or_replace && !create.temporary);
        if create.or_replace {
            self.database_of_mut(name, database).lost_triggers = true;
        }
        if exists.is_some() && create.if_not_exists {
            return Applied { before: exists.clone(), after: exists, problems: Vec::new() };
        }
        // A dump may hold a stand-in for a view before the view, or a table twice: the later one counts.
        let mut applied = self.new_table(create, text, database);
        let problem = exists.map(|table| format!("The table {} is there already. {IF_NOT_EXISTS_HINT}", table.name));
        applied.problems.extend(problem.map(|text| Refusal::does_not_fit(name.span(), text)));
        applied
    }

    fn new_table(&mut self, create: &CreateTable, text: &str, database: Option<&str>) -> Applied {
        let name = &create.table;
        if let Some(CreateSource::Like(source)) = &create.source {
            let Some(source) = self.known_table(source, database) else {
                self.forget(name, database);
                return Applied::default();
            };
            let partitions = source.partitioning.as_ref().map_or(0, |by| by.partitions.len());
            self.copied += partitions + source.keys.len() + source.checks.len();
            // A few bytes copy much, and no migration does so for long. What the table holds is then unknown.
            if self.copied > MAX_PARTS_COPIED_BY_LIKE {
                self.forget(name, database);
                return Applied::default();
            }
            let mut table = (*source).clone();
            table.database = name.database_or(database).map(str::to_owned);
            name.name.value.clone_into(&mut table.name);
            table.temporary = create.temporary;
            table.hidden_doc_id = if table.needs_doc_id() { HiddenDocId::There } else { HiddenDocId::Gone };
            table.old_format = None;
            // Foreign keys and the counter are not copied. Keys that were made for foreign keys stay replaceable (10.11.19).
            table.foreign_keys.clear();
            table.options.auto_increment = None;
            return Applied { after: Some(self.put_table(name, table, database)), ..Applied::default() };
        }
        let elements = [create.columns.len(), create.keys.len(), create.foreign_keys.len(), create.checks.len()];
        if elements.iter().sum::<usize>() > MAX_MODELLED_PARTS {
            self.forget(name, database);
            return Applied::default();
        }
        let unknown = || self.table(name.database_or(database), &name.name.value) == Lookup::Unknown;
        let (charset, collation) = self.charset(name.database_or(database));
        let inherited = (charset.as_deref(), collation.as_deref());
        let mut table = Table::build(create, text, database, inherited, &self.settings);
        let home = name.database_or(database).and_then(|name| self.databases.get(&*self.fold(name)));
        let named = create.options.iter().any(|option| matches!(option.name.as_str(), "charset" | "collate"));
        table.supposed = create.if_not_exists && !create.temporary && unknown();
        table.charset_assumed =
            self.settings.charset_assumed && !named && home.is_none_or(|database| database.charset.is_none());
        let before = if create.or_replace { self.known_table(name, database) } else { None };
        Applied { before, after: Some(self.put_table(name, table, database)), problems: Vec::new() }
    }

    fn alter_table(&mut self, alter: &AlterTable, text: &str, database: Option<&str>) -> Applied {
        let name = &alter.table;
        let Some(before) = self.known_table(name, database) else {
            let problems = if alter.if_exists { Vec::new() } else { self.refusals_if_absent(name, database) };
            self.forget_renamed(alter, database);
            return Applied { problems, ..Applied::default() };
        };
        let is_key = |operation: &&Operation| matches!(operation, Operation::AddKey(_) | Operation::AddForeignKey(_));
        if alter.clauses.len() > MAX_MODELLED_PARTS || alter.operations().filter(is_key).count() > MAX_ADDED_KEYS {
            self.forget(name, database);
            return Applied { before: Some(before), ..Applied::default() };
        }
        let (charset, collation) = self.charset(name.database_or(database));
        let inherited = (charset.as_deref(), collation.as_deref());
        let mut altered = alter::alter(&before, alter, text, inherited, &self.settings);
        if !before.is_fully_known() {
            // What is missing here may be there.
            altered.problems.clear();
        }
        // CONVERT TO gives each text column a definition of its own, in a few bytes.
        self.copied += altered.table.columns.made_since(&before.columns);
        let mut applied = Applied { before: Some(before), after: None, problems: altered.problems };
        if self.copied > MAX_PARTS_COPIED_BY_LIKE {
            self.forget(name, database);
            return applied;
        }
        applied.after = Some(self.put_table(name, altered.table, database));
        for operation in alter.operations() {
            if let Operation::Partition(op) = operation {
                self.move_partition(op, applied.before.as_deref(), database);
            }
        }
        if let Some(to) = alter.renamed() {
            let renamed = self.rename(name, to, false, database);
            applied.problems.extend(renamed.problems);
            applied.after = renamed.after;
        }
        applied
    }

    /// What is known about neither table before is known about neither after.
    fn forget_renamed(&mut self, alter: &AlterTable, database: Option<&str>) {
        if let Some(to) = alter.renamed() {
            self.put(&alter.table, Object::Gone, database);
            self.forget(to, database);
        }
    }

    /// CONVERT PARTITION TO TABLE makes a table, CONVERT TABLE TO PARTITION takes one.
    fn move_partition(&mut self, op: &PartitionOp, source: Option<&Table>, database: Option<&str>) {
        match op {
            PartitionOp::ConvertToTable { table: name, .. } => {
                let Some(mut table) = source.cloned() else { return };
                table.partitioning = None;
                table.database = name.database_or(database).map(str::to_owned);
                name.name.value.clone_into(&mut table.name);
                self.put_table(name, table, database);
            }
            PartitionOp::ConvertFromTable { table, .. } => {
                self.put(table, Object::Gone, database);
            }
            _ => {}
        }
    }

    fn create_index(&mut self, create: &CreateIndex, database: Option<&str>) -> Applied {
        let Some(before) = self.known_table(&create.table, database) else {
            return Applied { problems: self.refusals_if_absent(&create.table, database), ..Applied::default() };
        };
        let mut table = (*before).clone();
        let mut problems = Vec::new();
        let name = create.key.written_name().map(|name| name.value.clone()).unwrap_or_default();
        let taken = table.key(&name).map(|key| key.id);
        match taken {
            Some(_) if create.key.if_not_exists => {
                return Applied { before: Some(Arc::clone(&before)), after: Some(before), problems };
            }
            Some(id) if create.or_replace => table.keys.retain(|key| key.id != id),
            _ => {}
        }
        table.incomplete |= !create.unknown.is_empty();
        problems.extend(table.add_key_def(&create.key).err());
        table.settle_keys();
        // The key of a foreign key may have given way, and left its name.
        if table.keys.iter().any(|key| Some(key.id) == taken) {
            problems.insert(
                0,
                Refusal::does_not_fit(
                    create.key.span,
                    format!("There is a key `{name}` already. {IF_NOT_EXISTS_HINT}"),
                ),
            );
        }
        if table.needs_doc_id() {
            table.hidden_doc_id = HiddenDocId::There;
        }
        if !before.is_fully_known() {
            problems.clear();
        }
        Applied { before: Some(before), after: Some(self.put_table(&create.table, table, database)), problems }
    }

    fn drop_index(&mut self, drop: &DropIndex, database: Option<&str>) -> Applied {
        let Some(before) = self.known_table(&drop.table, database) else {
            return Applied { problems: self.refusals_if_absent(&drop.table, database), ..Applied::default() };
        };
        let mut table = (*before).clone();
        table.keys.retain(|key| !same_name(&key.name, &drop.name.value));
        let mut problems = Vec::new();
        if table.keys.len() == before.keys.len() && !drop.if_exists && before.is_fully_known() {
            let text = format!("There is no key `{}` to drop. {IF_EXISTS_HINT}", drop.name.value);
            problems.push(Refusal::does_not_fit(drop.name.span, text));
        }
        Applied { before: Some(before), after: Some(self.put_table(&drop.table, table, database)), problems }
    }

    fn drop_objects(&mut self, drop: &DropObjects, database: Option<&str>) -> Applied {
        let mut applied = Applied::default();
        for (index, name) in drop.names.iter().enumerate() {
            if !drop.if_exists && !drop.temporary {
                applied.problems.extend(self.refusals_if_absent(name, database));
            }
            let before = self.known_table(name, database);
            if index == 0 {
                applied.before.clone_from(&before);
            }
            // DROP TEMPORARY never drops a table of the same name that is not.
            if !drop.temporary || before.is_some_and(|table| table.temporary) {
                self.database_of_mut(name, database).lost_triggers = true;
                self.put(name, Object::Gone, database);
            }
        }
        applied
    }

    fn rename(&mut self, from: &ObjectName, to: &ObjectName, if_exists: bool, database: Option<&str>) -> Applied {
        let old = self.known_table(from, database);
        let mut problems = if if_exists { Vec::new() } else { self.refusals_if_absent(from, database) };
        let stays = self.fold(&from.name.value) == self.fold(&to.name.value)
            && from.database_or(database).map(|name| self.fold(name))
                == to.database_or(database).map(|name| self.fold(name));
        if stays {
            return Applied { before: old.clone(), after: old, problems };
        }
        // One name serves tables, views and sequences.
        if !matches!(self.table(to.database_or(database), &to.name.value), Lookup::Absent | Lookup::Unknown) {
            let source = self.table(from.database_or(database), &from.name.value);
            if if_exists && matches!(source, Lookup::Absent | Lookup::Unknown) {
                return Applied::default();
            }
            problems.push(Refusal::does_not_fit(to.span(), format!("There is a {} already.", to.qualified(database))));
            return Applied { before: old, after: None, problems };
        }
        let moved = {
            let key = self.fold(&from.name.value).into_owned();
            self.database_of_mut(from, database).objects.insert(key, Object::Gone)
        };
        let Some(before) = old else {
            match moved {
                Some(object @ (Object::View | Object::Sequence)) => {
                    self.put(to, object, database);
                }
                _ => self.forget(to, database),
            }
            return Applied { problems, ..Applied::default() };
        };
        let mut table = (*before).clone();
        table.database = to.database_or(database).map(str::to_owned);
        // Foreign keys that InnoDB named after the table follow its name.
        let prefix = format!("{}_ibfk_", before.name);
        for key in &mut table.foreign_keys {
            if !self.settings.names_foreign_keys_by_table()
                && let Some(number) = key.name.strip_prefix(&prefix)
            {
                key.name = format!("{}_ibfk_{number}", to.name.value);
            }
        }
        to.name.value.clone_into(&mut table.name);
        let after = self.put_table(to, table, database);
        self.follow_parent(&before, &after);
        Applied { before: Some(before), after: Some(after), problems }
    }

    /// Foreign keys of other tables follow their parent.
    fn follow_parent(&mut self, old: &Table, new: &Table) {
        if !self.is_parent(&old.name) {
            return;
        }
        self.parents.insert(new.name.clone());
        for database in self.databases.values_mut() {
            for object in database.objects.values_mut() {
                let Object::Table(child) = object else { continue };
                let refers = |child: &Table, key: &super::ForeignKey| {
                    let parent = key.parent_database.as_ref().or(child.database.as_ref());
                    key.parent_table == old.name && parent == old.database.as_ref()
                };
                if !child.foreign_keys.iter().any(|key| refers(child, key)) {
                    continue;
                }
                let mut changed = (**child).clone();
                for key in &mut changed.foreign_keys {
                    if refers(child, key) {
                        key.parent_table.clone_from(&new.name);
                        if child.database != new.database {
                            key.parent_database.clone_from(&new.database);
                        }
                    }
                }
                *child = Arc::new(changed);
            }
        }
    }

    fn set_database(&mut self, def: &DatabaseDef, create: bool, default: Option<&str>) -> Applied {
        let Some(name) = def.name.as_ref().map(|name| name.value.as_str()).or(default) else {
            // Without a server at hand, the session that will run the file may have one.
            let problem =
                self.all_databases.then(|| Refusal::does_not_fit(None, "There is no default database to change."));
            return Applied { problems: problem.into_iter().collect(), ..Applied::default() };
        };
        let name = self.fold(name).into_owned();
        let problem = match self.has_database(&name) {
            Some(true) if create && !def.if_not_exists && !def.or_replace => {
                Some(format!("There is a database `{name}` already. IF NOT EXISTS keeps what is there."))
            }
            Some(false) if !create => Some(format!("There is no database `{name}`.")),
            _ => None,
        };
        let problems = problem
            .map(|text| Refusal::does_not_fit(def.name.as_ref().map(|name| name.span), text))
            .into_iter()
            .collect();
        let written = |option: &str| {
            def.options.iter().rev().find(|found| found.name == option).map(|found| found.value.as_str())
        };
        let (charset, collation) = (written("charset"), written("collate"));
        let inherited = (self.settings.charset.as_deref(), self.settings.collation.as_deref());
        let resolved = super::charset::resolve(charset, collation, inherited, &self.settings);
        if def.or_replace {
            self.drop_unqualified_tables(&name);
            self.databases.remove(&name);
        }
        let known = self.databases.contains_key(&name);
        let database = self.databases.entry(name).or_default();
        // A dump says IF NOT EXISTS of databases that hold more than it shows.
        if create && !known {
            database.complete = !def.if_not_exists;
        }
        if charset.is_some() || collation.is_some() {
            (database.charset, database.collation) = resolved;
        }
        database.there = true;
        Applied { problems, ..Applied::default() }
    }

    /// Whether a database is there; `None` where that is not known.
    fn has_database(&self, name: &str) -> Option<bool> {
        let there = self.databases.get(name).is_some_and(|database| database.there);
        (there || self.all_databases).then_some(there)
    }
}
