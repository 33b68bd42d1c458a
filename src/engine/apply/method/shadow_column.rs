//! The shadow column method (`NEW-COLUMN`): a hidden column is backfilled beside the old one, then takes its name.
//!
//! The rows are filled first. Then triggers on all nodes keep the two columns in step, also over the swap of their names, so no
//! write is lost on the way. A run that was killed goes on where it was.
//!
//! The order of the two columns shows on each node whether they were swapped.

use crate::cluster::ClusterError;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::{Context, answer_for_error, failed};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::toi_statement::ToiStatement;
use crate::engine::apply::step::guards::{self, guard_triggers, is_among};
use crate::engine::apply::step::orphans::wait_for_statements_naming;
use crate::engine::apply::step::value_proof::{copy_refusal, rows_in_the_way};
use crate::engine::apply::{backfill, trigger_cache};
use crate::plan::{Execution, GUARD_PREFIX, PlannedStatement, RowWork, ShadowColumn, Sweep};
use crate::run::{Answer, Direction, Fault, FaultKind};
use crate::sql::SessionSetup;

/// The interval for polling the process list for statements on the hidden column.
const ROUNDS: usize = 5;

/// How far the shadow column change has come on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// There is no hidden column: it was not added yet, or was dropped.
    Alone,
    /// Before the swap: the hidden column is the new one.
    Beside,
    /// After the swap: the hidden column is the old one.
    Swapped,
}

pub(crate) struct ShadowColumnDriver<'a> {
    statement: &'a PlannedStatement,
    change: &'a ShadowColumn,
    /// The session setup (`USE`, `SET`) that is sent before each statement.
    before: SessionSetup,
}

impl<'a> ShadowColumnDriver<'a> {
    /// The driver for the current pass; `None` if the pass uses no shadow column.
    pub(super) fn of(pass: CurrentPass<'a>) -> Option<Self> {
        let (statement, (_, _, before)) = (pass.statement(0)?, pass.sql_to_send(0, Direction::Forward)?);
        Some(Self { statement, change: statement.shadow_column()?, before })
    }

    /// Adds the shadow column and its triggers, and backfills it until every row is up to date.
    pub(super) async fn fill(&self, cx: &mut Context<'_>) -> Answer {
        // Safe to repeat: the schema shows which steps are done, and a progress mark shows how far the backfill is.
        self.try_fill(cx).await.unwrap_or_else(answer_for_error)
    }

    async fn try_fill(&self, cx: &mut Context<'_>) -> Result<Answer, ClusterError> {
        let &Self { statement, change, ref before } = self;
        if stages(&mut cx.nodes, change).await?.iter().all(|stage| *stage == Stage::Alone) {
            if let Some(trigger) = user_trigger(&mut cx.nodes, change).await? {
                let text =
                    format!("The trigger `{trigger}` of {} would run for each row of the backfill.", change.table);
                return Ok(Answer::Failed(Fault::new(FaultKind::Refused, text)));
            }
            if let Some(text) = rows_in_the_way(&cx.nodes, before, &change.irregular).await? {
                return Ok(Answer::Failed(copy_refusal(&text)));
            }
            backfill::forget_mark(cx, statement.index).await?;
            let add = ToiStatement::of_pass(cx.pass, before, &change.add);
            match add.answer(cx.sender().in_toi(&add).await) {
                Answer::Done => {}
                other => return Ok(other),
            }
        }
        if stages(&mut cx.nodes, change).await?.iter().any(|stage| *stage != Stage::Beside) {
            return Ok(Answer::Failed(nodes_disagree_fault(change)));
        }
        // Backfill before the triggers exist: a value that does not fit then fails the run, and no client's write.
        let execution = Execution::Rows { rows: Box::new(RowWork::in_chunks(statement.index, change.parts.clone())) };
        backfill::backfill_shadow_column(
            cx,
            &PlannedStatement { execute: change.fill.clone(), execution, ..statement.clone() },
        )
        .await?;
        cx.run.reporter.recorder.end_backfill();
        let again = Sweep {
            statement: statement.index,
            all: Vec::new(),
            sql: change.fill.clone(),
            parts: Some(change.parts.clone()),
        };
        // Catch up with client writes. The triggers are created once few rows are left.
        backfill::sweep_until_caught_up(cx, &again, statement).await?;
        guards::add_missing(cx, &change.triggers, before).await?;
        trigger_cache::reload(cx, &change.table).await;
        for _ in 0..ROUNDS {
            // Wait until this node has applied what other nodes wrote before they had the triggers.
            cx.nodes.writer_observer().await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
            if backfill::sweep_until_caught_up(cx, &again, statement).await? == 0 {
                // Zero changed rows is no proof: an UPDATE that stores the same wrong value again changes none either.
                let found = rows_in_the_way(&cx.nodes, before, change.irregular.iter().chain(&change.proof)).await?;
                return Ok(found.map_or(Answer::Done, |text| Answer::Failed(failed(text))));
            }
        }
        let text = format!(
            "Rows of {} change without the triggers that keep `{}` up to date. Replication from another cluster or server does so.",
            change.table, change.hidden
        );
        Ok(Answer::Failed(failed(text)))
    }

