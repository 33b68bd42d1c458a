//! What is known, and what is wanted.

use serde::{Deserialize, Serialize};

use super::method_state::{MethodState, Toi};
use super::plan::{RunPass, RunPlan};
use crate::failure::ExitCode;

/// Where a node stands as far as clients are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Place {
    /// In rotation.
    Serving,
    /// Perhaps out of rotation: this run was about to take it out, or to give it back.
    Leaving,
    /// Out of rotation, and no client's session is left on it.
    Out,
}

/// One node, as this run knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Where it stands.
    pub place: Place,
    /// This run has set `wsrep_desync=ON` on it, or was about to.
    pub desynced: bool,
    /// How many statements of the pass its schema holds.
    pub done: usize,
    /// Its schema was read after the last statement on it, and is what it should be.
    pub compared: bool,
    /// It has the triggers that only changed nodes can have, as far as was seen.
    #[serde(skip)]
    pub shielded: bool,
    /// It may have clients of the writer, or `read_only` switched off for them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stands_in: bool,
    /// The value of `slave_type_conversions` before this run changed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversions: Option<String>,
}

impl Node {
    /// In rotation and not desynced: nothing of this run is left on it.
    pub(crate) fn in_service(&self) -> bool {
        self.place == Place::Serving && !self.desynced
    }
}

/// What the run is after.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// Every node holds every statement.
    Forward,
    /// No node holds a statement of this pass.
    Back,
    /// Every node is in rotation, whatever it holds.
    Stop,
}

/// The sort of trouble, which decides the exit code.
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
    /// The exit code of a run that ends with this before it has changed anything.
    pub(crate) fn untouched(self) -> ExitCode {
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
    /// Its sort.
    pub kind: FaultKind,
    /// What happened and why, in full sentences.
    pub text: String,
    /// The number and the SQL state of the server's error, where one is the cause.
    #[serde(skip)]
    pub error: Option<(u16, String)>,
    /// A change of rows that could have run in parts is known to have changed none.
    #[serde(skip)]
    pub left_nothing: bool,
}

impl Fault {
    /// A fault of that kind.
    pub fn new(kind: FaultKind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into(), error: None, left_nothing: false }
    }
}

/// Why a run may not go on, and whether waiting may help.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) fault: Fault,
    /// A node may come back by itself.
    pub(super) passing: bool,
}

impl Problem {
    /// A person must look.
    pub(super) fn unknown(text: impl Into<String>) -> Self {
        Self { fault: Fault::new(FaultKind::Unknown, text), passing: false }
    }
}

/// A statement that was sent in RSU and has not come to its end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Flight {
    /// The node.
    pub node: usize,
    /// The statement's place in the pass.
    pub statement: usize,
    /// The statement or its inverse.
    pub direction: super::Direction,
}

/// The name of an action, and its node.
type Step = (&'static str, Option<usize>);

/// Everything that a run knows and wants. It goes into the journal before each action that changes something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct State<M = MethodState> {
    /// The pass, 0-based.
    pub pass: usize,
    /// What the run is after.
    pub goal: Goal,
    /// The nodes, in the order of the plan.
    pub nodes: Vec<Node>,
    /// The fingerprint of the pass's objects after 0, 1, 2... statements, as far as known.
    pub chain: Vec<Option<String>>,
    /// A statement was sent in RSU.
    pub flight: Option<Flight>,
    /// What only the method of the pass needs.
    #[serde(flatten)]
    pub method: M,
    /// Something was changed on the cluster since the run began.
    pub touched: bool,
    /// The first thing that went wrong.
    pub fault: Option<Fault>,
    /// What is only worth something to the process that found it out; another one looks again.
    #[serde(skip)]
    pub now: Now,
}

/// What a process knows of its run beside the journal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// The nodes were looked at, and nothing has happened since that could have changed the answer.
    pub surveyed: bool,
    /// Every node was asked at that look, and stands as the goal `forward` wants it.
    pub sound: bool,
    /// A checkpoint was passed, and nothing has happened since.
    pub passed_checkpoint: bool,
    /// A pause is due before the next survey, and this is what for.
    pub pause: Option<String>,
    /// For how many milliseconds the run has waited for nodes to come back.
    pub waited: u64,
    /// How often an outcome was not known.
    pub unsure: u32,
    /// No session holds the objects of the pass: a statement for all nodes would not wait.
    pub cleared: bool,
    /// The node that the cluster was seen to be able to spare, since the last one left.
    pub passed_preflight: Option<usize>,
    /// The node that has come back and has not settled.
    pub settling: Option<usize>,
    /// How often the statement was begun on this node without success.
    pub attempts: u32,
    /// Clients have not left a standby. This process does not try again.
    pub stranded: bool,
    /// The steps that were taken since a node last got a statement or lost one, and how many statements the nodes held then.
    pub steps: (Vec<Step>, Vec<usize>),
    /// Something that had to be put right could not be: the run ends where it stands.
    pub stuck: bool,
    /// Another process has begun the run, and the journal holds no step of it.
    pub without_record: bool,
}

