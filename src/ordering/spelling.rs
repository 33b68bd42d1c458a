//! The list of spellings that do what a statement does, and have a certification key for each connected table.
//!
//! Only the node that gets a statement from its client computes keys, and only that node reads `/*!99997 .. */`. So
//! the names stand in such a comment. Other nodes, replicas and a recovery skip it, and need not have those tables.

use super::graph::{TableGraph, Tables};
use super::index_statements::{add_index, drop_index};
use super::statement::Ddl;
use crate::ddl::ast::{AlterTable, BaseType, Body, ColumnDef, CreateTable, DefaultValue, Kind, Operation, Rename};
use crate::sql::{ServerVersion, TableName, quote_name, quote_text, spliced};

/// A name that no table and no column has.
const ABSENT: &str = "galera_schema_absent";
/// What the name of a table begins with between its RENAME and its DROP. `verify` reports one that is left.
const DISCARDED: &str = "galera_schema_shadow_discarded_";
/// The same for a table that each node drops by itself.
pub(crate) const AWAITING_DROP: &str = "galera_schema_shadow_discarded_at_";
const RENAME_IF_EXISTS: ServerVersion = ServerVersion::new(10, 5, 2);

/// SQL that can stand in for a statement, and cannot hang the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Spelling {
    pub(crate) form: Form,
    /// The connected tables that the SQL names.
    pub(crate) named: Tables,
    /// What the server must confirm first. An added clause that failed would do so on one node only.
    pub(crate) trials: Vec<Trial>,
}

#[derive(Clone, Debug)]
pub(crate) enum Form {
    /// One statement, for the session of the written one.
    Statement(String),
    /// Several statements with qualified names, for any session. `result` is a query for the rows that the written
    /// statement returns.
    Steps { steps: Vec<String>, result: Option<String> },
}

#[derive(Clone, Debug)]
pub(crate) enum Trial {
    /// An SQL condition that must be true.
    Condition(String),
    /// The server must accept the first clause of ALTER TABLE. It must miss the table that the second one names, which
    /// proves that such names reach the statement's list of tables.
    Clause { accepted: String, misses_table: String },
}

/// What becomes of a table that has been renamed away.
#[derive(Clone, Copy)]
enum Disposal {
    InToi,
    /// It is left for each node to drop. The number goes into its name, so that no node can have that one already.
    OnEachNode(u64),
}

impl Spelling {
    fn statement(sql: String, named: Tables) -> Self {
        Self { form: Form::Statement(sql), named, trials: Vec::new() }
    }

    fn steps(parts: Vec<Self>, result: Option<String>) -> Self {
        let (mut steps, mut named, mut trials) = (Vec::new(), Tables::new(), Vec::new());
        for part in parts {
            steps.push(part.sql());
            named.extend(part.named);
            trials.extend(part.trials);
        }
        Self { form: Form::Steps { steps, result }, named, trials }
    }

    fn provided(mut self, condition: String) -> Self {
        self.trials.push(Trial::Condition(condition));
        self
    }

    pub(crate) fn sql(&self) -> String {
        match &self.form {
            Form::Statement(sql) => sql.clone(),
            // The server finishes a compound statement even if this process dies.
            Form::Steps { steps, .. } => format!("BEGIN NOT ATOMIC {}; END", steps.join("; ")),
        }
    }
}

impl TableGraph {
    /// The spelling of a statement that has keys for the tables `unordered` too. `None` if none is known. `is_own`
    /// says that this program wrote the statement, and sends it with its own account.
    pub(crate) fn spelling(&self, ddl: &Ddl, unordered: &Tables, is_own: bool) -> Option<Spelling> {
        match (&ddl.tree.body, ddl.tree.kind) {
            _ if unordered.is_empty() => Some(Spelling::statement(ddl.sql.clone(), Tables::new())),
            (Body::AlterTable(alter), _) => match moved_foreign_key(alter) {
                Some(key) if is_own => self.alter_foreign_key(ddl, alter, key, unordered),
                _ => self.alter(ddl, alter, unordered),
            },
            (Body::CreateIndex(index), _) => self.respelled(ddl, &add_index(ddl, index)?, false),
            (Body::DropIndex(index), _) => self.respelled(ddl, &drop_index(ddl, index)?, false),
            (Body::RenameTable { if_exists, renames }, _) => self.rename_table(ddl, *if_exists, renames, unordered),
            (Body::CreateTable(create), _) => self.create(ddl, create, unordered),
            (Body::Maintenance(it), Kind::OptimizeTable) if !it.local => self.optimize(ddl),
            (Body::TruncateTable { table, .. }, _) => self.truncate(ddl, &ddl.name(table), Disposal::InToi),
            (Body::Drop(drop), Kind::DropTable) => self.drop_table(ddl, drop.if_exists, Disposal::InToi),
            _ => None,
        }
    }

