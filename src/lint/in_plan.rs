//! The findings that a plan shows too: what the server runs without complaint, and the application suffers from afterwards.

use foldhash::HashSet;

use super::file::nested_statements::Texts;
use super::{Context, Finding, History, Level, LintConfig, ParsedFile, Sink, find};
use crate::ddl::ast::Kind;
use crate::ddl::model::Catalog;
use crate::ddl::{Reason, parse};
use crate::migration::{Framework, Migration, MigrationFile, Reading};
use crate::plan::{Method, Plan, StatementSource};
use crate::sql::{Dialect, quote_name};

/// With the id of a rule, this is the code of its finding among a plan's reasons.
pub(crate) const CODE_PREFIX: &str = "lint:";

const SERVER_BUG: &str = "known-server-bug";

/// The planner knows better than the other rules: it has the sizes, the rows and the methods.
const RULES_RUN_ON_PLANS: [&str; 9] = [
    SERVER_BUG,
    super::rules::redundant_index::ID,
    "lost-attribute",
    "not-null-without-default",
    "rename-column",
    "rename-table",
    "column-order",
    "missing-primary-key",
    "non-innodb-engine",
];

/// Adds the findings to the reasons of the plan's statements. `before` is the schema before the first one.
pub(crate) fn warn_in(plan: &mut Plan, before: &Catalog, config: &LintConfig) {
    let (script, starts) = script(plan, before.settings.dialect);
    let mut named_bugs = HashSet::default();
    for finding in findings(&script, before) {
        let level = config.rules.get(finding.rule).or_else(|| config.rules.get("all"));
        if matches!(level, Some(Level::Off | Level::Info)) {
            continue;
        }
        let reached = starts.partition_point(|(start, _)| *start <= finding.span.start);
        let Some((_, at)) = starts[..reached].last() else { continue };
        if finding.rule == SERVER_BUG {
            let is_avoided = finding.message.contains(" in TOI ") && plan.statements[*at].method() != Method::Toi;
            if is_avoided || !named_bugs.insert(finding.message.clone()) {
                continue;
            }
        }
        let text = format!("{} {}", finding.message, finding.help.unwrap_or_default());
        plan.statements[*at]
            .reasons
            .push(Reason::of_statement(format!("{CODE_PREFIX}{}", finding.rule), text.trim_end()));
    }
}

/// A warning of a server bug that the planner has found itself.
pub(crate) fn server_bug(text: String) -> Reason {
    Reason::of_statement(format!("{CODE_PREFIX}{SERVER_BUG}"), text)
}

/// The plan as one file, so that a later statement can make up for an earlier one. With it comes each statement's offset there,
/// and its position in the plan. The files themselves would not do: a saved plan has none, and they hide what a CALL runs.
fn script(plan: &Plan, dialect: Dialect) -> (String, Vec<(usize, usize)>) {
    let (mut script, mut starts) = (String::new(), Vec::new());
    let mut last = None;
    for (at, statement) in plan.statements.iter().enumerate() {
        let StatementSource { file, line, sql, written, database, tenant, .. } = &statement.source;
        let sql = match written {
            // The steps of a rewrite are the program's own.
            Some(written) if is_relevant_to_lint(parse(written, dialect).kind) => written,
            _ if is_relevant_to_lint(statement.effect.kind) => sql,
            _ => continue,
        };
        let this = (file, line, tenant, sql);
        if last.replace(this) != Some(this) {
            script.extend(database.iter().map(|name| format!("USE {};\n", quote_name(name))));
            starts.push((script.len(), at));
            script += &format!("{sql}\n;\n");
        }
    }
    (script, starts)
}

/// A view can keep the old name of a table, and a SET decides how the rest is read.
fn is_relevant_to_lint(kind: Kind) -> bool {
    use Kind as K;
    matches!(kind, K::CreateTable | K::AlterTable | K::RenameTable | K::DropTable)
        || matches!(kind, K::CreateIndex | K::DropIndex | K::CreateView | K::Set)
        || matches!(kind, K::CreateSequence | K::AlterSequence | K::DropSequence)
}

