//! Runs the shadow table method (`SHADOW-TABLE`): the DDL of a [`Sequence`], and between its steps the rows, the waits
//! and the journal.
//!
//! The plan first runs all this DDL on empty copies, where it can rehearse. If a step fails there, the method is ruled out.
//!
//! If a mirrored write meets a chunk on another node, Galera's certification lets only one of them commit. The RENAME that starts
//! a mirror also names the table itself, so that certification refuses transactions which wrote to it earlier. Of tables that
//! change together, the parent is copied first.
//!
//! Non-unique indexes are not left to a roll where `tmpdir` is seen to have less room than the table takes, or a replica would
//! need longer for the build than `drain_timeout` or `max_replica_lag`. Rows are compared by key ranges, each in a short
//! snapshot. A range that lacks rows is copied again. In a copy without a key, each UPDATE of a row reads those that share its
//! value in the index.
//!
//! The shadow table gets the histograms of unchanged columns. After the swap, foreign keys get their names back, and triggers
//! their text, definer, settings and order; only `IF NOT EXISTS` is left out. A foreign key's implicit index becomes an ordinary
//! one, because the server would otherwise rebuild it in TOI when the key gets its name back. A promoted replica has the table's
//! own triggers at each stage of a swap.
//!
//! The table's definition is recorded before the copy, and its triggers and children when the swap begins. They are compared with
//! that record just before the RENAME, and at the end. The old table's presence shows whether the swap has happened.
//!
//! InnoDB follows foreign keys in the order of their names. The temporary names keep that order, except among names of over 55
//! characters that share their first 47. Around the start of the mirror and the swap, a trigger briefly names a table that is not
//! there, which causes error 1100 under LOCK TABLES.
//!
//! The mirror of a kept old table counts each write that it cannot store exactly in a table `…_unfit`. The swap back renames that
//! table first, so that such a write fails from then on, and then finds it empty. The journal's `kept_swap` has the record. A
//! TRUNCATE or a restore shows in the table's InnoDB id.
//!
//! # The draft
//!
//! Only CREATE TABLE .. LIKE copies a definition exactly. In TOI it has a certification key for the live table, and
//! `wsrep_mode=REQUIRED_PRIMARY_KEY` rejects it. So each node runs it by itself. With a binary log and without that mode it stays
//! in TOI: a replica with parallel threads could otherwise meet the draft's ALTER TABLE first. There it fails only writes that
//! commit in that moment.
//!
//! # Rows that fire no trigger
//!
//! Rows that come by asynchronous replication, or from a replayed binary log, fire no trigger. `schema` notices them by
//! `gtid_slave_pos`, by the servers' counts of START SLAVE and BINLOG, and by a new cluster UUID:
//!
//! | then | what happens |
//! |---|---|
//! | before a swap | the rows are compared again, and those that differ are copied again. The whole copy begins again if the table has no unique key, if its key sorts otherwise after the change, or if a copied table refers to it |
//! | while a node still replicates | there is no swap: exit 6 |
//! | `schema revert` with a kept old table | it copies the rows instead of swapping back |
//!
//! These signs are on the node that got the rows. If that node has left the cluster since, `schema purge` the old table before
//! you revert.

mod backfill;
mod clean_up;
mod cut_over;
pub(crate) mod journal;
pub(crate) mod keep_old;
mod proof;
mod scan;
mod site;
mod stale_rows;
mod statistics;
mod steps;
pub(crate) mod table_watch;

use std::time::Duration;

use tokio::time::Instant;

use self::journal::HANDOVER;
use super::context::{Context, answer_for_error, failed_by};
use super::step::members;
use crate::cluster::ClusterError;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::nodes::Nodes;
use crate::engine::shadow_table::old_tables::exists;
use crate::engine::shadow_table::own_triggers::temporary_trigger_names;
use crate::engine::shadow_table::preflight::why_cannot_carry_over;
use crate::engine::shadow_table::sequence::{Halt, Sequence};
use crate::plan::{PlannedStatement, ShadowTable};
use crate::run::{Answer, Direction, Fault};

/// The pause before a step is repeated. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// Turns any answer but `Done` into an error, for use with `?`.
fn require_done(answer: Answer) -> Result<(), Halt> {
    if answer == Answer::Done { Ok(()) } else { Err(Halt::Answer(answer)) }
}

fn answer_of_outcome(outcome: Result<(), Halt>) -> Answer {
    match outcome {
        Ok(()) => Answer::Done,
        Err(Halt::Error(error)) => answer_for_error(error),
        Err(Halt::Answer(answer)) => answer,
    }
}

