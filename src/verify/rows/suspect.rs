//! Whether a row that looked different is different, or was only being written.
//!
//! Galera replicates values, so a column that two nodes have shown with the same value, at whatever moments, is the same on
//! both. A column differs when it stands still on every node and the values are not the same. Each round must wait for what
//! the round before it saw (`wsrep_sync_wait`), so that no node is merely behind.

use crate::groups::grouped;

use std::collections::HashMap;

/// For so many rounds a column must stand still. Three would do, but for a value that is changed and changed back between two
/// looks. For a flag that flips at random the chance of a false alarm is below 2 in 4^12.
const REQUIRED_STEADY_ROUNDS: usize = 12;
/// After so many rounds a row is given up.
const MAX_ROUNDS: usize = 1_000;

/// What the nodes have shown of one column.
#[derive(Clone, Debug, Default)]
struct History {
    /// Each checksum, with a node that showed it. `None` where the row was not there.
    seen: HashMap<Option<String>, usize>,
    /// For each node its group: nodes that have shown the same value.
    group: Vec<usize>,
    last: Vec<Option<String>>,
    /// The rounds for which `last` has not changed.
    steady: usize,
}

impl History {
    fn is_settled(&self) -> bool {
        self.steady > 0 && self.group.iter().all(|group| *group == self.group[0])
    }

    fn observe_round(&mut self, now: Vec<Option<String>>) {
        if self.group.is_empty() {
            self.group = (0..now.len()).collect();
        }
        for (node, value) in now.iter().enumerate() {
            let other = *self.seen.entry(value.clone()).or_insert(node);
            let (from, to) = (self.group[node], self.group[other]);
            self.group.iter_mut().filter(|group| **group == from).for_each(|group| *group = to);
        }
        self.steady = if now == self.last { self.steady + 1 } else { 1 };
        self.last = now;
    }
}

/// How a row differs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Mismatch {
    /// The columns, by number.
    pub(crate) columns: Vec<usize>,
    /// For each node the checksums of these columns; `None` where it lacks the row.
    pub(crate) states: Vec<Option<Vec<String>>>,
}

impl Mismatch {
    /// The nodes that agree, by number; the largest group first, and among equals that of the first node.
    pub(super) fn groups(&self) -> Vec<Vec<usize>> {
        let by_state = grouped(self.states.iter().zip(0..));
        let mut groups: Vec<Vec<usize>> = by_state.into_iter().map(|(_, nodes)| nodes).collect();
        groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
        groups
    }
}

/// What the rounds so far say of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Judgement {
    Equal,
    Different(Mismatch),
    /// The row is not changing, but has not been stable for long enough yet.
    Waiting,
    /// The row is being written, and the nodes have not shown the same value yet.
    Changing,
    Unknown,
}

/// A row whose checksum was not the same on all nodes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Suspect {
    columns: Vec<History>,
    rounds: usize,
}

impl Suspect {
    /// Takes in one round: for each node the checksums of the row's columns, or `None` where it lacks the row.
    pub(crate) fn observe_round(&mut self, nodes: &[Option<&Vec<String>>]) -> Judgement {
        let Some(width) = nodes.iter().flatten().map(|columns| columns.len()).max() else { return Judgement::Equal };
        self.columns.resize_with(width, History::default);
        self.rounds += 1;
        for (number, history) in self.columns.iter_mut().enumerate().filter(|(_, history)| !history.is_settled()) {
            history
                .observe_round(nodes.iter().map(|row| row.and_then(|columns| columns.get(number).cloned())).collect());
        }
        let open = || self.columns.iter().enumerate().filter(|(_, history)| !history.is_settled());
        let columns: Vec<usize> =
            open().filter(|(_, history)| history.steady >= REQUIRED_STEADY_ROUNDS).map(|(at, _)| at).collect();
        if !columns.is_empty() {
            let state = |node: usize| columns.iter().map(|at| self.columns[*at].last[node].clone()).collect();
            let states = (0..nodes.len()).map(state).collect();
            return Judgement::Different(Mismatch { columns, states });
        }
        match open().map(|(_, history)| history.steady).min() {
            None => Judgement::Equal,
            Some(_) if self.rounds >= MAX_ROUNDS => Judgement::Unknown,
            Some(1) => Judgement::Changing,
            Some(_) => Judgement::Waiting,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The end of a watch in which `row(round, node)` is what a node shows.
    fn watch(row: impl Fn(usize, usize) -> Option<Vec<usize>>) -> (usize, Judgement) {
        let mut suspect = Suspect::default();
        for round in 1.. {
            let texts = |node| row(round, node).map(|row| row.iter().map(ToString::to_string).collect::<Vec<_>>());
            let rows = [0, 1, 2].map(texts);
            match suspect.observe_round(&rows.each_ref().map(Option::as_ref)) {
                Judgement::Waiting | Judgement::Changing => {}
                end => return (round, end),
            }
        }
        unreachable!()
    }

    #[test]
    fn a_counter_is_equal_although_no_round_shows_it_so() {
        assert_eq!(watch(|round, node| Some(vec![round + node])), (2, Judgement::Equal));
    }

    #[test]
    fn a_column_that_differs_is_found_beside_one_that_is_hot() {
        let (rounds, end) = watch(|round, node| Some(vec![7, round * 3 + node, usize::from(node == 1)]));
        let Judgement::Different(mismatch) = end else { panic!("{end:?}") };
        assert_eq!((rounds, &mismatch.columns[..]), (REQUIRED_STEADY_ROUNDS, &[2][..]));
        assert_eq!(mismatch.groups(), [vec![0, 2], vec![1]]);
    }

    #[test]
    fn values_that_never_meet_are_unknown() {
        assert_eq!(watch(|round, node| Some(vec![round * 3 + node])), (MAX_ROUNDS, Judgement::Unknown));
    }

    #[test]
    fn a_row_that_comes_or_goes_is_equal_and_one_that_stays_away_is_not() {
        assert_eq!(watch(|round, node| (round > node).then(|| vec![1])).1, Judgement::Equal);
        assert_eq!(watch(|round, node| (round == 1 && node == 0).then(|| vec![1])).1, Judgement::Equal);
        let Judgement::Different(mismatch) = watch(|_, node| (node < 2).then(|| vec![1])).1 else { panic!() };
        assert_eq!(mismatch.states[2], None);
    }
}
