//! Sends a list of statements outside of replication, and gets each its table: in a quiet moment, by a bounded wait, or by
//! an eviction.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::time::Instant;

use super::bounded_wait::bounded_lock_sql;
use super::no_wait::{
    self, CLOCK_TIMESTAMP, LocalStatement, PAUSE, confirm_drop, future_trigger_timestamp, table_busy_error, table_of,
};
use super::table_lock::{CACHED_INSTANCE_BOUNDS, NodeWork, TableLock};
use super::toi_statement::ToiStatement;
use super::{Sender, binlog, eviction, streaming};
use crate::cluster::ClusterError;
use crate::consent::advice;
use crate::ddl::ast::Kind;
use crate::ddl::parse;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::gtid::Gtid;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::failure::sentence;
use crate::groups::grouped;
use crate::ordering::NodeDdl;
use crate::sql::{Dialect, TableName};

/// The search for a quiet moment where `quiet_wait` or a fence allows none. Purge and appliers hold a table for moments too.
const MIN_QUIET_SEARCH: Duration = Duration::from_millis(500);
/// How often the clients of a table are evicted for one list. A node misses its lock only if it stalls.
const EVICTION_ATTEMPTS: usize = 5;

impl Sender<'_, '_> {
    /// Runs a list, and then bars the nodes that have missed it from joining by IST.
    pub(crate) async fn on_each_node(&mut self, list: &[NodeDdl]) -> Result<(), SendError> {
        let mut first_gtid = None;
        if NodeDdl::gtids_of(list) > 0 {
            let reserved = self.run_context().and_then(|cx| cx.gtids);
            first_gtid = binlog::last_used(self.nodes(), reserved).await?.map(|last| last.plus(1));
        }
        self.on_each_node_unbarred(list, first_gtid).await?;
        Ok(self.write_owed_ist_barrier().await?)
    }

