//! Where the clients are: which node they write to, and whether a drain would reach them.

use std::time::Duration;

use tokio::time::timeout;

use super::platform;
use crate::balancer::{Absence, Client, Fleet, Traffic, Trouble, by_user_and_host};
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::config::Settings;
use crate::consent::{Question, Risk, SiteQuestion, Subject};
use crate::engine::runtime::named_locks;
use crate::engine::runtime::pools::{clients_that_stay, writing_clients};
use crate::engine::runtime::process_list::ProcessList;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::engine::runtime::{away, drain};
use crate::join::join_all;
use crate::plan::check::{Finding, Verdict};
use crate::plan::facts::{NodeObservation, seen_node};
use crate::plan::{AfterDrainTimeout, Failover, Method, Override, Plan, Writer, roll_order};

/// The timeout for the balancers. It can be short: only a roll needs them, and it asks again.
const BALANCER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long client connections and commits are sampled.
const SAMPLE: Duration = Duration::from_millis(500);

fn fleet(connector: &Connector, settings: &Settings) -> Option<Fleet> {
    away::fleet(&settings.balancers, connector, settings.policy.min_serving).ok()
}

async fn traffic(fleet: Option<&Fleet>) -> Traffic {
    let Some(fleet) = fleet else { return Traffic::default() };
    timeout(BALANCER_TIMEOUT, fleet.traffic()).await.ok().and_then(Result::ok).unwrap_or_default()
}

pub(super) async fn balancers_work(connector: &Connector, settings: &Settings) -> bool {
    let Some(fleet) = fleet(connector, settings) else { return false };
    fleet.why_consent_is_needed().is_none() && fleet.check().await.is_ok()
}

/// The one node that takes the clients' writes.
pub(crate) async fn find_writer(
    connector: &Connector,
    settings: &Settings,
    nodes: &[NodeObservation],
) -> Option<Writer> {
    let fleet = fleet(connector, settings);
    let Traffic { mut failover, follows_roles, .. } = traffic(fleet.as_ref()).await;
    let is_read_only = |name: &str| seen_node(nodes, name).is_some_and(|it| it.is_on("read_only"));
    // A backend that prefers a node with `read_only` is one for reads, and says nothing about the writer's standby.
    if let Some(fleet) = fleet.filter(|_| failover.as_ref().is_some_and(|it| is_read_only(&it.active))) {
        let writable = nodes.iter().map(|it| &*it.node).filter(|name| !is_read_only(name));
        failover = failover_of_one_of(&fleet, writable).await.or(failover);
    }
    roll_order::writer(nodes, failover.as_ref(), !follows_roles)
}

/// The first of these nodes that a backend prefers, and the node to which that backend falls back.
async fn failover_of_one_of(fleet: &Fleet, nodes: impl Iterator<Item = &str>) -> Option<Failover> {
    for node in nodes {
        if let Some(route) = fleet.routes(node).await.ok()?.into_iter().find(|route| route.prefers(node)) {
            let ranking = route.with.into_iter().chain(route.without).map(|name| (name, 0)).collect();
            return Some(Failover { active: node.to_owned(), ranking });
        }
    }
    None
}

/// Sets the plan's writer (the node that takes the clients' writes), and the order in which a roll changes the nodes.
pub(super) async fn assign_writer_and_order(
    connector: &Connector,
    settings: &Settings,
    nodes: &[NodeObservation],
    plan: &mut Plan,
) {
    // TOI cannot conflict with clients' row writes, so the balancers need not be asked for the writer.
    plan.writer = match plan.passes.iter().all(|pass| pass.method == Method::Toi) {
        true => roll_order::writer(nodes, None, false),
        false => find_writer(connector, settings, nodes).await,
    };
    plan.nodes = roll_order::roll_order(nodes, plan.writer.as_ref());
}

