//! Dispatches each action of the state machine to the code that runs it on the nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use super::survey::{self, Surveyor};
use crate::engine::apply::backfill::kill_dropped_statement;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::{Context, answer_for_error};
use crate::engine::apply::method::rsu::Rsu;
use crate::engine::apply::method::{batch, copy, rows, toi, without_default};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::mode::Mode;
use crate::engine::apply::sender::blockers;
use crate::engine::apply::shadow_table::keep_old::end_revertible_swaps;
use crate::engine::apply::shadow_table::table_watch::TableWatch;
use crate::engine::apply::step::shifted_columns::ColumnWatch;
use crate::engine::apply::step::turn::{self, Turns};
use crate::engine::apply::step::{
    checkpoint, conversion_window, guards, members, new_objects, preflight, stall_limit, triggers,
};
use crate::engine::apply::watch::{catch_up, signs, write_watch};
use crate::engine::apply::{session, trigger_cache, verify};
use crate::engine::runtime::signals::Stop;
use crate::plan::{Batch, Method};
use crate::run::{Action, Answer, Before, Direction, Extent, FollowUp, Goal, Preparation, State};

/// The context of a run, and the drivers that keep something from one action to the next.
pub(crate) struct Executor<'a> {
    pub(crate) cx: Context<'a>,
    pub(crate) turns: Turns,
    pub(crate) rsu: Rsu,
    surveyor: Surveyor,
    pub(super) gone_are_out: bool,
    /// The members that an earlier run's `--gone-node` still keeps out of the load balancers.
    pub(crate) returned_nodes: Vec<String>,
    /// Another process has begun the run.
    pub(crate) is_resumed: bool,
    table_watch: Option<TableWatch<'a>>,
}

impl<'a> Executor<'a> {
    pub(crate) fn new(cx: Context<'a>) -> Self {
        Self {
            cx,
            turns: Turns::default(),
            rsu: Rsu::default(),
            surveyor: Surveyor::default(),
            gone_are_out: false,
            returned_nodes: Vec::new(),
            is_resumed: false,
            table_watch: None,
        }
    }

    /// Executes one action of the state machine, with what its rules put before and after it.
    pub(crate) async fn execute(&mut self, state: &State, action: &Action, stop: &Stop) -> Answer {
        let (cx, rules) = (&mut self.cx, action.rules());
        self.gone_are_out = self.gone_are_out || members::keep_gone_out(cx).await;
        cx.set_mode(Mode::of(rules, state, stop));
        Box::pin(kill_dropped_statement(cx)).await;
        cx.nodes.sender.end_series().await;
        // The end of the run repeats this, and reports a failure.
        Box::pin(cx.nodes.restart_replication(|node| state.nodes.get(node).is_none_or(|it| it.in_service()))).await;
        cx.nodes.reloads.outdate_all();
        cx.pass.number = state.pass;
        cx.pacer.meanwhile = state.in_force_while_waiting();
        note_tables_with_triggers(&mut cx.nodes, cx.pass);

        let answer = match Box::pin(self.prepare(state, rules.before)).await {
            Ok(()) => self.dispatch_beside_watch(state, action, stop).await,
            Err(answer) => answer,
        };

        let cx = &mut self.cx;
        cx.nodes.mode.pass_point_of_no_return();
        if rules.after.contains(&FollowUp::Reload) {
            Box::pin(reload_triggers(cx, state, action, &answer)).await;
        }
        for problem in std::mem::take(&mut cx.nodes.sender.purge.problems) {
            cx.hint(problem);
        }
        members::retry_if_members_changed(cx, state, rules, answer).await
    }

    async fn prepare(&mut self, state: &State, preparations: &[Preparation]) -> Result<(), Answer> {
        for preparation in preparations {
            let cx = &mut self.cx;
            match preparation {
                Preparation::FinishDrop => triggers::finish_interrupted_drop(cx, state).await?,
                Preparation::FreshGraph => cx.nodes.speller.invalidate_graph(),
                Preparation::EndKept | Preparation::BeginPass if !is_pass_starting(state) => {}
                Preparation::EndKept => end_revertible_swaps(cx).await.map_err(answer_for_error)?,
                Preparation::BeginPass => before_first_node(cx, state).await?,
                Preparation::EvictionPause if !cx.runs_node_by_node => {}
                Preparation::PurgePause if cx.plan.passes.iter().all(|pass| pass.method == Method::Rows) => {}
                Preparation::PurgePause | Preparation::EvictionPause => prepare_purge_pause(cx).await,
                Preparation::StopReplication => {
                    let node = cx.nodes.mode.node_out_of_service;
                    cx.nodes.stop_replication(node).await.map_err(answer_for_error)?;
                }
                Preparation::ListObjects if !is_pass_starting(state) => {}
                Preparation::ListObjects => new_objects::list(cx).await.map_err(answer_for_error)?,
                Preparation::CompareNew => {
                    let differed = new_objects::compare(cx, state).await?;
                    Box::pin(verify::rows::compare_repaired_tables(cx, &differed)).await?;
                }
            }
        }
        Ok(())
    }

