//! Tables in which migration frameworks write down what has run.

use super::file::parsed::ParsedFile;
use super::file::statement::Unit;
use super::findings::finding::Finding;
use super::rule::Group;
use super::rules::find;
use crate::sql::Token;

/// Whether a finding is about a change of such a table: the framework makes it as it needs it, and it stays small. Without a primary key
/// it is bad for a cluster all the same, and when its rows are lost everything runs again.
pub(super) fn is_about_version_table(file: &ParsedFile<'_>, finding: &Finding) -> bool {
    let of_a_change = find(finding.rule).is_some_and(|rule| matches!(rule.group, Group::Stall | Group::Compatibility));
    of_a_change && file.unit_at(finding.span.start).is_some_and(|at| is_on_framework_table(&file.units[at]))
}

fn is_on_framework_table(unit: &Unit<'_>) -> bool {
    let [table] = unit.ast.objects.as_slice() else { return false };
    let liquibase = ["databasechangelog", "databasechangeloglock"];
    let names = |name: &str| {
        let text = |token: &Token| token.text(unit.sql).trim_matches('`').eq_ignore_ascii_case(name);
        unit.tokens().iter().any(text)
    };
    liquibase.contains(&table.name.value.to_lowercase().as_str())
        // Flyway's table has any name.
        || names("installed_rank") && (names("checksum") || names("script"))
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_ok};

    #[test]
    fn its_own_tables_are_changed_by_the_framework() {
        lint_ok("ALTER TABLE DATABASECHANGELOG MODIFY id VARCHAR(255) NOT NULL");
        lint_ok("ALTER TABLE shop_history MODIFY `installed_rank` INT NOT NULL, MODIFY `checksum` INT NULL");
        lint_finds("ALTER TABLE shop_history MODIFY `installed_rank` INT NOT NULL", "cluster-stall");
        lint_finds("CREATE TABLE DATABASECHANGELOG (id VARCHAR(255) NOT NULL)", "missing-primary-key");
        lint_finds("DROP TABLE DATABASECHANGELOG", "destructive-statement");
    }
}
