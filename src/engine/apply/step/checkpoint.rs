//! The places at which a schema change waits: before a step, and between two chunks.

use crate::cluster::Session;
use crate::engine::apply::context::Context;
use crate::engine::runtime::pacer::{Heeds, Passage};
use crate::run::pacing::Step;
use crate::run::{Answer, Before, Goal, State};

/// Waits before a step.
pub(crate) async fn before_step(cx: &mut Context<'_>, state: &State, before: Before) -> Answer {
    if before != Before::Statement {
        // The last beat may be two seconds old, and what begins now may take hours or be final.
        cx.run.writer.look().await;
    }
    let step = Step::of(cx.plan, cx.pass, before, state.all_hold(0));
    let heeds = Heeds {
        // A rollback ends a state that nobody wants.
        schedule: state.goal == Goal::Forward,
        lag: matches!(before, Before::Node(_)),
        hangup: !state.method.copy().is_there(),
    };
    if pass(cx, &step, heeds, None).await { Answer::Waited } else { Answer::Done }
}

/// Rests and waits between two chunks. `session` is the one that runs them, outside a transaction.
pub(crate) async fn between_chunks(cx: &mut Context<'_>, session: Option<&mut Session>) {
    if !cx.watcher.fence.is_up() {
        cx.pacer.rest(&cx.run).await;
    }
    // A stop would throw a copy away. So it counts as one statement up to its swap.
    let is_copy = cx.plan.passes.get(cx.pass).is_some_and(|pass| pass.method.swaps());
    pass(cx, &Step::next_chunk(cx.plan, cx.pass), Heeds { schedule: true, lag: true, hangup: !is_copy }, session).await;
}

/// Whether it has waited. It does not return where the run is to stop: the loop drops the action then.
async fn pass(cx: &mut Context<'_>, step: &Step, heeds: Heeds, mut session: Option<&mut Session>) -> bool {
    // Clients cannot write behind a fence.
    if cx.watcher.fence.is_up() {
        return false;
    }
    let Context { pacer, run, nodes, .. } = cx;
    let keep_alive = async || {
        // One that is lost all the same shows it when it is used.
        nodes.on_all(async |_, observer| observer.query("DO 0").await).await;
        if let Some(session) = &mut session {
            let _ = session.query("DO 0").await;
        }
    };
    let passage = pacer.pass(run, step, heeds, keep_alive).await;
    cx.seconds.paused = cx.pacer.paused;
    if let Passage::Stop(cause) = passage {
        cx.halt.ask(cause);
        return std::future::pending().await;
    }
    passage == Passage::AfterWaiting
}
