//! Advice for a statement that can run by no method: the same goal in steps that are each safe.

use crate::ddl::ast::{Body, Kind, Operation, Statement};
use crate::ddl::{Judgement, Moves, Reason, parse};
use crate::plan::Analysis;
use crate::reason_code::ReasonCode;

/// The alternatives for a statement that is refused. `appended` is the statement with its new members of an ENUM or SET at
/// the end.
pub fn alternatives(statement: &Statement, appended: Option<(String, Judgement)>) -> Vec<Reason> {
    let alter = match &statement.body {
        Body::AlterTable(alter) => alter,
        Body::TruncateTable { .. } => return vec![delete_instead_advice(), drop_later_advice()],
        Body::Drop(_) if statement.kind == Kind::DropTable => return vec![drop_later_advice()],
        _ => return Vec::new(),
    };
    let mut found: Vec<Reason> = appended.map(append_members_advice).into_iter().collect();
    let in_steps = alter
        .operations()
        .filter_map(expand_contract_advice)
        .map(|text| Reason::new(ReasonCode::ExpandAndContract, text));
    found.extend(in_steps);
    found.dedup();
    found
}

/// For an ALTER that converts a table to InnoDB and does more: the two statements. A copy needs InnoDB on both sides.
pub(crate) fn convert_engine_first(analysis: &Analysis) -> Option<Reason> {
    let sql = analysis.source.written.as_ref().unwrap_or(&analysis.source.sql);
    let tree = parse(sql, analysis.dialect);
    let Body::AlterTable(alter) = &tree.body else { return None };
    let converts = |operation: &Operation| matches!(operation, Operation::Option(it) if it.name == "engine" && it.value.eq_ignore_ascii_case("innodb"));
    let (engine, rest): (Vec<_>, Vec<_>) = alter.clauses.iter().partition(|clause| converts(&clause.operation));
    if engine.is_empty() || rest.is_empty() || analysis.before.as_ref()?.is_innodb() {
        return None;
    }
    let table = alter.table.span().of(sql);
    let rest = Vec::from_iter(rest.iter().map(|clause| match &clause.operation {
        Operation::AddColumn { .. } if !clause.begins_with_add(sql) => format!("ADD {}", clause.span.of(sql)),
        _ => clause.span.of(sql).to_owned(),
    }));
    let text = format!(
        "Convert the table first, in a statement of its own: ALTER TABLE {table} ENGINE=InnoDB; ALTER TABLE {table} {};",
        rest.join(", ")
    );
    Some(Reason::new(ReasonCode::Split, text))
}

fn delete_instead_advice() -> Reason {
    let text = "DELETE FROM empties the table without a stall, a large one in chunks. Unlike TRUNCATE it fires triggers \
                and cascades, and keeps the AUTO_INCREMENT counter.";
    Reason::new(ReasonCode::DeleteInstead, text)
}

/// The advice to rename a table now and drop it later. Deleting its files stalls just as long then, but at a quiet hour.
fn drop_later_advice() -> Reason {
    let text = "RENAME TABLE hides the table at once without a long stall. Drop it later, at a quiet hour: the drop \
                stalls writes as long as now.";
    Reason::new(ReasonCode::RenameNowRemoveLater, text)
}

/// The advice to append new ENUM or SET members, which leaves the numbers of the old ones unchanged.
fn append_members_advice((sql, judgement): (String, Judgement)) -> Reason {
    let what = match judgement.moves {
        Moves::Nothing => "which changes the definition only",
        _ => "which is cheaper",
    };
    let text = format!(
        "Append the new members at the end instead, {what}: {sql} (Members sort by their place; ORDER BY FIELD(..) or a CASE \
         gives another order.)"
    );
    Reason::new(ReasonCode::AppendMembers, text)
}

/// Expand-and-contract advice: how to reach an operation's goal in steps that can each run in RSU or TOI.
fn expand_contract_advice(operation: &Operation) -> Option<&'static str> {
    Some(match operation {
        Operation::ModifyColumn { .. } | Operation::ChangeColumn { .. } => {
            "Add a new column at the end with the new definition (metadata only), let the application write both, fill the old \
             rows in small batches, let it read the new one, then drop the old one."
        }
        Operation::AddColumn { position: Some(_), .. } => {
            "Add the column at the end instead: the order of columns means nothing to an application that names them, and at the \
             end the change is metadata only."
        }
        Operation::ConvertCharset { .. } => {
            "Convert column by column: add a new column at the end in the new character set, let the application write both, fill \
             the old rows in small batches, let it read the new one, then drop the old one."
        }
        Operation::AddPeriod { .. } | Operation::AddSystemVersioning => {
            "Create a new table with the final definition, let the application write both, copy the old rows in small batches, \
             then RENAME TABLE both in one statement."
        }
        Operation::DropPrimaryKey { .. } => {
            "Create a new table with the final key, let the application write both, copy the old rows in small batches, then \
             RENAME TABLE both in one statement."
        }
        _ => return None,
    })
}
