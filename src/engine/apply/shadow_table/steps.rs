//! Follows the plan's list of steps for shadow tables.

use super::{ShadowTableDriver, answer_of_outcome, statistics};
use crate::engine::apply::context::Context;
use crate::engine::apply::step::old_snapshots;
use crate::engine::shadow_table::sequence::Halt;
use crate::plan::{CopyStage, CopyStep, ShadowTable};
use crate::run::{Answer, Fault};

impl ShadowTableDriver<'_> {
    /// Takes the steps of a stage. `mirrored` are the tables whose mirrors an earlier attempt has started.
    pub(super) async fn run_stage(
        &self,
        cx: &mut Context<'_>,
        stage: CopyStage,
        mirrored: &[ShadowTable],
    ) -> Result<(), Halt> {
        for step in CopyStep::all(self.tables).into_iter().filter(|step| step.stage() == stage) {
            match step {
                CopyStep::Begin if !mirrored.is_empty() => {}
                CopyStep::Begin => self.begin(cx).await.map_err(mark_copy_spoiled)?,
                CopyStep::Mirror(table) if mirrored.contains(table) => {}
                CopyStep::Mirror(table) => match self.start_mirror(cx, table).await {
                    Err(halt) if *table == self.tables[0] => return Err(mark_copy_spoiled(halt)),
                    started => started?,
                },
                CopyStep::Backfill(table) => self.backfill(cx, table).await?,
                CopyStep::LinkToItself(table, link) => self.link_to_itself(cx, table, link).await?,
                CopyStep::Prove(table) if table.is_swap_back() => self.compare_kept(cx, table).await?,
                CopyStep::Prove(table) => {
                    old_snapshots::note(&cx.nodes, cx.pass, &mut cx.copy).await?;
                    self.prove(cx, table).await?;
                }
                // The state machine gives each node a turn for these.
                CopyStep::BuildIndexes(..) => {}
                CopyStep::LinkKept => self.sequence.link_shadows(cx).await?,
                CopyStep::ProveKept => self.prove_old_tables(cx).await?,
                CopyStep::CarryCounter(table) => self.sequence.raise_counter(cx, table).await?,
                CopyStep::CarryStatistics(table) => statistics::carry_over(cx, table).await?,
            }
        }
        Ok(())
    }
}

/// Makes a failure clean up after itself, because no row has been copied yet.
fn mark_copy_spoiled(halt: Halt) -> Halt {
    match answer_of_outcome(Err(halt)) {
        Answer::Failed(fault) => Fault { spoils_copy: true, ..fault }.into(),
        other => Halt::Answer(other),
    }
}
