//! The shape of a plan. `plan --format json` prints it, `plan --out` saves it, `apply` interprets it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::facts::TableName;
use super::files::planned::PlannedFiles;
use super::{LateCheck, Need, Policy, Rates, TableCopy};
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
    /// Percona Toolkit's pt-online-schema-change copies the table, and the run swaps the copy in.
    #[serde(rename = "PT-OSC")]
    PtOsc,
    /// Rows change on one node in service, in transactions that run exactly once.
    Rows,
    /// There is no acceptable way under the policy.
    Refuse,
}

impl Method {
    /// As plans print it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Toi => "TOI",
            Self::Rsu => "RSU",
            Self::ShadowColumn => "NEW-COLUMN",
            Self::PtOsc => "PT-OSC",
            Self::Rows => "ROWS",
            Self::Refuse => "REFUSE",
        }
    }

    /// Whether rows are copied while clients work, before one statement puts the copy in the old one's place.
    pub(crate) const fn swaps(self) -> bool {
        matches!(self, Self::ShadowColumn | Self::PtOsc)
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
    /// From the first action to the last.
    pub total_seconds: Option<f64>,
    /// How long one node works on it; what past runs are compared with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_seconds: Option<f64>,
    /// The part of `node_seconds` that it would take without any row.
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
    /// The text.
    pub sql: String,
    /// What the server will do on the table that the statement before it leaves.
    pub algorithm: Option<Algorithm>,
    /// The weakest lock that the server accepts for that.
    pub lock: Option<Lock>,
    /// Seconds of stall in TOI; `None` when the size is not known.
    pub stall_seconds: Option<f64>,
}

/// The same change in several statements that are cheaper together than the one that was written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Split {
    /// The statements, in this order.
    pub statements: Vec<SplitStatement>,
    /// Seconds of stall in TOI, all of them together.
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

/// An UPDATE that sweeps a whole table, and changes only the rows that are not as it wants them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sweep {
    /// The number of the statement that it repeats, the last one of several.
    pub statement: usize,
    /// The numbers of all of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub all: Vec<usize>,
    /// What is sent.
    pub sql: String,
    /// How it is run in chunks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<Chunks>,
}

/// A statement that runs in the session of the migration and changes no row: a SET, a query, or a check of what the plan has assumed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionStep {
    /// The text.
    pub sql: String,
    /// The default database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// It does the same whenever it runs, so a new session gets it again. What the others leave is saved.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub constant: bool,
}

/// A change of columns by new ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShadowColumn {
    /// The table.
    pub table: TableName,
    /// A column that changes.
    pub column: String,
    /// The hidden column beside it. It is the new one until the names are swapped, and then the old one.
    pub hidden: String,
    /// Adds the hidden columns.
    pub add: String,
    /// Keep the hidden columns in step with the others.
    pub triggers: Vec<GuardObject>,
    /// Fills the hidden columns where they are not in step.
    pub fill: String,
    /// How that is run in chunks.
    pub parts: Chunks,
    /// Swaps the names.
    pub swap: String,
    /// Drops the hidden columns.
    pub drop: String,
    /// Find rows that only ALTER TABLE itself is known to convert. They are asked before the backfill, and before the swap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub irregular: Vec<LateCheck>,
    /// Finds rows whose hidden columns do not hold what ALTER TABLE would store. It is asked before the swap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<LateCheck>,
}

/// A table after a statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftTable {
    /// Which.
    pub table: TableName,
    /// The SHA-256 of its definition, as `verify` compares it.
    pub definition: String,
}

/// Where a statement stands, and the session that it runs in.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StatementSource {
    /// The file it stands in, `-` for standard input, `-e` for the command line.
    pub file: String,
    /// The 1-based line at which it begins.
    pub line: usize,
    /// The statement: as it was written, or one that stands in its place.
    pub sql: String,
    /// The user's statement, where `sql` is one that stands in its place.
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
    /// The database that its file is applied to, with a folder or `--databases`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
}

/// What a statement acts on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StatementEffect {
    /// What its head says.
    pub kind: Kind,
    /// `db.table`, where there is one, as it is shown. A name may hold a dot itself.
    pub object: Option<String>,
    /// The objects that it makes, changes or drops, of any kind; `object` is the first. A new trigger is followed by its table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<TableName>,
    /// The tables that it concerns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<TableName>,
    /// One entry a clause, in order: `{"op": "add_column", "name": "n"}`.
    pub operations: Vec<ClauseSummary>,
    /// What the account that runs it must be allowed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Need>,
}

