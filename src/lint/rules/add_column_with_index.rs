//! ADD COLUMN and ADD INDEX in one statement.

use super::cluster_stall::may_take_long;
use crate::ddl::ast::{AlterTable, Clause, ColumnDef, ColumnKey, KeyType, Operation};
use crate::lint::file::statement::quoted;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, StatementCost};

pub(crate) const RULE: Rule = Rule::new("add-column-with-index", Group::Stall, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/add-column-with-index.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter) in file.alters() {
        let Some((column, index)) = added_column_and_index(alter) else { continue };
        let Some(wait) = file.wait(unit).filter(|_| file.cost(unit).is_some_and(StatementCost::is_rebuild)) else {
            continue;
        };
        let cheaper = unit.cheaper();
        let refused = if may_take_long(file, unit) {
            " If the server refuses one of them, a column is not yet what the statement makes of it, and the table must be rebuilt."
        } else {
            ""
        };
        let message = format!(
            "Because {} and an index are added in one statement, {} is rebuilt while every write of the cluster waits. \
             {wait}",
            quoted(&column.name),
            unit.quoted(&alter.table)
        );
        sink.report(unit.range(index.span), message)
            .stalls(wait)
            .help(format!(
                "Write two statements, the column first: then it costs some milliseconds, and only the index is built.{refused}"
            ))
            .fix(cheaper.as_ref().and_then(|cheaper| file.edit_to_cheaper(unit, cheaper)))
            .instead(cheaper.map(|cheaper| cheaper.text()));
    }
}

/// The last column and the first index that are added, where nothing else makes the statement expensive.
pub(super) fn added_column_and_index(alter: &AlterTable) -> Option<(&ColumnDef, &Clause)> {
    let mut column = None;
    let mut index = None;
    for clause in &alter.clauses {
        match &clause.operation {
            Operation::AddColumn { column: added, .. } => {
                // Such a column costs a rebuild or a copy by itself.
                let expensive = added.auto_increment
                    || added.generated.is_some()
                    || added.references.is_some()
                    || added.key == Some(ColumnKey::Primary);
                if expensive {
                    return None;
                }
                index = index.or((added.key == Some(ColumnKey::Unique)).then_some(clause));
                column = Some(&**added);
            }
            Operation::AddKey(key) => {
                if matches!(key.key_type, KeyType::Primary | KeyType::Fulltext | KeyType::Vector) {
                    return None;
                }
                index = index.or(Some(clause));
            }
            Operation::AddForeignKey(_) | Operation::Opaque => return None,
            _ => {}
        }
    }
    column.zip(index)
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::{lint_finds, lint_finds_with_schema, lint_ok, lint_ok_with_schema};

    #[test]
    fn one_finding_with_the_two_statements_to_write() {
        let sql = "ALTER TABLE t ADD COLUMN a INT NULL, ADD INDEX a (a);";
        let apart =
            "ALTER TABLE t ADD COLUMN a INT NULL, ALGORITHM=INSTANT;\nALTER TABLE t ADD INDEX a (a), ALGORITHM=NOCOPY;";
        let unknown = lint_finds(sql, "add-column-with-index");
        assert_eq!((unknown.severity, unknown.instead.as_deref()), (Severity::Warning, Some(apart)));
        assert_eq!(unknown.fix, None, "on a table that nobody knows two statements may cost more than one");
        let known = lint_finds_with_schema("CREATE TABLE t (id INT PRIMARY KEY)", sql, "add-column-with-index");
        assert_eq!(known.fix.map(|edit| edit.text + ";").as_deref(), Some(apart));
        lint_ok(apart.split('\n').next().unwrap());
        let modified =
            lint_finds("ALTER TABLE t ADD COLUMN a INT NULL, MODIFY b INT NOT NULL, ADD INDEX a (a)", unknown.rule);
        assert!(modified.help.unwrap().contains("refuses"));
        lint_ok_with_schema(
            "CREATE TABLE t (id INT PRIMARY KEY, a INT, KEY a (a))",
            "ALTER TABLE t DROP INDEX a, ALGORITHM=NOCOPY",
        );
    }
}
