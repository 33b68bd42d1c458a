//! Clauses that cost more together than apart.

use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(crate) const RULE: Rule = Rule::new("split-alter", Group::Stall, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/split-alter.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter) in file.alters() {
        if alter.clauses.len() < 2 || super::add_column_with_index::added_column_and_index(alter).is_some() {
            continue;
        }
        let Some(wait) = file.wait(unit) else { continue };
        let Some(cheaper) = unit.cheaper().filter(|cheaper| cheaper.statements.len() > 1) else { continue };
        let message = format!(
            "The clauses of this statement cost more together than apart: {} is rebuilt while every write of the \
             cluster waits. {wait}",
            unit.quoted(&alter.table)
        );
        sink.report(unit.head(), message)
            .stalls(wait)
            .help("Write them as statements of their own.")
            .fix(file.edit_to_cheaper(unit, &cheaper))
            .instead(Some(cheaper.text()));
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_finds_with_schema};

    #[test]
    fn only_what_gets_cheaper_is_told_to_be_split() {
        let texts = "CREATE TABLE t (id INT PRIMARY KEY, a TEXT, b TEXT)";
        let found =
            lint_finds_with_schema(texts, "ALTER TABLE t ADD FULLTEXT a (a), ADD FULLTEXT b (b)", "split-alter");
        assert_eq!(found.instead.unwrap().lines().count(), 2);
        // The copy stays whatever is done with the column.
        lint_finds("ALTER TABLE t ADD COLUMN a INT NULL, ADD COLUMN s INT AS (id + 1) STORED", "cluster-stall");
    }
}
