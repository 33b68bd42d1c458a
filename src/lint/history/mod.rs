//! The tables as the files before leave them: each file is judged on those.

pub(crate) mod keyless_tables;
pub(crate) mod known_columns;
pub(crate) mod seed_tables;
pub(crate) mod split_migration;
mod surroundings;
pub(crate) mod unique_keys;

use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use super::context::Context;
use super::file::nested_statements::{By, Executed};
use super::file::statement::Trust;
use super::findings::finding::Finding;
use crate::ddl::ast::{Body, Class, KeyType, Kind, ObjectName, Operation, Statement};
use crate::ddl::model::{Applied, Catalog, Lookup, Table};
use crate::ddl::{ServerProfile, broken_keys};
use crate::migration::Direction;
use crate::ordering::{Hazard, OfflineGraph};
use crate::sql::spliced;
use keyless_tables::Keyless;
use known_columns::{Earlier, EarlierColumns};
use seed_tables::Listed;
use split_migration::SplitMigration;
use unique_keys::{Unique, UniqueKeys};

/// What the files of one history have made so far.
#[derive(Clone, Debug)]
pub struct History {
    catalog: Catalog,
    graph: OfflineGraph,
    /// What is known of other tables.
    columns: EarlierColumns,
    unique: UniqueKeys,
    /// Tables, in lower case, whose definition is uncertain: what a server would refuse is not reported for them.
    doubted: HashSet<String>,
    /// Any table may be such a one.
    any_doubted: bool,
    /// What statements have named so far, in lower case, each with its databases.
    named: HashMap<String, HashSet<Option<String>>>,
    /// A file has made a FULLTEXT key or a compressed table: others may have them as well.
    blocks_instant: bool,
    pub(super) piece: SplitMigration,
    pub(super) listed: Listed,
    pub(super) keyless: Keyless,
    /// Tables, in lower case, that files which are reported on have made or changed.
    reported: HashSet<String>,
    /// The file is there for its tables only.
    pub(super) silent: bool,
    /// This file, and one before it, has a word of another database that the program replaces which runs the files.
    foreign_words: (bool, bool),
    /// Files before this one had a part in it.
    past: bool,
    /// Statements that do not fit what the files before them leave.
    misfits: usize,
    /// No file comes after the one that is looked at. What others come after has run somewhere.
    pub newest: bool,
}

/// What a statement meets and leaves.
#[derive(Debug, Default)]
pub(super) struct TableEffect {
    pub(super) applied: Applied,
    pub(super) trust: Trust,
    /// Columns of a table that is not known.
    pub(super) earlier: Earlier,
    /// Unique keys of a table that is not known.
    pub(super) unique: Vec<Unique>,
    /// It drops tables that no file before has named.
    pub(super) never_named: bool,
    /// No statement before it, in files that are reported on, has made or changed its table.
    pub(super) first: bool,
    pub(super) hazard: Option<Hazard>,
    pub(super) meant_table: Option<String>,
}

impl From<Applied> for TableEffect {
    fn from(applied: Applied) -> Self {
        Self { applied, ..Self::default() }
    }
}

impl History {
    /// Before the first file.
    pub fn new(context: &Context) -> Self {
        // Where there are several files, it is unknown which of them the schema has seen.
        let schema = context.schema.clone().filter(|_| !context.among_others);
        Self {
            catalog: schema.unwrap_or_else(|| Catalog::new(context.settings())),
            graph: context.graph.clone().unwrap_or_else(|| OfflineGraph::of_dump("", context.dialect())),
            columns: EarlierColumns::default(),
            unique: UniqueKeys::default(),
            doubted: HashSet::default(),
            any_doubted: false,
            named: HashMap::default(),
            blocks_instant: false,
            piece: SplitMigration::default(),
            listed: Listed::default(),
            keyless: Keyless::default(),
            reported: HashSet::default(),
            silent: false,
            foreign_words: (false, false),
            past: false,
            misfits: 0,
            newest: true,
        }
    }

