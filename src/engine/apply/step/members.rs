//! Keeps the nodes of a run equal to the members of the cluster: takes new members in, and waits for those that are away.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use crate::cluster::journal::Journal;
use crate::cluster::{ClusterError, Members, Node, Presence};
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::barrier::LocalChanges;
use crate::engine::planner::absent;
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::away;
use crate::engine::runtime::away::kept_out::KeptOut;
use crate::engine::runtime::reporter::Reporter;
use crate::engine::runtime::wait::stand_by;
use crate::plan::Plan;
use crate::run::pacing::Wait;
use crate::run::{Answer, FaultKind, Goal, Repeats, Rules, Seen, State};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A copy waits so many times `drain_timeout` for a node that is out of the cluster: enough for a reboot.
const ABSENCE_TIMEOUT_FACTOR: u32 = 5;

/// Whether the run depends on who the members are. What runs in TOI reaches every node by itself.
fn depends_on_membership(cx: &Context<'_>) -> bool {
    !cx.nodes.mode.must_go_on && (cx.runs_node_by_node || cx.nodes.owes_barrier() || cx.nodes.may_await_drop)
}

fn kept_out(nodes: &Nodes) -> KeptOut<'_> {
    KeptOut { connector: &nodes.connector, balancers: &nodes.balancers, home: nodes.speller.home() }
}

/// Takes the nodes of `--gone-node` out of the load balancers, once it is clear that the run writes a barrier. Returns whether that is settled.
pub(crate) async fn keep_gone_out(cx: &mut Context<'_>) -> bool {
    if cx.plan.without.is_empty() {
        return true;
    }
    let drops_on_each_node = cx.nodes.may_await_drop && absent::may_need_barrier(cx.plan);
    let may_bar = cx.nodes.owes_barrier() || cx.nodes.has_barred || cx.runs_node_by_node || drops_on_each_node;
    if may_bar {
        let said = Box::pin(kept_out(&cx.nodes).take_out(&cx.plan.without)).await;
        said.into_iter().for_each(|text| cx.hint(text));
    }
    may_bar
}

/// Puts a member back into the load balancers, if it was kept out.
pub(crate) async fn admit_joined(nodes: &Nodes, reporter: &Reporter<'_>, name: &str) {
    let said = kept_out(nodes).admit_to_run(name).await;
    if let Some(text) = said {
        reporter.hint(text);
    }
}

/// Surveys the members of now. If they agree, the barrier for what has run on each of them follows.
pub(crate) async fn survey_members<'a>(
    cx: &mut Context<'a>,
    state: &State,
    survey: impl AsyncFnOnce(&mut Context<'a>) -> Answer,
) -> Answer {
    if !depends_on_membership(cx) || state.goal == Goal::Stop {
        cx.view = None;
        return survey(cx).await;
    }
    let began = Instant::now();
    let (members, newcomers) = gather(cx, state).await;
    let mut obstacle = members.obstacle(Presence::Desynced);
    if let Some(node) = newcomers.into_iter().next() {
        match add_member_to_run(&mut cx.nodes, cx.plan, &mut cx.run, node).await {
            Ok(joined) => return joined,
            Err(error) => obstacle = Some(error.to_string()),
        }
    }
    cx.view.clone_from(&members.view);
    let mut seen = match survey(cx).await {
        Answer::Survey { seen, .. } => seen,
        other => return other,
    };
    if cx.nodes.owes_barrier() {
        cx.nodes.changes = LocalChanges::Earlier;
        if let (Some(view), None, true) = (members.view, &obstacle, agree(&seen)) {
            cx.nodes.changes = LocalChanges::Step(view);
            obstacle = cx.nodes.end_step().await.err().map(|error| error.to_string());
        }
    }
    seen.iter_mut().for_each(|it| it.unsettled.clone_from(&obstacle));
    Answer::Survey { seen, millis: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX) }
}

fn agree(seen: &[Seen]) -> bool {
    let is_like_first = |it: &Seen| (&it.schema, it.indexed) == (&seen[0].schema, seen[0].indexed);
    seen.iter().all(|it| it.schema.is_some() && it.busy.is_none() && is_like_first(it))
}

