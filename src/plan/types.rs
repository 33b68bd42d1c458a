//! The shape of a plan. `plan --format json` prints it, `plan --out` saves it, `apply` interprets it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::facts::TableName;
use super::files::planned::PlannedFiles;
use super::{LateCheck, Need, Policy, Rates, ShadowTable, StallModel, TableCopy};
use crate::ddl::ast::{ClauseSummary, Kind};
use crate::ddl::{self, Algorithm, Compatibility, Condition, Lock, Loss, Reason};
use crate::dml::{Chunks, Routine};
use crate::migration::FileSummary;
use crate::sql::{Dialect, ServerVersion};
use crate::verify::Object;

/// How a statement reaches the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Method {
    /// Total Order Isolation: everywhere at the same point of the replication order.
    Toi,
    /// Rolling Schema Upgrade: node by node, out of the load balancer.
    Rsu,
    /// A column is filled beside the old one, and takes its name everywhere at once.
    #[serde(rename = "NEW-COLUMN")]
    ShadowColumn,
    /// A second table is filled beside the old one, and takes its name everywhere at once.
    #[serde(rename = "SHADOW-TABLE")]
    ShadowTable,
    /// Percona Toolkit's pt-online-schema-change copies the table, and the run swaps the copy in.
    #[serde(rename = "PT-OSC")]
    PtOsc,
    /// Rows change on one node in service, in transactions that run exactly once.
    Rows,
    /// There is no acceptable way under the policy.
    Refuse,
}

impl Method {
    /// The method's name as plans print it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Toi => "TOI",
            Self::Rsu => "RSU",
            Self::ShadowColumn => "NEW-COLUMN",
            Self::ShadowTable => "SHADOW-TABLE",
            Self::PtOsc => "PT-OSC",
            Self::Rows => "ROWS",
            Self::Refuse => "REFUSE",
        }
    }

    /// Whether the method copies rows online, and then swaps the copy in with one statement.
    pub(crate) const fn swaps(self) -> bool {
        matches!(self, Self::ShadowColumn | Self::ShadowTable | Self::PtOsc)
    }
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
    /// `node_seconds` rests on no guess, so the real time shows how fast the servers are.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub typical: bool,
    /// The part of `total_seconds` in which rows are compared, at the end of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify_seconds: Option<f64>,
}

/// One statement of a [`Split`].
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

/// A temporary `slave_type_conversions` on all nodes, without which rows could not cross between the schemas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConversionWindow {
    /// The value that the roll sets on every node, and restores.
    pub setting: String,
    /// Queries that return a row as soon as some value no longer fits the old type.
    pub guards: Vec<String>,
}

impl From<ddl::Window> for ConversionWindow {
    fn from(window: ddl::Window) -> Self {
        Self { setting: window.setting.to_owned(), guards: window.guards }
    }
}

/// An UPDATE that repeats a backfill over the whole table, changing only the rows that are out of date. Found only in stored
/// plans of format 2.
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
    /// The step has the same effect whenever it runs, so a new session replays it. The results of other steps are saved instead.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub constant: bool,
}

