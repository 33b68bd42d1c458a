//! The state of a run: what is known of each node, and the run's goal.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::Direction;
use super::method_state::{Extent, MethodState, Toi};
use super::plan::{RunPass, RunPlan};
use crate::consent::Question;
use crate::failure::ExitCode;

/// Where a node stands as far as clients are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Rotation {
    /// In rotation.
    Serving,
    /// Possibly out of rotation: this run was about to drain the node, or to put it back.
    Leaving,
    /// Out of rotation, and no client's session is left on it.
    Out,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub place: Rotation,
    /// This run has set `wsrep_desync=ON` on it, or was about to.
    pub desynced: bool,
    /// The number of the pass's statements that the node has applied.
    pub done: usize,
    /// The node's schema was verified after its last statement.
    pub compared: bool,
    /// The node has the local guard triggers that only a changed node can have, as far as was seen.
    #[serde(skip)]
    pub has_local_guards: bool,
    /// The number of the pass's shadow tables that have their late indexes on this node, as far as was seen.
    #[serde(skip)]
    pub indexed: usize,
    /// The node may be standing in for the writer: it may hold the writer's clients, or have `read_only` switched off for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stands_in: bool,
    /// The value of `slave_type_conversions` before this run changed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversions: Option<String>,
}

impl Node {
    const UNTOUCHED: Self = Self {
        place: Rotation::Serving,
        desynced: false,
        done: 0,
        compared: true,
        has_local_guards: false,
        indexed: 0,
        stands_in: false,
        conversions: None,
    };

    /// In rotation and not desynced: nothing of this run is left on it.
    pub(crate) fn in_service(&self) -> bool {
        self.place == Rotation::Serving && !self.desynced
    }
}

/// The state that the run is working towards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// Apply every statement on every node.
    Forward,
    /// Roll back the current pass on every node.
    Back,
    /// Put every node back in rotation, whatever its schema, and stop.
    Stop,
}

/// The kind of fault, which decides the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// A precondition does not hold.
    Refused,
    /// Something could not be seen.
    Unobservable,
    /// A step was tried and failed.
    Failed,
    /// The user asked to stop.
    Interrupted,
    /// A schema is neither what it was nor what it should be, or a step's outcome cannot be found out.
    Unknown,
    /// Another run holds the lease.
    LeaseLost,
}

impl FaultKind {
    /// The exit code of a run that ends with this kind of fault before it has changed anything.
    pub(crate) fn exit_code_if_untouched(self) -> ExitCode {
        match self {
            Self::Refused | Self::LeaseLost => ExitCode::Refused,
            Self::Unobservable => ExitCode::Unobservable,
            Self::Failed | Self::Interrupted => ExitCode::Undone,
            Self::Unknown => ExitCode::Unknown,
        }
    }
}

/// The first thing that went wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    pub kind: FaultKind,
    /// What happened and why, in full sentences.
    pub text: String,
    /// The number and the SQL state of the server's error, where one is the cause.
    #[serde(skip)]
    pub error: Option<(u16, String)>,
    /// An action of many parts, such as a chunked row change or a copy, is known to have changed nothing.
    #[serde(skip)]
    pub left_nothing: bool,
    /// The number of the row change that has failed, where those before it in its transaction were committed.
    #[serde(skip)]
    pub next_statement: Option<usize>,
    /// The step may succeed if it is repeated a little later.
    #[serde(skip)]
    pub is_passing: bool,
    /// The shadow tables are of no further use. After any other fault they stay for `resume`.
    #[serde(skip)]
    pub spoils_copy: bool,
    #[serde(skip)]
    pub way_on: WayOn,
    /// The question whose answer would let the run go on.
    #[serde(skip)]
    pub question: Option<Box<Question>>,
}

/// What leads on from a stop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WayOn {
    #[default]
    Resume,
    /// `resume` would stop at the same place.
    Abort,
    /// The run has a question. Each answer risks something, so none is the next step.
    Choose,
    /// Another process has taken the run over.
    Look,
}

impl Fault {
    pub fn new(kind: FaultKind, text: impl Into<String>) -> Self {
        Self {
            kind,
            text: text.into(),
            error: None,
            left_nothing: false,
            next_statement: None,
            is_passing: false,
            spoils_copy: false,
            way_on: WayOn::Resume,
            question: None,
        }
    }

    /// A stop at a question. The run's last lines say how to answer it.
    pub fn asking(question: Question) -> Self {
        let fault = Self::new(FaultKind::Refused, question.to_string());
        Self { way_on: WayOn::Choose, question: Some(Box::new(question)), ..fault }
    }

    /// A failure after which the copy must not be swapped in, such as a wrong row.
    pub fn of_copy(text: impl Into<String>) -> Self {
        Self { spoils_copy: true, ..Self::new(FaultKind::Failed, text) }
    }
}

