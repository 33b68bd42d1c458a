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
//!
//! All of that is in the binary log, so the triggers also fire on a replica that is promoted half-way. Mirrors are not.

use std::collections::BTreeMap;

use super::{Halt, Sequence, Site};
use crate::cluster::{ClusterError, Session, quote_name};
use crate::ddl::handler::Handler;
use crate::engine::shadow_table::own_triggers::{
    EMPTY_TRIGGER_BODY, OwnTrigger, Source, create_trigger_sql, list_triggers, temporary_trigger_names,
};
use crate::groups::grouped;
use crate::ordering::NodeDdl;
use crate::plan::facts::TableName;
use crate::plan::{ShadowTable, TriggerKind};
use crate::sql::{SessionSetup, quote_account};
use crate::stored::triggers::SWITCH_HANDLER;

/// Makes the mirror triggers of `table` on the table `on`, on every node.
pub(super) async fn make_mirrors(
    site: &mut impl Site,
    sequence: &Sequence<'_>,
    table: &ShadowTable,
    on: &TableName,
) -> Result<(), Halt> {
    let definer = sequence.definer.map(|it| format!("DEFINER = {} ", quote_account(it))).unwrap_or_default();
    let mut list = Vec::new();
    for node in 0..site.node_count() {
        let there = list_triggers(site.node(node).await?, on).await?;
        for mirror in &table.rows.mirrors {
            let moment = format!("AFTER {}", mirror.event);
            // The mirror comes first: the table's own trigger may add a child, whose parent must be in the shadow table by then.
            let first = there.iter().map(|(it, _)| it).find(|it| it.moment == moment && !it.name.contains(&table.tag));
            let (name, on) = (quote_name(&mirror.trigger), quote_name(&on.table));
            let head = format!("{definer}TRIGGER {name} {moment} ON {on} FOR EACH ROW");
            let sql = create_trigger_sql(&head, first, &mirror.body);
            list.push(NodeDdl::new(node, &sequence.row_setup(table), &sql).dated_ahead());
        }
    }
    site.on_each_node(&list).await
}

/// Drops the mirror triggers and stand-ins that stand on `on`, on every node.
pub(super) async fn drop_temporary(site: &mut impl Site, table: &ShadowTable, on: &TableName) -> Result<(), Halt> {
    let mut found = Vec::new();
    for node in 0..site.node_count() {
        found.extend(
            temporary_trigger_names(site.node(node).await?, table, on).await?.into_iter().map(|name| (name, node)),
        );
    }
    let (stand_ins, mirrors): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|it| TriggerKind::of(&it.0) == Some(TriggerKind::StandIn));
    let mut list = logged_drops(site, &on.database, grouped(stand_ins).iter().map(|(name, _)| name));
    list.extend(mirrors.iter().map(|(name, node)| NodeDdl::drop_trigger(*node, &on.database, name)));
    site.on_each_node(&list).await
}

/// The statements that drop these triggers on every node, and on replicas.
fn logged_drops<'n>(site: &impl Site, database: &str, names: impl Iterator<Item = &'n String>) -> Vec<NodeDdl> {
    let mut list = Vec::new();
    for (place, name) in names.enumerate() {
        list.extend(
            (0..site.node_count()).map(|node| NodeDdl::drop_trigger(node, database, name).with_gtid_place(place)),
        );
    }
    list
}

/// A CREATE TRIGGER for one node.
struct NewTrigger {
    /// The same for all nodes that get this trigger.
    number: usize,
    node: usize,
    source: Source,
    sql: String,
}

/// Creates triggers, in one list as far as they need the same collation of their database.
async fn create_all(site: &mut impl Site, table: &ShadowTable, triggers: &[NewTrigger]) -> Result<(), Halt> {
    for alike in triggers.chunk_by(|one, next| one.source.database_collation == next.source.database_collation) {
        set_collation(site, &table.table.database, &alike[0].source.database_collation).await?;
        let mut list = Vec::new();
        for (place, on_nodes) in alike.chunk_by(|one, next| one.number == next.number).enumerate() {
            list.extend(
                on_nodes.iter().map(|new| NodeDdl::new(new.node, &new.source.setup, &new.sql).with_gtid_place(place)),
            );
        }
        site.on_each_node(&list).await?;
    }
    Ok(())
}

