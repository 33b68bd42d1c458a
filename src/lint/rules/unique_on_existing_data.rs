//! UNIQUE keys on tables that hold rows.
//!
//! Nothing is reported where no duplicates are possible: an older key forbids them, or the column is new and NULL in every row.
//! Where a primary key only gets a column that the file has added, this is a note: the old key usually prevented the same
//! duplicates.

use super::cluster_stall::possible_copy_note;
use super::join_alters::with_key_dropped;
use crate::ddl::Moves;
use crate::ddl::ast::{Body, Clause, ColumnKey, Ident, KeyType, ObjectName, Operation};
use crate::ddl::model::same_name;
use crate::lint::clauses::adds_primary_key;
use crate::lint::file::statement::{Unit, quoted};
use crate::lint::{DataQuery, Group, NameChange, ParsedFile, Problem, Rule, Severity, Sink};
use crate::reason_code::RowDefect;
use crate::sql::{Span, quote_name};

pub(super) const RULE: Rule = Rule::new("unique-on-existing-data", Group::Data, Severity::Warning)
    .page(include_str!("../../../docs/rules/unique-on-existing-data.md"))
    .check(check);

/// A key that allows no duplicates.
struct AddedKey<'a> {
    table: &'a ObjectName,
    clause: Option<&'a Clause>,
    span: Span,
    columns: Vec<&'a Ident>,
}

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        for key in added(unit) {
            if !file.is_new(unit, key.table) {
                report(file, unit, &key, sink);
            }
        }
    }
}

fn added<'u>(unit: &'u Unit<'_>) -> Vec<AddedKey<'u>> {
    let unique = |key_type| matches!(key_type, KeyType::Unique | KeyType::Primary);
    match &unit.ast.body {
        Body::CreateIndex(create) if unique(create.key.key_type) => {
            let columns = create.key.parts.iter().map(|part| &part.column).collect();
            vec![AddedKey { table: &create.table, clause: None, span: create.key.span, columns }]
        }
        Body::AlterTable(alter) => {
            let of = |clause: &'u Clause| {
                let (span, columns) = match &clause.operation {
                    Operation::AddKey(key) if unique(key.key_type) => {
                        (key.span, key.parts.iter().map(|part| &part.column).collect())
                    }
                    operation => {
                        let column = operation.definition().filter(|column| column.key == Some(ColumnKey::Unique))?;
                        (column.span, vec![&column.name])
                    }
                };
                Some(AddedKey { table: &alter.table, clause: Some(clause), span, columns })
            };
            alter.clauses.iter().filter_map(of).collect()
        }
        _ => Vec::new(),
    }
}

