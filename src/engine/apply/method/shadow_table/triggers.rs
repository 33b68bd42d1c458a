//! The mirror triggers, and the way of a table's own triggers to the new table.
//!
//! A trigger goes with its table through a RENAME, and a database cannot hold two triggers of one name. So the new table first gets
//! a stand-in for each trigger. Whether a trigger fires is tied to whether the old table's name exists, because that changes for
//! all nodes at once:
//!
//! | from            | the old table's name | what fires                                       |
//! |-----------------|----------------------|--------------------------------------------------|
//! | the start       | is free              | the trigger, on the original table               |
//! | the swap        | exists               | its stand-in, on the new table                   |
//! | the drop of it  | is free              | the trigger under its own name, on the new table |
//!
//! An original table that is kept goes on getting writes after the swap, so its triggers are tied to that name too.

use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::apply::context::Context;
use crate::engine::apply::door::local::{on_node, table_of};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::binlog;
use crate::engine::apply::step::triggers::drop_trigger;
use crate::engine::runtime::shadow_table::own_triggers::{self, EMPTIED, OwnTrigger, Source, listed};
use crate::plan::ShadowTable;
use crate::plan::facts::TableName;

/// How many mirror triggers and stand-ins a table has on a node.
pub(super) async fn temporary(session: &mut Session, table: &ShadowTable) -> Result<usize, ClusterError> {
    Ok(listed(session, &table.table).await?.iter().filter(|(it, _)| it.name.contains(&table.tag)).count())
}

/// Makes the mirror triggers of `table` on the table `on`, on every node. `setup` gives them their `sql_mode`.
pub(super) async fn make_mirrors(
    nodes: &mut Nodes,
    table: &ShadowTable,
    on: &TableName,
    setup: &str,
) -> Result<(), ClusterError> {
    for node in 0..nodes.len() {
        let there = listed(nodes.observer(node).await?, on).await?;
        let (database, on) = (quote_name(&on.database), on.quoted());
        for mirror in &table.rows.mirrors {
            let moment = format!("AFTER {}", mirror.event);
            // The mirror comes first: the table's own trigger may add a child, whose parent must be in the shadow table by then.
            let first = there.iter().map(|(it, _)| it).find(|it| it.moment == moment && !it.name.contains(&table.tag));
            let (name, place, body) = (quote_name(&mirror.trigger), precedes(first), &mirror.body);
            let sql =
                format!("CREATE OR REPLACE TRIGGER {database}.{name} {moment} ON {on} FOR EACH ROW {place}{body}");
            on_node(nodes, node, setup, &sql, None).await?;
        }
    }
    Ok(())
}

