//! The fast path for DDL on new, tiny tables, which can neither stall nor lose data and gets no run. A fresh install has hundreds.
//!
//! Each statement takes three round trips: the session's settings; the journal entry, in parallel with checks of table size and
//! locks; the statement itself. The nodes are compared once per batch.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::question::Terms;
use super::record::Entry;
use super::tool_session::{ToolSession, broken_session_failure};
use super::{Migration, without_run};
use crate::cluster::{Connector, Node, Session, catch_up, snapshot, sql_threads};
use crate::config::Settings;
use crate::consent::{Question, Risk, Subject};
use crate::ddl::ast::Kind;
use crate::endpoint::{Change, Endpoint, Reply};
use crate::engine::apply::safeguard::speller::{Request, Speller};
use crate::engine::apply::sender::blockers::is_clear;
use crate::engine::runtime::fingerprint::{Objects, affected_objects};
use crate::engine::runtime::reporter::Listener;
use crate::failure::{ExitCode, Failure};
use crate::plan::facts::TableName;
use crate::plan::{NewTables, Override, Plan, TINY_ROWS};
use crate::retry::{Backoff, retry};
use crate::run::pacing::Pacing;
use crate::sql::without_secrets;
use crate::verify::{Scope, compare};

/// How long a batch of statements may go on before the nodes' definitions are compared.
const MAX_UNVERIFIED_BATCH_TIME: Duration = Duration::from_secs(10);

/// Asks whether the client's session replicates DDL in TOI, with no statement timeout that could interrupt it.
const REPLICATES_IN_TOI_QUERY: &str =
    "SELECT @@SESSION.wsrep_on AND @@SESSION.wsrep_OSU_method = 'TOI' AND @@SESSION.max_statement_time = 0";

/// The state of the fast path. It runs no preflight, so it is available only after another statement has passed one.
pub(super) struct Shortcut {
    pub(super) tables: NewTables,
    pub(super) speller: Speller,
    /// DDL in TOI can stop the nodes' purge, and only a run pauses that. So no statement takes the fast path.
    pub(super) needs_purge_pause: bool,
    /// The tables that were changed since the nodes were last compared, and by how many statements.
    unverified: (BTreeSet<TableName>, usize),
    verified_at: Instant,
}

impl Shortcut {
    pub(super) fn new(tables: NewTables, home: &str) -> Self {
        Self {
            tables,
            speller: Speller::new(home),
            needs_purge_pause: false,
            unverified: Default::default(),
            verified_at: Instant::now(),
        }
    }
}

