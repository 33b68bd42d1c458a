//! A site that writes statements down in their safe forms, and sends none.

use std::collections::BTreeMap;
use std::time::Duration;

use super::unsupported_halt;
use crate::cluster::facts::table_graph;
use crate::cluster::{ClusterError, Session};
use crate::ddl::parse;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::gtid::{Gtid, Reserved, position};
use crate::engine::apply::sender::binlog::last_used;
use crate::engine::apply::sender::no_wait::{cache_instances_query, table_of};
use crate::engine::runtime::node_state::ddl_condition_or;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::engine::shadow_table::own_triggers::database_collation;
use crate::engine::shadow_table::sequence::{Halt, Site, drop_table, session_setup_for};
use crate::ordering::{AWAITING_DROP_PREFIX, Ddl, NodeDdl, TableGraph};
use crate::plan::script::passes::empty_trigger_statement;
use crate::plan::{GuardObject, Route, ScriptLine};
use crate::report::by_hand::{Repair, RepairLine};
use crate::run::Direction;
use crate::sql::{SessionSetup, TableName, quote_name};

/// How long DDL that the stopped process has left running is waited for.
const LEFTOVER_DDL_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) struct RepairScript<'n> {
    pub(super) nodes: &'n mut Nodes,
    reserved: Option<Reserved>,
    /// The heading of the next statements.
    pub(super) why: &'static str,
    /// Deleting a table's files in TOI would block writes.
    pub(super) has_large_tables: bool,
    lines: Vec<(String, RepairLine)>,
    present: Foreseen,
    then: Foreseen,
}

/// What the written statements will have changed.
#[derive(Clone)]
struct Foreseen {
    graph: TableGraph,
    collations: BTreeMap<String, String>,
    /// By node and name, the table of a trigger that was made, or `None` for one that was dropped.
    triggers: BTreeMap<(usize, TableName), Option<String>>,
    last_gtid: Option<Gtid>,
}

impl<'n> RepairScript<'n> {
    pub(super) async fn new(nodes: &'n mut Nodes, reserved: Option<Reserved>) -> Result<Self, Halt> {
        // A node that is away would miss the statements for each node.
        nodes.view().await?;
        let running = format!(
            "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1 FROM information_schema.PROCESSLIST WHERE {} AND \
             ID <> CONNECTION_ID()",
            ddl_condition_or(&[])
        );
        let mut wait = Wait::new("the DDL of the stopped run to end", LEFTOVER_DDL_TIMEOUT, Stop::BY_DROP);
        for node in [nodes.writer].into_iter().chain(nodes.non_writers()) {
            while !nodes.observer(node).await?.query(&running).await?.is_empty() {
                if wait.pause(Duration::from_millis(50)).await.is_err() {
                    return Err(unsupported_halt(format!("DDL is still running on node {}.", nodes.name(node))));
                }
            }
        }
        let graph = table_graph(nodes.writer_observer().await?).await?;
        let then = Foreseen {
            graph,
            collations: BTreeMap::new(),
            triggers: BTreeMap::new(),
            last_gtid: last_used(nodes, reserved).await?,
        };
        Ok(Self { nodes, reserved, why: "", has_large_tables: false, lines: Vec::new(), present: then.clone(), then })
    }

    /// Takes what is written, and begins again from the present state.
    pub(super) fn take_repair(&mut self, direction: Direction) -> Repair {
        self.then = self.present.clone();
        Repair { direction, lines: std::mem::take(&mut self.lines) }
    }

    fn write(&mut self, node: usize, route: Route, setup: &SessionSetup, sql: &str) {
        let opening = self.follow_trigger(node, setup, sql).map(|table| cache_instances_query(&table.quoted()));
        let statement = ScriptLine::new(route, self.why, sql).with_setup(setup);
        self.lines.push((self.nodes.name(node), RepairLine { statement, opening }));
    }

