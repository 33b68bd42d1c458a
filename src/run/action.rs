//! What the machine asks for, and the answers that it gets.

use super::Direction;

/// One thing that the engine does. Nodes are numbers into the plan's list of nodes, statements are numbers into the
/// pass.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Looks at every node and every balancer. Changes nothing.
    Survey,
    /// Lets some time pass, in milliseconds, before looking again.
    Pause {
        /// How long.
        millis: u64,
        /// What is waited for, in a sentence.
        why: String,
    },
    /// Waits while the run is paused, held, or outside its window. All nodes serve. Changes nothing.
    Checkpoint(Before),
    /// Sets `slave_type_conversions` on every node.
    OpenWindow,
    /// Gives every node the value back that it had.
    CloseWindow,
    /// Makes the triggers that refuse, on every node, what only one of two schemas can hold.
    Guard,
    /// Removes them from every node.
    Unguard,
    /// Makes the triggers on that node which name what only changed nodes have.
    Shield {
        /// The node.
        node: usize,
    },
    /// Looks whether the cluster can spare the node now: the checks of the stage before each node. Changes nothing.
    Preflight {
        /// The node.
        node: usize,
    },
    /// Takes the node out of every balancer and proves that no session of a client is left on it.
    Drain {
        /// The node.
        node: usize,
    },
    /// Sets `wsrep_desync=ON` on the node.
    Desync {
        /// The node.
        node: usize,
    },
    /// Sends the statement in RSU while a gate holds it, and proves that RSU began.
    Begin {
        /// The node.
        node: usize,
        /// The statement's place in the pass.
        statement: usize,
        /// The statement or its inverse.
        direction: Direction,
    },
    /// Opens the gate and waits for the statement's end.
    Release {
        /// The node.
        node: usize,
        /// The statement's place in the pass.
        statement: usize,
        /// The statement or its inverse.
        direction: Direction,
    },
    /// Ends a statement that is held by the gate or runs on the node.
    Kill {
        /// The node.
        node: usize,
    },
    /// Reads the fingerprint of the pass's objects on the node. Changes nothing.
    Compare {
        /// The node.
        node: usize,
    },
    /// Waits for an empty receive queue, sets `wsrep_desync=OFF` and waits for Synced.
    CatchUp {
        /// The node.
        node: usize,
    },
    /// Gives the node back to every balancer and sees that it serves.
    Admit {
        /// The node.
        node: usize,
    },
    /// The writer is back: moves the clients that went to this standby back to it. The standby is out of rotation for a moment.
    HandBack {
        /// The standby.
        node: usize,
    },
    /// Lets the node serve for the time of the policy before the next one is taken out.
    Settle {
        /// The node that has just come back.
        node: usize,
    },
    /// Waits until nothing on any node could hold the statement up once it is sent.
    Clear,
    /// Sends the statement to the whole cluster. An inverse that would do more than index work at most is refused
    /// ([`FaultKind::Refused`](super::FaultKind::Refused)), and has changed nothing then.
    Toi {
        /// The statement or its inverse.
        direction: Direction,
    },
    /// Has a tool fill a second table with the new definition, and sees that the copy is whole and in step.
    Copy,
    /// Swaps the table and its copy on the whole cluster, in one statement.
    Swap,
    /// Runs the row changes of the pass on one node in service. A mark in each transaction says that it has run, so this may be
    /// repeated at any time.
    ChangeRows,
    /// Removes what a copy has left: the tool's sessions and triggers, the copy that was not swapped in, or the table that
    /// was swapped out.
    Tidy,
}

/// What comes after a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Before {
    /// A statement for all nodes, a row change, or the filling of a copy.
    Statement,
    /// The turn of this node.
    Node(usize),
    /// The swap of a copy.
    Swap,
}

impl Action {
    /// Whether it changes anything, so that the intent must be in the journal first.
    pub fn changes(&self) -> bool {
        !matches!(
            self,
            Self::Survey
                | Self::Pause { .. }
                | Self::Checkpoint(_)
                | Self::Preflight { .. }
                | Self::Compare { .. }
                | Self::Settle { .. }
                | Self::Clear
        )
    }

    /// Whether it can be broken off without leaving anything that the state does not show.
    pub(crate) fn can_be_cancelled(&self) -> bool {
        matches!(
            self,
            Self::Survey
                | Self::Pause { .. }
                | Self::Checkpoint(_)
                | Self::Preflight { .. }
                | Self::Drain { .. }
                | Self::Release { .. }
                | Self::Settle { .. }
                | Self::Clear
                | Self::Copy
                | Self::ChangeRows
        )
    }

