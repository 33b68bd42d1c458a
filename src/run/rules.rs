//! The rules of each action, in one table.
//!
//! The state machine, the main loop and the executor read an action's row, and keep no lists of their own. So a new action does
//! not compile until each question has an answer.

use super::Action;

/// How a run treats an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Rules {
    /// The action's name in the journal and in messages.
    pub(crate) name: &'static str,
    pub(crate) intent: Intent,
    pub(crate) on_signal: OnSignal,
    pub(crate) on_failure: OnFailure,
    pub(crate) repeats: Repeats,
    /// The action removes what the run has made, so no question may hold it up.
    pub(crate) is_clean_up: bool,
    /// What the executor does first, in this order.
    pub(crate) before: &'static [Preparation],
    pub(crate) after: &'static [FollowUp],
}

/// Whether the journal learns of the action before it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    /// The action changes nothing that a later process would have to know.
    Unrecorded,
    /// The action fails if the journal cannot be written.
    Required,
    /// The action finishes work in progress, and runs also if the journal cannot be written. A node that stays out of rotation
    /// is worse than a return that was not recorded.
    Attempted,
}

/// What Ctrl-C or SIGTERM does to the action while it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnSignal {
    /// Its future is dropped. That leaves nothing which the state does not show.
    Dropped,
    /// It is cancelled, and is asked to return, because dropping it could leave a balancer half-changed.
    Recalled,
    /// It is cancelled, and its statement is killed.
    Killed,
    /// It is asked to give up its wait for clients. Its answer counts as usual.
    Asked,
    /// The sender gives up a statement that it has not sent yet. One that is sent cannot be stopped.
    Withheld,
    /// It runs to its end. Only the deadlines of its waits bound it.
    Finishes,
}

/// What the run does after the action has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnFailure {
    /// It stops, which puts a half-drained node back in rotation, and drops the guards that exist.
    Stop,
    /// It stops after a survey, because the action can fail after it has taken effect.
    Resurvey,
    /// It takes the pass back, if that is safe.
    Undo,
    /// It ends at once, because the way to a safe state would lead through this action again.
    GiveUp,
}

