//! ALTER TABLE without ALGORITHM.
//!
//! This is a note, once for a run, and only for tables whose definition is not known. For a known table nothing is reported, and
//! `--fix` adds `ALGORITHM=INSTANT` where the statement is certain to be instant.

use foldhash::HashSet;

use crate::ddl::Algorithm;
use crate::ddl::ast::Operation;
use crate::lint::cost::algorithm_insertion;
use crate::lint::{Edit, Group, ParsedFile, Problem, Rule, Severity, Sink};

pub(crate) const RULE: Rule = Rule::new("explicit-algorithm", Group::Stall, Severity::Info)
    .needs_context()
    .page(include_str!("../../../docs/rules/explicit-algorithm.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    let mut reported = HashSet::default();
    for (unit, alter) in file.alters() {
        let only_renames =
            alter.operations().all(|operation| matches!(operation, Operation::RenameTable(_) | Operation::Keys(_)));
        if only_renames {
            continue;
        }
        // What is expensive is said by other rules, and naming the ALGORITHM does not make it cheap.
        let Some(cost) = file.cost(unit).filter(|cost| cost.algorithm == Algorithm::Instant) else { continue };
        let Some((at, text)) = algorithm_insertion(alter, cost.algorithm) else { continue };
        let table = unit.quoted(&alter.table);
        if cost.known && file.depends_on_charset(unit) {
            continue;
        }
        if cost.known {
            let at = unit.offset + at;
            sink.report(unit.head(), format!("ALGORITHM=INSTANT keeps {table} from being rebuilt."))
                .fix(Some(Edit { range: at..at, text }))
                .quiet();
            continue;
        }
        let depends = |operation| matches!(operation, &Operation::AddColumn { .. } | &Operation::DropColumn { .. });
        // One table that is not known is like the other: once for a file is enough.
        let may = file.may_block_instant && alter.operations().any(depends);
        if !may || file.is_small(unit) || !reported.insert(unit.direction) {
            continue;
        }
        let message = format!(
            "If {table} has a FULLTEXT index or is compressed, it is rebuilt for this, and every write of the cluster waits."
        );
        sink.report(unit.head(), message)
            .about(Problem::Stall)
            .help("With ALGORITHM=INSTANT the server refuses instead. `schema lint --schema DUMP` knows the table.");
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_ok_with_schema};

    #[test]
    fn a_note_at_most_and_once_for_a_file() {
        lint_finds("ALTER TABLE t ADD COLUMN a INT NULL; ALTER TABLE u ADD COLUMN a INT NULL", "explicit-algorithm");
        lint_ok_with_schema("CREATE TABLE t (id INT PRIMARY KEY)", "ALTER TABLE t ADD COLUMN a INT NULL");
    }
}
