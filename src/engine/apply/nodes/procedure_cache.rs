//! Turns off the nodes' cache of stored procedures and functions around DDL, on servers where it can crash a node.
//!
//! From 11.2 on, a cached procedure parses a statement again when its table has changed. If an applier aborts the session
//! just then, the rollback finds no statement and the node crashes (`sp_lex_keeper::validate_lex_and_exec_core`, seen on
//! 11.8.10). With `stored_program_cache = 0` each CALL loads its procedure anew, and has nothing to parse again.
//!
//! The former size is kept in a view that only its node has, so it outlives a killed run.

use std::time::Duration;

use tokio::time::Instant;

use super::Nodes;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::consent::Risk;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::engine::scratch::session::unreplicated;
use crate::quirk::Quirk;
use crate::server_error;

/// For how long a look at the caches is relied on. A node that restarts has its cache again.
const READING_VALID_FOR: Duration = Duration::from_secs(1);
/// The time that calls get to end, if they have begun with a cached procedure.
const RUNNING_CALL_GRACE: Duration = Duration::from_millis(100);
/// For how long the caches stay off after DDL. Further DDL often follows, and a backfill should not slow each CALL.
const CACHE_OFF_AFTER_DDL: Duration = Duration::from_secs(10);
/// For how long a node is watched for calls and conflicts.
const CALL_SAMPLE_TIME: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct ProcedureCache {
    last_look: Option<Instant>,
    /// Set while a node may have its cache off.
    restore_at: Option<Instant>,
}

impl ProcedureCache {
    /// The process that has begun a run may have left a cache off.
    pub(crate) fn take_over(&mut self) {
        self.restore_at = Some(Instant::now());
    }

    fn restore_later(&mut self) {
        self.restore_at = Some(Instant::now() + CACHE_OFF_AFTER_DDL);
    }
}

/// A node's cache size, and its number of CALL statements since it started.
#[derive(Clone, Copy)]
struct Reading {
    size: u64,
    calls: u64,
    /// The application has stored procedures or functions.
    has_routines: bool,
    /// The server does not count the calls of functions.
    has_functions: bool,
}

/// A node whose clients call procedures and meet conflicts, and whose cache could not be turned off.
pub(crate) struct AtRisk {
    node: String,
    error: ClusterError,
}

impl AtRisk {
    pub(crate) fn warning(&self) -> String {
        format!(
            "Clients of {} call stored routines and meet conflicts. By a server bug, DDL can then crash the node. \
             `stored_program_cache` could not be set to 0 to prevent that. {}",
            self.node, self.error
        )
    }
}

impl Nodes {
    /// Before DDL on a table of the application. Nodes without stored routines are left alone.
    pub(crate) async fn turn_procedure_cache_off(&mut self) -> Result<Option<AtRisk>, ClusterError> {
        if self.procedure_cache.last_look.is_some_and(|at| at.elapsed() < READING_VALID_FOR) || !self.reparses().await?
        {
            return Ok(None);
        }
        let (mut turned_off, mut at_risk) = (false, None);
        for (node, reading) in self.readings().await.into_iter().enumerate() {
            let before = match reading {
                Ok(before) => before,
                Err(error) if self.mode.must_ask(Risk::ProcedureCrash) && !self.mode.must_go_on => return Err(error),
                Err(error) => {
                    tracing::warn!("The procedure cache of {} may be on during this DDL. {error}", self.name(node));
                    continue;
                }
            };
            match before {
                // The cache may be off since earlier DDL. Then it stays off for this DDL too.
                Reading { size: 0, .. } => {
                    self.procedure_cache.restore_later();
                    continue;
                }
                Reading { calls: 0, has_routines: false, .. } => continue,
                _ => self.procedure_cache.restore_later(),
            }
            let view = size_view(self.speller.home());
            let keep = format!("CREATE OR REPLACE VIEW {view} AS SELECT {} AS size", before.size);
            // Making a view outdates all cached procedures, also those of idle connections.
            match self.on_node_alone(node, &format!("{keep}; SET GLOBAL stored_program_cache = 0; {keep}")).await {
                Ok(()) => turned_off = true,
                Err(error) if at_risk.is_none() && has_calls_and_conflicts(self.observer(node).await?).await? => {
                    at_risk = Some(AtRisk { node: self.name(node), error });
                }
                Err(error) => tracing::info!("The procedure cache stays on: {error}"),
            }
        }
        if turned_off {
            tracing::info!("stored_program_cache is 0 until the DDL has ended.");
            Wait::new("running calls to end", RUNNING_CALL_GRACE, Stop::NEVER).sit_out().await;
        }
        let is_refused = at_risk.is_some() && self.mode.must_ask(Risk::ProcedureCrash);
        self.procedure_cache.last_look = (!is_refused).then(Instant::now);
        Ok(at_risk)
    }