/// What a server did with a statement on empty copies of its tables.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ScratchResult {
    /// What a server did on an empty copy of the table; `algorithm` and `lock` are what the plan counts on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_empty_copy: Option<ServerChoice>,
    /// The tables that it leaves, as a server showed them on empty copies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaves: Vec<LeftTable>,
}

/// How a run tells whether a statement has run, and whether it may send it again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Idempotence {
    /// The definition of its object must be another one afterwards.
    #[serde(default)]
    pub must_show: bool,
    /// Running it twice does no harm: at worst the server says that it is done already.
    #[serde(default)]
    pub repeatable: bool,
    /// It may change objects of its database that `tables` does not name: routines, or a table under a new name.
    #[serde(default = "yes")]
    pub reaches_others: bool,
}

/// One statement of the plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedStatement {
    /// 1-based, in the order of the input.
    pub index: usize,
    /// Where it stands, and the session that it runs in.
    #[serde(flatten)]
    pub source: StatementSource,
    /// What it acts on.
    #[serde(flatten)]
    pub effect: StatementEffect,
    /// The data that it destroys. Nothing of it happens without a person's word.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub destroys: Vec<Destroyed>,
    /// What it drops and keeps, so that it can be taken back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keeps: Vec<Keeps>,
    /// What the server will do; `None` where the notion does not apply.
    pub algorithm: Option<Algorithm>,
    /// The weakest lock that the server accepts for that.
    pub lock: Option<Lock>,
    /// What a server did with it on empty copies of its tables.
    #[serde(flatten)]
    pub rehearsal: ScratchResult,
    /// Whether old and new schema can live side by side.
    pub rsu: Compatibility,
    /// How it will run.
    pub method: Method,
    /// Why, most important first.
    pub reasons: Vec<Reason>,
    /// The codes of those reasons that decided on the method.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub decided_by: Vec<String>,
    /// The codes that let it run, where it is refused and accepting them is all that it takes.
    #[serde(skip)]
    pub open: Vec<String>,
    /// What had to be accepted for this method, or would have to be.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// What else would be possible.
    #[serde(default)]
    pub alternatives: Vec<Reason>,
    /// The same in several statements, where that is cheaper.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split: Option<Split>,
    /// The text that is sent: the user's, plus clauses added on purpose.
    pub execute: String,
    /// How a run tells whether it has run, and whether it may send it again.
    #[serde(flatten)]
    pub idempotence: Idempotence,
    /// What it will cost.
    pub estimate: Estimate,
    /// How to undo it.
    #[serde(rename = "way_back", default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<ddl::Rollback>,
    /// The conversion window that a roll of this statement needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversion_window: Option<ConversionWindow>,
    /// The triggers that keep the conditions of its roll.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guards: Option<TableGuards>,
    /// What the rows are asked right before it runs, because earlier statements of the plan change them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late_checks: Vec<LateCheck>,
    /// Only in stored plans of format 2: UPDATEs that were to sweep the table before it. They can damage rows, and are not run.
    #[serde(rename = "again", default, skip_serializing_if = "Vec::is_empty")]
    pub sweeps: Vec<Sweep>,
    /// The triggers that watch the writes of clients until it has run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub watches: Vec<Watch>,
    /// The tables whose rows the run compares on all nodes because of it, after its last statement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verify_rows: Vec<TableName>,
    /// Views, triggers, routines and events that fail after it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dependents: Vec<Dependent>,
    /// How it is run, where the method is ROWS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows: Option<RowWork>,
    /// Nothing is sent for it: it shapes the session of others, or is left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub idle: bool,
    /// What is done where the method is NEW-COLUMN.
    #[serde(rename = "new_column", default, skip_serializing_if = "Option::is_none")]
    pub shadow_column: Option<ShadowColumn>,
    /// What the copying tool is asked for, where the method is PT-OSC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<TableCopy>,
}

impl PlannedStatement {
    /// Whether running it sends anything to a node.
    pub(crate) fn touches_cluster(&self) -> bool {
        !self.idle
    }

    /// The table that it is about. A plan of an earlier version has no `names`, and its roll needs the table for the gate as well.
    pub fn table(&self) -> Option<TableName> {
        self.effect.names.first().cloned().or_else(|| {
            let object = self.effect.object.as_deref()?;
            let named = self.effect.tables.iter().find(|table| table.to_string() == object);
            named.cloned().or_else(|| object.split_once('.').map(|(database, table)| TableName::new(database, table)))
        })
    }

    /// All its reasons, as one text.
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
    /// Any but `Refuse`.
    pub method: Method,
    /// The 1-based indexes of the statements, in order.
    pub statements: Vec<usize>,
}

