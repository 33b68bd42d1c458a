//! Foreign keys on tables that hold rows.
//!
//! A column that the same file adds, and that is NULL in every row, has nothing to compare. The table is copied all the same, so
//! the message shows how to leave the check out.

use crate::ddl::ast::{AlterTable, Clause, Ident, KeyType, Operation, References};
use crate::ddl::model::{ForeignKey, same_name};
use crate::lint::clauses::is_plain;
use crate::lint::file::statement::{Unit, quoted};
use crate::lint::{Group, NameChange, ParsedFile, Problem, Rule, Severity, Sink};
use crate::reason_code::RowDefect;

pub(super) const RULE: Rule = Rule::new("foreign-key-on-existing-data", Group::Data, Severity::Warning)
    .page(include_str!("../../../docs/rules/foreign-key-on-existing-data.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let (columns, references): (Vec<&Ident>, &References) = match &clause.operation {
            Operation::AddForeignKey(key) => (key.columns.iter().collect(), &key.references),
            Operation::AddColumn { column, .. } => match &column.references {
                Some(references) => (vec![&column.name], references),
                None => continue,
            },
            _ => continue,
        };
        let child = unit.quoted(&alter.table);
        let parent = unit.quoted(&references.table);
        let wait = file.wait(unit);
        let question = file.ask(unit, Some(clause), RowDefect::Orphans);
        if !unit.profile.foreign_key_checks {
            if question.is_some() {
                let message = format!(
                    "With foreign_key_checks=0 rows of {child} without a parent in {parent} are not found, and stay."
                );
                sink.report(unit.range(clause.span), message).severity(Severity::Info).asks(question);
            }
            continue;
        }
        let Some(question) = question else {
            let Some(wait) = wait else { continue };
            let is_added = |name: &Ident| {
                let adds = |it: &Operation| matches!(it, Operation::AddColumn { column, .. } if same_name(&column.name.value, &name.value));
                file.column_done_before(unit, NameChange::MakesNulls, &alter.table, &name.value)
                    || alter.operations().any(adds)
            };
            let new = columns.iter().find(|column| is_added(column));
            let (name, is_new) =
                (new.or(columns.first()).map(|column| quoted(column)).unwrap_or_default(), new.is_some());
            let stays_in_force = existing_foreign_key(unit, &columns).is_some()
                || alter.operations().any(|operation| matches!(operation, Operation::DropForeignKey { .. }));
            let duplicate = existing_foreign_key(unit, &columns).map_or(String::new(), |name| {
                format!(" The foreign key `{name}` on the same columns stays in force beside it.")
            });
            let why = if is_new { "is new and NULL in every row" } else { "had such a key before" };
            let message = format!(
                "To check a foreign key on {name}, which {why}, {child} is copied row by row while \
                 every write of the cluster waits. {wait}{duplicate}"
            );
            let report = sink.report(unit.range(clause.span), message);
            if !is_new && !stays_in_force {
                report.severity(wait.severity).mentions(Problem::Stall).help(
                    "Clients can write orphans while the key is off. Run the file as it is with `schema apply`: shadow \
                     tables keep the key in force.",
                );
                continue;
            }
            report
                .stalls(wait)
                .help(
                    "Without the check only the definition changes, and an index is built; no row can lack its parent.",
                )
                .instead(sql_without_check(unit, alter, clause));
            continue;
        };
        let wait = wait.map_or(String::new(), |wait| {
            format!(" To find out, the server copies {child} while every write of the cluster waits. {wait}")
        });
        let message = format!("The statement fails if a row of {child} has no parent in {parent}.{wait}");
        sink.report(unit.range(clause.span), message)
            .mentions(Problem::Stall)
            .help("Without a check nothing is copied, and none is needed where all rows have a parent.")
            .asks([question])
            .instead(sql_without_check(unit, alter, clause));
    }
}

