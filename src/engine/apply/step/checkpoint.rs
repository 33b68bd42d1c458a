//! The places at which a schema change waits: before a step, and between two chunks.

use crate::cluster::Session;
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::trigger_cache::upkeep;
use crate::engine::runtime::pacer::{Passage, WaitReasons};
use crate::plan::Method;
use crate::run::pacing::PacedStep;
use crate::run::{Answer, Before, Goal, State};

/// The checkpoint before the step that `before` names: waits for a pause, `--hold-before`, the maintenance window or replica lag.
pub(crate) async fn before_step(cx: &mut Context<'_>, state: &State, before: Before) -> Answer {
    if before != Before::Statement {
        // Read pause and stop requests now: the last heartbeat may be two seconds old, and this step may be long or final.
        cx.run.writer.refresh_requests().await;
    }
    let step = PacedStep::of(cx.plan, &cx.nodes.names(), cx.pass.number, before, state.all_hold(0));
    let wait_reasons = WaitReasons {
        // A rollback ignores the window and holds, because it ends an unwanted state.
        schedule: state.goal == Goal::Forward,
        lag: matches!(before, Before::Node(_)),
        hangup: !state.method.copy().is_there(),
    };
    if wait_at_checkpoint(cx, &step, wait_reasons, None).await { Answer::Waited } else { Answer::Done }
}

/// The checkpoint between two chunks: throttles and pauses. `session` runs the chunks, and must be outside a transaction.
pub(crate) async fn between_chunks(cx: &mut Context<'_>, session: Option<&mut Session>) {
    for node in std::mem::take(&mut cx.nodes.newly_silent) {
        cx.hint(format!("Node {} does not answer. The chunks go on without it.", cx.nodes.name(node)));
    }
    cx.watcher.fence.clock.note_progress();
    if !cx.watcher.fence.is_up() {
        cx.pacer.sleep_for_throttle(&cx.run).await;
    }
    // A stop would leave a mirror on with nobody to see that, or discard a copy. So a hangup takes effect only after the swap.
    let is_copy = cx.pass.method().is_some_and(Method::swaps);
    wait_at_checkpoint(
        cx,
        &PacedStep::next_chunk(cx.plan, cx.pass.number),
        WaitReasons { schedule: true, lag: true, hangup: !is_copy },
        session,
    )
    .await;
}

/// Waits at a checkpoint, and returns whether it had to wait. Never returns if the run must stop: the main loop drops the action.
async fn wait_at_checkpoint(
    cx: &mut Context<'_>,
    step: &PacedStep,
    wait_reasons: WaitReasons,
    mut session: Option<&mut Session>,
) -> bool {
    // Never pause while a fence is up, because clients cannot write meanwhile.
    if cx.watcher.fence.is_up() {
        return false;
    }
    let Context { pacer, run, nodes, .. } = cx;
    run_due_upkeep(nodes).await;
    let meanwhile = async |keeps_alive: bool| {
        run_due_upkeep(nodes).await;
        if !keeps_alive {
            return;
        }
        // Errors are ignored: a lost session shows when it is next used.
        nodes.on_answering(async |_, observer| observer.query("DO 0").await).await;
        if let Some(session) = &mut session {
            let _ = session.query("DO 0").await;
        }
    };
    let passage = pacer.wait_at_checkpoint(run, step, wait_reasons, meanwhile).await;
    cx.timings.seconds.paused = cx.pacer.paused;
    if let Passage::Stop(cause) = passage {
        cx.halt.ask(cause);
        return std::future::pending().await;
    }
    passage == Passage::AfterWaiting
}

async fn run_due_upkeep(nodes: &mut Nodes) {
    upkeep::run_if_due(nodes).await;
    Box::pin(nodes.restore_procedure_cache_when_due()).await;
    Box::pin(nodes.restart_replication(|_| true)).await;
}