fn report(file: &ParsedFile<'_>, unit: &Unit<'_>, key: &AddedKey<'_>, sink: &mut Sink) {
    let Some(question) = file.ask(unit, key.clause, RowDefect::Duplicates) else { return };
    let table = unit.quoted(key.table);
    let columns: Vec<&str> = key.columns.iter().map(|column| column.value.as_str()).collect();
    let columns = columns.join(", ");
    // A primary key makes its columns NOT NULL.
    let is_primary = key.clause.is_some_and(|clause| adds_primary_key(&clause.operation));
    let mut nulls = is_primary.then(|| file.ask(unit, key.clause, RowDefect::Nulls)).flatten();
    if let Some(DataQuery { sql: sql @ None, .. }) = &mut nulls {
        let empty: Vec<String> =
            key.columns.iter().map(|column| format!("{} IS NULL", quote_name(&column.value))).collect();
        let table = key.table.span().of(unit.sql);
        *sql = Some(format!("SELECT 1 FROM {table} WHERE {} LIMIT 5", empty.join(" OR ")));
    }
    let ignore = matches!(&unit.ast.body, Body::AlterTable(alter) if alter.ignore);
    let widens = question.widens && !ignore && nulls.is_none();
    let (severity, message) = if ignore {
        let message = format!(
            "Where rows of {table} agree in ({columns}), all but one are dropped, and each node chooses which."
        );
        (Severity::Error, message)
    } else if widens {
        let unless = "They cannot if today's primary key has no other columns.";
        (Severity::Info, format!("The statement fails if two rows of {table} agree in ({columns}). {unless}"))
    } else {
        let wait = file.wait(unit).map_or(String::new(), |wait| {
            let work = match file.cost(unit).map(|cost| cost.moves) {
                Some(Moves::Rows) => "rebuilds the table",
                _ => "reads the table and builds an index",
            };
            format!(
                " To find out, the server {work} while every write of the cluster waits.{} {wait}",
                possible_copy_note(file, unit)
            )
        });
        let unless = recreated_key(unit, key).map_or(String::new(), |name| {
            format!(" They cannot if {} is unique on the same columns today.", quoted(name))
        });
        let or_null = if nulls.is_some() { ", or if one of them is NULL" } else { "" };
        (
            Severity::Warning,
            format!("The statement fails if two rows of {table} agree in ({columns}){or_null}.{unless}{wait}"),
        )
    };
    let mut questions: Vec<_> = [Some(question), nulls].into_iter().flatten().collect();
    // Between two files the table would have no primary key.
    let again = is_primary && file.done_before(unit, NameChange::DropsPrimaryKey, &key.table.name);
    questions.iter_mut().for_each(|question| question.late &= !again);
    if again
        && key
            .columns
            .iter()
            .any(|column| file.column_done_before(unit, NameChange::MakesColumn, key.table, &column.value))
    {
        // Before the file the column is not there to be asked.
        questions.clear();
    }
    let mut draft = sink.report(unit.range(key.span), message).severity(severity).asks(questions);
    // What is unlikely does not speak for the time that the statement takes.
    if !widens {
        draft = draft.mentions(Problem::Stall);
    }
    if ignore {
        draft.about(Problem::Misfits);
    } else if again {
        draft.help("Write DROP PRIMARY KEY and ADD PRIMARY KEY into one ALTER TABLE: the table is then rebuilt once, and never without a key.")
            .instead(with_key_dropped(file, unit));
    }
}