fn findings(script: &str, before: &Catalog) -> Vec<Finding> {
    let dialect = before.settings.dialect;
    let context = Context {
        version: Some(dialect.version),
        schema: Some(before.clone()),
        is_for_plan: true,
        runs_through_schema: true,
        ..Context::default()
    };
    let reading = Reading { framework: Some(Framework::Plain), ..Reading::default() };
    let migration = Migration::read(MigrationFile { reading: &reading, ..MigrationFile::new("-", script) }, dialect);
    let (texts, mut history, mut sink) = (Texts::default(), History::new(&context), Sink::default());
    // Refusing is the planner's job. It may offer a script in which a refused statement runs, with the same mistake.
    history.doubt_all();
    let file = ParsedFile::read(&migration, &context, &texts, &mut |follow| follow(&mut history));
    for rule in RULES_RUN_ON_PLANS.into_iter().filter_map(find) {
        sink.begin(rule.id, rule.severity);
        if let Some(check) = rule.check {
            check(&file, &mut sink);
        }
    }
    // No application knows the names of kept objects, or of a table that is filled before it gets its own.
    sink.into_findings()
        .into_iter()
        .filter(|finding| !finding.quiet && !finding.message.contains("galera_schema_"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::model::Settings;
    use crate::plan::tests::planned;
    use crate::plan::{Policy, Rolling};

    const TABLES: &str = "CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, a INT NOT NULL DEFAULT 1, b INT);
                         CREATE TABLE child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES t (id))";

    #[test]
    fn what_breaks_an_application_is_said_once_at_its_statement() {
        let before = Catalog::from_dump(&format!("USE app; {TABLES}"), Settings::of("10.11.19".parse().unwrap()));
        for (sql, expected) in [
            ("ALTER TABLE t MODIFY id BIGINT", "1 lint:lost-attribute"),
            ("ALTER TABLE t MODIFY id INT COMMENT 'key'", "1 lint:lost-attribute"),
            ("DELETE FROM t WHERE id = 1; ALTER TABLE app.t MODIFY a BIGINT", "2 lint:lost-attribute"),
            ("ALTER TABLE t ADD c INT NOT NULL, ADD INDEX (c)", "1 lint:not-null-without-default"),
            ("SET sql_mode = 'ANSI_QUOTES'; ALTER TABLE \"t\" RENAME COLUMN b TO c", "2 lint:rename-column"),
            ("RENAME TABLE t TO u", "1 lint:rename-table"),
            ("ALTER TABLE t MODIFY b INT FIRST", "1 lint:column-order"),
            ("CREATE TABLE u (a INT)", "1 lint:missing-primary-key"),
            ("CREATE TABLE u (a INT PRIMARY KEY) ENGINE=MyISAM", "1 lint:non-innodb-engine"),
            ("CREATE INDEX k ON t (a, b); CREATE INDEX l ON t (a)", "2 lint:redundant-index"),
            ("CREATE INDEX k ON t (a); CREATE INDEX l ON t (a, b); DROP INDEX k ON t", ""),
            ("ALTER TABLE t MODIFY id BIGINT AUTO_INCREMENT", ""),
            ("RENAME TABLE t TO u; CREATE VIEW t AS SELECT * FROM u", ""),
            ("CREATE TABLE u (a INT); ALTER TABLE u ADD id INT NOT NULL PRIMARY KEY", ""),
        ] {
            let mut plan = planned("10.11.19", TABLES, sql, &Policy::default(), Rolling::Nodes(3));
            warn_in(&mut plan, &before, &LintConfig::default());
            let mut found = Vec::new();
            for statement in &plan.statements {
                for reason in statement.reasons.iter().filter(|it| it.code.starts_with(CODE_PREFIX)) {
                    assert!(!reason.text.contains("rebuilt while"), "{}", reason.text);
                    found.push(format!("{} {}", statement.index, reason.code));
                }
            }
            assert_eq!(found.join(", "), expected, "{sql}");
        }
    }
}
