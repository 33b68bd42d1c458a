//! One statement of a plan: its text, its effect, its method and its cost.

use super::consequences::{Deletion, Dependent, Destroyed, Keeps, OldText};
use super::watch::Watch;
use crate::consent::{Question, Subject, WrittenAnswer};
use crate::ddl::ast::{Class, ClauseSummary, Kind};
use crate::ddl::{self, Algorithm, Compatibility, Condition, Lock, Reason};
use crate::plan::facts::TableName;
use crate::plan::script::line::ScriptLine;
use crate::plan::{
    ConversionWindow, Execution, IfWritten, LateCheck, Method, Need, RetiredCopy, RetiredMethod, RowWork, ShadowTable,
    StallModel, SwapId, TableGuards,
};
use crate::reason_code::ReasonCode;
use crate::sql::SessionSetup;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedStatement {
    /// The statement's number, from 1, in the order of the input.
    pub index: usize,
    /// The statement's text and position, and the session that it runs in.
    #[serde(flatten)]
    pub source: StatementSource,
    #[serde(flatten)]
    pub effect: StatementEffect,
    /// The data that the statement destroys. It runs only with the user's consent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub destroys: Vec<Destroyed>,
    /// The rows that a DELETE removes. They need consent only under the policy `confirm_delete_all`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletes: Option<Deletion>,
    /// The dropped columns and tables that are kept for `restore`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps: Vec<Keeps>,
    /// The earlier swaps whose old tables are dropped before this statement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends_kept: Vec<SwapId>,
    /// The algorithm that the server will use; `None` for statements that have none.
    pub algorithm: Option<Algorithm>,
    /// The weakest lock that the server accepts with that algorithm.
    pub lock: Option<Lock>,
    /// What the server did with the statement on empty copies of its tables.
    #[serde(flatten)]
    pub rehearsal: ScratchResult,
    /// Whether old and new schema can live side by side.
    pub rsu: Compatibility,
    #[serde(flatten)]
    pub execution: Execution,
    /// Notes on the statement and the choice of its method, most important first.
    pub reasons: Vec<Reason>,
    /// The codes of those reasons that decided on the method.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub decided_by: Vec<String>,
    /// For a refused statement: the questions whose answers would let it run, if nothing else is needed.
    #[serde(skip)]
    pub questions: Vec<Question>,
    /// What had to be accepted for this method, or would have to be under `--method`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// Other ways to make the change, as advice for the user.
    #[serde(default)]
    pub alternatives: Vec<Reason>,
    /// The same change in several statements, where that is cheaper.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split: Option<Split>,
    /// The text that is sent: the user's, plus clauses added on purpose.
    pub execute: String,
    /// How a run finds out whether the statement took effect, and whether it may be sent again.
    #[serde(flatten)]
    pub idempotence: Idempotence,
    pub estimate: Estimate,
    /// The statement's inverse.
    #[serde(rename = "way_back", default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<ddl::Rollback>,
    /// What `revert` restores, if the statement changes views, triggers, routines or events whose texts could be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_texts: Option<Vec<OldText>>,
    /// The row checks that run just before the statement, because its rows can change after planning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late_checks: Vec<LateCheck>,
    /// The triggers that record or fence client writes until this statement has run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub watches: Vec<Watch>,
    /// The questions that the statement raises if clients write to certain tables. Only planning needs them.
    #[serde(skip)]
    pub if_written: Vec<IfWritten>,
    /// A question on its method. It is asked last, when planning has found that the method works.
    #[serde(skip)]
    pub late_question: Option<Question>,
    /// The tables whose rows are compared on all nodes at the end of the run, because of this statement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verify_rows: Vec<TableName>,
    /// Views, triggers, routines and events that the statement breaks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dependents: Vec<Dependent>,
    /// The statement changes nothing on the cluster: it only sets up the session, or is skipped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idle: bool,
}

impl PlannedStatement {
    /// Whether TOI may only rename the statement's tables away, and each node drops them afterwards.
    pub(crate) fn drops_node_by_node(&self) -> bool {
        self.reasons.iter().any(|reason| reason.is(ReasonCode::DroppedNodeByNode))
    }

    /// Whether this is among the reasons that chose the statement's method.
    pub(crate) fn is_decided_by(&self, code: ReasonCode) -> bool {
        self.decided_by.iter().any(|own| own == code.as_str())
    }

    pub fn method(&self) -> Method {
        match &self.execution {
            Execution::Toi { .. } => Method::Toi,
            Execution::Rsu { .. } => Method::Rsu,
            Execution::ShadowTable { .. } => Method::ShadowTable,
            Execution::Retired(copy) => Method::Retired(copy.method()),
            Execution::Rows { .. } => Method::Rows,
            Execution::Refuse => Method::Refuse,
        }
    }

