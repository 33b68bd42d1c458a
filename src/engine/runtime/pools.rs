//! Detects long-lived connections in use, such as a pool's. The server does not report a connection's age, so they are sampled.

use std::time::Duration;

use super::process_list::ProcessList;
use super::signals::Stop;
use super::wait::Wait;
use crate::balancer::{Client, by_user_and_host};
use crate::cluster::{ClusterError, Connector, Session};
use crate::plan::Policy;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long `schema init` samples connections to find pools.
const SAMPLE: Duration = Duration::from_millis(1500);

/// A node's clients, without read-only accounts and ignored users.
pub(crate) async fn writing_clients(list: &mut ProcessList<'_>) -> Result<Vec<Client>, ClusterError> {
    let mut clients = list.read().await?;
    clients.retain(|client| !client.bystander);
    Ok(clients)
}

/// The current clients that are still connected after `time`, except those that a drain would close as unused.
pub(crate) async fn clients_that_stay<E>(
    mut list: impl AsyncFnMut() -> Result<Vec<Client>, E>,
    policy: &Policy,
    time: Duration,
) -> Result<Vec<Client>, E> {
    let mut wait = Wait::new("clients to renew their connections", time, Stop::BY_DROP).announced();
    let is_unused = |one: &Client| one.command == "Sleep" && policy.close_unused.is_some_and(|idle| one.since >= idle);
    let mut staying = list().await?;
    while !staying.is_empty() && wait.pause(POLL_INTERVAL).await.is_ok() {
        let now = list().await?;
        staying.retain(|one| now.iter().any(|now| now.id == one.id && !is_unused(now)));
    }
    Ok(staying)
}

/// The users and hosts that keep pooled connections on any node, as text; `None` if there are none.
pub(crate) async fn describe_pool_users(connector: &Connector, policy: &Policy) -> Option<String> {
    let look = async |session: &mut Session| {
        let mut list = ProcessList::new(session, Vec::new(), Vec::new(), &policy.ignore_users);
        clients_that_stay(async || writing_clients(&mut list).await, policy, SAMPLE).await
    };
    let all: Vec<Client> = connector.observe_all(look).await.into_iter().flatten().flatten().collect();
    (!all.is_empty()).then(|| by_user_and_host(&all))
}