    /// Notes a CREATE or DROP TRIGGER, and returns its table.
    fn follow_trigger(&mut self, node: usize, setup: &SessionSetup, sql: &str) -> Option<TableName> {
        let tree = parse(sql, self.then.graph.server.dialect);
        let (true, [trigger, on @ ..]) = (tree.kind.is_of_trigger(), &tree.objects[..]) else { return None };
        let (database, table) = (trigger.database_or(setup.database())?, on.first().map(|it| it.name.value.clone()));
        let before = self.then.triggers.insert((node, TableName::new(database, &trigger.name.value)), table.clone());
        Some(TableName::new(database, table.or(before.flatten())?))
    }

    /// The journal's database, quoted.
    pub(super) fn journal_database(&self) -> String {
        quote_name(self.nodes.speller.home())
    }

    pub(super) fn write_journal_change(&mut self, sql: &str) {
        self.write(self.nodes.writer, Route::Rows, SessionSetup::NONE, sql);
    }

    /// A statement for one node that is no DDL.
    pub(super) fn write_non_ddl(&mut self, node: usize, sql: &str) {
        self.write(node, Route::Session, SessionSetup::NONE, sql);
    }

    /// DDL for one node. With a `gtid` that the node lacks, it goes into the binary log as the run would put it there.
    pub(super) async fn write_logged(
        &mut self,
        (node, route): (usize, Route),
        setup: &SessionSetup,
        sql: &str,
        gtid: Option<Gtid>,
    ) -> Result<(), Halt> {
        let session = self.nodes.observer(node).await?;
        let setup = match (position(session).await?, gtid) {
            (None, _) => setup.clone(),
            (Some(now), Some(Gtid { domain, server_id, number })) if now.number < number => {
                // `wsrep_gtid_mode` forbids setting `server_id`.
                let is_fixed = session.query("SELECT @@wsrep_gtid_mode").await?.scalar()? == Some(true);
                let server = if is_fixed { String::new() } else { format!(", server_id = {server_id}") };
                setup
                    .set(&format!("sql_log_bin = 1, gtid_domain_id = {domain}{server}"))
                    .set(&format!("gtid_seq_no = {number}"))
            }
            _ => setup.set("sql_log_bin = 0"),
        };
        self.write(node, route, &setup, sql);
        Ok(())
    }

    pub(super) async fn write_local_ddl(
        &mut self,
        node: usize,
        setup: &SessionSetup,
        sql: &str,
        gtid: Option<Gtid>,
    ) -> Result<(), Halt> {
        let ddl = self.parsed(setup, sql);
        self.then.graph.follow(&ddl);
        self.write_logged((node, Route::Local), setup, sql, gtid).await
    }

    pub(super) async fn drop_trigger(
        &mut self,
        node: usize,
        database: &str,
        name: &str,
        gtid: Option<Gtid>,
    ) -> Result<(), Halt> {
        let (trigger, setup) = (TableName::new(database, name).quoted(), SessionSetup::in_database(database));
        let table = match self.then.triggers.get(&(node, TableName::new(database, name))) {
            Some(foreseen) => foreseen.clone(),
            None => table_of(self.nodes, node, database, name).await?,
        };
        match table {
            // As in a run: the server could otherwise lose the table's later triggers.
            Some(table) => {
                self.write_local_ddl(
                    node,
                    &setup,
                    &empty_trigger_statement(&trigger, &TableName::new(database, table).quoted()),
                    None,
                )
                .await?;
            }
            None if gtid.is_none() => return Ok(()),
            None => {}
        }
        self.write_local_ddl(node, &setup, &format!("DROP TRIGGER IF EXISTS {trigger}"), gtid).await
    }

    pub(super) fn next_gtid(&mut self) -> Option<Gtid> {
        self.then.last_gtid = self.then.last_gtid.map(|last| last.plus(1));
        self.then.last_gtid
    }