/// What will be done to the cluster, statement by statement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// The version of this format.
    pub v: u32,
    /// The version that the plan was made for.
    pub server_version: String,
    /// What a migration tool sent, where these statements are in its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent: Option<String>,
    /// These statements roll back what the tool sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rolls_back: bool,
    /// The statements, in order.
    pub statements: Vec<PlannedStatement>,
    /// The files, and what the journal records of them.
    #[serde(default, flatten)]
    pub files: PlannedFiles,
    /// What each file was taken for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_as: Vec<FileSummary>,
    /// How many statements of the files belong to the other way (up or down), and are not part of the plan.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub left_out: usize,
    /// How they run. Empty when any statement is refused.
    #[serde(default)]
    pub passes: Vec<Pass>,
    /// The names of the nodes in the order of a roll: that of the configuration, with the writer last. Empty for an offline plan.
    #[serde(default)]
    pub nodes: Vec<String>,
    /// The node that takes the clients' writes, where that is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<Writer>,
    /// Nodes that went away for good while it ran: it ends without them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// The limits that the plan keeps to.
    #[serde(default)]
    pub policy: Policy,
    /// What the user asked for with `--method`.
    #[serde(default, skip_serializing_if = "Override::is_auto")]
    pub wanted: Override,
    /// The codes of the conditions that the user accepted.
    #[serde(default)]
    pub accepted: Vec<String>,
    /// How long the questions to the rows of one statement may take. `None` for an offline plan, which asks none.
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

/// The one node that clients write to. It gets the row changes, and its turn in a roll comes last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writer {
    /// Its name.
    pub node: String,
    /// A connection stays with it until its client closes it: no balancer moves sessions by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pinned: bool,
    /// The standby that takes the writes during its turn, where that has `read_only`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only_standby: Option<String>,
}

/// What is assumed of a plan of an earlier version, which does not say it.
fn yes() -> bool {
    true
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde asks for a reference")]
fn is_zero(number: &usize) -> bool {
    *number == 0
}

impl Plan {
    /// What its statements are read with again.
    pub fn dialect(&self) -> Dialect {
        Dialect::new(self.server_version.parse().unwrap_or(ServerVersion::new(10, 11, 0)))
    }

    /// The node that gets row changes, and statements for all nodes.
    pub(crate) fn first_to_get_it(&self) -> Option<&str> {
        let writer = self.writer.as_ref().map(|writer| &writer.node).filter(|node| self.nodes.contains(node));
        writer.or(self.nodes.first()).map(String::as_str)
    }

    /// Whether a pass takes nodes out of rotation.
    pub(crate) fn rolls(&self) -> bool {
        self.passes.iter().any(|pass| pass.method == Method::Rsu)
    }

    /// Notes what its files were taken for.
    pub(crate) fn take_summaries(&mut self, files: Vec<FileSummary>) {
        self.left_out = files.iter().map(|file| file.other_way).sum();
        self.read_as = files;
    }

    /// Notes its files. One that was given no database is recorded in the first that it changes.
    pub(crate) fn take_files(&mut self, mut files: PlannedFiles) {
        for file in files.all.iter_mut().filter(|file| file.database.is_empty()) {
            let mut own =
                self.statements.iter().filter(|one| !one.idle && file.file.as_ref() == Some(&one.source.file));
            file.database = own.find_map(PlannedStatement::table).map(|table| table.database).unwrap_or_default();
        }
        self.files = files;
    }

    /// The statement with that index.
    pub fn statement(&self, index: usize) -> Option<&PlannedStatement> {
        let at_its_place = self.statements.get(index.wrapping_sub(1)).filter(|statement| statement.index == index);
        at_its_place.or_else(|| self.statements.iter().find(|statement| statement.index == index))
    }

    /// The statements of the pass of that number, in order.
    pub(crate) fn statements_of(&self, pass: usize) -> Vec<&PlannedStatement> {
        let pass = self.passes.get(pass).into_iter();
        pass.flat_map(|pass| &pass.statements).filter_map(|index| self.statement(*index)).collect()
    }

    /// The statements that are refused.
    pub(crate) fn refused(&self) -> impl Iterator<Item = &PlannedStatement> {
        self.statements.iter().filter(|statement| statement.method == Method::Refuse)
    }

    /// Whether the user has accepted this code.
    pub(crate) fn accepts(&self, code: &str) -> bool {
        self.accepted.iter().any(|accepted| accepted == code)
    }

    /// The data that it destroys, statement by statement.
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
        };
        self.passes == other.passes
            && self.statements.len() == other.statements.len()
            && self.statements.iter().zip(&other.statements).all(same)
    }
}

