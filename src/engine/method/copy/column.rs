//! A column is filled beside the old one, and takes its name.
//!
//! The rows are filled first. Then triggers on all nodes keep the two columns in step, also over the swap of their names, so no write is lost
//! on the way. A run that was killed goes on where it was.

use tokio::time::sleep;

use super::{LOOK, no_plan};
use crate::cluster::ClusterError;
use crate::engine::executor::{Executor, failed};
use crate::engine::guards::{answer, is_among, triggers};
use crate::engine::nodes::Nodes;
use crate::plan::{Again, ColumnChange, GUARD_PREFIX, PlannedStatement, RowWork};
use crate::run::{Answer, Direction, Fault, FaultKind};

/// How often rows may be found that are not in step, or something that was removed, before something is taken to be wrong.
const ROUNDS: usize = 5;

/// How far a node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stand {
    /// There is no hidden column: it is not there yet, or has gone.
    Alone,
    /// The hidden column is the new one.
    Beside,
    /// The hidden column is the old one.
    Swapped,
}

/// What a statement needs: itself, what is to be done, and what goes before each text.
struct Work {
    statement: PlannedStatement,
    change: ColumnChange,
    before: String,
}

impl Executor<'_> {
    /// Whether the pass changes a column so.
    pub(super) fn has_new_column(&self, pass: usize) -> bool {
        self.statement(pass, 0).is_some_and(|statement| statement.new_column.is_some())
    }

    fn work(&self, pass: usize) -> Option<Work> {
        let statement = self.statement(pass, 0)?.clone();
        let (_, _, before) = self.text(pass, 0, Direction::Forward)?;
        Some(Work { change: statement.new_column.clone()?, statement, before })
    }

    /// Adds the column, and fills it until every row is in step.
    pub(super) async fn fill_column(&mut self, pass: usize) -> Answer {
        let Some(work) = self.work(pass) else { return Answer::Failed(no_plan()) };
        // What was done shows, and a mark says how far the rows are.
        self.try_fill(&work).await.unwrap_or_else(answer)
    }

    async fn try_fill(&mut self, work: &Work) -> Result<Answer, ClusterError> {
        let Work { statement, change, before } = work;
        if stands(&mut self.nodes, change).await?.iter().all(|stand| *stand == Stand::Alone) {
            if let Some(trigger) = own_trigger(&mut self.nodes, change).await? {
                let text =
                    format!("The trigger `{trigger}` of {} would run for each row that is filled.", change.table);
                return Ok(Answer::Failed(Fault::new(FaultKind::Refused, text)));
            }
            self.forget_mark(statement.index).await?;
            match self.deliver(statement.index, change.add.clone(), before, None, false).await {
                Answer::Done => {}
                other => return Ok(other),
            }
        }
        if stands(&mut self.nodes, change).await?.iter().any(|stand| *stand != Stand::Beside) {
            return Ok(Answer::Failed(apart(change)));
        }
        // A value that does not fit ends the run here, before any client is refused one.
        let rows = RowWork::in_parts(statement.index, change.parts.clone());
        self.in_parts(&PlannedStatement { execute: change.fill.clone(), rows: Some(rows), ..statement.clone() })
            .await?;
        let again = Again {
            statement: statement.index,
            all: Vec::new(),
            sql: change.fill.clone(),
            parts: Some(change.parts.clone()),
        };
        // What clients have written meanwhile. The triggers come when that is not much.
        self.until_few(&again, statement).await?;
        for node in 0..self.nodes.len() {
            self.add_missing(node, &change.triggers, before).await?;
        }
        for _ in 0..ROUNDS {
            // What other nodes have written without the triggers is here then.
            self.observer(0).await?.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
            if self.until_few(&again, statement).await? == 0 {
                return Ok(Answer::Done);
            }
        }
        let text = format!(
            "Rows of {} change without the triggers that keep `{}` up to date. Replication from another cluster or server does so.",
            change.table, change.hidden
        );
        Ok(Answer::Failed(failed(text)))
    }

    /// Gives the new column the name of the old one, everywhere.
    pub(super) async fn swap_column(&mut self, pass: usize) -> Answer {
        let Some(Work { statement, change, before }) = self.work(pass) else { return Answer::Failed(no_plan()) };
        let stands = match stands(&mut self.nodes, &change).await {
            Ok(stands) => stands,
            Err(error) => return answer(error),
        };
        if stands.iter().all(|stand| *stand == Stand::Swapped) {
            return Answer::Done;
        }
        match triggers_on(&mut self.nodes, &change).await {
            Ok(on)
                if on.iter().all(|count| *count == change.triggers.len())
                    && stands.iter().all(|it| *it == Stand::Beside) => {}
            Ok(_) => return Answer::Failed(apart(&change)),
            Err(error) => return answer(error),
        }
        self.send(statement.index, change.swap, &before, None).await
    }

    /// Whether a node has the new column under the old name, and still the old one.
    pub(super) async fn column_swapped(&mut self, pass: usize, node: usize) -> Result<bool, ClusterError> {
        let Some(work) = self.work(pass) else { return Ok(false) };
        Ok(stand(&mut self.nodes, node, &work.change).await? == Stand::Swapped)
    }

    /// What is left of the change, in words; `None` when nothing is.
    pub(super) async fn column_left(&mut self, pass: usize) -> Result<Option<String>, ClusterError> {
        let Some(Work { change, .. }) = self.work(pass) else { return Ok(None) };
        let (stands, triggers) =
            (stands(&mut self.nodes, &change).await?, triggers_on(&mut self.nodes, &change).await?);
        let node = (0..stands.len()).find(|node| stands[*node] != Stand::Alone || triggers[*node] > 0);
        Ok(node.map(|node| {
            format!(
                "node {} still has triggers `{GUARD_PREFIX}..` of {}, or the column `{}` that they write to",
                self.name(node),
                change.table,
                change.hidden
            )
        }))
    }

    /// Removes the triggers, and the column that is no longer needed.
    pub(super) async fn tidy_column(&mut self, pass: usize) -> Answer {
        let Some(work) = self.work(pass) else { return Answer::Failed(no_plan()) };
        self.try_tidy_column(&work).await.unwrap_or_else(answer)
    }

    async fn try_tidy_column(&mut self, work: &Work) -> Result<Answer, ClusterError> {
        let Work { statement, change, before } = work;
        for _ in 0..ROUNDS {
            // One that this run, or the one before it, no longer listens to may still add something.
            outlive_statements(&mut self.nodes, change).await?;
            let stands = stands(&mut self.nodes, change).await?;
            let is_there = |stand: Stand| stands.contains(&stand);
            if is_there(Stand::Swapped) && (is_there(Stand::Beside) || is_there(Stand::Alone)) {
                return Ok(Answer::Failed(apart(change)));
            }
            let triggers = triggers_on(&mut self.nodes, change).await?;
            if stands.iter().all(|stand| *stand == Stand::Alone) && triggers.iter().all(|count| *count == 0) {
                self.forget_mark(statement.index).await?;
                return Ok(Answer::Done);
            }
            // They go first: without the column that they write to, every write of the application would fail.
            for node in 0..self.nodes.len() {
                self.remove(node, change.triggers.iter()).await?;
            }
            match self.deliver(statement.index, change.drop.clone(), before, None, false).await {
                Answer::Done => {}
                other => return Ok(other),
            }
        }
        Ok(Answer::Failed(apart(change)))
    }
}

