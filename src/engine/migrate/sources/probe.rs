//! Reads what the protection of sources needs from the cluster. A dry run reads definitions and sizes only, and so finds each
//! source unchanged.

use std::collections::BTreeSet;

use super::ledger::Evidence;
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Connector, Session, programs};
use crate::engine::apply::backfill::ranges::Key;
use crate::engine::apply::backfill::recorder::Recorder;
use crate::engine::apply::context::fingerprints::{Fill, Fingerprints, MOST_FINGERPRINTS};
use crate::engine::apply::step::value_proof::PROVE_WITHIN;
use crate::engine::apply::watch::checksums;
use crate::engine::shadow_table::own_triggers::database_collation;
use crate::engine::shadow_table::surroundings::show_create;
use crate::plan::facts::TableName;
use crate::plan::past::FirstDefinition;
use crate::plan::{SourceColumn, TriggerKind};
use crate::server_error;
use crate::sql::Dialect;
use crate::text::thousands;
use crate::usage::Program;

/// The most rows of a table that gets checksums. The tool waits for that scan, even if it only reads one row.
pub(super) const MOST_COMPARED_ROWS: u64 = 1_000_000;
/// The same while the tool's transaction holds locks.
const MOST_ROWS_UNDER_LOCKS: u64 = 10_000;
const SEE_ALL_COMMITS: &str = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1";

pub(super) struct Probe<'a> {
    pub(super) connector: &'a Connector,
    /// The node of the tool's sessions. It is asked last, because the tool may have locked its tables there.
    pub(super) tools_node: String,
    pub(super) is_dry: bool,
    /// The tool's transaction holds locks.
    pub(super) is_hurried: bool,
}