    /// Something that is no SQL changes the tables, too.
    pub(crate) fn doubt_all(&mut self) {
        self.any_doubted = true;
    }

    /// Whether a later file has fixed what was found in an earlier one.
    pub(crate) fn has_fixed(&self, finding: &Finding) -> bool {
        self.keyless.has_fixed(finding)
    }

    /// The next file begins: a default database was the last one's.
    pub(super) fn begin(&mut self, path: &str) {
        self.catalog.default_database = None;
        self.piece.begin(path);
    }

    /// Whether an unknown table may have something for which ADD COLUMN rebuilds it, as far as the files show.
    pub(super) fn may_block_instant(&self, context: &Context) -> bool {
        self.blocks_instant || !context.among_others
    }

    /// No file has run before this one.
    pub(super) fn is_empty(&self) -> bool {
        !self.past
    }

    /// The file is over.
    pub(super) fn end(&mut self) {
        self.past = true;
        self.foreign_words.1 |= self.foreign_words.0;
    }

    /// Follows a statement on the way up. Without `judged` nothing is said against it.
    pub(super) fn follow(
        &mut self,
        context: &Context,
        ast: &Statement,
        statement: &Executed<'_>,
        profile: &ServerProfile,
        judged: bool,
    ) -> TableEffect {
        let default = statement.database.as_deref();
        let database = |name: &ObjectName| name.database_or(default).map(str::to_lowercase);
        let never_named = context.among_others && ast.kind == Kind::DropTable && {
            let known = |name: &ObjectName| self.catalog.table(name.database_or(default), &name.name.value);
            // Without a database it may be any.
            let named = |name: &ObjectName| {
                let databases = self.named.get(&name.name.value.to_lowercase());
                let own = database(name);
                databases.is_some_and(|all| own.is_none() || all.contains(&None) || all.contains(&own))
            };
            ast.objects.iter().all(|name| known(name) == Lookup::Unknown && !named(name))
        };
        let hazard = self.graph.follow(ast, statement.text, statement.dialect);
        let meant_table = self.meant_table(context, ast, default);
        self.piece.follow(ast);
        if ast.kind.class() == Class::Ddl && !self.blocks_instant {
            let text = statement.text.to_ascii_uppercase();
            self.blocks_instant = text.contains("FULLTEXT") || text.contains("COMPRESSED");
        }
        if ast.kind.class() == Class::Ddl && ast.kind != Kind::DropTable {
            for name in &ast.objects {
                self.named.entry(name.name.value.to_lowercase()).or_default().insert(database(name));
            }
        }
        let changes = matches!(ast.kind, Kind::AlterTable | Kind::CreateIndex | Kind::CreateTable | Kind::RenameTable);
        let mut first = false;
        for name in ast.touched().iter().filter(|_| changes && !self.silent) {
            first |= self.reported.insert(name.name.value.to_lowercase());
        }
        let followed = TableEffect {
            never_named,
            first,
            hazard,
            meant_table,
            ..self.apply_to_catalog(context, ast, statement, profile, judged)
        };
        if followed.applied.before.is_some() || !followed.applied.problems.is_empty() {
            return followed;
        }
        let by = judged.then_some(statement.by);
        let unique = self.unique.follow(ast, default, by == Some(By::Itself));
        TableEffect { earlier: self.columns.follow(ast, statement.text, default, by), unique, ..followed }
    }

    /// For a change of a table that no file has named: a known table whose name differs by one letter.
    fn meant_table(&self, context: &Context, ast: &Statement, database: Option<&str>) -> Option<String> {
        if !matches!(ast.kind, Kind::AlterTable | Kind::CreateIndex) {
            return None;
        }
        let object = ast.objects.first()?;
        let name = &object.name.value;
        let is_known = self.named.contains_key(&name.to_lowercase())
            || self.catalog.table(object.database_or(database), name) != Lookup::Unknown;
        if is_known || !self.newest || self.any_doubted || context.schema.is_some() || name.len() < 5 {
            return None;
        }
        // Numbered tables are meant to differ so.
        if name.contains(|char: char| char.is_ascii_digit()) {
            return None;
        }
        self.catalog.tables().map(|it| &it.name).find(|known| strsim::osa_distance(known, name) == 1).cloned()
    }