    pub(crate) fn stall_model(&self) -> Option<StallModel> {
        if let Execution::Toi { stall_model } = &self.execution { *stall_model } else { None }
    }

    pub(crate) fn conversion_window(&self) -> Option<&ConversionWindow> {
        if let Execution::Rsu { conversion_window, .. } = &self.execution { conversion_window.as_ref() } else { None }
    }

    pub(crate) fn guards(&self) -> Option<&TableGuards> {
        if let Execution::Rsu { guards, .. } = &self.execution { guards.as_ref() } else { None }
    }

    pub(crate) fn shadow_tables(&self) -> &[ShadowTable] {
        if let Execution::ShadowTable { shadow_tables } = &self.execution { shadow_tables } else { &[] }
    }

    pub(crate) fn retired_copy(&self) -> Option<&RetiredCopy> {
        if let Execution::Retired(copy) = &self.execution { Some(copy) } else { None }
    }

    /// Whether the statement leaves other definitions than its rehearsal did. A swap back brings an old table in, and pt-osc
    /// renamed constraints.
    pub(crate) fn escapes_rehearsal(&self) -> bool {
        self.is_decided_by(ReasonCode::SwapBack) || self.method() == Method::Retired(RetiredMethod::PtOsc)
    }

    pub(crate) fn rows(&self) -> Option<&RowWork> {
        if let Execution::Rows { rows } = &self.execution { Some(rows) } else { None }
    }

    /// Whether each node runs it outside of replication, and keeps its clients. Behind a fence no write set needs the table,
    /// so the node need not stop applying, as it would in RSU.
    pub(crate) fn rolls_in_service(&self) -> bool {
        self.guards().is_some_and(|guards| guards.fence)
    }

    /// Whether TOI would work on its rows for so long that a quiet time before it says little about the writes during it.
    pub(crate) fn outlasts_quiet_time(&self) -> bool {
        const MAX_BRIEF_ROWS: u64 = 1000;
        let reads_rows = self.reasons.iter().any(|reason| reason.code.starts_with("stall-"));
        reads_rows && self.estimate.rows.is_none_or(|rows| rows > MAX_BRIEF_ROWS)
    }

    /// Whether the statement changes schema or rows, unlike a session setting or a skipped statement.
    pub(crate) fn touches_cluster(&self) -> bool {
        !self.idle
    }

    /// The statement's table, or its first object of another kind.
    pub fn table(&self) -> Option<TableName> {
        self.effect.names.first().cloned()
    }

    pub(crate) fn why(&self) -> String {
        self.reasons.iter().map(|reason| reason.text.as_str()).collect::<Vec<_>>().join(" ")
    }

    /// What each clause does, in a word: `add_column`.
    pub fn clauses(&self) -> impl Iterator<Item = &str> {
        self.effect.operations.iter().map(|clause| clause.op.as_str())
    }
}

/// Where a statement stands, and the session that it runs in.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StatementSource {
    /// The file that holds the statement; `-` for standard input, `-e` for the command line.
    pub file: String,
    /// The line at which the statement begins, from 1.
    pub line: usize,
    /// The statement's SQL: as the user wrote it, or a replacement.
    pub sql: String,
    /// The user's original statement, where `sql` replaces it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<String>,
    /// The id of the questions about the statement of which `sql` is a part or a replacement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub question_id: Option<String>,
    /// The answers that stand before the statement in its migration.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub answers: Vec<WrittenAnswer>,
    /// Identifies the user's statement, once a finished run has lost its values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// The earlier SETs that read no table, clock or earlier result. Another session, as for RSU, runs them to get the same settings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub session: Vec<String>,
    /// What the migration's session runs at this place, before the statement. For a SET or a query that is the statement itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<SessionStep>,
    /// The default database in force at this statement, for unqualified names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The tenant database that the statement's file is applied to, with a folder or `--databases`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

impl StatementSource {
    /// What a question about the statement names. The parts of a split share it.
    pub(crate) fn subject(&self) -> Subject<'_> {
        let subject = match &self.question_id {
            Some(id) => Subject::with_id(id),
            None => Subject::statement(self.database.as_deref().unwrap_or_default(), &self.sql),
        };
        subject.answered_by(&self.answers)
    }
    /// The default database and the settings under which the statement is written.
    pub(crate) fn setup(&self) -> SessionSetup {
        SessionSetup::in_database(self.database.as_deref()).with_migration_sets(&self.session)
    }
}