/// How far each node is.
async fn stands(nodes: &mut Nodes, change: &ColumnChange) -> Result<Vec<Stand>, ClusterError> {
    let mut stands = Vec::new();
    for node in 0..nodes.len() {
        stands.push(stand(nodes, node, change).await?);
    }
    Ok(stands)
}

async fn stand(nodes: &mut Nodes, node: usize, change: &ColumnChange) -> Result<Stand, ClusterError> {
    const PLACES: &str = "SELECT column_name, ordinal_position FROM information_schema.columns WHERE table_schema = ? AND table_name = ? \
                          AND column_name IN (?, ?)";
    let names = (&change.table.database, &change.table.table, &change.column, &change.hidden);
    let rows = nodes.observer(node).await?.query_with(PLACES, names).await?;
    let (mut shown, mut hidden) = (None, None);
    for row in rows.iter() {
        let place = if row.get::<String>(0)? == change.hidden { &mut hidden } else { &mut shown };
        *place = Some(row.get::<u64>(1)?);
    }
    Ok(match (shown, hidden) {
        (_, None) => Stand::Alone,
        (Some(shown), Some(hidden)) if hidden < shown => Stand::Swapped,
        _ => Stand::Beside,
    })
}

/// A trigger of the table that somebody else has made.
async fn own_trigger(nodes: &mut Nodes, change: &ColumnChange) -> Result<Option<String>, ClusterError> {
    const TRIGGERS: &str = "SELECT trigger_name FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ? \
                            AND LEFT(trigger_name, CHAR_LENGTH(?)) <> ? LIMIT 1";
    let names = (&change.table.database, &change.table.table, GUARD_PREFIX, GUARD_PREFIX);
    nodes.observer(0).await?.query_with(TRIGGERS, names).await?.scalar()
}

/// How many of the triggers each node has.
async fn triggers_on(nodes: &mut Nodes, change: &ColumnChange) -> Result<Vec<usize>, ClusterError> {
    let mut counts = Vec::new();
    for node in 0..nodes.len() {
        let there = triggers(nodes.observer(node).await?).await?;
        counts.push(change.triggers.iter().filter(|trigger| is_among(&there, trigger)).count());
    }
    Ok(counts)
}

/// Waits until no statement about the hidden column is at work on any node.
async fn outlive_statements(nodes: &mut Nodes, change: &ColumnChange) -> Result<(), ClusterError> {
    const AT_WORK: &str =
        "SELECT 1 FROM information_schema.processlist WHERE LOCATE(?, info) > 0 AND id <> CONNECTION_ID() LIMIT 1";
    for node in 0..nodes.len() {
        while !nodes.observer(node).await?.query_with(AT_WORK, (&change.hidden,)).await?.is_empty() {
            sleep(LOOK).await;
        }
    }
    Ok(())
}

/// The nodes are not alike, or somebody has meddled.
fn apart(change: &ColumnChange) -> Fault {
    let text = format!(
        "The nodes do not all have `{}` of {} and its triggers as the run left them. Check each node with SHOW CREATE TABLE: the column that \
         is called `{}` holds the rows' values.",
        change.hidden, change.table, change.column
    );
    Fault::new(FaultKind::Unknown, text)
}