/// Runs a step, and repeats it after a transient error, until the pauses add up to the run's patience.
async fn retry_on_transient_error<'a>(
    cx: &mut Context<'a>,
    step: impl AsyncFn(&mut Context<'a>) -> Result<(), Halt>,
) -> Answer {
    let mut pause = FIRST_PAUSE;
    loop {
        let began = Instant::now();
        let answer = answer_of_outcome(Box::pin(step(cx)).await);
        // An error after so much work is a new one.
        if began.elapsed() > 10 * cx.nodes.patience {
            pause = FIRST_PAUSE;
        }
        // Clients cannot write while a fence is up.
        let may_wait = pause < cx.nodes.patience && !cx.watcher.fence.is_up();
        match answer {
            // A survey waits for nodes that come and go.
            Answer::Failed(fault)
                if fault.is_passing && may_wait && members::describe_membership_change(cx).await.is_none() =>
            {
                cx.run.reporter.report_waiting(&format!("The step is repeated. {}", fault.text));
            }
            answer => return answer,
        }
        cx.nodes.wait_for("the error to pass", pause).sit_out().await;
        pause *= 2;
    }
}

/// What the error of a chunk means for the copy.
fn halt_for_chunk_error(table: &ShadowTable, error: ClusterError) -> Halt {
    if !error.is_about_row() {
        return error.into();
    }
    let text = format!("A row of {} could not be copied, and the table is as it was: {error}", table.table);
    Fault { spoils_copy: true, ..failed_by(&error, text) }.into()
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
    pub(super) fn of(pass: CurrentPass<'a>) -> Option<Self> {
        let statement = pass.statement(0).filter(|statement| !statement.shadow_tables().is_empty())?;
        let migration_setup = pass.sql_to_send(0, Direction::Forward).map(|(_, _, setup)| setup).unwrap_or_default();
        let tables = statement.shadow_tables();
        let sequence = Sequence { tables, migration_setup, definer: pass.plan.policy.definer.as_deref() };
        Some(Self { statement, tables, sequence })
    }

    /// Makes the shadow tables, starts their mirrors, backfills them, and proves that they hold the rows of their tables.
    pub(super) async fn fill(&self, cx: &mut Context<'_>) -> Answer {
        retry_on_transient_error(cx, async |cx| self.fill_all(cx).await).await
    }

    /// Proves again each table that was truncated or rebuilt since its proof.
    pub(super) async fn renew_proof(&self, cx: &mut Context<'_>) -> Answer {
        retry_on_transient_error(cx, async |cx| {
            self.check_mirrors(cx).await?;
            for table in self.tables {
                match table.is_swap_back() {
                    true => self.compare_kept(cx, table).await?,
                    false => self.prove(cx, table).await?,
                }
            }
            Ok(())
        })
        .await
    }

    /// Moves triggers and incoming foreign keys to the shadow tables, then swaps these in with one RENAME TABLE.
    pub(super) async fn swap(&self, cx: &mut Context<'_>) -> Answer {
        retry_on_transient_error(cx, async |cx| self.cut_over(cx).await).await
    }

    /// After the swap, gives triggers and foreign keys their names back and drops the old tables. Before it, undoes everything.
    pub(super) async fn clean_up_or_undo(&self, cx: &mut Context<'_>) -> Answer {
        retry_on_transient_error(cx, async |cx| self.finish_or_undo(cx).await).await
    }

    /// Whether the tables were swapped on a node, and the clean-up has not ended.
    pub(super) async fn is_swapped(&self, cx: &mut Context<'_>, node: usize) -> Result<bool, ClusterError> {
        if exists(cx.nodes.observer(node).await?, &self.tables[0].swap_evidence_table()).await? {
            return Ok(true);
        }
        Ok(HANDOVER.read(cx).await?.is_some_and(|handover| handover.swapped))
    }

    /// A sentence on why the triggers or children cannot be carried over now, or the mirror would fail.
    async fn objection(&self, nodes: &mut Nodes) -> Result<Option<String>, ClusterError> {
        let observer = nodes.writer_observer().await?;
        let definer = self.sequence.definer.unwrap_or(observer.account()).to_owned();
        why_cannot_carry_over(observer, self.tables, Some(&definer)).await
    }

    /// Names a temporary table, trigger or foreign key of this change, or a trigger that it has lost. `None` if there is none.
    pub(super) async fn describe_leftover(&self, cx: &mut Context<'_>) -> Result<Option<String>, ClusterError> {
        // After a swap back, the name of the draft may be that of `awaiting_purge()`. That is no leftover.
        let is_recorded = self.revertible_swap(&mut cx.nodes, &cx.run).await?.is_some();
        for table in self.tables {
            for node in 0..cx.nodes.len() {
                let observer = cx.nodes.observer(node).await?;
                let mut is_left = !temporary_trigger_names(observer, table, &table.table).await?.is_empty();
                for name in [table.shadow(), table.swap_evidence_table()]
                    .into_iter()
                    .chain(table.claims())
                    .chain((!is_recorded).then(|| table.draft()))
                {
                    is_left |= exists(observer, &name).await?;
                }
                if is_left {
                    let (node, tag) = (cx.nodes.name(node), &table.tag);
                    return Ok(Some(format!(
                        "node {node} still has tables or triggers with `{tag}` in their names. They may hold the table's own \
                         triggers and foreign keys, so let `schema resume` or `schema abort` remove them"
                    )));
                }
            }
        }
        let handover = HANDOVER.read(cx).await?;
        self.sequence.find_misplaced_object(cx, handover.as_ref()).await
    }
}