/// A statement that runs in the session of the migration and changes no row: a SET, a query, or a check of what the plan has assumed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionStep {
    pub sql: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The step sets variables without reading tables, the clock or earlier results, so a new session can run it again. The results
    /// of other steps are saved instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub constant: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StatementEffect {
    /// The kind of statement, by its leading keywords.
    pub kind: Kind,
    /// The statement's object as `db.table`, for display. It cannot be split reliably, because a name may contain a dot.
    pub object: Option<String>,
    /// The objects of any kind that the statement creates, changes or drops; `object` is the first. A new trigger is followed by
    /// its table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<TableName>,
    /// The tables that the statement concerns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<TableName>,
    /// The tables to which the foreign keys of its table refer afterwards.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parents: Vec<TableName>,
    /// The partitions whose rows the statement copies, if it leaves the others alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub partitions: Vec<String>,
    /// The string columns that become numbers, dates or the like. A revert cannot restore their spelling: `'007'` returns as `'7'`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parses_texts: Vec<String>,
    /// One entry a clause, in order: `{"op": "add_column", "name": "n"}`.
    pub operations: Vec<ClauseSummary>,
    /// The privileges that the statement needs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Need>,
}

impl StatementEffect {
    /// For people: `object`, or all of them where the statement is a list of tables.
    pub(crate) fn objects(&self) -> Vec<String> {
        let is_list = self.kind == Kind::DropTable || self.kind.class() == Class::Admin;
        let mut all = Vec::from_iter(self.object.clone());
        for name in self.names.iter().chain(&self.tables).filter(|_| is_list).map(ToString::to_string) {
            if !all.contains(&name) {
                all.push(name);
            }
        }
        all
    }
}

/// The result of a statement's rehearsal on empty copies of its tables.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ScratchResult {
    /// The algorithm and lock that the server chose in the rehearsal. The plan counts on the statement's own `algorithm` and
    /// `lock`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_empty_copy: Option<ServerChoice>,
    /// The definitions that the statement left in the rehearsal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaves: Vec<LeftTable>,
    /// A tiny table's definition hash before the run. A resumed run needs it to find how many statements of a batch have run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finds_tiny: Option<String>,
    /// The same for a table that is never free of transactions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finds_busy: Option<String>,
    /// For people: what the rehearsal of the statement's shadow tables has sent. It may hold secrets.
    #[serde(skip)]
    pub swap: Vec<ScriptLine>,
    /// For people: the form in which TOI sends the statement, if that is another than `execute`.
    #[serde(skip)]
    pub spelling: Option<String>,
    /// The tables whose triggers or cascades wrote to its table until an earlier statement. It names them like connected ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_writers: Vec<TableName>,
}

/// A table with the hash of the definition that a statement left in the rehearsal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftTable {
    pub table: TableName,
    /// The SHA-256 of the table's definition, in the form that `verify` compares.
    pub definition: String,
}

/// The algorithm and lock with which a server ran a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServerChoice {
    pub algorithm: Algorithm,
    /// The weakest lock that the server accepted; `None` where the statement takes no LOCK clause.
    pub lock: Option<Lock>,
}

/// How a run finds out whether a statement took effect, and whether it may be sent again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Idempotence {
    /// A successful statement must change its object's definition, so an unchanged one means that it did not run.
    #[serde(default)]
    pub must_show: bool,
    /// Running the statement twice is harmless: at worst the server says that it is done already.
    #[serde(default)]
    pub repeatable: bool,
    /// The statement may change objects of its database that `tables` does not name: routines, or a table under a new name.
    #[serde(default)]
    pub reaches_others: bool,
}

/// What a statement is expected to cost. Seconds and bytes; `None` where nothing is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Estimate {
    /// Rows of the table, from the statistics.
    pub rows: Option<u64>,
    /// Bytes of data and indexes.
    pub bytes: Option<u64>,
    /// How long no write of the cluster finishes.
    pub stall_seconds: Option<f64>,
    /// The duration of the statement, from its first action to its last.
    pub total_seconds: Option<f64>,
    /// The time that one node works on the statement. Past runs are compared with this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_seconds: Option<f64>,
    /// The part of `node_seconds` that does not depend on the number of rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixed_seconds: Option<f64>,
    /// `node_seconds` is realistic, not an upper bound, so the measured time may correct later estimates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub typical: bool,
    /// The part of `total_seconds` in which rows are compared, at the end of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify_seconds: Option<f64>,
    /// The part of `total_seconds` in which the server works on chunks. Only planning needs it.
    #[serde(skip)]
    pub chunk_seconds: f64,
}

/// The same change in several statements that are cheaper together than the one that was written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Split {
    pub statements: Vec<SplitStatement>,
    /// The stall in TOI of all parts together, in seconds.
    pub stall_seconds: Option<f64>,
    /// Seconds of stall of the statement as it was written, in TOI.
    pub whole_stall_seconds: Option<f64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SplitStatement {
    pub sql: String,
    /// The algorithm that the server will use, on the table that the previous part leaves.
    pub algorithm: Option<Algorithm>,
    /// The weakest lock that the server accepts with that algorithm.
    pub lock: Option<Lock>,
    /// Seconds of stall in TOI; `None` when the size is not known.
    pub stall_seconds: Option<f64>,
}