/// The SQL that changes columns by shadow columns: add them, backfill them, swap the names, drop the old ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShadowColumn {
    pub table: TableName,
    /// The first of the columns that change.
    pub column: String,
    /// The hidden column beside `column`. It is the new column until the names are swapped, and the old one afterwards.
    pub hidden: String,
    /// The statement that adds the hidden columns.
    pub add: String,
    /// The triggers that keep the hidden columns in sync with the originals.
    pub triggers: Vec<GuardObject>,
    /// The backfill: an UPDATE of the rows whose hidden columns are out of sync.
    pub fill: String,
    /// How the backfill is chunked.
    pub parts: Chunks,
    /// The statement that swaps the names of the old and the new columns.
    pub swap: String,
    /// The statement that drops the hidden columns.
    pub drop: String,
    /// Row checks for values that only ALTER TABLE is known to convert. They run before the backfill, and before the swap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub irregular: Vec<LateCheck>,
    /// The row check before the swap, for rows whose hidden columns differ from what ALTER TABLE would store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<LateCheck>,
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
    /// The constant `SET` statements that are in force here. A session other than the migration's own runs them first.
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
    /// One entry a clause, in order: `{"op": "add_column", "name": "n"}`.
    pub operations: Vec<ClauseSummary>,
    /// The privileges that the statement needs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Need>,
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
    #[serde(default = "yes")]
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
    /// The algorithm that the server will use; `None` for statements that have none.
    pub algorithm: Option<Algorithm>,
    /// The weakest lock that the server accepts with that algorithm.
    pub lock: Option<Lock>,
    /// What the server did with the statement on empty copies of its tables.
    #[serde(flatten)]
    pub rehearsal: ScratchResult,
    /// Whether old and new schema can live side by side.
    pub rsu: Compatibility,
    pub method: Method,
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
    /// For a statement in TOI whose stall grows with its table: what the run needs to estimate it again, just before it is sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stall_model: Option<StallModel>,
    /// The statement's inverse.
    #[serde(rename = "way_back", default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<ddl::Rollback>,
    /// The conversion window that a roll of this statement needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversion_window: Option<ConversionWindow>,
    /// The triggers that enforce the conditions of RSU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guards: Option<TableGuards>,
    /// The row checks that run just before the statement, because its rows can change after planning.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late_checks: Vec<LateCheck>,
    /// Only in stored plans of format 2: UPDATEs that were to repeat a backfill before this statement. They can damage rows, and
    /// are never run.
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
    /// The transaction and chunks of a row change, where the method is ROWS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows: Option<RowWork>,
    /// The statement changes nothing on the cluster: it only sets up the session, or is skipped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idle: bool,
    /// The SQL of the shadow-column method, where that is chosen.
    #[serde(rename = "new_column", default, skip_serializing_if = "Option::is_none")]
    pub shadow_column: Option<ShadowColumn>,
    /// The shadow tables of a swap, on its first statement. The other statements of that swap have the method and no tables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shadow_tables: Vec<ShadowTable>,
    /// The request for pt-online-schema-change, where that method is chosen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<TableCopy>,
}

impl PlannedStatement {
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
    /// The version of this format.
    pub v: u32,
    /// The server version that the plan was made for.
    pub server_version: String,
    /// The SQL that a migration tool sent, where these statements replace it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<String>,
    /// These statements roll back what the migration tool sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rolls_back: bool,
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
    /// Nodes that were lost for good during the run, which finishes without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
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
}

/// The serde default for a flag that plans of earlier releases lack.
fn yes() -> bool {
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
    pub(crate) fn first_to_get_it(&self) -> Option<&str> {
        let writer = self.writer.as_ref().map(|writer| &writer.node).filter(|node| self.nodes.contains(node));
        writer.or(self.nodes.first()).map(String::as_str)
    }

    /// Whether a pass takes nodes out of rotation.
    pub(crate) fn rolls(&self) -> bool {
        self.passes.iter().any(|pass| pass.method == Method::Rsu)
    }

    /// Stores the files' summaries, and counts the statements that belong to the other direction.
    pub(crate) fn take_summaries(&mut self, files: Vec<FileSummary>) {
        self.left_out = files.iter().map(|file| file.other_way).sum();
        self.read_as = files;
    }

    /// Stores the plan's files. A file without a database is recorded under the first database that it changes.
    pub(crate) fn take_files(&mut self, mut files: PlannedFiles) {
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

    /// The statements of the pass of that number, in order.
    pub(crate) fn statements_of(&self, pass: usize) -> Vec<&PlannedStatement> {
        let pass = self.passes.get(pass).into_iter();
        pass.flat_map(|pass| &pass.statements).filter_map(|index| self.statement(*index)).collect()
    }

    pub(crate) fn refused(&self) -> impl Iterator<Item = &PlannedStatement> {
        self.statements.iter().filter(|statement| statement.method == Method::Refuse)
    }

    pub(crate) fn accepts(&self, code: &str) -> bool {
        self.accepted.iter().any(|accepted| accepted == code)
    }

    /// The tables that a DELETE empties although nobody has to consent.
    pub(crate) fn emptied(&self) -> impl Iterator<Item = Destroyed> {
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
            (&one.source.sql, &one.execute, one.method) == (&other.source.sql, &other.execute, other.method)
                && one.source.database == other.source.database
                && (&one.conversion_window, &one.guards) == (&other.conversion_window, &other.guards)
                && (&one.copy, &one.rollback) == (&other.copy, &other.rollback)
                && one.shadow_tables == other.shadow_tables
        };
        self.passes == other.passes
            && self.statements.len() == other.statements.len()
            && self.statements.iter().zip(&other.statements).all(same)
    }
}

