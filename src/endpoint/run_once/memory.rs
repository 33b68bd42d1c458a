//! What a command has completed before it was refused or killed, as the journal gives it back.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Target;
use crate::repetition::{Evidence, Trace};

/// A row change that passed through the endpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Write {
    /// The session's default database; empty without one.
    pub database: String,
    /// The tables that it changes, in lower case. Empty where they are unknown.
    pub tables: Vec<String>,
    /// Where its rows are. `None` for a write without a digest, and for those of earlier releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<Target>,
    /// Identifies the statement and its values. `None` for a write that cannot be recognised when it comes again.
    pub digest: Option<String>,
    /// The beginning of its text, without its strings. Empty for a text that may hold a secret, and for those of earlier releases.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The row count of its answer.
    pub rows: u64,
    /// The first AUTO_INCREMENT value that the statement generated, or 0.
    pub id: u64,
    /// What it writes depends on rows, as in `SET n = n + 1`. Otherwise it stores only values of its own text.
    pub reads_rows: bool,
    /// The tool had queried its table before its first schema change, as it does with a version table.
    pub was_queried: bool,
    /// Why the record alone cannot answer it a second time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
}

/// Why a completed statement that comes again is neither skipped nor run without a person's word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Doubt {
    /// No definition shows whether the database still has it.
    Completed,
    /// The tool has written to its version table after it, so the same text may be a new statement of the next step.
    Noted,
    /// The tool has sent other statements than in its earlier start.
    Diverged,
    /// A command with other arguments has completed it.
    OtherCommand,
    /// Definitions were changed since by other means, perhaps by a restore.
    SchemaChanged,
    /// Its table was made anew since with the same definition, as by a restore.
    TableRecreated,
    /// It returned rows or set variables, which are not recorded.
    NeedsResult,
    /// The program was killed while it committed.
    Unconfirmed,
    /// It is the last of its session that was recorded. Only earlier releases have stored this.
    LastRecorded,
    /// It stands for any number of row changes of its tables, which were too many to record.
    Unrecorded,
    /// Its digest leaves out what may be a secret, so a corrected text has the same.
    Secret,
    /// It has not come again, but a new row change of its table has.
    OtherValues,
}

impl Doubt {
    /// Whether the statement in question is taken for the completed one, and so stands in the list of those.
    pub(crate) fn is_listed(self) -> bool {
        self != Self::Noted && !self.is_of_new_text()
    }

    /// Whether the statement in question is not the completed one itself, and only may stand for it.
    pub(crate) fn is_of_new_text(self) -> bool {
        matches!(self, Self::OtherValues | Self::Unrecorded)
    }
}

/// A statement that an earlier start has completed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Completed {
    /// What is sent again is recognised by this. `None` for what runs again whenever it is sent.
    pub(crate) digest: Option<String>,
    /// The run of the start that completed it.
    pub(crate) run: String,
    /// The objects that it changes, in lower case and without their database.
    pub(crate) tables: Vec<String>,
    /// `None` for a schema change.
    pub(crate) write: Option<Write>,
    pub(crate) doubt: Option<Doubt>,
    /// If this is a write to a version table, it notes only the statements from this place on as done.
    pub(crate) notes_from: usize,
    /// It came after the statement that failed, as the mark of a failure or the release of a lock does.
    pub(crate) is_after_stop: bool,
    /// The statement was rolled back: it runs again, and the statements after it do not.
    pub(crate) undone: bool,
    /// How a question names it.
    pub(crate) summary: String,
    pub(crate) trace: Trace,
    pub(crate) evidence: Evidence,
    /// The earlier start has left it half-way, and this one has finished it.
    pub(crate) is_resumed: bool,
}

impl Completed {
    /// Whether it is a schema change whose result the definitions can show.
    pub(crate) fn is_shown(&self) -> bool {
        self.write.is_none() && self.evidence == Evidence::Shown
    }

    pub(super) fn needs_answer(&self) -> bool {
        !(self.is_shown() || self.is_resumed || self.undone)
    }

    pub(super) fn is_unrecorded(&self) -> bool {
        self.digest.is_none() && self.doubt == Some(Doubt::Unrecorded)
    }

    /// Whether the tool is expected to send it again.
    pub(super) fn may_come_again(&self) -> bool {
        (self.digest.is_some() || self.is_unrecorded()) && !self.is_after_stop
    }
}

/// The statement at which a command has stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stop {
    pub(crate) digest: String,
    /// It only lacked consent, so the second start is expected to send it unchanged.
    pub(crate) needs_consent: bool,
}

/// What the starts of one command have completed in one default database.
#[derive(Clone, Debug, Default)]
pub(crate) struct Memory {
    /// Identifies the command line.
    pub(crate) command: String,
    /// That command line is the present one.
    pub(crate) is_own: bool,
    pub(crate) completed: Vec<Completed>,
    /// `None` after a kill.
    pub(crate) stop: Option<Stop>,
    /// The last start has failed at an unknown place, so its last write to a version table may be the mark of that failure.
    pub(crate) may_end_in_failure_mark: bool,
    /// The tables to which the command wrote both before and after its stop, as to a lock or a maintenance flag.
    pub(crate) taken_back: BTreeSet<String>,
    /// The tables to which any command has written since the stop.
    pub(crate) written_since: BTreeSet<String>,
}
