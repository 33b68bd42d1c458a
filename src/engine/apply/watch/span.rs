//! Which watches span the present pass.

use crate::engine::apply::context::current_pass::CurrentPass;
use crate::plan::{Plan, Watch};

/// Every watch, with the statement at which it ends.
pub(super) fn all(plan: &Plan) -> impl Iterator<Item = (usize, &Watch)> {
    plan.statements.iter().flat_map(|statement| statement.watches.iter().map(|watch| (statement.index, watch)))
}

/// The indexes of the last statement of the previous pass, and of the current pass.
pub(super) fn pass_bounds(pass: CurrentPass<'_>) -> (usize, usize) {
    let last = |number: Option<usize>| pass.plan.passes.get(number?)?.statements.last().copied();
    (last(pass.number.checked_sub(1)).unwrap_or(0), last(Some(pass.number)).unwrap_or(usize::MAX))
}

/// The watches that last into the present pass, each with the statement at which it ends.
pub(super) fn live_watches<'a>(pass: CurrentPass<'a>) -> impl Iterator<Item = (usize, &'a Watch)> {
    let (passed, last) = pass_bounds(pass);
    all(pass.plan).filter(move |(until, watch)| *until > passed && watch.from <= last)
}