    /// The spelling of a DROP or TRUNCATE TABLE that deletes no file, but leaves the rows in tables named
    /// [`AWAITING_DROP`]. `stamp` must be a new number each time.
    pub(crate) fn renaming_away(&self, ddl: &Ddl, stamp: u64) -> Option<Spelling> {
        let disposal = Disposal::OnEachNode(stamp);
        match (&ddl.tree.body, ddl.tree.kind) {
            _ if self.removed_by(ddl).is_empty() || self.server.dialect.version < RENAME_IF_EXISTS => None,
            (Body::TruncateTable { table, .. }, _) => self.truncate(ddl, &ddl.name(table), disposal),
            (Body::Drop(drop), Kind::DropTable) => self.drop_table(ddl, drop.if_exists, disposal),
            _ => None,
        }
    }

    /// The tables whose files a DROP or TRUNCATE TABLE deletes.
    pub(crate) fn removed_by(&self, ddl: &Ddl) -> Tables {
        match ddl.tree.kind {
            Kind::DropTable | Kind::TruncateTable => &self.own_tables(ddl) & &self.tables,
            _ => Tables::new(),
        }
    }

    /// The other tables on which the statement's spelling takes locks, or ends transactions.
    pub(crate) fn connected(&self, ddl: &Ddl) -> Tables {
        let locks = self.locks(ddl);
        let spelling = self.renaming_away(ddl, 0).or_else(|| self.spelling(ddl, &locks.unordered, false));
        let named = spelling.map(|spelling| spelling.named);
        &locks.connected | &named.unwrap_or_default()
    }

    /// The spelling of `sql`, which does the work of `ddl` or a part of it.
    fn respelled(&self, ddl: &Ddl, sql: &str, is_own: bool) -> Option<Spelling> {
        let ddl = Ddl::new(sql, ddl.dialect, Some(&ddl.database), self.server);
        self.spelling(&ddl, &self.locks(&ddl).unordered, is_own)
    }

    /// Wraps SQL so that only the node which computes the keys reads it.
    fn for_first_node(&self, sql: &str) -> String {
        // Those who skip a comment do not know quotes, so a name could end it.
        if self.server.reads_galera_comments && !sql.contains("*/") && !sql.contains("/*") {
            format!(" /*!99997 {sql} */ ")
        } else {
            format!(" {sql} ")
        }
    }

    /// Adds a clause that the server skips, after its parser has put the clause's tables into the statement's list.
    fn alter(&self, ddl: &Ddl, alter: &AlterTable, unordered: &Tables) -> Option<Spelling> {
        let skipped = |tables: &Tables| format!("MODIFY IF EXISTS {ABSENT} INT {} DEFAULT 0", replaced_default(tables));
        // A skipped clause leaves a flag behind while the statement defines other columns. It must be one of theirs.
        let clause = match alter.operations().find(|it| matches!(it, Operation::AddColumn { .. })) {
            Some(added) => {
                let name = added.definition()?.name.span.of(&ddl.sql);
                format!("ADD IF NOT EXISTS {name} INT {} DEFAULT 0", replaced_default(unordered))
            }
            None => skipped(unordered),
        };
        let mut spelling = Spelling::statement(self.with_clause(ddl, alter, &clause)?, unordered.clone());
        let table = ddl.name(&alter.table);
        spelling.trials.push(Trial::Clause {
            accepted: self.for_first_node(&skipped(unordered)),
            misses_table: self.for_first_node(&skipped(&Tables::from([TableName::new(&table.database, ABSENT)]))),
        });
        if alter.operations().any(|it| it.definition().is_some()) {
            return Some(spelling);
        }
        // A system-versioned table refuses a clause for a column before it would skip it.
        Some(spelling.provided(table_has(&table, "table_type = 'BASE TABLE'")))
    }