impl Probe<'_> {
    /// Asks the first node that takes a session.
    pub(super) async fn ask<T>(
        &self,
        look: impl AsyncFnOnce(&mut Session) -> Result<T, ClusterError>,
    ) -> Result<T, ClusterError> {
        let mut nodes = Vec::from_iter(self.connector.nodes());
        nodes.sort_by_key(|node| node.name == self.tools_node);
        let mut failure = ClusterError::Unsupported("No node is configured.".to_owned());
        for node in nodes {
            let ready = async {
                let mut session = self.connector.observer(node).await?;
                session.query(SEE_ALL_COMMITS).await.map(|_| session)
            };
            match ready.await {
                Ok(mut session) => {
                    let seen = look(&mut session).await;
                    session.close().await;
                    return seen;
                }
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Empty if there is no such database.
    pub(super) async fn collation(&self, database: &str) -> Result<String, ClusterError> {
        self.ask(async |session| database_collation(session, database).await).await
    }

    /// A table that the account cannot read counts as absent. No plan can remove it either.
    pub(super) async fn definitions(&self, names: Vec<TableName>) -> Result<Vec<FirstDefinition>, ClusterError> {
        self.ask(async |session| {
            let mut all = Vec::new();
            for table in names {
                let sql = match show_create(session, &table).await {
                    Err(error) if error.is_denied() || error.is_unknown_column_or_table() => None,
                    Err(error) if error.code() == Some(server_error::BAD_DB_ERROR) => None,
                    shown => Some(shown?),
                };
                all.push(FirstDefinition { table, sql });
            }
            Ok(all)
        })
        .await
    }

    pub(super) async fn programs(&self, dialect: Dialect) -> Result<Vec<Program>, ClusterError> {
        let mut all = self.ask(async |session| programs(session, dialect).await).await?.all;
        all.retain(|program| TriggerKind::serves_application(&program.object.name));
        Ok(all)
    }

    /// The table of a trigger; `None` if there is no such trigger.
    pub(super) async fn table_of_trigger(&self, trigger: &TableName) -> Result<Option<TableName>, ClusterError> {
        const TABLE: &str =
            "SELECT event_object_table FROM information_schema.triggers WHERE trigger_schema = ? AND trigger_name = ?";
        let table =
            self.ask(async |session| session.query_with(TABLE, (&trigger.database, &trigger.table)).await?.scalar());
        Ok(table.await?.map(|table: String| TableName::new(&trigger.database, table)))
    }

    /// The present checksums of some columns of one table.
    pub(super) async fn checksums(&self, sources: &[SourceColumn]) -> Vec<Evidence> {
        let Some(first) = sources.first() else { return Vec::new() };
        let read = self.ask(async |session| {
            let rows = rows(session, if self.is_dry { &first.first_table } else { &first.table }).await?;
            if self.is_hurried && rows > MOST_ROWS_UNDER_LOCKS {
                return Ok(Err(
                    "the tool's transaction held locks, and a scan of that table would have kept clients waiting"
                        .to_owned(),
                ));
            }
            if rows > MOST_COMPARED_ROWS {
                return Ok(Err(format!("its table has over {} rows", thousands(MOST_COMPARED_ROWS))));
            }
            match self.is_dry {
                true => Ok(Ok(vec![String::new(); sources.len()])),
                false => checksums::read(session, &checksums::query(sources)).await.map(Ok),
            }
        });
        let unreadable = |error: ClusterError| Err(format!("it could not be read ({error})"));
        match read.await.unwrap_or_else(unreadable) {
            Ok(checksums) => checksums.into_iter().map(Evidence::Checksum).collect(),
            Err(why) => vec![Evidence::Unknown(why); sources.len()],
        }
    }

    /// Whether a fill is small enough for fingerprints.
    pub(super) async fn may_fingerprint(&self, fill: &Fill) -> bool {
        let Some(first) = fill.replay.updates.first().filter(|_| !self.is_dry) else { return false };
        let rows = self.ask(async |session| rows(session, &first.chunks.table).await).await;
        // A further statement of a fill begins with a scan for the values of clients.
        let most = if self.is_hurried && fill.earlier.is_some() { MOST_ROWS_UNDER_LOCKS } else { MOST_FINGERPRINTS };
        rows.is_ok_and(|rows| rows <= most)
    }

    /// Before a further statement of a fill: the rows in which clients have stored a value since the last one.
    pub(super) async fn clients_rows(&self, fill: &Fill, known: &Fingerprints) -> Option<BTreeSet<Key>> {
        self.record(fill, known, async |recorder, session| recorder.all_clients_rows(session).await).await
    }

    /// `None` if the rows cannot be read. Without fingerprints a replay only asks more.
    pub(super) async fn record<T>(
        &self,
        fill: &Fill,
        known: &Fingerprints,
        read: impl AsyncFnOnce(&Recorder<'_>, &mut Session) -> Result<T, ClusterError>,
    ) -> Option<T> {
        let read = self.ask(async |session| match Recorder::open(session, fill, known).await? {
            Some(recorder) => read(&recorder, session).await.map(Some),
            None => Ok(None),
        });
        read.await.inspect_err(|error| tracing::info!("A fill has no fingerprints. {error}")).ok()?
    }

    /// The first value of a query on the rows, or 0 if it has no row or the server rejects it.
    pub(super) async fn count(&self, query: &str) -> Result<u64, ClusterError> {
        if self.is_dry {
            return Ok(0);
        }
        match self.ask(async |session| session.ask(query, PROVE_WITHIN).await?.scalar()).await {
            // The statement itself adds a column of the query.
            Err(error) if error.is_unknown_column_or_table() => Ok(0),
            found => Ok(found?.unwrap_or(0)),
        }
    }
}

/// A table's rows by the server's statistics.
async fn rows(session: &mut Session, table: &TableName) -> Result<u64, ClusterError> {
    let facts = tables(session, Tables::Named(std::slice::from_ref(table))).await?.tables;
    Ok(facts.get(table).and_then(|facts| facts.rows).unwrap_or(0))
}
