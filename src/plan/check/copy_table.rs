//! Checks that a table for pt-osc has no triggers or child tables that the copy would lose, and no leftovers of an earlier copy.

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN, Verdict};
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{COPY_TOOL, TableCopy};
use crate::sql::quote_name as quote;

pub(super) const CHECK: Check = Check {
    name: "copy-table",
    holds: "No copied table has triggers, foreign keys or grants that its copy would lose.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if input.copies().next().is_some() {
        for (name, why) in input.seen().filter_map(|(name, facts)| Some((name, facts.why_triggers_misfire()?))) {
            notes.fail(name, format!("The copy would lose rows: {why}."), "");
        }
    }
    for copy in input.copies() {
        let name = TableName::new(&copy.database, &copy.table);
        let Some(facts) = input.copying else {
            notes.add(Verdict::Unseen, None, format!("The triggers and foreign keys of {name} are unknown."), "");
            continue;
        };
        let Some(table) = facts.tables.get(&name) else {
            let advice = "Name it as the server spells it, in upper and lower case.";
            notes.add(
                Verdict::Unseen,
                None,
                format!("The triggers and foreign keys of {name} could not be read."),
                advice,
            );
            continue;
        };
        inspect_table(&name, copy, table, notes);
        let left = facts.leftovers.get(&name).map_or(&[][..], Vec::as_slice);
        if !left.is_empty() {
            let drops = drop_statements("TABLE", &name.database, left);
            notes.add(
                Verdict::Warned,
                None,
                format!("Beside {name} there is {}, which an earlier copy may have left.", left.join(", ")),
                format!("They are left as they are. If they are not needed: {drops}"),
            );
        }
    }
}

fn inspect_table(name: &TableName, copy: &TableCopy, table: &TableFacts, notes: &mut Notes<'_>) {
    let (left, own): (Vec<String>, Vec<String>) =
        table.triggers.iter().cloned().partition(|trigger| copy.triggers().contains(trigger));
    if !left.is_empty() {
        let drops = drop_statements("TRIGGER", &name.database, &left);
        notes.add(
            Verdict::Failed,
            None,
            format!("{name} has triggers of {COPY_TOOL}: another one runs, or was killed."),
            format!(
                "Look for it in the process list of every node (its statements say {COPY_TOOL}). If none is there: {drops} Only then \
                 drop the table that they write to."
            ),
        );
    }
    if !own.is_empty() {
        notes.add(
            Verdict::Failed,
            None,
            format!("{name} has triggers ({}); the copy would not have them.", own.join(", ")),
            "Leave out --method pt-osc, or drop the triggers during the change.",
        );
    }
    if !table.referred_by.is_empty() {
        let children: Vec<String> = table.referred_by.iter().map(ToString::to_string).collect();
        notes.add(
            Verdict::Failed,
            None,
            format!(
                "Foreign keys refer to {name} (of {}); after the swap they would refer to the old table.",
                children.join(", ")
            ),
            format!(
                "Leave out --method pt-osc. By hand, {COPY_TOOL} --alter-foreign-keys-method rebuild_constraints rebuilds each of those tables \
                 in TOI, which stalls all writes for as long as the largest of them takes."
            ),
        );
    }
    if table.engine.as_deref() != Some("InnoDB") || table.kind != "BASE TABLE" {
        notes.add(
            Verdict::Failed,
            None,
            format!("{name} is no plain InnoDB table ({}, {}).", table.kind, table.engine.as_deref().unwrap_or("?")),
            "Leave out --method pt-osc.",
        );
    }
}

/// The statements that drop these objects of a database.
fn drop_statements(kind: &str, database: &str, names: &[String]) -> String {
    let each = names.iter().map(|name| format!("DROP {kind} {}.{};", quote(database), quote(name)));
    each.collect::<Vec<_>>().join(" ")
}
