//! Statements that delete rows: DROP TABLE, TRUNCATE and the like.
//!
//! A table is not reported if an earlier statement in the file copied its rows elsewhere. Where that query leaves rows out, it is
//! a note. Tables that the file drops and recreates are one finding. In a file without a version, such as an install script, that
//! is a note, and so is a database that is recreated. In the first file of a history `DROP TABLE IF EXISTS` targets an older
//! installation. It is not reported if the file creates tables.

use std::cell::LazyCell;

use foldhash::{HashMap, HashSet};

use crate::ddl::ast::{Body, Kind, ObjectName};
use crate::ddl::{Loss, Lost};
use crate::dml::Reach;
use crate::lint::questions::consent_to_loss;
use crate::lint::{Group, NameChange, ParsedFile, Problem, Rule, Severity, Sink, Unit};
use crate::migration::{is_unordered, is_versioned};

pub(super) const RULE: Rule = Rule::new("destructive-statement", Group::Data, Severity::Warning)
    .page(include_str!("../../../docs/rules/destructive-statement.md"))
    .check(check);

fn help(unit: &Unit<'_>) -> String {
    format!("If it is meant, say so in the line above: {}", consent_to_loss(unit, &RULE))
}

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    if uninstalls(file) {
        return;
    }
    let mut remade = Vec::new();
    let copied = LazyCell::new(|| copied_tables(file));
    let versions = LazyCell::new(|| filled_version_tables(file));
    // A file that no framework runs after others makes an installation from its start when it drops what it makes.
    let severity = if is_unordered(file.path) { Severity::Info } else { RULE.severity };
    for unit in &file.units {
        for (place, loss) in file.losses(unit) {
            match loss.lost {
                // These have rules of their own, and the effect of what was not understood is unknown.
                Lost::Column { .. } | Lost::Values { .. } | Lost::Unknown => {}
                Lost::Table { replaced: false } => {
                    match loss.table.as_ref().and_then(|name| copied.get(&name.to_lowercase())) {
                        Some((from, whole)) if *from < unit.offset => {
                            if !whole {
                                let what = "What the query before did not copy is lost with it.";
                                sink.report(place, format!("{loss} {what}")).severity(Severity::Info).help(help(unit));
                            }
                        }
                        _ if stands_for_a_view(file, unit, &loss) || went_with_its_database(file, unit) => {}
                        // Where the whole history is at hand, there is no such table yet.
                        _ if unit.never_named
                            && (is_table_recreated(file, unit, &loss) || is_initial_cleanup(file, unit)) => {}
                        _ if is_table_recreated(file, unit, &loss)
                            && loss.table.as_ref().is_some_and(|name| versions.contains(name)) => {}
                        _ if is_table_recreated(file, unit, &loss) => remade.push((unit, place, loss)),
                        _ => {
                            let table = format!("`{}`", loss.table.as_deref().unwrap_or_default());
                            sink.report(place, loss.to_string()).help(help(unit)).table(table);
                        }
                    }
                }
                Lost::Database if is_database_recreated(file, unit) => {
                    sink.report(place, format!("{loss} An empty one takes its place."))
                        .severity(severity)
                        .help(help(unit));
                }
                Lost::Misfits if unit.before.is_none() && !adds_conditions(unit) => {}
                Lost::Misfits => drop(sink.report(place, loss.to_string()).help(help(unit)).about(Problem::Misfits)),
                _ => drop(sink.report(place, loss.to_string()).help(help(unit))),
            }
        }
    }
    // A file that makes a whole schema begins each table so.
    let Some((unit, place, first)) = remade.first() else { return };
    let remade: Vec<&Loss> =
        remade.iter().filter(|(other, ..)| other.direction == unit.direction).map(|(.., loss)| loss).collect();
    let text = match remade.len() {
        1 => format!("{first} An empty one takes its place."),
        many => {
            let name = |loss: &&Loss| format!("`{}`", loss.table.as_deref().unwrap_or_default());
            let names: Vec<String> = remade.iter().take(3).map(name).collect();
            let more = if many > names.len() { " and others" } else { "" };
            format!("{many} tables are dropped with all their rows, and recreated: {}{more}.", names.join(", "))
        }
    };
    sink.report(place.clone(), text).severity(severity).help(help(unit));
}

