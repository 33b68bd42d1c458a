//! The session through which a statement in TOI is sent.

use super::Sender;
use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::context::tool_request::ClientSession;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::speller::{NotDone, Ordered};
use crate::ordering::Form;
use crate::plan::PlannedStatement;
use crate::sql::SessionSetup;

/// How long the statement may wait for a lock on the node that it is sent to, before it is replicated. In seconds.
const LOCK_WAIT_SECONDS: u64 = 5;

/// Saves the timeouts of the migration's session, which a TOI statement overrides. `RESTORE_TIMEOUTS_SQL` restores them.
const SAVE_TIMEOUTS_SQL: &str =
    "SET @galera_schema_lock_wait = @@lock_wait_timeout, @galera_schema_time = @@max_statement_time";
const RESTORE_TIMEOUTS_SQL: &str = "SET SESSION lock_wait_timeout = @galera_schema_lock_wait, max_statement_time = @galera_schema_time, \
    wait_timeout = 28800";

/// Which session is to send a statement.
#[derive(Clone)]
pub(crate) enum Via<'a> {
    /// One of the run's own on the writer, with this setup.
    Run(&'a SessionSetup),
    /// The same on another node.
    Node(usize, &'a SessionSetup),
    Migration,
    /// The migration's, which stays set up from one statement of a batch to the next.
    Batch(&'a PlannedStatement),
    Client(ClientSession),
}

impl<'a> Via<'a> {
    /// The sessions that may send a statement, in the order in which they are tried. `enter` is its USE.
    pub(super) fn sessions_to_try(&self, ordered: &Ordered, enter: &'a SessionSetup) -> Vec<Self> {
        match (ordered.form(), self) {
            (Some(Form::Steps { .. }), Self::Client(client)) if !client.is_entitled => Vec::new(),
            (Some(Form::Steps { .. }), Self::Migration | Self::Batch(_) | Self::Client(_)) => vec![Self::Run(enter)],
            // A client seldom has the privileges to name other tables.
            (Some(Form::Statement(_)), Self::Client(client)) if client.is_entitled => {
                vec![self.clone(), Self::Migration]
            }
            _ => vec![self.clone()],
        }
    }
}

pub(super) enum ToiSession {
    Run(SessionSetup, Session),
    /// The connection that holds the migration's settings and user variables from one statement to the next.
    Migration(MigrationSession),
    /// The session of the migration tool that sent the statement to `schema migrate`.
    Client(ClientSession),
}

impl ToiSession {
    pub(super) fn node(&self) -> &str {
        match self {
            Self::Run(_, session) | Self::Migration(MigrationSession { session, .. }) => session.node(),
            Self::Client(client) => client.node(),
        }
    }

    /// Makes sure that the statement cannot arrive after the lease has lapsed. A tool's session keeps its own timeouts.
    pub(super) async fn tie_to_lease(&mut self, nodes: &Nodes) -> Result<(), ClusterError> {
        match self {
            Self::Run(_, session) | Self::Migration(MigrationSession { session, .. }) => {
                nodes.tie_to_lease(session).await
            }
            Self::Client(_) => nodes.renew_lease().await,
        }
    }

    pub(super) async fn execute(&mut self, ordered: &Ordered) -> Result<(), NotDone> {
        match self {
            Self::Run(_, session) => ordered.send(session).await.map(drop).map_err(|error| ordered.failure(error)),
            Self::Migration(open) => {
                open.forget_database();
                open.send_in_toi(ordered).await
            }
            Self::Client(client) => client.execute(ordered).await,
        }
    }

    pub(super) async fn close(self) {
        if let Self::Run(_, session) | Self::Migration(MigrationSession { session, .. }) = self {
            session.close().await;
        }
    }
}

impl Sender<'_, '_> {
    /// The session for a statement, tied to the lease.
    pub(super) async fn open(&mut self, via: &Via<'_>) -> Result<ToiSession, ClusterError> {
        let writer = self.nodes().writer;
        let mut session = match (via, self.run_context()) {
            (Via::Run(setup), _) => own_session(self.nodes(), writer, setup).await?,
            (Via::Node(node, setup), _) => own_session(self.nodes(), *node, setup).await?,
            (Via::Client(client), _) => ToiSession::Client(client.clone()),
            (Via::Batch(statement), Some(cx)) => match reusable_migration_session(cx, statement) {
                // Its idle limit is still in force, so each statement of a batch takes one round trip.
                Some(open) => return cx.nodes.renew_lease().await.map(|()| ToiSession::Migration(open)),
                None => migration_toi_session(cx).await?,
            },
            (Via::Migration, Some(cx)) => migration_toi_session(cx).await?,
            (_, None) => return Err(ClusterError::Unsupported("A migration needs a run. This is a bug.".to_owned())),
        };
        session.tie_to_lease(self.nodes()).await?;
        Ok(session)
    }

    /// Keeps a session for the next statement.
    pub(super) async fn put_back(&mut self, session: ToiSession) {
        match (session, self.run_context()) {
            (ToiSession::Run(setup, session), _) => self.nodes().sender.sessions.push((setup, session)),
            (ToiSession::Migration(open), Some(cx)) => {
                MigrationSession { owes: Some(RESTORE_TIMEOUTS_SQL), ..open }.put_back(cx)
            }
            (session, _) => session.close().await,
        }
    }

    /// Lets the migration's session idle again, with the variables that it holds. If this fails, its next use restores it.
    pub(super) async fn untie_migration_session(&mut self) {
        if let Some(open) = self.run_context().and_then(|cx| cx.session.open.as_mut())
            && open.owes.take_if(|owed| *owed == RESTORE_TIMEOUTS_SQL).is_some()
        {
            let _ = open.session.query(RESTORE_TIMEOUTS_SQL).await;
        }
    }
}

async fn own_session(nodes: &mut Nodes, node: usize, setup: &SessionSetup) -> Result<ToiSession, ClusterError> {
    // After any wait, the server may have ended a session that is tied to the lease.
    if !nodes.sender.is_back_to_back() {
        nodes.sender.close_sessions().await;
    }
    let fits = |(its_setup, session): &mut (_, Session)| its_setup == setup && session.node() == nodes.all[node].name;
    if let Some((setup, session)) = nodes.sender.sessions.extract_if(.., fits).next() {
        return Ok(ToiSession::Run(setup, session));
    }
    let mut session = nodes.session(node).await?;
    // Under `replicate_do_db`, appliers skip a statement that has no default database.
    let home = SessionSetup::in_database(setup.database().is_none().then(|| nodes.speller.home()));
    set_up_for_toi(&mut session, &home.and(setup)).await?;
    Ok(ToiSession::Run(setup.clone(), session))
}

/// The migration's session, if it has just sent the statement before this one, and no SET or USE stands between them.
fn reusable_migration_session(cx: &mut Context<'_>, statement: &PlannedStatement) -> Option<MigrationSession> {
    let is_set_up = |open: &mut MigrationSession| {
        let follows = open.done + 1 == statement.index && statement.source.steps.is_empty();
        follows && open.owes == Some(RESTORE_TIMEOUTS_SQL) && open.database == statement.source.database
    };
    Some(MigrationSession { done: statement.index, ..cx.session.open.take_if(is_set_up)? })
}

/// The session of the migration, ready for the statement of the pass.
async fn migration_toi_session(cx: &mut Context<'_>) -> Result<ToiSession, ClusterError> {
    let statement = cx.pass.statement(0);
    let mut open =
        MigrationSession::take_for(cx, statement, &[SAVE_TIMEOUTS_SQL, &toi_setup_query(SessionSetup::NONE)]).await?;
    if let Some(statement) = statement {
        open.run_steps_before(cx.pass, statement).await?;
    }
    open.session.query(SAVE_TIMEOUTS_SQL).await?;
    set_up_for_toi(&mut open.session, SessionSetup::NONE).await?;
    Ok(ToiSession::Migration(open))
}

fn toi_setup_query(before: &SessionSetup) -> String {
    // No `max_statement_time`: it would end the statement on one node only. The SELECT comes last, to catch a migration that has
    // switched replication or TOI off.
    format!(
        "SET SESSION wsrep_OSU_method = 'TOI', lock_wait_timeout = {LOCK_WAIT_SECONDS}{before}; SET SESSION max_statement_time = 0; \
         SELECT @@SESSION.wsrep_on AND @@SESSION.wsrep_OSU_method = 'TOI'"
    )
}

/// Sets a session to TOI and runs the setup `before`. Fails if its DDL would then not replicate.
async fn set_up_for_toi(session: &mut Session, before: &SessionSetup) -> Result<(), ClusterError> {
    let sets = session.query_all(&toi_setup_query(before)).await?;
    let reaches_all: Option<bool> = sets.last().map(crate::cluster::Rows::scalar).transpose()?.flatten();
    if reaches_all != Some(true) {
        return Err(ClusterError::Unsupported(format!(
            "The session with {} would run the statement on that node only: the migration has changed wsrep_on or \
             wsrep_OSU_method. Nothing was sent.",
            session.node()
        )));
    }
    Ok(())
}
