//! Whether old and new schema can live side by side while a change rolls through the cluster node by node.
//!
//! A roll mixes schemas: rows written on unchanged nodes are applied on changed ones and the other way round. The
//! verdict is computed from the table before and after; where it is not known, from the clauses alone.

mod clauses;
mod column_types;
mod columns;
mod guard;
mod guard_tables;
mod inverse;
mod keys;
mod newer_servers;
mod preparation;
mod references;
mod rejected_writes;
pub(super) mod render;
mod repair;
mod rollback;
mod sides;
mod signal;
mod table_diff;
mod tables;
#[cfg(test)]
mod tests;

pub use guard::{Fault, Guard, Piece};
pub(crate) use guard::{preparation, rejections};
pub use guard_tables::{KeyGuard, ParentGuard};
pub use preparation::Preparation;
pub use rejected_writes::{Rejection, Writes};
pub use repair::repair_table;
pub use rollback::{Rollback, rollback};
pub(crate) use table_diff::TableDiff;

use super::ast::{Body, CreateSource, Kind, Operation, Statement};
use super::model::{Applied, Table};
use super::profile::ServerProfile;
use super::{Compatibility, Flow, KEPT_PREFIX, Reason};
use crate::consent::Risk;
use column_types::Limit;
use render::qualified;
use sides::Sides;

/// What a roll of a statement rests on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rolling {
    /// Verdict, directions and conditions.
    pub compatibility: Compatibility,
    /// Why it is unsafe, where it is.
    pub why: Vec<Reason>,
    /// The conversion window that a roll needs, where it needs one.
    pub window: Option<Window>,
    /// A query that returns a row when one of today's rows cannot cross. What the old types hold by themselves is not asked;
    /// `None` when nothing is left to ask.
    pub misfits: Option<String>,
    /// What keeps conditions without anybody's promise.
    pub guards: Vec<Guard>,
    /// The valid statements that these guards reject.
    pub rejections: Vec<Rejection>,
    /// The codes of the conditions that only the application can keep.
    pub promises: Vec<Risk>,
}

/// A temporary `slave_type_conversions` on all nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    /// The value that makes the change possible.
    pub setting: &'static str,
    /// Queries that return a row as soon as some value no longer fits one of the types.
    pub guards: Vec<String>,
}

/// Judges a roll of `statement`, which was parsed from `text`.
pub fn rolling(statement: &Statement, text: &str, applied: &Applied, profile: &ServerProfile) -> Rolling {
    let mut sides = Sides::new();
    match &statement.body {
        // It changes nothing.
        _ if !applied.problems.is_empty() => {}
        Body::AlterTable(alter) => {
            let operations: Vec<&Operation> = alter.operations().collect();
            if alter.ignore {
                sides.forbid_rolling(
                    Flow::Lost,
                    Flow::Lost,
                    "ignore",
                    "ALTER IGNORE deletes rows, and each node would choose its own.",
                );
            }
            judge_alter(&mut sides, text, applied, &operations, profile);
        }
        Body::CreateIndex(index) => {
            let operation = Operation::AddKey(Box::new(index.key.clone()));
            judge_alter(&mut sides, text, applied, &[&operation], profile);
        }
        Body::DropIndex(index) => {
            let operation = Operation::DropKey { if_exists: index.if_exists, name: index.name.clone() };
            judge_alter(&mut sides, text, applied, &[&operation], profile);
        }
        _ => judge_other_statement(&mut sides, statement),
    }
    newer_servers::judge(&mut sides, profile);
    let table = applied.before.as_deref();
    let asked = |counts: fn(Limit) -> bool| table.and_then(|table| misfit_rows_query(table, &sides.misfits, counts));
    let window = sides
        .window
        .then(|| Window { setting: "ALL_NON_LOSSY,ALL_LOSSY", guards: asked(|_| true).into_iter().collect() });
    let misfits = asked(|limit| !matches!(limit, Limit::Old | Limit::OldMembers));
    Rolling {
        compatibility: sides.compatibility(),
        why: sides.why,
        window,
        misfits,
        rejections: rejections(&sides.guards),
        guards: sides.guards,
        promises: sides.promises.into_iter().collect(),
    }
}

/// The question for all that does not fit, in one reading of the table: a roll asks it at every look, and the table may be
/// large.
fn misfit_rows_query(table: &Table, misfits: &[(Limit, String)], counts: fn(Limit) -> bool) -> Option<String> {
    let name = qualified(table.database.as_deref(), &table.name);
    let counted = misfits.iter().filter(|(limit, _)| counts(*limit));
    let any = counted.map(|(_, misfit)| format!("({misfit})")).collect::<Vec<_>>().join(" OR ");
    (!any.is_empty()).then(|| format!("SELECT 1 FROM {name} WHERE {any} LIMIT 1"))
}

fn judge_alter(sides: &mut Sides, text: &str, applied: &Applied, operations: &[&Operation], profile: &ServerProfile) {
    match (applied.before.as_deref(), applied.after.as_deref()) {
        (Some(before), Some(after)) => {
            tables::compare(sides, before, after, profile);
            clauses::judge_beyond_table_diff(sides, operations, Some(before), text);
        }
        _ => clauses::judge_without_table(sides, operations, text),
    }
}

/// Whether it removes nothing but tables that a drop has kept so far.
fn drops_kept_only(statement: &Statement) -> bool {
    matches!(&statement.body, Body::Drop(drop) if drop.names.iter().all(|name| name.name.value.starts_with(KEPT_PREFIX)))
}

/// Statements other than changes of one table.
fn judge_other_statement(sides: &mut Sides, statement: &Statement) {
    use Flow::{Lost, Ok};
    use Kind as K;
    let (old_to_new, new_to_old, code, text) = match statement.kind {
        // Maintenance leaves rows as they are.
        K::OptimizeTable | K::AnalyzeTable | K::CheckTable | K::ChecksumTable => return,
        K::CreateTable => match &statement.body {
            Body::CreateTable(create) if matches!(create.source, Some(CreateSource::Query(_))) => (
                Lost,
                Lost,
                "copies-rows",
                "The rows of CREATE TABLE .. SELECT are replicated, and other nodes would lack the table.",
            ),
            _ => (
                Ok,
                Lost,
                "new-table",
                "The first row written to the new table is lost on the nodes that lack it, and they with it.",
            ),
        },
        // No client writes to what was dropped before.
        K::DropTable if drops_kept_only(statement) => return,
        K::DropTable | K::DropDatabase => {
            (Lost, Ok, "dropped-table", "A row for a table that is gone cannot be applied, and the node is lost.")
        }
        K::TruncateTable => {
            (Lost, Lost, "truncated-table", "Some nodes still update and delete rows that others no longer have.")
        }
        K::RenameTable => (Lost, Lost, "table-renamed", "Rows name their table; under another name they find none."),
        K::CreateTrigger | K::DropTrigger => (
            Flow::Differs,
            Flow::Differs,
            "runs-where-it-is",
            "A trigger acts on the node that a row is written on, so the result would depend on the node.",
        ),
        _ => (
            Flow::Differs,
            Flow::Differs,
            "must-be-everywhere",
            "It must come into force on all nodes at once, and in total order isolation it is cheap.",
        ),
    };
    sides.forbid_rolling(old_to_new, new_to_old, code, text);
}
