//! A transaction of the migration is one write set, so the rows of its statements are added up.

use super::size::size;
use crate::consent::{Question, Risk};
use crate::plan::{Analysis, MAX_ROWS_PER_TRANSACTION, Method, PlannedStatement, Situation};
use crate::text::thousands;

/// A transaction of several row changes.
pub(super) struct WriteSet {
    first: usize,
    last: usize,
    rows: u64,
    stall_seconds: f64,
    is_accepted: bool,
}

impl WriteSet {
    pub(super) fn of_each_transaction(analyses: &[Analysis], situation: &Situation<'_>) -> Vec<Self> {
        let unit = |analysis: &Analysis| {
            analysis.backfill.rows.as_ref().filter(|it| it.transaction.is_some()).map(|it| it.unit)
        };
        let members = Vec::from_iter(analyses.iter().filter(|analysis| unit(analysis).is_some()));
        let transactions = members.chunk_by(|one, next| unit(one) == unit(next));
        transactions.filter_map(|members| Self::of(members, situation)).collect()
    }

    fn of(members: &[&Analysis], situation: &Situation<'_>) -> Option<Self> {
        let [first, .., last] = members else { return None };
        // A statement that may change many rows has its own question.
        let rows_of = |it: &Analysis| it.backfill.expected.filter(|_| it.backfill.few).unwrap_or(0);
        let rows = members.iter().map(|it| rows_of(it)).sum();
        let largest = members.iter().max_by_key(|it| rows_of(it))?;
        Some(Self {
            first: first.index,
            last: last.index,
            rows,
            stall_seconds: size(largest, situation).row.stall(rows),
            is_accepted: members.iter().any(|it| situation.allows(Risk::LargeWriteSet, &it.source.subject())),
        })
    }

    /// Gives the last statement of the transaction the stall of its commit, and the question.
    pub(super) fn attach(&self, statements: &mut [PlannedStatement]) {
        let Self { first, last, rows, stall_seconds, is_accepted } = *self;
        let Some(members) = statements.get_mut(first - 1..last) else { return };
        let is_refused = members.iter().any(|it| it.method() == Method::Refuse);
        let Some(statement) = members.last_mut().filter(|_| !is_refused) else { return };
        statement.estimate.stall_seconds = statement.estimate.stall_seconds.map(|own| own.max(stall_seconds));
        if rows > MAX_ROWS_PER_TRANSACTION && !is_accepted {
            let cause = format!(
                "Statements {first} to {last} change about {} rows in one transaction, and the whole cluster would wait.",
                thousands(rows)
            );
            let question = Question::new(Risk::LargeWriteSet, &statement.source.subject(), cause);
            statement.ask(question.safer("If they need not commit together, leave out BEGIN and COMMIT."));
        }
    }
}
