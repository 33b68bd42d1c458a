//! Ends a copy by hand. No swap is ever listed: only a run can prove that the copy has all rows.

use super::repair_script::RepairScript;
use super::unsupported_halt;
use crate::engine::apply::sender::discard::discarded;
use crate::engine::apply::shadow_table::journal::HANDOVER;
use crate::engine::runtime::fingerprint::{affected_objects, fingerprint};
use crate::engine::shadow_table::old_tables::exists;
use crate::engine::shadow_table::sequence::{Halt, Sequence, Site};
use crate::ordering::SMALL_FILE_BYTES;
use crate::plan::PlannedStatement;
use crate::run::{Direction, State};
use crate::sql::quote_text;

/// Writes the statements down, and says which schema they leave.
pub(super) async fn write_repair(
    script: &mut RepairScript<'_>,
    run: &str,
    pass: &[&PlannedStatement],
    state: &State,
) -> Result<Direction, Halt> {
    script.has_large_tables = pass.iter().any(|it| it.estimate.bytes > Some(SMALL_FILE_BYTES));
    script.why = "Finish the drop of a table.";
    for table in discarded(script.nodes).await? {
        if script.is_child(&table) {
            script.drop_table(&table.database, &table.table).await?;
        } else {
            script.drop_on_each_node(&table).await?;
        }
    }
    let is_swapped = match repair_shadow_tables(script, run, pass[0]).await? {
        Some(seen) => seen,
        None if state.all_hold(pass.len()) => true,
        None => {
            state.method.sent()
                && state.chain[0] != Some(fingerprint(script.writer().await?, &affected_objects(pass)).await?)
        }
    };
    Ok(if is_swapped { Direction::Forward } else { Direction::Back })
}

/// Says whether the swap has happened. `None`: nothing is left that would show it.
async fn repair_shadow_tables(
    script: &mut RepairScript<'_>,
    run: &str,
    first: &PlannedStatement,
) -> Result<Option<bool>, Halt> {
    let sequence = Sequence { tables: first.shadow_tables(), migration_setup: first.source.setup(), definer: None };
    let Some(table) = sequence.tables.first() else { return Ok(None) };
    let (journal, key) = (script.journal_database(), format!("{}, {}", quote_text(run), first.index));
    let handover = HANDOVER.read_row(script.writer().await?, &journal, &key).await?;
    let has_old = script.nodes_having(&table.swap_evidence_table()).await? > 0;
    for node in 0..script.node_count() {
        let session = script.node(node).await?;
        let is_whole =
            exists(session, &table.table).await? && exists(session, &table.swap_evidence_table()).await? == has_old;
        if !is_whole || has_old && handover.is_none() {
            return Err(unsupported_halt(format!(
                "Node {} does not have {} as the run left it.",
                session.node(),
                table.table
            )));
        }
    }
    let own_row = format!("WHERE (run, unit) = ({key})");
    if let Some(handover) = &handover {
        if handover.swapped || has_old {
            script.why = "Give triggers and foreign keys their names back, and remove the old table.";
            let swapped = "JSON_SET(CONVERT(body USING utf8mb4), '$.swapped', TRUE)";
            script.write_journal_change(&format!("UPDATE {journal}.handover SET body = {swapped} {own_row}"));
            return sequence.finish(script, handover).await.map(|()| Some(true));
        }
        script.why = "Return foreign keys and triggers to the table.";
        sequence.undo_handover(script, handover).await?;
        script.write_journal_change(&format!("DELETE FROM {journal}.handover {own_row}"));
    }
    let has_shadow = script.nodes_having(&table.shadow()).await? > 0;
    script.why = "Remove the shadow table and its mirror.";
    sequence.discard(script).await.map(|()| has_shadow.then_some(false))
}
