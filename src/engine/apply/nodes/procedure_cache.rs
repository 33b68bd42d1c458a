//! Turns off the nodes' cache of stored procedures around DDL, on servers where a cached procedure can crash its node.
//!
//! From 11.2 on, a cached procedure parses a statement again when its table has changed. If an applier aborts the session
//! just then, the rollback finds no statement and the node crashes (`sp_lex_keeper::validate_lex_and_exec_core`, seen on
//! 11.8.10). With `stored_program_cache = 0` each CALL loads its procedure anew, and has nothing to parse again.
//!
//! The former size is kept in a view that only its node has, so it outlives a killed run.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Nodes;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::scratch::session::unreplicated;
use crate::quirk::Quirk;
use crate::server_error;

/// The `--accept` code for DDL although a node's cache cannot be turned off.
pub(crate) const PROCEDURE_CRASH: &str = "procedure-crash";

/// For how long a look at the caches is relied on. A node that restarts has its cache again.
const FRESH: Duration = Duration::from_secs(1);
/// The time that calls get to end, if they have begun with a cached procedure.
const GRACE: Duration = Duration::from_millis(100);
/// For how long the caches stay off after DDL. Further DDL often follows, and a backfill should not slow each CALL.
const LINGER: Duration = Duration::from_secs(10);
/// For how long a node is watched for calls and conflicts.
const SAMPLE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct ProcedureCache {
    /// A node may have its cache off, by this process or by the one that has begun the run.
    pub(crate) may_be_off: bool,
    /// DDL must not be sent while a node is at risk.
    pub(crate) needs_consent: bool,
    last_look: Option<Instant>,
}

/// A node's cache size, and its number of CALL statements since it started.
#[derive(Clone, Copy)]
struct Reading {
    size: u64,
    calls: u64,
}

/// A node whose clients call procedures and meet conflicts, and whose cache could not be turned off.
pub(crate) struct AtRisk {
    node: String,
    error: ClusterError,
}

impl AtRisk {
    pub(crate) fn warning(&self) -> String {
        format!(
            "Clients of {} call stored procedures and meet conflicts. By a server bug, DDL can then crash the node. \
             `stored_program_cache` could not be set to 0 to prevent that. {}",
            self.node, self.error
        )
    }
}

impl Nodes {
    /// Before DDL on a table of the application. Nodes that have never run a CALL are left alone.
    pub(crate) async fn turn_procedure_cache_off(&mut self) -> Result<Option<AtRisk>, ClusterError> {
        if self.procedure_cache.last_look.is_some_and(|at| at.elapsed() < FRESH) || !self.reparses().await? {
            return Ok(None);
        }
        let (mut turned_off, mut at_risk) = (false, None);
        for (node, before) in self.readings().await {
            self.procedure_cache.may_be_off |= before.size == 0;
            if before.size == 0 || before.calls == 0 {
                continue;
            }
            self.procedure_cache.may_be_off = true;
            let view = self.size_view();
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
            sleep(GRACE).await;
        }
        let is_refused = at_risk.is_some() && self.procedure_cache.needs_consent;
        self.procedure_cache.last_look = (!is_refused).then(Instant::now);
        Ok(at_risk)
    }

    /// Between chunks, and while a run is paused.
    pub(crate) async fn restore_procedure_cache_when_due(&mut self) {
        if self.procedure_cache.last_look.is_none_or(|at| at.elapsed() > LINGER) {
            self.restore_procedure_cache().await;
        }
    }

    /// A size of 0 that the DBA has set stays, because it has no view.
    pub(super) async fn restore_procedure_cache(&mut self) {
        if !std::mem::take(&mut self.procedure_cache.may_be_off) || !self.reparses().await.unwrap_or(true) {
            return;
        }
        self.procedure_cache.last_look = None;
        let view = self.size_view();
        for (node, reading) in self.readings().await {
            let mut sql = format!("DROP VIEW IF EXISTS {view}");
            if reading.size == 0 {
                sql = format!("SET GLOBAL stored_program_cache = (SELECT size FROM {view}); {sql}");
            }
            match self.on_node_alone(node, &sql).await {
                Err(error) if reading.size == 0 && error.code() != Some(server_error::NO_SUCH_TABLE) => {
                    tracing::warn!("stored_program_cache is still 0. The view {view} has its former value. {error}");
                }
                _ => {}
            }
        }
    }

    async fn reparses(&mut self) -> Result<bool, ClusterError> {
        Ok(Quirk::ReparsesTriggers.is_in(self.writer_observer().await?.version()?))
    }

    fn size_view(&self) -> String {
        format!("{}.stored_program_cache", quote_name(self.speller.home()))
    }

    /// Of the nodes that answer.
    async fn readings(&mut self) -> Vec<(usize, Reading)> {
        let readings = self.on_all(async |_, observer| read(observer).await).await;
        readings.into_iter().enumerate().filter_map(|(node, reading)| Some((node, reading.ok()?))).collect()
    }

    async fn on_node_alone(&self, node: usize, sql: &str) -> Result<(), ClusterError> {
        let mut session = unreplicated(&self.connector, &self.all[node]).await?;
        let done = session.query_all(sql).await;
        session.close().await;
        done.map(drop)
    }
}

async fn read(observer: &mut Session) -> Result<Reading, ClusterError> {
    const SQL: &str = "SELECT @@GLOBAL.stored_program_cache AS size, CAST(variable_value AS UNSIGNED) AS calls \
                       FROM information_schema.global_status WHERE variable_name = 'COM_CALL_PROCEDURE'";
    let rows = observer.query(SQL).await?;
    let missing = || ClusterError::Shape { node: observer.node().to_owned(), what: "no Com_call_procedure".to_owned() };
    let row = rows.first().ok_or_else(missing)?;
    Ok(Reading { size: row.get("size")?, calls: row.get("calls")? })
}

/// Whether a node gets calls and aborts clients at present.
async fn has_calls_and_conflicts(observer: &mut Session) -> Result<bool, ClusterError> {
    let mut counters = async || -> Result<(u64, u64), ClusterError> {
        Ok((read(observer).await?.calls, observer.wsrep_status().await?.number("wsrep_local_bf_aborts")))
    };
    let before = counters().await?;
    sleep(SAMPLE).await;
    let now = counters().await?;
    Ok(now.0 > before.0 && now.1 > before.1)
}