    fn apply_to_catalog(
        &mut self,
        context: &Context,
        ast: &Statement,
        statement: &Executed<'_>,
        profile: &ServerProfile,
        judged: bool,
    ) -> TableEffect {
        let (text, database) = (statement.text, statement.database.as_deref());
        if ast.kind.class() != Class::Ddl {
            return TableEffect::default();
        }
        if context.among_others {
            self.import_schema_tables(context, ast, database);
        }
        if statement.by != By::Itself {
            if self.adds_only_what_exists(ast, database) {
                // What this conditional statement creates exists already, so its condition is assumed to skip it.
                return TableEffect::default();
            }
            // Whether it runs depends on conditions, and of a text that is put together the names may be others.
            self.any_doubted |= statement.place.is_some();
            self.doubt(ast);
        }
        if !judged || self.is_doubted(ast) {
            let mut applied = self.catalog.apply(ast, text, database);
            // A table that it does not fit is another one than the files say.
            let misfits = !applied.problems.is_empty() && is_about_keys(ast);
            if statement.by == By::Itself && (misfits || changes_unknown_column(ast, applied.before.as_deref())) {
                (applied.before, applied.after) = (None, None);
            }
            applied.problems =
                if judged { table_independent_refusals(context, ast, text, database, profile) } else { Vec::new() };
            if statement.by == By::Body && judged && !self.any_doubted && applied.problems.is_empty() {
                // A condition asks whether the column is there, and not for the keys that it is a part of.
                if let (Some(before), Some(after)) = (&applied.before, &applied.after) {
                    applied.problems = broken_keys(before, after, &ast.operations());
                }
                return TableEffect { trust: Trust::ByOrder, ..applied.into() };
            }
            return applied.into();
        }
        let mut applied = self.catalog.run(ast, text, database, profile);
        if applied.problems.is_empty() {
            return applied.into();
        }
        if let Some(repaired) = self.apply_without_foreign_word(&applied, statement, profile) {
            applied.after = repaired.after;
            self.foreign_words.0 = true;
            let trust = if self.foreign_words.1 && !self.newest { Trust::Repaired } else { Trust::Certain };
            return TableEffect { trust, ..applied.into() };
        }
        // Others come after it, so it has run somewhere, with the mistake repaired.
        if !self.newest {
            self.doubt(ast);
            if ast.kind == Kind::CreateTable && applied.after.is_none() {
                applied.after = self.catalog.apply(ast, text, database).after;
            }
        }
        if !self.past {
            return applied.into();
        }
        let certain = table_independent_refusals(context, ast, text, database, profile);
        if applied.problems.iter().all(|problem| certain.iter().any(|other| other.text == problem.text)) {
            return applied.into();
        }
        self.judge_refused_statement(ast, text, database, applied)
    }

    /// What the statement does once a word of another database is replaced, where nothing else is wrong with it: the tables
    /// after it are known all the same.
    fn apply_without_foreign_word(
        &mut self,
        refused: &Applied,
        statement: &Executed<'_>,
        profile: &ServerProfile,
    ) -> Option<Applied> {
        const SQLITE_AUTOINCREMENT: &str = "AUTOINCREMENT";
        if !refused.problems.iter().all(|problem| problem.foreign == Some(SQLITE_AUTOINCREMENT)) {
            return None;
        }
        let upper = statement.text.to_ascii_uppercase();
        let text = spliced(
            statement.text,
            upper
                .match_indices(SQLITE_AUTOINCREMENT)
                .map(|(at, _)| (at..at + SQLITE_AUTOINCREMENT.len(), "AUTO_INCREMENT")),
        );
        let ast = crate::ddl::parse(&text, statement.dialect);
        let applied = self.catalog.run(&ast, &text, statement.database.as_deref(), profile);
        applied.problems.is_empty().then_some(applied)
    }

