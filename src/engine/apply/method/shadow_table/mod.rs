//! Runs the shadow table method (`SHADOW-TABLE`): the DDL of a [`Sequence`], and between its steps the rows, the waits
//! and the journal.

mod backfill;
mod journal;
pub(crate) mod keep_old;
mod site;
mod statistics;
mod swap;

use self::journal::HANDOVER;
use crate::cluster::ClusterError;
use crate::engine::apply::context::{Context, answer};
use crate::engine::runtime::shadow_table::old_tables::exists;
use crate::engine::runtime::shadow_table::own_triggers::temporary;
use crate::engine::runtime::shadow_table::preflight::against_moving;
use crate::engine::runtime::shadow_table::sequence::{Halt, Sequence};
use crate::plan::{PlannedStatement, ShadowTable};
use crate::run::{Answer, Direction};

/// Turns any answer but `Done` into an error, for use with `?`.
fn done(answer: Answer) -> Result<(), Halt> {
    if answer == Answer::Done { Ok(()) } else { Err(Halt::Answer(answer)) }
}

fn answered(outcome: Result<(), Halt>) -> Answer {
    match outcome {
        Ok(()) => Answer::Done,
        Err(Halt::Error(error)) => answer(error),
        Err(Halt::Answer(answer)) => answer,
    }
}

/// The driver of the shadow table method, for the statements of one swap.
pub(crate) struct ShadowTableDriver<'a> {
    /// The first statement of the swap.
    statement: &'a PlannedStatement,
    /// The tables that one RENAME swaps, with foreign key parents before their children.
    tables: &'a [ShadowTable],
    sequence: Sequence<'a>,
}

impl<'a> ShadowTableDriver<'a> {
    /// The driver for the current pass; `None` if the pass uses no shadow table.
    pub(super) fn of(cx: &Context<'a>) -> Option<Self> {
        let statement = cx.statement(0).filter(|statement| !statement.shadow_tables().is_empty())?;
        let migration_setup = cx.text(0, Direction::Forward).map(|(_, _, setup)| setup).unwrap_or_default();
        let tables = statement.shadow_tables();
        let sequence = Sequence { tables, migration_setup, definer: cx.plan.policy.definer.as_deref() };
        Some(Self { statement, tables, sequence })
    }

    /// Makes the shadow tables, starts their mirrors, backfills them, and proves that they hold the rows of their tables.
    pub(super) async fn fill(&self, cx: &mut Context<'_>) -> Answer {
        answered(Box::pin(self.fill_all(cx)).await)
    }

    /// Moves triggers and incoming foreign keys to the shadow tables, then swaps these in with one RENAME TABLE.
    pub(super) async fn swap(&self, cx: &mut Context<'_>) -> Answer {
        answered(Box::pin(self.hand_over(cx)).await)
    }

    /// After the swap, gives triggers and foreign keys their names back and drops the old tables. Before it, undoes everything.
    pub(super) async fn tidy(&self, cx: &mut Context<'_>) -> Answer {
        answered(Box::pin(self.finish_or_undo(cx)).await)
    }

    /// Whether the tables were swapped on a node, and the clean-up has not ended.
    pub(super) async fn is_swapped(&self, cx: &mut Context<'_>, node: usize) -> Result<bool, ClusterError> {
        if exists(cx.observer(node).await?, &self.tables[0].old()).await? {
            return Ok(true);
        }
        Ok(HANDOVER.read(cx).await?.is_some_and(|handover| handover.swapped))
    }

    /// A sentence on why the triggers or children cannot be carried over now, or the mirror would fail.
    async fn objection(&self, cx: &mut Context<'_>) -> Result<Option<String>, ClusterError> {
        let observer = cx.nodes.writer_observer().await?;
        let definer = self.sequence.definer.unwrap_or(observer.account()).to_owned();
        against_moving(observer, self.tables, Some(&definer)).await
    }

    /// Names a node that still has temporary tables or triggers of this change; `None` if no node has.
    pub(super) async fn left(&self, cx: &mut Context<'_>) -> Result<Option<String>, ClusterError> {
        // After a swap back, the name of the draft may be that of `awaiting_purge()`. That is no leftover.
        let is_recorded = self.revertible_swap(cx).await?.is_some();
        for table in self.tables {
            for node in 0..cx.nodes.len() {
                let observer = cx.observer(node).await?;
                let mut is_left = !temporary(observer, table, &table.table).await?.is_empty();
                for name in [table.shadow(), table.old()].into_iter().chain((!is_recorded).then(|| table.draft())) {
                    is_left |= exists(observer, &name).await?;
                }
                if is_left {
                    let (node, tag) = (cx.name(node), &table.tag);
                    return Ok(Some(format!("node {node} still has tables or triggers with `{tag}` in their names")));
                }
            }
        }
        Ok(None)
    }
}
