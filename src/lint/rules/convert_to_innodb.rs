//! ENGINE=InnoDB for a table whose rows stand on one node.
//!
//! Where the definition of the table is not known, the message says "if": on a table that is InnoDB already the statement is a
//! needless rebuild.

use super::non_innodb_engine::UNREPLICATED_ENGINES;
use crate::ddl::ast::ObjectName;
use crate::lint::clauses::engine_option;
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink};
use crate::sql::quote_name;

pub(super) const RULE: Rule = Rule::new("convert-to-innodb", Group::Galera, Severity::Error)
    .also_for_down_migrations()
    .needs_context()
    .page(include_str!("../../../docs/rules/convert-to-innodb.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        if !engine_option(&clause.operation).is_some_and(|option| option.value.eq_ignore_ascii_case("innodb")) {
            continue;
        }
        let engine = unit.before.as_ref().map(|table| table.options.engine.to_ascii_lowercase());
        if engine.as_ref().is_some_and(|engine| !UNREPLICATED_ENGINES.contains(&engine.as_str())) {
            continue;
        }
        let table = unit.quoted(&alter.table);
        let message = if engine.is_some() {
            format!(
                "The rows of {table} do not come along: only the node where they were written has them, and on the others the \
                 table is empty. The first change of such a row throws that node out of the cluster."
            )
        } else {
            let wait = file.wait(unit).map_or(String::new(), |wait| format!(" {wait}"));
            format!(
                "If {table} is no InnoDB table today, the other nodes get it without its rows. If it is one, it is rebuilt for \
                 nothing while every write of the cluster waits.{wait}"
            )
        };
        // A copy of an InnoDB table would lose its foreign keys.
        let only_if =
            if engine.is_some() { "" } else { "-- Only if SHOW CREATE TABLE shows another engine than InnoDB:\n" };
        sink.report(unit.range(clause.span), message)
            .severity(if engine.is_some() { Severity::Error } else { Severity::Warning })
            .mentions(Problem::Stall)
            .help("Copy the rows into a new table, on the node that has them. Rows that are written into InnoDB replicate.")
            .instead(Some(format!("{only_if}{}", copy_and_swap_sql(&alter.table))));
    }
}

/// Measured: so every node has the rows.
fn copy_and_swap_sql(table: &ObjectName) -> String {
    let name = |suffix: &str| {
        let database = table.database.as_ref().map(|name| format!("{}.", quote_name(&name.value))).unwrap_or_default();
        format!("{database}{}", quote_name(&format!("{}{suffix}", table.name.value)))
    };
    let (old, new, kept) = (name(""), name("_new"), name("_old"));
    format!(
        "CREATE TABLE {new} LIKE {old};\nALTER TABLE {new} ENGINE=InnoDB;\nINSERT INTO {new} SELECT * FROM {old};\n\
         RENAME TABLE {old} TO {kept}, {new} TO {old};"
    )
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::{found, lint_finds, lint_finds_with_schema};

    const RULE: &str = "convert-to-innodb";

    #[test]
    fn rows_of_other_engines_stay_where_they_are() {
        let sql = "ALTER TABLE t ENGINE=InnoDB";
        assert_eq!(
            lint_finds_with_schema("CREATE TABLE t (id INT PRIMARY KEY) ENGINE=MyISAM", sql, RULE).severity,
            Severity::Error
        );
        assert_eq!(lint_finds(sql, RULE).severity, Severity::Warning);
        let rebuilt = found("CREATE TABLE t (id INT PRIMARY KEY)", sql);
        assert_eq!(rebuilt.iter().map(|finding| finding.rule).collect::<Vec<_>>(), ["cluster-stall"]);
    }
}