    /// Either the statement is wrong, or the tables are others than the files before make believe.
    fn judge_refused_statement(
        &mut self,
        ast: &Statement,
        text: &str,
        database: Option<&str>,
        refused: Applied,
    ) -> TableEffect {
        self.misfits += 1;
        self.doubt(ast);
        let mut applied = refused;
        match self.misfits {
            1 if self.newest => return applied.into(),
            1 => {}
            _ => applied.problems.clear(),
        }
        // It has run somewhere, so what is known of the table is wrong. A new definition counts.
        if ast.kind == Kind::CreateTable {
            applied.after = self.catalog.apply(ast, text, database).after;
        } else {
            // A key that a backport has made already says nothing against the columns.
            if !is_about_keys(ast) {
                self.forget(ast);
            }
            (applied.before, applied.after) = (None, None);
        }
        TableEffect { applied, trust: Trust::ByOrder, ..TableEffect::default() }
    }

    /// Whether the table has every column and key already that a statement adds, and the statement does nothing else.
    fn adds_only_what_exists(&self, ast: &Statement, database: Option<&str>) -> bool {
        let Some(name) = ast.objects.first() else { return false };
        let Lookup::Known(table) = self.catalog.table(name.database_or(database), &name.name.value) else {
            return false;
        };
        let there = |operation: &&Operation| match operation {
            Operation::AddColumn { column, .. } => table.column(&column.name.value).is_some(),
            Operation::AddKey(key) => key.written_name().is_some_and(|name| table.key(&name.value).is_some()),
            _ => false,
        };
        let operations = ast.operations();
        !operations.is_empty() && operations.iter().all(there)
    }

    /// The table as it is now, where nothing speaks against what the files say of it.
    fn table(&self, name: &ObjectName, database: Option<&str>) -> Option<Arc<Table>> {
        if self.any_doubted || self.doubted.contains(&name.name.value.to_lowercase()) {
            return None;
        }
        match self.catalog.table(name.database_or(database), &name.name.value) {
            Lookup::Known(table) if !table.incomplete => Some(Arc::clone(table)),
            _ => None,
        }
    }

    fn forget(&mut self, ast: &Statement) {
        for name in ast.touched() {
            for database in self.catalog.databases.values_mut() {
                // As a rule files write a name in one way, and there may be thousands of tables.
                if database.objects.remove(&name.name.value).is_none() {
                    database.objects.retain(|known, _| !known.eq_ignore_ascii_case(&name.name.value));
                }
                database.complete = false;
            }
        }
    }

    fn doubt(&mut self, ast: &Statement) {
        self.doubted.extend(ast.touched().iter().map(|name| name.name.value.to_lowercase()));
    }

    fn is_doubted(&self, ast: &Statement) -> bool {
        self.any_doubted
            || !self.doubted.is_empty()
                && ast.touched().iter().any(|name| self.doubted.contains(&name.name.value.to_lowercase()))
    }

    /// Takes tables from `--schema` that the files before do not know, when they are named: it may hold thousands. It may be
    /// older or younger than the file.
    fn import_schema_tables(&mut self, context: &Context, ast: &Statement, database: Option<&str>) {
        let Some(schema) = &context.schema else { return };
        if matches!(&ast.body, Body::CreateTable(create) if !create.if_not_exists) {
            return;
        }
        for name in &ast.objects {
            if copy_table(&mut self.catalog, schema, name, database) {
                self.doubted.insert(name.name.value.to_lowercase());
            }
        }
    }
}

/// Whether a statement only adds and drops secondary keys.
fn is_about_keys(ast: &Statement) -> bool {
    let of_key = |operation: &Operation| match operation {
        Operation::AddKey(key) => matches!(key.key_type, KeyType::Index | KeyType::Unique),
        _ => matches!(operation, Operation::DropKey { .. }),
    };
    match &ast.body {
        Body::AlterTable(alter) => alter.operations().all(of_key),
        Body::CreateIndex(create) => create.key.key_type != KeyType::Fulltext,
        body => matches!(body, Body::DropIndex(_)),
    }
}

