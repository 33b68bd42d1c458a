//! The state machine of a run: from a state and an input to a new state and effects.

use std::time::Duration;

use super::decide::{Next, next};
use super::ending::ending;
use super::method_state::MethodState;
use super::rollback::{count_traceless_as_undone, roll_back_or_stop};
use super::rules::{OnFailure, Repeats};
use super::state::SentStatement;
use super::survey::apply_survey;
use super::{
    Action, Answer, Begun, Command, Direction, Effect, Fault, FaultKind, Goal, Input, Rotation, RunPlan, State,
};

/// How often a statement is begun on a node before the run gives up.
const ATTEMPTS: u32 = 5;

/// How often one step may repeat without any node making progress. Beyond that, something must be undoing it.
const MAX_REPEATS_WITHOUT_PROGRESS: usize = 25;

/// The reason shown for the pause after a kill.
const KILLED_PAUSE_REASON: &str = "The statement was killed.";

/// The state machine of one run. It does no I/O: the engine carries out its effects.
#[derive(Clone, Debug)]
pub struct Machine {
    plan: RunPlan,
    state: State,
    /// The command whose answer is awaited.
    pending: Option<Command>,
    count: u64,
    over: bool,
    /// The run had changed nothing before the pending command.
    untouched: bool,
}

impl Machine {
    /// A machine for a new run, or for one that is taken over from the journal.
    pub fn new(plan: RunPlan, state: State) -> Self {
        Self { plan, state, pending: None, count: 0, over: false, untouched: true }
    }

    /// The current state. After [`Machine::step`], the journal must hold it before the effects are carried out.
    pub fn state(&self) -> &State {
        &self.state
    }

    pub fn plan(&self) -> &RunPlan {
        &self.plan
    }

    /// Processes one input, and returns what the engine must do next.
    pub fn step(&mut self, input: Input) -> Vec<Effect> {
        if self.over {
            return Vec::new();
        }
        match input {
            Input::Start if self.pending.is_none() => self.advance(),
            Input::Start => Vec::new(),
            Input::Answer(id, answer) => match self.pending.take() {
                Some(command) if command.id == id => {
                    self.record_answer(&command.action, answer);
                    self.advance()
                }
                // Ignore a late or repeated answer: the machine has moved on.
                other => {
                    self.pending = other;
                    Vec::new()
                }
            },
            Input::Interrupt(cause) => self.interrupt(cause),
            Input::LeaseLost(text) => {
                self.state.record_fault(Fault::new(FaultKind::LeaseLost, text));
                self.state.now.stuck = true;
                self.end()
            }
        }
    }

    fn interrupt(&mut self, cause: String) -> Vec<Effect> {
        let again = self.state.fault.as_ref().is_some_and(|fault| fault.kind == FaultKind::Interrupted);
        let stopping = self.state.goal == Goal::Stop;
        self.state.stop_for(Fault::new(FaultKind::Interrupted, cause));
        match &self.pending {
            Some(Command { id, action: Action::Pause { .. } }) => {
                // After the first interrupt the run still waits for its drained node to return. A second interrupt ends that
                // wait.
                self.state.now.waited = if stopping { u64::MAX } else { 0 };
                vec![Effect::Cancel(*id)]
            }
            Some(command) if command.action.can_be_cancelled() && !again => vec![Effect::Cancel(command.id)],
            Some(_) => Vec::new(),
            None => self.advance(),
        }
    }

    fn end(&mut self) -> Vec<Effect> {
        self.over = true;
        vec![Effect::End(ending(&self.plan, &self.state))]
    }

    /// Goes to the next action. The state is set to the worst that the action can leave behind, so that what is in
    /// the journal is never better than what is on the nodes.
    fn advance(&mut self) -> Vec<Effect> {
        if self.state.goal == Goal::Back {
            count_traceless_as_undone(&self.plan, &mut self.state);
        }
        loop {
            match next(&self.plan, &self.state) {
                Next::End => return self.end(),
                Next::Turn => {
                    self.state.pass += 1;
                    self.state.enter(&self.plan);
                }
                Next::Do(action) if self.stop_if_looping(&action) => {}
                Next::Do(action) => {
                    self.record_intent(&action);
                    self.count += 1;
                    let command = Command { id: self.count, action };
                    self.pending = Some(command.clone());
                    return vec![Effect::Do(command)];
                }
            }
        }
    }

