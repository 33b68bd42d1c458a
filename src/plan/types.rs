//! The shape of a plan. `plan --format json` prints it, `plan --out` saves it, `apply` interprets it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::facts::TableName;
use super::files::planned::PlannedFiles;
use super::script::line::ScriptLine;
use super::{
    ConversionWindow, Execution, GuardObject, LateCheck, Method, Need, Policy, Rates, RowWork, ShadowColumn,
    ShadowTable, StallModel, SwapId, TableCopy, TableGuards,
};
use crate::ddl::ast::{Class, ClauseSummary, Kind};
use crate::ddl::{self, Algorithm, Compatibility, Condition, Lock, Loss, Reason};
use crate::dml::Chunks;
use crate::migration::FileSummary;
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, ServerVersion, SessionSetup};
use crate::verify::Object;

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

/// The same change in several statements that are cheaper together than the one that was written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Split {
    pub statements: Vec<SplitStatement>,
    /// The stall in TOI of all parts together, in seconds.
    pub stall_seconds: Option<f64>,
    /// Seconds of stall of the statement as it was written, in TOI.
    pub whole_stall_seconds: Option<f64>,
}

/// An UPDATE with which an earlier release repeated a backfill on all outdated rows. It exists only so that the plans which that
/// release stored (version 2 of [`super::FORMAT`]) can still be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sweep {
    /// The number of the statement that the UPDATE repeats; the last one if there are several.
    pub statement: usize,
    /// The numbers of all statements that the UPDATE repeats.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub all: Vec<usize>,
    pub sql: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<Chunks>,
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

/// A table with the hash of the definition that a statement left in the rehearsal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftTable {
    pub table: TableName,
    /// The SHA-256 of the table's definition, in the form that `verify` compares.
    pub definition: String,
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
    /// The default database and the settings under which the statement is written.
    pub(crate) fn setup(&self) -> SessionSetup {
        SessionSetup::in_database(self.database.as_deref()).with_migration_sets(&self.session)
    }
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
    #[serde(default = "default_true")]
    pub reaches_others: bool,
}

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
    /// For a refused statement: the `--accept` codes that would let it run, if nothing else is needed.
    #[serde(skip)]
    pub open: Vec<String>,
    /// What had to be accepted for this method, or would have to be.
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
    /// The UPDATEs with which a plan of an earlier release was to repeat a backfill before this statement. They can damage rows, and
    /// are never run. Empty in new plans.
    #[serde(rename = "again", default, skip_serializing_if = "Vec::is_empty")]
    pub sweeps: Vec<Sweep>,
    /// The triggers that record or fence client writes until this statement has run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub watches: Vec<Watch>,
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

    pub const fn method(&self) -> Method {
        match self.execution {
            Execution::Toi { .. } => Method::Toi,
            Execution::Rsu { .. } => Method::Rsu,
            Execution::ShadowColumn { .. } => Method::ShadowColumn,
            Execution::ShadowTable { .. } => Method::ShadowTable,
            Execution::PtOsc { .. } => Method::PtOsc,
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

    pub(crate) fn shadow_column(&self) -> Option<&ShadowColumn> {
        if let Execution::ShadowColumn { shadow_column } = &self.execution { Some(shadow_column) } else { None }
    }

    pub(crate) fn shadow_tables(&self) -> &[ShadowTable] {
        if let Execution::ShadowTable { shadow_tables } = &self.execution { shadow_tables } else { &[] }
    }

    pub(crate) fn copy(&self) -> Option<&TableCopy> {
        if let Execution::PtOsc { copy } = &self.execution { Some(copy) } else { None }
    }

    pub(crate) fn rows(&self) -> Option<&RowWork> {
        if let Execution::Rows { rows } = &self.execution { Some(rows) } else { None }
    }

    /// Whether each node runs it outside of replication, and keeps its clients. Behind a fence no write set needs the table,
    /// so the node need not stop applying, as it would in RSU.
    pub(crate) fn rolls_in_service(&self) -> bool {
        self.guards().is_some_and(|guards| guards.fence)
    }

    /// Whether the statement changes schema or rows, unlike a session setting or a skipped statement.
    pub(crate) fn touches_cluster(&self) -> bool {
        !self.idle
    }

    /// The statement's table. Falls back on `object` for plans of earlier releases, which lack `names`: RSU needs the table for
    /// its gate.
    pub fn table(&self) -> Option<TableName> {
        self.effect.names.first().cloned().or_else(|| {
            let object = self.effect.object.as_deref()?;
            let named = self.effect.tables.iter().find(|table| table.to_string() == object);
            named.cloned().or_else(|| object.split_once('.').map(|(database, table)| TableName::new(database, table)))
        })
    }

    pub(crate) fn why(&self) -> String {
        self.reasons.iter().map(|reason| reason.text.as_str()).collect::<Vec<_>>().join(" ")
    }

    /// What each clause does, in a word: `add_column`.
    pub fn clauses(&self) -> impl Iterator<Item = &str> {
        self.effect.operations.iter().map(|clause| clause.op.as_str())
    }
}

/// Neighbouring statements that run together: one statement in TOI or by a copy, or one roll over all nodes with one drain each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pass {
    /// The method of all its statements; never `Refuse`.
    pub method: Method,
    /// The 1-based indexes of the statements, in order.
    pub statements: Vec<usize>,
}

