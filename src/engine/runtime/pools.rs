//! Detects long-lived connections in use, such as a pool's. The server does not report a connection's age, so they are sampled.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::process_list::ProcessList;
use crate::balancer::{Client, Fleet, by_user_and_host};
use crate::cluster::{ClusterError, Connector, Session};
use crate::failure::Failure;
use crate::plan::roll_order::MOVE_POOLS;
use crate::plan::{AfterDrainTimeout, Plan, Policy};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long `schema init` samples connections to find pools.
const SAMPLE: Duration = Duration::from_millis(1500);

/// A node's clients, without read-only accounts and ignored users.
pub(crate) async fn writing(list: &mut ProcessList<'_>) -> Result<Vec<Client>, ClusterError> {
    let mut clients = list.read().await?;
    clients.retain(|client| !client.bystander);
    Ok(clients)
}

/// The current clients that are still connected after `time`, except those that a drain would close as unused.
pub(crate) async fn staying(
    list: &mut ProcessList<'_>,
    policy: &Policy,
    time: Duration,
) -> Result<Vec<Client>, ClusterError> {
    let end = Instant::now() + time;
    let is_unused = |one: &Client| one.command == "Sleep" && policy.close_unused.is_some_and(|idle| one.since >= idle);
    let mut staying = writing(list).await?;
    while !staying.is_empty() && Instant::now() < end {
        sleep(POLL_INTERVAL).await;
        let now = list.read().await?;
        staying.retain(|one| now.iter().any(|now| now.id == one.id && !is_unused(now)));
    }
    Ok(staying)
}

/// The users and hosts that keep pooled connections on any node, as text; `None` if there are none.
pub(crate) async fn on_any_node(connector: &Connector, policy: &Policy) -> Option<String> {
    let look = async |session: &mut Session| {
        staying(&mut ProcessList::new(session, Vec::new(), Vec::new(), &policy.ignore_users), policy, SAMPLE).await
    };
    let all: Vec<Client> = connector.observe_all(look).await.into_iter().flatten().flatten().collect();
    (!all.is_empty()).then(|| by_user_and_host(&all))
}

/// Checks before the first change that the writer's clients will leave within `drain_timeout`, since the writer is drained last.
/// Refuses (exit 3) if they stay. `aside` lists sessions that are no clients.
pub(crate) async fn will_leave_the_writer(
    plan: &Plan,
    connector: &Connector,
    fleet: &Fleet,
    aside: &[(String, u64)],
) -> Result<(), Failure> {
    let policy = &plan.policy;
    let only_waits = !policy.move_pools && policy.after_drain_timeout == AfterDrainTimeout::Stop;
    let Some(writer) = plan.writer.as_ref().filter(|writer| writer.pinned && only_waits && plan.rolls()) else {
        return Ok(());
    };
    // Without a balancer, a person moves the clients when the writer's turn comes.
    if fleet.consent().is_some() {
        return Ok(());
    }
    let node = &writer.node;
    connector.waits_for(format!("watching whether the clients of {node} renew their connections"));
    let mut session = connector.observer(connector.node(node)?).await?;
    let ours = aside.iter().filter(|(at, _)| at == node).map(|(_, thread)| *thread).collect();
    let mut list = ProcessList::new(&mut session, ours, fleet.monitors().await?, &policy.ignore_users);
    let staying = staying(&mut list, policy, policy.drain_timeout).await?;
    session.close().await;
    if staying.is_empty() {
        return Ok(());
    }
    Err(Failure::refused(format!(
        "{} connection(s) have stayed on the writer {node} for {} s (drain_timeout): {}. The roll would stop at its turn. \
         Nothing was changed.",
        staying.len(),
        policy.drain_timeout.as_secs(),
        by_user_and_host(&staying)
    ))
    .hint(MOVE_POOLS))
}