/// Why a run may not go on, and whether waiting may help.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) fault: Fault,
    /// The problem may be transient, as when a node can come back by itself.
    pub(super) transient: bool,
}

impl Problem {
    /// A problem that the run does not understand, so that a person must look.
    pub(super) fn unknown(text: impl Into<String>) -> Self {
        Self { fault: Fault::new(FaultKind::Unknown, text), transient: false }
    }
}

/// A statement in flight: sent to a node in RSU, and not yet known to have finished.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentStatement {
    pub node: usize,
    /// The statement's index in the pass, from 0.
    pub statement: usize,
    pub direction: Direction,
}

/// The name of an action, and its node.
type ActionOnNode = (&'static str, Option<usize>);

/// Everything that a run knows and wants. It goes into the journal before each action that changes something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State<M = MethodState> {
    /// The pass, 0-based.
    pub pass: usize,
    pub goal: Goal,
    /// The nodes, in the order of the plan.
    pub nodes: Vec<Node>,
    /// The fingerprint of the pass's objects after 0, 1, 2... statements, as far as known.
    pub chain: Vec<Option<String>>,
    /// The RSU statement that was sent and is not yet known to have finished.
    #[serde(rename = "flight")]
    pub in_flight: Option<SentStatement>,
    /// The number of passes, from this one on, that were sent as a batch. It is not yet known how many have run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch: Option<usize>,
    /// What only the method of the pass needs.
    #[serde(flatten)]
    pub method: M,
    /// Something was changed on the cluster since the run began.
    pub touched: bool,
    /// The first thing that went wrong.
    pub fault: Option<Fault>,
    /// What only this process knows. It is not journalled, so a process that resumes the run finds it out again.
    #[serde(skip)]
    pub now: Now,
}

/// The part of a run's state that is not journalled.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// A survey was made, and nothing has happened since that could change its result.
    pub surveyed: bool,
    /// The last survey reached every node, and found no reason to stop a run that goes forward.
    pub sound: bool,
    /// A checkpoint was passed, and nothing has happened since.
    pub passed_checkpoint: bool,
    /// Set where a pause is due before the next survey, with the reason.
    pub pause: Option<String>,
    /// For how many milliseconds the run has waited for nodes to come back.
    pub waited: u64,
    /// The number of actions whose outcome was unknown.
    pub unsure: u32,
    /// No session holds the objects of the pass: a statement for all nodes would not wait.
    pub cleared: bool,
    /// A batch has stopped before this pass, so its statement is sent by itself.
    pub unbatched: Option<usize>,
    /// The node whose preflight has passed since the last drain.
    pub passed_preflight: Option<usize>,
    /// The node that has come back and has not settled.
    pub settling: Option<usize>,
    /// How often the statement was begun on this node without success.
    pub attempts: u32,
    /// Moving clients back from a standby has failed. This process does not try again.
    pub stranded: bool,
    /// For detecting loops: the steps taken since any node's `done` last changed, and each node's `done` at that time.
    pub steps: (Vec<ActionOnNode>, Vec<usize>),
    /// A repair was needed and has failed, so the run ends where it stands.
    pub stuck: bool,
    /// Another process has begun the run, and the journal holds no step of it.
    pub without_record: bool,
}

impl State {
    pub fn fresh(plan: &RunPlan) -> Self {
        let mut state = Self {
            pass: 0,
            goal: Goal::Forward,
            nodes: vec![Node::UNTOUCHED; plan.nodes.len()],
            chain: Vec::new(),
            in_flight: None,
            batch: None,
            method: MethodState::Toi(Toi::default()),
            touched: false,
            fault: None,
            now: Now::default(),
        };
        state.enter(plan);
        state
    }

    /// The state of a run that another process began, but of which the journal has no step: nothing was done, or the record is
    /// lost.
    pub(crate) fn without_record(plan: &RunPlan) -> Self {
        Self { now: Now { without_record: true, ..Now::default() }, ..Self::fresh(plan) }
    }

    /// Prepares a state from the journal for a new process: every node must be verified again, and the goal is `goal`.
    #[must_use]
    pub(crate) fn taken_over(mut self, goal: Goal) -> Self {
        self.goal = goal;
        self.fault = None;
        for node in &mut self.nodes {
            node.compared = false;
            if node.place == Rotation::Out {
                // Sessions may have come back while nobody looked.
                node.place = Rotation::Leaving;
            }
        }
        self
    }

    /// Adds a new member. It counts as far as the last of the others, until a survey has seen its schema.
    pub fn join(&mut self, conversions: Option<String>) {
        let done = self.nodes.iter().map(|node| node.done).min().unwrap_or(0);
        let conversions = if self.method.window().is_there() { conversions } else { None };
        self.nodes.push(Node { done, conversions, ..Node::UNTOUCHED });
        (self.now.cleared, self.now.passed_preflight) = (false, None);
    }

