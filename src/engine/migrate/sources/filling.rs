//! One statement of a tool's fill, from its announcement until its fingerprints are noted.
//!
//! A fingerprint must be taken while the statement holds its row. A client that waits for that row writes right after the commit, and its
//! value would then pass for the fill's own.

use std::collections::{BTreeMap, BTreeSet};

use super::probe::{MOST_COMPARED_ROWS, Probe};
use crate::cluster::{ClusterError, Node, Session};
use crate::dml::updated_rows_clause;
use crate::engine::apply::backfill::ranges::{Key, keys_in};
use crate::engine::apply::backfill::recorder::Recorder;
use crate::engine::apply::context::fingerprints::{Fill, Fingerprints};
use crate::plan::past::Sent;
use crate::sql::{SessionSetup, dialect_after, quote_name};

pub(super) struct Filling {
    pub(super) fill: Fill,
    /// The rows in which clients had stored a value before it. `None` if the fill gets no fingerprints.
    clients_rows: Option<BTreeSet<Key>>,
    /// For an UPDATE of some rows: the query for their keys, and the session that reads it as the tool's does.
    matching: Option<(String, SessionSetup)>,
    taken: Taken,
}

/// The fingerprints that were taken while the statement held its rows.
enum Taken {
    None,
    All(Vec<u64>),
    /// Those of the rows that it matches, by the marks of their keys.
    Matched(BTreeMap<u64, u64>),
}

impl Filling {
    pub(super) async fn begin(probe: &Probe<'_>, fill: Fill, sent: &Sent, known: &Fingerprints) -> Self {
        let clients_rows = match &fill.earlier {
            _ if !probe.may_fingerprint(&fill).await => None,
            Some(_) if known.knows(&fill.id) => probe.clients_rows(&fill, known).await,
            Some(_) => None,
            None => Some(BTreeSet::new()),
        };
        let setup = SessionSetup::in_database(sent.database.as_deref()).with_migration_sets(&sent.settings);
        let matching = matching_keys_query(&fill, sent).map(|query| (query, setup));
        Self { fill, clients_rows, matching, taken: Taken::None }
    }

    pub(super) fn gets_fingerprints(&self) -> bool {
        self.clients_rows.is_some()
    }

    pub(super) fn note_chunks(&mut self, fingerprints: Option<Vec<u64>>) {
        self.taken = fingerprints.map_or(Taken::None, Taken::All);
    }

    /// Reads what a statement that has run whole has stored, before it commits. Only the tool's own node can show that.
    pub(super) async fn see_uncommitted(&mut self, probe: &Probe<'_>, known: &Fingerprints) {
        match self.read_uncommitted(probe, known).await {
            Ok(Some(taken)) => self.taken = taken,
            // Without fingerprints a replay only asks more.
            failed => {
                tracing::info!("A fill could not be read before its commit. {:?}", failed.err());
                self.clients_rows = None;
            }
        }
    }

    async fn read_uncommitted(&self, probe: &Probe<'_>, known: &Fingerprints) -> Result<Option<Taken>, ClusterError> {
        let Some(clients_rows) = &self.clients_rows else { return Ok(None) };
        let node = probe.connector.node(&probe.tools_node)?;
        let matched = match &self.matching {
            Some((query, setup)) => Some(matched_keys(probe, node, query, setup).await?),
            None => None,
        };
        if matched.as_ref().is_some_and(|keys| keys.len() as u64 > MOST_COMPARED_ROWS) {
            return Ok(None);
        }
        let read = async |session: &mut Session| {
            let Some(recorder) = Recorder::open(session, &self.fill, known).await? else { return Ok(None) };
            session.query_all("SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED; START TRANSACTION").await?;
            Ok(Some(match &matched {
                Some(keys) => Taken::Matched(recorder.fingerprints_of(session, keys).await?),
                None => Taken::All(recorder.all_fingerprints(session, clients_rows).await?),
            }))
        };
        let mut session = probe.connector.observer(node).await?;
        let taken = read(&mut session).await;
        // A session that is still in the transaction must not serve another reader.
        if session.roll_back().await.is_ok() {
            session.close().await;
        }
        taken
    }

    /// The fingerprints of the whole fill, once this statement has committed.
    pub(super) async fn fingerprints(&mut self, probe: &Probe<'_>, known: &Fingerprints) -> Option<Vec<u64>> {
        let taken = std::mem::replace(&mut self.taken, Taken::None);
        let (fill, clients_rows) = (&self.fill, self.clients_rows.as_ref()?);
        match taken {
            Taken::All(all) => Some(all),
            Taken::Matched(own) => {
                probe
                    .record(fill, known, async |it, session| it.fingerprints_beside(session, clients_rows, &own).await)
                    .await
            }
            // Under LOCK TABLES no other session can read the rows, and a fence keeps clients out.
            Taken::None => {
                probe.record(fill, known, async |it, session| it.all_fingerprints(session, clients_rows).await).await
            }
        }
    }
}

/// `None` if the statement writes every row of its table.
fn matching_keys_query(fill: &Fill, sent: &Sent) -> Option<String> {
    let chunks = &fill.replay.updates.last()?.chunks;
    let rows = updated_rows_clause(&sent.sql, dialect_after(&sent.settings, fill.dialect))?;
    let row = chunks.shown.as_deref().map_or_else(String::new, |shown| quote_name(shown) + ".");
    let is_total = chunks.shown.is_none() && rows.ends_with(" WHERE (TRUE\n)");
    (!is_total)
        .then(|| format!("SELECT {} {rows} LIMIT {}", chunks.trigger_key_literals_sql(&row), MOST_COMPARED_ROWS + 1))
}

/// The statement has locked its rows, so their committed values still meet its condition.
async fn matched_keys(
    probe: &Probe<'_>,
    node: &Node,
    query: &str,
    setup: &SessionSetup,
) -> Result<Vec<Key>, ClusterError> {
    const WITHOUT_LOCKS: &str = "SET SESSION autocommit = 1; SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";
    let mut session = probe.connector.session(node).await?;
    session.query_all(&format!("DO 0{setup}; {WITHOUT_LOCKS}")).await?;
    let keys = keys_in(&session.query(query).await?);
    session.close().await;
    keys
}