/// What a plan rests on, and the plan's seal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Basis {
    /// The storage format of the release that made the plan; 0 for formats 1 and 2, which do not record it.
    #[serde(default)]
    pub format: u32,
    /// SHA-256 over the whole plan as JSON in which this field is empty, in hexadecimal. It shows an edited file, not
    /// one that was forged: whoever can write the file can compute it.
    pub hash: String,
    /// The facts that the plan rests on, by name: `table app.t`, `setting sql_mode`, `statement 1`.
    pub parts: BTreeMap<String, String>,
}

/// The override that `--method` gives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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

/// The triggers that one statement needs while nodes hold different schemas, and the tables that these need.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableGuards {
    /// The table that the statement changes.
    pub table: TableName,
    /// Helper tables in the journal's database. They are created before the triggers, and dropped after them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<GuardObject>,
    /// The triggers that all nodes get before the first one changes.
    pub triggers: Vec<GuardObject>,
    /// The triggers that a node gets only after its own change, because they name what only the new schema has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local: Vec<GuardObject>,
}

/// A temporary trigger or helper table that the run creates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardObject {
    pub database: String,
    pub name: String,
    /// The CREATE statement, which also works if the object exists.
    pub create: String,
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
    /// How many rows it would remove now; `None` where they could not be counted.
    pub rows: Option<u64>,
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

/// How a statement that changes rows is run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowWork {
    /// The number of the first statement of the transaction. Statements with the same `unit` commit together.
    pub unit: usize,
    /// How the statement can run in chunks along a primary key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<Chunks>,
    /// The statement depends on state that an earlier statement left in the session.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_session: bool,
    /// The statement number of the BEGIN, where the file has a transaction around this statement.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<usize>,
    /// The most rows that the policy allows in one write set. With more, the statement runs in chunks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole_up_to: Option<u64>,
    /// The statement may change more rows than one write set should ever hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub large: bool,
    /// The migration has chosen its isolation level.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_isolation: bool,
    /// The effects of the statement, where it is a CALL or a block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routine: Option<Routine>,
    /// For the backfill of a shadow table: the query that locks a chunk's rows first, in two halves around the chunk's range.
    #[serde(skip)]
    pub lock: Option<(String, String)>,
}

impl RowWork {
    /// Whether this is a CALL or block whose statements commit one by one, as on a plain server. That is so where it has its own
    /// COMMIT, or is too large for one write set.
    pub(crate) fn commits_itself(&self) -> bool {
        self.routine.as_ref().is_some_and(|routine| routine.commits || self.large && self.transaction.is_none())
    }

    /// A row change that runs in chunks, each in its own transaction.
    pub(crate) fn in_chunks(unit: usize, parts: Chunks) -> Self {
        Self { unit, parts: Some(parts), ..Self::default() }
    }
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
    /// The fence rejects only a few kinds of writes, so the run may be throttled and paused behind it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub narrow: bool,
    /// The backfill to replay on the recorded rows. With one, writes are fenced only for the last moment; without, the whole
    /// time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<Replay>,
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
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedUpdate {
    pub sql: String,
    /// The primary key, and the position in `sql` at which a condition on it is inserted.
    pub parts: Chunks,
}