pub(super) async fn has_mirrors(nodes: &mut Nodes, table: &ShadowTable) -> Result<bool, ClusterError> {
    for node in 0..nodes.len() {
        if !own_triggers::has_mirrors(nodes.observer(node).await?, table).await? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Drops the mirror triggers and stand-ins that stand on `on`, on every node.
pub(super) async fn drop_temporary(nodes: &mut Nodes, table: &ShadowTable, on: &TableName) -> Result<(), ClusterError> {
    for node in 0..nodes.len() {
        // Backwards, so that the mirror of DELETE goes last: emptied, it alone would still look like a mirror.
        for (trigger, _) in listed(nodes.observer(node).await?, on).await?.into_iter().rev() {
            if trigger.name.contains(&table.tag) {
                drop_trigger(nodes, node, &on.database, &trigger.name, None).await?;
            }
        }
    }
    Ok(())
}

/// Before the swap: gives the shadow table a stand-in for each trigger. They fire from the swap on.
pub(super) async fn make_stand_ins(
    nodes: &mut Nodes,
    table: &ShadowTable,
    own: &[OwnTrigger],
) -> Result<(), ClusterError> {
    for node in 0..nodes.len() {
        for (at, trigger) in own.iter().enumerate() {
            let source = Source::read(nodes.observer(node).await?, &table.table.database, &trigger.name).await?;
            let source = source.ok_or_else(|| missing(nodes, node, &trigger.name))?;
            let body = Switch::While.around(table, &source.body);
            let sql = source.create(&stand_in(table, at), trigger, &table.shadow(), &body);
            on_node(nodes, node, &source.setup, &sql, None).await?;
        }
    }
    Ok(())
}

/// After the swap: moves each trigger's name from the old table to the new one. There it fires once the old table is dropped.
pub(super) async fn move_names(
    cx: &mut Context<'_>,
    table: &ShadowTable,
    own: &[OwnTrigger],
) -> Result<(), ClusterError> {
    let database = &table.table.database;
    for (at, trigger) in own.iter().enumerate() {
        // Log the DROP TRIGGER only if the old table may outlive the run. Otherwise DROP TABLE removes it on replicas.
        let gtid = if table.back.is_some() || table.is_kept() { binlog::next_free(cx).await? } else { None };
        let nodes = &mut cx.nodes;
        for node in 0..nodes.len() {
            let source = of_stand_in(nodes, node, table, at).await?;
            let source = source.ok_or_else(|| missing(nodes, node, &stand_in(table, at)))?;
            if table_of(nodes, node, database, &trigger.name).await?.is_some_and(|on| on == table.retired().table) {
                drop_trigger(nodes, node, database, &trigger.name, gtid).await?;
            }
            let sql = source.create(&trigger.name, trigger, &table.table, &Switch::Unless.around(table, &source.body));
            on_node(nodes, node, &source.setup, &sql, None).await?;
        }
    }
    Ok(())
}

/// Which body [`rewrite`] gives to the application's triggers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Text {
    /// Wrapped in a condition that ends at the swap, so that writes mirrored to a kept old table do not fire them again.
    UntilSwap,
    /// The original body, restored when a prepared swap is undone.
    AsBefore,
    /// The original body, on the new table. Only this form goes to the binary log, and so to replicas.
    Final,
}

/// Recreates the application's triggers (`own`) from their temporary copies, with their original names and firing order.
pub(super) async fn rewrite(
    cx: &mut Context<'_>,
    table: &ShadowTable,
    own: &[OwnTrigger],
    text: Text,
) -> Result<(), ClusterError> {
    // Backwards, so that each can be put before the next one.
    for (at, trigger) in own.iter().enumerate().rev() {
        let place = precedes(own.get(at + 1).filter(|next| next.moment == trigger.moment));
        let gtid = if text == Text::Final { binlog::next_free(cx).await? } else { None };
        for node in 0..cx.nodes.len() {
            let Some(source) = of_stand_in(&mut cx.nodes, node, table, at).await? else { continue };
            let body =
                if text == Text::UntilSwap { Switch::Unless.around(table, &source.body) } else { source.body.clone() };
            let sql = source.create(&trigger.name, trigger, &table.table, &format!("{place}{body}"));
            on_node(&mut cx.nodes, node, &source.setup, &sql, gtid).await?;
        }
    }
    Ok(())
}

fn stand_in(table: &ShadowTable, number: usize) -> String {
    format!("galera_schema_trigger_{}_{number}", table.tag)
}

/// Recovers the original definition of the table's trigger `number` from its temporary copy. `None` if the node has no copy.
async fn of_stand_in(
    nodes: &mut Nodes,
    node: usize,
    table: &ShadowTable,
    number: usize,
) -> Result<Option<Source>, ClusterError> {
    let (database, name) = (&table.table.database, stand_in(table, number));
    if table_of(nodes, node, database, &name).await?.is_none() {
        return Ok(None);
    }
    let source = Source::read(nodes.observer(node).await?, database, &name).await?;
    if source.as_ref().is_some_and(|source| source.body == EMPTIED) {
        return Ok(None);
    }
    let own = source.and_then(|it| Some(Source { body: Switch::While.inside(table, &it.body)?.to_owned(), ..it }));
    own.map(Some).ok_or_else(|| missing(nodes, node, &name))
}

fn missing(nodes: &Nodes, node: usize, trigger: &str) -> ClusterError {
    ClusterError::Unsupported(format!("Somebody has changed the trigger `{trigger}` on node {}.", nodes.name(node)))
}

fn precedes(next: Option<&OwnTrigger>) -> String {
    next.map_or_else(String::new, |next| format!("PRECEDES {} ", quote_name(&next.name)))
}

/// A condition around a trigger's body: it runs only `While` the table `old()` exists (swap to clean-up), or `Unless` it does.
#[derive(Clone, Copy)]
enum Switch {
    While,
    Unless,
}

impl Switch {
    /// Closes the IF around the body. It starts on a new line, because the body may end in a line comment.
    const TAIL: &str = "\n; END IF; END";

    fn head(self, table: &ShadowTable) -> String {
        let not = if matches!(self, Self::Unless) { "NOT " } else { "" };
        format!(
            "BEGIN DECLARE galera_schema_old BOOL DEFAULT TRUE; BEGIN DECLARE EXIT HANDLER FOR 1146 SET galera_schema_old = \
             FALSE; DO (SELECT 1 FROM {} LIMIT 0); END; IF {not}galera_schema_old THEN\n",
            quote_name(&table.old().table)
        )
    }

    fn around(self, table: &ShadowTable, body: &str) -> String {
        format!("{}{body}{}", self.head(table), Self::TAIL)
    }

    fn inside<'b>(self, table: &ShadowTable, body: &'b str) -> Option<&'b str> {
        body.strip_prefix(&self.head(table))?.strip_suffix(Self::TAIL)
    }
}