    /// The node that it is about; `None` where that is no single one.
    pub fn node(&self) -> Option<usize> {
        match self {
            Self::Shield { node }
            | Self::Preflight { node }
            | Self::Drain { node }
            | Self::Desync { node }
            | Self::Begin { node, .. }
            | Self::Release { node, .. }
            | Self::Kill { node }
            | Self::Compare { node }
            | Self::CatchUp { node }
            | Self::Admit { node }
            | Self::HandBack { node }
            | Self::Settle { node } => Some(*node),
            _ => None,
        }
    }

    /// Its name in the journal and in messages.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Survey => "survey",
            Self::Pause { .. } => "pause",
            Self::Checkpoint(_) => "checkpoint",
            Self::OpenWindow => "open_window",
            Self::CloseWindow => "close_window",
            Self::Guard => "guard",
            Self::Unguard => "unguard",
            Self::Shield { .. } => "shield",
            Self::Preflight { .. } => "vet",
            Self::Drain { .. } => "drain",
            Self::Desync { .. } => "desync",
            Self::Begin { .. } => "begin",
            Self::Release { .. } => "release",
            Self::Kill { .. } => "kill",
            Self::Compare { .. } => "compare",
            Self::CatchUp { .. } => "catch_up",
            Self::Admit { .. } => "admit",
            Self::HandBack { .. } => "hand_back",
            Self::Settle { .. } => "settle",
            Self::Clear => "clear",
            Self::Toi { .. } => "toi",
            Self::Copy => "copy",
            Self::Swap => "swap",
            Self::ChangeRows => "change_rows",
            Self::Tidy => "tidy",
        }
    }
}

/// What a survey saw of one node. Unknown is an answer: what could not be read is `None`, and is never taken for good.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// Why the node could not be asked, in a sentence that names it; `None` when it answered.
    pub unreachable: Option<String>,
    /// The node belongs to the primary component, and accepts statements.
    pub primary: bool,
    /// As far as it knows, all expected members are in that component with it.
    pub complete: bool,
    /// `wsrep_local_state` is 4.
    pub synced: bool,
    /// `wsrep_desync` is ON.
    pub desync: bool,
    /// Every balancer that knows the node sends it new sessions. True where there is no balancer.
    pub serving: bool,
    /// What the balancers held for it before a drain is remembered, and was not put back: it may yet be drained by an order
    /// that was given and does not show.
    pub remembered: bool,
    /// What runs there on the pass's objects, in words: a statement of this run or of others, also one that has reached
    /// other nodes and not come to its end here.
    pub busy: Option<String>,
    /// The fingerprint of the pass's objects.
    pub schema: Option<String>,
    /// `@@GLOBAL.slave_type_conversions`.
    pub conversions: Option<String>,
    /// That value is the one of the pass's conversion window.
    pub windowed: bool,
    /// The triggers that the pass needs are there.
    pub guarded: bool,
    /// Those that it needs by itself are there.
    pub shielded: bool,
    /// A value that would not survive a conversion window, in words.
    pub misfit: Option<String>,
    /// The copy of this pass has been swapped in, and the old table is still there.
    pub swapped: bool,
}

/// What became of [`Action::Begin`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Begun {
    /// RSU is in force and the statement waits at the gate.
    Proven,
    /// The statement came to its end before the gate could hold it; RSU was in force meanwhile.
    Ended,
    /// RSU is not in force, or something on the node holds the statement up. It was ended and changed nothing.
    Stopped(super::Fault),
}

/// What became of an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It is in force, and was seen to be.
    Done,
    /// The run has waited at a checkpoint. What it saw before is out of date.
    Waited,
    /// What a survey saw.
    Survey {
        /// One entry a node.
        seen: Vec<Seen>,
        /// How long it took. A node that does not answer makes it slow.
        millis: u64,
    },
    /// What a comparison read.
    Fingerprint(String),
    /// How a statement began.
    Begun(Begun),
    /// It is not in force, and nothing of it is left.
    Failed(super::Fault),
    /// It is unknown whether it is in force.
    Unsure(String),
    /// It was broken off because the machine asked for it.
    Cancelled,
}

/// An answer to the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The beginning.
    Start,
    /// The answer to the command of that number. Late and repeated ones are ignored.
    Answer(u64, Answer),
    /// The run is to stop. The sentence names the cause.
    Interrupt(String),
    /// Another run holds the lease now: nothing more may be done.
    LeaseLost(String),
}

/// An action to do now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Its number; the answer carries it.
    pub id: u64,
    /// What to do.
    pub action: Action,
}

/// What the machine wants to happen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Put the state into the journal when the action changes something, then do the action, then answer.
    Do(Command),
    /// Break the running command of that number off; its answer is still awaited.
    Cancel(u64),
    /// The run is over.
    End(super::Ending),
}