/// Findings about the platform and the clients before a roll. Unreachable nodes are left to another check. `aside` lists
/// sessions that are no clients.
pub(super) async fn findings(
    connector: &Connector,
    settings: &Settings,
    plan: &Plan,
    aside: &[(String, u64)],
) -> Vec<Finding> {
    let Some(fleet) = fleet(connector, settings).filter(|_| plan.rolls()) else { return Vec::new() };
    let mut found = platform::findings(connector, settings, &fleet).await;
    found.extend(of_clients(connector, &fleet, plan, aside).await);
    found.extend(roll_order::writer_move_finding(plan));
    found
}

/// The users of the balancers' health checks; none if a balancer does not answer.
pub(super) async fn monitors(connector: &Connector, settings: &Settings) -> Vec<String> {
    let Some(fleet) = fleet(connector, settings) else { return Vec::new() };
    timeout(BALANCER_TIMEOUT, fleet.monitors()).await.ok().and_then(Result::ok).unwrap_or_default()
}

/// The check that each balancer would let each node go.
pub(super) const DRAIN_CHECK: &str = "drain";

/// The finding for a drain that a balancer would refuse, or that would send writes to a node with `read_only`. A mere plan gives
/// up on a slow balancer; one that is `to_run` must not. The run reports a balancer that does not answer at all.
pub(super) async fn obstacle_in_balancers(
    connector: &Connector,
    settings: &Settings,
    plan: &Plan,
    nodes: &[NodeObservation],
    to_run: bool,
) -> Option<Finding> {
    let fleet = fleet(connector, settings)?;
    if !to_run {
        timeout(BALANCER_TIMEOUT, fleet.monitors()).await.ok()?.ok()?;
    }
    let whole = async {
        fleet.check_layouts().await?;
        fleet.check_all_serve().await
    };
    if let Err(error) = whole.await {
        let saw = format!("No node can be drained in {}. {}", error.balancer, error.message);
        return (error.trouble == Trouble::Refused).then(|| refused_drain(plan, saw, &error.hints));
    }
    if let Some(finding) = undrainable_node(connector, settings, plan).await {
        return Some(finding);
    }
    match read_only_sharer(&fleet, plan, nodes).await {
        None => moved_sessions(&fleet, plan).await,
        found => found,
    }
}

/// The finding for open sessions that a balancer would move to another node during a roll.
async fn moved_sessions(fleet: &Fleet, plan: &Plan) -> Option<Finding> {
    let consent = plan.consent();
    for node in &plan.nodes {
        if let Some(question) = drain::question_on_sessions(fleet, &consent, node, Absence::Drain).await.ok()? {
            let safer = if plan.wanted == Override::Rsu { "`--method shadow-table` needs no drain." } else { "" };
            return Some(Finding::open(DRAIN_CHECK, question.safer(safer)));
        }
    }
    None
}

/// The finding for the first node whose drain a balancer would refuse.
async fn undrainable_node(connector: &Connector, settings: &Settings, plan: &Plan) -> Option<Finding> {
    for node in &plan.nodes {
        let Err(error) = drain::trial(connector, settings, node, plan.read_only_standby_of(node)).await else {
            continue;
        };
        if error.trouble != Trouble::Refused {
            return None;
        }
        let saw =
            format!("A roll would stop at node {node}, because {} cannot drain it. {}", error.balancer, error.message);
        return Some(Finding { node: Some(node.clone()), ..refused_drain(plan, saw, &error.hints) });
    }
    None
}

/// A copy is offered first, because it needs no change of the balancer.
fn refused_drain(plan: &Plan, saw: String, remedies: &[String]) -> Finding {
    let copy = if plan.wanted == Override::Rsu { "`--method shadow-table` needs no drain. " } else { "" };
    let remedy = match remedies {
        [] => "Give the balancer another server that can take these sessions.".to_owned(),
        _ => remedies.join(" "),
    };
    Finding::new(DRAIN_CHECK, Verdict::Failed, saw, format!("{copy}{remedy}"))
}

