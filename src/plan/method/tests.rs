//! Pins the method, the reasons and the SQL for thirty hard changes of a large shop. `fixtures/hard/snapshots` shows each
//! trigger whole. Also pins the decisions for the referee's cases, as if their tables were as large.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::plan::tests::planned;
use crate::plan::{KeyStage, PlannedStatement, Policy, Rolling, ShadowTable};

const TABLES: &str = include_str!("../../../fixtures/hard/tables.sql");
const CHANGES: &str = include_str!("../../../fixtures/hard/changes.sql");

#[test]
fn hard_changes_keep_their_methods_and_their_sql() {
    for change in CHANGES.split("-- ").skip(1) {
        let (name, sql) = change.split_once('\n').unwrap();
        assert_plan(name, "10.11.19", sql, &Policy::default());
    }
}

#[test]
fn an_old_table_is_kept_current_by_these_triggers() {
    let policy = Policy { keep_old: Some(Duration::from_secs(60)), ..Policy::default() };
    for (name, version) in [("keep-old", "10.11.19"), ("keep-old-row-variables", "11.8.9")] {
        assert_plan(name, version, "ALTER TABLE orders MODIFY total DECIMAL(14,2) NOT NULL", &policy);
    }
}

#[test]
fn the_cases_of_the_referee_keep_their_plans_on_large_tables() {
    let folder = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/rows")).unwrap();
    let mut lines = Vec::new();
    for file in BTreeSet::from_iter(folder.map(|entry| entry.unwrap().path())) {
        if file.extension().is_none_or(|extension| extension != "sql") {
            continue;
        }
        let case = std::fs::read_to_string(&file).unwrap();
        let part = |name: &str| case.split("-- [").find_map(|part| part.strip_prefix(name)).unwrap_or_default();
        let plan = planned("10.11.19", part("tables]"), part("migration]"), &Policy::default(), Rolling::Nodes(3));
        lines.push(format!("\n{}", file.file_name().unwrap().display()));
        lines.extend(plan.statements.iter().filter(|statement| !statement.idle).map(decision));
    }
    assert_lines("referee-cases", &lines);
}

/// A statement's method, cost, reasons and safeguards in one line, and its SQL if that is not the user's.
fn decision(statement: &PlannedStatement) -> String {
    let seconds = statement.estimate.total_seconds.map_or("?".to_owned(), |seconds| format!("{seconds:.2}"));
    let mut line = format!("  {} {}, {seconds} s:", statement.index, statement.method().name());
    line.extend(statement.reasons.iter().map(|reason| format!(" {}", reason.code)));
    line.extend(
        statement.watches.iter().map(|watch| format!(", {} triggers from {}", watch.triggers.len(), watch.from)),
    );
    line.extend(statement.verify_rows.iter().map(|table| format!(", compares {table}")));
    if statement.source.written.is_some() {
        line += &format!("\n      {}", statement.source.sql);
    }
    line
}

fn assert_plan(name: &str, version: &str, sql: &str, policy: &Policy) {
    let plan = planned(version, TABLES, sql, policy, Rolling::Nodes(3));
    assert_eq!(planned(version, TABLES, sql, policy, Rolling::Offline).passes, plan.passes, "{name} without a cluster");
    let mut lines = vec![format!("-- passes {:?}", Vec::from_iter(plan.passes.iter().map(|pass| &pass.statements)))];
    lines.extend(plan.statements.iter().flat_map(described));
    assert_lines(name, &lines);
}

fn assert_lines(name: &str, lines: &[String]) {
    insta::with_settings!({
        snapshot_path => "../../../fixtures/hard/snapshots", prepend_module_to_snapshot => false, omit_expression => true
    }, {
        insta::assert_snapshot!(name, lines.join("\n").replace("; ", ";\n    "));
    });
}

fn described(statement: &PlannedStatement) -> Vec<String> {
    let codes = Vec::from_iter(statement.reasons.iter().map(|reason| reason.code.as_str()));
    let heading = format!("\n-- {} {}: {}", statement.index, statement.method().name(), codes.join(", "));
    let mut lines = vec![heading, statement.execute.clone()];
    lines.extend(statement.rollback.iter().flat_map(|it| &it.sql).map(|sql| format!("-- rollback\n{sql}")));
    lines.extend(statement.conversion_window().map(|window| format!("-- conversion window {}", window.setting)));
    lines.extend(statement.late_checks.iter().map(|check| format!("-- row check\n{}", check.sql)));
    let guards = statement.guards().into_iter().flat_map(|it| it.tables.iter().chain(&it.triggers).chain(&it.local));
    let watches = statement.watches.iter().flat_map(|watch| &watch.triggers);
    lines.extend(guards.chain(watches).map(|object| format!("-- guard\n{}", object.create)));
    lines.extend(statement.shadow_tables().iter().flat_map(of_shadow_table));
    lines
}

fn of_shadow_table(table: &ShadowTable) -> Vec<String> {
    let mut lines = vec![format!("\n-- shadow table of {}, keeps its counter: {}", table.table, table.keeps_counter)];
    lines.extend(table.alters.clone());
    lines.extend(
        table
            .foreign_keys
            .iter()
            .map(|key| table.key_names.with_temporary_name(KeyStage::Backfill, &key.link).clause()),
    );
    lines.extend(table.early.iter().map(|link| format!("-- on the original too\n{}", link.clause())));
    lines.extend(table.restricting.iter().map(|link| format!("-- the original loses {} before the swap", link.name)));
    lines.push(table.rows.settings.clone());
    for mirror in table.rows.mirrors.iter().chain(table.back.iter().flat_map(|back| &back.rows.mirrors)) {
        lines.push(format!("-- {}, AFTER {}\n{}", mirror.trigger, mirror.event, mirror.body));
    }
    lines.push(format!("-- backfill\n{}", table.rows.insert_missing("..").join("\n")));
    lines.extend(table.rows.irregular.iter().map(|check| format!("-- row check\n{}", check.sql)));
    lines.push(format!("-- proof\n{}", table.rows.proof.as_ref().unwrap().query(table, None, None)));
    lines
}