    /// Swaps the names of the shadow column and the old column on all nodes.
    pub(super) async fn swap(&self, cx: &mut Context<'_>) -> Answer {
        let &Self { change, ref before, .. } = self;
        let stages = match stages(&mut cx.nodes, change).await {
            Ok(stages) => stages,
            Err(error) => return answer_for_error(error),
        };
        if stages.iter().all(|stage| *stage == Stage::Swapped) {
            return Answer::Done;
        }
        match trigger_counts(&mut cx.nodes, change).await {
            Ok(on)
                if on.iter().all(|count| *count == change.triggers.len())
                    && stages.iter().all(|it| *it == Stage::Beside) => {}
            Ok(_) => return Answer::Failed(nodes_disagree_fault(change)),
            Err(error) => return answer_for_error(error),
        }
        let swap = ToiStatement::of_pass(cx.pass, before, &change.swap).decisive();
        swap.answer(cx.sender().in_toi(&swap).await)
    }

    /// Whether the columns were swapped on a node, and the old one is not yet dropped.
    pub(super) async fn is_swapped(&self, nodes: &mut Nodes, node: usize) -> Result<bool, ClusterError> {
        Ok(stage(nodes, node, self.change).await? == Stage::Swapped)
    }

    /// Names a node that still has the hidden column or its triggers; `None` if no node has.
    pub(super) async fn describe_leftovers(&self, nodes: &mut Nodes) -> Result<Option<String>, ClusterError> {
        let change = self.change;
        let (stages, triggers) = (stages(nodes, change).await?, trigger_counts(nodes, change).await?);
        let node = (0..stages.len()).find(|node| stages[*node] != Stage::Alone || triggers[*node] > 0);
        Ok(node.map(|node| {
            format!(
                "node {} still has triggers `{GUARD_PREFIX}..` of {}, or the column `{}` that they write to",
                nodes.name(node),
                change.table,
                change.hidden
            )
        }))
    }

    /// Drops the triggers and the hidden column, which is the old column after the swap and the unused new one before it.
    pub(super) async fn tidy(&self, cx: &mut Context<'_>) -> Answer {
        self.try_tidy(cx).await.unwrap_or_else(answer_for_error)
    }