/// Gives the table `on` of every node a stand-in for each of the numbered triggers. They fire from the swap on.
pub(super) async fn make_stand_ins(
    site: &mut impl Site,
    table: &ShadowTable,
    on: &TableName,
    triggers: impl IntoIterator<Item = (usize, &OwnTrigger)>,
) -> Result<(), Halt> {
    let mut stand_ins = Vec::new();
    for (number, trigger) in triggers {
        for node in 0..site.node_count() {
            let session = site.node(node).await?;
            let source = Source::read(session, &table.table.database, &trigger.name).await?;
            let source = source.ok_or_else(|| trigger_changed_error(session, &trigger.name))?;
            let body = Switch::Unless.unwrap_body(table, source.text.body.trim()).unwrap_or(&source.text.body);
            let sql = create_trigger_sql(
                &source.text.head_as(&stand_in_name(table, number), on),
                None,
                &Switch::While.wrap_body(table, body),
            );
            stand_ins.push(NewTrigger { number, node, source, sql });
        }
    }
    create_all(site, table, &stand_ins).await
}

/// After the swap: moves each trigger's name from the old table to the new one. There it fires once the old table is dropped.
pub(super) async fn move_names(site: &mut impl Site, table: &ShadowTable, own: &[OwnTrigger]) -> Result<(), Halt> {
    let (mut on_old_table, mut moved) = (Vec::new(), Vec::new());
    for (number, trigger) in own.iter().enumerate() {
        // A promoted replica may have skipped the stand-in, or a person has dropped it.
        if nodes_with(site, &table.table, &stand_in_name(table, number)).await? < site.node_count() {
            make_stand_ins(site, table, &table.table, [(number, trigger)]).await?;
        }
        if nodes_with(site, &table.original_after_swap(), &trigger.name).await? > 0 {
            on_old_table.push(&trigger.name);
        }
        for node in 0..site.node_count() {
            let session = site.node(node).await?;
            let source = recover_from_stand_in(session, table, &table.table, number).await?;
            let source = source.ok_or_else(|| trigger_changed_error(session, &stand_in_name(table, number)))?;
            let head = source.text.head_as(&trigger.name, &table.table);
            let sql = create_trigger_sql(&head, None, &Switch::Unless.wrap_body(table, &source.text.body));
            moved.push(NewTrigger { number, node, source, sql });
        }
    }
    let drops = logged_drops(site, &table.table.database, on_old_table.into_iter());
    site.on_each_node(&drops).await?;
    create_all(site, table, &moved).await
}

/// How many nodes have this trigger on this table.
async fn nodes_with(site: &mut impl Site, table: &TableName, trigger: &str) -> Result<usize, ClusterError> {
    let mut count = 0;
    for node in 0..site.node_count() {
        count += usize::from(has_trigger(site.node(node).await?, table, trigger).await?);
    }
    Ok(count)
}

/// Which body [`recreate_from_stand_ins`] gives to the application's triggers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Text {
    /// Wrapped in a condition that ends at the swap, so that writes mirrored to a kept old table do not fire them again.
    UntilSwap,
    /// The original body, restored when a prepared swap is undone.
    AsBefore,
    /// The original body, on the new table.
    Final,
}

/// Recreates the application's triggers (`own`) from their stand-ins, with their original heads and firing order.
pub(super) async fn recreate_from_stand_ins(
    site: &mut impl Site,
    table: &ShadowTable,
    own: &[OwnTrigger],
    text: Text,
) -> Result<(), Halt> {
    let with_stand_ins = if text == Text::Final { table.table.clone() } else { table.shadow() };
    let mut rewritten = Vec::new();
    // Backwards, so that each can be put before the next one.
    for (at, trigger) in own.iter().enumerate().rev() {
        let next = own.get(at + 1).filter(|next| next.moment == trigger.moment);
        for node in 0..site.node_count() {
            let Some(source) = recover_from_stand_in(site.node(node).await?, table, &with_stand_ins, at).await? else {
                continue;
            };
            let head = trigger.head.clone().unwrap_or_else(|| source.text.head_as(&trigger.name, &table.table));
            let body = match text {
                Text::UntilSwap => Switch::Unless.wrap_body(table, &source.text.body),
                Text::AsBefore | Text::Final => source.text.body.clone(),
            };
            rewritten.push(NewTrigger { number: at, node, source, sql: create_trigger_sql(&head, next, &body) });
        }
    }
    create_all(site, table, &rewritten).await
}

