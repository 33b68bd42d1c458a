//! The privileges that a statement needs, according to the server's source (11.8.6: `sql_parse.cc`, `sql_alter.cc`,
//! `sql_partition_admin.cc`, `sql_view.cc`, `sql_trigger.cc`, `events.cc`, `sql_admin.cc`). No more than that: demanding an
//! unneeded privilege would refuse a statement that works.
//!
//! Roles and wildcards count. These needs are easy to miss:
//!
//! | statement | what the server asks for |
//! |---|---|
//! | a rename of a table | ALTER, DROP on the old name; CREATE, INSERT on the new one |
//! | a new foreign key | any one of REFERENCES, SELECT, INSERT, UPDATE, DELETE on the parent |
//! | EXCHANGE PARTITION | ALTER, DROP, INSERT, CREATE on both tables |
//! | OPTIMIZE, ANALYZE, REPAIR | SELECT, INSERT |
//! | CREATE, DROP TRIGGER | TRIGGER, and SUPER unless `log_bin_trust_function_creators=ON`: a Galera node asks for it without a binary log too |
//! | CREATE FUNCTION | CREATE ROUTINE; with a binary log, SUPER as for triggers |
//! | somebody else as DEFINER | SET USER (before 11.0 SUPER will do) |
//!
//! The check matters: the server rejects an unprivileged `ALTER TABLE .. RENAME TO` on its own node only, and the others run it.

use serde::{Deserialize, Serialize};

use crate::ddl::ast::{
    Body, CreateSource, CreateTable, Kind, ObjectName, Operation, PartitionOp, References, Statement,
};
use crate::sql::{Cursor, Dialect, TableName, tokens};
use definer::{DEFINER_SEARCH_TOKENS, Definer, definer};

/// Where a privilege is granted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Level {
    /// `*.*`
    Everything,
    /// `db.*`
    Database(String),
    /// `db.table`; also a view or a sequence.
    Table(TableName),
    Routine {
        /// `PROCEDURE`, `FUNCTION`, `PACKAGE`, `PACKAGE BODY`.
        kind: String,
        name: TableName,
    },
}

impl Level {
    /// The database that contains this level; `None` for `*.*`.
    pub fn database(&self) -> Option<&str> {
        match self {
            Self::Everything => None,
            Self::Database(database) => Some(database),
            Self::Table(name) | Self::Routine { name, .. } => Some(&name.database),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Right {
    /// The privilege's name in upper case, as in GRANT.
    pub privilege: String,
    pub on: Level,
}

/// The condition under which a privilege is needed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum When {
    #[default]
    Always,
    /// Needed unless the tool connects as this account (`'user'@'host'`), which the statement names as DEFINER.
    NotBy(String),
    /// Needed where `log_bin_trust_function_creators` is OFF. A Galera node counts as having a binary log.
    Untrusted,
    /// Needed where `log_bin_trust_function_creators` is OFF and the node writes a binary log.
    UntrustedInLog,
}

impl When {
    fn is_always(&self) -> bool {
        *self == Self::Always
    }
}

/// A privilege that a statement requires of the account, with its alternatives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Need {
    /// Any one of these rights is enough; the first is the one to recommend. Empty where the need is unknown.
    pub any: Vec<Right>,
    #[serde(default, skip_serializing_if = "When::is_always")]
    pub when: When,
    /// Set where `any` is enough but less might do. The text says what the real need depends on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsure: Option<String>,
}

/// The privileges that the statement `tree`, parsed from `text`, needs. Unqualified names are in `database`.
pub fn needs(tree: &Statement, text: &str, dialect: Dialect, database: Option<&str>) -> Vec<Need> {
    let text = tree.span.of(text);
    let tokens = tokens(text, dialect);
    let mut reader = NeedsReader { words: Cursor::new(text, dialect, &tokens), database, needs: Vec::new() };
    reader.statement(tree);
    if let Some(definer) = definer(reader.words).filter(|_| has_definer(tree.kind)) {
        reader.definer(definer);
    }
    reader.needs
}

/// Whether this kind of statement can have a DEFINER clause.
fn has_definer(kind: Kind) -> bool {
    use Kind as K;
    matches!(kind, K::CreateView | K::AlterView | K::CreateTrigger | K::CreateEvent | K::AlterEvent)
        || matches!(kind, K::CreateProcedure | K::CreateFunction | K::CreatePackage | K::CreatePackageBody)
}

fn right(privilege: &str, on: Level) -> Right {
    Right { privilege: privilege.to_owned(), on }
}

struct NeedsReader<'a> {
    words: Cursor<'a>,
    database: Option<&'a str>,
    needs: Vec<Need>,
}

