//! Hands each action of the machine to its driver.

use std::time::Duration;

use tokio::time::sleep;

use super::context::Context;
use super::method::rsu::Rsu;
use super::method::{copy, rows, toi};
use super::signals::Stop;
use super::survey::{self, Surveyor};
use super::turn::{self, Turns};
use super::{blockers, guards, vet, window};
use crate::run::{Action, Answer, Extent, Goal, State};

/// The context of a run, and the drivers that keep something from one action to the next.
pub(super) struct Executor<'a> {
    pub(super) cx: Context<'a>,
    pub(super) turns: Turns,
    pub(super) rsu: Rsu,
    surveyor: Surveyor,
}

impl<'a> Executor<'a> {
    pub(super) fn new(cx: Context<'a>) -> Self {
        Self { cx, turns: Turns::default(), rsu: Rsu::default(), surveyor: Surveyor::default() }
    }

    /// Does one action.
    pub(super) async fn act(&mut self, state: &State, action: &Action, stop: &Stop) -> Answer {
        let Self { cx, turns, rsu, surveyor } = self;
        cx.pass = state.pass;
        if matches!(action, Action::Vet { .. } | Action::Clear)
            && let Some(failure) = rows_in_the_way(cx, state).await
        {
            return failure;
        }
        match *action {
            Action::Survey => surveyor.survey(cx, turns, state).await,
            Action::Compare { node } => survey::compare(cx, node).await,
            Action::Pause { millis, ref why } => {
                cx.run.reporter.waiting(why);
                sleep(Duration::from_millis(millis)).await;
                Answer::Done
            }
            Action::Vet { node } => vet::vet(cx, node).await,
            Action::Drain { node } => turns.drain(cx, node, stop).await.unwrap_or_else(Answer::Failed),
            Action::Desync { node } => turn::desync(cx, node).await,
            Action::CatchUp { node } => turns.catch_up(cx, node).await,
            Action::Admit { node } => turns.admit(cx, node).await.unwrap_or_else(Answer::Failed),
            Action::Settle { node } => turn::settle(cx, &mut surveyor.rows, node, state).await,
            Action::OpenWindow => window::open(cx, state).await,
            Action::CloseWindow => window::close(cx, state).await,
            Action::Guard => guards::guard(cx).await,
            Action::Unguard => guards::unguard(cx).await,
            Action::Shield { node } => guards::shield(cx, node, state).await,
            Action::Begin { node, statement, direction } => {
                rsu.begin(cx, turns, node, statement, direction, stop).await
            }
            Action::Release { node, statement, .. } => {
                surveyor.rows.ask_before_the_last(cx, state, node, statement);
                rsu.release(cx, turns, node, stop).await
            }
            Action::Kill { node } => rsu.kill(cx, node).await,
            Action::Clear => blockers::wait_until_clear(cx).await,
            Action::Toi { direction } => toi::run(cx, direction).await,
            Action::Copy => copy::fill(cx).await,
            Action::Swap => copy::swap(cx).await,
            Action::Tidy => copy::tidy(cx).await,
            Action::ChangeRows => rows::run(cx).await,
        }
    }
}

/// Before the first node gets a statement, what clients have written since the changes of rows before it is brought up to date, and
/// what its plan could not ask the rows is asked: of a roll once its triggers are there.
async fn rows_in_the_way(cx: &mut Context<'_>, state: &State) -> Option<Answer> {
    let begins = state.goal == Goal::Forward && state.all_hold(0);
    let waits = state.method.guards() != Extent::Whole && cx.statements().iter().any(|one| one.guards.is_some());
    if !begins || waits {
        return None;
    }
    match rows::change_again(cx).await {
        None => vet::late_checks(cx).await,
        failed => failed,
    }
}
