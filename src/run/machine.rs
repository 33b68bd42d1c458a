//! (state, input) to (state, effects).

use super::decide::{Next, next};
use super::ending::ending;
use super::method_state::MethodState;
use super::rollback::{back_over_what_left_no_trace, roll_back_or_stop};
use super::state::Flight;
use super::survey::absorb;
use super::{Action, Answer, Begun, Command, Direction, Effect, Fault, FaultKind, Goal, Input, Place, RunPlan, State};

/// How often a statement is begun on a node before the run gives up.
const ATTEMPTS: u32 = 5;

/// How often one step may be taken without bringing any node further. Something undoes it then.
const REPEATS: usize = 25;

/// What the pause after a kill is for.
const KILLED: &str = "The statement was killed.";

/// A run.
#[derive(Clone, Debug)]
pub struct Machine {
    plan: RunPlan,
    state: State,
    /// The command whose answer is awaited.
    pending: Option<Command>,
    count: u64,
    over: bool,
    /// Nothing had been changed before the pending command.
    untouched: bool,
}

impl Machine {
    /// A run that begins, or one that is taken over from the journal.
    pub fn new(plan: RunPlan, state: State) -> Self {
        Self { plan, state, pending: None, count: 0, over: false, untouched: true }
    }

    /// What is known and wanted now. With the effects of [`Machine::step`] at hand this is what the journal must
    /// hold before they are carried out.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The plan as the machine sees it.
    pub fn plan(&self) -> &RunPlan {
        &self.plan
    }