    /// Repeats the name of a foreign key that the statement adds or drops, under IF NOT EXISTS. Unlike the clause of
    /// [`Self::alter`], that needs no ALTER privilege on the other tables, and takes no lock on them.
    fn alter_foreign_key(&self, ddl: &Ddl, alter: &AlterTable, key: &str, unordered: &Tables) -> Option<Spelling> {
        let key = quote_name(key);
        let skipped =
            |table: String| format!("ADD FOREIGN KEY IF NOT EXISTS {key} ({ABSENT}) REFERENCES {table} ({ABSENT})");
        let sql = self.with_clause(ddl, alter, &joined(unordered, skipped, ", "))?;
        Some(Spelling::statement(sql, unordered.clone()).provided(can_open(unordered)))
    }

    /// The statement with one more clause. `None` where the grammar takes none, as beside most partition clauses.
    fn with_clause(&self, ddl: &Ddl, alter: &AlterTable, clause: &str) -> Option<String> {
        let append = alter.append?;
        // ORDER BY takes all that follows it for columns.
        let (at, text) = match alter.clauses.iter().find(|it| matches!(it.operation, Operation::OrderBy(_))) {
            Some(order) => (order.span.start, format!("{clause},")),
            None if append.comma => (append.at, format!(", {clause}")),
            None => (append.at, clause.to_owned()),
        };
        Some(inserted(&ddl.sql, [(at, self.for_first_node(&text))]))
    }

    /// Adds pairs that IF EXISTS skips. Their names become keys all the same.
    fn rename_table(&self, ddl: &Ddl, if_exists: bool, renames: &[Rename], unordered: &Tables) -> Option<Spelling> {
        // IF EXISTS must not hide the error of a missing table.
        let mut tables = self.tables.clone();
        for Rename { from, to } in renames {
            if !tables.remove(&ddl.name(from)) && !if_exists {
                return None;
            }
            tables.insert(ddl.name(to));
        }
        if self.server.dialect.version < RENAME_IF_EXISTS {
            return None;
        }
        let own = self.own_tables(ddl);
        let mut named = self.named_by_rename(&own);
        if !unordered.is_subset(&named) {
            named = &(&self.named_by_rename(&(&own | unordered)) | unordered) - &own;
        }
        let (first, last) = (&renames.first()?.from, &renames.last()?.to);
        let absent = TableName::new(ddl.name(first).database, ABSENT).quoted();
        let pairs = self.for_first_node(&joined(&named, |table| format!(", {absent} TO {table}"), ""));
        let if_exists = if if_exists { "" } else { " IF EXISTS " };
        let sql = inserted(&ddl.sql, [(first.span().start, if_exists.to_owned()), (last.span().end, pairs)]);
        Some(Spelling::statement(sql, named))
    }

    /// Gives a column two more defaults: one that names the tables, and then its own again.
    fn create(&self, ddl: &Ddl, create: &CreateTable, unordered: &Tables) -> Option<Spelling> {
        let carrier = create.columns.iter().find_map(|column| Some((column, repeatable_default(column, &ddl.sql)?)));
        match carrier {
            Some((column, default)) if create.source.is_none() => {
                let defaults = self.for_first_node(&format!("{} DEFAULT {default}", replaced_default(unordered)));
                let sql = inserted(&ddl.sql, [(column.span.end, defaults)]);
                Some(Spelling::statement(sql, unordered.clone()).provided(can_open(unordered)))
            }
            _ if self.tables.contains(&ddl.name(&create.table)) => None,
            // An applier may have to wait for a new table, but cannot have locked it first.
            _ => Some(Spelling::statement(ddl.sql.clone(), Tables::new())),
        }
    }