impl Migration<'_> {
    /// Sends a statement in the client's session, if it needs no run. `None` if it does.
    pub(super) async fn take_shortcut(
        &mut self,
        change: &Change,
        session: &ToolSession,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
    ) -> Result<Option<Reply>, Failure> {
        let tables = self.shortcut.as_ref().filter(|it| !it.needs_purge_pause).map(|shortcut| &shortcut.tables);
        let plan = tables.and_then(|tables| plan_of_shortcut(tables, change, session, &self.terms, self.settings));
        if plan.is_none()
            || self.shortcut.as_ref().is_some_and(|it| it.verified_at.elapsed() > MAX_UNVERIFIED_BATCH_TIME)
        {
            self.verify_shortcuts().await?;
        }
        let Some((plan, statement)) = plan.as_ref().and_then(|plan| Some((plan, plan.statements.last()?))) else {
            return Ok(None);
        };
        let (connector, table, objects) = (self.connector, statement.table(), affected_objects(&[statement]));
        let counted = table.as_ref().filter(|_| statement.effect.kind != Kind::CreateTable);
        let (is_recorded, is_tiny, is_clear, replicates) = tokio::join!(
            self.record(Entry { sends: Some(plan.for_journal()), ..Entry::default() }),
            is_tiny(connector, endpoint.node(), counted),
            all_nodes_are_clear(connector, &objects),
            async { change.backend.lock().await.values(REPLICATES_IN_TOI_QUERY).await },
        );
        let is_clear = is_clear || become_clear(connector, &objects).await;
        let may_send = is_recorded
            && is_tiny
            && is_clear
            && replicates.map_err(broken_session_failure)? == [[Some("1".to_owned())]];
        let sent_at = Instant::now();
        let reply = match &mut self.shortcut {
            Some(shortcut) if may_send => {
                let request = Request::of_migration(&change.sql, &statement.source);
                // What is not sent here gets a run, which asks.
                let may_hang = |cause| Err(Question::new(Risk::ClusterHang, &Subject::CLUSTER, cause));
                without_run::send(&mut shortcut.speller, connector, endpoint, change, request, &may_hang).await?.ok()
            }
            _ => None,
        };
        if reply.as_ref().is_none_or(|reply| reply.error.is_some()) {
            self.record(Entry { not_sent: true, ..Entry::default() }).await;
        } else if let Some((command, shortcut)) = self.command.as_mut().zip(self.shortcut.as_mut()) {
            sink.tool_statement(plan);
            command.tally.note_stall(sent_at.elapsed().as_secs_f64());
            command.note_run(plan.clone(), true);
            shortcut.unverified.0.extend(table);
            shortcut.unverified.1 += 1;
        }
        Ok(reply)
    }

    /// Compares the tables that were changed by shortcut on all nodes. If that fails, the command may change nothing more.
    pub(super) async fn verify_shortcuts(&mut self) -> Result<(), Failure> {
        let Some(shortcut) = &mut self.shortcut else { return Ok(()) };
        let (tables, count) = std::mem::take(&mut shortcut.unverified);
        shortcut.verified_at = Instant::now();
        if count == 0 {
            return Ok(());
        }
        let scope = Scope::of_tables(tables.into_iter().collect());
        let look = async |session: &mut Session| {
            session.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
            Ok((session.node().to_owned(), snapshot(session, &scope).await?))
        };
        let why = match self.connector.observe_all(look).await.into_iter().collect::<Result<Vec<_>, _>>() {
            Ok(seen) if compare(&seen).is_converged() => return Ok(()),
            Ok(_) => "The nodes have different definitions of them.".to_owned(),
            Err(error) => format!("The nodes could not be compared: {error}"),
        };
        self.shortcut = None;
        let failure =
            Failure::new(ExitCode::Unknown, format!("{count} statement(s) on new tables were sent in TOI. {why}"));
        Err(self.unverified.insert(failure.next("schema verify")).clone())
    }
}

/// The plan of a statement that needs no run as long as its table is tiny.
pub(super) fn plan_of_shortcut(
    tables: &NewTables,
    change: &Change,
    session: &ToolSession,
    terms: &Terms,
    settings: &Settings,
) -> Option<Plan> {
    if terms.wanted != Override::Auto || settings.pacing != Pacing::default() {
        return None;
    }
    let (script, database) = (session.script(&change.sql), session.database.as_deref());
    let plan = tables.plan(&change.sql, script, change.dialect, database, &settings.policy)?;
    Some(Plan { sent: Some(without_secrets(&change.sql).into_owned()), ..plan })
}

async fn all_nodes_are_clear(connector: &Connector, objects: &Objects) -> bool {
    // Only a run stops replication into the cluster around its DDL.
    let look = async |session: &mut Session| {
        Ok(is_clear(session, objects, true).await? && sql_threads::count(session).await? == 0)
    };
    let answers = connector.observe_all(look).await;
    answers.into_iter().all(|is_clear| is_clear.unwrap_or(false))
}

/// Checks again for locks. The size query looks like one while it runs, and so does the last statement while a node applies it.
async fn become_clear(connector: &Connector, objects: &Objects) -> bool {
    let look = async || {
        catch_up(connector, Duration::from_secs(1)).await;
        all_nodes_are_clear(connector, objects).await
    };
    retry!(3, Backoff::Steady(20), look().await, is_clear if !*is_clear)
}

async fn is_tiny(connector: &Connector, node: &Node, table: Option<&TableName>) -> bool {
    let Some(table) = table else { return true };
    let sql = format!("SELECT 1 FROM {} LIMIT {TINY_ROWS}, 1", table.quoted());
    connector.observe(node, async |session| session.query(&sql).await).await.is_ok_and(|beyond| beyond.is_empty())
}