    pub(super) async fn drop_triggers(&mut self, triggers: impl Iterator<Item = &GuardObject>) -> Result<(), Halt> {
        for trigger in triggers {
            for node in 0..self.node_count() {
                self.drop_trigger(node, &trigger.database, &trigger.name, None).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn drop_table(&mut self, database: &str, name: &str) -> Result<(), Halt> {
        drop_table(self, &TableName::new(database, name)).await
    }

    /// Drops a table that nothing is connected with any more.
    pub(super) async fn drop_on_each_node(&mut self, table: &TableName) -> Result<(), Halt> {
        let gtid = self.next_gtid();
        for node in 0..self.node_count() {
            self.write_local_ddl(
                node,
                &session_setup_for(table),
                &format!("DROP TABLE IF EXISTS {}", table.quoted()),
                gtid,
            )
            .await?;
        }
        Ok(())
    }

    /// The GTIDs for the `count` statements of a roll: those of the nodes that have had their turn, if any.
    pub(super) fn reserve_gtids(&mut self, pass: usize, count: usize, direction: Direction) -> Option<Reserved> {
        self.reserved.filter(|it| (it.pass, it.direction) == (pass, direction)).or_else(|| {
            let new = Reserved { pass, direction, after: self.then.last_gtid?, count };
            self.then.last_gtid = Some(new.last());
            Some(new)
        })
    }

    pub(super) fn is_child(&self, table: &TableName) -> bool {
        self.then.graph.is_child(table)
    }

    fn parsed(&self, setup: &SessionSetup, sql: &str) -> Ddl {
        let server = self.then.graph.server;
        Ddl::new(sql, server.dialect, setup.database(), server)
    }
}

impl Site for RepairScript<'_> {
    fn node_count(&self) -> usize {
        self.nodes.len()
    }

    async fn node(&mut self, node: usize) -> Result<&mut Session, ClusterError> {
        self.nodes.observer(node).await
    }

    async fn writer(&mut self) -> Result<&mut Session, ClusterError> {
        self.nodes.writer_observer().await
    }

    async fn everywhere(&mut self, setup: &SessionSetup, sql: &str) -> Result<(), Halt> {
        let (ddl, graph) = (self.parsed(setup, sql), &self.then.graph);
        let stamp = jiff::Timestamp::now().as_microsecond().unsigned_abs();
        let renaming = if self.has_large_tables { graph.spell_as_rename_away(&ddl, stamp) } else { None };
        let awaits_drop = renaming.as_ref().and_then(|_| graph.removed_by(&ddl).pop_first());
        let unordered = graph.locks(&ddl).unordered;
        let safe = match renaming {
            None if unordered.is_empty() => Some(sql.to_owned()),
            renaming => renaming.or_else(|| graph.spelling(&ddl, &unordered, true)).map(|it| it.sql()),
        };
        let safe =
            safe.ok_or_else(|| unsupported_halt(format!("This has no form that cannot hang the cluster: {sql}")))?;
        self.then.graph.follow(&ddl);
        self.write(self.nodes.writer, Route::Toi, setup, &safe);
        let Some(table) = awaits_drop else { return Ok(()) };
        self.drop_on_each_node(&TableName::new(table.database, format!("{AWAITING_DROP_PREFIX}{stamp}_1"))).await
    }

    async fn on_each_node(&mut self, list: &[NodeDdl]) -> Result<(), Halt> {
        let last = self.then.last_gtid;
        self.then.last_gtid = last.map(|last| last.plus(NodeDdl::gtids_of(list)));
        for ddl in list {
            let gtid = last.zip(ddl.logged_as).map(|(last, place)| last.plus(place + 1));
            match &ddl.drops {
                Some(trigger) => self.drop_trigger(ddl.node, &trigger.database, &trigger.table, gtid).await?,
                None => self.write_local_ddl(ddl.node, &ddl.setup, &ddl.sql, gtid).await?,
            }
        }
        Ok(())
    }

    async fn nodes_having(&mut self, table: &TableName) -> Result<usize, ClusterError> {
        Ok(if self.then.graph.has_table(table) { self.node_count() } else { 0 })
    }

    async fn collation_before(&mut self, database: &str, wanted: &str) -> Result<String, ClusterError> {
        match self.then.collations.insert(database.to_owned(), wanted.to_owned()) {
            Some(foreseen) => Ok(foreseen),
            None => database_collation(self.writer().await?, database).await,
        }
    }
}
