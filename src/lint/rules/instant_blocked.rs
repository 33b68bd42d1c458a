//! Column changes that would be metadata only on another table.

use crate::ddl::Moves;
use crate::ddl::ast::Operation;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};
use crate::reason_code::ReasonCode;

pub(super) const RULE: Rule = Rule::new("instant-blocked", Group::Stall, Severity::Error)
    .needs_context()
    .page(include_str!("../../../docs/rules/instant-blocked.md"))
    .check(check);

/// The reasons of the classification that lie in the table and not in the statement.
const TABLE_CAUSED_REASONS: &[ReasonCode] =
    &[ReasonCode::InstantFulltext, ReasonCode::InstantIndexedVirtual, ReasonCode::InstantCompressed];

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter) in file.alters() {
        let Some(clause) = alter.clauses.iter().find(|clause| changes_columns(&clause.operation)) else { continue };
        // Only a known table shows that.
        let Some(cost) = file.cost(unit).filter(|cost| cost.known && cost.moves == Moves::Rows) else { continue };
        let Some(reason) = cost.reasons.iter().find(|reason| reason.is_any(TABLE_CAUSED_REASONS)) else {
            continue;
        };
        let Some(wait) = file.wait(unit) else { continue };
        let message = format!(
            "{} is rebuilt while every write of the cluster waits. {} {wait}",
            unit.quoted(&alter.table),
            reason.text
        );
        sink.report(unit.range(clause.span), message).stalls(wait).help("Drop what is in the way first.");
    }
}

fn changes_columns(operation: &Operation) -> bool {
    match operation {
        Operation::AddColumn { .. } | Operation::DropColumn { .. } => true,
        Operation::ModifyColumn { position, .. } | Operation::ChangeColumn { position, .. } => position.is_some(),
        _ => false,
    }
}