    /// Removes a node that is gone for good, so that the run finishes without it.
    pub fn lose(&mut self, node: usize) {
        self.nodes.remove(node);
        self.in_flight = self.in_flight.take().filter(|sent| sent.node != node);
        if let Some(sent) = self.in_flight.as_mut().filter(|sent| sent.node > node) {
            sent.node -= 1;
        }
    }

    /// Resets the per-pass state for the beginning of the current pass.
    pub(crate) fn enter(&mut self, plan: &RunPlan) {
        let statements = plan.passes.get(self.pass).map_or(0, |pass| pass.statements.len());
        self.chain = vec![None; statements + 1];
        self.method = MethodState::new(plan.method(self.pass));
        self.now.cleared = false;
        self.now.surveyed = false;
        self.now.attempts = 0;
        self.now.steps.0.clear();
        for node in &mut self.nodes {
            (node.done, node.indexed) = (0, 0);
            node.compared = true;
        }
    }

    /// Records `fault` if it is the first. A later fault of kind `Unknown` is added to it, because a person must see that.
    pub(super) fn record_fault(&mut self, fault: Fault) {
        match &mut self.fault {
            None => self.fault = Some(fault),
            Some(first) if fault.kind == FaultKind::Unknown && first.kind != FaultKind::Unknown => {
                first.kind = FaultKind::Unknown;
                first.text = format!("{} {}", first.text, fault.text);
            }
            Some(_) => {}
        }
    }

    /// Records `fault`, and sets the goal to `Stop`.
    pub(crate) fn stop_for(&mut self, fault: Fault) {
        self.record_fault(fault);
        self.goal = Goal::Stop;
    }

    /// Records a step, and returns how often it was taken since any node last made progress.
    pub(super) fn count_attempt(&mut self, step: ActionOnNode) -> usize {
        let (steps, held) = &mut self.now.steps;
        if !held.iter().eq(self.nodes.iter().map(|node| &node.done)) {
            (*steps, *held) = (Vec::new(), self.nodes.iter().map(|node| node.done).collect());
        }
        steps.push(step);
        steps.iter().filter(|taken| **taken == step).count()
    }

    /// The one node that this run has out of rotation, or desynced.
    pub(super) fn node_out_of_service(&self) -> Option<usize> {
        self.nodes.iter().position(|node| !node.in_service())
    }

    /// Whether every node holds so many statements of the pass.
    pub(crate) fn all_hold(&self, statements: usize) -> bool {
        self.nodes.iter().all(|node| node.done == statements)
    }

    /// How many statements of the pass the goal wants on every node; `None` when it wants nothing.
    pub(super) fn target(&self, pass: &RunPass) -> Option<usize> {
        match self.goal {
            Goal::Forward => Some(pass.statements.len()),
            Goal::Back => Some(0),
            Goal::Stop => None,
        }
    }

    /// The first node that does not hold what the goal wants.
    pub(super) fn next_node(&self, pass: &RunPass) -> Option<usize> {
        let target = self.target(pass)?;
        self.nodes.iter().position(|node| node.done != target)
    }

    /// What a node has to run next in RSU: a statement of the pass, its inverse, or the index build of a shadow table.
    pub(super) fn due_on(&self, pass: &RunPass, node: usize) -> Option<(usize, Direction)> {
        let it = &self.nodes[node];
        if let MethodState::Copy(copying) = self.method {
            let awaits_swap = self.goal == Goal::Forward && copying.copy == Extent::Whole && copying.swap.is_none();
            return (awaits_swap && it.indexed < pass.index_builds).then_some((it.indexed, Direction::Forward));
        }
        match it.done.cmp(&self.target(pass)?) {
            Ordering::Less => Some((it.done, Direction::Forward)),
            Ordering::Equal => None,
            Ordering::Greater => Some((it.done - 1, Direction::Back)),
        }
    }

    /// The first node that has something to run in RSU.
    pub(super) fn next_rsu_node(&self, pass: &RunPass) -> Option<usize> {
        (0..self.nodes.len()).find(|node| self.due_on(pass, *node).is_some())
    }

    /// Not all nodes hold the same statements of the pass.
    pub(crate) fn has_mixed_schemas(&self) -> bool {
        self.nodes.windows(2).any(|pair| pair[0].done != pair[1].done)
    }

    /// Whether the conversion window counts as open although a node could not be reached. A run that is stopping sends rows only to
    /// reachable nodes, and once schemas are mixed every node has had the setting.
    pub(crate) fn window_may_skip_nodes(&self) -> bool {
        self.goal == Goal::Stop || self.has_mixed_schemas()
    }

    /// Whether any node holds anything of this run, or may hold it.
    pub fn progress(&self) -> bool {
        // A statement that was sent to all nodes counts until a survey has shown its effect.
        let unseen = self.method.sent() && self.chain.get(1).is_some_and(Option::is_none);
        self.pass > 0 || unseen || self.batch.is_some() || self.nodes.iter().any(|node| node.done > 0)
    }
}