/// What a plan rests on, and the plan's seal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Basis {
    /// The format of the version that made the plan. Formats 1 and 2 do not say it.
    #[serde(default)]
    pub format: u32,
    /// SHA-256 over the whole plan as JSON in which this field is empty, in hexadecimal. It shows an edited file, not
    /// one that was forged: whoever can write the file can compute it.
    pub hash: String,
    /// What it rests on, by name: `table app.t`, `setting sql_mode`, `statement 1`.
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
    /// Every ALTER TABLE by a copying tool; the plan chooses for other statements.
    PtOsc,
}

impl Override {
    /// Whether a statement may come to be rolled.
    pub(crate) fn may_roll(self) -> bool {
        matches!(self, Self::Auto | Self::Rsu)
    }

    /// Whether the plan chooses.
    pub(crate) fn is_auto(&self) -> bool {
        *self == Self::Auto
    }
}

/// An object that fails after a statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dependent {
    /// The statement, from 1.
    #[serde(skip)]
    pub index: usize,
    /// The object.
    pub object: Object,
    /// What it needs, in words: the column `state` of app.t.
    pub needs: String,
    /// Whether it is sure; else it could not be read whole.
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
    /// Tables of the run's own, in the journal's database. They come first, and go last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<GuardObject>,
    /// The triggers that all nodes get before the first one changes.
    pub triggers: Vec<GuardObject>,
    /// Those that a node gets when it has changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local: Vec<GuardObject>,
}

/// A trigger or a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardObject {
    /// Its database.
    pub database: String,
    /// Its name.
    pub name: String,
    /// The statement that makes it, whether or not it is there.
    pub create: String,
}

/// A column or a table that a statement drops and that is kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keeps {
    /// Its name before: `app.users` or `app.users.email`.
    pub name: String,
    /// The name under which it is kept.
    pub kept_as: String,
    /// From then on `schema purge` removes it. UTC.
    pub until: String,
}

/// Data that a statement destroys, and how much.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Destroyed {
    /// What.
    #[serde(flatten)]
    pub loss: Loss,
    /// Rows that are lost, or lose a value, from the statistics; `None` where unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows: Option<u64>,
    /// Bytes of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// Why it is not kept although the policy keeps what is dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_kept: Option<String>,
}

/// How a server ran a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServerChoice {
    /// What it used.
    pub algorithm: Algorithm,
    /// The weakest lock that it took for that; `None` where the grammar takes no LOCK.
    pub lock: Option<Lock>,
}

/// How a statement that changes rows is run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowWork {
    /// Statements with the same number are one transaction; it is the index of the first of them.
    pub unit: usize,
    /// How it can be run in chunks, along a primary key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parts: Option<Chunks>,
    /// It needs what an earlier statement of its session left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_session: bool,
    /// The BEGIN of the transaction that the file has around it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transaction: Option<usize>,
    /// So many rows fit the policy as one write set. With more it runs in chunks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole_up_to: Option<u64>,
    /// It may change more rows than one write set should ever hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub large: bool,
    /// The migration has chosen its isolation level.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_isolation: bool,
    /// What it does, where it is a CALL or a block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routine: Option<Routine>,
}

impl RowWork {
    /// Whether it is a CALL or a block whose statements commit one by one, as on a plain server: it commits itself, or it is too large
    /// for one write set.
    pub(crate) fn commits_itself(&self) -> bool {
        self.routine.as_ref().is_some_and(|routine| routine.commits || self.large && self.transaction.is_none())
    }

    /// A transaction of its own for each part.
    pub(crate) fn in_chunks(unit: usize, parts: Chunks) -> Self {
        Self { unit, parts: Some(parts), ..Self::default() }
    }
}

/// Triggers on one table, from one statement to the one that this belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    /// The name of its lock, and of its records.
    pub name: String,
    /// The table.
    pub table: TableName,
    /// The triggers are made before this statement.
    pub from: usize,
    /// The triggers.
    pub triggers: Vec<GuardObject>,
    /// They record the writes that they let pass. Those of LOCK TABLES do not.
    pub records: bool,
    /// What is run on the recorded rows. Then the fence is only up for the last moment; else all the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<Replay>,
}

/// The UPDATEs of a backfill, to be run again on rows that clients have written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replay {
    /// The statement in whose database and settings they run.
    pub statement: usize,
    /// In order.
    pub updates: Vec<ReplayedUpdate>,
    /// Only rows are touched in which this column is NULL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub where_null: Option<String>,
}

/// One UPDATE of a [`Replay`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedUpdate {
    /// The text.
    pub sql: String,
    /// Where keys are put into it.
    pub parts: Chunks,
}