/// What will be done to the cluster, statement by statement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The version of the plan's JSON output. The storage format has its own, in [`Basis::format`].
    pub v: u32,
    /// The server version that the plan was made for.
    pub server_version: String,
    /// The SQL that a migration tool sent, where these statements replace it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<String>,
    /// These statements roll back what the migration tool sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rolls_back: bool,
    /// The id of the run that these statements take back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reverts: Option<String>,
    pub statements: Vec<PlannedStatement>,
    /// The files, and what the journal records of them.
    #[serde(default, flatten)]
    pub files: PlannedFiles,
    /// A summary of each file, such as the framework that it was recognised as.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_as: Vec<FileSummary>,
    /// How many statements of the files belong to the other way (up or down), and are not part of the plan.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub left_out: usize,
    /// The statements, grouped into passes. Empty when any statement is refused.
    #[serde(default)]
    pub passes: Vec<Pass>,
    /// The names of the nodes in the order of a roll: that of the configuration, with the writer last. Empty for an offline plan.
    #[serde(default)]
    pub nodes: Vec<String>,
    /// The node that takes the clients' writes, where that is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<Writer>,
    /// The nodes that `--gone-node` has given up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// The other nodes that are known to be away. The run must leave them able to join by IST.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub away: Vec<String>,
    #[serde(default)]
    pub policy: Policy,
    /// What the user asked for with `--method`.
    #[serde(default, skip_serializing_if = "Override::is_auto")]
    pub wanted: Override,
    /// The codes of the conditions that the user accepted.
    #[serde(default)]
    pub accepted: Vec<String>,
    /// The time limit for the row checks of one statement. `None` for an offline plan, which makes none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_timeout: Option<Duration>,
    /// DDL in TOI could stop a node's purge for good, so the run pauses purge meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pauses_purge: bool,
    /// How fast the servers are taken to be.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rates: Option<Rates>,
    /// What the plan rests on (statements, versions, settings, policy, the tables concerned), and a seal over the whole
    /// plan. `apply --plan` refuses when either differs from what it finds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub basis: Option<Basis>,
}

/// The one node that clients write to. It gets the row changes, and goes last in RSU.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    pub node: String,
    /// Connections stay on the writer until their clients close them: no balancer moves sessions by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pinned: bool,
    /// The standby that takes the writes while the writer is out of rotation, if it has `read_only` on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only_standby: Option<String>,
    /// That standby's `read_only` is NO_LOCK, which servers have from 12.0 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby_refuses_locks: bool,
}

impl Writer {
    /// The value of `read_only` that the standby gets back.
    pub(crate) fn standby_read_only(&self) -> &'static str {
        if self.standby_refuses_locks { "NO_LOCK" } else { "ON" }
    }
}

