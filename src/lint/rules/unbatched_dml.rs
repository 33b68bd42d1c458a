//! Statements that change many rows at once.
//!
//! The rule reports UPDATE and DELETE without WHERE or with `id > 0`, those that only join tables, INSERT .. SELECT, and LOAD
//! DATA. The finding is a note if WHERE only selects rows that lack a value or have a different one. For a newly added column,
//! that may be every row. It is also a note if the files list every row that they insert into the table. An UPDATE that gives a
//! new column the default that it has already changes no row, and is not reported. With `--stats`, up to 10,000 rows are not
//! reported, and a million rows or more are an error.

use super::non_innodb_engine::is_local;
use crate::ddl::ast::Ident;
use crate::ddl::knowledge::features;
use crate::dml::{Reach, Verb};
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink};
use crate::text::thousands;

pub(super) const RULE: Rule = Rule::new("unbatched-dml", Group::Data, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/unbatched-dml.md"))
    .check(check);

/// Up to this many rows one transaction is no burden.
const FEW_ROWS: u64 = 10_000;
/// From here on it is certain to stop the cluster's writers for a while.
const MANY_ROWS: u64 = 1_000_000;

/// Databases of the server's own, whose tables are small.
const SYSTEM_DATABASES: &[&str] = &["information_schema", "mysql", "performance_schema", "sys"];

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        if let Some(table) = unit.loaded() {
            let text = format!(
                "{} gets as many rows as the file has in one write set. While the other nodes apply it, flow control stops all writers. \
                 That matters from about {} rows on.",
                unit.quoted(&table),
                thousands(FEW_ROWS)
            );
            let help = "Load files of some thousand rows each.";
            sink.report(unit.up_to(table.span()), text).severity(Severity::Info).help(help);
        }
        let Some(dml) = unit.dml() else { continue };
        let holds = |table: &_, name: &Ident, value: Option<&str>| file.was_added_with_value(unit, table, name, value);
        let Some((reach, tables)) = unit.reach(dml, &holds) else { continue };
        // Rows of such a table are in no write set.
        if unit.before.as_deref().is_some_and(is_local) {
            continue;
        }
        // What is read decides how much an INSERT writes, also into a table that is new.
        let old = |table| !file.is_new(unit, table) && !file.has_few_rows(unit, table);
        let matters = match dml.verb {
            Verb::Insert | Verb::Replace => tables.iter().any(old),
            Verb::Update | Verb::Delete => old(&dml.table),
        };
        let small = |table: &crate::ddl::ast::ObjectName| {
            table.name.value.eq_ignore_ascii_case("dual")
                || table
                    .database
                    .as_ref()
                    .is_some_and(|name| SYSTEM_DATABASES.contains(&name.value.to_lowercase().as_str()))
        };
        if reach == Reach::Some || !matters || tables.iter().all(small) || unit.records_schema_version(dml) {
            continue;
        }
        if file.changes_nothing(unit)
            || features(&unit.ast, unit.sql, unit.dialect).iter().any(|feature| feature.since.is_none())
        {
            continue;
        }
        let sizes = tables.iter().map(|table| file.context.size(table, unit.database.as_deref()));
        let rows = sizes.map(|size| size.map(|size| size.rows)).collect::<Option<Vec<u64>>>();
        let rows = rows.and_then(|rows| rows.into_iter().max());
        if rows.is_some_and(|rows| rows <= FEW_ROWS) {
            continue;
        }
        let severity = match (reach, rows) {
            (Reach::All, Some(rows)) if rows >= MANY_ROWS => Severity::Error,
            (_, None) if tables.iter().all(|table| file.has_only_literal_rows(table)) => Severity::Info,
            (Reach::All, _) | (_, Some(_)) => Severity::Warning,
            _ => Severity::Info,
        };
        let table = unit.quoted(&dml.table);
        let does = match (dml.verb, reach) {
            (Verb::Insert | Verb::Replace, _) => format!("{table} gets as many rows as the query finds"),
            (Verb::Update, Reach::All) if tables.len() > 1 => {
                format!("Every row of {table} that has a match is changed")
            }
            (Verb::Update, Reach::All) => format!("Every row of {table} is changed"),
            (Verb::Update, _) => format!("Perhaps most rows of {table} are changed"),
            (Verb::Delete, Reach::All) if tables.len() > 1 => {
                format!("Every row of {table} that has a match is deleted")
            }
            (Verb::Delete, Reach::All) => format!("Every row of {table} is deleted"),
            (Verb::Delete, _) => format!("Every row of {table} that fits the condition is deleted"),
        };
        let size = match rows {
            Some(rows) => format!(" There may be {} of them.", thousands(rows)),
            None => format!(" That matters from about {} rows on.", thousands(FEW_ROWS)),
        };
        let message =
            format!("{does} in one write set. While the other nodes apply it, flow control stops all writers.{size}");
        sink.report(unit.up_to(dml.table.span()), message)
            .severity(severity)
            // Batches cannot stay in the file.
            .mentions(Problem::HalfDone)
            .help("Go along the primary key in batches of some thousand rows, as `schema apply` does.");
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::{found, lint_finds, lint_ok};

    #[test]
    fn large_write_sets_are_found_in_every_form() {
        for (sql, severity) in [
            ("UPDATE t SET a = 1", Severity::Warning),
            ("UPDATE files f JOIN photos p ON p.id = f.photo_id SET f.taken_at = p.taken_at", Severity::Warning),
            ("UPDATE files, photos SET files.a = photos.a WHERE photos.id = files.photo_id", Severity::Warning),
            ("DELETE a FROM a JOIN b ON a.id = b.id", Severity::Warning),
            ("INSERT INTO t (a) SELECT a FROM u", Severity::Warning),
            ("CREATE TABLE n (a INT PRIMARY KEY); INSERT INTO n (a) SELECT a FROM u", Severity::Warning),
            ("UPDATE sessions SET expires_at = NOW() WHERE expires_at IS NULL", Severity::Info),
            ("LOAD DATA LOCAL INFILE 'a.csv' IGNORE INTO TABLE d.t (a)", Severity::Info),
        ] {
            assert_eq!(lint_finds(sql, "unbatched-dml").severity, severity, "{sql}");
        }
        for sql in [
            "UPDATE t SET a = 1 WHERE id = 1",
            "UPDATE schema_version SET version = 5",
            "INSERT INTO t (a) SELECT 1 FROM DUAL",
            "INSERT INTO t (a) SELECT id FROM roles WHERE name = 'admin'",
            "CREATE TABLE n (a INT PRIMARY KEY); INSERT INTO n (a) VALUES (1); UPDATE n SET a = 2",
        ] {
            lint_ok(sql);
        }
    }

    #[test]
    fn rows_that_the_file_writes_out_are_few() {
        let says = |schema: &str, sql: &str| found(schema, sql).iter().any(|finding| finding.rule == "unbatched-dml");
        let copy = "INSERT INTO p (id) SELECT id FROM r";
        assert!(!says("", &format!("TRUNCATE r; INSERT INTO r (id) VALUES (1), (2); {copy}")));
        assert!(says("", &format!("TRUNCATE r; INSERT INTO r (id) SELECT id FROM s; {copy}")));
        assert!(says("", &format!("TRUNCATE r; LOAD DATA INFILE 'r.csv' INTO TABLE r; {copy}")));
        assert!(says("", &format!("INSERT INTO r (id) VALUES (1), (2); {copy}")));
    }

    #[test]
    fn what_is_in_no_write_set_holds_up_nobody() {
        let says = |engine: &str| {
            let table = format!("CREATE TABLE t (id INT PRIMARY KEY, a INT) ENGINE={engine}");
            found(&table, "UPDATE t SET a = 1").iter().any(|finding| finding.rule == "unbatched-dml")
        };
        assert!(says("InnoDB"));
        assert!(!says("MyISAM"));
    }
}
