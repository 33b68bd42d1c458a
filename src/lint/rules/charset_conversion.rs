//! CONVERT TO CHARACTER SET.

use crate::ddl::Moves;
use crate::ddl::ast::Operation;
use crate::ddl::model::{Column, bytes_per_character};
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("charset-conversion", Group::Compatibility, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/charset-conversion.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Operation::ConvertCharset { charset, .. } = &clause.operation else { continue };
        // A text that is put together may name a variable there.
        let known = unit.is_as_written() && file.cost(unit).is_some_and(|cost| cost.known);
        // The columns have it already.
        if known && unit.clause_cost(clause).is_some_and(|cost| cost.moves == Moves::Nothing) {
            continue;
        }
        let wait = file.wait(unit);
        if file.is_small(unit) || known && wait.is_none() {
            continue;
        }
        let table = unit.quoted(&alter.table);
        let charset = if unit.is_as_written() { charset } else { "another character set" };
        let unless = if known { "" } else { ", unless all its columns have that character set and collation already" };
        let wait = wait.map_or(String::new(), |wait| format!(" {wait}"));
        let does = match file.cost(unit).map(|cost| cost.moves) {
            Some(Moves::Keys) => format!("The indexes of {table} are rebuilt for {charset}"),
            _ => format!("{table} is copied into {charset}"),
        };
        let longer = if keys_grow(unit) { " Indexes over long texts may no longer fit." } else { "" };
        let message = format!("{does} while every write of the cluster waits{unless}.{wait}{longer}");
        let draft = sink.report(unit.range(clause.span), message)
            .mentions(Problem::Stall)
            .help("Run it with `schema apply`, which copies the table online. DEFAULT CHARACTER SET costs nothing, but counts only for new columns.");
        if !known {
            draft.depends();
        }
    }
}

/// Whether a key may take more bytes after the statement, because the characters in it do.
fn keys_grow(unit: &Unit<'_>) -> bool {
    let (Some(before), Some(after)) = (&unit.before, &unit.after) else { return true };
    // Where no file names the old character set it may be one of single bytes.
    let bytes =
        |column: &Column| column.data_type.charset.as_deref().map_or(1, |charset| bytes_per_character(Some(charset)));
    before.keys.iter().flat_map(|key| &key.parts).any(|part| {
        let columns = before.column_by_id(part.column).zip(after.column_by_id(part.column));
        columns.is_some_and(|(old, new)| bytes(new) > bytes(old))
    })
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::lint_finds_with_schema;

    #[test]
    fn longer_characters_make_longer_keys() {
        let says = |charset: &str, sql: &str| {
            let table = format!("CREATE TABLE t (a VARCHAR(200) PRIMARY KEY) CHARACTER SET {charset}");
            lint_finds_with_schema(&table, sql, "charset-conversion").message.contains("no longer fit")
        };
        assert!(says("latin1", "ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4"));
        assert!(!says("utf8mb4", "ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"));
    }
}
