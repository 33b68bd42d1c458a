//! ROW_FORMAT and KEY_BLOCK_SIZE in ALTER TABLE.

use crate::ddl::ast::Operation;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(super) const RULE: Rule = Rule::new("row-format-mentioned", Group::Stall, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/row-format-mentioned.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Operation::Option(option) = &clause.operation else { continue };
        if option.name != "row_format" && option.name != "key_block_size" {
            continue;
        }
        if unit.before.as_ref().is_some_and(|table| !table.is_innodb()) {
            continue;
        }
        let Some(wait) = file.wait(unit) else { continue };
        let written = unit.text(option.span);
        let table = unit.quoted(&alter.table);
        // Without a name the table has the format that was the default when it was made.
        let has_it = unit.before.as_ref().is_some_and(|table| {
            (option.name != "row_format" || table.options.row_format.is_some())
                && table.has_format(option, &unit.profile.settings)
        });
        let message = match has_it {
            true => format!(
                "{table} has {written} already. Naming it rebuilds the table anyway while every write of the cluster \
                 waits. {wait}"
            ),
            false => format!(
                "{written} rebuilds {table} while every write of the cluster waits, even if the table has it already. {wait}"
            ),
        };
        sink.report(unit.range(option.span), message).stalls(wait).help("Leave it out unless the format is to change.");
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_finds_with_schema};

    #[test]
    fn a_format_that_the_table_has_is_told_apart() {
        let sql = "ALTER TABLE t ROW_FORMAT = DYNAMIC";
        let message = |schema: &str| lint_finds_with_schema(schema, sql, "row-format-mentioned").message;
        let named = message("CREATE TABLE t (id INT PRIMARY KEY) ROW_FORMAT=DYNAMIC");
        assert!(named.contains("`t` has ROW_FORMAT = DYNAMIC already"));
        assert!(message("CREATE TABLE t (id INT PRIMARY KEY)").contains("even if"));
        assert!(!message("CREATE TABLE t (id INT PRIMARY KEY) ROW_FORMAT=COMPRESSED").contains("has ROW_FORMAT"));
        assert!(lint_finds(sql, "row-format-mentioned").message.contains("even if"));
    }
}