/// The key that the statement drops and makes again, where its current form is unknown.
fn recreated_key<'u>(unit: &Unit<'_>, key: &AddedKey<'u>) -> Option<&'u Ident> {
    let Operation::AddKey(new) = &key.clause?.operation else { return None };
    let name = new.written_name().filter(|_| unit.before.is_none())?;
    let drops = |operation: &Operation| matches!(operation, Operation::DropKey { name: old, .. } if same_name(&old.value, &name.value));
    unit.operations().any(drops).then_some(name)
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::{found, lint_finds, lint_finds_with_schema, lint_ok};

    const RULE: &str = "unique-on-existing-data";

    #[test]
    fn one_finding_with_the_question_to_ask() {
        let found = lint_finds("ALTER TABLE users ADD UNIQUE name (name, host)", RULE);
        assert!(found.help.as_ref().unwrap().contains("FROM `users` WHERE `name` IS NOT NULL"), "{found:?}");
        assert_eq!(lint_finds("ALTER IGNORE TABLE t ADD UNIQUE (a)", RULE).severity, Severity::Error);
        lint_finds("CREATE UNIQUE INDEX a ON t (a)", RULE);
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT NULL)";
        let nulls = lint_finds_with_schema(table, "ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (a)", RULE);
        assert!(nulls.help.unwrap().ends_with("SELECT `id` FROM `t` WHERE `a` IS NULL LIMIT 5;"));
    }

    #[test]
    fn columns_are_asked_for_by_the_names_of_today() {
        let renamed = found("", "ALTER TABLE t CHANGE a b INT NOT NULL, ADD UNIQUE (b)");
        let help = renamed.iter().find(|finding| finding.rule == RULE).and_then(|finding| finding.help.as_ref());
        assert!(help.unwrap().contains("FROM (SELECT `a` AS `b` FROM `t`) AS `t`"), "{renamed:?}");
    }

    #[test]
    fn a_column_that_is_not_there_yet_is_asked_for_by_its_default() {
        let new = found("", "ALTER TABLE t ADD a INT NOT NULL DEFAULT 7, ADD UNIQUE (a, b)");
        let help = new.iter().find(|finding| finding.rule == RULE).and_then(|finding| finding.help.as_ref());
        assert!(help.unwrap().contains("7 AS `a`"), "{new:#?}");
        let renamed = found("", "RENAME TABLE s TO t; ALTER TABLE t ADD UNIQUE (b)");
        let help = renamed.iter().find(|finding| finding.rule == RULE).and_then(|finding| finding.help.as_ref());
        assert!(help.unwrap().starts_with("Put this change into a file of its own."), "{renamed:#?}");
    }

    #[test]
    fn a_key_may_be_made_as_it_was() {
        let severity = |sql| {
            let found = found("", sql);
            found.iter().find(|finding| finding.rule == RULE).map(|finding| finding.severity)
        };
        for (sql, expected) in [
            ("ALTER TABLE t DROP INDEX k, ADD UNIQUE k (a)", Severity::Warning),
            (
                "ALTER TABLE t ADD b INT NOT NULL DEFAULT 1; ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (a, b)",
                Severity::Info,
            ),
            ("ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (a, b)", Severity::Warning),
            ("DROP INDEX k ON t; CREATE UNIQUE INDEX k ON t (a)", Severity::Warning),
        ] {
            assert_eq!(severity(sql), Some(expected), "{sql}");
        }
        let says = |sql| lint_finds(sql, RULE).message.contains("They cannot if `k` is unique");
        assert!(says("ALTER TABLE t DROP INDEX k, ADD UNIQUE k (a)"));
        assert!(!says("ALTER TABLE t DROP INDEX k, ADD UNIQUE l (a)"));
    }

    #[test]
    fn what_cannot_hold_duplicates_is_not_asked() {
        let says = |schema: &str, sql: &str| found(schema, sql).iter().any(|finding| finding.rule == RULE);
        let pairs = "CREATE TABLE t (a INT NOT NULL, b INT NOT NULL, c INT NOT NULL, UNIQUE KEY u (a, b))";
        assert!(!says(pairs, "ALTER TABLE t DROP KEY u, ADD PRIMARY KEY (a, b)"));
        assert!(!says(pairs, "ALTER TABLE t ADD PRIMARY KEY (c, a, b)"));
        assert!(!says(pairs, "ALTER TABLE t DROP KEY u; CREATE UNIQUE INDEX v ON t (a, b, c)"));
        assert!(says(pairs, "ALTER TABLE t DROP KEY u; UPDATE t SET a = 1; CREATE UNIQUE INDEX v ON t (a, b)"));
        assert!(says(pairs, "ALTER TABLE t DROP KEY u, MODIFY a TINYINT NOT NULL; CREATE UNIQUE INDEX v ON t (a, b)"));
        assert!(says(pairs, "ALTER TABLE t ADD PRIMARY KEY (a, c)"));
        for again in [
            "ALTER TABLE t DROP INDEX u; ALTER TABLE t DROP COLUMN c; ALTER TABLE t ADD UNIQUE v (a, b)",
            "UPDATE t SET a = 1; ALTER TABLE t DROP INDEX u; ALTER TABLE t ADD UNIQUE v (a, b)",
            "ALTER TABLE t DROP INDEX u; ALTER TABLE t ADD d INT NOT NULL; UPDATE t SET d = 1; ALTER TABLE t ADD UNIQUE v (a, d, b)",
        ] {
            let found = found(pairs, again);
            assert!(!found.iter().any(|finding| finding.message.contains("fails if two rows")), "{again}: {found:#?}");
        }
        assert!(!says("", "ALTER TABLE t ADD COLUMN a INT NULL, ADD UNIQUE (a)"));
        assert!(!says("", "ALTER TABLE t ADD COLUMN a INT NULL; CREATE UNIQUE INDEX a ON t (a)"));
        for between in ["UPDATE t SET a = 1 WHERE id < 5", "ALTER TABLE t MODIFY a INT NOT NULL"] {
            let sql = format!("ALTER TABLE t ADD COLUMN a INT NULL; {between}; CREATE UNIQUE INDEX a ON t (a)");
            assert!(says("", &sql), "{sql}");
        }
        assert!(says("", "ALTER TABLE t ADD COLUMN a INT NULL; ALTER TABLE t ADD PRIMARY KEY (a)"));
        assert!(says("", "ALTER TABLE t ADD COLUMN a INT NOT NULL UNIQUE"));
        lint_ok("CREATE TABLE t (a INT NOT NULL PRIMARY KEY, b INT); ALTER TABLE t ADD UNIQUE (b)");
    }
}