    /// InnoDB optimizes a table by a rebuild and ANALYZE.
    fn optimize(&self, ddl: &Ddl) -> Option<Spelling> {
        const NOTE: &str = "Table does not support optimize, doing recreate + analyze instead";
        let (mut parts, mut rows) = (Vec::new(), Vec::new());
        for table in ddl.tree.objects.iter().map(|name| ddl.name(name)) {
            let rebuilds = table_has(&table, "engine = 'InnoDB' AND NOT @@innodb_optimize_fulltext_only");
            parts.push(self.respelled(ddl, &format!("ALTER TABLE {} FORCE", table.quoted()), true)?.provided(rebuilds));
            parts.push(Spelling::statement(format!("ANALYZE TABLE {}", table.quoted()), Tables::new()));
            let name = quote_text(&table.to_string());
            for (kind, text) in [("note", NOTE), ("status", "OK")] {
                rows.push(format!(
                    "SELECT {name} AS `Table`, 'optimize' AS Op, '{kind}' AS Msg_type, '{text}' AS Msg_text"
                ));
            }
        }
        Some(Spelling::steps(parts, Some(rows.join(" UNION ALL "))))
    }

    /// Swaps an empty copy in. LIKE copies neither foreign keys nor triggers, so the table must have none.
    fn truncate(&self, ddl: &Ddl, table: &TableName, disposal: Disposal) -> Option<Spelling> {
        if self.has_triggers(table) || self.foreign_keys.iter().any(|key| key.child == *table || key.parent == *table) {
            return None;
        }
        let mut then = self.clone();
        let empty = then.spare_name(table, Disposal::InToi);
        then.tables.insert(empty.clone());
        let [name, empty, full] = [table, &empty, &then.spare_name(table, disposal)].map(TableName::quoted);
        let is_copied_whole =
            "engine = 'InnoDB' AND table_type = 'BASE TABLE' AND create_options NOT LIKE '%DIRECTORY%'";
        let plain = |sql: String| Spelling::statement(sql, Tables::new());
        let mut parts = vec![
            plain(format!("DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN DROP TABLE IF EXISTS {empty}; RESIGNAL; END")),
            plain(format!("CREATE TABLE {empty} LIKE {name}")).provided(table_has(table, is_copied_whole)),
            then.respelled(ddl, &format!("RENAME TABLE {name} TO {full}, {empty} TO {name}"), true)?,
        ];
        if let Disposal::InToi = disposal {
            parts.push(plain(format!("DROP TABLE {full}")));
        }
        Some(Spelling::steps(parts, None))
    }

    /// Renames the tables away from the triggers that write to them, and drops their foreign keys. Then no applier
    /// opens them any more.
    fn drop_table(&self, ddl: &Ddl, if_exists: bool, disposal: Disposal) -> Option<Spelling> {
        let named = self.own_tables(ddl);
        let dropped = &named & &self.tables;
        // The foreign key of a child that stays would follow the RENAME.
        if !self.children(&dropped).is_subset(&dropped) || dropped != named && !if_exists {
            return None;
        }
        let (mut then, mut pairs, mut discarded) = (self.clone(), Vec::new(), Tables::new());
        for table in &dropped {
            let spare = then.spare_name(table, disposal);
            then.rename(table, &spare);
            pairs.push(format!("{} TO {}", table.quoted(), spare.quoted()));
            discarded.insert(spare);
        }
        let rename = Ddl::new(&format!("RENAME TABLE {}", pairs.join(", ")), ddl.dialect, None, self.server);
        let unordered = &self.locks(ddl).unordered | &self.locks(&rename).unordered;
        // DROP TABLE leaves a view alone.
        let are_tables = dropped.iter().map(|table| table_has(table, "table_type <> 'VIEW'"));
        let mut parts = vec![are_tables.fold(self.spelling(&rename, &unordered, true)?, Spelling::provided)];
        for table in &discarded {
            let keys = then.foreign_keys.iter().filter(|key| key.child == *table);
            let clauses: Vec<String> = keys.map(|key| format!("DROP FOREIGN KEY {}", quote_name(&key.name))).collect();
            if !clauses.is_empty() {
                // A replica that ignores the table has skipped the RENAME.
                let sql = format!("ALTER TABLE IF EXISTS {} {}", table.quoted(), clauses.join(", "));
                let alter = Ddl::new(&sql, ddl.dialect, None, self.server);
                parts.push(then.spelling(&alter, &(&then.locks(&alter).unordered - &discarded), true)?);
            }
        }
        if let Disposal::InToi = disposal {
            parts.push(Spelling::statement(format!("DROP TABLE {}", joined(&discarded, |it| it, ", ")), Tables::new()));
            return Some(Spelling::steps(parts, None));
        }
        let with_keys = dropped.iter().filter(|table| self.foreign_keys.iter().any(|key| key.child == **table));
        Some(with_keys.map(alters_instantly).fold(Spelling::steps(parts, None), Spelling::provided))
    }

