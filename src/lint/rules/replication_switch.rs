//! SET of the variables that decide how statements replicate.

use super::cluster_stall::may_take_long;
use crate::ddl::ast::{Assignment, Body, Scope};
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, Unit};
use crate::quirk::Quirk;

pub(super) const RULE: Rule = Rule::new("replication-switch", Group::Galera, Severity::Error)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/replication-switch.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    // What a client sends for itself only matters to a schema change that takes long, or may.
    let takes_long = |unit: &Unit<'_>| match &unit.ast.body {
        Body::AlterTable(_) | Body::CreateIndex(_) => file.wait(unit).is_some() || may_take_long(file, unit),
        _ => false,
    };
    let sets = |unit: &&Unit<'_>| matches!(unit.ast.body, Body::Set(_)) || !unit.ast.set_statement.is_empty();
    if !file.units.iter().any(|unit| sets(&unit)) {
        return;
    }
    let last = file.units.iter().rposition(takes_long).unwrap_or_default();
    for (number, unit) in file.units.iter().enumerate() {
        if let Body::Set(assignments) = &unit.ast.body {
            for assignment in assignments {
                judge(file, unit, assignment, number < last, sink);
            }
        }
        for assignment in &unit.ast.set_statement {
            judge(file, unit, assignment, takes_long(unit), sink);
        }
    }
}

fn judge(file: &ParsedFile<'_>, unit: &Unit<'_>, assignment: &Assignment, changes: bool, sink: &mut Sink) {
    if assignment.scope == Scope::User {
        return;
    }
    let value = unit.text(assignment.value).trim().trim_matches(['\'', '"', '`']).to_ascii_lowercase();
    let off = matches!(value.as_str(), "0" | "off" | "false");
    let global = assignment.scope == Scope::Global;
    let (severity, message) = match assignment.name.as_str() {
        "wsrep_osu_method" if value == "toi" || value == "default" => return,
        "wsrep_osu_method" if global => (
            Severity::Error,
            "With this as the global method every later schema change happens on one node only, and reports success.",
        ),
        "wsrep_osu_method" => (
            Severity::Error,
            "In RSU the change happens on whichever node the balancer chose, and on no other; the server may even run \
             it without desync and say nothing.",
        ),
        "wsrep_on" if off => (
            Severity::Error,
            "With wsrep_on=OFF nothing that follows reaches the other nodes: their schema and rows differ from then on.",
        ),
        "wsrep_desync" => (
            Severity::Error,
            "A migration desyncs whichever node the balancer chose,, and nothing brings it back if it fails.",
        ),
        "sql_log_bin" if off => (
            Severity::Warning,
            "What follows is missing in the binary log, so asynchronous replicas and point-in-time recovery never see \
             it; it does not keep it from the cluster's other nodes.",
        ),
        // Measured: the node that reaches the limit reports an error and keeps the old schema, the others go on.
        "max_statement_time" if changes && !global && !value.chars().all(|char| matches!(char, '0' | '.')) => (
            Severity::Warning,
            "A schema change that lasts longer is stopped on this node and goes on on the others: the schemas differ from then \
             on, and nothing reports it.",
        ),
        "alter_algorithm" | "old_alter_table"
            if changes && value != "default" && Quirk::HeedsAlterAlgorithm.is_in(file.context.version_or_usual()) =>
        {
            (
                Severity::Warning,
                "Only this node follows it: the setting is not replicated with ALTER TABLE. If it makes the statement \
                 fail here, the other nodes still copy the table.",
            )
        }
        _ => return,
    };
    let help = match assignment.name.as_str() {
        "max_statement_time" => "Leave the limit out: a schema change cannot be stopped on one node alone.",
        "alter_algorithm" | "old_alter_table" => "Write ALGORITHM=.. into the ALTER TABLE: then every node follows it.",
        _ => "Leave the method to `schema apply`, and write plain DDL.",
    };
    let span = unit.up_to(assignment.value);
    sink.report(span, message).severity(severity).help(help);
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{found, lint_ok};

    #[test]
    fn settings_that_only_one_node_has() {
        let says = |sql: &str| found("", sql).iter().any(|finding| finding.rule == "replication-switch");
        assert!(says("SET SESSION max_statement_time = 60; ALTER TABLE t FORCE"));
        assert!(says("SET STATEMENT max_statement_time = 60 FOR ALTER TABLE t FORCE"));
        assert!(says("SET SESSION alter_algorithm = 'INSTANT'; ALTER TABLE t MODIFY e ENUM('b', 'a')"));
        assert!(!says("SET max_statement_time = 0; ALTER TABLE t FORCE"));
        lint_ok("SET max_statement_time = 60; SELECT 1");
        lint_ok("SET max_statement_time = 60; ALTER TABLE t ADD COLUMN a INT NULL, ALGORITHM=INSTANT");
    }
}