    async fn try_tidy(&self, cx: &mut Context<'_>) -> Result<Answer, ClusterError> {
        let &Self { statement, change, ref before } = self;
        for _ in 0..ROUNDS {
            // An abandoned statement of this or an earlier run may still add the column or a trigger.
            wait_for_statements_naming(&mut cx.nodes, &change.hidden).await?;
            let stages = stages(&mut cx.nodes, change).await?;
            let is_there = |stage: Stage| stages.contains(&stage);
            if is_there(Stage::Swapped) && (is_there(Stage::Beside) || is_there(Stage::Alone)) {
                return Ok(Answer::Failed(nodes_disagree_fault(change)));
            }
            let triggers = trigger_counts(&mut cx.nodes, change).await?;
            if stages.iter().all(|stage| *stage == Stage::Alone) && triggers.iter().all(|count| *count == 0) {
                backfill::forget_mark(cx, statement.index).await?;
                return Ok(Answer::Done);
            }
            // Drop the triggers first: without the column that they write to, every write of the application would fail.
            guards::remove(cx, 0..cx.nodes.len(), change.triggers.iter()).await?;
            let drop = ToiStatement::of_pass(cx.pass, before, &change.drop);
            match drop.answer(cx.sender().in_toi(&drop).await) {
                Answer::Done => {}
                other => return Ok(other),
            }
        }
        Ok(Answer::Failed(nodes_disagree_fault(change)))
    }
}

pub(crate) async fn stages(nodes: &mut Nodes, change: &ShadowColumn) -> Result<Vec<Stage>, ClusterError> {
    let mut stages = Vec::new();
    for node in 0..nodes.len() {
        stages.push(stage(nodes, node, change).await?);
    }
    Ok(stages)
}

async fn stage(nodes: &mut Nodes, node: usize, change: &ShadowColumn) -> Result<Stage, ClusterError> {
    const COLUMN_POSITIONS_QUERY: &str = "SELECT column_name, ordinal_position FROM information_schema.columns WHERE table_schema = ? AND table_name = ? \
                          AND column_name IN (?, ?)";
    let names = (&change.table.database, &change.table.table, &change.column, &change.hidden);
    let rows = nodes.observer(node).await?.query_with(COLUMN_POSITIONS_QUERY, names).await?;
    let (mut shown, mut hidden) = (None, None);
    for row in rows.iter() {
        let place = if row.get::<String>(0)? == change.hidden { &mut hidden } else { &mut shown };
        *place = Some(row.get::<u64>(1)?);
    }
    Ok(match (shown, hidden) {
        (_, None) => Stage::Alone,
        (Some(shown), Some(hidden)) if hidden < shown => Stage::Swapped,
        _ => Stage::Beside,
    })
}

/// The name of a user's trigger on the table, if there is one. This program's triggers do not count.
async fn user_trigger(nodes: &mut Nodes, change: &ShadowColumn) -> Result<Option<String>, ClusterError> {
    const TRIGGERS: &str = "SELECT trigger_name FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ? \
                            AND LEFT(trigger_name, CHAR_LENGTH(?)) <> ? LIMIT 1";
    let names = (&change.table.database, &change.table.table, GUARD_PREFIX, GUARD_PREFIX);
    nodes.writer_observer().await?.query_with(TRIGGERS, names).await?.scalar()
}

/// How many of the shadow column's triggers each node has.
async fn trigger_counts(nodes: &mut Nodes, change: &ShadowColumn) -> Result<Vec<usize>, ClusterError> {
    let mut counts = Vec::new();
    for node in 0..nodes.len() {
        let there = guard_triggers(nodes.observer(node).await?).await?;
        counts.push(change.triggers.iter().filter(|trigger| is_among(&there, trigger)).count());
    }
    Ok(counts)
}

/// The fault for nodes that disagree on the hidden column or its triggers, or on which somebody else has changed them.
fn nodes_disagree_fault(change: &ShadowColumn) -> Fault {
    let text = format!(
        "The nodes do not all have `{}` of {} and its triggers as the run left them. Check each node with SHOW CREATE TABLE: the column that \
         is called `{}` holds the rows' values.",
        change.hidden, change.table, change.column
    );
    Fault::new(FaultKind::Unknown, text)
}
