//! The actions that the run's state machine asks the engine for, and their answers.

use super::Direction;

/// One thing that the engine does. `node` is an index into the plan's nodes, and `statement` an index into the pass, both from 0.
/// How a run treats each action stands in `run/rules.rs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Looks at every node and every balancer. Changes nothing.
    Survey,
    /// Lets some time pass, in milliseconds, before looking again.
    Pause {
        millis: u64,
        /// What the run is waiting for, in a sentence.
        why: String,
    },
    /// Waits while the run is paused, held, or outside its window. All nodes serve. Changes nothing.
    Checkpoint(Before),
    /// Opens the conversion window: sets `slave_type_conversions` on every node.
    OpenWindow,
    /// Restores each node's earlier `slave_type_conversions`.
    CloseWindow,
    /// Creates the guard triggers on every node. They reject values that only one of the two schemas can hold.
    Guard,
    /// Drops the guard triggers from every node.
    Unguard,
    /// Creates a node's local guard triggers: those that name new columns, and so can exist only on a node that has changed.
    GuardLocally { node: usize },
    /// Runs the preflight checks for taking this node out of service now. Changes nothing.
    Preflight { node: usize },
    /// Takes the node out of every balancer and proves that no session of a client is left on it.
    Drain { node: usize },
    /// Sets `wsrep_desync=ON` on the node.
    Desync { node: usize },
    /// Sends the statement in RSU while a gate holds it, and proves that RSU began. In a copy, `statement` counts index builds.
    Begin { node: usize, statement: usize, direction: Direction },
    /// Releases the gate (the metadata lock that holds the RSU statement), and waits for the statement to finish.
    Release { node: usize, statement: usize, direction: Direction },
    /// Ends a statement that is held by the gate or runs on the node.
    Kill { node: usize },
    /// Reads the fingerprint of the pass's objects on the node. Changes nothing.
    Compare { node: usize },
    /// Waits for an empty receive queue, sets `wsrep_desync=OFF` and waits for Synced.
    CatchUp { node: usize },
    /// Puts the node back in rotation in every balancer, and checks that it serves.
    Admit { node: usize },
    /// Moves the clients of this standby back to the writer, which has returned. The standby is out of rotation for a moment.
    HandBack { node: usize },
    /// Lets a node that has just returned serve for the policy's `settle` time, before the next one is drained.
    Settle { node: usize },
    /// Waits until no node has a lock or session that would block a statement sent to all nodes.
    Clear,
    /// Sends the statement or its inverse in TOI. An inverse that needs more than index work is refused
    /// ([`FaultKind::Refused`](super::FaultKind::Refused)) and changes nothing.
    Toi { direction: Direction },
    /// Sends the TOI statements and small row changes of this pass and the next ones as a batch. It may end early.
    SendBatch { passes: usize },
    /// Finds out how many passes of a batch have run. Changes nothing.
    CountBatch { passes: usize },
    /// Fills the copy, and checks that it is complete and in sync.
    Copy,
    /// Swaps the table and its copy on the whole cluster, in one statement.
    Swap,
    /// Runs the row changes of the pass on one node in service. Each transaction also records that it has run, so the action can
    /// be repeated at any time.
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
    /// The RSU work on this node, from its drain to its return.
    Node(usize),
    /// The swap of a copy.
    Swap,
}

impl Action {
    /// The single node that the action concerns, if there is one.
    pub fn node(&self) -> Option<usize> {
        match self {
            Self::GuardLocally { node }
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
}

/// What a survey saw of one node. What could not be read is `None`, and never counts as healthy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// Why the node could not be asked, in a sentence that names it; `None` when it answered.
    pub unreachable: Option<String>,
    /// The node belongs to the primary component, and accepts statements.
    pub primary: bool,
    /// The node sees all expected members in the primary component.
    pub complete: bool,
    /// Why the members of the cluster are not just the nodes of the run, in a sentence.
    pub unsettled: Option<String>,
    /// `wsrep_local_state` is 4.
    pub synced: bool,
    /// `wsrep_desync` is ON.
    pub desync: bool,
    /// `read_only` is ON.
    pub has_read_only: bool,
    /// Every balancer that knows the node sends it new sessions. True where there is no balancer.
    pub serving: bool,
    /// The node's balancer settings from before a drain are saved, and not yet restored. A drain that was ordered but does not
    /// show yet may still take effect.
    pub remembered: bool,
    /// Describes a statement that is still running on the pass's objects on this node: one of this run or of anyone else,
    /// including one that other nodes have already finished.
    pub busy: Option<String>,
    /// The fingerprint of the pass's objects.
    pub schema: Option<String>,
    /// `@@GLOBAL.slave_type_conversions`.
    pub conversions: Option<String>,
    /// `slave_type_conversions` has the value that the pass's conversion window needs.
    pub windowed: bool,
    /// The guard triggers that every node needs exist on this node.
    pub guarded: bool,
    /// The local guard triggers, which only a changed node can have, exist on this node.
    pub has_local_guards: bool,
    /// Why the pass must not go on: a stored value that would not survive the conversion window, or schema drift.
    pub obstacle: Option<String>,
    /// The copy of this pass has been swapped in, and the old table is still there.
    pub swapped: bool,
    /// The number of the pass's shadow tables that have their late indexes.
    pub indexed: usize,
}

/// The outcome of [`Action::Begin`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Begun {
    /// RSU is in force and the statement waits at the gate.
    Proven,
    /// The statement came to its end before the gate could hold it; RSU was in force meanwhile.
    Ended,
    /// RSU did not begin, or something on the node blocked the statement. The statement was killed and changed nothing.
    Stopped(super::Fault),
}

/// The outcome of an action.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The action took effect, and that was verified.
    Done,
    /// The run has waited at a checkpoint, so its earlier observations are stale.
    Waited,
    Survey {
        /// One entry for each node.
        seen: Vec<Seen>,
        /// How long the survey took. A node that does not answer makes it slow.
        millis: u64,
    },
    /// A survey has found a new member, which is the last node of the run from now on.
    Joined {
        node: String,
        /// Its `slave_type_conversions`.
        conversions: Option<String>,
    },
    /// The copy had missed writes and is removed, so it must be filled again.
    CopyStale,
    /// The fingerprint that [`Action::Compare`] read.
    Fingerprint(String),
    Begun(Begun),
    /// Every node holds so many passes of the batch, and none of the others has run.
    PassesDone(usize),
    /// The same, except that the row changes of the next pass have failed.
    RowsFailedAfter(usize, super::Fault),
    /// The action failed, and did not take effect.
    Failed(super::Fault),
    /// It is unknown whether the action took effect.
    Unsure(String),
    /// The action was cancelled at the machine's request.
    Cancelled,
}

/// An event that drives the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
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
    /// The command's number, which its answer carries.
    pub id: u64,
    pub action: Action,
}

/// What the machine wants to happen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Put the state into the journal when the action changes something, then do the action, then answer.
    Do(Command),
    /// Cancel the running command of that number. Its answer is still awaited.
    Cancel(u64),
    End(super::Ending),
}
