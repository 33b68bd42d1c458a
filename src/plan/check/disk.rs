//! Checks free disk space: a rebuild or copy writes the table once more, and the receive queue of a node in RSU spills to disk.

use super::{Check, CheckInput, Finding, Inspect, Notes, STAGES_BEFORE_RUN, Stage};
use crate::consent::{Question, SiteQuestion};
use crate::plan::Plan;
use crate::plan::setup_notes::CHECK_DISK_ADVICE;
use crate::reason_code::ReasonCode;
use crate::text::size;

/// A rebuild by the plain client needs room for its table too. But a copy's rows also enter each binary log, and from this size on they
/// fill several files of it, so the run asks where it cannot see the disks.
pub(crate) const LARGE_COPY_BYTES: u64 = 10_000_000_000;

pub(super) const CHECK: Check = Check {
    name: "disk",
    holds: "Every node has room for what the plan writes.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

/// A need below this many bytes gets no warning where free space is unknown: InnoDB itself writes more within minutes.
const NEGLIGIBLE_BYTES: u64 = 100_000_000;

/// The free disk space, in bytes, that the plan may need on a node.
pub(super) fn needed(plan: &Plan) -> u64 {
    // The largest step counts: its old copy is gone before the next one begins. Temporary files for sorting
    // indexes may take as much again.
    let largest = plan.needs().map(|needs| needs.data_bytes).max().unwrap_or(0);
    let kept: u64 = plan.needs().map(|needs| needs.kept_bytes).sum();
    largest.saturating_add(largest.max(kept))
}

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let needed = needed(input.plan);
    if needed == 0 {
        return;
    }
    inspect_tmpdir(input, notes);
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
        let need = match input.plan.needs().filter(|it| it.only_saves_time).map(|it| it.sort_bytes).max() {
            Some(sorted) => format!("The plan may need {}, up to {} of it under `tmpdir`.", size(needed), size(sorted)),
            None => format!("The plan may need {}.", size(needed)),
        };
        let saw = format!("How much disk is free on {} could not be seen. {need}", hidden.join(", "));
        let brief = Some(format!("Free disk space is unknown. {need}"));
        let (plan, question) = (input.plan, Question::about_site(&SiteQuestion::DISK_SPACE, saw.clone()));
        let copied: u64 =
            plan.statements.iter().filter(|it| it.method().swaps()).filter_map(|it| it.estimate.bytes).sum();
        let finding = match copied > LARGE_COPY_BYTES {
            _ if needed < NEGLIGIBLE_BYTES || plan.consent().answers(&question) => {
                Finding { brief, ..Finding::note(CHECK.name, ReasonCode::AnsweredForSite, saw, CHECK_DISK_ADVICE) }
            }
            true if notes.stage != Stage::Plan => Finding::harm(CHECK.name, plan, question.safer(CHECK_DISK_ADVICE)),
            _ => Finding { brief, ..Finding::note(CHECK.name, ReasonCode::LittleDisk, saw, CHECK_DISK_ADVICE) },
        };
        notes.findings.push(finding);
    }
}

/// The size of a sort is only an upper bound, so it refuses no statement.
fn inspect_tmpdir(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    for (name, facts) in input.seen() {
        let Some(free) = facts.tmpdir_free else { continue };
        let too_large = input.plan.needs().filter(|needs| needs.sort_bytes > free);
        let Some((can_go, bytes)) = too_large.map(|it| (it.only_saves_time, it.sort_bytes)).max() else { continue };
        let (free, needed) = (size(free), size(bytes));
        let saw = format!("Node {name} has {free} free under `tmpdir`, and sorting the new indexes may need {needed}.");
        let advice = "Name a folder on a larger disk with SET GLOBAL innodb_tmpdir.";
        match can_go {
            true => notes.fail(name, saw, advice),
            false => notes.note(ReasonCode::LittleDisk, Some(name), saw, advice),
        }
    }
}
