//! `keep_old`: which swaps keep their old tables, which statements end that, and the swap back (docs/guides/undo.md).

use super::ShadowTable;
use super::revertible_swap::RevertibleSwap;
use crate::ddl::ast::Kind;
use crate::ddl::{Loss, Lost, Reason};
use crate::plan::facts::TableName;
use crate::plan::{Destroyed, Execution, Method, PlannedStatement, Situation};
use crate::reason_code::ReasonCode;

pub(in crate::plan) fn swap_back_reason(swap: &RevertibleSwap) -> Reason {
    let text = format!(
        "Run {} has kept the old table current. The rows are compared, and one RENAME swaps it back. No row is copied.",
        swap.id.run
    );
    Reason::new(ReasonCode::SwapBack, text)
}

pub(in crate::plan) fn not_kept_reason(why: &str) -> Reason {
    Reason::new(
        ReasonCode::OldNotKept,
        format!("The old table is not kept, so `schema revert` would copy the rows back. {why}"),
    )
}

/// Cancels `keep_old` for a swap if the rest of the plan would leave its old tables stale, or no revert could swap them back.
pub(in crate::plan) fn withdraw_where_unsafe(statements: &mut [PlannedStatement]) {
    for at in 0..statements.len() {
        let backs: Vec<&ShadowTable> =
            statements[at].shadow_tables().iter().filter_map(|it| it.back.as_deref()).collect();
        let Some(why) = (!backs.is_empty()).then(|| objection(statements, at, &backs)).flatten() else { continue };
        if let Execution::ShadowTable { shadow_tables } = &mut statements[at].execution {
            shadow_tables.iter_mut().for_each(|table| table.back = None);
        }
        statements[at].reasons.push(not_kept_reason(&why));
    }
}

/// Why the swap that begins at `first` cannot keep its old tables.
fn objection(statements: &[PlannedStatement], first: usize, backs: &[&ShadowTable]) -> Option<String> {
    let is_member = |it: &&PlannedStatement| it.method() == Method::ShadowTable && it.shadow_tables().is_empty();
    let (members, later) =
        statements[first..].split_at(1 + statements[first + 1..].iter().take_while(is_member).count());
    let has_inverse = |it: &PlannedStatement| it.rollback.as_ref().is_some_and(|rollback| rollback.sql.is_some());
    let needs_none = |it: &PlannedStatement| it.rollback.as_ref().is_some_and(|rollback| rollback.is_needless());
    let is_watched = |table: &TableName| backs.iter().any(|back| back.table == *table);
    if !members.iter().any(has_inverse) || !members.iter().all(|it| has_inverse(it) || needs_none(it)) {
        Some("The statement has no inverse.".to_owned())
    } else if statements.iter().flat_map(|it| &it.watches).any(|watch| is_watched(&watch.table)) {
        Some("The triggers that protect a backfill would go with it.".to_owned())
    } else {
        let changes = later.iter().find(|it| backs.iter().any(|back| is_changed_by(back, it)))?;
        Some(format!("Statement {} changes the table again, or one of its parents.", changes.index))
    }
}

/// Whether a statement changes the definition of the table, or of a parent to which the kept table refers too.
fn is_changed_by(back: &ShadowTable, statement: &PlannedStatement) -> bool {
    let is_ddl =
        statement.touches_cluster() && statement.rows().is_none() && statement.effect.kind != Kind::AnalyzeTable;
    let mut concerned = back.foreign_keys.iter().map(|key| &key.link.parent).chain([&back.table]);
    is_ddl && concerned.any(|table| statement.effect.names.contains(table))
}

/// Schedules the drop of old tables that earlier runs have kept. Expired ones go before the first statement. Others go before the
/// first DDL on their table or its parents, which counts as data loss and needs consent.
pub(in crate::plan) fn end_revertible_swaps(statements: &mut [PlannedStatement], situation: &Situation<'_>) {
    let is_swapped_back = |swap: &&RevertibleSwap| situation.swaps_back.iter().any(|back| back.swap.id == swap.id);
    for swap in situation.revertible_swaps.iter().filter(|swap| !is_swapped_back(swap)) {
        let ends_it = |statement: &&mut PlannedStatement| match swap.has_expired {
            true => statement.touches_cluster(),
            false => swap.tables.iter().any(|old| is_changed_by(&old.back, statement)),
        };
        let Some(statement) = statements.iter_mut().find(ends_it) else { continue };
        statement.ends_kept.push(swap.id.clone());
        if swap.has_expired {
            continue;
        }
        for TableName { database, table } in swap.tables.iter().map(|it| &it.back.table) {
            let loss = Loss::of(Lost::OldTable { run: swap.id.run.clone() }, Some(database), table);
            let destroyed = Destroyed { loss, rows: None, bytes: None, not_kept: None };
            statement.reasons.push(destroyed.reason());
            statement.destroys.push(destroyed);
        }
    }
}
