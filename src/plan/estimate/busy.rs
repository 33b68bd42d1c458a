//! What a plan says about tables that are never free of transactions (docs/concepts/busy-tables.md).

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::Reason;
use crate::ordering::{MOST_RELAYS, TableGraph, locks_table};
use crate::plan::facts::TableName;
use crate::plan::{Method, Plan, PlannedStatement, batch_lengths};
use crate::reason_code::ReasonCode;

// How often the open transactions fail, as `tests/bench/requests --busy` measures it.
/// By a statement in TOI, or an eviction.
const FAILURES_PER_TOI: f64 = 1.0;
/// By a statement that follows another at once.
const FAILURES_PER_FOLLOWING_TOI: f64 = 0.3;
/// By the start of a mirror and a cut-over.
const FAILURES_PER_COPY: f64 = 4.0;
/// The share of them that fails where the run may wait for the table.
const FAILING_SHARE_IF_WAITING: f64 = 0.1;

/// The connections of a run on a node: its own, and those of a quiet moment besides one for each table.
const CONNECTIONS: usize = 8;

/// What the nodes' clients are doing.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) busy: BTreeSet<TableName>,
    /// The tables were not tried, and only their databases are known to be busy.
    pub(crate) is_inferred: bool,
    /// The transactions that are open in the plan's databases, and on how many nodes.
    pub(crate) open: usize,
    pub(crate) writers: usize,
    /// The nodes with clients that have the thread pool.
    pub(crate) thread_pools: Vec<String>,
    pub(crate) spare_connections: BTreeMap<String, u64>,
}

/// The tables that a statement takes from their clients, for its own DDL or for triggers.
pub(crate) fn contended_tables(statement: &PlannedStatement) -> impl Iterator<Item = &TableName> {
    let (method, effect) = (statement.method(), &statement.effect);
    let locks = method == Method::Toi && locks_table(effect.kind) || method.swaps() || statement.guards().is_some();
    (if locks { &effect.tables[..] } else { &[] }).iter().chain(statement.watches.iter().map(|watch| &watch.table))
}

impl Traffic {
    /// Notes at the first statement concerned what the whole plan will cost the clients.
    pub(crate) fn annotate(&self, plan: &mut Plan, graph: &TableGraph) {
        let failures = self.failures(plan, graph);
        let is_busy = |table: &TableName| self.busy.contains(table) && graph.has_table(table);
        if let Some(first) = plan.statements.iter_mut().find(|statement| contended_tables(statement).any(is_busy)) {
            let names = Vec::from_iter(self.busy.iter().filter(|table| is_busy(table)).map(ToString::to_string));
            let verb = match (self.is_inferred, names.len()) {
                (true, _) => "may be",
                (false, 1) => "is",
                (false, _) => "are",
            };
            let text = format!(
                "{} {verb} busy: {} transactions are open at once. Without a quiet moment, about {failures} will get error \
                 1213, and must be retried.",
                names.join(", "),
                self.open
            );
            first.reasons.push(Reason::new(ReasonCode::BusyTable, text));
        }
        for statement in &mut plan.statements {
            let own = BTreeSet::from_iter(contended_tables(statement).filter(|table| graph.has_table(table)).cloned());
            if !own.is_empty()
                && let Some(why) = self.why_no_quiet_moment(own.len() + graph.tables_rename_must_name(&own).len())
            {
                let text = format!("{why} Without one, the transactions that are open on its tables get error 1213.");
                return statement.reasons.push(Reason::new(ReasonCode::NoQuietMoment, text));
            }
        }
    }

    fn why_no_quiet_moment(&self, tables: usize) -> Option<String> {
        if let Some(node) = self.thread_pools.first() {
            return Some(format!("Node {node} has the thread pool (`thread_handling`), so TOI takes no quiet moment."));
        }
        let needed = (CONNECTIONS + tables.min(MOST_RELAYS)) as u64;
        let (node, spare) = self.spare_connections.iter().find(|(_, spare)| **spare < needed)?;
        Some(format!(
            "A quiet moment takes up to {needed} connections, and node {node} can spare {spare} (`max_user_connections`, \
             `max_connections`)."
        ))
    }

    /// About how many transactions the plan aborts.
    fn failures(&self, plan: &Plan, graph: &TableGraph) -> u64 {
        let (mut times, mut batch_end) = (0.0, 0);
        for (pass, batch) in batch_lengths(plan).into_iter().enumerate() {
            for statement in plan.statements_of(pass) {
                let Some(table) = contended_tables(statement).find(|table| self.busy.contains(table)) else { continue };
                let own = match statement.method() {
                    Method::Toi if pass < batch_end => FAILURES_PER_FOLLOWING_TOI,
                    Method::Toi => FAILURES_PER_TOI,
                    Method::ShadowTable => FAILURES_PER_COPY * statement.shadow_tables().len() as f64,
                    method if method.swaps() => FAILURES_PER_COPY,
                    _ => 0.0,
                };
                // Temporary triggers come, and go.
                let triggers = 2.0
                    * FAILURES_PER_TOI
                    * (statement.watches.len() + usize::from(statement.guards().is_some())) as f64;
                let may_wait = self.writers == 1 && self.thread_pools.is_empty() && !graph.is_read_by_appliers(table);
                times += (own + triggers) * if may_wait { FAILING_SHARE_IF_WAITING } else { 1.0 };
            }
            batch_end = batch_end.max(pass + batch);
        }
        (times * self.open as f64).ceil() as u64
    }
}