/// Whether the file is there to remove an application: it has no version, and it or its folder is called so.
fn uninstalls(file: &ParsedFile<'_>) -> bool {
    let mut parts = file.path.rsplit('/');
    let (name, folder) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
    let is_called = matches!(folder, "drop" | "uninstall") || name.starts_with("uninstall.");
    is_called && is_unordered(file.path)
}

/// Tables that say which migration ran last, and that the file fills.
fn filled_version_tables(file: &ParsedFile<'_>) -> HashSet<String> {
    let filled = file.units.iter().filter_map(|unit| Some((unit, unit.dml()?)));
    filled.filter(|(unit, dml)| unit.records_schema_version(dml)).map(|(_, dml)| dml.table.name.value.clone()).collect()
}

/// Whether the statement stands where a history makes its first tables. With IF EXISTS it is about an older installation.
fn is_initial_cleanup(file: &ParsedFile<'_>, unit: &Unit<'_>) -> bool {
    let makes = |other: &Unit<'_>| other.ast.kind == Kind::CreateTable;
    matches!(&unit.ast.body, Body::Drop(drop) if drop.if_exists)
        && file.is_first
        && is_versioned(file.path)
        && file.context.schema.is_none()
        && file.units.iter().any(makes)
}

/// Tables, in lower case, whose rows a query of the file copies elsewhere: where that stands, and whether it takes all of them.
fn copied_tables(file: &ParsedFile<'_>) -> HashMap<String, (usize, bool)> {
    let mut copied = HashMap::default();
    for unit in &file.units {
        let Some((reach, tables)) = unit.copies() else { continue };
        for table in &tables {
            let whole = reach == Reach::All && tables.len() == 1;
            copied.entry(table.name.value.to_lowercase()).or_insert((unit.offset, whole));
        }
    }
    copied
}

/// Whether the file has dropped the statement's default database before it, or made it.
fn went_with_its_database(file: &ParsedFile<'_>, unit: &Unit<'_>) -> bool {
    // IF NOT EXISTS may find one with tables.
    let finds = |other: &Unit<'_>| matches!(&other.ast.body, Body::Database(made) if made.if_not_exists);
    let before = file.units.iter().take_while(|other| other.offset < unit.offset);
    unit.database.is_some()
        && unit.ast.objects.iter().all(|name| name.database.is_none())
        && before
            .filter(|other| other.direction == unit.direction && !finds(other))
            .any(|other| database(other) == unit.database.as_deref())
}

/// The database that a statement makes or drops.
fn database<'u>(unit: &'u Unit<'_>) -> Option<&'u str> {
    let name = match (&unit.ast.body, unit.ast.kind) {
        (Body::Database(made), Kind::CreateDatabase) => made.name.as_ref(),
        (Body::Drop(drop), Kind::DropDatabase) => drop.names.first().map(|name| &name.name),
        _ => None,
    };
    name.map(|name| name.value.as_str())
}

/// Whether the file drops a view of that name as well, and makes one: a dump does so with each view.
fn stands_for_a_view(file: &ParsedFile<'_>, unit: &Unit<'_>, loss: &Loss) -> bool {
    let is_it = |name: &ObjectName| Some(&name.name.value) == loss.table.as_ref();
    let made = |name: &ObjectName| is_it(name) && file.done_after(unit, NameChange::MakesView, &name.name);
    let drops_it = |other: &Unit<'_>| other.ast.kind == Kind::DropView && other.ast.objects.iter().any(is_it);
    unit.ast.objects.iter().any(made) && file.units.iter().any(drops_it)
}

/// Whether the database that goes is created later in the file.
fn is_database_recreated(file: &ParsedFile<'_>, unit: &Unit<'_>) -> bool {
    let later = file.units.iter().filter(|other| other.offset > unit.offset && other.direction == unit.direction);
    later.filter(|other| other.ast.kind == Kind::CreateDatabase).any(|other| database(other) == database(unit))
}

/// Whether the table that goes is created later in the file.
fn is_table_recreated(file: &ParsedFile<'_>, unit: &Unit<'_>, loss: &Loss) -> bool {
    let gone = |name: &&ObjectName| Some(&name.name.value) == loss.table.as_ref();
    unit.ast.objects.iter().find(gone).is_some_and(|name| file.done_after(unit, NameChange::MakesTable, &name.name))
}