    /// A free name in the database of `beside`.
    fn spare_name(&self, beside: &TableName, disposal: Disposal) -> TableName {
        let prefix = match disposal {
            Disposal::InToi => DISCARDED.to_owned(),
            Disposal::OnEachNode(stamp) => format!("{AWAITING_DROP}{stamp}_"),
        };
        let mut number = 1;
        loop {
            let name = TableName::new(&beside.database, format!("{prefix}{number}"));
            if !self.tables.contains(&name) {
                return name;
            }
            number += 1;
        }
    }
}

/// A default that names the tables. It is invalid, but a second DEFAULT replaces it before the server checks it.
fn replaced_default(tables: &Tables) -> String {
    // A join would take no more than 61 tables.
    format!("DEFAULT ({})", joined(tables, |table| format!("SELECT 1 FROM {table}"), " UNION "))
}

/// A column's default, where writing it once more at the end of the definition changes nothing.
fn repeatable_default<'s>(column: &ColumnDef, sql: &'s str) -> Option<&'s str> {
    let has_tail = column.check.is_some() || column.references.is_some() || !column.options.is_empty();
    let is_computed = column.generated.is_some() || column.row_start || column.row_end;
    let is_serial = column.data_type.span.of(sql).eq_ignore_ascii_case("SERIAL");
    if has_tail || is_computed || is_serial || column.data_type.name == BaseType::Timestamp {
        return None;
    }
    let takes_null = column.auto_increment || column.nullable != Some(false) && column.key.is_none();
    match &column.default {
        None | Some(DefaultValue::Null) if takes_null && column.on_update.is_none() => Some("NULL"),
        Some(DefaultValue::Literal(value)) => Some(value.span.of(sql)),
        _ => None,
    }
}

/// The name of a foreign key that the statement adds or drops, unless it also adds an index.
fn moved_foreign_key(alter: &AlterTable) -> Option<&str> {
    if alter.operations().any(|it| matches!(it, Operation::AddKey(_)) || it.definition().is_some()) {
        return None;
    }
    let name = alter.operations().find_map(|clause| match clause {
        Operation::AddForeignKey(key) => key.written_name(),
        Operation::DropForeignKey { if_exists: false, name } => Some(name),
        _ => None,
    });
    name.map(|name| name.value.as_str())
}

/// The condition that a table's row in `information_schema.tables` has a property.
pub(super) fn table_has(table: &TableName, property: &str) -> String {
    let (database, table) = (quote_text(&table.database), quote_text(&table.table));
    format!(
        "EXISTS (SELECT 1 FROM information_schema.tables WHERE table_schema = {database} AND table_name = {table} AND \
         {property})"
    )
}

/// The condition that a table has no long unique key, beside which the server copies it to drop a foreign key.
fn alters_instantly(table: &TableName) -> String {
    let (database, table) = (quote_text(&table.database), quote_text(&table.table));
    format!(
        "NOT EXISTS (SELECT 1 FROM information_schema.statistics WHERE table_schema = {database} AND table_name = \
         {table} AND index_type = 'HASH')"
    )
}

/// A condition that is true, or fails if the account cannot open one of the tables.
fn can_open(tables: &Tables) -> String {
    joined(tables, |table| format!("NOT EXISTS (SELECT 1 FROM {table} WHERE FALSE)"), " AND ")
}

/// One piece of SQL for each table, made from its quoted name.
fn joined(tables: &Tables, piece: impl Fn(String) -> String, between: &str) -> String {
    tables.iter().map(|table| piece(table.quoted())).collect::<Vec<_>>().join(between)
}

fn inserted<const N: usize>(sql: &str, texts: [(u32, String); N]) -> String {
    spliced(sql, texts.map(|(at, text)| (at as usize..at as usize, text))).trim_end().to_owned()
}
