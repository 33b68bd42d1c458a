//! What a plan is made for: the cluster, its tables and the policy.

use std::collections::BTreeMap;

use super::facts::{TableFacts, TableName};
use super::{Analysis, LateWatch, Override, Policy, Rates, RevertibleSwap, Rolling, Strategy, SwapBack};
use crate::consent::{Consent, Question, Risk, Subject};
use crate::ddl::Reason;

static NO_ANSWERS: Consent = Consent::NONE;
static NO_SIZES: BTreeMap<TableName, TableFacts> = BTreeMap::new();
static NO_OBSTACLES: BTreeMap<usize, Vec<Reason>> = BTreeMap::new();
static NO_TABLES: BTreeMap<TableName, Reason> = BTreeMap::new();
static NO_REASONS: BTreeMap<usize, Reason> = BTreeMap::new();

/// Everything besides the statements that a plan rests on.
#[derive(Clone, Copy, Debug)]
pub struct Situation<'a> {
    /// The version that the plan is for, in the server's own words.
    pub server_version: &'a str,
    pub policy: &'a Policy,
    pub rates: Rates,
    pub rolling: Rolling,
    /// A load balancer is configured, and no preflight check stands against a roll that only saves time.
    pub can_drain: bool,
    /// Why the preflight would refuse any roll, as the beginning of a sentence.
    pub against_roll: Option<&'static str>,

    /// The nodes in the order of a roll.
    pub nodes: &'a [String],
    /// The method given with `--method`.
    pub wanted: Override,
    /// The user's answers. `None` in a trial in which no answer counts, not even one in the migration.
    pub consent: Option<&'a Consent>,
    /// The tables concerned, as they are on the node where they are largest.
    pub sizes: &'a BTreeMap<TableName, TableFacts>,
    /// The smallest buffer pool of all nodes, in bytes, where it is known.
    pub memory: Option<f64>,
    /// By statement number: why the rows, or the server's parser, rule the statement out.
    pub obstacles: &'a BTreeMap<usize, Vec<Reason>>,
    /// By statement number: existing rows that fit only one of the two schemas. They rule out RSU, but no other method.
    pub misfits: &'a BTreeMap<usize, Reason>,
    /// The journal's database, which also holds the run's helper tables.
    pub home: &'a str,
    /// By statement: why no trigger may be made on its table.
    pub unguardable: &'a BTreeMap<usize, Reason>,
    /// By table: why no trigger can record or fence client writes to it.
    pub no_triggers: &'a BTreeMap<TableName, Reason>,
    /// The swaps of earlier runs whose old tables are kept.
    pub revertible_swaps: &'a [RevertibleSwap],
    /// For a revert: the `revertible_swaps` whose old tables it swaps back in.
    pub swaps_back: &'a [SwapBack],
    /// Under `migrate`: the watches that the tool's earlier statements need before this one.
    pub late_watches: &'a [LateWatch],
}

impl<'a> Situation<'a> {
    /// The situation of an offline plan, in which no node or table size is known. `home` is the journal's database.
    pub fn new(server_version: &'a str, policy: &'a Policy, home: &'a str) -> Self {
        Self {
            server_version,
            policy,
            rates: Rates::default(),
            rolling: Rolling::Offline,
            can_drain: false,
            against_roll: None,

            nodes: &[],
            wanted: Override::Auto,
            consent: Some(&NO_ANSWERS),
            sizes: &NO_SIZES,
            memory: None,
            obstacles: &NO_OBSTACLES,
            misfits: &NO_REASONS,
            home,
            unguardable: &NO_REASONS,
            no_triggers: &NO_TABLES,
            revertible_swaps: &[],
            swaps_back: &[],
            late_watches: &[],
        }
    }

    /// The kept old tables that a revert swaps back in instead of running this statement.
    pub(crate) fn swap_back_of(&self, analysis: &Analysis) -> Option<&'a SwapBack> {
        self.swaps_back.iter().find(|back| back.lines.contains(&analysis.source.line))
    }

    pub(super) fn may_roll_indexes(&self) -> bool {
        self.can_drain && self.policy.allows(Strategy::Rsu) && self.rolling.nodes() > self.policy.min_serving.max(1)
    }

    /// The question, if it has no answer.
    pub(super) fn open(&self, question: Question) -> Option<Question> {
        match self.consent {
            Some(_) if self.is_accepted_by_policy(question.risk) => None,
            Some(consent) => consent.require(question).err(),
            None => Some(question),
        }
    }

    pub(super) fn allows(&self, risk: Risk, subject: &Subject<'_>) -> bool {
        self.consent.is_some_and(|consent| self.is_accepted_by_policy(risk) || consent.allows(risk, subject))
    }

    fn is_accepted_by_policy(&self, risk: Risk) -> bool {
        Risk::LASTING.contains(&risk) && self.policy.accept.contains(&risk)
    }
}
