//! What Percona Toolkit's pt-online-schema-change is asked for: a second table with the new definition, filled in chunks
//! while triggers on the old one keep it in step. The tool only copies; the tables are swapped by the run itself, once
//! the copy was seen to be whole (docs/concepts/fallbacks.md).
//!
//! Read from the tool's source, 3.2.1: it copies with `INSERT IGNORE`, so what a key, a foreign key or a type does not
//! take is left out or cut without an error; it finds renames with a pattern; it renames every constraint of the copy.
//!
//! # The steps
//!
//! 1. Copy the rows into a new table, on the node with the most writes. The tool throttles at `--max-flow-ctl 10`, and at
//!    `--max-load` of 25 running threads or twice the initial number; four times that is critical. It reads no configuration file
//!    and watches no replica.
//! 2. Validate the triggers, the definition, and the row checks. Compare row counts and a checksum of each column in one
//!    snapshot.
//! 3. Swap with one RENAME TABLE in TOI.
//! 4. Drop the triggers and the old table.
//!
//! `resume` cleans up and copies again; `abort` only cleans up. If both the copy and the old table exist, nothing is dropped
//! (exit 7).
//!
//! `engine/pt_osc/columns.pm` says what its plugin corrects.
//!
//! | refusal | what is not copied |
//! |---|---|
//! | `copy-clause` | renames; ADD or DROP FOREIGN KEY; DROP CONSTRAINT or PRIMARY KEY; a new column with AUTO_INCREMENT, or NOT NULL without DEFAULT; a column dropped and added again; periods, versioning, partition maintenance; ALTER IGNORE. Put such a clause into its own statement |
//! | `copy-table` | tables that are not InnoDB, are versioned, lack a unique NOT NULL key, have triggers, or are the parent of a foreign key |
//! | `copy-values` | other conversions; a key with FLOAT, a prefix, DESC, or an ENUM before its end; a key column whose values would compare differently; `?` in a utf8mb4 member or default, which may hide a four-byte character |
//! | `copy-name` | names with other characters than letters, digits, `_` and `-` |
//!
//! If the migration sets `sql_mode` or `foreign_key_checks`, the copy uses that setting. `SET NAMES`, timeouts and user variables
//! do no harm. `time_zone` is refused if a value depends on it. Any other SET is refused, and the plan names it.
//!
//! The parent of a foreign key is refused because the tool would rebuild each child in TOI, or leave a moment without the table.

mod columns;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::copy::values::Values;
use super::copy::{session, shape};
use crate::ddl::ast::{AlterTable, Body, KeyType, Operation, Statement};
use crate::ddl::model::{Applied, Catalog, Key, Settings, Table};
use crate::ddl::{Condition, Reason, ServerProfile};
use crate::plan::method::copy::OWN_DOCUMENT_IDS;
use crate::reason_code::ReasonCode;
use crate::sql::quote_name as quote;
use crate::text::shell_word;

/// The tool's name, as it is looked for in PATH.
pub(crate) const COPY_TOOL: &str = "pt-online-schema-change";

/// Accepting this code allows a copy on which a key is unique that was not so before.
pub(crate) const COPY_MAY_DROP_ROWS: &str = "copy-may-drop-rows";
/// Accepting this code allows a copy of a table whose constraints get other names by it.
pub(crate) const CONSTRAINTS_RENAMED: &str = "constraints-renamed";

/// A schema change as a request to pt-online-schema-change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableCopy {
    pub database: String,
    pub table: String,
    /// The clauses of the statement, without ALGORITHM and LOCK.
    pub alter: String,
    /// The copy has a uniqueness constraint that the original table lacks.
    pub adds_unique: bool,
    /// Row checks that return a row if the copy would drop or truncate any. They run while planning, and again before the swap.
    #[serde(default)]
    pub guards: Vec<String>,
    /// The table has foreign keys or table-level CHECKs. pt-osc renames them, which the user must accept.
    pub renames_constraints: bool,
}

/// Why pt-online-schema-change cannot be used, as a message.
type Objection = &'static str;