/// Reads the members, and finds the new ones. A copy first waits until all are Synced.
async fn gather(cx: &mut Context<'_>, state: &State) -> (Members, Vec<Node>) {
    // Clients cannot write while a fence is up.
    let waits = state.goal == Goal::Forward && state.method.copy().is_there() && !cx.watcher.fence.is_up();
    let (mut complete_at, mut said) = (Instant::now(), None);
    loop {
        let members = cx.nodes.members().await;
        let absent = members.names_below_presence(Presence::Joining);
        // While a node does not answer, a member without a name may be that very node.
        let newcomers = members.newcomers(&cx.nodes.connector).await;
        if absent.is_empty() || !members.lack_a_node() && newcomers.is_empty() {
            complete_at = Instant::now();
        }
        let newcomers = if absent.is_empty() { newcomers } else { Vec::new() };
        let is_patient = waits && complete_at.elapsed() <= ABSENCE_TIMEOUT_FACTOR * cx.plan.policy.drain_timeout;
        match members.obstacle(Presence::Synced) {
            Some(why) if is_patient && newcomers.is_empty() => wait(cx, &why, &absent, &mut said).await,
            _ => {
                if said.is_some() {
                    // If this fails, the next entry in the journal does it.
                    let _ = cx.run.writer.write_wait_reason(None, false).await;
                }
                return (members, newcomers);
            }
        }
    }
}

/// Says for whom the copy waits, also to other commands, and sleeps. Never returns if one of them stops the run.
async fn wait(cx: &mut Context<'_>, why: &str, absent: &[&str], said: &mut Option<Wait>) {
    let mut text = format!("The copy waits. {why}");
    if (1..cx.nodes.len()).contains(&absent.len()) {
        text += &format!(" If it does not come back: `schema resume {}`.", away::gone_node_flags(absent));
    }
    cx.run.reporter.report_waiting(&text);
    let wait = Some(Wait { reason: Wait::FOR_NODE.to_owned(), text });
    if *said != wait && cx.run.writer.write_wait_reason(wait.clone(), false).await.is_ok() {
        *said = wait;
    }
    if let Some(who) = cx.run.writer.requests().stop {
        cx.halt.ask(format!("Stopped, so that {who} can take the run over."));
        return std::future::pending().await;
    }
    stand_by(POLL_INTERVAL).await;
}

/// Makes a member the last node of the run. The journal learns of it first.
async fn add_member_to_run(
    nodes: &mut Nodes,
    plan: &Plan,
    run: &mut ActiveRun<'_>,
    node: Node,
) -> Result<Answer, ClusterError> {
    let name = node.name.clone();
    let failed = |why: String| ClusterError::NotNow(format!("The new member {name} cannot join the run. {why}"));
    let conversions = nodes.connector.observe(&node, super::conversion_window::read_conversions).await?;
    let mut connector = nodes.connector.clone();
    connector.add_joined_node(node.clone());
    let fleet = away::fleet(&nodes.balancers, &connector, plan.policy.min_serving);
    let fleet = fleet.map_err(|error| failed(error.to_string()))?;

    let mut journal = Journal::new(connector.clone(), nodes.speller.home());
    let row = journal.run(run.id()).await;
    journal.close().await;
    let mut stored = row?.ok_or_else(|| failed("The run is not in the journal.".to_owned()))?.plan;
    stored["nodes"] = json!([nodes.names(), vec![name.clone()]].concat());
    stored["without"] = json!(Vec::from_iter(plan.without.iter().filter(|gone| connector.node(gone).is_err())));
    run.writer.change_plan(stored, None).await.map_err(|error| failed(error.to_string()))?;

    run.reporter.hint(format!("Node {name} ({}) has joined the cluster, and is a part of the run now.", node.address));
    run.fleet.replace_balancers(fleet);
    run.connector = connector;
    nodes.add_member(node);
    admit_joined(nodes, &run.reporter, &name).await;
    Ok(Answer::Joined { node: name, conversions })
}

/// A sentence on what has happened to the members since the last survey; `None` if nothing has.
pub(crate) async fn describe_membership_change(cx: &mut Context<'_>) -> Option<String> {
    if !depends_on_membership(cx) {
        return None;
    }
    let members = Box::pin(cx.nodes.members()).await;
    let has_changed = cx.view.is_some() && cx.view != members.view;
    members.obstacle(Presence::Synced).or_else(|| has_changed.then(|| "A node has left or joined.".to_owned()))
}

/// A failure while nodes come and go is no verdict. The action is repeated after a survey, which waits for them.
pub(crate) async fn retry_if_members_changed(
    cx: &mut Context<'_>,
    state: &State,
    rules: Rules,
    answer: Answer,
) -> Answer {
    if let Answer::Failed(fault) = &answer
        && rules.repeats == Repeats::Retried
        && state.touched
        && state.goal != Goal::Stop
        && fault.kind != FaultKind::Unknown
        && let Some(why) = describe_membership_change(cx).await
    {
        tracing::info!("The step is repeated. {why} {}", fault.text);
        return Answer::Unsure(why);
    }
    answer
}