/// Whether a statement changes a column that the table does not have.
fn changes_unknown_column(ast: &Statement, table: Option<&Table>) -> bool {
    let lacks = |name: &str| table.is_some_and(|table| table.column(name).is_none());
    ast.operations().into_iter().filter_map(Operation::redefined_column).any(|(old, _)| lacks(&old.value))
}

/// What a server has against a statement whatever its tables are.
fn table_independent_refusals(
    context: &Context,
    ast: &Statement,
    text: &str,
    database: Option<&str>,
    profile: &ServerProfile,
) -> Vec<crate::ddl::Refusal> {
    Catalog::new(context.settings()).run(ast, text, database, profile).problems
}

/// Copies a table that is known in one catalog only.
fn copy_table(to: &mut Catalog, from: &Catalog, name: &ObjectName, database: Option<&str>) -> bool {
    let database = name.database_or(database);
    let Lookup::Known(table) = from.table(database, &name.name.value) else { return false };
    let unknown = to.table(database, &name.name.value) == Lookup::Unknown;
    if unknown {
        let mut table = Table::clone(table);
        table.database = database.map(str::to_owned);
        to.insert(table);
    }
    unknown
}

/// The tables of one file, on both of its ways.
pub(super) struct FileHistory<'c> {
    context: &'c Context,
    pub(super) history: &'c mut History,
    /// The tables on the way back, which begins where the way up has ended.
    back: Option<Catalog>,
}

impl<'c> FileHistory<'c> {
    pub(super) fn new(path: &str, context: &'c Context, history: &'c mut History) -> Self {
        history.begin(path);
        Self { context, history, back: None }
    }

    /// Follows a statement on its way.
    pub(super) fn follow(
        &mut self,
        direction: Direction,
        ast: &Statement,
        statement: &Executed<'_>,
        profile: &ServerProfile,
        judged: bool,
    ) -> TableEffect {
        if direction == Direction::Up {
            self.back = None;
            return self.history.follow(self.context, ast, statement, profile, judged);
        }
        let (text, database) = (statement.text, statement.database.as_deref());
        if ast.kind.class() != Class::Ddl {
            return TableEffect::default();
        }
        let back = self.back.get_or_insert_with(|| Catalog::new(self.context.settings()));
        let known = [Some(&self.history.catalog), self.context.schema.as_ref()];
        for name in &ast.objects {
            known.into_iter().flatten().any(|from| copy_table(back, from, name, database));
        }
        let mut applied = back.apply(ast, text, database);
        applied.problems =
            if judged { table_independent_refusals(self.context, ast, text, database, profile) } else { Vec::new() };
        applied.into()
    }

    /// The table whose rows a statement changes, on the way up.
    pub(super) fn table(&self, way: Direction, name: &ObjectName, database: Option<&str>) -> Option<Arc<Table>> {
        (way == Direction::Up).then(|| self.history.table(name, database)).flatten()
    }
}

