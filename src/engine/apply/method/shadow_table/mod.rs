//! Runs the shadow table method (`SHADOW-TABLE`); docs/shadow-table.md has its steps.
//!
//! Every step leaves the tables in a state in which clients can go on writing, with triggers and foreign keys in force. Each
//! step also finds out from the servers what is left of it, so a run that was killed repeats it.

mod backfill;
mod foreign_keys;
mod handover;
pub(crate) mod keep_old;
mod swap;
mod triggers;

use super::toi;
use crate::cluster::ClusterError;
use crate::engine::apply::context::{Context, answer};
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::shadow_table::kept::exists;
use crate::plan::facts::TableName;
use crate::plan::{PlannedStatement, ShadowTable};
use crate::run::{Answer, Direction, Fault};

/// The error of a shadow table step: the answer, other than `Done`, to return to the state machine.
struct Halt(Answer);

impl From<ClusterError> for Halt {
    fn from(error: ClusterError) -> Self {
        Self(answer(error))
    }
}

impl From<Fault> for Halt {
    fn from(fault: Fault) -> Self {
        Self(Answer::Failed(fault))
    }
}

/// Turns any answer but `Done` into an error, for use with `?`.
fn done(answer: Answer) -> Result<(), Halt> {
    if answer == Answer::Done { Ok(()) } else { Err(Halt(answer)) }
}

fn answered(outcome: Result<(), Halt>) -> Answer {
    outcome.map_or_else(|halt| halt.0, |()| Answer::Done)
}

/// The driver of the shadow table method, for the statements of one swap.
pub(crate) struct ShadowTableDriver<'a> {
    /// The first statement of the swap.
    statement: &'a PlannedStatement,
    /// The tables that one RENAME swaps, with foreign key parents before their children.
    tables: &'a [ShadowTable],
    /// The session setup (`USE`, `SET`) of the migration.
    before: String,
}

impl<'a> ShadowTableDriver<'a> {
    /// The driver for the current pass; `None` if the pass uses no shadow table.
    pub(super) fn of(cx: &Context<'a>) -> Option<Self> {
        let statement = cx.statement(0).filter(|statement| !statement.shadow_tables().is_empty())?;
        let before = cx.text(0, Direction::Forward).map(|(_, _, before)| before).unwrap_or_default();
        Some(Self { statement, tables: statement.shadow_tables(), before })
    }

    /// Makes the shadow tables, starts their mirrors, backfills them, and proves that they hold the rows of their tables.
    pub(super) async fn fill(&self, cx: &mut Context<'_>) -> Answer {
        match self.is_swap_back() {
            true => answered(Box::pin(self.link_kept_tables(cx)).await),
            false => answered(Box::pin(self.fill_all(cx)).await),
        }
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
        Ok(self.read_handover(cx).await?.is_some_and(|handover| handover.swapped))
    }

    /// Names a node that still has temporary tables or triggers of this change; `None` if no node has.
    pub(super) async fn left(&self, cx: &mut Context<'_>) -> Result<Option<String>, ClusterError> {
        // After a revert, `draft()` may be the replaced table that waits for `schema purge`. That is no leftover.
        let is_recorded = self.kept_swap(cx).await?.is_some();
        for table in self.tables {
            for node in 0..cx.nodes.len() {
                let observer = cx.observer(node).await?;
                let mut is_left = triggers::temporary(observer, table).await? > 0;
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

    /// Runs helper DDL in TOI without start and finish events. `before` is session setup (`; USE ..; SET ..`), or empty.
    async fn send(&self, cx: &mut Context<'_>, sql: String, before: &str) -> Result<(), Halt> {
        done(toi::send_quietly(cx, self.statement.index, sql, before).await)
    }

    /// Drops those of the tables that any node has.
    async fn drop_tables(&self, cx: &mut Context<'_>, tables: impl Iterator<Item = TableName>) -> Result<(), Halt> {
        for table in tables {
            if on_nodes(&mut cx.nodes, &table).await? > 0 {
                self.send(cx, format!("DROP TABLE IF EXISTS {}", table.quoted()), "").await?;
            }
        }
        Ok(())
    }

    /// The migration's session setup, followed by the settings under which the rows of `table` are copied.
    fn setup(&self, table: &ShadowTable) -> String {
        format!("{}; {}", self.before, table.rows.settings)
    }
}

/// How many nodes have a table.
async fn on_nodes(nodes: &mut Nodes, table: &TableName) -> Result<usize, ClusterError> {
    let mut count = 0;
    for node in 0..nodes.len() {
        count += usize::from(exists(nodes.observer(node).await?, table).await?);
    }
    Ok(count)
}

/// The statement that renames the first table of each pair to the second.
fn rename(pairs: &[(TableName, TableName)]) -> String {
    let clauses: Vec<String> = pairs.iter().map(|(from, to)| format!("{} TO {}", from.quoted(), to.quoted())).collect();
    format!("RENAME TABLE {}", clauses.join(", "))
}