/// The finding for a node with `read_only` that would get a share of the writer's clients, and does not give it up for that.
async fn read_only_sharer(fleet: &Fleet, plan: &Plan, nodes: &[NodeObservation]) -> Option<Finding> {
    let writer = plan.writer.as_ref()?;
    let rejects_writes = |name: &&str| {
        writer.read_only_standby.as_deref() != Some(name)
            && seen_node(nodes, name).is_some_and(|it| it.is_on("read_only"))
    };
    nodes.iter().map(|it| &*it.node).find(rejects_writes)?;
    let sharers = match fleet.co_writers(&writer.node).await {
        Ok(sharers) => sharers,
        Err(error) => {
            let saw = format!("It is unknown which nodes would get the writes of {}. {error}", writer.node);
            return Some(Finding::new(DRAIN_CHECK, Verdict::Unseen, saw, error.hints.join(" ")));
        }
    };
    let sharer = sharers.into_iter().find(|name| rejects_writes(&name.as_str()))?;
    let saw = format!(
        "Node {sharer} shares a host group with the writer {}, so it would get writes during that node's turn. read_only is ON there.",
        writer.node
    );
    let advice = "Set it to OFF there for this run, or take the node out of the writers' host group.";
    Some(Finding { node: Some(sharer), ..Finding::new(DRAIN_CHECK, Verdict::Failed, saw, advice) })
}

/// The finding for clients that would not leave a drained node. A plan that is `to_run` watches them until they have
/// left, for up to `drain_timeout`; any other takes a short look. `aside` lists sessions that are no clients.
pub(super) async fn staying_clients(
    connector: &Connector,
    settings: &Settings,
    plan: &Plan,
    to_run: bool,
    aside: &[(String, u64)],
) -> Option<Finding> {
    let (fleet, policy) = (fleet(connector, settings)?, &plan.policy);
    // Without a balancer, a person moves the clients when a node's turn comes.
    if policy.move_pools || fleet.why_consent_is_needed().is_some() {
        return None;
    }
    // The run reports a balancer that does not answer.
    let monitors = timeout(BALANCER_TIMEOUT, fleet.monitors()).await.ok()?.ok()?;
    let shares_connections = traffic(Some(&fleet)).await.shares_connections;
    let only_waits = policy.after_drain_timeout == AfterDrainTimeout::Stop;
    let is_proof = to_run && only_waits;
    let time = if is_proof { policy.drain_timeout } else { SAMPLE };
    // Where the user has chosen the roll, its first drain finds a pool that is on all nodes. The writer's comes last.
    let watches_all =
        only_waits && plan.wanted != Override::Rsu && !plan.accepted.allows(Risk::NoBalancer, &Subject::CLUSTER);
    // The kept session of a rehearsal would count as a client.
    connector.close_kept_sessions().await;
    connector.report_wait("watching whether the clients renew their connections");
    let on_node = async |node: &Node| {
        if shares_connections {
            return clients_that_stay(async || fleet.attached(&node.name).await, policy, time)
                .await
                .unwrap_or_default();
        }
        if !watches_all && plan.writer.as_ref().is_none_or(|writer| writer.node != node.name) {
            return Vec::new();
        }
        let look = async |session: &mut Session| {
            let ours = threads_on(&node.name, aside);
            let mut list = ProcessList::new(session, ours, monitors.clone(), &policy.ignore_users);
            clients_that_stay(async || writing_clients(&mut list).await, policy, time).await
        };
        connector.observe(node, look).await.unwrap_or_default()
    };
    let each = join_all(connector.nodes().iter().map(on_node)).await;
    let nodes = connector.nodes().iter().zip(&each).filter(|(_, clients)| !clients.is_empty());
    let (nodes, all) = (Vec::from_iter(nodes.map(|(node, _)| node.name.as_str())), each.concat());
    let advice = if shares_connections { roll_order::PINNED_SESSION_ADVICE } else { roll_order::POOL_ADVICE };
    (!all.is_empty()).then(|| {
        roll_order::staying_clients_finding(plan, &nodes, (all.len(), &by_user_and_host(&all)), is_proof, advice)
    })
}