/// Whether an ALTER TABLE has clauses that rows may not satisfy. A new type of a column may do that as well, where a unique key
/// is on it.
fn adds_conditions(unit: &Unit<'_>) -> bool {
    unit.operations().any(|operation| operation.redefined_column().is_none_or(|(_, column)| column.key.is_some()))
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{found, lint_finds};
    use crate::lint::{Context, Settings, Severity, lint};

    #[test]
    fn an_uninstall_script_is_meant_to_drop() {
        let count = |path| {
            let found = lint(path, "DROP TABLE t", &Context::default(), &Settings::default());
            found.iter().filter(|finding| finding.rule == super::RULE.id).count()
        };
        assert_eq!(["db/drop/shop.sql", "uninstall.sql", "drop/0002_t.sql", "drop.sql"].map(count), [0, 0, 1, 1]);
    }

    #[test]
    fn a_schema_that_is_made_anew_is_one_finding() {
        let table = |name: &str| format!("DROP TABLE IF EXISTS {name}; CREATE TABLE {name} (id INT PRIMARY KEY);");
        let one = lint_finds(&table("a"), "destructive-statement");
        assert!(one.message.starts_with("Table `a` is dropped with all its rows."), "{one:?}");
        let two = lint_finds(&(table("a") + &table("b")), "destructive-statement");
        assert!(two.message.starts_with("2 tables are dropped"), "{two:?}");
    }

    #[test]
    fn an_installation_begins_by_dropping_what_it_makes() {
        let severity = |path: &str, sql: &str| {
            let found = lint(path, sql, &Context::default(), &Settings::default());
            found.iter().map(|finding| finding.severity).max().unwrap()
        };
        for sql in [
            "DROP TABLE IF EXISTS a; CREATE TABLE a (id INT PRIMARY KEY)",
            "DROP DATABASE IF EXISTS `a`; CREATE DATABASE a",
        ] {
            assert_eq!(severity("install.sql", sql), Severity::Info, "{sql}");
            assert_eq!(severity("V2__a.sql", sql), Severity::Warning, "{sql}");
            assert_eq!(severity("R__a.sql", sql), Severity::Warning, "{sql}");
        }
        assert_eq!(severity("install.sql", "DROP DATABASE a; CREATE DATABASE b"), Severity::Warning);
        let with_tables =
            "DROP DATABASE a; CREATE DATABASE a; USE a; DROP TABLE IF EXISTS t; CREATE TABLE t (id INT PRIMARY KEY)";
        assert_eq!(found("", with_tables).iter().filter(|one| one.rule == "destructive-statement").count(), 1);
    }

    #[test]
    fn what_ran_last_is_written_again() {
        let made = "DROP TABLE IF EXISTS db_version; CREATE TABLE db_version (v INT PRIMARY KEY);";
        let says = |sql: &str| found("", sql).iter().any(|finding| finding.rule == "destructive-statement");
        assert!(!says(&format!("{made} INSERT INTO db_version (v) VALUES (3)")));
        assert!(says(made));
    }

    #[test]
    fn rows_that_were_copied_are_not_lost() {
        let says = |sql: &str| found("", sql).iter().any(|finding| finding.rule == "destructive-statement");
        let by_hand = "CREATE TABLE n (id INT PRIMARY KEY); INSERT INTO n (id) SELECT id FROM t; DROP TABLE t; RENAME TABLE n TO t";
        assert!(!says(by_hand));
        assert!(!says("CREATE TABLE n (id INT PRIMARY KEY) AS SELECT id FROM t; DROP TABLE t"));
        assert!(says("DROP TABLE t; INSERT INTO n (id) SELECT id FROM t"));
        assert!(!says("DROP TABLE IF EXISTS v; DROP VIEW IF EXISTS v; CREATE VIEW v AS SELECT 1"));
        assert!(says("DROP TABLE v; CREATE VIEW v AS SELECT 1"));
        let some = lint_finds(&by_hand.replace("FROM t", "FROM t WHERE id > 5"), "destructive-statement");
        assert_eq!(some.severity, Severity::Info);
    }

    #[test]
    fn ignore_deletes_rows_where_a_clause_may_refuse_them() {
        let says = |sql: &str| found("", sql).iter().any(|finding| finding.rule == "destructive-statement");
        assert!(!says("ALTER IGNORE TABLE t CHANGE a b INT NOT NULL"));
        assert!(says("ALTER IGNORE TABLE t ADD CHECK (a > 0)"));
    }
}