impl State {
    /// The beginning of a run.
    pub fn fresh(plan: &RunPlan) -> Self {
        let node = Node {
            place: Place::Serving,
            desynced: false,
            done: 0,
            compared: true,
            shielded: false,
            stands_in: false,
            conversions: None,
        };
        let mut state = Self {
            pass: 0,
            goal: Goal::Forward,
            nodes: vec![node; plan.nodes.len()],
            chain: Vec::new(),
            flight: None,
            method: MethodState::Toi(Toi::default()),
            touched: false,
            fault: None,
            now: Now::default(),
        };
        state.enter(plan);
        state
    }

    /// The state of a run that another process has begun, and of which the journal holds no step: nothing was done, or
    /// somebody has lost what was.
    pub(crate) fn without_record(plan: &RunPlan) -> Self {
        Self { now: Now { without_record: true, ..Now::default() }, ..Self::fresh(plan) }
    }

    /// What another process makes of a state that it found in the journal: the same knowledge, to be checked, and a
    /// goal of its own.
    #[must_use]
    pub(crate) fn taken_over(mut self, goal: Goal) -> Self {
        self.goal = goal;
        self.fault = None;
        for node in &mut self.nodes {
            node.compared = false;
            if node.place == Place::Out {
                // Sessions may have come back while nobody looked.
                node.place = Place::Leaving;
            }
        }
        self
    }

    /// The run ends without a node.
    pub fn lose(&mut self, node: usize) {
        self.nodes.remove(node);
        self.flight = self.flight.take().filter(|flight| flight.node != node);
        if let Some(flight) = self.flight.as_mut().filter(|flight| flight.node > node) {
            flight.node -= 1;
        }
    }

    /// Clears what belongs to one pass.
    pub(super) fn enter(&mut self, plan: &RunPlan) {
        let statements = plan.passes.get(self.pass).map_or(0, |pass| pass.statements.len());
        self.chain = vec![None; statements + 1];
        self.method = MethodState::new(plan.method(self.pass));
        self.now.cleared = false;
        self.now.surveyed = false;
        self.now.attempts = 0;
        self.now.steps.0.clear();
        for node in &mut self.nodes {
            node.done = 0;
            node.compared = true;
        }
    }

    /// Remembers the first thing that went wrong. Something that a person must look at is never left out for it.
    pub(super) fn blame(&mut self, fault: Fault) {
        match &mut self.fault {
            None => self.fault = Some(fault),
            Some(first) if fault.kind == FaultKind::Unknown && first.kind != FaultKind::Unknown => {
                first.kind = FaultKind::Unknown;
                first.text = format!("{} {}", first.text, fault.text);
            }
            Some(_) => {}
        }
    }

    /// The run goes no further, because of this.
    pub(super) fn stop_for(&mut self, fault: Fault) {
        self.blame(fault);
        self.goal = Goal::Stop;
    }

    /// Counts a step. How often it was taken without bringing any node further.
    pub(super) fn repeats(&mut self, step: Step) -> usize {
        let (steps, held) = &mut self.now.steps;
        if !held.iter().eq(self.nodes.iter().map(|node| &node.done)) {
            (*steps, *held) = (Vec::new(), self.nodes.iter().map(|node| node.done).collect());
        }
        steps.push(step);
        steps.iter().filter(|taken| **taken == step).count()
    }

    /// The one node that this run has out of rotation, or desynced.
    pub(super) fn away(&self) -> Option<usize> {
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

    /// Not all nodes hold the same statements of the pass.
    pub(crate) fn mixed(&self) -> bool {
        self.nodes.windows(2).any(|pair| pair[0].done != pair[1].done)
    }

    /// Whether any node holds anything of this run, or may hold it.
    pub fn progress(&self) -> bool {
        // What was sent to all nodes, and not looked for since.
        let unseen = self.method.sent() && self.chain.get(1).is_some_and(Option::is_none);
        self.pass > 0 || unseen || self.nodes.iter().any(|node| node.done > 0)
    }
}