    /// Whether `action` has repeated too often without progress; if so, stops the run. Waits are limited by `patience` instead.
    fn stop_if_looping(&mut self, action: &Action) -> bool {
        let state = &mut self.state;
        let waits = action.rules().repeats == Repeats::Freely;
        if waits || state.count_attempt((action.name(), action.node())) <= MAX_REPEATS_WITHOUT_PROGRESS {
            return false;
        }
        let node = action.node().map_or_else(String::new, |node| format!(" for node {}", self.plan.nodes[node]));
        let text = format!(
            "The step `{}`{node} was taken {MAX_REPEATS_WITHOUT_PROGRESS} times. Something undoes it each time.",
            action.name()
        );
        state.now.stuck = state.goal == Goal::Stop;
        state.now.steps.0.clear();
        state.stop_for(Fault::new(FaultKind::Failed, text));
        true
    }

    fn record_intent(&mut self, action: &Action) {
        let state = &mut self.state;
        self.untouched = !state.touched;
        state.touched |= action.changes();
        state.now.sound &= !action.changes();
        state.now.passed_checkpoint = false;
        state.method.steps().intend(action);
        match action {
            Action::Drain { node } => {
                state.nodes[*node].place = Rotation::Leaving;
                state.now.passed_preflight = None;
                if self.plan.writer == Some(*node) {
                    state.nodes.iter_mut().enumerate().for_each(|(other, it)| it.stands_in = other != *node);
                }
            }
            Action::Admit { node } | Action::HandBack { node } => state.nodes[*node].place = Rotation::Leaving,
            Action::Desync { node } => state.nodes[*node].desynced = true,
            Action::Begin { node, statement, direction } => {
                // An inverse first drops the node's local guards, which name the new column. They are gone even if the inverse
                // fails.
                state.nodes[*node].has_local_guards &= *direction == Direction::Forward;
                state.in_flight = Some(SentStatement { node: *node, statement: *statement, direction: *direction });
            }
            Action::Toi { .. } => state.now.cleared = false,
            Action::SendBatch { passes } => state.batch = Some(*passes),
            _ => {}
        }
    }

    fn record_answer(&mut self, action: &Action, answer: Answer) {
        let state = &mut self.state;
        match (action, answer) {
            (_, Answer::Unsure(_)) if matches!(action, Action::Admit { .. } | Action::CloseWindow) => {
                self.mark_stuck(format!("It is unknown whether the step `{}` took effect.", action.name()));
            }
            (Action::SendBatch { .. } | Action::CountBatch { .. }, Answer::PassesDone(passes)) => {
                (state.pass, state.batch, state.now.waited) = (state.pass + passes, None, 0);
                state.now.unbatched = (passes == 0).then_some(state.pass);
                state.enter(&self.plan);
            }
            (Action::SendBatch { .. } | Action::CountBatch { .. }, Answer::RowsFailedAfter(passes, fault)) => {
                self.untouched &= passes == 0;
                self.record_answer(action, Answer::PassesDone(passes));
                self.state.method.steps().intend(&Action::ChangeRows);
                self.record_failure(&Action::ChangeRows, fault);
            }
            (Action::SendBatch { .. } | Action::CountBatch { .. }, Answer::Unsure(why)) => {
                if Duration::from_millis(state.now.waited) <= self.plan.patience {
                    state.now.pause = Some(why);
                } else {
                    self.mark_stuck(why);
                }
            }
            // Any other action with an unknown outcome is settled by a survey.
            (_, Answer::Unsure(_)) => {
                state.now.unsure += 1;
                if matches!(action, Action::Kill { .. }) {
                    state.now.pause = Some(KILLED_PAUSE_REASON.to_owned());
                }
                if state.now.unsure > 20 {
                    self.mark_stuck(format!("The outcome of the step `{}` is unknown.", action.name()));
                } else {
                    // The survey may wait for long, so the look at lock holders is repeated too.
                    (state.now.surveyed, state.now.cleared) = (false, false);
                }
            }
            (Action::Survey, Answer::Survey { seen, millis }) => {
                state.now.waited = state.now.waited.saturating_add(millis);
                apply_survey(&self.plan, state, &seen);
            }
            (Action::Survey, Answer::Joined { node, conversions }) => {
                self.plan.nodes.push(node);
                state.join(conversions);
            }
            (Action::Copy | Action::Clear, Answer::CopyStale) => {
                // The state is that of a copy which is about to begin.
                state.method.steps().intend(&Action::Copy);
                (state.now.surveyed, state.now.cleared) = (false, false);
            }
            (Action::Pause { millis, .. }, _) => {
                state.now.pause = None;
                state.now.waited = state.now.waited.saturating_add(*millis);
            }
            (Action::Checkpoint(_), Answer::Waited | Answer::Cancelled) => {
                let now = &mut state.now;
                (now.surveyed, now.cleared, now.passed_preflight) = (false, false, None);
                // Reset the count of repeated steps: a run may wait any number of times.
                now.steps.0.clear();
            }
            (Action::Compare { node }, Answer::Fingerprint(schema)) => self.check_fingerprint(*node, schema),
            (
                Action::Begin { node, statement, direction } | Action::Release { node, statement, direction },
                Answer::Begun(begun),
            ) => {
                self.record_begun(*node, *statement, *direction, begun);
            }
            (Action::Release { node, statement, direction }, Answer::Done) => {
                self.record_statement_ran(*node, *statement, *direction)
            }
            (Action::Begin { node, .. } | Action::Release { node, .. }, Answer::Failed(fault)) => {
                state.in_flight = None;
                state.nodes[*node].compared = false;
                // A refusal means that clients did not leave the node. The schema change is sound, so stop instead of rolling
                // back.
                let waits = fault.kind == FaultKind::Refused;
                state.record_fault(fault);
                state.goal = if waits { Goal::Stop } else { after_failed_turn(&self.plan, state) };
            }
            // The statement may have finished before the kill. The next survey finds out, and clears `in_flight`.
            (Action::Release { .. }, Answer::Cancelled) => state.now.surveyed = false,
            (Action::Kill { .. }, Answer::Done | Answer::Cancelled) => {
                state.now.surveyed = false;
                state.now.pause = Some(KILLED_PAUSE_REASON.to_owned());
            }
            (Action::ChangeRows, Answer::Done) => {
                // Row changes leave definitions alone, so every fingerprint in the chain is the same.
                let statements = self.plan.passes[state.pass].statements.len();
                let before = state.chain[0].clone();
                state.chain.fill(before);
                state.nodes.iter_mut().for_each(|node| node.done = statements);
            }
            (action, Answer::Done) => record_success(state, action),
            // The statement was not sent. Unless a signal has stopped the run, it is prepared again.
            (Action::Toi { .. } | Action::Swap, Answer::Cancelled) => {
                let unsent = Fault::new(FaultKind::Interrupted, "");
                state.method.steps().failed(action, &unsent, &self.plan.passes[state.pass]);
                state.touched &= !self.untouched;
                (state.now.surveyed, state.now.cleared) = (false, false);
            }
            // Survey what the cancelled action has left, so that it can be cleaned up.
            (Action::Copy | Action::ChangeRows, Answer::Cancelled) => state.now.surveyed = false,
            (
                Action::Drain { .. }
                | Action::Survey
                | Action::Settle { .. }
                | Action::Clear
                | Action::Preflight { .. },
                Answer::Cancelled,
            ) => {
                state.now.settling = None;
            }
            (action, Answer::Failed(fault)) => self.record_failure(action, fault),
            (action, _) => {
                let text = format!("The step `{}` got an unexpected answer.", action.name());
                state.record_fault(Fault::new(FaultKind::Unknown, text));
                state.now.stuck = true;
            }
        }
    }