/// The serde default for a flag that plans of earlier releases lack.
fn default_true() -> bool {
    true
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_zero(number: &usize) -> bool {
    *number == 0
}

impl Plan {
    /// The dialect in which the plan's statements are parsed again.
    pub fn dialect(&self) -> Dialect {
        Dialect::new(self.server_version.parse().unwrap_or(ServerVersion::new(10, 11, 0)))
    }

    /// The node to which row changes and TOI statements are sent: the writer, or else the first node.
    pub(crate) fn target_node(&self) -> Option<&str> {
        let writer = self.writer.as_ref().map(|writer| &writer.node).filter(|node| self.nodes.contains(node));
        writer.or(self.nodes.first()).map(String::as_str)
    }

    /// The standby that gives up its `read_only` and takes the writes during this node's turn.
    pub(crate) fn read_only_standby_of(&self, node: &str) -> Option<&str> {
        self.writer.as_ref().filter(|writer| writer.node == node)?.read_only_standby.as_deref()
    }

    /// Stores the files' summaries, and counts the statements that belong to the other direction.
    pub(crate) fn store_summaries(&mut self, files: Vec<FileSummary>) {
        self.left_out = files.iter().map(|file| file.other_way).sum();
        self.read_as = files;
    }

    /// Stores the plan's files. A file without a database is recorded under the first database that it changes.
    pub(crate) fn store_files(&mut self, mut files: PlannedFiles) {
        for file in files.all.iter_mut().filter(|file| file.database.is_empty()) {
            let mut own =
                self.statements.iter().filter(|one| !one.idle && file.file.as_ref() == Some(&one.source.file));
            file.database = own.find_map(PlannedStatement::table).map(|table| table.database).unwrap_or_default();
        }
        self.files = files;
    }

    pub fn statement(&self, index: usize) -> Option<&PlannedStatement> {
        let at_its_place = self.statements.get(index.wrapping_sub(1)).filter(|statement| statement.index == index);
        at_its_place.or_else(|| self.statements.iter().find(|statement| statement.index == index))
    }

    pub(crate) fn statements_of(&self, pass: usize) -> Vec<&PlannedStatement> {
        let pass = self.passes.get(pass).into_iter();
        pass.flat_map(|pass| &pass.statements).filter_map(|index| self.statement(*index)).collect()
    }

    pub(crate) fn refused(&self) -> impl Iterator<Item = &PlannedStatement> {
        self.statements.iter().filter(|statement| statement.method() == Method::Refuse)
    }

    pub(crate) fn accepts(&self, code: &str) -> bool {
        self.accepted.iter().any(|accepted| accepted == code)
    }

    /// The method that names a tool's statement. Where several statements replace it, those in TOI only prepare or clean up.
    pub(crate) fn main_method(&self) -> Method {
        self.passes.iter().map(|pass| pass.method).rfind(|method| *method != Method::Toi).unwrap_or(Method::Toi)
    }

    /// The data loss of DELETEs without WHERE that need no consent, because `confirm_delete_all` is off.
    pub(crate) fn delete_all_losses(&self) -> impl Iterator<Item = Destroyed> {
        self.statements.iter().filter(|one| one.destroys.is_empty()).filter_map(|one| one.deletes.as_ref()?.loss())
    }

    /// All data that the plan destroys, in the order of its statements.
    pub fn destroys(&self) -> impl Iterator<Item = &Destroyed> {
        self.statements.iter().flat_map(|statement| &statement.destroys)
    }

    /// Whether another plan sends the same texts by the same methods, in the same order and in the same sessions, whatever
    /// it expects them to cost.
    pub(crate) fn does_the_same(&self, other: &Self) -> bool {
        let same = |(one, other): (&PlannedStatement, &PlannedStatement)| {
            (&one.source.sql, &one.execute, one.method()) == (&other.source.sql, &other.execute, other.method())
                && one.source.database == other.source.database
                && (one.conversion_window(), one.guards()) == (other.conversion_window(), other.guards())
                && (one.copy(), &one.rollback) == (other.copy(), &other.rollback)
                && one.shadow_tables() == other.shadow_tables()
        };
        self.passes == other.passes
            && self.statements.len() == other.statements.len()
            && self.statements.iter().zip(&other.statements).all(same)
    }
}

/// The facts from which a plan was made, and its hash. With them `apply --plan` detects a stale or edited plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Basis {
    /// The [`super::FORMAT`] of the release that made the plan; 0 for versions 1 and 2, which did not record it.
    #[serde(default)]
    pub format: u32,
    /// SHA-256 over the whole plan as JSON in which this field is empty, in hexadecimal. It shows an edited file, not
    /// one that was forged: whoever can write the file can compute it.
    pub hash: String,
    /// The facts that the plan rests on, by name: `table app.t`, `setting sql_mode`, `statement 1`.
    pub parts: BTreeMap<String, String>,
}

/// The override that `--method` gives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Override {
    /// The plan chooses.
    #[default]
    Auto,
    /// Everything in TOI.
    Toi,
    /// Everything by RSU.
    Rsu,
    /// Every ALTER TABLE through a shadow table; the plan chooses for other statements.
    ShadowTable,
    /// Every ALTER TABLE by a copying tool; the plan chooses for other statements.
    PtOsc,
}

impl Override {
    /// Whether RSU may be chosen under this override.
    pub(crate) fn may_roll(self) -> bool {
        matches!(self, Self::Auto | Self::Rsu)
    }

    pub(crate) fn is_auto(&self) -> bool {
        *self == Self::Auto
    }
}

/// A view, trigger, routine or event that a statement breaks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dependent {
    /// The number of the statement that breaks the object, from 1.
    #[serde(skip)]
    pub index: usize,
    pub object: Object,
    /// What the object loses, in words: the column `state` of app.t.
    pub needs: String,
    /// The object fails for certain. If false, it could not be fully parsed and only may fail.
    pub sure: bool,
    /// For a trigger: the writes that fail with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stops: Option<String>,
}

/// A view, trigger, routine or event as it was before a statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldText {
    pub object: Object,
    /// Its CREATE OR REPLACE; `None` if it did not exist.
    pub sql: Option<String>,
    pub sql_mode: Option<String>,
    /// An event's time zone, unless it is that of the servers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The collation of its literals, unless it is that of this program's sessions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub collation: Option<String>,
}

