//! Repairs what an earlier release has left in the cluster, before a run's first action. `stored/` does the same for JSON.

pub(super) mod retired_copy;
pub(super) mod triggers;

use serde_json::Value;

use super::context::Context;
use super::shadow_table::journal::{COPIED, PROVEN};
use crate::cluster::ClusterError;
use crate::engine::runtime::journal_writer::FoundRun;
use crate::engine::shadow_table::sequence::Sequence;
use crate::run::State;
use crate::stored;

/// Gives a stopped run the triggers and the evidence that today's steps rely on. It may be repeated.
pub(super) async fn repair(cx: &mut Context<'_>, found: &FoundRun, state: &State) -> Result<(), ClusterError> {
    let format = stored::format_of(&found.run.plan);
    let has_triggers = cx.plan.statements.iter().any(|it| !it.watches.is_empty() || !it.shadow_tables().is_empty());
    if format <= stored::triggers::LAST_UNSAFE_FORMAT && has_triggers {
        triggers::replace_unsafe(cx).await?;
    }
    let Some(first) = cx.pass.statement(0).filter(|_| state.method.copy().is_there() && !state.method.sent()) else {
        return Ok(());
    };
    let tables = first.shadow_tables();
    if format <= 7 {
        // The old mirror can have missed a write since the proof began.
        for table in tables {
            PROVEN.for_table(table).delete(cx).await?;
        }
    }
    if format == 4 && !tables.is_empty() && COPIED.read(cx).await?.is_none() {
        // Without this record the shadow tables would count as another run's.
        let sequence = Sequence { tables, migration_setup: first.source.setup(), definer: None };
        let records = sequence.record_tables(cx).await?;
        COPIED.save(cx, &records).await?;
    }
    Ok(())
}

/// What the user must know of a stopped run, and no repair can change.
pub(super) fn notes(found: &FoundRun, rolls: bool) -> Vec<String> {
    let statements = found.run.plan["statements"].as_array().into_iter().flatten();
    let repeated = statements.filter_map(|statement| statement.pointer("/again/0/statement")).filter_map(Value::as_u64);
    let mut notes = Vec::from_iter(repeated.map(|index| {
        format!("An earlier version planned to run statement {index} once more on the whole table. That can damage rows, and is left out.")
    }));
    if rolls && found.last.as_ref().is_some_and(|entry| entry.body.get("gtids").is_none()) {
        notes.push(
            "An earlier version began this run, and may have kept rolled statements out of binary logs. Where nodes have one, \
             take a new backup afterwards, and check the replicas."
                .to_owned(),
        );
    }
    notes
}
