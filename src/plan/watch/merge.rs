//! One fence serves a table for its whole span. Each further one would cost three triggers on every node, while writes fail.

use super::wanted::{Purpose, WantedWatch, Writes};
use crate::ddl::ast::Kind;
use crate::plan::PlannedStatement;
use crate::sql::Dialect;

/// A watch that gets its triggers.
pub(super) struct Granted {
    pub(super) wanted: WantedWatch,
    /// Tells its name from those of the plan's other watches.
    pub(super) number: usize,
    pub(super) dialect: Dialect,
    /// Writes are fenced throughout, and replayed only if they come while the run is stopped.
    pub(super) is_fenced: bool,
    /// The statements before its end that remove a source too.
    pub(super) removals: Vec<usize>,
}

/// Joins the fences on one table whose spans overlap or follow each other.
pub(super) fn merge_fences(mut granted: Vec<Granted>, planned: &[PlannedStatement]) -> Vec<Granted> {
    let mut merged = Vec::<Granted>::new();
    granted.sort_by_key(|watch| watch.wanted.from);
    for next in granted {
        match merged.iter_mut().rfind(|fence| fence.can_take(&next, planned)) {
            Some(fence) => fence.take(next),
            None => merged.push(next),
        }
    }
    merged
}

impl Granted {
    /// `next` begins no earlier than this watch.
    fn can_take(&self, next: &Self, planned: &[PlannedStatement]) -> bool {
        let is_plain =
            |it: &Self| it.wanted.replay.is_none() && !it.wanted.is_narrow() && it.wanted.purpose != Purpose::Lock;
        let (own, other) = (&self.wanted, &next.wanted);
        if own.table != other.table || !is_plain(self) || !is_plain(next) {
            return false;
        }
        // Triggers go with their table, so the name must mean the same one throughout.
        let keeps_table = |it: &PlannedStatement| {
            let replaces = matches!(it.effect.kind, Kind::RenameTable | Kind::DropTable | Kind::CreateTable)
                || it.method().swaps()
                || it.clauses().any(|clause| clause == "rename_table");
            !(replaces && it.effect.names.iter().chain(&it.effect.tables).any(|table| *table == own.table))
        };
        let between = planned.get(own.until..other.from - 1).unwrap_or_default();
        !between.iter().any(PlannedStatement::touches_cluster)
            && planned[own.from - 1..own.until.max(other.until) - 1].iter().all(keeps_table)
    }

    fn take(&mut self, mut next: Self) {
        let (from, until) = (self.wanted.from, self.wanted.until.max(next.wanted.until));
        let rank = |it: &Self| match it.wanted.purpose {
            Purpose::Target { is_table: true, .. } => 4,
            Purpose::Source { for_good: true, .. } => 3,
            Purpose::Cascade { .. } => 0,
            Purpose::Chunks => 1,
            _ => 2,
        };
        // The fence is described, and checked, by its weightiest purpose.
        if rank(&next) > rank(self) {
            std::mem::swap(self, &mut next);
        }
        let is_source = |it: &Self| matches!(it.wanted.purpose, Purpose::Source { for_good: true, .. });
        let ends = [&*self, &next].into_iter().filter(|it| is_source(it)).map(|it| it.wanted.until);
        let ends = Vec::from_iter(ends.filter(|end| *end < until));
        self.removals.extend(ends.into_iter().chain(next.removals.clone()));
        self.removals.sort_unstable();
        self.removals.dedup();
        let keeps_span = (self.wanted.from, self.wanted.until) == (from, until);
        if let Purpose::Source { comparable, .. } = &mut self.wanted.purpose
            && (!keeps_span || is_source(&next))
        {
            *comparable = Err("its fence serves several statements");
        }
        // A condition may name a column that is gone before the other fence ends.
        if self.wanted.fenced != next.wanted.fenced {
            self.wanted.fenced = Writes::all();
        }
        (self.wanted.from, self.wanted.until) = (from, until);
    }
}