/// The foreign key that the columns have already, and keep.
fn existing_foreign_key<'u>(unit: &'u Unit<'_>, columns: &[&Ident]) -> Option<&'u str> {
    let (before, after) = (unit.before.as_deref()?, unit.after.as_deref()?);
    let columns: Vec<_> = columns.iter().map(|name| Some(after.column(&name.value)?.id)).collect::<Option<_>>()?;
    let stays = |old: &&ForeignKey| after.foreign_keys.iter().any(|key| key.name == old.name);
    before.foreign_keys.iter().filter(stays).find(|old| old.columns == columns).map(|old| old.name.as_str())
}

/// Whether the table is copied for the check of a foreign key only, and the finding about that says how to do without.
pub(super) fn copies_for_the_check(unit: &Unit<'_>, alter: &AlterTable) -> bool {
    let key = alter.clauses.iter().find(|clause| match &clause.operation {
        Operation::AddForeignKey(_) => true,
        Operation::AddColumn { column, .. } => column.references.is_some(),
        _ => false,
    });
    unit.profile.foreign_key_checks && key.is_some_and(|clause| sql_without_check(unit, alter, clause).is_some())
}

/// The same without the check, where the statement adds nothing besides but columns and keys.
fn sql_without_check(unit: &Unit<'_>, alter: &AlterTable, clause: &Clause) -> Option<String> {
    let head = unit.sql.get(..alter.clauses.first()?.span.start as usize)?;
    let without_check = |sql: String| format!("SET STATEMENT foreign_key_checks=0 FOR {sql};");
    match (&clause.operation, alter.clauses.as_slice()) {
        (Operation::AddForeignKey(_), [_]) => Some(without_check(unit.sql.to_owned())),
        // Measured: a column and its foreign key in one statement rebuild the table, and apart they do not.
        (Operation::AddForeignKey(_), clauses) => {
            let (columns, keys): (Vec<&Clause>, Vec<&Clause>) =
                clauses.iter().partition(|clause| is_plain_column(&clause.operation));
            let first = keys.iter().find(|clause| matches!(clause.operation, Operation::AddForeignKey(_)))?;
            // What makes all foreign keys is to be copied once.
            if columns.is_empty() || first.span != clause.span || !keys.iter().all(|key| is_plain_key(&key.operation)) {
                return None;
            }
            let texts = |clauses: &[&Clause]| {
                clauses.iter().map(|clause| unit.text(clause.span)).collect::<Vec<_>>().join(", ")
            };
            Some(format!(
                "{head}{}, ALGORITHM=INSTANT;\n{}",
                texts(&columns),
                without_check(format!("{head}{}, ALGORITHM=NOCOPY", texts(&keys)))
            ))
        }
        (Operation::AddColumn { column, .. }, [_]) => {
            let references = column.references.as_ref()?;
            // What follows the reference would be lost.
            let last = references.span.end == column.span.end;
            let definition = unit.sql.get(clause.span.start as usize..references.span.start as usize)?.trim_end();
            last.then(|| {
                let name = unit.text(column.name.span);
                let key = format!("{head}ADD FOREIGN KEY ({name}) {}, ALGORITHM=NOCOPY", unit.text(references.span));
                format!("{head}{definition}, ALGORITHM=INSTANT;\n{}", without_check(key))
            })
        }
        _ => None,
    }
}

/// Whether a column can be added instantly.
fn is_plain_column(operation: &Operation) -> bool {
    matches!(operation, Operation::AddColumn { column, .. } if is_plain(column))
}

