//! Checks free disk space: a rebuild or copy writes the table once more, and the receive queue of a node in RSU spills to disk.

use super::{AHEAD, Check, CheckInput, Finding, Inspect, Notes, Verdict};
use crate::ddl::Algorithm;
use crate::plan::Plan;
use crate::plan::setup_notes::CHECK_DISK;
use crate::text::size;

pub(super) const CHECK: Check = Check {
    name: "disk",
    holds: "Every node has room for what the plan writes.",
    stages: AHEAD,
    inspect: Inspect::Plan(inspect),
};

/// A need below this many bytes gets no warning where free space is unknown: InnoDB itself writes more within minutes.
const LITTLE: u64 = 100_000_000;

/// The free disk space, in bytes, that the plan may need on a node.
pub(super) fn needed(plan: &Plan) -> u64 {
    // The largest statement counts: its old copy is gone before the next one begins. Temporary files for sorting
    // indexes may take as much again.
    let of_swap = |pass: usize| plan.statements_of(pass).iter().filter_map(|it| it.estimate.bytes).sum::<u64>();
    // Tables that are swapped together are all there twice.
    let swaps = plan.passes.iter().enumerate().filter(|(_, pass)| pass.method.swaps()).map(|(pass, _)| of_swap(pass));
    let largest = plan
        .statements
        .iter()
        .filter(|statement| {
            let rebuilds = statement.algorithm.is_some_and(|algorithm| algorithm > Algorithm::Instant);
            rebuilds || statement.method().swaps()
        })
        .filter_map(|statement| statement.estimate.bytes)
        .chain(swaps)
        .max()
        .unwrap_or(0);
    // With `keep_old`, the old tables of all swaps are there in the end.
    let keeps = |pass: &usize| plan.shadow_tables_of(*pass).iter().any(|table| table.back.is_some());
    let kept: u64 = (0..plan.passes.len()).filter(keeps).map(of_swap).sum();
    largest.saturating_add(largest.max(kept))
}

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let needed = needed(input.plan);
    if needed == 0 {
        return;
    }
    let mut hidden: Vec<&str> = Vec::new();
    for (name, facts) in input.seen() {
        match &facts.disk_free {
            Ok(free) if *free >= needed => {}
            Ok(free) => notes.fail(
                name,
                format!("Node {name} has {} free, and the plan may need {}.", size(*free), size(needed)),
                "Make room, or change the table in smaller parts.",
            ),
            Err(_) => hidden.push(name),
        }
    }
    if !hidden.is_empty() {
        let verdict = if needed < LITTLE { Verdict::Limited } else { Verdict::Warned };
        let need = format!("The plan may need {}.", size(needed));
        let saw = format!("How much disk is free on {} could not be seen. {need}", hidden.join(", "));
        let brief = Some(format!("Free disk space is unknown. {need}"));
        notes.findings.push(Finding { brief, ..Finding::new(CHECK.name, verdict, saw, CHECK_DISK) });
    }
}