    fn record_begun(&mut self, node: usize, statement: usize, direction: Direction, begun: Begun) {
        let state = &mut self.state;
        match begun {
            Begun::Proven => {}
            Begun::Ended => self.record_statement_ran(node, statement, direction),
            Begun::Stopped(fault) => {
                state.in_flight = None;
                state.now.attempts += 1;
                if state.now.attempts >= ATTEMPTS && state.goal != Goal::Stop {
                    state.record_fault(fault);
                    state.goal = after_failed_turn(&self.plan, state);
                }
            }
        }
    }

    /// Records that a statement or its inverse succeeded on a node.
    fn record_statement_ran(&mut self, node: usize, statement: usize, direction: Direction) {
        let state = &mut self.state;
        state.in_flight = None;
        state.now.attempts = 0;
        if let MethodState::Copy(_) = state.method {
            state.nodes[node].indexed = statement + 1;
            return;
        }
        state.nodes[node].compared = false;
        state.nodes[node].done = match direction {
            Direction::Forward => statement + 1,
            Direction::Back => statement,
        };
    }

    /// Checks a node's fingerprint against the one expected for its number of statements. The first node to get there sets it.
    fn check_fingerprint(&mut self, node: usize, schema: String) {
        let state = &mut self.state;
        let done = state.nodes[node].done;
        let name = &self.plan.nodes[node];
        let expected = &state.chain[done];
        if expected.is_some() && state.goal != Goal::Stop && !state.chain.contains(&Some(schema.clone())) {
            // Somebody else's DDL waits on a node in RSU, and is applied right after it. A survey shows whether all nodes have it.
            state.now.surveyed = false;
            return;
        }
        let wrong = match expected {
            Some(expected) if *expected != schema => {
                Some(format!("The schema on node {name} is not the one that the statements so far produce."))
            }
            Some(_) => None,
            // No fingerprint is expected yet for the first node. Its schema must at least have changed, if the statement must
            // show.
            None if done > 0
                && self.plan.passes[state.pass].statements[done - 1].must_show
                && state.chain[done - 1].as_ref() == Some(&schema) =>
            {
                Some(format!("The statement succeeded on node {name}, but its schema has not changed."))
            }
            None => None,
        };
        if let Some(text) = wrong {
            state.record_fault(Fault::new(FaultKind::Unknown, text));
            state.now.stuck = true;
            return;
        }
        state.chain[done] = Some(schema);
        state.nodes[node].compared = true;
    }

