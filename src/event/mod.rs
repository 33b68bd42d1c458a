//! What a schema change, an upgrade or a balancer check reports while it goes on. `report` renders these events, and
//! `--format ndjson` prints them one a line.

mod upgrade;

use serde::Serialize;
use serde_json::{Map, Value};

pub use upgrade::UpgradeEvent;

use crate::run::hang::Hang;
use crate::run::{Direction, Outcome, Standing};
use crate::verify::rows::RowVerdict;

pub(crate) const EVENT_VERSION: u32 = 1;

/// The transactions that the nodes aborted during a run, whatever the cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Aborts {
    pub transactions: u64,
    /// The average from the start of each server to that of the run.
    pub usual_per_hour: u64,
}

/// One thing that happened. Times in seconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Event {
    /// The run holds the lease and begins, or goes on.
    RunStarted {
        /// `apply`, `resume`, `abort`, `upgrade` or `balancer check`.
        command: &'static str,
        /// One line for people.
        title: String,
        statements: usize,
        passes: usize,
        /// The nodes, in the order of a roll.
        nodes: Vec<String>,
        /// The version that an upgrade goes to.
        #[serde(skip_serializing_if = "Option::is_none")]
        target: Option<String>,
    },
    /// Something was checked.
    Check {
        check: String,
        /// The node, where it is about one.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<String>,
        /// It holds.
        ok: bool,
        text: String,
    },
    /// The conversion window is open on every node.
    WindowOpened {
        /// The value of `slave_type_conversions`.
        setting: String,
    },
    /// Every node has its former value of `slave_type_conversions` again.
    WindowClosed {},
    /// A node is being taken out of every balancer.
    DrainStarted { node: String },
    /// Sessions are leaving.
    DrainProgress {
        node: String,
        /// Sessions by the balancers' count.
        #[serde(skip_serializing_if = "Option::is_none")]
        sessions: Option<u64>,
        /// Clients in the node's process list.
        clients: usize,
    },
    /// Triggers refuse from now on what only one of the two schemas can hold.
    Guarded { tables: Vec<String> },
    /// They are gone from every node.
    Unguarded { tables: Vec<String> },
    /// No client is left on the node.
    Drained {
        node: String,
        seconds: f64,
        /// Connections that were closed because the policy says so.
        closed: usize,
    },
    /// RSU is in force on the node.
    RsuProven {
        node: String,
        /// The statement's index in the plan.
        statement: usize,
        /// `wsrep_desync_count` before and with RSU.
        desync_count: [u64; 2],
        /// The node's `wsrep_last_committed`, which does not move.
        last_committed: u64,
        /// How often it took.
        attempt: u32,
        /// The statement was held at the gate meanwhile, so it had not begun to work.
        gated: bool,
    },
    /// RSU did not begin, or something holds the statement up; it was ended and is tried again.
    Retry {
        node: String,
        /// The statement's index in the plan.
        statement: usize,
        text: String,
    },
    /// The statement works.
    DdlStarted {
        node: String,
        /// The statement's index in the plan.
        statement: usize,
        /// The statement or its inverse.
        direction: Direction,
        /// What was sent.
        sql: String,
    },
    /// How far it is.
    DdlProgress {
        node: String,
        /// The statement's index in the plan.
        statement: usize,
        /// The server's word for what it does.
        state: String,
        /// The stage, and how many there are; 0 where the server does not say.
        stage: [u64; 2],
        /// Percent of the stage.
        percent: f64,
        /// Since it started.
        seconds: f64,
    },
    DdlFinished {
        node: String,
        /// The statement's index in the plan.
        statement: usize,
        seconds: f64,
        #[serde(skip_serializing_if = "Option::is_none")]
        error: Option<String>,
        /// Rows that were copied; above 0 it was a copy.
        affected_rows: u64,
    },
    /// Write sets wait to be applied.
    CatchUpProgress { node: String, queue: u64 },
    /// The node is Synced again.
    CaughtUp {
        node: String,
        seconds: f64,
        /// The longest queue that was seen.
        queue: u64,
    },
    /// The node is back in every balancer and serves.
    Admitted { node: String, seconds: f64 },
    /// The node serves for a while before the next one goes.
    Settling { node: String, seconds: f64 },
    /// A statement is on its way to all nodes. It cannot be stopped any more.
    ToiSent {
        /// The node that it was sent to.
        node: String,
        /// The statement's index in the plan.
        statement: usize,
        /// What was sent.
        sql: String,
    },
    /// How far a node is.
    ToiProgress {
        node: String,
        /// The statement's index in the plan.
        statement: usize,
        /// The server's word for what it does.
        state: String,
        /// Write sets that wait for the statement.
        queue: u64,
    },
    /// The node that it was sent to has answered.
    ToiFinished {
        /// The statement's index in the plan.
        statement: usize,
        seconds: f64,
        #[serde(skip_serializing_if = "Option::is_none")]
        error: Option<String>,
    },
    /// Rows are about to change on one node; they replicate from there.
    RowsStarted {
        node: String,
        /// The statement's index in the plan.
        statement: usize,
        /// What is sent.
        sql: String,
    },
    /// A part of the rows has changed.
    RowsProgress {
        /// The statement's index in the plan.
        statement: usize,
        /// How many rows have changed so far, earlier tries included.
        rows: u64,
        /// Since this try began.
        seconds: f64,
        /// Only for the backfill of a shadow table, which copies every row that it reads.
        #[serde(skip_serializing_if = "Option::is_none")]
        pace: Option<CopyPace>,
    },
    /// A part of a copied table has been read.
    ScanProgress {
        /// The statement's index in the plan.
        statement: usize,
        scan: ScanKind,
        /// How many rows have been read so far, earlier tries included.
        rows: u64,
        pace: CopyPace,
    },
    /// The rows have changed, once.
    RowsFinished {
        /// The statement's index in the plan.
        statement: usize,
        rows: u64,
        seconds: f64,
        /// How many chunks this process has committed. 0 for statements that ran whole.
        #[serde(default)]
        chunks: u64,
    },
    /// A query of the migration has returned these rows. No journal or notification gets them.
    QueryResult {
        /// The statement's index in the plan.
        statement: usize,
        columns: Vec<String>,
        /// Each value as text; `None` is NULL.
        rows: Vec<Vec<Option<String>>>,
    },
    /// Schemas were compared and are what they should be.
    Verified {
        /// The nodes that were compared.
        nodes: Vec<String>,
        /// How many statements of the pass they hold.
        statements: usize,
    },
    /// Rows are being compared between the nodes.
    ComparingRows {
        /// How many so far.
        rows: u64,
        text: String,
    },
    /// That has ended.
    RowsCompared {
        /// The nodes that were compared.
        nodes: Vec<String>,
        tables: Vec<String>,
        verdict: RowVerdict,
        rows: u64,
        text: String,
    },
    /// The indexes that the run has rolled are being read against their tables.
    CheckingIndexes { text: String },
    IndexesChecked {
        /// How many indexes were read, each node's counted.
        read: usize,
        /// How many of them do not match their table.
        corrupt: usize,
        text: String,
    },
    /// Something does not hold yet, and is waited for.
    Waiting { text: String },
    /// DDL is stuck on a node, whoever has sent it, and writes stand.
    Hang(Hang),
    /// No node is seen stuck any more.
    HangEnded {},
    /// The run waits at a checkpoint, and keeps its lease. All nodes serve.
    Paused {
        /// `pause`, `hold` or `window`.
        reason: String,
        /// The step that comes next, in words.
        before: String,
        /// When the window opens: RFC 3339 in UTC.
        #[serde(skip_serializing_if = "Option::is_none")]
        until: Option<String>,
        /// In words, with what stays in force meanwhile.
        text: String,
    },
    Resumed {
        /// How long it has waited.
        seconds: f64,
    },
    /// Which node holds which statement, when a run stops half-way.
    Standing(Standing),
    /// Something that a person should know.
    Hint {
        /// The node, where it is about one.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<String>,
        text: String,
    },
    RunFinished {
        outcome: Outcome,
        exit_code: u8,
        /// What went wrong; empty when nothing did.
        text: String,
        /// What is not as it was found.
        left: Vec<String>,
        /// Seconds for each part.
        seconds: Seconds,
        /// The tables whose rows were compared, and are the same on all nodes.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        rows_compared: Vec<String>,
        #[serde(skip_serializing_if = "Option::is_none")]
        aborted: Option<Aborts>,
        /// By how much the run has exceeded `max_stall`, and the remedy.
        #[serde(skip_serializing_if = "Option::is_none")]
        stall_overrun: Option<String>,
        /// What has become of each statement, where the run has not applied them all.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        statements: Vec<crate::run::StatementResult>,
    },
    /// Something that happens only in an upgrade.
    #[serde(untagged)]
    Upgrade {
        #[serde(flatten)]
        event: UpgradeEvent,
        /// The node, where it is about one.
        #[serde(skip_serializing_if = "Option::is_none")]
        node: Option<String>,
        text: String,
    },
}