/// The request for pt-online-schema-change, or why it cannot run this statement; `None` for anything but ALTER TABLE. `text` is
/// the statement's SQL, and `session` the SET statements in force.
pub(crate) fn table_copy(
    statement: &Statement,
    text: &str,
    database: Option<&str>,
    session: &[String],
    applied: &Applied,
    profile: &ServerProfile,
) -> Option<Result<TableCopy, Vec<Reason>>> {
    let Body::AlterTable(alter) = &statement.body else { return None };
    let mut objections: Vec<Reason> = Vec::new();
    let mut object = |code: &str, text: &str| {
        if objections.iter().all(|known| known.text != text) {
            objections.push(Reason::new(code, text));
        }
    };
    let name = &alter.table;
    let (database, table) = (name.database_or(database).unwrap_or_default(), name.name.value.as_str());
    if !needs_no_escaping(database) || !needs_no_escaping(table) {
        object("copy-name", "The tool's own notation takes names of letters, digits, `_` and `-` only.");
    }
    let values =
        applied.before.as_deref().zip(applied.after.as_deref()).map(|(before, after)| Values { before, after });
    let copier = session::Copier::PtOsc { converts_by_zone: values.is_none_or(Values::depend_on_zone) };
    let mut of_session = session::objections(statement, text, session, profile, copier);
    of_session.extend(session::sql_mode_objection(&profile.sql_mode));
    of_session.dedup();
    for why in of_session {
        object("copy-clause", &why);
    }
    if profile.settings.dialect.ansi_quotes {
        object("copy-clause", "The tool's own queries fail under the sql_mode ANSI_QUOTES.");
    }
    if alter.ignore {
        object("copy-clause", "IGNORE drops rows that violate a key; no copy is compared with such a table.");
    }
    for operation in alter.operations() {
        if let Some(why) = objection(operation) {
            object("copy-clause", why);
        }
    }
    if drops_and_readds_column(alter) {
        object(
            "copy-clause",
            "A column that is dropped and added again would keep its old values in the copy; use two statements.",
        );
    }
    let clauses = clauses(alter, text);
    if clauses.is_empty() {
        object("copy-clause", "There is no clause that the tool can apply.");
    }
    match (applied.before.as_deref(), applied.after.as_deref()) {
        (Some(before), Some(after)) if !before.incomplete && !after.incomplete => {
            for why in table_objections(before, after) {
                object("copy-table", why);
            }
            for why in (Values { before, after }).objections() {
                object("copy-values", &why);
            }
        }
        _ => object(
            ReasonCode::MissingFact.as_str(),
            "The table's definition is not known, so at worst it has no key to copy it by.",
        ),
    }
    if !objections.is_empty() {
        return Some(Err(objections));
    }
    let (before, after) = (applied.before.as_deref()?, applied.after.as_deref()?);
    Some(Ok(TableCopy {
        database: database.to_owned(),
        table: table.to_owned(),
        alter: clauses,
        adds_unique: after.keys.iter().any(|key| is_newly_unique(key, before, after)),
        guards: Vec::new(),
        renames_constraints: !before.foreign_keys.is_empty() || before.checks.iter().any(|it| it.column.is_none()),
    }))
}

impl TableCopy {
    /// The conditions that the user must accept with `--accept` before this copy.
    pub fn conditions(&self) -> Vec<Condition> {
        let mut conditions = Vec::new();
        let mut add = |code: &str, text: &str| {
            conditions.push(Condition { code: code.to_owned(), text: text.to_owned() });
        };
        if self.adds_unique {
            add(
                COPY_MAY_DROP_ROWS,
                "The application writes no two rows that agree in the new unique key until the change is over: the tool \
                 copies with INSERT IGNORE and REPLACE, which keep one of them and drop the others without an error. The rows \
                 were asked for duplicates, and are asked again and counted before the tables are swapped; what is \
                 written in that last moment is not.",
            );
        }
        if self.renames_constraints {
            add(
                CONSTRAINTS_RENAMED,
                "The foreign keys and checks of the table get other names: the tool puts `_` before each, or takes it away.",
            );
        }
        conditions
    }

