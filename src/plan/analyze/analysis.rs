//! A statement as it was parsed and judged, before its method is chosen.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ddl::model::Table;
use crate::ddl::{
    DeterministicRewrite, Judgement, Loss, Preparation, Reason, Refusal, Rollback, Rolling, SplitPart, ZoneUse,
};
use crate::migration::FileSummary;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{
    DataCheck, Dependent, Idempotence, Job, Keeps, LateCheck, RowWork, Rows, RowsMet, ScratchResult, ShadowColumn,
    StatementEffect, StatementRole, StatementSource, TableCopy, WantedWatch,
};
use crate::sql::Dialect;

/// One statement, read and judged.
#[derive(Clone, Debug)]
pub struct Analysis {
    /// 1-based.
    pub index: usize,
    /// Where it stands, and the session that it runs in.
    pub source: StatementSource,
    /// 1-based, in characters.
    pub column: usize,
    /// How it was read. The server must read it alike.
    pub dialect: Dialect,
    /// What it acts on.
    pub effect: StatementEffect,
    /// The rows that are there when it runs, and what it does to them.
    pub data: DataConcerned,
    /// The columns of its table that it adds, drops or renames, by their names before and afterwards.
    pub columns: Vec<String>,
    /// What it is to a plan.
    pub role: StatementRole,
    /// What is known of the rows that it writes.
    pub backfill: RowChangeFacts,
    /// What becomes of the limits that it sets, for itself or for those after it.
    pub limits: Vec<Reason>,
    /// What speaks for and against each method.
    pub methods: MethodFacts,
    /// What the server will do.
    pub judgement: Judgement,
    /// What a server did with it on empty copies of its tables.
    pub rehearsal: ScratchResult,
    /// Its table afterwards, as far as the rules know it.
    pub after: Option<Arc<Table>>,
    /// What it gives a server to do.
    pub job: Job,
    /// How to undo it.
    pub rollback: Option<Rollback>,
    /// It only says DISABLE KEYS or ENABLE KEYS.
    pub switches_keys: bool,
    /// Why the server would refuse it.
    pub problems: Vec<Refusal>,
    /// How a run tells whether it has run, and whether it may send it again.
    pub idempotence: Idempotence,
    /// An earlier statement has made a trigger on its table.
    pub new_trigger: bool,
    /// Views, triggers, routines and events that fail after it.
    pub dependents: Vec<Dependent>,
    /// Tables and views whose absence or presence matters to it, and which it does not change.
    pub mentions: Vec<TableName>,
    /// The statement that it is a part of; alone, where it runs as it was written.
    pub part_of: PartOf,
    /// Its text with the expressions of the migration's own functions in the place of their calls.
    pub inlined: Option<String>,
}

/// The rows that are there when a statement runs, and what it does to them.
#[derive(Clone, Debug)]
pub struct DataConcerned {
    /// The tables of today in which the rows are that it works on; `None` when it works on none, or they are unknown.
    pub weighs: Option<Vec<TableName>>,
    /// The databases that it drops.
    pub drops: Vec<String>,
    /// Its table is new in this plan, and empty.
    pub fresh: bool,
    /// It works on a table that the plan has made, and that holds no row yet.
    pub empty: bool,
    /// What it asks the rows.
    pub data_checks: Vec<DataCheck>,
    /// What it asks the rows when its turn comes, because statements before it change them.
    pub late_checks: Vec<LateCheck>,
    /// What it asks the rows that it meets, should today's not do.
    pub rows_met: RowsMet,
    /// What it destroys of today's data, and where the rows are.
    pub destroys: Vec<(Loss, Rows)>,
    /// Why it destroys data although the policy keeps what is dropped.
    pub not_kept: Option<String>,
    /// What it drops and keeps.
    pub keeps: Vec<Keeps>,
}