/// Gives a database this default collation, unless it has it. A new trigger takes its collation from there, and no
/// clause or setting names another one. `mariadb-dump` restores triggers in the same way.
async fn set_collation(site: &mut impl Site, database: &str, wanted: &str) -> Result<(), Halt> {
    let present = site.collation_before(database, wanted).await?;
    if present == wanted {
        return Ok(());
    }
    let setup = SessionSetup::in_database(database);
    let alter = |collation: &str| format!("ALTER DATABASE {} COLLATE {}", quote_name(database), quote_name(collation));
    // LOCK TABLES on any table of the database would hold the statement up, and in TOI all writes with it.
    let list = Vec::from_iter((0..site.node_count()).map(|node| NodeDdl::new(node, &setup, &alter(&present))));
    site.on_each_node(&list).await?;
    site.everywhere(&setup, &alter(wanted)).await
}

/// After triggers were made, with whatever `outcome`: gives the databases their own collations back.
pub(super) async fn restore_collations(
    site: &mut impl Site,
    own: &BTreeMap<String, String>,
    outcome: Result<(), Halt>,
) -> Result<(), Halt> {
    for (database, collation) in own {
        set_collation(site, database, collation).await?;
    }
    outcome
}

fn stand_in_name(table: &ShadowTable, number: usize) -> String {
    TriggerKind::StandIn.name(&table.tag, number)
}

async fn has_trigger(session: &mut Session, table: &TableName, name: &str) -> Result<bool, ClusterError> {
    Ok(list_triggers(session, table).await?.iter().any(|(trigger, _)| trigger.name == name))
}

/// Recovers the table's trigger `number` from its stand-in, which is `on` this table now. `None` if the node has none.
async fn recover_from_stand_in(
    session: &mut Session,
    table: &ShadowTable,
    on: &TableName,
    number: usize,
) -> Result<Option<Source>, ClusterError> {
    let name = stand_in_name(table, number);
    if !has_trigger(session, on, &name).await? {
        return Ok(None);
    }
    let mut source =
        Source::read(session, &on.database, &name).await?.ok_or_else(|| trigger_changed_error(session, &name))?;
    let body = source.text.body.trim();
    if body == EMPTY_TRIGGER_BODY {
        return Ok(None);
    }
    source.text.body =
        Switch::While.unwrap_body(table, body).ok_or_else(|| trigger_changed_error(session, &name))?.to_owned();
    Ok(Some(source))
}

fn trigger_changed_error(session: &Session, trigger: &str) -> ClusterError {
    ClusterError::Unsupported(format!("Somebody has changed the trigger `{trigger}` on node {}.", session.node()))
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
        let absent = Handler::TableAbsent {
            database: None,
            table: &table.swap_evidence_table().table,
            then: "SET galera_schema_old = FALSE;",
        };
        self.head_with(table, &absent.to_string())
    }

    fn head_with(self, table: &ShadowTable, handler: &str) -> String {
        let not = if matches!(self, Self::Unless) { "NOT " } else { "" };
        format!(
            "BEGIN DECLARE galera_schema_old BOOL DEFAULT TRUE; BEGIN {handler} DO (SELECT 1 FROM {} LIMIT 0); END; \
             IF {not}galera_schema_old THEN\n",
            quote_name(&table.swap_evidence_table().table)
        )
    }

    fn wrap_body(self, table: &ShadowTable, body: &str) -> String {
        format!("{}{body}{}", self.head(table), Self::TAIL)
    }

    /// Also in the switch of a run that an earlier release has left.
    fn unwrap_body<'b>(self, table: &ShadowTable, body: &'b str) -> Option<&'b str> {
        let heads = [self.head(table), self.head_with(table, SWITCH_HANDLER)];
        heads.iter().find_map(|head| body.strip_prefix(head))?.strip_suffix(Self::TAIL)
    }
}