    /// The tool's command-line arguments, except for the login. It pauses at `load` running threads on the node, and gives up at
    /// four times as many. `settings` are further session variables, as `name=value`.
    pub fn arguments(&self, new_table: &str, load: u64, settings: &[String]) -> Vec<String> {
        let settings: String = settings.iter().map(|setting| format!(",{}", setting.replace(',', r"\,"))).collect();
        let mut arguments: Vec<String> = [
            // Ignore the toolkit's configuration files. `--config` must be the first option.
            "--config",
            "/dev/null",
            "--alter",
            self.alter.as_str(),
            "--execute",
            "--new-table-name",
            new_table,
            // The run swaps the tables and cleans up itself.
            "--no-swap-tables",
            "--no-drop-new-table",
            "--no-drop-triggers",
            // Asynchronous replicas are not looked for: the tool would log in to them.
            "--recursion-method",
            "none",
            "--no-version-check",
            "--max-flow-ctl",
            MAX_FLOW_CONTROL,
            "--chunk-time",
            CHUNK_SECONDS,
            "--tries",
            "copy_rows:1000:0.1",
            "--set-vars",
            &format!("lock_wait_timeout=5,max_statement_time=0{settings}"),
            // The tool's own check finds renames and keys by pattern, even in comments. The plan has parsed the clauses already.
            "--no-check-alter",
            "--progress",
            "time,1",
        ]
        .map(str::to_owned)
        .to_vec();
        arguments.push("--max-load".to_owned());
        arguments.push(format!("Threads_running={load}"));
        arguments.push("--critical-load".to_owned());
        arguments.push(format!("Threads_running={}", load * 4));
        if self.adds_unique {
            arguments.push("--no-check-unique-key-change".to_owned());
        }
        arguments
    }

    /// The command line that the plan shows for the copy. Run by hand, it would lack the run's comparison of values.
    pub fn command(&self) -> String {
        let unique = if self.adds_unique { "--no-check-unique-key-change " } else { "" };
        format!(
            "{COPY_TOOL} --alter {} --max-flow-ctl {MAX_FLOW_CONTROL} --chunk-time {CHUNK_SECONDS} {unique}--recursion-method none \
             --no-version-check --execute D={},t={}",
            shell_word(&self.alter),
            shell_word(&self.database),
            shell_word(&self.table)
        )
    }

    /// The names of the tool's triggers on the table, as its source makes them.
    pub fn triggers(&self) -> [String; 3] {
        let prefix: String = format!("pt_osc_{}_{}", self.database, self.table)
            .chars()
            .map(|char| if char.is_ascii_alphanumeric() { char } else { '_' })
            .take(60)
            .collect();
        ["ins", "upd", "del"].map(|event| format!("{prefix}_{event}"))
    }

    /// The table's model before and after the clauses. `table` is the output of SHOW CREATE TABLE.
    pub(crate) fn tables_before_and_after(&self, table: &str, settings: &Settings) -> Option<(Arc<Table>, Arc<Table>)> {
        let mut catalog = Catalog::new(settings.clone());
        let mut apply =
            |sql: &str| catalog.apply(&crate::ddl::parse(sql, settings.dialect), sql, Some(&self.database)).after;
        apply(table).zip(apply(&format!("ALTER TABLE {} {}", quote(&self.table), self.alter)))
    }

