//! Waits for snapshots that are older than a copy's last chunk. After the swap, such a reader would see only the rows that
//! had been copied when it began, and get no error: a dump would silently lack the others.

use std::time::Duration;

use crate::cluster::ClusterError;
use crate::cluster::facts::Snapshots;
use crate::consent::{Question, SiteQuestion};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::copy_state::CopyState;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::replicas::{Replica, find_audience, log_positions};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::run::{Fault, FaultKind};

/// A shorter wait is that for the application's ordinary transactions.
const WORTH_REPORTING: Duration = Duration::from_millis(1500);

/// After the last chunk: notes the open snapshots, so that the swap need not wait for later ones.
pub(crate) async fn note(nodes: &Nodes, pass: CurrentPass<'_>, copy: &mut CopyState) -> Result<(), ClusterError> {
    copy.old_snapshots = Some(on_nodes(nodes).await?);
    // A replica repeats the roll's statement after its node, and the swap need not wait for that.
    if pass.plan.needs_of(pass.number).any(|needs| needs.drains) {
        copy.last_chunk_at = Box::pin(log_positions(&nodes.connector)).await;
    }
    Ok(())
}

/// Before a mirror starts: a transaction that is older than the shadow table would fail on it with error 1412.
pub(crate) async fn before_mirror(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let mut snapshots = on_nodes(&cx.nodes).await?;
    if let Some(who) = wait(cx, &mut snapshots, &mut [], "The mirror waits for older transactions").await? {
        cx.hint(format!("These transactions get error 1412 if they write to the table, as after ALTER TABLE: {who}."));
    }
    Ok(())
}

/// Before the swap. The fault is a refusal, so that the run keeps its copy.
pub(crate) async fn before_swap(cx: &mut Context<'_>) -> Result<(), Fault> {
    const SWAP_WAITS_MESSAGE: &str = "The swap waits for snapshots that are older than the copy, and would lack rows";
    let refused = |text: String| Fault::new(FaultKind::Refused, text);
    let unseen = |error: ClusterError| refused(format!("{SWAP_WAITS_MESSAGE}. They cannot be seen: {error}"));
    let mut snapshots = match cx.copy.old_snapshots.take() {
        Some(noted) => noted,
        None => on_nodes(&cx.nodes).await.map_err(unseen)?,
    };
    let audience = find_audience(&cx.nodes.connector, cx.pacer.named_replicas()).await;
    // The plan has asked only about the replicas that were so at its time.
    if let Some(why) = audience.describe_unawaited()
        && let cause = format!("{why} After the swap, a dump that began there during the copy would lack rows.")
        && let Err(question) = cx.consent().require(Question::about_site(&SiteQuestion::REPLICAS, cause))
    {
        cx.copy.old_snapshots = Some(snapshots);
        audience.close().await;
        return Err(Fault::asking(question));
    }
    let mut replicas =
        Vec::from_iter(audience.reached.into_iter().filter(|it| !it.stays_behind()).map(|it| (it, None)));
    let left = wait(cx, &mut snapshots, &mut replicas, SWAP_WAITS_MESSAGE).await;
    cx.copy.old_snapshots = Some(snapshots);
    for (replica, _) in replicas {
        replica.session.close().await;
    }
    match left.map_err(unseen)? {
        None => Ok(()),
        Some(who) => {
            Err(refused(format!("{SWAP_WAITS_MESSAGE}. After {} s: {who}.", cx.plan.policy.drain_timeout.as_secs())))
        }
    }
}

/// The snapshots that are open on each node once it has applied all that the cluster has committed.
async fn on_nodes(nodes: &Nodes) -> Result<Vec<Snapshots>, ClusterError> {
    let on_node = async |node: usize| {
        let mut session = nodes.session(node).await?;
        session.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
        Snapshots::list_open(session).await
    };
    futures_util::future::try_join_all((0..nodes.len()).map(on_node)).await
}

/// Waits up to `drain_timeout`, and describes what is left then. A replica's snapshots are noted when it has caught up.
async fn wait(
    cx: &mut Context<'_>,
    on_nodes: &mut [Snapshots],
    replicas: &mut [(Replica, Option<Snapshots>)],
    why: &str,
) -> Result<Option<String>, ClusterError> {
    let limit = cx.plan.policy.drain_timeout.max(WORTH_REPORTING);
    let mut wait = Wait::new("old snapshots to end", limit, Stop::BY_DROP).announced();
    let mut reported = String::new();
    loop {
        let mut left = Vec::new();
        for (node, snapshots) in on_nodes.iter_mut().enumerate() {
            // A migration tool's second session waits for this statement, so waiting for it would never end.
            let name = cx.nodes.name(node);
            let ignored = Vec::from_iter(cx.request.aside.iter().filter(|it| it.0 == name).map(|it| it.1));
            left.extend(snapshots.describe_still_open(cx.nodes.observer(node).await?, &ignored).await?);
        }
        for (replica, snapshots) in &mut *replicas {
            if snapshots.is_none() && replica.has_caught_up(&cx.copy.last_chunk_at).await? {
                *snapshots = Some(Snapshots::list_open(cx.nodes.connector.session(&replica.server).await?).await?);
            }
            match snapshots {
                Some(snapshots) => left.extend(snapshots.describe_still_open(&mut replica.session, &[]).await?),
                None => left.push(format!("the replica {} has not caught up", replica.server.name)),
            }
        }
        if left.is_empty() {
            return Ok(None);
        }
        let who = left.join("; ");
        if wait.is_overdue() {
            return Ok(Some(who));
        }
        if wait.elapsed() > WORTH_REPORTING && who != reported {
            cx.run.reporter.report_waiting(&format!("{why}: {who}."));
            reported = who;
        }
        let _ = wait.pause(Snapshots::TRX_LIST_REFRESH_DELAY).await;
    }
}