    /// Runs a list. In a run its barrier stays owed, until the next survey has compared the nodes.
    pub(crate) fn on_each_node_unbarred<'f>(
        &'f mut self,
        list: &'f [NodeDdl],
        first_gtid: Option<Gtid>,
    ) -> LocalBoxFuture<'f, Result<(), SendError>> {
        Box::pin(async move {
            if list.is_empty() {
                return Ok(());
            }
            self.wait_until_applied().await;
            self.nodes().begin_step().await?;
            let mut statements = Vec::new();
            for ddl in list {
                let gtid = first_gtid.zip(ddl.logged_as).map(|(first, place)| first.plus(place));
                let time = if ddl.is_dated_ahead {
                    future_trigger_timestamp(self.nodes().observer(ddl.node).await?).await?
                } else {
                    CLOCK_TIMESTAMP
                };
                statements.push(LocalStatement { ddl, table: locked_table(self.nodes(), ddl).await?, gtid, time });
            }
            for on_table in statements.chunk_by(|one, next| one.table == next.table) {
                let sent = self.on_one_table(on_table).await;
                let nodes = self.nodes();
                if sent.is_ok() && nodes.sender.is_hurried() {
                    nodes.speller.follow_local(on_table.iter().map(|it| it.ddl).filter(|ddl| ddl.node == nodes.writer));
                } else {
                    nodes.speller.invalidate_graph();
                }
                self.finish().await;
                sent?;
            }
            for ddl in list {
                confirm_drop(self.nodes(), ddl).await?;
            }
            Ok(())
        })
    }

    async fn on_one_table(&mut self, statements: &[LocalStatement<'_>]) -> Result<(), SendError> {
        let Some(table) = &statements[0].table else { return self.insist_on_quiet_moments(statements, "").await };
        self.protect_procedures().await?;
        self.nodes().reloads.outdate(table);
        let longest =
            if self.is_fenced() { MIN_QUIET_SEARCH } else { self.nodes().sender.quiet_wait.max(MIN_QUIET_SEARCH) };
        let mut time = self.search_time(table, longest);
        let mut work = by_node(self.nodes(), statements).await?;
        let mut left = statements.to_vec();
        // Many clients would each parse the triggers after each statement. Under a lock, they find them parsed.
        if work.iter().any(|work| work.instances > CACHED_INSTANCE_BOUNDS.0) && !self.nodes().mode.must_go_on {
            let began = Instant::now();
            self.run_locked_in_quiet_moments(table, &mut work, time).await?;
            // The lock also needs the tables that the triggers use, so the plain statement may still find a moment.
            time = time.saturating_sub(began.elapsed()).max(time.min(MIN_QUIET_SEARCH));
            left = work.into_iter().flat_map(|work| work.statements).collect();
        }
        let rest = self.run_in_quiet_moments(&left, time).await?;
        let mut work = by_node(self.nodes(), rest).await?;
        let Some(why) = self.run_under_table_lock(table, &mut work).await? else { return Ok(()) };
        self.insist_on_quiet_moments(&Vec::from_iter(work.into_iter().flat_map(|work| work.statements)), &why).await
    }

    /// Does each node's work under a lock that does not wait, until a node has no quiet moment in so much `time`.
    async fn run_locked_in_quiet_moments(
        &mut self,
        table: &TableName,
        work: &mut Vec<NodeWork<'_>>,
        time: Duration,
    ) -> Result<(), SendError> {
        while let Some(first) = work.first_mut() {
            let (nodes, count) = (self.nodes(), first.statements.len());
            let tried = run_locked_in_quiet_moment(nodes, table, first, time).await;
            if first.is_done || first.statements.len() < count {
                nodes.note_local_change();
            }
            match tried {
                Err(SendError::NotSent(error) | SendError::Failed(error)) if forbids_table_lock(&error) => break,
                Ok(()) if !first.is_done => break,
                tried => tried?,
            }
            nodes.reloads.note_made(table, work.remove(0).node);
        }
        Ok(())
    }

    /// Runs statements until one finds no quiet moment in so much `time`. Returns that one and the rest.
    async fn run_in_quiet_moments<'l, 'd>(
        &mut self,
        statements: &'l [LocalStatement<'d>],
        time: Duration,
    ) -> Result<&'l [LocalStatement<'d>], SendError> {
        for (at, statement) in statements.iter().enumerate() {
            match no_wait::send(self.nodes(), statement, time).await {
                Ok(true) => {}
                Ok(false) => return Ok(&statements[at..]),
                // If another node has already dropped the trigger in this way, the statement does nothing.
                Err(SendError::NotSent(error) | SendError::Failed(error))
                    if error.needs_toi() && statement.ddl.drops.is_some() =>
                {
                    let NodeDdl { node, setup, sql, .. } = statement.ddl;
                    self.nodes().falls_back_to_toi = true;
                    let node = if error.is_read_only() { self.nodes().writer } else { *node };
                    self.in_toi(&ToiStatement::from_node(node, setup, sql)).await?;
                    self.nodes().catch_up().await?;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(&[])
    }

    /// Searches for quiet moments as long as the run allows. `why` says what has ruled out the other ways.
    async fn insist_on_quiet_moments(&mut self, statements: &[LocalStatement<'_>], why: &str) -> Result<(), SendError> {
        let patience = self.nodes().patience;
        match self.run_in_quiet_moments(statements, patience).await? {
            [] => Ok(()),
            [stuck, ..] => Err(table_busy_error(self.nodes(), stuck, why)),
        }
    }

    /// Does the work of all nodes on a table that has no quiet moment. If some is left, returns a sentence on why.
    fn run_under_table_lock<'f>(
        &'f mut self,
        table: &'f TableName,
        work: &'f mut Vec<NodeWork<'_>>,
    ) -> LocalBoxFuture<'f, Result<Option<String>, SendError>> {
        Box::pin(async move {
            if work.is_empty() {
                return Ok(None);
            }
            let connected = self.connected_tables(table).await?;
            self.nodes().sender.busy.extend(connected.iter().chain([table]).cloned());
            for attempt in 0..=EVICTION_ATTEMPTS {
                let tried = if attempt == 0 {
                    self.run_with_bounded_wait(table, &connected, work).await
                } else if let Some(why) = self.why_no_eviction(work).await? {
                    return Ok(Some(why));
                } else {
                    self.hint(format!("{table} is never free, so the transactions that hold it get error 1213."));
                    self.evict(table, &connected, work).await
                };
                for done in work.extract_if(.., |work| work.is_done) {
                    self.nodes().reloads.note_made(table, done.node);
                }
                match tried {
                    Err(SendError::NotSent(error) | SendError::Failed(error)) if forbids_table_lock(&error) => {
                        return Ok(Some(sentence(format!("Its clients cannot be evicted. {error}"))));
                    }
                    Ok(()) if work.is_empty() => return Ok(None),
                    tried => tried?,
                }
            }
            Ok(Some(format!("The node has missed the lock after each of {EVICTION_ATTEMPTS} evictions.")))
        })
    }

    /// A sentence on why one of these nodes allows no eviction.
    async fn why_no_eviction(&mut self, work: &[NodeWork<'_>]) -> Result<Option<String>, SendError> {
        for work in work {
            if let Some(why) = eviction::obstacle(self.nodes().observer(work.node).await?).await? {
                return Ok(Some(why.to_owned()));
            }
        }
        let question = streaming::question("");
        Ok((!self.outwait_streaming().await?).then(|| format!("{} {}", question.cause, advice::ways_on(&question))))
    }

    async fn run_with_bounded_wait(
        &mut self,
        table: &TableName,
        connected: &BTreeSet<TableName>,
        work: &mut [NodeWork<'_>],
    ) -> Result<(), SendError> {
        if self.nodes().node_for_bounded_wait(table).await?.is_none() {
            return Ok(());
        }
        self.outwait_blockers(connected).await?;
        let nodes = self.nodes();
        for work in work {
            let lock = bounded_lock_sql(&work.lock_list(table), nodes.sender.longest_wait());
            nodes.mode.check_stop()?;
            let mut table_lock = TableLock::prepare(nodes, table, work).await?;
            let ran = table_lock.run("", &lock, work).await;
            table_lock.session.close().await;
            ran.map_err(SendError::Failed)?;
            nodes.sender.note_wait(work.is_done);
            if !work.is_done {
                break;
            }
            nodes.note_local_change();
        }
        Ok(())
    }

    /// Has these nodes parse the triggers of a table again. Each searches for a quiet moment for the `longest` time.
    /// With `may_evict`, a table that is known to be busy is then locked as for DDL.
    pub(crate) async fn reload_triggers(
        &mut self,
        table: &TableName,
        on: BTreeSet<usize>,
        longest: Duration,
        may_evict: bool,
    ) -> Result<(), SendError> {
        self.wait_until_applied().await;
        let (time, mut left) = (self.search_time(table, longest), Vec::new());
        for node in on {
            let mut work = NodeWork::new(self.nodes(), node, Vec::new()).await?;
            match run_locked_in_quiet_moment(self.nodes(), table, &mut work, time).await.map_err(ClusterError::from) {
                Ok(()) if !work.is_done => left.push(work),
                tried => {
                    // The run does not depend on it, and an account may lack LOCK TABLES or RELOAD.
                    tried.unwrap_or_else(|error| tracing::info!("The triggers of {table} were not reloaded: {error}"));
                    self.nodes().reloads.note_made(table, node);
                }
            }
        }
        if may_evict && self.nodes().sender.is_busy(table) {
            let locked = self.run_under_table_lock(table, &mut left).await;
            self.finish().await;
            locked?;
        }
        Ok(())
    }

    fn search_time(&mut self, table: &TableName, longest: Duration) -> Duration {
        // Clients reach a shadow table only by the mirror, or not at all. So it is tried, if only briefly.
        let state = &self.nodes().sender;
        if table.is_helper() && !state.busy.is_empty() && !state.is_busy(table) {
            return longest.min(MIN_QUIET_SEARCH);
        }
        state.search_time(&[table.clone()].into(), longest)
    }

    /// The application's tables whose clients an eviction of `table` aborts.
    async fn connected_tables(&mut self, table: &TableName) -> Result<BTreeSet<TableName>, ClusterError> {
        let (speller, observer) = self.nodes().speller().await?;
        let own = BTreeSet::from([table.clone()]);
        let mut tables = &speller.graph(observer).await?.tables_rename_must_name(&own) | &own;
        tables.retain(|table| !table.is_helper() && table.database != speller.home());
        Ok(tables)
    }
}

async fn by_node<'d>(nodes: &mut Nodes, statements: &[LocalStatement<'d>]) -> Result<Vec<NodeWork<'d>>, ClusterError> {
    let mut work = Vec::new();
    for (node, statements) in grouped(statements.iter().map(|statement| (statement.ddl.node, statement.clone()))) {
        work.push(NodeWork::new(nodes, node, statements).await?);
    }
    Ok(work)
}