    /// How the copy's definition differs from the planned one; `None` if it matches. Both texts come from SHOW CREATE TABLE.
    pub fn mismatch(&self, table: &str, copy: &str, settings: &Settings) -> Option<String> {
        let tree = crate::ddl::parse(copy, settings.dialect);
        let made = Catalog::new(settings.clone()).apply(&tree, copy, Some(&self.database)).after;
        let (Some((_, planned)), Some(copy)) = (self.tables_before_and_after(table, settings), made) else {
            return Some("its definition could not be read".to_owned());
        };
        let (planned, copy) = (shape(&planned), shape(&copy));
        let missing = planned.iter().find(|one| !copy.contains(one));
        let extra = copy.iter().find(|one| !planned.contains(one));
        match (missing, extra) {
            (None, None) => None,
            (Some(missing), Some(extra)) => Some(format!("it has {extra}, and the plan has {missing}")),
            (Some(missing), None) => Some(format!("it has no {missing}")),
            (None, Some(extra)) => Some(format!("it has {extra}, which the plan has not")),
        }
    }
}

/// The tool pauses while the node spends more than this percentage of its time in flow control.
const MAX_FLOW_CONTROL: &str = "10";
/// The target duration of a chunk. A write from another node to one of its rows aborts the chunk (error 1213), and the tool
/// retries it at the same size. With 500 writes a second, 100,000 rows took a minute in one of two runs at 0.2 s, and 2.4 to 6.5
/// s in four runs at this value. The tool's default is 0.5 s.
const CHUNK_SECONDS: &str = "0.02";

/// Whether a name needs no escaping in the tool's DSN, in DBI, or in the tool's own patterns.
fn needs_no_escaping(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|char| char.is_ascii_alphanumeric() || matches!(char, '_' | '-'))
}

/// The clauses as written, without ALGORITHM and LOCK.
fn clauses(alter: &AlterTable, text: &str) -> String {
    let hint = |operation: &Operation| matches!(operation, Operation::Algorithm(_) | Operation::Lock(_));
    let written = alter.clauses.iter().filter(|clause| !hint(&clause.operation)).map(|clause| {
        let written = clause.span.of(text);
        // In ADD COLUMN (a INT, b INT) the columns stand without their verb.
        let bare = matches!(clause.operation, Operation::AddColumn { .. })
            && !written.get(..3).is_some_and(|verb| verb.eq_ignore_ascii_case("add"));
        if bare { format!("ADD COLUMN {written}") } else { written.to_owned() }
    });
    written.collect::<Vec<_>>().join(", ")
}

fn drops_and_readds_column(alter: &AlterTable) -> bool {
    alter.operations().any(|one| {
        let Operation::DropColumn { name, .. } = one else { return false };
        alter.operations().any(|other| {
            matches!(other, Operation::AddColumn { column, .. } if column.name.value.eq_ignore_ascii_case(&name.value))
        })
    })
}

/// Why a trigger-based copy would not give the same result as this clause.
fn objection(operation: &Operation) -> Option<Objection> {
    const RENAME: Objection = "A column's rename changes definitions only: send it as a statement of its own. The tool \
                               finds renames with a pattern, and loses the values when it misses one.";
    const PRIMARY_KEY: Objection =
        "The tool follows deleted rows by the primary key; without it they could stay in the copy.";
    const ORPHANS: Objection =
        "Rows without a parent are left out of the copy without an error; add the foreign key afterwards.";
    Some(match operation {
        Operation::RenameTable(_) => "The tool itself gives the copy the table's name; rename the table afterwards.",
        Operation::RenameColumn { .. } => RENAME,
        Operation::ChangeColumn { old, column, .. } if !old.value.eq_ignore_ascii_case(&column.name.value) => RENAME,
        Operation::DropPrimaryKey { .. } => PRIMARY_KEY,
        Operation::DropKey { name, .. } if name.value.eq_ignore_ascii_case("primary") => PRIMARY_KEY,
        Operation::AddForeignKey(_) => ORPHANS,
        Operation::DropForeignKey { .. } | Operation::DropConstraint { .. } => {
            "The tool gives the constraints of the copy other names, so this one is not found there; drop it in a statement \
             of its own, which changes definitions only."
        }
        Operation::AddColumn { column, .. } if column.auto_increment => {
            "The numbers would be given in the order of the copy, and again to rows that are written meanwhile."
        }
        Operation::AddColumn { column, .. } if column.references.is_some() => ORPHANS,
        Operation::AddColumn { column, .. }
            if column.nullable == Some(false) && column.default.is_none() && column.generated.is_none() =>
        {
            "The new column is NOT NULL and has no DEFAULT: the tool's triggers do not name it, so every write of the \
             application to the table would fail. Give it a DEFAULT."
        }
        Operation::AddSystemVersioning
        | Operation::DropSystemVersioning
        | Operation::AddPeriod { .. }
        | Operation::DropPeriod { .. } => "A copy through triggers does not keep a table's history.",
        Operation::DiscardTablespace | Operation::ImportTablespace => "It concerns the table's own files.",
        Operation::Partition(_) => "It concerns partitions of the existing table; the copy is filled from scratch.",
        Operation::Keys(_) => "It only concerns a table that is there already.",
        Operation::Opaque => "A clause was not understood, so it is unknown whether a copy is possible.",
        _ => return None,
    })
}