    /// Takes an input in.
    pub fn step(&mut self, input: Input) -> Vec<Effect> {
        if self.over {
            return Vec::new();
        }
        match input {
            Input::Start if self.pending.is_none() => self.advance(),
            Input::Start => Vec::new(),
            Input::Answer(id, answer) => match self.pending.take() {
                Some(command) if command.id == id => {
                    self.learn(&command.action, answer);
                    self.advance()
                }
                // Late, or repeated: the machine has gone on and knows better.
                other => {
                    self.pending = other;
                    Vec::new()
                }
            },
            Input::Interrupt(cause) => self.interrupt(cause),
            Input::LeaseLost(text) => {
                self.state.blame(Fault::new(FaultKind::LeaseLost, text));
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
                // A run that stops still waits for the node that it has out of rotation; who asks once more does not.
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
            back_over_what_left_no_trace(&self.plan, &mut self.state);
        }
        loop {
            match next(&self.plan, &self.state) {
                Next::End => return self.end(),
                Next::Turn => {
                    self.state.pass += 1;
                    self.state.enter(&self.plan);
                }
                Next::Do(action) if self.goes_round(&action) => {}
                Next::Do(action) => {
                    self.intend(&action);
                    self.count += 1;
                    let command = Command { id: self.count, action };
                    self.pending = Some(command.clone());
                    return vec![Effect::Do(command)];
                }
            }
        }
    }

    /// Stops a run that takes the same step again and again. Waiting has a limit of its own: the plan's patience.
    fn goes_round(&mut self, action: &Action) -> bool {
        let state = &mut self.state;
        let waits =
            matches!(action, Action::Survey | Action::Pause { .. } | Action::Checkpoint(_) | Action::Kill { .. });
        if waits || state.repeats((action.name(), action.node())) <= REPEATS {
            return false;
        }
        let node = action.node().map_or_else(String::new, |node| format!(" for node {}", self.plan.nodes[node]));
        let text =
            format!("The step `{}`{node} was taken {REPEATS} times. Something undoes it each time.", action.name());
        state.now.stuck = state.goal == Goal::Stop;
        state.now.steps.0.clear();
        state.stop_for(Fault::new(FaultKind::Failed, text));
        true
    }

    fn intend(&mut self, action: &Action) {
        let state = &mut self.state;
        self.untouched = !state.touched;
        state.touched |= action.changes();
        state.now.sound &= !action.changes();
        state.now.passed_checkpoint = false;
        state.method.steps().intend(action);
        match action {
            Action::Drain { node } => {
                state.nodes[*node].place = Place::Leaving;
                state.now.passed_preflight = None;
                if self.plan.writer == Some(*node) {
                    state.nodes.iter_mut().enumerate().for_each(|(other, it)| it.stands_in = other != *node);
                }
            }
            Action::Admit { node } | Action::HandBack { node } => state.nodes[*node].place = Place::Leaving,
            Action::Desync { node } => state.nodes[*node].desynced = true,
            Action::Begin { node, statement, direction } => {
                // What names a column goes before the column does, and whether it goes or not.
                state.nodes[*node].shielded &= *direction == Direction::Forward;
                state.flight = Some(Flight { node: *node, statement: *statement, direction: *direction });
            }
            Action::Toi { .. } => state.now.cleared = false,
            _ => {}
        }
    }

    fn learn(&mut self, action: &Action, answer: Answer) {
        let state = &mut self.state;
        match (action, answer) {
            (_, Answer::Unsure(_)) if matches!(action, Action::Admit { .. } | Action::CloseWindow) => {
                self.stick(format!("It is unknown whether the step `{}` took effect.", action.name()));
            }
            // Whatever it was: look.
            (_, Answer::Unsure(_)) => {
                state.now.unsure += 1;
                if matches!(action, Action::Kill { .. }) {
                    state.now.pause = Some(KILLED.to_owned());
                }
                if state.now.unsure > 20 {
                    self.stick(format!("The outcome of the step `{}` is unknown.", action.name()));
                } else {
                    state.now.surveyed = false;
                }
            }
            (Action::Survey, Answer::Survey { seen, millis }) => {
                state.now.waited = state.now.waited.saturating_add(millis);
                absorb(&self.plan, state, &seen);
            }
            (Action::Pause { millis, .. }, _) => {
                state.now.pause = None;
                state.now.waited = state.now.waited.saturating_add(*millis);
            }
            (Action::Checkpoint(_), Answer::Waited | Answer::Cancelled) => {
                let now = &mut state.now;
                (now.surveyed, now.cleared, now.passed_preflight) = (false, false, None);
                // A run may wait any number of times.
                now.steps.0.clear();
            }
            (Action::Compare { node }, Answer::Fingerprint(schema)) => self.compared(*node, schema),
            (
                Action::Begin { node, statement, direction } | Action::Release { node, statement, direction },
                Answer::Begun(begun),
            ) => {
                self.begun(*node, *statement, *direction, begun);
            }
            (Action::Release { node, statement, direction }, Answer::Done) => self.ran(*node, *statement, *direction),
            (Action::Begin { node, .. } | Action::Release { node, .. }, Answer::Failed(fault)) => {
                state.flight = None;
                state.nodes[*node].compared = false;
                let already_back = state.goal == Goal::Back;
                // Clients did not leave the node: nothing speaks against the schema.
                let waits = fault.kind == FaultKind::Refused;
                state.blame(fault);
                if state.goal != Goal::Stop {
                    state.goal = if already_back || waits { Goal::Stop } else { roll_back_or_stop(&self.plan, state) };
                }
            }
            // The end may have come before the kill: the survey finds out, and forgets the flight.
            (Action::Release { .. }, Answer::Cancelled) => state.now.surveyed = false,
            (Action::Kill { .. }, Answer::Done | Answer::Cancelled) => {
                state.now.surveyed = false;
                state.now.pause = Some(KILLED.to_owned());
            }
            (Action::ChangeRows, Answer::Done) => {
                // Definitions are as they were.
                let statements = self.plan.passes[state.pass].statements.len();
                let before = state.chain[0].clone();
                state.chain.fill(before);
                state.nodes.iter_mut().for_each(|node| node.done = statements);
            }
            (action, Answer::Done) => done(state, action),
            // What it has left is looked at, and removed.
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
            (action, Answer::Failed(fault)) => self.failed(action, fault),
            (action, _) => {
                let text = format!("The step `{}` got an unexpected answer.", action.name());
                state.blame(Fault::new(FaultKind::Unknown, text));
                state.now.stuck = true;
            }
        }
    }

    fn begun(&mut self, node: usize, statement: usize, direction: Direction, begun: Begun) {
        let state = &mut self.state;
        match begun {
            Begun::Proven => {}
            Begun::Ended => self.ran(node, statement, direction),
            Begun::Stopped(fault) => {
                state.flight = None;
                state.now.attempts += 1;
                if state.now.attempts >= ATTEMPTS && state.goal != Goal::Stop {
                    state.blame(fault);
                    state.goal =
                        if state.goal == Goal::Back { Goal::Stop } else { roll_back_or_stop(&self.plan, state) };
                }
            }
        }
    }

    /// A statement came to a good end on a node.
    fn ran(&mut self, node: usize, statement: usize, direction: Direction) {
        let state = &mut self.state;
        state.flight = None;
        state.now.attempts = 0;
        state.nodes[node].compared = false;
        state.nodes[node].done = match direction {
            Direction::Forward => statement + 1,
            Direction::Back => statement,
        };
    }

    /// The schema of a node must be the one that the statements so far make of it.
    fn compared(&mut self, node: usize, schema: String) {
        let state = &mut self.state;
        let done = state.nodes[node].done;
        let name = &self.plan.nodes[node];
        let expected = &state.chain[done];
        let wrong = match expected {
            Some(expected) if *expected != schema => {
                Some(format!("The schema on node {name} is not the one that the statements so far produce."))
            }
            Some(_) => None,
            // The first node that gets here: it must have changed if the statement changes anything.
            None if done > 0
                && self.plan.passes[state.pass].statements[done - 1].must_show
                && state.chain[done - 1].as_ref() == Some(&schema) =>
            {
                Some(format!("The statement succeeded on node {name}, but its schema has not changed."))
            }
            None => None,
        };
        if let Some(text) = wrong {
            state.blame(Fault::new(FaultKind::Unknown, text));
            state.now.stuck = true;
            return;
        }
        state.chain[done] = Some(schema);
        state.nodes[node].compared = true;
    }

    fn failed(&mut self, action: &Action, fault: Fault) {
        let state = &mut self.state;
        if self.untouched && matches!(fault.kind, FaultKind::Refused | FaultKind::Unobservable) {
            // The very first action was refused before it did anything.
            state.touched = false;
            if let Action::Drain { node } = action {
                state.nodes[*node].place = Place::Serving;
                state.nodes.iter_mut().for_each(|node| node.stands_in = false);
            }
            if matches!(action, Action::Copy | Action::Guard) {
                state.method = MethodState::new(self.plan.method(state.pass));
            }
        }
        state.method.steps().failed(action, &fault, &self.plan.passes[state.pass]);
        match action {
            // The node may be on its way out or not: it is put back into service either way. Some of the triggers may be there: they go before
            // the run ends.
            Action::Drain { .. } | Action::Clear | Action::Preflight { .. } | Action::Guard | Action::OpenWindow => {
                state.stop_for(fault)
            }
            // The standby is put back into service, with the clients that it has.
            Action::HandBack { .. } => {
                state.stop_for(fault);
                (state.now.stranded, state.now.surveyed) = (true, false);
            }
            Action::Desync { node } => {
                state.stop_for(fault);
                state.nodes[*node].desynced = false;
            }
            Action::Copy | Action::Swap | Action::ChangeRows => {
                state.stop_for(fault);
                state.now.surveyed = false;
            }
            Action::Toi { direction: Direction::Back } if fault.kind == FaultKind::Refused => {
                // It has changed nothing. Perhaps the nodes can go back one by one.
                state.now.surveyed = false;
                if state.goal == Goal::Back && roll_back_or_stop(&self.plan, state) == Goal::Stop {
                    state.stop_for(fault);
                }
            }
            Action::Toi { .. } => {
                state.blame(fault);
                state.now.surveyed = false;
                // Some nodes may hold it all the same: the survey finds out, and whether the rollback is open.
                state.goal = if state.goal == Goal::Forward { Goal::Back } else { Goal::Stop };
            }
            _ => {
                state.blame(fault);
                state.now.stuck = true;
            }
        }
    }

    fn stick(&mut self, text: String) {
        self.state.blame(Fault::new(FaultKind::Failed, text));
        self.state.now.stuck = true;
    }
}

/// An action is in force.
fn done(state: &mut State, action: &Action) {
    state.method.steps().done(action);
    match action {
        Action::Checkpoint(_) => state.now.passed_checkpoint = true,
        Action::Preflight { node } => state.now.passed_preflight = Some(*node),
        Action::Drain { node } => {
            state.nodes[*node].place = Place::Out;
            // It took its time: somebody may have changed the schema, and another node may be gone.
            state.now.surveyed = false;
        }
        Action::CatchUp { node } => state.nodes[*node].desynced = false,
        Action::Admit { node } => {
            state.nodes[*node].place = Place::Serving;
            state.now.settling = Some(*node);
            state.now.attempts = 0;
            state.now.surveyed = false;
        }
        Action::HandBack { node } => {
            (state.nodes[*node].place, state.nodes[*node].stands_in) = (Place::Serving, false);
            state.now.surveyed &= state.nodes.iter().any(|node| node.stands_in);
        }
        Action::Settle { .. } => {
            state.now.settling = None;
            state.now.surveyed = false;
        }
        Action::CloseWindow => state.nodes.iter_mut().for_each(|node| node.conversions = None),
        Action::Guard => state.now.cleared = false,
        Action::Unguard => state.nodes.iter_mut().for_each(|node| node.shielded = false),
        Action::Shield { node } => state.nodes[*node].shielded = true,
        Action::Clear => state.now.cleared = true,
        Action::Toi { .. } | Action::Swap | Action::Tidy => state.now.surveyed = false,
        // It took long: the checks from before the first step are repeated before the swap.
        Action::Copy => (state.now.cleared, state.now.surveyed) = (false, false),
        _ => {}
    }
}