/// Where the time went, summed over all nodes.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Seconds {
    /// From the first step to the last.
    pub total: f64,
    /// Looking at the nodes.
    pub survey: f64,
    /// Taking nodes out of rotation and proving them empty.
    pub drain: f64,
    /// Desyncing, and proving that RSU began.
    pub prove: f64,
    /// DDL in RSU.
    pub ddl: f64,
    /// Statements in TOI.
    pub toi: f64,
    /// Changing rows.
    pub rows: f64,
    pub catch_up: f64,
    /// Giving nodes back.
    pub admit: f64,
    /// Letting them settle.
    pub settle: f64,
    /// Comparing rows between the nodes.
    pub verify_rows: f64,
    /// Waiting for `schema resume` or for the window.
    pub paused: f64,
    /// Writing the journal.
    pub journal: f64,
    /// Each node's DDL on its own.
    pub ddl_by_node: Map<String, Value>,
}

/// An event with the time and the run that it belongs to.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Stamped {
    /// [`EVENT_VERSION`].
    pub v: u32,
    /// RFC 3339 in UTC, with milliseconds.
    pub ts: String,
    /// The run; empty before it has an id.
    pub run: String,
    /// Seconds since the run began.
    pub at: f64,
    #[serde(flatten)]
    pub event: Event,
}