impl Drop for FileHistory<'_> {
    fn drop(&mut self) {
        self.history.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::{Finding, Settings, Severity, lint_in};
    use crate::migration::MigrationFile;

    /// What is said of the last file, after the others.
    fn last(files: &[&str], newest: bool) -> Vec<Finding> {
        let context = Context { among_others: files.len() > 1, ..Context::default() };
        let mut history = History::new(&context);
        let mut found = Vec::new();
        for (number, text) in files.iter().enumerate() {
            history.newest = newest && number + 1 == files.len();
            found = lint_in(
                MigrationFile::new(&format!("V{number}__x.sql"), text),
                &context,
                &Settings::default(),
                &mut |follow| {
                    follow(&mut history);
                },
            );
        }
        found
    }

    #[test]
    fn a_slip_with_a_known_repair_leaves_the_table_known() {
        let slip = "CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, a INT NOT NULL)";
        let add = "ALTER TABLE t ADD COLUMN a INT";
        for files in [&[slip, add][..], &[slip, "ALTER TABLE t ADD COLUMN b INT", add]] {
            let found = last(files, true);
            assert!(found.iter().any(|finding| finding.rule == "server-refuses"), "{found:#?}");
        }
    }

    #[test]
    fn a_slip_that_has_run_before_is_a_note() {
        let slip = |name: &str| format!("CREATE TABLE {name} (id INTEGER PRIMARY KEY AUTOINCREMENT)");
        let severity = |newest| last(&[&slip("a"), &slip("b")], newest)[0].severity;
        assert_eq!(severity(true), Severity::Error, "nobody has run it yet");
        assert_eq!(severity(false), Severity::Info);
    }

    #[test]
    fn what_a_template_writes_is_not_known() {
        let refused = |between: &str| {
            let found = last(&[TABLE, between, "ALTER TABLE t DROP COLUMN x"], true);
            found.iter().any(|finding| finding.rule == "server-refuses")
        };
        assert!(refused("ALTER TABLE t ADD COLUMN y INT"));
        let template = "{{ addColumnIfNeeded \"t\" \"x\" \"INT\" }}";
        assert!(!refused(template));
        for table in [TABLE, &TABLE.replace("TABLE", "TABLE IF NOT EXISTS")] {
            let found = last(&[table, template, "ALTER TABLE t MODIFY x BIGINT NOT NULL"], true);
            assert!(found.iter().any(|finding| finding.rule == "cluster-stall"), "as of a table that nobody knows");
        }
    }

    #[test]
    fn a_condition_does_not_ask_for_the_keys_of_a_column() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, c INT, UNIQUE u (a, b))";
        let drop = |column: &str| {
            let text = format!("BEGIN NOT ATOMIC IF @there THEN ALTER TABLE t DROP COLUMN {column}; END IF; END");
            last(&[table, &text], true).iter().any(|finding| finding.rule == "server-refuses")
        };
        assert!(drop("b"));
        assert!(!drop("c") && !drop("gone"));
    }

    #[test]
    fn unique_keys_of_tables_that_no_file_makes_are_remembered() {
        let says = |files: &[&str]| last(files, true).iter().any(|finding| finding.rule == "unique-on-existing-data");
        let key = "CREATE UNIQUE INDEX k ON t (a(10), b)";
        for again in [
            "ALTER TABLE t DROP INDEX k, ADD PRIMARY KEY (a, b)",
            "DROP INDEX k ON t; ALTER TABLE t ADD c INT; CREATE UNIQUE INDEX k ON t (a, d, b)",
        ] {
            assert!(!says(&[key, again]), "{again}");
        }
        for other in [
            "ALTER TABLE t DROP INDEX k, ADD PRIMARY KEY (a)",
            "ALTER TABLE t DROP INDEX k, ADD UNIQUE k (a(5), b)",
            "ALTER TABLE t DROP INDEX k, MODIFY b TINYINT, ADD UNIQUE k (a, b)",
            "DROP INDEX k ON t; UPDATE t SET b = 1; CREATE UNIQUE INDEX k ON t (a, b)",
        ] {
            assert!(says(&[key, other]), "{other}");
        }
        assert!(says(&[key, "DROP INDEX k ON t", "CREATE UNIQUE INDEX k ON t (a, b)"]), "nothing forbade it meanwhile");
    }

    #[test]
    fn a_column_that_was_added_under_a_condition_is_known() {
        let after = |clause: &str| {
            let guarded =
                format!("SET @s = IF(@there, 'DO 0', 'ALTER TABLE t {clause}'); PREPARE s FROM @s; EXECUTE s");
            last(&[&guarded, "ALTER TABLE t MODIFY a BIGINT"], true).remove(0).message
        };
        assert!(after("ADD a INT").contains("is copied"));
        assert!(after("MODIFY a INT").contains("may be copied"));
    }

    #[test]
    fn rows_that_the_files_write_out_are_few() {
        let severity = |fill: &str| {
            let found = last(&[TABLE, fill, "UPDATE t SET a = 'x'"], true);
            found.iter().find(|finding| finding.rule == "unbatched-dml").map(|finding| finding.severity)
        };
        assert_eq!(severity("INSERT INTO t (id, a) VALUES (1, 'a')"), Some(Severity::Info));
        assert_eq!(severity("INSERT INTO t (id, a) SELECT id, a FROM u"), Some(Severity::Warning));
    }

    #[test]
    fn the_first_file_makes_room_for_its_tables() {
        let first = |text: &str| {
            let context = Context { among_others: true, ..Context::default() };
            let mut history = History::new(&context);
            lint_in(MigrationFile::new("V1__x.sql", text), &context, &Settings::default(), &mut |follow| {
                follow(&mut history)
            })
        };
        let schema = "DROP TABLE IF EXISTS gone; CREATE TABLE u (id INT PRIMARY KEY)";
        assert!(first(schema).is_empty());
        assert!(!first("DROP TABLE IF EXISTS gone").is_empty(), "something else has made the tables");
        assert!(!last(&[TABLE, schema], true).is_empty());
    }

    #[test]
    fn a_table_of_another_database_is_another_table() {
        let made =
            |database: &str| format!("USE {database}; DROP TABLE IF EXISTS l; CREATE TABLE l (id INT PRIMARY KEY);");
        assert!(last(&[&made("a"), &made("b")], true).is_empty());
        assert_eq!(last(&[&made("a"), &made("a")], true)[0].rule, "destructive-statement");
        let longer = |database: &str| format!("USE {database}; ALTER TABLE t MODIFY a VARCHAR(500) NOT NULL");
        assert!(last(&[&longer("a"), &longer("a")], true).is_empty());
        assert_eq!(last(&[&longer("a"), &longer("b")], true)[0].rule, "cluster-stall");
    }

    #[test]
    fn a_table_of_another_engine_is_reported_once() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY) ENGINE=MyISAM";
        let add = "ALTER TABLE t ADD COLUMN b INT";
        assert_eq!(last(&[table], true)[0].rule, "non-innodb-engine");
        assert!(last(&[table, add], true).is_empty());
    }

    #[test]
    fn a_column_of_an_earlier_piece_is_null_in_every_row() {
        let says = |between: &str| {
            let context = Context { among_others: true, ..Context::default() };
            let mut history = History::new(&context);
            let key = "ALTER TABLE t ADD FOREIGN KEY (p) REFERENCES q (id)";
            let mut found = Vec::new();
            for (number, text) in ["ALTER TABLE t ADD COLUMN p INT NULL", between, key].into_iter().enumerate() {
                for (way, text) in [("down", "DROP TABLE z"), ("up", text)] {
                    let path = format!("2019110000000800000{number}_a.{way}.sql");
                    found = lint_in(MigrationFile::new(&path, text), &context, &Settings::default(), &mut |follow| {
                        follow(&mut history)
                    });
                }
            }
            found.iter().any(|finding| finding.message.contains("has no parent"))
        };
        assert!(!says("ALTER TABLE t ADD COLUMN b INT NULL"));
        assert!(says("UPDATE t SET p = 1"));
    }

    #[test]
    fn a_table_that_an_earlier_piece_has_emptied_costs_nothing() {
        let is_silent = |between: &str| {
            let context = Context { among_others: true, ..Context::default() };
            let mut history = History::new(&context);
            let found =
                ["DELETE FROM t", between, "CREATE INDEX a ON t (a)"].into_iter().enumerate().map(|(number, text)| {
                    let path = format!("2019110000000800000{number}_a.up.sql");
                    lint_in(MigrationFile::new(&path, text), &context, &Settings::default(), &mut |follow| {
                        follow(&mut history)
                    })
                });
            found.collect::<Vec<_>>()[2].is_empty()
        };
        assert!(is_silent("ALTER TABLE t ADD COLUMN a INT"));
        assert!(!is_silent("INSERT INTO t SELECT * FROM u") && !is_silent("RENAME TABLE t TO old, u TO t"));
    }

    #[test]
    fn a_column_of_an_earlier_piece_is_unknown_to_the_application() {
        let files =
            ["ALTER TABLE t ADD COLUMN p INT NULL", "UPDATE t SET p = 1", "ALTER TABLE t MODIFY p INT NOT NULL"];
        let context = Context { among_others: true, ..Context::default() };
        let mut history = History::new(&context);
        let found = files.iter().enumerate().map(|(number, text)| {
            let path = format!("2019110000000800000{number}_a.up.sql");
            lint_in(MigrationFile::new(&path, text), &context, &Settings::default(), &mut |follow| follow(&mut history))
        });
        let found = found.last().unwrap();
        assert!(found.iter().any(|finding| finding.rule == "not-null-without-default"), "{found:#?}");
    }

    const TABLE: &str =
        "CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(20) NOT NULL) ENGINE=InnoDB CHARACTER SET utf8mb4";

    #[test]
    fn the_files_before_are_the_schema() {
        let same = "ALTER TABLE t MODIFY a VARCHAR(20) NOT NULL";
        assert!(!last(&[same], true).is_empty(), "alone nobody knows");
        assert!(last(&[TABLE, same], true).is_empty());
        let found = last(&[TABLE, "ALTER TABLE t ADD FULLTEXT (a)", "ALTER TABLE t ADD COLUMN b INT"], true);
        assert_eq!(found.iter().map(|finding| finding.rule).collect::<Vec<_>>(), ["instant-blocked"]);
        // What undoes a change does not count.
        let down = format!("-- migrate:up\n{TABLE};\n-- migrate:down\nDROP TABLE t;");
        assert!(last(&[&down, same], true).is_empty());
    }

    #[test]
    fn what_does_not_fit_is_wrong_or_shows_another_order() {
        let add = "ALTER TABLE t ADD COLUMN b INT";
        let severities = |files: &[&str], newest| -> Vec<Severity> {
            let found = last(files, newest);
            found
                .iter()
                .filter(|finding| finding.rule == "server-refuses")
                .map(|finding| finding.severity)
                .collect::<Vec<_>>()
        };
        let none: Vec<Severity> = Vec::new();
        assert_eq!(severities(&[TABLE, add, add], true), [Severity::Error]);
        assert_eq!(severities(&[TABLE, add, add], false), [Severity::Warning], "others come after it");
        assert_eq!(severities(&[TABLE, add, add, TABLE], true), none, "the second time nobody is sure any more");
        assert_eq!(severities(&[TABLE, &format!("BEGIN NOT ATOMIC IF @a THEN {add}; END IF; END"), add], true), none);
    }

    #[test]
    fn a_key_that_is_made_twice_leaves_the_columns_known() {
        let key = "CREATE INDEX k ON t (a)";
        let found = last(&[TABLE, key, key, "ALTER TABLE t MODIFY a TEXT NOT NULL"], true);
        assert!(found[0].message.contains("is copied"), "{found:?}");
        assert_eq!(last(&[TABLE, key, key, key], true)[0].rule, "cluster-stall", "something else may have dropped it");
    }

    #[test]
    fn a_later_file_may_give_a_table_its_key() {
        let fixed = |later: &str| {
            let context = Context { among_others: true, ..Context::default() };
            let mut history = History::new(&context);
            let [first, _] =
                [("V1__x.sql", "CREATE TABLE t (a INT NOT NULL)"), ("V2__x.sql", later)].map(|(path, text)| {
                    lint_in(MigrationFile::new(path, text), &context, &Settings::default(), &mut |follow| {
                        follow(&mut history)
                    })
                });
            history.has_fixed(&first[0])
        };
        assert!(fixed("ALTER TABLE t ADD PRIMARY KEY (a)") && fixed("DROP TABLE t"));
        assert!(!fixed("RENAME TABLE t TO u") && !fixed("DROP TABLE t; CREATE TABLE t (a INT)"));
        assert!(!fixed("RENAME TABLE t TO u; CREATE TABLE t (a INT PRIMARY KEY)"));
    }
}