    fn record_failure(&mut self, action: &Action, fault: Fault) {
        let state = &mut self.state;
        // These two have many parts, and only a look at the nodes shows that none has run.
        let has_parts = matches!(action, Action::Copy | Action::Guard);
        let is_unbegun = self.untouched && (fault.left_nothing || !has_parts);
        if is_unbegun && matches!(fault.kind, FaultKind::Refused | FaultKind::Unobservable) {
            // The very first action was refused before it did anything.
            state.touched = false;
            if let Action::Drain { node } = action {
                state.nodes[*node].place = Rotation::Serving;
                state.nodes.iter_mut().for_each(|node| node.stands_in = false);
            }
            if has_parts {
                state.method = MethodState::new(self.plan.method(state.pass));
            }
        }
        state.method.steps().failed(action, &fault, &self.plan.passes[state.pass]);
        match action.rules().on_failure {
            OnFailure::Stop => state.stop_for(fault),
            OnFailure::Resurvey => {
                state.stop_for(fault);
                state.now.surveyed = false;
                // The standby is put back into service, with the clients that it has.
                state.now.stranded |= matches!(action, Action::HandBack { .. });
            }
            OnFailure::Undo
                if *action == (Action::Toi { direction: Direction::Back }) && fault.kind == FaultKind::Refused =>
            {
                // The refused inverse has changed nothing. A rollback node by node may still be possible.
                state.now.surveyed = false;
                if state.goal == Goal::Back && roll_back_or_stop(&self.plan, state) == Goal::Stop {
                    state.stop_for(fault);
                }
            }
            OnFailure::Undo => {
                state.record_fault(fault);
                state.now.surveyed = false;
                // Some nodes may have applied the statement despite the error. The survey finds out, and whether it can be rolled
                // back.
                state.goal = if state.goal == Goal::Forward { Goal::Back } else { Goal::Stop };
            }
            OnFailure::GiveUp => {
                state.record_fault(fault);
                state.now.stuck = true;
            }
        }
    }

    fn mark_stuck(&mut self, text: String) {
        self.state.record_fault(Fault::new(FaultKind::Failed, text));
        self.state.now.stuck = true;
    }
}

/// The goal after a statement has failed in RSU. A failed index build is no reason to drop its copy.
fn after_failed_turn(plan: &RunPlan, state: &State) -> Goal {
    if state.goal != Goal::Forward || state.method.copy().is_there() {
        return Goal::Stop;
    }
    roll_back_or_stop(plan, state)
}

/// Updates the state for an action that has succeeded.
fn record_success(state: &mut State, action: &Action) {
    state.method.steps().done(action);
    match action {
        Action::Checkpoint(_) => state.now.passed_checkpoint = true,
        Action::Preflight { node } => state.now.passed_preflight = Some(*node),
        Action::Drain { node } => {
            state.nodes[*node].place = Rotation::Out;
            // A drain takes time, so survey again: somebody may have changed the schema, or another node may be gone.
            state.now.surveyed = false;
        }
        Action::CatchUp { node } => state.nodes[*node].desynced = false,
        Action::Admit { node } => {
            state.nodes[*node].place = Rotation::Serving;
            state.now.settling = Some(*node);
            state.now.attempts = 0;
            state.now.surveyed = false;
        }
        Action::HandBack { node } => {
            (state.nodes[*node].place, state.nodes[*node].stands_in) = (Rotation::Serving, false);
            state.now.surveyed &= state.nodes.iter().any(|node| node.stands_in);
        }
        Action::Settle { .. } => {
            state.now.settling = None;
            state.now.surveyed = false;
        }
        Action::CloseWindow => state.nodes.iter_mut().for_each(|node| node.conversions = None),
        Action::Guard => state.now.cleared = false,
        Action::Unguard => state.nodes.iter_mut().for_each(|node| node.has_local_guards = false),
        Action::GuardLocally { node } => state.nodes[*node].has_local_guards = true,
        Action::Clear => state.now.cleared = true,
        Action::Toi { .. } | Action::Swap | Action::Tidy => state.now.surveyed = false,
        // A copy takes long, so the survey and the wait for blockers are repeated before the swap.
        Action::Copy => (state.now.cleared, state.now.surveyed) = (false, false),
        _ => {}
    }
}
