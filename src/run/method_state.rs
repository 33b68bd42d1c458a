//! What each method remembers of its pass. The files in `method` say what follows from it.

use serde::{Deserialize, Serialize};

use super::Direction;
use crate::plan::Method;

/// The state of the one method that a pass has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MethodState {
    Toi(Toi),
    Rsu(Rsu),
    /// A copy of a table, and a swap.
    Copy(Copying),
    Rows(Rows),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Toi {
    /// What was sent last, or was about to be: the statement or its inverse.
    pub(super) sent: Option<Direction>,
    /// The server's reply to `sent`, until a survey has seen its effect.
    pub(super) reply: Option<Reply>,
    /// The server has refused the inverse as too expensive for TOI.
    pub(super) expensive: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rsu {
    /// How far the conversion window is open on the nodes.
    pub(super) window: Extent,
    /// Opening the conversion window has failed. This is not journalled.
    pub(super) window_failed: bool,
    /// How many of the guard triggers for all nodes exist.
    pub(super) guards: Extent,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Copying {
    /// How much of the copy exists. `Whole`: it is filled, and its triggers keep it in sync.
    pub(super) copy: Extent,
    /// The reply to the swap; `None` before it is sent, and after it has failed.
    pub(super) swap: Option<Reply>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rows {
    /// Some rows may have changed.
    pub(super) begun: bool,
    /// The number of the statement that has failed, where the statements of the pass before it are committed.
    pub(super) next: Option<usize>,
}

/// What a server said to a statement for all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    Unheard,
    Done,
    Failed,
}

impl MethodState {
    /// The state before a pass begins.
    pub(super) fn new(method: Option<Method>) -> Self {
        match method {
            Some(Method::Rsu) => Self::Rsu(Rsu::default()),
            Some(Method::ShadowTable | Method::Retired(_)) => Self::Copy(Copying::default()),
            Some(Method::Rows) => Self::Rows(Rows::default()),
            Some(Method::Toi | Method::Refuse) | None => Self::Toi(Toi::default()),
        }
    }

    /// Whether the statement of a pass in TOI, or its inverse, was sent last.
    pub(crate) fn sent_direction(self) -> Option<Direction> {
        if let Self::Toi(toi) = self { toi.sent } else { None }
    }

    /// Whether something was sent that reaches all nodes by replication.
    pub fn sent(self) -> bool {
        match self {
            Self::Toi(toi) => toi.sent.is_some(),
            Self::Rsu(_) => false,
            Self::Copy(copying) => copying.swap.is_some(),
            Self::Rows(rows) => rows.begun,
        }
    }

    /// How far the conversion window is open; `Nothing` outside RSU.
    pub fn window(self) -> Extent {
        if let Self::Rsu(rsu) = self { rsu.window } else { Extent::Nothing }
    }

    /// How many of the guard triggers exist; `Nothing` outside RSU.
    pub fn guards(self) -> Extent {
        if let Self::Rsu(rsu) = self { rsu.guards } else { Extent::Nothing }
    }

    /// How much of a table copy exists.
    pub fn copy(self) -> Extent {
        if let Self::Copy(copying) = self { copying.copy } else { Extent::Nothing }
    }

    /// This state without its conversion window and guards, so that a survey does not look for them.
    #[must_use]
    pub(crate) fn unguarded(self) -> Self {
        if let Self::Rsu(_) = self { Self::Rsu(Rsu::default()) } else { self }
    }
}

/// How much of a temporary thing (conversion window, guards, copy) exists on the nodes. The journal stores only whether any may.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "bool", into = "bool")]
pub enum Extent {
    #[default]
    Nothing,
    /// Some of it may exist, or was about to be created.
    Part,
    /// All of it exists, on every node that needs it.
    Whole,
}

impl Extent {
    /// Whether any of it may exist on the nodes.
    pub(crate) fn is_there(self) -> bool {
        self != Self::Nothing
    }

    /// Downgrades `Whole` to `Part`, because something may have changed since the last survey.
    pub(super) fn downgrade_to_part(&mut self) {
        *self = (*self).min(Self::Part);
    }
}

impl From<bool> for Extent {
    fn from(is_there: bool) -> Self {
        if is_there { Self::Part } else { Self::Nothing }
    }
}

impl From<Extent> for bool {
    fn from(extent: Extent) -> Self {
        extent.is_there()
    }
}
