//! The shape of a plan. `plan --format json` prints it, `plan --out` saves it, `apply` interprets it.
//!
//! These types have one format. `stored/` migrates what earlier releases have written before it is read into them.

mod consequences;
mod statement;
mod watch;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use consequences::{Cascade, Deletion, Dependent, Destroyed, Keeps, OldText};
pub use statement::{
    Estimate, Idempotence, LeftTable, PlannedStatement, ScratchResult, ServerChoice, SessionStep, Split,
    SplitStatement, StatementEffect, StatementSource,
};
pub use watch::{Earlier, EarlierFill, FencedSource, IfWritten, Replay, ReplayedColumn, ReplayedUpdate, Watch};

use super::files::planned::PlannedFiles;
use super::{Method, Policy, Rates};
use crate::consent::Consent;
use crate::migration::FileSummary;
use crate::sql::{Dialect, ServerVersion};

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
    /// Identifies that SQL, once a finished run has lost its values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sent_digest: Option<String>,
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
    /// The answers of the command line and the terminal. [`Plan::consent`] has those of the policy too.
    #[serde(default)]
    pub accepted: Consent,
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

    pub(crate) fn consent(&self) -> Consent {
        self.accepted.clone().and_site(&self.policy.accept)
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
                && one.rollback == other.rollback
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
