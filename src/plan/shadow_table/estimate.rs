//! How long a shadow table takes: its backfill, its proof, and the roll that builds its indexes. The factors are rough:
//! `tests/bench/large-table` prints the estimate beside the real time.

use crate::consent::{Question, Risk};
use crate::ddl::model::{Key, Table};
use crate::plan::Policy;
use crate::plan::estimate::work::{Job, WorkKind};
use crate::plan::estimate::{Amount, REPLICATED_CHUNK_SLOWDOWN, roll_seconds};
use crate::plan::{LateIndexes, PlannedStatement, ShadowTable, Situation, VerifyRows};
use crate::text::seconds;

/// The proof's time beside that of the server's own copy of the bare rows.
const PROOF_TIME_FACTOR: f64 = 0.4;
/// A node's time to read its late indexes and to catch up again, beside that of their build.
const INDEX_CHECK_TIME_FACTOR: f64 = 0.8;
/// How many times their estimate a backfill loses on index pages outside the buffer pool, where the values come in random
/// order. Ascending ones miss hardly a page, and a definition does not tell which they are.
const RANDOM_ORDER_TIME_FACTOR: f64 = 3.0;
/// The brief statements of a cut-over for one table, and for each foreign key that points at it.
const CUT_OVER_STATEMENT_COUNTS: (f64, f64) = (5.0, 2.0);

/// In seconds.
#[derive(Clone, Copy, Debug)]
pub(in crate::plan) struct CopyTime {
    pub(in crate::plan) total: f64,
    pub(in crate::plan) backfill: f64,
    /// What one node needs for the late indexes.
    pub(in crate::plan) index_build: Option<f64>,
    /// The time by which a roll is chosen or not. It assumes [`RANDOM_ORDER_TIME_FACTOR`], and leaves out the checks of late indexes:
    /// clients wait less beside those than beside a backfill with indexes.
    pub(in crate::plan) to_compare: f64,
}

/// `after` is the table's new definition.
pub(in crate::plan) fn copy_time(
    after: &Table,
    amount: Amount,
    late: Option<&LateIndexes>,
    situation: &Situation<'_>,
) -> CopyTime {
    let Situation { rates, memory, policy, .. } = situation;
    let is_late = |key: &Key| late.is_some_and(|late| late.names.contains(&key.name));
    // Chunks read and write the rows in key order, so only the indexes suffer from a small buffer pool.
    let fill = Job::with_keys(WorkKind::Copy, after, |key| !is_late(key));
    let (warm, missed) =
        (REPLICATED_CHUNK_SLOWDOWN * fill.in_memory_seconds(amount, rates), fill.page_miss_seconds(amount, *memory));
    let proof = PROOF_TIME_FACTOR * rates.costs.copy.of(amount.rows, amount.data);
    let index_build = late.map(|_| Job::with_keys(WorkKind::Keys, after, is_late).in_memory_seconds(amount, rates));
    let roll = index_build.map_or(0.0, |build| roll_seconds(build, situation.rolling.nodes(), rates, policy));
    let checking_nodes = if policy.verify_rows == VerifyRows::Always { situation.rolling.nodes() } else { 0 };
    let index_checks = INDEX_CHECK_TIME_FACTOR * index_build.unwrap_or(0.0) * checking_nodes as f64;
    CopyTime {
        total: warm + missed + proof + roll + index_checks,
        backfill: warm + missed,
        index_build,
        to_compare: warm + RANDOM_ORDER_TIME_FACTOR * missed + proof + roll,
    }
}

/// Gives each swap the stall of all its statements in TOI, which may come back to back. It stands beside its first copy.
pub(in crate::plan) fn add_cut_over_stalls(statements: &mut [PlannedStatement], situation: &Situation<'_>) {
    let rates = &situation.rates;
    // A copy has its proof in its own time already.
    let proof_of_kept = |table: &ShadowTable| {
        let amount = Amount::of(situation.sizes.get(&table.table).filter(|_| table.is_swap_back())?)?;
        Some(PROOF_TIME_FACTOR * rates.costs.copy.of(amount.rows, amount.data))
    };
    let of_table =
        |table: &ShadowTable| CUT_OVER_STATEMENT_COUNTS.0 + CUT_OVER_STATEMENT_COUNTS.1 * table.children.len() as f64;
    for at in 0..statements.len() {
        let tables = statements[at].shadow_tables();
        let Some(copied) = tables.first().map(|table| table.statement) else { continue };
        let stall = tables.iter().map(of_table).sum::<f64>() * Job::default().overhead(&rates.costs);
        let copies = tables.iter().filter(|table| !table.is_swap_back()).count();
        let proofs: f64 = tables.iter().filter_map(proof_of_kept).sum();
        let place = at + statements[at..].iter().position(|it| it.index == copied).unwrap_or(0);
        let estimate = &mut statements[place].estimate;
        estimate.stall_seconds = Some(stall);
        // About as many statements prepare the copy.
        estimate.total_seconds = estimate.total_seconds.map(|total| total + 2.0 * stall + proofs);
        if copies > 1 && statements[place].outlasts_any_limit(situation.policy) {
            let text = format!(
                "{copies} tables are swapped together, so writes would wait for about {}; max_stall is {}.",
                seconds(stall),
                seconds(situation.policy.max_stall.as_secs_f64())
            );
            let question = Question::new(Risk::WriteStall, &statements[place].source.subject(), text)
                .safer("Put the DROP and the ADD of each foreign key next to the changes of its own two tables.");
            statements[place].late_question = situation.open(question);
        }
    }
}

impl PlannedStatement {
    /// Whether its swap is expected to exceed `max_stall`. A lower limit than the default chooses methods, but no swap could keep it.
    fn outlasts_any_limit(&self, policy: &Policy) -> bool {
        let limit = policy.max_stall.max(Policy::default().max_stall).as_secs_f64();
        self.method().swaps() && self.estimate.stall_seconds.is_some_and(|stall| stall > limit)
    }
}
