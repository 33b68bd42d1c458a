//! Statements that the server will not take.
//!
//! The tables are those that the file and the files before it make, and those of `--schema DUMP`. If later files exist, this file
//! has already run somewhere. The finding is then a warning, because something else may change the tables. When several files are
//! linted with a dump, it is unknown which of them have run. A statement on the dump's tables is then reported only if it would
//! fail on any table. `schema plan` says the same offline, and asks the cluster where there is one.
//!
//! A conditional statement is assumed to fit, because its condition checks that. Only a column that a unique key cannot do
//! without is reported there, as a warning.

use foldhash::{HashMap, HashSet};

use crate::ddl::ast::{Body, Kind};
use crate::lint::file::statement::Trust;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, StatementCost, Unit, Wait};
use crate::plan::Job;
use crate::reason_code::ReasonCode;

pub(crate) const RULE: Rule = Rule::new("server-refuses", Group::Migration, Severity::Error)
    .needs_context()
    .page(include_str!("../../../docs/rules/server-refuses.md"))
    .check(check);

/// Kinds of refusals that have rules of their own.
const CODES_WITH_OWN_RULE: &[ReasonCode] =
    &[ReasonCode::NotInVersion, ReasonCode::ReservedWord, ReasonCode::SequenceCache];

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    report_late_parents(file, sink);
    for unit in &file.units {
        if let Some(meant) = &unit.meant_table {
            let message = format!("No file creates {}. Is `{meant}` meant?", unit.quoted_table());
            sink.report(unit.head(), message).severity(Severity::Warning);
        }
        let mut reported = HashSet::default();
        let ours = unit.refusals.iter().filter(|refusal| !CODES_WITH_OWN_RULE.contains(&refusal.code));
        for refusal in ours.filter(|refusal| reported.insert(&refusal.text)) {
            let span = refusal.span.map_or_else(|| unit.head(), |span| unit.range(span));
            if unit.trust != Trust::ByOrder {
                let severity = if unit.trust == Trust::Certain { Severity::Error } else { Severity::Info };
                sink.report(span, refusal.text.clone()).severity(severity).foreign(refusal.foreign);
                continue;
            }
            sink.report(span, format!("After the files before this one the server refuses it. {}", refusal.text))
                .severity(Severity::Warning)
                .help(
                    "If it has run already, the files run in another order than their names say, or something else \
                       changes the tables.",
                );
        }
        if unit.ast.kind == Kind::Xa {
            // Error 1235 of 10.11.19.
            sink.report(unit.head(), "Galera has no XA transactions.").help("Write START TRANSACTION and COMMIT.");
        }
        if let Some(cost) = file.cost(unit).filter(|cost| cost.refused) {
            check_algorithm_and_lock(file, unit, cost, sink);
        }
    }
}

/// Foreign keys to a table that the file creates only afterwards. A tool may have switched the checks off.
fn report_late_parents(file: &ParsedFile<'_>, sink: &mut Sink) {
    let mut first_named: HashMap<String, &Unit<'_>> = HashMap::default();
    for (_, unit) in file.top_level_units() {
        for name in unit.ast.touched() {
            first_named.entry(name.qualified(unit.database.as_deref())).or_insert(unit);
        }
    }
    for (_, unit) in file.top_level_units().filter(|(_, it)| it.profile.foreign_key_checks && it.refusals.is_empty()) {
        let Body::CreateTable(create) = &unit.ast.body else { continue };
        let in_columns = create.columns.iter().filter_map(|column| column.references.as_ref());
        for key in in_columns.chain(create.foreign_keys.iter().map(|key| &key.references)) {
            if let Some(later) = first_named.get(&key.table.qualified(unit.database.as_deref()))
                && later.offset > unit.offset
                && matches!(&later.ast.body, Body::CreateTable(parent) if !parent.if_not_exists && !parent.or_replace)
            {
                let message = format!("The parent {} does not exist yet. Create it first.", unit.quoted(&key.table));
                sink.report(unit.range(key.span), message).severity(Severity::Warning);
            }
        }
    }
}

/// An ALGORITHM or a LOCK that the table does not allow.
fn check_algorithm_and_lock(file: &ParsedFile<'_>, unit: &Unit<'_>, cost: &StatementCost, sink: &mut Sink) {
    let Some(reason) = cost.reasons.iter().find(|reason| reason.is(ReasonCode::RefusedByServer)) else { return };
    let severity = if cost.known { Severity::Error } else { Severity::Warning };
    let report = sink.report(unit.head(), reason.text.clone()).severity(severity);
    if let Some(cheaper) = unit.cheaper() {
        report.help("This is cheaper:").instead(Some(cheaper.text()));
    } else if let Some(wait) = Wait::of(&Job::usual(cost.algorithm), file.size(unit)) {
        report.help(format!(
            "Then every write of the cluster waits for it. {wait} `schema apply` rolls it, or takes a shadow table."
        ));
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{found, lint_finds, lint_finds_with_schema};

    #[test]
    fn what_is_refused_stops_no_writes() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT)";
        let copies =
            lint_finds_with_schema(table, "ALTER TABLE t MODIFY a BIGINT, ALGORITHM=INSTANT", "server-refuses");
        assert!(copies.help.unwrap().contains("every write"));
        let both = lint_finds("ALTER TABLE t ADD COLUMN a INT, ADD INDEX a (a), ALGORITHM=INSTANT", "server-refuses");
        assert_eq!(both.instead.unwrap().lines().count(), 2);
    }

    #[test]
    fn what_may_have_run_is_no_reason() {
        let says = |sql: &str| {
            let found = found("CREATE TABLE t (id INT PRIMARY KEY, a INT)", sql);
            found.iter().any(|finding| finding.rule == "server-refuses")
        };
        let add = "ALTER TABLE t ADD COLUMN b INT";
        assert!(says(&format!("{add}; {add}")));
        assert!(!says(&format!("BEGIN NOT ATOMIC IF @old THEN {add}; END IF; END; {add}")));
        assert!(says(&format!("BEGIN NOT ATOMIC IF @old THEN DELETE FROM t; END IF; END; {add}; {add}")));
    }

    #[test]
    fn a_session_may_have_a_default_database() {
        crate::lint::testing::lint_ok("ALTER DATABASE CHARACTER SET utf8mb4");
    }

    #[test]
    fn a_mistake_in_the_text_is_reported_once() {
        lint_finds("ALTER TABLE t ALTER INDEX k INVISIBLE", "server-refuses");
        lint_finds("CREATE INDEX low ON t ((LOWER(name)))", "server-refuses");
        for sql in [
            "CREATE INDEX i ON t (n, (CAST(j AS CHAR(255) ARRAY)))",
            "ALTER TABLE t ADD INDEX i ((CAST(j AS UNSIGNED ARRAY)))",
            "CREATE TABLE t (id INT PRIMARY KEY, j JSON, INDEX i ((CAST(j AS UNSIGNED ARRAY))))",
        ] {
            assert!(lint_finds(sql, "server-refuses").message.contains("a table of their own"), "{sql}");
        }
        lint_finds("ALTER TABLE t ADD COLUM b INT", "not-understood");
        assert_eq!(lint_finds("XA START 'a'; XA END 'a'; XA PREPARE 'a'", "server-refuses").also.len(), 2);
    }
}