/// Whether a key can be made without a copy of the table.
fn is_plain_key(operation: &Operation) -> bool {
    match operation {
        Operation::AddForeignKey(_) => true,
        Operation::AddKey(key) => key.key_type == KeyType::Index,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::{found, lint_finds, lint_ok};

    const RULE: &str = "foreign-key-on-existing-data";

    #[test]
    fn a_foreign_key_that_comes_again_finds_the_same_parents() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, p INT, CONSTRAINT f FOREIGN KEY (p) REFERENCES parents (id))";
        let again = |parents: &str| {
            format!(
                "ALTER TABLE t DROP FOREIGN KEY f; ALTER TABLE t ADD CONSTRAINT f FOREIGN KEY (p) REFERENCES {parents} ON DELETE CASCADE"
            )
        };
        let says = |sql: &str| found(table, sql).iter().any(|finding| finding.message.contains("has no parent"));
        assert!(!says(&again("parents (id)")));
        assert!(says(&again("others (id)")));
        let moved = again("parents (id)").replace("; ", "; ALTER TABLE t ADD COLUMN a INT; ");
        assert!(!says(&moved));
        let orphaned = again("parents (id)").replace("; ", "; DELETE FROM parents WHERE id > 5; ");
        assert!(says(&orphaned));
        let unknown = found("", &again("parents (id)"));
        assert!(unknown[0].message.contains("has no parent"), "the old key may have had another parent: {unknown:#?}");
    }

    #[test]
    fn a_second_foreign_key_on_the_same_columns_is_reported() {
        let table = "CREATE TABLE p (id INT PRIMARY KEY); \
                     CREATE TABLE t (id INT PRIMARY KEY, a INT, CONSTRAINT f FOREIGN KEY (a) REFERENCES p (id))";
        let says = |clauses: &str| {
            let sql = format!("ALTER TABLE t {clauses} FOREIGN KEY (a) REFERENCES p (id) ON DELETE SET NULL");
            found(table, &sql).iter().any(|finding| finding.message.contains("`f` on the same columns stays"))
        };
        assert!(says("ADD CONSTRAINT g"));
        assert!(!says("DROP FOREIGN KEY f, ADD CONSTRAINT g"));
    }

    #[test]
    fn a_new_column_without_a_value_has_no_orphans() {
        let apart = "ALTER TABLE task ADD COLUMN p INT NULL, ALGORITHM=INSTANT;\n\
                     SET STATEMENT foreign_key_checks=0 FOR ALTER TABLE task ADD FOREIGN KEY (p) REFERENCES q (id), ALGORITHM=NOCOPY;";
        for sql in [
            "ALTER TABLE task ADD COLUMN p INT NULL REFERENCES q (id)",
            "ALTER TABLE task ADD COLUMN p INT NULL, ADD FOREIGN KEY (p) REFERENCES q (id)",
        ] {
            let found = lint_finds(sql, RULE);
            assert!(!found.message.contains("fails"), "{found:?}");
            assert_eq!(found.instead.as_deref(), Some(apart));
        }
        lint_ok(apart);
        let several = "ALTER TABLE task ADD COLUMN o INT NULL AFTER id, ADD COLUMN p INT NULL, ADD INDEX p (p), \
                       ADD FOREIGN KEY (p) REFERENCES q (id)";
        assert_eq!(
            lint_finds(several, RULE).instead.as_deref(),
            Some(
                "ALTER TABLE task ADD COLUMN o INT NULL AFTER id, ADD COLUMN p INT NULL, ALGORITHM=INSTANT;\n\
                 SET STATEMENT foreign_key_checks=0 FOR ALTER TABLE task ADD INDEX p (p), ADD FOREIGN KEY (p) REFERENCES q (id), ALGORITHM=NOCOPY;"
            )
        );
        for filled in [
            "ALTER TABLE t ADD COLUMN p INT NOT NULL DEFAULT 1, ADD FOREIGN KEY (p) REFERENCES q (id)",
            "ALTER TABLE t ADD COLUMN IF NOT EXISTS p INT; ALTER TABLE t ADD FOREIGN KEY (p) REFERENCES q (id)",
        ] {
            assert!(found("", filled).iter().any(|finding| finding.rule == RULE && finding.message.contains("fails")));
        }
    }

    #[test]
    fn what_to_ask_is_written_out() {
        let found = lint_finds("ALTER TABLE t ADD CONSTRAINT f FOREIGN KEY (a) REFERENCES p (id)", RULE);
        assert_eq!(found.severity, Severity::Warning);
        assert!(found.help.unwrap().contains("SELECT c.`a` FROM `t` AS c WHERE c.`a` IS NOT NULL AND NOT EXISTS"));
        let unchecked =
            "SET foreign_key_checks=0; ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES p (id), ALGORITHM=NOCOPY";
        assert_eq!(lint_finds(unchecked, RULE).severity, Severity::Info);
    }
}