/// Why the table's definition, before or after the change, rules out pt-online-schema-change.
fn table_objections(before: &Table, after: &Table) -> Vec<Objection> {
    let mut found = Vec::new();
    if !before.is_innodb() || !after.is_innodb() {
        found.push("Triggers write to the copy in the application's own transactions, so both tables must be InnoDB.");
    }
    if before.versioning.is_some() || !before.periods.is_empty() {
        found.push("A copy through triggers does not keep a table's history.");
    }
    if after.numbers_its_documents() {
        found.push(OWN_DOCUMENT_IDS);
    }
    if before.clustered_key().is_none() || after.clustered_key().is_none() {
        found.push(
            "The tool copies and follows rows by a primary key, or a unique key of NOT NULL columns; there is none.",
        );
    }
    if before.clustered_key().is_some_and(|key| key.parts.iter().any(|part| after.column_by_id(part.column).is_none()))
    {
        found.push("A column of the primary key goes away; deleted rows could stay in the copy.");
    }
    found
}

/// Whether rows that are valid in the original table could collide in this unique key of the copy.
fn is_newly_unique(key: &Key, before: &Table, after: &Table) -> bool {
    if !matches!(key.kind, KeyType::Primary | KeyType::Unique) {
        return false;
    }
    let as_before = before.keys.iter().any(|old| {
        matches!(old.kind, KeyType::Primary | KeyType::Unique) && old.id == key.id && old.parts == key.parts
    });
    let same_values =
        key.parts.iter().all(|part| match (before.column_by_id(part.column), after.column_by_id(part.column)) {
            (Some(old), Some(new)) => old.data_type == new.data_type && old.generated == new.generated,
            _ => false,
        });
    !(as_before && same_values)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::{Dialect, ServerVersion};

    const TABLE: &str = "CREATE TABLE `t` (`id` int(11) NOT NULL, `a` varchar(10) DEFAULT NULL, `b` int(11) DEFAULT NULL, \
        PRIMARY KEY (`id`), UNIQUE KEY `ub` (`b`), CONSTRAINT `positive` CHECK (`b` > 0)) ENGINE=InnoDB";

    fn settings() -> Settings {
        Settings::of(ServerVersion::new(10, 11, 19))
    }

    fn copy_of(table: &str, sql: &str, session: &[String]) -> Result<TableCopy, Vec<Reason>> {
        let mut catalog = Catalog::new(settings());
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        catalog.apply(&crate::ddl::parse(table, dialect), table, Some("app"));
        let tree = crate::ddl::parse(sql, dialect);
        let applied = catalog.apply(&tree, sql, Some("app"));
        table_copy(&tree, sql, Some("app"), session, &applied, &ServerProfile::of(ServerVersion::new(10, 11, 19)))
            .unwrap()
    }

    fn copy(sql: &str) -> Result<TableCopy, Vec<Reason>> {
        copy_of(TABLE, sql, &[])
    }

    #[test]
    fn hints_go_and_columns_in_parentheses_get_their_verb() {
        let copy = copy("ALTER TABLE t ADD COLUMN (c INT, d INT), ALGORITHM=INPLACE, MODIFY a VARCHAR(20), LOCK=NONE")
            .unwrap();
        assert_eq!(copy.alter, "ADD COLUMN c INT, ADD COLUMN d INT, MODIFY a VARCHAR(20)");
        assert!(copy.renames_constraints && !copy.adds_unique);
    }

    #[test]
    fn what_the_copy_would_not_hold_is_refused() {
        for sql in [
            "RENAME TO u",
            "RENAME COLUMN a TO c",
            "CHANGE a c VARCHAR(10)",
            "DROP PRIMARY KEY",
            "DROP KEY `PRIMARY`",
            "ADD FOREIGN KEY (b) REFERENCES p (id)",
            "DROP CONSTRAINT positive",
            "ADD COLUMN c INT NOT NULL",
            "ADD COLUMN c INT AUTO_INCREMENT, ADD KEY (c)",
            "DROP COLUMN a, ADD COLUMN a INT",
            "ENGINE=MyISAM",
            "ADD SYSTEM VERSIONING",
            "SOMETHING NEW",
            "ALGORITHM=COPY",
        ] {
            assert!(copy(&format!("ALTER TABLE t {sql}")).is_err(), "{sql}");
        }
        assert!(copy("ALTER IGNORE TABLE t ADD COLUMN c INT").is_err());
        assert!(copy_of("CREATE TABLE t (a INT)", "ALTER TABLE t ADD COLUMN c INT", &[]).is_err());
        assert!(copy_of("CREATE TABLE x (a INT)", "ALTER TABLE t ADD COLUMN c INT", &[]).is_err());
        for sql in
            ["FORCE", "CHANGE a a VARCHAR(20)", "ADD COLUMN c INT NOT NULL DEFAULT 1", "ADD KEY (a)", "DROP COLUMN a"]
        {
            assert!(copy(&format!("ALTER TABLE t {sql}")).is_ok(), "{sql}");
        }
    }

    #[test]
    fn a_setting_is_harmless_or_reaches_the_copy_or_is_named() {
        for (session, clause, named) in [
            ("SET NAMES utf8mb4", "COMMENT 'é'", None),
            ("SET NAMES latin1", "FORCE", None),
            ("SET NAMES latin1", "COMMENT 'é'", Some("SET NAMES latin1")),
            ("SET @a = 1, sql_mode = '', foreign_key_checks = 0, lock_wait_timeout = 3", "FORCE", None),
            ("SET time_zone = '+02:00'", "MODIFY a VARCHAR(20)", None),
            ("SET time_zone = '+02:00'", "MODIFY a TIMESTAMP NULL", Some("SET time_zone = '+02:00'")),
            ("SET time_zone = '+02:00'", "ADD c DATETIME DEFAULT NOW()", Some("SET time_zone")),
            ("SET check_constraint_checks = 0", "FORCE", Some("SET check_constraint_checks = 0")),
            ("SET @a = 1", "ADD c INT DEFAULT (@a)", Some("variable")),
        ] {
            let found = copy_of(TABLE, &format!("ALTER TABLE t {clause}"), &[session.to_owned()]).err();
            let texts: String = found.iter().flatten().map(|reason| reason.text.as_str()).collect();
            assert!(named.map_or(found.is_none(), |named| texts.contains(named)), "{session}; {clause}: {texts}");
        }
    }

    #[test]
    fn only_listed_conversions_and_keys_are_copied() {
        for (columns, clause, expected) in [
            ("id INT PRIMARY KEY, c INT", "MODIFY c VARCHAR(20)", true),
            ("id INT PRIMARY KEY, c INT ZEROFILL", "MODIFY c VARCHAR(20)", false),
            ("id INT PRIMARY KEY, c FLOAT", "MODIFY c VARCHAR(20)", false),
            ("id INT PRIMARY KEY, c INT", "MODIFY c ENUM('2','1')", false),
            ("id INT PRIMARY KEY, c ENUM('ok','?') CHARACTER SET utf8mb4", "FORCE", false),
            ("id INT PRIMARY KEY, c ENUM('ok','?') CHARACTER SET latin1", "FORCE", true),
            ("id FLOAT PRIMARY KEY", "FORCE", false),
            ("e ENUM('b','a'), id INT, PRIMARY KEY (e, id)", "FORCE", false),
            ("e ENUM('b','a'), id INT, PRIMARY KEY (id, e)", "FORCE", true),
            ("at TIMESTAMP PRIMARY KEY, c DATETIME", "FORCE", true),
            ("at TIMESTAMP PRIMARY KEY, c DATETIME", "MODIFY c TIMESTAMP NULL", false),
            ("id INT PRIMARY KEY", "MODIFY id BIGINT", true),
            ("id DECIMAL(5,2) PRIMARY KEY", "MODIFY id INT", false),
        ] {
            let found = copy_of(&format!("CREATE TABLE t ({columns})"), &format!("ALTER TABLE t {clause}"), &[]);
            assert_eq!(found.is_ok(), expected, "{columns}; {clause}: {found:?}");
        }
    }

    #[test]
    fn a_key_is_new_when_it_or_what_it_compares_is() {
        for (sql, expected) in [
            ("ADD UNIQUE (a)", true),
            ("MODIFY b BIGINT", true),
            ("ADD COLUMN c INT UNIQUE", true),
            ("MODIFY a VARCHAR(20)", false),
            ("ADD COLUMN c INT, ADD KEY (c)", false),
        ] {
            let copy = copy(&format!("ALTER TABLE t {sql}")).unwrap();
            assert_eq!(copy.adds_unique, expected, "{sql}");
            let flag = copy.arguments("_t_new", 25, &[]).contains(&"--no-check-unique-key-change".to_owned());
            assert_eq!(flag, expected);
        }
    }

    #[test]
    fn the_copy_must_be_what_the_clauses_make() {
        let copy = copy("ALTER TABLE t ADD COLUMN c INT, DROP KEY ub").unwrap();
        let made = "CREATE TABLE `_t_1_new` (`id` int(11) NOT NULL, `a` varchar(10) DEFAULT NULL, `b` int(11) DEFAULT NULL, \
                    `c` int(11) DEFAULT NULL, PRIMARY KEY (`id`), CONSTRAINT `_positive` CHECK (`b` > 0)) ENGINE=InnoDB";
        assert_eq!(copy.mismatch(TABLE, made, &settings()), None);
        for (from, to) in [("`c` int(11)", "`c` bigint(20)"), ("`c`", "`d`"), ("PRIMARY KEY (`id`)", "KEY (`id`)")] {
            assert!(copy.mismatch(TABLE, &made.replace(from, to), &settings()).is_some(), "{from}");
        }
        assert!(copy.mismatch("nonsense", made, &settings()).is_some());
    }

    #[test]
    fn triggers_are_called_as_the_tool_calls_them() {
        let mut copy = copy("ALTER TABLE t FORCE").unwrap();
        copy.database = "my-app".to_owned();
        assert_eq!(copy.triggers(), ["pt_osc_my_app_t_ins", "pt_osc_my_app_t_upd", "pt_osc_my_app_t_del"]);
        copy.table = "t".repeat(64);
        assert!(copy.triggers().iter().all(|name| name.len() == 64));
    }

    #[test]
    fn odd_names_history_and_a_missing_key_rule_the_tool_out() {
        for (table, sql, why) in [
            ("CREATE TABLE `a,b` (id INT PRIMARY KEY)", "ALTER TABLE `a,b` ADD n INT", "own notation"),
            ("CREATE TABLE t (id INT PRIMARY KEY) WITH SYSTEM VERSIONING", "ALTER TABLE t FORCE", "history"),
            ("CREATE TABLE t (id INT)", "ALTER TABLE t ADD PRIMARY KEY (id)", "there is none"),
        ] {
            let objections = copy_of(table, sql, &[]).unwrap_err();
            assert!(objections.iter().any(|it| it.text.contains(why)), "{table}: {objections:?}");
        }
    }
}
