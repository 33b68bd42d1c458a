//! INSERT that names no columns.
//!
//! Each table is reported once for a file. If earlier files create the table, its columns are counted, and a different number of
//! values is an error. Nothing is reported for other tables in a history of versioned files: each of them runs once, on the
//! columns of that moment.

use foldhash::HashSet;

use crate::ddl::model::Visibility;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, Unit};
use crate::migration::{is_versioned, names_its_version};
use crate::sql::{Lexer, Token, TokenKind};

pub(super) const RULE: Rule = Rule::new("insert-without-columns", Group::Migration, Severity::Warning)
    .page(include_str!("../../../docs/rules/insert-without-columns.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    let mut reported = HashSet::default();
    // A file of a history runs once, on the columns of that moment.
    let in_history = || file.context.among_others && (is_versioned(file.path) || names_its_version(file.path));
    for unit in &file.units {
        let Some(dml) = unit.dml().filter(|dml| dml.verb.inserts()) else { continue };
        let Some(next) = dml.next else { continue };
        if let (Some(table), Some(values)) = (&unit.before, first_row_value_count(unit, next)) {
            let columns = table.columns.iter().filter(|column| column.visibility == Visibility::Visible).count();
            if values != columns && values > 0 && table.versioning.is_none() {
                let message = format!(
                    "The server refuses it: {} has {columns} columns, and this gives {values} values.",
                    unit.quoted(&dml.table)
                );
                sink.report(unit.up_to(dml.table.span()), message)
                    .severity(Severity::Error)
                    .help("Name the columns after the table.");
            }
            // They are what they are at this place of the history.
            continue;
        }
        let sources = ["VALUES", "VALUE", "SELECT", "WITH", "TABLE"];
        if !next.is_any(unit.sql, &sources) || file.is_new(unit, &dml.table) {
            continue;
        }
        if in_history() && !file.migration.repeats(unit.offset) {
            continue;
        }
        // Once for a table is enough.
        if !reported.insert(dml.table.qualified(unit.database.as_deref())) || unit.records_schema_version(dml) {
            continue;
        }
        let message = format!(
            "The statement names no columns: it fails, or fills the wrong ones, as soon as {} has others.",
            unit.quoted(&dml.table)
        );
        sink.report(unit.up_to(dml.table.span()), message).help("Name the columns after the table.");
    }
}

/// How many values the first row of VALUES has.
fn first_row_value_count(unit: &Unit<'_>, next: Token) -> Option<usize> {
    if !next.is_any(unit.sql, &["VALUES", "VALUE"]) {
        return None;
    }
    let from = next.span.end as usize;
    let rest = unit.sql.get(from..)?;
    let (mut depth, mut commas, mut empty) = (0_usize, 0, true);
    for token in Lexer::new(rest, unit.dialect).significant() {
        match token.kind {
            TokenKind::Punct(b'(') => depth += 1,
            TokenKind::Punct(b')') if depth == 1 => return Some(if empty { 0 } else { commas + 1 }),
            TokenKind::Punct(b')') => depth = depth.checked_sub(1)?,
            TokenKind::Punct(b',') if depth == 1 => commas += 1,
            _ => {}
        }
        empty &= depth == 1 && token.is_punct(b'(');
    }
    None
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_ok};
    use crate::lint::{Context, Settings, Severity, lint};

    #[test]
    fn once_for_a_table() {
        lint_finds(
            "INSERT INTO t VALUES (1); INSERT INTO t VALUES (2); REPLACE t VALUES (3)",
            "insert-without-columns",
        );
        lint_ok("INSERT INTO t (a) VALUES (1); INSERT INTO DATABASECHANGELOG VALUES (1)");
    }

    #[test]
    fn a_file_of_a_history_meets_one_schema() {
        let says = |path: &str, among_others| {
            let context = Context { among_others, ..Context::default() };
            !lint(path, "INSERT INTO t VALUES (1)", &context, &Settings::default()).is_empty()
        };
        assert!(!says("V2__x.sql", true));
        assert!(says("R__x.sql", true), "it runs again");
        assert!(says("seed.sql", true));
        assert!(says("V2__x.sql", false));
    }

    #[test]
    fn the_columns_of_a_known_table_are_counted() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT INVISIBLE);";
        let says =
            |values: &str| lint_finds(&format!("{table} INSERT INTO t VALUES ({values})"), "insert-without-columns");
        assert_eq!(says("1").severity, Severity::Error);
        assert!(says("1, 2, LEFT('x', 1)").message.contains("2 columns, and this gives 3 values"));
        for values in ["1, LEFT('a,b', 1)", "", "(1), 'x'"] {
            lint_ok(&format!("{table} INSERT INTO t VALUES ({values})"));
        }
    }
}