/// How often the action may come again while no node makes progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeats {
    /// As often as the run's patience allows, because it is a part of waiting.
    Freely,
    /// A limited number of times.
    Counted,
    /// A limited number of times, and also after a failure while nodes were leaving or joining.
    Retried,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Preparation {
    /// Drops a trigger that an interrupted DROP TRIGGER has only emptied. The node would have neither schema.
    FinishDrop,
    /// Has the graph of tables read again, because the action changes the schema past the sender.
    FreshGraph,
    /// Drops the kept old tables that the pass would outdate, if the pass is about to start.
    EndKept,
    /// Runs the migration's SETs and queries, replays and row checks, if the pass is about to start.
    BeginPass,
    /// Creates the table by which purge is paused, because the action leads to DDL in TOI.
    PurgePause,
    /// Creates that table only in a run with DDL on each node, where the action's triggers may need an eviction.
    EvictionPause,
    /// Stops the SQL threads of the node whose turn it is.
    StopReplication,
    /// Lists the cluster's tables and views, if a roll is about to start.
    ListObjects,
    /// Compares those that have come since, once all nodes have the same schema again.
    CompareNew,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FollowUp {
    /// Reloads the triggers of the changed tables: on the action's node before it gets its clients back, or else on all nodes.
    Reload,
    /// Journals the server's answer. A survey cannot recover it for a statement that changes no visible schema.
    RecordAnswer,
}

impl Action {
    /// The action's name in the journal and in messages.
    pub fn name(&self) -> &'static str {
        self.rules().name
    }

    /// Whether the action changes the cluster, so that the intent must be journalled first.
    pub fn changes(&self) -> bool {
        self.rules().intent != Intent::Unrecorded
    }

    /// Whether a signal ends the action with [`Answer::Cancelled`](super::Answer::Cancelled), whatever it has done so far.
    pub(crate) fn can_be_cancelled(&self) -> bool {
        match self.rules().on_signal {
            OnSignal::Dropped | OnSignal::Recalled | OnSignal::Killed => true,
            OnSignal::Asked | OnSignal::Withheld | OnSignal::Finishes => false,
        }
    }

    #[rustfmt::skip]
    pub(crate) fn rules(&self) -> Rules {
        use {FollowUp::*, Intent::*, OnFailure::*, OnSignal::*, Preparation::*, Repeats::*};
        const WORK: bool = false;
        const CLEAN_UP: bool = true;
        let row = |name, intent, on_signal, on_failure, repeats, is_clean_up, before: &'static [_], after: &'static [_]| {
            Rules { name, intent, on_signal, on_failure, repeats, is_clean_up, before, after }
        };
        match self {
            Self::Survey            => row("survey",       Unrecorded, Dropped,  GiveUp,   Freely,  WORK,     &[FinishDrop, CompareNew], &[]),
            Self::Pause { .. }      => row("pause",        Unrecorded, Dropped,  GiveUp,   Freely,  WORK,     &[], &[]),
            Self::Checkpoint(_)     => row("checkpoint",   Unrecorded, Dropped,  Resurvey, Freely,  WORK,     &[], &[]),

            Self::Clear             => row("clear",        Unrecorded, Dropped,  Stop,     Retried, WORK,     &[EndKept, BeginPass, PurgePause], &[]),
            Self::Toi { .. }        => row("toi",          Required,   Withheld, Undo,     Counted, WORK,     &[PurgePause], &[Reload, RecordAnswer]),
            Self::SendBatch { .. }  => row("batch",        Required,   Withheld, GiveUp,   Counted, WORK,     &[PurgePause], &[Reload]),
            Self::CountBatch { .. } => row("count_batch",  Unrecorded, Finishes, GiveUp,   Freely,  WORK,     &[], &[Reload]),

            Self::Preflight { .. }  => row("vet",          Unrecorded, Dropped,  Stop,     Retried, WORK,     &[EndKept, BeginPass, ListObjects], &[]),
            Self::Drain { .. }      => row("drain",        Required,   Recalled, Stop,     Counted, WORK,     &[], &[]),
            Self::Desync { .. }     => row("desync",       Required,   Finishes, Resurvey, Counted, WORK,     &[StopReplication], &[]),
            Self::Begin { .. }      => row("begin",        Required,   Asked,    Undo,     Counted, WORK,     &[FreshGraph], &[]),
            Self::Release { .. }    => row("release",      Attempted,  Killed,   Undo,     Counted, WORK,     &[], &[]),
            Self::Kill { .. }       => row("kill",         Attempted,  Finishes, GiveUp,   Freely,  WORK,     &[], &[]),
            Self::Compare { .. }    => row("compare",      Unrecorded, Finishes, GiveUp,   Counted, WORK,     &[CompareNew], &[]),
            Self::CatchUp { .. }    => row("catch_up",     Attempted,  Finishes, GiveUp,   Counted, WORK,     &[], &[Reload]),
            Self::Admit { .. }      => row("admit",        Attempted,  Finishes, GiveUp,   Counted, WORK,     &[], &[]),
            Self::HandBack { .. }   => row("hand_back",    Attempted,  Finishes, Resurvey, Counted, WORK,     &[], &[]),
            Self::Settle { .. }     => row("settle",       Unrecorded, Dropped,  GiveUp,   Counted, WORK,     &[], &[]),

            Self::OpenWindow        => row("open_window",  Required,   Finishes, Stop,     Counted, WORK,     &[], &[]),
            Self::CloseWindow       => row("close_window", Required,   Finishes, GiveUp,   Counted, WORK,     &[], &[]),
            Self::Guard             => row("guard",        Required,   Finishes, Stop,     Retried, WORK,     &[EvictionPause], &[]),
            Self::GuardLocally {..} => row("shield",       Attempted,  Finishes, GiveUp,   Counted, WORK,     &[], &[]),
            Self::Unguard           => row("unguard",      Required,   Finishes, GiveUp,   Retried, CLEAN_UP, &[PurgePause], &[Reload]),

            Self::Copy              => row("copy",         Required,   Dropped,  Resurvey, Retried, WORK,     &[PurgePause], &[]),
            Self::Swap              => row("swap",         Required,   Withheld, Resurvey, Retried, WORK,     &[FreshGraph, PurgePause], &[]),
            Self::Tidy              => row("tidy",         Attempted,  Finishes, GiveUp,   Retried, CLEAN_UP, &[FreshGraph, PurgePause], &[]),
            Self::ChangeRows        => row("change_rows",  Required,   Dropped,  Resurvey, Counted, WORK,     &[FreshGraph, EndKept, EvictionPause], &[]),
        }
    }
}