pub trait EventSink {
    /// One event, in order.
    fn event(&mut self, event: &Stamped);
}

/// Why all rows of a copied table are read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ScanKind {
    /// For rows that would fail the copy.
    Preflight,
    /// To compare them with the shadow table.
    Proof,
    /// For rows on which a backfill would fail.
    Trial,
}

impl Event {
    /// Whether the backfill of a shadow table begins.
    pub(crate) fn begins_copy(&self) -> bool {
        matches!(self, Self::RowsStarted { sql, .. } if sql.contains(crate::plan::SHADOW_TABLE_PREFIX))
    }
}

impl ScanKind {
    /// What has happened to the rows that were read.
    pub(crate) fn past_tense_verb(self) -> &'static str {
        match self {
            Self::Preflight => "checked",
            Self::Proof => "proven",
            Self::Trial => "tried",
        }
    }
}

/// How fast a table is copied or read, and how long that will go on.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct CopyPace {
    /// The table's rows by the server's statistics.
    pub rows_expected: u64,
    pub rows_per_second: u64,
    pub seconds_left: u64,
}

impl CopyPace {
    /// `copied` includes `before`, the rows of earlier attempts. `seconds` is the time of this attempt.
    pub(crate) fn of(expected: u64, before: u64, copied: u64, seconds: f64) -> Self {
        let rows_per_second = (copied.saturating_sub(before) as f64 / seconds) as u64;
        let rows_expected = expected.max(copied);
        Self { rows_expected, rows_per_second, seconds_left: (rows_expected - copied) / rows_per_second.max(1) }
    }
}