/// The finding for clients that would lose a named lock by a drain. `aside` lists sessions that are no clients.
pub(super) async fn named_lock_holders(connector: &Connector, plan: &Plan, aside: &[(String, u64)]) -> Option<Finding> {
    let mut is_hidden = false;
    for (node, seen) in connector.nodes().iter().zip(connector.observe_all(named_locks::holders).await) {
        let Ok(Some(threads)) = seen else {
            is_hidden = true;
            continue;
        };
        let ours = threads_on(&node.name, aside);
        if let Some(thread) = threads.iter().find(|thread| !ours.contains(thread)) {
            let saw = format!(
                "Thread {thread} on {} holds a lock by GET_LOCK. During a roll, a second client could take it on another node.",
                node.name
            );
            let question = Question::new(Risk::LockReleased, &Subject::CLUSTER, saw).safer("Let that job end first.");
            return Some(Finding::harm(DRAIN_CHECK, plan, question));
        }
    }
    let saw = "A drain closes idle connections, and the servers do not show whether one holds a lock by GET_LOCK.";
    let otherwise = "After INSTALL SONAME 'metadata_lock_info', the plan looks itself.";
    if !is_hidden || !plan.policy.closes_connections() {
        return None;
    }
    Finding::unless_answered(DRAIN_CHECK, plan, Question::about_site(&SiteQuestion::NAMED_LOCKS, saw).safer(otherwise))
}

fn threads_on(node: &str, sessions: &[(String, u64)]) -> Vec<u64> {
    sessions.iter().filter(|(at, _)| at == node).map(|(_, thread)| *thread).collect()
}

async fn of_clients(connector: &Connector, fleet: &Fleet, plan: &Plan, aside: &[(String, u64)]) -> Vec<Finding> {
    // This first request also shows whether the balancers answer at all.
    let monitors = timeout(BALANCER_TIMEOUT, fleet.monitors()).await.ok().and_then(Result::ok);
    let Some(monitors) = monitors else { return Vec::new() };
    let of_node = async |node: &Node| {
        let look = async |session: &mut Session| {
            let mut others = monitors.clone();
            // Sessions of our own account are no clients, such as the one that holds the lease of `schema migrate`.
            others.extend(session.account().split('\'').nth(1).map(ToOwned::to_owned));
            detect_balancer_bypass(session, fleet, plan, others, aside).await
        };
        connector.observe(node, look).await.unwrap_or_default()
    };
    join_all(connector.nodes().iter().map(of_node)).await.into_iter().flatten().collect()
}

/// Detects clients that bypass the balancers, by comparing a node's process list with their counts. `others` are users to ignore.
async fn detect_balancer_bypass(
    session: &mut Session,
    fleet: &Fleet,
    plan: &Plan,
    others: Vec<String>,
    aside: &[(String, u64)],
) -> Result<Option<Finding>, ClusterError> {
    let node = session.node().to_owned();
    let mut list = ProcessList::new(session, threads_on(&node, aside), others, &plan.policy.ignore_users);
    let before = writing_clients(&mut list).await?;
    if before.is_empty() {
        return Ok(None);
    }
    let counted = traffic(Some(fleet)).await.connections.and_then(|connections| connections.get(&node).copied());
    let Some(counted) = counted.filter(|counted| *counted < before.len() as u64) else { return Ok(None) };
    // A connection that was there before and after the balancers' count must be in it.
    Wait::new("a second reading", SAMPLE, Stop::BY_DROP).sit_out().await;
    let mut after = writing_clients(&mut list).await?;
    after.retain(|client| before.iter().any(|earlier| earlier.id == client.id));
    let Some(more) = (after.len() as u64).checked_sub(counted).filter(|more| *more > 0) else { return Ok(None) };
    let has_worked =
        |client: &Client| before.iter().any(|then| then.id == client.id && then.query_id != client.query_id);
    let write = counted == 0 && after.iter().any(has_worked) && has_client_writes(session).await?;
    Ok(Some(roll_order::bypass_finding(plan, &node, (more, &by_user_and_host(&after)), write)))
}

/// Whether clients of a node commit writes.
async fn has_client_writes(session: &mut Session) -> Result<bool, ClusterError> {
    let before = session.wsrep_status().await?.number("wsrep_replicated");
    Wait::new("a second reading", SAMPLE, Stop::BY_DROP).sit_out().await;
    Ok(session.wsrep_status().await?.number("wsrep_replicated") != before)
}
