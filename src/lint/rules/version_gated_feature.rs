//! Types, clauses and collations that not every server has.
//!
//! With `--server-version` the message is sure; with a series such as `11.4` it is a warning where only later releases of the
//! series have it. Without it, only features that are younger than the oldest maintained series (10.6), or that no MariaDB has,
//! are reported.

use super::known_server_bug::version_label;
use crate::ddl::ast::{Body, KeyDef, Operation};
use crate::ddl::knowledge::{Feature, features};
use crate::lint::context::OLDEST_MAINTAINED_VERSION;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, Unit};
use crate::quirk::Quirk;
use crate::sql::ServerVersion;

pub(super) const RULE: Rule = Rule::new("version-gated-feature", Group::Migration, Severity::Error)
    .needs_context()
    .page(include_str!("../../../docs/rules/version-gated-feature.md"))
    .check(check);

/// The first stable release of a series has at most this number.
const MAX_FIRST_STABLE_PATCH: u16 = 4;

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        for Feature { span, name, since, instead } in features(&unit.ast, unit.sql, unit.dialect) {
            let range = unit.range(span);
            let Some(since) = since else {
                let report = sink.report(range, format!("MariaDB has no {name}; this is MySQL's."));
                if let Some(instead) = instead {
                    report.help(format!("Write {instead}"));
                }
                continue;
            };
            match file.context.version {
                // The exact release of the series was not given; some releases lack features that were added late.
                Some(version)
                    if version.is_series()
                        && version.series() == since.series()
                        && since.patch <= MAX_FIRST_STABLE_PATCH => {}
                Some(version) if version.is_series() && version.series() == since.series() => {
                    sink.report(range, format!("Releases before {since} have no {name}; they fail here."))
                        .severity(Severity::Warning);
                }
                Some(version) if version < since => {
                    let text = format!("MariaDB {} has no {name}: it came with {since}.", version_label(version));
                    let report = sink.report(range, text);
                    if let Some(instead) = instead {
                        report.help(format!("Write {instead}"));
                    }
                }
                None if since > OLDEST_MAINTAINED_VERSION => {
                    let keep = if unit.dml().is_some() { "" } else { " and keep another schema" };
                    let message = format!("{name} needs MariaDB {since}; older nodes of the cluster fail here{keep}.");
                    sink.report(range, message)
                        .severity(Severity::Warning)
                        .help("--server-version says for which version the files are.");
                }
                _ => {}
            }
        }
        let descending = ServerVersion { patch: 0, ..Quirk::DescendingIndexes.since() };
        let old = file.context.version.is_some_and(|version| version.series() < descending.series());
        if let Some(part) = keys(unit).flat_map(|key| &key.parts).find(|part| part.descending).filter(|_| old) {
            // No server fails on it.
            sink.report(unit.range(part.span), format!("DESC has no effect in an index before MariaDB {descending}."))
                .severity(Severity::Info);
        }
    }
}

/// The indexes that a statement defines.
fn keys<'u>(unit: &'u Unit<'_>) -> Box<dyn Iterator<Item = &'u KeyDef> + 'u> {
    match &unit.ast.body {
        Body::CreateTable(create) => Box::new(create.keys.iter()),
        Body::CreateIndex(create) => Box::new(std::iter::once(&create.key)),
        Body::AlterTable(alter) => Box::new(alter.operations().filter_map(|operation| match operation {
            Operation::AddKey(key) => Some(&**key),
            _ => None,
        })),
        _ => Box::new(std::iter::empty()),
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_finds_with_schema, lint_ok};

    #[test]
    fn one_table_has_no_alias_in_an_old_delete() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY)";
        for sql in ["DELETE FROM t a WHERE a.id = 1", "DELETE IGNORE FROM d.t AS a WHERE a.id = 1"] {
            let found = lint_finds_with_schema(table, sql, "version-gated-feature");
            assert!(found.help.unwrap().starts_with("Write DELETE a FROM "), "{sql}");
        }
        lint_ok(
            "DELETE FROM t WHERE id = 1; DELETE a FROM t AS a WHERE a.id = 1; DELETE FROM a USING t AS a WHERE a.id = 1",
        );
    }

    #[test]
    fn what_only_mysql_reads_is_found_in_row_changes_too() {
        let cast = lint_finds("UPDATE t SET j = CAST('[]' AS JSON) WHERE id = 1", "version-gated-feature");
        assert_eq!(cast.help.as_deref(), Some("Write '[]'"));
        lint_finds("UPDATE t SET j = k->>'$.a' WHERE id = 1", "version-gated-feature");
        lint_ok("UPDATE t SET j = (SELECT CAST(a AS CHAR) AS JSON) WHERE id = 1");
    }
}
