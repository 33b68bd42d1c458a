//! A statement as it was parsed and judged, before its method is chosen.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ddl::model::Table;
use crate::ddl::{
    DeterministicRewrite, Judgement, Loss, Preparation, Reason, Refusal, Rollback, Rolling, SplitPart, ZoneUse,
};
use crate::dml::MatchedRows;
use crate::migration::FileSummary;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{
    AlterStep, Connections, DataCheck, Deletion, Dependent, Idempotence, Job, Keeps, LateCheck, RowWork, Rows, RowsMet,
    ScratchResult, StatementEffect, StatementRole, StatementSource, WantedWatch,
};
use crate::sql::Dialect;

/// One statement, read and judged.
#[derive(Clone, Debug)]
pub struct Analysis {
    /// The statement's number in the plan, from 1.
    pub index: usize,
    /// The statement's text and position, and the session that it runs in.
    pub source: StatementSource,
    /// The column at which the statement begins in its line, in characters from 1.
    pub column: usize,
    /// The dialect in which the statement was parsed. The server must parse it in the same one.
    pub dialect: Dialect,
    pub effect: StatementEffect,
    pub data: DataConcerned,
    /// The columns that the statement adds, drops or renames, by both their old and their new names.
    pub columns: Vec<String>,
    pub role: StatementRole,
    pub backfill: RowChangeFacts,
    /// Notes for the user: how the statement's timeouts are treated, and which errors clients get until it has run.
    pub notes: Vec<Reason>,
    pub methods: MethodFacts,
    /// The algorithm and lock that the server will use, according to the rules.
    pub judgement: Judgement,
    /// What the server did with the statement on empty copies of its tables.
    pub rehearsal: ScratchResult,
    /// The table's definition before the statement.
    pub before: Option<Arc<Table>>,
    /// The table's definition after the statement, as far as the rules know it.
    pub after: Option<Arc<Table>>,
    /// The work that the statement causes on a node, for the estimate.
    pub job: Job,
    /// The statement's inverse, if it has one.
    pub rollback: Option<Rollback>,
    /// The statement is only DISABLE KEYS or ENABLE KEYS, as in a dump. It does not rely on a LOCK TABLES around it.
    pub switches_keys: bool,
    /// Why the server would refuse the statement.
    pub problems: Vec<Refusal>,
    /// How a run finds out whether the statement took effect, and whether it may be sent again.
    pub idempotence: Idempotence,
    /// An earlier statement of the migration has created a trigger on this statement's table.
    pub new_trigger: bool,
    /// Views, triggers, routines and events that the statement breaks.
    pub dependents: Vec<Dependent>,
    /// Tables and views whose existence matters to the statement, although it does not change them.
    pub mentions: Vec<TableName>,
    /// Which of the user's statements this one comes from, and which part it is if that one was split.
    pub part_of: PartOf,
    /// The statement's text, with calls of functions that the migration creates replaced by their expressions.
    pub inlined: Option<String>,
}

/// The rows that are there when a statement runs, and what it does to them.
#[derive(Clone, Debug)]
pub struct DataConcerned {
    /// The tables that hold the affected rows before the migration, whose sizes set the cost. `None`: no rows, or unknown.
    pub weighs: Option<Vec<TableName>>,
    /// The present tables from which earlier statements insert rows into the statement's table, each with that statement's number.
    pub filled_from: Vec<(usize, TableName)>,
    /// The databases that the statement drops.
    pub drops: Vec<String>,
    /// The statement's table is created by this plan, and inherits no existing rows.
    pub fresh: bool,
    /// The table is `fresh`, and no earlier statement has written rows to it.
    pub empty: bool,
    /// Row checks that can run while planning, on the present rows.
    pub data_checks: Vec<DataCheck>,
    /// Row checks for values that the statement changes without an error: on the present rows, and just before it runs.
    pub altered_values: Vec<(DataCheck, LateCheck)>,
    /// Row checks that must wait until just before the statement runs, because earlier statements change the rows.
    pub late_checks: Vec<LateCheck>,
    /// The row checks in their run-time form. They replace `data_checks` where the present rows cannot answer those.
    pub rows_met: RowsMet,
    /// The existing data that the statement destroys, each loss with the present location of its rows.
    pub destroys: Vec<(Loss, Rows)>,
    /// Why the statement destroys data although the policy has `keep_dropped`.
    pub not_kept: Option<String>,
    /// The dropped columns and tables that are kept for `restore`.
    pub keeps: Vec<Keeps>,
}

