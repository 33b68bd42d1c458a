//! Which statements run together: a drain is the most expensive part of a small roll, so neighbours share one.

use crate::ddl::Verdict;
use crate::plan::{Level, Method, Pass, PlannedStatement};

/// Groups the statements of a plan in which nothing is refused.
///
/// Statements that touch nothing (`SET`, `USE`) belong to no pass. TOI statements run one by one. Neighbouring RSU
/// statements share one roll: while it lasts, a node that is done holds the schema after the last of them and the
/// others the schema before the first, so two statements may share a roll when they concern different tables, or
/// when both are safe whatever the rows are, and neither adds or drops a column.
pub fn passes<'a>(statements: impl IntoIterator<Item = &'a PlannedStatement>) -> Vec<Pass> {
    let mut passes: Vec<Pass> = Vec::new();
    let mut rolling: Vec<&PlannedStatement> = Vec::new();
    for statement in statements {
        // A query or condition must see the results of all earlier statements, so it ends the current RSU pass.
        if statement.source.steps.iter().any(|step| !step.constant) {
            rolling.clear();
        }
        if !statement.touches_cluster() {
            continue;
        }
        // The statements of one transaction form one pass, because they commit or roll back together.
        let unit = statement.rows().map(|rows| rows.unit);
        let same = |pass: &&mut Pass| pass.method == Method::Rows && pass.statements.first().copied() == unit;
        let shares_swap = statement.method() == Method::ShadowTable && statement.shadow_tables().is_empty();
        if let Some(pass) = passes.last_mut().filter(|pass| shares_swap || same(pass)) {
            pass.statements.push(statement.index);
            continue;
        }
        if statement.method() == Method::Rsu
            && !rolling.is_empty()
            && rolling.iter().all(|one| can_share_pass(one, statement))
        {
            rolling.push(statement);
            if let Some(pass) = passes.last_mut() {
                pass.statements.push(statement.index);
            }
            continue;
        }
        rolling.clear();
        if statement.method() == Method::Rsu {
            rolling.push(statement);
        }
        passes.push(Pass { method: statement.method(), statements: vec![statement.index] });
    }
    passes
}

fn can_share_pass(one: &PlannedStatement, other: &PlannedStatement) -> bool {
    let apart = match (&one.effect.object, &other.effect.object) {
        (Some(one), Some(other)) => !one.eq_ignore_ascii_case(other),
        // An unknown object may be the same one.
        _ => false,
    };
    // Each statement is judged by itself. Two safe ones can be unsafe together where one changes which columns there are: an
    // index on a virtual column that some nodes lack gets corrupt.
    let safe = |statement: &PlannedStatement| {
        let changes_columns = |op: &str| matches!(op, "add_column" | "drop_column");
        statement.rsu.verdict == Verdict::Safe && !statement.effect.operations.iter().any(|it| changes_columns(&it.op))
    };
    // A conversion window should be as short as possible, so a statement that needs one gets its own pass.
    let windowless = one.conversion_window().is_none() && other.conversion_window().is_none();
    // Guards are made before the first statement of a roll, and those of a foreign key need its parent as it will be.
    let refers = |child: &PlannedStatement, parent: &PlannedStatement| {
        let mut rights = child.effect.needs.iter().flat_map(|need| &need.any);
        child.guards().is_some()
            && rights.any(|right| parent.table().is_some_and(|table| right.on == Level::Table(table)))
    };
    // A fence should end as soon as it can.
    let is_unfenced = !one.rolls_in_service() && !other.rolls_in_service();
    windowless && is_unfenced && !refers(other, one) && (apart || (safe(one) && safe(other)))
}