/// A column or a table that a statement drops and that is kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keeps {
    /// The name before the drop: `app.users` or `app.users.email`.
    pub name: String,
    pub kept_as: String,
    /// The time, in UTC, from which `schema purge` removes the object.
    pub until: String,
}

/// What a DELETE removes from a table that exists before the migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    pub table: TableName,
    /// The statement has no condition, so it empties the table.
    pub all: bool,
    /// It is a DELETE HISTORY, so the current rows stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub of_history: bool,
    /// How many rows it would remove now; `None` where they could not be counted.
    pub rows: Option<u64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cascades: Vec<Cascade>,
    /// What a DELETE of several tables removes from those after the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<Deletion>,
}

/// The rows of a child table that a foreign key deletes, or sets to NULL, with those of a DELETE.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cascade {
    pub table: TableName,
    pub rows: Option<u64>,
    /// How many go with one deleted row, on average.
    pub per_row: u64,
}

/// Data that a statement destroys, and how much.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destroyed {
    #[serde(flatten)]
    pub loss: Loss,
    /// Rows that are lost, or lose a value, from the statistics; `None` where unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows: Option<u64>,
    /// The bytes of the lost rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Why the data is not kept, although the policy has `keep_dropped`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_kept: Option<String>,
}

/// The algorithm and lock with which a server ran a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServerChoice {
    pub algorithm: Algorithm,
    /// The weakest lock that the server accepted; `None` where the statement takes no LOCK clause.
    pub lock: Option<Lock>,
}

/// Triggers that record or reject (fence) client writes to one table, from statement `from` until the statement that owns this
/// watch. They keep writes from being lost after a backfill, and stand in for LOCK TABLES.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The name of the user lock that raises the fence, which also tags the recorded keys.
    pub name: String,
    pub table: TableName,
    /// The number of the statement before which the triggers are created.
    pub from: usize,
    pub triggers: Vec<GuardObject>,
    /// The triggers record the writes that they let pass.
    pub records: bool,
    /// The triggers reject only key changes or NULLs, not ordinary writes, so the run may throttle or pause meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub narrow: bool,
    /// The backfill to replay on the recorded rows. With one, writes are fenced only for the last moment; without, the whole
    /// time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<Replay>,
    /// Writes are fenced the whole time in spite of the replay, which is for those that come while the run is stopped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replays_only_after_stop: bool,
    /// The statements between the backfill and the watch's end that check the filled rows, as a new key does. A replay comes
    /// before each of them too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replays_before: Vec<usize>,
    /// No backfill's source is destroyed when the watch ends, so there is nothing to check before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub destroys_nothing: bool,
    /// Without a replay: what is compared before it is destroyed, to show that no write has passed the fence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fenced_source: Option<FencedSource>,
    /// Under `migrate`: the statements that this watch is for ran before its plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier: Option<Earlier>,
}

/// What a migration tool has done with a source before a watch on it began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Earlier {
    /// A fill that can be replayed. Fingerprints of what it has stored show which values are those of clients.
    Fill(EarlierFill),
    /// Any other use. The query gave these checksums when the source was read.
    Read { query: String, checksums: Vec<String> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierFill {
    /// The name under which its fingerprints are kept.
    pub id: String,
    /// The default database, and the SETs that give a session the settings of the tool's.
    pub database: Option<String>,
    pub settings: Vec<String>,
}

/// The source of a backfill that a fence keeps unchanged. Its rows are compared with what they were when the fence went up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencedSource {
    /// `None` for all columns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub column: Option<String>,
    /// The condition on NEW under which the fence rejects an INSERT.
    pub rejects_insert: String,
    /// Every change of these columns and of the key counts. Up to format 8, those by a cascade or by ON UPDATE did not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_total: bool,
}

/// The UPDATEs of a backfill, to be run again on rows that clients have written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replay {
    /// The number of the statement whose database and settings the UPDATEs use.
    pub statement: usize,
    pub updates: Vec<ReplayedUpdate>,
    /// Restricts the replay to rows in which this column is NULL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub where_null: Option<String>,
    /// Where the statements are INSERT .. SELECT: their target and its key, by which a row's earlier copies are deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copies: Option<Box<Chunks>>,
    /// The added columns that the UPDATEs fill. Plans up to format 8 do not list them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<ReplayedColumn>,
    /// An UPDATE asks for a column's DEFAULT, which is another value each time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub draws_defaults: bool,
}

/// A column that the migration has added, and that a replay fills.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedColumn {
    pub name: String,
    /// Expressions for its initial value and its later defaults. Empty if the initial value is not known.
    pub defaults: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedUpdate {
    pub sql: String,
    /// The primary key, and the position in `sql` at which a condition on it is inserted.
    pub parts: Chunks,
}