    /// While a copy is filled or waits, somebody else's DDL on its table ends the action. So does a new column while a roll waits.
    async fn dispatch_beside_watch(&mut self, state: &State, action: &Action, stop: &Stop) -> Answer {
        if matches!(action, Action::Checkpoint(_)) && state.goal == Goal::Forward && state.has_mixed_schemas() {
            let columns = ColumnWatch::of(&self.cx, None);
            return tokio::select! {
                biased;
                answer = self.dispatch(state, action, stop) => answer,
                fault = Box::pin(columns.until_shifted()) => Answer::Failed(fault),
            };
        }
        let is_watched = matches!(action, Action::Copy | Action::Checkpoint(_))
            && state.goal == Goal::Forward
            && state.method.copy().is_there()
            && !state.method.sent();
        if !is_watched {
            return self.dispatch(state, action, stop).await;
        }
        let watch = self.table_watch.take().filter(|watch| watch.pass == state.pass);
        let mut watch = watch.unwrap_or_else(|| TableWatch::of(&self.cx));
        let answer = tokio::select! {
            biased;
            answer = self.dispatch(state, action, stop) => answer,
            fault = Box::pin(watch.until_outdated()) => Answer::Failed(fault),
        };
        self.table_watch = Some(watch);
        answer
    }

    fn dispatch<'f>(&'f mut self, state: &'f State, action: &'f Action, stop: &'f Stop) -> LocalBoxFuture<'f, Answer> {
        Box::pin(async move {
            let Self { cx, turns, rsu, surveyor, .. } = self;
            match *action {
                Action::Survey => {
                    members::survey_members(cx, state, async |cx| surveyor.survey(cx, turns, state).await).await
                }
                Action::Compare { node } => survey::read_fingerprint(&mut cx.nodes, cx.pass, node).await,
                Action::Pause { millis, ref why } => {
                    cx.run.reporter.report_waiting(why);
                    cx.nodes.wait_for("the next survey", Duration::from_millis(millis)).sit_out().await;
                    Answer::Done
                }
                Action::Checkpoint(before) => {
                    write_watch::lower_ended(cx.pass, &mut cx.watcher).await;
                    if is_pass_starting(state)
                        && let Err(error) = Box::pin(signs::follow_own_ddl(cx)).await
                    {
                        // The pass tries again, and reports an error.
                        tracing::info!("The signs of the watched tables could not be noted: {error}");
                    }
                    // The end of the run repeats this, and reports an error.
                    let _ = cx.sender().drop_discarded().await;
                    if before == Before::Swap {
                        // A swap that was held should follow its release at once.
                        Box::pin(verify::indexes::read_copy(cx)).await;
                    } else if !cx.copy.indexes.in_turns.is_empty() {
                        Box::pin(verify::indexes::note_sound(cx)).await;
                    }
                    let answer = checkpoint::before_step(cx, state, before).await;
                    if answer == Answer::Waited {
                        cx.watcher.checked.clear();
                    }
                    answer
                }
                // The checks of a turn are about leaving the rotation.
                Action::Preflight { .. } if cx.pass.statements().iter().any(|it| it.rolls_in_service()) => Answer::Done,
                Action::Preflight { node } => preflight::preflight(cx, node).await,
                Action::Drain { node } => turns.drain(cx, node, stop).await.unwrap_or_else(Answer::Failed),
                Action::Desync { node } => turn::desync(&mut cx.nodes, &mut cx.timings, node).await,
                Action::CatchUp { node } => {
                    match Box::pin(verify::indexes::read_indexes_in_turn(cx, turns, state, node, stop)).await {
                        Ok(()) => match turns.catch_up(&mut cx.nodes, &mut cx.run, &mut cx.timings, node).await {
                            Answer::Done => Box::pin(new_objects::repair_in_turn(cx, turns, state, node)).await,
                            answer => answer,
                        },
                        Err(answer) => answer,
                    }
                }
                Action::Admit { node } => turns.admit(cx, node).await.unwrap_or_else(Answer::Failed),
                Action::HandBack { node } => turns.restore_standby(cx, node, stop).await.unwrap_or_else(Answer::Failed),
                Action::Settle { node } => turn::settle(cx, &mut surveyor.rows, node, state).await,
                Action::OpenWindow => conversion_window::open(&mut cx.nodes, cx.pass, &cx.run.reporter, state).await,
                Action::CloseWindow => conversion_window::close(&mut cx.nodes, &cx.run.reporter, state).await,
                Action::Guard => guards::guard(cx).await,
                Action::Unguard => guards::unguard(cx).await,
                Action::GuardLocally { node } => guards::add_local_guards(cx, node, state).await,
                Action::Begin { node, statement, direction } => {
                    rsu.begin(cx, turns, node, statement, direction, stop).await
                }
                Action::Release { node, statement, .. } => {
                    surveyor.rows.ask_before_the_last(&cx.nodes, cx.pass, &cx.timings, state, node, statement);
                    rsu.release(cx, turns, node, stop).await
                }
                Action::Kill { node } => rsu.kill(&mut cx.nodes, cx.pass, node).await,
                Action::Clear => prepare_for_toi(cx, state).await,
                Action::Toi { direction } => {
                    let answer = match toi::run(cx, direction).await {
                        Answer::Done if direction == Direction::Forward => {
                            without_default::align_on_all_nodes(cx).await
                        }
                        other => other,
                    };
                    write_watch::lower(cx.pass, &mut cx.watcher).await;
                    answer
                }
                Action::SendBatch { passes } => batch::send(cx, passes, stop).await,
                Action::CountBatch { passes } => batch::count_applied(cx, passes).await,
                Action::Copy => copy::fill(cx).await,
                Action::Swap => copy::swap(cx).await,
                Action::Tidy => copy::tidy(cx).await,
                Action::ChangeRows => rows::run(cx).await,
            }
        })
    }
}

