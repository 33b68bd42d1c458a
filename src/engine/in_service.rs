//! Whether a node may have clients: one that has lost the cluster, and clients that come to a drained node past every balancer.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::executor::Executor;
use super::look::{changes_or, provider};
use crate::balancer::{Error, Fleet, FleetSaved, Trouble};
use crate::cluster::{ClusterError, Connector, Session, quote_text};
use crate::failure::sentence;
use crate::run::Event;

/// How long a node may find its cluster by itself before it is asked to join again.
const BY_ITSELF: Duration = Duration::from_secs(5);
/// How often a node is asked while it is waited for.
const LOOK: Duration = Duration::from_millis(200);
/// How long a node that is back may take until it is ready, where no policy says so.
const READY_WITHIN: Duration = Duration::from_secs(15);

/// Why a node must not have clients now; `None` when it may.
async fn unfit(session: &mut Session) -> Result<Option<String>, ClusterError> {
    let now = provider(session).await?;
    let why = match (now.primary, now.ready, now.state) {
        (true, true, 4) => return Ok(None),
        (false, ..) => "it has lost the other nodes (wsrep_cluster_status)",
        (_, false, _) => "it takes no statements (wsrep_ready is OFF)",
        _ => "it is not Synced",
    };
    Ok(Some(why.to_owned()))
}

/// Waits until a node may have clients.
///
/// # Errors
/// Why it may not.
async fn ready(
    connector: &Connector,
    name: &str,
    within: Duration,
    mut meanwhile: impl AsyncFnMut(),
) -> Result<(), String> {
    let deadline = Instant::now() + within;
    loop {
        let look = async { connector.look(connector.node(name)?, unfit).await };
        let why = match look.await {
            Ok(None) => return Ok(()),
            Ok(Some(why)) => why,
            Err(error) => error.to_string(),
        };
        if Instant::now() > deadline {
            return Err(sentence(format!("Node {name} is kept from clients: {why}")));
        }
        meanwhile().await;
        sleep(LOOK).await;
    }
}

/// Only a node that is ready gets its clients back.
///
/// # Errors
/// Why it does not.
pub(super) async fn may_serve(connector: &Connector, saved: &FleetSaved) -> Result<(), Error> {
    let refused = |why: String| Error::new(Trouble::Refused, format!("node {}", saved.node), why);
    ready(connector, &saved.node, READY_WITHIN, async || ()).await.map_err(refused)
}

/// Gives a node that is ready back to every balancer, and waits until it serves.
///
/// # Errors
/// Why it is still kept from clients, or the balancer that failed.
pub(super) async fn give_back(connector: &Connector, fleet: &Fleet, saved: &FleetSaved) -> Result<(), Error> {
    may_serve(connector, saved).await?;
    fleet.admit(saved).await?;
    fleet.wait_until_served(saved).await
}

impl Executor<'_> {
    /// Waits until the node may have clients again, as long as the policy lets a drain take.
    ///
    /// # Errors
    /// Why it may not.
    pub(super) async fn ready_for_clients(&mut self, node: usize) -> Result<(), String> {
        let (connector, within) = (self.nodes.connector.clone(), self.plan.policy.drain_timeout.max(BY_ITSELF * 2));
        ready(&connector, &self.name(node), within, async || self.rejoin(node).await).await
    }

    /// A node whose DDL ended while the others had no quorum stays alone for ever: it was paused when they came back. It is
    /// made to join again, once nothing runs there and the others are a cluster.
    pub(super) async fn rejoin(&mut self, node: usize) {
        match self.try_rejoin(node).await {
            Ok(Some(text)) => self.hint(text),
            Ok(None) => {}
            Err(error) => tracing::info!("It is unknown whether a node has lost the cluster: {error}"),
        }
    }

    async fn try_rejoin(&mut self, node: usize) -> Result<Option<String>, ClusterError> {
        if self.nodes.provider(node).await?.primary {
            self.roll.lost = None;
            return Ok(None);
        }
        let since = match self.roll.lost {
            Some((lost, since)) if lost == node => since,
            _ => self.roll.lost.insert((node, Instant::now())).1,
        };
        if since.elapsed() < BY_ITSELF {
            return Ok(None);
        }
        let mut others = 0;
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            others += usize::from(self.nodes.provider(other).await.is_ok_and(|now| now.primary && now.ready));
        }
        if others * 2 < self.nodes.len() {
            return Ok(None);
        }
        let name = self.name(node);
        // Reported once; monitoring then starts over.
        self.roll.lost = None;
        let observer = self.observer(node).await?;
        let at_work = format!(
            "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND IN ('Query', 'Execute') AND {} AND ID <> \
             CONNECTION_ID()",
            changes_or(&[])
        );
        if observer.query(&at_work).await?.scalar::<u64>()? != Some(0) {
            return Ok(None);
        }
        let address: String =
            observer.query("SELECT @@GLOBAL.wsrep_cluster_address").await?.scalar()?.unwrap_or_default();
        // Without the others' addresses it would begin a cluster of its own.
        if address.split_once("://").is_none_or(|(_, hosts)| hosts.split('?').next().unwrap_or_default().is_empty()) {
            return Ok(Some(format!(
                "Node {name} has lost the cluster and does not come back by itself. Run there: SET GLOBAL \
                 wsrep_cluster_address = 'gcomm://<the other nodes>'."
            )));
        }
        let again = format!("SET GLOBAL wsrep_cluster_address = {}", quote_text(&address));
        Ok(Some(match observer.query_all(&again).await {
            Ok(_) => {
                format!("Node {name} had lost the cluster and did not come back by itself; it was made to join again.")
            }
            Err(error) => format!(
                "Node {name} has lost the cluster and does not come back by itself. Run there: {again}. ({error})"
            ),
        }))
    }

    /// Reports once for each statement when clients wait for it on the drained node.
    pub(super) async fn tell_who_waits(&mut self, node: usize, thread: u32) {
        if self.roll.waiters_reported == Some(thread) {
            return;
        }
        let sql = format!(
            "SELECT COUNT(*), MIN(USER), MIN(HOST) FROM information_schema.PROCESSLIST WHERE COMMAND IN ('Query', 'Execute') AND \
             TIME_MS > 1000 AND ID NOT IN ({thread}, CONNECTION_ID()) AND USER NOT IN ('system user', 'event_scheduler')"
        );
        let Ok(observer) = self.observer(node).await else { return };
        let Ok(rows) = observer.query(&sql).await else { return };
        let Some(row) = rows.first() else { return };
        let count: u64 = row.get(0).unwrap_or_default();
        if count == 0 {
            return;
        }
        let (user, host): (String, String) = (row.get(1).unwrap_or_default(), row.get(2).unwrap_or_default());
        self.roll.waiters_reported = Some(thread);
        let name = self.name(node);
        let why = match self.roll.drain_was_lost {
            true => "They came while a load balancer had lost the drain.",
            false => "They bypass every configured load balancer. Add theirs as a [[balancer]] before the next run.",
        };
        let text =
            format!("{count} client(s) wait on node {name} until its schema has changed, such as {user}@{host}. {why}");
        self.tell(Event::Hint { text });
    }
}
