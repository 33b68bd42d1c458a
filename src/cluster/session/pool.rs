//! Sessions that are kept for the next step, because a login takes four round trips.
//!
//! Only a command that asks for it keeps any, and none while a node is drained: there they would count as clients.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::Session;
use super::pipeline::MissingPlugins;

/// A session that has waited for longer is not used again: its node may have restarted.
const MAX_IDLE_TIME: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Idle {
    purpose: String,
    session: Session,
    since: Instant,
}

/// `None` while no session is kept.
type Shared = Mutex<Option<Vec<Idle>>>;

/// The idle sessions of one command.
#[derive(Clone, Debug, Default)]
pub(in crate::cluster) struct Pool {
    idle: Arc<Shared>,
    missing_plugins: MissingPlugins,
}

/// Where a session goes when it is closed, and what it is set up for.
#[derive(Clone, Debug)]
pub(in crate::cluster) struct WayBack {
    pool: Weak<Shared>,
    purpose: String,
}

fn lock_idle_sessions(shared: &Shared) -> MutexGuard<'_, Option<Vec<Idle>>> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Pool {
    pub(in crate::cluster) fn open(&self) {
        lock_idle_sessions(&self.idle).get_or_insert_default();
    }

    /// Ends the idle sessions, and keeps none from now on.
    pub(in crate::cluster) async fn close(&self) {
        let idle = lock_idle_sessions(&self.idle).take().unwrap_or_default();
        join_all(idle.into_iter().map(|idle| idle.session.disconnect())).await;
    }

    /// A session with that node which is set up for that purpose.
    pub(in crate::cluster) async fn take(&self, node: &str, purpose: &str) -> Option<Session> {
        let (found, stale) = {
            let mut all = lock_idle_sessions(&self.idle);
            let all = all.as_mut()?;
            let stale: Vec<Idle> = all.extract_if(.., |idle| idle.since.elapsed() > MAX_IDLE_TIME).collect();
            let at = all.iter().position(|idle| idle.session.node() == node && idle.purpose == purpose);
            (at.map(|at| all.remove(at).session), stale)
        };
        join_all(stale.into_iter().map(|idle| idle.session.disconnect())).await;
        found
    }

    /// What a new session may take over from the others: nothing, unless sessions are kept.
    pub(in crate::cluster) fn missing_plugins(&self) -> MissingPlugins {
        if lock_idle_sessions(&self.idle).is_some() { self.missing_plugins.clone() } else { MissingPlugins::default() }
    }

    pub(in crate::cluster) fn way_back(&self, purpose: &str) -> WayBack {
        WayBack { pool: Arc::downgrade(&self.idle), purpose: purpose.to_owned() }
    }
}

impl WayBack {
    /// Keeps the session. Returns it where none is kept.
    pub(super) fn keep(self, session: Session) -> Option<Session> {
        let Some(pool) = self.pool.upgrade() else { return Some(session) };
        match lock_idle_sessions(&pool).as_mut() {
            Some(all) => all.push(Idle { purpose: self.purpose, session, since: Instant::now() }),
            None => return Some(session),
        }
        None
    }
}