    /// Between chunks, and while a run is paused.
    pub(crate) async fn restore_procedure_cache_when_due(&mut self) {
        if self.procedure_cache.restore_at.is_some_and(|at| at <= Instant::now()) {
            self.restore_procedure_cache().await;
        }
    }

    /// Returns a sentence on each node that fails. It is tried again while the run lasts.
    pub(super) async fn restore_procedure_cache(&mut self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.procedure_cache.restore_at.take().is_none() || !self.reparses().await.unwrap_or(true) {
            return problems;
        }
        self.procedure_cache.last_look = None;
        for (node, reading) in self.readings().await.into_iter().enumerate() {
            if let Err(error) = async { self.restore_size(node, reading?).await }.await {
                let (name, restore) = (self.name(node), restore_sql(self.speller.home()));
                problems.push(format!("stored_program_cache may still be 0 on {name}. Run `{restore}` there. {error}"));
                self.procedure_cache.restore_later();
            }
        }
        problems
    }

    /// A size of 0 that the DBA has set stays, because it has no view.
    async fn restore_size(&self, node: usize, now: Reading) -> Result<(), ClusterError> {
        let view = size_view(self.speller.home());
        let drop_view = format!("DROP VIEW IF EXISTS {view}");
        if now.size > 0 {
            // A view that stays does no harm, and an account that could not turn the cache off cannot drop it.
            let _ = self.on_node_alone(node, &drop_view).await;
            return Ok(());
        }
        let restore = format!("{}; {drop_view}", restore_sql(self.speller.home()));
        match self.on_node_alone(node, &restore).await {
            Err(error) if error.code() != Some(server_error::NO_SUCH_TABLE) => Err(error),
            _ => Ok(()),
        }
    }

    /// Any node can say it, since all run the same version.
    async fn reparses(&mut self) -> Result<bool, ClusterError> {
        let version = match self.observers.iter().flatten().next() {
            Some(observer) => observer.version(),
            None => self.writer_observer().await?.version(),
        };
        Ok(Quirk::ReparsesTriggers.is_in(version?))
    }

    async fn readings(&mut self) -> Vec<Result<Reading, ClusterError>> {
        self.on_all(async |_, observer| read(observer).await).await
    }

    async fn on_node_alone(&self, node: usize, sql: &str) -> Result<(), ClusterError> {
        let mut session = unreplicated(&self.connector, &self.all[node]).await?;
        let done = session.query_all(sql).await;
        session.close().await;
        done.map(drop)
    }
}

fn size_view(home: &str) -> String {
    format!("{}.stored_program_cache", quote_name(home))
}

pub(crate) fn restore_sql(home: &str) -> String {
    format!("SET GLOBAL stored_program_cache = (SELECT size FROM {})", size_view(home))
}

/// Whether a run has turned the node's cache off, and not on again. `home` is the journal's database.
pub(crate) async fn is_left_off(session: &mut Session, home: &str) -> bool {
    let sql = format!("SELECT 1 FROM {} WHERE @@GLOBAL.stored_program_cache = 0", size_view(home));
    session.query(&sql).await.is_ok_and(|rows| !rows.is_empty())
}

async fn read(observer: &mut Session) -> Result<Reading, ClusterError> {
    const SQL: &str = "SELECT @@GLOBAL.stored_program_cache AS size, CAST(variable_value AS UNSIGNED) AS calls, r.* \
        FROM information_schema.global_status, \
        (SELECT COUNT(*) > 0 AS has_routines, IFNULL(MAX(routine_type <> 'PROCEDURE'), 0) AS has_functions \
        FROM information_schema.routines WHERE routine_schema NOT IN ('sys', 'mysql')) AS r \
        WHERE variable_name = 'COM_CALL_PROCEDURE'";
    let rows = observer.query(SQL).await?;
    let missing = || ClusterError::Shape { node: observer.node().to_owned(), what: "no Com_call_procedure".to_owned() };
    let row = rows.first().ok_or_else(missing)?;
    Ok(Reading {
        size: row.get("size")?,
        calls: row.get("calls")?,
        has_routines: row.get("has_routines")?,
        has_functions: row.get("has_functions")?,
    })
}

/// Whether a node may get calls, and aborts clients at present.
async fn has_calls_and_conflicts(observer: &mut Session) -> Result<bool, ClusterError> {
    let mut counters = async || -> Result<(Reading, u64), ClusterError> {
        Ok((read(observer).await?, observer.wsrep_status().await?.number("wsrep_local_bf_aborts")))
    };
    let before = counters().await?;
    Wait::new("a second reading", CALL_SAMPLE_TIME, Stop::NEVER).sit_out().await;
    let now = counters().await?;
    Ok((now.0.has_functions || now.0.calls > before.0.calls) && now.1 > before.1)
}
