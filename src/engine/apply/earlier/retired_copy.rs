//! Removes the copy of a stopped run that pt-osc or a shadow column had begun, on either side of its swap.

use std::time::Duration;

use crate::cluster::{ClusterError, Session, quote_name, quote_text};
use crate::engine::apply::backfill;
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::binlog;
use crate::engine::apply::sender::toi_statement::ToiStatement;
use crate::engine::apply::step::orphans::wait_for_statements_naming;
use crate::ordering::NodeDdl;
use crate::plan::{HiddenColumn, PlannedStatement, RetiredCopy};
use crate::server_error;
use crate::sql::{SessionSetup, TableName};

/// What a node has of the copy.
pub(crate) struct Leftovers {
    table: TableName,
    /// The triggers that write to the copy, each with its node.
    triggers: Vec<(usize, String)>,
    /// The statement that drops the table or column which is not in use, if that is there.
    drop: Option<String>,
    pub(crate) is_swapped: bool,
}

/// The two names under which a copy can stand beside its table: before the swap, and after it.
enum Beside<'c> {
    Table { new: TableName, old: TableName },
    Column(&'c HiddenColumn),
}

impl Leftovers {
    /// Ends the sessions of pt-osc, waits for the statements of the dead process, and looks at every node.
    pub(crate) async fn find(cx: &mut Context<'_>, copy: &RetiredCopy) -> Result<Self, ClusterError> {
        let tag = cx.run.id().rsplit('-').next().unwrap_or_default().to_owned();
        let (table, beside) = match copy {
            RetiredCopy::ShadowColumn { new_column } => (&new_column.table, Beside::Column(new_column)),
            RetiredCopy::PtOsc { copy: table } => {
                end_sessions(&mut cx.nodes, &tag).await?;
                let stem = String::from_iter(table.table.chars().take(48));
                let [new, old] =
                    ["new", "old"].map(|end| TableName::new(&table.database, format!("_{stem}_{tag}_{end}")));
                (table, Beside::Table { new, old })
            }
        };
        wait_for_statements_naming(&mut cx.nodes, beside.name()).await?;
        let (mut triggers, mut stages) = (Vec::new(), Vec::new());
        for node in 0..cx.nodes.len() {
            let session = cx.nodes.observer(node).await?;
            session.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
            stages.push(beside.is_swapped(session).await?);
            let sql = format!(
                "SELECT trigger_name FROM information_schema.triggers WHERE event_object_schema = {} AND \
                 event_object_table = {} AND LOCATE({}, action_statement) > 0",
                quote_text(&table.database),
                quote_text(&table.table),
                quote_text(&quote_name(beside.name()))
            );
            let names: Vec<String> = session.query(&sql).await?.column()?;
            triggers.extend(names.into_iter().map(|name| (node, name)));
        }
        stages.dedup();
        let [stage] = stages[..] else {
            let text =
                format!("The nodes differ in {table} and its copy `{}`. `schema verify` shows how.", beside.name());
            return Err(ClusterError::Unsupported(text));
        };
        let drop = stage.map(|is_swapped| match &beside {
            Beside::Table { new, old } => {
                format!("DROP TABLE IF EXISTS {}", if is_swapped { old } else { new }.quoted())
            }
            Beside::Column(column) => column.drop.clone(),
        });
        Ok(Self { table: table.clone(), triggers, drop, is_swapped: stage == Some(true) })
    }

    pub(crate) async fn remove(&self, cx: &mut Context<'_>, statement: &PlannedStatement) -> Result<(), ClusterError> {
        // The triggers go first: without what they write to, every write of the application would fail.
        let database = self.table.database.as_str();
        let drops = self.triggers.iter().map(|(node, name)| NodeDdl::drop_trigger(*node, database, name));
        cx.sender().on_each_node(&Vec::from_iter(drops)).await?;
        // Replicas and backups have these triggers too.
        let mut names = Vec::from_iter(self.triggers.iter().map(|(_, name)| (database, name.as_str())));
        names.sort_unstable();
        names.dedup();
        binlog::log_dropped(&mut cx.nodes, cx.gtids, &names).await?;
        if let Some(drop) = &self.drop {
            let setup = SessionSetup::in_database(database).and(&statement.source.setup());
            let writers = std::slice::from_ref(&self.table);
            cx.sender().in_toi(&ToiStatement::own(&setup, drop).after_triggers_on(writers)).await?;
            cx.hint(format!("Removed what the method {} had left beside {}.", statement.method().name(), self.table));
        }
        backfill::forget_mark(cx, statement.index).await
    }
}

impl Beside<'_> {
    /// The name that the triggers and the statements of the copy contain.
    fn name(&self) -> &str {
        match self {
            Self::Table { new, .. } => &new.table,
            Self::Column(column) => &column.hidden,
        }
    }

    /// `None` where the node has nothing beside the table.
    async fn is_swapped(&self, session: &mut Session) -> Result<Option<bool>, ClusterError> {
        let (table, names) = match self {
            Self::Table { new, old } => (new, [&new.table, &old.table]),
            Self::Column(HiddenColumn { table, column, hidden, .. }) => (table, [column, hidden]),
        };
        let [database, name, first, second] =
            [&table.database, &table.table, names[0], names[1]].map(|it| quote_text(it));
        let sql = match self {
            Self::Table { .. } => format!(
                "SELECT table_name = {second} FROM information_schema.tables WHERE table_schema = {database} AND \
                 table_name IN ({first}, {second})"
            ),
            Self::Column(_) => format!(
                "SELECT column_name = {second} FROM information_schema.columns WHERE table_schema = {database} AND \
                 table_name = {name} AND column_name IN ({first}, {second}) ORDER BY ordinal_position"
            ),
        };
        let found: Vec<bool> = session.query(&sql).await?.column()?;
        match (self, &found[..]) {
            (Self::Table { .. }, []) | (Self::Column(_), [false]) => Ok(None),
            (Self::Table { .. }, [is_old]) => Ok(Some(*is_old)),
            (Self::Column(_), [is_hidden_first, _]) => Ok(Some(*is_hidden_first)),
            // Nothing is dropped while it is uncertain which of the two holds the live data.
            _ => Err(ClusterError::Unsupported(format!(
                "On node {}, `{}` and `{}` are not as the run left them. Find out which of them has the rows, and drop the other.",
                session.node(),
                names[0],
                names[1]
            ))),
        }
    }
}

/// A pt-osc can outlive its run. Each of its sessions holds a named lock with the last digits of the run's id.
async fn end_sessions(nodes: &mut Nodes, tag: &str) -> Result<(), ClusterError> {
    let holders = Vec::from_iter((1..=4).map(|number| format!("SELECT IS_USED_LOCK('galera_schema.{tag}.{number}')")));
    for node in 0..nodes.len() {
        let mut wait = nodes.wait_for("the sessions of pt-online-schema-change to end", nodes.patience);
        loop {
            let threads: Vec<Option<u32>> =
                nodes.observer(node).await?.query(&holders.join(" UNION ")).await?.column()?;
            let Some(thread) = threads.into_iter().flatten().next() else { break };
            match nodes.connector.kill_connection(&nodes.all[node], thread).await {
                // A session in the middle of a statement in TOI cannot be killed yet.
                Err(error) if error.code() == Some(server_error::KILL_DENIED_ERROR) => {}
                killed => killed?,
            }
            wait.pause(Duration::from_millis(100)).await.map_err(|why| ClusterError::Unsupported(why.to_string()))?;
        }
    }
    Ok(())
}