/// Whether the account or the node does not allow a table lock, or the sessions for it.
fn forbids_table_lock(error: &ClusterError) -> bool {
    error.is_denied() || error.is_read_only() || error.lacks_connections()
}

/// Tries to do a node's work under a lock that does not wait, for so much `time`.
async fn run_locked_in_quiet_moment(
    nodes: &mut Nodes,
    table: &TableName,
    work: &mut NodeWork<'_>,
    time: Duration,
) -> Result<(), SendError> {
    let (lock, deadline) = (format!("LOCK TABLES {} NOWAIT", work.lock_list(table)), Instant::now() + time);
    loop {
        let count = work.statements.len();
        if count > 0 {
            nodes.mode.check_stop()?;
        }
        let mut table_lock = TableLock::prepare(nodes, table, work).await?;
        let mut round = no_wait::round_until(deadline);
        let mut tried = table_lock.run("", &lock, work).await;
        // The request must be made anew once a part of it has run.
        while tried.is_ok() && !work.is_done && work.statements.len() == count && round.pause(PAUSE).await.is_ok() {
            tried = table_lock.run("", &lock, work).await;
        }
        table_lock.session.close().await;
        if tried.is_err() || work.is_done || Instant::now() >= deadline {
            return tried.map_err(SendError::Failed);
        }
    }
}

/// The table that a statement must lock exclusively, if clients can hold it.
async fn locked_table(nodes: &mut Nodes, ddl: &NodeDdl) -> Result<Option<TableName>, ClusterError> {
    if let Some(TableName { database, table: trigger }) = &ddl.drops {
        return Ok(table_of(nodes, ddl.node, database, trigger).await?.map(|table| TableName::new(database, table)));
    }
    let tree = parse(&ddl.sql, Dialect::new(nodes.observer(ddl.node).await?.version()?));
    let (table, database) = match (tree.kind, &tree.touched()[..], &tree.objects[..]) {
        (Kind::CreateTrigger, _, [trigger, table, ..]) => (table.clone(), trigger.database_or(ddl.setup.database())),
        (Kind::AlterTable, [table, ..], _) => ((*table).clone(), ddl.setup.database()),
        _ => return Ok(None),
    };
    Ok(table.database_or(database).map(|database| TableName::new(database, &table.name.value)))
}