/// What is known about a row change, or about a schema change that depends on earlier row changes.
#[derive(Clone, Debug, Default)]
pub struct RowChangeFacts {
    pub rows: Option<RowWork>,
    /// Why a change of rows cannot be run in chunks.
    pub whole: Option<String>,
    /// The statement changes few rows, judging by its text or by the server's estimate.
    pub few: bool,
    /// How many rows the server expects it to change at most.
    pub expected: Option<u64>,
    /// The rows that it changes in each table. For an INSERT, those that it reads in the table of its chunks.
    pub matched: Vec<MatchedRows>,
    /// How many rows one row of its join can change.
    pub targets: u64,
    /// The average bytes of the long values in these rows, where the server has weighed them.
    pub row_bytes: u64,
    /// The statement inserts literal rows (VALUES), not the result of a query.
    pub lists: bool,
    /// The statement leaves the ids of a new table to AUTO_INCREMENT. The plan warns that on Galera they do not go up by one.
    pub seeds_ids: bool,
    /// The statement is CREATE TABLE .. SELECT, which fills the table in one transaction.
    pub filled: bool,
    /// It overwrites rows by a later NOW() than that of their copy.
    pub outruns_copy: bool,
    pub deletes: Option<Deletion>,
    /// The client writes that triggers must record or fence before this statement.
    pub watches: Vec<WantedWatch>,
    /// What the answer `row-by-row` changes about them.
    pub row_by_row: Option<crate::plan::watch::RowByRow>,
}

/// What the choice between TOI, RSU and a shadow table needs to know of a statement.
#[derive(Clone, Debug)]
pub struct MethodFacts {
    /// The method that a saved plan has for the statement. It stays while it can run, also where a better one is known.
    pub saved_method: Option<crate::plan::Method>,
    /// Whether a saved plan has a roll build the indexes of the statement's shadow table. That stays too.
    pub saved_index_roll: Option<bool>,
    /// The triggers of a backfill must stay on the table throughout, which a shadow table does not allow.
    pub is_watched: bool,
    /// A `SET STATEMENT .. FOR ` prefix, or nothing, so that all nodes run the statement with the migration's settings.
    pub carried: String,
    /// The byte offset at which another setting can override the statement's own `SET STATEMENT max_statement_time`.
    pub lift_at: Option<u32>,
    /// Why the statement, sent in TOI, would have another result on the other nodes than on the one that receives it.
    pub stays_here: Option<Reason>,
    /// The tables that foreign keys and triggers connect with the statement's own.
    pub connections: Connections,
    /// The part of the statement that depends on the time zone.
    pub zone_use: Option<ZoneUse>,
    /// A rewrite that gives all nodes the same rows, where the statement as written would not.
    pub deterministic: Option<DeterministicRewrite>,
    /// Cheaper statements that together do the same, each with its work on a node.
    pub split: Vec<(SplitPart, Job)>,
    /// The conditions under which the statement can run in RSU, node by node.
    pub rolling: Rolling,
    /// Statements to run instead of a refused one, so that guard triggers can enforce more of the conditions in `rolling`.
    pub preparation: Option<Preparation>,
    /// The statement as a shadow table would run it, or why none can. `None` for anything but ALTER TABLE.
    pub alter_step: Option<Result<AlterStep, String>>,
    /// Other ways to make the change, as advice for the user.
    pub alternatives: Vec<Reason>,
}

/// Where a planned statement comes from, when one of the user's statements is replaced by several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartOf {
    /// The number of the user's statement in the input, from 1.
    pub written: usize,
    /// 1 for the first part.
    pub number: usize,
    /// The number of parts.
    pub of: usize,
}

/// The SQL that replaces some of the user's statements, keyed by their numbers in the input.
pub type Replacements = BTreeMap<usize, Vec<String>>;

/// The analyzed statements of all input texts.
#[derive(Clone, Debug, Default)]
pub struct Analyses {
    pub statements: Vec<Analysis>,
    /// A summary of each file, such as the framework that it was recognised as.
    pub files: Vec<FileSummary>,
}

impl Analysis {
    /// The SQL with which a SET or query is evaluated while planning, when the migration's own functions do not exist yet.
    pub(crate) fn trial_sql(&self) -> &str {
        self.inlined.as_deref().unwrap_or(&self.source.sql)
    }

    /// Whether both statements have the same default database and dialect.
    pub(crate) fn is_read_like(&self, other: &Self) -> bool {
        self.source.database == other.source.database && self.dialect == other.dialect
    }

    /// Whether the statement's table will have triggers when it runs. `today` has the present tables, perhaps under other names.
    pub(crate) fn has_triggers(&self, today: &BTreeMap<TableName, TableFacts>) -> bool {
        let mut names = self.effect.tables.iter().chain(self.data.weighs.iter().flatten());
        self.new_trigger || names.any(|name| today.get(name).is_some_and(|facts| !facts.triggers.is_empty()))
    }

    /// Whether the server would accept the statement, as far as its text and the tables show.
    pub fn fits(&self) -> bool {
        self.problems.is_empty() && self.judgement.refused().is_none()
    }

    /// Whether the statement is a schema change that the server would accept.
    pub(crate) fn is_valid_change(&self) -> bool {
        self.role == StatementRole::Change && self.fits()
    }

    /// The reason codes for which the server would reject the statement.
    pub(crate) fn refusal_codes(&self) -> Vec<String> {
        let written = self.judgement.refused().map(|reason| reason.code.as_str());
        self.problems.iter().map(|refusal| refusal.code.as_str()).chain(written).map(ToOwned::to_owned).collect()
    }
}