impl NeedsReader<'_> {
    fn statement(&mut self, tree: &Statement) {
        use Kind as K;
        let objects = &tree.objects;
        if matches!(tree.body, Body::Opaque) {
            self.may_need_any_of(Vec::new(), "which of its clauses take more");
        }
        match tree.kind {
            K::AlterTable => self.alter_table(tree),
            K::CreateTable => self.create_table(tree),
            K::CreateIndex | K::DropIndex => self.need_on_tables(&["INDEX"], objects),
            K::TruncateTable => self.need_on_tables(&["DROP"], objects),
            K::RenameTable => {
                self.need_on_tables(&["ALTER", "DROP"], objects);
                if let Body::RenameTable { renames, .. } = &tree.body {
                    renames.iter().for_each(|rename| self.need_on_table(&["CREATE", "INSERT"], &rename.to));
                }
            }
            K::DropTable | K::DropSequence | K::DropView => {
                // Dropping a temporary table needs no privilege.
                if !matches!(&tree.body, Body::Drop(drop) if drop.temporary) {
                    self.need_on_tables(&["DROP"], objects);
                }
            }
            K::CreateView | K::AlterView => self.view(tree),
            K::CreateSequence => match &tree.body {
                Body::Sequence(sequence) => self.create(objects, sequence.temporary, sequence.or_replace),
                _ => self.need_on_tables(&["CREATE"], objects),
            },
            K::AlterSequence => self.need_on_tables(&["ALTER"], objects),
            K::OptimizeTable | K::AnalyzeTable | K::RepairTable => self.need_on_tables(&["SELECT", "INSERT"], objects),
            K::CreateDatabase | K::AlterDatabase | K::DropDatabase => self.databases(tree),
            K::CreateTrigger | K::DropTrigger => self.trigger(tree),
            K::CreateProcedure | K::CreatePackage | K::CreatePackageBody | K::CreateFunction => {
                self.create_routine(tree)
            }
            K::AlterProcedure
            | K::AlterFunction
            | K::DropProcedure
            | K::DropFunction
            | K::DropPackage
            | K::DropPackageBody => self.routine(tree),
            K::CreateEvent | K::AlterEvent | K::DropEvent => self.need_on_database("EVENT", objects),
            K::CreateServer | K::AlterServer | K::DropServer => {
                self.need(&["FEDERATED ADMIN"], Some(Level::Everything))
            }
            K::CreateUser | K::CreateRole => self.need_for_accounts("INSERT"),
            K::DropUser | K::DropRole => self.need_for_accounts("DELETE"),
            K::AlterUser | K::RenameUser => self.need_for_accounts("UPDATE"),
            K::InstallPlugin | K::InstallSoname => self.need_for_plugin("INSERT"),
            K::UninstallPlugin | K::UninstallSoname => self.need_for_plugin("DELETE"),
            // On some versions FLUSH STATUS affects only the session, and needs no privilege.
            K::Flush if self.words.find_phrase(&["STATUS"]).is_some() => {}
            K::Flush => self.need(&["RELOAD"], Some(Level::Everything)),
            K::Grant | K::Revoke => {
                let all = vec![right("GRANT OPTION", Level::Everything)];
                self.may_need_any_of(
                    all,
                    "what it gives or takes away, which the account must have itself, with GRANT OPTION",
                );
            }
            K::SetPassword | K::SetDefaultRole => {
                let all = vec![right("UPDATE", Level::Database("mysql".to_owned()))];
                self.may_need_any_of(all, "whose it is");
            }
            _ => self.may_need_any_of(Vec::new(), "what the server asks for"),
        }
    }

    fn alter_table(&mut self, tree: &Statement) {
        let Body::AlterTable(alter) = &tree.body else { return self.need_on_tables(&["ALTER"], &tree.objects) };
        let table = &alter.table;
        if alter.clauses.is_empty() {
            self.need_on_table(&["ALTER"], table);
        }
        for operation in alter.operations() {
            match operation {
                Operation::Partition(partition) => self.partition(table, partition),
                other => {
                    self.need_on_table(&["ALTER"], table);
                    self.clause(table, other);
                }
            }
        }
    }

    /// Adds the privileges that a clause needs besides ALTER. Keys need no more.
    fn clause(&mut self, table: &ObjectName, operation: &Operation) {
        match operation {
            Operation::RenameTable(to) => {
                self.need_on_table(&["DROP"], table);
                self.need_on_table(&["CREATE", "INSERT"], to);
            }
            Operation::AddForeignKey(key) => self.need_on_parent(table, &key.references),
            Operation::AddColumn { column, .. }
            | Operation::ModifyColumn { column, .. }
            | Operation::ChangeColumn { column, .. } => {
                if let Some(references) = &column.references {
                    self.need_on_parent(table, references);
                }
            }
            Operation::Opaque => {
                self.may_need_any_of(Vec::new(), "whether a clause that was not understood takes more")
            }
            _ => {}
        }
    }

    fn partition(&mut self, table: &ObjectName, partition: &PartitionOp) {
        use PartitionOp as P;
        const MOVE_ROWS_PRIVILEGES: &[&str] = &["ALTER", "DROP", "INSERT", "CREATE"];
        match partition {
            P::Drop { .. } => self.need_on_table(&["ALTER", "DROP"], table),
            P::Truncate(_) => self.need_on_table(&["DROP"], table),
            P::Exchange { table: other, .. } => {
                self.need_on_table(MOVE_ROWS_PRIVILEGES, table);
                self.need_on_table(MOVE_ROWS_PRIVILEGES, other);
            }
            P::ConvertToTable { table: new, .. } => {
                self.need_on_table(&["ALTER", "DROP"], table);
                self.need_on_table(&["CREATE", "INSERT"], new);
            }
            P::ConvertFromTable { table: other, .. } => {
                self.need_on_table(&["ALTER", "DROP"], table);
                self.need_on_table(MOVE_ROWS_PRIVILEGES, other);
            }
            P::Analyze { .. } | P::Optimize(_) | P::Repair(_) => self.need_on_table(&["SELECT", "INSERT"], table),
            // Any privilege on the table will do.
            P::Check(_) => {}
            _ => self.need_on_table(&["ALTER"], table),
        }
    }

    fn create_table(&mut self, tree: &Statement) {
        let Body::CreateTable(create) = &tree.body else { return self.need_on_tables(&["CREATE"], &tree.objects) };
        let CreateTable { table, columns, foreign_keys, .. } = &**create;
        self.create(&tree.objects, create.temporary, create.or_replace);
        match &create.source {
            Some(CreateSource::Like(other)) => self.need_on_table(&["SELECT"], other),
            Some(CreateSource::Query(_)) => {
                if !create.temporary {
                    self.need_on_table(&["INSERT"], table);
                }
                self.need_select();
            }
            None => {}
        }
        let of_columns = columns.iter().filter_map(|column| column.references.as_ref());
        foreign_keys
            .iter()
            .map(|key| &key.references)
            .chain(of_columns)
            .for_each(|parent| self.need_on_parent(table, parent));
    }

    fn create(&mut self, objects: &[ObjectName], temporary: bool, or_replace: bool) {
        match (temporary, or_replace) {
            (true, _) => self.need_on_database("CREATE TEMPORARY TABLES", objects),
            (false, true) => self.need_on_tables(&["CREATE", "DROP"], objects),
            (false, false) => self.need_on_tables(&["CREATE"], objects),
        }
    }

    /// Adds the privilege needed on a foreign key's parent. An unqualified parent is looked for in the default database.
    fn need_on_parent(&mut self, child: &ObjectName, references: &References) {
        let name = &references.table;
        let Some(database) = name.database_or(self.database).or_else(|| child.database_or(None)) else { return };
        let on = Level::Table(TableName::new(database, &name.name.value));
        let any = ["REFERENCES", "SELECT", "INSERT", "UPDATE", "DELETE"].map(|privilege| right(privilege, on.clone()));
        self.need_any_of(any.to_vec());
    }

    fn view(&mut self, tree: &Statement) {
        let replaces = matches!(&tree.body, Body::View(view) if view.or_replace);
        let Some(database) = tree.objects.first().and_then(|name| name.database_or(self.database)) else { return };
        let levels = [
            // The database comes first, as the level to grant: only CREATE can be granted on an object that does not exist yet.
            Level::Database(database.to_owned()),
            Level::Table(TableName::new(database, &tree.objects[0].name.value)),
        ];
        for privilege in ["CREATE VIEW", "DROP"].iter().take(1 + usize::from(replaces)) {
            self.need_any_of(levels.iter().map(|on| right(privilege, on.clone())).collect());
        }
        self.need_select();
    }

    fn databases(&mut self, tree: &Statement) {
        let default = self.database.map(ToOwned::to_owned);
        let (privileges, names): (&[&str], Vec<String>) = match &tree.body {
            Body::Database(it) => {
                let privileges: &[&str] = match tree.kind {
                    Kind::AlterDatabase => &["ALTER"],
                    _ if it.or_replace => &["CREATE", "DROP"],
                    _ => &["CREATE"],
                };
                (privileges, it.name.as_ref().map(|name| name.value.clone()).or(default).into_iter().collect())
            }
            Body::Drop(drop) => (&["DROP"], drop.names.iter().map(|name| name.name.value.clone()).collect()),
            _ => return,
        };
        for name in names {
            self.need(privileges, Some(Level::Database(name)));
        }
    }

    fn trigger(&mut self, tree: &Statement) {
        let [trigger, rest @ ..] = &tree.objects[..] else { return };
        let database = trigger.database_or(self.database).map(ToOwned::to_owned);
        let table = rest.first().and_then(|table| {
            let database = table.database_or(database.as_deref())?;
            Some(Level::Table(TableName::new(database, &table.name.value)))
        });
        match (table, database) {
            (Some(table), _) => self.need(&["TRIGGER"], Some(table)),
            // DROP TRIGGER does not name the trigger's table.
            (None, Some(database)) => {
                self.may_need_any_of(
                    vec![right("TRIGGER", Level::Database(database))],
                    "which table the trigger is of",
                );
            }
            (None, None) => {}
        }
        let any = vec![right("SUPER", Level::Everything)];
        self.push(Need { any, when: When::Untrusted, unsure: None });
    }

    fn create_routine(&mut self, tree: &Statement) {
        if self.words.find_phrase(&["SONAME"]).is_some() {
            return self.need(&["INSERT"], Some(Level::Database("mysql".to_owned())));
        }
        self.need_on_database("CREATE ROUTINE", &tree.objects);
        if self.words.find_phrase(&["OR", "REPLACE"]).is_some_and(|at| at + 2 <= DEFINER_SEARCH_TOKENS) {
            self.routine(tree);
        }
        if tree.kind == Kind::CreateFunction {
            let any = vec![right("SUPER", Level::Everything)];
            self.push(Need { any, when: When::UntrustedInLog, unsure: None });
        }
    }

    /// Adds the privilege to alter or drop a routine. The routine's creator has it already.
    fn routine(&mut self, tree: &Statement) {
        use Kind as K;
        let Some(name) = tree.objects.first() else { return };
        let Some(database) = name.database_or(self.database).map(ToOwned::to_owned) else { return };
        let routine = Level::Routine {
            kind: routine_word(tree.kind).to_owned(),
            name: TableName::new(&database, &name.name.value),
        };
        let mut any = vec![right("ALTER ROUTINE", routine), right("ALTER ROUTINE", Level::Database(database))];
        if tree.kind == K::DropFunction && name.database.is_none() {
            // An unqualified function may be a UDF from a shared library.
            any.push(right("DELETE", Level::Database("mysql".to_owned())));
        }
        self.need_any_of(any);
    }

    fn need_for_accounts(&mut self, privilege: &str) {
        let mysql = Level::Database("mysql".to_owned());
        self.need_any_of(vec![right("CREATE USER", Level::Everything), right(privilege, mysql)]);
    }

    fn need_for_plugin(&mut self, privilege: &str) {
        self.need(&[privilege], Some(Level::Table(TableName::new("mysql", "plugin"))));
    }

    /// Adds the needs of a statement's query. The query is not analyzed, so only SELECT on `*.*` is certain to be enough.
    fn need_select(&mut self) {
        if self.words.find_phrase(&["FROM"]).is_some() {
            self.may_need_any_of(vec![right("SELECT", Level::Everything)], "what its query reads");
        }
    }

    fn definer(&mut self, definer: Definer) {
        let any = vec![right("SET USER", Level::Everything)];
        match definer {
            Definer::Account(account) => self.push(Need { any, when: When::NotBy(account), unsure: None }),
            Definer::NameOnly => self.may_need_any_of(any, "whether the DEFINER is a role that is in force"),
        }
    }

    /// Adds a privilege on the database of the first object.
    fn need_on_database(&mut self, privilege: &str, objects: &[ObjectName]) {
        let database = objects.first().and_then(|name| name.database_or(self.database));
        self.need(&[privilege], database.map(|name| Level::Database(name.to_owned())));
    }

    fn need_on_tables(&mut self, privileges: &[&str], objects: &[ObjectName]) {
        objects.iter().for_each(|name| self.need_on_table(privileges, name));
    }

    fn need_on_table(&mut self, privileges: &[&str], name: &ObjectName) {
        // Without a database no need is added: the server refuses the statement for that reason anyway.
        let on = name.database_or(self.database).map(|it| Level::Table(TableName::new(it, &name.name.value)));
        self.need(privileges, on);
    }

    fn need(&mut self, privileges: &[&str], on: Option<Level>) {
        let Some(on) = on else { return };
        for privilege in privileges {
            self.need_any_of(vec![right(privilege, on.clone())]);
        }
    }

    fn need_any_of(&mut self, any: Vec<Right>) {
        self.push(Need { any, when: When::Always, unsure: None });
    }

    fn may_need_any_of(&mut self, any: Vec<Right>, why: &str) {
        self.push(Need { any, when: When::Always, unsure: Some(why.to_owned()) });
    }

    fn push(&mut self, need: Need) {
        if !self.needs.contains(&need) {
            self.needs.push(need);
        }
    }
}

/// What GRANT calls the routine that a statement is about.
pub(super) fn routine_word(kind: Kind) -> &'static str {
    use Kind as K;
    match kind {
        K::CreateFunction | K::AlterFunction | K::DropFunction => "FUNCTION",
        K::CreatePackage | K::DropPackage => "PACKAGE",
        K::CreatePackageBody | K::DropPackageBody => "PACKAGE BODY",
        _ => "PROCEDURE",
    }
}

mod definer;
pub(crate) mod grants;
pub(super) mod own_definer;
#[cfg(test)]
mod tests;