/// Notes the tables that have triggers of the run during the present pass.
fn note_tables_with_triggers(nodes: &mut Nodes, pass: CurrentPass<'_>) {
    let mut tables = BTreeSet::from_iter(write_watch::tables(pass).cloned());
    for statement in pass.statements() {
        tables.extend(statement.shadow_tables().iter().flat_map(|it| [it.table.clone(), it.shadow()]));
    }
    nodes.upkeep.tables = tables;
}

/// Creates the table by which purge is paused, unless an earlier action has.
async fn prepare_purge_pause(cx: &mut Context<'_>) {
    if cx.plan.pauses_purge && !cx.nodes.sender.purge.is_enabled() {
        match cx.ensure_helper_table("purge_pause", "id INT PRIMARY KEY").await {
            Ok(table) => cx.nodes.sender.purge.enable(&cx.nodes.connector, table).await,
            Err(error) => cx.nodes.sender.purge.note_failure("the nodes", &error),
        }
    }
}

/// Reloads the triggers of the tables that an action has changed. In a roll, that is before the node gets its clients back.
async fn reload_triggers(cx: &mut Context<'_>, state: &State, action: &Action, answer: &Answer) {
    let statements = match *answer {
        Answer::Done => cx.pass.statements(),
        // A batch has moved `cx.pass` on to its last statement.
        Answer::PassesDone(sent) | Answer::RowsFailedAfter(sent, _) => Batch::of(cx.plan, state.pass, sent).statements,
        _ => return,
    };
    let nodes = action.node().map_or(0..cx.nodes.len(), |node| node..node + 1);
    cx.nodes.reloads.add_tables_of(&statements, nodes);
    trigger_cache::after_ddl(cx).await;
}

/// Whether the pass is about to start: the run goes forward, and no node has any of its statements yet.
fn is_pass_starting(state: &State) -> bool {
    state.goal == Goal::Forward && state.all_hold(0)
}

/// Prepares a pass before any node changes: runs the migration's SETs and queries, replays backfills on rows that clients wrote
/// since, and runs deferred row checks. A roll with guard triggers does the last two only once these exist.
async fn before_first_node(cx: &mut Context<'_>, state: &State) -> Result<(), Answer> {
    write_watch::begin(cx, false).await?;
    session::run_steps_before_ddl(cx).await?;
    if state.method.guards() != Extent::Whole && cx.pass.statements().iter().any(|one| one.guards().is_some()) {
        return Ok(());
    }
    Box::pin(verify::rows::compare_fenced_tables(cx)).await?;
    catch_up::catch_up(cx, false).await?;
    if write_watch::needs_final_replay(cx.pass) || write_watch::ends_in_swap(cx.pass) {
        Ok(())
    } else {
        preflight::late_checks(&cx.nodes, cx.pass).await
    }
}

/// Readies a TOI statement: waits for lock holders, checks `max_stall`, and fences writes if a backfill needs a final replay. The
/// fence comes last, because client writes fail while it is up.
async fn prepare_for_toi(cx: &mut Context<'_>, state: &State) -> Answer {
    if state.method.copy() == Extent::Whole
        && let Err(failure) = copy::before_swap(cx).await
    {
        return failure;
    }
    // A backfill that goes on need not wait for old transactions. The sender does, before any further DDL.
    let goes_on = state.goal == Goal::Forward
        && state.method.copy().is_there()
        && state.method.copy() != Extent::Whole
        && cx.pass.statement(0).is_some_and(|first| !first.shadow_tables().is_empty());
    let cleared = if goes_on { Answer::Done } else { blockers::wait_until_clear(cx).await };
    if cleared != Answer::Done || !is_pass_starting(state) {
        return cleared;
    }
    if let Err(refusal) = stall_limit::check(cx).await {
        return refusal;
    }
    if !write_watch::needs_final_replay(cx.pass) {
        return cleared;
    }
    let fenced = async {
        catch_up::catch_up(cx, true).await?;
        preflight::late_checks(&cx.nodes, cx.pass).await
    };
    let Err(failure) = fenced.await else { return cleared };
    write_watch::lower(cx.pass, &mut cx.watcher).await;
    failure
}