/// What is known of a statement that writes rows, or that rests on such statements.
#[derive(Clone, Debug, Default)]
pub struct RowChangeFacts {
    /// How it is run, where it changes rows.
    pub rows: Option<RowWork>,
    /// Why a change of rows cannot be run in chunks.
    pub whole: Option<String>,
    /// It changes few rows, by its text or by the server's own estimate.
    pub few: bool,
    /// It is an INSERT that lists its rows.
    pub lists: bool,
    /// The server numbers the rows that it adds to a table which the migration has made.
    pub seeds_ids: bool,
    /// It makes a table and fills it from a query, in one transaction.
    pub filled: bool,
    /// The writes of clients that are to be watched for it.
    pub watches: Vec<WantedWatch>,
}

/// What speaks for and against each method.
#[derive(Clone, Debug)]
pub struct MethodFacts {
    /// What stands before its text when it is sent, so that all nodes run it with the settings of the migration.
    pub carried: String,
    /// Where its own limit of time can be lifted in its text.
    pub lift_at: Option<u32>,
    /// Why it would do something else on the other nodes when it is sent to one of them.
    pub stays_here: Option<Reason>,
    /// What of it depends on the time zone.
    pub zone_use: Option<ZoneUse>,
    /// What gives all nodes the same rows, where this statement would not.
    pub deterministic: Option<DeterministicRewrite>,
    /// The same in several statements that are cheaper, and what each gives a server to do.
    pub split: Vec<(SplitPart, Job)>,
    /// What a roll of it rests on.
    pub rolling: Rolling,
    /// What would let triggers keep more of these conditions.
    pub preparation: Option<Preparation>,
    /// How new columns would do it, where they can.
    pub shadow_column: Option<ShadowColumn>,
    /// Why they cannot, as a part of a sentence.
    pub no_shadow: Option<String>,
    /// What a copying tool would be asked for, or why it is none for this statement; `None` when it is no ALTER TABLE.
    pub copy: Option<Result<TableCopy, Vec<Reason>>>,
    /// What else would be possible.
    pub alternatives: Vec<Reason>,
}

/// Where a statement comes from that runs in several.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartOf {
    /// The number of the statement in the texts, 1-based.
    pub written: usize,
    /// 1 for the first part.
    pub number: usize,
    /// How many there are.
    pub of: usize,
}

/// Statements that are to run in several, by their numbers in the texts: the texts of the parts.
pub type Replacements = BTreeMap<usize, Vec<String>>;

/// What texts ask for.
#[derive(Clone, Debug, Default)]
pub struct Analyses {
    /// The statements, in order.
    pub statements: Vec<Analysis>,
    /// What each file was taken for.
    pub files: Vec<FileSummary>,
}

impl Analysis {
    /// What is evaluated of a SET or a query before the migration has made anything.
    pub(crate) fn to_try(&self) -> &str {
        self.inlined.as_deref().unwrap_or(&self.source.sql)
    }

    /// Whether its table has triggers when it runs. `today` is what the nodes say of the tables, perhaps under other names.
    pub(crate) fn has_triggers(&self, today: &BTreeMap<TableName, TableFacts>) -> bool {
        let mut names = self.effect.tables.iter().chain(self.data.weighs.iter().flatten());
        self.new_trigger || names.any(|name| today.get(name).is_some_and(|facts| !facts.triggers.is_empty()))
    }

    /// Whether the server would take it, as far as its text and the tables show.
    pub fn fits(&self) -> bool {
        self.problems.is_empty() && self.judgement.refused().is_none()
    }

    /// Whether it is a schema change that the server would take.
    pub(crate) fn is_valid_change(&self) -> bool {
        self.role == StatementRole::Change && self.fits()
    }

    /// The codes of the reasons for which the server would not take it.
    pub(crate) fn refusing(&self) -> Vec<String> {
        let written = self.judgement.refused().map(|reason| reason.code.as_str());
        self.problems.iter().map(|refusal| refusal.code).chain(written).map(ToOwned::to_owned).collect()
    }
}
