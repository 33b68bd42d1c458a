//! Empties a drained node and proves it: looks at both ends and does what the proof says.

use std::time::Duration;

use super::fleet::{DRAIN_BYPASS_HINT, UNREACHABLE_GRACE};
use super::idle::{Client, Next, POLL_INTERVAL, Proof, Rules, by_user_and_host};
use super::{Error, Fleet, FleetSaved, Pending, Trouble, Watch};
use crate::plan::AfterDrainTimeout;

/// How often the services of a node are looked at while its sessions leave.
const SERVICES_INTERVAL: Duration = Duration::from_secs(1);

/// The clients of one node, by its own process list. The caller knows the node; this room does not.
pub trait Clients: Send {
    /// Every connection of a client: all but the node's own threads, replication, monitors and this program.
    fn list(&mut self) -> Pending<'_, Vec<Client>>;

    /// Whether the list can be made; without it the proof rests on what the balancers count.
    fn listed(&self) -> bool {
        true
    }

    /// Closes those that still sleep, are in no transaction and have run nothing since they were listed. Returns how
    /// many. One whose state cannot be seen is not closed.
    fn close_idle<'a>(&'a mut self, idle: &'a [Client]) -> Pending<'a, usize>;

    /// Closes these connections, busy or not. Returns how many.
    fn close_all<'a>(&'a mut self, clients: &'a [Client]) -> Pending<'a, usize>;
}

/// How a node became empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Emptied {
    /// Time from the drain to the end of the proof.
    pub took: Duration,
    /// Idle connections that were closed.
    pub closed_idle: usize,
    /// Connections that were closed, busy or not.
    pub closed_busy: usize,
    /// Drains that a balancer had lost on the way and that were set again, one sentence each.
    pub repaired: Vec<String>,
}

/// What is reported while a node is being emptied, each time that a count changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Sessions by the balancers' count, where they can count.
    pub sessions: Option<u64>,
    /// Clients in the node's process list.
    pub clients: usize,
}

impl Fleet {
    /// Waits until a drained node is empty, seen from both ends, and closes connections where `rules` say so. A drain
    /// that was lost on the way is set again. `saved` is what has to be put back from then on ([`Fleet::shut`]).
    ///
    /// Dropping the future leaves the node drained.
    ///
    /// # Errors
    /// [`Trouble::Stayed`] when connections stay, with their users and hosts; otherwise the end that could not be seen.
    pub async fn wait_until_empty(
        &self,
        saved: &mut FleetSaved,
        clients: &mut dyn Clients,
        rules: Rules,
        mut progress: impl FnMut(Progress),
    ) -> Result<Emptied, Error> {
        let started = tokio::time::Instant::now();
        let mut proof = Proof::new(rules);
        let mut emptied = Emptied::default();
        let mut unseen = None;
        let mut shut = false;
        let mut reported = None;
        let mut services_seen = started;
        loop {
            if services_seen.elapsed() > SERVICES_INTERVAL {
                self.check_services_go_on().await?;
                services_seen = tokio::time::Instant::now();
            }
            let watch = match self.watch(saved).await {
                Ok(watch) => {
                    unseen = None;
                    watch
                }
                // A balancer that is being reloaded or restarted is not seen for a moment; nothing is proven then.
                Err(error) if error.trouble == Trouble::Unreachable => {
                    if unseen.get_or_insert_with(tokio::time::Instant::now).elapsed() > UNREACHABLE_GRACE {
                        return Err(error);
                    }
                    Watch::default()
                }
                Err(error) => return Err(error),
            };
            let there = clients.list().await?;
            let now = started.elapsed();
            emptied.repaired.extend(watch.repaired.iter().cloned());
            shut &= watch.holds;
            let next = proof.next_step(now, &watch, &there);
            let there = proof.clients_that_must_leave(&there);
            let counts = (watch.sessions, there.len());
            if reported.replace(counts) != Some(counts) {
                progress(Progress { sessions: watch.sessions, clients: there.len() });
            }
            match next {
                Next::Empty => {
                    // No session is left to cut; from here on, block even those that a drain lets through.
                    if !std::mem::replace(&mut shut, true) && self.shut(saved).await? {
                        proof.confirm();
                        continue;
                    }
                    emptied.took = now;
                    return Ok(emptied);
                }
                Next::Look(pause) => tokio::time::sleep(pause).await,
                Next::CloseIdle(idle) => emptied.closed_idle += clients.close_idle(&idle).await?,
                Next::CloseAll(all) => emptied.closed_busy += clients.close_all(&all).await?,
                // Without the process list it is unknown whether they have a connection.
                Next::EndLeftovers if clients.listed() => self.end_sessions(saved).await?,
                Next::EndLeftovers => tokio::time::sleep(POLL_INTERVAL).await,
                Next::Stayed => {
                    let there = clients.listed().then_some(&there);
                    return Err(drain_timeout_error(&saved.node, now, &watch, there, proof.came(), rules.then));
                }
            }
        }
    }
}

/// `there` is `None` where the process list was left out.
fn drain_timeout_error(
    node: &str,
    now: Duration,
    watch: &Watch,
    there: Option<&Vec<Client>>,
    came: u64,
    then: AfterDrainTimeout,
) -> Error {
    let seconds = now.as_secs();
    let counted =
        format!("After {seconds} s the balancers still count {} session(s) on {node}", watch.sessions.unwrap_or(0));
    let message = match there {
        None => format!("{counted}."),
        Some(there) if there.is_empty() => format!("{counted}, although its process list shows no client."),
        Some(there) => format!(
            "After {seconds} s there are still {} client connection(s) on {node}: {}.",
            there.len(),
            by_user_and_host(there)
        ),
    };
    let mut error = Error::new(Trouble::Stayed, format!("node {node}"), message).hint(match there {
        None => "Let the application return its connections, or raise [policy] drain_timeout.",
        Some(_) if then == AfterDrainTimeout::Stop => {
            "Let the application return its connections within that time (`maxLifetime`, `pool_recycle`), raise [policy] \
             drain_timeout, set move_pools = true (closes each between two transactions), or set after_drain_timeout to \
             close-idle or close-all."
        }
        Some(_) => {
            "Let the application return its connections within that time (`maxLifetime`, `pool_recycle`), raise [policy] \
             drain_timeout, or set after_drain_timeout to close-all."
        }
    });
    if watch.sessions == Some(0) && there.is_some_and(|there| !there.is_empty()) {
        error = error.hint("The balancers count no session of theirs, so these connections bypass the load balancers. [policy] ignore_users names users who may stay.");
    }
    if came > 0 {
        error = error.hint(format!("{came} new session(s) came to it although it was drained. {DRAIN_BYPASS_HINT}"));
    }
    error.hints.extend(watch.notes.iter().cloned());
    error
}
